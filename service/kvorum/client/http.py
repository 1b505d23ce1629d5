"""What every connection needs: whose certificates count, and what its errors mean."""

import logging
import os
import re
import select
import socket
import ssl
import sys
from base64 import b64encode
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from functools import lru_cache, partial
from pathlib import Path
from random import SystemRandom
from typing import TYPE_CHECKING, Any, NamedTuple, Self
from urllib.parse import urlsplit

import certifi
from httptools import (
    HttpParserCallbackError,
    HttpParserError,
    HttpParserUpgrade,
    HttpResponseParser,
)

from kvorum.client.errors import ClientError, InvalidRequest, UnexpectedAnswer
from kvorum.client.request import Call, Query, Response
from kvorum.client.retry import NoResponse, Send

if TYPE_CHECKING:
    import httpx
    from opentelemetry.trace import Tracer, TracerProvider


# --- http

RESPONSE_BYTES_MAX = 256 << 20
"""More than any page or value can have: what is longer does not come from a node."""

USER_AGENT = "kvorum-client"

NO_REST_PORT = "this is no REST port (REST_ADDRESS of a node), it speaks no plain HTTP"

UNKNOWN_CA = "cannot be reached: its certificate is of an authority that is not known here"

_REJECTED = "the node refuses the client's certificate"
_CERTIFICATE_ERRORS = (
    ("unsupported certificate", f"{_REJECTED}: it was not made for client use"),
    ("alert unknown ca", f"{_REJECTED}: it is of an authority that is not known there"),
    ("alert certificate expired", f"{_REJECTED}: it has ended"),
    ("unsuitable certificate purpose", "the certificate there was not made for server use"),
    ("unable to get local issuer certificate", UNKNOWN_CA),
    ("self-signed certificate", UNKNOWN_CA),
    ("self signed certificate", UNKNOWN_CA),  # OpenSSL 1.1
)
"""What OpenSSL says if one side refuses the other's certificate, and what that means."""
_VERIFY_FAILED = "certificate verify failed"

_NO_TLS = re.compile("WRONG_VERSION_NUMBER|RECORD_LAYER_FAILURE")  # the latter since OpenSSL 3.2

_log = logging.getLogger("kvorum.client")


def connection_failure(error: Exception, *, was_sent: bool, no_server: bool = False) -> NoResponse:
    """A connection that did not come about, or ended before the answer."""
    words = re.sub(r"^\[Errno -?\d+\] ", "", str(error)) or type(error).__name__
    if isinstance(error, TimeoutError):
        words = "timed out"
    for sign, reason in _CERTIFICATE_ERRORS:  # no request is looked at before hands are shaken
        if sign in words:
            return NoResponse(reason, was_sent=False, no_server=True, is_permanent=True)
    if was_sent:
        return NoResponse(words, was_sent=True)
    if _NO_TLS.search(words):
        reason = "this port speaks no TLS: use http://"
        return NoResponse(reason, was_sent=False, no_server=True, is_permanent=True)
    return NoResponse(
        f"cannot be reached: {words}",
        was_sent=False,
        no_server=no_server,
        is_permanent=_VERIFY_FAILED in words,
    )


def timeout_failure(step: Send, *, has_begun: bool = False) -> NoResponse:
    if has_begun:
        return NoResponse("the answer did not come to its end in time", was_sent=True)
    return NoResponse(f"no answer within {step.read_timeout_s:.3g} s", was_sent=True)


FileName = str | Path | None


def tls_context(
    endpoints: Sequence[str], ca_file: FileName, cert_file: FileName, key_file: FileName
) -> "FileContext | None":
    """Whose certificates count: ``ca_file``'s, else what OpenSSL's variables name, else certifi's.

    ``cert_file`` is what this side shows of itself; the key may be in the same file. Without an
    https endpoint nothing is loaded, which takes longer than most commands.
    """
    if not any(endpoint.startswith("https:") for endpoint in endpoints):
        return None
    return FileContext(ca_file, cert_file, key_file)


