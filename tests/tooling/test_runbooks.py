"""The runbooks can be followed on a cluster that requires TLS."""

from pathlib import Path

import pytest

RUNBOOKS = sorted((Path(__file__).resolve().parents[2] / "docs/runbooks").glob("*.md"))


@pytest.mark.parametrize("page", RUNBOOKS, ids=lambda page: str(page.stem))
def test_no_command_assumes_plain_http(page: Path) -> None:
    assert "http://" not in page.read_text(encoding="utf-8")
