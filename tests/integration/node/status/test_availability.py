"""A node turns clients away only while it cannot serve and another node can. Time is virtual."""

import asyncio

import pytest

from kvorum.node.restrictions import Cause
from kvorum.node.status.readiness import Serving
from kvorum.raft.membership import Remove
from kvorum.raft.types import NodeId
from tests.integration.node.clients import write
from tests.support.node.node_cluster import NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

LONG_S = 3.0
"""Longer than the request timeout, and than a node waits for a leader."""


def state(cluster: NodeCluster, node: NodeId) -> Serving:
    return cluster[node].member.status.availability.state


async def all_serve(cluster: NodeCluster) -> None:
    await cluster.until(lambda: {state(cluster, node) for node in cluster.running} == {Serving.YES})


def changes_of(cluster: NodeCluster, *nodes: NodeId) -> list[Serving]:
    changes: list[Serving] = []
    for node in nodes:
        cluster[node].member.status.availability.when_changed(changes.append)
    return changes


@pytest.mark.parametrize("snapshot_entries", [100_000, 10], ids=["log", "snapshot"])
@pytest.mark.parametrize("cause", ["restart", "partition", "join", "slow link"])
@in_virtual_time
async def test_a_follower_does_not_serve_while_it_catches_up(
    cause: str, snapshot_entries: int
) -> None:
    async with cluster_of(3, snapshot_entries=snapshot_entries, snapshot_keep_entries=1) as cluster:
        leader = await cluster.leader()
        await all_serve(cluster)
        node = cluster.others(leader)[0]
        if cause == "restart":
            cluster.crash(node)
        elif cause == "partition":
            cluster.isolate(node)
        elif cause == "join":
            node = await cluster.add_learner(leader)
        cluster.network.hold_data(node)
        for number in range(30):
            await write(cluster, leader, b"k", b"1", f"w{number}")
        await asyncio.sleep(LONG_S)
        cluster.network.heal()
        if node not in cluster.running:
            await cluster.start(node)
        await cluster.until(lambda: state(cluster, node) is not Serving.YES, timeout_s=0.1)
        changes = changes_of(cluster, *cluster.running)
        await asyncio.sleep(LONG_S)
        assert not changes
        assert not cluster[node].service.is_ready()[0]
        cluster.network.drop_held()  # Delivering them now would reorder the link.
        await all_serve(cluster)
        assert cluster[node].machine.revision == cluster[leader].machine.revision


@in_virtual_time
async def test_clients_stay_while_the_cluster_has_no_leader_and_when_it_elects_one() -> None:
    async with cluster_of(3) as cluster:
        await all_serve(cluster)
        changes = changes_of(cluster, *cluster.ids)
        cluster.network.configure(loss=1.0)
        await asyncio.sleep(LONG_S)
        cluster.network.configure(loss=0.0)
        await write(cluster, await cluster.leader(), b"k", b"1", "w")
        await asyncio.sleep(LONG_S)
        assert not changes


@in_virtual_time
async def test_without_a_leader_a_restarted_member_serves_but_an_outsider_does_not() -> None:
    async with cluster_of(3) as cluster:
        await all_serve(cluster)
        cluster.crash(*cluster.ids)
        member, outsider = cluster.ids[0], NodeId("n4")
        await cluster.start(member)
        await cluster.start(outsider)
        await asyncio.sleep(LONG_S)
        assert (state(cluster, member), state(cluster, outsider)) == (Serving.YES, Serving.STARTING)


@in_virtual_time
async def test_a_follower_that_cannot_reach_its_leader_does_not_serve() -> None:
    async with cluster_of(3) as cluster:
        leader = await cluster.leader()
        await all_serve(cluster)
        node = cluster.others(leader)[0]
        cluster.network.cut([node], [leader])
        await cluster.until(lambda: state(cluster, node) is Serving.UNREACHABLE_LEADER)
        cluster.network.heal()
        await all_serve(cluster)


@in_virtual_time
async def test_slow_disks_on_all_nodes_turn_no_client_away() -> None:
    async with cluster_of(
        3, request_timeout_s=5.0, election_ticks_min=500, election_ticks_max=600
    ) as cluster:
        leader = await cluster.leader()
        await all_serve(cluster)
        changes = changes_of(cluster, *cluster.ids)
        for disk in cluster.disks.values():
            disk.sync_s = (1.5, 2.0)
        for number in range(10):
            await write(cluster, leader, b"k", b"1", f"w{number}")
        assert not changes


@in_virtual_time
async def test_a_quarantined_or_removed_node_does_not_serve() -> None:
    async with cluster_of(3) as cluster:
        leader = await cluster.leader()
        await all_serve(cluster)
        removed, diverged = cluster.others(leader)
        cluster[diverged].member.restrictions.add(Cause.UNVERIFIED, "its state differs")
        assert state(cluster, diverged) is Serving.RESTRICTED
        cluster[diverged].member.restrictions.clear(Cause.UNVERIFIED)
        await all_serve(cluster)
        await cluster[leader].service.change_members(Remove(removed))
        await cluster.until(lambda: state(cluster, removed) is Serving.RESTRICTED)
