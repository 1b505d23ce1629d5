"""ASGI middleware: tracing, metrics, the cluster check, browser rules and authentication.

It wraps the Litestar application instead of being registered with it, because Litestar runs its
middleware after routing. Unauthenticated clients must not learn which routes exist, and requests
for unknown routes must be counted too.
"""

from asyncio import CancelledError
from functools import lru_cache
from time import perf_counter
from typing import Any, Final, Protocol
from urllib.parse import urlsplit

from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import InvalidRequest, Rejected, Unauthenticated
from kvorum.mvcc.types import KeyRange
from kvorum.net.asgi import (
    CLIENT_CLOSED_REQUEST,
    BodyReader,
    EncodedResponse,
    Headers,
    HTTPScope,
    Receive,
    Scope,
    Send,
    challenges_for,
    on_start,
)
from kvorum.net.forwarding import RAW_FORWARDING_HEADERS
from kvorum.node.api import (
    Authenticator,
    Caller,
    FrameCache,
    KvService,
    Leadership,
    Operation,
    ProgressNotifier,
    Served,
)
from kvorum.rest import load
from kvorum.rest.browser import cookie_token, login_cookie
from kvorum.rest.errors import WRONG_CLUSTER, ErrorContext, RequestFailed, problem_response
from kvorum.rest.headers import CLUSTER, EXPECTED_CLUSTER, EXPIRES_IN
from kvorum.rest.probes import PROBE_PATHS, Probes
from kvorum.rest.types import RestOptions, TxnRequest
from kvorum.schemas.joined import JOINED_ROUTE
from kvorum.telemetry.spans import Admission, Attributes, RequestSpans, Span

CALLER: Final = "kvorum.caller"
"""The key in ``scope["state"]`` of the caller as the connection knows it, without credentials."""
UNSENT: Final = "kvorum.unsent"
"""The key in ``scope["state"]`` of a function that returns the connection's unsent bytes."""
CONTEXT: Final = "kvorum.context"
"""The key of the :class:`RequestContext` in ``scope["state"]``."""
OTHER: Final = "other"
"""The label of unknown routes and methods, which keeps the number of label values bounded."""

_METHODS: Final = frozenset({"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"})
_SITE_DIRECTORIES: Final = tuple(f"{path}/" for path in load.SITE_FILES)
_UNTRACED: Final = PROBE_PATHS | {"/swagger", "/swagger/{asset}", "/", JOINED_ROUTE}
_UNACCOUNTED: Final = PROBE_PATHS | {"/cluster/info", JOINED_ROUTE}
"""`kvorum dev` polls the one to find the leader. Joined calls are accounted one by one."""
_EXPOSED: Final = (b"etag", b"idempotent-replayed", b"location", b"retry-after")
"""The response headers that other origins may read, besides kvorum's own."""
_LEADER_HIDDEN: Final = Leadership(False, "")


class Backend(Struct, frozen=True):
    """The state that all requests to one node share."""

    auth: Authenticator
    options: RestOptions
    probes: Probes
    bodies: BodyReader
    progress_notifier: ProgressNotifier
    watch_frames: dict[tuple[bool, int], FrameCache]
    """Encoded watch events, by the ``previous`` and ``preview`` parameters."""


class RequestContext(Struct, gc=False):
    """The state of one request."""

    backend: Backend
    method: str
    """As sent. Litestar sees HEAD as GET."""
    route: str
    """The path template, or :data:`OTHER`."""
    kv: KvService
    """The service with the caller's permissions. Handlers get no other."""
    request_id: str = ""
    keys: tuple[KeyRange, int] | None = None
    """The range and the number of keys that were listed or deleted, for load accounting."""
    txn: TxnRequest | None = None
    """The transaction or batch in the body, for load accounting."""


def context_of(scope: Scope) -> RequestContext:
    context: RequestContext = scope["state"][CONTEXT]
    return context


def may_use_cluster(scope: HTTPScope) -> bool:
    """Return whether the caller has authenticated, or is served without that."""
    context = context_of(scope)
    auth = context.backend.auth
    return context.kv is not auth.anonymous or auth.serves_anonymously(caller_of(scope))


def error_response(scope: HTTPScope, error: Exception) -> EncodedResponse:
    """Build the RFC 9457 error response for an exception.

    It names the leader only to callers that may use the cluster.
    """
    context = context_of(scope)
    leadership = context.kv.leadership() if may_use_cluster(scope) else _LEADER_HIDDEN
    return problem_response(
        error,
        ErrorContext(
            context.method, context.route, scope["raw_path"], leadership, context.request_id
        ),
    )


def method_label(method: str) -> str:
    return method if method in _METHODS else OTHER


