"""Metrics under the names that etcd's dashboards and alerts expect.

:class:`CallCounts` counts gRPC calls as go-grpc-prometheus does. :class:`EtcdAliasRegistry` also
exports kvorum's own metrics under their etcd names.
"""

import asyncio
from collections import Counter
from collections.abc import Iterator, Mapping
from time import perf_counter

from prometheus_client import CollectorRegistry
from prometheus_client.metrics_core import (
    CounterMetricFamily,
    GaugeMetricFamily,
    HistogramMetricFamily,
    Metric,
    UnknownMetricFamily,
)
from prometheus_client.registry import Collector

from kvorum.etcd.api import DUPLEX, METHODS, STREAMS, CallWrapper
from kvorum.etcd.errors import go_status_name
from kvorum.etcd.load import CallLoad, StreamLoad
from kvorum.etcd.maintenance import STORAGE_VERSION, VERSION
from kvorum.net.http2.calls import (
    CallFailed,
    Handlers,
    Metadata,
    ResponseMemory,
    Status,
    StreamCall,
    StreamHandler,
    UnaryCall,
    UnaryHandler,
)
from kvorum.net.http2.server_calls import read_timeout
from kvorum.telemetry.metrics.distribution import Distribution

_METHOD = ("grpc_type", "grpc_service", "grpc_method")
_REQUESTS = {"range": "Range", "put": "Put", "delete": "DeleteRange", "txn": "Txn"}
_TIMEOUT_SHARE = 0.9
"""A client cancels a call at its deadline, which comes slightly before the server's."""


class _MethodStats:
    """The counters of one gRPC method. Byte counts cover messages only, without framing."""

    __slots__ = ("durations", "failed", "received_bytes", "sent_bytes", "started", "succeeded")

    def __init__(self, durations: Distribution) -> None:
        self.durations = durations  # unary calls only
        self.started = 0
        self.succeeded = 0  # separate from `failed`, because an int is cheaper to update
        self.failed: Counter[Status] = Counter()
        self.received_bytes = 0
        self.sent_bytes = 0


