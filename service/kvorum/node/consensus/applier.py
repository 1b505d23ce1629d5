"""Applies committed entries to the state machine, and bounds the log that stays in memory."""

from collections.abc import Sequence
from typing import Final, Protocol

from kvorum.mvcc.format_level import decode_level
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import Outcome
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.log_time import LogTime
from kvorum.node.consensus.proposals import Proposals
from kvorum.raft.compaction import first_retained_index
from kvorum.raft.core import COMMITTED_MAX
from kvorum.raft.membership import decode_membership
from kvorum.raft.messages import Snapshot
from kvorum.raft.types import Entry, EntryKind, Index

APPLY_SLICE_S: Final = 0.01
"""After this long, applying pauses so that messages and ticks are handled."""


class ApplyListener(Protocol):
    """A component that is notified of every applied entry. This is the hot path: keep it cheap."""

    def applied(self, index: Index, size_bytes: int, /) -> None: ...

    def restored(self) -> None:
        """Handle the replacement of the state machine's contents by a leader's snapshot."""
        ...


class Applier:
    """Applies entries, delivers their outcomes to pending writes and notifies listeners."""

    def __init__(self, context: NodeContext, proposals: Proposals, log_time: LogTime) -> None:
        self._state_machine = context.machine
        self._proposals = proposals
        self._log_time = log_time
        self._listeners: list[ApplyListener] = []
        self._log = context.core.state.log
        self._clock = context.clock
        self._long_slice_s = context.options.long_slice_s
        self._apply_times = context.metrics.replication.applies
        self._tracing = context.tracing
        self._timeline = context.timeline
        self.paused: tuple[Entry, int | None, float] | None = None  # with its start, in ns and s
        if context.tracing is not None:
            context.tracing.entries.reached(Index(context.machine.applied_index))

    @property
    def applied(self) -> Index:
        """The index of the last applied entry."""
        return Index(self._state_machine.applied_index)

    def add_listeners(self, *listeners: ApplyListener) -> None:
        """Notify ``listeners`` of every applied entry, in order, after those added earlier."""
        self._listeners += listeners

    def apply_committed(self) -> None:
        """Apply committed entries until none is left or the time slice is used up.

        Entries are taken one at a time, because one can cost as much as thousands of others. An
        entry that deletes many keys takes many calls, between which it is :attr:`paused`.
        """
        log, now_s = self._log, self._clock.monotonic_s()
        paused = self.paused
        if paused is not None:
            self._resume(*paused, now_s + self._long_slice_s)
            return  # Even if it is complete: snapshots and backups can start only between entries.
        until_s = now_s + APPLY_SLICE_S
        for _ in range(COMMITTED_MAX):
            if log.applied == log.commit or now_s >= until_s:
                return
            start_s = self._timeline.applying_since_s = now_s
            self.apply(log.take_committed(1, 0))
            if self.paused is not None:
                return
            now_s = self._clock.monotonic_s()
            self._apply_times.observe(now_s - start_s)

    def apply(self, entries: Sequence[Entry]) -> None:
        """Apply entries in order. An entry that cannot be decoded raises, which stops the node.

        Skipping it would make this replica diverge from the others.
        """
        tracing = self._tracing
        for entry in entries:
            assert self.paused is None, "an entry that pauses is the last of its call"
            start_ns = None if tracing is None else tracing.before_apply(entry)
            if entry.kind is EntryKind.COMMANDS:
                outcomes = self._state_machine.start(entry.index, entry.data)
                self._log_time.observe(self._state_machine.time_ms)
                if outcomes is None:
                    self.paused = entry, start_ns, self._clock.monotonic_s()
                    self._log.applied = Index(self._log.applied - 1)  # Reads do not see it yet.
                else:
                    self._notify(entry, outcomes, start_ns)
            else:
                self._apply_other(entry)
                self._notify(entry, (), start_ns)

    def _resume(self, entry: Entry, start_ns: int | None, start_s: float, until_s: float) -> None:
        """Continue the paused entry until it is complete, or until ``until_s``."""
        while (outcomes := self._state_machine.resume()) is None:
            if self._clock.monotonic_s() >= until_s:
                return
        self.paused = None
        self._log.applied = Index(self._log.applied + 1)
        self._apply_times.observe(self._clock.monotonic_s() - start_s)
        self._notify(entry, outcomes, start_ns)

    def _notify(self, entry: Entry, outcomes: Sequence[Outcome], start_ns: int | None) -> None:
        self._proposals.on_applied(entry, outcomes)
        index, size_bytes = entry.index, len(entry.data)
        for listener in self._listeners:
            listener.applied(index, size_bytes)
        if self._tracing is not None:
            self._tracing.after_apply(entry, start_ns)

    def _apply_other(self, entry: Entry) -> None:
        if entry.kind is EntryKind.MEMBERSHIP:
            members = decode_membership(entry.data).members
            self._state_machine.apply_membership(entry.index, members)
        elif entry.kind is EntryKind.LEVEL:
            self._state_machine.apply_level(entry.index, decode_level(entry.data))
        else:
            self._state_machine.apply_noop(entry.index)

    def replace_state(self, machine: StateMachine) -> None:
        """Adopt the state of a snapshot, and notify listeners and pending writes."""
        self._state_machine.adopt(machine)
        self.paused = None
        self._log_time.observe(self._state_machine.time_ms)
        for listener in self._listeners:
            listener.restored()
        self._proposals.on_restored(self._state_machine.outcome, self.applied)
        if self._tracing is not None:
            self._tracing.restored(self.applied)


DATA_SHARE: Final = 32
"""The log may use 1/32 of the store's size even for entries that every member has."""


class LogMemory:
    """Scales the memory budget of the log with the size of the store.

    Applied entries are kept only for lagging followers. Those that every member has are dropped
    first, when the log exceeds its share. Those that a member lacks stay until a snapshot covers
    them, and after that as long as they are smaller than the store, which could be sent instead
    (:mod:`kvorum.raft.compaction`).
    """

    def __init__(self, context: NodeContext) -> None:
        self._options = context.options
        self._core = context.core
        self._machine = context.machine

    def tick(self) -> None:
        least = self._options.log_memory_bytes
        self._core.log_bytes_max = max(least, self._machine.data_bytes // DATA_SHARE)

    def keep_from(self, snapshot: Snapshot) -> Index:
        """Return the first index to keep in the log after taking ``snapshot``."""
        return first_retained_index(
            self._core.state.log,
            snapshot.last.index,
            count_max=self._options.snapshot_keep_entries,
            bytes_max=max(self._options.log_memory_bytes, self._machine.data_bytes),
        )
