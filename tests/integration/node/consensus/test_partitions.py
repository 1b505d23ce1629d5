"""What clients see when nodes are partitioned, isolated, slow or down."""

import asyncio
from asyncio import Future

import pytest

from kvorum.errors import NoLeader, OutcomeUnknown
from kvorum.node.types import ReadResult
from kvorum.raft.messages import AppendEntries, Propose, ReadIndexResponse
from kvorum.raft.types import NodeId
from tests.integration.node.clients import assert_same_state, value, write
from tests.support.node.node_cluster import NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time


@in_virtual_time
async def test_an_isolated_leader_rejects_reads() -> None:
    async with cluster_of(3) as cluster:
        old = await cluster.leader()
        await cluster[old].service.put("first", b"k", b"1")
        rest = cluster.others(old)
        cluster.isolate(old)
        early = cluster[old].service.get("early", b"k")
        new = await cluster.leader(rest)
        await cluster[new].service.put("second", b"k", b"2")
        late = _submitted(cluster, old)
        for read in (early, late):
            with pytest.raises(NoLeader):
                await read
        cluster.network.heal()
        assert await value(cluster, old, b"k") == b"2"


@in_virtual_time
async def test_a_node_with_a_one_way_link_from_its_leader_is_not_ready() -> None:
    async with cluster_of(3) as cluster:
        leader, follower, other = await cluster.settled()
        await cluster.until(lambda: all(cluster[n].service.is_ready()[0] for n in cluster.ids))
        service, loop = cluster[follower].service, asyncio.get_running_loop()
        cluster.network.cut([follower], [leader])
        cut_s = loop.time()
        await cluster.until(lambda: not service.is_ready()[0])
        assert loop.time() - cut_s >= cluster.options.leaderless_grace_s, "it may connect again"
        why = f"the leader ({leader}) cannot be reached: see this node's log"
        assert service.is_ready() == (False, why)
        assert cluster[leader].service.is_ready()[0]
        assert cluster[other].service.is_ready()[0]
        cluster.network.heal()
        assert service.is_ready()[0]


@in_virtual_time
async def test_a_node_is_never_ready_before_it_has_reached_its_leader() -> None:
    """Otherwise a rolling upgrade would proceed to the next node."""
    async with cluster_of(3) as cluster:
        leader, follower, _ = await cluster.settled()
        cluster.network.moved[leader] = "elsewhere"  # It can still call, but not be called.
        await cluster.restart(follower)
        service, loop = cluster[follower].service, asyncio.get_running_loop()
        until_s = loop.time() + 2 * cluster.options.leaderless_grace_s
        while loop.time() < until_s:
            assert not service.is_ready()[0]
            await asyncio.sleep(0.001)
        assert "cannot be reached" in service.is_ready()[1]
        cluster.network.moved.clear()
        await cluster.until(lambda: service.is_ready()[0])


def _submitted(cluster: NodeCluster, node: NodeId) -> Future[ReadResult]:
    """Submit a read, turning an immediate NoLeader into a failed future."""
    try:
        return cluster[node].service.get("late", b"k")
    except NoLeader as error:
        refused: Future[ReadResult] = asyncio.get_running_loop().create_future()
        refused.set_exception(error)
        return refused


@in_virtual_time
async def test_an_isolated_leader_reports_its_staleness_after_the_others_restart() -> None:
    """Restarted nodes elect a new leader at once, without waiting for an election timeout."""
    async with cluster_of(3) as cluster:
        old, loop = await cluster.leader(), asyncio.get_running_loop()
        await cluster.level()
        rest = cluster.others(old)
        cluster.isolate(old)
        cluster.crash(*rest)
        for node in rest:
            await cluster.start(node)
        new = await cluster.leader(rest)
        await cluster[new].service.put("newer", b"k", b"2")
        newer_s = loop.time()
        assert cluster[old].leadership.is_leader, "it has not noticed yet"
        while cluster[old].leadership.is_leader:
            behind_ms = cluster[old].service.staleness().behind_ms
            assert behind_ms is not None
            assert behind_ms >= round((loop.time() - newer_s) * 1000) - 1
            await asyncio.sleep(0.001)


@in_virtual_time
async def test_an_isolated_leader_acknowledges_nothing() -> None:
    async with cluster_of(3) as cluster:
        old, *rest = await cluster.roles()
        cluster.isolate(old)
        lost = cluster[old].service.put("lost", b"k", b"1")
        with pytest.raises(OutcomeUnknown):
            await lost
        new = await cluster.leader(rest)
        assert await value(cluster, new, b"k") is None
        cluster.network.heal()
        await cluster.leader()
        await write(cluster, new, b"other", b"1", "other")
        await cluster.level()
        assert cluster[old].machine.get(b"k") is None


