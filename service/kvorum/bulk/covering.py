"""The prefixes that the undo of a bulk change rolls back. This module does no I/O.

They should be narrow, because a rollback also reverts other clients' writes, and needs permission
to read all that it selects.
"""

from collections.abc import Iterable

from kvorum.util.text import common_prefix

PREFIXES_MAX = 10
"""Each prefix takes a command of its own."""


class Cover:
    """The common start of some keys in each top-level folder.

    Keys outside a folder are grouped by their first character. Memory does not grow with the keys.
    """

    def __init__(self, keys: Iterable[str] = ()) -> None:
        self._starts: dict[str, str] = {}
        for key in keys:
            self.add(key)

    def add(self, key: str) -> None:
        folder, slash, _ = key.partition("/")
        group = "" if "" in self._starts else folder + slash if slash else key[:1]
        start = self._starts.setdefault(group, key)
        if not key.startswith(start):
            self._starts[group] = common_prefix((start, key))
        if len(self._starts) > PREFIXES_MAX:
            self._starts = {"": common_prefix(self._starts.values())}

    @property
    def prefixes(self) -> list[str]:
        """Prefixes that do not overlap, and that together select all keys."""
        found: list[str] = []
        for prefix in sorted(map(_to_separator, self._starts.values())):
            if not (found and prefix.startswith(found[-1])):
                found.append(prefix)
        return found

    def within(self, folder: str) -> list[str]:
        """Return the prefixes of keys that are known to start with ``folder``, and may be none."""
        return [max(folder, prefix, key=len) for prefix in self.prefixes] or [folder]


def range_prefix(start: str, end: str) -> str:
    """Return a prefix that selects all keys of a range. An empty bound is none."""
    head = start[: len(end)]
    if head and head[:-1] == end[:-1] and ord(head[-1]) + 1 == ord(end[-1]):
        return head  # The range ends where that prefix does, as with shop/ and shop0.
    return _to_separator(common_prefix((start, end)))


def _to_separator(start: str) -> str:
    """Shorten a common start such as ``app/eu-10`` to its last separator, if it has one."""
    start = start.partition("\0")[0]  # A command's argument ends at a NUL.
    length = len(start)
    while length and start[length - 1].isalnum():
        length -= 1
    return start[:length] or start
