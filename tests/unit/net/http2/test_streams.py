"""Streaming calls, and graceful shutdown."""

import asyncio
from collections.abc import Awaitable, Callable

import pytest

from kvorum.net.http2 import frames
from kvorum.net.http2.calls import CallFailed, Handlers, Status, StreamCall
from kvorum.net.http2.frames import ErrorCode
from kvorum.net.http2.server_calls import StreamServerCall
from tests.support.net.http2_wire import (
    Frame,
    Wire,
    data,
    echo,
    echo_all,
    fields,
    framed,
    headers,
    message,
    resets,
    settings,
    trailers,
)
from tests.support.wait import soon


def _wire(handler: Callable[[StreamCall], Awaitable[None]]) -> Wire:
    async def run(call: StreamCall) -> None:
        await handler(call)

    return Wire(Handlers({"/test/unary": echo}, {"/test/echo": run}))


async def _all(wire: Wire, answer: list[Frame] | None = None) -> list[Frame]:
    """Return everything that the server sends until all handlers have ended."""
    await soon(lambda: not wire.connection.tasks)
    return (answer or []) + wire.read()


async def test_messages_go_both_ways_until_both_have_ended() -> None:
    wire = _wire(echo_all)
    wire.send(headers(), data(b"one", end=False), frames.frame(frames.DATA, 0, 1, framed(b"2")[:3]))
    await soon(lambda: wire.outgoing.frames)
    opening, first = wire.read()
    assert fields(opening.payload)[":status"] == "200"
    assert first.payload == framed(b"one")
    wire.send(frames.frame(frames.DATA, frames.END_STREAM, 1, framed(b"2")[3:]))
    second, end = await _all(wire)
    assert second.payload == framed(b"2")
    assert fields(end.payload) == {"grpc-status": "0"}
    assert end.flags & frames.END_STREAM
    assert not wire.connection.streams


async def test_a_stream_without_messages_is_a_success_too() -> None:
    flags = frames.END_HEADERS | frames.END_STREAM
    wire = _wire(echo_all)
    wire.send(headers(flags=flags))
    assert [frame.kind for frame in await _all(wire)] == [frames.HEADERS] * 2


async def test_messages_are_taken_as_they_come() -> None:
    taken: list[bytes] = []

    async def take_all(call: StreamCall) -> None:
        assert isinstance(call, StreamServerCall)
        assert await call.receive() == b"first"
        await call.receive_all(taken.append)

    wire = _wire(take_all)
    wire.send(headers(), data(b"first", end=False), data(b"", end=False), data(b"2", end=False))
    await soon(lambda: taken == [b"", b"2"])
    wire.send(data(b"3", end=False))
    assert taken == [b"", b"2", b"3"], "without a turn of the event loop"
    wire.send(data(b"4"))
    assert trailers(await _all(wire)) == {"grpc-status": "0"}
    assert taken[3:] == [b"4"]
    assert wire.connection.held_bytes == 0


async def test_a_message_callback_may_fail_the_call() -> None:
    taken: list[bytes] = []

    def take(message: bytes) -> None:
        taken.append(message)
        if message == b"bad":
            raise CallFailed(Status.INVALID_ARGUMENT, "bad")

    async def take_all(call: StreamCall) -> None:
        assert isinstance(call, StreamServerCall)
        await call.receive_all(take)

    wire = _wire(take_all)
    wire.send(headers())
    await asyncio.sleep(0)  # Let the handler start.
    wire.send(data(b"bad", end=False), data(b"late", end=False))
    assert trailers(await _all(wire))["grpc-status"] == "3"
    assert taken == [b"bad"]


async def _fail(call: StreamCall) -> None:
    await call.send(b"first")
    raise CallFailed(Status.ABORTED, "enough")


async def _break(_call: StreamCall) -> None:
    raise ZeroDivisionError


