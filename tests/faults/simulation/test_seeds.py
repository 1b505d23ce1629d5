"""Run simulated clusters with fixed seeds, whose reach is measured, and with fresh random ones.

A failure names its seed, and ``make sim SEED=…`` prints the trace.
"""

import gc
import secrets
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest
from msgspec.structs import replace

from kvorum.node.auth.permissions import UserPermissions
from kvorum.node.consensus.driver import Driver
from kvorum.node.service import KvService
from tests.faults.simulation import reach
from tests.simulator.sim_cluster import ClusterOptions
from tests.simulator.sim_disk import USUAL_SYNC_S
from tests.simulator.sim_faults import Action, FaultOptions
from tests.simulator.sim_slowness import Slowness
from tests.simulator.simulation import Focus, run_seed
from tests.simulator.workloads.command_types import COMMAND_TYPES
from tests.support.compiled import skip_if_compiled


def test_the_fixed_seeds_pass_and_commit_every_command() -> None:
    failures, committed = reach.run_seeds()
    assert not failures, "\n".join(failures)
    assert committed >= COMMAND_TYPES


@pytest.mark.long  # Measuring the statements takes longer than running the seeds.
@pytest.mark.timeout(900)
def test_the_fixed_seeds_pass_and_reach_raft_mvcc_and_every_command() -> None:
    skip_if_compiled("kvorum.mvcc.apply")  # Compiled statements cannot be measured.
    # A new process, because this one has run the modules' top-level statements already.
    command, root = [sys.executable, "-m", reach.__name__], Path(__file__).parents[3]
    result = subprocess.run(command, cwd=root, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr


def test_low_coverage_is_reported() -> None:
    types = {"Put", "EtcdTxn"}
    assert reach.gaps({"raft": 90.0, "mvcc": 95.0, "etcd": 10.0}, types, types) == []
    assert reach.gaps({"raft": 89.9, "mvcc": 95.0}, {"Put"}, types) == [
        "the seeds ran 89.9 % of the statements of raft, and must run 90 %",
        "no seed committed the type EtcdTxn",
    ]


def test_fresh_seeds() -> None:
    first = secrets.randbits(32)
    for seed in (first, first + 1):
        assert run_seed(seed, seconds=30).entries


def test_a_run_leaves_no_node_in_memory() -> None:
    """A long search runs thousands of seeds in one process. This seed enables authentication."""

    def alive() -> int:
        gc.collect()
        gc.collect()  # The first collection only finalizes suspended coroutines.
        return sum(type(one) in (KvService, UserPermissions) for one in gc.get_objects())

    before = alive()
    run_seed(2, seconds=10)
    assert alive() <= before


def test_forwarded_batches_wait_for_rounds(monkeypatch: pytest.MonkeyPatch) -> None:
    skip_if_compiled("kvorum.node.consensus.driver")
    feed_core, waiting = Driver._feed_core, set()

    def record_waiting(driver: Driver) -> bool:
        has_ticked = feed_core(driver)
        waiting.update(message.ticket for message in driver._inbox)
        return has_ticked

    monkeypatch.setattr(Driver, "_feed_core", record_waiting)
    run_seed(reach.SEEDS[0], seconds=3)
    assert waiting


def test_slow_disks_are_checked_with_the_default_flow_control(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """With one append in flight, these disks would not keep up with the leader's own writes."""

    def slowest_disks(slowness: Slowness) -> Action:
        for machine in slowness._cluster.machines:
            machine.disk.sync_s = (0.8, 0.8)

        def restore() -> None:
            for machine in slowness._cluster.machines:
                machine.disk.sync_s = USUAL_SYNC_S

        return restore

    def narrow(options: ClusterOptions) -> ClusterOptions:
        node = replace(options.node, append_bytes_max=1, inflight_appends_max=1)
        return replace(options, nodes=3, spares=0, node=node)

    monkeypatch.setattr(Slowness, "kinds", lambda self: {"disks": partial(slowest_disks, self)})
    focus = Focus(workloads=(), faults=FaultOptions(kinds=("kill",)), configure=narrow)
    assert run_seed(1, seconds=1, focus=focus).entries
