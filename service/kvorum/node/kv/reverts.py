"""The revert of a changeset: the one planner behind the CLI, the Python client and the console.

:mod:`kvorum.node.kv.revert_rules` decides on each key. A revert walks the changeset's keys in
order, one page for each request. A *step* writes its page in one transaction, which requires each
written key to be at the revision that the plan saw.

If another client was faster, the step writes nothing, and its position names the same page again.
From then on, keys that were written after the failed plan are kept whatever their value. Each lost
race therefore takes a key out of the page, and no client can starve the revert. A position that
comes from a preview has the preview's revision from the start, so what that has kept stays kept.

The first request checks every key. If there are several pages, it then pins the changeset
(:mod:`kvorum.mvcc.history.pins`), because the revert's own writes can push it out of the history.
Any node can continue from a position, or start over.
"""

import logging
from asyncio import sleep
from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from kvorum.errors import (
    Compacted,
    InvalidRequest,
    OutcomeUnknown,
    Overloaded,
    PermissionDenied,
    Rejected,
)
from kvorum.mvcc.commands import (
    Access,
    Compare,
    DeleteOp,
    Field,
    PutOp,
    Relation,
    RevivedLease,
    WriteOp,
)
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.history.net_changes import (
    Absence,
    NetChange,
    NetChanges,
    absence_of,
    last_revision_of,
)
from kvorum.mvcc.history.pins import PIN_MS, size_of
from kvorum.mvcc.space.usage import charge_of
from kvorum.mvcc.types import (
    Attribution,
    AuthorKind,
    Label,
    Outcome,
    Record,
    Status,
    is_implicit,
    single_key,
)
from kvorum.node.access import Permissions
from kvorum.node.consensus.context import NodeContext
from kvorum.node.kv.held_changesets import HeldChangesets
from kvorum.node.kv.revert_rules import (
    EarlierLease,
    RevertAction,
    RevertPosition,
    decide,
    has_several_pages,
    is_lock_change,
    page_of,
)
from kvorum.node.kv.revert_space import RevertSpace
from kvorum.node.kv.txn_results import Transaction, revision_before
from kvorum.node.kv.writes import ReadWriteService, WriteChecks
from kvorum.util.text import counted

_log = logging.getLogger("kvorum.node")

_CHECKED_AT_ONCE: Final = 2000
_LOST_RACE: Final = (Status.OTHERWISE, Status.LEASE_NOT_FOUND)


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
    def growth_bytes(self) -> int:
        return charge_of(self.key, self.restored) - charge_of(self.key, self.current)


class RevertPage(Struct, frozen=True):
    """A page of a preview, or the result of a step, which has an ``outcome`` if it sent a write.

    A preview's ``confirmation`` is the position at which to start the revert that it shows.
    """

    changeset: NetChanges
    items: Sequence[RevertItem]
    unchanged: int
    rest: RevertPosition | None
    outcome: Outcome | None = None
    confirmation: RevertPosition | None = None


