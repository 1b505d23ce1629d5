"""HTTP/2's frames (RFC 9113 §4, §6) as bytes, and its errors."""

from collections.abc import Callable
from enum import IntEnum
from struct import Struct
from typing import Final

from kvorum.compiling import mypyc_attr
from kvorum.http2.calls import HEADER_BLOCK_BYTES, HEADER_BLOCK_FRAMES

# --- frames

PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
"""What every client says first (§3.4)."""
FRAME_BYTES: Final = 16384
"""Of a frame's payload at most, unless the other side says that it takes more (§4.2)."""
WINDOW_BYTES: Final = 65535
"""Of each window before anything is said about it (§6.9.2)."""
WINDOW_BYTES_MAX: Final = (1 << 31) - 1
STREAM_ID_MAX: Final = (1 << 31) - 1

DATA: Final = 0
HEADERS: Final = 1
PRIORITY: Final = 2
RST_STREAM: Final = 3
SETTINGS: Final = 4
PUSH_PROMISE: Final = 5
PING: Final = 6
GOAWAY: Final = 7
WINDOW_UPDATE: Final = 8
CONTINUATION: Final = 9

ACK: Final = 0x1
END_STREAM: Final = 0x1
END_HEADERS: Final = 0x4
PADDED: Final = 0x8
HAS_PRIORITY: Final = 0x20

HEAD: Final = Struct(">BHBBL")
"""Length (its highest byte apart), type, flags, stream."""
HEAD_BYTES: Final = HEAD.size
NUMBER: Final = Struct(">L")
_SETTING: Final = Struct(">HL")


class Setting(IntEnum):
    """What one side tells the other about itself (§6.5.2)."""

    HEADER_TABLE_SIZE = 1
    ENABLE_PUSH = 2
    MAX_CONCURRENT_STREAMS = 3
    INITIAL_WINDOW_SIZE = 4
    MAX_FRAME_SIZE = 5
    MAX_HEADER_LIST_SIZE = 6


class ErrorCode(IntEnum):
    """Why a stream or a connection ends (§7)."""

    NO_ERROR = 0
    PROTOCOL_ERROR = 1
    INTERNAL_ERROR = 2
    FLOW_CONTROL_ERROR = 3
    SETTINGS_TIMEOUT = 4
    STREAM_CLOSED = 5
    FRAME_SIZE_ERROR = 6
    REFUSED_STREAM = 7
    CANCEL = 8
    COMPRESSION_ERROR = 9
    CONNECT_ERROR = 10
    ENHANCE_YOUR_CALM = 11
    INADEQUATE_SECURITY = 12
    HTTP_1_1_REQUIRED = 13


class ConnectionFailed(Exception):
    """The other side broke a rule that concerns the whole connection (§5.4.1)."""

    def __init__(self, code: ErrorCode, text: str) -> None:
        super().__init__(f"{code.name}: {text}")
        self.code = code
        self.text = text


class StreamFailed(Exception):
    """The other side broke a rule that concerns one stream (§5.4.2)."""

    def __init__(self, code: ErrorCode, text: str) -> None:
        super().__init__(f"{code.name}: {text}")
        self.code = code


def frame(kind: int, flags: int, stream_id: int, payload: bytes = b"") -> bytes:
    size = len(payload)
    return HEAD.pack(size >> 16, size & 0xFFFF, kind, flags, stream_id) + payload


def header_frames(stream_id: int, block: bytes, *, end_stream: bool) -> bytes:
    """HEADERS, and CONTINUATION for what does not fit."""
    flags = END_STREAM if end_stream else 0
    if len(block) <= FRAME_BYTES:
        return frame(HEADERS, flags | END_HEADERS, stream_id, block)
    parts = [block[start : start + FRAME_BYTES] for start in range(0, len(block), FRAME_BYTES)]
    return b"".join(
        (
            frame(HEADERS, flags, stream_id, parts[0]),
            *(frame(CONTINUATION, 0, stream_id, part) for part in parts[1:-1]),
            frame(CONTINUATION, END_HEADERS, stream_id, parts[-1]),
        )
    )


def settings(values: dict[Setting, int]) -> bytes:
    return frame(SETTINGS, 0, 0, b"".join(_SETTING.pack(*item) for item in values.items()))


def read_settings(payload: bytes) -> dict[int, int]:
    """By number; of one that comes twice, the last (§6.5)."""
    if len(payload) % _SETTING.size:
        raise ConnectionFailed(ErrorCode.FRAME_SIZE_ERROR, "SETTINGS of a broken length")
    return dict(_SETTING.iter_unpack(payload))


def reset(stream_id: int, code: ErrorCode) -> bytes:
    return frame(RST_STREAM, 0, stream_id, NUMBER.pack(code))


def go_away(last_stream_id: int, code: ErrorCode, text: str = "") -> bytes:
    payload = NUMBER.pack(last_stream_id) + NUMBER.pack(code) + text.encode()
    return frame(GOAWAY, 0, 0, payload)


