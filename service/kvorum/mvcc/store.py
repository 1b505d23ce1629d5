"""Keys, values and revisions, those of the past too.

One revision numbers the whole store: it grows by one with every write that
changes something, so it orders all writes and names a state. A reader may keep a
record: it is never changed.

Records lie in shards, by a checksum of the key that is the same on every node: one dict of a
million keys would hold up everybody for long whenever it grows. Their keys lie in order beside.
What was before is in :mod:`kvorum.mvcc.history`.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Sequence
from heapq import merge
from itertools import chain, islice, repeat
from typing import Final
from zlib import crc32

from kvorum.errors import Compacted, FutureRevision
from kvorum.mvcc.commands import Put, PutOp
from kvorum.mvcc.hashing import PRIME, combine, overwrite_digest, record_digest, records_digest
from kvorum.mvcc.history import History
from kvorum.mvcc.keys import FrozenMap, OrderedKeys
from kvorum.mvcc.types import (
    Change,
    Event,
    Folder,
    KeyRange,
    Level,
    RangePage,
    Record,
    StoreView,
    is_own,
    prefix_range,
)

# --- levels:
# Keys whose names have parts, one level at a time: folders, and the keys beside them.
#
# Most levels have many keys and few folders, so whole chunks of the ordered keys are looked at
# at once: as many delimiters as their common prefix has say that no folder begins there.

LOOKED_MAX: Final = 50_000
"""Keys that one answer looks at, about: some milliseconds in which nobody else is served."""
FOLDER_COST: Final = 50
"""A folder takes the time of so many keys."""


class Part:
    """What one answer takes of a level; ``limit`` None: only folders."""

    def __init__(
        self,
        limit: int | None,
        bytes_max: int,
        value_bytes_max: int | None,
        get: Callable[[bytes], Record | None],
    ) -> None:
        self.items: list[tuple[bytes, Record]] = []
        self.folders: list[Folder] = []
        self._limit = limit
        self._bytes_left = bytes_max
        self._value_bytes_max = value_bytes_max
        self._get = get
        self._looked = 0

    def add(self, entry: tuple[bytes, ...] | Folder) -> bytes | None:
        """Where to go on if there is no room for it, or for all of it."""
        if isinstance(entry, Folder):
            if self._is_full():
                return entry.prefix
            self.folders.append(entry)
            self._looked += FOLDER_COST
            return None
        if self._limit is not None:
            return next((key for key in entry if not self._has_taken(key)), None)
        if self._is_full():
            return entry[0]
        self._looked += len(entry)
        return None

    def _is_full(self) -> bool:
        if self._limit is not None and len(self.items) + len(self.folders) >= self._limit:
            return True
        return self._looked >= LOOKED_MAX or self._bytes_left <= 0

    def _has_taken(self, key: bytes) -> bool:
        if self._is_full():
            return False
        record = self._get(key)
        assert record is not None, "every key in order has a record"
        self.items.append((key, record))
        shown = len(record.value)
        if self._value_bytes_max is not None:
            shown = min(shown, self._value_bytes_max)
        self._bytes_left -= len(key) + shown
        return True


class Levels:
    """Of all keys below ``prefix``; ``delimiter`` is one character."""

    def __init__(self, keys: OrderedKeys[bytes], prefix: bytes, delimiter: bytes) -> None:
        self._keys = keys
        self._prefix = prefix
        self._end = prefix_range(prefix).end
        self._delimiter = delimiter
        self._behind = delimiter[:-1] + bytes((delimiter[-1] + 1,))  # UTF-8 has no byte 0xff
        self._usual = prefix.count(delimiter)  # in a key of this level

    @property
    def count(self) -> int:
        return self._keys.count(self._prefix, self._end)

    def entries(self, start: bytes) -> Iterator[tuple[bytes, ...] | Folder]:
        """Keys of this level, as many as stand together, and folders: in order, from ``start``."""
        rank = self._keys.count(self._prefix, start)
        pieces = self._keys.pieces(start, self._end)
        while (piece := next(pieces, None)) is not None:
            entry = None
            for entry in self._of_piece(piece, rank):
                yield entry
                rank += entry.keys if isinstance(entry, Folder) else len(entry)
            if isinstance(entry, Folder):  # it may go on: pass over the rest of it
                pieces = self._keys.pieces(self._end_of(entry), self._end)

    def _end_of(self, folder: Folder) -> bytes:
        return folder.prefix[: -len(self._delimiter)] + self._behind

    def _of_piece(
        self, piece: tuple[bytes, ...], rank: int
    ) -> Iterator[tuple[bytes, ...] | Folder]:
        if b"".join(piece).count(self._delimiter) == self._usual * len(piece):
            if piece:
                yield piece
            return
        first = len(self._prefix)
        place = beside = 0
        while place < len(piece):
            cut = piece[place].find(self._delimiter, first)
            if cut < 0:
                place += 1
                continue
            if beside < place:
                yield piece[beside:place]
            name, end = piece[place][:cut] + self._delimiter, piece[place][:cut] + self._behind
            beside = bisect_left(piece, end, place)
            keys = beside - place if beside < len(piece) else self._keys.count(name, end)
            yield Folder(name, keys, rank + place)
            place = beside
        if beside < place:
            yield piece[beside:place]


# --- reads:
# What can be asked of a store: nothing here changes it.

SHARDS: Final = 1024
"""Of records; a power of two."""
MASK: Final = SHARDS - 1
COUNTED_AT_ONCE: Final = 4096
"""Changes that a count of the past goes through in a step: about a millisecond."""
PASSED_OVER_MAX: Final = 10_000
"""Keys that a page of the past passes over because they did not exist then: nobody else is served
meanwhile. The next page goes on behind them."""
STEPS_MAX: Final = 30_000
"""Changes that a page of the past goes back through, more only for its last key: about a tenth of a
second. The next page goes on behind that."""


class StoreReads:
    """The reading half of the store, which sets what it stands on.

    ``revision`` is 0 while nothing was ever written.
    """

    __slots__ = ("_history", "_keys", "_shards", "revision")

    _shards: list[dict[bytes, Record]]
    _keys: OrderedKeys[bytes]
    _history: History
    revision: int

    def __len__(self) -> int:
        return len(self._keys)

    def __iter__(self) -> Iterator[tuple[bytes, Record]]:
        """All keys in order, with their records; not while writing."""
        for key in self._keys:
            yield key, self._shards[crc32(key) & MASK][key]

    def get(self, key: bytes) -> Record | None:
        return self._shards[crc32(key) & MASK].get(key)

    def get_at(self, key: bytes, revision: int) -> Record | None:
        """What the key held at ``revision``. Raises Compacted and FutureRevision."""
        self._check(revision)
        return self._history.former(key, self.get(key), revision)[0]

    def range(
        self,
        keys: KeyRange,
        *,
        revision: int = 0,
        limit: int,
        bytes_max: int,
        reverse: bool = False,
        containing: bytes = b"",
        value_bytes_max: int | None = None,
    ) -> RangePage:
        """The first ``limit`` keys of a range at ``revision``, the present one for 0.

        Only those ``containing`` that; if all begin with something, behind it. A page ends early
        when its keys and values come to ``bytes_max``, of each value ``value_bytes_max`` at most;
        it has one at least, if there is one. It also ends early when it passed over
        ``PASSED_OVER_MAX`` keys that did not exist then, or do not contain that, or went through
        ``STEPS_MAX`` changes. Raises Compacted and FutureRevision.
        """
        revision = revision or self.revision
        if revision != self.revision:
            self._check(revision)
        page: list[tuple[bytes, Record]] = []
        size_bytes = passed_over = 0
        last: bytes | None = None
        common = _common_bytes(keys) if containing else 0
        history = self._history
        steps_max = history.steps + STEPS_MAX
        for key, record in self._items(keys, revision, reverse=reverse):
            if record is None or (containing and key.find(containing, common) < 0):
                if passed_over >= PASSED_OVER_MAX:
                    return RangePage(revision, tuple(page), more=True, last=last)
                passed_over += 1
            elif len(page) >= limit or (page and size_bytes >= bytes_max):
                return RangePage(revision, tuple(page), more=True, last=last)
            else:
                page.append((key, record))
                shown = len(record.value)
                if value_bytes_max is not None:
                    shown = min(shown, value_bytes_max)
                size_bytes += len(key) + shown
            last = key
            if history.steps > steps_max:
                return RangePage(revision, tuple(page), more=True, last=last)
        return RangePage(revision, tuple(page), more=False)

    def count(self, keys: KeyRange, revision: int = 0) -> int:
        """How many keys a range has; O(log n) now, O(history) at a former revision.

        Raises Compacted and FutureRevision.
        """
        if revision in (0, self.revision):
            return self._keys.count(keys.start, keys.end)
        steps = self.counting(keys, revision)
        while (count := next(steps)) is None:
            pass
        return count

    def counting(self, keys: KeyRange, revision: int) -> Iterator[int | None]:
        """:meth:`count` in short steps: None after each but the last, then the number.

        It is that of the time of the call, whatever the store becomes between steps.
        """
        count = self.count(keys)
        if revision in (0, self.revision):
            return iter((count,))
        self._check(revision)
        return _count_back(count, keys, self._history.later(revision))

    def narrowed(self, keys: KeyRange, offset: int, *, reverse: bool = False) -> KeyRange | None:
        """Without the first ``offset`` keys that it has now; None if there are no more."""
        if not reverse:
            first = self._keys.skip(keys.start, keys.end, offset)
            return None if first is None else KeyRange(first, keys.end)
        place = self.count(keys) - 1 - offset
        last = None if place < 0 else self._keys.skip(keys.start, keys.end, place)
        return None if last is None else KeyRange(keys.start, last + b"\0")

    def level(
        self,
        prefix: bytes,
        delimiter: bytes,
        start: bytes,
        *,
        limit: int | None,
        bytes_max: int,
        value_bytes_max: int | None = None,
    ) -> Level:
        """What is below ``prefix`` from ``start`` on: keys and folders, ``limit`` of both at most.

        A folder is all that have the same name up to the next ``delimiter``, one character. None:
        folders only, and no limit but that of the keys that are looked at.
        """
        levels = Levels(self._keys, prefix, delimiter)
        part = Part(limit, bytes_max, value_bytes_max, self.get)
        rest = next((entry for entry in map(part.add, levels.entries(start)) if entry), None)
        return Level(self.revision, levels.count, part.items, part.folders, rest)

    def changes(self, key: bytes, before: int, limit: int) -> Sequence[Change]:
        """What happened to a key below a revision, 0 for all that is known, the newest first.

        Raises Compacted and FutureRevision.
        """
        before = before or self.revision + 1
        self._check(before - 1)
        return list(islice(self._history.changes(key, self.get(key), before), limit))

    def events(self, after_revision: int, limit: int) -> Sequence[Event]:
        """What changed after a revision, in order: whole revisions, about ``limit`` events.

        At least one revision, if there is one. Raises Compacted.
        """
        if after_revision >= self.revision:
            return ()
        self._check(after_revision)
        return self._history.after(after_revision, max(1, limit))

    @property
    def compacted_revision(self) -> int:
        """The state at this revision is the oldest that can be read."""
        return self._history.compacted_revision

    @property
    def history_revisions(self) -> int:
        """How many revisions have events."""
        return self.revision - self._history.compacted_revision

    @property
    def history_bytes(self) -> int:
        """What history takes in memory, roughly: replaced values, keys, and something for each."""
        return self._history.size_bytes

    def surplus(self, revisions_max: int, born_min_ms: int, bytes_max: int) -> int:
        """The newest revision that has to go for these bounds, or is forgotten already.

        Those have to that are above the number, of batches before the time, or above the bytes.
        """
        limit = self._history.limit(born_min_ms, bytes_max)
        return max(self.revision - revisions_max, limit)

    @property
    def has_arrears(self) -> bool:
        """Whether the next batch gives memory of forgotten events back."""
        return self._history.has_arrears

    @property
    def oldest_event_ms(self) -> int | None:
        """Log time of the oldest event, None if there is none."""
        return self._history.time_ms(self._history.compacted_revision + 1)

    @property
    def newest_event_ms(self) -> int | None:
        """Log time of the newest event, None if there is none."""
        return self._history.time_ms(self._history.newest)

    def _items(
        self, keys: KeyRange, revision: int, *, reverse: bool
    ) -> Iterator[tuple[bytes, Record | None]]:
        """As they were at ``revision``; None for a key that did not exist then."""
        present = self._keys.between(keys.start, keys.end, reverse=reverse)
        if revision == self.revision:
            shards = self._shards
            for key in present:
                yield key, shards[crc32(key) & MASK][key]
            return
        gone = self._history.gone.between(keys.start, keys.end, reverse=reverse)
        first = next(gone, None)
        if first is not None:
            present = merge(present, chain((first,), gone), reverse=reverse)
        for key in present:
            yield key, self._history.former(key, self.get(key), revision)[0]

    def _check(self, revision: int) -> None:
        """Whether a state can be read."""
        oldest = self._history.compacted_revision
        if revision < oldest:
            raise Compacted(
                f"revision {revision} is forgotten; the oldest that can be read is {oldest}",
                oldest_revision=oldest,
            )
        if revision > self.revision:
            raise FutureRevision(
                f"revision {revision} is still to come; the present one is {self.revision}"
            )


def _common_bytes(keys: KeyRange) -> int:
    """With how many bytes all keys of a range begin that was given as a prefix."""
    return len(keys.start) if keys == prefix_range(keys.start) else 0


def _count_back(count: int, keys: KeyRange, later: Iterable[Event]) -> Iterator[int | None]:
    """What came since is taken off, what went is added; None after each step but the last."""
    for place, event in enumerate(later):
        if place and not place % COUNTED_AT_ONCE:
            yield None
        if event.previous is None:
            count -= event.key in keys
        elif event.record is None:
            count += event.key in keys
    yield count


# --- charge:
# What a key counts for the store's quota: roughly the memory that it takes.

KEY_BYTES: Final = 256
"""For every key, beside its own length and those of its value and content type."""
OWN_LEASE_BYTES: Final = 320
"""For a key that has a lease of its own. Both are part of the replicated state's meaning."""


