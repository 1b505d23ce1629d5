"""A lease that the node creates for a lock waiter is renewed only while its client waits.

Time is virtual, so sleeps only order events.
"""

import asyncio
from asyncio import Task
from typing import Any

import pytest

from kvorum.errors import Conflict, NoLeader, OutcomeUnknown
from kvorum.node.kv.locks import QueueEntry
from kvorum.raft.types import NodeId
from kvorum.schemas.conventions import lease_id_for
from tests.support.node.node_cluster import DEFAULT_TIMING, NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time


async def taken_lock(cluster: NodeCluster) -> tuple[NodeId, NodeId]:
    """Acquire the lock with the lease ``holder``, and return the leader and a follower."""
    leader = await cluster.leader()
    await cluster[leader].service.grant_lease("grant", "holder", 3_600_000)
    assert (await cluster[leader].service.locks.acquire("n", "holder", wait_s=0)).is_held
    return leader, next(node for node in cluster.ids if node != leader)


def ask(
    cluster: NodeCluster,
    node: NodeId,
    *,
    ttl_s: int,
    wait_s: float = 60,
    is_repeatable: bool = False,
) -> Task[QueueEntry]:
    return asyncio.create_task(
        cluster[node].service.locks.acquire_with_new_lease(
            "n", ttl_s * 1000, wait_s=wait_s, request_id="mine", is_repeatable=is_repeatable
        )
    )


async def queue(cluster: NodeCluster, node: NodeId) -> int:
    """Return the number of waiters behind the holder."""
    return len(await cluster[node].service.locks.queue("n")) - 1


async def left_s(cluster: NodeCluster, node: NodeId, claim: QueueEntry) -> float:
    """Read the lease's TTL linearizably, because a follower can apply before the leader."""
    await cluster[node].service.catch_up()
    return cluster[node].service.lease(claim.lease).remaining_ms / 1000


@pytest.mark.parametrize(("ttl_s", "released_after_s"), [(10, 9.5), (1, 0.9), (1, 20)])
@in_virtual_time
async def test_a_lock_acquired_after_waiting_has_nearly_its_full_ttl(
    ttl_s: int, released_after_s: float
) -> None:
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        leader, follower = await taken_lock(cluster)
        asking = ask(cluster, follower, ttl_s=ttl_s)
        await asyncio.sleep(released_after_s)
        await cluster[leader].service.locks.release("n", "holder")
        claim = await asking
        assert claim.is_held
        assert await left_s(cluster, follower, claim) > 0.85 * ttl_s


@in_virtual_time
async def test_a_waiter_that_timed_out_still_has_a_live_lease() -> None:
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        leader, follower = await taken_lock(cluster)
        claim = await ask(cluster, follower, ttl_s=3, wait_s=8)
        assert claim.position == 1
        assert await left_s(cluster, leader, claim) > 2.5


@in_virtual_time
async def test_a_repeated_request_renews_the_lease() -> None:
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        leader = await cluster.leader()
        first = await ask(cluster, leader, ttl_s=10, is_repeatable=True)
        await asyncio.sleep(9)
        again = await ask(cluster, leader, ttl_s=10, is_repeatable=True)
        assert (again.lease, again.token) == (first.lease, first.token)
        assert await left_s(cluster, leader, again) > 9


@in_virtual_time
async def test_the_grant_and_the_entry_share_a_log_entry() -> None:
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        leader, _ = await taken_lock(cluster)
        # In this virtual second, the members record themselves, which also adds log entries.
        await asyncio.sleep(1)
        before = cluster[leader].service.staleness().applied_index
        assert (await ask(cluster, leader, ttl_s=10, wait_s=0)).position == 1
        assert cluster[leader].service.staleness().applied_index == before + 1


def reject_next_grant(cluster: NodeCluster, node: NodeId, patch: pytest.MonkeyPatch) -> None:
    """Let a grant time out in the queue, while the write that was proposed with it is sent."""

    def rejected(*_: Any) -> asyncio.Future[Any]:
        patch.undo()
        loop = asyncio.get_running_loop()
        future = loop.create_future()
        loop.call_soon(future.set_exception, NoLeader("nothing was applied"))
        return future

    patch.setattr(cluster[node].service.locks._store, "grant_lease", rejected)


