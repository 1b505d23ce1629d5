"""The short version of ``make upgrade``."""

import asyncio
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.compat.released.kept import Released
from tests.compat.released.upgrade import NODES, go_back, upgrade
from tests.faults.chaos.arena import Row, play
from tests.faults.chaos.places import Loopback
from tests.faults.chaos.processes import Processes
from tests.support.processes.ports import free_port


def test_the_released_package_is_imported_from_the_archive(latest_release: Released) -> None:
    """The archive takes precedence over the installed package."""
    found = subprocess.run(
        [sys.executable, "-c", "import kvorum.cli.main as main; print(main.__file__)"],
        env={"PYTHONPATH": str(latest_release.path)},
        capture_output=True,
        text=True,
        check=True,
    )
    assert Path(found.stdout.strip()).is_relative_to(latest_release.path)


@pytest.fixture(scope="module")
def cluster(latest_release: Released, request: pytest.FixtureRequest) -> Iterator[Processes]:
    """Start a cluster of the released program. Keep its logs and data if a test fails."""
    failed = request.session.testsfailed
    with Processes(Loopback(NODES), service=latest_release.path) as processes:
        processes.etcd_ports = {node: free_port() for node in NODES}
        processes.start()
        yield processes
    if request.session.testsfailed == failed:
        shutil.rmtree(processes.directory)
    else:
        processes.keep()


@pytest.fixture(scope="module")
def upgraded(cluster: Processes, latest_release: Released) -> Row:
    """Upgrade the cluster under load and return the result."""
    scenario = upgrade(latest_release, think_s=0.1)
    return asyncio.run(play(scenario, cluster, seconds=0.0, seed=1))


def test_a_cluster_is_upgraded_under_load(upgraded: Row) -> None:
    assert not upgraded.problems, "\n".join(upgraded.problems)
    assert upgraded.writes > 100, "a history worth the name"


@pytest.mark.usefixtures("upgraded")
def test_a_new_format_level_ends_rollbacks_without_harm(
    cluster: Processes, latest_release: Released
) -> None:
    asyncio.run(go_back(cluster, latest_release))