def charge(key: bytes, value: bytes, lease: str, content_type: str) -> int:
    """Bytes that a key with such a record counts."""
    size_bytes = KEY_BYTES + len(key) + len(value)
    if lease or content_type:  # the frequent case costs little
        size_bytes += len(content_type) + OWN_LEASE_BYTES * is_own(lease)
    return size_bytes


def charge_of(key: bytes, record: Record | None) -> int:
    """Of the record that is there; nothing for none."""
    if record is None:
        return 0
    return charge(key, record.value, record.lease, record.content_type)


def charge_of_all(keys: Sequence[bytes], records: Sequence[Record]) -> int:
    """Of many keys with their records."""
    size_bytes = KEY_BYTES * len(keys) + sum(map(len, keys))
    for record in records:
        size_bytes += len(record.value)
        if record.lease or record.content_type:
            size_bytes += len(record.content_type) + OWN_LEASE_BYTES * is_own(record.lease)
    return size_bytes


def charge_of_put(put: Put | PutOp) -> int:
    """Of the record that this would make."""
    if not (put.lease or put.ttl_ms or put.content_type):
        return KEY_BYTES + len(put.key) + len(put.value)
    size_bytes = charge(put.key, put.value, put.lease, put.content_type)
    return size_bytes + OWN_LEASE_BYTES if put.ttl_ms and not put.lease else size_bytes


