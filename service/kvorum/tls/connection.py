"""TLS between a connection and the protocol that speaks on it."""

import asyncio
import ssl
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any, Final, NamedTuple, TypeVar, cast

from kvorum.tls.peer_certificate import EXTRA, PeerCertificate, certificate_of, verified

# --- connection

RECORD_BYTES: Final = 16 << 10
"""As long as a record may be (RFC 8446 §5.1)."""

Data = bytes | bytearray | memoryview
MakeProtocol = Callable[[], asyncio.BaseProtocol]
_NOBODY: Final = asyncio.Protocol()


def _do_nothing() -> None:
    """Where there is no connection."""


class TlsTransport(asyncio.Transport):
    """What the protocol inside writes to. Nothing waits here, so ``raw`` knows all limits."""

    def __init__(self, raw: asyncio.Transport, tls: ssl.SSLObject, outgoing: ssl.MemoryBIO) -> None:
        super().__init__()
        self.raw = raw
        self.inner = cast("asyncio.Protocol", None)  # until it is there
        self.is_paused = False
        self.read_on: Callable[[], None] = _do_nothing
        self._tls = tls
        self._outgoing = outgoing
        self._certificate: PeerCertificate | None = verified(tls)

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        match name:
            case "ssl_object":
                return self._tls
            case "sslcontext":
                return self._tls.context
            case _ if name == EXTRA:
                return self._certificate
            case _:
                return self.raw.get_extra_info(name, default)

    def set_protocol(self, protocol: asyncio.BaseProtocol) -> None:
        self.inner = cast("asyncio.Protocol", protocol)

    def get_protocol(self) -> asyncio.BaseProtocol:
        return self.inner

    def write(self, data: Data) -> None:
        if not data or self.raw.is_closing():
            return
        try:
            sent = self._tls.write(data)
            if sent < len(data):
                rest = memoryview(data)
                while sent < len(data):
                    sent += self._tls.write(rest[sent : sent + RECORD_BYTES])
        except ssl.SSLError:  # the other side broke the protocol, and was told so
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
        """What has been decrypted, or can be, comes before anything new."""
        if self.is_paused:
            self.is_paused = False
            asyncio.get_running_loop().call_soon(self.read_on)

    def is_reading(self) -> bool:
        return not self.is_paused and not self.raw.is_closing()

    def is_closing(self) -> bool:
        return self.raw.is_closing()

    def close(self) -> None:
        """Say so; the other side need not answer (RFC 8446 §6.1)."""
        if self.raw.is_closing():
            return
        with suppress(ssl.SSLError):  # it has not said goodbye yet, or never will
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


Inner = TypeVar("Inner", bound=asyncio.BaseProtocol)


async def dial(
    make: Callable[[], Inner], host: str, port: int, *, context: ssl.SSLContext, name: str
) -> Inner:
    """A client's protocol, once hands are shaken. ``name`` is what the certificate must be for.

    Raises OSError; SSLError is one.
    """
    name = name.removesuffix(".")  # which says that it is whole; in certificates there is none
    loop = asyncio.get_running_loop()
    made: asyncio.Future[Inner] = loop.create_future()

    def begin() -> Inner:
        protocol = make()
        made.set_result(protocol)
        return protocol

    def fail(error: Exception) -> None:
        if not made.done():
            made.set_exception(error)

    transport, _ = await loop.create_connection(
        lambda: TlsProtocol(context, begin, server_name=name, failed=fail), host, port
    )
    try:
        return await made
    except BaseException:
        transport.abort()
        raise


