"""Tracing with OpenTelemetry. This module is imported only if tracing is enabled.

A write makes 14 spans in a cluster of three, and the SDK's tracer takes about as long for one as a
node takes to serve a put. Spans are therefore plain records on the event loop. The export thread
encodes them as OTLP, and :mod:`kvorum.telemetry.otlp` sends them. Nothing global is set, and an
unsampled request costs one random number or one look at its ``traceparent``.
"""

import logging
import re
import threading
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from random import Random
from time import monotonic, time_ns
from typing import Any, Final, NamedTuple, Protocol

from msgspec import Struct
from opentelemetry import trace
from opentelemetry.attributes import BoundedAttributes
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.proto.trace.v1 import trace_pb2 as otlp
from opentelemetry.sdk.trace import SpanLimits

from kvorum.telemetry.otlp import ExportFailed, OtlpClient
from kvorum.telemetry.spans import (
    LINKS_MAX,
    Attributes,
    Span,
    SpanContext,
    SpanKind,
    TracingOptions,
)
from kvorum.util.logs import Throttle
from kvorum.version import VERSION

# --- Spans ---------------------------------------------------------------------------------


class SpanRecord(Struct, eq=False):
    """A :class:`~kvorum.telemetry.spans.Span`. It does not change once it is passed to ``on_end``.

    ``parent_id`` is 0 for the root of a trace, and ``end_ns`` is None until the span has ended.
    """

    on_end: Callable[[SpanRecord], None]
    name: str
    context: SpanContext
    parent_id: int
    kind: SpanKind
    start_ns: int
    attributes: dict[str, str | int]
    links: tuple[SpanContext, ...] = ()
    trace_state: str = ""
    end_ns: int | None = None
    has_remote_parent: bool = False

    def set(self, name: str, value: str | int) -> None:
        if self.end_ns is None:
            self.attributes[name] = value

    def link(self, context: SpanContext) -> None:
        if self.end_ns is None and len(self.links) < LINKS_MAX:
            self.links += (context,)

    def fail(self, error: str) -> None:
        self.set(_ERROR_TYPE, error)

    def end(self, at_ns: int, error: str = "") -> None:
        if self.end_ns is None:
            if error:
                self.fail(error)
            self.end_ns = at_ns
            self.on_end(self)


_ERROR_TYPE: Final = "error.type"
_KINDS: Final = {kind: otlp.Span.SpanKind.Value(f"SPAN_KIND_{kind.name}") for kind in SpanKind}
_LOCAL: Final = otlp.SPAN_FLAGS_CONTEXT_HAS_IS_REMOTE_MASK
_REMOTE: Final = _LOCAL | otlp.SPAN_FLAGS_CONTEXT_IS_REMOTE_MASK
_TRACER: Final = {
    "telemetry.sdk.language": "python",
    "telemetry.sdk.name": "kvorum",
    "telemetry.sdk.version": VERSION,
}
"""The semantic conventions reserve the name "opentelemetry" for OpenTelemetry's own SDK."""


class SpanEncoder:
    """Encodes span records as OTLP, within the limits of the OTEL_*_LIMIT variables.

    The SDK's own encoder takes six times as long. Creating this class raises ``ValueError`` if
    a limit is invalid.
    """

    def __init__(self, resource: Mapping[str, str]) -> None:
        self._limits = SpanLimits()
        self._empty = ExportTraceServiceRequest()
        of_node = self._empty.resource_spans.add()
        _add_attributes(of_node.resource.attributes, {**_TRACER, **resource})
        of_node.scope_spans.add(scope={"name": "kvorum", "version": VERSION})

    def encode(self, spans: Sequence[SpanRecord]) -> ExportTraceServiceRequest:
        request = ExportTraceServiceRequest()
        request.CopyFrom(self._empty)
        add_span = request.resource_spans[0].scope_spans[0].spans.add
        for span in spans:
            self._fill(add_span(), span)
        return request

    def _fill(self, wire: otlp.Span, span: SpanRecord) -> None:
        wire.name = span.name
        wire.trace_id = span.context.trace_id.to_bytes(16)
        wire.span_id = span.context.span_id.to_bytes(8)
        wire.flags = _REMOTE if span.has_remote_parent else _LOCAL
        wire.kind = _KINDS[span.kind]
        wire.start_time_unix_nano = span.start_ns
        wire.end_time_unix_nano = span.end_ns or 0
        if span.parent_id:
            wire.parent_span_id = span.parent_id.to_bytes(8)
        if span.trace_state:
            wire.trace_state = trace.TraceState.from_header([span.trace_state]).to_header()
        if _ERROR_TYPE in span.attributes:
            wire.status.code = otlp.Status.STATUS_CODE_ERROR
        if span.links:
            self._add_links(wire, span.links)
        if span.attributes:
            attributes = self._attributes(span)
            _add_attributes(wire.attributes, attributes)
            wire.dropped_attributes_count = len(span.attributes) - len(attributes)

    def _add_links(self, wire: otlp.Span, links: Sequence[SpanContext]) -> None:
        for context in links[: self._limits.max_links]:
            wire.links.add(
                trace_id=context.trace_id.to_bytes(16),
                span_id=context.span_id.to_bytes(8),
                flags=_REMOTE if context.is_remote else _LOCAL,
            )
        wire.dropped_links_count = len(links) - len(wire.links)

    def _attributes(self, span: SpanRecord) -> Mapping[str, Any]:
        """Return a span's attributes. Bounding them is slow, so it is skipped where possible."""
        count_max = self._limits.max_span_attributes
        length_max = self._limits.max_span_attribute_length
        if length_max is None and (count_max is None or len(span.attributes) <= count_max):
            return span.attributes
        return BoundedAttributes(count_max, span.attributes, max_value_len=length_max)


