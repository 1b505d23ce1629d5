"""One call from its first attempt to its end, as a generator without I/O.

It yields what is to be done, :class:`Send` or :class:`Pause`, and is sent what came of it. So
the same rules serve threads and event loops, and tests need neither.
"""

import json
import math
from collections import Counter
from collections.abc import Callable, Generator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum
from types import MappingProxyType
from typing import Any, Generic, TypeVar
from urllib.parse import urlsplit

import msgspec
from msgspec import Struct

from kvorum.client.errors import (
    ClientClosed,
    ClientError,
    Compacted,
    Conflict,
    DeadlineExceeded,
    Forbidden,
    Full,
    FutureRevision,
    InvalidRequest,
    LeaseNotFound,
    NotFound,
    NotSignedIn,
    OutcomeUnknown,
    PermissionDenied,
    PreconditionFailed,
    Problem,
    Refused,
    ServerFault,
    TooLarge,
    Unavailable,
    UnexpectedAnswer,
    ValueMismatch,
    WriteCutOff,
    WriteUnconfirmed,
)
from kvorum.client.request import Call, Response, from_json

# --- routing:
# Which endpoint to ask: one that works, the leader's if it is known, none that needs rest.
#
# Nodes tell who leads by name, never where that one is reached. Whose endpoint is whose shows in
# the answers: whoever says that it leads is at the endpoint that said so. While the leader named
# last has not been seen, calls that gain from it go to endpoints that have not said yet whether
# they lead, so it is found without a request more than there would have been.

BACKOFF_S_MIN = 0.05
BACKOFF_S_MAX = 2.0

_NONE: Mapping[str, int] = MappingProxyType({})


def parse_endpoints(endpoints: str | Sequence[str]) -> tuple[str, ...]:
    """URLs, several of them separated by commas or as a sequence; each one once.

    A scheme may be left out. Raises ``InvalidRequest`` for what is no URL of a node.
    """
    parts = endpoints.split(",") if isinstance(endpoints, str) else endpoints
    urls = tuple(dict.fromkeys(_url(part.strip()) for part in parts if part.strip()))
    if not urls:
        raise InvalidRequest("name at least one endpoint, such as http://localhost:8081")
    return urls


def _url(text: str) -> str:
    try:
        url = urlsplit(text if "://" in text else f"http://{text}")
        labels = (url.hostname or "").removesuffix(".").split(".")
        is_host = all(0 < len(label) < 64 for label in labels)
        is_url = url.scheme in ("http", "https") and is_host and url.port != 0
    except ValueError:  # brackets that do not match, a port that is no number
        raise _no_url(text) from None
    if not is_url or url.path.strip("/") or url.query or url.fragment or url.username:
        raise _no_url(text)
    return f"{url.scheme}://{url.netloc}"


def _no_url(text: str) -> InvalidRequest:
    return InvalidRequest(f"{text!r} is no URL of a node, such as http://localhost:8081")


class _Health(Struct):
    """Of one endpoint: when it may be asked again, and how often it failed in a row."""

    backoff_until_s: float = 0.0
    failures: int = 0


class Choice(Struct, frozen=True):
    """Where to go, and how long to wait before that."""

    endpoint: str
    wait_s: float


