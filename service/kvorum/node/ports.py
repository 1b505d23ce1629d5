"""The interfaces through which a node reaches the disk, the network and the clock.

The process and the simulator each implement them.
"""

from asyncio import Future
from collections.abc import AsyncGenerator, Callable, Sequence
from typing import Protocol

from msgspec import Struct

from kvorum.errors import CorruptLog
from kvorum.mvcc.state_machine import StateMachine
from kvorum.raft.membership import EMPTY_MEMBERSHIP, Membership
from kvorum.raft.messages import Message, Snapshot
from kvorum.raft.types import ORIGIN, Entry, EntryId, HardState, Index, NodeId


class LogStore(Protocol):
    """Durable storage for the Raft log and hard state, implemented by ``storage.Wal``."""

    def append(
        self, hard_state: HardState | None, entries: Sequence[Entry], base: EntryId | None = None
    ) -> Future[None]:
        """Write log entries and the hard state to disk. The future completes when they are durable.

        ``base`` means that a snapshot ending there was installed: everything stored earlier is
        void, and ``entries`` follow it directly. Entries that start at or below the last stored
        index replace the stored ones from there on.

        The caller must wait for one append before it starts the next. After a failure the process
        must exit, because the page cache may have dropped the unwritten data.
        """

    def release(self, index: Index) -> Future[None]:
        """Delete the log storage that holds only entries up to ``index``."""

    def use_level(self, level: int) -> Future[None]:
        """Declare that later writes may use format level ``level``.

        The data directory records this before any further write, so that older releases reject it.
        """


class SnapshotSink(Protocol):
    """A snapshot that is being written. It is invisible until ``finish`` completes."""

    def write(self, block: bytes) -> Future[None]:
        """Append one block to the snapshot. Await it before the next. Fails with ``OSError``."""

    def finish(self) -> Future[Snapshot]:
        """Make the snapshot durable, and delete all but the two newest snapshots."""

    def abort(self) -> Future[None]:
        """Delete the partly written snapshot. This does nothing after ``finish`` has completed."""


class SnapshotStore(Protocol):
    """Storage for snapshots. Its futures fail with ``OSError`` or ``SnapshotDamaged``.

    A snapshot is written and loaded as a sequence of blocks, and sent to peers as the bytes of its
    file.
    """

    @property
    def newest(self) -> Snapshot | None: ...

    @property
    def oldest(self) -> Snapshot | None:
        """The older of the two retained snapshots, back to which the log must reach.

        It is None while there are fewer than two; no log entries may be released then.
        """

    def create(self, last: EntryId, membership: Membership, *, keep: bool = True) -> SnapshotSink:
        """Start writing a snapshot that ends at entry ``last``. Only one may be open.

        The disk is not touched before the first block. With ``keep=False`` the snapshot is
        temporary, as for a backup: ``finish`` verifies it, and ``release_snapshot`` deletes it.
        """

    def create_in_memory(self, last: EntryId, membership: Membership) -> SnapshotSink:
        """Start a temporary snapshot that needs no disk. It fails if memory is short."""

    def load(self, snapshot: Snapshot) -> AsyncGenerator[bytes]:
        """Yield the blocks of a retained or completely received snapshot, in order.

        The data is verified only once the iteration has ended. A snapshot that raises
        ``SnapshotDamaged`` is dropped from the store.
        """

    def check(self, snapshot: Snapshot) -> Future[None]:
        """Verify a snapshot before sending it, and keep it readable until ``release_snapshot``.

        Each successful check needs its own release. Fails with ``SnapshotDamaged`` if the file
        is corrupt, or with ``OSError``, which is ENOSPC if the log urgently needs the space.
        """

    def read(self, snapshot: Snapshot, offset: int, size_bytes: int) -> Future[bytes]:
        """Read a byte range of a snapshot file that ``check`` opened, even if it was superseded.

        Fails if the file had to be removed to make space for the log.
        """

    def release_snapshot(self, snapshot: Snapshot) -> None:
        """Release a snapshot file that ``check`` kept readable, so that it can be deleted."""

    def received(self, snapshot: Snapshot) -> Future[int]:
        """Return the bytes stored of an incoming snapshot; after a restart, the valid ones."""

    def receive(self, snapshot: Snapshot, offset: int, data: bytes) -> Future[int]:
        """Store a chunk of an incoming snapshot, and return the total bytes received so far.

        The chunk is ignored unless ``offset`` continues those bytes. Only one snapshot is received
        at a time; the first bytes of another one discard it.
        """

    def complete(self, snapshot: Snapshot) -> Future[None]:
        """Sync and verify a fully received snapshot, so that it can be loaded.

        On ``SnapshotDamaged`` or ``OSError``, the received bytes are discarded.
        """

    def adopt(self, snapshot: Snapshot) -> Future[bool]:
        """Durably retain a received snapshot that was loaded, and delete all but the two newest.

        Return False if it is gone, because this node took a newer one or the log needed the space.
        """

    def discard(self, snapshot: Snapshot) -> Future[None]:
        """Delete the received bytes of a snapshot that is no longer needed."""

    def mark_corrupt(self, snapshot: Snapshot) -> Future[None]:
        """Drop a snapshot that turned out to be corrupt."""


