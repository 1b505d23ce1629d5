"""The HTTP server around the REST app: sockets of our own, uvicorn inside our event loop."""

import asyncio
import errno
import resource
import socket
from collections.abc import Callable, Generator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any, cast

import uvicorn

from kvorum.app.http_limits import Room
from kvorum.app.http_protocol import HttpProtocol
from kvorum.errors import StartError
from kvorum.rest.direct.dispatcher import Direct
from kvorum.rest.http.asgi import ASGIApp
from kvorum.telemetry.metrics.requests import ClientSample
from kvorum.tls.connection import Gate

_BACKLOG = 2048
_CONNECTIONS_MAX = 1 << 20
_DESCRIPTORS_RESERVED = 128
"""For the log, the peers and whatever else must not fail because clients are many."""
_GRACE_S = 1
_LAST_WORDS_S = 1
_LOOK_S = 0.005
_DATE_S = 1
_IDLE_S = 620
"""Load balancers keep idle connections, Google Cloud's for 600 s: a request on its way must not
cross the end of one."""


class WebServer(uvicorn.Server):
    """Leaves signals to the process that it is a part of.

    It waits for :meth:`serve`; setting ``should_exit`` stops it gracefully. With a ``gate`` it
    speaks TLS.
    """

    gate: Gate | None = None

    def __init__(
        self,
        app: ASGIApp,
        *,
        connections_max: int,
        direct: Direct | None = None,
        is_draining: Callable[[], bool] = bool,
        requires_certificate: bool = False,
        protocol: type[HttpProtocol] = HttpProtocol,
    ) -> None:
        """Beyond ``connections_max`` new clients are answered 503 and sent away.

        ``direct`` has the first look at each request; while ``is_draining`` each answer is the
        last on its connection.
        """
        self._exit = asyncio.Event()
        self.room = Room(connections_max)
        self._make = partial(
            protocol,
            direct=direct,
            is_draining=is_draining,
            room=self.room,
            requires_certificate=requires_certificate,
        )
        config = uvicorn.Config(
            app,
            loop="none",
            http=cast("type[HttpProtocol]", self._accept),  # called, no more
            ws="none",
            lifespan="off",
            interface="asgi3",
            log_config=None,
            access_log=False,
            proxy_headers=False,
            server_header=False,
            backlog=_BACKLOG,
            timeout_graceful_shutdown=_GRACE_S,
            timeout_keep_alive=_IDLE_S,
        )
        super().__init__(config)

    def _accept(self, **options: Any) -> asyncio.Protocol:
        """For a new connection."""
        make = partial(self._make, **options)
        return make() if self.gate is None else self.gate.before(make)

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
        """Renews the header ``Date`` until the end; uvicorn's looks ten times a second for that."""
        while not await self.on_tick(0):
            with suppress(TimeoutError):
                await asyncio.wait_for(self._exit.wait(), _DATE_S)

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        if self.gate is not None:
            self.gate.close()
        await super().shutdown(sockets)

    def free(self) -> int:
        """How many connections there may still be."""
        return self.room.connections_max - self.connected()

    def connected(self) -> int:
        """How many there are."""
        return len(self.server_state.connections)

    def sample(self) -> ClientSample:
        return ClientSample(self.connected(), self.room.connections_max, self.room.refused)

    @contextmanager
    def capture_signals(self) -> Generator[None]:
        yield

    def send_away(self) -> None:
        """Idle connections end now, the others with their answers; new ones are taken."""
        for connection in tuple(self.server_state.connections):
            connection.shutdown()

    def protocol(self, *, is_owners: bool = False) -> HttpProtocol:
        """For a connection that another server has accepted, and that speaks plain HTTP.

        ``is_owners``: only the owner of the data can have opened it.
        """
        if not self.config.loaded:
            self.config.load()
        return self._make(
            config=self.config,
            server_state=self.server_state,
            app_state={},
            is_owners=is_owners,
        )

    async def cut_off(self) -> None:
        """All connections end now, and with them what is done for them.

        Those who do not take what was written for them have a moment for it.
        """
        for connection in tuple(self.server_state.connections):
            connection.transport.close()
        with suppress(TimeoutError):
            async with asyncio.timeout(_LAST_WORDS_S):
                while self.server_state.connections:  # noqa: ASYNC110 - uvicorn offers no event
                    await asyncio.sleep(_LOOK_S)
        for connection in tuple(self.server_state.connections):
            connection.transport.abort()
        if self.server_state.tasks:
            await asyncio.wait(tuple(self.server_state.tasks))


def allow_descriptors() -> int:
    """Raise the soft limit on open files to the hard one; how many clients that leaves."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard == resource.RLIM_INFINITY:  # no number to raise it to
        return _CONNECTIONS_MAX if soft == hard else max(1, soft - _DESCRIPTORS_RESERVED)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    return max(1, hard - _DESCRIPTORS_RESERVED)


def bind(host: str, port: int, variable: str = "REST_ADDRESS") -> list[socket.socket]:
    """Bound sockets on every address that ``host`` has; the server lets them listen later.

    So a port in use is noticed at once, and nobody is connected to a node that is still
    reading its log. ``variable`` has the address. Raises ``StartError``.
    """
    address = f"{variable} {host}:{port}"
    try:
        found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
    except OSError as error:
        raise StartError(f"{address} cannot be resolved: {error.strerror}") from error
    sockets: list[socket.socket] = []
    try:
        for family, _, _, _, target in dict.fromkeys(found):
            listening = _listen(family, target)
            if listening is not None:
                sockets.append(listening)
    except OSError as error:
        for bound in sockets:
            bound.close()
        raise StartError(_bind_problem(address, error)) from error
    if not sockets:
        raise StartError(f"{address} is not an address of this machine")
    return sockets


def _listen(family: int, target: tuple[Any, ...]) -> socket.socket | None:
    """None if the machine does not have this address family (often: no IPv6)."""
    try:
        listening = socket.socket(family, socket.SOCK_STREAM)
    except OSError as error:
        if error.errno == errno.EAFNOSUPPORT:
            return None
        raise
    try:
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if family == socket.AF_INET6:
            listening.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        listening.bind(target)
        listening.setblocking(False)
    except OSError as error:
        listening.close()
        if error.errno == errno.EADDRNOTAVAIL:
            return None
        raise
    return listening


def _bind_problem(address: str, error: OSError) -> str:
    if error.errno == errno.EADDRINUSE:
        return (
            f"{address} is already in use: another process (perhaps this node, "
            "started before) listens there. Stop it or choose another port"
        )
    return f"{address} cannot be bound: {error.strerror}"
