"""The parts of a stream that servers and clients share: message framing and flow control.

gRPC sends each message in DATA frames as a compression flag, a four-byte length and the payload.

Receiving: :class:`Stream` reassembles messages, and replenishes the stream's window only after they
have been read. That bounds the memory that a slow reader holds.

Sending: :class:`Outgoing` collects the frames of all streams and writes them once per loop
iteration. A message that does not fit the peer's window is queued on its stream.
"""

import asyncio
import zlib
from collections import deque
from collections.abc import Callable
from struct import Struct
from typing import Any, Final, Protocol

from kvorum.net.http2.calls import CallFailed, Limits, Status
from kvorum.net.http2.frames import (
    DATA,
    END_STREAM,
    FRAME_BYTES,
    HEAD,
    NUMBER,
    WINDOW_BYTES,
    WINDOW_BYTES_MAX,
    ConnectionFailed,
    ErrorCode,
    StreamFailed,
    frame,
    window_update,
)

# --- Message framing ------------------------------------------------------------------------------

PREFIX_BYTES: Final = 5
SHORT_BYTES: Final = 4096
GZIP: Final = "gzip"
"""The only ``grpc-encoding`` that can be decompressed."""
_GZIP_FORMAT: Final = 16 + zlib.MAX_WBITS
_CORRUPT: Final = "grpc: failed to decompress the received message"
_BYTES_PER_EFFORT: Final = 4096
"""Decompressing this much costs as much effort as a PING. gzip can expand data a thousandfold."""
_USUAL_RATIO: Final = 16
"""Decompression costs no effort up to this compression ratio."""


def prefix(message: bytes) -> bytes:
    """Return the five-byte prefix of an uncompressed gRPC message."""
    return b"\0" + NUMBER.pack(len(message))


