"""The server's handling of unary calls and of a connection's first call."""

import gzip
import logging
import tracemalloc

import pytest

from kvorum.net.http2 import frames, hpack
from kvorum.net.http2.calls import CallFailed, Handlers, Status, UnaryCall
from kvorum.net.http2.frames import PREFACE, ConnectionFailed, ErrorCode, frame
from kvorum.net.http2.server import KEPT_BYTES_MAX, FirstCall
from kvorum.net.http2.stream import gunzip
from tests.support.net.http2_wire import (
    HEADERS,
    Frame,
    Wire,
    data,
    echo,
    fields,
    framed,
    headers,
    message,
    packed_call,
    resets,
    settings,
    trailers,
)


@pytest.fixture
def wire() -> Wire:
    return Wire()


def waiting_call(wire: Wire) -> UnaryCall:
    wire.send(headers(path="/test/wait"), data(b""))
    (call,) = wire.calls
    return call


def test_a_call_gets_headers_its_message_and_trailers() -> None:
    response = Wire().ask(headers(), data(b"hello"))
    opening, body, end = response
    assert fields(opening.payload) == {":status": "200", "content-type": "application/grpc"}
    assert opening.flags == frames.END_HEADERS
    assert body == Frame(frames.DATA, 0, 1, framed(b"hello"))
    assert fields(end.payload) == {"grpc-status": "0"}
    assert end.flags == frames.END_HEADERS | frames.END_STREAM


def test_responses_of_one_iteration_are_written_together(wire: Wire) -> None:
    wire.send(headers(1, path="/test/wait"), data(b"", 1), headers(3, path="/test/wait"))
    wire.send(data(b"", 3))
    wire.wakes = 0
    for call in wire.calls:
        call.respond(b"late")
    assert wire.wakes == 1
    response = wire.read()
    assert [message(response, stream_id) for stream_id in (1, 3)] == [b"late"] * 2


@pytest.mark.parametrize("piece_bytes", [1, 7, 100])
def test_pieces_may_be_cut_anywhere(wire: Wire, piece_bytes: int) -> None:
    sent = headers() + data(b"x" * 100)
    for start in range(0, len(sent), piece_bytes):
        wire.send(sent[start : start + piece_bytes])
    assert message(wire.read()) == b"x" * 100


def test_a_request_may_take_several_frames_with_padding_and_an_empty_end() -> None:
    body = framed(b"hello")
    response = Wire().ask(
        headers(),
        frames.frame(frames.DATA, 0, 1, body[:3]),
        frames.frame(frames.DATA, frames.PADDED, 1, b"\x04" + body[3:] + bytes(4)),
        frames.frame(frames.DATA, frames.END_STREAM, 1),
    )
    assert message(response) == b"hello"


def test_headers_may_span_continuation_frames() -> None:
    whole = headers()[frames.HEAD_BYTES :]
    response = Wire().ask(
        frames.frame(frames.HEADERS, 0, 1, whole[:5]),
        frames.frame(frames.CONTINUATION, 0, 1, whole[5:9]),
        frames.frame(frames.CONTINUATION, frames.END_HEADERS, 1, whole[9:]),
        data(b"hello"),
    )
    assert message(response) == b"hello"


def test_a_handler_sees_path_metadata_and_peer() -> None:
    seen: list[UnaryCall] = []
    wire = Wire(Handlers({"/test/echo": lambda call, _: seen.append(call)}, {}))
    more = (("token", "a"), ("token", "b"), ("data-bin", "AAE="))
    wire.send(headers(more=more), data(b""))
    (call,) = seen
    assert (call.path, call.peer) == ("/test/echo", "client")
    assert call.metadata == {
        "content-type": "application/grpc",
        "te": "trailers",
        "token": "a,b",
        "data-bin": "AAE=",
    }


def test_the_same_headers_again_mean_the_same() -> None:
    seen: list[str] = []
    wire = Wire(Handlers({"/test/echo": lambda call, _: seen.append(call.metadata["n"])}, {}))
    for stream_id, number in ((1, "1"), (3, "2"), (5, "1")):
        wire.send(headers(stream_id, more=[("n", number)]), data(b"", stream_id))
    assert seen == ["1", "2", "1"]


def _refuse(call: UnaryCall, message: bytes) -> None:
    raise CallFailed(Status.NOT_FOUND, "no “key” at 100%\n")


def test_a_failure_is_headers_alone_with_an_escaped_text() -> None:
    (end,) = Wire(Handlers({"/test/echo": _refuse}, {})).ask(headers(), data(b""))
    assert end.flags == frames.END_HEADERS | frames.END_STREAM
    assert fields(end.payload) == {
        ":status": "200",
        "content-type": "application/grpc",
        "grpc-accept-encoding": "identity,gzip",
        "grpc-status": "5",
        "grpc-message": "no %E2%80%9Ckey%E2%80%9D at 100%25%0A",
    }


