"""A peer's send queue."""

import asyncio

import pytest

from kvorum.raft.membership import Membership
from kvorum.raft.messages import InstallSnapshot, Propose, ReadIndex, Snapshot
from kvorum.raft.types import EntryId, Index, NodeId, Term, Ticket
from kvorum.transport.codec import Outbox, message_bytes
from kvorum.transport.options import DropReason

TO, SENDER = NodeId("localhost:8002"), NodeId("localhost:8001")


def propose(size: int, ticket: int = 1) -> Propose:
    return Propose(to=TO, sender=SENDER, term=Term(1), ticket=Ticket(ticket), data=bytes(size))


def read(ticket: int) -> ReadIndex:
    return ReadIndex(to=TO, sender=SENDER, term=Term(1), ticket=Ticket(ticket))


@pytest.fixture
async def outbox() -> Outbox:
    outbox = Outbox(messages_max=4, bytes_max=10_000, message_bytes_max=8_000)
    outbox.open()
    return outbox


async def test_closed_until_opened_and_empty_after_closing(outbox: Outbox) -> None:
    assert outbox.offer(read(1)) is None
    assert outbox.close() == 1
    assert outbox.offer(read(2)) is DropReason.DISCONNECTED
    outbox.open()
    assert outbox.take(1000) == []
    assert outbox.offer(propose(7_000)) is None, "closing gave the bytes back"


async def test_bounded_in_messages(outbox: Outbox) -> None:
    assert [outbox.offer(read(i)) for i in range(5)] == [None] * 4 + [DropReason.QUEUE_FULL]
    assert outbox.take(10_000) == [read(i) for i in range(4)]
    assert outbox.offer(read(5)) is None


async def test_bounded_in_bytes(outbox: Outbox) -> None:
    assert outbox.offer(propose(6_000)) is None
    assert outbox.offer(propose(6_000)) is DropReason.QUEUE_FULL
    assert outbox.offer(read(1)) is None
    assert outbox.take(20_000) == [propose(6_000), read(1)]
    assert outbox.offer(propose(6_000)) is None


async def test_an_oversized_message_is_dropped(outbox: Outbox) -> None:
    assert outbox.offer(propose(8_000)) is DropReason.TOO_LARGE
    assert len(outbox) == 0


async def test_take_respects_the_byte_limit_but_returns_at_least_one(outbox: Outbox) -> None:
    for ticket in range(4):
        assert outbox.offer(propose(1_000, ticket)) is None
    size = message_bytes(propose(1_000))
    assert outbox.take(2 * size) == [propose(1_000, 0), propose(1_000, 1)]
    assert outbox.take(1) == [propose(1_000, 2)]
    assert outbox.take(2 * size - 1) == [propose(1_000, 3)]
    assert outbox.take(1) == []


async def test_wait_ends_on_wake_and_at_once_if_something_waits(outbox: Outbox) -> None:
    async with asyncio.timeout(60):
        outbox.offer(read(1))
        await outbox.wait()
        outbox.take(1000)
        waiting = asyncio.create_task(outbox.wait())
        await asyncio.sleep(0)
        assert not waiting.done()
        outbox.wake()
        await waiting


def chunk(size: int, offset: int = 0) -> InstallSnapshot:
    snapshot = Snapshot(EntryId(Term(1), Index(9)), Membership((TO, SENDER)), 1 << 20, 7)
    return InstallSnapshot(
        to=TO, sender=SENDER, term=Term(1), snapshot=snapshot, offset=offset, data=bytes(size)
    )


async def test_snapshot_chunks_alternate_with_other_frames(outbox: Outbox) -> None:
    """Heartbeats and chunks each wait for at most one frame of the other kind."""
    assert outbox.offer(chunk(4_000)) is None
    for ticket in range(3):
        assert outbox.offer(read(ticket)) is None
    size = message_bytes(read(0))
    frames = [outbox.take(size) for _ in range(5)]
    assert frames == [[read(0)], [chunk(4_000)], [read(1)], [read(2)], []]


async def test_a_snapshot_chunk_is_sent_at_once_if_the_queue_is_empty(outbox: Outbox) -> None:
    assert outbox.offer(chunk(4_000)) is None
    async with asyncio.timeout(60):
        await outbox.wait()
    assert outbox.take(1) == [chunk(4_000)]
    assert outbox.offer(chunk(4_000, 4_000)) is None
    assert outbox.take(1) == [chunk(4_000, 4_000)]


async def test_only_the_newest_snapshot_chunk_is_kept(outbox: Outbox) -> None:
    assert outbox.offer(chunk(4_000)) is None
    assert outbox.offer(chunk(4_000, 4_000)) is DropReason.QUEUE_FULL
    assert len(outbox) == 1
    assert outbox.take(10_000) == [chunk(4_000, 4_000)]
    assert outbox.offer(chunk(8_000)) is DropReason.TOO_LARGE


async def test_snapshot_chunks_neither_fill_the_queue_nor_survive_close(outbox: Outbox) -> None:
    assert outbox.offer(chunk(7_000)) is None
    assert outbox.offer(propose(7_000)) is None
    assert outbox.close() == 2
    outbox.open()
    assert outbox.take(20_000) == []
