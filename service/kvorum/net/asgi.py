"""What the REST API and the etcd gateway share: ASGI types, encoded responses and memory limits.

The types are Litestar's, imported for the type checker only, because importing any part of Litestar
loads all of it.
"""

import asyncio
import logging
import re
import time
from asyncio import Future
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING, Any, Final, Protocol

import msgspec
from msgspec import Struct
from prometheus_client.exposition import choose_encoder
from prometheus_client.registry import Collector

from kvorum.errors import InvalidRequest, Overloaded, TooLarge
from kvorum.net.pacing import Pacer
from kvorum.net.shared_limits import Holder, SharedLimit, current_holder
from kvorum.util.logs import Throttle

_log = logging.getLogger("kvorum.rest")

if TYPE_CHECKING:
    from litestar.types import ASGIApp, HTTPScope, Message, Receive, ReceiveMessage, Scope, Send
else:
    ASGIApp = HTTPScope = Message = Receive = ReceiveMessage = Scope = Send = Any

__all__ = ("ASGIApp", "HTTPScope", "Message", "Receive", "ReceiveMessage", "Scope", "Send")

type Headers = tuple[tuple[bytes, bytes], ...]

JSON_TYPE: Final = b"application/json"
PROBLEM_TYPE: Final = b"application/problem+json"
TEXT_TYPE: Final = b"text/plain; charset=utf-8"
NO_CACHE: Final = b"no-cache"
NO_STORE: Final = b"no-store"
"""The default. An ETag shows that a key is unchanged, but a cached body has an old revision."""
CLOSE: Final = (b"connection", b"close")

CLIENT_CLOSED_REQUEST: Final = 499
"""The status that metrics record if a client disconnects before the response, as in nginx."""

LARGE_BYTES: Final = 64 << 10
"""Above this size, a read response can be rejected and a stream chunk waits for memory."""
STALLED_S: Final = 5.0
"""A client that has read nothing for this long can be disconnected to free memory."""
UNREAD: Final = "kvorum.unread"
"""The key of the port's :class:`UnreadResponses` in ``scope["state"]``."""
_UNREAD_BYTES_MAX: Final = 256 << 20
_LOG_INTERVAL_S: Final = 30.0

encode_json = msgspec.json.Encoder().encode


class EncodedResponse(Struct, frozen=True, gc=False):
    """A complete HTTP response, which is also an ASGI application that sends it."""

    status: int
    body: bytes
    media_type: bytes = JSON_TYPE
    headers: Headers = ()
    cache_control: bytes = NO_STORE

    def all_headers(self) -> list[tuple[bytes, bytes]]:
        if self.status in (204, 304):
            return [(b"cache-control", self.cache_control), *self.headers]
        return [
            (b"content-type", self.media_type),
            (b"cache-control", self.cache_control),
            (b"content-length", b"%d" % len(self.body)),
            *self.headers,
        ]

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:  # noqa: ARG002
        headers = self.all_headers()
        await send({"type": "http.response.start", "status": self.status, "headers": headers})
        await send({"type": "http.response.body", "body": self.body, "more_body": False})


def on_start(send: Send, action: Callable[[int, list[tuple[bytes, bytes]]], None]) -> Send:
    """Wrap ``send`` so that ``action`` gets the status and may change the response headers."""

    async def wrapped(message: Message) -> None:
        if message["type"] == "http.response.start":
            headers = message["headers"] = list(message["headers"])
            action(message["status"], headers)
        await send(message)

    return wrapped


# etcd writes whole numbers without ".0", and scripts compare such lines as text.
_WHOLE_ETCD_VALUE: Final = re.compile(rb"^((?:etcd|grpc_server)_.*)\.0$", re.MULTILINE)


def metrics_response(metrics: Collector, accept: bytes) -> EncodedResponse:
    """Return all metrics in the Prometheus format, or as OpenMetrics if ``accept`` asks for it."""
    try:
        encoder, content_type = choose_encoder(accept.decode("latin-1"))
    except TypeError, ValueError:  # The requested version cannot be parsed.
        encoder, content_type = choose_encoder("")
    body = _WHOLE_ETCD_VALUE.sub(rb"\1", encoder(metrics))
    return EncodedResponse(200, body, content_type.encode("latin-1"))


@asynccontextmanager
async def cancel_on_disconnect(receive: Receive) -> AsyncIterator[None]:
    """Cancel the ``with`` block when the client disconnects, and continue after it.

    The request body must have been read already, because this consumes ``receive``.
    """
    loop = asyncio.get_running_loop()
    listener = loop.create_task(_wait_for_disconnect(receive), name="client")
    timeout = asyncio.timeout(None)
    try:
        async with timeout:

            def cancel(_: object) -> None:
                if inside:
                    timeout.reschedule(loop.time())

            inside = True
            listener.add_done_callback(cancel)
            try:
                yield
            finally:
                inside = False
    except TimeoutError:
        if not timeout.expired():
            raise
    finally:
        if listener.done():
            listener.result()  # Re-raises its exception.
        else:
            listener.cancel()


