"""The `history` command, and what `rollback` says about a selection and its history too."""

import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack
from itertools import compress, islice
from typing import Any

from kvorum.bulk.history.past_states import (
    ChangeHistory,
    DatedChange,
    PartialHistory,
    RevisionSummary,
    author_kind,
    author_name,
    merge_bursts,
    summarize,
)
from kvorum.bulk.key_changes import KINDS
from kvorum.bulk.selection import Scope, Selection, Span
from kvorum.cli.changes.previews import change_fields, describe, describe_unchanged, shows_values
from kvorum.cli.keys.commands import own_ranges, prefix_hint
from kvorum.cli.keys.starred_prefixes import check_starred
from kvorum.cli.output import columns, counted, json_block_from_list, printable, shortened
from kvorum.cli.parsers.changes import HistoryArguments
from kvorum.cli.parsers.common import CommandArguments
from kvorum.cli.parsers.retention import DEFAULT_AGE, DEFAULT_BYTES
from kvorum.cli.progress import progress
from kvorum.cli.session import with_client
from kvorum.cli.shell_commands import positional
from kvorum.cli.stdio import Console
from kvorum.client.errors import PermissionDenied
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire.history_calls import Filters, HistoryPage, utc
from kvorum.schemas.own_keys import OWN_PREFIXES
from kvorum.util.local_time import local_time
from kvorum.util.reporting import InvalidOption, Progress

SHOWN_BY_DEFAULT = 50
_FEW_CHANGES = 10
"""A revision is never summarized if it has at most this many changes, or a fifth of the limit."""
_MESSAGE_WIDTH = 50

type Row = DatedChange | RevisionSummary


def retention_advice(
    client: ToolClient, history: ChangeHistory, arguments: CommandArguments
) -> list[str]:
    """Say how to get a longer history of a selection whose history has been compacted."""
    page = history.page
    if page is None or not page.oldest_revision:
        return []
    if page.retention is not None:  # It is retained already.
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
    if scope.overlaps_own_keys or "*" in scope.name:  # `retention set` rejects a *.
        return ""
    folder = scope.name[: scope.name.rfind("/") + 1]
    if scope.is_prefix or not folder or Scope(folder, is_prefix=True).overlaps_own_keys:
        return scope.name
    is_taken = any(item.prefix.startswith(folder) for item in client.retention.list())
    return scope.name if is_taken else folder


def _scope_of(arguments: HistoryArguments) -> Scope:
    if arguments.key is not None and arguments.prefix is None:
        return Scope(arguments.key, is_prefix=False)
    if arguments.prefix is not None and arguments.key is None:
        return Scope(arguments.prefix, is_prefix=True)
    if arguments.key is None and (arguments.changeset or arguments.changesets):
        return Scope("", is_prefix=True)
    if arguments.key is None:
        raise InvalidOption("give a KEY or --prefix PREFIX, or add --changesets to search all keys")
    raise InvalidOption("give either a KEY or --prefix PREFIX")


def _filters_of(arguments: HistoryArguments) -> Filters:
    since_ms, until_ms = arguments.since, arguments.until
    if since_ms is not None and until_ms is not None and until_ms < since_ms:
        raise InvalidOption("--until is before --since; swap the two times")
    kind = author_kind(arguments.author or "")
    return Filters(
        changeset=arguments.changeset,
        user=None if kind else arguments.author,
        author=kind,
        message=arguments.message or None,
        since_ms=since_ms and max(0, since_ms),
        until_ms=until_ms and max(0, until_ms),
    )


class _SearchProgress(ExitStack):
    """Shows progress while a search returns empty pages, until it is closed or finds something."""

    def __init__(self, console: Console, *, is_shown: bool) -> None:
        super().__init__()
        self._console = console
        self._is_shown = is_shown
        self._report: Progress | None = None

    def on_page(self, page: HistoryPage[Any]) -> None:
        if page.items or not page.cursor:  # Output may follow, which a bar would overwrite.
            self.close()
            self._report = None
        elif self._report is not None:
            self._report(page.revisions_searched)
        elif self._is_shown:
            total = page.revision - page.oldest_revision
            self._report = self.enter_context(progress(self._console, "searching revisions", total))


