"""Deletes of many keys: what readers and snapshots see meanwhile, and what the steps cost."""

from random import Random

import pytest

from kvorum.mvcc.commands import (
    DeleteOp,
    EtcdTxn,
    LeaseGrant,
    LeaseRevoke,
    Put,
    PutOp,
    Txn,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.format_level import FINGERPRINTS_LEVEL, NEWEST_LEVEL
from kvorum.mvcc.keys.store import Store, StoreReads
from kvorum.mvcc.ordered import READ_ITEMS, FrozenMap, OrderedKeys
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.thresholds import Thresholds
from kvorum.mvcc.types import EVERYTHING, KeyRange
from kvorum.util.compiling import is_compiled
from tests.support.mvcc.frozen_blocks import copy_of
from tests.unit.mvcc.etcd_txns import batch, run

NAMES = [b"%c/%02d" % (folder, number) for folder in b"abc" for number in range(20)]
LEASES = ("", "", "one", "two")
NO_LIMIT = 1 << 30


def with_history(random: Random, level: int = NEWEST_LEVEL) -> StateMachine:
    """Return a state whose keys were overwritten, deleted and re-created, some with leases."""
    machine = StateMachine(level=level)
    machine.use_thresholds(Thresholds(delete_keys_max=3, step_keys=4))
    run(machine, LeaseGrant("1", "one", 10**6), LeaseGrant("2", "two", 10**6))
    for number in range(200):
        key, value, lease = random.choice(NAMES), b"%d" % number, random.choice(LEASES)
        ttl_ms = 0 if lease else random.choice((0, 10**6))
        op = DeleteOp(key) if random.random() < 0.2 else PutOp(key, value, lease, ttl_ms)
        run(machine, Txn(f"write {number}", (), (op,)))
    return machine


def large_write(random: Random) -> EtcdTxn | LeaseRevoke:
    """Return a write that deletes ranges in any order, between puts of present and deleted keys."""
    if random.random() < 0.25:
        return LeaseRevoke("large", "one")
    ops = [DeleteOp(b"%c/" % folder, b"%c0" % folder) for folder in b"abc"]
    ops += [PutOp(key, b"-1", random.choice(LEASES)) for key in random.sample(NAMES, 8)]
    random.shuffle(ops)
    return EtcdTxn("large", (), tuple(ops))


def reads_of(store: StoreReads) -> dict[str, object]:
    """Return the results of every kind of read."""
    newest, middle = store.revision, KeyRange(b"a/10", b"c/10")
    revisions = (newest, newest - 1, newest - 40, 5)
    return {
        "items": (len(store), list(store)),
        "get": [store.get(key) for key in NAMES],
        "get_at": [store.get_at(key, revision) for key in NAMES for revision in revisions],
        "range": [
            store.range(middle, revision=at, limit=30, bytes_max=NO_LIMIT, reverse=reverse).items
            for at in revisions
            for reverse in (False, True)
        ],
        "count": [store.count(middle, revision) for revision in revisions],
        "offset": store.range_after_offset(middle, 7),
        "level": store.level(b"b/", b"/", b"b/", limit=100, bytes_max=NO_LIMIT),
        "changes": [store.changes(key, 0, 100) for key in NAMES],
        "events": (store.events(newest - 3, 100), store.events(newest, 100)),
        "timed_events": list(store.timed_events(newest - 3)),
        "times": (store.oldest_event_ms, store.newest_event_ms),
        "surplus": store.surplus(NO_LIMIT, 0, 0),
    }


@pytest.mark.parametrize("seed", range(8))
def test_no_read_is_affected_by_a_partly_applied_revision(seed: int) -> None:
    random = Random(seed)
    machine = with_history(random)
    revision, before = machine.revision, reads_of(machine.store)
    data, pauses = batch(large_write(random), time_ms=7), 0
    machine.start(machine.applied_index + 1, data)
    while machine.is_applying:
        if machine.revision == revision:
            assert reads_of(machine.store) == before
            pauses += 1
        machine.resume()
    assert pauses >= 2
    assert reads_of(machine.store) == reads_of(copy_of(machine).store)


@pytest.mark.parametrize("seed", range(8))
def test_deleting_a_range_equals_deleting_its_keys_one_by_one(seed: int) -> None:
    level = FINGERPRINTS_LEVEL - 1  # Fingerprints would tell the two commands apart.
    together, singly = with_history(Random(seed), level), with_history(Random(seed), level)
    keys = [key for key, _ in together.store if key >= b"a/10"]
    run(together, EtcdTxn("delete", (), (DeleteOp(b"a/10", b""),)))
    run(singly, EtcdTxn("delete", (), tuple(map(DeleteOp, keys))))
    assert together.state_hash == singly.state_hash
    assert (together.size_bytes, together.history_bytes) == (
        singly.size_bytes,
        singly.history_bytes,
    )
    assert reads_of(together.store) == reads_of(singly.store)
    assert [list(lease) for lease in together.leases("", 100)] == [
        list(lease) for lease in singly.leases("", 100)
    ]


def test_a_range_is_detached_from_a_lease_with_many_keys() -> None:
    machine = StateMachine(level=NEWEST_LEVEL)
    keys = [b"%04d" % number for number in range(1500)]
    puts = (Put(key.decode(), key, b"1", lease="lease") for key in keys)
    run(machine, LeaseGrant("grant", "lease", 1000), *puts)
    run(machine, EtcdTxn("delete", (), (DeleteOp(keys[100], keys[1400]),)))
    assert list(machine.lease("lease")) == keys[:100] + keys[1400:]


def test_the_steps_of_a_delete_do_not_depend_on_the_keys_that_remain() -> None:
    machine = StateMachine(level=NEWEST_LEVEL)
    machine.use_thresholds(Thresholds(delete_keys_max=50, step_keys=50))
    run(machine, *(Put(str(number), b"%04d" % number, b"1") for number in range(5000)))
    delete = EtcdTxn("delete", (), (DeleteOp(b"0000", b"0100"),))
    machine.start(machine.applied_index + 1, batch(delete))
    steps = 1
    while machine.resume() is None:
        steps += 1
    assert machine.count(EVERYTHING) == 4900
    assert steps <= 4 + 2  # Two of them measure the deleted keys for their folder's history.


@pytest.mark.parametrize("seed", range(10))
def test_a_partly_read_view_keeps_the_keys_that_are_removed_together(seed: int) -> None:
    random, size = Random(seed), 8 * READ_ITEMS
    values = {key: f"old {key}" for key in range(0, size, 2)}
    keys, expected = OrderedKeys(values), list(values.items())
    view, seen = FrozenMap(keys, values.get), []
    while True:
        for key in random.sample(range(size + 50), 300):
            view.keep(key, values.get(key))
            if key not in values:
                keys.add(key)
            values[key] = "new"
        start = random.randrange(size)
        removed = list(keys.between(start, start + 2 * READ_ITEMS))
        view.lose_all(removed, [values.pop(key) for key in removed])
        keys.remove_all(removed)
        if not (items := view.read()):
            break
        seen += items
    assert seen == expected


def test_a_transaction_deletes_a_range_in_bulk(monkeypatch: pytest.MonkeyPatch) -> None:
    machine = StateMachine()
    fill = Txn("fill", (), tuple(PutOp(b"%03d" % number, b"1") for number in range(100)))
    machine.apply(1, encode_batch([encode_command(fill)]))
    if not is_compiled():  # A compiled class cannot be patched.
        monkeypatch.delattr(Store, "delete_at")
    clear = Txn("clear", (), (DeleteOp(b"0", b"1"),))
    (outcome,) = machine.apply(2, encode_batch([encode_command(clear)]))
    assert (outcome.changed, machine.revision, len(machine.store)) == (100, 2, 0)
