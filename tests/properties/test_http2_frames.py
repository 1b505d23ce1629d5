"""Frames interoperate with a reference library, and responses arrive intact."""

from itertools import pairwise

from hyperframe import frame as other
from hypothesis import given
from hypothesis import strategies as st

from kvorum.net.http2 import frames
from kvorum.net.http2.calls import HEADER_BLOCK_BYTES
from kvorum.net.http2.frames import ErrorCode, FrameReader, Setting
from tests.support.net.http2_wire import (
    Frame,
    Wire,
    data,
    headers,
    message,
    settings,
    split,
    trailers,
)

IDS = st.integers(1, frames.STREAM_ID_MAX)
NUMBERS = st.integers(0, (1 << 32) - 1)
PAYLOADS = st.binary(max_size=200)


class Recorder(FrameReader):
    """A reader that records frames, merging each header block into one frame."""

    def __init__(self) -> None:
        super().__init__(1000, lambda: 0.0)
        self.seen: list[Frame] = []

    def headers(self, stream_id: int, block: bytes, *, end_stream: bool) -> None:
        self.seen.append(Frame(frames.HEADERS, int(end_stream), stream_id, block))

    def data(self, stream_id: int, flags: int, payload: bytes) -> None:
        self.seen.append(Frame(frames.DATA, flags, stream_id, payload))

    def control(self, kind: int, stream_id: int, flags: int, payload: bytes) -> None:
        self.seen.append(Frame(kind, flags, stream_id, payload))


@st.composite
def _written_by_other(draw: st.DrawFn) -> tuple[bytes, Frame]:
    """Draw a frame serialized by the reference library, and the Frame it should parse as."""
    stream_id, payload = draw(IDS), draw(PAYLOADS)
    kind = draw(st.sampled_from(["headers", "data", "ping", "reset"]))
    if kind == "headers":
        whole = other.HeadersFrame(stream_id, payload)
        whole.flags.add("END_HEADERS")
        if draw(st.booleans()):
            whole.flags.add("PADDED")
            whole.pad_length = draw(st.integers(0, 255))
        if draw(st.booleans()):
            whole.flags.add("PRIORITY")
            whole.stream_weight = 7
        return whole.serialize(), Frame(frames.HEADERS, 0, stream_id, payload)
    if kind == "data":
        part = other.DataFrame(stream_id, payload, flags=["END_STREAM"])
        return part.serialize(), Frame(frames.DATA, frames.END_STREAM, stream_id, payload)
    if kind == "ping":
        ping = other.PingFrame(opaque_data=payload[:8])
        return ping.serialize(), Frame(frames.PING, 0, 0, payload[:8].ljust(8, b"\0"))
    reset = other.RstStreamFrame(stream_id, error_code=8)
    return reset.serialize(), Frame(frames.RST_STREAM, 0, stream_id, b"\0\0\0\x08")


@given(st.lists(_written_by_other(), max_size=10), st.integers(1, 100))
def test_frames_of_another_writer_in_any_pieces(
    written: list[tuple[bytes, Frame]], piece_bytes: int
) -> None:
    recorder = Recorder()
    whole = b"".join(data for data, _ in written)
    for start in range(0, len(whole), piece_bytes):
        recorder.receive(whole[start : start + piece_bytes])
    assert recorder.seen == [expected for _, expected in written]


def _read_by_other(data: bytes) -> other.Frame:
    found, size = other.Frame.parse_frame_header(memoryview(data)[:9])
    found.parse_body(memoryview(data)[9:])
    assert len(data) == 9 + size
    return found


