"""Complete nodes take snapshots under load, send them to lagging peers, and restart from them.

Time is virtual, so sleeps only order events.
"""

import asyncio
import errno
from pathlib import Path

import pytest

from kvorum.node.consensus.snapshots import QUIET_S
from kvorum.raft import progress
from kvorum.raft.messages import InstallSnapshot, Snapshot
from kvorum.raft.types import NodeId
from tests.integration.node.clients import assert_same_state, value, write
from tests.simulator.memory_fs import no_fault
from tests.simulator.sim_boot import SNAPSHOTS
from tests.support.node.node_cluster import DEFAULT_TIMING, NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

SMALL = {"snapshot_entries": 20, "snapshot_keep_entries": 5}


async def write_many(cluster: NodeCluster, node: NodeId, count: int, *, tag: str = "w") -> None:
    """Write sequentially, so that every write gets its own entry."""
    for number in range(count):
        key = f"{tag}{number % 50}".encode()
        await write(cluster, node, key, b"%d" % number, f"{tag}-{number}")


def newest_snapshots(cluster: NodeCluster) -> set[Snapshot | None]:
    return {node.snapshots.newest for node in cluster.running.values()}


@in_virtual_time
async def test_the_log_is_cut_behind_a_snapshot_and_the_state_stays() -> None:
    async with cluster_of(3, **SMALL) as cluster:
        leader = await cluster.leader()
        await write_many(cluster, leader, 100)
        await cluster.until(lambda: all(newest_snapshots(cluster)))
        await cluster.level()
        for node in cluster.ids:
            log = cluster[node].core.state.log
            newest = cluster[node].snapshots.newest
            assert newest is not None
            assert log.last_index - newest.last.index <= 40
            assert log.first_index >= newest.last.index - 5, "kept entries and no more"
            assert len(cluster[node].snapshots.kept) <= 2
        await assert_same_state(cluster)


@in_virtual_time
async def test_all_restart_from_snapshots_and_the_tail_of_their_logs() -> None:
    async with cluster_of(3, **SMALL) as cluster:
        leader = await cluster.leader()
        await write_many(cluster, leader, 90)
        await cluster.level()
        revision = cluster[leader].machine.revision
        await cluster.restart()
        leader = await cluster.leader()
        assert await value(cluster, leader, b"w39") == b"89"
        assert cluster[leader].machine.revision == revision
        repeated = await write(cluster, leader, b"w39", b"89", "w-89")
        assert repeated.revision == revision, "outcomes are part of the snapshot"
        await assert_same_state(cluster)


@in_virtual_time
async def test_a_quiet_node_takes_a_snapshot_early() -> None:
    async with cluster_of(3, snapshot_bytes=20_000, **DEFAULT_TIMING) as cluster:
        leader = await cluster.leader()
        await write_many(cluster, leader, 120)
        await cluster.level()
        assert not any(newest_snapshots(cluster))
        await cluster.until(lambda: all(newest_snapshots(cluster)), 2 * QUIET_S + 1)
        first = newest_snapshots(cluster)
        await write_many(cluster, leader, 20)
        await asyncio.sleep(3 * QUIET_S)
        assert newest_snapshots(cluster) == first, "not for so few entries"


@in_virtual_time
async def test_deleted_data_soon_leaves_the_disk() -> None:
    """The node does not wait until the log is as large as the last snapshot."""
    async with cluster_of(1, snapshot_bytes=20_000, history_bytes_max=1) as cluster:
        leader = await cluster.leader()
        for number in range(100):
            await write(cluster, leader, b"big%d" % number, b'"%s"' % (b"x" * 5000), f"b{number}")
        snapshots = cluster[leader].snapshots
        await cluster.until(lambda: snapshots.newest is not None)
        for number in range(100):
            await cluster[leader].service.delete(f"d{number}", b"big%d" % number)
        assert sum(one.size_bytes for one in snapshots.kept) > 100_000
        for number in range(12):
            await write(cluster, leader, b"k", b'"%s"' % (b"x" * 5000), f"k{number}")
            await asyncio.sleep(0.1)  # Snapshots are written in the background.
        assert sum(one.size_bytes for one in snapshots.kept) < 100_000


@in_virtual_time
async def test_the_voters_of_a_large_store_take_snapshots_at_different_times() -> None:
    async with cluster_of(3, snapshot_bytes=20_000, history_bytes_max=1) as cluster:
        leader = await cluster.leader()
        taken: set[tuple[int, NodeId]] = set()
        for number in range(600):
            await write(
                cluster, leader, b"%d" % (number % 100), b'"%s"' % (b"x" * 2000), f"{number}"
            )
            await asyncio.sleep(0.05)  # Snapshots are written in the background.
            if number > 200:
                taken |= {(cluster[node].snapshots.newest.last.index, node) for node in cluster.ids}
        assert len({index for index, _ in taken}) == len(taken) >= 9


