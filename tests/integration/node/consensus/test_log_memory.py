"""The log's memory stays proportional to the data when large values are overwritten.

Time is virtual, so sleeps only order events.
"""

import asyncio

import pytest

from kvorum.errors import NoLeader
from kvorum.raft.messages import Snapshot
from kvorum.raft.types import Index, NodeId
from kvorum.storage.recovery import recover
from kvorum.storage.snapshot_store import _Sink
from tests.integration.node.clients import assert_same_state, write
from tests.simulator.sim_boot import WAL
from tests.support.node.node_cluster import OPTIONS, NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

VALUE = b'"' + b"x" * 999_998 + b'"'
BATCH_BYTES = 1 << 20
KEYS = 12
LOG_BYTES = OPTIONS.log_memory_bytes


async def overwrite(cluster: NodeCluster, node: NodeId, count: int, *, tag: str = "w") -> None:
    for number in range(count):
        await write(cluster, node, b"large", VALUE, f"{tag}{number}")


async def fill(cluster: NodeCluster, node: NodeId, count: int, *, tag: str, first: int = 0) -> None:
    """Write ``count`` large values to keys numbered from ``first``."""
    for number in range(first, first + count):
        await write(cluster, node, b"large%d" % number, VALUE, f"{tag}{number}")


def log_bytes(cluster: NodeCluster, node: NodeId) -> float:
    return cluster[node].sample("kvorum_log_memory_bytes") or 0.0


@in_virtual_time
async def test_a_large_key_that_is_overwritten_leaves_little_of_the_log() -> None:
    """This needs no snapshot, and a member that joins later gets one."""
    async with cluster_of(3, snapshot_bytes=1 << 40) as cluster:
        leader = await cluster.leader()
        await overwrite(cluster, leader, 60)
        await cluster.level()
        for node in cluster.ids:
            log = cluster[node].core.state.log
            kept = log.page(log.first_index, log.last_index)
            assert sum(len(entry.data) for entry in kept) <= log_bytes(cluster, node) <= LOG_BYTES
            assert recover(cluster.disks[node].fs, WAL).entries[0].index == 1, "the disk has all"
        learner = await cluster.add_learner(leader)
        await cluster.start(learner)
        await cluster.until(lambda: cluster[learner].machine.key_count == 1)
        await overwrite(cluster, leader, 1, tag="after")
        await assert_same_state(cluster)


@in_virtual_time
async def test_a_node_that_was_away_for_a_moment_gets_entries() -> None:
    """The entries that it lacks stay in memory, over the limit, until a snapshot covers them."""
    async with cluster_of(3) as cluster:
        leader, late, _ = await cluster.roles()
        await overwrite(cluster, leader, 20)
        await cluster.level()
        cluster.crash(late)
        await overwrite(cluster, leader, 30, tag="away")
        assert log_bytes(cluster, leader) > LOG_BYTES
        await cluster.start(late)
        await assert_same_state(cluster)
        assert cluster[late].counted("kvorum_snapshots_installed_total") == 0
        await overwrite(cluster, leader, 2, tag="after")
        await cluster.level()
        assert log_bytes(cluster, leader) <= LOG_BYTES


@in_virtual_time
async def test_log_memory_stays_bounded_while_a_node_is_down() -> None:
    limit = 8 << 20
    async with cluster_of(3, snapshot_bytes=limit, snapshot_keep_entries=10_000) as cluster:
        leader, late, _ = await cluster.roles()
        cluster.crash(late)
        for part in range(6):
            await overwrite(cluster, leader, 15, tag=f"part{part}-")
            await asyncio.sleep(1)  # Snapshots are written in the background.
            newest = cluster[leader].snapshots.newest
            assert newest is not None
            due = max(limit, newest.size_bytes)
            assert log_bytes(cluster, leader) <= LOG_BYTES + due + 15 * BATCH_BYTES
        await cluster.start(late)
        await assert_same_state(cluster)


