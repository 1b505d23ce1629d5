"""Early commit on complete nodes: its latency, and its effect on reads. Time is virtual."""

import asyncio
from collections.abc import Awaitable

from kvorum.raft.messages import AppendResponse
from kvorum.raft.types import NodeId
from tests.integration.node.clients import value, write
from tests.support.node.node_cluster import NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

DELAY_S = 0.004
SYNC_S = 0.001


async def settled(cluster: NodeCluster) -> list[NodeId]:
    """Fix all delays, write a first value, and return the nodes with the leader first."""
    # With exactly equal delays, two nodes that call each other would never finish a handshake.
    cluster.network.configure(delay_s=(0.999 * DELAY_S, DELAY_S))
    set_sync(cluster, SYNC_S, *cluster.ids)
    nodes = await cluster.roles()
    await write(cluster, nodes[0], b"k", b"old", "first")
    await asyncio.sleep(0.5)  # The format level rises meanwhile.
    return nodes


def set_sync(cluster: NodeCluster, seconds: float, *nodes: NodeId) -> None:
    for node in nodes:
        cluster.disks[node].sync_s = (seconds, seconds)


async def round_trips(request: Awaitable[object]) -> int:
    """Return how many whole round trips between nodes a request takes."""
    loop = asyncio.get_running_loop()
    start_s = loop.time()
    await request
    return int((loop.time() - start_s) / (2 * DELAY_S) + 0.01)


@in_virtual_time
async def test_a_write_through_any_of_three_voters_takes_one_round_trip() -> None:
    async with cluster_of(3) as cluster:
        nodes = await settled(cluster)
        for node in nodes:
            assert await round_trips(write(cluster, node, b"k", b"1", node)) == 1
        assert [cluster[node].sample("kvorum_is_committing_early") for node in nodes] == [0, 1, 1]


@in_virtual_time
async def test_a_write_through_a_follower_of_five_voters_takes_two_round_trips() -> None:
    async with cluster_of(5) as cluster:
        follower = (await settled(cluster))[1]
        assert await round_trips(write(cluster, follower, b"k", b"1", "w")) == 2
        assert cluster[follower].sample("kvorum_is_committing_early") == 0


@in_virtual_time
async def test_reads_right_after_an_early_commit_see_it_within_one_round_trip() -> None:
    async with cluster_of(3) as cluster:
        nodes = await settled(cluster)
        rounds = cluster[nodes[0]].core.state.reads
        for reader in nodes:
            # A read would first wait for the leader's periodic round, so start right behind one.
            await cluster.until(lambda last=rounds.round: rounds.round > last)
            await write(cluster, nodes[1], b"k", reader.encode(), reader)
            assert cluster[nodes[0]].core.state.log.commit < cluster[nodes[1]].applied
            read = asyncio.create_task(value(cluster, reader, b"k"))
            assert await round_trips(read) == 1
            assert read.result() == reader.encode()


@in_virtual_time
async def test_other_nodes_are_stale_until_they_apply_an_early_commit() -> None:
    async with cluster_of(3) as cluster:
        leader, writer, other = await settled(cluster)
        set_sync(cluster, 1.0, other)
        cluster.network.hold(lambda each: type(each) is AppendResponse and each.sender == writer)
        await write(cluster, writer, b"k", b"new", "w")
        reads = [asyncio.create_task(value(cluster, node, b"k")) for node in (leader, other)]
        await asyncio.sleep(0.3)
        for node in (leader, other):
            assert (cluster[node].service.staleness().behind_ms or 0) > 250
        cluster.network.release()
        assert await asyncio.gather(*reads) == [b"new", b"new"]


@in_virtual_time
async def test_reads_resume_if_the_reported_entries_are_lost_with_the_leader() -> None:
    async with cluster_of(3) as cluster:
        leader, writer, reader = await settled(cluster)
        log = cluster[leader].core.state.log
        cluster.network.hold_data()
        cluster.network.cut([leader], [reader])  # So that it first hears of the last of them.
        writes = []
        for number in range(4):  # More entries than the next leader will append.
            last = log.last_index
            writes.append(asyncio.create_task(write(cluster, writer, b"x", b"1", f"w{number}")))
            await cluster.until(lambda last=last: log.stable > last)
        cluster.network.heal()
        freshness = cluster[reader].leadership.freshness
        await cluster.until(lambda: freshness._target and freshness._target[0] == log.stable)
        read = asyncio.create_task(value(cluster, reader, b"k"))
        await asyncio.sleep(4 * DELAY_S)
        assert not read.done()
        cluster.crash(leader, writer)
        await asyncio.gather(*writes, return_exceptions=True)
        cluster.network.drop_held()
        await cluster.start(writer)
        await cluster.until(read.done, timeout_s=1.0)
        assert read.result() == b"old"
        await asyncio.sleep(0.5)
        assert cluster[reader].applied < log.last_index
        assert cluster[reader].service.staleness().behind_ms in range(100)


@in_virtual_time
async def test_reads_do_not_wait_for_followers_with_slow_disks() -> None:
    async with cluster_of(3) as cluster:
        leader, *followers = await settled(cluster)
        set_sync(cluster, 0.03, *followers)
        await write(cluster, leader, b"x", b"1", "reveals the slow disks")
        await asyncio.sleep(0.1)
        slow = asyncio.create_task(write(cluster, followers[0], b"k", b"new", "w"))
        await asyncio.sleep(2 * DELAY_S)
        assert await round_trips(value(cluster, leader, b"k")) == 1
        await slow


@in_virtual_time
async def test_early_commit_resumes_only_some_time_after_a_stall() -> None:
    async with cluster_of(3) as cluster:
        _, *followers = await settled(cluster)
        set_sync(cluster, 0.5, *followers)
        await write(cluster, followers[0], b"k", b"1", "stalled")
        set_sync(cluster, SYNC_S, *followers)
        await write(cluster, followers[0], b"k", b"2", "fast")
        await asyncio.sleep(0.1)
        assert cluster[followers[0]].sample("kvorum_is_committing_early") == 0
        await asyncio.sleep(20 * cluster.options.election_timeout_s_max)
        assert await round_trips(write(cluster, followers[0], b"k", b"4", "later")) == 1


@in_virtual_time
async def test_an_early_commit_survives_the_loss_of_either_of_its_two_copies() -> None:
    for lost in (0, 1):
        async with cluster_of(3) as cluster:
            nodes = leader, writer, other = await settled(cluster)
            cluster.network.cut([leader], [other])
            cluster.network.hold(lambda each: type(each) is AppendResponse)
            await write(cluster, writer, b"k", b"new", "w")
            cluster.crash(leader, writer)
            cluster.network.drop_held()
            cluster.network.heal()
            await cluster.start(nodes[1 - lost])
            await cluster.leader()
            assert await value(cluster, other, b"k") == b"new"
