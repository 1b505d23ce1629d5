"""Watches over gRPC, as clients see them."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from typing import Any

import grpc
import pytest
from grpc import aio
from grpc_health.v1 import health_pb2, health_pb2_grpc

from kvorum.errors import AuthEnabledMeanwhile, PermissionDenied, Unauthenticated
from kvorum.net.http2.calls import Handlers
from kvorum.net.http2.server import Server
from kvorum.transport.pb import kvorum_pb2 as pb
from kvorum.transport.watch import WATCH_SERVICE
from tests.integration.transport.harness import (
    Peer,
    PeerGroup,
    free_addresses,
    node_options,
)
from tests.integration.transport.watch_calls import Call, Request, opened, read, watch_error
from tests.support.transport.pb import kvorum_pb2_grpc
from tests.support.wait import soon

PUT, DELETE = pb.EVENT_KIND_PUT, pb.EVENT_KIND_DELETE


@pytest.fixture
async def node(cluster: PeerGroup) -> Peer:
    """Start only the first node of a two-node cluster."""
    (node,) = await cluster.start(node_options(free_addresses(2), 1))
    return node


@pytest.fixture
async def stub(node: Peer) -> AsyncIterator[Any]:
    async with aio.insecure_channel(node.address) as channel:
        yield kvorum_pb2_grpc.WatchStub(channel)


@pytest.fixture
async def etcd_stub(node: Peer) -> AsyncIterator[Any]:
    """Yield a Watch stub that connects through the server behind ETCD_ADDRESS."""
    server = Server(Handlers({}, node.transport.for_clients))
    listener = await asyncio.get_running_loop().create_server(server, "127.0.0.1", 0)
    port = listener.sockets[0].getsockname()[1]
    async with aio.insecure_channel(f"127.0.0.1:{port}") as channel:
        yield kvorum_pb2_grpc.WatchStub(channel)
    listener.close()
    await server.stop("the test is over", grace_s=0)


async def read_all(call: Call) -> tuple[int, pb.WatchCancelled]:
    """Read gapless changes until cancellation. Return the last revision and the cancellation."""
    seen = 0
    while (response := await read(call)).WhichOneof("response") == "change":
        assert response.change.revision == seen + 1
        seen += 1
    return seen, response.cancelled


async def test_opened_and_changes(node: Peer, stub: Any) -> None:
    node.watches.put(b"a")
    call = stub.Watch(Request(prefix=b"k/"))
    assert (await read(call)).opened.revision == 1
    node.watches.write((b"k/1", b"{}"), (b"a", b"2"), (b"k/2", b"[]"))
    node.watches.write((b"k/1", None))
    first, second = (await read(call)).change, (await read(call)).change
    assert (first.revision, second.revision) == (2, 3)
    assert [(event.key, event.record.value) for event in first.events] == [
        (b"k/1", b"{}"),
        (b"k/2", b"[]"),
    ]
    assert first.events[0].record.mod_revision == first.events[0].record.create_revision == 2
    assert first.events[0].record.version == 1
    (deletion,) = second.events
    assert deletion.key == b"k/1"
    assert not deletion.HasField("record")
    assert not deletion.HasField("previous")


async def test_previous_values(node: Peer, stub: Any) -> None:
    plain = await opened(stub, Request(key=b"a"))
    previous = await opened(stub, Request(key=b"a", previous=True))
    node.watches.put(b"a", b"1")
    node.watches.write((b"a", None))
    for call, held in ((plain, False), (previous, True)):
        put, delete = (await read(call)).change.events[0], (await read(call)).change.events[0]
        assert not put.HasField("previous")
        assert delete.HasField("previous") == held
        assert delete.previous.value == (b"1" if held else b"")


@pytest.mark.parametrize(
    ("keys", "kinds", "expected"),
    [
        (Request(key=b"b"), [], [2, 5]),
        (Request(prefix=b""), [], [1, 2, 3, 4, 5]),
        (Request(range=pb.KeyRange(start=b"aa", end=b"c")), [], [2, 4, 5]),
        (Request(range=pb.KeyRange(start=b"b")), [], [2, 3, 5]),
        (Request(prefix=b""), [DELETE], [5]),
        (Request(prefix=b"b"), [PUT], [2]),
        (Request(prefix=b"b"), [PUT, DELETE], [2, 5]),
    ],
)
async def test_selectors(
    node: Peer, stub: Any, keys: Request, kinds: list[pb.EventKind.ValueType], expected: list[int]
) -> None:
    for key in (b"a", b"b", b"c", b"aaa"):
        node.watches.put(key)
    node.watches.write((b"b", None))
    request = Request(from_revision=1, kinds=kinds)
    request.MergeFrom(keys)
    call = await opened(stub, request)
    assert [(await read(call)).change.revision for _ in expected] == expected


async def test_a_large_change_comes_in_parts(node: Peer, stub: Any) -> None:
    call = await opened(stub, Request(prefix=b""))
    written = [(b"%d" % number, b"x" * 400_000) for number in range(5)]
    node.watches.write(*written)
    node.watches.put(b"a")
    parts = [(await read(call)).change for _ in range(3)]
    assert [part.continued for part in parts] == [True, True, False]
    assert {part.revision for part in parts} == {1}
    assert [event.key for part in parts for event in part.events] == [key for key, _ in written]
    assert (await read(call)).change.revision == 2


async def test_heartbeats_carry_the_current_revision(node: Peer, stub: Any) -> None:
    call = await opened(stub, Request(key=b"a", heartbeat_seconds=1))
    node.watches.put(b"b")
    assert (await read(call)).heartbeat.revision == 1


async def test_a_cancelled_watch_is_removed(node: Peer, stub: Any) -> None:
    call = await opened(stub, Request(prefix=b""))
    assert node.watches.hub.watchers == 1
    call.cancel()
    await soon(lambda: node.watches.hub.watchers == 0)


async def test_a_client_that_does_not_read_is_cut_off(cluster: PeerGroup) -> None:
    """With room for one stream, the second watch shows that the first has been released."""
    (node,) = await cluster.start(node_options(free_addresses(2), 1, watch_streams_max=1))
    async with aio.insecure_channel(node.address) as channel:
        stub: Any = kvorum_pb2_grpc.WatchStub(channel)
        call = await opened(stub, Request(prefix=b""))
        assert node.recorder.open_streams.total() == 1
        written = 0
        while node.watches.hub.watchers:
            node.watches.put(b"a", b"x" * 100_000)
            written += 1
            assert written < 2000, "200 MB went somewhere"
            await asyncio.sleep(0.001)  # so that what can be sent is sent
        seen, cancelled = await read_all(call)
        assert 0 < seen < written - 50
        assert cancelled.reason == pb.WatchCancelled.REASON_LAGGING
        assert cancelled.resume_revision == seen + 1
        await soon(lambda: node.recorder.open_streams.total() == 0)
        again = await opened(stub, Request(prefix=b"", from_revision=seen + 1))
        assert (await read(again)).change.revision == seen + 1


async def test_a_full_stream_counts(cluster: PeerGroup) -> None:
    """Otherwise clients that do not read could use up all of the server's calls."""
    (node,) = await cluster.start(node_options(free_addresses(2), 1, watch_streams_max=1))
    async with aio.insecure_channel(node.address) as channel:
        stub: Any = kvorum_pb2_grpc.WatchStub(channel)
        await opened(stub, Request(prefix=b""))
        while node.watches.hub.watchers:
            node.watches.put(b"a", b"x" * 100_000)
            await asyncio.sleep(0.001)
        code, detail, _ = await watch_error(stub, Request(prefix=b""))
        assert code == grpc.StatusCode.RESOURCE_EXHAUSTED
        assert "streams" in detail


