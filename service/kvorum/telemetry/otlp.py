"""An OTLP client for traces, over gRPC or HTTP.

OpenTelemetry's exporters accept only the SDK's spans, which take six times as long to encode as a
node's records. This client sends requests that are already encoded. It follows "OTLP
Specification" and "OpenTelemetry Protocol Exporter", and its tests compare it with those exporters.

A connection makes one attempt and classifies its failure. :class:`OtlpClient` decides whether and
when to try again. It opens a new connection after every failure, which resolves the collector's
name and reads the certificate files again.
"""

import gzip
import os
import ssl
import threading
from collections.abc import Callable, Iterable
from contextlib import closing, suppress
from email.utils import mktime_tz, parsedate_tz
from math import inf
from pathlib import Path
from random import uniform
from time import monotonic, time
from typing import Final, Protocol, cast
from urllib.parse import urlsplit

import grpc
import httpx
from google.protobuf.message import DecodeError
from google.rpc.error_details_pb2 import RetryInfo
from google.rpc.status_pb2 import Status
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceResponse

from kvorum.net.proxies import is_exempt, proxy_for
from kvorum.telemetry.spans import CollectorOptions
from kvorum.util.addresses import without_credentials
from kvorum.version import VERSION

USER_AGENT: Final = f"kvorum-OTLP-Exporter-Python/{VERSION}"
ATTEMPTS_MAX: Final = 6
BACKOFF_S: Final = 1.0
"""The delay before the first retry. It doubles with each further one, and varies by 20 %."""
THROTTLE_S_MAX: Final = 300.0
"""The longest pause that a collector can ask for."""
RESPONSE_BYTES_MAX: Final = 4 << 20
"""The limit that the specification recommends, which is also gRPC's default."""
_REASON_CHARS_MAX: Final = 400


class ExportFailed(Exception):
    """The collector has not accepted all spans of a request. The message says why.

    ``rejected`` is the number of lost spans after a partial success, and None if all are lost.
    """

    def __init__(self, why: str, *, rejected: int | None = None) -> None:
        super().__init__(why[:_REASON_CHARS_MAX])
        self.rejected = rejected


class _AttemptFailed(Exception):
    """One attempt has failed. ``retry_after_s`` is the pause that the collector has asked for."""

    def __init__(self, why: str, *, is_transient: bool, retry_after_s: float = 0.0) -> None:
        super().__init__(why)
        self.is_transient = is_transient
        self.retry_after_s = min(retry_after_s, THROTTLE_S_MAX)


class _Connection(Protocol):
    def send(self, request: bytes, timeout_s: float | None) -> bytes:
        """Return the encoded response to one attempt, or raise ``_AttemptFailed``."""

    def close(self) -> None: ...


# --- OTLP/gRPC -------------------------------------------------------------------------------

_EXPORT: Final = "/opentelemetry.proto.collector.trace.v1.TraceService/Export"
_RETRY_INFO: Final = "google.rpc.RetryInfo"
_PYTHON_RETRY_INFO: Final = "google.rpc.retryinfo-bin"
"""The trailer in which the Python SDK expects ``RetryInfo``, instead of the status details."""
_TRANSIENT_CODES: Final = frozenset(
    {
        grpc.StatusCode.ABORTED,
        grpc.StatusCode.CANCELLED,
        grpc.StatusCode.DATA_LOSS,
        grpc.StatusCode.DEADLINE_EXCEEDED,
        grpc.StatusCode.OUT_OF_RANGE,
        grpc.StatusCode.UNAVAILABLE,
    }
)


class _GrpcConnection:
    def __init__(self, options: CollectorOptions) -> None:
        url = urlsplit(options.url)
        arguments = [("grpc.primary_user_agent", USER_AGENT), ("grpc.use_local_subchannel_pool", 1)]
        # gRPC reads no_proxy only in lower case, and knows neither ports nor "*" in it.
        if "no_grpc_proxy" not in os.environ and is_exempt(options.url):
            arguments.append(("grpc.enable_http_proxy", 0))
        compression = grpc.Compression.Gzip if options.is_gzipped else None
        if url.scheme == "https":
            credentials = _grpc_credentials(options)
            self._channel = grpc.secure_channel(url.netloc, credentials, arguments, compression)
        else:
            self._channel = grpc.insecure_channel(url.netloc, arguments, compression)
        self._export: grpc.UnaryUnaryMultiCallable[bytes, bytes] = self._channel.unary_unary(
            _EXPORT, None, None
        )
        self._metadata = tuple(
            (name, value.encode() if name.endswith("-bin") else value)
            for name, value in options.headers.items()
        )

    def send(self, request: bytes, timeout_s: float | None) -> bytes:
        try:
            return self._export(request, timeout=timeout_s, metadata=self._metadata)
        except grpc.RpcError as error:
            code = error.code()
            delay_s = _retry_delay_s(error)
            can_recover = code is grpc.StatusCode.RESOURCE_EXHAUSTED and delay_s is not None
            raise _AttemptFailed(
                f"{code.name}: {error.details()}",
                is_transient=code in _TRANSIENT_CODES or can_recover,
                retry_after_s=delay_s or 0.0,
            ) from None

    def close(self) -> None:
        self._channel.close()


