"""The cluster status that ``GET /cluster/status`` returns.

When a client asks for the status, the node requests a ``MemberReport`` from each peer over the peer
transport, and waits briefly for the responses. For a member that does not respond, the leader's
report supplies its lag and its last contact. The links and the failure margin come from
:mod:`kvorum.node.consensus.connectivity`, so they do not depend on which members this node reaches.
The result is one ``MemberStatusItem`` per member, and the health issues that follow from them.
"""

import asyncio
import logging
from asyncio import Future
from collections.abc import Callable, Iterable, Iterator, Sequence

import msgspec
from msgspec import Struct
from msgspec.structs import asdict, replace

from kvorum.mvcc.commands import Mode
from kvorum.mvcc.types import KeyRange, prefix_range, single_key
from kvorum.node.consensus.connectivity import Connectivity, Links
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.latency import StallDetector
from kvorum.node.integrity.peers import Condition
from kvorum.node.integrity.wiring import Integrity
from kvorum.node.kv.history_reads import describe_retention
from kvorum.node.kv.quotas import describe_quotas
from kvorum.node.ports import HostSample
from kvorum.node.restrictions import RUNBOOK, Cause
from kvorum.node.status.joining import Joining
from kvorum.node.status.load.exchange import NOTE_START, LoadExchange
from kvorum.node.status.repairs import (
    check_recovery,
    check_repair,
    check_without_data,
    check_without_log,
    check_without_members,
    explain_missing_cluster,
    known_nodes,
)
from kvorum.node.status.role_history import RoleHistory
from kvorum.node.status.views import MembersView, MemberView
from kvorum.node.waiters import complete
from kvorum.raft.membership import added_at_index, address_of
from kvorum.raft.messages import StatusNote
from kvorum.raft.types import EntryId, Index, NodeId, Role, Term
from kvorum.raft.view import FollowerView
from kvorum.schemas import health_issues
from kvorum.schemas.health_issues import (
    NEARLY_FULL_MIN,
    ExpiringCredential,
    HealthIssue,
    IssueKind,
    LimitIssue,
    check_credentials,
    worst_first,
)
from kvorum.schemas.member_status import (
    MemberStatusItem,
    MemberStoreItem,
    PredecessorItem,
    RoleChangeItem,
)
from kvorum.schemas.quotas import QuotaItem, check_quotas
from kvorum.schemas.retention import RetentionItem, check_retention

# --- This node's report ---------------------------------------------------------------


class FollowerReport(Struct, frozen=True, gc=False, rename="camel"):
    """The leader's view of a follower: its last contact, whether it responds, and its lag.

    With ``is_lower_bound``, no contact is known, and ``silent_ms`` counts from the election.
    """

    member: str
    silent_ms: int
    answers: bool
    lag: int
    is_lower_bound: bool = False


class MemberReport(Struct, frozen=True, kw_only=True, rename="camel"):
    """The status that a member reports to its peers.

    It is sent as JSON, so field names must not change, and new fields need defaults.

    * ``lag``: the number of entries that it knows to be committed but has not applied.
    * ``followers``: empty unless it is the leader.
    * ``refusal``: why it stopped serving, or "" if it is serving.
    * ``mismatches``: the state hash mismatches that it found since all voters last agreed.
    * ``sync_ms``, ``memory_bytes``, ``disk_free_bytes``, ``disk_size_bytes``: None if unknown.
    * ``has_open_peers``: clients must authenticate, but the peer port is open to anyone.
    * ``is_disk_stalled``: a log write is taking longer than an election timeout.
    * ``duplicates``: the members of which two processes call it.
    * ``limits``: the shared limits that it has nearly reached.
    * ``lost_writes``: its evidence that the cluster has lost acknowledged writes, or "".
    * ``repair``: the age in seconds and the reason of its last repair.
    * ``has_dropped_log``: at its start, it dropped a log that ended before its snapshot.
    * ``expiring``: the credentials that are in use and about to expire.
    * ``mirrors``: what :mod:`~kvorum.node.status.old_members` describes.
    """

    state: str
    term: int
    commit_index: int
    last_applied: int
    last_index: int
    lag: int
    up_ms: int
    recent: tuple[RoleChangeItem, ...] = ()
    predecessors: tuple[PredecessorItem, ...] = ()
    followers: tuple[FollowerReport, ...] = ()
    store: MemberStoreItem | None = None
    refusal: str = ""
    mismatches: int = 0
    release: str = ""
    url: str = ""
    machine: str = ""
    zone: str = ""
    sync_ms: float | None = None
    memory_bytes: int | None = None
    disk_free_bytes: int | None = None
    disk_size_bytes: int | None = None
    restore_notice: str = ""
    has_open_peers: bool = False
    is_disk_stalled: bool = False
    duplicates: tuple[str, ...] = ()
    limits: tuple[LimitIssue, ...] = ()
    last_term: int = 0
    lost_writes: str = ""
    repair: tuple[float, str] | None = None
    expiring: tuple[ExpiringCredential, ...] = ()
    has_dropped_log: bool = False
    mirrors: frozenset[int] = frozenset()


