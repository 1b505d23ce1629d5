"""The in-memory file system loses the same data in a crash as a real one may."""

import errno
from collections.abc import Callable
from itertools import count
from pathlib import Path

import pytest

from kvorum.storage.fs import File
from tests.simulator.memory_fs import MemoryFileSystem
from tests.support.storage.snaps import fails_with

D = Path("/d")
A, B, C = D / "a", D / "b", D / "c"


def with_files(*paths: Path) -> MemoryFileSystem:
    fs = MemoryFileSystem()
    fs.make_directory(D)
    fs.sync_directory(D.parent)
    for path in paths:
        fs.replace(path, path.name.encode() * 1024)
    return fs


def names(fs: MemoryFileSystem) -> list[str]:
    return sorted(fs.names(D))


def test_plain_writes_last_only_when_synced() -> None:
    fs = with_files(A)
    file = fs.open(A)
    file.write([b"x" * 512, b"y" * 512], 512)
    assert file.shows(b"a" * 512 + b"x" * 512 + b"y" * 512)
    assert fs.after_crash(lambda: False).read(A) == b"a" * 1024
    turn = count()
    torn = fs.after_crash(lambda: next(turn) % 2 == 0).read(A)
    assert torn in {b"a" * 512 + b"x" * 512 + bytes(512), b"a" * 1024 + b"y" * 512}
    file.sync()
    assert fs.after_crash(lambda: False).read(A) == b"a" * 512 + b"x" * 512 + b"y" * 512


def test_reading_a_file_makes_it_durable() -> None:
    fs = with_files(A)
    fs.open(A).write([b"x" * 512], 512)
    assert fs.open_to_read(A).read(500, 20) == b"a" * 12 + b"x" * 8
    assert fs.after_crash(lambda: False).read(A) == b"a" * 512 + b"x" * 512


def test_a_killed_process_leaves_what_it_wrote_in_memory() -> None:
    fs = with_files(A)
    fs.open(A).write([b"x" * 512], 0)
    fs.create(B)
    fs = fs.after_exit()
    assert fs.open(A).shows(b"x" * 512 + b"a" * 512)
    assert names(fs.after_crash(lambda: False)) == ["a"]
    assert fs.after_crash(lambda: False).read(A) == b"a" * 1024
    assert fs.after_crash(lambda: True).read(A) == b"x" * 512 + b"a" * 512
    fs.open(A).sync()
    assert fs.after_crash(lambda: False).read(A) == b"x" * 512 + b"a" * 512


def written_and_synced(file: File, content: bytes) -> None:
    file.write([content], 0)
    file.sync()


def written_durably(file: File, content: bytes) -> None:
    file.write_durably([content], 0)


@pytest.mark.parametrize("write", [written_and_synced, written_durably])
def test_data_of_a_failed_sync_is_readable_but_never_written(
    write: Callable[[File, bytes], None],
) -> None:
    """Rebello et al., "Can Applications Recover from fsync Failures?", USENIX ATC 2020."""
    fs = with_files(A)
    turn = count()
    fs.half_done = lambda: next(turn) == 1
    fs.fault = fails_once("sync")
    file = fs.open(A)
    with pytest.raises(OSError, match="EIO"):
        write(file, b"x" * 1024)
    fs = fs.after_exit()
    file = fs.open(A)
    file.sync()
    assert file.shows(b"x" * 1024), "from the page cache"
    on_disk = b"a" * 512 + b"x" * 512
    assert fs.after_crash(lambda: True).read(A) == on_disk
    assert fs.read(A) == on_disk
    assert file.shows(on_disk), "the cache was dropped"


def fails_once(wanted: str) -> Callable[[str, Path], None]:
    left = iter([errno.EIO])

    def fault(operation: str, _path: Path) -> None:
        if operation == wanted and next(left, None):
            raise OSError(errno.EIO, "EIO")

    return fault


def test_names_last_only_when_their_directory_is_synced() -> None:
    fs = with_files(A, B)
    fs.create(C)
    fs.rename(A, D / "z")
    fs.remove(B)
    assert names(fs.after_crash(lambda: False)) == ["a", "b"]
    assert names(fs.after_crash(lambda: True)) == ["c", "z"]
    fs.sync_directory(D)
    assert names(fs.after_crash(lambda: False)) == ["c", "z"]


def test_a_directory_lasts_with_all_in_it_only_when_its_parent_is_synced() -> None:
    fs = with_files(A)
    below = D / "new" / "newer"
    for directory in (below.parent, below):
        fs.make_directory(directory)
    fs.create(below / "file").sync()
    fs.sync_directory(below)
    fs.sync_directory(below.parent)
    fs = fs.after_exit()
    assert names(fs.after_crash(lambda: False)) == ["a"]
    assert fs.after_crash(lambda: True).exists(below / "file")
    fs.sync_directory(D)
    assert fs.after_crash(lambda: False).exists(below / "file")


def test_changes_of_different_names_last_in_any_order() -> None:
    fs = with_files(A, B)
    fs.remove(A)
    fs.remove(B)
    turn = count()
    assert names(fs.after_crash(lambda: next(turn) == 1)) == ["a"]


def test_changes_of_one_name_last_in_their_order() -> None:
    """A file that was never there cannot be renamed."""
    fs = with_files()
    fs.create(A)
    fs.rename(A, B)
    turn = count()
    assert names(fs.after_crash(lambda: next(turn) == 1)) == []


def test_an_open_file_outlives_its_name() -> None:
    fs = with_files(A)
    reader = fs.open_to_read(A)
    fs.remove(A)
    assert (reader.size_bytes(), reader.read(0, 2)) == (1024, b"aa")


def test_a_failed_first_write_is_unreadable_until_overwritten_or_rebooted() -> None:
    fs = with_files(A)
    fs.open(A).allocate(2048)
    fs.open(A).sync()
    fs.fault = fails_with(errno.ENOSPC, "sync")
    with pytest.raises(OSError, match="ENOSPC"):
        fs.open(A).write_durably([b"x" * 1024], 512)
    fs, on_disk = fs.after_exit(), b"a" * 1024 + bytes(1024)
    assert fs.read(A) == on_disk
    with pytest.raises(OSError, match="Input/output error"):
        fs.open(A).shows(on_disk)
    assert fs.after_crash(lambda: False).open(A).shows(on_disk)
    assert fs.open(A).clear_failed_writes() == 512, "the sector that held data stays readable"
    assert fs.open(A).shows(on_disk)