class Router:
    """What is known of the endpoints; times are those of one monotonic clock, in seconds.

    Threads may share it: each method changes single fields only, and a choice made of what was
    known a moment ago is a choice as well.
    """

    def __init__(self, endpoints: Sequence[str], *, jitter: Callable[[], float]) -> None:
        self.endpoints = tuple(endpoints)
        self._health = {endpoint: _Health() for endpoint in endpoints}
        self._jitter = jitter
        self.current = self.endpoints[0]
        """The endpoint that served last."""
        self.was_reached = False
        """Whether anybody ever was at any of the endpoints, whatever they said."""
        self._leader_id = ""
        self._endpoint_by_node: dict[str, str] = {}  # At most one entry per endpoint.
        self._ruled_out: frozenset[str] = frozenset()  # who is not that leader, or does not answer

    @property
    def leader(self) -> str:
        """The endpoint of the leader, "" while it is not known."""
        return self._endpoint_by_node.get(self._leader_id, "")

    def choose(
        self, now_s: float, *, prefers_leader: bool, failures: Mapping[str, int] = _NONE
    ) -> Choice:
        """The best endpoint that may be asked now, else the first one that may be again.

        ``failures`` are those of the call so far. An endpoint that takes long to fail has rested
        enough when the next one has failed too, so without them two would hide a third.
        """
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
        return [*(endpoint for endpoint in rotation if endpoint not in self._ruled_out), *rotation]

    def served(self, endpoint: str) -> None:
        """It answered properly: stay there."""
        health = self._health[endpoint]
        health.failures, health.backoff_until_s = 0, 0.0
        self.current = endpoint

    def observe_leader(self, endpoint: str, *, is_leader: bool, leader_id: str) -> None:
        """What an answer said of the leader."""
        if leader_id != self._leader_id:
            self._leader_id, self._ruled_out = leader_id, frozenset()
        if is_leader and leader_id:
            self._endpoint_by_node = {
                name: known for name, known in self._endpoint_by_node.items() if known != endpoint
            } | {leader_id: endpoint}
        else:
            self._ruled_out |= {endpoint}
            if self._endpoint_by_node.get(leader_id) == endpoint:  # another node lives there now
                del self._endpoint_by_node[leader_id]

    def failed(self, endpoint: str, now_s: float, retry_after_s: float = 0.0) -> None:
        """Let it rest: as long as it asked for, else longer with every failure in a row.

        Calls that end while it rests mostly broke together, and are one failure.
        """
        health, backoff_s = self._health[endpoint], retry_after_s
        if health.backoff_until_s <= now_s:
            step_s = min(BACKOFF_S_MIN * 2.0**health.failures, BACKOFF_S_MAX)
            health.failures = min(health.failures + 1, 16)
            backoff_s = max(step_s * (0.5 + self._jitter() / 2), retry_after_s)
        health.backoff_until_s = max(health.backoff_until_s, now_s + backoff_s)
        self._ruled_out |= {endpoint}


def single_endpoint_router(endpoint: str) -> Router:
    """For asking this endpoint and no other."""
    return Router((endpoint,), jitter=lambda: 0.0)


# --- verdicts:
# What an answer that is no success means: which error it is, and whether to ask again.

URN = "urn:kvorum:problem:"


class Verdict(Enum):
    """What to do after an answer."""

    DONE = "it is the answer, or a refusal that stays one"
    NOT_APPLIED = "ask again: this attempt did nothing"
    UNSURE = "ask again under the same id: this attempt may have been applied"


_VERDICTS: Mapping[int, Verdict] = MappingProxyType(
    {
        408: Verdict.NOT_APPLIED,
        429: Verdict.NOT_APPLIED,
        500: Verdict.UNSURE,
        502: Verdict.UNSURE,  # of a proxy, as 504 can be too
        503: Verdict.NOT_APPLIED,
        504: Verdict.UNSURE,
    }
)


def classify(response: Response, *, is_write: bool) -> Verdict:
    """Of a write only a node's own word counts for "not applied".

    Proxies answer 503 also when the connection behind them broke, with the request on its way.
    """
    others = Verdict.UNSURE if response.status > 507 else Verdict.DONE  # those are proxies' own
    verdict = _VERDICTS.get(response.status, others)
    if is_write and verdict is Verdict.NOT_APPLIED and not parse_problem(response).kind:
        return Verdict.UNSURE
    return verdict


_BY_KIND: Mapping[str, type[ClientError]] = MappingProxyType(
    {
        "key-not-found": NotFound,
        "lease-not-found": LeaseNotFound,
        "value-mismatch": ValueMismatch,
        "unauthenticated": NotSignedIn,
        "permission-denied": PermissionDenied,
        "future-revision": FutureRevision,
    }
)
"""Of kinds that share their status with others."""

_BY_STATUS: Mapping[int, type[ClientError]] = MappingProxyType(
    {
        403: Forbidden,
        409: Conflict,
        410: Compacted,
        412: PreconditionFailed,
        413: TooLarge,
        507: Full,
    }
)


