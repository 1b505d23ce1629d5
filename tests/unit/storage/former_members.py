"""Data directories of former members, and checks of their reinitialization."""

from pathlib import Path
from random import Random

from kvorum.raft.types import HardState
from kvorum.storage.datadir import DataDirectory
from kvorum.storage.layout import Identity, read_identity
from kvorum.storage.recovery import recover
from tests.simulator.memory_fs import Keep, MemoryFileSystem
from tests.support.storage.logs import state
from tests.support.storage.opening import directory, opened, with_entries
from tests.support.storage.snaps import at

OLD, NEW, NEWER = "localhost:8001", "localhost:8001#1e", "localhost:8001#2f"

LAST = 40


async def former_member() -> MemoryFileSystem:
    return await with_entries(until=LAST, snapshots=(10, 20))


def reinitialize(fs: MemoryFileSystem, member_id: str = NEW, uid: str = "u2") -> DataDirectory:
    data = directory(fs)
    try:
        data.reinitialize(member_id, uid, segment_bytes=2048)
    finally:
        data.close()
    return data


async def check_new(fs: MemoryFileSystem, member_id: str = NEW, uid: str = "u2") -> None:
    """Assert that the directory is empty and has the given identity."""
    data = directory(fs)
    assert data.identity == Identity(2, "Node-1", member_id, uid, "c1", ())
    data.close()
    storage = await opened(fs)
    assert (storage.snapshot, storage.recovered.entries, storage.warnings) == (None, [], [])
    assert storage.recovered.hard_state == HardState()
    await storage.close()


async def check_all_there(fs: MemoryFileSystem, path: Path, member_id: str = OLD) -> None:
    """Assert that ``path`` still has its identity, its whole log and both snapshots."""
    identity = read_identity(fs, path)
    assert (identity.member_id, identity.putting_aside) == (member_id, None)
    found = recover(fs, path / "wal", at(20))
    assert [entry.index for entry in found.entries] == list(range(21, LAST + 1))
    assert found.hard_state == state(1, "n", LAST)
    assert len([n for n in fs.names(path / "snapshots") if n.endswith(".snap")]) == 2


def keeping(seed: int) -> Keep:
    """Choose which unsynced data survives: none for seed 0, all for 1, otherwise random."""
    if seed < 2:
        return lambda: bool(seed)
    random = Random(seed)
    return lambda: random.random() < 0.5
