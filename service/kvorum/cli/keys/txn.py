"""The `kvorum txn` command."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

import msgspec

from kvorum.bulk.formats.entries import Unreadable
from kvorum.cli.errors import CommandFailed
from kvorum.cli.keys.encodings import StoredEncodings
from kvorum.cli.keys.starred_prefixes import check_starred
from kvorum.cli.keys.txn_syntax import (
    TXN_BYTES_MAX,
    Encode,
    Fields,
    TxnSyntaxError,
    delete_problem,
    parse_txn,
)
from kvorum.cli.keys.values import read_file, read_stdin, text_of
from kvorum.cli.mirrors.writes import await_rollout
from kvorum.cli.output import as_fields, json_block, printable, printable_key, value_text
from kvorum.cli.parsers.common import CommandArguments
from kvorum.cli.parsers.keys import TxnArguments
from kvorum.cli.session import note_replay, with_writer
from kvorum.cli.stdio import Console, Exit
from kvorum.client.errors import ClientError
from kvorum.client.model import OpResult, TxnResult
from kvorum.client.tool_client import ToolClient
from kvorum.client.txn import Comparison, Delete, Get, Operation, Put, Write, delete_range
from kvorum.util.reporting import InvalidOption
from kvorum.util.saved_text import STANDARD_INPUT
lazy from kvorum.bulk.formats.json_files import check_document

LISTED_KEYS_MAX = 10_000
"""A node rejects a branch if the limits of its gets add up to more."""


class _Wire(msgspec.Struct, forbid_unknown_fields=True):
    """The outline of a `POST /txn` body. The node validates the contents."""

    compare: list[dict[str, msgspec.Raw]] = []
    then: list[dict[str, dict[str, msgspec.Raw]]] = []
    otherwise: list[dict[str, dict[str, msgspec.Raw]]] = msgspec.field(name="else", default=[])


@with_writer
def run_txn(client: ToolClient, arguments: TxnArguments, console: Console) -> int:
    fields = _parse(_text(arguments, console), StoredEncodings(client, arguments.connection).kept)
    then, otherwise = (_operations(fields[branch]) for branch in ("then", "else"))
    when = [Comparison(compare) for compare in fields["compare"]]
    for operation in (*then, *otherwise):
        if isinstance(operation, Get) and isinstance(read := operation.fields.get("prefix"), str):
            check_starred(client, read)
    changeset = client.changeset(arguments.message)  # It has no number if no key changes.
    done = client.txn(
        when=when,
        then=_with_shared_limits(then),
        otherwise=_with_shared_limits(otherwise),
        request_id=arguments.request_id,
        changeset=changeset,
    )
    branch = then if done.succeeded else otherwise
    missing = _show(done, branch, arguments, console.outliving_reader())
    writes = [operation.fields for operation in branch if isinstance(operation, Write)]
    keys = [_decoded(write["key"]) for write in writes if "key" in write]
    ranges = {_decoded(write.get("prefix", "")) for write in writes if "key" not in write}
    prefix = "" if len(ranges) > 1 else next(iter(ranges), None)
    await_rollout(client, arguments, console, keys=keys, prefix=prefix, revision=changeset.number)
    if missing:
        ran = "then" if done.succeeded else "else"
        hint = f"Its `{ran}` branch has run, so do not repeat it. List the keys with `kvorum ls`."
        raise CommandFailed(Exit.INCOMPLETE, missing, hint=hint, succeeded=done.succeeded)
    return Exit.DONE if done.succeeded else Exit.CONFLICT


def _decoded(name: object) -> str:
    """Return an operation's key or prefix, which the JSON syntax leaves encoded."""
    return msgspec.json.decode(name, type=str) if isinstance(name, msgspec.Raw) else str(name)


def _text(arguments: TxnArguments, console: Console) -> str:
    if arguments.file is None or str(arguments.file) == STANDARD_INPUT:
        return text_of(read_stdin(console, TXN_BYTES_MAX), " of the transaction")
    return text_of(read_file(arguments.file, TXN_BYTES_MAX), " of the transaction")


def _parse(text: str, encode: Encode) -> Mapping[str, Any]:
    """Parse a transaction in JSON or line-based syntax into ``compare``, ``then`` and ``else``."""
    try:
        if not text.lstrip().startswith("{"):
            return parse_txn(text, encode)
        check_document(text)
        wire = msgspec.json.decode(text.encode(), type=_Wire)
    except (TxnSyntaxError, Unreadable, msgspec.DecodeError, RecursionError) as error:
        raise InvalidOption(f"invalid transaction: {error}") from error
    return {"compare": wire.compare, "then": wire.then, "else": wire.otherwise}


