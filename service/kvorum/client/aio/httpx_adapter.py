"""Streams, and calls over a transport that the client was given: for event loops."""

import asyncio
import os
import ssl
from collections.abc import AsyncIterator, Callable
from types import AsyncGeneratorType
from typing import cast

import httpcore  # noqa: F401  # else httpx imports it for the first stream, and holds up the loop
import httpx
from httpx_sse import EventSource, ServerSentEvent

from kvorum.client.aio.pool import ConnectionPool
from kvorum.client.errors import UnexpectedAnswer
from kvorum.client.feeds import StreamInterrupted
from kvorum.client.http import (
    RESPONSE_BYTES_MAX,
    FileContext,
    FileName,
    connection_failure,
    parse_origin,
    timeout_failure,
)
from kvorum.client.httpx_support import (
    POOL,
    build_request,
    httpx_failure,
    set_read_timeout,
    to_response,
)
from kvorum.client.request import Query, Response
from kvorum.client.retry import NoResponse, Send

_STREAM_ERRORS = (httpx.RequestError, httpx.StreamError, ssl.SSLError)
"""What ends a stream; httpx leaves errors of TLS as they are here."""


class HttpxAdapter:
    """Of one event loop."""

    def __init__(
        self,
        transport: httpx.AsyncBaseTransport | None,
        tls: FileContext | None,
        socket_file: FileName,
        pool: ConnectionPool,
    ) -> None:
        if transport is None and socket_file is not None:
            transport = httpx.AsyncHTTPTransport(uds=str(socket_file), limits=POOL)
        self._transport = transport
        self._tls = tls
        self._latest = tls and tls.latest
        self._client = self._begin()
        self._pool = pool

    def _begin(self) -> httpx.AsyncClient:
        """With a plain context: anyio calls any other in a thread, of which the caller has few."""
        return httpx.AsyncClient(
            transport=self._transport,
            verify=self._latest or False,
            limits=POOL,
            trust_env=False,
        )

    @property
    def _http(self) -> httpx.AsyncClient:
        """Another one once the certificates are others; streams of the former go on."""
        latest = self._tls and self._tls.latest
        if latest is not self._latest:
            self._latest = latest
            self._client = self._begin()
        return self._client

    async def exchange(
        self, step: Send, headers: Query, streams: list[httpx.Response]
    ) -> Response | NoResponse:
        """One attempt; ``headers`` are those of all requests.

        The response of a stream is put into ``streams``, and stays open.
        """
        http = self._http
        request = build_request(http, step, headers)
        clock = asyncio.get_running_loop().time
        deadline_s = clock() + step.total_s
        has_begun = False
        try:
            async with asyncio.timeout(step.read_timeout_s) as limit:

                def extend_timeout() -> None:
                    limit.reschedule(min(clock() + step.read_timeout_s, deadline_s))

                response = await self._send(http, request, step)
                has_begun = True
                if step.call.is_stream and response.status_code == 200:
                    set_read_timeout(request, step.call.read_timeout_s)
                    streams.append(response)
                    return to_response(response, step.endpoint)
                try:
                    body = await _read(response, extend_timeout)
                finally:
                    await response.aclose()
        except httpx.RequestError as error:
            return httpx_failure(error)
        except ssl.SSLError as error:
            return connection_failure(error, was_sent=True)
        except TimeoutError:
            return timeout_failure(step, has_begun=has_begun)
        return to_response(response, step.endpoint, body)

    async def _send(
        self, http: httpx.AsyncClient, request: httpx.Request, step: Send
    ) -> httpx.Response:
        """To one address after the other: httpx would look them up in the caller's threads."""
        if self._transport is not None:
            return await http.send(request, stream=True)
        origin = parse_origin(step.endpoint)
        failure: httpx.TransportError = httpx.ConnectError("it has no address")
        try:
            found = await self._pool.addresses(origin)
        except OSError as error:
            raise httpx.ConnectError(str(error)) from error
        for family, host, port in found:
            request.url = request.url.copy_with(host=host, port=port)
            try:
                response = await http.send(request, stream=True)
            except (httpx.ConnectError, httpx.ConnectTimeout) as error:
                failure = error
            else:
                self._pool.families[origin.host] = family
                return response
        raise failure

    async def close(self) -> None:
        """All connections."""
        await self._client.aclose()


async def _read(response: httpx.Response, on_part: Callable[[], None]) -> bytes:
    parts: list[bytes] = []
    size = 0
    async for part in response.aiter_bytes():
        on_part()
        parts.append(part)
        size += len(part)
        if size > RESPONSE_BYTES_MAX:
            raise UnexpectedAnswer(f"the answer is longer than {RESPONSE_BYTES_MAX} bytes")
    return b"".join(parts)


class OpenStream:
    """A stream that was opened, and what its head said; for the event loop that opened it."""

    def __init__(self, head: Response, response: httpx.Response) -> None:
        self.head = head
        self.response = response
        events = EventSource(response).aiter_sse()
        self._events = cast("AsyncGeneratorType[ServerSentEvent, None]", events)
        self._parts: AsyncIterator[bytes] | None = None
        self._place = (asyncio.get_running_loop(), os.getpid())

    @property
    def is_inherited(self) -> bool:
        return self._place != (asyncio.get_running_loop(), os.getpid())

    def leave(self) -> None:
        """Where it is inherited: it needs nothing, the loop that opened it goes on reading."""

    async def next_event(self) -> ServerSentEvent | None:
        """None at the end of the connection. Raises :class:`StreamInterrupted`."""
        try:
            return await anext(self._events, None)
        except _STREAM_ERRORS as error:
            raise StreamInterrupted(str(error)) from error

    async def next_part(self) -> bytes:
        """Of a stream that has no events; nothing at the end of the connection."""
        if self._parts is None:
            self._parts = self.response.aiter_raw()
        try:
            return await anext(self._parts, b"")
        except _STREAM_ERRORS as error:
            raise StreamInterrupted(str(error)) from error

    async def interrupt(self) -> None:
        """A task that waits for an event gets an error."""
        await self.response.aclose()

    async def close(self) -> None:
        """For the task that reads it."""
        if not self._events.ag_running:
            await self._events.aclose()
        await self.response.aclose()
