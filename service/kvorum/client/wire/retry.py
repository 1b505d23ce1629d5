"""Endpoint selection, classification of responses, and the retry loop. No I/O.

:func:`attempts` runs one call as a generator. It yields :class:`Send` or :class:`Pause`, and the
caller performs the step and sends back the result. The sync and async clients therefore share one
retry policy, and tests need neither threads nor an event loop.

Reads are always safe to retry. Writes are retried under their request ID, for as long as the
cluster is certain to deduplicate it. Once any attempt may have reached a node, a failed write is
reported as ``OutcomeUnknown`` unless a later response settles it.

:class:`Router` picks the endpoint. Responses name the leader but do not give its URL, so the router
learns the URL when an endpoint reports that it is the leader. Until then, calls that benefit from
the leader go to endpoints that have not been ruled out. This finds the leader without extra
requests.

Each attempt names the cluster that it is meant for (:mod:`kvorum.client.wire.cluster_tag`). A write
also carries a log index from before its first attempt, so that the cluster can reject an abandoned
attempt that arrives after the outcome was evicted. The client learns a newer index only from such a
rejection, and then retries at once.
"""

import json
import math
import re
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import suppress
from enum import Enum
from typing import Any
from urllib.parse import urlsplit

import msgspec
from msgspec import Struct, field
from msgspec.structs import replace

from kvorum.client import errors
from kvorum.client.errors import ClientError, InvalidRequest, OutcomeUnknown, Problem
from kvorum.client.request import Call, Query, Response, from_json
from kvorum.client.wire.cluster_tag import KnownCluster, cluster_id_of

# --- Endpoint selection ----------------------------------------------------------------------

BACKOFF_S_MIN = 0.05
BACKOFF_S_MAX = 2.0

UNIX = "unix:"
"""The start of an endpoint that is the path of an admin socket."""

_NONE: Mapping[str, int] = frozendict()


def parse_endpoints(endpoints: str | Sequence[str]) -> tuple[str, ...]:
    """Parse a comma-separated string or a sequence of URLs, and drop duplicates.

    The scheme defaults to http. Raises ``InvalidRequest`` for an invalid URL or an empty list.
    A single ``unix:PATH`` is accepted too.
    """
    given = (endpoints,) if isinstance(endpoints, str) else tuple(endpoints)
    if socket_in(given):
        return given
    if "@" in (text := ",".join(given)):  # before splitting, because a password can have a comma
        raise InvalidRequest(
            f"***@{text.rpartition('@')[2]} is not a valid endpoint, because it has credentials; "
            "put them into KVORUM_USER and KVORUM_PASSWORD_FILE, or KVORUM_TOKEN_FILE"
        )
    parts = endpoints.split(",") if isinstance(endpoints, str) else given
    urls = tuple(dict.fromkeys(_url(part.strip()) for part in parts if part.strip()))
    if not urls:
        raise InvalidRequest("specify at least one endpoint, such as http://localhost:8081")
    return urls


def socket_in(endpoints: Sequence[str]) -> str | None:
    """Return PATH if the only endpoint is ``unix:PATH``. ``unix:8081`` is a host and a port."""
    found = len(endpoints) == 1 and re.fullmatch(rf"{UNIX}(?!\d+/?\s*(?:,|$))(.+)", endpoints[0])
    return found[1] if found else None


def _url(text: str) -> str:
    with suppress(ValueError):  # Unbalanced brackets or a non-numeric port.
        url = urlsplit(text if "://" in text else f"http://{text}")
        labels = (url.hostname or "").removesuffix(".").split(".")
        is_host = all(0 < len(label) < 64 for label in labels)
        is_url = url.scheme in ("http", "https") and is_host and url.port != 0
        if is_url and not (url.path.strip("/") or url.query or url.fragment):
            return f"{url.scheme}://{url.netloc}"
    raise InvalidRequest(
        f"{text!r} is not a valid endpoint; use a URL such as http://localhost:8081"
    )


class _Health(Struct):
    """The backoff state of one endpoint. ``failures`` counts consecutive failures."""

    backoff_until_s: float = 0.0
    failures: int = 0


class Choice(Struct, frozen=True):
    """The endpoint to try next, and how long to wait first."""

    endpoint: str
    wait_s: float