def _operations(given: Sequence[Mapping[str, Mapping[str, object]]]) -> list[Operation]:
    for fields in given:
        if len(fields) != 1 or not fields.keys() <= _BUILDERS.keys():
            named = " and ".join(fields) or "nothing"
            raise InvalidOption(
                f"invalid operation: expected one of put, delete or get, not {named}"
            )
    return [_BUILDERS[kind](inner) for fields in given for kind, inner in fields.items()]


def _plain(fields: Mapping[str, object]) -> Fields:
    """Decode the fields that the JSON syntax leaves encoded."""
    return msgspec.json.decode(msgspec.json.encode(fields), type=dict[str, Any])


def _with_shared_limits(branch: Sequence[Operation]) -> list[Operation]:
    """Give each listing without a limit an equal share of what the other gets leave to list."""
    gets = [operation.fields for operation in branch if isinstance(operation, Get)]
    limits = [1 if "key" in get else get.get("limit") for get in gets]
    taken = sum(limit for limit in limits if isinstance(limit, int))  # The node rejects others.
    share = max(1, (LISTED_KEYS_MAX - taken) // max(1, limits.count(None)))
    return [
        Get({**operation.fields, "limit": share}) if _is_unlimited(operation) else operation
        for operation in branch
    ]


def _is_unlimited(operation: Operation) -> bool:
    return isinstance(operation, Get) and operation.fields.keys().isdisjoint(("key", "limit"))


def _checked_delete(fields: Mapping[str, object]) -> Delete:
    """Build a delete, which is checked here because not every release of a node checks it."""
    plain = _plain(fields)
    for name in ("prefix", "start", "end"):
        if plain.get(name) == "":
            raise InvalidOption(
                f"invalid transaction: the {name} of a delete is empty. To delete every key, "
                'write `delete --all`, or "all": true in JSON'
            )
    if isinstance(prefix := plain.get("prefix"), str) and (problem := delete_problem(prefix)):
        raise InvalidOption(f"invalid transaction: {problem}")
    if plain.get("all") is True and plain.keys() <= {"all", "limit"}:
        del plain["all"]
        return Delete({**plain, **delete_range(everything=True).fields})
    return Delete(fields)


_BUILDERS: Mapping[str, Callable[[Mapping[str, object]], Operation]] = {
    "put": Put,
    "delete": _checked_delete,
    "get": lambda fields: Get(_plain(fields)),
}


def _show(
    done: TxnResult, operations: Sequence[Operation], arguments: CommandArguments, console: Console
) -> str:
    """Print the outcome. Return why the keys that it has read are not printed, or ""."""
    results: Sequence[OpResult] = ()
    missing = ""
    try:
        results = tuple(done.results)
    except ClientError as unavailable:
        if any(isinstance(operation, Get) for operation in operations):
            missing = str(unavailable)
        else:
            console.warn(f"kvorum: {unavailable}")
    pairs = list(zip(operations, results, strict=False))
    if any(_is_cut(operation, result) for operation, result in pairs):
        missing = (
            "the transaction was applied, but a get has not listed all of its keys: a branch "
            f"lists at most {LISTED_KEYS_MAX:,} keys and about 8 MiB, and the gets without a limit "
            "get equal shares of those keys"
        )
    replayed = note_replay(arguments, console, is_replay=done.replayed)
    if arguments.output == "json":
        head = {"succeeded": done.succeeded, "revision": done.revision, "replayed": replayed}
        shown = [_result_fields(operation, result) for operation, result in pairs]
        console.say(json_block({**head, "requestId": done.request_id, "results": shown}))
        return missing
    branch = "the conditions hold" if done.succeeded else "the conditions do not hold"
    summary = f"{branch}; revision {done.revision}"
    if arguments.output != "raw":
        console.say(summary)
    for operation, result in pairs:
        if isinstance(operation, Delete):
            console.say(f"deleted {result.deleted}")
        elif isinstance(operation, Get):
            for item in result.items:
                console.say(f"{printable_key(item.key)} = {printable(value_text(item))}")
    return missing


def _is_cut(operation: Operation, result: OpResult) -> bool:
    """Return whether a listing has ended early, for another reason than the user's own limit."""
    if not (isinstance(operation, Get) and result.more):
        return False
    return len(result.items) != operation.fields.get("limit")


def _result_fields(operation: Operation, result: OpResult) -> dict[str, object]:
    if isinstance(operation, Put):
        return {"put": {}}
    if isinstance(operation, Delete):
        return {"delete": {"deleted": result.deleted}}
    return {"get": {"items": [as_fields(item) for item in result.items], "more": result.more}}