def window_update(stream_id: int, size: int) -> bytes:
    return frame(WINDOW_UPDATE, 0, stream_id, NUMBER.pack(size))


def without_padding(flags: int, payload: bytes) -> bytes:
    """What HEADERS and DATA carry, without padding and priority (§6.1, §6.2).

    A caller that knows of no priority leaves its flag out.
    """
    start, end = 0, len(payload)
    if flags & PADDED:
        start = 1
        end -= payload[0] if payload else 1
    if flags & HAS_PRIORITY:
        start += 5
    if start > end:
        raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "more padding than the frame has bytes")
    return payload[start:end]


# --- frame_reader:
# Takes bytes apart into frames (RFC 9113 §4) and puts header blocks together (§4.3).


@mypyc_attr(allow_interpreted_subclasses=True)
class FrameReader:
    """Calls a method of a subclass for what comes."""

    def __init__(self, effort_max: int, clock: Callable[[], float]) -> None:
        """``clock`` counts seconds, from anywhere."""
        self.clock = clock
        self.rest = b""  # of a frame that has not ended
        self._block: list[bytes] | None = None  # a header block that goes on
        self._block_of = (0, 0)  # its stream and flags
        self._effort_max = self._effort_left = effort_max
        self._effort_since_s = clock()

    @property
    def is_in_block(self) -> bool:
        return self._block is not None

    def headers(self, stream_id: int, block: bytes, *, end_stream: bool) -> None:
        """A whole header block came. Must read it, since the next ones build on it."""
        raise NotImplementedError

    def data(self, stream_id: int, flags: int, payload: bytes) -> None:
        """DATA came, perhaps padded."""
        raise NotImplementedError

    def control(self, kind: int, stream_id: int, flags: int, payload: bytes) -> None:
        """Any other frame came."""
        raise NotImplementedError

    def end_stream(self, stream_id: int, code: ErrorCode) -> None:
        """The other side broke a rule on this stream."""
        raise NotImplementedError

    def receive(self, data: bytes) -> None:
        """What came, in pieces of any size.

        Raises:
            ConnectionFailed: The connection is to be closed.
        """
        if self.rest:
            data = self.rest + data
        at, end = 0, len(data)
        while end - at >= HEAD_BYTES:
            high, low, kind, flags, stream_id = HEAD.unpack_from(data, at)
            size = high << 16 | low
            if size > FRAME_BYTES:
                raise ConnectionFailed(ErrorCode.FRAME_SIZE_ERROR, f"a frame of {size} bytes")
            start = at + HEAD_BYTES
            stop = start + size
            if stop > end:
                break
            at = stop
            stream_id &= STREAM_ID_MAX
            try:
                if self._block is not None:
                    self._continuation(kind, stream_id, flags, data[start:stop])
                elif kind == DATA:
                    self.data(stream_id, flags, data[start:stop])
                elif kind == HEADERS:
                    self._headers(stream_id, flags, data[start:stop])
                else:
                    self.control(kind, stream_id, flags, data[start:stop])
            except StreamFailed as failed:
                self.end_stream(stream_id, failed.code)
        self.rest = data[at:]

    def spend(self, effort: int) -> None:
        """Something cost work and asked for nothing: that has a limit (§10.5)."""
        self._effort_left -= effort
        if self._effort_left < 0:
            now_s = self.clock()
            if now_s - self._effort_since_s < 1:
                text = "too many frames that ask for nothing, or too much to unpack"
                raise ConnectionFailed(ErrorCode.ENHANCE_YOUR_CALM, text)
            self._effort_since_s = now_s
            self._effort_left = self._effort_max

    def earn(self, effort: int) -> None:
        """A call came: it may cost some frames beside its own."""
        if self._effort_left < self._effort_max:
            self._effort_left += effort

    def _headers(self, stream_id: int, flags: int, payload: bytes) -> None:
        if stream_id == 0:
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "HEADERS without a stream")
        if flags & (PADDED | HAS_PRIORITY):
            payload = without_padding(flags, payload)
        if flags & END_HEADERS:
            self.headers(stream_id, payload, end_stream=bool(flags & END_STREAM))
        else:
            self._block = [payload]
            self._block_of = stream_id, flags

    def _continuation(self, kind: int, stream_id: int, flags: int, payload: bytes) -> None:
        """Nothing else may come before the block has ended (§6.10)."""
        block, (block_stream_id, block_flags) = self._block, self._block_of
        if block is None or kind != CONTINUATION or stream_id != block_stream_id:
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "half a header block")
        block.append(payload)
        if len(block) > HEADER_BLOCK_FRAMES or sum(map(len, block)) > HEADER_BLOCK_BYTES:
            text = f"more than {HEADER_BLOCK_BYTES} bytes or {HEADER_BLOCK_FRAMES} frames"
            raise ConnectionFailed(ErrorCode.ENHANCE_YOUR_CALM, f"a header block of {text}")
        if flags & END_HEADERS:
            self._block = None
            end_stream = bool(block_flags & END_STREAM)
            self.headers(stream_id, b"".join(block), end_stream=end_stream)
