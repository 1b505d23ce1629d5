"""The etcd API on a node that has just started and may have stale data.

| etcd itself opens its port only after it has caught up.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from google.protobuf.message import Message

from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import Mode, SetMode
from kvorum.net.http2.calls import CallFailed, Handlers
from kvorum.raft.messages import ReadIndexResponse
from kvorum.raft.types import NodeId
from tests.integration.etcd.secured_node import SecuredNode
from tests.integration.node.clients import write
from tests.support.etcd.fake_calls import FakeStreamCall, ask
from tests.support.etcd.node_services import authenticated_services
from tests.support.node.node_cluster import NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

KEY = b"leader"
MISSED = 5
"""Revisions that were made while the node was down."""


async def write_twice(cluster: NodeCluster, leader: NodeId) -> None:
    """Write twice, so that every node's log records the first write as committed."""
    for request_id in ("first", "second"):
        await write(cluster, leader, KEY, b'"old"', request_id)
    await cluster.level()


@asynccontextmanager
async def restarted() -> AsyncIterator[tuple[NodeCluster, Handlers]]:
    """Restart a lagging follower that hears the leader while its missed entries are held back."""
    async with cluster_of(3) as cluster:
        leader = await cluster.leader()
        await write_twice(cluster, leader)
        node = cluster.others(leader)[0]
        cluster.crash(node)
        for number in range(MISSED):
            await write(cluster, leader, KEY, b'"new"', f"missed {number}")
        cluster.network.hold_data(node)
        await cluster.start(node)
        await cluster.until(lambda: cluster[node].machine.revision)
        yield cluster, authenticated_services(cluster[node].member.auth)


async def read(handlers: Handlers) -> bytes:
    """Do a serializable read, as Patroni does."""
    request = pb.RangeRequest(key=KEY, serializable=True)
    found = await ask(handlers, "/etcdserverpb.KV/Range", request, pb.RangeResponse)
    return found.kvs[0].value


def start_stream(
    handlers: Handlers, method: str, request: Message
) -> tuple[FakeStreamCall, asyncio.Task[None]]:
    call = FakeStreamCall(f"/etcdserverpb.{method}")
    call.request(request)
    return call, asyncio.ensure_future(handlers.stream[f"/etcdserverpb.{method}"](call))


@in_virtual_time
async def test_a_serializable_read_waits_until_the_node_has_caught_up() -> None:
    async with restarted() as (cluster, handlers):
        reading = asyncio.ensure_future(read(handlers))
        await cluster.until(lambda: cluster.network.held)
        assert not reading.done()
        cluster.network.release()
        assert await reading == b'"new"'


@in_virtual_time
async def test_a_new_watch_omits_changes_made_while_the_node_was_down() -> None:
    async with restarted() as (cluster, handlers):
        wish = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=KEY))
        call, serving = start_stream(handlers, "Watch/Watch", wish)
        await cluster.until(lambda: cluster.network.held)
        cluster.network.release()
        created = await call.next_response(pb.WatchResponse)
        assert created.created
        made = await write(cluster, await cluster.leader(), KEY, b'"next"', "after")
        [event] = (await call.next_response(pb.WatchResponse)).events
        assert event.kv.mod_revision == made.revision == created.header.revision + 1
        serving.cancel()


@in_virtual_time
async def test_a_node_that_catches_up_slowly_returns_unavailable() -> None:
    async with restarted() as (_, handlers):
        with pytest.raises(CallFailed, match="UNAVAILABLE"):
            await read(handlers)
        watch = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=KEY))
        for method, request in ("Watch/Watch", watch), ("Maintenance/Snapshot", pb.EmptyRequest()):
            _, serving = start_stream(handlers, method, request)
            with pytest.raises(CallFailed, match="UNAVAILABLE"):
                await serving


@in_virtual_time
async def test_a_restarted_node_without_peers_holds_calls_until_they_return() -> None:
    """The other nodes may have committed writes without it."""
    async with cluster_of(3) as cluster:
        leader = await cluster.leader()
        await write_twice(cluster, leader)
        cluster.crash(*cluster.ids)
        await cluster.start(leader)
        handlers = authenticated_services(cluster[leader].member.auth)
        with pytest.raises(CallFailed, match="request timed out"):
            await read(handlers)  # it has no deadline
        watch = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=KEY))
        watching, serving = start_stream(handlers, "Watch/Watch", watch)
        saving, saved = start_stream(handlers, "Maintenance/Snapshot", pb.EmptyRequest())
        await asyncio.sleep(30)
        reading = asyncio.ensure_future(read(handlers))
        await cluster.start(*cluster.others(leader))
        assert await reading == b'"old"'
        assert not (await watching.next_response(pb.WatchResponse)).canceled
        await saved
        assert saving.sent(pb.SnapshotResponse)
        serving.cancel()


@asynccontextmanager
async def secured_follower() -> AsyncIterator[tuple[NodeCluster, SecuredNode]]:
    """Yield a restarted follower of a secured cluster. It cannot measure its staleness yet."""
    async with cluster_of(3, stale_rights_s_max=5) as cluster:
        leader, *_ = await cluster.settled()
        before = SecuredNode(cluster[leader].member.auth)
        await before.add_user("root", role="root")
        await write_twice(cluster, leader)
        await before.auth.internal.users.change(SetMode(Mode.ON))
        await cluster.level()
        cluster.network.hold(lambda message: isinstance(message, ReadIndexResponse))
        await cluster.restart()
        member = cluster[(await cluster.roles())[1]].member
        await cluster.until(lambda: member.machine.users.mode is Mode.ON)
        follower = SecuredNode(member.auth)
        follower.tokens = before.tokens
        yield cluster, follower


@in_virtual_time
async def test_the_first_writes_after_a_start_return_the_previous_value() -> None:
    async with secured_follower() as (cluster, follower):
        put = pb.PutRequest(key=KEY, value=b'"new"', prev_kv=True)
        assert (await follower.ask("Put", "root", put)).prev_kv.value == b'"old"'
        txn = await follower.ask("Txn", "root", pb.TxnRequest(success=[{"request_put": put}]))
        assert txn.responses[0].response_put.prev_kv.value == b'"new"'
        cluster.network.release()


SERIALIZABLE = pb.RangeRequest(key=KEY, serializable=True)


@pytest.mark.parametrize(
    ("method", "message"),
    [
        ("Range", SERIALIZABLE),
        ("RangeStream", SERIALIZABLE),
        ("Txn", pb.TxnRequest(success=[pb.RequestOp(request_range=SERIALIZABLE)])),
    ],
)
@in_virtual_time
async def test_an_isolated_node_stops_serving_serializable_reads(
    method: str, message: Message
) -> None:
    async with secured_follower() as (cluster, follower):
        cluster.network.release()
        await asyncio.sleep(1)
        await follower.ask(method, "root", message)
        cluster.network.hold(lambda _: True)
        await asyncio.sleep(7)
        with pytest.raises(CallFailed, match="STALE_RIGHTS_S_MAX"):
            await follower.ask(method, "root", message)
        cluster.network.release()
