"""A cluster gets one random UID, and is not ready before that."""

from kvorum.mvcc.format_level import CLUSTER_UID_LEVEL, NEWEST_LEVEL
from kvorum.node.bootstrap.new_cluster import NO_TAG
from kvorum.storage.layout import bootstrap_cluster_id
from tests.support.node.node_cluster import NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

CLUSTER = bootstrap_cluster_id(("n1", "n2", "n3")).encode()


def tags(cluster: NodeCluster) -> set[bytes]:
    return {node.member.service.cluster_uid.tag() for node in cluster.running.values()}


async def tag_when_ready(cluster: NodeCluster) -> bytes:
    services = [node.member.service for node in cluster.running.values()]
    await cluster.until(lambda: all(service.is_ready()[0] for service in services))
    await cluster.until(lambda: NO_TAG not in tags(cluster))
    (tag,) = tags(cluster)
    return tag


@in_virtual_time
async def test_the_uid_survives_restarts_and_differs_from_the_next_clusters() -> None:
    async with cluster_of(3) as cluster:
        assert tags(cluster) == {NO_TAG}
        first = await tag_when_ready(cluster)
        await cluster.restart()
        assert await tag_when_ready(cluster) == first
    async with cluster_of(3, seed=1) as cluster:
        second = await tag_when_ready(cluster)
    assert first.startswith(CLUSTER + b":")
    assert second.startswith(CLUSTER + b":")
    assert first != second


@in_virtual_time
async def test_an_initial_uid_is_recorded() -> None:
    async with cluster_of(3, initial_cluster_uid="given") as cluster:
        assert await tag_when_ready(cluster) == CLUSTER + b":given"
        await cluster.until(lambda: cluster[cluster.ids[0]].machine.cluster_uid == "given")


@in_virtual_time
async def test_old_data_gets_a_uid() -> None:
    async with cluster_of(3, level_max=CLUSTER_UID_LEVEL - 1) as cluster:
        await cluster[await cluster.leader()].service.put("put", b"k", b"1")
        assert await tag_when_ready(cluster) == CLUSTER
        await cluster.restart(level_max=NEWEST_LEVEL)
        await cluster.until(lambda: all(tag.startswith(CLUSTER + b":") for tag in tags(cluster)))
        assert len(tags(cluster)) == 1
