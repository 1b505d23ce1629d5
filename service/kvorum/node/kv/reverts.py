"""The revert of a changeset: the one algorithm behind the CLI, the Python client and the console.

:mod:`kvorum.node.kv.revert_plans` decides on each key. A revert walks the changeset's keys in
order, one page for each request. A *step* writes its page in one transaction, which requires each
written key to be at the revision that the plan saw.

If another client was faster, the step writes nothing, and its position names the same page again.
From then on, keys that were written after the failed plan are kept whatever their value. Each lost
race therefore takes a key out of the page, and no client can starve the revert. A position that
comes from a preview has the preview's revision from the start, so what that has kept stays kept.

The first request checks every key, and asks the applications about the whole revert. They are not
asked about single pages, between which the settings may be invalid. If there are several pages, it
then pins the changeset (:mod:`kvorum.mvcc.history.pins`), because the revert's own writes can push
it out of the history.
Any node can continue from a position, or start over.
"""

import logging
from asyncio import sleep
from typing import Final

from msgspec.structs import replace

from kvorum.errors import (
    Compacted,
    OutcomeUnknown,
    PermissionDenied,
)
from kvorum.mvcc.commands import (
    Compare,
    DeleteOp,
    Field,
    PutOp,
    Relation,
    WriteOp,
)
from kvorum.mvcc.history.net_changes import (
    NetChanges,
)
from kvorum.mvcc.types import (
    Label,
    Outcome,
    Status,
)
from kvorum.node.access import Permissions
from kvorum.node.consensus.context import NodeContext
from kvorum.node.kv.held_changesets import HeldChangesets
from kvorum.node.kv.revert_pins import RevertPins
from kvorum.node.kv.revert_plans import RevertItem, RevertPage, RevertPlanner
from kvorum.node.kv.revert_rules import (
    RevertPosition,
)
from kvorum.node.kv.txn_results import Transaction, revision_before
from kvorum.node.kv.writes import ReadWriteService
from kvorum.node.mirrors.checks import CHECK_MODE
from kvorum.schemas.checks import CheckReport
from kvorum.util.text import counted

_log = logging.getLogger("kvorum.node")

_LOST_RACE: Final = (Status.OTHERWISE, Status.LEASE_NOT_FOUND)


class Reverts:
    """The reverts of one caller.

    For the first page, both methods raise ``PermissionDenied`` unless the caller may read and write
    all keys of the changeset. They raise ``Compacted`` if it is neither pinned nor wholly in the
    history, ``InvalidRequest`` if there is no such changeset, and ``Full`` if a quota has no room
    for the revert. A step raises ``SettingsRejected`` if an application rejects it.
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
        self._permissions = permissions
        self._kv = kv
        self._planner = RevertPlanner(context, permissions)
        self._pins = RevertPins(context, kv, held)

    async def preview(self, number: int, start: RevertPosition) -> RevertPage:
        """Return what a step would do now."""
        await self._kv.find_changeset(number)
        changeset = await self._pins.read(number, start)
        if not start.key:
            await self._planner.check_all(changeset)
            await self._planner.check_quotas(changeset, start)
        check = (
            None
            if start.key
            else await self._kv.checks.try_out(await self._writes(changeset, start))
        )
        revision = self._machine.complete_revision
        start = RevertPosition(start.key, start.seen_revision or revision)
        page = self._planner.plan(changeset, start, revision)
        confirmation = RevertPosition(b"", start.seen_revision)
        return RevertPage(
            changeset, page.items, page.unchanged, page.rest, None, confirmation, check
        )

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
        changeset = await self._pins.read(number, start)
        needs_pin = self._pins.needs_pin(changeset, start)
        if needs_pin or not start.key:
            await self._planner.check_all(changeset)
        check: CheckReport | None = None
        if not start.key:
            await self._planner.check_quotas(changeset, start)
            writes = await self._writes(changeset, start)
            check = await self._kv.checks.check_whole("revert", writes, request_id)
        if needs_pin:
            checked_revision = changeset.last_revision
            changeset = await self._pins.pin(changeset)
            if changeset.last_revision != checked_revision:
                await self._planner.check_all(changeset)
        if not start.key:
            self._report("started", changeset)
        page = await self._write_page(request_id, changeset, start, label, None)
        if page.rest is None and (page.outcome is None or page.outcome.success):
            self._report("finished", changeset)
            await self._pins.unpin(number)
        return replace(page, check=check)

    async def _writes(self, changeset: NetChanges, start: RevertPosition) -> list[WriteOp]:
        """Return what all pages would write now, as far as mirrors follow it."""
        writes: list[WriteOp] = []
        position = None if self._kv.checks.followed.is_empty else start
        while position is not None:
            page = self._planner.plan(changeset, position, self._machine.complete_revision)
            followed = (item for item in page.items if self._kv.is_followed(item.key))
            writes += [_write_of(item) for item in followed if item.action.writes]
            position = page.rest
            await sleep(0)
        return writes

    async def _replay(
        self, request_id: str, number: int, start: RevertPosition, label: Label, earlier: Outcome
    ) -> RevertPage:
        """Respond to the retry of a step whose first attempt had the outcome ``earlier``."""
        try:
            changeset = await self._pins.read(number, start)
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
            await self._pins.unpin(number)
        return page

    def _report(self, event: str, changeset: NetChanges) -> None:
        self._events.inc(event)
        user = self._permissions.user
        number, keys = changeset.number, counted(len(changeset.changes), "key")
        who = f"user {user!r}" if user else "a client"
        _log.info("%s has %s the revert of changeset %d, which has %s", who, event, number, keys)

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
        page = self._planner.plan(changeset, start, revision, earlier)
        written = [item for item in page.items if item.action.writes]
        if written and (earlier is None or earlier.status not in _LOST_RACE):
            transaction = Transaction(
                request_id,
                [_guard_of(item) for item in written],
                [_write_of(item) for item in written],
                revived=self._planner.ended_ttls(written),
            )
            with CHECK_MODE.set("skip"):  # The revert has been checked as a whole.
                proposal = self._kv.propose(transaction, label, is_derived=True)
            outcome = await proposal
        elif earlier is not None:
            outcome = earlier
        else:
            return page
        if outcome.status in _LOST_RACE and changeset.changes:
            first_key = start.key or changeset.changes[0].key
            again = RevertPosition(first_key, start.seen_revision or revision)
            return RevertPage(changeset, (), 0, again)
        return RevertPage(changeset, page.items, page.unchanged, page.rest, outcome)


def _guard_of(item: RevertItem) -> Compare:
    revision = 0 if item.current is None else item.current.mod_revision
    return Compare(item.key, Field.MOD_REVISION, Relation.EQUAL, revision)


def _write_of(item: RevertItem) -> WriteOp:
    record = item.restored
    if record is None:
        return DeleteOp(item.key)
    return PutOp(item.key, record.value, lease=record.lease, content_type=record.content_type)
