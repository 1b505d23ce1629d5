"""The two sources from which the history of a selection of keys can be read.

One is the store's own history, the *window*. The other is the table of a declared prefix that
contains the whole selection. :func:`choose_source` takes the one that reaches further back. They
agree where they overlap, so a position in one is valid in the other. They are never merged, because
a selection whose parts have different starts could only be rolled back in part.

A changeset is read from one source too: from the window if that has its start, and otherwise from a
table that has. The table's copy is complete only if the changeset wrote nothing outside of it.

A paused log entry has revisions without rows or authors. Both sources therefore show the state
after the last complete entry, whose revisions the window keeps until the next one is complete.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from heapq import merge
from itertools import islice
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kvorum.mvcc.attribution import Attributions
from kvorum.mvcc.changesets import Labels
from kvorum.mvcc.retention import Retention
from kvorum.mvcc.retention_table import RetainedChange, RetentionTable
from kvorum.mvcc.store import StoreReads, check_readable
from kvorum.mvcc.types import (
    EVERYTHING,
    Attribution,
    Change,
    Event,
    KeyRange,
    RangePage,
    Record,
    prefix_range,
    single_key,
)

EXAMINED_MAX: Final = 5000
"""The changes that one page examines, which blocks for some milliseconds."""
EXAMINED_KEYS_MAX: Final = 2000
"""The same for the keys of a past state, each of which takes several lookups."""
INDEXED_KEYS_MAX: Final = 256
"""The most selected keys of a table that a page looks up one by one, instead of scanning."""
_CHAIN_STEP: Final = 256
"""The changes of a key that are read from the window at a time."""
_CHANGED, _STORED, _UNCHANGED = range(3)


class PastEvent(Struct, frozen=True, gc=False):
    """An event with its log time, and its time and author if they are known."""

    event: Event
    time_ms: int
    attribution: Attribution | None


class PageLimits(Struct, frozen=True):
    """The most items and bytes of a page. A value counts with at most ``value_bytes_max``."""

    count: int
    size_bytes: int
    value_bytes_max: int | None = None

    def size_of(self, key: bytes, record: Record | None) -> int:
        if record is None:
            return 0
        shown = len(record.value)
        return len(key) + (
            shown if self.value_bytes_max is None else min(shown, self.value_bytes_max)
        )


class ChangesPage(Struct, frozen=True):
    """Events, newest revision first, and the revision and ordinal at which the next page starts."""

    events: list[PastEvent]
    rest: tuple[int, int] | None


type _Examined = tuple[tuple[int, int], PastEvent | None]
"""The revision and ordinal of a change, and the change if its key is selected."""


def _page_of(changes: Iterator[_Examined], limits: PageLimits) -> ChangesPage:
    events: list[PastEvent] = []
    size_bytes = 0
    for examined, (position, past) in enumerate(changes):
        if examined == EXAMINED_MAX:
            return ChangesPage(events, position)
        if past is not None:
            if len(events) == limits.count or size_bytes >= limits.size_bytes:
                return ChangesPage(events, position)
            events.append(past)
            event = past.event
            size_bytes += limits.size_of(event.key, event.previous)
            size_bytes += limits.size_of(event.key, event.record)
    return ChangesPage(events, None)


class HistorySource(ABC):
    """The changes of ``keys`` after ``oldest_revision``, up to ``revision``. Do not keep it.

    The history is complete from the Unix time ``oldest_unix_ms`` on, which is 0 if it is unknown.
    Reads raise ``Compacted`` or ``FutureRevision`` for a revision outside of that span.
    """

    oldest_revision: int
    oldest_unix_ms: int
    labels: Labels

    def __init__(self, store: StoreReads, revision: int, keys: KeyRange) -> None:
        self._store = store
        self.revision = revision
        self.keys = keys

    def changes_of_key(self, before: int, limit: int) -> list[Change]:
        """Return the changes of the one selected key before a revision (0 for all), newest first.

        The last one may be older than the history, in which case only its record is known.
        """
        before = before or self.revision + 1
        check_readable(before - 1, self.oldest_revision, self.revision)
        return self._changes_of_key(self.keys.start, before, limit)

    def changes(self, revision: int, ordinal: int, limits: PageLimits) -> ChangesPage:
        """Return a page of changes, back from ``ordinal`` in ``revision`` (0: the newest one)."""
        revision = revision or self.revision
        check_readable(revision, 0, self.revision)
        return _page_of(self._back_from(revision, ordinal), limits)

    def changes_in(
        self,
        changeset: int,
        position: tuple[int, int],
        limits: PageLimits,
        is_selected: Callable[[bytes], bool],
    ) -> ChangesPage:
        """Like :meth:`changes`, but read only the revisions of a changeset, and only some keys."""
        revision = position[0] or self.revision
        check_readable(revision, 0, self.revision)
        return _page_of(self._back_in(changeset, revision, position[1], is_selected), limits)

    def _back_in(
        self, changeset: int, newest: int, ordinal: int, is_selected: Callable[[bytes], bool]
    ) -> Iterator[_Examined]:
        for revision in self.labels.revisions_of(changeset, self.oldest_revision, newest):
            for position, past in self._back_from(revision, ordinal if revision == newest else 0):
                if position[0] != revision:
                    break
                yield position, past if past is not None and is_selected(past.event.key) else None

    @abstractmethod
    def has_all_of(self, changeset: int) -> bool:
        """Return whether this history has every change of a changeset."""

    def keys_at(self, revision: int, limits: PageLimits, first: bytes = b"") -> RangePage:
        """Return a page of the keys from ``first`` on, as they were at ``revision``."""
        check_readable(revision, self.oldest_revision, self.revision)
        rest = KeyRange(max(first, self.keys.start), self.keys.end)
        items: list[tuple[bytes, Record]] = []
        size_bytes = 0
        last: bytes | None = None
        first_step = self._store.history_steps
        for examined, (key, record) in enumerate(self._items_at(rest, revision), 1):
            if record is not None:
                if len(items) == limits.count or size_bytes >= limits.size_bytes:
                    return RangePage(revision, tuple(items), more=True, last=last)
                items.append((key, record))
                size_bytes += limits.size_of(key, record)
            last = key
            if examined + self._store.history_steps - first_step >= EXAMINED_KEYS_MAX:
                return RangePage(revision, tuple(items), more=True, last=last)
        return RangePage(revision, tuple(items), more=False)

    @abstractmethod
    def _changes_of_key(self, key: bytes, before: int, limit: int) -> list[Change]: ...

    @abstractmethod
    def _back_from(self, revision: int, ordinal: int) -> Iterator[_Examined]: ...

    @abstractmethod
    def _items_at(self, keys: KeyRange, revision: int) -> Iterator[tuple[bytes, Record | None]]:
        """Yield each key that may have existed at ``revision``, with its record at that time."""


class WindowSource(HistorySource):
    """The store's own history."""

    def __init__(
        self, store: StoreReads, revision: int, keys: KeyRange, attributions: Attributions
    ) -> None:
        super().__init__(store, revision, keys)
        self._attributions = attributions
        self.oldest_revision = store.compacted_revision
        oldest = attributions.find(self.oldest_revision)
        self.oldest_unix_ms = 0 if oldest is None else oldest.unix_ms
        self.labels = attributions.labels

    def has_all_of(self, changeset: int) -> bool:
        return changeset > self.oldest_revision

    def _changes_of_key(self, key: bytes, before: int, limit: int) -> list[Change]:
        return [
            change
            if change.time_ms is None
            else replace(change, attribution=self._attributions.find(change.revision))
            for change in self._store.changes(key, before, limit)
        ]

    def _back_from(self, revision: int, ordinal: int) -> Iterator[_Examined]:
        store, keys = self._store, self.keys
        if keys == single_key(keys.start):
            events = self._events_near_key(keys.start, revision, ordinal)
        else:
            events = store.events_back_from(revision, ordinal)
        for event in events:
            if event.revision != revision:
                revision = event.revision
                ordinal = 0
            past = None
            if event.key in keys:
                past = PastEvent(event, store.time_of(revision), self._attributions.find(revision))
            yield (revision, ordinal), past
            ordinal += 1

    def _events_near_key(self, key: bytes, revision: int, ordinal: int) -> Iterator[Event]:
        """Yield the events back from a position, but only of the revisions that changed ``key``.

        The other events of those revisions are needed too, because they count as ordinals.
        """
        for changed in self._revisions_of(key, revision + 1):
            first_ordinal = ordinal if changed == revision else 0
            for event in self._store.events_back_from(changed, first_ordinal):
                if event.revision != changed:
                    break
                yield event

    def _revisions_of(self, key: bytes, before: int) -> Iterator[int]:
        """Yield the uncompacted revisions before ``before`` that changed a key, newest first."""
        while before - 1 > self.oldest_revision:
            changes = self._store.changes(key, before, _CHAIN_STEP)
            for change in changes:
                if change.revision > self.oldest_revision:
                    yield change.revision
            if len(changes) < _CHAIN_STEP:
                return
            before = changes[-1].revision

    def _items_at(self, keys: KeyRange, revision: int) -> Iterator[tuple[bytes, Record | None]]:
        return self._store.items_at(keys, revision)


