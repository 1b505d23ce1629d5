"""On a full disk, the log takes space from snapshots that the node does not need."""

import asyncio
import errno
import os
from collections.abc import AsyncIterator, Sequence
from pathlib import Path

import pytest

from kvorum.node.ports import SnapshotSink
from kvorum.raft.membership import Membership
from kvorum.raft.types import ORIGIN, Entry, EntryId, EntryKind, HardState, Index, NodeId, Term
from kvorum.storage import snapshot_store
from kvorum.storage import worker as worker_module
from kvorum.storage.fs import OsFile, OsFileSystem, write_file
from kvorum.storage.segment import RECORD_BYTES_MIN, RECORDS_OFFSET
from kvorum.storage.snapshot_store import Snapshots, open_snapshots
from kvorum.storage.wal import LogWriteError, UseLevel, Wal, create_log, ignore, open_log
from kvorum.storage.worker import SpaceReclaimer, ThreadWorker
from tests.support.storage.inline_worker import InlineWorker
from tests.support.storage.snaps import (
    CLUSTER,
    MEMBERSHIP,
    SNAPSHOTS,
    THEIRS,
    a_snapshot,
    at,
    new_fs,
    opened,
    taken,
    written,
)

type Workers = tuple[ThreadWorker, ThreadWorker]
KIB = 1 << 10
ROOM = 600 * KIB
SEGMENT = 100 * KIB
LARGE = a_snapshot(1000, [bytes(100 * KIB)] * 4)


class SmallDisk(OsFileSystem):
    """A file system that fails writes once its files exceed ``ROOM`` bytes in total."""

    def __init__(self, directory: Path, number: int = errno.ENOSPC) -> None:
        self.directory = directory
        self._number = number

    def take(self, more: int) -> None:
        used = sum(path.stat().st_size for path in self.directory.rglob("*") if path.is_file())
        if used + more > ROOM:
            raise OSError(self._number, os.strerror(self._number))

    def create(self, path: Path) -> OsFile:
        self.take(1)
        return _SmallFile(self, super().create(path))


class _SmallFile(OsFile):
    def __init__(self, disk: SmallDisk, file: OsFile) -> None:
        super().__init__(file._descriptor, file._path)
        self._disk = disk

    def write(self, buffers: Sequence[bytes], offset: int) -> None:
        self._disk.take(sum(map(len, buffers)))
        super().write(buffers, offset)

    def allocate(self, size_bytes: int) -> None:
        self._disk.take(size_bytes)
        super().allocate(size_bytes)


@pytest.fixture
async def workers() -> AsyncIterator[Workers]:
    both = ThreadWorker("log"), ThreadWorker("snapshots")
    yield both
    for worker in both:
        await worker.close()


async def test_an_unfinished_snapshot_is_deleted_when_the_log_needs_space(
    tmp_path: Path, workers: Workers
) -> None:
    disk, files = SmallDisk(tmp_path), SpaceReclaimer()
    (tmp_path / "wal").mkdir()
    create_log(disk, tmp_path / "wal", segment_bytes=SEGMENT)
    log, _ = open_log(
        disk, tmp_path / "wal", workers[0], segment_bytes=SEGMENT, free_space=files.reclaim
    )
    snapshots = open_snapshots(disk, tmp_path / "snapshots", workers[1], "c", reclaimer=files)
    sink = snapshots.create(EntryId(Term(1), Index(1)), Membership((NodeId("a:1"),)))
    await sink.write(bytes(400 * KIB))
    stopped = asyncio.create_task(_write_until_refused(sink))
    await _fill(log, range(1, 40))
    error = await stopped
    assert (error.errno, error.strerror) == (
        errno.ENOSPC,
        "the remaining disk space is needed for the log",
    )
    with pytest.raises(LogWriteError, match="No space left"):  # there is nothing more to remove
        await _fill(log, range(40, 100))
    await snapshots.close()


async def test_a_partly_received_snapshot_is_deleted_when_the_log_needs_space(
    tmp_path: Path, workers: Workers
) -> None:
    """The log has caught up without the snapshot, so the rest will never be sent."""
    snapshot, content = LARGE
    log, snapshots = _opened(tmp_path, workers)
    await snapshots.receive(snapshot, 0, content[: 300 * KIB])
    await _fill(log, range(1, 40))
    assert await snapshots.received(snapshot) == 0
    await log.close()
    await snapshots.close()


