"""Read-only inspection of intact and damaged data directories."""

import asyncio
import errno
import itertools
from collections.abc import Callable
from functools import partial
from pathlib import Path

import pytest

from kvorum.raft.types import Index
from kvorum.storage.inspection import (
    Damage,
    FoundRecord,
    FoundSegment,
    StartPrediction,
    predict_start,
    read_log,
    read_snapshots,
)
from kvorum.storage.layout import Identity
from kvorum.storage.recovery import recover
from kvorum.storage.wal import LogWriter, continue_log
from tests.simulator.memory_fs import Fault, MemoryFileSystem
from tests.support.storage.logs import entry, flipped, overwritten, state
from tests.support.storage.opening import WAL_PATH, opened, segments, with_entries
from tests.support.storage.snaps import DATA, SNAPSHOTS, at, bad_sector, fails_with, snaps, taken


def a_log(until: int = 9, snapshots: tuple[int, ...] = ()) -> MemoryFileSystem:
    fs = asyncio.run(with_entries(until=until, snapshots=snapshots))

    def fault(operation: str, path: Path) -> None:
        assert operation in ("open", "read", "sync"), f"{operation} of {path}"

    fs.fault = fault
    return fs


def indexes(fs: MemoryFileSystem) -> list[int]:
    found = (one for one in read_log(fs, WAL_PATH) if isinstance(one, FoundRecord))
    return [entry.index for record in found for entry in record.batch.entries]


def damage(fs: MemoryFileSystem) -> list[Damage]:
    return [one for one in read_log(fs, WAL_PATH) if isinstance(one, Damage)]


def verdict(fs: MemoryFileSystem, cluster: str = "c1") -> StartPrediction:
    return predict_start(fs, DATA, list(read_snapshots(fs, SNAPSHOTS)), of_cluster(cluster))


def of_cluster(name: str) -> Identity:
    return Identity(2, "Node-1", "localhost:8001", "u1", name, ())


def damaged(fs: MemoryFileSystem, segment: int, offset: int) -> Path:
    path = WAL_PATH / segments(fs)[segment]
    fs.replace(path, flipped(fs.read(path), offset))
    return path


def test_an_intact_log_is_listed_as_recovery_reads_it() -> None:
    fs = a_log(until=20, snapshots=())
    assert indexes(fs) == list(range(1, 21))
    assert damage(fs) == []
    found = [one for one in read_log(fs, WAL_PATH) if isinstance(one, FoundSegment)]
    assert len(found) > 1, "some are full"
    assert [one.following for one in found] == [*(one.first for one in found[1:]), None]
    recovered = verdict(fs).recovered
    assert recovered is not None
    assert [entry.index for entry in recovered.entries] == indexes(fs)


def test_reported_record_offsets_are_correct() -> None:
    fs = a_log()
    for one in read_log(fs, WAL_PATH):
        if isinstance(one, FoundRecord):
            header = fs.read(one.path)[one.offset :]
            assert int.from_bytes(header[8:16], "little") == one.sequence
            assert int.from_bytes(header[:4], "little") + 32 == one.size_bytes


def test_an_empty_log_is_intact() -> None:
    fs = a_log(until=0)
    assert (indexes(fs), damage(fs)) == ([], [])
    assert verdict(fs).recovered is not None


def test_listing_continues_after_damage() -> None:
    fs = a_log(until=20)
    path = damaged(fs, 0, 1100)  # inside the first record
    assert indexes(fs) == list(range(2, 21))
    (found,) = damage(fs)
    assert (found.path, found.offset) == (path, 1024)
    assert found.reason.startswith("record 1 is damaged")
    refused = verdict(fs)
    assert refused.recovered is None
    assert f"{path}: damaged at byte 1024" in refused.start_error


def test_a_damaged_header_hides_one_record_only() -> None:
    fs = a_log()
    damaged(fs, 0, 1024 + 5)
    assert indexes(fs) == list(range(2, 10))
    assert damage(fs)[0].reason == "the checksum of a record header is wrong"


