"""Read replicas as real processes: they join automatically, serve, and never vote."""

import json
import signal
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from kvorum.client import Client
from kvorum.client.model import UsersModeName
from tests.support.cli.command_line import CommandLine
from tests.support.net.plain_http import NO_TLS
from tests.support.processes.nodes import PodCluster
from tests.support.wait import eventually

VOTER, REPLICA, OTHER = 0, 5, 6


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[PodCluster]:
    with PodCluster(tmp_path, founders=1) as nodes:
        nodes.start_founders()
        yield nodes


def _roles(nodes: PodCluster) -> dict[str, str]:
    with Client(nodes.url(VOTER)) as client:
        return {member.name: member.role for member in client.cluster.members().members}


def _metrics(nodes: PodCluster, number: int) -> str:
    return httpx.get(f"{nodes.url(number)}/metrics", timeout=10, verify=NO_TLS).text


def _await_advice(nodes: PodCluster, advice: str) -> None:
    def responses() -> list[str]:
        urls = (f"{nodes.url(OTHER)}/{path}" for path in ("readyz", "key/a", "cluster/status"))
        return [httpx.get(url, timeout=10, verify=NO_TLS).text for url in urls]

    eventually("its log says why", lambda: advice in nodes[OTHER].log)
    eventually("it tells clients why", lambda: all(advice in text for text in responses()))
    assert "more members are running" not in "".join(responses())


@pytest.mark.parametrize("mode", ["optional", "on"])
def test_a_replica_needs_the_secret_once_there_are_users(
    nodes: PodCluster, tmp_path: Path, mode: UsersModeName
) -> None:
    """The voter's port is open: it also accepts peers without the secret."""
    password, secret = "correct horse battery", tmp_path / "secret"
    secret.write_text("0123456789abcdef\n-\n")
    nodes[VOTER].stop()
    nodes[VOTER].start(CLUSTER_SECRET_FILE=str(secret))
    with Client(nodes.url(VOTER)) as anonymous:
        anonymous.users.add("root", password, roles=["root"])
        anonymous.users.set_mode(mode, root_password=password)
    nodes.start(OTHER, READ_REPLICA="true")
    wrong = tmp_path / "wrong"
    wrong.write_text("fedcba9876543210\n")
    _await_advice(nodes, "cannot add itself without a secret")
    nodes[OTHER].stop()
    nodes.start(OTHER, READ_REPLICA="true", CLUSTER_SECRET_FILE=str(wrong))
    _await_advice(nodes, "did not send a valid cluster secret")
    nodes[REPLICA].start(READ_REPLICA="true", CLUSTER_SECRET_FILE=str(secret))
    with Client(nodes.url(VOTER), user="root", password=password) as root:
        assert {member.name for member in root.cluster.members().members} == {"kv-0", "kv-5"}

    nodes[REPLICA].stop()
    nodes[REPLICA].start(READ_REPLICA="true")  # A member needs no secret at an open port.


def test_replicas_join_serve_and_leave(nodes: PodCluster) -> None:
    with Client(nodes.url(VOTER)) as voter:
        voter.put("colour", "green")
    for number in (REPLICA, OTHER):
        nodes.start(number, READ_REPLICA="true")
    nodes.await_ready([REPLICA, OTHER])
    assert _roles(nodes) == {"kv-0": "voter", "kv-5": "learner", "kv-6": "learner"}
    assert "kvorum_is_read_replica 1" in _metrics(nodes, REPLICA)
    assert "kvorum_is_read_replica 0" in _metrics(nodes, VOTER)

    with Client(nodes.url(VOTER)) as voter, Client(nodes.url(REPLICA)) as replica:
        with replica.watch(key="colour") as changes:
            voter.put("colour", "blue")
            [event] = next(iter(changes)).events
            assert event.item is not None
            assert event.item.value == "blue"
        assert replica.get("colour").value == "blue"
        assert replica.get("colour", stale=True).value == "blue"
        replica.put("colour", "red")  # Forwarded to the leader.
        assert voter.get("colour").value == "red"

        voter.cluster.remove("kv-5")
        eventually("the removed one is not ready", lambda: not nodes[REPLICA].is_ready())
        assert _roles(nodes) == {"kv-0": "voter", "kv-6": "learner"}

    nodes[REPLICA].stop()
    nodes.start(REPLICA, READ_REPLICA="true")
    nodes.await_ready([REPLICA])
    assert _roles(nodes) == {"kv-0": "voter", "kv-5": "learner", "kv-6": "learner"}


def test_joining_is_no_reason_for_a_warning(tmp_path: Path) -> None:
    with PodCluster(tmp_path, founders=3) as nodes:
        nodes.start_founders()
        # On a busy machine, one founder starts so late that the others warn of it.
        earlier = {number: nodes[number].full_log.count("\n") for number in (0, 1, 2, REPLICA)}
        nodes.start(REPLICA, READ_REPLICA="true")
        nodes.await_ready([REPLICA])
        reported = []
        for number, count in earlier.items():
            lines = [json.loads(line) for line in nodes[number].full_log.splitlines()[count:]]
            assert [line["message"] for line in lines if line["level"] != "info"] == []
            reported.append(sum("asked to be added" in line["message"] for line in lines))
        assert max(reported) == 1, "each node that was asked says so once"


def test_a_replica_that_lost_its_disk_comes_back(nodes: PodCluster) -> None:
    nodes.start(REPLICA, READ_REPLICA="true")
    nodes.await_ready([REPLICA])
    nodes[REPLICA].stop()
    nodes.data(REPLICA).rename(nodes.data(REPLICA).with_name("lost"))
    nodes.start(REPLICA, READ_REPLICA="true")
    nodes.await_ready([REPLICA])
    assert _roles(nodes) == {"kv-0": "voter", "kv-5": "learner"}


def test_a_replica_can_outlive_all_voters(nodes: PodCluster) -> None:
    """`kvorum recover` creates a new cluster from the replica's data."""
    nodes.start(REPLICA, READ_REPLICA="true")
    nodes.await_ready([REPLICA])
    kvorum = CommandLine(nodes.url(REPLICA))
    with Client(nodes.url(VOTER)) as voter:
        voter.put("colour", "green")
    stale = ("get", "colour", "--stale")
    eventually("it has the write", lambda: "green" in kvorum(*stale, code=None).out)
    nodes[VOTER].stop(signal.SIGKILL)
    data = str(nodes.data(REPLICA))
    assert "a node would start" in kvorum("wal-dump", data).out, "while it runs"

    nodes[REPLICA].stop()
    kvorum("recover", "--data-dir", data, "--yes")
    nodes.start(REPLICA, READ_REPLICA="true")
    nodes.await_ready([REPLICA])
    with Client(nodes.url(REPLICA)) as survivor:
        assert survivor.get("colour").value == "green"
        [member] = survivor.cluster.members().members
        assert (member.name, member.role) == ("kv-5", "voter")
