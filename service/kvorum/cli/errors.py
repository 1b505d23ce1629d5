"""Command errors: their exit codes, hints, and rendering as text or JSON."""

import re

import msgspec

from kvorum.cli.console import Console, Exit
from kvorum.client.errors import (
    ClientError,
    Compacted,
    Conflict,
    DeadlineExceeded,
    InvalidRequest,
    LeaseNotFound,
    NotFound,
    NotSignedIn,
    OutcomeUnknown,
    PreconditionFailed,
    WrongCluster,
)
from kvorum.client.retry import Cause, causes_of
from kvorum.util.reporting import InProgress, InvalidOption, ToolError, Unavailable, UnknownOutcome

_TOOL_CODES: dict[type[ToolError], Exit] = {
    InvalidOption: Exit.USAGE,
    InProgress: Exit.CONFLICT,
    Unavailable: Exit.UNAVAILABLE,
    UnknownOutcome: Exit.UNKNOWN,
}


class CommandFailed(ToolError):
    """An error that ends a command with the exit code ``code``.

    ``fields`` are added to JSON output, and can override its ``kind``.
    """

    def __init__(self, code: int, text: str, *, hint: str = "", **fields: object) -> None:
        super().__init__(text, hint=hint)
        self.code = code
        self.fields = fields


def report_failure(error: ToolError, console: Console, *, as_json: bool) -> int:
    """Print an error to stderr, as text or as one JSON line, and return its exit code."""
    if not isinstance(error, CommandFailed):
        code = _TOOL_CODES.get(type(error), Exit.FAILED)
        error = CommandFailed(code, str(error), hint=error.hint)
    if as_json:
        name = error.code.name if isinstance(error.code, Exit) else "other"
        kind = name.lower().replace("_", "-")  # such as "not-found"
        payload = {"error": str(error), "kind": kind, "exitCode": int(error.code)}
        console.warn(msgspec.json.encode(payload | error.fields).decode())
    else:
        console.warn(f"kvorum: {error}")
        if error.hint:
            console.warn(f"  {error.hint}")
    return error.code


# --- Client errors ---------------------------------------------------------------------------

_CODES: tuple[tuple[type[ClientError], Exit], ...] = (
    (NotFound, Exit.NOT_FOUND),
    (LeaseNotFound, Exit.NOT_FOUND),
    (PreconditionFailed, Exit.CONFLICT),
    (Conflict, Exit.CONFLICT),
    (OutcomeUnknown, Exit.UNKNOWN),  # before DeadlineExceeded: WriteUnconfirmed is both
    (DeadlineExceeded, Exit.UNAVAILABLE),
)

_MISSING = frozenset({"user name not found", "role name not found", "token not found"})
"""Details of `user-change-refused` responses that mean "not found", and so exit with code 3.

The text has to be compared: nodes send the same status, type and fields for every rejected change
of users. The first two are etcd's messages, which its client libraries also compare.
"""

CACERT_HINT = "Pass the CA certificate with --cacert FILE or KVORUM_CACERT."

_LOGIN_HINT = (
    "Log in with `kvorum login NAME` (with the same --cert, if you use one), or pass --user NAME. "
    "To use the admin socket in a node's DATA_DIR instead of a saved login, run `kvorum logout`."
)
_HINTS: tuple[tuple[type[ClientError], str], ...] = (
    (OutcomeUnknown, "Check whether the write was applied before you retry."),
    (NotSignedIn, _LOGIN_HINT),
    (
        WrongCluster,
        "Check --endpoint and --cluster-uid, or KVORUM_ENDPOINT and KVORUM_CLUSTER_UID.",
    ),
    (DeadlineExceeded, "Check that a node is running there, or set --endpoint or KVORUM_ENDPOINT."),
)

_FIELDS = (
    ("valueBase64", "the value"),
    ("value", "the value"),
    ("ttlSeconds", "the time to live"),
    ("id", "the ID"),
    ("the body", "the request"),
)


def exit_of(error: ClientError) -> Exit:
    if _is_missing(error):
        return Exit.NOT_FOUND
    return next((code for kind, code in _CODES if isinstance(error, kind)), Exit.FAILED)


