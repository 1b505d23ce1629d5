"""The report of a write whose --request-id was used before.

The cluster then changes nothing, and returns the stored result of the earlier request. It does not
compare the two requests, so the earlier one may have had another key or operation. The text of a
replay therefore names no key, and its JSON has ``replayed``.
"""

from typing import Generic, NamedTuple, Protocol, TypeVar

from msgspec.structs import replace

from kvorum.cli.declarations import CommandArguments
from kvorum.cli.errors import CommandFailed, as_failure, classify
from kvorum.cli.stdio import Console
from kvorum.client.errors import ClientError
from kvorum.client.request import Call, Response
from kvorum.client.tool_client import ToolClient
from kvorum.util.reporting import ToolError

T = TypeVar("T")


class Replayable(Protocol):
    """The result or the error of a write."""

    @property
    def replayed(self) -> bool: ...


class Reply(NamedTuple, Generic[T]):
    """The result of a write whose own type does not say whether it is a replay."""

    value: T
    replayed: bool


def send(client: ToolClient, call: Call[T]) -> Reply[T]:
    """Send a write that has no ``on_error``, and return its result as a :class:`Reply`."""

    def read(response: Response) -> Reply[T]:
        return Reply(call.read(response), response.is_replay)

    return client.executor.run(replace(call, read=read))  # type: ignore[return-value]  # it changes T


def is_replay(result: Replayable, arguments: CommandArguments) -> bool:
    """Return whether --request-id matched an earlier request.

    A generated ID can match only this command's own first attempt, which does not count.
    """
    return bool(arguments.request_id) and result.replayed


def replay_text(outcome: str) -> str:
    """Return the line that replaces a command's usual text. ``outcome`` must name no key."""
    return f"result of an earlier request: {outcome}"


def warn_of_replay(result: Replayable, arguments: CommandArguments, console: Console) -> None:
    """Warn if --request-id matched an earlier request, so that nothing was applied this time.

    The warning is omitted for a JSON error, which must be the only output on stderr. The commands
    that get a :class:`Reply` had no warning up to 0.13, so they keep it out of their JSON.
    """
    if isinstance(result, Reply) and console.shares_json(arguments.output):
        return
    is_json_alone = isinstance(result, ClientError) and arguments.output == "json"
    if is_replay(result, arguments) and not is_json_alone:
        console.warn(
            f"kvorum: request ID {arguments.request_id} was already used: this is the result of "
            "the earlier request, and nothing was changed now"
        )


def replayed_failure(error: ClientError | ToolError, rejection: ClientError) -> CommandFailed:
    """Return the error of a command whose ``rejection`` is that of an earlier request."""
    failure = as_failure(error)
    fields = failure.fields | {"replayed": True}
    if "key" not in fields:
        return CommandFailed(failure.code, str(failure), hint=failure.hint, **fields)
    kind, _ = classify(rejection)
    return CommandFailed(failure.code, replay_text(kind.replace("-", " ")), hint="", **fields)
