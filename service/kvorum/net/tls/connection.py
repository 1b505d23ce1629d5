"""TLS on asyncio connections: the record layer, handshake throttling and TLS detection.

``TlsProtocol`` and ``TlsTransport`` sit between a TCP transport and an application protocol. On a
server, a ``Gate`` reads the first byte of each connection to choose between TLS and plaintext, and
``Handshakes`` limits the share of the event loop that handshakes may use.
"""

import asyncio
import ssl
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any, Final, NamedTuple, cast

from kvorum.net.tls.peer_certificate import EXTRA, certificate_of, verified

RECORD_BYTES: Final = 16 << 10
"""The maximum size of a TLS record (RFC 8446 §5.1)."""

type Data = bytes | bytearray | memoryview
type MakeProtocol = Callable[[], asyncio.BaseProtocol]
_DETACHED: Final = asyncio.Protocol()


def _do_nothing() -> None:
    """Stand in for a callback while there is no connection."""


class TlsTransport(asyncio.Transport):
    """The transport that encrypts what the application protocol writes.

    It buffers nothing, so the flow control of ``raw`` applies unchanged.
    """

    def __init__(
        self,
        raw: asyncio.Transport,
        tls: ssl.SSLObject,
        outgoing: ssl.MemoryBIO,
        on_resume: Callable[[], None],
    ) -> None:
        super().__init__()
        self.raw = raw
        self.inner = cast("asyncio.Protocol", None)  # set after the handshake
        self.is_paused = False
        self._on_resume = on_resume
        self._tls = tls
        self._outgoing = outgoing
        self._info = {"ssl_object": tls, "sslcontext": tls.context, EXTRA: verified(tls)}

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        return self._info[name] if name in self._info else self.raw.get_extra_info(name, default)

    def set_protocol(self, protocol: asyncio.BaseProtocol) -> None:
        self.inner = cast("asyncio.Protocol", protocol)

    def get_protocol(self) -> asyncio.BaseProtocol:
        return self.inner

    def detach(self) -> None:
        """Drop the references to both protocols of a closed connection, which form cycles."""
        self._on_resume = _do_nothing
        self.set_protocol(_DETACHED)

    def write(self, data: Data) -> None:
        if not data or self.raw.is_closing():
            return
        try:
            sent = self._tls.write(data)
            if sent < len(data):
                rest = memoryview(data)
                while sent < len(data):
                    sent += self._tls.write(rest[sent : sent + RECORD_BYTES])
        except ssl.SSLError:  # The peer violated the protocol and was sent an alert.
            self.raw.abort()
            return
        self.raw.write(self._outgoing.read())

    def writelines(self, list_of_data: Iterable[Data]) -> None:
        self.write(b"".join(list_of_data))

    def can_write_eof(self) -> bool:
        return False

    def pause_reading(self) -> None:
        self.is_paused = True
        self.raw.pause_reading()

    def resume_reading(self) -> None:
        """Resume reading, delivering buffered data before anything new from the socket."""
        if self.is_paused:
            self.is_paused = False
            asyncio.get_running_loop().call_soon(self._on_resume)

    def is_reading(self) -> bool:
        return not self.is_paused and not self.raw.is_closing()

    def is_closing(self) -> bool:
        return self.raw.is_closing()

    def close(self) -> None:
        """Send close_notify and close, without waiting for the peer's (RFC 8446 §6.1)."""
        if self.raw.is_closing():
            return
        with suppress(ssl.SSLError):  # The peer's close_notify has not arrived.
            self._tls.unwrap()
        self.raw.write(self._outgoing.read())
        self.raw.close()

    def abort(self) -> None:
        self.raw.abort()

    def get_write_buffer_size(self) -> int:
        return self.raw.get_write_buffer_size()

    def get_write_buffer_limits(self) -> tuple[int, int]:
        return self.raw.get_write_buffer_limits()

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        self.raw.set_write_buffer_limits(high, low)


async def dial[Inner: asyncio.BaseProtocol](
    make: Callable[[], Inner], host: str, port: int, *, context: ssl.SSLContext, name: str
) -> Inner:
    """Connect with TLS, and return the protocol from ``make`` once the handshake is complete.

    The server's certificate must be valid for ``name``. Raises OSError, which includes SSLError.
    """
    name = name.removesuffix(".")  # Certificates omit the trailing dot of an absolute name.
    loop = asyncio.get_running_loop()
    made: asyncio.Future[Inner] = loop.create_future()

    def start() -> Inner:
        protocol = make()
        if not made.cancelled():  # Otherwise the connection is about to be aborted.
            made.set_result(protocol)
        return protocol

    def fail(error: Exception) -> None:
        if not made.done():
            made.set_exception(error)

    transport, _ = await loop.create_connection(
        lambda: TlsProtocol(context, start, server_name=name, failed=fail), host, port
    )
    try:
        return await made
    except BaseException:
        transport.abort()
        raise


