"""Calls as a server sees them; unary ones are answered here."""

import asyncio
import logging
from collections.abc import Callable, Mapping
from math import inf
from struct import Struct
from typing import Final, Protocol

from kvorum.http2 import frames, statuses
from kvorum.http2.calls import CallFailed, Metadata, ResponseMemory, Status, UnaryHandler
from kvorum.http2.frames import END_HEADERS, END_STREAM, FRAME_BYTES, NUMBER, ErrorCode
from kvorum.http2.limits import CUT_OFF_FACTOR
from kvorum.http2.messages import PREFIX_BYTES
from kvorum.http2.request_heads import RequestHead
from kvorum.http2.stream import Host, Stream
from kvorum.tls.peer_certificate import PeerCertificate

TOO_MUCH_UNREAD: Final = "too many bytes of answers wait to be read"

_log = logging.getLogger(__name__)

_BEFORE_ID: Final = 5  # bytes of a frame before the stream's number
_OPENING_START: Final = frames.frame(frames.HEADERS, END_HEADERS, 0, statuses.OPENING)[:_BEFORE_ID]
_SUCCESS_START: Final = frames.frame(frames.HEADERS, END_HEADERS | END_STREAM, 0, statuses.SUCCESS)[
    :_BEFORE_ID
]
_SUCCESS: Final = Struct(f">{_BEFORE_ID}sL{len(statuses.SUCCESS)}s")
_ANSWER: Final = Struct(f">{_BEFORE_ID}sL{len(statuses.OPENING)}sxHxxLxL")
"""HEADERS, then what stands before a message that fits into one DATA: the length of that frame,
its type and flags (all 0), the stream's number, the flag for compression (0), its own length."""


class ServerHost(Host, Protocol):
    """What a call needs of its connection."""

    peer: str
    is_secret: bool
    certificate: PeerCertificate | None
    tasks: set[asyncio.Task[None]]

    def expect_end(self, call: "ServerCall") -> None:
        """The client waits only so long from now."""


class ServerCall(Stream[ServerHost]):
    """What unary calls and streams have in common."""

    __slots__ = ("_gave_up", "_is_complete", "_is_open", "_on_end", "deadline_s", "head", "is_over")

    def __init__(self, connection: ServerHost, stream_id: int, head: RequestHead) -> None:
        super().__init__(connection, stream_id)
        self.head = head
        self.deadline_s = inf
        self.is_over = False  # answered, or nobody waits any longer
        self._is_open = False  # its first headers were sent
        self._is_complete = False  # the client has sent all
        self._gave_up = False
        self._on_end: list[Callable[[], None]] | None = None

    @property
    def path(self) -> str:
        return self.head.path

    @property
    def metadata(self) -> Mapping[str, str]:
        return self.head.metadata

    @property
    def peer(self) -> str:
        return self.connection.peer

    @property
    def is_secret(self) -> bool:
        return self.connection.is_secret

    @property
    def certificate(self) -> PeerCertificate | None:
        return self.connection.certificate

    def on_end(self, ended: Callable[[], None]) -> None:
        if self._gave_up:
            ended()
        elif self._on_end is None:
            self._on_end = [ended]
        else:
            self._on_end.append(ended)

    def fail(self, status: Status, text: str, metadata: Metadata = ()) -> None:
        if not self.is_over:
            self.finish(statuses.failure(status, text, metadata, opened=self._is_open))

    def call_failed(self, failed: CallFailed) -> None:
        self.fail(failed.status, failed.text, failed.metadata)

    def other_side_ended(self) -> None:
        self._is_complete = True

    def encoding(self) -> str:
        return self.metadata.get("grpc-encoding", "")

    def open(self) -> None:
        """Send the headers that come before the first message."""
        if not self._is_open:
            self._is_open = True
            opening = frames.frame(frames.HEADERS, END_HEADERS, self.stream_id, statuses.OPENING)
            self.connection.outgoing.add(opening)

    def finish(self, block: bytes) -> None:
        """End with these trailers, after what still waits to be sent."""
        self.is_over = True
        end = frames.header_frames(self.stream_id, block, end_stream=True)
        if self.waiting:
            self.tail = end
        else:
            self.connection.outgoing.add(end)
            self.close()

    def sent(self) -> None:
        if self.is_over:
            self.close()

    def close(self) -> None:
        """All was sent. A client that still sends is told to stop (RFC 9113 §8.1)."""
        if not self._is_complete:
            self.connection.abandon(self.stream_id, ErrorCode.NO_ERROR)
        self.connection.streams.pop(self.stream_id, None)
        self.release()

    def ended(self, code: ErrorCode | None) -> None:  # noqa: ARG002 - clients want it
        if not self.is_over:
            self.is_over = True
            self.give_up()

    def expire(self) -> None:
        """The client's deadline has passed."""
        self.fail(Status.DEADLINE_EXCEEDED, "deadline exceeded")
        self.give_up()

    def give_up(self) -> None:
        """Tell those who work on it."""
        self._gave_up = True
        callbacks, self._on_end = self._on_end or (), None
        for callback in callbacks:
            try:
                callback()
            except Exception:  # noqa: BLE001 - the others must learn of it, too
                _log.exception("Giving up a call of %s failed", self.path)

    def broke(self) -> None:
        """The handler raised something unexpected, which is being handled."""
        _log.exception("A call of %s failed", self.path)
        self.fail(Status.INTERNAL, "internal error")


