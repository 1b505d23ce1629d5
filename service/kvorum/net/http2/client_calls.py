"""The client side of gRPC calls and of their connection, without I/O."""

import asyncio
from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Final
from urllib.parse import unquote

from kvorum.net.http2 import frames, hpack
from kvorum.net.http2.calls import CallFailed, Limits, Metadata, Status
from kvorum.net.http2.connection import Connection
from kvorum.net.http2.frames import ConnectionFailed, ErrorCode, Setting, StreamFailed
from kvorum.net.http2.server_calls import join_fields, write_timeout
from kvorum.net.http2.stream import DrainWaiters, Host, MessageQueue, Outgoing, Stream

_RESET_STATUSES: Final = {
    ErrorCode.REFUSED_STREAM: Status.UNAVAILABLE,
    ErrorCode.CANCEL: Status.CANCELLED,
    ErrorCode.ENHANCE_YOUR_CALM: Status.RESOURCE_EXHAUSTED,
    ErrorCode.INADEQUATE_SECURITY: Status.PERMISSION_DENIED,
}


class ClientCall(Stream[Host]):
    """A call with any number of messages in each direction. Only one task may receive at a time."""

    __slots__ = (
        "_drain_waiters",
        "_failure",
        "_has_sent_all",
        "_messages",
        "_on_end",
        "is_over",
        "metadata",
        "timer",
    )

    def __init__(self, connection: Host, stream_id: int) -> None:
        super().__init__(connection, stream_id)
        self.metadata: Mapping[str, str] = {}  # the response headers
        self.is_over = False  # ended by the server, or cancelled locally
        self._has_sent_all = False
        self.timer: asyncio.TimerHandle | None = None  # fires at the call's deadline
        self._failure: CallFailed | None = None
        self._messages = MessageQueue()
        self._drain_waiters = DrainWaiters()
        self._on_end: Callable[[], None] | None = None

    def on_end(self, ended: Callable[[], None]) -> None:
        """Register a callback for when the call ends, for any reason."""
        assert not self.is_over, "it has not ended yet"
        self._on_end = ended

    async def receive(self) -> bytes | None:
        """Return the next message, or None at the end of the call.

        If the call failed, ``CallFailed`` is raised after the messages that preceded the error.
        """
        message = await self._messages.get()
        if message is None and self._failure is not None:
            raise self._failure
        if not self.is_over:
            self.account()
        return message

    async def send(self, message: bytes, *, last: bool = False) -> None:
        """Send a message unless the call is over, waiting while the server is not reading."""
        self.push(message, last=last)
        await self.drain()

    def push(self, message: bytes, *, last: bool = False) -> None:
        """Send a message without waiting. What cannot be sent yet is queued in ``waiting``."""
        if self.is_over:
            return
        assert not self._has_sent_all, "nothing follows the last message"
        self._has_sent_all = last
        self.connection.outgoing.send(self, message, end_stream=last)

    async def drain(self) -> None:
        """Wait until all queued messages have been sent, or the call is over."""
        if self.waiting:
            await self._drain_waiters.wait()

    def end_sending(self) -> None:
        """Half-close the stream after the queued messages."""
        if self.is_over or self._has_sent_all:
            return
        self._has_sent_all = True
        end = frames.frame(frames.DATA, frames.END_STREAM, self.stream_id)
        if self.waiting:
            self.tail = end
        else:
            self.connection.outgoing.add(end)

    def cancel(self, status: Status = Status.CANCELLED, text: str = "call cancelled") -> None:
        """Reset the stream, and fail the call locally with ``status``."""
        if not self.is_over:
            self.connection.abandon(self.stream_id, ErrorCode.CANCEL)
            self._end(CallFailed(status, text))

    # Events from the connection.

    def headers_received(self, headers: Mapping[str, str], *, end_stream: bool) -> None:
        """Handle the response headers, the trailers, or a block that contains both."""
        status = headers.get(":status")
        if status is not None:
            if status.startswith("1"):
                return
            self.metadata = headers
            if status != "200":
                self.cancel(Status.UNKNOWN, f"the server returned HTTP status {status}")
                return
        if end_stream:
            self._finish(headers)
        elif status is None:
            raise StreamFailed(ErrorCode.PROTOCOL_ERROR, "trailers without END_STREAM")

    def _finish(self, trailers: Mapping[str, str]) -> None:
        if not self._has_sent_all:
            self.connection.abandon(self.stream_id, ErrorCode.CANCEL)
        try:
            status = Status(int(trailers.get("grpc-status", "")))
        except ValueError:
            status = Status.UNKNOWN
        text = unquote(trailers.get("grpc-message", ""), errors="replace")
        self._end(None if status is Status.OK else CallFailed(status, text))

    def encoding(self) -> str:
        return self.metadata.get("grpc-encoding", "")

    def message(self, message: bytes) -> None:
        self._messages.put(message)

    def unread_bytes(self) -> int:
        return self._messages.unread_bytes

    def remote_ended(self) -> None:
        self.cancel(Status.INTERNAL, "the server ended the stream without a status")

    def call_failed(self, failed: CallFailed) -> None:
        self.cancel(failed.status, failed.text)

    def ended(self, code: ErrorCode | None) -> None:
        if code is None:
            self._end(CallFailed(Status.UNAVAILABLE, "the connection was lost"))
        else:
            text = f"the stream was reset: {code.name}"
            self._end(CallFailed(_RESET_STATUSES.get(code, Status.INTERNAL), text))

    def sent(self) -> None:
        self._drain_waiters.notify()

    def _end(self, failure: CallFailed | None) -> None:
        if self.is_over:
            return
        self.is_over = True
        if self.timer is not None:
            self.timer.cancel()
        self._failure = failure
        self.connection.streams.pop(self.stream_id, None)
        self.release()
        self._drain_waiters.notify()
        self._messages.end()
        if self._on_end is not None:
            self._on_end()


