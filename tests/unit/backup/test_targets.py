"""The directory target under disk faults, and streaming verification of backups."""

import errno
import hashlib
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from kvorum.backup.location import Names
from kvorum.backup.source import open_target
from kvorum.backup.targets import Directory, Upload, VerifyingStream, store_download
from kvorum.client import BackupHead
from kvorum.errors import SnapshotDamaged
from kvorum.storage.fs import OsFileSystem
from kvorum.util.reporting import ToolError
from tests.simulator.memory_fs import MemoryFileSystem
from tests.support.backup.world import Log, Offer
from tests.support.storage.logs import flipped

# --- Directory target ------------------------------------------------------------------------

PLACE = Path("/backups")
NAMES = Names("kvorum")
NAME = "kvorum-20261123T030000Z-r5.snapshot"
UNFINISHED = "kvorum-20261123T030000Z.unfinished"


def ignore_progress(done: int) -> None:
    """Ignore a progress report."""


@pytest.fixture
def fs() -> MemoryFileSystem:
    fs = MemoryFileSystem()
    fs.make_directory(PLACE)
    fs.sync_directory(PLACE.parent)
    return fs


def keep(fs: MemoryFileSystem, content: bytes) -> None:
    stream = VerifyingStream("b", iter([content]), len(content), ignore_progress)
    Directory(fs, PLACE, UNFINISHED).keep(Upload(stream), NAME, ignore_progress)


def test_a_stored_backup_survives_a_crash(fs: MemoryFileSystem, backup: bytes) -> None:
    keep(fs, backup)
    assert fs.after_crash(lambda: False).read(PLACE / NAME) == backup


def test_a_crash_at_any_time_leaves_all_of_it_or_none(backup: bytes) -> None:
    operations = 0
    for stop in range(100):
        fs = MemoryFileSystem()
        fs.make_directory(PLACE)
        fs.sync_directory(PLACE.parent)
        done = 0

        def cut(_name: str, _path: Path, stop: int = stop) -> None:
            nonlocal done
            done += 1
            if done > stop:
                raise OSError(errno.EIO, "Input/output error")

        fs.fault = cut
        try:
            keep(fs, backup)
        except ToolError:
            operations += 1
        else:
            break
        for kept in (True, False):
            crashed = fs.after_crash(partial(bool, kept))
            if crashed.exists(PLACE / NAME):
                assert crashed.read(PLACE / NAME) == backup
    assert operations > 4, "it was cut at every operation"


@pytest.mark.parametrize("operation", ["create", "write", "sync", "rename"])
def test_a_full_disk(fs: MemoryFileSystem, backup: bytes, operation: str) -> None:
    def full(name: str, path: Path) -> None:
        if name == operation:
            raise OSError(errno.ENOSPC, "No space left on device", str(path))

    fs.fault = full
    with pytest.raises(ToolError) as caught:
        keep(fs, backup)
    assert str(caught.value).endswith("cannot be written: No space left on device")
    assert fs.names(PLACE) == []


def test_a_read_back_mismatch_fails_the_backup(fs: MemoryFileSystem, backup: bytes) -> None:
    def bad(name: str, path: Path) -> None:
        if name == "sync" and path.name == UNFINISHED:
            fs.replace(path, flipped(backup, 50))

    fs.fault = bad
    with pytest.raises(ToolError, match=f"{NAME} differs from what was written"):
        keep(fs, backup)
    assert fs.names(PLACE) == []


def test_a_damaged_download_leaves_no_file(fs: MemoryFileSystem, backup: bytes) -> None:
    with pytest.raises(SnapshotDamaged):
        keep(fs, flipped(backup, -30))
    assert fs.names(PLACE) == []


def test_ctrl_c_leaves_nothing(fs: MemoryFileSystem, backup: bytes) -> None:
    def parts() -> Iterator[bytes]:
        yield backup[:200]
        raise KeyboardInterrupt

    directory = Directory(fs, PLACE, UNFINISHED)
    with pytest.raises(KeyboardInterrupt):
        directory.keep(
            Upload(VerifyingStream("b", parts(), len(backup), ignore_progress)),
            NAME,
            ignore_progress,
        )
    assert fs.names(PLACE) == []


def test_a_concurrent_backup_in_the_same_second_is_rejected(
    fs: MemoryFileSystem, backup: bytes
) -> None:
    fs.replace(PLACE / UNFINISHED, b"of another process")
    with pytest.raises(ToolError) as caught:
        keep(fs, backup)
    assert "is another backup running?" in str(caught.value)
    assert fs.read(PLACE / UNFINISHED) == b"of another process"


