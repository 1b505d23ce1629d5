"""Keys with their values, as etcd's clients see them and as the store keeps them."""

import re
from bisect import bisect_right
from collections.abc import Iterable, Sequence
from hashlib import sha256
from operator import attrgetter
from typing import Final

import msgspec
from msgspec import Raw

from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.json_compare import check_nesting
from kvorum.mvcc.types import KeyRange, Record, single_key

# --- lease_numbers:
# Leases: etcd's clients know them by 64-bit numbers, the store by text.
#
# A lease that was granted here has the id that :func:`lease_id`
# gives. Those of other front ends are
# shown under numbers derived from their ids; :mod:`kvorum.etcd.lease` leads back to them.

_BITS: Final = 64
_ALL: Final = (1 << _BITS) - 1
_ETCD_LEASE_ID: Final = re.compile(r"[0-9a-f]{16}")


def lease_id(number: int) -> str:
    """The id in the store: the number's 64 bits in hexadecimal. "" for 0, which is no lease."""
    return f"{number & _ALL:016x}" if number else ""


def lease_number(lease: str) -> int:
    """What clients are told; 0 for no lease, and for no other."""
    if not lease:
        return 0
    if _ETCD_LEASE_ID.fullmatch(lease):
        number = int(lease, 16)
        return number - (1 << _BITS) if number >> (_BITS - 1) else number
    return int.from_bytes(sha256(lease.encode()).digest()[:8]) >> 1 or 1


# --- pairs

BYTES_TYPE: Final = "application/octet-stream"
JSON_BYTES_MAX: Final = 64 << 10
"""Longer values are not looked into: that would take as long as to store them."""
_JSON_FIRST_BYTES: Final = frozenset(b'{["-0123456789tfn')

_PAIR_OVERHEAD_BYTES: Final = 32
"""An estimate for the revisions, version, lease and framing of an encoded pair."""

_decode: Final = msgspec.json.Decoder(Raw).decode


def pair(key: bytes, record: Record) -> pb.KeyValue:
    found = pb.KeyValue()
    fill_pair(found, key, record)
    return found


def size_of_pairs(items: Iterable[tuple[bytes, Record]], *, keys_only: bool = False) -> int:
    """Estimate the encoded size in bytes."""
    if keys_only:
        return sum(len(key) + _PAIR_OVERHEAD_BYTES for key, _ in items)
    return sum(len(key) + len(record.value) + _PAIR_OVERHEAD_BYTES for key, record in items)


def pair_without_value(key: bytes, record: Record) -> pb.KeyValue:
    return pb.KeyValue(
        key=key,
        create_revision=record.create_revision,
        mod_revision=record.mod_revision,
        version=record.version,
        lease=lease_number(record.lease) if record.lease else 0,
    )


def fill_pair(found: pb.KeyValue, key: bytes, record: Record) -> None:
    """:func:`pair` for a message that there is: that costs less than to give it all at once."""
    found.key = key
    found.create_revision = record.create_revision
    found.mod_revision = record.mod_revision
    found.version = record.version
    found.value = record.value
    found.lease = lease_number(record.lease) if record.lease else 0


def content_type_of(value: bytes) -> str:
    """Other front ends see JSON as what it is; "" says so. Anything else is bytes to them.

    JSON is what they would have stored: strict, in UTF-8, without white space around it.
    """
    if not value or value[0] not in _JSON_FIRST_BYTES or len(value) > JSON_BYTES_MAX:
        return BYTES_TYPE
    try:
        if not value.isascii():
            value.decode()
        if len(bytes(_decode(value))) != len(value):
            return BYTES_TYPE
        check_nesting(value)
    except (ValueError, RecursionError):  # msgspec's errors and those of UTF-8 are ValueErrors
        return BYTES_TYPE
    return ""


# --- key_ranges:
# Ranges of keys, as etcd's clients name them, and several of them together.

_TO_END: Final = b"\0"


def key_range(key: bytes, range_end: bytes) -> KeyRange:
    r"""No ``range_end``: the key alone; ``\0``: every key from ``key`` on.

    A range that ends before it begins has no keys.
    """
    if not range_end:
        return single_key(key)
    return KeyRange(key, None if range_end == _TO_END else range_end)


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
