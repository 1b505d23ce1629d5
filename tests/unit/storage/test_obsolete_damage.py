"""Recovery skips damage in the part of the log that the snapshot covers, and no other damage."""

import errno
from pathlib import Path

import pytest

from kvorum.errors import CorruptLog
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.recovery import recover
from kvorum.storage.segment import ALIGNMENT, HEADER_BYTES, RECORDS_OFFSET, SECTOR_BYTES
from tests.simulator.memory_fs import MemoryFileSystem
from tests.support.storage.logs import (
    FIRST,
    WAL,
    Batch,
    Content,
    append,
    batch,
    content_of,
    entry,
    flipped,
    frames,
    new_log,
    offsets,
    overwritten,
    release,
    segments,
    state,
)
from tests.support.storage.snaps import at, fails_with

BATCHES = [batch(entry(i, data=b"d" * 100), state=state(1, "n", i - 1)) for i in range(1, 31)]
STARTS = offsets(BATCHES)
SNAPSHOT = at(20)
EXPECTED = Content(state(1, "n", 29), [one.entries[0] for one in BATCHES[20:]])


def damaged(batches: list[Batch], *places: int) -> MemoryFileSystem:
    """Return a log of one segment with a flipped bit at each of the offsets."""
    fs = new_log(batches, segment_bytes=16 << 10)
    for offset in places:
        fs.replace(FIRST, flipped(fs.read(FIRST), offset))
    return fs


def test_a_flipped_bit_is_skipped_exactly_if_the_snapshot_covers_its_record() -> None:
    for offset in range(RECORDS_OFFSET, STARTS[-1], 13):
        fs = damaged(BATCHES, offset)
        if offset < STARTS[20]:
            recovered = recover(fs, WAL, SNAPSHOT)
            assert content_of(recovered) == EXPECTED, offset
            assert "The snapshot covers" in recovered.warnings[0]
        else:
            with pytest.raises(CorruptLog):
                recover(fs, WAL, SNAPSHOT)


def test_several_damaged_records_and_a_lost_sector_are_skipped_and_the_log_continues() -> None:
    fs = damaged(BATCHES, STARTS[1], STARTS[2] + HEADER_BYTES, STARTS[15] + 50)
    fs.replace(FIRST, overwritten(fs.read(FIRST), 4 * SECTOR_BYTES, bytes(SECTOR_BYTES)))
    append(fs, recover(fs, WAL, SNAPSHOT), [batch(entry(31))])
    assert recover(fs, WAL, SNAPSHOT).entries == [*EXPECTED.entries, entry(31)]


@pytest.mark.parametrize("harm", ["header", "last record", "truncated", "missing", "bad sector"])
def test_an_obsolete_segment_is_skipped_and_later_released(harm: str) -> None:
    fs = new_log(BATCHES)
    path = segments(fs)[1]
    content = fs.read(path)
    match harm:
        case "header":
            fs.replace(path, flipped(content, 9))
        case "last record":
            fs.replace(path, flipped(content, len(content.rstrip(b"\0")) - 1))
        case "truncated":
            fs.replace(path, content[:1100])
        case "missing":
            fs.remove(path)
        case _:
            fs.fault = fails_with(errno.EIO, "read", path.name)
    assert content_of(recover(fs, WAL, SNAPSHOT)) == EXPECTED
    release(fs, 20, base=SNAPSHOT)
    assert recover(fs, WAL, SNAPSHOT).warnings == []


@pytest.mark.parametrize(
    "after",
    [
        pytest.param([], id="nothing"),
        pytest.param([batch(entry(4), entry(5))], id="no hard state: a vote may be lost"),
        pytest.param([batch(state=state(1, "n", 3))], id="no entries: some may be lost"),
        pytest.param([batch(entry(5), state=state(1, "n", 2))], id="the term may differ"),
    ],
)
def test_damage_is_rejected_unless_later_records_replace_all_it_could_hold(
    after: list[Batch],
) -> None:
    batches = [*BATCHES[:2], batch(entry(3), entry(4), state=state(1, "n", 2)), *after]
    with pytest.raises(CorruptLog, match="record 3"):
        recover(damaged(batches, STARTS[2] + 50), WAL, at(4))


def test_a_record_that_also_holds_entries_after_the_snapshot_is_not_skipped() -> None:
    batches = [batch(entry(1), entry(2), entry(3)), BATCHES[3]]
    with pytest.raises(CorruptLog, match="record 1"):
        recover(damaged(batches, RECORDS_OFFSET + 50), WAL, at(2))


def test_a_value_that_looks_like_a_record_is_not_replayed() -> None:
    (inner,) = frames([batch(entry(2, term=7), state=state(7))], sequence=2)
    lookalike = inner.header + inner.payload
    for padding in range(ALIGNMENT):
        batches = [batch(entry(1, data=b"p" * (64 + padding) + lookalike)), *BATCHES[1:5]]
        recovered = recover(damaged(batches, RECORDS_OFFSET + 40), WAL, at(3))
        assert recovered.hard_state == state(1, "n", 4)


def test_a_missing_log_directory_is_reported_as_a_corrupt_log(tmp_path: Path) -> None:
    with pytest.raises(CorruptLog, match="is empty or missing"):
        recover(OsFileSystem(), tmp_path / "wal", SNAPSHOT)
