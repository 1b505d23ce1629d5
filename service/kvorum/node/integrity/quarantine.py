"""Collects the evidence of handshakes, and carries out what :mod:`.quarantine_rules` decides."""

import logging
from asyncio import Future
from collections.abc import Sequence
from math import inf
from typing import Final

from msgspec import Struct

from kvorum.node.consensus.context import NodeContext
from kvorum.node.integrity.divergence import Comparison, committed_entry
from kvorum.node.integrity.peers import PEERS_MAX, REPORT_S, Condition, SuspectPeers
from kvorum.node.integrity.progress import ProgressTracker
from kvorum.node.integrity.quarantine_rules import (
    HISTORY_CAUSES,
    RESTORE_OR_RESCUE,
    Assessment,
    HistoryFacts,
    RepairPlan,
    Report,
    allows_stale_backup,
    assess_history,
    includes_majority,
    plan_repair,
)
from kvorum.node.integrity.scrub import Scrubber
from kvorum.node.ports import RepairStore
from kvorum.node.restrictions import RUNBOOK, Cause
from kvorum.raft.membership import address_of
from kvorum.raft.types import ORIGIN, EntryId, NodeId

_log = logging.getLogger("kvorum.node")

CONTACT_S: Final = 3.0
"""A node that was up to date with a leader this recently belongs to a working majority."""
MARK_RETRY_S: Final = 10.0
_POLL_INTERVAL_S: Final = 1.0
_REMOUNT: Final = "If the other nodes started without their volumes, mount those first"


class Reporter(Struct, frozen=True, kw_only=True):
    """The process on the other side of a handshake, and its quorum rounds (see ``raft.proto``)."""

    member: NodeId
    name: str
    incarnation: int
    members: Sequence[str]
    is_dialled: bool
    started_round: int
    confirmed_round: int
    has_quorum: bool


class _Heard(Struct, frozen=True):
    """A report, the process that made it, and the last round that it had started by then.

    ``has_other_quorum`` means that it belonged to a working majority of other members.
    """

    report: Report
    incarnation: int
    started_round: int
    has_other_quorum: bool
    at_s: float


class Reports:
    """The latest report of each peer as a caller, and as a dialled member.

    A caller may be a stray copy, so its report expires. An objection of a dialled member stands
    until that member withdraws it, because the member may have gone down with the only evidence.
    """

    def __init__(self, context: NodeContext) -> None:
        self._raft = context.raft
        self._now_s = context.clock.monotonic_s
        self._heard: dict[tuple[NodeId, bool], _Heard] = {}  # by peer, and whether it was dialled

    def add(self, peer: Reporter, comparison: Comparison) -> None:
        key, first_round = (peer.member, peer.is_dialled), peer.started_round
        earlier = self._heard.pop(key, None)
        if earlier and earlier.incarnation == peer.incarnation and earlier.report.is_objection:
            # The rounds of a virtual machine that was reverted with its memory go back.
            first_round = min(first_round, earlier.started_round)
        # The quorum of a cluster that has since grown says nothing about the present one.
        voters = self._raft.membership.voters
        has_quorum = peer.has_quorum and (not voters or includes_majority(peer.members, voters))
        report = Report(
            peer=peer.member,
            name=peer.name,
            comparison=comparison,
            has_quorum=has_quorum,
            is_confirmed=has_quorum and peer.confirmed_round > first_round,
        )
        if peer.is_dialled and not report.is_objection:
            self._heard.pop((peer.member, False), None)
        self._heard[key] = _Heard(
            report=report,
            incarnation=peer.incarnation,
            started_round=first_round,
            has_other_quorum=peer.has_quorum and not has_quorum,
            at_s=self._now_s(),
        )
        if len(self._heard) > PEERS_MAX:
            del self._heard[next(iter(self._heard))]

    def expire(self, *, has_quorum: bool) -> None:
        """Forget old reports. With a quorum that includes objections, which it has outvoted."""
        since_s = self._now_s() - REPORT_S
        for key, heard in tuple(self._heard.items()):
            _, is_dialled = key
            stands = is_dialled and heard.report.is_objection and not has_quorum
            if heard.at_s <= since_s and not stands:
                del self._heard[key]

    def current(self) -> list[Report]:
        return [heard.report for heard in self._heard.values()]

    def member_of_second_cluster(self) -> str:
        """Return the name of a peer that has another history and a working majority, or "".

        Two majorities need not overlap if one is of an old copy, whose members differ.
        """
        for heard in self._heard.values():
            report = heard.report
            if report.comparison.is_forked and (heard.has_other_quorum or report.is_confirmed):
                return report.name
        return ""

    def conflicts_with(self, member: NodeId) -> int:
        """Return the incarnation of a member whose last reply proved a fork, or 0."""
        heard = self._heard.get((member, True))
        return heard.incarnation if heard and heard.report.comparison.has_conflict else 0


