"""Counts of keys at a past revision: right, and in steps that leave turns to others."""

import asyncio
from collections.abc import Coroutine
from typing import Any

import pytest

from kvorum.errors import Compacted, FutureRevision, Overloaded
from kvorum.mvcc import store
from kvorum.mvcc.commands import Command, Compact, Delete, Put, Stamp, encode_batch, encode_command
from kvorum.mvcc.types import EVERYTHING
from kvorum.node import linearizable
from kvorum.node.types import KeyCount
from tests.unit.node.fakes import entry
from tests.unit.node.service_bench import ServiceBench

ROOMY = Stamp(1_000, 100_000, 3600, 100_000, 3600, 1 << 30, 1 << 30)
STEPS = 20


@pytest.fixture
async def bench(monkeypatch: pytest.MonkeyPatch) -> ServiceBench:
    """Three keys at revision 3, and a long time after it."""
    monkeypatch.setattr(store, "COUNTED_AT_ONCE", 10)
    made = ServiceBench()
    apply(made, *(Put(key, key.encode(), b"1") for key in "abc"))
    apply(made, Delete("gone", b"a"))
    apply(made, *(Put(f"{place}", b"k%d" % place, b"1") for place in range(10 * STEPS)))
    return made


def apply(bench: ServiceBench, *commands: Command) -> None:
    data = encode_batch([encode_command(command) for command in commands], ROOMY)
    bench.apply(entry(1, bench.machine.applied_index + 1, data))


@pytest.mark.parametrize("stale", [False, True])
async def test_a_long_count_leaves_turns_to_others(bench: ServiceBench, *, stale: bool) -> None:
    """What they change or compact meanwhile does not matter."""
    asked = asyncio.ensure_future(bench.service.count("r", EVERYTHING, revision=3, stale=stale))
    if not stale:
        await asyncio.sleep(0)
        bench.confirm_reads(bench.machine.applied_index)
    turns = 0
    while not asked.done():
        turns += 1
        if turns == STEPS // 2:
            apply(bench, Delete("late", b"b"), Compact("compact", bench.machine.revision))
        await asyncio.sleep(0)
    assert turns >= STEPS
    assert (asked.result().count, asked.result().revision) == (3, 3)


async def test_of_many_long_counts_one_takes_a_step_at_a_time(
    bench: ServiceBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    count = bench.service.count
    asked = [asyncio.ensure_future(count("r", EVERYTHING, revision=3, stale=True)) for _ in "abc"]
    turns = 0
    while not all(each.done() for each in asked):
        turns += 1
        await asyncio.sleep(0)
    assert turns >= len(asked) * (STEPS - 1)
    assert [each.result().count for each in asked] == [3, 3, 3]


async def test_only_so_many_long_counts_wait(
    bench: ServiceBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Those whose clients have gone away do not count."""
    monkeypatch.setattr(linearizable, "LONG_COUNTS_MAX", 2)

    def ask() -> asyncio.Task[KeyCount]:
        return asyncio.create_task(long_count(bench))

    first, leaving = ask(), ask()
    await asyncio.sleep(0)
    with pytest.raises(Overloaded, match="2 key counts"):
        await long_count(bench)
    leaving.cancel()
    await asyncio.wait([leaving])
    assert [(await each).count for each in (first, ask())] == [3, 3]
    assert (await long_count(bench)).count == 3


def long_count(bench: ServiceBench) -> Coroutine[Any, Any, KeyCount]:
    return bench.service.count("r", EVERYTHING, revision=3, stale=True)


async def test_a_count_of_the_present_waits_for_no_long_one(bench: ServiceBench) -> None:
    count = bench.service.count
    long = asyncio.ensure_future(count("r", EVERYTHING, revision=3, stale=True))
    await asyncio.sleep(0)
    assert (await count("r", EVERYTHING, stale=True)).count == 2 + 10 * STEPS
    assert not long.done()
    assert (await long).count == 3


async def test_what_cannot_be_counted_is_told(bench: ServiceBench) -> None:
    apply(bench, Compact("compact", 5))
    with pytest.raises(Compacted):
        await bench.service.count("r", EVERYTHING, revision=4, stale=True)
    asked = asyncio.ensure_future(bench.service.count("r", EVERYTHING, revision=10_000))
    await asyncio.sleep(0)
    bench.confirm_reads(bench.machine.applied_index)
    with pytest.raises(FutureRevision):
        await asked
