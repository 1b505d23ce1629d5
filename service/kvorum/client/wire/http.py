"""HTTP building blocks that the sync and async clients share.

This module covers descriptions of connection errors, credentials, tracing, and HTTP/1.1 encoding
and parsing. Calls use this HTTP/1.1 code instead of httpx, whose overhead per call exceeds a node's
response time, and whose import takes longer than most commands. httpx carries only the calls
through a transport that the user supplied.
"""

import os
import re
import select
import socket
import struct
import sys
import time
from base64 import b64encode, urlsafe_b64decode
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from contextvars import ContextVar
from functools import cache, lru_cache, partial
from math import inf
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol
from urllib.parse import urlsplit

import msgspec
from httptools import (
    HttpParserCallbackError,
    HttpParserError,
    HttpParserUpgrade,
    HttpResponseParser,
)

from kvorum.client.errors import ClientError, InvalidRequest, UnexpectedAnswer
from kvorum.client.interruptions import raise_interruption
from kvorum.client.log import log
from kvorum.client.request import Call, Query, Response
from kvorum.client.wire.retry import PROBE, UNIX, Cause, NoResponse, Send
from kvorum.util.dns import LookupFailed, Name
from kvorum.util.saved_text import with_home

if TYPE_CHECKING:
    import httpx
    from opentelemetry.context import Context
    from opentelemetry.propagators.textmap import TextMapPropagator
    from opentelemetry.trace import Tracer


# --- Connection errors -----------------------------------------------------------------------

RESPONSE_BYTES_MAX = 256 << 20
"""Larger than any page or value, so a longer response cannot be from a node."""

_USER_AGENT = ("user-agent", "kvorum-client")

NO_REST_PORT = "this port does not speak plain HTTP: use the node's REST_ADDRESS"

UNKNOWN_CA = "cannot be reached: its certificate is signed by an unknown CA"
_NEEDS_CERTIFICATE = (
    "this port requires a client certificate: use the node's REST_ADDRESS, or give the client one"
)
_REJECTED = "the node rejected the client certificate"
_CERTIFICATE_ERRORS = (
    ("alert certificate required", _NEEDS_CERTIFICATE),
    ("unsupported certificate", f"{_REJECTED}: it is not valid for client authentication"),
    ("alert unknown ca", f"{_REJECTED}: it is signed by a CA that the node does not trust"),
    ("alert certificate expired", f"{_REJECTED}: it has expired"),
    ("unsuitable certificate purpose", "its certificate is not valid for server authentication"),
    ("unable to get local issuer certificate", UNKNOWN_CA),
    ("self-signed certificate", UNKNOWN_CA),
    ("self signed certificate", UNKNOWN_CA),  # OpenSSL 1.1
)
"""Fragments of OpenSSL's certificate errors, each with the message to report instead."""

_NO_TLS = re.compile("WRONG_VERSION_NUMBER|RECORD_LAYER_FAILURE")  # The second is OpenSSL 3.2+.
_OTHER_HOST = re.compile("(Hostname|IP address) mismatch")


def connection_failure(error: Exception, *, was_sent: bool, no_server: bool = False) -> NoResponse:
    """Describe a connection that could not be established, or broke before the response."""
    message = re.sub(r"^\[Errno -?\d+\] ", "", str(error)) or type(error).__name__
    if isinstance(error, TimeoutError):
        message = "timed out"
    for fragment, reason in _CERTIFICATE_ERRORS:  # No request is read before the handshake.
        if fragment in message:
            cause = Cause.UNKNOWN_CA if reason is UNKNOWN_CA else Cause.WRONG_CERTIFICATE
            text = reason + _missing_ca_file() if cause is Cause.UNKNOWN_CA else reason
            return NoResponse(text, was_sent=False, no_server=True, is_permanent=True, cause=cause)
    if was_sent:
        return NoResponse(message, was_sent=True)
    if _NO_TLS.search(message):
        reason = "this port does not use TLS: use http://"
        cause = Cause.OTHER_PROTOCOL
        return NoResponse(reason, was_sent=False, no_server=True, is_permanent=True, cause=cause)
    reason, is_permanent = f"cannot be reached: {message}", "certificate verify failed" in message
    cause = Cause.OTHER if is_permanent else Cause.UNREACHABLE
    if _OTHER_HOST.search(message):
        cause = Cause.WRONG_CERTIFICATE
    return NoResponse(
        reason, was_sent=False, no_server=no_server, is_permanent=is_permanent, cause=cause
    )


