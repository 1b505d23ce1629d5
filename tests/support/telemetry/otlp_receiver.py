"""An in-memory OTLP trace collector, for gRPC and HTTP."""

import gzip
import socket
import ssl
import threading
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import NamedTuple

import grpc
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2, trace_service_pb2_grpc
from opentelemetry.proto.common.v1.common_pb2 import KeyValue
from opentelemetry.proto.trace.v1 import trace_pb2

from tests.support.net.certificates import PairFiles
from tests.support.wait import eventually

type Value = str | int | float | bool
PROTOCOLS = ("grpc", "http/protobuf")
DISCONNECT = 0
"""The status of a :class:`Reply` that closes the HTTP connection without a response."""


@dataclass
class Received:
    """A received span, with hexadecimal IDs and times in nanoseconds since the epoch."""

    name: str
    node: str
    trace_id: str
    span_id: str
    parent_id: str
    kind: int
    start_ns: int
    end_ns: int
    attributes: dict[str, Value]
    links: list[str]
    failed: bool
    resource: dict[str, Value] = field(repr=False)
    trace_state: str = ""
    has_remote_parent: bool = False


class Attempt(NamedTuple):
    """A request as it arrived. ``path`` is "" for gRPC."""

    path: str
    headers: Mapping[str, str | bytes]
    request: trace_service_pb2.ExportTraceServiceRequest


class Reply(NamedTuple):
    """A scripted response. ``headers`` are trailers in gRPC."""

    status: int | grpc.StatusCode
    headers: Mapping[str, str | bytes] = {}
    body: bytes = b""


class ServerTls(NamedTuple):
    """A server's certificate, and the CA of the client certificates if it requires them."""

    pair: PairFiles
    client_ca: Path | None = None


class OtlpReceiver(trace_service_pb2_grpc.TraceServiceServicer):
    """Responds with its ``replies`` in order, and accepts all requests once there are none."""

    def __init__(self) -> None:
        self._spans: list[Received] = []
        self.exports = 0
        self.endpoint = ""
        self.connections: list[socket.socket] = []  # of HTTP clients
        self.replies: deque[Reply] = deque()
        self.attempts: deque[Attempt] = deque(maxlen=100)

    def Export(  # noqa: N802 - the service's name for it
        self, request: trace_service_pb2.ExportTraceServiceRequest, context: grpc.ServicerContext
    ) -> trace_service_pb2.ExportTraceServiceResponse:
        attempt = Attempt("", dict(context.invocation_metadata()), request)
        reply = self.receive(attempt) or Reply(grpc.StatusCode.OK)
        context.set_trailing_metadata(tuple(reply.headers.items()))
        if reply.status is not grpc.StatusCode.OK:
            context.abort(reply.status, "scripted failure")
        return trace_service_pb2.ExportTraceServiceResponse.FromString(reply.body)

    def receive(self, attempt: Attempt) -> Reply | None:
        """Return the next scripted response, or else store the spans."""
        self.attempts.append(attempt)
        if self.replies:
            return self.replies.popleft()
        for resource_spans in attempt.request.resource_spans:
            resource = _attributes(resource_spans.resource.attributes)
            for scope_spans in resource_spans.scope_spans:
                self._spans += [_received(span, resource) for span in scope_spans.spans]
        self.exports += 1
        return None

    def clear(self) -> None:
        self._spans.clear()
        self.attempts.clear()

    @property
    def spans(self) -> list[Received]:
        return list(self._spans)

    def trace(self, trace_id: str) -> list[Received]:
        """Return the trace's spans received so far, sorted by start time."""
        found = (span for span in self.spans if span.trace_id == trace_id)
        return sorted(found, key=lambda span: span.start_ns)

    def await_trace(self, trace_id: str, names: Sequence[str]) -> list[Received]:
        """Wait until the trace has spans with all ``names``, counting repeats, and return it."""

        def complete() -> list[Received] | None:
            trace = self.trace(trace_id)
            there = sorted(span.name for span in trace)
            missing = [name for name in set(names) if there.count(name) < names.count(name)]
            return None if missing else trace

        try:
            return eventually("the trace is complete", complete)
        except AssertionError as error:
            there = [f"{span.node} {span.name}" for span in self.trace(trace_id)]
            raise AssertionError(f"{sorted(names)} expected, {there} there") from error


