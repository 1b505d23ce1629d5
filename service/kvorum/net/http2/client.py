"""A gRPC client on asyncio that uses a single connection.

Example::

    async with connect("127.0.0.1", 2379) as client:
        response = await client.unary("/package.Service/Method", request)
        call = client.stream("/package.Service/Stream")
        await call.send(request)
        response = await call.receive()
"""

import asyncio
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

from kvorum.net.http2.calls import CallFailed, KeepaliveConfig, Limits, Metadata, Status
from kvorum.net.http2.client_calls import ClientCall, ClientConnection
from kvorum.net.http2.connection import ConnectionProtocol

_LIMITS: Final = Limits(message_bytes_max=1 << 30, held_bytes_max=1 << 30)
"""Responses can be large. A caller that wants smaller ones must ask the server for less."""


@asynccontextmanager
async def connect(
    host: str, port: int, *, tls: ssl.SSLContext | None = None
) -> AsyncIterator[Client]:
    """Open a connection, and close it on exit, which ends any remaining calls.

    Raises ``OSError`` if the server cannot be reached.
    """
    if tls is not None:
        tls.set_alpn_protocols(["h2"])
    scheme = "http" if tls is None else "https"
    _, client = await asyncio.get_running_loop().create_connection(
        lambda: Client(scheme, f"{host}:{port}", _LIMITS), host, port, ssl=tls
    )
    try:
        yield client
    finally:
        await client.close()


class Client(ConnectionProtocol[ClientConnection]):
    """A gRPC connection. It does not reconnect: once it is lost, calls fail with UNAVAILABLE."""

    connection: ClientConnection

    def __init__(
        self, scheme: str, authority: str, limits: Limits, keepalive: KeepaliveConfig | None = None
    ) -> None:
        super().__init__(keepalive)
        self._origin = scheme, authority
        self._limits = limits
        self._is_lost = asyncio.Event()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        outgoing, (scheme, authority) = self.outgoing, self._origin
        self.connection = ClientConnection(
            outgoing, limits=self._limits, clock=self.loop.time, scheme=scheme, authority=authority
        )
        self.keep_alive()

    def connection_lost(self, exc: Exception | None) -> None:
        self.connection.accepts_calls = False
        super().connection_lost(exc)
        self._is_lost.set()

    async def unary(
        self, path: str, message: bytes, *, metadata: Metadata = (), timeout_s: float | None = None
    ) -> bytes:
        """Make a unary call and return the response.

        Raises ``CallFailed`` with the server's status, DEADLINE_EXCEEDED or UNAVAILABLE.
        """
        call = self.stream(path, metadata=metadata, timeout_s=timeout_s)
        try:
            await call.send(message, last=True)
            response = await call.receive()
            if response is None or await call.receive() is not None:
                raise CallFailed(Status.INTERNAL, "expected exactly one response message")
            return response
        finally:
            call.cancel()

    def stream(
        self, path: str, *, metadata: Metadata = (), timeout_s: float | None = None
    ) -> ClientCall:
        """Start a streaming call. The caller must cancel it if it stops before the call ends.

        Raises ``CallFailed`` if the server accepts no more calls on this connection.
        """
        call = self.connection.begin(path, metadata, timeout_s)
        if timeout_s is not None:
            text = f"timed out after {timeout_s} s"
            expire = call.cancel
            call.timer = self.loop.call_later(timeout_s, expire, Status.DEADLINE_EXCEEDED, text)
        return call

    async def close(self) -> None:
        """Close the connection. Calls in progress fail."""
        self.transport.close()
        await self._is_lost.wait()
