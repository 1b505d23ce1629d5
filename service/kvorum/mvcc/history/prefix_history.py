"""The retained history of one declared prefix (format level 10).

A history has a *start*, and one row for every change of its prefix after that revision. Limits,
erasure and restores only move the start, so the history never has a hole.

A row holds the record that its change replaced. The record that it wrote is held by the key's next
row or, if there is none, by the store::

    rows of one key     (7, None)   (9, "a")   (12, "b")      store: "c"
    state at revision   6: absent   7, 8: "a"  9 to 11: "b"   from 12: "c"

Each row also has the running totals of bytes and digests before it, so moving the start is cheap
however much it discards. :meth:`PrefixHistory.sweep` frees the memory later. Until then, dropped
rows stay in the index, where no read at or after the start can find them.
"""

from bisect import bisect_left, bisect_right
from collections import deque
from collections.abc import Iterator
from itertools import groupby
from operator import attrgetter
from typing import Final
from zlib import crc32

from msgspec import msgpack
from msgspec.structs import replace

from kvorum.mvcc.hashing import PRIME, combine, retained_digest
from kvorum.mvcc.history.attribution import Attributions
from kvorum.mvcc.history.changesets import UNLABELLED, Labels, PartialChangesets
from kvorum.mvcc.history.event_history import event_bytes
from kvorum.mvcc.history.rows import KeyIndex, RowQueue
from kvorum.mvcc.history.structs import Discards, PrefixHistoryView, RetainedChange
from kvorum.mvcc.types import (
    Attribution,
    Event,
    KeyRange,
    Record,
    RetentionDeclaration,
    Start,
    StartReason,
)

FREED_AT_ONCE: Final = 8
"""Up to this many dropped rows are freed at once, which costs less than a later sweep."""

_revision_of: Final = attrgetter("revision")
_ordinal_of: Final = attrgetter("ordinal")
_time_of: Final = attrgetter("time_ms")
_BUDGET: Final = StartReason.BUDGET  # Cached, because enum member lookup is slow.
_NO_DISCARDS: Final = Discards()


def _checksum(value: object) -> int:
    return crc32(msgpack.encode(value))


def _start_after(row: RetainedChange, reason: StartReason) -> Start:
    attribution = row.attribution
    unix_ms = 0 if attribution is None else attribution.unix_ms
    return Start(row.revision, row.time_ms, unix_ms, reason)


def start_digest(start: Start) -> int:
    return _checksum(start)


def is_within(inner: KeyRange, outer: KeyRange) -> bool:
    """Return whether ``outer`` contains all keys of ``inner``."""
    ends_within = outer.end is None or (inner.end is not None and inner.end <= outer.end)
    return outer.start <= inner.start and ends_within


