"""One call's stream: what both sides of it do alike."""

import asyncio
import zlib
from collections import deque
from collections.abc import Callable
from typing import Any, Final, Generic, Protocol, TypeVar

from kvorum.http2.calls import CallFailed, Limits, Status
from kvorum.http2.frames import (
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

# --- messages:
# Messages as gRPC puts them into DATA: a flag, the length, the bytes.

PREFIX_BYTES: Final = 5
SHORT_BYTES: Final = 4096
GZIP: Final = "gzip"
"""What ``grpc-encoding`` says of compressed messages that can be read."""
_GZIP_FORMAT: Final = 16 + zlib.MAX_WBITS
_BYTES_PER_EFFORT: Final = 4096
"""Unpacked for what a PING costs; a few bytes may become a thousand times as many."""
_USUAL_RATIO: Final = 16
"""Of what is unpacked to what was sent: so much is free."""


def prefix(message: bytes) -> bytes:
    """What stands before it: no compression, its length."""
    return b"\0" + NUMBER.pack(len(message))


def framed(message: bytes) -> bytes:
    return prefix(message) + message


class MessageReader:
    """Puts the messages of one stream together. Its length: bytes of one that has not ended."""

    __slots__ = ("_bytes_max", "_encoding", "_held_bytes", "_left", "_parts", "_prefix", "_spend")

    def __init__(self, encoding: str, bytes_max: int, spend: Callable[[int], None]) -> None:
        """``encoding``: what ``grpc-encoding`` said; each message says whether it uses it.

        ``spend`` is told what unpacking has cost.
        """
        self._bytes_max = bytes_max
        self._encoding = encoding
        self._spend = spend
        self._prefix = b""
        self._left = 0  # bytes that the message still lacks, once its prefix is whole
        self._parts: list[bytes | bytearray] = []
        self._held_bytes = 0

    def __len__(self) -> int:
        return self._held_bytes

    def feed(self, data: bytes) -> list[bytes]:
        """The messages that end with ``data``.

        Raises:
            CallFailed: One is too long, or compressed in a way that cannot be read.
        """
        if not self._prefix and data[:1] == b"\0" and len(data) >= PREFIX_BYTES:
            (size,) = NUMBER.unpack_from(data, 1)
            if size == len(data) - PREFIX_BYTES and size <= self._bytes_max:
                return [data[PREFIX_BYTES:]]  # as nearly all come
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
        """Short ones grow together: each object takes memory of its own."""
        last = self._parts[-1] if self._parts else b""
        if isinstance(last, bytearray) and len(last) < FRAME_BYTES:
            last += part
        elif len(part) < SHORT_BYTES and self._left:
            self._parts.append(bytearray(part))
        else:
            self._parts.append(part)

    def _decompress(self, message: bytes) -> bytes:
        size = self._bytes_max  # as much may have been unpacked in vain
        try:
            whole = gunzip(message, self._bytes_max)
            size = len(whole)
        finally:
            excess = size - _USUAL_RATIO * len(message)
            self._spend(max(0, excess) // _BYTES_PER_EFFORT)
        return whole

    def _size(self) -> int:
        if self._prefix[0] and self._encoding != GZIP:
            raise _unsupported_encoding(self._encoding)
        (size,) = NUMBER.unpack_from(self._prefix, 1)
        if size > self._bytes_max:
            text = f"grpc: received message larger than max ({size} vs. {self._bytes_max})"
            raise CallFailed(Status.RESOURCE_EXHAUSTED, text)
        return int(size)


def gunzip(message: bytes, bytes_max: int) -> bytes:
    """What ``message`` was before gzip; of one that is too long, no more than that is unpacked.

    Raises ``CallFailed``.
    """
    decompressor = zlib.decompressobj(_GZIP_FORMAT)
    try:
        whole = decompressor.decompress(message, bytes_max + 1)
    except zlib.error as error:
        raise _decompression_error(str(error)) from error
    if len(whole) > bytes_max:
        text = f"grpc: received message after decompression larger than max {bytes_max}"
        raise CallFailed(Status.RESOURCE_EXHAUSTED, text)
    if not decompressor.eof or decompressor.unused_data:
        raise _decompression_error("it does not end where its gzip data ends")
    return whole


def _decompression_error(reason: str) -> CallFailed:
    text = f"grpc: failed to decompress the received message: {reason}"
    return CallFailed(Status.INTERNAL, text)


def _unsupported_encoding(encoding: str) -> CallFailed:
    """Why a message with the flag for compression is refused."""
    if encoding in {"", "identity"}:
        text = "grpc: compressed flag set with identity or empty encoding"
        return CallFailed(Status.INTERNAL, text)
    text = f'grpc: Decompressor is not installed for grpc-encoding "{encoding}"'
    return CallFailed(Status.UNIMPLEMENTED, text)


# --- outgoing:
# What one side of a connection sends: frames at the end of a turn, messages as windows allow.

FLUSH_BYTES_MAX: Final = 256 << 10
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
        self.is_writable = True  # the transport takes more
        self.window_bytes = WINDOW_BYTES
        self.stream_window_bytes = WINDOW_BYTES  # what each stream has at first
        self.frame_bytes = FRAME_BYTES
        self.waiting_bytes = 0
        self.can_stall = True
        self.building_bytes = 0  # reserved by handlers for responses that are not complete yet
        self.dequeued_bytes = 0  # of what had to wait
        self._budget_bytes = FLUSH_BYTES_MAX  # that may still be sent in this turn
        self._wake = wake
        self._waiting: dict[Sender, None] = {}
        self._ready: dict[Sender, None] = {}  # those whose own windows are open, by turn

    def flush_soon(self) -> None:
        if not self.awake:
            self.awake = True
            self._wake()

    def lost(self) -> None:
        """Nobody is to be woken any more, nor kept in memory for that."""
        self._wake = _noop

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
            and self.is_writable
            and self._budget_bytes > 0
            and not sender.waiting
        ):
            self._budget_bytes -= size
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

    def discard(self, sender: Sender) -> None:
        """Its stream has ended: what waits there will not be sent."""
        if sender.waiting:
            self.waiting_bytes -= sum(map(len, sender.waiting))
            sender.waiting = None
            self._waiting.pop(sender, None)
            self._ready.pop(sender, None)

    def increase_window(self, sender: Sender | None, size: int) -> None:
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
        return bool(self._ready) and self.window_bytes > 0 and self.is_writable

    def take(self) -> bytes | list[Part]:
        """All that is to leave in this turn: then the next one begins.

        Much of it comes in parts, which need not be copied.
        """
        if self._ready:
            self._fill()
        parts = self.frames
        if self._budget_bytes < FLUSH_BYTES_MAX - COPIED_BYTES:
            self.frames = []
            self._budget_bytes = FLUSH_BYTES_MAX
            return parts
        data = b"".join(parts)
        parts.clear()
        self._budget_bytes = FLUSH_BYTES_MAX
        return data

    def _fill(self) -> None:
        """Add what waits and may leave now."""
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
    """The connection is gone."""


# --- stream


class Host(Protocol):
    """What a stream needs of its connection."""

    limits: Limits
    stream_window_bytes: int
    outgoing: Outgoing
    streams: "dict[int, Stream[Any]]"

    def hold(self, more: int) -> None:
        """The stream holds so many bytes more of what came.

        Raises:
            CallFailed: That is too much.
        """

    def spend(self, effort: int) -> None:
        """Something cost more work than its bytes tell.

        Raises:
            ConnectionFailed: That was too much in a second.
        """

    def abandon(self, stream_id: int, code: ErrorCode) -> None:
        """Tell the other side to stop sending; what is under way is ignored (RFC 9113 §5.1)."""


HostT = TypeVar("HostT", bound=Host)


class Stream(Sender, Generic[HostT]):
    """Takes DATA apart into messages and gives its room back once they are read."""

    __slots__ = ("_consumed_bytes", "_head_bytes", "_held_bytes", "_reader", "connection")

    def __init__(self, connection: HostT, stream_id: int) -> None:
        super().__init__(stream_id)
        self.connection = connection
        self._reader: MessageReader | None = None
        self._head_bytes = 0
        self._held_bytes = 0
        self._consumed_bytes = 0  # since the last WINDOW_UPDATE

    # What a kind of call does with what comes.

    def encoding(self) -> str:
        """What ``grpc-encoding`` said."""
        raise NotImplementedError

    def message(self, message: bytes) -> None:
        raise NotImplementedError

    def remote_ended(self) -> None:
        """It has sent all it wants to send."""
        raise NotImplementedError

    def call_failed(self, failed: CallFailed) -> None:
        """What came cannot be taken."""
        raise NotImplementedError

    def ended(self, code: ErrorCode | None) -> None:
        """The other side ended it (RST_STREAM), or is gone (None)."""
        raise NotImplementedError

    def unread_bytes(self) -> int:
        """Of messages that nobody has received yet."""
        return 0

    # What happens to all of them.

    def hold_head(self, size: int) -> None:
        """Its headers are so long that they count.

        Raises:
            CallFailed: The connection holds too much.
        """
        self._head_bytes = size
        self.account()

    def data(self, payload: bytes, frame_bytes: int, *, end_stream: bool) -> None:
        """DATA came; ``frame_bytes`` counts its padding as well."""
        self._consumed_bytes += frame_bytes
        if self._consumed_bytes > self.connection.stream_window_bytes:
            raise StreamFailed(ErrorCode.FLOW_CONTROL_ERROR, "more than the stream's window")
        if self._reader is None:
            bytes_max = self.connection.limits.message_bytes_max
            self._reader = MessageReader(self.encoding(), bytes_max, self.connection.spend)
        try:
            for message in self._reader.feed(payload):
                self.message(message)
            self.account()
        except CallFailed as failed:
            self.call_failed(failed)
            return
        if end_stream:
            self.remote_ended()

    def account(self) -> None:
        """Tell the connection what is held here, and the other side what may be sent again.

        Raises:
            CallFailed: The connection holds too much.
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
        """The stream is over: give up what it holds."""
        self.connection.outgoing.discard(self)
        self.connection.hold(-self._held_bytes)
        self._held_bytes = 0
        self._reader = None


# --- message_queue:
# Where the two ends of a stream wait: for messages to come, and for messages to leave.

OBJECT_BYTES: Final = 64
"""What a message takes beside its own bytes: it may have none."""


class MessageQueue:
    """What came and was not received yet. One task at a time may receive.

    The other side's window bounds it: nothing is given back while messages wait here.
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
        """Nothing more will come."""
        self._has_ended = True
        self._wake_receiver()

    def _wake_receiver(self) -> None:
        if self._arrived is not None and not self._arrived.done():
            self._arrived.set_result(None)

    async def get(self) -> bytes | None:
        """The next one, None after the last."""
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
    """Tells all who wait that nothing of a stream waits to be sent any longer."""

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
