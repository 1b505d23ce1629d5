"""A process that begins again under another id, unless it is told to stop."""

import gc
from pathlib import Path

import pytest

from kvorum.app import process
from kvorum.node.cluster.own_facts import Assignment
from kvorum.raft.types import NodeId
from kvorum.settings import Settings, load_settings
from kvorum.storage.datadir import DataDirectory, Identity
from kvorum.storage.fs import OsFileSystem

ADDRESS = "localhost:8001"
JOINED = Assignment(NodeId(f"{ADDRESS}#1f"), "cluster")


def recorded(path: Path) -> Identity:
    """What the data directory says of itself."""
    directory = DataDirectory.open(
        OsFileSystem(),
        path,
        node_id="Node-1",
        address=ADDRESS,
        cluster_id="",
        members=(),
        uid="",
    )
    directory.close()
    return directory.identity


@pytest.mark.parametrize("is_told", [False, True])
def test_who_is_told_to_stop_meanwhile_does_not_begin_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_told: bool
) -> None:
    """A pod that is to go would start anew, and be killed in the end."""

    async def run(self: process._Process) -> int:
        self._on_assigned(JOINED)
        if is_told:
            self._on_signal()
        return process.STOPPED

    monkeypatch.setattr(process._Process, "run", run)
    monkeypatch.setattr(process, "bind", lambda _host, _port: [])
    settings = load_settings(
        None,
        {
            "SELF_ID": "Node-1",
            "SELF_ADDRESS": ADDRESS,
            "OTHER_NODES": "",
            "REST_ADDRESS": "localhost:8081",
            "DATA_DIR": str(tmp_path),
        },
    )
    assert process._run_once(settings) == (process.STOPPED, None if is_told else JOINED)
    assert recorded(tmp_path).member_id == JOINED.member_id, "the next start goes on as that one"


def test_nothing_of_a_former_node_stays_in_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    """What exists when a node is ready is kept from the collector."""
    assignments = [JOINED, None]
    frozen: list[int] = []

    def run_once(_settings: Settings) -> tuple[int, Assignment | None]:
        frozen.append(gc.get_freeze_count())
        gc.freeze()
        return 0, assignments.pop(0)

    monkeypatch.setattr(process, "_run_once", run_once)
    monkeypatch.setattr(process, "disable_created_metrics", lambda: None)
    gc.unfreeze()
    try:
        assert process.run(load_settings(None, {"SELF_ID": "Node-1", "OTHER_NODES": ""})) == 0
    finally:
        gc.unfreeze()
    assert frozen == [0, 0]
