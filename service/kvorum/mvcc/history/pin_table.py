"""The table of pinned changesets (:mod:`kvorum.mvcc.history.pins`), which no backup contains.

Each pin is stored as a :class:`PinBlock`, followed by its changes in the order of their keys.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.hashing import PRIME
from kvorum.mvcc.head import Head
from kvorum.mvcc.history.net_changes import NetChange, NetChanges
from kvorum.mvcc.history.pins import Pin, Pins, digest_of, size_of
from kvorum.mvcc.table import Count, Frozen, Loader, State, Table, packed, require_intact
from kvorum.mvcc.types import Attribution, Row


class PinBlock(Row, frozen=True, tag=60):
    changeset: Count
    last_revision: Count
    attribution: Attribution | None
    message: str
    expiry_ms: Count
    is_finished: bool


class PinnedChangesBlock(Row, frozen=True, tag=61):
    changes: Sequence[NetChange]


class _Pins(Table[Pins]):
    blocks = frozendict({PinBlock: TEAMS_LEVEL, PinnedChangesBlock: TEAMS_LEVEL})

    def create(self) -> Pins:
        return Pins()

    def digests(self, state: State) -> Sequence[int]:
        return [state[self].digest] if state[self] else ()

    def freeze(self, state: State) -> Frozen:
        return Frozen(past=_verified_blocks(list(state[self]), state[self].digest))

    def load(self, state: State, head: Head) -> Loader:
        return _PinsLoader(state[self])

    def forget(self, state: State, key: bytes) -> None:
        state[self].forget(key)

    def for_backup(self, state: State) -> Pins:
        return Pins()

    def due_ms(self, state: State) -> int | None:
        return state[self].expiry_ms

    def run_due(self, state: State) -> None:
        state[self].expire(state.time_ms)


PINS: Final = _Pins()


def _verified_blocks(pins: Iterable[Pin], digest: int) -> Iterator[Row]:
    for pin in pins:
        changeset, found = pin.changeset, 0
        origin = changeset.attribution, changeset.message
        yield PinBlock(
            changeset.number, changeset.last_revision, *origin, pin.expiry_ms, pin.is_finished
        )
        for changes in packed((change, size_of((change,))) for change in changeset.changes):
            found += digest_of(changes)
            yield PinnedChangesBlock(changes)
        require_intact(found % PRIME == pin.changes_digest, "pinned changesets")
        digest ^= pin.digest
    require_intact(not digest, "pinned changesets")


class _PinsLoader:
    def __init__(self, pins: Pins) -> None:
        self._pins = pins
        self._head: PinBlock | None = None  # of the pin that is being loaded
        self._changes: list[NetChange] = []
        self._size_bytes = 0
        self._digest = 0

    def add(self, block: PinBlock | PinnedChangesBlock) -> None:
        if isinstance(block, PinBlock):
            self.finish()
            self._head = block
        elif self._head is None:
            raise ValueError("pinned changes come before their changeset")
        else:
            self._changes += block.changes
            self._size_bytes += size_of(block.changes)
            self._digest += digest_of(block.changes)

    def finish(self) -> None:
        head = self._head
        if head is None:
            return
        origin = head.attribution, head.message
        changeset = NetChanges(head.changeset, head.last_revision, *origin, self._changes)
        digest = self._digest % PRIME
        self._pins.add(Pin(changeset, self._size_bytes, digest, head.expiry_ms, head.is_finished))
        self._changes = []
        self._size_bytes = 0
        self._digest = 0
