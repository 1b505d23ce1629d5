"""Everything that a front end may ask of a node."""

from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass

from kvorum.compiling import mypyc_attr
from kvorum.errors import Conflict, KvorumError, NoLeader
from kvorum.mvcc.auth import BACKUP, OPERATOR, ROOT
from kvorum.mvcc.commands import Access, LeaseKeepAlive
from kvorum.mvcc.types import EVERYTHING, KeyRange
from kvorum.node.access import UNRESTRICTED, Need, Permissions
from kvorum.node.audit import Audit, Auditor
from kvorum.node.auth.admin import AdminContext, AuthAdmin
from kvorum.node.context import NodeContext
from kvorum.node.health import Drain, FirstUsers, Readiness
from kvorum.node.housekeeping import FirstRevision
from kvorum.node.linearizable import LinearizableReads
from kvorum.node.locks import LockService, WaitQueues
from kvorum.node.log_time import LogTime
from kvorum.node.membership import LeaderHandover, MembershipChanges
from kvorum.node.overview import Overviews, Reports
from kvorum.node.proposals import Proposals
from kvorum.node.reads import ReadService, RecentReads
from kvorum.node.snapshots import Backup, Backups
from kvorum.node.status import (
    ClusterInfo,
    Leadership,
    LogPage,
    MembersView,
    StoreInfo,
    cluster_info,
    log_page,
    members_view,
    store_info,
)
from kvorum.node.types import ADDRESS, Action, member_change
from kvorum.node.watches.hub import WatchHub
from kvorum.node.watches.watch import Watch
from kvorum.node.writes import WriteService
from kvorum.raft.membership import Change
from kvorum.raft.types import NodeId


@dataclass(frozen=True, kw_only=True)
class Components:
    """The components of a node that all of its ``KvService`` objects share."""

    proposals: Proposals
    reads: LinearizableReads
    recent_reads: RecentReads
    awaited_reads: RecentReads
    log_time: LogTime
    hub: WatchHub
    lock_queues: WaitQueues
    users: AdminContext
    first_users: FirstUsers
    first_revision: FirstRevision
    changes: MembershipChanges
    handover: LeaderHandover
    backups: Backups
    drain: Drain
    readiness: Readiness
    reports: Reports
    new_request_id: Callable[[], str]
    audit: Audit | None


