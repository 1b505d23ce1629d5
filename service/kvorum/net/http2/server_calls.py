"""The server side of gRPC calls: request headers, status trailers, unary calls and streams.

A unary call runs its handler directly from the frame parser, without a task. A streaming call runs
its handler in a task, which is cancelled if the client leaves or the deadline passes. So does a
request that is not gRPC, which is passed to an ASGI application.
"""

import asyncio
import logging
import re
from collections.abc import Callable, Mapping
from functools import lru_cache
from math import ceil, inf
from struct import Struct
from typing import Any, Final, NamedTuple, Protocol
from urllib.parse import unquote

from kvorum.net.http2 import frames, hpack
from kvorum.net.http2.calls import (
    CUT_OFF_FACTOR,
    CallFailed,
    HttpApp,
    Metadata,
    ResponseMemory,
    Status,
    StreamHandler,
    UnaryHandler,
)
from kvorum.net.http2.frames import END_HEADERS, END_STREAM, FRAME_BYTES, NUMBER, ErrorCode
from kvorum.net.http2.hpack import NO_TABLE, Field
from kvorum.net.http2.stream import PREFIX_BYTES, DrainWaiters, Host, MessageQueue, Stream
from kvorum.net.tls.peer_certificate import EXTRA, PeerCertificate
from kvorum.util.futures import drop_traceback

# --- Statuses and trailers ------------------------------------------------------------------------

TEXT_BYTES_MAX: Final = 4096
"""The longest ``grpc-message``. Clients reject large header blocks."""

_ESCAPED: Final = re.compile(rb"[^\x20-\x24\x26-\x7e]")

_OPENING: Final = (
    (":status", "200"),
    ("content-type", "application/grpc"),
    ("grpc-accept-encoding", "identity,gzip"),
)
OPENING: Final = NO_TABLE + hpack.encode(_OPENING[:2])
"""The response headers, sent before the first message."""
SUCCESS: Final = NO_TABLE + hpack.encode([("grpc-status", "0")])
"""The trailers of a successful call."""


def escaped(text: str) -> str:
    """Truncate and percent-encode ``text`` for the ``grpc-message`` header."""
    data = text.encode("utf-8", "replace")[:TEXT_BYTES_MAX]
    return _ESCAPED.sub(lambda found: b"%%%02X" % found[0][0], data).decode("ascii")


@lru_cache(maxsize=256)
def error_trailers(status: Status, text: str, metadata: Metadata = (), *, opened: bool) -> bytes:
    """Encode the trailers of a failed call, with the response headers too unless ``opened``."""
    fields = [("grpc-status", str(int(status)))]
    if text:
        fields.append(("grpc-message", escaped(text)))
    fields += metadata
    return NO_TABLE + hpack.encode(fields if opened else [*_OPENING, *fields])


def http_error(http_status: int) -> bytes:
    """Encode the response headers that reject a request that is not gRPC."""
    return NO_TABLE + hpack.encode([(":status", str(http_status)), ("content-length", "0")])


# --- Request headers ------------------------------------------------------------------------------

_REQUIRED: Final = frozenset({":method", ":scheme", ":path"})
_PSEUDO: Final = _REQUIRED | {":authority"}
_HTTP1_HEADERS: Final = frozenset(
    {"connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade"}
)
_SECONDS: Final = {"H": 3600.0, "M": 60.0, "S": 1.0, "m": 1e-3, "u": 1e-6, "n": 1e-9}

_METHOD_NOT_ALLOWED: Final = http_error(405)
_UNSUPPORTED_MEDIA_TYPE: Final = http_error(415)


class RequestHead(NamedTuple):
    """The parsed headers of a request.

    ``timeout_s`` is infinite if there is no deadline. ``malformed`` describes a violation of
    HTTP/2. ``rejection`` is the header block to send if the request is valid HTTP but not gRPC.
    ``joined_bytes`` is the size of the headers if any were repeated, which HPACK makes cheap.
    """

    path: str
    metadata: Mapping[str, str]
    timeout_s: float = inf
    malformed: str = ""
    rejection: bytes = b""
    method: str = "POST"
    joined_bytes: int = 0


