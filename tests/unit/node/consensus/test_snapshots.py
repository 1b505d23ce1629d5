"""Receiving, installing, sending and pacing snapshots, and creating backups."""

import asyncio
import errno
import logging
from asyncio import Future
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from itertools import pairwise
from pathlib import Path

import pytest
from msgspec.structs import replace
from prometheus_client import CollectorRegistry

from kvorum.errors import Rejected
from kvorum.mvcc.commands import Put, Stamp, encode_batch, encode_command
from kvorum.mvcc.format_level import NEWEST_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.consensus.context import core_options
from kvorum.node.consensus.snapshots import (
    IDLE_S,
    RETRY_S,
    SHARE,
    Backups,
    SnapshotReceiver,
    SnapshotSender,
    StateLock,
    load_state,
    write_paced,
)
from kvorum.node.options import SNAPSHOT_CHUNK_BYTES
from kvorum.raft.core import Core
from kvorum.raft.membership import Membership
from kvorum.raft.messages import (
    AppendEntries,
    ChunkWanted,
    InstallSnapshot,
    InstallSnapshotResponse,
    Snapshot,
)
from kvorum.raft.types import EntryId, HardState, Index, Term
from kvorum.storage.datadir import Storage, open_storage
from tests.simulator.memory_fs import MemoryFileSystem, no_fault
from tests.support.node.fakes import (
    OPTIONS,
    OTHER,
    SELF,
    THIRD,
    FakeClock,
    RecordingPeers,
    eid,
    node_context,
    settle,
)
from tests.support.node.memory_snapshots import MemorySnapshots, done, failed
from tests.support.raft.cores import make_leader
from tests.support.storage.inline_worker import InlineWorker
from tests.support.storage.logs import entry, flipped, state
from tests.support.storage.opening import directory
from tests.support.storage.snaps import a_snapshot, at, snaps, taken
from tests.unit.node.driver_bench import DriverBench

# --- Receiver ---------------------------------------------------------------------------------


def blocks_at(index: int) -> list[bytes]:
    """Return the snapshot blocks of the state after ``index`` entries."""
    frozen = machine_at(index).freeze()
    blocks = list(frozen.blocks())
    frozen.close()
    return blocks


def machine_at(index: int) -> StateMachine:
    machine = StateMachine()
    for number in range(1, index + 1):
        put = encode_command(Put(f"r{number}", b"k", b"1", 0))
        machine.apply(number, encode_batch([put], Stamp(1, 1000, 10)))
    return machine


def of_next_release(index: int) -> tuple[Snapshot, bytes]:
    """Return an intact snapshot file whose state has a format level that is too new."""
    first, *rest = blocks_at(index)
    return a_snapshot(index, [bytes((NEWEST_LEVEL + 1,)) + first[1:], *rest])


READABLE = a_snapshot(250, blocks_at(250))
UNREADABLE = [of_next_release(200), of_next_release(300)]


async def opened(fs: MemoryFileSystem) -> Storage[StateMachine]:
    data, worker = directory(fs), InlineWorker()
    try:
        return await open_storage(
            fs,
            data,
            load_state,
            log_worker=worker,
            snapshot_worker=worker,
            segment_bytes=2048,
        )
    finally:
        data.close()


async def take(storage: Storage[StateMachine], index: int) -> None:
    await taken(storage.snapshots, at(index), blocks_at(index))
    if storage.snapshots.oldest is not None:
        await storage.log.release(storage.snapshots.oldest.last.index)


async def with_own_snapshots(fs: MemoryFileSystem) -> Storage[StateMachine]:
    """Create 60 entries with snapshots at 20 and 40, and the log from the older one."""
    storage = await opened(fs)
    for index in range(1, 61):
        await storage.log.append(state(1, "n", index), [entry(index, data=b"d" * 200)])
        if index in {20, 40}:
            await take(storage, index)
    return storage


