"""The staleness that a follower reports, when its leader's messages say little about it."""

import asyncio

from kvorum.raft.messages import Message
from tests.integration.node.default_timing import default_cluster, now_s
from tests.support.node.node_cluster import RunningNode
from tests.support.virtual_time import in_virtual_time

ERROR_S_MAX = 2 * 0.7


def age_s(node: RunningNode) -> float:
    return node.leadership.freshness.age_s(node.core.state.log)


@in_virtual_time
async def test_a_leader_with_extended_timeouts_does_not_keep_its_follower_fresh() -> None:
    async with default_cluster(5) as cluster:
        leader = cluster[await cluster.leader()]
        friend, *others = cluster.others(leader.id)

        def is_late(message: Message) -> bool:
            return message.to == leader.id and message.sender in others

        await leader.service.put("old", b"key", b"1")
        for delay_s in 0.4, 0.55, 1.0, 1.8, 3.0:
            cluster.network.hold(is_late)
            await asyncio.sleep(delay_s)
            cluster.network.release()
            await asyncio.sleep(0.4)
        cluster.isolate(leader.id, friend)
        await cluster[await cluster.leader(others)].service.put("new", b"key", b"2")
        acknowledged_s = now_s()
        await asyncio.sleep(2 * ERROR_S_MAX)
        assert leader.leadership.is_leader, "it has extended its timeouts"
        assert age_s(cluster[friend]) >= now_s() - acknowledged_s - ERROR_S_MAX


@in_virtual_time
async def test_a_delay_that_grows_without_a_silence_is_reported() -> None:
    async with default_cluster(3) as cluster:
        leader = await cluster.leader()
        follower, network = cluster[cluster.others(leader)[0]], cluster.network
        await cluster.until(lambda: age_s(follower) is not None)
        await asyncio.sleep(1)
        network.hold(lambda message: message.to == follower.id)
        for _ in range(50):  # The link delivers one message for every three heartbeats.
            await asyncio.sleep(0.3)
            network.release(lambda message, first=network.held[0]: message is first)
        assert age_s(follower) >= 10 - ERROR_S_MAX


@in_virtual_time
async def test_a_healthy_follower_is_at_most_a_heartbeat_behind() -> None:
    async with default_cluster(5) as cluster:
        follower = cluster[cluster.others(await cluster.leader())[0]]
        await asyncio.sleep(1)
        for _ in range(200):
            await asyncio.sleep(0.03)
            assert age_s(follower) < 0.15
