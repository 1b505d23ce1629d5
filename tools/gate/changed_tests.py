"""Run the long tests whose files were added or changed since a release, apart from moves.

CI omits the long tier, so without this step such a test could be released before it has ever run.
A file counts as moved if only its own path and the paths in its imports have changed.
"""

import argparse
import ast
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

from tools.run_tests import NO_TESTS_COLLECTED, ROOT, possible_tiers

TEST_FILES = ":(glob)tests/**/test_*.py"


class Content(NamedTuple):
    """The parts of a Python file that a move leaves unchanged."""

    imported_names: frozenset[tuple[str, str | None]]
    """Each name and its alias. They have no order, because new paths sort differently."""
    other_lines: tuple[str, ...]


def content_of(source: str) -> Content:
    lines = dict(enumerate(source.split("\n"), start=1))
    names = set()
    for node in ast.walk(ast.parse(source)):
        if not isinstance(node, ast.Import | ast.ImportFrom):
            continue
        for alias in node.names:
            name = alias.name.rpartition(".")[2]
            names.add((name, alias.asname))
        assert node.end_lineno is not None, "the parser sets it"
        for number in range(node.lineno, node.end_lineno + 1):
            lines.pop(number, None)
    return Content(frozenset(names), tuple(lines.values()))


def changed_files(root: Path, release: str) -> list[str]:
    """Return the files with long tests that are new or changed since the commit ``release``."""

    def git(*arguments: str) -> str:
        return subprocess.check_output(["git", *arguments], cwd=root, encoding="utf-8")

    def differing(statuses: str) -> list[str]:
        # Git detects renames by similarity, which misses a short file with many imports.
        options = ["--name-only", "-z", "--no-renames", f"--diff-filter={statuses}"]
        return git("diff", *options, release, "--", TEST_FILES).split("\0")[:-1]

    released = set()
    for name in differing("DM"):  # Deleted or modified.
        released.add(content_of(git("show", f"{release}:{name}")))
    changed = []
    for name in differing("AM"):  # Added or modified.
        file = root / name
        if "long" not in possible_tiers(file):
            continue
        if content_of(file.read_text(encoding="utf-8")) not in released:
            changed.append(name)
    return changed


def run_changed_tests(root: Path, release: str) -> int:
    """Run the long tests of the changed files, and return the exit code."""
    try:
        files = changed_files(root, release)
    except subprocess.CalledProcessError:
        advice = "in a shallow clone, run `git fetch --unshallow`"
        print(f"cannot compare the tests with commit {release}; {advice}", file=sys.stderr)
        return 1
    print(f"files with long tests that changed since {release}: {len(files)}", flush=True)
    if not files:
        return 0  # Without files, pytest would run the whole tier.
    command = [sys.executable, "-m", "pytest", "--tier=long", *files]
    code = subprocess.run(command, cwd=root, check=False).returncode
    # A file can mention the marker without applying it to any test.
    return 0 if code == NO_TESTS_COLLECTED else code


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("release", help="the commit of the last release")
    sys.exit(run_changed_tests(ROOT, parser.parse_args().release))


if __name__ == "__main__":
    main()
