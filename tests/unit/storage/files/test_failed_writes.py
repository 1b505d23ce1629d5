"""Blocks that are unreadable after their first write failed, as on ext4 with Linux 7.3.

The kernel's behaviour is emulated here; tests/chaos/test_refused_writes.py uses a real volume.
"""

import errno
import os
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

import pytest

from kvorum.storage.files import linux
from kvorum.storage.files.disk_reader import WINDOW_BYTES
from kvorum.storage.files.file_system import OsFileSystem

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
