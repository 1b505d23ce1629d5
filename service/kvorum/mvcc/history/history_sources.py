"""The sources from which the history of a selection of keys can be read.

There are three: the store's shared history, the retained history of a declared prefix that contains
the whole selection, and the shared history continued by the histories of the selection's folders.
:func:`choose_source` takes the one that reaches furthest back. They agree where they overlap, so a
position in one is valid in the others. A source has one start for all of its keys, because a
selection whose parts have different starts could only be rolled back in part.

A changeset is read from one source too: from the shared history if that has its start, and
otherwise from another. A retained history has all of it only if it wrote nothing outside of the
prefix.

A paused log entry has revisions without rows or authors. All sources therefore show the state after
the last complete entry, whose revisions the shared history keeps until the next one is complete.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Sequence
from heapq import merge
from itertools import chain, groupby, islice
from typing import Final, Protocol

from msgspec import Struct
from msgspec.structs import replace

from kvorum.mvcc.folders import folder_of
from kvorum.mvcc.history.attribution import Attributions
from kvorum.mvcc.history.changesets import UNLABELLED
from kvorum.mvcc.history.folder_histories import FolderHistories
from kvorum.mvcc.history.folder_history import FolderHistory
from kvorum.mvcc.history.prefix_history import PrefixHistory, is_within
from kvorum.mvcc.history.retention import Retention
from kvorum.mvcc.history.structs import RetainedChange
from kvorum.mvcc.keys.store import STEPS_MAX, StoreReads, check_readable
from kvorum.mvcc.types import (
    Attribution,
    Change,
    Event,
    KeyRange,
    Label,
    RangePage,
    Record,
    Start,
    prefix_range,
    single_key,
)

EXAMINED_MAX: Final = 5000
"""The changes that one page examines, which blocks for some milliseconds."""
EXAMINED_KEYS_MAX: Final = 2000
"""The same for the keys of a past state, each of which takes several lookups."""
INDEXED_KEYS_MAX: Final = 256
"""The most selected keys of a history that a page looks up one by one, instead of scanning."""
_CHAIN_STEP: Final = 256
"""The changes of a key that are read from the shared history at a time."""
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


class PageFilter(Protocol):
    """Decides which changes of the selected keys a page lists, and when its time is up."""

    def matches(self, past: PastEvent) -> bool: ...
    def is_due(self) -> bool: ...


def _page_of(
    changes: Iterator[_Examined], limits: PageLimits, store: StoreReads, wanted: PageFilter | None
) -> ChangesPage:
    events: list[PastEvent] = []
    size_bytes = 0
    steps_max = store.history_steps + STEPS_MAX
    for examined, (position, past) in enumerate(changes):
        if examined == EXAMINED_MAX or (examined and store.history_steps > steps_max):
            return ChangesPage(events, position)
        if examined and wanted is not None and wanted.is_due():
            return ChangesPage(events, position)
        if past is not None and (wanted is None or wanted.matches(past)):
            if len(events) == limits.count or size_bytes >= limits.size_bytes:
                return ChangesPage(events, position)
            events.append(past)
            event = past.event
            size_bytes += limits.size_of(event.key, event.previous)
            size_bytes += limits.size_of(event.key, event.record)
    return ChangesPage(events, None)


class SourceLabels(Protocol):
    """The changesets of a source's revisions; see :class:`~.changesets.Labels`."""

    def find(self, revision: int) -> Label: ...
    def revisions_of(self, changeset: int, oldest: int, newest: int) -> Iterator[int]: ...