def report(
    error: ClientError | ToolError,
    console: Console,
    *,
    as_json: bool,
    takes_request_id: bool = False,
) -> int:
    """Print an error to stderr and return its exit code.

    ``takes_request_id`` is true if the command has --request-id, which the hint can then suggest.
    """
    if isinstance(error, ToolError):
        return report_failure(error, console, as_json=as_json)
    hint = hint_of(error)
    if isinstance(error, DeadlineExceeded) and not (
        is_unreachable(error) or isinstance(error, WrongCluster)
    ):
        hint = CACERT_HINT if has_unknown_ca(error) else ""
    if takes_request_id and isinstance(error, OutcomeUnknown) and error.request_id:
        hint = (
            f"Retry with --request-id {error.request_id}, so that the write is applied only once."
        )
    name = (NotFound if _is_missing(error) else type(error)).__name__
    kind = re.sub(r"(?<!^)(?=[A-Z])", "-", name).lower()  # NotFound becomes "not-found"
    failure = CommandFailed(exit_of(error), _text(error), hint=hint, kind=kind, **_fields(error))
    return report_failure(failure, console, as_json=as_json)


def hint_of(error: ClientError) -> str:
    """Return advice for a client error in terms of the command line, or "" if there is none."""
    return next((hint for kind, hint in _HINTS if isinstance(error, kind)), "")


def partial_failure(error: ClientError, done: str, *, hint: str, **fields: object) -> CommandFailed:
    """Return the error of a command that failed midway. ``done`` describes the completed steps."""
    code = Exit.UNKNOWN if isinstance(error, OutcomeUnknown) else Exit.FAILED
    text = _text(error).removesuffix(". Nothing was applied")  # true only of the last step
    return CommandFailed(code, f"{done}, then: {text}", hint=hint, **fields, **_fields(error))


def _is_revision_known(error: PreconditionFailed) -> bool:
    """Return whether a failed precondition reports the key's mod revision. A replay may not."""
    return error.problem is None or "modRevision" in error.problem.fields


def _is_missing(error: ClientError) -> bool:
    """Return whether the error means that a user, role or token does not exist."""
    problem = error.problem
    return (
        problem is not None and problem.kind == "user-change-refused" and problem.detail in _MISSING
    )


def has_unknown_ca(error: ClientError) -> bool:
    return Cause.UNKNOWN_CA in causes_of(error).values()


def is_unreachable(error: ClientError) -> bool:
    """Return whether no endpoint sent a response or presented a certificate."""
    return all(cause is Cause.UNREACHABLE for cause in causes_of(error).values())


def endpoint_failure(where: str, reason: str, cause: Cause) -> str:
    """Describe one of a ``ClientError``'s reasons as a sentence about the endpoint ``where``."""
    if cause is Cause.BUSY:  # The reason starts with the status code.
        return f"{where} is temporarily unavailable: {reason.partition(' ')[2]}"
    return f"request to {where} failed: {reason}" if cause is Cause.OTHER else f"{where} {reason}"


def _text(error: ClientError) -> str:
    if isinstance(error, InvalidRequest):  # replace a leading JSON field name with a description
        for field, name in _FIELDS:
            if str(error).startswith(f"{field} "):
                return name + str(error).removeprefix(field)
    if isinstance(error, PreconditionFailed):
        if not _is_revision_known(error):
            return "condition not met: the key had changed"
        if not error.mod_revision:
            return "condition not met: the key does not exist"
        return (
            "condition not met: the key exists and was last modified at revision "
            f"{error.mod_revision}"
        )
    if isinstance(error, OutcomeUnknown):  # the hint replaces the client library's advice
        advice = f": repeat it only with request_id={error.request_id!r}"
        return str(error).removesuffix(advice) or type(error).__name__
    return str(error) or type(error).__name__


def _fields(error: ClientError) -> dict[str, object]:
    match error:
        case PreconditionFailed() if _is_revision_known(error):
            return {"modRevision": error.mod_revision}
        case Compacted():
            return {"oldestRevision": error.oldest_revision}
        case OutcomeUnknown():
            return {"requestId": error.request_id}
        case _:
            return {}