@in_virtual_time
async def test_an_isolated_leaders_clients_get_their_writes_done_afterwards() -> None:
    """The new leader overwrites each entry, which is then proposed again."""
    async with cluster_of(3, request_timeout_s=30.0) as cluster:
        old, *rest = await cluster.settled()
        cluster.isolate(old)
        writes = []
        for number in range(4):
            writes.append(cluster[old].service.put(f"r{number}", b"k", b"1"))
            await asyncio.sleep(0.005)
        await cluster.leader(rest)
        cluster.network.heal()
        async with asyncio.timeout(2):
            outcomes = await asyncio.gather(*writes)
        assert all(outcome.success for outcome in outcomes)


@in_virtual_time
async def test_a_forwarded_write_that_died_with_its_leader_is_soon_proposed_again() -> None:
    """Its index is after the new leader's no-op, and an idle cluster never overwrites it."""
    async with cluster_of(3, request_timeout_s=30.0) as cluster:
        leader, follower, *_ = await cluster.settled()
        cluster.network.hold_data()
        own = cluster[leader].service.put("own", b"k", b"1")
        await cluster.until(lambda: cluster.network.held)
        forwarded = cluster[follower].service.put("forwarded", b"k", b"2")
        await cluster.until(lambda: cluster[follower].proposals._placed)
        cluster.crash(leader)
        assert isinstance(own.exception(), OutcomeUnknown)
        cluster.network.drop_held()
        async with asyncio.timeout(2):
            assert (await forwarded).success


@in_virtual_time
async def test_a_lost_forwarded_write_is_soon_proposed_again() -> None:
    """A broken connection loses its messages even though the leader stays the same."""
    async with cluster_of(3, request_timeout_s=30.0) as cluster:
        _, follower, *_ = await cluster.roles()
        cluster.network.hold(lambda message: isinstance(message, Propose))
        written = cluster[follower].service.put("a", b"k", b"1")
        await cluster.until(lambda: cluster.network.held)
        cluster.network.drop_held()
        async with asyncio.timeout(2):
            assert (await written).success


@in_virtual_time
async def test_reads_and_writes_work_on_a_network_slower_than_the_heartbeat() -> None:
    """Every response takes longer than the retry interval."""
    async with cluster_of(3) as cluster:
        cluster.network.configure(delay_s=(0.014, 0.016))
        _, follower, *_ = await cluster.roles()
        assert (await cluster[follower].service.put("a", b"k", b"1")).success
        result = await cluster[follower].service.get("r", b"k")
        assert result.record is not None


@in_virtual_time
async def test_without_a_quorum_requests_fail_fast_and_no_data_is_lost() -> None:
    async with cluster_of(5) as cluster:
        leader = await cluster.leader()
        await cluster[leader].service.put("before", b"k", b"1")
        cluster.crash(*cluster.others(leader)[:3])
        rest = list(cluster.running)
        await cluster.until(lambda: all(cluster[n].leadership.is_leaderless() for n in rest), 1.5)
        for node in rest:
            with pytest.raises(NoLeader):
                _ = cluster[node].service.put("refused", b"refused", b"1")
            with pytest.raises(NoLeader):
                _ = cluster[node].service.get("r", b"k")
        await cluster.start(cluster.others(*rest)[0])
        await cluster.leader()
        assert await value(cluster, leader, b"k") == b"1"
        assert await value(cluster, leader, b"refused") is None


@in_virtual_time
async def test_everyone_forgets_the_same_outcomes() -> None:
    async with cluster_of(3, outcomes_count_max=40, outcomes_age_s_max=2) as cluster:
        first = await cluster.leader()
        await cluster.restart(first)
        for number in range(150):
            node = cluster.ids[number % 3]
            await write(cluster, node, b"k", b"1", f"r{number}")
            if number % 50 == 25:
                leader = await cluster.leader()
                await cluster.restart(leader)
            await asyncio.sleep(0.02)
        await cluster.leader()
        await assert_same_state(cluster)
        machine = cluster[first].machine
        assert 0 < machine.outcome_count < 150, "those of the last two seconds"
        assert machine.outcome("r0") is None
        assert machine.outcome("r149") is not None


@in_virtual_time
async def test_a_read_index_from_before_a_restart_does_not_serve_a_later_read() -> None:
    """A follower requests a read index, restarts and retries. The first response is late."""
    async with cluster_of(3) as cluster:
        leader, follower, _ = await cluster.settled()
        cluster.network.hold(lambda message: isinstance(message, ReadIndexResponse))
        asked = cluster[follower].service.get("first", b"k")
        await cluster.until(lambda: len(cluster.network.held) == 1)
        cluster.crash(follower)
        assert isinstance(asked.exception(), NoLeader)
        index = cluster[leader].core.state.log.last_index + 1
        cluster.network.hold(
            lambda message: (
                isinstance(message, ReadIndexResponse)
                or (isinstance(message, AppendEntries) and message.commit >= index)
            )
        )
        await cluster.start(follower)
        assert (await write(cluster, leader, b"k", b"1", "w")).success
        read = cluster[follower].service.get("second", b"k")
        await cluster.until(lambda: cluster[follower].reads._ticket is not None)
        cluster.network.release(lambda message: isinstance(message, ReadIndexResponse))
        await asyncio.wait([read], timeout=0.02)
        cluster.network.release()
        record = (await read).record
        assert record is not None, "the write had been acknowledged before the read began"
