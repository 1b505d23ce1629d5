"""Read the changeset of a revert, and keep it pinned while the revert has pages left."""

import logging

from kvorum.errors import (
    Compacted,
    InvalidRequest,
    OutcomeUnknown,
    Overloaded,
    Rejected,
)
from kvorum.mvcc.history.net_changes import (
    NetChanges,
    last_revision_of,
)
from kvorum.mvcc.history.pins import PIN_MS, size_of
from kvorum.mvcc.types import (
    Status,
)
from kvorum.node.consensus.context import NodeContext
from kvorum.node.kv.held_changesets import HeldChangesets
from kvorum.node.kv.revert_rules import (
    RevertPosition,
    has_several_pages,
)
from kvorum.node.kv.writes import ReadWriteService

_log = logging.getLogger("kvorum.node")


class RevertPins:
    """The changesets of one caller's reverts. The caller must check the permissions."""

    def __init__(self, context: NodeContext, kv: ReadWriteService, held: HeldChangesets) -> None:
        self._machine = context.machine
        self._events = context.metrics.store.reverts
        self._pinned_bytes_max = context.options.history_bytes_max
        self._kv = kv
        self._held = held

    async def read(self, number: int, start: RevertPosition) -> NetChanges:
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

    def needs_pin(self, changeset: NetChanges, start: RevertPosition) -> bool:
        machine = self._machine
        pin = machine.pins.find(changeset.number)
        if pin is None:
            return has_several_pages(changeset.changes, machine.store.thresholds)
        return not start.key or pin.expiry_ms < machine.time_ms + PIN_MS // 2

    async def pin(self, changeset: NetChanges) -> NetChanges:
        """Pin a changeset or renew its pin, and return the pinned copy, which may have grown."""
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
        return pin.changeset

    async def unpin(self, number: int) -> None:
        """Make room for other reverts. The revert is done, so a failure is only logged."""
        if self._machine.pins.find(number) is not None:
            try:
                await self._kv.pin_changeset(number, is_finished=True)
            except (Rejected, OutcomeUnknown, InvalidRequest) as error:
                _log.warning("changeset %d stays pinned for up to an hour: %s", number, error)