class Router:
    """Chooses endpoints, preferring the leader and backing off from failed ones.

    Times are seconds on one monotonic clock. Threads can share a router without a lock: each update
    assigns single fields, and a choice based on slightly stale state is still valid.
    """

    def __init__(
        self,
        endpoints: Sequence[str],
        *,
        jitter: Callable[[], float],
        cluster: KnownCluster | None = None,
    ) -> None:
        self.endpoints = tuple(endpoints)
        self.cluster = cluster or KnownCluster()
        self._health = {endpoint: _Health() for endpoint in endpoints}
        self._jitter = jitter
        self.current = self.endpoints[0]
        """The endpoint that served the last call."""
        self.was_reached = False
        """Whether a server has ever been reached at any endpoint, whatever it returned."""
        self._leader_id = ""
        self._endpoint_by_node: dict[str, str] = {}  # At most one entry per endpoint.
        self._excluded_endpoints: frozenset[str] = frozenset()  # Not the leader, or failing.

    @property
    def leader(self) -> str:
        """The leader's endpoint, or "" if it is unknown."""
        return self._endpoint_by_node.get(self._leader_id, "")

    def choose(
        self, now_s: float, *, prefers_leader: bool, failures: Mapping[str, int] = _NONE
    ) -> Choice:
        """Return the best endpoint that is not backing off, or the one whose backoff ends first.

        ``failures`` counts the current call's failures per endpoint, and those with the fewest come
        first. Otherwise two endpoints that fail slowly could alternate and starve a third.
        """
        if not failures:  # The usual case needs no list of candidates.
            is_any = not (prefers_leader and self._leader_id)
            best = self.current if is_any else self._endpoint_by_node.get(self._leader_id)
            if best is not None and self._health[best].backoff_until_s <= now_s:
                return Choice(best, 0.0)
        candidates = self._candidates(prefers_leader)
        candidates.sort(key=lambda endpoint: failures.get(endpoint, 0))
        for endpoint in candidates:
            if self._health[endpoint].backoff_until_s <= now_s:
                return Choice(endpoint, 0.0)
        endpoint = min(candidates, key=lambda name: self._health[name].backoff_until_s)
        return Choice(endpoint, self._health[endpoint].backoff_until_s - now_s)

    def _candidates(self, prefers_leader: bool) -> list[str]:
        at = self.endpoints.index(self.current)
        rotation = [*self.endpoints[at:], *self.endpoints[:at]]
        if not prefers_leader or not self._leader_id:
            return rotation
        if self.leader:
            return [self.leader, *rotation]
        return [url for url in rotation if url not in self._excluded_endpoints] + rotation

    def served(self, endpoint: str) -> None:
        """Record that ``endpoint`` served a call: reset its backoff and keep using it."""
        health = self._health[endpoint]
        health.failures, health.backoff_until_s = 0, 0.0
        self.current = endpoint

    def observe_leader(self, endpoint: str, *, is_leader: bool, leader_id: str) -> None:
        """Record what a response from ``endpoint`` said about the leader."""
        if leader_id != self._leader_id:
            self._leader_id, self._excluded_endpoints = leader_id, frozenset()
        if is_leader and leader_id:
            if self._endpoint_by_node.get(leader_id) == endpoint:
                return
            others = {node: url for node, url in self._endpoint_by_node.items() if url != endpoint}
            self._endpoint_by_node = others | {leader_id: endpoint}
        else:
            self._excluded_endpoints |= {endpoint}
            if self._endpoint_by_node.get(leader_id) == endpoint:  # Now a different node.
                del self._endpoint_by_node[leader_id]

    def failed(self, endpoint: str, now_s: float, retry_after_s: float = 0.0) -> None:
        """Back off from an endpoint, exponentially with jitter and for at least ``retry_after_s``.

        Failures during a backoff do not lengthen it, because concurrent calls usually fail
        together.
        """
        health, backoff_s = self._health[endpoint], retry_after_s
        if health.backoff_until_s <= now_s:
            step_s = min(BACKOFF_S_MIN * 2.0**health.failures, BACKOFF_S_MAX)
            health.failures = min(health.failures + 1, 16)
            backoff_s = max(step_s * (0.5 + self._jitter() / 2), retry_after_s)
        health.backoff_until_s = max(health.backoff_until_s, now_s + backoff_s)
        self._excluded_endpoints |= {endpoint}