class CallCounts(Collector):
    """Counts calls by method and status. Unknown methods are not counted, to bound the series."""

    def __init__(self, durations: Mapping[str, Distribution], load: CallLoad) -> None:
        self._load = load
        self._durations = durations  # by package.Service/Method
        self._by_path: dict[str, _MethodStats] = {}

    @property
    def received_bytes(self) -> int:
        return sum(counts.received_bytes for counts in self._by_path.values())

    @property
    def sent_bytes(self) -> int:
        return sum(counts.sent_bytes for counts in self._by_path.values())

    def counted(self, handlers: Handlers) -> Handlers:
        """Wrap ``handlers`` so that their calls are counted."""
        return Handlers(
            unary={path: self._unary(path, handler) for path, handler in handlers.unary.items()},
            stream={path: self._stream(path, handler) for path, handler in handlers.stream.items()},
        )

    def _stats_for(self, path: str) -> _MethodStats:
        return self._by_path.setdefault(path, _MethodStats(self._durations[path[1:]]))

    def _unary(self, path: str, handler: UnaryHandler) -> UnaryHandler:
        counts, load = self._stats_for(path), self._load

        def handle(call: UnaryCall, request: bytes) -> None:
            counts.started += 1
            counts.received_bytes += len(request)
            counted = _CountedCall(call, counts, load, request)
            try:
                handler(counted, request)
            except Exception as error:
                counted.failed(error.status if isinstance(error, CallFailed) else Status.INTERNAL)
                raise

        return handle

    def _stream(self, path: str, handler: StreamHandler) -> StreamHandler:
        counts = self._stats_for(path)

        async def handle(call: StreamCall) -> None:
            counts.started += 1
            counted = _CountedStream(call, counts, self._load)
            try:
                await handler(counted)
            except asyncio.CancelledError:
                counts.failed[Status.CANCELLED] += 1
                counted.load.ended(Status.CANCELLED)
                raise
            except Exception as error:
                status = error.status if isinstance(error, CallFailed) else Status.INTERNAL
                counts.failed[status] += 1
                counted.load.ended(status)
                raise
            counts.succeeded += 1
            counted.load.ended(Status.OK)

        return handle

    def ended(self) -> Iterator[tuple[str, Status, int]]:
        """Yield the number of completed calls for each method path and status."""
        for path, counts in self._by_path.items():
            for status, count in ((Status.OK, counts.succeeded), *counts.failed.items()):
                if count:
                    yield path, status, count

    def collect(self) -> Iterator[Metric]:
        """Yield the gRPC call metrics for Prometheus.

        Every method starts at 0, because dashboards subtract handled from started.
        """
        started = CounterMetricFamily(
            "grpc_server_started", "etcd API calls started.", labels=_METHOD
        )
        text, names = "etcd API calls completed, by status code.", (*_METHOD, "grpc_code")
        handled = CounterMetricFamily("grpc_server_handled", text, labels=names)
        durations = HistogramMetricFamily(
            "grpc_server_handling_seconds", "Duration of frequent etcd API calls.", labels=_METHOD
        )
        for path, counts in self._by_path.items():
            labels = self._labels(path)
            if counts.durations.sum:
                durations.add_metric(labels, counts.durations.buckets(), counts.durations.sum)
            started.add_metric(labels, counts.started)
            handled.add_metric((*labels, go_status_name(Status.OK)), counts.succeeded)
            for status, count in counts.failed.items():
                handled.add_metric((*labels, go_status_name(status)), count)
        yield from (started, handled, durations)
        for direction, count in (("sent", self.sent_bytes), ("received", self.received_bytes)):
            text = f"Message bytes {direction} in etcd API calls."
            yield CounterMetricFamily(f"etcd_network_client_grpc_{direction}_bytes", text, count)
        for kind, name in _REQUESTS.items():
            counts_of_kind = self._by_path.get(METHODS[name].path)
            count = 0 if counts_of_kind is None else counts_of_kind.started
            yield CounterMetricFamily(f"etcd_mvcc_{kind}", f"{name} calls started.", value=count)
        for scope, version in (("server", VERSION), ("cluster", STORAGE_VERSION)):
            info = GaugeMetricFamily(
                f"etcd_{scope}_version", "Version of the etcd API.", labels=(f"{scope}_version",)
            )
            info.add_metric((version,), 1)
            yield info

    @staticmethod
    def _labels(path: str) -> tuple[str, str, str]:
        service, _, method = path[1:].partition("/")
        stream = "bidi_stream" if method in DUPLEX else "server_stream"
        return stream if method in STREAMS else "unary", service, method


class _CountedCall(CallWrapper[UnaryCall]):
    """Wraps a unary call to record its status, response size and duration."""

    __slots__ = ("_counts", "_load", "_request", "_started_s")

    def __init__(
        self, call: UnaryCall, counts: _MethodStats, load: CallLoad, request: bytes
    ) -> None:
        self._load = load
        self._request = request
        self._call = call
        self._counts = counts
        self._started_s = perf_counter()

    @property
    def memory(self) -> ResponseMemory:
        return self._call.memory

    def set_trailers(self, metadata: Metadata) -> None:
        self._call.set_trailers(metadata)

    def respond(self, message: bytes) -> None:
        counts = self._counts
        counts.succeeded += 1
        counts.sent_bytes += len(message)
        now_s = perf_counter()
        seconds = now_s - self._started_s
        counts.durations.observe(seconds)
        self._call.respond(message)
        if weight := self._load.sampler.request(len(self._request) + len(message), seconds, now_s):
            self._load.unary(self._call, self._request, message, seconds, weight)

    def fail(self, status: Status, text: str) -> None:
        self.failed(status)
        self._call.fail(status, text)

    def failed(self, status: Status) -> None:
        now_s = perf_counter()
        seconds = now_s - self._started_s
        if status is Status.CANCELLED and self._has_timed_out(seconds):
            status = Status.DEADLINE_EXCEEDED
        self._counts.failed[status] += 1
        self._counts.durations.observe(seconds)
        if weight := self._load.sampler.request(len(self._request), seconds, now_s):
            self._load.unary(self._call, self._request, status, seconds, weight)

    def _has_timed_out(self, seconds: float) -> bool:
        """Return whether a call that was cancelled after ``seconds`` had reached its deadline."""
        timeout = self._call.metadata.get("grpc-timeout")
        return timeout is not None and seconds >= _TIMEOUT_SHARE * read_timeout(timeout)


