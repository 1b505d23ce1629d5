"""Creating a new cluster from one survivor's data directory."""

import errno
import os
from typing import NoReturn

import pytest

from kvorum.errors import CorruptLog, DataDirectoryError, SnapshotDamaged
from kvorum.raft.membership import Membership, decode_membership
from kvorum.raft.messages import Snapshot
from kvorum.raft.types import EntryKind, Index, NodeId
from kvorum.storage import recover_cluster
from kvorum.storage.datadir import DataDirectory, Storage, open_storage, restore_directory
from kvorum.storage.inspection import predict_start, read_snapshots
from kvorum.storage.layout import Identity, read_diverged_index, read_identity, write_diverged_index
from kvorum.storage.recover_cluster import RecoveryReport, force_new_cluster
from kvorum.storage.recovery import recover
from kvorum.storage.snapshot_file import Head
from kvorum.storage.snapshot_store import SnapshotFiles
from kvorum.testing.memory_fs import MemoryFileSystem
from tests.support.storage.inline_worker import InlineWorker
from tests.support.storage.logs import PowerCut, cut_after, entry, flipped, power_cuts, state
from tests.support.storage.opening import WAL_PATH, directory, load, opened, segments, with_entries
from tests.support.storage.snaps import (
    DATA,
    MEMBERSHIP,
    SNAPSHOTS,
    at,
    bad_sector,
    fails_with,
    snaps,
)

KEPT = list(range(21, 41))
Directory = tuple[DataDirectory, Storage[list[bytes]]]


async def survivor(*, snapshots: tuple[int, ...] = (10, 20)) -> MemoryFileSystem:
    """Return a data directory with 40 entries, of which 38 are known to be committed."""
    fs = await with_entries(until=38, snapshots=snapshots)
    storage = await opened(fs)
    await storage.log.append(state(2, "other", 38), [entry(39, term=2), entry(40, term=2)])
    await storage.close()
    return fs


def force_recovery(fs: MemoryFileSystem, cluster_id: str = "c2", uid: str = "u2") -> RecoveryReport:
    return force_new_cluster(fs, DATA, cluster_id=cluster_id, uid=uid)


async def reopened(fs: MemoryFileSystem) -> Directory:
    data, worker = directory(fs), InlineWorker()
    storage = await open_storage(
        fs, data, load, log_worker=worker, snapshot_worker=worker, segment_bytes=2048
    )
    await storage.close()
    data.close()
    return data, storage


def check_new_cluster(found: Directory, *, cluster_id: str = "c2") -> None:
    data, storage = found
    identity = data.identity
    assert (identity.cluster_id, identity.uid, identity.members) == (cluster_id, "u2", ())
    assert identity.member_id == "localhost:8001#29"
    assert identity.rescue is None
    assert storage.state == [b"state of 20"]
    *kept, last = storage.recovered.entries
    assert [one.index for one in kept] == KEPT
    assert (last.id, last.kind) == (at(41, term=3), EntryKind.MEMBERSHIP)
    assert decode_membership(last.data) == Membership((NodeId("localhost:8001#29"),))
    assert storage.recovered.hard_state == state(3, "localhost:8001#29", 38)
    assert storage.warnings == []


def check_old_cluster(found: Directory) -> None:
    data, storage = found
    assert (data.identity.cluster_id, data.identity.uid) == ("c1", "u1")
    assert [one.index for one in storage.recovered.entries] == KEPT
    assert storage.recovered.hard_state == state(2, "other", 38)


@pytest.fixture
async def fs() -> MemoryFileSystem:
    return await survivor()


async def test_everything_is_kept_and_the_survivor_decides_alone(fs: MemoryFileSystem) -> None:
    report = force_recovery(fs)
    assert report == RecoveryReport("c2", "localhost:8001#29", at(40, term=2), at(20), 2, [])
    check_new_cluster(await reopened(fs))
    assert len(snaps(fs)) == 2


async def test_the_state_of_a_survivor_counts_even_if_it_was_wrong(fs: MemoryFileSystem) -> None:
    member = read_identity(fs, DATA).member_id
    write_diverged_index(fs, DATA, member, Index(30))
    force_recovery(fs)
    assert read_diverged_index(fs, DATA, read_identity(fs, DATA).member_id) is None


async def test_without_a_snapshot() -> None:
    fs = await survivor(snapshots=())
    report = force_recovery(fs)
    assert (report.snapshot, report.last, report.unconfirmed) == (None, at(40, term=2), 2)
    _, storage = await reopened(fs)
    assert [one.index for one in storage.recovered.entries] == list(range(1, 42))