async def test_a_snapshot_being_loaded_is_deleted_when_the_log_needs_space(
    tmp_path: Path, workers: Workers, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(snapshot_store, "AHEAD_BYTES", 1)
    snapshot, content = LARGE
    log, snapshots = _opened(tmp_path, workers)
    await snapshots.receive(snapshot, 0, content)
    await snapshots.complete(snapshot)
    blocks = snapshots.load(snapshot)
    await anext(blocks)
    filled = asyncio.create_task(_fill(log, range(1, 40)))
    while await snapshots.received(snapshot):  # noqa: ASYNC110 - no event signals the removal
        await asyncio.sleep(0)
    with pytest.raises(OSError, match="needed for the log"):
        _ = [block async for block in blocks]
    await filled
    assert not await snapshots.adopt(snapshot)
    await log.close()
    await snapshots.close()


async def test_resetting_the_log_reclaims_the_space_of_a_partial_snapshot(
    tmp_path: Path, workers: Workers
) -> None:
    """Writing the new base needs a segment during start-up, before any other task runs."""
    snapshot, content = LARGE
    log, snapshots = _opened(tmp_path, workers, segment_bytes=RECORDS_OFFSET + RECORD_BYTES_MIN)
    await snapshots.receive(snapshot, 0, content[: 350 * KIB])
    await _fill(log, range(1, 20))  # each record has a segment that is full
    await log.close()
    await snapshots.close()
    log, snapshots = _opened(tmp_path, workers, base=EntryId(Term(1), Index(50)))
    assert await snapshots.received(snapshot) == 0
    await log.close()
    await snapshots.close()


async def test_a_download_is_deleted_when_the_log_needs_space(
    tmp_path: Path, workers: Workers
) -> None:
    """The file is already unlinked, and a client may take hours to read it."""
    log, snapshots = _opened(tmp_path, workers)
    kept = await written(snapshots.create(at(1), MEMBERSHIP))
    await snapshots.check(kept)
    copy = await written(snapshots.create(at(2), MEMBERSHIP, keep=False))
    with pytest.raises(LogWriteError, match="No space left"):
        await _fill(log, range(1, 100))
    with pytest.raises(FileNotFoundError):
        await snapshots.read(copy, 0, 1)
    assert await snapshots.read(kept, 0, 1)
    snapshots.release_snapshot(copy)
    await snapshots.close()


async def test_a_partly_received_snapshot_is_deleted_to_record_a_format_level(
    tmp_path: Path, workers: Workers
) -> None:
    """The format level is recorded in the data directory before the log uses it."""

    def use_level(level: int) -> None:
        write_file(SmallDisk(tmp_path), tmp_path / "level", b"%d" % level)

    snapshot, content = LARGE
    log, snapshots = _opened(tmp_path, workers, use_level=use_level)
    await snapshots.receive(snapshot, 0, content[: 300 * KIB])
    (tmp_path / "filling").write_bytes(bytes(ROOM - 300 * KIB - SEGMENT))
    await log.use_level(7)
    assert (tmp_path / "level").read_bytes() == b"7"
    assert await snapshots.received(snapshot) == 0
    await log.close()
    await snapshots.close()


@pytest.mark.parametrize("number", [errno.ENOSPC, errno.EDQUOT])
async def test_space_freed_by_another_task_is_used(
    tmp_path: Path, workers: Workers, number: int
) -> None:
    """A snapshot that also hit the full disk may be deleted before the log asks for space."""
    disk, filling = SmallDisk(tmp_path, number), tmp_path / "filling"
    (tmp_path / "wal").mkdir()
    create_log(disk, tmp_path / "wal", segment_bytes=SEGMENT)
    log, _ = open_log(
        disk, tmp_path / "wal", workers[0], segment_bytes=SEGMENT, free_space=filling.unlink
    )
    filling.write_bytes(bytes(ROOM - 2 * SEGMENT))
    await _fill(log, range(1, 20))
    assert not filling.exists()


def _opened(
    path: Path,
    workers: Workers,
    *,
    segment_bytes: int = SEGMENT,
    base: EntryId = ORIGIN,
    use_level: UseLevel = ignore,
) -> tuple[Wal, Snapshots]:
    """Open the log and the snapshot store on a small disk, as a starting node does."""
    disk, files, wal = SmallDisk(path), SpaceReclaimer(), path / "wal"
    snapshots = open_snapshots(disk, path / "snapshots", workers[1], CLUSTER, reclaimer=files)
    if not wal.exists():
        wal.mkdir()
        create_log(disk, wal, segment_bytes=segment_bytes)
    log, _ = open_log(
        disk,
        wal,
        workers[0],
        base=base,
        segment_bytes=segment_bytes,
        use_level=use_level,
        free_space=files.reclaim,
    )
    return log, snapshots


async def _fill(log: Wal, indexes: range) -> None:
    for index in indexes:
        entry = Entry(Term(1), Index(index), EntryKind.COMMANDS, b"x" * 10 * KIB)
        await log.append(HardState(Term(1), None, Index(0)), [entry])


async def _write_until_refused(sink: SnapshotSink) -> OSError:
    """Write until the sink fails, then abort it as a real caller would and return the error."""
    while True:
        try:
            await sink.write(b"x")
            await asyncio.sleep(0)
        except OSError as error:
            await sink.abort()
            return error


async def test_no_snapshot_is_read_to_its_end_while_the_log_waits(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """This applies to a leader that verifies one, and to a follower that resumes receiving."""
    monkeypatch.setattr(worker_module, "RECLAIM_TIMEOUT_S", 0.01)
    snapshot, content = THEIRS
    store = opened(fs := new_fs())
    kept = await taken(store, at(1))
    await store.receive(snapshot, 0, content[:1500])
    files = SpaceReclaimer()
    files.acquire()
    assert not files.reclaim()
    store = open_snapshots(fs, SNAPSHOTS, InlineWorker(), CLUSTER, reclaimer=files)
    with pytest.raises(OSError, match="needed for the log"):
        await store.check(kept)
    with pytest.raises(OSError, match="needed for the log"):
        await store.received(snapshot)
    files.release()
    await store.check(kept)
    assert await store.received(snapshot)


def test_reclaiming_space_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(worker_module, "RECLAIM_TIMEOUT_S", 0.01)
    files = SpaceReclaimer()
    assert not files.reclaim()
    files.acquire()
    assert not files.reclaim()
    with pytest.raises(OSError, match="needed for the log"):
        files.check()
    files.release()
    files.check()
