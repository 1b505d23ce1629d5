"""Conversions of content types, lease IDs and key ranges."""

from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvorum.etcd.convert import (
    BYTES_TYPE,
    JSON_BYTES_MAX,
    KVS,
    add_pair,
    content_type_of,
    fill_pair,
    has_key,
    key_range,
    lease_id,
    lease_number,
    split,
    union,
)
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.types import KeyRange, Record


@pytest.mark.parametrize("value", [b"1", b'"a"', b'{"a": [1, null]}', '"ü"'.encode(), b"true"])
def test_json_is_json(value: bytes) -> None:
    assert content_type_of(value) == ""


@pytest.mark.parametrize(
    "value",
    [
        b"",
        b"me",
        b"k8s\0\n",
        b"01",
        b"1 ",
        b" 1",
        b"1\n",
        b'"\xff"',
        b'"\\ud800"',
        b"NaN",
        b"[1,]",
        b"tru",
        b"[" * 101 + b"]" * 101,
        b"[" * 100_000,
        b'"' + b"x" * JSON_BYTES_MAX + b'"',
    ],
)
def test_everything_else_is_bytes(value: bytes) -> None:
    assert content_type_of(value) == BYTES_TYPE


@pytest.mark.parametrize("number", [0, 1, 77, (1 << 63) - 1, -1, -(1 << 63)])
def test_every_number_comes_back(number: int) -> None:
    assert lease_number(lease_id(number)) == number


@pytest.mark.parametrize(
    ("lease", "number"),
    [
        ("ttl-1f", 0x11A1BEA620797060),
        ("worker", 0x43F5D3B73F98B229),
        ("FFFFFFFFFFFFFFFF", 0x2D55B46AC7699C1A),
        ("77", 0x54453C8165A77B4B),
    ],
)
def test_other_leases_have_numbers_too(lease: str, number: int) -> None:
    """Transactions compare these numbers, so every process and release must have the same."""
    assert lease_number(lease) == number


KEYS = [bytes((letter,)) for letter in b"abcdefgh"]
keys = st.sampled_from(KEYS)
ranges = st.builds(KeyRange, keys, st.none() | keys)


def met(*some: KeyRange) -> set[bytes]:
    return {key for key in KEYS for each in some if key in each}


def test_names_of_ranges() -> None:
    assert key_range(b"a", b"") == KeyRange(b"a", b"a\0")
    assert key_range(b"a", b"\0") == KeyRange(b"a", None)
    assert key_range(b"a", b"c") == KeyRange(b"a", b"c")


@given(st.lists(ranges, max_size=6))
def test_a_union_has_the_same_keys_in_order_and_none_twice(some: list[KeyRange]) -> None:
    joined = union(some)
    assert met(*joined) == met(*some)
    assert [key for key in KEYS if has_key(joined, key)] == sorted(met(*some))
    for one, following in pairwise(joined):
        assert one.end is not None
        assert one.end < following.start


@given(ranges, st.lists(ranges, max_size=6))
def test_a_range_is_split_at_the_bounds_of_other_ranges(
    whole: KeyRange, some: list[KeyRange]
) -> None:
    parts = list(split(whole, union(some)))
    reported = [key for part, _ in parts for key in sorted(met(part))]
    assert reported == sorted(met(whole)), "in order, each once"
    assert met(*(part for part, is_inside in parts if is_inside)) == met(whole) & met(*some)


COUNTERS = st.integers(0, 2**63 - 1) | st.sampled_from([127, 128, 2**14 - 1, 2**14, 2**21, 2**28])
CONTENTS = st.binary() | st.sampled_from([100, 127, 128, 2**14 - 30, 2**14]).map(bytes)
LEASES = st.integers(-(2**63), 2**63 - 1).map(lease_id) | st.just("worker")
RECORDS = st.builds(Record, CONTENTS, COUNTERS, COUNTERS, COUNTERS, LEASES)


@given(st.lists(st.tuples(CONTENTS, RECORDS), max_size=3), st.booleans())
def test_encoded_pairs_equal_those_of_protobuf(items, keys_only) -> None:
    parts, expected = [], pb.RangeResponse()
    for key, record in items:
        add_pair(parts, KVS, key, record, keys_only=keys_only)
        fill_pair(expected.kvs.add(), key, record, keys_only=keys_only)
    assert pb.RangeResponse.FromString(b"".join(parts)) == expected
