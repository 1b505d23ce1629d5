"""Workers of several types keep their records through crashes, compactions and restores."""

import pytest

from tests.support.records.scenarios import play_accidents, play_slow_cluster, takeover_writes


@pytest.mark.parametrize("seed", range(1, 13))
def test_the_guarantee_holds_through_accidents(seed: int) -> None:
    play_accidents(seed)


@pytest.mark.long
@pytest.mark.parametrize("first_seed", range(100, 600, 50))
def test_the_guarantee_holds_for_many_seeds(first_seed: int) -> None:
    for seed in range(first_seed, first_seed + 50):
        play_accidents(seed)


def test_one_worker_takes_over_from_a_writer_that_has_crashed() -> None:
    assert takeover_writes(1, latency_s=(0.001, 0.003)) == 1


def test_workers_defer_for_longer_on_a_slow_cluster() -> None:
    play_slow_cluster(1)
