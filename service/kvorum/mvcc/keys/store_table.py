"""The table of keys and their history (:mod:`kvorum.mvcc.keys.store`).

Overwriting or deleting a damaged record does not hide the damage from verification: the hash of the
damaged record is then subtracted from a sum that contains the hash of the intact one.
"""

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import Final
from zlib import crc32

from kvorum.mvcc.format_level import BEGIN_LEVEL, FIRST_LEVEL
from kvorum.mvcc.hashing import PRIME, event_factor, record_digest, records_digest
from kvorum.mvcc.head import Head
from kvorum.mvcc.keys.store import Store
from kvorum.mvcc.keys.store_blocks import EventBlock, EventRow, RecordBlock, RowKind
from kvorum.mvcc.keys.store_loader import StoreLoader
from kvorum.mvcc.leases.lease_table import LEASES
from kvorum.mvcc.space.usage import charge_of_all
from kvorum.mvcc.table import Frozen, Loader, State, Table, packed, require_intact
from kvorum.mvcc.types import Event, Record, StoreView

_DELETED, _PRESENT, _REPLACED = RowKind  # Cached, because enum member lookup is slow.

type Records = tuple[list[bytes], list[Record]]
"""Consecutive keys, and their records."""


class _Store(Table[Store]):
    """A backup shares the store, which is too large to copy, and skips its history."""

    blocks = frozendict({RecordBlock: FIRST_LEVEL, EventBlock: FIRST_LEVEL})
    hash_position = 1

    def create(self) -> Store:
        return Store()

    def digests(self, state: State) -> Sequence[int]:
        store = state[self]
        return [store.revision, store.records_only_digest if state.is_backup else store.digest]

    def size_bytes(self, state: State) -> int:
        return state[self].size_bytes

    def freeze(self, state: State) -> Frozen:
        store = state[self]
        view = store.freeze(with_past=not state.is_backup)
        records_digest, history_digest = store.part_digests
        records = verified_records(
            _record_batches(view), records_digest, len(store), store.size_bytes
        )
        events = verified_events(view.events, 0 if state.is_backup else history_digest)
        present: dict[bytes, Record] = {}
        return Frozen(
            current=_record_blocks(records, present, view.compacted_revision),
            past=map(EventBlock, packed(_sized_events(events, present, view.compacted_revision))),
            release=partial(store.thaw, view),
        )

    def load(self, state: State, head: Head) -> Loader:
        if head.compacted_revision > head.revision:
            raise ValueError("the compacted revision exceeds the revision")
        store = state[self] = Store(compacted_revision=head.compacted_revision)
        store.revision = head.revision
        store.time_ms = head.time_ms
        may_be_empty = state.level >= BEGIN_LEVEL
        return StoreLoader(store, state[LEASES], head, first_may_be_empty=may_be_empty)

    def forget(self, state: State, key: bytes) -> None:
        """Compact the whole history, because the records of mirrors have copies of the value."""
        state[self].compact(state[self].revision)

    def drain(self, state: State) -> Iterator[None]:
        return state[self].drain()


STORE: Final = _Store()


def compacted_revision_of(state: State) -> int:
    """Return the oldest revision that a state can read. A backup has only its newest."""
    return state[STORE].revision if state.is_backup else state[STORE].compacted_revision


def _record_blocks(
    batches: Iterable[Records], present: dict[bytes, Record], compacted_revision: int
) -> Iterator[RecordBlock]:
    """Yield the blocks, and add to ``present`` the records that the events can therefore omit."""
    for keys, records in batches:
        items = zip(keys, records, strict=True)
        present.update((k, r) for k, r in items if r.mod_revision > compacted_revision)
        yield RecordBlock(keys, records)


def _record_batches(view: StoreView) -> Iterator[Records]:
    for items in packed(_sized_records(view)):
        yield [key for key, _ in items], [record for _, record in items]


def _sized_records(view: StoreView) -> Iterator[tuple[tuple[bytes, Record], int]]:
    """Yield each key and record with its size in bytes."""
    while items := view.records.read():
        for item in items:
            yield item, len(item[0]) + len(item[1].value)


def _sized_events(
    events: Iterator[tuple[Event, int]], present: dict[bytes, Record], compacted_revision: int
) -> Iterator[tuple[EventRow, int]]:
    """Yield each history event as a snapshot row, with its size in bytes."""
    for event, time_ms in events:
        row = _event_row(event, time_ms, present, compacted_revision)
        size_bytes = len(event.key)
        for record in row[4:]:
            if isinstance(record, Record):
                size_bytes += len(record.value)
        yield row, size_bytes


def _event_row(
    event: Event, time_ms: int, present: dict[bytes, Record], compacted_revision: int
) -> EventRow:
    key, record, previous = event.key, event.record, event.previous
    if previous is not None and previous.mod_revision > compacted_revision:
        previous = None
    if record is None:
        return event.revision, time_ms, key, _DELETED, None, previous
    if present.get(key) is record:
        # This is the key's last event. Drop it now, so that old records are not all freed at the
        # end.
        del present[key]
        return event.revision, time_ms, key, _PRESENT, None, previous
    return event.revision, time_ms, key, _REPLACED, record, previous


def verified_records(
    batches: Iterable[Records], digest: int, count: int, size_bytes: int
) -> Iterator[Records]:
    """Yield batches of keys and records, which must have this hash, number and quota size."""
    found = 0
    for keys, records in batches:
        found += records_digest(list(map(crc32, keys)), records)
        size_bytes -= charge_of_all(keys, records)
        count -= len(keys)
        if count < 0:  # A key that is out of order can make the iteration start over.
            break
        yield keys, records
    require_intact(found % PRIME == digest and not count and not size_bytes, "keys and values")


def verified_events(
    events: Iterable[tuple[Event, int]], digest: int
) -> Iterator[tuple[Event, int]]:
    """Yield the history's events with their log times, which must have this hash."""
    found = revision = ordinal = 0
    for item in events:
        event, time_ms = item
        ordinal = ordinal + 1 if event.revision == revision else 0
        revision, key_crc = event.revision, crc32(event.key)
        change = 0 if event.record is None else record_digest(key_crc, event.record)
        if event.previous is not None:
            change -= record_digest(key_crc, event.previous)
        found += change * event_factor(revision, ordinal, time_ms)
        yield item
    require_intact(found % PRIME == digest, "past revisions")
