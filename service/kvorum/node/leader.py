"""Who leads, since when nobody does, and when a leader was last heard and reached."""

import logging
from collections.abc import Callable

from kvorum.errors import Stopped
from kvorum.node.latency import Latency
from kvorum.node.options import NodeOptions
from kvorum.node.ports import Clock
from kvorum.raft.core import Core
from kvorum.raft.log import RaftLog
from kvorum.raft.messages import ReadState
from kvorum.raft.types import Index, NodeId, Term, Ticket

# --- freshness:
# How old a node's state may be: since when it lacks something that was committed.
#
# That a leader was heard says nothing of it: a node that catches up hears it all the time. Nor does
# it that a node leads: it may have been cut off, or halted, and another one elected since. So a
# leader has its lead confirmed again and again, as reads have. And messages that come after a
# silence
# may be as old as that: then a follower asks, too, before it believes them.

_TICKET_OFFSET = 1 << 62
"""From those of clients' reads."""


class Freshness:
    """Told of every message that carries the leader's commit index.

    ``needs_confirmation``: nothing that was heard counts before :meth:`ask` has an answer.
    """

    __slots__ = (
        *("_asked_s", "_clock", "_complete_s", "_first_ticket", "_heard_s", "_last_asked_s"),
        *("_silence_s_max", "_target", "_ticket", "needs_confirmation"),
    )

    def __init__(self, options: NodeOptions, clock: Clock) -> None:
        self._clock = clock
        self._silence_s_max = options.election_timeout_s_min
        self._complete_s: float | None = None
        self._target: tuple[Index, Term, float] | None = None  # committed then, not yet applied
        self._heard_s: float | None = None
        self._ticket = Ticket(options.incarnation + _TICKET_OFFSET)
        self._first_ticket = self._ticket  # of the questions that wait for an answer
        self._asked_s: float | None = None  # when that was, if there are any
        self._last_asked_s = 0.0
        self.needs_confirmation = True

    def on_leader_commit(self, log: RaftLog, commit: Index, term: Term) -> None:
        """The leader of ``term`` had committed so much, just now as it seems."""
        now_s = self._clock.monotonic_s()
        if self._heard_s is None or now_s - self._heard_s > self._silence_s_max:
            self.invalidate()
        self._heard_s = now_s
        if not self.needs_confirmation:
            self._set_target(log, commit, term, now_s)

    def invalidate(self) -> None:
        """Only what is asked from now on tells anything."""
        self.needs_confirmation = True
        self._asked_s = None

    def request_confirmation(self) -> Ticket | None:
        """Under which the core is to read now; None while an answer may still come.

        A late answer to a former question counts, too: on a slow link each is late.
        """
        now_s = self._clock.monotonic_s()
        if self._asked_s is None:
            self._first_ticket, self._asked_s = Ticket(self._ticket + 1), now_s
        elif now_s - self._last_asked_s < self._silence_s_max:
            return None
        self._ticket, self._last_asked_s = Ticket(self._ticket + 1), now_s
        return self._ticket

    def on_read_state(self, log: RaftLog, read: ReadState, term: Term) -> None:
        """The answer to any read, in ``term``."""
        asked_s = self._asked_s
        if asked_s is None or not self._first_ticket <= read.ticket <= self._ticket:
            return
        self._asked_s = None
        if read.index is not None:
            self.needs_confirmation = False
            self._set_target(log, read.index, term, asked_s)

    def age_s(self, log: RaftLog) -> float | None:
        """Everything that was committed so long ago is applied; None if that is not known."""
        self._check_applied(log)
        return None if self._complete_s is None else self._clock.monotonic_s() - self._complete_s

    def _set_target(self, log: RaftLog, commit: Index, term: Term, since_s: float) -> None:
        self._check_applied(log)
        if self._target is None:
            self._target = (commit, term, since_s)
            self._check_applied(log)

    def _check_applied(self, log: RaftLog) -> None:
        if self._target is None:
            return
        commit, term, since_s = self._target
        if log.applied < commit:
            return
        # Before it has committed in its own term, a leader may not know of all that is (§5.4.2).
        if log.term_at(commit) in (term, None):
            self._complete_s = since_s
        self._target = None


# --- known_leader

_REFUSAL_S = 10.0
"""For which a peer's refusal explains that nobody leads; it is repeated much more often."""


