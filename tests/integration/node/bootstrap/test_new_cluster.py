"""A majority of a new cluster has every feature, and a minority says what it lacks.

Time is virtual, so sleeps only order events.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from kvorum.app.announcements import log_missing_majority
from kvorum.mvcc.commands import AddUser
from tests.integration.node.clients import assert_same_state
from tests.support.node.node_cluster import DEFAULT_TIMING, NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

LONG_S = 5.0


@asynccontextmanager
async def some_of_five(count: int, **changes: object) -> AsyncIterator[NodeCluster]:
    async with cluster_of(5, **DEFAULT_TIMING, **changes) as cluster:
        cluster.crash(*cluster.ids[count:])
        yield cluster


@pytest.mark.parametrize("snapshot_entries", [3, 1000], ids=["from a snapshot", "from the log"])
@in_virtual_time
async def test_three_of_five_have_counters_and_users_and_the_others_join(
    snapshot_entries: int,
) -> None:
    options = {"snapshot_entries": snapshot_entries, "snapshot_keep_entries": 1}
    async with some_of_five(3, progress_interval_s=1.0, **options) as cluster:
        node = cluster[cluster.ids[0]]
        await cluster.until(lambda: node.service.is_ready()[0])
        assert node.machine.cluster_uid, "the first clients must learn it"
        await node.service.increment("r", b"n", 1, 60_000)
        await node.service.users.change(AddUser("ann"))
        await asyncio.sleep(LONG_S)
        await cluster.start(*cluster.ids[3:])
        await cluster.until(lambda: all(n.service.is_ready()[0] for n in cluster.running.values()))
        await cluster.level()
        await assert_same_state(cluster)


@asynccontextmanager
async def logging_the_majority(cluster: NodeCluster) -> AsyncIterator[None]:
    async with asyncio.TaskGroup() as tasks:
        task = tasks.create_task(log_missing_majority(cluster[cluster.ids[0]].member))
        yield
        task.cancel()


@in_virtual_time
async def test_each_count_below_the_majority_is_logged_once(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async with some_of_five(1) as cluster, logging_the_majority(cluster):
        for node in cluster.ids[1:3]:
            await asyncio.sleep(LONG_S)
            await cluster.start(node)
        await asyncio.sleep(LONG_S)
        cluster.crash(cluster.ids[2])
        await asyncio.sleep(LONG_S)
    assert [text for text in caplog.messages if "are needed" in text] == [
        "1 of 5 nodes are running; 3 are needed (this node has no connection to n2, n3, n4, n5)",
        "2 of 5 nodes are running; 3 are needed (this node has no connection to n3, n4, n5)",
        "2 of 5 nodes are running; 3 are needed (this node has no connection to n3, n4, n5)",
    ]


@in_virtual_time
async def test_peers_that_reject_this_node_are_not_reported_as_stopped(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async with some_of_five(1) as cluster, logging_the_majority(cluster):
        cluster[cluster.ids[0]].leadership.on_rejected("the peer secret differs")
        await asyncio.sleep(LONG_S)
    assert "are needed" not in caplog.text
