"""The runbooks quote real messages, and can be followed in the console, on the site and with TLS.

``tests/integration/console/test_runbooks.py`` follows their links in a browser.
"""

import json
import re
from collections.abc import Callable
from pathlib import Path

import pytest

from tools.console_manual import console_pages
from tools.release.markdown import relink
from tools.release.site import navigation, site_files

ROOT = Path(__file__).resolve().parents[2]
RUNBOOKS = sorted((ROOT / "docs/runbooks").glob("*.md"))


@pytest.mark.parametrize("page", RUNBOOKS, ids=lambda page: str(page.stem))
def test_no_command_assumes_plain_http(page: Path) -> None:
    assert "http://" not in page.read_text(encoding="utf-8")


@pytest.mark.parametrize("name", ["quarantined.md", "quarantine-reference.md"])
def test_the_quarantines_table_quotes_messages_that_exist(name: str) -> None:
    page = (ROOT / "docs/runbooks" / name).read_text(encoding="utf-8")
    first_cells = re.findall(r"^\| (.+?) \|", page, re.MULTILINE)
    quotes = re.findall(r"`(.+?)`", " ".join(first_cells))
    modules = (ROOT / "service/kvorum").rglob("*.py")
    source = "".join(module.read_text(encoding="utf-8") for module in modules)
    assert quotes
    assert [quote for quote in quotes if quote not in source] == []


@pytest.mark.parametrize("list_files", [console_pages, site_files])
def test_every_link_of_a_runbook_is_kept(list_files: Callable[[], set[str]]) -> None:
    """Both show a link as text if they lack its file. ``test_links.py`` checks the anchors."""
    files = list_files()
    for page in RUNBOOKS:
        name, text = str(page.relative_to(ROOT)), page.read_text(encoding="utf-8")
        assert name in files
        assert relink(text, name, root=ROOT, kept=files, source_url="") == text, name


def test_the_sites_navigation_lists_every_page_of_the_manual_once() -> None:
    listed = re.findall(r'"(docs/[^"]+)"', json.dumps(navigation()))
    pages = [str(page.relative_to(ROOT)) for page in ROOT.glob("docs/**/*.md")]
    assert sorted(listed) == sorted(pages)
