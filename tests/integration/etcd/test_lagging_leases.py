"""Lease authorization on a lagging node that does not yet know which keys are attached."""

import asyncio

import pytest
from google.protobuf.message import Message

from kvorum.etcd.convert import lease_id
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.calls import CallFailed, Status
from tests.integration.etcd.secured_node import LEASE, SecuredNode
from tests.integration.node.users_bench import ANN, ROOT, bench_of
from tests.support.virtual_time import in_virtual_time


@pytest.mark.parametrize(
    ("name", "request_"),
    [
        ("LeaseKeepAlive", pb.LeaseKeepAliveRequest(ID=LEASE)),
        ("LeaseRevoke", pb.LeaseRevokeRequest(ID=LEASE)),
    ],
)
@in_virtual_time
async def test_revoking_or_renewing_a_lease_needs_write_permission_on_its_keys(
    name: str, request_: Message
) -> None:
    async with bench_of(3) as bench:
        cluster, follower = bench.cluster, bench.follower
        root, ann = await bench.service(ROOT), await bench.service(ANN)
        node = SecuredNode(cluster[follower].member.auth)
        node.tokens["ann"] = (await ann.users.create_token("ann", "ci")).text
        assert (await root.grant_lease("g", lease_id(LEASE), 60_000)).success
        renewal = pb.LeaseKeepAliveRequest(ID=LEASE)
        assert isinstance(await node.ask("LeaseKeepAlive", "ann", renewal), Message)
        await cluster.level()
        cluster.network.hold(lambda message: message.to == follower)
        assert (await root.put("p", b"other", b"1", lease=lease_id(LEASE))).success
        asking = asyncio.ensure_future(node.ask(name, "ann", request_))
        await bench.asked()
        cluster.network.release()
        with pytest.raises(CallFailed) as refused:
            await asking
        assert refused.value.status is Status.PERMISSION_DENIED
