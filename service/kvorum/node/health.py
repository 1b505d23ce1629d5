"""The health of this node: availability, readiness, the store's quota, and replica divergence.

``Availability`` decides whether etcd clients should stay connected, and ``Readiness`` decides the
result of ``/readyz``. ``FullStore`` logs changes of the quota state. ``StateComparison`` detects
replicas whose state machines have diverged, and takes a node with damaged data out of service.
"""

import logging
from asyncio import Future
from collections.abc import Callable
from enum import Enum
from typing import Final

from kvorum.errors import StateDamaged
from kvorum.health_issues import LAG_MAX
from kvorum.mvcc.apply import RELIEF_PERCENT
from kvorum.mvcc.format_level import USERS_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.context import NodeContext
from kvorum.node.latency import StallDetector
from kvorum.node.ports import Clock, Peers, StateMark
from kvorum.raft.core import Core
from kvorum.raft.membership import added_at_index, majority
from kvorum.raft.messages import StateHash
from kvorum.raft.types import Index, NodeId

# --- Availability ---------------------------------------------------------------------

_log = logging.getLogger("kvorum.node")


class Serving(Enum):
    """Whether the node serves clients, or why it does not."""

    YES = "it serves"
    STARTING = "it has not caught up since it started"
    BEHIND = "it is catching up with the leader"
    UNREACHABLE_LEADER = "it cannot reach the leader"
    FENCED = "it has stopped serving"


class Availability:
    """Decides whether this node should accept connections from clients that balance their load.

    etcd's Go client sends calls to every connected endpoint in turn and does not retry writes. A
    node that cannot serve must therefore not be connected, as long as another node can serve. This
    differs from readiness: without a leader no node is ready, but clients have nowhere better to
    go, so they stay connected. A node cannot distinguish a partition from a cluster without a
    leader, and treats both alike.

    ``on_change`` is called with each new ``state``.
    """

    def __init__(self, context: NodeContext) -> None:
        self._core = context.core
        self._machine = context.machine
        self._leadership = context.leadership
        self._fence = context.fence
        self._clock = context.clock
        # Lag is measured against the request timeout, so a node that is merely slow keeps serving.
        self._fresh_s = max(
            context.options.request_timeout_s / 2, context.options.election_timeout_s_max
        )
        # Long enough for an existing leader to reconnect to a restarted node.
        self._leader_wait_s = 2 * context.options.leaderless_grace_s
        self._stale_since_s: float | None = None
        self.state = Serving.STARTING
        self.on_change: Callable[[Serving], None] = lambda _: None
        context.fence.when_raised(self.tick)

    def tick(self) -> None:
        """Re-evaluate whether this node should accept client connections. Call it on every tick."""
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
        if self._core.state.node not in self._core.membership.members:
            return True
        return bool(self._leadership.rejection) and self._leadership.last_contact_s() is None

    def _as_follower(self) -> Serving:
        log, commit = self._core.state.log, self._core.state.leader_commit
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


# --- Readiness ------------------------------------------------------------------------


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


class FirstUsers:
    """Blocks clients of a new cluster until its initial users (AUTH_SETUP_DIR) are created."""

    def __init__(self, context: NodeContext) -> None:
        self._begins_with_users = context.options.begins_with_users
        self._core = context.core
        self._machine = context.machine
        self._peers = context.peers
        self._name_of = context.name_of

    @property
    def are_awaited(self) -> bool:
        """Whether clients must be rejected because the initial users do not exist yet.

        This is false for a store that is already in use, whose clients must not be locked out. It
        is also false while a member runs a release without authentication. That member serves all
        clients anyway, and a rolling upgrade only reaches it once this node is ready.
        """
        return (
            self._begins_with_users
            and self._machine.users.is_untouched
            and is_new(self._machine)
            and not any(0 < level < USERS_LEVEL for level in self._levels().values())
        )

    def reason(self) -> str:
        """Return the error message for clients while the initial users are missing, or ""."""
        if not self.are_awaited:
            return ""
        text = "the cluster is creating its initial users (AUTH_SETUP_DIR)"
        absent = [self._name_of(member) for member, level in self._levels().items() if not level]
        if self._machine.level >= USERS_LEVEL or not absent:
            return text
        return f"{text} and needs all its members for that: start {', '.join(sorted(absent))}"

    def _levels(self) -> dict[NodeId, int]:
        return levels_of_peers(self._core, self._peers)


def is_new(machine: StateMachine) -> bool:
    """Return whether no key was ever written to the store. Revision 1 can exist without a write."""
    return machine.revision <= 1 and not len(machine.store)


def is_sole_voter(core: Core) -> bool:
    """Return whether this node alone is a quorum, so that no other must have its data."""
    return {*core.membership.voters, *core.membership.outgoing} == {core.state.node}


