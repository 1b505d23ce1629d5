"""A simulated cluster that forms without a minority has its format level from the first write."""

import pytest
from msgspec.structs import replace

from tests.simulator.oracle import Oracle
from tests.simulator.simulation import Focus, run_seed
from tests.simulator.workloads.base import Workload


class AbsentFounders(Workload):
    """Two of five initial members are cut off from the start."""

    def start(self) -> None:
        founders = [machine.name for machine in self.cluster.machines if machine.tenant.is_founder]
        self.cluster.network.divide(founders[:3], founders[3:])

    def heal(self) -> None:
        self.cluster.network.heal()

    def check(self, oracle: Oracle) -> None:
        assert oracle.revision > 0
        assert None not in oracle.attributions[1:], "a revision has no time or author"


FOCUS = Focus(workloads=[AbsentFounders], configure=lambda options: replace(options, nodes=5))
MORE_SEEDS = [pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 21)]


@pytest.mark.parametrize("seed", [1, *MORE_SEEDS])
def test_every_revision_has_a_time_and_an_author(seed: int) -> None:
    run_seed(seed, seconds=4, focus=FOCUS)
