"""A client that logs in for each call does not evict the user's other tokens. Time is virtual."""

import asyncio

import pytest

from kvorum.errors import Unauthenticated
from kvorum.mvcc.types import Status, prefix_range
from kvorum.mvcc.users.auth import LOGINS_MAX, User
from kvorum.node.auth.login import Caller
from kvorum.node.auth.token_usage import ACTIVE_MS
from tests.integration.node.users_bench import Bench, bench_of
from tests.support.node.node_cluster import DEFAULT_TIMING
from tests.support.virtual_time import in_virtual_time

BURST = 50
BURST_S = 0.05
"""A flood has about 1,000 logins per second."""


async def log_in(bench: Bench) -> Caller:
    """Log in as ann at the leader, without the thread that checks passwords."""
    leader = bench.cluster[bench.leader]

    async def check_password(name: str, _password: str, _address: str) -> User:
        return leader.machine.users.users[name]

    leader.member.auth._verifier.check_password = check_password  # type: ignore[method-assign]
    return Caller((await leader.member.auth.login("ann", "secret")).text.encode())


async def flood(bench: Bench, *, uses_tokens: bool, meanwhile: Caller | None = None) -> Caller:
    """Log in more often than the limit allows, and return the first of those tokens."""
    first = await log_in(bench)
    for _ in range(LOGINS_MAX // BURST + 2):
        callers = await asyncio.gather(*(log_in(bench) for _ in range(BURST)))
        for caller in callers if uses_tokens else ():
            await bench.service(caller, bench.follower)
        if meanwhile is not None:
            await bench.service(meanwhile, bench.follower)
        await asyncio.sleep(BURST_S)
    return first


@in_virtual_time
async def test_tokens_in_use_on_another_node_outlast_those_made_for_one_call() -> None:
    async with bench_of(3, **DEFAULT_TIMING) as bench:
        occasional = await log_in(bench)
        await asyncio.sleep(5)
        await bench.service(occasional, bench.follower)
        busy, watching = await log_in(bench), await log_in(bench)
        watch = (await bench.service(watching, bench.follower)).watch(prefix_range(b"jobs/"))

        first = await flood(bench, uses_tokens=True, meanwhile=busy)

        with pytest.raises(Unauthenticated):
            await bench.service(first)
        for caller in (occasional, busy, watching):
            assert await bench.put(caller, b"jobs/1") is Status.SUCCESS
        assert await watch.next(1)


@in_virtual_time
async def test_one_recent_use_protects_a_token_from_those_never_used() -> None:
    async with bench_of(1, **DEFAULT_TIMING) as bench:
        idle = await log_in(bench)
        await bench.service(idle)
        await asyncio.sleep(ACTIVE_MS / 1000)
        recent = await log_in(bench)
        await bench.service(recent)

        await flood(bench, uses_tokens=False)

        await bench.service(recent)
        with pytest.raises(Unauthenticated):
            await bench.service(idle)
