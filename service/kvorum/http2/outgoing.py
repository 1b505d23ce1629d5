"""What one side of a connection sends: frames at the end of a turn, messages as windows allow."""

from collections import deque
from collections.abc import Callable
from typing import Final

from kvorum.http2.frames import (
    DATA,
    END_STREAM,
    FRAME_BYTES,
    HEAD,
    WINDOW_BYTES,
    WINDOW_BYTES_MAX,
    ConnectionFailed,
    ErrorCode,
    StreamFailed,
    frame,
)
from kvorum.http2.messages import PREFIX_BYTES, framed, prefix

TURN_BYTES: Final = 256 << 10
"""Of waiting messages in one turn: others want the event loop too."""
COPIED_BYTES: Final = 32 << 10
"""Of messages in one turn that are copied together: a single write costs less than its parts."""

Part = bytes | memoryview


class Sender:
    """The sending half of one stream."""

    __slots__ = ("credit_bytes", "stream_id", "tail", "waiting")

    def __init__(self, stream_id: int) -> None:
        self.stream_id = stream_id
        self.credit_bytes = 0  # its window, beside what each stream has at first
        self.waiting: deque[memoryview] | None = None  # until windows allow it
        self.tail = b""  # frames that end the stream once nothing waits

    def sent(self) -> None:
        """Nothing waits any longer."""


class Outgoing:
    """``frames`` leave at the end of this turn of the event loop, by one call of ``wake``.

    Whoever adds to them calls :meth:`flush_soon`. What the windows of the other side do not allow
    yet, or a transport that is full, waits at its stream; streams take turns, a frame each.
    """

    def __init__(self, wake: Callable[[], None]) -> None:
        self.frames: list[Part] = []
        self.awake = False  # somebody will send what is in `frames`
        self.is_clear = True  # the transport takes more
        self.window_bytes = WINDOW_BYTES
        self.stream_window_bytes = WINDOW_BYTES  # what each stream has at first
        self.frame_bytes = FRAME_BYTES
        self.waiting_bytes = 0
        self.can_stall = True
        self.building_bytes = 0  # reserved by handlers for responses that are not complete yet
        self.taken_bytes = 0  # of what had to wait
        self._turn_bytes = TURN_BYTES  # that may still be sent in this turn
        self._wake = wake
        self._waiting: dict[Sender, None] = {}
        self._ready: dict[Sender, None] = {}  # those whose own windows are open, by turn

    def flush_soon(self) -> None:
        if not self.awake:
            self.awake = True
            self._wake()

    def lost(self) -> None:
        """Nobody is to be woken any more, nor kept in memory for that."""
        self._wake = _nobody

    def add(self, data: bytes) -> None:
        self.frames.append(data)
        self.flush_soon()

    def send(self, sender: Sender, message: bytes, *, end_stream: bool = False) -> bool:
        """Whether all of it has left; else :meth:`Sender.sent` will say so."""
        size = PREFIX_BYTES + len(message)
        if (
            size <= FRAME_BYTES
            and size <= self.window_bytes
            and size <= self.stream_window_bytes + sender.credit_bytes
            and self.is_clear
            and self._turn_bytes > 0
            and not sender.waiting
        ):
            self._turn_bytes -= size
            self.window_bytes -= size
            sender.credit_bytes -= size
            flags = END_STREAM if end_stream else 0
            self.frames.append(frame(DATA, flags, sender.stream_id, framed(message)))
            self.flush_soon()
            return True
        if sender.waiting is None:
            sender.waiting = deque()
        sender.waiting.append(memoryview(prefix(message)))
        if message:
            sender.waiting.append(memoryview(message))
        if end_stream:
            sender.tail = frame(DATA, END_STREAM, sender.stream_id)
        self.waiting_bytes += size
        self._waiting[sender] = None
        self._ready[sender] = None
        self.flush_soon()
        return False

    def forget(self, sender: Sender) -> None:
        """Its stream has ended: what waits there will not be sent."""
        if sender.waiting:
            self.waiting_bytes -= sum(map(len, sender.waiting))
            sender.waiting = None
            self._waiting.pop(sender, None)
            self._ready.pop(sender, None)

    def widen(self, sender: Sender | None, size: int) -> None:
        """The other side takes more, of this stream or (None) of all (RFC 9113 §6.9)."""
        if sender is None:
            self.window_bytes += size
            if self.window_bytes > WINDOW_BYTES_MAX:
                raise ConnectionFailed(ErrorCode.FLOW_CONTROL_ERROR, "a window above 2³¹-1")
        else:
            sender.credit_bytes += size
            if self.stream_window_bytes + sender.credit_bytes > WINDOW_BYTES_MAX:
                raise StreamFailed(ErrorCode.FLOW_CONTROL_ERROR, "a window above 2³¹-1")
            if sender.waiting:
                self._ready[sender] = None
        if self._ready:
            self.flush_soon()

    def set_stream_window(self, size: int) -> None:
        """It changes for the streams that there are, too, and may become negative (§6.9.2)."""
        if size > WINDOW_BYTES_MAX:
            raise ConnectionFailed(ErrorCode.FLOW_CONTROL_ERROR, "a window above 2³¹-1")
        self.stream_window_bytes = size
        self._ready.update(self._waiting)
        self.flush_soon()

    @property
    def has_more(self) -> bool:
        """Whether something waits that may leave."""
        return bool(self._ready) and self.window_bytes > 0 and self.is_clear

    def take(self) -> bytes | list[Part]:
        """All that is to leave in this turn: then the next one begins.

        Much of it comes in parts, which need not be copied.
        """
        if self._ready:
            self._fill()
        parts = self.frames
        if self._turn_bytes < TURN_BYTES - COPIED_BYTES:
            self.frames = []
            self._turn_bytes = TURN_BYTES
            return parts
        data = b"".join(parts)
        parts.clear()
        self._turn_bytes = TURN_BYTES
        return data

    def _fill(self) -> None:
        """Add what waits and may leave now."""
        while self.has_more and self._turn_bytes > 0:
            sender = next(iter(self._ready))
            del self._ready[sender]
            size = min(
                self.stream_window_bytes + sender.credit_bytes, self.window_bytes, self.frame_bytes
            )
            if size > 0:
                self._send_part(sender, size)

    def _send_part(self, sender: Sender, size: int) -> None:
        waiting = sender.waiting
        assert waiting, "a sender with nothing to send is not ready"
        parts: list[Part] = []
        room = size
        while waiting and room:
            part = waiting.popleft()
            if len(part) > room:
                waiting.appendleft(part[room:])
                part = part[:room]
            parts.append(part)
            room -= len(part)
        size -= room
        self.window_bytes -= size
        sender.credit_bytes -= size
        self.waiting_bytes -= size
        self.taken_bytes += size
        self._turn_bytes -= size
        self.frames.append(HEAD.pack(size >> 16, size & 0xFFFF, DATA, 0, sender.stream_id))
        self.frames += parts
        if waiting:
            self._ready[sender] = None
        else:
            self._waiting.pop(sender, None)
            if sender.tail:
                self.frames.append(sender.tail)
            sender.sent()


def _nobody() -> None:
    """The connection is gone."""
