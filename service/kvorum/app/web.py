"""The HTTP server: uvicorn, running in the node's event loop on sockets that the node has bound."""

import asyncio
import resource
import socket
from collections.abc import Callable, Generator
from contextlib import contextmanager, suppress
from functools import partial

from uvicorn.config import Config
from uvicorn.server import Server

from kvorum.app.http_limits import ConnectionLimiter
from kvorum.app.http_protocol import HttpProtocol
from kvorum.net.asgi import ASGIApp
from kvorum.net.listen import listen
from kvorum.net.tls.connection import Gate
from kvorum.rest.fastpath import FastPath
from kvorum.telemetry.metrics.requests import ClientSample

_CONNECTIONS_MAX = 1 << 20
_DESCRIPTORS_RESERVED = 128
"""Kept for the log, the peers and everything else that must work when clients are many."""
_GRACE_S = 1
_HANDSHAKES_S = _GRACE_S / 2
_FLUSH_S = 1
_POLL_S = 0.005
_DATE_S = 1
_IDLE_S = 620
"""Longer than load balancers keep idle connections (600 s on Google Cloud), so that the node never
closes one while a request is on its way."""

type MakeGate = Callable[[Callable[[], int]], Gate | None]
"""Builds a port's TLS acceptor, or None without TLS, given a function that counts free slots."""


class WebServer(Server):
    """A uvicorn server that leaves signal handling to the node.

    Run it with :meth:`serve`, and set ``should_exit`` to stop it gracefully.
    """

    def __init__(
        self,
        app: ASGIApp,
        *,
        connections_max: int,
        fast_path: FastPath | None = None,
        is_draining: Callable[[], bool] = lambda: False,
        requires_certificate: bool = False,
        protocol: type[HttpProtocol] = HttpProtocol,
        websocket: type[asyncio.Protocol] | None = None,
        websocket_bytes_max: int = 0,
        port: str = "rest",
        make_gate: MakeGate = lambda _free: None,
        check_memory: Callable[[int], None] = lambda _size: None,
    ) -> None:
        """Create the HTTP server for ``app``. Clients above ``connections_max`` get 503.

        ``websocket`` is the protocol for WebSockets, whose messages ``websocket_bytes_max`` limits.
        ``make_gate`` enables TLS, and ``check_memory`` is described in ``UnreadResponses``.
        The other arguments are passed to the :class:`HttpProtocol` of each connection.
        """
        self._exit = asyncio.Event()
        self.limiter = ConnectionLimiter(connections_max, port, check_memory)
        self._gate = make_gate(self.free)
        self._make = partial(
            protocol,
            fast_path=fast_path,
            is_draining=is_draining,
            limiter=self.limiter,
            requires_certificate=requires_certificate,
        )
        config = Config(
            app,
            loop="none",
            http=protocol,
            ws=websocket or "none",
            ws_max_size=websocket_bytes_max,
            ws_per_message_deflate=False,
            ws_ping_interval=None,  # A client that is not reading would not respond.
            lifespan="off",
            interface="asgi3",
            log_config=None,
            access_log=False,
            proxy_headers=False,
            server_header=False,
            timeout_graceful_shutdown=2 * _GRACE_S,  # Not reached; see shutdown().
            timeout_keep_alive=_IDLE_S,
        )
        super().__init__(config)

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        """Listen on the bound ``sockets`` in the same way as every other port does."""
        servers = [await listen(self._accept, bound) for bound in sockets or ()]
        await super().startup(sockets=[])
        self.servers = servers

    def _accept(self) -> asyncio.Protocol:
        """Create the protocol for a new connection."""
        return self.protocol() if self._gate is None else self._gate.before(self.protocol)

    @property
    def should_exit(self) -> bool:
        return self._exit.is_set()

    @should_exit.setter
    def should_exit(self, value: bool) -> None:
        if value:
            self._exit.set()
        else:
            self._exit.clear()

    async def main_loop(self) -> None:
        """Update the Date header until shutdown. uvicorn's own loop wakes ten times a second."""
        while not await self.on_tick(0):
            with suppress(TimeoutError):
                async with asyncio.timeout(_DATE_S):
                    await self._exit.wait()

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        """Stop accepting, and abort the connections that are still busy after a grace period."""
        for listener in self.servers:
            listener.close()
        self.shed_clients()
        timer = asyncio.get_running_loop().call_later(_GRACE_S, self._abort_all)
        try:
            await self._finish_handshakes()
            await super().shutdown(sockets)
        finally:
            timer.cancel()

    async def _finish_handshakes(self) -> None:
        """Give the connections that were just accepted a moment to negotiate TLS."""
        if self._gate is None:
            return
        with suppress(TimeoutError):
            async with asyncio.timeout(_HANDSHAKES_S):
                await asyncio.sleep(_POLL_S)  # The last accepted ones have yet to reach the gate.
                while self._gate.is_negotiating:  # noqa: ASYNC110 - only polled during a shutdown
                    await asyncio.sleep(_POLL_S)
        self._gate.close()

    def _abort_all(self) -> None:
        """Abort all connections, which cancels their requests."""
        for connection in tuple(self.server_state.connections):
            connection.transport.abort()

    def free(self) -> int:
        """Return how many more connections can be served."""
        return self.limiter.connections_max - self.connected()

    def connected(self) -> int:
        """Return the number of open connections."""
        return len(self.server_state.connections)

    def sample(self) -> ClientSample:
        return ClientSample(self.connected(), self.limiter.connections_max, self.limiter.refused)

    @contextmanager
    def capture_signals(self) -> Generator[None]:
        yield

    def shed_clients(self) -> None:
        """Close idle connections now, and new or busy ones after a response. Keep accepting."""
        for connection in tuple(self.server_state.connections):
            connection.shutdown()

    def protocol(self, *, is_admin_socket: bool = False) -> HttpProtocol:
        """Create the protocol for a plain HTTP connection, which another server may have accepted.

        ``is_admin_socket`` marks the socket that only the owner of the data directory can open.
        """
        if not self.config.loaded:
            self.config.load()
        return self._make(
            config=self.config,
            server_state=self.server_state,
            app_state={},
            is_admin_socket=is_admin_socket,
        )

    async def cut_off(self) -> None:
        """Close all connections and wait for their requests to end.

        Clients get a moment to read what has been written to them.
        """
        for connection in tuple(self.server_state.connections):
            connection.transport.close()
        with suppress(TimeoutError):
            async with asyncio.timeout(_FLUSH_S):
                while self.server_state.connections:  # noqa: ASYNC110 - uvicorn offers no event
                    await asyncio.sleep(_POLL_S)
        self._abort_all()
        if self.server_state.tasks:
            await asyncio.wait(tuple(self.server_state.tasks))


def allow_descriptors() -> int:
    """Raise the open file limit to its maximum, and return how many clients it allows."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard == resource.RLIM_INFINITY:  # There is no number to raise it to.
        return _CONNECTIONS_MAX if soft == hard else max(1, soft - _DESCRIPTORS_RESERVED)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    return max(1, hard - _DESCRIPTORS_RESERVED)
