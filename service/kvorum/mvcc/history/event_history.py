"""The MVCC history: the events of each revision since the last compaction.

Every revision has at least one event, except revision 1 of some stores. A key's past value is found
by walking backward: each event holds the record it replaced, and that record names the revision
that wrote it.

Revisions are stored in segments, each with the running totals of bytes and digests before it. The
size or digest of any window is then a difference of two totals, so compaction is cheap however much
it discards. :meth:`EventHistory.sweep` frees the memory later, a few segments at a time, so that
the event loop never stalls.
"""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, MutableSequence, Sequence
from itertools import accumulate, chain, islice, repeat
from operator import add, attrgetter, itemgetter, methodcaller, mul
from typing import Final, cast

from kvorum.mvcc.hashing import PRIME, event_factor, event_factors, revision_factors
from kvorum.mvcc.ordered import OrderedKeys
from kvorum.mvcc.types import Change, Event, KeyRange, Record

FEW_EVENTS: Final = 16
"""The number of a revision's events that are searched linearly before an index is built."""

type Entry = Event | list[Event]
"""The events of one revision: a single event, or a list if there are several or none."""
_key_of: Final = attrgetter("key")
_tombstone_of: Final = attrgetter("key", "revision")
_value_of: Final = attrgetter("value")
_first: Final = itemgetter(0)


class Segment:
    """The events of consecutive revisions from ``start``.

    It is append-only, so frozen views can share it. For each revision, ``times`` holds the log
    time, and ``sizes`` and ``digests`` hold the totals of all earlier revisions. ``deleted`` lists
    the delete events. ``links`` maps a revision and a key that it created to the revision of the
    key's previous deletion, if known.
    """

    __slots__ = (
        "_indexes",
        "deleted",
        "digests",
        "entries",
        "event_count",
        "links",
        "sizes",
        "start",
        "times",
    )

    def __init__(self, start: int) -> None:
        self.start = start
        self.entries: MutableSequence[Entry] = []
        self.times: MutableSequence[int] = []
        self.sizes: MutableSequence[int] = []
        self.digests: MutableSequence[int] = []
        self.deleted: list[Event] = []
        self.links: dict[tuple[int, bytes], int] = {}
        self.event_count = 0  # set by complete()
        self._indexes: dict[int, tuple[int, dict[bytes, Event]]] = {}

    def add_revision(self, entry: Entry, time_ms: int, size_bytes: int, digest: int) -> None:
        """Append one revision's events to this history segment.

        ``size_bytes`` and ``digest`` are the history's totals before that revision.
        """
        self.entries.append(entry)
        self.times.append(time_ms)
        self.sizes.append(size_bytes)
        self.digests.append(digest)

    def add_more(self, event: Event) -> int:
        """Append an event to the last revision and return its position there."""
        last = self.entries[-1]
        if isinstance(last, Event):
            self.entries[-1] = [last, event]
            return 1
        last.append(event)
        return len(last) - 1

    def add_deletions(self, events: list[Event]) -> int:
        """Append delete events to the last revision, and return the first one's position there."""
        last = self.entries[-1]
        if isinstance(last, Event):
            last = self.entries[-1] = [last]
        ordinal = len(last)
        last += events
        self.deleted += events
        return ordinal

    def complete(self) -> None:
        """Convert a full segment's lists to tuples and arrays, to reduce garbage collection."""
        self.event_count = sum(
            1 if isinstance(entry, Event) else len(entry) for entry in self.entries
        )
        self.entries = cast("MutableSequence[Entry]", tuple(self.entries))
        self.digests = cast("MutableSequence[int]", tuple(self.digests))
        self.times = array("Q", self.times)
        self.sizes = array("Q", self.sizes)

    def find(self, key: bytes, revision: int) -> Event:
        """Return the first event of ``key`` at a revision, which must have changed that key."""
        entry = self.entries[revision - self.start]
        if isinstance(entry, Event):
            return entry
        for event in islice(entry, FEW_EVENTS):
            if event.key == key:
                return event
        # A large revision usually deletes one range or lease in key order, and needs no index.
        event = entry[bisect_left(entry, key, 0, len(entry) - 1, key=_key_of)]
        if event.key == key and event.previous and event.previous.mod_revision < revision:
            return event
        length, index = self._indexes.get(revision, (0, {}))
        for event in entry[length:]:  # The revision may still be growing.
            index.setdefault(event.key, event)
        self._indexes[revision] = len(entry), index
        return index[key]

    def before(self, key: bytes, revision: int) -> tuple[Record | None, int]:
        """Return the record that ``key`` had before ``revision``, and the revision that set it."""
        record = self.find(key, revision).previous
        if record is None:
            return None, self.links.get((revision, key), 0)
        return record, record.mod_revision

    def events(self, after: int, end: int) -> Iterator[tuple[Event, int]]:
        """Yield the events and log times of revisions strictly between ``after`` and ``end``."""
        part = slice(max(0, after + 1 - self.start), max(0, end - self.start))
        for entry, time_ms in zip(self.entries[part], self.times[part], strict=True):
            if isinstance(entry, Event):
                yield entry, time_ms
            else:
                for event in entry:
                    yield event, time_ms