class FileContext(ssl.SSLContext):
    """Each connection that begins gets what the files hold by then.

    While they do not fit together, because they are being written, say, it gets what they held.
    """

    def __new__(cls, *_files: FileName) -> Self:
        return super().__new__(cls, ssl.PROTOCOL_TLS_CLIENT)

    def __init__(self, *files: FileName) -> None:
        self._files = files
        self._protocols: list[str] = []
        self._loaded = self._versions(), _loaded(*files)
        self._last_warning = ""
        self._uses_ssl_cert_file = _can_load_ssl_cert_file(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))

    @property
    def latest(self) -> ssl.SSLContext:
        """As the files are now."""
        if (present := self._versions()) != self._loaded[0]:
            try:
                self._loaded = present, self._reload()
                self._last_warning = ""
            except InvalidRequest as error:
                if self._last_warning != str(error):
                    self._last_warning = str(error)
                    _log.warning("%s. Going on with what was there before", error)
        context = self._loaded[1]
        if self._protocols:
            context.set_alpn_protocols(self._protocols)
        return context

    def _reload(self) -> ssl.SSLContext:
        context = _loaded(*self._files)
        named = os.environ.get("SSL_CERT_FILE")
        if named and not self._files[0] and self._uses_ssl_cert_file:
            try:
                context.load_verify_locations(named)  # OpenSSL has not said whether it could
            except OSError as error:
                raise InvalidRequest(f"SSL_CERT_FILE {named} cannot be read: {error}") from error
        return context

    def _versions(self) -> list[tuple[int, int, int] | None]:
        ca_file, *own = self._files
        return [_version(name) for name in (ca_file or os.environ.get("SSL_CERT_FILE"), *own)]

    # --- called for connections ----------------------------------------------------------

    def set_alpn_protocols(self, alpn_protocols: Iterable[str]) -> None:
        self._protocols = list(alpn_protocols)

    def wrap_socket(self, *arguments: Any, **options: Any) -> ssl.SSLSocket:
        return self.latest.wrap_socket(*arguments, **options)

    def wrap_bio(self, *arguments: Any, **options: Any) -> ssl.SSLObject:
        return self.latest.wrap_bio(*arguments, **options)


def _can_load_ssl_cert_file(context: ssl.SSLContext) -> bool:
    """Whether ``SSL_CERT_FILE`` has authorities: those of ``SSL_CERT_DIR`` may be all."""
    try:
        context.load_verify_locations(os.environ.get("SSL_CERT_FILE") or "")
    except OSError:
        return False
    return True


def _version(name: FileName) -> tuple[int, int, int] | None:
    """Another one after each change; None: there is no such file."""
    if not name:
        return None
    try:
        found = Path(name).stat()
    except OSError:
        return None
    return found.st_ino, found.st_size, found.st_mtime_ns


def _loaded(ca_file: FileName, cert_file: FileName, key_file: FileName) -> ssl.SSLContext:
    """Raises ``InvalidRequest`` for files that cannot be used."""
    reason = (os.environ.get(name, "") for name in ("SSL_CERT_FILE", "SSL_CERT_DIR"))
    named = any(map(os.path.exists, reason))  # OpenSSL would trust nobody, and not say why
    try:
        context = ssl.create_default_context(cafile=ca_file or (None if named else certifi.where()))
    except ssl.SSLError as error:
        raise InvalidRequest(f"{ca_file} holds no certificates in PEM format: {error}") from error
    except OSError as error:
        raise InvalidRequest(f"{ca_file} cannot be read: {error.strerror}") from error
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # Python 3.13 refuses what others take
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # An intermediate CA is enough.
    if cert_file:
        try:
            context.load_cert_chain(cert_file, key_file or None)
        except OSError as error:
            pair = f"{cert_file} and its key {key_file or 'there'}"
            raise InvalidRequest(f"{pair} cannot be used: {error}") from error
    elif key_file:
        raise InvalidRequest(f"the key {key_file} needs its certificate, too")
    return context


