"""The workload of reverts, and the checks of their invariants.

1. A revert writes only keys that have the changeset's value, and gives them their earlier one. It
   deletes a key instead if the earlier lease has expired.
2. It never writes the entry of a lock, nor a key that its preview has kept.
3. Once its changeset is pinned, any node can continue it after any compaction.
4. A retried step writes nothing more, and a denied revert writes nothing at all.

The oracle checks that a TTL comes back with the deadline that it had.
"""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import cast

from kvorum.errors import Compacted, InvalidRequest, OutcomeUnknown, PermissionDenied, Rejected
from kvorum.mvcc.commands import Access, DeleteOp, PutOp, WriteOp
from kvorum.mvcc.format_level import CHANGESETS_LEVEL, TEAMS_LEVEL
from kvorum.mvcc.types import KeyRange, Label, Outcome
from kvorum.node.access import Permissions
from kvorum.node.kv.revert_plans import RevertPage
from kvorum.node.kv.revert_rules import RevertAction, RevertPosition
from kvorum.node.kv.reverts import Reverts
from kvorum.node.service import KvService
from kvorum.node.types import ATTEMPT
from tests.simulator.history import WrongAnswer
from tests.simulator.oracle import Oracle
from tests.simulator.plain_store import Kept
from tests.simulator.workloads.base import Workload
from tests.simulator.workloads.changesets import net_changes

_KEYS = [b"undo/%d" % number for number in range(10)]
_PLANNING_S = 0.005


class _AllButOneKey:
    """The permissions of a user who may write every key except ``denied``."""

    prefix = user = ""

    def __init__(self, denied: bytes) -> None:
        self._denied = denied

    def may_read(self, _keys: KeyRange) -> bool:
        return True

    def check_keys(self, _access: Access, keys: KeyRange) -> None:
        if self._denied in keys:
            raise PermissionDenied("the simulated user may not write this key")


