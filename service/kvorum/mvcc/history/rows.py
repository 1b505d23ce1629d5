"""The rows of a history, in a queue by age and in an index by key.

Rows are added at the new end and removed at the old one, also for each key. Both structures do that
in constant time, unless a key enters or leaves the index.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Sequence
from itertools import chain
from operator import attrgetter
from typing import Final

from kvorum.mvcc.history.structs import RetainedChange
from kvorum.mvcc.ordered import OrderedKeys

CHUNK_ROWS: Final = 256

_revision_of: Final = attrgetter("revision")
_size_before: Final = attrgetter("size_before")
_REMOVED: Final = RetainedChange(b"", -1)
"""Stands in for a removed row, and sorts before all others."""


class RowQueue:
    """An indexable queue of rows, which is copied and shortened a chunk at a time."""

    __slots__ = ("_chunks", "_gone", "_len")

    def __init__(self) -> None:
        self._chunks: list[list[RetainedChange]] = []  # Only the first and last are modified.
        self._gone = 0  # the stand-ins with which the first chunk starts
        self._len = 0

    def __len__(self) -> int:
        return self._len

    @property
    def first(self) -> RetainedChange | None:
        return self._chunks[0][self._gone] if self._len else None

    def __getitem__(self, position: int) -> RetainedChange:
        place = position + self._gone
        return self._chunks[place // CHUNK_ROWS][place % CHUNK_ROWS]

    def count_below(self, field: Callable[[RetainedChange], int], value: int) -> int:
        """Count the rows whose ``field``, by which they are sorted, is below ``value``."""
        if not self._len:
            return 0
        first, gone = self._chunks[0], self._gone
        if field(first[-1]) >= value:  # Limits drop few rows at a time, so this is the usual case.
            return bisect_left(first, value, gone, key=field) - gone
        return self.search(field, value, len(first) - gone, self._len)

    def search(
        self, field: Callable[[RetainedChange], int], value: int, low: int, high: int
    ) -> int:
        """Like :meth:`count_below`, if only the positions in [``low``, ``high``) are sorted."""
        while low < high:  # ``bisect`` does not accept a compiled class as a sequence.
            middle = (low + high) // 2
            if field(self[middle]) < value:
                low = middle + 1
            else:
                high = middle
        return low

    def oldest_revisions(self, size_before: int) -> tuple[int, RetainedChange]:
        """Return the number and the last of the oldest rows, up to a running total of bytes.

        They are the whole revisions that start below ``size_before``, of which there must be one.
        """
        is_one = self._len > 1 and self[1].size_before >= size_before  # the usual case
        count = 1 if is_one else self.count_below(_size_before, size_before)
        last = self[count - 1]
        if count < self._len and self[count].revision == last.revision:
            count = self.count_below(_revision_of, last.revision + 1)
            last = self[count - 1]
        return count, last

    def append(self, row: RetainedChange) -> None:
        if (self._gone + self._len) % CHUNK_ROWS:
            self._chunks[-1].append(row)
        else:
            self._chunks.append([row])
        self._len += 1

    def pop_first(self) -> RetainedChange:
        first = self._chunks[0]
        row = first[self._gone]
        first[self._gone] = _REMOVED
        self._gone += 1
        self._len -= 1
        if self._gone == CHUNK_ROWS:
            self._remove_chunks(1)
        return row

    def take_first(self, count: int) -> list[list[RetainedChange]]:
        """Remove the first ``count`` rows, and return them in chunks."""
        whole, gone = divmod(self._gone + count, CHUNK_ROWS)
        taken = self._chunks[:whole]
        if whole:
            del taken[0][: self._gone]
            self._remove_chunks(whole)
        if gone > self._gone:
            first = self._chunks[0]
            taken.append(first[self._gone : gone])
            first[self._gone : gone] = [_REMOVED] * (gone - self._gone)
            self._gone = gone
        self._len -= count
        return taken

    def view(self) -> Iterator[RetainedChange]:
        """Iterate over the present rows. Later changes do not affect the iterator."""
        chunks = self._chunks.copy()
        if chunks:
            chunks[-1] = chunks[-1].copy()
            chunks[0] = chunks[0][self._gone :]
        return chain.from_iterable(chunks)

    def _remove_chunks(self, count: int) -> None:
        del self._chunks[:count]
        self._gone = 0
        if self._chunks:  # A view may share the chunk that is now the first.
            self._chunks[0] = self._chunks[0].copy()


class KeyIndex:
    """The rows of each key, oldest first, and the keys in order. Its length counts the keys."""

    __slots__ = ("_by_key", "_keys")

    def __init__(self) -> None:
        # A list for a key's only row would take nearly as much memory as the row.
        self._by_key: dict[bytes, RetainedChange | list[RetainedChange]] = {}
        self._keys: OrderedKeys[bytes] = OrderedKeys()

    def __len__(self) -> int:
        return len(self._by_key)

    def key_from(self, start: bytes) -> bytes | None:
        """Return the first key that is not below ``start``."""
        return self._keys.ceiling(start)

    def rows_of(self, key: bytes) -> Sequence[RetainedChange]:
        """Return a key's rows, which may follow some stand-ins that have a negative revision."""
        rows = self._by_key.get(key, ())
        return (rows,) if isinstance(rows, RetainedChange) else rows

    def add(self, row: RetainedChange) -> None:
        """Add a row that is newer than all others."""
        key = row.key
        rows = self._by_key.get(key)
        if isinstance(rows, list):
            rows.append(row)
        elif rows is None:
            self._by_key[key] = row
            self._keys.add(key)
        else:
            self._by_key[key] = [rows, row]

    def remove_oldest(self, key: bytes) -> None:
        rows = self._by_key[key]
        if not isinstance(rows, list):
            del self._by_key[key]
            self._keys.remove(key)
        elif len(rows) > CHUNK_ROWS:  # Deleting the first item moves all others, so do it rarely.
            removed = bisect_right(rows, _REMOVED)
            rows[removed] = _REMOVED
            if 8 * removed >= len(rows):
                del rows[: removed + 1]
        elif len(rows) > 2:
            rows.pop(0)
        else:
            self._by_key[key] = rows[1]
