"""Which feeds an event concerns, without asking each of them."""

from bisect import bisect_right
from collections.abc import Iterator
from typing import Literal, TypeVar

from kvorum.errors import Overloaded
from kvorum.mvcc.types import prefix_range, single_key
from kvorum.node.watches.feed import Feed, Selector
from kvorum.node.watches.watch import Watch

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
    enough for that (see :mod:`kvorum.node.watches.index`).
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
