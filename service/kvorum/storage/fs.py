"""The file system as a port: all disk access of the storage goes through here.

A simulator supplies its own, to lose, tear and refuse writes. Every call may raise
``OSError``; nothing is ever retried.

**The page cache is not the disk.** When Linux cannot write a page back, it says so once and takes
the page for written: it stays readable, no later sync writes it or fails, and the next reboot
takes it away. So whatever is read here comes from the disk.

**A failed write can leave blocks unreadable** (:func:`~kvorum.storage.fs.failed_writes`).
A ``Reader`` returns zeros for them, as the file system does after a remount.
"""

import errno
import fcntl
import mmap
import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from struct import Struct as Layout
from typing import Final, Protocol

# --- linux:
# What Linux reports about an open file: its file system, and blocks that a write failed on.

# See Documentation/filesystems/fiemap.rst in the kernel.
_FS_IOC_FIEMAP: Final = 0xC020660B
_FIEMAP: Final = Layout("=QQIII4x")  # start, length, flags, extents returned, extents allowed
_EXTENT: Final = Layout("=Q8xQ16xI12x")  # offset in the file, length, flags
_FLAG_SYNC: Final = 0x1
_EXTENT_DELALLOC: Final = 0x4
_EXTENT_UNWRITTEN: Final = 0x800
_EXTENTS_PER_CALL: Final = 256
_PROBE_BYTES: Final = 4096


def file_system_type(descriptor: int) -> str:
    """Return the type of the file's mount, such as "ext4", or "" if /proc does not say."""
    try:
        details = Path(f"/proc/self/fdinfo/{descriptor}").read_bytes().splitlines()
        mounts = Path("/proc/self/mountinfo").read_bytes().splitlines()
    except OSError:
        return ""
    mount_ids = [line.split()[1] for line in details if line.startswith(b"mnt_id:")]
    for mount in mounts:
        if mount.partition(b" ")[0] in mount_ids:
            return os.fsdecode(mount.partition(b" - ")[2].partition(b" ")[0])
    return ""


def failed_writes(descriptor: int) -> list[range]:
    """Return the byte ranges that are unreadable only because their first write failed.

    When the first write to a block fails, ext4 on Linux 7.3 returns EIO for that block until it is
    overwritten or the file system is remounted, after which it reads as zeros.

    A range is returned only if the file system reports, after a sync, that it has no written block
    there. A successful sync marks its blocks as written, so the range holds nothing that was ever
    acknowledged. A bad sector under written data is never returned.
    """
    return [extent for extent in _unwritten(descriptor) if not _is_readable(descriptor, extent)]


def _unwritten(descriptor: int) -> Iterator[range]:
    """Yield the extents that have no data on the disk; none if FIEMAP is not supported."""
    start, size_bytes = 0, os.fstat(descriptor).st_size
    while start < size_bytes:
        buffer = bytearray(_FIEMAP.size + _EXTENTS_PER_CALL * _EXTENT.size)
        _FIEMAP.pack_into(buffer, 0, start, size_bytes - start, _FLAG_SYNC, 0, _EXTENTS_PER_CALL)
        try:
            fcntl.ioctl(descriptor, _FS_IOC_FIEMAP, buffer)
        except OSError:  # Without proof, unreadable blocks stay read errors.
            return
        count = _FIEMAP.unpack_from(buffer)[3]
        for offset, length, flags in list(_EXTENT.iter_unpack(buffer[_FIEMAP.size :]))[:count]:
            start = offset + length
            if flags & (_EXTENT_DELALLOC | _EXTENT_UNWRITTEN):
                yield range(offset, start)
        if count < _EXTENTS_PER_CALL:
            return


def _is_readable(descriptor: int, extent: range) -> bool:
    with mmap.mmap(-1, min(_PROBE_BYTES, len(extent))) as aligned:  # for O_DIRECT
        try:
            os.preadv(descriptor, [aligned], extent.start)
        except OSError as error:
            if error.errno != errno.EIO:
                raise
            return False
    return True


# --- disk_reader:
# A file read from the disk, by one after the other or by several at once.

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


