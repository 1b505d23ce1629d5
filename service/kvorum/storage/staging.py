"""Replacing the contents of a data directory with staged ones, and keeping the old data.

The new data is written to a subdirectory while the node may still run. That subdirectory's name
records the progress, so :func:`finish_switch` can continue after a crash at any point:

======================  ======================================================================
``restore.partial``     being written; never used
``restore.staged``      complete and durable; can still be discarded
``restore.committed``   the commit point has passed; the old data moves to ``before-restore-N``
``restore.installing``  the old data is gone; the new data moves up
======================  ======================================================================

``wal`` and ``snapshots`` may be mount points or links to other disks. They stay in place, and their
files are copied. Data is staged only if those copies can be expected to succeed. Other
subdirectories and unknown files are archives, or do not belong to kvorum, and are not touched.

``clusters`` has the node's history (:mod:`kvorum.restore.in_place.lineage`), and survives a switch.
Functions raise OSError or DataDirectoryError.
"""

from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from kvorum.errors import DataDirectoryError
from kvorum.storage.fs import (
    WINDOW_BYTES,
    FileSystem,
    describe_error,
    file_names,
    make_directory_synced,
    move_files,
    remove_tree,
    used_bytes,
    write_file,
)
from kvorum.storage.layout import (
    IDENTITY,
    MISMATCH,
    OIDC_KEYS,
    PARTS,
    RESTORED,
    lock_directory,
    read_identity,
)
from kvorum.storage.repair import OUTDATED, REPAIRS
from kvorum.util.addresses import ADMIN_SOCKET
from kvorum.util.sizes import size_text

BEFORE_RESTORE = "before-restore-"
"""The name prefix of the old data, a complete data directory that is never deleted."""
_PARTIAL, _STAGED = "restore.partial", "restore.staged"
_COMMITTED, _INSTALLING = "restore.committed", "restore.installing"
_HISTORY = "clusters"
_MOVED = (IDENTITY, MISMATCH, OUTDATED, REPAIRS, RESTORED, OIDC_KEYS, ADMIN_SOCKET)
"""The name prefixes of the files that belong to the data, and move with it."""


def cluster_of(fs: FileSystem, path: Path) -> str:
    """Return the cluster ID of a data directory, or "" if it has no readable identity."""
    try:
        return read_identity(fs, path).cluster_id
    except OSError, DataDirectoryError:
        return ""


def read_history(fs: FileSystem, path: Path) -> set[str]:
    file = path / _HISTORY
    return set(fs.read(file).decode(errors="replace").split() if fs.exists(file) else ())


def write_history(fs: FileSystem, path: Path, history: Iterable[str]) -> None:
    write_file(
        fs, path / _HISTORY, "".join(f"{cluster_id}\n" for cluster_id in sorted(history)).encode()
    )


@contextmanager
def scratch_in(fs: FileSystem, path: Path) -> Iterator[Path]:
    """Provide an empty subdirectory, which is removed afterwards unless it was staged."""
    partial = path / _PARTIAL
    _remove(fs, partial)
    make_directory_synced(fs, partial)
    try:
        yield partial
    finally:
        _remove(fs, partial)


@contextmanager
def staging(fs: FileSystem, path: Path) -> Iterator[Path]:
    """Provide a directory for the new data. It replaces what was staged before.

    Raises DataDirectoryError, and stages nothing, if the switch to that data would fail.
    """
    discard_staged(fs, path)
    with scratch_in(fs, path) as partial:
        yield partial
        if reason := _why_switch_would_fail(fs, path, partial):
            raise DataDirectoryError(
                f"{path} cannot be switched to the restored data: {reason}. Its data is unchanged."
            )
        _rename(fs, partial, path / _STAGED)


def _why_switch_would_fail(fs: FileSystem, path: Path, staged: Path) -> str:
    """Return what keeps the old files from moving out of ``path`` or the new ones in, or ""."""
    names, copied_bytes = fs.names(path), 0
    for part in (path / name for name in PARTS if name in names):
        if not fs.exists(part):
            return f"{part} is a link to a missing directory"
        if not fs.is_writable(part):
            return f"{part} is not writable"
        if fs.is_same_mount(path, part):
            continue
        try:
            _read_files(fs, part)
        except OSError as error:
            return f"a file on another disk cannot be copied: {describe_error(error, part)}"
        old_bytes, new = used_bytes(fs, part), staged / part.name
        new_bytes = used_bytes(fs, new) if fs.exists(new) else 0
        copied_bytes += old_bytes
        for disk, needed_bytes in ((path, copied_bytes), (part, new_bytes - old_bytes)):
            if (free_bytes := fs.space(disk).free_bytes) < needed_bytes:
                free, needed = size_text(free_bytes), size_text(needed_bytes)
                return f"{disk} has {free} free, but needs {needed} for files from another disk"
    return ""


