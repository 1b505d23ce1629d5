"""Committed entries into the state machine, outcomes out to those who wait."""

from collections.abc import Sequence
from typing import Final, Protocol

from kvorum.mvcc.format_level import decode_level
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.context import NodeContext
from kvorum.node.log_time import LogTime
from kvorum.node.proposals import Proposals
from kvorum.raft.compaction import first_kept
from kvorum.raft.core import COMMITTED_MAX
from kvorum.raft.membership import decode_membership
from kvorum.raft.messages import Snapshot
from kvorum.raft.types import Entry, EntryKind, Index

# --- applier

APPLY_SLICE_S = 0.02
"""After so long no further entry is applied before messages and time had their turn."""


class ApplyListener(Protocol):
    """Told of every entry once it is applied; cheap, because that is the hot path."""

    def applied(self, index: Index, size_bytes: int, /) -> None: ...

    def restored(self) -> None:
        """A snapshot's state took the place of the one that was there."""
        ...


class Applier:
    def __init__(
        self,
        context: NodeContext,
        proposals: Proposals,
        log_time: LogTime,
        listeners: Sequence[ApplyListener] = (),
    ) -> None:
        self._state_machine = context.machine
        self._proposals = proposals
        self._log_time = log_time
        self._listeners = listeners
        self._core = context.core
        self._clock = context.clock
        self._apply_times = context.metrics.replication.applies
        self._tracing = context.tracing
        if context.tracing is not None:
            context.tracing.entries.reached(Index(context.machine.applied_index))

    @property
    def applied(self) -> Index:
        return Index(self._state_machine.applied_index)

    def apply_committed(self) -> None:
        """Apply committed entries until none is left or the time slice is used up.

        Entries are taken one at a time, because one can cost as much as thousands of others.
        """
        now_s = self._clock.monotonic_s()
        until_s = now_s + APPLY_SLICE_S
        for _ in range(COMMITTED_MAX):
            entries = self._core.take_committed(1)
            if not entries:
                return
            began_s = now_s
            self.apply(entries)
            now_s = self._clock.monotonic_s()
            self._apply_times.observe(now_s - began_s)
            if now_s >= until_s:
                return

    def apply(self, entries: Sequence[Entry]) -> None:
        """Apply in order; an entry that cannot be read stops the node.

        Skipping it would make this replica differ from the others.
        """
        tracing = self._tracing
        for entry in entries:
            began_ns = None if tracing is None else tracing.before_apply(entry)
            if entry.kind is EntryKind.COMMANDS:
                outcomes = self._state_machine.apply(entry.index, entry.data)
                self._log_time.observe(self._state_machine.time_ms)
                self._proposals.on_applied(entry, outcomes)
            else:
                self._apply_other(entry)
                self._proposals.on_applied(entry, ())
            for listener in self._listeners:
                listener.applied(entry.index, len(entry.data))
            if tracing is not None:
                tracing.after_apply(entry, began_ns)

    def _apply_other(self, entry: Entry) -> None:
        if entry.kind is EntryKind.MEMBERSHIP:
            members = decode_membership(entry.data).members
            self._state_machine.apply_membership(entry.index, members)
        elif entry.kind is EntryKind.LEVEL:
            self._state_machine.apply_level(entry.index, decode_level(entry.data))
        else:
            self._state_machine.apply_noop(entry.index)

    def replace_state(self, machine: StateMachine) -> None:
        """A snapshot's state takes the place of ours, and whoever waits is told."""
        self._state_machine.adopt(machine)
        self._log_time.observe(self._state_machine.time_ms)
        for listener in self._listeners:
            listener.restored()
        self._proposals.on_restored(self._state_machine.outcome, self.applied)
        if self._tracing is not None:
            self._tracing.restored(self.applied)


# --- log_memory:
# How much of the log stays in memory: as much as helps, and no more than the data justify.
#
# Entries that are applied and durable are there for followers that lag. What every member holds
# goes first, once the log takes more than a share of the data. What somebody lacks stays for
# longer: until a snapshot covers it, and behind that as long as it is not more than the data, which
# could be sent instead, and the whole log not much more than them (:mod:`kvorum.raft.compaction`).

DATA_SHARE: Final = 32
"""Of the log, one part in so many of the data is kept even if nobody lacks it."""


class LogMemory:
    """Told of every entry that is applied."""

    def __init__(self, context: NodeContext) -> None:
        self._options = context.options
        self._core = context.core
        self._machine = context.machine

    def applied(self, _index: Index, _size_bytes: int) -> None:
        least = self._options.log_memory_bytes
        self._core.log_bytes_max = max(least, self._machine.size_bytes // DATA_SHARE)

    def restored(self) -> None:
        """The log was begun anew."""

    def keep_from(self, snapshot: Snapshot) -> Index:
        """Where the entries begin that stay behind ``snapshot``."""
        return first_kept(
            self._core.state.log,
            snapshot.last.index,
            count_max=self._options.snapshot_keep_entries,
            bytes_max=max(self._options.log_memory_bytes, self._machine.size_bytes),
        )
