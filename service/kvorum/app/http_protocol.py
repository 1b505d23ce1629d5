"""HTTP/1.1 on one connection: uvicorn's protocol, with the fast path and limits for an open port.

Data is first offered to :class:`~kvorum.rest.fastpath.FastPath`, and reaches uvicorn's parser only
if that declines it.
"""

import asyncio
import socket
from collections.abc import Callable, Sequence, Sized
from http import HTTPStatus
from typing import Any, ClassVar, cast

from msgspec.structs import replace
from uvicorn.protocols.http.flow_control import FlowControl
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol, RequestResponseCycle

from kvorum.app.http_limits import (
    ConnectionLimiter,
    UpgradeOffers,
    error_response,
    parse_error_response,
)
from kvorum.app.security import without_certificate
from kvorum.net.asgi import UNREAD, ASGIApp, ConnectionRequests, UnreadResponses
from kvorum.net.tls.peer_certificate import EXTRA, certificate_of
from kvorum.node.auth.login import Caller
from kvorum.rest.fastpath import FastPath, FastRequest
from kvorum.rest.middleware import CALLER, UNSENT
from kvorum.util.compiling import mypyc_attr

HEAD_BYTES_MAX = 128 << 10
PIECE_BYTES = 16 << 10
"""The most that is parsed at once. A queued request takes many times the memory of its bytes."""
_WITH_BODY = frozenset((b"content-length", b"transfer-encoding"))
_HEAD_TOO_LARGE = error_response(
    HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE,
    f"The request line and headers have more than {HEAD_BYTES_MAX} bytes.",
)
_TIMED_OUT = error_response(
    HTTPStatus.REQUEST_TIMEOUT, "The request was not received completely in time."
)
_USER_TIMEOUT: int | None = getattr(socket, "TCP_USER_TIMEOUT", None)


class _NoEvent:
    """A stand-in for the event by which uvicorn wakes the task of a request."""

    @staticmethod
    def set() -> None:
        """Do nothing: a request that bypasses ASGI has no task to wake."""


class _FastCycle:
    """A stand-in for uvicorn's request cycle while a fast path request is in progress.

    It makes pipelined requests and a graceful shutdown wait for the response.
    """

    __slots__ = ("disconnected", "keep_alive", "response_complete")

    message_event = _NoEvent

    def __init__(self) -> None:
        self.response_complete = True
        self.keep_alive = True
        self.disconnected = False


class PipelineFlow(FlowControl):
    """Flow control that stops reading while pipelined requests are queued.

    Otherwise each response would admit more requests than it completes. It also reports to
    ``unread`` when the write buffer fills and drains.
    """

    def __init__(
        self, transport: asyncio.Transport, waiting: Sized, unread: UnreadResponses
    ) -> None:
        super().__init__(transport)
        self._waiting = waiting
        self._unread = unread

    def pause_writing(self) -> None:
        super().pause_writing()
        self._unread.track_slow_client(self._transport)

    def resume_writing(self) -> None:
        self._unread.caught_up(self._transport)
        super().resume_writing()

    def resume_reading(self) -> None:
        if not self._waiting:
            super().resume_reading()


