"""``MemberUpdate`` moves members of a real cluster to other peer addresses."""

from pathlib import Path
from typing import Any

import httpx

from tests.support.net.certificates import Authority
from tests.support.net.plain_http import NO_TLS
from tests.support.processes.nodes import NodeProcess, ProcessCluster
from tests.support.processes.ports import free_port
from tests.support.wait import eventually


def call(node: NodeProcess, method: str, **request: Any) -> dict[str, Any]:
    """Call a method of the Cluster service, and return the members by name."""
    url = f"http://{node.environ['ETCD_ADDRESS']}/v3/cluster/member/{method}"
    response = httpx.post(url, json=request, timeout=20, verify=NO_TLS)
    assert response.is_success, response.text
    return {member["name"]: member for member in response.json()["members"]}


def move(node: NodeProcess, *, through: NodeProcess) -> None:
    """Give a member a new peer address, at which it listens from its next start on."""
    name, address = node.environ["SELF_ID"], f"127.0.0.2:{free_port()}"
    before = call(through, "list")[name]
    after = call(through, "update", ID=before["ID"], peerURLs=[f"https://{address}"])[name]
    assert (after["ID"], after["peerURLs"]) == (before["ID"], [f"https://{address}"])
    node.environ["LISTEN_ADDRESS"] = address


def test_members_reach_each_other_at_their_new_addresses(tmp_path: Path) -> None:
    """The peer certificate is valid for the old host only."""
    authority = Authority(tmp_path)
    cert, key = map(str, authority.node()[:2])
    tls = {
        "PEER_TLS_CERT_FILE": cert,
        "PEER_TLS_KEY_FILE": key,
        "PEER_TLS_CA_FILE": str(authority.ca),
    }
    with ProcessCluster(tmp_path, **tls) as cluster:
        one, two, three = cluster.nodes
        for node in cluster.nodes:
            node.environ["ETCD_ADDRESS"] = f"localhost:{free_port()}"
        cluster.start_all()
        assert one.put("k", 1).is_success

        three.stop()
        eventually("the others accept writes", lambda: one.put("k", 2).is_success)
        for node in cluster.nodes:
            move(node, through=one)
        one.stop()
        two.stop()

        # The third node has missed all three moves, and the quorum needs it.
        one.launch()
        three.launch()
        cluster.await_ready((1, 3))
        assert three.put("k", 3).is_success
        listed = call(three, "list", linearizable=True)
        for node in cluster.nodes:
            urls = listed[node.environ["SELF_ID"]]["peerURLs"]
            assert urls == [f"https://{node.environ['LISTEN_ADDRESS']}"]


def test_a_member_with_a_mistyped_address_still_counts_for_the_quorum(tmp_path: Path) -> None:
    """It has moved before, so its SELF_ADDRESS does not lead to it either."""
    with ProcessCluster(tmp_path) as cluster:
        one, two, three = cluster.nodes
        one.environ["ETCD_ADDRESS"] = f"localhost:{free_port()}"
        cluster.start_all()
        member = call(one, "list")[three.environ["SELF_ID"]]["ID"]
        listening = three.environ["LISTEN_ADDRESS"] = f"127.0.0.1:{free_port()}"
        call(one, "update", ID=member, peerURLs=[f"http://{listening}"])
        call(one, "update", ID=member, peerURLs=[f"http://127.0.0.1:{free_port()}"])

        for node in cluster.nodes:
            node.stop()
        one.launch()
        three.launch()
        cluster.await_ready((1, 3))
        assert not two.is_running
        assert "correct it with `etcdctl member update`" in one.log
        call(one, "update", ID=member, peerURLs=[f"http://{listening}"])