def _grpc_credentials(options: CollectorOptions) -> grpc.ChannelCredentials:
    """Load the TLS files. OpenSSL checks them first, because gRPC can abort on incomplete ones."""
    _tls_context(options)
    roots = Path(options.ca_file).read_bytes() if options.ca_file else None
    if not options.certificate_file:
        return grpc.ssl_channel_credentials(roots)
    key = Path(options.key_file or options.certificate_file).read_bytes()
    chain = Path(options.certificate_file).read_bytes()
    if not key or not chain:
        raise OSError("a file is being replaced")
    return grpc.ssl_channel_credentials(roots, key, chain)


def _retry_delay_s(error: grpc.RpcError) -> float | None:
    """Return the delay of the ``RetryInfo`` in a failed call's trailers, if there is one."""
    trailers = cast("Iterable[tuple[str, bytes]]", error.trailing_metadata() or ())
    by_name = dict(trailers)
    with suppress(DecodeError):  # Details are optional, so malformed ones count as absent.
        details = Status.FromString(by_name.get("grpc-status-details-bin", b"")).details
        found = [detail.value for detail in details if detail.TypeName() == _RETRY_INFO]
        encoded = found[0] if found else by_name.get(_PYTHON_RETRY_INFO)
        if encoded is not None:
            return max(0.0, RetryInfo.FromString(encoded).retry_delay.ToNanoseconds() / 1e9)
    return None


# --- OTLP/HTTP -------------------------------------------------------------------------------

_PROTOBUF: Final = "application/x-protobuf"
_TRANSIENT_STATUSES: Final = frozenset({429, 502, 503, 504})
_REDIRECTS: Final = frozenset({307, 308})
"""The redirects that repeat a POST. The others would turn it into a GET, without the spans."""
_REDIRECTS_MAX: Final = 5


class _HttpConnection:
    def __init__(self, options: CollectorOptions) -> None:
        self._options = options
        headers = {"user-agent": USER_AGENT, **options.headers, "content-type": _PROTOBUF}
        if options.is_gzipped:
            headers["content-encoding"] = "gzip"
        self._http = httpx.Client(
            headers={name.encode(): value.encode() for name, value in headers.items()},
            verify=_tls_context(options),
            proxy=proxy_for(options.url),
            trust_env=False,
        )

    def send(self, request: bytes, timeout_s: float | None) -> bytes:
        deadline_s = monotonic() + (timeout_s or inf)
        body = gzip.compress(request, compresslevel=1) if self._options.is_gzipped else request
        try:
            post = self._http.build_request(
                "POST", self._options.url, content=body, timeout=timeout_s
            )
            response, content = self._exchange(post, deadline_s, _REDIRECTS_MAX)
        except (httpx.HTTPError, httpx.InvalidURL, RuntimeError) as error:  # RuntimeError: closed
            raise _AttemptFailed(f"{type(error).__name__}: {error}", is_transient=True) from None
        if not response.headers.get("content-type", "").startswith(_PROTOBUF):
            content = b""
        if response.is_success:
            return content
        why = f"HTTP {response.status_code} {response.reason_phrase}"
        if message := _status_message(content):
            why = f"{why}: {message}"
        raise _AttemptFailed(
            why,
            is_transient=response.status_code in _TRANSIENT_STATUSES,
            retry_after_s=_retry_after_s(response.headers.get("retry-after", "")),
        )

    def _exchange(
        self, post: httpx.Request, deadline_s: float, redirects_left: int
    ) -> tuple[httpx.Response, bytes]:
        with closing(self._http.send(post, stream=True)) as response:
            content = _read_content(response, deadline_s)
        moved = response.next_request
        if moved and redirects_left and _is_safe_redirect(response, moved.url):
            return self._exchange(moved, deadline_s, redirects_left - 1)
        return response, content

    def close(self) -> None:
        self._http.close()


def _is_safe_redirect(response: httpx.Response, there: httpx.URL) -> bool:
    """Return whether a redirect repeats the POST, and keeps the headers' credentials private."""
    here = response.url
    is_private = there.host == here.host and there.scheme in (here.scheme, "https")
    return response.status_code in _REDIRECTS and is_private