# --- store

__all__ = ["SHARDS", "Record", "Store"]


ALL: Final = 1 << 63
"""Revisions may be forgotten, as long as no batch has begun."""


class Store(StoreReads):
    """The present record of every key, and of the past what is not forgotten.

    ``size_bytes`` is what all keys count (:mod:`kvorum.mvcc.store`). ``time_ms`` is the
    log's time that events remember, and no event above ``forgettable_revision`` is forgotten;
    whoever applies a batch sets both before (:meth:`begin`).
    """

    __slots__ = ("_sum", "_view", "forgettable_revision", "size_bytes", "time_ms")

    def __init__(self, *, compacted_revision: int = 0) -> None:
        self._shards = [{} for _ in range(SHARDS)]
        self._keys = OrderedKeys()
        self._history = History(SHARDS, compacted_revision=compacted_revision)
        self._view: StoreView | None = None
        self._sum = 0
        self.revision = compacted_revision
        self.size_bytes = 0
        self.time_ms = 0
        self.forgettable_revision = ALL

    @property
    def digest(self) -> int:
        """Of all records and of history (:mod:`kvorum.mvcc.hashing`)."""
        history = self._history
        return combine(self._sum % PRIME, history.digest, history.compacted_revision)

    @property
    def present_digest(self) -> int:
        """What ``digest`` would be if history were forgotten."""
        return combine(self._sum % PRIME, 0, self.revision)

    # --- writing -------------------------------------------------------------------------

    def begin(self, time_ms: int) -> None:
        """A batch at this time.

        Nothing forgets what it makes itself: watchers look at events between two batches.
        """
        self.time_ms = time_ms
        self.forgettable_revision = self.revision

    def begin_at_one(self) -> None:
        """Let the first revision be one at which nothing changed; there is no event yet."""
        self.revision = max(self.revision, 1)
        self._history.begin_at_one()

    def next_revision(self) -> int:
        """Begin a revision, at which at least one key has to be put or deleted."""
        self.revision += 1
        return self.revision

    def put(self, key: bytes, value: bytes, lease: str = "", content_type: str = "") -> int:
        """Create or overwrite; returns the revision that this made."""
        revision = self.revision = self.revision + 1
        self.put_at(revision, key, value, lease, content_type)
        return revision

    def put_at(
        self, revision: int, key: bytes, value: bytes, lease: str = "", content_type: str = ""
    ) -> Record | None:
        """Create or overwrite at the newest revision; returns what was there before."""
        event, change = self._set(revision, key, value, lease, content_type)
        self._history.add(event, self.time_ms, change)
        return event.previous

    def put_all(
        self, puts: Sequence[Put | PutOp], *, together: bool = False
    ) -> list[tuple[bytes, str]]:
        """Each at a revision of its own, or all at the next one; then no key may come twice.

        None gets a lease, whatever it says of one. Returns keys that were taken out of leases,
        with the ids of these. A put costs half of what it costs by itself.
        """
        first = self.revision + 1
        self.revision = first if together else self.revision + len(puts)
        shards, view, size_bytes = self._shards, self._view, self.size_bytes
        events, changes, new = [], [], []
        for revision, put in zip(_revisions(first, len(puts), together), puts, strict=True):
            key, value, content_type = put.key, put.value, put.content_type
            crc = crc32(key)
            shard = shards[crc & MASK]
            old = shard.get(key)
            if view is not None:
                view.records.keep(key, old)
            if old is None:
                record = Record(value, revision, revision, 1, "", content_type)
                changes.append(record_digest(crc, record))
                new.append(key)
                size_bytes += KEY_BYTES + len(key) + len(value) + len(content_type)
            else:
                version = old.version + 1
                record = Record(value, old.create_revision, revision, version, "", content_type)
                changes.append(overwrite_digest(crc, old, record))
                size_bytes += len(value) - len(old.value)
                if old.lease or content_type != old.content_type:
                    former = charge(key, value, old.lease, old.content_type)
                    size_bytes += charge(key, value, "", content_type) - former
            shard[key] = record
            events.append(Event(revision, key, record, old))
        self.size_bytes = size_bytes
        self._sum += sum(changes)
        if new:
            self._keys.add_all(new)
        self._history.add_all(events, changes, self.time_ms)
        return _released(events)

    def delete(self, key: bytes) -> Record | None:
        """Remove at a revision of its own; returns the record that was there, None for none."""
        old = self.delete_at(self.revision + 1, key)
        if old is not None:
            self.revision += 1
        return old

    def delete_at(self, revision: int, key: bytes) -> Record | None:
        """Remove at the newest revision; returns the record that was there, None for none."""
        crc = crc32(key)
        shard = self._shards[crc & MASK]
        old = shard.get(key)
        if old is None:
            return None
        if self._view is not None:
            self._view.records.lose(key, old)
        change = -record_digest(crc, old)
        self._sum += change
        self.size_bytes -= charge_of(key, old)
        del shard[key]
        if not shard:
            self._shards[crc & MASK] = {}  # a dict keeps the room that it once needed
        self._keys.remove(key)
        self._history.add(Event(revision, key, None, old), self.time_ms, change)
        return old

    def _set(
        self, revision: int, key: bytes, value: bytes, lease: str, content_type: str
    ) -> tuple[Event, int]:
        """The new record takes the old one's place; returns what the sum grew by, too."""
        crc = crc32(key)
        shard = self._shards[crc & MASK]
        old = shard.get(key)
        if self._view is not None:
            self._view.records.keep(key, old)
        if old is None:
            record = Record(value, revision, revision, 1, lease, content_type)
            change = record_digest(crc, record)
            self.size_bytes += charge(key, value, lease, content_type)
            self._keys.add(key)
        else:
            record = Record(
                value, old.create_revision, revision, old.version + 1, lease, content_type
            )
            change = overwrite_digest(crc, old, record)
            self.size_bytes += len(value) - len(old.value)
            if lease != old.lease or content_type != old.content_type:  # else this is all
                former = charge(key, value, old.lease, old.content_type)
                self.size_bytes += charge(key, value, lease, content_type) - former
        self._sum += change
        shard[key] = record
        return Event(revision, key, record, old), change

    # --- the past ------------------------------------------------------------------------

    def compact(self, revision: int) -> None:
        """Forget what was before ``revision``, or before the batch began if that is less.

        Takes effect at once; the memory is given back bit by bit, here and in :meth:`evict`.
        """
        assert revision <= self.revision, "what is still to come cannot be forgotten"
        self._history.forget(min(revision, self.forgettable_revision))
        self._history.sweep()

    def evict(self, revisions_max: int, born_min_ms: int, bytes_max: int) -> None:
        """Forget revisions above the number, of batches before the time, and above the bytes.

        Those of the batch that is being applied stay until the next one.
        """
        limit = self.surplus(revisions_max, born_min_ms, bytes_max)
        self._history.forget(min(limit, self.forgettable_revision))
        self._history.sweep()

    def rebase(self, bump: int) -> None:
        """Go on ``bump`` revisions later, without a past."""
        self.revision += bump
        self._history.forget(self.revision)
        self._history.sweep()

    # --- snapshots -----------------------------------------------------------------------

    def load(self, keys: Sequence[bytes], records: Sequence[Record]) -> None:
        """Take over records of keys behind all that are here, as they are, in order.

        Leaves the revision to the caller. Raises ``ValueError`` for keys out of order; the store
        is of no use then.
        """
        self._keys.extend(keys)
        crcs = list(map(crc32, keys))
        shards = self._shards
        for crc, key, record in zip(crcs, keys, records, strict=True):
            shards[crc & MASK][key] = record
        self._sum += records_digest(crcs, records)
        self.size_bytes += charge_of_all(keys, records)

    def load_event(self, event: Event, time_ms: int) -> None:
        """Take over the next event; the records are here already."""
        crc, record, previous = crc32(event.key), event.record, event.previous
        if previous is None:
            change = 0 if record is None else record_digest(crc, record)
        elif record is None:
            change = -record_digest(crc, previous)
        else:
            change = overwrite_digest(crc, previous, record)
        self._history.add(event, time_ms, change)

    def freeze(self, *, with_past: bool = True) -> StoreView:
        """All as it is now, whatever is written from here on; one at a time."""
        assert self._view is None, "one view of a store at a time"
        self._view = StoreView(
            FrozenMap(self._keys, self.get),
            self._history.read(self.compacted_revision, self.revision) if with_past else iter(()),
            self.compacted_revision if with_past else self.revision,
        )
        return self._view

    def thaw(self, view: StoreView) -> None:
        """Nobody needs the view any more; idempotent."""
        if self._view is view:
            self._view = None

    def drain(self) -> Iterator[None]:
        """Give everything back to memory, a shard at each step: all at once takes long."""
        assert self._view is None, "somebody still reads these records"
        for shard in self._shards:
            shard.clear()
            yield
        yield from self._keys.drain()
        yield from self._history.drain()


def _revisions(first: int, count: int, together: bool) -> Iterable[int]:
    return repeat(first, count) if together else range(first, first + count)


def _released(events: Iterable[Event]) -> list[tuple[bytes, str]]:
    """Keys that were in a lease before, with its id."""
    return [
        (event.key, event.previous.lease)
        for event in events
        if event.previous is not None and event.previous.lease
    ]
