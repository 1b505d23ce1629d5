"""The tie between a data directory and its two parts, ``wal`` and ``snapshots``.

Either part can be a mount point or a link, so the files of another directory can appear in it. Each
part therefore has ``owner.json``, a copy of the identity, whose ``uid`` must be the directory's.
The tie involves no path or inode, so it holds in a copy of the whole directory.

``has_marked_parts`` in the identity is set once both marks are durable. From then on, a log without
a mark is rejected too, because it is from before that time. Snapshots without a mark are accepted:
a running node re-creates their directory if it is removed, and each file names its cluster.
"""

from pathlib import Path

from msgspec.structs import replace

from kvorum.errors import CorruptLog, DataDirectoryError
from kvorum.raft.membership import added_at_index
from kvorum.raft.types import NodeId
from kvorum.storage.fs import (
    TEMPORARY_SUFFIX,
    FileSystem,
    file_names,
    make_directory_synced,
)
from kvorum.storage.layout import (
    IDENTITY,
    PARTS,
    WAL,
    Identity,
    read_record,
    write_identity,
    write_record,
)
from kvorum.storage.segment import first_sequence
from kvorum.util.shell import in_backticks

OWNER = "owner.json"
_DAMAGED = Identity(0, "", "", "", "", ())


class ForeignPart(CorruptLog):
    """``wal`` or ``snapshots`` belongs to another data directory, as after a wrong mount."""

    def __init__(self, part: Path, reason: str, advice: str = "") -> None:
        self.file, self.offset, self.reason = str(part), 0, reason
        DataDirectoryError.__init__(
            self,
            f"{part} does not belong to this data directory: {reason}. Nothing was changed. Mount "
            "or link the right disk, or unmount this one if it hides the directory's own files. "
            f"{advice}See docs/runbooks/quarantined.md.",
        )


def check_parts(fs: FileSystem, path: Path, identity: Identity) -> None:
    """Raise ForeignPart if a part of the data directory belongs to another one. Raises OSError."""
    for part in (path / name for name in PARTS):
        owner = _read_owner(fs, part)
        if owner is not None and not _is_owner(identity, owner):
            raise _other_owner(part, owner)
        if owner is None and identity.has_marked_parts and part.name == WAL and has_log(fs, path):
            raise _unknown_owner(part)


def mark_parts(fs: FileSystem, path: Path, identity: Identity) -> Identity:
    """Durably tie both parts to the directory, and return its identity. Raises OSError.

    The caller must hold the lock, and know that the parts are the directory's own.
    """
    marked = replace(identity, has_marked_parts=True)
    for part in (path / name for name in PARTS):
        # An interrupted attempt may have left a mark that is not durable.
        if identity != marked or _read_owner(fs, part) != marked:
            make_directory_synced(fs, part)
            write_record(fs, part / OWNER, marked)
    if identity != marked:
        write_identity(fs, path, marked)
    return marked


def remove_unused_marks(fs: FileSystem, path: Path) -> None:
    """Free the emptied parts of a new directory. Raises ForeignPart if a marked one has data."""
    parts = (path / name for name in PARTS)
    owners = {part: owner for part in parts if (owner := _read_owner(fs, part)) is not None}
    for part, owner in owners.items():
        if part.name != WAL and data_files(fs, part):  # The caller checks that the log is empty.
            raise _other_owner(part, owner)
    for part in owners:
        fs.remove(part / OWNER)
        fs.sync_directory(part)


def data_files(fs: FileSystem, part: Path) -> list[str]:
    """List a part, if it exists, without its mark and without unfinished files."""
    names = file_names(fs, part) if fs.exists(part) else []
    return [name for name in names if name != OWNER and not name.endswith(TEMPORARY_SUFFIX)]


def has_log(fs: FileSystem, path: Path) -> bool:
    return any(map(first_sequence, data_files(fs, path / WAL)))


def _read_owner(fs: FileSystem, part: Path) -> Identity | None:
    """Return the identity in a part's mark, or None if that is missing or damaged."""
    owner = read_record(fs, part / OWNER, _DAMAGED)
    return None if owner is _DAMAGED else owner


def _is_owner(identity: Identity, owner: Identity) -> bool:
    return identity.uid == owner.uid or _was_recovered_from(identity, owner)


def _was_recovered_from(identity: Identity, owner: Identity) -> bool:
    """Return whether ``kvorum recover`` has changed the identity, and left the marks as they were.

    A recovery in place gave the same files a new UID, cluster ID and member ID. Stored directories
    can have their earlier marks.
    """
    return (
        not identity.has_marked_parts
        and identity.node_id == owner.node_id
        and identity.cluster_id != owner.cluster_id
        and bool(added_at_index(NodeId(identity.member_id)))
    )


def _other_owner(part: Path, owner: Identity) -> ForeignPart:
    whose = f"node {owner.node_id!r} in cluster {owner.cluster_id}"
    return ForeignPart(part, f"it belongs to the directory {owner.uid} of {whose}")


def _unknown_owner(part: Path) -> ForeignPart:
    command = in_backticks("cp", "-p", str(part.parent / IDENTITY), str(part / OWNER))
    advice = f"Only if you know that this directory's {OWNER} was lost, run {command}. "
    return ForeignPart(part, f"its {OWNER} is missing or damaged", advice)
