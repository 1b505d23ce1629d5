"""Connections between nodes: listening, dialling, and TLS.

DNS caches keep returning the old address of a peer that has moved, on Kubernetes usually for 30 s.
Nodes therefore exchange *hints*:

- A caller states its own IP address in the handshake. If the caller is accepted and the connection
  comes from that address, so that no proxy or NAT is in between, the receiver dials it there.
- The reply to an accepted caller lists the receiver's hints for the other members. One current DNS
  record is thus enough to connect the whole cluster.

A hint only replaces the lookup: the certificate is still verified against the peer's name, and the
handshake is the same. A hint that fails is dropped, and the next attempt uses DNS.

The exception is a hint that worked until the peer went away. It is retried for a while, because a
lookup at that moment would put the old address into a cache that other nodes share. A peer that
returns at a new address calls this node, which ends the wait.

Hints cannot help if every record is stale. For that case a peer can have an *alias*: a second name
with a fixed IP address, such as that of a Kubernetes Service for one pod. The alias is tried first.
If it does not resolve, or keeps failing, the peer's own name is used too.

The membership can name another address for a member that has moved. If that address fails although
the member calls this node, it is dialled where it says that it listens. A mistyped address thus
does not cut a running member off.
"""

import asyncio
import socket
import ssl
import time
from asyncio import BaseProtocol, Future
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from threading import Thread
from typing import Final, NamedTuple, cast

from kvorum.net.listen import listen
from kvorum.net.tls.certificates import Certificates
from kvorum.net.tls.connection import Gate, dial
from kvorum.transport.hello import Hello
from kvorum.util.addresses import is_ip_address, is_wildcard, join_address, split_address

SCHEME: Final = "http"


class PeerTls(NamedTuple):
    """The TLS configuration for peers. Plaintext is allowed too, unless ``is_required``.

    ``gate`` performs the TLS handshake on incoming connections.
    """

    certificates: Certificates
    gate: Gate
    is_required: bool


class PeerConnector:
    """The factory for all connections between nodes, in plaintext or with mutual TLS."""

    def __init__(self, tls: PeerTls | None = None) -> None:
        self._tls = tls

    @property
    def allows_plaintext(self) -> bool:
        """Whether TLS is configured but optional, so that a dial can fall back to plaintext."""
        return self._tls is not None and not self._tls.is_required

    async def connect[ProtocolT: BaseProtocol](
        self, make: Callable[[], ProtocolT], host: str, port: int, *, name: str, plain: bool = False
    ) -> ProtocolT:
        """Connect to the IP address ``host``, and verify its certificate against ``name``.

        ``plain`` skips TLS if it is optional. Raises OSError.
        """
        if self._tls is not None and not (plain and self.allows_plaintext):
            context = self._tls.certificates.client_context
            return await dial(make, host, port, context=context, name=name)
        _, protocol = await asyncio.get_running_loop().create_connection(make, host, port)
        return protocol

    async def listen(
        self, make: Callable[[], BaseProtocol], sockets: Sequence[socket.socket]
    ) -> list[asyncio.Server]:
        """Accept connections from peers and clients on the bound ``sockets``."""
        if self._tls is not None:
            gate, served = self._tls.gate, make
            make = cast("Callable[[], BaseProtocol]", lambda: gate.before(served))
        return [await listen(make, bound) for bound in sockets]

    def close(self) -> None:
        """Close incoming connections that have not completed a TLS handshake or sent data yet."""
        if self._tls is not None:
            self._tls.gate.close()


# --- Dialling -------------------------------------------------------------------------------------

ALIAS_ONLY_S = 3.0
"""How long a failing alias is retried before attempts alternate with the peer's own name."""


