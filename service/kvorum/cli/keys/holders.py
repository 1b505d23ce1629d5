"""The `kvorum locks` commands, which list and release what other clients hold."""

from collections.abc import Iterator

from msgspec import Struct, to_builtins

from kvorum.cli.errors import CommandFailed
from kvorum.cli.output import Result, columns, json_line, printable
from kvorum.cli.parsers.leases import ListLocksArguments, ReleaseLockArguments
from kvorum.cli.session import send, with_client
from kvorum.cli.stdio import Console, Exit
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire.calls import read_call, reader, write_call
from kvorum.schemas.holders import Acquisition, HeldQueue

_HEADINGS = ("NAME", "KIND", "TOKEN", "LEASE", "WAITING", "HOLDER")


class _Page(Struct):
    items: list[HeldQueue]
    cursor: str | None


class _Released(Struct):
    revision: int


@with_client
def run_list(client: ToolClient, arguments: ListLocksArguments, console: Console) -> None:
    queues = _queues(client, arguments.prefix)
    match arguments.output:
        case "json":
            for queue in queues:
                console.say(json_line(to_builtins(queue)))
        case "raw":
            for queue in queues:
                console.say(queue.name)
        case _:
            rows = [_row(queue, holder) for queue in queues for holder in queue.holders]
            console.say_lines(columns([_HEADINGS, *rows]))


@with_client
def run_release(client: ToolClient, arguments: ReleaseLockArguments, console: Console) -> Result:
    name, token = arguments.name, arguments.fencing_token
    queue, holder = _find(client, name, token)
    query = (("kind", queue.kind), ("name", name), ("lease", holder.lease), ("token", str(token)))
    call = write_call("release_holder", "DELETE", "/holders", reader(_Released), query=query)
    released, _ = send(client, call, arguments, console)
    fields = dict(query) | {"token": token, "revision": released.revision}
    text = f"released the {queue.kind} {printable(name)}, held by lease {holder.lease}"
    return Result(fields, text, raw=released.revision)


def _find(client: ToolClient, name: str, token: int) -> tuple[HeldQueue, Acquisition]:
    """Return the acquisition with this token, which is unique across the kinds of a name."""
    for queue in _queues(client, name):
        for holder in queue.holders:
            if (queue.name, holder.token) == (name, token):
                return queue, holder
    text = f"{printable(name)} has no holder with token {token}, so nothing was released"
    raise CommandFailed(Exit.NOT_FOUND, text, hint="Run `kvorum locks list` to see the holders.")


def _queues(client: ToolClient, prefix: str) -> Iterator[HeldQueue]:
    cursor: str | None = ""
    while cursor is not None:
        given = {"prefix": prefix, "cursor": cursor, "limit": "1000"}
        query = tuple((name, value) for name, value in given.items() if value)
        page = client.executor.run(read_call("list_holders", "/holders", reader(_Page), query))
        yield from page.items
        cursor = page.cursor


def _row(queue: HeldQueue, holder: Acquisition) -> tuple[str, ...]:
    value = "-" if holder.preview == "null" else printable(holder.preview)
    name = printable(queue.name)
    return name, queue.kind, str(holder.token), holder.lease, str(queue.waiting), value