async def test_a_handler_ends_the_stream_by_an_error(caplog: pytest.LogCaptureFixture) -> None:
    wire = _wire(_fail)
    wire.send(headers())
    response = await _all(wire)
    assert message(response) == b"first"
    assert trailers(response) == {"grpc-status": "10", "grpc-message": "enough"}
    assert resets(response) == {1: ErrorCode.NO_ERROR}, "the client had not ended"
    assert not caplog.records
    wire = _wire(_break)
    wire.send(headers())
    assert trailers(await _all(wire))["grpc-status"] == "13"
    assert len(caplog.records) == 1


async def test_sending_waits_for_the_client_and_ends_with_it() -> None:
    steps: list[str] = []

    async def send_two(call: StreamCall) -> None:
        try:
            await call.send(b"one")
            steps.append("sent")
            await call.send(b"two")
        finally:
            steps.append("over")

    wire = _wire(send_two)
    wire.send(settings(INITIAL_WINDOW_SIZE=5), headers())
    await soon(lambda: wire.outgoing.waiting_bytes)
    response = wire.read()
    assert (steps, wire.outgoing.waiting_bytes) == ([], 3)
    response += wire.ask(frames.window_update(1, 3))
    assert message(response) == b"one"
    await soon(lambda: wire.outgoing.waiting_bytes == 8)
    assert steps == ["sent"]
    wire.send(frames.reset(1, ErrorCode.CANCEL))
    await soon(lambda: steps == ["sent", "over"])
    assert wire.outgoing.waiting_bytes == 0
    assert wire.read() == []


async def test_a_stream_ends_at_its_deadline() -> None:
    ended: list[str] = []

    async def wait(call: StreamCall) -> None:
        call.on_end(lambda: ended.append("told"))
        try:
            await call.receive()
        finally:
            ended.append("cancelled")

    wire = _wire(wait)
    wire.send(headers(more=[("grpc-timeout", "3S")]))
    assert wire.connection.next_deadline_s == 1003
    await asyncio.sleep(0)  # Let the handler start.
    wire.now_s = 1003
    wire.connection.expire()
    assert trailers(await _all(wire))["grpc-status"] == "4"
    assert ended == ["told", "cancelled"]


async def test_a_server_that_stops_ends_streams_and_serves_what_is_under_way() -> None:
    wire = _wire(echo_all)
    wire.send(headers(1))
    await asyncio.sleep(0)  # Let the handler start.
    wire.connection.stop("going")
    first = await _all(wire)
    assert [frame.kind for frame in first[:2]] == [frames.GOAWAY, frames.PING]
    assert int.from_bytes(first[0].payload[:4]) == frames.STREAM_ID_MAX
    assert trailers(first) == {
        **trailers(first),
        "grpc-status": "14",
        "grpc-message": "going",
    }
    assert trailers(wire.ask(headers(3)))["grpc-status"] == "14", "no streams any longer"
    under_way = wire.ask(headers(5, path="/test/unary"), data(b"calls", 5))
    assert message(under_way, 5) == b"calls"
    (goodbye,) = wire.ask(frames.frame(frames.PING, frames.ACK, 0, first[1].payload))
    assert (goodbye.kind, int.from_bytes(goodbye.payload[:4])) == (frames.GOAWAY, 5)
    late = wire.ask(headers(7, path="/test/unary"), data(b"late", 7))
    assert resets(late) == {7: ErrorCode.REFUSED_STREAM}


async def test_spared_streams_survive_goaway() -> None:
    wire = _wire(echo_all)
    wire.send(headers(1))
    await asyncio.sleep(0)  # Let the handler start.
    wire.connection.stop("going", spared=("/test/echo",))
    first = wire.read()
    assert [frame.kind for frame in first] == [frames.GOAWAY, frames.PING]
    wire.send(headers(3))  # It was already in flight.
    wire.ask(frames.frame(frames.PING, frames.ACK, 0, first[1].payload))
    wire.connection.stop("going", spared=("/test/echo",))
    assert wire.read() == [], "a later GOAWAY must not name a later call"
    wire.send(data(b"one", 1), data(b"two", 3))
    responses = await _all(wire)
    assert (message(responses, 1), message(responses, 3)) == (b"one", b"two")
    assert not wire.connection.streams
