"""The client's connection state, tested against hand-built server frames."""

import pytest

from kvorum.net.http2 import frames, hpack
from kvorum.net.http2.calls import CallFailed, Limits, Status
from kvorum.net.http2.client_calls import ClientCall, ClientConnection
from kvorum.net.http2.frames import PREFACE, ErrorCode, frame
from kvorum.net.http2.server_calls import write_timeout
from kvorum.net.http2.stream import Outgoing
from tests.support.net.http2_wire import Frame, data, fields, framed, settings, split, taken

ALL = frames.END_HEADERS | frames.END_STREAM
OPENING = ((":status", "200"), ("content-type", "application/grpc"))


def _headers(*sent: hpack.Field, flags: int = frames.END_HEADERS) -> bytes:
    return frame(frames.HEADERS, flags, 1, hpack.encode(sent))


class Wire:
    def __init__(self, **limits: int) -> None:
        self.outgoing = Outgoing(lambda: None)
        self.connection = ClientConnection(
            self.outgoing,
            limits=Limits(**limits),
            clock=lambda: 0.0,
            scheme="http",
            authority="there:1",
        )
        greeting = taken(self.outgoing)
        assert greeting.startswith(PREFACE)
        assert split(greeting.removeprefix(PREFACE))[0].kind == frames.SETTINGS

    def begin(self) -> ClientCall:
        return self.connection.begin("/test/echo", (("token", "secret"),), 1.5)

    def read(self) -> list[Frame]:
        return split(taken(self.outgoing))


async def _status(call: ClientCall) -> Status:
    with pytest.raises(CallFailed) as failed:
        await call.receive()
    return failed.value.status


def test_a_call_starts_with_its_headers() -> None:
    wire = Wire()
    wire.begin()
    wire.begin()
    one, two = wire.read()
    assert (one.stream_id, two.stream_id) == (1, 3)
    assert fields(one.payload) == {
        ":method": "POST",
        ":scheme": "http",
        ":path": "/test/echo",
        ":authority": "there:1",
        "te": "trailers",
        "content-type": "application/grpc",
        "user-agent": "kvorum",
        "token": "secret",
        "grpc-timeout": "1500000u",
    }


ENDS = {
    "an error in trailers": (
        _headers(*OPENING) + _headers(("grpc-status", "5"), flags=ALL),
        Status.NOT_FOUND,
    ),
    "an error alone": (_headers(*OPENING, ("grpc-status", "9"), flags=ALL), Status(9)),
    "an unknown status": (
        _headers(*OPENING, ("grpc-status", "99"), flags=ALL),
        Status.UNKNOWN,
    ),
    "no status": (_headers(*OPENING, flags=ALL), Status.UNKNOWN),
    "no trailers": (_headers(*OPENING) + data(b"", 1), Status.INTERNAL),
    "a plain HTTP response": (_headers((":status", "503"), flags=ALL), Status.UNKNOWN),
    "a refused stream": (frames.reset(1, ErrorCode.REFUSED_STREAM), Status.UNAVAILABLE),
    "a reset": (frames.reset(1, ErrorCode.PROTOCOL_ERROR), Status.INTERNAL),
    "a server that goes": (frames.go_away(0, ErrorCode.NO_ERROR), Status.UNAVAILABLE),
    "a message that is too long": (
        _headers(*OPENING) + data(bytes(1001), end=False),
        Status.RESOURCE_EXHAUSTED,
    ),
}


@pytest.mark.parametrize(("sent", "status"), ENDS.values(), ids=ENDS)
async def test_an_invalid_response_fails_the_call(sent: bytes, status: Status) -> None:
    wire = Wire(message_bytes_max=1000)
    call = wire.begin()
    wire.connection.receive(sent)
    while (status_or_message := await _receive(call)) == b"":
        pass
    assert status_or_message is status
    assert not wire.connection.streams


async def _receive(call: ClientCall) -> bytes | Status | None:
    try:
        return await call.receive()
    except CallFailed as failed:
        return failed.status


async def test_messages_come_before_the_error() -> None:
    wire = Wire()
    call = wire.begin()
    wire.connection.receive(_headers((":status", "103")) + _headers(*OPENING))
    wire.connection.receive(frame(frames.DATA, 0, 1, framed(b"one") + framed(b"two")))
    wire.connection.receive(_headers(("grpc-status", "2"), ("grpc-message", "a%20b"), flags=ALL))
    assert [await call.receive(), await call.receive()] == [b"one", b"two"]
    with pytest.raises(CallFailed, match="UNKNOWN: a b"):
        await call.receive()


async def test_the_stream_limit_and_goaway_of_the_server_are_respected() -> None:
    wire = Wire()
    wire.connection.receive(settings(MAX_CONCURRENT_STREAMS=1))
    call = wire.begin()
    with pytest.raises(CallFailed, match="RESOURCE_EXHAUSTED"):
        wire.begin()
    call.cancel()
    assert await _status(call) is Status.CANCELLED
    assert wire.begin().stream_id == 3
    wire.connection.receive(frames.go_away(3, ErrorCode.NO_ERROR))
    with pytest.raises(CallFailed, match="UNAVAILABLE"):
        wire.begin()
    assert wire.connection.streams.keys() == {3}, "it still gets its response"


@pytest.mark.parametrize(
    ("timeout_s", "text"),
    [
        *((0, "0n"), (-1, "0n"), (0.01, "10000000n"), (0.1, "100000u"), (30, "30000000u")),
        *((86_400, "86400000m"), (1e6, "1000000S"), (1e9, "16666667M"), (1e12, "99999999M")),
    ],
)
def test_deadlines_have_eight_digits(timeout_s: float, text: str) -> None:
    assert write_timeout(timeout_s) == text
