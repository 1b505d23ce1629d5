"""The etcd API on a node without a leader: calls fail or wait, as their clients choose."""

import asyncio
from asyncio import Task
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from typing import Any

import pytest
from google.protobuf.message import Message

from kvorum.etcd.api import METHODS
from kvorum.etcd.gateway import Gateway
from kvorum.etcd.leader import WAIT_S
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.calls import CallFailed
from tests.support.etcd.asgi_client import Client
from tests.support.etcd.fake_calls import FakeStreamCall, FakeUnaryCall
from tests.support.etcd.node_services import WAIT_LIMITS, authenticated_services
from tests.support.node.node_cluster import DEFAULT_TIMING, NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

PATIENT = {"grpc-timeout": "100S"}
LEADER = {"hasleader": "true"}
LEASE = 77
PUT, GET = pb.PutRequest(key=b"k", value=b"2"), pb.RangeRequest(key=b"k")
OUTAGE_S = 30


class IsolatedFollower:
    """A follower that a test can cut off from the other members."""

    def __init__(self, cluster: NodeCluster, leader: Any) -> None:
        self.cluster = cluster
        self.id = cluster.others(leader)[0]
        self.handlers = authenticated_services(cluster[self.id].member.auth)
        self.tasks: list[Task[None]] = []

    def isolate(self) -> None:
        self.cluster.isolate(self.id)

    async def lose_leader(self) -> None:
        self.isolate()
        await self.cluster.until(self.cluster[self.id].service.is_leaderless)

    def unary(self, name: str, request: Message, metadata: Mapping[str, str]) -> FakeUnaryCall:
        call = FakeUnaryCall(METHODS[name].path, metadata)
        self.handlers.unary[call.path](call, request.SerializeToString())
        return call

    def stream(self, name: str, request: Message, metadata: Mapping[str, str]) -> FakeStreamCall:
        call = FakeStreamCall(METHODS[name].path, metadata)
        call.request(request)
        self.tasks.append(asyncio.ensure_future(self.handlers.stream[call.path](call)))
        return call

    async def call(self, name: str, request: Message, metadata: Mapping[str, str] = PATIENT) -> Any:
        """Make a call that ends without cancellation, and return its first response."""
        method = METHODS[name]
        if method.path in self.handlers.unary:
            return method.response.FromString(await self.unary(name, request, metadata).result)
        call = self.stream(name, request, metadata)
        await self.tasks[-1]
        return await call.next_response(method.response)

    async def version(self) -> int:
        return int((await self.call("Range", GET)).kvs[0].version)


@asynccontextmanager
async def follower() -> AsyncIterator[IsolatedFollower]:
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        node = IsolatedFollower(cluster, await cluster.leader())
        await node.call("Put", pb.PutRequest(key=b"k", value=b"1"))
        await node.call("LeaseGrant", pb.LeaseGrantRequest(ID=LEASE, TTL=600))
        await cluster.level()
        yield node
        for task in node.tasks:
            task.cancel()


@in_virtual_time
async def test_every_method_fails_at_once_if_it_requires_a_leader() -> None:
    async with follower() as node:
        await node.lose_leader()
        started_s = asyncio.get_running_loop().time()
        for name, method in METHODS.items():
            for metadata in (LEADER, {"grpc-metadata-hasleader": "true"}):
                with pytest.raises(CallFailed, match="UNAVAILABLE: etcdserver: no leader"):
                    await node.call(name, method.request(), metadata)
        assert asyncio.get_running_loop().time() == started_s


@in_virtual_time
async def test_calls_that_need_no_quorum_are_served() -> None:
    async with follower() as node:
        await node.lose_leader()
        await asyncio.sleep(OUTAGE_S)
        local = pb.RangeRequest(key=b"k", serializable=True)
        assert (await node.call("Range", local)).count == 1
        assert (await node.call("RangeStream", local)).range_response.count == 1
        txn = pb.TxnRequest(success=[pb.RequestOp(request_range=local)])
        assert (await node.call("Txn", txn)).succeeded
        assert len((await node.call("MemberList", pb.MemberListRequest())).members) == 3
        assert len((await node.call("LeaseLeases", pb.EmptyRequest())).leases) == 1


@in_virtual_time
async def test_the_gateway_drops_a_write_whose_client_left_during_a_long_outage() -> None:
    async with follower() as node:
        await node.lose_leader()
        client = Client("POST", "/v3/kv/put", b'{"key": "aw=="}')
        client.scope["headers"].append((b"grpc-timeout", b"100S"))
        serve = Gateway(node.handlers).unary
        request = asyncio.ensure_future(
            serve(METHODS["Put"], client.scope, client.receive, client.send)
        )
        await asyncio.sleep(OUTAGE_S)
        assert request.cancel()  # The HTTP server does this when the client disconnects.
        node.cluster.network.heal()
        await asyncio.sleep(OUTAGE_S)
        assert await node.version() == 1


