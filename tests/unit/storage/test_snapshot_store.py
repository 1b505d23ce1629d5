"""The snapshot store: creating, receiving, reading and deleting snapshots."""

import errno
from pathlib import Path

import pytest

from kvorum.errors import SnapshotDamaged
from kvorum.node.options import COMMAND_BYTES_MAX
from kvorum.raft.membership import Membership
from kvorum.raft.messages import Snapshot
from kvorum.raft.types import NodeId
from kvorum.schemas.conventions import AUTH_BYTES_MAX
from kvorum.storage.fs import SYNC_BYTES, OsFileSystem
from kvorum.storage.segment import crc32c
from kvorum.storage.snapshot_file import ForeignFile, snapshot_name
from kvorum.storage.snapshot_store import Snapshots, open_snapshots
from kvorum.storage.worker import SpaceReclaimer, Worker
from tests.simulator.memory_fs import no_fault
from tests.support.storage.inline_worker import InlineWorker
from tests.support.storage.logs import flipped, overwritten
from tests.support.storage.snaps import (
    BLOCKS,
    CLUSTER,
    FOREIGN,
    MEMBERSHIP,
    OTHER,
    SNAPSHOTS,
    THEIRS,
    adopted,
    at,
    blocks_of,
    fails_with,
    file_of,
    new_fs,
    opened,
    received,
    snaps,
    taken,
    written,
)

SNAPSHOT, CONTENT = THEIRS

# --- copied --------------------------------------------------------------------------------


async def test_a_temporary_copy_lasts_until_it_is_released(tmp_path: Path, worker: Worker) -> None:
    fs, directory = OsFileSystem(), tmp_path / "snapshots"
    store = open_snapshots(fs, directory, worker, "c1")
    kept = await taken(store, at(5))
    copy = await written(store.create(at(5), MEMBERSHIP, keep=False))
    assert (store.kept, len(list(directory.iterdir()))) == ((kept,), 1), "it has no name"
    data = await store.read(copy, 0, copy.size_bytes)
    assert (len(data), crc32c(data)) == (copy.size_bytes, copy.checksum)
    store.release_snapshot(copy)
    with pytest.raises(FileNotFoundError):
        await store.read(copy, 0, 1)
    await store.close()


async def test_a_copy_of_the_same_bytes_as_a_snapshot_shares_its_file() -> None:
    store = opened(new_fs())
    kept = await written(store.create(at(5), MEMBERSHIP))
    await store.check(kept)
    copy = await written(store.create(at(5), MEMBERSHIP, keep=False))
    assert copy == kept
    store.release_snapshot(copy)
    assert len(await store.read(kept, 0, 99)) == 99
    store.release_snapshot(kept)


async def test_a_failed_sync_of_a_copy_leaves_no_file() -> None:
    store = opened(fs := new_fs())
    sink = store.create(at(5), MEMBERSHIP, keep=False)
    await sink.write(b"block")
    fs.fault = fails_with(errno.EIO, "sync")
    with pytest.raises(OSError, match="EIO"):
        await sink.finish()
    fs.fault = no_fault
    await sink.abort()
    assert fs.names(SNAPSHOTS) == []


# --- taken ---------------------------------------------------------------------------------


async def test_a_snapshot_on_a_real_disk_comes_back(tmp_path: Path, worker: Worker) -> None:
    fs, directory = OsFileSystem(), tmp_path / "snapshots"
    store = open_snapshots(fs, directory, worker, "c1")
    assert (store.newest, store.oldest) == (None, None)
    snapshot = await taken(store, at(5, term=2))
    assert store.newest == snapshot
    assert snapshot.last == at(5, term=2)
    assert snapshot.membership == MEMBERSHIP
    [file] = directory.iterdir()
    assert file.name == f"0000000000000005-0000000000000002-{snapshot.checksum:08x}.snap"
    assert snapshot.checksum == crc32c(file.read_bytes())
    assert snapshot.size_bytes == file.stat().st_size
    again = open_snapshots(fs, directory, worker, "c1")
    assert again.newest == snapshot
    assert await blocks_of(again, snapshot) == list(BLOCKS)
    await again.close()
    await store.close()


