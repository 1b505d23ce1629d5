"""A follower collects a snapshot in chunks and installs it (§5.3).

The chunks are stored, verified and turned into a state machine beside the one that serves.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import aclosing

from kvorum.errors import SnapshotDamaged
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.ports import Clock, LogStore, Peers, SnapshotStore
from kvorum.node.snapshots.loader import load_state
from kvorum.raft.core import Core
from kvorum.raft.messages import InstallSnapshot, InstallSnapshotResponse
from kvorum.raft.snapshot import Snapshot
from kvorum.telemetry.metrics.store import StateMetrics

_log = logging.getLogger("kvorum.node")

RETRY_S = 30.0
"""After a snapshot that this release cannot read, none is fetched for so long."""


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
        core: Core,
        machine: StateMachine,
        *,
        log: LogStore,
        store: SnapshotStore,
        peers: Peers,
        clock: Clock,
        metrics: StateMetrics,
        install: Callable[[Snapshot, StateMachine], Awaitable[None]],
        freezing: asyncio.Lock,
    ) -> None:
        self._core = core
        self._machine = machine
        self._log = log
        self._store = store
        self._peers = peers
        self._clock = clock
        self._metrics = metrics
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
