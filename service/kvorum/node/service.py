"""``KvService``, the interface of a node to its REST and gRPC front ends."""

from asyncio import Future
from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager, nullcontext
from functools import partial

from kvorum.errors import Conflict, KvorumError, NoLeader
from kvorum.mvcc.commands import Access
from kvorum.mvcc.types import EVERYTHING, KeyRange, Outcome
from kvorum.mvcc.users.auth import BACKUP, MONITOR, OPERATOR, ROOT
from kvorum.node.access import UNRESTRICTED, Need, Permissions, holder_of
from kvorum.node.auth.admin import AuthAdmin
from kvorum.node.auth.wiring import Users
from kvorum.node.bootstrap.wiring import Bootstrap
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.driver import Driver
from kvorum.node.consensus.snapshots import Backup
from kvorum.node.kv.audit import Auditor
from kvorum.node.kv.holders import Holders
from kvorum.node.kv.locks import LockService
from kvorum.node.kv.quotas import QuotaAdmin
from kvorum.node.kv.retention import RetentionAdmin
from kvorum.node.kv.reverts import Reverts
from kvorum.node.kv.wiring import Kv
from kvorum.node.kv.writes import ReadWriteService
from kvorum.node.mirrors.service import MirrorService
from kvorum.node.status.overview import Overviews
from kvorum.node.status.views import (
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
from kvorum.node.status.wiring import Status
from kvorum.node.types import Action, member_change
from kvorum.raft.membership import Change, Remove
from kvorum.raft.types import NodeId
from kvorum.schemas.load_report import ClusterLoad
from kvorum.util.compiling import mypyc_attr


@mypyc_attr(allow_interpreted_subclasses=True)
class KvService(ReadWriteService):
    """All operations of a node, on behalf of one caller.

    Front ends get a service for each caller from the authenticator. An operation raises
    ``PermissionDenied`` if the caller may not perform it, and ``Unauthenticated`` once the
    credential has expired or been revoked. The operations on keys and leases are inherited from
    :class:`~kvorum.node.kv.writes.ReadWriteService` and :class:`~kvorum.node.kv.reads.ReadService`.
    """

    def __init__(
        self,
        context: NodeContext,
        driver: Driver,
        bootstrap: Bootstrap,
        permissions: Permissions,
        *,
        kv: Kv,
        users: Users,
        status: Status,
    ) -> None:
        audit = kv.audit
        auditor = (
            None if audit is None or permissions is UNRESTRICTED else Auditor(audit, permissions)
        )
        super().__init__(context, driver, kv.shared, permissions, auditor)
        self._driver = driver
        self._status = status
        self._with_permissions = partial(
            KvService, context, driver, bootstrap, kv=kv, users=users, status=status
        )
        self._name_of = context.name_of
        self._is_leader = Leadership(True, context.options.node_id)
        self._no_leader = Leadership(False, "")
        self._admin = users.admin
        self._lock_queues = kv.lock_queues
        self._held_changesets = kv.held_changesets
        self._mirrors = kv.mirrors
        self.expires_in_s = 0
        """The seconds until the caller's credential expires if it should be warned, or else 0."""
        self.cluster_uid = bootstrap.cluster_uid
        self.limits = kv.limits
        self.drain = status.drain
        self.readiness = status.readiness
        self.accounts = status.accounts

    # These refer to the service. Stored, they would keep it in memory after its last use.

    @property
    def users(self) -> AuthAdmin:
        return AuthAdmin(self._admin, self._permissions, self)

    @property
    def locks(self) -> LockService:
        return LockService("lock", self, self._lock_queues)

    @property
    def elections(self) -> LockService:
        return LockService("election", self, self._lock_queues)

    @property
    def holders(self) -> Holders:
        return Holders(self._machine, self._permissions.may_read, self, self._lock_queues)

    @property
    def quotas(self) -> QuotaAdmin:
        return QuotaAdmin(self._context, self._permissions, self)

    @property
    def retention(self) -> RetentionAdmin:
        return RetentionAdmin(self._context, self._permissions, self, self._log_time.now_ms)

    @property
    def reverts(self) -> Reverts:
        return Reverts(self._context, self._permissions, self, self._held_changesets)

    @property
    def mirrors(self) -> MirrorService:
        return MirrorService(
            self._context,
            self._mirrors,
            self._permissions,
            self.catch_up,
            self.check_age,
            connected=self._status.connected_mirrors,
        )

    @property
    def overviews(self) -> Overviews:
        may_read = self._permissions.may_read
        return Overviews(self._status.reports, self.members, may_read, self._may_list_tokens)

    def _may_list_tokens(self, user: str) -> bool:
        caller = self._permissions
        return caller.user == user or (bool(caller.user) and not caller.is_bounded)

    def check_role(self, role: str, action: Action) -> None:
        """Require a role for an operation that the front end implements itself."""
        self._permissions.check_role(role, action)

    @property
    def is_bounded(self) -> bool:
        """Whether the caller's access is restricted, so that :meth:`checked` has any effect.

        If not, a front end can skip collecting a request's key accesses.
        """
        return self._read_auditor is not None or self._permissions.is_bounded

    def checked(self, *needs: Need, leases: Iterable[str] = ()) -> KvService:
        """Authorize all key accesses of one request at once, and return a service to run it with.

        That service may read whatever it takes to build the response. ``leases`` are those to which
        the request attaches keys. Raises ``PermissionDenied``.
        """
        for lease in leases:
            self.check_renewal(lease)
        permissions = self._permissions.for_request(needs)
        if self._auditor is not None:
            read = [keys for access, keys in needs if access is Access.READ]
            if read:
                self._auditor.record_read("read", read)
        if permissions is self._permissions:
            return self
        return self._with_permissions(permissions)

    def grant_lease(self, request_id: str, lease: str, ttl_ms: int) -> Future[Outcome]:
        """Grant a lease, and account it to the caller. The outcome is CONFLICT if it exists."""
        granting = super().grant_lease(request_id, lease, ttl_ms)
        self.accounts.track_lease(lease, holder_of(self._permissions), granting)
        return granting

    async def open_backup(self, *, stale: bool = False) -> Backup:
        """Create a backup that contains every acknowledged write.

        With ``stale`` it contains this node's current state instead, which works without a leader.
        Raises ``Rejected``.
        """
        action = Action("backup")
        with self._audited(action):
            self._permissions.check_role(BACKUP, action)
            if stale and self._status.allows_stale_backup():
                if not self.user:  # A user may rescue the last copy, however old it is.
                    self.check_age()
                return await self._driver.backups.open()
            if stale:
                self.check_age()
                if not self._machine.applied_index:
                    raise NoLeader("this node has no data yet; use another node")
            else:
                await self.catch_up()
            backup = await self._driver.backups.open()
            try:
                self._permissions.check_role(BACKUP, action)  # Again, with the newer state.
                self._restrictions.check()
            except KvorumError:
                backup.close()
                raise
            return backup

    async def changes(self, after: int | None, users_index: int | None) -> Iterator[bytes]:
        """Return the encoded changes after a revision, with every acknowledged write.

        None stands for the current revision. Raises ``Rejected``, ``Compacted`` or
        ``FutureRevision``.
        """
        action = Action("changes")
        self._permissions.check_role(BACKUP, action)
        await self.catch_up()
        frames = await self._driver.backups.changes(after, users_index, self._log_time.now_ms)
        self._permissions.check_role(BACKUP, action)  # Again, with the newer state.
        self._restrictions.check()
        if self._auditor is not None:
            self._auditor.record_read("changes", (EVERYTHING,))
        return frames

    # --- Membership --------------------------------------------------------------------

    def members(self) -> MembersView:
        """Return the membership that is in effect on this node."""
        return members_view(self.options, self._raft, self._leadership.leader, self._name_of)

    def margin(self) -> int | None:
        """Return how many voters can fail, or None if no leader reports its links."""
        return self._driver.links.known_margin()

    async def change_members(self, change: Change) -> MembersView:
        """Change the membership, and return it when the change is complete.

        Raises ``Conflict`` if the change is not possible now, ``Rejected`` or ``OutcomeUnknown``.
        """
        action = member_change(change)
        with self._audited(action):
            await self._check_operator(action)
            if isinstance(change, Remove):
                await self._driver.removals.remove(change)
            else:
                await self._driver.membership_changes.change(change)
            return self.members()

    def drain_member(self, member: NodeId, seconds: float) -> None:
        """Report this node as not ready for ``seconds``, while it keeps serving.

        Raises ``Conflict`` if ``member`` is another node.
        """
        action = Action("drain", member)
        with self._audited(action):
            self._permissions.check_role(OPERATOR, action)
            if member != self.options.member:
                own = self.options.member
                raise Conflict(f"this node is {own}; send the drain request to {member} itself")
            self.drain.start(seconds)

    async def transfer_leadership(self, target: NodeId | None) -> Leadership:
        """Transfer leadership to ``target``, or to the best candidate, and wait until it leads.

        Raises ``Conflict``, ``NoLeader``, or ``Rejected`` if no node takes over in time.
        """
        action = Action("transfer", target or "")
        with self._audited(action):
            await self._check_operator(action)
            await self._driver.handover.start(target)
            return self.leadership()

    # --- Status ------------------------------------------------------------------------

    @property
    def node_id(self) -> str:
        """This node's configured name (SELF_ID)."""
        return self.options.node_id

    @property
    def user(self) -> str:
        """The caller's user name, or "" if it is unauthenticated."""
        return self._permissions.user

    @property
    def term(self) -> int:
        """This node's current Raft term."""
        return self._raft.term

    def leadership(self) -> Leadership:
        """Return whether this node leads, and the name of the leader that it knows."""
        watch = self._leadership
        if watch.is_leader:
            return self._is_leader
        return Leadership(False, self._name_of(watch.leader)) if watch.leader else self._no_leader

    @property
    def has_leader(self) -> bool:
        """Whether this node knows a leader right now."""
        return self._leadership.leader is not None

    def is_leaderless(self) -> bool:
        """Return whether no leader has been known for so long that requests fail at once."""
        return self._leadership.is_leaderless()

    def has_caught_up(self) -> bool:
        """Return whether this node has caught up with a leader at least once since it started.

        Until then, the state that it recovered from disk can be arbitrarily old.
        """
        return self.staleness().behind_ms is not None

    async def try_catch_up(self) -> None:
        """Catch up, so that a watch opened next delivers no write acknowledged before this call.

        If there is no leader, the watch starts from this node's state instead, provided that it
        :meth:`has_caught_up`. Otherwise this raises ``NoLeader`` or another ``Rejected``.
        """
        try:
            await self.catch_up()
        except NoLeader:
            if self.leadership().leader_id or not self.has_caught_up():
                raise

    def is_ready(self) -> tuple[bool, str]:
        """Return whether clients should be routed to this node, and the reason if not."""
        return self.readiness.check()

    def cluster_info(self) -> ClusterInfo:
        """Return this node's Raft status."""
        return cluster_info(self.options, self._raft, self._machine, self._name_of)

    def store_info(self) -> StoreInfo:
        """Return the size and the limits of the store."""
        may_read, watchers = self._permissions.may_read, self._shared.hub.watchers
        return store_info(self.options, self._machine, may_read, watchers=watchers)

    def may_monitor(self, keys: KeyRange) -> bool:
        """Return whether the caller may see the metrics that name a prefix with these keys."""
        if self._permissions.may_read(keys):
            return True
        user = self._machine.users.users.get(self._permissions.user)
        return user is not None and MONITOR in user.roles

    async def cluster_load(self, limit: int) -> ClusterLoad:
        """Return the heaviest clients, prefixes and keys, naming only what the caller may read."""
        self.check_age()
        return await self._status.reports.load.collect(limit, self._permissions.may_read)

    def cluster_log(self, first_index: int, limit: int) -> LogPage:
        """Return at most ``limit`` log entries from ``first_index`` on.

        Unapplied entries are left out, because one of them may revoke the caller's permission.
        """
        self._permissions.check_role(ROOT, Action("clusterLog"))
        self.check_age()
        if self._auditor is not None:
            self._auditor.record_read("clusterLog", (EVERYTHING,))
        return log_page(self._raft.log, first_index, limit, self._machine.applied_index)

    def _audited(self, action: Action) -> AbstractContextManager[None]:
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
