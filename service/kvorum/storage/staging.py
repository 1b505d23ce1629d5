"""Replacing the contents of a data directory with staged ones, and keeping the old data.

The new data is written to a subdirectory while the node still runs. That subdirectory's name
records the progress, so :func:`finish_switch` can continue after a crash at any point:

======================  ======================================================================
``restore.partial``     being written; never used
``restore.staged``      complete and durable; can still be discarded
``restore.committed``   the commit point has passed; the old data moves to ``before-restore-N``
``restore.installing``  the old data is gone; the new data moves up
======================  ======================================================================

``clusters`` has the node's history (:mod:`kvorum.restore.request`), and survives a switch.
Functions raise OSError or DataDirectoryError.
"""

import shutil
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from itertools import count
from pathlib import Path

from kvorum.errors import DataDirectoryError
from kvorum.storage.datadir import DAMAGED, FORMER
from kvorum.storage.fs import FileSystem, make_directory_synced, write_file
from kvorum.storage.layout import LOCK, lock_directory, read_identity

BEFORE_RESTORE = "before-restore-"
"""The name prefix of the old data, a complete data directory that is never deleted."""
_PARTIAL, _STAGED = "restore.partial", "restore.staged"
_COMMITTED, _INSTALLING = "restore.committed", "restore.installing"
_HISTORY = "clusters"
_NOT_MOVED = (LOCK, "lost+found", _HISTORY, "restore.", BEFORE_RESTORE, FORMER, DAMAGED)


def cluster_of(fs: FileSystem, path: Path) -> str:
    """Return the cluster ID of a data directory, or "" if it has no readable identity."""
    try:
        return read_identity(fs, path).cluster_id
    except (OSError, DataDirectoryError):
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
    """Provide a directory for the new data. It replaces what was staged before."""
    discard_staged(fs, path)
    with scratch_in(fs, path) as partial:
        yield partial
        _rename(fs, partial, path / _STAGED)


def staged_cluster(fs: FileSystem, path: Path) -> str:
    """Return the cluster ID of the staged data, or ""."""
    return cluster_of(fs, path / _STAGED)


def discard_staged(fs: FileSystem, path: Path) -> None:
    _remove(fs, path / _PARTIAL)
    if fs.exists(path / _STAGED):
        _rename(fs, path / _STAGED, path / _PARTIAL)  # Half of it must not look complete.
        _remove(fs, path / _PARTIAL)


def commit_staged(fs: FileSystem, path: Path) -> None:
    """Decide durably that the staged data replaces the current data when the node next starts."""
    _rename(fs, path / _STAGED, path / _COMMITTED)


def finish_switch(fs: FileSystem, path: Path) -> Path | None:
    """Carry out a committed switch, if there is one, and return where the old data is."""
    committed, installing = path / _COMMITTED, path / _INSTALLING
    if not (fs.exists(committed) or fs.exists(installing)):
        return None
    with closing(lock_directory(fs, path)):
        moving = path / f"{BEFORE_RESTORE}unfinished"
        if fs.exists(committed):
            make_directory_synced(fs, moving)
            _move_contents(fs, path, moving)
            _rename(fs, committed, installing)
        _move_contents(fs, installing, path)
        names = (path / f"{BEFORE_RESTORE}{number}" for number in count(1))
        aside = next(name for name in names if not fs.exists(name))
        if fs.exists(moving):
            _rename(fs, moving, aside)
        _remove(fs, installing)
        fs.sync_directory(path)
    return aside


def _move_contents(fs: FileSystem, source: Path, target: Path) -> None:
    for name in fs.names(source):
        if not name.startswith(_NOT_MOVED):
            fs.rename(source / name, target / name)
    fs.sync_directory(target)
    fs.sync_directory(source)


def _rename(fs: FileSystem, old: Path, new: Path) -> None:
    fs.rename(old, new)
    fs.sync_directory(new.parent)


def _remove(fs: FileSystem, directory: Path) -> None:
    if fs.exists(directory):
        shutil.rmtree(directory)
