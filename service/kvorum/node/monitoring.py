"""How long a leader waits for others: until entries are committed, until peers answer.

Only looks on: it is was_logged what goes out and comes in, and what is in the log after each turn.
"""

import logging
from collections import deque
from collections.abc import Callable, Collection, Mapping, Sequence

from kvorum.node.context import NodeContext
from kvorum.node.ports import Clock
from kvorum.raft.membership import address_of
from kvorum.raft.messages import AppendEntries, AppendResponse, Event, EventKind, Message
from kvorum.raft.progress import Progress, ProgressState
from kvorum.raft.state import State
from kvorum.raft.types import Index, NodeId, Role, Term
from kvorum.telemetry.metrics.distribution import Distribution
from kvorum.telemetry.metrics.raft import (
    Follower,
    RaftMetrics,
    ReplicationMetrics,
    ReplicationSample,
)

# --- wait_times


class WaitTimes:
    """Called by the driver, in each turn."""

    def __init__(self, context: NodeContext) -> None:
        self._state = context.core.state
        self._clock = context.clock
        self._led_term: Term | None = None
        self._commits = CommitTimes(context.metrics.replication.commits)
        self._round_trips = RoundTrips(context.metrics.replication)

    def heard(self, messages: Sequence[Message]) -> None:
        """They came from peers."""
        if self._led_term is None:
            return
        now_s = self._clock.monotonic_s()
        for message in messages:
            if type(message) is AppendResponse and message.term == self._led_term:
                self._round_trips.on_response(message, now_s)

    def update(self) -> None:
        """Everything of this turn is in the log; nothing of it was sent yet."""
        state = self._state
        if state.role is not Role.LEADER:
            self._led_term = None
        elif state.term == self._led_term:
            self._commits.update(state.log.last_index, state.log.commit, self._clock)
        else:
            self._led_term = state.term
            self._commits.reset(state.log.last_index)
            self._round_trips.reset()

    def sent(self, messages: Sequence[Message]) -> None:
        """They go to peers now."""
        if self._led_term is None:
            return
        now_s = self._clock.monotonic_s()
        timeout_ticks = self._state.options.election_ticks_max
        voters = self._state.voting_peers  # nobody waits for learners, which may be far away
        for message in messages:
            if type(message) is not AppendEntries or message.to not in voters:
                continue
            progress = self._state.progress.get(message.to)
            if progress is not None:
                is_silent = progress.silent_ticks >= timeout_ticks
                self._round_trips.sent(message, now_s, is_silent=is_silent)


class CommitTimes:
    """From append to commit, for each entry of one term: bounded by what is undecided.

    Those that a leader begins with are left out: nobody waits for the first, and who knows
    when the others were appended.
    """

    def __init__(self, durations: Distribution) -> None:
        self._durations = durations
        self._appended: deque[tuple[Index, float]] = deque()  # the last of each turn's, and when
        self._last = self._counted = Index(0)

    def reset(self, last: Index) -> None:
        """This node leads another term; the log ends with ``last``."""
        self._appended.clear()
        self._last = self._counted = last

    def update(self, last: Index, commit: Index, clock: Clock) -> None:
        """The log ends with ``last`` and is committed up to ``commit``."""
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
            self._durations.observe_alike(now_s - appended_s, committed - self._counted)
            self._counted = committed
            if committed == end:
                appended.popleft()


_NEVER = -1.0
"""No append is timed."""
_NOTHING = -1
"""Marks no answer."""


class _Peer:
    """Of the append that is timed, when it was sent and what marks its answer.

    ``is_quiet``: whatever was sent is on_response, as far as one can know.
    """

    __slots__ = ("durations", "is_quiet", "match", "round", "sent_match", "sent_round", "sent_s")

    def __init__(self, durations: Distribution) -> None:
        self.durations = durations
        self.sent_s = _NEVER
        self.match = self.round = _NOTHING
        self.sent_match = 0  # the last entry ever sent to it
        self.sent_round = 0
        self.is_quiet = True

    def sent(self, end: int, entries: int, read_round: int, now_s: float) -> None:
        """An append whose last entry, or what precedes it, is ``end``."""
        if self.match == self.round:  # nothing marks an answer: then the next one counts
            self._choose(end, entries, read_round, now_s)
        if entries and end > self.sent_match:
            self.sent_match = end
        self.sent_round = read_round
        self.is_quiet = False

    def _choose(self, end: int, entries: int, read_round: int, now_s: float) -> None:
        """Whether this append is to be timed."""
        self.sent_s = now_s
        if entries and end > self.sent_match:
            self.match = end
        elif read_round > self.sent_round:
            self.round = read_round
        elif entries or not self.is_quiet:
            self.sent_s = _NEVER

    def on_response(self, response: AppendResponse, now_s: float) -> None:
        if not response.success:
            self.cancel()  # it has to be sent something else first
            return
        self.is_quiet = response.match >= self.sent_match
        is_it = response.match >= self.match and response.round >= self.round
        if is_it and self.sent_s != _NEVER:
            self.durations.observe(now_s - self.sent_s)
            self.cancel()

    def cancel(self) -> None:
        """Nothing is timed until the next append."""
        self.sent_s = _NEVER
        self.match = self.round = _NOTHING


