"""Real nodes: one shared by most tests, and three for tests that kill nodes."""

from collections.abc import Iterator

import pytest

from tests.support.processes.nodes import NodeProcess, ProcessCluster


@pytest.fixture(scope="session")
def one_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    node = NodeProcess(tmp_path_factory.mktemp("client"))
    try:
        node.start()
        yield node
    finally:
        node.close()


@pytest.fixture(params=["sync", "async"])
def kind(request: pytest.FixtureRequest) -> str:
    value: str = request.param
    return value


@pytest.fixture
def url(one_node: NodeProcess) -> str:
    return f"http://{one_node.environ['REST_ADDRESS']}"


@pytest.fixture(scope="session")
def three_processes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ProcessCluster]:
    cluster = ProcessCluster(tmp_path_factory.mktemp("three"))
    try:
        yield cluster
    finally:
        cluster.close()


@pytest.fixture
def three_nodes(three_processes: ProcessCluster) -> ProcessCluster:
    """Restart any node that an earlier test stopped."""
    three_processes.start_all()
    return three_processes