class UnaryServerCall(ServerCall):
    """A :class:`~kvorum.http2.calls.UnaryCall`."""

    __slots__ = ("_handler", "_request")

    def __init__(
        self,
        connection: ServerHost,
        stream_id: int,
        head: RequestHead,
        handler: UnaryHandler,
    ) -> None:
        super().__init__(connection, stream_id, head)
        self._handler = handler
        self._request: bytes | None = None

    @property
    def memory(self) -> ResponseMemory:
        return self.connection.outgoing

    def data(self, payload: bytes, frame_bytes: int, *, end_stream: bool) -> None:
        """A request that comes in a single frame, as nearly all do, is not gathered."""
        size = len(payload) - PREFIX_BYTES
        if (
            end_stream
            and size >= 0
            and self._reader is None
            and payload[0] == 0
            and NUMBER.unpack_from(payload, 1)[0] == size
        ):
            self._is_complete = True
            self._call(payload[PREFIX_BYTES:])
        else:
            super().data(payload, frame_bytes, end_stream=end_stream)

    def message(self, message: bytes) -> None:
        if self._request is not None:
            raise CallFailed(Status.INTERNAL, "more than one message in a unary call")
        self._request = message

    def unread_bytes(self) -> int:
        return 0 if self._request is None else len(self._request)

    def other_side_ended(self) -> None:
        self._is_complete = True
        if self._request is None or (self._reader is not None and len(self._reader)):
            self.fail(Status.INTERNAL, "a unary call without a whole message")
            return
        message, self._request = self._request, None
        self.account()
        self._call(message)

    def _call(self, message: bytes) -> None:
        try:
            self._handler(self, message)
        except CallFailed as failed:
            self.call_failed(failed)
        except Exception:  # noqa: BLE001 - logged, and one call's affair
            self.broke()
        if self.head.timeout_s < inf and not self.is_over:
            self.connection.expect_end(self)

    def answer(self, message: bytes) -> None:
        if self.is_over:
            return
        size = len(message)
        outgoing = self.connection.outgoing
        all_bytes = size + PREFIX_BYTES
        if (
            all_bytes <= FRAME_BYTES
            and all_bytes <= outgoing.window_bytes
            and all_bytes <= outgoing.stream_window_bytes + self.credit_bytes
            and outgoing.is_clear
        ):
            self.is_over = True
            outgoing.window_bytes -= all_bytes
            stream_id = self.stream_id
            opening = statuses.OPENING
            outgoing.frames += (
                _ANSWER.pack(_OPENING_START, stream_id, opening, all_bytes, stream_id, size),
                message,
                _SUCCESS.pack(_SUCCESS_START, stream_id, statuses.SUCCESS),
            )
            self.connection.streams.pop(stream_id, None)
            if self._held_bytes:  # by long headers
                self.release()
            if not outgoing.awake:
                outgoing.flush_soon()
            return
        waiting_bytes_max = self.connection.limits.waiting_bytes_max * CUT_OFF_FACTOR
        if size > FRAME_BYTES and outgoing.waiting_bytes > waiting_bytes_max:
            self.fail(Status.UNAVAILABLE, TOO_MUCH_UNREAD)  # if it wrote, the outcome is unknown
            return
        self.open()
        outgoing.send(self, message)
        self.finish(statuses.SUCCESS)
