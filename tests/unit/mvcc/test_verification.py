"""A frozen state detects data that has changed in memory, in every part of the state."""

from collections.abc import Callable, Iterator
from contextlib import closing

import pytest

from kvorum.errors import StateDamaged
from kvorum.mvcc.commands import Delete, Introduce, Put
from kvorum.mvcc.snapshot import FrozenState
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.table import BLOCK_ITEMS
from tests.simulator.memory_faults import FLIPS, flip_value
from tests.unit.mvcc.users_bench import ROOT, UsersBench

KEY = b"key/0700"
PAST = {"past value", "outcome"}


def filled() -> UsersBench:
    """Return a state with several blocks of keys, and something in every other part."""
    bench = UsersBench()
    bench.do(ROOT)
    bench.apply(Introduce("introduce", "n1", "uid", "name"))
    bench.apply(*(Put(f"p{n}", b"key/%04d" % n, b"10", 0) for n in range(2 * BLOCK_ITEMS)))
    bench.apply(Put("again", KEY, b"20", 0, ttl_ms=60_000))
    return bench


def read(
    machine: StateMachine,
    steps: Callable[[FrozenState], Iterator[object]] = FrozenState.blocks,
    *,
    with_past: bool = True,
) -> int:
    with closing(machine.freeze(with_past=with_past)) as frozen:
        return sum(1 for _ in steps(frozen))


@pytest.mark.parametrize("part", FLIPS)
def test_damage_is_detected_by_a_snapshot_and_by_a_scrub(part: str) -> None:
    machine = filled().machine
    scrub = FrozenState.verify_past if part in PAST else FrozenState.verify_current
    assert read(machine) > read(machine, scrub) > 2
    state_hash = machine.state_hash
    FLIPS[part](machine, KEY)
    assert machine.state_hash == state_hash, "a comparison with the peers would not notice"
    with pytest.raises(StateDamaged, match="in its memory are damaged"):
        read(machine)
    with pytest.raises(StateDamaged):
        read(machine, scrub)


@pytest.mark.parametrize("part", FLIPS)
def test_a_backup_fails_exactly_if_it_would_contain_the_damage(part: str) -> None:
    machine = filled().machine
    FLIPS[part](machine, KEY)
    if part in PAST:
        assert read(machine, with_past=False)
    else:
        with pytest.raises(StateDamaged):
            read(machine, with_past=False)


@pytest.mark.parametrize("write", [Put("w", KEY, b"30", 0), Delete("w", KEY, 0)])
def test_replacing_a_damaged_value_does_not_hide_the_damage(write: Put | Delete) -> None:
    """The value may already have decided a transaction."""
    bench = filled()
    flip_value(bench.machine, KEY)
    bench.apply(write)
    with pytest.raises(StateDamaged, match="keys and values"):
        read(bench.machine, with_past=False)


def test_writes_and_compaction_during_a_scrub_are_not_mistaken_for_damage() -> None:
    bench = filled()
    with closing(bench.machine.freeze()) as frozen:
        for number, _ in enumerate(frozen.verify_current()):
            key = b"key/%04d" % (1000 - number)
            bench.apply(Put(f"w{number}", KEY, b"30", 0), Delete(f"d{number}", key, 0))
    bench.now_ms += 7_200_000
    bench.apply()
    bench.apply()
    assert not bench.machine.outcome_count
    assert sum(1 for _ in frozen.verify_past()) > 2
