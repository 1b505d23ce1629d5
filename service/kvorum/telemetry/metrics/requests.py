"""Metrics of client traffic: HTTP requests, gRPC calls, connections and per-user limits."""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Final, NamedTuple

from kvorum.schemas.health_issues import Credential, ExpiringCredential
from kvorum.telemetry.metrics.distribution import LATENCY_BUCKETS_S, Distribution
from kvorum.telemetry.metrics.meters import PORT, Counts, Label, Series, Topic, user_label

# --- HTTP ------------------------------------------------------------------------------------

_ROUTE = Label(
    "route",
    "the route template from `api/swagger.yaml`, `/joined` for a request that carries several "
    "calls, else `other`",
)
_METHOD = Label(
    "method", "`GET`, `HEAD`, `POST`, `PUT`, `PATCH`, `DELETE`, `OPTIONS`, else `other`"
)
_STATUS = Label("status", "the HTTP status code, or 499 if the client disconnected first")
STATUSES: Final = (
    *(200, 201, 202, 204, 304),
    *(400, 401, 403, 404, 405, 409, 410, 412, 413, 415, 421, 422, 429, 499),
    *(500, 501, 503, 504, 507),
)
"""The statuses of the API. A test compares them with its problem types."""
_PROBES: Final = frozenset({"/livez", "/readyz", "/metrics"})
_ABANDONED_WAITS: Final = frozenset({("/locks/{name}", 499), ("/elections/{name}", 499)})
"""A client may stop waiting for a lock. On other routes, 499 means that the node was too slow."""


class _Requests:
    """The count for one route, method and status. All statuses share ``durations``."""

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
            "Completed HTTP requests.",
            self._counts,
            _ROUTE,
            _METHOD,
            _STATUS,
        )
        self.add(
            "counter",
            "kvorum_http_responses_total",
            "The same requests by status only, without probes, scrapes and abandoned waits for "
            "locks. Every status starts at 0, so use this one for error rates.",
            self._responses,
            _STATUS,
        )
        self.add(
            "histogram",
            "kvorum_http_request_duration_seconds",
            "Time from receiving an HTTP request to sending its response. Watches and other "
            "streams last until the client closes them.",
            lambda: list(self._durations.items()),
            _ROUTE,
            _METHOD,
        )

    def request(self, route: str, method: str, status: int, seconds: float) -> None:
        """Record a completed request. ``route`` and ``method`` must come from fixed lists."""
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

    def _responses(self) -> Series:
        counts = dict.fromkeys(STATUSES, 0)
        for (route, _, status), requests in self._requests.items():
            if route not in _PROBES and (route, status) not in _ABANDONED_WAITS:
                counts[status] = counts.get(status, 0) + requests.count
        return [((str(status),), count) for status, count in counts.items()]


# --- gRPC ------------------------------------------------------------------------------------

_GRPC_METHOD = Label("method", "`package.Service/Method` if the server implements it, else `other`")
_CODE = Label("code", "name of the gRPC status: `OK`, `CANCELLED`, `UNAVAILABLE`, …")

_ETCD: Final = ("etcdserverpb.", "v3lockpb.", "v3electionpb.")
_ETCD_KEYS: Final = "etcdserverpb.KV/"
_ETCD_LOCKS: Final = ("v3lockpb.", "v3electionpb.")
_ETCD_WAITS: Final = ("v3lockpb.Lock/Lock", "v3electionpb.Election/Campaign")
FAILURE_CODES: Final = (
    "UNAVAILABLE",
    "DEADLINE_EXCEEDED",
    "INTERNAL",
    "UNKNOWN",
    "DATA_LOSS",
    "RESOURCE_EXHAUSTED",
)
"""The codes that can mean that a call has failed on the server."""


def _is_server_error(method: str, code: str) -> bool:
    """Return whether a call has failed on the server, rather than ended in a normal way.

    Peer streams normally end with UNAVAILABLE, and waits for a lock with DEADLINE_EXCEEDED. The
    locks and elections of etcd use UNKNOWN for ordinary results, such as "election: no leader".
    """
    if code == "UNAVAILABLE":
        return method.startswith(_ETCD)
    if code == "DEADLINE_EXCEEDED":
        return method.startswith(_ETCD) and method not in _ETCD_WAITS
    if code == "UNKNOWN":
        return not method.startswith(_ETCD_LOCKS)
    return code in FAILURE_CODES


