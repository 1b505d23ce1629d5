"""Metrics of the process: version, garbage collection, loop lag, limits, tracing, audit and TLS."""

import asyncio
import gc
from collections.abc import Callable, Mapping
from time import monotonic, perf_counter
from typing import Any, NamedTuple, NoReturn

from msgspec import Struct
from prometheus_client import CollectorRegistry, GCCollector, PlatformCollector, ProcessCollector

from kvorum.telemetry.logs import dropped_lines
from kvorum.telemetry.metrics.distribution import Distribution
from kvorum.telemetry.metrics.meters import PORT, Label, SampledTopic, Series, Topic

# --- Version and garbage collection ----------------------------------------------------------

PAUSE_BUCKETS_S = (
    *(50e-6, 100e-6, 250e-6, 500e-6, 0.001, 0.0025, 0.005),
    *(0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0),
)


class ProcessMetrics(Topic):
    """The version, dropped log lines, and the standard ``process_*`` and ``python_*`` metrics."""

    title = "Process"

    def __init__(
        self, registry: CollectorRegistry, *, version: str, machine: str = "", zone: str = ""
    ) -> None:
        self._version = version
        self._placement = (machine, zone)
        ProcessCollector(registry=registry)
        PlatformCollector(registry=registry)
        GCCollector(registry=registry)
        super().__init__(registry)

    def _declare(self) -> None:
        self.add(
            "gauge",
            "kvorum_build_info",
            "Always 1, labelled with the kvorum version.",
            lambda: [((self._version,), 1)],
            Label("version", "the kvorum version"),
        )
        self.add(
            "gauge",
            "kvorum_placement_info",
            "Always 1, labelled with where this node runs.",
            lambda: [(self._placement, 1)],
            Label("machine", "`SELF_MACHINE` or its default; empty if unknown"),
            Label("zone", "`SELF_ZONE`; empty if unknown"),
        )
        self.add(
            "counter",
            "kvorum_log_lines_dropped_total",
            "Log lines dropped because standard error was not read in time or could not be "
            "written.",
            lambda: [((), dropped_lines())],
        )


class GcPauses(Topic):
    """The pause times of the garbage collector, by generation.

    Between ``start`` and ``stop`` it installs a callback, which costs about 1 µs per collection.
    """

    title = "Process"

    def __init__(
        self, registry: CollectorRegistry, *, clock_s: Callable[[], float] = perf_counter
    ) -> None:
        self._clock_s = clock_s
        self._pauses = [Distribution(PAUSE_BUCKETS_S) for _ in gc.get_threshold()]
        self._started_s: float | None = None
        super().__init__(registry)

    def _declare(self) -> None:
        self.add(
            "histogram",
            "kvorum_gc_pause_seconds",
            "Duration of Python garbage collection pauses. Pauses of generation 2 are long, and "
            "should be rare.",
            lambda: [((str(number),), pauses) for number, pauses in enumerate(self._pauses)],
            Label("generation", "`0`, `1`, `2`"),
        )

    def start(self) -> None:
        gc.callbacks.append(self._on_collection)

    def stop(self) -> None:
        gc.callbacks.remove(self._on_collection)

    def _on_collection(self, phase: str, info: dict[str, Any]) -> None:
        if phase == "start":
            self._started_s = self._clock_s()
        elif self._started_s is not None:  # None if installed during a collection.
            self._pauses[info["generation"]].observe(self._clock_s() - self._started_s)


# --- Event loop lag --------------------------------------------------------------------------

LAG_BUCKETS_S = (0.001, 0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0)


class LoopLag(Topic):
    """The event loop's lag, measured as the overrun of a sleep of ``interval_s``.

    Heartbeats and election timers run on the same loop, so the lag shows how close the node is to
    being considered dead. A stall between two wake-ups is not seen.
    """

    title = "Process"

    def __init__(
        self,
        registry: CollectorRegistry,
        *,
        interval_s: float = 0.5,
        # Not the loop's clock, which uvloop does not advance while callbacks run.
        clock_s: Callable[[], float] = monotonic,
    ) -> None:
        self._interval_s = interval_s
        self._clock_s = clock_s
        super().__init__(registry)

    def _declare(self) -> None:
        self._lag = self.histogram(
            "kvorum_event_loop_lag_seconds",
            "Scheduling delay of the event loop, which affects all work on the node.",
            LAG_BUCKETS_S,
        )

    async def run(self) -> NoReturn:
        """Measure the lag until cancelled."""
        while True:
            due_s = self._clock_s() + self._interval_s
            await asyncio.sleep(self._interval_s)
            self._lag.observe(max(0.0, self._clock_s() - due_s))


# --- Tracing ---------------------------------------------------------------------------------


