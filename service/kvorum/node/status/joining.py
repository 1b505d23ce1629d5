"""Explains a missing leader if some of the running voters have not joined the cluster yet.

Such a voter votes only under the rules of :mod:`kvorum.raft.late_voters`, which also define who has
joined. A majority can therefore be running and connected without electing a leader. The same holds
if a voter has lost its data. The remedy is to start further members, usually those with the data.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kvorum.node.consensus.context import NodeContext
from kvorum.node.integrity.peers import SuspectPeers
from kvorum.node.integrity.wiring import Integrity
from kvorum.node.restrictions import Cause
from kvorum.node.status.repairs import KnownNode, check_recovery
from kvorum.raft.membership import address_of, majority
from kvorum.raft.types import NodeId
from kvorum.schemas.health_issues import HealthIssue, IssueKind
from kvorum.schemas.member_status import MemberStatusItem

_CANNOT_VOTE: Final = "has not joined the cluster yet, so it cannot vote"


class Stalemate(Struct, frozen=True):
    """The running voters that have not joined, and the text that says which members to start."""

    waiting: tuple[NodeId, ...]
    text: str

    def mark(self, member: MemberStatusItem) -> MemberStatusItem:
        """Return a member's status, in which a waiting voter does not count as healthy."""
        if member.id not in self.waiting or member.refusal:
            return member
        return replace(member, refusal=f"it {_CANNOT_VOTE}")

    def explain(self, issues: Iterable[HealthIssue]) -> Iterator[HealthIssue]:
        """Replace the health issues that assume that every running voter can vote."""
        for issue in issues:
            if issue.kind == IssueKind.NO_LEADER:
                yield HealthIssue(IssueKind.NO_LEADER, f"no leader is known: {self.text}")
            elif issue.kind == IssueKind.NOT_SERVING and issue.text.endswith(_CANNOT_VOTE):
                yield replace(issue, text=f"{issue.member} {_CANNOT_VOTE}")
            elif issue.kind != IssueKind.NO_MARGIN:
                yield issue


