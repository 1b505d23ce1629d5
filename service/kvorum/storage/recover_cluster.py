"""Recovery from permanent quorum loss (``kvorum recover``): a new cluster from one survivor.

The survivor's log becomes authoritative. All its entries are kept, including those not known to be
committed, and a membership with this node as the only voter is appended. The cluster gets a new ID,
so that members of the old cluster are rejected if they come back.

``identity.json`` is the commit point. Nothing changes until it names the new cluster. If a crash
follows, the next process that opens the directory finishes the remaining steps.
"""

from contextlib import closing
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import CorruptLog, DataDirectoryError, SnapshotDamaged
from kvorum.mvcc.format_level import CLUSTER_UID_LEVEL
from kvorum.raft.membership import Membership, address_of, encode_membership, new_member_id
from kvorum.raft.messages import Snapshot
from kvorum.raft.types import ORIGIN, Entry, EntryId, EntryKind, HardState, Index, NodeId, Term
from kvorum.storage.fs import DryRun, FileSystem, describe_error, is_damage
from kvorum.storage.inspection import FrozenLog
from kvorum.storage.layout import (
    IDENTITY,
    SNAPSHOTS,
    WAL,
    FormerIdentity,
    Identity,
    PendingRecovery,
    check_not_restoring,
    lock_directory,
    read_identity,
    remove_leftover,
    write_identity,
)
from kvorum.storage.ownership import check_parts, mark_parts
from kvorum.storage.recovery import Recovered, Salvaged, recover, salvage, with_damage
from kvorum.storage.segment import SEGMENT_BYTES
from kvorum.storage.snapshot_file import ForeignFile, verify
from kvorum.storage.snapshot_store import SnapshotFiles
from kvorum.storage.wal import continue_log


class RecoveryReport(Struct, frozen=True):
    """A summary of the data that the new cluster starts with.

    ``last`` is the last entry kept. The final ``unconfirmed`` entries were not known to be
    committed, and now are. ``snapshot`` is the last entry that the snapshot covers.
    """

    cluster_id: str
    member_id: str
    last: EntryId
    snapshot: EntryId | None
    unconfirmed: int
    warnings: list[str]


class SurvivingData(Struct, frozen=True):
    """A node's newest valid snapshot file, and the entries after it up to ``last``.

    ``warnings`` name damage that cost no data, unless ``log.damage`` is set too.
    """

    identity: Identity | FormerIdentity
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
    if isinstance(identity, Identity):
        _check_complete(path, identity)
    snapshots = _SurvivingSnapshots(DryRun(fs), path, identity)
    base = snapshots.last or ORIGIN
    log = salvage(FrozenLog(fs), path / WAL, base, is_last_copy=is_last_copy)
    last = log.entries[-1].id if log.entries else base
    return SurvivingData(identity, snapshots.path, log, last, snapshots.warnings + log.warnings)


def force_new_cluster(fs: FileSystem, path: Path, *, cluster_id: str, uid: str) -> RecoveryReport:
    """Turn the data directory of a stopped node into a new single-member cluster.

    The node gets a new member ID, and its directory gets ``uid``. An interrupted recovery is
    finished with its original IDs. If the directory already has ``cluster_id``, the result is only
    reported. Raises DataDirectoryError.
    """
    try:
        if not fs.exists(path / IDENTITY):
            raise DataDirectoryError(f"{path} is not a data directory: {IDENTITY} is missing")
        with closing(lock_directory(fs, path)):
            return _recover_locked(fs, path, cluster_id, uid)
    except OSError as cause:
        raise DataDirectoryError(
            f"{cause.filename or path}: {cause.strerror}. Fix the error, then try again."
        ) from cause
    except ForeignFile as foreign:
        raise DataDirectoryError(f"{foreign}. Move that file away, then try again.") from foreign
    except SnapshotDamaged as damage:
        raise DataDirectoryError(f"{damage}. The file is still there: try again.") from damage


def finish_cluster_recovery(
    fs: FileSystem, path: Path, identity: Identity, *, segment_bytes: int = SEGMENT_BYTES
) -> Identity:
    """Finish the ``kvorum recover`` recorded in ``identity.rescue``, even if it was interrupted.

    The caller must hold the lock. Raises CorruptLog, SnapshotDamaged or OSError.
    """
    survey = _SurvivingData(fs, path, identity)
    survey.append_membership(segment_bytes)
    survey.rename_snapshots()
    return mark_parts(fs, path, replace(identity, rescue=None))


def _recover_locked(fs: FileSystem, path: Path, cluster_id: str, uid: str) -> RecoveryReport:
    remove_leftover(fs, path)
    identity = read_identity(fs, path)
    if not isinstance(identity, Identity):
        raise DataDirectoryError(
            f"{path} was written by an older release: start its node with this one, stop it "
            "again, and then try again"
        )
    _check_complete(path, identity)
    # Repair nothing before the commit point: the node may still restart in the old cluster.
    survey = _SurvivingData(DryRun(fs), path, identity)
    if identity.rescue is None and identity.cluster_id != cluster_id:
        identity = survey.new_identity(cluster_id, uid)
        write_identity(fs, path, identity)
    report = survey.report(identity)
    if identity.rescue is not None:
        finish_cluster_recovery(fs, path, identity)
    return report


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

    def __init__(self, fs: FileSystem, path: Path, identity: Identity | FormerIdentity) -> None:
        self.files: SnapshotFiles | None = None
        self.last: EntryId | None = None
        self.path: Path | None = None
        self.warnings: list[str] = []
        check_parts(fs, path, identity)
        directory = path / SNAPSHOTS
        if not fs.exists(directory):
            return
        fs.sync_directory(directory)  # Make the snapshots' names durable before use.
        rescue = identity.rescue if isinstance(identity, Identity) else None
        former = () if rescue is None else (rescue.former_cluster_id,)
        self.files = SnapshotFiles(fs, directory, identity.cluster_id, former)
        self.warnings += self.files.warnings
        self._find_newest(self.files)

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


