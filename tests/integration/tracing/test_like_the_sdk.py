"""Under the same variables, a receiver gets the same from a node as from the SDK's exporters."""

import os
from collections.abc import Callable, Mapping
from pathlib import Path

import pytest
from opentelemetry import trace
from opentelemetry.exporter.otlp.proto.common.trace_encoder import encode_spans
from opentelemetry.exporter.otlp.proto.grpc.trace_exporter import OTLPSpanExporter as GrpcExporter
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter as HttpExporter
from opentelemetry.sdk.resources import OTELResourceDetector, Resource
from opentelemetry.sdk.trace import ReadableSpan, TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.util.instrumentation import InstrumentationScope
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
from prometheus_client import CollectorRegistry

from kvorum.app.options import open_tracing
from kvorum.settings import load_settings
from kvorum.telemetry.metrics.process import SpanMetrics
from kvorum.telemetry.otel import SpanEncoder, SpanRecord
from kvorum.telemetry.spans import SpanContext, SpanKind
from kvorum.version import VERSION
from tests.support.net.certificates import Authority
from tests.support.processes.nodes import NodeProcess
from tests.support.telemetry.otlp_receiver import PROTOCOLS, OtlpReceiver, ServerTls, otlp_receiver
from tests.support.wait import eventually

HTTP = "http/protobuf"
CONTEXT = {"traceparent": f"00-{'1' * 32}-{'2' * 16}-01", "tracestate": "a=1"}
PARENT = SpanContext(1 << 100, 7)
RESOURCE = {"service.name": "orders kv", "service.instance.id": "kv-0", "service.version": "7"}
OWN_HEADERS = {"user-agent", "accept", "accept-encoding", "connection", "content-length"}
"""The headers that depend on the implementation."""

type Send = Callable[[OtlpReceiver, Mapping[str, str]], None]


def send_by_sdk(_receiver: OtlpReceiver, variables: Mapping[str, str]) -> None:
    is_http = variables["OTEL_EXPORTER_OTLP_PROTOCOL"] == HTTP
    provider = TracerProvider(resource=OTELResourceDetector().detect(), shutdown_on_exit=False)
    provider.add_span_processor(SimpleSpanProcessor(HttpExporter() if is_http else GrpcExporter()))
    parent = TraceContextTextMapPropagator().extract(CONTEXT)
    provider.get_tracer("kvorum").start_span("GET /keys", parent, trace.SpanKind.SERVER).end()
    provider.shutdown()


def send_by_tracer(receiver: OtlpReceiver, variables: Mapping[str, str]) -> None:
    """Send a span with the settings and the tracer of a node, without starting its process."""
    settings = load_settings(None, {"SELF_ID": "Node-1", "OTHER_NODES": "", **variables})
    tracing = open_tracing(settings, "1.0", SpanMetrics(CollectorRegistry()))
    try:
        tracing.admit(*CONTEXT.values()).start("GET /keys", {}).end(1)
        eventually("the span arrives", lambda: receiver.spans)
    finally:
        tracing.close()


def observe(send: Send, receiver: OtlpReceiver, variables: Mapping[str, str]) -> dict[str, object]:
    """Return what the receiver gets, without the parts that differ between any two senders."""
    receiver.clear()
    send(receiver, variables)
    attempt = receiver.attempts[-1]
    [span] = [span for span in receiver.spans if span.name == "GET /keys"]
    return {
        "path": attempt.path,
        "headers": {name: attempt.headers[name] for name in attempt.headers.keys() - OWN_HEADERS},
        "resource": {name: span.resource[name] for name in RESOURCE},
        "span": (span.trace_id, span.parent_id, span.kind, span.trace_state),
        "has_remote_parent": span.has_remote_parent,
    }


@pytest.fixture
def compare(monkeypatch: pytest.MonkeyPatch) -> Callable[..., None]:
    for name in [name for name in os.environ if name.startswith("OTEL_")]:
        monkeypatch.delenv(name)
    for name in ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"):  # They override the SDK's own CA file.
        monkeypatch.delenv(name, raising=False)

    def run(receiver: OtlpReceiver, send: Send = send_by_tracer, **given: str) -> None:
        """Compare ``send`` with the SDK. The names in ``given`` lack OTEL_EXPORTER_OTLP_."""
        variables = {
            f"OTEL_EXPORTER_OTLP_{name}": value.format(url=receiver.endpoint)
            for name, value in {"ENDPOINT": "{url}", **given}.items()
        }
        attributes = (f"{name}={value.replace(' ', '%20')}" for name, value in RESOURCE.items())
        variables["OTEL_RESOURCE_ATTRIBUTES"] = ",".join(attributes)
        for name, value in variables.items():
            monkeypatch.setenv(name, value)
        expected = observe(send_by_sdk, receiver, variables)
        assert expected["resource"] == RESOURCE
        assert observe(send, receiver, variables) == expected

    return run


