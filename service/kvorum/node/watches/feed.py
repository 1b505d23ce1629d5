"""Feeds: the changes of one set of keys, shared by everybody who watches exactly that set.

A feed is a chain of links. Each watch holds the first link that its reader has not taken; the
last link is empty and waits for the next change. So a change is stored once for all watches,
costs nothing per watch, and its memory is free as soon as the slowest one has taken it.
"""

import asyncio
from asyncio import Handle
from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from operator import attrgetter
from typing import Final, Generic, Protocol, TypeVar

from msgspec import Struct

from kvorum.mvcc.types import Event, KeyRange

# --- feed


class Change(Struct, frozen=True, gc=False):
    """Everything that one revision did to the keys that somebody watches, in order."""

    revision: int
    events: tuple[Event, ...]


W = TypeVar("W")

CHANGE_OVERHEAD_BYTES = 256
"""What a waiting change costs besides its keys and values."""

TAKE_CHANGES_MAX = 64
TAKE_BYTES_MAX = 256 << 10
"""What a reader is given at once ends at either, after one change at least: it encodes that in
one go, while everybody else waits."""

Changes = tuple[Change, ...]


class Selector(Struct, frozen=True, gc=False):
    """What a watch is about."""

    keys: KeyRange
    puts: bool = True
    deletes: bool = True

    def wants(self, event: Event) -> bool:
        """Whether an event of one of its keys is of a kind that it is about."""
        return self.deletes if event.record is None else self.puts


class Link(Struct, eq=False):
    """One place in a chain; the counts are of all that went through the feed before it."""

    events_before: int
    bytes_before: int
    change: Change | None = None
    next: "Link | None" = None


class Portion:
    """What a reader is given at once, from ``first`` on: the same for all who stand there.

    ``end`` is where the next portion begins; ``is_full``: there may be more at once.
    """

    __slots__ = ("changes", "end", "events", "first", "is_full")

    def __init__(self, first: Link) -> None:
        changes, link = list[Change](), first
        bytes_max = first.bytes_before + TAKE_BYTES_MAX
        while (change := link.change) is not None and link.next is not None:
            changes.append(change)
            link = link.next
            if len(changes) >= TAKE_CHANGES_MAX or link.bytes_before >= bytes_max:
                break
        self.first, self.end = first, link
        self.changes: Changes = tuple(changes)
        self.events = link.events_before - first.events_before
        self.is_full = len(changes) >= TAKE_CHANGES_MAX or link.bytes_before >= bytes_max


class Feed(Generic[W]):
    """``watches`` are all of this feed, ``parked`` those whose readers wait for a change."""

    __slots__ = (
        "check_above",
        "counted_bytes",
        "last_bytes",
        "parked",
        "selector",
        "tail",
        "watches",
    )

    def __init__(self, selector: Selector) -> None:
        self.selector = selector
        self.tail = Link(0, 0)
        self.last_bytes = 0  # of the last change
        self.watches: dict[W, None] = {}  # sets in order of arrival: the same at every run
        self.parked: dict[W, None] = {}
        self.check_above = 0  # for the hub: events after which some watch may lag
        self.counted_bytes = 0  # for the hub: up to here nobody waits for anything

    def append(self, change: Change, size_bytes: int) -> None:
        """The next change; revisions grow. ``size_bytes``: about what it occupies."""
        link = self.tail
        link.change = change
        self.tail = Link(link.events_before + len(change.events), link.bytes_before + size_bytes)
        link.next = self.tail
        self.last_bytes = size_bytes


def event_bytes(event: Event) -> int:
    """Of its key and values."""
    size = len(event.key)
    if event.record is not None:
        size += len(event.record.value)
    if event.previous is not None:
        size += len(event.previous.value)
    return size


# --- frames:
# Changes as the bytes of a front end, each made once for everybody who watches alike.

_FRAMES_BYTES_MAX = 8 << 20
_FRAMES_MAX = 1024
_PART_BYTES = 64 << 10
"""Frames that wait are sent together up to about this size."""


