"""Closed connections and abandoned calls leave no reference cycles."""

import asyncio
from contextlib import asynccontextmanager

from kvorum.net.http2.calls import Handlers, KeepaliveConfig, Limits
from kvorum.net.http2.client import Client
from kvorum.net.http2.connection import Connection, ConnectionProtocol
from kvorum.net.http2.server import Server
from kvorum.net.http2.server_calls import ServerCall
from tests.support.cycles import count_instances, without_collection
from tests.support.net.http2_wire import echo

KEEPALIVE = KeepaliveConfig(60, 60)


@asynccontextmanager
async def frees(kind, handlers, **options):
    """Yield a server's port, and then wait until the new objects of ``kind`` are gone."""
    with without_collection():
        before = count_instances(kind)
        server = Server(handlers, keepalive=KEEPALIVE, **options)
        async with await asyncio.get_running_loop().create_server(server, "127.0.0.1", 0) as bound:
            yield bound.sockets[0].getsockname()[1]
            async with asyncio.timeout(10):
                while count_instances(kind) > before:  # noqa: ASYNC110 - freeing sets no event
                    await asyncio.sleep(0.01)


async def connect(port):
    _, client = await asyncio.get_running_loop().create_connection(
        lambda: Client("http", "localhost", Limits(), KEEPALIVE), "127.0.0.1", port
    )
    return client


async def test_an_ended_connection_takes_no_memory() -> None:
    async with frees(Connection, Handlers({"/test/echo": echo}, {})) as port:
        client = await connect(port)
        assert await client.unary("/test/echo", b"hello") == b"hello"
        assert count_instances(Connection) >= 2
        await client.close()
        del client


async def test_an_abandoned_stream_takes_no_memory() -> None:
    async def respond_and_wait(call):
        await call.send(b"waiting")
        started.set()
        await asyncio.Event().wait()

    started = asyncio.Event()
    async with frees(ServerCall, Handlers({}, {"/test/wait": respond_and_wait})) as port:
        client = await connect(port)
        waiting = asyncio.ensure_future(client.unary("/test/wait", b""))
        await started.wait()
        waiting.cancel()
        await client.close()


async def test_a_connection_that_is_handed_over_takes_no_memory() -> None:
    class Closing(asyncio.Protocol):
        def connection_made(self, transport):
            transport.close()

    async with frees(ConnectionProtocol, Handlers({}, {}), http1=Closing) as port:
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        writer.write(b"GET /version HTTP/1.1\r\nhost: k\r\n\r\n")
        assert await reader.read() == b""
        writer.close()