class _SurvivingData:
    """The newest valid snapshot and the log of the node that ``kvorum recover`` runs on."""

    def __init__(self, fs: FileSystem, path: Path, identity: Identity) -> None:
        self._fs = fs
        self._path = path
        self._identity = identity
        snapshots = _SurvivingSnapshots(fs, path, identity)
        self._files, self._snapshot = snapshots.files, snapshots.last
        base = self._snapshot or ORIGIN
        try:
            self._log: Recovered = recover(fs, path / WAL, base, is_last_copy=True)
        except CorruptLog as corrupt:
            raise with_damage(corrupt, snapshots.warnings) from corrupt
        self._warnings = snapshots.warnings + self._log.warnings
        self._check_unreadable()

    def _check_unreadable(self) -> None:
        """Refuse to drop a snapshot that is ahead of the log, since its error may be transient."""
        unreadable = {} if self._files is None else self._files.unreadable
        for last, error in unreadable.items():
            if last.index > self._last_id().index:
                raise DataDirectoryError(
                    f"{describe_error(error, self._path)}. This snapshot has entries that the log "
                    "lacks. Fix the error, or move the file away to continue without them."
                )

    def new_identity(self, cluster_id: str, uid: str) -> Identity:
        """Build this node's identity in the new single-member cluster, with a new member ID.

        Once that identity is written, the recovery cannot be undone.
        """
        identity, last = self._identity, self._last_id()
        term, index = max(self._log.hard_state.term, last.term) + 1, Index(last.index + 1)
        has_uid = identity.format_version >= CLUSTER_UID_LEVEL  # The log then keeps it.
        return replace(
            identity,
            member_id=new_member_id(address_of(NodeId(identity.member_id)), index),
            uid=uid,
            cluster_id=cluster_id,
            members=(),
            inherited_uid=identity.inherited_uid or ("" if has_uid else identity.cluster_id),
            rescue=PendingRecovery(identity.cluster_id, term, index),
            has_marked_parts=False,
        )

    def report(self, identity: Identity) -> RecoveryReport:
        """Summarize the log and snapshot that ``kvorum recover`` keeps, for the operator."""
        last = self._last_id()
        unconfirmed = max(0, last.index - self._log.hard_state.commit)
        ids = identity.cluster_id, identity.member_id
        return RecoveryReport(*ids, last, self._snapshot, unconfirmed, self._warnings)

    def append_membership(self, segment_bytes: int) -> None:
        """Append the single-voter membership entry to the log, unless it is already there."""
        rescue, member, log = self._identity.rescue, NodeId(self._identity.member_id), self._log
        assert rescue is not None, "a recovery is in progress"
        membership = encode_membership(Membership((member,)))
        entry = Entry(Term(rescue.term), Index(rescue.index), EntryKind.MEMBERSHIP, membership)
        if log.entries and log.entries[-1] == entry:
            return
        if self._last_id().index + 1 != entry.index:
            raise DataDirectoryError(
                f"{self._path}: the log changed during recovery and now ends with entry "
                f"{self._last_id().index}. Restore the directory from a copy and try again."
            )
        state = HardState(entry.term, member, log.hard_state.commit)
        with closing(continue_log(self._fs, log, segment_bytes=segment_bytes)) as writer:
            writer.write(writer.frame(state, [entry]))

    def rename_snapshots(self) -> None:
        """Rewrite the kept snapshots with the new cluster ID, and remove all others.

        The snapshot that the log continues is rewritten first, and nothing is removed before that.
        """
        if self._files is None:
            return
        files, kept = self._files, self._files.kept
        for snapshot in reversed(kept):
            try:
                _rename(files, snapshot)
            except (SnapshotDamaged, OSError):
                if snapshot is kept[-1]:
                    raise
                files.mark_corrupt(snapshot)
        files.remove_stale_files()
        files.drop_others()
        self._fs.sync_directory(files.directory)

    def _last_id(self) -> EntryId:
        """Return the ID of the last log entry, except the one that ``kvorum recover`` appends."""
        rescue = self._identity.rescue
        kept = [e for e in self._log.entries[-2:] if rescue is None or e.index < rescue.index]
        return kept[-1].id if kept else self._log.base


def _rename(files: SnapshotFiles, snapshot: Snapshot) -> None:
    with closing(files.scan(snapshot)) as scan:
        if scan.head.cluster_id != files.cluster_id:
            files.mark_corrupt(snapshot)
            head = replace(scan.head, cluster_id=files.cluster_id)
            files.write(head, iter(scan.next_block, None))
