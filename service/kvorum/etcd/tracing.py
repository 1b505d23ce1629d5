"""Server spans for the calls of etcd's API, by OpenTelemetry's conventions for gRPC.

The JSON gateway calls the same handlers, so its requests get the same spans. A span is current
while its handler runs, which makes it the parent of the spans in
:mod:`kvorum.node.consensus.tracing`.
"""

import asyncio
from math import inf
from typing import Final

from kvorum.etcd.api import METHODS, CallWrapper
from kvorum.net.http2.calls import (
    Call,
    CallFailed,
    Handlers,
    Metadata,
    ResponseMemory,
    Status,
    StreamCall,
    StreamHandler,
    UnaryCall,
    UnaryHandler,
)
from kvorum.net.http2.server_calls import read_timeout
from kvorum.telemetry.spans import Admission, RequestSpans

_PATHS: Final = frozenset(method.path for method in METHODS.values())
"""The methods that are traced, which excludes health checks."""
_ENDLESS: Final = frozenset(METHODS[name].path for name in ("Watch", "LeaseKeepAlive", "Observe"))
"""The streams whose span ends with their first response, because they can be open for months."""
_SERVER_ERRORS: Final = frozenset(
    {
        Status.UNKNOWN,
        Status.DEADLINE_EXCEEDED,
        Status.UNIMPLEMENTED,
        Status.INTERNAL,
        Status.UNAVAILABLE,
        Status.DATA_LOSS,
    }
)


def traced(handlers: Handlers, spans: RequestSpans) -> Handlers:
    """Wrap ``handlers`` so that their sampled calls get a span."""
    unary, stream = handlers.unary.items(), handlers.stream.items()
    return Handlers(
        unary={
            path: _unary(handler, spans) if path in _PATHS else handler for path, handler in unary
        },
        stream={
            path: _stream(handler, spans) if path in _PATHS else handler for path, handler in stream
        },
    )


def _unary(handler: UnaryHandler, spans: RequestSpans) -> UnaryHandler:
    def handle(call: UnaryCall, request: bytes) -> None:
        metadata = call.metadata
        admission = spans.admit(metadata.get("traceparent", ""), metadata.get("tracestate", ""))
        if admission is None:
            handler(call, request)
            return
        span = _CallSpan(spans, admission, call)
        call.on_end(span.abandon)
        try:
            with spans.activate(span.span):
                handler(_TracedCall(call, span), request)
        except Exception as error:
            span.raised(error)
            raise

    return handle


def _stream(handler: StreamHandler, spans: RequestSpans) -> StreamHandler:
    async def handle(call: StreamCall) -> None:
        metadata = call.metadata
        admission = spans.admit(metadata.get("traceparent", ""), metadata.get("tracestate", ""))
        if admission is None:
            await handler(call)
            return
        span = _CallSpan(spans, admission, call)
        try:
            with spans.activate(span.span):
                await handler(_TracedStream(call, span) if call.path in _ENDLESS else call)
        except asyncio.CancelledError:
            span.abandon()
            raise
        except Exception as error:
            span.raised(error)
            raise
        span.end(Status.OK)

    return handle


class _CallSpan:
    """The span of one call. Only the first status counts. Error texts may contain keys."""

    __slots__ = ("_deadline_s", "_spans", "span")

    def __init__(self, spans: RequestSpans, admission: Admission, call: Call) -> None:
        method, timeout = call.path[1:], call.metadata.get("grpc-timeout")
        timeout_s = inf if timeout is None else read_timeout(timeout)
        self._deadline_s = asyncio.get_running_loop().time() + timeout_s
        self._spans = spans
        self.span = admission.start(method, {"rpc.system.name": "grpc", "rpc.method": method})

    def end(self, status: Status) -> None:
        self.span.set("rpc.status_code", status.name)
        self.span.end(self._spans.now_ns(), status.name if status in _SERVER_ERRORS else "")

    def raised(self, error: Exception) -> None:
        self.end(error.status if isinstance(error, CallFailed) else Status.INTERNAL)

    def abandon(self) -> None:
        """End the span because the client has left or the deadline has passed."""
        is_late = asyncio.get_running_loop().time() >= self._deadline_s
        self.end(Status.DEADLINE_EXCEEDED if is_late else Status.CANCELLED)


class _TracedCall(CallWrapper[UnaryCall]):
    __slots__ = ("_span",)

    def __init__(self, call: UnaryCall, span: _CallSpan) -> None:
        self._call = call
        self._span = span

    @property
    def memory(self) -> ResponseMemory:
        return self._call.memory

    def set_trailers(self, metadata: Metadata) -> None:
        self._call.set_trailers(metadata)

    def respond(self, message: bytes) -> None:
        self._span.end(Status.OK)
        self._call.respond(message)

    def fail(self, status: Status, text: str) -> None:
        self._span.end(status)
        self._call.fail(status, text)


class _TracedStream(CallWrapper[StreamCall]):
    __slots__ = ("_span",)

    def __init__(self, call: StreamCall, span: _CallSpan) -> None:
        self._call = call
        self._span: _CallSpan | None = span

    async def receive(self) -> bytes | None:
        return await self._call.receive()

    async def send(self, message: bytes) -> None:
        if self._span is not None:
            self._span.end(Status.OK)
            self._span = None
        await self._call.send(message)
