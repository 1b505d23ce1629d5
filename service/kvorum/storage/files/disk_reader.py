"""A file read from the disk, by one after the other or by several at once."""

import errno
import fcntl
import mmap
import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from kvorum.storage.files.linux import failed_writes

WINDOW_BYTES: Final = 4 << 20
"""Read at once for whoever goes on from where it was, into two pages of memory: the usual small
ones would take longer to get than the disk takes to fill them."""
WINDOWS_MAX: Final = 8
_ALIGNMENT: Final = 1 << 16
"""No file system wants more of a read that passes its cache by."""
_ADVICE: Final = ("MADV_DONTFORK", "MADV_HUGEPAGE")
"""A forked copy of the window could get what is read. Not every system has both."""


class OsReader:
    """A file descriptor that passes the page cache by, and parts of the file in memory.

    Several may read the file, each at its own place. Whoever comes from elsewhere, or after too
    many others, gets no more from the disk than was asked for.
    """

    def __init__(self, descriptor: int, path: Path) -> None:
        """``path``: for errors, which then say what cannot be read."""
        self._descriptor = descriptor
        self._path = path
        wanted = min(self.size_bytes(), WINDOW_BYTES)
        self._window_bytes = max(1, -(-wanted // _ALIGNMENT)) * _ALIGNMENT
        self._windows = [_Window(self._window_bytes)]  # the one that was used last is the last

    def size_bytes(self) -> int:
        return os.fstat(self._descriptor).st_size

    def read(self, offset: int, size_bytes: int) -> bytes:
        parts = []
        try:
            while size_bytes and (part := self._part(offset, size_bytes)):
                parts.append(part)
                offset += len(part)
                size_bytes -= len(part)
        except OSError as cause:
            cause.filename = str(self._path)
            raise
        return b"".join(parts)

    def _part(self, offset: int, size_bytes: int) -> bytes:
        """As much as one window shows; nothing only behind the end of the file."""
        windows = self._windows
        window = windows[-1]
        if not window.begin <= offset < window.end:
            shown = next((one for one in windows if one.begin <= offset < one.end), None)
            window = self._read_window(offset, size_bytes) if shown is None else shown
            windows.remove(window)
            windows.append(window)
        start = offset - window.begin
        return window.memory[start : min(start + size_bytes, window.end - window.begin)]

    def _read_window(self, offset: int, size_bytes: int) -> "_Window":
        """One that begins at ``offset``, or a little before it."""
        before = offset % _ALIGNMENT
        window = next((one for one in self._windows if one.end == offset), None)
        wanted = self._window_bytes
        if window is None:
            wanted = min(wanted, before + size_bytes)
            window = self._unused_window()
        window.begin = window.end = offset - before  # it shows nothing if that fails
        window.end += self._fill(window.memory, window.begin, wanted)
        if window.end <= offset < self.size_bytes():
            raise OSError(errno.EIO, f"nothing can be read from byte {offset} on")
        return window

    def _unused_window(self) -> "_Window":
        """Another one, or that which nobody has used for longest."""
        first = self._windows[0]
        if not first.end or len(self._windows) >= WINDOWS_MAX:
            return first
        self._windows.insert(0, _Window(self._window_bytes))
        return self._windows[0]

    def _fill(self, memory: mmap.mmap, offset: int, wanted: int) -> int:
        """With so many bytes at least, as far as the file goes; returns how many there are."""
        filled = 0
        end = -(-wanted // _ALIGNMENT) * _ALIGNMENT
        while filled < end:
            with memoryview(memory)[filled:end] as room:
                count = self._read_into(room, offset + filled)
            filled += count
            if not count or count % _ALIGNMENT:
                break
        return filled

    def _read_into(self, room: memoryview, offset: int) -> int:
        """Like ``preadv``, except that blocks whose first write failed read as zeros."""
        try:
            return self._read_from_disk(room, offset)
        except OSError as cause:
            if cause.errno != errno.EIO or not (failed := failed_writes(self._descriptor)):
                raise
        position, end = offset, offset + len(room)
        for extent in (*failed, range(end, end)):
            start, stop = min(extent.start, end), min(extent.stop, end)
            if position < start:
                with room[position - offset : start - offset] as part:
                    position += self._read_from_disk(part, position)
                if position < start:  # the end of the file
                    break
            if position < stop:
                room[position - offset : stop - offset] = bytes(stop - position)
                position = stop
        return max(0, min(position, self.size_bytes()) - offset)

    def _read_from_disk(self, room: memoryview, offset: int) -> int:
        try:
            return os.preadv(self._descriptor, [room], offset)
        except OSError as cause:
            if cause.errno != errno.EINVAL:
                raise
        fcntl.fcntl(self._descriptor, fcntl.F_SETFL, 0)  # not here: through the cache, then
        return os.preadv(self._descriptor, [room], offset)

    def close(self) -> None:
        for window in self._windows:
            window.memory.close()
        os.close(self._descriptor)


class _Window:
    """What ``memory`` holds of the file."""

    __slots__ = ("begin", "end", "memory")

    def __init__(self, size_bytes: int) -> None:
        # It begins at a page, as direct reads want it.
        self.memory = mmap.mmap(-1, size_bytes, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS)
        for advice in _ADVICE:
            if hasattr(mmap, advice):
                with suppress(OSError):  # a kernel without large pages
                    self.memory.madvise(getattr(mmap, advice))
        self.begin = self.end = 0
