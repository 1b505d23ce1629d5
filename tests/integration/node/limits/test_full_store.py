"""Nodes log when the store becomes full and when it accepts writes again. Time is virtual."""

import asyncio
import logging

import pytest

from kvorum.mvcc.types import Status
from kvorum.raft.types import NodeId
from tests.integration.node.clients import write
from tests.support.node.node_cluster import DEFAULT_TIMING, NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

LONG_S = 5.0
FULL = "rejecting writes that need space: the store is full"
AGAIN = "the store accepts writes again"


def quota_messages(caplog: pytest.LogCaptureFixture) -> list[tuple[int, str]]:
    """Return the quota messages logged since the last call, with their levels."""
    records = [r for r in caplog.records if r.getMessage().startswith((FULL, AGAIN))]
    caplog.clear()
    return [(record.levelno, record.getMessage()) for record in records]


async def fill(cluster: NodeCluster, node: NodeId) -> None:
    assert (await write(cluster, node, b"a", b"x" * 1500, "a")).status is Status.SUCCESS
    assert (await write(cluster, node, b"b", b"x" * 1500, "b")).status is Status.FULL
    await asyncio.sleep(LONG_S)


@in_virtual_time
async def test_every_node_logs_once_that_the_store_is_full(
    caplog: pytest.LogCaptureFixture,
) -> None:
    caplog.set_level(logging.INFO)
    async with cluster_of(3, quota_bytes=1900, **DEFAULT_TIMING) as cluster:
        node = await cluster.leader()
        await fill(cluster, node)
        lines = quota_messages(caplog)
        assert [level for level, _ in lines] == [logging.WARNING] * 3
        assert "raise QUOTA_BYTES on all nodes" in lines[0][1]
        await cluster[node].service.delete("d", b"a")
        await asyncio.sleep(LONG_S)
        assert [level for level, _ in quota_messages(caplog)] == [logging.INFO] * 3


@in_virtual_time
async def test_a_restart_logs_only_the_current_quota_state(
    caplog: pytest.LogCaptureFixture,
) -> None:
    caplog.set_level(logging.INFO)
    async with cluster_of(1, quota_bytes=1900, **DEFAULT_TIMING) as cluster:
        node = await cluster.leader()
        await fill(cluster, node)
        assert len(quota_messages(caplog)) == 1
        await cluster.restart(node)
        await asyncio.sleep(LONG_S)
        assert len(quota_messages(caplog)) == 1, "it still is"
        await cluster[node].service.delete("d", b"a")
        await asyncio.sleep(LONG_S)
        assert len(quota_messages(caplog)) == 1
        await cluster.restart(node)
        await asyncio.sleep(LONG_S)
        assert quota_messages(caplog) == []


@in_virtual_time
async def test_a_node_with_a_larger_quota_logs_that_of_the_leader(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async with cluster_of(3, quota_bytes=1900, **DEFAULT_TIMING) as cluster:
        leader = await cluster.leader()
        await fill(cluster, leader)
        follower = cluster.others(leader)[0]
        caplog.clear()
        await cluster.restart(follower, quota_bytes=1 << 20)
        await asyncio.sleep(LONG_S)
        [(_, line)] = quota_messages(caplog)
        assert "of 1,900 bytes are used (the leader's QUOTA_BYTES)" in line
