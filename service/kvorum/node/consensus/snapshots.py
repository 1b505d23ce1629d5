"""Taking, sending and installing snapshots (thesis §5.1, §5.3), and creating backups.

To take a snapshot, the state machine is frozen at one entry and serialized in blocks of about a
millisecond each. The node keeps serving meanwhile, and copies data before it changes. Once the file
is durable, the core can drop the entries that it covers. The log on disk is trimmed only up to the
older of the two retained snapshots.

A leader sends its snapshot in InstallSnapshot chunks to a follower that needs trimmed entries. The
follower stores them, loads a second state machine, and installs it in one step.

The state is verified against its hash as it is serialized. If it is damaged, the file is discarded
before it can replace an intact snapshot, and the node stops serving.
"""

import asyncio
import errno
import logging
from asyncio import Future
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import aclosing
from functools import partial
from math import inf
from typing import Final, Literal

from msgspec import Struct

from kvorum.errors import Rejected, SnapshotDamaged, StateDamaged, Stopped
from kvorum.mvcc.changes import encode_batch
from kvorum.mvcc.format_level import decode_level
from kvorum.mvcc.history.event_history import NOT_HELD
from kvorum.mvcc.restore import Restore
from kvorum.mvcc.snapshot import FrozenState
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.consensus.context import NodeContext
from kvorum.node.ports import Clock, SnapshotSink, SnapshotStore
from kvorum.node.restrictions import Cause
from kvorum.raft.core import Core
from kvorum.raft.membership import Membership
from kvorum.raft.messages import ChunkWanted, InstallSnapshot, InstallSnapshotResponse, Snapshot
from kvorum.raft.types import EntryId, Index, NodeId, Role
from kvorum.util.logs import Throttle

_log = logging.getLogger("kvorum.node")

RETRY_S = 30.0
"""The delay before retrying after a snapshot could not be written or read."""
QUIET_S: Final = 10.0
"""A node is idle if it applies fewer than ``QUIET_ENTRIES`` entries in this time."""
QUIET_ENTRIES: Final = 20
EARLY_SHARE: Final = 4
"""An idle node takes a snapshot once the log reaches 1/``EARLY_SHARE`` of the usual size."""
STAGGER_MIN: Final = 0.75
"""The voters' size limits are spread between this part of a large store's size and all of it."""
OUTCOME_BYTES: Final = 64
"""The approximate size of one command's outcome in a snapshot."""
SHARE: Final = 8
"""Serialization uses at most 1/``SHARE`` of a busy event loop's time."""
IDLE_S: Final = 200e-6
"""The event loop counts as idle if one iteration takes less than this."""


class StateLock(asyncio.Lock):
    """The lock that is held while a frozen state is read or an old state is freed.

    ``is_wanted`` is set while a task waits for it. ``verified`` counts the snapshots and backups
    that its holders have completed, each of which has verified the current data.
    """

    def __init__(self) -> None:
        super().__init__()
        self.is_wanted = asyncio.Event()
        self.verified = 0
        self._waiting = 0

    async def acquire(self) -> Literal[True]:
        self._waiting += 1
        self.is_wanted.set()
        try:
            return await super().acquire()
        finally:
            self._waiting -= 1
            if not self._waiting:
                self.is_wanted.clear()


type OnDamage = Callable[[StateDamaged], None]


class _Component:
    """The parts of the node that the components of this module use. ``_wake`` wakes ``run``."""

    def __init__(self, context: NodeContext) -> None:
        self._core = context.core
        self._machine = context.machine
        self._store = context.snapshots
        self._peers = context.peers
        self._clock = context.clock
        self._metrics = context.metrics.state
        self._restrictions = context.restrictions
        self._wake = asyncio.Event()

    def _failed(self, message: str, **fields: object) -> None:
        self._metrics.snapshot_failures.inc()
        _log.error(message, extra=fields)


# --- Taking snapshots -------------------------------------------------------------------------


def staggered_share(node: NodeId, voters: Sequence[NodeId]) -> float:
    """Return the part of a large store's size at which a node's log is due for a snapshot.

    After a snapshot, a node deletes old files, which can stall its log. All logs grow alike, so
    with one limit all nodes would stall at once. With different ones, a quorum hides each stall.
    The steps are geometric, because the multiples of even steps would coincide regularly.
    """
    if node not in voters:
        return 1.0
    return float(STAGGER_MIN ** (sorted(voters).index(node) / len(voters)))


