"""The layout of the data directory, and its small files: lock, identity and mismatch mark."""

import hashlib
import os
from collections.abc import Sequence
from pathlib import Path

import msgspec
from msgspec import Struct

from kvorum.errors import DataDirectoryError
from kvorum.mvcc.format_level import FIRST_LEVEL, NEWEST_LEVEL
from kvorum.raft.types import Index
from kvorum.storage.fs import TEMPORARY_SUFFIX, File, FileSystem, write_file

IDENTITY = "identity.json"
MISMATCH = "mismatch.json"
OIDC_KEYS = "oidc-keys.json"
RESTORED = "restored.json"

WAL = "wal"
SNAPSHOTS = "snapshots"
PARTS = (WAL, SNAPSHOTS)
"""The subdirectories with the data. Each may be a mount point, or a link to another disk."""


# --- LOCK ---------------------------------------------------------------------------------

LOCK = "LOCK"


def lock_directory(
    fs: FileSystem, path: Path, *, advice: str = "each node needs its own DATA_DIR"
) -> File:
    """Lock the directory until the file is closed. Raises DataDirectoryError if it is in use."""
    lock_path = path / LOCK
    lock = fs.lock(lock_path)
    if lock is None:
        owner = fs.read(lock_path).decode(errors="replace").strip() or "unknown"
        raise DataDirectoryError(f"{path} is in use by process {owner}; {advice}")
    try:
        lock.write_durably([f"{os.getpid():<20}\n".encode()], 0)
    except BaseException:
        lock.close()
        raise
    return lock


# --- identity.json ------------------------------------------------------------------------

FORMAT_VERSION = 2
"""The number that a directory records at the first format level. Later, it records the level."""


UNFINISHED_RECOVERY = "`kvorum recover` was interrupted. Run it again."


class PendingRecovery(Struct, frozen=True, gc=False):
    """The mark of a recovery in place, whose snapshots may still name the former cluster.

    It is only read: ``kvorum recover`` stages its result beside the old data.
    """

    former_cluster_id: str
    term: int
    index: int


class PendingArchive(Struct, frozen=True, gc=False):
    """An unfinished move of a former member's data to the archive named after ``member_id``.

    ``is_done`` means that its files have been moved, so the ``wal`` directory is the new member's.
    ``is_repair`` means that the member was replaced because its data was in doubt.
    """

    member_id: str
    is_done: bool = False
    is_repair: bool = False


def bootstrap_cluster_id(members: Sequence[str]) -> str:
    """Derive a cluster id of 16 hex digits from the initial members.

    Nodes with the same initial members agree on it without communicating. Nodes with different ones
    reject each other in the handshake.
    """
    return hashlib.sha256("\n".join(sorted(members)).encode()).hexdigest()[:16]


class Identity(
    Struct, frozen=True, gc=False, omit_defaults=True, rename={"format_version": "format"}
):
    """The content of ``identity.json``: the node, member and cluster that own the directory.

    ``member_id`` is the member's ID in the Raft log. ``uid`` identifies this directory, so that a
    re-created one can be detected. ``members`` is the initial membership, and is empty if the node
    joined an existing cluster. ``inherited_uid`` is the cluster UID that a restore or ``kvorum
    recover`` carried over, for the new cluster to propose if its state has none.
    ``has_marked_parts`` is explained in :mod:`kvorum.storage.ownership`, and ``restore_origin`` in
    :mod:`kvorum.schemas.restore_origin`.

    Three fields mark an operation in progress: ``rescue`` a ``kvorum recover``,
    ``restoring`` a restore from a backup (nothing in the directory is valid yet), and
    ``putting_aside`` the archiving of a former member's data.
    """

    format_version: int
    node_id: str
    member_id: str
    uid: str
    cluster_id: str
    members: tuple[str, ...]
    rescue: PendingRecovery | None = None
    restoring: bool = False
    putting_aside: PendingArchive | None = None
    inherited_uid: str = ""
    has_marked_parts: bool = False
    restore_origin: str = ""


def format_at(level: int) -> int:
    """Return the number that a directory records if it may hold data of this format level."""
    return FORMAT_VERSION if level <= FIRST_LEVEL else level


class _AnyIdentity(Struct):
    format: int


def read_identity(fs: FileSystem, path: Path) -> Identity:
    """Read the identity of the data directory ``path``. Raises DataDirectoryError."""
    file = path / IDENTITY
    content = fs.read(file)
    try:
        version = msgspec.json.decode(content, type=_AnyIdentity).format
        if FORMAT_VERSION <= version <= NEWEST_LEVEL:
            return msgspec.json.decode(content, type=Identity)
    except (msgspec.DecodeError, UnicodeDecodeError) as cause:
        raise DataDirectoryError(
            f"{file} is damaged ({cause}). Restore the file, or choose another DATA_DIR."
        ) from cause
    raise DataDirectoryError(
        f"{file} has format level {version}, this release knows only up to {NEWEST_LEVEL}. "
        "Use the release that wrote it, or choose another DATA_DIR."
    )


def check_not_restoring(path: Path, identity: Identity) -> None:
    """Raise DataDirectoryError if a restore into the directory was interrupted."""
    if identity.restoring:
        raise DataDirectoryError(
            f"restoring a backup into {path} was interrupted. Run `kvorum "
            "snapshot restore` again, with the same arguments."
        )


def write_identity(fs: FileSystem, path: Path, identity: Identity) -> None:
    """Replace ``identity.json`` atomically and durably."""
    write_record(fs, path / IDENTITY, identity)


def remove_leftover(fs: FileSystem, path: Path) -> None:
    """Remove the data directory's temporary metadata files that a crash left, and sync it."""
    for name in (IDENTITY, MISMATCH):
        leftover = path / (name + TEMPORARY_SUFFIX)
        if fs.exists(leftover):
            fs.remove(leftover)
    fs.sync_directory(path)


# --- mismatch.json ------------------------------------------------------------------------


class _Mismatch(Struct, frozen=True, gc=False, omit_defaults=True):
    member_id: str
    index: Index
    damage: str = ""  # Stored marks may name damage, which a restart heals or finds again.


def write_diverged_index(fs: FileSystem, path: Path, member_id: str, index: Index | None) -> None:
    """Durably record that the member's state diverged at ``index``, or clear that with None."""
    if index is not None:
        write_record(fs, path / MISMATCH, _Mismatch(member_id, index))
    elif fs.exists(path / MISMATCH):
        fs.remove(path / MISMATCH)
        fs.sync_directory(path)


def read_diverged_index(fs: FileSystem, path: Path, member_id: str) -> Index | None:
    """Return the log index at which the member's state diverged. An unreadable mark gives 0."""
    mark = read_record(fs, path / MISMATCH, _Mismatch(member_id, Index(0)))
    return mark.index if mark and mark.member_id == member_id and not mark.damage else None


def read_record[Record: Struct](fs: FileSystem, file: Path, if_damaged: Record) -> Record | None:
    """Read a small JSON file of the type of ``if_damaged``, or return None if there is none."""
    try:
        return msgspec.json.decode(fs.read(file), type=type(if_damaged))
    except FileNotFoundError:  # A running node may remove it at any time.
        return None
    except msgspec.DecodeError, UnicodeDecodeError:
        return if_damaged


def write_record(fs: FileSystem, file: Path, record: Struct) -> None:
    """Replace a small JSON file atomically and durably."""
    write_file(fs, file, msgspec.json.format(msgspec.json.encode(record)) + b"\n")
