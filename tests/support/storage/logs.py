"""Helpers that write test logs synchronously and compute their expected content."""

import itertools
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import pytest
from msgspec import Struct

from kvorum.errors import CorruptLog
from kvorum.raft.types import ORIGIN, Entry, EntryId, EntryKind, HardState, Index, NodeId, Term
from kvorum.storage.fs import FileSystem
from kvorum.storage.recovery import Recovered, recover
from kvorum.storage.segment import RECORDS_OFFSET, Frame, encode
from kvorum.storage.wal import continue_log, create_log
from tests.simulator.memory_fs import MemoryFileSystem

WAL = Path("/wal")
SEGMENT_BYTES = 2048
FIRST = WAL / "0000000000000001.wal"


class Batch(Struct, frozen=True):
    hard_state: HardState | None
    entries: tuple[Entry, ...]
    base: EntryId | None = None


class Content(Struct, frozen=True):
    """The hard state and entries that a log contains."""

    hard_state: HardState
    entries: list[Entry]


def entry(index: int, *, term: int = 1, data: bytes | None = None) -> Entry:
    content = b"entry %d of term %d" % (index, term) if data is None else data
    return Entry(Term(term), Index(index), EntryKind.COMMANDS, content)


def batch(*entries: Entry, state: HardState | None = None) -> Batch:
    return Batch(state, entries)


def state(term: int, vote: str | None = None, commit: int = 0) -> HardState:
    return HardState(Term(term), None if vote is None else NodeId(vote), Index(commit))


def contents(batches: Sequence[Batch]) -> list[Content]:
    """Return the log's expected content before the first batch and after each batch."""
    found = [Content(HardState(), [])]
    for one in batches:
        entries = found[-1].entries
        if one.entries:
            entries = entries[: one.entries[0].index - 1] + list(one.entries)
        found.append(Content(one.hard_state or found[-1].hard_state, entries))
    return found


def new_log(
    batches: Sequence[Batch] = (), *, segment_bytes: int = SEGMENT_BYTES
) -> MemoryFileSystem:
    fs = MemoryFileSystem()
    fs.make_directory(WAL)
    fs.sync_directory(WAL.parent)
    create_log(fs, WAL, segment_bytes=segment_bytes)
    append(fs, recover(fs, WAL), batches, segment_bytes=segment_bytes)
    return fs


def append(
    fs: FileSystem,
    recovered: Recovered,
    batches: Sequence[Batch],
    *,
    segment_bytes: int = SEGMENT_BYTES,
) -> None:
    writer = continue_log(fs, recovered, segment_bytes=segment_bytes)
    for one in batches:
        writer.write(writer.frame(one.hard_state, one.entries, one.base))
    writer.close()


def release(fs: FileSystem, index: int, *, base: EntryId = ORIGIN) -> None:
    """Open the log and release the segments that a snapshot at ``index`` makes obsolete."""
    writer = continue_log(fs, recover(fs, WAL, base), segment_bytes=SEGMENT_BYTES)
    while writer.release_one(Index(index)):
        pass
    writer.close()


def frames(batches: Sequence[Batch], *, sequence: int = 1, checksum: int = 0) -> list[Frame]:
    made: list[Frame] = []
    for number, one in enumerate(batches, sequence):
        made.append(encode(number, checksum, one.hard_state, one.entries, one.base))
        checksum = made[-1].checksum
    return made


def content_of(recovered: Recovered) -> Content:
    return Content(recovered.hard_state, recovered.entries)


def segments(fs: FileSystem) -> list[Path]:
    return [WAL / name for name in sorted(fs.names(WAL)) if name.endswith(".wal")]


def flipped(data: bytes, offset: int, bit: int = 0) -> bytes:
    changed = bytearray(data)
    changed[offset] ^= 1 << bit
    return bytes(changed)


def overwritten(data: bytes, offset: int, new: bytes) -> bytes:
    return data[:offset] + new + data[offset + len(new) :]


class PowerCut(Exception):
    """A simulated loss of power."""


def cut_after(operations: int) -> Callable[[str, Path], None]:
    """Return a fault that cuts the power after ``operations`` operations other than reads."""
    left = iter(range(operations))

    def fault(operation: str, _path: Path) -> None:
        if operation != "read" and next(left, None) is None:
            raise PowerCut

    return fault


def power_cuts(
    fs: MemoryFileSystem, action: Callable[[MemoryFileSystem], object]
) -> Iterator[tuple[MemoryFileSystem, bool]]:
    """Run ``action`` on copies of ``fs``, with a power cut at each of its operations in turn.

    Yields each copy and whether the action finished, which it does only on the last one.
    """
    for step in itertools.count():
        copy = fs.after_exit()
        copy.fault = cut_after(step)
        try:
            action(copy)
        except PowerCut:
            yield copy, False
        else:
            assert step, "the action did nothing"
            yield copy, True
            return


THREE = [batch(entry(i), state=state(1, "n", i - 1)) for i in (1, 2, 3)]
LONG = batch(entry(4, data=b"L" * 700))  # Spans at least two sectors.


def many(count: int = 30) -> list[Batch]:
    return [batch(entry(i, data=b"d" * 100)) for i in range(1, count + 1)]


def offsets(batches: list[Batch]) -> list[int]:
    """Return each record's offset in a one-segment log, followed by the end of the last."""
    found = [RECORDS_OFFSET]
    for frame in frames(batches):
        found.append(found[-1] + frame.size_bytes)
    return found


def refused(fs: MemoryFileSystem) -> CorruptLog:
    before = {path: fs.read(path) for path in segments(fs)}
    with pytest.raises(CorruptLog) as caught:
        recover(fs, WAL)
    assert {path: fs.read(path) for path in segments(fs)} == before, "a rejection changes nothing"
    return caught.value


def check_recovers(fs: MemoryFileSystem, expected: Content) -> list[str]:
    """Check that the log recovers to ``expected`` and accepts writes. Return the warnings."""
    first = recover(fs, WAL)
    assert content_of(first) == expected
    new = batch(entry(len(expected.entries) + 1, term=9))
    append(fs, first, [new])
    second = recover(fs, WAL)
    assert second.warnings == []
    assert content_of(second) == Content(expected.hard_state, [*expected.entries, *new.entries])
    return first.warnings