def read_request(fields: list[Field]) -> RequestHead:
    """Validate and parse the header fields of a request."""
    headers, joined_bytes = dict(fields), 0
    if len(headers) == len(fields):
        problem = _check_field_names(tuple(headers))
    else:
        headers = join_fields(fields)
        joined_bytes = sum(map(len, headers.values()))
        problem = _check_field_names(tuple([name for name, _ in fields]))
    if not problem and headers.get("te", "trailers") != "trailers":
        problem = "te must be trailers (RFC 9113 §8.2.2)"
    if problem:
        return RequestHead("", {}, malformed=problem)
    method = headers.pop(":method")
    path = headers.pop(":path")
    del headers[":scheme"]
    authority = headers.pop(":authority", "")
    if method != "POST" or not headers.get("content-type", "").startswith("application/grpc"):
        if authority:
            headers["host"] = authority  # RFC 9113 §8.3.1
        rejection = _UNSUPPORTED_MEDIA_TYPE if method == "POST" else _METHOD_NOT_ALLOWED
        return RequestHead(path, headers, inf, "", rejection, method, joined_bytes)
    timeout = headers.get("grpc-timeout")
    timeout_s = inf if timeout is None else read_timeout(timeout)
    return RequestHead(path, headers, timeout_s, "", b"", method, joined_bytes)


def read_timeout(text: str) -> float:
    """Parse a ``grpc-timeout`` value into seconds. An invalid value expires immediately."""
    number, unit_s = text[:-1], _SECONDS.get(text[-1:])
    if unit_s is None or not number.isdecimal() or len(number) > 8:
        return 0.0
    return int(number) * unit_s


def write_timeout(timeout_s: float) -> str:
    """Format a ``grpc-timeout`` value, rounding up so that the server does not time out first."""
    for unit, per_s in (("n", 1e9), ("u", 1e6), ("m", 1e3), ("S", 1.0), ("M", 1 / 60)):
        number = ceil(timeout_s * per_s)
        if number < 10**8:
            return f"{max(number, 0)}{unit}"
    return "99999999M"


@lru_cache(maxsize=256)
def _check_field_names(names: tuple[str, ...]) -> str:
    """Return what is wrong with these field names in this order, or "" (RFC 9113 §8.2, §8.3)."""
    pseudo = [name for name in names if name.startswith(":")]
    if not _REQUIRED.issubset(pseudo) or not _PSEUDO.issuperset(pseudo):
        return "missing or unknown pseudo-headers (RFC 9113 §8.3.1)"
    if len(set(pseudo)) != len(pseudo) or any(name in _PSEUDO for name in names[len(pseudo) :]):
        return "pseudo-headers repeated or after regular fields (RFC 9113 §8.3)"
    if not _HTTP1_HEADERS.isdisjoint(names):
        return "connection-specific header field (RFC 9113 §8.2.2)"
    return ""


def join_fields(fields: list[Field]) -> dict[str, str]:
    """Return the fields by name, joining the values of a repeated name with commas."""
    headers = dict(fields)
    if len(headers) == len(fields):
        return headers
    values: dict[str, list[str]] = {}
    for name, value in fields:
        values.setdefault(name, []).append(value)
    return {name: ",".join(parts) for name, parts in values.items()}


# --- Calls ----------------------------------------------------------------------------------------

TOO_MUCH_UNREAD: Final = "too many bytes of unread responses on this connection"

_log = logging.getLogger(__name__)

_BEFORE_ID: Final = 5  # the offset of the stream ID in a frame header
_OPENING_START: Final = frames.header_frames(0, OPENING, end_stream=False)[:_BEFORE_ID]
_SUCCESS_START: Final = frames.header_frames(0, SUCCESS, end_stream=True)[:_BEFORE_ID]
_SUCCESS: Final = Struct(f">{_BEFORE_ID}sL{len(SUCCESS)}s")
_RESPONSE: Final = Struct(f">{_BEFORE_ID}sL{len(OPENING)}sxHxxLxL")
"""Everything that precedes a response message that fits in one DATA frame.

This is the HEADERS frame, the DATA frame's header (length, zero type and flags, stream ID), and the
gRPC prefix (zero compression flag, message length).
"""


class ServerHost(Host, Protocol):
    """The part of a server connection that its calls use."""

    peer: str
    is_tls: bool
    certificate: PeerCertificate | None
    tasks: set[asyncio.Task[None]]

    def track_deadline(self, call: ServerCall) -> None:
        """Start the call's timeout."""