class Bench:
    """A collector whose node has applied 60 entries and follows ``OTHER``."""

    def __init__(self, storage: Storage[StateMachine]) -> None:
        self.store = storage.snapshots
        self.clock = FakeClock()
        self.peers = RecordingPeers()
        self.registry = CollectorRegistry()
        self.installed: list[tuple[Snapshot, list[Snapshot]]] = []  # With the snapshots kept then.
        self.core = Core(
            core_options(OPTIONS),
            Membership((SELF, OTHER, THIRD)),
            lambda low, _: low,
            HardState(Term(1), None, Index(60)),
            [entry(index) for index in range(1, 61)],
        )
        context = node_context(
            registry=self.registry,
            core=self.core,
            machine=machine_at(60),
            log=storage.log,
            snapshots=self.store,
            peers=self.peers,
            clock=self.clock,
        )
        self.collector = SnapshotReceiver(context, install=self._install, state_lock=StateLock())

    def _install(self, snapshot: Snapshot, _machine: StateMachine) -> Future[None]:
        self.installed.append((snapshot, list(self.store.kept)))
        return done(None)

    @property
    def failures(self) -> float:
        return self.registry.get_sample_value("kvorum_snapshot_failures_total") or 0.0

    async def send(self, snapshot: Snapshot, content: bytes) -> list[int]:
        """Send the chunks that the receiver asks for, and return the offsets in its responses."""
        offset, responses = 0, []
        while True:
            data = content[offset : offset + SNAPSHOT_CHUNK_BYTES]
            await self.collector._store_chunk(
                InstallSnapshot(
                    to=SELF, sender=OTHER, term=Term(1), snapshot=snapshot, offset=offset, data=data
                )
            )
            reported = [
                one.offset for one in self.peers.take() if isinstance(one, InstallSnapshotResponse)
            ]
            responses += reported
            if not reported or reported[-1] in {0, len(content)}:
                return responses
            offset = reported[-1]


async def test_an_unreadable_snapshot_replaces_no_local_one() -> None:
    """Two of them would leave no snapshot to restart from."""
    fs = MemoryFileSystem()
    storage = await with_own_snapshots(fs)
    own = list(storage.snapshots.kept)
    bench = Bench(storage)
    for snapshot, content in UNREADABLE:
        assert await bench.send(snapshot, content) == [len(content)]
        bench.clock.advance(RETRY_S)
    assert (bench.installed, bench.failures) == ([], 2)
    assert list(storage.snapshots.kept) == own
    await take(storage, 60)
    assert [one.last.index for one in storage.snapshots.kept] == [40, 60], (
        "local snapshots continue"
    )
    await storage.close()
    again = await opened(fs)
    assert again.snapshot is not None
    assert (again.snapshot.last, again.warnings) == (at(60), [])
    await again.close()


@pytest.mark.parametrize(
    ("leader_level", "advice"),
    [(NEWEST_LEVEL + 1, "upgrade this node"), (NEWEST_LEVEL, "leader's memory may be damaged")],
)
async def test_an_unreadable_snapshot_is_logged_and_sent_once(
    caplog: pytest.LogCaptureFixture, leader_level: int, advice: str
) -> None:
    [(snapshot, content), _] = UNREADABLE
    bench = Bench(await with_own_snapshots(MemoryFileSystem()))
    bench.peers.levels[OTHER] = leader_level
    with caplog.at_level(logging.ERROR, "kvorum.node"):
        for _ in range(5):
            assert await bench.send(snapshot, content) == [len(content)], "no bytes are missing"
            bench.clock.advance(RETRY_S)
    [record] = [record for record in caplog.records if record.name == "kvorum.node"]
    assert "cannot be loaded" in record.message
    assert advice in record.message
    assert f"format level {NEWEST_LEVEL + 1}: this release knows" in str(vars(record)["why"])
    assert (bench.failures, bench.installed) == (1, [])


async def test_an_unreadable_snapshot_delays_the_next_transfer() -> None:
    """A busy leader takes a snapshot every few seconds, and each may be large."""
    bench = Bench(await with_own_snapshots(MemoryFileSystem()))
    await bench.send(*UNREADABLE[0])
    assert await bench.send(*READABLE) == []
    assert bench.installed == []
    bench.clock.advance(RETRY_S)
    await bench.send(*READABLE)
    assert [snapshot for snapshot, _ in bench.installed] == [READABLE[0]]


