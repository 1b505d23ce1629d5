"""The write-ahead log: order, segments, failures, its thread."""

import asyncio
import contextlib
import errno
import os
from collections.abc import AsyncIterator, Sequence
from itertools import pairwise
from pathlib import Path
from random import Random

import pytest

from kvorum.raft.types import EntryId, Index, Term
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.recovery import recover
from kvorum.storage.wal import LogWriteError, Wal, continue_log, create_log, open_log
from kvorum.storage.worker import Worker
from tests.simulator.memory_fs import MemoryFileSystem
from tests.support.storage.logs import (
    FIRST,
    SEGMENT_BYTES,
    WAL,
    cut_after,
    entry,
    new_log,
    segments,
    state,
)
from tests.support.storage.snaps import at, fails_with

type Operations = list[tuple[str, str]]


def recorded(fs: MemoryFileSystem) -> Operations:
    operations: Operations = []
    fs.fault = lambda operation, path: operations.append((operation, path.name))
    return operations


def opened(fs: MemoryFileSystem, worker: Worker) -> Wal:
    return open_log(fs, WAL, worker, segment_bytes=SEGMENT_BYTES)[0]


@pytest.fixture
def fs() -> MemoryFileSystem:
    return new_log()


@pytest.fixture
async def wal(fs: MemoryFileSystem, worker: Worker) -> AsyncIterator[Wal]:
    log = opened(fs, worker)
    yield log
    await log.close()


