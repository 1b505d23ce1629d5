"""A fake of the node state that a transport reads."""

from kvorum.mvcc.format_level import FIRST_LEVEL
from kvorum.mvcc.types import MemberProgress, Position
from kvorum.node.integrity.divergence import Comparison, OwnHistory
from kvorum.node.integrity.peers import Condition
from kvorum.node.integrity.quarantine import Reporter
from kvorum.node.restrictions import Cause
from kvorum.node.transport_view import Assignment, LocalNodeState
from kvorum.raft.membership import added_at_index, address_of
from kvorum.raft.types import EntryId, Index, NodeId, Term
from tests.support.node.histories import log_of


class FakeOwnFacts(LocalNodeState):
    """Node state that the test sets, with a record of every notification."""

    def __init__(self, *, has_empty_log: bool = False, commit: int = 0) -> None:
        self.log_is_empty = has_empty_log
        self.commit = commit
        self.format_level = FIRST_LEVEL
        self.has_leader = False
        self.has_waited_s = 0.0
        self.caught_up = True
        self.voters: set[NodeId] = set()  # of those that were added later
        self.removed_earlier: set[NodeId] = set()  # than the latest membership
        self.uids: dict[NodeId, str] = {}
        self.undecided: dict[NodeId, list[str]] = {}
        self.lost: list[str] = []
        self.asked_to_join: list[str] = []
        self.assigned: list[Assignment] = []
        super().__init__(self.assigned.append)
        self.removed: list[str] = []
        self.refused: list[str] = []
        self.is_excluded = False
        self.replaced: set[str] = set()
        self.process = 0  # its incarnation
        self.start = Position(0, 0)
        self.progress: dict[NodeId, tuple[MemberProgress, ...]] = {}
        self.log = log_of()
        self.compared: list[tuple[Reporter, Comparison]] = []
        self.quarantined = self.uid_of_cluster = self.uid = ""
        self.cause = Cause.OUTDATED  # of the quarantine
        self.connected: list[tuple[NodeId, int]] = []
        self.seconds: list[tuple[NodeId, bool]] = []
        self.conditions: dict[NodeId, Condition] = {}
        self.repairs: list[NodeId] = []
        self.empty_processes: list[tuple[NodeId, int]] = []
        self.is_confirmed = True  # as the leader, or because it does not lead

    def has_empty_log(self) -> bool:
        return self.log_is_empty

    def has_heard_leader(self) -> bool:
        return self.has_leader

    def leaderless_s(self) -> float:
        return self.has_waited_s

    def level(self) -> int:
        return self.format_level

    def cluster_uid(self) -> str:
        return self.uid_of_cluster

    def has_replaced(self, cluster_id: str) -> bool:
        return cluster_id in self.replaced

    def commit_index(self) -> Index:
        return Index(self.commit)

    def is_caught_up(self) -> bool:
        return self.caught_up

    def unapplied_uids(self, member: NodeId) -> list[str]:
        return self.undecided.get(member, [])

    def is_learner(self, member: NodeId) -> bool:
        return added_at_index(member) > 0 and member not in self.voters

    def committed_membership_omits(self, member: NodeId) -> bool:
        return member in self.removed_earlier

    def peer_address(self, member: NodeId) -> str:
        return address_of(member)

    def uid_of(self, member: NodeId) -> str | None:
        return self.uids.get(member)

    def admit_empty_process(self, member: NodeId, incarnation: int) -> bool:
        self.empty_processes.append((member, incarnation))
        return self.is_confirmed

    def on_lost(self, member: NodeId) -> None:
        self.lost.append(member)

    def on_asked_to_join(self, address: str) -> None:
        self.asked_to_join.append(address)

    def on_assigned(self, assignment: Assignment) -> None:
        self.assigned.append(assignment)

    def on_excluded(self, *, is_excluded: bool) -> None:
        self.is_excluded = is_excluded

    def on_refused(self, why: str, *, is_untrusted: bool = False) -> None:
        self.refused.append(why)

    def on_removed(self, why: str) -> None:
        self.removed.append(why)

    def incarnation(self) -> int:
        return self.process

    def started_at(self) -> Position:
        return self.start

    def committed(self) -> Position:
        return Position(0, 0)

    def known_progress(self, member: NodeId) -> tuple[MemberProgress, ...]:
        return self.progress.get(member, ())

    def own_history(self, peer: NodeId) -> OwnHistory:
        return OwnHistory(
            member=NodeId("this member"),
            process=MemberProgress(self.uid, self.process, self.start),
            started_at=self.start,
            cluster_uid=self.uid_of_cluster,
            is_sole_voter=False,
            log=self.log,
            records=self.known_progress(peer),
        )

    def quorum_rounds(self) -> tuple[int, int]:
        return 7, 6

    def conflicts_with(self, member: NodeId) -> int:
        conflicts = [
            peer.incarnation
            for peer, comparison in self.compared
            if peer.member == member and peer.is_dialled and comparison.has_conflict
        ]
        return conflicts[-1] if conflicts else 0

    def condition(self) -> Condition:
        return Condition(
            name="this node",
            causes=(self.cause,) if self.quarantined else (),
            quarantine=self.quarantined,
            last_entry=EntryId(Term(self.start.term), Index(self.start.last_index)),
            has_quorum=self.has_leader and not self.quarantined,
        )

    def quarantine(self) -> str:
        return self.quarantined

    def wants_repair(self) -> bool:
        return bool(self.quarantined)

    def on_called(self) -> None:
        pass

    def on_compared(self, peer: Reporter, comparison: Comparison) -> None:
        """Stop for every report of lost progress, unless this node has a leader or has forked."""
        self.compared.append((peer, comparison))
        if not (self.has_leader or comparison.is_forked):
            self.quarantined = self.quarantined or comparison.lost_progress

    def on_connected(self, member: NodeId, uid: str, incarnation: int) -> None:
        self.connected.append((member, incarnation))

    def on_second_process(self, member: NodeId, *, is_quarantined: bool) -> None:
        self.seconds.append((member, is_quarantined))

    def on_peer_condition(self, member: NodeId, condition: Condition, *, is_dialled: bool) -> None:
        self.conditions[member] = condition

    def on_repair_wanted(self, member: NodeId) -> None:
        self.repairs.append(member)
