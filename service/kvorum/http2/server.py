"""A gRPC server on asyncio; what it says is up to :mod:`kvorum.http2.server_connection`.

server = Server(Handlers(unary={"/package.Service/Method": method}, stream={}))
listener = await asyncio.get_running_loop().create_server(server, "::", 2379)
…
listener.close()
await server.stop("the server stops", grace_s=5)
"""

import asyncio
from collections.abc import Callable, Collection
from enum import Enum, auto
from math import inf
from typing import Final

from kvorum.http2.calls import Handlers
from kvorum.http2.first_call import GREETING, KEPT_BYTES_MAX, FirstCall
from kvorum.http2.frames import PREFACE, ConnectionFailed, go_away
from kvorum.http2.keepalive import Patience
from kvorum.http2.limits import CUT_OFF_FACTOR, TAKEN_BYTES_MIN, Limits
from kvorum.http2.protocol import ConnectionProtocol
from kvorum.http2.server_connection import ServerConnection
from kvorum.tls.peer_certificate import certificate_of

PREFACE_S: Final = 30.0
"""Within which a client has to say what it speaks."""
HOLD_S: Final = 10.0
"""How long a handshake is held before the connection is closed, so the client tries elsewhere."""


class Handshakes(Enum):
    """What the server does with new HTTP/2 connections. HTTP/1.1 is not affected.

    gRPC clients send no calls until they have received the server's SETTINGS frame, so withholding
    it keeps this server out of their load balancing.
    """

    COMPLETE = auto()
    HOLD = auto()
    REJECT = auto()


