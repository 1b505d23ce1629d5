"""Opens data directories for tests."""

from collections.abc import AsyncIterator
from pathlib import Path

from kvorum.raft.messages import Snapshot
from kvorum.storage.datadir import DataDirectory, Storage, open_storage
from kvorum.storage.fs import FileSystem
from kvorum.storage.ownership import OWNER
from tests.simulator.memory_fs import MemoryFileSystem
from tests.support.storage.inline_worker import InlineWorker
from tests.support.storage.logs import entry, state
from tests.support.storage.snaps import DATA, at, taken

WAL_PATH = DATA / "wal"
type Opened = Storage[list[bytes]]


def directory(fs: FileSystem, path: Path = DATA) -> DataDirectory:
    return DataDirectory.open(
        fs,
        path,
        node_id="Node-1",
        address="localhost:8001",
        cluster_id="c1",
        members=("localhost:8001",),
        uid="u1",
        segment_bytes=2048,
    )


async def load(_snapshot: Snapshot, blocks: AsyncIterator[bytes]) -> list[bytes]:
    return [block async for block in blocks]


async def opened(fs: MemoryFileSystem) -> Opened:
    data, worker = directory(fs), InlineWorker()
    try:
        return await open_storage(
            fs, data, load, log_worker=worker, snapshot_worker=worker, segment_bytes=2048
        )
    finally:
        data.close()


async def with_entries(*, until: int, snapshots: tuple[int, ...] = ()) -> MemoryFileSystem:
    """Write entries 1 to ``until``, one per record, taking snapshots and releasing the log."""
    fs = MemoryFileSystem()
    storage = await opened(fs)
    for index in range(1, until + 1):
        await storage.log.append(state(1, "n", index), [entry(index, data=b"d" * 200)])
        if index in snapshots:
            await taken(storage.snapshots, at(index), [b"state of %d" % index])
            if storage.snapshots.oldest is not None:
                await storage.log.release(storage.snapshots.oldest.last.index)
    await storage.close()
    return fs


def segments(fs: MemoryFileSystem) -> list[str]:
    return sorted(set(fs.names(WAL_PATH)) - {OWNER})
