"""A command that ends before it is done: its exit code, and why, in words or as JSON."""

import re
from collections.abc import Mapping
from pathlib import Path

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
)
from kvorum.client.http import UNKNOWN_CA

# --- command_failed


class CommandFailed(Exception):
    """The command ends here; the text says why and what to do. ``fields`` go into the JSON.

    ``hint`` is a second line, for people.
    """

    def __init__(self, code: int, text: str, *, hint: str = "", **fields: object) -> None:
        super().__init__(text)
        self.code = code
        self.hint = hint
        self.fields = fields

    @property
    def kind(self) -> str:
        """The name of its code, in JSON."""
        if isinstance(self.code, Exit):
            return self.code.name.lower().replace("_", "-")
        return "other"


def failed(text: str, *, hint: str = "") -> CommandFailed:
    """Refused or broken: somebody has to look."""
    return CommandFailed(Exit.FAILED, text, hint=hint)


def no_directory(path: Path) -> CommandFailed:
    """It is not made: one that is missing may be a disk that is not mounted."""
    return failed(f"{path} is not a directory: create it, or mount a volume there")


def wrong_usage(text: str) -> CommandFailed:
    return CommandFailed(Exit.USAGE, text)


def tell_failure(error: CommandFailed, console: Console, *, as_json: bool) -> int:
    """On stderr; returns the exit code."""
    if as_json:
        tell_as_json(console, str(error), error.kind, error.code, error.fields)
    else:
        console.warn(f"kvorum: {error}")
        if error.hint:
            console.warn(f"  {error.hint}")
    return error.code


def tell_as_json(
    console: Console, text: str, kind: str, code: int, fields: Mapping[str, object]
) -> None:
    """One line on stderr: ``error``, ``kind``, ``exitCode``, and what else there is."""
    told = {"error": text, "kind": kind, "exitCode": int(code), **fields}
    console.warn(msgspec.json.encode(told).decode())


# --- client_failures:
# Errors of the client as exit codes, and as text or JSON.

_CODES: tuple[tuple[type[ClientError], Exit], ...] = (
    (NotFound, Exit.NOT_FOUND),
    (LeaseNotFound, Exit.NOT_FOUND),
    (PreconditionFailed, Exit.CONFLICT),
    (Conflict, Exit.CONFLICT),
    (OutcomeUnknown, Exit.UNKNOWN),  # before DeadlineExceeded: WriteUnconfirmed is both
    (DeadlineExceeded, Exit.UNAVAILABLE),
)

_MISSING = frozenset({"user name not found", "role name not found", "token not found"})
"""Of refused changes of users: what nodes answer 409 to, as etcd does."""

CACERT_HINT = "Name the authority's certificate with --cacert FILE or KVORUM_CACERT."

_HINTS: tuple[tuple[type[ClientError], str], ...] = (
    (OutcomeUnknown, "Check whether the change was made before you try again."),
    (
        NotSignedIn,
        (
            "Sign in with `kvorum login NAME` (and the same --cert, if you name one), or name a "
            "user with --user NAME. `kvorum logout` forgets an earlier login, and lets the owner "
            "of a node's DATA_DIR in."
        ),
    ),
    (
        DeadlineExceeded,
        "Is a node running there? Name others with --endpoint or KVORUM_ENDPOINT.",
    ),
)


_FIELDS = (
    ("valueBase64", "the value"),
    ("value", "the value"),
    ("ttlSeconds", "the time to live"),
    ("id", "the ID"),
    ("the body", "the request"),
)


def exit_of(error: ClientError) -> Exit:
    """The exit code for a script."""
    if _is_missing(error):
        return Exit.NOT_FOUND
    for kind, code in _CODES:
        if isinstance(error, kind):
            return code
    return Exit.FAILED


def report(
    error: ClientError | CommandFailed,
    console: Console,
    *,
    as_json: bool,
    takes_request_id: bool = False,
) -> int:
    """Tells on stderr; returns the exit code. ``takes_request_id``: the command has the option."""
    if isinstance(error, CommandFailed):
        return tell_failure(error, console, as_json=as_json)
    code = exit_of(error)
    if as_json:
        name = (NotFound if _is_missing(error) else type(error)).__name__
        kind = re.sub(r"(?<!^)(?=[A-Z])", "-", name).lower()  # as "not-found"
        tell_as_json(console, _text(error), kind, code, _fields(error))
        return code
    console.warn(f"kvorum: {_text(error)}")
    hint = hint_of(error)
    if isinstance(error, DeadlineExceeded) and not is_nobody_there(error):
        hint = CACERT_HINT if UNKNOWN_CA in error.reasons.values() else ""
    if takes_request_id and isinstance(error, OutcomeUnknown) and error.request_id:
        hint = (
            f"Run it again with --request-id {error.request_id}: the change is then made only once."
        )
    if hint:
        console.warn(f"  {hint}")
    return code


def hint_of(error: ClientError) -> str:
    """What to do, in words of the command line; "" if the error says it."""
    return next((hint for kind, hint in _HINTS if isinstance(error, kind)), "")


def failed_in_part(
    error: ClientError, done: str, *, way_on: str, **fields: object
) -> CommandFailed:
    """Of a command of several steps, some of which are ``done``."""
    code = Exit.UNKNOWN if isinstance(error, OutcomeUnknown) else Exit.FAILED
    text = _text(error).removesuffix(". Nothing was applied")  # by the last step
    return CommandFailed(code, f"{done}, then: {text}", hint=way_on, **fields, **_fields(error))


def _is_revision_known(error: PreconditionFailed) -> bool:
    """Not of a repeated request whose time is forgotten."""
    return error.problem is None or "modRevision" in error.problem.fields


def _is_missing(error: ClientError) -> bool:
    """A user, a role or a token."""
    problem = error.problem
    return (
        problem is not None and problem.kind == "user-change-refused" and problem.detail in _MISSING
    )


def is_nobody_there(error: ClientError) -> bool:
    """As far as can be told: no endpoint has said anything, or shown a certificate."""
    return all(
        why.startswith("cannot be reached") and "certificate" not in why
        for why in error.reasons.values()
    )


def _text(error: ClientError) -> str:
    if isinstance(error, InvalidRequest):
        return _in_own_words(str(error))
    if isinstance(error, PreconditionFailed):
        if not _is_revision_known(error):
            return "not done: the key had changed"
        if not error.mod_revision:
            return "not done: there is no such key"
        return f"not done: the key exists, and was last changed at revision {error.mod_revision}"
    if isinstance(error, OutcomeUnknown):  # what to do is told as a hint
        advice = f": repeat it only with request_id={error.request_id!r}"
        return str(error).removesuffix(advice) or type(error).__name__
    return str(error) or type(error).__name__


def _in_own_words(text: str) -> str:
    """Name a request's field as the command line does; fields of a transaction keep their names."""
    for field, name in _FIELDS:
        if text.startswith(f"{field} "):
            return name + text.removeprefix(field)
    return text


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
