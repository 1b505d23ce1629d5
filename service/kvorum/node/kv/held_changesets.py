"""A cache of the changesets that are being previewed, so that each page costs only its own keys.

All callers share one copy of a changeset, and one reading of it. A copy is used only while the
history has the same changes, so the cache cannot outgrow the history, or show what was erased.
"""

from asyncio import Lock, sleep
from typing import Final

from kvorum.mvcc.history.net_changes import NetChanges, last_revision_of, read_net_changes
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.kv.revert_rules import has_several_pages
from kvorum.node.ports import Clock

HELD_IDLE_S: Final = 30.0
"""How long a changeset is held after its last use."""


class _Held:
    def __init__(self) -> None:
        self.reading = Lock()
        self.callers = 0
        self.changeset: NetChanges | None = None
        self.used_s = 0.0


class HeldChangesets:
    def __init__(self, machine: StateMachine, clock: Clock) -> None:
        self._machine = machine
        self._clock = clock
        self._held: dict[int, _Held] = {}
        self._next_check_s = 0.0

    async def read(self, number: int) -> NetChanges | None:
        """Return a changeset, or None if the history lacks a part. This checks no permission."""
        held = self._held.setdefault(number, _Held())
        held.callers += 1
        try:
            async with held.reading:
                if not self._is_current(held):
                    held.changeset = None
                    held.changeset = await self._read(number)
                return held.changeset
        finally:
            held.callers -= 1
            held.used_s = self._clock.monotonic_s()
            changes = () if held.changeset is None else held.changeset.changes
            if not (held.callers or has_several_pages(changes, self._machine.store.thresholds)):
                del self._held[number]

    async def _read(self, number: int) -> NetChanges | None:
        steps = read_net_changes(number, self._machine)
        while True:
            try:
                next(steps)
            except StopIteration as end:
                changeset: NetChanges | None = end.value
                return changeset
            await sleep(0)

    def _is_current(self, held: _Held) -> bool:
        if held.changeset is None:
            return False
        number = held.changeset.number
        history = self._machine.history_of_changeset(number)
        return held.changeset.last_revision == last_revision_of(number, history)

    def tick(self) -> None:
        """Once a second, drop the changesets that are idle or outdated."""
        now_s = self._clock.monotonic_s()
        if self._held and now_s >= self._next_check_s:
            self._next_check_s = now_s + 1
            self._held = {
                number: held
                for number, held in self._held.items()
                if held.callers or (held.used_s > now_s - HELD_IDLE_S and self._is_current(held))
            }
