"""All watches of a node, and how changes get to them.

An applied entry costs a comparison of revisions; if something changed and somebody watches,
also a reference to each event. Everything else happens in turns of the event loop, each with a
bounded amount of work, so that neither writes nor heartbeats wait for ten thousand watchers:
first changes go to the feeds, then some readers are woken, then some watches that began in the
past read a piece of the history. An idle watch costs neither a task nor a turn.
"""

import asyncio
import logging
from collections import Counter, deque
from collections.abc import Callable

from kvorum.errors import Compacted, InvalidRequest, Overloaded, Stopped, UserLimited
from kvorum.mvcc.commands import Access, Mode
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange
from kvorum.node.access import UNRESTRICTED, Permissions
from kvorum.node.context import NodeContext
from kvorum.node.latency import StallDetector
from kvorum.node.watches.fanout import Fanout
from kvorum.node.watches.feed import History, Link, PastChanges, Portion, Selector
from kvorum.node.watches.watch import EndReason, Watch
from kvorum.telemetry.metrics.requests import UserMetrics
from kvorum.telemetry.metrics.store import WatchMetrics

# --- user_watches:
# How many watches each user may have open at this node.


class UserWatches:
    """Whoever does not say who they are has no limit of their own."""

    def __init__(self, watches_max: int, machine: StateMachine, metrics: UserMetrics) -> None:
        self._watches_max = watches_max
        self._machine = machine
        self._metrics = metrics
        self._open: Counter[str] = Counter()  # by the prefix of the user's request ids

    def check(self, permissions: Permissions) -> None:
        """Before one begins. Raises ``UserLimited``, once users count."""
        has_most = permissions.user and self._open[permissions.prefix] >= self._watches_max
        if has_most and self._machine.users.mode is Mode.ON:
            self._metrics.limited.inc("watches")
            raise UserLimited(
                f"user {permissions.user!r} has {self._watches_max} watches open at this node "
                "(USER_WATCHES_MAX); close one, or watch more keys by each"
            )

    def began(self, permissions: Permissions) -> None:
        self._open[permissions.prefix] += 1

    def ended(self, permissions: Permissions) -> None:
        self._open[permissions.prefix] -= 1
        if not self._open[permissions.prefix]:
            del self._open[permissions.prefix]


# --- hub

WAKES_PER_TURN = 32
READS_PER_TURN = 8
"""Readers that go on in one turn of the event loop: some milliseconds, if all of them have much."""
EVENTS_PER_TURN = 1000
"""Of those readers together, unless one change has more."""

BUFFER_BYTES_MAX = 256 << 20


