"""The `kvorum top` command, which shows the clients, prefixes and keys that cause the load."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from itertools import pairwise
from os import terminal_size

from msgspec import to_builtins

from kvorum.cli.cluster.live import BOLD, PLAIN, Line, show_live
from kvorum.cli.output import Result, columns, printable, printable_key, shortened, width_of
from kvorum.cli.parsers.cluster import TopArguments
from kvorum.cli.session import with_client
from kvorum.cli.stdio import Console
from kvorum.client.errors import ClientError
from kvorum.client.request import Call
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire.calls import reader
from kvorum.schemas.load_report import ROWS_MAX, ClusterLoad, LoadItem, LoadRates
from kvorum.util.sizes import size_text
from kvorum.util.text import takes_escapes

_ORDERS: Mapping[str, Callable[[LoadRates], float]] = {
    "share": lambda row: row.share,
    "requests": lambda row: row.requests_per_second,
    "writes": lambda row: row.writes_per_second,
    "bytes": lambda row: row.received_bytes_per_second + row.sent_bytes_per_second,
    "time": lambda row: row.seconds_per_second,
    "errors": lambda row: row.errors_per_second,
    "watches": lambda row: row.watches,
    "leases": lambda row: row.leases,
}
_FIGURES = ("SHARE", "REQ/S", "WRITE/S", "IN/S", "OUT/S", "TIME/S", "ERR/S", "WATCHES", "LEASES")
_LESS = ("WRITE/S", "TIME/S", "ERR/S", "LEASES", "IN/S", "WATCHES")
"""The columns to drop on a narrow terminal, in order. Those without any load go first."""
_NAME_WIDTH_MIN = 18
_LINES_PER_TABLE = 2
_OTHER_LINES = 5


def _fetch(client: ToolClient, arguments: TopArguments) -> ClusterLoad:
    read = reader(ClusterLoad)
    query = (("limit", str(ROWS_MAX)),)
    call = Call("load", "GET", "/cluster/load", read, query, prefers_leader=False)
    load = client.executor.run(call)
    lists = (
        sorted(rows, key=_ORDERS[arguments.sort], reverse=True)[: arguments.limit]
        for rows in (load.clients, load.prefixes, load.keys)
    )
    return ClusterLoad(load.members, load.total, *lists)


def _rate(value: float) -> str:
    return "-" if not value else f"{value:.1f}" if value < 9.95 else f"{value:.0f}"


def _size(value: float) -> str:
    return size_text(value) if value >= 1 else "-"


def _figures(row: LoadRates, total: LoadRates) -> tuple[str, ...]:
    seconds = row.seconds_per_second
    part, whole = (to_builtins(measured).get(row.share_of) for measured in (row, total))
    share = min(1, part / whole) if whole else 0
    return (
        f"{'~' if row.is_estimate else ''}{share:.0%}",
        _rate(row.requests_per_second),
        _rate(row.writes_per_second),
        _size(row.received_bytes_per_second),
        _size(row.sent_bytes_per_second),
        "-" if not seconds else f"{seconds:.1f} s" if seconds >= 1 else f"{seconds * 1000:.0f} ms",
        _rate(row.errors_per_second),
        str(row.watches or "-"),
        str(row.leases or "-"),
    )


def _client(row: LoadItem) -> str:
    address = row.address or "(local)"
    return printable(f"{row.user}@{address}" if row.user else address)


def _name(name: str | None) -> str:
    return "(hidden)" if name is None else printable_key(name) or "(none)"


def _tables(load: ClusterLoad, by: str | None) -> list[list[tuple[str, ...]]]:
    """Return the rows of each table, starting with its headings."""
    figures = partial(_figures, total=load.total)
    tables = {
        "client": [
            ("CLIENT", "TOP PREFIX", *_FIGURES),
            *((_client(row), _name(row.prefix), *figures(row)) for row in load.clients),
        ],
        "prefix": [
            ("PREFIX", "TOP CLIENT", *_FIGURES),
            *((_name(row.prefix), _client(row), *figures(row)) for row in load.prefixes),
        ],
        "key": [
            ("KEY", "TOP CLIENT", *_FIGURES),
            *((_name(row.key), _client(row), *figures(row)) for row in load.keys),
        ],
    }
    return [tables[by]] if by else [table for table in tables.values() if len(table) > 1]


def _aligned(rows: Sequence[tuple[str, ...]], width: int | None) -> list[str]:
    """Align rows whose first has the headings, dropping columns and cutting names to fit."""
    named = {name: column for name, *column in zip(*rows, strict=True)}
    figures = {name: [name, *named[name]] for name in _FIGURES}
    wide = {name: max(map(len, column)) for name, column in figures.items()}
    names = [[row[at] for row in rows] for at in (0, 1)]
    if width is not None:
        needed = [max(map(width_of, column)) for column in names]
        least = sum(min(width, _NAME_WIDTH_MIN) for width in needed) + 2
        for name in sorted(_LESS, key=lambda name: bool(set(named[name]) - {"-", name})):
            if least + sum(wide.values()) + 2 * len(wide) > width:
                del wide[name]
        left = width - sum(wide.values()) - 2 * len(wide) - 2
        each = max(left // 2, left - min(needed), 2)
        names = [[shortened(cell, each) for cell in column] for column in names]
    right = ([cell.rjust(size) for cell in figures[name]] for name, size in wide.items())
    return columns(zip(*names, *right, strict=True))


def render(load: ClusterLoad, by: str | None, size: tuple[int, int] | None = None) -> list[str]:
    """Format the load as lines, which fit a terminal if its width and height are given."""
    total, tables = load.total, _tables(load, by)
    if size is not None and tables:
        rows_max = max(1, (size[1] - _OTHER_LINES) // len(tables) - _LINES_PER_TABLE)
        tables = [table[: 1 + rows_max] for table in tables]
    window_s = max(member.window_seconds for member in load.members)
    headline = (
        f"last {window_s:.0f} s: {total.requests_per_second:.0f} requests/s, "
        f"{size_text(total.received_bytes_per_second)}/s in, "
        f"{size_text(total.sent_bytes_per_second)}/s out; "
        f"watches: {total.watches}, leases: {total.leases}"
    )
    lines = [headline]
    if tables:
        rows = [row for table in tables for row in table]
        aligned = iter(_aligned(rows, None if size is None else size[0]))
        for table in tables:
            lines += ["", *(next(aligned) for _ in table)]
    notes = ["~ estimated from a sample"] if total.is_estimate else []
    if missing := [printable(member.name) for member in load.members if not member.reports]:
        notes.append(f"not included: {', '.join(missing)} (down or stalled)")
    return [*lines, "", *notes] if notes else lines


@with_client
def run_top(client: ToolClient, arguments: TopArguments, console: Console) -> Result | None:
    load = _fetch(client, arguments)
    if takes_escapes(console.stdout) and not arguments.once and arguments.output in (None, "table"):
        _show_live(client, load, arguments, console)
        return None
    return Result(load, "\n".join(render(load, arguments.by)))


def _show_live(
    client: ToolClient, load: ClusterLoad, arguments: TopArguments, console: Console
) -> None:
    """Refresh the tables until the user quits. An overloaded cluster may miss some refreshes."""
    problem = ""

    def screen(size: terminal_size) -> Iterator[Line]:
        lines = render(load, arguments.by, size)
        if problem:
            lines[0] = f"not up to date: {problem}"
        for above, line in pairwise(("", *lines)):  # The first line of each paragraph is bold.
            yield PLAIN if above else BOLD, shortened(line, size.columns)

    def refresh() -> None:
        nonlocal load, problem
        try:
            load, problem = _fetch(client, arguments), ""
        except ClientError as error:
            problem = printable(error.detail)

    show_live(console, screen, refresh, arguments.interval)
