"""The log's own time: what leaders have seen pass, whatever the date.

Batches carry it; outcomes age, and leases end, by it. The leader's clock makes it, and everybody
else follows: a node goes on from the last batch that it applied, whether its own clock was ahead
of that or behind. So neither a wrong date, nor clocks that run apart for months, nor a change of
leader can make everything look old at once: between two batches no more time passes in the log
than outside. It may be less, by what it takes to get a new leader.
"""

from collections.abc import Callable
from math import inf
from typing import Final

from kvorum.mvcc.commands import Stamp
from kvorum.node.context import NodeContext
from kvorum.node.ports import Clock
from kvorum.raft.types import Index, Ticket

# --- log_time

RETRY_WINDOW_MS: Final = 20_000
"""For so long clients repeat a write to which they got no answer."""
OUTCOMES_FACTOR: Final = 10
"""So many times the usual number of outcomes are kept for that at most."""
_LONG_S: Final = (1 << 32) - 1
EVICTIONS_MAX: Final = 10_000
"""Outcomes at a time; all at once would hold everybody up."""
_COUNTED_MS: Final = 200
"""After that outcomes are counted again, which takes some 20 µs."""
_COVERED_MS: Final = 1000
"""One pause serves all leases that expire within this time, which is the shortest TTL."""
_STUCK_TIMEOUTS: Final = 8
"""A commit that takes more than this many election timeouts is stuck, not slow."""


class LogTime:
    def __init__(self, clock: Clock, is_ours: Callable[[], bool] = bool) -> None:
        """``is_ours``: this node leads, and has applied all that earlier leaders appended."""
        self._clock = clock
        self._is_ours = is_ours
        self.is_running = False
        """This node stamped while it was ours."""
        self._base_ms = 0.0
        self._base_s = clock.monotonic_s()
        self._applied_ms = 0  # by the last batch of its own
        self._runs_until_s = inf

    def now_ms(self) -> int:
        """What it should be by now."""
        now_s = min(self._clock.monotonic_s(), self._runs_until_s)
        return int(self._base_ms + (now_s - self._base_s) * 1000)

    def run_for(self, seconds: float) -> None:
        """Let a leader's log time advance by at most ``seconds`` until the next call.

        Time beyond that limit is skipped: the clock pauses and never catches up.
        """
        if self.is_running:
            now_s = self._clock.monotonic_s()
            self._base_s += max(now_s - self._runs_until_s, 0.0)
            self._runs_until_s = now_s + seconds

    def stamp_ms(self) -> int:
        """What this node may stamp on a batch.

        No time passes until a leader has applied what came before it, as it does not know till
        then how late it is. From there it goes on: what it stamped meanwhile is no older.
        """
        if not self._is_ours():
            if self.is_running:
                self._follow(self._applied_ms)
            return int(self._base_ms)
        if not self.is_running:
            self.is_running = True
            self._base_s = self._clock.monotonic_s()
        return self.now_ms()

    def observe(self, time_ms: int) -> None:
        """A batch was applied, after which the log's time is this."""
        self._applied_ms = time_ms
        if not (self.is_running and self._is_ours() and time_ms <= self.now_ms()):
            self._follow(time_ms)

    def _follow(self, time_ms: int) -> None:
        self.is_running, self._runs_until_s = False, inf
        self._base_ms, self._base_s = float(time_ms), self._clock.monotonic_s()


class LeaseGrace:
    """Pauses the leader's log time while clients cannot get their renewals through.

    A renewal is a write, and a client sends the next one only after the response. With slow
    commits, that interval can exceed a short TTL. So, just before a lease would expire, time
    pauses for twice the commit latency. It also pauses during a stall of the event loop, and
    while nothing commits at all.
    """

    def __init__(self, context: NodeContext, log_time: LogTime) -> None:
        self._options = context.options
        self._log_time = log_time
        self._machine = context.machine
        self._clock = context.clock
        self._paused_s = -inf  # when the last pause for a lease started
        self._covered_ms = 0  # leases that expire before this have had their pause

    def tick(self, *, latency_s: float, waiting_s: float) -> None:
        """``latency_s`` is the recent commit latency, ``waiting_s`` that of a pending commit."""
        timeout_s = self._options.election_timeout_s_max
        stuck_s = _STUCK_TIMEOUTS * timeout_s
        is_paused = waiting_s > stuck_s or self._waits_for_renewal(
            min(max(latency_s, waiting_s), stuck_s)
        )
        self._log_time.run_for(0.0 if is_paused else timeout_s)

    def _waits_for_renewal(self, latency_s: float) -> bool:
        deadline_ms = self._machine.first_lease_deadline_ms
        slow_s = self._options.election_timeout_s_min
        if deadline_ms is None or latency_s <= slow_s or not self._log_time.is_running:
            return False
        now_s, now_ms = self._clock.monotonic_s(), self._log_time.now_ms()
        if not 0 < deadline_ms - now_ms < slow_s * 1000:
            return False
        if deadline_ms >= self._covered_ms:
            self._paused_s, self._covered_ms = now_s, max(now_ms + _COVERED_MS, deadline_ms + 1)
        return now_s - self._paused_s < 2 * latency_s