async def test_the_next_release_finds_what_was_sent_to_this_one() -> None:
    """It need not be sent again after the upgrade."""
    fs = MemoryFileSystem()
    storage = await with_own_snapshots(fs)
    await Bench(storage).send(*UNREADABLE[0])
    await storage.close()
    again = await opened(fs)
    snapshot, content = UNREADABLE[0]
    assert await again.snapshots.received(snapshot) == len(content)
    await again.close()


async def test_a_snapshot_is_durable_before_it_is_installed() -> None:
    """The log will start after it, so it must be durable first."""
    bench = Bench(await with_own_snapshots(MemoryFileSystem()))
    await bench.send(*READABLE)
    [(snapshot, kept)] = bench.installed
    assert snapshot == READABLE[0]
    assert [one.last.index for one in kept] == [40, 250]
    assert bench.failures == 0


async def test_a_snapshot_overtaken_by_the_log_is_dropped() -> None:
    fs = MemoryFileSystem()
    storage = await with_own_snapshots(fs)
    own = snaps(fs)
    bench = Bench(storage)
    snapshot, content = READABLE
    missed = tuple(entry(index) for index in range(61, 252))
    bench.core.step(
        AppendEntries(
            to=SELF,
            sender=OTHER,
            term=Term(1),
            prev=EntryId(Term(1), Index(60)),
            entries=missed,
            commit=Index(251),
            round=0,
        )
    )
    await bench.send(snapshot, content)
    assert (bench.installed, snaps(fs)) == ([], own)


