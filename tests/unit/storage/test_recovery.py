"""Each row of the decision table in the package's docstring."""

import errno
import struct
from pathlib import Path
from typing import Any

import pytest

from kvorum.errors import CorruptLog
from kvorum.raft.types import ORIGIN, EntryId
from kvorum.storage import segment
from kvorum.storage.recovery import SegmentScan, recover
from kvorum.storage.segment import RECORD_BYTES_MIN, RECORDS_OFFSET, SECTOR_BYTES, crc32c
from tests.simulator.memory_fs import MemoryFileSystem, no_fault
from tests.support.storage.logs import (
    FIRST,
    LONG,
    SEGMENT_BYTES,
    THREE,
    WAL,
    Batch,
    Content,
    append,
    batch,
    check_recovers,
    content_of,
    contents,
    entry,
    flipped,
    frames,
    many,
    new_log,
    offsets,
    overwritten,
    refused,
    release,
    segments,
    state,
)
from tests.support.storage.snaps import at, fails_with

# --- Recovery ---------------------------------------------------------------------------


def test_everything_comes_back_over_many_segments() -> None:
    fs = new_log(many())
    assert len(segments(fs)) > 3
    assert check_recovers(fs, contents(many())[-1]) == []


def test_later_entries_replace_earlier_ones() -> None:
    batches = [*THREE, batch(entry(2, term=2)), batch(entry(3, term=3), entry(4, term=3))]
    found = content_of(recover(new_log(batches), WAL))
    assert [e.term for e in found.entries] == [1, 2, 3, 3]
    assert found.hard_state == state(1, "n", 2)


# Names and headers of segments


def test_no_segment_is_rejected() -> None:
    fs = new_log()
    fs.remove(FIRST)
    message = str(refused(fs))
    assert "is empty or missing" in message
    assert "damaged" not in message


@pytest.mark.parametrize("position", [0, 1, -1])
def test_missing_segment_is_rejected(position: int) -> None:
    fs = new_log(many())
    fs.remove(segments(fs)[position])
    assert "missing" in refused(fs).reason


def test_every_flip_in_a_segment_header_is_rejected() -> None:
    fs = new_log(many())
    path = segments(fs)[1]
    good = fs.read(path)
    for offset in range(32):
        fs.replace(path, flipped(good, offset))
        assert refused(fs).file == str(path)


def test_newer_format_is_named() -> None:
    fs = new_log()
    fs.replace(FIRST, overwritten(fs.read(FIRST), 7, b"2"))
    assert "file version 2" in refused(fs).reason


def test_renamed_segment_is_rejected() -> None:
    fs = new_log(many())
    fs.replace(segments(fs)[2], fs.read(segments(fs)[1]))
    assert "renamed from" in refused(fs).reason


def test_segment_of_another_log_is_rejected() -> None:
    fs, other = new_log(many()), new_log([batch(entry(1, term=2)), *many()[1:]])
    path = segments(fs)[1]
    assert path in segments(other)
    fs.replace(path, other.read(path))
    assert refused(fs).reason == "the segment does not continue the one before it"


def test_leftover_temporary_file_is_removed() -> None:
    fs = new_log(THREE)
    leftover = WAL / "0000000000000004.wal.tmp"
    fs.replace(leftover, b"half")
    recover(fs, WAL)
    assert not fs.exists(leftover)


def test_empty_newest_segment_is_continued() -> None:
    fs = new_log(many())
    newest = segments(fs)[-1]
    lost = int(newest.stem, 16) - 1
    fs.replace(newest, fs.read(newest)[:RECORDS_OFFSET].ljust(SEGMENT_BYTES, b"\0"))
    assert check_recovers(fs, contents(many()[:lost])[-1]) == []


def test_a_missing_seal_is_rewritten() -> None:
    """The crash came between creating the new segment and sealing the old one."""
    fs = new_log(many())
    last, newest = segments(fs)[-2:]
    unsealed = overwritten(fs.read(last), SECTOR_BYTES, bytes(12))
    fs.replace(last, unsealed)
    recover(fs, WAL)
    fs.remove(newest)
    assert "that followed it is missing" in refused(fs).reason


def test_damaged_seal_of_the_newest_is_rejected() -> None:
    fs = new_log(THREE)
    fs.replace(FIRST, flipped(fs.read(FIRST), SECTOR_BYTES + 9))
    assert "seal" in refused(fs).reason


# What was read is durable before it is used