class Tombstones:
    """The revision at which each key was deleted, if it has not been re-created.

    They are kept as sorted pairs. A dict would find a key sooner, but would cost a large delete two
    cache misses per key.
    """

    __slots__ = ("_pairs",)

    def __init__(self) -> None:
        self._pairs: OrderedKeys[tuple[bytes, int]] = OrderedKeys()

    def __len__(self) -> int:
        return len(self._pairs)

    def find(self, key: bytes) -> int:
        """Return the revision that deleted ``key``, or 0."""
        pair = self._pairs.ceiling((key, 0))
        return pair[1] if pair is not None and pair[0] == key else 0

    def keys_in(self, keys: KeyRange, *, reverse: bool) -> Iterator[bytes]:
        """Iterate over the deleted keys of a range."""
        end = None if keys.end is None else (keys.end, 0)
        return map(_first, self._pairs.between((keys.start, 0), end, reverse=reverse))

    def add(self, key: bytes, revision: int) -> None:
        """Record the deletion of a key that has no tombstone."""
        self._pairs.add((key, revision))

    def add_all(self, keys: Sequence[bytes], revision: int) -> None:
        """Record the deletion of sorted keys that have no tombstones."""
        self._pairs.add_sorted(list(zip(keys, repeat(revision))))

    def take(self, key: bytes) -> int:
        """Remove the tombstone of ``key`` and return its deletion revision, or 0 if it has none."""
        revision = self.find(key) if self._pairs else 0
        if revision:
            self._pairs.remove((key, revision))
        return revision

    def forget(self, deletes: Sequence[Event]) -> None:
        """Remove the tombstones of these events, but not those of later deletes of their keys."""
        pairs = list(map(_tombstone_of, deletes))
        if pairs and deletes[0].revision == deletes[-1].revision:  # Probably adjacent keys.
            self._pairs.discard_all(sorted(pairs))
        else:
            for pair in pairs:
                self._pairs.discard(pair)

    def drain(self) -> Iterator[None]:
        """Discard all tombstones in small steps, yielding after each to avoid a long pause."""
        return self._pairs.drain()


EVENT_BYTES: Final = 288
"""The approximate memory of an event, excluding its key and the value it replaced."""
SEGMENT_BYTES: Final = 1024 * EVENT_BYTES
"""The size at which a segment is full. A segment is freed as a whole."""
SWEEP_EVENTS: Final = 4096
"""The number of compacted events freed per sweep, unless new ones arrive faster."""
NOT_HELD: Final = 1 << 63
_STRIDE: Final = 64
"""The number of backward steps that ``record_at`` takes before it searches forward for a while."""


def event_bytes(key: bytes, previous: Record | None) -> int:
    """Return what a change of ``key`` that replaced ``previous`` costs in a history."""
    return EVENT_BYTES + len(key) + (0 if previous is None else len(previous.value))


