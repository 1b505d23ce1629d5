"""Whether a project's tests use the fixtures of the pytest plugin.

Pytest knows that only after it has imported the tests, and with them the application, which may
write on import. It also knows only about the files that were selected. So the text is searched.
"""

import os
import re
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

_NAME = r"kvorum_(?:session_)?(?:url|client|async_client|cluster)"
_MENTION = re.compile(rf"\b{_NAME}\b")
_REPLACEMENT = re.compile(rf"\bdef ({_NAME})\((?![^)]*\b\1\b)")
"""A project's own fixture with one of the plugin's names, unless it builds on the plugin's."""

_USUAL_FILES = ("conftest.py", "test*.py", "*_test.py")


def is_named_below(root: Path, patterns: Sequence[str]) -> bool:
    """Return whether a test file names a fixture. ``patterns`` are pytest's ``python_files``."""
    return any(
        includes_fixture([_text_of(file)], file)
        for file in _test_files(root, (*_USUAL_FILES, *patterns))
    )


def includes_fixture(texts: Iterable[str], file: Path) -> bool:
    """Return whether ``texts`` name a fixture that the project has not replaced for ``file``."""
    names = {name for text in texts for name in _MENTION.findall(text)}
    if names:
        for source in (file, *(folder / "conftest.py" for folder in file.parents)):
            names.difference_update(_REPLACEMENT.findall(_text_of(source)))
    return bool(names)


def _test_files(root: Path, patterns: Sequence[str]) -> Iterator[Path]:
    """Yield the files that match a pattern, and all modules in directories of tests."""
    for directory, folders, names in os.walk(root):
        folders[:] = filter(_may_have_tests, folders)
        is_for_tests = not {"test", "tests"}.isdisjoint(Path(directory).relative_to(root).parts)
        for file in (Path(directory, name) for name in names if name.endswith(".py")):
            if is_for_tests or any(map(file.match, patterns)):
                yield file


def _may_have_tests(folder: str) -> bool:
    return not folder.startswith(".") and folder not in ("node_modules", "site-packages")


def _text_of(file: Path) -> str:
    try:
        return file.read_text(encoding="utf-8", errors="replace")
    except OSError:  # Pytest reports a file that it needs and cannot read.
        return ""