class Joining:
    """Finds a stalemate from this node's log and connections. Call ``tick`` periodically."""

    def __init__(self, context: NodeContext, suspects: SuspectPeers) -> None:
        self._context = context
        self._suspects = suspects
        self.stalemate: Stalemate | None = None

    def tick(self) -> None:
        leadership = self._context.leadership
        self.stalemate = self._find() if leadership.is_leaderless() else None
        leadership.stalemate = "" if self.stalemate is None else self.stalemate.text
        if self.stalemate is not None and self._is_excluded() and leadership.rejection:
            # The rejection has harmless steps that may help, such as mounting the volume.
            leadership.stalemate = f"{leadership.rejection}. {self.stalemate.text}"
        if leadership.rejection and self._awaits_all_nodes():  # Only the status lacks this text.
            self.stalemate = Stalemate((), leadership.rejection)

    def _find(self) -> Stalemate | None:
        context = self._context
        if context.restrictions.reason is not None:
            return None
        raft = context.raft
        if context.leadership.is_untrusted:  # Peers that reject it only seem to be down.
            waiting = [] if raft.log.last_index else [raft.node]
            return Stalemate(tuple(waiting), context.leadership.rejection)
        if self._is_excluded():
            return self._find_from_outside()
        voters = raft.membership.voters
        needed = majority(len(voters))
        running = [v for v in voters if v == raft.node or context.peers.level_max_of(v)]
        absent = [voter for voter in voters if voter not in running]
        waiting = self._waiting(running, needed)
        emptied = [voter for voter in absent if self._is_emptied(voter)]
        joined = len(running) - len(waiting)
        if raft.log.last_index:  # It blames these voters only if they would complete a majority.
            are_blamed = len(running) + len(emptied) >= needed
        else:
            are_blamed = bool(joined or self._suspects.data_holder())
        if not ((waiting or emptied) and joined < needed and are_blamed):
            return None
        return self._advise(emptied, waiting, self._to_start(absent, joined))

    def _find_from_outside(self) -> Stalemate | None:
        """Find the stalemate on an empty node that members reject, from its handshakes alone."""
        raft, heard = self._context.raft, self._suspects.conditions()
        if raft.log.last_index or any(peer.has_quorum for peer in heard.values()):
            return None
        others = [voter for voter in raft.membership.voters if voter != raft.node]
        running = [heard[address_of(voter)] for voter in others if address_of(voter) in heard]
        joined = sum(not (peer.is_empty or peer.quarantine) for peer in running)
        to_start = self._to_start([v for v in others if address_of(v) not in heard], joined)
        if not joined < majority(len(raft.membership.voters)) <= joined + len(to_start):
            return None
        return self._advise([raft.node], [], to_start)

    def _advise(
        self, emptied: list[NodeId], waiting: list[NodeId], to_start: list[NodeId]
    ) -> Stalemate | None:
        """Describe the stalemate, or return None if starting a member would not end it."""
        if not to_start:
            return None
        causes = []
        if emptied:
            have = "has lost its" if len(emptied) == 1 else "have lost their"
            causes.append(f"{self._names(emptied)} {have} data")
        if waiting:
            have = "has" if len(waiting) == 1 else "have"
            causes.append(f"{self._names(waiting)} {have} not joined the cluster yet")
        choice = "one or more of " if len(to_start) > 1 else ""
        remedy = "vote" if waiting else "be replaced"
        text = (
            f"{' and '.join(causes)}, and cannot {remedy} until more members are running: "
            f"start {choice}{self._names(to_start)}"
        )
        return Stalemate(tuple(waiting), text)

    def _is_excluded(self) -> bool:
        return self._context.restrictions.has(Cause.NOT_ADMITTED)

    def _awaits_all_nodes(self) -> bool:
        """Return whether WAIT_FOR_ALL_NODES, and not a restore, keeps a cluster from forming."""
        restrictions, held = self._context.restrictions, Cause.FORMATION_HELD
        is_new = not (self._suspects.data_holder() or restrictions.explanation_of(held))
        return is_new and restrictions.has(held)

    def _waiting(self, running: list[NodeId], needed: int) -> list[NodeId]:
        """Return the running voters that have not joined. An empty node knows only who has data.

        A log that is longer than this node's may have a registration that this one lacks. Its voter
        is blamed only if it had no leader either, and the others do not explain the stalemate.
        """
        raft, suspects = self._context.raft, self._suspects
        if not raft.log.last_index:
            return [voter for voter in running if voter == raft.node or suspects.was_empty(voter)]
        joined = self._context.joined_voters()
        waiting = [voter for voter in running if voter not in joined]
        ahead = [voter for voter in waiting if suspects.last_index_of(voter) > raft.log.last_index]
        certain = [voter for voter in waiting if voter not in ahead]
        if len(running) - len(certain) < needed:
            return certain
        return certain + [voter for voter in ahead if not suspects.had_quorum(voter)]

    def _is_emptied(self, voter: NodeId) -> bool:
        """Return whether an empty node is running in the place of a registered voter."""
        peer = self._suspects.conditions().get(address_of(voter))
        return peer is not None and peer.is_emptied

    def _to_start(self, absent: list[NodeId], joined: int) -> list[NodeId]:
        """Return the absent voters whose start may help, given how many joined ones are running."""
        context = self._context
        rejected = {
            address
            for address, peer in self._suspects.conditions().items()
            if peer.quarantine or peer.has_lost_disk or peer.is_excluded or peer.is_other_cluster
        }
        stopped = [voter for voter in absent if address_of(voter) not in rejected]
        if not context.raft.log.last_index:
            return [voter for voter in stopped if not self._suspects.was_empty(voter)]
        members = context.joined_voters()
        with_data = [voter for voter in stopped if voter in members]
        can_confirm = joined >= majority(len(members))
        return with_data or (stopped if can_confirm else [])

    def _names(self, members: list[NodeId]) -> str:
        """Name members by their SELF_IDs. The log also has those of members that are down."""
        context = self._context
        known = context.machine.members
        names = (known[m].name if m in known else context.name_of(m) for m in members)
        return ", ".join(sorted(names))


def explain_empty_node(context: NodeContext, integrity: Integrity) -> str:
    """Say why this node is empty and what to do, or return "" if it is forming a new cluster.

    Its clients get this as an error, because they cannot log in to see its status.
    """
    holder = integrity.suspects.data_holder()
    if context.raft.log.last_index:
        return ""
    if not holder:
        return context.restrictions.explanation_of(Cause.FORMATION_HELD)
    if context.leadership.stalemate:
        return context.leadership.stalemate
    own = {address_of(context.raft.node): integrity.quarantine.condition()}
    conditions = integrity.suspects.conditions() | own
    voters = [address_of(voter) for voter in context.raft.membership.voters]
    nodes = []
    for address in dict.fromkeys([*voters, *conditions]):
        condition = conditions.get(address)
        name = condition.name if condition else address
        nodes.append(KnownNode(name, condition, is_voter=address in voters))
    advice = [issue.text for issue in check_recovery(nodes)]
    return ". ".join(advice) or f"this node is empty, and waits to join the cluster of {holder}"
