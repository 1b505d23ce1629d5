"""Leadership transfers fail no writes and need no election timeout.

Time is virtual, so sleeps only order events.
"""

import asyncio
from collections.abc import Sequence

import pytest

from kvorum.errors import Conflict, Rejected
from kvorum.node.restrictions import Cause
from kvorum.raft.messages import Message, TimeoutNow
from kvorum.raft.types import NodeId
from tests.integration.node.clients import assert_same_state
from tests.support.node.node_cluster import cluster_of
from tests.support.virtual_time import in_virtual_time


@pytest.mark.parametrize("through", ["leader", "target", "third"])
@in_virtual_time
async def test_leadership_moves_to_the_target_and_no_write_fails(through: str) -> None:
    async with cluster_of(3) as cluster:
        leader, target, third = await cluster.roles()
        asked = {"leader": leader, "target": target, "third": third}[through]
        writes = []
        longest_s = 0.0

        async def write(node: NodeId, number: int) -> None:
            nonlocal longest_s
            start_s = asyncio.get_running_loop().time()
            outcome = await cluster[node].service.put(f"{node}{number}", b"k", b"1")
            assert outcome.success
            longest_s = max(longest_s, asyncio.get_running_loop().time() - start_s)

        async def move() -> None:
            await cluster[asked].service.transfer_leadership(target)

        async with asyncio.TaskGroup() as tasks:
            for number in range(60):
                if number == 20:
                    writes += [tasks.create_task(move())]
                writes += [tasks.create_task(write(node, number)) for node in cluster.ids]
                await asyncio.sleep(0.001)
        assert await cluster.leader() == target
        election_timeout_s = cluster.options.election_ticks_min * cluster.options.tick_s
        assert longest_s < election_timeout_s / 2
        await assert_same_state(cluster)


@pytest.mark.parametrize("seed", range(8))
@in_virtual_time
async def test_a_leader_isolated_during_a_transfer_reports_its_staleness(seed: int) -> None:
    async with cluster_of(3, seed=seed) as cluster:
        old = await cluster.leader()
        others, loop = cluster.others(old), asyncio.get_running_loop()
        await asyncio.sleep(0.3 + seed * 0.0037)

        def cut_off_after_the_handover(messages: Sequence[Message]) -> None:
            if any(isinstance(message, TimeoutNow) for message in messages):
                loop.call_later(0.002, cluster.isolate, old)

        cluster.network.note = cut_off_after_the_handover
        moving = asyncio.create_task(cluster[old].service.transfer_leadership(others[0]))
        commit = cluster[old].core.state.log.commit
        await cluster.until(lambda: cluster[others[0]].core.state.log.commit > commit)
        newer_s = loop.time()
        while loop.time() < newer_s + 0.5:
            behind_ms = cluster[old].service.staleness().behind_ms
            assert behind_ms is None or behind_ms >= round((loop.time() - newer_s) * 1000) - 1
            await asyncio.sleep(0.0005)
        with pytest.raises((Conflict, Rejected)):
            await moving


@in_virtual_time
async def test_of_two_transfers_at_once_only_one_succeeds() -> None:
    """The leader rejects the second request, whose caller sees a different node take over."""
    async with cluster_of(3) as cluster:
        targets = cluster.others(await cluster.leader())
        await cluster.level()
        moves = [cluster[target].service.transfer_leadership(target) for target in targets]
        ends = dict(zip(targets, await asyncio.gather(*moves, return_exceptions=True), strict=True))
        leader = await cluster.leader()
        [refused] = [target for target in targets if target != leader]
        assert not isinstance(ends[leader], Exception)
        assert isinstance(ends[refused], Rejected)
        assert f"{leader} became the leader, not {refused}" in str(ends[refused])


@in_virtual_time
async def test_a_target_that_failed_to_take_over_is_not_chosen_again() -> None:
    async with cluster_of(3) as cluster:
        leader, *_ = await cluster.settled()
        unfit = cluster[leader].core.membership.peers_of(leader)[0]
        cluster[unfit].member.restrictions.add(Cause.UNVERIFIED, "it is not well")
        start_s = asyncio.get_running_loop().time()
        with pytest.raises(Rejected, match="transfer failed"):
            await cluster[leader].service.transfer_leadership(None)
        waited_s = asyncio.get_running_loop().time() - start_s
        assert waited_s < 1.1 * cluster[leader].member.options.election_timeout_s_max
        await cluster[leader].service.transfer_leadership(None)
        await cluster.until(lambda: not cluster[leader].leadership.is_leader)


@in_virtual_time
async def test_a_stopping_leader_tries_another_target_if_the_first_is_restricted() -> None:
    async with cluster_of(3) as cluster:
        leader, *_ = await cluster.settled()
        unfit, fit = cluster[leader].core.membership.peers_of(leader)
        cluster[unfit].member.restrictions.add(Cause.UNVERIFIED, "it is not well")
        await cluster[leader].member.hand_over()
        assert cluster[leader].leadership.leader == fit


@in_virtual_time
async def test_a_stopping_leader_gives_up_the_transfer_if_no_follower_is_healthy() -> None:
    async with cluster_of(3) as cluster:
        leader, *_ = await cluster.settled()
        for unfit in cluster.others(leader):
            cluster[unfit].member.restrictions.add(Cause.UNVERIFIED, "it is not well")
        start_s = asyncio.get_running_loop().time()
        await cluster[leader].member.hand_over()
        assert cluster[leader].leadership.is_leader
        timeout_s = cluster.options.election_timeout_s_max
        assert asyncio.get_running_loop().time() - start_s < 2.2 * timeout_s


@in_virtual_time
async def test_a_transfer_to_an_unknown_member_or_the_leader_is_rejected() -> None:
    async with cluster_of(3) as cluster:
        leader = await cluster.leader()
        service = cluster[leader].service
        with pytest.raises(Conflict):
            await service.transfer_leadership(leader)
        with pytest.raises(Conflict):
            await service.transfer_leadership(NodeId("nobody"))
        assert await cluster.leader() == leader


@in_virtual_time
async def test_a_transfer_to_an_unreachable_target_fails_no_write() -> None:
    async with cluster_of(3) as cluster:
        leader, target, other = await cluster.settled()
        cluster.isolate(target)
        moving = asyncio.ensure_future(cluster[leader].service.transfer_leadership(target))
        await asyncio.sleep(0.001)
        outcome = await cluster[other].service.put("w", b"k", b"1")
        assert outcome.success
        with pytest.raises((Rejected, Conflict)):
            await moving
        assert cluster.agreed_leader([leader, other]) == leader