class FrameCache:
    """Frames of recent changes, bounded in number and bytes; the oldest go first.

    Those who watch the same keys are given the same events: these tell which frame it is. They
    are kept with it, since as long as they live nothing else can have their identities.
    """

    def __init__(
        self,
        make: Callable[[Change], bytes],
        *,
        frames_max: int = _FRAMES_MAX,
        bytes_max: int = _FRAMES_BYTES_MAX,
    ) -> None:
        self._make = make
        self._frames_max = frames_max
        self._bytes_max = bytes_max
        self._kept: dict[tuple[int, ...], tuple[tuple[Event, ...], bytes, int]] = {}
        self._bytes = 0
        self._told: tuple[Changes, bytes] = (), b""  # the last ones, and their only part

    def parts(self, changes: Changes) -> Iterator[bytes]:
        """What is to be sent of them, part by part, since the client may read slowly.

        If that is one part, as nearly always, it is made once for all readers who are given
        these changes one after the other.
        """
        if changes is self._told[0]:
            yield self._told[1]
            return
        parts = joined(map(self.of, changes))
        first = next(parts, b"")
        replaced_bytes = sum(_replaced_bytes(change.events) for change in changes)
        if len(first) < _PART_BYTES and replaced_bytes < self._bytes_max:  # nothing follows
            self._told = changes, first
        yield first
        yield from parts

    def of(self, change: Change) -> bytes:
        names = tuple(map(id, change.events))
        kept = self._kept.get(names)
        if kept is not None:
            return kept[1]
        frame = self._make(change)
        size_bytes = len(frame) + _replaced_bytes(change.events)
        if size_bytes <= self._bytes_max:
            self._kept[names] = change.events, frame, size_bytes
            self._bytes += size_bytes
            self._make_room()
        return frame

    def _make_room(self) -> None:
        while self._bytes > self._bytes_max or len(self._kept) > self._frames_max:
            *_, size_bytes = self._kept.pop(next(iter(self._kept)))
            self._bytes -= size_bytes


def is_cacheable(changes: Changes) -> bool:
    """Whether their frames are, for others who watch alike.

    Else there may be the values of a whole folder. To encode these takes seconds: do it event by
    event, with turns for others.
    """
    size_bytes = sum(event_bytes(event) for change in changes for event in change.events)
    return size_bytes <= _FRAMES_BYTES_MAX


def _replaced_bytes(events: Iterable[Event]) -> int:
    """Values that the store and its history may have let go of, and these events hold."""
    return sum(len(event.previous.value) for event in events if event.previous is not None)


def joined(frames: Iterable[bytes]) -> Iterator[bytes]:
    """As they are to be sent: each is made when its part is asked for."""
    part, size_bytes = list[bytes](), 0
    for frame in frames:
        part.append(frame)
        size_bytes += len(frame)
        if size_bytes >= _PART_BYTES:
            yield b"".join(part)
            part, size_bytes = [], 0
    if part:
        yield b"".join(part)


# --- past_changes:
# What watches read that begin in the past.
#
# When a node stops, all its watchers come to another one at once, each from its own revision.
# If each of them looked at each event since, that would hold the node up for minutes. So events
# are cut into slices, each sorted by key, and a watch looks up its keys in each slice.

SLICE_EVENTS = 256
SLICE_BYTES = 256 << 10
"""A slice ends at either, after one revision at least; a reader gets at most one at once."""
SLICES_MAX = 512
"""That are kept for the watches which come next: those of the history's default length."""
LOOKS_MAX = 16
"""At slices without anything for a watch, before it is another one's turn."""
SHARED_MAX = 16
"""Sets of keys, of which the changes in a slice are made once for all who watch them."""


class History(Protocol):
    """What watches need of the state machine."""

    @property
    def revision(self) -> int: ...

    @property
    def compacted_revision(self) -> int:
        """Events at or below it are forgotten."""
        ...

    def events(self, after_revision: int, limit: int, /) -> Sequence[Event]:
        """In order, whole revisions, about ``limit`` events but one revision at least."""
        ...


