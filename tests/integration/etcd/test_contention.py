"""Many concurrent transactions on one key that the front end evaluates before proposing."""

import asyncio

from kvorum.etcd.pb import etcd_pb2 as pb
from tests.support.etcd.fake_calls import ask
from tests.support.etcd.node_services import node_services
from tests.support.node.node_cluster import cluster_of
from tests.support.virtual_time import in_virtual_time

CLIENTS = 150


@in_virtual_time
async def test_concurrent_emulated_transactions_all_succeed() -> None:
    """Only one concurrent attempt can succeed, so the others must be retried."""
    put = "/etcdserverpb.KV/Put"
    async with cluster_of(3) as cluster:
        await cluster.leader()
        services = [node_services(cluster[member].service) for member in cluster.ids]
        first = pb.PutRequest(key=b"a", value=b"kept")
        before = await ask(services[0], put, first, pb.PutResponse)
        request = pb.PutRequest(key=b"a", ignore_value=True, prev_kv=True)
        responses = await asyncio.gather(
            *(
                ask(services[number % len(services)], put, request, pb.PutResponse)
                for number in range(CLIENTS)
            )
        )
    versions = sorted(response.prev_kv.version for response in responses)
    assert versions == list(range(1, 1 + CLIENTS))
    assert {response.prev_kv.value for response in responses} == {b"kept"}
    assert (
        max(response.header.revision for response in responses) == before.header.revision + CLIENTS
    )
