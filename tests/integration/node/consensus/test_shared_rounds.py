"""Shared rounds save messages under many writers, and delay a write by one fast commit at most.

Each scenario runs twice, with and without them. In virtual time the nodes need no CPU time, which
is the worst case: waiting for a round gains no speed.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextvars import Context
from random import Random
from statistics import mean

import pytest

from kvorum.raft.types import NodeId
from tests.integration.node.clients import assert_same_state, write
from tests.integration.node.default_timing import now_s
from tests.support.node.node_cluster import (
    DEFAULT_TIMING,
    OPTIONS,
    NodeCluster,
    Transport,
    cluster_of,
)
from tests.support.virtual_time import in_virtual_time

type Scenario = Callable[[NodeCluster, list[NodeId]], Awaitable[float]]

DELAY_S = 0.0002
SYNC_S = 0.0005
COMMIT_S = 2 * DELAY_S + SYNC_S
WRITERS = 64


async def with_and_without(
    scenario: Scenario, delay_s: float = DELAY_S, sync_s: float = SYNC_S
) -> tuple[float, float]:
    """Return a scenario's two results. It gets the nodes with the leader first."""
    results = []
    for command_s in (OPTIONS.round_command_s, 0.0):
        async with cluster_of(3, round_command_s=command_s, **DEFAULT_TIMING) as cluster:
            cluster.network.configure(delay_s=(0.9 * delay_s, 1.1 * delay_s))
            for disk in cluster.disks.values():
                disk.sync_s = (0.9 * sync_s, 1.1 * sync_s)
            nodes = await cluster.settled()
            await asyncio.sleep(0.5)  # The format level rises meanwhile.
            results.append(await scenario(cluster, nodes))
    return results[0], results[1]


async def write_times_s(
    cluster: NodeCluster, nodes: Sequence[NodeId], writers: int = WRITERS, writes: int = 8
) -> list[float]:
    """Let each writer make its writes in turn, through random nodes, and return their latencies."""
    times_s: list[float] = []

    async def run(writer: int) -> None:
        random = Random(writer)
        for number in range(writes):
            await asyncio.sleep(random.uniform(0.0001, 0.001))
            start_s = now_s()
            await write(cluster, random.choice(nodes), b"k", b"v", f"{writer}-{number}")
            times_s.append(now_s() - start_s)

    await asyncio.gather(*map(run, range(writers)))
    return times_s


@in_virtual_time
async def test_many_writers_need_fewer_messages() -> None:
    async def messages(cluster: NodeCluster, nodes: list[NodeId]) -> float:
        sizes: list[int] = []
        cluster.network.note = lambda sent: sizes.append(len(sent))
        await write_times_s(cluster, nodes)
        await assert_same_state(cluster)
        return sum(sizes)

    shared, separate = await with_and_without(messages)
    assert shared < 0.8 * separate


@pytest.mark.parametrize("writers", [1, 4])
@in_virtual_time
async def test_few_writers_never_wait(writers: int) -> None:
    async def total_s(cluster: NodeCluster, nodes: list[NodeId]) -> float:
        return sum(await write_times_s(cluster, nodes, writers, writes=20))

    shared_s, separate_s = await with_and_without(total_s)
    assert shared_s == pytest.approx(separate_s)


@in_virtual_time
async def test_a_contended_lock_is_handed_over_as_quickly() -> None:
    async def total_s(cluster: NodeCluster, nodes: list[NodeId]) -> float:
        async def contend(number: int) -> None:
            service, lease = cluster[nodes[number % 3]].service, f"lease-{number}"
            await asyncio.sleep(number * 0.001)
            await service.grant_lease(lease, lease, 60_000)
            for _ in range(3):
                await service.locks.acquire("lock", lease, wait_s=10)
                assert await service.locks.release("lock", lease)

        start_s = now_s()
        await asyncio.gather(*map(contend, range(16)))
        return now_s() - start_s

    shared_s, separate_s = await with_and_without(total_s)
    assert shared_s == pytest.approx(separate_s)


@pytest.mark.parametrize(
    ("delay_s", "sync_s"),
    [pytest.param(0.01, SYNC_S, id="distant nodes"), pytest.param(DELAY_S, 0.02, id="slow disks")],
)
@in_virtual_time
async def test_slow_rounds_overlap(delay_s: float, sync_s: float) -> None:
    async def mean_s(cluster: NodeCluster, nodes: list[NodeId]) -> float:
        return mean(await write_times_s(cluster, nodes, writes=4))

    shared_s, separate_s = await with_and_without(mean_s, delay_s, sync_s)
    assert shared_s == pytest.approx(separate_s)


@in_virtual_time
async def test_no_round_waits_for_one_distant_follower() -> None:
    async def distant_write_s(cluster: NodeCluster, nodes: list[NodeId]) -> float:
        *near, distant = nodes
        carry, loop = cluster.network.carry, asyncio.get_running_loop()

        def carry_far(sender: Transport, to: Transport, *rest: object) -> None:
            is_far = distant in (sender.member_id, to.member_id)
            loop.call_later(0.01 if is_far else 0, carry, sender, to, *rest, context=Context())

        cluster.network.carry = carry_far
        crowd = asyncio.create_task(write_times_s(cluster, near, writes=16))
        await cluster.until(lambda: cluster[near[0]].machine.revision > WRITERS)
        start_s = now_s()
        await write(cluster, distant, b"k", b"v", "distant")
        distant_s = now_s() - start_s
        assert max(await crowd) < 0.01
        return distant_s

    shared_s, separate_s = await with_and_without(distant_write_s)
    assert shared_s < separate_s + COMMIT_S


@pytest.mark.parametrize("stalled", [0, 1], ids=["leader", "follower"])
@in_virtual_time
async def test_no_round_waits_for_one_stalled_disk(stalled: int) -> None:
    async def mean_s(cluster: NodeCluster, nodes: list[NodeId]) -> float:
        cluster.disks[nodes.pop(stalled)].stalled_until_s = now_s() + 60
        return mean(await write_times_s(cluster, nodes))

    shared_s, separate_s = await with_and_without(mean_s)
    assert shared_s < separate_s + COMMIT_S


@in_virtual_time
async def test_a_failover_applies_the_waiting_batches_once_and_promptly() -> None:
    async def resume_s(cluster: NodeCluster, nodes: list[NodeId]) -> float:
        """Return the time from the next election until all writes have been applied."""
        leader, *followers = nodes
        revision = cluster[leader].machine.revision
        writing = asyncio.create_task(write_times_s(cluster, followers, writes=4))
        await cluster.until(lambda: cluster[leader].machine.revision > revision + 2 * WRITERS)
        cluster.crash(leader)
        await cluster.leader(followers)
        elected_s = now_s()
        await writing
        resumed_s = now_s()
        await assert_same_state(cluster)
        assert cluster[followers[0]].machine.revision == revision + 4 * WRITERS
        return resumed_s - elected_s

    shared_s, separate_s = await with_and_without(resume_s)
    assert shared_s < separate_s + 2 * COMMIT_S  # Each writer has up to two writes left.
