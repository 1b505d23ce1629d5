"""A node that has lost its data directory does not come back as a voter (§3.8).

Time is virtual, so sleeps only order events.
"""

import asyncio

import pytest

from kvorum.errors import Conflict
from kvorum.raft.membership import Promote, address_of
from kvorum.raft.messages import Message, Propose
from tests.integration.node.clients import write
from tests.support.node.node_cluster import NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

NEW = "n9"


def _from_newcomer(message: Message) -> bool:
    """Match the new member's proposals, which include its introduction."""
    return isinstance(message, Propose) and address_of(message.sender) == NEW


async def _is_caught_up(cluster: NodeCluster) -> None:
    await cluster.level()
    await asyncio.sleep(1)


@in_virtual_time
async def test_a_learner_is_not_promoted_before_it_has_introduced_itself() -> None:
    """Otherwise an empty directory could be given a voter's ID."""
    async with cluster_of(3) as cluster:
        leader = await cluster.leader()
        cluster.network.hold(_from_newcomer)
        learner = await cluster.add_learner(leader, NEW)
        await cluster.start(learner)
        await _is_caught_up(cluster)
        with pytest.raises(Conflict, match="has not registered its data directory yet"):
            await cluster[leader].service.change_members(Promote(learner))
        cluster.network.release()
        await cluster.until(lambda: learner in cluster[leader].machine.members)
        await cluster[leader].service.change_members(Promote(learner))
        await write(cluster, learner, b"k", b"1", "w")


@in_virtual_time
async def test_a_replacement_is_no_voter_and_not_ready_before_its_introduction() -> None:
    async with cluster_of(3) as cluster:
        leader, lost, other = await cluster.settled()
        cluster.crash(lost)
        await asyncio.sleep(1)
        cluster[leader].member.driver.membership_changes.replace_lost_member(lost)
        await cluster.until(lambda: lost not in cluster[leader].core.membership.members)
        replacement = cluster[leader].core.membership.at_address(lost)
        assert replacement is not None
        cluster.network.hold(lambda m: isinstance(m, Propose) and m.sender == replacement)
        await cluster.start(replacement)
        await _is_caught_up(cluster)
        assert replacement in cluster[leader].core.membership.learners_to_promote
        assert not cluster[replacement].service.is_ready()[0]
        cluster.network.release()
        await cluster.until(lambda: cluster[replacement].service.is_ready()[0])
        membership = cluster[leader].core.membership
        assert (replacement in membership.voters, membership.is_joint) == (True, False)
        cluster.crash(other)
        await write(cluster, replacement, b"k", b"1", "w")
