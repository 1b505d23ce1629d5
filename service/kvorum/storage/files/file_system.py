"""The file system as a port: all disk access of the storage goes through here.

A simulator supplies its own, to lose, tear and refuse writes. Every call may raise
``OSError``; nothing is ever retried.

**The page cache is not the disk.** When Linux cannot write a page back, it says so once and takes
the page for written: it stays readable, no later sync writes it or fails, and the next reboot
takes it away. So whatever is read here comes from the disk.

**A failed write can leave blocks unreadable** (:func:`~kvorum.storage.files.linux.failed_writes`).
A ``Reader`` returns zeros for them, as the file system does after a remount.
"""

import errno
import fcntl
import os
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Protocol

from kvorum.storage.files.disk_reader import WINDOW_BYTES, OsReader
from kvorum.storage.files.linux import failed_writes, file_system_type

_Buffers = Sequence[bytes] | Sequence[memoryview]
_Write = Callable[[int, _Buffers, int], int]

TEMPORARY_SUFFIX = ".tmp"
"""Of files that are not finished."""

_NOTHING_TO_SYNC = (errno.EINVAL, errno.EROFS)
"""What fsync says where nothing is ever written."""

_HONOUR_RWF_DSYNC = frozenset({"ext4", "xfs", "btrfs"})
"""Other file systems may accept the flag and not sync, as FUSE does with direct I/O."""


class Content(Protocol):
    """What a file holds: ``bytes``, or what gives them out part by part."""

    def __len__(self) -> int: ...
    def __getitem__(self, part: slice, /) -> bytes: ...


class File(Protocol):
    """A file open for writing at given places."""

    def write(self, buffers: Sequence[bytes], offset: int) -> None:
        """Write the buffers one after the other at ``offset``; durable after ``sync``."""
        ...

    def allocate(self, size_bytes: int) -> None:
        """Make the file at least this long: new bytes are zero, space is reserved."""
        ...

    def write_durably(self, buffers: Sequence[bytes], offset: int) -> None:
        """Write the buffers one after the other at ``offset`` and wait until they are durable.

        What was written before, without waiting, is not covered.
        """
        ...

    def sync(self) -> None:
        """Wait until everything in the file, and its size, is durable."""
        ...

    def clear_failed_writes(self) -> int:
        """Overwrite blocks that a failed write left unreadable with zeros, durably.

        Returns the number of bytes. Blocks that were ever synced are not touched.
        """
        ...

    def shows(self, content: Content) -> bool:
        """Whether the page cache has this content: later writes take whole pages from there."""
        ...

    def close(self) -> None: ...


class Reader(Protocol):
    """A file on the disk, open for reading; it stays readable when its name is removed."""

    def size_bytes(self) -> int: ...

    def read(self, offset: int, size_bytes: int) -> bytes:
        """Bytes from ``offset`` on; fewer only at the end of the file."""
        ...

    def close(self) -> None: ...


class Opener(Protocol):
    """All that is needed for reading one file."""

    def open_to_read(self, path: Path) -> Reader:
        """What is in memory of it is made durable first; fails if that fails."""
        ...


class FileSystem(Opener, Protocol):
    """Files and directories, by path."""

    def create(self, path: Path) -> File:
        """Create an empty file, for this user only; an old one is emptied."""
        ...

    def open(self, path: Path) -> File:
        """Open an existing file for writing, unchanged."""
        ...

    def lock(self, path: Path) -> File | None:
        """Create or open a file and lock it until it is closed; None: another holds it."""
        ...

    def read(self, path: Path) -> bytes:
        """The whole file, as ``open_to_read`` gives it."""
        ...

    def names(self, directory: Path) -> list[str]:
        """Of files and directories."""
        ...

    def exists(self, path: Path) -> bool: ...

    def rename(self, old: Path, new: Path) -> None:
        """Replaces ``new`` atomically; durable after ``sync_directory``."""
        ...

    def remove(self, path: Path) -> None: ...

    def make_directory(self, path: Path) -> None:
        """Create one directory, for this user only."""
        ...

    def remove_directory(self, path: Path) -> None:
        """An empty one."""
        ...

    def sync_directory(self, path: Path) -> None:
        """Make names that were created, renamed or removed in it durable."""
        ...


