"""Tests a Kubernetes control plane that stores its objects in kvorum, while nodes are killed."""

import json
import threading
from base64 import b64encode
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

import httpx
import pytest

from tests.compat.etcd.programs.cluster import NODES, EtcdCluster
from tests.compat.etcd.programs.kubernetes import Kubernetes
from tests.support.wait import eventually

SHOP = "/api/v1/namespaces/shop"
COUNT = 300

pytestmark = [pytest.mark.deploy, pytest.mark.timeout(600)]


@pytest.fixture(scope="module")
def kubernetes(
    cluster: EtcdCluster, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Kubernetes]:
    running = Kubernetes(tmp_path_factory.mktemp("kubernetes"), cluster.etcd_addresses)
    try:
        created = running.api.post("/api/v1/namespaces", json={"metadata": {"name": "shop"}})
        assert created.status_code == 201, created.text
        yield running
    finally:
        running.close()


@pytest.mark.long
def test_certificate_authentication(
    cluster: EtcdCluster, tmp_path_factory: pytest.TempPathFactory
) -> None:
    """The setup in docs/reference/migration.md works, with compaction. Must run first."""
    directory = tmp_path_factory.mktemp("secured")
    files = cluster.authority.user("kube")
    with cluster.secured():
        cluster.administer("user/add", {"name": "kube", "options": {"no_password": True}})
        cluster.administer("role/add", {"name": "kube"})
        for first, end in (("/registry/", "/registry0"), ("compact_rev_key", "")):
            keys = {"key": text(first), "range_end": text(end)}
            perm = {"permType": "READWRITE", **keys}
            cluster.administer("role/grant", {"name": "kube", "perm": perm})
        for role in ("kube", "kvorum:operator"):
            cluster.administer("user/grant", {"user": "kube", "role": role})
        secured = Kubernetes(
            directory,
            cluster.etcd_addresses,
            f"--etcd-cafile={cluster.authority.ca}",
            f"--etcd-certfile={files.certificate}",
            f"--etcd-keyfile={files.key}",
            "--etcd-compaction-interval=2s",
            scheme="https",
        )
        try:
            made = secured.api.post("/api/v1/namespaces/default/configmaps", json=config_map(1))
            assert made.status_code == 201, made.text
            before = cluster.compacted_revision()
            eventually("it compacts", lambda: cluster.compacted_revision() > before)
        finally:
            secured.close()
        cluster.administer("user/delete", {"name": "kube"})
        cluster.administer("role/delete", {"role": "kube"})
    cluster.clear()


def text(plain: str) -> str:
    return b64encode(plain.encode()).decode()


def config_map(number: int) -> dict[str, Any]:
    return {"metadata": {"name": f"c{number:03}"}, "data": {"number": str(number)}}


def write_after_kill(write: Callable[[], httpx.Response]) -> httpx.Response:
    """Write once more if the API server used its connection to the node that was just killed.

    It may not have noticed yet that the connection is closed, and it never retries a write.
    """
    response = write()
    was_closed = ("error reading from server", "broken pipe", "connection reset")
    if response.status_code == 500 and any(cause in response.text for cause in was_closed):
        return write()
    return response


def test_objects_outlast_every_node(cluster: EtcdCluster, kubernetes: Kubernetes) -> None:
    """A watch reports each object once and in order, and a paginated list is complete."""
    api, seen = kubernetes.api, []
    start = api.get(f"{SHOP}/configmaps").json()["metadata"]["resourceVersion"]

    def look() -> None:
        options = {"watch": "true", "resourceVersion": start, "timeoutSeconds": "300"}
        with api.stream("GET", f"{SHOP}/configmaps", params=options) as lines:
            for line in lines.iter_lines():
                event = json.loads(line)
                seen.append((event["type"], event["object"]["metadata"]["name"]))
                if len(seen) == COUNT:
                    return

    watching = threading.Thread(target=look)
    watching.start()
    for number in range(COUNT):
        node, made = divmod(number, COUNT // len(NODES))
        create = partial(api.post, f"{SHOP}/configmaps", json=config_map(number))
        if made == 50:
            cluster.kill(node)
        if made == 80:
            cluster.resume(node)
        created = write_after_kill(create) if made == 50 else create()
        assert created.status_code == 201, created.text
    watching.join(60)
    names = [f"c{number:03}" for number in range(COUNT)]
    assert seen == [("ADDED", name) for name in names]

    listed, page = [], {"limit": "70"}
    while True:
        response = api.get(f"{SHOP}/configmaps", params=page).json()
        listed += [each["metadata"]["name"] for each in response["items"]]
        if not response["metadata"].get("continue"):
            break
        page["continue"] = response["metadata"]["continue"]
    assert listed == names


def test_concurrent_updates_conflict(kubernetes: Kubernetes) -> None:
    api, path = kubernetes.api, f"{SHOP}/secrets"
    read = api.post(path, json={"metadata": {"name": "s"}, "stringData": {"a": "1"}}).json()
    first = api.put(f"{path}/s", json={**read, "stringData": {"a": "2"}})
    second = api.put(f"{path}/s", json={**read, "stringData": {"a": "3"}})
    assert (first.status_code, second.status_code) == (200, 409)
    assert api.get(f"{path}/s").json()["data"] == first.json()["data"]


@pytest.mark.long
def test_controllers_survive_the_loss_of_any_node(
    cluster: EtcdCluster, kubernetes: Kubernetes
) -> None:
    """The controllers create a deployment's pods, and finally delete its namespace."""
    api, labels = kubernetes.api, {"app": "web"}
    pod = {"containers": [{"name": "web", "image": "web:1"}]}
    spec = {
        "replicas": 3,
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": pod},
    }
    deployments = "/apis/apps/v1/namespaces/shop/deployments"
    created = api.post(deployments, json={"metadata": {"name": "web"}, "spec": spec})
    assert created.status_code == 201, created.text

    def has_pods(count: int) -> bool:
        found = api.get(f"{SHOP}/pods", params={"labelSelector": "app=web"}).json()
        return len(found["items"]) == count

    eventually("the pods exist", partial(has_pods, 3))
    for number in NODES:
        cluster.kill(number)
        patch = json.dumps({"spec": {"replicas": 5 + number}})
        merge = {"Content-Type": "application/merge-patch+json"}
        scale = partial(api.patch, f"{deployments}/web", content=patch, headers=merge)
        scaled = write_after_kill(scale)
        assert scaled.is_success, scaled.text
        eventually("the deployment has scaled up", partial(has_pods, 5 + number))
        cluster.resume(number)
    assert api.delete(SHOP).is_success
    eventually("the namespace is deleted", lambda: api.get(SHOP).status_code == 404, within_s=120)
