"""The checks of each workload detect a planted bug, and name the guarantee that it breaks."""

import pytest

from tests.faults.mutants.changesets import CHANGESET_VERDICTS
from tests.faults.mutants.mutant import Mutant, planted
from tests.faults.mutants.retention import RETENTION_VERDICTS
from tests.faults.mutants.workload_kits import WORKLOAD_KITS
from tests.faults.mutants.workloads import VERDICTS
from tests.simulator.simulation import Failed

SEEDS = range(1, 40)
CASES = (*VERDICTS, *RETENTION_VERDICTS, *CHANGESET_VERDICTS)


def cases():
    """Keep the first bug of each kit in CI, and mark the others as long."""
    parameters = []
    kits_in_ci = set()
    for mutant, verdict in CASES:
        kit = mutant.kits[0]
        marks = pytest.mark.long if kit in kits_in_ci else ()
        kits_in_ci.add(kit)
        parameters.append(pytest.param(mutant, verdict, id=mutant.name, marks=marks))
    return parameters


@pytest.mark.parametrize(("mutant", "verdict"), cases())
def test_a_planted_bug_is_detected(mutant: Mutant, verdict: str) -> None:
    with planted(mutant), pytest.raises(Failed, match=verdict):
        hunt(mutant)


def hunt(mutant: Mutant) -> None:
    for seed in SEEDS:
        WORKLOAD_KITS[mutant.kits[0]](seed)
