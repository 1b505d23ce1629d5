"""The HTTP/2 client against kvorum's server and against grpcio's."""

import asyncio
import ssl
from collections.abc import AsyncIterator
from pathlib import Path

import grpc
import pytest

from kvorum.net.http2.calls import CallFailed, Status
from kvorum.net.http2.client import Client, connect
from tests.integration.http2.conftest import Running, running
from tests.support.net.tls_proxy import make_certificate
from tests.support.wait import soon


@pytest.fixture
async def client(server: Running) -> AsyncIterator[Client]:
    async with connect("127.0.0.1", server.port) as client:
        yield client


async def test_unary_calls(client: Client) -> None:
    large = bytes(range(256)) * 8192
    messages = [b"", b"short", large, b"another"] * 5
    responses = await asyncio.gather(*(client.unary("/test/echo", each) for each in messages))
    assert responses == messages
    metadata = (("token", "secret"), ("data-bin", "AP8"))
    assert await client.unary("/test/metadata", b"", metadata=metadata) == b"secret AP8"


async def test_errors(client: Client) -> None:
    for name, status, text in [
        ("refuse", Status.NOT_FOUND, "gone: 100 % ü"),
        ("unknown", Status.UNIMPLEMENTED, "unknown method /test/unknown"),
    ]:
        with pytest.raises(CallFailed) as failed:
            await client.unary(f"/test/{name}", "gone: 100 % ü".encode())
        assert (failed.value.status, failed.value.text) == (status, text)


async def test_deadlines_and_cancelled_tasks_reach_the_handler(
    server: Running, client: Client
) -> None:
    with pytest.raises(CallFailed) as failed:
        await client.unary("/test/wait", b"", timeout_s=0.05)
    assert failed.value.status is Status.DEADLINE_EXCEEDED
    await soon(lambda: server.given_up == ["/test/wait"])
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(client.unary("/test/wait", b""), 0.05)
    await soon(lambda: server.given_up == ["/test/wait"] * 2)


async def test_streams(client: Client) -> None:
    chat = client.stream("/test/chat")
    for message in (b"", b"short", bytes(2 << 20)):
        await chat.send(message)
        assert await chat.receive() == message
    chat.end_sending()
    assert await chat.receive() is None


async def test_a_stream_that_is_not_read_waits(client: Client) -> None:
    numbers = client.stream("/test/count")
    await numbers.send(b"2000", last=True)
    assert await client.unary("/test/echo", b"meanwhile") == b"meanwhile"
    for number in range(2000):
        assert await numbers.receive() == str(number).encode().rjust(10_000)
    assert await numbers.receive() is None


async def test_a_stopping_server_fails_streams_and_rejects_new_calls(
    server: Running, client: Client
) -> None:
    waiting = client.stream("/test/wait_in_stream")
    assert await waiting.receive() == b"waiting"
    await server.server.stop("going", grace_s=60)
    with pytest.raises(CallFailed) as failed:
        await waiting.receive()
    assert (failed.value.status, failed.value.text) == (Status.UNAVAILABLE, "going")
    with pytest.raises(CallFailed, match="UNAVAILABLE"):
        await client.unary("/test/echo", b"")


async def test_tls(tmp_path: Path) -> None:
    certificate, key = make_certificate(tmp_path)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    async with (
        running(tls=context) as started,
        connect(
            "127.0.0.1", started.port, tls=ssl.create_default_context(cafile=certificate)
        ) as client,
    ):
        assert await client.unary("/test/echo", bytes(1 << 20)) == bytes(1 << 20)


async def test_a_server_of_grpcio() -> None:
    async def double(message: bytes, _context: object) -> bytes:
        return message * 2

    async def repeat(
        messages: AsyncIterator[bytes], context: grpc.aio.ServicerContext[bytes, bytes]
    ) -> AsyncIterator[bytes]:
        async for message in messages:
            yield message
        await context.abort(grpc.StatusCode.DATA_LOSS, "100 %")

    server = grpc.aio.server()
    methods: dict[str, grpc.RpcMethodHandler[bytes, bytes]] = {
        "Double": grpc.unary_unary_rpc_method_handler(double),
        "Repeat": grpc.stream_stream_rpc_method_handler(repeat),
    }
    server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler("test", methods),))
    port = server.add_insecure_port("127.0.0.1:0")
    await server.start()
    try:
        async with connect("127.0.0.1", port) as client:
            half = bytes(1 << 20)
            responses = await asyncio.gather(
                *(client.unary("/test/Double", half) for _ in range(5))
            )
            assert responses == [half * 2] * 5
            call = client.stream("/test/Repeat")
            for message in (b"a", half):
                await call.send(message)
                assert await call.receive() == message
            call.end_sending()
            with pytest.raises(CallFailed) as failed:
                await call.receive()
            assert (failed.value.status, failed.value.text) == (Status.DATA_LOSS, "100 %")
    finally:
        await server.stop(None)
