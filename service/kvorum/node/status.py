"""Read-only views of this node for the APIs, and its interface to the peer transport.

The views describe the Raft state, the store, the membership and the log. They use local state only,
so they work without a leader. The status of the whole cluster is in :mod:`kvorum.node.overview`.
"""

from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from typing import Protocol

from msgspec import Struct
from msgspec.structs import replace

from kvorum.mvcc.commands import Command, Introduce, decode_batch
from kvorum.mvcc.member_progress import MemberProgress, Position
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.leader import Eligibility, Fence, KnownLeader
from kvorum.node.membership import MembershipChanges
from kvorum.node.options import NodeOptions
from kvorum.node.progress import ProgressTracker
from kvorum.node.quarantine import Quarantine, SuspectPeers
from kvorum.raft.core import Core
from kvorum.raft.log import RaftLog
from kvorum.raft.membership import Membership, decode_membership
from kvorum.raft.types import Entry, EntryKind, Index, NodeId

# --- Node and store -------------------------------------------------------------------


class Leadership(Struct, frozen=True, gc=False):
    """Whether this node is the leader, and the leader's SELF_ID, or "" if none is known."""

    is_leader: bool
    leader_id: str


class PeerProgress(Struct, frozen=True, gc=False):
    """The replication progress of a follower. ``node`` is its SELF_ID."""

    node: str
    address: str
    next_index: int
    match_index: int


class ClusterInfo(Struct, frozen=True):
    """The Raft state of this node. ``peers`` is empty unless it is the leader."""

    node_id: str
    cluster_id: str
    role: str
    current_term: int
    commit_index: int
    last_applied: int
    last_index: int
    last_term: int  # the term at last_index, even if that entry is compacted
    revision: int
    members: tuple[str, ...]  # peer addresses, including this node's
    peers: tuple[PeerProgress, ...]


class StoreInfo(Struct, frozen=True):
    """Statistics of this node's store. The quota applies to ``size_bytes``."""

    keys: int
    size_bytes: int
    quota_bytes: int  # 0 means no quota
    is_full: bool
    revision: int
    compacted_revision: int
    history_revisions: int
    history_bytes: int
    leases: int
    watchers: int
    format_level: int  # the format version in use
    format_level_max: int  # the highest version that this release supports
    alarms: Collection[int] = ()  # numeric ids of the members with a NOSPACE alarm


def cluster_info(
    options: NodeOptions, core: Core, machine: StateMachine, name_of: Callable[[str], str]
) -> ClusterInfo:
    state, address_of = core.state, core.membership.peer_address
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


# --- Membership -----------------------------------------------------------------------


class MemberView(Struct, frozen=True):
    """A member as this node sees it.

    ``name`` is its SELF_ID, or "" until it has introduced itself. ``role`` is "voter", "learner" or
    "leaving" (an outgoing voter in joint consensus). The last three fields are None except on the
    leader: ``active`` is whether it responded within the last election timeout, and ``lag`` is the
    number of entries that it has had time to acknowledge but has not.
    """

    member: str  # the member id
    name: str
    address: str
    role: str
    is_leader: bool
    active: bool | None
    match_index: int | None
    lag: int | None
    will_vote: bool = False  # a learner that the leader promotes once it has caught up


class MembersView(Struct, frozen=True):
    """This node's current membership. ``index`` is its log index, or 0 for the initial one."""

    cluster_id: str
    index: int
    is_joint: bool
    members: tuple[MemberView, ...]


def members_view(
    core: Core, *, cluster_id: str, leader: NodeId | None, name_of: Callable[[str], str]
) -> MembersView:
    """Describe the latest membership in this node's log, whether or not it is committed (§4.1)."""
    membership, state = core.membership, core.state

    def view(member: NodeId) -> MemberView:
        active, match, lag = None, None, None  # Only the leader tracks progress.
        if member == leader == state.node:
            active, match, lag = True, state.log.last_index, 0
        elif leader == state.node and (progress := state.progress.get(member)) is not None:
            active = progress.is_active(state.options.election_ticks_max)
            match, lag = progress.match, progress.lag
        return MemberView(
            member=member,
            name="" if name_of(member) == member else name_of(member),
            address=membership.peer_address(member),
            role=role_of(membership, member),
            is_leader=member == leader,
            active=active,
            match_index=match,
            lag=lag,
            will_vote=member in membership.heirs,
        )

    views = tuple(map(view, membership.members))
    return MembersView(cluster_id, state.memberships.latest_index, membership.is_joint, views)


