"""Per-user limits on one node."""

import asyncio

import pytest

from kvorum.errors import UserLimited
from kvorum.mvcc.commands import Mode, SetMode
from kvorum.mvcc.types import prefix_range
from kvorum.node.auth.login import Caller
from tests.integration.node.users_bench import ANN, ROOT, Bench, bench_of
from tests.support.virtual_time import in_virtual_time

JOBS = prefix_range(b"jobs/")


async def _served(bench: Bench, caller: Caller, times: int) -> int:
    """Send ``times`` requests at once and return how many are served."""
    served = 0
    for _ in range(times):
        try:
            await bench.service(caller)
            served += 1
        except UserLimited:
            continue
    return served


def _limited(bench: Bench, limit: str) -> int:
    metrics = bench.cluster[bench.leader].member.auth._metrics
    return metrics.limited.values[limit,]


@in_virtual_time
async def test_requests_of_each_user_are_limited() -> None:
    async with bench_of(1, user_requests_per_s_max=20) as bench:
        await asyncio.sleep(1)
        assert await _served(bench, ANN, 30) == 20
        assert _limited(bench, "requests") == 10
        auth = bench.cluster[bench.leader].member.auth
        assert auth.cached_service(ANN) is None, (
            "the fast way leaves it to the one that can say why"
        )
        with pytest.raises(UserLimited, match="USER_REQUESTS_PER_S_MAX") as refused:
            await auth.service_for(ANN)
        assert refused.value.retry_after_s == pytest.approx(0.05)
        token = await auth.internal.users.create_token("ann", "other")
        assert await _served(bench, Caller(token.text.encode()), 1) == 0, "the user counts"
        assert await _served(bench, ROOT, 5) == 5
        assert await _served(bench, Caller(is_owner=True), 30) == 30
        await asyncio.sleep(0.5)
        assert await _served(bench, ANN, 30) == 10

        start_s = asyncio.get_running_loop().time()
        for _ in range(4):
            await auth.service_for(ANN, may_wait=True)
        assert 0.1 < asyncio.get_running_loop().time() - start_s < 0.3


@in_virtual_time
async def test_watches_of_each_user_are_limited() -> None:
    async with bench_of(1, user_watches_max=2) as bench:
        ann, root = await bench.service(ANN), await bench.service(ROOT)
        first, _ = ann.watch(JOBS), ann.watch(JOBS)
        with pytest.raises(UserLimited, match="USER_WATCHES_MAX"):
            ann.watch(JOBS)
        assert _limited(bench, "watches") == 1
        root.watch(JOBS)
        first.close()
        ann.watch(JOBS)


@in_virtual_time
async def test_optional_mode_records_exceeded_limits_without_rejecting() -> None:
    limits = {"user_requests_per_s_max": 20, "user_watches_max": 1}
    async with bench_of(1, Mode.OPTIONAL, **limits) as bench:
        await asyncio.sleep(1)
        assert await _served(bench, ANN, 30) == 30
        seen = bench.cluster[bench.leader].member.auth.unauthenticated.recent()
        assert [(one.client.user, one.requests) for one in seen] == [("ann", 10)]
        ann = await bench.service(ANN)
        for _ in range(3):
            ann.watch(JOBS)
        await asyncio.sleep(1)
        await bench.change(SetMode(Mode.OFF))
        assert await _served(bench, ANN, 30) == 30
