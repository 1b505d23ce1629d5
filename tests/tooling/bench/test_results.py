"""Statistics over rounds, and the results file."""

import pytest

from bench.report.results import Ratio, longest_gap, ratio, share


def test_a_ratio_is_taken_round_by_round() -> None:
    assert ratio([2, 9, 4], [1, 3, 4]) == Ratio(2, 1, 3)


def test_rounds_that_do_not_match_leave_the_medians() -> None:
    assert ratio([2, 4, 6], [2]) == Ratio(2, 2, 2)


@pytest.mark.parametrize(("ours", "theirs"), [([], [1.0]), ([1.0], []), ([1.0], [0.0])])
def test_missing_values_have_no_ratio(ours: list[float], theirs: list[float]) -> None:
    assert ratio(ours, theirs) is None


@pytest.mark.parametrize(
    ("part", "expected"), [(0.5, 50), (0.99, 99), (0.991, 100), (1.0, 100), (0.0, 1)]
)
def test_a_percentile_is_the_smallest_value_that_covers_its_share(
    part: float, expected: int
) -> None:
    assert share([float(value) for value in range(100, 0, -1)], part) == expected


def test_a_gap_may_be_at_either_end_or_all_of_it() -> None:
    assert longest_gap([3.0, 1.0, 1.5], 0.5, 3.2) == 1.5
    assert longest_gap([1.0], 0.0, 5.0) == 4.0
    assert longest_gap([-1.0, 9.0], 0.0, 5.0) == 5.0
