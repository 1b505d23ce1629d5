"""Three real nodes that trace the requests that clients sample, and a real span receiver."""

from collections.abc import Iterator

import pytest

from tests.support.processes.nodes import NodeProcess, ProcessCluster
from tests.support.processes.ports import free_port
from tests.support.telemetry.otlp_receiver import OtlpReceiver, otlp_receiver


@pytest.fixture(scope="session")
def receiver() -> Iterator[OtlpReceiver]:
    with otlp_receiver() as listening:
        yield listening


@pytest.fixture(scope="session")
def traced_nodes(
    receiver: OtlpReceiver, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[ProcessCluster]:
    cluster = ProcessCluster(tmp_path_factory.mktemp("traced"))
    for node in cluster.nodes:
        node.environ |= {
            "ETCD_ADDRESS": f"localhost:{free_port()}",
            "OTEL_EXPORTER_OTLP_ENDPOINT": receiver.endpoint,
            "OTEL_TRACES_SAMPLER_ARG": "0",
            "OTEL_RESOURCE_ATTRIBUTES": f"k8s.pod.name={node.environ['SELF_ID'].lower()}",
        }
    try:
        cluster.start_all()
        yield cluster
    finally:
        cluster.close()


@pytest.fixture
def leader(traced_nodes: ProcessCluster) -> NodeProcess:
    traced_nodes.start_all()
    return traced_nodes.leader()


@pytest.fixture
def follower(traced_nodes: ProcessCluster, leader: NodeProcess) -> NodeProcess:
    return next(node for node in traced_nodes.nodes if node is not leader)
