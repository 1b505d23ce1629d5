"""The `history` command, and what `rollback` says about a selection and its history too."""

import time
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice

from kvorum.bulk.change_set import KINDS
from kvorum.bulk.past_states import (
    ChangeHistory,
    DatedChange,
    RevisionSummary,
    merge_bursts,
    summarize,
)
from kvorum.bulk.selection import Scope, Selection
from kvorum.cli.changes.change_set import (
    ValuesArguments,
    change_fields,
    describe,
    describe_unchanged,
    shows_values,
)
from kvorum.cli.declarations import ClientArguments, CommandArguments
from kvorum.cli.keys.commands import prefix_hint
from kvorum.cli.output import columns, json_block, printable
from kvorum.cli.parsers.retention import DEFAULT_AGE, DEFAULT_BYTES
from kvorum.cli.progress import progress
from kvorum.cli.session import with_client
from kvorum.cli.shell_commands import positional
from kvorum.cli.stdio import Console
from kvorum.cli.wildcards import prefix_warning
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire.history_calls import utc
from kvorum.util.local_time import local_time
from kvorum.util.reporting import InvalidOption, Progress
from kvorum.util.shell import option_text

SHOWN_BY_DEFAULT = 50
_FEW_CHANGES = 10
"""A revision is never summarized if it has at most this many changes, or a fifth of the limit."""
_AUTHORS = {"admin": "(admin socket)", "anonymous": "(anonymous)", "expiry": "(expired)"}

Row = DatedChange | RevisionSummary


def scope_warnings(scope: Selection, keys: Iterable[str]) -> list[str]:
    """Warn if a prefix ends within a name, and selects one of ``keys`` by a longer name."""
    if not (isinstance(scope, Scope) and scope.is_prefix and scope.name[-1:].isalnum()):
        return []
    rests = (key.removeprefix(scope.name) for key in keys)
    rest = next((rest for rest in rests if rest[:1] not in ("", "/")), None)
    if rest is None:
        return []
    name, slash, _ = rest.partition("/")
    other = printable(scope.name + name + slash)
    folder = option_text("--prefix", f"{scope.name}/")
    return [f"--prefix {scope} also selects {other}. For only the folder, use {folder}"]


def retention_advice(
    client: ToolClient, history: ChangeHistory, arguments: CommandArguments
) -> list[str]:
    """Say how to get a longer history of a selection whose history has been compacted."""
    page = history.page
    if page is None or not page.oldest_revision:
        return []
    if page.retention is not None:  # It is retained already, or the node's release cannot do that.
        return []
    if page.retained_prefixes:
        names = printable(", ".join(page.retained_prefixes))
        return [f"These prefixes keep a history of their own; select each separately: {names}"]
    prefix = _prefix_to_retain(client, history.scope)
    if not prefix:
        return []
    limits = ["--age", DEFAULT_AGE, "--bytes", DEFAULT_BYTES]
    command = arguments.invocation.command("retention set", *positional(prefix, limits))
    return [f"To keep later changes regardless of compaction, run as root: {command}"]


def _prefix_to_retain(client: ToolClient, scope: Selection) -> str:
    """Return a prefix that contains a selection and can be retained, or ""."""
    if not isinstance(scope, Scope):
        return ""
    if scope.overlaps_own_keys or "*" in scope.name:  # A * is probably meant as a pattern.
        return ""
    folder = scope.name[: scope.name.rfind("/") + 1]
    if scope.is_prefix or not folder or Scope(folder, is_prefix=True).overlaps_own_keys:
        return scope.name
    is_taken = any(item.prefix.startswith(folder) for item in client.retention.list())
    return scope.name if is_taken else folder


class HistoryArguments(ClientArguments, ValuesArguments):
    key: str | None
    prefix: str | None
    since: int | None
    limit: int | None


def _scope_of(arguments: HistoryArguments) -> Scope:
    if arguments.key is not None and arguments.prefix is None:
        return Scope(arguments.key, is_prefix=False)
    if arguments.prefix is not None and arguments.key is None:
        return Scope(arguments.prefix, is_prefix=True)
    raise InvalidOption("give either a KEY or --prefix PREFIX")


