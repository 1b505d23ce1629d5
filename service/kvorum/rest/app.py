"""The ASGI application: the middleware, and the Litestar application with its hooks.

Permissions are not checked here. The ``kv`` dependency is a service that enforces those of the
caller, so they apply to the fast path and to the etcd API in the same way.
"""

import re
from collections.abc import Callable
from functools import cache
from typing import Any, cast

from litestar import Litestar
from litestar.config.app import AppConfig
from litestar.di import Provide
from litestar.exceptions import ClientException, MethodNotAllowedException, NotFoundException
from litestar.plugins import PluginProtocol
from litestar.routes import HTTPRoute
from msgspec.structs import replace
from prometheus_client import CollectorRegistry

from kvorum.errors import InvalidRequest
from kvorum.net.asgi import CLOSE, BodyReader, EncodedResponse, HTTPScope, Receive, Scope, Send
from kvorum.node.api import Authenticator, ProgressNotifier
from kvorum.rest.controllers import (
    auth,
    changesets,
    cluster,
    holders,
    key_history,
    keys,
    leases,
    locks,
    maintenance,
    mirrors,
    quotas,
    retention,
    site,
    usage,
    watch,
)
from kvorum.rest.errors import METHOD_NOT_ALLOWED, UNKNOWN_ROUTE, RequestFailed
from kvorum.rest.framework import (
    Request,
    Response,
    provide_check_option,
    provide_kv,
    provide_label,
    provide_request_id,
    reject_undeclared_body,
    validate_request,
)
from kvorum.rest.headers import combine_repeated
from kvorum.rest.joined_route import JoinedMiddleware
from kvorum.rest.middleware import (
    CONTEXT,
    OTHER,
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
    error_response,
    may_use_cluster,
)
from kvorum.rest.openapi import MsgspecSchemaPlugin, build_document, openapi_config
from kvorum.rest.probes import Probes
from kvorum.rest.types import RestOptions
from kvorum.rest.urls import KEY_ROUTE, canonical_path, check_length, percent_decode, routing_path
from kvorum.schemas.joined import JOINED_ROUTE
from kvorum.telemetry.spans import RequestSpans

_METHOD_ORDER = ("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS")
_DISCARDED_BYTES_MAX = 16 << 20
"""After a 413, the server reads and discards a body of up to this size to keep the connection."""


def create_app(
    auth: Authenticator,
    options: RestOptions,
    *,
    registry: CollectorRegistry,
    observer: RestObserver | None = None,
    spans: RequestSpans | None = None,
) -> RestApp:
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
        stack: HttpApp = JoinedMiddleware(api, backend, observer, spans)
        stack = ClusterMiddleware(BrowserMiddleware(AuthMiddleware(stack)))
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
        is_joined = method == "POST" and scope["path"] == JOINED_ROUTE
        backend, route = (
            self._backend,
            JOINED_ROUTE if is_joined else self._find_route(scope["path"]),
        )
        context = RequestContext(backend, method, route, backend.auth.anonymous)
        scope.setdefault("state", {})[CONTEXT] = context
        await self._stack(scope, receive, send)


class _Application(Litestar):
    """Litestar without its default plugins, which are unused.

    Those for Pydantic and attrs are slow to import. The one for OpenTelemetry imports whichever
    instrumentation is on PYTHONPATH, and an error in that would stop the node.
    """

    @staticmethod
    def _patch_opentelemetry_middleware(config: AppConfig) -> AppConfig:
        return config

    @staticmethod
    def _get_default_plugins(plugins: list[PluginProtocol]) -> list[PluginProtocol]:
        return plugins


@cache
def create_api() -> Litestar:
    """Build the Litestar application of the REST API. All nodes of a process can share it."""
    # Litestar's types do not know that hooks receive the ``request_class``.
    before_request: Any = _before_request
    exception_handlers: Any = {
        NotFoundException: _not_found,
        MethodNotAllowedException: lambda request, _: _reject_method(
            request, request.context.route
        ),
        ClientException: lambda request, error: _problem(request, InvalidRequest(error.detail)),
        Exception: _problem,
    }
    return _Application(
        route_handlers=[
            keys.KeyController,
            keys.IncrementController,
            keys.RangeController,
            key_history.HistoryController,
            changesets.ChangesetController,
            usage.UsageController,
            mirrors.MirrorController,
            mirrors.InstanceController,
            keys.TxnController,
            watch.WatchController,
            leases.LeaseController,
            locks.LockController,
            locks.ElectionController,
            holders.HolderController,
            auth.SessionController,
            auth.UserController,
            auth.RoleController,
            auth.TokenController,
            keys.CommandController,
            cluster.ClusterController,
            cluster.MemberController,
            maintenance.MaintenanceController,
            retention.RetentionController,
            quotas.QuotaController,
            site.HealthController,
            site.SiteController,
        ],
        dependencies={
            "kv": Provide(provide_kv),
            "request_id": Provide(provide_request_id),
            "check_option": Provide(provide_check_option),
            "label": Provide(provide_label),
        },
        before_request=before_request,
        exception_handlers=exception_handlers,
        request_class=Request,
        response_class=Response,
        openapi_config=openapi_config(),
        plugins=[MsgspecSchemaPlugin()],
        logging_config=None,
        debug=False,
    )