class OwnReport:
    """Builds this node's ``MemberReport``."""

    def __init__(
        self,
        context: NodeContext,
        roles: RoleHistory,
        stall: StallDetector,
        links: Links,
        integrity: Integrity,
        *,
        host: Callable[[], HostSample],
        limits: Callable[[], tuple[LimitIssue, ...]],
        expiring: Callable[[], tuple[ExpiringCredential, ...]],
        mirrors: Callable[[], frozenset[int]],
    ) -> None:
        self._context = context
        self._roles = roles
        self._stall = stall
        self._links = links
        self._host = host
        self.integrity = integrity
        self._limits = limits
        self._expiring = expiring
        self._mirrors = mirrors
        self._started_s = self._context.clock.monotonic_s()

    def make(self) -> MemberReport:
        """Build this node's status report, querying the host for memory use and free disk space."""
        context, integrity = self._context, self.integrity
        state, machine, options = context.raft, context.machine, context.options
        applied, committed = machine.applied_index, state.log.commit
        is_secured = options.requires_client_certificate or machine.users.mode is Mode.ON
        usage = machine.key_count, machine.size_bytes, options.quota_bytes, machine.is_full
        recent, predecessors = self._roles.report()
        return MemberReport(
            state=state.role,
            term=state.term,
            commit_index=committed,
            last_applied=applied,
            last_index=state.log.last_index,
            lag=max(0, max(state.leader_commit, committed) - applied),
            up_ms=round((context.clock.monotonic_s() - self._started_s) * 1000),
            recent=recent,
            predecessors=predecessors,
            followers=tuple(self._follower(*each) for each in state.progress.items()),
            store=MemberStoreItem(*usage, machine.retention.reserved_bytes),
            refusal=integrity.quarantine.condition().quarantine
            or context.restrictions.reason
            or "",
            mismatches=integrity.state_check.mismatches,
            has_open_peers=options.has_open_peers and is_secured,
            is_disk_stalled=self._stall.is_disk_stalled,
            duplicates=integrity.suspects.duplicates(),
            limits=self._limits(),
            last_term=state.log.last.term,
            lost_writes=integrity.quarantine.lost_writes(),
            repair=(last.age_s, last.reason) if (last := integrity.last_repair()) else None,
            expiring=self._expiring(),
            mirrors=self._mirrors(),
            **asdict(self._host()),
        )

    def retention(self) -> list[RetentionItem]:
        """Describe the prefixes that retain their history."""
        return describe_retention(self._context.machine, self._context.unix_ms())

    def quotas(self, may_read: Callable[[KeyRange], bool]) -> list[QuotaItem]:
        return describe_quotas(self._context.machine, may_read)

    def largest(self, may_read: Callable[[KeyRange], bool]) -> str:
        """Name what takes the most space in a store that is nearly full, if the caller may know."""
        machine, quota_bytes = self._context.machine, self._context.options.quota_bytes
        if not (machine.is_full or 0 < quota_bytes * NEARLY_FULL_MIN < machine.size_bytes):
            return ""
        size_bytes, consumer = machine.largest_consumer
        return consumer.describe(size_bytes) if size_bytes and consumer.is_visible(may_read) else ""

    def is_excluded(self) -> bool:
        """Return whether this node is empty, and exchanges no messages because peers reject it."""
        return self.is_left_out() and self._context.restrictions.has(Cause.NOT_ADMITTED)

    def is_left_out(self) -> bool:
        """Return whether this node is empty, and knows of a cluster that has not taken it in.

        Either peers have excluded it, or it has its member id and no leader sends it entries.
        """
        context = self._context
        if context.raft.log.last_index or context.restrictions.is_quarantined:
            return False
        has_joined = bool(added_at_index(context.raft.node))
        is_excluded = context.restrictions.has(Cause.NOT_ADMITTED)
        return is_excluded or (has_joined and context.leadership.is_leaderless())

    def is_stranded(self) -> bool:
        """Return whether this node has entries, but knows no member and hears no leader."""
        context = self._context
        if context.raft.membership.members or context.restrictions.is_quarantined:
            return False
        return bool(context.raft.log.last_index) and context.leadership.is_leaderless()

    def why_not_admitted(self) -> str:
        """Return why this empty node is not part of its cluster, or ""."""
        context = self._context
        if not self.is_left_out():
            return ""
        if context.leadership.rejection or context.restrictions.has(Cause.NOT_ADMITTED):
            return context.leadership.rejection
        return explain_missing_cluster(context.options.cluster_id)

    def _follower(self, follower: NodeId, progress: FollowerView) -> FollowerReport:
        """Describe a follower. If it has not responded in this term, earlier contacts count."""
        options = self._context.options
        earlier_s = None if progress.has_responded else self._last_heard_s(follower)
        silent_s = progress.silent_ticks * options.tick_s
        return FollowerReport(
            follower,
            round(max(silent_s, earlier_s or 0) * 1000),
            progress.is_active(options.election_ticks_max),
            progress.lag,
            is_lower_bound=not progress.has_responded and earlier_s is None,
        )

    def _last_heard_s(self, member: NodeId) -> float | None:
        """Return the age of a member's last message as the leader, or of its last link report."""
        ages_s = (
            self._context.leadership.predecessor_silence_s(member),
            self._links.silence_s(member),
        )
        return min((age_s for age_s in ages_s if age_s is not None), default=None)


