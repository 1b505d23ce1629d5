"""Sending a snapshot to a follower, while what the core knows of it changes."""

import errno
from asyncio import Future

import pytest

from kvorum.node.snapshots import SnapshotSender
from kvorum.raft.membership import Membership
from kvorum.raft.messages import ChunkWanted, InstallSnapshot, Snapshot
from kvorum.raft.types import Term
from tests.support.memory_snapshots import MemorySnapshots, done, failed
from tests.support.raft_cores import make_leader
from tests.unit.node.fakes import OTHER, SELF, RecordingPeers, eid, node_context

CONTENT = b"abc"
SNAPSHOT = Snapshot(eid(1, 9), Membership((SELF, OTHER)), len(CONTENT), 7)


def sender_of(store: MemorySnapshots, peers: RecordingPeers) -> SnapshotSender:
    context = node_context(core=make_leader(), snapshots=store, peers=peers)
    return SnapshotSender(context, request_snapshot=lambda _: None)


class CheckedDuringATick(MemorySnapshots):
    """While a snapshot is read to check it, time passes."""

    sender: SnapshotSender

    def check(self, snapshot: Snapshot) -> "Future[None]":
        self.sender.tick()
        return done(None)

    def read(self, snapshot: Snapshot, offset: int, size_bytes: int) -> "Future[bytes]":
        return done(CONTENT[offset : offset + size_bytes])

    def done_with(self, snapshot: Snapshot) -> None:
        pass


class CheckedOnAFullDisk(CheckedDuringATick):
    """The log needs room during the first check."""

    is_full = True

    def check(self, snapshot: Snapshot) -> "Future[None]":
        if self.is_full:
            self.is_full = False
            return failed(OSError(errno.ENOSPC, "the remaining disk space is needed for the log"))
        return done(None)


async def test_a_snapshot_that_could_not_be_checked_for_lack_of_room_is_sent_later() -> None:
    store, peers = CheckedOnAFullDisk(), RecordingPeers()
    sender = sender_of(store, peers)
    chunk = ChunkWanted(OTHER, Term(1), SNAPSHOT, 0)
    await sender._send(chunk)
    assert not peers.sent
    await sender._send(chunk)
    assert len(peers.sent) == 1


async def test_a_chunk_is_as_large_as_the_core_wants(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kvorum.node.snapshots.CHUNK_BYTES", 1)
    store, peers = CheckedDuringATick(), RecordingPeers()
    sender = store.sender = sender_of(store, peers)
    await sender._send(ChunkWanted(OTHER, Term(1), SNAPSHOT, 0, parts=2))
    [chunk] = peers.sent
    assert isinstance(chunk, InstallSnapshot)
    assert chunk.data == b"ab"


async def test_a_follower_that_is_gone_when_a_second_check_ends_stops_nobody() -> None:
    """It asked for the first bytes again, and was removed, or served, meanwhile."""
    store, peers = CheckedDuringATick(), RecordingPeers()
    sender = store.sender = sender_of(store, peers)
    chunk = ChunkWanted(OTHER, Term(1), SNAPSHOT, 0)
    await sender._send(chunk)
    await sender._send(chunk)
    assert len(peers.sent) == 2