class ServerCall(Stream[ServerHost]):
    """The base class of unary and streaming calls. Rejected calls use it directly."""

    __slots__ = (
        "_is_cancelled",
        "_is_complete",
        "_is_open",
        "_on_end",
        "deadline_s",
        "head",
        "is_over",
    )

    def __init__(self, connection: ServerHost, stream_id: int, head: RequestHead) -> None:
        super().__init__(connection, stream_id)
        self.head = head
        self.deadline_s = inf
        self.is_over = False  # completed, cancelled or timed out
        self._is_open = False  # the response headers have been sent
        self._is_complete = False  # the client has sent END_STREAM
        self._is_cancelled = False
        self._on_end: list[Callable[[], object]] | None = None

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
    def is_tls(self) -> bool:
        return self.connection.is_tls

    @property
    def certificate(self) -> PeerCertificate | None:
        return self.connection.certificate

    def on_end(self, ended: Callable[[], object]) -> None:
        if self._is_cancelled:
            ended()
        elif self._on_end is None:
            self._on_end = [ended]
        else:
            self._on_end.append(ended)

    def fail(self, status: Status, text: str, metadata: Metadata = ()) -> None:
        if not self.is_over:
            self._on_end = None  # The callbacks usually refer to this call.
            self.finish(error_trailers(status, text, metadata, opened=self._is_open))

    def call_failed(self, failed: CallFailed) -> None:
        drop_traceback(failed)
        self.fail(failed.status, failed.text, failed.metadata)

    def remote_ended(self) -> None:
        self._is_complete = True

    def encoding(self) -> str:
        return self.metadata.get("grpc-encoding", "")

    def open(self) -> None:
        """Send the response headers, unless they have been sent."""
        if not self._is_open:
            self._is_open = True
            opening = frames.frame(frames.HEADERS, END_HEADERS, self.stream_id, OPENING)
            self.connection.outgoing.add(opening)

    def finish(self, block: bytes) -> None:
        """End the call with the trailers ``block``, after any queued messages."""
        self.end_with(frames.header_frames(self.stream_id, block, end_stream=True))

    def end_with(self, end: bytes) -> None:
        """End the call with the frames ``end``, after any queued data."""
        self.is_over = True
        if self.waiting:
            self.tail = end
        else:
            self.connection.outgoing.add(end)
            self.close()

    def sent(self) -> None:
        if self.is_over:
            self.close()

    def close(self) -> None:
        """Remove the finished stream. Reset it if the client is still sending (RFC 9113 §8.1)."""
        if not self._is_complete:
            self.connection.abandon(self.stream_id, ErrorCode.NO_ERROR)
        self.connection.streams.pop(self.stream_id, None)
        self.release()

    def ended(self, code: ErrorCode | None) -> None:  # noqa: ARG002 - only client calls use it
        if not self.is_over:
            self.is_over = True
            self.notify_cancelled()

    def expire(self) -> None:
        """Fail the call because its deadline has passed."""
        callbacks = self._on_end
        self.fail(Status.DEADLINE_EXCEEDED, "deadline exceeded")
        self._on_end = callbacks
        self.notify_cancelled()

    def notify_cancelled(self) -> None:
        """Run the callbacks that were registered with :meth:`on_end`."""
        self._is_cancelled = True
        callbacks, self._on_end = self._on_end or (), None
        for callback in callbacks:
            try:
                callback()
            except Exception:  # noqa: BLE001 - the other callbacks must still run
                _log.exception("a cancellation callback for %s failed", self.path)

    def fail_internal(self) -> None:
        """Log the exception that is being handled, and fail the call with INTERNAL."""
        _log.exception("the handler for %s failed", self.path)
        self.fail(Status.INTERNAL, "internal error")