def connect_failure(error: OSError, lookup: LookupFailed | None = None) -> NoResponse:
    """Describe why no connection was established. A failed DNS ``lookup`` explains a timeout."""
    if isinstance(error, TimeoutError) and lookup is not None:
        error = lookup
    is_timeout = (
        error.is_timeout if isinstance(error, LookupFailed) else isinstance(error, TimeoutError)
    )
    return connection_failure(error, was_sent=False, no_server=not is_timeout)


def _missing_ca_file() -> str:
    """Return a remark if KVORUM_CACERT names a missing file, which is not an error by itself."""
    file = with_home(os.environ.get("KVORUM_CACERT", ""))
    if not file or os.path.exists(file):  # noqa: PTH110  # Path's method can raise
        return ""
    return f" (KVORUM_CACERT names {file}, which does not exist)"


def timeout_failure(step: Send, *, has_started: bool = False) -> NoResponse:
    """Describe an attempt that timed out after the request was sent."""
    if has_started:
        return NoResponse("timed out while reading the response", was_sent=True)
    return NoResponse(f"no response within {step.read_timeout_s:.3g} s", was_sent=True)


def check_response_size(size_bytes: int) -> None:
    if size_bytes > RESPONSE_BYTES_MAX:
        raise UnexpectedAnswer(f"the response is larger than {RESPONSE_BYTES_MAX} bytes")


type FileName = str | Path | None

# --- Tracing ---------------------------------------------------------------------------------

type OnSend = Callable[[str], None]
"""A callback that receives the endpoint of each attempt."""


type MakeSpan = Callable[[Call[Any]], AbstractContextManager[OnSend]]
"""A factory for the context manager that wraps one call and all its attempts."""


class TracerProvider(Protocol):
    """An OpenTelemetry ``TracerProvider``. That package is optional, so its class is not used."""

    def get_tracer(self, name: str, /) -> Any: ...


def span_maker(provider: TracerProvider | None) -> MakeSpan:
    """Return a factory of OpenTelemetry database client spans, or a no-op without a provider.

    Spans never contain keys or values. OpenTelemetry is imported only if it is used.
    """
    if provider is None:
        no_span = nullcontext[OnSend](lambda _endpoint: None)
        return lambda _call: no_span
    return partial(_span, provider.get_tracer("kvorum.client"))


@contextmanager
def _span(tracer: Tracer, call: Call[Any]) -> Iterator[OnSend]:
    from opentelemetry.trace import SpanKind, Status, StatusCode  # noqa: PLC0415  # optional

    attributes = {"db.system.name": "kvorum", "db.operation.name": call.operation}
    with tracer.start_as_current_span(
        call.operation,
        context=_parent_context(),
        kind=SpanKind.CLIENT,
        attributes=attributes,
        record_exception=False,  # The message may contain a key.
        set_status_on_exception=False,
    ) as span:

        def on_send(endpoint: str) -> None:
            url = urlsplit(base_url(endpoint))
            span.set_attribute("server.address", url.hostname or "")
            span.set_attribute("server.port", url.port or (443 if url.scheme == "https" else 80))

        try:
            yield on_send
        except BaseException as error:
            kind = error.problem.kind if isinstance(error, ClientError) and error.problem else ""
            span.set_attribute("error.type", kind or type(error).__qualname__)
            span.set_status(Status(StatusCode.ERROR))
            raise


def context_headers() -> tuple[tuple[str, str], ...]:
    """Return the W3C Trace Context headers of the current span, if there is one."""
    if "opentelemetry.trace" not in sys.modules:  # No span can exist.
        return ()
    carrier: dict[str, str] = {}
    _propagator().inject(carrier, _parent_context())
    return tuple(carrier.items())


@cache
def _propagator() -> TextMapPropagator:
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator  # noqa: PLC0415  # optional

    return TraceContextTextMapPropagator()


