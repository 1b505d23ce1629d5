"""The limits on automatic repairs, their records, and the archive of a repaired member."""

import errno
import os

import pytest

from kvorum.app.repair import DiskCheck
from kvorum.node.ports import OutdatedMark, Repair
from kvorum.storage.datadir import DataDirectory
from kvorum.storage.fs import OsFileSystem, Space
from kvorum.storage.repair import (
    OUTDATED,
    REPAIR_INTERVAL_S,
    REPAIRS,
    RepairFiles,
    read_repairs,
    record_repair,
    write_outdated,
)
from tests.support.storage.logs import power_cuts
from tests.support.storage.opening import directory
from tests.support.storage.snaps import DATA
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

NOW_S = 1_800_000_000.0


def files_of(fs, member_id, **options):
    options = {"is_enabled": True, "now_s": lambda: NOW_S} | options
    return RepairFiles(fs, DATA, member_id, None, **options)


async def why_blocked(repaired_s=None, **options):
    fs = await former_member()
    if repaired_s is not None:
        record_repair(fs, DATA, OLD, "a flipped bit", repaired_s)
    return files_of(fs, NEW, **options).why_blocked()


def repair(fs):
    data = directory(fs)
    try:
        data.record_repair("a flipped bit", NOW_S)
        data.reinitialize(NEW, "u2", segment_bytes=2048, is_repair=True)
    finally:
        data.close()


async def test_a_repair_is_allowed_once_a_day():
    assert not await why_blocked()
    assert not await why_blocked(NOW_S - REPAIR_INTERVAL_S)
    assert "allowed in 60 min" in await why_blocked(NOW_S - REPAIR_INTERVAL_S + 3599)


async def test_a_clock_that_stepped_back_does_not_allow_a_second_repair():
    assert "less than a day ago" in await why_blocked(NOW_S + 7 * REPAIR_INTERVAL_S)


@pytest.mark.parametrize(
    ("free_bytes", "is_writable", "expected"),
    [(2048, True, ""), (2047, True, "needs 2.0 KiB"), (2048, False, "cannot write")],
)
async def test_a_repair_needs_a_writable_disk_with_space_for_a_second_copy(
    tmp_path, monkeypatch, free_bytes, is_writable, expected
):
    data = DataDirectory(OsFileSystem(), tmp_path, None, None)
    for part in (data.wal_path, data.snapshots_path):
        part.mkdir()
        (part / "file").write_bytes(bytes(1024))
    monkeypatch.setattr(data.fs, "space", lambda _: Space(free_bytes, 1 << 20))
    monkeypatch.setattr("os.access", lambda *_: is_writable)
    found = await why_blocked(check_disk=DiskCheck(data).why_blocked)
    assert expected in found if expected else not found


def test_an_unreadable_directory_blocks_a_repair_and_is_logged_once(tmp_path, caplog):
    (tmp_path / "wal").symlink_to("wal")
    check = DiskCheck(DataDirectory(OsFileSystem(), tmp_path, None, None))
    reason = os.strerror(errno.ELOOP)
    for _ in range(2):
        assert check.why_blocked() == f"its data directory cannot be read ({reason})"
    assert caplog.messages == [f"cannot check the data directory: {tmp_path / 'wal'}: {reason}"]

    (tmp_path / "wal").unlink()
    assert not check.why_blocked()


async def test_repairs_can_be_disabled():
    assert await why_blocked(is_enabled=False) == "AUTO_REPAIR is off"


async def test_an_interrupted_repair_is_counted_once():
    fs = await former_member()
    for member in (OLD, OLD, NEW):
        record_repair(fs, DATA, member, "a flipped bit", NOW_S)
    assert read_repairs(fs, DATA, 0.0) == Repair(2, NOW_S, NEW, "a flipped bit")


async def test_damaged_records_count_against_the_node():
    fs = await former_member()
    fs.replace(DATA / REPAIRS, b"\xff")
    fs.replace(DATA / OUTDATED, b"{")
    files = files_of(fs, OLD)
    assert "less than a day ago" in files.why_blocked()
    assert OUTDATED in files.outdated.reason


async def test_the_mark_applies_only_to_the_member_that_it_names():
    fs = await former_member()
    fs.replace(DATA / OUTDATED, b'{"member_id": "%s", "reason": "old"}' % OLD.encode())
    assert (files_of(fs, OLD).outdated.reason, files_of(fs, NEW).outdated) == ("old", None)


async def test_a_later_archive_does_not_delete_that_of_a_repair():
    fs = await former_member()
    repair(fs)
    reinitialize(fs, NEWER, "u3")
    await check_all_there(fs, DATA / f"damaged-{OLD}")


async def test_a_member_id_that_recurs_gets_a_second_archive():
    fs = await former_member()
    for name in ("", "/wal"):
        fs.make_directory(DATA / f"damaged-{OLD}{name}")
    repair(fs)
    assert not fs.names(DATA / f"damaged-{OLD}/wal")
    await check_all_there(fs, DATA / f"damaged-{OLD}.2")


@pytest.mark.parametrize("seed", range(3))
async def test_a_crash_at_any_step_keeps_the_old_data_and_its_mark(seed):
    marked = await former_member()
    marked.replace(DATA / OUTDATED, b"{")
    for fs, _ in power_cuts(marked, repair):
        after = fs.after_crash(keeping(seed))
        if NEW.encode() not in after.read(DATA / "identity.json"):
            assert files_of(after, OLD).outdated
            repair(after)
        await check_new(after)
        await check_all_there(after, DATA / f"damaged-{OLD}")
        assert after.exists(DATA / f"damaged-{OLD}" / OUTDATED)
        assert (files_of(after, NEW).outdated, files_of(after, NEW).last_repair().count) == (
            None,
            1,
        )


def with_separate_log_disk(fs):
    """Make ``wal`` a mount point: it has ``lost+found``, and no file can be renamed out of it."""
    rename = fs.rename

    def within_a_disk(old, new):
        if (old.parent == DATA / "wal") != (new.parent == DATA / "wal"):
            raise OSError(errno.EXDEV, "Invalid cross-device link")
        rename(old, new)

    fs.rename = within_a_disk
    if not fs.exists(DATA / "wal/lost+found"):
        fs.make_directory(DATA / "wal/lost+found")
    return fs


@pytest.mark.parametrize("seed", range(3))
async def test_a_log_on_another_disk_is_set_aside_despite_a_crash_at_any_step(seed):
    for fs, _ in power_cuts(await former_member(), lambda fs: repair(with_separate_log_disk(fs))):
        after = with_separate_log_disk(fs.after_crash(keeping(seed)))
        if NEW.encode() not in after.read(DATA / "identity.json"):
            repair(after)
        await check_new(after)
        await check_all_there(after, DATA / f"damaged-{OLD}")
        assert after.exists(DATA / "wal/lost+found")


async def test_a_mark_can_be_removed():
    fs = await former_member()
    for mark in (OutdatedMark(OLD, "old"), None, None):
        write_outdated(fs, DATA, mark)
        assert files_of(fs.after_crash(keeping(0)), OLD).outdated == mark
