"""Who leads, since when nobody does, and when a leader was last heard and reached."""

from collections.abc import Callable

from kvorum.node.health.freshness import Freshness
from kvorum.node.health.latency import Latency
from kvorum.node.options import NodeOptions
from kvorum.node.ports import Clock
from kvorum.raft.types import NodeId, Term

_REFUSAL_S = 10.0
"""For which a peer's refusal explains that nobody leads; it is repeated much more often."""


class KnownLeader:
    """The driver reports what the core knows; requests ask what to expect."""

    def __init__(
        self,
        options: NodeOptions,
        clock: Clock,
        is_connected: Callable[[NodeId], bool] = lambda _: True,
        lasting_clock: Clock | None = None,
    ) -> None:
        """``is_connected``: whether what this node sends reaches a member.

        ``lasting_clock`` tells how old things are: it goes on while the machine is suspended.
        """
        self._self = options.member
        self._grace_s = options.leaderless_grace_s
        self._clock = clock
        self._lasting_clock = lasting_clock or clock
        self._is_connected = is_connected
        self.leader: NodeId | None = None
        self._leaderless_since_s = clock.monotonic_s()
        self._heard_s: float | None = None
        self._reached_s = clock.monotonic_s()
        self.freshness = Freshness(options, self._lasting_clock)
        self.latency = Latency(options, clock)
        self._heard_term: Term | None = None
        self._refusal = ""
        self._refused_s = 0.0

    def refused(self, why: str) -> None:
        """A peer will not talk to this node: that may be why it knows of no leader."""
        self._refusal, self._refused_s = why, self._clock.monotonic_s()

    def heard(self, term: Term | None = None) -> None:
        """Record a message from the leader of ``term``."""
        now_s = self._lasting_clock.monotonic_s()
        if term is not None and term == self._heard_term and self._heard_s is not None:
            self.latency.heartbeat_gap(now_s - self._heard_s)
        self._heard_s, self._heard_term = now_s, term

    def last_contact_s(self) -> float | None:
        """Time since a leader was heard; 0 on the leader, None if never."""
        if self.is_leader:
            return 0.0
        return None if self._heard_s is None else self._lasting_clock.monotonic_s() - self._heard_s

    def report(self, leader: NodeId | None) -> None:
        if leader is None and self.leader is not None:
            self._leaderless_since_s = self._clock.monotonic_s()
        if self.is_leader and leader != self._self:
            self.heard()  # until now it heard itself
        if leader == self._self and not self.is_leader:
            self.freshness.doubt()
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

    def mute_s(self) -> float:
        """For how long this node has heard a leader that it cannot reach; 0 if it can.

        Exact as long as somebody asks at every tick.
        """
        now_s = self._clock.monotonic_s()
        if self.leader is None or self.is_leader or self._is_connected(self.leader):
            self._reached_s = now_s
        return now_s - self._reached_s

    def is_mute(self) -> bool:
        """Mute for longer than it takes to connect again."""
        return self.mute_s() > self._grace_s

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