def role_of(membership: Membership, member: NodeId) -> str:
    """Return a member's role: "voter", "learner" or "leaving" (an outgoing voter)."""
    if member in membership.voters:
        return "voter"
    return "learner" if member in membership.learners else "leaving"


def uids_in(entries: Iterable[Entry], member: NodeId) -> set[str]:
    """Return the data directory ids that ``member`` registers for itself in these log entries."""
    sought = member.encode()  # Only decode the few entries that contain the id.
    commands: list[Command] = []
    for entry in entries:
        if entry.kind is EntryKind.COMMANDS and sought in entry.data:
            with suppress(ValueError):  # The applier handles an unreadable entry that is committed.
                commands += decode_batch(entry.data)[1]
    return {each.uid for each in commands if isinstance(each, Introduce) and each.member == member}


# --- Log ------------------------------------------------------------------------------


class LogEntry(Struct, frozen=True):
    """A decoded log entry. No-op and membership entries have no commands."""

    index: int
    term: int
    committed: bool
    commands: tuple[Command, ...]
    membership: Membership | None = None


class LogPage(Struct, frozen=True):
    """A page of log entries. ``next_index`` is None on the last page.

    ``first_index`` is the first entry of the whole log. Earlier entries have been compacted.
    """

    entries: tuple[LogEntry, ...]
    last_index: int
    next_index: int | None
    first_index: int = 1


PAGE_BYTES_MAX = 4 << 20
PAGE_COMMANDS_MAX = 2000
"""A page ends early at either limit, but always includes its first entry."""


