"""The write-ahead log: one write and one sync per batch, off the event loop.

The event loop encodes a batch and hands the bytes to a worker, which writes and waits for
the disk. The first failure is final because the page cache may have dropped what could not
be written: nothing is retried, every later append fails the same way.
"""

import asyncio
import errno
from asyncio import Future
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from time import perf_counter
from typing import Any, TypeVar

from kvorum.errors import KvorumError
from kvorum.raft.types import ORIGIN, Entry, EntryId, HardState, Index
from kvorum.storage.fs import File, FileSystem
from kvorum.storage.recovery import Recovered, recover
from kvorum.storage.segment import (
    ALIGNMENT,
    CHAIN_START,
    FIRST_SEQUENCE,
    RECORDS_OFFSET,
    SEGMENT_BYTES,
    Frame,
    create_segment,
    encode,
    seal_segment,
    segment_path,
)
from kvorum.storage.worker import Worker

T = TypeVar("T")

_NO_ROOM = (errno.ENOSPC, errno.EDQUOT)
_ZEROS = bytes(128 << 10)
"""Written behind a record that reaches blocks which were only reserved.

The first sync of such a block also has to write, one after the other, that the file has it now. The
records that follow find it written already: their syncs take a third of the writes and of the time
less."""
_SMALL_BYTES = 64 << 10
"""Larger records gain less than the zeros cost."""

MakeRoom = Callable[[], object]
"""Removes what the node can do without. Blocks."""
UseLevel = Callable[[int], None]
"""Makes the data directory say that it may hold things of that format level. Blocks."""
Observe = Callable[[float, int, int], None]
"""``f(seconds, bytes, entries)``: one batch became durable."""


class LogWriteError(KvorumError):
    """The log cannot be written any more: the process must end."""


def ignore(_seconds: float, _size_bytes: int, _entries: int) -> None:
    """An observer that does not observe."""


def no_room() -> None:
    """Nothing can be removed for the log."""


def any_level(_level: int) -> None:
    """For a log that is in no data directory."""


def create_log(fs: FileSystem, directory: Path, *, segment_bytes: int = SEGMENT_BYTES) -> None:
    """Create the first, empty segment in an existing, empty directory."""
    file = create_segment(
        fs, directory, first=FIRST_SEQUENCE, previous=CHAIN_START, size_bytes=segment_bytes
    )
    file.close()


def open_log(
    fs: FileSystem,
    directory: Path,
    worker: Worker,
    *,
    base: EntryId = ORIGIN,
    segment_bytes: int = SEGMENT_BYTES,
    observe: Observe = ignore,
    use_level: UseLevel = any_level,
    make_room: MakeRoom = no_room,
) -> tuple["Wal", Recovered]:
    """Recover a log behind the snapshot that ends with ``base``, and continue it.

    Blocks. ``segment_bytes`` holds for new segments. Raises CorruptLog, and OSError.
    """
    recovered = recover(fs, directory, base)
    writer = continue_log(fs, recovered, segment_bytes=segment_bytes, make_room=make_room)
    return Wal(writer, worker, observe, use_level), recovered


def continue_log(
    fs: FileSystem,
    recovered: Recovered,
    *,
    segment_bytes: int = SEGMENT_BYTES,
    make_room: MakeRoom = no_room,
) -> "LogWriter":
    """Ready to append; if the log on disk is void, it says so from here on. Blocks."""
    writer = LogWriter(fs, recovered, segment_bytes=segment_bytes, make_room=make_room)
    if recovered.void:
        try:
            writer.write(writer.frame(recovered.hard_state, (), recovered.base))
        except BaseException:
            writer.close()
            raise
    return writer


class LogWriter:
    """Makes frames of batches and puts them where they belong.

    ``frame`` is for the event loop; the rest blocks, and is used by one thread at a time.
    """

    def __init__(
        self,
        fs: FileSystem,
        recovered: Recovered,
        *,
        segment_bytes: int,
        make_room: MakeRoom = no_room,
    ) -> None:
        assert segment_bytes >= RECORDS_OFFSET + 2 * ALIGNMENT, "room for a record"
        tail = recovered.tail
        self._fs = fs
        self._directory = tail.path.parent
        self._segment_bytes = segment_bytes
        self._make_room = make_room
        self._file: File = fs.open(tail.path)
        self._offset = tail.offset
        self._size_bytes = tail.size_bytes
        self._zeroed = tail.offset  # blocks before that were written
        self._usage = recovered.usage
        self._sequence = tail.sequence
        self._checksum = tail.checksum
        self.path = tail.path

    @property
    def log_size_bytes(self) -> int:
        """What the segments take on the disk; may be asked from any thread."""
        return self._usage.size_bytes

    def frame(
        self, hard_state: HardState | None, entries: Sequence[Entry], base: EntryId | None = None
    ) -> Frame:
        """The next record; write it before anything else. Raises ValueError, changing nothing."""
        frame = encode(self._sequence, self._checksum, hard_state, entries, base)
        self._sequence += 1
        self._checksum = frame.checksum
        return frame

    def write(self, frame: Frame) -> None:
        """Write one frame durably; raises OSError."""
        size_bytes = frame.size_bytes
        if self._offset + size_bytes > self._size_bytes:
            self._roll(frame)
        buffers = [frame.header, frame.payload]
        end = self._offset + size_bytes
        if end > self._zeroed:
            self._zeroed = end
            if size_bytes <= _SMALL_BYTES:
                buffers.append(_ZEROS[: self._size_bytes - end])
                self._zeroed += len(buffers[-1])
        self._file.write_durably(buffers, self._offset)
        self._offset = end
        self._usage.note(frame.batch)

    def release_one(self, index: Index) -> bool:
        """Remove the oldest segment if it holds nothing but entries up to ``index``: was there one?

        Durably before the next, so that no crash leaves a gap. Raises OSError.
        """
        path = self._usage.releasable(index)
        if path is None:
            return False
        self._fs.remove(path)
        self._fs.sync_directory(self._directory)
        self._usage.released()
        return True

    def with_room(self, create: Callable[[], T]) -> T:
        """``create`` writes a file of its own, so another try can lose nothing."""
        try:
            return create()
        except OSError as cause:
            if cause.errno not in _NO_ROOM:
                raise
            self._make_room()  # a snapshot may have met the full disk, too, and be gone already
            return create()

    def close(self) -> None:
        self._file.close()

    def _roll(self, frame: Frame) -> None:
        """Continue in a new segment; the old one learns of it only once it is durable.

        An empty segment that is too small has the same name: it is replaced.
        """
        size_bytes = max(self._segment_bytes, RECORDS_OFFSET + frame.size_bytes)
        self.path = segment_path(self._directory, frame.sequence)
        file = self.with_room(partial(self._next_segment, frame, size_bytes))
        full, self._file = self._file, file
        try:
            seal_segment(full, frame.sequence)
        finally:
            full.close()
        self._offset = self._zeroed = RECORDS_OFFSET
        self._size_bytes = size_bytes
        self._usage.begin(self.path, size_bytes)

    def _next_segment(self, frame: Frame, size_bytes: int) -> File:
        return create_segment(
            self._fs,
            self._directory,
            first=frame.sequence,
            previous=frame.previous,
            size_bytes=size_bytes,
        )


