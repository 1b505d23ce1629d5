"""What a node needs from the outside, owned by the node: disk, network, time."""

from asyncio import Future
from collections.abc import AsyncGenerator, Sequence
from typing import Protocol

from msgspec import Struct

from kvorum.mvcc.state_machine import StateMachine
from kvorum.raft.membership import EMPTY_MEMBERSHIP, Membership
from kvorum.raft.messages import Message, Snapshot
from kvorum.raft.types import ORIGIN, Entry, EntryId, HardState, Index, NodeId

# --- ports


class LogStore(Protocol):
    """All the driver needs from disk; ``storage.Wal`` is one."""

    def append(
        self, hard_state: HardState | None, entries: Sequence[Entry], base: EntryId | None = None
    ) -> "Future[None]":
        """Write one batch; the future is done when it is durable.

        With ``base`` a snapshot that ends there was installed: all that was stored before
        is void, and ``entries`` begin right behind it.

        Entries may begin at or below the last one stored: they replace it and all
        that follow. The caller waits for one append before it starts the next. A
        failed write is final: the process must end, because the page cache may
        have dropped what it could not write.
        """
        ...

    def release(self, index: Index) -> "Future[None]":
        """Entries up to ``index`` are not needed any more: free what holds nothing else."""
        ...

    def use_level(self, level: int) -> "Future[None]":
        """What is stored from here on may be of that format level.

        Before anything else is written the data directory says so: an older release refuses it.
        """
        ...


class SnapshotSink(Protocol):
    """A snapshot being written; nothing of it is seen before ``finish`` is done."""

    def write(self, block: bytes) -> "Future[None]":
        """Append one block; wait for it before the next. Fails with ``OSError``."""
        ...

    def finish(self) -> "Future[Snapshot]":
        """Make it durable and the newest one, and drop all but the last two."""
        ...

    def abort(self) -> "Future[None]":
        """Remove what was written; nothing once ``finish`` is done."""
        ...


class SnapshotStore(Protocol):
    """Snapshots on disk. Futures fail with ``OSError`` or ``SnapshotDamaged``.

    A snapshot is a sequence of blocks; over the network it travels as the bytes of its file.
    """

    @property
    def newest(self) -> Snapshot | None: ...

    @property
    def oldest(self) -> Snapshot | None:
        """The older of the two that are kept: the log must reach back to it.

        None while there are fewer: then nothing of the log may go yet.
        """
        ...

    def create(self, last: EntryId, membership: Membership, *, keep: bool = True) -> SnapshotSink:
        """One at a time. Nothing happens on the disk before the first block.

        Without ``keep`` it is somebody else's: verified by ``finish``, gone by ``done_with``.
        """
        ...

    def load(self, snapshot: Snapshot) -> AsyncGenerator[bytes, None]:
        """Blocks of one that is kept, or complete, in order.

        Only when the last was followed by the end, all is verified. Once it raised
        ``SnapshotDamaged``, that snapshot is not known any more.
        """
        ...

    def check(self, snapshot: Snapshot) -> "Future[None]":
        """Read all of it before it is sent; from then on it can be read until ``done_with``.

        Several may read one snapshot: every check that succeeds wants its own ``done_with``.
        Fails with ``SnapshotDamaged`` if it is not what it was, and with ``OSError``: with ENOSPC
        if the log needs room just now, and cannot wait so long.
        """
        ...

    def read(self, snapshot: Snapshot, offset: int, size_bytes: int) -> "Future[bytes]":
        """Bytes of the file, to send them; works until ``done_with`` even if it is dropped.

        Fails then if the log needed the room.
        """
        ...

    def done_with(self, snapshot: Snapshot) -> None:
        """One of those who checked it reads it no more."""
        ...

    def received(self, snapshot: Snapshot) -> "Future[int]":
        """How many of its bytes are here already; after a restart, as many as are sound."""
        ...

    def receive(self, snapshot: Snapshot, offset: int, data: bytes) -> "Future[int]":
        """Store bytes that continue those here, ignore any others; how many are here then.

        Only one snapshot is received at a time: the first bytes of another one end it.
        """
        ...

    def complete(self, snapshot: Snapshot) -> "Future[None]":
        """All bytes are here: make them durable and verify them; from then on it can be loaded.

        Fails, and forgets the bytes, with ``SnapshotDamaged`` if they are not what they should be,
        and with ``OSError``.
        """
        ...

    def adopt(self, snapshot: Snapshot) -> "Future[bool]":
        """One that is complete was loaded: it gets its name durably, all but the last two go.

        False if it is gone: this node has taken a later one, or the log needed its room.
        """
        ...

    def discard(self, snapshot: Snapshot) -> "Future[None]":
        """What was received of it is not needed."""
        ...

    def distrust(self, snapshot: Snapshot) -> "Future[None]":
        """It turned out to be damaged: it is not kept any more."""
        ...


class StateMark(Protocol):
    """Remembers beyond the end of the process that this node's state is wrong."""

    @property
    def wrong_at(self) -> Index | None:
        """As the node started: the entry at which it differed from the majority's, or None."""
        ...

    def keep(self, wrong_at: Index | None) -> "Future[None]":
        """Done when that is durable; None: it is right again. Fails with ``OSError``."""
        ...


class Peers(Protocol):
    """All the driver needs from the network."""

    def send(self, messages: Sequence[Message]) -> None:
        """Queue messages to the members they name.

        Never blocks and never raises: what does not fit is dropped, Raft repeats it.
        """
        ...

    def set_members(self, index: Index, members: Sequence[NodeId]) -> None:
        """Who belongs to the cluster since the log's entry ``index``: keep links to all of them."""
        ...

    def level_max_of(self, member: NodeId) -> int:
        """Newest format level that its program knows; 0 while it is not connected."""
        ...

    def release_of(self, member: NodeId) -> str:
        """The release that it runs; "" if that is too old to say so, or it was not met yet."""
        ...


class Clock(Protocol):
    """Time from outside the core; it never jumps. Nothing in a node asks for the date."""

    def monotonic_s(self) -> float: ...


class HostSample(Struct, frozen=True, kw_only=True):
    """The machine and the program, for those who look after them; None: it is not known.

    ``sync_ms``: what making a batch of the log durable took lately. ``url``: where people reach
    this node, "" if nobody said so.
    """

    release: str = ""
    url: str = ""
    sync_ms: float | None = None
    memory_bytes: int | None = None
    disk_free_bytes: int | None = None


# --- start_state:
# Where a member starts from: the log and the state that its disk holds.


class Origin(Struct, frozen=True):
    """``entries`` follow ``base``, the last one that ``machine`` has applied.

    ``membership`` is the one in force there.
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
    """``machine`` was loaded from ``snapshot``; both are None if there is none.

    ``first_members`` formed the cluster: empty for a node that was told to join. They count only
    while there is no snapshot: from then on it holds the membership.
    """
    if snapshot is not None and machine is not None:
        return Origin(snapshot.membership, machine, hard_state, entries, snapshot.last)
    bootstrap = Membership(tuple(map(NodeId, first_members))) if first_members else EMPTY_MEMBERSHIP
    return Origin(bootstrap, StateMachine(), hard_state, entries)
