"""The process behind a node: its build, its memory and files, its garbage collector."""

import asyncio
import gc
from collections.abc import Callable, Mapping
from time import monotonic, perf_counter
from typing import Any, NamedTuple, NoReturn

from prometheus_client import CollectorRegistry, GCCollector, PlatformCollector, ProcessCollector

from kvorum.telemetry.metrics.distribution import Distribution
from kvorum.telemetry.metrics.meters import PORT, Label, Series, Topic

# --- process_metrics

PAUSE_BUCKETS_S = (
    *(50e-6, 100e-6, 250e-6, 500e-6, 0.001, 0.0025, 0.005),
    *(0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0),
)


class ProcessMetrics(Topic):
    """The release that runs; and ``process_*``, ``python_*`` of Prometheus' client."""

    title = "The release"

    def __init__(self, registry: CollectorRegistry, *, version: str) -> None:
        self._version = version
        ProcessCollector(registry=registry)
        PlatformCollector(registry=registry)
        GCCollector(registry=registry)
        super().__init__(registry)

    def _declare(self) -> None:
        self.add(
            "gauge",
            "kvorum_build_info",
            "Always 1; the release of kvorum that runs. Two values at a time: an upgrade is "
            "in progress, or stopped halfway.",
            lambda: [((self._version,), 1)],
            Label("version", "the release"),
        )


class GcPauses(Topic):
    """How long the garbage collector stopped the process, by generation.

    Hooks into the interpreter while it is started; the hook costs about 1 µs a
    collection.
    """

    title = "The garbage collector"

    def __init__(
        self, registry: CollectorRegistry, *, clock_s: Callable[[], float] = perf_counter
    ) -> None:
        self._clock_s = clock_s
        self._pauses = [Distribution(PAUSE_BUCKETS_S) for _ in gc.get_threshold()]
        self._began_s: float | None = None
        super().__init__(registry)

    def _declare(self) -> None:
        self.add(
            "histogram",
            "kvorum_gc_pause_seconds",
            "Time for which Python's garbage collector stopped the node. Pauses of generation "
            "2 are long and should be rare.",
            lambda: [((str(number),), pauses) for number, pauses in enumerate(self._pauses)],
            Label("generation", "`0`, `1`, `2`"),
        )

    def start(self) -> None:
        gc.callbacks.append(self._on_collection)

    def stop(self) -> None:
        gc.callbacks.remove(self._on_collection)

    def _on_collection(self, phase: str, info: dict[str, Any]) -> None:
        if phase == "start":
            self._began_s = self._clock_s()
        elif self._began_s is not None:  # None: the hook was set during a collection
            self._pauses[info["generation"]].observe(self._clock_s() - self._began_s)


# --- loop_lag:
# How late the event loop is: the delay that everything on it suffers.
#
# Heartbeats and election timeouts run on the same loop, so its lag says how near
# a node is to being taken for dead.

LAG_BUCKETS_S = (0.001, 0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0)


class LoopLag(Topic):
    """Sleeps again and again and records by how much each sleep was too long.

    ``interval_s`` is the time between two measurements. A stall that begins and
    ends between two of them goes unseen.
    """

    title = "The event loop"

    def __init__(
        self,
        registry: CollectorRegistry,
        *,
        interval_s: float = 0.5,
        # not the loop's clock: uvloop stops that one while callbacks run
        clock_s: Callable[[], float] = monotonic,
    ) -> None:
        self._interval_s = interval_s
        self._clock_s = clock_s
        super().__init__(registry)

    def _declare(self) -> None:
        self._lag = self.histogram(
            "kvorum_event_loop_lag_seconds",
            "Delay of the event loop: everything on the node waits that long. p99 above 50 ms: too "
            "much work for one core, or the machine is busy.",
            LAG_BUCKETS_S,
        )

    async def run(self) -> NoReturn:
        """Measure until cancelled."""
        while True:
            due_s = self._clock_s() + self._interval_s
            await asyncio.sleep(self._interval_s)
            self._lag.observe(max(0.0, self._clock_s() - due_s))


# --- span_metrics:
# What becomes of spans, for Prometheus; no series unless tracing is on.


class SpanMetrics(Topic):
    """Counted elsewhere, by the thread that sends them."""

    title = "Traces"

    def _declare(self) -> None:
        self._counts: Mapping[str, int] = {}
        self.add(
            "counter",
            "kvorum_spans_total",
            "Spans of sampled requests: sent to the collector (exported), refused by it "
            "(failed), or discarded because it was too slow (dropped). Only while tracing is "
            "on (OTEL_EXPORTER_OTLP_ENDPOINT). If spans fail or are dropped, traces are "
            "incomplete: check the collector; requests are not affected.",
            lambda: [((result,), count) for result, count in self._counts.items()],
            Label("result", "`exported`, `failed`, `dropped`"),
        )

    def show(self, counts: Mapping[str, int]) -> None:
        """The numbers of spans by result, as they are at each scrape."""
        self._counts = counts


# --- audit_metrics:
# The audit log.


class AuditMetrics(Topic):
    """Stays at nothing where there is no AUDIT_LOG."""

    title = "Audit log"

    def _declare(self) -> None:
        self.lines = self.counters_by(
            "kvorum_audit_lines_total",
            "Lines for the audit log (AUDIT_LOG).",
            "kind",
            ("writes", "reads", "administration", "logins", "refusals"),
        )
        self.lost = self.counter(
            "kvorum_audit_lost_total",
            "Lines that were lost because the audit log could not be written for too long.",
        )


# --- tls_metrics:
# Certificates, and who comes with TLS.


class CertificateSample(NamedTuple):
    """``left_s``: until the certificate or its authority ends; ``lifetime_s``: of that one."""

    left_s: float
    lifetime_s: float
    failures: int


_USE = Label("use", "`clients`, `peers`")
_TLS = Label("tls", "`yes`, `no`")


class TlsMetrics(Topic):
    """Shows nothing where TLS is off."""

    title = "TLS"

    def _declare(self) -> None:
        self._sources: dict[str, Callable[[], CertificateSample]] = {}
        self.add(
            "gauge",
            "kvorum_certificate_left_seconds",
            "Time until the certificate in force ends, or the authority that signed it if the node "
            "knows that one and it ends first; negative once it has.",
            lambda: self._samples(lambda sample: sample.left_s),
            _USE,
        )
        self.add(
            "gauge",
            "kvorum_certificate_lifetime_seconds",
            "How long the one of them that ends first is valid altogether, from its beginning to "
            "its end.",
            lambda: self._samples(lambda sample: sample.lifetime_s),
            _USE,
        )
        self.add(
            "counter",
            "kvorum_certificate_reload_failures_total",
            "How often new files of a certificate could not be taken up. The one before stays in "
            "force; the log says what is wrong.",
            lambda: self._samples(lambda sample: sample.failures),
            _USE,
        )
        self._connections = self.counters(
            "kvorum_client_connections_total",
            "Connections of clients where TLS_MODE is optional or required, with TLS or without. "
            "As long as some without it are counted, do not require TLS.",
            PORT,
            _TLS,
        )

    def sample_from(self, use: str, source: Callable[[], CertificateSample]) -> None:
        self._sources[use] = source

    def connections(self, port: str) -> Callable[[bool], None]:
        """To be called for each one, with whether it speaks TLS."""
        for tls in ("yes", "no"):
            self._connections.inc(port, tls, by=0)
        return lambda is_tls: self._connections.inc(port, "yes" if is_tls else "no")

    def _samples(self, value_of: Callable[[CertificateSample], float]) -> Series:
        return [((use,), value_of(source())) for use, source in self._sources.items()]