@with_client
def run_history(client: ToolClient, arguments: HistoryArguments, console: Console) -> None:
    scope, filters = _scope_of(arguments), _filters_of(arguments)
    check_starred(client, arguments.prefix, reads_history=True)
    is_parsed = arguments.output == "json" and not console.stderr.isatty()
    with _SearchProgress(console, is_shown=not is_parsed) as searching:
        history = ChangeHistory(client, scope, time.time, filters, searching.on_page)
        try:
            _print_history(client, history, arguments, console)
        except PermissionDenied as denied:
            if not arguments.changesets or arguments.key or arguments.prefix or arguments.changeset:
                raise
            ranges = own_ranges(client, denied, arguments, console)
            # The node would count kvorum's own keys in a range that starts among them.
            spans = [
                Span(start, end)
                for _, start, end in ranges
                if not (start or "").startswith(OWN_PREFIXES)
            ]
            if not spans:
                raise
            history = PartialHistory(client, spans, filters, searching.on_page)
            _print_history(client, history, arguments, console)


def _print_history(
    client: ToolClient, history: ChangeHistory, arguments: HistoryArguments, console: Console
) -> None:
    if arguments.output == "json":
        _print_json(history, arguments, console)
        return
    limit = arguments.limit or SHOWN_BY_DEFAULT
    values = shows_values(arguments, console.stdout) and not arguments.changesets
    rows: Sequence[Row]
    if arguments.changesets:
        summaries = list(islice(history.changesets(limit + 1), limit + 1))
        rows = summaries[:limit]
        more = len(summaries) > limit
    else:
        rows = list(history.read(limit, values=values))
        more = history.has_more()
        shares_revisions = len({row.revision for row in rows}) < len(rows)
        if more and shares_revisions and arguments.output != "raw" and not arguments.changeset:
            longer = ChangeHistory(client, history.scope, time.time, history.filters)
            summarized, has_more = _read_summarized(longer, len(rows), console, values=values)
            if any(row.revision < rows[-1].revision for row in summarized):
                history = longer
                rows = summarized
                more = has_more
    _print_rows(rows, console, values=values, more=more, by_changeset=arguments.changesets)
    _print_reach(client, history, arguments, console, is_empty=not rows)
    console.flush()
    for warning in _warnings(history, more=more):
        console.warn(f"warning: {warning}")


def _print_json(history: ChangeHistory, arguments: HistoryArguments, console: Console) -> None:
    """Print each change or changeset as it is read, so that none stays in memory."""
    limit, values = arguments.limit, arguments.values
    items: Iterator[dict[str, object]]
    if arguments.changesets:
        summaries = history.changesets() if limit is None else history.changesets(limit + 1)
        items = map(_changeset_fields, islice(summaries, limit))
    else:
        items = (_past_fields(past, values=values) for past in history.read(limit, values=values))

    def last_fields() -> dict[str, object]:
        more = any(summaries) if arguments.changesets else history.has_more()
        return {"more": more, **_reach_fields(history), "warnings": _warnings(history, more=more)}

    name = "changesets" if arguments.changesets else "changes"
    console.say_lines(json_block_from_list(name, items, last_fields))


def _conditions(arguments: HistoryArguments) -> str:
    """Describe the filters, as in `` by ann since 2026-11-23 14:30:00``."""
    since_ms, until_ms = arguments.since, arguments.until
    phrases = (
        f" in changeset {arguments.changeset}" if arguments.changeset else "",
        f" by {printable(arguments.author)}" if arguments.author else "",
        f" with {arguments.message!r} in their message" if arguments.message else "",
        "" if since_ms is None else f" since {local_time(since_ms)}",
        "" if until_ms is None else f" until {local_time(until_ms)}",
    )
    return "".join(phrases)


def _print_reach(
    client: ToolClient,
    history: ChangeHistory,
    arguments: HistoryArguments,
    console: Console,
    *,
    is_empty: bool,
) -> None:
    nothing = f", and has no changes of {history.scope}{_conditions(arguments)}"
    console.say(history.reach + nothing if is_empty else history.reach)
    hints = [prefix_hint(arguments.key or "")] if is_empty else []
    advice = [] if arguments.changeset else retention_advice(client, history, arguments)
    console.say_lines(filter(None, [*hints, *advice]))


