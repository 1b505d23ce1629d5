"""A sorted set of keys, and a copy-on-write view of a map that is ordered by one.

``OrderedKeys`` stores keys in sorted chunks of bounded length and lists each chunk's first key, so
a lookup is two binary searches. A chunk is a tuple that is rebuilt on every change: the garbage
collector stops tracking tuples of plain values, whereas it would scan every key of a list and stall
the event loop. Sorted input is appended directly, and memory can be freed incrementally.
"""

from bisect import bisect_left, bisect_right, insort
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain, filterfalse, islice
from operator import lt
from typing import Any, Final, Protocol

CHUNK_KEYS: Final = 64
"""A chunk that grows beyond this length is split in half."""
_LOADED_KEYS: Final = CHUNK_KEYS * 3 // 4
"""The length of chunks built from sorted input, which leaves space for later insertions."""
_SHORT_KEYS: Final = CHUNK_KEYS // 4
"""A chunk that shrinks below this length is merged with a neighbour."""
_STEP: Final = 256
"""The number of chunks whose lengths ``skip`` sums at a time."""


class Sortable(Protocol):
    """A type whose instances can be ordered."""

    def __lt__(self, other: Any, /) -> bool: ...
    def __le__(self, other: Any, /) -> bool: ...
    def __gt__(self, other: Any, /) -> bool: ...
    def __ge__(self, other: Any, /) -> bool: ...


