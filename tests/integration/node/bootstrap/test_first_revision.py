"""With the etcd API enabled, the first write creates revision 2, whichever API it uses."""

import asyncio

from kvorum.etcd.pb import etcd_pb2 as pb
from tests.integration.etcd.secured_node import SecuredNode
from tests.integration.node.clients import assert_same_state, write
from tests.support.node.node_cluster import cluster_of
from tests.support.virtual_time import in_virtual_time


@in_virtual_time
async def test_a_ready_node_has_a_revision() -> None:
    async with cluster_of(3, begins_at_one=True) as cluster:
        nodes = cluster.running.values()
        await cluster.until(lambda: any(node.service.is_ready()[0] for node in nodes))
        found = {node.machine.revision for node in nodes if node.service.is_ready()[0]}
        assert found == {1}
        one, two, _ = cluster.ids
        writes = write(cluster, one, b"a", b"1", "w1"), write(cluster, two, b"b", b"1", "w2")
        assert sorted(done.revision for done in await asyncio.gather(*writes)) == [2, 3]
        await cluster.level()
        await assert_same_state(cluster)


@in_virtual_time
async def test_a_call_before_the_node_is_ready_gets_revision_1() -> None:
    async with cluster_of(3, begins_at_one=True) as cluster:
        one, _, absent = cluster.ids
        cluster.crash(absent)
        node = SecuredNode(cluster[one].member.auth)
        response = await node.ask("Range", "stranger", pb.RangeRequest(key=b"k"))
        assert response.header.revision == 1


@in_virtual_time
async def test_without_etcd_the_first_write_makes_revision_1() -> None:
    async with cluster_of(1) as cluster:
        leader = await cluster.leader()
        await asyncio.sleep(10)
        assert (await write(cluster, leader, b"a", b"1", "w1")).revision == 1