# --- Collecting reports ---------------------------------------------------------------

_log = logging.getLogger("kvorum.node")

ROUND_S = 0.5
"""The minimum interval between two rounds of requests, however many clients ask."""
RESPONSE_TIMEOUT_S = 0.25
"""How long a round waits for reports. A member that misses it does not delay the next round."""

_encode = msgspec.json.Encoder().encode
_decode = msgspec.json.Decoder(MemberReport).decode


class Reports:
    """Exchanges status reports with the peers, and keeps the latest from each."""

    def __init__(
        self,
        context: NodeContext,
        own: OwnReport,
        load: LoadExchange,
        links: Links,
        joining: Joining,
    ) -> None:
        self.own = own
        self.load = load
        self.links = links
        self.joining = joining
        self._raft = context.raft
        self._peers = context.peers
        self._clock = context.clock
        self._latest: dict[NodeId, tuple[MemberReport, float]] = {}  # with its arrival time
        self._awaited: set[NodeId] = set()  # have not responded in this round
        self._late: set[NodeId] = set()  # did not respond in the previous round
        self._committed = 0  # the highest commit index known at the start of the round
        self._started_s = context.clock.monotonic_s() - ROUND_S
        self._round: Future[None] | None = None

    @property
    def node(self) -> NodeId:
        """The member id of this node."""
        return self._raft.node

    @property
    def outgoing(self) -> tuple[NodeId, ...]:
        """The previous voters during joint consensus."""
        return self._raft.membership.outgoing

    def latest(self) -> dict[str, tuple[MemberReport, int]]:
        """Return each peer's latest status report and its age in milliseconds."""
        now_s = self._clock.monotonic_s()
        return {
            peer: (report, round((now_s - heard_s) * 1000))
            for peer, (report, heard_s) in self._latest.items()
        }

    def on_status_note(self, note: StatusNote) -> None:
        """Respond to a peer's request for this node's status, or store the report that it sent."""
        if note.report.startswith(NOTE_START):
            self.load.on_status_note(note)
            return
        if not note.report:
            self.links.publish()  # A change since the last tick arrives before the report.
            self._send(note.sender, _encode(self.own.make()))
            return
        try:
            report = _decode(note.report)
        except (msgspec.DecodeError, RecursionError) as error:
            _log.debug("cannot read a peer's report", extra={"peer": note.sender, "why": error})
            return
        lag = max(report.lag, self._committed - report.last_applied)
        self._latest[note.sender] = replace(report, lag=lag), self._clock.monotonic_s()
        self._awaited.discard(note.sender)
        self._settle()

    async def refresh(self) -> None:
        """Ask all peers for their status reports, unless just done, and wait for the responses."""
        if self._clock.monotonic_s() - self._started_s >= ROUND_S:
            self._ask()
        if self._round is not None:
            await asyncio.wait([self._round])

    def _ask(self) -> None:
        state = self._raft
        peers = self._raft.membership.peers_of(state.node)
        self._latest = {peer: report for peer, report in self._latest.items() if peer in peers}
        known = [report.commit_index for report, _ in self._latest.values()]
        self._committed = max(state.leader_commit, state.log.commit, *known)
        self._started_s = self._clock.monotonic_s()
        self._late = self._awaited
        asked = [peer for peer in peers if self.is_connected(peer) and self._peers.release_of(peer)]
        self._awaited = set(asked)
        for peer in asked:
            self._send(peer)
        loop = asyncio.get_running_loop()
        self._round = loop.create_future()
        loop.call_later(RESPONSE_TIMEOUT_S, complete, self._round)
        self._settle()

    def is_connected(self, peer: NodeId) -> bool:
        return self._peers.level_max_of(peer) > 0

    def is_connected_without_reports(self, peer: NodeId) -> bool:
        """Return whether a connected peer exchanges no status notes, as in simulations."""
        return self.is_connected(peer) and not self._peers.release_of(peer)

    def _settle(self) -> None:
        if self._round is not None and self._awaited <= self._late:
            complete(self._round)

    def _send(self, to: NodeId, report: bytes = b"") -> None:
        state = self._raft
        self._peers.send((StatusNote(to=to, sender=state.node, term=state.term, report=report),))


