"""An in-memory file system that can lose or tear unsynced writes.

It replaces the real file system in tests and simulations. The modelled disk writes whole sectors,
in any order until a sync returns. A file name is durable only after its directory is synced.

As on Linux, a sync failure is reported only once. The unwritten data stays readable but is marked
clean, so no later sync writes it. It survives a process exit, but not a power loss.

A sector whose first write failed is unreadable until it is overwritten or the machine restarts, as
on ext4 with Linux 7.3. Reading it through the page cache raises EIO; a ``Reader`` returns zeros.
"""

import errno
from collections.abc import Callable, Sequence
from functools import cache
from pathlib import Path

from msgspec import Struct

from kvorum.storage.fs import Content, File, FileStatus, Reader, Space
from kvorum.storage.segment import SECTOR_BYTES

type Fault = Callable[[str, Path], None]
"""A hook ``f(operation, path)`` that runs before each operation and may raise to fail it.

The operations are allocate, truncate, write, read, sync, create, open, lock, rename, remove, mkdir,
rmdir and sync_directory. A durable write calls the hook twice, with "write" and "sync". "read"
applies only to reads through a ``Reader``, not to whole-file reads.
"""

DISK_BYTES = 1 << 40

type Keep = Callable[[], bool]
"""A function that decides whether an unsynced sector, file size or name reached the disk."""


def no_fault(_operation: str, _path: Path) -> None:
    """Do nothing. This is the default fault hook, which lets every file operation succeed."""


def nothing() -> bool:
    """Return False. As the ``keep`` callback of a simulated crash, this loses all unsynced data."""
    return False


class _Content:
    """A file's contents in the page cache (``data``) and on disk (``durable``)."""

    def __init__(self, path: Path, data: bytes = b"") -> None:
        self.path = path  # Updated on rename.
        self.data = bytearray(data)
        self.durable = bytearray(data)
        self._dirty: set[int] = set()  # Offsets of the sectors that the next sync writes.
        self._written = set(_sectors(0, len(data)))  # The others are only allocated.
        self.unreadable: set[int] = set()

    def copy(self) -> _Content:
        copy = _Content(self.path)
        copy.data, copy.durable = self.data.copy(), self.durable.copy()
        copy._dirty, copy._written = self._dirty.copy(), self._written.copy()
        copy.unreadable = self.unreadable.copy()
        return copy

    def write(self, buffers: Sequence[bytes], offset: int) -> int:
        """Write to the page cache and return the end offset."""
        new = b"".join(buffers)
        end = offset + len(new)
        self.grow(end)
        self.data[offset:end] = new
        self._dirty.update(_sectors(offset, end))
        self.unreadable.difference_update(_sectors(offset, end))
        return end

    def grow(self, size_bytes: int) -> None:
        self.data.extend(bytes(max(0, size_bytes - len(self.data))))

    def truncate(self, size_bytes: int = 0) -> None:
        del self.data[size_bytes:]
        remaining = _sectors(0, size_bytes)
        self._written.intersection_update(remaining)
        self.unreadable.intersection_update(remaining)
        self._dirty.intersection_update(remaining)
        self._dirty.update(_sectors(size_bytes, len(self.durable)))

    def write_back(self, offset: int, end: int) -> None:
        """Make the range from ``offset`` to ``end`` durable, extending the file if necessary."""
        self.durable.extend(bytes(max(0, end - len(self.durable))))
        sectors = _sectors(offset, end)
        dirty = self._dirty.intersection(sectors)
        self._dirty -= dirty
        if dirty and len(dirty) == len(sectors):
            self._put_on_disk(sectors[0], len(sectors))
        else:
            for sector in dirty:
                self._put_on_disk(sector)

    def forget_cached(self) -> None:
        """Replace the page cache with the contents on disk."""
        self.data[:] = self.durable

    def write_all_back(self) -> None:
        self.write_back(0, max(len(self.data), len(self.durable)))
        del self.durable[len(self.data) :]

    def write_back_in_vain(self, keep: Keep) -> None:
        """Model a failed sync: write some dirty sectors, then mark all of them clean."""
        for sector in sorted(self._dirty):
            if keep():
                self._put_on_disk(sector)
            elif sector not in self._written and sector < len(self.data):
                self.unreadable.add(sector)
        self._dirty.clear()

    def after_crash(self, keep: Keep) -> _Content:
        size = max(len(self.data), len(self.durable)) if keep() else len(self.durable)
        survivor = _Content(self.path, bytes(self.durable.ljust(size, b"\0")))
        survivor.data[:] = self.data.ljust(size, b"\0")
        for sector in sorted(self._dirty):
            if survivor.differs(sector) and keep():
                survivor._put_on_disk(sector)
        found = _Content(self.path, bytes(survivor.durable[:size]))
        found._written &= self._written | self._dirty
        return found

    def differs(self, sector: int) -> bool:
        end = sector + SECTOR_BYTES
        return self.data[sector:end] != self.durable[sector:end]

    def _put_on_disk(self, sector: int, count: int = 1) -> None:
        """Copy consecutive sectors to disk without extending the durable file."""
        end = min(sector + count * SECTOR_BYTES, len(self.durable))
        self.durable[sector:end] = self.data[sector:end].ljust(max(0, end - sector), b"\0")
        self._written.update(_sectors(sector, sector + count * SECTOR_BYTES))