class TlsProtocol(asyncio.Protocol):
    """Shakes hands; then the protocol that ``make`` returns gets and writes plain text.

    ``failed`` is called with the reason if there is no connection in the end.
    """

    def __init__(
        self,
        context: ssl.SSLContext,
        make: MakeProtocol,
        *,
        server_name: str | None = None,
        failed: Callable[[Exception], None] = lambda _: None,
    ) -> None:
        """With the ``server_name`` that its certificate must have, this side is the client."""
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(
            self._incoming,
            self._outgoing,
            server_side=server_name is None,
            server_hostname=server_name,
        )
        self._make = make
        self._failed = failed
        self._raw = cast("asyncio.Transport", None)  # until there is one
        self._transport: TlsTransport | None = None  # once hands are shaken

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._raw = cast("asyncio.Transport", transport)
        if not self._tls.server_side:
            self.shake_hands()

    def data_received(self, data: bytes) -> None:
        self._incoming.write(data)
        if self._transport is None:
            self.shake_hands()
        else:
            self._read(self._transport)

    def shake_hands(self) -> None:
        """As far as what came allows."""
        if self._raw.is_closing():
            return
        try:
            self._tls.do_handshake()
        except ssl.SSLWantReadError:
            self._raw.write(self._outgoing.read())
            return
        except ssl.SSLError as error:  # CertificateError is one
            self._raw.write(self._outgoing.read())  # it tells the other side why
            self._raw.close()
            self._failed(error)
            return
        self._raw.write(self._outgoing.read())
        self._begin()

    def _begin(self) -> None:
        transport = self._transport = TlsTransport(self._raw, self._tls, self._outgoing)
        transport.read_on = self._read_on
        self.handshake_done(transport)
        transport.set_protocol(self._make())
        transport.inner.connection_made(transport)
        if self._incoming.pending:
            self._read(transport)

    def handshake_done(self, transport: TlsTransport) -> None:
        """For those who count."""

    def _read(self, transport: TlsTransport) -> None:
        if transport.is_paused:
            return
        parts: list[bytes] = []
        is_over = False
        try:
            while self._incoming.pending or self._tls.pending():
                part = self._tls.read(RECORD_BYTES)
                if not part:
                    is_over = True
                    break
                parts.append(part)
        except ssl.SSLWantReadError:
            pass  # the rest of a record will come
        except ssl.SSLError:
            self._raw.write(self._outgoing.read())
            self._raw.close()
            return
        if self._outgoing.pending:  # answers to new keys
            self._raw.write(self._outgoing.read())
        if parts:
            transport.inner.data_received(parts[0] if len(parts) == 1 else b"".join(parts))
        if is_over and not transport.inner.eof_received():
            transport.close()

    def _read_on(self) -> None:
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
            self._failed(exc or ConnectionResetError("the connection ended in the handshake"))
            return
        inner = transport.inner
        transport.read_on = _do_nothing  # else all of them would refer to each other for ever
        transport.set_protocol(_NOBODY)
        inner.connection_lost(exc)


# --- handshakes:
# How much of the event loop handshakes get: a node must not lose its leadership to them.
#
# Each costs about a millisecond, and after a fault of the network all clients come at once.

SHARE_S: Final = 0.03
EVERY_S: Final = 0.1
"""Handshakes take at most ``SHARE_S`` of each such time, but for what the last one takes longer."""


class Handshakes:
    """Steps of handshakes; those that have to wait are taken newest first.

    So there are always some that end, however many wait: the oldest clients are about to give up,
    and a probe comes through.
    """

    def __init__(
        self,
        call_later: Callable[[float, Callable[[], None]], object],
        clock: Callable[[], float],
    ) -> None:
        """``call_later`` of an event loop; ``clock``, in seconds, need not be the loop's."""
        self._call_later = call_later
        self._clock = clock
        self._taken_s = 0.0  # since the last renewal
        self._is_counting = False  # a renewal will come
        self._waiting: dict[Callable[[], None], None] = {}

    def take(self, step: Callable[[], None]) -> bool:
        """False if ``step`` has to wait; it will be called."""
        if self._taken_s >= SHARE_S:
            self._waiting[step] = None
            return False
        self._run(step)
        return True

    def forget(self, step: Callable[[], None]) -> None:
        """Nobody waits for it any longer."""
        self._waiting.pop(step, None)

    def _run(self, step: Callable[[], None]) -> None:
        if not self._is_counting:
            self._is_counting = True
            self._call_later(EVERY_S, self._renew)
        began_s = self._clock()
        step()
        self._taken_s += self._clock() - began_s

    def _renew(self) -> None:
        self._is_counting = False
        self._taken_s = 0.0
        while self._waiting and self._taken_s < SHARE_S:
            self._run(self._waiting.popitem()[0])


# --- gate:
# What a connection meets first where a server speaks TLS: its first byte decides the way.

