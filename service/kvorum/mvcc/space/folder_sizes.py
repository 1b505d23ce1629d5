"""The size of every folder (:mod:`kvorum.mvcc.folders`), and which ones are the largest.

A store can have as many folders as keys. They are therefore sharded like the keys, and each shard
remembers its largest folder until that one shrinks. No write sorts anything, and finding the
largest folders reads few shards.
"""

from heapq import nlargest
from typing import Final
from zlib import crc32

_SHARDS: Final = 256
_NONE: Final = (0, b"")


class FolderSizes:
    """The bytes that each folder with keys counts toward the quota.

    Folders are ranked as (size, name), which is a total order, so every node finds the same ones.
    """

    __slots__ = ("_largest", "shards")

    def __init__(self) -> None:
        self.shards: list[dict[bytes, int]] = [{} for _ in range(_SHARDS)]
        self._largest: list[tuple[int, bytes] | None] = [_NONE] * _SHARDS  # None if unknown

    def size_of(self, folder: bytes) -> int:
        return self.shards[crc32(folder) % _SHARDS].get(folder, 0)

    def add(self, folder: bytes, growth_bytes: int) -> None:
        number = crc32(folder) % _SHARDS
        shard = self.shards[number]
        size_bytes = shard.get(folder, 0) + growth_bytes
        if size_bytes:
            shard[folder] = size_bytes
        else:
            del shard[folder]
        largest = self._largest[number]
        if largest is None:
            return
        if largest[1] == folder:  # A busy folder costs the shard nothing more until the next query.
            self._largest[number] = None
        elif size_bytes >= largest[0]:
            self._largest[number] = max(largest, (size_bytes, folder))

    def largest(self) -> tuple[int, bytes]:
        """Return the size and name of the largest folder. The size is 0 in an empty store."""
        return max(self._largest_by_shard())

    def several_largest(self, count: int) -> list[tuple[int, bytes]]:
        """Return the sizes and names of up to ``count`` folders, the largest first."""
        found: list[tuple[int, bytes]] = []
        for _, number in nlargest(
            count, zip(self._largest_by_shard(), range(_SHARDS), strict=True)
        ):
            shard = self.shards[number]
            found += nlargest(count, zip(shard.values(), shard, strict=True))
        return nlargest(count, found)

    def _largest_by_shard(self) -> list[tuple[int, bytes]]:
        known = []
        for number, largest in enumerate(self._largest):
            found = largest
            if found is None:
                shard = self.shards[number]
                found = max(zip(shard.values(), shard, strict=True), default=_NONE)
                self._largest[number] = found
            known.append(found)
        return known
