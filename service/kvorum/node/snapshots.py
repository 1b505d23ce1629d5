"""Taking snapshots, so that the log need not grow for ever (§5.1).

The state machine is frozen at one entry, and while its blocks are made one by one, each in
about a millisecond, the node goes on: what changes is copied before. When the file is
durable the core may forget the entries it covers, and the disk those that the older of the
two snapshots kept covers too.
"""

import asyncio
import errno
import logging
from asyncio import Future
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import aclosing
from typing import Final

from kvorum.errors import SnapshotDamaged, Stopped
from kvorum.mvcc.restore import Restore
from kvorum.mvcc.snapshot import FrozenState
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.context import NodeContext
from kvorum.node.ports import Clock, SnapshotSink, SnapshotStore
from kvorum.raft.core import Core
from kvorum.raft.messages import ChunkWanted, InstallSnapshot, InstallSnapshotResponse, Snapshot
from kvorum.raft.types import EntryId, Index, NodeId

# --- taker

_log = logging.getLogger("kvorum.node")

RETRY_S = 30.0
"""A snapshot that could not be written, or not be read again, is tried again after so long."""
QUIET_S: Final = 10.0
"""So long little is written before a snapshot is taken early."""
QUIET_ENTRIES: Final = 20
"""Little: fewer entries than that."""
EARLY_SHARE: Final = 4
"""An early snapshot is worth its while from one part in so many of the usual log on."""
OUTCOME_BYTES: Final = 64
"""Roughly what the outcome of a command takes in a snapshot."""
SHARE: Final = 8
"""Making the blocks gets one part in so many of a busy event loop's time."""
IDLE_S: Final = 200e-6
"""An event loop that comes back within this time had little else to do."""


class SnapshotTaker:
    """``taken`` is called with each new snapshot once it is durable.

    One is due when the log has grown enough, and early when little is written any more: a state is
    loaded in a third of the time that its log takes, should the node start again.
    ``freezing`` is held while the state is read.
    """

    def __init__(
        self, context: NodeContext, *, taken: Callable[[Snapshot], None], freezing: asyncio.Lock
    ) -> None:
        self._options = context.options
        self._core = context.core
        self._machine = context.machine
        self._store = context.snapshots
        self._clock = context.clock
        self._metrics = context.metrics.state
        self._taken = taken
        self._freezing = freezing
        self._wanted = asyncio.Event()
        self._log_bytes = 0  # applied since the last snapshot
        self._retry_s = 0.0  # not before
        self._reached = Index(0)  # by the last one, written or not

    def applied(self, _index: Index, size_bytes: int) -> None:
        """Look whether the log has grown enough."""
        self._log_bytes += size_bytes
        if not self._wanted.is_set() and self._is_due():
            self._wanted.set()

    def restored(self) -> None:
        """A snapshot from the leader took the place of everything."""
        self._log_bytes = 0

    def take_another(self, reaching: Index) -> None:
        """One that reaches so far is needed: at once.

        If there was one it proved unreadable: then no two within ``RETRY_S``.
        """
        if reaching <= self._reached:
            now_s = self._clock.monotonic_s()
            if now_s < self._retry_s:
                return
            self._retry_s = now_s + RETRY_S
        self._wanted.set()

    def _is_due(self, *, early: bool = False) -> bool:
        """The log has grown enough; writing the state costs no more than the log itself did.

        Early it may cost up to ``EARLY_SHARE`` times that. Once much was deleted it costs less than
        last time, and the disk gets rid of what the last snapshots have of it.
        """
        newest, machine = self._store.newest, self._machine
        covered, size_bytes = (newest.last.index, newest.size_bytes) if newest else (0, 0)
        entries = machine.applied_index - covered
        state_bytes = machine.size_bytes + machine.history_bytes
        state_bytes += OUTCOME_BYTES * machine.outcome_count
        bytes_max = max(self._options.snapshot_bytes, min(size_bytes, state_bytes))
        if early:
            is_due = self._log_bytes * EARLY_SHARE >= bytes_max
        else:
            is_due = entries >= self._options.snapshot_entries or self._log_bytes >= bytes_max
        return is_due and self._clock.monotonic_s() >= self._retry_s

    async def run(self) -> None:
        """Until cancelled."""
        while True:
            await self._until_due()
            async with self._freezing:
                await self._take()
            self._wanted.clear()

    async def _until_due(self) -> None:
        while not self._wanted.is_set():
            applied_index = self._machine.applied_index
            try:
                async with asyncio.timeout(QUIET_S):
                    await self._wanted.wait()
            except TimeoutError:
                is_quiet = self._machine.applied_index - applied_index < QUIET_ENTRIES
                if is_quiet and self._is_due(early=True):
                    return

    async def _take(self) -> None:
        last = last_applied(self._core, self._machine)
        self._reached = last.index
        began_s, log_bytes = self._clock.monotonic_s(), self._log_bytes
        try:
            snapshot = await self._write(last)
        except OSError as error:
            self._retry_s = self._clock.monotonic_s() + RETRY_S
            self._metrics.snapshot_failures.inc()
            _log.error(
                "cannot write a snapshot; the log stays until one succeeds",
                extra={"why": str(error), "retry_s": RETRY_S},
            )
            return
        seconds = self._clock.monotonic_s() - began_s
        self._log_bytes -= min(log_bytes, self._log_bytes)
        self._metrics.snapshot_taken(seconds, snapshot.size_bytes)
        _log.info(
            "took a snapshot",
            extra={
                "index": last.index,
                "bytes": snapshot.size_bytes,
                "seconds": round(seconds, 3),
            },
        )
        self._taken(snapshot)

    async def _write(self, last: EntryId) -> Snapshot:
        frozen = self._machine.freeze()
        sink = self._store.create(last, self._core.membership_at(last.index))
        return await write_state(frozen, sink, self._clock)


