"""Run each scenario once with its most revealing faults. ``make chaos`` runs the long versions."""

import tempfile
from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.faults.chaos import (
    damage,
    disk_faults,
    member_faults,
    network_faults,
    process_faults,
    refused_writes,
    storm,
)
from tests.faults.chaos.arena import Row, Scenario, play
from tests.faults.chaos.catalogue import SCENARIOS, possible
from tests.faults.chaos.processes import DISK_FAILURE, Processes

SHORT = {
    "kill -9": (process_faults.kill_leader, process_faults.kill_all),
    "pauses": (
        process_faults.pause_leader,
        process_faults.pause_leader_and_kill_its_successor,
    ),
    "partitions": (
        network_faults.leader_in_minority,
        network_faults.leader_hears_nobody,
        network_faults.ring,
        network_faults.bridge,
    ),
    "bad network": (network_faults.loss, network_faults.delay),
    "slow disk": (disk_faults.stuck_leader, disk_faults.faulty_leader),
    "refused writes": (refused_writes.one,),
    "membership": (member_faults.replaced_member_leads, member_faults.leader_leaves),
    "snapshots": (member_faults.lagging_follower, member_faults.killed_while_installing),
    "storm": (storm.storm(12),),
    "damaged files": (
        damage.damaged("log", damage.log_files, "bit flip"),
        damage.damaged("log", damage.log_files, "cut tail"),
        damage.damaged("snapshot", damage.snapshot_files, "bit flip"),
    ),
}

LONG = {
    *("bad network", "damaged files", "full disk", "membership", "pauses"),
    *("refused writes", "rolling restart", "slow disk", "snapshots", "storm"),
}
"""Scenarios marked as long, whose faults the simulator and other tests also cover."""


@pytest.fixture
def playable(scenario: Scenario, not_run: dict[str, str]) -> Scenario:
    """Return the short version of the scenario, or skip before a cluster is started."""
    _, reasons = possible([scenario], Path(tempfile.gettempdir()))
    if reasons:
        not_run.update(reasons)
        pytest.skip(reasons[scenario.name])  # The summary lists the skip.
    return replace(scenario, steps=SHORT.get(scenario.name, scenario.steps))


@pytest.mark.provokes(DISK_FAILURE)
@pytest.mark.timeout(300)  # "membership" starts several nodes in turn. Each wait has a deadline.
@pytest.mark.parametrize(
    "scenario",
    [
        pytest.param(each, id=each.name, marks=pytest.mark.long if each.name in LONG else ())
        for each in SCENARIOS
    ],
)
async def test_history_is_linearizable_under_each_fault(
    scenario: Scenario, playable: Scenario, processes: Processes, rows: list[Row]
) -> None:
    row = await play(playable, processes, seconds=0.0, seed=1)
    rows.append(row)
    assert not row.problems, "\n".join(row.problems)
    assert row.ok > 100, "a history worth the name"
