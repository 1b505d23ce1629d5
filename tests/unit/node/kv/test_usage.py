"""Storage use by folder: exact sums, bounded work per step, and writes during a scan."""

import asyncio
from collections import defaultdict
from random import Random
from uuid import uuid4

import pytest
from msgspec.structs import replace

from kvorum.errors import Overloaded
from kvorum.mvcc.commands import Command, Compact, Delete, Put, SetRetention
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.history.event_history import EVENT_BYTES
from kvorum.mvcc.types import prefix_range
from kvorum.node.kv import usage
from kvorum.node.kv.usage import Usage, UsageReport, UsageScan
from kvorum.schemas.space import KEY_BYTES
from tests.support.mvcc.dated_log import DatedLog
from tests.unit.node.kv.applying import apply
from tests.unit.node.service_bench import ServiceBench


@pytest.fixture
async def bench(monkeypatch: pytest.MonkeyPatch) -> ServiceBench:
    monkeypatch.setattr(usage, "STEP_ITEMS", 5)
    return ServiceBench()


def puts(*keys: bytes, value: bytes = b"1") -> list[Command]:
    return [Put(uuid4().hex, key, value) for key in keys]


def measure(
    bench: ServiceBench, prefix: bytes = b"", limit: int = 1000
) -> asyncio.Future[UsageReport]:
    keys = prefix_range(prefix)
    return asyncio.ensure_future(bench.service.usage("r", keys, prefix, limit=limit, stale=True))


@pytest.mark.parametrize("prefix", [b"", b"a", b"a/", b"/", b"\xff", b"none"])
async def test_sums_match_a_model(bench: ServiceBench, prefix: bytes) -> None:
    random, values = Random(1), dict[bytes, bytes]()
    rows = defaultdict[bytes, list[int]](lambda: [0, 0, 0])

    def row_of(key: bytes) -> list[int]:
        head, slash, _ = key.removeprefix(prefix).partition(b"/")
        return rows[prefix + head + slash] if key.startswith(prefix) else [0, 0, 0]

    for number in range(400):
        key = bytes(random.choices(b"a./0\xff", k=random.randint(1, 4)))
        row_of(key)[2] += EVENT_BYTES + len(key) + len(values.get(key, b""))
        if key in values and random.random() < 0.5:
            del values[key]
            apply(bench, Delete(f"{number}", key))
        else:
            values[key] = b"1" * random.randint(1, 500)
            apply(bench, Put(f"{number}", key, values[key]))
    for key, value in values.items():
        row_of(key)[0] += 1
        row_of(key)[1] += KEY_BYTES + len(key) + len(value)
    expected = [Usage(name, *sums) for name, sums in rows.items()]
    expected.sort(key=lambda row: (-row.size_bytes - row.history_bytes, row.name))
    total = Usage(prefix, *(sum(sums[at] for sums in rows.values()) for at in range(3)))

    assert await measure(bench, prefix) == UsageReport(total, expected, more=False)
    assert await measure(bench, prefix, 2) == UsageReport(total, expected[:2], len(expected) > 2)


async def test_totals_equal_the_stores_own_after_a_compaction(bench: ServiceBench) -> None:
    apply(bench, *puts(b"a/1", b"a/1", b"b/1", b"a/1"), Put("ttl", b"c", b"1", ttl_ms=60_000))
    apply(bench, Compact("compact", 2))
    total, info = (await measure(bench)).total, bench.service.store_info()
    assert total == Usage(
        b"", 3, info.size_bytes, bench.machine.store.history_bytes, oldest_revision=2
    )


def test_each_change_counts_once_whichever_histories_have_it() -> None:
    log = DatedLog(level=TEAMS_LEVEL)
    log.stamp = replace(log.stamp, history_bytes_max=64_000)
    log.apply(Put("", b"shop/settings/a", b"1"))  # Only its folder's history keeps this one.
    log.apply(SetRetention("", b"shop/settings/", 1 << 20))
    log.apply(Put("", b"shop/settings/b", b"1"), Put("", b"pay/a", b"1"))
    for _ in range(4):
        log.apply(*[Put("", b"busy/status", b"1" * 1000)] * 20)
    assert log.machine.compacted_revision > 3
    log.apply(Put("", b"shop/settings/c", b"1"))

    def history_bytes(prefix: bytes) -> int:
        *_, report = UsageScan(log.machine, prefix_range(prefix), prefix, 10).steps()
        assert report.total.history_bytes == sum(row.history_bytes for row in report.rows)
        return report.total.history_bytes

    assert history_bytes(b"pay/") == EVENT_BYTES + len(b"pay/a")
    assert history_bytes(b"shop/") == 3 * (EVENT_BYTES + len(b"shop/settings/a"))


async def test_history_is_exact_when_its_table_overflows(
    bench: ServiceBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(usage, "HISTORY_NAMES_MAX", 8)
    flat = [b"k%d" % number for number in range(100)]
    apply(bench, *puts(*flat), *puts(*flat[:20]), *puts(b"l", value=b"1" * 5000))
    apply(bench, *puts(*flat[20:]), *puts(*[b"hot/key"] * 30), *puts(*flat))
    hot, large = (await measure(bench, limit=2)).rows
    assert (hot.name, hot.history_bytes) == (b"hot/", 30 * (EVENT_BYTES + 7) + 29)
    assert (large.name, large.history_bytes) == (b"l", EVENT_BYTES + 1)


async def test_writes_and_compaction_continue_during_a_scan(bench: ServiceBench) -> None:
    apply(bench, *puts(*(b"stays/%d" % number for number in range(100))))
    scan, iterations = measure(bench), 0
    while not scan.done():
        iterations += 1
        apply(bench, *puts(b"a/%d" % iterations))
        if not iterations % 10:
            apply(bench, Compact(f"{iterations}", bench.machine.revision))
        await asyncio.sleep(0)
    assert iterations >= 200 / usage.STEP_ITEMS
    assert (scan.result().rows[0].name, scan.result().rows[0].keys) == (b"stays/", 100)


async def test_scans_take_turns_and_their_number_is_limited(
    bench: ServiceBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(usage, "SCANS_MAX", 2)
    apply(bench, *puts(*(b"k%d" % number for number in range(100))))
    apply(bench, Compact("compact", bench.machine.revision))
    long, short, rejected = measure(bench), measure(bench, b"k99"), measure(bench)
    with pytest.raises(Overloaded, match="2 usage scans are in progress"):
        await rejected
    assert (await short).total.keys == 1
    assert long.cancel()
    await asyncio.wait([long])
    again = await asyncio.gather(measure(bench), measure(bench))
    assert [report.total.keys for report in again] == [100, 100]
