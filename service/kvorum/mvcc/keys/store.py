"""The MVCC key-value store: current records, and reads at past revisions.

The store has a single revision, which increases by one with every write that changes something. It
orders all writes and identifies a state. Records are immutable, so readers may keep them.

Records are sharded by a key checksum that is the same on every node, because resizing one dict of a
million keys would stall the event loop. The keys are also kept in a sorted set. Past revisions are
in :mod:`kvorum.mvcc.history.event_history`.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Sequence
from heapq import merge
from itertools import chain, filterfalse, islice, repeat
from typing import Any, Final
from zlib import crc32

from kvorum.errors import Compacted, FutureRevision
from kvorum.mvcc.commands import Put, PutOp
from kvorum.mvcc.hashing import (
    PRIME,
    combine,
    overwrite_digest,
    put_digest,
    record_digest,
    record_digests,
    records_digest,
)
from kvorum.mvcc.history.event_history import EventHistory
from kvorum.mvcc.ordered import FrozenMap, OrderedKeys
from kvorum.mvcc.space.usage import Usage
from kvorum.mvcc.thresholds import THRESHOLDS, Thresholds
from kvorum.mvcc.types import (
    Change,
    Event,
    Folder,
    KeyRange,
    Level,
    RangePage,
    Record,
    StoreView,
    prefix_range,
)

# --- Directory listings -------------------------------------------------------------------

EXAMINED_KEYS_MAX: Final = 50_000
"""The approximate number of keys that one page examines, which blocks for a few milliseconds."""
FOLDER_COST: Final = 50
"""The cost of listing a folder, measured in keys."""


class ListingPage:
    """Collects one page of a directory listing. With ``limit`` None, it collects only folders."""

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
        self._examined = 0

    def add(self, entry: tuple[bytes, ...] | Folder) -> bytes | None:
        """Add a folder or consecutive keys to this page of a directory listing.

        If the page fills up, return the key at which the next page starts.
        """
        if isinstance(entry, Folder):
            if self._is_full():
                return entry.prefix
            self.folders.append(entry)
            self._examined += FOLDER_COST
            return None
        if self._limit is not None:
            return next((key for key in entry if not self._try_add(key)), None)
        if self._is_full():
            return entry[0]
        self._examined += len(entry)
        return None

    def _is_full(self) -> bool:
        if self._limit is not None and len(self.items) + len(self.folders) >= self._limit:
            return True
        return self._examined >= EXAMINED_KEYS_MAX or self._bytes_left <= 0

    def _try_add(self, key: bytes) -> bool:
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


class Listing:
    """Splits the keys under ``prefix`` into direct children and folders at a delimiter character.

    Most listings have many keys and few folders, so a whole chunk is tested at once: if its keys
    contain no more delimiters than the prefix accounts for, it has no folder.
    """

    def __init__(self, keys: OrderedKeys[bytes], prefix: bytes, delimiter: bytes) -> None:
        self._keys = keys
        self._prefix = prefix
        self._end = prefix_range(prefix).end
        self._delimiter = delimiter
        self._after_delimiter = delimiter[:-1] + bytes((delimiter[-1] + 1,))  # UTF-8 has no 0xff.
        self._depth = prefix.count(delimiter)  # delimiters in a direct child

    @property
    def count(self) -> int:
        return self._keys.count(self._prefix, self._end)

    def entries(self, start: bytes) -> Iterator[tuple[bytes, ...] | Folder]:
        """Yield the prefix's folders, and tuples of the keys directly under it, from ``start``."""
        rank = self._keys.count(self._prefix, start)
        slices = self._keys.slices(start, self._end)
        while (chunk := next(slices, None)) is not None:
            entry = None
            for entry in self._list_slice(chunk, rank):
                yield entry
                rank += entry.keys if isinstance(entry, Folder) else len(entry)
            if isinstance(entry, Folder):  # It may continue in later chunks: skip them.
                end = entry.prefix.removesuffix(self._delimiter) + self._after_delimiter
                slices = self._keys.slices(end, self._end)

    def _list_slice(
        self, chunk: tuple[bytes, ...], rank: int
    ) -> Iterator[tuple[bytes, ...] | Folder]:
        if b"".join(chunk).count(self._delimiter) == self._depth * len(chunk):
            if chunk:
                yield chunk
            return
        first = len(self._prefix)
        index = run_start = 0
        while index < len(chunk):
            cut = chunk[index].find(self._delimiter, first)
            if cut < 0:
                index += 1
                continue
            if run_start < index:
                yield chunk[run_start:index]
            stem = chunk[index][:cut]
            name, end = stem + self._delimiter, stem + self._after_delimiter
            run_start = bisect_left(chunk, end, index)
            keys = run_start - index if run_start < len(chunk) else self._keys.count(name, end)
            yield Folder(name, keys, rank + index)
            index = run_start
        if run_start < index:
            yield chunk[run_start:index]