class WaitingCaller:
    """The trace context of a caller that waits for the first result of background work.

    The work's requests belong to the caller's trace only for as long as ``is_waiting`` holds.
    """

    def __init__(self, is_waiting: Callable[[], bool]) -> None:
        self.is_waiting = is_waiting
        self.context: Context | None = None
        if "opentelemetry.trace" in sys.modules:
            from opentelemetry.context import get_current  # noqa: PLC0415  # optional

            self.context = get_current()


_waiting_caller: ContextVar[WaitingCaller | None] = ContextVar("waiting_caller", default=None)


def leave_trace(caller: WaitingCaller | None) -> None:
    """Drop the span that a new background task or thread has inherited, and would outlive."""
    _waiting_caller.set(caller)
    if "opentelemetry.trace" in sys.modules:
        from opentelemetry import context, trace  # noqa: PLC0415  # optional

        context.attach(trace.set_span_in_context(trace.INVALID_SPAN))


def _parent_context() -> Context | None:
    """Return the trace context of a waiting caller, or None if the current one applies."""
    caller = _waiting_caller.get()
    if caller is None or not caller.is_waiting():
        return None
    from opentelemetry.trace import get_current_span  # noqa: PLC0415  # optional

    return None if get_current_span().get_span_context().is_valid else caller.context


# --- HTTP/1.1 --------------------------------------------------------------------------------

IDLE_MAX = 20
"""The maximum number of idle connections per endpoint."""
CONNECTING_MAX = 16
"""The maximum number of concurrent connection attempts per endpoint.

Further calls wait for a new or released connection, so a burst of 1,000 calls does not cause 1,000
TLS handshakes.
"""
IDLE_S = 4.0
"""How long an idle connection is reused.

Proxies may close it after as little as five seconds. A request that meets such a close may have
been received, which leaves the outcome of a write without a request ID unknown.
"""
KEPT_IDLE_S = 600.0
"""The same for keep-alives, which are safe to retry. Nodes close it after 620 seconds."""
FRESH_S = 0.001
"""A connection that has received data this recently is not polled before a repeatable call.

The poll would miss a close that is on its way anyway, and that takes about as long.
"""
_SPACE = ord(" ")
_FIRST_BYTE = ord("H")
_WITH_BODY = ("PATCH", "POST", "PUT")
_RECONNECT_STATUSES = (421, 503, 504)
"""The node may be partitioned, or in another cluster.

Behind a load balancer, only a new connection reaches another.
"""
_NO_LINGER = struct.pack("HH" if sys.platform == "win32" else "ii", 1, 0)


class NotHttpError(ConnectionError):
    """The server responded with something other than HTTP/1.1."""


class _OtherTextError(ConnectionError):
    """The server responded with other text, such as SSH's. A broken proxy could do so too."""


class HttpOrigin(NamedTuple):
    """The host and port of an endpoint. ``name`` is the value of the Host header."""

    host: str
    port: int
    is_tls: bool
    name: str

    @property
    def dns_name(self) -> Name:
        return self.host, self.port


def socket_endpoint(socket_file: str | Path) -> str:
    """Return the endpoint by which routing, results and messages name a Unix socket."""
    if str(socket_file).startswith("/proc/self/"):  # Other processes need the real path.
        socket_file = Path(socket_file).resolve()
    return f"{UNIX}{socket_file}"


@lru_cache(100)
def short_socket_path(path: str) -> str:
    """Return a path by which to connect. It is cached, because it may use a file descriptor."""
    from kvorum.util.addresses import socket_path  # noqa: PLC0415  # rarely needed

    try:
        return socket_path(Path(path))
    except OSError as error:
        raise InvalidRequest(f"cannot open the directory of {path}: {error.strerror}") from error


def base_url(endpoint: str) -> str:
    """Return the URL for requests to an endpoint. A Unix socket has no host of its own."""
    return "http://localhost" if endpoint.startswith(UNIX) else endpoint


@lru_cache(1000)
def parse_origin(endpoint: str) -> HttpOrigin:
    """Parse an endpoint URL. Raise ``InvalidRequest`` if the host name is not valid IDNA."""
    url = urlsplit(base_url(endpoint))
    host = url.hostname or ""
    if not host.isascii():
        import idna  # noqa: PLC0415  # rarely needed; a dependency of httpx

        try:
            host = idna.encode(host).decode()
        except idna.IDNAError as error:
            raise InvalidRequest(f"{host} is not a valid host name: {error}") from error
    default_port = 443 if url.scheme == "https" else 80
    port = url.port or default_port
    name = f"[{host}]" if ":" in host else host
    name = name if port == default_port else f"{name}:{port}"
    return HttpOrigin(host, port, url.scheme == "https", name)


