"""The etcd API server: its connection limit and its shutdown."""

import asyncio
import socket
from types import SimpleNamespace
from typing import Any, cast

import pytest
from google.protobuf.message import Message
from prometheus_client import CollectorRegistry

from kvorum.app.etcd import EtcdServer, ttl_s_min
from kvorum.etcd import slicing
from kvorum.etcd.api import METHODS
from kvorum.etcd.auth import Auth
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2 import frames, hpack
from kvorum.net.http2.calls import CallFailed
from kvorum.net.http2.client import connect
from kvorum.net.http2.frames import PREFACE
from kvorum.net.pacing import SLICE_S
from kvorum.node.status.readiness import Serving
from kvorum.settings.load import load_settings
from kvorum.telemetry.metrics.requests import GrpcMetrics
from tests.support.iterations import Iterations
from tests.support.net.http2_wire import data, headers
from tests.support.net.memory_network import on_memory_network
from tests.support.rest.fake_auth import auth_disabled
from tests.support.rest.fake_service import FakeService
from tests.support.wait import soon
from tests.unit.app.identity import IDENTITY

REQUEST = b"GET /version HTTP/1.1\r\nhost: localhost\r\n\r\n"


def server(
    listening: socket.socket, connections_max: int, service: FakeService | None = None
) -> EtcdServer:
    transport = SimpleNamespace(for_clients={})
    service = service or FakeService()
    member = SimpleNamespace(auth=auth_disabled(service))
    registry = CollectorRegistry()
    return EtcdServer(
        cast(
            "Any",
            SimpleNamespace(
                member=member, service=service, transport=transport, etcd_address_of=lambda _: ""
            ),
        ),
        load_settings(None, {"SELF_ID": "Node-1", "OTHER_NODES": ""}),
        IDENTITY,
        registry,
        durations=GrpcMetrics(registry).durations,
        sockets=[listening],
        connections_max=connections_max,
    )


@on_memory_network
async def test_clients_beyond_the_limit_are_sent_away() -> None:
    listening = socket.create_server(("127.0.0.1", 0))
    host, port = listening.getsockname()
    etcd = server(listening, 1)
    await etcd.start()
    _, first = await asyncio.open_connection(host, port)
    reader, second = await asyncio.open_connection(host, port)
    assert await reader.read() == b""
    for writer in (first, second):
        writer.close()
    await etcd.stop(grace_s=5)


@on_memory_network
async def test_an_idle_client_is_disconnected_on_stop() -> None:
    listening = socket.create_server(("127.0.0.1", 0))
    host, port = listening.getsockname()
    etcd = server(listening, 10)
    await etcd.start()
    reader, writer = await asyncio.open_connection(host, port)
    writer.write(REQUEST)
    assert b"200 OK" in await reader.readline()
    await etcd.stop(grace_s=5)
    await reader.read()  # ends
    writer.close()


@on_memory_network
async def test_stop_completes_writes_and_fails_lock_waits() -> None:
    """Writes are completed. A lock wait has no end, so it must resume on another node."""
    listening = socket.create_server(("127.0.0.1", 0))
    service = FakeService()
    etcd = server(listening, 10, service)
    await etcd.start()
    async with connect(*listening.getsockname()) as client:
        put = pb.PutRequest(key=b"name/1", value=b"1").SerializeToString()
        await client.unary(METHODS["Put"].path, put)
        held = service.held = []
        unlock = pb.UnlockRequest(key=b"name/1").SerializeToString()
        unlocking = asyncio.create_task(client.unary(METHODS["Unlock"].path, unlock))
        await soon(lambda: held)
        lock = pb.LockRequest(name=b"name").SerializeToString()
        locking = asyncio.create_task(client.unary(METHODS["Lock"].path, lock))
        await soon(lambda: len(held) > 1)
        stopping = asyncio.create_task(etcd.stop(grace_s=60))
        with pytest.raises(CallFailed, match="UNAVAILABLE: etcdserver: server stopped"):
            await locking
        service.release()
        assert pb.HeaderResponse.FromString(await unlocking).header.revision
        await stopping