# --- Reads --------------------------------------------------------------------------------

SHARDS: Final = 1024
"""The number of record shards, a power of two."""
MASK: Final = SHARDS - 1
COUNTED_AT_ONCE: Final = 4096
"""The events that a count at a past revision processes per step, about a millisecond's worth."""
PASSED_OVER_MAX: Final = 10_000
"""The number of non-matching keys that one page may skip, which bounds how long it blocks."""
RECENT_EVENTS: Final = 128
"""A revision is recent if fewer events than this have followed it."""
STEPS_MAX: Final = 30_000
"""The history steps that one page may take, about 0.1 s. Its last key may exceed this."""


class StoreReads:
    """The read-only part of :class:`Store`. ``revision`` is 0 until the first write."""

    __slots__ = ("_history", "_keys", "_shards", "revision", "thresholds")

    _shards: list[dict[bytes, Record]]
    _keys: OrderedKeys[bytes]
    _history: EventHistory
    revision: int
    thresholds: Thresholds

    def __len__(self) -> int:
        return len(self._keys)

    def __iter__(self) -> Iterator[tuple[bytes, Record]]:
        """Yield all keys and records in order. The store must not change meanwhile."""
        for key in self._keys:
            record = self.get(key)
            assert record is not None, "every key in order has a record"
            yield key, record

    def get(self, key: bytes) -> Record | None:
        return self._shards[crc32(key) & MASK].get(key)

    def _newest(self, key: bytes) -> Record | None:
        """Return a key's newest record, even if it belongs to a partly written revision."""
        return self._shards[crc32(key) & MASK].get(key)

    def get_at(self, key: bytes, revision: int) -> Record | None:
        """Return a key's record at ``revision``. Raises Compacted or FutureRevision."""
        self._check(revision)
        return self._history.record_at(key, self._newest(key), revision)[0]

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
        ignore_case: bool = False,
    ) -> RangePage:
        """Return the first ``limit`` keys of a range at ``revision``, or at the current one if 0.

        ``containing`` filters keys by substring; in a prefix range, only the part after the prefix
        is searched. The page ends early once its keys and values reach ``bytes_max``, counting at
        most ``value_bytes_max`` per value, but that never leaves it empty. It also ends after
        skipping ``PASSED_OVER_MAX`` keys that do not match or did not exist then, or after
        ``STEPS_MAX`` history steps. Raises Compacted or FutureRevision.
        """
        revision = revision or self.revision
        if revision != self.revision:
            self._check(revision)
        page: list[tuple[bytes, Record]] = []
        size_bytes = passed_over = 0
        last: bytes | None = None
        common = len(keys.start) if containing and keys == prefix_range(keys.start) else 0
        part = _folded(containing) if ignore_case else containing
        history = self._history
        steps_max = history.steps + STEPS_MAX
        for key, record in self._items(keys, revision, reverse=reverse):
            if record is None or (
                part and part not in (_folded(key[common:]) if ignore_case else key[common:])
            ):
                if passed_over >= PASSED_OVER_MAX:
                    return RangePage(revision, tuple(page), more=True, last=last)
                passed_over += 1
            elif len(page) >= limit or (page and size_bytes >= bytes_max):
                return RangePage(revision, tuple(page), more=True, last=last)
            else:
                page.append((key, record))
                shown = len(record.value)
                if value_bytes_max is not None and shown > value_bytes_max:
                    shown = value_bytes_max
                size_bytes += len(key) + shown
            last = key
            if history.steps > steps_max:
                return RangePage(revision, tuple(page), more=True, last=last)
        return RangePage(revision, tuple(page), more=False)

    def items_at(self, keys: KeyRange, revision: int) -> Iterator[tuple[bytes, Record | None]]:
        """Iterate over the keys that may have existed at ``revision``, with their records then.

        The store must not change meanwhile. Raises Compacted or FutureRevision.
        """
        self._check(revision)
        return self._items(keys, revision, reverse=False)

    @property
    def history_steps(self) -> int:
        """The backward steps that all reads of the past have taken, to bound the work of one."""
        return self._history.steps

    def count(self, keys: KeyRange, revision: int = 0) -> int:
        """Count the keys in a range. At a past revision, this scans all later events.

        Raises Compacted or FutureRevision.
        """
        if revision in (0, self.revision):
            return self._keys.count(keys.start, keys.end)
        steps = self.counting(keys, revision)
        while (count := next(steps)) is None:
            pass
        return count

    def counting(self, keys: KeyRange, revision: int) -> Iterator[int | None]:
        """Count the keys in a range in short steps: yield None after each, and finally the count.

        Writes between the steps do not affect the result.
        """
        count = self.count(keys)
        if revision in (0, self.revision):
            return iter((count,))
        self._check(revision)
        return _count_back(count, keys, self._history.between(revision, self.revision))

    def range_after_offset(
        self, keys: KeyRange, offset: int, *, reverse: bool = False
    ) -> KeyRange | None:
        """Return the range without its first ``offset`` current keys, or None if none are left."""
        if not reverse:
            first = self._keys.skip(keys.start, keys.end, offset)
            return None if first is None else KeyRange(first, keys.end)
        index = self.count(keys) - 1 - offset
        last = None if index < 0 else self._keys.skip(keys.start, keys.end, index)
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
        """List up to ``limit`` keys and folders directly under ``prefix``, from ``start``.

        A folder groups the keys that are equal up to the next ``delimiter``, a single character.
        With ``limit`` None, only folders are listed, and only ``EXAMINED_KEYS_MAX`` bounds the
        page.
        """
        listing = Listing(self._keys, prefix, delimiter)
        part = ListingPage(limit, bytes_max, value_bytes_max, self.get)
        rest = next((entry for entry in map(part.add, listing.entries(start)) if entry), None)
        return Level(self.revision, listing.count, part.items, part.folders, rest)

    def changes(self, key: bytes, before: int, limit: int) -> Sequence[Change]:
        """Return a key's changes before a revision (0 for all), newest first.

        Raises Compacted or FutureRevision.
        """
        before = before or self.revision + 1
        self._check(before - 1)
        return list(islice(self._history.changes(key, self._newest(key), before), limit))

    def events(self, after_revision: int, limit: int) -> Sequence[Event]:
        """Return about ``limit`` events after a revision, in order, never splitting a revision.

        At least one revision is returned if there is any. Raises Compacted.
        """
        if after_revision >= self.revision:
            return ()
        self._check(after_revision)
        return self._history.after(after_revision, self.revision, max(1, limit))

    def events_back_from(self, revision: int, ordinal: int) -> Iterator[Event]:
        """Iterate over the retained events, newest revision first, while the store is unchanged.

        It starts at position ``ordinal`` among those of ``revision``. Raises FutureRevision.
        """
        self._check(max(revision, self.compacted_revision))
        return self._history.back_from(revision, ordinal)

    def timed_events(self, after_revision: int) -> Iterator[tuple[Event, int]]:
        """Iterate over all events after a revision, with their log times, despite later writes.

        Raises FutureRevision, or Compacted unless :meth:`Store.hold` has kept the events.
        """
        if after_revision > self.revision or not self._history.is_held(after_revision):
            self._check(after_revision)
        return self._history.read(after_revision, self.revision)

    def time_of(self, revision: int) -> int:
        """Return a revision's log time, or 0 if it is compacted."""
        return self._history.time_ms(revision) or 0

    @property
    def compacted_revision(self) -> int:
        """The oldest revision that can be read."""
        return self._history.compacted_revision

    @property
    def history_revisions(self) -> int:
        """The number of revisions whose events are retained."""
        return self.revision - self._history.compacted_revision

    @property
    def history_bytes(self) -> int:
        """The approximate memory that the history uses."""
        return self._history.size_bytes

    def surplus(self, revisions_max: int, oldest_allowed_ms: int, bytes_max: int) -> int:
        """Return the revision to compact to so that the history meets these limits.

        The limits are a number of revisions, a minimum log time and a size.
        """
        limit = min(self._history.limit(oldest_allowed_ms, bytes_max), self.revision)
        return max(self.revision - revisions_max, limit)

    @property
    def needs_sweep(self) -> bool:
        """Whether compacted history events are still in memory, to be freed by the next batch."""
        return self._history.needs_sweep

    @property
    def oldest_event_ms(self) -> int | None:
        """The log time of the oldest retained event, or None."""
        return self._history.time_ms(self._history.compacted_revision + 1)

    @property
    def newest_event_ms(self) -> int | None:
        """The log time of the newest retained event, or None."""
        return self._history.time_ms(self.revision)

    def _items(
        self, keys: KeyRange, revision: int, *, reverse: bool
    ) -> Iterator[tuple[bytes, Record | None]]:
        """Yield a range's keys and their records at ``revision``; None if one did not exist."""
        present = self._keys.between(keys.start, keys.end, reverse=reverse)
        if revision == self.revision:
            shards = self._shards
            for key in present:
                yield key, shards[crc32(key) & MASK][key]
            return
        gone = self._gone_since(revision, keys, reverse=reverse)
        first = next(gone, None)
        if first is not None:
            present = merge(present, chain((first,), gone), reverse=reverse)
        for key in present:
            record = self.get(key)
            if record is None or record.mod_revision > revision:
                record = self._history.record_at(key, record, revision)[0]
            yield key, record

    def _gone_since(self, revision: int, keys: KeyRange, *, reverse: bool) -> Iterator[bytes]:
        """Iterate over the deleted keys of a range that may have existed at ``revision``.

        For a recent revision, the few later events name them. That avoids visiting every deleted
        key in the history, such as all former waiters of a lock.
        """
        if self.revision - revision < RECENT_EVENTS:
            later = list(islice(self._history.later(revision), RECENT_EVENTS))
            if len(later) < RECENT_EVENTS:
                deleted = {
                    event.key for event in later if event.record is None and event.key in keys
                }
                return iter(sorted(filterfalse(self.get, deleted), reverse=reverse))
        return self._history.tombstones.keys_in(keys, reverse=reverse)

    def _check(self, revision: int) -> None:
        """Raise Compacted or FutureRevision if ``revision`` cannot be read."""
        check_readable(revision, self._history.compacted_revision, self.revision)