class TlsProtocol(asyncio.Protocol):
    """Performs the TLS handshake, then passes plaintext to the protocol that ``make`` returns.

    It is a client if ``server_name`` is given to verify, and otherwise a server. ``failed`` is
    called with the error if the handshake does not complete.
    """

    def __init__(
        self,
        context: ssl.SSLContext,
        make: MakeProtocol,
        *,
        server_name: str | None = None,
        failed: Callable[[Exception], None] = lambda _: None,
    ) -> None:
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        is_server = server_name is None
        self._tls = context.wrap_bio(self._incoming, self._outgoing, is_server, server_name)
        self._make = make
        self._failed = failed
        self._raw = cast("asyncio.Transport", None)  # set by connection_made
        self._transport: TlsTransport | None = None  # set after the handshake

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._raw = cast("asyncio.Transport", transport)
        if not self._tls.server_side:
            self.do_handshake()

    def data_received(self, data: bytes) -> None:
        self._incoming.write(data)
        if self._transport is None:
            self.do_handshake()
        else:
            self._read(self._transport)

    def do_handshake(self) -> None:
        """Advance the handshake as far as the received data allows."""
        if self._raw.is_closing():
            return
        try:
            self._tls.do_handshake()
        except ssl.SSLWantReadError:
            self._raw.write(self._outgoing.read())
            return
        except ssl.SSLError as error:  # includes CertificateError
            self._raw.write(self._outgoing.read())  # Send the alert.
            self._raw.close()
            self._failed(error)
            return
        self._raw.write(self._outgoing.read())
        self._start_inner()

    def _start_inner(self) -> None:
        transport = self._transport = TlsTransport(
            self._raw, self._tls, self._outgoing, self._resume
        )
        self.handshake_done(transport)
        transport.set_protocol(self._make())
        transport.inner.connection_made(transport)
        if self._incoming.pending:
            self._read(transport)

    def handshake_done(self, transport: TlsTransport) -> None:
        """Run when the TLS handshake completes. Does nothing unless a subclass overrides it."""

    def _read(self, transport: TlsTransport) -> None:
        if transport.is_paused:
            return
        parts: list[bytes] = []
        at_eof = False
        try:
            while self._incoming.pending or self._tls.pending():
                part = self._tls.read(RECORD_BYTES)
                if not part:
                    at_eof = True
                    break
                parts.append(part)
        except ssl.SSLWantReadError:
            pass  # The record is incomplete.
        except ssl.SSLError:
            self._raw.write(self._outgoing.read())
            self._raw.close()
            return
        if self._outgoing.pending:  # responses to key updates
            self._raw.write(self._outgoing.read())
        if parts:
            transport.inner.data_received(parts[0] if len(parts) == 1 else b"".join(parts))
        if at_eof and not transport.inner.eof_received():
            transport.close()

    def _resume(self) -> None:
        transport = self._transport
        if transport is None or not transport.is_reading():
            return
        if self._incoming.pending or self._tls.pending():
            self._read(transport)
        if transport.is_reading():
            self._raw.resume_reading()

    def eof_received(self) -> bool | None:
        return None if self._transport is None else self._transport.inner.eof_received()

    def pause_writing(self) -> None:
        if self._transport is not None:
            self._transport.inner.pause_writing()

    def resume_writing(self) -> None:
        if self._transport is not None:
            self._transport.inner.resume_writing()

    def connection_lost(self, exc: Exception | None) -> None:
        transport = self._transport
        if transport is None:
            self._failed(exc or ConnectionResetError("the connection closed during the handshake"))
            return
        inner = transport.inner
        transport.detach()
        inner.connection_lost(exc)


# --- Handshake throttling -----------------------------------------------------------------

SHARE_S: Final = 0.03
EVERY_S: Final = 0.1
"""Handshakes may use ``SHARE_S`` of each such interval, plus the overrun of the last step."""


class Handshakes:
    """A limit on the time spent on TLS handshakes, so that they cannot cost a node its leadership.

    A handshake takes about a millisecond, and all clients reconnect at once after a network fault.
    Waiting steps run newest first. So some handshakes, such as a probe's, always complete, while
    the oldest clients are about to time out anyway.
    """

    def __init__(
        self, call_later: Callable[[float, Callable[[], None]], object], clock: Callable[[], float]
    ) -> None:
        self._call_later = call_later  # the event loop's
        self._clock = clock  # in seconds
        self._taken_s = 0.0  # time used in this interval
        self._is_counting = False  # The end of the interval is scheduled.
        self._waiting: dict[Callable[[], None], None] = {}

    def take(self, step: Callable[[], None]) -> bool:
        """Run a TLS handshake step and return True, or queue it and return False if throttled."""
        if self._taken_s >= SHARE_S:
            self._waiting[step] = None
            return False
        self._run(step)
        return True

    def forget(self, step: Callable[[], None]) -> None:
        """Remove a queued TLS handshake step whose connection has closed."""
        self._waiting.pop(step, None)

    def _run(self, step: Callable[[], None]) -> None:
        if not self._is_counting:
            self._is_counting = True
            self._call_later(EVERY_S, self._renew)
        started_s = self._clock()
        step()
        self._taken_s += self._clock() - started_s

    def _renew(self) -> None:
        self._is_counting = False
        self._taken_s = 0.0
        while self._waiting and self._taken_s < SHARE_S:
            self._run(self._waiting.popitem()[0])


