"""Command errors: their exit codes, hints, and rendering as text or JSON."""

from kvorum.cli.output import json_line
from kvorum.cli.stdio import Console, Exit
from kvorum.client import errors
from kvorum.client.errors import (
    ClientError,
    Compacted,
    DeadlineExceeded,
    NotFound,
    NotSignedIn,
    OutcomeUnknown,
    PreconditionFailed,
    SettingsRejected,
    WrongCluster,
)
from kvorum.client.tool_client import is_unknown_route
from kvorum.client.wire.retry import Cause, causes_of
from kvorum.util.reporting import (
    ClusterUnavailable,
    InProgress,
    InvalidOption,
    ToolError,
    UnknownOutcome,
)
from kvorum.util.shell import option_text
from kvorum.util.text import printable, without_passwords
lazy from kvorum.schemas.checks import CheckReport

_TOOL_CODES: dict[type[ToolError], Exit] = {
    InvalidOption: Exit.USAGE,
    InProgress: Exit.CONFLICT,
    ClusterUnavailable: Exit.UNAVAILABLE,
    UnknownOutcome: Exit.UNKNOWN,
}
_EXIT_KINDS: dict[int, str] = {
    Exit.FAILED: "failed",
    Exit.USAGE: "usage",
    Exit.NOT_FOUND: "not-found",
    Exit.CONFLICT: "conflict",
    Exit.UNAVAILABLE: "unavailable",
    Exit.UNKNOWN: "unknown",
    Exit.REJECTED: "rejected",
    Exit.INCOMPLETE: "incomplete",
    Exit.NOT_IN_FORCE: "no-verdict",
    Exit.INTERRUPTED: "interrupted",
}
"""The JSON ``kind`` of an error that does not come from the client, by exit code."""


class CommandFailed(ToolError):
    """An error that ends a command with the exit code ``code``.

    ``fields`` are added to JSON output, and can override its ``kind``.
    """

    def __init__(self, code: int, text: str, *, hint: str = "", **fields: object) -> None:
        super().__init__(text, hint=hint)
        self.code = code
        self.fields = fields


class NotInForce(CommandFailed):
    """A command has made all of its writes, but an application lacks the settings, or may do so."""


def as_failure(error: ClientError | ToolError) -> CommandFailed:
    """Return an error with its exit code, hint and JSON fields."""
    if isinstance(error, CommandFailed):
        return error
    if isinstance(error, ClientError):
        return _failure_of(error, takes_request_id=False)
    return CommandFailed(_TOOL_CODES.get(type(error), Exit.FAILED), str(error), hint=error.hint)


_LINE_BREAK = frozenset("\n")


def report_failure(error: ToolError, console: Console, *, as_json: bool, warning: str = "") -> int:
    """Print an error to stderr, as text or as one JSON line, and return its exit code.

    ``warning`` may explain the error. It is added only to JSON, which is alone on stderr.
    """
    error = as_failure(error)
    text = without_passwords(str(error))
    if as_json:
        kind = _EXIT_KINDS.get(error.code, "other")
        payload = {"error": text, "kind": kind, "exitCode": int(error.code)}
        if warning:
            payload["warning"] = warning
        console.end_json_report(json_line(payload | error.fields))
    else:
        console.warn(printable(f"kvorum: {text}", keep=_LINE_BREAK))
        if error.hint:
            console.warn(printable(f"  {error.hint}", keep=_LINE_BREAK))
    return error.code


# --- Client errors ---------------------------------------------------------------------------

