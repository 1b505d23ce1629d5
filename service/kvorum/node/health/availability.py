"""Decide whether this node should accept connections from clients that balance their own load.

etcd's Go client sends calls to every connected endpoint in turn and does not retry writes. A node
that cannot serve must therefore not be connected, as long as another node can serve. This differs
from readiness: without a leader no node is ready, but clients have nowhere better to go, so they
stay connected. A node cannot tell a partition from a cluster without a leader, and treats it alike.
"""

import logging
from collections.abc import Callable
from enum import Enum

from kvorum.node.health.fence import Fence
from kvorum.node.health.known_leader import KnownLeader
from kvorum.node.options import NodeOptions
from kvorum.node.ports import Clock
from kvorum.raft.core import Core

_log = logging.getLogger("kvorum.node")


class Serving(Enum):
    """Whether the node serves clients, or why it does not."""

    YES = "it serves"
    STARTING = "it has not caught up since it started"
    BEHIND = "it is catching up with the leader"
    UNREACHABLE_LEADER = "it cannot reach the leader"
    FENCED = "it has stopped serving"


class Availability:
    """Tracks ``state``, and calls ``on_change`` with each new one. Call :meth:`look` every tick."""

    def __init__(
        self, options: NodeOptions, core: Core, leadership: KnownLeader, fence: Fence, clock: Clock
    ) -> None:
        self._core = core
        self._leadership = leadership
        self._fence = fence
        self._clock = clock
        # Lag is measured against the request timeout, so a node that is merely slow keeps serving.
        self._fresh_s = max(options.request_timeout_s / 2, options.election_timeout_s_max)
        # Long enough for an existing leader to reconnect to a restarted node.
        self._leader_wait_s = 2 * options.leaderless_grace_s
        self._stale_since_s: float | None = None
        self.state = Serving.STARTING
        self.on_change: Callable[[Serving], None] = lambda _: None
        fence.when_raised(self.look)

    def look(self) -> None:
        """Update ``state``."""
        previous, self.state = self.state, self._next_state()
        if self.state is previous:
            return
        if self.state in (Serving.BEHIND, Serving.UNREACHABLE_LEADER):
            _log.warning("clients should use other nodes: %s", self.state.value)
        elif self.state is Serving.YES and previous is not Serving.STARTING:
            _log.info("clients can use this node again")
        self.on_change(self.state)

    def _next_state(self) -> Serving:
        leadership = self._leadership
        if self._fence.reason is not None:
            return Serving.FENCED
        if leadership.leader is not None and not leadership.is_leader:
            return Serving.UNREACHABLE_LEADER if leadership.is_mute() else self._as_follower()
        self._stale_since_s = None
        if leadership.is_leader:
            return Serving.YES
        if leadership.leaderless_s() > self._leader_wait_s and not self._is_outsider():
            return Serving.YES
        return self.state

    def _is_outsider(self) -> bool:
        """Whether the lack of a leader says nothing about the cluster: this node has not joined."""
        if self._core.state.node not in self._core.membership.members:
            return True
        return bool(self._leadership.refusal) and self._leadership.last_contact_s() is None

    def _as_follower(self) -> Serving:
        log, commit = self._core.state.log, self._core.state.leader_commit
        freshness = self._leadership.freshness
        age_s = freshness.age_s(log)
        has_applied_all = log.applied >= commit and not freshness.is_doubtful
        if age_s is not None and (age_s <= self._fresh_s or has_applied_all):
            self._stale_since_s = None
            return Serving.YES
        now_s = self._clock.monotonic_s()
        if self._stale_since_s is None:
            self._stale_since_s = now_s
        # After a long election every follower's state is old, but its log is complete. Such a
        # follower gets time to apply it, so that not all of them drop their clients at once.
        is_overdue = log.applied < commit and now_s - self._stale_since_s > self._fresh_s
        if self.state is Serving.YES and (log.last_index < commit or is_overdue):
            return Serving.BEHIND
        return self.state
