"""The server's connection handling, independent of the methods called."""

import asyncio
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any, cast

import grpc
import pytest

from kvorum.net.http2 import frames, server, server_calls
from kvorum.net.http2.calls import Limits
from kvorum.net.http2.frames import PREFACE, ErrorCode, Setting
from kvorum.net.http2.server import HTTP1_STARTS_MAX
from tests.integration.http2.conftest import Running, running
from tests.integration.http2.grpc_calls import unary
from tests.support.net.http2_wire import data, headers, split
from tests.support.net.tls_proxy import make_certificate
from tests.support.wait import soon


@asynccontextmanager
async def connected(port: int) -> AsyncIterator[tuple[asyncio.StreamReader, asyncio.StreamWriter]]:
    reader, writer = await asyncio.open_connection("127.0.0.1", port, limit=1024)
    try:
        yield reader, writer
    finally:
        writer.transport.abort()


class Http1(asyncio.Protocol):
    """A fake HTTP/1 protocol that echoes what it receives."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)

    def data_received(self, data: bytes) -> None:
        self._transport.write(b"1.1: " + data)


@pytest.mark.parametrize("pieces", [[b"GET / HTTP/1.1"], [b"PR", b"OPFIND"], [b"P", b"OST"]])
async def test_a_connection_without_the_http2_preface_is_handed_to_http1(
    pieces: list[bytes],
) -> None:
    async with running(http1=Http1) as started, connected(started.port) as (reader, writer):
        for piece in pieces[:-1]:
            writer.write(piece)
            await writer.drain()
        writer.write(pieces[-1])
        whole = b"".join(pieces)
        response = b""
        while not response.endswith(pieces[-1]):
            response += await reader.readexactly(1)
        assert response.replace(b"1.1: ", b"") == whole
        assert not started.server.connections, "it is not this server's any longer"


async def test_http1_is_disconnected_without_a_fallback(server: Running) -> None:
    async with connected(server.port) as (reader, writer):
        writer.write(b"GET / HTTP/1.1\r\n\r\n")
        assert await reader.read() == b""


async def test_tls_offers_http_2(tmp_path: Path) -> None:
    certificate, key = make_certificate(tmp_path)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    credentials = grpc.ssl_channel_credentials(certificate.read_bytes())
    async with (
        running(tls=context) as started,
        grpc.aio.secure_channel(f"127.0.0.1:{started.port}", credentials) as channel,
    ):
        echo = unary(channel, "echo")
        assert await echo(bytes(1 << 20)) == bytes(1 << 20)


async def test_a_protocol_error_is_explained_in_goaway(server: Running) -> None:
    async with connected(server.port) as (reader, writer):
        writer.write(PREFACE + frames.frame(frames.PING, 0, 0, b"short"))
        *_, goodbye = split(await reader.read())
        assert goodbye.kind == frames.GOAWAY
        assert goodbye.payload[4:8] == ErrorCode.FRAME_SIZE_ERROR.to_bytes(4)
        assert goodbye.payload[8:].startswith(b"PING has 5 bytes")


async def test_thousands_of_pipelined_calls_are_served_in_order(server: Running) -> None:
    count = 5000
    async with connected(server.port) as (reader, writer):
        windows = frames.window_update(0, 1 << 30)
        calls = b"".join(headers(n) + data(b"%d" % n, n) for n in range(1, 2 * count, 2))
        writer.write(PREFACE + windows + calls)
        response = b""
        while response.count(b"grpc-status") < count:
            response += await reader.read(1 << 20)
        found = split(response)
        assert [f.payload[5:] for f in found if f.kind == frames.DATA] == [
            b"%d" % n for n in range(1, 2 * count, 2)
        ]


async def test_a_connection_that_says_nothing_ends(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "PREFACE_S", 0.05)
    async with running() as started, connected(started.port) as (reader, writer):
        writer.write(PREFACE[:10])
        assert await reader.read() == b""


async def test_a_client_that_does_not_read_is_not_read_either(server: Running) -> None:
    """Responses would otherwise pile up. All of them arrive once the client reads."""
    count, body = 2000, bytes(16_000)
    async with connected(server.port) as (reader, writer):
        writer.write(PREFACE + frames.window_update(0, 1 << 30))
        for stream_id in range(1, 2 * count, 2):
            writer.write(headers(stream_id) + data(body, stream_id))
        await soon(lambda: any(not one.transport.is_reading() for one in server.server.connections))
        (connection,) = server.server.connections
        assert connection.transport.get_write_buffer_size() < 1 << 20
        end = frames.header_frames(2 * count - 1, server_calls.SUCCESS, end_stream=True)
        response = bytearray()
        while not response.endswith(end):
            response += await reader.read(1 << 20)
        assert (
            sum(len(f.payload) - 5 for f in split(bytes(response)) if f.kind == frames.DATA)
            == 32_000_000
        )


async def test_a_client_that_stops_reading_is_served_again_once_it_reads() -> None:
    no_windows = frames.settings({Setting.INITIAL_WINDOW_SIZE: 0})
    async with (
        running(limits=Limits(waiting_bytes_max=10_000, unread_s=0.05)) as started,
        connected(started.port) as (reader, writer),
    ):
        writer.write(PREFACE + no_windows + headers(1) + data(bytes(16_000), 1))
        await soon(lambda: any(each.connection for each in started.server.connections))
        connection = next(iter(started.server.connections)).connection
        assert connection is not None
        assert connection.is_reading
        await soon(lambda: not connection.is_reading)
        writer.write(frames.settings({Setting.INITIAL_WINDOW_SIZE: 1 << 20}))
        await soon(lambda: connection.is_reading)
        writer.write(headers(3) + data(b"again", 3))
        response = b""
        while b"again" not in response:
            response += await reader.read(1 << 20)


async def test_a_client_that_never_reads_is_disconnected() -> None:
    """New calls would be rejected much earlier, but these were all accepted already."""
    async with (
        running(limits=Limits(waiting_bytes_max=100_000, unread_s=0.05)) as started,
        connected(started.port) as (reader, writer),
    ):
        no_windows = frames.settings({Setting.INITIAL_WINDOW_SIZE: 0})
        begun = b"".join(headers(stream_id) for stream_id in range(1, 121, 2))
        writer.write(PREFACE + no_windows + begun)
        for stream_id in range(1, 121, 2):
            writer.write(data(bytes(16_000), stream_id))
        with suppress(ConnectionResetError):
            while await reader.read(1 << 20):
                pass
        assert not started.server.connections


async def test_a_burst_of_http1_clients_is_spread_over_iterations() -> None:
    """Each gets all of its input in order. One of them is closed while it waits."""
    count, loop = 3 * HTTP1_STARTS_MAX, asyncio.get_running_loop()
    recent, most = set[asyncio.Protocol](), 0

    class Echo(asyncio.Protocol):
        def connection_made(self, transport: Any) -> None:
            nonlocal most
            self.transport = transport
            recent.add(self)
            most = max(most, len(recent))
            loop.call_soon(recent.discard, self)

        def data_received(self, data: bytes) -> None:
            self.transport.write(data)

    async with running(http1=Echo) as server:
        clients = [await asyncio.open_connection("127.0.0.1", server.port) for _ in range(count)]
        await soon(lambda: len(server.server.connections) == count)
        for _, writer in clients:
            writer.write(b"GET /")
        async with asyncio.timeout(60):
            while not server.server._http1_waiting:  # noqa: ASYNC110 - it must see each iteration
                await asyncio.sleep(0)
        closed = list(server.server._http1_waiting)[-1].transport
        closed_address = closed.get_extra_info("peername")
        closed.abort()
        for reader, writer in clients:
            if writer.get_extra_info("sockname") != closed_address:
                writer.write(b"rest")
                assert await reader.readexactly(9) == b"GET /rest"
            writer.close()
            await writer.wait_closed()
    assert most <= 2 * HTTP1_STARTS_MAX
