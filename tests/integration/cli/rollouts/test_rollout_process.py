"""Scaling real processes with the commands that the chart runs on Kubernetes."""

import json
import re
import signal
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from tests.support.cli.command_line import CommandLine, Ran
from tests.support.net.plain_http import NO_TLS
from tests.support.processes.nodes import PodCluster
from tests.support.wait import eventually


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[PodCluster]:
    with PodCluster(tmp_path, founders=3) as started:
        started.start_founders()
        yield started


class Rollout:
    """A runner of rollout commands that rotates through the endpoints, like a Service."""

    def __init__(self, nodes: PodCluster) -> None:
        self._nodes = nodes
        self._asked = 0

    def __call__(
        self, when: str, replicas: int, *words: str, code: int = 0, through: int = 3
    ) -> Ran:
        self._asked += 1
        kvorum = CommandLine(self._nodes.url(self._asked % through))
        port = str(self._nodes.rest_port)
        if when == "before":
            words = ("--drain", "1s", *words)
        options = ["--replicas", str(replicas), "--members", self._nodes.pattern]
        return kvorum("rollout", when, *options, "--rest-port", port, *words, code=code)

    def members(self, count: int) -> dict[str, str]:
        """Wait until the first node lists exactly ``count`` voters. Return their IDs by name."""
        return eventually(f"there are {count} voters", lambda: self._voters(count))

    def _voters(self, count: int) -> dict[str, str] | None:
        response = httpx.get(f"{self._nodes.url(0)}/cluster/members", verify=NO_TLS).json()
        members = response["members"]
        if [member["role"] for member in members] != ["voter"] * count:
            return None
        return {member["name"]: member["id"] for member in members}


def put(nodes: PodCluster, number: int, count: int) -> None:
    with httpx.Client(base_url=nodes.url(number), timeout=30, verify=NO_TLS) as client:
        for index in range(count):
            client.put(f"/key/k{index}", json={"value": index}).raise_for_status()


def status(nodes: PodCluster, number: int) -> str:
    return httpx.get(f"{nodes.url(number)}/cluster/status", verify=NO_TLS).text


def keys_at(nodes: PodCluster, number: int) -> int:
    return int(CommandLine(nodes.url(number))("ls", "--count", "--stale").out)


def has_reset_data(nodes: PodCluster, number: int, former: str) -> bool:
    aside = nodes.data(number) / f"former-{former}"
    message = "old data was set aside" in nodes[number].full_log
    return message and (aside / "identity.json").exists()


def test_a_set_grows_shrinks_and_grows_again_over_its_old_disks(nodes: PodCluster) -> None:
    rollout = Rollout(nodes)
    put(nodes, 1, 20)
    rollout("before", 5)
    for number in (3, 4):
        nodes.start(number)
    rollout("after", 5)
    nodes.await_ready((3, 4))
    first = rollout.members(5)
    assert sorted(first) == [f"kv-{number}" for number in range(5)]

    CommandLine(nodes.url(0))("transfer", "kv-4")
    down = rollout("before", 3)
    lines = [line.split("  ", 1)[1].replace(nodes.host(0)[:-1], "") for line in down.lines]
    varying = r":\d+|, of which \d may fail"  # A slow machine can lower the margin for a moment.
    reported = [re.sub(varying, "", line) for line in lines if not line.startswith("waiting: ")]
    drained = [line for line in reported if "waiting 1 s for clients" in line]
    assert {"3", "4"} <= set(re.findall("([34])[,;]", " ".join(drained)))
    assert [line for line in reported if line not in drained][1:4] == [
        "0 is now the leader",
        "removed 4: 4 voters",
        "removed 3: 3 voters",
    ]
    for number in (3, 4):
        assert nodes[number].stop() == 0
    put(nodes, 2, 120)  # among these entries, snapshots are taken and the log is released

    rollout("before", 5)
    for number in (3, 4):
        nodes.start(number)  # over its old data
    rollout("after", 5)
    nodes.await_ready((3, 4))
    again = rollout.members(5)
    assert sorted(again) == sorted(first)
    for number in (3, 4):
        former = first[f"kv-{number}"]
        assert again[f"kv-{number}"] != former
        assert has_reset_data(nodes, number, former)
        assert keys_at(nodes, number) == 120


def test_a_down_member_blocks_an_upgrade_unless_it_is_being_removed(nodes: PodCluster) -> None:
    rollout = Rollout(nodes)
    nodes[2].stop(signal.SIGKILL)
    refused = rollout("before", 3, "--timeout", "3s", code=1, through=2)
    assert f"{nodes.peer(2)} is not responding" in refused.err
    assert "Nothing was changed." in refused.err
    assert "helm upgrade --no-hooks" in refused.err
    rollout("before", 3, "--force", through=2)
    rollout.members(3)
    rollout("before", 2, through=2)
    rollout.members(2)
    waiting = rollout("after", 3, "--timeout", "3s", code=1, through=2)
    assert f"{nodes.peer(2)} is not responding" in waiting.err
    nodes.start(2)
    rollout("after", 3, through=2)
    rollout.members(3)


def test_a_member_that_rejects_requests_blocks_an_upgrade(nodes: PodCluster) -> None:
    nodes[0].stop()
    mark = {"member_id": nodes.peer(0), "index": 3}
    (nodes.data(0) / "mismatch.json").write_text(json.dumps(mark))
    nodes.start(0, STATE_CHECK_INTERVAL_S="0")
    eventually("the others hear of it", lambda: "differs" in status(nodes, 1))
    refuses = f"{nodes.peer(0)} rejects requests: its state at index 3 differs"
    refused = Rollout(nodes)("before", 3, "--timeout", "4s", code=1)
    assert refuses in refused.err
    assert "is now the leader" not in refused.out
    assert nodes[1].is_ready()


def test_a_node_that_was_removed_and_not_stopped_comes_back(nodes: PodCluster) -> None:
    """A scale-down fails after its hook has run, and the replica count is then restored."""
    rollout = Rollout(nodes)
    put(nodes, 0, 5)
    pid = nodes[2].process.pid
    former = rollout.members(3)["kv-2"]
    rollout("before", 2)
    eventually("the node knows", lambda: not nodes[2].is_ready())
    rollout("before", 3, through=2)
    rollout("after", 3, through=2)
    nodes.await_ready((2,))
    assert rollout.members(3)["kv-2"] != former
    assert nodes[2].process.pid == pid
    assert keys_at(nodes, 2) == 5


def test_without_a_majority_nothing_is_done(nodes: PodCluster) -> None:
    for number in (0, 1):
        nodes[number].stop(signal.SIGKILL)
    kvorum = CommandLine(nodes.url(2))
    options = ["--replicas", "3", "--members", nodes.pattern, "--timeout", "3s"]
    for when in ("before", "after"):
        reported = kvorum("rollout", when, *options, code=5)
        assert "restore a majority first" in reported.err