# --- tracing:
# A database client span per call (OpenTelemetry semantic conventions), if it is wanted.
#
# Neither keys nor values are ever recorded. Whatever span is current when a request is sent, the
# node is told of it (W3C Trace Context), so that its own spans join the caller's trace. Without a
# tracer provider, and in a program that does not use OpenTelemetry, its API is not even imported.

OnSend = Callable[[str], None]
"""Is told every endpoint that is asked."""


MakeSpan = Callable[[Call[Any]], AbstractContextManager[OnSend]]
"""Around one call with all its attempts."""


def span_maker(provider: "TracerProvider | None") -> MakeSpan:
    """Without a provider it makes none."""
    if provider is None:
        no_span = nullcontext[OnSend](lambda _endpoint: None)
        return lambda _call: no_span
    return partial(_span, provider.get_tracer("kvorum.client"))


@contextmanager
def _span(tracer: "Tracer", call: Call[Any]) -> Iterator[OnSend]:
    from opentelemetry.trace import SpanKind, Status, StatusCode  # noqa: PLC0415  # if wanted

    attributes = {"db.system.name": "kvorum", "db.operation.name": call.operation}
    with tracer.start_as_current_span(
        call.operation,
        kind=SpanKind.CLIENT,
        attributes=attributes,
        record_exception=False,  # its text may name a key
        set_status_on_exception=False,
    ) as span:

        def on_send(endpoint: str) -> None:
            url = urlsplit(endpoint)
            span.set_attribute("server.address", url.hostname or "")
            span.set_attribute("server.port", url.port or (443 if url.scheme == "https" else 80))

        try:
            yield on_send
        except BaseException as error:
            span.set_attribute("error.type", _error_type(error))
            span.set_status(Status(StatusCode.ERROR))
            raise


def _error_type(error: BaseException) -> str:
    """The kind of problem that a node named, else the exception's class."""
    if isinstance(error, ClientError) and error.problem and error.problem.kind:
        return error.problem.kind
    return type(error).__qualname__


def context_headers() -> tuple[tuple[str, str], ...]:
    """``traceparent`` and ``tracestate`` of the current span; nothing without one."""
    if "opentelemetry.trace" not in sys.modules:  # then no span can exist
        return ()
    from opentelemetry.trace.propagation.tracecontext import (  # noqa: PLC0415  # as above
        TraceContextTextMapPropagator,
    )

    carrier: dict[str, str] = {}
    TraceContextTextMapPropagator().inject(carrier)
    return tuple(carrier.items())


# --- plain_http:
# HTTP/1.1 for calls that are no streams: a request in one piece, an answer as it comes in.
#
# A node answers in less time than httpx needs for the call. So httpx carries only watches, backups,
# and what goes over a transport that the client was given.

IDLE_MAX = 20
"""Connections to an endpoint that are kept for the next call."""
CONNECTING_MAX = 16
"""Connections to an endpoint that are made at a time. Whoever comes then waits for one of these, or
for one that another call gives back: a thousand calls at once need no thousand TLS handshakes."""
IDLE_S = 4.0
"""For so long: nodes of 0.1 close those that had no request for five seconds."""
_WITH_BODY = ("PATCH", "POST", "PUT")
_RECONNECT_STATUSES = (503, 504)
"""The node may be cut off. Behind a load balancer only a new connection leads to another one."""


AddrInfo = tuple[int, int, int, str, Any]
"""What ``socket.getaddrinfo`` says of an address; its kind is the first."""

NUMERIC_NAMEINFO = socket.NI_NUMERICHOST | socket.NI_NUMERICSERV

_random = SystemRandom().random


class NotHttpError(ConnectionError):
    """What came is no answer of HTTP/1.1."""


class Origin(NamedTuple):
    """Where an endpoint is; ``name`` is what it is called in a request."""

    host: str
    port: int
    is_tls: bool
    name: str