def test_every_damaged_place_is_found() -> None:
    fs = a_log(until=20)
    damaged(fs, 0, 1100)
    damaged(fs, -1, 1100)
    assert len(damage(fs)) == 2


def test_a_damaged_segment_header_is_reported() -> None:
    fs = a_log(until=20)
    path = damaged(fs, 1, 25)
    assert [(one.path, one.reason) for one in damage(fs)] == [
        (path, "the checksum of the segment header is wrong")
    ]
    assert indexes(fs) == list(range(1, 21))


def test_a_segment_that_is_missing() -> None:
    fs = a_log(until=20)
    fs.fault = lambda _operation, _path: None
    fs.remove(WAL_PATH / segments(fs)[1])
    (found,) = damage(fs)
    assert "before it are missing" in found.reason
    assert found.path == WAL_PATH / segments(fs)[1]
    assert verdict(fs).recovered is None


def test_a_torn_tail_would_be_cut() -> None:
    fs = a_log(until=8)
    last = [one for one in read_log(fs, WAL_PATH) if isinstance(one, FoundRecord)][-1]
    cut = (last.offset // 512 + 1) * 512
    assert last.offset < cut < last.offset + last.size_bytes, "it lies in two sectors"
    content = fs.read(last.path)
    before = overwritten(content, cut, bytes(last.offset + last.size_bytes - cut))
    fs.replace(last.path, before)
    assert indexes(fs) == list(range(1, 8))
    assert "or was never written completely" in damage(fs)[0].reason
    recovered = verdict(fs).recovered
    assert recovered is not None
    assert "cut record" in recovered.warnings[0]
    assert fs.read(last.path) == before, "nothing is cut here"


def test_a_file_cut_short() -> None:
    fs = a_log()
    path = WAL_PATH / segments(fs)[-1]
    fs.replace(path, fs.read(path)[:-512])
    assert "bytes long instead of" in damage(fs)[0].reason


def test_a_foreign_file_is_reported() -> None:
    fs = a_log()
    path = WAL_PATH / segments(fs)[0]
    fs.replace(path, bytes(range(256)) * 20)
    assert damage(fs)[0].reason == "this is not a segment of a kvorum log"
    assert verdict(fs).recovered is None


class TestSnapshots:
    def test_all_are_read_to_their_end(self) -> None:
        fs = a_log(until=40, snapshots=(10, 20))
        found = list(read_snapshots(fs, SNAPSHOTS))
        assert [(one.head and one.head.last, one.blocks, one.damage) for one in found] == [
            (at(10), 1, ""),
            (at(20), 1, ""),
        ]
        assert verdict(fs).base == at(20)

    def test_a_bad_sector_is_damage(self) -> None:
        fs = a_log(until=40, snapshots=(10, 20))
        newest = SNAPSHOTS / snaps(fs)[-1]
        fs.fault = bad_sector(newest.name)
        found = list(read_snapshots(fs, SNAPSHOTS))
        assert [one.damage for one in found] == [
            "",
            f"{newest}: cannot be read: Input/output error",
        ]
        assert found[-1].size_bytes == len(fs.read(newest))
        judged = verdict(fs)
        assert judged.base == at(10)
        assert judged.recovered is not None

    def test_a_file_that_cannot_be_opened_is_damage(self) -> None:
        fs = a_log(until=40, snapshots=(10, 20))
        newest = SNAPSHOTS / snaps(fs)[-1]
        fs.fault = fails_with(errno.EIO, "open", newest.name)
        assert "cannot be read" in list(read_snapshots(fs, SNAPSHOTS))[-1].damage
        assert verdict(fs).base == at(10)

    @pytest.mark.parametrize(("offset", "has_head"), [(-30, True), (20, False)])
    def test_a_damaged_snapshot_is_reported_and_skipped(self, offset: int, has_head: bool) -> None:
        fs = a_log(until=40, snapshots=(10, 20))
        newest = SNAPSHOTS / snaps(fs)[-1]
        fs.replace(newest, flipped(fs.read(newest), offset))
        found = list(read_snapshots(fs, SNAPSHOTS))[-1]
        assert (found.path, found.head is not None) == (newest, has_head)
        assert "damaged near byte" in found.damage
        judged = verdict(fs)
        assert judged.base == at(10)
        assert judged.recovered is not None

    def test_a_snapshot_with_the_wrong_name_is_damage(self) -> None:
        fs = a_log(until=40, snapshots=(10, 20))
        old, new = (SNAPSHOTS / name for name in snaps(fs))
        fs.replace(new, fs.read(old))
        assert "does not match its name" in list(read_snapshots(fs, SNAPSHOTS))[-1].damage

    def test_one_of_another_cluster_stops_a_start(self) -> None:
        fs = a_log(until=40, snapshots=(10, 20))
        assert "belongs to cluster c1, this node to cluster c9" in verdict(fs, "c9").start_error

    def test_one_of_another_release_stops_a_start(self) -> None:
        fs = a_log(until=40, snapshots=(10, 20))
        newest = SNAPSHOTS / snaps(fs)[-1]
        fs.replace(newest, overwritten(fs.read(newest), 7, b"9"))
        assert "file version 9 is not known" in verdict(fs).start_error


class TestOfARunningNode:
    def test_concurrent_appends_are_not_mistaken_for_damage(self) -> None:
        fs = asyncio.run(with_entries(until=20))
        before = len(segments(fs))
        writer = continue_log(fs, recover(fs, WAL_PATH), segment_bytes=2048)
        index = itertools.count(21)

        def write() -> None:
            new = entry(next(index), data=b"d" * 200)
            writer.write(writer.frame(state(1, "n", new.index - 1), [new]))

        fs.fault = whenever("read", write)
        recovered = verdict(fs).recovered
        assert recovered is not None
        assert (len(recovered.entries), recovered.warnings) == (20, [])
        assert len(segments(fs)) > before, "it continued in a new segment"

    def test_released_segments_are_not_mistaken_for_damage(self) -> None:
        for look in (damage, lambda fs: verdict(fs).start_error):
            fs = asyncio.run(with_entries(until=40, snapshots=(20,)))
            before = len(segments(fs))
            writer = continue_log(fs, recover(fs, WAL_PATH, at(20)), segment_bytes=2048)
            fs.fault = whenever("sync", partial(release_all, writer, Index(20)))
            assert not look(fs)
            assert len(segments(fs)) < before - 1

    async def test_new_snapshots_are_used_in_the_verdict(self) -> None:
        fs = await with_entries(until=40, snapshots=(10, 20))
        found = list(read_snapshots(fs, SNAPSHOTS))
        storage = await opened(fs)
        for index in (30, 40):
            await taken(storage.snapshots, at(index))
        await storage.log.release(Index(30))
        judged = predict_start(fs, DATA, found, of_cluster("c1"))
        assert judged.base == at(40)
        assert judged.recovered is not None
        await storage.close()

    def test_a_removed_snapshot_is_not_mistaken_for_damage(self) -> None:
        fs = asyncio.run(with_entries(until=40, snapshots=(10, 20)))
        found = read_snapshots(fs, SNAPSHOTS)
        assert not next(found).damage
        fs.remove(SNAPSHOTS / snaps(fs)[-1])
        assert list(found) == []


def whenever(wanted: str, act: Callable[[], None]) -> Fault:
    """Return a hook that calls ``act`` whenever ``wanted`` is done to a log segment."""
    acts = False

    def fault(operation: str, path: Path) -> None:
        nonlocal acts
        if operation == wanted and path.parent == WAL_PATH and not acts:
            acts = True
            act()
            acts = False

    return fault


def release_all(writer: LogWriter, index: Index) -> None:
    while writer.release_one(index):
        pass


async def test_a_start_does_what_the_verdict_says() -> None:
    fs = await with_entries(until=12)
    reported = verdict(fs).recovered
    storage = await opened(fs)
    assert reported is not None
    assert reported.entries == storage.recovered.entries
    assert reported.hard_state == storage.recovered.hard_state
    await storage.close()
    assert fs.exists(DATA)