# --- Cluster status -------------------------------------------------------------------

FRESH_MS = 2000
"""A report older than this no longer describes the member's current state."""
_EMPTIED = "its data directory is empty, and members reject it"


class Overview(Struct, frozen=True):
    """The status of all members, and the health issues (``findings``), most severe first."""

    membership: MembersView
    members: tuple[MemberStatusItem, ...]
    findings: tuple[HealthIssue, ...]
    notices: tuple[HealthIssue, ...] = ()
    margin: int = 0
    retention: tuple[RetentionItem, ...] = ()
    quotas: tuple[QuotaItem, ...] = ()


class Overviews:
    """Builds the cluster status from the membership and the members' reports."""

    def __init__(
        self,
        reports: Reports,
        membership: Callable[[], MembersView],
        may_read_keys: Callable[[KeyRange], bool],
        may_list_tokens: Callable[[str], bool],
    ) -> None:
        self._reports = reports
        self._membership = membership
        self._may_read_keys = may_read_keys
        self._may_list_tokens = may_list_tokens

    async def collect(self) -> Overview:
        """Return the cluster status, after waiting up to ``RESPONSE_TIMEOUT_S`` for reports."""
        await self._reports.refresh()
        membership, own = self._membership(), self._reports.own.make()
        integrity = self._reports.own.integrity
        condition, heard = integrity.quarantine.condition(), integrity.suspects.conditions()
        rows, margin = self._rows(membership, own, heard)
        largest = self._reports.own.largest(self._may_read_keys)
        members = tuple(_with_largest(status, largest) for status, _ in rows)
        if self._reports.own.is_excluded():
            members = tuple(self._from_outside(member, heard) for member in members)
        stalemate = self._reports.joining.stalemate
        if stalemate is not None:
            members = tuple(map(stalemate.mark, members))
        reports = [(status, report) for status, report in rows if report is not None]
        declared = self._reports.own.retention()
        retention = tuple(
            item for item in declared if self._may_read_keys(prefix_range(item.prefix.encode()))
        )
        issues = [
            *self._integrity_issues(members, reports, own.lost_writes, condition, heard),
            *self._issues(membership, members, reports, margin),
            *check_retention(declared, retention),
        ]
        if stalemate is not None:
            issues = list(stalemate.explain(issues))
        unknown = _kinds_unknown_to(condition, heard)
        findings = worst_first([issue for issue in issues if issue.kind not in unknown])
        quotas = tuple(self._reports.own.quotas(self._may_read_keys))
        notices = (
            *self._notices(members, reports),
            *health_issues.check_budgets(own.store),
            *check_quotas(quotas),
        )
        return Overview(membership, members, tuple(findings), notices, margin, retention, quotas)

    def _rows(
        self, membership: MembersView, own: MemberReport, heard: dict[str, Condition]
    ) -> tuple[list[tuple[MemberStatusItem, MemberReport | None]], int]:
        """Return each member's status with its recent report, and the failure margin."""
        latest = self._reports.latest()
        leader = _newest_leader(own, latest.values())
        followers = {follower.member: follower for follower in leader.followers}
        found = [
            self._status(view, own, followers.get(view.member), latest.get(view.member), heard)
            for view in membership.members
        ]
        connectivity = self._connectivity([member for member, _ in found], leader)
        rows = [(_with_links(member, report, connectivity), report) for member, report in found]
        return rows, connectivity.margin()

    def _from_outside(
        self, member: MemberStatusItem, heard: dict[str, Condition]
    ) -> MemberStatusItem:
        """Correct a member's status on an excluded node, which has only seen handshakes."""
        if member.id == self._reports.node:
            return replace(member, refusal=_EMPTIED)
        peer = heard.get(address_of(NodeId(member.id)))
        if peer is None or peer.is_empty or peer.causes:
            return member
        return replace(member, name=member.name or peer.name, answers=True)

    def _connectivity(
        self, members: Sequence[MemberStatusItem], leader: MemberReport
    ) -> Connectivity:
        silent = {follower.member for follower in leader.followers if not follower.answers}
        return self._reports.links.connectivity(
            {
                NodeId(member.id): not (member.refusal or member.is_disk_stalled)
                for member in members
                if member.answers and member.id not in silent
            }
        )

    def _notices(
        self,
        members: Sequence[MemberStatusItem],
        reports: Sequence[tuple[MemberStatusItem, MemberReport]],
    ) -> Iterator[HealthIssue]:
        """Yield what an operator should know, although the cluster may be healthy."""
        voters = [member.id for member in members if member.role == "voter"]
        for member, report in reports:
            if report.has_dropped_log and voters == [member.id]:
                yield health_issues.old_log_notice(member.name or member.id)
            if report.repair is not None:
                yield from check_repair(member.name or member.id, *report.repair)
        restores = dict.fromkeys(report.restore_notice for _, report in reports)
        yield from (HealthIssue(IssueKind.RESTORED, text) for text in restores if text)
        expiring = [found for _, report in reports for found in report.expiring]
        yield from check_credentials(expiring, self._may_list_tokens)

    def _integrity_issues(
        self,
        members: Sequence[MemberStatusItem],
        reports: Sequence[tuple[MemberStatusItem, MemberReport]],
        lost_writes: str,
        own: Condition,
        heard: dict[str, Condition],
    ) -> Iterator[HealthIssue]:
        for text in sorted({lost_writes, *(report.lost_writes for _, report in reports)} - {""}):
            yield HealthIssue(IssueKind.LOST_WRITES, f"{text}; see {RUNBOOK}")
        if own.quarantine and not members:
            yield health_issues.stopped_serving(own.name, own.quarantine)
            yield from check_without_log(own, heard.values())
        if self._reports.own.is_stranded():
            yield from check_without_members(own)
        if why := self._reports.own.why_not_admitted():
            yield HealthIssue(IssueKind.NOT_SERVING, f"{own.name} is empty: {why}", own.name)
        if self._reports.own.is_left_out():
            yield from check_without_data(own, heard.values())
        # A connected member is as it reports itself, whatever a clone of it says in handshakes.
        connected = {
            address_of(NodeId(member.id)): _condition(member, report) for member, report in reports
        }
        conditions = heard | connected | {address_of(self._reports.node): own}
        forked = self._reports.own.integrity.quarantine.forked_addresses()
        yield from check_recovery(known_nodes(members, conditions, forked, self._reports.outgoing))

    def _status(
        self,
        view: MemberView,
        own: MemberReport,
        follower: FollowerReport | None,
        last: tuple[MemberReport, int] | None,
        heard: dict[str, Condition],
    ) -> tuple[MemberStatusItem, MemberReport | None]:
        """Return a member's row of the cluster status, and its own report if that is recent."""
        member = NodeId(view.member)
        status = MemberStatusItem(
            id=member, name=view.name, address=view.address, role=view.role, answers=False
        )
        if member == self._reports.node:
            return with_report(status, own, age_ms=0), own
        if follower is None:
            silent_s = self._reports.links.silence_s(member)
            status = replace(
                status,
                answers=self._reports.is_connected_without_reports(member),
                age_ms=None if silent_s is None else round(silent_s * 1000),
            )
        else:
            status = replace(
                status,
                answers=follower.answers,
                age_ms=follower.silent_ms,
                is_age_lower_bound=follower.is_lower_bound,
                lag=follower.lag,
            )
        stopped = heard.get(address_of(member))
        if not status.answers and stopped is not None and (why := _why_rejected(stopped)):
            status = replace(status, name=status.name or stopped.name, refusal=why)
        if last is None:
            return status, None
        report, age_ms = last
        if age_ms < FRESH_MS and self._reports.is_connected(member):
            return with_report(status, report, age_ms=age_ms), report
        contact_ms = age_ms if status.age_ms is None else min(age_ms, status.age_ms)
        return replace(_with_last_known(status, report, age_ms), age_ms=contact_ms), None

    def _issues(
        self,
        membership: MembersView,
        members: Sequence[MemberStatusItem],
        reports: Sequence[tuple[MemberStatusItem, MemberReport]],
        margin: int,
    ) -> Iterator[HealthIssue]:
        has_leader = any(view.is_leader for view in membership.members) or any(
            member.state == Role.LEADER for member in members
        )
        yield from health_issues.check_cluster(members, has_leader=has_leader, margin=margin)
        open_peers = [
            member.name or member.id for member, report in reports if report.has_open_peers
        ]
        duplicates = {member_id for _, report in reports for member_id in report.duplicates}
        yield from health_issues.check_duplicates(
            [member.name or member.id for member in members if member.id in duplicates]
        )
        yield from health_issues.check_peers(open_peers)
        for member, report in reports:
            yield from health_issues.check_limits(
                member.name or member.id, map(self._visible, report.limits)
            )
        releases = [member.release for member in members if member.answers and member.release]
        yield from health_issues.check_releases(releases)

    def _visible(self, issue: LimitIssue) -> LimitIssue:
        """Remove an issue's key or prefix unless the caller may read it."""
        keys = prefix_range(issue.prefix or b"") if issue.key is None else single_key(issue.key)
        return issue if self._may_read_keys(keys) else LimitIssue(issue.kind, issue.text)