class HistorySource(ABC):
    """The changes of ``keys`` after ``oldest_revision``, up to ``revision``. Do not keep it.

    The history is complete from the Unix time ``oldest_unix_ms`` on, which is 0 if it is unknown.
    Reads raise ``Compacted`` or ``FutureRevision`` for a revision outside of that span.
    """

    oldest_revision: int
    oldest_unix_ms: int
    labels: SourceLabels

    def __init__(self, store: StoreReads, revision: int, keys: KeyRange) -> None:
        self.store = store
        self.revision = revision
        self.keys = keys

    def changes_of_key(self, before: int, limit: int) -> list[Change]:
        """Return the changes of the one selected key before a revision (0 for all), newest first.

        The last one may be older than the history, in which case only its record is known.
        """
        before = before or self.revision + 1
        check_readable(before - 1, self.oldest_revision, self.revision)
        return self._changes_of_key(self.keys.start, before, limit)

    def changes(
        self, revision: int, ordinal: int, limits: PageLimits, wanted: PageFilter | None = None
    ) -> ChangesPage:
        """Return a page of changes, back from ``ordinal`` in ``revision`` (0: the newest one)."""
        revision = revision or self.revision
        check_readable(revision, 0, self.revision)
        return _page_of(self.back_from(revision, ordinal), limits, self.store, wanted)

    def changes_in(
        self,
        changeset: int,
        position: tuple[int, int],
        limits: PageLimits,
        is_selected: Callable[[bytes], bool],
        wanted: PageFilter | None = None,
    ) -> ChangesPage:
        """Like :meth:`changes`, but read only the revisions of a changeset, and only some keys."""
        revision = position[0] or self.revision
        check_readable(revision, 0, self.revision)
        changes = self._back_in(changeset, revision, position[1], is_selected)
        return _page_of(changes, limits, self.store, wanted)

    def _back_in(
        self, changeset: int, newest: int, ordinal: int, is_selected: Callable[[bytes], bool]
    ) -> Iterator[_Examined]:
        for revision in self.labels.revisions_of(changeset, self.oldest_revision, newest):
            for position, past in self.back_from(revision, ordinal if revision == newest else 0):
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
        first_step = self.store.history_steps
        for examined, (key, record) in enumerate(self._items_at(rest, revision), 1):
            if record is not None:
                if len(items) == limits.count or size_bytes >= limits.size_bytes:
                    return RangePage(revision, tuple(items), more=True, last=last)
                items.append((key, record))
                size_bytes += limits.size_of(key, record)
            last = key
            if examined + self.store.history_steps - first_step >= EXAMINED_KEYS_MAX:
                return RangePage(revision, tuple(items), more=True, last=last)
        return RangePage(revision, tuple(items), more=False)

    @abstractmethod
    def _changes_of_key(self, key: bytes, before: int, limit: int) -> list[Change]: ...

    @abstractmethod
    def back_from(self, revision: int, ordinal: int) -> Iterator[_Examined]:
        """Yield the changes that :meth:`changes` examines, without its limits and checks."""

    @abstractmethod
    def _items_at(self, keys: KeyRange, revision: int) -> Iterator[tuple[bytes, Record | None]]:
        """Yield each key that may have existed at ``revision``, with its record at that time."""


class SharedSource(HistorySource):
    """The store's shared history."""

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
            for change in self.store.changes(key, before, limit)
        ]

    def back_from(self, revision: int, ordinal: int) -> Iterator[_Examined]:
        store, keys = self.store, self.keys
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
            for event in self.store.events_back_from(changed, first_ordinal):
                if event.revision != changed:
                    break
                yield event

    def _revisions_of(self, key: bytes, before: int) -> Iterator[int]:
        """Yield the uncompacted revisions before ``before`` that changed a key, newest first."""
        while before - 1 > self.oldest_revision:
            changes = self.store.changes(key, before, _CHAIN_STEP)
            for change in changes:
                if change.revision > self.oldest_revision:
                    yield change.revision
            if len(changes) < _CHAIN_STEP:
                return
            before = changes[-1].revision

    def _items_at(self, keys: KeyRange, revision: int) -> Iterator[tuple[bytes, Record | None]]:
        return self.store.items_at(keys, revision)


