"""Opening, reinitializing and restoring a node's data directory.

``DataDirectory.open`` locks the directory and checks its identity. ``open_storage`` then loads the
newest valid snapshot and recovers the WAL, unless they belong to another directory. Only after
both succeeded does it remove leftovers, and mark them as this directory's.

Operations that change several files use ``identity.json`` as their commit point. They first record
in it that they are in progress, and clear that mark last. After a crash, the next ``open`` finishes
the operation or, for a restore, refuses to start.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import aclosing, closing, contextmanager, suppress
from functools import partial
from itertools import count
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import CorruptLog, DataDirectoryError, SnapshotDamaged
from kvorum.raft.membership import address_of
from kvorum.raft.messages import Snapshot
from kvorum.raft.types import ORIGIN, NodeId
from kvorum.storage.fs import (
    LOST_AND_FOUND,
    TEMPORARY_SUFFIX,
    DryRun,
    File,
    FileSystem,
    describe_error,
    is_damage,
    make_directory_synced,
    make_empty,
    move_files,
)
from kvorum.storage.layout import (
    FORMAT_VERSION,
    IDENTITY,
    LOCK,
    MISMATCH,
    SNAPSHOTS,
    UNFINISHED_RECOVERY,
    WAL,
    Identity,
    PendingArchive,
    check_not_restoring,
    format_at,
    lock_directory,
    read_identity,
    remove_leftover,
    write_identity,
)
from kvorum.storage.ownership import check_parts, data_files, mark_parts, remove_unused_marks
from kvorum.storage.recover_cluster import OwnCopy
from kvorum.storage.recovery import Recovered, is_empty, mark_install, recover, with_damage
from kvorum.storage.repair import OUTDATED, record_repair
from kvorum.storage.scrub import StoredFiles
from kvorum.storage.segment import SEGMENT_BYTES
from kvorum.storage.snapshot_file import ForeignFile, Head
from kvorum.storage.snapshot_store import SnapshotFiles, Snapshots, open_snapshots
from kvorum.storage.wal import (
    Observe,
    Wal,
    continue_log,
    create_log,
    ignore,
    open_log,
)
from kvorum.storage.worker import SpaceReclaimer, Worker

# --- Reinitializing for a new member ------------------------------------------------------

FORMER = "former-"
"""The name prefix of the subdirectory that archives a former member's data."""
DAMAGED = "damaged-"
"""The same for a member that was repaired. These archives are never deleted."""


def archive_path(path: Path, pending: PendingArchive) -> Path:
    return path / f"{DAMAGED if pending.is_repair else FORMER}{pending.member_id}"


def finish_reinitialize(
    fs: FileSystem, path: Path, identity: Identity, *, segment_bytes: int
) -> Identity:
    """Complete ``reinitialize``, even after a crash: archive the old data and create an empty log.

    The caller must hold the lock. Raises OSError.
    """
    pending = identity.putting_aside
    assert pending is not None, "no archiving is in progress"
    archive = archive_path(path, pending)
    if not pending.is_done:
        for part in (WAL, SNAPSHOTS):
            move_files(fs, path / part, archive / part, salvages=True)
        for mark in (MISMATCH, OUTDATED):
            if fs.exists(path / mark):
                fs.rename(path / mark, archive / mark)
        fs.sync_directory(archive)
        identity = replace(identity, putting_aside=replace(pending, is_done=True))
        write_identity(fs, path, identity)  # From here on, the WAL is the new member's.
    check_parts(fs, path, identity)  # Another disk may have been mounted since a crash.
    make_empty(fs, path / WAL)
    create_log(fs, path / WAL, segment_bytes=segment_bytes)
    if not pending.is_repair:
        _remove_others(fs, path, archive)
    finished = replace(identity, putting_aside=None)
    write_identity(fs, path, finished)
    return finished


