"""Keepalive detects connections whose peer has gone silent."""

import asyncio
from contextlib import suppress

import pytest

from kvorum.net.http2 import frames
from kvorum.net.http2.calls import CallFailed, KeepaliveConfig, Limits, Status
from kvorum.net.http2.client import Client
from tests.integration.http2.conftest import Running, running
from tests.support.wait import soon

SHORT = KeepaliveConfig(idle_s=0.02, timeout_s=0.05)


async def _client(port: int, keepalive: KeepaliveConfig) -> Client:
    loop = asyncio.get_running_loop()
    _, client = await loop.create_connection(
        lambda: Client("http", "here", Limits(), keepalive), "127.0.0.1", port
    )
    return client


async def test_a_silent_server_times_out() -> None:
    silent = await asyncio.get_running_loop().create_server(asyncio.Protocol, "127.0.0.1", 0)
    client = await _client(silent.sockets[0].getsockname()[1], SHORT)
    with pytest.raises(CallFailed) as failed:
        await client.unary("/test/echo", b"")
    assert failed.value.status is Status.UNAVAILABLE
    silent.close()
    await client.close()


async def test_acknowledged_pings_keep_the_connection_open(server: Running) -> None:
    client = await _client(server.port, SHORT._replace(timeout_s=60))
    waiting = client.stream("/test/wait_in_stream")
    assert await waiting.receive() == b"waiting"
    connection = next(iter(server.server.connections)).connection
    pings: list[int] = []
    assert connection is not None
    control = connection.control

    def count(kind: int, stream_id: int, flags: int, payload: bytes) -> None:
        pings.append(kind)
        control(kind, stream_id, flags, payload)

    connection.control = count  # type: ignore[method-assign]
    await soon(lambda: pings.count(frames.PING) >= 3)
    assert not waiting.is_over
    await client.close()


async def test_a_server_gives_up_silent_clients() -> None:
    async with running(keepalive=SHORT) as started:
        _, writer = await asyncio.open_connection("127.0.0.1", started.port)
        writer.write(frames.PREFACE + frames.settings({}))
        await soon(lambda: started.server.connections)
        await soon(lambda: not started.server.connections)
        writer.close()
        with suppress(ConnectionError):
            await writer.wait_closed()
