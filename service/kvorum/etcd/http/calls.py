"""Calls whose requests came as JSON, and whose answers leave as JSON."""

import asyncio
from collections.abc import Awaitable, Callable, Iterator

from kvorum.etcd.http.exchange import Scope
from kvorum.http2.calls import CallFailed, Status
from kvorum.tls.peer_certificate import certificate_in

_CONVERSION_FACTOR = 2
"""A response counts twice while it is converted, because it is also held as JSON text."""


class JsonCall:
    """What calls of both kinds have; the server tells nobody when such a client leaves."""

    def __init__(self, path: str, scope: Scope) -> None:
        """``scope`` is that of the HTTP request."""
        self.path = path
        self.scope = scope
        self.metadata = {
            name.decode("latin-1"): value.decode("latin-1") for name, value in scope["headers"]
        }
        client = scope.get("client")
        self.peer = f"{client[0]}:{client[1]}" if client else "unknown"
        self.is_secret = scope.get("scheme") == "https"
        self.certificate = certificate_in(scope)

    def on_end(self, ended: Callable[[], None]) -> None:
        """A short call is answered in any case, and a long one is cancelled."""


class GatewayMemory:
    """One response budget for all gateway calls, since each of them has its own connection.

    ``waiting_bytes`` covers the conversion to JSON. The HTTP server bounds what waits after that.
    """

    def __init__(self) -> None:
        self.building_bytes = 0
        self.waiting_bytes = 0
        self.can_stall = False


class JsonUnaryCall(JsonCall):
    """``result`` is done with the answer, or fails as the call does."""

    def __init__(self, path: str, scope: Scope, memory: GatewayMemory) -> None:
        super().__init__(path, scope)
        self.memory = memory
        self._held_bytes = 0
        self.result: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()

    def answer(self, message: bytes) -> None:
        if not self.result.done():
            self.result.set_result(message)
            self._held_bytes = len(message) * _CONVERSION_FACTOR
            self.memory.waiting_bytes += self._held_bytes

    def release(self) -> None:
        """Stop counting the response, once it has been converted or abandoned."""
        self.memory.waiting_bytes -= self._held_bytes
        self._held_bytes = 0

    def fail(self, status: Status, text: str) -> None:
        if not self.result.done():
            self.result.set_exception(CallFailed(status, text))


class JsonStreamCall(JsonCall):
    """``requests`` are all that the client sends."""

    def __init__(
        self,
        path: str,
        scope: Scope,
        *,
        requests: Iterator[bytes],
        send: Callable[[bytes], Awaitable[None]],
    ) -> None:
        super().__init__(path, scope)
        self._requests = requests
        self._send = send

    async def receive(self) -> bytes | None:
        await asyncio.sleep(0)  # they are all here: others have their turns in between
        return next(self._requests, None)

    async def send(self, message: bytes) -> None:
        await self._send(message)