def levels_of_peers(core: Core, peers: Peers) -> dict[NodeId, int]:
    """Return the highest format version that each peer supports, or 0 if it is not connected."""
    others = core.membership.peers_of(core.state.node)
    return {member: peers.level_max_of(member) for member in others}


_READY = "a leader is known and this node is caught up"
_DIVERGED = "differs from the majority's"
_IN_DOUBT = "its data is in doubt"


class Readiness:
    """The readiness probe. A voter or learner is ready if it is caught up and can accept writes."""

    def __init__(
        self,
        context: NodeContext,
        *,
        awaits_revision: Callable[[], bool],
        awaits_uid: Callable[[], bool],
        first_users: FirstUsers,
        stall: StallDetector,
        drain: Drain,
        availability: Availability,
    ) -> None:
        self._core = context.core
        self._machine = context.machine
        self._leadership = context.leadership
        self._awaits_revision = awaits_revision
        self._awaits_uid = awaits_uid
        self._first_users = first_users
        self._fence = context.fence
        self._stall = stall
        self._drain = drain
        self._availability = availability
        self._has_caught_up = False  # with a leader, at least once since startup
        self.is_stopping = False

    def announce_stop(self) -> None:
        """Report "not ready" from now on, so that load balancers move clients to other nodes."""
        self.is_stopping = True

    @property
    def has_diverged(self) -> bool:
        """Whether this node has stopped serving because its state has diverged or is damaged."""
        reason = self._fence.reason or ""
        return _DIVERGED in reason or _IN_DOUBT in reason

    def check(self) -> tuple[bool, str]:
        """Return whether this node is ready, and a human-readable reason."""
        problem = self._local_problem()
        if problem:
            return False, problem
        if self._leadership.leader is None:
            why = self._leadership.rejection or self._first_users.reason()
            return False, f"no leader is known: {why}" if why else "no leader is known"
        if self._leadership.is_leader_unreachable() or (
            not self._has_caught_up and self._leadership.leader_unreachable_s()
        ):
            why = self._leadership.rejection or "see this node's log"
            return False, f"the leader ({self._leadership.leader}) cannot be reached: {why}"
        state = self._core.state
        # A new member may only have seen a snapshot that is older than its addition.
        known = max(state.leader_commit, state.log.commit, added_at_index(state.node))
        lag = known - self._machine.applied_index
        self._has_caught_up = self._has_caught_up or lag == 0
        if not self._has_caught_up:
            return False, f"catching up after startup: {lag} entries behind the leader"
        # A few large entries can take longer to arrive than requests wait.
        if lag > LAG_MAX or (lag and self._availability.state is Serving.BEHIND):
            return False, f"{lag} entries behind the leader"
        pending = self._pending_setup()
        return not pending, pending or _READY

    def _local_problem(self) -> str:
        """Return a reason for not being ready that does not depend on the leader, or ""."""
        if self.is_stopping:
            return "this node is stopping"
        if self._drain.is_on():
            return "this node is draining"
        if self._fence.reason is not None:
            return f"this node stopped serving: {self._fence.reason}"
        return "the disk is not responding" if self._stall.hung_s() else ""

    def _pending_setup(self) -> str:
        """Return the setup step that a new voter or a new cluster is still waiting for, or ""."""
        if self._is_becoming_voter():
            return "this node has caught up and is becoming a voter"
        if self._awaits_revision():
            return "the store is creating its first revision"
        if self._awaits_uid():
            return "the new cluster is recording its UID"
        return self._first_users.reason()

    def _is_becoming_voter(self) -> bool:
        """Return whether this node is about to become a voter.

        Until it is one, the quorum may need all other voters. Reporting "not ready" stops a rolling
        replacement from wiping the next node's disk too early.
        """
        node, members = self._core.state.node, self._core.membership
        is_incoming = members.is_joint and node not in members.outgoing and node in members.voters
        return is_incoming or node in members.heirs


# --- Quota ----------------------------------------------------------------------------

CURRENT_S: Final = 10.0
"""A state older than this is not logged, because the node may be replaying old entries."""


