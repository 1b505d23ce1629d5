"""The watch hub, which owns a node's watches and schedules the delivery of their events.

The REST, etcd and native gRPC watch APIs all read from it. Each watch receives every change of its
keys exactly once, in revision order, or ends with a revision to resume from.

As in etcd, a watch is synced or unsynced. A *synced* watch has caught up with the store and is
attached to a feed, which it shares with all watches of the same keys. An *unsynced* watch started
in the past. It reads the history one slice at a time, only when its reader asks, and joins its feed
on reaching the current revision. The check and the join are not separated by an await, and a watch
skips revisions that it already has, so there is no gap and no duplicate.

Applying an entry costs one comparison of revisions. If keys changed and synced watches exist, the
hub also takes references to the new events, because the next entry may compact them. All other work
runs in steps on the event loop. Each step is bounded, so that writes and heartbeats never wait for
ten thousand watchers:

1. Distribute collected events to the feeds that match (:mod:`.fanout`).
2. Wake some of the readers whose feeds have new changes.
3. Read a slice of the history for some of the unsynced watches.

An idle watch needs no task and causes no step. A slow reader never delays writes or other readers:
once too much is buffered for it, its watch ends as ``lagging`` and can be resumed from the history.
"""

import asyncio
import logging
from collections import Counter, deque
from collections.abc import Callable

from kvorum.errors import Compacted, InvalidRequest, Overloaded, Stopped, UserLimited
from kvorum.mvcc.commands import Access, Mode
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, single_key
from kvorum.net.shared_limits import SharedLimit
from kvorum.node.access import UNRESTRICTED, Permissions, holder_of
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.latency import StallDetector
from kvorum.node.kv.watches.fanout import Fanout
from kvorum.node.kv.watches.feed import Batch, HistoryReader, Link, Selector, WatchedState
from kvorum.node.kv.watches.watch import EndReason, Watch
from kvorum.node.options import WATCH_SLICE_EVENTS
from kvorum.telemetry.metrics.requests import UserMetrics
from kvorum.telemetry.metrics.store import WatchMetrics

_log = logging.getLogger("kvorum.node")

WAKES_PER_STEP = 32
READS_PER_STEP = 8
"""The readers served in one step. That takes a few milliseconds if each has a full batch."""
EVENTS_PER_STEP = 1000
"""The events that those readers receive in total. A single change can exceed it."""

BUFFER_BYTES_MAX = 256 << 20


class UserWatchLimit:
    """Limits each user's open watches on this node. Anonymous clients are exempt."""

    def __init__(self, watches_max: int, machine: StateMachine, metrics: UserMetrics) -> None:
        self._watches_max = watches_max
        self._machine = machine
        self._metrics = metrics
        self._open: Counter[str] = Counter()  # by the user's request ID prefix

    def check(self, permissions: Permissions) -> None:
        """Raise ``UserLimited`` if the user has too many watches and authentication is required."""
        is_at_limit = permissions.user and self._open[permissions.prefix] >= self._watches_max
        if is_at_limit and self._machine.users.mode is Mode.ON:
            self._metrics.limited.inc("watches")
            raise UserLimited(
                f"user {permissions.user!r} has {self._watches_max} watches open on this node "
                "(USER_WATCHES_MAX); close one, or watch a prefix instead of many keys"
            )

    def opened(self, permissions: Permissions) -> None:
        self._open[permissions.prefix] += 1

    def closed(self, permissions: Permissions) -> None:
        self._open[permissions.prefix] -= 1
        if not self._open[permissions.prefix]:
            del self._open[permissions.prefix]


