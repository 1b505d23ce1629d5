"""The ASGI route of joined calls, for the requests that the fast path declines.

That includes one that arrives in many chunks, or through a proxy that speaks HTTP/1.0. The calls
in it still take the fast path (:mod:`kvorum.rest.joined`).
"""

import asyncio
from collections.abc import Callable

from msgspec import Struct

from kvorum.errors import InvalidRequest, Rejected
from kvorum.net.asgi import UNREAD, EncodedResponse, HTTPScope, Receive, Send, UnreadResponses
from kvorum.node.api import Caller
from kvorum.rest.fastpath import FastPath
from kvorum.rest.headers import parse_content_length
from kvorum.rest.joined import CallGroup, parse_joined
from kvorum.rest.middleware import (
    UNSENT,
    Backend,
    HttpApp,
    RestObserver,
    caller_of,
    context_of,
    error_response,
)
from kvorum.schemas.joined import JOINED_BYTES_MAX, JOINED_ROUTE
from kvorum.telemetry.spans import RequestSpans


class _Origin(Struct):
    caller: Caller
    unread: UnreadResponses
    scheme: str
    count_unsent: Callable[[], int]

    def unsent_bytes(self) -> int:
        return self.count_unsent()


class _Unobserved:
    def request(self, route: str, method: str, status: int, seconds: float) -> None:
        """Do nothing, because the application has no metrics."""


def _call_soon(callback: Callable[[], None]) -> None:
    asyncio.get_running_loop().call_soon(callback)


class JoinedMiddleware:
    """Serve ``POST /joined``, which is no part of the OpenAPI document, without Litestar."""

    def __init__(
        self,
        app: HttpApp,
        backend: Backend,
        observer: RestObserver | None,
        spans: RequestSpans | None,
    ) -> None:
        self._app = app
        self._server = FastPath(
            backend.auth, backend.options, observer or _Unobserved(), _call_soon, spans
        )

    async def __call__(self, scope: HTTPScope, receive: Receive, send: Send) -> None:
        if context_of(scope).route != JOINED_ROUTE:
            await self._app(scope, receive, send)
            return
        try:
            requests = await _read_requests(scope, receive)
        except (InvalidRequest, Rejected) as error:
            response = error_response(scope, error)
        else:
            response = await self._serve(scope, requests)
        await response(scope, receive, send)

    async def _serve(self, scope: HTTPScope, requests: list[bytes]) -> EncodedResponse:
        state = scope["state"]
        unread = state.get(UNREAD) or UnreadResponses()
        origin = _Origin(caller_of(scope), unread, scope["scheme"], state.get(UNSENT, lambda: 0))
        responses: asyncio.Queue[EncodedResponse] = asyncio.Queue()
        group = CallGroup(self._server, origin, responses.put_nowait)
        group.start(requests, context_of(scope).kv)
        try:
            return await responses.get()
        finally:
            group.cancel()  # This task is cancelled if the client disconnects.


async def _read_requests(scope: HTTPScope, receive: Receive) -> list[bytes]:
    headers = dict(scope["headers"])
    length = parse_content_length(headers.get(b"content-length", b""))
    body = await context_of(scope).backend.bodies.read(receive, length, JOINED_BYTES_MAX)
    return parse_joined(headers.get(b"content-type", b""), body)
