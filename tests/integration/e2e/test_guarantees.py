"""Five processes started by the shipped scripts keep every acknowledged write.

The data is a real configuration, written key by key through random nodes.
"""

import random
import signal
import sysconfig
from collections.abc import Mapping

import httpx
import pytest

from tests.integration.e2e.shipped_cluster import NODES, ShippedCluster
from tests.support.wait import eventually


def configuration() -> dict[str, object]:
    """Return this Python's build configuration as test data, one key per variable."""
    entries = {f"python/{name}": value for name, value in sysconfig.get_config_vars().items()}
    assert len(entries) > 300, "a configuration worth the name"
    return entries


def put_until_acknowledged(cluster: ShippedCluster, key: str, value: object) -> None:
    """Retry a write through random nodes with one request ID until it is acknowledged.

    Only responses that mean "not applied" or "unknown" may be retried.
    """
    request_id = f"put-{key}"

    def acknowledged() -> bool:
        node = random.choice(cluster.running)
        response = cluster.put(node, key, value, request_id=request_id)
        if response is None:
            return False
        assert response.status_code in (200, 429, 503, 504), response.text
        return response.status_code == 200

    eventually(f"{key} is acknowledged", acknowledged)


def assert_all_present(cluster: ShippedCluster, entries: Mapping[str, object]) -> None:
    """Assert that every running node has all the entries."""
    for node in cluster.running:
        found = cluster.values(node)
        assert {key: found.get(key) for key in entries} == dict(entries), node


@pytest.mark.long  # In CI, the tests below and the chaos tests kill leaders.
@pytest.mark.timeout(400)  # a thousand requests, while nodes start
def test_nothing_acknowledged_is_lost_while_leaders_are_killed(cluster: ShippedCluster) -> None:
    entries = configuration()
    kills = {len(entries) * n // 4 for n in (1, 2, 3)}
    put_until_acknowledged(cluster, "before", "python")
    revived: int | None = None
    for written, (key, value) in enumerate(entries.items()):
        if written in kills:
            if revived is not None:
                cluster.start([revived])
            revived = cluster.leader()
            cluster.kill([revived])
        put_until_acknowledged(cluster, key, value)
    assert revived is not None
    cluster.start([revived])
    cluster.leader(NODES)
    assert_all_present(cluster, entries)
    # Each key was written once: retries under its request id applied nothing.
    leader = cluster.leader()
    before, last = (cluster.get(leader, key).json() for key in ("before", [*entries][-1]))
    assert last["modRevision"] == before["modRevision"] + len(entries)


def test_five_nodes_tolerate_two_failures_and_reject_writes_after_three(
    cluster: ShippedCluster,
) -> None:
    entries = {f"quorum/{n}": n for n in range(20)}
    leader = cluster.leader()
    followers = [node for node in NODES if node != leader]
    cluster.kill(followers[:2])
    for key, value in entries.items():
        put_until_acknowledged(cluster, key, value)

    cluster.kill(followers[2:3])
    left = list(cluster.running)

    def refuses() -> bool:
        responses = [cluster.put(node, "lost", 1) for node in left]
        return all(response is not None and response.status_code == 503 for response in responses)

    eventually("both remaining nodes refuse writes", refuses)
    for node in left:
        response = cluster.put(node, "refused", 1)
        assert response is not None
        assert response.status_code == 503
        assert response.headers["Retry-After"]
        problem = response.json()
        assert problem["leaderId"] == ""
        assert "no leader" in problem["error"]
        read = cluster.get(node, "quorum/0")
        assert read.status_code == 503
        stale = cluster.get(node, "quorum/0", consistency="stale")
        assert stale.json()["value"] == 0

    cluster.start(followers[2:3])
    cluster.leader()
    put_until_acknowledged(cluster, "after", "works again")
    assert_all_present(cluster, {**entries, "after": "works again"})
    assert cluster.get(left[0], "refused").status_code == 404, "a 503 was certainly not applied"


def test_keys_terms_and_outcomes_survive_a_kill_of_all_nodes(cluster: ShippedCluster) -> None:
    entries = {f"all/{n}": {"n": n, "text": "ю" * n} for n in range(50)}
    for key, value in entries.items():
        put_until_acknowledged(cluster, key, value)
    first = cluster.put(1, "kept", "a", request_id="before-restart")
    assert first is not None
    terms = {node: cluster.term(node) for node in NODES}
    cluster.kill(NODES)
    cluster.start()
    cluster.leader()
    assert_all_present(cluster, entries)
    for node in NODES:
        assert cluster.term(node) >= terms[node], "terms never go back"
    again = cluster.put(3, "kept", "a", request_id="before-restart")
    assert again is not None
    assert again.json()["revision"] == first.json()["revision"]
    assert cluster.get(2, "kept").json()["value"] == "a"


def test_one_request_id_applies_once_across_a_leader_change(cluster: ShippedCluster) -> None:
    first = cluster.put(cluster.leader(), "counter", 1, request_id="once")
    assert first is not None
    other = cluster.put(cluster.leader(), "counter", 2)
    assert other is not None
    old_leader = cluster.leader()
    cluster.kill([old_leader])
    cluster.leader()
    for node in cluster.running:
        again = cluster.put(node, "counter", 1, request_id="once")
        assert again is not None
        assert again.status_code == 200
        assert again.json()["revision"] == first.json()["revision"]
        assert cluster.get(node, "counter").json()["value"] == 2
        command = cluster.request("GET", node, "/command/once").json()
        assert command["info"]["found"]
        assert command["info"]["success"]


def test_a_stale_follower_rejoins_without_deposing_the_leader(cluster: ShippedCluster) -> None:
    leader = cluster.leader()
    paused = next(node for node in NODES if node != leader)
    elections = cluster.real_elections(paused)
    cluster[paused].process.send_signal(signal.SIGSTOP)
    for n in range(100):
        put_through(cluster, leader, f"missed/{n}", n)
    cluster[paused].process.send_signal(signal.SIGCONT)
    eventually(
        "the follower has caught up",
        lambda: cluster.get(paused, "missed/99", consistency="stale").status_code == 200,
    )
    cluster.leader()
    assert cluster.real_elections(paused) == elections


def put_through(cluster: ShippedCluster, node: int, key: str, value: object) -> None:
    response = cluster.put(node, key, value)
    assert response is not None
    assert response.status_code == 200, response.text


def test_a_paused_leader_does_not_serve_old_values(cluster: ShippedCluster) -> None:
    """SIGSTOP beyond the election timeout: the classic stale read after a process pause."""
    old_leader = cluster.leader()
    put_through(cluster, old_leader, "pause", "old")
    cluster[old_leader].process.send_signal(signal.SIGSTOP)
    others = [node for node in NODES if node != old_leader]
    cluster.leader(others)
    put_through(cluster, others[0], "pause", "new")
    cluster[old_leader].process.send_signal(signal.SIGCONT)

    def responded() -> httpx.Response | None:
        response = cluster.get(old_leader, "pause")
        return response if response.status_code == 200 else None

    assert eventually("the paused node responds", responded).json()["value"] == "new"


def test_sigterm_stops_a_node_without_a_traceback(cluster: ShippedCluster) -> None:
    leader = cluster.leader()
    for node in (leader, next(node for node in NODES if node != leader)):
        before = len(cluster[node].full_log)
        assert cluster[node].stop() == 0
        output = cluster[node].full_log[before:]
        assert '"message":"stopped"' in output
        assert "Traceback" not in output
        assert '"level":"error"' not in output
