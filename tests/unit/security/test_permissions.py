"""Merged permissions give the verdict that looking at each key would."""

from itertools import product

from hypothesis import given
from hypothesis import strategies as st

from kvorum.mvcc.key_range import EVERYTHING, KeyRange, prefix_range, single_key
from kvorum.mvcc.user_changes import Access, Permission
from kvorum.security import MergedRanges, MergedRoles

KEYS = [bytes(one) for length in range(3) for one in product(b"abc", repeat=length)]
ENDS = st.one_of(st.none(), st.sampled_from([*KEYS, b"d"]))
RANGES = st.builds(KeyRange, st.sampled_from([*KEYS, b"\0"]), ENDS)


@given(st.lists(RANGES, max_size=5), RANGES)
def test_a_range_is_covered_if_each_of_its_keys_is(ranges: list[KeyRange], asked: KeyRange) -> None:
    """Keys of the alphabet and one between any two neighbours of them stand for all.

    None is empty.
    """
    merged = MergedRanges(ranges)
    probes = sorted({*KEYS, *(key + b"\0" for key in KEYS), b"d", b"e"} - {b""})
    for key in probes:
        assert merged.has(key) is any(key in one for one in ranges)
    found = [key for key in probes if key in asked]
    if found:
        assert merged.covers(asked) is all(map(merged.has, found))


def test_neighbours_make_one_range() -> None:
    merged = MergedRanges((KeyRange(b"b", b"c"), KeyRange(b"a", b"b")))
    assert merged.covers(KeyRange(b"a", b"c"))
    assert not merged.covers(KeyRange(b"a", None))
    assert not merged.covers(EVERYTHING)


def test_no_key_is_empty() -> None:
    assert MergedRanges((KeyRange(b"\0", None),)).covers(EVERYTHING)


def test_reading_and_writing_are_apart() -> None:
    reader = (Permission(Access.READ, prefix_range(b"a/")),)
    writer = (Permission(Access.WRITE, single_key(b"b")), Permission(Access.BOTH, single_key(b"c")))
    grants = MergedRoles().grants((reader, writer))
    assert [grants.to(Access.READ).has(key) for key in (b"a/x", b"b", b"c")] == [True, False, True]
    assert [grants.to(Access.WRITE).has(key) for key in (b"a/x", b"b", b"c")] == [False, True, True]