def idle_limit_s(call: Call[Any]) -> float:
    """Return how long a connection may have been idle to carry a call.

    A stream opens its own, so that it leaves the idle ones to the calls that renew leases.
    """
    if call.is_stream:
        return 0.0
    return KEPT_IDLE_S if call.keeps_connection else IDLE_S


class Deadline:
    """The time at which an attempt ends unless the node sends something."""

    __slots__ = ("_end_s", "_read_timeout_s", "at_s")

    def __init__(self, step: Send, now_s: float) -> None:
        self.at_s = now_s + step.read_timeout_s
        self._read_timeout_s = step.read_timeout_s
        self._end_s = now_s + step.total_s

    def extend(self, now_s: float) -> None:
        self.at_s = min(now_s + self._read_timeout_s, self._end_s)


def needs_poll(call: Call[Any], idle_s: float) -> bool:
    """Return whether to check that a connection is still open, before it carries a call."""
    return idle_s >= FRESH_S or not call.is_repeatable


def probe_for(step: Send, within_s: float) -> tuple[Send, bytes]:
    """Return an attempt and its request, which ask a server for its cluster without credentials."""
    probe = Send(step.endpoint, PROBE, within_s, within_s, within_s)
    return probe, build_request(probe, (_USER_AGENT,))


def cluster_tag_of(response: Response) -> str:
    return response.headers.get("kvorum-cluster", "")


def build_request(step: Send, default_headers: Query) -> bytes:
    """Serialise an attempt as an HTTP/1.1 request. Raise ``InvalidRequest`` for a bad header."""
    call = step.call
    content = call.content or b""
    headers = (
        ("host", parse_origin(step.endpoint).name),
        *default_headers,
        *call.header_list(),
        *step.headers,
        *context_headers(),
    )
    if content or call.method in _WITH_BODY:
        headers += (("content-length", str(len(content))),)
    lines = "\r\n".join(map(": ".join, headers))
    head = f"{call.method} {call.target} HTTP/1.1\r\n{lines}\r\n\r\n"
    try:
        encoded = head.encode("ascii")
    except UnicodeEncodeError as error:
        raise InvalidRequest(f"a header is not ASCII text: {error}") from error
    if len(encoded) - len(encoded.translate(None, b"\r\n\0")) != 2 * (len(headers) + 2):
        raise InvalidRequest("a header must not contain line breaks")
    return encoded + content


@lru_cache(256)
def _decoded_field(field: tuple[bytes, bytes]) -> tuple[str, str]:
    """Decode a header. Most are the same in every response."""
    return field[0].decode("latin-1").lower(), field[1].decode("latin-1")


