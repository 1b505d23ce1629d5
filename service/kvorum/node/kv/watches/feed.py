"""The data that watches share, so that its cost does not grow with their number.

- ``Feed``: the live changes of one key range, for synced watches.
- ``HistoryReader``: indexed slices of the history, for unsynced watches.
- ``FrameCache``: changes in the wire format of a front end.
- ``ProgressNotifier``: one timer that keeps the idle streams of a front end resumable.
"""

import asyncio
from asyncio import Handle
from bisect import bisect_left, bisect_right
from collections import OrderedDict, deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from itertools import groupby
from operator import attrgetter
from typing import Final, Protocol

from msgspec import Struct

from kvorum.mvcc.types import Event, KeyRange, Record
from kvorum.node.options import WATCH_SLICE_EVENTS

# --- Feeds ------------------------------------------------------------------------------------


class Change(Struct, frozen=True, gc=False):
    """The events of one revision that match a watch, in order."""

    revision: int
    events: tuple[Event, ...]


CHANGE_OVERHEAD_BYTES = 256
"""The estimated memory of a buffered change, excluding keys and values."""

TAKE_CHANGES_MAX = 64
TAKE_BYTES_MAX = 256 << 10
"""A batch ends at either limit, but has at least one change. Encoding it blocks the loop."""

type Changes = tuple[Change, ...]


class Selector(Struct, frozen=True, gc=False):
    """The key range and the event types of a watch."""

    keys: KeyRange
    puts: bool = True
    deletes: bool = True

    def wants(self, event: Event) -> bool:
        """Return whether the watch wants this type of event (put or delete), whatever its key."""
        return self.deletes if event.record is None else self.puts


class Link(Struct, eq=False):
    """A node in a feed's linked list. The counters are totals over all earlier links."""

    events_before: int
    bytes_before: int
    change: Change | None = None
    next: Link | None = None


class Batch:
    """The changes that one read returns, shared by all readers that are at link ``first``.

    The next batch starts at ``end``. If ``is_full``, more changes may already be available.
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


class Feed[W]:
    """The changes that match one selector, as a linked list shared by all of its watches.

    Each watch references its first unread link, and the tail is an empty link for the next change.
    A change is therefore stored once, costs nothing per watch, and is freed when the slowest reader
    has passed it. ``parked`` holds the watches whose readers are waiting for a change.
    """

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
        self.last_bytes = 0  # the size of the last change
        self.watches: dict[W, None] = {}  # dicts keep the order deterministic
        self.parked: dict[W, None] = {}
        self.check_above = 0  # look for lagging watches above this event count
        self.counted_bytes = 0  # all readers are known to be past this byte count

    def append(self, change: Change, size_bytes: int) -> None:
        """Append the events of a higher revision. ``size_bytes`` estimates their memory."""
        link = self.tail
        link.change = change
        self.tail = Link(link.events_before + len(change.events), link.bytes_before + size_bytes)
        link.next = self.tail
        self.last_bytes = size_bytes


def event_bytes(event: Event) -> int:
    """Return the size of an event's key, new value and previous value."""
    size = len(event.key)
    if event.record is not None:
        size += len(event.record.value)
    if event.previous is not None:
        size += len(event.previous.value)
    return size


# --- Reading the history ----------------------------------------------------------------------

SLICE_BYTES = 256 << 10
"""A slice ends at this size or at its number of events, but has at least one revision."""
SLICES_MAX = 512
"""The number of cached slices, enough for a history of the default length."""
EMPTY_SLICES_MAX = 16
"""The slices without a match that one read scans before it yields to other watches."""
SHARED_MAX = 16
"""The number of selectors whose changes each slice caches."""


class WatchedState(Protocol):
    """The part of the state machine that watches read."""

    @property
    def revision(self) -> int: ...

    @property
    def compacted_revision(self) -> int:
        """The revision at or below which events are no longer available."""

    def get(self, key: bytes, /) -> Record | None:
        """Return a key's record at the current revision."""

    def events(self, after_revision: int, limit: int, /) -> Sequence[Event]:
        """Return about ``limit`` events in order, as whole revisions and at least one."""