def _sectors(offset: int, end: int) -> range:
    return range(offset - offset % SECTOR_BYTES, end, SECTOR_BYTES)


class MemoryFile:
    def __init__(self, fs: MemoryFileSystem, content: _Content) -> None:
        self._fs = fs
        self._content = content
        self._locks = False

    def hold_lock(self) -> None:
        self._locks = True
        self._fs.locked.add(self._content.path)

    def write(self, buffers: Sequence[bytes], offset: int) -> None:
        self._fs.fault("write", self._content.path)
        self._content.write(buffers, offset)

    def allocate(self, size_bytes: int) -> None:
        self._fs.fault("allocate", self._content.path)
        self._content.grow(size_bytes)

    def truncate(self, size_bytes: int) -> None:
        self._fs.fault("truncate", self._content.path)
        self._content.truncate(size_bytes)

    def write_durably(self, buffers: Sequence[bytes], offset: int) -> None:
        self._fs.fault("write", self._content.path)
        end = self._content.write(buffers, offset)
        self._fs.expect_sync(self._content)
        self._content.write_back(offset, end)

    def sync(self) -> None:
        self._fs.expect_sync(self._content)
        self._content.write_all_back()

    def clear_failed_writes(self) -> int:
        content, cleared = self._content, 0
        for sector in sorted(content.unreadable):
            size_bytes = min(SECTOR_BYTES, len(content.data) - sector)
            self.write_durably([bytes(size_bytes)], sector)
            cleared += size_bytes
        return cleared

    def shows(self, content: Content) -> bool:
        if self._content.unreadable:
            raise OSError(errno.EIO, "Input/output error", str(self._content.path))
        return self._content.data.startswith(content[:])

    def is_at(self, path: Path) -> bool:
        return self._fs.leads_to(path, self._content)

    def close(self) -> None:
        if self._locks:
            self._fs.locked.discard(self._content.path)


class MemoryReader:
    def __init__(self, fs: MemoryFileSystem, content: _Content) -> None:
        self._fs = fs
        self._content = content

    def size_bytes(self) -> int:
        return len(self._content.durable)

    def read(self, offset: int, size_bytes: int) -> bytes:
        self._fs.fault("read", self._content.path)
        return bytes(self._content.durable[offset : offset + size_bytes])

    def close(self) -> None:
        """Do nothing, because the reader holds no resources."""


class _NameChange(Struct, frozen=True):
    """A file creation, rename or removal that is not durable yet."""

    old: Path | None
    new: Path | None
    content: _Content

    def apply(self, names: dict[Path, _Content]) -> None:
        if self.old is not None:
            names.pop(self.old, None)
        if self.new is not None:
            names[self.new] = self.content

    def touches(self, paths: set[Path | None]) -> bool:
        return self.old in paths or self.new in paths

    def is_in(self, directory: Path) -> bool:
        path = self.new or self.old
        return path is not None and path.parent == directory


