"""Atomic file writes with a disk fault at each operation."""

import errno
import os
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from kvorum.storage.fs import OsFileSystem
from kvorum.storage.new_file import (
    UNFINISHED,
    resolve_links,
    unfinished_name,
    write_advice,
    written,
)
from tests.simulator.memory_fs import MemoryFileSystem
from tests.support.storage.snaps import fails_with

PLACE = Path("/place")
FILE = PLACE / "keys.jsonl"
OLD, NEW = b"the former one", b"the new one"


@pytest.fixture
def fs() -> MemoryFileSystem:
    fs = MemoryFileSystem()
    fs.make_directory(PLACE)
    fs.sync_directory(PLACE.parent)
    fs.replace(FILE, OLD)
    return fs


def write(fs: MemoryFileSystem) -> None:
    with written(fs, FILE, [NEW[:3], NEW[3:]]):
        assert fs.read(FILE) == OLD, "it is not replaced before the end"


def test_a_written_file_survives_a_crash(fs: MemoryFileSystem) -> None:
    write(fs)
    assert fs.after_crash(lambda: False).read(FILE) == NEW
    assert fs.names(PLACE) == [FILE.name]


def test_a_fault_at_any_step_leaves_the_old_or_the_complete_new_file(fs: MemoryFileSystem) -> None:
    faults = 0
    for stop in range(100):
        fs.replace(FILE, OLD)
        done = 0

        def cut(_name: str, _path: Path, stop: int = stop) -> None:
            nonlocal done
            done += 1
            if done == stop + 1:
                raise OSError(errno.EIO, "Input/output error")

        fs.fault = cut
        try:
            write(fs)
        except OSError:
            faults += 1
        else:
            break
        finally:
            fs.fault = lambda _name, _path: None
        assert fs.names(PLACE) == [FILE.name]
        for kept in (True, False):
            assert fs.after_crash(partial(bool, kept)).read(FILE) in (OLD, NEW)
    assert faults >= 5, "create, write, sync, rename, sync of the directory"


def test_an_interrupt_leaves_only_the_old_file(fs: MemoryFileSystem) -> None:
    def parts() -> Iterator[bytes]:
        yield NEW
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt), written(fs, FILE, parts()):
        pass
    assert (fs.names(PLACE), fs.read(FILE)) == ([FILE.name], OLD)


def test_concurrent_writers_use_separate_temporary_files(fs: MemoryFileSystem) -> None:
    with written(fs, FILE, [NEW]), written(fs, FILE, [b"of the other"]):
        assert len(fs.names(PLACE)) == 3
    assert fs.read(FILE) == NEW


def test_a_directory_that_cannot_be_synced_at_all(fs: MemoryFileSystem) -> None:
    fs.fault = fails_with(errno.EINVAL, "sync_directory")
    write(fs)
    assert fs.read(FILE) == NEW


@pytest.mark.parametrize("name", ["a" * 255, "ж" * 127])
def test_the_longest_names(name: str, tmp_path: Path) -> None:
    assert unfinished_name(name).endswith(UNFINISHED)
    with written(OsFileSystem(), tmp_path / name, [NEW]):
        pass
    assert list(tmp_path.iterdir()) == [tmp_path / name]


def test_a_link_is_followed_even_to_what_is_not_there_yet(tmp_path: Path) -> None:
    link = tmp_path / "link"
    link.symlink_to("file")
    assert resolve_links(link) == tmp_path / "file"


@pytest.mark.parametrize(
    ("number", "hint"),
    [
        (errno.ENOSPC, "Free up space"),
        (errno.EDQUOT, "Free up space"),
        (errno.EFBIG, "ulimit -f"),
        (errno.EROFS, "read-only"),
        (errno.EACCES, "permission to create files in /place"),
        (errno.EIO, ""),
    ],
)
def test_write_errors_come_with_advice(number: int, hint: str) -> None:
    advice = write_advice(FILE, OSError(number, os.strerror(number)))
    assert hint in advice
    assert bool(hint) == bool(advice)