def _tls_context(options: CollectorOptions) -> ssl.SSLContext:
    if options.ca_file:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(options.ca_file)
    else:
        context = httpx.create_ssl_context()  # It has public CAs even if the system has none.
    if options.certificate_file:
        # Without a password, OpenSSL would prompt on the terminal if the key is encrypted.
        context.load_cert_chain(options.certificate_file, options.key_file or None, password="")
    return context


def _read_content(response: httpx.Response, deadline_s: float) -> bytes:
    """Read a response within the size limit and the deadline. A socket's timeout is per read."""
    content = bytearray()
    for chunk in response.iter_bytes():
        content += chunk
        if len(content) > RESPONSE_BYTES_MAX:
            why = f"the response exceeds {RESPONSE_BYTES_MAX} bytes"
            raise _AttemptFailed(why, is_transient=False)
        if monotonic() > deadline_s:
            raise httpx.ReadTimeout("timed out")
    return bytes(content)


def _status_message(content: bytes) -> str:
    try:
        return str(Status.FromString(content).message)
    except DecodeError:
        return ""


def _retry_after_s(header: str) -> float:
    """Parse ``Retry-After``, which has seconds or a date. Return 0 if it is absent or invalid."""
    try:
        date = parsedate_tz(header)
        return max(0.0, float(header) if date is None else mktime_tz(date) - time())
    except ValueError, OverflowError:
        return 0.0


# --- Retries ---------------------------------------------------------------------------------


class OtlpClient:
    """Sends export requests to a collector. One thread exports, and any thread may close it."""

    def __init__(
        self,
        options: CollectorOptions,
        *,
        clock_s: Callable[[], float] = monotonic,
        pause: Callable[[float], object] | None = None,
    ) -> None:
        """Create a client, which connects at its first export. Tests replace ``pause``."""
        self._options = options
        self._clock_s = clock_s
        self._closed = threading.Event()
        self._pause = pause or self._closed.wait
        self._lock = threading.Lock()
        self._connection: _Connection | None = None
        self._throttled_until_s = -inf

    def export(self, request: bytes) -> None:
        """Send an encoded ``ExportTraceServiceRequest``. Raise ``ExportFailed`` if spans are lost.

        The timeout covers all attempts. It starts after any pause that the collector has asked for.
        """
        if (throttled_s := self._throttled_until_s - self._clock_s()) > 0:
            self._pause(throttled_s)
        try:
            response = ExportTraceServiceResponse.FromString(self._send_with_retries(request))
        except (_AttemptFailed, DecodeError) as error:
            raise ExportFailed(f"{self._collector}: {error}") from None
        partial = response.partial_success
        if partial.rejected_spans > 0:
            why = f"{self._collector} rejected some spans: {partial.error_message}"
            raise ExportFailed(why, rejected=partial.rejected_spans)

    def close(self) -> None:
        """Close the connection, and end the retries of an export in progress."""
        self._closed.set()
        self._disconnect()

    @property
    def _collector(self) -> str:
        return f"{without_credentials(self._options.url)} ({self._options.protocol})"

    def _send_with_retries(self, request: bytes) -> bytes:
        deadline_s = self._clock_s() + (self._options.timeout_s or inf)
        attempts = 0
        while True:
            attempts += 1
            timeout_s = None if deadline_s == inf else max(deadline_s - self._clock_s(), 0.001)
            try:
                return self._connect().send(request, timeout_s)
            except _AttemptFailed as failure:
                self._disconnect()
                if not failure.is_transient:
                    raise
                now_s = self._clock_s()
                self._throttled_until_s = now_s + failure.retry_after_s
                backoff_s = BACKOFF_S * 2 ** (attempts - 1) * uniform(0.8, 1.2)  # noqa: S311 - jitter
                delay_s = failure.retry_after_s or backoff_s
                if attempts == ATTEMPTS_MAX or now_s + delay_s >= deadline_s:
                    raise
            self._pause(delay_s)

    def _connect(self) -> _Connection:
        with self._lock:
            if self._closed.is_set():
                raise _AttemptFailed("the node is stopping", is_transient=False)
            if self._connection is None:
                self._connection = _open_connection(self._options)
            return self._connection

    def _disconnect(self) -> None:
        with self._lock:
            connection = self._connection
            self._connection = None
        if connection is not None:
            connection.close()


def _open_connection(options: CollectorOptions) -> _Connection:
    try:
        return _GrpcConnection(options) if options.protocol == "grpc" else _HttpConnection(options)
    except OSError as error:
        files = filter(None, (options.ca_file, options.certificate_file, options.key_file))
        why = f"cannot load {', '.join(files) or 'the default CAs'}: {error.strerror or error}"
        raise _AttemptFailed(why, is_transient=False) from None