class UnaryServerCall(ServerCall):
    """The HTTP/2 implementation of :class:`~kvorum.net.http2.calls.UnaryCall`."""

    __slots__ = ("_handler", "_request", "_trailers")

    def __init__(
        self, connection: ServerHost, stream_id: int, head: RequestHead, handler: UnaryHandler
    ) -> None:
        super().__init__(connection, stream_id, head)
        self._handler = handler
        self._request: bytes | None = None
        self._trailers = SUCCESS

    @property
    def memory(self) -> ResponseMemory:
        return self.connection.outgoing

    def data(self, payload: bytes, frame_bytes: int, *, end_stream: bool) -> None:
        """Handle a DATA payload, with a fast path for a request that is a single frame."""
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

    def remote_ended(self) -> None:
        self._is_complete = True
        if self._request is None or (self._reader is not None and len(self._reader)):
            self.fail(Status.INTERNAL, "the request message is missing or incomplete")
            return
        message, self._request = self._request, None
        self.account()
        self._call(message)

    def _call(self, message: bytes) -> None:
        try:
            self._handler(self, message)
        except CallFailed as failed:
            self.call_failed(failed)
        except Exception:  # noqa: BLE001 - logged; only this call fails
            self.fail_internal()
        if self.head.timeout_s < inf and not self.is_over:
            self.connection.track_deadline(self)

    def set_trailers(self, metadata: Metadata) -> None:
        self._trailers = error_trailers(Status.OK, "", metadata, opened=True)

    def respond(self, message: bytes) -> None:
        if self.is_over:
            return
        self._on_end = None
        size = len(message)
        outgoing = self.connection.outgoing
        all_bytes = size + PREFIX_BYTES
        if (
            all_bytes <= FRAME_BYTES
            and all_bytes <= outgoing.window_bytes
            and all_bytes <= outgoing.stream_window_bytes + self.credit_bytes
            and outgoing.is_writable
            and self._trailers is SUCCESS
        ):
            self.is_over = True
            outgoing.window_bytes -= all_bytes
            stream_id = self.stream_id
            outgoing.frames += (
                _RESPONSE.pack(_OPENING_START, stream_id, OPENING, all_bytes, stream_id, size),
                message,
                _SUCCESS.pack(_SUCCESS_START, stream_id, SUCCESS),
            )
            self.connection.streams.pop(stream_id, None)
            if self._held_bytes:  # large request headers
                self.release()
            if not outgoing.awake:
                outgoing.flush_soon()
            return
        waiting_bytes_max = self.connection.limits.waiting_bytes_max * CUT_OFF_FACTOR
        if size > FRAME_BYTES and outgoing.waiting_bytes > waiting_bytes_max:
            self.fail(Status.UNAVAILABLE, TOO_MUCH_UNREAD)  # a write's outcome is unknown
            return
        self.open()
        outgoing.send(self, message)
        self.finish(self._trailers)


class StreamServerCall(ServerCall):
    """The HTTP/2 implementation of :class:`~kvorum.net.http2.calls.StreamCall`.

    Only one task may receive at a time.
    """

    __slots__ = (
        "_consume",
        "_consume_error",
        "_drain_waiters",
        "_messages",
        "_task",
        "failed_with",
    )

    def __init__(
        self, connection: ServerHost, stream_id: int, head: RequestHead, handler: StreamHandler
    ) -> None:
        super().__init__(connection, stream_id, head)
        self._messages = MessageQueue()
        self._drain_waiters = DrainWaiters()
        self.failed_with: Status | None = None
        self._consume: Callable[[bytes], None] | None = None
        self._consume_error: Exception | None = None
        task = asyncio.get_running_loop().create_task(self._run(handler))
        self._task: asyncio.Task[None] | None = task
        connection.tasks.add(task)
        task.add_done_callback(self._forget_task)

    def _forget_task(self, task: asyncio.Task[None]) -> None:
        """Break a reference cycle: a cancelled task keeps the frames of its handler."""
        self._task = None
        self._consume = None  # It may refer to this call, too.
        self.connection.tasks.discard(task)

    async def _run(self, handler: StreamHandler) -> None:
        try:
            await handler(self)
        except CallFailed as failed:
            self.call_failed(failed)
        except asyncio.CancelledError:
            self.fail(Status.CANCELLED, "the call was cancelled")
            raise
        except Exception:  # noqa: BLE001 - logged; only this call fails
            self.fail_internal()
        else:
            if not self.is_over:
                self.open()
                self.finish(SUCCESS)

    async def receive(self) -> bytes | None:
        message = await self._messages.get()
        if not self.is_over:
            self.account()
        return message

    async def receive_all(self, consume: Callable[[bytes], None]) -> None:
        """Call ``consume`` with each message as it arrives, until the client's last one.

        This avoids a loop iteration per message. An exception from ``consume`` is raised here.
        """
        while self._messages.unread_bytes:
            consume(await self._messages.get() or b"")
        self.account()
        self._consume = consume
        await self._messages.get()
        if self._consume_error is not None:
            raise self._consume_error

    async def send(self, message: bytes) -> None:
        if self.is_over:
            raise CallFailed(Status.CANCELLED, "the call has already ended")
        self.open()
        if not self.connection.outgoing.send(self, message):
            await self._drain_waiters.wait()

    def message(self, message: bytes) -> None:
        if self._consume is None:
            self._messages.put(message)
        elif self._consume_error is None and not self.is_over:
            try:
                self._consume(message)
            except Exception as error:  # noqa: BLE001 - receive_all raises it
                self._consume_error = error
                self._messages.end()

    def unread_bytes(self) -> int:
        return self._messages.unread_bytes

    def remote_ended(self) -> None:
        super().remote_ended()
        self._messages.end()

    def sent(self) -> None:
        self._drain_waiters.notify()
        super().sent()

    def fail(self, status: Status, text: str, metadata: Metadata = ()) -> None:
        """End the call with an error, and cancel the handler unless it is the caller."""
        if not self.is_over:
            self.failed_with = status
        super().fail(status, text, metadata)
        self._cancel()

    def notify_cancelled(self) -> None:
        super().notify_cancelled()
        self._cancel()

    def _cancel(self) -> None:
        task = self._task
        if task is not None and task is not asyncio.current_task() and not task.cancelling():
            task.cancel()


