"""Locks and elections: one holder at a time, in FIFO order, with increasing tokens.

Time is virtual, so sleeps only order events.
"""

import asyncio

import pytest

from kvorum.errors import InvalidRequest, LeaseNotFound
from kvorum.node.kv.locks import LockService
from kvorum.raft.types import NodeId
from tests.support.node.node_cluster import NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

NAME = "jobs/nightly é"


async def leases(cluster: NodeCluster, node: NodeId, *names: str, ttl_s: int = 60) -> None:
    for name in names:
        await cluster[node].service.grant_lease(f"grant {name}", name, ttl_s * 1000)


def locks(cluster: NodeCluster, node: NodeId) -> LockService:
    return cluster[node].service.locks


@in_virtual_time
async def test_waiters_acquire_in_order_with_increasing_tokens() -> None:
    async with cluster_of(3) as cluster:
        leader = await cluster.leader()
        everyone = [f"l{number}" for number in range(6)]
        await leases(cluster, leader, *everyone)
        order: list[tuple[str, int]] = []

        async def work(lease: str, node: NodeId) -> None:
            claim = await locks(cluster, node).acquire(NAME, lease, wait_s=50)
            assert claim.is_held
            order.append((lease, claim.token))
            await asyncio.sleep(0.2)
            assert order[-1][0] == lease, "no other waiter came in between"
            assert await locks(cluster, node).release(NAME, lease)

        tasks = []
        for number, lease in enumerate(everyone):
            tasks.append(asyncio.create_task(work(lease, cluster.ids[number % 3])))
            await asyncio.sleep(0.05)
        await asyncio.gather(*tasks)
        assert [lease for lease, _ in order] == everyone
        tokens = [token for _, token in order]
        assert tokens == sorted(set(tokens))
        assert await locks(cluster, leader).queue(NAME) == ()


@pytest.mark.parametrize("seed", range(5))
@pytest.mark.parametrize("role", [0, 1], ids=["leader", "follower"])
@in_virtual_time
async def test_a_node_that_has_just_started_grants_a_lock(role: int, seed: int) -> None:
    async with cluster_of(3, seed=seed) as cluster:
        await leases(cluster, await cluster.leader(), "first")
        await cluster.restart()
        node = (await cluster.roles())[role]
        assert (await locks(cluster, node).acquire(NAME, "first", wait_s=0)).is_held


@in_virtual_time
async def test_a_missing_or_invalid_lease_cannot_acquire() -> None:
    async with cluster_of(3) as cluster:
        leader = await cluster.leader()
        with pytest.raises(LeaseNotFound):
            await locks(cluster, leader).acquire(NAME, "nobody", wait_s=0)
        with pytest.raises(InvalidRequest, match="lease id"):
            await locks(cluster, leader).acquire(NAME, "a/b", wait_s=0)


@in_virtual_time
async def test_names_that_share_a_prefix_are_independent() -> None:
    async with cluster_of(3) as cluster:
        leader = await cluster.leader()
        await leases(cluster, leader, "a", "b", "c")
        for name, lease in (("x", "a"), ("x/y", "b"), ("x0", "c")):
            assert (await locks(cluster, leader).acquire(name, lease, wait_s=0)).is_held
        assert set(await locks(cluster, leader).names(limit=10)) == {"x", "x/y", "x0"}
        first = await locks(cluster, leader).names(limit=1)
        rest = await locks(cluster, leader).names(first[0], limit=10)
        assert {*first, *rest} == {"x", "x/y", "x0"}


@in_virtual_time
async def test_keys_without_a_lease_are_not_in_the_queue() -> None:
    """Otherwise a key created by mistake would hold the lock permanently."""
    async with cluster_of(3) as cluster:
        leader = await cluster.leader()
        await leases(cluster, leader, "a")
        service = cluster[leader].service
        await service.put("stray", service.locks.key_prefix(NAME) + b"nobody", b"1")
        for queue in (True, False):
            claim = await service.locks.acquire(NAME, "a", wait_s=0, queue=queue)
            assert claim.is_held
            holder = await service.locks.holder(NAME)
            assert holder is not None
            assert holder.lease == "a"
            assert await service.locks.release(NAME, "a")


@in_virtual_time
async def test_a_waiter_acquires_even_if_no_watch_can_be_opened() -> None:
    async with cluster_of(1, watchers_max=0) as cluster:
        node = await cluster.leader()
        await leases(cluster, node, "a", "b")
        await locks(cluster, node).acquire(NAME, "a", wait_s=0)
        waiting = asyncio.create_task(locks(cluster, node).acquire(NAME, "b", wait_s=50))
        await asyncio.sleep(5)
        assert not waiting.done()
        await locks(cluster, node).release(NAME, "a")
        assert (await waiting).is_held
