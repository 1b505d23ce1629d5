"""Check a revert against the caller's permissions and the quotas, and plan its pages.

:mod:`kvorum.node.kv.revert_rules` decides on each key. This module reads the state that it needs.
"""

from asyncio import sleep
from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from kvorum.errors import Full, InvalidRequest, PermissionDenied
from kvorum.mvcc.commands import (
    Access,
    RevivedLease,
)
from kvorum.mvcc.history.net_changes import (
    Absence,
    NetChange,
    NetChanges,
    absence_of,
)
from kvorum.mvcc.space.usage import Growth, charge_of, cost_of, growth_between
from kvorum.mvcc.types import (
    Attribution,
    AuthorKind,
    Outcome,
    Record,
    is_implicit,
    single_key,
)
from kvorum.node.access import Permissions
from kvorum.node.consensus.context import NodeContext
from kvorum.node.kv.revert_rules import (
    EarlierLease,
    RevertAction,
    RevertPosition,
    decide,
    is_lock_change,
    page_of,
)
from kvorum.node.kv.space_forecast import SpaceForecast
from kvorum.node.kv.writes import WriteChecks
from kvorum.schemas.checks import CheckReport

_CHECKED_AT_ONCE: Final = 2000


class RevertTooLarge(Full):
    """A quota has no room for a revert. A preview that starts at ``listing`` still lists it."""

    def __init__(self, message: str, listing: RevertPosition) -> None:
        super().__init__(message)
        self.listing = listing


class RevertItem(Struct, frozen=True, gc=False):
    """A key that differs from its earlier state.

    ``restored`` is the record that the revert writes. A kept key has its last change's author.
    """

    key: bytes
    action: RevertAction
    current: Record | None
    restored: Record | None
    attribution: Attribution | None = None

    @property
    def growth(self) -> Growth:
        key = self.key
        return growth_between(key, cost_of(key, self.current), cost_of(key, self.restored))


class RevertPage(Struct, frozen=True):
    """A page of a preview, or the result of a step, which has an ``outcome`` if it sent a write.

    A preview's ``confirmation`` is the position at which to start the revert that it shows. The
    first page has the ``check`` of the whole revert.
    """

    changeset: NetChanges
    items: Sequence[RevertItem]
    unchanged: int
    rest: RevertPosition | None
    outcome: Outcome | None = None
    confirmation: RevertPosition | None = None
    check: CheckReport | None = None


