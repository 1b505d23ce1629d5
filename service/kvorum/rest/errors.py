"""Problem documents (RFC 9457): the problem types, and how errors are mapped to them.

An exception is looked up by its class and then by its bases. A command that was committed but did
not succeed becomes a :class:`RequestFailed`.
"""

import logging
import math
from collections.abc import Collection, Mapping
from typing import Any, Final
from urllib.parse import quote

from msgspec import Struct

from kvorum import errors
from kvorum.errors import InvalidRequest, KvorumError, OutcomeUnknown
from kvorum.mvcc.types import Outcome, Repeated, Status
from kvorum.mvcc.users.auth import AuthReason
from kvorum.net.asgi import CLOSE, PROBLEM_TYPE, EncodedResponse, Headers, encode_json
from kvorum.node.api import (
    CheckedOutcome,
    Leadership,
    SettingsRejected,
)
from kvorum.rest.schemas import Position, Problem
from kvorum.schemas.checks import FOLLOWERS_HEADER, STATE_HEADER, CheckReport

_log = logging.getLogger("kvorum.rest")


class ProblemType(Struct, frozen=True):
    """A kind of error. ``name`` is the last part of its type URI."""

    status: int
    name: str
    title: str
    description: str

    @property
    def uri(self) -> str:
        return f"urn:kvorum:problem:{self.name}"


PROBLEM_TYPES: Final[list[ProblemType]] = []


def _define(status: int, name: str, description: str, title: str = "") -> ProblemType:
    title = title or name.replace("-", " ").capitalize()
    PROBLEM_TYPES.append(ProblemType(status, name, title, description))
    return PROBLEM_TYPES[-1]


INVALID = _define(400, "invalid-request", "A parameter, a header or the body is invalid.")
MALFORMED_JSON = _define(
    400, "malformed-json", "The body is not JSON; see `position`.", "Malformed JSON"
)
FUTURE_REVISION = _define(400, "future-revision", "The store has not reached this revision.")
TOO_MANY_KEYS = _define(
    400, "too-many-keys", "The request would delete or compare too many keys at once."
)
UNAUTHENTICATED = _define(
    401,
    "unauthenticated",
    "Authentication is enabled, and the credentials are missing or invalid.",
    "Not signed in",
)
PERMISSION_DENIED = _define(403, "permission-denied", "The caller lacks a required permission.")
INTERNAL_KEY = _define(403, "internal-key", "The key is reserved (EXECUTED_COMMANDS_KEY).")
FOREIGN_PAGE = _define(
    403, "foreign-page", "The origin is not in ALLOWED_ORIGINS.", "Page of another site"
)
UNKNOWN_HOST = _define(
    403, "unknown-host", "The Host header is not in ALLOWED_HOSTS.", "Unknown host name"
)
UNKNOWN_ROUTE = _define(404, "unknown-route", "No route matches the path.")
KEY_NOT_FOUND = _define(404, "key-not-found", "The key does not exist.")
LEASE_NOT_FOUND = _define(404, "lease-not-found", "The lease does not exist or has expired.")
QUOTA_NOT_FOUND = _define(404, "quota-not-found", "Exactly this prefix has no quota.")
RETENTION_NOT_FOUND = _define(
    404, "retention-not-found", "No retention is declared for exactly this prefix."
)
UNKNOWN_MEMBER = _define(404, "unknown-member", "No member has this id, address or name.")
METHOD_NOT_ALLOWED = _define(405, "method-not-allowed", "The route does not support the method.")
CONFLICT = _define(
    409,
    "conflict",
    "The request conflicts with the current state, or continues another user's changeset.",
)
VALUE_MISMATCH = _define(
    409, "value-mismatch", "The key's value is not `oldValue`.", "Old value does not match"
)
USER_CHANGE_REJECTED = _define(
    409,
    "user-change-refused",
    "The request conflicts with the current users, roles or tokens; see `reason`.",
    "Change of users refused",
)
COMPACTED = _define(410, "compacted", "The revision has been compacted; see `oldestRevision`.")
PRECONDITION_FAILED = _define(412, "precondition-failed", "If-Match or If-None-Match is false.")
ATTEMPT_TOO_OLD = _define(
    412,
    "attempt-too-old",
    "Outcomes after X-Kvorum-After-Index were evicted. Retry with the response's Kvorum-Index.",
)
TOO_LARGE = _define(413, "too-large", "A name, a key, a value or the body exceeds its limit.")
UNSUPPORTED_MEDIA_TYPE = _define(
    415, "unsupported-media-type", "The body's Content-Type or Content-Encoding is not supported."
)
WRONG_CLUSTER = _define(
    421, "wrong-cluster", "X-Kvorum-Cluster is not this node's Kvorum-Cluster. Try another node."
)
REQUEST_ID_REUSED = _define(
    422,
    "request-id-reused",
    "A different request has used this Idempotency-Key.",
    "Request ID reused",
)
SETTINGS_REJECTED = _define(
    422, "settings-rejected", "A running application rejects the change; see `check`."
)
OVERLOADED = _define(429, "overloaded", "The node has reached a limit. It is safe to retry.")
INTERNAL = _define(500, "internal-error", "An unexpected error occurred; see the node's log.")
UNKNOWN_CODING = _define(501, "unknown-transfer-coding", "The Transfer-Encoding is not supported.")
REJECTED = _define(503, "rejected", "This node cannot serve the request. Try another node.")
NO_LEADER = _define(503, "no-leader", "The node cannot reach a leader. It is safe to retry.")
NOT_READY = _define(503, "not-ready", "The node should not receive traffic now.")
OUTCOME_UNKNOWN = _define(
    504,
    "outcome-unknown",
    "The write timed out and may still be applied. Look it up at `/command/{id}`, or retry with "
    "the same Idempotency-Key.",
)
CHANGE_UNCONFIRMED = _define(
    504,
    "change-unconfirmed",
    "The change timed out and may still take effect. Check `/cluster/members` before retrying.",
    "Change not confirmed",
)
FULL = _define(507, "full", "The write would exceed a quota or the lease limit.", "Quota exceeded")


