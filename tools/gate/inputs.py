"""The files that a step depends on. Its result stays valid while they are unchanged.

The rule is coarse on purpose. Every step depends on every file, except for three groups that only
some steps read. A new kind of file therefore repeats all steps.
"""

import hashlib
from collections.abc import Mapping
from enum import Flag, auto
from pathlib import PurePosixPath


class Reads(Flag):
    """The groups of files that a step reads, besides those that all steps do."""

    COMMON = 0
    DOCS = auto()
    TESTS = auto()
    DEPLOY = auto()
    ALL = DOCS | TESTS | DEPLOY


def group_of(name: str) -> Reads:
    """Return the group of a file, given its path in the repository."""
    path = PurePosixPath(name)
    if name.startswith("service/"):
        return Reads.COMMON
    if name.startswith("docs/") or path.suffix == ".md":
        return Reads.DOCS
    if name.startswith("tests/") and path.match("test_*.py"):
        return Reads.TESTS
    if name.startswith(("deploy/", "tests/deploy/", ".github/")):
        return Reads.DEPLOY
    return Reads.COMMON


def fingerprint(files: Mapping[str, str], reads: Reads) -> str:
    """Hash the files that a step depends on. ``files`` maps each path to its mode and Git hash."""
    used = sorted(item for item in files.items() if group_of(item[0]) in reads)
    return hashlib.sha256(repr(used).encode()).hexdigest()[:16]
