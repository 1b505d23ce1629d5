"""Requests that need a newer format level wait for a raise that is under way.

A low ``level_min`` makes quotas stand in for a feature of a future release.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from kvorum.errors import Conflict, Rejected
from kvorum.mvcc.commands import SetQuota
from kvorum.mvcc.format_level import FIRST_LEVEL, TEAMS_LEVEL
from tests.integration.node.clients import write
from tests.support.node.node_cluster import NodeCluster, RunningNode, cluster_of
from tests.support.virtual_time import in_virtual_time


async def set_a_quota(node: RunningNode) -> None:
    await node.service.formats.require(TEAMS_LEVEL, "a quota")
    outcome = await node.service.quotas.change(SetQuota("r", b"shop/", 1 << 20))
    assert outcome.success


@asynccontextmanager
async def before_the_raise(third_level: int) -> AsyncIterator[tuple[NodeCluster, RunningNode]]:
    """Run an upgraded cluster whose third member reports this level, or 0 if it is down."""
    async with cluster_of(3, request_timeout_s=5.0, level_min=FIRST_LEVEL) as cluster:
        await cluster.restart(level_max=FIRST_LEVEL)
        await write(cluster, await cluster.leader(), b"k", b"1", "before the upgrade")
        await cluster.level()
        cluster.crash(*cluster.ids)
        await cluster.start(*cluster.ids[:2])
        if third_level:
            await cluster.start(cluster.ids[2], level_max=third_level)
        follower = cluster[cluster.others(await cluster.leader())[0]]
        assert follower.machine.level == FIRST_LEVEL
        yield cluster, follower


@in_virtual_time
async def test_a_request_waits_while_the_last_member_connects() -> None:
    async with before_the_raise(0) as (cluster, follower):
        sending = asyncio.ensure_future(set_a_quota(follower))
        await asyncio.sleep(0.5)
        await cluster.start(cluster.ids[2])
        await sending


@pytest.mark.parametrize(
    ("third_level", "timeout_s", "reason"),
    [(FIRST_LEVEL, 0.1, "n3 runs a release without"), (0, 2.1, "n3 is not connected")],
)
@in_virtual_time
async def test_a_request_fails_if_a_member_prevents_the_raise(
    third_level: int, timeout_s: float, reason: str
) -> None:
    async with before_the_raise(third_level) as (_, follower), asyncio.timeout(timeout_s):
        with pytest.raises(Conflict, match=reason):
            await set_a_quota(follower)


@in_virtual_time
async def test_a_request_can_be_retried_if_the_raise_takes_too_long() -> None:
    async with before_the_raise(0) as (cluster, follower), asyncio.timeout(5.1):
        cluster.network.cut([await cluster.leader()], [cluster.ids[2]])
        await cluster.start(cluster.ids[2])
        with pytest.raises(Rejected, match="still upgrading"):
            await set_a_quota(follower)
