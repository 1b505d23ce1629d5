"""A set of key prefixes, and the test of a write against it, which every write takes."""

from bisect import bisect_right
from collections.abc import Iterable

from kvorum.mvcc.commands import (
    Compare,
    CompareAndSet,
    Delete,
    DeleteOp,
    EtcdTxn,
    Increment,
    Put,
    Txn,
    parts_of,
)
from kvorum.mvcc.types import Event, KeyRange


class Prefixes:
    """Prefixes, which may be nested. A lookup takes logarithmic time."""

    __slots__ = ("_roots", "_sorted", "is_empty")

    def __init__(self) -> None:
        self._sorted: list[bytes] = []
        self._roots: list[bytes] = []  # those that are below no other
        self.is_empty = True

    def replace(self, prefixes: Iterable[bytes]) -> None:
        self._sorted = sorted(set(prefixes))
        self._roots = []
        for prefix in self._sorted:
            if not (self._roots and prefix.startswith(self._roots[-1])):
                self._roots.append(prefix)
        self.is_empty = not self._sorted

    def covers(self, key: bytes) -> bool:
        """Return whether a key is below any prefix."""
        position = bisect_right(self._roots, key)
        return position > 0 and key.startswith(self._roots[position - 1])

    def covered(self, events: Iterable[Event]) -> list[tuple[int, bytes]]:
        """Return the revision and the key of each event below any prefix."""
        return [(event.revision, event.key) for event in events if self.covers(event.key)]

    def above(self, key: bytes) -> list[bytes]:
        """Return the prefixes of a key, shortest first."""
        if not self.covers(key):
            return []
        root = self._roots[bisect_right(self._roots, key) - 1]
        first, end = bisect_right(self._sorted, root) - 1, bisect_right(self._sorted, key)
        return [prefix for prefix in self._sorted[first:end] if key.startswith(prefix)]

    def overlapping(self, keys: KeyRange) -> list[bytes]:
        """Return the prefixes that have a key in common with a range, in order."""
        found = self.above(keys.start)
        for position in range(bisect_right(self._sorted, keys.start), len(self._sorted)):
            if self._sorted[position] not in keys:
                break
            found.append(self._sorted[position])
        return found

    def may_be_written_by(self, command: object) -> bool:
        """Return whether a command may write a key below any prefix, in any of its branches."""
        if self.is_empty:
            return False
        if isinstance(command, (Put, Delete, CompareAndSet, Increment)):
            return self.covers(command.key)
        if not isinstance(command, (Txn, EtcdTxn)):
            return False
        for part in parts_of(command):
            if isinstance(part, DeleteOp) and part.end is not None:
                if self.overlapping(KeyRange(part.key, part.end or None)):
                    return True
            elif not isinstance(part, Compare) and self.covers(part.key):
                return True
        return False
