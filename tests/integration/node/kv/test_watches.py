"""Watches on complete nodes: across snapshots, and on nodes that fall behind.

Time is virtual, so sleeps only order events.
"""

import asyncio
import errno
from functools import partial

import pytest

from kvorum.errors import NoLeader, Rejected, WatchEnded
from kvorum.mvcc.types import prefix_range
from kvorum.node.kv.watches.hub import ISOLATION_S
from kvorum.node.kv.watches.watch import Watch
from kvorum.raft.types import NodeId
from tests.integration.node.clients import write
from tests.support.node.node_cluster import DEFAULT_TIMING, NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

ALL = prefix_range(b"")


async def revisions_until(watch: Watch, upto: int) -> list[int]:
    revisions = list[int]()
    async with asyncio.timeout(10):
        while not revisions or revisions[-1] < upto:
            revisions += [change.revision for change in await watch.next(1)]
    return revisions


async def fall_behind(cluster: NodeCluster, writes: int) -> tuple[NodeId, NodeId, Watch]:
    """Isolate a follower until it needs a snapshot. Return the leader, it, and a watch on it."""
    leader, late, *_ = await cluster.roles()
    await write(cluster, late, b"first", b"1", "first")
    await cluster.until(cluster[late].service.has_caught_up)
    watch = cluster[late].service.watch(ALL)
    cluster.isolate(late)
    for number in range(writes):
        await write(cluster, leader, b"a", b"%d" % number, f"w{number}")
    await cluster.until(lambda: cluster[leader].core.state.log.first_index > 10)
    return leader, late, watch


@in_virtual_time
async def test_a_watch_survives_a_snapshot_that_brings_the_history() -> None:
    async with cluster_of(3, snapshot_entries=20, snapshot_keep_entries=5) as cluster:
        leader, late, watch = await fall_behind(cluster, 60)
        start, end = watch.revision, cluster[leader].machine.revision
        assert await watch.next(0.1) == ()
        cluster.network.heal()
        assert await revisions_until(watch, end) == list(range(start + 1, end + 1))
        assert cluster[late].counted("kvorum_snapshots_installed_total") == 1


@in_virtual_time
async def test_a_watch_ends_as_compacted_when_a_snapshot_skips_its_revisions() -> None:
    async with cluster_of(3, snapshot_entries=20, snapshot_keep_entries=5) as cluster:
        leader, late, watch = await fall_behind(cluster, 30)
        compacted = cluster[leader].machine.revision
        await cluster[leader].service.compact("compact", compacted)
        for number in range(60):
            await write(cluster, leader, b"a", b"%d" % number, f"v{number}")
        end = cluster[leader].machine.revision
        cluster.network.heal()
        with pytest.raises(WatchEnded) as info:
            await revisions_until(watch, end)
        assert info.value.reason == "compacted"
        assert info.value.resume_revision == compacted + 1
        again = cluster[late].service.watch(ALL, from_revision=info.value.resume_revision)
        assert await revisions_until(again, end) == list(range(compacted + 1, end + 1))


@in_virtual_time
async def test_a_node_that_stops_serving_ends_its_watches() -> None:
    async with cluster_of(1) as cluster:
        node = await cluster.leader()
        await write(cluster, node, b"a", b"1", "w")
        watch = cluster[node].service.watch(ALL)
        reader = asyncio.create_task(watch.next(60))
        await asyncio.sleep(0.01)
        cluster[node].member.fail_pending_requests()
        with pytest.raises(WatchEnded) as info:
            await reader
        assert (info.value.reason, info.value.resume_revision) == ("stopping", 2)
        with pytest.raises(Rejected):
            cluster[node].service.watch(ALL)


async def watched(cluster: NodeCluster) -> tuple[NodeId, list[NodeId], list[Watch]]:
    """Return the leader, the followers, and an up-to-date watch on each follower."""
    leader = await cluster.leader()
    await write(cluster, leader, b"k", b"1", "w1")
    await cluster.level()
    followers = cluster.others(leader)
    return leader, followers, [cluster[node].service.watch(ALL) for node in followers]


