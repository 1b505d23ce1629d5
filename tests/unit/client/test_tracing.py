"""Each call creates one span with the right attributes."""

import sys
from subprocess import run
from typing import Any

import httpx
import pytest
from opentelemetry.sdk.trace import ReadableSpan, TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.trace import SpanKind, StatusCode

from kvorum.client.errors import NotFound, Unavailable
from tests.support.client.fake_cluster import FakeCluster
from tests.support.client.scripted import (
    Handler,
    call,
    entered,
    first_of,
    frame,
    make_client,
    problem_response,
    settled,
    streamed,
    written,
)
from tests.support.wait import eventually_async

pytestmark = pytest.mark.usefixtures("virtual_clock")


class Traced:
    def __init__(self) -> None:
        self._exporter = InMemorySpanExporter()
        self.provider = TracerProvider()
        self.provider.add_span_processor(SimpleSpanProcessor(self._exporter))

    def client(self, kind: str, handler: Handler, **options: Any) -> Any:
        return make_client(kind, handler, tracer_provider=self.provider, **options)

    def span(self) -> ReadableSpan:
        (span,) = self._exporter.get_finished_spans()
        return span


@pytest.fixture
def traced() -> Traced:
    return Traced()


async def test_a_call_is_one_span_whatever_it_took(kind: str, traced: Traced) -> None:
    def node(request: httpx.Request) -> httpx.Response:
        return problem_response(503, "no-leader") if request.url.host == "a" else written()

    async with entered(traced.client(kind, node)) as client:
        await settled(client.put("secret-key", "secret-value"))
    span = traced.span()
    assert (span.name, span.kind) == ("put", SpanKind.CLIENT)
    assert dict(span.attributes or {}) == {
        "db.system.name": "kvorum",
        "db.operation.name": "put",
        "server.address": "b",
        "server.port": 2,
    }
    assert span.status.status_code is StatusCode.UNSET


@pytest.mark.parametrize(
    ("problem", "error", "error_type"),
    [
        ((404, "key-not-found"), NotFound, "key-not-found"),
        ((503, "no-leader"), Unavailable, "Unavailable"),
    ],
)
async def test_an_error_span_has_only_the_error_type(
    kind: str, traced: Traced, problem: tuple[int, str], error: type[Exception], error_type: str
) -> None:
    def node(_: httpx.Request) -> httpx.Response:
        return problem_response(*problem, "about secret-key")

    async with entered(traced.client(kind, node, timeout_s=0.1)) as client:
        with pytest.raises(error):
            await settled(client.get("secret-key"))
    span = traced.span()
    assert (span.attributes or {})["error.type"] == error_type
    assert span.status.status_code is StatusCode.ERROR
    assert "secret" not in span.to_json()


async def test_opening_a_watch_is_a_span(kind: str, traced: Traced) -> None:
    opened = frame("opened", last_id=1, revision=1)
    change = frame("change", last_id=2, revision=2, events=[])
    async with (
        entered(traced.client(kind, lambda _: streamed(opened, change))) as client,
        entered(client.watch("secret-key")) as watch,
    ):
        assert (await first_of(watch)).revision == 2
    assert traced.span().name == "watch"


async def test_the_span_of_the_caller_is_propagated(kind: str, traced: Traced) -> None:
    reported: list[httpx.Headers] = []

    def node(request: httpx.Request) -> httpx.Response:
        reported.append(request.headers)
        return written()

    tracer = traced.provider.get_tracer("caller")
    async with entered(make_client(kind, node)) as client:
        await settled(client.put("a", 1))
        with tracer.start_as_current_span("caller") as span:
            await settled(client.put("a", 1))
    context = span.get_span_context()
    assert "traceparent" not in reported[0]
    assert reported[1]["traceparent"].startswith(
        f"00-{context.trace_id:032x}-{context.span_id:016x}-"
    )


async def test_the_span_of_the_call_is_propagated(kind: str, traced: Traced) -> None:
    reported: list[str] = []

    def node(request: httpx.Request) -> httpx.Response:
        reported.append(request.headers["traceparent"])
        return written()

    async with entered(traced.client(kind, node)) as client:
        await settled(client.put("a", 1))
    context = traced.span().context
    assert context
    assert reported[0].startswith(f"00-{context.trace_id:032x}-{context.span_id:016x}-")


async def test_a_watch_propagates_the_trace_context(kind: str, traced: Traced) -> None:
    reported: list[httpx.Headers] = []

    def node(request: httpx.Request) -> httpx.Response:
        reported.append(request.headers)
        return streamed(frame("opened", last_id=1, revision=1))

    async with entered(traced.client(kind, node)) as client, entered(client.watch("a")):
        pass
    assert reported
    assert all("traceparent" in headers for headers in reported)


@pytest.mark.parametrize("has_provider", [False, True])
async def test_background_work_is_in_the_callers_trace_only_while_the_caller_waits(
    kind: str, traced: Traced, has_provider: bool
) -> None:
    cluster = FakeCluster()
    requests: list[tuple[str, str]] = []

    def node(request: httpx.Request) -> httpx.Response:
        requests.append((request.url.path, request.headers.get("traceparent", "")))
        return cluster(request) if request.url.path.startswith("/leases") else written()

    def renewals() -> list[str]:
        return [parent for path, parent in requests if path.endswith("/keepalive")]

    async def both_are_renewed() -> bool:
        return len(cluster.leases) == 2 and all(cluster.leases.values())

    provider = traced.provider if has_provider else None
    async with entered(make_client(kind, node, tracer_provider=provider)) as client:
        registration = client.register("workers/1", "here", ttl_s=3)
        with traced.provider.get_tracer("caller").start_as_current_span("start-up") as span:
            await call(registration.start)
            await call(client.lease(3).grant)
        await eventually_async("both leases are renewed", both_are_renewed)
    trace_id = f"{span.get_span_context().trace_id:032x}"
    assert trace_id in requests[0][1]
    assert not [parent for parent in renewals() if trace_id in parent]


def test_opentelemetry_is_not_imported_without_a_provider() -> None:
    code = (
        "import sys; from kvorum.client import Client; Client('a:1').close(); "
        "assert not [name for name in sys.modules if name.startswith('opentelemetry')]"
    )
    assert run([sys.executable, "-c", code], check=False).returncode == 0