@on_memory_network
async def test_a_burst_of_calls_shares_a_time_slice(monkeypatch: pytest.MonkeyPatch) -> None:
    iterations = Iterations()

    async def list_roles(_self: Auth, _request: pb.EmptyRequest) -> pb.AuthRoleListResponse:
        iterations.work(0.6 * SLICE_S)
        return pb.AuthRoleListResponse()

    monkeypatch.setattr(Auth, "_list_roles", list_roles)
    listening = socket.create_server(("127.0.0.1", 0))
    etcd = server(listening, 10)
    await etcd.start()
    async with connect(*listening.getsockname()) as client:
        await asyncio.gather(*(client.unary(METHODS["RoleList"].path, b"") for _ in range(20)))
    await etcd.stop(grace_s=5)
    assert list(iterations.steps.values()) == [2] * 10


@pytest.mark.parametrize(("timeout_ms", "least"), [(700, 2), (2000, 3), (5000, 8)])
def test_a_lease_outlasts_a_change_of_the_leader(timeout_ms: int, least: int) -> None:
    assert ttl_s_min(timeout_ms) == least


@on_memory_network
async def test_a_drain_completes_calls_and_closes_their_connections() -> None:
    listening = socket.create_server(("127.0.0.1", 0))
    service = FakeService()
    etcd = server(listening, 10, service)
    await etcd.start()
    running = asyncio.create_task(etcd.run())
    service.drain.start(60)
    for _ in range(2):  # some clients come back
        await call_until_led_away(listening, service)
    running.cancel()
    await etcd.stop(grace_s=5)


async def call_until_led_away(listening: socket.socket, service: FakeService) -> None:
    """Hold a watch and a write open until the server drains, and check that both complete."""
    async with connect(*listening.getsockname()) as client:
        watching = client.stream(METHODS["Watch"].path)
        watch = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"k"))
        await watching.send(watch.SerializeToString())
        assert pb.WatchResponse.FromString(await watching.receive() or b"").created
        held = service.held = []
        put = pb.PutRequest(key=b"k", value=b"1").SerializeToString()
        putting = asyncio.create_task(client.unary(METHODS["Put"].path, put))
        await soon(lambda: held and not client.connection.accepts_calls)
        service.release()
        revision = pb.PutResponse.FromString(await putting).header.revision
        [event] = pb.WatchResponse.FromString(await watching.receive() or b"").events
        assert event.kv.mod_revision == revision


@on_memory_network
async def test_a_drain_closes_gateway_connections_after_each_response() -> None:
    listening = socket.create_server(("127.0.0.1", 0))
    service = FakeService()
    etcd = server(listening, 10, service)
    await etcd.start()
    reader, writer = await asyncio.open_connection(*listening.getsockname())
    writer.write(REQUEST)
    assert b"connection: close" not in await reader.readuntil(b"\r\n\r\n")
    await reader.readuntil(b"}")
    service.drain.start(60)
    writer.write(REQUEST)
    assert b"connection: close" in await reader.readuntil(b"\r\n\r\n")
    writer.close()
    await etcd.stop(grace_s=5)


async def status_over_http(listening: socket.socket) -> bytes:
    reader, writer = await asyncio.open_connection(*listening.getsockname())
    writer.write(b"POST /v3/maintenance/status HTTP/1.1\r\nhost: localhost\r\n\r\n")
    line = await reader.readline()
    writer.close()
    return line


@on_memory_network
async def test_grpc_handshakes_wait_until_the_node_has_caught_up() -> None:
    listening = socket.create_server(("127.0.0.1", 0))
    etcd = server(listening, 10)
    await etcd.start()
    put = pb.PutRequest(key=b"k").SerializeToString()
    async with connect(*listening.getsockname()) as connected:
        await connected.unary(METHODS["Put"].path, put)
        etcd.set_serving(Serving.BEHIND)
        await soon(lambda: not connected.connection.accepts_calls)
    async with connect(*listening.getsockname()) as held:
        putting = asyncio.create_task(held.unary(METHODS["Put"].path, put))
        assert b"200 OK" in await status_over_http(listening)
        assert not putting.done()
        etcd.set_serving(Serving.YES)
        assert pb.PutResponse.FromString(await putting).header.revision
    await etcd.stop(grace_s=5)