@given(IDS, NUMBERS, st.sampled_from(ErrorCode), st.text(max_size=40))
def test_frames_of_ours(stream_id: int, number: int, code: ErrorCode, text: str) -> None:
    reported = _read_by_other(frames.settings({Setting.MAX_HEADER_LIST_SIZE: number}))
    assert isinstance(reported, other.SettingsFrame)
    assert reported.settings == {6: number}
    size = number & frames.WINDOW_BYTES_MAX or 1
    wider = _read_by_other(frames.window_update(stream_id, size))
    assert isinstance(wider, other.WindowUpdateFrame)
    assert (wider.stream_id, wider.window_increment) == (stream_id, size)
    goodbye = _read_by_other(frames.go_away(stream_id, code, text))
    assert isinstance(goodbye, other.GoAwayFrame)
    assert (goodbye.last_stream_id, goodbye.error_code) == (stream_id, code)
    assert goodbye.additional_data == text.encode()
    reset = _read_by_other(frames.reset(stream_id, code))
    assert isinstance(reset, other.RstStreamFrame)
    assert (reset.stream_id, reset.error_code) == (stream_id, code)


@given(IDS, st.integers(0, 3 * frames.FRAME_BYTES), st.booleans())
def test_header_blocks_of_any_length(stream_id: int, size: int, end_stream: bool) -> None:
    block = bytes(size)
    sent = frames.header_frames(stream_id, block, end_stream=end_stream)
    parts = [_read_by_other(sent[s:e]) for s, e in _bounds(split(sent))]
    assert isinstance(parts[0], other.HeadersFrame)
    assert all(isinstance(part, other.ContinuationFrame) for part in parts[1:])
    assert ["END_HEADERS" in part.flags for part in parts] == [False] * (len(parts) - 1) + [True]
    assert ("END_STREAM" in parts[0].flags) == end_stream
    if size > HEADER_BLOCK_BYTES:
        return  # The peer would reject it.
    recorder = Recorder()
    recorder.receive(sent)
    assert recorder.seen == [Frame(frames.HEADERS, int(end_stream), stream_id, block)]


def _bounds(found: list[Frame]) -> list[tuple[int, int]]:
    ends = [0]
    for each in found:
        ends.append(ends[-1] + frames.HEAD_BYTES + len(each.payload))
    return list(pairwise(ends))


@given(
    st.lists(st.binary(max_size=3000), min_size=1, max_size=5),
    st.lists(
        st.one_of(
            st.tuples(st.just("stream"), st.integers(0, 4), st.integers(1, 2000)),
            st.tuples(st.just("all"), st.just(0), st.integers(1, 2000)),
            st.tuples(st.just("first"), st.just(0), st.integers(0, 2000)),
        ),
        max_size=12,
    ),
)
def test_responses_respect_flow_control_and_arrive_complete(
    messages: list[bytes], changes: list[tuple[str, int, int]]
) -> None:
    """Flow control windows grow and shrink in any order, and are finally opened wide."""
    wire = Wire()
    first = allowed_all = frames.WINDOW_BYTES
    allowed = dict.fromkeys(range(1, 2 * len(messages), 2), 0)
    wire.ask(settings(INITIAL_WINDOW_SIZE=100))
    first = 100
    seen = []
    for stream_id, body in zip(allowed, messages, strict=True):
        seen += wire.ask(headers(stream_id), data(body, stream_id))
    for what, number, size in changes:
        if what == "first":
            first = size
            seen += wire.ask(settings(INITIAL_WINDOW_SIZE=size))
        elif what == "all":
            allowed_all += size
            seen += wire.ask(frames.window_update(0, size))
        elif (stream_id := 2 * number + 1) in allowed:
            allowed[stream_id] += size
            seen += wire.ask(frames.window_update(stream_id, size))
        for stream_id, more in allowed.items():
            sent = _sent(seen, stream_id)
            assert sent <= max(2000, first) + more, "more than any window was"
        assert sum(_sent(seen, stream_id) for stream_id in allowed) <= allowed_all
    seen += wire.ask(settings(INITIAL_WINDOW_SIZE=100_000))
    for stream_id, body in zip(allowed, messages, strict=True):
        assert message(seen, stream_id) == body
        assert trailers(f for f in seen if f.stream_id == stream_id) == {"grpc-status": "0"}
    assert wire.outgoing.waiting_bytes == 0


def _sent(seen: list[Frame], stream_id: int) -> int:
    return sum(len(f.payload) for f in seen if (f.kind, f.stream_id) == (frames.DATA, stream_id))