async def test_an_empty_log_can_be_recovered() -> None:
    fs = await with_entries(until=0)
    assert force_recovery(fs).last == at(0, term=0)
    _, storage = await reopened(fs)
    assert [one.id for one in storage.recovered.entries] == [at(1)]


async def test_repeating_it_changes_nothing(fs: MemoryFileSystem) -> None:
    force_recovery(fs)
    again = force_recovery(fs)
    assert (again.cluster_id, again.member_id) == ("c2", "localhost:8001#29")
    check_new_cluster(await reopened(fs))


async def test_a_second_recovery_creates_another_cluster(fs: MemoryFileSystem) -> None:
    force_recovery(fs)
    report = force_recovery(fs, cluster_id="c3", uid="u3")
    assert report.cluster_id == "c3"
    data, storage = await reopened(fs)
    assert data.identity.member_id == "localhost:8001#2a"
    last = storage.recovered.entries[-1]
    assert last.id == at(42, term=4)
    assert decode_membership(last.data) == Membership((NodeId("localhost:8001#2a"),))


@pytest.mark.parametrize("keep", [True, False])
async def test_a_crash_at_any_step_leaves_the_old_or_the_new_cluster(keep: bool) -> None:
    for fs, finished in power_cuts(await survivor(), force_recovery):
        after = fs.after_crash(lambda: keep)
        identity = after.read(DATA / "identity.json")
        found = await reopened(after)
        if finished or b"c2" in identity:
            check_new_cluster(found)
        else:
            check_old_cluster(found)
        force_recovery(after, uid="u2")
        check_new_cluster(await reopened(after))


@pytest.mark.parametrize("seed", range(40))
async def test_an_interrupted_recovery_finishes_with_its_first_cluster_id(
    fs: MemoryFileSystem, seed: int
) -> None:
    fs.fault = cut_after(12 + seed)
    with pytest.raises(PowerCut):
        force_recovery(fs)
    after = fs.after_crash(lambda: True)
    begun = b"c2" in after.read(DATA / "identity.json")
    found = list(read_snapshots(after, SNAPSHOTS))
    assert predict_start(after, DATA, found, read_identity(after, DATA)).recovered, (
        "a start finishes it"
    )
    report = force_recovery(
        after, cluster_id="c2" if not begun else "c9", uid="u2" if not begun else "u9"
    )
    assert report.cluster_id == "c2"
    check_new_cluster(await reopened(after))


async def test_a_damaged_snapshot_is_skipped(fs: MemoryFileSystem) -> None:
    newest = SNAPSHOTS / snaps(fs)[-1]
    fs.replace(newest, flipped(fs.read(newest), -30))
    report = force_recovery(fs)
    assert report.snapshot == at(10)
    assert str(newest) in report.warnings[0]
    _, storage = await reopened(fs)
    assert storage.state == [b"state of 10"]
    assert [one.index for one in storage.recovered.entries] == list(range(11, 42))
    assert storage.warnings == []


async def test_a_bad_sector_in_the_older_snapshot_stops_nothing(fs: MemoryFileSystem) -> None:
    fs.fault = bad_sector(snaps(fs)[0])
    report = force_recovery(fs)
    assert (report.snapshot, report.warnings) == (at(20), [])
    assert len(snaps(fs)) == 1
    check_new_cluster(await reopened(fs))


async def test_a_bad_sector_in_the_newest_snapshot_falls_back_to_the_older(
    fs: MemoryFileSystem,
) -> None:
    newest = snaps(fs)[-1]
    fs.fault = bad_sector(newest)
    report = force_recovery(fs)
    assert report.snapshot == at(10)
    assert newest in report.warnings[0]
    _, storage = await reopened(fs)
    assert storage.state == [b"state of 10"]
    assert [one.index for one in storage.recovered.entries] == list(range(11, 42))


async def test_a_bad_sector_in_the_only_snapshot_is_reported() -> None:
    fs = restored()
    (only,) = snaps(fs)
    before = fs.read(DATA / "identity.json")
    fs.fault = bad_sector(only)
    with pytest.raises(CorruptLog, match="the newest valid one does not exist") as caught:
        force_recovery(fs)
    assert only in str(caught.value)
    assert fs.read(DATA / "identity.json") == before
    assert snaps(fs) == [only]


