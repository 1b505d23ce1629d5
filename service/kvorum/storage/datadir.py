"""The data directory: one process, one node, one cluster."""

from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import aclosing, suppress
from pathlib import Path
from typing import Generic, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import CorruptLog, DataDirectoryError, SnapshotDamaged
from kvorum.raft.membership import address_of
from kvorum.raft.snapshot import Snapshot
from kvorum.raft.types import ORIGIN, NodeId
from kvorum.storage.fs import TEMPORARY_SUFFIX, File, FileSystem, make_durably, make_empty
from kvorum.storage.layout import (
    FORMAT_VERSION,
    IDENTITY,
    LOCK,
    SNAPSHOTS,
    WAL,
    FormerIdentity,
    Identity,
    PutAside,
    StateMark,
    format_at,
    lock_directory,
    read_identity,
    refuse_unfinished,
    remove_leftover,
    write_identity,
)
from kvorum.storage.recover_cluster import finish_rescue
from kvorum.storage.recovery import Recovered, is_empty, recover, with_damage
from kvorum.storage.segment import SEGMENT_BYTES
from kvorum.storage.snapshot_file import ForeignFile, Head
from kvorum.storage.snapshot_store import SnapshotFiles, Snapshots, open_snapshots
from kvorum.storage.wal import Observe, Wal, continue_log, create_log, ignore, no_room, open_log
from kvorum.storage.worker import Unfinished, Worker

# --- begin_anew:
# A data directory begins anew for another member; what it held is put aside.
#
# For a node that was removed from its cluster for good, and whose address was added anew: its
# former id never comes back, so nobody will ever ask for what its disk remembers under it (§3.8).
# The directory then is as an empty one is, which may take the id of a learner that never voted.
#
# What it held is kept in ``former-<member>``, a complete data directory of its own, until the next
# one takes its place. ``identity.json`` decides: until it names the new member, nothing
# has happened;
# from then on the rest is done by whoever opens the directory next, if a crash came between.

FORMER = "former-"
"""How the name of a directory begins that holds what was put aside."""

_PARTS = (WAL, SNAPSHOTS)


def begin_anew(
    fs: FileSystem, path: Path, identity: Identity, new: Identity, *, segment_bytes: int
) -> Identity:
    """``path`` becomes the directory of ``new``, with an empty log; the identity recorded then.

    The caller holds the lock. Raises DataDirectoryError, OSError.
    """
    aside = path / f"{FORMER}{identity.member_id}"
    make_durably(fs, aside)
    if fs.exists(aside / WAL):
        raise DataDirectoryError(
            f"{aside} holds data already, so those of {identity.member_id} cannot be put there. "
            "Move it away, and start this node again."
        )
    write_identity(fs, aside, identity)
    begun = replace(new, putting_aside=PutAside(identity.member_id))
    write_identity(fs, path, begun)
    return finish_begin_anew(fs, path, begun, segment_bytes=segment_bytes)


def finish_begin_anew(
    fs: FileSystem, path: Path, identity: Identity, *, segment_bytes: int
) -> Identity:
    """Carry out what ``identity.putting_aside`` says, wherever it was interrupted.

    The caller holds the lock. Raises OSError.
    """
    begun = identity.putting_aside
    assert begun is not None, "nothing was begun"
    aside = path / f"{FORMER}{begun.member_id}"
    if not begun.is_done:
        for part in _PARTS:
            _move(fs, path / part, aside / part)
        identity = replace(identity, putting_aside=replace(begun, is_done=True))
        write_identity(fs, path, identity)  # what lies in the log's place from now on is new
    make_empty(fs, path / WAL)
    create_log(fs, path / WAL, segment_bytes=segment_bytes)
    _remove_others(fs, path, aside)
    finished = replace(identity, putting_aside=None)
    write_identity(fs, path, finished)
    return finished


def _move(fs: FileSystem, here: Path, there: Path) -> None:
    """File by file, so that it can be gone on with."""
    if not fs.exists(here):
        return
    make_durably(fs, there)
    for name in fs.names(here):
        fs.rename(here / name, there / name)
    fs.sync_directory(there)
    fs.sync_directory(here)


