"""Reading what survives in a data directory, for a restore, a recovery or a check of a copy."""

from pathlib import Path

from msgspec import Struct

from kvorum.errors import DataDirectoryError, SnapshotDamaged
from kvorum.raft.membership import added_at_index
from kvorum.raft.types import ORIGIN, EntryId, NodeId
from kvorum.storage.fs import DryRun, FileStatus, FileSystem, describe_error, file_names, is_damage
from kvorum.storage.inspection import FrozenLog
from kvorum.storage.layout import (
    IDENTITY,
    PARTS,
    SNAPSHOTS,
    WAL,
    Identity,
    check_not_restoring,
    read_identity,
)
from kvorum.storage.ownership import check_parts
from kvorum.storage.recovery import Salvaged, salvage
from kvorum.storage.snapshot_file import verify
from kvorum.storage.snapshot_store import SnapshotFiles


class SurvivingData(Struct, frozen=True):
    """A node's newest valid snapshot file, and the entries after it up to ``last``.

    ``warnings`` name damage that cost no data, unless ``log.damage`` is set too.
    """

    identity: Identity
    snapshot: Path | None
    log: Salvaged
    last: EntryId
    warnings: list[str]


def surviving_data(fs: FileSystem, path: Path, *, is_last_copy: bool) -> SurvivingData:
    """Read a data directory up to any damage, without locking or modifying it.

    With ``is_last_copy``, a truncated log causes only a warning, as in a recovery. If the node is
    running, a file that changes can look damaged or missing. Raises DataDirectoryError,
    ForeignFile or OSError.
    """
    identity = read_identity(fs, path)
    _check_complete(path, identity)
    snapshots = _SurvivingSnapshots(DryRun(fs), path, identity)
    base = snapshots.last or ORIGIN
    log = salvage(FrozenLog(fs), path / WAL, base, is_last_copy=is_last_copy)
    last = log.entries[-1].id if log.entries else base
    for unread, error in snapshots.unreadable.items():
        if is_last_copy and unread.index > last.index:  # The error may be transient.
            raise DataDirectoryError(
                f"{describe_error(error, path)}. This snapshot has entries that the log lacks. Fix "
                "the error, or move the file away to continue without them."
            )
    return SurvivingData(identity, snapshots.path, log, last, snapshots.warnings + log.warnings)


def _check_complete(path: Path, identity: Identity) -> None:
    """Raise DataDirectoryError if an interrupted operation has left only a part of the data."""
    check_not_restoring(path, identity)
    if (pending := identity.putting_aside) is not None:
        raise DataDirectoryError(
            f"{path} was being reinitialized as {identity.member_id}. Start its node to finish "
            f"that; its previous data is in {'damaged' if pending.is_repair else 'former'}-"
            f"{pending.member_id}"
        )


class _SurvivingSnapshots:
    """A data directory's snapshot files. ``last`` and ``path`` describe the newest valid one."""

    def __init__(self, fs: FileSystem, path: Path, identity: Identity) -> None:
        self.last: EntryId | None = None
        self.path: Path | None = None
        self.warnings: list[str] = []
        self.unreadable: dict[EntryId, OSError] = {}
        check_parts(fs, path, identity)
        directory = path / SNAPSHOTS
        if not fs.exists(directory):
            return
        fs.sync_directory(directory)  # Make the snapshots' names durable before use.
        rescue = identity.rescue
        former = () if rescue is None else (rescue.former_cluster_id,)
        files = SnapshotFiles(fs, directory, identity.cluster_id, former)
        self.warnings += files.warnings
        self._find_newest(files)
        self.unreadable = files.unreadable

    def _find_newest(self, files: SnapshotFiles) -> None:
        for snapshot in reversed(files.kept):
            try:
                verify(files.fs, files.path_of(snapshot), snapshot, files.cluster_ids)
            except (SnapshotDamaged, OSError) as damage:
                if isinstance(damage, OSError):
                    if not is_damage(damage):
                        raise
                    files.unreadable[snapshot.last] = damage
                self.warnings.append(f"{damage}. It is not used.")
                files.mark_corrupt(snapshot)
            else:
                self.last, self.path = snapshot.last, files.path_of(snapshot)
                return


class OwnCopy:
    """Finds where such a copy ends. It reads the data again only if a file has changed."""

    def __init__(self, fs: FileSystem, path: Path, own: Identity) -> None:
        self._fs = fs
        self._path = path
        self._own = own
        self._files: dict[Path, FileStatus] = {}
        self._end = ORIGIN

    def end(self) -> EntryId | None:
        """Return the last readable entry at the path, or None if the data there is no such copy.

        This blocks. Raises OSError.
        """
        if not self._is_copy():
            return None
        if (files := self._list_files()) != self._files:
            self._end, self._files = self._read_end(), files
        return self._end

    def _is_copy(self) -> bool:
        """Return whether it is this directory, or the one that a repair has since replaced."""
        try:
            other, own = read_identity(self._fs, self._path), self._own
        except DataDirectoryError:  # A restart would report that, and change nothing.
            return False
        is_same_node = (other.cluster_id, other.node_id) == (own.cluster_id, own.node_id)
        is_earlier = added_at_index(NodeId(other.member_id)) < added_at_index(NodeId(own.member_id))
        return other.uid == own.uid or (is_same_node and is_earlier)

    def _list_files(self) -> dict[Path, FileStatus]:
        parts = filter(self._fs.exists, (self._path / name for name in PARTS))
        files = [part / name for part in parts for name in file_names(self._fs, part)]
        return {file: self._fs.status(file) for file in (self._path / IDENTITY, *files)}

    def _read_end(self) -> EntryId:
        try:
            return surviving_data(self._fs, self._path, is_last_copy=False).last
        except DataDirectoryError, SnapshotDamaged:  # No node could start from it.
            return ORIGIN