class SnapshotTaker(_Component):
    """Takes a snapshot when the log has grown enough, and calls ``taken`` once it is durable.

    An idle node takes one early. That speeds up a restart, because loading a snapshot takes about a
    third as long as replaying its log.
    """

    def __init__(
        self,
        context: NodeContext,
        *,
        taken: Callable[[Snapshot], None],
        damaged: OnDamage,
        state_lock: StateLock,
    ) -> None:
        super().__init__(context)
        self._options = context.options
        self._taken = taken
        self._damaged = damaged
        self._scrub_metrics = context.metrics.scrub
        self._state_lock = state_lock
        self.log_bytes = 0  # applied since the last snapshot
        self._retry_s = 0.0  # no snapshot starts before this time
        self._last_attempted = Index(0)  # the index of the last attempt, even if it failed
        self._share = self._current_share()  # updated with each snapshot, not for each entry

    def applied(self, index: Index, size_bytes: int) -> None:
        """Add an applied entry's size to the log size, and start a snapshot if one is due."""
        self.log_bytes += size_bytes
        newest, options = self._store.newest, self._options
        entries = index - newest.last.index if newest else index
        is_long = entries >= options.snapshot_entries or self.log_bytes >= options.snapshot_bytes
        if is_long and self._is_due():
            self._wake.set()

    def restored(self) -> None:
        """Reset the count of log bytes since the last snapshot, after installing the leader's."""
        self.log_bytes = 0

    def _current_share(self) -> float:
        state = self._core.state
        return staggered_share(state.node, state.membership.voters)

    def request_snapshot(self, min_index: Index) -> None:
        """Start a snapshot now, because one that covers ``min_index`` is needed.

        If an earlier one covered it but was unusable, retry at most once per ``RETRY_S``.
        """
        if min_index <= self._last_attempted:
            now_s = self._clock.monotonic_s()
            if now_s < self._retry_s:
                return
            self._retry_s = now_s + RETRY_S
        self._wake.set()

    def _is_due(self, *, early: bool = False) -> bool:
        """Return whether a snapshot is due, because the log has reached its entry or size limit.

        The size limit is at least this node's share of the size of the state, so that a snapshot
        costs about as much as writing the log did (``EARLY_SHARE`` times that, if ``early``). After
        large deletes the limit shrinks with the state, which frees old snapshots' space sooner.
        """
        newest, machine = self._store.newest, self._machine
        covered, size_bytes = (newest.last.index, newest.size_bytes) if newest else (0, 0)
        entries = machine.applied_index - covered
        state_bytes = machine.size_bytes + machine.history_bytes
        state_bytes += machine.folder_histories.size_bytes
        state_bytes += OUTCOME_BYTES * machine.outcome_count
        bytes_max = max(self._options.snapshot_bytes, self._share * min(size_bytes, state_bytes))
        if early:
            is_due = self.log_bytes * EARLY_SHARE >= bytes_max
        else:
            is_due = entries >= self._options.snapshot_entries or self.log_bytes >= bytes_max
        return is_due and self._clock.monotonic_s() >= self._retry_s

    async def run(self) -> None:
        """Take snapshots as they become due, until cancelled."""
        while True:
            await self._until_due()
            await self.take()
            self._wake.clear()

    async def take(self) -> bool:
        """Take a snapshot now, and return whether that succeeded."""
        async with self._state_lock:
            await between_entries(self._machine)
            # The path of a lost directory may lead to other data.
            is_unsafe = self._restrictions.has(Cause.MEMORY_DAMAGED, Cause.DIRECTORY_LOST)
            # An empty node may still join another cluster, which would reject the file.
            is_empty = not self._machine.applied_index
            return not (is_unsafe or is_empty) and await self._take()

    async def _until_due(self) -> None:
        while not self._wake.is_set():
            applied_index = self._machine.applied_index
            try:
                async with asyncio.timeout(QUIET_S):
                    await self._wake.wait()
            except TimeoutError:
                is_quiet = self._machine.applied_index - applied_index < QUIET_ENTRIES
                if is_quiet and self._is_due(early=True):
                    return

    async def _take(self) -> bool:
        last = last_applied(self._core, self._machine)
        self._last_attempted = last.index
        self._share = self._current_share()
        started_s, log_bytes = self._clock.monotonic_s(), self.log_bytes
        try:
            snapshot = await self._write(last)
        except OSError as error:
            self._retry_s = self._clock.monotonic_s() + RETRY_S
            message = "cannot write a snapshot; the log is not trimmed until one succeeds"
            self._failed(message, why=str(error), retry_s=RETRY_S)
            return False
        except StateDamaged as damage:
            self._failed("discarded a snapshot of damaged data", why=str(damage))
            self._damaged(damage)
            return False
        self._state_lock.verified += 1
        self._scrub_metrics.completed("memory")
        seconds = self._clock.monotonic_s() - started_s
        self.log_bytes -= min(log_bytes, self.log_bytes)
        self._metrics.snapshot_taken(seconds, snapshot.size_bytes)
        extra = {"index": last.index, "bytes": snapshot.size_bytes, "seconds": round(seconds, 3)}
        _log.info("took a snapshot", extra=extra)
        self._taken(snapshot)
        return True

    async def _write(self, last: EntryId) -> Snapshot:
        frozen = self._machine.freeze()
        sink = self._store.create(last, self._core.membership_at(last.index))
        return await write_state(frozen, sink, self._clock)