class RevertPlanner:
    """Plans the reverts of one caller. It writes nothing."""

    def __init__(self, context: NodeContext, permissions: Permissions) -> None:
        self._machine = context.machine
        self._checks = WriteChecks(context.options)
        self._quota_bytes = context.options.quota_bytes
        self._permissions = permissions

    async def check_all(self, changeset: NetChanges) -> None:
        """Raise whatever would stop the revert at a later step."""
        permissions = self._permissions
        leases = set[str]()
        for count, change in enumerate(changeset.changes, 1):
            self._check_readable(changeset, change.key)
            permissions.check_keys(Access.WRITE, single_key(change.key))
            if change.before is not None and not is_lock_change(change):
                self._checks.check_key(change.key, change.before.value)
                current = self._machine.get(change.key)
                if current is None or current.lease != change.before.lease:
                    leases.add(change.before.lease)
            if count % _CHECKED_AT_ONCE == 0:
                await sleep(0)
        for lease in sorted(leases):
            permissions.check_lease(Access.WRITE, self._machine.lease(lease))

    async def check_quotas(self, changeset: NetChanges, start: RevertPosition) -> None:
        """Raise ``RevertTooLarge`` if a step would exceed the quota of a prefix or the store."""
        forecast = SpaceForecast(self._machine, self._quota_bytes)
        sizes_bytes = (charge_of(change.key, change.before) for change in changeset.changes)
        position = None if forecast.certainly_fits(sizes_bytes) else start
        while position is not None:
            page = self.plan(changeset, position, self._machine.complete_revision)
            written = [item for item in page.items if item.action.writes]
            has_put = any(item.restored is not None for item in written)
            forecast.add_step([item.growth for item in written], has_put=has_put)
            position = page.rest
            await sleep(0)
        if forecast.exceeded is not None:
            message = forecast.exceeded.visible(self._permissions.may_read).describe()
            first_key = changeset.changes[0].key
            raise RevertTooLarge(message, RevertPosition(first_key, start.seen_revision))

    def _check_readable(self, changeset: NetChanges, key: bytes) -> None:
        """Raise ``PermissionDenied`` without naming the key, which the caller may not know."""
        if not self._permissions.may_read(single_key(key)):
            raise PermissionDenied(
                f"user {self._permissions.user!r} may not read all keys of changeset "
                f"{changeset.number}, and a revert needs permission to read and write each of them"
            )

    def plan(
        self,
        changeset: NetChanges,
        start: RevertPosition,
        revision: int,
        earlier: Outcome | None = None,
    ) -> RevertPage:
        machine = self._machine
        changes, next_key = page_of(changeset.changes, start.key, machine.store.thresholds)
        if start.key and not changes:
            raise InvalidRequest(
                "cursor is invalid; pass the cursor of the previous page unchanged"
            )
        if next_key:
            self._check_readable(changeset, next_key)
        items = []
        for change in changes:
            key = change.key
            self._check_readable(changeset, key)
            current = machine.get_at(key, revision)
            state = current or absence_of(machine.history_of(single_key(key)), revision)
            if earlier is not None and self._was_put(key, earlier):
                lease = EarlierLease.USABLE  # It may have ended since.
            else:
                lease = self._earlier_lease(changeset, change, state)
            action = decide(change, state, lease, start.seen_revision)
            if action is not None:
                restored = None if action is RevertAction.DELETE else change.before
                attribution = self._last_author(key) if action is RevertAction.KEEP else None
                items.append(RevertItem(key, action, current, restored, attribution))
        rest = RevertPosition(next_key, start.seen_revision) if next_key else None
        return RevertPage(changeset, items, len(changes) - len(items), rest)

    def ended_ttls(self, written: Sequence[RevertItem]) -> list[RevivedLease]:
        """Return the implicit leases that the restored keys need, and that no longer exist."""
        machine = self._machine
        leases = {item.restored.lease for item in written if item.restored is not None}
        missing = (each for each in sorted(leases) if is_implicit(each) and not machine.lease(each))
        rows = filter(None, map(machine.ended_leases.find, missing))
        return [(row.id, row.ttl_ms, row.deadline_ms) for row in rows]

    def _was_put(self, key: bytes, outcome: Outcome) -> bool:
        if not outcome.changed or outcome.revision < self._machine.compacted_revision:
            return False
        record = self._machine.get_at(key, outcome.revision)
        return record is not None and record.mod_revision == outcome.revision

    def _earlier_lease(
        self, changeset: NetChanges, change: NetChange, state: Record | Absence
    ) -> EarlierLease:
        machine = self._machine
        lease = "" if change.before is None else change.before.lease
        if not lease or machine.lease(lease) is not None:
            return EarlierLease.USABLE
        expired = state.expired if isinstance(state, Absence) else None
        origin = changeset.attribution
        is_expiry = origin is not None and origin.author.kind is AuthorKind.EXPIRY
        if is_expiry or (expired is not None and expired.lease == lease):
            return EarlierLease.EXPIRED
        ended = machine.ended_leases.find(lease)
        if ended is None or ended.revision < changeset.number:  # An ID can be granted again.
            return EarlierLease.ENDED
        has_time_left = is_implicit(lease) and ended.deadline_ms > machine.time_ms
        return EarlierLease.USABLE if has_time_left else EarlierLease.EXPIRED

    def _last_author(self, key: bytes) -> Attribution | None:
        changes = self._machine.history_of(single_key(key)).changes_of_key(0, 1)
        return changes[0].attribution if changes else None
