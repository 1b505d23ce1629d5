"""Recovery of snapshots and the log together when a node starts."""

import errno
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from kvorum.errors import CorruptLog, DataDirectoryError, SnapshotDamaged
from kvorum.raft.messages import Snapshot
from kvorum.raft.types import Index
from kvorum.storage.datadir import open_storage
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.recovery import recover, salvage
from kvorum.storage.snapshot_file import snapshot_name
from kvorum.storage.worker import Worker
from tests.simulator.memory_fs import MemoryFileSystem
from tests.support.storage.inline_worker import InlineWorker
from tests.support.storage.logs import entry, flipped, state
from tests.support.storage.opening import (
    WAL_PATH,
    Opened,
    directory,
    load,
    opened,
    segments,
    with_entries,
)
from tests.support.storage.snaps import SNAPSHOTS, a_snapshot, adopted, at, fails_with, snaps, taken


def path_of(snapshot: Snapshot) -> Path:
    return SNAPSHOTS / (snapshot_name(snapshot) + ".snap")


def indexes(storage: Opened) -> list[int]:
    return [one.index for one in storage.recovered.entries]


async def test_a_new_directory_is_empty() -> None:
    storage = await opened(MemoryFileSystem())
    assert (storage.snapshot, storage.state, storage.recovered.entries) == (None, None, [])
    assert storage.warnings == []
    await storage.close()


async def test_state_and_the_entries_behind_it_come_back() -> None:
    fs = await with_entries(until=40, snapshots=(10, 20, 35))
    assert segments(fs)[0] != "0000000000000001.wal", "released"
    storage = await opened(fs)
    assert storage.state == [b"state of 35"]
    assert indexes(storage) == [36, 37, 38, 39, 40]
    assert storage.recovered.hard_state == state(1, "n", 40)
    assert not storage.recovered.void
    await storage.close()


async def test_on_a_real_disk(tmp_path: Path, worker: Worker) -> None:
    fs = OsFileSystem()

    async def open_it() -> Opened:
        data = directory(fs, tmp_path)
        data.close()
        return await open_storage(fs, data, load, log_worker=worker, snapshot_worker=worker)

    storage = await open_it()
    await storage.log.append(state(1, "n", 1), [entry(1), entry(2)])
    await taken(storage.snapshots, at(1), [b"state of 1"])
    await storage.close()
    storage = await open_it()
    assert (storage.state, indexes(storage)) == ([b"state of 1"], [2])
    await storage.close()


async def test_entries_go_only_when_the_older_snapshot_covers_them() -> None:
    fs = await with_entries(until=40, snapshots=(30,))
    assert segments(fs)[0] == "0000000000000001.wal"
    fs = await with_entries(until=40, snapshots=(10, 30))
    first = int(segments(fs)[0].removesuffix(".wal"), 16)
    assert 1 < first <= 11


async def test_a_damaged_newest_snapshot_is_skipped() -> None:
    fs = await with_entries(until=40, snapshots=(10, 30))
    storage = await opened(fs)
    assert storage.snapshot is not None
    newest = path_of(storage.snapshot)
    fs.replace(newest, flipped(fs.read(newest), -30))
    storage = await opened(fs)
    assert storage.state == [b"state of 10"]
    assert indexes(storage) == list(range(11, 41))
    [warning] = storage.warnings
    assert str(newest) in warning
    assert storage.snapshots.newest == storage.snapshot
    await storage.close()


async def test_a_damaged_only_snapshot_is_skipped_if_the_log_is_whole() -> None:
    fs = await with_entries(until=20, snapshots=(10,))
    [name] = snaps(fs)
    fs.replace(SNAPSHOTS / name, b"")
    storage = await opened(fs)
    assert (storage.state, indexes(storage)) == (None, list(range(1, 21)))
    assert name in storage.warnings[0]
    await storage.close()


async def test_without_a_valid_snapshot_a_released_log_is_rejected() -> None:
    fs = await with_entries(until=40, snapshots=(10, 30))
    names = snaps(fs)
    for name in names:
        fs.replace(SNAPSHOTS / name, flipped(fs.read(SNAPSHOTS / name), -1))
    with pytest.raises(CorruptLog, match="first segment of the log is missing") as caught:
        await opened(fs)
    assert all(str(SNAPSHOTS / name) in str(caught.value) for name in names)


