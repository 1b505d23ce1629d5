"""Members are added and removed under client load.

Time is virtual, so sleeps only order events.
"""

import asyncio

import pytest

from kvorum.errors import Conflict, NoLeader, Rejected
from kvorum.raft.membership import AddLearner, Promote, Remove
from kvorum.raft.reconfiguration import PROMOTE_LAG_MAX
from kvorum.raft.types import NodeId
from tests.integration.node.clients import assert_same_state, value, write
from tests.support.node.node_cluster import NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time


async def add(cluster: NodeCluster, asked: NodeId, address: str) -> NodeId:
    """Add and start a learner, and return its ID."""
    node = await cluster.add_learner(asked, address)
    await cluster.start(node)
    return node


async def promote(cluster: NodeCluster, asked: NodeId, node: NodeId) -> None:
    """Promote the learner, retrying until it has caught up."""
    async with asyncio.timeout(10):
        while True:
            try:
                await cluster[asked].service.change_members(Promote(node))
            except Conflict:
                await asyncio.sleep(0.05)
            else:
                return


@pytest.mark.parametrize("size", [1, 3])
@in_virtual_time
async def test_a_learner_is_added_through_any_node_catches_up_and_votes(size: int) -> None:
    async with cluster_of(size) as cluster:
        await cluster.leader()
        for number in range(30):
            await write(cluster, cluster.ids[0], b"k", b"%d" % number, f"w{number}")
        new = await add(cluster, cluster.ids[-1], "n9")
        await promote(cluster, cluster.ids[-1], new)
        view = cluster[new].service.members()
        assert {m.role for m in view.members} == {"voter"}
        assert len(view.members) == size + 1
        await assert_same_state(cluster)


@in_virtual_time
async def test_distant_nodes_have_caught_up_with_a_busy_leader() -> None:
    """Every acknowledgement arrives more than a hundred entries late."""
    async with cluster_of(3) as cluster:
        leader = await cluster.leader()
        learner = await add(cluster, leader, "n9")
        service, log = cluster[leader].service, cluster[leader].core.state.log
        await cluster.until(lambda: not any(member.lag for member in service.members().members))
        cluster.network.configure(delay_s=(0.03, 0.03))
        writes, behind, lags = [], 0, set[int | None]()
        for number in range(500):
            writes.append(service.put(f"w{number}", b"k", b"1"))
            await asyncio.sleep(0.0005)
            members = service.members().members
            behind = log.last_index - min(member.match_index or 0 for member in members)
            lags |= {member.lag for member in members}
        assert (behind > PROMOTE_LAG_MAX, lags) == (True, {0})
        change = asyncio.ensure_future(service.change_members(Promote(learner)))
        while not change.done():
            writes.append(service.put(f"w{len(writes)}", b"k", b"1"))
            await asyncio.sleep(0.0005)
        assert {member.role for member in change.result().members} == {"voter"}
        await asyncio.gather(*writes)


@in_virtual_time
async def test_every_member_is_replaced_while_a_client_writes() -> None:
    async with cluster_of(3) as cluster:
        await cluster.leader()
        for written, old in enumerate(cluster.ids):
            asked = next(node for node in cluster.running if node != old)
            new = await add(cluster, asked, f"new-{old}")
            await promote(cluster, asked, new)
            await write(cluster, asked, b"count", b"%d" % written, f"w{written}")
            asked = next(node for node in cluster.running if node != old)
            await cluster[asked].service.change_members(Remove(old))
            cluster.crash(old)
        await cluster.leader()
        survivor = next(iter(cluster.running))
        assert await value(cluster, survivor, b"count") == b"2"
        assert all("#" in node for node in cluster.running)
        await assert_same_state(cluster)


@in_virtual_time
async def test_a_leader_removes_itself_and_stops_campaigning() -> None:
    async with cluster_of(3) as cluster:
        leader, *others = await cluster.settled()
        await cluster[leader].service.change_members(Remove(leader))
        await cluster.until(lambda: cluster.agreed_leader(others))
        await cluster.until(lambda: cluster[leader].member.restrictions.reason)
        ready, why = cluster[leader].service.is_ready()
        assert not ready
        assert "removed from the cluster" in why
        with pytest.raises(Rejected, match="removed"):
            await cluster[leader].service.put("late", b"k", b"1")
        before = cluster[others[0]].core.state.term
        await asyncio.sleep(5)
        assert cluster[others[0]].core.state.term == before, "it does not campaign"
        await write(cluster, others[0], b"k", b"2", "w")


@in_virtual_time
async def test_a_node_removed_while_down_does_not_disrupt_the_cluster() -> None:
    async with cluster_of(3) as cluster:
        leader, gone, other = await cluster.roles()
        cluster.crash(gone)
        await cluster[other].service.change_members(Remove(gone))
        term = cluster[leader].core.state.term
        await cluster.start(gone)
        await asyncio.sleep(5)
        assert cluster[leader].core.state.term == term
        assert cluster.agreed_leader([leader, other]) == leader


@in_virtual_time
async def test_invalid_changes_are_rejected_with_a_reason() -> None:
    async with cluster_of(3) as cluster:
        leader, one, two = await cluster.roles()
        for node in (leader, one):
            service = cluster[node].service
            with pytest.raises(Conflict, match="address"):
                await service.change_members(AddLearner(two))
            with pytest.raises(Conflict, match="not a member"):
                await service.change_members(Remove(NodeId("nobody")))
            with pytest.raises(Conflict, match="already a voter"):
                await service.change_members(Promote(two))
        for node in (one, two):
            await cluster[leader].service.change_members(Remove(node))
            cluster.crash(node)
        with pytest.raises(Conflict, match="last voter"):
            await cluster[leader].service.change_members(Remove(leader))


@in_virtual_time
async def test_without_a_leader_nothing_changes() -> None:
    async with cluster_of(3) as cluster:
        leader, one, two = await cluster.roles()
        cluster.crash(leader, one)
        await cluster.until(lambda: cluster[two].leadership.leader is None)
        with pytest.raises(NoLeader):
            await cluster[two].service.change_members(Remove(one))


@in_virtual_time
async def test_a_lost_membership_change_is_not_reported_as_applied() -> None:
    """A snapshot replaced the entry, so the node cannot know the outcome of the change."""
    async with cluster_of(3, snapshot_entries=5, snapshot_keep_entries=0) as cluster:
        old, *others = await cluster.settled()
        cluster.isolate(old)
        asked = asyncio.ensure_future(cluster[old].service.change_members(AddLearner("n9")))
        await cluster.until(lambda: cluster.agreed_leader(others))
        new = await cluster.leader(others)
        await asyncio.sleep(1)  # Until the absent node no longer pins the log.
        for number in range(40):
            await write(cluster, new, b"k", b"1", f"w{number}")
        assert cluster[new].core.state.log.base.index > cluster[old].core.state.log.last_index
        cluster.network.heal()
        view = await asked
        assert "n9" in [member.address for member in view.members], "it was asked for again"


@in_virtual_time
async def test_a_new_voter_is_promoted_after_the_node_that_added_it_has_exited() -> None:
    async with cluster_of(3) as cluster:
        leader = await cluster.leader()
        view = await cluster[leader].service.change_members(AddLearner("n9", promote=True))
        new = NodeId(view.members[-1].member)
        cluster.crash(leader)
        await cluster.start(new)
        await cluster.until(lambda: new in cluster[new].core.membership.voters)