class RevertedChanges(Workload):
    def start(self) -> None:
        self._checks: list[Callable[[Oracle], None]] = []
        self._numbers: list[int] = []
        self._lease = ""
        self.add_client(self._change_and_revert, pause_s=0.2)
        self.add_client(
            self._change, self._replace_lease, self._revert_any, self._pin_any, pause_s=0.6
        )
        self.add_client(self._revert_delete_of_ttl, self._revert_revocation, pause_s=0.7)

    def check(self, oracle: Oracle) -> None:
        for check in self._checks:
            check(oracle)

    # --- Changes ---

    async def _replace_lease(self) -> None:
        """Grant a short lease, and revoke the previous one or let it expire."""
        former, lease = self._lease, self.new_id()
        if await self.write(lambda service, id_: service.grant_lease(id_, lease, 3000)):
            self._lease = lease
        if former and self.random.random() < 0.7:
            await self._write_in(0, partial(_revoke, former))

    async def _change(self) -> int:
        """Write a changeset of up to three transactions, and return its number or 0."""
        number = 0
        for _ in range(self.random.randint(1, 3)):
            ops = [self._operation(key) for key in self.random.sample(_KEYS, 3)]
            if self._lease and self.random.random() < 0.3:
                ops.append(PutOp(b"undo/lock/" + self._lease.encode(), b"1", lease=self._lease))
            number = await self._write_in(number, partial(_transact, ops)) or number
        return number

    def _operation(self, key: bytes) -> WriteOp:
        value = b"%d" % self.random.randrange(3)
        return self.random.choice(
            (
                DeleteOp(key),
                PutOp(key, value),
                PutOp(key, value, ttl_ms=self.random.choice((1000, 4000))),
                PutOp(key, value, lease=self._lease if self.random.random() < 0.5 else ""),
            )
        )

    async def _write_in(
        self, number: int, ask: Callable[[KvService, str, Label], asyncio.Future[Outcome]]
    ) -> int:
        async def write(service: KvService, request_id: str) -> Outcome:
            await service.formats.require(CHANGESETS_LEVEL, "a changeset")  # For `Upgrade`.
            return await ask(service, request_id, Label(number))

        outcome = await self.write(write)
        if outcome is not None and outcome.changeset not in (0, number):
            self._numbers.append(outcome.changeset)
        return 0 if outcome is None else outcome.changeset

    # --- Reverts ---

    async def _change_and_revert(self) -> None:
        if number := await self._change():
            await self._revert(number)

    async def _revert_delete_of_ttl(self) -> None:
        """Revert the delete of a key at about the time when it would have expired."""
        key = b"undo/ttl"
        await self.write(lambda service, id_: service.put(id_, key, b"1", ttl_ms=1000))
        if number := await self._write_in(0, partial(_transact, [DeleteOp(key)])):
            await asyncio.sleep(self.random.uniform(0.5, 1.5))
            await self._revert(number)

    async def _revert_revocation(self) -> None:
        """Revert the end of a lease, whose key cannot come back."""
        key, lease = b"undo/leased", self.new_id()
        await self.write(lambda service, id_: service.grant_lease(id_, lease, 3000))
        await self.write(lambda service, id_: service.put(id_, key, b"1", lease=lease))
        if number := await self._write_in(0, partial(_revoke, lease)):
            await self._revert(number)

    async def _revert_any(self) -> None:
        if self._numbers:
            await self._revert(self.random.choice(self._numbers[-6:]))

    async def _pin_any(self) -> None:
        """Pin a changeset and abandon it, as a large revert does if its client is killed."""

        async def pin(service: KvService) -> Outcome:
            await service.formats.require(TEAMS_LEVEL, "a pin")
            return await service.pin_changeset(self.random.choice(self._numbers[-6:]))

        if self._numbers:
            await self.attempt(pin)

    async def _revert(self, number: int) -> None:
        """Preview a revert and run it, sometimes while another client writes one of its keys."""
        preview = await self.attempt(partial(_preview, number))
        if preview is None or preview.confirmation is None:
            return
        if preview.changeset.changes and self.random.random() < 0.15:
            await self._revert_without_permission(number, preview.changeset.changes[-1].key)
        kept = {item.key for item in preview.items if item.action is RevertAction.KEEP}
        is_confirmed = self.random.random() < 0.7
        start = preview.confirmation if is_confirmed else RevertPosition()
        clients = [self._send_steps(number, start, kept if is_confirmed else set())]
        if preview.items and self.random.random() < 0.5:
            clients.append(self._interfere(self.random.choice(preview.items).key))
        await asyncio.gather(*clients)

    async def _revert_without_permission(self, number: int, denied: bytes) -> None:
        request_id = self.new_id()

        async def ask(service: KvService) -> RevertPage:
            permissions = cast("Permissions", _AllButOneKey(denied))
            reverts = Reverts(service._context, permissions, service, service._held_changesets)
            try:
                return await reverts.step(request_id, number, RevertPosition(), None)
            except PermissionDenied:
                self.counts["denied reverts"] += 1
                raise

        await self.attempt(ask)
        self.cluster.told.refused.append(request_id)

    async def _interfere(self, key: bytes) -> None:
        """Write a key at about the time between a step's plan and its transaction."""
        await asyncio.sleep(self.random.random() * _PLANNING_S)
        value = b"%d" % self.random.randrange(4)
        await self.write(lambda service, id_: service.put(id_, key, value))

    async def _send_steps(self, number: int, start: RevertPosition, kept: set[bytes]) -> None:
        """Send each step to any node, and compact the history between some of them."""
        is_pinned = False
        while answer := await self._step(self.new_id(), number, start, is_pinned=is_pinned):
            page, is_pinned = answer
            self._count(page)
            if page.outcome is not None and page.outcome.changed:
                self._checks.append(partial(_check_step, page, kept))
            if page.rest is None or not (page.outcome is None or page.outcome.success):
                return
            start = page.rest
            if is_pinned and self.random.random() < 0.15:
                await self.write(lambda service, id_: service.compact(id_, number, is_derived=True))
                self.counts["compactions during a revert"] += 1

    async def _step(
        self, request_id: str, number: int, start: RevertPosition, *, is_pinned: bool
    ) -> tuple[RevertPage, bool] | None:
        """Return a step's page, and whether the changeset is pinned. Some steps are sent twice."""

        async def ask(after_index: int, service: KvService) -> tuple[RevertPage, bool]:
            ATTEMPT.set((request_id, after_index))  # It must not run again after its eviction.
            try:
                page = await service.reverts.step(request_id, number, start, None)
            except Compacted:
                if is_pinned:
                    self._checks.append(partial(_check_forgotten, number))
                raise
            return page, service._machine.pins.find(number) is not None

        answer = await self.attempt(partial(ask, 1 << 62))
        first = None if answer is None else answer[0].outcome
        if first is not None and self.random.random() < 0.3:
            try:
                again, _ = await self.call(partial(ask, 0))
            except Rejected, OutcomeUnknown, InvalidRequest:
                return answer
            if again.outcome is not None:
                self.counts["replayed reverts"] += 1
                if again.outcome.revision != first.revision:
                    raise WrongAnswer(f"{request_id} had {first}, and then {again.outcome}")
        return answer

    def _count(self, page: RevertPage) -> None:
        self.counts["reverts"] += bool(page.outcome and page.outcome.changed)
        if page.rest is not None:
            has_keys = page.items or page.unchanged
            self.counts["reverts of several pages" if has_keys else "reverts that lost a race"] += 1
        for item in page.items:
            self.counts[f"reverted keys: {item.action.name.lower()}"] += 1