_CLIENT_FAILURES: dict[type, tuple[str, Exit]] = {
    errors.ClientError: ("client-error", Exit.FAILED),
    errors.Refused: ("refused", Exit.FAILED),
    errors.InvalidRequest: ("invalid-request", Exit.FAILED),
    errors.TooLarge: ("too-large", Exit.FAILED),
    errors.Forbidden: ("forbidden", Exit.FAILED),
    errors.NotSignedIn: ("not-signed-in", Exit.FAILED),
    errors.PermissionDenied: ("permission-denied", Exit.FAILED),
    errors.FutureRevision: ("future-revision", Exit.FAILED),
    errors.RequestIdReused: ("request-id-reused", Exit.FAILED),
    errors.SettingsRejected: ("settings-rejected", Exit.FAILED),
    errors.NotFound: ("not-found", Exit.NOT_FOUND),
    errors.LeaseNotFound: ("lease-not-found", Exit.NOT_FOUND),
    errors.PreconditionFailed: ("precondition-failed", Exit.CONFLICT),
    errors.Conflict: ("conflict", Exit.CONFLICT),
    errors.ValueMismatch: ("value-mismatch", Exit.CONFLICT),
    errors.Taken: ("taken", Exit.CONFLICT),
    errors.Compacted: ("compacted", Exit.FAILED),
    errors.Full: ("full", Exit.FAILED),
    errors.OutcomeUnknown: ("outcome-unknown", Exit.UNKNOWN),
    errors.DeadlineExceeded: ("deadline-exceeded", Exit.UNAVAILABLE),
    errors.Unavailable: ("unavailable", Exit.UNAVAILABLE),
    errors.WrongCluster: ("wrong-cluster", Exit.UNAVAILABLE),
    errors.WriteUnconfirmed: ("write-unconfirmed", Exit.UNKNOWN),
    errors.RevertIncomplete: ("revert-incomplete", Exit.FAILED),
    errors.TypeMismatch: ("type-mismatch", Exit.FAILED),
    errors.ServerFault: ("server-fault", Exit.FAILED),
    errors.UnexpectedAnswer: ("unexpected-answer", Exit.FAILED),
    errors.ClientClosed: ("client-closed", Exit.FAILED),
    errors.WriteCutOff: ("write-cut-off", Exit.UNKNOWN),
}
"""The JSON ``kind`` and the exit code of each client error. Scripts depend on both."""

CACERT_HINT = "Pass the CA certificate with --cacert FILE or KVORUM_CACERT."

_LOGIN_HINT = (
    "Log in with `kvorum login NAME` (with the same --cert, if you use one), or pass --user NAME. "
    "To use the admin socket in a node's DATA_DIR, unset KVORUM_ENDPOINT, omit --endpoint, and end "
    "any saved login with `kvorum logout`."
)
_KEEP_HINT = "To store it anyway, as for a later release, add --keep-rejected."
_HINTS: tuple[tuple[type[ClientError], str], ...] = (
    (OutcomeUnknown, "Check whether the write was applied before you retry."),
    (NotSignedIn, _LOGIN_HINT),
    (SettingsRejected, _KEEP_HINT),
    (
        WrongCluster,
        "Check --endpoint and --cluster-uid, or KVORUM_ENDPOINT and KVORUM_CLUSTER_UID.",
    ),
    (DeadlineExceeded, "Check that a node is running there, or set --endpoint or KVORUM_ENDPOINT."),
)


def classify(error: ClientError) -> tuple[str, Exit]:
    """Return the JSON ``kind`` and the exit code of a client error."""
    classes = (NotFound,) if _is_missing(error) else type(error).__mro__
    return next(_CLIENT_FAILURES[base] for base in classes if base in _CLIENT_FAILURES)


def report(
    error: ClientError | ToolError,
    console: Console,
    *,
    as_json: bool,
    takes_request_id: bool = False,
    token_file: str | None = None,
    warning: str = "",
    is_replay: bool = False,
) -> int:
    """Print an error to stderr and return its exit code.

    ``takes_request_id`` is true if the command has --request-id, which the hint can then suggest.
    ``token_file`` is the file from which the command read its token, if any. ``is_replay`` means
    that the error is the stored result of an earlier run with the same --request-id.
    """
    failure = error if isinstance(error, ToolError) else _failure_of(error, takes_request_id)
    if token_file:  # The file would override a saved login.
        advice = f"Put a valid token into {token_file}, or pass --user NAME instead."
        failure.hint = failure.hint.replace(_LOGIN_HINT, advice)
    if is_replay:
        failure = as_failure(failure)
        failure.fields["replayed"] = True
    return report_failure(failure, console, as_json=as_json, warning=warning)


