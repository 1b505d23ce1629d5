"""A node loads no library for a feature that is off, and loads nothing once it serves."""

from collections.abc import Iterable

import httpx
import pytest

from tests.support.processes.nodes import PYTHON, SERVE, NodeProcess
from tests.support.processes.ports import free_port

UNUSED = {
    *("click", "cryptography", "httpx", "jwt", "minio", "multiprocessing", "opentelemetry"),
    *("pyrage", "rich", "yaml", "kvorum.bulk", "kvorum.client.sync", "kvorum.migration"),
}
FOR_ETCD = {"kvorum.etcd", "websockets"}
PAGES = (
    *("/", "/metrics", "/readyz", "/cluster/status", "/cluster/log", "/keys", "/leases"),
    *("/snapshot", "/console/", "/swagger/index.html", "/swagger/openapi.json"),
)


def imported(lines: Iterable[str]) -> set[str]:
    return {line.rpartition("|")[2].strip() for line in lines if line.startswith("import time:")}


@pytest.mark.parametrize(("has_etcd_api", "modules_max"), [(False, 1150), (True, 1210)])
def test_what_a_node_loads(node: NodeProcess, has_etcd_api: bool, modules_max: int) -> None:
    etcd = {"ETCD_ADDRESS": f"127.0.0.1:{free_port()}"} if has_etcd_api else {}
    node.command = (PYTHON, "-X", "importtime", *SERVE[1:])
    node.start(**etcd, LOG_FORMAT="json", LOG_LEVEL="info")
    assert node.put("key", 1).status_code == 200
    for page in PAGES:
        assert node.request("GET", page).status_code == 200, page
    assert node.request("GET", "/nothing").status_code == 404
    assert node.request("POST", "/txn", files={"form": b"{}"}).is_client_error
    assert node.request("POST", "/leases", json={"ttlSeconds": 5}).is_success
    if has_etcd_api:
        url = f"http://{etcd['ETCD_ADDRESS']}/v3/kv/range"
        assert httpx.post(url, json={"key": "a2V5"}).json()["count"] == "1"
    assert node.stop() == 0

    starting, started, serving = node.log.partition('"message":"started"')
    assert started
    assert not imported(serving.splitlines())
    loaded = imported(starting.splitlines())
    assert loaded & (UNUSED | FOR_ETCD) == (FOR_ETCD if has_etcd_api else set())
    assert len(loaded) <= modules_max
