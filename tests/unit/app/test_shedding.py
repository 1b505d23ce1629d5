"""A server that disconnects its clients still responds to the first request of each connection."""

import asyncio
from collections.abc import Iterator
from contextlib import closing, contextmanager

import pytest

from kvorum.app.http_protocol import HttpProtocol
from kvorum.app.web import WebServer
from kvorum.net.listen import bind
from kvorum.net.tls.connection import Gate, Handshakes, Rules
from tests.support.net.http1_wire import MemoryTransport, connected
from tests.support.net.memory_network import on_memory_network
from tests.support.rest.connections import fast_path, framework_app, put
from tests.support.rest.fake_service import FakeService
from tests.support.virtual_time import in_virtual_time
from tests.support.wait import soon

PROBE = b"GET /livez HTTP/1.1\r\nHost: k\r\n\r\n"
WRITE = put(b"1")
either_path = pytest.mark.parametrize("sent", [PROBE, WRITE], ids=["regular path", "fast path"])


@contextmanager
def connection() -> Iterator[tuple[HttpProtocol, MemoryTransport]]:
    service = FakeService()
    protocol, transport = connected(framework_app(service), fast_path(service))
    yield protocol, transport
    protocol.connection_lost(None)


async def use_once(protocol: HttpProtocol, transport: MemoryTransport, sent: bytes) -> None:
    protocol.data_received(sent)
    await soon(lambda: protocol.cycle.response_complete)
    transport.written.clear()


async def expect_last_response(transport: MemoryTransport) -> None:
    await soon(transport.is_closing)
    assert transport.written.startswith(b"HTTP/1.1 200 ")
    assert b"connection: close\r\n" in transport.written


@either_path
@in_virtual_time
async def test_a_new_connection_gets_one_response(sent) -> None:
    with connection() as (protocol, transport):
        protocol.shutdown()
        await asyncio.sleep(HttpProtocol.FIRST_REQUEST_S - 0.1)
        protocol.data_received(sent)
        await expect_last_response(transport)


@pytest.mark.parametrize("split", [5, -3], ids=["in the head", "in the body"])
@in_virtual_time
async def test_a_first_request_only_has_to_start_in_time(split) -> None:
    with connection() as (protocol, transport):
        protocol.shutdown()
        protocol.data_received(WRITE[:split])
        await asyncio.sleep(HttpProtocol.FIRST_REQUEST_S + 1)
        protocol.data_received(WRITE[split:])
        await expect_last_response(transport)


@in_virtual_time
async def test_a_silent_connection_is_closed_however_often_clients_are_shed() -> None:
    with connection() as (protocol, transport):
        for _ in range(2):
            protocol.shutdown()
            assert not transport.is_closing()
            await asyncio.sleep(0.6 * HttpProtocol.FIRST_REQUEST_S)
        assert transport.is_closing()
        assert not transport.written


@either_path
@in_virtual_time
async def test_an_idle_connection_that_was_used_is_closed_at_once(sent) -> None:
    with connection() as (protocol, transport):
        await use_once(protocol, transport, sent)
        protocol.shutdown()
        assert transport.is_closing()


@either_path
@in_virtual_time
async def test_a_later_request_whose_head_has_started_gets_its_response(sent) -> None:
    with connection() as (protocol, transport):
        await use_once(protocol, transport, sent)
        protocol.data_received(sent[:5])
        protocol.shutdown()
        protocol.data_received(sent[5:])
        await expect_last_response(transport)


@pytest.mark.parametrize(("sent", "status_line"), [(PROBE, b"HTTP/1.1 200 OK\r\n"), (b"", b"")])
@on_memory_network
async def test_a_stopping_server_waits_briefly_for_connections_at_its_tls_gate(sent, status_line):
    """Plain text passes through the gate too, and needs no certificates."""
    loop = asyncio.get_running_loop()
    rules = Rules(lambda: None, None, lambda _is_tls: None, close_on_expiry=False)
    gate = Gate(rules, Handshakes(loop.call_later, loop.time))
    server = WebServer(framework_app(FakeService()), connections_max=10, make_gate=lambda _: gate)
    sockets = bind("127.0.0.1", 0)
    serving = asyncio.create_task(server.serve(sockets=sockets))
    await soon(lambda: server.started)
    reader, writer = await asyncio.open_connection(*sockets[0].getsockname())
    await soon(lambda: gate.is_negotiating)

    server.should_exit = True
    with closing(writer):
        async with asyncio.timeout(1):
            await asyncio.sleep(0.3)
            writer.write(sent)
            assert await reader.readline() == status_line
            await serving