def single_endpoint_router(endpoint: str, cluster: KnownCluster | None = None) -> Router:
    """Return a router that uses only ``endpoint``. By default, that may belong to any cluster."""
    return Router((endpoint,), jitter=lambda: 0.0, cluster=cluster)


# --- Classification of responses -------------------------------------------------------------

URN = "urn:kvorum:problem:"


class RetryDecision(Enum):
    """The meaning of a response for the retry loop."""

    DONE = "success or a final error"
    NOT_APPLIED = "retry: this attempt had no effect"
    UNSURE = "retry with the same request ID: this attempt may have been applied"


_DECISIONS: Mapping[int, RetryDecision] = {
    408: RetryDecision.NOT_APPLIED,
    429: RetryDecision.NOT_APPLIED,
    500: RetryDecision.UNSURE,
    502: RetryDecision.UNSURE,  # Sent by proxies, which can also send 504.
    503: RetryDecision.NOT_APPLIED,
    504: RetryDecision.UNSURE,
}


def classify(response: Response, *, is_write: bool) -> RetryDecision:
    """Decide whether a response is final and, if not, whether the attempt may have been applied.

    A write counts as not applied only if a node says so. Proxies also return 503 when the upstream
    connection broke after the request was sent.
    """
    others = (
        RetryDecision.UNSURE if response.status > 507 else RetryDecision.DONE
    )  # Only proxies send these.
    decision = _DECISIONS.get(response.status, others)
    if is_write and decision is RetryDecision.NOT_APPLIED and not parse_problem(response).kind:
        return RetryDecision.UNSURE
    return decision


_BY_KIND: Mapping[str, type[ClientError]] = {
    "key-not-found": errors.NotFound,
    "quota-not-found": errors.NotFound,
    "lease-not-found": errors.LeaseNotFound,
    "value-mismatch": errors.ValueMismatch,
    "unauthenticated": errors.NotSignedIn,
    "permission-denied": errors.PermissionDenied,
    "future-revision": errors.FutureRevision,
    "request-id-reused": errors.RequestIdReused,
    "settings-rejected": errors.SettingsRejected,
}
"""Errors for the problem kinds that the status code alone does not identify."""

_BY_STATUS: Mapping[int, type[ClientError]] = {
    403: errors.Forbidden,
    409: errors.Conflict,
    410: errors.Compacted,
    412: errors.PreconditionFailed,
    413: errors.TooLarge,
    507: errors.Full,
}


def error_for(response: Response) -> ClientError:
    """Return the exception for a final error response (4xx or 507)."""
    problem = parse_problem(response)
    if not problem.kind and response.status not in _BY_STATUS:
        return errors.UnexpectedAnswer(
            f"{response.endpoint} returned HTTP {response.status}: {problem.detail[:200]}",
            problem=problem,
        )
    fallback = InvalidRequest if response.status < 500 else errors.Refused
    kind = _BY_KIND.get(problem.kind) or _BY_STATUS.get(response.status, fallback)
    return kind(problem.detail, problem=problem)


def parse_problem(response: Response) -> Problem:
    """Parse an error response. If the body is not a JSON object, summarize it as the detail."""
    try:
        fields = json.loads(response.body)
    except ValueError, RecursionError:
        fields = None
    if not isinstance(fields, dict):
        text = response.body[:500].decode("utf-8-sig", "replace").strip()
        if text.startswith("<") or "html" in response.headers.get("content-type", ""):
            title = re.search(r"<title[^>]*>\s*([^<\r\n]+)", text, re.IGNORECASE)
            text = "a web page, probably from a proxy" + (f": {title[1]}" if title else "")
        return Problem(
            response.status, "", text or f"HTTP status {response.status}", response.endpoint
        )
    kind = str(fields.get("type", ""))
    return Problem(
        status=response.status,
        kind=kind.removeprefix(URN) if kind.startswith(URN) else "",
        detail=str(fields.get("detail") or fields.get("error") or f"status {response.status}"),
        endpoint=response.endpoint,
        request_id=str(fields.get("requestId") or ""),
        fields=fields,
        is_replay=response.is_replay,
    )


