"""Metrics and log messages about Raft: commit latency, round trips, events and follower health.

Everything here only observes the core and its messages, and has no effect on consensus.
"""

import logging
from collections import deque
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final

from kvorum.node.consensus.connectivity import Links
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.latency import StallDetector
from kvorum.node.ports import Clock
from kvorum.raft import early_commit
from kvorum.raft.membership import address_of
from kvorum.raft.messages import AppendEntries, AppendResponse, Event, EventKind, Message
from kvorum.raft.progress import ProgressState
from kvorum.raft.state import State
from kvorum.raft.types import Index, NodeId, Role, Term
from kvorum.telemetry.metrics.distribution import Distribution
from kvorum.telemetry.metrics.raft import (
    Follower,
    NodeSample,
    RaftMetrics,
    ReplicationMetrics,
    ReplicationSample,
)

# --- Commit latency and round trips ---------------------------------------------------

_SAMPLE_WEIGHT: Final = 1 / 8
"""The weight of a new sample in the moving average of a round trip, as in TCP (RFC 6298)."""


class WaitTimes:
    """Measures commit latency and peer round trips while this node is the leader."""

    def __init__(self, context: NodeContext) -> None:
        self._state = context.core.state
        self._clock = context.clock
        self._led_term: Term | None = None
        self._commits = CommitTimes(context.metrics.replication.commits)
        self._round_trips = RoundTrips(context.metrics.replication)

    def on_append_response(self, response: AppendResponse) -> None:
        """Measure a peer's round trip if ``response`` is for the term that this node leads."""
        if response.term == self._led_term and self._state.role is Role.LEADER:
            seconds = self._round_trips.on_response(response, self._clock.monotonic_s())
            if seconds is not None and (progress := self._state.progress.get(response.sender)):
                progress.round_trip_s += _SAMPLE_WEIGHT * (seconds - progress.round_trip_s)

    def update(self, sent: Sequence[Message]) -> None:
        """Time new entries and commits, and start timing the round trips of the ``sent`` messages.

        The leader calls this in each step.
        """
        state = self._state
        if state.term == self._led_term:
            self._commits.update(state.log.last_index, state.log.commit, self._clock)
        else:
            self._led_term = state.term
            self._commits.reset(state.log.last_index)
            self._round_trips.reset()
        for message in sent:
            if type(message) is not AppendEntries or message.is_notice:
                continue
            # Commits do not wait for learners, which may be distant.
            if message.to in state.voting_peers:
                silent_ticks = state.progress[message.to].silent_ticks
                is_silent = silent_ticks >= state.options.election_ticks_max
                self._round_trips.sent(message, self._clock.monotonic_s(), is_silent=is_silent)


class CommitTimes:
    """Measures the time from append to commit for each entry of one term.

    The entries that a leader starts with are excluded: no client waits for its no-op, and the
    append time of older entries is unknown. Memory use is bounded by the uncommitted entries.
    """

    def __init__(self, durations: Distribution) -> None:
        self._durations = durations
        self._appended: deque[tuple[Index, float]] = deque()  # each step's last index and time
        self._last = self._counted = Index(0)

    def reset(self, last: Index) -> None:
        """Restart commit latency measurement for a new term, with the entries after ``last``."""
        self._appended.clear()
        self._last = self._counted = last

    def update(self, last: Index, commit: Index, clock: Clock) -> None:
        """Start timing new entries up to ``last``; record commit latency up to ``commit``."""
        if last == self._last and commit <= self._counted:
            return
        now_s = clock.monotonic_s()
        if last != self._last:
            self._appended.append((last, now_s))
            self._last = last
        appended = self._appended
        while appended and commit > self._counted:
            end, appended_s = appended[0]
            committed = min(end, commit)
            self._durations.observe_repeated(now_s - appended_s, committed - self._counted)
            self._counted = committed
            if committed == end:
                appended.popleft()


_NEVER: Final = -1.0
"""The send time while no message is being timed."""
_NOTHING: Final = -1
"""The expected match index or round if the response is not identified by it."""
_NOT_TIMED: Final = (_NEVER, _NOTHING, _NOTHING)