def _remove_others(fs: FileSystem, path: Path, kept: Path) -> None:
    """What was put aside earlier: the data of one former member are kept, not of all."""
    for name in fs.names(path):
        former = path / name
        if not name.startswith(FORMER) or former == kept:
            continue
        for part in (former / WAL, former / SNAPSHOTS):
            if fs.exists(part):
                _remove_files(fs, part, fs.names(part))
                fs.remove_directory(part)
        _remove_files(fs, former, [each for each in fs.names(former) if each.startswith(IDENTITY)])
        if not fs.names(former):  # else somebody put something there, and may miss it
            fs.remove_directory(former)
    fs.sync_directory(path)


def _remove_files(fs: FileSystem, directory: Path, names: list[str]) -> None:
    for name in names:
        fs.remove(directory / name)
    fs.sync_directory(directory)


# --- data_directory

__all__ = ["DataDirectory", "Identity"]


class DataDirectory:
    """An open, locked directory. ``identity`` is the recorded one."""

    def __init__(self, fs: FileSystem, path: Path, identity: Identity, lock: File) -> None:
        self.path = path
        self.identity = identity
        self._fs = fs
        self._lock = lock

    @property
    def wal_path(self) -> Path:
        return self.path / WAL

    @property
    def snapshots_path(self) -> Path:
        return self.path / SNAPSHOTS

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
    ) -> "DataDirectory":
        """Create or open, lock, and check whose it is.

        After the first start, what is recorded counts: ``cluster_id``, ``members`` and ``uid``
        are for a new directory (``uid`` also for one that has none yet). Raises
        DataDirectoryError; CorruptLog if a log without identity is damaged.
        """
        given = Identity(FORMAT_VERSION, node_id, address, uid, cluster_id, tuple(members))
        try:
            make_directories(fs, path)
            lock = lock_directory(fs, path)
            try:
                return cls(fs, path, _settle(fs, path, given, segment_bytes), lock)
            except BaseException:
                lock.close()
                raise
        except OSError as cause:
            raise _unusable(path, cause) from cause

    def adopt(self, member_id: str, cluster_id: str) -> None:
        """The cluster that this node joins has given it an id.

        Only for a node whose log is empty; term and vote stay. Raises DataDirectoryError.
        """
        if address_of(NodeId(member_id)) != address_of(NodeId(self.identity.member_id)):
            raise DataDirectoryError(
                f"{self.path} belongs to {self.identity.member_id}, it cannot become {member_id}"
            )
        try:
            if recover(self._fs, self.wal_path).entries:
                raise DataDirectoryError(
                    f"{self.path} has a log already: it cannot become that of {member_id} in "
                    f"cluster {cluster_id}. Give a node that joins a new DATA_DIR."
                )
            identity = replace(
                self.identity, member_id=member_id, cluster_id=cluster_id, members=()
            )
            write_identity(self._fs, self.path, identity)
        except OSError as cause:
            raise _unusable(self.path, cause) from cause
        self.identity = identity

    def begin_anew(self, member_id: str, uid: str, *, segment_bytes: int = SEGMENT_BYTES) -> None:
        """The member that lived here was removed for good; a new one lives at its address.

        What the former one had is put aside (:mod:`kvorum.storage.datadir`). Raises
        DataDirectoryError.
        """
        new = replace(self.identity, member_id=member_id, uid=uid, members=())
        try:
            self.identity = begin_anew(
                self._fs, self.path, self.identity, new, segment_bytes=segment_bytes
            )
        except OSError as cause:
            raise _unusable(self.path, cause) from cause

    def use_level(self, level: int) -> None:
        """From now on it may hold things of that format level: older releases refuse it.

        Durable when it returns. Raises ``OSError``.
        """
        version = format_at(level)
        if version > self.identity.format_version:
            identity = replace(self.identity, format_version=version)
            write_identity(self._fs, self.path, identity)
            self.identity = identity

    def close(self) -> None:
        """Release the lock."""
        self._lock.close()


def make_directories(fs: FileSystem, path: Path) -> None:
    """The directory and its parents, durably.

    Whoever made one that exists may have been killed before its name was durable. Above it may be
    what this process may not sync: that keeps no node from starting.
    """
    if path.parent == path:
        return
    make_directories(fs, path.parent)
    if fs.exists(path):
        with suppress(OSError):
            fs.sync_directory(path.parent)
    else:
        fs.make_directory(path)
        fs.sync_directory(path.parent)


