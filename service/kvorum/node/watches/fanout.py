"""From applied entries into the feeds.

Taking references to new events and handing them out are apart: the first is done after each
entry, because the next one may compact the history; the second has time.
"""

from asyncio import get_running_loop
from bisect import bisect_right
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Literal, TypeVar

from kvorum.errors import Overloaded
from kvorum.mvcc.types import Event, prefix_range, single_key
from kvorum.node.watches.feed import (
    CHANGE_OVERHEAD_BYTES,
    Change,
    Feed,
    History,
    Selector,
    event_bytes,
)
from kvorum.node.watches.watch import EndReason, Watch

# --- index:
# Which feeds an event concerns, without asking each of them.

# --- lookup_limits:
# Which kind of look-up serves a set of keys, and limits for the expensive kinds.
#
# A key costs an event nothing but one look-up for all of them; prefixes one for each length that
# there is; any other range may have to be compared with the event's key. So lengths and ranges
# are counted, by watches, from the first to the last one of them.

LENGTHS_MAX = 128
"""Of prefixes that are looked up by length; those of other lengths are ranges like any other."""
RANGES_MAX = 1000
"""Selectors of ranges that are watched at once, by however many watches."""

Kind = Literal["key", "prefix", "range"]


class LookupLimits:
    """Kept up by those who open and close watches."""

    def __init__(self) -> None:
        self._lengths: dict[int, int] = {}
        self._ranges: dict[Selector, int] = {}

    def take(self, selector: Selector) -> None:
        """One watch more. Raises ``Overloaded`` if that were a range too many."""
        kind = self.kind(selector)
        if kind == "prefix":
            length = len(selector.keys.start)
            self._lengths[length] = self._lengths.get(length, 0) + 1
        elif kind == "range":
            watches = self._ranges.get(selector, 0)
            if not watches and len(self._ranges) >= RANGES_MAX:
                raise Overloaded(
                    f"this node watches {RANGES_MAX} different ranges already; watch a key or a "
                    "prefix, of which there may be many, or a range at another node"
                )
            self._ranges[selector] = watches + 1

    def give_back(self, selector: Selector) -> None:
        """One watch less; its feed is gone already if it was the last one."""
        kind = self.kind(selector)
        if kind == "prefix":
            _less(self._lengths, len(selector.keys.start))
        elif kind == "range":
            _less(self._ranges, selector)

    def kind(self, selector: Selector) -> Kind:
        """The same as long as any watch of ``selector`` has its place."""
        keys = selector.keys
        if keys == single_key(keys.start):
            return "key"
        if keys != prefix_range(keys.start) or selector in self._ranges:
            return "range"
        is_by_length = len(keys.start) in self._lengths or len(self._lengths) < LENGTHS_MAX
        return "prefix" if is_by_length else "range"


K = TypeVar("K")


def _less(counts: dict[K, int], of: K) -> None:
    counts[of] -= 1
    if not counts[of]:
        del counts[of]


# --- feed_index

FOUND_WORK = 10
SORT_WORK = 4
LOOK_WORK = 3
"""In tenths of a microsecond: a stretch that is known; else for each range."""

KNOWN_MAX = 100_000
"""References to feeds that are remembered."""