class Slice:
    """The events of the revisions in (``after``, ``upto``], indexed by key."""

    __slots__ = ("_by_key", "_events", "_keys", "_shared", "after", "upto")

    def __init__(self, after: int, upto: int, events: Sequence[Event]) -> None:
        self.after = after
        self.upto = upto
        self._events = events
        # The sort is stable, so the events of a key stay in order.
        self._by_key = sorted(range(len(events)), key=lambda position: events[position].key)
        self._keys = [events[position].key for position in self._by_key]
        self._shared: dict[Selector, Changes] = {}

    def changes(self, selector: Selector, after: int) -> Changes:
        """Return this history slice's changes after revision ``after`` that match a watch."""
        positions = self._positions(selector.keys)
        if not positions:
            return ()
        shared = self._shared.get(selector)
        if shared is None:
            shared = self._changes(selector, positions)
            if len(self._shared) < SHARED_MAX:
                self._shared[selector] = shared
        if after <= self.after:
            return shared
        return tuple(change for change in shared if change.revision > after)

    def _positions(self, keys: KeyRange) -> list[int]:
        start = bisect_left(self._keys, keys.start)
        end = len(self._keys) if keys.end is None else bisect_left(self._keys, keys.end, lo=start)
        return self._by_key[start:end]

    def _changes(self, selector: Selector, positions: list[int]) -> Changes:
        """Group by revision the events at these positions whose type ``selector`` wants."""
        events = filter(selector.wants, (self._events[position] for position in sorted(positions)))
        groups = groupby(events, attrgetter("revision"))
        return tuple(Change(revision, tuple(group)) for revision, group in groups)


class HistoryReader:
    """Reads the history for unsynced watches, through a cache of slices.

    When a node stops, its watchers all move to another node at once, each with its own revision.
    Scanning every event for each of them would block that node for minutes. Instead, the history is
    cut into slices that are sorted by key, and each watch looks up its keys in each slice.
    """

    def __init__(self, machine: WatchedState, slice_events: int = WATCH_SLICE_EVENTS) -> None:
        self._machine = machine
        self._slice_events = slice_events
        self._slices: list[Slice] = []  # disjoint, in revision order

    def read(self, selector: Selector, after: int) -> tuple[Changes, int]:
        """Read a watch's next past changes after revision ``after``, for catching up.

        Also return the revision up to which they are complete. The result can be empty although
        later changes exist. Raises ``Compacted``.
        """
        for _ in range(EMPTY_SLICES_MAX):
            history_slice = self._slice(after)
            changes = history_slice.changes(selector, after)
            after = history_slice.upto
            if changes or after >= self._machine.revision:
                return changes, after
        return (), after

    def clear(self) -> None:
        """Drop the cached slices of history that watches use to catch up."""
        self._slices.clear()

    def _slice(self, after: int) -> Slice:
        """Return the cached or newly read slice with revision ``after + 1``, which must exist."""
        slices = self._slices
        position = bisect_left(slices, after + 1, key=attrgetter("upto"))
        if position < len(slices) and slices[position].after <= after:
            return slices[position]
        history_slice = self._load(position, after)
        slices.insert(position, history_slice)
        if len(slices) > SLICES_MAX:
            del slices[0]
        return history_slice

    def _load(self, position: int, after: int) -> Slice:
        """Read the slice after revision ``after``, up to the cached slice at ``position``."""
        events = self._machine.events(after, self._slice_events)
        if not events:
            return Slice(after, self._machine.revision, ())
        size_bytes, upto = 0, events[0].revision
        for event in events:
            if size_bytes > SLICE_BYTES:
                break
            upto = event.revision
            size_bytes += event_bytes(event)
        if position < len(self._slices):
            upto = min(upto, self._slices[position].after)
        return Slice(after, upto, events[: bisect_right(events, upto, key=attrgetter("revision"))])


# --- Encoded changes --------------------------------------------------------------------------

_FRAMES_BYTES_MAX = 8 << 20
_FRAMES_MAX = 1024
_FRAME_EVENTS_MAX = 10_000
_PART_BYTES = 64 << 10
"""Frames are joined into writes of about this size."""


