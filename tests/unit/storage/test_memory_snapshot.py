"""Backups that are held in memory because the disk cannot take them."""

import errno
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvorum.storage.cgroup import available_bytes
from kvorum.storage.snapshot_file import (
    CHECK_EVERY_BYTES,
    RESERVE_BYTES,
    MemoryFile,
)
from tests.support.storage.snaps import MEMBERSHIP, at, fails_with, new_fs, opened, written


async def test_a_memory_snapshot_has_the_same_bytes_as_a_file() -> None:
    store = opened(fs := new_fs())
    on_disk = await written(store.create(at(5), MEMBERSHIP, keep=False))
    expected = await store.read(on_disk, 0, on_disk.size_bytes)
    store.release_snapshot(on_disk)
    fs.fault = fails_with(errno.ENOSPC, "create")
    for _ in range(2):
        assert await written(store.create_in_memory(at(5), MEMBERSHIP)) == on_disk
    for _ in range(2):
        assert await store.read(on_disk, 0, on_disk.size_bytes + 1) == expected
        store.release_snapshot(on_disk)
    with pytest.raises(FileNotFoundError):
        await store.read(on_disk, 0, 1)


@given(st.lists(st.binary(max_size=5), min_size=1), st.integers(0, 30), st.integers(0, 30))
def test_any_range_can_be_read(parts: list[bytes], offset: int, size_bytes: int) -> None:
    file = MemoryFile(lambda: None)
    file.append(*parts)
    assert file.read(offset, size_bytes) == b"".join(parts)[offset : offset + size_bytes]


def test_it_stops_growing_when_memory_is_short() -> None:
    left = [RESERVE_BYTES, RESERVE_BYTES - 1]
    file, part = MemoryFile(lambda: left.pop(0)), bytes(CHECK_EVERY_BYTES)
    file.append(part)
    with pytest.raises(OSError, match="only 63 MiB of memory are left"):
        file.append(part)


V1, V2 = "sys/fs/cgroup/memory", "sys/fs/cgroup"
MACHINE = {"proc/meminfo": "MemTotal: 9 kB\nMemAvailable: 2 kB\nHugePages_Total: 0\n"}


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({}, None),
        (MACHINE | {f"{V2}/memory.max": "max\n", f"{V2}/memory.current": "1\n"}, 2048),
        (
            MACHINE
            | {
                "proc/self/cgroup": "0::/system.slice/kvorum.service\n",
                f"{V2}/system.slice/memory.max": "1000\n",
                f"{V2}/system.slice/memory.current": "900\n",
                f"{V2}/system.slice/memory.stat": "anon 5\ninactive_file 50\n",
            },
            150,
        ),
        (
            {
                f"{V1}/memory.limit_in_bytes": "1000\n",
                f"{V1}/memory.usage_in_bytes": "990\n",
                f"{V1}/memory.stat": "total_inactive_file 5\n",
            },
            15,
        ),
    ],
)
def test_the_tightest_limit_counts(
    files: dict[str, str], expected: int | None, tmp_path: Path
) -> None:
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert available_bytes(tmp_path) == expected