def _newest_leader(own: MemberReport, latest: Iterable[tuple[MemberReport, int]]) -> MemberReport:
    """Return the newest leader's report, which has its followers' status, or else ``own``."""
    leader = own
    for report, age_ms in latest:
        is_newer = report.term > leader.term or leader.state != Role.LEADER
        if age_ms < FRESH_MS and report.state == Role.LEADER and is_newer:
            followers = (replace(one, silent_ms=one.silent_ms + age_ms) for one in report.followers)
            leader = replace(report, followers=tuple(followers))
    return leader


def _kinds_unknown_to(own: Condition, heard: dict[str, Condition]) -> set[IssueKind]:
    """Return the issues that a quarantined node sees only because it ignores its peers."""
    if not own.quarantine:
        return set()
    has_majority = any(peer.has_quorum for peer in heard.values())
    return {IssueKind.SILENT, IssueKind.NO_LEADER} if has_majority else {IssueKind.SILENT}


def _why_rejected(condition: Condition) -> str:
    """Return why a running node appears only in handshakes, or "" if nothing keeps it out."""
    return condition.quarantine or (_EMPTIED if condition.is_emptied else "")


def _condition(status: MemberStatusItem, report: MemberReport) -> Condition:
    """Return the condition of a member that exchanges messages, and so is not quarantined."""
    last = EntryId(Term(report.last_term), Index(report.last_index))
    return Condition(name=status.name or status.id, member=status.id, last_entry=last)


