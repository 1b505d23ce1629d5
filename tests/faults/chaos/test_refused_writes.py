"""Acknowledged writes survive a period of failed disk writes followed by a reboot.

Linux reports a failed writeback only once. After that, reads return the data from the page cache as
if it were on disk, until the machine restarts.
"""

import mmap
import os
import shutil
import tempfile
from collections.abc import Collection, Iterator
from itertools import count
from pathlib import Path

import httpx
import pytest

from kvorum.storage.fs import OsFileSystem
from kvorum.storage.inspection import FoundRecord, read_log
from tests.faults.chaos.commands import DIRECTORY_PREFIX
from tests.faults.chaos.processes import DISK_FAILURE
from tests.faults.chaos.volume import BLOCK_BYTES, Volume, why_no_volume
from tests.support.processes.nodes import ProcessCluster
from tests.support.wait import eventually

SEGMENT_BYTES = 4 << 20
BEGIN_BYTES = 1 << 20
"""The size of the start of each log segment that stays writable."""
TIMEOUTS = {"MIN_ELECTION_TIMEOUT_MS": "500", "MAX_ELECTION_TIMEOUT_MS": "700"}
"""The default election timeouts, which leave time for syncs on the volume."""
OLD, NEW = b"o" * BLOCK_BYTES, b"n" * BLOCK_BYTES


@pytest.fixture
def volume(not_run: dict[str, str]) -> Iterator[Volume]:
    directory = Path(tempfile.mkdtemp(prefix=f"{DIRECTORY_PREFIX}{os.getpid()}-"))
    try:
        if reason := why_no_volume(directory / "trial"):
            not_run["disks that refuse writes"] = reason
            pytest.skip(reason)  # The summary lists the skip.
        with Volume(directory, size_mib=64) as made:
            yield made
    finally:
        shutil.rmtree(directory)


def refused(volume: Volume) -> Path:
    """Create a two-block file whose second block was overwritten in the page cache only."""
    path = volume.path / "file"
    path.write_bytes(OLD * 2)
    volume.run_out([path], begin_bytes=BLOCK_BYTES)
    with path.open("r+b", buffering=0) as file:
        os.pwrite(file.fileno(), NEW, BLOCK_BYTES)
        with pytest.raises(OSError, match="No space left"):
            os.fsync(file.fileno())
        os.fsync(file.fileno())
    assert path.read_bytes() == OLD + NEW, "as if it were there"
    return path


def test_a_failed_write_is_not_read_back(volume: Volume) -> None:
    path = refused(volume)
    found = OsFileSystem().read(path)
    assert found == OLD + bytes(BLOCK_BYTES)
    volume.make_room()
    volume.restart()
    assert path.read_bytes() == found


def test_a_failed_write_is_not_read_while_its_page_is_memory_mapped(volume: Volume) -> None:
    path = refused(volume)
    fs = OsFileSystem()
    with path.open("rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as used:
        assert used[BLOCK_BYTES:] == NEW
        found = fs.read(path)
        assert found == OLD + bytes(BLOCK_BYTES)
        writing = fs.open(path)
        assert not writing.shows(found)
    assert fs.read(path) == found
    assert writing.shows(found)
    writing.close()


class VolumeCluster(ProcessCluster):
    """A cluster in which the nodes numbered in ``on_volume`` keep their data on the volume."""

    def __init__(
        self, directory: Path, size: int, volume: Volume, on_volume: Collection[int]
    ) -> None:
        super().__init__(directory, size, WAL_SEGMENT_BYTES=str(SEGMENT_BYTES), **TIMEOUTS)
        self.on_volume = [self[number] for number in on_volume]
        for number in on_volume:
            self[number].environ["DATA_DIR"] = str(volume.path / f"data-{number}")

    def start_on_volume(self) -> None:
        for node in self.on_volume:
            node.launch()
        for node in self.on_volume:
            node.await_ready()

    def put(self, key: str, value: str) -> bool:
        """Write a key and return whether the write was acknowledged."""
        try:
            return self.on_volume[0].put(key, value).status_code == 200
        except httpx.TransportError:
            return False

    def get(self, key: str) -> object:
        return self.on_volume[0].request("GET", f"/key/{key}").json().get("value")

    def write_until_disk_is_full(self) -> None:
        """Write until every node on the volume has exited with a disk full error."""
        numbers = count()

        def have_exited() -> bool:
            self.put(f"large-{next(numbers)}", "x" * 100_000)
            return not any(node.is_running for node in self.on_volume)

        eventually("the nodes on the volume exit", have_exited)
        for node in self.on_volume:
            assert "No space left on device" in node.full_log


@pytest.mark.provokes(DISK_FAILURE)
@pytest.mark.parametrize(
    ("size", "on_volume"), [pytest.param(1, (1,), marks=pytest.mark.long), (3, (1, 2))]
)
def test_acknowledged_writes_survive(
    size: int, on_volume: tuple[int, ...], volume: Volume, tmp_path: Path
) -> None:
    with VolumeCluster(tmp_path, size, volume, on_volume) as cluster:
        cluster.start_all()
        logs = [node.wal for node in cluster.on_volume]
        volume.run_out(logs, begin_bytes=BEGIN_BYTES)
        cluster.write_until_disk_is_full()
        dumped = list(read_log(OsFileSystem(), logs[0].parent))  # as `kvorum wal-dump` does
        assert any(isinstance(found, FoundRecord) for found in dumped)

        volume.make_room()
        cluster.start_on_volume()
        keys = [f"small-{number}" for number in range(20)]
        assert all(cluster.put(key, key) for key in keys)

        for node in cluster.nodes:
            cluster.kill(node)
        volume.restart()
        cluster.start_on_volume()
        assert [cluster.get(key) for key in keys] == keys
        cluster.start_all()