# --- The retry loop --------------------------------------------------------------------------


FAULTS_MAX = 3
"""A call gives up after this many 500 responses, since an internal error rarely goes away."""

FOREIGN_MAX = 3
"""A call gives up once each endpoint has led to another cluster this often.

Behind a load balancer, the next connection may reach the right one.
"""

RETRY_AFTER_S_MAX = 30.0

SLOWEST_BYTES_S = 16 << 10
"""The slowest upload rate that is allowed for. A node cannot respond until it has the request."""

ATTEMPT_S_MIN = 0.05
"""No retry starts with less time left, as it would most likely leave a write's outcome unknown."""

WRITE_RETRY_WINDOW_S = 15.0
"""How long a write is retried after the first attempt that may have been applied.

The cluster deduplicates a request ID for at least 20 s. The margin covers the time to reach a node
and be applied.
"""

_REJECTED_BEFORE_LOOKUP = (400, 401, 403, 413)
"""Statuses that a node returns without checking whether the request ID was already applied."""

PROBE = Call("probe", "GET", "/livez", lambda _: None)
"""A request without any effect, whose response shows which cluster an endpoint belongs to."""
_KEYS_PROBE = Call("probe", "GET", "/keys", lambda _: None)
_NO_CLUSTER: Query = (("x-kvorum-cluster", "probe"),)
"""The probe for a proxy that routes only keys. With this header, a node responds with 421."""

_LEADERSHIP_BYTES_MAX = 1 << 16
"""Larger responses are not parsed a second time just to learn the leader."""


class Limits(Struct, frozen=True):
    """The timeouts of a client, in seconds.

    Attributes:
        timeout_s: For a call, including all retries.
        connect_s: For establishing one connection.
        attempt_s: For one node to send anything.
        unreached_s: Ends a call early if no endpoint has ever been reached, since a wrong address
            is then more likely than an outage.
        one_round: Ends a call as soon as it has failed at every endpoint.
    """

    timeout_s: float = 15.0
    connect_s: float = 1.5
    attempt_s: float = 6.0
    unreached_s: float = math.inf
    one_round: bool = False


class Send(Struct, frozen=True):
    """A step: send the call to ``endpoint``, and reply with ``Response`` or ``NoResponse``.

    ``read_timeout_s`` limits the wait for the first byte and between reads. ``total_s`` limits the
    whole attempt. ``headers`` are sent in addition to the call's.

    With ``may_join``, the call may share its request (:mod:`kvorum.client.wire.join_rules`).
    The reply is then None if it had no effect, and has to be sent again singly.
    """

    endpoint: str
    call: Call[Any]
    connect_s: float
    read_timeout_s: float
    total_s: float
    headers: Query = ()
    may_join: bool = False


class Pause(Struct, frozen=True):
    """A step: sleep, and reply with None."""

    seconds: float


def seconds_text(seconds: float) -> str:
    """Format a measured duration for a message, such as ``0.25 s``, ``3.1 s`` or ``120 s``."""
    return f"{seconds:.2g} s" if 0.01 <= seconds < 10 else f"{seconds:.0f} s"


class Cause(Enum):
    """The kind of failure at an endpoint, for callers that give advice."""

    UNREACHABLE = "no connection was established"
    UNKNOWN_CA = "its certificate is signed by an unknown CA"
    WRONG_CERTIFICATE = "its certificate is not for this use, or it has rejected the client's"
    OTHER_PROTOCOL = "the port has responded in another protocol"
    BUSY = "it returned 429 or 503"
    OTHER = "any other failure"


def causes_of(error: ClientError) -> Mapping[str, Cause]:
    """Return the kind of each failure in ``error.reasons``."""
    return error._causes  # noqa: SLF001  # not part of the public API


class NoResponse(Struct, frozen=True):
    """An attempt that failed without an HTTP response.

    Attributes:
        reason: The description for error messages.
        was_sent: False only if no node can have received the request.
        no_server: Whether there appears to be no usable node at the endpoint.
        is_permanent: Whether a retry would fail too, as with a rejected certificate.
    """

    reason: str
    was_sent: bool
    no_server: bool = False
    is_permanent: bool = False
    cause: Cause = Cause.OTHER