class ResponseReader:
    """An incremental parser for one response. Trailing data makes the connection unusable.

    With ``is_stream``, a response with status 200 is ready once its headers have arrived. Its body
    then has no size limit, because the caller removes it in parts with :meth:`take_body`.

    Of a repeated header, the last value counts. The client reads no header that is a list.
    """

    __slots__ = (
        "_body",
        "_fields",
        "_has_head",
        "_headers",
        "_is_stream",
        "_parser",
        "_size_bytes",
        "_status",
        "has_started",
        "is_complete",
        "is_reusable",
        "is_streaming",
        "on_header",
    )

    def __init__(self, *, is_stream: bool = False) -> None:
        self._fields: dict[bytes, bytes] = {}
        self.on_header = self._fields.__setitem__  # A method would be called for each header.
        self._parser = HttpResponseParser(self)
        self._is_stream = is_stream
        self._status = 0
        self._headers: dict[str, str] = {}
        self._body: list[bytes] = []
        self._size_bytes = 0
        self._has_head = False
        self.has_started = False
        self.is_complete = False
        self.is_reusable = False
        """Whether another request can be sent on the connection."""
        self.is_streaming = False
        """Whether the headers of a successful stream have arrived."""

    def take(self, data: bytes | memoryview) -> None:
        """Feed bytes received from the socket to the HTTP response parser.

        Raises ``ConnectionError`` for invalid HTTP, and ``UnexpectedAnswer`` if the response is too
        large.
        """
        if self.is_complete:
            self.is_reusable = False
            return
        if not self.has_started and (not data or data[0] < _SPACE):
            raise NotHttpError
        if not self.has_started and data[0] != _FIRST_BYTE:
            raise _OtherTextError
        self.has_started = True
        self._feed(data)
        if not self.is_streaming:
            self._size_bytes += len(data)
            check_response_size(self._size_bytes)

    def _feed(self, data: bytes | memoryview) -> None:
        try:
            self._parser.feed_data(data)
        except HttpParserCallbackError as error:  # Wraps, for example, KeyboardInterrupt.
            self.is_reusable = False
            raise (error.__context__ or error) from None
        except (HttpParserError, HttpParserUpgrade) as error:
            if not self.is_complete:
                raise ConnectionError(f"the response is not valid HTTP: {error}") from error
            self.is_reusable = False
        if self.is_complete:
            del self._parser  # It refers to this object, so only a collection would free the two.

    def end(self) -> None:
        """Handle end of file. Raise ``ConnectionError`` if the response is incomplete."""
        if not self.has_started:
            raise ConnectionError("Server disconnected without sending a response.")
        has_length = "content-length" in self._headers or "transfer-encoding" in self._headers
        if has_length or not self._has_head:
            raise ConnectionError("the connection closed in the middle of the response")
        self._status = self._parser.get_status_code()
        self.is_complete = True

    def response(self, endpoint: str) -> Response:
        """Return the response once it is complete, or only its headers if it is streaming."""
        body = b"" if self.is_streaming else self.take_body()
        return Response(self._status, self._headers, body, endpoint)

    def take_body(self) -> bytes:
        """Remove and return the part of the body that has arrived."""
        body = b"".join(self._body)
        self._body.clear()
        return body

    # --- httptools callbacks -----------------------------------------------------------------

    def on_message_begin(self) -> None:
        if self.is_complete:
            self.is_reusable = False

    def on_headers_complete(self) -> None:
        if self.is_complete:
            return
        self._has_head = True
        self._headers = dict(map(_decoded_field, self._fields.items()))
        if self._is_stream and self._parser.get_status_code() == 200:
            self._status = 200
            self.is_streaming = True

    def on_body(self, part: bytes) -> None:
        if not self.is_complete:
            self._body.append(part)

    def on_message_complete(self) -> None:
        if self.is_complete:
            return
        status = self._parser.get_status_code()
        if status < 200:  # An interim response; the final one follows.
            self._fields.clear()
            self._has_head = False
            return
        self._status = status
        self.is_complete = True
        self.is_reusable = self._parser.should_keep_alive() and status not in _RECONNECT_STATUSES


def is_readable(fd: int) -> bool:
    """Return whether a socket is readable. For an idle connection, that means it was closed."""
    if not hasattr(select, "poll"):  # on Windows
        return bool(select.select([fd], [], [], 0)[0])
    waiting = select.poll()
    waiting.register(fd, select.POLLIN)
    return bool(waiting.poll(0))


def reset_on_close(connection: socket.socket) -> None:
    """Make closing a socket discard its unsent data, and reset the connection.

    After an ordinary close, the kernel keeps retransmitting an abandoned request for minutes.
    """
    with suppress(OSError):  # It is already closed or reset.
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _NO_LINGER)


def read_failure(error: OSError) -> NoResponse:
    """Describe a connection error or protocol error that occurred after the request was sent."""
    if isinstance(error, NotHttpError):
        return NoResponse(NO_REST_PORT, was_sent=False, no_server=True, cause=Cause.OTHER_PROTOCOL)
    if isinstance(error, _OtherTextError):
        return NoResponse(NO_REST_PORT, was_sent=True, cause=Cause.OTHER_PROTOCOL)
    return connection_failure(error, was_sent=True)


# --- Credentials -----------------------------------------------------------------------------

type RenewToken = Callable[[], str]
"""A callback that returns a new token. It returns "" or raises ``OSError`` if there is none yet."""


