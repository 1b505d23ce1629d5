"""Whether a project may use a fixture of the pytest plugin, for ``kvorum_redirect = auto``.

A run collects only some tests, and the application may write as soon as it is imported. So this
searches the text of files, and runs none of them. Any mention of a fixture's name in test code
counts, and so does a test file that cannot be read. A needless redirection only stops the run
until a mode is chosen; a missing one writes to the real cluster.
"""

import os
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from stat import S_ISREG

NAME = re.compile(r"\bkvorum_(?:(?:session_)?(?:url|client|cluster)|(?:async|root)_client|user)\b")
"""The names of the fixtures and the marker."""

_TEST_CODE = re.compile(r"@[\w.]*fixture\b|\bdef test|\bimport pytest\b|\bfrom pytest\b")
_TEST_FILES = ("conftest.py", "test*.py", "*_test.py")
_PACKAGE_FOLDERS = ("node_modules", "site-packages", "dist-packages")
_PLUGIN = Path(__file__).with_name("pytest_plugin.py")


def search_path(root: Path, test_patterns: Sequence[str]) -> str:
    """Return why ``root`` or a file below it may use a fixture, or "" if none does."""
    if os.path.isfile(root):  # noqa: PTH113  # Path.is_file() raises if access is denied.
        return search_file(root, is_test=True)
    for file in _python_files(root):
        is_in_tests = not {"test", "tests"}.isdisjoint(file.relative_to(root).parts)
        is_test = is_in_tests or any(map(file.match, (*_TEST_FILES, *test_patterns)))
        if reason := search_file(file, is_test=is_test):
            return reason
    return ""


def search_file(file: Path, *, is_test: bool) -> str:
    """Return why a file may use a fixture, or "". Unless ``is_test``, it must look like a test."""
    try:
        source = file.read_bytes() if S_ISREG(file.stat().st_mode) and file != _PLUGIN else b""
    except FileNotFoundError:
        return ""
    except OSError as error:
        return f"{file} may use a kvorum fixture, and cannot be read: {error}" if is_test else ""
    text = source.replace(b"\0", b"").decode("latin-1")  # This finds names in UTF-16 too.
    name = "kvorum_" in text and NAME.search(text)
    return f"{file} mentions {name[0]}" if name and (is_test or _TEST_CODE.search(text)) else ""


def _python_files(root: Path) -> Iterator[Path]:
    """Yield the modules, except those of hidden directories, packages and virtual environments."""
    seen: set[str] = set()
    unreadable: list[OSError] = []
    for directory, folders, names in os.walk(root, onerror=unreadable.append, followlinks=True):
        real = os.path.realpath(directory)
        is_foreign = "pyvenv.cfg" in names or "conda-meta" in folders or root.is_relative_to(real)
        if real in seen or (is_foreign and seen):
            folders.clear()
            continue
        seen.add(real)
        folders[:] = sorted(n for n in folders if n[0] != "." and n not in _PACKAGE_FOLDERS)
        yield from (Path(directory, name) for name in sorted(names) if name.endswith(".py"))
    yield from (Path(error.filename, "__init__.py") for error in unreadable)  # fails to be read