def _remove_others(fs: FileSystem, path: Path, kept: Path) -> None:
    """Remove all archives of former members except ``kept``."""
    for name in fs.names(path):
        former = path / name
        if not name.startswith(FORMER) or former == kept:
            continue
        for part in (former / WAL, former / SNAPSHOTS):
            if fs.exists(part):
                _remove_files(fs, part, fs.names(part))
                fs.remove_directory(part)
        own = [name for name in fs.names(former) if name.startswith((IDENTITY, MISMATCH, OUTDATED))]
        _remove_files(fs, former, own)
        if not fs.names(former):  # Keep files that an operator put there.
            fs.remove_directory(former)
    fs.sync_directory(path)


def _remove_files(fs: FileSystem, directory: Path, names: list[str]) -> None:
    for name in names:
        fs.remove(directory / name)
    fs.sync_directory(directory)


# --- Opening the directory ----------------------------------------------------------------

_SCRATCH_SEGMENT_BYTES = 8 << 10


class DataDirectory:
    """An open, locked data directory and its recorded identity."""

    def __init__(self, fs: FileSystem, path: Path, identity: Identity, lock: File) -> None:
        self.path = path
        self.wal_path = path / WAL
        self.snapshots_path = path / SNAPSHOTS
        self.identity = identity
        self.fs = fs
        self._lock = lock

    @classmethod
    def open(
        cls,
        fs: FileSystem,
        path: Path,
        *,
        node_id: str,
        address: str,
        cluster_id: str,
        members: Sequence[str],
        uid: str,
        segment_bytes: int = SEGMENT_BYTES,
    ) -> DataDirectory:
        """Create or open the directory, lock it, and check that it belongs to this node.

        ``cluster_id``, ``members`` and ``uid`` apply only to a new directory; afterwards the
        recorded values are used. Raises DataDirectoryError, or CorruptLog if there is a damaged log
        without an identity.
        """
        given = Identity(FORMAT_VERSION, node_id, address, uid, cluster_id, tuple(members))
        with _explain_errors(path):
            make_directories(fs, path)
            lock = lock_directory(fs, path)
            try:
                return cls(fs, path, _settle(fs, path, given, segment_bytes), lock)
            except BaseException:
                lock.close()
                raise

    def adopt(self, member_id: str, cluster_id: str) -> None:
        """Record the member ID and cluster ID that this node was assigned when it joined.

        The log must have no entries. The term and vote are kept. Raises DataDirectoryError.
        """
        if address_of(NodeId(member_id)) != address_of(NodeId(self.identity.member_id)):
            raise DataDirectoryError(
                f"{self.path} belongs to {self.identity.member_id}, it cannot become {member_id}"
            )
        with _explain_errors(self.path):
            if recover(self.fs, self.wal_path).entries:
                raise DataDirectoryError(
                    f"{self.path} already has a log, so it cannot be used for {member_id} in "
                    f"cluster {cluster_id}. Give a node that joins a new DATA_DIR."
                )
            identity = replace(
                self.identity, member_id=member_id, cluster_id=cluster_id, members=()
            )
            write_identity(self.fs, self.path, identity)
        self.identity = identity

    def reinitialize(
        self,
        member_id: str,
        uid: str,
        *,
        segment_bytes: int = SEGMENT_BYTES,
        is_repair: bool = False,
    ) -> Path:
        """Archive the data of a removed member, and start empty as the new member ``member_id``.

        This is for a node that was removed from the cluster and whose address was added again. The
        old member ID is never reused, so its votes and entries are no longer needed (thesis §3.8).
        Like an empty directory, the result may take the ID of a learner that has never voted.

        The old data stays in ``former-<member>``, a complete data directory, until the next archive
        replaces it. With ``is_repair`` it stays in ``damaged-<member>`` permanently. Return
        that path. Raises DataDirectoryError.
        """
        fs, path, former = self.fs, self.path, self.identity.member_id
        # A member id recurs after a restore, or if an old image returns.
        names = (f"{former}.{number}" if number > 1 else former for number in count(1))
        archives = (PendingArchive(name, is_repair=is_repair) for name in names)
        new = replace(
            self.identity, member_id=member_id, uid=uid, members=(), has_marked_parts=False
        )
        with _explain_errors(path):
            putting_aside = next(a for a in archives if not fs.exists(archive_path(path, a) / WAL))
            archive = archive_path(path, putting_aside)
            make_directory_synced(fs, archive)
            write_identity(fs, archive, self.identity)
            pending = replace(new, putting_aside=putting_aside)
            write_identity(fs, path, pending)
            self.identity = finish_reinitialize(fs, path, pending, segment_bytes=segment_bytes)
        return archive

    def record_repair(self, reason: str, now_s: float) -> None:
        """Count a repair that is about to begin, at Unix time ``now_s``. Raises as ``open``."""
        with _explain_errors(self.path):
            record_repair(self.fs, self.path, self.identity.member_id, reason, now_s)

    def use_level(self, level: int) -> None:
        """Durably record that the directory may hold data of this format level.

        Releases that do not support the level will refuse to open it. Raises ``OSError``.
        """
        version = format_at(level)
        if version > self.identity.format_version:
            identity = replace(self.identity, format_version=version)
            write_identity(self.fs, self.path, identity)
            self.identity = identity

    def mark_parts(self) -> list[str]:
        """Tie the log and the snapshots to this directory. Return a warning if that fails.

        A full disk must not keep a node from starting, and the next start tries again.
        """
        try:
            self.identity = mark_parts(self.fs, self.path, self.identity)
        except OSError as error:
            risk = "another directory's log or snapshots may be mistaken for this one's"
            return [f"{describe_error(error, self.path)}. Until a restart can write it, {risk}."]
        return []

    def is_in_place(self) -> bool:
        """Return whether the path still leads to this directory. Raises ``OSError``."""
        return self._lock.is_at(self.path / LOCK)

    def is_replaced(self) -> bool:
        """Return whether the path now leads to another data directory. Raises ``OSError``."""
        return self.fs.exists(self.path / IDENTITY) and not self.is_in_place()

    def close(self) -> None:
        """Release the lock on the data directory."""
        self._lock.close()


