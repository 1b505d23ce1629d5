"""The results of transactions, reconstructed from the history."""

import asyncio
from collections.abc import Sequence

import pytest

from kvorum.mvcc.commands import (
    Command,
    Compact,
    Delete,
    DeleteOp,
    Put,
    PutOp,
    Stamp,
    Txn,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.keys import store
from kvorum.mvcc.keys.store import PASSED_OVER_MAX as LOOKED_AT_MAX
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, Outcome, RangePage, Status, prefix_range, single_key
from kvorum.node.kv.txn_results import (
    ITEMS_PER_SLICE,
    LIGHT_MAX,
    PASSED_OVER_MAX,
    RESULTS_BYTES_MAX,
    Deleted,
    Get,
    TxnOp,
    TxnReads,
    TxnResult,
    is_cheap_branch,
)
from kvorum.node.options import TXN_OPS_MAX
from tests.support.node.fakes import entry
from tests.unit.node.service_bench import ServiceBench

ROOMY = Stamp(1_000, 100_000, 3600, 100_000, 3600, 1 << 30, 1 << 30)


def apply(bench: ServiceBench, commands: Sequence[Command]) -> None:
    data = encode_batch([encode_command(command) for command in commands], ROOMY)
    bench.apply(entry(1, bench.machine.applied_index + 1, data))


def fill(bench: ServiceBench, prefix: str, count: int) -> None:
    ids = [f"{prefix}{number:05}" for number in range(count)]
    apply(bench, [Put(each, each.encode(), b"1") for each in ids])


async def test_results_too_far_in_the_past_are_omitted(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Each of the 512 reads would have to skip all newer keys."""
    bench = ServiceBench()
    fill(bench, "k", 10)
    apply(bench, [Txn("txn", (), (PutOp(b"a", b"1"),))])
    reads = [Get(prefix_range(b"k"), 1)] * TXN_OPS_MAX
    fill(bench, "z", PASSED_OVER_MAX // len(reads))
    looked: list[object] = []
    monkeypatch.setattr(StateMachine, "range", lambda *keys: looked.append(keys))
    result = await bench.service.txn("txn", (), reads, ())
    assert (result.outcome.revision, result.results, looked) == (11, None, [])


@pytest.mark.parametrize("keys", [single_key(b"large"), prefix_range(b"l")])
async def test_oversized_results_are_omitted(keys: KeyRange) -> None:
    """Each range read returns at least one key, however much earlier reads have returned."""
    bench = ServiceBench()
    value = b'"%s"' % (b"x" * (1 << 20))
    apply(bench, [Put("large", b"large", value), Txn("txn", (), (PutOp(b"a", b"1"),))])
    most = RESULTS_BYTES_MAX // len(value)
    reported = await bench.service.txn("txn", (), [Get(keys, 1)] * most, ())
    assert reported.results is not None
    assert len(reported.results) == most
    untold = await bench.service.txn("txn", (), [Get(keys, 1)] * (most + 1), ())
    assert (untold.outcome, untold.results) == (reported.outcome, None)


async def test_a_late_retry_gets_the_original_results() -> None:
    bench = ServiceBench()
    fill(bench, "k", 10)
    ops = (Get(prefix_range(b"k"), 100), DeleteOp(b"k", b"l"), PutOp(b"a", b"1"))
    apply(bench, [Txn("txn", (), ops[1:])])
    fill(bench, "j", PASSED_OVER_MAX // TXN_OPS_MAX)
    fill(bench, "k", LOOKED_AT_MAX + 10)
    page, deleted, put = (await bench.service.txn("txn", (), ops, ())).results or ()
    assert isinstance(page, RangePage)
    assert (len(page.items), page.more) == (10, False)
    assert (deleted, put) == (Deleted(10), None)


async def test_keys_that_were_deleted_long_ago_are_counted_in_steps(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(store, "COUNTED_AT_ONCE", 10)
    bench = ServiceBench()
    fill(bench, "k", 10)
    ops = (DeleteOp(b"k", b"k00006"), DeleteOp(b"k00006", b"l", 3))
    apply(bench, [Txn("txn", (), ops)])
    fill(bench, "kj", 100)
    asked = asyncio.create_task(bench.service.txn("txn", (), ops, ()))
    turns = 0
    while not asked.done():
        turns += 1
        apply(bench, [Put(f"later {turns}", b"kk%05d" % turns, b"2")])
        await asyncio.sleep(0)
    assert turns >= 2 * 100 // 10
    assert asked.result().results == (Deleted(6), Deleted(3))


async def test_a_range_is_read_behind_many_keys_that_did_not_exist_then() -> None:
    bench = ServiceBench()
    fill(bench, "z", 2)
    apply(bench, [Txn("txn", (), (PutOp(b"a", b"1"),))])
    fill(bench, "k", 2 * LOOKED_AT_MAX + 1)
    ops = (Get(KeyRange(b"b", None), 2), Get(KeyRange(b"b", None), 1), PutOp(b"a", b"1"))
    both, first, _ = (await bench.service.txn("txn", (), ops, ())).results or ()
    assert isinstance(both, RangePage)
    assert isinstance(first, RangePage)
    assert ([key for key, _ in both.items], both.more) == ([b"z00000", b"z00001"], False)
    assert ([key for key, _ in first.items], first.more) == ([b"z00000"], True)


async def test_an_early_retry_gets_the_original_results() -> None:
    bench = ServiceBench()
    fill(bench, "k", 10)
    apply(bench, [Txn("txn", (), (PutOp(b"a", b"1"), DeleteOp(b"k", b"l")))])
    fill(bench, "k", 100)
    ops = (PutOp(b"a", b"1"), DeleteOp(b"k", b"l"), Get(KeyRange(b"", None), 100))
    result = await bench.service.txn("txn", (), ops, ())
    put, deleted, page = result.results or ()
    assert (put, deleted) == (None, Deleted(10))
    assert isinstance(page, RangePage)
    assert len(page.items) == 10


async def test_many_reads_yield_and_stay_at_their_revision() -> None:
    bench = ServiceBench()
    fill(bench, "k", ITEMS_PER_SLICE)
    apply(bench, [Txn("txn", (), (PutOp(b"a", b"1"),))])
    ops = [Get(prefix_range(b"k"), ITEMS_PER_SLICE) for _ in range(20)]
    asked = asyncio.create_task(bench.service.txn("txn", (), (*ops, PutOp(b"a", b"1")), ()))
    turns = 0
    while not asked.done():
        turns += 1
        apply(bench, [Put(f"later {turns}", b"k%05d" % turns, b"2")])
        await asyncio.sleep(0)
    assert turns >= len(ops)
    pages = [page for page in asked.result().results or () if isinstance(page, RangePage)]
    assert len(pages) == len(ops)
    assert all(record.value == b"1" for page in pages for _, record in page.items)


@pytest.mark.parametrize("status", [Status.SUCCESS, Status.OTHERWISE])
async def test_light_and_general_results_agree(status: Status) -> None:
    bench = ServiceBench()
    fill(bench, "k", 4)
    apply(bench, [Txn("txn", (), (PutOp(b"a", b"1"), DeleteOp(b"k00001")))])
    apply(bench, [Put("later", b"k00000", b"2"), Delete("gone", b"k00002")])
    one = [single_key(key) for key in (b"k00000", b"k00001", b"k00002", b"a", b"b")]
    light: tuple[TxnOp, ...] = (
        PutOp(b"a", b"1"),
        DeleteOp(b"k00001"),
        DeleteOp(b"none"),
        *(Get(keys, 1) for keys in one),
    )
    assert is_cheap_branch(light)
    nothing: tuple[TxnOp, ...] = ()
    then, orelse = (light, nothing) if status is Status.SUCCESS else (nothing, light)
    outcome = Outcome("txn", status, "", 5, 1_000, 2)
    result = bench.service.txn_result(outcome, then, orelse)
    pages = [bench.machine.range(keys, revision=4, limit=1, bytes_max=1) for keys in one]
    assert result.results == (None, Deleted(1), Deleted(0), *pages)
    assert [len(page.items) for page in pages] == [1, 1, 1, 0, 0]
    assert result == await TxnReads(bench.machine).any(outcome, then, orelse)


async def test_the_first_transaction_sees_an_empty_store() -> None:
    bench = ServiceBench()
    ops = (PutOp(b"a", b"1"), DeleteOp(b"b"), Get(single_key(b"a"), 1))
    apply(bench, [Txn("txn", (), ops[:2])])
    result = bench.service.txn_result(Outcome("txn", Status.SUCCESS, "", 1, 1_000, 1), ops, ())
    assert result.results == (None, Deleted(0), RangePage(0, (), more=False))


async def test_light_results_are_omitted_after_compaction() -> None:
    bench = ServiceBench()
    fill(bench, "z", 10_000)
    ops = (Get(single_key(b"z00000"), 1),)
    outcome = Outcome("txn", Status.SUCCESS, "", 1, 1_000, 0)
    assert bench.service.txn_result(outcome, ops, ()).results
    apply(bench, [Compact("compact", 2)])
    assert bench.service.txn_result(outcome, ops, ()) == TxnResult(outcome, None)
    writes = (PutOp(b"a", b"1"),)
    assert bench.service.txn_result(outcome, writes, ()).results == (None,)


@pytest.mark.parametrize(
    "op", [Get(prefix_range(b"k"), 1), DeleteOp(b"k", b"l"), DeleteOp(b"", b"")]
)
def test_a_branch_with_a_range_operation_is_not_cheap(op: TxnOp) -> None:
    assert not is_cheap_branch((PutOp(b"a", b"1"), op))


def test_looking_up_many_keys_is_not_light_but_writing_them_is() -> None:
    writes = [PutOp(b"%d" % number, b"1") for number in range(512)]
    half = LIGHT_MAX // 2
    lookups: list[TxnOp] = [
        *(Get(single_key(b"k"), 1) for _ in range(half)),
        *([DeleteOp(b"a")] * half),
    ]
    assert is_cheap_branch((*writes, *lookups))
    assert not is_cheap_branch((*writes, *lookups, DeleteOp(b"b")))
