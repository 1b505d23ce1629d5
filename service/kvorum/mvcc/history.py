"""The past of the store: what changed at which revision, and what was there before.

Every revision has at least one event, but for the first one of some stores; those of one revision
stand in their order. What a key held before is found by going from event to event: each has the
record it replaced, and that one knows the revision that made it.

Revisions lie in segments. Beside each stand the sums of what came before it, of bytes and of
digests: what any window has of them is a difference, so to forget takes little time however much
it is. The memory is given back later by :meth:`History.sweep`, a segment at a time and not too
many at once, so that nobody is held up.
"""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, MutableSequence
from itertools import chain, islice
from operator import itemgetter, methodcaller
from typing import Final, cast
from zlib import crc32

from kvorum.mvcc.hashing import PRIME, event_factor, event_factors, event_places
from kvorum.mvcc.keys import OrderedKeys
from kvorum.mvcc.types import Change, Event, Record

# --- history_segment:
# A piece of history: some revisions that follow on one another.

FEW_EVENTS: Final = 16
"""Events of a revision that are looked through one by one."""

Entry = Event | list[Event]
"""What happened at a revision: its event, or its events if they are several or none."""


class Segment:
    """Revisions from ``start`` on without a gap; grows at its end until it is complete.

    What is there is never changed, so frozen views share it. ``times`` are the log times of
    batches; ``sizes`` and ``digests`` sums of all that came before each revision. ``deleted`` are
    the events that are deletions. ``links``: for a revision and a key that it created, the
    revision that had deleted the key before, if history knew.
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
        self.event_count = 0  # once it is complete
        self._indexes: dict[int, tuple[int, dict[bytes, Event]]] = {}

    def add_revision(self, entry: Entry, time_ms: int, size_bytes: int, digest: int) -> None:
        """The next one; ``size_bytes`` and ``digest`` of all before it."""
        self.entries.append(entry)
        self.times.append(time_ms)
        self.sizes.append(size_bytes)
        self.digests.append(digest)

    def add_more(self, event: Event) -> int:
        """One more event of the last revision; returns its place there, from 1."""
        last = self.entries[-1]
        if isinstance(last, Event):
            self.entries[-1] = [last, event]
            return 1
        last.append(event)
        return len(last) - 1

    def complete(self) -> None:
        """Nothing will be added: make it small, and leave little to the garbage collector."""
        self.event_count = sum(1 if isinstance(one, Event) else len(one) for one in self.entries)
        self.entries = cast(
            "MutableSequence[Entry]", tuple(self.entries)
        )  # nobody appends any more
        self.digests = cast("MutableSequence[int]", tuple(self.digests))
        self.times = array("Q", self.times)
        self.sizes = array("Q", self.sizes)

    def find(self, key: bytes, revision: int) -> Event:
        """The first event of ``key`` at a revision which changed it."""
        entry = self.entries[revision - self.start]
        if isinstance(entry, Event):
            return entry
        for event in islice(entry, FEW_EVENTS):
            if event.key == key:
                return event
        length, index = self._indexes.get(revision, (0, {}))
        if length != len(entry):
            index = {event.key: event for event in reversed(entry)}
            self._indexes[revision] = len(entry), index
        return index[key]

    def before(self, key: bytes, revision: int) -> tuple[Record | None, int]:
        """What ``key`` held before a revision that changed it, and at which that came about."""
        record = self.find(key, revision).previous
        if record is None:
            return None, self.links.get((revision, key), 0)
        return record, record.mod_revision

    def events(self, after: int, end: int) -> Iterator[tuple[Event, int]]:
        """Those of revisions above ``after`` and below ``end``, with the times of their batches."""
        part = slice(max(0, after + 1 - self.start), max(0, end - self.start))
        for entry, time_ms in zip(self.entries[part], self.times[part], strict=True):
            if isinstance(entry, Event):
                yield entry, time_ms
            else:
                for event in entry:
                    yield event, time_ms


# --- deletions:
# Which keys history has seen deleted and not created again, and when that was.


class Deletions:
    """Revisions by key; ``keys`` in their order.

    They lie in shards, as records do: one dict of a million keys would hold up everybody whenever
    it grows.
    """

    __slots__ = ("_mask", "_shards", "keys")

    def __init__(self, shards: int) -> None:
        """Empty; ``shards`` is a power of two."""
        self._mask = shards - 1
        self._shards: list[dict[bytes, int]] = [{} for _ in range(shards)]
        self.keys: OrderedKeys[bytes] = OrderedKeys()

    def find(self, key: bytes) -> int:
        """The revision that deleted it, 0 for none."""
        return self._shards[crc32(key) & self._mask].get(key, 0)

    def add(self, key: bytes, revision: int) -> None:
        """One that was there until now."""
        self._shards[crc32(key) & self._mask][key] = revision
        self.keys.add(key)

    def take(self, key: bytes) -> int:
        """The revision that deleted it, 0 for none; it is not known any more."""
        if not self.keys:
            return 0
        number = crc32(key) & self._mask
        shard = self._shards[number]
        revision = shard.pop(key, 0)
        if revision:
            self.keys.remove(key)
            if not shard:
                self._shards[number] = {}  # a dict keeps the room that it once needed
        return revision

    def forget(self, key: bytes, revision: int) -> None:
        """That it was deleted then, unless it was deleted again since, or is there."""
        if self.find(key) == revision:
            self.take(key)

    def drain(self) -> Iterator[None]:
        """Give everything back to memory in small steps."""
        for shard in self._shards:
            shard.clear()
            yield
        yield from self.keys.drain()


# --- history

EVENT_BYTES: Final = 288
"""What an event takes in memory beside its key and the value it replaced, roughly."""
SEGMENT_BYTES: Final = 1024 * EVENT_BYTES
"""A segment that has so many is complete; it is let go of as a whole."""
SWEEP_EVENTS: Final = 4096
"""Forgotten events whose memory is given back at a time; more if more come than that."""
_STRIDE: Final = 64
"""Changes of one key that are looked through from either side in turn."""

_event_of: Final = itemgetter(0)


class History:
    """Events of the revisions above ``compacted_revision`` up to ``newest``.

    ``gone`` are the keys that do not exist any more but were deleted here.
    """

    __slots__ = (
        "_added",
        "_deletions",
        "_digest",
        "_first_digest",
        "_first_size",
        "_full_size",
        "_segments",
        "_size",
        "_starts",
        "compacted_revision",
        "gone",
        "newest",
        "steps",
    )

    def __init__(self, shards: int, *, compacted_revision: int = 0) -> None:
        """Empty; ``shards`` is a power of two."""
        self._segments = [Segment(compacted_revision + 1)]
        self._starts = [compacted_revision + 1]  # of the segments
        self._size = self._first_size = 0  # sums of all, and of what is forgotten
        self._digest = self._first_digest = 0
        self._full_size = SEGMENT_BYTES  # what the sum is when the last segment is complete
        self._added = 0  # events since the last sweep
        self._deletions = Deletions(shards)
        self.gone: OrderedKeys[bytes] = self._deletions.keys
        self.compacted_revision = self.newest = compacted_revision
        self.steps = 0  # from change to change, by all who have looked for what was before

    @property
    def size_bytes(self) -> int:
        """Of all events: keys, the values they replaced, and EVENT_BYTES for each."""
        return self._size - self._first_size

    @property
    def digest(self) -> int:
        """Of all events (:mod:`kvorum.mvcc.hashing`)."""
        return (self._digest - self._first_digest) % PRIME

    @property
    def has_arrears(self) -> bool:
        """Whether there are forgotten events for the next :meth:`sweep`."""
        return len(self._starts) > 1 and self._starts[1] <= self.compacted_revision + 1

    def time_ms(self, revision: int) -> int | None:
        """Log time of its events; None if they are forgotten, or have yet to come."""
        if not self.compacted_revision < revision <= self.newest:
            return None
        segment = self._segment_of(revision)
        return segment.times[revision - segment.start]

    def begin_at_one(self) -> None:
        """A first revision without events, which is older than all that comes."""
        assert not self.newest, "the first revision"
        self.newest = 1
        segment = self._segments[-1]
        segment.add_revision([], 0, 0, 0)

    def add(self, event: Event, time_ms: int, change: int) -> None:
        """One more event, of the newest revision or the next one.

        ``change`` is what the sum over all present records grew by with it.
        """
        revision, previous = event.revision, event.previous
        segment, place = self._segments[-1], 0
        if revision == self.newest:
            place = segment.add_more(event)
        else:
            assert revision == self.newest + 1, "a revision without a change"
            self.newest = revision
            if self._size >= self._full_size:
                segment = self._next_segment(revision)
            segment.add_revision(event, time_ms, self._size, self._digest)
        self._added += 1
        self._digest += change * event_factor(revision, place, time_ms)
        if previous is None:
            self._size += EVENT_BYTES + len(event.key)
            self._link(event.key, revision, segment)
        else:
            self._size += EVENT_BYTES + len(event.key) + len(previous.value)
            if event.record is None:
                segment.deleted.append(event)
                self._deletions.add(event.key, revision)

    def add_all(self, events: list[Event], changes: Iterable[int], time_ms: int) -> None:
        """Puts at the next revisions, one at each, or all at one; ``changes`` as in :meth:`add`."""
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
            factors = event_places(first, len(events), time_ms)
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
        if self._deletions.keys:
            for event in events:
                if event.previous is None:
                    self._link(event.key, event.revision, segment)

    # --- reading -------------------------------------------------------------------------

    def former(
        self, key: bytes, present: Record | None, revision: int
    ) -> tuple[Record | None, int]:
        """What ``key`` held at ``revision``, which is not forgotten; ``present`` is what it holds.

        Also at which revision that came about: 0 if there was nothing, and it is not known.

        Goes through the changes from the newest one back. A key that has changed very often is
        met soon from the other side.
        """
        record = present
        at = self._deletions.find(key) if record is None else record.mod_revision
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
        """What happened to ``key`` below the revision ``before``, the newest first.

        ``present`` is what it holds. The last one may be forgotten itself: what the key held then
        is known, and not when it was written.
        """
        record, at = self.former(key, present, before - 1)
        while record is not None or at > self.compacted_revision:
            if at <= self.compacted_revision:
                yield Change(at, record, None)
                return
            segment = self._segment_of(at)
            yield Change(at, record, segment.times[at - segment.start])
            record, at = segment.before(key, at)

    def after(self, revision: int, limit: int) -> list[Event]:
        """Events of later revisions: whole revisions, until there are ``limit`` of them."""
        events: list[Event] = []
        for event in self.later(revision):
            if len(events) >= limit and event.revision != events[-1].revision:
                break
            events.append(event)
        return events

    def later(self, revision: int) -> Iterator[Event]:
        """All events of later revisions."""
        return map(_event_of, self.read(revision, self.newest))

    # --- forgetting ----------------------------------------------------------------------

    def limit(self, born_min_ms: int, bytes_max: int) -> int:
        """The newest revision that has to go for these bounds; the one that is gone already else.

        Events of batches before ``born_min_ms`` are too old, and the oldest are too much for
        ``bytes_max``.
        """
        oldest_ms = self.time_ms(self.compacted_revision + 1)
        if oldest_ms is None:
            return self.compacted_revision
        limit, least = self.compacted_revision, self._size - bytes_max
        first = bisect_right(self._starts, self.compacted_revision + 1) - 1
        if oldest_ms < born_min_ms:
            segment = _last_segment(self._segments, first, lambda one: one.times[0] < born_min_ms)
            limit = segment.start + bisect_left(segment.times, born_min_ms) - 1
        if self._first_size < least:  # what stays begins where the sum before it is no less
            segment = _last_segment(self._segments, first, lambda one: one.sizes[0] < least)
            limit = max(limit, segment.start + bisect_left(segment.sizes, least) - 1)
        return limit

    def forget(self, revision: int) -> None:
        """Let history begin behind ``revision``."""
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
        """Give the memory of forgotten events back: a bounded number, but as fast as new ones come.

        How far this came changes no answer, so it is no part of the state.
        """
        room = max(SWEEP_EVENTS, 2 * self._added)
        self._added = 0
        while room > 0 and self.has_arrears:
            segment = self._segments.pop(0)
            del self._starts[0]
            room -= segment.event_count
            for event in segment.deleted:
                self._deletions.forget(event.key, event.revision)

    def drain(self) -> Iterator[None]:
        """Give everything back to memory in small steps."""
        while self._segments:
            self._segments.pop()
            yield
        yield from self._deletions.drain()

    # -------------------------------------------------------------------------------------

    def _next_segment(self, revision: int) -> Segment:
        """Begins with ``revision``; takes the place of one that is empty."""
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
        """The key is there again: note when it went, unless that was at the same revision."""
        deleted_at = self._deletions.take(key)
        if 0 < deleted_at < revision:
            segment.links[revision, key] = deleted_at

    def _segment_of(self, revision: int) -> Segment:
        return self._segments[bisect_right(self._starts, revision) - 1]

    def read(self, after: int, until: int) -> Iterator[tuple[Event, int]]:
        """Events of revisions above ``after`` up to ``until``, with the times of their batches.

        They are those of now, whatever comes and goes before they are read.
        """
        first = max(0, bisect_right(self._starts, after + 1) - 1)
        segments = self._segments[first : bisect_right(self._starts, until)]
        return chain.from_iterable(
            map(methodcaller("events", after, until + 1), _let_go_of(segments))
        )


def _last_segment(
    segments: list[Segment], first: int, is_before: Callable[[Segment], bool]
) -> Segment:
    """From the first one on: the last of which this holds, as of all before it."""
    place = bisect_left(segments, True, first, key=lambda one: not is_before(one))
    return segments[max(first, place - 1)]


def _let_go_of(segments: list[Segment]) -> Iterator[Segment]:
    """Each in turn; what is forgotten by then is not kept until the last one, to go all at once."""
    segments.reverse()
    while segments:
        yield segments.pop()
