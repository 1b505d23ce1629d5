"""Rereads the snapshots and the log of a running node from the disk, and verifies their checksums.

The reads run in short jobs on the snapshot worker, so that they never delay an append. The node
decides how often to take the next step (:mod:`kvorum.node.integrity.scrub`).
"""

from asyncio import Future
from collections.abc import AsyncGenerator, Callable, Generator, Iterator, Sequence
from contextlib import aclosing, closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Final

from kvorum.errors import CorruptLog, SnapshotDamaged
from kvorum.raft.messages import Snapshot
from kvorum.raft.types import Entry, EntryId, Index
from kvorum.storage.fs import FileSystem, is_damage
from kvorum.storage.layout import IDENTITY, SNAPSHOTS
from kvorum.storage.recovery import FileContent, SegmentScan
from kvorum.storage.segment import read_seal
from kvorum.storage.snapshot_file import SnapshotScan
from kvorum.storage.snapshot_store import Snapshots, snapshot_path
from kvorum.storage.wal import Wal
from kvorum.storage.worker import Worker

STEP_BYTES: Final = 1 << 20
STEP_ENTRIES: Final = 256
"""A step ends after about this many bytes or entries."""

type Steps = Generator[Sequence[Entry]]
"""Blocking steps, each of which yields the log entries that it read."""


class StoredFiles:
    """The on-disk ``DataFiles``. See that protocol for the methods' contracts."""

    def __init__(
        self,
        fs: FileSystem,
        path: Path,
        log: Wal,
        snapshots: Snapshots,
        snapshot_worker: Worker,
        *,
        is_replaced: Callable[[], bool],
        end_of_copy: Callable[[], EntryId | None],
    ) -> None:
        self._fs = fs
        self._path = path
        self._log = log
        self._snapshots = snapshots
        self._worker = snapshot_worker
        self._is_replaced = is_replaced
        self._end_of_copy = end_of_copy

    def is_in_place(self) -> Future[bool]:
        return self._log.is_in_place(self._path / IDENTITY)

    def is_replaced(self) -> Future[bool]:
        return self._worker.submit(self._is_replaced)

    def end_of_copy(self) -> Future[EntryId | None]:
        return self._worker.submit(self._end_of_copy)

    def is_snapshot_missing(self) -> Future[bool]:
        return self._worker.submit(self._is_snapshot_missing)

    def _is_snapshot_missing(self) -> bool:
        newest = self._snapshots.newest
        if newest is None:
            return False
        try:
            return not self._fs.exists(snapshot_path(self._path / SNAPSHOTS, newest))
        except OSError:  # The scrub that follows reports the error.
            return True

    def has_all_entries(self) -> bool:
        newest = self._snapshots.newest
        return self._log.usage.start <= (0 if newest is None else newest.last.index)

    async def retire_segment(self, damage: CorruptLog) -> Index | None:
        return await self._log.retire(Path(damage.file))

    async def scrub(self) -> AsyncGenerator[Sequence[Entry]]:
        for snapshot in self._snapshots.kept:
            try:
                async with aclosing(self._run(self._read_snapshot(snapshot))) as steps:
                    async for entries in steps:
                        yield entries
            except SnapshotDamaged:
                await self._snapshots.mark_corrupt(snapshot)
                raise
        for path, following in (await self._log.segments()).items():
            try:
                async with aclosing(self._run(self._read_segment(path, following))) as steps:
                    async for entries in steps:
                        yield entries
            except CorruptLog:
                if path in await self._log.segments():  # Otherwise, it was released meanwhile.
                    raise

    async def _run(self, steps: Steps) -> AsyncGenerator[Sequence[Entry]]:
        try:
            while (entries := await self._worker.submit(partial(next, steps, None))) is not None:
                yield entries
        except (SnapshotDamaged, CorruptLog) as damage:
            if not await self.is_in_place():
                raise FileNotFoundError("it is not in place") from damage
            raise
        finally:
            _ = self._worker.submit(steps.close)

    def _read_snapshot(self, snapshot: Snapshot) -> Steps:
        """Verify a snapshot. Stop if it is replaced, since an open file would keep its space."""
        if snapshot not in self._snapshots.kept:
            return
        path = snapshot_path(self._path / SNAPSHOTS, snapshot)
        unreadable = _unreadable(lambda why: SnapshotDamaged(f"{path}: {why}"))
        with unreadable, closing(SnapshotScan(self._fs, path, None, snapshot)) as scan:
            paused_at = 0
            while snapshot in self._snapshots.kept and scan.next_block() is not None:
                if scan.offset - paused_at >= STEP_BYTES:
                    paused_at = scan.offset
                    yield ()
        yield ()

    def _read_segment(self, path: Path, following: int) -> Steps:
        """Verify a segment's records before sequence number ``following``."""
        unreadable = _unreadable(partial(CorruptLog, str(path), 0))
        with unreadable, closing(self._fs.open_to_read(path)) as reader:
            scan = SegmentScan(path, FileContent(reader), None)
            read_seal(path, scan.data)
            if len(scan.data) < scan.header.size_bytes:
                raise CorruptLog(str(path), len(scan.data), "the file was truncated")
            entries: list[Entry] = []
            paused_at = 0
            for offset, batch in scan.batches(following):
                entries += batch.entries
                if len(entries) >= STEP_ENTRIES or offset - paused_at >= STEP_BYTES:
                    yield entries
                    entries, paused_at = [], offset
            scan.require(following)
        yield entries


@contextmanager
def _unreadable(damage: Callable[[str], Exception]) -> Iterator[None]:
    """Convert a missing file or a bad sector to damage, but not a lack of descriptors."""
    try:
        yield
    except OSError as error:
        if is_damage(error):
            raise damage(f"it cannot be read: {error.strerror}") from error
        raise