async def test_nothing_is_seen_before_it_is_finished() -> None:
    store = opened(fs := new_fs())
    sink = store.create(at(5), MEMBERSHIP)
    await sink.write(b"block")
    assert store.newest is None
    assert opened(fs).newest is None
    await sink.abort()
    assert snaps(fs) == []


async def test_a_snapshot_may_have_no_blocks() -> None:
    store = opened(new_fs())
    assert await blocks_of(store, await taken(store, at(1), [])) == []


async def test_a_block_can_hold_the_largest_role(tmp_path: Path, worker: Worker) -> None:
    """The last change that the users' limit allows may be as large as any command."""
    store = open_snapshots(OsFileSystem(), tmp_path / "snapshots", worker, CLUSTER)
    role = bytes(AUTH_BYTES_MAX + COMMAND_BYTES_MAX)
    assert await blocks_of(store, await taken(store, at(1), [role])) == [role]
    await store.close()


async def test_the_last_two_are_kept() -> None:
    store = opened(fs := new_fs())
    made = [await taken(store, at(index)) for index in (1, 2)]
    assert (store.oldest, store.newest) == (made[0], made[1])
    made.append(await taken(store, at(3)))
    assert list(store.kept) == made[1:]
    assert snaps(fs) == [snapshot_name(snapshot) + ".snap" for snapshot in made[1:]]
    assert list(opened(fs).kept) == made[1:]


async def test_a_single_snapshot_does_not_release_the_log() -> None:
    """Until a second snapshot exists, the whole log is needed in case the first is corrupt."""
    store = opened(new_fs())
    await taken(store, at(1))
    assert store.oldest is None


async def test_an_overtaken_snapshot_does_not_become_the_newest() -> None:
    store = opened(new_fs())
    sink = store.create(at(5), MEMBERSHIP)
    newer = await taken(store, at(9))
    older = await sink.finish()
    assert list(store.kept) == [older, newer]


async def test_a_snapshot_is_synced_before_it_is_renamed() -> None:
    store = opened(fs := new_fs())
    operations: list[tuple[str, str]] = []
    fs.fault = lambda operation, path: operations.append((operation, path.name))
    await taken(store, at(1))
    tmp = "0000000000000001-0000000000000001.snap.tmp"
    assert operations[0] == ("create", tmp)
    assert operations[-3:] == [("sync", tmp), ("rename", tmp), ("sync_directory", "snapshots")]


