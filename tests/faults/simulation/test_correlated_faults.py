"""Self-protection keeps its three invariants when a fault hits several members at once."""

import pytest

from tests.faults.simulation.correlated_faults import FAULTS, play


@pytest.mark.parametrize("fault", FAULTS, ids=lambda fault: fault.__name__)
def test_fault(fault):
    play(seed=FAULTS.index(fault) + 1)
