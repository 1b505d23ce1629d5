"""A loopback HTTP/2 server with one method for each kind of behaviour."""

import asyncio
import ssl
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from typing import NamedTuple

import pytest
import uvloop

from kvorum.net.http2.calls import (
    CallFailed,
    Handlers,
    KeepaliveConfig,
    Limits,
    Status,
    StreamCall,
    UnaryCall,
)
from kvorum.net.http2.server import Server


class Running(NamedTuple):
    """A running server. ``given_up`` lists the paths of calls that clients cancelled."""

    server: Server
    port: int
    given_up: list[str]


def _echo(call: UnaryCall, message: bytes) -> None:
    call.respond(message)


def _metadata(call: UnaryCall, _message: bytes) -> None:
    call.respond(f"{call.metadata['token']} {call.metadata['data-bin']}".encode())


def _refuse(_call: UnaryCall, message: bytes) -> None:
    raise CallFailed(Status.NOT_FOUND, message.decode())


async def _chat(call: StreamCall) -> None:
    while (message := await call.receive()) is not None:
        await call.send(message)


async def _count(call: StreamCall) -> None:
    """Stream the requested number of 10,000-byte messages."""
    count = await call.receive()
    for number in range(int(count or b"0")):
        await call.send(str(number).encode().rjust(10_000))


@asynccontextmanager
async def running(
    http1: Callable[[], asyncio.Protocol] | None = None,
    tls: ssl.SSLContext | None = None,
    limits: Limits | None = None,
    fallback: Callable[[], asyncio.Protocol] | None = None,
    keepalive: KeepaliveConfig | None = None,
) -> AsyncIterator[Running]:
    given_up: list[str] = []

    def wait(call: UnaryCall, _message: bytes) -> None:
        call.on_end(lambda: given_up.append(call.path))

    async def wait_in_stream(call: StreamCall) -> None:
        await call.send(b"waiting")
        try:
            await asyncio.Event().wait()
        finally:
            given_up.append(call.path)

    unary = {"echo": _echo, "metadata": _metadata, "refuse": _refuse, "wait": wait}
    stream = {"chat": _chat, "count": _count, "wait_in_stream": wait_in_stream}
    handlers = Handlers(
        {f"/test/{name}": handler for name, handler in unary.items()},
        {f"/test/{name}": handler for name, handler in stream.items()},
    )
    server = Server(handlers, http1=http1, limits=limits, fallback=fallback, keepalive=keepalive)
    if tls is not None:
        tls.set_alpn_protocols(["h2"])
    loop = asyncio.get_running_loop()
    listener = await loop.create_server(server, "127.0.0.1", 0, ssl=tls)
    try:
        yield Running(server, listener.sockets[0].getsockname()[1], given_up)
    finally:
        listener.close()
        await server.stop("the test is over", grace_s=0)


@pytest.fixture
async def server() -> AsyncIterator[Running]:
    async with running() as started:
        yield started


def pytest_asyncio_loop_factories() -> Mapping[str, Callable[[], asyncio.AbstractEventLoop]]:
    """Run each test on asyncio and on uvloop, which nodes use and whose transports differ."""
    return {"asyncio": asyncio.new_event_loop, "uvloop": uvloop.new_event_loop}
