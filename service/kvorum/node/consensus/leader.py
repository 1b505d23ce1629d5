"""This node's relation to leadership.

``KnownLeader`` tracks who the leader is and whether it is reachable. ``Freshness`` bounds the
staleness of the local state.
"""

from collections.abc import Callable
from math import inf
from typing import NamedTuple

from kvorum.node.consensus.latency import Latency
from kvorum.node.options import NodeOptions
from kvorum.node.ports import Clock
from kvorum.raft.messages import ReadState
from kvorum.raft.types import Index, NodeId, Term, Ticket
from kvorum.raft.view import LogView

_TICKET_OFFSET = 1 << 62
"""Keeps the tickets of confirmations apart from those of client reads."""


class Freshness:
    """Tracks the latest time at which all committed entries are known to have been applied here.

    Contact with the leader does not bound staleness, because a node that is catching up hears from
    it constantly. Neither does being the leader, which may have been partitioned or paused, and
    replaced. So this class records a commit index with the time at which it was current, and moves
    the bound to that time once the index is applied.

    A leader obtains such an index from regular ReadIndex rounds (§6.4). A follower takes it from
    the leader's messages, but only for two election timeouts after it sent a ReadIndex request that
    succeeded. That bounds the error if the messages are delayed, or if their sender has been
    replaced and has extended its timeout for a quorum. It also stops trusting them after a silence,
    since they may be as old as the silence. ``needs_confirmation`` asks for the next request, which
    is due halfway through that period.
    """

    __slots__ = (
        "_asked_s",
        "_clock",
        "_complete_s",
        "_contact_s",
        "_first_ticket",
        "_last_asked_s",
        "_silence_s_max",
        "_target",
        "_ticket",
        "_trusted_s",
        "_trusted_until_s",
        "confirmed_round",
        "has_caught_up",
        "needs_confirmation",
    )

    def __init__(self, options: NodeOptions, clock: Clock) -> None:
        self._clock = clock
        self._silence_s_max = options.election_timeout_s_min
        self._trusted_s = 2 * options.election_timeout_s_max
        self._trusted_until_s = -inf
        self._complete_s: float | None = None
        # A commit index that is not applied yet, its term, and when it was current.
        self._target: tuple[Index, Term, float] | None = None
        self._contact_s: float | None = None
        self._ticket = Ticket(options.incarnation + _TICKET_OFFSET)
        self._first_ticket = self._ticket  # of the outstanding requests
        self._asked_s: float | None = None  # when the first of them was sent
        self._last_asked_s = 0.0
        self.needs_confirmation = True
        self.confirmed_round = 0  # the ticket of the latest request that a quorum has confirmed
        # A linearizable read or a write of this process has completed. That can precede the first
        # bound, and shows that everything committed before its start is applied.
        self.has_caught_up = False

    @property
    def started_round(self) -> int:
        """The ticket of the latest request. Later requests have higher tickets."""
        return self._ticket

    def on_leader_commit(self, log: LogView, commit: Index, term: Term) -> None:
        """Update the staleness bound from a leader's message.

        ``commit`` is the highest index that any node can have committed when the message was sent.
        """
        now_s = self._clock.monotonic_s()
        if self._contact_s is None or now_s - self._contact_s > self._silence_s_max:
            self.invalidate()
        self._contact_s = now_s
        if now_s >= self._trusted_until_s - self._trusted_s / 2:
            self.needs_confirmation = True
        if now_s < self._trusted_until_s:
            self._set_target(log, commit, term, now_s)

    def invalidate(self) -> None:
        """Stop updating the staleness bound from leader messages until a new ReadIndex succeeds."""
        self.needs_confirmation = True
        self._asked_s, self._trusted_until_s = None, -inf

    def request_confirmation(self) -> Ticket | None:
        """Return the ID (ticket) for a ReadIndex request that measures this node's staleness.

        Return None if a recent request is pending. Responses to earlier attempts are still
        accepted, because on a slow link all of them arrive after the retry.
        """
        now_s = self._clock.monotonic_s()
        if self._asked_s is None:
            self._first_ticket, self._asked_s = Ticket(self._ticket + 1), now_s
        elif now_s - self._last_asked_s < self._silence_s_max:
            return None
        self._ticket, self._last_asked_s = Ticket(self._ticket + 1), now_s
        return self._ticket

    def on_read_state(self, log: LogView, read: ReadState, term: Term) -> None:
        """Update the staleness bound from a ReadIndex result, if this object requested it."""
        asked_s = self._asked_s
        if asked_s is None or not self._first_ticket <= read.ticket <= self._ticket:
            return
        self._asked_s = None
        if read.index is not None:
            self.needs_confirmation = False
            self.confirmed_round = read.ticket
            self._trusted_until_s = asked_s + self._trusted_s
            self._set_target(log, read.index, term, asked_s)

    def age_s(self, log: LogView) -> float | None:
        """Return how many seconds this node's state may lag behind the cluster, or None if unknown.

        Every entry that was committed at least this long ago has been applied on this node.
        """
        if self._target is not None:
            self._check_applied(log, self._target)
        return None if self._complete_s is None else self._clock.monotonic_s() - self._complete_s

    def _set_target(self, log: LogView, commit: Index, term: Term, since_s: float) -> None:
        if self._target is not None:
            self._check_applied(log, self._target)
        if self._target is None:
            self._target = (commit, term, since_s)
            if log.applied >= commit:
                self._check_applied(log, self._target)

    def _check_applied(self, log: LogView, target: tuple[Index, Term, float]) -> None:
        commit, term, since_s = target
        if log.applied < commit:  # It excludes an entry that is only partly applied.
            if (log.term_at(log.applied) or 0) > term:
                self._target = None  # It may have been uncommitted, and may never be reached.
            return
        # A leader's commit index may be too low until it has committed an entry of its term (§6.4).
        if log.term_at(commit) in (term, None):
            self._complete_s = since_s
        self._target = None