class OrderedKeys[K: Sortable]:
    """A sorted set. Lookup, insertion and removal take O(log n) comparisons.

    It must not be modified during iteration.
    """

    __slots__ = ("_chunks", "_firsts", "_len")

    def __init__(self, keys: Iterable[K] = ()) -> None:
        """Create a sorted set from distinct keys in any order."""
        self._chunks: list[tuple[K, ...]] = []  # No chunk is empty.
        self._firsts: list[K] = []
        self._len = 0
        self.extend(sorted(keys))

    def __len__(self) -> int:
        return self._len

    def __iter__(self) -> Iterator[K]:
        return chain.from_iterable(self._chunks)

    def __contains__(self, key: K) -> bool:
        number = bisect_right(self._firsts, key) - 1
        if number < 0:
            return False
        chunk = self._chunks[number]
        position = bisect_left(chunk, key)
        return position < len(chunk) and chunk[position] == key

    def add(self, key: K) -> None:
        """Insert a key, which must not be present."""
        self._len += 1
        firsts = self._firsts
        number = bisect_right(firsts, key) - 1
        if number < 0:
            if not firsts:
                firsts.append(key)
                self._chunks.append((key,))
                return
            number, firsts[0] = 0, key
        chunk = list(self._chunks[number])
        insort(chunk, key)
        if len(chunk) <= CHUNK_KEYS:
            self._chunks[number] = tuple(chunk)
        else:
            _replace(self._chunks, firsts, number, chunk)

    def add_all(self, keys: Iterable[K]) -> None:
        """Insert keys that are not present, in any order. Adjacent keys are inserted together."""
        self.add_sorted(sorted(keys))

    def add_sorted(self, new: list[K]) -> None:
        """Insert sorted keys that are not present."""
        firsts = self._firsts
        if not firsts:
            self.extend(new)
            return
        self._len += len(new)
        start = 0
        while start < len(new):
            number = max(0, bisect_right(firsts, new[start]) - 1)
            is_last = number + 1 == len(firsts)
            end = len(new) if is_last else bisect_left(new, firsts[number + 1], start)
            _replace(self._chunks, firsts, number, _merged(self._chunks[number], new[start:end]))
            start = end

    def remove(self, key: K) -> None:
        """Remove a key, which must be present."""
        number = bisect_right(self._firsts, key) - 1
        chunk = list(self._chunks[number])
        position = bisect_left(chunk, key)
        assert chunk[position] == key, "the key must be present"
        del chunk[position]
        self._chunks[number] = tuple(chunk)
        self._len -= 1
        if not chunk:
            del self._chunks[number], self._firsts[number]
            return
        if position == 0:
            self._firsts[number] = chunk[0]
        if len(chunk) < _SHORT_KEYS and len(self._chunks) > 1:
            self._merge(number)

    def remove_all(self, keys: Sequence[K]) -> None:
        """Remove sorted keys, which must be present. Adjacent keys are removed together."""
        chunks, firsts, start = self._chunks, self._firsts, 0
        self._len -= len(keys)
        while start < len(keys):
            number = bisect_right(firsts, keys[start]) - 1
            after, end = _whole_chunks(chunks, number, keys, start)
            if after > number:
                del chunks[number:after], firsts[number:after]
            else:
                chunk = chunks[number]
                end = bisect_right(keys, chunk[-1], start)
                removed = set(keys[start:end])
                _replace(chunks, firsts, number, list(filterfalse(removed.__contains__, chunk)))
                if len(chunks[number]) < _SHORT_KEYS and len(chunks) > 1:
                    self._merge(number)
            start = end

    def discard(self, key: K) -> None:
        """Remove a key if it is present."""
        if key in self:
            self.remove(key)

    def discard_all(self, keys: Sequence[K]) -> None:
        """Remove those of the sorted keys that are present. Adjacent keys are removed together."""
        firsts, start = self._firsts, 0
        while firsts and start < len(keys):
            number = max(0, bisect_right(firsts, keys[start]) - 1)
            is_last = number + 1 == len(firsts)
            end = len(keys) if is_last else bisect_left(keys, firsts[number + 1], start)
            if end > start + 1:
                unwanted = set(keys[start:end])
                self.remove_all(list(filter(unwanted.__contains__, self._chunks[number])))
            else:
                self.discard(keys[start])
            start = end

    def copy(self) -> OrderedKeys[K]:
        """Return a copy that shares the immutable chunks, in time linear in their number."""
        copy: OrderedKeys[K] = OrderedKeys()
        copy._chunks, copy._firsts, copy._len = self._chunks[:], self._firsts[:], self._len
        return copy

    def extend(self, keys: Sequence[K]) -> None:
        """Append sorted keys that are greater than all present ones, or raise ``ValueError``."""
        if not keys:
            return
        last = self._chunks[-1] if self._chunks else ()
        if not all(map(lt, keys, keys[1:], strict=False)) or (last and last[-1] >= keys[0]):
            raise ValueError("keys are not in order")
        start = 0
        if last:
            start = max(0, _LOADED_KEYS - len(last))
            self._chunks[-1] = (*last, *keys[:start])
        for at in range(start, len(keys), _LOADED_KEYS):
            self._chunks.append(tuple(keys[at : at + _LOADED_KEYS]))
            self._firsts.append(keys[at])
        self._len += len(keys)

    def first(self) -> K:
        """Return the smallest key. The set must not be empty."""
        return self._firsts[0]

    def last(self) -> K:
        """Return the greatest key. The set must not be empty."""
        return self._chunks[-1][-1]

    def ceiling(self, key: K) -> K | None:
        """Return the smallest key that is not less than ``key``, or None."""
        firsts = self._firsts
        number = bisect_left(firsts, key)
        if number and key <= self._chunks[number - 1][-1]:
            chunk = self._chunks[number - 1]
            return chunk[bisect_left(chunk, key)]
        return firsts[number] if number < len(firsts) else None

    def higher(self, key: K) -> K | None:
        """Return the smallest key that is greater than ``key``, or None."""
        firsts = self._firsts
        number = bisect_right(firsts, key)
        if number and key < self._chunks[number - 1][-1]:
            chunk = self._chunks[number - 1]
            return chunk[bisect_right(chunk, key)]
        return firsts[number] if number < len(firsts) else None

    def rank(self, key: K) -> int:
        """Count the keys smaller than ``key``, in time linear in the number of chunks."""
        number = bisect_right(self._firsts, key) - 1
        if number < 0:
            return 0
        before = sum(map(len, islice(self._chunks, number)))
        return before + bisect_left(self._chunks[number], key)

    def count(self, start: K, end: K | None) -> int:
        """Count the keys in [``start``, ``end``), in time linear in the number of chunks."""
        if end is not None and end <= start:
            return 0
        low = max(0, bisect_right(self._firsts, start) - 1)
        high = len(self._chunks) if end is None else bisect_left(self._firsts, end)
        if low >= high:
            return 0
        count = sum(map(len, self._chunks[low:high]))
        count -= bisect_left(self._chunks[low], start)
        if end is not None:
            last = self._chunks[high - 1]
            count -= len(last) - bisect_left(last, end)
        return count

    def following(self, after: K | None, limit: int) -> list[K]:
        """Return up to ``limit`` keys greater than ``after``, or from the start if it is None."""
        found: list[K] = []
        number = 0 if after is None else max(0, bisect_right(self._firsts, after) - 1)
        for at in range(number, len(self._chunks)):
            chunk = self._chunks[at]
            start = 0 if after is None or found else bisect_right(chunk, after)
            found += chunk[start : start + limit - len(found)]
            if len(found) >= limit:
                break
        return found

    def after(self, key: K) -> Iterator[K]:
        """Iterate over the keys greater than ``key``."""
        up = self.between(key, None)
        first = next(up, None)
        return up if first is None or first == key else chain((first,), up)

    def between(self, start: K, end: K | None, *, reverse: bool = False) -> Iterator[K]:
        """Iterate over the keys in [``start``, ``end``).

        An ``end`` of None means no upper bound.
        """
        slices = self._slices_down(start, end) if reverse else self.slices(start, end)
        return chain.from_iterable(slices)

    def skip(self, start: K, end: K | None, count: int) -> K | None:
        """Return the key at position ``count`` in [``start``, ``end``), or None."""
        index = self.rank(start) + count
        if index >= self._len:
            return None
        chunks, first = self._chunks, 0
        while (here := sum(map(len, chunks[first : first + _STEP]))) <= index:
            index -= here
            first += _STEP
        for chunk in chunks[first : first + _STEP]:
            if index < len(chunk):
                return chunk[index] if end is None or chunk[index] < end else None
            index -= len(chunk)
        return None

    def drain(self) -> Iterator[None]:
        """Empty the sorted set one chunk at a time, yielding after each to avoid a long pause."""
        self._firsts.clear()
        self._len = 0
        while self._chunks:
            self._chunks.pop()
            yield

    def slices(self, start: K, end: K | None) -> Iterator[tuple[K, ...]]:
        """Yield the keys in [``start``, ``end``) one chunk at a time. A slice may be empty."""
        first = max(0, bisect_right(self._firsts, start) - 1)
        for number in range(first, len(self._chunks)):
            chunk = self._chunks[number]
            low, high = _part(chunk, start, end)
            yield chunk[low:high]
            if high < len(chunk):
                return

    def _slices_down(self, start: K, end: K | None) -> Iterator[tuple[K, ...]]:
        chunks = self._chunks
        last = len(chunks) if end is None else bisect_left(self._firsts, end)
        for number in range(last - 1, -1, -1):
            low, high = _part(chunks[number], start, end)
            yield chunks[number][low:high][::-1]
            if low:
                return

    def _merge(self, number: int) -> None:
        """Merge the undersized key chunk at index ``number`` with a neighbouring chunk."""
        left = number - 1 if number else 0
        chunks, firsts = self._chunks, self._firsts
        both = chunks[left] + chunks[left + 1]
        del chunks[left + 1], firsts[left + 1]
        _replace(chunks, firsts, left, both)


