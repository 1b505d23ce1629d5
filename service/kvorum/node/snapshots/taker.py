"""Taking snapshots, so that the log need not grow for ever (§5.1).

The state machine is frozen at one entry, and while its blocks are made one by one, each in
about a millisecond, the node goes on: what changes is copied before. When the file is
durable the core may forget the entries it covers, and the disk those that the older of the
two snapshots kept covers too.
"""

import asyncio
import logging
from collections.abc import Callable, Iterator
from typing import Final

from kvorum.mvcc.snapshot import FrozenState
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.options import NodeOptions
from kvorum.node.ports import Clock, SnapshotSink, SnapshotStore
from kvorum.raft.core import Core
from kvorum.raft.snapshot import Snapshot
from kvorum.raft.types import EntryId, Index
from kvorum.telemetry.metrics.store import StateMetrics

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
        self,
        options: NodeOptions,
        core: Core,
        machine: StateMachine,
        *,
        store: SnapshotStore,
        clock: Clock,
        metrics: StateMetrics,
        taken: Callable[[Snapshot], None],
        freezing: asyncio.Lock,
    ) -> None:
        self._options = options
        self._core = core
        self._machine = machine
        self._store = store
        self._clock = clock
        self._metrics = metrics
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