_REJECTION_S = 10.0
"""How long a peer's rejection is cited as the reason for having no leader.

The peer repeats it much more often than that while it applies.
"""


class Predecessor(NamedTuple):
    """The last leader that this node knew before that of ``term``, and when it last heard it."""

    term: Term
    leader: NodeId
    contact_s: float


class KnownLeader:
    """The current leader, and this node's contact with it. The driver keeps it up to date.

    ``is_connected`` returns whether this node's messages can reach a member. ``boot_clock``
    measures ages, and must keep running while the machine is suspended.
    """

    def __init__(
        self,
        options: NodeOptions,
        clock: Clock,
        is_connected: Callable[[NodeId], bool] = lambda _: True,
        boot_clock: Clock | None = None,
    ) -> None:
        self._self = options.member
        self._grace_s = options.leaderless_grace_s
        self._clock = clock
        self._boot_clock = boot_clock or clock
        self._is_connected = is_connected
        self.leader: NodeId | None = None
        self.is_leader = False
        self._previous: NodeId | None = None
        self._leaderless_since_s = clock.monotonic_s()
        self._contact_s: float | None = None
        self._reached_s = clock.monotonic_s()
        self.freshness = Freshness(options, self._boot_clock)
        self.latency = Latency(options, clock)
        self._contact_term: Term | None = None
        self._earlier_contact_s: float | None = None  # the last one before `_contact_term`
        self._led_term: Term | None = None  # the last term whose leader was known
        self.predecessor: Predecessor | None = None
        self._rejection = ""
        self._rejected_s = 0.0
        self._is_untrusted = False
        self.stalemate = ""
        """Why the running voters cannot elect a leader and which members to start, or ""."""

    def on_rejected(self, why: str, *, is_untrusted: bool = False) -> None:
        """Record why a peer rejected this node's connection, which may explain a missing leader."""
        self._rejection, self._rejected_s = why, self._clock.monotonic_s()
        self._is_untrusted = is_untrusted

    def on_leader_message(self, term: Term | None = None) -> None:
        """Record that a message from the leader of ``term`` has just arrived."""
        now_s = self._boot_clock.monotonic_s()
        gap_s = 0.0 if self._contact_s is None else now_s - self._contact_s
        if term != self._contact_term:
            self._earlier_contact_s = self._contact_s
        elif gap_s > self.latency.normal_s_max and term is not None:
            self.latency.heartbeat_gap(gap_s)
        self._contact_s, self._contact_term = now_s, term

    def last_contact_s(self) -> float | None:
        """Return the time since the last message from a leader: 0 on the leader, None if never."""
        if self.is_leader:
            return 0.0
        return None if self._contact_s is None else self._boot_clock.monotonic_s() - self._contact_s

    def on_leader_known(self, term: Term) -> None:
        """Record the last contact with the previous leader. Call it before :meth:`report`."""
        if term == self._led_term:
            return
        self._led_term = term
        previous = self.leader or self._previous
        contact_s = self._earlier_contact_s if term == self._contact_term else self._contact_s
        if self.is_leader:
            self.predecessor = Predecessor(term, self._self, self._clock.monotonic_s())
        elif previous is not None and contact_s is not None:
            age_s = self._boot_clock.monotonic_s() - contact_s
            self.predecessor = Predecessor(term, previous, self._clock.monotonic_s() - age_s)

    def predecessor_silence_s(self, member: NodeId) -> float | None:
        """Return the time since the last message of the leader that this node has replaced.

        Return None unless this node is the leader, and ``member`` was the last one before it.
        """
        if not self.is_leader or member != self._previous or self._contact_s is None:
            return None
        return self._boot_clock.monotonic_s() - self._contact_s

    def report(self, leader: NodeId | None) -> None:
        """Set the current leader, or None if there is none."""
        if leader is None and self.leader is not None:
            self._leaderless_since_s = self._clock.monotonic_s()
        if self.leader not in (None, leader):
            self._previous = self.leader
        if leader is not None:
            self._rejection = ""  # If it still applies, the peer repeats it.
        if self.is_leader and leader != self._self:
            self.on_leader_message()  # It was in contact with a leader, itself, until now.
        if leader == self._self and not self.is_leader:
            self.freshness.invalidate()
        self.leader, self.is_leader = leader, leader == self._self

    def leaderless_s(self) -> float:
        """Return how long this node has had no leader, or 0 if it has one."""
        if self.leader is not None:
            return 0.0
        return self._clock.monotonic_s() - self._leaderless_since_s

    def is_leaderless(self) -> bool:
        """Return whether the leader has been missing for so long that requests fail at once."""
        if self.leader is not None:
            return False
        return self.leaderless_s() > self._grace_s + 2 * self.latency.extra_election_s()

    def check_connection(self) -> bool:
        """Return False if there is a leader to which this node cannot send.

        The driver calls this on every tick, which records when the connection last worked.
        """
        if self.leader is None or self.is_leader or self._is_connected(self.leader):
            self._reached_s = self._clock.monotonic_s()
            return True
        return False

    def leader_unreachable_s(self) -> float:
        """Return how long this node has been unable to send to its leader, or 0 if it can."""
        if self.check_connection():
            return 0.0
        return self._clock.monotonic_s() - self._reached_s

    def is_leader_unreachable(self) -> bool:
        """Return whether the leader has been unreachable for longer than a reconnect takes."""
        return self.leader_unreachable_s() > self._grace_s

    @property
    def rejection(self) -> str:
        """The reason for which a peer recently rejected this node, or ""."""
        is_fresh = self._clock.monotonic_s() - self._rejected_s < _REJECTION_S
        return self._rejection if is_fresh else ""

    @property
    def is_untrusted(self) -> bool:
        """Whether :attr:`rejection` is about this node's secret or certificate."""
        return self._is_untrusted and bool(self.rejection)

    @property
    def why_leaderless(self) -> str:
        """The known reason for having no leader, or ""."""
        return self.stalemate or self.rejection

    def no_leader_message(self) -> str:
        """Return the error message for a request that no leader accepted."""
        if self.leader is None and self.why_leaderless:
            return f"no leader: {self.why_leaderless}"
        if self.leader is None:
            return "no leader: fewer than a majority of the nodes can reach each other"
        return f"the leader ({self.leader}) did not respond in time"