class PrefixSource(HistorySource):
    """One prefix's history, filtered by the selection. It has all changes up to ``revision``."""

    def __init__(
        self, store: StoreReads, revision: int, keys: KeyRange, history: PrefixHistory
    ) -> None:
        super().__init__(store, revision, keys)
        self._history = history
        self.oldest_revision = history.start.revision
        self.oldest_unix_ms = history.start.unix_ms
        self.labels = history.labels

    def has_all_of(self, changeset: int) -> bool:
        return (
            self._history.first_of(changeset) is not None and changeset not in self._history.partial
        )

    def _changes_of_key(self, key: bytes, before: int, limit: int) -> list[Change]:
        return list(islice(self._walk_back(key, before), limit))

    def _walk_back(self, key: bytes, before: int) -> Iterator[Change]:
        record = self._record_before(key, self._history.first_after(key, before - 1))
        revision = before
        for row in self._history.of_key(key, before):
            if row.revision != revision:  # A revision can change a key more than once.
                revision = row.revision
                yield Change(revision, record, row.time_ms, row.attribution)
            record = row.previous
        if record is not None:
            yield Change(record.mod_revision, record, None)

    def back_from(self, revision: int, ordinal: int) -> Iterator[_Examined]:
        history, keys = self._history, self.keys
        for row in self._rows_back_from(revision, ordinal):
            past = None
            if row.key in keys:
                record = self._record_before(row.key, history.next_of_key(row))
                event = Event(row.revision, row.key, record, row.previous)
                past = PastEvent(event, row.time_ms, row.attribution)
            yield (row.revision, row.ordinal), past

    def _rows_back_from(self, revision: int, ordinal: int) -> Iterator[RetainedChange]:
        """Iterate over the rows back from a position. With few selected keys, skip all others."""
        history = self._history
        if is_within(prefix_range(history.declaration.prefix), self.keys):  # Nothing is skipped.
            return history.back_from(revision, ordinal)
        indexed = history.firsts_after(self.keys, self.oldest_revision)
        keys = [key for key, _ in islice(indexed, INDEXED_KEYS_MAX + 1)]
        if len(keys) > INDEXED_KEYS_MAX:
            return history.back_from(revision, ordinal)
        rows_by_key = [history.of_key_back_from(key, revision, ordinal) for key in keys]
        return merge(*rows_by_key, key=_page_order)

    def _items_at(self, keys: KeyRange, revision: int) -> Iterator[tuple[bytes, Record | None]]:
        return _items_before(self.store, self.revision, [self._history], keys, revision)

    def _record_before(self, key: bytes, row: RetainedChange | None) -> Record | None:
        """Return the record that ``row`` replaced, or without a row the key's stored record."""
        return self.store.get_at(key, self.revision) if row is None else row.previous


def _page_order(row: RetainedChange) -> tuple[int, int]:
    return -row.revision, row.ordinal


def _items_before(
    store: StoreReads, end: int, histories: Sequence[PrefixHistory], keys: KeyRange, revision: int
) -> Iterator[tuple[bytes, Record | None]]:
    """Yield the items at ``revision``, from the store at ``end`` and the histories' later rows."""
    # Of a key's entries, the one with the lowest rank has its record.
    retained = [
        (
            (key, _UNCHANGED, None) if row is None else (key, _CHANGED, row.previous)
            for key, row in history.firsts_after(keys, revision)
        )
        for history in histories
    ]
    stored = ((key, _STORED, record) for key, record in store.items_at(keys, end))
    last = None
    for key, _, record in merge(*retained, stored):
        if key != last:
            last = key
            yield key, record


class _JoinedLabels:
    """The labels of the shared history after the revision ``boundary``, and of folders up to it."""

    def __init__(
        self, shared: SourceLabels, boundary: int, histories: Sequence[FolderHistory]
    ) -> None:
        self._shared = shared
        self._boundary = boundary
        self._histories = histories

    def find(self, revision: int) -> Label:
        if revision > self._boundary:
            return self._shared.find(revision)
        labels = (t.labels.find(revision) for t in self._histories if revision > t.start.revision)
        return next((label for label in labels if label != UNLABELLED), UNLABELLED)

    def revisions_of(self, changeset: int, oldest: int, newest: int) -> Iterator[int]:
        boundary = self._boundary
        yield from self._shared.revisions_of(changeset, max(oldest, boundary), newest)
        older = [
            history.labels.revisions_of(
                changeset, max(oldest, history.start.revision), min(newest, boundary)
            )
            for history in self._histories
        ]
        for revision, _ in groupby(merge(*older, reverse=True)):
            yield revision


