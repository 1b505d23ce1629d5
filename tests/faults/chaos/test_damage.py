"""Damage one node repeatedly, which the scenario's random choice of nodes only sometimes does."""

from functools import partial

import pytest

from tests.faults.chaos.arena import Scenario, play
from tests.faults.chaos.damage import KINDS, log_files, restart_damaged, snapshot_files


@pytest.mark.long
@pytest.mark.timeout(600)  # The node restarts up to 26 times. Each wait has a deadline.
async def test_a_repaired_node_recovers_from_or_explains_each_damage(clusters, processes, rows):
    async def cause_a_repair(arena):
        await restart_damaged(arena, 1, "log", log_files, "foreign content")
        assert (processes.data(1) / "repairs.json").exists()

    further_damage = [
        partial(restart_damaged, node=1, what=what, files=files, kind=kind)
        for kind in KINDS
        for what, files in (("log", log_files), ("snapshot", snapshot_files))
    ]
    scenario = Scenario("damage after a repair", (cause_a_repair, *further_damage))

    row = await play(scenario, processes, seconds=0.0, seed=1)

    rows.append(row)
    assert not row.problems, "\n".join(row.problems)
    clusters.close(keep=False)  # Later tests may need to repair this node.


def test_snapshots_that_a_repair_set_aside_are_not_chosen(tmp_path):
    in_use = tmp_path / "snapshots" / "2.snap"
    for path in (in_use, tmp_path / "damaged-node" / "snapshots" / "1.snap"):
        path.parent.mkdir(parents=True)
        path.touch()

    assert snapshot_files(tmp_path) == [in_use]
