"""Reading a data directory up to its damage, without changing it."""

import errno
from pathlib import Path

import pytest
from msgspec.structs import replace

from kvorum.errors import DataDirectoryError
from kvorum.storage.layout import PendingArchive, read_identity, write_identity
from kvorum.storage.recover_cluster import SurvivingData, surviving_data
from kvorum.storage.segment import RECORDS_OFFSET
from tests.simulator.memory_fs import MemoryFileSystem
from tests.support.storage.logs import entry, flipped, state
from tests.support.storage.opening import WAL_PATH, opened, segments, with_entries
from tests.support.storage.snaps import DATA, SNAPSHOTS, at, fails_with, snaps

LAST = 40


@pytest.fixture
async def fs() -> MemoryFileSystem:
    return await with_entries(until=LAST, snapshots=(10, 20))


def forbid_changes(operation: str, path: Path) -> None:
    assert operation in ("open", "read", "sync"), f"{operation} {path}"  # A read syncs first.


def read(fs: MemoryFileSystem, *, is_last_copy: bool = False) -> SurvivingData:
    """Read the directory, and fail at any operation that would change it."""
    fs.fault = forbid_changes
    return surviving_data(fs, DATA, is_last_copy=is_last_copy)


def changed(fs: MemoryFileSystem, path: Path, content: bytes | None) -> MemoryFileSystem:
    """Return a copy of the file system in which a file has other content, or is missing."""
    copy = fs.after_exit()
    copy.remove(path)
    if content is not None:
        copy.create(path).write_durably([content], 0)
    return copy


def check_prefix(data: SurvivingData) -> None:
    """Check that the entries continue the snapshot, and that missing ones are reported."""
    expected = [entry(index, data=b"d" * 200) for index in range(21, data.last.index + 1)]
    assert data.log.entries == expected
    assert data.last.index == LAST or data.log.damage


async def test_entries_that_are_not_known_to_be_committed_are_kept(fs: MemoryFileSystem) -> None:
    storage = await opened(fs)
    await storage.log.append(state(2, "other", LAST), [entry(41, term=2), entry(42, term=2)])
    await storage.close()
    data = read(fs)
    assert (data.last, data.log.commit) == (at(42, term=2), LAST)
    assert (data.log.damage, data.warnings) == ("", [])


def test_any_flipped_bit_leaves_a_prefix_of_the_log(fs: MemoryFileSystem) -> None:
    ends = set()
    for path in (WAL_PATH / name for name in segments(fs)):
        content = fs.read(path)
        for offset in range(0, len(content), 61):
            data = read(changed(fs, path, flipped(content, offset)))
            check_prefix(data)
            assert data.last.index == LAST or path.name in data.log.damage
            ends.add(data.last.index)
    assert ends == set(range(20, LAST + 1)), "each record before the damage is used"


def test_any_missing_segment_leaves_a_prefix_of_the_log(fs: MemoryFileSystem) -> None:
    results = [read(changed(fs, WAL_PATH / name, None)) for name in segments(fs)]
    for data in results:
        check_prefix(data)
    assert (results[0].last.index, results[0].log.damage) == (LAST, ""), "the snapshot covers it"
    assert 20 < results[-1].last.index < LAST
    assert "that followed it is missing" in results[-1].log.damage


def test_a_truncated_log_is_damage_unless_it_is_the_last_copy(fs: MemoryFileSystem) -> None:
    path = WAL_PATH / segments(fs)[-1]
    fs = changed(fs, path, fs.read(path)[:RECORDS_OFFSET])
    strict, lenient = read(fs), read(fs, is_last_copy=True)
    check_prefix(strict)
    assert "truncated" in strict.log.damage
    assert (lenient.last, lenient.log.damage) == (strict.last, "")
    assert "truncated" in lenient.warnings[0]


@pytest.mark.parametrize("position", [-2, -1])
def test_a_bad_sector_ends_the_log(fs: MemoryFileSystem, position: int) -> None:
    name = segments(fs)[position]
    fs.fault = fails_with(errno.EIO, "sync", name)  # Each way of reading starts with this.
    data = surviving_data(fs, DATA, is_last_copy=False)
    check_prefix(data)
    assert data.last.index > 20
    assert f"{name}: it cannot be read" in data.log.damage


def test_a_missing_permission_is_an_error_and_not_damage(fs: MemoryFileSystem) -> None:
    fs.fault = fails_with(errno.EACCES, "read", segments(fs)[-2])
    with pytest.raises(PermissionError):
        surviving_data(fs, DATA, is_last_copy=False)


def test_the_older_snapshot_replaces_a_damaged_one(fs: MemoryFileSystem) -> None:
    older, newer = (SNAPSHOTS / name for name in snaps(fs))
    data = read(changed(fs, newer, fs.read(newer)[:-1]))
    assert (data.snapshot, data.last.index, data.log.damage) == (older, LAST, "")
    assert newer.name in data.warnings[0]


def test_a_log_without_its_snapshots_is_not_used(fs: MemoryFileSystem) -> None:
    for name in snaps(fs):
        fs.remove(SNAPSHOTS / name)
    data = read(fs)
    assert (data.last.index, data.log.entries) == (0, [])
    assert "the log continues a snapshot" in data.log.damage


@pytest.mark.parametrize(
    ("pending", "reason"),
    [
        ({"restoring": True}, "was interrupted"),
        ({"putting_aside": PendingArchive("a:1", is_repair=True)}, "is in damaged-a:1"),
    ],
)
def test_an_interrupted_operation_is_rejected(
    fs: MemoryFileSystem, pending: dict[str, object], reason: str
) -> None:
    write_identity(fs, DATA, replace(read_identity(fs, DATA), **pending))
    with pytest.raises(DataDirectoryError, match=reason):
        read(fs)