def open_scratch_directory(fs: FileSystem, path: Path, identity: Identity) -> DataDirectory:
    """Open an empty data directory for a node whose own is damaged. Nothing is stored in it."""
    return DataDirectory.open(
        fs,
        path,
        node_id=identity.node_id,
        address=address_of(NodeId(identity.member_id)),
        cluster_id=identity.cluster_id,
        members=(),
        uid=identity.uid,
        segment_bytes=_SCRATCH_SEGMENT_BYTES,
    )


def make_directories(fs: FileSystem, path: Path) -> None:
    """Create a directory and its parents durably.

    Existing directories are synced too, because an earlier process may have died before syncing
    them. Errors from those syncs are ignored, since this process may lack access to an ancestor.
    """
    if path.parent == path:
        return
    make_directories(fs, path.parent)
    if fs.exists(path):
        with suppress(OSError):
            fs.sync_directory(path.parent)
    else:
        make_directory_synced(fs, path)


def _settle(fs: FileSystem, path: Path, given: Identity, segment_bytes: int) -> Identity:
    """Return the data directory's verified identity, or record ``given`` on the first start.

    Also finishes an interrupted reinitialization or recovery.
    """
    remove_leftover(fs, path)
    if not fs.exists(path / IDENTITY):
        _prepare_log(fs, path, segment_bytes)
        write_identity(fs, path, given)
        return given
    recorded = read_identity(fs, path)
    if recorded.node_id != given.node_id:
        raise DataDirectoryError(
            f"{path} belongs to node {recorded.node_id!r}, but this node is {given.node_id!r}. "
            "Set SELF_ID back, or give this node its own DATA_DIR."
        )
    check_not_restoring(path, recorded)
    _check_address(path, address_of(NodeId(recorded.member_id)), given)
    if recorded.putting_aside is not None:
        return finish_reinitialize(fs, path, recorded, segment_bytes=segment_bytes)
    if recorded.rescue is not None:
        raise DataDirectoryError(f"{path}: {UNFINISHED_RECOVERY}")
    return recorded


def _prepare_log(fs: FileSystem, path: Path, segment_bytes: int) -> None:
    """Create the empty WAL of a new data directory.

    It is created before the identity file, so an identity without a WAL proves data loss.
    """
    wal = path / WAL
    if data_files(fs, wal) and not is_empty(DryRun(fs), wal):
        raise DataDirectoryError(
            f"{path} holds a log, but {IDENTITY} is missing, so its owner is unknown. "
            "Restore that file, or choose another DATA_DIR."
        )
    remove_unused_marks(fs, path)
    make_directory_synced(fs, wal)
    create_log(fs, wal, segment_bytes=segment_bytes)


