"""Requests over HTTP, by route template, method and status."""

from collections import Counter, defaultdict
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from kvorum.telemetry.metrics.distribution import LATENCY_BUCKETS_S, Distribution
from kvorum.telemetry.metrics.meters import PORT, Counts, Label, Series, Topic

# --- rest_metrics

_ROUTE = Label("route", "a route's template as in `api/swagger.yaml`, else `other`")
_METHOD = Label(
    "method", "`GET`, `HEAD`, `POST`, `PUT`, `PATCH`, `DELETE`, `OPTIONS`, else `other`"
)
_STATUS = Label("status", "the answer's HTTP status")


class _Requests:
    """Requests of one route, method and status; durations are shared by all statuses."""

    __slots__ = ("count", "durations")

    def __init__(self, durations: Distribution) -> None:
        self.count = 0
        self.durations = durations


class RestMetrics(Topic):
    title = "HTTP"

    def _declare(self) -> None:
        self._requests: dict[tuple[str, str, int], _Requests] = {}
        self._durations = defaultdict[tuple[str, str], Distribution](
            partial(Distribution, LATENCY_BUCKETS_S)
        )
        self.add(
            "counter",
            "kvorum_http_requests_total",
            "HTTP requests answered, by route template, method and status. 503: no leader, "
            "or this node stops; 504: the outcome is unknown; 507: the store is full; 429: "
            "overload. 500 is never normal: see the node's log.",
            self._counts,
            _ROUTE,
            _METHOD,
            _STATUS,
        )
        self.add(
            "histogram",
            "kvorum_http_request_duration_seconds",
            "Time from a request's arrival until its answer was sent; watches and other "
            "streams last until the client ends them.",
            lambda: list(self._durations.items()),
            _ROUTE,
            _METHOD,
        )

    def request(self, route: str, method: str, status: int, seconds: float) -> None:
        """Count an answered request: ``route`` and ``method`` from fixed lists."""
        requests = self._requests.get((route, method, status))
        if requests is None:
            requests = _Requests(self._durations[route, method])
            self._requests[route, method, status] = requests
        requests.count += 1
        requests.durations.observe(seconds)

    def _counts(self) -> Series:
        return [
            ((route, method, str(status)), requests.count)
            for (route, method, status), requests in self._requests.items()
        ]


# --- grpc_metrics:
# Calls that this node's gRPC servers answer, by method and code.

_GRPC_METHOD = Label("method", "`package.Service/Method` of what the server has, else `other`")
_CODE = Label("code", "name of the gRPC status: `OK`, `CANCELLED`, `UNAVAILABLE`, …")


class GrpcMetrics(Topic):
    """Fits the transport's observer of calls; what travels on a stream costs nothing here."""

    title = "gRPC"

    def _declare(self) -> None:
        self.durations = defaultdict[str, Distribution](partial(Distribution, LATENCY_BUCKETS_S))
        self._open = Counter[str]()
        self._requests = Counts(())
        self._counted_elsewhere: Callable[[], Counter[tuple[str, ...]]] = Counter
        self.add(
            "counter",
            "kvorum_grpc_requests_total",
            "gRPC calls that have ended, by method and code, those of etcd's API included. A "
            "stream counts when it ends: between nodes with UNAVAILABLE or CANCELLED when a node "
            "stops, for watches with CANCELLED when the client ends them.",
            self._all_requests,
            _GRPC_METHOD,
            _CODE,
        )
        self.add(
            "gauge",
            "kvorum_grpc_streams",
            "gRPC streams that are open: one from each peer, one for each watch; not those of "
            "etcd's API.",
            lambda: [((method,), count) for method, count in self._open.items()],
            _GRPC_METHOD,
        )
        self.add(
            "histogram",
            "kvorum_grpc_request_duration_seconds",
            "Time to answer a gRPC call that is not a stream; of etcd's API the frequent ones, "
            "such as Range, Put and Txn.",
            lambda: [((method,), each) for method, each in self.durations.items() if each.sum],
            _GRPC_METHOD,
        )

    def count_too(self, ended: Callable[[], Counter[tuple[str, ...]]]) -> None:
        """``ended`` returns the calls that another server has answered, by method and code."""
        self._counted_elsewhere = ended

    def _all_requests(self) -> Series:
        return (Counter(self._requests.values) + self._counted_elsewhere()).items()

    def answered(self, method: str, code: str, seconds: float) -> None:
        """A call that is no stream has ended."""
        self._requests.inc(method, code)
        self.durations[method].observe(seconds)

    def unknown(self) -> None:
        """Somebody asked for a method that this server does not have."""
        self._requests.inc("other", "UNIMPLEMENTED")

    def opened(self, method: str) -> None:
        """A stream has begun."""
        self._open[method] += 1

    def closed(self, method: str, code: str) -> None:
        """A stream has ended."""
        self._open[method] -= 1
        self._requests.inc(method, code)


# --- client_metrics:
# How many clients each port has, and may have.


class ClientSample(NamedTuple):
    """``refused``: since the start."""

    connected: int
    connected_max: int
    refused: int


class ClientMetrics(Topic):
    title = "Clients"

    def _declare(self) -> None:
        self._sources: dict[str, Callable[[], ClientSample]] = {}
        self.add(
            "gauge",
            "kvorum_clients",
            "Clients that are connected.",
            lambda: self._samples(lambda sample: sample.connected),
            PORT,
        )
        self.add(
            "gauge",
            "kvorum_clients_max",
            "So many clients may be connected: the share of the port in the limit on open files. "
            "Others are refused; those that are there go on.",
            lambda: self._samples(lambda sample: sample.connected_max),
            PORT,
        )
        self.add(
            "counter",
            "kvorum_clients_refused_total",
            "Requests (`rest`) or connections (`etcd`) refused because too many clients were "
            "connected.",
            lambda: self._samples(lambda sample: sample.refused),
            PORT,
        )

    def sample_from(self, port: str, source: Callable[[], ClientSample]) -> None:
        self._sources[port] = source

    def _samples(self, value_of: Callable[[ClientSample], int]) -> Series:
        return [((port,), value_of(source())) for port, source in self._sources.items()]


# --- user_metrics:
# What a node counts about users.


class UserMetrics(Topic):
    title = "Users"

    def _declare(self) -> None:
        self.limited = self.counters_by(
            "kvorum_user_limited_total",
            "Requests and watches that were refused because their user had reached "
            "USER_REQUESTS_PER_S_MAX or USER_WATCHES_MAX.",
            "limit",
            ("requests", "watches"),
        )