@mypyc_attr(allow_interpreted_subclasses=True)
class HttpProtocol(HttpToolsProtocol):
    """uvicorn's protocol, with the fast path and these additions.

    - A request that is incomplete after ``REQUEST_TIMEOUT_S`` gets 408 (RFC 9110 §15.5.9). One
      that arrives in a single piece needs no timer.
    - An invalid request gets an error that names the problem, and oversized headers get 431
      (RFC 6585).
    - ``Upgrade`` is ignored (RFC 9110 §7.8). The parser would skip the body. The exception is a
      WebSocket, if the server has a protocol for it.
    - The kernel drops a client that acknowledges nothing for ``UNREAD_S`` (TCP_USER_TIMEOUT, where
      available). Its response would otherwise stay in memory.
    - Only a few pipelined requests are parsed ahead.
    - Input waits for a later loop iteration if other connections have used up this one.
    - A request is cancelled when its client disconnects.
    - :meth:`shutdown` gives a new connection ``FIRST_REQUEST_S`` for its first request, unless the
      server exits sooner. Clients expect that a connection which they reuse may be closed, but
      report a failure for a new one.
    """

    REQUEST_TIMEOUT_S: ClassVar[float] = 30.0
    UNREAD_S: ClassVar[float] = 60.0
    FIRST_REQUEST_S: ClassVar[float] = 3.0

    def __init__(
        self,
        *arguments: Any,
        fast_path: FastPath | None = None,
        is_draining: Callable[[], bool] = lambda: False,
        is_admin_socket: bool = False,
        requires_certificate: bool = False,
        limiter: ConnectionLimiter,
        **options: Any,
    ) -> None:
        """Create the HTTP/1.1 protocol for one client connection.

        While ``is_draining`` returns true, each response closes its connection. With
        ``requires_certificate``, clients that have no certificate get only probes and metrics,
        except on the admin socket.
        """
        super().__init__(*arguments, **options)
        self._requests = ConnectionRequests(
            cast("ASGIApp", self.app), limiter.starts, limiter.pacer
        )
        self.app = cast("Any", self._requests)
        self.fast_request: FastRequest | None = None
        self._limiter = limiter
        self._requires_certificate = requires_certificate and not is_admin_socket
        self.unread = limiter.unread
        self._is_late = False  # Accepted above the connection limit.
        self._awaits_last_request = False  # The connection closes after the next response.
        self._fast_path = fast_path
        self._is_draining = is_draining
        self._fast_cycle = _FastCycle()
        self._responded_s = 0.0  # When the last fast path response was sent.
        self._idle_timer: asyncio.TimerHandle | None = None
        self.caller = self._origin = Caller(is_owner=is_admin_socket)
        self._deadline: asyncio.TimerHandle | None = None
        self._in_head = False
        self._in_message = False
        self._head_started = False  # Whether a head started in the current piece.
        self._head_bytes = 0  # The size of the current head, without its first piece.
        self._input_pacer = limiter.input_pacer
        self._delayed = b""  # Data that waits for the input pacer.
        self._unparsed = b""  # Data behind requests that wait in the pipeline.
        self._partial = b""  # A fast path request whose body has not arrived yet.
        self._offers = UpgradeOffers(keeps_websocket=self.ws_protocol_class is not None)
        self._served: RequestResponseCycle | None = None  # The first in the pipeline.

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]  # as uvicorn has it
        super().connection_made(transport)
        self._responded_s = self.loop.time()
        self._watch_idleness(self.timeout_keep_alive)
        if not self._origin.is_owner and not self._limiter.enter(self, len(self.connections)):
            self._is_late = True
            self._offers = UpgradeOffers()
            self.app = cast("Any", self._limiter.restrict(cast("ASGIApp", self.app)))
        self.flow = PipelineFlow(transport, self.pipeline, self.unread)
        self._origin = replace(
            self._origin,
            address=self.client[0] if self.client else "",
            certificate=certificate_of(transport),
        )
        self.caller = self._origin
        if self._requires_certificate and self._origin.certificate is None:
            self._fast_path = None
            self.app = cast("Any", without_certificate(cast("ASGIApp", self.app)))
        connection = transport.get_extra_info("socket")
        if connection is not None and self.client is not None and _USER_TIMEOUT is not None:
            unread_ms = round(self.UNREAD_S * 1000)
            connection.setsockopt(socket.IPPROTO_TCP, _USER_TIMEOUT, unread_ms)

    def on_message_begin(self) -> None:
        self._in_head = self._in_message = self._head_started = True
        super().on_message_begin()
        self.scope["state"].update({CALLER: self._origin, UNREAD: self.unread})
        self.scope["state"][UNSENT] = self.unsent_bytes
        certificate = self._origin.certificate
        if certificate is not None:
            self.scope["extensions"] = cast("Any", {EXTRA: certificate})

    def on_headers_complete(self) -> None:
        if self.parser.should_upgrade() and any(name in _WITH_BODY for name, _ in self.headers):
            raise ValueError("an Upgrade header arrived too late to be ignored")
        super().on_headers_complete()
        self._in_head = False
        if self.parser.should_upgrade() and self._should_upgrade():
            return
        if not self.pipeline:
            self._served = self.cycle
        if self._is_late or self._awaits_last_request or self._is_draining():
            self.cycle.keep_alive = False

    def on_message_complete(self) -> None:
        self._in_message = False
        self._cancel_deadline()
        self.flow.resume_reading()  # A large body pauses it, which would hide a disconnect.
        super().on_message_complete()

    def handle_websocket_upgrade(self) -> None:
        """Hand the connection over to the WebSocket protocol, with the client's certificate."""
        if self._is_late or self._is_responding():  # The request was pipelined.
            self._end(b"")
            return
        self._cancel_timers()
        self._limiter.leave(self)  # This protocol will not see the connection close.
        self.unread.caught_up(self.transport)
        self.app_state = {EXTRA: self._origin.certificate}
        super().handle_websocket_upgrade()
        self._forget_requests()
        self.parser = cast("Any", None)  # Its callbacks refer to this protocol.

    def _cancel_timers(self) -> None:
        self._cancel_deadline()
        if self._idle_timer is not None:
            self._idle_timer.cancel()
            self._idle_timer = None

    def connection_lost(self, exc: Exception | None) -> None:
        self._limiter.leave(self)
        self._cancel_timers()
        if self._served is not None:  # uvicorn notifies only the newest request.
            self._served.disconnected = True
            self._served.message_event.set()
        self._requests.cancel()
        request, self.fast_request = self.fast_request, None
        if request is not None and self._fast_path is not None:
            self._fast_path.cancel(request)
        super().connection_lost(exc)
        self._forget_requests()

    def _forget_requests(self) -> None:
        """Break the reference cycles with this protocol: old objects are rarely collected."""
        self.cycle = cast("Any", None)
        self.scope = cast("Any", {})
        self._served = None
        self.pipeline.clear()

    def data_received(self, data: bytes) -> None:  # type: ignore[override]  # transports pass bytes
        if self._delayed:
            self._delayed += data
            self.flow.pause_reading()
        elif self._input_pacer.is_open:
            self._receive_timed(data)
        else:
            self._delayed = data
            self._input_pacer.delay(self._receive_delayed)

    def _receive_delayed(self) -> None:
        data, self._delayed = self._delayed, b""
        if data and not self.transport.is_closing():
            self.flow.resume_reading()
            self._receive_timed(data)

    def _receive_timed(self, data: bytes) -> None:
        start_s = self.loop.time()
        self._receive(data)
        self._input_pacer.spend(self.loop.time() - start_s)

    def _receive(self, data: bytes) -> None:
        fast_path, is_second_piece = self._fast_path, bool(self._partial)
        if is_second_piece:
            data, self._partial = self._partial + data, b""
        if fast_path is not None and self._is_free():
            if fast_path.take(data, self):
                self._fast_cycle.response_complete = False
                self.cycle = cast("RequestResponseCycle", self._fast_cycle)
                self._unset_keepalive_if_required()
                if is_second_piece:
                    self._cancel_deadline()
                return
            # Many clients, such as httpx and requests, write the head and the body separately.
            if not is_second_piece and fast_path.lacks_only_body():
                self._partial = data
                self._unset_keepalive_if_required()
                self._deadline = self.loop.call_later(self.REQUEST_TIMEOUT_S, self._on_deadline)
                return
        if self._unparsed:
            self._unparsed += data
        else:
            self._parse(data)

    def shutdown(self) -> None:
        """Close the connection after responding to any request that is pending or expected."""
        self._receive_delayed()
        self._parse_partial()  # Its request has started, so it must be served.
        if self not in self.connections:  # That input has upgraded it to a WebSocket.
            return
        if self._is_new() or (self._in_head and not self._is_responding()):
            self._await_last_request()
        else:
            super().shutdown()

    def _is_new(self) -> bool:
        """Return whether the head of the first request has yet to arrive."""
        return cast("RequestResponseCycle | None", self.cycle) is None

    def _await_last_request(self) -> None:
        if self._awaits_last_request:
            return
        self._awaits_last_request = True
        self._fast_cycle.keep_alive = False
        if self._idle_timer is not None:
            self._idle_timer.cancel()
        self._idle_timer = self.loop.call_later(self.FIRST_REQUEST_S, self._close_if_unused)

    def _close_if_unused(self) -> None:
        """Close the connection unless a request has started, which has its own deadline."""
        self._idle_timer = None
        self._receive_delayed()
        if self in self.connections and not self._is_busy():
            self.transport.close()

    def _is_busy(self) -> bool:
        return self._in_message or bool(self._partial) or self._is_responding()

    def _parse_partial(self) -> None:
        data, self._partial = self._partial, b""
        self._parse(data)

    def on_response_complete(self) -> None:
        self._served = self.pipeline[-1][0] if self.pipeline else None
        super().on_response_complete()
        if self._unparsed and not self.pipeline:
            data, self._unparsed = self._unparsed, b""
            self._parse(data)

    def _parse(self, data: bytes) -> None:
        """Parse HTTP requests until one must wait for an earlier one, and buffer the rest."""
        for start in range(0, len(data), PIECE_BYTES):
            if self.transport.is_closing() or self not in self.connections:  # or upgraded
                return
            if self.pipeline:
                self._unparsed = data[start:]
                return
            self._parse_piece(data[start : start + PIECE_BYTES])

    def _parse_piece(self, data: bytes) -> None:
        data = self._offers.without(data, in_head=self._in_head, is_new=not self._in_message)
        self._head_started = False
        if self._in_head:
            self.incomplete_size = 0  # uvicorn's lower limit then applies only to trailers.
        super().data_received(data)
        if self._in_head:  # Its first piece may also contain earlier requests.
            self._head_bytes = 0 if self._head_started else self._head_bytes + len(data)
            if self._head_bytes > HEAD_BYTES_MAX:
                self._reject(_HEAD_TOO_LARGE)
        if self._in_message and self._deadline is None and not self.transport.is_closing():
            self._deadline = self.loop.call_later(self.REQUEST_TIMEOUT_S, self._on_deadline)

    def _on_deadline(self) -> None:
        self._parse_partial()
        self._deadline = None
        if self.transport.is_closing():
            return
        if self.flow.read_paused or (self._in_head and self._is_responding()):
            # Earlier requests are pending: the rest may simply be unread, and the client would
            # take a 408 for the response to one of them.
            self._deadline = self.loop.call_later(self.REQUEST_TIMEOUT_S, self._on_deadline)
            return
        self._reject(_TIMED_OUT)

    def send_400_response(self, msg: str) -> None:
        """Respond to a parse error. uvicorn calls this while it handles the parser's exception."""
        self._reject(parse_error_response(len(getattr(self, "url", b"")), msg))

    def _reject(self, error: bytes) -> None:
        """Close the connection because of the request that is arriving.

        The error is omitted if that request already has a response, or if an earlier one lacks its
        response. The client would take it for the result of that one, which may have been applied.
        """
        if self._in_message and not self._in_head:
            is_next = not self.pipeline and not self.cycle.response_started
        else:
            is_next = not self._is_responding()
        self._end(error if is_next else b"")

    def _end(self, response: bytes) -> None:
        self._cancel_deadline()
        if not self.transport.is_closing():
            self.transport.write(response)
            self.transport.close()

    def _cancel_deadline(self) -> None:
        if self._deadline is not None:
            self._deadline.cancel()
            self._deadline = None

    # --- The fast path's side of the connection -----------------------------------------

    @property
    def default_headers(self) -> Sequence[tuple[bytes, bytes]]:
        return self.server_state.default_headers

    @property
    def keep_alive(self) -> bool:
        return self._fast_cycle.keep_alive and not self._is_draining()

    def _is_free(self) -> bool:
        """Return whether the connection is idle and writable, so the fast path may be used."""
        return (
            not self._in_message
            and not self._is_responding()
            and not self.flow.write_paused
            and not self.transport.is_closing()
            and not self._is_late
        )

    def _is_responding(self) -> bool:
        cycle = cast("RequestResponseCycle | None", self.cycle)  # It starts as None.
        return cycle is not None and not cycle.response_complete

    def respond(self, response: bytes, *, last: bool) -> None:
        self._fast_cycle.response_complete = True
        self.fast_request = None
        transport = self.transport
        if transport.is_closing():
            return
        transport.write(response)
        if last:
            transport.close()
        elif self.pipeline:
            self.on_response_complete()
        else:
            self._responded_s = self.loop.time()

    def unsent_bytes(self) -> int:
        return 0 if self.transport.is_closing() else self.transport.get_write_buffer_size()

    def _watch_idleness(self, delay_s: float) -> None:
        """Start the timer that closes an idle keep-alive connection.

        It is not restarted for each response, which would cost more than the response.
        """
        self._idle_timer = self.loop.call_later(delay_s, self._on_idle_timer)

    def _on_idle_timer(self) -> None:
        idle_s = self.loop.time() - self._responded_s
        if self._is_busy() or self.timeout_keep_alive_task is not None:  # uvicorn's timer applies.
            self._watch_idleness(self.timeout_keep_alive)
        elif idle_s < self.timeout_keep_alive:
            self._watch_idleness(self.timeout_keep_alive - idle_s)
        else:
            self._idle_timer = None
            self.transport.close()