def error_for(response: Response, call: Call[Any]) -> ClientError:
    """The refusal that a 4xx or 507 stands for."""
    problem = parse_problem(response)
    if not problem.kind and response.status not in _BY_STATUS:
        return UnexpectedAnswer(
            f"{response.endpoint} answered {response.status} without saying why in kvorum's way: "
            f"{problem.detail[:200]}",
            problem=problem,
        )
    if "may have been applied and forgotten" in problem.detail:  # an earlier attempt under this id
        return OutcomeUnknown(problem.detail, request_id=call.request_id, problem=problem)
    unnamed = InvalidRequest if response.status < 500 else Refused
    kind = _BY_KIND.get(problem.kind) or _BY_STATUS.get(response.status, unnamed)
    return kind(problem.detail, problem=problem)


def parse_problem(response: Response) -> Problem:
    """What the body says; of a body that is no problem, its beginning is the detail."""
    try:
        fields = json.loads(response.body)
    except (ValueError, RecursionError):
        fields = None
    if not isinstance(fields, dict):
        text = response.body[:500].decode(errors="replace").strip()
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


# --- attempts

T = TypeVar("T")

FAULTS_MAX = 3
"""Attempts that may end in 500 before the call does: a fault of ours seldom goes by itself."""

RETRY_AFTER_S_MAX = 30.0

SLOWEST_BYTES_S = 16 << 10
"""That a link carries per second: until a request has arrived, its node is silent."""

LAST_S = 0.05
"""A further attempt with less time than this would mostly leave a write in doubt."""

WRITE_RETRY_WINDOW_S = 15.0
"""After a write was sent that may have been applied, it is sent again for so long.

The cluster recognises it for 20 s for certain (``REPEATED_MS`` of the node); the rest is for the
way there, and for what a node may need to get it applied."""

_REJECTED_BEFORE_LOOKUP = (400, 401, 403, 413)
"""Refusals by the node that was asked, whatever the cluster knows of the request id."""

_NOT_APPLIED_SUFFIX = "; nothing was applied by this request, it is safe to send again"
"""How a node without a leader ends its refusal: it knows nothing of the attempts before."""

_LEADERSHIP_BYTES_MAX = 1 << 16
"""Larger answers are not read a second time for what every small one says as well."""


class Limits(Struct, frozen=True):
    """How long things may take, in seconds; ``attempt_s`` is for how long one node may be silent.

    ``unreached_s`` ends a call sooner if every connection was refused and no endpoint has ever
    been reached: then a wrong address is likelier than an outage. With ``one_round`` a call ends
    as soon as each endpoint has failed it.
    """

    timeout_s: float = 15.0
    connect_s: float = 1.5
    attempt_s: float = 6.0
    unreached_s: float = math.inf
    one_round: bool = False


@dataclass(frozen=True, slots=True)
class Send:
    """Ask ``endpoint``; the answer is an :class:`Response` or :class:`NoResponse`.

    The answer begins within ``read_timeout_s``, and never pauses for longer.
    """

    endpoint: str
    call: Call[Any]
    connect_s: float
    read_timeout_s: float
    total_s: float


@dataclass(frozen=True, slots=True)
class Pause:
    """Let time pass; the answer is None."""

    seconds: float


@dataclass(frozen=True, slots=True)
class NoResponse:
    """The connection failed; ``was_sent`` unless the request certainly did not leave.

    ``no_server``: there is no node at all, apparently. ``is_permanent``: one side refuses
    the other's certificate, and would do so again.
    """

    reason: str
    was_sent: bool
    no_server: bool = False
    is_permanent: bool = False


Reply = Response | NoResponse | None
Steps = Generator[Send | Pause, Reply, T]


class _Leadership(Struct, rename="camel"):
    is_leader: bool = False
    leader_id: str = ""