async def between_entries(machine: StateMachine) -> None:
    """Wait until no entry is partly applied, so that the state can be frozen."""
    while machine.is_applying:  # noqa: ASYNC110 - too rare to notify after every entry
        await asyncio.sleep(0)  # The next entry may start after a single loop iteration.


def last_applied(core: Core, machine: StateMachine) -> EntryId:
    """Return the term and index of the last applied entry."""
    index = Index(machine.applied_index)
    term = core.state.log.term_at(index)
    assert term is not None, "the last entry applied is in the log or right before it"
    return EntryId(term, index)


async def write_state(frozen: FrozenState, sink: SnapshotSink, clock: Clock) -> Snapshot:
    """Write a frozen state to ``sink`` and close it. On an error, remove the partial file."""
    try:
        await write_paced(frozen.blocks(), sink, clock)
        return await sink.finish()
    except OSError, StateDamaged:
        await sink.abort()
        raise
    finally:
        frozen.close()


async def write_paced(blocks: Iterator[bytes], sink: SnapshotSink, clock: Clock) -> None:
    """Write snapshot blocks to ``sink``, using at most 1/``SHARE`` of a busy event loop's time.

    Requests take priority over the snapshot. On an idle loop there is no pause.
    """
    started_s = clock.monotonic_s()
    for block in blocks:
        made_s = clock.monotonic_s()
        await sink.write(block)
        written_s = clock.monotonic_s()
        await asyncio.sleep(0)
        now_s = clock.monotonic_s()
        if now_s - written_s > IDLE_S:
            rest_s = (made_s - started_s) * (SHARE - 1) - (now_s - made_s)
            await asyncio.sleep(max(0.0, rest_s))
        started_s = clock.monotonic_s()


# --- Sending snapshots ------------------------------------------------------------------------