async def test_lost_snapshots_are_detected() -> None:
    fs = await with_entries(until=40, snapshots=(10, 20, 30))
    storage = await opened(fs)
    newest, oldest = storage.snapshots.newest, storage.snapshots.oldest
    assert newest is not None
    assert oldest is not None
    await storage.close()
    fs.remove(path_of(newest))
    storage = await opened(fs)
    assert storage.snapshot == oldest
    await storage.log.release(Index(30))
    await storage.close()
    with pytest.raises(
        CorruptLog, match="ends with entry 30, but the newest valid one ends with entry 20"
    ):
        await opened(fs)


async def test_content_that_cannot_be_read_is_skipped_like_damage() -> None:
    fs = await with_entries(until=40, snapshots=(10, 30))

    async def picky(snapshot: Snapshot, blocks: AsyncIterator[bytes]) -> list[bytes]:
        if snapshot.last.index == 30:
            raise SnapshotDamaged("of tomorrow")
        return await load(snapshot, blocks)

    worker = InlineWorker()
    storage = await open_storage(
        fs, directory(fs), picky, log_worker=worker, snapshot_worker=worker, segment_bytes=2048
    )
    assert storage.state == [b"state of 10"]
    assert "of tomorrow" in storage.warnings[0]
    await storage.close()


async def test_another_clusters_snapshot_is_rejected() -> None:
    fs = await with_entries(until=5)
    snapshot, content = FOREIGN
    fs.replace(path_of(snapshot), content)
    with pytest.raises(DataDirectoryError, match=r"cluster c2.*Move that file away"):
        await opened(fs)


FOREIGN = a_snapshot(3, cluster_id="c2")
EARLIER = a_snapshot(40, [b"state of 40"], term=3)
THEIRS = a_snapshot(50, [b"state of 50"], term=3)


async def installed(fs: MemoryFileSystem, storage: Opened) -> None:
    """Adopt a received snapshot and close the storage before the log records it."""
    snapshot, content = THEIRS
    await adopted(storage.snapshots, snapshot, content)
    await storage.close()


async def test_an_installed_snapshot_resets_the_log() -> None:
    fs = await with_entries(until=9)
    storage = await opened(fs)
    await installed(fs, storage)
    storage = await opened(fs)
    await storage.log.append(state(4, None, 50), [entry(51, term=4)], at(50, term=3))
    await storage.log.append(None, [entry(52, term=4)])
    await storage.close()
    storage = await opened(fs)
    assert (storage.state, indexes(storage)) == ([b"state of 50"], [51, 52])
    assert storage.recovered.hard_state == state(4, None, 50)
    await storage.close()


async def test_a_snapshot_installed_just_before_a_crash_is_used() -> None:
    fs = await with_entries(until=9)
    await installed(fs, await opened(fs))
    recover(fs, WAL_PATH, at(50, term=3))  # This start ends before it writes the base.
    storage = await opened(fs)
    assert storage.recovered.void
    assert (storage.state, indexes(storage)) == ([b"state of 50"], [])
    assert storage.recovered.hard_state == state(3, None, 50), "no vote in that term was given"
    assert storage.warnings == []
    await storage.log.append(state(4, "v", 50), [entry(51, term=4)])
    await storage.close()
    storage = await opened(fs)
    assert not storage.recovered.void
    assert indexes(storage) == [51]
    assert storage.recovered.hard_state == state(4, "v", 50)
    await storage.close()


@pytest.mark.parametrize("is_received", [False, True])
async def test_an_old_copy_of_the_log_is_dropped_with_a_warning(is_received: bool) -> None:
    fs = await with_entries(until=2)
    old_copy = {name: fs.read(WAL_PATH / name) for name in fs.names(WAL_PATH)}
    storage = await opened(fs)
    if is_received:
        await adopted(storage.snapshots, *THEIRS)
    else:
        await taken(storage.snapshots, at(50, term=3))
    await storage.log.append(state(3, None, 51), [entry(51, term=3)], at(50, term=3))
    await storage.close()
    for name in fs.names(WAL_PATH):
        if name in old_copy:
            fs.replace(WAL_PATH / name, old_copy[name])
        else:
            fs.remove(WAL_PATH / name)

    [warning] = salvage(fs, WAL_PATH, at(50, term=3), is_last_copy=False).warnings
    assert "the log ends before the snapshot (entry 2, not 50)" in warning
    storage = await opened(fs)
    assert storage.warnings == [warning]
    await storage.close()


