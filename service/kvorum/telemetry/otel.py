"""Tracing with OpenTelemetry. This module is imported only if tracing is enabled.

It sets no global provider, so each node in a process has its own. The trace ID is drawn before any
span is created, so an unsampled request costs only one random number.
"""

import logging
import threading
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from random import Random
from time import monotonic, time_ns
from typing import Final, NamedTuple

from opentelemetry import context as context_api
from opentelemetry import trace
from opentelemetry.context import Context
from opentelemetry.exporter.otlp.proto.grpc.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import ReadableSpan, SpanProcessor, TracerProvider
from opentelemetry.sdk.trace.export import SpanExporter, SpanExportResult
from opentelemetry.sdk.trace.id_generator import RandomIdGenerator
from opentelemetry.sdk.trace.sampling import (
    ALWAYS_OFF,
    ALWAYS_ON,
    Decision,
    ParentBased,
    Sampler,
    TraceIdRatioBased,
)
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from kvorum.telemetry.spans import Attributes, Headers, Kind, Span, SpanContext, TracingOptions

# --- Export to the collector -----------------------------------------------------------------

_exporter_log = logging.getLogger("opentelemetry.exporter.otlp.proto.grpc.exporter")


class ExportFailed(Exception):
    """An export failed. The message contains the collector's address and the gRPC status."""


class _Reasons(logging.Filter, threading.local):
    """A log filter that suppresses the exporter's messages, and keeps the last one per thread.

    A timeout does not replace an earlier, more specific message.
    """

    text = ""

    def filter(self, record: logging.LogRecord) -> bool:
        text = record.getMessage()
        if not self.text or "DEADLINE_EXCEEDED" not in text:
            self.text = text
        return False


_reasons = _Reasons()


class Exporter(OTLPSpanExporter):
    """An OTLP exporter that raises on failure instead of logging, so that logs can be throttled.

    Headers, certificates and the timeout come from the standard OTEL_EXPORTER_OTLP variables.
    """

    def __init__(self, endpoint: str) -> None:
        _exporter_log.setLevel(logging.WARNING)
        if _reasons not in _exporter_log.filters:
            # This must precede the exporter's own filter, which drops repeated messages.
            _exporter_log.filters.insert(0, _reasons)
        super().__init__(endpoint=endpoint)

    def export(self, spans: Sequence[ReadableSpan]) -> SpanExportResult:
        """Export spans. Raise ``ExportFailed`` if that fails with a known reason."""
        _reasons.text = ""
        result = super().export(spans)
        if result is not SpanExportResult.SUCCESS and _reasons.text:
            raise ExportFailed(_reasons.text)
        return result


# --- The export queue ------------------------------------------------------------------------

_log = logging.getLogger("kvorum.tracing")

QUEUE_MAX = 8192
"""The maximum number of queued spans, which take about 2 KiB each."""
BATCH_MAX = 256
"""The maximum number of spans per export. Encoding them takes a few milliseconds in the thread."""
DELAY_S = 1.0
"""How long a span may wait for its batch to fill."""
COMPLAINT_INTERVAL_S = 300.0


class SpanQueue(SpanProcessor):
    """A bounded, thread-safe queue of finished spans, with a thread that exports them.

    It replaces the SDK's batch processor, which does not count dropped spans and, if the collector
    is down, delays exit by half a minute and floods the log. ``counts`` has the number of spans by
    result.
    """

    def __init__(
        self,
        exporter: SpanExporter,
        *,
        queue_max: int = QUEUE_MAX,
        delay_s: float = DELAY_S,
        clock_s: Callable[[], float] = monotonic,
    ) -> None:
        self._exporter = exporter
        self.counts = {"exported": 0, "failed": 0, "dropped": 0}
        self._queue_max = queue_max
        self._delay_s = delay_s
        self._clock_s = clock_s
        self._queue: deque[ReadableSpan] = deque()
        self._awake = threading.Event()
        self._stopping = threading.Event()
        self._failure_logged_s: float | None = None
        self._thread = threading.Thread(target=self._run, name="traces", daemon=True)
        self._thread.start()

    def on_end(self, span: ReadableSpan) -> None:
        if self._stopping.is_set() or len(self._queue) >= self._queue_max:
            self.counts["dropped"] += 1
            return
        self._queue.append(span)
        if len(self._queue) == BATCH_MAX:
            self._awake.set()

    def close(self, timeout_s: float) -> None:
        """Export queued spans for up to ``timeout_s``, unless exports fail. Drop the rest."""
        self._stopping.set()
        self._awake.set()
        self._thread.join(timeout_s if self._failure_logged_s is None else 0)
        self._exporter.shutdown()  # Aborts an export in progress.
        self.counts["dropped"] += len(self._queue)
        self._queue.clear()

    # --- The export thread -------------------------------------------------------------------

    def _run(self) -> None:
        while not self._stopping.is_set():
            self._awake.wait(self._delay_s)
            self._awake.clear()
            while self._queue:
                succeeded = self._send(self._take())
                if self._stopping.is_set() and not succeeded:
                    return
        while self._queue and self._send(self._take()):
            pass

    def _take(self) -> list[ReadableSpan]:
        taken: list[ReadableSpan] = []
        while self._queue and len(taken) < BATCH_MAX:
            taken.append(self._queue.popleft())
        return taken

    def _send(self, batch: Sequence[ReadableSpan]) -> bool:
        try:
            succeeded = self._exporter.export(batch) is SpanExportResult.SUCCESS
            why = "the collector did not accept them"
        except Exception as error:  # noqa: BLE001 - the thread must survive any error
            succeeded, why = False, str(error) or type(error).__name__
        if succeeded:
            self.counts["exported"] += len(batch)
            if self._failure_logged_s is not None:
                _log.info("spans are exported again")
                self._failure_logged_s = None
        else:
            self.counts["failed"] += len(batch)
            self._complain(why)
        return succeeded

    def _complain(self, why: str) -> None:
        """Log an export failure, at most once every few minutes."""
        now_s = self._clock_s()
        if self._stopping.is_set():
            return
        if self._failure_logged_s is None or now_s - self._failure_logged_s >= COMPLAINT_INTERVAL_S:
            self._failure_logged_s = now_s
            _log.warning(
                "cannot export spans (OTEL_EXPORTER_OTLP_ENDPOINT); dropping them",
                extra={"why": why, "failed": self.counts["failed"]},
            )


