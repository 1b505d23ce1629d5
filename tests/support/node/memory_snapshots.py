"""An in-memory implementation of the node's snapshot storage interface."""

import asyncio
import zlib
from asyncio import Future
from collections.abc import AsyncGenerator
from typing import Any

import msgspec

from kvorum.errors import SnapshotDamaged
from kvorum.raft.membership import Membership
from kvorum.raft.messages import Snapshot
from kvorum.raft.types import EntryId


def done[T](value: T) -> Future[T]:
    future: Future[T] = asyncio.get_running_loop().create_future()
    future.set_result(value)
    return future


def failed(error: Exception) -> Future[Any]:
    future: Future[Any] = asyncio.get_running_loop().create_future()
    future.set_exception(error)
    return future


class MemorySnapshots:
    """An in-memory snapshot store in which only complete snapshots survive a crash."""

    def __init__(self) -> None:
        self.kept: list[tuple[Snapshot, bytes]] = []  # oldest first
        self.error: OSError | None = None  # If set, writes fail with this error.
        self.memory_error: OSError | None = None  # The same for ``create_in_memory``.
        self._parts: dict[Snapshot, bytes] = {}
        self._open: dict[Snapshot, bytes] = {}  # Snapshots being sent, even if no longer kept.
        self.readers: dict[Snapshot, int] = {}  # The number of pending ``release_snapshot`` calls.

    @property
    def newest(self) -> Snapshot | None:
        return self.kept[-1][0] if self.kept else None

    @property
    def oldest(self) -> Snapshot | None:
        return self.kept[0][0] if self.kept else None

    def create(self, last: EntryId, membership: Membership, *, keep: bool = True) -> MemorySink:
        return (MemorySink if keep else TemporarySink)(self, last, membership)

    def create_in_memory(self, last: EntryId, membership: Membership) -> MemorySink:
        return DisklessSink(self, last, membership)

    def hand_out(self, snapshot: Snapshot, data: bytes) -> None:
        self._open[snapshot] = data
        self.readers[snapshot] = self.readers.get(snapshot, 0) + 1

    def keep(self, snapshot: Snapshot, data: bytes) -> None:
        self.kept = [*self.kept[-1:], (snapshot, data)]

    def blocks(self, snapshot: Snapshot) -> list[bytes]:
        data = {**self._parts, **dict(self.kept)}[snapshot]
        return msgspec.msgpack.decode(data, type=list[bytes])

    async def load(self, snapshot: Snapshot) -> AsyncGenerator[bytes]:
        for block in self.blocks(snapshot):
            await asyncio.sleep(0)
            yield block

    def check(self, snapshot: Snapshot) -> Future[None]:
        data = dict(self.kept).get(snapshot)
        if data is None:
            return failed(FileNotFoundError("it was dropped"))
        if zlib.crc32(data) != snapshot.checksum:
            return failed(SnapshotDamaged("checksum"))
        self.hand_out(snapshot, data)
        return done(None)

    def read(self, snapshot: Snapshot, offset: int, size_bytes: int) -> Future[bytes]:
        self._open |= {kept: data for kept, data in self.kept if kept == snapshot}
        return done(self._open[snapshot][offset : offset + size_bytes])

    def release_snapshot(self, snapshot: Snapshot) -> None:
        left = self.readers.pop(snapshot, 0) - 1
        if left > 0:
            self.readers[snapshot] = left
        else:
            self._open.pop(snapshot, None)

    def received(self, snapshot: Snapshot) -> Future[int]:
        return done(len(self._parts.get(snapshot, b"")))

    def receive(self, snapshot: Snapshot, offset: int, data: bytes) -> Future[int]:
        if self.error is not None:
            return failed(self.error)
        part = self._parts.get(snapshot, b"")
        assert offset == len(part), "bytes continue those here"
        self._parts[snapshot] = part + data
        return done(offset + len(data))

    def complete(self, snapshot: Snapshot) -> Future[None]:
        if zlib.crc32(self._parts[snapshot]) != snapshot.checksum:
            del self._parts[snapshot]
            return failed(SnapshotDamaged("checksum"))
        return done(None)

    def adopt(self, snapshot: Snapshot) -> Future[bool]:
        self.keep(snapshot, self._parts.pop(snapshot))
        return done(True)

    def discard(self, snapshot: Snapshot) -> Future[None]:
        self._parts.pop(snapshot, None)
        return done(None)

    def mark_corrupt(self, snapshot: Snapshot) -> Future[None]:
        self.kept = [(one, data) for one, data in self.kept if one != snapshot]
        return done(None)


class MemorySink:
    def __init__(self, store: MemorySnapshots, last: EntryId, membership: Membership) -> None:
        self._store = store
        self._last = last
        self._membership = membership
        self._blocks: list[bytes] = []

    def write(self, block: bytes) -> Future[None]:
        if self._store.error is not None:
            return failed(self._store.error)
        self._blocks.append(block)
        return done(None)

    def finish(self) -> Future[Snapshot]:
        data = msgspec.msgpack.encode(self._blocks)
        snapshot = Snapshot(self._last, self._membership, len(data), zlib.crc32(data))
        self._keep(snapshot, data)
        return done(snapshot)

    def _keep(self, snapshot: Snapshot, data: bytes) -> None:
        self._store.keep(snapshot, data)

    def abort(self) -> Future[None]:
        self._blocks.clear()
        return done(None)


class TemporarySink(MemorySink):
    def _keep(self, snapshot: Snapshot, data: bytes) -> None:
        self._store.hand_out(snapshot, data)


class DisklessSink(TemporarySink):
    def write(self, block: bytes) -> Future[None]:
        if self._store.memory_error is not None:
            return failed(self._store.memory_error)
        self._blocks.append(block)
        return done(None)