class GrpcMetrics(Topic):
    """The gRPC calls. Messages within a stream are not counted.

    ``method`` must be one that the server implements, which bounds the number of label values.
    """

    title = "gRPC"

    def _declare(self) -> None:
        self.durations = defaultdict[str, Distribution](partial(Distribution, LATENCY_BUCKETS_S))
        self._open = Counter[str]()
        self._requests = Counts(())
        self._methods: list[str] = []
        self._call_sources: list[Callable[[], Counter[tuple[str, ...]]]] = []
        self.add(
            "counter",
            "kvorum_grpc_requests_total",
            "Completed gRPC calls, including the etcd API. A stream is counted when it ends: peer "
            "streams with UNAVAILABLE or CANCELLED when a node stops, and watches with CANCELLED "
            "when the client closes them. For etcd's KV service, OK and the server errors start "
            "at 0.",
            lambda: self._all_requests().items(),
            _GRPC_METHOD,
            _CODE,
        )
        self.add(
            "counter",
            "kvorum_grpc_server_errors_total",
            "Calls that ended with INTERNAL, DATA_LOSS, RESOURCE_EXHAUSTED or UNKNOWN, and calls "
            "of the etcd API that ended with UNAVAILABLE or reached their deadline. This excludes "
            "UNKNOWN from locks and elections, and the deadline of a wait for one. Every method "
            "starts at 0.",
            self._server_errors,
            _GRPC_METHOD,
        )
        self.add(
            "counter",
            "kvorum_etcd_calls_total",
            "Completed calls of the etcd API, by their server error. Every value starts at 0, so "
            "use this one for error rates.",
            self._etcd_calls,
            Label("error", ", ".join(f"`{code}`" for code in ("none", *FAILURE_CODES))),
        )
        self.add(
            "gauge",
            "kvorum_grpc_streams",
            "Open gRPC streams: one per peer and one per watch. Excludes the etcd API.",
            lambda: [((method,), count) for method, count in self._open.items()],
            _GRPC_METHOD,
        )
        self.add(
            "histogram",
            "kvorum_grpc_request_duration_seconds",
            "Duration of unary gRPC calls. For the etcd API, only frequent methods such as Range, "
            "Put and Txn are timed.",
            lambda: [((method,), times) for method, times in self.durations.items() if times.sum],
            _GRPC_METHOD,
        )

    def add_call_source(self, ended: Callable[[], Counter[tuple[str, ...]]]) -> None:
        """Also count the calls of a second server, which ``ended`` returns by method and code."""
        self._call_sources.append(ended)

    def expect(self, methods: Iterable[str]) -> None:
        """Export the failures of these methods from now on, so that a rate shows the first one."""
        for method in methods:
            self._methods.append(method)
            if method.startswith(_ETCD_KEYS):
                for code in ("OK", *FAILURE_CODES):
                    self._requests.inc(method, code, by=0)

    def _all_requests(self) -> Counter[tuple[str, ...]]:
        counts = Counter(self._requests.values)
        for ended in self._call_sources:
            counts.update(ended())  # Unlike +=, this keeps the counts of 0.
        return counts

    def _server_errors(self) -> Series:
        errors = dict.fromkeys(self._methods, 0)
        for (method, code), count in self._all_requests().items():
            if _is_server_error(method, code):
                errors[method] = errors.get(method, 0) + count
        return [((method,), count) for method, count in errors.items()]

    def _etcd_calls(self) -> Series:
        counts = dict.fromkeys(("none", *FAILURE_CODES), 0)
        for (method, code), count in self._all_requests().items():
            if method.startswith(_ETCD):
                counts[code if _is_server_error(method, code) else "none"] += count
        return [((error,), count) for error, count in counts.items()]

    def completed(self, method: str, code: str, seconds: float) -> None:
        self._requests.inc(method, code)
        self.durations[method].observe(seconds)

    def unknown(self) -> None:
        self._requests.inc("other", "UNIMPLEMENTED")

    def opened(self, method: str) -> None:
        self._open[method] += 1

    def closed(self, method: str, code: str) -> None:
        self._open[method] -= 1
        self._requests.inc(method, code)