def _read_summarized(
    history: ChangeHistory, limit: int, console: Console, *, values: bool
) -> tuple[list[Row], bool]:
    """Return ``limit`` rows, with one for each large revision, and whether more exist."""
    with progress(console, "counting changes", None) as report:
        changes = _reporting(history.read(values=values), report)
        few = max(_FEW_CHANGES, limit // 5)
        rows = list(islice(merge_bursts(summarize(changes, few), few), limit + 1))
    return rows[:limit], len(rows) > limit


def _reporting(changes: Iterable[DatedChange], report: Progress) -> Iterator[DatedChange]:
    for count, past in enumerate(changes):
        report(count)
        yield past


def _dated(row: Row) -> DatedChange:
    return row.sample if isinstance(row, RevisionSummary) else row


def _warnings(history: ChangeHistory, *, more: bool) -> list[str]:
    """Warn if selected changes may have been dropped, or are omitted for lack of permission."""
    warnings = []
    since_ms, number = history.filters.since_ms, history.filters.changeset
    if (
        since_ms is not None
        and since_ms < history.oldest_ms
        and history.oldest_revision
        and not more
    ):
        warnings.append(f"changes after --since may be missing: {history.reach}")
    if history.page is not None and history.page.complete is False:
        warnings.append(f"the history may lack changes of changeset {number}")
    if history.hidden:
        keys = counted(history.hidden, "key")
        warnings.append(f"changeset {number} also changed {keys} that you may not read")
    return warnings


def _print_rows(
    rows: Sequence[Row], console: Console, *, values: bool, more: bool, by_changeset: bool
) -> None:
    if rows:
        console.say("\n".join(_table(rows, values=values, by_changeset=by_changeset)))
    if rows and by_changeset:
        console.say("--changeset N lists the changes of one")
    elif any(isinstance(row, RevisionSummary) for row in rows):
        console.say("large revisions show only their counts; -o json lists every change")
    if more:
        console.say("there are older changes; use --limit N, or -o json for all")
    if not all(_dated(row).is_exact for row in rows):
        console.say("some times are uncertain because of this node's downtime")


def _table(changes: Sequence[Row], *, values: bool, by_changeset: bool) -> list[str]:
    """Format the changes. A column is omitted if it would add nothing to any of them."""
    rows = [["REVISION", "CHANGESET", "TIME", "USER", "MESSAGE", "CHANGE"]]
    for change in changes:
        past = _dated(change)
        first, *details = _change_lines(change, values=values)
        revisions = _revisions_text(change)
        changeset = revisions if past.changeset == past.revision else str(past.changeset)
        user = author_name(past.author, past.user) or "-"
        message = shortened(" ".join((past.message or "").split()), _MESSAGE_WIDTH)
        rows.append([revisions, changeset, past.time_text, user, message, first])
        rows += (["", "", "", "", "", line] for line in details)
    dated = list(map(_dated, changes))
    has_changesets = any(past.message or past.changeset != past.revision for past in dated)
    is_shown = (
        not by_changeset,
        by_changeset or has_changesets,
        True,
        any(past.author for past in dated),
        any(past.message for past in dated),
        True,
    )
    return columns(list(compress(row, is_shown)) for row in rows)


def _change_lines(row: Row, *, values: bool) -> list[str]:
    past = _dated(row)
    if isinstance(row, RevisionSummary) and not row.is_complete:
        return [f"{_counts_text(row)} (incomplete: its start is compacted)"]
    if isinstance(row, RevisionSummary) and row.counts.total() > 1:
        return [_counts_text(row)]
    if past.is_unchanged:
        return [describe_unchanged(past.change, values=values)]
    return describe(past.change, values=values)


def _revisions_text(row: Row) -> str:
    if isinstance(row, RevisionSummary) and row.first_revision < row.revision:
        return f"{row.first_revision}-{row.revision}"
    return str(row.revision)


def _counts_text(summary: RevisionSummary) -> str:
    """Describe a revision, as in ``512 keys: 500 added, 12 changed``."""
    counts = summary.counts
    parts = [f"{counts[kind]} {kind}" for kind in (*KINDS, "unchanged") if counts[kind]]
    return f"{counted(counts.total(), 'key')}: {', '.join(parts)}"


def _past_fields(past: DatedChange, *, values: bool) -> dict[str, object]:
    return {
        "revision": past.revision,
        **_origin_fields(past),
        **change_fields(past.change, values=values),
        "unchanged": past.is_unchanged,
    }


def _changeset_fields(summary: RevisionSummary) -> dict[str, object]:
    counts = {kind: summary.counts[kind] for kind in (*KINDS, "unchanged")}
    return _origin_fields(summary.sample) | counts | {"complete": summary.is_complete}


def _origin_fields(past: DatedChange) -> dict[str, object]:
    return {
        "changeset": past.changeset,
        "time": utc(past.latest_ms) if past.is_exact else None,
        "earliestTime": None if past.earliest_ms is None else utc(past.earliest_ms),
        "latestTime": utc(past.latest_ms),
        "author": past.author,
        "user": past.user,
        "message": past.message,
    }


def _reach_fields(history: ChangeHistory) -> dict[str, object]:
    page = history.page
    assert page is not None, "the history has been read"
    return {
        "oldestRevision": page.oldest_revision,
        "oldestTime": utc(history.oldest_ms),
        "retention": page.retention,
        "retainedPrefixes": page.retained_prefixes,
    }