async def test_acknowledged_entries_survive_reopening(worker: Worker, wal_path: Path) -> None:
    fs = OsFileSystem()
    wal, recovered = open_log(fs, wal_path, worker, segment_bytes=4096)
    assert recovered.entries == []
    for index in range(1, 101):
        await wal.append(state(2, "n", index // 3), [entry(index, term=2)])
    await wal.close()
    assert len(fs.names(wal_path)) > 2
    wal, recovered = open_log(fs, wal_path, worker, segment_bytes=4096)
    assert recovered.entries == [entry(index, term=2) for index in range(1, 101)]
    assert recovered.hard_state == state(2, "n", 33)
    assert recovered.warnings == []
    await wal.append(None, [entry(50, term=3)])
    await wal.close()
    assert [e.term for e in recover(fs, wal_path).entries] == [2] * 49 + [3]


async def test_one_write_and_one_sync_a_batch(fs: MemoryFileSystem, wal: Wal) -> None:
    operations = recorded(fs)
    await wal.append(state(1, "n"), [entry(1), entry(2), entry(3)])
    assert operations == [("write", FIRST.name), ("sync", FIRST.name)]


async def test_new_segment_is_durable_before_it_is_used(fs: MemoryFileSystem, wal: Wal) -> None:
    operations = recorded(fs)
    await wal.append(None, [entry(1, data=b"x" * 1000)])
    operations.clear()
    await wal.append(None, [entry(2, data=b"x" * 1000)])
    new = "0000000000000002.wal"
    assert operations == [
        ("create", new + ".tmp"),
        ("allocate", new + ".tmp"),
        ("write", new + ".tmp"),
        ("sync", new + ".tmp"),
        ("sync", new + ".tmp"),
        ("rename", new + ".tmp"),
        ("sync_directory", WAL.name),
        ("write", FIRST.name),
        ("sync", FIRST.name),
        ("write", new),
        ("sync", new),
    ]


def test_zeros_go_ahead_of_small_records(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Syncing a block that was already written is cheaper."""
    fs = OsFileSystem()
    ends: list[int] = []
    create_log(fs, tmp_path, segment_bytes=1 << 20)
    writer = continue_log(fs, recover(fs, tmp_path), segment_bytes=1 << 20)
    write = writer._file.write_durably

    def write_durably(buffers: Sequence[bytes], offset: int) -> None:
        ends.append(offset + sum(map(len, buffers)))
        write(buffers, offset)

    monkeypatch.setattr(writer._file, "write_durably", write_durably)
    entries = [entry(number, data=b"x" * 5000) for number in range(1, 300)]
    for one in entries:
        writer.write(writer.frame(None, [one]))
    writer.close()
    assert len(set(ends)) == len(ends)
    assert sum(after - before > 100_000 for before, after in pairwise(ends)) in range(5, 20)
    assert max(ends) <= 1 << 20
    recovered = recover(fs, tmp_path)
    assert (recovered.entries, recovered.warnings) == (entries, [])


async def test_record_over_the_segment_size_gets_a_larger_segment(
    fs: MemoryFileSystem, wal: Wal
) -> None:
    entries = [entry(1), entry(2, data=b"x" * 10_000), entry(3)]
    for one in entries:
        await wal.append(None, [one])
    await wal.close()
    assert [len(fs.read(path)) > 10_000 for path in segments(fs)] == [False, True, False]
    assert recover(fs, WAL).entries == entries


async def test_empty_segment_that_is_too_small_is_replaced(fs: MemoryFileSystem, wal: Wal) -> None:
    entries = [entry(1, data=b"x" * 10_000), entry(2)]
    for one in entries:
        await wal.append(None, [one])
    await wal.close()
    assert [len(fs.read(path)) > 10_000 for path in segments(fs)] == [True, False]
    assert recover(fs, WAL).entries == entries


async def test_appends_keep_their_order_without_waiting(fs: MemoryFileSystem, wal: Wal) -> None:
    await asyncio.gather(*(wal.append(None, [entry(i)]) for i in range(1, 50)))
    await wal.close()
    assert recover(fs, WAL).entries == [entry(i) for i in range(1, 50)]


async def test_nothing_to_write_is_done_at_once(wal: Wal) -> None:
    assert wal.append(None, ()).done()


@pytest.mark.parametrize("number", [errno.ENOSPC, errno.EIO])
@pytest.mark.parametrize("operation", ["write", "sync"])
async def test_a_failure_is_final_and_names_the_file(
    fs: MemoryFileSystem, wal: Wal, number: int, operation: str
) -> None:
    await wal.append(None, [entry(1)])
    fs.fault = fails_with(number, operation)
    with pytest.raises(LogWriteError, match=rf"{FIRST}.*{errno.errorcode[number]}") as caught:
        await wal.append(None, [entry(2)])
    assert isinstance(caught.value.__cause__, OSError)
    operations = recorded(fs)
    with pytest.raises(LogWriteError):
        await wal.append(state(1), [entry(2)])
    await wal.close()
    assert operations == []


@pytest.mark.parametrize("seed", range(8))
async def test_log_reopens_after_a_failed_sync_left_blocks_unreadable(
    worker: Worker, seed: int
) -> None:
    fs, random = new_log(segment_bytes=1 << 20), Random(seed)
    wal = opened(fs, worker)
    acknowledged = entry(1, data=b"a" * 100_000)
    await wal.append(None, [acknowledged])
    fs.fault, fs.half_done = fails_with(errno.ENOSPC, "sync"), lambda: random.random() < 0.5
    with pytest.raises(LogWriteError):
        await wal.append(None, [entry(2, data=b"b" * 20_000)])
    await wal.close()

    fs = fs.after_exit()
    wal, recovered = open_log(fs, WAL, worker)
    assert recovered.entries == [acknowledged]
    assert "that a failed write had left unreadable" in recovered.warnings[-1]
    await wal.append(None, [entry(2)])
    await wal.close()
    for restarted in (fs.after_exit(), fs.after_crash(lambda: False)):
        again = recover(restarted, WAL)
        assert (again.entries, again.warnings) == ([acknowledged, entry(2)], [])


async def test_a_failure_fails_what_was_queued_behind_it(fs: MemoryFileSystem, wal: Wal) -> None:
    fs.fault = fails_with(errno.EIO, "write")
    results = await asyncio.gather(
        *(wal.append(None, [entry(i)]) for i in (1, 2, 3)), return_exceptions=True
    )
    assert [type(result) for result in results] == [LogWriteError] * 3


@pytest.mark.parametrize("operation", ["create", "allocate", "rename", "sync_directory"])
async def test_a_full_disk_at_a_new_segment_keeps_earlier_entries(
    fs: MemoryFileSystem, wal: Wal, operation: str
) -> None:
    kept = entry(1, data=b"x" * 1000)
    await wal.append(None, [kept])
    fs.fault = fails_with(errno.ENOSPC, operation)
    with pytest.raises(LogWriteError, match=r"0000000000000002.wal.*ENOSPC"):
        await wal.append(None, [entry(2, data=b"x" * 1000)])
    await wal.close()
    fs.fault = lambda _operation, _path: None
    assert recover(fs, WAL).entries == [kept]


async def test_a_cancelled_append_still_happens(fs: MemoryFileSystem, wal: Wal) -> None:
    assert wal.append(None, [entry(1)]).cancel()
    await wal.append(None, [entry(2)])
    await wal.close()
    assert recover(fs, WAL).entries == [entry(1), entry(2)]


async def test_close_finishes_queued_writes_and_rejects_new_ones(
    fs: MemoryFileSystem, wal: Wal
) -> None:
    queued = wal.append(None, [entry(1)])
    await asyncio.gather(wal.close(), wal.close())
    assert queued.done()
    assert recover(fs, WAL).entries == [entry(1)]
    with pytest.raises(LogWriteError, match="closed"):
        await wal.append(None, [entry(1)])
    with pytest.raises(LogWriteError, match="closed"):
        await wal.release(Index(1))


async def test_observer_sees_each_sync_before_the_append_completes(worker: Worker) -> None:
    seen: list[tuple[float, int, int]] = []
    wal, _ = open_log(new_log(), WAL, worker, observe=lambda *sync: seen.append(sync))
    await wal.append(None, [entry(1)])
    [(seconds, size, entries)] = seen
    assert seconds >= 0
    assert (size % 32, entries) == (0, 1)
    await wal.close()


async def test_a_batch_that_cannot_be_encoded_changes_nothing(
    fs: MemoryFileSystem, wal: Wal
) -> None:
    with pytest.raises(ValueError, match="found entry 3"):
        await wal.append(None, [entry(1), entry(3)])
    await wal.append(None, [entry(1)])
    await wal.close()
    assert recover(fs, WAL).entries == [entry(1)]


# --- release -------------------------------------------------------------------------------


async def filled(fs: MemoryFileSystem, worker: Worker, until: int) -> Wal:
    wal = opened(fs, worker)
    for index in range(1, until + 1):
        await wal.append(state(1, "n", index), [entry(index, data=b"d" * 300)])
    return wal


def first_entry_of(fs: MemoryFileSystem, path: Path) -> int:
    """Return a segment's first index, which is its record number with one entry per record."""
    return int(path.stem, 16)


async def test_segment_removals_are_synced_one_at_a_time(worker: Worker) -> None:
    """Each removal is synced before the next, so that a crash cannot leave a gap."""
    fs = new_log()
    wal = await filled(fs, worker, 12)
    names = [path.name for path in segments(fs)]
    second = first_entry_of(fs, segments(fs)[1])
    operations = recorded(fs)
    await wal.release(Index(second - 2))
    assert operations == [], "the last entry of the first segment is still needed"
    await wal.release(Index(12))
    assert operations == [
        step for name in names[:-1] for step in (("remove", name), ("sync_directory", WAL.name))
    ]
    await wal.close()
    assert [path.name for path in segments(fs)] == names[-1:], "the one in use stays"


async def test_entries_after_the_released_index_are_kept(worker: Worker) -> None:
    fs = new_log()
    wal = await filled(fs, worker, 12)
    await wal.release(Index(7))
    await wal.append(state(1, "n", 13), [entry(13, data=b"d" * 300)])
    await wal.close()
    found = recover(fs, WAL, at(7))
    assert [one.index for one in found.entries] == list(range(8, 14))
    assert found.warnings == []
    wal, recovered = open_log(fs, WAL, worker, base=at(7), segment_bytes=SEGMENT_BYTES)
    before = len(segments(fs))
    await wal.release(Index(10))
    assert len(segments(fs)) < before, "what is in which segment is known after a restart, too"
    assert [one.index for one in recovered.entries] == list(range(8, 14))
    await wal.close()


async def test_a_segment_with_the_only_hard_state_stays(fs: MemoryFileSystem, wal: Wal) -> None:
    await wal.append(state(3, "n", 0), [entry(1, data=b"d" * 900)])
    for index in range(2, 9):
        await wal.append(None, [entry(index, data=b"d" * 900)])
    await wal.release(Index(8))
    assert segments(fs)[0] == FIRST
    await wal.append(state(3, "n", 8), ())
    await wal.release(Index(8))
    assert len(segments(fs)) == 1
    await wal.close()
    assert recover(fs, WAL, at(8)).hard_state == state(3, "n", 8)


async def test_entries_discarded_by_a_base_can_be_released(worker: Worker) -> None:
    fs = new_log()
    wal = await filled(fs, worker, 12)
    await wal.append(state(5, None, 9), [entry(10, term=5)], at(9, term=4))
    await wal.release(Index(9))
    assert len(segments(fs)) == 1, "entries up to 12 were there, but void"
    await wal.close()
    found = recover(fs, WAL, at(9, term=4))
    assert found.entries == [entry(10, term=5)]


async def test_a_base_must_be_followed_by_its_successor(worker: Worker) -> None:
    wal = opened(new_log(), worker)
    with pytest.raises(ValueError, match="entry 11 does not follow the base 9"):
        await wal.append(state(5), [entry(11)], at(9))
    await wal.close()


@pytest.mark.parametrize("operation", ["remove", "sync_directory"])
async def test_a_release_that_fails_is_final_too(worker: Worker, operation: str) -> None:
    fs = new_log()
    wal = await filled(fs, worker, 12)
    fs.fault = fails_with(errno.EIO, operation)
    with pytest.raises(LogWriteError, match="EIO"):
        await wal.release(Index(12))
    fs.fault = lambda _operation, _path: None
    with pytest.raises(LogWriteError):
        await wal.append(None, [entry(13)])
    await wal.close()
    recover(fs, WAL, at(12))


@pytest.mark.parametrize("seed", range(30))
async def test_a_crash_while_releasing_leaves_no_gap(worker: Worker, seed: int) -> None:
    fs = new_log()
    wal = await filled(fs, worker, 12)
    fs.fault = cut_after(seed % 9)
    with contextlib.suppress(LogWriteError):
        await wal.release(Index(12))
    random = Random(seed)
    survivor = fs.after_crash(lambda: random.random() < 0.5)
    assert recover(survivor, WAL, at(12)).hard_state == state(1, "n", 12)
    fs.fault = lambda _operation, _path: None
    await wal.close()


async def test_the_size_follows_the_segments(worker: Worker) -> None:
    fs = new_log()

    def on_disk() -> int:
        return sum(len(fs.read(path)) for path in segments(fs))

    wal = await filled(fs, worker, 12)
    assert len(segments(fs)) > 2
    assert wal.size_bytes == on_disk()
    await wal.append(state(1, "n", 12), [entry(13, data=b"d" * (3 * SEGMENT_BYTES))])
    assert wal.size_bytes == on_disk()
    await wal.release(Index(12))
    assert wal.size_bytes == on_disk()
    await wal.close()
    base = EntryId(Term(1), Index(12))
    again, _ = open_log(fs, WAL, worker, base=base, segment_bytes=SEGMENT_BYTES)
    assert again.size_bytes == on_disk()
    await again.close()


async def test_appends_do_not_wait_for_all_segments_that_go(fs: MemoryFileSystem, wal: Wal) -> None:
    for index in range(1, 9):
        await wal.append(state(1, "n"), [entry(index, data=b"x" * 1000)])
    assert len(segments(fs)) == 8
    operations = recorded(fs)
    released, appended = wal.release(Index(7)), wal.append(None, [entry(9)])
    await appended
    done = [operation for operation, _ in operations]
    assert done.count("remove") <= 2
    await released
    assert len(segments(fs)) == 2


# --- A lost directory -------------------------------------------------------------------


async def test_a_segment_that_grew_while_its_directory_was_away_is_recovered(
    wal_path: Path, worker: Worker
) -> None:
    for first in (1, 9):
        log, found = open_log(OsFileSystem(), wal_path, worker, segment_bytes=4096)
        assert len(found.entries) == first - 1
        away = wal_path.rename(wal_path.with_name("away"))  # noqa: ASYNC240 - a test
        for index in range(first, first + 7):
            await log.append(state(1), [entry(index, data=b"d" * 1000)])
        away.rename(wal_path)
        if first == 1:  # The grown segment is also read when another one follows it.
            await log.append(state(1), [entry(8)])
        await log.close()
    assert len(recover(OsFileSystem(), wal_path).entries) == 15


@pytest.mark.parametrize("how", ["deleted", "segment replaced"])
async def test_a_log_without_its_directory_reports_that_and_touches_no_other_file(
    wal_path: Path, worker: Worker, how: str
) -> None:
    """Until the node notices, a full segment must not end the process."""
    log, _ = open_log(OsFileSystem(), wal_path, worker, segment_bytes=4096)
    assert await log.is_in_place(wal_path)
    assert not await log.is_in_place(wal_path / "missing")
    [segment] = wal_path.iterdir()  # noqa: ASYNC240 - a test
    content = segment.read_bytes()
    segment.unlink()
    if how == "deleted":
        wal_path.rmdir()  # noqa: ASYNC240 - a test
    else:
        segment.write_bytes(content)
    for index in range(1, 9):
        await log.append(state(1), [entry(index, data=b"d" * 1000)])
    assert not await log.is_in_place()
    assert how == "deleted" or OsFileSystem().names(wal_path) == [segment.name]
    await log.close()


@pytest.mark.parametrize("before", ["create", "rename_durably", "fsync"])
async def test_a_directory_that_is_renamed_during_the_creation_of_a_segment_loses_nothing(
    wal_path: Path, worker: Worker, monkeypatch: pytest.MonkeyPatch, before: str
) -> None:
    fs, away = OsFileSystem(), wal_path.with_name("away")
    log, _ = open_log(fs, wal_path, worker, segment_bytes=4096)
    owner, name = (os, "rename") if before == "fsync" else (fs, before)
    operation, rename = getattr(owner, name), os.rename

    def with_renamed_directory(*args: object, **options: object) -> object:
        monkeypatch.undo()
        if before != "fsync":
            rename(wal_path, away)
            return operation(*args, **options)
        operation(*args, **options)
        return rename(wal_path, away)

    monkeypatch.setattr(owner, name, with_renamed_directory)
    for index in range(1, 9):
        await log.append(state(1), [entry(index, data=b"d" * 1000)])
    assert not await log.is_in_place()
    rename(away, wal_path)
    assert await log.is_in_place()
    await log.append(state(1), [entry(9, data=b"d" * 1000)])
    await log.close()
    assert len(recover(fs, wal_path).entries) == 9


async def test_a_directory_that_is_renamed_during_a_release_stops_no_write(
    wal_path: Path, worker: Worker, monkeypatch: pytest.MonkeyPatch
) -> None:
    fs, away = OsFileSystem(), wal_path.with_name("away")
    log, _ = open_log(fs, wal_path, worker, segment_bytes=4096)
    for index in range(1, 9):
        await log.append(state(1), [entry(index, data=b"d" * 1000)])
    monkeypatch.setattr(fs, "remove", lambda _path: wal_path.rename(away))
    await log.release(Index(8))
    await log.append(state(1), [entry(9)])
    await log.close()
    assert len(recover(fs, away).entries) == 9
