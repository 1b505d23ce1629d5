"""Restart under a new id, shutdown order and host resources."""

import asyncio
import gc
import os
import subprocess
import sys
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any, cast
from zlib import crc32

import pytest

from kvorum.app import process
from kvorum.app.process import _stop, disk_sample
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.consensus.snapshots import load_state
from kvorum.node.transport_view import Assignment
from kvorum.raft.membership import Membership
from kvorum.raft.types import EntryId, Index, NodeId, Term
from kvorum.restore.in_place.agent import RestoreAgent
from kvorum.settings import Settings, load_settings
from kvorum.storage.datadir import DataDirectory, Storage, open_storage
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.layout import Identity
from kvorum.telemetry.metrics.store import DiskSample
from tests.support.storage.inline_worker import InlineWorker

ADDRESS = "localhost:8001"
JOINED = Assignment(NodeId(f"{ADDRESS}#1f"), "cluster")


def recorded(path: Path) -> Identity:
    """Read the identity that is stored in the data directory."""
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


def settings_for(path):
    variables = {
        "SELF_ID": "Node-1",
        "SELF_ADDRESS": ADDRESS,
        "OTHER_NODES": "",
        "REST_ADDRESS": "localhost:8081",
        "DATA_DIR": str(path),
    }
    return load_settings(None, variables)


@pytest.mark.parametrize("is_reported", [False, True])
def test_a_stop_signal_cancels_the_restart(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_reported: bool
) -> None:
    """Otherwise a terminating pod would restart, and eventually be killed."""

    async def run(self: process._Process) -> int:
        self._on_assigned(JOINED)
        if is_reported:
            self._on_signal()
        return process.STOPPED

    monkeypatch.setattr(process._Process, "run", run)
    monkeypatch.setattr(process, "bind", lambda _host, _port: [])
    settings = settings_for(tmp_path)
    assert process._run_once(settings, RestoreAgent(settings)) == (
        process.STOPPED if is_reported else None
    )
    assert recorded(tmp_path).member_id == JOINED.member_id, (
        "the next start continues as that member"
    )


@pytest.mark.parametrize("flags", [{}, {"discards_data": True}, {"replaces_cluster": True}])
def test_a_volume_that_is_mounted_while_the_node_stops_is_not_changed(tmp_path, monkeypatch, flags):
    data, volume = tmp_path / "data", tmp_path / "volume"

    def files_in(path):
        files = filter(Path.is_file, path.rglob("*"))
        return {file.relative_to(path): crc32(file.read_bytes()) for file in files}

    async def run(self):
        self._on_assigned(Assignment(JOINED.member_id, JOINED.cluster_id, **flags))
        data.rename(tmp_path / "hidden")
        volume.rename(data)
        return process.STOPPED

    monkeypatch.setattr(process._Process, "run", run)
    monkeypatch.setattr(process, "bind", lambda _host, _port: [])
    monkeypatch.setattr(RestoreAgent, "rejoin", lambda *_: pytest.fail("its data is set aside"))
    settings = settings_for(data)
    process._open_directory(settings_for(volume)).close()
    before = files_in(volume)
    assert process._run_once(settings, RestoreAgent(settings)) is None, "it starts again"
    assert files_in(data) == before


def test_frozen_objects_are_released_before_a_restart(monkeypatch: pytest.MonkeyPatch) -> None:
    """Objects that exist when a node becomes ready are frozen, and must be unfrozen."""
    codes = [None, 0]
    frozen: list[bool] = []

    def run_once(_settings: Settings, _agent: RestoreAgent) -> int | None:
        # Python counts immortal objects as frozen, so gc.get_freeze_count() is never 0.
        frozen.append(not any(one is codes for one in gc.get_objects()))
        gc.freeze()
        return codes.pop(0)

    monkeypatch.setattr(process, "_run_once", run_once)
    monkeypatch.setattr(process, "disable_created_metrics", lambda: None)
    gc.unfreeze()
    try:
        assert process.run(load_settings(None, {"SELF_ID": "Node-1", "OTHER_NODES": ""})) == 0
    finally:
        gc.unfreeze()
    assert frozen == [False, False]


# --- Shutdown order -------------------------------------------------------------------------------


class Recorder:
    """A fake node, member, transport and web server that records the order of calls."""

    def __init__(self) -> None:
        self.calls: list[str] = []
        self.transport = self.member = self
        self.exit = asyncio.Event()

    def announce_stop(self) -> None:
        self.calls.append("not ready any more")

    async def hand_over(self) -> None:
        self.calls.append("hand over")

    def fail_pending_requests(self) -> None:
        self.calls.append("give up requests")

    async def stop(self) -> None:
        self.calls.append("peers")

    def __setattr__(self, name: str, value: object) -> None:
        if name == "should_exit":
            self.calls.append("clients")
            self.exit.set()
        super().__setattr__(name, value)


class EtcdRecorder:
    """A fake etcd API server that records its shutdown."""

    def __init__(self, recorder: Recorder) -> None:
        self._recorder = recorder

    async def stop(self, *, grace_s: float) -> None:
        assert grace_s > 0
        self._recorder.calls.append("etcd's clients")


async def test_shutdown_reports_not_ready_first() -> None:
    """Load balancers must not route clients here during the leadership transfer."""
    recorder = Recorder()
    serving: asyncio.Task[Any] = asyncio.create_task(recorder.exit.wait())
    node = cast("Any", recorder)
    await _stop(node, serving, cast("Any", EtcdRecorder(recorder)), node, [])
    assert recorder.calls == [
        "not ready any more",
        "hand over",
        "clients",
        "etcd's clients",
        "give up requests",
        "peers",
    ]