def last_applied(core: Core, machine: StateMachine) -> EntryId:
    """The entry whose state it is."""
    index = Index(machine.applied_index)
    term = core.state.log.term_at(index)
    assert term is not None, "the last entry applied is in the log or right before it"
    return EntryId(term, index)


async def write_state(frozen: FrozenState, sink: SnapshotSink, clock: Clock) -> Snapshot:
    """All of it; nothing is left on the disk if that raises ``OSError``."""
    try:
        await write_paced(frozen.blocks(), sink, clock)
        return await sink.finish()
    except OSError:
        await sink.abort()
        raise
    finally:
        frozen.close()


async def write_paced(blocks: Iterator[bytes], sink: SnapshotSink, clock: Clock) -> None:
    """All blocks; making them takes at most one ``SHARE``-th of a busy event loop's time.

    A snapshot can wait longer than requests can. An idle loop goes on at once.
    """
    began_s = clock.monotonic_s()
    for block in blocks:
        made_s = clock.monotonic_s()
        await sink.write(block)
        written_s = clock.monotonic_s()
        await asyncio.sleep(0)
        now_s = clock.monotonic_s()
        if now_s - written_s > IDLE_S:
            rest_s = (made_s - began_s) * (SHARE - 1) - (now_s - made_s)
            await asyncio.sleep(max(0.0, rest_s))
        began_s = clock.monotonic_s()


# --- backup:
# The whole store as one file, while the node goes on serving.
#
# A file of its own, and not the newest snapshot: that has history and outcomes in it, which may be
# much more than the data, and which a restore forgets.

_STOPPED = "this node makes no backups any more: it is stopping; ask another one"


class _File:
    """Goes when nobody reads it any more; whoever made it is the first reader."""

    def __init__(self, store: SnapshotStore, snapshot: Snapshot) -> None:
        self.store = store
        self.snapshot = snapshot
        self._readers = 1

    def join(self) -> None:
        self._readers += 1

    def leave(self) -> None:
        self._readers -= 1
        if not self._readers:
            self.store.done_with(self.snapshot)


class Backup:
    """A verified file, to be read in pieces until it is closed."""

    def __init__(self, file: _File, revision: int) -> None:
        self._file = file
        self._is_open = True
        self.revision = revision
        """Of the store when the backup was asked for: all of that is in it."""

    @property
    def name(self) -> str:
        """For a file."""
        return f"kvorum-{self._file.snapshot.last.index}.snapshot"

    @property
    def size_bytes(self) -> int:
        return self._file.snapshot.size_bytes

    async def read(self, offset: int, size_bytes: int) -> bytes:
        """Fewer bytes only at the end. Raises ``OSError``."""
        return await self._file.store.read(self._file.snapshot, offset, size_bytes)

    def close(self) -> None:
        if self._is_open:
            self._is_open = False
            self._file.leave()