class ForeignPage(InvalidRequest):
    """A web page of another origin sent a write."""


_BY_EXCEPTION: Final[Mapping[type, ProblemType]] = {
    ForeignPage: FOREIGN_PAGE,
    errors.UnknownHost: UNKNOWN_HOST,
    InvalidRequest: INVALID,
    errors.FutureRevision: FUTURE_REVISION,
    errors.Unauthenticated: UNAUTHENTICATED,
    errors.Forbidden: INTERNAL_KEY,
    errors.PermissionDenied: PERMISSION_DENIED,
    errors.LeaseNotFound: LEASE_NOT_FOUND,
    errors.QuotaNotFound: QUOTA_NOT_FOUND,
    errors.RetentionNotFound: RETENTION_NOT_FOUND,
    errors.Conflict: CONFLICT,
    errors.UserChangeRefused: USER_CHANGE_REJECTED,
    errors.Compacted: COMPACTED,
    errors.AttemptTooOld: ATTEMPT_TOO_OLD,
    errors.RequestIdReused: REQUEST_ID_REUSED,
    SettingsRejected: SETTINGS_REJECTED,
    errors.TooLarge: TOO_LARGE,
    errors.Overloaded: OVERLOADED,
    errors.Rejected: REJECTED,
    errors.AuthEnabledMeanwhile: REJECTED,
    errors.NoLeader: NO_LEADER,
    OutcomeUnknown: OUTCOME_UNKNOWN,
    errors.Full: FULL,
}
BY_STATUS: Final[Mapping[Status, ProblemType]] = {
    Status.KEY_NOT_FOUND: KEY_NOT_FOUND,
    Status.VALUE_MISMATCH: VALUE_MISMATCH,
    Status.CONFLICT: CONFLICT,
    Status.OTHERWISE: PRECONDITION_FAILED,
    Status.LEASE_NOT_FOUND: LEASE_NOT_FOUND,
    Status.FULL: FULL,
    Status.TOO_MANY: TOO_MANY_KEYS,
    Status.COMPACTED: COMPACTED,
    Status.FUTURE_REVISION: FUTURE_REVISION,
    Status.USERS_REFUSED: USER_CHANGE_REJECTED,
    Status.CHANGESET_REFUSED: CONFLICT,
}
_NOT_FOUND: Final = frozenset(
    {AuthReason.USER_NOT_FOUND, AuthReason.ROLE_NOT_FOUND, AuthReason.TOKEN_NOT_FOUND}
)
RETRY_SOON: Final[Headers] = ((b"retry-after", b"1"),)
_REPLAYED: Final[Headers] = ((b"idempotent-replayed", b"true"),)
_CHECK_STATE: Final = STATE_HEADER.lower().encode()
_FOLLOWERS: Final = FOLLOWERS_HEADER.lower().encode()
_UNEXPECTED: Final = (
    "an unexpected error occurred; see this node's log. A write may or may not have been applied"
)


class RequestFailed(KvorumError):
    """An error with an explicit problem type. ``fields`` are added to the problem document."""

    def __init__(
        self, problem_type: ProblemType, detail: str, headers: Headers = (), **fields: Any
    ) -> None:
        super().__init__(detail)
        self.problem_type = problem_type
        self.headers = headers
        self.fields = fields


class MalformedJson(RequestFailed):
    """The request body is not valid JSON (RFC 8259)."""

    def __init__(self, detail: str, position: Position) -> None:
        super().__init__(MALFORMED_JSON, detail, position=position)
        self.position = position


class ErrorContext(Struct, frozen=True, gc=False):
    """The request that failed. ``route`` is logged instead of the path, which may contain a key."""

    method: str
    route: str
    raw_path: bytes
    leadership: Leadership
    request_id: str = ""