async def test_large_snapshots_are_synced_while_they_are_written() -> None:
    store = opened(fs := new_fs())
    operations: list[str] = []
    fs.fault = lambda operation, path: operations.append(operation)
    await taken(store, at(1), [bytes(SYNC_BYTES // 2)] * 5)
    assert operations.count("sync") == 3


@pytest.mark.parametrize("number", [errno.ENOSPC, errno.EIO])
@pytest.mark.parametrize("operation", ["create", "write", "sync", "rename", "sync_directory"])
async def test_a_failure_fails_that_snapshot_only(number: int, operation: str) -> None:
    store = opened(fs := new_fs())
    before = await taken(store, at(1))
    fs.fault = fails_with(number, operation)
    sink = store.create(at(2), MEMBERSHIP)
    with pytest.raises(OSError, match=errno.errorcode[number]):
        await written(sink)
    await sink.abort()
    assert store.newest == before
    fs.fault = no_fault
    assert [name for name in snaps(fs) if name.endswith(".tmp")] == []
    after = await taken(store, at(3))
    assert list(store.kept) == [before, after]
    assert len(snaps(fs)) == 2


async def test_a_failed_removal_does_not_block_later_snapshots() -> None:
    unfinished = SpaceReclaimer()
    store = open_snapshots(fs := new_fs(), SNAPSHOTS, InlineWorker(), CLUSTER, reclaimer=unfinished)
    sink = store.create(at(1), MEMBERSHIP)
    await sink.write(b"block")
    fs.fault = fails_with(errno.EIO, "remove")
    with pytest.raises(OSError, match="EIO"):
        await sink.abort()
    fs.fault = no_fault
    assert unfinished.reclaim()
    assert store.newest is None
    snapshot = await taken(store, at(2))
    assert store.newest == snapshot


async def test_abort_after_finish_has_no_effect() -> None:
    store = opened(new_fs())
    sink = store.create(at(2), MEMBERSHIP)
    snapshot = await sink.finish()
    await sink.abort()
    assert await blocks_of(store, snapshot) == []


# --- read ------------------------------------------------------------------------------------


async def test_a_snapshot_in_transfer_stays_readable_after_it_is_dropped() -> None:
    store = opened(fs := new_fs())
    first = await taken(store, at(1))
    content = await store.read(first, 0, 50)
    for index in (2, 3):
        await taken(store, at(index))
    assert len(snaps(fs)) == 2
    content += await store.read(first, 50, first.size_bytes)
    assert crc32c(content) == first.checksum
    store.release_snapshot(first)
    with pytest.raises(FileNotFoundError):
        await store.read(first, 0, 50)


async def test_readers_of_one_snapshot_are_counted_separately() -> None:
    store = opened(new_fs())
    first = await taken(store, at(1))
    for _ in range(2):
        await store.check(first)
    for index in (2, 3):
        await taken(store, at(index))
    content = await store.read(first, 0, first.size_bytes)
    store.release_snapshot(first)
    assert await store.read(first, 0, first.size_bytes) == content
    store.release_snapshot(first)
    with pytest.raises(FileNotFoundError):
        await store.read(first, 0, 50)


async def test_a_snapshot_found_damaged_while_loading_is_dropped() -> None:
    """The store forgets the snapshot so that it can be received again."""
    store = opened(fs := new_fs())
    await adopted(store, SNAPSHOT, CONTENT)
    path = SNAPSHOTS / (snapshot_name(SNAPSHOT) + ".snap")
    fs.replace(path, flipped(CONTENT, 1000))
    with pytest.raises(SnapshotDamaged, match=f"{path}: damaged near byte .*: block"):
        await blocks_of(store, SNAPSHOT)
    assert store.newest is None
    await received(store, SNAPSHOT, CONTENT)
    await store.complete(SNAPSHOT)
    assert len(await blocks_of(store, SNAPSHOT)) == 20


async def test_a_received_snapshot_found_damaged_while_loading_is_dropped() -> None:
    """The damage occurs between verification and loading."""
    store = opened(fs := new_fs())
    await received(store, SNAPSHOT, CONTENT)
    await store.complete(SNAPSHOT)
    fs.replace(SNAPSHOTS / (snapshot_name(SNAPSHOT) + ".part"), flipped(CONTENT, 1000))
    with pytest.raises(SnapshotDamaged, match=r"damaged near byte .*: block"):
        await blocks_of(store, SNAPSHOT)
    assert (await store.received(SNAPSHOT), snaps(fs)) == (0, [])


async def test_damage_is_detected_before_a_snapshot_is_sent() -> None:
    store = opened(fs := new_fs())
    snapshot = await taken(store, at(1))
    await store.check(snapshot)
    path = SNAPSHOTS / (snapshot_name(snapshot) + ".snap")
    content = fs.read(path)
    fs.replace(path, flipped(content, len(content) // 2))
    with pytest.raises(SnapshotDamaged, match=f"{path}: damaged"):
        await store.check(snapshot)
    await store.mark_corrupt(snapshot)
    assert store.newest is None
    assert await taken(store, at(1)) == snapshot
    assert await file_of(store, snapshot) == content, "the same state makes the same file"


async def test_a_checked_snapshot_stays_readable_after_it_is_dropped() -> None:
    store = opened(new_fs())
    first = await taken(store, at(1))
    await store.check(first)
    for index in (2, 3):
        await taken(store, at(index))
    assert crc32c(await file_of(store, first)) == first.checksum
    with pytest.raises(FileNotFoundError):
        await store.check(first)


async def test_loading_can_be_abandoned(worker: Worker, tmp_path: Path) -> None:
    store = open_snapshots(OsFileSystem(), tmp_path / "snapshots", worker, "c1")
    snapshot = await taken(store, at(1))
    blocks = store.load(snapshot)
    assert await anext(blocks) == BLOCKS[0]
    await blocks.aclose()
    assert await blocks_of(store, snapshot) == list(BLOCKS)
    await store.close()


@pytest.mark.parametrize("operation", ["open", "read"])
async def test_an_io_error_does_not_mark_a_snapshot_as_damaged(operation: str) -> None:
    store = opened(fs := new_fs())
    snapshot = await taken(store, at(1))
    fs.fault = fails_with(errno.EIO, operation)
    with pytest.raises(OSError, match="EIO"):
        await blocks_of(store, snapshot)
    assert store.newest == snapshot


# --- Start-up ---------------------------------------------------------------------------
# Which snapshots on disk are used, removed or rejected.


async def test_leftover_files_are_removed_as_stale() -> None:
    store = opened(fs := new_fs())
    kept = [await taken(store, at(index)) for index in (1, 2)]
    await received(store, SNAPSHOT, CONTENT[:100])
    others = ["0-0-0.snap.tmp", f"{1:016x}-{1:016x}-{9:08x}.part"]
    for name in others:
        fs.replace(SNAPSHOTS / name, b"half")
    before = snaps(fs)
    store = opened(fs)
    assert snaps(fs) == before, "looking changes nothing"
    await store.remove_stale_files()
    assert snaps(fs) == sorted(set(before) - set(others))
    assert list(store.kept) == kept


async def test_a_third_snapshot_is_removed_as_stale() -> None:
    """The node crashed before the removal of the oldest snapshot was durable."""
    store = opened(fs := new_fs())
    first = await taken(store, at(1))
    content = await file_of(store, first)
    kept = [await taken(store, at(index)) for index in (2, 3)]
    fs.replace(SNAPSHOTS / (snapshot_name(first) + ".snap"), content)
    store = opened(fs)
    assert list(store.kept) == kept
    await store.remove_stale_files()
    assert len(snaps(fs)) == 2


@pytest.mark.parametrize("bad", [0, 1])
async def test_a_snapshot_on_a_bad_sector_is_not_used(bad: int) -> None:
    store = opened(fs := new_fs())
    kept = [await taken(store, at(index)) for index in (1, 2)]
    name = f"{snapshot_name(kept[bad])}.snap"
    fs.fault = fails_with(errno.EIO, "read", name)
    store = opened(fs)
    assert list(store.kept) == [kept[1 - bad]]
    assert [warning for warning in store.warnings if f"{name}: cannot be read" in warning]
    fs.fault = fails_with(errno.EACCES, "read", name)
    with pytest.raises(PermissionError):
        opened(fs)


async def test_another_clusters_file_is_rejected() -> None:
    snapshot, content = FOREIGN
    opened(fs := new_fs())
    path = SNAPSHOTS / (snapshot_name(snapshot) + ".snap")
    fs.replace(path, content)
    with pytest.raises(ForeignFile, match=f"{path}: it belongs to cluster c2"):
        opened(fs)


async def test_another_format_is_rejected() -> None:
    store = opened(fs := new_fs())
    snapshot = await taken(store, at(1))
    path = SNAPSHOTS / (snapshot_name(snapshot) + ".snap")
    fs.replace(path, overwritten(fs.read(path), 7, b"2"))
    with pytest.raises(ForeignFile, match=f"{path}: file version 2 is not known"):
        opened(fs)


@pytest.mark.parametrize("offset", [0, 20, 35])
async def test_a_damaged_head_causes_a_warning(offset: int) -> None:
    store = opened(fs := new_fs())
    older = await taken(store, at(1))
    newer = await taken(store, at(2))
    path = SNAPSHOTS / (snapshot_name(newer) + ".snap")
    fs.replace(path, flipped(fs.read(path), offset))
    store = opened(fs)
    assert list(store.kept) == [older]
    assert f"{path}: damaged" in store.warnings[0]


async def test_a_renamed_file_causes_a_warning() -> None:
    store = opened(fs := new_fs())
    snapshot = await taken(store, at(1))
    path = SNAPSHOTS / (snapshot_name(snapshot) + ".snap")
    other = SNAPSHOTS / f"{2:016x}-{1:016x}-{snapshot.checksum:08x}.snap"
    fs.replace(other, fs.read(path))
    store = opened(fs)
    assert list(store.kept) == [snapshot]
    assert "name and header differ" in store.warnings[0]


async def test_files_with_other_names_are_left_alone() -> None:
    store = opened(fs := new_fs())
    fs.replace(SNAPSHOTS / "README.snap", b"?")
    fs.replace(SNAPSHOTS / "notes.txt", b"?")
    store = opened(fs)
    await store.remove_stale_files()
    for index in (1, 2, 3):
        await taken(store, at(index))
    assert {"README.snap", "notes.txt"} < set(snaps(fs))
    assert len(snaps(fs)) == 4


async def test_a_new_snapshot_also_removes_a_surplus_one() -> None:
    store = opened(fs := new_fs())
    first = await taken(store, at(1))
    content = await file_of(store, first)
    for index in (2, 3):
        await taken(store, at(index))
    fs.replace(SNAPSHOTS / (snapshot_name(first) + ".snap"), content)
    store = opened(fs)
    await taken(store, at(4))
    await store.remove_stale_files()
    assert len(snaps(fs)) == 2


# --- Received snapshots -----------------------------------------------------------------
# Snapshots that arrive from another node in chunks.


async def test_a_received_snapshot_becomes_the_newest() -> None:
    store = opened(fs := new_fs())
    assert await received(store, SNAPSHOT, CONTENT) == SNAPSHOT.size_bytes
    assert not store.kept
    await completed(store, SNAPSHOT)
    assert store.newest == SNAPSHOT
    assert await file_of(store, SNAPSHOT) == CONTENT
    assert opened(fs).newest == SNAPSHOT


async def test_only_contiguous_chunks_are_stored() -> None:
    store = opened(new_fs())
    assert await store.receive(SNAPSHOT, 10, CONTENT[10:20]) == 0
    assert await store.receive(SNAPSHOT, 0, CONTENT[:20]) == 20
    assert await store.receive(SNAPSHOT, 0, CONTENT[:20]) == 20
    assert await store.receive(SNAPSHOT, 30, CONTENT[30:]) == 20
    assert await received(store, SNAPSHOT, CONTENT) == len(CONTENT)
    await completed(store, SNAPSHOT)
    assert await file_of(store, SNAPSHOT) == CONTENT


async def test_a_transfer_resumes_at_the_last_complete_block_after_a_restart() -> None:
    store = opened(fs := new_fs())
    await store.receive(SNAPSHOT, 0, CONTENT[: len(CONTENT) - 100])
    await store.close()
    store = opened(fs)
    here = await store.received(SNAPSHOT)
    assert len(CONTENT) - 600 < here <= len(CONTENT) - 100
    assert await received(store, SNAPSHOT, CONTENT) == len(CONTENT)
    await completed(store, SNAPSHOT)
    assert await file_of(store, SNAPSHOT) == CONTENT


async def test_bytes_lost_in_a_crash_are_fetched_again() -> None:
    fs = new_fs()
    await received(opened(fs), SNAPSHOT, CONTENT)
    part = SNAPSHOTS / (snapshot_name(SNAPSHOT) + ".part")
    fs.replace(part, overwritten(CONTENT, 2000, bytes(512)))
    store = opened(fs)
    here = await store.received(SNAPSHOT)
    assert 1000 < here <= 2000
    await adopted(store, SNAPSHOT, CONTENT)
    assert store.newest == SNAPSHOT


async def test_a_chunk_of_another_snapshot_ends_a_transfer() -> None:
    other, others_content = OTHER
    store = opened(fs := new_fs())
    await store.receive(SNAPSHOT, 0, CONTENT[:50])
    assert await store.received(other) == 0
    await received(store, other, others_content)
    assert snaps(fs) == [snapshot_name(other) + ".part"]
    assert await store.received(SNAPSHOT) == 0
    await completed(store, other)
    assert store.newest == other


async def test_an_overtaken_transfer_leaves_no_file() -> None:
    store = opened(fs := new_fs())
    await store.receive(SNAPSHOT, 0, CONTENT[:50])
    older = await taken(store, at(49, term=3))
    assert snapshot_name(SNAPSHOT) + ".part" in snaps(fs)
    newer = await taken(store, at(51, term=3))
    assert snaps(fs) == [snapshot_name(one) + ".snap" for one in (older, newer)]
    assert await store.received(SNAPSHOT) == 0


async def test_an_overtaken_transfer_is_removed_after_a_restart() -> None:
    store = opened(fs := new_fs())
    newer = await taken(store, at(51, term=3))
    await store.receive(SNAPSHOT, 0, CONTENT[:50])
    store = opened(fs)
    await store.remove_stale_files()
    assert snaps(fs) == [snapshot_name(newer) + ".snap"]


async def test_a_complete_snapshot_needs_no_more_bytes() -> None:
    store = opened(new_fs())
    await received(store, SNAPSHOT, CONTENT)
    await store.complete(SNAPSHOT)
    for _ in ("complete", "kept"):
        assert await store.received(SNAPSHOT) == SNAPSHOT.size_bytes
        assert await store.receive(SNAPSHOT, 0, CONTENT[:9]) == SNAPSHOT.size_bytes
        await store.complete(SNAPSHOT)
        await store.adopt(SNAPSHOT)
    assert list(store.kept) == [SNAPSHOT]


@pytest.mark.parametrize("offset", [0, 9, 40, 200, 1500, -1])
async def test_damaged_bytes_are_rejected_and_deleted(offset: int) -> None:
    store = opened(fs := new_fs())
    await received(store, SNAPSHOT, flipped(CONTENT, offset % len(CONTENT)))
    with pytest.raises(SnapshotDamaged, match=snapshot_name(SNAPSHOT)):
        await store.complete(SNAPSHOT)
    assert snaps(fs) == []
    assert await store.received(SNAPSHOT) == 0
    await adopted(store, SNAPSHOT, CONTENT)
    assert store.newest == SNAPSHOT


async def test_a_partial_snapshot_cannot_be_completed() -> None:
    store = opened(new_fs())
    with pytest.raises(SnapshotDamaged, match="nothing was received"):
        await store.complete(SNAPSHOT)
    await store.receive(SNAPSHOT, 0, CONTENT[:-1])
    with pytest.raises(SnapshotDamaged, match="bytes"):
        await store.complete(SNAPSHOT)


async def test_more_bytes_than_announced_are_rejected() -> None:
    store = opened(fs := new_fs())
    with pytest.raises(SnapshotDamaged, match="more bytes"):
        await store.receive(SNAPSHOT, 0, CONTENT + b"!")
    assert snaps(fs) == []


async def test_an_intact_but_unexpected_snapshot_is_rejected() -> None:
    """The file is intact, but is not the snapshot that the leader announced."""
    claims = [
        Snapshot(at(51, term=3), SNAPSHOT.membership, len(CONTENT), SNAPSHOT.checksum),
        Snapshot(SNAPSHOT.last, Membership((NodeId("x:1"),)), len(CONTENT), SNAPSHOT.checksum),
        Snapshot(SNAPSHOT.last, SNAPSHOT.membership, len(CONTENT), SNAPSHOT.checksum ^ 1),
    ]
    for claim in claims:
        store = opened(new_fs())
        await received(store, claim, CONTENT)
        with pytest.raises(SnapshotDamaged, match="expected"):
            await store.complete(claim)


async def test_a_snapshot_of_another_cluster_is_not_taken_over() -> None:
    snapshot, content = FOREIGN
    store = opened(new_fs())
    await received(store, snapshot, content)
    with pytest.raises(SnapshotDamaged, match="cluster c2, this node to cluster c1"):
        await store.complete(snapshot)


async def test_a_transfer_that_fills_the_disk_is_deleted() -> None:
    store = opened(fs := new_fs())
    await store.receive(SNAPSHOT, 0, CONTENT[:100])
    fs.fault = fails_with(errno.ENOSPC, "write")
    with pytest.raises(OSError, match="ENOSPC"):
        await store.receive(SNAPSHOT, 100, CONTENT[100:200])
    assert snaps(fs) == []
    fs.fault = no_fault
    await adopted(store, SNAPSHOT, CONTENT)
    assert store.newest == SNAPSHOT


async def test_received_data_is_dropped_when_its_sync_fails() -> None:
    """The data is still readable, and another sync would succeed without writing it."""
    store = opened(fs := new_fs())
    await received(store, SNAPSHOT, CONTENT)
    fs.fault = fails_with(errno.ENOSPC, "sync")
    with pytest.raises(OSError, match="ENOSPC"):
        await store.complete(SNAPSHOT)
    fs.fault = no_fault
    assert await store.received(SNAPSHOT) == 0
    await adopted(store, SNAPSHOT, CONTENT)
    assert opened(fs.after_crash(lambda: False)).newest == SNAPSHOT


async def test_a_transfer_after_a_failed_sync_trusts_only_durable_data() -> None:
    """The node died after a failed sync, before it could remove the unwritten file."""
    store = opened(fs := new_fs())
    await received(store, SNAPSHOT, CONTENT)

    def fault(operation: str, path: Path) -> None:
        if operation in ("sync", "remove"):
            raise OSError(errno.ENOSPC, "ENOSPC", str(path))

    fs.fault = fault
    with pytest.raises(OSError, match="ENOSPC"):
        await store.complete(SNAPSHOT)
    store = opened(fs := fs.after_exit())
    assert await store.received(SNAPSHOT) == 0
    await adopted(store, SNAPSHOT, CONTENT)
    survivor = opened(fs.after_crash(lambda: False))
    assert len(await blocks_of(survivor, SNAPSHOT)) == 20


async def test_the_name_of_a_snapshot_is_durable_before_it_is_used() -> None:
    """A node may die between renaming the file and syncing the directory."""
    store = opened(fs := new_fs())
    fs.fault = fails_with(errno.EIO, "sync_directory")
    with pytest.raises(OSError, match="EIO"):
        await taken(store, at(5))
    fs = fs.after_exit()
    found = opened(fs).newest
    assert found is not None
    assert opened(fs.after_crash(lambda: False)).newest == found


async def test_a_failed_rename_can_be_retried() -> None:
    store = opened(fs := new_fs())
    await received(store, SNAPSHOT, CONTENT)
    fs.fault = fails_with(errno.EIO, "rename")
    with pytest.raises(OSError, match="EIO"):
        await completed(store, SNAPSHOT)
    fs.fault = no_fault
    assert await store.received(SNAPSHOT) == SNAPSHOT.size_bytes
    await completed(store, SNAPSHOT)
    assert store.newest == SNAPSHOT


async def completed(store: Snapshots, snapshot: Snapshot) -> None:
    await store.complete(snapshot)
    await store.adopt(snapshot)


async def test_a_complete_snapshot_is_loadable_but_replaces_none_until_adopted() -> None:
    """It is not yet known whether this release can read the state in it."""
    store = opened(fs := new_fs())
    own = [await taken(store, at(index)) for index in (1, 2)]
    await received(store, SNAPSHOT, CONTENT)
    await store.complete(SNAPSHOT)
    assert len(await blocks_of(store, SNAPSHOT)) == 20
    assert list(store.kept) == own
    assert list(opened(fs).kept) == own, "nor after a crash"
    await store.adopt(SNAPSHOT)
    assert list(store.kept) == [own[1], SNAPSHOT]


async def test_only_a_verified_snapshot_is_adopted() -> None:
    store = opened(fs := new_fs())
    await received(store, SNAPSHOT, CONTENT)
    with pytest.raises(AssertionError, match="verified"):
        await store.adopt(SNAPSHOT)
    assert store.newest is None
    assert snaps(fs) == [snapshot_name(SNAPSHOT) + ".part"]


async def test_discard_removes_only_an_unadopted_snapshot() -> None:
    store = opened(fs := new_fs())
    kept = await taken(store, at(1))
    await received(store, SNAPSHOT, CONTENT)
    await store.complete(SNAPSHOT)
    for one in (SNAPSHOT, SNAPSHOT, kept):
        await store.discard(one)
    assert await store.received(SNAPSHOT) == 0
    assert (list(store.kept), len(snaps(fs))) == ([kept], 1)