def test_recovered_data_is_synced_first() -> None:
    """The process, not the machine, died between a write and its sync."""
    fs = new_log(THREE)
    recovered = recover(fs, WAL)
    operations: list[tuple[str, Path]] = []
    fs.fault = lambda operation, path: operations.append((operation, path))
    assert content_of(recover(fs, WAL)) == content_of(recovered)
    synced = [("open", FIRST), ("sync", FIRST)]
    assert operations[:2] == synced
    others = [(operation, path) for operation, path in operations[2:] if operation != "read"]
    assert others == [*synced, ("sync_directory", WAL)]


def after_a_failed_sync() -> MemoryFileSystem:
    """Return the state after a process exit with record 4 only in the page cache."""
    fs = new_log(THREE)
    recovered = recover(fs, WAL)
    fs.fault = fails_with(errno.ENOSPC, "sync")
    with pytest.raises(OSError, match="ENOSPC"):
        append(fs, recovered, [batch(entry(4, data=b"L" * 300))])
    return fs.after_exit()


def test_after_a_failed_sync_nothing_is_built_on_the_page_cache() -> None:
    """Writes acknowledged after the restart must survive a power cut."""
    fs = after_a_failed_sync()
    more = [batch(entry(i, term=2)) for i in (4, 5)]
    append(fs, recover(fs, WAL), more)
    expected = contents([*THREE, *more])[-1]
    assert content_of(recover(fs.after_crash(lambda: False), WAL)) == expected
    assert content_of(recover(fs.after_crash(lambda: True), WAL)) == expected


def test_recovery_fails_if_unwritten_pages_cannot_be_dropped() -> None:
    """Dropping pages is only advisory, and the next record would flush them to disk."""
    fs = after_a_failed_sync()
    fs.in_use.add(FIRST)
    before = fs.after_crash(lambda: False).read(FIRST)
    with pytest.raises(OSError, match="page cache differ from the disk") as caught:
        recover(fs, WAL)
    assert caught.value.filename == str(FIRST)
    assert fs.after_crash(lambda: True).read(FIRST) == before, "a rejection changes nothing"
    fs.in_use.clear()
    assert content_of(recover(fs, WAL)) == contents(THREE)[-1]


def test_recovery_fails_if_the_log_cannot_be_synced() -> None:
    fs = new_log(THREE)
    fs.open(FIRST).write([b"from a process that was killed"], offsets(THREE)[-1])
    fs.fault = fails_with(errno.ENOSPC, "sync")
    with pytest.raises(OSError, match="ENOSPC"):
        recover(fs, WAL)
    fs.fault = no_fault
    assert content_of(recover(fs, WAL)) == contents(THREE)[-1]


# --- Damage -----------------------------------------------------------------------------
# Torn, corrupt or misplaced records, and whether they are truncated or prevent a start.


def test_every_flip_in_an_older_segment_is_rejected() -> None:
    fs = new_log(many())
    path = segments(fs)[1]
    good = fs.read(path)
    end = len(good.rstrip(b"\0"))
    for offset in range(RECORDS_OFFSET, end):
        fs.replace(path, flipped(good, offset, bit=offset % 8))
        assert refused(fs).file == str(path)


@pytest.mark.parametrize("size", [0, 40, 600, RECORDS_OFFSET, RECORDS_OFFSET + 200])
def test_shortened_older_segment_is_rejected(size: int) -> None:
    fs = new_log(many())
    path = segments(fs)[1]
    fs.replace(path, fs.read(path)[:size])
    assert refused(fs).file == str(path)


def test_garbage_behind_the_records_of_an_older_segment_is_ignored() -> None:
    fs = new_log(many())
    path = segments(fs)[1]
    fs.replace(path, fs.read(path)[:-1] + b"!")
    assert check_recovers(fs, contents(many())[-1]) == []


def test_zeroed_record_before_the_last_is_rejected() -> None:
    batches = [*THREE, LONG, batch(entry(5))]
    start, end = offsets(batches)[3:5]
    fs = new_log(batches, segment_bytes=8192)
    fs.replace(FIRST, overwritten(fs.read(FIRST), start, bytes(end - start)))
    assert refused(fs).offset == start