def with_report(status: MemberStatusItem, report: MemberReport, *, age_ms: int) -> MemberStatusItem:
    """Return a member's ``status`` filled in from the report that it sent ``age_ms`` ago."""
    return replace(
        _with_last_known(status, report, age_ms),
        state=report.state,
        answers=True,
        age_ms=age_ms,
        is_age_lower_bound=False,
        refusal=report.refusal or None,
        mismatches=report.mismatches,
        is_disk_stalled=report.is_disk_stalled,
        term=report.term,
        commit_index=report.commit_index,
        last_applied=report.last_applied,
        last_index=report.last_index,
        lag=report.lag,
        store=report.store,
        sync_ms=report.sync_ms,
        memory_bytes=report.memory_bytes,
        disk_free_bytes=report.disk_free_bytes,
        disk_size_bytes=report.disk_size_bytes,
        up_ms=report.up_ms,
    )


def _with_links(
    status: MemberStatusItem, report: MemberReport | None, connectivity: Connectivity
) -> MemberStatusItem:
    """Return ``status`` with the member's links, and with what other voters have relayed of it.

    ``report`` is its own, if it has recently responded to this node.
    """
    member, leader = NodeId(status.id), connectivity.leader
    is_responding = member in connectivity.responding
    if report is None and is_responding and leader is not None:
        status = replace(status, answers=True)
        if member == leader:
            status = replace(status, state=Role.LEADER)
    # Learners send no link reports, but may respond to this node.
    is_unheard = report is not None and leader is not None and not is_responding
    is_cut_off = member in connectivity.cut_off or (
        is_unheard and member not in connectivity.stopped
    )
    return replace(
        status,
        answers=status.answers and member not in connectivity.stopped,
        is_cut_off=is_cut_off,
        unreachable=tuple(target for source, target in connectivity.broken if source == member),
        margin_if_removed=connectivity.margin_without(member) if status.role == "voter" else None,
        margin_if_promoted=connectivity.margin_with(member) if status.role == "learner" else None,
    )


def _with_last_known(
    status: MemberStatusItem, report: MemberReport, age_ms: int
) -> MemberStatusItem:
    """Return ``status`` with those parts of a member's report that stay useful when outdated."""
    recent = tuple(replace(change, age_ms=change.age_ms + age_ms) for change in report.recent)
    predecessors = tuple(replace(one, age_ms=one.age_ms + age_ms) for one in report.predecessors)
    return replace(
        status,
        recent=recent,
        predecessors=predecessors,
        release=report.release or None,
        url=report.url or None,
        machine=report.machine or None,
        zone=report.zone or None,
    )


def _with_largest(status: MemberStatusItem, largest: str) -> MemberStatusItem:
    """Set a store's largest consumer. A peer's text is replaced, as it is not for every caller."""
    store = status.store
    return status if store is None else replace(status, store=replace(store, largest=largest))