class SnapshotSender(_Component):
    """Reads and sends the snapshot chunks that the leader's core requests, one per follower.

    The whole file is verified before its first chunk is sent, and again if a follower restarts a
    completed transfer. A corrupt file is not sent. ``request_snapshot`` is then called
    periodically until a replacement exists.
    """

    def __init__(self, context: NodeContext, *, request_snapshot: Callable[[Index], None]) -> None:
        super().__init__(context)
        self._chunk_bytes = context.options.snapshot_chunk_bytes
        self._request_snapshot = request_snapshot
        self._wanted: dict[NodeId, ChunkWanted] = {}
        self._reading: list[Snapshot] = []  # verified, and held open
        self._fully_sent: dict[NodeId, Snapshot] = {}  # followers that were sent the last chunk
        self._unusable: list[Snapshot] = []  # not yet withdrawn from the core

    def want(self, chunk: ChunkWanted) -> None:
        """Queue a snapshot chunk to send, replacing any queued chunk for the same follower."""
        self._wanted[chunk.to] = chunk
        self._wake.set()

    def tick(self) -> None:
        """Stop offering unreadable snapshots, request a new one if needed, and close unused files.

        Call this within a driver step.
        """
        for snapshot in self._unusable:
            self._core.withdraw(snapshot)
            self._wanted = {
                to: wanted for to, wanted in self._wanted.items() if wanted.snapshot != snapshot
            }
        self._unusable.clear()
        if self._core.lacks_snapshot:
            self._request_snapshot(self._core.state.log.base.index)
        if not self._reading:
            return
        sending = self._core.sending
        for snapshot in [snapshot for snapshot in self._reading if snapshot not in sending]:
            self._reading.remove(snapshot)
            self._store.release_snapshot(snapshot)
        self._fully_sent = {
            peer: sent for peer, sent in self._fully_sent.items() if sent in sending
        }

    async def run(self) -> None:
        """Read queued snapshot chunks from disk and send them to followers, until cancelled."""
        while True:
            await self._wake.wait()
            self._wake.clear()
            while self._wanted:
                peer = next(iter(self._wanted))
                await self._send(self._wanted.pop(peer))

    async def _send(self, chunk: ChunkWanted) -> None:
        peer, snapshot = chunk.to, chunk.snapshot
        if snapshot in self._unusable:
            return
        wanted_bytes = chunk.parts * self._chunk_bytes
        size_bytes = min(wanted_bytes, max(0, snapshot.size_bytes - chunk.offset))
        try:
            await self._verify(chunk)
            data = await self._store.read(snapshot, chunk.offset, size_bytes)
        except (OSError, SnapshotDamaged) as error:
            # ENOSPC is temporary: the log needed the space. The core asks again after a timeout.
            if not (isinstance(error, OSError) and error.errno == errno.ENOSPC):
                await self._discard(snapshot, error)
            return
        state = self._core.state
        if state.role is not Role.LEADER or state.term != chunk.term:
            return  # A former leader's chunk could reach an empty node, and give it a term.
        if chunk.offset + len(data) >= snapshot.size_bytes:
            self._fully_sent[peer] = snapshot
        self._metrics.snapshot_bytes_sent.inc(len(data))
        message = InstallSnapshot(
            to=peer,
            sender=state.node,
            term=chunk.term,
            snapshot=snapshot,
            offset=chunk.offset,
            data=data,
        )
        self._peers.send([message])

    async def _verify(self, chunk: ChunkWanted) -> None:
        """Verify a snapshot file before its first chunk, or if a follower restarts the transfer."""
        peer, snapshot = chunk.to, chunk.snapshot
        is_restart = not chunk.offset and self._fully_sent.get(peer) == snapshot
        if snapshot not in self._reading or is_restart:
            await self._store.check(snapshot)
            if snapshot in self._reading:
                self._store.release_snapshot(snapshot)  # keep one reference for all followers
            else:
                self._reading.append(snapshot)
        if is_restart:
            self._fully_sent.pop(peer, None)  # tick() may have removed it meanwhile

    async def _discard(self, snapshot: Snapshot, error: Exception) -> None:
        """Stop using a snapshot that cannot be read."""
        message = "cannot read the snapshot to send to a follower; taking a new one"
        self._failed(message, index=snapshot.last.index, why=str(error))
        self._unusable.append(snapshot)
        if snapshot in self._reading:
            self._reading.remove(snapshot)
        self._fully_sent = {
            peer: sent for peer, sent in self._fully_sent.items() if sent != snapshot
        }
        try:
            await self._store.mark_corrupt(snapshot)
        except OSError as failure:  # The whole directory may be unreadable. Memory must survive.
            _log.warning("cannot discard an unreadable snapshot", extra={"why": str(failure)})


# --- Installing snapshots ---------------------------------------------------------------------


_UPGRADE = "upgrade this node to the leader's release"
_BAD = "the leader's memory may be damaged, so move the leadership with `kvorum transfer`"


async def load_state(snapshot: Snapshot, blocks: AsyncIterator[bytes]) -> StateMachine:
    """Build a state machine from a snapshot's blocks. Raise ``SnapshotDamaged`` if invalid."""
    restore = Restore()
    async for block in blocks:
        restore.add(block)
    machine = restore.finish()
    if machine.applied_index != snapshot.last.index:
        raise SnapshotDamaged(
            f"the snapshot of entry {snapshot.last.index} holds the state of "
            f"entry {machine.applied_index}"
        )
    return machine


