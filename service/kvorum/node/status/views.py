"""Read-only views of this node for the APIs.

The views describe the Raft state, the store, the membership and the log. They use local state only,
so they work without a leader. The status of the whole cluster is in
:mod:`kvorum.node.status.overview`.
"""

from collections.abc import Callable, Collection

from msgspec import Struct

from kvorum.mvcc.commands import Command, EtcdTxn, Txn, decode_batch, parts_of, unwrapped
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange
from kvorum.node.options import NodeOptions
from kvorum.raft.membership import Membership, decode_membership
from kvorum.raft.types import Entry, EntryKind, Index, NodeId
from kvorum.raft.view import LogView, RaftView
from kvorum.schemas.restore_origin import RestoreOrigin, find_origin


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
    restore_origin: RestoreOrigin | None = None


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
    format_level: int  # the format level in use
    format_level_max: int  # the highest level that this release supports
    alarms: Collection[int] = ()  # numeric ids of the members with a NOSPACE alarm
    has_reserve: bool = False  # whether a full store stops only its largest consumer
    largest_folder: str | None = None  # that consumer, if it is a folder that the caller may read
    reserved_bytes: int = 0  # the part of size_bytes that retention budgets reserve
    oldest_revision: int = 0  # the earliest start of the shared history and those of folders
    folder_histories: int = 0  # the folders that have a history of their own
    folder_histories_max: int = 0
    spare_folder_histories: int = 0  # those of empty folders that give way to new ones
    folder_history_bytes: int = 0


def cluster_info(
    options: NodeOptions, state: RaftView, machine: StateMachine, name_of: Callable[[str], str]
) -> ClusterInfo:
    address_of = state.membership.peer_address
    peers = tuple(
        PeerProgress(name_of(peer), address_of(peer), progress.next, progress.match)
        for peer, progress in state.progress.items()
    )
    restore_records = (options.restore_origin, *machine.restore_history)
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
        members=tuple(map(address_of, state.membership.members)),
        peers=peers,
        restore_origin=find_origin(restore_records, options.cluster_id),
    )


def _stopped_folder(machine: StateMachine, may_read: Callable[[KeyRange], bool]) -> str | None:
    if not machine.is_full:
        return None
    _, consumer = machine.largest_consumer
    if consumer.lease_owner is not None or not consumer.is_visible(may_read):
        return None
    return consumer.folder.decode(errors="backslashreplace")


def store_info(
    options: NodeOptions,
    machine: StateMachine,
    may_read: Callable[[KeyRange], bool],
    *,
    watchers: int,
) -> StoreInfo:
    return StoreInfo(
        keys=machine.key_count,
        size_bytes=machine.size_bytes,
        quota_bytes=options.quota_bytes,
        is_full=machine.is_full,
        has_reserve=machine.level >= TEAMS_LEVEL,
        largest_folder=_stopped_folder(machine, may_read),
        revision=machine.revision,
        compacted_revision=machine.compacted_revision,
        history_revisions=machine.history_revisions,
        history_bytes=machine.history_bytes,
        oldest_revision=machine.oldest_revision,
        folder_histories=len(machine.folder_histories.by_folder),
        folder_histories_max=machine.store.thresholds.folder_histories_max,
        spare_folder_histories=machine.count_spare_histories(),
        folder_history_bytes=machine.folder_histories.size_bytes,
        leases=machine.lease_count,
        watchers=watchers,
        format_level=machine.level,
        format_level_max=options.level_max,
        alarms=machine.alarms,
        reserved_bytes=machine.retention.reserved_bytes,
    )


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
    options: NodeOptions, state: RaftView, leader: NodeId | None, name_of: Callable[[str], str]
) -> MembersView:
    """Describe the latest membership in this node's log, whether or not it is committed (§4.1)."""
    membership = state.membership

    def view(member: NodeId) -> MemberView:
        active, match, lag = None, None, None  # Only the leader tracks progress.
        if member == leader == state.node:
            active, match, lag = True, state.log.last_index, 0
        elif leader == state.node and (progress := state.progress.get(member)) is not None:
            active = progress.is_active(options.election_ticks_max)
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
            will_vote=member in membership.learners_to_promote,
        )

    views = tuple(map(view, membership.members))
    return MembersView(options.cluster_id, state.membership_index, membership.is_joint, views)


def role_of(membership: Membership, member: NodeId) -> str:
    """Return a member's role: "voter", "learner" or "leaving" (an outgoing voter)."""
    if member in membership.voters:
        return "voter"
    return "learner" if member in membership.learners else "leaving"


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
"""A page ends early at either limit, but always includes its first entry.

The comparisons and writes of a transaction count as commands, because each costs as much to show.
"""


def log_page(log: LogView, first_index: int, limit: int, last_index: int | None = None) -> LogPage:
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
        commands += sum(map(_command_count, shown[-1].commands))
    after = shown[-1].index + 1 if shown else first_index
    next_index = after if after <= last_index else None
    return LogPage(tuple(shown), last_index, next_index, log.first_index)


def _command_count(command: Command) -> int:
    command = unwrapped(command)
    return 1 + sum(1 for _ in parts_of(command)) if isinstance(command, Txn | EtcdTxn) else 1


def _decoded(entry: Entry, *, committed: bool) -> LogEntry:
    commands = decode_batch(entry.data)[1] if entry.kind is EntryKind.COMMANDS else []
    is_membership = entry.kind is EntryKind.MEMBERSHIP
    membership = decode_membership(entry.data) if is_membership else None
    return LogEntry(entry.index, entry.term, committed, tuple(commands), membership)
