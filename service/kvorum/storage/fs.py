"""The file system port, through which all storage code accesses the disk.

``OsFileSystem`` is the real implementation; the simulator has its own, which loses, tears and fails
writes. Every call may raise an ``OSError`` that names the path, and a failed write or sync is never
retried.

**Reads bypass the page cache.** When Linux fails to write a page back, it reports the error once
and marks the page clean. The page stays readable and later syncs succeed, but it is gone after a
reboot. Only data read from the disk can be trusted.

**A failed write can leave blocks unreadable** (:func:`failed_writes`). A ``Reader`` returns zeros
for them, as the file system does after a remount.

The client-only package ships this module, so it must use only the standard library and be
importable on macOS and Windows. On Windows, it supports only what ``new_file`` needs.
"""

import errno
import mmap
import os
import stat
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from itertools import count
from pathlib import Path
from struct import Struct as Layout
from typing import Final, NamedTuple, Protocol

if sys.platform != "win32":
    import fcntl

# --- Linux: file system type and failed writes --------------------------------------------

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
    mount_id = _mount_id(descriptor)
    try:
        mounts = Path("/proc/self/mountinfo").read_bytes().splitlines()
    except OSError:
        return ""
    for mount in mounts:
        if mount.partition(b" ")[0] == mount_id:
            return os.fsdecode(mount.partition(b" - ")[2].partition(b" ")[0])
    return ""


def _mount_id(descriptor: int) -> bytes:
    """Return the ID of the file's mount, or b"" if /proc does not say."""
    try:
        details = Path(f"/proc/self/fdinfo/{descriptor}").read_bytes().splitlines()
    except OSError:
        return b""
    return next((line.split()[1] for line in details if line.startswith(b"mnt_id:")), b"")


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
        found = _FIEMAP.unpack_from(buffer)[3]
        for offset, length, flags in list(_EXTENT.iter_unpack(buffer[_FIEMAP.size :]))[:found]:
            start = offset + length
            if flags & (_EXTENT_DELALLOC | _EXTENT_UNWRITTEN):
                yield range(offset, start)
        if found < _EXTENTS_PER_CALL:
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


# --- Direct reads -------------------------------------------------------------------------

WINDOW_BYTES: Final = 4 << 20
"""Read-ahead size for sequential reads: two huge pages.

Allocating ordinary pages would take longer than the disk takes to fill them.
"""
WINDOWS_MAX: Final = 8
_ALIGNMENT: Final = 1 << 16
"""An alignment that satisfies O_DIRECT on every file system."""


