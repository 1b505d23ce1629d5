"""The names of what lies in a data directory."""

import os
from asyncio import Future
from functools import partial
from pathlib import Path

import msgspec
from msgspec import Struct

from kvorum.errors import DataDirectoryError
from kvorum.mvcc.format_level import FIRST_LEVEL, NEWEST_LEVEL
from kvorum.raft.types import Index
from kvorum.storage.fs import TEMPORARY_SUFFIX, File, FileSystem, write_file
from kvorum.storage.worker import Worker

# --- layout

IDENTITY = "identity.json"
MISMATCH = "mismatch.json"

WAL = "wal"
SNAPSHOTS = "snapshots"


# --- lock:
# One process per data directory.

LOCK = "LOCK"


def lock_directory(fs: FileSystem, path: Path) -> File:
    """Held until the file is closed. Raises DataDirectoryError if another process holds it."""
    lock_path = path / LOCK
    lock = fs.lock(lock_path)
    if lock is None:
        owner = fs.read(lock_path).decode(errors="replace").strip() or "unknown"
        raise DataDirectoryError(
            f"{path} is in use by process {owner}; each node needs its own DATA_DIR"
        )
    try:
        lock.write_durably([f"{os.getpid():<20}\n".encode()], 0)
    except BaseException:
        lock.close()
        raise
    return lock


# --- identity:
# Whose data these are: ``identity.json``, read, checked and replaced as a whole.

FORMAT_VERSION = 2
"""Of a directory at the first format level; from the second on it is the level's number."""


class Rescue(Struct, frozen=True, gc=False):
    """A new cluster is being made of this survivor; it ends with entry ``index`` of ``term``."""

    former_cluster_id: str
    term: int
    index: int


class PutAside(Struct, frozen=True, gc=False):
    """The directory held the data of the member ``member_id``, which are put aside.

    ``is_done``: what is in the log's place is not theirs any more.
    """

    member_id: str
    is_done: bool = False


class Identity(
    Struct, frozen=True, gc=False, omit_defaults=True, rename={"format_version": "format"}
):
    """Who lives here.

    ``member_id`` is its name in the log, ``uid`` that of this very directory, so that one
    made anew in its place is told from it. ``members`` are those of the cluster's first
    start, none if this node joined a cluster that existed. ``rescue`` is being carried out;
    ``restoring``: of a backup, and nothing in the directory counts yet. ``putting_aside`` what
    the directory held for a former member is being carried out as well.
    """

    format_version: int
    node_id: str
    member_id: str
    uid: str
    cluster_id: str
    members: tuple[str, ...]
    rescue: Rescue | None = None
    restoring: bool = False
    putting_aside: PutAside | None = None


class FormerIdentity(Struct, frozen=True, gc=False):
    """Format 1: the member was one of ``members``, by the address given at the start."""

    node_id: str
    cluster_id: str
    members: tuple[str, ...]


def format_at(level: int) -> int:
    """The format version of a directory that may hold things of this level."""
    return FORMAT_VERSION if level <= FIRST_LEVEL else level


class _AnyIdentity(Struct):
    format: int


def read_identity(fs: FileSystem, path: Path) -> Identity | FormerIdentity:
    """Of the data directory ``path``. Raises DataDirectoryError."""
    file = path / IDENTITY
    content = fs.read(file)
    try:
        version = msgspec.json.decode(content, type=_AnyIdentity).format
        if FORMAT_VERSION <= version <= NEWEST_LEVEL:
            return msgspec.json.decode(content, type=Identity)
        if version == 1:
            return msgspec.json.decode(content, type=FormerIdentity)
    except (msgspec.DecodeError, UnicodeDecodeError) as cause:
        raise DataDirectoryError(
            f"{file} is damaged ({cause}). Restore the file, or choose another DATA_DIR."
        ) from cause
    raise DataDirectoryError(
        f"{file} has format version {version}, this release knows only up to {NEWEST_LEVEL}. "
        "Use the release that wrote it, or choose another DATA_DIR."
    )


def refuse_unfinished(path: Path, identity: Identity) -> None:
    """Raises DataDirectoryError for a directory in which a restore was interrupted."""
    if identity.restoring:
        raise DataDirectoryError(
            f"a backup was being restored into {path}, and that was interrupted. Run `kvorum "
            "snapshot restore` again, with the same arguments."
        )


def write_identity(fs: FileSystem, path: Path, identity: Identity) -> None:
    """Atomically and durably."""
    content = msgspec.json.format(msgspec.json.encode(identity)) + b"\n"
    write_file(fs, path / IDENTITY, content)


def remove_leftover(fs: FileSystem, path: Path) -> None:
    """What a crash left of a new identity; the one that has its name has it durably from now on."""
    for name in (IDENTITY, MISMATCH):
        leftover = path / (name + TEMPORARY_SUFFIX)
        if fs.exists(leftover):
            fs.remove(leftover)
    fs.sync_directory(path)


# --- state_mark:
# Whether the state in a data directory was found to be wrong: ``mismatch.json``.
#
# The file names the member whose state that is: it says nothing of another one, which the directory
# has become since. Releases that do not know it pass it over.


class _Mismatch(Struct, frozen=True, gc=False):
    member_id: str
    index: Index


class StateMark:
    """The port ``StateMark`` on disk."""

    def __init__(self, fs: FileSystem, path: Path, member_id: str, worker: Worker) -> None:
        """Of the data directory ``path``, where ``member_id`` lives. Blocks; raises OSError."""
        self.wrong_at = wrong_state_at(fs, path, member_id)
        self._fs = fs
        self._file = path / MISMATCH
        self._member_id = member_id
        self._worker = worker

    def keep(self, wrong_at: Index | None) -> "Future[None]":
        return self._worker.submit(partial(self._write, wrong_at))

    def _write(self, wrong_at: Index | None) -> None:
        if wrong_at is not None:
            mismatch = _Mismatch(self._member_id, wrong_at)
            write_file(self._fs, self._file, msgspec.json.encode(mismatch) + b"\n")
        elif self._fs.exists(self._file):
            self._fs.remove(self._file)
            self._fs.sync_directory(self._file.parent)


def wrong_state_at(fs: FileSystem, path: Path, member_id: str) -> Index | None:
    """The entry at which the state of ``member_id`` differed; None: nothing speaks against it."""
    try:
        mismatch = msgspec.json.decode(fs.read(path / MISMATCH), type=_Mismatch)
    except FileNotFoundError:  # a running node may remove it at any time
        return None
    except (msgspec.DecodeError, UnicodeDecodeError):
        return Index(0)  # whoever wrote that had a reason
    return mismatch.index if mismatch.member_id == member_id else None
