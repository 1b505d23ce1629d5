"""One five-node cluster for all tests, healed for each; its logs are shown when a test fails."""

from collections.abc import Iterator

import pytest

from tests.e2e.shipped_cluster import NODES, ShippedCluster
from tests.support.ports import shipped_ports


@pytest.fixture(scope="module")
def processes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ShippedCluster]:
    with shipped_ports():
        nodes = ShippedCluster(tmp_path_factory.mktemp("five"))
        try:
            yield nodes
        finally:
            nodes.close()


@pytest.fixture
def cluster(processes: ShippedCluster) -> Iterator[ShippedCluster]:
    """All of them run and agree on a leader, whatever the test before did to them."""
    try:
        processes.heal()
        yield processes
    finally:
        for node in NODES:
            print(f"--- Node-{node} ---\n{processes[node].full_log[-4000:]}")