class Stamps:
    """What a leader stamps on batches: the time of the log, and how much to keep.

    The newest event stays however old it is: who has read the present state may watch from its
    revision on, as clients of etcd do. And a busy cluster keeps more outcomes than it otherwise
    would, so that a write which is repeated after a lost answer is recognised.
    """

    def __init__(self, context: NodeContext, log_time: LogTime) -> None:
        self._options = context.options
        self._log_time = log_time
        self._machine = context.machine
        self._outcomes = context.options.outcomes_count_max
        self._counted_ms = 0  # when that was counted

    def now(self) -> Stamp:
        options, time_ms = self._options, self._log_time.stamp_ms()
        newest_ms = self._machine.newest_event_ms
        newest_age_s = 0 if newest_ms is None else (time_ms - newest_ms) // 1000 + 1
        if not self._log_time.is_running:  # later times, and more outcomes, may wait in the log
            newest_age_s = _LONG_S
            self._counted_ms = -_COUNTED_MS
            self._outcomes = options.outcomes_count_max * OUTCOMES_FACTOR
        elif not 0 <= time_ms - self._counted_ms < _COUNTED_MS:
            self._counted_ms, self._outcomes = time_ms, self._outcomes_count(time_ms)
        return Stamp(
            time_ms,
            self._outcomes,
            options.outcomes_age_s_max,
            options.history_revisions_max,
            max(options.history_age_s_max, newest_age_s),
            options.history_bytes_max,
            options.quota_bytes,
        )

    def _outcomes_count(self, time_ms: int) -> int:
        """Room for those that may be asked for again, and for what is under way."""
        usual, few = self._options.outcomes_count_max, self._options.outcomes_count_max // 2
        young = self._machine.outcomes_since(time_ms - RETRY_WINDOW_MS, few)
        wanted = usual if young == few else young + self._options.pending_writes_max
        wanted = max(wanted, self._machine.outcome_count - EVICTIONS_MAX)
        return max(usual, min(wanted, usual * OUTCOMES_FACTOR))


# --- empty_batches:
# Batches without commands, so that time passes in the log when nobody writes.
#
# Leases end and history is forgotten when a batch is applied whose time says so. While clients
# write, their batches do that. When they do not, the leader appends an empty one as soon as
# something is due, and another one now and then while there are leases, or tokens that end: a new
# leader goes on from the last time in the log, so that is by how much its election can prolong
# them.

INTERNAL_TICKET = Ticket(0)
"""Of what a leader appends by itself; requests have tickets from 1 on."""
TOKENS_CHECKPOINT_MS: Final = 5_000
"""By how much an election can prolong a token. They exist for months, so it is not too often."""


class EmptyBatches:
    """Says when an empty batch is due; the driver appends it if it has no other one."""

    def __init__(self, context: NodeContext, *, stamps: Stamps) -> None:
        self._checkpoint_ms = context.options.lease_checkpoint_s * 1000
        self._machine = context.machine
        self._stamps = stamps
        self._leadership = context.leadership
        self._wake = context.wake
        self._awaited: Index | None = None  # the empty batch that is on its way
        self.is_due = False

    def tick(self) -> None:
        """Time passed."""
        if not self._leadership.is_leader:
            self.is_due, self._awaited = False, None
        elif self._awaited is None or self._awaited <= self._machine.applied_index:
            self._awaited = None
            self._update_due()

    def proposed(self, index: Index) -> None:
        """An empty batch was appended as entry ``index``."""
        self.is_due, self._awaited = False, index

    def applied(self, index: Index, _size_bytes: int) -> None:
        """Whatever came until ``index`` is done: is there more?"""
        if self._awaited is not None and index >= self._awaited:
            self._awaited = None
            self._update_due()
            if self.is_due:
                self._wake()

    def restored(self) -> None:
        """A snapshot took the place of everything; whoever gets one does not lead."""

    def _update_due(self) -> None:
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
