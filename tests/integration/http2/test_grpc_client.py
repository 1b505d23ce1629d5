"""The grpcio client against kvorum's HTTP/2 server."""

import asyncio
from collections.abc import AsyncIterator

import grpc
import pytest

from tests.integration.http2.conftest import Running
from tests.integration.http2.grpc_calls import stream, unary
from tests.support.wait import soon

Code = grpc.StatusCode


@pytest.fixture
async def channel(server: Running) -> AsyncIterator[grpc.aio.Channel]:
    options = [("grpc.max_receive_message_length", -1)]
    async with grpc.aio.insecure_channel(f"127.0.0.1:{server.port}", options=options) as channel:
        yield channel


async def _fails(call: grpc.aio.Call) -> tuple[grpc.StatusCode, str | None]:
    return await call.code(), await call.details()


async def test_unary_calls(channel: grpc.aio.Channel) -> None:
    echo = unary(channel, "echo")
    assert await echo(b"hello") == b"hello"
    assert await asyncio.gather(*(echo(b"%d" % n) for n in range(100))) == [
        b"%d" % n for n in range(100)
    ]


async def test_large_messages(channel: grpc.aio.Channel) -> None:
    echo = unary(channel, "echo")
    large = bytes(range(256)) * 8192
    assert await asyncio.gather(*(echo(large) for _ in range(5))) == [large] * 5
    text = "grpc: received message larger than max (2097153 vs. 2097152)"
    assert await _fails(echo(large + b"1")) == (Code.RESOURCE_EXHAUSTED, text)


async def test_metadata(channel: grpc.aio.Channel) -> None:
    sent = (("token", "secret"), ("data-bin", b"\0\xff"))
    assert await unary(channel, "metadata")(b"", metadata=sent) == b"secret AP8"


async def test_errors(channel: grpc.aio.Channel) -> None:
    refuse = unary(channel, "refuse")
    assert await _fails(refuse("gone: 100 % ü".encode())) == (Code.NOT_FOUND, "gone: 100 % ü")
    unknown = unary(channel, "unknown")
    assert await _fails(unknown(b"")) == (Code.UNIMPLEMENTED, "unknown method /test/unknown")
    packed = unary(channel, "echo")(bytes(9999), compression=grpc.Compression.Deflate)
    assert await packed.code() == Code.UNIMPLEMENTED


async def test_compressed_messages(channel: grpc.aio.Channel) -> None:
    gzip = grpc.Compression.Gzip
    assert await unary(channel, "echo")(bytes(9999), compression=gzip) == bytes(9999)
    chat = stream(channel, "chat")(compression=gzip)
    for message in (b"", b"short", bytes(2 << 20)):
        await chat.write(message)
        assert await chat.read() == message
    await chat.done_writing()
    assert await chat.code() == Code.OK


async def test_a_deadline_and_a_cancellation_reach_the_handler(
    server: Running, channel: grpc.aio.Channel
) -> None:
    wait = unary(channel, "wait")
    assert await wait(b"", timeout=0.05).code() == Code.DEADLINE_EXCEEDED
    await soon(lambda: server.given_up == ["/test/wait"])
    waiting = stream(channel, "wait_in_stream")()
    assert await waiting.read() == b"waiting"
    waiting.cancel()
    await soon(lambda: server.given_up == ["/test/wait", "/test/wait_in_stream"])


async def test_streams(channel: grpc.aio.Channel) -> None:
    chat = stream(channel, "chat")()
    for message in (b"", b"short", bytes(2 << 20)):
        await chat.write(message)
        assert await chat.read() == message
    await chat.done_writing()
    assert await chat.read() is grpc.aio.EOF
    assert await chat.code() == Code.OK


async def test_a_stream_that_is_not_read_waits(channel: grpc.aio.Channel) -> None:
    numbers = stream(channel, "count")()
    await numbers.write(b"2000")
    assert await unary(channel, "echo")(b"meanwhile") == b"meanwhile"
    for number in range(2000):
        assert await numbers.read() == str(number).encode().rjust(10_000)
    assert await numbers.read() is grpc.aio.EOF


async def test_a_stopping_server_fails_streams_with_unavailable(
    server: Running, channel: grpc.aio.Channel
) -> None:
    waiting = stream(channel, "wait_in_stream")()
    assert await waiting.read() == b"waiting"
    await server.server.stop("going", grace_s=60)
    assert await _fails(waiting) == (Code.UNAVAILABLE, "going")
    assert not server.server.connections
