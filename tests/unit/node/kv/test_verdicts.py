"""What a node reports of the stored verdicts, and what that costs."""

from unittest.mock import Mock
from uuid import uuid4

import msgspec
import pytest

from kvorum.mvcc.commands import Put
from kvorum.mvcc.types import KeyRange, prefix_range
from kvorum.node.kv import verdicts
from kvorum.schemas.verdicts import Remark, Remedy, StoredVerdict, Verdict
from tests.unit.node.kv.applying import apply
from tests.unit.node.service_bench import ServiceBench


def put(bench: ServiceBench, key: str, value: object = 1) -> int:
    apply(bench, Put(uuid4().hex, key.encode(), msgspec.json.encode(value)))
    return bench.machine.store.revision


def reject(bench: ServiceBench, release: str = "v1") -> None:
    """Store a rejection of app/a, which the last write has made invalid."""
    revision = bench.machine.store.revision
    problems = [Remark("app/a", "a\x1b is invalid")]
    stored = StoredVerdict(revision, 1, revision - 1, problems, [], 7, rollback_keys=["app/a"])
    put(bench, f"_mirrors/app/@shop/verdict/{release}/@Web/", stored)


@pytest.fixture
async def bench() -> ServiceBench:
    bench = ServiceBench()
    put(bench, "app/a")
    put(bench, "app/a", "x")
    return bench


async def listed(bench: ServiceBench) -> list[Verdict]:
    return await bench.service.verdicts(prefix_range(b"app/"), stale=True)


async def test_a_prefix_is_scanned_once(
    bench: ServiceBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    for number in range(30):
        reject(bench, f"v{number}")
    scan = Mock(wraps=verdicts._scan)
    monkeypatch.setattr(verdicts, "_scan", scan)
    assert [verdict.is_current for verdict in await listed(bench)] == [True] * 30
    assert [call.args[1].start for call in scan.call_args_list] == [b"_mirrors/", b"app/"]


async def test_only_a_current_verdict_advises_a_rollback(bench: ServiceBench) -> None:
    reject(bench)
    [verdict] = await listed(bench)
    assert (verdict.type, verdict.remedy.key_count, verdict.omitted_problems) == ("Web", 1, 7)
    assert verdict.problems[0].text == r"a\x1b is invalid"
    put(bench, "app/b")
    [verdict] = await listed(bench)
    assert verdict.remedy == Remedy()


async def test_a_caller_learns_nothing_about_other_keys(bench: ServiceBench) -> None:
    def may_read(keys: KeyRange) -> bool:
        return keys.start.startswith(b"app/b")

    reject(bench)
    [verdict] = await verdicts.find_verdicts(bench.machine, prefix_range(b"app/b"), may_read)
    assert not verdict.is_accepted
    assert (verdict.problems, verdict.remedy, verdict.omitted_problems) == ([], Remedy(), 0)