class HttpApp(Protocol):
    """An ASGI application that handles only HTTP, and finds a request context in the scope."""

    async def __call__(self, scope: HTTPScope, receive: Receive, send: Send, /) -> None: ...


# --- The cluster's identity ------------------------------------------------------------


class ClusterMiddleware(Struct):
    """Name the cluster in every response, and respond with 421 if the client expects another.

    This precedes authentication, because the credentials are meant for the other cluster too.
    """

    app: HttpApp

    async def __call__(self, scope: HTTPScope, receive: Receive, send: Send) -> None:
        tag = context_of(scope).backend.auth.internal.cluster_uid.tag
        send = on_start(send, lambda _, sent: sent.insert(0, (CLUSTER, tag())))
        for name, value in scope["headers"]:
            if name == EXPECTED_CLUSTER and value.strip() != tag():
                error = RequestFailed(
                    WRONG_CLUSTER,
                    f"the request is for cluster {value[:100].decode('latin-1')}, but this node's "
                    f"is {tag().decode()}; nothing was applied, check the endpoint",
                )
                await error_response(scope, error)(scope, receive, send)
                return
        await self.app(scope, receive, send)


# --- Authentication --------------------------------------------------------------------


class AuthMiddleware(Struct):
    """Authenticate the caller, and put a service with their permissions into the context.

    It responds with 401 or 403 to missing or invalid credentials, 429 if the user is rate limited,
    and 503 if the credentials cannot be checked now.
    """

    app: HttpApp

    async def __call__(self, scope: HTTPScope, receive: Receive, send: Send) -> None:
        context, path = context_of(scope), scope["path"].rstrip("/")
        auth = context.backend.auth
        is_logout = path == "/auth/logout" and scope["method"] == "POST"
        if is_logout and cookie_token(scope, auth.cluster_id):
            # The browser forgets its login even if that cannot be revoked, as without a leader.
            cookie = login_cookie(scope, auth.cluster_id, "")
            send = on_start(send, lambda _, sent: sent.append((b"set-cookie", cookie)))
        if path == "/readyz" or (path == "/metrics" and auth.has_public_metrics):
            context.kv = await _optional_login(auth, caller_of(scope))
        elif not _is_public(path):
            caller = caller_of(scope)
            # A keep-alive over the rate limit is delayed: rejecting it could expire the lease.
            may_wait = context.route == "/leases/{id}/keepalive"
            try:
                context.kv = auth.cached_service(caller) or await auth.service_for(
                    caller, may_wait=may_wait
                )
            except (InvalidRequest, Rejected) as error:
                response = error_response(scope, error)
                if isinstance(error, Unauthenticated):
                    challenges = challenges_for(dict(scope["headers"]))
                    response = replace(response, headers=((b"www-authenticate", challenges),))
                await response(scope, receive, send)
                return
            if left_s := context.kv.expires_in_s:
                send = on_start(send, lambda _, sent: sent.append((EXPIRES_IN, b"%d" % left_s)))
        await self.app(scope, receive, send)


def caller_of(scope: HTTPScope) -> Caller:
    """Return the caller's address and credentials. Two Authorization headers match no user."""
    backend = context_of(scope).backend
    sent = [value for name, value in scope["headers"] if name == b"authorization"]
    if not sent and (token := cookie_token(scope, backend.auth.cluster_id)):
        sent = [b"Bearer " + token]
    caller: Caller | None = scope["state"].get(CALLER)
    if caller is None:
        client = scope["client"]
        caller = Caller(address=client[0] if client else "")
    return replace(
        caller,
        authorization=b", ".join(sent),
        unknown_host=backend.options.browsers.unknown_host(scope),
        is_forwarded=any(name in RAW_FORWARDING_HEADERS for name, _ in scope["headers"]),
    )


def _is_public(path: str) -> bool:
    """Return whether a path needs no credentials. The pages' files contain no cluster data."""
    return path in ("/livez", "/auth/login", *load.SITE_FILES) or path.startswith(_SITE_DIRECTORIES)


async def _optional_login(auth: Authenticator, caller: Caller) -> KvService:
    """Authenticate the caller, but treat missing or invalid credentials as anonymous.

    Bad credentials on a probe must not make a node appear unready.
    """
    if not (caller.authorization or caller.certificate or caller.is_owner):
        return auth.anonymous
    try:
        return await auth.service_for(caller)
    except InvalidRequest, Rejected:
        return auth.anonymous


# --- Browsers --------------------------------------------------------------------------


