"""The take-back of a changeset that an application rejects. The CLI and the console both use it.

A take-back is a revert (:mod:`kvorum.node.kv.reverts`) with three further rules:

- It begins only if a record rejects its settings now, and the changeset is the only write between
  that record's last valid settings and its rejection. Later writes do not acquit the changeset.
- It does not begin once a later deploy of its keys has started. That deploy has not written the
  keys that already had its values, so it relies on them. Every deploy first writes its base, and
  the take-back's first transaction requires that none has done so.
- It keeps every key that another changeset has written since, even with an equal value.

Once it has written, it finishes without the first two checks, because half of a changeset may be
settings that no one has chosen. Its message marks it in the history, so a repeated take-back finds
the first one.
"""

import logging
from asyncio import sleep
from bisect import bisect_left
from contextlib import suppress
from typing import Final

from msgspec import Struct

from kvorum.errors import RequestIdReused
from kvorum.mvcc.commands import Compare, Field, Relation
from kvorum.mvcc.history.net_changes import NetChanges
from kvorum.mvcc.types import KeyRange, Label, single_key
from kvorum.node.access import Permissions
from kvorum.node.consensus.context import NodeContext
from kvorum.node.kv.held_changesets import HeldChangesets
from kvorum.node.kv.revert_pins import RevertPins
from kvorum.node.kv.revert_plans import RevertPage, RevertPlanner
from kvorum.node.kv.revert_rules import RevertPosition
from kvorum.node.kv.reverts import Reverts
from kvorum.node.kv.verdicts import find_first_rejections, scan
from kvorum.node.kv.writes import ReadWriteService
from kvorum.schemas.conventions import DEPLOY_BASES
from kvorum.schemas.take_backs import Declined, TakeBackDecision
from kvorum.schemas.verdicts import take_back_message, taken_back_by

_log = logging.getLogger("kvorum.node")

_BASES: Final = DEPLOY_BASES.encode()
_SHORT_PREFIX_BYTES: Final = 64
"""The bases of shorter prefixes are compared one by one, and those of the others as one range."""
_READ_AT_ONCE: Final = 256


class TakeBackStep(Struct, frozen=True):
    """The result of a step. Its page is empty if the take-back is declined."""

    decision: TakeBackDecision
    page: RevertPage