class ClientConnection(Connection):
    """The client's connection state. It starts calls and routes incoming frames to them."""

    def __init__(
        self,
        outgoing: Outgoing,
        *,
        limits: Limits,
        clock: Callable[[], float],
        scheme: str,
        authority: str,
    ) -> None:
        super().__init__(outgoing, limits, clock)
        self.accepts_calls = True
        self._calls_max = limits.streams_max
        self._origin = scheme, authority
        self._decoder = hpack.Decoder(join_fields)
        outgoing.add(frames.PREFACE)
        self.open({Setting.ENABLE_PUSH: 0})

    def begin(self, path: str, metadata: Metadata, timeout_s: float | None) -> ClientCall:
        """Start a call by sending its request headers.

        Raises ``CallFailed``: UNAVAILABLE if the connection accepts no more calls, or
        RESOURCE_EXHAUSTED if too many are in progress.
        """
        if not self.accepts_calls or self.last_stream_id >= frames.STREAM_ID_MAX - 1:
            raise CallFailed(Status.UNAVAILABLE, "the connection no longer accepts calls")
        if len(self.streams) >= self._calls_max:
            text = f"the limit of {len(self.streams)} concurrent calls has been reached"
            raise CallFailed(Status.RESOURCE_EXHAUSTED, text)
        block = _request_headers(*self._origin, path, metadata)
        if timeout_s is not None:
            block += hpack.encode([("grpc-timeout", write_timeout(timeout_s))])
        self.last_stream_id += 2 if self.last_stream_id else 1
        call = self.streams[self.last_stream_id] = ClientCall(self, self.last_stream_id)
        self.outgoing.add(frames.header_frames(call.stream_id, block, end_stream=False))
        return call

    def headers(self, stream_id: int, block: bytes, *, end_stream: bool) -> None:
        fields = self._decoder.read(block)
        call = self.streams.get(stream_id)
        if call is None:
            self.check_known(stream_id)
            self.spend(1)
        else:
            assert isinstance(call, ClientCall)
            call.headers_received(fields, end_stream=end_stream)

    def apply_settings(self, settings: dict[int, int]) -> None:
        super().apply_settings(settings)
        server_max = settings.get(Setting.MAX_CONCURRENT_STREAMS, self._calls_max)
        self._calls_max = min(server_max, self.limits.streams_max)

    def going_away(self, last_stream_id: int) -> None:
        """Fail the calls after ``last_stream_id``, which were not processed (RFC 9113 §6.8)."""
        self.accepts_calls = False
        for stream_id in [open_id for open_id in self.streams if open_id > last_stream_id]:
            call = self.streams.pop(stream_id)
            call.release()
            call.ended(ErrorCode.REFUSED_STREAM)

    def fail(self, failed: ConnectionFailed) -> None:
        """Send GOAWAY with the error. Its last stream ID is 0, because servers open no streams."""
        self.outgoing.add(frames.go_away(0, failed.code, failed.text))


@lru_cache(maxsize=256)
def _request_headers(scheme: str, authority: str, path: str, metadata: Metadata) -> bytes:
    """Encode the request headers, except for ``grpc-timeout``, which varies."""
    pseudo = (":method", "POST"), (":scheme", scheme), (":path", path), (":authority", authority)
    fixed = ("te", "trailers"), ("content-type", "application/grpc"), ("user-agent", "kvorum")
    return hpack.NO_TABLE + hpack.encode((*pseudo, *fixed, *metadata))