# --- Disk usage -----------------------------------------------------------------------------------

SEGMENT_BYTES = 8192
LAST = EntryId(Term(1), Index(7))
MEMBER = NodeId("localhost:1")


@pytest.fixture
def directory(tmp_path: Path) -> DataDirectory:
    return DataDirectory.open(
        OsFileSystem(),
        tmp_path / "data",
        node_id="Node-1",
        address=MEMBER,
        cluster_id="c",
        members=(MEMBER,),
        uid="u",
        segment_bytes=SEGMENT_BYTES,
    )


@pytest.fixture
async def storage(directory: DataDirectory) -> AsyncIterator[Storage[StateMachine]]:
    worker = InlineWorker()
    opened = await open_storage(
        OsFileSystem(),
        directory,
        load_state,
        log_worker=worker,
        snapshot_worker=worker,
        segment_bytes=SEGMENT_BYTES,
    )
    yield opened
    await opened.close()


async def take_snapshot(storage: Storage[StateMachine]) -> None:
    sink = storage.snapshots.create(LAST, Membership((MEMBER,)))
    for block in StateMachine().freeze().blocks():
        await sink.write(block)
    await sink.finish()


async def test_free_and_total_space(
    directory: DataDirectory, storage: Storage[StateMachine]
) -> None:
    reported, known = disk_sample(directory, storage), os.statvfs(directory.path)
    assert reported.wal_size_bytes == SEGMENT_BYTES
    assert reported.data_size_bytes == known.f_blocks * known.f_frsize
    assert reported.data_free_bytes is not None
    assert 0 < reported.data_free_bytes < reported.data_size_bytes


@pytest.mark.parametrize(
    ("inodes", "free_inodes", "free_bytes"),
    [
        pytest.param(200, 30, 40_960, id="enough inodes"),
        pytest.param(200, 25, 10_240, id="below the warning's 15%"),
        pytest.param(200, 5, 2_048, id="below the critical 5%"),
        pytest.param(200, 0, 0, id="no inode left"),
        pytest.param(0, 0, 40_960, id="no inode counts"),
        pytest.param(200, -1, 40_960, id="no count of free inodes"),
    ],
)
async def test_scarce_inodes_are_reported_as_scarce_space(
    directory: DataDirectory,
    storage: Storage[StateMachine],
    monkeypatch: pytest.MonkeyPatch,
    *,
    inodes: int,
    free_inodes: int,
    free_bytes: int,
) -> None:
    found = os.statvfs_result((4096, 4096, 20, 10, 10, inodes, free_inodes, free_inodes, 0, 255))
    monkeypatch.setattr(os, "statvfs", lambda _path: found)
    reported = disk_sample(directory, storage)
    assert (reported.data_free_bytes, reported.data_size_bytes) == (free_bytes, 81_920)


async def test_the_fullest_disk_is_reported(
    directory: DataDirectory, storage: Storage[StateMachine], monkeypatch: pytest.MonkeyPatch
) -> None:
    def statvfs(path: Path) -> os.statvfs_result:
        blocks, free = {"wal": (1000, 20), "snapshots": (0, 0)}.get(path.name, (20, 10))
        return os.statvfs_result((1, 1, blocks, free, free, 0, 0, 0, 0, 255))

    monkeypatch.setattr(os, "statvfs", statvfs)
    reported = disk_sample(directory, storage)
    assert (reported.data_free_bytes, reported.data_size_bytes) == (20, 1000)


async def test_the_newest_snapshot(
    directory: DataDirectory, storage: Storage[StateMachine]
) -> None:
    reported = disk_sample(directory, storage)
    assert (reported.snapshot_last_index, reported.snapshot_last_timestamp_seconds) == (None, None)
    await take_snapshot(storage)
    [file] = directory.snapshots_path.glob("*.snap")
    os.utime(file, (1_800_000_000, 1_800_000_000))
    reported = disk_sample(directory, storage)
    assert (reported.snapshot_last_index, reported.snapshot_last_timestamp_seconds) == (
        7,
        1_800_000_000,
    )


async def test_missing_files_have_no_metrics(
    directory: DataDirectory, storage: Storage[StateMachine], monkeypatch: pytest.MonkeyPatch
) -> None:
    await take_snapshot(storage)
    [file] = directory.snapshots_path.glob("*.snap")
    file.unlink()

    def fail(_path: Path) -> os.statvfs_result:
        raise OSError(5, "input/output error")

    monkeypatch.setattr(os, "statvfs", fail)
    reported = disk_sample(directory, storage)
    assert reported == DiskSample(wal_size_bytes=SEGMENT_BYTES, snapshot_last_index=7)


# --- Returning freed memory -----------------------------------------------------------------------

PROGRAM = """
import threading
from kvorum.app.trimming import trim_memory

def resident_kib():
    with open("/proc/self/status") as file:
        return next(int(line.split()[1]) for line in file if line.startswith("RssAnon"))

kept = []

def read():
    entries = [b"x" * 50_000 for _ in range(2_000)]
    kept.extend(entries[::50])

before = resident_kib()
thread = threading.Thread(target=read)
thread.start()
thread.join()
freed = resident_kib()
trim_memory()
print(freed - before, resident_kib() - before)
"""


def test_freed_memory_leaves_the_process() -> None:
    printed = subprocess.check_output([sys.executable, "-c", PROGRAM], text=True)
    kept_kib, left_kib = map(int, printed.split())
    assert kept_kib > 50_000, "the library retains it"
    assert left_kib < 20_000
