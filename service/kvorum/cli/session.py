"""Decorators that give a command a client, and the reports of its errors and replayed writes."""

import math
from collections.abc import Callable
from functools import wraps

from msgspec.structs import replace

from kvorum.cli.credentials import Connection, credentials_of, login_warning, token_file_of
from kvorum.cli.errors import report
from kvorum.cli.output import Result
from kvorum.cli.parsers.common import ClientArguments, CommandArguments
from kvorum.cli.stdio import Console, Exit
from kvorum.client.environment import ClientOptions
from kvorum.client.errors import ClientError, NotSignedIn, PermissionDenied
from kvorum.client.request import Call, Response
from kvorum.client.sync.changesets import run_write
from kvorum.client.tool_client import ToolClient
from kvorum.errors import ConfigurationError, KvorumError
from kvorum.util.reporting import InvalidOption, ToolError

TIMEOUT_S = 10.0
"""The default timeout of a request, including retries."""
UNREACHED_S = 3.0
"""The default time after which a request fails if no endpoint has been reachable."""
_PROGRESS_S = 10

type Run[Declared: CommandArguments] = Callable[[Declared, Console], int]
type Outcome = Result | int | None
"""What a handler returns: a result to print, or else its exit code. None means success."""


def connect(connection: Connection, options: ClientOptions) -> ToolClient:
    """Create a client that, without --timeout, gives up early if no endpoint is reachable."""
    unreached_s = UNREACHED_S if connection.timeout_s is None else math.inf
    return ToolClient(unreached_s=unreached_s, **options)


def note_replay(arguments: CommandArguments, console: Console, *, is_replay: bool) -> bool:
    """Warn and return True if --request-id has matched an earlier run of the command.

    A generated ID can match only this run's own first attempt, which does not count.
    """
    if not (is_replay and arguments.request_id):
        return False
    console.warn(
        f"kvorum: request ID {arguments.request_id} was already used: this is the result of "
        "the earlier request, and nothing was changed now"
    )
    return True


def send[T](
    client: ToolClient, call: Call[T], arguments: CommandArguments, console: Console
) -> tuple[T, bool]:
    """Send a write, and return its result with that of :func:`note_replay`."""
    responses: list[Response] = []

    def read(response: Response) -> T:
        responses.append(response)
        return call.read(response)

    result = run_write(client.executor, replace(call, read=read), arguments.message, None, None)
    return result, note_replay(arguments, console, is_replay=responses[-1].is_replay)


def with_client[Connected: ClientArguments](
    work: Callable[[ToolClient, Connected, Console], Outcome],
) -> Run[Connected]:
    """Decorate a command so that it receives a connected client and its errors are reported."""

    @wraps(work)
    def run(arguments: Connected, console: Console) -> Outcome:
        with connect(arguments.connection, options_of(arguments.connection)) as client:
            return work(client, arguments, console)

    return reports_errors(run)


def with_writer[Connected: ClientArguments](
    work: Callable[[ToolClient, Connected, Console], Outcome],
) -> Run[Connected]:
    """Decorate a command like ``with_client``, and prepare that client for writes of keys."""

    @wraps(work)
    def run(client: ToolClient, arguments: Connected, console: Console) -> Outcome:
        ask_applications(client, arguments, console)
        return work(client, arguments, console)

    return with_client(run)


def ask_applications(client: ToolClient, arguments: CommandArguments, console: Console) -> None:
    """Let a client's writes wait for slow checks, or skip all checks with --keep-rejected."""
    checks = client.checks
    next_progress_s = 0.0

    def show_progress(waited_s: float) -> None:
        nonlocal next_progress_s
        if (now_s := client.executor.clock()) >= next_progress_s:
            next_progress_s = now_s + _PROGRESS_S
            console.warn(
                "waiting for the node, or for an application's check of this change "
                f"({waited_s:.0f} of {checks.wait_s:.0f} s)"
            )

    checks.mode = "skip" if arguments.keep_rejected else "wait"
    if arguments.output != "json":  # Otherwise an error would not be alone on stderr.
        checks.on_wait = show_progress


def reports_errors[Declared: CommandArguments](
    work: Callable[[Declared, Console], Outcome],
) -> Run[Declared]:
    """Decorate a command so that its result and the errors of kvorum are printed."""

    @wraps(work)
    def run(arguments: Declared, console: Console) -> int:
        as_json = arguments.output == "json"
        try:
            outcome = work(arguments, console)
        except (ClientError, ToolError) as error:
            cause = error if isinstance(error, ClientError) else error.__cause__
            is_replay = isinstance(cause, ClientError) and cause.replayed
            note_replay(arguments, console, is_replay=is_replay and not as_json)
            warning = login_warning(arguments.connection) if _is_access_denied(error) else ""
            if warning and not as_json:
                console.warn(f"warning: {warning}")
            return report(
                error,
                console,
                as_json=as_json,
                takes_request_id=arguments.request_id is not None,
                token_file=token_file_of(arguments.connection),
                warning=warning,
                is_replay=is_replay and bool(arguments.request_id),
            )
        except KvorumError as error:  # of settings, data directories and backups
            kind = InvalidOption if isinstance(error, ConfigurationError) else ToolError
            return report(kind(str(error)), console, as_json=as_json)
        except UnicodeEncodeError:  # raised when a non-UTF-8 argument is put into a request
            unreadable = InvalidOption("keys, names and IDs must be valid UTF-8")
            return report(unreadable, console, as_json=as_json)
        if not isinstance(outcome, Result):
            return outcome or Exit.DONE
        outcome.print(arguments.output, console.outliving_reader())
        return outcome.code

    return run


def _is_access_denied(error: BaseException | None) -> bool:
    """Return whether an error, or one of its causes, is the cluster's refusal of the caller."""
    while error is not None and not isinstance(error, NotSignedIn | PermissionDenied):
        error = error.__cause__
    return error is not None


def connection_of(connection: Connection) -> ClientOptions:
    """Return the arguments of a command's client, without credentials."""
    return ClientOptions(
        endpoints=connection.endpoints,
        timeout_s=timeout_of(connection),
        ca_file=connection.ca_file,
        cert_file=connection.cert_file,
        key_file=connection.key_file,
        cluster_uid=connection.cluster_uid,
    )


def options_of(connection: Connection) -> ClientOptions:
    """Return all arguments of a command's client. This may prompt for a password."""
    return connection_of(connection) | credentials_of(connection)


def timeout_of(connection: Connection) -> float:
    """Return the value of --timeout in seconds, or the default."""
    return TIMEOUT_S if connection.timeout_s is None else connection.timeout_s