def _check_address(path: Path, address: str, given: Identity) -> None:
    if given.member_id != address:
        raise DataDirectoryError(
            f"{path} belongs to the member at {address}, but SELF_ADDRESS is "
            f"{given.member_id}. A member keeps its address: set it back. To move a node, run "
            "`etcdctl member update` and set LISTEN_ADDRESS, or "
            "add it at its new address with a new DATA_DIR and promote it, then remove this member."
            " Both need a quorum. If too few members can keep their addresses, stop all nodes, and "
            "find the one for which `kvorum snapshot status DATA_DIR` shows the highest term and "
            "then the highest index. There, run `kvorum snapshot save FILE --from DATA_DIR`. Then "
            "run `kvorum snapshot restore FILE --replace` with the new settings, and follow its "
            "instructions for the other nodes."
        )


@contextmanager
def _explain_errors(path: Path) -> Iterator[None]:
    """Convert an OSError to a DataDirectoryError that says what to do."""
    try:
        yield
    except OSError as cause:
        match cause:
            case PermissionError():
                advice = "Give this process's user write permission"
            case NotADirectoryError() | FileExistsError():
                advice = "It, or one of its parents, is a file. Remove that file"
            case _:
                advice = "Repair it"
        raise DataDirectoryError(
            f"{path} cannot be the data directory: {cause.filename or path}: {cause.strerror}. "
            f"{advice}, or choose another DATA_DIR."
        ) from cause


# --- Restoring a backup -------------------------------------------------------------------

_IGNORED_NAMES = frozenset({LOCK, IDENTITY + TEMPORARY_SUFFIX, LOST_AND_FOUND})
"""A directory with only these names is empty."""


def restore_directory(
    fs: FileSystem,
    path: Path,
    identity: Identity,
    head: Head,
    blocks: Iterable[bytes],
    *,
    segment_bytes: int = SEGMENT_BYTES,
) -> Snapshot:
    """Create the data directory of a new cluster's member from the blocks of a backup.

    ``path`` must be missing, empty, or left by an interrupted restore. The new log records the
    snapshot as its base, so recovery detects it if the snapshot is lost. Raises DataDirectoryError.
    """
    try:
        check_empty(fs, path)
        make_directories(fs, path)
        with closing(lock_directory(fs, path)):
            check_empty(fs, path)  # Another process may have filled it before this one locked it.
            write_identity(fs, path, replace(identity, restoring=True))
            for directory in (path / SNAPSHOTS, path / WAL):
                make_empty(fs, directory)
            files = SnapshotFiles(fs, path / SNAPSHOTS, head.cluster_id)
            snapshot = files.write(head, blocks)
            create_log(fs, path / WAL, segment_bytes=segment_bytes)
            recovered = recover(fs, path / WAL, snapshot.last)
            assert recovered.void, "an empty log does not continue a snapshot"
            continue_log(fs, recovered, segment_bytes=segment_bytes).close()
            mark_parts(fs, path, replace(identity, has_marked_parts=False))  # Ends ``restoring``.
            return snapshot
    except OSError as cause:
        raise DataDirectoryError(
            f"{cause.filename or path}: {cause.strerror}. Fix the error, then restore again."
        ) from cause


def check_empty(fs: FileSystem, path: Path) -> None:
    """Raise DataDirectoryError unless ``path`` is missing, empty or an unfinished restore."""
    if not fs.exists(path):
        return
    names = set(fs.names(path))
    mount_points = {part for part in names & {WAL, SNAPSHOTS} if not data_files(fs, path / part)}
    occupants = sorted(names - _IGNORED_NAMES - mount_points)
    identity = read_identity(fs, path) if IDENTITY in occupants else None
    if not occupants or (identity is not None and identity.restoring):
        return
    raise DataDirectoryError(
        f"{path} is not empty: it contains {occupants[0]}. To replace a stopped node's data and "
        "keep the old data, add --replace. Or restore into another directory with --data-dir."
    )