@in_virtual_time
async def test_an_entry_that_overtook_its_grant_is_written_again(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        leader = await cluster.leader()
        reject_next_grant(cluster, leader, monkeypatch)
        with pytest.raises(NoLeader):
            await ask(cluster, leader, ttl_s=10, is_repeatable=True)
        first = await ask(cluster, leader, ttl_s=10, is_repeatable=True)
        again = await ask(cluster, leader, ttl_s=10, is_repeatable=True)
        assert first.is_held
        assert again.token == first.token


@in_virtual_time
async def test_a_rejected_grant_is_not_reported_as_such_if_the_entry_was_written(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        leader = await cluster.leader()
        earlier = cluster[leader].service.grant_lease("mine", lease_id_for("mine"), 10_000)
        reject_next_grant(cluster, leader, monkeypatch)
        with pytest.raises(OutcomeUnknown):
            await cluster[leader].service.locks.acquire_with_new_lease(
                "n", 10_000, wait_s=0, request_id="mine", is_repeatable=True
            )
        await earlier


@pytest.mark.parametrize("is_applied", [False, True])
@in_virtual_time
async def test_no_entry_stays_on_a_lease_that_another_request_granted(is_applied: bool) -> None:
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        service = cluster[await cluster.leader()].service
        other = service.grant_lease("other", lease_id_for("mine"), 3_600_000)
        if is_applied:
            await other
        revision = service.revision
        with pytest.raises(Conflict, match="cannot grant"):
            await service.locks.acquire_with_new_lease(
                "n", 10_000, wait_s=0, request_id="mine", is_repeatable=True
            )
        await asyncio.sleep(1)
        assert await service.locks.holder("n") is None
        assert service.revision == revision + (0 if is_applied else 2)
        assert service.has_lease(lease_id_for("mine"))


@in_virtual_time
async def test_a_node_that_dies_renews_nothing() -> None:
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        leader, follower = await taken_lock(cluster)
        asking = ask(cluster, follower, ttl_s=2)
        await asyncio.sleep(10)
        assert await queue(cluster, leader) == 1
        cluster.crash(follower)
        await asyncio.sleep(4)
        assert await queue(cluster, leader) == 0
        asking.cancel()
        await asyncio.wait([asking])


async def cut_off(cluster: NodeCluster) -> tuple[NodeId, Task[QueueEntry]]:
    """Queue for the lock on a follower and isolate it. Return the leader and the waiting task."""
    leader, follower = await taken_lock(cluster)
    asking = ask(cluster, follower, ttl_s=600)
    await asyncio.sleep(1)
    assert not asking.done()
    cluster.isolate(follower)
    return leader, asking


@in_virtual_time
async def test_a_waiter_on_an_isolated_node_is_removed_soon_afterwards() -> None:
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        leader, asking = await cut_off(cluster)
        with pytest.raises(OutcomeUnknown, match="to keep its place") as caught:
            await asking
        assert caught.value.request_id == "mine"
        assert await queue(cluster, leader) == 1
        await asyncio.sleep(3)
        cluster.network.heal()
        await asyncio.sleep(8)
        assert await queue(cluster, leader) == 0
        with pytest.raises(Conflict, match="new request ID"):
            await ask(cluster, leader, ttl_s=600, is_repeatable=True)


@in_virtual_time
async def test_a_request_that_is_repeated_elsewhere_keeps_its_place() -> None:
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        leader, asking = await cut_off(cluster)
        with pytest.raises(OutcomeUnknown):
            await asking
        again = ask(cluster, leader, ttl_s=600, is_repeatable=True)
        await asyncio.sleep(1)
        cluster.network.heal()
        await asyncio.sleep(10)
        await cluster[leader].service.locks.release("n", "holder")
        assert (await again).is_held
        await asyncio.sleep(10)
        holder = await cluster[leader].service.locks.holder("n")
        assert holder is not None
        assert holder.lease == again.result().lease


@in_virtual_time
async def test_a_waiter_cancelled_on_an_isolated_node_is_removed_later() -> None:
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        leader, asking = await cut_off(cluster)
        asking.cancel()
        with pytest.raises(asyncio.CancelledError):
            await asking
        await asyncio.sleep(3)
        assert await queue(cluster, leader) == 1
        cluster.network.heal()
        await asyncio.sleep(8)
        assert await queue(cluster, leader) == 0


@in_virtual_time
async def test_a_late_withdrawal_does_not_release_a_later_acquisition() -> None:
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        leader, asking = await cut_off(cluster)
        with pytest.raises(OutcomeUnknown):
            await asking
        locks = cluster[leader].service.locks
        await locks.release("n", "holder")
        lease = (await ask(cluster, leader, ttl_s=600, is_repeatable=True)).lease
        assert await locks.release("n", lease)
        held = await locks.acquire("n", lease, wait_s=0)
        cluster.network.heal()
        await asyncio.sleep(10)
        holder = await locks.holder("n")
        assert holder is not None
        assert (holder.lease, holder.token) == (lease, held.token)
