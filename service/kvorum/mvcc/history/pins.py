"""The changesets whose revert takes several steps, and is under way (format level 12).

A revert's own writes can push its changeset out of the history. Its first step therefore *pins* the
changeset: every replica copies it from the history, and keeps it until the pin expires. Compaction
does not affect a pin, and erasing a key ends only the pins that can hold its values.

The largest pin is no larger than a history. The others together are bounded by the size limit of
the shared history, so any one changeset can be reverted while another is pinned.

A finished pin stays for a minute, so that a client can retry the last step. It gives way at once to
a pin that needs its room.
"""

from bisect import bisect_left
from collections.abc import Generator, Iterable, Iterator, Sequence
from typing import Final
from zlib import crc32

from msgspec import Struct, msgpack
from msgspec.structs import replace

from kvorum.mvcc.commands import PinChangeset
from kvorum.mvcc.hashing import PRIME, combine
from kvorum.mvcc.history.event_history import EVENT_BYTES
from kvorum.mvcc.history.net_changes import (
    HistoryReads,
    NetChange,
    NetChanges,
    absence_of,
    last_revision_of,
    read_net_changes,
)
from kvorum.mvcc.types import Status, single_key
from kvorum.schemas.lease_ids import is_lock_entry

PIN_MS: Final = 3_600_000
"""How long a pin lasts, in log time."""
FINISHED_MS: Final = 60_000
PINS_MAX: Final = 64
_MIRRORS: Final = b"_mirrors/"
_STEP_BYTES: Final = 500 * EVENT_BYTES


class Pin(Struct, frozen=True):
    """A changeset, with the size and the hash of its changes."""

    changeset: NetChanges
    size_bytes: int
    changes_digest: int
    expiry_ms: int = 0
    is_finished: bool = False

    @property
    def digest(self) -> int:
        changeset = self.changeset
        head = (changeset.number, changeset.last_revision, changeset.attribution, changeset.message)
        return combine(
            crc32(msgpack.encode(head)), self.changes_digest, self.expiry_ms, self.is_finished
        )

    def first_key_from(self, start: bytes) -> bytes:
        """Return the first changed key that is not below ``start``, or b"" if there is none."""
        changes = self.changeset.changes
        index = bisect_left(changes, start, key=lambda change: change.key)
        return changes[index].key if index < len(changes) else b""


def size_of(changes: Iterable[NetChange]) -> int:
    """Return the size of pinned changes, which is at most what they count in the history."""
    return sum(
        EVENT_BYTES + len(change.key) + (0 if change.before is None else len(change.before.value))
        for change in changes
    )


def digest_of(changes: Iterable[NetChange]) -> int:
    return sum(crc32(msgpack.encode(change)) for change in changes) % PRIME


class Pins:
    """The pins by changeset. ``digest`` is their part of the state hash."""

    __slots__ = ("_pins", "digest")

    def __init__(self) -> None:
        self._pins: dict[int, Pin] = {}
        self.digest = 0

    def __len__(self) -> int:
        return len(self._pins)

    def __iter__(self) -> Iterator[Pin]:
        """Iterate over the pins in the order of their changesets, despite later changes."""
        return iter([self._pins[number] for number in sorted(self._pins)])

    def find(self, number: int) -> Pin | None:
        return self._pins.get(number)

    @property
    def unfinished(self) -> list[Pin]:
        return [pin for pin in self if not pin.is_finished]

    @property
    def expiry_ms(self) -> int | None:
        """The log time at which the first pin expires."""
        return min((pin.expiry_ms for pin in self._pins.values()), default=None)

    def has_room(self, number: int, size_bytes: int, bytes_max: int) -> bool:
        """Return whether a changeset of this size can be pinned, in place of any pin it has."""
        others = [pin.size_bytes for pin in self.unfinished if pin.changeset.number != number]
        return _fit([*others, size_bytes], bytes_max)

    def has_key(self, key: bytes, revision: int) -> bool:
        """Return whether a pinned changeset that starts by ``revision`` has changed a key."""
        for number, pin in self._pins.items():
            if number <= revision and pin.first_key_from(key) == key:
                return True
        return False

    def execute(
        self, command: PinChangeset, histories: HistoryReads, now_ms: int, bytes_max: int
    ) -> Generator[None, None, Status]:
        """Apply a command in short steps. The pins change only in the last one."""
        number = command.changeset
        pin = self.find(number)
        if command.is_finished:
            if pin is not None:
                self.add(replace(pin, expiry_ms=now_ms + FINISHED_MS, is_finished=True))
            return Status.SUCCESS
        last_revision = last_revision_of(number, histories.history_of_changeset(number))
        if pin is None or last_revision > pin.changeset.last_revision:
            changeset = yield from read_net_changes(number, histories)
            if changeset is None:
                return Status.COMPACTED
            pin = yield from _pin_of(changeset, histories)
        if not self.has_room(number, pin.size_bytes, bytes_max):
            return Status.TOO_MANY
        self.add(replace(pin, expiry_ms=now_ms + PIN_MS, is_finished=False))
        for other in self:
            if other.is_finished and not _fit([each.size_bytes for each in self], bytes_max):
                self._remove(other)
        return Status.SUCCESS

    def add(self, pin: Pin) -> None:
        """Add a pin, or replace that of its changeset."""
        former = self.find(pin.changeset.number)
        if former is not None:
            self._remove(former)
        self._pins[pin.changeset.number] = pin
        self.digest ^= pin.digest

    def expire(self, now_ms: int) -> None:
        for pin in self:
            if pin.expiry_ms <= now_ms:
                self._remove(pin)

    def forget(self, key: bytes) -> None:
        """End the pins that have a key, or the records of mirrors, which can hold copies of it."""
        for pin in self:
            if pin.first_key_from(key) == key or pin.first_key_from(_MIRRORS).startswith(_MIRRORS):
                self._remove(pin)

    def _remove(self, pin: Pin) -> None:
        del self._pins[pin.changeset.number]
        self.digest ^= pin.digest


def _fit(sizes_bytes: Sequence[int], bytes_max: int) -> bool:
    return len(sizes_bytes) <= PINS_MAX and sum(sizes_bytes) - max(sizes_bytes) <= bytes_max


def _pin_of(changeset: NetChanges, histories: HistoryReads) -> Generator[None, None, Pin]:
    changes: list[NetChange] = []
    size_bytes = digest = paused_bytes = 0
    for change in changeset.changes:
        pinned = _after_expiry(change, histories)
        changes.append(pinned)
        size_bytes += size_of((pinned,))
        digest += digest_of((pinned,))
        if size_bytes - paused_bytes >= _STEP_BYTES:
            paused_bytes = size_bytes
            yield
    return Pin(replace(changeset, changes=changes), size_bytes, digest % PRIME)


def _after_expiry(change: NetChange, histories: HistoryReads) -> NetChange:
    """Count a key as deleted by its changeset if that has given it a lease which has expired.

    The history shows that expiry now, but may have lost it when the revert reaches the key.
    """
    before, after = change.before, change.after
    if before is None or after is None or after.lease in ("", before.lease):
        return change
    if is_lock_entry(change.key, after.lease):
        return change
    history = histories.history_of(single_key(change.key))
    if change.has_left(absence_of(history, history.revision).expired):
        return NetChange(change.key, before, None)
    return change
