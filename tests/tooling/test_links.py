"""Links in the documentation lead to existing files and headings, and named files exist."""

import re
from pathlib import Path
from urllib.parse import unquote

import pytest

ROOT = Path(__file__).resolve().parents[2]
PAGES = [
    page
    for pattern in (
        "*.md",
        "docs/**/*.md",
        "deploy/**/*.md",
        "client/*.md",
        "service/**/README.md",
        "examples/*.md",
        "tests/faults/*.md",
    )
    for page in sorted(ROOT.glob(pattern))
]
PATH = re.compile(r"`((?:bench|deploy|docs|proto|service|tests|tools)/[\w./-]+)`")
LINK = re.compile(r"\]\((?!https?:|mailto:)([^)\s]*)\)")


def anchors(page: Path) -> set[str]:
    """Return the page's anchors as GitHub derives them: lower case, no punctuation, dashes."""
    text = re.sub(r"^```.*?^```", "", page.read_text(), flags=re.DOTALL | re.MULTILINE)
    headings = re.findall(r"^#+ (.+)$", text, re.MULTILINE)
    named = set(re.findall(r'<a (?:id|name)="([^"]+)"', text))
    plain = (re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", heading) for heading in headings)
    return named | {re.sub(r"[^\w\- ]", "", text.lower()).replace(" ", "-") for text in plain}


def broken_links(page: Path) -> list[str]:
    broken = []
    for link in LINK.findall(page.read_text()):
        path, _, anchor = unquote(link).partition("#")
        target = page.parent / path.replace("\\", "") if path else page
        if not target.exists() or (anchor and anchor not in anchors(target)):
            broken.append(link)
    return broken


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_links_lead_somewhere(page: Path) -> None:
    assert broken_links(page) == []


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_files_that_are_named_are_there(page: Path) -> None:
    assert [path for path in PATH.findall(page.read_text()) if not (ROOT / path).exists()] == []


def test_a_broken_link_is_found(tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    page.write_text(
        "# A `heading`\n[a](page.md#a-heading) [b](page.md#b) [c](c.md) [d](https://d)\n"
    )
    assert broken_links(page) == ["page.md#b", "c.md"]
