"""A member that has never started has no instances, unlike one that is down."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from kvorum.schemas.instances import Rollout
from tests.integration.node.mirrors.shop import Shop
from tests.support.node.instances import instance_at
from tests.support.node.node_cluster import DEFAULT_TIMING, cluster_of
from tests.support.virtual_time import in_virtual_time


@asynccontextmanager
async def three_of_five() -> AsyncIterator[Shop]:
    async with cluster_of(5, started=3, request_timeout_s=5.0, **DEFAULT_TIMING) as cluster:
        shop = Shop(cluster, [node for node in await cluster.settled() if node in cluster.running])
        await shop.put("s/rate", b"5")
        await cluster.level()
        yield shop


@in_virtual_time
async def test_a_member_is_silent_only_once_it_has_joined():
    async with three_of_five() as shop, instance_at(shop.holder):
        assert (await shop.mirrors()).silent_members == []

        cluster, late = shop.cluster, shop.cluster.ids[3]
        await cluster.start(late)
        async with instance_at(cluster[late].service):
            assert sum((await shop.mirrors()).groups[0].counts.values()) == 2
            await cluster.until(lambda: late in cluster[shop.writer_id].core.joined_voters())
            cluster.isolate(late)
            assert len((await shop.mirrors()).silent_members) == 1


@in_virtual_time
async def test_a_release_that_ends_after_its_check_fails_the_write():
    async with three_of_five() as shop, instance_at(shop.holder) as instance:
        outcome = await shop.start_put("s/rate", b"6", "wait")
        instance.close()
        followers = outcome.check.followers
        while (found := await shop.mirrors(outcome.revision, 5, followers=followers)).is_waiting:
            pass
        assert found.rollout is Rollout.INCOMPLETE