def test_zeroed_records_of_the_smallest_size_are_detected() -> None:
    """The zeroed gap holds the maximum number of records that can precede the later one."""
    batches = [*THREE, *[batch(state=state(2, "n"))] * 30, batch(entry(4, term=2))]
    start, end = offsets(batches)[3], offsets(batches)[-2]
    assert end - start == 30 * RECORD_BYTES_MIN
    fs = new_log(batches, segment_bytes=8192)
    fs.replace(FIRST, overwritten(fs.read(FIRST), start, bytes(end - start)))
    assert "record 4 is missing, but a later one exists" in refused(fs).reason


def test_unwritten_sector_before_the_last_record_is_rejected() -> None:
    batches = [*THREE, LONG, batch(entry(5))]
    start = offsets(batches)[3]
    sector = start - start % SECTOR_BYTES + SECTOR_BYTES
    fs = new_log(batches, segment_bytes=8192)
    fs.replace(FIRST, overwritten(fs.read(FIRST), sector, bytes(SECTOR_BYTES)))
    caught = refused(fs)
    assert (caught.offset, "not the last" in caught.reason) == (start, True)


def test_stale_record_is_rejected() -> None:
    """An intact older record lies where the next one should be."""
    fs = new_log(THREE)
    start, second, *_, end = offsets(THREE)
    data = fs.read(FIRST)
    fs.replace(FIRST, overwritten(data, end, data[start:second]))
    assert "expected record 4, found 1" in refused(fs).reason


def test_record_of_another_history_is_rejected() -> None:
    fs = new_log(THREE)
    foreign = frames([batch(entry(4))], sequence=4, checksum=12345)[0]
    end = offsets(THREE)[-1]
    fs.replace(FIRST, overwritten(fs.read(FIRST), end, foreign.header + foreign.payload))
    assert "does not continue" in refused(fs).reason


def test_absurd_length_is_rejected() -> None:
    fs = new_log(THREE)
    chain = frames(THREE)[-1].checksum
    head = header(0xFFFFFFE0, chain=chain, sequence=4)
    fs.replace(FIRST, overwritten(fs.read(FIRST), offsets(THREE)[-1], head))
    assert "invalid record length" in refused(fs).reason


def header(length: int, *, chain: int, sequence: int) -> bytes:
    """Return a record header with a valid checksum."""
    head = struct.pack("<IIQIII", length, chain, sequence, 0, 0, 0)
    return head + struct.pack("<I", crc32c(head))


def torn(
    keep: slice, *, tail: bytes = b"", last: Batch = LONG, segment_bytes: int = 8192
) -> tuple[MemoryFileSystem, int]:
    """Return a log whose fourth record has only the sectors ``keep``, and the record's offset."""
    fs = new_log(THREE, segment_bytes=segment_bytes)
    start = offsets(THREE)[-1]
    frame = frames([last], sequence=4, checksum=frames(THREE)[-1].checksum)[0]
    full = overwritten(fs.read(FIRST), start, frame.header + frame.payload)
    cut = start - start % SECTOR_BYTES
    end = start + frame.size_bytes
    data = bytearray(fs.read(FIRST))
    for sector in range(cut, end, SECTOR_BYTES)[keep]:
        data[sector : sector + SECTOR_BYTES] = full[sector : sector + SECTOR_BYTES]
    fs.replace(FIRST, overwritten(bytes(data), end, tail) if tail else bytes(data))
    return fs, start


@pytest.mark.parametrize("keep", [slice(0, 1), slice(1, 2), slice(1, None)])
def test_torn_last_record_is_cut_with_a_warning(keep: slice) -> None:
    fs, start = torn(keep)
    [warning] = check_recovers(fs, contents(THREE)[-1])
    assert f"cut record 4 at byte {start}" in warning
    assert str(FIRST) in warning


FOREIGN = frames([batch(entry(9))], sequence=1000)[0]
ALIGNED = b"-" * 11
"""Padding at the start of an entry's data, so that what follows is aligned like a record."""


@pytest.mark.parametrize(
    "copied",
    [FOREIGN.header + FOREIGN.payload, header(64, chain=0, sequence=5)],
    ids=["a whole record of another log", "a header alone"],
)
def test_record_like_values_do_not_turn_a_torn_tail_into_damage(copied: bytes) -> None:
    """Clients may store copies of log files."""
    fs, start = torn(slice(1, None), last=batch(entry(4, data=ALIGNED + copied * 20)))
    [warning] = check_recovers(fs, contents(THREE)[-1])
    assert f"cut record 4 at byte {start}" in warning


class CountedContent(bytes):
    """Bytes that count how many of them are read."""

    read_bytes = 0

    def __getitem__(self, part: Any) -> Any:
        found = super().__getitem__(part)
        self.read_bytes += len(found)
        return found


