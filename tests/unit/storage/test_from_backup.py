"""Restoring a backup into an empty data directory either completes or leaves nothing usable."""

import errno
from collections.abc import Sequence
from pathlib import Path

import pytest
from msgspec.structs import replace

from kvorum.errors import CorruptLog, DataDirectoryError
from kvorum.raft.membership import Membership
from kvorum.raft.messages import Snapshot
from kvorum.raft.types import NodeId
from kvorum.storage.datadir import restore_directory
from kvorum.storage.layout import FORMAT_VERSION, Identity
from kvorum.storage.snapshot_file import Head
from tests.simulator.memory_fs import MemoryFileSystem, no_fault
from tests.support.storage.logs import PowerCut, cut_after, entry, power_cuts, state
from tests.support.storage.opening import Opened, directory, opened, with_entries
from tests.support.storage.recovering import force_recovery
from tests.support.storage.snaps import BLOCKS, DATA, SNAPSHOTS, at, fails_with, snaps

MEMBERS = Membership((NodeId("localhost:8001"), NodeId("localhost:8002")))
IDENTITY = Identity(FORMAT_VERSION, "Node-1", "localhost:8001", "u2", "c2", ())


def restored(fs: MemoryFileSystem, blocks: Sequence[bytes] = BLOCKS, path: Path = DATA) -> Snapshot:
    head = Head("c2", at(70, term=5), MEMBERS)
    return restore_directory(fs, path, IDENTITY, head, blocks, segment_bytes=2048)


async def check_restored(fs: MemoryFileSystem, blocks: Sequence[bytes] = BLOCKS) -> Opened:
    storage = await opened(fs)
    assert storage.warnings == []
    assert storage.snapshot is not None
    assert (storage.snapshot.last, storage.snapshot.membership) == (at(70, term=5), MEMBERS)
    assert storage.state == list(blocks)
    assert storage.recovered.entries == []
    assert storage.recovered.hard_state == state(5, None, 70)
    data = directory(fs)
    assert data.identity == replace(IDENTITY, has_marked_parts=True)
    data.close()
    return storage


@pytest.mark.parametrize("present", [(), ("LOCK",), ("lost+found", "LOCK")])
async def test_a_node_starts_from_a_restored_directory_and_appends(present: Sequence[str]) -> None:
    fs = MemoryFileSystem()
    if present:
        fs.make_directory(DATA)
    for name in present:
        fs.create(DATA / name).close()
    restored(fs)
    storage = await check_restored(fs)
    await storage.log.append(state(6, "n", 70), [entry(71, term=6)])
    await storage.close()
    again = await opened(fs)
    assert [one.index for one in again.recovered.entries] == [71]


async def test_a_restored_log_without_its_snapshot_is_rejected() -> None:
    """Otherwise a node that lost the snapshot before its first start would start empty."""
    fs = MemoryFileSystem()
    restored(fs)
    fs.remove(SNAPSHOTS / snaps(fs)[0])
    with pytest.raises(CorruptLog, match="continues a snapshot that ends with entry 70"):
        await opened(fs)


@pytest.mark.parametrize("keep", [True, False])
async def test_a_crash_leaves_nothing_that_starts_and_it_can_be_repeated(keep: bool) -> None:
    for fs, finished in power_cuts(MemoryFileSystem(), restored):
        after = fs.after_crash(lambda: keep)
        if not finished and after.exists(DATA / "identity.json"):
            if b"restoring" in after.read(DATA / "identity.json"):
                with pytest.raises(DataDirectoryError, match=r"interrupted\. Run `kvorum snap"):
                    await opened(after)
                restored(after, [b"another", b"backup"])
                await check_restored(after, [b"another", b"backup"])
            else:
                await check_restored(after)
        elif not finished:
            present = set(after.names(DATA)) if after.exists(DATA) else set()
            assert not present - {"LOCK", "identity.json.tmp"}
            restored(after)
            await check_restored(after)
        else:
            await check_restored(after)


async def test_data_is_never_written_over() -> None:
    fs = await with_entries(until=3)
    with pytest.raises(DataDirectoryError, match=r"/data is not empty: it contains identity\.json"):
        restored(fs)
    assert [one.index for one in (await opened(fs)).recovered.entries] == [1, 2, 3]


def test_a_directory_with_foreign_files_is_rejected() -> None:
    fs = MemoryFileSystem()
    fs.make_directory(DATA)
    fs.create(DATA / "thesis.tex").close()
    with pytest.raises(DataDirectoryError, match=r"it contains thesis\.tex"):
        restored(fs)
    assert fs.names(DATA) == ["thesis.tex"]


async def test_an_interrupted_restore_cannot_be_recovered() -> None:
    fs = MemoryFileSystem()
    fs.fault = fails_with(errno.ENOSPC, "create", ".snap.tmp")
    with pytest.raises(DataDirectoryError, match=r"ENOSPC.*then restore again"):
        restored(fs)
    fs.fault = lambda _operation, _path: None
    with pytest.raises(DataDirectoryError, match="was interrupted"):
        force_recovery(fs, DATA)
    restored(fs)
    await check_restored(fs)


async def test_a_concurrent_restore_is_rejected() -> None:
    fs = MemoryFileSystem()
    fs.fault = cut_after(8)
    with pytest.raises(PowerCut):
        restored(fs)
    after = fs.after_crash(lambda: True)
    lock = after.lock(DATA / "LOCK")
    assert lock is not None
    with pytest.raises(DataDirectoryError, match="in use by process"):
        restored(after)
    lock.close()
    restored(after)


async def test_data_that_appears_just_before_the_lock_is_taken_is_kept() -> None:
    fs = MemoryFileSystem()

    def restore_first(operation: str, _path: Path) -> None:
        if operation == "lock":
            fs.fault = no_fault
            restored(fs)

    fs.fault = restore_first
    with pytest.raises(DataDirectoryError, match="is not empty"):
        restored(fs, [b"other"])
    await check_restored(fs)