def _add_attributes(wire: Any, attributes: Attributes) -> None:
    for name, value in attributes.items():
        if isinstance(value, str):  # Variables and host names need not be valid UTF-8.
            wire.add(key=name).value.string_value = value.encode(errors="replace")
        else:
            wire.add(key=name).value.int_value = value


# --- Export to the collector -----------------------------------------------------------------


class SpanExporter(Protocol):
    def export(self, spans: Sequence[SpanRecord]) -> None:
        """Send spans. Raise ``ExportFailed`` unless the collector accepts all of them."""

    def shutdown(self) -> None: ...


class Exporter:
    """The exporter that sends spans to a collector by OTLP."""

    def __init__(self, options: TracingOptions) -> None:
        self._encoder = SpanEncoder(options.resource)
        self._client = OtlpClient(options.collector)

    def export(self, spans: Sequence[SpanRecord]) -> None:
        self._client.export(self._encoder.encode(spans).SerializeToString())

    def shutdown(self) -> None:
        self._client.close()


# --- The export queue ------------------------------------------------------------------------

_log = logging.getLogger("kvorum.tracing")

QUEUE_MAX = 8192
"""The maximum number of queued spans, which take about 0.5 KiB each."""
BATCH_MAX = 256
"""The maximum number of spans per export. Encoding them takes 1 to 2 ms in the thread."""
DELAY_S = 0.5
"""A batch that is not full is exported once no span has ended for this long."""
DELAYS_MAX = 10
"""How many such delays a batch may take to fill. An export costs about as much as 200 spans."""
WARNING_INTERVAL_S = 300.0


class SpanQueue:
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
        self._queue: deque[SpanRecord] = deque()
        self._awake = threading.Event()
        self._stopping = threading.Event()
        self._warnings = Throttle(WARNING_INTERVAL_S, clock_s)
        self._is_failing = False
        self._thread = threading.Thread(target=self._run, name="traces", daemon=True)
        self._thread.start()

    def on_end(self, span: SpanRecord) -> None:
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
        self._thread.join(0 if self._is_failing else timeout_s)
        self._exporter.shutdown()  # Aborts an export in progress.
        self.counts["dropped"] += len(self._queue)
        self._queue.clear()

    # --- The export thread -------------------------------------------------------------------

    def _run(self) -> None:
        while not self._stopping.is_set():
            self._wait_for_batch()
            while self._queue:
                succeeded = self._send(self._take())
                if self._stopping.is_set() and not succeeded:
                    return
                if len(self._queue) < BATCH_MAX:
                    break
        while self._queue and self._send(self._take()):
            pass

    def _wait_for_batch(self) -> None:
        for _ in range(DELAYS_MAX):
            queued = len(self._queue)
            if self._awake.wait(self._delay_s) or len(self._queue) == queued:
                break
        self._awake.clear()

    def _take(self) -> list[SpanRecord]:
        taken: list[SpanRecord] = []
        while self._queue and len(taken) < BATCH_MAX:
            taken.append(self._queue.popleft())
        return taken

    def _send(self, batch: Sequence[SpanRecord]) -> bool:
        """Export a batch, and return whether the collector has accepted any of it."""
        lost = 0
        why = ""
        try:
            self._exporter.export(batch)
        except Exception as error:  # noqa: BLE001 - the thread must survive any error
            rejected = error.rejected if isinstance(error, ExportFailed) else None
            lost = min(rejected or len(batch), len(batch))
            why = str(error) or type(error).__name__
        self._is_failing = lost == len(batch)
        self.counts["exported"] += len(batch) - lost
        self.counts["failed"] += lost
        if not lost and self._warnings.reset():
            _log.info("spans are exported again")
        elif lost and not self._stopping.is_set() and self._warnings.allows():
            _log.warning(
                "cannot export spans; dropping them",
                extra={"why": why, "failed": self.counts["failed"]},
            )
        return not self._is_failing


# --- Sampling --------------------------------------------------------------------------------

STOP_S = 1.0
"""The time allowed for exporting the remaining spans at shutdown."""

