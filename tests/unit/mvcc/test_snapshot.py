"""The blocks of a frozen state, which later writes do not affect."""

import gc
import tracemalloc
from itertools import chain, islice, pairwise

import pytest
from msgspec import msgpack

from kvorum.errors import SnapshotDamaged
from kvorum.mvcc.commands import (
    Command,
    Delete,
    Introduce,
    LeaseGrant,
    Put,
    PutOp,
    Stamp,
    Txn,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.format_level import FIRST_LEVEL, NEWEST_LEVEL, TEAMS_LEVEL
from kvorum.mvcc.keys.store import SHARDS
from kvorum.mvcc.keys.store_blocks import EventBlock, RecordBlock
from kvorum.mvcc.snapshot import decode_block
from kvorum.mvcc.space.fullness_tables import AlarmBlock
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.table import BLOCK_BYTES, BLOCK_ITEMS
from kvorum.mvcc.users.user_table import UsersBlock
from tests.support.mvcc.frozen_blocks import blocks_of, restored

STAMP = Stamp(5_000, 10_000, 60, 10_000, 60, 1 << 30)
STAMP_WITHOUT_HISTORY = Stamp(5_000, 10_000, 60, 1, 60, 1 << 30)

BLOCKS = [
    (
        "03 9d 00 06 05 01 cd 13 89 01 03 cd 04 4a 04 02 c2 cf a5 89 de bb 96 79 10 b6 81 "
        "a3 68 3a 31 92 a3 75 69 64 a4 6e 61 6d 65"
    ),
    (
        "92 01 94 97 a1 65 00 a7 73 75 63 63 65 73 73 03 cd 13 88 01 02 97 a1 66 00 a7 73 75 63 63 "
        "65 73 73 03 cd 13 88 00 03 97 a1 67 00 a7 73 75 63 63 65 73 73 04 cd 13 88 01 03 97 a1 68 "
        "00 a7 73 75 63 63 65 73 73 05 cd 13 88 02 04"
    ),
    ("92 02 92 93 a1 6c cd 01 f4 cd 15 7c 93 a5 74 74 6c 2d 35 09 cd 13 91"),
    (
        "93 03 93 c4 01 6b c4 02 6b 31 c4 02 6b 32 93 96 c4 01 32 01 03 02 a0 a0 96 c4 00 05 05 01 "
        "a5 74 74 6c 2d 35 a3 74 2f 70 96 c4 01 35 05 05 01 a1 6c a0"
    ),
    (
        "92 04 95 96 02 cd 13 88 c4 02 6b 34 02 96 c4 03 22 78 22 02 02 01 a0 a0 c0 96 03 cd 13 88 "
        "c4 01 6b 01 c0 96 c4 01 31 01 01 01 a0 a0 96 04 cd 13 88 c4 02 6b 34 00 c0 c0 96 05 cd 13 "
        "88 c4 02 6b 32 01 c0 c0 96 05 cd 13 88 c4 02 6b 31 01 c0 c0"
    ),
]


def apply(machine: StateMachine, *commands: Command, stamp: Stamp = STAMP) -> None:
    data = encode_batch([encode_command(command) for command in commands], stamp)
    machine.apply(machine.applied_index + 1, data)


def put(machine: StateMachine, *keys: bytes, value: bytes = b"1") -> None:
    index = machine.applied_index
    apply(machine, *(Put(f"r{index}-{n}", key, value) for n, key in enumerate(keys)))


def small_machine() -> StateMachine:
    """Return a machine with an overwritten, a deleted and a leased key, compacted at 1."""
    machine = StateMachine()
    apply(machine, Put("a", b"k", b"1"), Put("b", b"k4", b'"x"'), Delete("c", b"k3"))
    apply(machine, Introduce("d", "h:1", "uid", "name"), Put("e", b"k", b"2"))
    apply(machine, LeaseGrant("f", "l", 500), Delete("g", b"k4"))
    apply(machine, Txn("h", (), (PutOp(b"k2", b"5", lease="l"), PutOp(b"k1", b"", "", 9, "t/p"))))
    apply(machine, stamp=Stamp(5_001, 4, 60, 4, 60, 1 << 30))
    machine.apply_noop(6)
    return machine


def test_bytes_are_those_of_version_3() -> None:
    """Snapshots of earlier releases contain these bytes, so a change needs a new version."""
    assert [block.hex(" ") for block in blocks_of(small_machine())] == BLOCKS


def test_a_snapshot_without_history_equals_the_rebased_state() -> None:
    machine = small_machine()
    machine.apply_level(machine.applied_index + 1, NEWEST_LEVEL)
    for number in range(50):
        put(machine, b"large", value=b"%d" % number * 1000)
    apply(machine, Delete("last", b"large"))
    state = machine.freeze(with_past=False)
    blocks = list(state.blocks())
    state.close()
    copy = restored(blocks)
    assert copy.level == TEAMS_LEVEL, "level 13 adds nothing to a backup"
    assert list(copy._store) == list(machine._store)
    assert (copy.revision, copy.compacted_revision) == (machine.revision, machine.revision)
    assert (len(list(copy._outcomes)), copy.history_bytes) == (0, 0)
    assert sum(map(len, blocks)) < 1000 < machine.history_bytes
    copy.apply_level(copy.applied_index + 1, NEWEST_LEVEL)
    machine.apply_level(machine.applied_index + 1, NEWEST_LEVEL)
    machine.rebase(5)
    copy.rebase(5)
    assert copy.state_hash == machine.state_hash


def test_restored_values_are_kept_once() -> None:
    """The live record is shared with its last event, and each event with the previous one."""
    machine = restored(blocks_of(small_machine()))
    _, overwritten, deleted, second, first = machine.events(1, 10)
    assert (overwritten.key, deleted.key, second.key, first.key) == (b"k", b"k4", b"k2", b"k1")
    assert machine.get(b"k") is overwritten.record
    assert machine.get(b"k2") is second.record
    assert machine.get_at(b"k", 1) is overwritten.previous
    machine = StateMachine()
    put(machine, b"k", b"k", b"k", b"k2")
    one, two, three, _ = restored(blocks_of(machine)).events(0, 10)
    assert two.previous is one.record
    assert three.previous is two.record


def test_values_of_history_are_written_once() -> None:
    machine, values = StateMachine(), [b"%d" % number * 500 for number in range(1, 6)]
    for value in values[:4]:
        put(machine, b"k", value=value)
    apply(machine, Delete("d", b"k"))
    put(machine, b"k", value=values[4])
    whole = b"".join(blocks_of(machine))
    assert [whole.count(value) for value in values] == [1] * 5
    apply(machine, stamp=Stamp(5_000, 10, 60, 4, 60, 1 << 30))
    whole = b"".join(blocks_of(machine))
    assert [whole.count(value) for value in values] == [0, 1, 1, 1, 1]


def test_empty_state() -> None:
    blocks = blocks_of(StateMachine())
    assert len(blocks) == 1
    assert restored(blocks).state_hash == StateMachine().state_hash


def test_equal_states_make_equal_bytes_whichever_way_they_came_about() -> None:
    one, other = StateMachine(), StateMachine()
    a, b = Introduce("a", "a:1", "u", "n"), Introduce("b", "b:1", "v", "m")
    keep_none = Stamp(5_000, 0, 60)
    apply(one, a, b, stamp=keep_none)
    apply(other, b, a, stamp=keep_none)
    assert one.state_hash == other.state_hash
    assert blocks_of(one) == blocks_of(other)


def test_writes_do_not_show_in_what_was_frozen() -> None:
    machine = StateMachine()
    put(machine, *(b"key-%d" % number for number in range(3000)))
    expected = blocks_of(machine)
    state = machine.freeze()
    blocks, got = state.blocks(), []
    for step, block in enumerate(blocks):
        got.append(block)
        put(machine, b"key-%d" % step, b"key-%d" % (step * 97 % 3000), b"new-%d" % step, value=b"2")
        apply(machine, Delete(f"d{step}", b"key-%d" % (2999 - step)))
    assert got == expected
    state.close()
    assert blocks_of(machine) == blocks_of(restored(blocks_of(machine))) != expected


def test_blocks_are_bounded_in_bytes_and_items() -> None:
    machine = StateMachine()
    put(machine, *(b"key-%d" % number for number in range(2000)))
    put(machine, *(b"large-%d" % number for number in range(40)), value=b'"%s"' % (b"x" * 50_000))
    for number in range(0, BLOCK_ITEMS + 1, 100):
        grants = (LeaseGrant(f"g{n}", f"l{n}", 50) for n in range(number, number + 100))
        apply(machine, *grants)
    put(machine, *(b"large-%d" % number for number in range(40)), value=b'"%s"' % (b"y" * 50_000))
    blocks = blocks_of(machine)
    for block in blocks[1:]:
        decoded = decode_block(block)
        assert not isinstance(decoded, UsersBlock | AlarmBlock)
        rows = decoded.keys if isinstance(decoded, RecordBlock) else decoded.rows
        assert 0 < len(rows) <= BLOCK_ITEMS
        assert len(block) < BLOCK_BYTES + 50_000 + 90 * BLOCK_ITEMS
    kinds = [type(decode_block(block)).__name__ for block in blocks[1:]]
    assert list(dict.fromkeys(kinds)) == ["OutcomeBlock", "LeaseBlock", "RecordBlock", "EventBlock"]
    assert blocks_of(restored(blocks)) == blocks


def test_a_write_costs_the_same_while_frozen_however_many_keys_there_are() -> None:
    """A key's old record is saved once, at its first write, unless it was already read."""
    machine = StateMachine()
    keys = [b"key-%03d" % number for number in range(BLOCK_ITEMS)]
    put(machine, *keys)
    state = machine.freeze()
    put(machine, keys[0], keys[0], keys[1], b"key-1-new", b"key-behind-the-last")
    former = machine._store._view.records._former
    assert set(former) == {keys[0], keys[1], b"key-1-new"}
    for block in islice(state.blocks(), 1, None):
        if isinstance(decode_block(block), RecordBlock):
            put(machine, keys[2], keys[3])
    assert former == {}
    state.close()


def test_records_held_only_by_a_frozen_view_are_freed_gradually() -> None:
    """Records and events held only by the frozen state are freed as they are written out."""
    keys = [b"%05d" % number for number in range(6 * BLOCK_ITEMS)]
    machine = StateMachine()
    tracemalloc.start()
    try:
        put(machine, *keys, value=b"1" * 1000)
        for key in keys:
            put(machine, key, value=b"2" * 1000)
        state = machine.freeze()
        blocks = islice(state.blocks(), 1, None)  # Skip the header block.
        while not isinstance(decode_block(next(blocks)), EventBlock):
            pass
        for key in keys:
            put(machine, key, value=b"3")
        for _ in range(4):
            apply(machine, stamp=STAMP_WITHOUT_HISTORY)
        held = [tracemalloc.get_traced_memory()[0] for _ in chain([b""], blocks, [b""])]
    finally:
        tracemalloc.stop()
    state.close()
    freed = [before - after for before, after in pairwise(held)]
    assert sum(freed) > len(keys) * 1000, "what was frozen was the last to hold it"
    assert max(freed) < sum(freed) / 4


def test_one_frozen_state_at_a_time() -> None:
    machine = small_machine()
    first = machine.freeze()
    with pytest.raises(AssertionError, match="one view of the leases at a time"):
        machine.freeze()
    first.close()
    second = machine.freeze()
    first.close()  # again: the second one is still open
    assert machine._store._view is not None
    second.close()
    assert machine._store._view is None


def test_a_closed_state_does_not_pretend_to_be_complete() -> None:
    state = small_machine().freeze()
    blocks = state.blocks()
    next(blocks)
    state.close()
    with pytest.raises(AssertionError, match="closed state"):
        next(blocks)


def test_adopting_takes_over_in_place_and_leaves_what_was_frozen() -> None:
    machine, other = small_machine(), StateMachine()
    put(other, b"theirs")
    blocks, former, hash_ = blocks_of(machine), machine.state_hash, other.state_hash
    state = machine.freeze()
    machine.adopt(other)
    assert (machine.state_hash, other.state_hash) == (hash_, former)
    put(machine, b"k")
    assert list(state.blocks()) == blocks
    put(other, b"k")
    state.close()
    assert machine.get(b"theirs") is not None
    blocks_of(machine)  # nothing of the former state is in the way


def test_drained_in_steps() -> None:
    machine = StateMachine()
    put(machine, *(b"key-%d" % number for number in range(3000)))
    state = machine.freeze()
    with pytest.raises(AssertionError, match="still open"):
        list(machine.drain())
    state.close()
    assert sum(1 for _ in machine.drain()) >= SHARDS
    assert list(machine._store) == []


def test_garbage_collector_does_not_see_restored_records() -> None:
    machine = StateMachine()
    put(machine, *(b"key-%d" % number for number in range(3000)))
    copy = restored(blocks_of(machine))
    gc.collect()
    [whole, *_] = copy._store._history._segments
    assert not gc.is_tracked(whole.entries)


# --- damage ----------------------------------------------------------------------------


def test_every_flipped_bit_is_detected() -> None:
    """This does not rely on the checksum of the file that holds the blocks."""
    blocks = blocks_of(small_machine())
    for number, block in enumerate(blocks):
        for position in range(len(block) * 8):
            damaged = bytearray(block)
            damaged[position // 8] ^= 1 << position % 8
            with pytest.raises(SnapshotDamaged):
                restored([*blocks[:number], bytes(damaged), *blocks[number + 1 :]])


def test_missing_repeated_and_cut_blocks_are_detected() -> None:
    blocks = blocks_of(small_machine())
    assert len(blocks) == 5
    wrong = [blocks[:2], blocks[1:], [blocks[0], blocks[2]], [*blocks, blocks[1]]]
    wrong += [[*blocks, blocks[2]], [*blocks, blocks[0]], [], [b""], [*blocks, b""]]
    wrong += [[*blocks[:2], blocks[2][:length]] for length in range(len(blocks[2]))]
    wrong += [[*blocks[:2], blocks[2] + b"\x00"], [blocks[0] + b"\x00", *blocks[1:]]]
    for sequence in wrong:
        with pytest.raises(SnapshotDamaged):
            restored(sequence)


def test_outcomes_out_of_order_are_detected() -> None:
    """The hash would not change, but the outcomes would be evicted in a different order."""
    machine = StateMachine()
    for number in range(BLOCK_ITEMS + 1):
        put(machine, b"key-%d" % number)
    head, first, second, *records = blocks_of(machine)
    with pytest.raises(SnapshotDamaged, match="order of the log"):
        restored([head, second, first, *records])


def rows_of(block: bytes) -> list[list[object]]:
    [_tag, rows] = msgpack.decode(block)
    return [list(row) for row in rows]


@pytest.mark.parametrize(
    ("row", "field", "value", "message"),
    [
        (0, 0, 4, "not in order"),
        (0, 0, 1, "out of range"),
        (4, 0, 6, "out of range"),
        (1, 1, 5_001, "not in order"),
        (4, 1, 5_002, "not in order"),
        (1, 3, 0, "history does not lead to the records"),
        (1, 3, 2, "does not match its kind"),
        (0, 3, 1, "does not match its kind"),
        (2, 3, 1, "missing current record"),
        (2, 5, [b"", 2, 2, 1, "", ""], "redundant previous record"),
        (1, 5, [b"", 1, 2, 1, "", ""], "not in the history"),
        (1, 5, [b"", 1, 1, 2, "", ""], "inconsistent with"),
        (1, 5, None, "inconsistent with"),
        (0, 4, [b"", 2, 3, 1, "", ""], "inconsistent with"),
        (0, 2, b"k5", "inconsistent with"),
        (0, 2, b"k", "redundant previous record"),
    ],
)
def test_an_impossible_history_is_rejected(
    row: int, field: int, value: object, message: str
) -> None:
    *blocks, events = blocks_of(small_machine())
    rows = rows_of(events)
    rows[row][field] = value
    with pytest.raises(SnapshotDamaged, match=message):
        restored([*blocks, msgpack.encode([4, rows])])


def test_a_history_that_does_not_lead_to_the_records_is_rejected() -> None:
    *blocks, events = blocks_of(small_machine())
    rows = rows_of(events)
    for some in (rows[1:], rows[:1], rows[:-1], [], [*rows[:2], *rows[3:]]):
        with pytest.raises(SnapshotDamaged, match=r"history does not lead|not in order"):
            restored([*blocks, msgpack.encode([4, some])])
    twice = [*rows[:2], [*rows[1][:5], None], *rows[2:]]
    with pytest.raises(SnapshotDamaged, match="inconsistent with"):
        restored([*blocks, msgpack.encode([4, twice])])


@pytest.mark.parametrize("level", [FIRST_LEVEL - 1, NEWEST_LEVEL + 1])
def test_another_level_is_rejected_by_number(level: int) -> None:
    head, *others = blocks_of(small_machine())
    with pytest.raises(SnapshotDamaged, match=f"format level {level}: this release knows 3 to"):
        restored([bytes((level,)) + head[1:], *others])


def test_the_level_in_force_is_part_of_the_state() -> None:
    machine = small_machine()
    released = blocks_of(machine)
    assert released[0][0] == FIRST_LEVEL, "what the first release reads"
    before = machine.state_hash
    machine.apply_level(machine.applied_index + 1, NEWEST_LEVEL)
    assert machine.state_hash != before
    found = restored(blocks_of(machine))
    assert (found.level, found.state_hash) == (NEWEST_LEVEL, machine.state_hash)
    found.apply_level(found.applied_index + 1, FIRST_LEVEL)
    assert found.level == NEWEST_LEVEL, "it is never lowered"
