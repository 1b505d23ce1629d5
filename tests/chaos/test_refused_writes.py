"""Acknowledged writes survive a period of failed disk writes followed by a reboot.

Linux reports a failed writeback only once. After that, reads return the data from the page cache as
if it were on disk, until the machine restarts.
"""

import mmap
import os
import shutil
import signal
import tempfile
from collections.abc import Collection, Iterator
from itertools import count
from pathlib import Path

import httpx
import pytest

from kvorum.storage.fs import OsFileSystem
from kvorum.storage.inspection import FoundRecord, read_log
from tests.chaos.commands import DIRECTORY_PREFIX
from tests.chaos.volume import BLOCK_BYTES, Volume, why_no_volume
from tests.support.nodes import PodCluster
from tests.support.wait import eventually

SEGMENT_BYTES = 4 << 20
BEGIN_BYTES = 1 << 20
"""The size of the start of each log segment that stays writable."""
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


def test_a_refused_write_is_not_read_back(volume: Volume) -> None:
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


class Cluster:
    """A cluster in which the nodes ``there`` keep their data on the volume."""

    def __init__(
        self, nodes: PodCluster, volume: Volume, there: Collection[int], client: httpx.Client
    ) -> None:
        self.nodes = nodes
        self.there = there
        self._volume = volume
        self._client = client

    def data(self, number: int) -> Path:
        return self._volume.path / f"data-{number}"

    def start(self, numbers: Collection[int]) -> None:
        for number in numbers:
            place = {"DATA_DIR": str(self.data(number))} if number in self.there else {}
            self.nodes.start(number, WAL_SEGMENT_BYTES=str(SEGMENT_BYTES), **place)

    def put(self, key: str, value: str) -> bool:
        """Write a key and return whether the write was acknowledged."""
        url = f"{self.nodes.url(min(self.there))}/key/{key}"
        try:
            return self._client.put(url, json={"value": value}).status_code == 200
        except httpx.TransportError:
            return False

    def get(self, key: str) -> object:
        answer = self._client.get(f"{self.nodes.url(min(self.there))}/key/{key}")
        return answer.json().get("value")

    def write_until_refused(self) -> None:
        """Write until every node on the volume has exited with a disk full error."""
        numbers = count()

        def ended() -> bool:
            self.put(f"large-{next(numbers)}", "x" * 100_000)
            return not any(self.nodes[number].is_running for number in self.there)

        eventually("the nodes on the volume end", ended)
        for number in self.there:
            assert "No space left on device" in self.nodes[number].full_log


@pytest.mark.parametrize(("founders", "there"), [(1, (0,)), (3, (0, 1))])
def test_acknowledged_writes_survive(
    founders: int, there: tuple[int, ...], volume: Volume, tmp_path: Path
) -> None:
    everybody = range(founders)
    with (
        PodCluster(tmp_path, founders) as nodes,
        httpx.Client(timeout=10) as client,
    ):
        cluster = Cluster(nodes, volume, there, client)
        cluster.start(everybody)
        nodes.await_ready(everybody)
        logs = [next(cluster.data(number).glob("wal/*.wal")) for number in there]
        volume.run_out(logs, begin_bytes=BEGIN_BYTES)
        cluster.write_until_refused()
        dumped = list(read_log(OsFileSystem(), logs[0].parent))  # as `kvorum wal-dump` does
        assert any(isinstance(found, FoundRecord) for found in dumped)

        volume.make_room()
        cluster.start(there)
        nodes.await_ready(there)
        keys = [f"small-{number}" for number in range(20)]
        assert all(cluster.put(key, key) for key in keys)

        for number in everybody:
            nodes[number].stop(signal.SIGKILL)
        volume.restart()
        cluster.start(there)
        nodes.await_ready(there)
        assert [cluster.get(key) for key in keys] == keys
        cluster.start(set(everybody) - set(there))
        nodes.await_ready(everybody)
