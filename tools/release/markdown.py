"""Adapt the repository's Markdown, which is written for GitHub, to the site, PyPI and the notes."""

import posixpath
import re
from collections.abc import Container
from pathlib import Path
from urllib.parse import unquote

from tools.release.common import ReleaseError, is_development

_LINK = re.compile(r"(!?)\[((?:[^\[\]]|\[[^\[\]]*\])*)\]\((?![a-z]+:|#)([^)\s]+)\)")
_ITEM = re.compile(r"(-|\d+\.) ")
_FENCED = re.compile(r"(^ *```.*?^ *```)", re.DOTALL | re.MULTILINE)


def relink(text: str, page: str, *, root: Path, kept: Container[str], source_url: str) -> str:
    """Point links to files other than ``kept`` at ``source_url``, or unlink them if it is "".

    ``page`` and ``kept`` are paths below ``root``. Raises ReleaseError if a target does not exist.
    """

    def replace(link: re.Match[str]) -> str:
        image_mark, label, address = link.groups()
        path, mark, anchor = address.partition("#")
        target = posixpath.normpath(posixpath.join(posixpath.dirname(page), path.replace("\\", "")))
        if not (root / unquote(target)).exists():
            raise ReleaseError(f"{page} links to {address}, which does not exist")
        if target in kept:
            return link[0]
        if not source_url:
            return label
        if image_mark:  # Without the query, GitHub returns a page that shows the image.
            return f"![{label}]({source_url}/{target}?raw=true)"
        return f"[{label}]({source_url}/{target}{mark}{anchor})"

    parts = _FENCED.split(text)
    parts[::2] = [_LINK.sub(replace, prose) for prose in parts[::2]]
    return "".join(parts)


def indent_lists(text: str) -> str:
    """Indent the contents of list items by four spaces, as Python-Markdown requires.

    GitHub aligns them with the item's text instead. Python-Markdown also needs a blank line before
    an item that follows a code block or a second paragraph.
    """
    lines: list[str] = []
    width = 0  # of the current item's marker; 0 outside lists
    has_blocks = is_fenced = False
    for line in text.splitlines():
        if line[:1].strip() and not is_fenced:
            item = _ITEM.match(line)
            if item and (has_blocks or not width) and lines and lines[-1]:
                lines.append("")
            width, has_blocks = item.end() if item else 0, False
        is_fence = line.lstrip().startswith("```")
        is_fenced ^= is_fence
        has_blocks |= is_fence or not line
        lines.append(" " * (4 - width) + line if width and line.startswith(" ") else line)
    return "\n".join(lines) + "\n"


def unescape_pipes(text: str) -> str:
    """Remove the backslash that GitHub needs before a pipe in a table's code spans."""

    def unescape(row: re.Match[str]) -> str:
        return re.sub(r"`[^`]*`", lambda code: code[0].replace("\\|", "|"), row[0])

    return re.sub(r"(?m)^\|.*\|$", unescape, text)


def release_notes(changelog: str, version: str) -> str:
    """Return the changelog's section for a version, without its heading."""
    heading = "## [Unreleased]" if is_development(version) else f"## [{version}]"
    found = re.search(rf"(?ms)^{re.escape(heading)}[^\n]*\n(.*?)(?=^## |\Z)", changelog)
    if found is None:
        raise ReleaseError(f'CHANGELOG.md has no section "{heading}"; run: make generate')
    return found[1].strip() + "\n"