type Reply = Response | NoResponse | None
type Steps[T] = Generator[Send | Pause, Reply, T]


class _Leadership(Struct, rename="camel"):
    is_leader: bool = False
    leader_id: str = ""


class _RetryState[T](Struct):
    """The progress of one call across its attempts."""

    call: Call[T]
    router: Router
    clock: Callable[[], float]
    started_s: float
    allowed_s: float
    tag: str  # The cluster that the attempts are meant for.
    after_index: int
    sent_s: float = 0.0  # When the last attempt was sent, by the outer clock.
    retry_until_s: float = math.inf  # End of the write retry window, by the outer clock.
    is_unknown: bool = False
    attempts: int = 0
    faults: int = 0
    reasons: dict[str, str] = field(default_factory=dict)
    causes: dict[str, Cause] = field(default_factory=dict)
    failures: dict[str, int] = field(default_factory=dict)
    failed_permanently: set[str] = field(default_factory=set)  # endpoints
    foreign: dict[str, int] = field(default_factory=dict)  # Responses from other clusters.
    without_livez: set[str] = field(default_factory=set)  # endpoints

    def refresh_tag(self) -> None:
        """Address further attempts to the cluster that the client now knows.

        A write that may have been applied does not follow a restore, which drops its outcome.
        """
        cluster = self.router.cluster
        if cluster.tag == self.tag:
            return
        if self.tag and cluster_id_of(cluster.tag) != cluster_id_of(self.tag):
            if self.is_unknown and self.call.is_write:
                return
            self.after_index = 0
        self.tag = cluster.tag

    def headers(self) -> Query:
        """Return the headers by which a node recognizes a misdirected or late attempt."""
        if self.router.cluster.tag != self.tag:
            self.refresh_tag()
        headers: Query = (("x-kvorum-cluster", self.tag),) if self.tag else ()
        if self.call.request_id:
            headers += (("x-kvorum-after-index", str(self.after_index)),)
        return headers

    def probe(self, endpoint: str) -> tuple[Call[None], Query]:
        """Return the request, and its headers, that asks an endpoint for its cluster."""
        return (_KEYS_PROBE, _NO_CLUSTER) if endpoint in self.without_livez else (PROBE, ())

    def is_all_foreign(self, times: int) -> bool:
        """Return whether every endpoint has led to another cluster at least ``times`` times."""
        return all(self.foreign.get(endpoint, 0) >= times for endpoint in self.router.endpoints)

    def failed(
        self,
        endpoint: str,
        reason: str,
        cause: Cause = Cause.OTHER,
        *,
        is_unknown: bool,
        retry_after_s: float = 0.0,
    ) -> None:
        self.router.failed(endpoint, self.clock(), retry_after_s)
        self.reasons[endpoint], self.causes[endpoint] = reason, cause
        self.failures[endpoint] = self.failures.get(endpoint, 0) + 1
        if is_unknown and not self.is_unknown:
            self.is_unknown = True
            if self.call.is_write:
                self.retry_until_s = self.sent_s + WRITE_RETRY_WINDOW_S

    def rejected(self, endpoint: str, response: Response, *, is_unknown: bool) -> None:
        """Record an error response after which the call is retried."""
        problem = parse_problem(response)
        cause = Cause.BUSY if response.status in (429, 503) else Cause.OTHER
        is_clear = cause is Cause.BUSY and problem.kind  # A proxy's text needs its status code.
        reason = problem.summary if is_clear else f"{response.status} {problem.summary}"
        wait_s = retry_after_s(response)
        self.failed(endpoint, reason, cause, is_unknown=is_unknown, retry_after_s=wait_s)

    def timed_out(self) -> ClientError:
        took = seconds_text(self.call.waited_s + self.clock() - self.started_s)
        error = self._error(f"gave up after {took} ({self._summary() or 'not tried'})")
        error.reasons = dict(self.reasons)
        error._causes = dict(self.causes)  # noqa: SLF001  # not part of the public API
        return error

    def cut_off(self, closed: errors.ClientClosed) -> ClientError:
        """Return the error for a call that was interrupted by closing the client."""
        if not (self.is_unknown and self.call.is_write):
            return closed
        summary = f"{closed.detail}, and its write may or may not be applied"
        return self._in_doubt(errors.WriteCutOff, summary)

    def _in_doubt(self, kind: type[OutcomeUnknown], summary: str) -> OutcomeUnknown:
        """Return an error that says to retry with the request ID, if the method accepts one."""
        request_id = self.call.request_id
        advice = f": repeat it only with request_id={request_id!r}"
        error = kind(
            summary + (advice if self.call.takes_request_id else ""), request_id=request_id
        )
        error.summary = summary
        return error

    def _summary(self) -> str:
        """Describe the failures, grouping endpoints that failed for the same reason."""
        by_reason: dict[str, list[str]] = {}
        for endpoint, reason in self.reasons.items():
            by_reason.setdefault(reason, []).append(endpoint)
        return "; ".join(f"{', '.join(where)}: {reason}" for reason, where in by_reason.items())

    def _error(self, what: str) -> ClientError:
        if self.is_unknown and self.call.is_write:
            return self._in_doubt(errors.WriteUnconfirmed, f"{what}. It may or may not be applied")
        if self.is_unknown:
            return errors.DeadlineExceeded(what)
        kind = errors.WrongCluster if self.is_all_foreign(1) else errors.Unavailable
        error = kind(f"{what}. Nothing was applied" if self.call.is_write else what)
        error.summary = what
        return error