class Reverts:
    """The reverts of one caller.

    For the first page, both methods raise ``PermissionDenied`` unless the caller may read and write
    all keys of the changeset. They raise ``Compacted`` if it is neither pinned nor wholly in the
    history, ``InvalidRequest`` if there is no such changeset, and ``Full`` if a quota has no room
    for the revert.
    """

    def __init__(
        self,
        context: NodeContext,
        permissions: Permissions,
        kv: ReadWriteService,
        held: HeldChangesets,
    ) -> None:
        self._machine = context.machine
        self._events = context.metrics.store.reverts
        self._checks = WriteChecks(context.options)
        self._quota_bytes = context.options.quota_bytes
        self._pinned_bytes_max = context.options.history_bytes_max
        self._permissions = permissions
        self._kv = kv
        self._held = held

    async def preview(self, number: int, start: RevertPosition) -> RevertPage:
        """Return what a step would do now."""
        await self._kv.find_changeset(number)
        changeset = await self._read(number, start)
        if not start.key:
            await self._check_all(changeset)
            await self._check_quotas(changeset, start)
        revision = self._machine.complete_revision
        start = RevertPosition(start.key, start.seen_revision or revision)
        page = self._plan(changeset, start, revision)
        confirmation = RevertPosition(b"", start.seen_revision)
        return RevertPage(changeset, page.items, page.unchanged, page.rest, None, confirmation)

    async def step(
        self, request_id: str, number: int, start: RevertPosition, label: Label | None
    ) -> RevertPage:
        """Revert one page. The outcome is unsuccessful only if repeating the step cannot help.

        Raises ``Overloaded`` if the changeset needs a pin, and there is no room for it.
        """
        await self._kv.find_changeset(number)
        label = label or Label()
        label = Label(label.changeset, label.message or f"revert {number}")
        earlier = self._machine.outcome(self._permissions.prefix + request_id)
        if earlier is not None:
            return await self._replay(request_id, number, start, label, earlier)
        changeset = await self._read(number, start)
        needs_pin = self._needs_pin(changeset, start)
        if needs_pin or not start.key:
            await self._check_all(changeset)
        if not start.key:
            await self._check_quotas(changeset, start)
        if needs_pin:
            changeset = await self._pin(changeset)
        if not start.key:
            self._report("started", changeset)
        page = await self._write_page(request_id, changeset, start, label, None)
        if page.rest is None and (page.outcome is None or page.outcome.success):
            self._report("finished", changeset)
            await self._unpin(number)
        return page

    async def _replay(
        self, request_id: str, number: int, start: RevertPosition, label: Label, earlier: Outcome
    ) -> RevertPage:
        """Respond to the retry of a step whose first attempt had the outcome ``earlier``."""
        try:
            changeset = await self._read(number, start)
            page = await self._write_page(request_id, changeset, start, label, earlier)
        except (Compacted, PermissionDenied) as error:
            if not earlier.changed:
                raise
            raise OutcomeUnknown(
                f"this step was applied at revision {earlier.revision}, but the revert cannot tell "
                f"whether it was the last: {error}",
                request_id=request_id,
            ) from error
        if page.rest is None and earlier.success:
            await self._unpin(number)
        return page

    def _report(self, event: str, changeset: NetChanges) -> None:
        self._events.inc(event)
        user = self._permissions.user
        number, keys = changeset.number, counted(len(changeset.changes), "key")
        who = f"user {user!r}" if user else "a client"
        _log.info("%s has %s the revert of changeset %d, which has %s", who, event, number, keys)

    # --- Reading and pinning the changeset -----------------------------------------------

    async def _read(self, number: int, start: RevertPosition) -> NetChanges:
        """Prefer the pin, unless this is the first page and the changeset has grown since."""
        machine = self._machine
        pin = machine.pins.find(number)
        if pin is not None:
            last_revision = last_revision_of(number, machine.history_of_changeset(number))
            if start.key or last_revision <= pin.changeset.last_revision:
                return pin.changeset
        changeset = await self._held.read(number)
        if changeset is None:
            raise self._compacted(number)
        return changeset

    def _compacted(self, number: int) -> Compacted:
        self._events.inc("compacted")
        return Compacted(
            f"the history no longer has all of changeset {number}",
            oldest_revision=self._machine.compacted_revision,
        )

    async def _check_all(self, changeset: NetChanges) -> None:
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

    async def _check_quotas(self, changeset: NetChanges, start: RevertPosition) -> None:
        """Raise ``Full`` if any step would exceed the quota of a prefix or of the store."""
        space = RevertSpace(self._machine, self._quota_bytes)
        position = None if space.certainly_fits(changeset.changes) else start
        while position is not None:
            page = self._plan(changeset, position, self._machine.complete_revision)
            space.add_step(
                [(item.key, item.growth_bytes) for item in page.items if item.action.writes]
            )
            position = page.rest
            await sleep(0)
        space.check()

    def _check_readable(self, changeset: NetChanges, key: bytes) -> None:
        """Raise ``PermissionDenied`` without naming the key, which the caller may not know."""
        if not self._permissions.may_read(single_key(key)):
            raise PermissionDenied(
                f"user {self._permissions.user!r} may not read all keys of changeset "
                f"{changeset.number}, and a revert needs permission to read and write each of them"
            )

    def _needs_pin(self, changeset: NetChanges, start: RevertPosition) -> bool:
        machine = self._machine
        pin = machine.pins.find(changeset.number)
        if pin is None:
            return machine.level >= TEAMS_LEVEL and has_several_pages(
                changeset.changes, machine.store.thresholds
            )
        return not start.key or pin.expiry_ms < machine.time_ms + PIN_MS // 2

    async def _pin(self, changeset: NetChanges) -> NetChanges:
        """Pin a changeset or renew its pin, and return the pinned copy."""
        number, pins = changeset.number, self._machine.pins
        status = Status.TOO_MANY
        # The client retries a rejection, and each pin makes all nodes read the changeset.
        if pins.has_room(number, size_of(changeset.changes), self._pinned_bytes_max):
            status = (await self._kv.pin_changeset(number)).status
        if status is Status.TOO_MANY:
            self._events.inc("overloaded")
            others = ", ".join(str(pin.changeset.number) for pin in pins.unfinished)
            raise Overloaded(
                f"too many reverts are unfinished to start that of changeset {number}. Finish one "
                f"by repeating it, or wait for up to an hour. Their changesets are {others}"
            )
        pin = self._machine.pins.find(number)
        if pin is None:
            raise self._compacted(number)
        if pin.changeset.last_revision != changeset.last_revision:
            await self._check_all(pin.changeset)
        return pin.changeset

    async def _unpin(self, number: int) -> None:
        """Make room for other reverts. The revert is done, so a failure is only logged."""
        if self._machine.pins.find(number) is not None:
            try:
                await self._kv.pin_changeset(number, is_finished=True)
            except (Rejected, OutcomeUnknown, InvalidRequest) as error:
                _log.warning("changeset %d stays pinned for up to an hour: %s", number, error)

    # --- Planning and writing a page -----------------------------------------------------

    async def _write_page(
        self,
        request_id: str,
        changeset: NetChanges,
        start: RevertPosition,
        label: Label,
        earlier: Outcome | None,
    ) -> RevertPage:
        """``earlier`` is the outcome of an earlier attempt of the request."""
        machine = self._machine
        revision = machine.complete_revision
        if earlier is not None and earlier.changed:  # Plan what the first attempt has planned.
            revision = max(revision_before(earlier), machine.compacted_revision)
        page = self._plan(changeset, start, revision, earlier)
        written = [item for item in page.items if item.action.writes]
        if written and (earlier is None or earlier.status not in _LOST_RACE):
            transaction = Transaction(
                request_id,
                [_guard_of(item) for item in written],
                [_write_of(item) for item in written],
                revived=self._ended_ttls(written),
            )
            outcome = await self._kv.propose(transaction, label, is_derived=True)
        elif earlier is not None:
            outcome = earlier
        else:
            return page
        if outcome.status in _LOST_RACE and changeset.changes:
            first_key = start.key or changeset.changes[0].key
            again = RevertPosition(first_key, start.seen_revision or revision)
            return RevertPage(changeset, (), 0, again)
        return RevertPage(changeset, page.items, page.unchanged, page.rest, outcome)

    def _plan(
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

    def _ended_ttls(self, written: Sequence[RevertItem]) -> list[RevivedLease]:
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


def _guard_of(item: RevertItem) -> Compare:
    revision = 0 if item.current is None else item.current.mod_revision
    return Compare(item.key, Field.MOD_REVISION, Relation.EQUAL, revision)


def _write_of(item: RevertItem) -> WriteOp:
    record = item.restored
    if record is None:
        return DeleteOp(item.key)
    return PutOp(item.key, record.value, lease=record.lease, content_type=record.content_type)
