"""The history that each folder keeps beyond the shared one (format level 12).

A change is kept while it is among the newest bytes of its own folder's changes, so the traffic of
other folders cannot push it out. A folder's history has two pieces, which meet at the compacted
revision::

    start          compacted revision                 revision
      |-- the folder's table --|-- the shared history --|

Rows are copied into the table only when the shared history is about to drop them, and only if the
folder's later changes do not fill its share already. A busy folder therefore copies nothing. To
decide that, each table counts the bytes that its folder has in the shared history.

A folder gets a table with its first write, if one is free, and returns it when it has no changes
left. ``floor`` is the start of all folders without a table: none of them has changed since. A
write that finds no free table raises it.

Each revision is measured by folder twice: when it is written, and before it is compacted. While
only one folder is written, both take constant time for a whole entry, apart from one comparison of
its keys. Otherwise the work is done in steps, whose size changes no result. Between two steps, the
tables may reach beyond the compacted revision, where they agree with the shared history.
"""

from collections import deque
from collections.abc import Iterable, Iterator
from itertools import filterfalse
from typing import Final

from kvorum.mvcc.commands import UNSTAMPED, Stamp
from kvorum.mvcc.folders import folder_of
from kvorum.mvcc.hashing import combine
from kvorum.mvcc.history.attribution import Attributions
from kvorum.mvcc.history.event_history import EVENT_BYTES, EventHistory
from kvorum.mvcc.history.folder_chunks import Piece, pieces_of, sole_folder
from kvorum.mvcc.history.folder_history import FolderTable
from kvorum.mvcc.history.prefix_history import Discards, Sweeper, is_within, start_digest
from kvorum.mvcc.keys.store import Store
from kvorum.mvcc.types import KeyRange, Start, StartReason, prefix_range, single_key

SHARES: Final = 16
"""A folder's share is the size limit of the shared history, divided by this."""
WITHOUT_HISTORY: Final = frozenset((b"_elections/", b"_locks/", b"_mirrors/"))
"""Mirrors store copies of other keys, which erasing those keys would miss. Locks need no undo."""

_NEVER: Final = 1 << 61
"""A size or time that is never reached. Compiled code handles larger integers more slowly."""


class _Run:
    """The revisions in (``after``, ``until``], which are known to change only one table."""

    __slots__ = ("after", "table", "until")

    def __init__(self, after: int, until: int, table: FolderTable) -> None:
        self.after = after
        self.until = until
        self.table = table


