"""The limits on the memory and CPU time of one connection."""

import asyncio
import gzip
from collections.abc import Callable, Iterator

import pytest

from kvorum.net.http2 import frames, hpack
from kvorum.net.http2.calls import (
    HEADER_BLOCK_BYTES,
    HEADER_BLOCK_FRAMES,
    HEADER_LIST_BYTES,
    Handlers,
    Limits,
    StreamCall,
    UnaryCall,
)
from kvorum.net.http2.frames import ConnectionFailed, ErrorCode, frame
from tests.support.net.http2_wire import (
    Wire,
    data,
    echo,
    framed,
    headers,
    message,
    packed_call,
    resets,
    settings,
    trailers,
)


def _name(call: UnaryCall) -> bytes:
    return call.metadata["name"].encode()


def _until_refused(wire: Wire, sent: Iterator[bytes]) -> int:
    """Return how many inputs are accepted before the connection fails."""
    for count, each in enumerate(sent):
        try:
            wire.ask(each)
        except ConnectionFailed as failed:
            if failed.code is ErrorCode.ENHANCE_YOUR_CALM:
                return count
            raise
    raise AssertionError("all were taken")


def _cancelled_calls() -> Iterator[bytes]:
    for stream_id in range(1, 1000, 2):
        call = headers(stream_id, path="/test/wait") + data(b"", stream_id)
        yield call + frames.reset(stream_id, ErrorCode.CANCEL)


def _packed_calls(packed: bytes) -> Iterator[bytes]:
    return (packed_call(packed, stream_id) for stream_id in range(1, 1000, 2))