class WatchHub:
    """Create it inside the event loop that runs it."""

    def __init__(
        self,
        machine: History,
        *,
        watchers_max: int,
        buffer_events_max: int,
        metrics: WatchMetrics,
        buffer_bytes_max: int = BUFFER_BYTES_MAX,
        of_users: UserWatches | None = None,
    ) -> None:
        """``buffer_events_max`` may wait for one watch, ``buffer_bytes_max`` for all together.

        ``machine`` is the state machine that the applier applies to. ``of_users`` bounds each.
        """
        self._machine = machine
        self._watchers_max = watchers_max
        self._of_users = of_users
        self._metrics = metrics
        self._loop = asyncio.get_running_loop()
        self.watches: dict[Watch, None] = {}
        """Those that are open; to be read only."""
        self._fanout = Fanout(
            machine, events_max=buffer_events_max, bytes_max=buffer_bytes_max, end=self._end
        )
        self._feeds = self._fanout.index
        self._past = PastChanges(machine)
        self._behind: deque[Watch] = deque()  # wait for a piece of the history
        self._portion: Portion | None = None  # the last one that a reader took
        self._is_scheduled = False
        self._is_closed = False

    # --- for front ends --------------------------------------------------------------------

    @property
    def watchers(self) -> int:
        """How many watches are open."""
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
        """Changes at ``from_revision`` and later; None: those after the present.

        A revision that this node has not reached is waited for. Raises ``Compacted`` (with
        the oldest revision that can be watched from), ``Overloaded`` if there are too many
        watches or ranges, ``Rejected`` while the node stops, ``InvalidRequest``,
        and what ``permissions`` raise, which have to allow it for as long as it lasts.
        """
        permissions.check_keys(Access.READ, keys)
        revision = self._machine.revision
        position = revision if from_revision is None else from_revision - 1
        self._check(position, is_empty=not (puts or deletes))
        if self._of_users is not None:
            self._of_users.check(permissions)
        selector = Selector(keys, puts, deletes)
        self._feeds.places.take(selector)
        watch = Watch(
            self,
            selector,
            self._loop,
            revision=revision,
            position=position,
            permissions=permissions,
        )
        self.watches[watch] = None
        if self._of_users is not None:
            self._of_users.began(permissions)
        self._metrics.watchers = len(self.watches)
        if position >= revision:
            self._fanout.join(watch)
        return watch

    def close(self) -> None:
        """This node stops, or stops serving: every watch ends, and no other begins."""
        self._is_closed = True
        self.end_all()

    def reopen(self) -> None:
        """It serves again."""
        self._is_closed = False

    def end_all(self) -> None:
        """Every watch ends, and can go on at another node without missing anything."""
        for watch in tuple(self.watches):
            self._end(watch, "stopping", watch.progress + 1)

    # --- for the applier -------------------------------------------------------------------

    def applied(self, _index: int, _size_bytes: int, /) -> None:
        """An entry was applied."""
        if self._feeds and self._machine.revision != self._fanout.seen:
            self._fanout.collect()
            self._schedule()

    def restored(self) -> None:
        """A snapshot took the state's place; its history may begin behind what was seen."""
        self.applied(0, 0)

    # --- for watches -----------------------------------------------------------------------

    @property
    def level(self) -> int:
        """Everything up to this revision is in the feeds."""
        return self._fanout.level

    def park(self, watch: Watch, /, *, has_more: bool = False) -> None:
        """Its reader waits; only for its turn, if it ``has_more`` to take."""
        if has_more:
            self._fanout.waking.append(watch)
            self._schedule()
        elif watch.feed is not None:
            watch.feed.parked[watch] = None
        elif not watch.is_queued:
            watch.is_queued = True
            self._behind.append(watch)
            self._schedule()

    def portion(self, first: Link, /) -> Portion:
        """Readers of one feed come one after the other, so the next one often gets the same."""
        portion = self._portion
        if portion is None or portion.first is not first:
            portion = self._portion = Portion(first)
        return portion

    def taken(self, events: int, /) -> None:
        """A reader took so many."""
        self._metrics.events_sent += events

    def leave(self, watch: Watch, reason: EndReason, /) -> None:
        """Its reader wants no more, or may not have it."""
        if not watch.is_ended:
            self._end(watch, reason, watch.progress + 1)

    # --- beginnings and ends ---------------------------------------------------------------

    def _check(self, position: int, *, is_empty: bool) -> None:
        if is_empty:
            raise InvalidRequest("a watch of neither puts nor deletes would tell nothing")
        if self._is_closed:
            raise Stopped("this node is stopping; watch at another one")
        if len(self.watches) >= self._watchers_max:
            raise Overloaded(
                f"this node serves {self._watchers_max} watches already; watch at another one"
            )
        oldest = self._machine.compacted_revision + 1
        if position + 1 < oldest:
            self._metrics.ended("compacted")
            raise Compacted(
                f"changes before revision {oldest} are forgotten, so it cannot be watched from "
                f"{position + 1}: read the keys anew, and watch from there",
                oldest_revision=oldest,
            )

    def _end(self, watch: Watch, reason: EndReason, resume_revision: int) -> None:
        feed = watch.feed
        watch.end(reason, resume_revision)
        self.watches.pop(watch, None)
        if self._of_users is not None:
            self._of_users.ended(watch.permissions)
        self._metrics.watchers = len(self.watches)
        self._metrics.ended(reason)
        if feed is not None:
            self._fanout.left(feed)
        self._feeds.places.give_back(watch.selector)

    # --- turns -----------------------------------------------------------------------------

    def _schedule(self) -> None:
        if not self._is_scheduled:
            self._is_scheduled = True
            self._loop.call_soon(self._turn)

    def _turn(self) -> None:
        self._is_scheduled = False
        self._portion = None  # something may follow it now
        self._fanout.deliver()
        self._wake()
        self._read_history()
        if self._fanout.is_busy or self._fanout.waking or self._behind:
            self._schedule()

    def _wake(self) -> None:
        waking, events = self._fanout.waking, 0
        for _ in range(min(len(waking), WAKES_PER_TURN)):
            if events >= EVENTS_PER_TURN:
                break
            watch = waking.popleft()
            events += watch.first_events
            watch.wake()

    def _read_history(self) -> None:
        events = 0
        for _ in range(min(len(self._behind), READS_PER_TURN)):
            if events >= EVENTS_PER_TURN:
                break
            watch = self._behind.popleft()
            watch.is_queued = False
            if watch.is_waiting:
                self._advance(watch)
                events += watch.first_events
        if not self._behind:
            self._past.forget()

    def _advance(self, watch: Watch) -> None:
        """A piece of the history for a watch whose reader waits for it."""
        try:
            if watch.position < self._machine.revision:
                watch.receive(*self._past.read(watch.selector, watch.position))
        except Compacted:
            self._end(watch, "compacted", self._machine.compacted_revision + 1)
            return
        if watch.position >= self._machine.revision:
            self._fanout.join(watch)
        if watch.has_ready or (watch.feed is not None and watch.notifies_synced):
            watch.wake()
        else:
            self.park(watch)


