"""Three real processes replicate a write, survive the loss of the leader and recover from disk."""

from pathlib import Path

from kvorum.client import Client
from tests.support.processes.nodes import SERVE, ProcessCluster


def test_writes_survive_a_leader_failure_and_a_full_restart(tmp_path: Path) -> None:
    with ProcessCluster(tmp_path) as cluster:
        for node in cluster.nodes:
            node.command = SERVE
        cluster.start_all()
        with Client(cluster.endpoints, timeout_s=60) as client:
            client.put("before", 1)
            cluster.kill(cluster.leader())
            client.put("after", 2)
        for node in cluster.nodes:
            node.close()
        cluster.start_all()
        for node in cluster.nodes:
            with Client(node.url, timeout_s=60) as client:
                assert (client.value("before"), client.value("after")) == (1, 2)
        assert [node.stop() for node in cluster.nodes] == [0, 0, 0]