def _names_after_crash(
    durable: dict[Path, _Content], changes: Sequence[_NameChange], keep: Keep
) -> dict[Path, _Content]:
    """Return the files that exist after a crash, given the unsynced creates, renames and deletes.

    ``keep`` decides whether each survives. If one is lost, so are later changes to the same name.
    """
    names = dict(durable)
    lost: set[Path | None] = set()
    for change in changes:
        if change.touches(lost - {None}) or not keep():
            lost |= {change.old, change.new}
        else:
            change.apply(names)
    return names


class MemoryFileSystem:
    """An in-memory file system with fault injection.

    ``fault`` is the fault hook, and ``half_done`` decides which sectors a failing sync writes. Both
    may be replaced at any time. ``in_use`` lists files whose cached pages cannot be evicted.
    ``free_bytes`` is the free space that it reports. Only ``fault`` makes a write fail.
    """

    def __init__(self, fault: Fault = no_fault) -> None:
        self.fault = fault
        self.half_done: Keep = nothing
        self.free_bytes = DISK_BYTES
        self.locked: set[Path] = set()
        self.in_use: set[Path] = set()
        self._files: dict[Path, _Content] = {}
        self._durable_files: dict[Path, _Content] = {}
        self._name_changes: list[_NameChange] = []
        self._directories: set[Path] = {Path("/")}
        self._new_directories: list[Path] = []  # Not durable yet.

    def leads_to(self, path: Path, content: _Content) -> bool:
        """Return whether the file at ``path`` is this one, and not another of the same name."""
        return self._files.get(path) is content

    def after_crash(self, keep: Keep) -> MemoryFileSystem:
        """Return the file system as it is after a power loss. Do not use this one afterwards."""
        survivor = MemoryFileSystem()
        lost = {path for path in self._new_directories if not keep()}  # Including their contents.
        survivor._directories = {
            path for path in self._directories if lost.isdisjoint((path, *path.parents))
        }
        names = _names_after_crash(self._durable_files, self._name_changes, keep)
        for path, content in names.items():
            if path.parent in survivor._directories:
                survivor._files[path] = content.after_crash(keep)
                survivor._files[path].path = path
        survivor._durable_files = dict(survivor._files)
        return survivor

    def after_exit(self) -> MemoryFileSystem:
        """Return the file system as it is after a process exit. Do not use this one afterwards.

        No data is lost, and unsynced data stays unsynced.
        """
        survivor = MemoryFileSystem()
        copy_of = cache(_Content.copy)  # A file stays one file under all of its names.
        survivor._files = {path: copy_of(file) for path, file in self._files.items()}
        survivor._durable_files = {
            path: copy_of(file) for path, file in self._durable_files.items()
        }
        survivor._name_changes = [
            _NameChange(change.old, change.new, copy_of(change.content))
            for change in self._name_changes
        ]
        survivor._directories = set(self._directories)
        survivor._new_directories = list(self._new_directories)
        return survivor

    def expect_sync(self, content: _Content) -> None:
        """Run the fault hook for a sync. If it raises, model a partial write and re-raise."""
        try:
            self.fault("sync", content.path)
        except OSError:
            content.write_back_in_vain(self.half_done)
            raise

    def replace(self, path: Path, data: bytes) -> None:
        """Set a file's contents durably, bypassing the fault hook."""
        self._name_changes = [c for c in self._name_changes if not c.touches({path})]
        self._files[path] = self._durable_files[path] = _Content(path, data)

    def create(self, path: Path) -> File:
        self.fault("create", path)
        if path.parent not in self._directories:
            raise FileNotFoundError(2, "No such file or directory", str(path))
        content = self._existing_or_new(path)
        content.truncate()
        return MemoryFile(self, content)

    def open(self, path: Path) -> File:
        self.fault("open", path)
        return MemoryFile(self, self._existing(path))

    def open_to_read(self, path: Path) -> Reader:
        self.fault("open", path)
        return MemoryReader(self, self._on_disk(path))

    def lock(self, path: Path) -> File | None:
        self.fault("lock", path)
        if path in self.locked:
            return None
        file = MemoryFile(self, self._existing_or_new(path))
        file.hold_lock()
        return file

    def read(self, path: Path) -> bytes:
        return bytes(self._on_disk(path).durable)

    def names(self, directory: Path) -> list[str]:
        # Simulations call this often, and strings are much quicker to compare than paths.
        inside = str(directory).rstrip("/")
        split = (str(path).rpartition("/") for path in (*self._files, *self._directories))
        return [name for parent, _, name in split if parent == inside and name]

    def exists(self, path: Path) -> bool:
        return path in self._files or path in self._directories

    def status(self, path: Path) -> FileStatus:
        if path in self._directories:
            return FileStatus(0, 0.0, is_directory=True)
        return FileStatus(len(self._existing(path).data), 0.0, is_directory=False)

    def space(self, directory: Path) -> Space:
        if directory not in self._directories:
            raise FileNotFoundError(errno.ENOENT, "No such file or directory", str(directory))
        return Space(self.free_bytes, DISK_BYTES)

    def is_writable(self, directory: Path) -> bool:
        return directory in self._directories

    def is_same_mount(self, first: Path, second: Path) -> bool:
        del first, second
        return True

    def rename(self, old: Path, new: Path) -> None:
        self.fault("rename", old)
        if old in self._directories:
            self._rename_directory(old, new)
            return
        content = self._files[new] = self._existing(old)
        content.path = new
        del self._files[old]
        self._name_changes.append(_NameChange(old, new, content))

    def _rename_directory(self, old: Path, new: Path) -> None:
        """Model a directory's new name as durable at once. Its unsynced contents stay unsynced."""

        def moved(path: Path) -> Path:
            return new / path.relative_to(old) if path.is_relative_to(old) else path

        self._files = {moved(path): file for path, file in self._files.items()}
        self._durable_files = {moved(path): file for path, file in self._durable_files.items()}
        for path, file in self._files.items():
            file.path = path
        self._name_changes = [
            _NameChange(each.old and moved(each.old), each.new and moved(each.new), each.content)
            for each in self._name_changes
        ]
        self._directories = set(map(moved, self._directories))
        self._new_directories = [moved(path) for path in self._new_directories if path != old]

    def rename_durably(self, old: Path, new: Path) -> None:
        self.rename(old, new)
        self.sync_directory(new.parent)

    def remove(self, path: Path) -> None:
        self.fault("remove", path)
        self._name_changes.append(_NameChange(path, None, self._existing(path)))
        del self._files[path]

    def make_directory(self, path: Path) -> None:
        self.fault("mkdir", path)
        self._directories.add(path)
        self._new_directories.append(path)

    def remove_directory(self, path: Path) -> None:
        self.fault("rmdir", path)
        if path not in self._directories:
            raise FileNotFoundError(errno.ENOENT, "No such file or directory", str(path))
        if self.names(path):
            raise OSError(errno.ENOTEMPTY, "Directory not empty", str(path))
        self._directories.discard(path)
        self._new_directories = [new for new in self._new_directories if new != path]

    def sync_directory(self, path: Path) -> None:
        self.fault("sync_directory", path)
        for change in self._name_changes:
            if change.is_in(path):
                change.apply(self._durable_files)
        self._name_changes = [c for c in self._name_changes if not c.is_in(path)]
        self._new_directories = [new for new in self._new_directories if new.parent != path]

    def _existing_or_new(self, path: Path) -> _Content:
        content = self._files.get(path)
        if content is None:
            content = self._files[path] = _Content(path)
            self._name_changes.append(_NameChange(None, path, content))
        return content

    def _on_disk(self, path: Path) -> _Content:
        """Sync a file and evict its cached pages, so that reads see what is on disk."""
        content = self._existing(path)
        self.expect_sync(content)
        content.write_all_back()
        if path not in self.in_use:
            content.forget_cached()
        return content

    def _existing(self, path: Path) -> _Content:
        content = self._files.get(path)
        if content is None:
            raise FileNotFoundError(2, "No such file or directory", str(path))
        return content
