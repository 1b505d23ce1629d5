"""The async client's use of httpx, for streams and for calls through a user-supplied transport."""

import asyncio
import os
import ssl
from collections.abc import AsyncIterator, Callable
from contextlib import aclosing
from types import AsyncGeneratorType
from typing import cast
from weakref import WeakSet

import httpcore  # noqa: F401  # httpx would import it lazily and block the loop
import httpx
from httpx_sse import EventSource, ServerSentEvent

from kvorum.client.aio.pool import ConnectionPool
from kvorum.client.request import Query, Response
from kvorum.client.state import Config
from kvorum.client.wire.feeds import StreamInterrupted
from kvorum.client.wire.http import (
    check_response_size,
    connect_failure,
    connection_failure,
    parse_origin,
    timeout_failure,
)
from kvorum.client.wire.httpx_support import (
    POOL,
    build_request,
    httpx_failure,
    set_read_timeout,
    to_response,
)
from kvorum.client.wire.retry import NoResponse, Send
from kvorum.util.dns import LookupFailed, host_and_port

_STREAM_ERRORS = (httpx.RequestError, httpx.StreamError, ssl.SSLError)
"""Errors that end a stream. The async httpx client does not wrap TLS errors."""


class _OwnConnections(httpx.AsyncBaseTransport):
    """Gives each request its own pool. A shared one scans all its connections for each request."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._no_tls = httpx.create_ssl_context(verify=False)  # Creating one is slow.
        self._in_use: WeakSet[httpx.AsyncHTTPTransport] = WeakSet()

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        """Send a request with the current TLS certificates.

        They are a plain ``SSLContext``, because anyio would run a subclass in a thread, and the
        application may be using all of anyio's threads.
        """
        tls, socket_file = self._config.tls, self._config.socket_file
        transport = httpx.AsyncHTTPTransport(
            verify=tls.latest if tls else self._no_tls,
            uds=str(socket_file) if socket_file else None,
            limits=POOL,
        )
        self._in_use.add(transport)
        response = await transport.handle_async_request(request)
        response.extensions["kvorum_transport"] = transport  # It is in use as long as the response.
        return response

    async def aclose(self) -> None:
        for transport in tuple(self._in_use):
            await transport.aclose()


class HttpxAdapter:
    """The httpx client of one event loop."""

    def __init__(self, config: Config, pool: ConnectionPool) -> None:
        self._has_transport = config.transport is not None or config.socket_file is not None
        transport = config.transport or _OwnConnections(config)
        self._client = httpx.AsyncClient(transport=transport, trust_env=False)
        self._pool = pool

    async def exchange(
        self, step: Send, headers: Query, streams: list["OpenStream"]
    ) -> Response | NoResponse:
        """Send one HTTP request through httpx, and return the response or why there was none.

        ``headers`` are the client's default headers. A stream is appended to ``streams`` and left
        open.
        """
        request = build_request(self._client, step, headers)
        clock = asyncio.get_running_loop().time
        deadline_s = clock() + step.total_s
        has_started = False
        try:
            async with asyncio.timeout(step.read_timeout_s) as limit:

                def extend_timeout() -> None:
                    limit.reschedule(min(clock() + step.read_timeout_s, deadline_s))

                response = await self._send(request, step, extend_timeout)
                has_started = True
                if step.call.is_stream and response.status_code == 200:
                    set_read_timeout(request, step.call.read_timeout_s)
                    streams.append(OpenStream(to_response(response, step.endpoint), response))
                    return streams[-1].head
                try:
                    body = await _read(response, extend_timeout)
                finally:
                    await response.aclose()
        except httpx.RequestError as error:
            return httpx_failure(error)
        except ssl.SSLError as error:
            return connection_failure(error, was_sent=True)
        except (LookupFailed, TimeoutError):
            lookup = self._pool.resolver.failure(parse_origin(step.endpoint).dns_name)
            if lookup is not None and not has_started:  # Only streams are resolved, and they read.
                return connect_failure(lookup)
            return timeout_failure(step, has_started=has_started)
        return to_response(response, step.endpoint, body)

    async def _send(
        self,
        request: httpx.Request,
        step: Send,
        extend_timeout: Callable[[], None],
    ) -> httpx.Response:
        """Send a request to the first of the host's IP addresses that accepts a connection.

        The host is resolved here, because httpx would do it in the loop's shared executor.
        """
        if self._has_transport:
            return await self._client.send(request, stream=True)
        origin = parse_origin(step.endpoint)
        failure: httpx.TransportError = httpx.ConnectError("the host has no address")
        async with aclosing(self._pool.addresses(step, extend_timeout)) as addresses:
            async for address, connect_s in addresses:
                host, port = host_and_port(address)
                request.url = request.url.copy_with(host=host, port=port)
                request.extensions["timeout"]["connect"] = connect_s
                try:
                    response = await self._client.send(request, stream=True)
                except (httpx.ConnectError, httpx.ConnectTimeout) as error:
                    failure = error
                else:
                    self._pool.families[origin.host] = address[0]
                    return response
        raise failure

    async def close(self) -> None:
        await self._client.aclose()


async def _read(response: httpx.Response, on_part: Callable[[], None]) -> bytes:
    body = bytearray()
    async for part in response.aiter_bytes():
        on_part()
        body += part
        check_response_size(len(body))
    return bytes(body)


class OpenStream:
    """An open streaming response and its headers, bound to the event loop that opened it."""

    def __init__(self, head: Response, response: httpx.Response) -> None:
        self.head = head
        self._response = response
        events = EventSource(response).aiter_sse()
        self._events = cast("AsyncGeneratorType[ServerSentEvent, None]", events)
        self._parts: AsyncIterator[bytes] | None = None
        self._owner = (asyncio.get_running_loop(), os.getpid())

    @property
    def is_inherited(self) -> bool:
        """Whether the stream was opened by another event loop or process."""
        return self._owner != (asyncio.get_running_loop(), os.getpid())

    def leave(self) -> None:
        """Abandon a stream that another event loop opened. Does nothing, as that loop closes it."""

    async def next_event(self) -> ServerSentEvent | None:
        """Return the next server-sent event, or None at the end. Raise ``StreamInterrupted``."""
        try:
            return await anext(self._events, None)
        except _STREAM_ERRORS as error:
            raise StreamInterrupted(str(error)) from error

    async def next_part(self) -> bytes:
        """Return the next chunk of a raw stream, or b"" at the end. Raise ``StreamInterrupted``."""
        if self._parts is None:
            self._parts = self._response.aiter_raw()
        try:
            return await anext(self._parts, b"")
        except _STREAM_ERRORS as error:
            raise StreamInterrupted(str(error)) from error

    async def interrupt(self) -> None:
        """Close the response, so that a task blocked reading the stream wakes with an error."""
        await self._response.aclose()

    async def close(self) -> None:
        """Close the stream. Only the reading task may call this."""
        if not self._events.ag_running:
            await self._events.aclose()
        await self._response.aclose()