class Backups:
    """Makes one at a time; whoever asks before it is begun shares it.

    ``freezing`` is held while the state is read.
    """

    def __init__(self, context: NodeContext, *, freezing: asyncio.Lock) -> None:
        self._core = context.core
        self._machine = context.machine
        self._store = context.snapshots
        self._clock = context.clock
        self._freezing = freezing
        self._asked: list[Future[_File]] = []
        self._wake = asyncio.Event()
        self._is_stopped = False

    async def open(self) -> Backup:
        """What is applied now, at least. Raises ``OSError``, ``SnapshotDamaged``.

        ``Rejected`` if the node stops.
        """
        if self._is_stopped:
            raise Stopped(_STOPPED)
        revision = self._machine.revision
        asked: Future[_File] = asyncio.get_running_loop().create_future()
        self._asked.append(asked)
        self._wake.set()
        try:
            return Backup(await asked, revision)
        except asyncio.CancelledError:
            if asked.done() and not asked.cancelled() and asked.exception() is None:
                asked.result().leave()  # it was done at the same moment
            raise

    async def run(self) -> None:
        """Until cancelled. Then nobody is left waiting, or may begin to."""
        asked: list[Future[_File]] = []
        try:
            while True:
                await self._wake.wait()
                self._wake.clear()
                async with self._freezing:
                    asked, self._asked = self._asked, []  # from here on they want the next one
                    if not all(one.done() for one in asked):
                        await self._make(asked)
        finally:
            self._is_stopped = True
            _fail(asked + self._asked, Stopped(_STOPPED))

    async def _make(self, asked: "Sequence[Future[_File]]") -> None:
        last = last_applied(self._core, self._machine)
        sink = self._store.create(last, self._core.membership_at(last.index), keep=False)
        try:
            snapshot = await write_state(self._machine.freeze(with_past=False), sink, self._clock)
        except (OSError, SnapshotDamaged) as error:
            _fail(asked, error)
            return
        file = _File(self._store, snapshot)
        for one in asked:
            if not one.done():
                file.join()
                one.set_result(file)
        file.leave()


def _fail(asked: "Sequence[Future[_File]]", error: Exception) -> None:
    for one in asked:
        if not one.done():
            one.set_exception(error)


# --- loader:
# A snapshot's blocks into a state machine.


async def load_state(snapshot: Snapshot, blocks: AsyncIterator[bytes]) -> StateMachine:
    """The state of ``snapshot``; raises SnapshotDamaged. Other work goes on between blocks."""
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


# --- receiver:
# A follower collects a snapshot in chunks and installs it (§5.3).
#
# The chunks are stored, verified and turned into a state machine beside the one that serves.