class OsReader:
    """A reader that bypasses the page cache and keeps its own read-ahead windows.

    Up to ``WINDOWS_MAX`` sequential readers can share it, each at its own offset. A read that does
    not continue an existing window gets no read-ahead.
    """

    def __init__(self, descriptor: int, path: Path) -> None:
        self._descriptor = descriptor
        self._path = path
        wanted = min(self.size_bytes(), WINDOW_BYTES)
        self._window_bytes = max(1, -(-wanted // _ALIGNMENT)) * _ALIGNMENT
        self._windows = [_Window(self._window_bytes)]  # least recently used first

    def size_bytes(self) -> int:
        with _naming(self._path):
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
        """Read up to ``size_bytes`` from one read-ahead buffer, or b"" at the end of the file."""
        windows = self._windows
        window = windows[-1]
        if not window.start <= offset < window.end:
            cached = next(
                (candidate for candidate in windows if candidate.start <= offset < candidate.end),
                None,
            )
            window = self._read_window(offset, size_bytes) if cached is None else cached
            windows.remove(window)
            windows.append(window)
        skip = offset - window.start
        return window.memory[skip : min(skip + size_bytes, window.end - window.start)]

    def _read_window(self, offset: int, size_bytes: int) -> _Window:
        """Read the file into a read-ahead buffer, from ``offset`` rounded down to the alignment."""
        before = offset % _ALIGNMENT
        window = next((cached for cached in self._windows if cached.end == offset), None)
        wanted = self._window_bytes
        if window is None:
            wanted = min(wanted, before + size_bytes)
            window = self._unused_window()
        window.start = window.end = offset - before  # The window stays empty if the read fails.
        window.end += self._fill(window.memory, window.start, wanted)
        if window.end <= offset < self.size_bytes():
            raise OSError(errno.EIO, f"read returned no data at byte {offset}")
        return window

    def _unused_window(self) -> _Window:
        """Return a free read-ahead buffer, or the least recently used one if all are taken."""
        first = self._windows[0]
        if not first.end or len(self._windows) >= WINDOWS_MAX:
            return first
        self._windows.insert(0, _Window(self._window_bytes))
        return self._windows[0]

    def _fill(self, memory: mmap.mmap, offset: int, wanted: int) -> int:
        """Read ``wanted`` or more bytes into ``memory``, fewer at end of file. Return the count."""
        filled = 0
        end = -(-wanted // _ALIGNMENT) * _ALIGNMENT
        while filled < end:
            with memoryview(memory)[filled:end] as buffer:
                read_bytes = self._read_into(buffer, offset + filled)
            filled += read_bytes
            if not read_bytes or read_bytes % _ALIGNMENT:
                break
        return filled

    def _read_into(self, buffer: memoryview, offset: int) -> int:
        """Read like ``preadv``, but return zeros for blocks whose first write failed."""
        try:
            return self._read_from_disk(buffer, offset)
        except OSError as cause:
            if cause.errno != errno.EIO or not (failed := failed_writes(self._descriptor)):
                raise
        position, end = offset, offset + len(buffer)
        for extent in (*failed, range(end, end)):
            start, stop = min(extent.start, end), min(extent.stop, end)
            if position < start:
                with buffer[position - offset : start - offset] as part:
                    position += self._read_from_disk(part, position)
                if position < start:  # the end of the file
                    break
            if position < stop:
                buffer[position - offset : stop - offset] = bytes(stop - position)
                position = stop
        return max(0, min(position, self.size_bytes()) - offset)

    def _read_from_disk(self, buffer: memoryview, offset: int) -> int:
        try:
            return os.preadv(self._descriptor, [buffer], offset)
        except OSError as cause:
            if cause.errno != errno.EINVAL:
                raise
        fcntl.fcntl(self._descriptor, fcntl.F_SETFL, 0)  # O_DIRECT is unsupported: turn it off.
        return os.preadv(self._descriptor, [buffer], offset)

    def close(self) -> None:
        for window in self._windows:
            window.memory.close()
        _close(self._descriptor)


class _Window:
    """A buffer that holds the bytes of a file from ``start`` to ``end``."""

    __slots__ = ("end", "memory", "start")

    def __init__(self, size_bytes: int) -> None:
        # mmap returns page-aligned memory, which O_DIRECT requires.
        self.memory = mmap.mmap(-1, size_bytes, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS)
        # MADV_DONTFORK keeps a direct read from landing in a forked copy of the window.
        for advice in ("MADV_DONTFORK", "MADV_HUGEPAGE"):
            if hasattr(mmap, advice):  # Not every system has both.
                with suppress(OSError):  # a kernel without huge pages
                    self.memory.madvise(getattr(mmap, advice))
        self.start = self.end = 0


# --- The port and its OS implementation ---------------------------------------------------

type _Buffers = Sequence[bytes] | Sequence[memoryview]
type _Write = Callable[[int, _Buffers, int], int]

TEMPORARY_SUFFIX = ".tmp"
"""The suffix of files that are still being written."""
LOST_AND_FOUND = "lost+found"
"""The directory at the root of every ext4 volume."""
UNREADABLE_SUFFIX = ".unreadable"
"""The suffix of files that stay on their disk, because they could be copied only in part."""

_NOTHING_TO_SYNC = (errno.EINVAL, errno.EROFS)
"""The errors that fsync returns on read-only or special file systems."""

_DAMAGE = (errno.ENOENT, errno.EIO, errno.EBADMSG, getattr(errno, "EUCLEAN", errno.EIO))
"""A missing file, a bad sector, and the errors of ext4 and XFS for damaged metadata."""

_HONOUR_RWF_DSYNC = frozenset({"ext4", "xfs", "btrfs"})
"""Other file systems may accept the flag and not sync, as FUSE does with direct I/O."""


class FileStatus(NamedTuple):
    size_bytes: int
    modified_s: float
    is_directory: bool


class Space(NamedTuple):
    """The size of a file system, and how much of it unprivileged users can still fill.

    Without a free inode nothing is free, because the log and snapshots need new files.
    """

    free_bytes: int
    total_bytes: int


class Content(Protocol):
    """The content of a file: ``bytes``, or an object that reads slices on demand."""

    def __len__(self) -> int: ...
    def __getitem__(self, part: slice, /) -> bytes: ...


class File(Protocol):
    """A file that is open for writing at explicit offsets."""

    def write(self, buffers: Sequence[bytes], offset: int) -> None:
        """Write the buffers contiguously at ``offset``. They are durable only after ``sync``."""

    def allocate(self, size_bytes: int) -> None:
        """Extend the file with zeros to at least this size, and reserve the disk space."""

    def truncate(self, size_bytes: int) -> None:
        """Shorten the file to this size. That is durable only after ``sync``."""

    def write_durably(self, buffers: Sequence[bytes], offset: int) -> None:
        """Write the buffers contiguously at ``offset`` and wait until they are durable.

        Earlier unsynced writes are not made durable.
        """

    def sync(self) -> None:
        """Wait until everything in the file, and its size, is durable."""

    def clear_failed_writes(self) -> int:
        """Overwrite blocks that a failed write left unreadable with zeros, durably.

        Returns the number of bytes. Blocks that were ever synced are not touched.
        """

    def shows(self, content: Content) -> bool:
        """Return whether the file, as read through the page cache, equals ``content``.

        Later writes flush whole cached pages, so stale ones would reach the disk.
        """

    def is_at(self, path: Path) -> bool:
        """Return whether ``path`` leads to this file. Raises OSError if that is unknown."""

    def close(self) -> None: ...


class Reader(Protocol):
    """A file that is open for reading from the disk. It stays readable after it is unlinked."""

    def size_bytes(self) -> int: ...

    def read(self, offset: int, size_bytes: int) -> bytes:
        """Read from ``offset``. Fewer bytes are returned only at the end of the file."""

    def close(self) -> None: ...


class Opener(Protocol):
    """The part of a file system that is needed to read a single file."""

    def open_to_read(self, path: Path) -> Reader:
        """Flush the file's cached pages and open it. Raises OSError if the flush fails."""


class FileSystem(Opener, Protocol):
    """Operations on files and directories."""

    def create(self, path: Path) -> File:
        """Create or truncate a file. A new file is accessible only to its owner."""

    def open(self, path: Path) -> File:
        """Open an existing file for writing, without truncating it."""

    def lock(self, path: Path) -> File | None:
        """Create or open a file and lock it until closed. Return None if it is already locked."""

    def read(self, path: Path) -> bytes:
        """Read a whole file from the disk, like ``open_to_read``."""

    def names(self, directory: Path) -> list[str]:
        """List the names of the files and subdirectories in a directory."""

    def exists(self, path: Path) -> bool:
        """Return whether ``path`` leads to a file or directory. Raises OSError if unknown."""

    def status(self, path: Path) -> FileStatus:
        """Describe a file or directory. A symbolic link is not followed."""

    def space(self, directory: Path) -> Space:
        """Return the space of the file system that holds a directory."""

    def is_writable(self, directory: Path) -> bool:
        """Return whether this process is known to be allowed to create files in a directory."""

    def is_same_mount(self, first: Path, second: Path) -> bool:
        """Return whether files can be renamed from one of these directories to the other."""

    def rename(self, old: Path, new: Path) -> None:
        """Replace ``new`` atomically. The change is durable after ``sync_directory``."""

    def rename_durably(self, old: Path, new: Path) -> None:
        """Rename a file within its directory, and sync that directory even if it has moved."""

    def remove(self, path: Path) -> None: ...

    def make_directory(self, path: Path) -> None:
        """Create a directory that only its owner can access. Its parent must exist."""

    def remove_directory(self, path: Path) -> None:
        """Remove an empty directory."""

    def sync_directory(self, path: Path) -> None:
        """Make the creations, renames and removals in a directory durable."""


class OsFile:
    """A ``File`` backed by a file descriptor. Its errors name ``path``."""

    def __init__(self, descriptor: int, path: Path) -> None:
        self._descriptor = descriptor
        self._path = path
        # A Python built for old systems, such as conda-forge's, lacks the flag.
        can_combine = hasattr(os, "RWF_DSYNC") and file_system_type(descriptor) in _HONOUR_RWF_DSYNC
        self._write = _write_and_sync if can_combine else _write_then_sync

    def write(self, buffers: Sequence[bytes], offset: int) -> None:
        self._write_all(getattr(os, "pwritev", _seek_and_write), buffers, offset)

    def allocate(self, size_bytes: int) -> None:
        with _naming(self._path):
            if hasattr(os, "posix_fallocate"):
                os.posix_fallocate(self._descriptor, 0, size_bytes)
            else:  # macOS, where nodes run only in tests
                os.ftruncate(self._descriptor, max(size_bytes, os.fstat(self._descriptor).st_size))

    def truncate(self, size_bytes: int) -> None:
        with _naming(self._path):
            os.ftruncate(self._descriptor, size_bytes)

    def write_durably(self, buffers: Sequence[bytes], offset: int) -> None:
        try:
            self._write_all(self._write, buffers, offset)
        except OSError as cause:
            if cause.errno != errno.EOPNOTSUPP or self._write is _write_then_sync:
                raise
            self._write = _write_then_sync  # RWF_DSYNC is unsupported; nothing was written.
            self._write_all(self._write, buffers, offset)

    def _write_all(self, write: _Write, buffers: Sequence[bytes], offset: int) -> None:
        """Call ``write`` until all bytes are written, continuing after short writes."""
        try:
            written = write(self._descriptor, buffers, offset)
            if written == sum(map(len, buffers)):
                return
            content = memoryview(b"".join(buffers))
            while written < len(content):
                written += write(self._descriptor, [content[written:]], offset + written)
        except OSError as cause:  # ``_naming`` would cost every append a generator.
            cause.filename = str(self._path)
            raise

    def sync(self) -> None:
        with _naming(self._path):
            os.fsync(self._descriptor)

    def clear_failed_writes(self) -> int:
        with _naming(self._path):
            size_bytes, cleared = os.fstat(self._descriptor).st_size, 0
            failed = failed_writes(self._descriptor)
        for extent in failed:
            end = min(extent.stop, size_bytes)
            for start in range(extent.start, end, WINDOW_BYTES):
                self.write_durably([bytes(min(WINDOW_BYTES, end - start))], start)
            cleared += end - extent.start
        return cleared

    def shows(self, content: Content) -> bool:
        starts = range(0, len(content), WINDOW_BYTES)
        parts = ((start, content[start : start + WINDOW_BYTES]) for start in starts)
        with _naming(self._path):
            is_equal = all(os.pread(self._descriptor, len(part), at) == part for at, part in parts)
            # Readahead has cached the file in large folios. Each small write to one would make
            # ext4 walk all of its blocks, which adds a quarter to the write's CPU time.
            if hasattr(os, "posix_fadvise"):  # macOS lacks it.
                os.posix_fadvise(self._descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
        return is_equal

    def is_at(self, path: Path) -> bool:
        try:
            with _naming(path):
                return os.path.samestat(os.fstat(self._descriptor), os.stat(path))
        except FileNotFoundError, NotADirectoryError:
            return False

    def close(self) -> None:
        _close(self._descriptor)


class OsFileSystem:
    """The operating system's file system."""

    def create(self, path: Path) -> OsFile:
        # A segment of the log stays open after it has lost its temporary name.
        final = path.parent / path.name.removesuffix(TEMPORARY_SUFFIX)
        return OsFile(_open(path, os.O_RDWR | os.O_CREAT | os.O_TRUNC), final)

    def open(self, path: Path) -> OsFile:
        return OsFile(_open(path, os.O_RDWR), path)

    def open_to_read(self, path: Path) -> OsReader:
        descriptor = _open(path, os.O_RDONLY)
        with _naming(path):
            try:
                _bypass_page_cache(descriptor, path)
                return OsReader(descriptor, path)
            except BaseException:
                _close(descriptor)
                raise

    def lock(self, path: Path) -> OsFile | None:
        descriptor = _open(path, os.O_RDWR | os.O_CREAT)
        with _naming(path):
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except OSError as cause:
                _close(descriptor)
                if isinstance(cause, BlockingIOError):
                    return None
                raise
        return OsFile(descriptor, path)

    def read(self, path: Path) -> bytes:
        with closing(self.open_to_read(path)) as reader:
            return reader.read(0, reader.size_bytes())

    def names(self, directory: Path) -> list[str]:
        return os.listdir(directory)

    def exists(self, path: Path) -> bool:
        try:
            os.stat(path)  # ``Path.exists`` takes any error for absence.
        except FileNotFoundError, NotADirectoryError:
            return False
        return True

    def status(self, path: Path) -> FileStatus:
        found = os.lstat(path)
        return FileStatus(found.st_size, found.st_mtime, stat.S_ISDIR(found.st_mode))

    def space(self, directory: Path) -> Space:
        found = os.statvfs(directory)
        counts_inodes = found.f_files > 0  # Btrfs and some others have no such limit.
        free_blocks = 0 if counts_inodes and found.f_favail == 0 else found.f_bavail
        return Space(free_blocks * found.f_frsize, found.f_blocks * found.f_frsize)

    def is_writable(self, directory: Path) -> bool:
        return os.access(directory, os.W_OK)

    def is_same_mount(self, first: Path, second: Path) -> bool:
        return _mount_of(first) == _mount_of(second)

    def rename(self, old: Path, new: Path) -> None:
        if sys.platform == "win32":  # There, ``os.rename`` does not replace a file.
            os.replace(old, new)
        else:
            os.rename(old, new)

    def rename_durably(self, old: Path, new: Path) -> None:
        with _open_directory(new.parent) as directory, _naming(new):
            os.rename(old.name, new.name, src_dir_fd=directory, dst_dir_fd=directory)
            os.fsync(directory)

    def remove(self, path: Path) -> None:
        os.unlink(path)

    def make_directory(self, path: Path) -> None:
        os.mkdir(path, 0o700)

    def remove_directory(self, path: Path) -> None:
        os.rmdir(path)

    def sync_directory(self, path: Path) -> None:
        if sys.platform == "win32":  # It cannot open a directory.
            return
        with _open_directory(path) as descriptor, _naming(path):
            os.fsync(descriptor)


def is_damage(error: OSError) -> bool:
    """Return whether a read failed because the file is lost, and not only out of reach."""
    return error.errno in _DAMAGE


def describe_error(error: OSError, path: Path) -> str:
    """Return the path and the reason of an error. ``path`` is used if the error names none."""
    return f"{error.filename or path}: {error.strerror or error}"


def write_file(fs: FileSystem, path: Path, content: bytes) -> None:
    """Create or replace a whole file, atomically and durably."""
    temporary = path.with_name(path.name + TEMPORARY_SUFFIX)
    with closing(fs.create(temporary)) as file:
        file.write_durably([content], 0)
        file.sync()
    fs.rename(temporary, path)
    fs.sync_directory(path.parent)


def make_directory_synced(fs: FileSystem, directory: Path) -> None:
    """Create a directory unless it exists or another process creates it, and sync its parent.

    The parent is always synced, because an earlier process may have died between the two steps.
    """
    if not fs.exists(directory):
        try:
            fs.make_directory(directory)
        except FileExistsError:  # Another process was first, or it is a link to a missing disk.
            if not fs.exists(directory):
                raise
    fs.sync_directory(directory.parent)


def make_empty(fs: FileSystem, directory: Path) -> None:
    """Create a directory, or remove the files that an interrupted attempt left in it."""
    make_directory_synced(fs, directory)
    for name in file_names(fs, directory):
        fs.remove(directory / name)


def file_names(fs: FileSystem, directory: Path) -> list[str]:
    """List a directory that may be a mount point, without the entries that belong to its disk."""
    names = sorted(fs.names(directory))
    return [name for name in names if not name.endswith((LOST_AND_FOUND, UNREADABLE_SUFFIX))]


def used_bytes(fs: FileSystem, directory: Path) -> int:
    """Return the total size of a directory's files, which a running node may be removing."""
    total_bytes = 0
    for name in file_names(fs, directory):
        with suppress(FileNotFoundError):
            total_bytes += fs.status(directory / name).size_bytes
    return total_bytes


def remove_tree(fs: FileSystem, path: Path) -> None:
    """Remove a file, or a directory and all that it contains. Symbolic links are not followed."""
    if not fs.status(path).is_directory:
        fs.remove(path)
        return
    for name in fs.names(path):
        remove_tree(fs, path / name)
    fs.remove_directory(path)


def move_files(fs: FileSystem, source: Path, target: Path, *, salvages: bool = False) -> None:
    """Durably move the files of ``source``, if it exists. An interrupted move can be repeated.

    Both directories stay, because either may be a mount point or a link to another disk. Files are
    then copied. With ``salvages``, bad sectors become zeros in the copy, and the original is kept.
    """
    if not fs.exists(source):
        return
    make_directory_synced(fs, target)
    for name in file_names(fs, source):
        try:
            fs.rename(source / name, target / name)
        except OSError as error:
            if error.errno != errno.EXDEV:
                raise
            if _copy_file(fs, source / name, target / name, salvages=salvages):
                fs.remove(source / name)
            else:
                kept = (source / f"{name}.{number}{UNREADABLE_SUFFIX}" for number in count(1))
                fs.rename(source / name, next(path for path in kept if not fs.exists(path)))
    fs.sync_directory(target)
    fs.sync_directory(source)


def _copy_file(fs: FileSystem, source: Path, target: Path, *, salvages: bool) -> bool:
    """Copy a file durably, and return whether all of it could be read."""
    temporary, is_complete = target.with_name(target.name + TEMPORARY_SUFFIX), True
    with closing(fs.open_to_read(source)) as reader, closing(fs.create(temporary)) as file:
        size_bytes = reader.size_bytes()
        if size_bytes:
            file.allocate(size_bytes)
        for offset in range(0, size_bytes, _ALIGNMENT):
            part = _read_unless_bad(reader, offset) if salvages else reader.read(offset, _ALIGNMENT)
            if part is None:
                is_complete = False
            else:
                file.write([part], offset)
        file.sync()
    fs.rename_durably(temporary, target)
    return is_complete


def _read_unless_bad(reader: Reader, offset: int) -> bytes | None:
    """Read a part of a file, or return None if two attempts fail as on a bad sector."""
    for _ in range(2):
        try:
            return reader.read(offset, _ALIGNMENT)
        except OSError as error:
            if error.errno != errno.EIO:
                raise
    return None


def _open(path: Path, flags: int) -> int:
    # Python adds O_CLOEXEC (PEP 446). Without O_BINARY, Windows would translate line ends.
    return os.open(path, flags | getattr(os, "O_BINARY", 0), 0o600)


def _close(descriptor: int) -> None:
    """Release a descriptor. That also happens if it fails, and only a sync makes data durable."""
    with suppress(OSError):
        os.close(descriptor)


@contextmanager
def _naming(path: Path) -> Iterator[None]:
    """Make errors name ``path``. Those of calls on a descriptor name no file."""
    try:
        yield
    except OSError as cause:
        cause.filename = str(path)
        raise


@contextmanager
def _open_directory(path: Path) -> Iterator[int]:
    descriptor = _open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        yield descriptor
    finally:
        _close(descriptor)


def _mount_of(directory: Path) -> tuple[int, bytes]:
    """Identify a directory's mount. The device alone would miss a bind mount."""
    with _open_directory(directory) as descriptor, _naming(directory):
        return os.fstat(descriptor).st_dev, _mount_id(descriptor)


def _bypass_page_cache(descriptor: int, path: Path) -> None:
    """Flush and drop a file's cached pages, and enable O_DIRECT, so reads come from the disk.

    Both are needed. Dropping pages is only advice, and pages that are mapped or in use stay.
    O_DIRECT avoids those, but some file systems lack it (tmpfs) or ignore it for some files.
    """
    try:
        os.fsync(descriptor)
    except OSError as cause:
        if cause.errno not in _NOTHING_TO_SYNC:
            reason = f"cannot flush its cached pages: {cause.strerror}"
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


def _seek_and_write(descriptor: int, buffers: _Buffers, offset: int) -> int:
    """Write at an offset on Windows, which has no ``os.pwritev``."""
    os.lseek(descriptor, offset, os.SEEK_SET)
    return os.write(descriptor, b"".join(buffers))


def _write_then_sync(descriptor: int, buffers: _Buffers, offset: int) -> int:
    written = os.pwritev(descriptor, buffers, offset)
    getattr(os, "fdatasync", os.fsync)(descriptor)  # macOS has no fdatasync
    return written


# --- Wrappers and variants ----------------------------------------------------------------

SYNC_BYTES = 8 << 20
"""A ``SequentialFile`` syncs after this many bytes, because a large sync would delay the WAL's."""


class SequentialFile:
    """An append-only file, such as a snapshot or an export, that syncs every ``SYNC_BYTES``."""

    def __init__(self, file: File, size_bytes: int = 0) -> None:
        """Wrap ``file`` for appending after its first ``size_bytes`` bytes."""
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
        """Close the file. This is idempotent."""
        if self._is_open:
            self._is_open = False
            self._file.close()


class ExclusiveFileSystem(OsFileSystem):
    """A file system whose ``create`` raises FileExistsError instead of truncating a file."""

    def create(self, path: Path) -> OsFile:
        return OsFile(_open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL), path)


class ChownFileSystem(OsFileSystem):
    """A file system for commands that root runs on the data directory of another user.

    New files and directories get the owner of the file ``like``, if that exists when this object is
    created. Otherwise, they get the owner of their parent directory.
    """

    def __init__(self, like: Path | None = None) -> None:
        self._owner = os.stat(like) if like is not None and os.path.exists(like) else None

    def create(self, path: Path) -> OsFile:
        self._make_for_owner(path)
        return super().create(path)

    def lock(self, path: Path) -> OsFile | None:
        self._make_for_owner(path)
        return super().lock(path)

    def make_directory(self, path: Path) -> None:
        super().make_directory(path)
        _chown_to_owner(path, os.O_DIRECTORY, self._owner)

    def _make_for_owner(self, path: Path) -> None:
        """Create a file for the owner. An existing file keeps its own."""
        with suppress(FileExistsError):
            _chown_to_owner(path, os.O_CREAT | os.O_EXCL, self._owner)


def _chown_to_owner(path: Path, flags: int, like: os.stat_result | None) -> None:
    """If running as root, open ``path`` and give it the owner of ``like``, or of its directory.

    Symbolic links are not followed, because the directory's owner could have planted one.
    """
    if os.geteuid() != 0 or (owner := like or os.stat(path.parent)).st_uid == 0:
        return
    descriptor = _open(path, os.O_RDONLY | os.O_NOFOLLOW | flags)
    try:
        with suppress(PermissionError):  # as on some network file systems
            os.fchown(descriptor, owner.st_uid, owner.st_gid)
    finally:
        _close(descriptor)


class DryRunFile:
    """A file that discards all writes."""

    def write(self, buffers: Sequence[bytes], offset: int) -> None:
        pass

    def allocate(self, size_bytes: int) -> None:
        pass

    def truncate(self, size_bytes: int) -> None:
        pass

    def sync(self) -> None:
        pass

    def clear_failed_writes(self) -> int:
        return 0

    def shows(self, content: Content) -> bool:
        del content
        return True

    def is_at(self, path: Path) -> bool:
        del path
        return True

    write_durably = write
    close = sync


class DryRun:
    """A file system that reads from ``fs`` and discards all changes, to preview recovery."""

    def __init__(self, fs: FileSystem) -> None:
        self._fs = fs

    def open_to_read(self, path: Path) -> Reader:
        return self._fs.open_to_read(path)

    def read(self, path: Path) -> bytes:
        return self._fs.read(path)

    def names(self, directory: Path) -> list[str]:
        return self._fs.names(directory)

    def exists(self, path: Path) -> bool:
        return self._fs.exists(path)

    def status(self, path: Path) -> FileStatus:
        return self._fs.status(path)

    def space(self, directory: Path) -> Space:
        return self._fs.space(directory)

    def is_writable(self, directory: Path) -> bool:
        return self._fs.is_writable(directory)

    def is_same_mount(self, first: Path, second: Path) -> bool:
        return self._fs.is_same_mount(first, second)

    def create(self, path: Path) -> DryRunFile:
        del path
        return DryRunFile()

    def rename(self, old: Path, new: Path) -> None:
        pass

    def remove(self, path: Path) -> None:
        pass

    open = lock = create
    rename_durably = rename
    make_directory = remove_directory = sync_directory = remove