class FrameCache:
    """Caches encoded changes, so that each is encoded once for all watches that receive it.

    The cache is bounded by count and size, and evicts the oldest frame first. Its key is the
    identity of the events, which watches share. Each entry keeps its events alive, so that their
    ids cannot be reused.
    """

    def __init__(
        self,
        encode: Callable[[Change], bytes],
        *,
        frames_max: int = _FRAMES_MAX,
        bytes_max: int = _FRAMES_BYTES_MAX,
    ) -> None:
        self._encode = encode
        self._frames_max = frames_max
        self._bytes_max = bytes_max
        self._cache = OrderedDict[tuple[int, ...], tuple[tuple[Event, ...], bytes, int]]()
        self._bytes = 0
        self._last: tuple[Changes, bytes] = (), b""  # the last batch that had a single part

    def parts(self, changes: Changes) -> Iterator[bytes]:
        """Yield watch changes encoded for the wire, in parts, as the client reads them.

        There is usually one part, and it is reused for consecutive readers of the same batch.
        """
        if changes is self._last[0]:
            yield self._last[1]
            return
        parts = joined(map(self.of, changes))
        first = next(parts, b"")
        replaced_bytes = sum(_replaced_bytes(change.events) for change in changes)
        if len(first) < _PART_BYTES and replaced_bytes < self._bytes_max:  # the only part
            self._last = changes, first
        yield first
        yield from parts

    def of(self, change: Change) -> bytes:
        """Return one revision's watch events encoded for the wire, from the cache if possible."""
        key = tuple(map(id, change.events))
        cached = self._cache.get(key)
        if cached is not None:
            return cached[1]
        frame = self._encode(change)
        size_bytes = len(frame) + _replaced_bytes(change.events)
        if size_bytes <= self._bytes_max:
            self._cache[key] = change.events, frame, size_bytes
            self._bytes += size_bytes
            while self._bytes > self._bytes_max or len(self._cache) > self._frames_max:
                self._bytes -= self._cache.popitem(last=False)[1][2]
        return frame


def is_cacheable(changes: Changes) -> bool:
    """Return whether these watch changes are small enough to encode at once and cache.

    A range delete can carry the values of a whole prefix, which take seconds to encode. The caller
    should encode such changes event by event, and yield to the event loop in between.
    """
    if sum(len(change.events) for change in changes) > _FRAME_EVENTS_MAX:
        return False
    size_bytes = sum(event_bytes(event) for change in changes for event in change.events)
    return size_bytes <= _FRAMES_BYTES_MAX


def _replaced_bytes(events: Iterable[Event]) -> int:
    """Return the total size of the events' previous values, which only they may keep in memory."""
    return sum([len(event.previous.value) for event in events if event.previous is not None])


def joined(frames: Iterable[bytes]) -> Iterator[bytes]:
    """Lazily concatenate encoded watch messages into chunks of about ``_PART_BYTES``."""
    part, size_bytes = list[bytes](), 0
    for frame in frames:
        part.append(frame)
        size_bytes += len(frame)
        if size_bytes >= _PART_BYTES:
            yield b"".join(part)
            part, size_bytes = [], 0
    if part:
        yield b"".join(part)


# --- Progress notifications -------------------------------------------------------------------

PROGRESS_INTERVAL_S: Final = 2.0
STREAMS_PER_STEP: Final = 64
"""The streams notified per event loop iteration. Each may send a message."""


class Node(Protocol):
    def compaction_horizon(self) -> int:
        """Return the revision up to which the history will soon be compacted."""


class Stream(Protocol):
    def keep_resumable(self, compaction_horizon: int, /) -> None:
        """Send a progress notification if the client's last revision will soon be compacted."""


class ProgressNotifier:
    """Keeps the idle watch streams of a front end resumable.

    A client resumes from the last revision that it received, which can be compacted if its keys
    rarely change. Streams are therefore asked periodically to send a progress notification before
    that happens. The timer runs only while streams are registered.
    """

    def __init__(self, node: Node) -> None:
        self._node = node
        self._streams: dict[Stream, None] = {}  # a dict keeps the order deterministic
        self._pending: deque[Stream] = deque()
        self._timer: Handle | None = None

    @contextmanager
    def register(self, stream: Stream) -> Iterator[None]:
        """Send periodic progress notifications to a watch stream as needed, inside the block."""
        self._streams[stream] = None
        if self._timer is None:
            self._set_timer()
        try:
            yield
        finally:
            del self._streams[stream]

    def _set_timer(self) -> None:
        self._timer = asyncio.get_running_loop().call_later(PROGRESS_INTERVAL_S, self._start_round)

    def _start_round(self) -> None:
        self._timer = None
        if self._streams:
            self._pending.extend(self._streams)
            self._notify_some()

    def _notify_some(self) -> None:
        compaction_horizon = self._node.compaction_horizon()
        for _ in range(min(len(self._pending), STREAMS_PER_STEP)):
            self._pending.popleft().keep_resumable(compaction_horizon)
        if self._pending:
            self._timer = asyncio.get_running_loop().call_soon(self._notify_some)
        else:
            self._set_timer()