class RoundTrips:
    """Times one append at a time for each peer.

    Answers do not name what they answer. New entries are on_response by an acknowledgement of the
    last of them, a new round of leadership checks by its number. A plain heartbeat is timed
    only if everything before was on_response and nothing else is sent before the answer; so one
    that gets lost spoils no later one.
    """

    def __init__(self, metrics: ReplicationMetrics) -> None:
        self._metrics = metrics
        self._peers: dict[NodeId, _Peer] = {}

    def reset(self) -> None:
        """This node leads another term: who is a peer, and what was sent, begins anew."""
        self._peers.clear()

    def sent(self, append: AppendEntries, now_s: float, *, is_silent: bool = False) -> None:
        """``is_silent``: the peer seems to be away, and an answer would time its absence."""
        peer = self._peers.get(append.to)
        if peer is None:
            peer = self._peers[append.to] = _Peer(self._metrics.round_trips(append.to))
        entries = len(append.entries)
        peer.sent(append.prev.index + entries, entries, append.round, now_s)
        if is_silent:
            peer.cancel()

    def on_response(self, response: AppendResponse, now_s: float) -> None:
        peer = self._peers.get(response.sender)
        if peer is not None:
            peer.on_response(response, now_s)


# --- core_events:
# Events of the core as log lines for people, and as counters.
#
# A quiet cluster logs nothing here; an election tells who asked, who refused and why.

_log = logging.getLogger("kvorum.raft")

_MESSAGES = {
    EventKind.PRE_CAMPAIGN: "no leader heard: asking whether a majority would elect this node",
    EventKind.CAMPAIGN: "campaigning",
    EventKind.VOTE: "granted a vote",
    EventKind.REFUSE_VOTE: "refused a vote",
    EventKind.LEADER: "this node leads",
    EventKind.FOLLOW: "following a leader",
    EventKind.STEP_DOWN: "no longer leads",
    EventKind.TRUNCATE: "removed entries that a former leader never committed",
    EventKind.REFUSE_APPEND: "cannot append yet",
    EventKind.LOST_ENTRIES: "a follower has lost what it acknowledged: was its disk replaced?",
    EventKind.MEMBERSHIP: "another membership is in force",
    EventKind.REMOVED: "this node is no member of the cluster any more",
    EventKind.SEND_SNAPSHOT: "a follower needs entries that are gone: sending it a snapshot",
    EventKind.INSTALL_SNAPSHOT: "took over a snapshot from the leader",
    EventKind.TRANSFER: "handing leadership over",
    EventKind.TRANSFER_FAILED: "could not hand leadership over: this node goes on leading",
}
_ROUTINE = {EventKind.REFUSE_APPEND}  # every catch-up begins with some
_ALARMING = {
    EventKind.STEP_DOWN,
    EventKind.LOST_ENTRIES,
    EventKind.REMOVED,
    EventKind.TRANSFER_FAILED,
}


class NodeObserver:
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
        if kind in _ROUTINE or event.reason.startswith("pre-vote"):
            return logging.DEBUG
        if kind in _ALARMING:
            return logging.WARNING
        if kind is EventKind.PRE_CAMPAIGN:
            # A node that is cut off asks again and again: once is enough for people.
            was_logged, self._is_leaderless_logged = self._is_leaderless_logged, True
            return logging.DEBUG if was_logged else logging.INFO
        return logging.INFO

    def inbox_full(self, dropped: int) -> None:
        self._metrics.inbox_dropped(dropped)

    def leader_changed(self, term: Term, leader: NodeId | None) -> None:
        """``leader`` is None when the one known was lost."""
        self._metrics.leader_changed(term, leader)
        if leader is None:
            _log.warning("no leader is known", extra={"term": term})
        else:
            self._is_leaderless_logged = False


# --- followers:
# What only a leader knows, for whoever watches the cluster.


def active_voters(state: State) -> int | None:
    """Voters that answer, this leader included if it votes; None: it does not lead."""
    if state.role is not Role.LEADER:
        return None
    others = sum(_is_active(state, voter) for voter in state.voting_peers)
    return others + state.membership.is_voter(state.node)


def quorum_margin(state: State) -> int | None:
    """By how many those who answer exceed the majority, or the scarcer of two (§4.3).

    None: it does not lead.
    """
    if state.role is not Role.LEADER:
        return None
    return min(
        one.includes_self + sum(_is_active(state, voter) for voter in one.others) - one.needed
        for one in state.quorums
    )


def _is_active(state: State, voter: NodeId) -> bool:
    return state.progress[voter].is_active(state.options.election_ticks_max)


def replication_sample(state: State, name_of: Callable[[str], str]) -> ReplicationSample:
    """Of the members of the latest membership, and those that are leaving."""
    members = dict.fromkeys((*state.peers, *state.progress))
    labels = labels_of(members, name_of)
    last = state.log.last_index
    return ReplicationSample(
        labels,
        tuple(
            Follower(labels[peer], last - progress.match, _in_flight(progress))
            for peer, progress in state.progress.items()
        ),
    )


def _in_flight(progress: Progress) -> int:
    probing = progress.state is ProgressState.PROBE and progress.waiting
    return progress.inflight + probing


def labels_of(members: Collection[str], name_of: Callable[[str], str]) -> Mapping[str, str]:
    """The SELF_ID of each, or its id: no two alike, since each labels a series.

    While a member is replaced, its successor has the same SELF_ID already, and gets it.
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
    """Ids at one address in the order in which they were given: ``a:1``, ``a:1#f``, ``a:1#10``."""
    return address_of(NodeId(member)), len(member), member