def _replace[K: Sortable](
    chunks: list[tuple[K, ...]], firsts: list[K], number: int, keys: Sequence[K]
) -> None:
    """Replace ``chunks[number]`` with the sorted ``keys``, split into chunks if too many.

    ``firsts``, the first key of each chunk, is updated to match.
    """
    count = -(-len(keys) // CHUNK_KEYS)
    length = -(-len(keys) // count)
    slices = [tuple(keys[at : at + length]) for at in range(0, len(keys), length)]
    chunks[number : number + 1] = slices
    firsts[number : number + 1] = [each[0] for each in slices]


def _merged[K: Sortable](chunk: tuple[K, ...], keys: list[K]) -> list[K]:
    """Merge sorted keys with a chunk. If they fit into one gap, that takes few comparisons."""
    gap = bisect_left(chunk, keys[0])
    if gap == len(chunk) or keys[-1] < chunk[gap]:
        return [*chunk[:gap], *keys, *chunk[gap:]]
    return sorted((*chunk, *keys))


def _whole_chunks[K: Sortable](
    chunks: list[tuple[K, ...]], number: int, keys: Sequence[K], start: int
) -> tuple[int, int]:
    """Skip the chunks from ``number`` that consist of the next of ``keys``, from ``start``.

    ``keys`` must be sorted and present. Returns the positions of the next chunk and the next key.
    """
    while number < len(chunks):
        chunk = chunks[number]
        end = start + len(chunk)
        if end > len(keys) or keys[start] != chunk[0] or keys[end - 1] != chunk[-1]:
            break
        number, start = number + 1, end
    return number, start


def _part[K: Sortable](chunk: tuple[K, ...], start: K, end: K | None) -> tuple[int, int]:
    """Return the slice bounds of the keys in [``start``, ``end``) within a chunk."""
    low = 0 if chunk[0] >= start else bisect_left(chunk, start)
    high = len(chunk) if end is None or chunk[-1] < end else bisect_left(chunk, end)
    return low, high


READ_ITEMS: Final = 256


class FrozenMap[K: Sortable, V]:
    """A copy-on-write view of a map at one moment, read once in key order.

    The map is given by its ordered keys and a getter, and its values must be immutable. Its owner
    must call ``keep`` before setting a value and ``lose`` before removing a key. The view then
    saves the old value if it has not been read yet, at a cost independent of the map's size. Keys
    added later are skipped.
    """

    __slots__ = ("_after", "_former", "_get", "_keys", "_last", "_lost")

    def __init__(self, keys: OrderedKeys[K], get: Callable[[K], V | None]) -> None:
        self._keys = keys
        self._get = get
        self._former: dict[K, V | None] = {}
        self._lost: OrderedKeys[K] = OrderedKeys()  # removed since the freeze, maybe added again
        self._after: K | None = None  # the last key read
        self._last = keys.last() if len(keys) else None  # None once everything is read

    def keep(self, key: K, old: V | None) -> None:
        """Save the old value of ``key`` before it is set. None means that it did not exist."""
        last, after = self._last, self._after
        if last is not None and key <= last and (after is None or key > after):
            self._former.setdefault(key, old)

    def lose(self, key: K, old: V) -> None:
        """Save the old value of ``key`` before it is removed."""
        self.keep(key, old)
        if self._former.get(key) is not None and key not in self._lost:
            self._lost.add(key)

    def lose_all(self, keys: Sequence[K], olds: Sequence[V]) -> None:
        """Save the old values of sorted keys before they are removed, faster than one by one."""
        last, after, former = self._last, self._after, self._former
        if last is None:
            return
        unread = slice(0 if after is None else bisect_right(keys, after), bisect_right(keys, last))
        lost = []
        for key, old in zip(keys[unread], olds[unread], strict=True):
            if key not in former:
                former[key] = old
                lost.append(key)
            elif former[key] is not None and key not in self._lost:
                lost.append(key)
        self._lost.add_sorted(lost)

    def read(self) -> list[tuple[K, V]]:
        """Return the next ``READ_ITEMS`` or so (key, value) pairs of the view, or [] at the end."""
        items: list[tuple[K, V]] = []
        former, get = self._former, self._get
        while not items and (last := self._last) is not None:
            for key in self._next_keys(last):
                value = former.pop(key) if former and key in former else get(key)
                if value is not None:
                    items.append((key, value))
        return items

    def _next_keys(self, last: K) -> list[K]:
        """Return the next sorted keys up to ``last``, including those removed since the freeze."""
        keys = self._keys.following(self._after, READ_ITEMS)
        lost = self._lost.following(self._after, READ_ITEMS)
        self._after = after = min(
            (some[-1] for some in (keys, lost) if len(some) == READ_ITEMS), default=last
        )
        if after >= last:
            self._last = None
        both = sorted({*keys, *lost}) if lost else keys
        return both[: bisect_right(both, min(after, last))]
