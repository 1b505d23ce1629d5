"""How log entries change a range. Late or repeated commands have no effect."""

from kvorum.testing.groups.ranges import Absorb, Outcome, Range, Seal, Span, Split, Write

WRITE = Write(5, 1, 10)


def _range(*writes: Write) -> Range:
    state = Range(Span(0, 10))
    for write in writes:
        state.apply(write)
    return state


def test_an_older_version_changes_nothing() -> None:
    state = _range(Write(5, 2, 10), Write(5, 1, 99))
    assert state.records == {5: (2, 10)}
    assert state.size_kib == 10


def test_a_key_of_another_range_is_rejected() -> None:
    state = _range()
    assert state.apply(Write(10, 1, 1))[0] is Outcome.ELSEWHERE
    assert not state.records


def test_a_split_shares_keys_and_size() -> None:
    state = _range(Write(2, 1, 3), Write(7, 1, 4))
    outcome, right = state.apply(Split(5, 2, 1))
    assert (outcome, state.span, state.records, state.size_kib) == (
        Outcome.DONE,
        Span(0, 5),
        {2: (1, 3)},
        3,
    )
    assert right == Range(Span(5, 10), 2, False, {7: (1, 4)}, 4)


def test_an_order_for_another_generation_is_rejected() -> None:
    state = _range(WRITE)
    state.apply(Split(5, 2, 1))
    before = state.generation, state.span
    for order in (Split(3, 3, 1), Seal(1), Absorb(2, Span(5, 10), {}, 1)):
        assert state.apply(order)[0] is Outcome.REFUSED
    assert (state.generation, state.span, state.is_sealed) == (*before, False)


def test_a_split_at_a_border_is_rejected() -> None:
    assert _range().apply(Split(0, 2, 1)) == (Outcome.REFUSED, None)
    assert _range().apply(Split(10, 2, 1)) == (Outcome.REFUSED, None)


def test_a_sealed_range_takes_no_writes() -> None:
    state = _range()
    state.apply(Seal(1))
    assert state.apply(WRITE)[0] is Outcome.ELSEWHERE


def test_the_left_neighbour_takes_the_keys_over() -> None:
    left, right = Range(Span(0, 5)), Range(Span(5, 10))
    right.apply(WRITE)
    right.apply(Seal(1))
    left.apply(Absorb(2, right.span, right.records, 1))
    assert (left.span, left.records, left.size_kib) == (Span(0, 10), {5: (1, 10)}, 10)
