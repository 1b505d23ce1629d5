"""The `du` command."""

import json

from msgspec import Struct, to_builtins
from msgspec.structs import replace

from kvorum.bulk.caller import end_of_prefix
from kvorum.cli.keys.commands import own_ranges
from kvorum.cli.keys.starred_prefixes import check_starred
from kvorum.cli.output import columns, point_text, printable, printable_key
from kvorum.cli.parsers.keys import DuArguments
from kvorum.cli.session import with_client
from kvorum.cli.stdio import Console
from kvorum.client.errors import PermissionDenied
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire.calls import read_call, reader
from kvorum.util.sizes import size_text

SCAN_S = 300.0
"""How long a node may take to scan, unless --timeout is given."""


class _Item(Struct, rename="camel"):
    name: str
    keys: int
    size_bytes: int
    history_bytes: int
    quota_bytes: int | None = None
    oldest_revision: int | None = None
    oldest_time_ms: int | None = None


class _Usage(Struct):
    total: _Item
    items: list[_Item]
    more: bool


@with_client
def run_du(client: ToolClient, arguments: DuArguments, console: Console) -> None:
    check_starred(
        client, arguments.prefix, stale=arguments.stale, reads_history=not arguments.stale
    )
    try:
        usage = _measure(client, arguments, prefix=arguments.prefix)
    except PermissionDenied as denied:
        ranges = own_ranges(client, denied, arguments, console, prefix=arguments.prefix)
        rows = [_measure_range(client, arguments, start or "", end) for _, start, end in ranges]
        usage = _combine(rows, arguments.prefix, arguments.limit)
    folder, names = f"{arguments.prefix}/", [row.name for row in usage.items]
    if names == [folder] and not usage.more and arguments.output != "json":
        usage = _measure(client, arguments, prefix=folder)  # As du(1) does, show its contents.
    elif folder in names and arguments.prefix:
        console.warn(f"kvorum: to see inside {printable(folder)}, pass it with the final slash")
    if arguments.output == "json":
        console.say(json.dumps(to_builtins(usage)))  # Unlike msgspec, it escapes C1 controls.
        return
    table = [
        ("SIZE", "QUOTA", "HISTORY", "SINCE", "KEYS", "NAME"),
        *(_cells(row, printable_key(row.name)) for row in usage.items),
    ]
    if usage.more:
        table.append(("", "", "", "", "", "(smaller ones are not shown; see --limit)"))
    console.say_lines(columns([*table, _cells(usage.total, "(total)")]))


def _measure(client: ToolClient, arguments: DuArguments, **selection: str | None) -> _Usage:
    given = ((name, value) for name, value in selection.items() if value is not None)
    query = (*given, ("limit", str(arguments.limit)))
    call = read_call("du", "/usage", reader(_Usage), query, stale=arguments.stale)
    scan_s = SCAN_S if arguments.connection.timeout_s is None else arguments.connection.timeout_s
    call = replace(call, first_byte_s=scan_s, prefers_leader=False)
    return client.executor.run(call)


def _measure_range(
    client: ToolClient, arguments: DuArguments, start: str, end: str | None
) -> _Item:
    """Return one row for a range that the caller may read, named like its permission."""
    if end == end_of_prefix(start):  # Only a prefix can have a quota.
        return _measure(client, arguments, prefix=start).total
    row = _measure(client, arguments, start=start, end=end).total
    row.name = start if end == start + "\0" else f"{start}..{end or ''}"
    return row


def _combine(rows: list[_Item], prefix: str, limit: int) -> _Usage:
    total = _Item(
        prefix,
        sum(row.keys for row in rows),
        sum(row.size_bytes for row in rows),
        sum(row.history_bytes for row in rows),
    )
    rows.sort(key=lambda row: row.size_bytes + row.history_bytes, reverse=True)
    return _Usage(total, rows[:limit], more=len(rows) > limit)


def _cells(row: _Item, name: str) -> tuple[str, ...]:
    quota = "-" if row.quota_bytes is None else size_text(row.quota_bytes)
    since = (
        "-" if row.oldest_revision is None else point_text(row.oldest_revision, row.oldest_time_ms)
    )
    return (
        size_text(row.size_bytes),
        quota,
        size_text(row.history_bytes),
        since,
        str(row.keys),
        name,
    )