class SnapshotReceiver:
    """Stores the leader's chunks; a complete snapshot is loaded, then ``install`` is called.

    Only once its state is there does a snapshot take the place of the node's own ones: it
    might be sound and yet hold what this release cannot read, and the own ones are what the
    node starts from. It does so before ``install``, so that it is durable before the log
    says that it begins there.

    ``install`` takes both over in one step, or ignores them if they came too late. What then
    is not needed any more is given back little by little: freeing a million keys at once
    would be a pause. ``freezing`` is held by whoever reads the state.
    """

    def __init__(
        self,
        context: NodeContext,
        *,
        install: Callable[[Snapshot, StateMachine], Awaitable[None]],
        freezing: asyncio.Lock,
    ) -> None:
        self._core = context.core
        self._machine = context.machine
        self._log = context.log
        self._store = context.snapshots
        self._peers = context.peers
        self._clock = context.clock
        self._metrics = context.metrics.state
        self._install = install
        self._freezing = freezing
        self._unreadable: Snapshot | None = None  # sound, but this release cannot load it
        self._retry_s = 0.0  # nothing is fetched before
        self._told_s = -RETRY_S  # when it was last said that nothing can be stored
        self._chunk: InstallSnapshot | None = None  # the newest one that waits
        self._wake = asyncio.Event()

    def collect(self, chunk: InstallSnapshot) -> None:
        """Leaders send one at a time, so one place is enough."""
        self._chunk = chunk
        self._wake.set()

    async def run(self) -> None:
        """Until cancelled."""
        while True:
            await self._wake.wait()
            self._wake.clear()
            while self._chunk is not None:
                chunk, self._chunk = self._chunk, None
                await self._store_chunk(chunk)

    async def _store_chunk(self, chunk: InstallSnapshot) -> None:
        snapshot = chunk.snapshot
        if snapshot.last.index <= self._machine.applied_index:
            return  # the leader learns how far we are from the next heartbeat's answer
        if snapshot == self._unreadable:
            self._answer(chunk, snapshot.size_bytes)  # so that it sends no bytes
            return
        if self._clock.monotonic_s() < self._retry_s:
            return
        try:
            here = await self._store.received(snapshot)
            if chunk.offset == here and chunk.data:
                here = await self._store.receive(snapshot, chunk.offset, chunk.data)
            if here >= snapshot.size_bytes and await self._complete(chunk):
                return
        except SnapshotDamaged as error:
            here = 0
            self._failed("a snapshot from the leader arrived damaged: it is fetched anew", error)
        except OSError as error:
            self._cannot_store(error)
            return
        self._answer(chunk, here)

    def _cannot_store(self, error: OSError) -> None:
        """The leader sends again and again: often enough to go on soon, too often to tell."""
        now_s = self._clock.monotonic_s()
        if now_s < self._told_s + RETRY_S:
            self._metrics.snapshot_failures.inc()
            return
        self._told_s = now_s
        self._failed("cannot store a snapshot from the leader; it will send again", error)

    def _failed(self, what: str, error: Exception) -> None:
        self._metrics.snapshot_failures.inc()
        _log.error(what, extra={"why": str(error)})

    def _answer(self, chunk: InstallSnapshot, here: int) -> None:
        state = self._core.state
        response = InstallSnapshotResponse(
            to=chunk.sender,
            sender=state.node,
            term=state.term,
            last=chunk.snapshot.last,
            checksum=chunk.snapshot.checksum,
            offset=here,
        )
        self._peers.send([response])

    async def _complete(self, chunk: InstallSnapshot) -> bool:
        """All bytes are here; false if this release cannot read them."""
        snapshot = chunk.snapshot
        await self._store.complete(snapshot)
        machine = await self._load(chunk)
        if machine is None:
            return False
        self._metrics.snapshots_installed.inc()
        _log.info(
            "loaded a snapshot from the leader",
            extra={"index": snapshot.last.index, "bytes": snapshot.size_bytes},
        )
        try:
            await self._take_over(snapshot, machine)
        except OSError:
            await self._free(machine)
            raise
        await self._free(machine)
        return True

    async def _take_over(self, snapshot: Snapshot, machine: StateMachine) -> None:
        if snapshot.last.index <= self._core.state.log.commit:
            await self._store.discard(snapshot)  # the log came as far by itself
            return
        await self._log.use_level(machine.level)
        if await self._store.adopt(snapshot):
            await self._install(snapshot, machine)

    async def _free(self, machine: StateMachine) -> None:
        async with self._freezing:
            for _ in machine.drain():
                await asyncio.sleep(0)

    async def _load(self, chunk: InstallSnapshot) -> StateMachine | None:
        """None if the bytes are sound, but not a state that this release can read."""
        snapshot = chunk.snapshot
        try:
            async with aclosing(self._store.load(snapshot)) as blocks:
                return await load_state(snapshot, blocks)
        except SnapshotDamaged as error:
            if await self._store.received(snapshot) < snapshot.size_bytes:
                raise  # the bytes have changed since they were verified
            self._unreadable = snapshot
            self._retry_s = self._clock.monotonic_s() + RETRY_S
            self._metrics.snapshot_failures.inc()
            _log.error(
                "a snapshot from the leader arrived whole, but its state cannot be loaded: this "
                "node cannot follow until it runs a release that can, the leader's own",
                extra={
                    "leader": chunk.sender,
                    "index": snapshot.last.index,
                    "why": str(error),
                    "retry_s": RETRY_S,
                },
            )
            return None