class Quarantine:
    """Restricts this node according to the evidence, keeps its mark, and asks for repairs."""

    def __init__(
        self,
        context: NodeContext,
        progress: ProgressTracker,
        scrubber: Scrubber,
        store: RepairStore | None,
    ) -> None:
        self._context = context
        self._restrictions = context.restrictions
        self._now_s = context.clock.monotonic_s
        self._progress = progress
        self._scrubber = scrubber
        self._store = store
        self.suspects = SuspectPeers(context)
        self.reports = Reports(context)
        self._next_poll_s = self._now_s()
        self._stored_mark = None if store is None else store.outdated
        self._retry_mark_s = inf  # when to write the mark again, after a failure
        self._assessment = Assessment(mark=self._stored_mark)
        self._plan: RepairPlan | None = None  # None outside a quarantine
        # The causes, whether a repair was blocked, and whether another directory was at the path.
        self._logged: tuple[tuple[Cause, ...], bool, bool] | None = None
        self._awaits_peers_until_s: float | None = None
        self.has_peers = False  # whether a member of its cluster has called this node
        self._restrictions.when_changed(self._plan_repair)

    def recall(self) -> None:
        """Restrict the node at start-up, according to what its data directory holds."""
        context, store = self._context, self._store
        if store is not None and store.damage:
            self._restrictions.add(Cause.LOG_DAMAGED, store.damage)
        if context.is_sole_voter() and context.raft.log.last_index:
            self._restrictions.add(Cause.AWAITING_PEERS)
        self._review()

    def tick(self) -> None:
        if self._restrictions.has(Cause.AWAITING_PEERS):
            self._await_peers()
        if self._restrictions.has(Cause.PEER_HAS_DATA):
            self._hold_formation()
        if self._now_s() < self._next_poll_s:
            return
        self._next_poll_s = self._now_s() + _POLL_INTERVAL_S
        self.suspects.expire()
        self._review()

    # --- What this node reports --------------------------------------------------------

    @property
    def wants_repair(self) -> bool:
        return self._plan is not None and self._plan.wants_repair

    @property
    def may_change_directory(self) -> bool:
        """Whether the files at the data directory's path are known to be this node's."""
        lacks_own_files = self._store is not None and self._store.lacks_own_files
        return not (lacks_own_files or self._restrictions.has(Cause.DIRECTORY_LOST))

    def has_quorum(self) -> bool:
        """Return whether this node is up to date with a working majority."""
        context = self._context
        age_s = context.leadership.freshness.age_s(context.raft.log)
        return age_s is not None and age_s <= CONTACT_S and not self._restrictions.is_quarantined

    def condition(self) -> Condition:
        restrictions, context, plan = self._restrictions, self._context, self._plan
        return Condition(
            name=context.options.node_id,
            member=context.raft.node,
            causes=restrictions.causes,
            quarantine="" if plan is None else f"{restrictions.text}. {plan.advice}; see {RUNBOOK}",
            last_entry=None if restrictions.has(Cause.LOG_DAMAGED) else context.raft.log.last,
            has_quorum=self.has_quorum(),
            has_other_directory=self._scrubber.has_other_directory,
            backup_end=self._backup_end(),
        )

    def _backup_end(self) -> EntryId | None:
        """Return where a backup ends, if that is all that is left of this node's data."""
        if not self._restrictions.has(Cause.DIRECTORY_LOST):
            return None
        last = committed_entry(self._context.raft.log)
        return ORIGIN if last is None else EntryId(last.term, last.index)

    def lost_writes(self) -> str:
        """Say which nodes hold acknowledged writes that others lack, or return ""."""
        name = self._context.options.node_id
        holders = self.suspects.holders_of_lost_writes()
        if self._restrictions.has(Cause.LOST_WRITES):
            holders.insert(0, name)
        if holders:
            return f"{holders[0]} holds acknowledged writes that the cluster has lost. {_REMOUNT}"
        if outsider := self._node_of_another_cluster():
            return (
                f"{outsider} has the data of another cluster than the serving nodes, and may hold "
                "acknowledged writes that they lack. If a restore Job was interrupted, "
                f"`kvorum status` on {outsider} says how to finish it. {_REMOUNT}. If "
                f"{outsider} cannot read its data directory, put the directory back. If {outsider} "
                f"asks for a restart, follow its advice. Otherwise, {RESTORE_OR_RESCUE}"
            )
        if self.has_quorum() and (other := self._node_of_second_cluster()):
            return (
                f"{other} serves a second cluster, with writes that this one lacks. Stop the nodes "
                "of the cluster that started from an old copy or from empty directories, and keep "
                "their data directories"
            )
        rivals = [] if self.has_quorum() else self.reports.current()
        for rival in rivals:
            if rival.comparison.is_forked and not rival.has_quorum:
                first, second = sorted((name, rival.name))
                return f"{first} and {second} each hold acknowledged writes that the other lacks"
        return ""

    def _node_of_another_cluster(self) -> str:
        """Return the name of a node that the serving nodes reject for its cluster id, or "".

        No histories are compared then. It happens if emptied nodes have formed a new cluster, and
        the old one had grown or was restored, so that its id does not follow from the settings.
        """
        for other in self.suspects.other_clusters().values():
            if other.has_quorum != self.has_quorum():
                return self._context.options.node_id if other.has_quorum else other.name
        return ""

    def _node_of_second_cluster(self) -> str:
        """Return the name of a node that serves with another history or cluster id, or ""."""
        voters = set(map(address_of, self._context.raft.membership.voters))
        for address, other in self.suspects.other_clusters().items():
            if other.has_quorum and address in voters:
                return other.name
        return self.reports.member_of_second_cluster()

    def forked_addresses(self) -> set[str]:
        reports = self.reports.current()
        forked = {address_of(report.peer) for report in reports if report.comparison.is_forked}
        return forked.union(self.suspects.other_clusters())

    def allows_stale_backup(self) -> bool:
        """Return whether this node gives a backup of its memory although it does not serve."""
        return allows_stale_backup(self._restrictions.causes)

    # --- Evidence from handshakes ------------------------------------------------------

    def on_compared(self, peer: Reporter, comparison: Comparison) -> None:
        """Act on the comparison of this node's history with a peer's.

        A damaged log proves nothing: its empty stand-in has no history, and an entry that has
        changed in memory would look like a fork. The node compares again after its restart.
        """
        if not self._restrictions.has(Cause.LOG_DAMAGED, Cause.MEMORY_DAMAGED):
            self.reports.add(peer, comparison)
            self._review()

    def on_condition(self, member: NodeId, condition: Condition, *, is_dialled: bool) -> None:
        self.suspects.on_condition(member, condition, is_dialled=is_dialled)
        self._hold_formation()

    # --- Carrying out decisions --------------------------------------------------------

    def _await_peers(self) -> None:
        """Let a sole voter lead once members have had the time to redial it.

        Its data may be an image from before the cluster grew, and it would then dial no peer.
        """
        if self._awaits_peers_until_s is None:  # From the first tick on, calls are served.
            timeout_s = self._context.options.election_timeout_s_max
            self._awaits_peers_until_s = self._now_s() + timeout_s
        elif self._now_s() >= self._awaits_peers_until_s:
            self._restrictions.clear(Cause.AWAITING_PEERS)

    def _hold_formation(self) -> None:
        """Keep an empty node from campaigning, and so from forming a cluster, beside any data."""
        context = self._context
        holder = "" if context.raft.log.last_index else self.suspects.data_holder()
        self._restrictions.require(not holder, otherwise=Cause.PEER_HAS_DATA)
        is_founder = bool(context.raft.membership.voters)  # A node that has joined knows none yet.
        if holder and is_founder and not context.leadership.rejection:
            text = (
                f"this node is empty, and forms no new cluster because {holder} has data. If its "
                "volume is not mounted, mount it. After that, or if the others serve and it does "
                "not join them within seconds, restart the node"
            )
            context.leadership.on_rejected(text)

    def _review(self) -> None:
        raft, before = self._context.raft, self._assessment
        has_quorum = self.has_quorum()
        self.reports.expire(has_quorum=has_quorum)
        facts = HistoryFacts(
            member=raft.node,
            voters=raft.membership.voters,
            reports=self.reports.current(),
            mark=before.mark,
            has_quorum=has_quorum,
            lost_committed=self._progress.lost_committed_progress(),
        )
        self._assessment = after = assess_history(facts)
        if after.cause is not None:  # First, so that the node does not serve in between.
            self._restrictions.add(after.cause, after.text)
        for cause in HISTORY_CAUSES:
            if cause is not after.cause:
                self._restrictions.clear(cause)
        self._plan_repair()
        self._store_mark()

    def _store_mark(self) -> None:
        mark = self._assessment.mark
        is_due = mark != self._stored_mark or self._now_s() >= self._retry_mark_s
        # The path of a lost directory may lead to other data.
        if not is_due or self._restrictions.has(Cause.DIRECTORY_LOST):
            return
        if mark is None and self._stored_mark is not None:
            _log.warning("a majority has accepted this node's data, so outdated.json is removed")
        self._stored_mark, self._retry_mark_s = mark, inf
        if self._store is not None:
            self._store.mark_outdated(mark).add_done_callback(self._retry_if_failed)

    def _retry_if_failed(self, stored: Future[None]) -> None:
        if not stored.cancelled() and (error := stored.exception()) is not None:
            self._retry_mark_s = self._now_s() + MARK_RETRY_S
            message = "cannot update outdated.json: it may be wrong after a restart"
            _log.error(message, extra={"why": str(error), "retry_s": MARK_RETRY_S})

    def _plan_repair(self) -> None:
        restrictions = self._restrictions
        if not restrictions.is_quarantined:
            self._plan = self._logged = None
            return
        blocked_by = (
            "it has no data directory" if self._store is None else self._store.why_blocked()
        )
        has_other_directory = self._scrubber.has_other_directory
        self._plan = plan = plan_repair(
            restrictions.causes,
            is_confirmed=self._assessment.is_confirmed,
            blocked_by=blocked_by,
            is_empty=not self._context.raft.log.last_index,
            has_other_directory=has_other_directory,
        )
        situation = restrictions.causes, bool(blocked_by), has_other_directory
        if self._logged != situation:
            self._logged = situation
            _log.error("this node is quarantined. %s; see %s", plan.advice, RUNBOOK)
