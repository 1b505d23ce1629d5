"""A tracer that records its spans."""

import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from random import Random

import msgspec

from kvorum.telemetry.otel import (
    SpanRecord,
    Tracing,
)
from kvorum.telemetry.otlp import ExportFailed
from kvorum.telemetry.spans import (
    CollectorOptions,
    SamplerName,
    TracingOptions,
)

OPTIONS = TracingOptions(
    collector=CollectorOptions(url="http://localhost:1"),
    sampler="parentbased_always_on",
    ratio=0.25,
    resource={"service.name": "kvorum", "service.instance.id": "Node-1"},
)


class Traced:
    """A tracer that keeps its spans in memory. ``sent`` closes it and returns them."""

    def __init__(self, sampler: SamplerName = "parentbased_always_on") -> None:
        self._exporter = Collector()
        options = msgspec.structs.replace(OPTIONS, sampler=sampler)
        self.tracing = Tracing(options, self._exporter, random=Random(1))

    def sent(self) -> Sequence[SpanRecord]:
        self.tracing.close()
        return self._exporter.spans


@contextmanager
def traced(sampler: SamplerName = "parentbased_always_on") -> Iterator[Traced]:
    made = Traced(sampler)
    try:
        yield made
    finally:
        made.tracing.close()


class Collector:
    """An exporter that succeeds if ``works``, and blocks until shutdown if ``hangs``."""

    def __init__(self) -> None:
        self.batches: list[int] = []
        self.spans: list[SpanRecord] = []
        self.works = True
        self.rejected: int | None = None
        self.raises = False
        self.hangs = False
        self.freed = threading.Event()
        self.has_timed_out = False  # A hanging export ended before the shutdown.

    def export(self, spans: Sequence[SpanRecord]) -> None:
        self.batches.append(len(spans))
        self.spans += spans
        if self.hangs:
            self.has_timed_out = not self.freed.wait(120)
            raise ExportFailed("timed out")
        if self.raises:
            raise ValueError("no such span")
        if not self.works:
            raise ExportFailed("not accepted", rejected=self.rejected)

    def shutdown(self) -> None:
        self.freed.set()