HANDSHAKE: Final = 0x16
"""How TLS begins (RFC 8446 §5.1); neither HTTP/1.1 nor HTTP/2 does."""
PATIENCE_S: Final = 30.0
"""Within which a client has to say something, and to shake hands."""
UNDECIDED_MIN: Final = 32
"""So many may always be about to: they are told more kindly that a server is full."""


class Rules(NamedTuple):
    """What holds for each connection.

    ``refusal`` is what plain text is answered, None if it is served. ``context`` gives that of the
    certificate in force, ``counted`` is told whether a connection speaks TLS. ``are_users``: a
    client's certificate is its right to be here, so the connection ends when that does.
    """

    context: Callable[[], ssl.SSLContext]
    refusal: bytes | None
    counted: Callable[[bool], None]
    are_users: bool = False


class Gate:
    """Before the protocols of one server: ``gate.before(make)`` in place of ``make()``."""

    def __init__(
        self,
        rules: Rules,
        handshakes: Handshakes,
        free: Callable[[], int] = lambda: 1 << 20,
        *,
        date: Callable[[], float] = time.time,
    ) -> None:
        """``free``: how many connections the server can still take."""
        self.date = date
        self.rules = rules
        self.handshakes = handshakes
        self._free = free
        self._undecided: dict[asyncio.Transport, asyncio.TimerHandle] = {}

    def before(self, make: MakeProtocol) -> asyncio.Protocol:
        return Visitor(self, make)

    def enter(self, transport: asyncio.Transport) -> None:
        if len(self._undecided) >= max(UNDECIDED_MIN, self._free()):
            transport.close()
            return
        later = asyncio.get_running_loop().call_later
        self._undecided[transport] = later(PATIENCE_S, transport.abort)

    def leave(self, transport: asyncio.Transport) -> None:
        """It is served, or gone."""
        timer = self._undecided.pop(transport, None)
        if timer is not None:
            timer.cancel()

    def close(self) -> None:
        """Nobody would serve them any more."""
        for transport in tuple(self._undecided):
            transport.abort()


class Visitor(asyncio.Protocol):
    """Nobody knows yet what it speaks."""

    def __init__(self, gate: Gate, make: MakeProtocol) -> None:
        self._gate = gate
        self._make = make
        self._transport = cast("asyncio.Transport", None)  # until there is one

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self._gate.enter(self._transport)

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002 - asyncio's
        self._gate.leave(self._transport)

    def data_received(self, data: bytes) -> None:
        rules, transport = self._gate.rules, self._transport
        if transport.is_closing():
            return
        is_tls = data[0] == HANDSHAKE
        rules.counted(is_tls)
        if is_tls:
            self._hand_over(_Arrival(self._gate, self._make), data)
        elif rules.refusal is None:
            self._gate.leave(transport)
            self._hand_over(cast("asyncio.Protocol", self._make()), data)
        else:
            transport.write(rules.refusal)
            transport.close()

    def _hand_over(self, protocol: asyncio.Protocol, data: bytes) -> None:
        self._transport.set_protocol(protocol)
        protocol.connection_made(self._transport)
        protocol.data_received(data)


class _Arrival(TlsProtocol):
    """A client that shakes hands when it is its turn."""

    def __init__(self, gate: Gate, make: MakeProtocol) -> None:
        super().__init__(gate.rules.context(), make)
        self._gate = gate
        self._end: asyncio.TimerHandle | None = None

    def shake_hands(self) -> None:
        if not self._gate.handshakes.take(self._take_turn):
            self._raw.pause_reading()

    def _take_turn(self) -> None:
        if not self._raw.is_closing():
            self._raw.resume_reading()
            super().shake_hands()

    def handshake_done(self, transport: TlsTransport) -> None:
        self._gate.leave(self._raw)
        certificate = certificate_of(transport)
        if certificate is not None and self._gate.rules.are_users:
            left_s = max(0.0, certificate.ends_s - self._gate.date())
            self._end = asyncio.get_running_loop().call_later(left_s, transport.close)

    def connection_lost(self, exc: Exception | None) -> None:
        if self._end is not None:
            self._end.cancel()
        self._gate.handshakes.forget(self._take_turn)
        self._gate.leave(self._raw)
        super().connection_lost(exc)
