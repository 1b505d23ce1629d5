"""The store never exceeds its quota, and stays full until enough space is freed."""

from collections.abc import Callable

import pytest

from kvorum.mvcc.commands import (
    UNSTAMPED,
    Command,
    Compact,
    CompareAndSet,
    Delete,
    DeleteOp,
    LeaseGrant,
    LeaseRevoke,
    Put,
    PutOp,
    SetAlarm,
    Stamp,
    Txn,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.format_level import LEASE_QUOTA_LEVEL
from kvorum.mvcc.space.fullness_tables import FULLNESS, Fullness
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import Outcome, Status
from kvorum.schemas.space import KEY_BYTES, LEASE_BYTES

KEEP = (100_000,) * 5

type Apply = Callable[..., list[Outcome]]


@pytest.fixture
def apply(machine: StateMachine) -> Apply:
    """Return a function that applies commands under a quota, by default 100 kB."""

    def apply(*commands: Command, quota_kb: int = 100, stamp: Stamp | None = None) -> list[Outcome]:
        stamp = stamp or Stamp(1, *KEEP, 1000 * quota_kb)
        data = encode_batch([encode_command(command) for command in commands], stamp)
        return machine.apply(machine.applied_index + 1, data)

    return apply


def text(size_kb: int) -> bytes:
    """Return a value that, with a one-letter key, counts as ``size_kb`` + 1 kB."""
    return b'"%s"' % (b"x" * (1000 * size_kb + 999 - KEY_BYTES - 2))


def test_exactly_the_quota_fits(machine: StateMachine, apply: Apply) -> None:
    fits, over = apply(Put("a", b"k", text(99)), Put("b", b"l", b""))
    assert (fits.status, machine.size_bytes) == (Status.SUCCESS, 100_000)
    assert over == Outcome(
        "b", Status.FULL, "the store is full: delete keys, or raise its quota", 1, 1, 0
    )
    assert machine.is_full
    assert machine.get(b"l") is None


def test_full_until_a_tenth_is_free(machine: StateMachine, apply: Apply) -> None:
    apply(Put("a", b"a", text(79)), Put("b", b"b", text(11)), Put("c", b"c", text(11)))
    assert (machine.is_full, machine.size_bytes) == (True, 92_000)
    [small] = apply(Put("d", b"d", text(2)))
    assert small.status is Status.FULL, "it would fit, but the alarm is on"
    assert machine.size_bytes == 92_000
    apply(Put("e", b"b", text(10)))
    assert (machine.is_full, machine.size_bytes) == (True, 91_000)
    apply(Put("f", b"b", text(9)))
    assert (machine.is_full, machine.size_bytes) == (False, 90_000)
    [small] = apply(Put("g", b"d", text(2)))
    assert small.success


def test_exactly_the_quota_fits_a_transaction_too(machine: StateMachine, apply: Apply) -> None:
    over, fits = apply(
        Txn("a", (), (PutOp(b"a", text(50)), PutOp(b"b", text(49)))),
        Txn("b", (), (DeleteOp(b"b"),)),
    )
    assert over.status is Status.FULL
    assert fits.success
    [fits] = apply(Txn("c", (), (PutOp(b"a", text(50)), PutOp(b"b", text(48)))))
    assert (fits.status, machine.size_bytes) == (Status.SUCCESS, 100_000)


def test_the_store_becomes_full_within_a_batch(machine: StateMachine, apply: Apply) -> None:
    _, over, small = apply(
        Put("a", b"a", text(94)), Put("b", b"b", text(11)), Put("c", b"c", text(2))
    )
    assert (over.status, small.status) == (Status.FULL, Status.FULL)


def test_freed_space_is_usable_within_a_batch(machine: StateMachine, apply: Apply) -> None:
    apply(Put("a", b"a", text(79)), Put("b", b"b", text(11)), Put("c", b"c", text(11)))
    deleted, put = apply(Delete("d", b"b"), Put("e", b"c", text(11)))
    assert (deleted.success, put.success, machine.is_full) == (True, True, False)


def test_writes_that_do_not_grow_the_store_pass_while_it_is_full(
    machine: StateMachine, apply: Apply
) -> None:
    apply(Put("a", b"a", b"1"), Put("b", b"b", text(96)), Put("c", b"c", text(11)))
    outcomes = apply(
        Put("d", b"a", b"2"),
        CompareAndSet("e", b"a", b"2", b"3"),
        Txn("f", (), (PutOp(b"a", b"4"), DeleteOp(b"zzz"))),
        LeaseGrant("g", "l", 1_000),
        Put("h", b"a", b"5", lease="l"),
        LeaseRevoke("i", "l"),
        Compact("j", 3),
        Put("k", b"a", b"6"),
        CompareAndSet("l", b"b", text(96), text(97)),
        Txn("m", (), (PutOp(b"b", text(97)), PutOp(b"a", b"7"))),
    )
    assert [outcome.status for outcome in outcomes] == [*[Status.SUCCESS] * 7, *[Status.FULL] * 3]
    assert machine.is_full


def test_a_transaction_is_measured_as_a_whole(machine: StateMachine, apply: Apply) -> None:
    apply(Put("a", b"a", text(80)))
    both = (PutOp(b"b", text(40)), DeleteOp(b"a"))
    [swapped, over] = apply(
        Txn("b", (), both),
        Txn("c", (), (DeleteOp(b"b"), PutOp(b"c", text(60)), PutOp(b"d", text(60)))),
    )
    assert swapped.success
    assert (over.status, over.revision, over.changed) == (Status.FULL, 2, 0)
    assert [key for key, _ in machine._store] == [b"b"]
    assert not machine.is_full, "41 of 100 kB: there is room again at the end of the batch"


def test_an_alarm_rejects_a_put_that_a_later_delete_overrides(apply: Apply) -> None:
    """Released versions do this, so all replicas must."""
    apply(Put("a", b"k", b"1"), SetAlarm("b", 1, is_on=True))
    overridden, deleted = apply(
        Txn("c", (), (PutOp(b"k", b"2"), DeleteOp(b"k"))), Txn("d", (), (DeleteOp(b"k"),))
    )
    assert (overridden.status, deleted.status) == (Status.FULL, Status.SUCCESS)


def test_a_lower_quota_lets_the_store_shrink_but_not_grow(
    machine: StateMachine, apply: Apply
) -> None:
    apply(Put("a", b"a", text(80)))
    smaller, larger = apply(Put("b", b"a", text(70)), Put("c", b"a", text(71)), quota_kb=50)
    assert (smaller.status, larger.status) == (Status.SUCCESS, Status.FULL)
    assert machine.is_full


@pytest.mark.parametrize("quota_kb", [0, 1000])
def test_raising_or_removing_the_quota_clears_the_full_state(
    machine: StateMachine, apply: Apply, quota_kb: int
) -> None:
    [_, refused] = apply(Put("a", b"a", text(99)), Put("b", b"b", b"1"))
    assert refused.status is Status.FULL
    apply(quota_kb=quota_kb)
    assert not machine.is_full
    [put] = apply(Put("c", b"b", b"1"), quota_kb=quota_kb)
    assert put.success


def test_an_unstamped_batch_keeps_the_full_state(machine: StateMachine, apply: Apply) -> None:
    apply(Put("a", b"a", text(99)), Put("b", b"b", b"1"))
    apply(stamp=UNSTAMPED)
    assert machine.is_full


BIG_TYPE = "a/" + "b" * 200

WAYS = [
    (Put("w", b"k", b"1"), 0),
    (Put("w", b"k", b"1", ttl_ms=9), LEASE_BYTES),
    (Put("w", b"k", b"1", ttl_ms=9, content_type=BIG_TYPE), LEASE_BYTES + len(BIG_TYPE)),
    (Put("w", b"k", b"1", content_type=BIG_TYPE), len(BIG_TYPE)),
    (Put("w", b"k", b"1", lease="granted"), 0),
    (Txn("w", (), (PutOp(b"k", b"1"),)), 0),
    (Txn("w", (), (PutOp(b"k", b"1", ttl_ms=9),)), LEASE_BYTES),
    (Txn("w", (), (PutOp(b"k", b"1", content_type=BIG_TYPE),)), len(BIG_TYPE)),
]


@pytest.mark.parametrize("overwrites", [False, True])
@pytest.mark.parametrize(("write", "extra_bytes"), WAYS)
def test_the_quota_includes_per_key_overhead(
    write: Put | Txn, extra_bytes: int, *, overwrites: bool
) -> None:
    """Small keys use far more memory than their length, so the quota must count overhead."""
    needed = KEY_BYTES + 2 + extra_bytes
    for room, status in ((needed, Status.SUCCESS), (needed - 1, Status.FULL)):
        machine = StateMachine()
        before: list[Command] = [LeaseGrant("l", "granted", 1_000)]
        if overwrites:
            before.append(Put("b", b"k", b""))
        machine.apply(1, encode_batch([encode_command(one) for one in before], Stamp(1, *KEEP)))
        data = encode_batch([encode_command(write)], Stamp(1, *KEEP, room))
        [outcome] = machine.apply(2, data)
        assert outcome.status is status
        if status is Status.SUCCESS:
            assert machine.size_bytes == needed
            machine.apply(3, encode_batch([encode_command(Delete("d", b"k"))]))
            assert machine.size_bytes == 0


def test_the_full_state_is_part_of_the_state_hash() -> None:
    assert StateMachine({FULLNESS: Fullness(is_full=True)}).state_hash != StateMachine().state_hash


@pytest.mark.parametrize(("level", "granted"), [(LEASE_QUOTA_LEVEL - 1, 5), (LEASE_QUOTA_LEVEL, 3)])
def test_leases_without_keys_count_from_their_format_level_on(
    machine: StateMachine, apply: Apply, level: int, granted: int
) -> None:
    machine.apply_level(1, level)
    grants = [LeaseGrant(f"g{number}", f"l{number}", 60_000) for number in range(5)]
    assert sum(outcome.success for outcome in apply(*grants, quota_kb=1)) == granted
    assert machine.is_full is (level == LEASE_QUOTA_LEVEL)
    assert machine.size_bytes == (3 * LEASE_BYTES if machine.is_full else 0)


def test_a_lease_takes_space_from_puts_in_its_batch_until_it_is_revoked(
    machine: StateMachine, apply: Apply
) -> None:
    machine.apply_level(1, LEASE_QUOTA_LEVEL)
    value = b"1" * (1000 - KEY_BYTES - LEASE_BYTES)
    outcomes = apply(
        LeaseGrant("a", "l", 60_000),
        Put("b", b"k", value),
        LeaseRevoke("c", "l"),
        Put("d", b"k", value),
        quota_kb=1,
    )
    assert [outcome.success for outcome in outcomes] == [True, False, True, True]