class FullStore:
    """Logs when the store becomes full, and when it accepts writes again.

    The state machine cannot log this itself, because it replays old entries at every start.
    """

    def __init__(self, context: NodeContext) -> None:
        self._options = context.options
        self._core = context.core
        self._machine = context.machine
        self._freshness = context.leadership.freshness
        self._logged_full = False

    def tick(self) -> None:
        if self._machine.is_full is self._logged_full:
            return
        age_s = self._freshness.age_s(self._core.state.log)
        if age_s is None or age_s > CURRENT_S:
            return
        self._logged_full = not self._logged_full
        sizes = {"store_bytes": self._machine.size_bytes, "quota_bytes": self._options.quota_bytes}
        if self._logged_full:
            _log.warning("rejecting writes that need space: %s", self._why(), extra=sizes)
        else:
            _log.info("the store accepts writes again: it is no longer full", extra=sizes)

    def _why(self) -> str:
        if self._machine.alarms:
            return ALARM_RAISED
        if is_leader_quota_smaller(self._machine.size_bytes, self._options.quota_bytes):
            return f"the store is full: {LEADERS_IS_SMALLER}"
        return (
            "the store is full. Delete keys until a tenth of the quota is free, or raise "
            "QUOTA_BYTES on all nodes"
        )


ALARM_RAISED: Final = (
    "the store is marked full because the NOSPACE alarm was raised; clear it with "
    "`etcdctl alarm disarm`"
)
LEADERS_IS_SMALLER: Final = (
    "the leader's smaller QUOTA_BYTES applies; set the same value on all nodes"
)


def is_leader_quota_smaller(size_bytes: int, quota_bytes: int) -> bool:
    """Return whether the store is full only because the leader's quota is below this node's.

    That is so if this node has no quota (0), or ``size_bytes`` is within ``RELIEF_PERCENT`` of it.
    """
    return not quota_bytes or size_bytes * 100 <= quota_bytes * RELIEF_PERCENT


# --- Divergence of replicas -----------------------------------------------------------

CHECKS_KEPT_MAX = 8


