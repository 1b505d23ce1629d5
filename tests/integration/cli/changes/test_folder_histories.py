"""A team's undo outlasts other teams' writes, and a declared history outlasts a restore."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from signal import SIGTERM

import httpx
import pytest

from kvorum.client import Client
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port


@pytest.fixture
def small_node(tmp_path: Path) -> Iterator[NodeProcess]:
    with closing(NodeProcess(tmp_path)) as node:
        node.environ |= {
            "HISTORY_BYTES_MAX": str(1 << 20),
            "ETCD_ADDRESS": f"localhost:{free_port()}",
        }
        node.start()
        yield node


def test_an_undo_outlasts_another_folder_and_etcds_compaction_but_not_kvorums(
    small_node: NodeProcess,
) -> None:
    kvorum = CommandLine(small_node.url)
    with Client(small_node.url) as client:
        client.put("shop/rate", 50)
        deletion = client.delete("shop/rate").revision
        for _ in range(6):
            revision = client.put("reports/status", "x" * 400_000).revision
        compaction = f"http://{small_node.environ['ETCD_ADDRESS']}/v3/kv/compaction"
        httpx.post(compaction, json={"revision": revision}, timeout=30).raise_for_status()
        small_node.stop(SIGTERM)
        small_node.start()
        kvorum("revert", str(deletion), "--yes")
        assert client.value("shop/rate") == 50
        assert len(list(client.history("shop/rate"))) == 3
        kvorum("compact", "--keep", "4")  # The shared history is shorter than that already.
        assert len(list(client.history("shop/rate"))) == 1


def test_a_quiet_folders_history_starts_no_later_than_its_changes(small_node: NodeProcess) -> None:
    with Client(small_node.url) as client:
        client.put("shop/rate", 50)
        for _ in range(12):
            client.put("reports/status", "x" * 400_000)
    page = small_node.request("GET", "/history/changes?prefix=shop/").json()
    assert page["oldestRevision"] == 0
    assert page["oldestAgeMs"] >= page["items"][0]["ageMs"]


def test_status_says_when_further_folders_have_no_history(small_node: NodeProcess) -> None:
    kvorum, note = CommandLine(small_node.url), "256 folders have their own history"
    assert note not in kvorum("status").out
    with Client(small_node.url) as client:
        for number in range(256):
            client.put(f"{number}/a", 1)
    assert note in kvorum("status").out
    assert "kvorum_folder_histories 256" in small_node.request("GET", "/metrics").text

    for number in range(64):
        small_node.request("DELETE", f"/key/{number}/a")
    assert note in kvorum("status").out
    small_node.request("DELETE", "/key/64/a")
    assert note not in kvorum("status").out, "a new folder would take the place of 0/"
    kvorum("put", "new/a", "1")
    assert note in kvorum("status").out
    assert "kvorum_folder_history_evictions_total 1" in small_node.request("GET", "/metrics").text

    kvorum("compact", "--keep", "1")
    assert note not in kvorum("status").out


@pytest.mark.parametrize("source", ["node", "directory"])
def test_a_declared_history_can_be_listed_and_reverted_after_a_restore(
    small_node: NodeProcess, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, source: str
) -> None:
    kvorum, file = CommandLine(small_node.url), str(tmp_path / "saved")
    kvorum("retention", "set", "pay/settings/", "--age", "365d", "--bytes", "1MiB")
    kvorum("put", "pay/settings/rate", "1")
    kvorum("put", "pay/settings/rate", "2", "-m", "deploy 1a2b")
    with Client(small_node.url) as client:
        before = list(client.history(prefix="pay/settings/"))
    options = ["--from", small_node.environ["DATA_DIR"]] if source == "directory" else []
    kvorum("snapshot", "save", file, *options)
    small_node.stop(SIGTERM)
    for name, value in small_node.environ.items():
        monkeypatch.setenv(name, value)
    kvorum("snapshot", "restore", file, "--replace")
    small_node.start()
    with Client(small_node.url) as client:
        after = list(client.history(prefix="pay/settings/"))
        assert [(past.revision, past.time, past.message) for past in after] == [
            (past.revision, past.time, past.message) for past in before
        ]
        assert after[0].message == "deploy 1a2b"
        kvorum("revert", str(after[0].revision), "--yes")
        assert client.value("pay/settings/rate") == 1
