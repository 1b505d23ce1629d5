"""Choose the leader of the cluster that the console shows."""

import httpx

from tests.support.net.plain_http import NO_TLS
from tests.support.processes.nodes import PodCluster


def lead(nodes: PodCluster, number: int) -> None:
    """Transfer leadership to node ``number``."""
    target = {"target": nodes.peer(number)}
    response = httpx.post(
        f"{nodes.url(number)}/cluster/transfer", json=target, timeout=30, verify=NO_TLS
    )
    assert response.is_success or "already" in response.text, response.text