class Dialler:
    """The choice of address, and of TLS or plaintext, for each attempt to reach one peer.

    At most one DNS lookup is in flight, however long the name servers take. ``alias`` is a DNS name
    to try first, in which {} stands for the first label of the peer's name.
    """

    def __init__(
        self,
        address: str,
        connector: PeerConnector,
        *,
        alias: str = "",
        lookup_delay_s: float = 0.0,
    ) -> None:
        self._address = address
        self._host, self._port = split_address(address)
        self._name = self._host  # which the peer's certificate must have, even after a move
        label = self._host.partition(".")[0]
        self._alias = "" if is_ip_address(self._host) else alias.replace("{}", label)
        self._uses_alias = bool(self._alias)
        self._alias_fails_since_s: float | None = None
        self._connector = connector
        self._is_plain = False  # the next attempt skips optional TLS
        self._was_unreachable = False  # nothing responded to the last attempt
        self._found: Future[list[str]] | None = None
        self._lookup_delay_s = lookup_delay_s
        self._hint = ""
        self._hint_expires_s: float | None = None  # set while the peer is absent from the hint
        self._attempt: asyncio.Timeout | None = None
        self._dialled = ""  # IP address of the current or last attempt
        self._reached = ""  # IP address at which the peer last responded
        self.is_hinted = False
        """Whether the current or last attempt used a hint instead of DNS."""
        self.certificate_error = ""
        """Why the peer's certificate failed verification in the last TLS attempt, or ""."""

    @property
    def hint(self) -> str:
        """The peer's IP address, or "" if it is unknown or has stopped responding."""
        return self._hint if self._hint_expires_s is None else ""

    def move_to(self, address: str) -> None:
        """Dial ``address`` from now on. If it is new, forget how the old one was reached."""
        if address != self._address:
            self._address, (self._host, self._port) = address, split_address(address)
            self._alias, self._hint, self._found = "", "", None

    def set_hint(self, host: str) -> None:
        """Dial the peer at IP address ``host`` from now on, or use DNS if it is not an IP address.

        An attempt at another address is aborted: a stale address usually takes the whole timeout.
        """
        self._hint, self._hint_expires_s = host if is_ip_address(host) else "", None
        attempt = self._attempt
        if attempt is not None and not attempt.expired() and self._hint not in ("", self._dialled):
            attempt.reschedule(0)

    async def dial[ProtocolT: BaseProtocol](
        self, make: Callable[[], ProtocolT], *, within_s: float
    ) -> ProtocolT:
        """Connect to the peer's known IP address, or else to those from DNS. Raises OSError."""
        if not self._is_plain:
            self.certificate_error = ""
        self._was_unreachable = False
        self.is_hinted, self._dialled = bool(self._hint), ""
        try:
            async with asyncio.timeout(within_s) as self._attempt:
                return await self._dial(make, within_s)
        except OSError as error:
            self._was_unreachable = _is_unreachable(error)
            raise
        finally:
            self._attempt = None

    async def _dial[ProtocolT: BaseProtocol](
        self, make: Callable[[], ProtocolT], within_s: float
    ) -> ProtocolT:
        hosts = [self._hint] if self._hint else await self._resolve_name()
        failure: OSError = ConnectionRefusedError(f"{self._host} has no address")
        for host in hosts:
            self._dialled = host
            try:
                async with asyncio.timeout(within_s / len(hosts)):
                    return await self._connector.connect(
                        make, host, self._port, name=self._name, plain=self._is_plain
                    )
            except OSError as error:
                if _is_unreachable(failure) or not _is_unreachable(error):
                    failure = error
        if isinstance(failure, ssl.SSLCertVerificationError):
            self.certificate_error = failure.verify_message
        raise failure

    def learn(self, *, has_responded: bool) -> None:
        """Record whether the peer responded, and choose the address and TLS mode to dial next.

        If TLS is optional, failed attempts alternate between TLS and plaintext. A peer that is
        unreachable is always retried with TLS.
        """
        is_settled = has_responded or self._was_unreachable or self._is_plain
        self._is_plain = not is_settled and self._connector.allows_plaintext
        if has_responded:
            self._reached, self._hint_expires_s = self._dialled, None
            self._alias_fails_since_s = None
        elif self._is_plain:
            return  # The same address is tried again, without TLS.
        elif not self.is_hinted:
            self.try_other_name()
        elif self._hint == self._dialled:
            self._hint_failed()

    def try_other_name(self) -> None:
        """After a failed dial, choose whether to resolve the peer's DNS alias or its name next."""
        now_s = time.monotonic()
        if self._alias_fails_since_s is None:
            self._alias_fails_since_s = now_s
        is_early = now_s - self._alias_fails_since_s < ALIAS_ONLY_S
        self._uses_alias = bool(self._alias) and (is_early or not self._uses_alias)

    def _hint_failed(self) -> None:
        now_s = time.monotonic()
        if self._hint_expires_s is None:
            self._hint_expires_s = now_s + self._lookup_delay_s
        went_away = self._was_unreachable and self._hint == self._reached
        if not went_away or now_s >= self._hint_expires_s:
            self.set_hint("")

    async def _resolve_name(self) -> list[str]:
        if self._found is None:
            alias = self._alias if self._uses_alias else ""
            self._found = _resolve_name(self._host, self._port, alias)
        found = self._found
        try:
            await asyncio.wait((found,))  # the lookup continues if this wait is cancelled
        finally:
            if found.done():
                self._found = None
        return found.result()


