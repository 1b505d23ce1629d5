"""A key of the default maximum size works through every interface."""

import base64
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from kvorum.client import Client
from kvorum.client.txn import put
from tests.support.cli.command_line import CommandLine
from tests.support.net.plain_http import NO_TLS
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port

PREFIX = "я" * 2047
"""In a URL, each of its bytes takes three."""
KEYS = [f"{PREFIX}/{name}" for name in "abc"]


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    node = NodeProcess(tmp_path_factory.mktemp("long-keys"))
    node.environ["ETCD_ADDRESS"] = f"localhost:{free_port()}"
    try:
        node.start()
        yield node
    finally:
        node.close()


def test_the_limit_is_4_kib(node: NodeProcess) -> None:
    assert len(KEYS[0].encode()) == 4096
    assert node.put(KEYS[0], 1).status_code == 200
    assert node.put(f"{KEYS[0]}x", 1).status_code == 413


def test_the_etcd_api_reads_and_writes_them(node: NodeProcess) -> None:
    key = base64.b64encode(KEYS[0].encode()).decode()
    with httpx.Client(base_url=f"http://{node.environ['ETCD_ADDRESS']}", verify=NO_TLS) as gateway:
        gateway.post("/v3/kv/put", json={"key": key, "value": "Nw=="}).raise_for_status()
        assert gateway.post("/v3/kv/range", json={"key": key}).json()["kvs"][0]["key"] == key
        assert node.request("GET", f"/key/{KEYS[0]}").json()["value"] == 7
        assert gateway.post("/v3/kv/deleterange", json={"key": key}).json()["deleted"] == "1"


def test_pages_continue_between_two_of_them(node: NodeProcess) -> None:
    with Client(node.url) as client:
        client.txn(then=[put(key, 1) for key in KEYS])
    query = {"start": KEYS[0], "end": KEYS[2], "limit": "1"}
    first = node.request("GET", "/keys", params=query).json()
    second = node.request("GET", "/keys", params={"cursor": first["cursor"]}).json()
    assert [item["key"] for item in (*first["items"], *second["items"])] == KEYS[:2]


def test_the_command_watches_exports_and_imports_them(node: NodeProcess, tmp_path: Path) -> None:
    kvorum, file = CommandLine(node.url), str(tmp_path / "keys.jsonl")
    revision = node.put(KEYS[1], "exported").json()["revision"]
    watched = kvorum("watch", KEYS[1], "--from-revision", str(revision), "--changes", "1")
    assert KEYS[1] in watched.out
    kvorum("export", file, "--prefix", PREFIX)
    kvorum("del", KEYS[1])
    kvorum("import", file)
    assert kvorum("get", KEYS[1]).out == "exported\n"
