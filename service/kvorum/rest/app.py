"""The ASGI entry point: the middleware around the Litestar application."""

from typing import cast

from prometheus_client import CollectorRegistry

from kvorum.net.asgi import BodyReader, HTTPScope, Receive, Scope, Send
from kvorum.node.api import Authenticator, ProgressNotifier
from kvorum.rest.api import create_api, route_finder
from kvorum.rest.headers import combine_repeated
from kvorum.rest.middleware import (
    CONTEXT,
    AuthMiddleware,
    Backend,
    BrowserMiddleware,
    ClusterMiddleware,
    CorsMiddleware,
    HttpApp,
    LoadMiddleware,
    MetricsMiddleware,
    RequestContext,
    RestObserver,
    TracingMiddleware,
)
from kvorum.rest.probes import Probes
from kvorum.rest.types import RestOptions
from kvorum.rest.urls import canonical_path, routing_path
from kvorum.telemetry.spans import RequestSpans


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

    def __init__(
        self, backend: Backend, observer: RestObserver | None, spans: RequestSpans | None
    ) -> None:
        self._backend = backend
        self.body_limit = backend.bodies.limit
        api = create_api()
        self._find_route = route_finder(api)
        stack: HttpApp = ClusterMiddleware(BrowserMiddleware(AuthMiddleware(api)))
        stack = LoadMiddleware(CorsMiddleware(stack))
        if observer is not None:
            stack = MetricsMiddleware(stack, observer)
        self._stack = stack if spans is None else TracingMiddleware(stack, spans)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        scope = cast("HTTPScope", scope).copy()  # The server still needs the original method.
        method, headers = scope["method"], list(scope["headers"])
        scope["raw_path"] = canonical_path(scope["raw_path"])
        scope["path"] = routing_path(scope["raw_path"])
        if len(dict(headers)) < len(headers):
            scope["headers"] = combine_repeated(headers)
        if method == "HEAD":  # The server omits the body.
            scope["method"] = "GET"
        backend, route = self._backend, self._find_route(scope["path"])
        context = RequestContext(backend, method, route, backend.auth.anonymous)
        scope.setdefault("state", {})[CONTEXT] = context
        await self._stack(scope, receive, send)