def test_data_that_look_like_many_large_records_are_read_a_few_times() -> None:
    length = 1 << 16
    data = ALIGNED + header(length, chain=0, sequence=5) * 1000 + b"-" * length
    fs, _ = torn(slice(1, None), last=batch(entry(4, data=data)), segment_bytes=1 << 17)
    content = CountedContent(fs.read(FIRST))
    scan = SegmentScan(FIRST, content, 0)
    assert len(list(scan.batches(None))) == 3
    scan.check_tail(is_last_copy=False)
    assert len(scan.warnings) == 1
    assert content.read_bytes < 20 * len(content)


def test_torn_record_with_something_behind_it_is_rejected() -> None:
    fs, start = torn(slice(0, 1), tail=b"!")
    assert refused(fs).offset == start


def test_every_flip_in_the_last_record_is_rejected() -> None:
    """The record was written completely, so it may have been acknowledged."""
    batches = [*THREE, LONG]
    start, end = offsets(batches)[-2:]
    fs = new_log(batches, segment_bytes=8192)
    good = fs.read(FIRST)
    for offset in range(start, end):
        fs.replace(FIRST, flipped(good, offset, bit=offset % 8))
        assert refused(fs).offset == start


def test_something_in_the_sector_of_a_missing_header_is_rejected() -> None:
    fs = new_log(THREE)
    start = offsets(THREE)[-1]
    fs.replace(FIRST, overwritten(fs.read(FIRST), start + 40, b"!"))
    assert refused(fs).offset == start


def test_shortened_newest_segment_is_rejected() -> None:
    """The missing end may have held acknowledged records, and without them it must not vote."""
    fs = new_log(THREE)
    fs.replace(FIRST, fs.read(FIRST)[: offsets(THREE)[-1]])
    assert "the file was truncated" in refused(fs).reason


def test_a_truncated_last_copy_is_used_up_to_its_end() -> None:
    fs = new_log(THREE)
    fs.replace(FIRST, fs.read(FIRST)[: offsets(THREE)[-1]])
    found = recover(fs, FIRST.parent, is_last_copy=True)
    assert content_of(found) == contents(THREE)[-1]
    assert f"of {SEGMENT_BYTES} bytes" in found.warnings[0]
    assert len(fs.read(FIRST)) == SEGMENT_BYTES


# --- Replay -----------------------------------------------------------------------------
# The state that a log's batches produce, with and without a snapshot.


@pytest.mark.parametrize(
    ("bad", "reason"),
    [
        (batch(entry(5)), "entry 5 follows entry 3"),
        (batch(entry(0)), "entry 0 follows entry 3"),
        (batch(entry(4, term=0)), "entry 4 has term 0, after term 1"),
        (batch(state=state(0)), "the current term decreases"),
        (batch(state=state(1, "n", 4)), "entry 4 was committed, but the log ends with entry 3"),
    ],
)
def test_impossible_content_is_rejected(bad: Batch, reason: str) -> None:
    caught = refused(new_log([*THREE, bad]))
    assert caught.reason == reason
    assert caught.file == str(FIRST)


def released(batches: list[Batch], index: int) -> MemoryFileSystem:
    fs = new_log(batches)
    release(fs, index)
    assert segments(fs)[0] != FIRST, "something is released"
    return fs


def committed(until: int, *, commit: int) -> list[Batch]:
    """Return batches with one entry and a hard state each."""
    return [
        batch(entry(i, data=b"d" * 100), state=state(1, "n", min(i, commit)))
        for i in range(1, until + 1)
    ]


def test_entries_that_the_snapshot_covers_are_left_out() -> None:
    fs = new_log(THREE)
    found = recover(fs, WAL, at(2))
    assert found.entries == [entry(3)]
    assert (found.hard_state, found.void) == (state(1, "n", 2), False)


def test_a_released_log_continues_its_snapshot() -> None:
    fs = released(committed(30, commit=20), 20)
    first = int(segments(fs)[0].stem, 16)
    assert first <= 21
    for index in range(first - 1, 31):
        found = recover(fs, WAL, at(index))
        assert [e.index for e in found.entries] == list(range(index + 1, 31))
        assert not found.void


