"""HTTP/2 requests that are not gRPC, served by an ASGI application."""

import asyncio
from typing import Any

import pytest

from kvorum.net.http2 import frames, hpack
from kvorum.net.http2.frames import ErrorCode
from kvorum.net.http2.server_calls import BODY_S
from tests.support.net.http2_wire import Frame, Wire, data, headers, message, resets, trailers
from tests.support.virtual_time import in_virtual_time


def request(method: str, path: str = "/", *, end: bool = True) -> bytes:
    fields = [(":method", method), (":scheme", "http"), (":path", path), (":authority", "here")]
    return frames.header_frames(1, hpack.encode(fields), end_stream=end)


async def exchange(wire: Wire, *sent: bytes) -> list[Frame]:
    """Send frames, and return those that arrive until the virtual clock advances."""
    wire.send(*sent)
    await asyncio.sleep(1)
    return wire.read()


def body_of(response: list[Frame]) -> bytes:
    return b"".join(frame.payload for frame in response if frame.kind == frames.DATA)


async def mirror(scope: Any, receive: Any, send: Any) -> None:
    body = f"{scope['path']} {scope['query_string']!r} {scope['headers']} ".encode()
    while (event := await receive()).get("more_body"):
        body += event["body"]
    fields = [(b"Connection", b"close"), (b"X-Method", scope["method"].encode())]
    await send({"type": "http.response.start", "status": 201, "headers": fields})
    await send({"type": "http.response.body", "body": body})


async def endless(_scope: Any, _receive: Any, send: Any) -> None:
    await send({"type": "http.response.start", "status": 200})
    while True:
        await send({"type": "http.response.body", "body": bytes(10_000), "more_body": True})


@in_virtual_time
async def test_a_request_shares_its_connection_with_grpc() -> None:
    wire = Wire(app=mirror)
    parts = frames.frame(frames.DATA, 0, 1, b"a"), frames.frame(frames.DATA, 1, 1, b"b")
    response = await exchange(wire, request("POST", "/a%20b?c=d", end=False), *parts)
    assert trailers(response) == {":status": "201", "x-method": "POST"}
    assert body_of(response) == b"/a b b'c=d' [(b'host', b'here')] ab"
    assert response[-1].flags == frames.END_STREAM
    assert message(wire.ask(headers(3), data(b"echo", 3)), 3) == b"echo"
    assert not wire.connection.streams


@in_virtual_time
async def test_head_has_no_body() -> None:
    response = await exchange(Wire(app=mirror), request("HEAD"))
    assert (body_of(response), response[-1].flags) == (b"", frames.END_STREAM)


@in_virtual_time
async def test_a_stream_follows_flow_control_survives_goaway_and_ends_with_its_client() -> None:
    wire = Wire(app=endless)
    wire.send(request("GET"))
    received = b"".join([body_of(await exchange(wire)) for _ in range(10)])
    assert len(received) == frames.WINDOW_BYTES
    assert wire.outgoing.waiting_bytes <= 10_000
    wire.connection.stop("stopping")
    await exchange(wire)
    assert wire.connection.tasks
    await exchange(wire, frames.reset(1, ErrorCode.CANCEL))
    assert not wire.connection.tasks
    assert wire.outgoing.waiting_bytes == 0


@in_virtual_time
async def test_a_body_that_never_arrives_resets_the_stream() -> None:
    wire = Wire(app=mirror)
    assert await exchange(wire, request("POST", end=False)) == []
    await asyncio.sleep(BODY_S)
    assert resets(wire.read()) == {1: ErrorCode.CANCEL}
    assert not wire.connection.streams


@pytest.mark.parametrize("has_started", [False, True])
@in_virtual_time
async def test_a_failed_application_never_looks_successful(*, has_started: bool) -> None:
    async def broken(_scope: Any, _receive: Any, send: Any) -> None:
        if has_started:
            await send({"type": "http.response.start", "status": 200})
        raise RuntimeError("broken")

    response = await exchange(Wire(app=broken), request("GET"))
    assert trailers(response)[":status"] == ("200" if has_started else "500")
    assert bool(resets(response)) == has_started
