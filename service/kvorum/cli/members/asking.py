"""Asking a cluster about its members: each endpoint once, until one answers.

A change goes to the next endpoint only if the one before certainly did nothing: it could not be
reached, or its node said so. Any other failure ends the command, because nobody knows whether the
change was made.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import TypeVar

from msgspec import structs

from kvorum.cli.common.client_failures import CACERT_HINT, hint_of
from kvorum.cli.common.command_failed import CommandFailed, failed
from kvorum.cli.common.exit_codes import Exit
from kvorum.cli.common.session import Access
from kvorum.client import Client, calls
from kvorum.client.errors import ClientError, DeadlineExceeded, OutcomeUnknown
from kvorum.client.http import UNKNOWN_AUTHORITY
from kvorum.client.model import Members
from kvorum.client.request import Answer, Call
from kvorum.client.retry import lone_router

T = TypeVar("T")

_CONNECT_S = 5.0
_READ_S = 5.0
_CHANGE_S = 60.0
"""A node gives up before that: REQUEST_TIMEOUT_MS is 5 s, unless it was raised."""

_NOT_NOW = ("429 ", "503 ")
"""What a node answers that may do it later."""
_HINT = (
    "Is a node running there, and is that its REST_ADDRESS? Name others with --endpoint or "
    "KVORUM_ENDPOINT: URLs, separated by commas, are tried in turn."
)


class Cluster:
    """A cluster, by some of its nodes. Raises :class:`CommandFailed` for whatever goes wrong.

    Each question has connections of its own: behind a Service they may lead to another node.
    """

    def __init__(
        self, endpoints: Sequence[str], access: Access, timeout_s: float | None = None
    ) -> None:
        """``timeout_s``: for each endpoint to answer; None: as long as it takes by itself."""
        self._endpoints = endpoints
        self._timeout_s = timeout_s
        self._access = access

    def ask(self, call: Call[T]) -> tuple[bytes, T]:
        """The first endpoint's answer that is one: its body, and what that says."""
        with self._client(_CHANGE_S if call.is_write else _READ_S) as client:
            return client.run(_with_body(call))

    def members(self) -> tuple[bytes, Members]:
        """As the leader sees them, if an endpoint leads; otherwise as the first one does."""
        call = _with_body(calls.members())
        with self._client(_READ_S) as client:
            first = client.run(call)
            if first[1].is_leader:
                return first
            endpoints = client.router.endpoints
            answered = endpoints.index(client.router.current)
            for endpoint in endpoints[answered + 1 :]:  # those before it have failed
                with suppress(ClientError):
                    other = client.run(call, router=lone_router(endpoint))
                    if other[1].is_leader:
                        return other
        return first

    @contextmanager
    def _client(self, limit_s: float) -> Iterator[Client]:
        limit_s = self._timeout_s or limit_s
        try:
            with Client(
                self._endpoints,
                timeout_s=limit_s * len(self._endpoints),
                connect_timeout_s=min(limit_s, _CONNECT_S),
                attempt_timeout_s=limit_s,
                **self._access,
            ) as client:
                client.limits = structs.replace(client.limits, one_round=True)
                yield client
        except ClientError as error:
            raise _failure(error) from error


def _with_body(call: Call[T]) -> Call[tuple[bytes, T]]:
    def read(answer: Answer) -> tuple[bytes, T]:
        return answer.body, call.read(answer)

    def forgive(error: ClientError) -> tuple[bytes, T]:
        if call.forgive is None:
            raise error
        return b"", call.forgive(error)

    return replace(call, read=read, forgive=forgive)  # type: ignore[arg-type, return-value]  # it changes T


def _failure(error: ClientError) -> CommandFailed:
    if isinstance(error, OutcomeUnknown):
        return CommandFailed(Exit.UNKNOWN, f"{error.detail}: `kvorum member list` shows it.")
    if isinstance(error, DeadlineExceeded):
        lines = [_refusal(endpoint, reason) for endpoint, reason in error.reasons.items()]
        if UNKNOWN_AUTHORITY in error.reasons.values():
            lines.append(CACERT_HINT)
        elif not all(reason.startswith(_NOT_NOW) for reason in error.reasons.values()):
            lines.append(_HINT)
        return CommandFailed(Exit.UNAVAILABLE, "\n  ".join(lines))
    text = error.problem.detail if error.problem else error.detail
    return failed(text, hint=hint_of(error))


def _refusal(endpoint: str, reason: str) -> str:
    if reason.startswith(_NOT_NOW):
        return f"{endpoint} cannot do it now: {reason[4:]}"
    if reason.startswith("cannot be reached"):
        return f"{endpoint} {reason}"
    return f"{endpoint} did not answer properly: {reason}"
