"""A reference model of the folders' own histories. It stores only where each one starts.

The rows are derived from the reference store, which keeps every revision.
"""

import re
from bisect import bisect_right
from collections.abc import Collection, Sequence
from operator import itemgetter

from tests.simulator.plain_retention import Revision

_FOLDER = re.compile(rb".[^/]*/", re.DOTALL)
_WITHOUT_HISTORY = (b"_mirrors/", b"_locks/", b"_elections/")


def folder_of(key: bytes) -> bytes:
    match = _FOLDER.match(key)
    return match[0] if match else b""


class PlainFolders:
    """``starts`` has the folders with a history of their own. The rest have ``default_start``."""

    def __init__(self, revisions: Sequence[Revision], compacted: int, count_max: int) -> None:
        self.default_start = compacted
        self.starts: dict[bytes, int] = {}
        self._revisions = revisions
        self._count_max = count_max
        self._seen = compacted
        self._compacted = compacted
        self._changes: dict[bytes, list[tuple[int, int]]] = {}  # revision and size, after the start

    def start_of(self, folder: bytes) -> int | None:
        return None if folder in _WITHOUT_HISTORY else self.starts.get(folder, self.default_start)

    def see(self, until: int, keys: Collection[bytes], empty_max: int | None) -> None:
        """Note the writes up to a revision, and then give their folders a history if possible.

        While over ``empty_max`` former histories belong to folders without ``keys``, the one that
        was written longest ago gives way. None means that none does.
        """
        new: dict[bytes, list[tuple[int, int]]] = {}
        for number in range(self._seen + 1, until + 1):
            revision = self._revisions[number - 1]
            sizes: dict[bytes, int] = {}
            for key, size in revision.sizes_bytes.items():
                sizes[folder_of(key)] = sizes.get(folder_of(key), revision.message_bytes) + size
            for folder, size in sizes.items():
                if folder not in _WITHOUT_HISTORY:
                    changes = self._changes if folder in self.starts else new
                    changes.setdefault(folder, []).append((number, size))
        self._seen = until
        if new:
            self._place(new, self.starts.keys() - map(folder_of, keys), empty_max)

    def _place(
        self, new: dict[bytes, list[tuple[int, int]]], empty: set[bytes], empty_max: int | None
    ) -> None:
        start = self.default_start
        for folder, changes in new.items():
            is_full = len(self.starts) == self._count_max
            if is_full and empty_max is not None and len(empty) > empty_max:
                written, oldest = min((self._changes[each][-1][0], each) for each in empty)
                empty.remove(oldest)
                self._cut(oldest, written)
            if len(self.starts) < self._count_max:
                self.starts[folder], self._changes[folder] = start, changes
            else:
                self.default_start = max(self.default_start, changes[-1][0])

    def compact(self, until: int, share_bytes: int) -> None:
        """Apply the share to each folder that loses a change from the shared history."""
        before, self._compacted = self._compacted, max(self._compacted, until)
        for folder, changes in list(self._changes.items()):
            kept = self._kept(folder)
            if kept and kept[-1][0] > before:
                size_bytes, start = sum(size for _, size in changes), 0
                for number, size in kept:
                    if size_bytes > share_bytes:
                        size_bytes, start = size_bytes - size, number
                self._cut(folder, start)

    def erase(self, until: int) -> None:
        self._compacted = max(self._compacted, until)
        self.default_start = max(self.default_start, until)
        for folder in list(self.starts):
            self._cut(folder, until)

    def forget(self, key: bytes) -> None:
        folder = folder_of(key)
        for number, _ in self._kept(folder):
            if key in self._revisions[number - 1].sizes_bytes:
                self._cut(folder, number)

    def enforce_limits(self, bytes_max: int, oldest_ms: int) -> None:
        for folder in list(self.starts):
            for number, _ in self._kept(folder):
                if self._revisions[number - 1].time_ms < oldest_ms:
                    self._cut(folder, number)
        for folder in list(self.starts):
            self._shorten(folder, bytes_max // 16)
        sizes = [self.size_bytes(folder) for folder in self.starts]
        if sum(sizes) > bytes_max:
            most = max(sizes)
            while sum(min(size, most) for size in sizes) > bytes_max:
                most -= 1
            for _, folder in sorted(zip(sizes, self.starts, strict=True), reverse=True):
                if sum(map(self.size_bytes, self.starts)) > bytes_max:
                    self._shorten(folder, most)

    def size_bytes(self, folder: bytes) -> int:
        """Return the size of a folder's changes that the shared history no longer has."""
        return sum(size for _, size in self._kept(folder))

    def _shorten(self, folder: bytes, bytes_max: int) -> None:
        while self.size_bytes(folder) > bytes_max:
            self._cut(folder, self._kept(folder)[0][0])

    def _kept(self, folder: bytes) -> list[tuple[int, int]]:
        changes = self._changes.get(folder, [])
        return changes[: bisect_right(changes, self._compacted, key=itemgetter(0))]

    def _cut(self, folder: bytes, start: int) -> None:
        """Move a folder's start forward. A folder without changes gives its history up."""
        start = self.starts[folder] = max(self.starts[folder], start)
        self._changes[folder] = [change for change in self._changes[folder] if change[0] > start]
        if not self._changes[folder]:
            del self.starts[folder], self._changes[folder]
            self.default_start = max(self.default_start, start)