_LOW_BITS: Final = (1 << 64) - 1
"""The bits of a trace ID that the ratio-based samplers use, as in OpenTelemetry's Python SDK."""
_TRACEPARENT: Final = re.compile(
    r"(?!ff)[0-9a-f]{2}-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-[0-9a-f]([0-9a-f])"
    r"(?:(?<!^00.{53})-[^,]*)?"
)
"""W3C Trace Context §3.2. Later versions than 00 may append fields."""
_SAMPLED: Final = "13579bdf"  # the last digit of flags whose lowest bit is set
_TRACESTATE: Final = re.compile(r"[\t\x20-\x7e]{1,512}")
_current: Final[ContextVar[SpanRecord | None]] = ContextVar("span", default=None)


class _Admission(NamedTuple):
    """A sampled request. The span ID of ``parent`` is 0 if the request starts a new trace."""

    tracing: Tracing
    parent: SpanContext
    trace_state: str = ""

    def start(self, name: str, attributes: Attributes) -> SpanRecord:
        tracing, parent = self.tracing, self.parent
        span = tracing.start(name, parent, time_ns(), kind=SpanKind.SERVER, attributes=attributes)
        span.trace_state = self.trace_state
        return span


class Tracing:
    """The implementation of ``Spans`` and ``RequestSpans``."""

    def __init__(
        self,
        options: TracingOptions,
        exporter: SpanExporter | None = None,
        *,
        random: Random | None = None,
    ) -> None:
        """Start the export thread. By default it exports to ``options.collector`` by OTLP."""
        ratios = {"always_on": 1.0, "always_off": 0.0}
        self._ratio = ratios.get(options.sampler.removeprefix("parentbased_"), options.ratio)
        self._bound = round(self._ratio * (_LOW_BITS + 1))
        self._follows_parent = options.sampler.startswith("parentbased_")
        self._random = random or Random()  # noqa: S311 - ids, not secrets
        self._queue = SpanQueue(exporter or Exporter(options))
        self.counts = self._queue.counts

    def close(self) -> None:
        """Export the remaining spans, waiting at most :data:`STOP_S`."""
        self._queue.close(STOP_S)

    # --- Spans within the node ---------------------------------------------------------------

    def now_ns(self) -> int:
        return time_ns()

    def current(self) -> Span | None:
        """Return the span of the current request, or None if it is not sampled or has ended."""
        span = _current.get()
        return span if span is not None and span.end_ns is None else None

    def current_id(self) -> str:
        """Return the current trace ID in hexadecimal, or "" if the request is not sampled."""
        span = _current.get()
        return "" if span is None else f"{span.context.trace_id:032x}"

    def accepts(self, context: SpanContext) -> bool:
        """Return whether the sampler continues a trace with this sampled remote parent."""
        return self._follows_parent or context.trace_id & _LOW_BITS < self._bound

    def start(
        self,
        name: str,
        parent: SpanContext,
        at_ns: int,
        *,
        kind: SpanKind = SpanKind.INTERNAL,
        links: Sequence[SpanContext] = (),
        attributes: Attributes | None = None,
    ) -> SpanRecord:
        context = SpanContext(parent.trace_id, self._random.getrandbits(64) or 1)
        own = {**attributes} if attributes else {}
        on_end = self._queue.on_end
        span = SpanRecord(on_end, name, context, parent.span_id, kind, at_ns, own, tuple(links))
        span.has_remote_parent = parent.is_remote
        return span

    # --- Spans of client requests ------------------------------------------------------------

    def admit(self, traceparent: str, tracestate: str) -> _Admission | None:
        """Decide whether to sample a request, by its trace context if that is valid (§4.3)."""
        if traceparent[52:] == "-00" and self._follows_parent:
            return None  # Nearly all are like this, and validating them would be a large cost.
        if traceparent and (found := _TRACEPARENT.fullmatch(traceparent)):
            if self._follows_parent and found[3] not in _SAMPLED:
                return None
            parent = SpanContext(int(found[1], 16), int(found[2], 16), is_remote=True)
            state = tracestate if _TRACESTATE.fullmatch(tracestate) else ""
            return _Admission(self, parent, state) if self.accepts(parent) else None
        if self._random.random() >= self._ratio:
            return None
        # The ID must pass the same test as a remote one, or the other nodes would not accept it.
        low = self._random.randrange(max(self._bound, 1))
        return _Admission(self, SpanContext((self._random.getrandbits(64) or 1) << 64 | low, 0))

    @contextmanager
    def activate(self, span: Span) -> Iterator[None]:
        """Make ``span`` the current span within the ``with`` block."""
        assert isinstance(span, SpanRecord), "made by this class"
        token = _current.set(span)
        try:
            yield
        finally:
            _current.reset(token)


class TraceIds(logging.Filter):
    """A log filter that adds the ``trace_id`` and ``span_id`` of the current span."""

    def filter(self, record: logging.LogRecord) -> bool:
        if (span := _current.get()) is not None:
            record.trace_id = f"{span.context.trace_id:032x}"
            record.span_id = f"{span.context.span_id:016x}"
        return True
