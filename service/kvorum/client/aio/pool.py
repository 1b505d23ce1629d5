"""The HTTP/1.1 connection pool of the async client."""

import asyncio
import os
import ssl
from asyncio import Future
from collections import defaultdict, deque
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing, closing, suppress
from typing import Any

from kvorum.client.aio.http_connection import Connection, dial
from kvorum.client.aio.open_stream import OpenStream
from kvorum.client.errors import UnexpectedAnswer
from kvorum.client.request import Call, Query, Response
from kvorum.client.wire import http
from kvorum.client.wire.cluster_tag import KnownCluster
from kvorum.client.wire.dialing import DialPlan
from kvorum.client.wire.feeds import StreamInterrupted
from kvorum.client.wire.http import (
    CONNECTING_MAX,
    IDLE_MAX,
    IDLE_S,
    Deadline,
    FileName,
    HttpOrigin,
    ResponseReader,
)
from kvorum.client.wire.retry import NoResponse, Send
from kvorum.util.dns import AddrInfo
from kvorum.util.dns_async import AsyncResolver

_READABLE_ERRORS = (ssl.SSLError, TimeoutError)
"""Errors with a readable message. For others, asyncio's message is a Python address tuple."""


class _HostPool:
    """The idle connections to one endpoint, and the calls that wait for a connection."""

    def __init__(self) -> None:
        self.connecting = 0
        self.was_reached = False  # Whether the last connection attempt succeeded.
        self.idle: list[Connection] = []
        self._waiting: deque[Future[None]] = deque()

    @property
    def room(self) -> int:
        """The number of additional idle connections that may be kept."""
        return IDLE_MAX + len(self._waiting) - len(self.idle)

    async def wait(self, connect_s: float) -> None:
        """Wait until a connection is idle or a new one may be opened, for at most ``connect_s``.

        A timeout raises ``TimeoutError`` only if the last connection attempt did not succeed.
        """
        waiter = asyncio.get_running_loop().create_future()
        self._waiting.append(waiter)
        try:
            async with asyncio.timeout(connect_s):
                await waiter
        except BaseException as error:
            if waiter.done() and not waiter.cancelled():
                self.wake()  # Pass the wake-up on.
            if not isinstance(error, TimeoutError) or not self.was_reached:
                raise

    def wake(self, *, wake_all: bool = False) -> None:
        """Wake the next call that is waiting for a connection, or all of them."""
        while self._waiting:
            waiter = self._waiting.popleft()
            if not waiter.done():
                waiter.set_result(None)
                if not wake_all:
                    return


