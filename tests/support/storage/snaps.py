"""Helpers that create test snapshots and stores on an in-memory disk."""

import asyncio
import errno
import os
from collections.abc import Sequence
from pathlib import Path

from kvorum.node.ports import SnapshotSink
from kvorum.raft.membership import Membership
from kvorum.raft.messages import Snapshot
from kvorum.raft.types import EntryId, Index, NodeId, Term
from kvorum.storage.fs import FileSystem
from kvorum.storage.ownership import OWNER
from kvorum.storage.snapshot_store import Snapshots, open_snapshots
from tests.simulator.memory_fs import Fault, MemoryFileSystem
from tests.support.storage.inline_worker import InlineWorker

DATA = Path("/data")
SNAPSHOTS = DATA / "snapshots"
CLUSTER = "c1"
MEMBERSHIP = Membership((NodeId("localhost:8001"), NodeId("localhost:8002")))
BLOCKS = (b"first", b"s" * 700, b"third")


def at(index: int, *, term: int = 1) -> EntryId:
    return EntryId(Term(term), Index(index))


def new_fs() -> MemoryFileSystem:
    fs = MemoryFileSystem()
    fs.make_directory(DATA)
    fs.sync_directory(DATA.parent)
    return fs


def opened(fs: FileSystem, *, cluster_id: str = CLUSTER) -> Snapshots:
    return open_snapshots(fs, SNAPSHOTS, InlineWorker(), cluster_id)


async def taken(store: Snapshots, last: EntryId, blocks: Sequence[bytes] = BLOCKS) -> Snapshot:
    sink = store.create(last, MEMBERSHIP)
    for block in blocks:
        await sink.write(block)
    return await sink.finish()


async def blocks_of(store: Snapshots, snapshot: Snapshot) -> list[bytes]:
    return [block async for block in store.load(snapshot)]


async def file_of(store: Snapshots, snapshot: Snapshot) -> bytes:
    content = await store.read(snapshot, 0, snapshot.size_bytes)
    store.release_snapshot(snapshot)
    return content


def a_snapshot(
    index: int, blocks: Sequence[bytes] = BLOCKS, *, term: int = 1, cluster_id: str = CLUSTER
) -> tuple[Snapshot, bytes]:
    """Return a snapshot taken on another node, and the content of its file."""

    async def make() -> tuple[Snapshot, bytes]:
        store = opened(new_fs(), cluster_id=cluster_id)
        snapshot = await taken(store, at(index, term=term), blocks)
        return snapshot, await file_of(store, snapshot)

    return asyncio.run(make())


async def received(
    store: Snapshots, snapshot: Snapshot, content: bytes, *, chunk_bytes: int = 100
) -> int:
    """Receive the missing part of the snapshot and return the number of bytes now stored."""
    here = await store.received(snapshot)
    while here < len(content):
        here = await store.receive(snapshot, here, content[here : here + chunk_bytes])
    return here


async def adopted(store: Snapshots, snapshot: Snapshot, content: bytes) -> None:
    """Receive, complete and adopt a snapshot from another node."""
    await received(store, snapshot, content)
    await store.complete(snapshot)
    await store.adopt(snapshot)


def snaps(fs: FileSystem) -> list[str]:
    """Return the sorted file names in the snapshot directory, without its mark."""
    return sorted(set(fs.names(SNAPSHOTS)) - {OWNER})


FOREIGN = a_snapshot(7, cluster_id="c2")
OTHER = a_snapshot(60, [b"other"])
THEIRS = a_snapshot(50, [b"their %d" % i * 40 for i in range(20)], term=3)


def fails_with(number: int, operation: str, suffix: str = "") -> Fault:
    def fault(name: str, path: Path) -> None:
        if name == operation and path.name.endswith(suffix):
            raise OSError(number, errno.errorcode[number], str(path))

    return fault


def bad_sector(name: str) -> Fault:
    """Return a fault that fails reads beyond the header of the named snapshot."""
    reads = 0

    def fault(operation: str, path: Path) -> None:
        nonlocal reads
        if path.name != name:
            return
        reads = reads + 1 if operation == "read" else 0
        if reads > 2:
            raise OSError(errno.EIO, os.strerror(errno.EIO), str(path))

    return fault


async def written(sink: SnapshotSink) -> Snapshot:
    await sink.write(b"block")
    return await sink.finish()