async def _wait_for_disconnect(receive: Receive) -> None:
    while (await receive())["type"] != "http.disconnect":
        pass


class ConnectionRequests:
    """An ASGI application that runs the requests of one connection, and can cancel them.

    uvicorn lets a request run on after its client has disconnected, so a write that waits for a
    leader would be applied long after the client gave up.

    All connections of a port share ``pacer`` and ``starts``. Each request holds ``starts`` for one
    iteration of the event loop, so requests in progress do not wait for a whole burst of new ones.
    """

    def __init__(self, app: ASGIApp, starts: asyncio.Semaphore, pacer: Pacer) -> None:
        self._app = app
        self._pacer = pacer
        self._starts = starts
        self._tasks: set[asyncio.Task[Any]] = set()
        self._is_cancelled = False

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if self._is_cancelled:
            return
        task = asyncio.current_task()
        assert task is not None, "each request runs in its own task"
        self._tasks.add(task)
        try:
            await self._pacer.run(self._serve(scope, receive, send))
        except asyncio.CancelledError:
            if not self._is_cancelled:
                raise
        finally:
            self._tasks.discard(task)

    async def _serve(self, scope: Scope, receive: Receive, send: Send) -> None:
        await self._starts.acquire()
        asyncio.get_running_loop().call_soon(self._starts.release)
        await self._app(scope, receive, send)

    def cancel(self) -> None:
        """End the requests of the closed connection without an error."""
        self._is_cancelled = True
        for task in self._tasks:
            task.cancel()


class BodyReader:
    """A reader that limits each request body, and the total size of incomplete bodies.

    The total keeps many slow clients from filling the memory. Timeouts are up to the HTTP server,
    which knows when a request started.
    """

    def __init__(self, incomplete_bytes_max: int) -> None:
        self._incomplete_bytes_max = incomplete_bytes_max
        self._incomplete_bytes = 0
        self.limit = SharedLimit("request_bodies", "bytes of incomplete requests", self._usage)

    def _usage(self) -> tuple[int, int]:
        return self._incomplete_bytes, self._incomplete_bytes_max

    async def read(self, receive: Receive, declared: int | None, bytes_max: int) -> bytes:
        """Return the whole body. ``declared`` is its Content-Length.

        Raises:
            TooLarge: The body exceeds ``bytes_max``. The rest of it is not read.
            InvalidRequest: The client disconnected.
            Overloaded: Incomplete bodies already use too much memory.
        """
        _check_body_size(declared or 0, bytes_max)
        body, more = _chunk(await receive())
        if more:
            body = await self._read_rest(receive, body, bytes_max)
        _check_body_size(len(body), bytes_max)
        return body

    async def _read_rest(self, receive: Receive, first: bytes, bytes_max: int) -> bytes:
        collected, more = bytearray(first), True
        holder = current_holder()
        self._count(holder, len(first))
        try:
            while more:
                _check_body_size(len(collected), bytes_max)
                if self._incomplete_bytes > self._incomplete_bytes_max:
                    raise Overloaded(
                        f"incomplete requests use {self._incomplete_bytes} bytes on this node; "
                        "retry shortly"
                    )
                if holder is not None and len(collected) > LARGE_BYTES:
                    self.limit.check(holder, 0)
                chunk, more = _chunk(await receive())
                collected += chunk
                self._count(holder, len(chunk))
        finally:
            self._incomplete_bytes -= len(collected)
            if holder is not None:
                self.limit.remove(holder, len(collected))
        return bytes(collected)

    def _count(self, holder: Holder | None, size: int) -> None:
        self._incomplete_bytes += size
        if holder is not None:
            self.limit.add(holder, size)


def _chunk(message: ReceiveMessage) -> tuple[bytes, bool]:
    """Return a chunk of the request body, and whether more follow."""
    if message["type"] != "http.request":
        raise InvalidRequest("the connection was closed before the whole body had arrived")
    return message["body"], message.get("more_body", False)


def _check_body_size(size: int, bytes_max: int) -> None:
    if size > bytes_max:
        raise TooLarge(f"the body is larger than {bytes_max} bytes, the limit for this request")


class Transport(Protocol):
    def get_write_buffer_size(self) -> int: ...

    def abort(self) -> None: ...


