"""Log lines of a traced request include its trace ID."""

import io
import json
import logging

import pytest

from kvorum.telemetry.logs import configure_logs
from kvorum.telemetry.otel import TraceIds
from kvorum.telemetry.spans import SpanContext
from tests.unit.telemetry.tracers import traced

TRACE, SPAN = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"

log = logging.getLogger("kvorum.rest")


pytestmark = pytest.mark.usefixtures("restored_logging")


def lines_of(log_format: str) -> list[str]:
    stream = io.StringIO()
    configure_logs("info", log_format, stream)  # type: ignore[arg-type]  # one of its formats
    for handler in logging.getLogger().handlers:
        handler.addFilter(TraceIds())
    log.info("before", extra={"a": 1})
    with traced() as made:
        span = made.tracing.start("x", SpanContext(int(TRACE, 16), 1), 1)
        span.context = SpanContext(int(TRACE, 16), int(SPAN, 16))
        with made.tracing.activate(span):
            log.info("within", extra={"a": 1})
    return stream.getvalue().splitlines()


def test_json_has_both_ids() -> None:
    before, within = (json.loads(line) for line in lines_of("json"))
    assert (within["trace_id"], within["span_id"], within["a"]) == (TRACE, SPAN, 1)
    assert "trace_id" not in before


def test_the_human_format_has_the_trace_id() -> None:
    before, within = lines_of("human")
    assert within.endswith(f"a=1 trace_id={TRACE}")
    assert before.endswith("a=1")
