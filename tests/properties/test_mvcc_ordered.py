"""OrderedKeys agrees with a sorted list. Short chunks force frequent splits and merges."""

from collections.abc import Iterator
from unittest.mock import patch

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvorum.mvcc import ordered
from kvorum.mvcc.ordered import OrderedKeys
from tests.support.compiled import skip_if_compiled

KEYS = st.integers(0, 60).map("{:02}".format)
SEQUENCES = st.lists(KEYS, max_size=120)


@pytest.fixture(autouse=True, scope="module")
def _short_chunks() -> Iterator[None]:
    skip_if_compiled(ordered.__name__)
    with patch.multiple(ordered, CHUNK_KEYS=8, _LOADED_KEYS=6, _SHORT_KEYS=2):
        yield


def toggled(keys: list[str]) -> tuple[OrderedKeys[str], list[str]]:
    """Toggle each key's presence, and return the result as OrderedKeys and as a list."""
    ours: OrderedKeys[str] = OrderedKeys()
    model: set[str] = set()
    for key in keys:
        if key in model:
            model.remove(key)
            ours.remove(key)
        else:
            model.add(key)
            ours.add(key)
        assert_sound(ours)
    return ours, sorted(model)


def assert_sound(keys: OrderedKeys[str]) -> None:
    assert all(0 < len(chunk) <= ordered.CHUNK_KEYS for chunk in keys._chunks)
    assert [chunk[0] for chunk in keys._chunks] == keys._firsts
    assert len(keys) == sum(map(len, keys._chunks))


@given(SEQUENCES, KEYS, KEYS, st.integers(1, 20))
def test_agrees_with_a_sorted_list(keys: list[str], start: str, end: str, limit: int) -> None:
    ours, model = toggled(keys)
    assert list(ours) == model
    assert len(ours) == len(model)
    assert [key in ours for key in (start, end)] == [key in model for key in (start, end)]
    assert ours.rank(start) == sum(key < start for key in model)
    assert ours.ceiling(start) == next((key for key in model if key >= start), None)
    assert list(ours.after(start)) == [key for key in model if key > start]
    assert ours.following(start, limit) == [key for key in model if key > start][:limit]
    assert ours.following(None, limit) == model[:limit]
    for bound in (end, None):
        expected = [key for key in model if start <= key and (bound is None or key < bound)]
        assert list(ours.between(start, bound)) == expected
        assert list(ours.between(start, bound, reverse=True)) == expected[::-1]
        assert ours.count(start, bound) == len(expected)
        for place in (0, limit, len(expected)):
            assert ours.skip(start, bound, place) == next(iter(expected[place:]), None)
    if model:
        assert (ours.first(), ours.last()) == (model[0], model[-1])


@given(SEQUENCES, st.lists(st.integers(0, 10), max_size=20), SEQUENCES)
def test_made_of_parts_in_order(keys: list[str], sizes: list[int], later: list[str]) -> None:
    """The result also supports later additions and removals."""
    model, ours, rest = set(keys), OrderedKeys[str](), sorted(set(keys))
    for size in [*sizes, len(rest)]:
        ours.extend(rest[:size])
        rest = rest[size:]
        assert_sound(ours)
    assert list(ours) == list(OrderedKeys(model)) == sorted(model)
    for key in later:
        (ours.remove if key in model else ours.add)(key)
        model ^= {key}
        assert_sound(ours)
    assert list(ours) == sorted(model)


@given(SEQUENCES, SEQUENCES)
def test_many_come_at_once(keys: list[str], more: list[str]) -> None:
    ours, model = toggled(keys)
    new = [key for key in dict.fromkeys(more) if key not in model]
    ours.add_all(new)
    assert_sound(ours)
    assert list(ours) == sorted([*model, *new])


@given(SEQUENCES, KEYS, KEYS, st.sets(KEYS))
def test_many_are_removed_at_once(keys: list[str], start: str, end: str, spared: set[str]) -> None:
    ours, model = toggled(keys)
    copy = ours.copy()
    removed = [key for key in model if start <= key < end and key not in spared]
    ours.remove_all(removed)
    assert_sound(ours)
    assert list(ours) == [key for key in model if key not in removed]
    assert list(copy) == model


@given(SEQUENCES, KEYS, KEYS, st.lists(KEYS))
def test_many_are_discarded_at_once(keys: list[str], start: str, end: str, more: list[str]) -> None:
    """``more`` has keys that are absent or repeated."""
    ours, model = toggled(keys)
    unwanted = sorted([*(key for key in model if start <= key < end), *more])
    ours.discard_all(unwanted)
    assert_sound(ours)
    assert list(ours) == [key for key in model if key not in unwanted]


@given(st.lists(KEYS, min_size=1, unique=True), st.lists(KEYS, min_size=1))
def test_parts_out_of_order_are_rejected(first: list[str], second: list[str]) -> None:
    ours = OrderedKeys(first)
    whole = [*sorted(first), *second]
    if whole == sorted(set(whole)):
        ours.extend(second)
        assert list(ours) == whole
    else:
        with pytest.raises(ValueError, match="not in order"):
            ours.extend(second)


@given(SEQUENCES)
def test_drained_in_steps(keys: list[str]) -> None:
    ours, _model = toggled(keys)
    chunks = len(ours._chunks)
    assert sum(1 for _ in ours.drain()) == chunks
    assert (list(ours), len(ours)) == ([], 0)
    ours.add("00")
    assert list(ours) == ["00"]