# --- cut_off:
# Clients leave a node that hears no news, whatever keeps them from it.

AFTER_S = 5.0
"""Longer than elections take. New watches are let in meanwhile, and get no more time than that."""

_log = logging.getLogger("kvorum.node")


class CutOff:
    """Looked after at every tick. ``send_away`` ends connections that outlast their watches."""

    def __init__(self, context: NodeContext, stall: StallDetector, hub: WatchHub) -> None:
        self._core = context.core
        self._leadership = context.leadership
        self._stall = stall
        self._hub = hub
        self._rounds = 0  # in which watches have ended since it hears no news
        self._is_told = False
        self._late_from_s: float | None = None  # how old its state was when that was noticed
        self.send_away: Callable[[], None] = lambda: None

    def look(self) -> None:
        deaf_s, why = max(self._reasons())
        rounds = int(deaf_s // AFTER_S)
        if rounds > self._rounds:
            self._send_on(deaf_s, why)
        elif not rounds:
            self._is_told = False
        self._rounds = rounds

    def _send_on(self, deaf_s: float, why: str) -> None:
        if self._hub.watchers and not self._is_told:
            self._is_told = True
            _log.warning(
                "watches are sent on from this node to others: %s",
                why,
                extra={"watches": self._hub.watchers, "seconds": round(deaf_s)},
            )
        self._hub.end_all()
        self.send_away()

    def _reasons(self) -> tuple[tuple[float, str], ...]:
        """For how long each has kept news away; 0: not at all."""
        leadership = self._leadership
        leaderless_s = leadership.leaderless_s()
        if leaderless_s:  # a slow election is no reason to leave
            leaderless_s -= 2 * leadership.latency.extra_election_s()
        return (
            (max(leaderless_s, leadership.leader_unreachable_s()), "it reaches no leader"),
            (self._stall.hung_s(), "its disk does not answer"),
            (self._late_s(), "it lags behind its leader"),
        )

    def _late_s(self) -> float:
        """For how long its state has been too old: after a suspension it is, for a moment."""
        age_s = self._leadership.freshness.age_s(self._core.state.log) or 0.0
        if age_s <= AFTER_S:
            self._late_from_s = None
            return 0.0
        if self._late_from_s is None or age_s < self._late_from_s:
            self._late_from_s = age_s
        return age_s - self._late_from_s
