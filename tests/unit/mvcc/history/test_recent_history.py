"""Recent revisions outlast the history's limits, up to a hard limit on their size."""

import pytest
from msgspec.structs import replace

from kvorum.mvcc.commands import (
    Put,
    Stamp,
    checked_index_of,
    decode_batch,
    encode_batch,
    encode_command,
    stamped,
)
from kvorum.mvcc.history.histories import RECENT_STEP_MS
from kvorum.mvcc.state_machine import StateMachine

STRICT = Stamp(1000, 100, 60, 1000, 3600, 10_000)
RECENT = replace(STRICT, history_age_s_min=30, history_recent_bytes_max=50_000)


def rewrite(machine: StateMachine, stamp: Stamp, times: int, value: bytes = b"1" * 1000) -> None:
    for _ in range(times):
        index = machine.applied_index + 1
        put = Put(f"r{index}", b"hot", value, after_index=index)
        machine.apply(index, encode_batch([encode_command(put)], stamp))


def idle_until(machine: StateMachine, stamp: Stamp, time_ms: int) -> None:
    machine.apply(machine.applied_index + 1, encode_batch([], replace(stamp, time_ms=time_ms)))


@pytest.mark.parametrize(
    "stamp",
    [RECENT, replace(RECENT, history_revisions_max=5, history_bytes_max=50_000)],
    ids=["bytes", "revisions"],
)
def test_a_burst_is_kept_for_the_minimum_age_and_then_compacted(stamp: Stamp) -> None:
    machine = StateMachine()
    rewrite(machine, stamp, 30)
    assert machine.due_ms(stamp) == 31_000 + RECENT_STEP_MS
    idle_until(machine, stamp, 31_000)
    assert machine.compacted_revision == 0
    idle_until(machine, stamp, 31_001)
    assert 0 < machine.history_revisions <= min(7, stamp.history_revisions_max)
    assert (machine.due_ms(stamp) or 0) > 3_600_000


def test_recent_history_never_exceeds_its_own_limit() -> None:
    machine = StateMachine()
    rewrite(machine, RECENT, 100)
    assert 48_000 < machine.history_bytes <= 50_000


def test_one_revision_above_that_limit_is_due_for_compaction_at_once() -> None:
    machine = StateMachine()
    rewrite(machine, RECENT, 2, b"1" * 60_000)
    assert machine.due_ms(RECENT) == machine.time_ms


def test_a_batch_without_a_minimum_age_compacts_at_once() -> None:
    machine = StateMachine()
    rewrite(machine, STRICT, 30)
    assert machine.history_bytes <= 10_000


@pytest.mark.parametrize("checked_index", [None, 0, 7])
@pytest.mark.parametrize("first", [STRICT, RECENT])
@pytest.mark.parametrize("second", [STRICT, RECENT])
def test_the_leader_can_replace_any_stamp_with_any_other(
    first: Stamp, second: Stamp, checked_index: int | None
) -> None:
    put = Put("a", b"k", b"1")
    batch = stamped(encode_batch([encode_command(put)], first, checked_index), second)
    assert decode_batch(batch) == (second, [put])
    assert checked_index_of(batch) == (checked_index or 0)
    assert (batch[0] <= 3) is (second is STRICT), "older releases read versions 2 and 3"