def _read_files(fs: FileSystem, directory: Path) -> None:
    """Read every file of a directory, except those that the running node removes meanwhile."""
    for name in file_names(fs, directory):
        with suppress(FileNotFoundError), closing(fs.open_to_read(directory / name)) as reader:
            for offset in range(0, reader.size_bytes(), WINDOW_BYTES):
                reader.read(offset, WINDOW_BYTES)


def staged_cluster(fs: FileSystem, path: Path) -> str:
    """Return the cluster ID of the staged data, or "" if there is none.

    Unreadable data raises an error, because callers would discard data that they take for missing.
    """
    try:
        return read_identity(fs, path / _STAGED).cluster_id
    except FileNotFoundError:
        return ""


def discard_staged(fs: FileSystem, path: Path) -> None:
    _remove(fs, path / _PARTIAL)
    if fs.exists(path / _STAGED):
        _rename(fs, path / _STAGED, path / _PARTIAL)  # Half of it must not look complete.
        _remove(fs, path / _PARTIAL)


def commit_staged(fs: FileSystem, path: Path) -> None:
    """Decide durably that the staged data replaces the current data when the node next starts.

    After an error the data is still only staged, unless the disk also fails to undo the rename.
    """
    fs.rename(path / _STAGED, path / _COMMITTED)
    try:
        fs.sync_directory(path)
    except OSError:
        _rename(fs, path / _COMMITTED, path / _STAGED)
        raise


def finish_switch(fs: FileSystem, path: Path) -> Path | None:
    """Carry out a committed switch, if there is one, and return where the old data is."""
    if not _is_committed(fs, path):
        return None
    with closing(lock_directory(fs, path)):
        return finish_switch_locked(fs, path)


def finish_switch_locked(fs: FileSystem, path: Path) -> Path | None:
    """Do the same as :func:`finish_switch`, for a caller that holds the directory's lock."""
    if not _is_committed(fs, path):
        return None
    fs.sync_directory(path)  # An earlier attempt may have failed between a rename and its sync.
    committed, installing = path / _COMMITTED, path / _INSTALLING
    moving = path / f"{BEFORE_RESTORE}unfinished"
    if fs.exists(committed):
        make_directory_synced(fs, moving)
        _move_contents(fs, path, moving)
        _rename(fs, committed, installing)
    _move_contents(fs, installing, path)
    if fs.exists(moving):
        _rename(fs, moving, path / next_kept(fs, path))
    aside = path / f"{BEFORE_RESTORE}{_last_number(fs, path)}"
    _remove(fs, installing)
    fs.sync_directory(path)
    return aside


def _is_committed(fs: FileSystem, path: Path) -> bool:
    return fs.exists(path / _COMMITTED) or fs.exists(path / _INSTALLING)


def next_kept(fs: FileSystem, path: Path) -> str:
    """Return the name of the ``before-restore-N`` to which the next switch moves the data."""
    return f"{BEFORE_RESTORE}{_last_number(fs, path) + 1}"


def kept_clusters(fs: FileSystem, path: Path) -> dict[str, str]:
    """Return the cluster IDs of the readable ``before-restore-N`` by name, oldest first."""
    names = (f"{BEFORE_RESTORE}{number}" for number in _numbers(fs, path))
    return {name: cluster_id for name in names if (cluster_id := cluster_of(fs, path / name))}


def _last_number(fs: FileSystem, path: Path) -> int:
    """Return the number of the newest ``before-restore-N``, or 0."""
    return max(_numbers(fs, path), default=0)


def _numbers(fs: FileSystem, path: Path) -> list[int]:
    names = (name for name in fs.names(path) if name.startswith(BEFORE_RESTORE))
    ends = (name.removeprefix(BEFORE_RESTORE) for name in names)
    return sorted(int(end) for end in ends if end.isdecimal())


def _move_contents(fs: FileSystem, source: Path, target: Path) -> None:
    for name in sorted(fs.names(source)):
        if name in PARTS:
            move_files(fs, source / name, target / name)
        elif name.startswith(_MOVED):
            fs.rename(source / name, target / name)
    fs.sync_directory(target)
    fs.sync_directory(source)


def _rename(fs: FileSystem, old: Path, new: Path) -> None:
    fs.rename(old, new)
    fs.sync_directory(new.parent)


def _remove(fs: FileSystem, directory: Path) -> None:
    if fs.exists(directory):
        remove_tree(fs, directory)