@contextmanager
def otlp_receiver(protocol: str = "grpc", tls: ServerTls | None = None) -> Iterator[OtlpReceiver]:
    """Run a receiver on a free port for the duration of the block."""
    receiver = OtlpReceiver()
    serve = _serve_grpc if protocol == "grpc" else _serve_http
    port, stop = serve(receiver, tls)
    receiver.endpoint = f"{'https' if tls else 'http'}://127.0.0.1:{port}"
    try:
        yield receiver
    finally:
        stop()


def _serve_grpc(receiver: OtlpReceiver, tls: ServerTls | None) -> tuple[int, Callable[[], object]]:
    server = grpc.server(ThreadPoolExecutor(2))
    trace_service_pb2_grpc.add_TraceServiceServicer_to_server(receiver, server)
    if tls is None:
        port = server.add_insecure_port("127.0.0.1:0")
    else:
        credentials = grpc.ssl_server_credentials(
            [(tls.pair.key.read_bytes(), tls.pair.certificate.read_bytes())],
            tls.client_ca.read_bytes() if tls.client_ca else None,
            require_client_auth=tls.client_ca is not None,
        )
        port = server.add_secure_port("127.0.0.1:0", credentials)
    server.start()
    return port, lambda: server.stop(None).wait()


def _serve_http(receiver: OtlpReceiver, tls: ServerTls | None) -> tuple[int, Callable[[], object]]:
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def handle(self) -> None:
            receiver.connections.append(self.connection)
            with suppress(OSError):  # Clients disconnect, or fail the TLS handshake, on purpose.
                super().handle()

        def do_POST(self) -> None:
            headers = {name.lower(): value for name, value in self.headers.items()}
            body = self.rfile.read(int(headers["content-length"]))
            if headers.get("content-encoding") == "gzip":
                body = gzip.decompress(body)
            request = trace_service_pb2.ExportTraceServiceRequest.FromString(body)
            reply = receiver.receive(Attempt(self.path, headers, request)) or Reply(200)
            if reply.status == DISCONNECT:
                self.close_connection = True
                return
            self.send_response(reply.status)
            for name, value in {"content-type": "application/x-protobuf", **reply.headers}.items():
                self.send_header(name, value)
            self.send_header("content-length", str(len(reply.body)))
            self.end_headers()
            self.wfile.write(reply.body)

        def log_message(self, *_: object) -> None:
            pass

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    if tls is not None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*tls.pair)
        if tls.client_ca is not None:
            context.verify_mode = ssl.CERT_REQUIRED
            context.load_verify_locations(tls.client_ca)
        server.socket = context.wrap_socket(
            server.socket, server_side=True, do_handshake_on_connect=False
        )
    threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()

    def stop() -> None:
        server.shutdown()
        server.server_close()

    return server.server_port, stop


def _received(span: trace_pb2.Span, resource: dict[str, Value]) -> Received:
    return Received(
        name=span.name,
        node=str(resource.get("service.instance.id", "")),
        trace_id=span.trace_id.hex(),
        span_id=span.span_id.hex(),
        parent_id=span.parent_span_id.hex(),
        kind=span.kind,
        start_ns=span.start_time_unix_nano,
        end_ns=span.end_time_unix_nano,
        attributes=_attributes(span.attributes),
        links=[link.span_id.hex() for link in span.links],
        failed=span.status.code == trace_pb2.Status.STATUS_CODE_ERROR,
        resource=resource,
        trace_state=span.trace_state,
        has_remote_parent=bool(span.flags & trace_pb2.SPAN_FLAGS_CONTEXT_IS_REMOTE_MASK),
    )


def _attributes(pairs: Sequence[KeyValue]) -> dict[str, Value]:
    values: dict[str, Value] = {}
    for pair in pairs:
        kind = pair.value.WhichOneof("value")
        if kind is not None:
            values[pair.key] = getattr(pair.value, kind)
    return values
