"""Leases expire by log time, never early and not much late (thesis §6.3).

Time is virtual, so sleeps only order events.
"""

import asyncio

import pytest

from kvorum.mvcc.types import Outcome, Status
from kvorum.raft.messages import AppendResponse, ReadIndexResponse
from kvorum.raft.types import NodeId
from tests.integration.node.clients import value, write
from tests.support.node.node_cluster import DEFAULT_TIMING, NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

CHECKPOINT_S = 0.5
ELECTION_S = 1.0
"""More than it takes to find a new leader."""


async def grant(cluster: NodeCluster, node: NodeId, lease: str, ttl_s: float) -> Outcome:
    return await cluster[node].service.grant_lease(f"grant {lease}", lease, round(ttl_s * 1000))


async def attach(cluster: NodeCluster, node: NodeId, key: bytes, lease: str) -> Outcome:
    return await cluster[node].service.put(f"put {key!r}", key, b"1", lease=lease)


@in_virtual_time
async def test_a_lease_expires_on_time_in_an_idle_cluster() -> None:
    async with cluster_of(3, lease_checkpoint_s=CHECKPOINT_S) as cluster:
        leader = await cluster.leader()
        await grant(cluster, leader, "l", 2)
        await attach(cluster, leader, b"k", "l")
        await asyncio.sleep(1.8)
        assert all(node.machine.get(b"k") for node in cluster.running.values())
        await asyncio.sleep(0.4)
        assert not any(node.machine.get(b"k") for node in cluster.running.values())
        assert cluster[leader].machine.lease("l") is None


@in_virtual_time
async def test_a_lease_that_is_kept_alive_does_not_end() -> None:
    async with cluster_of(3, lease_checkpoint_s=CHECKPOINT_S, **DEFAULT_TIMING) as cluster:
        leader, follower, _ = await cluster.roles()
        await grant(cluster, follower, "l", 2)
        await attach(cluster, follower, b"k", "l")
        for number in range(10):
            await asyncio.sleep(1.5)
            outcome = await cluster[follower].service.keep_alive(f"alive {number}", "l")
            assert outcome.status is Status.SUCCESS
        assert cluster[leader].machine.get(b"k")
        await asyncio.sleep(2.5)
        assert cluster[leader].machine.get(b"k") is None
        late = await cluster[follower].service.keep_alive("too late", "l")
        assert late.status is Status.LEASE_NOT_FOUND


@in_virtual_time
async def test_a_leader_change_extends_a_lease_by_at_most_one_checkpoint() -> None:
    async with cluster_of(3, lease_checkpoint_s=CHECKPOINT_S) as cluster:
        leader = await cluster.leader()
        await grant(cluster, leader, "l", 6)
        await attach(cluster, leader, b"k", "l")
        start_s = asyncio.get_running_loop().time()
        for _ in range(3):
            leader = await cluster.leader()
            await asyncio.sleep(0.7)
            cluster.crash(leader)
            await cluster.leader(list(cluster.running))
            await cluster.start(leader)
        ended = asyncio.get_running_loop().time
        await cluster.until(
            lambda: not any(node.machine.get(b"k") for node in cluster.running.values())
        )
        assert 6 <= ended() - start_s + 0.01 <= 6 + 3 * CHECKPOINT_S + ELECTION_S


@in_virtual_time
async def test_lease_time_pauses_in_an_outage_and_resumes_from_the_checkpoint() -> None:
    async with cluster_of(3, lease_checkpoint_s=CHECKPOINT_S) as cluster:
        leader = await cluster.leader()
        await grant(cluster, leader, "l", 4)
        await attach(cluster, leader, b"k", "l")
        await asyncio.sleep(3)
        cluster.crash(*cluster.ids)
        await asyncio.sleep(60)
        await cluster.start()
        leader = await cluster.leader()
        await cluster[leader].service.catch_up()
        assert cluster[leader].machine.get(b"k"), "there was no time to renew it"
        await asyncio.sleep(1 + CHECKPOINT_S + ELECTION_S)
        assert cluster[leader].machine.get(b"k") is None


@in_virtual_time
async def test_an_idle_cluster_without_leases_writes_nothing() -> None:
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        leader, *_ = await cluster.settled()
        await asyncio.sleep(1)
        before = cluster[leader].core.state.log.last_index
        await asyncio.sleep(30)
        assert cluster[leader].core.state.log.last_index == before


@in_virtual_time
async def test_mass_lease_expiry_does_not_delay_writes() -> None:
    async with cluster_of(3, lease_checkpoint_s=CHECKPOINT_S, pending_writes_max=10_000) as cluster:
        leader = await cluster.leader()
        service = cluster[leader].service
        flood = 4000
        await asyncio.gather(
            *(service.put(f"f{i}", b"f%d" % i, b"1", ttl_ms=5000) for i in range(flood))
        )
        assert cluster[leader].machine.lease_count == flood
        await asyncio.sleep(4)
        clock, slowest_s = asyncio.get_running_loop().time, 0.0
        number = 0
        while cluster[leader].machine.key_count > 1 or not number:
            start_s, number = clock(), number + 1
            await service.put(f"w{number}", b"k", b"1")
            slowest_s = max(slowest_s, clock() - start_s)
        assert slowest_s < 0.1
        await cluster.level()
        assert {node.machine.lease_count for node in cluster.running.values()} == {0}


@pytest.mark.parametrize("pending", ["write", "read"])
@in_virtual_time
async def test_a_leader_that_was_once_paused_keeps_its_checkpoint_interval(pending: str) -> None:
    """The request that spans the pause must not make the cluster look slow."""
    async with cluster_of(3, lease_checkpoint_s=CHECKPOINT_S, **DEFAULT_TIMING) as cluster:
        leader, heir, _ = await cluster.settled()
        node, gate = cluster[heir], cluster.machines[heir].process.gate
        if pending == "write":
            cluster.network.hold(lambda message: isinstance(message, AppendResponse))
            request = asyncio.ensure_future(write(cluster, leader, b"k", b"1", "w"))
            await cluster.until(lambda: node.core.state.log.commit < node.core.state.log.last_index)
        else:
            cluster.network.hold(lambda message: isinstance(message, ReadIndexResponse))
            request = asyncio.ensure_future(value(cluster, heir, b"k"))
        await asyncio.sleep(0.15)  # A tick starts to time the commit.
        gate.shut()
        cluster.network.release()
        await asyncio.sleep(1.2)
        gate.open()
        await request
        await asyncio.sleep(0.2)  # The leader hears from it again.
        await cluster[leader].service.transfer_leadership(heir)
        await grant(cluster, heir, "l", 100)
        granted_ms = node.machine.time_ms
        await asyncio.sleep(3)
        assert node.machine.time_ms - granted_ms >= 3000 - 2 * CHECKPOINT_S * 1000
