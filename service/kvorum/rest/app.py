"""The ASGI entry point: the middleware around the Litestar application, which is loaded lazily.

Importing Litestar and building its routes takes about as long as the rest of a node's start-up.
That is therefore done in a thread, by :meth:`RestApp.load` or for the first request that needs it.
The fast path and the probes work without it.
"""

import asyncio
from asyncio import Future
from collections.abc import Callable
from typing import cast

from prometheus_client import CollectorRegistry

from kvorum.asgi import ASGIApp, BodyReader, HTTPScope, Receive, Scope, Send
from kvorum.node.authenticator import Authenticator
from kvorum.node.watches.feed import ProgressNotifier
from kvorum.rest.headers import combine_repeated
from kvorum.rest.middleware import (
    CONTEXT,
    AuthMiddleware,
    Backend,
    BrowserMiddleware,
    HttpApp,
    MetricsMiddleware,
    RequestContext,
    RestObserver,
    TracingMiddleware,
    context_of,
    error_response,
)
from kvorum.rest.probes import OK, PROBE_PATHS, START_WAIT_MS_MAX, Probes
from kvorum.rest.types import RestOptions
from kvorum.rest.urls import Query, canonical_path, routing_path
from kvorum.telemetry.spans import RequestSpans

_Loaded = tuple[ASGIApp, Callable[[str], str]]
"""The Litestar application, and a function that returns the route of a path."""


def create_app(
    auth: Authenticator,
    options: RestOptions,
    *,
    registry: CollectorRegistry,
    observer: RestObserver | None = None,
    spans: RequestSpans | None = None,
) -> "RestApp":
    """Create the REST API of one node. It needs neither lifespan events nor WebSockets.

    ``registry`` is exported at ``/metrics``. ``observer`` records requests, and ``spans`` traces
    them.
    """
    bodies = BodyReader(options.unfinished_bytes_max)
    backend = Backend(
        auth, options, Probes(auth, registry), bodies, ProgressNotifier(auth.internal), {}
    )
    return RestApp(backend, observer, spans)


class RestApp:
    """An ASGI application that normalizes each request and passes it through the middleware."""

    _loaded: _Loaded | None = None
    """Shared by all nodes of a process, because handlers get their node from the request."""

    def __init__(
        self, backend: Backend, observer: RestObserver | None, spans: RequestSpans | None
    ) -> None:
        self._backend = backend
        self._loading: Future[_Loaded] | None = None
        stack: HttpApp = BrowserMiddleware(AuthMiddleware(self._handle))
        if observer is not None:
            stack = MetricsMiddleware(stack, observer)
        self._stack = stack if spans is None else TracingMiddleware(stack, spans)

    async def load(self) -> None:
        """Load the Litestar application in a thread, unless that has been done."""
        if RestApp._loaded is None:
            self._loading = self._loading or asyncio.ensure_future(asyncio.to_thread(_load))
            RestApp._loaded = await asyncio.shield(self._loading)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        scope = cast("HTTPScope", scope).copy()  # The server still needs the original method.
        method, headers = scope["method"], list(scope["headers"])
        scope["raw_path"] = canonical_path(scope["raw_path"])
        scope["path"] = route = routing_path(scope["raw_path"])
        if len(dict(headers)) < len(headers):
            scope["headers"] = combine_repeated(headers)
        if method == "HEAD":  # The server omits the body.
            scope["method"] = "GET"
        if self._loaded is None and not (route in PROBE_PATHS and scope["method"] == "GET"):
            await self.load()
        if self._loaded is not None:
            route = self._loaded[1](route)
        backend = self._backend
        context = RequestContext(backend, method, route, backend.auth.anonymous)
        scope.setdefault("state", {})[CONTEXT] = context
        await self._stack(scope, receive, send)

    async def _handle(self, scope: HTTPScope, receive: Receive, send: Send) -> None:
        app = _serve_probe if self._loaded is None else self._loaded[0]
        await app(scope, receive, send)


def _load() -> _Loaded:
    from kvorum.rest.api import create_api, route_finder

    api = create_api()
    return api, route_finder(api)


async def _serve_probe(scope: HTTPScope, receive: Receive, send: Send) -> None:
    """Serve a health or metrics request directly, while Litestar is not loaded yet."""
    context, response = context_of(scope), OK
    probes, query = context.backend.probes, scope["query_string"]
    try:
        if context.route == "/metrics":
            response = probes.metrics(dict(scope["headers"]).get(b"accept", b""))
        elif context.route == "/readyz":
            parameters = Query.only(query, (b"verbose", b"startWaitMs"))
            response = await probes.readyz(
                context.kv,
                verbose=b"verbose" in parameters.unread,
                start_wait_ms=parameters.integer("startWaitMs", 0, START_WAIT_MS_MAX) or 0,
            )
    except Exception as error:  # noqa: BLE001 - every error becomes a problem document
        response = error_response(scope, error)
    await response(scope, receive, send)