class CorsMiddleware(Struct):
    """Let the pages of allowed origins read each response, with all of its ``Kvorum-`` headers.

    It must wrap every middleware that adds such a header or responds on its own.
    """

    app: HttpApp

    async def __call__(self, scope: HTTPScope, receive: Receive, send: Send) -> None:
        if origin := _allowed_origin(scope):
            send = on_start(send, lambda _, sent: sent.extend(_cors_headers(origin, sent)))
        await self.app(scope, receive, send)


def _allowed_origin(scope: HTTPScope) -> bytes:
    """Return the request's Origin header if ALLOWED_ORIGINS lists it, and otherwise b""."""
    rules = context_of(scope).backend.options.browsers
    if not rules.origins:
        return b""
    origin = next((value for name, value in scope["headers"] if name == b"origin"), b"")
    return origin if rules.allows(origin) else b""


def _cors_headers(origin: bytes, sent: list[tuple[bytes, bytes]]) -> Headers:
    own = [name for name, _ in sent if name.startswith(b"kvorum-")]
    return (
        (b"access-control-allow-origin", origin),
        (b"access-control-expose-headers", b", ".join([*_EXPOSED, *own])),
        (b"vary", b"origin"),
    )


class BrowserMiddleware(Struct):
    """Enforce the :class:`~kvorum.rest.browser.BrowserRules`, and answer CORS preflight requests.

    A browser that opens ``/`` is redirected to the console, which needs no credentials to load.
    """

    app: HttpApp

    async def __call__(self, scope: HTTPScope, receive: Receive, send: Send) -> None:
        rules = context_of(scope).backend.options.browsers
        try:
            rules.check(scope)
        except InvalidRequest as error:
            await error_response(scope, error)(scope, receive, send)
            return
        app: HttpApp = _TO_CONSOLE if scope["path"] == "/" and _opens_page(scope) else self.app
        if scope["method"] == "OPTIONS" and _allowed_origin(scope):
            headers = dict(reversed(list(scope["headers"])))
            if b"access-control-request-method" in headers:
                app = _preflight(headers.get(b"access-control-request-headers", b""))
        await app(scope, receive, send)


# The location is relative, since a proxy may add a prefix.
_TO_CONSOLE: Final = EncodedResponse(302, b"", headers=((b"location", b"console/"),))


def _opens_page(scope: HTTPScope) -> bool:
    """Return whether a browser wants a page. Some HTTP libraries also accept HTML by default."""
    return (
        scope["method"] == "GET"
        and _header(scope, b"user-agent").startswith("Mozilla/")
        and "text/html" in _header(scope, b"accept")
    )


def _preflight(requested_headers: bytes) -> EncodedResponse:
    allowed = (
        (b"access-control-allow-methods", b"GET, HEAD, POST, PUT, PATCH, DELETE"),
        (b"access-control-allow-headers", requested_headers),
        (b"access-control-max-age", b"600"),
    )
    return EncodedResponse(204, b"", headers=allowed)


# --- Metrics and traces ----------------------------------------------------------------


class RestObserver(Protocol):
    """The receiver of request metrics, called once per request."""

    def request(self, route: str, method: str, status: int, seconds: float) -> None: ...


class MetricsMiddleware(Struct):
    """Record each request when its response starts, so a stream's lifetime is not counted."""

    app: HttpApp
    observer: RestObserver

    async def __call__(self, scope: HTTPScope, receive: Receive, send: Send) -> None:
        context, start_s, is_recorded = context_of(scope), perf_counter(), False

        def record(status: int, _headers: object = None) -> None:
            nonlocal is_recorded
            is_recorded = True
            method = method_label(context.method)
            self.observer.request(context.route, method, status, perf_counter() - start_s)

        try:
            await self.app(scope, receive, on_start(send, record))
        except CancelledError:
            if not is_recorded:
                record(CLIENT_CLOSED_REQUEST)
            raise
        finally:
            if not is_recorded:
                record(500)


class LoadMiddleware(Struct):
    """Account each request to its client and keys. Probes are left out."""

    app: HttpApp

    async def __call__(self, scope: HTTPScope, receive: Receive, send: Send) -> None:
        if context_of(scope).route in _UNACCOUNTED:
            await self.app(scope, receive, send)
            return
        exchange = _Exchange(scope, receive, send)
        try:
            await self.app(scope, exchange.receive, exchange.send)
        except CancelledError:
            exchange.account(CLIENT_CLOSED_REQUEST, 0)
            raise