def authorization(user: str = "", password: str = "", token: str = "") -> Query:
    """Return the ``Authorization`` header for the credentials, or no header if there are none."""
    if token and user:
        raise InvalidRequest("specify either a token or a user and password, not both")
    if token:
        if not token.isascii() or not token.isprintable() or " " in token:
            raise InvalidRequest("the token contains invalid characters")
        return (("authorization", f"Bearer {token}"),)
    if not user:
        if password:
            raise InvalidRequest("a password was given without a user")
        return ()
    if ":" in user:
        raise InvalidRequest("a user name must not contain a colon")
    pair = f"{user}:{password}".encode("utf-8", "surrogateescape")
    return (("authorization", f"Basic {b64encode(pair).decode()}"),)


_RENEW_BEFORE_S = 30.0
"""How long before a JWT expires it is renewed. Kubernetes replaces one at least 120 s before."""
_RENEW_PAUSE_S = 10.0
_EXPIRES_IN = "kvorum-credential-expires-in"


class _Claims(msgspec.Struct):
    exp: float


def _expiry_of(credentials: Query) -> float:
    """Return the Unix time at which a bearer JWT expires, or infinity for other credentials."""
    for _, value in credentials:
        if value.startswith("Bearer eyJ"):
            with suppress(IndexError, ValueError):  # The node rejects a malformed one.
                claims = urlsafe_b64decode(value.split(".")[1])
                return msgspec.json.decode(claims, type=_Claims).exp
    return inf


class Identity:
    """The User-Agent and Authorization headers of a client. Thread-safe."""

    def __init__(self, credentials: Query = (), renew_token: RenewToken | None = None) -> None:
        self._renew_token = renew_token
        self._reload_at_s = -inf
        self._warned_of: Query = ()
        self._use(credentials)

    def _use(self, credentials: Query) -> None:
        self.headers = (_USER_AGENT, *credentials)
        self._renew_at_s = _expiry_of(credentials) - _RENEW_BEFORE_S

    def current_headers(self) -> Query:
        """Return the headers for a request, after renewing a JWT that is about to expire.

        A 401 would come too late: while authentication is optional, a node sends none.
        """
        if self._renew_at_s < inf and self._renew_at_s <= (now_s := time.time()):
            self._renew()
            self._renew_at_s = max(self._renew_at_s, now_s + _RENEW_PAUSE_S)
        return self.headers

    def is_renewed(self, headers: Query) -> bool:
        """After a 401, try to renew the token. Return whether ``headers`` are now outdated."""
        if self.headers == headers:
            self._renew()
        return self.headers != headers

    def check_expiry(self, headers: Query, response: Response) -> None:
        """If the node says that ``headers`` expire soon, renew the token, or else warn once."""
        left = response.headers.get(_EXPIRES_IN)
        if left is None or not left.isdecimal() or self.headers != headers:
            return
        if (now_s := time.monotonic()) >= self._reload_at_s:
            self._reload_at_s = now_s + _RENEW_PAUSE_S
            self._renew()
        if self.headers == headers and self._warned_of != headers:
            from kvorum.util.sizes import duration_text  # noqa: PLC0415  # slow to import

            self._warned_of = headers
            log.warning(
                "the %s expires in %s. Replace it before then, or requests will be rejected",
                "token" if "authorization" in dict(headers) else "client certificate",
                duration_text(float(left)),
            )

    def _renew(self) -> None:
        try:
            if self._renew_token is not None and (token := self._renew_token()):
                self._use(authorization(token=token))
        except (InvalidRequest, OSError) as error:  # The token file may be mid-write.
            raise_interruption(error)


# --- User-supplied transports ----------------------------------------------------------------


def is_fork_unsafe(transport: httpx.BaseTransport | httpx.AsyncBaseTransport | None) -> bool:
    """Return whether an httpx transport may hold connections, so a forked child cannot use it."""
    if transport is None:
        return False
    import httpx  # noqa: PLC0415  # slow, but already imported by the owner of the transport

    harmless = (httpx.MockTransport, httpx.WSGITransport, httpx.ASGITransport)
    return not isinstance(transport, harmless)


def is_bound_to_loop(transport: httpx.AsyncBaseTransport | None) -> bool:
    """Return whether an httpx transport holds connections that only one event loop can use."""
    if transport is None:
        return False
    import httpx  # noqa: PLC0415  # slow, but already imported by the owner of the transport

    return isinstance(transport, httpx.AsyncHTTPTransport)