def _failure_of(error: ClientError, takes_request_id: bool) -> CommandFailed:
    hint = hint_of(error)
    if isinstance(error, DeadlineExceeded) and not (
        is_unreachable(error) or isinstance(error, WrongCluster)
    ):
        hint = CACERT_HINT if has_unknown_ca(error) else ""
    if takes_request_id and isinstance(error, OutcomeUnknown) and error.request_id:
        same_id = option_text("--request-id", error.request_id)
        hint = f"Retry with {same_id}, so that the write is applied only once."
    kind, code = classify(error)
    # This keeps "Nothing was applied". For other errors, the hint replaces the library's advice.
    text = error.detail if isinstance(error, errors.Unavailable) else _summary(error)
    return CommandFailed(code, text, hint=hint, kind=kind, **_fields(error))


def dry_run_refusal(report: CheckReport) -> CommandFailed:
    """Return the error of a dry run whose change would be refused."""
    kind, code = _CLIENT_FAILURES[SettingsRejected]
    return CommandFailed(code, printable(report.message), hint=_KEEP_HINT, kind=kind, check=report)


def hint_of(error: ClientError) -> str:
    """Return advice for a client error in terms of the command line, or "" if there is none."""
    if is_unknown_route(error) or "unknown query parameter" in str(error):
        return "The node may run an older release. Upgrade all nodes, and try again."
    return next((hint for kind, hint in _HINTS if isinstance(error, kind)), "")


def _is_revision_known(error: PreconditionFailed) -> bool:
    """Return whether a failed precondition reports the key's mod revision. A replay may not."""
    return error.problem is None or "modRevision" in error.problem.fields


def _is_missing(error: ClientError) -> bool:
    """Return whether the error means that a user, role or token does not exist."""
    problem = error.problem
    if problem is None or problem.kind != "user-change-refused":
        return False
    return problem.fields.get("reason") == "not-found"


def has_unknown_ca(error: ClientError) -> bool:
    return Cause.UNKNOWN_CA in causes_of(error).values()


def is_unreachable(error: ClientError) -> bool:
    """Return whether no endpoint sent a response or presented a certificate."""
    return all(cause is Cause.UNREACHABLE for cause in causes_of(error).values())


def endpoint_failure(where: str, reason: str, cause: Cause) -> str:
    """Describe one of a ``ClientError``'s reasons as a sentence about the endpoint ``where``."""
    if cause is Cause.BUSY:
        return f"{where} is temporarily unavailable: {reason}"
    if cause in (Cause.OTHER, Cause.OTHER_PROTOCOL, Cause.WRONG_CERTIFICATE):
        return f"request to {where} failed: {reason}"
    return f"{where} {reason}"


def _summary(error: ClientError) -> str:
    if isinstance(error, PreconditionFailed):
        if not _is_revision_known(error):
            return "condition not met: the key had changed"
        if not error.mod_revision:
            return "condition not met: the key does not exist"
        return (
            "condition not met: the key exists and was last modified at revision "
            f"{error.mod_revision}"
        )
    if isinstance(error, SettingsRejected):
        return f"{printable(error.summary).removesuffix('.')}. Nothing was written"
    return error.summary or type(error).__name__


def _fields(error: ClientError) -> dict[str, object]:
    match error:
        case PreconditionFailed() if _is_revision_known(error):
            return {"modRevision": error.mod_revision}
        case SettingsRejected():
            return {"check": error.report}
        case Compacted():
            return {"oldestRevision": error.oldest_revision}
        case OutcomeUnknown():
            return {"requestId": error.request_id}
        case _:
            return {}
