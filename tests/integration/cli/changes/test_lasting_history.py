"""Who changed a setting, and when, is known after everything that a busy cluster goes through."""

import shutil
from base64 import b64encode
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path

import httpx
import pytest

from kvorum.client import Client
from tests.support.cli.command_line import CommandLine
from tests.support.net.plain_http import NO_TLS
from tests.support.processes.nodes import NodeProcess, ProcessCluster
from tests.support.processes.ports import free_port
from tests.support.wait import eventually

PASSWORD = "correct horse battery"
PREFIX = "shop/settings/"
REVISIONS_MAX = 2000
APPLICATIONS = f"""
applications:
  ann:
    passwordFile: users/root
    readWrite: [shop/]
    retention: {{{PREFIX}: {{age: 365d, bytes: 1MiB}}}}
  bob: {{passwordFile: users/root, readWrite: [shop/]}}
"""


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ProcessCluster]:
    monkeypatch.chdir(tmp_path)
    Path("users").mkdir()
    Path("users/root").write_text(PASSWORD)
    settings = {"AUTH_SETUP_DIR": f"{tmp_path}/users", "HISTORY_REVISIONS_MAX": str(REVISIONS_MAX)}
    with ProcessCluster(tmp_path, **settings) as cluster:
        for node in cluster.nodes:
            node.environ["ETCD_ADDRESS"] = f"127.0.0.1:{free_port()}"
        cluster.start_all()
        yield cluster


def command_line(node: NodeProcess, user: str) -> CommandLine:
    kvorum = CommandLine(node.url)
    kvorum.environ |= {"KVORUM_USER": user, "KVORUM_PASSWORD_FILE": "users/root"}
    return kvorum


def call_etcd(node: NodeProcess, user: str, method: str, **fields: object) -> None:
    url = f"http://{node.environ['ETCD_ADDRESS']}/v3/"
    with httpx.Client(base_url=url, timeout=30, verify=NO_TLS, trust_env=False) as http:
        login = http.post("auth/authenticate", json={"name": user, "password": PASSWORD})
        headers = {"Authorization": login.json()["token"]}
        http.post(method, json=fields, headers=headers).raise_for_status()


def encoded(text: str) -> str:
    return b64encode(text.encode()).decode()


def state(client: Client) -> list[tuple[str, bytes, str]]:
    return [(item.key, item.raw, item.content_type) for item in client.range(prefix=PREFIX)]


@pytest.mark.long  # In CI, the simulator checks each revision's time and author.
def test_times_and_users_outlast_compactions_restarts_and_a_replaced_node(
    cluster: ProcessCluster,
) -> None:
    first, second, third = cluster.nodes
    root = command_line(first, "root")

    def store() -> dict[str, int]:
        return root("status", "-o", "json", code=None).json["store"]

    eventually("level 10 takes effect", lambda: store().get("formatLevel", 0) >= 10)
    Path("shop.yaml").write_text(APPLICATIONS)
    root("auth", "apply", "shop.yaml")

    with Client(cluster.endpoints, user="ann", password=PASSWORD) as ann:
        ann.put(f"{PREFIX}rate", 50)
        call_etcd(second, "bob", "kv/put", key=encoded(f"{PREFIX}banner"), value=encoded("Sale"))
        good = state(ann)
        good_time = datetime.now(UTC)
        eventually("a later stamp", lambda: datetime.now(UTC) > good_time + timedelta(seconds=0.01))
        command_line(third, "bob")("put", f"{PREFIX}rate", "5")
        call_etcd(third, "ann", "kv/deleterange", key=encoded(f"{PREFIX}banner"))
        last = ann.put(f"{PREFIX}new", True).revision
        recorded = command_line(first, "ann")("history", "--prefix", PREFIX, "-o", "json").json
        users = [change["user"] for change in recorded["changes"]]
        assert users == ["ann", "ann", "bob", "bob", "ann"]

        with ThreadPoolExecutor(16) as pool:
            list(pool.map(ann.increment, ["shop/checkouts"] * (2 * REVISIONS_MAX)))
        eventually("the store drops the changes", lambda: store()["compactedRevision"] > last)
        revision = ann.put("shop/checkouts", 0).revision
    call_etcd(second, "root", "kv/compaction", revision=revision)

    third.stop()
    shutil.rmtree(third.environ["DATA_DIR"])
    third.start()
    for node in (first, second):
        node.stop()
        node.start()

    for node in cluster.nodes:
        shown = command_line(node, "bob")("history", "--prefix", PREFIX, "-o", "json").json
        assert shown["changes"] == recorded["changes"]
    command_line(third, "bob")("rollback", "--prefix", PREFIX, "--to", good_time.isoformat())
    with Client(cluster.endpoints, user="ann", password=PASSWORD) as ann:
        assert state(ann) == good
        assert next(ann.history(prefix=PREFIX)).user == "bob"