class FolderHistories:
    """The tables of the folders that have a history of their own.

    ``floor`` is None until :meth:`begin`. ``size_bytes`` is the size of all tables.
    """

    __slots__ = (
        "_bytes_max",
        "_counted",
        "_oldest_ms",
        "_runs",
        "_sweeper",
        "floor",
        "size_bytes",
        "tables",
    )

    def __init__(self, floor: Start | None = None, tables: Iterable[FolderTable] = ()) -> None:
        self.floor = floor
        self.tables = {table.folder: table for table in tables}
        self.size_bytes = sum([table.size_bytes for table in self.tables.values()])
        self._sweeper = Sweeper()
        self._counted = 0  # The tables' shared_bytes include the revisions up to this one.
        self._runs: deque[_Run] = deque()
        # These two only decide when the limits are checked, so replicas may differ in them.
        self._bytes_max = _NEVER  # The tables meet this limit.
        self._oldest_ms = _oldest_ms(self.tables.values())  # No row has an earlier log time.

    @property
    def digest(self) -> int:
        """The hash of the floor and all tables, which is part of the state hash."""
        if self.floor is None:
            return 0
        return combine(start_digest(self.floor), *[table.digest for table in self.in_order()])

    @property
    def oldest_ms(self) -> int | None:
        """A log time that is not after that of any row, or None if there is no row."""
        return None if self._oldest_ms == _NEVER else self._oldest_ms

    @property
    def oldest_revision(self) -> int | None:
        """The earliest start of any folder, or None below format level 12."""
        if self.floor is None:
            return None
        return min([self.floor.revision, *[table.start.revision for table in self.tables.values()]])

    @property
    def needs_sweep(self) -> bool:
        """Whether dropped rows are still in memory, to be freed by the next batch."""
        return self._sweeper.has_work

    def in_order(self) -> list[FolderTable]:
        return [self.tables[folder] for folder in sorted(self.tables)]

    def start_of(self, folder: bytes) -> Start | None:
        """Return the start after which all changes of a folder are known, if it can have one."""
        table = self.tables.get(folder)
        if table is not None:
            return table.start
        return None if folder in WITHOUT_HISTORY else self.floor

    def overlapping(self, keys: KeyRange) -> list[FolderTable]:
        """Return the tables that cover any part of a range of keys."""
        return [table for table in self.in_order() if _overlaps(table.folder, keys)]

    def covering(self, keys: KeyRange) -> tuple[Start | None, list[FolderTable]]:
        """Return the start after which all changes of ``keys`` are known, and their tables.

        The start is None if some of the keys have no history of their own.
        """
        folder = _sole_folder_of(keys)
        if folder is not None:
            table = self.tables.get(folder)
            return self.start_of(folder), [] if table is None else [table]
        start = self.floor
        if start is None or any(_overlaps(folder, keys) for folder in WITHOUT_HISTORY):
            return None, []
        tables = self.overlapping(keys)
        for table in tables:
            if table.start.revision > start.revision:
                start = table.start
        return start, tables

    def home_of(self, changeset: int) -> FolderTable | None:
        """Return the table that has the first change of a changeset, if one does."""
        for table in self.tables.values():
            if table.homes.parts_elsewhere(changeset) is not None:
                return table
        return None

    # --- Applying entries -----------------------------------------------------------------

    def begin(self, store: Store, attributions: Attributions) -> None:
        """Give the folders histories of their own, which include what the shared one has."""
        self.floor = _start_at(store.compacted_revision, store, attributions, StartReason.DECLARED)

    def keep(
        self, store: Store, attributions: Attributions, until: int, stamp: Stamp
    ) -> Iterator[None]:
        """Prepare to compact the shared history up to ``until``, in the middle of an entry."""
        yield from self._count(store, attributions, store.compactable_revision)
        yield from self._copy(store, attributions, until, _bytes_max_of(stamp) // SHARES)

    def advance_at_once(
        self, store: Store, attributions: Attributions, until: int, stamp: Stamp
    ) -> bool:
        """Like :meth:`keep`, but after an entry, whose own events it counts too.

        Return False if the work must be done in steps. The caller then runs :meth:`advance`.
        """
        if self.floor is None:
            return True
        history = store.history
        if store.revision > self._counted and not self._count_at_once(store, history):
            return False
        return until <= history.compacted_revision or self._skip_at_once(
            store, attributions, until, _bytes_max_of(stamp) // SHARES
        )

    def advance(
        self, store: Store, attributions: Attributions, until: int, stamp: Stamp
    ) -> Iterator[None]:
        """Do the work that :meth:`advance_at_once` has left."""
        if store.revision > self._counted:
            yield from self._count(store, attributions, store.revision)
            if self.advance_at_once(store, attributions, until, stamp):
                return
        yield from self._copy(store, attributions, until, _bytes_max_of(stamp) // SHARES)

    def enforce_limits(self, store: Store, stamp: Stamp) -> None:
        """Drop the rows beyond the limits on age and size, at the end of an entry."""
        if self._oldest_ms == _NEVER and not self._sweeper.has_work:  # No table has a row.
            return
        bytes_max = _bytes_max_of(stamp)
        if stamp.history_age_s_max and (
            store.time_ms - self._oldest_ms > stamp.history_age_s_max * 1000
        ):
            self._enforce_age(stamp.history_age_s_max, store.time_ms)
        if bytes_max < self._bytes_max:
            for table in self.in_order():
                self._shorten(table, bytes_max // SHARES)
        self._bytes_max = bytes_max
        if self.size_bytes > bytes_max:
            self._enforce_total(bytes_max)
        if self._sweeper.has_work:
            self._sweeper.sweep(store.thresholds.step_keys)

    def erase(self, store: Store, attributions: Attributions, revision: int) -> Iterator[None]:
        """Discard all changes up to ``revision``, to which the shared history is compacted next."""
        yield from self._count(store, attributions, store.compactable_revision)
        yield from self._copy(store, attributions, revision, 0)
        start = _start_at(revision, store, attributions, StartReason.FORGET)
        self._raise_floor(start)
        for table in self.in_order():
            if table.start.revision < revision:
                self._move_start(table, start)
                self._release_if_unused(table)

    def forget(self, key: bytes) -> None:
        """Move the start of a key's folder to the key's last change in its table."""
        table = self.tables.get(folder_of(key))
        if table is not None:
            self._drop(table, table.until_last_change_of(key), StartReason.FORGET)
            self._release_if_unused(table)

    def drain(self) -> Iterator[None]:
        """Discard all tables in small steps, yielding to avoid a long pause."""
        while self.tables:
            table = self.tables.popitem()[1]
            table.drop_all()
            self._sweeper.note(table)
        yield from self._sweeper.drain()

    # --- Counting new revisions -----------------------------------------------------------

    def _count_at_once(self, store: Store, history: EventHistory) -> bool:
        """Count the entry's revisions if they change only one table, and return whether they do."""
        after, runs = self._counted, self._runs
        entries = history.newest_entries(after) if after == store.compactable_revision else None
        folder = None if entries is None else sole_folder(entries, store.thresholds.step_keys)
        table = None if folder is None else self.tables.get(folder)
        if table is None:
            return False
        table.shared_bytes += history.size_after(after)
        self._counted = store.revision
        if runs and runs[-1].until == after and runs[-1].table is table:
            runs[-1].until = store.revision
        else:
            self._forget_runs(history.compacted_revision)
            runs.append(_Run(after, store.revision, table))
        return True

    def _forget_runs(self, compacted_revision: int) -> None:
        while self._runs and self._runs[0].until <= compacted_revision:
            self._runs.popleft()

    def _count(self, store: Store, attributions: Attributions, until: int) -> Iterator[None]:
        """Add the revisions up to ``until`` to ``shared_bytes``, and give out tables.

        After a snapshot is loaded, this goes through the whole shared history once.
        """
        after = max(self._counted, store.compacted_revision)
        for piece in pieces_of(store, attributions, after, until):
            if piece is None:
                yield
                continue
            if not piece.sizes.keys() <= self.tables.keys():
                self._give_out_tables(piece, store, attributions)
            for table, size_bytes in self._tables_in(piece):
                table.shared_bytes += size_bytes
        self._counted = until

    def _give_out_tables(self, piece: Piece, store: Store, attributions: Attributions) -> None:
        floor, tables = self.floor, self.tables
        assert floor is not None, "the histories have begun"
        folders = piece.sizes_after(floor.revision)
        rejected = set(filterfalse(tables.__contains__, folders)) - WITHOUT_HISTORY
        for folder in folders:
            if len(tables) >= store.thresholds.folder_histories_max:
                break
            if folder in rejected:
                rejected.remove(folder)
                tables[folder] = FolderTable(folder, floor)
        if rejected:
            revision = piece.last_revision_in(rejected)
            self.floor = _start_at(revision, store, attributions, StartReason.BUDGET)

    def _tables_in(self, piece: Piece) -> list[tuple[FolderTable, int]]:
        """Return each table that a piece has changes for, with the size of those changes."""
        found = []
        for folder, size_bytes in piece.sizes.items():
            table = self.tables.get(folder)
            if table is None:
                continue
            if table.start.revision <= piece.after:
                found.append((table, size_bytes))
            elif later_bytes := piece.sizes_after(table.start.revision).get(folder, 0):
                found.append((table, later_bytes))
        return found

    # --- Copying old revisions ------------------------------------------------------------

    def _skip_at_once(
        self, store: Store, attributions: Attributions, until: int, share_bytes: int
    ) -> bool:
        """Do what :meth:`_copy` would if a busy folder has all the changes; else return False."""
        history = store.history
        after = history.compacted_revision
        self._forget_runs(after)
        if not self._runs:
            return False
        run = self._runs[0]
        if run.after > after or run.until < until or attributions.labels.has_any(after, until):
            return False
        table = run.table
        shared_bytes = table.shared_bytes - history.size_bytes + history.size_after(until)
        if shared_bytes <= share_bytes:
            return False
        table.shared_bytes = shared_bytes
        self._move_start(table, _start_at(until, store, attributions, StartReason.BUDGET))
        return True

    def _copy(
        self, store: Store, attributions: Attributions, until: int, share_bytes: int
    ) -> Iterator[None]:
        """Move the changes up to ``until`` to the tables, as far as they are within the share."""
        emptied: set[bytes] = set()
        for piece in pieces_of(store, attributions, store.compacted_revision, until):
            if piece is None:
                yield
                continue
            takers: dict[bytes, FolderTable] = {}
            for table, size_bytes in self._tables_in(piece):
                table.shared_bytes -= size_bytes
                if not table.shared_bytes:
                    emptied.add(table.folder)
                # This is at most the size of the folder's last revision in the piece.
                last_bytes = size_bytes if piece.until == piece.after + 1 else EVENT_BYTES
                if table.shared_bytes + last_bytes <= share_bytes:
                    takers[table.folder] = table
                else:
                    last = piece.last_revision_in({table.folder})
                    start = _start_at(last, store, attributions, StartReason.BUDGET)
                    self._move_start(table, start)
            if takers or attributions.labels.has_any(piece.after, piece.until):
                yield from self._copy_rows(piece, takers, store, attributions)
            for table in takers.values():
                discards = table.beyond_budget(share_bytes - table.shared_bytes)
                self._drop(table, discards, StartReason.BUDGET)
            if self._sweeper.has_work:
                self._sweeper.sweep(store.thresholds.step_keys)
        for folder in sorted(emptied):
            self._release_if_unused(self.tables[folder])

    def _copy_rows(
        self,
        piece: Piece,
        takers: dict[bytes, FolderTable],
        store: Store,
        attributions: Attributions,
    ) -> Iterator[None]:
        """Add a piece's changes to ``takers``, and count its parts at their changesets' homes."""
        step_keys = store.thresholds.step_keys
        for revision, events in piece.revisions():
            label = attributions.labels.find(revision)
            if not (takers or label.changeset):
                continue
            time_ms = store.time_of(revision)
            home = self.home_of(label.changeset) if label.changeset else None
            seen: set[bytes] = set()
            for ordinal, event in enumerate(events):
                folder = folder_of(event.key)
                if home is not None and folder != home.folder and folder not in seen:
                    home.homes.add_part(label.changeset or revision)
                table = takers.get(folder)
                if table is not None and revision > table.start.revision:
                    self.size_bytes += table.add_event(event, ordinal, time_ms, attributions)
                    self._oldest_ms = min(self._oldest_ms, time_ms)
                    if not (ordinal or label.changeset):
                        home = table
                        home.homes.add(revision)
                seen.add(folder)
                if (ordinal + 1) % step_keys == 0:
                    yield

    # --- Limits ---------------------------------------------------------------------------

    def _enforce_age(self, age_s_max: int, now_ms: int) -> None:
        for table in self.in_order():
            self._drop(table, table.beyond_age(age_s_max, now_ms), StartReason.AGE)
            self._release_if_unused(table)
        self._oldest_ms = _oldest_ms(self.tables.values())

    def _enforce_total(self, bytes_max: int) -> None:
        """Cut tables to their fair size, the largest first, until all fit ``bytes_max``."""
        sizes = sorted([(table.size_bytes, folder) for folder, table in self.tables.items()])
        fair_bytes = fair_size([size_bytes for size_bytes, _ in sizes], bytes_max)
        while self.size_bytes > bytes_max:
            self._shorten(self.tables[sizes.pop()[1]], fair_bytes)

    def _shorten(self, table: FolderTable, bytes_max: int) -> None:
        self._drop(table, table.beyond_budget(bytes_max), StartReason.BUDGET)
        self._release_if_unused(table)

    def _drop(self, table: FolderTable, discards: Discards, reason: StartReason) -> None:
        if discards.changes:
            self.size_bytes -= discards.size_bytes
            table.drop(discards, reason)
            self._sweeper.note(table)

    def _move_start(self, table: FolderTable, start: Start) -> None:
        if dropped_bytes := table.move_start(start):
            self.size_bytes -= dropped_bytes
            self._sweeper.note(table)

    def _release_if_unused(self, table: FolderTable) -> None:
        if not (table.shared_bytes or table.size_bytes):
            del self.tables[table.folder]
            self._raise_floor(table.start)

    def _raise_floor(self, start: Start) -> None:
        if self.floor is not None and start.revision > self.floor.revision:
            self.floor = start


def fair_size(sizes_bytes: list[int], bytes_max: int) -> int:
    """Return the largest size to which tables can be cut so that together they fit a limit."""
    left_bytes, count = bytes_max, len(sizes_bytes)
    for size_bytes in sorted(sizes_bytes):
        if size_bytes * count > left_bytes:
            return left_bytes // count
        left_bytes -= size_bytes
        count -= 1
    return bytes_max


def _bytes_max_of(stamp: Stamp) -> int:
    return _NEVER if stamp == UNSTAMPED else stamp.history_bytes_max


def _start_at(
    revision: int, store: Store, attributions: Attributions, reason: StartReason
) -> Start:
    """Return a start with the times that the shared history has for its revision."""
    attribution = attributions.find(revision) if revision >= store.compacted_revision else None
    unix_ms = 0 if attribution is None else attribution.unix_ms
    return Start(revision, store.time_of(revision), unix_ms, reason)


def _oldest_ms(tables: Iterable[FolderTable]) -> int:
    oldest_ms = _NEVER
    for table in tables:
        table_ms = table.oldest_ms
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