def _break(call: UnaryCall, message: bytes) -> None:
    raise ZeroDivisionError("secret")


def test_a_handler_exception_is_logged_and_not_shown(
    caplog: pytest.LogCaptureFixture,
) -> None:
    wire = Wire(Handlers({"/test/echo": _break, "/test/fine": echo}, {}))
    end = trailers(wire.ask(headers(), data(b"")))
    assert (end["grpc-status"], end["grpc-message"]) == ("13", "internal error")
    (record,) = caplog.records
    assert record.levelno == logging.ERROR
    assert record.exc_info is not None
    assert "secret" in str(record.exc_info[1])
    assert message(wire.ask(headers(3, path="/test/fine"), data(b"a", 3)), 3) == b"a"


def test_only_the_first_response_counts(wire: Wire) -> None:
    call = waiting_call(wire)
    call.respond(b"first")
    call.respond(b"second")
    call.fail(Status.INTERNAL, "third")
    response = wire.read()
    assert message(response) == b"first"
    assert len(response) == 3


def test_an_unknown_method_is_unimplemented() -> None:
    response = Wire().ask(headers(path="/test/nothing"), data(b""))
    end = trailers(response)
    assert (end["grpc-status"], end["grpc-message"]) == ("12", "unknown method /test/nothing")
    assert resets(response) == {1: ErrorCode.NO_ERROR}, "what the client still sends is in vain"


def test_the_limit_is_that_of_the_unpacked_message() -> None:
    wire = Wire(message_bytes_max=1000)
    assert message(wire.ask(packed_call(gzip.compress(bytes(1000))))) == bytes(1000)
    end = trailers(Wire(message_bytes_max=1000).ask(packed_call(gzip.compress(bytes(1001)))))
    text = "grpc: received message after decompression larger than max 1000"
    assert (end["grpc-status"], end["grpc-message"]) == ("8", text)


def test_a_gzip_bomb_is_unpacked_only_up_to_the_limit() -> None:
    bomb = gzip.compress(bytes(8 << 20))
    tracemalloc.start()
    try:
        with pytest.raises(CallFailed, match="RESOURCE_EXHAUSTED"):
            gunzip(bomb, 1000)
        assert tracemalloc.get_traced_memory()[1] < 1 << 20
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize(
    "packed",
    [b"", b"plain", gzip.compress(b"a")[:-1], gzip.compress(b"a") + b"b"],
    ids=["empty", "not packed", "cut short", "more behind"],
)
def test_invalid_gzip_data_is_an_error(packed: bytes) -> None:
    end = trailers(Wire().ask(packed_call(packed)))
    assert end["grpc-status"] == "13"
    assert end["grpc-message"].startswith("grpc: failed to decompress the received message: ")


@pytest.mark.parametrize(
    ("encoding", "status", "text"),
    [
        ("deflate", "12", 'grpc: Decompressor is not installed for grpc-encoding "deflate"'),
        ("identity", "13", "grpc: compressed flag set with identity or empty encoding"),
    ],
)
def test_other_compressed_messages_are_rejected(encoding: str, status: str, text: str) -> None:
    end = trailers(Wire().ask(packed_call(b"packed", encoding=encoding)))
    assert (end["grpc-status"], end["grpc-message"]) == (status, text)
    assert end["grpc-accept-encoding"] == "identity,gzip"


def test_an_encoding_that_is_not_used_does_not_matter() -> None:
    response = Wire().ask(headers(more=[("grpc-encoding", "gzip")]), data(b"plain"))
    assert message(response) == b"plain"


def test_an_oversized_message_is_rejected_by_its_prefix() -> None:
    wire = Wire(message_bytes_max=1000)
    response = wire.ask(headers(), data(bytes(1001), end=False))
    end = trailers(response)
    assert end["grpc-status"] == "8"
    assert end["grpc-message"] == "grpc: received message larger than max (1001 vs. 1000)"
    assert resets(response) == {1: ErrorCode.NO_ERROR}
    assert wire.ask(data(b"more", end=False)) == [], "it was under way"
    assert message(wire.ask(headers(3), data(bytes(1000), 3)), 3) == bytes(1000)


@pytest.mark.parametrize(
    "body",
    [b"", framed(b"a") + framed(b"b"), framed(b"abc")[:-1], framed(b"a") + b"\0", b"\0\0"],
    ids=["none", "two", "half", "and a half", "half a prefix"],
)
def test_other_than_one_message_is_an_error(body: bytes) -> None:
    sent = frames.frame(frames.DATA, frames.END_STREAM, 1, body)
    assert trailers(Wire().ask(headers(), sent))["grpc-status"] == "13"