@in_virtual_time
async def test_the_log_stays_near_the_store_size_while_a_node_is_down() -> None:
    """A memory limit of 2.5 times the quota is enough, because the log uses half of the rest."""
    limits = {"log_memory_bytes": 1 << 16, "snapshot_bytes": 1 << 20, "history_bytes_max": 1}
    async with cluster_of(3, **limits, snapshot_keep_entries=10_000) as cluster:
        leader, late, _ = await cluster.roles()
        await fill(cluster, leader, KEYS, tag="before")
        await cluster.level()
        cluster.crash(late)
        for part in range(5 * KEYS):
            await fill(cluster, leader, 1, tag=f"part{part}-", first=part % KEYS)
            await asyncio.sleep(0.1)  # Snapshots are written in the background.
            store_bytes = cluster[leader].machine.size_bytes
            assert log_bytes(cluster, leader) <= 1.25 * store_bytes + 2 * BATCH_BYTES
        await cluster.start(late)
        await assert_same_state(cluster)


@in_virtual_time
async def test_a_follower_gets_entries_if_they_are_smaller_than_a_snapshot() -> None:
    """A snapshot covers them, but under steady load one snapshot would follow another."""
    limits = {"log_memory_bytes": 1 << 16, "snapshot_bytes": 1 << 20, "history_bytes_max": 1}
    async with cluster_of(3, **limits) as cluster:
        leader, late, _ = await cluster.roles()
        await fill(cluster, leader, KEYS, tag="before")
        await cluster.until(lambda: cluster[leader].snapshots.newest is not None)
        before = cluster[leader].snapshots.newest
        cluster.crash(late)
        await fill(cluster, leader, KEYS - 2, tag="away")
        cluster[leader].member.driver.taker.request_snapshot(cluster[leader].applied)
        await cluster.until(lambda: cluster[leader].snapshots.newest != before)
        await cluster.start(late)
        await assert_same_state(cluster)
        assert cluster[late].counted("kvorum_snapshots_installed_total") == 0


@in_virtual_time
async def test_a_snapshot_older_than_the_log_triggers_another(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A member that joins while it is being written must not wait for the next scheduled one."""
    written: asyncio.Future[None] = asyncio.get_running_loop().create_future()
    finish = _Sink.finish

    async def finish_later(sink: _Sink) -> Snapshot:
        await written
        return await finish(sink)

    async with cluster_of(3, snapshot_bytes=1 << 40) as cluster:
        leader = await cluster.leader()
        await overwrite(cluster, leader, 1)
        monkeypatch.setattr(_Sink, "finish", finish_later)
        cluster[leader].member.driver.taker.request_snapshot(Index(1))
        await asyncio.sleep(0)
        await overwrite(cluster, leader, 30, tag="while")
        learner = await cluster.add_learner(leader)
        await cluster.start(learner)
        await cluster.until(lambda: cluster[leader].core.lacks_snapshot)
        await asyncio.sleep(1)
        written.set_result(None)
        await cluster.until(lambda: cluster[learner].machine.key_count == 1)


@in_virtual_time
async def test_a_node_without_data_makes_no_backup() -> None:
    """An operator could mistake the empty backup for the store."""
    async with cluster_of(3) as cluster:
        await cluster.leader()
        empty = NodeId("n4")
        await cluster.start(empty)
        with pytest.raises(NoLeader, match="no data yet"):
            await cluster[empty].service.open_backup(stale=True)


@in_virtual_time
async def test_without_a_leader_there_is_a_backup_of_what_a_node_has() -> None:
    """The node's data may be all that is left."""
    async with cluster_of(3) as cluster:
        leader = await cluster.leader()
        await write(cluster, leader, b"k", b"1", "w")
        await cluster.level()
        survivor, *_ = cluster.others(leader)
        cluster.isolate(survivor)
        await cluster.until(cluster[survivor].leadership.is_leaderless)
        with pytest.raises(NoLeader):
            await cluster[survivor].service.open_backup()
        backup = await cluster[survivor].service.open_backup(stale=True)
        assert backup.revision == cluster[survivor].machine.revision == 1
        backup.close()


@in_virtual_time
async def test_a_backup_of_an_emptied_store_is_small() -> None:
    async with cluster_of(1) as cluster:
        leader = await cluster.leader()
        await overwrite(cluster, leader, 8)
        await cluster[leader].service.delete("gone", b"large")
        backup = await cluster[leader].service.open_backup()
        assert backup.size_bytes < 1000
        backup.close()
