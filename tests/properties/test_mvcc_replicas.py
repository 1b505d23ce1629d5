"""Replicas that apply the same entries reach the same state, with or without snapshots."""

from collections.abc import Iterator
from unittest.mock import patch

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from kvorum.mvcc import table
from kvorum.mvcc.commands import DeleteOp, PutOp, Stamp, Txn
from kvorum.mvcc.snapshot import FrozenState
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.thresholds import THRESHOLDS
from tests.support.mvcc.frozen_blocks import blocks_of, restored
from tests.support.mvcc.mvcc_commands import LOGS, SMALL, Batch, entry, small_limits


@pytest.fixture(autouse=True, scope="module")
def _small_limits() -> Iterator[None]:
    """Use small limits, and small blocks so that a few items span several."""
    with small_limits(), patch.object(table, "BLOCK_ITEMS", 3):
        yield


class Replica:
    """A replica that applies the log, and sometimes takes a snapshot or restarts from one."""

    def __init__(self) -> None:
        self.machine = StateMachine()
        self.frozen: FrozenState | None = None
        self.reading: Iterator[bytes] = iter(())

    def act(self, action: str) -> None:
        match action:
            case "freeze" if self.frozen is None:
                self.frozen = self.machine.freeze()
                self.reading = self.frozen.blocks()
            case "read":
                next(self.reading, None)
            case "restart":
                self.stop_reading()
                self.machine = restored(blocks_of(self.machine))
            case "adopt":
                self.stop_reading()
                newer = restored(blocks_of(self.machine))
                self.machine = StateMachine()
                self.machine.adopt(newer)

    def stop_reading(self) -> None:
        if self.frozen is not None:
            self.frozen.close()
            self.frozen, self.reading = None, iter(())


ACTIONS = st.lists(st.sampled_from(["freeze", "read", "restart", "adopt"]), max_size=3)


@given(LOGS, st.lists(ACTIONS, min_size=13, max_size=13))
def test_equal_at_every_index(log: list[Batch], actions: list[list[str]]) -> None:
    plain, other = StateMachine(), Replica()
    for index, ((stamp, commands), between) in enumerate(zip(log, actions, strict=False), start=1):
        data = entry(stamp, commands)
        assert other.machine.apply(index, data) == plain.apply(index, data)
        assert other.machine.state_hash == plain.state_hash
        if not between:
            other.stop_reading()
            assert blocks_of(other.machine) == blocks_of(plain)
        for action in between:
            other.act(action)


@given(LOGS, st.integers(1, 12))
def test_batched_and_individual_puts_give_the_same_state(log: list[Batch], late: int) -> None:
    """This also holds if ``late`` entries were appended while the puts were in flight."""
    together, single = StateMachine(), StateMachine()
    single.use_thresholds(replace(SMALL, puts_min=1 << 30))
    for index, (stamp, commands) in enumerate(log, start=1):
        after = max(0, index - late)
        data = entry(stamp, [replace(command, after_index=after) for command in commands])
        outcomes = together.apply(index, data)
        assert single.apply(index, data) == outcomes
        assert single.state_hash == together.state_hash
    assert blocks_of(single) == blocks_of(together)


@settings(max_examples=50)
@given(LOGS)
def test_a_range_is_deleted_in_bulk_with_the_same_result(log: list[Batch]) -> None:
    together, single = StateMachine(), StateMachine()
    together.use_thresholds(THRESHOLDS)
    single.use_thresholds(replace(THRESHOLDS, puts_min=1 << 30))
    puts = [PutOp(b"%d" % number, b"1", ttl_ms=1000 * (number % 2)) for number in range(10)]
    last = [Txn("fill", (), tuple(puts)), Txn("clear", (), (DeleteOp(b"0", b""),))]
    for index, (stamp, commands) in enumerate((*log, (Stamp(), last)), start=1):
        data = entry(stamp, [replace(command, after_index=index - 1) for command in commands])
        assert single.apply(index, data) == together.apply(index, data)
    assert single.state_hash == together.state_hash
    assert blocks_of(single) == blocks_of(together)


@settings(max_examples=50)
@given(LOGS, st.integers(0, 1000), LOGS)
def test_a_rebased_state_keeps_keys_and_leases_and_stays_deterministic(
    log: list[Batch], bump: int, later: list[Batch]
) -> None:
    machine = StateMachine()
    for index, (stamp, commands) in enumerate(log, start=1):
        machine.apply(index, entry(stamp, commands))
    before = dict(machine._store), list(machine._leases._ids), machine.is_full
    revision, time_ms = machine.revision, machine.time_ms
    machine.rebase(bump)
    assert (dict(machine._store), list(machine._leases._ids), machine.is_full) == before
    assert machine.revision == machine.compacted_revision == revision + bump
    assert (machine.outcome_count, machine.history_revisions, machine.history_bytes) == (0, 0, 0)
    assert (dict(machine.members), machine.time_ms) == ({}, time_ms)
    twin = restored(blocks_of(machine))
    for index, (stamp, commands) in enumerate(later, start=machine.applied_index + 1):
        data = entry(stamp, commands)
        assert machine.apply(index, data) == twin.apply(index, data)
    assert blocks_of(machine) == blocks_of(twin)