class TestEnds:
    async def test_a_stopping_node_cancels_the_watch(self, node: Peer, stub: Any) -> None:
        node.watches.put(b"a")
        call = await opened(stub, Request(prefix=b""))
        node.watches.hub.close()
        cancelled = (await read(call)).cancelled
        assert cancelled.reason == pb.WatchCancelled.REASON_STOPPING
        assert cancelled.resume_revision == 2
        assert "another" in cancelled.detail
        assert await call.read() is aio.EOF
        assert await call.code() == grpc.StatusCode.OK

    async def test_compacted_meanwhile(self, node: Peer, stub: Any) -> None:
        call = await opened(stub, Request(prefix=b""))
        node.watches.history.put(b"a")
        node.watches.history.compact(1)
        node.watches.put(b"a")
        cancelled = (await read(call)).cancelled
        assert cancelled.reason == pb.WatchCancelled.REASON_COMPACTED
        assert cancelled.resume_revision == 2


class TestErrors:
    @pytest.mark.parametrize(
        ("request_", "names"),
        [
            (Request(), "key, prefix and range"),
            (Request(key=b""), "key: must not be empty"),
            (Request(range=pb.KeyRange(start=b"b", end=b"b")), "range"),
            (Request(range=pb.KeyRange(start=b"b", end=b"")), "range"),
            (Request(prefix=b"", from_revision=0), "from_revision"),
            (Request(prefix=b"", from_revision=1 << 63), "from_revision"),
            (Request(prefix=b"", kinds=[pb.EVENT_KIND_UNSPECIFIED]), "kinds"),
            (Request(prefix=b"", heartbeat_seconds=301), "heartbeat_seconds"),
        ],
    )
    async def test_bad_requests(self, node: Peer, stub: Any, request_: Request, names: str) -> None:
        code, detail, _ = await watch_error(stub, request_)
        assert code == grpc.StatusCode.INVALID_ARGUMENT
        assert names in detail
        assert node.watches.hub.watchers == 0

    async def test_a_malformed_request(self, node: Peer) -> None:
        async with aio.insecure_channel(node.address) as channel:
            watch: Any = channel.unary_stream(f"/{WATCH_SERVICE}/Watch")
            call = watch(b"\xff\xff")
            with pytest.raises(aio.AioRpcError) as caught:
                await call.read()
        assert caught.value.code() == grpc.StatusCode.INVALID_ARGUMENT

    async def test_too_old(self, node: Peer, stub: Any, etcd_stub: Any) -> None:
        for _ in range(5):
            node.watches.put(b"a")
        node.watches.history.compact(3)
        for each in (stub, etcd_stub):
            code, detail, metadata = await watch_error(each, Request(prefix=b"", from_revision=2))
            assert code == grpc.StatusCode.OUT_OF_RANGE
            assert metadata["kvorum-oldest-revision"] == "4"
            assert "before revision 4" in detail

    async def test_too_many_watches(self, node: Peer, stub: Any) -> None:
        calls = [await opened(stub, Request(prefix=b"")) for _ in range(3)]
        code, detail, _ = await watch_error(stub, Request(prefix=b""))
        assert code == grpc.StatusCode.RESOURCE_EXHAUSTED
        assert "3 watches" in detail
        calls[0].cancel()
        await soon(lambda: node.watches.hub.watchers == 2)
        await opened(stub, Request(prefix=b""))

    async def test_a_stopping_node_returns_unavailable(self, node: Peer, stub: Any) -> None:
        node.watches.hub.close()
        code, detail, _ = await watch_error(stub, Request(prefix=b""))
        assert code == grpc.StatusCode.UNAVAILABLE
        assert "stopping" in detail


