"""``/cluster/status`` of three real processes: member health, and the leader after a crash."""

from collections.abc import Iterator
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from msgspec import convert

from kvorum.cli.cluster.status import Overview, plain
from kvorum.cli.cluster.view import ClusterStatus, Endpoint
from tests.support.processes.nodes import NodeProcess, ProcessCluster
from tests.support.wait import eventually


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ProcessCluster]:
    cluster = ProcessCluster(tmp_path_factory.mktemp("three"))
    try:
        cluster.start_all()
        yield cluster
    finally:
        cluster.close()


def status(node: NodeProcess) -> dict[str, Any]:
    response = node.request("GET", "/cluster/status")
    assert response.status_code == 200
    reported: dict[str, Any] = response.json()
    return reported


def name(node: NodeProcess) -> str:
    return node.environ["SELF_ID"]


def test_every_node_reports_the_status_of_all_members(nodes: ProcessCluster) -> None:
    leader = nodes.leader()
    leader.request("PUT", "/key/a", json={"value": 1})
    for node in nodes.nodes:
        reported = eventually("the cluster is healthy", partial(_well, node))
        assert (reported["nodeId"], reported["leaderId"]) == (name(node), name(leader))
        for member in reported["members"]:
            is_leader = member["name"] == name(leader)
            assert member["state"] == ("leader" if is_leader else "follower")
            assert member["recent"][0]["state"] == member["state"]
            assert member["answers"]
            assert member["memoryBytes"] > 1 << 20
            assert member["diskFreeBytes"] > 0
            assert member["syncMs"] > 0
            assert member["release"] == reported["members"][0]["release"]


def _well(node: NodeProcess) -> dict[str, Any] | None:
    """Return the status if all members are healthy, caught up and recently heard from."""
    reported = status(node)
    stores = [each["store"] and each["store"]["keys"] for each in reported["members"]]
    is_well = not reported["findings"] and all(
        each["lag"] == 0 and each["ageMs"] < 1000 for each in reported["members"]
    )
    return reported if is_well and stores == [1, 1, 1] else None


def test_voters_on_one_machine_are_a_health_issue(tmp_path: Path) -> None:
    with closing(ProcessCluster(tmp_path, SELF_MACHINE="m1", SELF_ZONE="a")) as cluster:
        cluster.start_all()
        node = cluster.leader()

        def is_reported() -> bool:
            endpoint = Endpoint(node.url, name(node), convert(status(node), ClusterStatus))
            shown = plain(Overview.of([endpoint]))
            return "1 may fail, but several can fail together" in shown and (
                "ISSUE losing machine m1 would stop the cluster: it runs Node-" in shown
            )

        eventually("the placement is reported", is_reported)
        assert ("m1", "a") in {(each["machine"], each["zone"]) for each in status(node)["members"]}
        metrics = node.request("GET", "/metrics").text
        assert 'kvorum_placement_info{machine="m1",zone="a"} 1' in metrics


def test_a_crash_shows_as_silence_and_an_election(nodes: ProcessCluster) -> None:
    former = nodes.leader()
    nodes.kill(former)
    new = nodes.leader()
    reported = eventually("another leader is reported", lambda: _silent(status(new), name(former)))
    by_name = {member["name"]: member for member in reported["members"]}
    silent = by_name[name(former)]
    assert (silent["state"], silent["term"]) == ("unknown", None)
    assert by_name[name(new)]["recent"][0]["term"] == reported["term"]
    assert {"silent", "no-margin"} <= {finding["kind"] for finding in reported["findings"]}
    later = eventually("it is silent for longer", lambda: _older(status(new), silent))
    assert later["recent"][0]["ageMs"] > silent["recent"][0]["ageMs"]


def _silent(told: dict[str, Any], former: str) -> dict[str, Any] | None:
    [member] = [each for each in told["members"] if each["name"] == former]
    return None if member["answers"] or told["leaderId"] in ("", former) else told


def _older(told: dict[str, Any], silent: dict[str, Any]) -> dict[str, Any] | None:
    [member] = [each for each in told["members"] if each["id"] == silent["id"]]
    return member if member["ageMs"] > silent["ageMs"] + 1000 else None
