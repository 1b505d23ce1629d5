"""Distribution of applied events to the feeds of synced watches.

``Fanout.collect`` takes references to new events after each entry, because the next entry may
compact them. ``Fanout.deliver`` later looks up their feeds in the ``FeedIndex`` and appends to
them, a bounded amount per call. It also ends the watches of readers that are too slow.

*Work* is estimated CPU time in units of 0.1 µs. The ``*_WORK`` constants are the costs of single
operations.
"""

from asyncio import get_running_loop
from bisect import bisect_right
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Literal

from kvorum.errors import Overloaded
from kvorum.mvcc.types import Event, prefix_range, single_key
from kvorum.net.shared_limits import Holder, SharedLimit
from kvorum.node.kv.watches.feed import (
    CHANGE_OVERHEAD_BYTES,
    Change,
    Feed,
    Selector,
    WatchedState,
    event_bytes,
)
from kvorum.node.kv.watches.watch import EndReason, Watch

# --- Finding the feeds of a key ---------------------------------------------------------------

LENGTHS_MAX = 128
"""The number of distinct prefix lengths in the index. Other prefixes are treated as ranges."""
RANGES_MAX = 1000
"""The number of distinct ranges that can be watched at once, by any number of watches."""

type SelectorKind = Literal["key", "prefix", "range"]


class LookupLimits:
    """Classifies watched ranges, and limits the kinds that are expensive to match to events.

    All single keys together cost one lookup per event. Prefixes cost one lookup per distinct
    length, and any other range may need its own comparison. Lengths and ranges are therefore
    limited, and are reference-counted by watch.
    """

    def __init__(self) -> None:
        self._lengths: dict[int, int] = {}
        self._ranges: dict[Selector, int] = {}
        self.shared = SharedLimit("watched_ranges", "different watched ranges", self._usage)

    def _usage(self) -> tuple[int, int]:
        return len(self._ranges), RANGES_MAX

    def acquire(self, selector: Selector, holder: Holder | None = None) -> None:
        """Count a new watch against the limits. Raise ``Overloaded`` above ``RANGES_MAX``."""
        kind = self.kind(selector)
        if kind == "prefix":
            length = len(selector.keys.start)
            self._lengths[length] = self._lengths.get(length, 0) + 1
        elif kind == "range":
            watches = self._ranges.get(selector, 0)
            if not watches and len(self._ranges) >= RANGES_MAX:
                raise Overloaded(
                    f"this node has reached its limit of {RANGES_MAX} different watched ranges; "
                    "watch a key or a prefix instead, or use another node"
                )
            if holder is not None:
                if not watches:
                    self.shared.check(holder)
                self.shared.add(holder)
            self._ranges[selector] = watches + 1

    def release(self, selector: Selector, holder: Holder | None = None) -> None:
        """Stop counting a closed watch. If it was the last, its feed must be dropped first."""
        kind = self.kind(selector)
        if kind == "prefix":
            _decrement(self._lengths, len(selector.keys.start))
        elif kind == "range":
            _decrement(self._ranges, selector)
            if holder is not None:
                self.shared.remove(holder)

    def kind(self, selector: Selector) -> SelectorKind:
        """Return how a watched range is indexed. This does not change while it has watches."""
        keys = selector.keys
        if keys == single_key(keys.start):
            return "key"
        if keys != prefix_range(keys.start) or selector in self._ranges:
            return "range"
        is_by_length = len(keys.start) in self._lengths or len(self._lengths) < LENGTHS_MAX
        return "prefix" if is_by_length else "range"


def _decrement[K](counts: dict[K, int], key: K) -> None:
    counts[key] -= 1
    if not counts[key]:
        del counts[key]


LOOKUP_WORK = 10
SORT_WORK = 4
SCAN_WORK = 3
"""A cached lookup costs ``LOOKUP_WORK`` once. Sorting and scanning cost this much per range."""

CACHED_FEEDS_MAX = 100_000
"""The number of feed references that ``RangeFeeds`` caches."""


