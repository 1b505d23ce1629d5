"""Conversions between etcd's and the store's lease IDs, key-value pairs and key ranges.

The CLI imports this module, so it must not import the node.

etcd identifies a lease by a 64-bit number and the store by a string. A lease granted through this
API is stored under its number in hexadecimal. The number of a lease granted through REST is a hash
of its ID, which :class:`kvorum.etcd.lease.LeaseIndex` maps back.
"""

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from operator import attrgetter
from typing import Final

import msgspec
from msgspec import Raw

from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.keys.json_compare import check_nesting
from kvorum.mvcc.types import KeyRange, Record, single_key
from kvorum.schemas.lease_ids import lease_number as lease_number  # noqa: PLC0414 - see lease_id

# --- Lease IDs ------------------------------------------------------------------------------------

_ALL: Final = (1 << 64) - 1


def lease_id(number: int) -> str:
    """Return the store's ID for an etcd lease number, or "" for 0, which means no lease."""
    return f"{number & _ALL:016x}" if number else ""


# --- Key-value pairs ------------------------------------------------------------------------------

BYTES_TYPE: Final = "application/octet-stream"
JSON_BYTES_MAX: Final = 64 << 10
"""Longer values are treated as bytes, because parsing them would cost as much as storing them."""
_JSON_FIRST_BYTES: Final = frozenset(b'{["-0123456789tfn')

_PAIR_OVERHEAD_BYTES: Final = 32
"""An estimate for the revisions, version, lease and framing of an encoded pair."""

KVS: Final = b"\x12"
"""The protobuf tag of ``RangeResponse.kvs``."""
_BYTES: Final = [bytes((number,)) for number in range(256)]

_decode: Final = msgspec.json.Decoder(Raw).decode


def size_of_pairs(items: Iterable[tuple[bytes, Record]], *, keys_only: bool = False) -> int:
    """Estimate the encoded size of key-value pairs in bytes."""
    if keys_only:
        return sum(len(key) + _PAIR_OVERHEAD_BYTES for key, _ in items)
    return sum(len(key) + len(record.value) + _PAIR_OVERHEAD_BYTES for key, record in items)


def fill_pair(found: pb.KeyValue, key: bytes, record: Record, *, keys_only: bool = False) -> None:
    """Fill an empty ``KeyValue`` message, which is faster than passing constructor arguments."""
    found.key = key
    found.create_revision = record.create_revision
    found.mod_revision = record.mod_revision
    found.version = record.version
    found.value = b"" if keys_only else record.value
    found.lease = lease_number(record.lease) if record.lease else 0


def add_pair(
    parts: list[bytes], tag: bytes, key: bytes, record: Record, *, keys_only: bool = False
) -> None:
    """Append a ``KeyValue`` field with this tag to the parts of an encoded message.

    The value is not copied. For a page of 2 KiB values, this is four times as fast as protobuf.
    """
    value = b"" if keys_only else record.value
    head = (
        b"\x0a", varint(len(key)), key,
        b"\x10", varint(record.create_revision),
        b"\x18", varint(record.mod_revision),
        b"\x20", varint(record.version),
        b"\x30" + varint(lease_number(record.lease) & _ALL) if record.lease else b"",
        b"\x2a" + varint(len(value)) if value else b"",
    )  # fmt: skip
    fields = b"".join(head)
    parts += (tag, varint(len(fields) + len(value)), fields, value)


def varint(number: int) -> bytes:
    """Encode an unsigned integer for protobuf: seven bits per byte, the lowest first."""
    if number < 0x80:
        return _BYTES[number]
    if number < 0x4000:
        return _BYTES[number & 0x7F | 0x80] + _BYTES[number >> 7]
    return _BYTES[number & 0x7F | 0x80] + _BYTES[number >> 7 & 0x7F | 0x80] + varint(number >> 14)


def content_type_of(value: bytes) -> str:
    """Return the content type under which REST clients see a value: "" for JSON, else bytes.

    A value counts as JSON only if REST would have stored it this way: strict JSON in UTF-8, without
    surrounding whitespace.
    """
    if not value or value[0] not in _JSON_FIRST_BYTES or len(value) > JSON_BYTES_MAX:
        return BYTES_TYPE
    try:
        if not value.isascii():
            value.decode()
        if len(bytes(_decode(value))) != len(value):
            return BYTES_TYPE
        check_nesting(value)
    except ValueError, RecursionError:  # includes msgspec and UTF-8 decoding errors
        return BYTES_TYPE
    return ""


# --- Key ranges -----------------------------------------------------------------------------------

_TO_END: Final = b"\0"


def key_range(key: bytes, range_end: bytes) -> KeyRange:
    r"""Convert etcd's ``key`` and ``range_end`` to a key range.

    An empty ``range_end`` selects the single key, and ``\0`` selects all keys from ``key`` on. A
    range that ends before it starts is empty.
    """
    if not range_end:
        return single_key(key)
    return KeyRange(key, None if range_end == _TO_END else range_end)


def union(ranges: Iterable[KeyRange]) -> list[KeyRange]:
    """Merge ranges into a sorted list of ranges that neither overlap nor touch."""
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
    """Return whether ``key`` is in one of ``ranges``, which must come from :func:`union`."""
    number = bisect_right(ranges, key, key=_start_of) - 1
    return number >= 0 and key in ranges[number]


def split(keys: KeyRange, ranges: Sequence[KeyRange]) -> Iterable[tuple[KeyRange, bool]]:
    """Split ``keys`` at the borders of ``ranges``, which must come from :func:`union`.

    Yield the parts in order, each with whether it lies inside ``ranges``.
    """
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
