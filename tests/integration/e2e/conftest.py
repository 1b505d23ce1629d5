"""A five-node cluster shared by all tests."""

from collections.abc import Iterator

import pytest

from tests.integration.e2e.shipped_cluster import NODES, ShippedCluster
from tests.support.processes.ports import shipped_ports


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
    """Heal the cluster, so that all nodes run and agree on a leader."""
    try:
        processes.heal()
        yield processes
    finally:
        for node in NODES:
            print(f"--- Node-{node} ---\n{processes[node].full_log[-4000:]}")
