"""Reinitializing a data directory for a new member ID, while keeping its old data aside."""

import errno
from pathlib import Path

import pytest

from kvorum.errors import DataDirectoryError
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.layout import Identity
from tests.support.storage.logs import PowerCut, cut_after, power_cuts
from tests.support.storage.opening import directory, opened
from tests.support.storage.recovering import force_recovery
from tests.support.storage.snaps import DATA, fails_with
from tests.unit.storage.former_members import (
    NEW,
    NEWER,
    OLD,
    check_all_there,
    check_new,
    former_member,
    keeping,
    reinitialize,
)


async def test_the_directory_is_reset_and_the_old_data_archived() -> None:
    fs = await former_member()
    reinitialize(fs)
    await check_new(fs)
    await check_all_there(fs, DATA / f"former-{OLD}")


async def test_only_one_archive_is_kept() -> None:
    fs = await former_member()
    reinitialize(fs)
    storage = await opened(fs)
    await storage.close()
    reinitialize(fs, NEWER, "u3")
    await check_new(fs, NEWER, "u3")
    assert [name for name in fs.names(DATA) if name.startswith("former-")] == [f"former-{NEW}"]
    assert not fs.names(DATA / f"former-{OLD}" / "wal")


async def test_foreign_files_in_an_archive_are_kept() -> None:
    fs = await former_member()
    reinitialize(fs)
    notes = DATA / f"former-{OLD}" / "notes.txt"
    fs.replace(notes, b"look into this")
    reinitialize(fs, NEWER, "u3")
    assert fs.read(notes) == b"look into this"
    await check_new(fs, NEWER, "u3")


@pytest.mark.parametrize("seed", range(8))
async def test_a_crash_at_any_step_leaves_the_old_or_the_new(seed: int) -> None:
    for fs, finished in power_cuts(await former_member(), reinitialize):
        after = fs.after_crash(keeping(seed))
        if NEW.encode() in after.read(DATA / "identity.json"):
            await check_new(after)
        else:
            assert not finished
            await check_all_there(after, DATA)
            reinitialize(after)
            await check_new(after)
        await check_all_there(after, DATA / f"former-{OLD}")


@pytest.mark.parametrize("seed", range(4))
async def test_a_second_crash_during_crash_recovery_loses_nothing(seed: int) -> None:
    fs = await former_member()
    fs.fault = cut_after(20 + 4 * seed)
    with pytest.raises(PowerCut):
        reinitialize(fs)
    crashed = fs.after_crash(keeping(seed))
    assert NEW.encode() in crashed.read(DATA / "identity.json")
    for once, _ in power_cuts(crashed, lambda fs: directory(fs).close()):
        twice = once.after_crash(keeping(seed))
        await check_new(twice)
        await check_all_there(twice, DATA / f"former-{OLD}")


@pytest.mark.parametrize("seed", range(4))
async def test_an_older_archive_is_deleted_only_when_the_new_one_is_durable(seed: int) -> None:
    archived = await former_member()
    reinitialize(archived)
    for fs, _ in power_cuts(archived, lambda fs: reinitialize(fs, NEWER, "u3")):
        after = fs.after_crash(keeping(seed))
        if NEWER.encode() not in after.read(DATA / "identity.json"):
            await check_all_there(after, DATA / f"former-{OLD}")
            await check_new(after)
            reinitialize(after, NEWER, "u3")
        await check_new(after, NEWER, "u3")
        assert [n for n in after.names(DATA) if n.startswith("former-")] == [f"former-{NEW}"]


async def test_a_full_disk_is_reported_and_the_reset_can_be_retried() -> None:
    fs = await former_member()
    fs.fault = fails_with(errno.ENOSPC, "create", "identity.json.tmp")
    with pytest.raises(DataDirectoryError, match="ENOSPC"):
        reinitialize(fs)
    fs.fault = lambda _operation, _path: None
    reinitialize(fs)
    await check_new(fs)


async def test_former_data_is_not_mixed_with_those_of_another_copy() -> None:
    """An operator has restored the old identity after the directory was reinitialized."""
    fs = await former_member()
    reinitialize(fs)
    storage = await opened(fs)
    await storage.close()
    fs.replace(DATA / "identity.json", fs.read(DATA / f"former-{OLD}" / "identity.json"))
    reinitialize(fs)
    assert fs.names(DATA / f"former-{OLD}.2" / "wal")


async def test_a_half_reinitialized_directory_cannot_be_recovered() -> None:
    fs = await former_member()
    fs.fault = cut_after(19)
    with pytest.raises(PowerCut):
        reinitialize(fs)
    after = fs.after_crash(lambda: True)
    with pytest.raises(DataDirectoryError, match=f"is in former-{OLD}"):
        force_recovery(after, DATA)


def test_on_a_real_disk(tmp_path: Path) -> None:
    data = directory(OsFileSystem(), tmp_path)
    data.reinitialize(NEW, "u2", segment_bytes=2048)
    data.reinitialize(NEWER, "u3", segment_bytes=2048)
    data.close()
    again = directory(OsFileSystem(), tmp_path)
    assert again.identity == Identity(2, "Node-1", NEWER, "u3", "c1", ())
    again.close()
    there = {path.name for path in tmp_path.iterdir()}
    assert there == {"LOCK", "identity.json", "wal", f"former-{NEW}"}
    assert {path.name for path in (tmp_path / f"former-{NEW}").iterdir()} == {
        "identity.json",
        "wal",
    }
