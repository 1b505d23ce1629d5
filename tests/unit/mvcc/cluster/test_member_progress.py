"""The records of member progress: how they merge, what they prove, and how they are stored."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvorum.errors import SnapshotDamaged
from kvorum.mvcc.cluster.members import find_lost_progress, merge_progress
from kvorum.mvcc.commands import Introduce, RecordProgress, Stamp, encode_batch, encode_command
from kvorum.mvcc.format_level import PROGRESS_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import MemberProgress, Position
from tests.support.mvcc.frozen_blocks import copy_of


def record(incarnation, term, index, uid="disk"):
    return MemberProgress(uid, incarnation, Position(term, index))


def apply(machine, *commands):
    batch = encode_batch([encode_command(each) for each in commands], Stamp())
    machine.apply(machine.applied_index + 1, batch)


def machine_with_progress(level=PROGRESS_LEVEL):
    machine = StateMachine(level=level)
    apply(machine, Introduce("i", "a:1", "disk", "a"))
    apply(machine, RecordProgress("p", {"a:1": (record(7, 2, 10),)}))
    return machine


@pytest.mark.parametrize(
    ("evidence", "is_lost"),
    [
        pytest.param(record(1, 2, 10), False, id="a predecessor"),
        pytest.param(record(2, 3, 20), False, id="the process itself"),
        pytest.param(record(1, 2, 11), True, id="an entry that it lacked at start-up"),
        pytest.param(record(1, 3, 10), True, id="a term that it lacked at start-up"),
        pytest.param(record(2, 3, 21), True, id="its own later acknowledgement"),
        pytest.param(record(1, 9, 99, uid="other"), False, id="another data directory"),
    ],
)
def test_only_progress_that_a_process_cannot_account_for_is_lost(evidence, is_lost):
    found = find_lost_progress([evidence], record(2, 3, 20), started_at=Position(2, 10))
    assert found == (evidence if is_lost else None)


@given(st.lists(st.tuples(st.integers(1, 4), st.integers(0, 9))), st.integers(0, 9))
def test_merging_keeps_the_evidence_against_every_process(acknowledged, start):
    records = [record(incarnation, 1, index) for incarnation, index in acknowledged]
    merged = ()
    for each in records:
        merged = merge_progress((*merged, each))
    for incarnation in range(1, 6):
        process, started_at = record(incarnation, 1, 9), Position(1, start)
        is_lost = find_lost_progress(records, process, started_at) is not None
        assert (find_lost_progress(merged, process, started_at) is not None) == is_lost


def test_a_late_record_does_not_lower_the_progress():
    machine = machine_with_progress()
    apply(machine, RecordProgress("late", {"a:1": (record(7, 1, 4),)}))
    assert machine.progress_of("a:1") == (record(7, 2, 10),)


def test_records_of_unknown_members_and_directories_are_ignored():
    machine = machine_with_progress()
    unknown = {"a:1": (record(8, 5, 50, uid="other"),), "b:1": (record(9, 5, 50),)}
    apply(machine, RecordProgress("unknown", unknown))
    assert (machine.progress_of("a:1"), machine.progress_of("b:1")) == ((record(7, 2, 10),), ())


def test_progress_is_dropped_with_its_member():
    machine = machine_with_progress()
    machine.apply_membership(machine.applied_index + 1, ["b:1"])
    assert machine.progress_of("a:1") == ()


def test_progress_is_part_of_the_state_hash():
    one, other = machine_with_progress(), machine_with_progress()
    apply(one, RecordProgress("p", {"a:1": (record(7, 2, 11),)}))
    apply(other, RecordProgress("p", {"a:1": (record(7, 2, 12),)}))
    assert one.state_hash != other.state_hash


def test_snapshots_keep_progress_and_backups_omit_it():
    machine = machine_with_progress()
    assert copy_of(machine).progress_of("a:1") == (record(7, 2, 10),)
    assert copy_of(machine, with_past=False).progress_of("a:1") == ()


def test_a_snapshot_below_the_level_must_not_have_progress():
    with pytest.raises(SnapshotDamaged, match="ProgressBlock at format level 8"):
        copy_of(machine_with_progress(level=8))
