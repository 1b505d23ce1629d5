"""Log time: the replicated clock by which leases, tokens, history and request outcomes expire.

The leader stamps each batch with a time that it advances with its monotonic clock. Every node takes
its log time from the last batch that it applied, and a new leader continues from there. A wrong
wall clock, clock drift or a change of leader therefore cannot make everything expire at once. Log
time never runs faster than real time, but it can fall behind, for example by the duration of an
election.
"""

import logging
from collections import deque
from collections.abc import Callable
from itertools import islice
from math import inf
from typing import Final

from kvorum.mvcc.commands import Stamp
from kvorum.mvcc.types import is_implicit
from kvorum.node.consensus.context import NodeContext
from kvorum.node.ports import Clock
from kvorum.raft.types import Index, Ticket

RETRY_WINDOW_MS: Final = 20_000
"""How long clients keep retrying a write that got no response."""
OUTCOMES_FACTOR: Final = 10
"""To cover the retry window, up to this many times the configured number of outcomes is kept."""
_LONG_S: Final = (1 << 32) - 1
EVICTIONS_MAX: Final = 10_000
"""The most outcomes that one batch evicts. Evicting all at once would stall the event loop."""
_COUNTED_MS: Final = 200
"""The interval at which recent outcomes are recounted. Counting takes about 20 µs."""
_EXPIRING_MAX: Final = 256
"""The most leases that one tick checks for an outstanding renewal."""
_PAUSES_MAX: Final = 256
"""The number of pauses to remember. Forgetting one can only make a lease expire later."""
_STUCK_TIMEOUTS: Final = 8
"""A commit that takes more than this many election timeouts is stuck, not slow."""
_LEAD_MS_MAX: Final = 1000
_LEAD_TTL_SHARE: Final = 4
"""A renewal that waits to be applied loses at most ``_LEAD_MS_MAX``, and a quarter of its TTL."""

_log = logging.getLogger("kvorum.node")


class LogTime:
    """This node's log time. It runs on the leader, and follows applied batches on other nodes."""

    def __init__(self, clock: Clock, is_ours: Callable[[], bool] = lambda: False) -> None:
        """``is_ours`` returns whether this node leads and has applied all earlier terms."""
        self._clock = clock
        self._is_ours = is_ours
        self.is_running = False
        """Whether this node advances log time itself, as the leader."""
        self._base_ms = 0.0
        self._base_s = clock.monotonic_s()
        self._applied_ms = 0  # the log time after the last applied batch
        self._runs_until_s = inf

    def now_ms(self) -> int:
        """Return the replicated clock's time (log time), extrapolated with the local clock."""
        now_s = min(self._clock.monotonic_s(), self._runs_until_s)
        return int(self._base_ms + (now_s - self._base_s) * 1000)

    def run_for(self, seconds: float) -> None:
        """Let the leader's replicated clock run for at most ``seconds`` until the next call.

        Time beyond that limit is skipped: the clock pauses and never catches up.
        """
        if self.is_running:
            now_s = self._clock.monotonic_s()
            self._base_s += max(now_s - self._runs_until_s, 0.0)
            self._runs_until_s = now_s + seconds

    def stamp_ms(self) -> int:
        """Return the log time that the leader records in a new batch of commands.

        A new leader does not know the latest log time until it has applied the entries of earlier
        terms, so its clock only starts then. The batches that it stamps before that do not advance
        log time.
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
        """Synchronize this node's log time with ``time_ms``, that of the batch just applied."""
        self._applied_ms = time_ms
        if not (self.is_running and self._is_ours() and time_ms <= self.now_ms()):
            self._follow(time_ms)

    def _follow(self, time_ms: int) -> None:
        self.is_running, self._runs_until_s = False, inf
        self._base_ms, self._base_s = float(time_ms), self._clock.monotonic_s()


