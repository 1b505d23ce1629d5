"""Commands that use a client, and the report of their errors."""

from argparse import Namespace
from collections.abc import Callable
from functools import wraps
from typing import Protocol

from msgspec.structs import replace

from kvorum.cli.console import Console
from kvorum.cli.credentials import Credentials, credentials_of
from kvorum.cli.errors import CommandFailed, report, wrong_usage
from kvorum.client import Client
from kvorum.client.errors import ClientError

TIMEOUT_S = 10.0
"""Of a call, with all its attempts, unless --timeout says otherwise."""
UNREACHED_S = 3.0
"""Of a call, while nobody was found at any endpoint, unless --timeout says otherwise."""


class _Answer(Protocol):
    """A result or an error of a write."""

    @property
    def replayed(self) -> bool: ...


Run = Callable[[Namespace, Console], int]


def asks(work: Callable[[Client, Namespace, Console], int]) -> Run:
    """Makes ``work`` a command: it gets a client, and may raise what :func:`report` tells."""

    @wraps(work)
    def run(arguments: Namespace, console: Console) -> int:
        timeout_s, access = timeout_of(arguments), access_of(arguments)
        with Client(arguments.endpoint, timeout_s=timeout_s, **access) as client:
            if arguments.timeout is None:
                client.limits = replace(client.limits, unreached_s=UNREACHED_S)
            return work(client, arguments, console)

    return reports_errors(run)


def reports_errors(work: Run) -> Run:
    """Makes ``work`` a command that may raise what :func:`report` tells."""

    @wraps(work)
    def run(arguments: Namespace, console: Console) -> int:
        as_json = arguments.output == "json"
        try:
            return work(arguments, console)
        except (ClientError, CommandFailed) as error:
            refusal = error if isinstance(error, ClientError) else error.__cause__
            if isinstance(refusal, ClientError):
                warn_of_replay(refusal, arguments, console)
            has_id = hasattr(arguments, "request_id")
            return report(error, console, as_json=as_json, takes_request_id=has_id)
        except UnicodeEncodeError:  # an argument that is not UTF-8, on its way into a request
            unreadable = wrong_usage("keys, names and ids have to be UTF-8")
            return report(unreadable, console, as_json=as_json)

    return run


def warn_of_replay(answer: _Answer, arguments: Namespace, console: Console) -> None:
    """If the user chose a request id that was used before: nothing happened now.

    An error as JSON stays alone on stderr.
    """
    request_id = getattr(arguments, "request_id", "")
    is_json_alone = isinstance(answer, ClientError) and arguments.output == "json"
    if request_id and answer.replayed and not is_json_alone:
        console.warn(
            f"kvorum: the request id {request_id} was used before: this is the outcome of that "
            "request, and nothing was changed now"
        )


class Access(Credentials, total=False):
    """What a client is given besides endpoints to be let in."""

    ca_file: str | None
    cert_file: str | None
    key_file: str | None


def access_of(arguments: Namespace) -> Access:
    return Access(
        ca_file=arguments.cacert,
        cert_file=arguments.cert_file,
        key_file=arguments.key_file,
        **credentials_of(arguments),
    )


def timeout_of(arguments: Namespace) -> float:
    """Seconds."""
    return TIMEOUT_S if arguments.timeout is None else float(arguments.timeout)