@with_client
def run_history(client: ToolClient, arguments: HistoryArguments, console: Console) -> None:
    scope = _scope_of(arguments)
    as_json = arguments.output == "json"
    values = arguments.values if as_json else shows_values(arguments, console.stdout)
    history = ChangeHistory(client, scope, time.time, since_ms=arguments.since)
    limit = arguments.limit or (None if as_json else SHOWN_BY_DEFAULT)
    changes = list(history.read(limit, values=values, compares=True))
    more = history.has_more()
    rows: Sequence[Row] = changes
    shares_revisions = len({past.revision for past in changes}) < len(changes)
    if more and shares_revisions and arguments.output in (None, "table"):
        longer = ChangeHistory(client, scope, time.time, since_ms=arguments.since)
        summarized, has_more = _read_summarized(longer, len(changes), console, values=values)
        if any(row.revision < changes[-1].revision for row in summarized):
            history = longer
            rows = summarized
            more = has_more
    warnings = scope_warnings(scope, (past.change.key for past in changes))
    if not changes and (warning := prefix_warning(arguments.prefix)):
        warnings.append(warning)
    if not more:
        warnings += _reach_warnings(history)
    if as_json:
        listed = [_past_fields(past, values=values) for past in changes]
        fields = {"changes": listed, "more": more, **_reach_fields(history), "warnings": warnings}
        console.say(json_block(fields))
        return
    _print_rows(rows, console, values=values, more=more)
    since = "" if arguments.since is None else f" since {local_time(arguments.since)}"
    nothing = f", and has no changes of {scope}{since}"
    console.say(history.reach if changes else history.reach + nothing)
    hints = [] if changes else [prefix_hint(arguments.key or "")]
    for line in filter(None, [*hints, *retention_advice(client, history, arguments)]):
        console.say(line)
    console.flush()
    for warning in warnings:
        console.warn(f"warning: {warning}")


def _read_summarized(
    history: ChangeHistory, limit: int, console: Console, *, values: bool
) -> tuple[list[Row], bool]:
    """Return ``limit`` rows, with one for each large revision, and whether more exist."""
    with progress(console, "counting changes", None) as report:
        changes = _reporting(history.read(values=values, compares=True), report)
        few = max(_FEW_CHANGES, limit // 5)
        rows = list(islice(merge_bursts(summarize(changes, few), few), limit + 1))
    return rows[:limit], len(rows) > limit


def _reporting(changes: Iterable[DatedChange], report: Progress) -> Iterator[DatedChange]:
    for count, past in enumerate(changes):
        report(count)
        yield past


def _dated(row: Row) -> DatedChange:
    return row.sample if isinstance(row, RevisionSummary) else row


def _reach_warnings(history: ChangeHistory) -> list[str]:
    """Warn if changes after --since may have been dropped, or were never recorded."""
    since_ms = history.since_ms
    if since_ms is None or not history.oldest_revision or since_ms >= history.oldest_ms:
        return []
    return [f"changes after --since may be missing: {history.reach}"]


def _print_rows(rows: Sequence[Row], console: Console, *, values: bool, more: bool) -> None:
    if rows:
        console.say("\n".join(_table(rows, values=values)))
    if any(isinstance(row, RevisionSummary) for row in rows):
        console.say("large revisions show only their counts; -o json lists every change")
    if more:
        console.say("there are older changes; use --limit N, or -o json for all")
    if not all(_dated(row).is_exact for row in rows):
        console.say("some times are uncertain because of this node's downtime")


def _table(changes: Sequence[Row], *, values: bool) -> list[str]:
    """Format the changes. The column USER is omitted if no change has an author."""
    rows = [["REVISION", "TIME", "USER", "CHANGE"]]
    for change in changes:
        past = _dated(change)
        if isinstance(change, RevisionSummary):
            lines = [_counts_text(change)]
        elif past.is_unchanged:
            lines = [describe_unchanged(past.change, values=values)]
        else:
            lines = describe(past.change, values=values)
        first, *details = lines
        user = past.user or _AUTHORS.get(past.author or "", "-")
        rows.append([_revisions_text(change), past.time_text, user, first])
        rows += (["", "", "", line] for line in details)
    if not any(_dated(change).author for change in changes):
        rows = [[revision, when, change] for revision, when, _, change in rows]
    return columns(rows)


def _revisions_text(row: Row) -> str:
    if isinstance(row, RevisionSummary) and row.first_revision < row.revision:
        return f"{row.first_revision}-{row.revision}"
    return str(row.revision)


def _counts_text(summary: RevisionSummary) -> str:
    """Describe a revision, as in ``512 keys: 500 added, 12 changed``."""
    counts = summary.counts
    parts = [f"{counts[kind]} {kind}" for kind in (*KINDS, "unchanged") if counts[kind]]
    return f"{counts.total()} keys: {', '.join(parts)}"


def _past_fields(past: DatedChange, *, values: bool) -> dict[str, object]:
    return {
        "revision": past.revision,
        "time": utc(past.latest_ms) if past.is_exact else None,
        "earliestTime": None if past.earliest_ms is None else utc(past.earliest_ms),
        "latestTime": utc(past.latest_ms),
        "author": past.author,
        "user": past.user,
        **change_fields(past.change, values=values),
        "unchanged": past.is_unchanged,
    }


def _reach_fields(history: ChangeHistory) -> dict[str, object]:
    page = history.page
    assert page is not None, "the history has been read"
    return {
        "oldestRevision": page.oldest_revision,
        "oldestTime": utc(history.oldest_ms),
        "retention": page.retention or None,
        "retainedPrefixes": page.retained_prefixes,
    }