def _settle(fs: FileSystem, path: Path, given: Identity, segment_bytes: int) -> Identity:
    """The recorded identity, after checking it; on the first start, record it."""
    remove_leftover(fs, path)
    if not fs.exists(path / IDENTITY):
        _prepare_log(fs, path, segment_bytes)
        write_identity(fs, path, given)
        return given
    recorded = read_identity(fs, path)
    _check_node(path, recorded.node_id, given)
    if isinstance(recorded, FormerIdentity):
        _check_address(path, recorded.members, given)
        upgraded = replace(given, cluster_id=recorded.cluster_id, members=recorded.members)
        write_identity(fs, path, upgraded)
        return upgraded
    refuse_unfinished(path, recorded)
    _check_address(path, (address_of(NodeId(recorded.member_id)),), given)
    if recorded.putting_aside is not None:
        return finish_begin_anew(fs, path, recorded, segment_bytes=segment_bytes)
    if recorded.rescue is None:
        return recorded
    try:
        return finish_rescue(fs, path, recorded, segment_bytes=segment_bytes)
    except SnapshotDamaged as damage:
        raise DataDirectoryError(
            f"a rescue that was begun cannot be finished: {damage}"
        ) from damage


def _prepare_log(fs: FileSystem, path: Path, segment_bytes: int) -> None:
    """A log before an identity: so an identity without a log means that it was lost."""
    wal = path / WAL
    make_durably(fs, wal)
    if not [name for name in fs.names(wal) if not name.endswith(TEMPORARY_SUFFIX)]:
        create_log(fs, wal, segment_bytes=segment_bytes)
    elif not is_empty(fs, wal):
        raise DataDirectoryError(
            f"{path} holds a log, but {IDENTITY} is missing, so that nobody knows whose it is. "
            "Restore that file, or choose another DATA_DIR."
        )


def _check_node(path: Path, recorded: str, given: Identity) -> None:
    if recorded != given.node_id:
        raise DataDirectoryError(
            f"{path} belongs to node {recorded!r}, but this node is {given.node_id!r}. "
            "Set SELF_ID back, or give this node its own DATA_DIR."
        )


def _check_address(path: Path, possible: Sequence[str], given: Identity) -> None:
    if given.member_id not in possible:
        raise DataDirectoryError(
            f"{path} belongs to the member at {' or '.join(possible)}, but SELF_ADDRESS is "
            f"{given.member_id}. A member keeps its address: set it back. To move a node, "
            "add it at its new address with a new DATA_DIR and promote it, then remove this member."
            " If it is alone and others cannot reach its old address, save a backup of it, and "
            "restore that into a new DATA_DIR on every node of the new cluster before any starts."
        )


def _unusable(path: Path, cause: OSError) -> DataDirectoryError:
    match cause:
        case PermissionError():
            advice = "Give the user of this process the right to write there"
        case NotADirectoryError() | FileExistsError():
            advice = "It, or one of its parents, is a file. Remove that"
        case _:
            advice = "Repair it"
    where = cause.filename or path
    return DataDirectoryError(
        f"{path} cannot be the data directory: {where}: {cause.strerror}. "
        f"{advice}, or choose another DATA_DIR."
    )


# --- from_backup:
# The data directory of a member of a new cluster, made of a backup.
#
# ``identity.json`` decides, as everywhere: it is written first, saying that a restore is under way,
# so that no node starts from what a crash leaves; and last, when everything else is durable. The
# log begins behind the snapshot, and says so: should the snapshot be lost, the log refuses to be
# without it.

_NOBODYS = frozenset({LOCK, IDENTITY + TEMPORARY_SUFFIX, "lost+found"})
"""What may be in a directory that counts as empty; ext4 puts the last into every new volume."""


def restore_directory(
    fs: FileSystem,
    path: Path,
    identity: Identity,
    head: Head,
    blocks: Iterable[bytes],
    *,
    segment_bytes: int = SEGMENT_BYTES,
) -> Snapshot:
    """Make ``path`` the data directory of ``identity``, whose state at ``head`` is ``blocks``.

    The directory is missing, empty, or left by a restore that was interrupted. Raises
    DataDirectoryError.
    """
    try:
        refuse_occupied(fs, path)
        make_directories(fs, path)
        lock = lock_directory(fs, path)
        try:
            write_identity(fs, path, replace(identity, restoring=True))
            for directory in (path / SNAPSHOTS, path / WAL):
                make_empty(fs, directory)
            files = SnapshotFiles(fs, path / SNAPSHOTS, head.cluster_id)
            snapshot = files.write(head, blocks)
            _write_log(fs, path / WAL, snapshot, segment_bytes)
            write_identity(fs, path, identity)
            return snapshot
        finally:
            lock.close()
    except OSError as cause:
        raise DataDirectoryError(
            f"{cause.filename or path}: {cause.strerror}. Repair that, then restore again."
        ) from cause


