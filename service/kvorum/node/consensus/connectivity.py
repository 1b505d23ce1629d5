"""Which voters can reach each other. Every member keeps the same picture of this.

A node knows only its own outgoing connections. Each voter therefore sends a ``LinkReport`` to all
members whenever it changes, and every ``REPORT_INTERVAL_S``. It adds the latest reports of the
other voters, so a report reaches a member as long as any path to it works.

``survey`` turns the reports into a ``Connectivity``. The cluster status, the metric and the check
of a removal all take their failure margin (:mod:`.margin`) from it. Elections do not use it.

Until a voter's report arrives, its outgoing links are assumed to work while it responds to the
leader.
"""

import logging
from collections import Counter
from collections.abc import Collection, Mapping
from math import inf
from typing import Final

import msgspec
from msgspec import Struct

from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.latency import StallDetector
from kvorum.node.consensus.margin import Graph
from kvorum.raft.membership import Membership, majority
from kvorum.raft.messages import StatusNote
from kvorum.raft.types import NodeId

_log = logging.getLogger("kvorum.node")

REPORT_INTERVAL_S: Final = 0.5
FRESH_S: Final = 2.0
"""A report that has not been renewed for this long is ignored."""
LINKS_NOTE_START: Final = b'{"links":'
"""Distinguishes these reports from the other contents of a ``StatusNote``."""


# --- Interpreting the reports ---------------------------------------------------------


class LinkReport(Struct, frozen=True, rename="camel"):
    """What a voter knows of its own links. It is sent as JSON, so new fields need defaults.

    * ``leader``: the leader that it hears from and can send to, which may be itself.
    * ``unreachable``: the members to which it has no connection.
    * ``followers``: on the leader, the members that respond to it.
    * ``is_healthy``: it is serving, and its disk is not stalled.
    """

    leader: NodeId | None = None
    unreachable: tuple[NodeId, ...] = ()
    followers: tuple[NodeId, ...] = ()
    is_healthy: bool = True


class Connectivity(Struct, frozen=True):
    """The links of a cluster at one moment.

    * ``responding``: the leader, and the members that respond to it.
    * ``cut_off``: the voters that are running, but have no contact with the leader.
    * ``stopped``: the voters that have stopped responding to the leader since their last report.
    * ``broken``: the pairs of running voters in which the first cannot connect to the second.
    """

    membership: Membership
    leader: NodeId | None
    responding: frozenset[NodeId]
    cut_off: frozenset[NodeId]
    stopped: frozenset[NodeId]
    broken: tuple[tuple[NodeId, NodeId], ...]
    graph: Graph

    def margin(self) -> int:
        return self.graph.margin(self.membership.majorities)

    def margin_without(self, voter: NodeId) -> int:
        return self.graph.margin([[other for other in self.membership.voters if other != voter]])

    def margin_with(self, learner: NodeId) -> int:
        return self.graph.margin([[*self.membership.voters, learner]])


def survey(
    membership: Membership,
    leader: NodeId | None,
    reports: Mapping[NodeId, LinkReport],
    others: Mapping[NodeId, bool],
) -> Connectivity:
    """Combine the voters' recent reports. ``leader`` is the one that this node knows, if any.

    ``others`` has the members that are otherwise known to respond, and whether each is healthy.
    It stands in for the reports that have not arrived, and that learners do not send.
    """
    leader = leader or _leader_of_majority(membership, reports)
    responding = _responding(leader, reports, others)
    leaderless = {voter for voter, report in reports.items() if report.leader is None}
    running = responding | leaderless
    cut_off = frozenset(() if leader is None else leaderless - {leader})
    stopped = frozenset(reports.keys() - running)
    unconnected = [
        (voter, peer)
        for voter in sorted(running & reports.keys())
        for peer in reports[voter].unreachable
        if peer in running
    ]
    unlinked = {frozenset(pair) for pair in unconnected}
    if leader is not None:
        unlinked |= {frozenset((leader, voter)) for voter in cut_off}
    is_healthy = {**others, **{voter: report.is_healthy for voter, report in reports.items()}}
    healthy = frozenset(member for member in running if is_healthy.get(member, True))
    broken = tuple(pair for pair in unconnected if all(map(membership.is_voter, pair)))
    graph = Graph(healthy, frozenset(unlinked))
    return Connectivity(membership, leader, responding, cut_off, stopped, broken, graph)


def _leader_of_majority(
    membership: Membership, reports: Mapping[NodeId, LinkReport]
) -> NodeId | None:
    named = Counter(reports[voter].leader for voter in membership.voters if voter in reports)
    needed = majority(len(membership.voters))
    return next((leader for leader, count in named.items() if count >= needed), None)


def _responding(
    leader: NodeId | None, reports: Mapping[NodeId, LinkReport], others: Collection[NodeId]
) -> frozenset[NodeId]:
    """Return the leader and its followers, by the leader's own account if there is one."""
    if leader is None:
        return frozenset(others)
    if leader in reports and reports[leader].leader == leader:
        return frozenset((leader, *reports[leader].followers))
    following = (voter for voter, report in reports.items() if report.leader == leader)
    return frozenset((leader, *following, *others))


