"""The implementation of the file system interface on the real operating system."""

import errno
import fcntl
import os
import random
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

import pytest

from kvorum.storage import fs as file_system
from kvorum.storage import fs as linux
from kvorum.storage.fs import (
    WINDOW_BYTES,
    ChownFileSystem,
    OsFileSystem,
    file_system_type,
    write_file,
)
from tests.simulator.memory_fs import MemoryFileSystem

# --- Basic operations -------------------------------------------------------------------


def test_write_puts_all_buffers_at_the_offset(tmp_path: Path) -> None:
    fs, path = OsFileSystem(), tmp_path / "f"
    file = fs.create(path)
    file.allocate(64)
    file.write_durably([b"abc", b"", b"de"], 10)
    file.sync()
    file.close()
    assert fs.read(path) == bytes(10) + b"abcde" + bytes(49)
    assert path.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("method", ["write", "write_durably"])
def test_short_writes_are_continued(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, method: str
) -> None:
    real = os.pwritev

    def two_bytes(fd: int, buffers: Sequence[bytes], offset: int, flags: int = 0) -> int:
        return real(fd, [b"".join(buffers)[:2]], offset, flags)

    monkeypatch.setattr(os, "pwritev", two_bytes)
    file = OsFileSystem().create(tmp_path / "f")
    getattr(file, method)([b"abc", b"defg"], 1)
    file.close()
    assert (tmp_path / "f").read_bytes() == b"\0abcdefg"


def test_an_open_file_can_be_read_after_its_name_is_gone(tmp_path: Path) -> None:
    fs, path = OsFileSystem(), tmp_path / "f"
    path.write_bytes(b"0123456789")
    reader = fs.open_to_read(path)
    fs.remove(path)
    assert reader.size_bytes() == 10
    assert reader.read(3, 4) == b"3456"
    assert reader.read(8, 4) == b"89"
    assert reader.read(20, 4) == b""
    reader.close()


CONTENT = random.Random(1).randbytes(3_000_001)
"""Longer than a single read, and not a multiple of any buffer size."""


def check_reads(path: Path) -> None:
    reader = OsFileSystem().open_to_read(path)
    for offset, size in ((0, 8), (8, 1_500_000), (2_999_990, 100), (5, 70_000), (3_000_001, 1)):
        assert reader.read(offset, size) == CONTENT[offset : offset + size]
    reader.close()
    assert OsFileSystem().read(path) == CONTENT


def test_any_part_can_be_read(tmp_path: Path) -> None:
    (tmp_path / "f").write_bytes(CONTENT)
    check_reads(tmp_path / "f")


@pytest.mark.parametrize("size", [2 << 16, 100_000])
def test_short_reads_are_continued(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, size: int
) -> None:
    real = os.preadv

    def some(fd: int, buffers: Sequence[memoryview], offset: int) -> int:
        return real(fd, [memoryview(buffers[0])[:size]], offset)

    monkeypatch.setattr(os, "preadv", some)
    (tmp_path / "f").write_bytes(CONTENT)
    check_reads(tmp_path / "f")


@pytest.mark.parametrize("readers", [2, 12])
def test_concurrent_readers_of_one_file_cause_little_extra_io(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, readers: int
) -> None:
    """This happens when several followers receive one snapshot, each at its own pace."""
    part, distance = 256 << 10, 5 << 20
    content = random.Random(2).randbytes((readers + 1) * distance)
    (tmp_path / "f").write_bytes(content)
    real, read = os.preadv, []

    def counted(fd: int, buffers: Sequence[memoryview], offset: int) -> int:
        read.append(real(fd, buffers, offset))
        return read[-1]

    monkeypatch.setattr(os, "preadv", counted)
    reader = OsFileSystem().open_to_read(tmp_path / "f")
    for step in range(0, distance, part):
        for start in range(step, readers * distance, distance):
            assert reader.read(start, part) == content[start : start + part]
    reader.close()
    assert sum(read) <= 1.5 * readers * distance + (8 << 20)


def test_a_short_read_raises_instead_of_ending_the_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "preadv", lambda _fd, _buffers, _offset: 100)
    (tmp_path / "f").write_bytes(CONTENT)
    with pytest.raises(OSError, match="no data at byte 100"):
        OsFileSystem().read(tmp_path / "f")


