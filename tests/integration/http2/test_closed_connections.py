"""Closed connections leave no reference cycles."""

import asyncio
import gc

from kvorum.net.http2.calls import Handlers, KeepaliveConfig, Limits
from kvorum.net.http2.client import Client
from kvorum.net.http2.connection import Connection
from kvorum.net.http2.server import Server
from tests.support.net.http2_wire import (
    echo,
)


def connections() -> int:
    return sum(isinstance(one, Connection) for one in gc.get_objects())


async def talk(port: int) -> None:
    loop = asyncio.get_running_loop()
    _, client = await loop.create_connection(
        lambda: Client("http", "localhost", Limits(), KeepaliveConfig(60, 60)), "127.0.0.1", port
    )
    assert await client.unary("/test/echo", b"hello") == b"hello"
    assert connections() == 2
    await client.close()


async def test_an_ended_connection_takes_no_memory() -> None:
    gc.collect()
    gc.disable()
    try:
        server = Server(Handlers({"/test/echo": echo}, {}), keepalive=KeepaliveConfig(60, 60))
        listening = await asyncio.get_running_loop().create_server(server, "127.0.0.1", 0)
        async with listening:
            await talk(listening.sockets[0].getsockname()[1])
            async with asyncio.timeout(10):
                while connections():  # noqa: ASYNC110 - the collector sets no event
                    await asyncio.sleep(0.01)
    finally:
        gc.enable()
