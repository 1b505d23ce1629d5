"""The history that each folder keeps beyond the shared one (format level 12).

A change is kept while it is among the newest bytes of its own folder's changes, so the traffic of
other folders cannot push it out. A folder's own history ends where the shared one starts::

    start               compacted revision                revision
      |-- the folder's history --|-- the shared history --|

Rows are copied only when the shared history is about to drop them, and only if the folder's later
changes do not fill its share already. A busy folder therefore copies nothing. To decide that, each
history counts the bytes that its folder has in the shared history.

A folder gets a history with its first write, if there is a place (:mod:`.folder_places`), and loses
it when it has no changes left. ``default_start`` is the start of all folders without a history:
none of them has changed since. It rises when a write finds no place, or a folder loses its own.

Each revision is measured by folder twice: when it is written, and before it is compacted. While
only one folder is written, both take constant time for a whole entry, apart from one comparison of
its keys. Otherwise the work is done in steps, whose size changes no result. Between two steps, the
histories may reach beyond the compacted revision, where they agree with the shared history.
"""

from collections import deque
from collections.abc import Iterable, Iterator
from typing import Final

from kvorum.mvcc.commands import UNSTAMPED, Stamp
from kvorum.mvcc.folders import folder_of
from kvorum.mvcc.hashing import combine
from kvorum.mvcc.history.attribution import Attributions
from kvorum.mvcc.history.event_history import EVENT_BYTES, EventHistory
from kvorum.mvcc.history.folder_chunks import Chunk, chunks_of, sole_folder
from kvorum.mvcc.history.folder_history import FolderHistory
from kvorum.mvcc.history.folder_places import WITHOUT_HISTORY, NewFolders, spare_places
from kvorum.mvcc.history.prefix_history import Sweeper, is_within, start_digest
from kvorum.mvcc.history.size_ranking import SizeRanking
from kvorum.mvcc.history.structs import Discards
from kvorum.mvcc.keys.store import Store
from kvorum.mvcc.types import KeyRange, Start, StartReason, prefix_range, single_key

SHARES: Final = 16
"""A folder's share is the size limit of the shared history, divided by this."""

_NEVER: Final = 1 << 61
"""A size or time that is never reached. Compiled code handles larger integers more slowly."""


class _Span:
    """The revisions in (``after``, ``until``], which are known to change only one history."""

    __slots__ = ("after", "history", "until")

    def __init__(self, after: int, until: int, history: FolderHistory) -> None:
        self.after = after
        self.until = until
        self.history = history