def check_readable(revision: int, oldest: int, newest: int) -> None:
    """Raise Compacted or FutureRevision unless ``revision`` is from ``oldest`` to ``newest``."""
    if revision < oldest:
        raise Compacted(
            f"revision {revision} has been compacted; the oldest available is {oldest}",
            oldest_revision=oldest,
        )
    if revision > newest:
        raise FutureRevision(
            f"revision {revision} is in the future; the current revision is {newest}"
        )


class Shadow(StoreReads):
    """A store as it was before the revision that is being written in steps.

    It has its own copy of the sorted keys, and shares the store's records and history. If the new
    revision has changed a key, its earlier record is read from the history. The history must not
    be compacted while the shadow is in use.
    """

    __slots__ = ("_store",)

    def __init__(self, store: StoreReads) -> None:
        self._store = store
        self._shards, self._history = store._shards, store._history  # noqa: SLF001 - base class
        self._keys = store._keys.copy()  # noqa: SLF001 - base class
        self.revision = store.revision
        self.thresholds = store.thresholds

    def get(self, key: bytes) -> Record | None:
        return self._history.record_at(key, self._newest(key), self.revision)[0]

    def _items(
        self, keys: KeyRange, revision: int, *, reverse: bool
    ) -> Iterator[tuple[bytes, Record | None]]:
        if revision != self.revision:
            yield from self._store._items(keys, revision, reverse=reverse)  # noqa: SLF001 - base class
            return
        for key in self._keys.between(keys.start, keys.end, reverse=reverse):
            yield key, self.get(key)