async def test_a_snapshot_overtaken_by_a_local_one_is_not_installed(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The local one completes while the received one's format level is being recorded."""
    storage = await with_own_snapshots(MemoryFileSystem())
    bench = Bench(storage)

    def use_level(_level: int) -> Future[None]:
        return asyncio.ensure_future(take(storage, 251))

    monkeypatch.setattr(storage.log, "use_level", use_level)
    assert await bench.send(*READABLE) == []
    assert bench.installed == []
    assert [one.last.index for one in bench.store.kept] == [40, 251]


async def test_a_snapshot_damaged_after_verification_is_fetched_again() -> None:
    fs = MemoryFileSystem()
    bench = Bench(await with_own_snapshots(fs))
    snapshot, content = READABLE
    opens: list[Path] = []

    def rot(operation: str, path: Path) -> None:
        if operation == "open" and path.suffix == ".part":
            opens.append(path)
            if len(opens) == 2:  # it was verified, and is loaded
                fs.replace(path, flipped(content, len(content) // 2))

    fs.fault = rot
    assert await bench.send(snapshot, content) == [0]
    assert (bench.installed, bench.failures) == ([], 1)
    await bench.send(snapshot, content)
    assert [snapshot for snapshot, _ in bench.installed] == [snapshot]


async def test_a_snapshot_is_installed_after_a_failed_rename() -> None:
    fs = MemoryFileSystem()
    bench = Bench(await with_own_snapshots(fs))

    def fail(operation: str, path: Path) -> None:
        if operation == "rename":
            raise OSError(errno.EIO, "EIO", str(path))

    fs.fault = fail
    assert await bench.send(*READABLE) == []
    assert (bench.installed, bench.failures) == ([], 1)
    fs.fault = no_fault
    await bench.send(*READABLE)
    assert [snapshot for snapshot, _ in bench.installed] == [READABLE[0]]


async def test_a_full_disk_is_always_counted_but_rarely_logged(
    caplog: pytest.LogCaptureFixture,
) -> None:
    """The leader retries several times a second."""
    fs = MemoryFileSystem()
    bench = Bench(await with_own_snapshots(fs))

    def fail(operation: str, path: Path) -> None:
        if operation == "write":
            raise OSError(errno.ENOSPC, "No space left on device", str(path))

    fs.fault = fail
    with caplog.at_level(logging.ERROR, "kvorum.node"):
        for _ in range(10):
            assert await bench.send(*READABLE) == []
            bench.clock.advance(RETRY_S / 8)
    assert bench.failures == 10
    reported = [record for record in caplog.records if record.name == "kvorum.node"]
    assert len(reported) == 2
    fs.fault = no_fault
    await bench.send(*READABLE)
    assert [snapshot for snapshot, _ in bench.installed] == [READABLE[0]]


# --- Sender -----------------------------------------------------------------------------------

CONTENT = b"abc"
SNAPSHOT = Snapshot(eid(1, 9), Membership((SELF, OTHER)), len(CONTENT), 7)


def sender_of(store: MemorySnapshots, peers: RecordingPeers, **changes: int) -> SnapshotSender:
    options = replace(OPTIONS, **changes)
    context = node_context(options, core=make_leader(), snapshots=store, peers=peers)
    return SnapshotSender(context, request_snapshot=lambda _: None)


class CheckedDuringATick(MemorySnapshots):
    """A store that ticks the sender while a snapshot is being verified."""

    sender: SnapshotSender

    def check(self, snapshot: Snapshot) -> Future[None]:
        self.sender.tick()
        return done(None)

    def read(self, snapshot: Snapshot, offset: int, size_bytes: int) -> Future[bytes]:
        return done(CONTENT[offset : offset + size_bytes])

    def release_snapshot(self, snapshot: Snapshot) -> None:
        pass


class CheckedOnAFullDisk(CheckedDuringATick):
    """A store in which the log reclaims space during the first verification."""

    is_full = True

    def check(self, snapshot: Snapshot) -> Future[None]:
        if self.is_full:
            self.is_full = False
            return failed(OSError(errno.ENOSPC, "the remaining disk space is needed for the log"))
        return done(None)


class InAnUnreadableDirectory(CheckedDuringATick):
    def check(self, snapshot: Snapshot) -> Future[None]:
        return failed(OSError(errno.EACCES, "Permission denied"))

    mark_corrupt = check


async def test_an_unreadable_directory_does_not_stop_the_sender(
    caplog: pytest.LogCaptureFixture,
) -> None:
    peers = RecordingPeers()
    sender = sender_of(InAnUnreadableDirectory(), peers)
    await sender._send(ChunkWanted(OTHER, Term(1), SNAPSHOT, 0))
    assert not peers.sent
    assert "cannot discard an unreadable snapshot" in caplog.text


async def test_a_snapshot_whose_check_hit_a_full_disk_is_sent_later() -> None:
    store, peers = CheckedOnAFullDisk(), RecordingPeers()
    sender = sender_of(store, peers)
    chunk = ChunkWanted(OTHER, Term(1), SNAPSHOT, 0)
    await sender._send(chunk)
    assert not peers.sent
    await sender._send(chunk)
    assert len(peers.sent) == 1


async def test_a_chunk_is_not_sent_once_its_leader_has_stepped_down() -> None:
    """A follower's link to an empty node opens at once, and the chunk would give it a term."""
    store, peers = CheckedDuringATick(), RecordingPeers()
    sender = store.sender = sender_of(store, peers)
    sender._core.set_eligible(False)
    await sender._send(ChunkWanted(OTHER, Term(1), SNAPSHOT, 0))
    assert not peers.sent


async def test_a_chunk_is_as_large_as_the_core_wants() -> None:
    store, peers = CheckedDuringATick(), RecordingPeers()
    sender = store.sender = sender_of(store, peers, snapshot_chunk_bytes=1)
    await sender._send(ChunkWanted(OTHER, Term(1), SNAPSHOT, 0, parts=2))
    [chunk] = peers.sent
    assert isinstance(chunk, InstallSnapshot)
    assert chunk.data == b"ab"


async def test_the_sender_survives_a_follower_leaving_during_verification() -> None:
    """The follower restarted the transfer, and was then removed or finished."""
    store, peers = CheckedDuringATick(), RecordingPeers()
    sender = store.sender = sender_of(store, peers)
    chunk = ChunkWanted(OTHER, Term(1), SNAPSHOT, 0)
    await sender._send(chunk)
    await sender._send(chunk)
    assert len(peers.sent) == 2


# --- Pacing -----------------------------------------------------------------------------------


class Machine:
    """A fake with configurable times for making a block, writing it, and other work."""

    def __init__(self, block_s: float, write_s: float, others_s: float) -> None:
        self._block_s = block_s
        self._write_s = write_s
        self._others_s = others_s
        self._worked_s = 0.0
        self.written: list[tuple[bytes, float]] = []

    def monotonic_s(self) -> float:
        return asyncio.get_running_loop().time() + self._worked_s

    def blocks(self) -> Iterator[bytes]:
        for block in (b"1", b"2", b"3"):
            self._worked_s += self._block_s
            yield block

    def write(self, block: bytes) -> Future[None]:
        loop = asyncio.get_running_loop()
        self.written.append((block, loop.time()))
        done: Future[None] = loop.create_future()
        loop.call_later(self._write_s, self._written, done)
        return done

    def _written(self, done: Future[None]) -> None:
        done.set_result(None)
        asyncio.get_running_loop().call_soon(self._work_for_others)

    def _work_for_others(self) -> None:
        self._worked_s += self._others_s

    def finish(self) -> Future[Snapshot]:
        raise NotImplementedError

    def abort(self) -> Future[None]:
        raise NotImplementedError


async def test_a_snapshot_uses_a_small_share_of_a_busy_loop() -> None:
    machine = Machine(block_s=0.001, write_s=0.002, others_s=0.001)
    await write_paced(machine.blocks(), machine, machine)
    blocks, times_s = zip(*machine.written, strict=True)
    assert blocks == (b"1", b"2", b"3")
    between_s = [later - former for former, later in pairwise(times_s)]
    assert between_s == [pytest.approx(0.001 * (SHARE - 1) - 0.001)] * 2


async def test_a_snapshot_does_not_pause_on_an_idle_loop() -> None:
    machine = Machine(block_s=0.001, write_s=0.002, others_s=IDLE_S / 2)
    await write_paced(machine.blocks(), machine, machine)
    times_s = [at_s for _, at_s in machine.written]
    assert [later - former for former, later in pairwise(times_s)] == [pytest.approx(0.002)] * 2


async def test_disk_time_counts_as_a_pause() -> None:
    machine = Machine(block_s=0.001, write_s=0.125, others_s=0.001)
    await write_paced(machine.blocks(), machine, machine)
    (_, first_s), *others = machine.written
    assert [at_s - first_s for _, at_s in others] == [0.125, 0.25]


# --- Backup -----------------------------------------------------------------------------------


@asynccontextmanager
async def serving(bench: DriverBench) -> AsyncIterator[Backups]:
    """Run the node's backup task for the duration of the block."""
    backups = bench.member.driver.backups
    task = asyncio.create_task(backups.run())
    yield backups
    task.cancel()
    await asyncio.wait([task])


async def test_concurrent_backups_share_one_file() -> None:
    async with DriverBench() as bench, serving(bench) as backups:
        await bench.lead()
        store = bench.snapshots
        one, two = await asyncio.gather(backups.open(), backups.open())
        assert list(store.readers.values()) == [1]
        one.close()
        one.close()
        assert list(store.readers.values()) == [1]
        assert len(await two.read(0, two.size_bytes)) == two.size_bytes
        two.close()
        assert store.readers == {}
        assert store.newest is None, "the node keeps none of it"


async def test_a_cancelled_backup_leaves_no_file_open() -> None:
    async with DriverBench() as bench, serving(bench) as backups:
        await bench.lead()
        given = False
        for turns in range(12):  # Before, during and exactly at completion.
            asking = asyncio.create_task(backups.open())
            for _ in range(turns):
                await asyncio.sleep(0)
            asking.cancel()
            await asyncio.wait([asking])
            given = not asking.cancelled()
            if given:
                asking.result().close()
            await settle()
            assert bench.snapshots.readers == {}
        assert given, "the last one had it"


async def test_a_backup_fails_only_without_both_disk_and_memory() -> None:
    async with DriverBench() as bench, serving(bench) as backups:
        await bench.lead()
        bench.snapshots.error = OSError("no space left")
        (await backups.open()).close()
        bench.snapshots.memory_error = OSError(12, "too little")
        with pytest.raises(Rejected, match=r"its disk: no space left; .* memory: too little"):
            await backups.open()
        bench.snapshots.error = None
        (await backups.open()).close()


async def test_backups_fail_when_the_node_stops(leader: DriverBench) -> None:
    backups = leader.member.driver.backups
    making = asyncio.create_task(backups.run())
    async with leader.member.driver.state_lock:
        one = asyncio.create_task(backups.open())
        await settle()
        making.cancel()
        await asyncio.wait([making])
    for asked in (one, backups.open()):
        with pytest.raises(Rejected, match="stopping"):
            async with asyncio.timeout(1):
                await asked
