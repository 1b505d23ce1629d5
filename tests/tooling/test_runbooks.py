"""The runbooks quote real messages, and can be followed on a cluster that requires TLS."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
RUNBOOKS = sorted((ROOT / "docs/runbooks").glob("*.md"))


@pytest.mark.parametrize("page", RUNBOOKS, ids=lambda page: str(page.stem))
def test_no_command_assumes_plain_http(page: Path) -> None:
    assert "http://" not in page.read_text(encoding="utf-8")


@pytest.mark.parametrize(
    "path", ["docs/runbooks/quarantined.md", "service/kvorum/node/integrity/README.md"]
)
def test_the_quarantines_table_quotes_messages_that_exist(path: str) -> None:
    page = (ROOT / path).read_text(encoding="utf-8")
    first_cells = re.findall(r"^\| (.+?) \|", page, re.MULTILINE)
    quotes = re.findall(r"`(.+?)`", " ".join(first_cells))
    modules = (ROOT / "service/kvorum").rglob("*.py")
    source = "".join(module.read_text(encoding="utf-8") for module in modules)
    assert quotes
    assert [quote for quote in quotes if quote not in source] == []
