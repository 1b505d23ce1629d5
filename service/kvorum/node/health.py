"""Whether clients should be sent to this node."""

import logging
from asyncio import Future
from collections.abc import Callable
from enum import Enum
from typing import Final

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

# --- availability:
# Decide whether this node should accept connections from clients that balance their own load.
#
# etcd's Go client sends calls to every connected endpoint in turn and does not retry writes. A node
# that cannot serve must therefore not be connected, as long as another node can serve. This differs
# from readiness: without a leader no node is ready, but clients have nowhere better to go, so they
# stay connected. A node cannot tell a partition from a cluster without a leader, and treats it
# alike.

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

    def __init__(self, context: NodeContext) -> None:
        self._core = context.core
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
            return (
                Serving.UNREACHABLE_LEADER
                if leadership.is_leader_unreachable()
                else self._as_follower()
            )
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
        has_applied_all = log.applied >= commit and not freshness.needs_confirmation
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


# --- drain:
# Sending clients elsewhere for a while, before this node is removed or stopped.
#
# Whoever comes all the same is served: only then may a Service or a load balancer take its time
# to hear of it.


class Drain:
    """Ends by itself, so that a node is not passed by for ever if whoever began it is gone."""

    __slots__ = ("_clock", "_until_s")

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._until_s: float | None = None

    def begin(self, seconds: float) -> None:
        """For so long from now on; 0 ends it."""
        self._until_s = self._clock.monotonic_s() + seconds if seconds else None

    def is_on(self) -> bool:
        """Asked at every request: without a drain it costs next to nothing."""
        if self._until_s is not None and self._clock.monotonic_s() >= self._until_s:
            self._until_s = None
        return self._until_s is not None


# --- first_users:
# A new cluster that is to begin with users serves nobody until it has some.


class FirstUsers:
    def __init__(self, context: NodeContext) -> None:
        self._begins_with_users = context.options.begins_with_users
        self._core = context.core
        self._machine = context.machine
        self._peers = context.peers
        self._name_of = context.name_of

    @property
    def are_awaited(self) -> bool:
        """Not in a store that is in use: its clients are not cut off.

        Nor while a member runs a release that knows no users. That one serves everybody anyway, and
        an upgrade only gets to it once this node is ready.
        """
        return (
            self._begins_with_users
            and self._machine.users.is_untouched
            and is_new(self._machine)
            and not any(0 < level < USERS_LEVEL for level in self._levels().values())
        )

    def reason(self) -> str:
        """Why nobody is served; "" if they are not pending."""
        if not self.are_awaited:
            return ""
        text = "the cluster gets its first users (AUTH_SETUP_DIR)"
        absent = [self._name_of(member) for member, level in self._levels().items() if not level]
        if self._machine.level >= USERS_LEVEL or not absent:
            return text
        return f"{text} as soon as all its members are connected: start {', '.join(sorted(absent))}"

    def _levels(self) -> dict[NodeId, int]:
        return levels_of_peers(self._core, self._peers)


def is_new(machine: StateMachine) -> bool:
    """Nobody ever wrote a key; revision 1 may be one at which nothing changed."""
    return machine.revision <= 1 and not len(machine.store)


def levels_of_peers(core: Core, peers: Peers) -> dict[NodeId, int]:
    """The newest format level that each other member knows; 0 while it is not connected."""
    others = core.membership.peers_of(core.state.node)
    return {member: peers.level_max_of(member) for member in others}


# --- readiness

_READY = "a leader is known and this node is caught up"


class Readiness:
    """Ready is who reaches a leader, is caught up and can write, also a learner."""

    def __init__(
        self,
        context: NodeContext,
        *,
        awaits_revision: Callable[[], bool],
        first_users: FirstUsers,
        stall: StallDetector,
        drain: Drain,
        availability: Availability,
    ) -> None:
        self._core = context.core
        self._machine = context.machine
        self._leadership = context.leadership
        self._awaits_revision = awaits_revision
        self._first_users = first_users
        self._fence = context.fence
        self._stall = stall
        self._drain = drain
        self._availability = availability
        self._has_caught_up = False  # has been level with a leader since the start
        self.is_stopping = False

    def announce_stop(self) -> None:
        """From now on it is not ready: whoever asks serves others who are."""
        self.is_stopping = True

    def check(self) -> tuple[bool, str]:
        """Whether it is ready, and why (not)."""
        problem = self._local_problem()
        if problem:
            return False, problem
        if self._leadership.leader is None:
            why = self._leadership.refusal or self._first_users.reason()
            return False, f"no leader is known: {why}" if why else "no leader is known"
        if self._leadership.is_leader_unreachable() or (
            not self._has_caught_up and self._leadership.leader_unreachable_s()
        ):
            why = self._leadership.refusal or "this node's log says why"
            return False, f"the leader ({self._leadership.leader}) cannot be reached: {why}"
        state = self._core.state
        # Before a snapshot has come, the leader may have told of no commit yet.
        known = max(state.leader_commit, state.log.commit, added_at_index(state.node))
        lag = known - self._machine.applied_index
        self._has_caught_up = self._has_caught_up or lag == 0
        if not self._has_caught_up:
            return False, f"catching up since the start: {lag} entries behind the leader"
        # A few large entries can take longer to arrive than requests wait.
        if lag > LAG_MAX or (lag and self._availability.state is Serving.BEHIND):
            return False, f"{lag} entries behind the leader"
        pending = self._pending_setup()
        return not pending, pending or _READY

    def _local_problem(self) -> str:
        """What no leader can mend."""
        if self.is_stopping:
            return "this node is stopping"
        if self._drain.is_on():
            return "this node is leaving"
        if self._fence.reason is not None:
            return f"this node stopped serving: {self._fence.reason}"
        return "the disk does not answer" if self._stall.hung_s() else ""

    def _pending_setup(self) -> str:
        """What a new voter, or a new cluster, still gets before it serves anybody."""
        if self._is_becoming_voter():
            return "this node has caught up, and gets its vote"
        if self._awaits_revision():
            return "the store gets its first revision"
        return self._first_users.reason()

    def _is_becoming_voter(self) -> bool:
        """It votes in a moment. Until then decisions may need the disks of all other voters.

        Whoever replaces one node after the other waits for this one before the next is emptied.
        """
        node, members = self._core.state.node, self._core.membership
        is_incoming = members.is_joint and node not in members.outgoing and node in members.voters
        return is_incoming or node in members.heirs