# --- Spans -----------------------------------------------------------------------------------

STOP_S = 1.0
"""The time allowed for exporting the remaining spans at shutdown."""

_KINDS = {kind: trace.SpanKind[kind.name] for kind in Kind}
_SAMPLED = trace.TraceFlags(trace.TraceFlags.SAMPLED)
_ERROR = trace.Status(trace.StatusCode.ERROR)
_LOW_BITS = (1 << 64) - 1
"""The bits of a trace ID that the ratio-based sampler uses."""
_NO_PARENT: Final = Context()
_W3C = TraceContextTextMapPropagator()


class OtelSpan:
    """An SDK span, adapted to :class:`~kvorum.telemetry.spans.Span`."""

    __slots__ = ("context", "span")

    def __init__(self, span: trace.Span) -> None:
        self.span = span
        found = span.get_span_context()
        self.context = SpanContext(found.trace_id, found.span_id)

    def set(self, name: str, value: str | int) -> None:
        if self.span.is_recording():
            self.span.set_attribute(name, value)

    def link(self, context: SpanContext) -> None:
        if self.span.is_recording():
            self.span.add_link(_otel_context(context))

    def fail(self, error: str) -> None:
        if self.span.is_recording():
            self.span.set_attribute("error.type", error)
            self.span.set_status(_ERROR)

    def end(self, at_ns: int, error: str = "") -> None:
        if not self.span.is_recording():
            return
        if error:
            self.fail(error)
        self.span.end(at_ns)


class _Ids(RandomIdGenerator):
    """An ID generator that gives the next root span a trace ID that was ``drawn`` in advance."""

    drawn = 0

    def generate_trace_id(self) -> int:
        drawn, self.drawn = self.drawn, 0
        return drawn or super().generate_trace_id()


class _Admission(NamedTuple):
    """A sampled request, with either the client's trace context or a new trace ID."""

    tracer: trace.Tracer
    ids: _Ids
    parent: Context
    trace_id: int = 0

    def start(self, name: str, attributes: Attributes) -> Span:
        self.ids.drawn = self.trace_id
        span = self.tracer.start_span(name, self.parent, trace.SpanKind.SERVER, attributes)
        return OtelSpan(span)


