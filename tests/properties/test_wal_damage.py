"""A log that is truncated or corrupted at any byte is recovered as a prefix or rejected.

Truncation removes or zeroes the end of the newest segment. Corruption flips one bit in any segment.
Neither may produce different data or an unexpected error.
"""

from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import HealthCheck, assume, given, settings

from kvorum.errors import CorruptLog
from kvorum.raft.types import ORIGIN, EntryId
from kvorum.storage.recovery import Recovered, recover
from kvorum.storage.segment import RECORDS_OFFSET
from tests.simulator.memory_fs import MemoryFileSystem
from tests.support.storage.histories import histories
from tests.support.storage.logs import (
    WAL,
    Batch,
    Content,
    append,
    batch,
    content_of,
    contents,
    entry,
    flipped,
    frames,
    new_log,
    release,
    segments,
)

pytestmark = pytest.mark.system

every_byte = settings(
    max_examples=6,
    suppress_health_check=[
        HealthCheck.too_slow,
        HealthCheck.data_too_large,
        HealthCheck.filter_too_much,
    ],
)
BYTES_MAX = 8 << 10


def changed_copies(
    fs: MemoryFileSystem,
    path: Path,
    variants: Iterator[bytes],
    base: EntryId = ORIGIN,
    *,
    is_last_copy: bool = False,
) -> Iterator[tuple[bytes, Recovered | CorruptLog]]:
    """Replace ``path`` with each variant, and yield it with the result or error of recovery."""
    original = {segment: fs.read(segment) for segment in segments(fs)}
    for variant in variants:
        copy = MemoryFileSystem()
        copy.make_directory(WAL)
        for segment, data in original.items():
            copy.replace(segment, data)
        copy.replace(path, variant)
        try:
            recovered = recover(copy, WAL, base, is_last_copy=is_last_copy)
        except CorruptLog as refusal:
            yield variant, refusal
        else:
            check_accepts_writes(copy, recovered)
            yield variant, recovered


def check_accepts_writes(fs: MemoryFileSystem, recovered: Recovered) -> None:
    new = entry(recovered.base.index + len(recovered.entries) + 1, term=99)
    append(fs, recovered, [batch(new)])
    again = recover(fs, WAL, recovered.base)
    assert again.entries == [*recovered.entries, new]
    assert all("The snapshot covers" in warning for warning in again.warnings)


def batches_of(recovered: Recovered) -> int:
    return recovered.tail.sequence - 1


@every_byte
@given(histories())
def test_the_newest_segment_cut_at_every_byte_is_rejected(history: list[Batch]) -> None:
    """The missing end may have contained acknowledged records."""
    fs = new_log(history)
    newest = segments(fs)[-1]
    data = fs.read(newest)
    for _, outcome in changed_copies(fs, newest, (data[:size] for size in range(len(data)))):
        assert isinstance(outcome, CorruptLog)


@pytest.mark.long  # In CI, the previous test cuts a log at every byte.
@every_byte
@given(histories())
def test_a_last_copy_cut_at_every_byte(history: list[Batch]) -> None:
    """Recovery returns every record before the cut with a warning, or rejects the log."""
    fs = new_log(history)
    newest = segments(fs)[-1]
    data = fs.read(newest)
    ends = record_ends(history, int(newest.stem, 16))
    prefixes = contents(history)
    variants = (data[:size] for size in range(len(data)))
    for variant, outcome in changed_copies(fs, newest, variants, is_last_copy=True):
        if isinstance(outcome, CorruptLog):
            assert len(variant) < ends[-1], "nothing was lost, nothing to refuse"
            continue
        count = batches_of(outcome)
        assert content_of(outcome) == prefixes[count]
        assert count >= int(newest.stem, 16) - 1 + sum(len(variant) >= end for end in ends)
        assert outcome.warnings


@every_byte
@given(histories())
def test_the_newest_segment_zeroed_from_every_byte(history: list[Batch]) -> None:
    fs = new_log(history)
    newest = segments(fs)[-1]
    data = fs.read(newest)
    ends = record_ends(history, int(newest.stem, 16))
    prefixes = contents(history)
    used = range(RECORDS_OFFSET, ends[-1] if ends else RECORDS_OFFSET)
    variants = (data[:size].ljust(len(data), b"\0") for size in used)
    for _, outcome in changed_copies(fs, newest, variants):
        if isinstance(outcome, Recovered):
            assert content_of(outcome) == prefixes[batches_of(outcome)]


@settings(every_byte, max_examples=5)
@given(histories(max_batches=6))
def test_one_bit_flipped_at_every_byte(history: list[Batch]) -> None:
    """Recovery returns all acknowledged data or rejects the log, and never shortens it."""
    fs = new_log(history)
    whole = contents(history)[-1]
    for path in segments(fs):
        data = fs.read(path)
        variants = (flipped(data, offset, bit=offset % 8) for offset in range(len(data)))
        for _, outcome in changed_copies(fs, path, variants):
            if isinstance(outcome, Recovered):
                assert content_of(outcome) == whole


@pytest.mark.long  # In CI, the previous test flips a bit at every byte.
@settings(every_byte, max_examples=4)
@given(histories(max_batches=8))
def test_a_released_log_flipped_at_every_byte(history: list[Batch]) -> None:
    """After its snapshot, a log with released segments is as safe as a complete one."""
    whole = contents(history)[-1]
    base = snapshot_of(whole)
    assume(base != ORIGIN)
    fs = new_log(history)
    release(fs, base.index, base=base)
    assume(is_small(fs))
    for path in segments(fs):
        data = fs.read(path)
        variants = (flipped(data, offset, bit=offset % 8) for offset in range(len(data)))
        for _, outcome in changed_copies(fs, path, variants, base):
            if isinstance(outcome, Recovered):
                assert outcome.entries == whole.entries[base.index :]
                assert outcome.hard_state == whole.hard_state
                # With no entries after the snapshot, the damage is undetectable and harmless.
                assert not (outcome.void and outcome.entries)


@settings(every_byte, max_examples=4)
@given(histories(max_batches=8))
def test_a_released_log_cut_at_every_byte(history: list[Batch]) -> None:
    whole = contents(history)[-1]
    base = snapshot_of(whole)
    assume(base != ORIGIN)
    fs = new_log(history)
    release(fs, base.index, base=base)
    assume(is_small(fs))
    newest = segments(fs)[-1]
    data = fs.read(newest)
    prefixes = contents(history)
    variants = (data[:size] for size in range(len(data)))
    for _, outcome in changed_copies(fs, newest, variants, base):
        if isinstance(outcome, Recovered):
            prefix = prefixes[batches_of(outcome)].entries
            held = base in [one.id for one in prefix]
            assert outcome.entries == (prefix[base.index :] if held else [])
            assert outcome.void or held
            assert not (outcome.void and outcome.entries)


def is_small(fs: MemoryFileSystem) -> bool:
    """Return whether the log is small enough to test at every byte in reasonable time."""
    return sum(len(fs.read(path)) for path in segments(fs)) <= BYTES_MAX


def snapshot_of(content: Content) -> EntryId:
    """Return the ID of the last entry that is known to be committed."""
    commit = content.hard_state.commit
    return content.entries[commit - 1].id if commit else ORIGIN


def record_ends(history: list[Batch], first: int) -> list[int]:
    """Return the end offsets of the records in the segment that starts with record ``first``."""
    ends = [RECORDS_OFFSET]
    for frame in frames(history)[first - 1 :]:
        ends.append(ends[-1] + frame.size_bytes)
    return ends[1:] or ends
