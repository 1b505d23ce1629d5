"""Every node of a cluster takes writes, batches them, and keeps nothing of them afterwards.

Time is virtual, so sleeps only order events.
"""

import asyncio
from asyncio import Future
from contextlib import suppress

import pytest

from kvorum.errors import OutcomeUnknown, Rejected
from kvorum.mvcc.commands import Put
from kvorum.mvcc.types import Outcome
from tests.integration.node.clients import assert_same_state, value
from tests.support.node.node_cluster import NodeCluster, cluster_of
from tests.support.sampling import sampled
from tests.support.virtual_time import in_virtual_time


@pytest.mark.parametrize("size", [1, 3, 5])
@in_virtual_time
async def test_every_node_takes_writes_and_reads(size: int) -> None:
    async with cluster_of(size) as cluster:
        await cluster.leader()
        for node in cluster.ids:
            outcome = await cluster[node].service.put(f"r-{node}", node.encode(), b"1")
            assert outcome.success
            for reader in cluster.ids:
                assert await value(cluster, reader, node.encode()) == b"1"
        outcome = await cluster[cluster.ids[-1]].service.delete("gone", b"n1")
        assert outcome.revision == size + 1
        assert [await value(cluster, node, b"n1") for node in cluster.ids] == [None] * size


@in_virtual_time
async def test_many_writes_at_once_share_few_entries() -> None:
    async with cluster_of(3) as cluster:
        leader, *_ = await cluster.settled()
        before = cluster[leader].core.state.log.last_index
        writes = [
            cluster[node].service.put(f"{node}-{number}", b"k", b"1")
            for number in range(200)
            for node in cluster.ids
        ]
        outcomes = await asyncio.gather(*writes)
        assert sorted(outcome.revision for outcome in outcomes) == list(range(1, 601))
        assert cluster[leader].core.state.log.last_index - before <= 6


@pytest.mark.parametrize("seed", sampled(range(8), range(2), others=pytest.mark.long))
@in_virtual_time
async def test_no_request_is_left_behind_by_random_faults(seed: int) -> None:
    """The simulator checks the outcomes of such runs, but not the nodes' queues."""
    async with cluster_of(5, seed=seed, request_timeout_s=0.5) as cluster:
        cluster.network.configure(loss=0.05)
        writes: list[Future[Outcome]] = []
        for number in range(300):
            await _misfortune(cluster)
            node = cluster.random.choice(list(cluster.running))
            with suppress(Rejected):
                writes.append(cluster[node].service.put(f"w-{number}", b"%d" % number, b"1"))
            await asyncio.sleep(cluster.random.uniform(0, 0.02))
        async with asyncio.timeout(10):
            ends = await asyncio.gather(*writes, return_exceptions=True)
        assert all(isinstance(end, Outcome | Rejected | OutcomeUnknown) for end in ends)
        assert sum(isinstance(end, Outcome) for end in ends) > 5, "else the seed tests nothing"
        await _heal(cluster)
        await assert_same_state(cluster)
        await _assert_nothing_waits(cluster)


async def _misfortune(cluster: NodeCluster) -> None:
    """Occasionally inject or heal a fault, with at most two of five nodes down."""
    fate = cluster.random.random()
    down = cluster.others(*cluster.running)
    if fate < 0.01 and len(down) < 2:
        cluster.crash(cluster.random.choice(list(cluster.running)))
    elif fate < 0.03 and down:
        await cluster.start(down[0])
    elif fate < 0.04:
        alone = cluster.random.sample(cluster.ids, cluster.random.randint(1, 2))
        cluster.isolate(*alone)
    elif fate < 0.06:
        cluster.network.heal()


async def _heal(cluster: NodeCluster) -> None:
    cluster.network.heal()
    cluster.network.configure(loss=0.0)
    down = cluster.others(*cluster.running)
    if down:
        await cluster.start(*down)
    await cluster.leader()


async def _assert_nothing_waits(cluster: NodeCluster) -> None:
    def idle() -> bool:
        return all(
            not (node.proposals.pending or node.proposals.writes.size_bytes or node.reads.pending)
            and not node.proposals.sent
            and not node.proposals.writes._by_age
            for node in cluster.running.values()
        )

    await cluster.until(idle)


@in_virtual_time
async def test_a_node_that_lags_takes_new_writes() -> None:
    """The leader has already evicted the outcomes of entries that this node has not applied."""
    async with cluster_of(3, outcomes_count_max=10, outcomes_age_s_max=1) as cluster:
        leader, late, *_ = await cluster.settled()
        network, machine = cluster.network, cluster[leader].machine
        network.hold_data(late)
        for number in range(3):
            assert (await cluster[leader].service.put(f"{number}", b"k", b"1")).success
            await asyncio.sleep(2)
        service, outcome = cluster[late].service, Future[Outcome]()
        assert machine.outcome("0") is None
        service.submit(Put(service.new_request_id(), b"late", b"1"), outcome)
        await cluster.until(lambda: machine.get(b"late") is not None)
        network.release()
        assert (await outcome).success