class KnownLeader:
    """The driver reports what the core knows; requests ask what to expect."""

    def __init__(
        self,
        options: NodeOptions,
        clock: Clock,
        is_connected: Callable[[NodeId], bool] = lambda _: True,
        boot_clock: Clock | None = None,
    ) -> None:
        """``is_connected``: whether what this node sends reaches a member.

        ``boot_clock`` tells how old things are: it goes on while the machine is suspended.
        """
        self._self = options.member
        self._grace_s = options.leaderless_grace_s
        self._clock = clock
        self._boot_clock = boot_clock or clock
        self._is_connected = is_connected
        self.leader: NodeId | None = None
        self._leaderless_since_s = clock.monotonic_s()
        self._heard_s: float | None = None
        self._reached_s = clock.monotonic_s()
        self.freshness = Freshness(options, self._boot_clock)
        self.latency = Latency(options, clock)
        self._heard_term: Term | None = None
        self._refusal = ""
        self._refused_s = 0.0

    def refused(self, why: str) -> None:
        """A peer will not talk to this node: that may be why it knows of no leader."""
        self._refusal, self._refused_s = why, self._clock.monotonic_s()

    def heard(self, term: Term | None = None) -> None:
        """Record a message from the leader of ``term``."""
        now_s = self._boot_clock.monotonic_s()
        if term is not None and term == self._heard_term and self._heard_s is not None:
            self.latency.heartbeat_gap(now_s - self._heard_s)
        self._heard_s, self._heard_term = now_s, term

    def last_contact_s(self) -> float | None:
        """Time since a leader was heard; 0 on the leader, None if never."""
        if self.is_leader:
            return 0.0
        return None if self._heard_s is None else self._boot_clock.monotonic_s() - self._heard_s

    def report(self, leader: NodeId | None) -> None:
        if leader is None and self.leader is not None:
            self._leaderless_since_s = self._clock.monotonic_s()
        if self.is_leader and leader != self._self:
            self.heard()  # until now it heard itself
        if leader == self._self and not self.is_leader:
            self.freshness.invalidate()
        self.leader = leader

    @property
    def is_leader(self) -> bool:
        return self.leader == self._self

    def leaderless_s(self) -> float:
        """For how long this node has known of no leader; 0 if it knows one."""
        if self.leader is not None:
            return 0.0
        return self._clock.monotonic_s() - self._leaderless_since_s

    def is_leaderless(self) -> bool:
        """No leader for so long that requests are refused at once instead of parked."""
        if self.leader is not None:
            return False
        return self.leaderless_s() > self._grace_s + 2 * self.latency.extra_election_s()

    def leader_unreachable_s(self) -> float:
        """For how long this node has heard a leader that it cannot reach; 0 if it can.

        Exact as long as somebody asks at every tick.
        """
        now_s = self._clock.monotonic_s()
        if self.leader is None or self.is_leader or self._is_connected(self.leader):
            self._reached_s = now_s
        return now_s - self._reached_s

    def is_leader_unreachable(self) -> bool:
        """Mute for longer than it takes to connect again."""
        return self.leader_unreachable_s() > self._grace_s

    @property
    def refusal(self) -> str:
        """What a peer holds against this node, if that is not long ago; else ""."""
        is_fresh = self._clock.monotonic_s() - self._refused_s < _REFUSAL_S
        return self._refusal if is_fresh else ""

    def no_leader_message(self) -> str:
        if self.leader is None and self.refusal:
            why = f"no leader: {self.refusal}"
        elif self.leader is None:
            why = "no leader: fewer than a majority of the nodes can reach each other"
        else:
            why = f"the leader ({self.leader}) did not answer in time"
        return f"{why}; nothing was applied by this request, it is safe to send again"


# --- fence:
# Why this node must not serve, if there is a reason.
#
# A node that was removed, or whose state differs from the majority's, stays up to be looked
# at; it answers nothing from its store, leads nobody, and says why.

_log = logging.getLogger("kvorum.node")


class Fence:
    """Down at first; once up it stays up until whoever raised it lowers it, or the process ends."""

    __slots__ = ("_on_lowered", "_on_raised", "reason")

    def __init__(self) -> None:
        self.reason: str | None = None
        self._on_raised: list[Callable[[], None]] = []
        self._on_lowered: list[Callable[[], None]] = []

    def when_raised(self, action: Callable[[], None]) -> None:
        self._on_raised.append(action)

    def when_lowered(self, action: Callable[[], None]) -> None:
        self._on_lowered.append(action)

    def raise_for(self, reason: str) -> None:
        """Stop serving; the first reason stays."""
        if self.reason is not None:
            return
        self.reason = reason
        _log.critical("this node stopped serving: %s", reason)
        for action in self._on_raised:
            action()

    def lower(self, reason: str) -> None:
        """Serve again, unless it is up for another reason than this one, which has passed."""
        if self.reason != reason:
            return
        self.reason = None
        _log.warning("this node serves again")
        for action in self._on_lowered:
            action()

    def check(self) -> None:
        """Raises :class:`Rejected` if the node must not serve."""
        if self.reason is not None:
            raise Stopped(f"this node stopped serving: {self.reason}; ask another one")


# --- eligibility:
# Whether a node may lead, or elect itself.


class Eligibility:
    """It may while it runs steadily, has a place in its cluster, and nothing has fenced it off."""

    def __init__(self, core: Core, fence: Fence) -> None:
        self._core = core
        self._fence = fence
        self._is_disk_healthy = self._is_admitted = True

    def set_disk_healthy(self, healthy: bool) -> None:
        """False: this node is a follower whose disk has stalled."""
        self._is_disk_healthy = healthy
        self.update()

    def set_admitted(self, admitted: bool) -> None:
        """False: the cluster knows this node under another id, or not at all."""
        self._is_admitted = admitted
        self.update()

    def update(self) -> None:
        """Tell the core, also after the fence was raised."""
        self._core.set_eligible(
            self._is_disk_healthy and self._is_admitted and self._fence.reason is None
        )