@in_virtual_time
async def test_a_node_that_cannot_reach_its_leader_cancels_its_watches() -> None:
    """The leader sends it heartbeats, but no entries beyond the flow control window."""
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        leader, (cut, _), (lone, well) = await watched(cluster)
        cluster.network.cut([cut], [leader])
        with pytest.raises(WatchEnded) as ended:
            await lone.next(60.0)
        assert (ended.value.reason, ended.value.resume_revision) == ("stopping", 2)
        assert cluster[cut].leadership.leader == leader
        await write(cluster, leader, b"k", b"2", "w2")
        assert [change.revision for change in await well.next(60.0)] == [2]


@in_virtual_time
async def test_a_watch_does_not_start_on_a_lagging_node() -> None:
    """The watch would report previously acknowledged writes as new."""
    async with cluster_of(3) as cluster:
        leader, late, *_ = await cluster.settled()
        cluster.network.hold_data(late)
        await write(cluster, leader, b"k", b"1", "w1")
        with pytest.raises(NoLeader):
            await cluster[late].service.try_catch_up()
        cluster.network.release()
        await cluster[late].service.try_catch_up()
        assert cluster[late].service.revision == cluster[leader].service.revision


@in_virtual_time
async def test_a_node_with_a_stalled_disk_cancels_its_watches() -> None:
    """It acknowledges nothing, so the leader soon stops sending it entries."""
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        leader, (hangs, _), (lone, well) = await watched(cluster)
        cluster.disks[hangs].sync_s = (600.0, 600.0)
        await write(cluster, leader, b"k", b"2", "w2")
        await lone.next(60.0)
        with pytest.raises(WatchEnded) as ended:
            await lone.next(60.0)
        assert (ended.value.reason, ended.value.resume_revision) == ("stopping", 3)
        assert [change.revision for change in await well.next(60.0)] == [2]
        assert await well.next(20.0) == (), "it goes on"


@in_virtual_time
async def test_a_node_that_cannot_install_a_snapshot_cancels_its_watches(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """It hears its leader, but cannot catch up while its disk is full."""

    async def refuse(*_: object) -> None:
        raise OSError(errno.ENOSPC, "no space left")

    async with cluster_of(
        3, snapshot_entries=20, snapshot_keep_entries=5, **DEFAULT_TIMING
    ) as cluster:
        leader, (late, _), (lone, well) = await watched(cluster)
        monkeypatch.setattr(cluster[late].snapshots, "receive", refuse)
        cluster.isolate(late)
        for number in range(60):
            await write(cluster, leader, b"k", b"1", f"v{number}")
        cluster.network.heal()
        with pytest.raises(WatchEnded) as ended:
            await lone.next(60.0)
        assert ended.value.reason == "stopping"
        while await well.next(5.0):
            pass
        assert not well.is_ended


@in_virtual_time
async def test_an_isolated_node_cancels_its_watches() -> None:
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        leader, (cut, other), (lone, well) = await watched(cluster)
        sent_away: list[str] = []
        for node in (cut, other):
            tell = partial(lambda node, _has_leader: sent_away.append(node), node)
            cluster[node].member.kv.isolation.when_isolated(tell)
        cluster.isolate(cut)
        with pytest.raises(WatchEnded) as ended:
            await lone.next(60.0)
        assert (ended.value.reason, ended.value.resume_revision) == ("stopping", 2)
        assert sent_away == [cut]
        await write(cluster, leader, b"k", b"2", "w2")
        assert [change.revision for change in await well.next(60.0)] == [2]
        again = cluster[cut].service.watch(ALL, from_revision=2)
        cluster.network.heal()
        assert [change.revision for change in await again.next(60.0)] == [2]


@in_virtual_time
async def test_a_watch_started_on_an_isolated_node_is_soon_cancelled() -> None:
    """This holds however long the node has been cut off."""
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        _, (cut, _), _ = await watched(cluster)
        cluster.isolate(cut)
        for pause_s in (12.0, 25.0, 50.0):
            await asyncio.sleep(pause_s)
            watch = cluster[cut].service.watch(ALL)
            with pytest.raises(WatchEnded) as ended:
                await watch.next(ISOLATION_S + 1.0)
            assert (ended.value.reason, ended.value.resume_revision) == ("stopping", 2)
