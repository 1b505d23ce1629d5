"""Per-user limits in the etcd API."""

import asyncio

import pytest

from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.calls import CallFailed, Status
from tests.integration.etcd.secured_node import LEASE, secured_node
from tests.support.virtual_time import in_virtual_time

PUT = pb.PutRequest(key=b"jobs/1", value=b"1")
WATCH = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"jobs/1"))


@in_virtual_time
async def test_over_the_rate_limit_calls_fail_and_streams_are_delayed() -> None:
    async with secured_node(user_requests_per_s_max=2) as node:
        await node.prepare()
        for _ in range(2):
            await node.ask("Put", "root", PUT)
        with pytest.raises(CallFailed, match="USER_REQUESTS_PER_S_MAX") as refused:
            await node.ask("Put", "root", PUT)
        assert refused.value.status is Status.RESOURCE_EXHAUSTED
        loop = asyncio.get_running_loop()
        start_s = loop.time()
        watching = await node.ask("Watch", "root", WATCH)
        assert isinstance(watching, pb.WatchResponse)
        assert not watching.canceled
        assert 0.4 < loop.time() - start_s < 0.6
        renewed = await node.ask("LeaseKeepAlive", "root", pb.LeaseKeepAliveRequest(ID=LEASE))
        assert isinstance(renewed, pb.LeaseKeepAliveResponse)
        assert renewed.TTL == 60
        assert 0.9 < loop.time() - start_s < 1.1


@in_virtual_time
async def test_watches_get_events_while_watch_creation_is_throttled() -> None:
    """This happens when a client resumes all of its watches at once."""
    async with secured_node(user_requests_per_s_max=1) as node, asyncio.timeout(60):
        await node.prepare()
        call, talking = node.stream("Watch", "root")
        for _ in range(10):
            call.request(WATCH)
        assert (await call.next_response(pb.WatchResponse)).created
        own = node.auth.internal
        await own.put(own.new_request_id(), b"jobs/1", b"2")
        assert (await call.next_response(pb.WatchResponse)).events[0].kv.value == b"2"
        late = [await call.next_response(pb.WatchResponse) for _ in range(9)]
        assert [(response.created, response.canceled) for response in late] == [(True, False)] * 9
        talking.cancel()


@in_virtual_time
async def test_one_watch_too_many_leaves_the_others_alone() -> None:
    async with secured_node(user_watches_max=1) as node:
        call, talking = node.stream("Watch", "root")
        call.request(WATCH)
        assert not (await call.next_response(pb.WatchResponse)).canceled
        call.request(WATCH)
        refused = await call.next_response(pb.WatchResponse)
        assert refused.canceled
        assert "USER_WATCHES_MAX" in refused.cancel_reason
        await node.ask("Put", "root", PUT)
        assert (await call.next_response(pb.WatchResponse)).events[0].kv.value == b"1"
        talking.cancel()
