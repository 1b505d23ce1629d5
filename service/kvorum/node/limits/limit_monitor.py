"""Reports shared limits that are nearly used up and who uses them, and why a store is full."""

import logging
from collections import defaultdict
from collections.abc import Callable, Iterator
from itertools import islice
from math import inf
from typing import Final

from kvorum.mvcc.history.event_history import EVENT_BYTES
from kvorum.mvcc.keys.store import StoreReads
from kvorum.mvcc.types import FULL_MESSAGE, Exceeded
from kvorum.net.shared_limits import SharedLimit, top_prefix
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.driver import Driver
from kvorum.node.limits.admission import LockWaiters, WriteAdmission
from kvorum.node.limits.memory import MemoryGuard
from kvorum.node.options import QUEUE_LENGTH_MAX
from kvorum.schemas.health_issues import IssueKind, LimitIssue
from kvorum.telemetry.metrics.process import LimitSample
from kvorum.util.logs import Throttle
from kvorum.util.sizes import size_text

_log = logging.getLogger("kvorum.node")

NEAR: Final = 0.8
CHECK_S: Final = 1.0
LINGER_S: Final = 10.0
"""How long a rejection is reported, because a queue can fill and drain between two checks."""
QUIET_S: Final = 60.0
"""The minimum interval between two log lines about one limit."""
_SAMPLES: Final = 32
_EVENTS_PER_SAMPLE: Final = 16


class LimitMonitor:
    """The shared limits of one node. Components register theirs with :meth:`add`."""

    def __init__(
        self, context: NodeContext, driver: Driver, memory: MemoryGuard, writes: WriteAdmission
    ) -> None:
        self._context = context
        self._stamps = driver.stamps
        self._full_store = FullStore(context)
        self.memory = memory
        self.writes = writes
        self.lock_waiters = LockWaiters(context, QUEUE_LENGTH_MAX)
        self._limits = [self.writes.leases.limit, self.lock_waiters.ledger.limit]
        self.add(*driver.proposals.writes.limits, *driver.reads.limits)
        context.metrics.limits.sample_from(self.sample)
        self._rejections: dict[str, tuple[int, float]] = {}  # their number, and when it last rose
        self._warnings = Throttle(QUIET_S, context.clock.monotonic_s)
        self._checked_s = -inf

    def add(self, *limits: SharedLimit) -> None:
        self._limits += limits

    def tick(self) -> None:
        self.memory.tick()
        self.writes.tick()
        self._full_store.tick()
        self.lock_waiters.ledger.sweep()
        self._stamps.keeps_recent_history = not self.memory.is_short
        now_s = self._context.clock.monotonic_s()
        if now_s - self._checked_s < CHECK_S:
            return
        self._checked_s = now_s
        for name, issue in self._issues(self._warnings.is_due):
            self._warnings.restart(name)
            text = issue.describe() if self._context.options.slow_request_keys else issue.text
            _log.warning("near a limit: %s", text, extra={"limit": name})

    def log_etcd_rejection(self, exceeded: Exceeded, user: str) -> None:
        """Log the quota of a prefix that has rejected a write, which etcd's error cannot name."""
        if self._warnings.allows((exceeded.limit, exceeded.prefix)):
            _log.warning(
                "an etcd client got 'database space exceeded': %s",
                exceeded.describe(),
                extra={"prefix": exceeded.prefix.decode(errors="backslashreplace"), "user": user},
            )

    def issues(self) -> tuple[LimitIssue, ...]:
        return tuple(issue for _, issue in self._issues(lambda _: True))

    def sample(self) -> LimitSample:
        usage = {limit.name: limit.usage() for limit in self._limits}
        usage["history"] = self._history_usage()
        rejections = {limit.name: limit.rejections for limit in self._limits}
        use = self.memory.use
        return LimitSample(
            shares={name: used / max(limit, 1) for name, (used, limit) in usage.items()},
            rejections={**rejections, "memory": self.memory.rejections},
            memory_used_bytes=None if use is None else use.used_bytes,
            memory_limit_bytes=None if use is None else use.limit_bytes,
        )

    def _issues(self, is_wanted: Callable[[str], bool]) -> Iterator[tuple[str, LimitIssue]]:
        for limit in self._limits:
            has_rejected = self._has_rejected(limit.name, limit.rejections)
            if is_wanted(limit.name) and (issue := _issue_of(limit, has_rejected=has_rejected)):
                yield limit.name, issue
        if is_wanted("history") and (issue := self._history_issue()):
            yield "history", issue
        memory = self.memory
        is_rejecting = self._has_rejected("memory", memory.rejections) or memory.is_short
        if not is_wanted("memory") or memory.use is None:
            return
        if is_rejecting:
            text = f"{memory.describe()}; large reads and growing writes are rejected"
            yield "memory", LimitIssue(IssueKind.MEMORY_FULL, text)
        elif memory.use.share >= NEAR:
            yield "memory", LimitIssue(IssueKind.MEMORY_NEARLY_FULL, memory.describe())

    def _has_rejected(self, name: str, rejections: int) -> bool:
        now_s = self._context.clock.monotonic_s()
        seen, seen_s = self._rejections.get(name, (0, -inf))
        if rejections > seen:
            self._rejections[name] = rejections, now_s
        return rejections > seen or now_s - seen_s < LINGER_S

    def _history_usage(self) -> tuple[int, int]:
        """Return the size of the history if all of it is recent, or else 0, and its hard limit."""
        options, machine = self._context.options, self._context.machine
        oldest_ms = machine.store.oldest_event_ms
        is_recent = (
            options.history_age_s_min > 0
            and oldest_ms is not None
            and machine.time_ms - oldest_ms <= options.history_age_s_min * 1000
        )
        limit = max(options.history_recent_bytes_max, options.history_bytes_max)
        return machine.history_bytes if is_recent else 0, limit

    def _history_issue(self) -> LimitIssue | None:
        """Report recent history near its hard limit, or above the usual one because of one key."""
        used, limit = self._history_usage()
        is_near = used >= NEAR * limit
        if not is_near and used <= self._context.options.history_bytes_max:
            return None
        key, prefix = largest_in_history(self._context.machine.store)
        if not is_near and key is None:
            return None
        text = (
            f"recent writes use {size_text(used)} of {size_text(limit)} of history "
            "(HISTORY_RECENT_BYTES_MAX)"
        )
        return LimitIssue(IssueKind.NEAR_LIMIT, text, key, prefix if key is None else None)