# --- Exchanging the reports -----------------------------------------------------------


class _Issued(Struct, frozen=True, rename="camel"):
    """A report, the process that issued it, and its number among that process's reports."""

    incarnation: int
    serial: int
    report: LinkReport


class _Note(Struct, frozen=True):
    links: dict[NodeId, _Issued]


class Links:
    """Sends this voter's link report, and keeps and forwards those of the others."""

    def __init__(self, context: NodeContext, stall: StallDetector) -> None:
        self._context = context
        self._raft = context.raft
        self._peers = context.peers
        self._clock = context.clock
        self._stall = stall
        self._received: dict[NodeId, tuple[_Issued, float]] = {}  # with its arrival time
        self._serial = 0
        self._sent: dict[NodeId, LinkReport] = {}
        self._sent_s = -inf

    def connectivity(self, others: Mapping[NodeId, bool] | None = None) -> Connectivity:
        """Return the current state of the links. For ``others``, see :func:`survey`."""
        leader = self._context.leadership.leader
        return survey(self._raft.membership, leader, self._reports(), others or {})

    def known_margin(self) -> int | None:
        """Return the failure margin, or None unless there is a leader that reports its links."""
        connectivity = self.connectivity()
        return connectivity.margin() if connectivity.leader in self._reports() else None

    def silence_s(self, member: NodeId) -> float | None:
        """Return the time since a voter's last report arrived, or None if that is unknown."""
        if member not in self._received or not self._raft.membership.is_voter(member):
            return None
        _, received_s = self._received[member]
        return self._clock.monotonic_s() - received_s

    def publish(self) -> None:
        """Send the reports to all members if one has changed or they are due."""
        state, now_s = self._raft, self._clock.monotonic_s()
        if not state.membership.is_voter(state.node):
            return
        reports = self._reports()
        if reports == self._sent and now_s - self._sent_s < REPORT_INTERVAL_S:
            return
        self._sent, self._sent_s = reports, now_s
        self._serial += 1
        own = _Issued(self._context.options.incarnation, self._serial, reports[state.node])
        data = msgspec.json.encode(_Note({**self._fresh(), state.node: own}))
        notes = [
            StatusNote(to=peer, sender=state.node, term=state.term, report=data)
            for peer in state.membership.peers_of(state.node)
            if self._is_connected(peer) and self._peers.release_of(peer)
        ]
        if notes:
            self._peers.send(notes)

    def on_status_note(self, note: StatusNote) -> None:
        """Keep those of a peer's reports that are newer than the known ones."""
        try:
            links = msgspec.json.decode(note.report, type=_Note).links
        except (msgspec.DecodeError, RecursionError) as error:
            _log.debug("cannot read a peer's links", extra={"peer": note.sender, "why": error})
            return
        now_s = self._clock.monotonic_s()
        for member, issued in links.items():
            if self._is_newer(member, issued, is_direct=member == note.sender):
                self._received[member] = issued, now_s
        peers = self._raft.membership.peers_of(self._raft.node)
        self._received = {
            peer: received for peer, received in self._received.items() if peer in peers
        }

    def _is_newer(self, member: NodeId, issued: _Issued, *, is_direct: bool) -> bool:
        if member not in self._received:
            return True
        known, _ = self._received[member]
        if issued.incarnation == known.incarnation:
            return issued.serial > known.serial
        # Processes have no order, so a forwarded report may be from the previous one.
        return is_direct or member not in self._fresh()

    def _fresh(self) -> dict[NodeId, _Issued]:
        since_s, is_voter = self._clock.monotonic_s() - FRESH_S, self._raft.membership.is_voter
        return {
            member: issued
            for member, (issued, received_s) in self._received.items()
            if received_s > since_s and is_voter(member)
        }

    def _reports(self) -> dict[NodeId, LinkReport]:
        reports = {voter: issued.report for voter, issued in self._fresh().items()}
        if self._raft.membership.is_voter(self._raft.node):
            reports[self._raft.node] = self._own_report()
        return reports

    def _own_report(self) -> LinkReport:
        state, context = self._raft, self._context
        peers = state.membership.peers_of(state.node)
        unreachable = tuple(peer for peer in peers if not self._is_connected(peer))
        leader, timeout = context.leadership.leader, context.options.election_ticks_max
        return LinkReport(
            leader=None if leader in unreachable else leader,
            unreachable=unreachable,
            followers=tuple(
                follower
                for follower, progress in state.progress.items()
                if progress.is_active(timeout) and follower not in unreachable
            ),
            is_healthy=context.restrictions.reason is None and not self._stall.is_disk_stalled,
        )

    def _is_connected(self, peer: NodeId) -> bool:
        return self._peers.level_max_of(peer) > 0
