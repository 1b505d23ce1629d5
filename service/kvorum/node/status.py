"""Where a node and its store stand."""

from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Protocol

from msgspec import Struct

from kvorum.mvcc.commands import Command, Introduce, decode_batch
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.leader import Eligibility, Fence, KnownLeader
from kvorum.node.membership import MembershipChanges
from kvorum.node.options import NodeOptions
from kvorum.raft.core import Core
from kvorum.raft.log import RaftLog
from kvorum.raft.membership import Membership, address_of, decode_membership
from kvorum.raft.types import Entry, EntryKind, Index, NodeId

# --- status


class Leadership(Struct, frozen=True, gc=False):
    """``leader_id`` is the leader's SELF_ID, "" while none is known."""

    is_leader: bool
    leader_id: str


class PeerProgress(Struct, frozen=True, gc=False):
    """A follower as its leader sees it: its SELF_ID, and its address as in ``members``."""

    node: str
    address: str
    next_index: int
    match_index: int


class ClusterInfo(Struct, frozen=True):
    """Where this node stands; ``peers`` is empty unless it leads."""

    node_id: str
    cluster_id: str
    role: str
    current_term: int
    commit_index: int
    last_applied: int
    last_index: int
    last_term: int  # of the entry there, also if a snapshot covers it
    revision: int
    members: tuple[str, ...]  # peer addresses, this node's included
    peers: tuple[PeerProgress, ...]


class StoreInfo(Struct, frozen=True):
    """How much the store holds; ``size_bytes`` is what the quota bounds."""

    keys: int
    size_bytes: int
    quota_bytes: int  # 0: no bound
    is_full: bool
    revision: int
    compacted_revision: int
    history_revisions: int
    history_bytes: int
    leases: int
    watchers: int
    format_level: int  # in force
    format_level_max: int  # the newest that this program knows
    alarms: Collection[int] = ()  # by number, members for which somebody said that it is full


def cluster_info(
    options: NodeOptions, core: Core, machine: StateMachine, name_of: Callable[[str], str]
) -> ClusterInfo:
    state = core.state
    peers = tuple(
        PeerProgress(name_of(peer), address_of(peer), progress.next, progress.match)
        for peer, progress in state.progress.items()
    )
    return ClusterInfo(
        node_id=options.node_id,
        cluster_id=options.cluster_id,
        role=state.role,
        current_term=state.term,
        commit_index=state.log.commit,
        last_applied=machine.applied_index,
        last_index=state.log.last_index,
        last_term=state.log.last.term,
        revision=machine.revision,
        members=tuple(map(address_of, core.membership.members)),
        peers=peers,
    )


def store_info(options: NodeOptions, machine: StateMachine, *, watchers: int) -> StoreInfo:
    return StoreInfo(
        keys=machine.key_count,
        size_bytes=machine.size_bytes,
        quota_bytes=options.quota_bytes,
        is_full=machine.is_full,
        revision=machine.revision,
        compacted_revision=machine.compacted_revision,
        history_revisions=machine.history_revisions,
        history_bytes=machine.history_bytes,
        leases=machine.lease_count,
        watchers=watchers,
        format_level=machine.level,
        format_level_max=options.level_max,
        alarms=machine.alarms,
    )


# --- members_list:
# The membership in force, for people and tools.


class MemberView(Struct, frozen=True):
    """One member. What only a leader knows of others is None elsewhere.

    ``name`` is its SELF_ID, "" until it has introduced itself. ``role`` is voter, learner or
    leaving (a voter of the outgoing majority only). ``active``: heard from within the last
    election timeout. ``lag``: entries that it should have by now and has not.
    """

    member: str  # its id in the log
    name: str
    address: str
    role: str
    is_leader: bool
    active: bool | None
    match_index: int | None
    lag: int | None


class MembersView(Struct, frozen=True):
    """The membership in force on this node; ``index`` is that of its log entry, 0 at bootstrap."""

    cluster_id: str
    index: int
    is_joint: bool
    members: tuple[MemberView, ...]


