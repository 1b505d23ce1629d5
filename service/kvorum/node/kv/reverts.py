"""The revert of a changeset: the one planner behind the CLI, the Python client and the console.

A key returns to its earlier value if it still has the one that the changeset gave it. Values are
compared, not revisions, so reverts stack: after the newer of two changesets has been reverted, the
older one finds its own values again. For the same reason, an interrupted revert can start over.

A revert walks the changeset's keys in order, one page for each request. A *step* writes its page in
one transaction, which requires each written key to be at the revision that the plan saw. If another
client was faster, the step writes nothing, and its position names the same page again, with the
revision of the failed plan. Keys written after that revision are then kept whatever their value, so
a client that rewrites one value in a loop cannot starve the revert.

The first request reads the whole changeset, and checks every key. The node holds the result for the
later requests, which keeps the cost linear. It also lets a revert finish if its own writes push the
changeset out of the history. Nothing depends on that cache: any node can continue from a position.
"""

import logging
from asyncio import sleep
from bisect import bisect_left
from collections.abc import Sequence
from enum import StrEnum
from typing import Final

from msgspec import Struct

from kvorum.errors import Compacted, PermissionDenied
from kvorum.mvcc.changesets import Label
from kvorum.mvcc.commands import Access, Compare, DeleteOp, Field, PutOp, Relation, WriteOp
from kvorum.mvcc.types import Attribution, Outcome, Record, Status, single_key
from kvorum.node.access import Permissions
from kvorum.node.consensus.context import NodeContext
from kvorum.node.kv.txn_results import revision_before
from kvorum.node.kv.writes import ReadWriteService, WriteChecks
from kvorum.node.options import TXN_OPS_MAX
from kvorum.node.ports import Clock
from kvorum.node.types import ChangesetRead, NetChange
from kvorum.util.text import counted

_log = logging.getLogger("kvorum.node")

PAGE_BYTES_MAX: Final = 512 << 10
"""The keys and values of a page that has more than one key."""
HELD_MAX: Final = 4
"""The changesets that a node holds for reverts in progress."""
HELD_IDLE_S: Final = 30.0
"""How long it holds one after its last use."""
_CHECKED_AT_ONCE: Final = 2000
_LOST_RACE: Final = (Status.OTHERWISE, Status.LEASE_NOT_FOUND)


class RevertAction(StrEnum):
    """What a revert does with a key. The values are those of the REST API."""

    RESTORE = "restore"
    RECREATE = "recreate"
    DELETE = "delete"
    KEEP = "keep"
    LEASE_ENDED = "leaseEnded"

    @property
    def writes(self) -> bool:
        return self not in (RevertAction.KEEP, RevertAction.LEASE_ENDED)


class RevertPosition(Struct, frozen=True):
    """The first key of a page. ``raced_revision`` is that of a plan of it that has lost a race."""

    key: bytes
    raced_revision: int = 0


class RevertItem(Struct, frozen=True, gc=False):
    """A key that differs from its ``earlier`` record. A kept one has its last change's author."""

    key: bytes
    action: RevertAction
    current: Record | None
    earlier: Record | None
    attribution: Attribution | None = None


class RevertPage(Struct, frozen=True):
    """A page of a preview, or the result of a step, which has an ``outcome`` if it sent a write."""

    changeset: ChangesetRead
    items: Sequence[RevertItem]
    unchanged: int
    rest: RevertPosition | None
    outcome: Outcome | None = None


def decide(
    change: NetChange, current: Record | None, *, has_lease_ended: bool, raced_revision: int = 0
) -> RevertAction | None:
    """Decide on a key. None means that the changeset left it as it was, or that it is so again."""
    if _is_as_before(change, change.after) or _is_as_before(change, current):
        return None
    has_raced = current is not None and 0 < raced_revision < current.mod_revision
    if has_raced or not _is_same(change.after, current):
        return RevertAction.KEEP
    if change.before is None:
        return RevertAction.DELETE
    if has_lease_ended:
        return RevertAction.LEASE_ENDED
    return RevertAction.RECREATE if current is None else RevertAction.RESTORE