class _Peer:
    """The message that is being timed for one peer.

    It was sent at ``sent_s``, and its response is the first that reaches ``match`` and ``round``.
    ``is_quiet`` means that all messages appear to have been acknowledged.
    """

    __slots__ = ("durations", "is_quiet", "match", "round", "sent_match", "sent_round", "sent_s")

    def __init__(self, durations: Distribution) -> None:
        self.durations = durations
        self.sent_s, self.match, self.round = _NOT_TIMED
        self.sent_match = 0  # the highest index sent to the peer
        self.sent_round = 0
        self.is_quiet = True


class RoundTrips:
    """Measures the round trip of one AppendEntries at a time for each peer.

    Responses do not identify their requests. A message with new entries is matched by its last
    index, and one with a new ReadIndex round by the round number. A plain heartbeat is only timed
    if no other message is in flight until its response, so a lost heartbeat cannot distort a later
    sample.
    """

    def __init__(self, metrics: ReplicationMetrics) -> None:
        self._metrics = metrics
        self._peers: dict[NodeId, _Peer] = {}

    def reset(self) -> None:
        """Discard the round-trip measurements in progress, at the start of a new term."""
        self._peers.clear()

    def sent(self, append: AppendEntries, now_s: float, *, is_silent: bool = False) -> None:
        """Time the round trip of an AppendEntries, unless the peer seems to be down."""
        peer = self._peers.get(append.to)
        if peer is None:
            peer = self._peers[append.to] = _Peer(self._metrics.round_trips(append.to))
        end = append.entries[-1].index if append.entries else 0
        if is_silent:
            peer.sent_s, peer.match, peer.round = _NOT_TIMED
        elif peer.match == peer.round == _NOTHING:  # No identifiable message is being timed.
            peer.sent_s = now_s
            if end > peer.sent_match:
                peer.match = end
            elif append.round > peer.sent_round:
                peer.round = append.round
            elif end or not peer.is_quiet:
                peer.sent_s = _NEVER
        peer.sent_match = max(peer.sent_match, end)
        peer.sent_round, peer.is_quiet = append.round, False

    def on_response(self, response: AppendResponse, now_s: float) -> float | None:
        """Record and return the round trip in seconds, if ``response`` completes one."""
        peer = self._peers.get(response.sender)
        if peer is None:
            return None
        seconds = None
        if response.success:  # Otherwise entries must be resent, which would distort the sample.
            peer.is_quiet = response.match >= peer.sent_match
            if response.match < peer.match or response.round < peer.round:
                return None
            if peer.sent_s != _NEVER:
                seconds = now_s - peer.sent_s
                peer.durations.observe(seconds)
        peer.sent_s, peer.match, peer.round = _NOT_TIMED
        return seconds


# --- Events ---------------------------------------------------------------------------

_log = logging.getLogger("kvorum.raft")

_MESSAGES = {
    EventKind.PRE_CAMPAIGN: "no contact with a leader: starting a pre-vote",
    EventKind.CAMPAIGN: "starting an election",
    EventKind.VOTE: "granted a vote",
    EventKind.REFUSE_VOTE: "rejected a vote request",
    EventKind.LEADER: "this node leads",
    EventKind.FOLLOW: "following a leader",
    EventKind.STEP_DOWN: "stepped down as leader",
    EventKind.TRUNCATE: "removed entries that a former leader never committed",
    EventKind.REFUSE_APPEND: "rejected entries",
    EventKind.LOST_ENTRIES: "a follower has lost what it acknowledged: was its disk replaced?",
    EventKind.MEMBERSHIP: "the membership changed",
    EventKind.REMOVED: "this node is no longer a member of the cluster",
    EventKind.SEND_SNAPSHOT: "a follower needs compacted entries: sending it a snapshot",
    EventKind.INSTALL_SNAPSHOT: "installed a snapshot from the leader",
    EventKind.TRANSFER: "transferring leadership",
    EventKind.TRANSFER_FAILED: "the leadership transfer failed: this node remains the leader",
}
_ROUTINE = {EventKind.REFUSE_APPEND}  # normal when a follower starts to catch up
_ALARMING = {
    EventKind.STEP_DOWN,
    EventKind.LOST_ENTRIES,
    EventKind.REMOVED,
    EventKind.TRANSFER_FAILED,
}