class WatchHub:
    """All watches of a node. It must be created on the event loop that runs it.

    ``buffer_events_max`` applies to each watch, and ``buffer_bytes_max`` to all watches together.
    """

    def __init__(
        self,
        machine: WatchedState,
        *,
        watchers_max: int,
        buffer_events_max: int,
        slice_events: int = WATCH_SLICE_EVENTS,
        metrics: WatchMetrics,
        buffer_bytes_max: int = BUFFER_BYTES_MAX,
        user_limit: UserWatchLimit | None = None,
    ) -> None:
        self._machine = machine
        self._watchers_max = watchers_max
        self._user_limit = user_limit
        self._metrics = metrics
        self._loop = asyncio.get_running_loop()
        self.watches: dict[Watch, None] = {}
        """The open watches. Callers must not modify it."""
        self._fanout = Fanout(
            machine, events_max=buffer_events_max, bytes_max=buffer_bytes_max, end=self._end
        )
        self._feeds = self._fanout.index
        self._history = HistoryReader(machine, slice_events)
        self._unsynced: deque[Watch] = deque()  # their readers are waiting
        self._batch: Batch | None = None  # the most recently built one
        self._is_scheduled = False
        self._is_closed = False
        self._shared = SharedLimit("watches", "watches (WATCHERS_MAX)", self._usage)
        self.limits = (self._shared, self._feeds.limits.shared)

    def _usage(self) -> tuple[int, int]:
        return len(self.watches), self._watchers_max

    # --- For front ends -------------------------------------------------------------------

    @property
    def watchers(self) -> int:
        """The number of open watches."""
        return len(self.watches)

    def open(
        self,
        keys: KeyRange,
        *,
        from_revision: int | None = None,
        puts: bool = True,
        deletes: bool = True,
        permissions: Permissions = UNRESTRICTED,
    ) -> Watch:
        """Open a watch that starts at ``from_revision``, or after the current revision if None.

        A future revision is allowed. The caller needs read permission for as long as the watch is
        open. Raises ``Compacted`` with the oldest available revision, ``Overloaded`` if there are
        too many watches or ranges, ``Stopped`` during shutdown, and ``InvalidRequest``.
        """
        permissions.check_keys(Access.READ, keys)
        revision = self._machine.revision
        position = revision if from_revision is None else from_revision - 1
        self._check(position, is_empty=not (puts or deletes))
        if self._user_limit is not None:
            self._user_limit.check(permissions)
        if position < revision and self._is_unchanged_key(keys, position):
            position = revision
        selector = Selector(keys, puts, deletes)
        holder = holder_of(permissions, keys.start)
        if holder is not None:
            self._shared.check(holder)
        self._feeds.limits.acquire(selector, holder)
        watch = Watch(self, selector, self._loop, revision, position, permissions=permissions)
        self.watches[watch] = None
        if holder is not None:
            watch.holder = holder
            self._shared.add(holder)
        if self._user_limit is not None:
            self._user_limit.opened(permissions)
        self._metrics.watchers = len(self.watches)
        if position >= revision:
            self._fanout.join(watch)
        return watch

    def close(self) -> None:
        """End all watches and reject new ones, because the node stops serving."""
        self._is_closed = True
        self.end_all()

    def reopen(self) -> None:
        """Accept new watches again after :meth:`close`."""
        self._is_closed = False

    def end_all(self) -> None:
        """End all watches. Their clients can resume on another node without missing a change."""
        for watch in tuple(self.watches):
            self._end(watch, "stopping", watch.progress + 1)

    # --- For the applier ------------------------------------------------------------------

    def applied(self, _index: int, _size_bytes: int, /) -> None:
        """Collect the events of a newly applied entry and schedule their delivery."""
        if self._feeds and self._machine.revision != self._fanout.seen:
            self._fanout.collect()
            self._schedule()

    def restored(self) -> None:
        """Resume event delivery after a snapshot install, ending watches that it left behind."""
        self.applied(0, 0)

    # --- For watches ----------------------------------------------------------------------

    @property
    def delivered_revision(self) -> int:
        """The revision up to which all events have been made available to synced watches."""
        return self._fanout.delivered_revision

    def park(self, watch: Watch, /, *, has_more: bool = False) -> None:
        """Register that a watch's reader is waiting, to wake it on the next matching change.

        With ``has_more``, changes are already available, and it is woken soon.
        """
        if has_more:
            self._fanout.waking.append(watch)
            self._schedule()
        elif watch.feed is not None:
            watch.feed.parked[watch] = None
        elif not watch.is_queued:
            watch.is_queued = True
            self._unsynced.append(watch)
            self._schedule()

    def batch(self, first: Link, /) -> Batch:
        """Return the next changes for a watch whose first unread change is at link ``first``.

        The last batch is cached, because the readers of a feed run consecutively and usually stand
        at the same link.
        """
        batch = self._batch
        if batch is None or batch.first is not first:
            batch = self._batch = Batch(first)
        return batch

    def count_sent(self, events: int, /) -> None:
        """Count ``events`` watch events as sent to a client, in the metrics."""
        self._metrics.events_sent += events

    def leave(self, watch: Watch, reason: EndReason, /) -> None:
        """End a watch, unless it has already ended."""
        if not watch.is_ended:
            self._end(watch, reason, watch.progress + 1)

    # --- Opening and ending ---------------------------------------------------------------

    def _check(self, position: int, *, is_empty: bool) -> None:
        """Raise if a watch that starts after revision ``position`` cannot be opened."""
        if is_empty:
            raise InvalidRequest("a watch must include puts, deletes or both")
        if self._is_closed:
            raise Stopped("this node is stopping; watch on another node")
        if len(self.watches) >= self._watchers_max:
            raise Overloaded(
                f"this node has reached its limit of {self._watchers_max} watches; watch on "
                "another node"
            )
        oldest = self._machine.compacted_revision + 1
        if position + 1 < oldest:
            self._metrics.ended.inc("compacted")
            raise Compacted(
                f"cannot watch from revision {position + 1}: the history before revision {oldest} "
                "is compacted; read the keys again, and watch from there",
                oldest_revision=oldest,
            )

    def _is_unchanged_key(self, keys: KeyRange, position: int) -> bool:
        """Return whether ``keys`` is one existing key that was last written by ``position``.

        Its watch need not read the history. This is the usual case for a lock's waiter.
        """
        record = self._machine.get(keys.start) if keys == single_key(keys.start) else None
        return record is not None and record.mod_revision <= position

    def _end(self, watch: Watch, reason: EndReason, resume_revision: int) -> None:
        feed = watch.feed
        watch.end(reason, resume_revision)
        self.watches.pop(watch, None)
        if watch.holder is not None:
            self._shared.remove(watch.holder)
        if self._user_limit is not None:
            self._user_limit.closed(watch.permissions)
        self._metrics.watchers = len(self.watches)
        self._metrics.ended.inc(reason)
        if feed is not None:
            self._fanout.on_watch_left(feed)
        self._feeds.limits.release(watch.selector, watch.holder)

    # --- Delivery steps -------------------------------------------------------------------

    def _schedule(self) -> None:
        if not self._is_scheduled:
            self._is_scheduled = True
            self._loop.call_soon(self._step)

    def _step(self) -> None:
        self._is_scheduled = False
        self._batch = None  # its feed may grow now
        self._fanout.deliver()
        self._wake()
        self._read_history()
        if self._fanout.is_busy or self._fanout.waking or self._unsynced:
            self._schedule()

    def _wake(self) -> None:
        waking, events = self._fanout.waking, 0
        for _ in range(min(len(waking), WAKES_PER_STEP)):
            if events >= EVENTS_PER_STEP:
                break
            watch = waking.popleft()
            events += watch.first_events
            watch.wake()

    def _read_history(self) -> None:
        events = 0
        for _ in range(min(len(self._unsynced), READS_PER_STEP)):
            if events >= EVENTS_PER_STEP:
                break
            watch = self._unsynced.popleft()
            watch.is_queued = False
            if watch.wants_history:
                self._advance(watch)
                events += watch.first_events
        if not self._unsynced:
            self._history.clear()

    def _advance(self, watch: Watch) -> None:
        """Read the next slice of history for an unsynced watch, and sync it if it has caught up."""
        try:
            if watch.position < self._machine.revision:
                watch.receive(*self._history.read(watch.selector, watch.position))
        except Compacted:
            self._end(watch, "compacted", self._machine.compacted_revision + 1)
            return
        if watch.position >= self._machine.revision:
            self._fanout.join(watch)
        if watch.has_ready or (watch.feed is not None and watch.notifies_synced):
            watch.wake()
        else:
            self.park(watch)


