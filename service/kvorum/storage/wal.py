"""The write-ahead log (WAL): one write and one sync per batch, off the event loop.

The event loop encodes a batch and passes it to a worker, which writes it and waits for the disk.
The first failure is final, because the page cache may have dropped the data that could not be
written. Nothing is retried, and every later append fails with the same error.
"""

import asyncio
import errno
from asyncio import Future
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from time import perf_counter
from typing import Final

from kvorum.errors import KvorumError
from kvorum.raft.types import ORIGIN, Entry, EntryId, HardState, Index
from kvorum.storage.fs import TEMPORARY_SUFFIX, File, FileSystem
from kvorum.storage.recovery import Recovered, recover
from kvorum.storage.segment import (
    ALIGNMENT,
    CHAIN_START,
    FIRST_SEQUENCE,
    RECORDS_OFFSET,
    SEGMENT_BYTES,
    Frame,
    HarmlessError,
    create_segment,
    encode,
    first_sequence,
    seal_segment,
    segment_path,
)
from kvorum.storage.worker import Worker

_DISK_FULL = (errno.ENOSPC, errno.EDQUOT)
_NO_SUCH_PATH = (errno.ENOENT, errno.ENOTDIR, errno.ESTALE)
_ZEROS = bytes(128 << 10)
"""Zeros that are written after a record that reaches preallocated but unwritten blocks.

The first sync of such a block must also write file system metadata. Writing zeros ahead spares the
following records that cost, about a third of their disk writes and sync time.
"""
_SMALL_BYTES: Final = 64 << 10
"""Zeros follow only records up to this size. After larger ones they cost more than they save."""

type FreeSpace = Callable[[], object]
"""A blocking callback that frees disk space by removing dispensable files."""
type UseLevel = Callable[[int], None]
"""A blocking callback that records a new format level in the data directory."""
type Observe = Callable[[float, int, int], None]
"""A callback that receives the seconds, bytes and entries of each batch, on the worker's thread."""


class LogWriteError(KvorumError):
    """The log can no longer be written, so the process must exit."""


def ignore(*_: object) -> None:
    """Do nothing. This is the default of the callbacks above."""


def create_log(fs: FileSystem, directory: Path, *, segment_bytes: int = SEGMENT_BYTES) -> None:
    """Create the first, empty segment in an existing, empty directory."""
    create_segment(
        fs, directory, first=FIRST_SEQUENCE, previous=CHAIN_START, size_bytes=segment_bytes
    ).close()


def open_log(
    fs: FileSystem,
    directory: Path,
    worker: Worker,
    *,
    base: EntryId = ORIGIN,
    segment_bytes: int = SEGMENT_BYTES,
    observe: Observe = ignore,
    use_level: UseLevel = ignore,
    free_space: FreeSpace = ignore,
) -> tuple[Wal, Recovered]:
    """Recover the log after the snapshot that ends at ``base``, and open it for appending.

    This blocks. ``segment_bytes`` applies to new segments. Raises CorruptLog or OSError.
    """
    recovered = recover(fs, directory, base)
    writer = continue_log(fs, recovered, segment_bytes=segment_bytes, free_space=free_space)
    return Wal(writer, worker, observe, use_level), recovered


def continue_log(
    fs: FileSystem,
    recovered: Recovered,
    *,
    segment_bytes: int = SEGMENT_BYTES,
    free_space: FreeSpace = ignore,
) -> LogWriter:
    """Open a recovered WAL for appending. This blocks.

    If the log does not continue the snapshot, first record the snapshot as its new base.
    """
    writer = LogWriter(fs, recovered, segment_bytes=segment_bytes, free_space=free_space)
    if recovered.void:
        try:
            writer.write(writer.frame(recovered.hard_state, (), recovered.base))
        except BaseException:
            writer.close()
            raise
    return writer