class _Exchange:
    """Measures one request. It is accounted with the first chunk of its response."""

    __slots__ = ("_is_counted", "_receive", "_received", "_scope", "_send", "_start_s", "_status")

    def __init__(self, scope: HTTPScope, receive: Receive, send: Send) -> None:
        self._scope, self._receive, self._send = scope, receive, send
        self._received = self._status = 0
        self._is_counted = False
        self._start_s = perf_counter()

    async def receive(self) -> Any:
        message: Any = await self._receive()
        self._received += len(message.get("body", b""))
        return message

    async def send(self, message: Any) -> None:
        await self._send(message)
        if message["type"] == "http.response.start":
            self._status = message["status"]
        else:
            self.account(self._status, len(message.get("body", b"")))

    def account(self, status: int, sent: int) -> None:
        context, now_s = context_of(self._scope), perf_counter()
        accounts, route = context.kv.accounts, context.route
        is_first, self._is_counted = not self._is_counted, True
        received, seconds = self._received if is_first else 0, 0.0
        if is_first and route not in load.STREAMS and not route.startswith(load.SITE_FILES):
            seconds = 0.0 if route.startswith(load.WAITING) else now_s - self._start_s
            weight = accounts.sampler.request(received + sent, seconds, now_s)
        else:  # It is counted, but never logged as slow or large.
            weight = accounts.sampler.message(sent, now_s)
        if weight:
            served = Served(
                user=context.kv.user,
                address=caller_of(self._scope).address,
                operation=self._operation(context),
                received_bytes=received,
                sent_bytes=sent,
                seconds=seconds,
                error=load.error_of(status),
                requests=int(is_first),
                unsent_bytes=self._scope["state"].get(UNSENT, lambda: 0),
            )
            accounts.record(served, weight)

    def _operation(self, context: RequestContext) -> Operation:
        method, route = method_label(context.method), context.route
        if context.txn is not None:
            return load.txn_operation(route, context.txn)
        query = self._scope["query_string"]
        keys, count = context.keys or (
            load.keys_in_url(route, self._scope["raw_path"], query),
            1 if route.endswith("/{key}") else None,
        )
        return Operation(f"{method} {route}", load.path_of(method, route, query), keys, count)


class TracingMiddleware(Struct):
    """Create a span for each sampled request, under the client's W3C trace context if it has one.

    Spans name the route but not the path or the query, which contain keys.
    """

    app: HttpApp
    spans: RequestSpans

    async def __call__(self, scope: HTTPScope, receive: Receive, send: Send) -> None:
        spans, context = self.spans, context_of(scope)
        admission = spans.admit(_header(scope, b"traceparent"), _header(scope, b"tracestate"))
        if admission is None or context.route in _UNTRACED:
            await self.app(scope, receive, send)
            return
        host = next((value for name, value in scope["headers"] if name == b"host"), b"")
        origin = RequestAddress(scope["scheme"], scope["http_version"], host[:255], scope["server"])
        span, error = start_span(admission, context.method, context.route, origin), ""

        def record(status: int, headers: list[tuple[bytes, bytes]]) -> None:
            set_status(span, status)
            if not any(header == b"content-length" for header, _ in headers):
                span.end(spans.now_ns())  # The span of a stream ends when the stream starts.

        try:
            with spans.activate(span):
                await self.app(scope, receive, on_start(send, record))
        except BaseException as failure:
            error = type(failure).__qualname__
            raise
        finally:
            span.end(spans.now_ns(), error)


def _header(scope: HTTPScope, wanted: bytes) -> str:
    return b",".join([value for name, value in scope["headers"] if name == wanted]).decode(
        "latin-1"
    )


class RequestAddress(Struct, frozen=True, gc=False):
    """How a request addressed this node. ``server`` is used if ``host`` is missing or invalid."""

    scheme: str | None
    http_version: str
    host: bytes
    server: tuple[str, int | None] | None


def start_span(admission: Admission, method: str, route: str, origin: RequestAddress) -> Span:
    """Start a span by OpenTelemetry's conventions for HTTP servers, but without the path."""
    return admission.start(*_describe(method_label(method), route, origin))


@lru_cache(maxsize=256)
def _describe(method: str, route: str, origin: RequestAddress) -> tuple[str, Attributes]:
    try:
        url = urlsplit("//" + origin.host.decode("latin-1"))
        address, port = url.hostname, url.port
    except ValueError:
        address, port = None, None
    if not address:
        address, port = origin.server or (None, None)
    attributes = {
        "http.request.method": "_OTHER" if method == OTHER else method,
        "url.scheme": origin.scheme,
        "network.protocol.version": origin.http_version,
        "server.address": address,
        "server.port": port,
        "http.route": None if route == OTHER else route,
    }
    name = ("HTTP" if method == OTHER else method) + ("" if route == OTHER else f" {route}")
    return name, {key: value for key, value in attributes.items() if value}


def set_status(span: Span, status: int) -> None:
    span.set("http.response.status_code", status)
    if status >= 500:
        span.fail(str(status))
