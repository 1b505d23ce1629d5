"""Key counts at past revisions, and the cache of recent read results."""

import asyncio
from collections.abc import Coroutine
from typing import Any

import pytest

from kvorum.errors import Compacted, FutureRevision, Overloaded
from kvorum.mvcc.commands import Compact, Delete, Put
from kvorum.mvcc.keys import store
from kvorum.mvcc.types import EVERYTHING, Record
from kvorum.node.consensus import linearizable
from kvorum.node.kv.reads import RecentReads
from kvorum.node.types import KeyCount, ReadResult
from tests.unit.node.kv.applying import apply
from tests.unit.node.service_bench import ServiceBench

# --- Counts ---------------------------------------------------------------------------

STEPS = 20


@pytest.fixture
async def bench(monkeypatch: pytest.MonkeyPatch) -> ServiceBench:
    """Create three keys at revision 3, followed by a long history."""
    monkeypatch.setattr(store, "COUNTED_AT_ONCE", 10)
    made = ServiceBench()
    apply(made, *(Put(key, key.encode(), b"1") for key in "abc"))
    apply(made, Delete("gone", b"a"))
    apply(made, *(Put(f"{place}", b"k%d" % place, b"1") for place in range(10 * STEPS)))
    return made


@pytest.mark.parametrize("stale", [False, True])
async def test_a_long_count_yields_to_the_event_loop(bench: ServiceBench, *, stale: bool) -> None:
    """Concurrent deletes and compaction do not change the result."""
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


async def test_long_counts_run_one_step_per_loop_iteration(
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


async def test_the_number_of_waiting_long_counts_is_limited(
    bench: ServiceBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Cancelled requests do not count against the limit."""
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


async def test_counting_an_unavailable_revision_fails(bench: ServiceBench) -> None:
    apply(bench, Compact("compact", 5))
    with pytest.raises(Compacted):
        await bench.service.count("r", EVERYTHING, revision=4, stale=True)
    asked = asyncio.ensure_future(bench.service.count("r", EVERYTHING, revision=10_000))
    await asyncio.sleep(0)
    bench.confirm_reads(bench.machine.applied_index)
    with pytest.raises(FutureRevision):
        await asked


# --- Recent reads ---------------------------------------------------------------------


def result(request_id: str, size_bytes: int = 1) -> ReadResult:
    return ReadResult(request_id, Record(b"x" * size_bytes, 1, 1, 1), 1)


def test_the_oldest_go_first_when_there_are_too_many() -> None:
    reads = RecentReads(count_max=2)
    for request_id in ("a", "b", "c"):
        reads.add(result(request_id))
    assert reads.find("a") is None
    assert reads.find("b") == result("b")
    assert reads.find("c") == result("c")


def test_the_oldest_go_first_when_they_are_too_large() -> None:
    reads = RecentReads(bytes_max=100)
    reads.add(result("a", 60))
    reads.add(result("b", 40))
    assert reads.find("a") is not None
    reads.add(result("c", 1))
    assert reads.find("a") is None
    assert reads.find("b") is not None


def test_evicted_results_free_their_bytes() -> None:
    reads = RecentReads(bytes_max=100)
    for number in range(50):
        reads.add(result(str(number), 50))
        assert reads.find(str(number)) is not None
    assert reads.find("48") is not None
    assert reads.find("47") is None


def test_a_result_over_the_limit_is_not_kept_and_harms_no_later_one() -> None:
    reads = RecentReads(bytes_max=100)
    reads.add(result("huge", 101))
    assert reads.find("huge") is None
    reads.add(result("a", 100))
    assert reads.find("a") is not None


def test_a_repeated_request_id_keeps_its_latest_result() -> None:
    reads = RecentReads(count_max=2)
    first, second = result("a", 1), result("a", 2)
    reads.add(first)
    reads.add(second)
    reads.add(result("b"))  # pushes the first "a" out, not the second
    assert reads.find("a") is second


def test_reads_of_missing_keys_count_too() -> None:
    reads = RecentReads(count_max=10)
    for number in range(11):
        reads.add(ReadResult(str(number), None, 1))
    assert reads.find("0") is None
    assert reads.find("10") is not None