# --- file_system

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


# --- sequential_file:
# A file that is written from its beginning to its end, as snapshots and exports are.

SYNC_BYTES = 8 << 20
"""Synced whenever that much was written: a large sync would hold up those of the log."""


class SequentialFile:
    """Appends to a file, and never leaves much to be synced at once."""

    def __init__(self, file: File, size_bytes: int = 0) -> None:
        """``size_bytes``: where it goes on."""
        self._file = file
        self.size_bytes = size_bytes
        self._unsynced_bytes = 0
        self._is_open = True

    def append(self, *buffers: bytes) -> None:
        self._file.write(buffers, self.size_bytes)
        size = sum(map(len, buffers))
        self.size_bytes += size
        self._unsynced_bytes += size
        if self._unsynced_bytes >= SYNC_BYTES:
            self.sync()

    def sync(self) -> None:
        self._file.sync()
        self._unsynced_bytes = 0

    def close(self) -> None:
        """May be called again."""
        if self._is_open:
            self._is_open = False
            self._file.close()


# --- for_owner:
# For commands that root runs on the data of a node whose user is another one.


class OwnersFileSystem(OsFileSystem):
    """What root makes belongs to the owner of the directory that it is in."""

    def create(self, path: Path) -> OsFile:
        _make_for_owner(path)
        return super().create(path)

    def lock(self, path: Path) -> OsFile | None:
        _make_for_owner(path)
        return super().lock(path)

    def make_directory(self, path: Path) -> None:
        super().make_directory(path)
        _give(path, os.O_DIRECTORY)


def _make_for_owner(path: Path) -> None:
    """A file that is there stays whose it is."""
    with suppress(FileExistsError):
        _give(path, os.O_CREAT | os.O_EXCL)


def _give(path: Path, flags: int) -> None:
    """Never what a symbolic link leads to: the owner of the directory may have put it there."""
    if os.geteuid() != 0 or (owner := path.parent.stat()).st_uid == 0:
        return
    descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_CLOEXEC | flags, 0o600)
    try:
        with suppress(PermissionError):  # as on some network file systems
            os.fchown(descriptor, owner.st_uid, owner.st_gid)
    finally:
        os.close(descriptor)


# --- dry_run:
# A file system on which every change is only claimed: to ask what recovery would do.


class UntouchedFile:
    """Takes everything, keeps nothing."""

    def write(self, buffers: Sequence[bytes], offset: int) -> None:
        """Claimed."""

    def allocate(self, size_bytes: int) -> None:
        """Claimed."""

    def write_durably(self, buffers: Sequence[bytes], offset: int) -> None:
        """Claimed."""

    def sync(self) -> None:
        """Claimed."""

    def clear_failed_writes(self) -> int:
        return 0

    def shows(self, content: Content) -> bool:
        """Claimed."""
        del content
        return True

    def close(self) -> None:
        """Nothing is held."""


class DryRun:
    """Reads from ``fs``; of writes only that they were asked for is true."""

    def __init__(self, fs: FileSystem) -> None:
        self._fs = fs

    def create(self, path: Path) -> UntouchedFile:
        del path
        return UntouchedFile()

    def open(self, path: Path) -> UntouchedFile:
        del path
        return UntouchedFile()

    def open_to_read(self, path: Path) -> Reader:
        return self._fs.open_to_read(path)

    def lock(self, path: Path) -> UntouchedFile:
        del path
        return UntouchedFile()

    def read(self, path: Path) -> bytes:
        return self._fs.read(path)

    def names(self, directory: Path) -> list[str]:
        return self._fs.names(directory)

    def exists(self, path: Path) -> bool:
        return self._fs.exists(path)

    def rename(self, old: Path, new: Path) -> None:
        """Claimed."""

    def remove(self, path: Path) -> None:
        """Claimed."""

    def make_directory(self, path: Path) -> None:
        """Claimed."""

    def remove_directory(self, path: Path) -> None:
        """Claimed."""

    def sync_directory(self, path: Path) -> None:
        """Claimed."""