@in_virtual_time
async def test_calls_outlast_an_outage_and_are_applied_once() -> None:
    async with follower() as node:
        node.isolate()
        calls = [asyncio.ensure_future(node.call("Range", GET))]  # while the leader is still known
        await node.lose_leader()
        requests = [
            ("Put", PUT),
            ("Txn", pb.TxnRequest(success=[pb.RequestOp(request_put=PUT)])),
            ("LeaseGrant", pb.LeaseGrantRequest(TTL=60)),
            ("Lock", pb.LockRequest(name=b"lock", lease=LEASE)),
            ("RoleAdd", pb.AuthRoleAddRequest(name="role")),
            ("RangeStream", GET),
            *[("Range", GET)] * 500,
        ]
        calls += [asyncio.ensure_future(node.call(*each)) for each in requests]
        await asyncio.sleep(OUTAGE_S)
        assert not any(call.done() for call in calls)
        node.cluster.network.heal()
        await asyncio.gather(*calls)
        assert await node.version() == 3


@in_virtual_time
async def test_a_write_that_reached_the_leader_is_reported_as_unknown_and_not_repeated() -> None:
    async with follower() as node:
        node.cluster.network.hold(lambda message: message.to == node.id)
        with pytest.raises(CallFailed, match="etcdserver: request timed out"):
            await node.call("Put", PUT)
        node.cluster.network.release()
        await asyncio.sleep(OUTAGE_S)
        assert await node.version() == 2


@in_virtual_time
async def test_an_abandoned_or_expired_write_is_never_applied() -> None:
    async with follower() as node:
        await node.lose_leader()
        abandoned = node.unary("Put", PUT, PATIENT)
        with pytest.raises(CallFailed, match="request timed out"):
            await node.call("Put", PUT, {"grpc-timeout": "3S"})
        abandoned.give_up()
        with pytest.raises(CallFailed, match="CANCELLED"):
            await abandoned.result
        node.cluster.network.heal()
        await asyncio.sleep(OUTAGE_S)
        assert await node.version() == 1


@pytest.mark.parametrize("metadata", [{}, PATIENT | {"client-api-version": "3.6"}])
@in_virtual_time
async def test_a_read_without_a_deadline_or_from_go_times_out_as_in_etcd(
    metadata: Mapping[str, str],
) -> None:
    async with follower() as node:
        await node.lose_leader()
        started_s = asyncio.get_running_loop().time()
        with pytest.raises(CallFailed, match="UNAVAILABLE: etcdserver: request timed out"):
            await node.call("Range", GET, metadata)
        assert asyncio.get_running_loop().time() - started_s == pytest.approx(WAIT_S)


@in_virtual_time
async def test_waiting_calls_are_bounded_and_end_when_the_node_stops() -> None:
    async with follower() as node:
        await node.lose_leader()
        with pytest.raises(CallFailed, match="too many requests"):
            await node.call("Put", pb.PutRequest(key=b"k", value=bytes(WAIT_LIMITS.bytes_max)))
        waiting = [node.unary("Put", PUT, PATIENT) for _ in range(WAIT_LIMITS.writes_max)]
        with pytest.raises(CallFailed, match="too many requests"):
            await node.call("Put", PUT)
        waiting.append(node.unary("Range", GET, PATIENT))
        await asyncio.sleep(1)
        node.cluster[node.id].service.readiness.announce_stop()
        for call in waiting:
            with pytest.raises(CallFailed, match="server stopped"):
                await call.result


@in_virtual_time
async def test_streams_stay_open_unless_they_require_a_leader() -> None:
    async with follower() as node:
        won = await node.call("Campaign", pb.CampaignRequest(name=b"e", lease=LEASE, value=b"1"))
        renewal = pb.LeaseKeepAliveRequest(ID=LEASE)
        requests = {
            "Watch": pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"k")),
            "LeaseKeepAlive": renewal,
            "Observe": pb.LeaderRequest(name=b"e"),
        }
        calls = [node.stream(*each, wish) for wish in ({}, LEADER) for each in requests.items()]
        for call in calls:
            await call.next_response_bytes()
        watch, keep_alive, observe = calls[:3]
        node.isolate()
        keep_alive.request(renewal)  # its outcome becomes unknown
        for task in node.tasks[-3:]:
            with pytest.raises(CallFailed, match="etcdserver: no leader"):
                await task
        keep_alive.request(pb.LeaseKeepAliveRequest(ID=LEASE + 1))
        await asyncio.sleep(OUTAGE_S)
        node.cluster.network.heal()
        await node.call("Put", PUT)
        await node.call("Proclaim", pb.ProclaimRequest(leader=won.leader, value=b"2"))
        await asyncio.sleep(OUTAGE_S)
        assert [len(each.events) for each in watch.sent(pb.WatchResponse)] == [1]
        assert [each.TTL for each in keep_alive.sent(pb.LeaseKeepAliveResponse)] == [600, 0]
        assert [each.kv.value for each in observe.sent(pb.LeaderResponse)] == [b"2"]
