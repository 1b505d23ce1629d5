"""A backup's file is freed in steps, unless the disk fails or fills up, or the node stops."""

import asyncio
import errno
import os
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from threading import Event

import pytest

from kvorum.raft.messages import Snapshot
from kvorum.storage import snapshot_store
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.segment import crc32c
from kvorum.storage.snapshot_store import open_snapshots
from kvorum.storage.worker import SpaceReclaimer, ThreadWorker
from tests.faults.file_errors.injector import Fault, Injector, Lasting
from tests.simulator.memory_fs import nothing
from tests.support.storage.snaps import (
    CLUSTER,
    MEMBERSHIP,
    SNAPSHOTS,
    at,
    blocks_of,
    new_fs,
    opened,
    snaps,
    taken,
)

STEP_BYTES = 10_000
BLOCK = b"x" * (5 * STEP_BYTES)
"""With its header and trailer, a backup of this block takes five steps and a close."""


class Disk:
    """A snapshot store on real files, with a thread."""

    def __init__(self, path: Path) -> None:
        self.path = path / "snapshots"
        self.worker, self.reclaimer = ThreadWorker("snapshots"), SpaceReclaimer()
        self.store = open_snapshots(
            OsFileSystem(), self.path, self.worker, CLUSTER, reclaimer=self.reclaimer
        )

    async def backup(self, index: int = 5) -> Snapshot:
        sink = self.store.create(at(index), MEMBERSHIP, keep=False)
        try:
            await sink.write(BLOCK)
            return await sink.finish()
        except OSError:
            await sink.abort()
            raise

    async def is_intact(self, snapshot: Snapshot) -> bool:
        return crc32c(await self.store.read(snapshot, 0, snapshot.size_bytes)) == snapshot.checksum

    def open_bytes(self) -> int:
        """Return the size of the files that this process has open in the directory."""
        sizes = {}
        for link in Path("/proc/self/fd").iterdir():
            with suppress(FileNotFoundError):  # The descriptor was closed meanwhile.
                if link.readlink().parent == self.path:
                    status = link.stat()
                    sizes[status.st_ino] = status.st_size
        return sum(sizes.values())

    async def sizes_between_jobs(self) -> list[int]:
        """Return each ``open_bytes`` that other jobs see, until no more jobs are submitted."""
        sizes = [await self.worker.submit(self.open_bytes) for _ in range(20)]
        return list(dict.fromkeys(sizes))

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Keep the jobs that the block submits in the queue."""
        resumed = Event()
        _ = self.worker.submit(resumed.wait)
        try:
            yield
        finally:
            resumed.set()

    async def start_freeing(self, backup: Snapshot) -> None:
        """Release a backup, and return with some of its steps still to be submitted."""
        self.store.release_snapshot(backup)
        await self.worker.submit(self.open_bytes)
        assert 0 < await self.worker.submit(self.open_bytes) < backup.size_bytes


@pytest.fixture(autouse=True)
def small_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(snapshot_store, "FREE_STEP_BYTES", STEP_BYTES)


@pytest.fixture
async def disk(tmp_path: Path) -> AsyncIterator[Disk]:
    disk = Disk(tmp_path)
    yield disk
    await disk.worker.close()


async def test_each_step_is_a_job_and_is_synced(
    disk: Disk, monkeypatch: pytest.MonkeyPatch
) -> None:
    backup, synced = await disk.backup(), []
    monkeypatch.setattr(os, "fsync", lambda descriptor: synced.append(os.fstat(descriptor).st_size))
    disk.store.release_snapshot(backup)
    steps = [backup.size_bytes - step * STEP_BYTES for step in range(1, 6)]
    assert await disk.sizes_between_jobs() == [backup.size_bytes, *steps[:-1], 0]
    assert synced == steps


async def test_a_backup_stays_intact_until_its_last_download_ends(disk: Disk) -> None:
    first, second = await disk.backup(), await disk.backup()
    assert first == second
    disk.store.release_snapshot(first)
    assert (await disk.sizes_between_jobs())[-1] == second.size_bytes
    assert await disk.is_intact(second)
    disk.store.release_snapshot(second)
    assert (await disk.sizes_between_jobs())[-1] == 0


async def test_a_snapshot_of_the_same_entry_stays_intact(disk: Disk) -> None:
    backup = await disk.backup()
    disk.store.release_snapshot(backup)
    kept = await taken(disk.store, at(5), [BLOCK])
    assert kept == backup
    await disk.store.check(kept)
    disk.store.release_snapshot(kept)
    assert (await disk.sizes_between_jobs())[-1] == 0
    assert await blocks_of(disk.store, kept) == [BLOCK]


async def test_all_space_is_freed_at_once_when_the_log_needs_it(disk: Disk) -> None:
    released, downloading = await disk.backup(5), await disk.backup(6)
    disk.store.release_snapshot(released)
    assert disk.reclaimer.reclaim()  # This blocks the event loop, so no step is submitted.
    assert disk.open_bytes() == 0
    disk.store.release_snapshot(downloading)
    assert await disk.sizes_between_jobs() == [0]


async def test_a_shutdown_does_not_wait_for_the_remaining_steps(disk: Disk) -> None:
    await disk.start_freeing(await disk.backup(5))
    await disk.store.close()
    assert disk.open_bytes() == 0


async def test_a_shutdown_frees_the_backup_of_a_cancelled_caller(disk: Disk) -> None:
    sink = disk.store.create(at(5), MEMBERSHIP, keep=False)
    await sink.write(BLOCK)
    with disk.paused():
        assert sink.finish().cancel()
    assert await disk.worker.submit(disk.open_bytes) > len(BLOCK)
    await disk.store.close()
    assert disk.open_bytes() == 0


async def _back_up_with(path: Path, fault: Fault | None) -> Injector:
    """Take and release a backup despite a fault, and check that it leaves nothing behind."""
    OsFileSystem().make_directory(path)
    injector = Injector(path, fault, ())
    with injector.installed():
        disk = Disk(path)
        try:
            with injector.failing(), suppress(OSError):
                disk.store.release_snapshot(await disk.backup())
                for _ in range(10):
                    await disk.worker.submit(int)
            assert disk.open_bytes() == 0, f"{fault}: {injector.failed}"
            kept = await taken(disk.store, at(5), [BLOCK])  # It has the same temporary name.
            disk.store.release_snapshot(await disk.backup(6))
            assert (await disk.sizes_between_jobs())[-1] == 0
            assert await blocks_of(disk.store, kept) == [BLOCK]
        finally:
            await disk.worker.close()
    return injector


@pytest.mark.parametrize(
    ("number", "lasting"), [(errno.EIO, Lasting.DISK), (errno.ENOSPC, Lasting.ONCE)]
)
async def test_no_failed_call_leaks_space_or_harms_a_later_snapshot(
    tmp_path: Path, number: int, lasting: Lasting
) -> None:
    calls = [name for name, _ in (await _back_up_with(tmp_path / "healthy", None)).calls]
    assert calls.count("ftruncate") == 5
    for position in range(len(calls)):
        injector = await _back_up_with(tmp_path / f"{position}", Fault(position, number, lasting))
        assert injector.failed


@pytest.mark.parametrize("keep", [nothing, lambda: True])
async def test_a_restart_after_a_power_loss_between_steps_finds_only_the_snapshot(
    keep: Callable[[], bool],
) -> None:
    store = opened(fs := new_fs())
    kept = await taken(store, at(5), [BLOCK])
    names, crashed = snaps(fs), []
    sink = store.create(at(5), MEMBERSHIP, keep=False)
    await sink.write(BLOCK)
    fs.sync_directory(SNAPSHOTS)  # The temporary name survives unless its removal does.
    backup = await sink.finish()
    fs.fault = lambda *_: crashed.append(fs.after_crash(keep))
    store.release_snapshot(backup)
    while len(crashed) < 10:  # noqa: ASYNC110 - no event signals a step
        await asyncio.sleep(0)
    for survivor in crashed:
        restarted = opened(survivor)
        await restarted.remove_stale_files()
        assert snaps(survivor) == names
        assert await blocks_of(restarted, kept) == [BLOCK]
