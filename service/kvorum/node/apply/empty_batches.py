"""Batches without commands, so that time passes in the log when nobody writes.

Leases end and history is forgotten when a batch is applied whose time says so. While clients
write, their batches do that. When they do not, the leader appends an empty one as soon as
something is due, and another one now and then while there are leases, or tokens that end: a new
leader goes on from the last time in the log, so that is by how much its election can prolong them.
"""

from collections.abc import Callable
from typing import Final

from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.apply.log_time import Stamps
from kvorum.node.health.known_leader import KnownLeader
from kvorum.node.options import NodeOptions
from kvorum.raft.types import Index, Ticket

NOBODY_WAITS = Ticket(0)
"""Of what a leader appends by itself; requests have tickets from 1 on."""
TOKENS_CHECKPOINT_MS: Final = 5_000
"""By how much an election can prolong a token. They exist for months, so it is not too often."""


class EmptyBatches:
    """Says when an empty batch is due; the driver appends it if it has no other one."""

    def __init__(
        self,
        options: NodeOptions,
        machine: StateMachine,
        *,
        stamps: Stamps,
        leadership: KnownLeader,
        wake: Callable[[], None],
    ) -> None:
        self._checkpoint_ms = options.lease_checkpoint_s * 1000
        self._machine = machine
        self._stamps = stamps
        self._leadership = leadership
        self._wake = wake
        self._awaited: Index | None = None  # the empty batch that is on its way
        self.is_due = False

    def tick(self) -> None:
        """Time passed."""
        if not self._leadership.is_leader:
            self.is_due, self._awaited = False, None
        elif self._awaited is None or self._awaited <= self._machine.applied_index:
            self._awaited = None
            self._look()

    def proposed(self, index: Index) -> None:
        """An empty batch was appended as entry ``index``."""
        self.is_due, self._awaited = False, index

    def applied(self, index: Index, _size_bytes: int) -> None:
        """Whatever came until ``index`` is done: is there more?"""
        if self._awaited is not None and index >= self._awaited:
            self._awaited = None
            self._look()
            if self.is_due:
                self._wake()

    def restored(self) -> None:
        """A snapshot took the place of everything; whoever gets one does not lead."""

    def _look(self) -> None:
        machine, stamp = self._machine, self._stamps.now()
        due_ms = machine.due_ms(stamp)
        if due_ms is not None and due_ms <= stamp.time_ms:
            self.is_due = True
        else:
            late_ms = stamp.time_ms - machine.time_ms
            ends_tokens = machine.users.tokens.due_ms is not None
            # Checkpoints must leave a slow disk idle most of the time: writes queue behind them.
            latency = self._leadership.latency
            is_spaced = late_ms >= 4000 * latency.excessive_s(latency.requests.seconds())
            self.is_due = is_spaced and (
                bool(machine.lease_count and late_ms >= self._checkpoint_ms)
                or (ends_tokens and late_ms >= TOKENS_CHECKPOINT_MS)
            )
