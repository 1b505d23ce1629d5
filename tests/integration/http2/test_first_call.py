"""A connection whose first call is for an unknown method is relayed unchanged."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress

import grpc
import pytest

from kvorum.net.http2 import frames
from kvorum.net.http2.client import connect
from kvorum.transport.grpcio_bridge import Relays
from tests.integration.http2.conftest import running
from tests.integration.http2.grpc_calls import stream, unary
from tests.support.net.http2_wire import Frame, split


@pytest.fixture
async def relays() -> AsyncIterator[Relays]:
    """Relay to a grpcio server, which closes connections on unexpected acknowledgements."""

    async def double(message: bytes, _context: object) -> bytes:
        return message * 2

    server = grpc.aio.server()
    methods: dict[str, grpc.RpcMethodHandler[bytes, bytes]] = {
        "double": grpc.unary_unary_rpc_method_handler(double)
    }
    server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler("test", methods),))
    relays = Relays(100)
    relays.bind(lambda path: server.add_insecure_port(f"unix:{path}"))
    await server.start()
    yield relays
    await server.stop(None)
    await relays.close(grace_s=60)


async def test_clients_of_grpcio(relays: Relays) -> None:
    large = bytes(1 << 20)
    async with running(fallback=relays) as started:
        for name, factor in (("double", 2), ("echo", 1)):
            own = [("grpc.use_local_subchannel_pool", 1)]  # channels may share connections
            address = f"127.0.0.1:{started.port}"
            async with grpc.aio.insecure_channel(address, options=own) as channel:
                call = unary(channel, name)
                for message in (b"short", large):
                    assert await call(message) == message * factor
        async with connect("127.0.0.1", started.port) as client:
            assert await client.unary("/test/double", large) == large * 2


async def test_calls_for_the_fallback_server_use_their_own_connection(
    relays: Relays,
) -> None:
    async with (
        running(fallback=relays) as started,
        grpc.aio.insecure_channel(f"127.0.0.1:{started.port}") as channel,
    ):
        chat = stream(channel, "chat")()
        for message in (b"one", b"two"):
            await chat.write(message)
            assert await chat.read() == message
            assert await unary(channel, "double")(message) == message * 2
        await chat.done_writing()
        assert await chat.code() is grpc.StatusCode.OK


async def _read_frame(reader: asyncio.StreamReader) -> Frame:
    head = await reader.readexactly(frames.HEAD_BYTES)
    (found,) = split(head + await reader.readexactly(int.from_bytes(head[:3])))
    return found


async def test_an_idle_connection_gets_ping_acks_until_the_server_stops() -> None:
    async with running(fallback=Relays(100)) as started:
        reader, writer = await asyncio.open_connection("127.0.0.1", started.port)
        writer.write(frames.PREFACE + frames.frame(frames.PING, 0, 0, b"12345678"))
        assert (await _read_frame(reader)).kind == frames.SETTINGS
        assert await _read_frame(reader) == (frames.PING, frames.ACK, 0, b"12345678")
        await started.server.stop("going", grace_s=60)
        assert await reader.read() == b""
        writer.close()
        await writer.wait_closed()


async def test_a_connection_that_was_accepted_too_late_is_cut_off() -> None:
    async with running(fallback=Relays(100)) as started:
        await started.server.stop("going", grace_s=60)
        reader, writer = await asyncio.open_connection("127.0.0.1", started.port)
        with suppress(ConnectionResetError):
            assert await reader.read() == b""
        assert not started.server.connections
        writer.close()
        with suppress(ConnectionResetError):
            await writer.wait_closed()


async def test_a_broken_first_call_ends_the_connection() -> None:
    async with running(fallback=Relays(100)) as started:
        reader, writer = await asyncio.open_connection("127.0.0.1", started.port)
        writer.write(frames.PREFACE + frames.frame(frames.HEADERS, frames.END_HEADERS, 1, b"\x80"))
        assert (await _read_frame(reader)).kind == frames.SETTINGS
        assert (await _read_frame(reader)).kind == frames.GOAWAY
        assert await reader.read() == b""
        writer.close()
        await writer.wait_closed()
