"""A gRPC server on asyncio.

Example::

    server = Server(Handlers(unary={"/package.Service/Method": method}, stream={}))
    listener = await asyncio.get_running_loop().create_server(server, "::", 2379)
    ...
    listener.close()
    await server.stop("server stopped", grace_s=5)

The port can be shared. A connection that does not start with the HTTP/2 preface is handed to an
HTTP/1.1 protocol, and one whose first call has no handler here can be handed to another gRPC
server. HTTP/2 requests that are not gRPC can go to an ASGI application. Section numbers refer to
RFC 9113.
"""

import asyncio
from collections.abc import Callable, Collection
from enum import Enum, auto
from math import inf
from typing import Final

from kvorum.net.http2 import frames
from kvorum.net.http2.calls import (
    CUT_OFF_FACTOR,
    HEADER_LIST_BYTES,
    READ_BYTES_MIN,
    SHORT_BLOCK_BYTES,
    CallFailed,
    Handlers,
    HttpApp,
    KeepaliveConfig,
    Limits,
    Status,
)
from kvorum.net.http2.connection import Connection, ConnectionProtocol
from kvorum.net.http2.frames import ConnectionFailed, ErrorCode, FrameReader, Setting, StreamFailed
from kvorum.net.http2.hpack import Decoder
from kvorum.net.http2.server_calls import (
    TOO_MUCH_UNREAD,
    HttpCall,
    RequestHead,
    ServerCall,
    StreamServerCall,
    UnaryServerCall,
    read_request,
)
from kvorum.net.http2.stream import Outgoing
from kvorum.net.shared_limits import ConnectionShares
from kvorum.net.tls.peer_certificate import PeerCertificate, certificate_of

_CALL_EFFORT: Final = 4
_REJECTED_BYTES_PER_EFFORT = 256
_SCAN_PAUSE_S = 5e-6
"""The pause between scans for expired deadlines, per open call. It bounds their share of CPU."""
_SHUTDOWN_PING = b"farewell"


