"""A collector that does not take spans: the reason is told, and OpenTelemetry logs nothing."""

import logging

import pytest
from opentelemetry.sdk.trace import ReadableSpan, TracerProvider
from opentelemetry.sdk.trace.export import SpanExportResult

from kvorum.telemetry.otel import Exporter, ExportFailed, _reasons
from tests.support.dead_endpoint import dead_endpoint
from tests.support.otlp_receiver import otlp_receiver


@pytest.fixture
def span(monkeypatch: pytest.MonkeyPatch) -> ReadableSpan:
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "1")
    span = TracerProvider().get_tracer("test").start_span("span")
    span.end()
    assert isinstance(span, ReadableSpan)
    return span


def reason(endpoint: str, span: ReadableSpan) -> str:
    exporter = Exporter(endpoint)
    try:
        with pytest.raises(ExportFailed) as caught:
            exporter.export([span])
    finally:
        exporter.shutdown()
    assert endpoint.partition("//")[2] in str(caught.value)
    return str(caught.value)


def test_a_collector_that_is_away(span: ReadableSpan, caplog: pytest.LogCaptureFixture) -> None:
    with dead_endpoint() as endpoint:
        for _ in range(2):
            why = reason(endpoint, span)
            assert "UNAVAILABLE" in why
            assert "Connection refused" in why
    assert not caplog.records


def test_the_end_of_the_time_hides_no_reason() -> None:
    log = logging.getLogger("opentelemetry.exporter.otlp.proto.grpc.exporter")
    exporter = Exporter("http://127.0.0.1:1")
    try:
        for text in ("UNAVAILABLE: Connection refused", "DEADLINE_EXCEEDED"):
            log.error(text)
        assert _reasons.text == "UNAVAILABLE: Connection refused"
    finally:
        exporter.shutdown()


def test_tls_where_the_collector_has_none(span: ReadableSpan) -> None:
    with otlp_receiver() as collector:
        why = reason(collector.endpoint.replace("http:", "https:"), span)
        assert "handshake failed" in why
        exporter = Exporter(collector.endpoint)
        assert exporter.export([span]) is SpanExportResult.SUCCESS
        exporter.shutdown()
