"""Data of the first format level comes up at the common one although a member stays down."""

from base64 import b64encode
from pathlib import Path

import httpx

from kvorum.mvcc.format_level import COMMON_LEVEL, NEWEST_LEVEL
from tests.compat.released.answers import all_keys, ask, level
from tests.compat.released.kept import HERE, read, unpack
from tests.support.processes.nodes import NodeProcess, ProcessCluster
from tests.support.processes.ports import free_port, shipped_ports
from tests.support.wait import eventually

RECORD = HERE / "0.1.0"


def is_etcd_value_swapped(node: NodeProcess, key: bytes, old: bytes, new: bytes) -> bool:
    """Run a transaction that compares a value, which only the command for etcd can express."""
    key_text, old_text, new_text = (b64encode(each).decode() for each in (key, old, new))
    txn = {
        "compare": [{"key": key_text, "target": "VALUE", "value": old_text}],
        "success": [{"request_put": {"key": key_text, "value": new_text}}],
    }
    response = httpx.post(f"http://{node.environ['ETCD_ADDRESS']}/v3/kv/txn", json=txn, timeout=30)
    return response.raise_for_status().json().get("succeeded", False)


def test_a_majority_serves_and_the_dead_member_returns(tmp_path: Path) -> None:
    expected = read(RECORD / "expected.json.xz")
    unpack(RECORD / "data.tar.xz", tmp_path)
    members = expected["members"]["members"]
    first = [member["address"] for member in members if member["id"] == member["address"]]
    with shipped_ports(), ProcessCluster(tmp_path, len(members)) as cluster:
        for node, member in zip(cluster.nodes, members, strict=True):
            node.environ.update(
                SELF_ADDRESS=member["address"],
                OTHER_NODES=",".join(each for each in first if each != member["address"]),
                DATA_DIR=str(tmp_path / "data" / member["name"]),
                ETCD_ADDRESS=f"localhost:{free_port()}",
            )
        one, two, dead, four = cluster.nodes
        for node in one, two, four:
            node.launch()
        for node in one, two, four:
            node.await_ready()
            assert all_keys(node).keys() == {item["key"] for item in expected["keys"]}
            assert level(node) == COMMON_LEVEL

        assert one.put("new", 1).is_success
        assert is_etcd_value_swapped(two, b"new", b"1", b"2")
        assert four.request("POST", "/increment/new").json()["value"] == 3
        assert ask(four, "/history/changes?prefix=new")["items"][0]["timeMs"] is not None

        dead.start()
        eventually("it catches up", lambda: all_keys(dead) == all_keys(one))
        eventually("all members raise the level", lambda: level(dead) == NEWEST_LEVEL)