EFFORTS: dict[str, tuple[Callable[[], Iterator[bytes]], int]] = {
    "PING": (lambda: iter([frame(frames.PING, 0, 0, bytes(8))] * 2000), 1000),
    "SETTINGS": (lambda: iter([settings()] * 100), 1000 // 101),
    "SETTINGS that acknowledge": (
        lambda: iter([frame(frames.SETTINGS, frames.ACK, 0)] * 2000),
        1000,
    ),
    "PRIORITY": (lambda: iter([frame(frames.PRIORITY, 0, 1, bytes(5))] * 2000), 1000),
    "unknown frames": (lambda: iter([frame(0xBB, 0, 0)] * 2000), 1000),
    "WINDOW_UPDATE": (lambda: iter([frames.window_update(0, 1)] * 2000), 1000),
    "empty DATA": (
        lambda: iter([headers()] + [frame(frames.DATA, 0, 1)] * 2000),
        1001,
    ),
    "calls that are cancelled": (_cancelled_calls, 200),
    "400 KiB unpacked": (lambda: _packed_calls(gzip.compress(bytes(400 << 10))), 10),
    "2 MiB unpacked in vain": (lambda: _packed_calls(gzip.compress(bytes(3 << 20))), 2),
}


@pytest.mark.parametrize(("sent", "count"), EFFORTS.values(), ids=EFFORTS)
def test_frames_without_a_request_are_rate_limited(
    sent: Callable[[], Iterator[bytes]], count: int
) -> None:
    assert _until_refused(Wire(effort_max=1000), sent()) == count


def test_a_quiet_connection_may_ping_for_years() -> None:
    wire = Wire(effort_max=10)
    for _ in range(1000):
        wire.now_s += 0.5
        assert wire.ask(*[frame(frames.PING, 0, 0, bytes(8))] * 5)


def test_calls_allow_for_the_frames_that_come_with_them() -> None:
    wire = Wire(effort_max=10)
    beside = frame(frames.PING, 0, 0, bytes(8)) + frames.window_update(0, 105)
    for stream_id in range(1, 2001, 2):
        wire.ask(headers(stream_id), data(bytes(100), stream_id), beside)


def test_a_client_may_read_a_large_response_in_many_steps() -> None:
    wire = Wire(effort_max=10)
    wire.send(headers(path="/test/wait"), data(b""))
    wire.calls[0].respond(bytes(10 << 20))
    response = wire.read()
    while wire.outgoing.waiting_bytes:
        response += wire.ask(frames.window_update(0, 16_384), frames.window_update(1, 16_384))
    assert message(response) == bytes(10 << 20)


def test_streams_above_the_limit_are_refused() -> None:
    wire = Wire(streams_max=3)
    for stream_id in (1, 3, 5):
        wire.send(headers(stream_id, path="/test/wait"), data(b"", stream_id))
    assert resets(wire.ask(headers(7), data(b"", 7))) == {7: ErrorCode.REFUSED_STREAM}
    wire.calls[1].respond(b"")
    wire.read()
    assert message(wire.ask(headers(9), data(b"room", 9)), 9) == b"room"


def test_an_unannounced_stream_limit_rejects_calls_instead_of_blocking_them() -> None:
    wire = Wire(streams_max=1, announces_streams_max=False)
    announced = frames.read_settings(wire.greeting[0].payload)
    assert announced[frames.Setting.MAX_CONCURRENT_STREAMS] == frames.STREAM_ID_MAX
    assert resets(wire.ask(headers(1), headers(3))) == {3: ErrorCode.REFUSED_STREAM}


def test_a_client_may_cancel_all_its_streams_at_once() -> None:
    wire, stream_ids = Wire(effort_max=100), range(1, 2000, 2)
    wire.send(*map(headers, stream_ids))
    assert wire.ask(*(frames.reset(each, ErrorCode.CANCEL) for each in stream_ids)) == []
    assert not wire.connection.streams


def _with_block(more: bytes, stream_id: int) -> bytes:
    block = headers()[frames.HEAD_BYTES :] + more
    return frames.header_frames(stream_id, block, end_stream=False)


class TestHeaderBlocks:
    @pytest.mark.parametrize(
        ("part", "count"),
        [(b"", HEADER_BLOCK_FRAMES), (bytes(16384), HEADER_BLOCK_BYTES // 16384)],
        ids=["empty frames", "full frames"],
    )
    def test_an_endless_header_block_fails_the_connection(self, part: bytes, count: int) -> None:
        wire = Wire()
        parts = [frame(frames.CONTINUATION, 0, 1, part)] * 1000
        assert _until_refused(wire, iter([headers(flags=0), *parts])) == count

    @pytest.mark.parametrize(
        "fields", [[(f"x{n}", "y") for n in range(1000)], [("token", "x" * 100_000)]]
    )
    def test_many_or_long_fields_are_accepted(self, fields: list[tuple[str, str]]) -> None:
        assert message(Wire().ask(headers(more=fields), data(b"fine"))) == b"fine"

    @pytest.mark.parametrize(
        "fields",
        [[("x", "")] * 5000, [("x", "y" * HEADER_LIST_BYTES)], [("x" * 20_000, "y" * 1_000_000)]],
    )
    def test_too_many_bytes_reset_only_the_stream(self, fields: list[tuple[str, str]]) -> None:
        wire = Wire()
        assert resets(wire.ask(headers(more=fields), data(b""))) == {1: ErrorCode.ENHANCE_YOUR_CALM}
        assert message(wire.ask(headers(3), data(b"fine", 3)), 3) == b"fine"

    def test_a_rejected_block_still_updates_the_table(self) -> None:
        wire = Wire(Handlers({"/test/echo": lambda call, _: echo(call, _name(call))}, {}))
        oversized = hpack.encode([("x", "y" * HEADER_LIST_BYTES)])
        assert resets(wire.ask(_with_block(oversized + b"\x40\x04name\x03Ann", 1)))
        assert message(wire.ask(_with_block(b"\xbe", 3), data(b"", 3)), 3) == b"Ann"

    def test_table_references_cannot_amplify_a_block(self) -> None:
        """The block refers to one table entry many times."""
        large = b"\x40\x01x\x7f" + bytes([4000 - 127 & 0x7F | 0x80, 4000 - 127 >> 7]) + b"a" * 4000
        wire = Wire()
        rejected = wire.ask(_with_block(large + b"\xbe" * 40, 1))
        assert resets(rejected) == {1: ErrorCode.ENHANCE_YOUR_CALM}
        wire.send(_with_block(b"\xbe" * 20, 3))
        assert wire.connection.held_bytes > 20 * 4000

    def test_large_blocks_count_toward_the_request_memory_limit(self) -> None:
        wire = Wire(held_bytes_max=10_000)
        more = [("token", "x" * 4000)]
        wire.send(
            headers(1, path="/test/wait", more=more), headers(3, path="/test/wait", more=more)
        )
        assert wire.read() == []
        refused = wire.ask(headers(5, path="/test/wait", more=more))
        assert trailers(refused)["grpc-status"] == "8"
        wire.send(frames.reset(1, ErrorCode.CANCEL))
        assert wire.ask(headers(7, path="/test/wait", more=more)) == []

    def test_large_blocks_are_released_with_the_response(self) -> None:
        wire = Wire()
        response = wire.ask(headers(more=[("token", "x" * 4000)]), data(b"fine"))
        assert message(response) == b"fine"
        assert wire.connection.held_bytes == 0


class TestRequests:
    def test_incomplete_requests_are_rejected_above_the_memory_limit(self) -> None:
        wire = Wire(held_bytes_max=20_000)
        half = frame(frames.DATA, 0, 1, framed(bytes(16_000))[:9_000])
        assert wire.ask(headers(1), half) == []
        assert wire.ask(headers(3), half[:5] + b"\0\0\0\3" + half[9:]) == []
        refused = wire.ask(headers(5), half[:5] + b"\0\0\0\5" + half[9:])
        assert trailers(refused)["grpc-status"] == "8"
        rest = frame(frames.DATA, frames.END_STREAM, 1, framed(bytes(16_000))[9_000:])
        assert trailers(wire.ask(rest)) == {"grpc-status": "8"} | trailers(refused)

    async def test_a_stream_may_not_send_more_than_its_window(self) -> None:
        async def read_nothing(_call: StreamCall) -> None:
            await asyncio.Event().wait()

        wire = Wire(Handlers({}, {"/test/echo": read_nothing}))
        part = frame(frames.DATA, 0, 1, framed(bytes(16_379)))
        assert wire.ask(headers(), *[part] * (Limits().stream_window_bytes // 16_384)) == []
        assert resets(wire.ask(part)) == {1: ErrorCode.FLOW_CONTROL_ERROR}

    async def test_unread_empty_messages_count_too(self) -> None:
        async def read_later(call: StreamCall) -> None:
            await may_read.wait()
            while await call.receive() is not None:
                pass

        may_read = asyncio.Event()
        wire = Wire(Handlers({}, {"/test/echo": read_later}), held_bytes_max=100_000)
        part = frame(frames.DATA, 0, 1, framed(b"") * 100)
        assert wire.ask(headers(), *[part] * 15) == []
        assert trailers(wire.ask(part))["grpc-status"] == "8"


class TestResponses:
    def test_a_client_that_does_not_read_gets_no_new_responses(self) -> None:
        wire = Wire(waiting_bytes_max=1000)
        wire.ask(settings(INITIAL_WINDOW_SIZE=0))
        wire.ask(headers(1), data(bytes(500), 1), headers(3), data(bytes(500), 3))
        wire.connection.is_reading = False
        refused = wire.ask(headers(5), data(b"", 5))
        assert trailers(refused)["grpc-status"] == "8"
        response = wire.ask(settings(INITIAL_WINDOW_SIZE=65535))
        assert message(response, 1) == message(response, 3) == bytes(500)
        assert message(wire.ask(headers(7), data(b"", 7)), 7) == b""

    def test_a_reading_client_can_make_calls_during_a_large_response(self) -> None:
        def answer_at_length(call: UnaryCall, _message: bytes) -> None:
            call.respond(bytes(1_000_000))

        handlers = Handlers({"/test/echo": echo, "/test/long": answer_at_length}, {})
        wire = Wire(handlers, waiting_bytes_max=200_000)
        wide = frames.window_update(0, 1 << 30), settings(INITIAL_WINDOW_SIZE=1 << 30)
        wire.ask(*wide, headers(1, path="/test/long"), data(b"", 1))
        assert wire.outgoing.waiting_bytes > 200_000
        response = wire.ask(headers(3), data(b"x", 3))
        assert message(response, 3) == b"x"

    def test_buffered_responses_are_bounded_for_reading_clients_too(self) -> None:
        wire = Wire(waiting_bytes_max=2000)
        wire.ask(settings(INITIAL_WINDOW_SIZE=0))
        for stream_id in (1, 3, 5):
            wire.ask(headers(stream_id, path="/test/wait"), data(b"", stream_id))
        for call, response in zip(
            wire.calls, (bytes(20_000), bytes(20_000), b"short"), strict=True
        ):
            call.respond(response)
        responses = wire.ask(headers(7), data(b"", 7))
        ends = {n: trailers(f for f in responses if f.stream_id == n) for n in (3, 7)}
        assert [end["grpc-status"] for end in ends.values()] == ["14", "8"]
        rest = wire.ask(settings(INITIAL_WINDOW_SIZE=65535))
        assert (message(rest, 1), message(rest, 5)) == (bytes(20_000), b"short")
