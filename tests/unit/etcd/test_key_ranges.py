"""Several ranges together, against sets of keys."""

from itertools import pairwise

from hypothesis import given
from hypothesis import strategies as st

from kvorum.etcd.key_ranges import has_key, key_range, split, union
from kvorum.mvcc.types import KeyRange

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
def test_a_range_is_split_where_others_begin_and_end(whole: KeyRange, some: list[KeyRange]) -> None:
    parts = list(split(whole, union(some)))
    told = [key for part, _ in parts for key in sorted(met(part))]
    assert told == sorted(met(whole)), "in order, each once"
    assert met(*(part for part, is_inside in parts if is_inside)) == met(whole) & met(*some)
