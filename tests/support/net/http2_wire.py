"""A fake client that feeds hand-built frames to a server connection, without a network."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from kvorum.net.http2 import frames, hpack
from kvorum.net.http2.calls import Handlers, HttpApp, Limits, StreamCall, UnaryCall
from kvorum.net.http2.frames import ErrorCode
from kvorum.net.http2.server import ServerConnection
from kvorum.net.http2.stream import Outgoing, prefix

HEADERS = (
    (":method", "POST"),
    (":scheme", "http"),
    (":path", "/test/echo"),
    (":authority", "here"),
    ("content-type", "application/grpc"),
    ("te", "trailers"),
)


class Frame(NamedTuple):
    kind: int
    flags: int
    stream_id: int
    payload: bytes


def split(data: bytes) -> list[Frame]:
    """Split bytes into frames."""
    found = []
    at = 0
    while at < len(data):
        kind, flags = data[at + 3 : at + 5]
        stream_id = int.from_bytes(data[at + 5 : at + 9])
        start = at + frames.HEAD_BYTES
        at = start + int.from_bytes(data[at : at + 3])
        assert at <= len(data), "half a frame"
        found.append(Frame(kind, flags, stream_id, data[start:at]))
    return found


def headers(
    stream_id: int = 1,
    *,
    path: str = "/test/echo",
    more: Sequence[hpack.Field] = (),
    flags: int = frames.END_HEADERS,
) -> bytes:
    """Encode the request headers of a call."""
    fields = [(name, path if name == ":path" else value) for name, value in HEADERS]
    block = hpack.encode([*fields, *more])
    if len(block) > frames.FRAME_BYTES:
        return frames.header_frames(stream_id, block, end_stream=False)
    return frames.frame(frames.HEADERS, flags, stream_id, block)


def data(message: bytes, stream_id: int = 1, *, end: bool = True) -> bytes:
    """Encode a message as one DATA frame."""
    flags = frames.END_STREAM if end else 0
    return frames.frame(frames.DATA, flags, stream_id, framed(message))


def packed_call(packed: bytes, stream_id: int = 1, *, encoding: str = "gzip") -> bytes:
    """Encode a call whose message has the compression flag set."""
    body = b"\x01" + framed(packed)[1:]
    sent = frames.frame(frames.DATA, frames.END_STREAM, stream_id, body)
    return headers(stream_id, more=[("grpc-encoding", encoding)]) + sent


def settings(**values: int) -> bytes:
    return frames.settings({frames.Setting[name]: value for name, value in values.items()})


def taken(outgoing: Outgoing) -> bytes:
    """Return the bytes that would be written in one loop iteration."""
    data = outgoing.take()
    return data if isinstance(data, bytes) else b"".join(data)


class Wire:
    """A server connection under test. ``calls`` has the unary calls that await a response."""

    def __init__(
        self, handlers: Handlers | None = None, app: HttpApp | None = None, **limits: int
    ) -> None:
        self.calls: list[UnaryCall] = []
        self.now_s = 1000.0
        self.wakes = 0
        self.outgoing = Outgoing(self._wake)
        self.connection = ServerConnection(
            handlers or Handlers({"/test/echo": echo, "/test/wait": self._wait}, {}),
            self.outgoing,
            limits=Limits(**limits),
            clock=lambda: self.now_s,
            peer="client",
            app=app,
        )
        self.greeting = self.read()

    def _wake(self) -> None:
        self.wakes += 1

    def _wait(self, call: UnaryCall, _message: bytes) -> None:
        self.calls.append(call)

    def send(self, *sent: bytes) -> None:
        self.connection.receive(b"".join(sent))

    def read(self) -> list[Frame]:
        """Return the frames that the server sends in one loop iteration."""
        self.outgoing.awake = False
        return split(taken(self.outgoing))

    def ask(self, *sent: bytes) -> list[Frame]:
        self.send(*sent)
        return self.read()


def echo(call: UnaryCall, message: bytes) -> None:
    call.respond(message)


async def echo_all(call: StreamCall) -> None:
    while (message := await call.receive()) is not None:
        await call.send(message)


def fields(*blocks: bytes) -> dict[str, str]:
    """Return all fields of these header blocks."""
    decoder = hpack.Decoder(dict)
    return {name: value for block in blocks for name, value in decoder.read(block).items()}


def trailers(answer: Iterable[Frame]) -> dict[str, str]:
    """Return the last header block of a call, which has its status."""
    return fields([frame.payload for frame in answer if frame.kind == frames.HEADERS][-1])


def message(answer: Iterable[Frame], stream_id: int = 1) -> bytes:
    """Return the single message of a response."""
    parts = [f.payload for f in answer if f.kind == frames.DATA and f.stream_id == stream_id]
    whole = b"".join(parts)
    assert whole[0] == 0
    assert int.from_bytes(whole[1:5]) == len(whole) - 5
    return whole[5:]


def resets(answer: Iterable[Frame]) -> dict[int, ErrorCode]:
    """Return the RST_STREAM error codes by stream ID."""
    return {
        frame.stream_id: ErrorCode(int.from_bytes(frame.payload))
        for frame in answer
        if frame.kind == frames.RST_STREAM
    }


def framed(message: bytes) -> bytes:
    return prefix(message) + message