@pytest.mark.parametrize("fault", [SnapshotDamaged("block 1 is damaged"), OSError(5, "I/O error")])
async def test_a_snapshot_is_kept_until_it_is_copied(
    monkeypatch: pytest.MonkeyPatch, fault: Exception
) -> None:
    """The snapshot was intact a moment ago, but a second read fails."""
    fs = restored()
    only = snaps(fs)

    def scan(_files: SnapshotFiles, _snapshot: Snapshot) -> NoReturn:
        raise fault

    with monkeypatch.context() as patches:
        patches.setattr(SnapshotFiles, "scan", scan)
        with pytest.raises(DataDirectoryError, match="try again"):
            force_recovery(fs)
    assert snaps(fs) == only
    assert force_recovery(fs).snapshot == at(20)
    _, storage = await reopened(fs)
    assert storage.state == [b"state of 20"]


def restored() -> MemoryFileSystem:
    """Return a file system restored from a backup, with all its state in one snapshot."""
    fs = MemoryFileSystem()
    identity = Identity(2, "Node-1", "localhost:8001", "u1", "c1", ())
    head = Head("c1", at(20), MEMBERSHIP)
    restore_directory(fs, DATA, identity, head, [b"state of 20"], segment_bytes=2048)
    return fs


async def test_damage_that_the_snapshot_covers_does_not_prevent_the_recovery(
    fs: MemoryFileSystem,
) -> None:
    path = DATA / "wal" / min(fs.names(DATA / "wal"))
    fs.replace(path, flipped(fs.read(path), 1100))
    assert "The snapshot covers" in force_recovery(fs).warnings[0]
    _, storage = await reopened(fs)
    assert [one.index for one in storage.recovered.entries[:-1]] == KEPT


async def test_a_damaged_log_is_not_touched(fs: MemoryFileSystem) -> None:
    path = DATA / "wal" / segments(fs)[-1]
    fs.replace(path, flipped(fs.read(path), 1100))
    before = fs.read(DATA / "identity.json")
    with pytest.raises(CorruptLog):
        force_recovery(fs)
    assert fs.read(DATA / "identity.json") == before


async def test_a_running_node_cannot_be_recovered(fs: MemoryFileSystem) -> None:
    data = directory(fs)
    with pytest.raises(DataDirectoryError, match="in use by process"):
        force_recovery(fs)
    data.close()
    force_recovery(fs)


async def test_a_foreign_directory_is_rejected() -> None:
    with pytest.raises(DataDirectoryError, match=r"identity\.json is missing"):
        force_recovery(MemoryFileSystem())


async def test_an_older_release_must_be_upgraded_first(fs: MemoryFileSystem) -> None:
    former = b'{"format": 1, "node_id": "Node-1", "cluster_id": "c1", "members": []}'
    fs.replace(DATA / "identity.json", former)
    with pytest.raises(DataDirectoryError, match="start its node with this one"):
        force_recovery(fs)


async def test_a_full_disk_is_reported_and_recovery_can_be_retried(fs: MemoryFileSystem) -> None:
    fs.fault = fails_with(errno.ENOSPC, "create", ".snap.tmp")
    with pytest.raises(DataDirectoryError, match="ENOSPC"):
        force_recovery(fs)
    fs.fault = lambda _operation, _path: None
    force_recovery(fs)
    check_new_cluster(await reopened(fs))


async def test_an_interrupted_recovery_leaves_a_truncated_log_rejected(
    fs: MemoryFileSystem, monkeypatch: pytest.MonkeyPatch
) -> None:
    """If recovery is interrupted before the new cluster exists, the log is still rejected."""
    last = WAL_PATH / segments(fs)[-1]
    fs.replace(last, fs.read(last)[:-512])
    with monkeypatch.context() as patches:
        patches.setattr(recover_cluster, "write_identity", _disk_full)
        with pytest.raises(DataDirectoryError, match="No space"):
            force_recovery(fs)
    with pytest.raises(CorruptLog, match="the file was truncated"):
        recover(fs, WAL_PATH, at(20))
    assert "truncated" in force_recovery(fs).warnings[0]
    data, storage = await reopened(fs)
    assert data.identity.cluster_id == "c2"
    assert storage.recovered.entries[-1].kind == EntryKind.MEMBERSHIP


def _disk_full(*_: object) -> None:
    raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(DATA))


async def test_a_cluster_without_a_uid_passes_its_id_on_to_clients(fs: MemoryFileSystem) -> None:
    former = read_identity(fs, DATA).cluster_id
    force_recovery(fs)
    force_recovery(fs, "c3", "u3")
    assert read_identity(fs, DATA).inherited_uid == former
