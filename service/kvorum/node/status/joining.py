"""Explains a missing leader if some of the running voters have not joined the cluster yet.

Such a voter is empty, and votes only under the rules of :mod:`kvorum.raft.late_voters`. A majority
can therefore be running and connected without electing a leader. The same holds if a voter has lost
its data. The remedy is to start further members, usually those that have the data.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.registrations import registration_index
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
        leadership = self._context.leadership
        self.stalemate = self._find() if leadership.is_leaderless() else None
        leadership.stalemate = "" if self.stalemate is None else self.stalemate.text
        if leadership.rejection and self._awaits_all_nodes():  # Only the status lacks this text.
            self.stalemate = Stalemate((), leadership.rejection)

    def _find(self) -> Stalemate | None:
        context = self._context
        restrictions, raft = context.restrictions, context.raft
        if restrictions.reason is not None or restrictions.has(Cause.NOT_ADMITTED):
            return None
        voters = raft.membership.voters
        needed = majority(len(voters))
        running = [v for v in voters if v == raft.node or context.peers.level_max_of(v)]
        waiting = [voter for voter in running if not self._has_joined(voter)]
        emptied = [voter for voter in voters if voter not in running and self._is_emptied(voter)]
        joined = len(running) - len(waiting)
        if raft.log.last_index:  # It blames these voters only if they would complete a majority.
            are_blamed = len(running) + len(emptied) >= needed
        else:
            are_blamed = bool(joined or self._suspects.data_holder())
        if not ((waiting or emptied) and joined < needed and are_blamed):
            return None
        to_start = self._to_start([voter for voter in voters if voter not in running], joined)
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
        text = (
            f"{' and '.join(causes)}, and cannot vote until more members are running: "
            f"start {choice}{self._names(to_start)}"
        )
        return Stalemate(tuple(waiting), text)

    def _awaits_all_nodes(self) -> bool:
        """Return whether WAIT_FOR_ALL_NODES, and not a restore, keeps a cluster from forming."""
        restrictions, held = self._context.restrictions, Cause.FORMATION_HELD
        is_new = not (self._suspects.data_holder() or restrictions.explanation_of(held))
        return is_new and restrictions.has(held)

    def _has_joined(self, voter: NodeId) -> bool:
        """Return whether a voter has registered. An empty node knows only whether it has data.

        A log that is longer than this node's may have a registration that this one lacks.
        """
        raft = self._context.raft
        if not raft.log.last_index:
            return voter != raft.node and not self._suspects.was_empty(voter)
        is_ahead = self._suspects.last_index_of(voter) > raft.log.last_index
        return is_ahead or self._is_registered(voter)

    def _is_registered(self, voter: NodeId) -> bool:
        context = self._context
        return registration_index(voter, context.machine, context.raft.log) is not None

    def _is_emptied(self, voter: NodeId) -> bool:
        """Return whether an empty node is running in the place of a registered voter."""
        peer = self._suspects.conditions().get(address_of(voter))
        return peer is not None and peer.has_lost_disk and peer.is_empty

    def _to_start(self, absent: list[NodeId], joined: int) -> list[NodeId]:
        """Return the absent voters whose start may help, given how many joined ones are running."""
        context = self._context
        rejected = {
            address
            for address, peer in self._suspects.conditions().items()
            if peer.quarantine or peer.has_lost_disk or peer.is_other_cluster or peer.is_too_old
        }
        stopped = [voter for voter in absent if address_of(voter) not in rejected]
        if not context.raft.log.last_index:
            return [voter for voter in stopped if not self._suspects.was_empty(voter)]
        registered = list(filter(self._is_registered, context.raft.membership.voters))
        with_data = [voter for voter in stopped if voter in registered]
        can_confirm = joined >= majority(len(registered))
        return with_data or (stopped if can_confirm else [])

    def _names(self, members: list[NodeId]) -> str:
        """Name members by their SELF_IDs. The log also has those of members that are down."""
        context = self._context
        known = context.machine.members
        names = (known[m].name if m in known else context.name_of(m) for m in members)
        return ", ".join(sorted(names))
