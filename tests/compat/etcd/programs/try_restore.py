"""Restores the files that ``etcdctl`` saves from kvorum, and from the etcd of a Kubernetes."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from bench.programs import etcd_program
from tests.compat.etcd import servers
from tests.compat.etcd.programs.cluster import NODES, EtcdCluster
from tests.compat.etcd.programs.kubernetes import Kubernetes
from tests.compat.etcd.write_snapshot import etcdctl
from tests.support.cli.command_line import CommandLine

OBJECTS = 2000
SHOP = "/api/v1/namespaces/shop"
KINDS = ("configmaps", "secrets")


def restore(cluster: EtcdCluster, file: Path) -> None:
    """Restore the file on every node, and start the cluster."""
    options: tuple[str, ...] = ()
    for number in NODES:
        env_file = file.with_name(f"{number}.env")
        settings = cluster[number].environ.items()
        env_file.write_text("".join(f"{name}={value}\n" for name, value in settings))
        words = ("snapshot", "restore", str(file), "--env-file", str(env_file), "-o", "json")
        options = ("--restore-id", CommandLine("")(*words, *options).json["restoreId"])
    cluster.start_founders()


def test_a_backup_by_etcdctl_is_restored(tmp_path: Path) -> None:
    with servers.kvorum(tmp_path) as address:
        etcdctl(address, "put", "a", "1")
        etcdctl(address, "snapshot", "save", f"{tmp_path}/saved.db")
    with EtcdCluster(tmp_path) as cluster:
        restore(cluster, tmp_path / "saved.db")
        assert etcdctl(cluster.etcd_addresses[0], "get", "a").split() == ["a", "1"]


def objects(kubernetes: Kubernetes) -> list[dict[str, Any]]:
    return [item for kind in KINDS for item in kubernetes.api.get(f"{SHOP}/{kind}").json()["items"]]


@pytest.mark.timeout(600)
def test_the_api_server_lists_the_same_objects_after_a_restore_from_etcd(
    tmp_path: Path, tmp_path_factory: pytest.TempPathFactory
) -> None:
    with (
        servers.etcd(etcd_program(), tmp_path) as address,
        closing(Kubernetes(tmp_path_factory.mktemp("before"), [address])) as old,
    ):
        old.api.post("/api/v1/namespaces", json={"metadata": {"name": "shop"}}).raise_for_status()

        def create(number: int) -> None:
            body = {"metadata": {"name": f"o{number}"}, "data": {"number": f"{number:04}"}}
            old.api.post(f"{SHOP}/{KINDS[number % 2]}", json=body).raise_for_status()

        with ThreadPoolExecutor(8) as pool:
            list(pool.map(create, range(OBJECTS + 1)))
        old.api.delete(f"{SHOP}/configmaps/o0").raise_for_status()
        before = objects(old)
        etcdctl(address, "snapshot", "save", f"{tmp_path}/etcd.db")
    assert len(before) == OBJECTS
    with EtcdCluster(tmp_path) as cluster:
        restore(cluster, tmp_path / "etcd.db")
        with closing(Kubernetes(tmp_path_factory.mktemp("after"), cluster.etcd_addresses)) as new:
            assert objects(new) == before, "including UIDs and resource versions"
            path = f"{SHOP}/configmaps/{before[0]['metadata']['name']}"
            update = {**before[0], "data": {"changed": "yes"}}
            assert [new.api.put(path, json=update).status_code for _ in range(2)] == [200, 409]
