"""The cost of a command is estimated before it is proposed."""

import pytest

from kvorum.mvcc.commands import (
    DELETE_KEYS_MAX,
    AddRole,
    AddToken,
    AddUser,
    Change,
    ChangeUsers,
    Command,
    Compact,
    Compare,
    CompareAndSet,
    Delete,
    DeleteOp,
    DeleteRole,
    DeleteUser,
    Field,
    GrantPermission,
    LeaseGrant,
    LeaseRevoke,
    Put,
    PutOp,
    Relation,
    RevokeAllTokens,
    RevokePermission,
    SetPassword,
    Stamp,
    Txn,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.users.auth import Role
from kvorum.node.access import HEAVY, weight_of
from tests.unit.mvcc.users_bench import READ_A, UsersBench

KEYS = 2000
LARGE = b'"' + b"x" * (1 << 18) + b'"'


@pytest.fixture(scope="module")
def machine() -> StateMachine:
    machine = StateMachine()
    commands: list[Command] = [LeaseGrant("grant", "lease", 1000), Put("large", b"large", LARGE)]
    commands += [Put(f"r{n}", b"k%04d" % n, b"1", lease="lease") for n in range(KEYS)]
    machine.apply(1, encode_batch([encode_command(each) for each in commands], Stamp()))
    return machine


def over(field: Field, operand: bytes | int = 1) -> Txn:
    return Txn("r", (Compare(b"k", field, Relation.EQUAL, operand, b"l"),), ())


@pytest.mark.parametrize(
    "command",
    [Put("r", b"k", LARGE), Delete("r", b"k0000"), CompareAndSet("r", b"k0000", b"1", b"2")],
)
def test_one_small_key_weighs_one(machine: StateMachine, command: Command) -> None:
    assert weight_of(command, machine) == 1


@pytest.mark.parametrize(
    ("command", "at_least"),
    [
        (Txn("r", (), (DeleteOp(b"k", b"l"),)), KEYS),
        (Txn("r", (), (), (DeleteOp(b"k", b""),)), KEYS),
        (Txn("r", (), tuple(PutOp(b"%d" % n, b"1") for n in range(512))), 512),
        (LeaseRevoke("r", "lease"), KEYS),
        (over(Field.VERSION), KEYS // 8),
        (over(Field.VALUE, b"1"), HEAVY),
        (Txn("r", (Compare(b"large", Field.VALUE, Relation.EQUAL, LARGE),), ()), 128),
        (CompareAndSet("r", b"large", b"1", b"2"), 64),
        (CompareAndSet("r", b"k", LARGE, b"2"), 64),
        (Compact("r", 1), HEAVY),
    ],
)
def test_costly_commands_have_a_high_weight(
    machine: StateMachine, command: Command, at_least: int
) -> None:
    assert at_least <= weight_of(command, machine) <= at_least + DELETE_KEYS_MAX


def test_the_weight_of_a_comparison_grows_with_its_range() -> None:
    machine, keys = StateMachine(), 2 * DELETE_KEYS_MAX
    puts = [encode_command(Put(f"r{n}", b"k%d" % n, b"1")) for n in range(keys)]
    machine.apply(1, encode_batch(puts, Stamp()))
    assert weight_of(over(Field.VERSION), machine) >= keys // 8


def test_a_limit_bounds_what_a_deletion_weighs(machine: StateMachine) -> None:
    assert weight_of(Txn("r", (), (DeleteOp(b"k", b"l", 10),)), machine) < 20


@pytest.fixture(scope="module")
def crowded() -> StateMachine:
    """Return a state with 1,000 users, permissions of the role ``r``, and logins of ``u0``."""
    bench = UsersBench()
    bench.do(AddRole("r"), *(AddUser(f"u{number}") for number in range(1000)))
    bench.do(*(AddToken(f"t{number}", "u0", b"", idle_ms=1000) for number in range(1000)))
    bench.table.put_role(Role("r", (READ_A,) * 1000))
    return bench.machine


@pytest.mark.parametrize(
    ("change", "is_heavy"),
    [
        (GrantPermission("r", READ_A), True),
        (RevokePermission("r", READ_A.keys), True),
        (DeleteRole("r"), True),
        (DeleteUser("u0"), True),
        (SetPassword("u0", ""), True),
        (RevokeAllTokens("u0"), True),
        (GrantPermission("absent", READ_A), False),
        (DeleteUser("u1"), False),
        (RevokeAllTokens("absent"), False),
        (AddToken("t", "u0", b"", idle_ms=1000), False),
    ],
)
def test_an_auth_change_weighs_as_much_as_it_touches(
    crowded: StateMachine, change: Change, is_heavy: bool
) -> None:
    weight = weight_of(ChangeUsers("r", change), crowded)
    assert weight > 100 if is_heavy else 1 < weight < 10