@pytest.mark.parametrize("state", [Serving.RESTRICTED, Serving.STARTING])
@on_memory_network
async def test_a_node_that_does_not_serve_never_completes_a_grpc_handshake(
    state: Serving, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kvorum.net.http2.server.HOLD_S", 0.01)
    listening = socket.create_server(("127.0.0.1", 0))
    etcd = server(listening, 10)
    etcd.set_serving(state)
    await etcd.start()
    reader, writer = await asyncio.open_connection(*listening.getsockname())
    writer.write(PREFACE)
    assert await reader.read(1) == b"", "closed without SETTINGS"
    writer.close()
    assert b"200 OK" in await status_over_http(listening)
    await etcd.stop(grace_s=5)


@pytest.mark.parametrize("state", [Serving.YES, Serving.RESTRICTED, Serving.STARTING])
@on_memory_network
async def test_probes_are_served_over_http2_in_every_state(state: Serving) -> None:
    listening = socket.create_server(("127.0.0.1", 0))
    etcd = server(listening, 10)
    etcd.set_serving(state)
    await etcd.start()
    reader, writer = await asyncio.open_connection(*listening.getsockname())
    block = hpack.encode([(":method", "GET"), (":scheme", "http"), (":path", "/version")])
    writer.write(PREFACE + frames.settings({}))
    await soon(etcd.connected)
    writer.write(frames.header_frames(1, block, end_stream=True))
    await reader.readuntil(b'{"etcdserver":')
    writer.close()
    await etcd.stop(grace_s=5)


@on_memory_network
async def test_more_than_4096_streams_do_not_block_a_connection() -> None:
    listening = socket.create_server(("127.0.0.1", 0))
    etcd = server(listening, 10)
    await etcd.start()
    reader, writer = await asyncio.open_connection(*listening.getsockname())
    idle = [headers(number, path=METHODS["Put"].path) for number in range(1, 10_000, 2)]
    status = headers(10_001, path=METHODS["Status"].path) + data(b"", 10_001)
    writer.write(b"".join((PREFACE, frames.settings({}), *idle, status)))
    async with asyncio.timeout(30):
        await reader.readuntil(b"grpc-status\x010")
    writer.close()
    await etcd.stop(grace_s=5)


@pytest.mark.parametrize(
    ("method", "message"),
    [
        ("Range", pb.RangeRequest(key=b"k", range_end=b"l")),
        ("Range", pb.RangeRequest(key=b"k", range_end=b"l", min_mod_revision=1)),
        ("Range", pb.RangeRequest(key=b"k", range_end=b"l", sort_target=pb.RangeRequest.MOD)),
        ("DeleteRange", pb.DeleteRangeRequest(key=b"k", range_end=b"l", prev_kv=True)),
        ("Txn", pb.TxnRequest(success=[{"request_range": {"key": b"k"}}])),
        ("Txn", pb.TxnRequest(success=[{"request_put": {"key": b"k", "prev_kv": True}}])),
        ("Txn", pb.TxnRequest(success=[{"request_delete_range": {"key": b"k", "prev_kv": True}}])),
    ],
)
@on_memory_network
async def test_large_responses_count_against_the_budget_of_their_connection(
    method: str, message: Message, monkeypatch: pytest.MonkeyPatch
) -> None:
    listening = socket.create_server(("127.0.0.1", 0))
    etcd = server(listening, 10)
    await etcd.start()
    async with connect(*listening.getsockname()) as client:
        put = pb.PutRequest(key=b"k", value=bytes(100_000))
        await client.unary(METHODS["Put"].path, put.SerializeToString())
        [memory] = (each.outgoing for each in etcd._server.connections)
        await client.unary(METHODS[method].path, message.SerializeToString())
        assert memory.building_bytes == 0
        await client.unary(METHODS["Put"].path, put.SerializeToString())
        memory.waiting_bytes += 1
        monkeypatch.setattr(slicing, "SMALL_BUDGET_BYTES", 0)
        monkeypatch.setattr(slicing, "STALLED_S", 0)
        with pytest.raises(CallFailed, match="UNAVAILABLE: too many bytes"):
            await client.unary(METHODS[method].path, message.SerializeToString())
    await etcd.stop(grace_s=5)
