"""A snapshot file in memory, for the backup of a node whose disk is full, broken or gone.

That node may hold the only copy of the data, so a backup must not get it killed. The file stops
growing while the machine or the container is short of memory.
"""

import errno
from bisect import bisect_right
from collections.abc import Callable

CHECK_EVERY_BYTES = 16 << 20
RESERVE_BYTES = 64 << 20
"""The memory that must stay available."""


class MemoryFile:
    """A file that is appended to and then read."""

    def __init__(self, available: Callable[[], int | None]) -> None:
        self.size_bytes = 0
        self._available = available
        self._parts: list[bytes] = []
        self._offsets: list[int] = []
        self._checked_bytes = 0

    def append(self, *buffers: bytes) -> None:
        """Add bytes at the end. Raises ``OSError`` if memory is short."""
        for buffer in buffers:
            self._parts.append(buffer)
            self._offsets.append(self.size_bytes)
            self.size_bytes += len(buffer)
        if self.size_bytes >= self._checked_bytes + CHECK_EVERY_BYTES:
            self._checked_bytes = self.size_bytes
            if (left := self._available()) is not None and left < RESERVE_BYTES:
                raise OSError(errno.ENOMEM, f"only {max(left, 0) >> 20} MiB of memory are left")

    def read(self, offset: int, size_bytes: int) -> bytes:
        first = bisect_right(self._offsets, offset) - 1
        end = offset + size_bytes
        return b"".join(
            self._parts[at][max(0, offset - self._offsets[at]) : end - self._offsets[at]]
            for at in range(first, bisect_right(self._offsets, end))
        )

    def sync(self) -> None:
        """Do nothing, because the file is not meant to survive the process."""

    def close(self) -> None:
        """Do nothing. The memory is freed with the last reference."""