def members_view(
    core: Core, *, cluster_id: str, leader: NodeId | None, name_of: Callable[[str], str]
) -> MembersView:
    """As this node has it in its log now, committed or not (§4.1)."""
    membership = core.membership
    views = tuple(
        _member_view(core, member, leader=leader, name=name_of(member))
        for member in membership.members
    )
    return MembersView(cluster_id, core.state.memberships.latest_index, membership.is_joint, views)


def _member_view(core: Core, member: NodeId, *, leader: NodeId | None, name: str) -> MemberView:
    state = core.state
    active: bool | None = None
    match: int | None = None
    lag: int | None = None
    if member == state.node:
        active, match, lag = True, state.log.last_index, 0
    elif member in state.progress:
        progress = state.progress[member]
        active = progress.is_active(state.options.election_ticks_max)
        match, lag = progress.match, progress.lag
    is_known = leader == state.node  # only a leader knows how far others are
    return MemberView(
        member=member,
        name="" if name == member else name,
        address=address_of(member),
        role=role_of(core.membership, member),
        is_leader=member == leader,
        active=active if is_known else None,
        match_index=match if is_known else None,
        lag=lag if is_known else None,
    )


def role_of(membership: Membership, member: NodeId) -> str:
    """voter, learner or leaving."""
    if member in membership.voters:
        return "voter"
    return "learner" if member in membership.learners else "leaving"


def uids_in(entries: Iterable[Entry], member: NodeId) -> set[str]:
    """The data directories with which ``member`` introduces itself in these entries."""
    sought = member.encode()  # few entries have it, and only those need to be decoded
    commands = (
        command
        for entry in entries
        if entry.kind is EntryKind.COMMANDS and sought in entry.data
        for command in _commands_of(entry)
    )
    return {each.uid for each in commands if isinstance(each, Introduce) and each.member == member}


def _commands_of(entry: Entry) -> Sequence[Command]:
    try:
        return decode_batch(entry.data)[1]
    except ValueError:
        return ()  # it introduces nobody; should it be decided, the applier deals with it


# --- log_pages:
# The replicated log, decoded, page by page.


class LogEntry(Struct, frozen=True):
    """One entry of the replicated log, decoded.

    A no-op has no commands; the entry of a membership none but that.
    """

    index: int
    term: int
    committed: bool
    commands: tuple[Command, ...]
    membership: Membership | None = None


class LogPage(Struct, frozen=True):
    """Entries in order; ``next_index`` is None on the last page.

    The log begins at ``first_index``: what a snapshot covers may be gone.
    """

    entries: tuple[LogEntry, ...]
    last_index: int
    next_index: int | None
    first_index: int = 1


PAGE_BYTES_MAX = 4 << 20
PAGE_COMMANDS_MAX = 2000
"""A page of the log ends early at either, after one entry at least."""


def log_page(log: RaftLog, first_index: int, limit: int, last_index: int | None = None) -> LogPage:
    """At most ``limit`` entries from ``first_index`` on, fewer if they are large.

    It begins with the first entry that is there, and ends as if ``last_index`` were the last one.
    """
    first_index = max(log.first_index, first_index)
    last_index = log.last_index if last_index is None else last_index
    shown: list[LogEntry] = []
    size_bytes = commands = 0
    for entry in log.page(Index(first_index), limit):
        if entry.index > last_index:
            break
        size_bytes += len(entry.data)
        if shown and (size_bytes > PAGE_BYTES_MAX or commands > PAGE_COMMANDS_MAX):
            break
        shown.append(_decoded(entry, committed=entry.index <= log.commit))
        commands += len(shown[-1].commands)
    after = shown[-1].index + 1 if shown else first_index
    next_index = after if after <= last_index else None
    return LogPage(tuple(shown), last_index, next_index, log.first_index)


def _decoded(entry: Entry, *, committed: bool) -> LogEntry:
    commands = decode_batch(entry.data)[1] if entry.kind is EntryKind.COMMANDS else []
    is_membership = entry.kind is EntryKind.MEMBERSHIP
    membership = decode_membership(entry.data) if is_membership else None
    return LogEntry(entry.index, entry.term, committed, tuple(commands), membership)


# --- own_facts:
# What peers have to know of this node before they talk to it, and what they tell it of itself.


