"""A fake of the node state that a transport reads."""

from collections.abc import Iterable
from types import SimpleNamespace

from kvorum.mvcc.format_level import FIRST_LEVEL
from kvorum.mvcc.member_progress import MemberProgress, Position, find_lost_progress
from kvorum.node.integrity.quarantine import Quarantined
from kvorum.node.transport_view import Assignment, LocalNodeState
from kvorum.raft.membership import address_of
from kvorum.raft.types import EntryId, Index, NodeId, Term
from kvorum.transport.members import generation


class _Verdicts:
    """A quarantine that believes every accusation unless the node has a leader."""

    def __init__(self, node: "FakeOwnFacts") -> None:
        self._node = node
        self.wants_repair = bool(node.quarantined)

    def on_accused(self, peer: NodeId, text: str, *, is_dialled: bool) -> None:
        self._node.accusations.append((peer, bool(text), is_dialled))
        if not self._node.has_leader:
            self._node.quarantined = self._node.quarantined or text

    def on_dispute(self, _peer_name: str) -> bool:
        return self._node.has_leader

    def on_forked(self, peer_name: str) -> None:
        self._node.quarantined = f"{peer_name} has lost writes"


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
        self.process = 0  # Its incarnation. 0 is a release before format level 9.
        self.start = Position(0, 0)
        self.progress: dict[NodeId, tuple[MemberProgress, ...]] = {}
        self.checked: list[MemberProgress] = []
        self.accusations: list[tuple[NodeId, bool, bool]] = []
        self.quarantined = self.uid_of_cluster = self.uid = ""
        self.connected: list[tuple[NodeId, int]] = []
        self.seconds: list[tuple[NodeId, bool]] = []
        self.suspects: list[tuple[NodeId, bool]] = []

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
        return generation(member) > 0 and member not in self.voters

    def peer_address(self, member: NodeId) -> str:
        return address_of(member)

    def uid_of(self, member: NodeId) -> str | None:
        return self.uids.get(member)

    def on_lost(self, member: NodeId) -> None:
        self.lost.append(member)

    def on_asked_to_join(self, address: str) -> None:
        self.asked_to_join.append(address)

    def on_assigned(self, assignment: Assignment) -> None:
        self.assigned.append(assignment)

    def on_excluded(self, *, is_excluded: bool) -> None:
        self.is_excluded = is_excluded

    def on_refused(self, why: str) -> None:
        self.refused.append(why)

    def on_removed(self, why: str) -> None:
        self.removed.append(why)

    # It also stands in for the components of ``Integrity``.
    integrity = property(lambda self: SimpleNamespace(progress=self, quarantine=_Verdicts(self)))
    incarnation = property(lambda self: self.process)
    started_at = property(lambda self: self.start)

    def committed(self) -> Position:
        return Position(0, 0)

    def contradicts(self, _committed: Position) -> bool:
        return False

    def known_progress(self, member: NodeId) -> tuple[MemberProgress, ...]:
        return self.progress.get(member, ())

    evidence = known_progress

    def lost_progress(self, records: Iterable[MemberProgress]) -> str:
        self.checked += records
        own = MemberProgress(self.uid, self.process, self.start)
        return "it is outdated" if find_lost_progress(records, own, self.start) else ""

    def quarantine(self) -> Quarantined | None:
        last = EntryId(Term(self.start.term), Index(self.start.last_index))
        return Quarantined("", "outdated", self.quarantined, last) if self.quarantined else None

    def on_connected(self, member: NodeId, uid: str, incarnation: int) -> None:
        self.connected.append((member, incarnation))

    def on_second_process(self, member: NodeId, *, is_quarantined: bool) -> None:
        self.seconds.append((member, is_quarantined))

    def on_peer_quarantined(
        self, member: NodeId, _report: Quarantined, *, wants_repair: bool
    ) -> None:
        self.suspects.append((member, wants_repair))