async def test_watches_do_not_use_up_the_calls_of_peers(cluster: PeerGroup) -> None:
    """A node full of watches still talks to its peers."""
    options = [
        node_options(free, number, concurrent_rpcs_max=4, watch_streams_max=3)
        for free in [free_addresses(2)]
        for number in (1, 2)
    ]
    first = await cluster.start_one(options[0])
    async with aio.insecure_channel(first.address) as channel:
        stub: Any = kvorum_pb2_grpc.WatchStub(channel)
        calls = [await opened(stub, Request(prefix=b"")) for _ in range(3)]
        second = await cluster.start_one(options[1])
        await second.linked_to(first)
        assert len(calls) == first.watches.hub.watchers


async def test_a_burst_of_calls_all_get_a_response(node: Peer, stub: Any) -> None:
    """After another node dies, more calls can arrive than gRPC queues by default."""
    calls = [stub.Watch(Request(prefix=b"")) for _ in range(1500)]
    codes = Counter[object]()
    for call in calls:
        try:
            codes[(await read(call)).WhichOneof("response")] += 1
        except aio.AioRpcError as error:
            codes[error.code()] += 1
    assert codes == {"opened": 3, grpc.StatusCode.RESOURCE_EXHAUSTED: 1497}


async def test_health_knows_the_service(node: Peer) -> None:
    async with aio.insecure_channel(node.address) as channel:
        health: Any = health_pb2_grpc.HealthStub(channel)
        request = health_pb2.HealthCheckRequest(service=WATCH_SERVICE)
        assert (await health.Check(request)).status == health_pb2.HealthCheckResponse.NOT_SERVING
        node.transport.set_ready(True)
        updates = health.Watch(request)
        while (await updates.read()).status != health_pb2.HealthCheckResponse.SERVING:
            pass
        updates.cancel()


async def test_credentials_reach_the_authenticator_and_errors_keep_their_codes(
    node: Peer, stub: Any
) -> None:
    """The authenticator gets the client's credentials and address, and its errors keep codes."""
    call = stub.Watch(Request(prefix=b""), metadata=(("authorization", "Bearer kvt_x"),))
    assert (await read(call)).WhichOneof("response") == "opened"
    [caller] = node.callers
    assert caller.authorization == b"Bearer kvt_x"
    assert caller.address in ("127.0.0.1", "::1")
    for error, code in (
        (Unauthenticated("who?"), grpc.StatusCode.UNAUTHENTICATED),
        (PermissionDenied("not yours"), grpc.StatusCode.PERMISSION_DENIED),
        (AuthEnabledMeanwhile("come again"), grpc.StatusCode.UNAVAILABLE),
    ):
        node.refusal = error
        assert (await watch_error(stub, Request(prefix=b"")))[:2] == (code, str(error))
