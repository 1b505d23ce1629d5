"""Calls by method and outcome, under the names that gRPC servers in Go have for them."""

import asyncio
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from time import perf_counter

from prometheus_client.metrics_core import CounterMetricFamily, Metric
from prometheus_client.registry import Collector

from kvorum.etcd.api import STREAMS
from kvorum.etcd.errors import go_status_name
from kvorum.http2.calls import (
    Call,
    CallFailed,
    Handlers,
    ResponseMemory,
    Status,
    StreamCall,
    StreamHandler,
    UnaryCall,
    UnaryHandler,
)
from kvorum.telemetry.metrics.distribution import Distribution
from kvorum.tls.peer_certificate import PeerCertificate

_METHOD = ("grpc_type", "grpc_service", "grpc_method")


class _MethodStats:
    """Bytes are those of messages."""

    __slots__ = ("durations", "failed", "received_bytes", "sent_bytes", "started", "succeeded")

    def __init__(self, durations: Distribution) -> None:
        self.durations = durations  # of unary calls
        self.started = 0
        self.succeeded = 0  # well: most calls are, so that is cheap to count
        self.failed: Counter[Status] = Counter()
        self.received_bytes = 0
        self.sent_bytes = 0


class CallCounts(Collector):
    """Only methods that there are, so the number of series is bounded."""

    def __init__(self, durations: Mapping[str, Distribution]) -> None:
        """``durations``: of unary calls, by ``package.Service/Method``."""
        self._durations = durations
        self._by_path: dict[str, _MethodStats] = {}

    @property
    def received_bytes(self) -> int:
        return sum(each.received_bytes for each in self._by_path.values())

    @property
    def sent_bytes(self) -> int:
        return sum(each.sent_bytes for each in self._by_path.values())

    def counted(self, handlers: Handlers) -> Handlers:
        """The same handlers, with their calls counted from now on."""
        return Handlers(
            unary={path: self._unary(path, each) for path, each in handlers.unary.items()},
            stream={path: self._stream(path, each) for path, each in handlers.stream.items()},
        )

    def _stats_for(self, path: str) -> _MethodStats:
        return self._by_path.setdefault(path, _MethodStats(self._durations[path[1:]]))

    def _unary(self, path: str, handler: UnaryHandler) -> UnaryHandler:
        counts = self._stats_for(path)

        def handle(call: UnaryCall, request: bytes) -> None:
            counts.started += 1
            counts.received_bytes += len(request)
            counted = _CountedCall(call, counts)
            try:
                handler(counted, request)
            except CallFailed as failed:
                counted.failed(failed.status)
                raise
            except Exception:
                counted.failed(Status.INTERNAL)
                raise

        return handle

    def _stream(self, path: str, handler: StreamHandler) -> StreamHandler:
        counts = self._stats_for(path)

        async def handle(call: StreamCall) -> None:
            counts.started += 1
            try:
                await handler(_CountedStream(call, counts))
            except CallFailed as failed:
                counts.failed[failed.status] += 1
                raise
            except asyncio.CancelledError:
                counts.failed[Status.CANCELLED] += 1
                raise
            except Exception:
                counts.failed[Status.INTERNAL] += 1
                raise
            else:
                counts.succeeded += 1

        return handle

    def ended(self) -> Iterator[tuple[str, Status, int]]:
        """How many calls of a path have ended with a status."""
        for path, counts in self._by_path.items():
            for status, count in ((Status.OK, counts.succeeded), *counts.failed.items()):
                if count:
                    yield path, status, count

    def collect(self) -> Iterator[Metric]:
        """For Prometheus. Methods begin at 0: dashboards subtract what is handled from started."""
        started = CounterMetricFamily(
            "grpc_server_started", "Calls of etcd's clients that have begun.", labels=_METHOD
        )
        handled = CounterMetricFamily(
            "grpc_server_handled",
            "Calls of etcd's clients that have ended, by their status.",
            labels=(*_METHOD, "grpc_code"),
        )
        for path, counts in self._by_path.items():
            labels = self._labels(path)
            started.add_metric(labels, counts.started)
            handled.add_metric((*labels, go_status_name(Status.OK)), counts.succeeded)
            for status, count in counts.failed.items():
                handled.add_metric((*labels, go_status_name(status)), count)
        yield started
        yield handled
        for direction, count in (("sent", self.sent_bytes), ("received", self.received_bytes)):
            yield CounterMetricFamily(
                f"etcd_network_client_grpc_{direction}_bytes",
                f"Bytes of messages {direction}, of calls of etcd's clients.",
                value=count,
            )

    @staticmethod
    def _labels(path: str) -> tuple[str, str, str]:
        service, _, method = path[1:].partition("/")
        return "bidi_stream" if method in STREAMS else "unary", service, method


class _Counted:
    """What calls of both kinds have."""

    __slots__ = ("_call", "_counts")

    _call: Call

    @property
    def path(self) -> str:
        return self._call.path

    @property
    def metadata(self) -> Mapping[str, str]:
        return self._call.metadata

    @property
    def peer(self) -> str:
        return self._call.peer

    @property
    def is_tls(self) -> bool:
        return self._call.is_tls

    @property
    def certificate(self) -> PeerCertificate | None:
        return self._call.certificate

    def on_end(self, ended: Callable[[], None]) -> None:
        self._call.on_end(ended)


class _CountedCall(_Counted):
    """Notes how it is answered, and after how long."""

    __slots__ = ("_started_s",)

    _call: UnaryCall

    def __init__(self, call: UnaryCall, counts: _MethodStats) -> None:
        self._call = call
        self._counts = counts
        self._started_s = perf_counter()

    @property
    def memory(self) -> ResponseMemory:
        return self._call.memory

    def respond(self, message: bytes) -> None:
        counts = self._counts
        counts.succeeded += 1
        counts.sent_bytes += len(message)
        counts.durations.observe(perf_counter() - self._started_s)
        self._call.respond(message)

    def fail(self, status: Status, text: str) -> None:
        self.failed(status)
        self._call.fail(status, text)

    def failed(self, status: Status) -> None:
        self._counts.failed[status] += 1
        self._counts.durations.observe(perf_counter() - self._started_s)


class _CountedStream(_Counted):
    """Notes what comes and goes."""

    __slots__ = ()

    _call: StreamCall

    def __init__(self, call: StreamCall, counts: _MethodStats) -> None:
        self._call = call
        self._counts = counts

    async def receive(self) -> bytes | None:
        message = await self._call.receive()
        self._counts.received_bytes += len(message or b"")
        return message

    async def send(self, message: bytes) -> None:
        self._counts.sent_bytes += len(message)
        await self._call.send(message)
