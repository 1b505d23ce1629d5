"""Whether this node should get requests.

``Availability`` decides whether etcd clients should stay connected, and ``Readiness`` decides the
result of ``/readyz``.
"""

import logging
from collections.abc import Callable
from enum import Enum

from kvorum.node.bootstrap.wiring import Bootstrap
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.latency import StallDetector
from kvorum.node.ports import Clock
from kvorum.node.restrictions import Cause
from kvorum.raft.membership import added_at_index
from kvorum.schemas.health_issues import LAG_MAX

_log = logging.getLogger("kvorum.node")


class Serving(Enum):
    """Whether the node serves clients, or why it does not."""

    YES = "it serves"
    STARTING = "it has not caught up since it started"
    BEHIND = "it is catching up with the leader"
    UNREACHABLE_LEADER = "it cannot reach the leader"
    RESTRICTED = "it has stopped serving"


class Availability:
    """Decides whether this node should accept connections from clients that balance their load.

    etcd's Go client sends calls to every connected endpoint in turn and does not retry writes. A
    node that cannot serve must therefore not be connected, as long as another node can serve. This
    differs from readiness: without a leader no node is ready, but clients have nowhere better to
    go, so they stay connected. A node cannot distinguish a partition from a cluster without a
    leader, and treats both alike.
    """

    def __init__(self, context: NodeContext) -> None:
        self._raft = context.raft
        self._machine = context.machine
        self._leadership = context.leadership
        self._restrictions = context.restrictions
        self._clock = context.clock
        # Lag is measured against the request timeout, so a node that is merely slow keeps serving.
        self._fresh_s = max(
            context.options.request_timeout_s / 2, context.options.election_timeout_s_max
        )
        # Long enough for an existing leader to reconnect to a restarted node.
        self._leader_wait_s = 2 * context.options.leaderless_grace_s
        self._stale_since_s: float | None = None
        self.state = Serving.STARTING
        self._on_changed: list[Callable[[Serving], None]] = []
        context.restrictions.when_changed(self.tick)

    def when_changed(self, action: Callable[[Serving], None]) -> None:
        """Call ``action`` with each new ``state``."""
        self._on_changed.append(action)

    def tick(self) -> None:
        """Re-evaluate whether this node should accept client connections."""
        previous, self.state = self.state, self._next_state()
        if self.state is previous:
            return
        if self.state in (Serving.BEHIND, Serving.UNREACHABLE_LEADER):
            _log.warning("clients should use other nodes: %s", self.state.value)
        elif self.state is Serving.YES and previous is not Serving.STARTING:
            _log.info("clients can use this node again")
        for action in self._on_changed:
            action(self.state)

    def _next_state(self) -> Serving:
        leadership = self._leadership
        if self._restrictions.reason is not None:
            return Serving.RESTRICTED
        if leadership.leader is not None and not leadership.is_leader:
            if leadership.is_leader_unreachable():
                return Serving.UNREACHABLE_LEADER
            return self._as_follower()
        self._stale_since_s = None
        if leadership.is_leader:
            return Serving.YES
        if leadership.leaderless_s() > self._leader_wait_s and not self._is_outside_cluster():
            return Serving.YES
        return self.state

    def _is_outside_cluster(self) -> bool:
        """Return whether this node is not a member, or peers reject it and no leader reached it."""
        if self._raft.node not in self._raft.membership.members:
            return True
        return bool(self._leadership.rejection) and self._leadership.last_contact_s() is None

    def _as_follower(self) -> Serving:
        log, commit = self._raft.log, self._raft.leader_commit
        freshness = self._leadership.freshness
        age_s = freshness.age_s(log)
        has_applied_all = log.applied >= commit and not freshness.needs_confirmation
        if age_s is not None and (age_s <= self._fresh_s or has_applied_all):
            self._stale_since_s = None
            return Serving.YES
        if self._machine.is_applying:  # A large delete delays the other nodes just as much.
            self._stale_since_s = None
            return self.state
        now_s = self._clock.monotonic_s()
        if self._stale_since_s is None:
            self._stale_since_s = now_s
        # After a long election every follower's state is old, but its log is complete. Such a
        # follower gets time to apply it, so that not all of them drop their clients at once.
        is_overdue = log.applied < commit and now_s - self._stale_since_s > self._fresh_s
        if self.state is Serving.YES and (log.last_index < commit or is_overdue):
            return Serving.BEHIND
        return self.state