class SnapshotReceiver(_Component):
    """Receives a snapshot from the leader on a follower, and installs it.

    The order of the steps matters:

    1. Store and verify the chunks.
    2. Load a second state machine. An intact snapshot can be unreadable for this release, and must
       not replace the snapshots that the node restarts from.
    3. Adopt the file, so that it is durable before the log says that it starts there.
    4. Call ``install``, which switches state and log in one step, or ignores an outdated snapshot.
    5. Free the unused state gradually, since freeing a million keys at once would stall the node.

    If two states would exceed the memory limit, the node adopts the file and restarts in place.
    Recovery then loads it, as after a crash between steps 3 and 4.
    """

    def __init__(
        self,
        context: NodeContext,
        *,
        install: Callable[[Snapshot, StateMachine], Awaitable[None]],
        state_lock: StateLock,
    ) -> None:
        super().__init__(context)
        self._log = context.log
        self._level_max = context.options.level_max
        self._memory, self._restart = context.memory, context.restart
        self._install = install
        self._state_lock = state_lock
        self._unreadable: Snapshot | None = None  # intact, but this release cannot load it
        self._retry_s = 0.0  # chunks are ignored until this time
        self._disk_errors = Throttle(RETRY_S, context.clock.monotonic_s)
        self._chunk: InstallSnapshot | None = None  # the queued chunk

    def collect(self, chunk: InstallSnapshot) -> None:
        """Queue a chunk for storing. It replaces any queued one: a leader sends one at a time."""
        self._chunk = chunk
        self._wake.set()

    async def run(self) -> None:
        """Store the leader's snapshot chunks and install complete snapshots, until cancelled."""
        while True:
            await self._wake.wait()
            self._wake.clear()
            while self._chunk is not None:
                chunk, self._chunk = self._chunk, None
                await self._store_chunk(chunk)

    async def _store_chunk(self, chunk: InstallSnapshot) -> None:
        snapshot = chunk.snapshot
        if snapshot.last.index <= self._machine.applied_index:
            return  # the next heartbeat response reports our index
        if snapshot == self._unreadable:
            self._respond(chunk, snapshot.size_bytes)  # stops the leader from sending data
            return
        if self._clock.monotonic_s() < self._retry_s:
            return
        try:
            received = await self._store.received(snapshot)
            if chunk.offset == received and chunk.data:
                received = await self._store.receive(snapshot, chunk.offset, chunk.data)
            if received >= snapshot.size_bytes and await self._load_and_install(chunk):
                return
        except SnapshotDamaged as error:
            received = 0
            message = "a snapshot from the leader arrived damaged; fetching it again"
            self._failed(message, why=str(error))
        except OSError as error:
            self._metrics.snapshot_failures.inc()
            if self._disk_errors.allows():
                message = "cannot store a snapshot from the leader; the leader will retry"
                _log.error(message, extra={"why": str(error)})
            return
        self._respond(chunk, received)

    def _respond(self, chunk: InstallSnapshot, received: int) -> None:
        """Report to the leader how many bytes of the snapshot have been received."""
        state = self._core.state
        response = InstallSnapshotResponse(
            to=chunk.sender,
            sender=state.node,
            term=state.term,
            last=chunk.snapshot.last,
            checksum=chunk.snapshot.checksum,
            offset=received,
        )
        self._peers.send([response])

    async def _load_and_install(self, chunk: InstallSnapshot) -> bool:
        """Load and install a complete snapshot. Return False if this release cannot read it."""
        snapshot = chunk.snapshot
        await self._store.complete(snapshot)
        try:
            machine = await self._load(chunk)
        except MemoryError:
            if await self._store.adopt(snapshot):
                _log.warning("restarting to load the leader's snapshot within the memory limit")
                self._retry_s = inf
                self._restart()
            return True
        if machine is None:
            return False
        self._metrics.snapshots_installed.inc()
        extra = {"index": snapshot.last.index, "bytes": snapshot.size_bytes}
        _log.info("loaded a snapshot from the leader", extra=extra)
        try:
            await self._install_snapshot(snapshot, machine)
        except OSError:
            await self._free(machine)
            raise
        await self._free(machine)
        return True

    async def _install_snapshot(self, snapshot: Snapshot, machine: StateMachine) -> None:
        """Make the snapshot durable and install it, unless the log has overtaken it."""
        if snapshot.last.index <= self._core.state.log.commit:
            await self._store.discard(snapshot)  # the log has caught up meanwhile
        elif await self._store.adopt(snapshot):
            await self._install(snapshot, machine)

    async def _free(self, machine: StateMachine) -> None:
        async with self._state_lock:
            for _ in machine.drain():
                await asyncio.sleep(0)

    async def _load(self, chunk: InstallSnapshot) -> StateMachine | None:
        """Load the snapshot, or return None if it is intact but this release cannot read it."""
        snapshot = chunk.snapshot
        try:
            async with aclosing(self._blocks_that_fit(snapshot)) as blocks:
                return await load_state(snapshot, blocks)
        except SnapshotDamaged as error:
            if await self._store.received(snapshot) < snapshot.size_bytes:
                raise  # the bytes have changed since they were verified
            self._unreadable = snapshot
            self._retry_s = self._clock.monotonic_s() + RETRY_S
            self._failed(
                "a snapshot from the leader arrived intact but cannot be loaded; "
                + (_UPGRADE if self._peers.level_max_of(chunk.sender) > self._level_max else _BAD),
                leader=chunk.sender,
                index=snapshot.last.index,
                why=str(error),
                retry_s=RETRY_S,
            )
            return None

    async def _blocks_that_fit(self, snapshot: Snapshot) -> AsyncGenerator[bytes]:
        """Yield the blocks. Raise ``MemoryError`` if the rest would pass 90 % of the limit."""
        left_bytes = snapshot.size_bytes
        async with aclosing(self._store.load(snapshot)) as blocks:
            async for block in blocks:
                yield block
                if left_bytes == snapshot.size_bytes:  # It starts with the format level.
                    await self._log.use_level(decode_level(block[:1]))
                left_bytes -= len(block)
                use = self._memory()
                if use is not None and use.free_bytes - left_bytes < use.limit_bytes // 10:
                    raise MemoryError