class _Append:
    """One batch on its way to the disk: a job of the worker, and its report to the loop."""

    __slots__ = ("_frame", "_observe", "_seconds", "_writer")

    def __init__(self, writer: LogWriter, frame: Frame, observe: Observe) -> None:
        self._writer = writer
        self._frame = frame
        self._observe = observe
        self._seconds = 0.0

    def __call__(self) -> None:
        started = perf_counter()
        self._writer.write(self._frame)
        self._seconds = perf_counter() - started

    def report(self, future: "Future[None]") -> None:
        if not future.cancelled() and future.exception() is None:
            frame = self._frame
            self._observe(self._seconds, frame.size_bytes, len(frame.batch.entries))


class Wal:
    """The port ``LogStore`` on disk. Whoever made the worker closes it, after the log."""

    def __init__(
        self,
        writer: LogWriter,
        worker: Worker,
        observe: Observe = ignore,
        use_level: UseLevel = any_level,
    ) -> None:
        self._writer = writer
        self._failure: LogWriteError | None = None  # the first one; only the worker looks at it
        self._worker = worker
        self._observe = observe
        self._use_level = use_level
        self._closing: Future[None] | None = None

    @property
    def size_bytes(self) -> int:
        """What the segments take on the disk, space reserved included."""
        return self._writer.log_size_bytes

    def append(
        self, hard_state: HardState | None, entries: Sequence[Entry], base: EntryId | None = None
    ) -> "Future[None]":
        """Write one batch; the future is done when it is durable.

        Raises ValueError for a batch that cannot be encoded; the future fails with
        LogWriteError.
        """
        if not entries and hard_state is None and base is None:
            return _done()
        frame = self._writer.frame(hard_state, entries, base)
        append = _Append(self._writer, frame, self._observe)
        future = self._submit(append)
        future.add_done_callback(append.report)
        return future

    def release(self, index: Index) -> "Future[None]":
        """Fails like an append. Those that come meanwhile wait for one segment, not for all."""
        released: Future[None] = asyncio.get_running_loop().create_future()
        self._release_next(index, released)
        return released

    def _release_next(self, index: Index, released: "Future[None]") -> None:
        def go_on(removed: "Future[bool]") -> None:
            if released.cancelled() or removed.cancelled():
                released.cancel()
            elif (failure := removed.exception()) is not None:
                released.set_exception(failure)
            elif removed.result():
                self._release_next(index, released)
            else:
                released.set_result(None)

        self._submit(partial(self._writer.release_one, index)).add_done_callback(go_on)

    def use_level(self, level: int) -> "Future[None]":
        """Fails like an append."""
        return self._submit(partial(self._writer.with_room, partial(self._use_level, level)))

    def _submit(self, job: Callable[[], T]) -> "Future[T]":
        if self._closing is not None:
            return _failed(LogWriteError("the log is closed"))
        return self._worker.submit(partial(self._do, job))

    def _do(self, job: Callable[[], T]) -> T:
        """On the worker: after the first failure, nothing is tried any more."""
        if self._failure is not None:
            raise self._failure
        try:
            return job()
        except Exception as cause:
            self._failure = _failure(self._writer.path, cause)
            raise self._failure from cause

    async def close(self) -> None:
        """Finish what is queued, close the file."""
        if self._closing is None:
            self._closing = self._worker.submit(self._writer.close)
        await asyncio.shield(self._closing)


def _done() -> "Future[None]":
    future: Future[None] = asyncio.get_running_loop().create_future()
    future.set_result(None)
    return future


def _failed(failure: LogWriteError) -> "Future[Any]":
    future: Future[Any] = asyncio.get_running_loop().create_future()
    future.set_exception(failure)
    return future


def _failure(path: Path, cause: Exception) -> LogWriteError:
    return LogWriteError(
        f"{path}: cannot write the log: {cause}. Nothing more is written to it. "
        "Free space on the disk or replace it, then start the node again."
    )
