"""Encoding and parsing of HTTP/2 frames. Section numbers refer to RFC 9113."""

from collections.abc import Callable
from enum import IntEnum
from struct import Struct
from typing import Final

from kvorum.net.http2.calls import HEADER_BLOCK_BYTES, HEADER_BLOCK_FRAMES
from kvorum.util.compiling import mypyc_attr

PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
"""The first bytes that a client sends (§3.4)."""
FRAME_BYTES: Final = 16384
"""The largest frame payload, unless the peer's SETTINGS allow more (§4.2)."""
WINDOW_BYTES: Final = 65535
"""The initial size of every flow-control window (§6.9.2)."""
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
"""The frame header: length (high byte, then low two bytes), type, flags and stream ID."""
HEAD_BYTES: Final = HEAD.size
NUMBER: Final = Struct(">L")
_SETTING: Final = Struct(">HL")


class Setting(IntEnum):
    """The parameters of a SETTINGS frame (§6.5.2)."""

    HEADER_TABLE_SIZE = 1
    ENABLE_PUSH = 2
    MAX_CONCURRENT_STREAMS = 3
    INITIAL_WINDOW_SIZE = 4
    MAX_FRAME_SIZE = 5
    MAX_HEADER_LIST_SIZE = 6


class ErrorCode(IntEnum):
    """The error codes of RST_STREAM and GOAWAY frames (§7)."""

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
    """A protocol violation by the peer that ends the whole connection (§5.4.1)."""

    def __init__(self, code: ErrorCode, text: str) -> None:
        super().__init__(f"{code.name}: {text}")
        self.code = code
        self.text = text


class StreamFailed(Exception):
    """A protocol violation by the peer that ends one stream (§5.4.2)."""

    def __init__(self, code: ErrorCode, text: str) -> None:
        super().__init__(f"{code.name}: {text}")
        self.code = code


def frame(kind: int, flags: int, stream_id: int, payload: bytes = b"") -> bytes:
    size = len(payload)
    return HEAD.pack(size >> 16, size & 0xFFFF, kind, flags, stream_id) + payload


def header_frames(stream_id: int, block: bytes, *, end_stream: bool) -> bytes:
    """Encode a header block as a HEADERS frame, with CONTINUATION frames if it is too large."""
    flags = END_STREAM if end_stream else 0
    if len(block) <= FRAME_BYTES:
        return frame(HEADERS, flags | END_HEADERS, stream_id, block)
    parts = [block[start : start + FRAME_BYTES] for start in range(0, len(block), FRAME_BYTES)]
    first = frame(HEADERS, flags, stream_id, parts[0])
    middle = b"".join(frame(CONTINUATION, 0, stream_id, part) for part in parts[1:-1])
    return first + middle + frame(CONTINUATION, END_HEADERS, stream_id, parts[-1])


def settings(values: dict[Setting, int]) -> bytes:
    return frame(SETTINGS, 0, 0, b"".join(_SETTING.pack(*item) for item in values.items()))


def read_settings(payload: bytes) -> dict[int, int]:
    """Parse a SETTINGS payload. If a parameter is repeated, the last value wins (§6.5)."""
    if len(payload) % _SETTING.size:
        raise ConnectionFailed(ErrorCode.FRAME_SIZE_ERROR, "SETTINGS has an invalid length")
    return dict(_SETTING.iter_unpack(payload))


def reset(stream_id: int, code: ErrorCode) -> bytes:
    return frame(RST_STREAM, 0, stream_id, NUMBER.pack(code))


def go_away(last_stream_id: int, code: ErrorCode, text: str = "") -> bytes:
    payload = NUMBER.pack(last_stream_id) + NUMBER.pack(code) + text.encode()
    return frame(GOAWAY, 0, 0, payload)


def window_update(stream_id: int, size: int) -> bytes:
    return frame(WINDOW_UPDATE, 0, stream_id, NUMBER.pack(size))


def without_padding(flags: int, payload: bytes) -> bytes:
    """Strip the padding and priority fields from a HEADERS or DATA payload (§6.1, §6.2).

    For DATA, which has no priority field, the caller must clear ``HAS_PRIORITY`` in ``flags``.
    """
    start, end = 0, len(payload)
    if flags & PADDED:
        start = 1
        end -= payload[0] if payload else 1
    if flags & HAS_PRIORITY:
        start += 5
    if start > end:
        raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "padding exceeds the frame payload")
    return payload[start:end]