# --- Backups ----------------------------------------------------------------------------------

_STOPPED = "this node is stopping; request the backup from another node"
HOLD_S = 10.0
"""How long a node keeps new events, despite compaction, for a continuous backup's next request."""
_HOLDS_MAX = 16


class _SharedFile(Struct, eq=False):
    """A reference-counted backup file. Its creator holds the first reference."""

    store: SnapshotStore
    snapshot: Snapshot
    readers: int = 1

    def release(self) -> None:
        self.readers -= 1
        if not self.readers:
            self.store.release_snapshot(self.snapshot)


class Backup:
    """A verified backup file that is open for reading. The caller must close it."""

    def __init__(self, file: _SharedFile, revision: int) -> None:
        self._file = file
        self._is_open = True
        self.revision = revision
        """The store's revision when the backup was requested. The file has at least that."""
        self.name = f"kvorum-{file.snapshot.last.index}.snapshot"  # suggested for the download
        self.size_bytes = file.snapshot.size_bytes

    async def read(self, offset: int, size_bytes: int) -> bytes:
        """Read bytes at ``offset``, fewer only at the end of the file. Raises ``OSError``."""
        return await self._file.store.read(self._file.snapshot, offset, size_bytes)

    def close(self) -> None:
        if self._is_open:
            self._is_open = False
            self._file.release()


