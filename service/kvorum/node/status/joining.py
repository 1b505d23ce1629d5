"""Explains a missing leader if some of the running voters have not joined the cluster yet.

Such a voter is empty, and votes only under the rules of :mod:`kvorum.raft.late_voters`. A majority
can therefore be running and connected without electing a leader. The remedy is always to start the
members that have the data.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kvorum.node.consensus.context import NodeContext
from kvorum.node.integrity.peers import SuspectPeers
from kvorum.node.restrictions import Cause
from kvorum.raft.membership import address_of, majority
from kvorum.raft.types import NodeId
from kvorum.schemas.health_issues import HealthIssue, Kind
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
            if issue.kind == Kind.NO_LEADER:
                yield HealthIssue(Kind.NO_LEADER, f"no leader is known: {self.text}")
            elif issue.kind == Kind.NOT_SERVING and issue.text.endswith(_CANNOT_VOTE):
                yield replace(issue, text=f"{issue.member} {_CANNOT_VOTE}")
            elif issue.kind != Kind.NO_MARGIN:
                yield issue


class Joining:
    """Finds a stalemate from this node's log and connections. Call ``tick`` periodically."""

    def __init__(self, context: NodeContext, suspects: SuspectPeers) -> None:
        self._context = context
        self._suspects = suspects
        self.stalemate: Stalemate | None = None

    def tick(self) -> None:
        context = self._context
        self.stalemate = self._find() if context.leadership.is_leaderless() else None
        context.leadership.stalemate = "" if self.stalemate is None else self.stalemate.text

    def _find(self) -> Stalemate | None:
        context = self._context
        restrictions, raft = context.restrictions, context.raft
        if restrictions.reason is not None or restrictions.has(Cause.NOT_ADMITTED):
            return None
        voters = raft.membership.voters
        running = [v for v in voters if v == raft.node or context.peers.level_max_of(v)]
        rejected = {
            address
            for address, peer in self._suspects.conditions().items()
            if peer.quarantine or peer.has_lost_disk or peer.is_other_cluster or peer.is_too_old
        }
        absent = [v for v in voters if v not in running and address_of(v) not in rejected]
        waiting = [voter for voter in running if not self._has_joined(voter)]
        joined, needed = len(running) - len(waiting), majority(len(voters))
        # A node with data blames the waiting voters only if they would complete a majority.
        are_blamed = len(running) >= needed if raft.log.last_index else joined > 0
        if not (waiting and absent and joined < needed and are_blamed):
            return None
        to_start = [voter for voter in absent if voter in context.machine.members] or absent
        have = "has" if len(waiting) == 1 else "have"
        text = (
            f"{self._names(waiting)} {have} not joined the cluster yet, and cannot vote until more "
            f"members with its data are running: start {self._names(to_start)}"
        )
        return Stalemate(tuple(waiting), text)

    def _has_joined(self, voter: NodeId) -> bool:
        """Return whether a voter has registered. An empty node knows only whether it has data."""
        context = self._context
        if context.raft.log.last_index:
            return voter in context.machine.members
        return voter != context.raft.node and not self._suspects.was_empty(voter)

    def _names(self, members: list[NodeId]) -> str:
        """Name members by their SELF_IDs. The log also has those of members that are down."""
        context = self._context
        known = context.machine.members
        names = (known[m].name if m in known else context.name_of(m) for m in members)
        return ", ".join(sorted(names))
