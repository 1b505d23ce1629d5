"""Member records: the first UID is kept, names can change, and removed members are dropped."""

import pytest

from kvorum.mvcc.cluster.members import CLUSTER, Introductions
from kvorum.mvcc.commands import (
    Advertise,
    Command,
    Introduce,
    Put,
    Stamp,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.format_level import CLIENT_ADDRESSES_LEVEL, FIRST_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import MEMBER_TAKEN_MESSAGE, Introduction, Outcome, Status
from tests.support.mvcc.frozen_blocks import copy_of

STAMP = Stamp(5_000, 100, 60)


def apply(machine: StateMachine, *commands: Command) -> list[Outcome]:
    data = encode_batch([encode_command(command) for command in commands], STAMP)
    return machine.apply(machine.applied_index + 1, data)


@pytest.fixture
def machine() -> StateMachine:
    machine = StateMachine()
    apply(machine, Put("p", b"k", b"1"), Introduce("i", "a:1", "uid-a", "node-a"))
    return machine


def test_an_introduction_makes_no_revision_and_leaves_no_outcome(machine: StateMachine) -> None:
    assert machine.members == {"a:1": Introduction("uid-a", "node-a")}
    assert machine.revision == 1
    assert machine.outcome("i") is None


def test_the_first_uid_of_a_member_stays(machine: StateMachine) -> None:
    before = dict(machine.members)
    [outcome] = apply(machine, Introduce("j", "a:1", "uid-b", "node-a"))
    assert outcome == Outcome("j", Status.CONFLICT, MEMBER_TAKEN_MESSAGE, 1, 5_000)
    assert machine.members == before


def test_the_same_uid_may_change_its_name(machine: StateMachine) -> None:
    [outcome] = apply(machine, Introduce("j", "a:1", "uid-a", "renamed"))
    assert outcome.success
    assert machine.members == {"a:1": Introduction("uid-a", "renamed")}


def test_a_second_copy_of_an_introduction_is_executed_again(machine: StateMachine) -> None:
    """It may restore an old name, in which case the member introduces itself again."""
    apply(machine, Introduce("j", "a:1", "uid-a", "renamed"))
    [outcome] = apply(machine, Introduce("i", "a:1", "uid-a", "node-a"))
    assert outcome.success
    assert machine.members["a:1"].name == "node-a"


def test_the_introduction_of_a_removed_member_is_dropped(machine: StateMachine) -> None:
    apply(machine, Introduce("j", "b:1", "uid-b", "node-b"))
    machine.apply_membership(3, ["b:1", "c:1"])
    assert machine.members == {"b:1": Introduction("uid-b", "node-b")}
    assert (machine.applied_index, machine.revision) == (3, 1)
    [outcome] = apply(machine, Introduce("k", "a:1", "uid-x", "node-x"))
    assert outcome.success, "the id is free again"


def test_a_membership_is_applied_in_its_order(machine: StateMachine) -> None:
    with pytest.raises(AssertionError, match="entry 3 applied where 2 was next"):
        machine.apply_membership(3, ["a:1"])
    assert "a:1" in machine.members


def test_the_digest_depends_on_ids_uids_and_names_but_not_on_order() -> None:
    def digest(*entries: tuple[str, str, str]) -> int:
        members = Introductions()
        for member, uid, name in entries:
            assert members.introduce(member, Introduction(uid, name))
        return members.digest

    a, b = ("a:1", "u", "n"), ("b:1", "v", "m")
    assert digest(a, b) == digest(b, a)
    different = {digest(), digest(a), digest(a, b), digest(("a:1", "u", "x"))}
    different |= {digest(("a:1", "x", "n")), digest(("a:2", "u", "n")), digest(("a:1u", "", "n"))}
    assert len(different) == 7


def test_introductions_are_in_the_hash_of_the_state(machine: StateMachine) -> None:
    other = StateMachine()
    apply(other, Put("p", b"k", b"1"), Introduce("i", "a:1", "uid-a", "other name"))
    assert other.state_hash != machine.state_hash


def test_a_client_address_lasts_until_it_is_cleared_or_the_member_is_removed(
    machine: StateMachine,
) -> None:
    apply(machine, Advertise("a", "a:1", "a:2379"), Advertise("b", "unknown:1", "b:2379"))
    apply(machine, Introduce("j", "a:1", "uid-a", "renamed"))
    assert (machine.etcd_address_of("a:1"), machine.etcd_address_of("unknown:1")) == ("a:2379", "")
    apply(machine, Advertise("a", "a:1", ""))
    assert machine.etcd_address_of("a:1") == ""
    apply(machine, Advertise("a", "a:1", "a:2479"))
    machine.apply_membership(machine.applied_index + 1, ["b:1"])
    assert machine.etcd_address_of("a:1") == ""


def test_client_addresses_are_in_snapshots_but_not_in_backups(machine: StateMachine) -> None:
    machine.apply_level(machine.applied_index + 1, CLIENT_ADDRESSES_LEVEL)
    other = copy_of(machine)
    apply(machine, Advertise("a", "a:1", "a:2379"))
    apply(other, Advertise("a", "a:1", "a:2479"))
    assert other.state_hash != machine.state_hash
    assert copy_of(machine).etcd_address_of("a:1") == "a:2379"
    backup = copy_of(machine, with_past=False)
    assert (backup.etcd_address_of("a:1"), backup.level) == ("", FIRST_LEVEL)


def test_the_first_cluster_uid_is_permanent_and_is_no_member(machine: StateMachine) -> None:
    outcomes = apply(
        machine, Introduce("1", CLUSTER, "first", ""), Introduce("2", CLUSTER, "b", "")
    )
    assert [outcome.status for outcome in outcomes] == [Status.SUCCESS, Status.CONFLICT]
    machine.apply_membership(machine.applied_index + 1, ["a:1"])
    assert (machine.cluster_uid, list(machine.members)) == ("first", ["a:1"])


@pytest.mark.parametrize("with_past", [True, False])
def test_snapshots_and_backups_keep_the_cluster_uid(machine: StateMachine, with_past: bool) -> None:
    apply(machine, Introduce("1", CLUSTER, "first", ""))
    assert copy_of(machine, with_past=with_past).cluster_uid == "first"
    assert Introductions({CLUSTER: Introduction("first", "")}).digest != Introductions().digest
