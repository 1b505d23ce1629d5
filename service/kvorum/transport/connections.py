"""What carries the bytes between nodes: the only place that makes a connection, on either side."""

import asyncio
import socket
from asyncio import BaseProtocol
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple, TypeVar, cast

from kvorum.tls.certificates import Certificates
from kvorum.tls.connection import Gate, dial

SCHEME: Final = "http"
_BACKLOG: Final = 2048
"""All clients of a node that died come at once."""

Protocol = TypeVar("Protocol", bound=BaseProtocol)


class PeerTls(NamedTuple):
    """``gate`` is for those who call. Unless it ``is_required``, plain text is spoken, too."""

    certificates: Certificates
    gate: Gate
    is_required: bool


class Wire:
    """Plain text, or TLS with certificates on both sides."""

    def __init__(self, tls: PeerTls | None = None) -> None:
        self._tls = tls

    @property
    def has_choice(self) -> bool:
        """Whether a node that cannot be reached one way may be reached another."""
        return self._tls is not None and not self._tls.is_required

    async def connect(
        self, make: Callable[[], Protocol], host: str, port: int, *, name: str, plain: bool = False
    ) -> Protocol:
        """To the node that is called ``name``, at ``host``, an IP address. Raises OSError.

        ``plain``: without TLS, if there is a choice.
        """
        if self._tls is not None and not (plain and self.has_choice):
            context = self._tls.certificates.client_context
            return await dial(make, host, port, context=context, name=name)
        _, protocol = await asyncio.get_running_loop().create_connection(make, host, port)
        return protocol

    async def listen(
        self, make: Callable[[], BaseProtocol], sockets: Sequence[socket.socket]
    ) -> list[asyncio.Server]:
        """Take connections of nodes and clients."""
        loop = asyncio.get_running_loop()
        if self._tls is not None:
            gate, served = self._tls.gate, make
            make = cast("Callable[[], BaseProtocol]", lambda: gate.before(served))
        return [await loop.create_server(make, sock=bound, backlog=_BACKLOG) for bound in sockets]

    def close(self) -> None:
        """Those who have said nothing yet are not waited for."""
        if self._tls is not None:
            self._tls.gate.close()
