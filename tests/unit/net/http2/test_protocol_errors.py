"""Client behaviour that RFC 9113 forbids, and unusual behaviour that it allows."""

import pytest

from kvorum.net.http2 import frames, hpack
from kvorum.net.http2.frames import ConnectionFailed, ErrorCode, frame
from tests.support.net.http2_wire import (
    HEADERS,
    Wire,
    data,
    headers,
    message,
    resets,
    settings,
    trailers,
)

OPEN = headers(path="/test/wait")
ALL = frames.END_HEADERS | frames.END_STREAM

BROKEN = {
    "a frame above the size that was offered": (
        frame(frames.DATA, 0, 1, bytes(16385)),
        ErrorCode.FRAME_SIZE_ERROR,
    ),
    "DATA without a stream": (frame(frames.DATA, 0, 0, b"a"), ErrorCode.PROTOCOL_ERROR),
    "DATA on an idle stream": (data(b"a", 5), ErrorCode.PROTOCOL_ERROR),
    "DATA with more padding than bytes": (
        OPEN + frame(frames.DATA, frames.PADDED, 1, b"\x05abcd"),
        ErrorCode.PROTOCOL_ERROR,
    ),
    "padded DATA without a length of it": (
        OPEN + frame(frames.DATA, frames.PADDED, 1),
        ErrorCode.PROTOCOL_ERROR,
    ),
    "HEADERS without a stream": (headers(0), ErrorCode.PROTOCOL_ERROR),
    "HEADERS on an even stream": (headers(2), ErrorCode.PROTOCOL_ERROR),
    "HEADERS on a lower stream": (headers(5) + headers(4), ErrorCode.PROTOCOL_ERROR),
    "half a header block and something else": (
        headers(flags=0) + frame(frames.PING, 0, 0, bytes(8)),
        ErrorCode.PROTOCOL_ERROR,
    ),
    "half a header block and the rest of another": (
        headers(flags=0) + frame(frames.CONTINUATION, frames.END_HEADERS, 3),
        ErrorCode.PROTOCOL_ERROR,
    ),
    "CONTINUATION of nothing": (
        OPEN + frame(frames.CONTINUATION, frames.END_HEADERS, 1),
        ErrorCode.PROTOCOL_ERROR,
    ),
    "PRIORITY without a stream": (
        frame(frames.PRIORITY, 0, 0, bytes(5)),
        ErrorCode.PROTOCOL_ERROR,
    ),
    "RST_STREAM of an idle stream": (
        frames.reset(1, ErrorCode.CANCEL),
        ErrorCode.PROTOCOL_ERROR,
    ),
    "RST_STREAM of 3 bytes": (
        OPEN + frame(frames.RST_STREAM, 0, 1, bytes(3)),
        ErrorCode.FRAME_SIZE_ERROR,
    ),
    "SETTINGS on a stream": (frame(frames.SETTINGS, 0, 1), ErrorCode.PROTOCOL_ERROR),
    "SETTINGS of 5 bytes": (frame(frames.SETTINGS, 0, 0, bytes(5)), ErrorCode.FRAME_SIZE_ERROR),
    "an acknowledgement that sets something": (
        frame(frames.SETTINGS, frames.ACK, 0, bytes(6)),
        ErrorCode.FRAME_SIZE_ERROR,
    ),
    "ENABLE_PUSH of 2": (settings(ENABLE_PUSH=2), ErrorCode.PROTOCOL_ERROR),
    "a window above 2³¹-1 by SETTINGS": (
        settings(INITIAL_WINDOW_SIZE=1 << 31),
        ErrorCode.FLOW_CONTROL_ERROR,
    ),
    "frames of 16383 bytes": (settings(MAX_FRAME_SIZE=16383), ErrorCode.PROTOCOL_ERROR),
    "frames of 2²⁴ bytes": (settings(MAX_FRAME_SIZE=1 << 24), ErrorCode.PROTOCOL_ERROR),
    "PUSH_PROMISE": (frame(frames.PUSH_PROMISE, 0, 1, bytes(4)), ErrorCode.PROTOCOL_ERROR),
    "PING on a stream": (frame(frames.PING, 0, 1, bytes(8)), ErrorCode.PROTOCOL_ERROR),
    "PING of 7 bytes": (frame(frames.PING, 0, 0, bytes(7)), ErrorCode.FRAME_SIZE_ERROR),
    "GOAWAY on a stream": (frame(frames.GOAWAY, 0, 1, bytes(8)), ErrorCode.PROTOCOL_ERROR),
    "half a GOAWAY": (frame(frames.GOAWAY, 0, 0, bytes(7)), ErrorCode.FRAME_SIZE_ERROR),
    "WINDOW_UPDATE by nothing": (frames.window_update(0, 0), ErrorCode.PROTOCOL_ERROR),
    "WINDOW_UPDATE of 3 bytes": (
        frame(frames.WINDOW_UPDATE, 0, 0, bytes(3)),
        ErrorCode.FRAME_SIZE_ERROR,
    ),
    "WINDOW_UPDATE of an idle stream": (
        frames.window_update(1, 1),
        ErrorCode.PROTOCOL_ERROR,
    ),
    "a window above 2³¹-1": (
        frames.window_update(0, frames.WINDOW_BYTES_MAX),
        ErrorCode.FLOW_CONTROL_ERROR,
    ),
}


