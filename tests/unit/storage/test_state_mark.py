"""A data directory durably records that its member's state has diverged."""

import errno

import pytest

from kvorum.raft.types import Index
from kvorum.storage.repair import RepairFiles
from tests.simulator.memory_fs import MemoryFileSystem
from tests.support.storage.inline_worker import InlineWorker
from tests.support.storage.opening import opened, with_entries
from tests.support.storage.snaps import DATA, fails_with

FILE = DATA / "mismatch.json"


def mark(fs: MemoryFileSystem, member_id: str = "localhost:8001") -> RepairFiles:
    return RepairFiles(fs, DATA, member_id, InlineWorker(), is_enabled=True, now_s=float)


async def test_the_mark_is_durable_until_it_is_cleared() -> None:
    fs = await with_entries(until=3)
    assert mark(fs).wrong_at is None
    for wrong_at in (Index(3), None, None):
        await mark(fs).mark_diverged(wrong_at)
        fs = fs.after_crash(lambda: False)
        assert mark(fs).wrong_at == wrong_at


async def test_the_mark_of_another_member_is_ignored() -> None:
    fs = await with_entries(until=3)
    await mark(fs).mark_diverged(Index(3))
    assert mark(fs, "localhost:8001#1f").wrong_at is None


async def test_an_older_release_s_mark_of_damage_keeps_no_node_from_serving() -> None:
    """If all members had one, none could lead, and no state check would ever clear it."""
    fs = await with_entries(until=3)
    fs.replace(FILE, b'{"member_id":"localhost:8001","index":3,"damage":"a damaged file"}')
    assert mark(fs).wrong_at is None


async def test_an_unreadable_mark_counts_as_set() -> None:
    fs = await with_entries(until=3)
    await mark(fs).mark_diverged(Index(3))
    fs.create(FILE).write([b"\xff"], 0)
    assert mark(fs).wrong_at == 0


async def test_the_temporary_file_of_a_failed_write_is_removed() -> None:
    fs = await with_entries(until=3)
    fs.fault = fails_with(errno.ENOSPC, "write")
    with pytest.raises(OSError, match="ENOSPC"):
        await mark(fs).mark_diverged(Index(3))
    fs = fs.after_exit()
    assert "mismatch.json.tmp" in fs.names(DATA)
    storage = await opened(fs)
    assert (mark(fs).wrong_at, "mismatch.json.tmp" in fs.names(DATA)) == (None, False)
    await storage.close()