class ServerConnection(Connection):
    """The server's connection state, without I/O.

    It receives the bytes after the preface, and calls unary handlers from within :meth:`receive`.
    Stream handlers run as tasks, which are kept in ``tasks``. The owner must call :meth:`expire`
    when ``clock`` reaches ``next_deadline_s``.
    """

    def __init__(
        self,
        handlers: Handlers,
        outgoing: Outgoing,
        *,
        limits: Limits,
        clock: Callable[[], float],
        peer: str,
        is_tls: bool = False,
        certificate: PeerCertificate | None = None,
        has_fallback: bool = False,
        app: HttpApp | None = None,
    ) -> None:
        """Create the server side of one HTTP/2 connection, and queue its initial SETTINGS.

        With ``has_fallback``, another server handles methods that are not in ``handlers``.
        """
        super().__init__(outgoing, limits, clock)
        self.peer = peer
        self.is_tls = is_tls
        self.certificate = certificate
        self.tasks: set[asyncio.Task[None]] = set()
        self.next_deadline_s = inf
        self.accepts_calls = True
        self.is_reading = True  # false while the client is backlogged and stalled
        self._has_fallback = has_fallback
        self._stop_text = ""  # if set, new streams are rejected unless spared
        self._spared: Collection[str] = ()
        self._unary = handlers.unary
        self._stream = handlers.stream
        self._decoder = Decoder(read_request)
        self._app = app
        streams_max = limits.streams_max if limits.announces_streams_max else frames.STREAM_ID_MAX
        self.open({Setting.MAX_CONCURRENT_STREAMS: streams_max})

    def headers(self, stream_id: int, block: bytes, *, end_stream: bool) -> None:
        try:
            head = self._decoder.read(block)
        except StreamFailed:
            self.last_stream_id = max(self.last_stream_id, stream_id)
            self.spend(1 + len(block) // _REJECTED_BYTES_PER_EFFORT)
            raise
        if stream_id <= self.last_stream_id or stream_id % 2 == 0:
            self._trailers(stream_id, end_stream=end_stream)
            return
        self.last_stream_id = stream_id
        self.earn(_CALL_EFFORT)
        if head.malformed:
            raise StreamFailed(ErrorCode.PROTOCOL_ERROR, head.malformed)
        if len(self.streams) >= self.limits.streams_max or not self.accepts_calls:
            self.spend(1)
            raise StreamFailed(ErrorCode.REFUSED_STREAM, "too many calls")
        unary = self._unary.get(head.path)
        call: ServerCall
        if unary is not None and not head.rejection and self._can_accept():
            call = UnaryServerCall(self, stream_id, head, unary)
            self.streams[stream_id] = call
        else:
            call = self._start_other(stream_id, head)
        if len(block) + head.joined_bytes > SHORT_BLOCK_BYTES:
            try:
                call.hold_head(max(len(block), head.joined_bytes))
            except CallFailed as failed:
                call.call_failed(failed)
        if end_stream:
            call.remote_ended()
        if type(call) is ServerCall:
            self._reject(call)

    def _can_accept(self) -> bool:
        waiting_bytes, bytes_max = self.outgoing.waiting_bytes, self.limits.waiting_bytes_max
        return waiting_bytes <= bytes_max or (
            self.is_reading and waiting_bytes <= bytes_max * CUT_OFF_FACTOR
        )

    def _start_other(self, stream_id: int, head: RequestHead) -> ServerCall:
        """Start a streaming call. If it cannot be served, return a call to be rejected."""
        if head.rejection and self._app is not None:
            if not self._can_accept():
                raise StreamFailed(ErrorCode.REFUSED_STREAM, TOO_MUCH_UNREAD)
            request = self.streams[stream_id] = HttpCall(self, stream_id, head, self._app)
            return request
        stream = self._stream.get(head.path)
        if stream is None and self._has_fallback and head.path not in self._unary:
            self._redirect_to_fallback(stream_id)
        call = ServerCall(self, stream_id, head)
        is_served = not self._stop_text or head.path in self._spared
        if stream is not None and not head.rejection and self._can_accept() and is_served:
            call = StreamServerCall(self, stream_id, head, stream)
            if head.timeout_s < inf:
                self.track_deadline(call)
        self.streams[stream_id] = call
        return call

    def _redirect_to_fallback(self, stream_id: int) -> None:
        """Refuse an unknown method with GOAWAY, so the client retries on a new connection.

        A connection that starts with an unknown method is handed to the fallback server. The
        retry is safe because the call is marked as unprocessed (RFC 9113 §6.8). Always raises
        ``StreamFailed``.
        """
        self.accepts_calls = False
        self.outgoing.add(frames.go_away(stream_id - 2, ErrorCode.NO_ERROR))
        raise StreamFailed(ErrorCode.REFUSED_STREAM, "unknown method; retry on a new connection")

    def _reject(self, call: ServerCall) -> None:
        if call.head.rejection and not call.is_over:
            call.finish(call.head.rejection)
        elif call.path in self._stream and self._stop_text:
            call.fail(Status.UNAVAILABLE, self._stop_text)
        elif call.path in self._unary or call.path in self._stream:
            call.fail(Status.RESOURCE_EXHAUSTED, TOO_MUCH_UNREAD)
        else:
            call.fail(Status.UNIMPLEMENTED, f"unknown method {call.path}")

    def _trailers(self, stream_id: int, *, end_stream: bool) -> None:
        """Handle a second header block on a stream. gRPC requests have no meaningful trailers."""
        self.spend(1)
        call = self.streams.get(stream_id)
        if call is None:
            self.check_known(stream_id)
            if not self.has_abandoned(stream_id):
                raise StreamFailed(ErrorCode.STREAM_CLOSED, "HEADERS on a closed stream")
        elif end_stream:
            call.remote_ended()
        else:
            raise StreamFailed(ErrorCode.PROTOCOL_ERROR, "trailers without END_STREAM")

    def track_deadline(self, call: ServerCall) -> None:
        call.deadline_s = self.clock() + call.head.timeout_s
        if call.deadline_s < self.next_deadline_s:
            self.next_deadline_s = call.deadline_s

    def expire(self) -> None:
        """Fail the calls whose deadline has passed."""
        now_s = self.clock()
        calls = [call for call in self.streams.values() if isinstance(call, ServerCall)]
        for call in calls:
            if call.deadline_s <= now_s and not call.is_over:
                call.expire()
        next_s = min((call.deadline_s for call in calls if not call.is_over), default=inf)
        self.next_deadline_s = max(next_s, now_s + len(calls) * _SCAN_PAUSE_S)

    def stop(self, text: str, spared: Collection[str] = ()) -> None:
        """Start a graceful shutdown (§6.8), and end streaming calls with UNAVAILABLE.

        New calls may be in flight, so they are accepted until the client acknowledges the PING that
        follows the GOAWAY. Streams whose path is in ``spared`` continue until they end, or until a
        later ``stop`` does not spare them. Requests that are not gRPC continue too.
        """
        self._stop_text, self._spared = text, spared
        if self.accepts_calls:  # a second GOAWAY must not raise the last stream ID
            ping = frames.frame(frames.PING, 0, 0, _SHUTDOWN_PING)
            self.outgoing.add(frames.go_away(frames.STREAM_ID_MAX, ErrorCode.NO_ERROR) + ping)
        for call in list(self.streams.values()):
            if type(call) is StreamServerCall and call.path not in spared:
                call.fail(Status.UNAVAILABLE, text)

    def pong(self, payload: bytes) -> None:
        if payload == _SHUTDOWN_PING and self.accepts_calls:
            self.accepts_calls = False
            self.outgoing.add(frames.go_away(self.last_stream_id, ErrorCode.NO_ERROR))


EMPTY_SETTINGS: Final = frames.settings({})
KEPT_BYTES_MAX: Final = HEADER_LIST_BYTES + 2 * frames.WINDOW_BYTES
"""The input to buffer before the first call. A client may send only its initial window."""


class FirstCall(FrameReader):
    """Buffers a new connection's frames until the first call shows which server must handle it.

    Meanwhile the client gets only ``EMPTY_SETTINGS`` and PING acknowledgements. The server that
    takes over thus finds a fresh connection, provided that the client's acknowledgement of those
    settings is withheld from it.

    ``path`` is the method of the first call, or None, and ``is_http`` whether it is a request other
    than gRPC. ``is_acknowledged`` is whether the client has acknowledged the settings. The owner
    must send ``ping_acks``.
    """

    def __init__(self, clock: Callable[[], float]) -> None:
        super().__init__(Limits().effort_max, clock)
        self.path: str | None = None
        self.is_http = self.is_acknowledged = False
        self.ping_acks: list[bytes] = []
        self._kept = [frames.PREFACE]

    def receive(self, data: bytes) -> None:
        super().receive(data)
        if sum(map(len, self._kept)) > KEPT_BYTES_MAX:
            raise ConnectionFailed(ErrorCode.ENHANCE_YOUR_CALM, "too much data before a call")

    @property
    def is_whole(self) -> bool:
        """Whether the first call's headers have arrived, and no header block is half received."""
        return self.path is not None and not self.is_in_block

    def all_bytes(self) -> bytes:
        """Return the input so far, to be replayed to the server that takes over."""
        return b"".join((*self._kept, self.rest))

    def headers(self, stream_id: int, block: bytes, *, end_stream: bool) -> None:
        if self.path is None:
            head = Decoder(read_request).read(block)
            self.path, self.is_http = head.path, bool(head.rejection)
        self._kept.append(frames.header_frames(stream_id, block, end_stream=end_stream))

    def end_stream(self, stream_id: int, code: ErrorCode) -> None:
        raise ConnectionFailed(code, f"the first call, on stream {stream_id}, cannot be routed")

    def data(self, stream_id: int, flags: int, payload: bytes) -> None:
        self._kept.append(frames.frame(frames.DATA, flags, stream_id, payload))

    def control(self, kind: int, stream_id: int, flags: int, payload: bytes) -> None:
        self.spend(1)
        if kind == frames.PING and not flags & frames.ACK and self.path is None:
            self.ping_acks.append(frames.frame(frames.PING, frames.ACK, 0, payload))
        elif kind == frames.SETTINGS and flags & frames.ACK and not self.is_acknowledged:
            self.is_acknowledged = True
        else:
            self._kept.append(frames.frame(kind, flags, stream_id, payload))


PREFACE_S: Final = 30.0
"""The time that a client has to send its first bytes."""
HOLD_S: Final = 10.0
"""How long a handshake is held before the connection is closed, so the client tries elsewhere."""
REJECT_S: Final = 0.5
"""How long a rejected connection has to show that it is not a gRPC client."""
HTTP1_STARTS_MAX: Final = 32
"""The connections that switch to HTTP/1.1 per event loop iteration. Each takes about 0.2 ms."""


class Handshakes(Enum):
    """What the server does with new HTTP/2 connections. HTTP/1.1 is not affected.

    gRPC clients send no calls until they have received the server's SETTINGS frame, so withholding
    it keeps this server out of their load balancing. Other HTTP/2 clients, such as probes, send
    their first request without waiting, and are always served.
    """

    COMPLETE = auto()
    HOLD = auto()
    REJECT = auto()


class Server:
    """A protocol factory for ``loop.create_server``. It does not terminate TLS."""

    def __init__(
        self,
        handlers: Handlers,
        *,
        limits: Limits | None = None,
        http1: Callable[[], asyncio.Protocol] | None = None,
        app: HttpApp | None = None,
        fallback: Callable[[], asyncio.Protocol] | None = None,
        keepalive: KeepaliveConfig | None = None,
        shares: ConnectionShares | None = None,
    ) -> None:
        """Create a gRPC server for ``handlers``.

        ``http1`` and ``fallback`` create protocols that take over a connection, including the bytes
        received so far. ``http1`` gets clients that do not send the HTTP/2 preface. ``fallback``
        gets those whose first call has no handler here; a later call without a handler is
        redirected to a new connection. Without ``keepalive``, only TCP keepalive detects dead
        clients. ``app`` serves HTTP/2 requests that are not gRPC. ``shares`` may reject a
        connection for its address.
        """
        self.shares = shares
        self.keepalive = keepalive
        self.handlers = handlers
        self.limits = limits or Limits()
        self.http1 = http1
        self.app = app
        self.fallback = fallback
        self.connections: set[ServerProtocol] = set()
        self.is_stopped = False
        self.handshakes = Handshakes.COMPLETE
        self._is_empty = asyncio.Event()
        self._http1_starts = 0  # in this iteration
        self._http1_waiting: dict[ServerProtocol, None] = {}

    def __call__(self) -> ServerProtocol:
        return ServerProtocol(self)

    def set_handshakes(self, handshakes: Handshakes) -> None:
        """Set whether new HTTP/2 connections are accepted, held waiting or rejected.

        This also applies to held connections, but not to established ones.
        """
        self.handshakes = handshakes
        for protocol in list(self.connections):
            protocol.retry_handshake()

    def start_http1(self, protocol: ServerProtocol) -> None:
        """Switch a connection to HTTP/1.1 now, or pause it until a burst of others has switched."""
        if self._http1_starts >= HTTP1_STARTS_MAX:
            protocol.transport.pause_reading()
            self._http1_waiting[protocol] = None
            return
        if not self._http1_starts:
            asyncio.get_running_loop().call_soon(self._start_waiting)
        self._http1_starts += 1
        protocol.switch_to_http1()

    def _start_waiting(self) -> None:
        self._http1_starts = 0
        while self._http1_waiting and self._http1_starts < HTTP1_STARTS_MAX:
            protocol = next(iter(self._http1_waiting))
            del self._http1_waiting[protocol]
            if not protocol.transport.is_closing():
                protocol.transport.resume_reading()
                self.start_http1(protocol)

    def remove(self, protocol: ServerProtocol) -> None:
        if self.shares is not None and protocol in self.connections:
            self.shares.leave(protocol.transport)
        self.connections.discard(protocol)
        if not self.connections:
            self._is_empty.set()

    async def stop(self, text: str, *, grace_s: float, spared: Collection[str] = ()) -> None:
        """Shut down gracefully. Close the listener first.

        Streams end immediately with UNAVAILABLE and ``text``. Unary calls, and streams whose path
        is in ``spared``, get ``grace_s`` to finish. Connections that were accepted but are not set
        up yet are aborted. Those that were handed to ``http1`` are not affected.
        """
        self.is_stopped = True
        if not self.connections:
            return
        self._is_empty.clear()
        for protocol in list(self.connections):
            protocol.stop(text, spared)
        try:
            async with asyncio.timeout(grace_s):
                await self._is_empty.wait()
        except TimeoutError:
            for protocol in list(self.connections):
                protocol.transport.abort()


class ServerProtocol(ConnectionProtocol[ServerConnection]):
    """The asyncio protocol of one accepted connection."""

    def __init__(self, server: Server) -> None:
        super().__init__(server.keepalive)
        self._server = server
        self._received = b""  # the preface so far
        self._held: FirstCall | None = None  # set while the handshake is held
        self._held_until_s = inf
        self._first: FirstCall | None = None  # set until the first call is routed
        self._timer: asyncio.TimerHandle | None = None
        self._timer_s = inf
        self._backlog_bytes_max = server.limits.waiting_bytes_max
        self._reader_check: asyncio.TimerHandle | None = None  # set while backlogged

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        shares = self._server.shares
        if self._server.is_stopped or (shares is not None and not shares.enter(self.transport)):
            self.transport.abort()
            return
        self._server.connections.add(self)
        self._timer = self.loop.call_later(PREFACE_S, self.transport.abort)

    def connection_lost(self, exc: Exception | None) -> None:
        self._cancel_timer()
        if self._reader_check is not None:
            self._reader_check.cancel()
        self._server.remove(self)
        super().connection_lost(exc)

    def data_received(self, data: bytes) -> None:
        if self.connection is not None:
            super().data_received(data)
        elif self._first is not None:
            self._wait_for_call(self._first, data)
        else:
            self._detect_protocol(data)

    def _detect_protocol(self, data: bytes) -> None:
        """Choose between HTTP/2 and HTTP/1.1 from the client's first bytes."""
        received = self._received = self._received + data
        if not received.startswith(frames.PREFACE[: len(received)]):
            self._server.start_http1(self)
        elif len(received) >= len(frames.PREFACE) and self._admit(data):
            self._cancel_timer()
            self._received = b""
            if self._server.fallback is None:
                self._serve(received)
            else:
                self._first = FirstCall(self.loop.time)
                self.transport.write(EMPTY_SETTINGS)
                self._wait_for_call(self._first, received[len(frames.PREFACE) :])

    def _admit(self, data: bytes) -> bool:
        """Return whether to accept this HTTP/2 connection now. If not, hold or close it.

        ``data`` is the input that has just arrived.
        """
        handshakes = self._server.handshakes
        if handshakes is not Handshakes.COMPLETE:
            if self._held is None:
                self._held, data = FirstCall(self.loop.time), self._received[len(frames.PREFACE) :]
            try:
                self._held.receive(data)
            except ConnectionFailed:
                self.transport.close()
                return False
            if not (self._held.is_http and self._server.app is not None):
                self._hold(HOLD_S if handshakes is Handshakes.HOLD else REJECT_S)
                return False
        self._held = None
        return True

    def _hold(self, seconds: float) -> None:
        """Close a held connection after at most ``seconds``."""
        until_s = self.loop.time() + seconds
        if len(self._received) > KEPT_BYTES_MAX:
            self.transport.close()
        elif until_s < self._held_until_s:
            self._cancel_timer()
            self._held_until_s = until_s
            self._timer = self.loop.call_at(until_s, self.transport.abort)

    def retry_handshake(self) -> None:
        """Accept, reject or keep holding a held connection, as the server's setting now says."""
        if self._held is not None and not self.transport.is_closing():
            self._detect_protocol(b"")

    def _wait_for_call(self, first: FirstCall, data: bytes) -> None:
        """Buffer input until the first gRPC call, then serve it or pass it to ``fallback``."""
        try:
            first.receive(data)
        except ConnectionFailed as failed:
            self.transport.write(frames.go_away(0, failed.code, failed.text))
            self.transport.close()
            return
        if first.ping_acks:
            self.transport.write(b"".join(first.ping_acks))
            first.ping_acks.clear()
        if not first.is_whole:
            return
        if any(first.path in handlers for handlers in self._server.handlers):
            self._serve(first.all_bytes())
        elif first.is_acknowledged:
            self._hand_over(self._server.fallback, first.all_bytes())

    def _serve(self, received: bytes) -> None:
        self._first = None
        self.connection = ServerConnection(
            self._server.handlers,
            self.outgoing,
            limits=self._server.limits,
            clock=self.loop.time,
            peer=format_peer(self.transport.get_extra_info("peername")),
            has_fallback=self._server.fallback is not None,
            app=self._server.app,
            is_tls=self.transport.get_extra_info("sslcontext") is not None,
            certificate=certificate_of(self.transport),
        )
        self.keep_alive()
        super().data_received(received[len(frames.PREFACE) :])

    def switch_to_http1(self) -> None:
        self._hand_over(self._server.http1, self._received)

    def _hand_over(self, to: Callable[[], asyncio.Protocol] | None, received: bytes) -> None:
        """Pass the connection and its input to a new protocol, or close it if ``to`` is None."""
        self._cancel_timer()
        self._server.remove(self)
        if to is None:
            self.transport.close()
            return
        self.outgoing.lost()  # This protocol will not see the connection close.
        protocol = to()
        self.transport.set_protocol(protocol)
        protocol.connection_made(self.transport)
        protocol.data_received(received)

    def flush(self) -> None:
        super().flush()
        connection = self.connection
        if connection is None:
            return
        if connection.next_deadline_s < self._timer_s:
            self._cancel_timer()
            self._timer_s = connection.next_deadline_s
            self._timer = self.loop.call_at(self._timer_s, self._expire)
        if not connection.accepts_calls and not connection.streams:
            self.transport.close()
        elif self.outgoing.waiting_bytes > self._backlog_bytes_max and self._reader_check is None:
            self._schedule_reader_check()

    def _schedule_reader_check(self) -> None:
        delay_s, dequeued_bytes = self._server.limits.unread_s, self.outgoing.dequeued_bytes
        self._reader_check = self.loop.call_later(delay_s, self._check_reader, dequeued_bytes)

    def _check_reader(self, dequeued_bytes: int) -> None:
        """Disconnect a client that is not reading and has too many unsent responses.

        ``dequeued_bytes`` is the count of bytes sent when this check was scheduled.
        """
        self._reader_check = None
        connection, outgoing = self.connection, self.outgoing
        assert connection is not None, "something waits on it"
        is_backlogged = outgoing.waiting_bytes > self._backlog_bytes_max
        is_reading = outgoing.dequeued_bytes - dequeued_bytes >= READ_BYTES_MIN
        connection.is_reading = is_reading or not is_backlogged
        is_over_limit = outgoing.waiting_bytes > self._backlog_bytes_max * CUT_OFF_FACTOR
        if is_over_limit and not connection.is_reading:
            self.transport.abort()
        elif is_backlogged:
            self._schedule_reader_check()

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
            self._timer_s = inf

    def _expire(self) -> None:
        self._timer, self._timer_s = None, inf
        if self.connection is not None:
            self.connection.expire()
            self.outgoing.flush_soon()

    def stop(self, text: str, spared: Collection[str] = ()) -> None:
        """Close the connection once the client has seen GOAWAY and all calls have finished.

        Streams end immediately, unless their path is in ``spared``.
        """
        if self.connection is None:
            self.transport.close()
        else:
            self.connection.stop(text, spared)


def format_peer(address: object) -> str:
    """Format a socket address as ``host:port``. Unix socket addresses are returned as they are."""
    if isinstance(address, tuple) and len(address) >= 2:
        host, port = address[:2]
        return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    return str(address or "unknown")


class RejectingProtocol(asyncio.Protocol):
    """Closes a new connection immediately, for a server that is at its connection limit.

    The client moves on to another node, and file descriptors stay available for the log.
    """

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        transport.close()