class ConnectionPool:
    """The keep-alive connections of one event loop. Each carries one request at a time."""

    def __init__(
        self,
        tls: ssl.SSLContext | None,
        socket_file: FileName,
        resolver: AsyncResolver,
        cluster: Callable[[], KnownCluster],
    ) -> None:
        self.resolver = resolver
        self._cluster = cluster
        self._tls = tls
        self._socket_file = socket_file
        self._host_pools: defaultdict[str, _HostPool] = defaultdict(_HostPool)
        self._busy: set[Connection] = set()
        self._families: dict[str, int] = {}
        """The address family that last worked, per host."""
        self._is_closed = False
        self._clock = asyncio.get_running_loop().time

    async def exchange(
        self, step: Send, headers: Query, streams: list[OpenStream]
    ) -> Response | NoResponse:
        """Send one HTTP request on a pooled connection. Return the response or why there was none.

        ``headers`` are the client's default headers. A stream is appended to ``streams`` and left
        open.
        """
        request = http.build_request(step, headers)
        now_s = self._clock()
        deadline = Deadline(step, now_s)
        host_pool = self._host_pools[step.endpoint]
        if (connection := self._take(host_pool, step.call, now_s)) is None:
            try:
                connection = await self._acquire(host_pool, step, deadline)
            except OSError as error:
                return self._connect_failure(step, error)
        self._busy.add(connection)
        if self._is_closed:
            connection.close()
        reader = ResponseReader(is_stream=step.call.is_stream)
        stream = None
        try:
            await connection.roundtrip(request, reader, deadline)
            if reader.is_streaming:
                stream = _Stream(step, connection, reader, self._busy)
                streams.append(stream)
        except TimeoutError:
            self._close_idle()
            return http.timeout_failure(step, has_started=reader.has_started)
        except OSError as error:
            return http.read_failure(error)
        finally:
            if stream is None:
                self._release(host_pool, connection, is_reusable=reader.is_reusable)
        return reader.response(step.endpoint)

    def close(self) -> None:
        """Close all connections. Calls in progress fail immediately."""
        self._is_closed = True
        self.resolver.close()
        self._close_idle()
        for host_pool in self._host_pools.values():
            host_pool.wake(wake_all=True)
        for connection in tuple(self._busy):
            connection.close()

    async def _addresses(
        self, step: Send, extend_timeout: Callable[[], None]
    ) -> AsyncGenerator[tuple[AddrInfo, float]]:
        """Yield the usable addresses of an endpoint in dial order, each with its connect timeout.

        It calls ``extend_timeout`` after a successful probe. Raises ``LookupFailed``.
        """
        origin = http.parse_origin(step.endpoint)
        plan = DialPlan(step, self._cluster(), self._families.get(origin.host))
        batches = self.resolver.resolve(
            origin.dns_name,
            step.read_timeout_s,
            can_verify=plan.can_verify,
            needs_lookup=plan.needs_lookup,
        )
        async with aclosing(batches):
            async for batch in batches:
                for address, connect_s in plan.candidates(batch):
                    if plan.needs_probe(batch):
                        if not plan.accepts(await self._cluster_tag_at(address, step, connect_s)):
                            continue
                        extend_timeout()
                    yield address, connect_s

    def _connect_failure(self, step: Send, error: OSError) -> NoResponse:
        """Describe why an attempt has no connection."""
        lookup = self.resolver.failure(http.parse_origin(step.endpoint).dns_name)
        return http.connect_failure(error, lookup)

    def _close_idle(self) -> None:
        """Close the idle connections to all endpoints.

        After a timeout they are suspect: a load balancer or NAT may have silently dropped them all.
        """
        for host_pool in self._host_pools.values():
            while host_pool.idle:
                host_pool.idle.pop().close()

    async def _cluster_tag_at(self, address: AddrInfo, step: Send, connect_s: float) -> str:
        """Ask the server at an address for the tag of its cluster. Return "" if it gives none."""
        probe, request = http.probe_for(step, step.read_timeout_s)
        reader, options = ResponseReader(), self._tls_options(http.parse_origin(step.endpoint))
        try:
            async with asyncio.timeout(connect_s):
                connection = await dial(address, **options)
            with closing(connection):
                await connection.roundtrip(request, reader, Deadline(probe, self._clock()))
        except OSError, UnexpectedAnswer:
            return ""
        return http.cluster_tag_of(reader.response(step.endpoint))

    def _tls_options(self, origin: HttpOrigin) -> dict[str, Any]:
        if not origin.is_tls:
            return {}
        return {"ssl": self._tls, "server_hostname": origin.host.removesuffix(".")}

    async def _acquire(self, host_pool: _HostPool, step: Send, deadline: Deadline) -> Connection:
        """Return a new connection, or one that is released meanwhile. Raise ``OSError``."""

        def extend_timeout() -> None:
            if not limit.expired():
                deadline.extend(self._clock())
                limit.reschedule(deadline.at_s)

        async with asyncio.timeout_at(deadline.at_s) as limit:
            return await self._take_or_connect(host_pool, step, extend_timeout)

    async def _take_or_connect(
        self, host_pool: _HostPool, step: Send, extend_timeout: Callable[[], None]
    ) -> Connection:
        while (connection := self._take(host_pool, step.call, self._clock())) is None:
            if self._is_closed:
                raise ConnectionError("the client was closed")
            if host_pool.connecting >= CONNECTING_MAX:
                await host_pool.wait(step.connect_s)
                continue
            host_pool.connecting += 1
            try:
                connection = await self._connect(step, extend_timeout)
            except OSError:
                host_pool.was_reached = False
                raise
            else:
                host_pool.was_reached = True
                return connection
            finally:
                host_pool.connecting -= 1
                host_pool.wake()
        return connection

    def _take(self, host_pool: _HostPool, call: Call[Any], now_s: float) -> Connection | None:
        """Return the most recently used connection that is open, and not too old for ``call``.

        An older one stays for a keep-alive, until a call on another connection ends.
        """
        while host_pool.idle:
            connection = host_pool.idle[-1]
            idle_s = now_s - connection.idle_since_s
            if connection.can_be_used(polls=http.needs_poll(call, idle_s)):
                return host_pool.idle.pop() if idle_s < http.idle_limit_s(call) else None
            host_pool.idle.pop().close()
        return None

    async def _connect(self, step: Send, extend_timeout: Callable[[], None]) -> Connection:
        """Open a connection to the first of the host's addresses that accepts one."""
        loop, origin = asyncio.get_running_loop(), http.parse_origin(step.endpoint)
        options = self._tls_options(origin)
        connection: Connection
        if self._socket_file is not None:
            async with asyncio.timeout(step.connect_s):
                path = str(self._socket_file)
                _, connection = await loop.create_unix_connection(Connection, path, **options)
            return connection
        failure = OSError("the host has no address")
        async with aclosing(self._addresses(step, extend_timeout)) as addresses:
            async for address, connect_s in addresses:
                try:
                    async with asyncio.timeout(connect_s):
                        connection = await dial(address, **options)
                except OSError as error:
                    failure = failure if isinstance(failure, ssl.SSLError) else error
                else:
                    self._families[origin.host] = address[0]
                    return connection
        if isinstance(failure, _READABLE_ERRORS) or not failure.errno:
            raise failure
        raise ConnectionError(os.strerror(failure.errno)) from failure

    def _release(self, host_pool: _HostPool, connection: Connection, *, is_reusable: bool) -> None:
        self._busy.discard(connection)
        now_s = self._clock()
        while host_pool.idle and now_s - host_pool.idle[0].idle_since_s >= IDLE_S:
            host_pool.idle.pop(0).close()
        if is_reusable and not self._is_closed and host_pool.room > 0:
            host_pool.idle.append(connection)
        else:
            connection.close()
        host_pool.wake()  # A waiter can reuse this connection or open a new one.


