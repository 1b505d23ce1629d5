"""The rules for space hold in a cluster that is upgraded from level 12 while teams write."""

import pytest
from msgspec.structs import replace

from kvorum.mvcc.format_level import TEAMS_LEVEL
from tests.faults.mutants.mutant import planted
from tests.faults.mutants.space import SPACE
from tests.faults.mutants.workload_kits import CLUSTER, NODE
from tests.simulator.sim_faults import FaultOptions
from tests.simulator.simulation import Failed, Focus, Report, run_seed
from tests.simulator.workloads.members import Upgrade
from tests.simulator.workloads.quotas import Quotas


class UpgradeFrom12(Upgrade):
    LEVELS = (TEAMS_LEVEL,)


def run(seed: int) -> Report:
    node = replace(NODE, quota_bytes=7000, thresholds=replace(NODE.thresholds, counted_keys_max=2))
    focus = Focus(
        workloads=[Quotas, UpgradeFrom12],
        faults=FaultOptions(kinds=("kill",), pause_s=6.0, lasting_s=(0.5, 1.0)),
        configure=lambda _drawn: replace(CLUSTER, node=node, spares=0),
    )
    return run_seed(seed, seconds=30, focus=focus)


def test_locks_reach_their_quota_after_the_upgrade() -> None:
    assert run(1).told["locks without space"]


@pytest.mark.long
@pytest.mark.parametrize(
    "name", ["elections-not-in-quota", "locks-share-one-consumer", "old-value-not-padded"]
)
def test_a_planted_bug_is_detected(name: str) -> None:
    (mutant,) = (each for each in SPACE if each.name == name)
    with planted(mutant), pytest.raises(Failed):
        [run(seed) for seed in range(1, 40)]