class TakeBacks:
    """The take-backs of one caller. The methods raise what those of ``Reverts`` raise.

    If the changeset is a deploy's, ``deploy_revision`` is that of the deploy's last write of its
    base. Otherwise it is 0.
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
        self._reverts = Reverts(context, permissions, kv, held, by_revision=True)

    async def preview(self, number: int, deploy_revision: int) -> TakeBackDecision:
        """Return what the first step would decide now."""
        await self._kv.find_changeset(number)
        changeset = await self._pins.read(number, RevertPosition())
        return await self._decide(changeset, deploy_revision)

    async def step(
        self, request_id: str, number: int, start: RevertPosition, own: int, deploy_revision: int
    ) -> TakeBackStep:
        """Take one page back, or decline. ``own`` is the changeset of the earlier steps, or 0."""
        await self._kv.find_changeset(number)
        label = Label(own, take_back_message(number))
        if own or self._has_written(request_id):
            page = await self._reverts.step(request_id, number, start, label)
            return TakeBackStep(TakeBackDecision(), page)

        changeset = await self._pins.read(number, start)
        revision = self._machine.complete_revision
        decision = await self._decide(changeset, deploy_revision)
        if decision.declined:
            await self._exclude_other_attempts(request_id, changeset)
            if self._has_written(request_id):
                return await self.step(request_id, number, start, own, deploy_revision)
            if start.key:
                await self._pins.unpin(number)
            self._report("declined", number, f"stays ({decision.declined})")
            return TakeBackStep(decision, RevertPage(changeset, (), 0, None))

        guards = [] if decision.taken_back_by else _no_deploy_after(revision, changeset)
        page = await self._reverts.step(request_id, number, start, label, guards)
        if guards and page.outcome is not None and page.outcome.changed:
            self._report("taken_back", number, "is taken back, because an application rejects it")
        return TakeBackStep(decision, page)

    def _has_written(self, request_id: str) -> bool:
        outcome = self._machine.outcome(self._permissions.prefix + request_id)
        return outcome is not None and outcome.changed > 0

    async def _exclude_other_attempts(self, request_id: str, changeset: NetChanges) -> None:
        """Use up a request ID, so that a delayed attempt cannot write after the caller is declined.

        The transaction fails its comparison, so a retry with that ID sees a lost race.
        """
        if changeset.changes:
            never = Compare(changeset.changes[0].key, Field.MOD_REVISION, Relation.LESS, 0)
            with suppress(RequestIdReused):  # The other attempt was first.
                await self._kv.write(request_id, [never], (), is_derived=True)

    def _report(self, event: str, number: int, text: str) -> None:
        self._events.inc(event)
        _log.info("changeset %d %s", number, text)

    # --- The decision --------------------------------------------------------------------

    async def _decide(self, changeset: NetChanges, deploy_revision: int) -> TakeBackDecision:
        await self._planner.check_all(changeset)
        if earlier := await self._find_take_back(changeset):
            return TakeBackDecision(taken_back_by=earlier)
        rejections = await find_first_rejections(
            self._machine,
            changeset.last_revision,
            lambda prefix: _has_key_below(changeset, prefix.encode()),
            self._permissions.may_read,
        )
        caused = [
            verdict
            for verdict in rejections
            if (verdict.is_current or verdict.revision >= changeset.last_revision)
            and verdict.is_caused_by(changeset.number)
        ]
        declined: Declined | None = None
        if not caused:
            declined = "otherCause" if rejections else "notRejected"
        elif await self._has_later_deploy(changeset, deploy_revision):
            declined = "laterDeploy"
        return TakeBackDecision(declined=declined, rejections=caused)

    async def _find_take_back(self, changeset: NetChanges) -> int:
        """Return the changeset of a take-back that has written any of these keys, or 0."""
        for count, change in enumerate(changeset.changes, 1):
            if found := await self._find_take_back_of_key(changeset, change.key):
                return found
            if count % _READ_AT_ONCE == 0:
                await sleep(0)
        return 0

    async def _find_take_back_of_key(self, changeset: NetChanges, key: bytes) -> int:
        before, limit = self._machine.complete_revision + 1, 1  # Most keys have no later write.
        while True:
            history = self._machine.history_of(single_key(key))
            known_after = max(changeset.last_revision, history.oldest_revision)
            writes = history.changes_of_key(before, limit) if before > known_after else []
            for write in writes:
                if write.revision <= known_after:
                    return 0
                label = history.labels.find(write.revision)
                if taken_back_by(label.message) == changeset.number:
                    return label.changeset or write.revision
            if len(writes) < limit:
                return 0
            before, limit = writes[-1].revision, _READ_AT_ONCE
            await sleep(0)

    async def _has_later_deploy(self, changeset: NetChanges, deploy_revision: int) -> bool:
        started = min(changeset.number, deploy_revision or changeset.number)
        for bases in _bases_around(changeset):
            async for key, record in scan(self._machine, bases):
                is_later = started < record.mod_revision != deploy_revision
                if is_later and _has_key_below(changeset, key.removeprefix(_BASES)):
                    return True
        return False


def _has_key_below(changeset: NetChanges, prefix: bytes) -> bool:
    changes = changeset.changes
    index = bisect_left(changes, prefix, key=lambda change: change.key)
    return index < len(changes) and changes[index].key.startswith(prefix)


def _bases_around(changeset: NetChanges) -> list[KeyRange]:
    """Return ranges that include the base of each prefix of each key, and few others.

    A prefix of a key either starts the first key, or sorts between the first key and the last.
    """
    first, last = changeset.changes[0].key[:_SHORT_PREFIX_BYTES], changeset.changes[-1].key
    shorter = [single_key(_BASES + first[:length]) for length in range(len(first))]
    return [*shorter, KeyRange(_BASES + first, _BASES + last + b"\0")]


def _no_deploy_after(revision: int, changeset: NetChanges) -> list[Compare]:
    """Return the conditions that no base near a changeset's keys was written after a revision."""
    return [
        Compare(bases.start, Field.MOD_REVISION, Relation.LESS, revision + 1, bases.end)
        for bases in _bases_around(changeset)
    ]