def attempts[T](
    call: Call[T],
    router: Router,
    limits: Limits,
    clock: Callable[[], float],
    outer_clock: Callable[[], float],
    *,
    timeout_s: float | None = None,
) -> Steps[T]:
    """Run a call's retry loop: yield ``Send`` and ``Pause`` steps, and return the parsed result.

    Broken connections and 504 responses are retried with the same request ID, within
    :data:`WRITE_RETRY_WINDOW_S`. After a 503 or 429, the endpoint is avoided for its Retry-After.
    If no endpoint has ever been reached, the call fails as soon as TLS has failed permanently at
    all of them. ``outer_clock`` must keep running while the machine is suspended, as the cluster's
    does.

    The first attempt waits for a backoff only if that ends in the first half of the timeout. Calls
    share the backoff, so the failures of others could otherwise leave this one no time to be sent.

    Raises a ``ClientError`` on failure. To abort the call, throw in ``ClientClosed``; it becomes
    ``WriteCutOff`` if a write may have been applied.
    """
    allowed_s = (limits.timeout_s if timeout_s is None else timeout_s) + call.long_poll_s
    now_s, cluster, may_join = clock(), router.cluster, call.is_joinable
    state = _RetryState(call, router, clock, now_s, allowed_s, cluster.tag, cluster.after_index)
    try:
        while True:
            step = _next_step(state, limits, now_s, outer_clock(), may_join=may_join)
            reply = yield step
            if isinstance(step, Send) and reply is not None:
                if (response := _record_attempt(state, step, reply)) is not None:
                    return _result(state, response)
                _give_up_early(state, limits)
                may_join = may_join and step.call is PROBE and not state.failures
            else:
                may_join = False
            now_s = clock()
    except errors.ClientClosed as closed:
        raise state.cut_off(closed) from closed


def _next_step(
    state: _RetryState[Any], limits: Limits, now_s: float, outer_now_s: float, *, may_join: bool
) -> Send | Pause:
    """Choose the next attempt, or the pause before it. Raise if the call has no time left."""
    call, router, passed_s = state.call, state.router, now_s - state.started_s
    left_s = min(state.allowed_s - passed_s, state.retry_until_s - outer_now_s)
    choice = router.choose(now_s, prefers_leader=call.prefers_leader, failures=state.failures)
    if left_s <= 0 or (state.attempts and choice.wait_s + ATTEMPT_S_MIN > left_s):
        raise state.timed_out()
    if choice.wait_s > 0:
        halfway_s = (state.allowed_s - call.long_poll_s) / 2
        if state.attempts or passed_s + choice.wait_s < halfway_s:
            return Pause(choice.wait_s)
    state.sent_s, endpoint = outer_now_s, choice.endpoint
    if router.cluster.needs_probe(endpoint):
        sent, headers = state.probe(endpoint)
        may_join = may_join and sent is PROBE
    else:
        sent, headers = call, state.headers()
    if state.attempts and may_join and left_s > 1:
        # Only attempts with equal timeouts are joined, and a probe has made them differ.
        left_s = math.floor(left_s * 10) / 10
    connect_s = min(limits.connect_s, left_s)
    read_timeout_s = _read_timeout_s(sent, limits, left_s, len(router.endpoints))
    total_s = max(read_timeout_s, left_s)
    return Send(endpoint, sent, connect_s, read_timeout_s, total_s, headers, may_join)