def _issue_of(limit: SharedLimit, *, has_rejected: bool) -> LimitIssue | None:
    used, most = limit.usage()
    if used >= NEAR * most:
        text, found = f"{used} of {most} {limit.unit} are in use", limit.largest()
    elif has_rejected:
        text, found = f"the limit of {most} {limit.unit} was nearly reached", limit.last_rejected
    else:
        return None
    if found is None:
        return LimitIssue(IssueKind.NEAR_LIMIT, text)
    holder, held = found
    text += f"; the largest holder is {holder.describe()}, with at least {held}"
    return LimitIssue(IssueKind.NEAR_LIMIT, text, prefix=holder.prefix or None)


def largest_in_history(store: StoreReads) -> tuple[bytes | None, bytes | None]:
    """Return the key and the prefix that use most of the history. Each is None if there is none.

    This samples the revisions at evenly spaced sizes, so its cost does not depend on their number.
    """
    keys, prefixes = defaultdict[bytes, float](float), defaultdict[bytes, float](float)
    for number in range(_SAMPLES):
        kept_bytes = store.history_bytes * (2 * number + 1) // (2 * _SAMPLES)
        revision = store.surplus(store.revision, 0, kept_bytes)
        sizes = [
            (event.key, EVENT_BYTES + len(event.previous.value if event.previous else b""))
            for event, _ in islice(store.timed_events(revision - 1), _EVENTS_PER_SAMPLE)
            if event.revision == revision
        ]
        total = sum(size for _, size in sizes)
        for key, size in sizes:
            keys[key] += size / total
            prefixes[top_prefix(key)] += size / total
    return _majority(keys), _majority(prefixes) or None


def _majority(shares: dict[bytes, float]) -> bytes | None:
    return next((name for name, share in shares.items() if 2 * share > _SAMPLES), None)


CURRENT_S: Final = 10.0
"""A state older than this is not logged, because the node may be replaying old entries."""


class FullStore:
    """Logs when the store becomes full, and when it accepts writes again.

    The state machine cannot log this itself, because it replays old entries at every start.
    """

    def __init__(self, context: NodeContext) -> None:
        self._options = context.options
        self._raft = context.raft
        self._machine = context.machine
        self._freshness = context.leadership.freshness
        self._logged_full = False

    def tick(self) -> None:
        if self._machine.is_full is self._logged_full:
            return
        age_s = self._freshness.age_s(self._raft.log)
        if age_s is None or age_s > CURRENT_S:
            return
        self._logged_full = not self._logged_full
        sizes = {
            "store_bytes": self._machine.size_bytes,
            "reserved_bytes": self._machine.retention.reserved_bytes,
            "quota_bytes": self._options.quota_bytes,
        }
        if self._logged_full:
            _log.warning("rejecting writes that need space: %s", self._why(), extra=sizes)
        else:
            _log.info("the store accepts writes again: it is no longer full", extra=sizes)

    def _why(self) -> str:
        exceeded = self._machine.exceeded_by(1, self._options.quota_bytes)
        return FULL_MESSAGE if exceeded is None else exceeded.describe()
