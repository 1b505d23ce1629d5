"""The additions of format level 6: an initial revision before any write, and alarms."""

import pytest

from kvorum.errors import SnapshotDamaged
from kvorum.mvcc.commands import (
    Begin,
    Command,
    Compact,
    Delete,
    DeleteOp,
    LeaseGrant,
    LeaseKeepAlive,
    Put,
    PutOp,
    SetAlarm,
    Stamp,
    Txn,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.format_level import BEGIN_LEVEL, NEWEST_LEVEL, USERS_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import Outcome, Status
from tests.support.mvcc.frozen_blocks import blocks_of, restored

HOUR_MS = 3_600_000
DELETE = Delete("gone", b"k")
PUTS = (Put("a", b"k", b"1"), Put("b", b"k", b"2"))


def machine_of(*commands: Command) -> StateMachine:
    machine = StateMachine(level=NEWEST_LEVEL)
    apply(machine, *commands)
    return machine


def apply(machine: StateMachine, *commands: Command, time_ms: int = 5) -> list[Outcome]:
    stamp = Stamp(time_ms, 1000, 3600, 1000, 3600, 1 << 30)
    data = encode_batch([encode_command(command) for command in commands], stamp)
    return machine.apply(machine.applied_index + 1, data)


def test_nothing_changes_at_the_first_revision() -> None:
    machine = machine_of(Begin("b1"), Begin("b2"))
    assert (machine.revision, machine.compacted_revision) == (1, 0)
    assert machine.events(0, 10) == []
    [outcome] = apply(machine, Put("p", b"k", b"1"))
    assert outcome.revision == 2
    assert [event.revision for event in machine.events(0, 10)] == [2]
    assert machine.get_at(b"k", 1) is None


def test_a_store_that_has_revisions_keeps_them() -> None:
    machine = machine_of(Put("p", b"k", b"1"), Begin("b"))
    assert machine.revision == 1
    assert [event.key for event in machine.events(0, 10)] == [b"k"]


@pytest.mark.parametrize(
    "commands",
    [(), PUTS, (*PUTS, DELETE), (*PUTS, Compact("c", 1)), (*PUTS, Compact("c", 2))],
    ids=["empty", "puts", "deleted", "compacted-1", "compacted-2"],
)
def test_a_snapshot_has_it(commands: tuple[Command, ...]) -> None:
    machine = machine_of(Begin("b"))
    apply(machine, *commands)
    copy = restored(blocks_of(machine))
    assert copy.state_hash == machine.state_hash
    for one in (machine, copy):  # Both must evict the same outcomes by age.
        apply(one, Put("late", b"l", b"1"), time_ms=HOUR_MS + 4)
        apply(one, time_ms=HOUR_MS + 10)
        apply(one, time_ms=2 * HOUR_MS + 10)
    assert copy.compacted_revision == machine.compacted_revision == machine.revision
    assert copy.state_hash == machine.state_hash


def test_a_snapshot_of_a_lower_level_cannot_have_it() -> None:
    machine = StateMachine(level=BEGIN_LEVEL)
    apply(machine, Begin("b"), *PUTS)
    first, *rest = blocks_of(machine)
    with pytest.raises(SnapshotDamaged, match="events are not in order"):
        restored([bytes((USERS_LEVEL,)) + first[1:], *rest])


def test_while_there_is_an_alarm_nothing_is_put() -> None:
    machine = machine_of(
        Put("p", b"k", b"1"), LeaseGrant("l", "l", 60_000), SetAlarm("on", 7, is_on=True)
    )
    assert machine.is_full
    refused = (
        Put("p1", b"k", b"1"),
        Txn("t1", (), (PutOp(b"a", b"1"), DeleteOp(b"k"))),
        LeaseGrant("l2", "l2", 60_000),
    )
    allowed = Txn("t2", (), (DeleteOp(b"k"),)), LeaseKeepAlive("k", "l")
    assert [one.status for one in apply(machine, *refused)] == [Status.FULL] * 3
    assert [one.status for one in apply(machine, *allowed)] == [Status.SUCCESS] * 2
    many = [Put(f"m{number}", b"%d" % number, b"") for number in range(20)]
    assert {one.status for one in apply(machine, *many)} == {Status.FULL}
    copy = restored(blocks_of(machine))
    assert (set(copy.alarms), copy.state_hash) == ({7}, machine.state_hash)
    changed = apply(copy, SetAlarm("o1", 8, is_on=False), SetAlarm("o2", 7, is_on=False))
    assert [one.changed for one in changed] == [0, 1]
    assert not copy.is_full
    assert apply(copy, Put("p3", b"k", b"1"))[0].status is Status.SUCCESS


def test_a_restored_cluster_starts_without_alarms() -> None:
    machine = machine_of(SetAlarm("on", 7, is_on=True))
    machine.rebase(1)
    assert not machine.alarms
