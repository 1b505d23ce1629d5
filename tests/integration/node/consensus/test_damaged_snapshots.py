"""A leader detects a corrupt snapshot before sending it, and replaces it.

Time is virtual, so sleeps only order events.
"""

import asyncio
from collections.abc import Collection
from contextlib import closing
from pathlib import Path

import pytest

from kvorum.raft.messages import InstallSnapshot, Snapshot
from kvorum.raft.types import NodeId
from kvorum.storage.snapshot_store import snapshot_path
from tests.integration.node.clients import assert_same_state, write
from tests.simulator.memory_faults import flipped
from tests.simulator.sim_boot import SNAPSHOTS
from tests.support.node.node_cluster import DEFAULT_TIMING, NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

SMALL = {"snapshot_entries": 50, "snapshot_keep_entries": 5}
FAILURES = "kvorum_snapshot_failures_total"
LARGE = b"1" * 20_000  # so that a snapshot takes several chunks


async def write_many(cluster: NodeCluster, node: NodeId, value: bytes = b"1") -> None:
    for number in range(120):
        await write(cluster, node, b"k%d" % number, value, f"w{number}")
    await asyncio.sleep(0.5)


def rot(
    cluster: NodeCluster, node: NodeId, snapshot: Snapshot | None = None, place: float = 0.5
) -> Snapshot:
    """Flip one bit in a node's snapshot, by default the newest, and return that snapshot."""
    found = snapshot or cluster[node].snapshots.newest
    fs, path = cluster.disks[node].fs, snapshot_path(SNAPSHOTS, found)
    offset = int(found.size_bytes * place)
    with closing(fs.open(path)) as file:
        file.write_durably([flipped(fs.read(path)[offset : offset + 1])], offset)
    return found


def failures(cluster: NodeCluster, nodes: Collection[NodeId]) -> list[float]:
    return [cluster[node].counted(FAILURES) for node in nodes]


@pytest.mark.parametrize("late", [1, 2])
@in_virtual_time
async def test_a_snapshot_damaged_before_a_transfer_is_replaced(late: int) -> None:
    async with cluster_of(5, seed=1, **SMALL) as cluster:
        leader = await cluster.leader()
        slow = cluster.others(leader)[:late]
        cluster.crash(*slow)
        await write_many(cluster, leader)
        rotten = rot(cluster, leader)
        await cluster.start(*slow)
        end = cluster[leader].applied
        await cluster.until(lambda: all(cluster[node].applied >= end for node in slow))
        assert cluster.agreed_leader() == leader
        assert failures(cluster, [leader, *slow]) == [1, *[0] * late]
        assert rotten not in cluster[leader].snapshots.kept, "nothing relies on it"
        for node in slow:
            newest = cluster[node].snapshots.newest
            assert newest is not None
            assert newest.last.index > rotten.last.index, "a new one was taken and sent"
        await assert_same_state(cluster)


@in_virtual_time
async def test_a_snapshot_damaged_during_a_transfer_is_detected_on_retry() -> None:
    async with cluster_of(3, seed=1, **SMALL) as cluster:
        leader, slow, _ = await cluster.roles()
        cluster.crash(slow)
        await write_many(cluster, leader, LARGE)
        cluster.network.hold(lambda message: isinstance(message, InstallSnapshot))
        await cluster.start(slow)
        await cluster.until(lambda: cluster.network.held)
        [chunk] = cluster.network.held
        assert isinstance(chunk, InstallSnapshot)
        rot(cluster, leader, chunk.snapshot, 0.99)
        cluster.network.release()
        end = cluster[leader].applied
        await cluster.until(lambda: cluster[slow].applied >= end)
        assert failures(cluster, [leader, slow]) == [1, 1], "it arrived damaged once"
        await assert_same_state(cluster)


@in_virtual_time
async def test_a_damaged_snapshot_is_rewritten_even_if_the_state_is_unchanged() -> None:
    """Nothing was applied since, so the new snapshot has the same name and intended content."""
    async with cluster_of(3, seed=1, **SMALL, state_check_interval_s=0) as cluster:
        leader, slow, _ = await cluster.roles()
        await write_many(cluster, leader)  # so that it need not introduce itself again
        cluster.crash(slow)
        store = cluster[leader].snapshots
        number = 0
        while number < 60 or not (
            store.newest and store.newest.last.index == cluster[leader].applied
        ):
            number += 1
            await write(cluster, leader, b"k", b"1", f"x{number}")
            await asyncio.sleep(0.1)
        rotten = rot(cluster, leader)
        cluster.network.hold(lambda message: isinstance(message, InstallSnapshot))
        await cluster.start(slow)
        await cluster.until(lambda: cluster.network.held)
        assert store.newest == rotten
        await store.check(rotten)
        cluster.network.release()
        await cluster.until(lambda: cluster[slow].applied >= rotten.last.index)
        assert failures(cluster, [leader, slow]) == [1, 0]
        await assert_same_state(cluster)


@in_virtual_time
async def test_replacing_damaged_snapshots_is_rate_limited(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Replacements are at least one snapshot retry interval apart."""
    async with cluster_of(3, seed=1, **SMALL, **DEFAULT_TIMING) as cluster:
        leader, slow, _ = await cluster.roles()
        cluster.crash(slow)
        await asyncio.sleep(2)  # Until the absent node no longer pins the log.
        await write_many(cluster, leader)
        rot(cluster, leader)
        files = cluster[leader].snapshots._files
        adopt = files.adopt

        def adopt_and_rot(path: Path, snapshot: Snapshot) -> None:
            adopt(path, snapshot)
            rot(cluster, leader, snapshot)

        monkeypatch.setattr(files, "adopt", adopt_and_rot)
        await cluster.start(slow)
        for number in range(300):
            await asyncio.sleep(0.2)
            await write(cluster, leader, b"k", b"1", f"x{number}")
        assert 2 <= cluster[leader].counted(FAILURES) <= 5, "in a minute, two of them regular"
        monkeypatch.undo()
        end = cluster[leader].applied
        await cluster.until(lambda: cluster[slow].applied >= end, timeout_s=31)