def test_headers_that_end_the_stream_are_no_call() -> None:
    flags = frames.END_HEADERS | frames.END_STREAM
    assert trailers(Wire().ask(headers(flags=flags)))["grpc-status"] == "13"


@pytest.mark.parametrize(
    ("name", "value", "status"),
    [(":method", "GET", "405"), ("content-type", "text/html", "415")],
)
def test_a_request_that_is_not_grpc_gets_an_http_error(name: str, value: str, status: str) -> None:
    block = hpack.encode([(each, value if each == name else own) for each, own in HEADERS])
    flags = frames.END_HEADERS | frames.END_STREAM
    (response,) = Wire().ask(frames.frame(frames.HEADERS, flags, 1, block))
    assert fields(response.payload)[":status"] == status
    assert response.flags == flags


class TestGivingUp:
    def test_a_cancelled_call_notifies_once_and_gets_no_response(self, wire: Wire) -> None:
        call = waiting_call(wire)
        reported: list[str] = []
        call.on_end(lambda: reported.append("first"))
        call.on_end(lambda: reported.append("second"))
        wire.send(frames.reset(1, ErrorCode.CANCEL))
        assert reported == ["first", "second"]
        call.on_end(lambda: reported.append("late"))
        assert reported == ["first", "second", "late"]
        call.respond(b"")
        wire.connection.lost()
        assert wire.read() == []
        assert len(reported) == 3

    def test_a_completed_call_is_not_cancelled(self, wire: Wire) -> None:
        call = waiting_call(wire)
        reported: list[str] = []
        call.on_end(lambda: reported.append("given up"))
        call.respond(b"")
        wire.send(frames.reset(1, ErrorCode.CANCEL))
        wire.connection.lost()
        assert reported == []

    def test_a_failing_callback_does_not_stop_the_others(
        self, wire: Wire, caplog: pytest.LogCaptureFixture
    ) -> None:
        wire.send(headers(1, path="/test/wait"), data(b"", 1))
        wire.send(headers(3, path="/test/wait"), data(b"", 3))
        reported: list[str] = []
        wire.calls[0].on_end(lambda: reported.remove("nothing"))
        wire.calls[1].on_end(lambda: reported.append("told"))
        wire.connection.lost()
        assert reported == ["told"]
        assert len(caplog.records) == 1

    @pytest.mark.parametrize(
        ("timeout", "seconds"),
        [("2H", 7200), ("3M", 180), ("1S", 1), ("250m", 0.25), ("500000u", 0.5), ("1n", 1e-9)],
    )
    def test_a_call_ends_at_its_deadline(self, wire: Wire, timeout: str, seconds: float) -> None:
        wire.send(headers(path="/test/wait", more=[("grpc-timeout", timeout)]), data(b""))
        reported: list[str] = []
        wire.calls[0].on_end(lambda: reported.append("given up"))
        assert wire.connection.next_deadline_s == pytest.approx(1000 + seconds)
        wire.now_s += seconds * 0.9
        wire.connection.expire()
        assert wire.read() == []
        wire.now_s = 1000 + seconds * 1.1
        wire.connection.expire()
        assert trailers(wire.read())["grpc-status"] == "4"
        assert reported == ["given up"]
        assert wire.connection.next_deadline_s == float("inf")

    def test_the_next_deadline_is_the_earliest(self, wire: Wire) -> None:
        for stream_id, timeout in ((1, "9S"), (3, "5S"), (5, "7S")):
            more = [("grpc-timeout", timeout)]
            wire.send(headers(stream_id, path="/test/wait", more=more), data(b"", stream_id))
        assert wire.connection.next_deadline_s == 1005
        wire.now_s = 1005
        wire.connection.expire()
        assert wire.connection.next_deadline_s == 1007