def _is_as_before(change: NetChange, record: Record | None) -> bool:
    """Compare the lease too, because a key expires if its changeset has only added a TTL."""
    before = change.before
    if before is None or record is None:
        return before is record
    return before.lease == record.lease and _is_same(before, record)


def _is_same(one: Record | None, other: Record | None) -> bool:
    if one is None or other is None:
        return one is other
    return one.content_type == other.content_type and one.value == other.value


def page_of(
    changes: Sequence[NetChange], start: RevertPosition | None
) -> tuple[Sequence[NetChange], RevertPosition | None]:
    """Return a page and the start of the next one. They do not depend on the store's state."""
    first = 0 if start is None else bisect_left(changes, start.key, key=lambda change: change.key)
    size_bytes = 0
    for index in range(first, len(changes)):
        change = changes[index]
        size_bytes += 2 * len(change.key)  # It is in a comparison too.
        size_bytes += sum(len(side.value) for side in (change.before, change.after) if side)
        if index - first == TXN_OPS_MAX or (index > first and size_bytes > PAGE_BYTES_MAX):
            return changes[first:index], RevertPosition(change.key)
    return changes[first:], None


class HeldChangesets:
    """The changesets that are being reverted, by user and number. They share their records."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._held: dict[tuple[str, int], tuple[ChangesetRead, float]] = {}  # oldest use first

    def find(self, user: str, number: int) -> ChangesetRead | None:
        held = self._held.get((user, number))
        return None if held is None else held[0]

    def hold(self, user: str, number: int, changeset: ChangesetRead) -> None:
        self._held.pop((user, number), None)
        self._held[user, number] = changeset, self._clock.monotonic_s()
        if len(self._held) > HELD_MAX:
            del self._held[next(iter(self._held))]

    def tick(self) -> None:
        if self._held:
            oldest_s = self._clock.monotonic_s() - HELD_IDLE_S
            self._held = {name: held for name, held in self._held.items() if held[1] > oldest_s}


class Reverts:
    """The reverts of one caller.

    Without a position, both methods raise ``PermissionDenied`` unless the caller may read and write
    all keys of the changeset, and the errors of :meth:`ReadWriteService.read_changeset`.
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
        self._permissions = permissions
        self._kv = kv
        self._held = held

    async def preview(self, number: int, start: RevertPosition | None) -> RevertPage:
        """Return what a step would do now."""
        # A held changeset must not show values that have been erased from the history.
        is_in_history = self._machine.history_of_changeset(number).has_all_of(number)
        changeset = await self._read(number, may_be_held=start is not None and is_in_history)
        return self._plan(changeset, start, self._machine.revision)

    async def step(
        self, request_id: str, number: int, start: RevertPosition | None, label: Label | None
    ) -> RevertPage:
        """Revert one page. The outcome is unsuccessful only if repeating the step cannot help."""
        changeset = await self._read(number, may_be_held=start is not None)
        earlier = self._machine.outcome(self._permissions.prefix + request_id)
        if start is None and earlier is None:
            self._report("started", number, changeset)
        label = label or Label()
        label = Label(label.changeset, label.message or f"revert {number}")
        page = await self._write_page(request_id, changeset, start, label, earlier)
        if page.rest is None and earlier is None and (page.outcome is None or page.outcome.success):
            self._report("finished", number, changeset)
        return page

    def _report(self, event: str, number: int, changeset: ChangesetRead) -> None:
        self._events.inc(event)
        user = self._permissions.user
        keys = counted(len(changeset.changes), "key")
        who = f"user {user!r}" if user else "a client"
        _log.info("%s has %s the revert of changeset %d, which has %s", who, event, number, keys)

    async def _write_page(
        self,
        request_id: str,
        changeset: ChangesetRead,
        start: RevertPosition | None,
        label: Label,
        earlier: Outcome | None,
    ) -> RevertPage:
        """``earlier`` is the outcome of an earlier attempt of the request."""
        revision = self._machine.revision
        if earlier is not None and earlier.success:  # Plan what the first attempt has planned.
            revision = max(revision_before(earlier), self._machine.compacted_revision)
        page = self._plan(changeset, start, revision)
        written = [item for item in page.items if item.action.writes]
        if written:
            outcome = await self._kv.write(
                request_id,
                [_guard_of(item) for item in written],
                [_write_of(item) for item in written],
                label=label,
                is_derived=True,
            )
        elif earlier is not None:
            outcome = earlier
        else:
            return page
        if outcome.status in _LOST_RACE:
            again = RevertPosition(b"" if start is None else start.key, revision)
            return RevertPage(changeset, (), 0, again)
        return RevertPage(changeset, page.items, page.unchanged, page.rest, outcome)

    async def _read(self, number: int, *, may_be_held: bool) -> ChangesetRead:
        user = self._permissions.prefix
        changeset = self._held.find(user, number) if may_be_held else None
        if changeset is None:
            try:
                changeset = await self._kv.read_changeset(number)
            except Compacted:
                self._events.inc("compacted")
                raise
            await self._check_all(number, changeset)
        else:
            await self._kv.catch_up()
        if page_of(changeset.changes, None)[1] is not None or may_be_held:
            self._held.hold(user, number, changeset)
        return changeset

    async def _check_all(self, number: int, changeset: ChangesetRead) -> None:
        """Raise whatever would stop the revert at a later step."""
        permissions = self._permissions
        if changeset.hidden:
            raise PermissionDenied(
                f"user {permissions.user!r} may not read all keys of changeset {number}, and a "
                "revert needs permission to read and write each of them"
            )
        leases = set[str]()
        for count, change in enumerate(changeset.changes, 1):
            permissions.check_keys(Access.WRITE, single_key(change.key))
            if change.before is not None:
                self._checks.check_key(change.key, change.before.value)
                current = self._machine.get(change.key)
                if current is None or current.lease != change.before.lease:
                    leases.add(change.before.lease)
            if count % _CHECKED_AT_ONCE == 0:
                await sleep(0)
        for lease in sorted(leases):
            permissions.check_lease(Access.WRITE, self._machine.lease(lease))

    def _plan(
        self, changeset: ChangesetRead, start: RevertPosition | None, revision: int
    ) -> RevertPage:
        machine = self._machine
        changes, rest = page_of(changeset.changes, start)
        items = []
        for change in changes:
            key, earlier = change.key, change.before
            self._permissions.check_key(key)
            current = machine.get_at(key, revision)
            lease = "" if earlier is None else earlier.lease
            action = decide(
                change,
                current,
                has_lease_ended=bool(lease) and machine.lease(lease) is None,
                raced_revision=0 if start is None else start.raced_revision,
            )
            if action is not None:
                attribution = self._last_author(key) if action is RevertAction.KEEP else None
                items.append(RevertItem(key, action, current, earlier, attribution))
        return RevertPage(changeset, items, len(changes) - len(items), rest)

    def _last_author(self, key: bytes) -> Attribution | None:
        changes = self._machine.history_of(single_key(key)).changes_of_key(0, 1)
        return changes[0].attribution if changes else None


def _guard_of(item: RevertItem) -> Compare:
    revision = 0 if item.current is None else item.current.mod_revision
    return Compare(item.key, Field.MOD_REVISION, Relation.EQUAL, revision)


def _write_of(item: RevertItem) -> WriteOp:
    earlier = item.earlier
    if earlier is None:
        return DeleteOp(item.key)
    return PutOp(item.key, earlier.value, lease=earlier.lease, content_type=earlier.content_type)
