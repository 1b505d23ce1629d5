"""Every way in which a sampled call can end also ends its span, with the right status."""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

import pytest

from kvorum.etcd.gateway import GatewayMemory, JsonStreamCall, JsonUnaryCall
from kvorum.etcd.tracing import traced
from kvorum.net.http2.calls import CallFailed, Handlers, Status, StreamCall, UnaryCall
from tests.support.telemetry.recorded_spans import RecordedSpans

PATH = "/etcdserverpb.KV/Put"
ENDINGS = pytest.mark.parametrize(
    ("error", "header", "status", "is_error"),
    [
        (CallFailed(Status.PERMISSION_DENIED, "secret"), "1H", "PERMISSION_DENIED", False),
        (CallFailed(Status.UNAVAILABLE, "secret"), "1H", "UNAVAILABLE", True),
        (LookupError("secret"), "1H", "INTERNAL", True),
        (None, "1H", "CANCELLED", False),
        (None, "0n", "DEADLINE_EXCEEDED", True),
    ],
)


def scope(header: str = "1H") -> Any:
    return {"headers": [(b"grpc-timeout", header.encode())]}


def ending(spans: RecordedSpans) -> tuple[object, bool]:
    [span] = spans.made
    assert not spans.open
    assert "secret" not in repr((span.attributes, span.error))
    return span.attributes["rpc.status_code"], bool(span.error)


@ENDINGS
async def test_unary(error: Exception | None, header: str, status: str, is_error: bool) -> None:
    def handler(call: UnaryCall, _request: bytes) -> None:
        if isinstance(error, CallFailed):
            call.fail(error.status, error.text)
        elif error is not None:
            raise error

    spans, call = RecordedSpans(), JsonUnaryCall(PATH, scope(header), GatewayMemory())
    with suppress(LookupError):
        traced(Handlers({PATH: handler}, {}), spans).unary[PATH](call, b"")
    call.result.cancel()
    with suppress(CallFailed, asyncio.CancelledError):
        await call.response()
    assert ending(spans) == (status, is_error)


@ENDINGS
async def test_stream(error: Exception | None, header: str, status: str, is_error: bool) -> None:
    raised = error or asyncio.CancelledError()

    async def handler(_call: StreamCall) -> None:
        raise raised

    spans = RecordedSpans()
    call = JsonStreamCall(PATH, scope(header), iter(()), asyncio.Queue[bytes]().put, None)
    with pytest.raises(type(raised)):
        await traced(Handlers({}, {PATH: handler}), spans).stream[PATH](call)
    assert ending(spans) == (status, is_error)


@pytest.mark.parametrize(
    ("path", "admits"), [(PATH, False), ("/grpc.health.v1.Health/Check", True)]
)
async def test_unsampled_calls_and_health_checks_get_no_span(path: str, admits: bool) -> None:
    spans, call = RecordedSpans(), JsonUnaryCall(path, scope(), GatewayMemory())
    spans.admits = admits
    handlers: Mapping[str, Any] = {path: lambda call, request: call.respond(request)}
    traced(Handlers(handlers, {}), spans).unary[path](call, b"echo")
    assert (await call.response(), spans.made) == (b"echo", [])