def problem_response(error: Exception, context: ErrorContext) -> EncodedResponse:
    """Build the response to a failed request, and log the error if it is unexpected."""
    failure = error if isinstance(error, RequestFailed) else _translate(error)
    problem_type, detail = failure.problem_type, str(failure)
    if problem_type is INTERNAL:
        _log.error("unexpected error in %s %s", context.method, context.route, exc_info=error)
    fields: dict[str, Any] = {"request_id": context.request_id} if context.request_id else {}
    problem = Problem(
        type=problem_type.uri,
        title=problem_type.title,
        status=problem_type.status,
        detail=detail,
        error=detail,
        instance=quote(context.raw_path, safe="/%:@!$&'()*+,;=~-._"),
        is_leader=context.leadership.is_leader,
        leader_id=context.leadership.leader_id,
        **fields | failure.fields,
    )
    return EncodedResponse(problem.status, encode_json(problem), PROBLEM_TYPE, failure.headers)


def _translate(error: Exception) -> RequestFailed:
    """Choose the problem type, the headers and the extra fields for an exception."""
    found = (_BY_EXCEPTION[base] for base in type(error).__mro__ if base in _BY_EXCEPTION)
    problem_type, headers = next(found, INTERNAL), list[tuple[bytes, bytes]]()
    if problem_type is INTERNAL:
        detail = f"{_UNEXPECTED}: retry it only with the same Idempotency-Key"
        return RequestFailed(INTERNAL, detail, summary=_UNEXPECTED)
    if isinstance(error, OutcomeUnknown):
        return _outcome_unknown(error)
    if isinstance(error, SettingsRejected):
        return RequestFailed(SETTINGS_REJECTED, error.report.message, check=error.report)
    if isinstance(error, errors.Rejected):
        headers.append((b"retry-after", b"%d" % max(1, math.ceil(error.retry_after_s))))
        if problem_type is REJECTED:  # A load balancer picks another node only on reconnection.
            headers.append(CLOSE)
        detail = f"{error}; this request changed nothing, so it is safe to send again"
        return RequestFailed(problem_type, detail, tuple(headers), summary=str(error))
    if isinstance(error, errors.AttemptTooOld):
        headers.append((b"kvorum-index", b"%d" % error.index))
    elif isinstance(error, errors.AuthEnabledMeanwhile):
        headers += RETRY_SOON
    elif isinstance(error, errors.Unauthenticated):
        headers.append((b"www-authenticate", b"Bearer"))
    return RequestFailed(problem_type, str(error), tuple(headers), **_fields_of(error))


def _fields_of(error: Exception) -> dict[str, Any]:
    if isinstance(error, errors.Compacted):
        return {"oldest_revision": error.oldest_revision}
    if isinstance(error, errors.UserChangeRefused):
        return {"reason": "not-found" if error.reason in _NOT_FOUND else "conflict"}
    return {}


def _outcome_unknown(error: OutcomeUnknown) -> RequestFailed:
    location = command_location(error.request_id)
    advice = f"Check with GET {location}, or retry" if error.is_told else "Retry"
    summary = f"{error}. The write may or may not be applied"
    return RequestFailed(
        OUTCOME_UNKNOWN,
        f"{summary}. {advice} with the header Idempotency-Key: {error.request_id} - it is applied "
        "at most once",
        ((b"location", location.encode("ascii")),) if error.is_told else (),
        summary=summary,
        **({"request_id": error.request_id} if error.request_id else {}),
    )


def command_location(request_id: str) -> str:
    """Return the path at which the outcome of a request can be looked up."""
    return f"/command/{quote(request_id, safe='')}"


# --- Failed commands -------------------------------------------------------------------


def replay_headers(outcome: Outcome) -> Headers:
    """Return the headers that say whether a write is a replay, its check and its changeset."""
    if isinstance(outcome, CheckedOutcome):
        headers = (*(_REPLAYED if outcome.is_repeated else ()), *check_headers(outcome.check))
    else:
        headers = _REPLAYED if type(outcome) is Repeated else ()
    if outcome.changeset:
        return (*headers, (b"kvorum-changeset", b"%d" % outcome.changeset))
    return headers


def check_headers(check: CheckReport) -> Headers:
    """Return the headers with the result of a write's check, and the mirrors of its keys."""
    state = (_CHECK_STATE, check.state.encode())
    return (state, (_FOLLOWERS, check.followers.encode())) if check.followers else (state,)


def command_error(
    outcome: Outcome,
    *,
    expected: Collection[Status] = tuple(Status),
    problem_type: ProblemType | None = None,
    message: str = "",
    detail: str = "",
    **fields: Any,
) -> RequestFailed:
    """Build the error for a command that was committed but did not succeed.

    ``problem_type`` and ``message`` default to those of the outcome, and ``detail`` to the message.
    A status outside ``expected`` means that another kind of request used the same id, which the
    node cannot detect earlier in an outcome from before format level 11.
    """
    detail, message = detail or message or outcome.detail, message or outcome.message
    if outcome.status not in expected:
        problem_type = CONFLICT
        detail = (
            f"a different kind of request already used the request ID {outcome.request_id}, "
            f"with the result: {outcome.message}; give each write its own ID"
        )
    return RequestFailed(
        problem_type or BY_STATUS[outcome.status],
        detail,
        replay_headers(outcome),
        request_id=outcome.request_id,
        success=False,
        message=message,
        revision=outcome.revision,
        **fields,
    )
