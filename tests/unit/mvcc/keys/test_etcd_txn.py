"""``EtcdTxn``, and entries that are applied in steps."""

from collections.abc import Iterator
from random import Random

import pytest

from kvorum.mvcc.commands import (
    Compare,
    DeleteOp,
    EtcdTxn,
    Field,
    Increment,
    LeaseGrant,
    LeaseRevoke,
    NestedOp,
    Put,
    PutOp,
    ReadOp,
    Relation,
    Txn,
    UpdateOp,
)
from kvorum.mvcc.format_level import WHOLE_LEASES_LEVEL
from kvorum.mvcc.history.event_history import SWEEP_EVENTS
from kvorum.mvcc.ordered import OrderedKeys
from kvorum.mvcc.requests.results import branches_of, incremented_value
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.thresholds import Thresholds
from kvorum.mvcc.types import EVERYTHING, Record, Status
from tests.support.mvcc.frozen_blocks import copy_of, restored
from tests.unit.mvcc.etcd_txns import batch, run

KEYS = 300
DELETE_ALL = EtcdTxn("all", (), (DeleteOp(b"k", b"l"),))


@pytest.fixture
def small_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    small = Thresholds(delete_keys_max=100, step_keys=55, expire_keys_max=50)
    monkeypatch.setattr("kvorum.mvcc.keys.store.THRESHOLDS", small)


def filled(count: int = KEYS) -> StateMachine:
    """Return a store with ``count`` keys on the lease ``l``, and one deleted key."""
    machine = StateMachine(level=WHOLE_LEASES_LEVEL)
    puts = (Put(f"p{n}", b"k%05d" % n, b"1", lease="l") for n in range(count))
    run(machine, LeaseGrant("g", "l", 1000), Put("p", b"gone", b"0"), *puts)
    run(machine, Txn("d", (), (DeleteOp(b"gone"),)))
    return machine


def contents(machine: StateMachine, revision: int = 0) -> dict[bytes, Record]:
    return dict(machine.range(EVERYTHING, revision=revision, limit=10**6, bytes_max=1 << 30).items)


def pauses(machine: StateMachine, data: bytes) -> Iterator[None]:
    outcomes = machine.start(machine.applied_index + 1, data)
    while outcomes is None:
        assert machine.is_applying
        yield
        outcomes = machine.resume()


@pytest.mark.usefixtures("small_steps")
@pytest.mark.parametrize(
    "data",
    [
        batch(DELETE_ALL),
        batch(EtcdTxn("t", (), (PutOp(b"gone", b"1"), DeleteOp(b"", b""), PutOp(b"k00007", b"2")))),
        batch(LeaseRevoke("r", "l")),
        batch(time_ms=1000),
    ],
    ids=["delete", "replace", "revoke", "expire"],
)
def test_readers_and_snapshots_never_see_part_of_a_large_revision(data: bytes) -> None:
    machine = filled()
    revision, before, past = machine.revision, contents(machine), contents(machine, 5)
    frozen, hidden = machine.freeze(), 0
    for number, _ in enumerate(pauses(machine, data)):
        if machine.revision == revision and (machine._store.shadow is not None or not number):
            hidden += 1
            assert (contents(machine), contents(machine, 5)) == (before, past)
            assert machine.count(EVERYTHING) == machine.key_count == KEYS
            assert machine.get(b"k00000") == before[b"k00000"]
            assert machine.events(revision - 1, 1000)[-1].key == b"gone"
    assert hidden > KEYS // 70
    assert machine.revision == revision + 1
    assert machine.key_count <= 1
    assert len(machine.events(revision, 1)) >= KEYS
    assert contents(restored(frozen.blocks())) == before
    frozen.close()
    for state in (machine, copy_of(machine)):
        assert (contents(state, revision), contents(state, 5)) == (before, past)


@pytest.mark.usefixtures("small_steps")
def test_a_snapshot_replaces_a_partly_applied_entry() -> None:
    machine, leader = filled(), filled()
    run(leader, DELETE_ALL)
    for _ in pauses(machine, batch(DELETE_ALL)):
        if machine._store.shadow is not None:
            break
    machine.adopt(copy_of(leader))
    assert not machine.is_applying
    assert (machine.state_hash, machine.key_count) == (leader.state_hash, 0)