class Tracing:
    """The OpenTelemetry implementation of ``Spans`` and ``RequestSpans``."""

    def __init__(
        self,
        options: TracingOptions,
        exporter: SpanExporter | None = None,
        *,
        random: Random | None = None,
    ) -> None:
        """Set up an OpenTelemetry tracer. By default it exports to ``options.endpoint`` by OTLP."""
        self._sampler = sampler_of(options)
        self._bound = _bound_of(options)
        self._ids = _Ids()
        self._random = random or Random()  # noqa: S311 - ids, not secrets
        attributes = {
            **options.attributes,
            "service.name": options.service_name,
            "service.version": options.service_version,
            "service.instance.id": options.instance_id,
            "telemetry.sdk.language": "python",
            "telemetry.sdk.name": "opentelemetry",
        }
        provider = TracerProvider(
            self._sampler, Resource(attributes), shutdown_on_exit=False, id_generator=self._ids
        )
        self._queue = SpanQueue(exporter or Exporter(options.endpoint))
        self.counts = self._queue.counts
        provider.add_span_processor(self._queue)
        self._tracer = provider.get_tracer("kvorum", options.service_version)

    def close(self) -> None:
        """Export the remaining spans, waiting at most :data:`STOP_S`."""
        self._queue.close(STOP_S)

    # --- Spans within the node ---------------------------------------------------------------

    def now_ns(self) -> int:
        return time_ns()

    def current(self) -> Span | None:
        """Return the span of the current request, or None if it is not sampled."""
        span = trace.get_current_span()
        return OtelSpan(span) if span.is_recording() else None

    def current_id(self) -> str:
        """Return the current trace ID in hexadecimal, or "" if the request is not sampled."""
        context = trace.get_current_span().get_span_context()
        return f"{context.trace_id:032x}" if context.trace_flags.sampled else ""

    def accepts(self, context: SpanContext) -> bool:
        """Return whether the sampler continues a trace with this remote parent."""
        return self._samples(_as_parent(context, is_remote=True), context.trace_id)

    def start(
        self,
        name: str,
        parent: SpanContext,
        at_ns: int,
        *,
        kind: Kind = Kind.INTERNAL,
        links: Sequence[SpanContext] = (),
        attributes: Attributes | None = None,
    ) -> Span:
        context = _as_parent(parent, is_remote=kind is Kind.SERVER)
        linked = [trace.Link(_otel_context(link)) for link in links]
        span = self._tracer.start_span(name, context, _KINDS[kind], attributes, linked, at_ns)
        return OtelSpan(span)

    # --- Spans of client requests ------------------------------------------------------------

    def admit(self, headers: Headers) -> _Admission | None:
        """Decide whether to sample a request, by its trace context or else by a new trace ID."""
        for name, _ in headers:
            if name == b"traceparent":
                parent = _extract(headers)
                if parent is not None:
                    sampled = self._samples(parent, _context_in(parent).trace_id)
                    return _Admission(self._tracer, self._ids, parent) if sampled else None
                break
        trace_id = self._random.getrandbits(128)
        if trace_id & _LOW_BITS >= self._bound:
            return None
        return _Admission(self._tracer, self._ids, _NO_PARENT, trace_id)

    def _samples(self, parent: Context, trace_id: int) -> bool:
        result = self._sampler.should_sample(parent, trace_id, "")
        return result.decision is Decision.RECORD_AND_SAMPLE

    @contextmanager
    def activate(self, span: Span) -> Iterator[None]:
        """Make ``span`` the current span within the ``with`` block."""
        assert isinstance(span, OtelSpan), "made by this class"
        token = context_api.attach(trace.set_span_in_context(span.span))
        try:
            yield
        finally:
            context_api.detach(token)


def sampler_of(options: TracingOptions) -> Sampler:
    """Return the sampler that OTEL_TRACES_SAMPLER names."""
    name = options.sampler.removeprefix("parentbased_")
    root: Sampler = {"always_on": ALWAYS_ON, "always_off": ALWAYS_OFF}.get(
        name, TraceIdRatioBased(options.ratio)
    )
    return ParentBased(root) if options.sampler.startswith("parentbased_") else root


def _bound_of(options: TracingOptions) -> int:
    """Return the sampling threshold: a new trace is sampled if its ID's low bits are below it."""
    if options.sampler.endswith("always_on"):
        return _LOW_BITS + 1
    if options.sampler.endswith("always_off"):
        return 0
    return TraceIdRatioBased.get_bound_for_rate(options.ratio)


def _extract(headers: Headers) -> Context | None:
    """Extract the trace context, or return None if it is invalid (W3C Trace Context §4.3)."""
    parents = [value for name, value in headers if name == b"traceparent"]
    states = [value for name, value in headers if name == b"tracestate"]
    if len(parents) != 1:
        return None
    carrier = {
        "traceparent": parents[0].decode("latin-1"),
        "tracestate": b",".join(states).decode("latin-1"),
    }
    context = _W3C.extract(carrier, _NO_PARENT)
    return context if _context_in(context).is_valid else None


def _context_in(context: Context) -> trace.SpanContext:
    return trace.get_current_span(context).get_span_context()


def _otel_context(context: SpanContext, *, is_remote: bool = False) -> trace.SpanContext:
    return trace.SpanContext(context.trace_id, context.span_id, is_remote, _SAMPLED)


def _as_parent(context: SpanContext, *, is_remote: bool) -> Context:
    otel = _otel_context(context, is_remote=is_remote)
    return trace.set_span_in_context(trace.NonRecordingSpan(otel), _NO_PARENT)


class TraceIds(logging.Filter):
    """A log filter that adds the ``trace_id`` and ``span_id`` of the current span."""

    def filter(self, record: logging.LogRecord) -> bool:
        context = trace.get_current_span().get_span_context()
        if context.is_valid:
            record.trace_id = trace.format_trace_id(context.trace_id)
            record.span_id = trace.format_span_id(context.span_id)
        return True