@mypyc_attr(allow_interpreted_subclasses=True)
class KvService:
    """The node as REST and gRPC front ends see it; nothing here starts a task.

    Front ends get one from ``Authenticator`` for each caller. Whatever that one
    may not do raises ``PermissionDenied``, or ``Unauthenticated`` once the credentials have ended.
    Writes and reads are those of :class:`~kvorum.node.writes.WriteService` and
    :class:`~kvorum.node.reads.ReadService`.
    """

    def __init__(
        self, context: NodeContext, components: Components, permissions: Permissions
    ) -> None:
        audit = components.audit
        auditor = (
            None if audit is None or permissions is UNRESTRICTED else Auditor(audit, permissions)
        )
        writes = WriteService(context, components.proposals, permissions, auditor)
        reads = ReadService(
            context,
            components.reads,
            permissions,
            auditor,
            log_time=components.log_time,
            recent=components.recent_reads,
            awaited=components.awaited_reads,
        )
        self._new_request_id = components.new_request_id
        self.users = AuthAdmin(components.users, permissions, writes, reads.catch_up)
        self._permissions = permissions
        self._context = context
        self._components = components
        self._auditor = auditor
        self._options = context.options
        self._core = context.core
        self._machine = context.machine
        self._leadership = context.leadership
        self._changes = components.changes
        self._handover = components.handover
        self._fence = context.fence
        self._hub = components.hub
        self._backups = components.backups
        self._name_of = context.name_of
        self._is_leader = Leadership(True, context.options.node_id)
        self._no_leader = Leadership(False, "")
        self.drain = components.drain
        self.first_revision = components.first_revision
        self.overviews = Overviews(components.reports, self.members)
        self.readiness = components.readiness
        self._offer(writes, reads, components.lock_queues)

    def _offer(self, writes: WriteService, reads: ReadService, queues: WaitQueues) -> None:
        """Their methods are the service's own: a call of one costs no second call."""
        self.submit = writes.submit
        self.put = writes.put
        self.compare_and_set = writes.compare_and_set
        self.delete = writes.delete
        self.previous = writes.previous
        self.write = writes.write
        self.txn = writes.txn
        self.txn_result = writes.txn_result
        self.grant_lease = writes.grant_lease
        self.keep_alive = writes.keep_alive
        self.revoke_lease = writes.revoke_lease
        self.compact = writes.compact
        self.set_alarm = writes.set_alarm
        self.change_users = writes.change_users

        self.read = reads.read
        self.get = reads.get
        self.get_stale = reads.get_stale
        self.read_at = reads.read_at
        self.range = reads.range
        self.count = reads.count
        self.level = reads.level
        self.history = reads.history
        self.lease = reads.lease
        self.leases = reads.leases
        self.newest_leases = reads.newest_leases
        self.catch_up = reads.catch_up
        self.local_store = reads.local_store
        self.fading_revision = reads.fading_revision
        self.find_command = reads.find_command
        self.staleness = reads.staleness
        self.check_age = reads.check_age

        self.check_role = self._permissions.check_role
        """For what a front end does by itself; raises ``PermissionDenied``."""

        self.locks = LockService(b"_locks/", self, queues)
        self.elections = LockService(b"_elections/", self, queues)

    def new_request_id(self) -> str:
        """An id that no other request of any node has."""
        return self._new_request_id()

    @property
    def is_bounded(self) -> bool:
        """Whether :meth:`checked` makes a difference: it takes time to collect needs."""
        return (
            self._auditor is not None and self._auditor.has_reads
        ) or self._permissions.is_bounded

    def checked(self, *needs: Need, leases: Iterable[str] = ()) -> "KvService":
        """For one request whose front end says at once what all of it needs.

        It then may look at whatever it takes to answer. ``leases`` are those to which it may bind
        keys. Raises ``PermissionDenied``.
        """
        for lease in leases:
            self._permissions.check_command(LeaseKeepAlive("", lease))
        permissions = self._permissions.for_request(needs)
        if self._auditor is not None:
            read = [keys for access, keys in needs if access is Access.READ]
            if read:
                self._auditor.record_read("read", read)
        if permissions is self._permissions:
            return self
        return KvService(self._context, self._components, permissions)

    def watch(
        self,
        keys: KeyRange,
        *,
        from_revision: int | None = None,
        puts: bool = True,
        deletes: bool = True,
    ) -> Watch:
        """Changes of revisions from ``from_revision`` on; None: of those still to come.

        Raises ``Compacted``, ``Overloaded``.
        """
        self._fence.check()
        self.check_age()
        watch = self._hub.open(
            keys,
            from_revision=from_revision,
            puts=puts,
            deletes=deletes,
            permissions=self._permissions,
        )
        if self._auditor is not None:
            watch.address = ADDRESS.get() or ""
            self._auditor.record_read("watch", (keys,))
        return watch

    async def open_backup(self, *, stale: bool = False) -> Backup:
        """Everything acknowledged so far, as a file. Raises ``Rejected``, ``OSError``.

        ``stale``: what this node has. Without a leader that may be all that can be saved.
        """
        action = Action("backup")
        with self._audited(action):
            self._permissions.check_role(BACKUP, action)
            if stale:
                self.check_age()
                if not self._machine.applied_index:
                    raise NoLeader("this node has no data yet; ask another one")
            else:
                await self.catch_up()
            backup = await self._backups.open()
            try:
                self._permissions.check_role(BACKUP, action)  # by what it has caught up with
                self._fence.check()
            except KvorumError:
                backup.close()
                raise
            return backup

    # --- members -----------------------------------------------------------------------

    def members(self) -> MembersView:
        """The membership in force on this node."""
        return members_view(
            self._core,
            cluster_id=self._options.cluster_id,
            leader=self._leadership.leader,
            name_of=self._name_of,
        )

    async def change_members(self, change: Change) -> MembersView:
        """Done once the change is complete.

        Raises ``Conflict`` (it makes no sense now), ``Rejected``, ``OutcomeUnknown``.
        """
        action = member_change(change)
        with self._audited(action):
            await self._check_operator(action)
            await self._changes.change(change)
            return self.members()

    def drain_member(self, member: NodeId, seconds: float) -> None:
        """Not ready for so long, and serving. Raises ``Conflict`` for another member."""
        action = Action("drain", member)
        with self._audited(action):
            self._permissions.check_role(OPERATOR, action)
            if member != self._options.member:
                own = self._options.member
                raise Conflict(f"this node is {own}, and only {member} itself can be told that")
            self.drain.begin(seconds)

    async def transfer_leadership(self, target: NodeId | None) -> Leadership:
        """Hand over to ``target``, or to whoever is best; done once another node leads.

        Raises ``Conflict``, ``NoLeader``; ``Rejected`` if nobody took over in time.
        """
        action = Action("transfer", target or "")
        with self._audited(action):
            await self._check_operator(action)
            await self._handover.begin(target)
            return self.leadership()

    # --- the node ----------------------------------------------------------------------

    @property
    def node_id(self) -> str:
        """SELF_ID of this node."""
        return self._options.node_id

    @property
    def term(self) -> int:
        """As this node knows it."""
        return self._core.state.term

    @property
    def revision(self) -> int:
        """Of the store, as this node has it."""
        return self._machine.revision

    def leadership(self) -> Leadership:
        watch = self._leadership
        if watch.is_leader:
            return self._is_leader
        return Leadership(False, self._name_of(watch.leader)) if watch.leader else self._no_leader

    def is_leaderless(self) -> bool:
        """No leader for so long that requests are refused at once."""
        return self._leadership.is_leaderless()

    def is_ready(self) -> tuple[bool, str]:
        """Whether clients should be sent here; if not, why not."""
        return self.readiness.look()

    def cluster_info(self) -> ClusterInfo:
        """Where this node stands."""
        return cluster_info(self._options, self._core, self._machine, self._name_of)

    def store_info(self) -> StoreInfo:
        """How much the store holds."""
        return store_info(self._options, self._machine, watchers=self._hub.watchers)

    def cluster_log(self, first_index: int, limit: int) -> LogPage:
        """At most ``limit`` entries of the replicated log from ``first_index`` on.

        It ends at what is applied: behind that somebody may have lost the right to see it.
        """
        self._permissions.check_role(ROOT, Action("clusterLog"))
        self.check_age()
        if self._auditor is not None:
            self._auditor.record_read("clusterLog", (EVERYTHING,))
        return log_page(self._core.state.log, first_index, limit, self._machine.applied_index)

    def _audited(self, action: Action) -> "AbstractContextManager[None]":
        return nullcontext() if self._auditor is None else self._auditor.administration(action)

    async def _check_operator(self, action: Action) -> None:
        """Require the operator role, after catching up if this node may lag.

        A lagging node may not know yet that authentication was enabled or the role was revoked.
        """
        self.check_role(OPERATOR, action)
        info = self.cluster_info()
        if not (info.peers and info.last_applied == info.last_index):
            await self.catch_up()
            self.check_role(OPERATOR, action)
