"""Typed results of commands, and their form below format level 9."""

import pytest
from msgspec.structs import replace

from kvorum.errors import SnapshotDamaged
from kvorum.mvcc.commands import Compare, EtcdTxn, Field, Increment, NestedOp, Relation
from kvorum.mvcc.format_level import RESULTS_LEVEL
from kvorum.mvcc.hashing import outcome_digest
from kvorum.mvcc.requests.outcomes import Outcomes
from kvorum.mvcc.requests.results import branches_of, incremented_value
from kvorum.mvcc.restore import Restore
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import Branches, Incremented, Outcome, Status, missing_key_message
from tests.support.mvcc.frozen_blocks import copy_of
from tests.unit.mvcc.etcd_txns import run

FAILS = Compare(b"none", Field.VERSION, Relation.EQUAL, 1)
NESTED = (NestedOp((FAILS,), (), ()), NestedOp((), (), ()))
COMMANDS = (Increment("i", b"n", -(1 << 63)), EtcdTxn("t", (FAILS,), (), NESTED))


def test_results_are_typed_from_level_9() -> None:
    counter, txn = run(StateMachine(level=RESULTS_LEVEL), *COMMANDS)
    assert (counter.message, counter.result) == ("success", Incremented(-(1 << 63)))
    assert (txn.message, txn.result) == ("a comparison does not hold", Branches((False, True)))


def test_results_stay_in_the_message_below_level_9() -> None:
    counter, txn = run(StateMachine(level=RESULTS_LEVEL - 1), *COMMANDS)
    assert (counter.message, counter.result) == ("the new value is -9223372036854775808", None)
    assert (txn.message, txn.result) == ("a comparison does not hold; nested: 01", None)


@pytest.mark.parametrize("level", [RESULTS_LEVEL - 1, RESULTS_LEVEL])
def test_retries_get_their_results_after_an_upgrade_and_a_snapshot(level: int) -> None:
    machine = StateMachine(level=level)
    run(machine, *COMMANDS, EtcdTxn("no result", (), ()))
    machine.apply_level(machine.applied_index + 1, RESULTS_LEVEL)
    counter, txn = run(copy_of(machine), *COMMANDS)
    assert (incremented_value(counter), branches_of(txn)) == (-(1 << 63), [False, False, True])
    assert incremented_value(txn) is None


def test_a_key_in_an_error_message_is_not_read_as_a_result() -> None:
    outcome = Outcome("r", Status.KEY_NOT_FOUND, missing_key_message(b"; nested: 1"), 1, 0)
    assert branches_of(outcome) == [False]


def test_results_change_the_state_hash() -> None:
    plain = Outcome("r", Status.SUCCESS, "success", 1, 0)
    results = (None, Incremented(0), Incremented(1), Branches((False,)), Branches((True,)))
    assert len({outcome_digest(replace(plain, result=one), 1) for one in results}) == len(results)


def test_branches_count_toward_the_size_of_the_outcome_table() -> None:
    table = Outcomes()
    table.add(Outcome("r", Status.SUCCESS, "success", 1, 0, 0, Branches((True,) * 1000)), 1)
    assert table.size_bytes > 8000


def test_a_snapshot_below_level_9_cannot_contain_typed_results() -> None:
    machine, restore = StateMachine(level=RESULTS_LEVEL), Restore()
    run(machine, *COMMANDS)
    head, outcomes, *_ = machine.freeze().blocks()
    restore.add(bytes((RESULTS_LEVEL - 1,)) + head[1:])
    with pytest.raises(SnapshotDamaged, match="ResultBlock at format level 8"):
        restore.add(outcomes)