class Slice:
    """All events of the revisions above ``after`` up to ``upto``, also by key."""

    __slots__ = ("_by_key", "_events", "_keys", "_shared", "after", "upto")

    def __init__(self, after: int, upto: int, events: Sequence[Event]) -> None:
        self.after = after
        self.upto = upto
        self._events = events
        # Stable, so that events of one key stay in order.
        self._by_key = sorted(range(len(events)), key=lambda place: events[place].key)
        self._keys = [events[place].key for place in self._by_key]
        self._shared: dict[Selector, Changes] = {}

    def changes(self, selector: Selector, after: int) -> Changes:
        """Those of its keys above ``after``, in order."""
        places = self._places(selector.keys)
        if not places:
            return ()
        shared = self._shared.get(selector)
        if shared is None:
            shared = self._changes(selector, places)
            if len(self._shared) < SHARED_MAX:
                self._shared[selector] = shared
        if after <= self.after:
            return shared
        return tuple(each for each in shared if each.revision > after)

    def _places(self, keys: KeyRange) -> list[int]:
        begin = bisect_left(self._keys, keys.start)
        end = len(self._keys) if keys.end is None else bisect_left(self._keys, keys.end, lo=begin)
        return self._by_key[begin:end]

    def _changes(self, selector: Selector, places: list[int]) -> Changes:
        changes, together = list[Change](), list[Event]()
        for place in sorted(places):
            event = self._events[place]
            if not selector.wants(event):
                continue
            if together and together[-1].revision != event.revision:
                changes.append(Change(together[0].revision, tuple(together)))
                together = []
            together.append(event)
        if together:
            changes.append(Change(together[0].revision, tuple(together)))
        return tuple(changes)


class PastChanges:
    """The slices that watches are reading just now."""

    def __init__(self, machine: History) -> None:
        self._machine = machine
        self._slices: list[Slice] = []  # apart from each other, in order of revision

    def read(self, selector: Selector, after: int) -> tuple[Changes, int]:
        """The next changes after a revision, and up to which these are all. Raises ``Compacted``.

        There may be none although there are some behind: the second number is the progress.
        """
        for _ in range(LOOKS_MAX):
            piece = self._slice(after)
            changes = piece.changes(selector, after)
            after = piece.upto
            if changes or after >= self._machine.revision:
                return changes, after
        return (), after

    def forget(self) -> None:
        """Keep nothing: nobody reads any more."""
        self._slices.clear()

    def _slice(self, after: int) -> Slice:
        """The one that tells what came right after this revision, which is not the last."""
        slices = self._slices
        place = bisect_left(slices, after + 1, key=attrgetter("upto"))
        if place < len(slices) and slices[place].after <= after:
            return slices[place]
        piece = self._cut(place, after)
        slices.insert(place, piece)
        if len(slices) > SLICES_MAX:
            del slices[0]
        return piece

    def _cut(self, place: int, after: int) -> Slice:
        """A new one; it ends where the next one begins, so that no event is in two of them."""
        events = self._machine.events(after, SLICE_EVENTS)
        if not events:
            return Slice(after, self._machine.revision, ())
        upto = _end(events)
        if place < len(self._slices):
            upto = min(upto, self._slices[place].after)
        return Slice(after, upto, [event for event in events if event.revision <= upto])


def _end(events: Sequence[Event]) -> int:
    """The last revision that still fits in a slice."""
    size_bytes, upto = 0, events[0].revision
    for event in events:
        if event.revision != upto and size_bytes > SLICE_BYTES:
            return upto
        upto = event.revision
        size_bytes += event_bytes(event)
    return upto


# --- resuming:
# Clients can resume a watch elsewhere although it has told them nothing for long.
#
# They go on from what they were told last, and by then what came after it may be forgotten. So they
# are told before that that there was nothing for them.

LOOK_S: Final = 2.0
LOOKS_PER_TURN: Final = 64
"""At streams, in one turn of the event loop: each may have something to send then."""


class Node(Protocol):
    def fading_revision(self) -> int:
        """What happened up to here is forgotten before long."""
        ...


class Stream(Protocol):
    def keep_resumable(self, fading_revision: int, /) -> None:
        """What happened up to this revision is forgotten before long."""
        ...


class ProgressNotifier:
    """Looks after all streams of a front end together; without one it does nothing."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._streams: dict[Stream, None] = {}  # the same order at every run
        self._due: deque[Stream] = deque()
        self._timer: Handle | None = None

    @contextmanager
    def register(self, stream: Stream) -> Iterator[None]:
        self._streams[stream] = None
        if self._timer is None:
            self._set_timer()
        try:
            yield
        finally:
            del self._streams[stream]

    def _set_timer(self) -> None:
        self._timer = asyncio.get_running_loop().call_later(LOOK_S, self._begin)

    def _begin(self) -> None:
        self._timer = None
        if self._streams:
            self._due.extend(self._streams)
            self._look()

    def _look(self) -> None:
        fading_revision = self._node.fading_revision()
        for _ in range(min(len(self._due), LOOKS_PER_TURN)):
            self._due.popleft().keep_resumable(fading_revision)
        if self._due:
            self._timer = asyncio.get_running_loop().call_soon(self._look)
        else:
            self._set_timer()