class UnreadResponses:
    """A limit on the memory that the write buffers of one port use together.

    A connection is counted only while its transport is above the high-water mark (64 KiB), so
    responses that the socket accepts at once cost nothing here. Streams may use half of the limit
    and reads three quarters. The rest is for responses that can neither wait nor be rejected.

    ``check_memory`` raises ``Overloaded`` if the process lacks the memory for a read response.
    """

    def __init__(
        self,
        bytes_max: int = _UNREAD_BYTES_MAX,
        clock_s: Callable[[], float] = time.monotonic,
        check_memory: Callable[[int], None] = lambda _size: None,
    ) -> None:
        self.bytes = 0
        self._check_memory = check_memory
        self._bytes_max = bytes_max
        self._clock_s = clock_s
        self._behind: dict[Transport, tuple[int, float]] = {}  # Size and time, oldest first.
        self._warnings = Throttle(_LOG_INTERVAL_S, clock_s)
        self._stream_lock = asyncio.Lock()  # Held by the stream that is next to send.
        self._freed = asyncio.Event()

    def track_slow_client(self, transport: Transport) -> None:
        """Count a slow client's write buffer toward the memory limit, or disconnect it if over."""
        self.caught_up(transport)
        size = transport.get_write_buffer_size()
        if self._has_room(size, self._bytes_max):
            self._count(transport, size)
        else:
            self._abort(transport)

    def caught_up(self, transport: Transport) -> None:
        """Stop counting a connection's write buffer toward the limit, once it drains or closes."""
        size, _ = self._behind.pop(transport, (0, 0.0))
        self.bytes -= size
        self._freed.set()

    def ensure_capacity(self, size: int) -> None:
        """Raise ``Overloaded`` if a read response of ``size`` bytes exceeds the memory left."""
        self._check_memory(size)
        if not self._has_room(size, self._bytes_max * 3 // 4):
            raise Overloaded(
                "too many large responses are waiting for clients to read them; use another "
                "node, or retry later"
            )

    async def wait_for_capacity(self, heartbeat_s: float) -> AsyncGenerator[None]:
        """Wait until the write buffers have room for a large chunk of a streaming response.

        Yields every ``heartbeat_s`` meanwhile. Streams are served in order of arrival. The caller
        must send at once, because the next stream then checks the buffers.
        """
        granted: Future[None] = asyncio.get_running_loop().create_future()
        holder = asyncio.ensure_future(self._hold_lock(granted))
        try:
            while not (await asyncio.wait({granted}, timeout=heartbeat_s))[0]:
                yield
        finally:
            holder.cancel()  # Takes effect after the caller has sent its chunk.

    async def _hold_lock(self, granted: Future[None]) -> None:
        """Wait for this stream's turn and for room in the write buffers, then resolve ``granted``.

        Later streams keep waiting until this task is cancelled.
        """
        async with self._stream_lock:
            while not self._has_room(0, self._bytes_max // 2):
                self._freed.clear()
                with suppress(TimeoutError):  # By then a client may count as stalled.
                    async with asyncio.timeout(STALLED_S):
                        await self._freed.wait()
            granted.set_result(None)
            await asyncio.get_running_loop().create_future()

    def _has_room(self, size: int, bytes_max: int) -> bool:
        """Return whether ``size`` more bytes can be buffered. Drop stalled clients if needed."""
        now_s = self._clock_s()
        while self._behind and self.bytes + size > bytes_max:
            transport, (seen_size, seen_s) = next(iter(self._behind.items()))
            if now_s - seen_s < STALLED_S:
                return False
            self.caught_up(transport)
            left = transport.get_write_buffer_size()
            if left < seen_size:
                self._count(transport, left)
            else:
                self._abort(transport)
        return True

    def _count(self, transport: Transport, size: int) -> None:
        self._behind[transport] = size, self._clock_s()
        self.bytes += size

    def _abort(self, transport: Transport) -> None:
        transport.abort()
        if self._warnings.allows():
            _log.warning(
                "disconnecting slow clients: their unread responses use too much memory",
                extra={"bytes_max": self._bytes_max},
            )


FOR_PROGRAMS: Final = b'Basic realm="kvorum", charset="UTF-8", Bearer realm="kvorum"'
FOR_NAVIGATION: Final = b'Bearer, Basic realm="kvorum", charset="UTF-8"'
FOR_SCRIPTS: Final = b"Bearer"

_MARKS_OF_PROGRAMS: Final = (b"PowerShell/", b"(compatible;")
"""Parts of a User-Agent that starts like a browser's, but is not. WinHTTP sends the second."""


def challenges_for(headers: Mapping[bytes, bytes]) -> bytes:
    """Return the value of ``WWW-Authenticate`` for a request with these headers.

    Many HTTP libraries send a password only after a 401, and some read only the first challenge, so
    Basic comes first. A browser opens its own password dialog for Basic, so its scripts are not
    offered Basic. For a page that the user opens, Basic comes second, where Chromium ignores it.
    """
    mode = headers.get(b"sec-fetch-mode")  # Browsers send it only over trusted connections.
    if mode is not None:
        return FOR_NAVIGATION if mode == b"navigate" else FOR_SCRIPTS
    if not _is_browser(headers.get(b"user-agent", b"")):
        return FOR_PROGRAMS
    return FOR_NAVIGATION if b"text/html" in headers.get(b"accept", b"") else FOR_SCRIPTS


def _is_browser(user_agent: bytes) -> bool:
    if any(mark in user_agent for mark in _MARKS_OF_PROGRAMS):
        return False
    return user_agent.startswith(b"Mozilla/")