class NodeObserver:
    """Logs and counts the events of the Raft core.

    A stable cluster logs nothing. During an election, the log shows who campaigned, who rejected
    them, and why.
    """

    def __init__(self, metrics: RaftMetrics, name_of: Callable[[str], str]) -> None:
        self._metrics = metrics
        self._name_of = name_of
        self._is_leaderless_logged = False

    def event(self, event: Event) -> None:
        self._metrics.event(event)
        level = self._level(event)
        fields: dict[str, object] = {"term": event.term}
        if event.node is not None:
            fields["peer"] = self._name_of(event.node)
        if event.reason:
            fields["why"] = event.reason
        _log.log(level, _MESSAGES[event.kind], extra=fields)

    def _level(self, event: Event) -> int:
        kind = event.kind
        if kind in _ROUTINE or event.is_pre_vote:
            return logging.DEBUG
        if kind in _ALARMING:
            return logging.WARNING
        if kind is EventKind.PRE_CAMPAIGN:
            # A partitioned node repeats its pre-vote indefinitely, so only the first is logged.
            was_logged, self._is_leaderless_logged = self._is_leaderless_logged, True
            return logging.DEBUG if was_logged else logging.INFO
        return logging.INFO

    def leader_changed(self, term: Term, leader: NodeId | None) -> None:
        """Record a new leader, or the loss of the leader if ``leader`` is None."""
        if leader is None:
            _log.warning("no leader is known", extra={"term": term})
        else:
            self._metrics.leader_changes.inc()
            self._is_leaderless_logged = False


# --- Followers ------------------------------------------------------------------------


def active_voters(state: State) -> int | None:
    """Return the number of responsive voters including the leader, or None on other nodes."""
    if state.role is not Role.LEADER:
        return None
    others = sum(_is_active(state, voter) for voter in state.voting_peers)
    return others + state.membership.is_voter(state.node)


def _is_active(state: State, voter: NodeId) -> bool:
    return state.progress[voter].is_active(state.options.election_ticks_max)


def replication_sample(state: State, name_of: Callable[[str], str]) -> ReplicationSample:
    """Return metric labels for all peers, and on the leader, each follower's lag and backlog."""
    members = dict.fromkeys((*state.peers, *state.progress))
    labels = labels_of(members, name_of)
    followers = []
    for peer, progress in state.progress.items():
        in_flight = progress.inflight + (progress.state is ProgressState.PROBE and progress.waiting)
        followers.append(Follower(labels[peer], state.log.last_index - progress.match, in_flight))
    return ReplicationSample(labels, tuple(followers))


def labels_of(members: Collection[str], name_of: Callable[[str], str]) -> Mapping[str, str]:
    """Return a unique metric label for each member: its SELF_ID if possible, otherwise its id.

    During a replacement two members have the same SELF_ID, and the newer one gets it.
    """
    owners: dict[str, str] = {}
    for member in members:
        name = name_of(member)
        owner = owners.get(name)
        if owner is None or _age(member) > _age(owner):
            owners[name] = member
    names = {member: name for name, member in owners.items()}
    return {member: names.get(member, member) for member in members}


def _age(member: str) -> tuple[str, int, str]:
    """Return a sort key that orders the ids of one address by creation: a:1, a:1#f, a:1#10."""
    return address_of(NodeId(member)), len(member), member


def node_sample(
    context: NodeContext, stall: StallDetector, links: Links, writes: int, reads: int
) -> NodeSample:
    """Return the node's gauges. ``writes`` and ``reads`` are the numbers of pending requests."""
    state, leadership = context.core.state, context.leadership
    membership, leader = context.core.membership, leadership.leader
    options, latency = context.options, leadership.latency
    return NodeSample(
        term=state.term,
        commit_index=state.log.commit,
        applied_index=context.machine.applied_index,
        first_index=state.log.first_index,
        last_index=state.log.last_index,
        log_memory_bytes=state.log.memory_bytes,
        leader="" if leader is None else context.name_of(leader),
        is_leader=leadership.is_leader,
        is_learner=state.node in membership.learners,
        is_read_replica=context.options.is_read_replica,
        has_leader=leader is not None,
        is_serving=context.restrictions.reason is None,
        is_disk_stalled=stall.is_disk_stalled,
        is_committing_early=early_commit.is_active(state),
        election_timeout_seconds=options.election_timeout_s_max
        + max(latency.extra_silence_s(), latency.extra_election_s()),
        request_timeout_seconds=options.request_timeout_s + latency.extra_request_s(),
        voters=len(membership.voters),
        learners=len(membership.learners),
        active_voters=active_voters(state),
        quorum_margin=links.connectivity().margin() if leadership.is_leader else None,
        proposals_pending=writes,
        reads_pending=reads,
        users_mode=context.machine.users.mode,
    )