class ApplyGrace:
    """Decides when log time pauses for an entry that takes long to apply.

    Renewals behind such an entry get no response, so their clients send no further ones. Log time
    therefore stays only slightly ahead of that entry's time. Shorter entries cause no pause.

    Clients choose these entries, so pauses are paid from a budget of one request timeout, which
    refills while log time runs. Under any load, log time thus runs at half speed or more.
    """

    def __init__(self, context: NodeContext, log_time: LogTime) -> None:
        self._log_time = log_time
        self._machine = context.machine
        self._clock = context.clock
        self._budget_s = self._budget_s_max = context.options.request_timeout_s
        self._ticked_s = context.clock.monotonic_s()
        self._is_paused = False
        self._is_logged = False  # since the budget was last full

    def tick(self) -> bool:
        """Return whether log time must pause until the next tick."""
        now_s = self._clock.monotonic_s()
        elapsed_s, self._ticked_s = now_s - self._ticked_s, now_s
        self._budget_s += -elapsed_s if self._is_paused else elapsed_s
        if self._budget_s >= self._budget_s_max:
            self._budget_s, self._is_logged = self._budget_s_max, False
        elif self._budget_s <= 0 and not self._is_logged:
            self._is_logged = True
            _log.warning(
                "large deletes or range comparisons are delaying lease renewals, so leases may "
                "expire although they are renewed; use smaller ranges or longer TTLs"
            )
        self._is_paused = self._machine.is_applying and self._budget_s > 0 and self._is_ahead()
        return self._is_paused

    def _is_ahead(self) -> bool:
        """Return whether the leader's log time is too far ahead of the entry being applied."""
        if not self._log_time.is_running:
            return False
        entry_ms = self._machine.time_ms
        lead_ms = self._log_time.now_ms() - entry_ms
        if lead_ms >= _LEAD_MS_MAX:
            return True
        ttl_ms = _LEAD_TTL_SHARE * lead_ms
        expiring = self._machine.leases_expiring(entry_ms, entry_ms + ttl_ms)
        return any(
            lease.ttl_ms <= ttl_ms and not is_implicit(lease.id)
            for lease in islice(expiring, _EXPIRING_MAX)
        )


class LeaseGrace:
    """Pauses the leader's log time while clients cannot get their renewals through.

    A renewal is a write, and a client sends the next one only after the response. With slow
    commits, that interval can exceed a short TTL. So, just before a lease would expire, time
    pauses until that lease has gained twice the commit latency since its last renewal. A pause
    counts for all leases, so their number does not affect how much time is skipped. Keys with a TTL
    of their own have no renewals and cause no pause. Nor does a lease in the first half of its TTL,
    or a client could stop time by granting short leases.

    Time also pauses during a stall of the event loop, while nothing commits at all, and while
    renewals wait behind an entry that takes long to apply (:class:`ApplyGrace`).
    """

    def __init__(self, context: NodeContext, log_time: LogTime) -> None:
        self._options = context.options
        self._apply_grace = ApplyGrace(context, log_time)
        self._log_time = log_time
        self._machine = context.machine
        self._clock = context.clock
        # The latest pauses for renewals, as log time and duration in seconds.
        self._pauses: deque[tuple[int, float]] = deque(maxlen=_PAUSES_MAX)
        self._paused_s: float | None = None  # the last tick, if a pause is in progress

    def tick(self, *, latency_s: float, waiting_s: float) -> None:
        """Pause the clock that expires leases if slow commits delay renewals, or let it run.

        ``latency_s`` is the recent commit latency, and ``waiting_s`` is the age of a pending
        commit.
        """
        timeout_s = self._options.election_timeout_s_max
        stuck_s = _STUCK_TIMEOUTS * timeout_s
        waits = self._waits_for_renewal(min(max(latency_s, waiting_s), stuck_s))
        is_blocked = self._apply_grace.tick() or waiting_s > stuck_s
        self._log_time.run_for(0.0 if waits or is_blocked else timeout_s)

    def _waits_for_renewal(self, latency_s: float) -> bool:
        slow_s = self._options.election_timeout_s_min
        if latency_s <= slow_s or not self._log_time.is_running:
            self._pauses.clear()
            self._paused_s = None
            return False
        now_s, now_ms = self._clock.monotonic_s(), self._log_time.now_ms()
        if self._paused_s is not None:
            at_ms, seconds = self._pauses[-1]
            self._pauses[-1] = (at_ms, seconds + now_s - self._paused_s)
        covered_ms = self._covered_ms(2 * latency_s)
        expiring = self._machine.leases_expiring(now_ms, now_ms + int(slow_s * 1000))
        waits = any(
            covered_ms <= lease.deadline_ms - lease.ttl_ms <= now_ms - lease.ttl_ms // 2
            and not is_implicit(lease.id)
            for lease in islice(expiring, _EXPIRING_MAX)
        )
        if waits and self._paused_s is None:
            self._pauses.append((now_ms, 0.0))
        self._paused_s = now_s if waits else None
        return waits

    def _covered_ms(self, grace_s: float) -> int:
        """Return the log time since which pauses add up to ``grace_s``, or 0 if they do not."""
        for at_ms, seconds in reversed(self._pauses):
            grace_s -= seconds
            if grace_s <= 0:
                return at_ms
        return 0