# --- Accepting connections ----------------------------------------------------------------

HANDSHAKE: Final = 0x16
"""The first byte of a TLS connection (RFC 8446 §5.1). HTTP/1.1 and HTTP/2 never start with it."""
HANDSHAKE_TIMEOUT_S: Final = 30.0
"""The time a client has to send its first byte and complete the handshake."""
PENDING_MIN: Final = 32
"""Pending connections that are allowed even on a full server, so that they get a proper error."""


class Rules(NamedTuple):
    """A listener's TLS policy.

    ``context`` returns the current SSL context. ``plaintext_response`` is the response to plaintext
    connections, or None if they are served. ``counted`` is called with whether each connection uses
    TLS. With ``close_on_expiry``, client certificates authenticate, so a connection is closed when
    its certificate expires.
    """

    context: Callable[[], ssl.SSLContext]
    plaintext_response: bytes | None
    counted: Callable[[bool], None]
    close_on_expiry: bool = False


class Gate:
    """Accepts TLS and plaintext for one server. Use ``gate.before(make)`` instead of ``make()``."""

    def __init__(
        self,
        rules: Rules,
        handshakes: Handshakes,
        free: Callable[[], int] = lambda: 1 << 20,
        *,
        date: Callable[[], float] = time.time,
    ) -> None:
        self.date = date
        self.rules = rules
        self.handshakes = handshakes
        self._free = free  # returns how many more connections the server can accept
        self._pending: dict[asyncio.Transport, asyncio.TimerHandle] = {}

    def before(self, make: MakeProtocol) -> asyncio.Protocol:
        return DetectTls(self, make)

    def enter(self, transport: asyncio.Transport) -> None:
        if len(self._pending) >= max(PENDING_MIN, self._free()):
            transport.close()
            return
        later = asyncio.get_running_loop().call_later
        self._pending[transport] = later(HANDSHAKE_TIMEOUT_S, transport.abort)

    def leave(self, transport: asyncio.Transport) -> None:
        """Stop tracking a connection that has finished its TLS negotiation or has closed."""
        timer = self._pending.pop(transport, None)
        if timer is not None:
            timer.cancel()

    @property
    def is_negotiating(self) -> bool:
        """Whether an accepted connection has yet to reach the server."""
        return bool(self._pending)

    def close(self) -> None:
        """Abort the connections that are still negotiating TLS, because the server is stopping."""
        for transport in tuple(self._pending):
            transport.abort()


class DetectTls(asyncio.Protocol):
    """The protocol of a new connection until its first byte shows whether it uses TLS."""

    def __init__(self, gate: Gate, make: MakeProtocol) -> None:
        self._gate = gate
        self._make = make
        self._transport = cast("asyncio.Transport", None)  # set by connection_made

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self._gate.enter(self._transport)

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002 - asyncio's signature
        self._gate.leave(self._transport)

    def data_received(self, data: bytes) -> None:
        rules, transport = self._gate.rules, self._transport
        if transport.is_closing():
            return
        is_tls = data[0] == HANDSHAKE
        rules.counted(is_tls)
        if is_tls:
            self._hand_over(_ServerTlsProtocol(self._gate, self._make), data)
        elif rules.plaintext_response is None:
            self._gate.leave(transport)
            self._hand_over(cast("asyncio.Protocol", self._make()), data)
        else:
            transport.write(rules.plaintext_response)
            transport.close()

    def _hand_over(self, protocol: asyncio.Protocol, data: bytes) -> None:
        self._transport.set_protocol(protocol)
        protocol.connection_made(self._transport)
        protocol.data_received(data)


class _ServerTlsProtocol(TlsProtocol):
    """A server-side TLS connection whose handshake is throttled."""

    def __init__(self, gate: Gate, make: MakeProtocol) -> None:
        super().__init__(gate.rules.context(), make)
        self._gate = gate
        self._end: asyncio.TimerHandle | None = None

    def do_handshake(self) -> None:
        if not self._gate.handshakes.take(self._handshake_step):
            self._raw.pause_reading()

    def _handshake_step(self) -> None:
        if not self._raw.is_closing():
            self._raw.resume_reading()
            super().do_handshake()

    def handshake_done(self, transport: TlsTransport) -> None:
        self._gate.leave(self._raw)
        certificate = certificate_of(transport)
        if certificate is not None and self._gate.rules.close_on_expiry:
            left_s = max(0.0, certificate.expires_s - self._gate.date())
            self._end = asyncio.get_running_loop().call_later(left_s, transport.close)

    def connection_lost(self, exc: Exception | None) -> None:
        if self._end is not None:
            self._end.cancel()
        self._gate.handshakes.forget(self._handshake_step)
        self._gate.leave(self._raw)
        super().connection_lost(exc)
