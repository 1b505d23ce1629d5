"""For any client frames, the server responds or closes the connection with an error."""

from hypothesis import example, given
from hypothesis import strategies as st

from kvorum.net.http2 import frames, hpack
from kvorum.net.http2.frames import ConnectionFailed, frame
from tests.support.net.http2_wire import HEADERS, Wire, framed, headers

IDS = st.sampled_from([0, 1, 1, 1, 2, 3, 3, 5, 7, 1 << 31 | 1])
FLAGS = st.one_of(
    st.sampled_from([0, frames.END_HEADERS, frames.END_STREAM, 5, 8, 0x2D]), st.integers(0, 255)
)
MESSAGES = st.binary(max_size=50).map(framed)
NUMBERS = st.one_of(st.integers(0, 20), st.integers(0, (1 << 32) - 1)).map(frames.NUMBER.pack)
SETTINGS = st.tuples(st.integers(0, 7), NUMBERS).map(lambda item: item[0].to_bytes(2) + item[1])
FIELDS = st.tuples(
    st.sampled_from(["te", "grpc-timeout", "grpc-encoding", "connection", ":path", "x"]),
    st.sampled_from(["", "trailers", "1S", "0n", "gzip", "/test/wait", "/test/echo"]),
)
PAYLOADS = st.one_of(
    st.binary(max_size=40),
    MESSAGES,
    st.tuples(MESSAGES, MESSAGES).map(b"".join),
    NUMBERS,
    st.lists(SETTINGS, max_size=3).map(b"".join),
    st.lists(FIELDS, max_size=3).map(lambda more: hpack.encode([*HEADERS, *more])),
)
FRAMES = st.builds(frame, st.integers(0, 10), FLAGS, IDS, PAYLOADS)
CALLS = st.builds(
    lambda stream_id, path: headers(stream_id, path=path),
    st.sampled_from([1, 3, 5, 7]),
    st.sampled_from(["/test/echo", "/test/wait", "/nothing"]),
)


@example(sent=[headers(), frame(frames.DATA, 0, 1, framed(b"a")), frame(9, 4, 1)], reset=True)
@given(st.lists(st.one_of(FRAMES, CALLS), max_size=20), st.booleans())
def test_nothing_breaks_the_server(sent: list[bytes], reset: bool) -> None:
    wire = Wire(held_bytes_max=60, waiting_bytes_max=60)
    try:
        for each in sent:
            wire.send(each)
            for call in wire.calls:
                call.respond(b"late")
            wire.read()
            wire.now_s += 0.4
            wire.connection.expire()
    except ConnectionFailed as failed:
        wire.connection.fail(failed)
        assert wire.read()[-1].kind == frames.GOAWAY
    if reset:
        for stream_id in list(wire.connection.streams):
            wire.connection.end_stream(stream_id, frames.ErrorCode.CANCEL)
    wire.connection.lost()
    assert not wire.connection.streams
    assert wire.connection.held_bytes == 0
    assert wire.outgoing.waiting_bytes == 0