@pytest.mark.parametrize("protocol", PROTOCOLS)
@pytest.mark.parametrize(
    "variables",
    [
        {"ENDPOINT": "{url}/"},
        {"ENDPOINT": "http://127.0.0.1:1", "TRACES_ENDPOINT": "{url}"},
        {"HEADERS": "Authorization=Basic%20YQ==, x-tenant = a b ,,x-empty=,invalid"},
        {"HEADERS": "x-all=1", "TRACES_HEADERS": "x-traces=%2C", "COMPRESSION": "GZIP"},
    ],
    ids=" ".join,
)
def test_both_protocols(compare, protocol: str, variables: dict[str, str]) -> None:
    with otlp_receiver(protocol) as receiver:
        compare(receiver, PROTOCOL=protocol, **variables)


@pytest.mark.parametrize(
    "variables",
    [
        {"ENDPOINT": "{url}/tenant/a%20b"},
        {"TRACES_ENDPOINT": "{url}/traces/?key=1"},
        {"COMPRESSION": "gzip", "TRACES_COMPRESSION": "none"},
    ],
    ids=" ".join,
)
def test_paths_and_encodings_of_http(compare, variables: dict[str, str]) -> None:
    with otlp_receiver(HTTP) as receiver:
        compare(receiver, PROTOCOL=HTTP, **variables)


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_real_node_with_mutual_tls(compare, protocol: str, tmp_path: Path) -> None:
    def send_by_node(receiver: OtlpReceiver, variables: Mapping[str, str]) -> None:
        node = NodeProcess(tmp_path)
        try:
            node.start(**variables, OTEL_TRACES_SAMPLER_ARG="0")
            assert node.request("GET", "/keys", headers=CONTEXT).status_code == 200
            eventually("it arrives", lambda: any(s.name == "GET /keys" for s in receiver.spans))
            assert node.stop() == 0
        finally:
            node.close()
        assert receiver.endpoint not in node.log, "an export is not logged"

    authority = Authority(tmp_path)
    client = authority.user("node")
    with otlp_receiver(protocol, ServerTls(authority.node(), authority.ca)) as receiver:
        compare(
            receiver,
            send_by_node,
            PROTOCOL=protocol,
            HEADERS="x-tenant=shop",
            COMPRESSION="gzip",
            CERTIFICATE=str(authority.ca),
            CLIENT_CERTIFICATE=str(client.certificate),
            CLIENT_KEY=str(client.key),
        )


@pytest.mark.parametrize("kind", SpanKind)
@pytest.mark.parametrize("is_remote", [False, True])
def test_spans_are_encoded_as_the_sdk_encodes_them(kind: SpanKind, is_remote: bool) -> None:
    def context(span_id: int, state: str = "") -> trace.SpanContext:
        parsed = trace.TraceState.from_header([state])
        return trace.SpanContext(PARENT.trace_id, span_id, is_remote, trace.TraceFlags(1), parsed)

    attributes = {"kvorum.index": 7, "kvorum.peer": "Knoten-ä", "error.type": "timeout"}
    link, state = SpanContext(PARENT.trace_id, 9, is_remote), "a=1, b=2"
    span = SpanRecord(print, "span", PARENT, 5, kind, 1, attributes, (link,), state, 2, is_remote)
    request = SpanEncoder(RESOURCE).encode([span])
    resource = request.resource_spans[0].resource.attributes
    expected = ReadableSpan(
        "span",
        context(PARENT.span_id, state),
        context(5),
        Resource({each.key: each.value.string_value for each in resource}),
        attributes,
        links=[trace.Link(context(9))],
        kind=trace.SpanKind[kind.name],
        status=trace.Status(trace.StatusCode.ERROR),
        start_time=1,
        end_time=2,
        instrumentation_scope=InstrumentationScope("kvorum", VERSION),
    )
    assert request == encode_spans([expected])