# --- Requests that are not gRPC -------------------------------------------------------------------

BODY_S: Final = 30.0
"""The time that a client has to send a request body."""


class HttpCall(StreamServerCall):
    """An HTTP request that an ASGI application serves, under the limits of a streaming call."""

    __slots__ = ("_app", "_body_until_s", "_has_body_ended")

    def __init__(
        self, connection: ServerHost, stream_id: int, head: RequestHead, app: HttpApp
    ) -> None:
        super().__init__(connection, stream_id, head, self._serve)
        self._app = app
        self._body_until_s = asyncio.get_running_loop().time() + BODY_S
        self._has_body_ended = False

    async def _serve(self, _call: object) -> None:
        path, _, query = self.path.partition("?")
        host, _, port = self.peer.rpartition(":")
        fields = self.metadata.items()
        scope = {
            "type": "http",
            "asgi": {"version": "3.0"},
            "http_version": "2",
            "method": self.head.method,
            "scheme": "https" if self.is_tls else "http",
            "path": unquote(path),
            "raw_path": path.encode("latin-1"),
            "query_string": query.encode("latin-1"),
            "headers": [(name.encode(), value.encode("latin-1")) for name, value in fields],
            "client": (host.strip("[]"), int(port)) if port.isdecimal() else None,
            "state": {},
            "extensions": {EXTRA: self.certificate},
        }
        await self._app(scope, self._receive_event, self._send_event)
        self.fail(Status.INTERNAL, "the response is incomplete")

    async def _receive_event(self) -> dict[str, Any]:
        if self._has_body_ended:  # a disconnect cancels the application instead
            await asyncio.Event().wait()
        try:
            async with asyncio.timeout_at(self._body_until_s):
                body = await self.receive()
        except TimeoutError:
            self.fail(Status.CANCELLED, "the request body did not arrive in time")
            return {"type": "http.disconnect"}
        self._has_body_ended = body is None
        return {"type": "http.request", "body": body or b"", "more_body": body is not None}

    async def _send_event(self, event: Mapping[str, Any]) -> None:
        if self.is_over:
            return
        outgoing, stream_id = self.connection.outgoing, self.stream_id
        if event["type"] == "http.response.start":
            fields = [(":status", str(event["status"]))]
            for name, value in event.get("headers", ()):
                fields.append((name.decode().lower(), value.decode("latin-1")))
            block = hpack.encode([field for field in fields if field[0] not in _HTTP1_HEADERS])
            self._is_open = True
            outgoing.add(frames.header_frames(stream_id, NO_TABLE + block, end_stream=False))
            return
        if self.head.method != "HEAD":
            outgoing.enqueue(self, event.get("body", b""))
        if not event.get("more_body"):
            self.end_with(frames.frame(frames.DATA, END_STREAM, stream_id))
        elif self.waiting:
            await self._drain_waiters.wait()

    def split(self, payload: bytes) -> list[bytes]:
        return [payload]

    def finish(self, block: bytes) -> None:  # noqa: ARG002 - HTTP clients ignore gRPC's trailers
        """End a request that has failed: with status 500, or by a reset if it is too late."""
        if self._is_open or self.failed_with is not Status.INTERNAL:
            self.is_over = self._is_complete = True
            self.connection.abandon(self.stream_id, ErrorCode.CANCEL)
            self.close()
        else:
            self.end_with(frames.header_frames(self.stream_id, http_error(500), end_stream=True))