# --- sender:
# A leader reads its snapshots and sends them in chunks (§5.3).
#
# The core decides who needs one, and from which byte.

CHUNK_BYTES = 256 << 10
"""Of the smallest chunk; the core says how many times as much is to be sent at once."""


class SnapshotSender:
    """Reads what the core wants sent; one chunk per follower is under way.

    A file is read as a whole before its first chunk leaves, and again if a follower that had
    all of it wants all of it: what has rotted on the disk is not sent but replaced.
    ``take_another`` asks for a snapshot that reaches so far, at every tick until there is one.
    """

    def __init__(self, context: NodeContext, *, take_another: Callable[[Index], None]) -> None:
        self._core = context.core
        self._store = context.snapshots
        self._peers = context.peers
        self._metrics = context.metrics.state
        self._take_another = take_another
        self._wanted: dict[NodeId, ChunkWanted] = {}
        self._wake = asyncio.Event()
        self._reading: list[Snapshot] = []  # sound; their files are held open
        self._ended: dict[NodeId, Snapshot] = {}  # whose last bytes left for it
        self._unusable: list[Snapshot] = []  # the core does not know it yet

    def want(self, chunk: ChunkWanted) -> None:
        """A later wish for the same follower replaces an earlier one."""
        self._wanted[chunk.to] = chunk
        self._wake.set()

    def look(self) -> None:
        """Let go of what nobody needs, or may get, any more; called in turns, at every tick."""
        for snapshot in self._unusable:
            self._core.withdraw(snapshot)
            self._wanted = {to: one for to, one in self._wanted.items() if one.snapshot != snapshot}
        self._unusable.clear()
        if self._core.lacks_snapshot:
            self._take_another(self._core.state.log.base.index)
        if not self._reading:
            return
        still = self._core.sending
        for snapshot in [snapshot for snapshot in self._reading if snapshot not in still]:
            self._reading.remove(snapshot)
            self._store.done_with(snapshot)
        self._ended = {peer: one for peer, one in self._ended.items() if one in still}

    async def run(self) -> None:
        """Until cancelled."""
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
        size_bytes = min(chunk.parts * CHUNK_BYTES, max(0, snapshot.size_bytes - chunk.offset))
        try:
            await self._check(chunk)
            data = await self._store.read(snapshot, chunk.offset, size_bytes)
        except (OSError, SnapshotDamaged) as error:
            if not _is_for_later(error):
                await self._give_up(snapshot, error)
            return
        if chunk.offset + len(data) >= snapshot.size_bytes:
            self._ended[peer] = snapshot
        self._metrics.snapshot_bytes_sent.inc(len(data))
        message = InstallSnapshot(
            to=peer,
            sender=self._core.state.node,
            term=chunk.term,
            snapshot=snapshot,
            offset=chunk.offset,
            data=data,
        )
        self._peers.send([message])

    async def _check(self, chunk: ChunkWanted) -> None:
        """Before the first chunk, and before a first chunk that follows a last one."""
        peer, snapshot = chunk.to, chunk.snapshot
        is_again = not chunk.offset and self._ended.get(peer) == snapshot
        if snapshot not in self._reading or is_again:
            await self._store.check(snapshot)
            if snapshot in self._reading:
                self._store.done_with(snapshot)  # all followers together are one reader
            else:
                self._reading.append(snapshot)
        if is_again:
            self._ended.pop(peer, None)  # unless nobody was sent it any more meanwhile

    async def _give_up(self, snapshot: Snapshot, error: Exception) -> None:
        self._metrics.snapshot_failures.inc()
        _log.error(
            "a snapshot to be sent cannot be read: it is not used any more, another one is taken",
            extra={"index": snapshot.last.index, "why": str(error)},
        )
        self._unusable.append(snapshot)
        if snapshot in self._reading:
            self._reading.remove(snapshot)
        self._ended = {peer: one for peer, one in self._ended.items() if one != snapshot}
        await self._store.distrust(snapshot)


def _is_for_later(error: Exception) -> bool:
    """The log needed room before all was read; the core asks again if no answer comes."""
    return isinstance(error, OSError) and error.errno == errno.ENOSPC