class FolderHistories:
    """The folders' own histories, in ``by_folder``.

    ``default_start`` is None until :meth:`begin`. ``size_bytes`` is the size of all histories.
    ``reuses_places`` follows from the format level: whether empty folders give up their places.
    ``evictions`` counts those that have since this state was loaded. It is not replicated.
    """

    __slots__ = (
        "_bytes_max",
        "_counted",
        "_last_writes",
        "_oldest_ms",
        "_ranking",
        "_resized",
        "_spans",
        "_sweeper",
        "by_folder",
        "default_start",
        "evictions",
        "reuses_places",
        "size_bytes",
    )

    def __init__(
        self, default_start: Start | None = None, histories: Iterable[FolderHistory] = ()
    ) -> None:
        self.default_start = default_start
        self.by_folder = {history.folder: history for history in histories}
        self.size_bytes = sum([history.size_bytes for history in self.by_folder.values()])
        self.reuses_places = False
        self.evictions = 0
        # For each empty folder, this is its last revision, once the shared history is counted.
        self._last_writes = {each.folder: each.newest_revision for each in self.by_folder.values()}
        self._ranking = SizeRanking()
        self._resized = set(self.by_folder.values())  # Their sizes in the ranking are outdated.
        self._sweeper = Sweeper()
        self._counted = 0  # The histories' shared_bytes include the revisions up to this one.
        self._spans: deque[_Span] = deque()
        # These two only decide when the limits are checked, so replicas may differ in them.
        self._bytes_max = _NEVER  # The histories meet this limit.
        self._oldest_ms = _oldest_ms(self.by_folder.values())  # No row has an earlier log time.

    @property
    def digest(self) -> int:
        """The hash of the default start and all histories, which is part of the state hash."""
        if self.default_start is None:
            return 0
        return combine(
            start_digest(self.default_start), *[history.digest for history in self.in_order()]
        )

    @property
    def oldest_ms(self) -> int | None:
        """A log time that is not after that of any row, or None if there is no row."""
        return None if self._oldest_ms == _NEVER else self._oldest_ms

    @property
    def oldest_revision(self) -> int | None:
        """The earliest start of any folder, or None below format level 12."""
        if self.default_start is None:
            return None
        return min(
            [
                self.default_start.revision,
                *[history.start.revision for history in self.by_folder.values()],
            ]
        )

    @property
    def needs_sweep(self) -> bool:
        """Whether dropped rows are still in memory, to be freed by the next batch."""
        return self._sweeper.has_work

    def in_order(self) -> list[FolderHistory]:
        return [self.by_folder[folder] for folder in sorted(self.by_folder)]

    def count_spare_places(self, store: Store) -> int:
        """Return how many places of empty folders new folders could take."""
        if not self.reuses_places:
            return 0
        return len(spare_places(dict(self._last_writes), store))

    def start_of(self, folder: bytes) -> Start | None:
        """Return the start after which all changes of a folder are known, if it can have one."""
        history = self.by_folder.get(folder)
        if history is not None:
            return history.start
        return None if folder in WITHOUT_HISTORY else self.default_start

    def overlapping(self, keys: KeyRange) -> list[FolderHistory]:
        """Return the histories that cover any part of a range of keys."""
        return [history for history in self.in_order() if _overlaps(history.folder, keys)]

    def covering(self, keys: KeyRange) -> tuple[Start | None, list[FolderHistory]]:
        """Return the start after which all changes of ``keys`` are known, and their histories.

        The start is None if some of the keys have no history of their own.
        """
        folder = _sole_folder_of(keys)
        if folder is not None:
            history = self.by_folder.get(folder)
            return self.start_of(folder), [] if history is None else [history]
        start = self.default_start
        if start is None or any(_overlaps(folder, keys) for folder in WITHOUT_HISTORY):
            return None, []
        histories = self.overlapping(keys)
        for history in histories:
            if history.start.revision > start.revision:
                start = history.start
        return start, histories

    def with_start_of(self, changeset: int) -> FolderHistory | None:
        """Return the history that has the first change of a changeset, if one does."""
        for history in self.by_folder.values():
            if history.started.outside_writes_of(changeset) is not None:
                return history
        return None

    # --- Applying entries -----------------------------------------------------------------

    def begin(self, store: Store, attributions: Attributions) -> None:
        """Give the folders histories of their own, which include what the shared one has."""
        self.default_start = _start_at(
            store.compacted_revision, store, attributions, StartReason.DECLARED
        )

    def keep(
        self, store: Store, attributions: Attributions, until: int, stamp: Stamp
    ) -> Iterator[None]:
        """Prepare to compact the shared history up to ``until``, in the middle of an entry."""
        yield from self._count(store, attributions, store.compactable_revision)
        yield from self._copy(store, attributions, until, _bytes_max_of(stamp) // SHARES)

    def end_entry_at_once(
        self, store: Store, attributions: Attributions, until: int, stamp: Stamp
    ) -> bool:
        """Like :meth:`keep`, but also count the entry's own events, and enforce the limits.

        Return False if the work must be done in steps. The caller then runs :meth:`end_entry`.
        """
        if self.default_start is None:
            return True
        shared = store.history
        if store.revision > self._counted and not self._count_at_once(store, shared):
            return False
        if until > shared.compacted_revision and not (
            self._spans and self._skip_at_once(store, attributions, until, stamp)
        ):
            return False
        if self._oldest_ms != _NEVER or self._sweeper.has_work:  # Some history has rows.
            self._enforce_limits(store, stamp)
        return True

    def end_entry(
        self, store: Store, attributions: Attributions, until: int, stamp: Stamp
    ) -> Iterator[None]:
        """Do the work that :meth:`end_entry_at_once` has left."""
        if store.revision > self._counted:
            yield from self._count(store, attributions, store.revision)
        if until > store.history.compacted_revision and not (
            self._spans and self._skip_at_once(store, attributions, until, stamp)
        ):
            yield from self._copy(store, attributions, until, _bytes_max_of(stamp) // SHARES)
        if self._oldest_ms != _NEVER or self._sweeper.has_work:
            self._enforce_limits(store, stamp)

    def erase(self, store: Store, attributions: Attributions, revision: int) -> Iterator[None]:
        """Discard all changes up to ``revision``, to which the shared history is compacted next."""
        yield from self._count(store, attributions, store.compactable_revision)
        yield from self._copy(store, attributions, revision, 0)
        start = _start_at(revision, store, attributions, StartReason.FORGET)
        self._raise_default_start(start)
        for history in self.in_order():
            if history.start.revision < revision:
                self._move_start(history, start)
                self._release_if_unused(history)

    def forget(self, key: bytes) -> None:
        """Move the start of a key's folder to the key's last change in its history."""
        history = self.by_folder.get(folder_of(key))
        if history is not None:
            self._drop(history, history.until_last_change_of(key), StartReason.FORGET)
            self._release_if_unused(history)

    def drain(self) -> Iterator[None]:
        """Discard all histories in small steps, yielding to avoid a long pause."""
        while self.by_folder:
            history = self.by_folder.popitem()[1]
            history.drop_all()
            self._sweeper.note(history)
        yield from self._sweeper.drain()

    # --- Counting new revisions -----------------------------------------------------------

    def _count_at_once(self, store: Store, shared: EventHistory) -> bool:
        """Count the entry's revisions if they change only one folder. Return whether they do."""
        after, spans = self._counted, self._spans
        entries = shared.newest_entries(after) if after == store.compactable_revision else None
        folder = None if entries is None else sole_folder(entries, store.thresholds.step_keys)
        history = None if folder is None else self.by_folder.get(folder)
        if history is None:
            return False
        history.shared_bytes += shared.size_after(after)
        self._counted = self._last_writes[history.folder] = store.revision
        if spans and spans[-1].until == after and spans[-1].history is history:
            spans[-1].until = store.revision
        else:
            self._forget_spans(shared.compacted_revision)
            spans.append(_Span(after, store.revision, history))
        return True

    def _forget_spans(self, compacted_revision: int) -> None:
        while self._spans and self._spans[0].until <= compacted_revision:
            self._spans.popleft()

    def _count(self, store: Store, attributions: Attributions, until: int) -> Iterator[None]:
        """Add the revisions up to ``until`` to ``shared_bytes``, and give out places.

        After a snapshot is loaded, this goes through the whole shared history once.
        """
        assert self.default_start is not None, "the histories have begun"
        after = max(self._counted, store.compacted_revision)
        new: NewFolders | None = None
        for chunk in chunks_of(store, attributions, after, until):
            if chunk is None:
                yield
                continue
            found = self._histories_in(chunk)
            for history, size_bytes in found:
                history.shared_bytes += size_bytes
            if found and chunk.may_delete():  # The last write of an empty folder is a deletion.
                for history, _ in found:
                    self._last_writes[history.folder] = chunk.last_revision_of(history.folder)
            if len(found) < len(chunk.sizes):
                count_max = store.thresholds.folder_histories_max
                if chunk.until == until:  # No later chunk can empty a folder.
                    count_max += self._spare_count_max(store) - len(self.by_folder)
                new = new or NewFolders(self.default_start.revision)
                new.add(chunk, self.by_folder, count_max)
        self._counted = until
        if new is not None:
            self._give_out_places(new, store, attributions)

    def _spare_count_max(self, store: Store) -> int:
        """Return an upper bound of the places that empty folders can give up."""
        if not self.reuses_places:
            return 0
        return max(0, len(self._last_writes) - store.thresholds.empty_folders_kept)

    def _give_out_places(self, new: NewFolders, store: Store, attributions: Attributions) -> None:
        start, count_max = self.default_start, store.thresholds.folder_histories_max
        assert start is not None, "the histories have begun"
        spare: list[tuple[int, bytes]] = []
        if self.reuses_places and len(self.by_folder) + len(new.sizes) > count_max:
            spare = spare_places(self._last_writes, store)
        rejected = new.surplus_revision  # the last revision of a folder that gets no place
        for folder, size_bytes in new.sizes.items():
            if spare and len(self.by_folder) >= count_max:
                revision, empty = spare.pop()
                self._evict(self.by_folder[empty], revision, store, attributions)
            if len(self.by_folder) < count_max:
                history = self.by_folder[folder] = FolderHistory(folder, start)
                history.shared_bytes = size_bytes
                self._last_writes[folder] = new.revisions[folder]
            else:
                rejected = max(rejected, new.revisions[folder])
        if rejected:
            self._raise_default_start(_start_at(rejected, store, attributions, StartReason.BUDGET))

    def _evict(
        self, history: FolderHistory, revision: int, store: Store, attributions: Attributions
    ) -> None:
        """Discard the history of a folder whose last write is ``revision``, and free its place."""
        if revision > store.compacted_revision:
            self._move_start(history, _start_at(revision, store, attributions, StartReason.BUDGET))
        else:  # Only its own rows still have the time of that revision.
            self._shorten(history, 0)
        history.shared_bytes = 0
        self.evictions += 1
        self._release_if_unused(history)

    def _histories_in(self, chunk: Chunk) -> list[tuple[FolderHistory, int]]:
        """Return each history that a chunk has changes for, with the size of those changes."""
        found = []
        for folder, size_bytes in chunk.sizes.items():
            history = self.by_folder.get(folder)
            if history is None:
                continue
            if history.start.revision <= chunk.after:
                found.append((history, size_bytes))
            elif later_bytes := chunk.sizes_after(history.start.revision).get(folder, 0):
                found.append((history, later_bytes))
        return found

    # --- Copying old revisions ------------------------------------------------------------

    def _skip_at_once(
        self, store: Store, attributions: Attributions, until: int, stamp: Stamp
    ) -> bool:
        """Do what :meth:`_copy` would if a busy folder has all the changes; else return False."""
        shared = store.history
        after = shared.compacted_revision
        if self._spans[0].until <= after:
            self._forget_spans(after)
            if not self._spans:
                return False
        span = self._spans[0]
        if span.after > after or span.until < until or attributions.labels.has_any(after, until):
            return False
        history = span.history
        shared_bytes = history.shared_bytes - shared.size_bytes + shared.size_after(until)
        if shared_bytes <= _bytes_max_of(stamp) // SHARES:
            return False
        history.shared_bytes = shared_bytes
        self._move_start(history, _start_at(until, store, attributions, StartReason.BUDGET))
        return True

    def _copy(
        self, store: Store, attributions: Attributions, until: int, share_bytes: int
    ) -> Iterator[None]:
        """Copy the changes up to ``until`` to their folders, as far as they fit the share."""
        emptied: set[bytes] = set()
        for chunk in chunks_of(store, attributions, store.compacted_revision, until):
            if chunk is None:
                yield
                continue
            receivers: dict[bytes, FolderHistory] = {}
            for history, size_bytes in self._histories_in(chunk):
                history.shared_bytes -= size_bytes
                if not history.shared_bytes:
                    emptied.add(history.folder)
                # This is at most the size of the folder's last revision in the chunk.
                last_bytes = size_bytes if chunk.until == chunk.after + 1 else EVENT_BYTES
                if history.shared_bytes + last_bytes <= share_bytes:
                    receivers[history.folder] = history
                else:
                    last = chunk.last_revision_of(history.folder)
                    start = _start_at(last, store, attributions, StartReason.BUDGET)
                    self._move_start(history, start)
            if receivers or attributions.labels.has_any(chunk.after, chunk.until):
                yield from self._copy_rows(chunk, receivers, store, attributions)
            for history in receivers.values():
                self._resized.add(history)
                self._shorten(history, share_bytes - history.shared_bytes)
            if self._sweeper.has_work:
                self._sweeper.sweep(store.thresholds.step_keys)
        for folder in sorted(emptied):
            self._release_if_unused(self.by_folder[folder])

    def _copy_rows(
        self,
        chunk: Chunk,
        receivers: dict[bytes, FolderHistory],
        store: Store,
        attributions: Attributions,
    ) -> Iterator[None]:
        """Add a chunk's changes to ``receivers``, and count the outside writes of changesets."""
        step_keys = store.thresholds.step_keys
        counted: dict[bytes, int] = {}  # the last revision that was an outside write, by folder
        for revision in range(chunk.after + 1, chunk.until + 1):
            changeset: int = attributions.labels.find(revision).changeset
            if not (receivers or changeset):
                continue
            time_ms = store.time_of(revision)
            first = self.with_start_of(changeset) if changeset else None
            for ordinal, event in enumerate(chunk.events_of(revision)):
                folder = folder_of(event.key)
                if first is not None and folder != first.folder and counted.get(folder) != revision:
                    counted[folder] = revision
                    first.started.add_outside_write(changeset or revision)
                history = receivers.get(folder)
                if history is not None and revision > history.start.revision:
                    self.size_bytes += history.add_event(event, ordinal, time_ms, attributions)
                    self._oldest_ms = min(self._oldest_ms, time_ms)
                    if not (ordinal or changeset):
                        first = history
                        first.started.add(revision)
                if (ordinal + 1) % step_keys == 0:
                    yield

    # --- Limits ---------------------------------------------------------------------------

    def _enforce_limits(self, store: Store, stamp: Stamp) -> None:
        """Drop the rows beyond the limits on age and size."""
        bytes_max = _bytes_max_of(stamp)
        if stamp.history_age_s_max and (
            store.time_ms - self._oldest_ms > stamp.history_age_s_max * 1000
        ):
            self._enforce_age(stamp.history_age_s_max, store.time_ms)
        if bytes_max < self._bytes_max:
            for history in self.in_order():
                self._shorten(history, bytes_max // SHARES)
                self._release_if_unused(history)
        self._bytes_max = bytes_max
        if self.size_bytes > bytes_max:
            self._enforce_total(bytes_max)
        if self._sweeper.has_work:
            self._sweeper.sweep(store.thresholds.step_keys)

    def _enforce_age(self, age_s_max: int, now_ms: int) -> None:
        for history in self.in_order():
            self._drop(history, history.beyond_age(age_s_max, now_ms), StartReason.AGE)
            self._release_if_unused(history)
        self._oldest_ms = _oldest_ms(self.by_folder.values())

    def _enforce_total(self, bytes_max: int) -> None:
        """Cut histories to their fair size, the largest first, until all fit ``bytes_max``."""
        ranking = self._ranking
        for history in self._resized:
            ranking.update(history.folder, history.size_bytes)
        self._resized.clear()
        fair_bytes = ranking.fair_size(self.size_bytes - bytes_max)
        while self.size_bytes > bytes_max:
            largest = self.by_folder[ranking.pop_largest()]
            self._shorten(largest, fair_bytes)
            self._release_if_unused(largest)

    def _shorten(self, history: FolderHistory, bytes_max: int) -> None:
        size_bytes = history.size_bytes
        if size_bytes > bytes_max:
            history.shorten(bytes_max)
            self._note_cut(history, size_bytes)

    def _drop(self, history: FolderHistory, discards: Discards, reason: StartReason) -> None:
        if discards.changes:
            size_bytes = history.size_bytes
            history.drop(discards, reason)
            self._note_cut(history, size_bytes)

    def _move_start(self, history: FolderHistory, start: Start) -> None:
        size_bytes = history.size_bytes
        history.move_start(start)
        if size_bytes:
            self._note_cut(history, size_bytes)

    def _note_cut(self, history: FolderHistory, former_bytes: int) -> None:
        self.size_bytes -= former_bytes - history.size_bytes
        self._resized.add(history)
        self._sweeper.note(history)

    def _release_if_unused(self, history: FolderHistory) -> None:
        if not (history.shared_bytes or history.size_bytes):
            del self.by_folder[history.folder]
            self._last_writes.pop(history.folder, None)
            self._resized.discard(history)
            self._ranking.update(history.folder, 0)
            self._raise_default_start(history.start)

    def _raise_default_start(self, start: Start) -> None:
        if self.default_start is not None and start.revision > self.default_start.revision:
            self.default_start = start


def _bytes_max_of(stamp: Stamp) -> int:
    bytes_max = stamp.history_bytes_max
    return bytes_max if bytes_max or stamp != UNSTAMPED else _NEVER


def _start_at(
    revision: int, store: Store, attributions: Attributions, reason: StartReason
) -> Start:
    """Return a start with the times that the shared history has for its revision."""
    attribution = attributions.find(revision) if revision >= store.compacted_revision else None
    unix_ms = 0 if attribution is None else attribution.unix_ms
    return Start(revision, store.time_of(revision), unix_ms, reason)


def _oldest_ms(histories: Iterable[FolderHistory]) -> int:
    oldest_ms = _NEVER
    for history in histories:
        table_ms = history.oldest_ms
        if table_ms is not None:
            oldest_ms = min(oldest_ms, table_ms)
    return oldest_ms


def _sole_folder_of(keys: KeyRange) -> bytes | None:
    """Return the folder that has all of a range of keys, if one does."""
    folder = folder_of(keys.start)
    if keys == single_key(keys.start) or (folder and is_within(keys, prefix_range(folder))):
        return folder
    return None


def _overlaps(folder: bytes, keys: KeyRange) -> bool:
    """Return whether a folder may have keys in a range. Keys without a folder can be anywhere."""
    end = prefix_range(folder).end
    return (end is None or keys.start < end) and (keys.end is None or folder < keys.end)