class _CountedStream(CallWrapper[StreamCall]):
    """Wraps a streaming call to count the bytes that it receives and sends."""

    __slots__ = ("_counts", "load")

    def __init__(self, call: StreamCall, counts: _MethodStats, load: CallLoad) -> None:
        self.load = StreamLoad(load, call)
        self._call = call
        self._counts = counts

    async def receive(self) -> bytes | None:
        message = await self._call.receive()
        self._counts.received_bytes += len(message or b"")
        if message is not None:
            self.load.received(message)
        return message

    async def send(self, message: bytes) -> None:
        self._counts.sent_bytes += len(message)
        self.load.sent(message)
        await self._call.send(message)


class HealthCounts(Collector):
    """Counts the responses of ``/health`` on the etcd port."""

    def __init__(self) -> None:
        self._counts = {"success": 0, "failures": 0}

    def count(self, *, is_healthy: bool) -> None:
        self._counts["success" if is_healthy else "failures"] += 1

    def collect(self) -> Iterator[Metric]:
        # They are untyped, because the library would add `_total` to the name of a counter.
        for result, count in self._counts.items():
            text = f"Responses of /health on the etcd port: {result}."
            yield UnknownMetricFamily(f"etcd_server_health_{result}", text, count)


_BYTES = "etcd_mvcc_db_total_size_in"
NAMES: Mapping[str, tuple[str, ...]] = {
    "kvorum_has_leader": ("etcd_server_has_leader",),
    "kvorum_is_leader": ("etcd_server_is_leader",),
    "kvorum_is_learner": ("etcd_server_is_learner",),
    "kvorum_leader_changes": ("etcd_server_leader_changes_seen",),
    "kvorum_commit_index": ("etcd_server_proposals_committed_total",),
    "kvorum_applied_index": ("etcd_server_proposals_applied_total",),
    "kvorum_proposals_pending": ("etcd_server_proposals_pending",),
    "kvorum_proposals_failed": ("etcd_server_proposals_failed",),
    "kvorum_store_quota_bytes": ("etcd_server_quota_backend_bytes",),
    "kvorum_store_bytes": (f"{_BYTES}_bytes", f"{_BYTES}_use_in_bytes"),
    "kvorum_wal_fsync_duration_seconds": ("etcd_disk_wal_fsync_duration_seconds",),
    "kvorum_apply_duration_seconds": ("etcd_disk_backend_commit_duration_seconds",),
    "kvorum_peer_sent_bytes": ("etcd_network_peer_sent_bytes",),
    "kvorum_peer_received_bytes": ("etcd_network_peer_received_bytes",),
    "kvorum_peer_dropped_messages": ("etcd_network_peer_sent_failures",),
    "kvorum_peer_round_trip_seconds": ("etcd_network_peer_round_trip_time_seconds",),
    "kvorum_reads_failed": ("etcd_server_read_indexes_failed",),
    "kvorum_snapshot_duration_seconds": ("etcd_debugging_snap_save_total_duration_seconds",),
    "kvorum_keys": ("etcd_debugging_mvcc_keys_total",),
    "kvorum_revision": ("etcd_debugging_mvcc_current_revision",),
    "kvorum_compacted_revision": ("etcd_debugging_mvcc_compact_revision",),
    "kvorum_watchers": ("etcd_debugging_mvcc_watcher_total",),
    "kvorum_watch_events_sent": ("etcd_debugging_mvcc_events",),
}
"""The etcd names of kvorum's metrics. Counters omit ``_total``, which the library adds."""


class EtcdAliasRegistry(CollectorRegistry):
    """A registry that exports metrics under their etcd names as well."""

    def collect(self) -> Iterator[Metric]:
        for metric in super().collect():
            yield metric
            for name in NAMES.get(metric.name, ()):
                yield _renamed(metric, name)


def _renamed(metric: Metric, name: str) -> Metric:
    """Copy a metric under etcd's name, with etcd's name for the ``peer`` label."""
    renamed = Metric(name, metric.documentation, metric.type)
    peer = "From" if "received" in name else "To"
    for sample in metric.samples:
        if "quota" in name and not sample.value:
            continue  # there is no quota, and etcd's alerts would divide by it
        labels = {peer if label == "peer" else label: text for label, text in sample.labels.items()}
        renamed.samples.append(
            sample._replace(name=sample.name.replace(metric.name, name, 1), labels=labels)
        )
    return renamed