class LogWriter:
    """Encodes batches as records and writes them to segment files.

    ``frame`` runs on the event loop. The other methods block and must be called by one thread at a
    time.
    """

    def __init__(
        self, fs: FileSystem, recovered: Recovered, *, segment_bytes: int, free_space: FreeSpace
    ) -> None:
        assert segment_bytes >= RECORDS_OFFSET + 2 * ALIGNMENT, "a segment must fit a record"
        tail = recovered.tail
        self._fs = fs
        self._directory = tail.path.parent
        self._segment_bytes = segment_bytes
        self._free_space = free_space
        self._file: File = fs.open(tail.path)
        self._offset = tail.offset
        self._size_bytes = tail.size_bytes
        self._zeroed = tail.offset  # Blocks before this offset have been written.
        self.usage = recovered.usage
        self._sequence = tail.sequence
        self._checksum = tail.checksum
        self._written = tail.sequence, tail.checksum  # The same two, after the last write.
        self.hard_state = recovered.hard_state  # the last one that was encoded
        self.path = tail.path

    def frame(
        self, hard_state: HardState | None, entries: Sequence[Entry], base: EntryId | None = None
    ) -> Frame:
        """Encode the next WAL record. Records must be written in the order they were encoded.

        Raises ValueError, without changing any state, if the batch cannot be encoded.
        """
        frame = encode(self._sequence, self._checksum, hard_state, entries, base)
        self._sequence += 1
        self._checksum = frame.checksum
        self.hard_state = hard_state or self.hard_state
        return frame

    def write(self, frame: Frame) -> None:
        """Write one encoded record to the WAL durably. Raises OSError."""
        size_bytes = frame.size_bytes
        # Without its directory, the segment grows instead: failing would end a process that may
        # hold the only copy of the data. The node stops acknowledging within a second.
        if self._offset + size_bytes > self._size_bytes:
            self._if_in_place(partial(self._roll, size_bytes))
        buffers = [frame.header, frame.payload]
        end = self._offset + size_bytes
        if end > self._zeroed:
            self._zeroed = end
            if size_bytes <= _SMALL_BYTES:
                buffers.append(_ZEROS[: max(0, self._size_bytes - end)])
                self._zeroed += len(buffers[-1])
        self._file.write_durably(buffers, self._offset)
        self._offset = end
        self._written = frame.sequence + 1, frame.checksum
        self.usage.note(frame.batch)

    def check_in_place(self, *others: Path) -> bool:
        """Return whether the open segment is still at its path, and the ``others`` exist."""
        try:
            return self._file.is_at(self.path) and all(map(self._fs.exists, others))
        except OSError as cause:
            raise HarmlessError(cause) from cause

    def is_in_place(self) -> bool:
        """Return whether the open segment is known to be still at its path."""
        try:
            return self.check_in_place()
        except OSError:  # For example, a stale NFS handle. A restart could not read it either.
            return False

    def _if_in_place(self, change: Callable[[], None]) -> bool:
        """Change the log's directory. Return False if it is lost, before or during the change."""
        current = self.path
        if not self.is_in_place():
            return False
        try:
            change()
        except OSError as cause:
            attempted, self.path = self.path, current
            is_denied = cause.errno == errno.EACCES and not self.is_in_place()
            if cause.errno in _NO_SUCH_PATH or is_denied:
                return False
            self.path = attempted
            raise
        return True

    def segments(self) -> dict[Path, int]:
        """Return each segment's path, and the sequence number after its last durable record."""
        paths = self.usage.paths
        ends = [first_sequence(path.name) or 0 for path in paths[1:]]
        return dict(zip(paths, [*ends, self._written[0]], strict=True))

    def retire(self, path: Path) -> Index | None:
        """Leave the segment ``path``, and return the index at which it can be released.

        Return None if the directory is lost. Raises OSError.
        """
        current = self.path
        if not self.check_in_place():
            return None
        try:
            if path == current and not self._if_in_place(partial(self._roll, 0)):
                return None
        except OSError as cause:
            if self._fs.exists(self.path):  # No record may follow in the old segment.
                raise
            unfinished, self.path = self.path.with_name(self.path.name + TEMPORARY_SUFFIX), current
            with suppress(OSError):  # The next attempt replaces it, or the next start removes it.
                self._fs.remove(unfinished)
            raise HarmlessError(cause) from cause
        return self.usage.highest_through(path)

    def release_one(self, index: Index) -> bool:
        """Remove the oldest segment if it has no entry after ``index``. Return whether it did.

        Each removal is synced before the next, so that a crash cannot leave a gap. Raises OSError.
        """
        path = self.usage.releasable(index)
        return path is not None and self._if_in_place(partial(self._release, path))

    def _release(self, path: Path) -> None:
        with suppress(FileNotFoundError):  # It is obsolete, so its loss is harmless.
            self._fs.remove(path)
        self._fs.sync_directory(self._directory)
        self.usage.released()

    def retry_if_full[T](self, create: Callable[[], T]) -> T:
        """Call ``create``; if the disk is full, free space and call it once more.

        The retry is safe because ``create`` writes a new file from scratch.
        """
        try:
            return create()
        except OSError as cause:
            if cause.errno not in _DISK_FULL:
                raise
            self._free_space()  # Retry regardless: a snapshot may already have been removed.
            return create()

    def close(self) -> None:
        self._file.close()

    def _roll(self, record_bytes: int) -> None:
        """Switch to a new segment, and seal the old one after the new one is durable.

        An empty segment that is too small for the next record has the same name and is replaced.
        """
        size_bytes = max(self._segment_bytes, RECORDS_OFFSET + record_bytes)
        first, previous = self._written
        self.path = segment_path(self._directory, first)
        create = partial(create_segment, self._fs, self._directory, size_bytes=size_bytes)
        file = self.retry_if_full(partial(create, first=first, previous=previous))
        full, self._file = self._file, file
        with closing(full):
            seal_segment(full, first)
        self._offset = self._zeroed = RECORDS_OFFSET
        self._size_bytes = size_bytes
        self.usage.start_segment(self.path, size_bytes)