class Server:
    """A factory of protocols for ``loop.create_server``; TLS is up to a gate before them."""

    def __init__(
        self,
        handlers: Handlers,
        *,
        limits: Limits | None = None,
        http1: Callable[[], asyncio.Protocol] | None = None,
        others: Callable[[], asyncio.Protocol] | None = None,
        patience: Patience | None = None,
    ) -> None:
        """Both hooks make protocols that take a connection over, with all that came on it.

        ``http1`` gets clients that do not begin with HTTP/2's preface, ``others`` those whose first
        call is for a path without a handler. Later calls for such paths are sent to a connection of
        their own. ``patience`` with silent clients: without, only the kernel looks after them.
        """
        self.patience = patience
        self.handlers = handlers
        self.limits = limits or Limits()
        self.http1 = http1
        self.others = others
        self.connections: set[ServerProtocol] = set()
        self.is_stopped = False
        self.handshakes = Handshakes.COMPLETE
        self._is_empty = asyncio.Event()

    def __call__(self) -> "ServerProtocol":
        return ServerProtocol(self)

    def set_handshakes(self, handshakes: Handshakes) -> None:
        """Apply ``handshakes`` to new and held connections. Established ones are not affected."""
        self.handshakes = handshakes
        for protocol in list(self.connections):
            protocol.retry_handshake()

    def forget(self, protocol: "ServerProtocol") -> None:
        self.connections.discard(protocol)
        if not self.connections:
            self._is_empty.set()

    async def stop(self, text: str, *, grace_s: float, spared: Collection[str] = ()) -> None:
        """End streams as UNAVAILABLE with ``text``; unary calls have ``grace_s`` to be answered.

        So have streams of the paths ``spared``.

        Close the listener first; connections that it has accepted until then, and that are not made
        yet, are cut off. Those that were handed to ``http1`` go on.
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
    """One connection."""

    def __init__(self, server: Server) -> None:
        super().__init__(server.patience)
        self._server = server
        self._begun = b""  # of the preface
        self._is_held = False
        self._first: FirstCall | None = None  # while it decides who takes over
        self._timer: asyncio.TimerHandle | None = None
        self._timer_s = inf
        self._much_bytes = server.limits.waiting_bytes_max
        self._next_look: asyncio.TimerHandle | None = None  # while much waits

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        if self._server.is_stopped:
            self.transport.abort()
            return
        self._server.connections.add(self)
        self._timer = self.loop.call_later(PREFACE_S, self.transport.abort)

    def connection_lost(self, exc: Exception | None) -> None:
        self._forget_timer()
        if self._next_look is not None:
            self._next_look.cancel()
        self._server.forget(self)
        super().connection_lost(exc)

    def data_received(self, data: bytes) -> None:
        if self.connection is not None:
            super().data_received(data)
        elif self._first is not None:
            self._wait_for_call(self._first, data)
        else:
            self._begin(data)

    def _begin(self, data: bytes) -> None:
        """Find out what the client speaks."""
        begun = self._begun = self._begun + data
        if not begun.startswith(PREFACE[: len(begun)]):
            self._hand_over(self._server.http1, begun)
        elif len(begun) >= len(PREFACE) and self._admit():
            self._forget_timer()
            self._begun = b""
            if self._server.others is None:
                self._serve(begun)
            else:
                self._first = FirstCall(self.loop.time)
                self.transport.write(GREETING)
                self._wait_for_call(self._first, begun[len(PREFACE) :])

    def _admit(self) -> bool:
        """Return whether to complete the handshake now. If not, hold or close the connection."""
        handshakes = self._server.handshakes
        if handshakes is Handshakes.COMPLETE:
            self._is_held = False
            return True
        if handshakes is Handshakes.REJECT or len(self._begun) > KEPT_BYTES_MAX:
            self.transport.close()
        elif not self._is_held:
            self._is_held = True
            self._forget_timer()
            self._timer = self.loop.call_later(HOLD_S, self.transport.abort)
        return False

    def retry_handshake(self) -> None:
        """Continue a held handshake according to the server's current setting."""
        if self._is_held and not self.transport.is_closing():
            self._begin(b"")

    def _wait_for_call(self, first: FirstCall, data: bytes) -> None:
        """Find out what the client wants."""
        try:
            first.receive(data)
        except ConnectionFailed as failed:
            self.transport.write(go_away(0, failed.code, failed.text))
            self.transport.close()
            return
        if first.answers:
            self.transport.write(b"".join(first.answers))
            first.answers.clear()
        if not first.is_whole:
            return
        if any(first.path in handlers for handlers in self._server.handlers):
            self._serve(first.all_bytes())
        elif first.is_acknowledged:
            self._hand_over(self._server.others, first.all_bytes())

    def _serve(self, begun: bytes) -> None:
        self._first = None
        self.connection = ServerConnection(
            self._server.handlers,
            self.outgoing,
            limits=self._server.limits,
            clock=self.loop.time,
            peer=name_of(self.transport.get_extra_info("peername")),
            has_others=self._server.others is not None,
            is_secret=self.transport.get_extra_info("sslcontext") is not None,
            certificate=certificate_of(self.transport),
        )
        self.keep_alive()
        super().data_received(begun[len(PREFACE) :])

    def _hand_over(self, to: Callable[[], asyncio.Protocol] | None, begun: bytes) -> None:
        """Somebody else speaks with this client, if anybody does."""
        self._forget_timer()
        self._server.forget(self)
        if to is None:
            self.transport.close()
            return
        protocol = to()
        self.transport.set_protocol(protocol)
        protocol.connection_made(self.transport)
        protocol.data_received(begun)

    def flush(self) -> None:
        super().flush()
        connection = self.connection
        if connection is None:
            return
        if connection.next_deadline_s < self._timer_s:
            self._set_timer(connection.next_deadline_s)
        if not connection.takes_calls and not connection.streams:
            self.transport.close()
        elif self.outgoing.waiting_bytes > self._much_bytes and self._next_look is None:
            self._look_later()

    def _look_later(self) -> None:
        delay_s, taken_bytes = self._server.limits.unread_s, self.outgoing.taken_bytes
        self._next_look = self.loop.call_later(delay_s, self._look, taken_bytes)

    def _look(self, taken_bytes: int) -> None:
        """Does the client take what waits for it? By then it had taken so much."""
        self._next_look = None
        connection, outgoing = self.connection, self.outgoing
        assert connection is not None, "something waits on it"
        is_much = outgoing.waiting_bytes > self._much_bytes
        is_read = outgoing.taken_bytes - taken_bytes >= TAKEN_BYTES_MIN
        connection.is_read = is_read or not is_much
        if not connection.is_read and outgoing.waiting_bytes > self._much_bytes * CUT_OFF_FACTOR:
            self.transport.abort()
        elif is_much:
            self._look_later()

    def _set_timer(self, at_s: float) -> None:
        self._forget_timer()
        self._timer_s = at_s
        self._timer = self.loop.call_at(at_s, self._expire)

    def _forget_timer(self) -> None:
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
        """Once the client knows, and all calls are answered, the connection closes.

        Streams end at once, but for those of the paths ``spared``.
        """
        if self.connection is None:
            self.transport.close()
        else:
            self.connection.stop(text, spared)


def name_of(address: object) -> str:
    """``host:port``; Unix sockets have another form, or none."""
    if isinstance(address, tuple) and len(address) >= 2:
        host, port = address[:2]
        return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    return str(address or "unknown")