class RangeFeeds:
    """The feeds of ranges that are neither a single key nor a prefix.

    The bounds of all ranges split the key space into intervals, and all keys in an interval match
    the same feeds. These are found by scanning the ranges, of which there are at most
    ``RANGES_MAX``, and are cached until a feed is added or dropped.
    """

    def __init__(self) -> None:
        self.work = 0
        """The total work done so far."""
        self._feeds: dict[Feed[Watch], None] = {}
        self._bounds: list[bytes] | None = None
        self._cache: dict[int, list[Feed[Watch]]] = {}  # by interval number
        self._cache_size = 0

    def add(self, feed: Feed[Watch]) -> None:
        self._feeds[feed] = None
        self._clear_cache()
        self._bounds = None

    def drop(self, feed: Feed[Watch]) -> None:
        del self._feeds[feed]
        self._clear_cache()
        self._bounds = None

    def matching(self, key: bytes) -> list[Feed[Watch]]:
        """Return the feeds of the ranges that contain ``key``. Do not modify the list."""
        if not self._feeds:
            return []
        if self._bounds is None:
            self._bounds = self._sort()
        self.work += LOOKUP_WORK
        interval = bisect_right(self._bounds, key)
        found = self._cache.get(interval)
        return self._scan(interval, key) if found is None else found

    def _scan(self, interval: int, key: bytes) -> list[Feed[Watch]]:
        self.work += SCAN_WORK * len(self._feeds)
        found = [feed for feed in self._feeds if key in feed.selector.keys]
        if self._cache_size >= CACHED_FEEDS_MAX:
            self._clear_cache()
        self._cache[interval] = found
        self._cache_size += len(found) + 1
        return found

    def _sort(self) -> list[bytes]:
        self.work += SORT_WORK * len(self._feeds)
        ranges = [feed.selector.keys for feed in self._feeds]
        ends = {keys.end for keys in ranges if keys.end is not None}
        return sorted(ends.union(keys.start for keys in ranges))

    def _clear_cache(self) -> None:
        self._cache.clear()
        self._cache_size = 0


EVENT_WORK = 20
LENGTH_WORK = 6
"""The cost of matching an event, and the extra cost per distinct prefix length."""


class FeedIndex:
    """All feeds, indexed by key, by prefix or by range."""

    def __init__(self) -> None:
        self.limits = LookupLimits()
        """A selector must be acquired here before it gets a feed, and until that is dropped."""
        self._feeds: dict[Selector, Feed[Watch]] = {}
        self._keys: dict[bytes, list[Feed[Watch]]] = {}
        self._prefixes: dict[int, dict[bytes, list[Feed[Watch]]]] = {}
        self._ranges = RangeFeeds()
        self._work = 0

    def __len__(self) -> int:
        return len(self._feeds)

    def __iter__(self) -> Iterator[Feed[Watch]]:
        return iter(self._feeds.values())

    @property
    def work(self) -> int:
        """A running count of the steps spent matching keys to watches, to limit time slices."""
        return self._work + self._ranges.work

    def feed(self, selector: Selector) -> Feed[Watch]:
        """Return the event feed shared by all watches with this selector; create it if needed."""
        feed = self._feeds.get(selector)
        if feed is None:
            feed = self._feeds[selector] = Feed(selector)
            start = selector.keys.start
            match self.limits.kind(selector):
                case "key":
                    self._keys.setdefault(start, []).append(feed)
                case "prefix":
                    self._prefixes.setdefault(len(start), {}).setdefault(start, []).append(feed)
                case "range":
                    self._ranges.add(feed)
        return feed

    def drop(self, feed: Feed[Watch]) -> None:
        """Remove an event feed that has no watches left from the index."""
        del self._feeds[feed.selector]
        start = feed.selector.keys.start
        match self.limits.kind(feed.selector):
            case "key":
                _remove(self._keys, start, feed)
            case "prefix":
                length = len(start)
                _remove(self._prefixes[length], start, feed)
                if not self._prefixes[length]:
                    del self._prefixes[length]
            case "range":
                self._ranges.drop(feed)

    def matching(self, key: bytes) -> list[Feed[Watch]]:
        """Return the event feeds of all watched keys, prefixes and ranges that match ``key``."""
        self._work += EVENT_WORK + LENGTH_WORK * len(self._prefixes)
        found = list(self._keys.get(key, ()))
        for length, prefixes in self._prefixes.items():
            found += prefixes.get(key[:length], ())
        found += self._ranges.matching(key)
        return found


