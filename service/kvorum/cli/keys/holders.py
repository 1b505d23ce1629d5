"""The `kvorum locks` commands, which list and release what other clients hold."""

from msgspec import to_builtins

from kvorum.cli.errors import CommandFailed
from kvorum.cli.keys.starred_prefixes import reject_starred
from kvorum.cli.output import Result, columns, json_line, printable
from kvorum.cli.parsers.leases import ListLocksArguments, ReleaseLockArguments
from kvorum.cli.session import with_client
from kvorum.cli.stdio import Console, Exit
from kvorum.client.model import Acquisition, HeldQueue
from kvorum.client.tool_client import ToolClient

_HEADINGS = ("NAME", "KIND", "TOKEN", "LEASE", "WAITING", "HOLDER")


@with_client
def run_list(client: ToolClient, arguments: ListLocksArguments, console: Console) -> None:
    queues = list(client.holders.list(arguments.prefix))
    if not queues:
        reject_starred(arguments.prefix)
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
def run_release(client: ToolClient, arguments: ReleaseLockArguments, _console: Console) -> Result:
    name, token = arguments.name, arguments.fencing_token
    queue, holder = _find(client, name, token)
    revision = client.holders.release(queue, holder, message=arguments.message)
    fields = {"kind": queue.kind, "name": name, "lease": holder.lease, "token": token}
    text = f"released the {queue.kind} {printable(name)}, held by lease {holder.lease}"
    return Result(fields | {"revision": revision}, text, raw=revision)


def _find(client: ToolClient, name: str, token: int) -> tuple[HeldQueue, Acquisition]:
    """Return the acquisition with this token, which is unique across the kinds of a name."""
    for queue in client.holders.list(name):
        for holder in queue.holders:
            if (queue.name, holder.token) == (name, token):
                return queue, holder
    text = f"{printable(name)} has no holder with token {token}, so nothing was released"
    hint = "Only the locks that you may read were searched. `kvorum locks list` shows them."
    raise CommandFailed(Exit.NOT_FOUND, text, hint=hint)


def _row(queue: HeldQueue, holder: Acquisition) -> tuple[str, ...]:
    value = "-" if holder.preview == "null" else printable(holder.preview)
    name = printable(queue.name)
    return name, queue.kind, str(holder.token), holder.lease, str(queue.waiting), value