class StateComparison:
    """Compares state machine hashes between replicas, and fences this node if it has diverged.

    Whenever log time crosses a multiple of the check interval, all replicas are at the same entry
    and should have the same state. Each sends its hash to the others. A node whose hash differs
    from the majority's stops serving, because its responses may be wrong. If there is no majority,
    the nodes only report the mismatch, once all voters have sent their hashes or the next check
    starts.

    A restart does not repair a divergence that has reached a snapshot. The node therefore records
    the mismatch on disk (``mark``), and only serves again once a later check succeeds.

    A node that finds its own data damaged (:meth:`damaged`) is treated likewise. Its incremental
    hash still matches the others', so only a check after a restart counts.

    The check interval must be the same on all nodes; 0 disables the check.
    """

    def __init__(self, context: NodeContext, *, mark: StateMark | None) -> None:
        self._core = context.core
        self._machine = context.machine
        self._peers = context.peers
        self._fence = context.fence
        self._mark = mark
        self._diverged_index = None if mark is None else mark.wrong_at
        self._damage = "" if mark is None else mark.damage
        self._found_damage = False  # in this process
        self._metrics = context.metrics.state
        self._corruptions = context.metrics.scrub.corruptions
        self._name_of = context.name_of
        self._interval_ms = int(context.options.state_check_interval_s * 1000)
        self._period = 0
        self._hashes: dict[Index, dict[NodeId, int]] = {}  # by index, oldest first
        self._reported: set[tuple[Index, NodeId, bool]] = set()  # the bool: there was a majority
        self.mismatches = 0  # since all voters last agreed
        self._has_differed = False  # from the majority, in this process

    @property
    def is_confirmed(self) -> bool:
        """Whether this process found the reason for ``doubt`` itself, instead of recalling it."""
        return self._found_damage or self._has_differed

    @property
    def doubt(self) -> str | None:
        """Why this node's data cannot be trusted, or None if there is no reason to doubt it."""
        if self._diverged_index is None:
            return None
        if self._damage:
            return f"{_IN_DOUBT}: {self._damage} (see docs/runbooks/damaged-data.md)"
        return _reason(self._diverged_index)

    def recall(self) -> None:
        """Stop serving at startup if an earlier run recorded a mismatch or damage on disk.

        A sole voter has no peer to compare with, and has just verified all the data that it loaded.
        """
        if self._damage and is_sole_voter(self._core):
            _log.warning("the data was reloaded after damage", extra={"damage": self._damage})
            self._persist_mark(None)
        self._fence_if_untrusted()

    def damaged(self, what: str) -> None:
        """Stop serving because this node found damage that it cannot repair by itself."""
        if self._found_damage:
            return
        self._found_damage = True
        self._metrics.mismatches.inc()
        self.mismatches += 1
        if self._diverged_index is None:
            self._persist_mark(Index(self._machine.applied_index), what)
            self._fence_if_untrusted()

    def memory_damaged(self, damage: StateDamaged) -> None:
        """Count damaged memory, and stop serving."""
        self._corruptions.inc("memory")
        self.damaged(str(damage))

    def _fence_if_untrusted(self) -> None:
        if (doubt := self.doubt) is not None:
            # A backup is verified as it is written, and may be the last chance to save the data.
            is_last_copy = self._found_damage and is_sole_voter(self._core)
            self._fence.raise_for(doubt, allows_backup=is_last_copy)

    def applied(self, index: Index, _size_bytes: int) -> None:
        """Send the state hash to peers if entry ``index`` started a new check interval."""
        if not self._interval_ms:
            return
        period = self._machine.time_ms // self._interval_ms
        if period != self._period:
            self._period = period
            self._broadcast_hash(index)

    def restored(self) -> None:
        """Recompute the current hash check interval after a snapshot was installed."""
        if self._interval_ms:
            self._period = self._machine.time_ms // self._interval_ms

    def on_state_hash(self, message: StateHash) -> None:
        """Record a peer's state hash, unless it is older than all checks that are kept."""
        oldest = min(self._hashes, default=Index(0))
        if len(self._hashes) >= CHECKS_KEPT_MAX and message.index < oldest:
            return
        self._record(message.index, message.sender, message.hash)

    def _broadcast_hash(self, index: Index) -> None:
        for earlier in self._hashes:
            if earlier < index:
                self._compare(earlier, awaits_others=False)
        state = self._core.state
        value = self._machine.state_hash
        self._peers.send(
            [
                StateHash(to=peer, sender=state.node, term=state.term, index=index, hash=value)
                for peer in self._core.membership.peers_of(state.node)
            ]
        )
        self._record(index, state.node, value)

    def _record(self, index: Index, node: NodeId, value: int) -> None:
        self._hashes.setdefault(index, {})[node] = value
        while len(self._hashes) > CHECKS_KEPT_MAX:
            del self._hashes[min(self._hashes)]
        if index in self._hashes:
            self._compare(index)

    def _compare(self, index: Index, *, awaits_others: bool = True) -> None:
        """Report each node whose state hash at ``index`` differs from that of most voters.

        Without a majority, wait for the missing voters unless ``awaits_others`` is false. They may
        be down, so the next check ends the wait.
        """
        by_node = self._hashes[index]
        voters = self._core.membership.voters
        values = [by_node[voter] for voter in voters if voter in by_node]
        right = max(sorted(set(values)), key=values.count, default=None)
        if right is None:
            return
        has_majority = values.count(right) >= majority(len(voters))
        own = by_node.get(self._core.state.node)
        if has_majority and own is not None and awaits_others:
            self._metrics.checks.inc()
            if own == right:
                self._on_match(index)
        differed_at = max((each[0] for each in self._reported), default=0)
        if values.count(right) == len(voters) and index > differed_at and not self._found_damage:
            self.mismatches = 0
        is_complete = len(values) == len(voters) or not awaits_others
        if not has_majority and (not is_complete or len(set(values)) == 1):
            return
        for node, value in by_node.items():
            if value != right and (index, node, has_majority) not in self._reported:
                self._on_mismatch(index, node, has_majority=has_majority)

    def _on_mismatch(self, index: Index, node: NodeId, *, has_majority: bool) -> None:
        kept = {each for each in self._reported if each[0] in self._hashes}
        self._reported = kept | {(index, node, has_majority)}
        self._metrics.mismatches.inc()
        self.mismatches += 1
        _log.critical(
            "replicas differ: a node's state hash does not match the others",
            extra={"peer": self._name_of(node), "index": index, "majority": has_majority},
        )
        if has_majority and node == self._core.state.node:
            self._has_differed = True
            if self._diverged_index is None:
                self._persist_mark(index)
                self._fence_if_untrusted()

    def _on_match(self, index: Index) -> None:
        """Clear a recorded divergence, now that this node's state hash at ``index`` matched.

        A late check from before the mismatch does not clear it.
        """
        doubt, diverged_index = self.doubt, self._diverged_index
        if (
            doubt
            and diverged_index is not None
            and index > diverged_index
            and not self.is_confirmed
        ):
            self._persist_mark(None)
            self._fence.lower(doubt)

    def _persist_mark(self, wrong_at: Index | None, damage: str = "") -> None:
        self._diverged_index, self._damage = wrong_at, damage
        if self._mark is not None:
            self._mark.keep(wrong_at, damage).add_done_callback(_log_failure)


def _reason(index: Index) -> str:
    return f"its state at index {index} {_DIVERGED} (see docs/runbooks/state-mismatch.md)"


def _log_failure(done: "Future[None]") -> None:
    """Log a failure to record a state hash mismatch on disk. It only affects the next start."""
    error = None if done.cancelled() else done.exception()
    if error is not None:
        _log.error(
            "cannot save the result of the state check: it may be wrong after a restart",
            extra={"why": str(error)},
        )
