"""What a node reports of the stored verdicts, and what that costs."""

from unittest.mock import Mock
from uuid import uuid4

import msgspec
import pytest

from kvorum.mvcc.commands import Delete, Put
from kvorum.mvcc.types import KeyRange, prefix_range
from kvorum.node.mirrors import recent_changesets, verdicts
from kvorum.schemas.verdicts import Remark, StoredVerdict, Verdict
from tests.unit.node.kv.applying import apply
from tests.unit.node.service_bench import ServiceBench


def put(bench: ServiceBench, key: str, value: object = 1) -> int:
    apply(bench, Put(uuid4().hex, key.encode(), msgspec.json.encode(value)))
    return bench.machine.store.revision


def reject(bench: ServiceBench, release: str = "v1") -> None:
    """Store a rejection of app/a, which the last write has made invalid."""
    revision = bench.machine.store.revision
    problems = [Remark("app/a", "a\x1b is invalid")]
    stored = StoredVerdict(revision, 1, revision - 1, problems, [], 7)
    put(bench, f"_mirrors/app/@shop/verdict/{release}/@Web/", stored)


@pytest.fixture
async def bench() -> ServiceBench:
    bench = ServiceBench()
    put(bench, "app/a")
    put(bench, "app/a", "x")
    return bench


async def listed(bench: ServiceBench) -> list[Verdict]:
    return await bench.service.mirrors.verdicts(prefix_range(b"app/"), stale=True)


async def test_a_prefix_is_scanned_once(
    bench: ServiceBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    for number in range(30):
        reject(bench, f"v{number}")
    scan = Mock(wraps=verdicts.scan)
    monkeypatch.setattr(verdicts, "scan", scan)
    assert [verdict.is_current for verdict in await listed(bench)] == [True] * 30
    assert [call.args[1].start for call in scan.call_args_list] == [b"_mirrors/", b"app/"]


async def test_a_rejection_lists_the_changesets_up_to_its_own_revision(bench: ServiceBench) -> None:
    cause = bench.machine.store.revision
    reject(bench)
    put(bench, "app/a", "later")
    [verdict] = await listed(bench)
    assert (verdict.type, verdict.omitted_problems, verdict.is_current) == ("Web", 7, False)
    assert verdict.problems[0].text == r"a\x1b is invalid"
    assert verdict.has_all_changesets
    assert [each.number for each in verdict.changesets] == [cause]


async def test_every_write_in_the_span_counts(
    bench: ServiceBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def find() -> tuple[list[tuple[int, list[str]]], bool]:
        until = bench.machine.store.revision
        found = await recent_changesets.find_changesets(
            bench.machine, "app/", valid, until, lambda _: True
        )
        return [(each.number - valid, each.keys) for each in found.listed], found.is_complete

    put(bench, "app/untouched")
    valid = put(bench, "app/gone")
    put(bench, "app/a", "x")  # the same value again
    put(bench, "other")
    apply(bench, Delete(uuid4().hex, b"app/gone"))
    put(bench, "app/a", "y")
    assert await find() == ([(4, ["app/a"]), (3, ["app/gone"]), (1, ["app/a"])], True)
    monkeypatch.setattr(recent_changesets, "CHANGESETS_MAX", 1)
    assert await find() == ([(1, ["app/a"])], False)
    monkeypatch.setattr(recent_changesets, "KEYS_MAX", 1)
    assert await find() == ([], False)


async def test_rejections_are_counted_by_prefix_and_application(bench: ServiceBench) -> None:
    reject(bench, "v1")
    reject(bench, "v2")
    put(bench, "_mirrors/a/@blog/verdict/v1/@Web/", StoredVerdict(1, 0, 1, [], []))
    put(bench, "_mirrors/b/@blog/verdict/v1/@Web/", "not a verdict")
    assert verdicts.count_rejections(bench.machine) == [(("app/", "shop"), 2), (("a/", "blog"), 0)]


async def test_a_caller_learns_nothing_about_other_keys(bench: ServiceBench) -> None:
    def may_read(keys: KeyRange) -> bool:
        return keys.start.startswith(b"app/b")

    reject(bench)
    [verdict] = await verdicts.find_verdicts(bench.machine, prefix_range(b"app/b"), may_read)
    assert not verdict.is_accepted
    assert (verdict.problems, verdict.changesets, verdict.omitted_problems) == ([], [], 0)
    assert not verdict.has_all_changesets


def accept_earlier(bench: ServiceBench) -> None:
    """Store an acceptance of the settings before the last write."""
    revision = bench.machine.store.revision - 1
    stored = StoredVerdict(revision, 1, revision, [], [], user="web\x1b")
    key = b"_mirrors/app/@web/verdict/mirror/@t/"
    apply(bench, Put(uuid4().hex, key, msgspec.json.encode(stored), ttl_ms=300_000))


async def test_an_earlier_verdict_is_not_current(bench: ServiceBench) -> None:
    accept_earlier(bench)
    [verdict] = await listed(bench)
    assert (verdict.is_accepted, verdict.is_current, verdict.user) == (True, False, r"web\x1b")
    assert verdicts.count_rejections(bench.machine) == [(("app/", "web"), 0)]