def refuse_occupied(fs: FileSystem, path: Path) -> None:
    """Raises DataDirectoryError if somebody's data may be there; OSError."""
    if not fs.exists(path):
        return
    occupants = sorted(set(fs.names(path)) - _NOBODYS)
    if not occupants or _is_unfinished(fs, path):
        return
    raise DataDirectoryError(
        f"{path} is not empty, it holds {occupants[0]}: a backup is only restored into an empty "
        "directory. Move it away (do not merge it: it belongs to the former cluster), or choose "
        "another one."
    )


def _is_unfinished(fs: FileSystem, path: Path) -> bool:
    if not fs.exists(path / IDENTITY):
        return False
    identity = read_identity(fs, path)
    return isinstance(identity, Identity) and identity.restoring


def _write_log(fs: FileSystem, directory: Path, snapshot: Snapshot, segment_bytes: int) -> None:
    create_log(fs, directory, segment_bytes=segment_bytes)
    recovered = recover(fs, directory, snapshot.last)
    assert recovered.void, "an empty log does not continue a snapshot"
    continue_log(fs, recovered, segment_bytes=segment_bytes).close()


# --- open_storage:
# The whole order in which a node's data come back: snapshot, log, then leftovers go.
#
# The newest sound snapshot is loaded; the log must continue it. Nothing is removed before it is
# certain that both are good.

T = TypeVar("T")

Load = Callable[[Snapshot, AsyncIterator[bytes]], Awaitable[T]]
"""Makes a state of a snapshot's blocks. It reads them to the end, or what it made is void; it
may raise SnapshotDamaged for what it cannot read."""


class Storage(Struct, Generic[T], frozen=True):
    """Everything that a node has on its disk, ready to be continued.

    ``state`` is what was made of ``snapshot``; both are None if there is none. The log's
    ``recovered.entries`` follow it.
    """

    log: Wal
    snapshots: Snapshots
    mark: StateMark
    snapshot: Snapshot | None
    state: T | None
    recovered: Recovered
    warnings: list[str]

    async def close(self) -> None:
        """Finish what is queued; the workers belong to whoever made them."""
        await self.log.close()
        await self.snapshots.close()


async def open_storage(
    fs: FileSystem,
    directory: DataDirectory,
    load: Load[T],
    *,
    log_worker: Worker,
    snapshot_worker: Worker,
    segment_bytes: int = SEGMENT_BYTES,
    observe: Observe = ignore,
    unfinished: Unfinished | None = None,
) -> Storage[T]:
    """Load the newest sound snapshot, recover the log behind it.

    A damaged snapshot is passed over with a warning if the log reaches back to the older one. With
    ``unfinished``, which needs workers that have a thread each, snapshots that are being written,
    received or downloaded give way to the log on a full disk.
    Raises DataDirectoryError, and CorruptLog, which is one.
    """
    try:
        mark = StateMark(fs, directory.path, directory.identity.member_id, log_worker)
        snapshots = open_snapshots(
            fs,
            directory.snapshots_path,
            snapshot_worker,
            directory.identity.cluster_id,
            unfinished=unfinished,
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
                make_room=no_room if unfinished is None else unfinished.give_way,
            )
        except CorruptLog as refusal:
            raise with_damage(refusal, damage) from refusal
        try:
            await snapshots.tidy()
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
            f"({error.filename or directory.path}). Repair that; or, while a majority of the "
            "members is well, start with an empty directory: the node is replaced."
        ) from error
    warnings = [*damage, *recovered.warnings]
    return Storage(log, snapshots, mark, snapshot, state, recovered, warnings)


async def _load_newest(
    snapshots: Snapshots, load: Load[T]
) -> tuple[Snapshot | None, T | None, list[str]]:
    """The newest snapshot that can be loaded, and what was wrong with newer ones."""
    damage = list(snapshots.warnings)
    while (snapshot := snapshots.newest) is not None:
        try:
            async with aclosing(snapshots.load(snapshot)) as blocks:
                return snapshot, await load(snapshot, blocks), damage
        except (SnapshotDamaged, OSError) as error:
            await snapshots.distrust(snapshot)
            next_best = "the snapshot before it" if snapshots.newest else "the log alone"
            damage.append(f"{error}. What is left is {next_best}.")
    return None, None, damage