class Backups(_Component):
    """Creates backups one at a time. Requests that arrive before one starts share it.

    A backup is written separately instead of reusing the latest snapshot. A snapshot includes the
    history and request outcomes, which can be much larger than the data and are not restored.
    """

    def __init__(self, context: NodeContext, *, damaged: OnDamage, state_lock: StateLock) -> None:
        super().__init__(context)
        self._damaged = damaged
        self._state_lock = state_lock
        self._waiters: list[Future[_SharedFile]] = []
        self._is_stopped = False
        self._cluster_id = context.options.cluster_id
        self._holds: list[tuple[int, asyncio.TimerHandle]] = []  # revisions, oldest first

    async def changes(
        self, after: int | None, users_index: int | None, now_ms: Callable[[], int]
    ) -> Iterator[bytes]:
        """Encode the changes after a revision, and hold later ones for the caller's next request.

        Without the hold, one large delete could compact itself and the writes just before it,
        which are the ones that a restore needs most.
        """
        machine, holds = self._machine, self._holds
        await between_entries(machine)
        start = machine.revision if after is None else after
        frames = encode_batch(
            machine, start, users_index, cluster_id=self._cluster_id, now_ms=now_ms()
        )
        self._release(holds[0][0] if len(holds) >= _HOLDS_MAX else after)
        self._hold(machine.revision)
        return frames

    def _hold(self, revision: int) -> None:
        def expire() -> None:
            self._release(revision)
            if self._machine.is_applying:  # Requests are waiting for the end of a large delete.
                self._hold(revision)

        self._holds.append((revision, asyncio.get_running_loop().call_later(HOLD_S, expire)))
        self._machine.hold_history(min(revision for revision, _ in self._holds))

    def _release(self, revision: int | None) -> None:
        """Release the oldest hold at ``revision``, if there is one."""
        holds = self._holds
        for hold in holds:
            if hold[0] == revision:
                hold[1].cancel()
                holds.remove(hold)
                break
        self._machine.hold_history(min((revision for revision, _ in holds), default=NOT_HELD))

    async def open(self) -> Backup:
        """Create a backup that contains at least everything applied so far.

        Raises ``Rejected`` if the file cannot be written, or ``Stopped`` if the node is stopping.
        """
        if self._is_stopped:
            raise Stopped(_STOPPED)
        revision = self._machine.revision
        waiter: Future[_SharedFile] = asyncio.get_running_loop().create_future()
        self._waiters.append(waiter)
        self._wake.set()
        try:
            return Backup(await waiter, revision)
        except asyncio.CancelledError:
            if waiter.done() and not waiter.cancelled() and waiter.exception() is None:
                waiter.result().release()  # it completed just as the caller was cancelled
            raise

    async def run(self) -> None:
        """Create requested backups until cancelled, then fail all pending and future requests."""
        waiters: list[Future[_SharedFile]] = []
        try:
            while True:
                await self._wake.wait()
                self._wake.clear()
                async with self._state_lock:
                    await between_entries(self._machine)
                    waiters, self._waiters = self._waiters, []  # later requests get the next backup
                    if not all(waiter.done() for waiter in waiters):
                        await self._make(waiters)
        finally:
            self._is_stopped = True
            _fail(waiters + self._waiters, Stopped(_STOPPED))

    async def _make(self, waiters: Sequence[Future[_SharedFile]]) -> None:
        try:
            snapshot = await self._write()
        except Rejected as error:
            _fail(waiters, error)
            return
        except StateDamaged as damage:
            self._damaged(damage)
            _fail(waiters, Stopped(f"this node cannot give a backup: {damage}; try another node"))
            return
        self._state_lock.verified += 1
        file = _SharedFile(self._store, snapshot)
        for waiter in waiters:
            if not waiter.done():
                file.readers += 1
                waiter.set_result(file)
        file.release()

    async def _write(self) -> Snapshot:
        """Write a backup to the disk or, failing that, to memory. Raises ``Rejected``."""
        try:
            return await self._write_to(partial(self._store.create, keep=False))
        except (OSError, SnapshotDamaged) as error:
            _log.warning("cannot write a backup to the disk, so it is held in memory: %s", error)
            reason = getattr(error, "strerror", None) or error
        await between_entries(self._machine)
        try:
            return await self._write_to(self._store.create_in_memory)
        except OSError as error:
            _log.warning("cannot hold a backup in memory: %s", error)
            raise Rejected(
                f"the node cannot write the backup to its disk: {reason}; nor can it hold it in "
                f"memory: {error.strerror}"
            ) from error

    async def _write_to(self, create: Callable[[EntryId, Membership], SnapshotSink]) -> Snapshot:
        last = last_applied(self._core, self._machine)
        sink = create(last, self._core.membership_at(last.index))
        return await write_state(self._machine.freeze(with_past=False), sink, self._clock)


def _fail(waiters: Sequence[Future[_SharedFile]], error: Exception) -> None:
    for waiter in waiters:
        if not waiter.done():
            waiter.set_exception(error)