class Assignment(Struct, frozen=True):
    """The id that the cluster ``cluster_id`` gave to the node at this node's address.

    ``begins_anew``: what the node has belongs to a former member, which was removed for good.
    """

    member_id: NodeId
    cluster_id: str
    begins_anew: bool = False


class Parts(Protocol):
    """Those of a :class:`~kvorum.node.member.Member` that know the answers."""

    core: Core
    machine: StateMachine
    leadership: KnownLeader
    fence: Fence
    membership_changes: MembershipChanges
    eligibility: Eligibility


class OwnFacts:
    """The node, as its transport sees it. Called on the event loop; must not raise or block.

    What ``on_…`` tells may be told again and again, as long as it is so. A member needs a
    transport, and a transport these facts: so ``member`` is set when there is one, before
    anybody can call this node.
    """

    member: Parts

    def __init__(self, assigned: Callable[[Assignment], None]) -> None:
        """``assigned`` is called when this node must start anew under another id."""
        self._assigned = assigned

    def has_empty_log(self) -> bool:
        """Whether the log is empty: nothing can have been built upon this node's disk yet.

        It may have voted. A member that voted and then came back empty is told from a new one
        by its uid; and whoever takes another id keeps its term and vote.
        """
        return not self.member.core.state.log.last_index

    def has_heard_leader(self) -> bool:
        """Whether a leader has spoken to this node since it started: it was a member then.

        That another member accepts it proves less: that one may have yet to hear of a removal.
        """
        return self.member.leadership.last_contact_s() is not None

    def leaderless_s(self) -> float:
        """For how long nobody has led this node."""
        return self.member.leadership.leaderless_s()

    def level(self) -> int:
        """The format level in force, as far as this node has applied the log."""
        return self.member.machine.level

    def commit_index(self) -> Index:
        """Up to here the log is decided."""
        return self.member.core.state.log.commit

    def is_caught_up(self) -> bool:
        """Whether everything that this node knows to be decided is applied.

        Before that ``uid_of`` may know less than the log.
        """
        return self.member.machine.applied_index >= self.commit_index()

    def unapplied_uids(self, member: NodeId) -> Collection[str]:
        """With which data directories ``member`` introduces itself in entries not applied yet.

        ``uid_of`` may come to be one of them, or stay as it is.
        """
        log = self.member.core.state.log
        first = Index(self.member.machine.applied_index + 1)
        return uids_in(log.page(first, log.last_index), member)

    def is_learner(self, member: NodeId) -> bool:
        """Whether ``member`` has never voted, as far as the log goes, decided or not."""
        return member in self.member.core.membership.learners

    def uid_of(self, member: NodeId) -> str | None:
        """The data directory with which ``member`` introduced itself in the log, if it has."""
        known = self.member.machine.members.get(member)
        return None if known is None else known.uid

    def on_lost(self, member: NodeId) -> None:
        """At the address of ``member`` there is a node with an empty log: its disk is lost.

        A leader replaces it; whether ``member`` is silent as well is for the core to check.
        """
        self.member.membership_changes.replace_lost_member(member)

    def on_asked_to_join(self, address: str) -> None:
        """A read replica at ``address``, which is no member's, would like to be added."""
        self.member.membership_changes.add_replica(address)

    def on_assigned(self, assignment: Assignment) -> None:
        """This node is a member under another id: it has to start anew as that one.

        If it was removed before, that is believed only once nobody leads it, as a removal is.
        """
        if self.member.leadership.is_leaderless() or not assignment.begins_anew:
            self._assigned(assignment)

    def on_excluded(self, *, is_excluded: bool) -> None:
        """Whether this node must not even elect itself, being nobody in its cluster."""
        self.member.eligibility.set_admitted(not is_excluded)

    def on_refused(self, why: str) -> None:
        """A peer will not talk to this node as it is; the text also says what to do."""
        self.member.leadership.refused(why)

    def on_removed(self, why: str) -> None:
        """A peer of our cluster knows for certain that this node is no member (any more)."""
        if self.member.leadership.is_leaderless():
            self.member.fence.raise_for(f"it was removed from the cluster: {why}")