class FolderSource(HistorySource):
    """The shared history, continued back to ``start`` by the histories of some folders."""

    def __init__(
        self, shared: SharedSource, start: Start, histories: Sequence[FolderHistory], whole: int = 0
    ) -> None:
        """``whole`` is a changeset of which these histories lack nothing."""
        store, boundary = shared.store, shared.oldest_revision
        super().__init__(store, shared.revision, shared.keys)
        self._shared = shared
        self._histories = histories
        self._older = {t.folder: PrefixSource(store, boundary, self.keys, t) for t in histories}
        self._whole = whole
        self.oldest_revision = start.revision
        self.oldest_unix_ms = start.unix_ms
        self.labels = _JoinedLabels(shared.labels, boundary, histories)

    def has_all_of(self, changeset: int) -> bool:
        return changeset == self._whole or self._shared.has_all_of(changeset)

    def _changes_of_key(self, key: bytes, before: int, limit: int) -> list[Change]:
        boundary = self._shared.oldest_revision
        older = self._older.get(folder_of(key))
        if older is None:  # The key has not changed between the start and the boundary.
            return self._shared.changes_of_key(max(before, boundary + 1), limit)
        newer = self._shared.changes_of_key(before, limit) if before > boundary else []
        newer = [change for change in newer if change.revision > boundary]
        return newer + older.changes_of_key(min(before, boundary + 1), limit - len(newer))

    def back_from(self, revision: int, ordinal: int) -> Iterator[_Examined]:
        boundary = self._shared.oldest_revision
        if revision > boundary:
            yield from self._shared.back_from(revision, ordinal)
            revision, ordinal = boundary, 0
        older = [source.back_from(revision, ordinal) for source in self._older.values()]
        for examined in merge(*older, key=_examined_order):
            if examined[0][0] <= self.oldest_revision:
                return
            yield examined

    def _items_at(self, keys: KeyRange, revision: int) -> Iterator[tuple[bytes, Record | None]]:
        boundary = self._shared.oldest_revision
        if revision >= boundary:
            return self.store.items_at(keys, revision)
        return _items_before(self.store, boundary, self._histories, keys, revision)


def _examined_order(examined: _Examined) -> tuple[int, int]:
    revision, ordinal = examined[0]
    return -revision, ordinal


def choose_source(
    shared: SharedSource, retention: Retention, folders: FolderHistories
) -> HistorySource:
    """Return the source that reaches furthest back for all keys that ``shared`` selects."""
    source: HistorySource = shared
    start, histories = folders.covering(shared.keys)
    if start is not None and start.revision < shared.oldest_revision:
        source = FolderSource(shared, start, histories)
    history = retention.containing(shared.keys)
    if history is not None and history.start.revision < source.oldest_revision:
        return PrefixSource(shared.store, shared.revision, shared.keys, history)
    return source


def source_of_changeset(
    changeset: int, shared: SharedSource, retention: Retention, folders: FolderHistories
) -> HistorySource:
    """Return a source that has all of a changeset, or else its start, or else ``shared``.

    ``shared`` must select all keys.
    """
    if shared.has_all_of(changeset):
        return shared
    sources: list[HistorySource] = []
    if (history := retention.holding(changeset)) is not None:
        keys = prefix_range(history.declaration.prefix)
        sources.append(PrefixSource(shared.store, shared.revision, keys, history))
    if (first := folders.with_start_of(changeset)) is not None:
        sources.append(_folder_source_of(changeset, shared, first, folders))
    whole = (source for source in sources if source.has_all_of(changeset))
    return next(chain(whole, sources), shared)


def _folder_source_of(
    changeset: int, shared: SharedSource, first: FolderHistory, folders: FolderHistories
) -> FolderSource:
    """Join the history in which a changeset starts with the others that have writes of it."""
    histories, missing = [first], first.started.outside_writes_of(changeset)
    if missing:
        for history in folders.in_order():
            if history is not first and (writes := history.writes_of(changeset, shared.revision)):
                histories.append(history)
                missing -= writes
    return FolderSource(shared, first.start, histories, whole=0 if missing else changeset)