@in_virtual_time
async def test_no_idle_snapshot_is_taken_while_writes_continue() -> None:
    async with cluster_of(3, snapshot_bytes=20_000, **DEFAULT_TIMING) as cluster:
        leader = await cluster.leader()
        for number in range(5):
            await write_many(cluster, leader, 30, tag=f"{number}-")
            await asyncio.sleep(QUIET_S / 2)
        assert not any(newest_snapshots(cluster))


@pytest.mark.parametrize("loss", [0.0, 0.2])
@in_virtual_time
async def test_a_node_that_missed_too_much_gets_a_snapshot(loss: float) -> None:
    async with cluster_of(3, **SMALL) as cluster:
        leader, late, other = await cluster.roles()
        cluster.crash(late)
        await write_many(cluster, leader, 100)
        assert cluster[leader].core.state.log.first_index > 10
        cluster.network.configure(loss=loss)
        await cluster.start(late)
        end = cluster[leader].machine.applied_index
        await cluster.until(lambda: cluster[late].applied >= end)
        assert cluster[late].counted("kvorum_snapshots_installed_total")
        cluster.network.configure(loss=0.0)
        await write(cluster, late, b"after", b"1", "after")
        await assert_same_state(cluster)
        cluster.crash(other)
        await cluster.leader()
        assert await value(cluster, late, b"w49") == b"99", "it counts like any other"


@in_virtual_time
async def test_a_node_recovers_from_a_crash_during_a_snapshot_transfer() -> None:
    async with cluster_of(3, **SMALL) as cluster:
        leader, late, _ = await cluster.roles()
        cluster.crash(late)
        await write_many(cluster, leader, 100)
        end = cluster[leader].applied
        for number in range(5):
            cluster.network.hold(lambda message: isinstance(message, InstallSnapshot))
            await cluster.start(late)
            await cluster.until(lambda: cluster.network.held or cluster[late].applied >= end)
            assert number or cluster.network.held
            cluster.network.release()
            await asyncio.sleep(0.0005 * number)
            cluster.crash(late)
        await cluster.start(late)
        await assert_same_state(cluster)


@in_virtual_time
async def test_a_transfer_that_lasts_longer_than_a_snapshot_interval_ends(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The log after the snapshot is kept, or every snapshot would be outdated on arrival."""
    monkeypatch.setattr(progress, "CHUNK_PARTS_MAX", 1)  # hundreds of round trips
    async with cluster_of(
        3, snapshot_entries=100, snapshot_keep_entries=10, snapshot_chunk_bytes=64
    ) as cluster:
        leader, late, _ = await cluster.roles()
        for number in range(30):
            await write(cluster, leader, b"big%d" % number, b'"%s"' % (b"x" * 1000), f"b{number}")
        cluster.crash(late)
        await write_many(cluster, leader, 200)
        await cluster.start(late)
        for number in range(3000):
            if cluster[late].applied > 300:
                break
            await write(cluster, leader, b"k", b"1", f"s{number}")
        assert cluster[late].applied > 300
        assert number > 300, "it lasted for longer than a few intervals"
        assert cluster[late].counted("kvorum_snapshots_installed_total")


@in_virtual_time
async def test_a_write_applied_through_a_snapshot_gets_its_outcome() -> None:
    """The follower never sees the write's entry, and finds the outcome in the snapshot."""
    async with cluster_of(3, **SMALL) as cluster:
        leader, late, _ = await cluster.settled()
        mine = cluster[late].service.put("mine", b"mine", b"1")
        await asyncio.sleep(0.0021)  # the proposal is on its way to the leader
        cluster.isolate(late)
        await write_many(cluster, leader, 60)
        cluster.network.heal()
        outcome = await mine
        assert outcome.success
        await assert_same_state(cluster)


def no_space_for_snapshots(operation: str, path: Path) -> None:
    if operation == "write" and path.parent == SNAPSHOTS:
        raise OSError(errno.ENOSPC, "No space left on device")


@in_virtual_time
async def test_a_failed_snapshot_keeps_the_log_and_is_retried() -> None:
    async with cluster_of(1, **SMALL) as cluster:
        leader = await cluster.leader()
        cluster.disks[leader].fs.fault = no_space_for_snapshots
        await write_many(cluster, leader, 60)
        assert cluster[leader].snapshots.newest is None
        assert cluster[leader].core.state.log.first_index == 1
        cluster.disks[leader].fs.fault = no_fault
        await asyncio.sleep(31)
        await write_many(cluster, leader, 5, tag="x")
        await cluster.until(lambda: cluster[leader].snapshots.newest is not None)