class TableSource(HistorySource):
    """The table of a declared prefix, filtered by the selection."""

    def __init__(
        self, store: StoreReads, revision: int, keys: KeyRange, table: RetentionTable
    ) -> None:
        super().__init__(store, revision, keys)
        self._table = table
        self.oldest_revision = table.start.revision
        self.oldest_unix_ms = table.start.unix_ms
        self.labels = table.labels

    def has_all_of(self, changeset: int) -> bool:
        return self._table.first_of(changeset) is not None and changeset not in self._table.partial

    def _changes_of_key(self, key: bytes, before: int, limit: int) -> list[Change]:
        return list(islice(self._walk_back(key, before), limit))

    def _walk_back(self, key: bytes, before: int) -> Iterator[Change]:
        record = self._record_before(key, self._table.first_after(key, before - 1))
        revision = before
        for row in self._table.of_key(key, before):
            if row.revision != revision:  # A revision can change a key more than once.
                revision = row.revision
                yield Change(revision, record, row.time_ms, row.attribution)
            record = row.previous
        if record is not None:
            yield Change(record.mod_revision, record, None)

    def _back_from(self, revision: int, ordinal: int) -> Iterator[_Examined]:
        table, keys = self._table, self.keys
        for row in self._rows_back_from(revision, ordinal):
            past = None
            if row.key in keys:
                record = self._record_before(row.key, table.next_of_key(row))
                event = Event(row.revision, row.key, record, row.previous)
                past = PastEvent(event, row.time_ms, row.attribution)
            yield (row.revision, row.ordinal), past

    def _rows_back_from(self, revision: int, ordinal: int) -> Iterator[RetainedChange]:
        """Iterate over the rows back from a position. With few selected keys, skip all others."""
        table = self._table
        if self.keys == prefix_range(table.declaration.prefix):  # There is nothing to skip.
            return table.back_from(revision, ordinal)
        indexed = table.firsts_after(self.keys, self.oldest_revision)
        keys = [key for key, _ in islice(indexed, INDEXED_KEYS_MAX + 1)]
        if len(keys) > INDEXED_KEYS_MAX:
            return table.back_from(revision, ordinal)
        rows_by_key = [table.of_key_back_from(key, revision, ordinal) for key in keys]
        return merge(*rows_by_key, key=_page_order)

    def _items_at(self, keys: KeyRange, revision: int) -> Iterator[tuple[bytes, Record | None]]:
        # Of a key's entries, the one with the lowest rank has its record.
        retained = (
            (key, _UNCHANGED, None) if row is None else (key, _CHANGED, row.previous)
            for key, row in self._table.firsts_after(keys, revision)
        )
        stored = ((key, _STORED, now) for key, now in self._store.items_at(keys, self.revision))
        last = None
        for key, _, record in merge(retained, stored):
            if key != last:
                last = key
                yield key, record

    def _record_before(self, key: bytes, row: RetainedChange | None) -> Record | None:
        """Return the record that ``row`` replaced, or without a row the key's stored record."""
        return self._store.get_at(key, self.revision) if row is None else row.previous


def _page_order(row: RetainedChange) -> tuple[int, int]:
    return -row.revision, row.ordinal


def choose_source(
    keys: KeyRange,
    store: StoreReads,
    revision: int,
    attributions: Attributions,
    retention: Retention,
) -> HistorySource:
    """Return the source that reaches furthest back for all of ``keys``, as of ``revision``."""
    table = retention.containing(keys)
    if table is not None and table.start.revision < store.compacted_revision:
        return TableSource(store, revision, keys, table)
    return WindowSource(store, revision, keys, attributions)


def source_of_changeset(
    changeset: int,
    store: StoreReads,
    revision: int,
    attributions: Attributions,
    retention: Retention,
) -> HistorySource:
    """Return a source that has the start of a changeset, or else the window."""
    table = retention.holding(changeset) if changeset <= store.compacted_revision else None
    if table is None:
        return WindowSource(store, revision, EVERYTHING, attributions)
    return TableSource(store, revision, prefix_range(table.declaration.prefix), table)