class RangeFeeds:
    """Feeds of ranges that are neither a key nor a prefix, by the stretches between their bounds.

    No range begins or ends inside a stretch, so all its keys concern the same feeds. These are
    found once, by asking each range, and remembered until a feed comes or goes. There are few
    enough for that (see :mod:`kvorum.node.watches.fanout`).
    """

    def __init__(self) -> None:
        self.work = 0
        """All that was done so far, in tenths of a microsecond."""
        self._feeds: dict[Feed[Watch], None] = {}
        self._bounds: list[bytes] | None = None
        self._known: dict[int, list[Feed[Watch]]] = {}  # by the number of bounds at or below
        self._known_size = 0

    def add(self, feed: Feed[Watch]) -> None:
        self._feeds[feed] = None
        self._forget()
        self._bounds = None

    def drop(self, feed: Feed[Watch]) -> None:
        del self._feeds[feed]
        self._forget()
        self._bounds = None

    def matching(self, key: bytes) -> list[Feed[Watch]]:
        """Those whose ranges have ``key``; not to be changed."""
        if not self._feeds:
            return []
        if self._bounds is None:
            self._bounds = self._sort()
        self.work += FOUND_WORK
        stretch = bisect_right(self._bounds, key)
        found = self._known.get(stretch)
        return self._look(stretch, key) if found is None else found

    def _look(self, stretch: int, key: bytes) -> list[Feed[Watch]]:
        self.work += LOOK_WORK * len(self._feeds)
        found = [feed for feed in self._feeds if key in feed.selector.keys]
        if self._known_size >= KNOWN_MAX:
            self._forget()
        self._known[stretch] = found
        self._known_size += len(found) + 1
        return found

    def _sort(self) -> list[bytes]:
        self.work += SORT_WORK * len(self._feeds)
        ranges = [feed.selector.keys for feed in self._feeds]
        ends = {keys.end for keys in ranges if keys.end is not None}
        return sorted(ends.union(keys.start for keys in ranges))

    def _forget(self) -> None:
        self._known.clear()
        self._known_size = 0


EVENT_WORK = 20
LENGTH_WORK = 6
"""In tenths of a microsecond: an event, and for each length of prefixes; more or less."""


class FeedIndex:
    """Feeds of single keys by key, of prefixes by length and prefix; of ranges by stretch."""

    def __init__(self) -> None:
        self.places = LookupLimits()
        """A selector takes one before it gets a feed, and has it until its feed is dropped."""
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
        """All that :meth:`matching` did so far, in tenths of a microsecond."""
        return self._work + self._ranges.work

    def feed(self, selector: Selector) -> Feed[Watch]:
        """The feed of ``selector``; a new one if there is none yet."""
        feed = self._feeds.get(selector)
        if feed is None:
            feed = self._feeds[selector] = Feed(selector)
            self._add(feed)
        return feed

    def drop(self, feed: Feed[Watch]) -> None:
        """Nobody watches it any more."""
        del self._feeds[feed.selector]
        start = feed.selector.keys.start
        match self.places.kind(feed.selector):
            case "key":
                _remove(self._keys, start, feed)
            case "prefix":
                length = len(start)
                _remove(self._prefixes[length], start, feed)
                if not self._prefixes[length]:
                    del self._prefixes[length]
            case "range":
                self._ranges.drop(feed)

    def _add(self, feed: Feed[Watch]) -> None:
        start = feed.selector.keys.start
        match self.places.kind(feed.selector):
            case "key":
                self._keys.setdefault(start, []).append(feed)
            case "prefix":
                self._prefixes.setdefault(len(start), {}).setdefault(start, []).append(feed)
            case "range":
                self._ranges.add(feed)

    def matching(self, key: bytes) -> list[Feed[Watch]]:
        """The feeds of all sets that have ``key``."""
        self._work += EVENT_WORK + LENGTH_WORK * len(self._prefixes)
        found = list(self._keys.get(key, ()))
        for length, prefixes in self._prefixes.items():
            found += prefixes.get(key[:length], ())
        found += self._ranges.matching(key)
        return found


def _remove(feeds: dict[K, list[Feed[Watch]]], at: K, feed: Feed[Watch]) -> None:
    feeds[at].remove(feed)
    if not feeds[at]:
        del feeds[at]


# --- fanout

# --- slow_readers:
# Who has to be cut off, so that what waits for slow readers stays bounded.

LOOKS_PER_EVENT = 16
"""At watches of a feed. A feed of more is looked at less often, so that its watches may have
a few events more than the limit: one in 16 of their number."""
PROMPT_S = 1.0
"""So long after a reader was woken it may be about to take what is there, or busy with it."""