# --- Loading the snapshot and the log -----------------------------------------------------


type Load[T] = Callable[[Snapshot, AsyncIterator[bytes]], Awaitable[T]]
"""A function that builds a state from a snapshot's blocks.

It must read all of them, or the result is unverified. It may raise SnapshotDamaged for content that
it cannot decode.
"""


class Storage[T](Struct, frozen=True):
    """A node's recovered log and snapshots, ready for use.

    ``state`` was loaded from ``snapshot``; both are None if there is no snapshot.
    ``recovered.entries`` are the log entries after it.
    """

    log: Wal
    snapshots: Snapshots
    files: StoredFiles
    snapshot: Snapshot | None
    state: T | None
    recovered: Recovered
    warnings: list[str]

    async def close(self) -> None:
        """Finish the queued work and close the files. The caller closes the workers."""
        await self.log.close()
        await self.snapshots.close()


async def open_storage[T](
    fs: FileSystem,
    directory: DataDirectory,
    load: Load[T],
    *,
    log_worker: Worker,
    snapshot_worker: Worker,
    segment_bytes: int = SEGMENT_BYTES,
    observe: Observe = ignore,
    reclaimer: SpaceReclaimer | None = None,
) -> Storage[T]:
    """Load the newest valid snapshot and recover the log that follows it.

    A damaged snapshot is skipped with a warning if the log reaches back to the older one. With
    ``reclaimer``, snapshots that are being written, received or downloaded are dropped when the
    log needs their disk space; this requires a thread for each worker.

    Raises DataDirectoryError or its subclass CorruptLog.
    """
    try:
        check_parts(fs, directory.path, directory.identity)
        snapshots = open_snapshots(
            fs,
            directory.snapshots_path,
            snapshot_worker,
            directory.identity.cluster_id,
            reclaimer=reclaimer,
            on_install=partial(mark_install, fs, directory.wal_path),
        )
        snapshot, state, damage = await _load_newest(snapshots, load)
        base = ORIGIN if snapshot is None else snapshot.last
        try:
            log, recovered = open_log(
                fs,
                directory.wal_path,
                log_worker,
                base=base,
                segment_bytes=segment_bytes,
                observe=observe,
                use_level=directory.use_level,
                free_space=ignore if reclaimer is None else reclaimer.reclaim,
            )
        except CorruptLog as corrupt:
            raise with_damage(corrupt, damage) from corrupt
        try:
            await snapshots.remove_stale_files()
        except BaseException:
            await log.close()
            raise
    except ForeignFile as foreign:
        raise DataDirectoryError(
            f"{foreign}. Move that file away, or choose another DATA_DIR."
        ) from foreign
    except OSError as error:
        raise DataDirectoryError(
            f"the data in {directory.path} cannot be opened: {error.strerror} "
            f"({error.filename or directory.path}). Fix the error or, if a majority of the "
            "members is healthy, keep the directory and start with an empty one to replace this "
            "member."
        ) from error
    warnings = [*damage, *recovered.warnings, *directory.mark_parts()]
    files = StoredFiles(
        fs,
        directory.path,
        log,
        snapshots,
        snapshot_worker,
        is_replaced=directory.is_replaced,
        end_of_copy=OwnCopy(fs, directory.path, directory.identity).end,
    )
    return Storage(log, snapshots, files, snapshot, state, recovered, warnings)


async def _load_newest[T](
    snapshots: Snapshots, load: Load[T]
) -> tuple[Snapshot | None, T | None, list[str]]:
    """Load the newest usable snapshot. Return it, its state, and warnings about damaged ones."""
    damage = list(snapshots.warnings)
    while (snapshot := snapshots.newest) is not None:
        try:
            async with aclosing(snapshots.load(snapshot)) as blocks:
                return snapshot, await load(snapshot, blocks), damage
        except (SnapshotDamaged, OSError) as error:
            if isinstance(error, OSError) and not is_damage(error):
                raise
            await snapshots.mark_corrupt(snapshot)
            next_best = "the previous snapshot" if snapshots.newest else "the log alone"
            damage.append(f"{error}. Falling back to {next_best}.")
    return None, None, damage