class _Stream(OpenStream):
    """A stream on a connection of the pool. The connection is not reused afterwards."""

    def __init__(
        self,
        step: Send,
        connection: Connection,
        reader: ResponseReader,
        busy: set[Connection],
    ) -> None:
        super().__init__(reader.response(step.endpoint))
        self._connection = connection
        self._busy = busy
        self._reader = reader
        self._read_timeout_s = step.call.read_timeout_s
        self._loop = asyncio.get_running_loop()
        self._pid = os.getpid()

    async def next_part(self) -> bytes:
        try:
            while not (part := self._reader.take_body()) and not self._reader.is_complete:
                async with asyncio.timeout(self._read_timeout_s):
                    await self._connection.receive()
        except OSError as error:
            raise StreamInterrupted(http.read_failure(error).reason) from error
        return part

    @property
    def is_inherited(self) -> bool:
        return self._loop is not asyncio.get_running_loop() or self._pid != os.getpid()

    def leave(self) -> None:
        """Do nothing, because the other event loop closes the connection."""

    def close_copy(self) -> None:
        self._connection.close_copy()

    async def interrupt(self) -> None:
        await self.close()

    async def close(self) -> None:
        self._busy.discard(self._connection)
        self._connection.close()

    def __del__(self) -> None:
        """Close the connection of an abandoned iterator. This can run in any thread."""
        if self._connection in self._busy and self._pid == os.getpid():
            self._busy.discard(self._connection)
            with suppress(RuntimeError):  # The loop is closed, and has closed the pool.
                self._loop.call_soon_threadsafe(self._connection.close)
