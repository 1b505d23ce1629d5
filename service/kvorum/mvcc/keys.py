"""Keys in order that come and go at little cost however many there are.

The keys lie in sorted chunks of bounded length, and the first of each chunk is listed beside
them: a place is found by two binary searches. A chunk is a tuple, made anew whenever it changes:
of tuples without references the garbage collector lets go, but it would look at every key in a
list, and hold up everybody for that. Keys that come in order are appended as they are, and all
can be let go of bit by bit.
"""

from bisect import bisect_left, bisect_right, insort
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain, islice
from operator import lt
from typing import Any, Final, Generic, Protocol, TypeVar

# --- ordered_keys

CHUNK_KEYS: Final = 64
"""A chunk that grows longer is split into halves."""
_LOADED_KEYS: Final = CHUNK_KEYS * 3 // 4
"""Chunks made of keys that come in order: the next additions split none."""
_SHORT_KEYS: Final = CHUNK_KEYS // 4
"""A chunk that gets shorter is joined with a neighbour."""
_STEP: Final = 256
"""Chunks whose lengths are added up at once."""


class Sortable(Protocol):
    """Compares with its own kind."""

    def __lt__(self, other: Any, /) -> bool: ...
    def __le__(self, other: Any, /) -> bool: ...
    def __gt__(self, other: Any, /) -> bool: ...
    def __ge__(self, other: Any, /) -> bool: ...


K = TypeVar("K", bound=Sortable)


class OrderedKeys(Generic[K]):
    """Each key once, smallest first; finding, adding and removing take O(log n) comparisons.

    Nothing may come or go while one iterates.
    """

    __slots__ = ("_chunks", "_firsts", "_len")

    def __init__(self, keys: Iterable[K] = ()) -> None:
        """``keys`` in any order, none of them twice."""
        self._chunks: list[tuple[K, ...]] = []  # none of them empty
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
        """One that is not there yet: the caller knows."""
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
        """Those that are not there yet, in any order: neighbours come at little cost."""
        new, firsts = sorted(keys), self._firsts
        if not firsts:
            self.extend(new)
            return
        self._len += len(new)
        start = 0
        while start < len(new):
            number = max(0, bisect_right(firsts, new[start]) - 1)
            behind = number + 1 == len(firsts)
            end = len(new) if behind else bisect_left(new, firsts[number + 1], start)
            chunk = sorted((*self._chunks[number], *new[start:end]))
            _replace(self._chunks, firsts, number, chunk)
            start = end

    def remove(self, key: K) -> None:
        """One that is there: the caller knows."""
        number = bisect_right(self._firsts, key) - 1
        chunk = list(self._chunks[number])
        position = bisect_left(chunk, key)
        assert chunk[position] == key, "only what is there can be removed"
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

    def extend(self, keys: Sequence[K]) -> None:
        """Keys in order, behind all that are here. Raises ``ValueError`` for any other."""
        if not keys:
            return
        last = self._chunks[-1] if self._chunks else ()
        if not all(map(lt, keys, keys[1:])) or (last and last[-1] >= keys[0]):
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
        """The smallest; there has to be one."""
        return self._firsts[0]

    def last(self) -> K:
        """The greatest; there has to be one."""
        return self._chunks[-1][-1]

    def rank(self, key: K) -> int:
        """How many are smaller than ``key``; adds up the lengths of the chunks before."""
        number = bisect_right(self._firsts, key) - 1
        if number < 0:
            return 0
        before = sum(map(len, islice(self._chunks, number)))
        return before + bisect_left(self._chunks[number], key)

    def count(self, start: K, end: K | None) -> int:
        """How many there are from ``start`` up to ``end``; adds up the chunks in between."""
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
        """The first ``limit`` keys greater than ``after``; of all keys for None."""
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
        """Those greater than ``key``."""
        up = self.between(key, None)
        first = next(up, None)
        return up if first is None or first == key else chain((first,), up)

    def between(self, start: K, end: K | None, *, reverse: bool = False) -> Iterator[K]:
        """From ``start`` up to, but without, ``end``; None: there is no upper bound."""
        pieces = self._pieces_down(start, end) if reverse else self.pieces(start, end)
        return chain.from_iterable(pieces)

    def skip(self, start: K, end: K | None, count: int) -> K | None:
        """The key that has ``count`` others before it, of those ``between``; None: there is none.

        Adds up the lengths of chunks, many at a time.
        """
        place = self.rank(start) + count
        if place >= self._len:
            return None
        chunks, first = self._chunks, 0
        while (here := sum(map(len, chunks[first : first + _STEP]))) <= place:
            place -= here
            first += _STEP
        for chunk in chunks[first : first + _STEP]:
            if place < len(chunk):
                return chunk[place] if end is None or chunk[place] < end else None
            place -= len(chunk)
        return None

    def drain(self) -> Iterator[None]:
        """Give the keys back to memory in small steps."""
        self._firsts.clear()
        self._len = 0
        while self._chunks:
            self._chunks.pop()
            yield

    def pieces(self, start: K, end: K | None) -> Iterator[tuple[K, ...]]:
        """The same as they lie here, many at a time; a piece may be empty."""
        first = max(0, bisect_right(self._firsts, start) - 1)
        for number in range(first, len(self._chunks)):
            chunk = self._chunks[number]
            low, high = _part(chunk, start, end)
            yield chunk[low:high]
            if high < len(chunk):
                return

    def _pieces_down(self, start: K, end: K | None) -> Iterator[tuple[K, ...]]:
        chunks = self._chunks
        last = len(chunks) if end is None else bisect_left(self._firsts, end)
        for number in range(last - 1, -1, -1):
            low, high = _part(chunks[number], start, end)
            yield chunks[number][low:high][::-1]
            if low:
                return

    def _merge(self, number: int) -> None:
        """Join a short chunk with a neighbour, so that few keys do not lie in many chunks."""
        left = number - 1 if number else 0
        chunks, firsts = self._chunks, self._firsts
        both = chunks[left] + chunks[left + 1]
        del chunks[left + 1], firsts[left + 1]
        _replace(chunks, firsts, left, both)


