"""After a power cut, the log has every acknowledged batch in order, and nothing spurious."""

import errno
from collections.abc import Sequence
from pathlib import Path
from random import Random

from hypothesis import given, settings
from hypothesis import strategies as st

from kvorum.storage.recovery import Recovered, recover
from kvorum.storage.wal import continue_log
from tests.simulator.memory_fs import Fault, MemoryFileSystem
from tests.support.storage.histories import histories
from tests.support.storage.logs import (
    SEGMENT_BYTES,
    WAL,
    Batch,
    PowerCut,
    content_of,
    contents,
    cut_after,
    new_log,
)


def acknowledged(fs: MemoryFileSystem, recovered: Recovered, batches: Sequence[Batch]) -> int:
    """Write until a power cut or an I/O error, and return the number of durable batches."""
    done = 0
    try:
        writer = continue_log(fs, recovered, segment_bytes=SEGMENT_BYTES)
        for batch in batches:
            writer.write(writer.frame(batch.hard_state, batch.entries, batch.base))
            done += 1
    except PowerCut, OSError:
        return done
    return done


@settings(max_examples=200)
@given(
    history=histories(),
    operations=st.lists(st.integers(0, 60), min_size=1, max_size=4),
    seed=st.integers(0, 2**32),
)
def test_acknowledged_batches_survive_power_cuts(
    history: list[Batch], operations: list[int], seed: int
) -> None:
    """Recovery finds the acknowledged batches, and possibly the one that was being written."""
    random = Random(seed)
    likely = random.choice((0.0, 0.1, 0.5, 0.9, 1.0))
    expected = contents(history)
    fs, held = new_log(), 0
    for count in operations:
        recovered = recover(fs, WAL)
        assert content_of(recovered) == expected[held]
        fs.fault = cut_after(count)
        done = acknowledged(fs, recovered, history[held:])
        fs = fs.after_crash(lambda: random.random() < likely)
        found = recover(fs, WAL).tail.sequence - 1
        assert held + done <= found <= min(held + done + 1, len(history))
        held = found
    assert content_of(recover(fs, WAL)) == expected[held]


def ends() -> st.SearchStrategy[list[tuple[int, bool]]]:
    """Generate process crashes: the number of disk operations, and whether power is also lost."""
    return st.lists(st.tuples(st.integers(0, 40), st.booleans()), min_size=2, max_size=6)


@settings(max_examples=200)
@given(history=histories(), ends=ends(), seed=st.integers(0, 2**32))
def test_acknowledged_batches_survive_failed_syncs(
    history: list[Batch], ends: list[tuple[int, bool]], seed: int
) -> None:
    check_survives_failures(history, ends, seed)


def check_survives_failures(
    history: list[Batch], ends: list[tuple[int, bool]], number: int
) -> None:
    """Check that acknowledged batches survive repeated I/O errors, restarts and power cuts."""
    random = Random(number)

    def keep() -> bool:
        return random.random() < 0.5

    expected = contents(history)
    fs, held = new_log(), 0
    for count, power in ends:
        recovered = recover(fs, WAL)
        found = recovered.tail.sequence - 1
        assert held <= found <= held + 1
        assert content_of(recovered) == expected[found]
        fs.half_done = keep
        fs.fault = failing_after(count)
        held = found + acknowledged(fs, recovered, history[found:])
        fs = fs.after_crash(keep) if power else fs.after_exit()
    assert recover(fs.after_crash(keep), WAL).tail.sequence - 1 >= held


def failing_after(operations: int) -> Fault:
    """Return a fault that allows ``operations`` operations and fails the next with EIO."""
    left = iter(range(operations + 1))

    def fault(_operation: str, path: Path) -> None:
        if next(left, None) == operations:
            raise OSError(errno.EIO, "Input/output error", str(path))

    return fault


@settings(max_examples=100)
@given(history=histories(), operations=st.integers(0, 8), seed=st.integers(0, 2**32))
def test_a_power_cut_during_recovery_loses_nothing(
    history: list[Batch], operations: int, seed: int
) -> None:
    random = Random(seed)

    def keep() -> bool:
        return random.random() < 0.5

    fs = new_log()
    recovered = recover(fs, WAL)
    fs.fault = cut_after(random.randrange(40))
    done = acknowledged(fs, recovered, history)
    fs = fs.after_crash(keep)
    fs.fault = cut_after(operations)
    try:
        returned = recover(fs, WAL).tail.sequence - 1
    except PowerCut:
        returned = done
    found = recover(fs.after_crash(keep), WAL).tail.sequence - 1
    assert done <= returned <= found <= done + 1