def log_page(log: RaftLog, first_index: int, limit: int, last_index: int | None = None) -> LogPage:
    """Return up to ``limit`` entries from ``first_index`` to ``last_index``, or to the log's end.

    Compacted entries are skipped, and the page is shorter if the entries are large.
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


# --- Interface to the peer transport --------------------------------------------------


class Assignment(Struct, frozen=True):
    """The member id that the cluster ``cluster_id`` has assigned to this node's address.

    ``discards_data`` means that the node's data belongs to a removed member and must not be reused.
    ``doubt`` says what is wrong with that data, if the assignment repairs this node.
    """

    member_id: NodeId
    cluster_id: str
    discards_data: bool = False
    doubt: str = ""


class Parts(Protocol):
    """The components of a :class:`~kvorum.node.member.Member` that ``LocalNodeState`` uses."""

    core: Core
    machine: StateMachine
    leadership: KnownLeader
    fence: Fence
    membership_changes: MembershipChanges
    eligibility: Eligibility
    options: NodeOptions
    quarantine: Quarantine
    progress: ProgressTracker
    suspects: SuspectPeers


class LocalNodeState:
    """The peer transport's interface to the node, used during handshakes.

    The methods run on the event loop, and must not raise or block. The ``on_*`` callbacks may be
    repeated for as long as their condition holds.

    The member depends on the transport, and the transport on this object. ``member`` must therefore
    be set after construction, before the transport accepts connections.
    """

    member: Parts

    def __init__(self, assigned: Callable[[Assignment], None]) -> None:
        self._assigned = assigned  # restarts the node under another member id

    def has_empty_log(self) -> bool:
        """Return whether the log is empty, so that no commit can depend on this node's disk.

        The node may still have voted. That is safe: a member that voted and then lost its disk is
        recognized by its data directory id, and a node that takes a new member id keeps its term
        and vote.
        """
        return not self.member.core.state.log.last_index

    def has_heard_leader(self) -> bool:
        """Return whether a leader has contacted this node since startup, which proves membership.

        Being accepted by a follower proves less, because it may not know of a removal yet.
        """
        return self.member.leadership.last_contact_s() is not None

    def leaderless_s(self) -> float:
        """Return how long this node has had no leader, or 0 if it has one."""
        return self.member.leadership.leaderless_s()

    def level(self) -> int:
        """Return the cluster's format version as of the last applied entry."""
        return self.member.machine.level

    def cluster_uid(self) -> str:
        """Return the cluster's UID, or "" if no entry that records it has been applied."""
        return self.member.machine.cluster_uid

    def commit_index(self) -> Index:
        return self.member.core.state.log.commit

    def is_caught_up(self) -> bool:
        """Return whether all known commits are applied. If not, ``uid_of`` may be outdated."""
        return self.member.machine.applied_index >= self.commit_index()

    def unapplied_uids(self, member: NodeId) -> Collection[str]:
        """Return the data directory ids that entries not yet applied register for ``member``."""
        log = self.member.core.state.log
        first = Index(self.member.machine.applied_index + 1)
        return uids_in(log.page(first, log.last_index), member)

    def is_learner(self, member: NodeId) -> bool:
        """Return whether ``member`` is a learner in the latest membership, committed or not."""
        return member in self.member.core.membership.learners

    def peer_address(self, member: NodeId) -> str:
        """Return where the latest membership says to dial ``member``."""
        return self.member.core.membership.peer_address(member)

    def uid_of(self, member: NodeId) -> str | None:
        """Return the id of the data directory that is recorded for ``member``, if there is one."""
        known = self.member.machine.members.get(member)
        return None if known is None else known.uid

    def on_lost(self, member: NodeId) -> None:
        """Handle a peer handshake which shows that ``member`` has returned with an empty disk.

        A leader proposes to replace the member. The core checks that the member is not responding.
        """
        self.member.membership_changes.replace_lost_member(member)

    def on_asked_to_join(self, address: str) -> None:
        """Handle a request to join the cluster from a new read replica at ``address``."""
        self.member.membership_changes.add_replica(address)

    def on_assigned(self, assignment: Assignment) -> None:
        """Restart under the member id that the cluster has assigned to this node.

        An assignment that implies this node's removal is ignored while it still has a leader.
        """
        if self.member.leadership.is_leaderless() or not assignment.discards_data:
            self._assigned(replace(assignment, doubt=self.member.quarantine.doubt))

    def on_excluded(self, *, is_excluded: bool) -> None:
        """Forbid campaigning while the cluster does not recognize this node, or allow it again."""
        self.member.eligibility.set_admitted(not is_excluded)

    def on_refused(self, why: str) -> None:
        """Record why a peer rejected this node. The text includes advice for the operator."""
        self.member.leadership.on_rejected(why)

    def on_removed(self, why: str) -> None:
        """Stop serving because a peer reports this node's removal, unless it still has a leader."""
        if self.member.leadership.is_leaderless():
            self.member.fence.raise_for(f"it was removed from the cluster: {why}")

    # --- Processes and their progress --------------------------------------------------

    def incarnation(self) -> int:
        return self.member.options.incarnation

    def started_at(self) -> Position:
        """Return the term and last log index that this process recovered from its disk."""
        return self.member.progress.started_at

    def known_progress(self, member: NodeId) -> tuple[MemberProgress, ...]:
        """Return the records about ``member``, except those in entries that are not applied."""
        return self.member.progress.known_progress(member)

    def evidence(self, member: NodeId) -> tuple[MemberProgress, ...]:
        """Return all records about ``member``. This may have to search the log."""
        return self.member.progress.evidence(member)

    def check_progress(self, records: Iterable[MemberProgress]) -> None:
        """Quarantine this node if it cannot account for a peer's records about it."""
        self.member.quarantine.has_peers = True
        self.member.progress.check_self(records)

    def on_superseded(self, member: NodeId) -> None:
        """Quarantine this node, because the later ``member`` has run at its address."""
        self.member.quarantine.enter_as_outdated(
            f"it runs on an old or cloned copy of its data: member {member} has taken its place"
        )

    def quarantine(self) -> str:
        """Return why this node is quarantined and what happens next, or "" if it is not."""
        return self.member.quarantine.describe()

    def wants_repair(self) -> bool:
        return self.member.quarantine.wants_repair

    def on_connected(self, member: NodeId, uid: str, incarnation: int) -> None:
        """Record the process of ``member`` whose messages the transport is about to deliver."""
        self.member.progress.on_connected(member, uid, incarnation)
        self.member.suspects.on_accepted(member)

    def on_second_process(self, member: NodeId, *, is_quarantined: bool) -> None:
        """Handle a call from a process of ``member`` while the link reaches another one."""
        self.member.suspects.on_second_process(member, is_quarantined=is_quarantined)
        if not is_quarantined:
            self.member.progress.request_entry()

    def on_peer_quarantined(self, member: NodeId, reason: str, *, wants_repair: bool) -> None:
        """Report a quarantined member. A leader proposes to replace it, if it asks for that."""
        self.member.suspects.on_quarantined(member, reason)
        if wants_repair:
            self.member.membership_changes.repair_member(member)