def _record_attempt(
    state: _RetryState[Any], step: Send, reply: Response | NoResponse
) -> Response | None:
    """Learn from the reply to an attempt, and return the response if it ends the call."""
    endpoint, is_probe = step.endpoint, step.call is not state.call
    state.attempts += 1
    if isinstance(reply, NoResponse):
        if not reply.no_server:
            state.router.was_reached = True
        _record_failure(state, endpoint, replace(reply, was_sent=False) if is_probe else reply)
        return None
    state.router.was_reached = True
    if is_probe:
        _record_probe(state, endpoint, reply)
    elif _is_for_us(state, endpoint, reply) and _is_final(state, endpoint, reply):
        return reply
    return None


def _give_up_early(state: _RetryState[Any], limits: Limits) -> None:
    """Raise if further attempts are pointless, although the call has time left."""
    router = state.router
    have_all_failed = state.failed_permanently.issuperset(router.endpoints)
    is_late = state.clock() - state.started_s >= limits.unreached_s
    is_unreached = not router.was_reached and (have_all_failed or is_late)
    is_round_over = len(state.reasons) == len(router.endpoints)
    if is_unreached or (limits.one_round and is_round_over) or state.is_all_foreign(FOREIGN_MAX):
        raise state.timed_out()


def _read_timeout_s(call: Call[Any], limits: Limits, left_s: float, endpoints: int) -> float:
    """Return how long to wait for one node, leaving time to try another if there is one."""
    if call.first_byte_s:
        return call.first_byte_s
    share_s = left_s
    if (endpoints > 1 or call.reconnects) and call.is_repeatable:
        share_s = max(left_s / 2 + call.long_poll_s / 2, 1.0)
    upload_s = len(call.content or b"") // SLOWEST_BYTES_S
    return min(left_s, share_s, limits.attempt_s + call.long_poll_s + upload_s)


def _record_probe(state: _RetryState[Any], endpoint: str, response: Response) -> None:
    has_tag = "kvorum-cluster" in response.headers
    if not has_tag and response.status in (403, 404) and endpoint not in state.without_livez:
        state.without_livez.add(endpoint)
    elif has_tag or classify(response, is_write=False) is RetryDecision.DONE:
        _is_own_cluster(state, endpoint, response, is_unknown=False)
    else:
        state.rejected(endpoint, response, is_unknown=False)


def _is_own_cluster(
    state: _RetryState[Any], endpoint: str, response: Response, *, is_unknown: bool
) -> bool:
    """Return whether the client's cluster responded. If not, record a failure of the endpoint."""
    mismatch = state.router.cluster.observe(endpoint, response.headers.get("kvorum-cluster", ""))
    if mismatch is None:
        return True
    state.failed(endpoint, mismatch.reason, is_unknown=is_unknown)
    if mismatch.is_foreign:
        state.foreign[endpoint] = state.foreign.get(endpoint, 0) + 1
    return False


def _is_for_us(state: _RetryState[Any], endpoint: str, response: Response) -> bool:
    """Return whether the client's cluster handled the attempt. If not, prepare the next one."""
    tag = response.headers.get("kvorum-cluster", "")
    if not tag and classify(response, is_write=False) is not RetryDecision.DONE:
        return True  # It may be from a proxy, and says nothing about the cluster.
    if response.status == 200 and state.router.cluster.is_confirmed(endpoint, tag):
        return True
    is_misdirected = response.status == 421 and bool(tag)
    # Only a write that was sent before any tag was known can have reached another cluster.
    is_unknown = state.call.is_write and not is_misdirected
    if not _is_own_cluster(state, endpoint, response, is_unknown=is_unknown):
        if is_unknown:
            detail = f"{endpoint} {state.reasons[endpoint]}, and may have applied the write"
            raise OutcomeUnknown(detail, request_id=state.call.request_id)
        return False
    if is_misdirected:
        sent = state.tag
        state.refresh_tag()
        if state.tag != tag or sent == tag:
            state.failed(endpoint, f"its cluster is now {tag}", is_unknown=False)
        return False
    index = response.headers.get("kvorum-index", "")
    if response.status == 412 and index.isdecimal():
        if int(index) <= state.after_index:
            state.failed(endpoint, parse_problem(response).detail, is_unknown=False)
        else:
            state.after_index = state.router.cluster.after_index = int(index)
        return False
    return True