def test_a_backup_that_begins_just_after_the_check_keeps_its_file(
    tmp_path: Path, backup: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    def exists(_fs: OsFileSystem, path: Path) -> bool:
        monkeypatch.undo()
        path.write_bytes(b"of another process")
        return False

    monkeypatch.setattr(OsFileSystem, "exists", exists)
    upload = Upload(VerifyingStream("b", iter([backup]), len(backup), ignore_progress))
    with pytest.raises(ToolError, match="is another backup running"):
        open_target(tmp_path, {}, UNFINISHED).keep(upload, NAME, ignore_progress)
    assert (tmp_path / UNFINISHED).read_bytes() == b"of another process"


def test_another_backup_may_remove_an_abandoned_file_first(
    fs: MemoryFileSystem, monkeypatch: pytest.MonkeyPatch
) -> None:
    gone, left = "kvorum-20200101T000000Z.unfinished", "kvorum-20200102T000000Z.unfinished"
    fs.replace(PLACE / left, b"")
    monkeypatch.setattr(fs, "names", lambda _: [gone, left])
    Directory(fs, PLACE, UNFINISHED).check_usable(NAMES, needs_names=False)
    assert not fs.exists(PLACE / left)


def test_abandoned_files_are_removed_before_a_backup(fs: MemoryFileSystem) -> None:
    old = "kvorum-20200101T000000Z.unfinished"
    fs.replace(PLACE / old, b"")
    fs.replace(PLACE / "kvorum-29990101T000000Z.unfinished", b"")
    Directory(fs, PLACE, UNFINISHED).check_usable(NAMES, needs_names=False)
    assert fs.names(PLACE) == ["kvorum-29990101T000000Z.unfinished"]


def fail_directory_syncs(fs: MemoryFileSystem, number: int) -> None:
    def fail(operation: str, _path: Path) -> None:
        if operation == "sync_directory":
            raise OSError(number, "cannot sync")

    fs.fault = fail


def test_a_share_need_not_sync_directories(fs: MemoryFileSystem, backup: bytes) -> None:
    fail_directory_syncs(fs, errno.EINVAL)
    keep(fs, backup)
    Directory(fs, PLACE).remove(NAME)
    assert fs.names(PLACE) == []


def test_a_removal_that_may_not_be_durable_fails(fs: MemoryFileSystem, backup: bytes) -> None:
    keep(fs, backup)
    fail_directory_syncs(fs, errno.EIO)
    with pytest.raises(ToolError, match="cannot be changed: cannot sync"):
        Directory(fs, PLACE).remove(NAME)


# --- Streaming verification ------------------------------------------------------------------


def parts(content: bytes, size: int) -> Iterator[bytes]:
    for start in range(0, len(content), size):
        yield content[start : start + size]


def passed(
    content: bytes, *, part: int = 64, read: int = 50, announced: int | None = None
) -> bytes:
    size_bytes = len(content) if announced is None else announced
    stream = Upload(VerifyingStream("b", parts(content, part), size_bytes, ignore_progress))
    found = b""
    while piece := stream.read(read):
        found += piece
    assert stream.content.sha256 == hashlib.sha256(found).hexdigest()
    return found


@pytest.mark.parametrize("part", [1, 7, 100, 1 << 20])
@pytest.mark.parametrize("read", [1, 33, 1 << 20])
def test_all_bytes_pass_in_order(backup: bytes, part: int, read: int) -> None:
    assert passed(backup, part=part, read=read) == backup


def test_a_stored_download_is_summarized(fs: MemoryFileSystem, backup: bytes) -> None:
    offer = Offer(BackupHead("node", "", 5, len(backup)), backup)
    name, content = store_download(offer, Directory(fs, PLACE), lambda _: NAME, (), Log())
    assert fs.read(PLACE / name) == backup
    assert (content.cluster_id, content.index, content.revision) == ("old", 5, 5)
    assert (content.keys, content.leases, content.size_bytes) == (5, 1, len(backup))
    assert content.sha256 == hashlib.sha256(backup).hexdigest()


def test_every_read_but_the_last_is_full(backup: bytes) -> None:
    """All parts of an upload but the last must have the same size."""
    stream = Upload(VerifyingStream("b", parts(backup, 10), len(backup), ignore_progress))
    sizes = []
    while piece := stream.read(100):
        sizes.append(len(piece))
    assert {*sizes[:-1]} == {100}


def test_the_end_is_not_reached_if_any_byte_is_wrong(backup: bytes) -> None:
    for offset in range(len(backup)):
        with pytest.raises(SnapshotDamaged):
            passed(flipped(backup, offset))


def test_the_end_is_not_reached_if_any_byte_is_missing(backup: bytes) -> None:
    for size in range(0, len(backup), 3):
        with pytest.raises(SnapshotDamaged):
            passed(backup[:size], announced=len(backup))
        with pytest.raises(SnapshotDamaged):
            passed(backup[:size])


def test_nothing_may_follow(backup: bytes) -> None:
    with pytest.raises(SnapshotDamaged, match="1 bytes follow its trailer"):
        passed(backup + b"!")


def test_bytes_beyond_the_announced_length_are_rejected(backup: bytes) -> None:
    """Bytes beyond the announced length are not verified by anything."""
    with pytest.raises(SnapshotDamaged, match="follow"):
        passed(backup + b"!", announced=len(backup))


def test_a_broken_download_raises_its_error(backup: bytes) -> None:
    def broken() -> Iterator[bytes]:
        yield backup
        raise ConnectionError("the connection was lost after the last byte")

    stream = VerifyingStream("b.snapshot", broken(), len(backup), ignore_progress)
    with pytest.raises(ConnectionError):
        list(stream)