@lru_cache(1000)
def parse_origin(endpoint: str) -> Origin:
    """Raises ``InvalidRequest`` for what is no name of a host."""
    url = urlsplit(endpoint)
    host = url.hostname or ""
    if not host.isascii():
        import idna  # noqa: PLC0415  # httpx brings it along, and hardly anybody needs it

        try:
            host = idna.encode(host).decode()
        except idna.IDNAError as error:
            raise InvalidRequest(f"{host} is no name of a host: {error}") from error
    usual = 443 if url.scheme == "https" else 80
    port = url.port or usual
    name = f"[{host}]" if ":" in host else host
    name = name if port == usual else f"{name}:{port}"
    return Origin(host, port, url.scheme == "https", name)


def order_addresses(found: Sequence[AddrInfo], last: int | None) -> list[AddrInfo]:
    """Addresses of a host, of the kind that answered ``last`` first, else as the system prefers.

    Those of one kind are mixed: a node that takes connections and cannot serve hides no other.
    """
    kinds = [one[0] for one in found]
    return sorted(found, key=lambda one: (one[0] != last, kinds.index(one[0]), _random()))


def build_request(step: Send, default_headers: Query) -> bytes:
    """``standing`` headers are those of all requests.

    Raises ``InvalidRequest`` for what no header can hold.
    """
    call = step.call
    headers = (*default_headers, *call.header_list(), *context_headers())
    content = call.content or b""
    if content or call.method in _WITH_BODY:
        headers += (("content-length", str(len(content))),)
    lines = [f"{call.method} {call.target} HTTP/1.1", f"host: {parse_origin(step.endpoint).name}"]
    lines += [f"{name}: {value}" for name, value in headers]
    head = "\r\n".join(lines) + "\r\n\r\n"
    try:
        encoded = head.encode("ascii")
    except UnicodeEncodeError as error:
        raise InvalidRequest(f"a header is not ASCII text: {error}") from error
    breaks = len(lines) + 1
    if (head.count("\r"), head.count("\n"), "\0" in head) != (breaks, breaks, False):
        raise InvalidRequest("a header cannot hold line breaks")
    return encoded + content


class ResponseReader:
    """One answer. Whatever follows it makes the connection unusable."""

    __slots__ = (
        *("_body", "_has_head", "_headers", "_parser", "_size_bytes", "_status"),
        *("is_reusable", "has_begun", "is_complete"),
    )

    def __init__(self) -> None:
        self._parser = HttpResponseParser(self)
        self._status = 0
        self._headers: dict[str, str] = {}
        self._body: list[bytes] = []
        self._size_bytes = 0
        self._has_head = False
        self.has_begun = False
        self.is_complete = False
        self.is_reusable = False
        """Whether another request may follow on the connection."""

    def take(self, data: bytes) -> None:
        """What came. Raises :class:`NotHttpError`, and ``UnexpectedAnswer`` if it is too long."""
        if not self.has_begun and data[:1] < b" ":
            raise NotHttpError
        self.has_begun = True
        try:
            self._parser.feed_data(data)
        except HttpParserCallbackError as error:  # around what a signal handler raised: Ctrl-C
            self.is_reusable = False
            raise (error.__context__ or error) from None
        except (HttpParserError, HttpParserUpgrade) as error:
            if not self.is_complete:
                raise ConnectionError(f"the answer is no valid HTTP: {error}") from error
            self.is_reusable = False
        self._size_bytes += len(data)
        if self._size_bytes > RESPONSE_BYTES_MAX:
            raise UnexpectedAnswer(f"the answer is longer than {RESPONSE_BYTES_MAX} bytes")

    def end(self) -> None:
        """The connection ended. Raises ``ConnectionError`` if that is too early."""
        if not self.has_begun:
            raise ConnectionError("Server disconnected without sending a response.")
        has_length = "content-length" in self._headers or "transfer-encoding" in self._headers
        if has_length or not self._has_head:
            raise ConnectionError("the connection ended inside the answer")
        self._status = self._parser.get_status_code()
        self.is_complete = True

    def response(self, endpoint: str) -> Response:
        """Once it is complete."""
        return Response(self._status, self._headers, b"".join(self._body), endpoint)

    # --- called by the parser ------------------------------------------------------------

    def on_message_begin(self) -> None:
        if self.is_complete:
            self.is_reusable = False

    def on_header(self, name: bytes, value: bytes) -> None:
        if self.is_complete:
            return
        key, text = name.decode("latin-1").lower(), value.decode("latin-1")
        former = self._headers.get(key)
        self._headers[key] = text if former is None else f"{former}, {text}"

    def on_headers_complete(self) -> None:
        self._has_head = True

    def on_body(self, part: bytes) -> None:
        if not self.is_complete:
            self._body.append(part)

    def on_message_complete(self) -> None:
        if self.is_complete:
            return
        status = self._parser.get_status_code()
        if status < 200:  # the answer is still to come
            self._headers.clear()
            self._has_head = False
            return
        self._status = status
        self.is_complete = True
        self.is_reusable = self._parser.should_keep_alive() and status not in _RECONNECT_STATUSES