class Stamps:
    """Builds the stamp of a batch: the log time, the retention limits, the quota and Unix time.

    Two limits are extended. The newest event is kept however old it is, so that a client can read
    the current state and then watch from its revision, as etcd clients do. A busy cluster keeps
    more outcomes than configured, so that retried writes are still deduplicated.

    Recent history is kept beyond its limits, unless ``keeps_recent_history`` is cleared.
    """

    def __init__(self, context: NodeContext, log_time: LogTime) -> None:
        self._options = context.options
        self._log_time = log_time
        self._machine = context.machine
        self._unix_ms = context.unix_ms
        self._outcomes = context.options.outcomes_count_max
        self._counted_ms = 0  # the log time of the last count
        self.keeps_recent_history = True

    def now(self) -> Stamp:
        options, time_ms = self._options, self._log_time.stamp_ms()
        newest_ms = self._machine.newest_event_ms
        newest_age_s = 0 if newest_ms is None else (time_ms - newest_ms) // 1000 + 1
        # Unapplied entries may have later times and more outcomes, so keep as much as possible.
        if not self._log_time.is_running:
            newest_age_s = _LONG_S
            self._counted_ms = -_COUNTED_MS
            self._outcomes = options.outcomes_count_max * OUTCOMES_FACTOR
        elif not 0 <= time_ms - self._counted_ms < _COUNTED_MS:
            self._counted_ms, self._outcomes = time_ms, self._outcomes_count(time_ms)
        recent_s = recent_bytes = 0
        if self.keeps_recent_history:
            recent_s = min(options.history_age_s_min, options.history_age_s_max)
        if recent_s:
            recent_bytes = max(options.history_recent_bytes_max, options.history_bytes_max)
        return Stamp(
            time_ms,
            self._outcomes,
            options.outcomes_age_s_max,
            options.history_revisions_max,
            max(options.history_age_s_max, newest_age_s),
            options.history_bytes_max,
            options.quota_bytes,
            recent_s,
            recent_bytes,
            self._unix_ms(),
        )

    def _outcomes_count(self, time_ms: int) -> int:
        """Return how many request outcomes to retain for deduplicating retries.

        That is those in the retry window, plus pending writes.
        """
        usual, few = self._options.outcomes_count_max, self._options.outcomes_count_max // 2
        young = self._machine.outcomes_since(time_ms - RETRY_WINDOW_MS, few)
        wanted = usual if young == few else young + self._options.pending_writes_max
        wanted = max(wanted, self._machine.outcome_count - EVICTIONS_MAX)
        return max(usual, min(wanted, usual * OUTCOMES_FACTOR))


# --- Empty batches --------------------------------------------------------------------

INTERNAL_TICKET = Ticket(0)
"""The ticket of proposals whose receipt is not needed. Requests have tickets from 1 up."""
TOKENS_CHECKPOINT_MS: Final = 5_000
"""The checkpoint interval while tokens can expire. It is long because tokens last for months."""


class EmptyBatches:
    """Decides when an idle leader must append an empty batch to advance log time.

    Leases expire and history is compacted only when a batch with a late enough time is applied.
    Without client writes, the leader appends an empty batch as soon as something is due. While
    there are leases or expiring tokens, it also appends one periodically as a checkpoint. A new
    leader continues from the last time in the log, so the checkpoint interval bounds how much an
    election can extend them.

    The driver appends the batch when ``is_due`` is set and it has no other batch.
    """

    def __init__(self, context: NodeContext, *, stamps: Stamps) -> None:
        self._checkpoint_ms = context.options.lease_checkpoint_s * 1000
        self._machine = context.machine
        self._stamps = stamps
        self._leadership = context.leadership
        self._wake = context.wake
        self._awaited: Index | None = None  # the empty batch that is not applied yet
        self.is_due = False

    def tick(self) -> None:
        """Decide whether the leader must append an empty batch to advance log time (``is_due``).

        Nothing changes while the previous empty batch is pending.
        """
        if not self._leadership.is_leader:
            self.is_due, self._awaited = False, None
        elif self._awaited is None or self._awaited <= self._machine.applied_index:
            self._awaited = None
            self._update_due()

    def proposed(self, index: Index) -> None:
        """Record that an empty batch was appended at ``index``."""
        self.is_due, self._awaited = False, index

    def applied(self, index: Index, _size_bytes: int) -> None:
        """Once the pending empty batch is applied, wake the driver if another one is due."""
        if self._awaited is not None and index >= self._awaited:
            self._awaited = None
            self._update_due()
            if self.is_due:
                self._wake()

    def restored(self) -> None:
        """Ignore a snapshot install: only followers install one, and they append no batches."""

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