# --- full_store:
# Tells the log when the store becomes full, and when it takes writes again.
#
# The state machine decides that and logs nothing: it applies old entries anew at each start.

CURRENT_S: Final = 10.0
"""An older state may be the past, which this node still catches up with."""


class FullStore:
    """Looked after at every tick."""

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
            _log.warning("writes that need space are refused: %s", self._why(), extra=sizes)
        else:
            _log.info("the store takes writes again: it is not full any more", extra=sizes)

    def _why(self) -> str:
        if self._machine.alarms:
            return ALARM_RAISED
        if is_leaders_smaller(self._machine.size_bytes, self._options.quota_bytes):
            return f"the store is full, as {LEADERS_IS_SMALLER}"
        return (
            "the store is full. Delete keys until a tenth of the quota is free, or raise "
            "QUOTA_BYTES on all nodes"
        )


ALARM_RAISED: Final = (
    "the store counts as full because somebody raised the alarm NOSPACE; `etcdctl alarm disarm` "
    "ends that"
)
LEADERS_IS_SMALLER: Final = (
    "the leader's QUOTA_BYTES counts and is smaller than this node's: give all nodes the same value"
)


def is_leaders_smaller(size_bytes: int, quota_bytes: int) -> bool:
    """Whether a store that is full would not be so by this node's quota; 0: it has none."""
    return not quota_bytes or size_bytes * 100 <= quota_bytes * RELIEF_PERCENT


# --- state_comparison:
# Do the replicas still hold the same state?
#
# Whenever the log's own time crosses a multiple of the interval, every replica is at the
# same entry with what should be the same state. Each tells the others its hash and compares
# what it hears. The majority is right: a node that differs from it stops serving, because
# whatever it answers may be wrong. Where no majority agrees, everyone only raises the alarm:
# as soon as all voters have told their hashes, or when the next comparison begins.
#
# A restart heals faults of memory at most, and snapshots keep what is wrong. So the node remembers
# that on its disk, and serves again only when a later comparison finds its state to be right.

CHECKS_KEPT_MAX = 8


class StateComparison:
    def __init__(self, context: NodeContext, *, mark: StateMark | None) -> None:
        """The interval is in log time and must be equal on all nodes; 0 disables the check."""
        self._core = context.core
        self._machine = context.machine
        self._peers = context.peers
        self._fence = context.fence
        self._mark = mark
        self._wrong_at = None if mark is None else mark.wrong_at
        self._metrics = context.metrics.state
        self._name_of = context.name_of
        self._interval_ms = int(context.options.state_check_interval_s * 1000)
        self._period = 0
        self._hashes: dict[Index, dict[NodeId, int]] = {}  # by index, oldest first
        self._reported: set[tuple[Index, NodeId, bool]] = (
            set()
        )  # the last: whether a majority has_majority
        self.mismatches = 0  # since all voters agreed

    def recall(self) -> None:
        """What was wrong when the node stopped is taken to be wrong still."""
        if self._wrong_at is not None:
            self._fence.raise_for(_reason(self._wrong_at))

    def applied(self, index: Index, _size_bytes: int) -> None:
        """Costs a division."""
        if not self._interval_ms:
            return
        period = self._machine.time_ms // self._interval_ms
        if period != self._period:
            self._period = period
            self._broadcast_hash(index)

    def restored(self) -> None:
        """The state was replaced by a snapshot's."""
        if self._interval_ms:
            self._period = self._machine.time_ms // self._interval_ms

    def heard(self, message: StateHash) -> None:
        """Another replica's hash; of entries long gone or far away nothing is kept."""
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
        """Judge everyone who differs from the hash that a majority of the voters has.

        Voters that have told nothing yet may make a majority, but some may not run.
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
        if values.count(right) == len(voters) and index > differed_at:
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
            "replicas differ: the state of a node is not that of the others",
            extra={"peer": self._name_of(node), "index": index, "majority": has_majority},
        )
        if has_majority and node == self._core.state.node and self._wrong_at is None:
            self._fence.raise_for(_reason(index))
            self._persist_mark(index)

    def _on_match(self, index: Index) -> None:
        """News of an entry before the one where it was wrong may come late."""
        if self._wrong_at is not None and index > self._wrong_at:
            self._fence.lower(_reason(self._wrong_at))
            self._persist_mark(None)

    def _persist_mark(self, wrong_at: Index | None) -> None:
        self._wrong_at = wrong_at
        if self._mark is not None:
            self._mark.keep(wrong_at).add_done_callback(_log_failure)


def _reason(index: Index) -> str:
    return (
        f"its state at index {index} differs from the majority's. Stop it, keep a copy of "
        "its data directory for the report, and replace it: see docs/how-to/manage-members.md, "
        "'a lost disk'"
    )


def _log_failure(done: "Future[None]") -> None:
    """The node goes on: what it does now is right, only its next start may not be."""
    error = None if done.cancelled() else done.exception()
    if error is not None:
        _log.error(
            "cannot record whether this node's state is right: do not rely on it after a restart",
            extra={"why": str(error)},
        )
