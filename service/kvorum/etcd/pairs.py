"""Keys with their values, as etcd's clients see them and as the store keeps them."""

from collections.abc import Iterable
from typing import Final

import msgspec
from msgspec import Raw

from kvorum.etcd.lease_numbers import lease_number
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.json_compare import check_nesting
from kvorum.mvcc.types import Record

BYTES_TYPE: Final = "application/octet-stream"
JSON_BYTES_MAX: Final = 64 << 10
"""Longer values are not looked into: that would take as long as to store them."""
_JSON_BEGINS: Final = frozenset(b'{["-0123456789tfn')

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
    if not value or value[0] not in _JSON_BEGINS or len(value) > JSON_BYTES_MAX:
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