@dataclass(slots=True)
class _RetryState(Generic[T]):
    """What has come of a call so far."""

    call: Call[T]
    router: Router
    clock: Callable[[], float]
    begun_s: float
    deadline_s: float
    sent_s: float = 0.0  # the last attempt, by the outer clock
    retry_until_s: float = math.inf  # until then, by the same
    is_unsure: bool = False
    attempts: int = 0
    faults: int = 0
    reasons: dict[str, str] = field(default_factory=dict)
    failures: Counter[str] = field(default_factory=Counter)
    hopeless: set[str] = field(default_factory=set)  # endpoints that need not be asked again

    def failed(
        self, endpoint: str, reason: str, *, is_unsure: bool, retry_after_s: float = 0.0
    ) -> None:
        self.router.failed(endpoint, self.clock(), retry_after_s)
        self.reasons[endpoint] = reason
        self.failures[endpoint] += 1
        if is_unsure and not self.is_unsure:
            self.is_unsure = True
            if self.call.is_write:
                self.retry_until_s = self.sent_s + WRITE_RETRY_WINDOW_S

    def timed_out(self) -> ClientError:
        took_s = self.clock() - self.begun_s
        error = self._error(f"gave up after {took_s:.2g} s ({self._summary() or 'not tried'})")
        error.reasons = dict(self.reasons)
        return error

    def cut_off(self, closed: ClientClosed) -> ClientError:
        """The client was closed before there was an answer."""
        if not (self.is_unsure and self.call.is_write):
            return closed
        return WriteCutOff(
            f"{closed.detail}, and its write may or may not be applied{self._advice()}",
            request_id=self.call.request_id,
        )

    def _advice(self) -> str:
        """Nothing where callers cannot choose the id, as with ``lock()``."""
        if not self.call.takes_request_id:
            return ""
        return f": repeat it only with request_id={self.call.request_id!r}"

    def _summary(self) -> str:
        """What several endpoints have in common is said once."""
        by_reason: dict[str, list[str]] = {}
        for endpoint, reason in self.reasons.items():
            by_reason.setdefault(reason, []).append(endpoint)
        return "; ".join(f"{', '.join(where)}: {reason}" for reason, where in by_reason.items())

    def _error(self, what: str) -> ClientError:
        if self.is_unsure and self.call.is_write:
            return WriteUnconfirmed(
                f"{what}. It may or may not be applied{self._advice()}",
                request_id=self.call.request_id,
            )
        if self.is_unsure:
            return DeadlineExceeded(what)
        return Unavailable(f"{what}. Nothing was applied" if self.call.is_write else what)


def attempts(
    call: Call[T],
    router: Router,
    limits: Limits,
    clock: Callable[[], float],
    outer_clock: Callable[[], float],
    *,
    timeout_s: float | None = None,
) -> Steps[T]:
    """Until an answer is final, or the time is over; returns what the call reads from it.

    Raises what ``errors`` lists; ``ClientClosed`` that is thrown in instead of a reply comes out as
    what it means for the call. Broken connections and 504 are repeated under the same request
    id, for as long as the cluster recognises it (:data:`WRITE_RETRY_WINDOW_S`). After
    503 or 429 it waits for Retry-After. While no endpoint was ever reached, the
    call ends as soon as certificates were refused at each. ``outer_clock`` goes on while the
    machine sleeps, as that of the cluster does.
    """
    allowed_s = (limits.timeout_s if timeout_s is None else timeout_s) + call.long_poll_s
    begun_s = clock()
    state = _RetryState(call, router, clock, begun_s, begun_s + allowed_s)
    try:
        return (yield from _attempts(state, limits, outer_clock))
    except ClientClosed as closed:
        raise state.cut_off(closed) from closed


def _attempts(state: _RetryState[T], limits: Limits, outer_clock: Callable[[], float]) -> Steps[T]:
    call, router, clock = state.call, state.router, state.clock
    while True:
        left_s = min(state.deadline_s - clock(), state.retry_until_s - outer_clock())
        choice = router.choose(clock(), prefers_leader=call.prefers_leader, failures=state.failures)
        if left_s <= 0 or (choice.wait_s + LAST_S > left_s and state.attempts):
            raise state.timed_out()
        if 0 < choice.wait_s < left_s:
            yield Pause(choice.wait_s)
            continue
        state.attempts += 1
        state.sent_s = outer_clock()
        connect_s = min(limits.connect_s, left_s)
        read_timeout_s = _read_timeout_s(call, limits, left_s, len(router.endpoints))
        total_s = max(read_timeout_s, left_s)
        reply = yield Send(choice.endpoint, call, connect_s, read_timeout_s, total_s)
        assert reply is not None, "the answer to Send is no pause"
        if isinstance(reply, NoResponse):
            _record_failure(state, choice.endpoint, reply)
        elif _is_final(state, choice.endpoint, reply):
            return _result(state, reply)
        is_hopeless = state.hopeless.issuperset(router.endpoints)
        is_late = clock() - state.begun_s >= limits.unreached_s
        is_unreached = not router.was_reached and (is_hopeless or is_late)
        is_round_over = len(state.reasons) == len(router.endpoints)
        if is_unreached or (limits.one_round and is_round_over):
            raise state.timed_out()