def is_readable(fd: int) -> bool:
    """Of a connection, by its file descriptor, over which nobody asked anything: it was closed."""
    if not hasattr(select, "poll"):  # on Windows
        return bool(select.select([fd], [], [], 0)[0])
    waiting = select.poll()
    waiting.register(fd, select.POLLIN)
    return bool(waiting.poll(0))


def read_failure(error: OSError) -> NoResponse:
    """A request was sent, and the connection broke or made no sense."""
    if isinstance(error, NotHttpError):
        return NoResponse(NO_REST_PORT, was_sent=False, no_server=True)
    return connection_failure(error, was_sent=True)


# --- credentials:
# Who a client is, as each of its requests says.

RenewToken = Callable[[], str]
"""The token to go on with; "" or an ``OSError`` if there is no other now."""


def authorization(user: str = "", password: str = "", token: str = "") -> Query:
    """The header ``Authorization``; nothing if nothing is given."""
    if token and user:
        raise InvalidRequest("give either a token, or a user and the password")
    if token:
        if not token.isascii() or not token.isprintable() or " " in token:
            raise InvalidRequest("the token holds characters that no token has")
        return (("authorization", f"Bearer {token}"),)
    if not user:
        if password:
            raise InvalidRequest("a password is of no use without its user")
        return ()
    if ":" in user:
        raise InvalidRequest("the name of a user has no colon")
    pair = f"{user}:{password}".encode("utf-8", "surrogateescape")
    return (("authorization", f"Basic {b64encode(pair).decode()}"),)


class Identity:
    """The headers by which a client introduces itself; threads may share it."""

    def __init__(self, credentials: Query = (), renew_token: RenewToken | None = None) -> None:
        self._renew_token = renew_token
        self.headers = _default_headers(credentials)

    def is_renewed(self, headers: Query, reply: Response | NoResponse) -> bool:
        """Whether a node refused ``headers``, and there are others by now."""
        if self._renew_token is None or not isinstance(reply, Response) or reply.status != 401:
            return False
        if self.headers == headers:
            with suppress(InvalidRequest, OSError):  # a file is being written: ask again next time
                if token := self._renew_token():
                    self.headers = _default_headers(authorization(token=token))
        return self.headers != headers


def _default_headers(credentials: Query) -> Query:
    return (("user-agent", USER_AGENT), *credentials)


# --- transports:
# Transports that users give a client, and whether a forked process may use them.
#
# Whoever has one has imported httpx; nobody else waits for that here.


def is_fork_unsafe(transport: "httpx.BaseTransport | httpx.AsyncBaseTransport | None") -> bool:
    """Whether it may have connections: processes that share one read each other's answers."""
    if transport is None:
        return False
    import httpx  # noqa: PLC0415  # see above

    harmless = (httpx.MockTransport, httpx.WSGITransport, httpx.ASGITransport)
    return not isinstance(transport, harmless)