# --- Client connections ----------------------------------------------------------------------


class ClientSample(NamedTuple):
    """The connection counts of one port. ``refused`` is the total since the node started."""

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
            "Open client connections.",
            lambda: self._samples(lambda sample: sample.connected),
            PORT,
        )
        self.add(
            "gauge",
            "kvorum_clients_max",
            "Maximum client connections: this port's share of the open file limit.",
            lambda: self._samples(lambda sample: sample.connected_max),
            PORT,
        )
        self.add(
            "counter",
            "kvorum_clients_refused_total",
            "Requests (`rest`) or connections (`etcd`) rejected because of the connection limit.",
            lambda: self._samples(lambda sample: sample.refused),
            PORT,
        )

    def sample_from(self, port: str, source: Callable[[], ClientSample]) -> None:
        self._sources[port] = source

    def _samples(self, value_of: Callable[[ClientSample], int]) -> Series:
        return [((port,), value_of(source())) for port, source in self._sources.items()]


# --- Users -----------------------------------------------------------------------------------

_USER = Label("user", "one of up to 32 users with the most recent load, or `(anonymous)`")
_EXPIRING = (
    Label("user", "the users of the 20 most urgent credentials"),
    Label("lifetime", "`short` (under 12 hours), `long`"),
)


class UserSample(NamedTuple):
    """The load of a user since it last became one of the heaviest."""

    user: str
    requests: float
    seconds: float
    received_bytes: float
    sent_bytes: float


class UserMetrics(Topic):
    title = "Users"

    def _declare(self) -> None:
        self.limited = self.counters_by(
            "kvorum_user_limited_total",
            "Requests and watches rejected because the user reached USER_REQUESTS_PER_S_MAX or "
            "USER_WATCHES_MAX.",
            "limit",
            ("requests", "watches"),
        )
        self._source: Callable[[], list[UserSample]] | None = None
        self.add(
            "counter",
            "kvorum_user_requests_total",
            "Requests of the heaviest users, on REST and the etcd port. Above about 100 requests "
            "per second, this and the next two are estimated from a sample.",
            lambda: [((user,), sample.requests) for user, sample in self._samples()],
            _USER,
        )
        self.add(
            "counter",
            "kvorum_user_request_seconds_total",
            "Time from request to response for the heaviest users, without waits for locks.",
            lambda: [((user,), sample.seconds) for user, sample in self._samples()],
            _USER,
        )
        self.add(
            "counter",
            "kvorum_user_bytes_total",
            "Size of the requests, responses and watch events of the heaviest users.",
            lambda: [
                ((user, direction), size)
                for user, sample in self._samples()
                for direction, size in (
                    ("received", sample.received_bytes),
                    ("sent", sample.sent_bytes),
                )
            ],
            _USER,
            Label("direction", "`received`, `sent`"),
        )
        self._expiring: Callable[[], Sequence[ExpiringCredential]] = tuple
        self.add(
            "gauge",
            "kvorum_token_expires_in_seconds",
            "Time until a user's next API token or previous secret expires. Present only while "
            "one is in use and about to expire.",
            lambda: self._soonest(Credential.TOKEN, Credential.PREVIOUS_SECRET),
            *_EXPIRING,
        )
        self.add(
            "gauge",
            "kvorum_client_certificate_expires_in_seconds",
            "The same for client certificates. The user is the common name.",
            lambda: self._soonest(Credential.CERTIFICATE),
            *_EXPIRING,
        )

    def expiring_from(self, source: Callable[[], Sequence[ExpiringCredential]]) -> None:
        self._expiring = source

    def _soonest(self, *kinds: Credential) -> Series:
        left_s: dict[tuple[str, str], float] = {}
        for found in self._expiring():
            if found.kind in kinds:
                labels = found.user, "short" if found.is_short_lived else "long"
                left_s[labels] = min(found.left_s, left_s.get(labels, found.left_s))
        return left_s.items()

    def sample_from(self, source: Callable[[], list[UserSample]]) -> None:
        self._source = source

    def _samples(self) -> list[tuple[str, UserSample]]:
        samples = [] if self._source is None else self._source()
        return [(user_label(sample.user), sample) for sample in samples]