class TestWindowsOfTheClient:
    def test_a_large_response_is_sent_as_the_client_reads(self, wire: Wire) -> None:
        waiting_call(wire).respond(bytes(100_000))
        response = wire.read()
        assert sum(len(f.payload) for f in response if f.kind == frames.DATA) == 65535
        assert wire.ask(frames.window_update(0, 10_000)) == [], "the stream's own is closed"
        response += wire.ask(frames.window_update(1, 100_000))
        response += wire.ask(frames.window_update(0, 100_000))
        assert message(response) == bytes(100_000)
        assert trailers(response) == {"grpc-status": "0"}
        assert response[-1].flags & frames.END_STREAM
        assert wire.outgoing.waiting_bytes == 0
        assert not wire.connection.streams

    def test_settings_change_the_windows_of_streams_that_there_are(self, wire: Wire) -> None:
        wire.send(settings(INITIAL_WINDOW_SIZE=0), headers(path="/test/wait"), data(b""))
        wire.calls[0].respond(b"12345")
        opening = [frame.kind for frame in wire.read()]
        assert opening == [frames.SETTINGS, frames.HEADERS]
        response = wire.ask(settings(INITIAL_WINDOW_SIZE=6))
        assert [f.payload for f in response if f.kind == frames.DATA] == [framed(b"12345")[:6]]
        wire.ask(settings(INITIAL_WINDOW_SIZE=0))
        assert wire.ask(frames.window_update(1, 6))[:1] == [], "6 less 6 is nothing"
        response = wire.ask(frames.window_update(1, 4))
        assert [f.payload for f in response if f.kind == frames.DATA] == [b"2345"]
        assert trailers(response) == {"grpc-status": "0"}

    def test_an_empty_response_waits_only_for_its_prefix(self, wire: Wire) -> None:
        wire.ask(settings(INITIAL_WINDOW_SIZE=5), frames.window_update(0, 5))
        assert message(wire.ask(headers(), data(b""))) == b""
        wire.ask(settings(INITIAL_WINDOW_SIZE=0))
        wire.ask(headers(3), data(b"", 3))
        response = wire.ask(settings(INITIAL_WINDOW_SIZE=5))
        assert message(response, 3) == b""
        assert trailers(response) == {"grpc-status": "0"}

    def test_streams_are_served_round_robin(self, wire: Wire) -> None:
        for stream_id in (1, 3):
            wire.send(headers(stream_id, path="/test/wait"), data(b"", stream_id))
        wire.send(settings(INITIAL_WINDOW_SIZE=1 << 20))
        wire.read()
        for call in wire.calls:
            call.respond(bytes(40_000))
        response = wire.read() + wire.ask(frames.window_update(0, 100_000))
        order = [frame.stream_id for frame in response if frame.kind == frames.DATA]
        assert order[:4] == [1, 3, 1, 3]
        assert message(response, 1) == message(response, 3) == bytes(40_000)

    def test_a_cancelled_response_leaves_room_for_others(self, wire: Wire) -> None:
        waiting_call(wire).respond(bytes(100_000))
        wire.read()
        assert wire.outgoing.waiting_bytes > 0
        wire.send(frames.reset(1, ErrorCode.CANCEL), frames.window_update(0, 100_000))
        assert wire.outgoing.waiting_bytes == 0
        assert message(wire.ask(headers(3), data(b"short", 3)), 3) == b"short"


# --- Routing by the first call --------------------------------------------------------------------

PING = frame(frames.PING, 0, 0, b"12345678")
PONG = frame(frames.PING, frames.ACK, 0, b"12345678")
ACKNOWLEDGED = frame(frames.SETTINGS, frames.ACK, 0)


def _first() -> FirstCall:
    return FirstCall(lambda: 0.0)


def test_a_client_may_ping_for_long_before_it_calls() -> None:
    first = _first()
    first.receive(settings(ENABLE_PUSH=0) + PING + ACKNOWLEDGED)
    assert (first.path, first.is_acknowledged, first.ping_acks) == (None, True, [PONG])
    first.receive(headers() + PING)
    assert first.path == "/test/echo"
    assert first.is_whole
    assert first.ping_acks == [PONG], "the next protocol responds to the second one"
    assert first.all_bytes() == PREFACE + settings(ENABLE_PUSH=0) + headers() + PING


def test_all_received_bytes_are_handed_over_including_a_partial_frame() -> None:
    first = _first()
    sent = headers(path="/first") + data(b"a") + headers(3, path="/second") + data(b"b", 3)
    first.receive(sent[:-3])
    assert first.path == "/first"
    assert first.all_bytes() == PREFACE + sent[:-3]


def test_half_a_header_block_is_waited_for() -> None:
    first = _first()
    first.receive(headers() + headers(3, flags=0))
    seen = [first.is_whole]
    first.receive(frame(frames.CONTINUATION, frames.END_HEADERS, 3))
    assert [*seen, first.is_whole] == [False, True]
    assert first.all_bytes() == PREFACE + headers() + headers(3)


def test_only_the_first_settings_ack_is_dropped() -> None:
    first = _first()
    first.receive(headers() + ACKNOWLEDGED * 2)
    assert first.all_bytes() == PREFACE + headers() + ACKNOWLEDGED


def test_bytes_buffered_before_the_first_call_are_bounded() -> None:
    part = frame(0xBB, 0, 0, bytes(16_000))
    with pytest.raises(ConnectionFailed) as failed:
        _first().receive(part * (KEPT_BYTES_MAX // 16_000 + 1))
    assert failed.value.code is ErrorCode.ENHANCE_YOUR_CALM