def _replace(chunks: list[tuple[K, ...]], firsts: list[K], number: int, keys: Sequence[K]) -> None:
    """Let these keys, in order, take the place of a chunk; several chunks if they are too many."""
    count = -(-len(keys) // CHUNK_KEYS)
    length = -(-len(keys) // count)
    pieces = [tuple(keys[at : at + length]) for at in range(0, len(keys), length)]
    chunks[number : number + 1] = pieces
    firsts[number : number + 1] = [piece[0] for piece in pieces]


def _part(chunk: tuple[K, ...], start: K, end: K | None) -> tuple[int, int]:
    """Where the keys from ``start`` up to ``end`` are in a chunk."""
    low = 0 if chunk[0] >= start else bisect_left(chunk, start)
    high = len(chunk) if end is None or chunk[-1] < end else bisect_left(chunk, end)
    return low, high


# --- frozen_map:
# What an ordered map held at one moment, read bit by bit while it is written to.

READ_ITEMS: Final = 256

V = TypeVar("V")


class FrozenMap(Generic[K, V]):
    """Read once, in the order of the keys; values must be immutable.

    The map is described by its keys in order and by how to get a key's value. Whoever changes
    it says so before: ``keep`` if a value is about to be set, ``lose`` if a key is about to go.
    Of what is not read yet the old value is then kept beside, at a cost that does not depend on
    the size of the map. Keys that came later are passed over, those behind the last one at once.
    """

    __slots__ = ("_after", "_former", "_get", "_keys", "_last", "_lost")

    def __init__(self, keys: OrderedKeys[K], get: Callable[[K], V | None]) -> None:
        self._keys = keys
        self._get = get
        self._former: dict[K, V | None] = {}
        self._lost: OrderedKeys[K] = OrderedKeys()  # that the map held, but not any more or anew
        self._after: K | None = None  # all up to this key are read
        self._last = keys.last() if len(keys) else None  # None: there is nothing left to read

    def keep(self, key: K, old: V | None) -> None:
        """The value of ``key`` is about to be set; None: there is none until now."""
        last, after = self._last, self._after
        if last is not None and key <= last and (after is None or key > after):
            self._former.setdefault(key, old)

    def lose(self, key: K, old: V) -> None:
        """``key`` is about to be removed."""
        self.keep(key, old)
        if self._former.get(key) is not None and key not in self._lost:
            self._lost.add(key)

    def read(self) -> list[tuple[K, V]]:
        """The next items, about ``READ_ITEMS`` of them; none at the end."""
        items: list[tuple[K, V]] = []
        former, get = self._former, self._get
        while not items and (last := self._last) is not None:
            for key in self._next_keys(last):
                value = former.pop(key) if former and key in former else get(key)
                if value is not None:
                    items.append((key, value))
        return items

    def _next_keys(self, last: K) -> list[K]:
        """Present and lost ones up to a key where both are known; moves on behind it."""
        keys = self._keys.following(self._after, READ_ITEMS)
        lost = self._lost.following(self._after, READ_ITEMS)
        self._after = after = min(
            (some[-1] for some in (keys, lost) if len(some) == READ_ITEMS), default=last
        )
        if after >= last:
            self._last = None
        both = sorted({*keys, *lost}) if lost else keys
        return both[: bisect_right(both, min(after, last))]