def without_direct_io(_fd: int, command: int, flags: int = 0) -> int:
    """Reject O_DIRECT, as in-memory file systems do."""
    if (command, flags) == (fcntl.F_SETFL, os.O_DIRECT):
        raise OSError(errno.EINVAL, "Invalid argument")
    return 0


def test_file_systems_without_direct_reads_are_read_all_the_same(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fcntl, "fcntl", without_direct_io)
    (tmp_path / "f").write_bytes(CONTENT)
    check_reads(tmp_path / "f")


def test_backups_can_be_read_on_macos(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for missing in ("posix_fadvise", "POSIX_FADV_DONTNEED", "O_DIRECT"):
        monkeypatch.delattr(os, missing)
    (tmp_path / "f").write_bytes(CONTENT)
    check_reads(tmp_path / "f")


def test_direct_reads_that_fail_with_einval_fall_back(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    real = os.preadv

    def read(fd: int, buffers: Sequence[bytearray], offset: int) -> int:
        if fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_DIRECT:
            raise OSError(errno.EINVAL, "Invalid argument")
        return real(fd, buffers, offset)

    monkeypatch.setattr(os, "preadv", read)
    (tmp_path / "f").write_bytes(CONTENT)
    check_reads(tmp_path / "f")


@pytest.mark.parametrize("number", [errno.EINVAL, errno.EROFS])
def test_files_on_a_read_only_file_system_need_no_sync(
    number: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(_fd: int) -> None:
        raise OSError(number, os.strerror(number))

    (tmp_path / "f").write_bytes(CONTENT)
    monkeypatch.setattr(os, "fsync", refuse)
    assert OsFileSystem().read(tmp_path / "f") == CONTENT


def test_a_file_that_cannot_be_synced_is_not_read(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(_fd: int) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    (tmp_path / "f").write_bytes(CONTENT)
    monkeypatch.setattr(os, "fsync", fail)
    with pytest.raises(OSError, match="cannot flush its cached pages: No space") as caught:
        OsFileSystem().read(tmp_path / "f")
    assert caught.value.filename == str(tmp_path / "f")


def test_shows_compares_with_the_page_cache(tmp_path: Path) -> None:
    (tmp_path / "f").write_bytes(CONTENT)
    file = OsFileSystem().open(tmp_path / "f")
    assert file.shows(CONTENT)
    assert not file.shows(CONTENT[:-1] + b"-" + CONTENT[-1:])
    file.write([b"x"], 2_000_000)
    assert not file.shows(CONTENT)
    file.close()


def test_shows_drops_the_pages_that_it_has_read(tmp_path, monkeypatch) -> None:
    (tmp_path / "f").write_bytes(CONTENT)
    file = OsFileSystem().open(tmp_path / "f")
    advice = []
    monkeypatch.setattr(os, "posix_fadvise", lambda _descriptor, *rest: advice.append(rest))
    assert file.shows(CONTENT)
    file.close()
    assert advice == [(0, 0, os.POSIX_FADV_DONTNEED)]


@pytest.mark.parametrize("missing", ["in the kernel", "in Python"])
def test_without_the_combined_call_data_is_synced_separately(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, missing: str
) -> None:
    monkeypatch.setattr(file_system, "file_system_type", lambda _fd: "ext4")
    if missing == "in Python":
        monkeypatch.delattr(os, "RWF_DSYNC", raising=False)
    else:
        monkeypatch.setattr(os, "RWF_DSYNC", 2, raising=False)
    real, real_sync = os.pwritev, os.fdatasync
    synced: list[int] = []

    def no_flags(fd: int, buffers: Sequence[bytes], offset: int, flags: int = 0) -> int:
        if flags:
            raise OSError(errno.EOPNOTSUPP, "Operation not supported")
        return real(fd, buffers, offset)

    monkeypatch.setattr(os, "pwritev", no_flags)

    def sync(fd: int) -> None:
        synced.append(fd)
        real_sync(fd)

    monkeypatch.setattr(os, "fdatasync", sync)
    file = OsFileSystem().create(tmp_path / "f")
    file.write_durably([b"abc"], 0)
    file.write_durably([b"def"], 3)
    file.close()
    assert (tmp_path / "f").read_bytes() == b"abcdef"
    assert len(synced) == 2


@pytest.mark.parametrize(
    ("kind", "honours_flag"),
    [("ext4", True), ("xfs", True), ("fuse.mergerfs", False), ("overlay", False), ("", False)],
)
def test_rwf_dsync_is_used_only_where_it_is_known_to_sync(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: str, *, honours_flag: bool
) -> None:
    calls: list[object] = []

    def write(_fd: int, buffers: Sequence[bytes], _offset: int, flags: int = 0) -> int:
        calls.append(flags)
        return len(buffers[0])

    monkeypatch.setattr(file_system, "file_system_type", lambda _fd: kind)
    monkeypatch.setattr(os, "RWF_DSYNC", 2, raising=False)
    monkeypatch.setattr(os, "pwritev", write)
    monkeypatch.setattr(os, "fdatasync", lambda _fd: calls.append("fdatasync"))
    file = OsFileSystem().create(tmp_path / "f")
    file.write_durably([b"abc"], 0)
    file.close()
    assert calls == ([2] if honours_flag else [0, "fdatasync"])


def test_the_file_system_type_is_that_of_the_open_file() -> None:
    with Path("/proc/self/status").open("rb") as file:
        descriptor = file.fileno()
        assert file_system_type(descriptor) == "proc"
    assert file_system_type(1 << 30) == ""


def test_other_errors_are_not_retried(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    calls = []

    def full(fd: int, *_: object) -> int:
        calls.append(fd)
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(os, "pwritev", full)
    file = OsFileSystem().create(tmp_path / "f")
    with pytest.raises(OSError, match="No space left"):
        file.write_durably([b"abc"], 0)
    file.close()
    assert len(calls) == 1


def test_a_lock_is_held_until_it_is_closed(tmp_path: Path) -> None:
    fs, path = OsFileSystem(), tmp_path / "LOCK"
    lock = fs.lock(path)
    assert lock is not None
    assert fs.lock(path) is None
    lock.close()
    again = fs.lock(path)
    assert again is not None
    again.close()


def test_whole_files_are_replaced_durably() -> None:
    fs = MemoryFileSystem()
    fs.make_directory(Path("/d"))
    fs.sync_directory(Path("/"))
    operations: list[tuple[str, str]] = []
    fs.fault = lambda operation, path: operations.append((operation, path.name))
    write_file(fs, Path("/d/f"), b"content")
    assert operations[-3:] == [("sync", "f.tmp"), ("rename", "f.tmp"), ("sync_directory", "d")]
    assert fs.after_crash(lambda: False).read(Path("/d/f")) == b"content"


def test_a_read_that_failed_shows_nothing_old(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    content = random.Random(3).randbytes(3 * WINDOW_BYTES)
    (tmp_path / "f").write_bytes(content)
    reader = OsFileSystem().open_to_read(tmp_path / "f")
    assert reader.read(0, 100) == content[:100]
    with monkeypatch.context() as broken:
        broken.setattr(os, "preadv", _fail)
        with pytest.raises(OSError, match="a bad sector") as caught:
            reader.read(WINDOW_BYTES, 100)
        assert caught.value.filename == str(tmp_path / "f")
    assert reader.read(WINDOW_BYTES, 100) == content[WINDOW_BYTES : WINDOW_BYTES + 100]
    assert reader.read(0, 100) == content[:100]
    reader.close()


def _fail(_fd: int, _buffers: Sequence[memoryview], _offset: int) -> int:
    raise OSError(errno.EIO, "a bad sector")


# --- Failed writes ----------------------------------------------------------------------
# Blocks that are unreadable after their first write failed, as on ext4 with Linux 7.3.
#
# This emulates the kernel; tests/faults/chaos/test_refused_writes.py uses a real volume.

BLOCK = 4096


def make_unreadable(monkeypatch: pytest.MonkeyPatch, *extents: range) -> None:
    real = os.preadv

    def read(descriptor: int, buffers: Sequence[memoryview], offset: int) -> int:
        end = offset + len(buffers[0])
        if any(offset < extent.stop and extent.start < end for extent in extents):
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        return real(descriptor, buffers, offset)

    monkeypatch.setattr(os, "preadv", read)


def report_unwritten(monkeypatch: pytest.MonkeyPatch, *extents: range) -> None:
    monkeypatch.setattr(linux, "_unwritten", lambda _descriptor: iter(extents))


@pytest.mark.parametrize(
    "failed",
    [
        [range(BLOCK)],
        [range(BLOCK, 3 * BLOCK), range(5 * BLOCK, 6 * BLOCK)],
        [range(WINDOW_BYTES - BLOCK, WINDOW_BYTES + BLOCK)],
        [range(WINDOW_BYTES + BLOCK, WINDOW_BYTES + 3 * BLOCK)],
    ],
    ids=["start", "two ranges", "across read windows", "last partial block"],
)
def test_failed_blocks_read_as_zeros_and_can_be_cleared(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, failed: list[range]
) -> None:
    fs, path = OsFileSystem(), tmp_path / "f"
    expected = bytearray(b"x" * (WINDOW_BYTES + 2 * BLOCK + 100))
    path.write_bytes(expected)
    for extent in failed:
        expected[extent.start : extent.stop] = bytes(len(expected[extent.start : extent.stop]))
    make_unreadable(monkeypatch, *failed)
    report_unwritten(monkeypatch, *failed)

    assert fs.read(path) == expected
    with closing(fs.open(path)) as file:
        assert file.clear_failed_writes() == expected.count(0)
    assert path.read_bytes() == expected


def test_a_bad_sector_under_synced_data_stays_an_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The real file system is asked, and it reports the block as written."""
    fs, path = OsFileSystem(), tmp_path / "f"
    with closing(fs.create(path)) as file:
        file.allocate(256 * BLOCK)
        file.write_durably([b"x" * 4 * BLOCK], 0)
        make_unreadable(monkeypatch, range(3 * BLOCK, 256 * BLOCK))
        with pytest.raises(OSError, match="Input/output error"):
            fs.read(path)
        file.clear_failed_writes()
    assert path.read_bytes().startswith(b"x" * 4 * BLOCK)


def test_readable_reserved_blocks_are_not_rewritten(tmp_path: Path) -> None:
    with closing(OsFileSystem().create(tmp_path / "f")) as file:
        file.allocate(256 * BLOCK)
        assert file.clear_failed_writes() == 0


# --- Ownership --------------------------------------------------------------------------
# Files that root creates in another user's directory.

OWNER = 12_345


class Root:
    """A fixture that acts as root. ``given`` lists the files handed to the directory's owner."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.given: list[str] = []
        if os.geteuid() == 0:
            os.chown(directory, OWNER, OWNER)
        self._directory = directory
        self._owner = directory.stat().st_uid
        monkeypatch.setattr(os, "geteuid", lambda: 0)
        monkeypatch.setattr(os, "fchown", self._chown_to_owner)

    def _chown_to_owner(self, descriptor: int, user: int, _group: int) -> None:
        assert user == self._owner
        given = os.fstat(descriptor)
        self.given += [
            path.name for path in self._directory.iterdir() if path.lstat().st_ino == given.st_ino
        ]


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Root:
    return Root(tmp_path, monkeypatch)


def test_new_files_are_given_to_the_directory_owner(tmp_path: Path, root: Root) -> None:
    fs = ChownFileSystem()
    fs.create(tmp_path / "file").close()
    lock = fs.lock(tmp_path / "lock")
    assert lock is not None
    lock.close()
    fs.make_directory(tmp_path / "directory")
    fs.create(tmp_path / "file").close()
    assert root.given == ["file", "lock", "directory"]
    assert (tmp_path / "file").stat().st_mode & 0o777 == 0o600


def test_symlink_targets_keep_their_owner(tmp_path: Path, root: Root) -> None:
    for target in ("there", "missing"):
        (tmp_path / f"to-{target}").symlink_to(tmp_path / target)
    (tmp_path / "there").touch()
    for target in ("there", "missing"):
        ChownFileSystem().create(tmp_path / f"to-{target}").close()
    assert not root.given


def test_a_file_system_without_owners_is_no_obstacle(
    tmp_path: Path, root: Root, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_: int) -> None:
        raise PermissionError

    monkeypatch.setattr(os, "fchown", refuse)
    ChownFileSystem().create(tmp_path / "file").close()
    assert (tmp_path / "file").exists()
    assert not root.given
