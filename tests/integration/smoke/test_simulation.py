"""Two fixed simulator seeds. ``tests/faults/simulation`` runs more, including random ones."""

import pytest

from tests.simulator.simulation import run_seed


@pytest.mark.parametrize("seed", [5, 6])
def test_a_simulated_cluster_keeps_its_guarantees(seed: int) -> None:
    report = run_seed(seed, seconds=20)  # Raises if a guarantee is violated.
    assert report.operations > 0
    assert report.faults