class MessageReader:
    """Reassembles one stream's messages. ``len()`` is the size of the incomplete message so far."""

    __slots__ = ("_bytes_max", "_encoding", "_held_bytes", "_left", "_parts", "_prefix", "_spend")

    def __init__(self, encoding: str, bytes_max: int, spend: Callable[[int], None]) -> None:
        """Create a reader that reassembles gRPC messages of up to ``bytes_max`` from DATA frames.

        ``encoding`` is the stream's ``grpc-encoding`` header. ``spend`` is called with the cost of
        each decompression.
        """
        self._bytes_max = bytes_max
        self._encoding = encoding
        self._spend = spend
        self._prefix = b""
        self._left = 0  # bytes missing from the message, once its prefix is complete
        self._parts: list[bytes | bytearray] = []
        self._held_bytes = 0

    def __len__(self) -> int:
        return self._held_bytes

    def feed(self, data: bytes) -> list[bytes]:
        """Add a DATA payload, and return the messages that it completes.

        Raises ``CallFailed`` if a message is too large or cannot be decompressed.
        """
        if not self._prefix and data[:1] == b"\0" and len(data) >= PREFIX_BYTES:
            (size,) = NUMBER.unpack_from(data, 1)
            if size == len(data) - PREFIX_BYTES and size <= self._bytes_max:
                return [data[PREFIX_BYTES:]]  # the usual case: exactly one whole message
        messages = []
        at = 0
        while at < len(data):
            if len(self._prefix) < PREFIX_BYTES:
                part = data[at : at + PREFIX_BYTES - len(self._prefix)]
                self._prefix += part
                if len(self._prefix) == PREFIX_BYTES:
                    self._left = self._size()
            else:
                part = data[at : at + self._left]
                self._left -= len(part)
                self._keep(part)
            at += len(part)
            self._held_bytes += len(part)
            if self._left == 0 and len(self._prefix) == PREFIX_BYTES:
                message = b"".join(self._parts)
                messages.append(self._decompress(message) if self._prefix[0] else message)
                self._parts.clear()
                self._prefix = b""
                self._held_bytes = 0
        return messages

    def _keep(self, part: bytes) -> None:
        """Store part of a message. Short parts are merged to limit the per-object overhead."""
        last = self._parts[-1] if self._parts else b""
        if isinstance(last, bytearray) and len(last) < FRAME_BYTES:
            last += part
        elif len(part) < SHORT_BYTES and self._left:
            self._parts.append(bytearray(part))
        else:
            self._parts.append(part)

    def _decompress(self, message: bytes) -> bytes:
        size = self._bytes_max  # charge the maximum if decompression fails
        try:
            whole = gunzip(message, self._bytes_max)
            size = len(whole)
        finally:
            excess = size - _USUAL_RATIO * len(message)
            self._spend(max(0, excess) // _BYTES_PER_EFFORT)
        return whole

    def _size(self) -> int:
        if self._prefix[0] and self._encoding != GZIP:
            if self._encoding in {"", "identity"}:
                text = "grpc: compressed flag set with identity or empty encoding"
                raise CallFailed(Status.INTERNAL, text)
            text = f'grpc: Decompressor is not installed for grpc-encoding "{self._encoding}"'
            raise CallFailed(Status.UNIMPLEMENTED, text)
        (size,) = NUMBER.unpack_from(self._prefix, 1)
        if size > self._bytes_max:
            text = f"grpc: received message larger than max ({size} vs. {self._bytes_max})"
            raise CallFailed(Status.RESOURCE_EXHAUSTED, text)
        return int(size)


def gunzip(message: bytes, bytes_max: int) -> bytes:
    """Decompress a message. Raise ``CallFailed`` if it is corrupt or exceeds ``bytes_max``.

    Decompression stops at the limit.
    """
    decompressor = zlib.decompressobj(_GZIP_FORMAT)
    try:
        whole = decompressor.decompress(message, bytes_max + 1)
    except zlib.error as error:
        raise CallFailed(Status.INTERNAL, f"{_CORRUPT}: {error}") from error
    if len(whole) > bytes_max:
        text = f"grpc: received message after decompression larger than max {bytes_max}"
        raise CallFailed(Status.RESOURCE_EXHAUSTED, text)
    if not decompressor.eof or decompressor.unused_data:
        text = f"{_CORRUPT}: the gzip data is truncated or has trailing bytes"
        raise CallFailed(Status.INTERNAL, text)
    return whole


# --- Sending --------------------------------------------------------------------------------------

FLUSH_BYTES_MAX: Final = 256 << 10
"""The message bytes to send per loop iteration, so that one connection cannot block the others."""
COPIED_BYTES: Final = 32 << 10
"""Up to this many message bytes are joined into one buffer, which is cheaper to write."""

_DATA_HEAD: Final = Struct(">xHBBLxL")
"""The header of a frame of up to ``FRAME_BYTES``, and the prefix of an uncompressed message."""

type Part = bytes | memoryview


class Sender:
    """The sending half of a stream."""

    __slots__ = ("credit_bytes", "stream_id", "tail", "waiting")

    def __init__(self, stream_id: int) -> None:
        self.stream_id = stream_id
        self.credit_bytes = 0  # the initial window of each stream
        self.waiting: deque[memoryview] | None = None  # queued until the windows allow it
        self.tail = b""  # closing frames, sent after the queued data

    def sent(self) -> None:
        """Notify the stream that all its queued messages have been sent."""


class Outgoing:
    """The send buffer and the send windows of one connection.

    Code that appends to ``frames`` must call :meth:`flush_soon`, which calls ``wake`` once to
    schedule a write. Messages are queued on their streams while a window is closed or the transport
    is full. Streams with queued data are served round-robin, one frame each.
    """

    def __init__(self, wake: Callable[[], None]) -> None:
        self.frames: list[Part] = []
        self.awake = False  # a write of `frames` is scheduled
        self.is_writable = True  # the transport's buffer has room
        self.window_bytes = WINDOW_BYTES
        self.stream_window_bytes = WINDOW_BYTES  # the initial window of each stream
        self.frame_bytes = FRAME_BYTES
        self.waiting_bytes = 0
        self.can_stall = True
        self.building_bytes = 0  # reserved by handlers for responses that are not complete yet
        self.dequeued_bytes = 0  # the total of queued bytes that have been sent
        self._budget_bytes = FLUSH_BYTES_MAX  # what is left for this loop iteration
        self._wake = wake
        self._waiting: dict[Sender, None] = {}
        self._ready: dict[Sender, None] = {}  # senders with an open window, in sending order

    def flush_soon(self) -> None:
        if not self.awake:
            self.awake = True
            self._wake()

    def lost(self) -> None:
        """Drop the write callback of a closed connection, so that the connection can be freed."""
        self._wake = _noop

    def add(self, data: bytes) -> None:
        self.frames.append(data)
        self.flush_soon()

    def send(self, sender: Sender, message: bytes, *, end_stream: bool = False) -> bool:
        """Send or queue a message. If queued, return False and call :meth:`Sender.sent` later."""
        size = PREFIX_BYTES + len(message)
        if (
            size <= FRAME_BYTES
            and size <= self.window_bytes
            and size <= self.stream_window_bytes + sender.credit_bytes
            and self.is_writable
            and self._budget_bytes > 0
            and not sender.waiting
        ):
            self._budget_bytes -= size
            self.window_bytes -= size
            sender.credit_bytes -= size
            flags = END_STREAM if end_stream else 0
            head = _DATA_HEAD.pack(size, DATA, flags, sender.stream_id, size - PREFIX_BYTES)
            self.frames.append(head + message)
            if not self.awake:
                self.flush_soon()
            return True
        self.enqueue(sender, prefix(message))
        self.enqueue(sender, message)
        if end_stream:
            sender.tail = frame(DATA, END_STREAM, sender.stream_id)
        return False

    def enqueue(self, sender: Sender, data: bytes) -> None:
        """Queue bytes for DATA frames, without gRPC framing."""
        if not data:
            return
        if sender.waiting is None:
            sender.waiting = deque()
        sender.waiting.append(memoryview(data))
        self.waiting_bytes += len(data)
        self._waiting[sender] = None
        self._ready[sender] = None
        self.flush_soon()

    def discard(self, sender: Sender) -> None:
        """Drop the queued messages of a stream that has ended."""
        if sender.waiting:
            self.waiting_bytes -= sum(map(len, sender.waiting))
            sender.waiting = None
            self._waiting.pop(sender, None)
            self._ready.pop(sender, None)

    def increase_window(self, sender: Sender | None, size: int) -> None:
        """Apply a WINDOW_UPDATE to a stream, or to the connection if None (RFC 9113 §6.9)."""
        if sender is None:
            self.window_bytes += size
            if self.window_bytes > WINDOW_BYTES_MAX:
                raise ConnectionFailed(ErrorCode.FLOW_CONTROL_ERROR, "window exceeds 2^31-1")
        else:
            sender.credit_bytes += size
            if self.stream_window_bytes + sender.credit_bytes > WINDOW_BYTES_MAX:
                raise StreamFailed(ErrorCode.FLOW_CONTROL_ERROR, "window exceeds 2^31-1")
            if sender.waiting:
                self._ready[sender] = None
        if self._ready:
            self.flush_soon()

    def set_stream_window(self, size: int) -> None:
        """Set the initial stream window. Windows of open streams can become negative (§6.9.2)."""
        if size > WINDOW_BYTES_MAX:
            raise ConnectionFailed(ErrorCode.FLOW_CONTROL_ERROR, "window exceeds 2^31-1")
        self.stream_window_bytes = size
        self._ready.update(self._waiting)
        self.flush_soon()

    @property
    def has_more(self) -> bool:
        """Whether there is queued data that can be sent now."""
        return bool(self._ready) and self.window_bytes > 0 and self.is_writable

    def take(self) -> bytes | list[Part]:
        """Remove and return the frames to write to the socket in this loop iteration.

        A large amount is returned as a list of buffers, to avoid copying it.
        """
        if self._ready:
            self._fill()
        parts, budget_bytes = self.frames, self._budget_bytes
        self._budget_bytes = FLUSH_BYTES_MAX
        if budget_bytes < FLUSH_BYTES_MAX - COPIED_BYTES:
            self.frames = []
            return parts
        data = b"".join(parts)
        parts.clear()
        return data

    def _fill(self) -> None:
        """Move queued messages into ``frames``, within the flow control and write limits."""
        while self.has_more and self._budget_bytes > 0:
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
        self.dequeued_bytes += size
        self._budget_bytes -= size
        self.frames.append(HEAD.pack(size >> 16, size & 0xFFFF, DATA, 0, sender.stream_id))
        self.frames += parts
        if waiting:
            self._ready[sender] = None
        else:
            self._waiting.pop(sender, None)
            if sender.tail:
                self.frames.append(sender.tail)
            sender.sent()


def _noop() -> None:
    """Do nothing."""


# --- Receiving ------------------------------------------------------------------------------------


class Host(Protocol):
    """The part of a connection that its streams use."""

    limits: Limits
    stream_window_bytes: int
    outgoing: Outgoing
    streams: dict[int, Stream[Any]]

    def hold(self, more: int) -> None:
        """Count ``more`` received bytes as buffered. Raise ``CallFailed`` above the limit."""

    def spend(self, effort: int) -> None:
        """Count ``effort`` toward the flood limit. Raise ``ConnectionFailed`` above it."""

    def abandon(self, stream_id: int, code: ErrorCode) -> None:
        """Send RST_STREAM, and ignore the frames that are already in flight (RFC 9113 §5.1)."""


class Stream[HostT: Host](Sender):
    """A stream that splits DATA into messages, and reopens its window once they are read."""

    __slots__ = ("_consumed_bytes", "_head_bytes", "_held_bytes", "_reader", "connection")

    def __init__(self, connection: HostT, stream_id: int) -> None:
        super().__init__(stream_id)
        self.connection = connection
        self._reader: MessageReader | None = None
        self._head_bytes = 0
        self._held_bytes = 0
        self._consumed_bytes = 0  # since the last WINDOW_UPDATE

    # Hooks that each kind of call implements.

    def encoding(self) -> str:
        """Return the value of the peer's ``grpc-encoding`` header."""
        raise NotImplementedError

    def message(self, message: bytes) -> None:
        raise NotImplementedError

    def remote_ended(self) -> None:
        """Handle END_STREAM from the peer."""
        raise NotImplementedError

    def call_failed(self, failed: CallFailed) -> None:
        """End the call, because the received data is invalid or exceeds a limit."""
        raise NotImplementedError

    def ended(self, code: ErrorCode | None) -> None:
        """Handle a stream reset with ``code``, or the loss of the connection if it is None."""
        raise NotImplementedError

    def unread_bytes(self) -> int:
        """Return the size of the messages that the application has not received yet."""
        return 0

    # Behaviour that all calls share.

    def hold_head(self, size: int) -> None:
        """Count large headers toward the buffer limit. Raise ``CallFailed`` if it is exceeded."""
        self._head_bytes = size
        self.account()

    def data(self, payload: bytes, frame_bytes: int, *, end_stream: bool) -> None:
        """Handle a DATA payload. ``frame_bytes`` is its size including padding."""
        self._consumed_bytes += frame_bytes
        if self._consumed_bytes > self.connection.stream_window_bytes:
            raise StreamFailed(ErrorCode.FLOW_CONTROL_ERROR, "DATA exceeds the stream's window")
        try:
            for message in self.split(payload):
                self.message(message)
            self.account()
        except CallFailed as failed:
            self.call_failed(failed)
            return
        if end_stream:
            self.remote_ended()

    def split(self, payload: bytes) -> list[bytes]:
        """Return the gRPC messages that a DATA payload completes."""
        if self._reader is None:
            bytes_max = self.connection.limits.message_bytes_max
            self._reader = MessageReader(self.encoding(), bytes_max, self.connection.spend)
        return self._reader.feed(payload)

    def account(self) -> None:
        """Report the buffered bytes to the connection, and send a WINDOW_UPDATE if one is due.

        Raises ``CallFailed`` if the connection's buffer limit is exceeded.
        """
        unread = self.unread_bytes()
        held = self._head_bytes + unread
        if self._reader is not None:
            held += len(self._reader)
        if held != self._held_bytes:
            self.connection.hold(held - self._held_bytes)
            self._held_bytes = held
        if self._consumed_bytes > self.connection.stream_window_bytes // 2 and not unread:
            self.connection.outgoing.add(window_update(self.stream_id, self._consumed_bytes))
            self._consumed_bytes = 0

    def release(self) -> None:
        """Free the buffers of a stream that has ended."""
        self.connection.outgoing.discard(self)
        self.connection.hold(-self._held_bytes)
        self._held_bytes = 0
        self._reader = None


OBJECT_BYTES: Final = 64
"""The memory overhead of a queued message. It makes empty messages count too."""


class MessageQueue:
    """Received messages that the application has not read yet. Only one task may read at a time.

    Flow control bounds the queue: the stream's window is not replenished until it is empty.
    """

    __slots__ = ("_arrived", "_has_ended", "_messages", "unread_bytes")

    def __init__(self) -> None:
        self.unread_bytes = 0
        self._messages: deque[bytes] = deque()
        self._arrived: asyncio.Future[None] | None = None
        self._has_ended = False

    def put(self, message: bytes) -> None:
        self._messages.append(message)
        self.unread_bytes += len(message) + OBJECT_BYTES
        self._wake_receiver()

    def end(self) -> None:
        """Mark the end of the stream."""
        self._has_ended = True
        self._wake_receiver()

    def _wake_receiver(self) -> None:
        if self._arrived is not None and not self._arrived.done():
            self._arrived.set_result(None)

    async def get(self) -> bytes | None:
        """Return the next message, or None after the last one."""
        while not self._messages:
            if self._has_ended:
                return None
            assert self._arrived is None, "one task at a time may receive"
            self._arrived = asyncio.get_running_loop().create_future()
            try:
                await self._arrived
            finally:
                self._arrived = None
        message = self._messages.popleft()
        self.unread_bytes -= len(message) + OBJECT_BYTES
        return message


class DrainWaiters:
    """The tasks that wait for a stream's queued messages to be sent."""

    __slots__ = ("_waiters",)

    def __init__(self) -> None:
        self._waiters: list[asyncio.Future[None]] = []

    async def wait(self) -> None:
        waiter = asyncio.get_running_loop().create_future()
        self._waiters.append(waiter)
        await waiter

    def notify(self) -> None:
        waiters, self._waiters = self._waiters, []
        for waiter in waiters:
            if not waiter.done():
                waiter.set_result(None)