def _is_final(state: _RetryState[Any], endpoint: str, response: Response) -> bool:
    """Record a response and return whether it ends the call. Raise if a retry cannot help."""
    _learn_leader(response, endpoint, state.router)
    if (
        response.status == 200
        or (decision := classify(response, is_write=state.call.is_write)) is RetryDecision.DONE
    ):
        state.router.served(endpoint)
        return True
    problem = parse_problem(response)
    is_unknown = decision is RetryDecision.UNSURE
    state.rejected(endpoint, response, is_unknown=is_unknown)
    if is_unknown and state.call.is_write and not state.call.is_repeatable:
        raise _unconfirmed(
            f"{endpoint} returned HTTP {response.status}: {problem.summary}", problem
        )
    if response.status == 500:
        state.faults += 1
        if state.faults >= FAULTS_MAX and state.call.is_write:
            raise OutcomeUnknown(problem.summary, request_id=state.call.request_id, problem=problem)
        if state.faults >= FAULTS_MAX:
            raise errors.ServerFault(problem.summary, problem=problem)
    return False


def _record_failure(state: _RetryState[Any], endpoint: str, failure: NoResponse) -> None:
    state.failed(endpoint, failure.reason, failure.cause, is_unknown=failure.was_sent)
    if failure.is_permanent:
        state.failed_permanently.add(endpoint)
    call = state.call
    if failure.was_sent and call.is_write and not call.is_repeatable:
        raise _unconfirmed(f"the request to {endpoint} failed: {failure.reason}")


def _unconfirmed(what: str, problem: Problem | None = None) -> OutcomeUnknown:
    """Return the ``OutcomeUnknown`` error for a write that has no request ID to retry with."""
    detail = f"{what.removesuffix('.')}. The change may or may not have been made"
    return OutcomeUnknown(detail, problem=problem)


def _result[T](state: _RetryState[T], response: Response) -> T:
    call = state.call
    is_success = response.status == 200 if call.is_stream else response.status < 400
    try:
        if is_success:
            return call.read(response)
        error = error_for(response)
    except errors.UnexpectedAnswer as unexpected:
        error = unexpected
    is_from_proxy = error.problem is None or not error.problem.kind
    is_unread = is_from_proxy or response.status in _REJECTED_BEFORE_LOOKUP
    # A refusal is not stored, so an earlier attempt can still pass its check on another node.
    is_undecided = is_unread or isinstance(error, errors.SettingsRejected)
    if state.is_unknown and call.is_write and is_undecided and not response.is_replay:
        raise OutcomeUnknown(
            f"{error.detail}. An earlier attempt may have been applied",
            request_id=call.request_id,
            problem=error.problem,
        )
    if call.on_error is not None:
        return call.on_error(error)
    raise error


def _learn_leader(response: Response, endpoint: str, router: Router) -> None:
    """Pass the leader fields of a JSON response to the router. Streams and raw bodies have none."""
    if not response.body.startswith(b"{") or len(response.body) > _LEADERSHIP_BYTES_MAX:
        return
    try:
        parsed = from_json(response.body, _Leadership)
    except msgspec.DecodeError, UnicodeDecodeError:
        return  # Call.read reports the malformed body.
    if parsed.leader_id or parsed.is_leader:
        router.observe_leader(endpoint, is_leader=parsed.is_leader, leader_id=parsed.leader_id)


def retry_after_s(response: Response) -> float:
    """Return Retry-After in seconds (RFC 9110 §10.2.3), or 0 if it is missing or a date."""
    try:
        seconds = float(response.headers.get("retry-after", "0"))
    except ValueError:
        return 0.0
    return min(max(seconds, 0.0), RETRY_AFTER_S_MAX) if math.isfinite(seconds) else 0.0