class OsFile:
    """A file descriptor."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        # A Python built for old systems, such as conda-forge's, lacks the flag.
        can_combine = hasattr(os, "RWF_DSYNC") and file_system_type(descriptor) in _HONOUR_RWF_DSYNC
        self._write = _write_and_sync if can_combine else _write_then_sync

    def write(self, buffers: Sequence[bytes], offset: int) -> None:
        self._write_all(os.pwritev, buffers, offset)

    def allocate(self, size_bytes: int) -> None:
        os.posix_fallocate(self._descriptor, 0, size_bytes)

    def write_durably(self, buffers: Sequence[bytes], offset: int) -> None:
        try:
            self._write_all(self._write, buffers, offset)
        except OSError as cause:
            if cause.errno != errno.EOPNOTSUPP or self._write is _write_then_sync:
                raise
            self._write = _write_then_sync  # nothing was written: the flag is not known here
            self._write_all(self._write, buffers, offset)

    def _write_all(self, write: _Write, buffers: Sequence[bytes], offset: int) -> None:
        """``write`` may take less than it is given."""
        written = write(self._descriptor, buffers, offset)
        if written == sum(map(len, buffers)):
            return
        content = memoryview(b"".join(buffers))
        while written < len(content):
            written += write(self._descriptor, [content[written:]], offset + written)

    def sync(self) -> None:
        os.fsync(self._descriptor)

    def clear_failed_writes(self) -> int:
        size_bytes, cleared = os.fstat(self._descriptor).st_size, 0
        for extent in failed_writes(self._descriptor):
            end = min(extent.stop, size_bytes)
            for start in range(extent.start, end, WINDOW_BYTES):
                self.write_durably([bytes(min(WINDOW_BYTES, end - start))], start)
            cleared += end - extent.start
        return cleared

    def shows(self, content: Content) -> bool:
        starts = range(0, len(content), WINDOW_BYTES)
        parts = ((start, content[start : start + WINDOW_BYTES]) for start in starts)
        return all(os.pread(self._descriptor, len(part), start) == part for start, part in parts)

    def close(self) -> None:
        os.close(self._descriptor)


class OsFileSystem:
    """The real one."""

    def create(self, path: Path) -> OsFile:
        return OsFile(_open(path, os.O_RDWR | os.O_CREAT | os.O_TRUNC))

    def open(self, path: Path) -> OsFile:
        return OsFile(_open(path, os.O_RDWR))

    def open_to_read(self, path: Path) -> OsReader:
        descriptor = _open(path, os.O_RDONLY)
        try:
            _forget_cached(descriptor, path)
        except BaseException:
            os.close(descriptor)
            raise
        return OsReader(descriptor, path)

    def lock(self, path: Path) -> OsFile | None:
        descriptor = _open(path, os.O_RDWR | os.O_CREAT)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.close(descriptor)
            return None
        except OSError:
            os.close(descriptor)
            raise
        return OsFile(descriptor)

    def read(self, path: Path) -> bytes:
        reader = self.open_to_read(path)
        try:
            return reader.read(0, reader.size_bytes())
        finally:
            reader.close()

    def names(self, directory: Path) -> list[str]:
        return os.listdir(directory)

    def exists(self, path: Path) -> bool:
        return path.exists()

    def rename(self, old: Path, new: Path) -> None:
        os.rename(old, new)

    def remove(self, path: Path) -> None:
        os.unlink(path)

    def make_directory(self, path: Path) -> None:
        os.mkdir(path, 0o700)

    def remove_directory(self, path: Path) -> None:
        os.rmdir(path)

    def sync_directory(self, path: Path) -> None:
        descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)


def write_file(fs: FileSystem, path: Path, content: bytes) -> None:
    """Create or replace a whole file, atomically and durably."""
    temporary = path.with_name(path.name + TEMPORARY_SUFFIX)
    file = fs.create(temporary)
    try:
        file.write_durably([content], 0)
        file.sync()
    finally:
        file.close()
    fs.rename(temporary, path)
    fs.sync_directory(path.parent)


def make_durably(fs: FileSystem, directory: Path) -> None:
    """It may be there: whoever made it may have been killed before its name was durable."""
    if not fs.exists(directory):
        fs.make_directory(directory)
    fs.sync_directory(directory.parent)


def make_empty(fs: FileSystem, directory: Path) -> None:
    """Whatever an interrupted attempt left in it goes."""
    make_durably(fs, directory)
    for name in fs.names(directory):
        fs.remove(directory / name)


def _open(path: Path, flags: int) -> int:
    return os.open(path, flags | os.O_CLOEXEC, 0o600)


def _forget_cached(descriptor: int, path: Path) -> None:
    """What is read from here on comes from the disk.

    Dropping pages is only advice: those that somebody has mapped or uses just then stay. Direct
    reads do without them; not all file systems have those (tmpfs), or keep to them in all files.
    """
    try:
        os.fsync(descriptor)
    except OSError as cause:
        if cause.errno not in _NOTHING_TO_SYNC:
            reason = f"what was in memory of it cannot be written: {cause.strerror}"
            raise OSError(cause.errno, reason, str(path)) from cause
    if not hasattr(os, "posix_fadvise"):  # macOS, where commands read backups
        return
    os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
    try:
        fcntl.fcntl(descriptor, fcntl.F_SETFL, os.O_DIRECT)
    except OSError as cause:
        if cause.errno != errno.EINVAL:
            raise


def _write_and_sync(descriptor: int, buffers: _Buffers, offset: int) -> int:
    """Write and fdatasync in one system call.

    A thread beside a busy event loop then waits for the interpreter lock once, not twice.
    """
    return os.pwritev(descriptor, buffers, offset, os.RWF_DSYNC)


def _write_then_sync(descriptor: int, buffers: _Buffers, offset: int) -> int:
    written = os.pwritev(descriptor, buffers, offset)
    os.fdatasync(descriptor)
    return written