@pytest.mark.usefixtures("small_steps")
@pytest.mark.parametrize(
    ("level", "revisions"), [(WHOLE_LEASES_LEVEL - 1, 7), (WHOLE_LEASES_LEVEL, 4)]
)
def test_leases_that_expire_together_are_split_only_below_format_8(
    level: int, revisions: int
) -> None:
    machine = StateMachine(level=level)
    for lease in "abcd":
        puts = tuple(PutOp(b"%s%d" % (lease.encode(), n), b"1", lease) for n in range(40))
        run(machine, LeaseGrant(lease, lease, 1000), Txn(f"t{lease}", (), puts))
    while machine.key_count:
        run(machine, time_ms=1000)
    assert machine.revision - 4 == revisions


def test_the_tombstones_of_a_large_revision_are_freed_by_several_batches() -> None:
    machine = filled(3 * SWEEP_EVENTS)
    run(machine, revisions=0)
    while machine.store.needs_sweep:
        run(machine)
    run(machine, DELETE_ALL)
    run(machine, revisions=0)
    tombstones = machine._store._history.tombstones
    assert len(tombstones) >= SWEEP_EVENTS
    while machine.store.needs_sweep:
        run(machine)
    assert not tombstones


def test_retries_get_the_nested_branches_and_the_counter_after_a_snapshot() -> None:
    machine = filled(1)
    is_zero = Compare(b"k00000", Field.VALUE, Relation.EQUAL, b"1.0")  # equal only as JSON
    inner = NestedOp((is_zero,), (), (PutOp(b"a", b"1"), NestedOp((), (), ())))
    commands = EtcdTxn("t", (), (inner,)), Increment("i", b"a", 4)
    first = run(machine, *commands)
    machine = copy_of(machine)
    assert run(machine, *commands) == first
    assert branches_of(first[0]) == [True, False, True]
    assert (incremented_value(first[1]), machine.revision) == (5, first[1].revision)


@pytest.mark.parametrize(
    ("op", "status"),
    [
        (PutOp(b"b", b"1", "none"), Status.LEASE_NOT_FOUND),
        (UpdateOp(PutOp(b"b", b""), keeps_value=True, keeps_lease=False), Status.KEY_NOT_FOUND),
        (ReadOp(99), Status.FUTURE_REVISION),
        (ReadOp(-1), Status.COMPACTED),
        (PutOp(b"b", bytes(10_000)), Status.FULL),
    ],
    ids=lambda value: getattr(value, "name", ""),
)
def test_a_rejected_operation_prevents_all_writes(op: PutOp, status: Status) -> None:
    machine = filled(1)
    before = contents(machine)
    txn = EtcdTxn("t", (), (DeleteOp(b"k", b"l"), PutOp(b"a", b"1"), NestedOp((), (op,), ())))
    [outcome] = run(machine, txn, quota=5000)
    assert (outcome.status, contents(machine)) == (status, before)


@pytest.mark.parametrize("seed", range(20))
def test_sorted_keys_are_removed_together(seed: int) -> None:
    random, model = Random(seed), set(range(1000))
    keys = OrderedKeys(model)
    while model:
        start = random.choice(sorted(model))
        share = random.choice((0.1, 0.9, 1))
        gone = [n for n in sorted(model) if start <= n < start + 200 and random.random() < share]
        keys.remove_all(gone)
        model -= set(gone)
        assert (list(keys), len(keys)) == (sorted(model), len(model))
        assert all(n in keys for n in model)


@pytest.mark.usefixtures("small_steps")
def test_a_lease_that_is_being_revoked_is_never_seen_with_part_of_its_keys() -> None:
    machine = filled()
    for _ in pauses(machine, batch(LeaseRevoke("r", "l"))):
        lease = machine.lease("l")
        assert lease is None or lease.key_count == KEYS