def lagging(feed: Feed[Watch], events_max: int) -> list[Watch]:
    """Those for whom more than ``events_max`` wait; also sets when to look again.

    The first waiting change does not count: however many keys it changed, it is told as a whole,
    and whoever waits for it is not late.
    """
    total = feed.tail.events_before
    late, slowest = list[Watch](), total
    for watch in feed.watches:
        before = (watch.waiting.next or watch.waiting).events_before
        if total - before > events_max:
            late.append(watch)
        elif before < slowest:
            slowest = before
    feed.check_above = max(slowest + events_max, total + len(feed.watches) // LOOKS_PER_EVENT)
    return late


def waiting_bytes(feeds: Iterable[Feed[Watch]]) -> int:
    """In all feeds, for the slowest reader of each; sets what each counts as taken."""
    total = 0
    for feed in feeds:
        most = max((_late_bytes(feed, watch) for watch in feed.watches), default=0)
        feed.counted_bytes = feed.tail.bytes_before - most
        total += most
    return total


def heaviest(feeds: Iterable[Feed[Watch]]) -> list[Watch]:
    """Those for whom most bytes wait: more than half of what waits for the worst of all."""
    waiting = [(_late_bytes(feed, watch), watch) for feed in feeds for watch in feed.watches]
    worst = max((size for size, _ in waiting), default=0)
    return [watch for size, watch in waiting if size > worst // 2]


def _late_bytes(feed: Feed[Watch], watch: Watch) -> int:
    """What waits, but for a prompt reader's last change: however large, it could not take it."""
    size = feed.tail.bytes_before - watch.waiting.bytes_before
    return size - feed.last_bytes if size and _is_prompt(watch) else size


def _is_prompt(watch: Watch) -> bool:
    """Whether its reader waits for its turn, or had one just now."""
    return watch.is_waiting or get_running_loop().time() < watch.woken_s + PROMPT_S


# --- fanout

COLLECT_EVENTS = 1024

WORK_MAX = 10_000
FEED_WORK = 20
GATHER_WORK = 5
PARKED_PER_WORK = 4
"""In tenths of a microsecond: one call of ``deliver`` takes about a millisecond."""
ROOM_WORK_MAX = 300_000
"""That one call of ``collect`` delivers if there is no room for what is new: ten thousand events,
unless many feeds want them."""

End = Callable[[Watch, EndReason, int], None]


class Part:
    """What one feed gets of a revision."""

    __slots__ = ("events", "size_bytes")

    def __init__(self) -> None:
        self.events: list[Event] = []
        self.size_bytes = CHANGE_OVERHEAD_BYTES


class GatheredRevision:
    """A revision of several events on its way: gathered first, then told to one feed at a time.

    A feed that comes meanwhile may get a piece of it, but only watches that begin later have
    joined that one: they skip it.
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

    def taken(self, part: Part) -> tuple[Event, ...]:
        """The events of a part; of those that have all of them the same tuple."""
        events, part.events = part.events, []
        if len(events) < self.count:
            return tuple(events)
        self._all = self._all or tuple(events)
        return self._all


class Fanout:
    """The feeds, and those events that are on their way to them."""

    def __init__(self, machine: History, *, events_max: int, bytes_max: int, end: End) -> None:
        """``events_max`` for one watch, ``bytes_max`` for all; ``end`` is called to cut one off.

        ``bytes_max`` also bounds what is on its way to the feeds: it may be over by one slice.
        """
        self.index = FeedIndex()
        self.waking: deque[Watch] = deque()
        """Whose readers wait, and now have something."""
        self.seen = 0
        """Everything up to this revision was collected."""
        self._machine = machine
        self._events_max = events_max
        self._bytes_max = bytes_max
        self._end = end
        self._pending: deque[tuple[Event, int]] = deque()  # with their sizes in bytes
        self._pending_bytes = 0
        self._gathered: GatheredRevision | None = None
        self._waiting_bytes = 0  # for readers; what they took since the last look included

    @property
    def level(self) -> int:
        """Everything up to this revision is in the feeds."""
        if self._gathered is not None:
            return self._gathered.revision - 1
        return self._pending[0][0].revision - 1 if self._pending else self.seen

    @property
    def is_busy(self) -> bool:
        return bool(self._pending) or self._gathered is not None

    def join(self, watch: Watch) -> None:
        """``watch`` had everything that there is: from now on a feed tells it."""
        if not self.index:
            self._clear()
            self.seen = self._machine.revision
        watch.join(self.index.feed(watch.selector))

    def left(self, feed: Feed[Watch]) -> None:
        """A watch has left its feed."""
        if not feed.watches:
            self._waiting_bytes -= feed.tail.bytes_before - feed.counted_bytes
            self.index.drop(feed)

    def collect(self) -> None:
        """Take references to all events that are new: the next entry may make the history forget.

        If there is no room, even after some were delivered, they are left to the history.
        """
        machine, work = self._machine, 0
        if self.seen < machine.compacted_revision:
            self._lose(machine.compacted_revision)
        while self.seen < machine.revision and work < ROOM_WORK_MAX:
            if self._pending_bytes >= self._bytes_max:
                work += self._step()
                continue
            events = machine.events(self.seen, COLLECT_EVENTS)
            sizes = list(map(event_bytes, events))
            self._pending.extend(zip(events, sizes, strict=True))
            self._pending_bytes += sum(sizes) + CHANGE_OVERHEAD_BYTES * len(events)
            self.seen = events[-1].revision if events else machine.revision

    def deliver(self) -> None:
        """Some of what was collected goes to the feeds."""
        work = 0
        while work < WORK_MAX and self.is_busy:
            work += self._step()
        if not self._pending and self.index and self._machine.revision != self.seen:
            self.collect()

    def _lose(self, compacted_revision: int) -> None:
        """What happened up to here was forgotten before it was seen."""
        for feed in tuple(self.index):
            for watch in tuple(feed.watches):
                if watch.position < compacted_revision:
                    self._end(watch, "compacted", compacted_revision + 1)
        self._clear()
        self.seen = compacted_revision

    def _clear(self) -> None:
        self._pending.clear()
        self._pending_bytes = 0
        self._gathered = None

    # --- delivering ------------------------------------------------------------------------

    def _step(self) -> int:
        """A little of the next revision; about how much work it was."""
        pending, gathered = self._pending, self._gathered
        if gathered is not None and (not pending or pending[0][0].revision != gathered.revision):
            return self._tell(gathered)
        event, size_bytes = pending.popleft()
        self._pending_bytes -= CHANGE_OVERHEAD_BYTES + size_bytes
        if gathered is None:
            if not pending or pending[0][0].revision != event.revision:
                return self._deliver(event, size_bytes)
            gathered = self._gathered = GatheredRevision(event.revision)
        return self._gather(gathered, event, size_bytes)

    def _deliver(self, event: Event, size_bytes: int) -> int:
        """A revision of one event."""
        before = self.index.work
        feeds = [feed for feed in self.index.matching(event.key) if feed.selector.wants(event)]
        work = self.index.work - before
        if feeds:
            work += self._append(feeds, (event,), CHANGE_OVERHEAD_BYTES + size_bytes)
        return work

    def _gather(self, gathered: GatheredRevision, event: Event, size_bytes: int) -> int:
        """One event of several of a revision."""
        before = self.index.work
        feeds = self.index.matching(event.key)
        gathered.count += 1
        for feed in feeds:
            if feed.selector.wants(event):
                gathered.add(feed, event, size_bytes)
        return self.index.work - before + GATHER_WORK * len(feeds)

    def _tell(self, gathered: GatheredRevision) -> int:
        """All of a revision for one feed."""
        if gathered.undelivered is None:
            gathered.undelivered = iter(gathered.parts.items())
        feed, part = next(gathered.undelivered, (None, None))
        if feed is None or part is None:
            self._gathered = None
        elif feed.watches:  # else it was dropped meanwhile
            return self._append([feed], gathered.taken(part), part.size_bytes)
        return 1

    def _append(self, feeds: Sequence[Feed[Watch]], events: tuple[Event, ...], size: int) -> int:
        """``size``: of the change, in bytes."""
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
                self._cut(lagging(feed, self._events_max))
        if self._waiting_bytes > self._bytes_max:
            self._make_room()
            work += WORK_MAX
        return work

    # --- memory ----------------------------------------------------------------------------

    def _cut(self, watches: list[Watch]) -> None:
        for watch in watches:
            self._end(watch, "lagging", watch.progress + 1)

    def _make_room(self) -> None:
        """Look who has taken what; if that is not enough, cut off those for whom most waits."""
        self._waiting_bytes = waiting_bytes(self.index)
        while self._waiting_bytes > self._bytes_max:
            self._cut(heaviest(self.index))
            self._waiting_bytes = waiting_bytes(self.index)