class Drain:
    """A period in which the node reports that it is not ready, before it is removed or stopped.

    Requests are still served, because a load balancer takes time to notice. A drain expires, so
    that the node returns to service if the operator's tool crashes.
    """

    __slots__ = ("_clock", "_until_s")

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._until_s: float | None = None

    def start(self, seconds: float) -> None:
        """Report this node as not ready for ``seconds`` from now. 0 ends the drain."""
        self._until_s = self._clock.monotonic_s() + seconds if seconds else None

    def is_on(self) -> bool:
        """Return whether this node is draining, and so reports not ready. Cheap to call."""
        if self._until_s is not None and self._clock.monotonic_s() >= self._until_s:
            self._until_s = None
        return self._until_s is not None


_READY = "a leader is known and this node is caught up"


class Readiness:
    """The readiness probe. A voter or learner is ready if it is caught up and can accept writes."""

    def __init__(self, context: NodeContext, bootstrap: Bootstrap, stall: StallDetector) -> None:
        self._raft = context.raft
        self._machine = context.machine
        self._leadership = context.leadership
        self._bootstrap = bootstrap
        self._restrictions = context.restrictions
        self._stall = stall
        self.drain = Drain(context.clock)
        self.availability = Availability(context)
        self._has_caught_up = False  # with a leader, at least once since startup
        self.is_stopping = False

    def announce_stop(self) -> None:
        """Report "not ready" from now on, so that load balancers move clients to other nodes."""
        self.is_stopping = True

    @property
    def has_diverged(self) -> bool:
        """Whether this node has stopped serving because its state has diverged or is damaged."""
        damage = Cause.DIVERGED, Cause.UNVERIFIED, Cause.MEMORY_DAMAGED, Cause.FILE_DAMAGED
        return self._restrictions.has(*damage)

    def check(self) -> tuple[bool, str]:
        """Return whether this node is ready, and a human-readable reason."""
        problem = self._local_problem()
        if problem:
            return False, problem
        if self._leadership.leader is None:
            why = self._leadership.why_leaderless or self._bootstrap.first_users.reason()
            return False, f"no leader is known: {why}" if why else "no leader is known"
        if self._leadership.is_leader_unreachable() or (
            not self._has_caught_up and self._leadership.leader_unreachable_s()
        ):
            why = self._leadership.rejection or "see this node's log"
            return False, f"the leader ({self._leadership.leader}) cannot be reached: {why}"
        problem = self._lag_problem() or self._pending_setup()
        return not problem, problem or _READY

    def _lag_problem(self) -> str:
        """Return why this node is too far behind its leader to be ready, or ""."""
        state = self._raft
        # A new member may only have seen a snapshot that is older than its addition.
        known = max(state.leader_commit, state.log.commit, added_at_index(state.node))
        lag = known - self._machine.applied_index
        self._has_caught_up = self._has_caught_up or lag == 0
        if not self._has_caught_up:
            return f"catching up after startup: {lag} entries behind the leader"
        # Until it knows its staleness, it rejects users' watches and stale reads.
        if self._leadership.freshness.age_s(state.log) is None:
            return "catching up after startup: no quorum has confirmed this node's state yet"
        # A few large entries can take longer to arrive than requests wait.
        if lag > LAG_MAX or (lag and self.availability.state is Serving.BEHIND):
            return f"{lag} entries behind the leader"
        return ""

    def _local_problem(self) -> str:
        """Return a reason for not being ready that does not depend on the leader, or ""."""
        if self.is_stopping:
            return "this node is stopping"
        if self.drain.is_on():
            return "this node is draining"
        if self._restrictions.reason is not None:
            return f"this node stopped serving: {self._restrictions.reason}"
        return "the disk is not responding" if self._stall.hung_s() else ""

    def _pending_setup(self) -> str:
        """Return the setup step that a new voter or a new cluster is still waiting for, or ""."""
        if self._is_becoming_voter():
            return "this node has caught up and is becoming a voter"
        if self._bootstrap.first_revision.is_awaited:
            return "the store is creating its first revision"
        if self._bootstrap.cluster_uid.is_awaited:
            return "the new cluster is recording its UID"
        return self._bootstrap.first_users.reason()

    def _is_becoming_voter(self) -> bool:
        """Return whether this node is about to become a voter.

        Until it is one, the quorum may need all other voters. Reporting "not ready" stops a rolling
        replacement from wiping the next node's disk too early.
        """
        node, members = self._raft.node, self._raft.membership
        is_incoming = members.is_joint and node not in members.outgoing and node in members.voters
        return is_incoming or node in members.learners_to_promote