# --- Moving clients off an isolated node ------------------------------------------------------

ISOLATION_S = 5.0
"""How long a node may be isolated before its watches end. Elections take less time.

New watches are still accepted, and are ended at the same interval.
"""


class IsolationMonitor:
    """Ends all watches while this node receives no updates, so that clients fail over.

    Without a leader, only the watches that need one end.
    """

    def __init__(self, context: NodeContext, stall: StallDetector, hub: WatchHub) -> None:
        self._raft = context.raft
        self._machine = context.machine
        self._leadership = context.leadership
        self._stall = stall
        self._hub = hub
        self._rounds = 0  # times that watches were ended during this isolation
        self._has_warned = False
        self._lag_start_s: float | None = None  # the state's age when the lag was noticed
        self._on_isolated: list[Callable[[bool], None]] = []

    def when_isolated(self, action: Callable[[bool], None]) -> None:
        """Call ``action``, with whether a leader is known, each time that the watches are ended.

        The servers use this to close connections that would outlive their watches.
        """
        self._on_isolated.append(action)

    def tick(self) -> None:
        """End the watches once for every ``ISOLATION_S`` that this node is cut off."""
        isolated_s, reason = max(self._reasons())
        rounds = int(isolated_s // ISOLATION_S)
        if rounds > self._rounds:
            self._cancel_watches(isolated_s, reason)
        elif not rounds:
            self._has_warned = False
        self._rounds = rounds

    def _cancel_watches(self, isolated_s: float, reason: str) -> None:
        has_leader = self._leadership.leader is not None
        watches = [watch for watch in self._hub.watches if has_leader or watch.needs_leader]
        if watches and not self._has_warned:
            self._has_warned = True
            _log.warning(
                "ending watches so that their clients move to another node: %s",
                reason,
                extra={"watches": len(watches), "seconds": round(isolated_s)},
            )
        for watch in watches:
            self._hub.leave(watch, "stopping")
        for action in self._on_isolated:
            action(has_leader)

    def _reasons(self) -> tuple[tuple[float, str], ...]:
        """Return (seconds, reason) for each way to be cut off; 0 seconds if it does not apply."""
        leadership = self._leadership
        leaderless_s = leadership.leaderless_s()
        if leaderless_s:  # allow for elections on a slow network
            leaderless_s -= 2 * leadership.latency.extra_election_s()
        return (
            (max(leaderless_s, leadership.leader_unreachable_s()), "no leader is reachable"),
            (self._stall.hung_s(), "the disk is stalled"),
            (self._lagging_s(), "this node lags behind the leader"),
        )

    def _lagging_s(self) -> float:
        """Return how many seconds this node's state has been stale.

        It is briefly stale after a process pause or a time without a leader. A large delete does
        not count, because it delays the other nodes just as much.
        """
        age_s = self._leadership.freshness.age_s(self._raft.log) or 0.0
        if age_s <= ISOLATION_S or self._leadership.leader is None or self._machine.is_applying:
            self._lag_start_s = None
            return 0.0
        if self._lag_start_s is None or age_s < self._lag_start_s:
            self._lag_start_s = age_s
        return age_s - self._lag_start_s