def _revoke(
    lease: str, service: KvService, request_id: str, label: Label
) -> asyncio.Future[Outcome]:
    return service.revoke_lease(request_id, lease, label)


def _transact(
    ops: list[WriteOp], service: KvService, request_id: str, label: Label
) -> asyncio.Future[Outcome]:
    return service.write(request_id, (), ops, label=label)


async def _preview(number: int, service: KvService) -> RevertPage:
    return await service.reverts.preview(number, RevertPosition())


def _check_forgotten(number: int, oracle: Oracle) -> None:
    if not oracle.has_erased_keys:
        raise WrongAnswer(f"changeset {number} was pinned, but its revert could not continue")


def _check_step(page: RevertPage, kept: set[bytes], oracle: Oracle) -> None:
    assert page.outcome is not None, "only steps that wrote are checked"
    changeset, revision = page.changeset, page.outcome.revision
    revisions = oracle.changesets.revisions_of(changeset.number)
    changes = net_changes([each for each in revisions if each <= changeset.last_revision], oracle)
    for key, (found, written) in net_changes([revision], oracle).items():
        before, after = changes[key]
        if key in kept or key.startswith(b"undo/lock/"):
            raise WrongAnswer(f"the revert of changeset {changeset.number} wrote {key!r}")
        if found is None and _has_expired(after, revision, oracle):
            found = after  # noqa: PLW2901 - An expiry is no change.
        if written is None and _has_expired(before, revision, oracle):
            before = None
        if (_content(found), _content(written)) != (_content(after), _content(before)):
            raise WrongAnswer(f"the revert of {changes[key]} changed {found} to {written}")


def _has_expired(record: Kept | None, revision: int, oracle: Oracle) -> bool:
    """Return whether a record's lease had reached its deadline when ``revision`` was written."""
    if record is None or record.lease not in oracle.store.last_leases:
        return False
    return oracle.store.last_leases[record.lease].deadline_ms <= oracle.store.time_of(revision)


def _content(record: Kept | None) -> tuple[bytes, str, str] | None:
    return None if record is None else (record.value, record.content_type, record.lease)
