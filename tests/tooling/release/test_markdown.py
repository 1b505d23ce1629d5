"""Links, lists and release notes are adapted from GitHub's Markdown."""

from pathlib import Path

import pytest

from tools.release.common import ReleaseError
from tools.release.markdown import indent_lists, release_notes, relink, unescape_pipes

CHANGELOG = "# Log\n\n## [Unreleased]\n\n- new\n\n## [1.2.0] - 2026-01-01\n\n### Fixed\n\n- old\n"


@pytest.mark.parametrize(
    ("source_url", "expected"), [("", "`code`"), ("https://s", "[`code`](https://s/a.py#L1)")]
)
def test_links_to_source_files_leave_the_site(
    source_url: str, expected: str, tmp_path: Path
) -> None:
    (tmp_path / "a.py").touch()
    (tmp_path / "b.md").touch()
    unchanged = "[b](../b.md#x) [c](#c) [d](https://d)\n```\nf[0](x)\n```\n"
    text = f"[`code`](../a.py#L1) {unchanged}"
    linked = relink(text, "docs/page.md", root=tmp_path, kept={"b.md"}, source_url=source_url)
    assert linked == f"{expected} {unchanged}"


@pytest.mark.parametrize(
    ("source_url", "expected"), [("", "a"), ("https://s", "![a](https://s/a.png?raw=true)")]
)
def test_an_image_points_at_the_raw_file(source_url: str, expected: str, tmp_path: Path) -> None:
    (tmp_path / "a.png").touch()
    assert relink("![a](a.png)", "b.md", root=tmp_path, kept=(), source_url=source_url) == expected


def test_a_link_to_a_missing_file_fails(tmp_path: Path) -> None:
    with pytest.raises(ReleaseError, match=r"page\.md links to gone\.py"):
        relink("[a](gone.py)", "page.md", root=tmp_path, kept=(), source_url="")


def test_code_blocks_stay_inside_their_list_items() -> None:
    text = "1. Run:\n\n   ```sh\n   ls\n   ```\n2. Stop.\n\n```yaml\n- a:\n  b: 1\n```\n"
    assert indent_lists(text) == (
        "1. Run:\n\n    ```sh\n    ls\n    ```\n\n2. Stop.\n\n```yaml\n- a:\n  b: 1\n```\n"
    )


def test_pipes_are_unescaped_only_in_the_code_spans_of_tables() -> None:
    text = "| `a \\| b` | c \\| d |\ngrep `a\\|b`\n"
    assert unescape_pipes(text) == "| `a | b` | c \\| d |\ngrep `a\\|b`\n"


def test_release_notes_are_the_section_of_the_version() -> None:
    assert release_notes(CHANGELOG, "1.3.0-dev.g0123abcd") == "- new\n"
    assert release_notes(CHANGELOG, "1.2.0") == "### Fixed\n\n- old\n"
    with pytest.raises(ReleaseError, match="make generate"):
        release_notes(CHANGELOG, "1.3.0")
