"""Applies the simulator's invariant checker to a cluster of bare Raft cores.

That checker covers Figure 3 of the Raft paper and durability (§3.8). The rules added here need each
``Ready`` of a core, or a disk that keeps whole entries, which only this cluster has.
"""

from collections.abc import Callable
from collections.abc import Set as AbstractSet

from kvorum.raft.core import Core
from kvorum.raft.log import RaftLog
from kvorum.raft.membership import Membership, decode_membership
from kvorum.raft.messages import AppendResponse, EventKind, Ready, VoteResponse
from kvorum.raft.types import EntryKind, HardState, Index, NodeId, Role, Term, Ticket
from tests.simulator.checks import Durable, Invariants, require
from tests.support.raft.disk import Recovered
from tests.support.raft.member import Member


class DiskView(Durable):
    """What a restart would recover at the moment."""

    def __init__(self, recover: Callable[[], Recovered]) -> None:
        super().__init__(HardState())
        self._recover = recover

    def settle(self) -> None:
        found = self._recover()
        self.hard_state, self.base = found.hard_state, found.base
        self.terms = [entry.term for entry in found.entries]


class MemberView:
    """A model node as the checker sees it. Its state machine is the list of applied entries."""

    revision, is_applying = 0, False
    members = ()  # The core alone registers no members, and records no progress.

    def __init__(self, member: Member) -> None:
        self.id, self.core, self.machine = member.node, member.running, self
        self.member, self.durable = member, DiskView(member.disk.recover)
        self.base = self.core.state.log.base.index

    @property
    def applied_index(self) -> int:
        return len(self.member.applied)

    def progress_of(self, _member: str) -> tuple[()]:
        return ()

    @property
    def state_hash(self) -> int:
        return hash(tuple((entry.id, entry.data) for entry in self.member.applied))


class CoreInvariants(Invariants):
    """A checker that sees every output and the disk of every core."""

    def __init__(self, founding: Membership) -> None:
        super().__init__()
        self.memberships = [founding]  # Committed memberships, in order.
        self._views: dict[NodeId, MemberView] = {}
        self._applied = 0  # the highest applied index of any node
        self._told_removed: set[NodeId] = set()
        self._floors: dict[tuple[NodeId, Ticket], int] = {}
        self._voters: dict[tuple[Term, NodeId], set[NodeId]] = {}

    def restarted(self, member: Member) -> None:
        self._views[member.node] = MemberView(member)
        self.started(self._views[member.node])
        self._told_removed.discard(member.node)

    def read_asked(self, node: NodeId, ticket: Ticket) -> None:
        """Record that this read must see everything that any node has applied so far (§6.4)."""
        self._floors[node, ticket] = self._applied

    def check(self, member: Member, ready: Ready) -> None:
        """Check all invariants, after the member has applied the entries of ``ready``."""
        view, core = self._views[member.node], member.running
        self.heard(ready.messages)
        self.look(view)
        self._responses(member, ready)
        self._applying(member, ready)
        self._compaction(view)
        self._elections(core, ready)
        self._campaigns(core, ready)
        self._changes(core)
        self._reads(member.node, ready)

    def _responses(self, member: Member, ready: Ready) -> None:
        for message in ready.messages:
            if isinstance(message, VoteResponse) and message.granted and not message.pre:
                self._voters.setdefault((message.term, message.to), set()).add(message.sender)
            elif isinstance(message, AppendResponse) and message.success:
                found, view = member.disk.recover(), self._views.get(message.to)
                leader = view and view.member.core
                if found.hard_state.term == message.term and leader and leads(leader, message.term):
                    _same_entries(message, found, leader.state.log)

    def _applying(self, member: Member, ready: Ready) -> None:
        for index, entry in enumerate(ready.committed, len(member.applied) - len(ready.committed)):
            require(entry.index == index + 1, "applied in order", member.node, index + 1, entry)
            if entry.kind is EntryKind.MEMBERSHIP and entry.index > self._applied:
                before, after = self.memberships[-1], decode_membership(entry.data)
                require(follows(before, after), "voters change only through both", before, after)
                self.memberships.append(after)
        self._applied = max(self._applied, len(member.applied))

    def _compaction(self, view: MemberView) -> None:
        log = view.core.state.log
        require(log.base.index <= min(log.stable, log.applied), "base ≤ stable, applied", view.id)
        require(log.base.index >= view.base, "what was compacted does not return", view.id)
        view.base = log.base.index

    def _elections(self, core: Core, ready: Ready) -> None:
        node, term = core.state.node, core.state.term
        if any(event.kind is EventKind.LEADER and event.term == term for event in ready.events):
            votes = self._voters.get((term, node), set()) | {node}
            require(agree(core.membership, votes), "elected by majorities", node, votes)

    def _campaigns(self, core: Core, ready: Ready) -> None:
        """Check that learners and removed nodes do not campaign (§4.2.1, §4.2.3)."""
        state = core.state
        for event in ready.events:
            if event.kind is EventKind.REMOVED:
                require(state.node not in self._told_removed, "told once", state.node)
                self._told_removed.add(state.node)
            elif event.kind in (EventKind.PRE_CAMPAIGN, EventKind.CAMPAIGN):
                known = state.memberships.since(state.log.applied)
                is_voter = any(membership.is_voter(state.node) for membership in known)
                require(is_voter, "only voters campaign", state.node, known)

    def _changes(self, core: Core) -> None:
        """Check that at most one membership entry is uncommitted (§4.3)."""
        log = core.state.log
        behind = log.page(Index(max(log.commit, self._applied) + 1), log.last_index)
        undecided = [entry for entry in behind if entry.kind is EntryKind.MEMBERSHIP]
        require(len(undecided) <= 1, "one change at a time", core.state.node, undecided)

    def _reads(self, node: NodeId, ready: Ready) -> None:
        for read in ready.read_states:
            floor = self._floors.pop((node, read.ticket), None)
            if floor is not None and read.index is not None:
                require(read.index >= floor, "linearizable read", node, read, floor)


def agree(membership: Membership, nodes: AbstractSet[NodeId]) -> bool:
    """Return whether ``nodes`` are a majority of every voter set, by naive counting."""
    return all(
        2 * sum(voter in nodes for voter in voters) > len(voters)
        for voters in membership.majorities
    )


def follows(before: Membership, after: Membership) -> bool:
    """Return whether ``after`` is a valid joint consensus successor of ``before`` (§4.3)."""
    if before.is_joint:
        return after.voters == before.voters and not after.is_joint
    return before.voters in (after.voters, after.outgoing)


def leads(core: Core, term: Term) -> bool:
    return core.state.role is Role.LEADER and core.state.term == term


def _same_entries(message: AppendResponse, found: Recovered, log: RaftLog) -> None:
    """Compare the acknowledged entries with the leader's. Compacted ones are already committed."""
    first = max(log.base.index, found.base.index) + 1
    theirs = log.page(Index(first), max(message.match - first + 1, 0))
    at = first - found.base.index - 1
    ours = found.entries[at : at + len(theirs)]
    require(list(ours) == list(theirs), "acked what is stored", message)
