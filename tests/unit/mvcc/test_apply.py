"""Transactions: one revision or none, all writes or none."""

from collections.abc import Callable

import pytest

from kvorum.mvcc import apply as comparing
from kvorum.mvcc.apply import all_hold
from kvorum.mvcc.commands import (
    DELETE_KEYS_MAX,
    Command,
    Compare,
    DeleteOp,
    Field,
    LeaseGrant,
    Put,
    PutOp,
    Relation,
    Stamp,
    Txn,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.keys.store import Store
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.thresholds import Thresholds
from kvorum.mvcc.types import Event, Outcome, Record, Status

# --- Transactions -----------------------------------------------------------------------

STAMP = Stamp(1_000, *(100_000,) * 5)
EXISTS = Compare(b"a", Field.VERSION, Relation.GREATER, 0)

type Apply = Callable[..., list[Outcome]]


@pytest.fixture
def apply(machine: StateMachine) -> Apply:
    def apply(*commands: Command, stamp: Stamp = STAMP) -> list[Outcome]:
        data = encode_batch([encode_command(command) for command in commands], stamp)
        return machine.apply(machine.applied_index + 1, data)

    return apply


def contents(machine: StateMachine) -> dict[bytes, bytes]:
    return {key: record.value for key, record in machine._store}


def test_all_writes_of_the_branch_are_one_revision(machine: StateMachine, apply: Apply) -> None:
    apply(Put("p", b"a", b"1"), Put("q", b"b", b"1"))
    then = (PutOp(b"c", b"2"), DeleteOp(b"b"), PutOp(b"a", b"2", content_type="text/plain"))
    [outcome] = apply(Txn("t", (EXISTS,), then, (PutOp(b"no", b"0"),)))
    assert outcome == Outcome("t", Status.SUCCESS, "success", 3, 1_000, 3)
    a = Record(b"2", 1, 3, 2, "", "text/plain")
    assert list(machine.events(2, 10)) == [
        Event(3, b"c", Record(b"2", 3, 3, 1), None),
        Event(3, b"b", None, Record(b"1", 2, 2, 1)),
        Event(3, b"a", a, Record(b"1", 1, 1, 1)),
    ]
    assert machine.get(b"a") == a


def test_the_other_branch(machine: StateMachine, apply: Apply) -> None:
    [outcome] = apply(Txn("t", (EXISTS,), (), (PutOp(b"a", b"0"),)))
    assert outcome == Outcome("t", Status.OTHERWISE, "a comparison does not hold", 1, 1_000, 1)
    assert not outcome.success
    assert contents(machine) == {b"a": b"0"}


@pytest.mark.parametrize("ops", [(), (DeleteOp(b"none"),), (DeleteOp(b"x", b""),)])
def test_nothing_to_change_makes_no_revision(
    machine: StateMachine, apply: Apply, ops: tuple[DeleteOp, ...]
) -> None:
    apply(Put("p", b"a", b"1"))
    [then, otherwise] = apply(Txn("t", (EXISTS,), ops), Txn("u", (), ()))
    assert (then.status, then.revision, then.changed) == (Status.SUCCESS, 1, 0)
    assert (otherwise.status, otherwise.revision) == (Status.SUCCESS, 1)
    assert machine.revision == 1


def test_ranges_are_deleted_as_they_were_before(machine: StateMachine, apply: Apply) -> None:
    apply(*(Put(f"p{n}", b"a/%d" % n, b"1") for n in range(6)), Put("q", b"b", b"1"))
    [outcome] = apply(
        Txn("t", (), (DeleteOp(b"a/0", b"a/9", 2), DeleteOp(b"a/4", b""), PutOp(b"a/new", b"2")))
    )
    assert (outcome.changed, outcome.revision) == (6, 8)
    assert contents(machine) == {b"a/2": b"1", b"a/3": b"1", b"a/new": b"2"}


@pytest.mark.parametrize(
    ("ops", "left"),
    [
        ((PutOp(b"a", b"2"), DeleteOp(b"a")), {}),
        ((DeleteOp(b"a"), PutOp(b"a", b"2")), {b"a": b"2"}),
        ((PutOp(b"a", b"2"), PutOp(b"a", b"3")), {b"a": b"3"}),
        ((DeleteOp(b"", b""), PutOp(b"a", b"2"), DeleteOp(b"a")), {}),
    ],
)
def test_of_several_operations_on_a_key_the_last_one_counts(
    machine: StateMachine,
    apply: Apply,
    ops: tuple[PutOp | DeleteOp, ...],
    left: dict[bytes, bytes],
) -> None:
    """The front ends reject such transactions, but replicas must still agree on them."""
    apply(Put("p", b"a", b"1"))
    [outcome] = apply(Txn("t", (), ops))
    assert (outcome.changed, outcome.revision) == (1, 2)
    assert contents(machine) == left
    assert len(machine.events(1, 10)) == 1


def test_events_stand_in_the_order_of_what_was_done(machine: StateMachine, apply: Apply) -> None:
    apply(Put("p", b"a", b"1"))
    apply(Txn("t", (), (PutOp(b"a", b"2"), PutOp(b"b", b"2"), PutOp(b"a", b"3"))))
    assert [event.key for event in machine.events(1, 10)] == [b"b", b"a"]


def test_a_lease_that_is_missing_stops_all_of_it(machine: StateMachine, apply: Apply) -> None:
    apply(LeaseGrant("g", "l", 5_000))
    ops = (PutOp(b"a", b"1", lease="l"), PutOp(b"b", b"1", lease="m"))
    [outcome] = apply(Txn("t", (), ops))
    missing = 'lease "m" doesn\'t exist'
    assert outcome == Outcome("t", Status.LEASE_NOT_FOUND, missing, 0, 1_000, 0)
    lease = machine.lease("l")
    assert lease is not None
    assert (machine.key_count, lease.key_count) == (0, 0)


def test_times_to_live_are_leases_of_their_own(machine: StateMachine, apply: Apply) -> None:
    ops = (
        PutOp(b"a", b"1", ttl_ms=1_000),
        PutOp(b"b", b"1"),
        PutOp(b"c", b"1", ttl_ms=3_000),
        PutOp(b"d", b"1", ttl_ms=1_000),
    )
    apply(Txn("t", (), ops))
    reported = [(lease.id, lease.ttl_ms, lease.keys(9)) for lease in machine.leases("", 9)]
    assert reported == [
        ("ttl-1", 1_000, (b"a",)),
        ("ttl-1-1", 3_000, (b"c",)),
        ("ttl-1-2", 1_000, (b"d",)),
    ]
    apply(stamp=Stamp(2_000, *(100_000,) * 5))
    assert sorted(contents(machine)) == [b"b", b"c"]


def test_an_implicit_lease_may_swap_its_keys_within_one_revision(
    machine: StateMachine, apply: Apply
) -> None:
    """The lease briefly has no keys, and must not be deleted for that."""
    apply(Put("p", b"a", b"1", ttl_ms=5_000))
    apply(Txn("t", (), (PutOp(b"a", b"2"), PutOp(b"b", b"2", lease="ttl-1"))))
    lease = machine.lease("ttl-1")
    assert lease is not None
    assert lease.keys(9) == (b"b",)
    apply(Txn("u", (), (DeleteOp(b"b"), PutOp(b"c", b"2"))))
    assert machine.lease("ttl-1") is None


def test_too_many_deletions_are_rejected_as_a_whole(machine: StateMachine, apply: Apply) -> None:
    count = DELETE_KEYS_MAX + 1
    apply(*(Put(f"p{n}", b"%06d" % n, b"1") for n in range(count)))
    too_many = [
        Txn("a", (), (DeleteOp(b"", b""),)),
        Txn("b", (), (DeleteOp(b"", b"005000"), DeleteOp(b"005000", b""))),
        Txn("c", (), (DeleteOp(b"", b"", count),)),
        Txn("d", (), (PutOp(b"x", b"1"), DeleteOp(b"", b""))),
    ]
    for outcome in apply(*too_many):
        assert (outcome.status, outcome.changed) == (Status.TOO_MANY, 0)
        assert outcome.message == "it would delete too many keys at once: use several, with a limit"
    assert (machine.key_count, machine.revision) == (count, count)
    [outcome] = apply(Txn("e", (), (DeleteOp(b"", b"", DELETE_KEYS_MAX),)))
    assert (outcome.status, outcome.changed) == (Status.SUCCESS, DELETE_KEYS_MAX)
    assert list(contents(machine)) == [b"%06d" % DELETE_KEYS_MAX]


def test_too_many_comparisons(machine: StateMachine, apply: Apply) -> None:
    machine.use_thresholds(Thresholds(compared_keys_max=1))
    apply(Put("p", b"a", b"1"), Put("q", b"b", b"1"))
    every = Compare(b"", Field.VERSION, Relation.GREATER, 0, b"")
    [outcome] = apply(Txn("t", (every,), (PutOp(b"x", b"1"),)))
    assert (outcome.status, outcome.revision, outcome.changed) == (Status.TOO_MANY, 2, 0)
    assert outcome.message == "it compares too many keys or too large values: compare fewer"


# --- Comparisons ------------------------------------------------------------------------
# Fields, relations, ranges and mismatched types.

EQUAL, NOT_EQUAL, LESS, GREATER = Relation
VALUE, VERSION, CREATED, MODIFIED, LEASE = Field


@pytest.fixture
def store() -> Store:
    """Return a store where ``k`` was created at revision 2 and changed at 3, among other keys."""
    store = Store()
    store.put(b"first", b"1")
    store.put(b"k", b"5")
    store.put(b"k", b"10", "a-lease")
    store.put(b"raw", b"10", "", "text/plain")
    store.put(b"text", b'"abc"')
    return store


@pytest.mark.parametrize(
    ("key", "field", "relation", "operand", "holds"),
    [
        (b"k", VALUE, EQUAL, b"1e1", True),
        (b"k", VALUE, EQUAL, b"11", False),
        (b"k", VALUE, NOT_EQUAL, b"10.0", False),
        (b"k", VALUE, NOT_EQUAL, b'"10"', True),
        (b"k", VALUE, LESS, b"10.5", True),
        (b"k", VALUE, LESS, b"9", False),
        (b"k", VALUE, GREATER, b"9", True),
        (b"k", VALUE, GREATER, b'"9"', False),
        (b"k", VALUE, LESS, b'"9"', False),
        (b"text", VALUE, LESS, b'"abd"', True),
        (b"text", VALUE, GREATER, b'"ab"', True),
        (b"text", VALUE, EQUAL, b"not json", False),
        (b"raw", VALUE, EQUAL, b"10", True),
        (b"raw", VALUE, EQUAL, b"10.0", False),
        (b"raw", VALUE, LESS, b"9", True),
        (b"raw", VALUE, GREATER, b"0", True),
        (b"none", VALUE, EQUAL, b"10", False),
        (b"none", VALUE, LESS, b"10", False),
        (b"none", VALUE, GREATER, b"10", False),
        (b"none", VALUE, NOT_EQUAL, b"10", True),
        (b"k", VERSION, EQUAL, 2, True),
        (b"k", VERSION, GREATER, 2, False),
        (b"none", VERSION, EQUAL, 0, True),
        (b"none", VERSION, LESS, 1, True),
        (b"k", CREATED, EQUAL, 2, True),
        (b"none", CREATED, EQUAL, 0, True),
        (b"k", MODIFIED, EQUAL, 3, True),
        (b"k", MODIFIED, LESS, 4, True),
        (b"k", MODIFIED, NOT_EQUAL, 3, False),
        (b"none", MODIFIED, EQUAL, 0, True),
        (b"k", LEASE, EQUAL, b"a-lease", True),
        (b"k", LEASE, LESS, b"b", True),
        (b"raw", LEASE, EQUAL, b"", True),
        (b"none", LEASE, EQUAL, b"", True),
    ],
)
def test_fields(
    store: Store, key: bytes, field: Field, relation: Relation, operand: bytes | int, *, holds: bool
) -> None:
    assert all_hold(store, [Compare(key, field, relation, operand)]) is holds


@pytest.mark.parametrize("key", [b"k", b"raw", b"none"])
@pytest.mark.parametrize("relation", list(Relation))
@pytest.mark.parametrize(
    ("field", "operand"),
    [(VALUE, 10), (VERSION, b"2"), (CREATED, b"2"), (MODIFIED, b"3"), (LEASE, 0)],
)
def test_operands_of_another_kind_differ_and_nothing_else(
    store: Store, key: bytes, field: Field, relation: Relation, operand: bytes | int
) -> None:
    held = all_hold(store, [Compare(key, field, relation, operand)])
    assert held is (relation is NOT_EQUAL)


@pytest.mark.parametrize(
    ("start", "end", "newest", "holds"),
    [
        (b"", b"", 5, True),
        (b"", b"", 4, False),
        (b"", b"text", 4, True),
        (b"first", b"raw", 3, True),
        (b"first", b"raw\0", 3, False),
        (b"x", b"", 0, True),
        (b"k", b"k", 0, True),
        (b"z", b"a", 0, True),
    ],
)
def test_a_range_holds_if_every_key_of_it_does(
    store: Store, start: bytes, end: bytes, newest: int, *, holds: bool
) -> None:
    assert all_hold(store, [Compare(start, MODIFIED, LESS, newest + 1, end)]) is holds


def test_all_have_to_hold(store: Store) -> None:
    yes, no = Compare(b"k", VERSION, EQUAL, 2), Compare(b"k", VERSION, EQUAL, 3)
    assert all_hold(store, []) is True
    assert all_hold(store, [yes, yes]) is True
    assert all_hold(store, [yes, no]) is False
    assert all_hold(store, [no, yes]) is False


def test_a_comparison_over_too_many_keys_is_undecided(store: Store) -> None:
    store.thresholds = Thresholds(compared_keys_max=4)
    every, no = Compare(b"", VERSION, GREATER, 0, b""), Compare(b"k", VERSION, EQUAL, 3)
    assert all_hold(store, [every]) is True, "there are four"
    assert all_hold(store, [every, Compare(b"z", VERSION, GREATER, 0, b"")]) is True
    assert all_hold(store, [every, Compare(b"k", VERSION, GREATER, 0, b"l")]) is None
    assert all_hold(store, [no, every, every]) is False
    store.put(b"one more", b"1")
    assert all_hold(store, [every]) is None
    assert all_hold(store, [Compare(b"", VERSION, GREATER, 1, b"")]) is False, "the first says so"


def test_a_comparison_that_must_parse_too_many_bytes_is_undecided(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The limit does not apply if the bytes are identical or obviously different."""
    monkeypatch.setattr(comparing, "COMPARED_BYTES_MAX", 100)
    long, same = b'"%s"' % (b"x" * 60), Compare(b"long", VALUE, EQUAL, b'"%s"' % (b"x" * 60))
    store.put(b"long", long)
    other = Compare(b"long", VALUE, EQUAL, b'"x"')
    assert all_hold(store, [same] * 10) is True
    assert all_hold(store, [Compare(b"long", VALUE, NOT_EQUAL, b'"x"')]) is True
    assert all_hold(store, [Compare(b"long", VALUE, NOT_EQUAL, b'"x"')] * 2) is None
    assert all_hold(store, [other, other]) is False, "the first says so"
    assert all_hold(store, [Compare(b"long", VALUE, LESS, long + b" ", b"m")]) is None
    assert all_hold(store, [Compare(b"long", VALUE, NOT_EQUAL, b"1")] * 10) is True, "at sight"
    store.put(b"very long", b'"%s"' % (b"x" * 10_000))
    assert all_hold(store, [Compare(b"very long", VALUE, NOT_EQUAL, b'"x"')]) is True
    assert all_hold(store, [Compare(b"very long", VALUE, GREATER, b'"a"')]) is None, "it is parsed"
    store.put(b"long", long, "", "text/plain")
    assert all_hold(store, [Compare(b"long", VALUE, NOT_EQUAL, b"x")] * 10) is True