@mypyc_attr(allow_interpreted_subclasses=True)
class FrameReader:
    """Splits a byte stream into frames (§4) and reassembles header blocks (§4.3).

    Subclasses implement :meth:`headers`, :meth:`data`, :meth:`control` and :meth:`end_stream`.
    """

    def __init__(self, effort_max: int, clock: Callable[[], float]) -> None:
        """Limit the work on frames that carry no request to ``effort_max`` per second."""
        self.clock = clock
        self.rest = b""  # the start of an incomplete frame
        self._block: list[bytes] | None = None  # fragments of an incomplete header block
        self._block_of = (0, 0)  # that block's stream ID and flags
        self._effort_max = self._effort_left = effort_max
        self._effort_since_s = clock()

    @property
    def is_in_block(self) -> bool:
        return self._block is not None

    def headers(self, stream_id: int, block: bytes, *, end_stream: bool) -> None:
        """Handle a complete header block. It must be decoded to keep the HPACK table in sync."""
        raise NotImplementedError

    def data(self, stream_id: int, flags: int, payload: bytes) -> None:
        """Handle a DATA frame, whose payload may be padded."""
        raise NotImplementedError

    def control(self, kind: int, stream_id: int, flags: int, payload: bytes) -> None:
        """Handle any frame other than HEADERS and DATA."""
        raise NotImplementedError

    def end_stream(self, stream_id: int, code: ErrorCode) -> None:
        """Reset a stream on which the peer violated the protocol."""
        raise NotImplementedError

    def receive(self, data: bytes) -> None:
        """Parse received bytes, which may be split anywhere, and handle each complete frame.

        Raises ``ConnectionFailed`` if the connection must be closed.
        """
        if self.rest:
            data = self.rest + data
        at, end = 0, len(data)
        while end - at >= HEAD_BYTES:
            high, low, kind, flags, stream_id = HEAD.unpack_from(data, at)
            size = high << 16 | low
            if size > FRAME_BYTES:
                raise ConnectionFailed(ErrorCode.FRAME_SIZE_ERROR, f"frame too large: {size} bytes")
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
        """Count ``effort`` toward the flood limit (§10.5). Raise ``ConnectionFailed`` above it."""
        self._effort_left -= effort
        if self._effort_left < 0:
            now_s = self.clock()
            if now_s - self._effort_since_s < 1:
                text = "too many control frames, or too much data to decompress"
                raise ConnectionFailed(ErrorCode.ENHANCE_YOUR_CALM, text)
            self._effort_since_s = now_s
            self._effort_left = self._effort_max

    def earn(self, effort: int) -> None:
        """Credit ``effort`` to the flood limit, to allow for the control frames of a call."""
        if self._effort_left < self._effort_max:
            self._effort_left += effort

    def _headers(self, stream_id: int, flags: int, payload: bytes) -> None:
        if stream_id == 0:
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "HEADERS on stream 0")
        if flags & (PADDED | HAS_PRIORITY):
            payload = without_padding(flags, payload)
        if flags & END_HEADERS:
            self.headers(stream_id, payload, end_stream=bool(flags & END_STREAM))
        else:
            self._block = [payload]
            self._block_of = stream_id, flags

    def _continuation(self, kind: int, stream_id: int, flags: int, payload: bytes) -> None:
        """Extend the open header block. No other frame may come before it ends (§6.10)."""
        block, (block_stream_id, block_flags) = self._block, self._block_of
        if block is None or kind != CONTINUATION or stream_id != block_stream_id:
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "incomplete header block")
        block.append(payload)
        if len(block) > HEADER_BLOCK_FRAMES or sum(map(len, block)) > HEADER_BLOCK_BYTES:
            text = f"{HEADER_BLOCK_BYTES} bytes or {HEADER_BLOCK_FRAMES} frames"
            raise ConnectionFailed(ErrorCode.ENHANCE_YOUR_CALM, f"header block exceeds {text}")
        if flags & END_HEADERS:
            self._block = None
            end_stream = bool(block_flags & END_STREAM)
            self.headers(stream_id, b"".join(block), end_stream=end_stream)