class SpanMetrics(Topic):
    """The span counts that the export thread maintains. There are no series without tracing."""

    title = "Audit log and traces"

    def _declare(self) -> None:
        self._counts: Mapping[str, int] = {}
        self.add(
            "counter",
            "kvorum_spans_total",
            "Spans that were sent to the collector (exported), could not be sent (failed), or did "
            "not fit in the queue (dropped). Present only if OTEL_EXPORTER_OTLP_ENDPOINT is set.",
            lambda: [((result,), count) for result, count in self._counts.items()],
            Label("result", "`exported`, `failed`, `dropped`"),
        )

    def show(self, counts: Mapping[str, int]) -> None:
        """Export ``counts``, the number of spans by result, by reading it at each scrape."""
        self._counts = counts


# --- Audit log -------------------------------------------------------------------------------


class AuditMetrics(Topic):
    """The counters of the audit log. They stay at 0 unless AUDIT_LOG is set."""

    title = "Audit log and traces"

    def _declare(self) -> None:
        self.lines = self.counters_by(
            "kvorum_audit_lines_total",
            "Lines queued for the audit log (AUDIT_LOG).",
            "kind",
            ("writes", "reads", "administration", "logins", "refusals"),
        )
        self.lost = self.counter(
            "kvorum_audit_lost_total",
            "Audit lines dropped because the log could not be written and the buffer was full.",
        )


# --- TLS -------------------------------------------------------------------------------------


class CertificateSample(NamedTuple):
    """The state of a certificate at scrape time.

    ``left_s`` and ``lifetime_s`` refer to the certificate or its CA, whichever expires first.
    """

    left_s: float
    lifetime_s: float
    failures: int


_USE = Label("use", "`clients`, `peers`")
_TLS = Label("tls", "`yes`, `no`")


class TlsMetrics(Topic):
    """The metrics of certificates and TLS connections. There are no series if TLS is off."""

    title = "TLS"

    def _declare(self) -> None:
        self._sources: dict[str, Callable[[], CertificateSample]] = {}
        self.add(
            "gauge",
            "kvorum_certificate_left_seconds",
            "Time until the certificate in use expires, or its CA (if the node has it) or the "
            "client CA, whichever is first. Negative after expiry.",
            lambda: self._samples(lambda sample: sample.left_s),
            _USE,
        )
        self.add(
            "gauge",
            "kvorum_certificate_lifetime_seconds",
            "Total validity period of the certificate or CA that kvorum_certificate_left_seconds "
            "refers to.",
            lambda: self._samples(lambda sample: sample.lifetime_s),
            _USE,
        )
        self.add(
            "counter",
            "kvorum_certificate_reload_failures_total",
            "Failed reloads of changed certificate files.",
            lambda: self._samples(lambda sample: sample.failures),
            _USE,
        )
        self._connections = self.counters(
            "kvorum_client_connections_total",
            "Client connections with and without TLS, if TLS_MODE is optional or required.",
            PORT,
            _TLS,
        )

    def sample_from(self, use: str, source: Callable[[], CertificateSample]) -> None:
        self._sources[use] = source

    def connections(self, port: str) -> Callable[[bool], None]:
        """Return a function that counts a connection on ``port``, given whether it uses TLS."""
        for tls in ("yes", "no"):
            self._connections.inc(port, tls, by=0)
        return lambda is_tls: self._connections.inc(port, "yes" if is_tls else "no")

    def _samples(self, value_of: Callable[[CertificateSample], float]) -> Series:
        return [((use,), value_of(source())) for use, source in self._sources.items()]


class LimitSample(Struct, frozen=True, kw_only=True):
    shares: Mapping[str, float]
    rejections: Mapping[str, int]
    memory_used_bytes: int | None
    memory_limit_bytes: int | None


_LIMITS = (
    "`watches`, `watched_ranges`, `rest_connections`, `etcd_connections`, `request_bodies`, "
    "`pending_writes`, `pending_bytes`, `pending_reads`, `pending_ranges`, `key_counts`, `leases`, "
    "`lock_waiters`"
)
_MEMORY_GAUGES = {
    "memory_limit_bytes": "Memory limit of this node's cgroup, such as its container; absent if it "
    "has none, or with `MEMORY_GUARD=false`.",
    "memory_used_bytes": "Memory in use in that cgroup, without the page cache.",
}


class LimitMetrics(SampledTopic[LimitSample]):
    title = "Shared limits"

    def _declare(self) -> None:
        self.gauges(
            "kvorum_limit_usage_ratio",
            "Used share of a limit that all clients of this node share.",
            Label("limit", f"{_LIMITS}, `history`"),
            lambda sample: [((name,), share) for name, share in sample.shares.items()],
        )
        self.add(
            "counter",
            "kvorum_limit_rejections_total",
            "Requests and connections rejected to keep slots for other clients, or for lack of "
            "memory.",
            self._rejections,
            Label("limit", f"{_LIMITS}, `memory`"),
        )
        self.gauges_of_fields(_MEMORY_GAUGES)

    def _rejections(self) -> Series:
        counts = {} if self._sample is None else self._sample.rejections
        return [((name,), count) for name, count in counts.items()]