class EventHistory:
    """The events of the revisions after ``compacted_revision``, up to ``newest``.

    The events after the revision ``held`` stay in memory for :meth:`read` even if they are
    compacted. That is not replicated.
    """

    __slots__ = (
        "_added",
        "_digest",
        "_first_digest",
        "_first_size",
        "_full_size",
        "_segments",
        "_size",
        "_starts",
        "_unswept",
        "compacted_revision",
        "held",
        "newest",
        "steps",
        "tombstones",
    )

    def __init__(self, *, compacted_revision: int = 0) -> None:
        self._segments = [Segment(compacted_revision + 1)]
        self._starts = [compacted_revision + 1]  # each segment's first revision
        self._size = self._first_size = 0  # running totals: overall, and of compacted events
        self._digest = self._first_digest = 0
        self._full_size = SEGMENT_BYTES  # the total at which the last segment is full
        self._added = 0  # events since the last sweep
        self.tombstones = Tombstones()
        self._unswept: list[Event] = []  # the remaining deletions of the last freed segment
        self.compacted_revision = self.newest = compacted_revision
        self.held = NOT_HELD
        self.steps = 0  # backward steps taken by all reads, to bound the work of each

    @property
    def size_bytes(self) -> int:
        """The size of all retained events (:func:`event_bytes`), and of their messages."""
        return self._size - self._first_size

    @property
    def digest(self) -> int:
        """The hash of all retained events, which is part of the state hash."""
        return (self._digest - self._first_digest) % PRIME

    @property
    def needs_sweep(self) -> bool:
        """Whether compacted events are waiting for :meth:`sweep` to free them."""
        if self._unswept:
            return True
        starts = self._starts
        return len(starts) > 1 and starts[1] <= min(self.compacted_revision, self.held) + 1

    def is_held(self, after: int) -> bool:
        """Return whether ``held`` has kept all events after this revision in memory."""
        return after >= max(self.held, self._starts[0] - 1)

    def time_ms(self, revision: int) -> int | None:
        """Return a revision's log time, or None if it is compacted or in the future."""
        if not self.compacted_revision < revision <= self.newest:
            return None
        segment = self._segment_of(revision)
        return segment.times[revision - segment.start]

    def add_empty_first_revision(self) -> None:
        """Add revision 1, with no events and log time 0."""
        assert not self.newest, "the first revision"
        self.newest = 1
        self._segments[-1].add_revision([], 0, 0, 0)

    def add(self, event: Event, time_ms: int, change: int) -> None:
        """Append a put or delete event to the history, at the newest revision or the next one.

        ``change`` is the amount by which the event changed the sum of all record digests.
        """
        revision, previous = event.revision, event.previous
        segment, ordinal = self._segments[-1], 0
        if revision == self.newest:
            ordinal = segment.add_more(event)
        else:
            segment = self._start_revision(revision, event, time_ms)
        self._added += 1
        self._digest += change * event_factor(revision, ordinal, time_ms)
        if previous is None:
            self._size += EVENT_BYTES + len(event.key)
            self._link(event.key, revision, segment)
        else:
            self._size += EVENT_BYTES + len(event.key) + len(previous.value)
            if event.record is None:
                segment.deleted.append(event)
                self.tombstones.add(event.key, revision)

    def add_all(self, events: list[Event], changes: Iterable[int], time_ms: int) -> None:
        """Append the events of several puts, which start at the next revision.

        Either each event has a revision of its own, or all share one. For each event, ``changes``
        has the number that :meth:`add` takes as ``change``.
        """
        first, newest = self.newest + 1, events[-1].revision
        assert events[0].revision == first, "a revision without a change"
        segment = self._segments[-1]
        if self._size >= self._full_size:
            segment = self._next_segment(first)
        self.newest = newest
        self._added += len(events)
        size, digest = self._size, self._digest
        is_shared = newest == first and len(events) > 1
        if is_shared:
            segment.add_revision(events, time_ms, size, digest)
            factors = revision_factors(first, len(events), time_ms)
        else:
            segment.entries += events
            segment.times.extend([time_ms] * len(events))
            factors = event_factors(first, len(events), time_ms)
        add_size, add_digest = segment.sizes.append, segment.digests.append
        for event, change, factor in zip(events, changes, factors, strict=True):
            if not is_shared:
                add_size(size)
                add_digest(digest)
            previous = event.previous
            size += EVENT_BYTES + len(event.key) + (len(previous.value) if previous else 0)
            digest += change * factor
        self._size, self._digest = size, digest
        if self.tombstones:
            for event in events:
                if event.previous is None:
                    self._link(event.key, event.revision, segment)

    def add_deletions(
        self,
        keys: Sequence[bytes],
        records: list[Record],
        digests: list[int],
        *,
        revision: int,
        time_ms: int,
    ) -> None:
        """Append the delete events of many keys, like :meth:`add` but faster.

        The lists have each key's last record, and that record's digest. The events do not
        raise the budget of :meth:`sweep`, which they could make arbitrarily large.
        """
        events = list(map(Event, repeat(revision), keys, repeat(None), records))
        if len(events) == 1:  # A revision with one event needs no list.
            self.add(events[0], time_ms, -digests[0])
            return
        if revision != self.newest:
            self._start_revision(revision, [], time_ms)
        ordinal = self._segments[-1].add_deletions(events)
        factors = revision_factors(revision, ordinal + len(events), time_ms)[ordinal:]
        self._digest -= sum(map(mul, digests, factors, strict=False))
        self._size += EVENT_BYTES * len(events) + sum(map(len, keys))
        self._size += sum(map(len, map(_value_of, records)))
        self.tombstones.add_all(keys, revision)

    def charge(self, size_bytes: int) -> None:
        """Add the size of its message to the size of the newest revision."""
        self._size += size_bytes

    def charge_loaded(self, charges: list[tuple[int, int]]) -> None:
        """Add their messages to the sizes of loaded revisions, as (revision, size) in order."""
        added = number = 0
        for segment in self._segments if charges else []:
            sizes = segment.sizes
            steps = [added] + [0] * len(sizes)  # what each revision adds to the totals after it
            while number < len(charges) and charges[number][0] < segment.start + len(sizes):
                revision, size_bytes = charges[number]
                steps[revision - segment.start + 1] = size_bytes
                added += size_bytes
                number += 1
            segment.sizes = array("Q", map(add, sizes, accumulate(steps), strict=False))
        self._size += added
        self._full_size += added

    # --- Reading --------------------------------------------------------------------------

    def record_at(
        self, key: bytes, present: Record | None, revision: int
    ) -> tuple[Record | None, int]:
        """Return the record of ``key`` at an uncompacted revision, and the revision that set it.

        ``present`` is the key's current record. The returned revision is 0 if the key did not exist
        and no deletion is known. The search walks back from the newest change. It also scans
        forward from ``revision``, which is faster for a key that changes very often.
        """
        record = present
        at = self.tombstones.find(key) if record is None else record.mod_revision
        if at <= revision:
            return record, at
        ahead = self.later(revision)
        while True:
            for _ in range(_STRIDE):
                self.steps += 1
                record, at = self._segment_of(at).before(key, at)
                if at <= revision:
                    return record, at
            for event in islice(ahead, 2 * _STRIDE):
                if event.key == key:
                    return self._segment_of(event.revision).before(key, event.revision)

    def changes(self, key: bytes, present: Record | None, before: int) -> Iterator[Change]:
        """Yield the changes of ``key`` before revision ``before``, newest first.

        ``present`` is the key's current record. The last change may be compacted, in which case its
        record is known but its time is not.
        """
        record, at = self.record_at(key, present, before - 1)
        while record is not None or at > self.compacted_revision:
            if at <= self.compacted_revision:
                yield Change(at, record, None)
                return
            segment = self._segment_of(at)
            yield Change(at, record, segment.times[at - segment.start])
            record, at = segment.before(key, at)

    def after(self, revision: int, until: int, limit: int) -> list[Event]:
        """Return about ``limit`` events in (``revision``, ``until``], in whole revisions."""
        events: list[Event] = []
        while revision < until and len(events) < limit:
            segment = self._segment_of(revision + 1)
            first = revision + 1 - segment.start
            for entry in segment.entries[first : first + min(limit, until - revision)]:
                revision += 1
                if isinstance(entry, Event):
                    events.append(entry)
                else:
                    events += entry
                if len(events) >= limit:
                    break
        return events

    def chunk(self, after: int, until: int, bytes_max: int) -> tuple[list[Entry], list[int]]:
        """Return the first revisions in (``after``, ``until``] that fit ``bytes_max``, or one.

        The second list has the running totals of their sizes, before and after each of them.
        """
        segment = self._segment_of(after + 1)
        sizes, first = segment.sizes, after + 1 - segment.start
        end = min(until + 1 - segment.start, len(sizes))
        most, last = sizes[first] + bytes_max, self._size - self.size_after(segment.start + end - 1)
        if last > most and end > first + 1:
            end = max(first + 1, bisect_right(sizes, most, first, end) - 1)
            last = sizes[end]
        return list(segment.entries[first:end]), [*sizes[first:end], last]

    def newest_entries(self, after: int) -> Sequence[Entry] | None:
        """Return the revisions after a recent one, or None unless one segment has them all."""
        segment = self._segments[-1]
        return segment.entries[after + 1 - segment.start :] if after + 1 >= segment.start else None

    def size_after(self, revision: int) -> int:
        """Return the size of the revisions after an uncompacted one."""
        if revision >= self.newest:
            return 0
        segment = self._segment_of(revision + 1)
        return self._size - segment.sizes[revision + 1 - segment.start]

    def may_have_key_in(self, bounds: list[bytes], after: int) -> bool:
        """Return False only if no event after a recent revision has a key in any of some ranges.

        ``bounds`` has the start and the end of each range, in order.
        """
        segment = self._segments[-1]
        if after + 1 < segment.start:
            return True
        for entry in segment.entries[after + 1 - segment.start :]:
            if isinstance(entry, Event):
                if bisect_right(bounds, entry.key) & 1:
                    return True
            elif _has_key_in(bounds, entry):
                return True
        return False

    def back_from(self, revision: int, ordinal: int) -> Iterator[Event]:
        """Yield the events of ``revision`` from ``ordinal`` on, then those of earlier ones."""
        segment = self._segments[-1]
        while revision > self.compacted_revision:
            if revision < segment.start:
                segment = self._segment_of(revision)
            entry = segment.entries[revision - segment.start]
            events = [entry] if isinstance(entry, Event) else entry
            for index in range(ordinal, len(events)):
                yield events[index]
            revision, ordinal = revision - 1, 0

    def later(self, revision: int) -> Iterator[Event]:
        """Iterate over all events after ``revision``."""
        return self.between(revision, self.newest)

    def between(self, after: int, until: int) -> Iterator[Event]:
        """Iterate over the events of the revisions in (``after``, ``until``]."""
        return map(_first, self.read(after, until))

    # --- Compaction -----------------------------------------------------------------------

    def limit(self, oldest_allowed_ms: int, bytes_max: int) -> int:
        """Return the revision to compact to so that the history meets an age and a size limit.

        Events from before log time ``oldest_allowed_ms`` are to be discarded, and then the oldest
        until the rest fit in ``bytes_max``. If there are none, return ``compacted_revision``.
        """
        limit, least = self.compacted_revision, self._size - bytes_max
        if limit >= self.newest:
            return limit
        first = self._number_of(limit + 1)
        oldest = self._segments[first]
        if oldest.times[limit + 1 - oldest.start] < oldest_allowed_ms:
            segment = self._last_below(first, _first_time_of, oldest_allowed_ms)
            limit = segment.start + bisect_left(segment.times, oldest_allowed_ms) - 1
        # Keep from the first revision whose running total is at least that.
        if self._first_size < least:
            segment = self._last_below(first, _first_size_of, least)
            limit = max(limit, segment.start + bisect_left(segment.sizes, least) - 1)
        return limit

    def _last_below(self, first: int, value_of: Callable[[Segment], int], value: int) -> Segment:
        """Return the last segment that starts below ``value``, or else the one at ``first``."""
        segments = self._segments
        if first + 1 == len(segments) or value_of(segments[first + 1]) >= value:
            return segments[first]  # A history that is compacted with every entry gets here.
        return segments[bisect_left(segments, value, first + 2, key=value_of) - 1]

    def forget(self, revision: int) -> None:
        """Compact the history up to and including ``revision``. :meth:`sweep` frees the memory."""
        if revision <= self.compacted_revision:
            return
        self.compacted_revision = revision
        if revision < self.newest:
            segment = self._segment_of(revision + 1)
            position = revision + 1 - segment.start
            self._first_size = segment.sizes[position]
            self._first_digest = segment.digests[position]
        else:
            self._first_size, self._first_digest = self._size, self._digest
            self.newest = revision
            self._next_segment(revision + 1)

    def sweep(self) -> None:
        """Free a bounded number of compacted events, at least as fast as new ones arrive.

        Its progress affects no result, so it is not part of the replicated state.
        """
        added, self._added = self._added, 0
        if not self.needs_sweep:
            return
        budget = max(SWEEP_EVENTS, 2 * added)
        while budget > 0 and self.needs_sweep:
            if not self._unswept:
                segment = self._segments.pop(0)
                del self._starts[0]
                self._unswept = segment.deleted
                budget -= segment.event_count - len(segment.deleted)
            start = max(0, len(self._unswept) - max(budget, SWEEP_EVENTS // 4))
            deletes = self._unswept[start:]
            del self._unswept[start:]
            self.tombstones.forget(deletes)
            budget -= len(deletes)

    def drain(self) -> Iterator[None]:
        """Discard all events and tombstones in small steps, yielding to avoid a long pause."""
        while self._segments:
            self._segments.pop()
            yield
        yield from self.tombstones.drain()

    # --- Segments -------------------------------------------------------------------------

    def _start_revision(self, revision: int, entry: Entry, time_ms: int) -> Segment:
        """Append the next revision, and return its segment."""
        assert revision == self.newest + 1, "a revision without a change"
        self.newest = revision
        segment = self._segments[-1]
        if self._size >= self._full_size:
            segment = self._next_segment(revision)
        segment.add_revision(entry, time_ms, self._size, self._digest)
        return segment

    def _next_segment(self, revision: int) -> Segment:
        """Start a new history segment at ``revision``, replacing the last one if it is empty."""
        last = self._segments[-1]
        if last.entries:
            last.complete()
        else:
            self._segments.pop()
            self._starts.pop()
        segment = Segment(revision)
        self._segments.append(segment)
        self._starts.append(revision)
        self._full_size = self._size + SEGMENT_BYTES
        return segment

    def _link(self, key: bytes, revision: int, segment: Segment) -> None:
        """Record when a re-created key was last deleted, so that its history can be followed.

        A deletion at the same revision is not recorded.
        """
        deleted_at = self.tombstones.take(key)
        if 0 < deleted_at < revision:
            segment.links[revision, key] = deleted_at

    def _segment_of(self, revision: int) -> Segment:
        return self._segments[self._number_of(revision)]

    def _number_of(self, revision: int) -> int:
        """Return the position of a revision's segment. Each entry needs the first and the last."""
        starts = self._starts
        last = len(starts) - 1
        if not last or revision >= starts[last]:
            return last
        return 0 if revision < starts[1] else bisect_right(starts, revision) - 1

    def read(self, after: int, until: int) -> Iterator[tuple[Event, int]]:
        """Iterate over the events and log times of the revisions in (``after``, ``until``].

        Later writes and compactions do not affect the iterator.
        """
        first = max(0, bisect_right(self._starts, after + 1) - 1)
        segments = self._segments[first : bisect_right(self._starts, until)]
        events_of = methodcaller("events", after, until + 1)
        return chain.from_iterable(map(events_of, _consume(segments)))


def _has_key_in(bounds: list[bytes], events: list[Event]) -> bool:
    return any(bisect_right(bounds, event.key) & 1 for event in events)


def _first_time_of(segment: Segment) -> int:
    return segment.times[0]


def _first_size_of(segment: Segment) -> int:
    return segment.sizes[0]


def _consume(segments: list[Segment]) -> Iterator[Segment]:
    """Yield the segments in order while emptying the list, so that they are freed one by one."""
    segments.reverse()
    while segments:
        yield segments.pop()