async def test_a_mark_excuses_only_its_own_snapshot_and_replaces_the_last_one() -> None:
    fs = await with_entries(until=2)
    storage = await opened(fs)
    await adopted(storage.snapshots, *EARLIER)
    await adopted(storage.snapshots, *THEIRS)
    await taken(storage.snapshots, at(60, term=3))
    await storage.close()
    assert sum(name.startswith("installing-") for name in fs.names(WAL_PATH)) == 1
    storage = await opened(fs)
    assert "(entry 2, not 60)" in storage.warnings[0]
    await storage.close()


async def test_a_snapshot_is_installed_although_its_mark_cannot_be_written(caplog) -> None:
    fs = await with_entries(until=2)
    storage = await opened(fs)
    fs.fault = fails_with(errno.ENOSPC, "create", ".tmp")
    await installed(fs, storage)
    assert storage.snapshots.newest == THEIRS[0]
    assert "cannot mark a snapshot as being installed" in caplog.text


async def test_conflicting_entries_after_the_snapshot_are_discarded() -> None:
    fs = await with_entries(until=5)
    storage = await opened(fs)
    await storage.log.append(None, [entry(i, term=2) for i in range(6, 70)])
    await installed(fs, storage)
    storage = await opened(fs)
    assert storage.recovered.void
    assert indexes(storage) == []
    await storage.close()


async def test_entries_of_the_same_history_behind_the_snapshot_are_kept() -> None:
    fs = await with_entries(until=5)
    storage = await opened(fs)
    await storage.log.append(state(3, "v", 5), [entry(i, term=3) for i in range(6, 70)])
    await installed(fs, storage)
    storage = await opened(fs)
    assert not storage.recovered.void
    assert indexes(storage) == list(range(51, 70))
    assert storage.recovered.hard_state == state(3, "v", 50)
    await storage.close()


async def test_a_snapshot_that_contradicts_what_was_committed_is_rejected() -> None:
    fs = await with_entries(until=60)
    await installed(fs, await opened(fs))
    with pytest.raises(CorruptLog, match="different histories"):
        await opened(fs)


async def test_a_log_that_continues_a_lost_snapshot_names_it() -> None:
    fs = await with_entries(until=9, snapshots=(5,))
    storage = await opened(fs)
    snapshot, content = THEIRS
    await adopted(storage.snapshots, snapshot, content)
    await storage.log.append(state(4, None, 50), [], at(50, term=3))
    await storage.close()
    fs.replace(path_of(snapshot), flipped(content, 40))
    with pytest.raises(CorruptLog, match="a snapshot that ends with entry 50 of term 3") as caught:
        await opened(fs)
    assert str(path_of(snapshot)) in str(caught.value)


async def test_a_snapshot_of_more_than_this_log_ever_stored_is_enough() -> None:
    """The snapshot covers committed entries that this disk had not stored yet."""
    fs = await with_entries(until=9)
    storage = await opened(fs)
    await taken(storage.snapshots, at(12, term=2), [b"state of 12"])
    await storage.close()
    storage = await opened(fs)
    assert (storage.state, indexes(storage)) == ([b"state of 12"], [])
    assert storage.recovered.hard_state == state(2, None, 12)
    await storage.close()


async def test_an_error_of_the_disk_is_explained() -> None:
    fs = await with_entries(until=5, snapshots=(2,))
    data, worker = directory(fs), InlineWorker()
    fs.fault = fails_with(errno.EIO, "sync")
    with pytest.raises(DataDirectoryError, match="cannot be opened: EIO"):
        await open_storage(fs, data, load, log_worker=worker, snapshot_worker=worker)