class Wal:
    """The on-disk ``LogStore``. The caller owns the worker and closes it after the log."""

    def __init__(
        self, writer: LogWriter, worker: Worker, observe: Observe, use_level: UseLevel
    ) -> None:
        self._writer = writer
        self.usage = writer.usage  # Any thread may read its totals.
        self._failure: LogWriteError | None = None  # the first failure; used only on the worker
        self._worker = worker
        self._observe = observe
        self._use_level = use_level
        self._closing: Future[None] | None = None

    @property
    def size_bytes(self) -> int:
        """The total size of the segments on disk, including preallocated space."""
        return self.usage.size_bytes

    def append(
        self, hard_state: HardState | None, entries: Sequence[Entry], base: EntryId | None = None
    ) -> Future[None]:
        """Append to the WAL, and return a future that completes when the write is durable.

        Raises ValueError if the batch cannot be encoded. The future fails with LogWriteError.
        """
        if not entries and hard_state is None and base is None:
            return _done()
        frame = self._writer.frame(hard_state, entries, base)
        return self._submit(partial(self._write, frame))

    def _write(self, frame: Frame) -> None:
        start_s = perf_counter()
        self._writer.write(frame)
        self._observe(perf_counter() - start_s, frame.size_bytes, len(frame.batch.entries))

    def release(self, index: Index) -> Future[None]:
        """Remove the segments that have no entry after ``index``.

        Each segment is a separate job, so that an append waits for at most one removal. The future
        fails with LogWriteError.
        """
        released: Future[None] = asyncio.get_running_loop().create_future()
        self._release_next(index, released)
        return released

    def _release_next(self, index: Index, released: Future[None]) -> None:
        def on_done(removed: Future[bool]) -> None:
            if released.cancelled() or removed.cancelled():
                released.cancel()
            elif (failure := removed.exception()) is not None:
                released.set_exception(failure)
            elif removed.result():
                self._release_next(index, released)
            else:
                released.set_result(None)

        self._submit(partial(self._writer.release_one, index)).add_done_callback(on_done)

    def use_level(self, level: int) -> Future[None]:
        """Record a format level in the data directory. The future fails with LogWriteError."""
        return self._submit(partial(self._writer.retry_if_full, partial(self._use_level, level)))

    def is_in_place(self, *others: Path) -> Future[bool]:
        """Check that the segment being written is still at its path, and the ``others`` exist.

        The future fails with OSError if that is unknown, or with an earlier LogWriteError.
        """
        return self._submit(partial(self._writer.check_in_place, *others))

    def segments(self) -> Future[dict[Path, int]]:
        """List each segment's path, and the sequence number after its last durable record."""
        return self._submit(self._writer.segments)

    async def retire(self, path: Path) -> Index | None:
        """Make the segment ``path`` releasable, even if it is the one being written.

        Return the index to pass to :meth:`release` once a snapshot covers it, or None if the
        directory is lost. Raises OSError if no new segment can be created, or LogWriteError.
        """
        highest = await self._submit(partial(self._writer.retire, path))
        if highest is not None:
            await self.append(self._writer.hard_state, ())
        return highest

    def _submit[T](self, job: Callable[[], T]) -> Future[T]:
        if self._closing is not None:
            failed: Future[T] = asyncio.get_running_loop().create_future()
            failed.set_exception(LogWriteError("the log is closed"))
            return failed
        return self._worker.submit(partial(self._do, job))

    def _do[T](self, job: Callable[[], T]) -> T:
        """Run a WAL operation on the worker thread. After one fails, all later ones fail too."""
        if self._failure is not None:
            raise self._failure
        try:
            return job()
        except HarmlessError:
            raise
        except Exception as cause:
            self._failure = LogWriteError(
                f"{self._writer.path}: cannot write the log: {cause}. Nothing more is written to "
                "it. Free space on the disk or replace it, then start the node again."
            )
            raise self._failure from cause

    async def close(self) -> None:
        """Finish the queued writes and close the file."""
        if self._closing is None:
            self._closing = self._worker.submit(self._writer.close)
        await asyncio.wait([self._closing])  # A cancelled caller does not cancel it.
        self._closing.result()


def _done() -> Future[None]:
    future: Future[None] = asyncio.get_running_loop().create_future()
    future.set_result(None)
    return future
