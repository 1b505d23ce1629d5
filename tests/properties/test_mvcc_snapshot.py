"""Freezing, restoring and hashing agree with a state machine that only applied the log."""

from collections.abc import Iterator
from unittest.mock import patch

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvorum.errors import SnapshotDamaged
from kvorum.mvcc import ordered, table
from kvorum.mvcc.commands import (
    UNSTAMPED,
    Command,
    Compact,
    CompareAndSet,
    Delete,
    DeleteOp,
    Introduce,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseRevoke,
    Put,
    PutOp,
    Stamp,
    Txn,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.history import event_history
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange
from tests.support.mvcc.frozen_blocks import blocks_of, restored

KEYS = [b"k%d" % number for number in range(12)]

IDS = st.integers(0, 60).map("r{}".format)
KEY, TEXT = st.sampled_from(KEYS), st.sampled_from([b"1", b"2", b'"three"'])
MEMBER = st.sampled_from(["a:1", "b:1", "c:1#7"])
LEASE, TTL = st.sampled_from(["l1", "l2", "l3"]), st.integers(1, 6000)
ATTRIBUTES = st.sampled_from([("", 0, ""), ("", 0, "text/plain"), ("l1", 0, ""), ("", 700, "")])
PUTS = st.builds(
    lambda request_id, key, value, more: Put(
        request_id, key, value, lease=more[0], ttl_ms=more[1], content_type=more[2]
    ),
    IDS,
    KEY,
    TEXT,
    ATTRIBUTES,
)


def txn(request_id: str, puts: frozenset[bytes], start: bytes, lease: str, first: bool) -> Txn:
    """Build a transaction with puts and a range delete of up to two keys, which may overlap."""
    ops: list[PutOp | DeleteOp] = [PutOp(key, b"4", lease=lease) for key in sorted(puts)]
    ops.insert(0 if first else len(ops), DeleteOp(start, start + b"\xff", limit=2))
    return Txn(request_id, (), tuple(ops))


TXNS = st.builds(
    txn,
    IDS,
    st.frozensets(KEY, max_size=4),
    st.sampled_from([b"k1", b"j", b"k"]),
    st.sampled_from(["", "", "l1"]),
    st.booleans(),
)
COMMANDS = st.one_of(
    PUTS,
    PUTS,
    PUTS,
    st.builds(CompareAndSet, IDS, KEY, TEXT, TEXT),
    st.builds(Delete, IDS, KEY),
    st.builds(Delete, IDS, KEY),
    TXNS,
    st.builds(LeaseGrant, IDS, LEASE, TTL),
    st.builds(LeaseKeepAlive, IDS, LEASE),
    st.builds(LeaseRevoke, IDS, LEASE),
    st.builds(Compact, IDS, st.integers(0, 30)),
    st.builds(Introduce, IDS, MEMBER, st.sampled_from("uv"), st.sampled_from("nm")),
)
STAMPS = st.one_of(
    st.just(UNSTAMPED),
    st.builds(
        Stamp,
        st.integers(0, 20).map((500).__mul__),
        st.integers(0, 12),
        st.integers(0, 4),
        st.integers(0, 30),
        st.integers(0, 10),
        st.sampled_from([0, 3000, 1 << 40]),
        st.sampled_from([0, 0, 20, 40]),
    ),
)
type Batch = tuple[Stamp, list[Command]]
type Step = Batch | frozenset[str] | None
"""A batch, the members of a membership, or nothing."""
STEPS = st.one_of(
    st.tuples(STAMPS, st.lists(COMMANDS, min_size=1, max_size=10)),
    st.tuples(STAMPS, st.lists(COMMANDS, min_size=1, max_size=10)),
    st.frozensets(MEMBER),
    st.none(),
)
LOGS = st.lists(STEPS, max_size=12)


@pytest.fixture(autouse=True, scope="module")
def _small_blocks() -> Iterator[None]:
    """Shrink the block sizes so that a few items span several blocks."""
    with (
        patch.object(table, "BLOCK_ITEMS", 3),
        patch.object(ordered, "READ_ITEMS", 2),
        patch.multiple(ordered, CHUNK_KEYS=4, _LOADED_KEYS=3, _SHORT_KEYS=1),
        patch.multiple(event_history, SEGMENT_BYTES=1000, SWEEP_EVENTS=2, _STRIDE=2),
        patch.object(event_history, "FEW_EVENTS", 1),
    ):
        yield


def apply(machine: StateMachine, step: Step) -> None:
    index = machine.applied_index + 1
    match step:
        case None:
            machine.apply_noop(index)
        case frozenset():
            machine.apply_membership(index, step)
        case (stamp, commands):
            machine.apply(index, encode_batch([encode_command(c) for c in commands], stamp))


def after(log: list[Step]) -> StateMachine:
    machine = StateMachine()
    for step in log:
        apply(machine, step)
    return machine


NUMBERS = (
    "applied_index",
    "revision",
    "compacted_revision",
    "history_revisions",
    "history_bytes",
    "time_ms",
    "key_count",
    "size_bytes",
    "is_full",
    "lease_count",
    "outcome_count",
    "state_hash",
)


def assert_same(one: StateMachine, other: StateMachine) -> None:
    assert list(one._store) == list(other._store)
    assert list(one._store._history.read(one.compacted_revision, one.revision)) == list(
        other._store._history.read(other.compacted_revision, other.revision)
    )
    assert list(one._outcomes) == list(other._outcomes)
    assert one._outcomes._by_id == other._outcomes._by_id
    assert one._outcomes.forgotten_index == other._outcomes.forgotten_index
    assert one.members == other.members
    assert leases_of(one) == leases_of(other)
    assert {name: getattr(one, name) for name in NUMBERS} == {
        name: getattr(other, name) for name in NUMBERS
    }
    assert query_results(one) == query_results(other)
    assert blocks_of(one) == blocks_of(other)


def leases_of(machine: StateMachine) -> list[object]:
    return [
        (lease.id, lease.ttl_ms, lease.deadline_ms, lease.keys(100)) for lease in machine._leases
    ]


def query_results(machine: StateMachine) -> list[object]:
    """Return the results of queries over the machine's whole history."""
    everything, revisions = KeyRange(b"", None), range(machine.compacted_revision, machine.revision)
    pages = [
        machine.range(everything, revision=revision, limit=9, bytes_max=1000, reverse=reverse)
        for revision in revisions
        for reverse in (False, True)
    ]
    return [
        pages,
        [machine.count(everything, revision) for revision in revisions],
        [machine.events(revision, 1) for revision in revisions],
    ]


def assert_shared(machine: StateMachine) -> None:
    """Assert that consecutive events of a key share their record instead of copying it."""
    newest: dict[bytes, object] = {}
    for event, _ in machine._store._history.read(machine.compacted_revision, machine.revision):
        if event.key in newest:
            assert event.previous is newest[event.key]
        newest[event.key] = event.record
    assert all(machine.get(key) is record for key, record in newest.items())


@given(LOGS, st.data())
def test_a_frozen_view_is_unaffected_by_later_entries(log: list[Step], data: st.DataObject) -> None:
    start = data.draw(st.integers(0, len(log)), label="frozen after")
    machine = after(log[:start])
    frozen = machine.freeze()
    reading = frozen.blocks()
    got: list[bytes] = []
    for step in log[start:]:
        for _ in range(data.draw(st.integers(0, 3), label="blocks read")):
            got.extend(block for block in [next(reading, None)] if block is not None)
        apply(machine, step)
    got.extend(reading)
    frozen.close()
    stopped = after(log[:start])
    assert got == blocks_of(stopped)
    assert_same(restored(got), stopped)
    assert_same(machine, after(log))
    assert_shared(machine)
    assert_shared(restored(got))


@given(LOGS, LOGS, LOGS)
def test_a_restored_state_continues_like_the_original(
    first: list[Step], second: list[Step], third: list[Step]
) -> None:
    machine = restored(blocks_of(after(first)))
    for step in second:
        apply(machine, step)
    newer = StateMachine()
    newer.adopt(restored(blocks_of(machine)))
    for step in third:
        apply(newer, step)
    assert_same(newer, after([*first, *second, *third]))


@given(LOGS, LOGS)
def test_hashes_are_equal_exactly_for_equal_states(one: list[Step], other: list[Step]) -> None:
    a, b = after(one), after(other)
    assert (a.state_hash == b.state_hash) == (blocks_of(a) == blocks_of(b))


@given(LOGS, st.data())
def test_damage_is_detected(log: list[Step], data: st.DataObject) -> None:
    """Damage may go unnoticed only if it decodes to the same state."""
    blocks = blocks_of(after(log))
    number = data.draw(st.integers(0, len(blocks) - 1), label="block")
    block = blocks[number]
    place = data.draw(st.integers(0, len(block) - 1), label="place")
    byte = data.draw(st.integers(1, 255), label="flipped bits")
    damaged = block[:place] + bytes((block[place] ^ byte,)) + block[place + 1 :]
    try:
        copy = restored([*blocks[:number], damaged, *blocks[number + 1 :]])
    except SnapshotDamaged:
        return
    # MessagePack can write a number in several ways: signed or not, for instance.
    assert blocks_of(copy) == blocks


@given(st.lists(st.binary(max_size=60), max_size=4))
def test_foreign_bytes_are_rejected(blocks: list[bytes]) -> None:
    with pytest.raises(SnapshotDamaged):
        restored(blocks)