def _remove[K](feeds: dict[K, list[Feed[Watch]]], at: K, feed: Feed[Watch]) -> None:
    feeds[at].remove(feed)
    if not feeds[at]:
        del feeds[at]


# --- Finding slow readers ---------------------------------------------------------------------

CHECKS_PER_EVENT = 16
"""The average number of watches checked for lag per event.

A feed with more watches is checked less often, so its watches can exceed the event limit by one
sixteenth of their number.
"""
GRACE_S = 1.0
"""For this long after it was woken, a reader is assumed to be processing its changes."""


def _lagging(feed: Feed[Watch], events_max: int) -> list[Watch]:
    """Return a feed's watches with more than ``events_max`` unread events.

    This also sets when the feed is next checked. The first unread change does not count: it is
    delivered whole, however many keys it changed.
    """
    total = feed.tail.events_before
    lagging, slowest = list[Watch](), total
    for watch in feed.watches:
        before = (watch.waiting.next or watch.waiting).events_before
        if total - before > events_max:
            lagging.append(watch)
        elif before < slowest:
            slowest = before
    feed.check_above = max(slowest + events_max, total + len(feed.watches) // CHECKS_PER_EVENT)
    return lagging


def _recount_buffered(feeds: Iterable[Feed[Watch]]) -> int:
    """Return the bytes buffered for the feeds' slowest readers, and update ``counted_bytes``."""
    total = 0
    for feed in feeds:
        most = max((_unread_bytes(feed, watch) for watch in feed.watches), default=0)
        feed.counted_bytes = feed.tail.bytes_before - most
        total += most
    return total


def _heaviest(feeds: Iterable[Feed[Watch]]) -> list[Watch]:
    """Return the watches whose unread backlog is more than half of the largest one, in bytes."""
    waiting = [(_unread_bytes(feed, watch), watch) for feed in feeds for watch in feed.watches]
    worst = max((size for size, _ in waiting), default=0)
    return [watch for size, watch in waiting if size > worst // 2]


def _unread_bytes(feed: Feed[Watch], watch: Watch) -> int:
    """Return the bytes buffered for a watch, except a change that it had no time to read."""
    size = feed.tail.bytes_before - watch.waiting.bytes_before
    if size and (watch.is_waiting or get_running_loop().time() < watch.woken_s + GRACE_S):
        return size - feed.last_bytes
    return size


# --- Distributing events ----------------------------------------------------------------------

COLLECT_EVENTS = 1024
SIZED_EVENTS = 16_384

WORK_MAX = 10_000
"""The work of one call of ``deliver``: about a millisecond."""
FEED_WORK = 20
GATHER_WORK = 5
PARKED_PER_WORK = 4
COLLECT_WORK_MAX = 300_000
"""The work that ``collect`` may spend on delivery to make room: about ten thousand events."""

type End = Callable[[Watch, EndReason, int], None]


class Part:
    """The events of one revision that match one feed."""

    __slots__ = ("events", "size_bytes")

    def __init__(self) -> None:
        self.events: list[Event] = []
        self.size_bytes = CHANGE_OVERHEAD_BYTES


class GatheredRevision:
    """A revision with several events, which is split by feed before it is delivered.

    A feed that is created meanwhile can get an incomplete part. That is harmless: its watches start
    after this revision and skip it.
    """

    __slots__ = ("_all", "count", "parts", "revision", "undelivered")

    def __init__(self, revision: int) -> None:
        self.revision = revision
        self.count = 0
        self._all: tuple[Event, ...] = ()
        self.parts: dict[Feed[Watch], Part] = {}
        self.undelivered: Iterator[tuple[Feed[Watch], Part]] | None = None

    def add(self, feed: Feed[Watch], event: Event, size_bytes: int) -> None:
        part = self.parts.get(feed)
        if part is None:
            part = self.parts[feed] = Part()
        part.events.append(event)
        part.size_bytes += size_bytes

    def take(self, part: Part) -> tuple[Event, ...]:
        """Remove and return a feed's events. Parts with the whole revision share one tuple."""
        events, part.events = part.events, []
        if len(events) < self.count:
            return tuple(events)
        self._all = self._all or tuple(events)
        return self._all


class Fanout:
    """Distributes new store events to feeds, each shared by the watches of one selector.

    Each watch may have ``events_max`` unread events, and all together ``bytes_max`` bytes; ``end``
    is called to end a watch. ``bytes_max`` also limits the queue of collected events, which can
    exceed it by one read of the history.
    """

    def __init__(self, machine: WatchedState, *, events_max: int, bytes_max: int, end: End) -> None:
        self.index = FeedIndex()
        self.waking: deque[Watch] = deque()
        """The watches that have new changes and whose readers must be woken."""
        self.seen = 0
        """The revision up to which events have been collected."""
        self._machine = machine
        self._events_max = events_max
        self._bytes_max = bytes_max
        self._end = end
        self._pending: deque[tuple[Event, int]] = deque()  # with their sizes in bytes
        self._unsized: deque[Event] = deque()  # follow those; empty unless some are pending
        self._pending_bytes = 0
        self._gathered: GatheredRevision | None = None
        self._waiting_bytes = 0  # an upper bound: reads are subtracted only by a recount

    @property
    def delivered_revision(self) -> int:
        """The revision up to which all events have been made available to synced watches."""
        if self._gathered is not None:
            return self._gathered.revision - 1
        return self._pending[0][0].revision - 1 if self._pending else self.seen

    @property
    def is_busy(self) -> bool:
        """Whether store events are queued for delivery to watches."""
        return bool(self._pending) or self._gathered is not None

    def join(self, watch: Watch) -> None:
        """Subscribe a watch that has caught up with the store to live events."""
        if not self.index:
            self._clear()
            self.seen = self._machine.revision
        watch.join(self.index.feed(watch.selector))

    def on_watch_left(self, feed: Feed[Watch]) -> None:
        """Remove a shared event feed from the index if its last watch has closed."""
        if not feed.watches:
            self._waiting_bytes -= feed.tail.bytes_before - feed.counted_bytes
            self.index.drop(feed)

    def collect(self) -> None:
        """Queue the store's new events for delivery to watches, before they can be compacted.

        If the queue is still full after delivering some events, the rest is left in the history.
        """
        machine, work = self._machine, 0
        if self.seen < machine.compacted_revision:
            self._skip_compacted(machine.compacted_revision)
        while self.seen < machine.revision and work < COLLECT_WORK_MAX:
            if self._pending_bytes >= self._bytes_max:
                work += self._step()
                continue
            events = machine.events(self.seen, COLLECT_EVENTS)
            self._unsized += events
            self._pending_bytes += CHANGE_OVERHEAD_BYTES * len(events)
            if len(self._unsized) <= SIZED_EVENTS or not self._pending:
                self._size_some()
            self.seen = events[-1].revision if events else machine.revision

    def _size_some(self) -> None:
        """Move collected events to the delivery queue. A huge revision takes many calls."""
        take = self._unsized.popleft
        events = [take() for _ in range(min(len(self._unsized), SIZED_EVENTS))]
        sizes = list(map(event_bytes, events))
        self._pending.extend(zip(events, sizes, strict=True))
        self._pending_bytes += sum(sizes)

    def deliver(self) -> None:
        """Deliver queued events to the watches that they match, for about a millisecond."""
        work = 0
        while work < WORK_MAX and self.is_busy:
            work += self._step()
        if not self._pending and self.index and self._machine.revision != self.seen:
            self.collect()

    def _skip_compacted(self, compacted_revision: int) -> None:
        """End the watches that need events which were compacted before they were collected."""
        for feed in tuple(self.index):
            for watch in tuple(feed.watches):
                if watch.position < compacted_revision:
                    self._end(watch, "compacted", compacted_revision + 1)
        self._clear()
        self.seen = compacted_revision

    def _clear(self) -> None:
        self._pending.clear()
        self._unsized.clear()
        self._pending_bytes = 0
        self._gathered = None

    # --- Delivery -------------------------------------------------------------------------

    def _step(self) -> int:
        """Deliver one event, or one feed's part of a revision, and return the estimated cost."""
        pending, gathered = self._pending, self._gathered
        if gathered is not None and (not pending or pending[0][0].revision != gathered.revision):
            return self._deliver_part(gathered)
        event, size_bytes = pending.popleft()
        if self._unsized and not pending:
            self._size_some()
        self._pending_bytes -= CHANGE_OVERHEAD_BYTES + size_bytes
        if gathered is None:
            if not pending or pending[0][0].revision != event.revision:
                return self._deliver(event, size_bytes)
            gathered = self._gathered = GatheredRevision(event.revision)
        return self._gather(gathered, event, size_bytes)

    def _deliver(self, event: Event, size_bytes: int) -> int:
        """Deliver a revision's only event to the matching watches, and return the cost."""
        before = self.index.work
        feeds = [feed for feed in self.index.matching(event.key) if feed.selector.wants(event)]
        work = self.index.work - before
        if feeds:
            work += self._append(feeds, (event,), CHANGE_OVERHEAD_BYTES + size_bytes)
        return work

    def _gather(self, gathered: GatheredRevision, event: Event, size_bytes: int) -> int:
        """Set aside one event of a multi-event revision for each matching feed; return the cost."""
        before = self.index.work
        feeds = self.index.matching(event.key)
        gathered.count += 1
        for feed in feeds:
            if feed.selector.wants(event):
                gathered.add(feed, event, size_bytes)
        return self.index.work - before + GATHER_WORK * len(feeds)

    def _deliver_part(self, gathered: GatheredRevision) -> int:
        """Deliver a multi-event revision's events to the next feed of watches; return the cost."""
        if gathered.undelivered is None:
            gathered.undelivered = iter(gathered.parts.items())
        feed, part = next(gathered.undelivered, (None, None))
        if feed is None or part is None:
            self._gathered = None
        elif feed.watches:  # otherwise the feed has been dropped
            return self._append([feed], gathered.take(part), part.size_bytes)
        return 1

    def _append(self, feeds: Sequence[Feed[Watch]], events: tuple[Event, ...], size: int) -> int:
        """Append a revision of ``size`` bytes to feeds, end lagging watches; return the cost."""
        change = Change(events[0].revision, events)
        work = FEED_WORK * len(feeds) + len(events) // 10
        for feed in feeds:
            feed.append(change, size)
            self._waiting_bytes += size
            if feed.parked:
                work += len(feed.parked) // PARKED_PER_WORK
                self.waking.extend(feed.parked)
                feed.parked.clear()
            if feed.tail.events_before > feed.check_above:
                work += len(feed.watches)
                self._end_lagging(_lagging(feed, self._events_max))
        if self._waiting_bytes > self._bytes_max:
            self._enforce_bytes_max()
            work += WORK_MAX
        return work

    # --- Buffer limits --------------------------------------------------------------------

    def _end_lagging(self, watches: list[Watch]) -> None:
        for watch in watches:
            self._end(watch, "lagging", watch.progress + 1)

    def _enforce_bytes_max(self) -> None:
        """End the slowest watches until the events buffered for all watches fit the byte limit."""
        self._waiting_bytes = _recount_buffered(self.index)
        while self._waiting_bytes > self._bytes_max:
            self._end_lagging(_heaviest(self.index))
            self._waiting_bytes = _recount_buffered(self.index)