def test_a_released_log_rejects_an_older_snapshot() -> None:
    fs = released(committed(30, commit=20), 20)
    first = int(segments(fs)[0].stem, 16)
    with pytest.raises(CorruptLog, match=f"ends with entry {first - 1}, but .* entry {first - 2}"):
        recover(fs, WAL, at(first - 2))


def test_a_released_log_without_a_snapshot_is_rejected() -> None:
    fs = released(committed(30, commit=20), 20)
    with pytest.raises(CorruptLog, match="there is no snapshot in its place"):
        recover(fs, WAL)


def test_stale_entries_in_a_released_log_do_no_harm() -> None:
    """Overwritten entries may precede their replacements and start at a higher index."""
    batches = [
        batch(entry(1, data=b"d" * 900), state=state(1, "n", 0)),
        batch(entry(2), entry(3), entry(4)),
        batch(entry(1, term=2, data=b"d" * 900), state=state(2, "n", 0)),
        batch(entry(2, term=2), state=state(2, "n", 1)),
    ]
    fs = new_log(batches)
    whole = recover(fs, WAL, at(1, term=2))
    fs.remove(FIRST)
    found = recover(fs, WAL, at(1, term=2))
    assert content_of(found) == content_of(whole) == Content(state(2, "n", 1), [entry(2, term=2)])


def test_a_released_log_without_hard_state_is_rejected() -> None:
    fs = new_log([*committed(8, commit=8), *many(60)[8:]])
    while any(one.hard_state for one in _batches_of(fs)):
        fs.remove(segments(fs)[0])
    with pytest.raises(CorruptLog, match="no hard state"):
        recover(fs, WAL, at(40))


def _batches_of(fs: MemoryFileSystem) -> list[segment.Batch]:
    path = segments(fs)[0]
    return [found for _, found in SegmentScan(path, fs.read(path), None).batches(None)]


def test_a_base_discards_earlier_entries() -> None:
    batches = [*THREE, Batch(state(3, None, 9), (entry(10, term=3),), at(9, term=2))]
    fs = new_log([*batches, batch(entry(11, term=3))])
    found = recover(fs, WAL, at(9, term=2))
    assert content_of(found) == Content(state(3, None, 9), [entry(10, term=3), entry(11, term=3)])
    assert recover(fs, WAL, at(10, term=3)).entries == [entry(11, term=3)]


def test_a_base_without_its_snapshot_is_rejected() -> None:
    fs = new_log([*THREE, Batch(state(3, None, 9), (), at(9, term=2))])
    for base in (ORIGIN, at(2)):
        with pytest.raises(CorruptLog, match="a snapshot that ends with entry 9 of term 2"):
            recover(fs, WAL, base)
    with pytest.raises(CorruptLog, match="snapshot's term 3"):
        recover(fs, WAL, at(9, term=3))


@pytest.mark.parametrize(
    ("base", "void"),
    [(at(3), False), (at(4), True), (at(9, term=5), True), (at(3, term=2), True)],
)
def test_a_log_without_the_last_entry_of_the_snapshot_is_discarded(
    base: EntryId, void: bool
) -> None:
    fs = new_log(THREE)
    found = recover(fs, WAL, base)
    assert (found.void, found.entries) == (void, [])
    append(fs, found, [])
    again = recover(fs, WAL, base)
    assert not again.void, "the log restarts after the snapshot"
    assert again.hard_state == found.hard_state
    assert again.tail.sequence == 4 + void


def test_a_hard_state_is_never_older_than_the_snapshot() -> None:
    fs = new_log(THREE)
    assert recover(fs, WAL, at(3)).hard_state == state(1, "n", 3)
    assert recover(fs, WAL, at(3, term=2)).hard_state == state(2, None, 3)


@pytest.mark.parametrize("base", [at(1, term=2), at(2, term=2)])
def test_a_snapshot_of_another_history_is_rejected(base: EntryId) -> None:
    with pytest.raises(
        CorruptLog, match=f"committed entry {base.index} does not have the snapshot's term 2"
    ):
        recover(new_log(THREE), WAL, base)


def test_an_unknown_flag_is_rejected() -> None:
    fs = new_log()
    frame = frames([batch(entry(1))])[0]
    fields = list(struct.unpack("<IIQIII", frame.header[:28]))
    head = struct.pack("<IIQIII", *fields[:5], 16)
    content = head + struct.pack("<I", crc32c(head)) + frame.payload
    fs.replace(FIRST, overwritten(fs.read(FIRST), RECORDS_OFFSET, content))
    assert "flags unknown to this release" in refused(fs).reason