@pytest.mark.parametrize(("sent", "code"), BROKEN.values(), ids=BROKEN)
def test_a_connection_error_sends_goaway(sent: bytes, code: ErrorCode) -> None:
    wire = Wire()
    with pytest.raises(ConnectionFailed) as failed:
        wire.send(sent)
    assert failed.value.code is code
    wire.read()
    wire.connection.fail(failed.value)
    (goodbye,) = wire.read()
    assert goodbye.kind == frames.GOAWAY
    assert int.from_bytes(goodbye.payload[:4]) == wire.connection.last_stream_id
    assert int.from_bytes(goodbye.payload[4:8]) == code


def _request(*fields: hpack.Field) -> bytes:
    return frame(frames.HEADERS, ALL, 1, hpack.encode(fields))


MALFORMED = {
    "no path": _request(*(field for field in HEADERS if field[0] != ":path")),
    "two paths": _request(*HEADERS[:3], *HEADERS[2:]),
    "a response pseudo-header": _request((":status", "200"), *HEADERS),
    "a pseudo-header behind others": _request(*HEADERS[1:], HEADERS[0]),
    "a header of HTTP/1.1": headers(more=[("connection", "close")]),
    "te for something else": _request(*HEADERS[:5], ("te", "gzip")),
    "trailers that end nothing": OPEN + headers(flags=frames.END_HEADERS),
    "WINDOW_UPDATE by nothing": OPEN + frames.window_update(1, 0),
    "a window above 2³¹-1": OPEN + frames.window_update(1, frames.WINDOW_BYTES_MAX),
    "PRIORITY of 4 bytes": OPEN + frame(frames.PRIORITY, 0, 1, bytes(4)),
}


@pytest.mark.parametrize("sent", MALFORMED.values(), ids=MALFORMED)
def test_a_stream_error_resets_only_that_stream(sent: bytes) -> None:
    wire = Wire()
    assert resets(wire.ask(sent)).keys() == {1}
    assert not wire.connection.streams
    assert message(wire.ask(headers(3), data(b"next", 3)), 3) == b"next"


@pytest.mark.parametrize("sent", [data(b"more"), headers()], ids=["DATA", "HEADERS"])
def test_nothing_follows_the_end_of_a_stream(sent: bytes) -> None:
    wire = Wire()
    wire.ask(headers(), data(b""))
    assert resets(wire.ask(sent)) == {1: ErrorCode.STREAM_CLOSED}


def test_frames_for_a_closed_stream_are_ignored() -> None:
    wire = Wire()
    assert resets(wire.ask(headers(path="/nothing"))) == {1: ErrorCode.NO_ERROR}
    late = data(b"", end=False) + headers(flags=ALL) + frames.window_update(1, 5)
    assert wire.ask(late, frames.reset(1, ErrorCode.CANCEL)) == []


def test_a_ping_comes_back() -> None:
    sent = frame(frames.PING, 0, 0, b"12345678")
    assert Wire().ask(sent) == [(frames.PING, frames.ACK, 0, b"12345678")]


def test_the_server_sends_its_settings_and_acknowledges_those_of_the_client() -> None:
    wire = Wire(streams_max=7)
    assert [frame.kind for frame in wire.greeting] == [frames.SETTINGS, frames.WINDOW_UPDATE]
    reported = frames.read_settings(wire.greeting[0].payload)
    assert reported[frames.Setting.MAX_CONCURRENT_STREAMS] == 7
    acknowledged = wire.ask(settings(ENABLE_PUSH=0), frame(frames.SETTINGS, frames.ACK, 0))
    assert acknowledged == [(frames.SETTINGS, frames.ACK, 0, b"")]


def test_unknown_frames_and_settings_are_ignored() -> None:
    wire = Wire()
    unknown = frame(frames.SETTINGS, 0, 0, b"\x00\xff\x00\x00\x00\x01")
    assert len(wire.ask(frame(0xFA, 0xFF, 9, b"grease"), unknown)) == 1
    reserved = bytearray(headers() + data(b"fine"))
    reserved[5] |= 0x80  # the bit before the stream's number
    assert message(wire.ask(bytes(reserved))) == b"fine"


def test_priority_and_padding_of_headers_are_skipped() -> None:
    block = headers()[frames.HEAD_BYTES :]
    flags = frames.END_HEADERS | frames.PADDED | frames.HAS_PRIORITY
    sent = frame(frames.HEADERS, flags, 1, b"\x03" + bytes(5) + block + bytes(3))
    assert message(Wire().ask(sent, data(b"fine"))) == b"fine"


def test_trailers_may_end_a_request() -> None:
    end = frame(frames.HEADERS, ALL, 1, hpack.encode([("checksum", "1")]))
    response = Wire().ask(headers(), data(b"fine", end=False), end)
    assert message(response) == b"fine"
    assert trailers(response) == {"grpc-status": "0"}
