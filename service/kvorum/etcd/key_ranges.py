"""Ranges of keys, as etcd's clients name them, and several of them together."""

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from operator import attrgetter
from typing import Final

from kvorum.mvcc.types import KeyRange, single_key

_ENDLESS: Final = b"\0"


def key_range(key: bytes, range_end: bytes) -> KeyRange:
    r"""No ``range_end``: the key alone; ``\0``: every key from ``key`` on.

    A range that ends before it begins has no keys.
    """
    if not range_end:
        return single_key(key)
    return KeyRange(key, None if range_end == _ENDLESS else range_end)


def union(ranges: Iterable[KeyRange]) -> list[KeyRange]:
    """The same keys as ranges in order, each with a gap behind it."""
    joined: list[KeyRange] = []
    for keys in sorted(ranges, key=_start_of):
        if keys.end is not None and keys.end <= keys.start:
            continue
        last = joined[-1] if joined else None
        if last is None or (last.end is not None and last.end < keys.start):
            joined.append(keys)
        elif last.end is not None and (keys.end is None or keys.end > last.end):
            joined[-1] = KeyRange(last.start, keys.end)
    return joined


def has_key(ranges: Sequence[KeyRange], key: bytes) -> bool:
    """Whether one of a :func:`union` has it."""
    number = bisect_right(ranges, key, key=_start_of) - 1
    return number >= 0 and key in ranges[number]


def split(keys: KeyRange, ranges: Sequence[KeyRange]) -> Iterable[tuple[KeyRange, bool]]:
    """The parts of ``keys`` that lie in a :func:`union` (True) and those beside it, in order."""
    start, end = keys.start, keys.end
    first = max(0, bisect_right(ranges, start, key=_start_of) - 1)
    for inside in ranges[first:]:
        if inside.end is not None and inside.end <= start:
            continue
        if end is not None and inside.start >= end:
            break
        if inside.start > start:
            yield KeyRange(start, inside.start), False
            start = inside.start
        if inside.end is None or (end is not None and end <= inside.end):
            yield KeyRange(start, end), True
            return
        yield KeyRange(start, inside.end), True
        start = inside.end
    if end is None or start < end:
        yield KeyRange(start, end), False


_start_of: Final = attrgetter("start")
