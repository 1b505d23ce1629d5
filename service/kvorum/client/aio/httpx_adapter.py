"""The async client's calls through an httpx transport that the user supplied."""

import asyncio
import os
import ssl
from collections.abc import Callable

import httpx

from kvorum.client.aio.open_stream import OpenStream
from kvorum.client.request import Query, Response
from kvorum.client.wire.feeds import StreamInterrupted
from kvorum.client.wire.http import check_response_size, connection_failure, timeout_failure
from kvorum.client.wire.httpx_support import (
    build_request,
    httpx_failure,
    set_read_timeout,
    to_response,
)
from kvorum.client.wire.retry import NoResponse, Send

_STREAM_ERRORS = (httpx.RequestError, httpx.StreamError, ssl.SSLError)
"""Errors that end a stream. The async httpx client does not wrap TLS errors."""


class HttpxAdapter:
    """The httpx client of one event loop."""

    def __init__(self, transport: httpx.AsyncBaseTransport) -> None:
        self._client = httpx.AsyncClient(transport=transport, trust_env=False)

    async def exchange(
        self, step: Send, headers: Query, streams: list[OpenStream]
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

                response = await self._client.send(request, stream=True)
                has_started = True
                if step.call.is_stream and response.status_code == 200:
                    set_read_timeout(request, step.call.read_timeout_s)
                    streams.append(_HttpxStream(to_response(response, step.endpoint), response))
                    return streams[-1].head
                try:
                    body = await _read(response, extend_timeout)
                finally:
                    await response.aclose()
        except httpx.RequestError as error:
            return httpx_failure(error)
        except ssl.SSLError as error:
            return connection_failure(error, was_sent=True)
        except TimeoutError:
            return timeout_failure(step, has_started=has_started)
        return to_response(response, step.endpoint, body)

    async def close(self) -> None:
        await self._client.aclose()


async def _read(response: httpx.Response, on_part: Callable[[], None]) -> bytes:
    body = bytearray()
    async for part in response.aiter_bytes():
        on_part()
        body += part
        check_response_size(len(body))
    return bytes(body)


class _HttpxStream(OpenStream):
    def __init__(self, head: Response, response: httpx.Response) -> None:
        super().__init__(head)
        self._response = response
        self._parts = response.aiter_bytes()
        self._owner = (asyncio.get_running_loop(), os.getpid())

    async def next_part(self) -> bytes:
        try:
            return await anext(self._parts, b"")
        except _STREAM_ERRORS as error:
            raise StreamInterrupted(str(error)) from error

    @property
    def is_inherited(self) -> bool:
        return self._owner != (asyncio.get_running_loop(), os.getpid())

    def leave(self) -> None:
        """Do nothing, because the other event loop closes the stream."""

    async def interrupt(self) -> None:
        await self._response.aclose()

    async def close(self) -> None:
        await self._response.aclose()
