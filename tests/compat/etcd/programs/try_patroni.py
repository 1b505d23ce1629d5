"""Tests Patroni with three PostgreSQL instances, and kvorum as its configuration store."""

import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.compat.etcd.programs.cluster import NODES, EtcdCluster
from tests.compat.etcd.programs.postgres import Instances
from tests.support.wait import eventually


@pytest.fixture
def instances(cluster: EtcdCluster) -> Iterator[Instances]:
    with tempfile.TemporaryDirectory(prefix="patroni-") as directory:
        three = Instances(Path(directory), cluster.hosts, cluster.etcd_addresses)
        try:
            yield three
        finally:
            three.close()
            for name in three.names:
                print(f"--- {name} ---\n{three.log(name)[-4000:]}")


@contextmanager
def never_two_primaries(instances: Instances) -> Iterator[None]:
    """Fail if two instances are both primary in two consecutive polls, which proves an overlap."""
    end, found = threading.Event(), []

    def look() -> None:
        before: set[str] = set()
        while not end.wait(0.2):
            now = set(instances.primaries())
            if len(before & now) > 1:
                found.append(before & now)
            before = now

    looking = threading.Thread(target=look)
    looking.start()
    try:
        yield
    finally:
        end.set()
        looking.join()
    assert found == []


def settled(instances: Instances) -> str:
    return eventually("one leads and the others follow", instances.settled, within_s=120)


@pytest.mark.timeout(600)
def test_one_primary_through_failures(cluster: EtcdCluster, instances: Instances) -> None:
    for name in instances.names:
        instances.start(name)
    first = settled(instances)
    assert not any("KeyError" in instances.log(name) for name in instances.names)
    instances.sql(first, "CREATE TABLE told (what text)")
    with never_two_primaries(instances):
        for number in NODES:
            cluster.restart(number)
        assert settled(instances) == first

        second = next(name for name in instances.names if name != first)
        instances.switch_over(first, second)
        eventually("it has switched over", lambda: instances.settled() == second, within_s=120)
        instances.sql(second, "INSERT INTO told VALUES ('by the second')")

        instances.kill(second)
        third = settled(instances)
        assert third != second
        instances.sql(third, "INSERT INTO told VALUES ('by the third')")
        instances.start(second)
        assert settled(instances) == third
        rows = "by the second\nby the third"
        eventually(
            "all rows are replicated", lambda: instances.sql(second, "SELECT * FROM told") == rows
        )

        leader = cluster.leader()
        cluster.kill(leader)
        cluster.kill((leader + 1) % len(NODES))
        eventually("there is no primary without a quorum", lambda: not instances.primaries())
        cluster.resume(leader, (leader + 1) % len(NODES))
        assert instances.sql(settled(instances), "SELECT count(*) FROM told") == "2"


@pytest.mark.timeout(600)
def test_one_leads_with_a_password(cluster: EtcdCluster, instances: Instances) -> None:
    cluster.clear()
    with cluster.secured() as user:
        instances.sign_in = {"username": user["ETCD_USER"], "password": user["ETCD_PASSWORD"]}
        for name in instances.names:
            instances.start(name)
        first = settled(instances)
        cluster.end_logins()
        instances.kill(first)
        assert settled(instances) != first
        instances.close()