class DataFiles(Protocol):
    """The verification and repair of the files in the data directory."""

    def is_in_place(self) -> Future[bool]:
        """Check that the directory has not been deleted, replaced or unmounted.

        Raises ``OSError`` if that is unknown, or ``KvorumError`` if the log has failed.
        """

    def is_replaced(self) -> Future[bool]:
        """Check whether another data directory is at the path. Raises ``OSError``."""

    def end_of_copy(self) -> Future[EntryId | None]:
        """Read the last entry at the path, if it has a copy of this data. Raises ``OSError``."""

    def is_snapshot_missing(self) -> Future[bool]:
        """Check whether the newest snapshot has been deleted, or cannot be reached."""

    def scrub(self) -> AsyncGenerator[Sequence[Entry]]:
        """Reread and verify the snapshots and the log, yielding the entries of each short step.

        Raises ``SnapshotDamaged`` after dropping that snapshot from the store, ``CorruptLog``, or
        ``OSError`` for a failure that does not indicate damage.
        """

    def has_all_entries(self) -> bool:
        """Return whether the log reaches back to the newest snapshot that is still in use."""

    async def retire_segment(self, damage: CorruptLog) -> Index | None:
        """Stop writing to a damaged part of the log, and store the hard state after it.

        Return the index up to which the log must be released to remove the damage, or None if the
        directory is lost. Raises ``OSError`` if the log is unchanged, or else ``KvorumError``.
        """


class OutdatedMark(Struct, frozen=True, omit_defaults=True):
    """A record that a member's directory is an old copy, or holds writes that the cluster lost."""

    member_id: str
    reason: str
    has_lost_writes: bool = False


class Repair(Struct, frozen=True, omit_defaults=True):
    """The last of ``count`` repairs, at the Unix time ``time_s``. ``age_s`` is not stored."""

    count: int = 0
    time_s: float = 0.0
    member_id: str = ""
    reason: str = ""
    age_s: float = 0.0


class RepairStore(Protocol):
    """What the data directory records about its own defects and repairs.

    The attributes are read at start-up. The futures fail with ``OSError``.
    """

    damage: str  # why the log could not be recovered, or ""
    lacks_own_files: bool  # the log is missing, or a part belongs to another directory
    outdated: OutdatedMark | None
    wrong_at: Index | None  # the log index at which the state differed from the majority's

    def last_repair(self) -> Repair | None: ...

    def mark_outdated(self, mark: OutdatedMark | None) -> Future[None]:
        """Durably record a mark, or remove it with None."""

    def mark_diverged(self, wrong_at: Index | None) -> Future[None]:
        """Durably record a divergence, or clear that record with None."""

    def why_blocked(self) -> str:
        """Return why this node must not be repaired now, or "" if it may be."""


class Peers(Protocol):
    """The network connections to the other members."""

    def send(self, messages: Sequence[Message]) -> None:
        """Queue messages for their recipients.

        This never blocks or raises. Messages that do not fit are dropped, and Raft resends them.
        """

    def set_members(self, index: Index, members: Sequence[NodeId]) -> None:
        """Connect to ``members``, the membership in effect since log index ``index``."""

    def level_max_of(self, member: NodeId) -> int:
        """Return the newest format level that a member supports, or 0 if it is disconnected."""

    def release_of(self, member: NodeId) -> str:
        """Return a member's kvorum version, or "" if it never connected or is simulated.

        Status notes go only to members with a version, which keeps them out of simulations.
        """


class Clock(Protocol):
    """A monotonic clock. No decision of a node depends on the wall clock."""

    @property
    def monotonic_s(self) -> Callable[[], float]: ...


class MemoryUse(Struct, frozen=True):
    """The memory that a cgroup uses and cannot reclaim, and its limit."""

    used_bytes: int
    limit_bytes: int

    @property
    def free_bytes(self) -> int:
        return self.limit_bytes - self.used_bytes

    @property
    def share(self) -> float:
        return self.used_bytes / self.limit_bytes


class HostSample(Struct, frozen=True, kw_only=True):
    """Facts about the host and the process for status reports. None means unknown.

    ``sync_ms`` is the recent duration of a log sync. ``url`` is this node's public URL, or "" if
    none is configured. ``machine`` and ``zone`` are "" if they are unknown.
    ``restore_notice`` is what the status says about the restore that created this node's data.
    ``has_dropped_log`` means that this process found a log that ended before the snapshot.
    """

    release: str = ""
    url: str = ""
    machine: str = ""
    zone: str = ""
    sync_ms: float | None = None
    memory_bytes: int | None = None
    disk_free_bytes: int | None = None
    disk_size_bytes: int | None = None
    restore_notice: str = ""
    has_dropped_log: bool = False


# --- Initial state --------------------------------------------------------------------


class Origin(Struct, frozen=True):
    """The recovered state from which a member starts.

    ``machine`` has applied the log up to ``base``, ``membership`` is the one in effect there, and
    ``entries`` follow it.
    """

    membership: Membership
    machine: StateMachine
    hard_state: HardState = HardState()
    entries: Sequence[Entry] = ()
    base: EntryId = ORIGIN


def origin_of(
    first_members: Sequence[str],
    snapshot: Snapshot | None,
    machine: StateMachine | None,
    hard_state: HardState,
    entries: Sequence[Entry],
) -> Origin:
    """Build a member's starting state from the snapshot and log that were recovered from disk.

    ``machine`` was loaded from ``snapshot``; both are None if there is no snapshot. Only then is
    ``first_members`` used: the founding members, or none for a node that joins an existing cluster.
    """
    if snapshot is not None and machine is not None:
        return Origin(snapshot.membership, machine, hard_state, entries, snapshot.last)
    bootstrap = Membership(tuple(map(NodeId, first_members))) if first_members else EMPTY_MEMBERSHIP
    return Origin(bootstrap, StateMachine(), hard_state, entries)