def _folded(text: bytes) -> bytes:
    """Fold the case of UTF-8 text, for a search that ignores it."""
    return text.lower() if text.isascii() else text.decode("utf-8", "replace").casefold().encode()


def _count_back(count: int, keys: KeyRange, later: Iterable[Event]) -> Iterator[int | None]:
    """Compute a range's key count at a past revision from its current ``count``.

    This undoes the creations and deletions among the ``later`` events. It yields None between
    steps, and finally the count.
    """
    for index, event in enumerate(later):
        if index and not index % COUNTED_AT_ONCE:
            yield None
        if event.previous is None:
            count -= event.key in keys
        elif event.record is None:
            count += event.key in keys
    yield count


# --- Writes -------------------------------------------------------------------------------


ALL: Final = 1 << 63
"""The initial ``compactable_revision``: before the first batch, any revision may be compacted."""

type _Boxed = Any
"""An ``int`` that stays one object in compiled code.

mypyc allocates a new object of 32 bytes each time it stores an ``int`` in a record or an event.
"""


class Store(StoreReads):
    """The current record of every key, and the history since the last compaction.

    ``usage`` counts what the keys cost in the quota. ``time_ms`` is the log time given to new
    events, and compaction stops at ``compactable_revision``. :meth:`begin` sets both for each
    batch. While a large revision is written in steps, readers must use ``shadow`` instead.
    """

    __slots__ = ("_sum", "_view", "compactable_revision", "history", "shadow", "time_ms", "usage")

    def __init__(self, *, compacted_revision: int = 0) -> None:
        self._shards = [{} for _ in range(SHARDS)]
        self._keys = OrderedKeys()
        self._history = EventHistory(compacted_revision=compacted_revision)
        self.history = self._history  # for reading only
        self._view: StoreView | None = None
        self.shadow: Shadow | None = None
        self._sum = 0
        self.thresholds = THRESHOLDS
        self.revision = compacted_revision
        self.usage = Usage()
        self.time_ms = 0
        self.compactable_revision = ALL

    @property
    def size_bytes(self) -> int:
        """The bytes that all keys count toward the quota."""
        return self.usage.size_bytes

    @property
    def digest(self) -> int:
        """The hash of all records and the history, which is part of the state hash."""
        history = self._history
        return combine(self._sum % PRIME, history.digest, history.compacted_revision)

    @property
    def part_digests(self) -> tuple[int, int]:
        """The separate hashes of the records and of the history, from which ``digest`` is made."""
        return self._sum % PRIME, self._history.digest

    @property
    def records_only_digest(self) -> int:
        """The hash of the current records only: ``digest`` as if all history were compacted."""
        return combine(self._sum % PRIME, 0, self.revision)

    # --- Writing --------------------------------------------------------------------------

    def begin(self, time_ms: int) -> None:
        """Prepare to apply a batch of commands: set the log time that its events will carry.

        The batch cannot compact its own events, because watchers read events between batches.
        """
        self.time_ms = time_ms
        self.compactable_revision = self.revision

    def may_have_written(self, bounds: list[bytes]) -> bool:
        """Return False only if the current batch has changed no key in any of some ranges.

        ``bounds`` has the start and the end of each range, in order.
        """
        return self._history.may_have_key_in(bounds, self.compactable_revision)

    def charge_message(self, size_bytes: int) -> None:
        """Count the message of the newest revision toward the size of the history."""
        self._history.charge(size_bytes)

    def add_empty_first_revision(self) -> None:
        """Create an empty revision 1. The history must be empty."""
        self.revision = max(self.revision, 1)
        self._history.add_empty_first_revision()

    def next_revision(self) -> int:
        """Start and return a new revision. The caller must put or delete a key at it."""
        self.revision += 1
        return self.revision

    def put(self, key: bytes, value: bytes, lease: str = "", content_type: str = "") -> int:
        """Create or overwrite a key at a new revision, and return that revision."""
        revision = self.revision = self.revision + 1
        self.put_at(revision, key, value, lease, content_type)
        return revision

    def put_at(
        self, revision: int, key: bytes, value: bytes, lease: str = "", content_type: str = ""
    ) -> Record | None:
        """Create or overwrite a key at the newest revision, and return its previous record."""
        event, change = self._set(revision, key, value, lease, content_type)
        self._history.add(event, self.time_ms, change)
        return event.previous

    def put_all(
        self,
        puts: Sequence[Put | PutOp],
        *,
        together: bool = False,
        checksums: list[int] | None = None,
    ) -> list[tuple[bytes, str]]:
        """Apply many puts, each at its own revision, at about half the cost of single puts.

        With ``together``, they share one revision and their keys must be distinct. Leases in the
        puts are ignored. Returns the keys that had a lease, with its ID, for the caller to detach.
        The :func:`~kvorum.mvcc.hashing.put_checksum` of each put is appended to ``checksums``.
        """
        checksums = [] if checksums is None else checksums
        first = self.revision + 1
        self.revision = first if together else self.revision + len(puts)
        shards, view, usage = self._shards, self._view, self.usage
        events, changes, new, released = [], [], [], []
        revisions: Iterable[_Boxed] = repeat(first) if together else range(first, self.revision + 1)
        for revision, put in zip(revisions, puts, strict=False):
            key, value, content_type = put.key, put.value, put.content_type
            crc = crc32(key)
            shard = shards[crc & MASK]
            old = shard.get(key)
            if view is not None:
                view.records.keep(key, old)
            if old is None:
                record = Record(value, revision, revision, 1, "", content_type)
                new.append(key)
            else:
                version = old.version + 1
                record = Record(value, old.create_revision, revision, version, "", content_type)
                if old.lease:
                    released.append((key, old.lease))
            usage.account(key, old, record)
            changes.append(put_digest(crc, old, record, checksums))
            shard[key] = record
            events.append(Event(revision, key, record, old))
        self._sum += sum(changes)
        if new:
            self._keys.add_all(new)
        self._history.add_all(events, changes, self.time_ms)
        return released

    def delete(self, key: bytes) -> Record | None:
        """Delete a key at a new revision. Return its record, or None if it did not exist."""
        old = self.delete_at(self.revision + 1, key)
        if old is not None:
            self.revision += 1
        return old

    def delete_at(self, revision: int, key: bytes) -> Record | None:
        """Delete a key at the newest revision. Return its record, or None if it did not exist."""
        crc = crc32(key)
        shard = self._shards[crc & MASK]
        old = shard.get(key)
        if old is None:
            return None
        if self._view is not None:
            self._view.records.lose(key, old)
        change = -record_digest(crc, old)
        self._sum += change
        self.usage.account(key, old, None)
        del shard[key]
        if not shard:
            shard.clear()  # It shrinks the dict. A new one would not be frozen by gc.freeze().
        self._keys.remove(key)
        self._history.add(Event(revision, key, None, old), self.time_ms, change)
        return old

    def first_keys(self, keys: KeyRange, limit: int) -> list[bytes]:
        """Return the first ``limit`` current keys of a range."""
        return list(islice(self._keys.between(keys.start, keys.end), limit))

    def delete_all(self, revision: int, keys: Sequence[bytes]) -> dict[str, list[bytes]]:
        """Delete sorted, existing keys at the newest revision, faster than one by one.

        Returns the keys that had a lease, by its ID, for the caller to detach.
        """
        crcs = list(map(crc32, keys))
        records = self._pop_records(keys, crcs)
        self.usage.account_deletions(keys, records)
        if self._view is not None:
            self._view.records.lose_all(keys, records)
        digests = record_digests(crcs, records)
        self._sum -= sum(digests)
        self._keys.remove_all(keys)
        self._history.add_deletions(keys, records, digests, revision=revision, time_ms=self.time_ms)
        return _keys_by_lease(keys, records)

    def _pop_records(self, keys: Sequence[bytes], crcs: list[int]) -> list[Record]:
        """Remove and return the records of existing keys, given the keys' checksums."""
        shards, records = self._shards, []
        for key, crc in zip(keys, crcs, strict=True):
            shard = shards[crc & MASK]
            records.append(shard.pop(key))
            if not shard:
                shard.clear()
        return records

    def hide_changes(self) -> None:
        """Set ``shadow`` to the present state, which the next revision's writes do not affect."""
        self.shadow = Shadow(self)

    def show_changes(self) -> Iterator[None]:
        """Discard ``shadow``, and pause so that readers return to the store."""
        self.shadow = None
        yield

    def _set(
        self, revision: _Boxed, key: bytes, value: bytes, lease: str, content_type: str
    ) -> tuple[Event, int]:
        """Store a key's new record. Return the event and the change in the sum of record hashes."""
        crc = crc32(key)
        shard = self._shards[crc & MASK]
        old = shard.get(key)
        if self._view is not None:
            self._view.records.keep(key, old)
        if old is None:
            record = Record(value, revision, revision, 1, lease, content_type)
            change = record_digest(crc, record)
            self._keys.add(key)
        else:
            record = Record(
                value, old.create_revision, revision, old.version + 1, lease, content_type
            )
            change = overwrite_digest(crc, old, record)
        self.usage.account(key, old, record)
        self._sum += change
        shard[key] = record
        return Event(revision, key, record, old), change

    # --- Compaction -----------------------------------------------------------------------

    def compact(self, revision: int) -> None:
        """Discard the history before ``revision``, but nothing from the current batch.

        This takes effect at once. The memory is freed incrementally, by this and later calls.
        """
        assert revision <= self.revision, "cannot compact a future revision"
        self._history.forget(min(revision, self.compactable_revision))
        self._history.sweep()

    @property
    def held_revision(self) -> int:
        """The revision after which events are compacted, if at all, but still in memory."""
        return min(self._history.compacted_revision, self._history.held)

    def hold(self, revision: int) -> None:
        """Keep the events after ``revision`` for :meth:`timed_events`, replacing any other hold."""
        self._history.held = revision

    def rebase(self, bump: int) -> None:
        """Advance the revision by ``bump`` and discard the whole history."""
        self.revision += bump
        self._history.forget(self.revision)
        self._history.sweep()

    # --- Snapshots ------------------------------------------------------------------------

    def load(self, keys: Sequence[bytes], records: Sequence[Record]) -> None:
        """Append records from a snapshot. Their keys must be sorted and follow all present keys.

        The caller sets the revision. Raises ``ValueError`` for keys out of order, after which the
        store is unusable.
        """
        self._keys.extend(keys)
        crcs = list(map(crc32, keys))
        shards, usage = self._shards, self.usage
        for crc, key, record in zip(crcs, keys, records, strict=True):
            shards[crc & MASK][key] = record
            usage.account(key, None, record)
        self._sum += records_digest(crcs, records)

    def load_event(self, event: Event, time_ms: int) -> None:
        """Append the next event from a snapshot, after all records have been loaded."""
        crc, record, previous = crc32(event.key), event.record, event.previous
        if previous is None:
            change = 0 if record is None else record_digest(crc, record)
        elif record is None:
            change = -record_digest(crc, previous)
        else:
            change = overwrite_digest(crc, previous, record)
        self._history.add(event, time_ms, change)

    def charge_loaded(self, charges: list[tuple[int, int]]) -> None:
        """Count the messages of loaded revisions, given as (revision, size) in order."""
        self._history.charge_loaded(charges)

    def freeze(self, *, with_past: bool = True) -> StoreView:
        """Return a point-in-time view of the store for a snapshot. Only one may be open."""
        assert self._view is None, "one view of a store at a time"
        self._view = StoreView(
            FrozenMap(self._keys, self.get),
            self._history.read(self.compacted_revision, self.revision) if with_past else iter(()),
            self.compacted_revision if with_past else self.revision,
        )
        return self._view

    def thaw(self, view: StoreView) -> None:
        """Release a view from :meth:`freeze`, so that writes stop saving old values for it."""
        if self._view is view:
            self._view = None

    def drain(self) -> Iterator[None]:
        """Discard all keys and history in small steps, yielding to avoid a long pause."""
        assert self._view is None, "a view of the store is still open"
        for shard in self._shards:
            shard.clear()
            yield
        yield from self._keys.drain()
        yield from self._history.drain()


def _keys_by_lease(keys: Sequence[bytes], records: list[Record]) -> dict[str, list[bytes]]:
    """Group the keys whose records have a lease by its ID, keeping their order."""
    groups: dict[str, list[bytes]] = {}
    for key, record in zip(keys, records, strict=True):
        lease = record.lease
        if lease in groups:
            groups[lease].append(key)
        elif lease:
            groups[lease] = [key]
    return groups