def _read_timeout_s(call: Call[Any], limits: Limits, left_s: float, endpoints: int) -> float:
    """How long to wait for a node: not for all that is left, if others could be asked."""
    if call.first_byte_s:
        return call.first_byte_s
    share_s = left_s
    if endpoints > 1 and call.is_repeatable:
        share_s = max(left_s / 2 + call.long_poll_s / 2, 1.0)
    upload_s = len(call.content or b"") / SLOWEST_BYTES_S
    return min(left_s, share_s, limits.attempt_s + call.long_poll_s + upload_s)


def _is_final(state: _RetryState[Any], endpoint: str, response: Response) -> bool:
    """Whether the answer ends the call; raises if the outcome cannot be learnt by asking again."""
    state.router.was_reached = True
    _learn_leader(response, endpoint, state.router)
    verdict = classify(response, is_write=state.call.is_write)
    if verdict is Verdict.DONE:
        state.router.served(endpoint)
        return True
    problem = parse_problem(response)
    is_unsure = verdict is Verdict.UNSURE
    parsed = problem.detail.removesuffix(_NOT_APPLIED_SUFFIX)
    reason = f"{response.status} {parsed}"
    state.failed(endpoint, reason, is_unsure=is_unsure, retry_after_s=retry_after_s(response))
    if is_unsure and state.call.is_write and not state.call.is_repeatable:
        raise _unconfirmed(f"{endpoint} answered {response.status}: {problem.detail}", problem)
    if response.status == 500:
        state.faults += 1
        if state.faults >= FAULTS_MAX:
            raise _fault(state.call, response)
    return False


def _fault(call: Call[Any], response: Response) -> ClientError:
    problem = parse_problem(response)
    if call.is_write:
        return OutcomeUnknown(problem.detail, request_id=call.request_id, problem=problem)
    return ServerFault(problem.detail, problem=problem)


def _record_failure(state: _RetryState[Any], endpoint: str, failure: NoResponse) -> None:
    state.failed(endpoint, failure.reason, is_unsure=failure.was_sent)
    if failure.is_permanent:
        state.hopeless.add(endpoint)
    if not failure.no_server:
        state.router.was_reached = True
    call = state.call
    if failure.was_sent and call.is_write and not call.is_repeatable:
        raise _unconfirmed(f"{endpoint} did not answer properly: {failure.reason}")


def _unconfirmed(what: str, problem: Problem | None = None) -> OutcomeUnknown:
    """Of a change that has no request id."""
    return OutcomeUnknown(f"{what}. The change may or may not have been made", problem=problem)


def _result(state: _RetryState[T], response: Response) -> T:
    call = state.call
    is_success = response.status == 200 if call.is_stream else response.status < 400
    try:
        if is_success:
            return call.read(response)
        error = error_for(response, call)
    except UnexpectedAnswer as unexpected:
        error = unexpected
    is_of_proxy = error.problem is None or not error.problem.kind
    is_unread = is_of_proxy or response.status in _REJECTED_BEFORE_LOOKUP
    if state.is_unsure and call.is_write and is_unread and not response.is_replay:
        raise OutcomeUnknown(
            f"{error.detail}. An earlier attempt may have been applied before that",
            request_id=call.request_id,
            problem=error.problem,
        )
    if call.on_error is not None:
        return call.on_error(error)
    raise error


def _learn_leader(response: Response, endpoint: str, router: Router) -> None:
    """From any JSON answer; streams and raw bodies say nothing."""
    if not response.body.startswith(b"{") or len(response.body) > _LEADERSHIP_BYTES_MAX:
        return
    try:
        parsed = from_json(response.body, _Leadership)
    except msgspec.DecodeError:
        return  # the call's own ``read`` reports that it is no JSON
    if parsed.leader_id or parsed.is_leader:
        router.observe_leader(endpoint, is_leader=parsed.is_leader, leader_id=parsed.leader_id)


def retry_after_s(response: Response) -> float:
    """Retry-After in seconds (RFC 9110 §10.2.3); 0 if it is missing or a date."""
    try:
        seconds = float(response.headers.get("retry-after", "0"))
    except ValueError:
        return 0.0
    return min(max(seconds, 0.0), RETRY_AFTER_S_MAX) if math.isfinite(seconds) else 0.0
