"""The order of the folders' histories by size, and the fair size to which they are cut."""

import pytest

from kvorum.mvcc.history.size_ranking import SizeRanking


@pytest.mark.parametrize(
    ("sizes", "expected"), [([11], 10), ([1, 20, 3], 6), ([1, 20, 30], 4), ([9, 9], 5)]
)
def test_the_fair_size_is_the_largest_that_fits(sizes: list[int], expected: int) -> None:
    ranking = SizeRanking()
    for number, size_bytes in enumerate(sizes):
        ranking.update(b"%d/" % number, size_bytes)
    assert ranking.fair_size(sum(sizes) - 10) == expected


def test_the_largest_folder_follows_updates_and_ties_go_by_name() -> None:
    ranking = SizeRanking()
    for folder, size_bytes in [(b"a", 5), (b"b", 9), (b"c", 5), (b"d", 7), (b"b", 1), (b"d", 0)]:
        ranking.update(folder, size_bytes)
    assert [ranking.pop_largest() for _ in range(3)] == [b"c", b"a", b"b"]