class PrefixHistory:
    """The changes of one prefix after ``start``, in order, with an index by key and revision.

    ``labels`` and ``partial`` describe the changesets of those changes. ``size_bytes`` is the size
    of the rows, which cost what their events cost in the store's history.
    """

    __slots__ = (
        "_declaration_check",
        "_digest",
        "_dropped",
        "_index",
        "_rows",
        "_size",
        "_start_check",
        "declaration",
        "labels",
        "newest_revision",
        "partial",
        "size_bytes",
        "start",
    )

    def __init__(self, declaration: RetentionDeclaration, start: Start) -> None:
        self._rows = RowQueue()
        self._index = KeyIndex()
        self._dropped: deque[list[RetainedChange]] = deque()
        self._size = 0  # running totals, including dropped rows
        self._digest = 0  # It is reduced modulo PRIME only when it is read.
        self.size_bytes = 0
        self.newest_revision = 0  # the revision of the last row that was added
        self.labels = Labels()
        self.partial = PartialChangesets()
        self.set_limits(declaration)
        self._set_start(start)

    def __len__(self) -> int:
        return len(self._rows)

    @property
    def digest(self) -> int:
        """The hash of the declaration, the start, the rows and their changesets."""
        digest = combine(_checksum((self.declaration, self.start)), self._rows_digest())
        return digest ^ combine(self.labels.digest(self.start.revision), self.partial.digest)

    @property
    def has_intact_head(self) -> bool:
        """Whether the declaration and the start still have the hash with which they were set."""
        is_intact = _checksum(self.declaration) == self._declaration_check
        return is_intact and hash(self.start) == self._start_check

    @property
    def expiry_ms(self) -> int | None:
        """The log time after which the oldest row is too old, or None for never."""
        age_s_max = self.declaration.age_s_max
        return self._rows[0].time_ms + age_s_max * 1000 if age_s_max and self._rows else None

    @property
    def oldest_ms(self) -> int | None:
        """The log time of the oldest row, if there is one."""
        return self._rows[0].time_ms if self._rows else None

    @property
    def needs_sweep(self) -> bool:
        return bool(self._dropped)

    def view(self) -> PrefixHistoryView:
        return PrefixHistoryView(
            self.declaration,
            self.start,
            self._rows.view(),
            self._rows_digest(),
            self.labels.view(self.start.revision),
            self.partial.view(),
        )

    def copy(self) -> PrefixHistory:
        """Return an equal history that shares only the records with this one."""
        view, other = self.view(), PrefixHistory(self.declaration, self.start)
        for row in view.rows:
            position = row.revision, row.ordinal
            other.add(
                row.key,
                row.previous,
                position,
                row.time_ms,
                row.attribution,
                message_bytes=row.message_bytes,
            )
        for revision, label in view.labels.rows:
            other.labels.add(revision, label)
        for changeset in view.partial.numbers:
            other.partial.add(changeset)
        other.partial.until = view.partial.until
        return other

    def _rows_digest(self) -> int:
        return (self._digest - self._rows[0].digest_before) % PRIME if self._rows else 0

    # --- Reading --------------------------------------------------------------------------

    def first_after(self, key: bytes, revision: int) -> RetainedChange | None:
        """Return the first change of ``key`` after a revision that is not before the start."""
        rows = self._index.rows_of(key)
        position = bisect_right(rows, revision, key=_revision_of)
        return rows[position] if position < len(rows) else None

    def first_of(self, revision: int) -> RetainedChange | None:
        """Return the first row of a revision, if it has any."""
        rows, count = self._rows, self._rows.count_below(_revision_of, revision)
        return rows[count] if count < len(rows) and rows[count].revision == revision else None

    def next_of_key(self, row: RetainedChange) -> RetainedChange | None:
        """Return the change of the same key that follows ``row``."""
        rows = self._index.rows_of(row.key)
        position = bisect_right(rows, row)
        return rows[position] if position < len(rows) else None

    def of_key(self, key: bytes, before: int | None = None) -> Iterator[RetainedChange]:
        """Iterate over the changes of ``key`` before a revision, or all of them, newest first."""
        rows = self._index.rows_of(key)
        first = bisect_right(rows, self.start.revision, key=_revision_of)
        end = len(rows) if before is None else bisect_left(rows, before, key=_revision_of)
        return map(rows.__getitem__, reversed(range(first, end)))

    def firsts_after(
        self, keys: KeyRange, revision: int
    ) -> Iterator[tuple[bytes, RetainedChange | None]]:
        """Yield each key of a range that is in the index, with its :meth:`first_after`."""
        key = self._index.key_from(keys.start)
        while key is not None and key in keys:
            yield key, self.first_after(key, revision)
            key = self._index.key_from(key + b"\0")

    def back_from(self, revision: int, ordinal: int) -> Iterator[RetainedChange]:
        """Yield the rows of ``revision`` from position ``ordinal``, then those of earlier ones."""
        rows = self._rows
        end = self._rows.count_below(_revision_of, revision + 1)
        while end:
            last = rows[end - 1]
            # A revision has at most as many rows as events, which keeps this search short.
            lowest = max(0, end - 1 - last.ordinal)
            first = rows.search(_revision_of, last.revision, lowest, end - 1)
            skipped = first
            if last.revision == revision:
                skipped = rows.search(_ordinal_of, ordinal, first, end)
            for position in range(skipped, end):
                yield rows[position]
            end = first

    def of_key_back_from(self, key: bytes, revision: int, ordinal: int) -> Iterator[RetainedChange]:
        """Yield the rows of :meth:`back_from` that have ``key``, without reading any others."""
        for _, same_revision in groupby(self.of_key(key, revision + 1), _revision_of):
            for row in sorted(same_revision, key=_ordinal_of):
                if row.revision < revision or row.ordinal >= ordinal:
                    yield row

    def until(self, revision: int) -> Discards:
        """Return the rows up to and including a revision."""
        count = self._rows.count_below(_revision_of, revision + 1)
        if not count:
            return _NO_DISCARDS
        size_after = self._rows[count].size_before if count < len(self._rows) else self._size
        return Discards(count, size_after - self._rows[0].size_before, self._rows[count - 1])

    def beyond_budget(self, bytes_max: int) -> Discards:
        """Return the fewest oldest whole revisions without which the rest fit in ``bytes_max``."""
        if self.size_bytes <= bytes_max:
            return _NO_DISCARDS
        return self.until(self._rows.oldest_revisions(self._size - bytes_max)[1].revision)

    def beyond_age(self, age_s_max: int, now_ms: int) -> Discards:
        """Return the rows that are older than ``age_s_max`` in log time. 0 means no limit."""
        if not age_s_max:
            return _NO_DISCARDS
        count = self._rows.count_below(_time_of, now_ms - age_s_max * 1000)
        return self.until(self._rows[count - 1].revision) if count else _NO_DISCARDS

    def until_last_change_of(self, key: bytes) -> Discards:
        """Return the rows up to the last revision that changed ``key``."""
        last = next(self.of_key(key), None)
        return _NO_DISCARDS if last is None else self.until(last.revision)

    # --- Writing --------------------------------------------------------------------------

    def add(
        self,
        key: bytes,
        previous: Record | None,
        position: tuple[int, int],
        time_ms: int,
        attribution: Attribution | None,
        *,
        message_bytes: int = 0,
    ) -> int:
        """Append a change that replaced ``previous``, and return its size.

        ``position`` is its revision and ordinal.
        """
        (revision, ordinal), size, digest = position, self._size, self._digest
        row = RetainedChange(
            key, revision, ordinal, previous, time_ms, attribution, message_bytes, size, digest
        )
        self.newest_revision = revision
        self._rows.append(row)
        self._index.add(row)
        size_bytes = event_bytes(key, previous) + message_bytes
        self._size += size_bytes
        self.size_bytes += size_bytes
        self._digest += retained_digest(
            key, previous, (revision, ordinal, time_ms), attribution, message_bytes
        )
        return size_bytes

    def add_event(
        self, event: Event, ordinal: int, time_ms: int, attributions: Attributions
    ) -> int:
        """Append an event with its revision's author and label, and return its size."""
        revision, message_bytes = event.revision, 0
        if revision != self.newest_revision:
            label = attributions.labels.find(revision)
            if label is not UNLABELLED:
                self.labels.add(revision, label)
                message_bytes = attributions.message_bytes(revision)
        position, attribution = (revision, ordinal), attributions.find(revision)
        return self.add(
            event.key, event.previous, position, time_ms, attribution, message_bytes=message_bytes
        )

    def mark_partial(self, changeset: int) -> None:
        """Record that a changeset has also written outside of the prefix."""
        if changeset > self.start.revision:
            self.partial.add(changeset)

    def set_limits(self, declaration: RetentionDeclaration) -> None:
        """Replace the declaration. The caller must then drop what exceeds its limits."""
        self.declaration = declaration
        self._declaration_check = _checksum(declaration)

    def fill_in_start_time(self, unix_ms: int) -> None:
        """Give the start a time at which the history is known to be complete, if it has none."""
        if unix_ms and not self.start.unix_ms:
            self._set_start(replace(self.start, unix_ms=unix_ms))

    def drop(self, discards: Discards, reason: StartReason) -> None:
        """Move the start past ``discards``, if there are any."""
        if discards.last is not None:
            self._cut(discards.changes, _start_after(discards.last, reason))

    def shorten(self, bytes_max: int) -> None:
        """Drop what :meth:`beyond_budget` returns. A full history does this for each new row."""
        if self.size_bytes <= bytes_max:
            return
        count, last = self._rows.oldest_revisions(self._size - bytes_max)
        self._cut(count, _start_after(last, _BUDGET))

    def move_start(self, start: Start) -> None:
        """Move the start to a later one."""
        self._cut(self._rows.count_below(_revision_of, start.revision + 1), start)

    def _cut(self, count: int, start: Start) -> None:
        """Drop the first ``count`` rows, which are those up to ``start``."""
        oldest = start.revision
        if count > FREED_AT_ONCE or self._dropped:
            self._dropped.extend(self._rows.take_first(count))
        elif count:
            for _ in range(count):
                self._index.remove_oldest(self._rows.pop_first().key)
            self.labels.trim(oldest)
        first = self._rows.first
        self.size_bytes = 0 if first is None else self._size - first.size_before
        self._set_start(start)
        self.partial.drop(oldest)

    def drop_all(self) -> None:
        """Leave all rows to :meth:`sweep`. The history must not be read afterwards."""
        self._dropped.extend(self._rows.take_first(len(self._rows)))
        self.size_bytes = 0

    def sweep(self) -> int:
        """Free one chunk of dropped rows, and return their number. This changes no result."""
        rows = self._dropped.popleft()
        for row in rows:
            self._index.remove_oldest(row.key)
        self.labels.trim(rows[-1].revision)
        return len(rows)

    def _set_start(self, start: Start) -> None:
        self.start = start
        self._start_check = hash(start)  # A full history gets here too often for a checksum.


def digest_of(row: RetainedChange) -> int:
    """Return a row's contribution to the hash of its history."""
    position = row.revision, row.ordinal, row.time_ms
    return retained_digest(row.key, row.previous, position, row.attribution, row.message_bytes)


class Sweeper:
    """Frees the rows that histories have dropped, a few at a time. This changes no result."""

    __slots__ = ("_histories", "has_work")

    def __init__(self) -> None:
        self._histories: dict[PrefixHistory, None] = {}  # including removed ones
        self.has_work = False

    def note(self, history: PrefixHistory) -> None:
        """Remember a history if it has dropped rows."""
        if history.needs_sweep:
            self._histories[history] = None
            self.has_work = True

    def sweep(self, count: int) -> None:
        """Free about ``count`` dropped rows."""
        while count > 0 and self._histories:
            history = self._histories.popitem()[0]
            count -= history.sweep()
            self.note(history)
        self.has_work = bool(self._histories)

    def drain(self) -> Iterator[None]:
        """Free all dropped rows, yielding after each chunk."""
        while self._histories:
            self.sweep(1)
            yield