def openapi_document() -> dict[str, Any]:
    return build_document(create_api())


def route_finder(app: Litestar) -> Callable[[str], str]:
    """Return a function that maps a path to its route template.

    A path with slashes inside a parameter, such as ``/leases/a/b``, names nothing that can exist,
    but still belongs to that route and has its methods.
    """
    templates = {route.path_format for route in app.routes if route.path_parameters}
    patterns = [
        (re.compile(re.sub(r"\{\w+\}", ".+", template), re.DOTALL), template)
        for template in sorted(templates, key=lambda template: (-len(template), template))
    ]

    def find(path: str) -> str:
        normalized = "/" + "/".join(filter(None, path.split("/")))
        try:
            return app.asgi_router.handle_routing(normalized, "OPTIONS")[-1]
        except NotFoundException:
            return next(
                (name for pattern, name in patterns if pattern.fullmatch(normalized)), OTHER
            )

    return find


async def _before_request(request: Request) -> Response[None] | None:
    """Respond to OPTIONS, or validate the request against what its handler declares.

    This is a hook rather than a guard, because Litestar copies the handler for each guard.
    """
    if request.method == "OPTIONS":
        if request.context.route == KEY_ROUTE:
            key = percent_decode(request.path_params["key"].encode(), "the key in the path")
            check_length(key, "the key", request.options.key_bytes_max)
        elif request.context.route == "/readyz":  # HAProxy checks with OPTIONS by default.
            await request.backend.probes.readyz(
                has_details=may_use_cluster(request.scope), verbose=False, start_wait_ms=0
            )
        return _options(request, request.context.route)
    validate_request(request)
    await reject_undeclared_body(request)
    return None


def _allowed_methods(request: Request, template: str) -> str:
    routes = [route for route in request.app.routes if isinstance(route, HTTPRoute)]
    methods = {name for route in routes if route.path_format == template for name in route.methods}
    if "GET" in methods:
        methods.add("HEAD")
    return ", ".join(name for name in _METHOD_ORDER if name in methods)


def _options(request: Request, template: str) -> Response[None]:
    allow = _allowed_methods(request, template).encode()
    return Response(EncodedResponse(204, b"", headers=((b"allow", allow),)))


# --- Exception handlers ----------------------------------------------------------------


def _problem(request: Request, error: Exception) -> Response[None]:
    response = error_response(request.scope, error)
    if response.status == 413:
        length = request.header(b"content-length")
        if not length.isdigit() or int(length[:20]) > _DISCARDED_BYTES_MAX:
            response = replace(response, headers=(*response.headers, CLOSE))
    return Response(response)


def _not_found(request: Request, _: Exception) -> Response[None]:
    path = request.scope["path"].rstrip("/")
    if path == "*" and request.method == "OPTIONS":
        return _options(request, KEY_ROUTE)  # That route supports every method.
    template = "/command/{id}" if path == "/command" else request.context.route
    if template != OTHER:
        if request.method == "OPTIONS":
            return _options(request, template)
        if request.method not in _allowed_methods(request, template).split(", "):
            return _reject_method(request, template)
    error: Exception = RequestFailed(UNKNOWN_ROUTE, "no route matches this path; see /swagger")
    if path in ("/key", "/increment"):
        error = InvalidRequest(f"the key is empty; add it to the path, as in {path}/colour")
    elif path == "/command":
        error = InvalidRequest("the request id is empty; add it to the path")
    return _problem(request, error)


def _reject_method(request: Request, template: str) -> Response[None]:
    allow = _allowed_methods(request, template)
    detail = f"{request.context.method} is not allowed here; use {allow}"
    return _problem(
        request, RequestFailed(METHOD_NOT_ALLOWED, detail, ((b"allow", allow.encode()),))
    )