def direct_host(local_host: str, self_address: str, listen_address: str) -> str:
    """Return the IP address ``local_host`` if peers can dial it to skip DNS, otherwise "".

    They can if they know this node by a name, and it listens on ``local_host`` at the advertised
    port.
    """
    name, port = split_address(self_address)
    listen_host, listen_port = split_address(listen_address)
    listens = listen_port == port and (is_wildcard(listen_host) or listen_host == local_host)
    return local_host if listens and not is_ip_address(name) else ""


def listens_at(local_host: str, listen_address: str) -> str:
    """Return where this node accepts peers on the IP address ``local_host``, or "" if nowhere."""
    host, port = split_address(listen_address)
    listens = local_host and (is_wildcard(host) or host == local_host)
    return join_address(local_host, port) if listens else ""


def fallback_address(hello: Hello, source_host: str) -> str:
    """Return where to dial an accepted caller if the address that it has moved to fails.

    That is where it listens, unless a proxy or NAT is in between, and otherwise its SELF_ADDRESS.
    """
    with suppress(ValueError):  # It is empty, or not an address.
        if split_address(hello.listens_at)[0] == source_host:
            return hello.listens_at
    return hello.sender_address


def _is_unreachable(error: OSError) -> bool:
    """Return whether a connection error means that the peer did not respond at all.

    An aborted TLS handshake counts as a response: a node without TLS does that.
    """
    was_there = isinstance(error, ssl.SSLError | ConnectionError)
    return not was_there or isinstance(error, ConnectionRefusedError)


def _resolve_name(host: str, port: int, alias: str) -> Future[list[str]]:
    """Resolve ``alias``, or else ``host``, in a daemon thread that cannot delay shutdown."""
    loop = asyncio.get_running_loop()
    found: Future[list[str]] = loop.create_future()
    found.add_done_callback(Future.exception)  # avoids "exception was never retrieved"

    def resolve() -> list[str]:
        if alias:
            with suppress(socket.gaierror):  # not every peer has one
                return _addresses(alias, port)
        return _addresses(host, port)

    def look_up() -> None:
        try:
            response = partial(found.set_result, resolve())
        except OSError as error:
            response = partial(found.set_exception, error)
        with suppress(RuntimeError):  # the event loop has ended
            loop.call_soon_threadsafe(response)

    Thread(target=look_up, name=f"lookup of {host}", daemon=True).start()
    return found


def _addresses(host: str, port: int) -> list[str]:
    found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    numbers = socket.NI_NUMERICHOST | socket.NI_NUMERICSERV
    return [socket.getnameinfo(where, numbers)[0] for *_, where in found]
