"""The `history` and `rollback` commands."""

import time
from argparse import Namespace
from datetime import UTC, datetime
from itertools import islice

from kvorum.bulk.history import ChangeHistory, PastChange, Scope
from kvorum.bulk.rollback import (
    DoesNotFit,
    Plan,
    apply_rollback,
    check_fits,
    current_keys,
    keys_at,
    plan_rollback,
)
from kvorum.cli.change_set import (
    change_counts,
    change_fields,
    change_lines,
    describe,
    reimport_command,
    rollback_command,
    shows_values,
)
from kvorum.cli.console import Console, Exit
from kvorum.cli.errors import CommandFailed
from kvorum.cli.keys import key_not_found_error, prefix_hint
from kvorum.cli.output import columns, counted, json_block, printable
from kvorum.cli.session import with_client
from kvorum.cli.verdicts import show_verdicts
from kvorum.client.model import KeyValue
from kvorum.client.tool_client import ToolClient
from kvorum.util.reporting import InvalidOption, ToolError

SHOWN_BY_DEFAULT = 50


def _scope(arguments: Namespace) -> Scope:
    if (arguments.key is None) == (arguments.prefix is None):
        raise InvalidOption("give either a KEY or --prefix PREFIX")
    is_prefix = arguments.key is None
    return Scope(arguments.prefix if is_prefix else arguments.key, is_prefix)


# --- history ---------------------------------------------------------------------------------


@with_client
def run_history(client: ToolClient, arguments: Namespace, console: Console) -> None:
    scope, as_json = _scope(arguments), arguments.output == "json"
    history = ChangeHistory(client, scope, time.time)
    rest = iter(history)
    changes = list(islice(rest, arguments.limit or (None if as_json else SHOWN_BY_DEFAULT)))
    more = next(rest, None) is not None
    if as_json:
        listed = [_past_fields(past, values=arguments.values) for past in changes]
        reach = {"oldestRevision": history.oldest_revision, "oldestTime": _utc(history.oldest_ms)}
        console.say(json_block({"changes": listed, "more": more, **reach}))
        return
    values = shows_values(arguments, console.stdout)
    rows = []
    for past in changes:
        first, *details = describe(past.change, values=values)
        rows.append((str(past.revision), past.time_text, first))
        rows += [("", "", line) for line in details]
    if rows:
        console.say("\n".join(columns([("REVISION", "TIME", "CHANGE"), *rows])))
    else:
        console.say(f"no changes of {scope}. {prefix_hint(arguments.key or '')}".rstrip(" "))
    if more:
        console.say("there are older changes; use --limit N, or -o json for all")
    if not all(past.is_exact for past in changes):
        console.say("some times are uncertain because of this node's downtime")
    console.say(history.reach)


def _past_fields(past: PastChange, *, values: bool) -> dict[str, object]:
    return {
        "revision": past.revision,
        "time": _utc(past.latest_ms) if past.is_exact else None,
        "earliestTime": None if past.earliest_ms is None else _utc(past.earliest_ms),
        "latestTime": _utc(past.latest_ms),
        **change_fields(past.change, values=values),
    }


def _utc(time_ms: int) -> datetime:
    return datetime.fromtimestamp(time_ms / 1000, UTC)


# --- rollback --------------------------------------------------------------------------------


@with_client
def run_rollback(client: ToolClient, arguments: Namespace, console: Console) -> None:
    scope = _scope(arguments)
    if arguments.source is None:
        target, past = _from_history(client, scope, arguments)
    else:
        current_keys(client, scope)  # Fail now, and not after loading the backup.
        target, past = _from_backup(scope, arguments, console)
    plan = plan_rollback(scope, current_keys(client, scope), past)
    if not (past or plan.present):
        raise key_not_found_error(scope.name, hint=prefix_hint(arguments.key or ""))
    if plan.leased and not scope.is_prefix:
        raise ToolError(
            f"{scope} has a lease, or had one at revision {target}, so it cannot be rolled back",
            hint="Find its earlier value with `kvorum history`, and use `kvorum put` or `del`.",
        )
    try:
        revision = _carry_out(client, plan, arguments, console)
    except DoesNotFit as error:
        error.hint = _steps_hint(scope, target, arguments, was_empty=not past)
        raise
    _print_result(plan, target, revision, arguments, console)
    if revision is not None:
        written = [change.key for change in plan.changes]
        show_verdicts(client, arguments, console, keys=written, revision=revision)


def _from_history(
    client: ToolClient, scope: Scope, arguments: Namespace
) -> tuple[int, list[KeyValue]]:
    until = arguments.until, arguments.until_revision
    if until != (None, None) or arguments.chain or arguments.identity:
        raise InvalidOption("--until, --until-revision, --chain and --identity require --from")
    if arguments.to is None:
        raise InvalidOption("give --to REVISION, --to TIME or --from BACKUP; see `kvorum history`")
    revision, time_ms = arguments.to
    if revision is None:
        revision = ChangeHistory(client, scope, time.time).revision_at(time_ms)
    return revision, keys_at(client, scope, revision)


def _from_backup(
    scope: Scope, arguments: Namespace, console: Console
) -> tuple[int, list[KeyValue]]:
    from kvorum.cli.point_in_time import keys_of  # noqa: PLC0415  # not in kvorum-client

    until = arguments.until_revision, arguments.until
    if arguments.to and until != (None, None):
        raise InvalidOption("give only one of --to, --until and --until-revision")
    revision, time_ms = arguments.to or until
    chosen = {"prefix": scope.name, "until_revision": revision, "until": time_ms}
    keys = keys_of(Namespace(**vars(arguments) | chosen), console)
    if not keys.is_complete:
        raise ToolError(
            f"{arguments.source} is damaged, and may lack writes. Nothing was changed",
            hint="Use another backup, or read what is left with `kvorum export --from`.",
        )
    items = [item for item in keys if scope.covers(item.key)]
    if not items:
        text = f"{arguments.source} does not contain {scope}. Nothing was changed"
        raise CommandFailed(Exit.NOT_FOUND, text, hint=prefix_hint(arguments.key or ""))
    return keys.revision, items


def _carry_out(
    client: ToolClient, plan: Plan, arguments: Namespace, console: Console
) -> int | None:
    """Show a plan, ask, and apply it. Return its revision, or None if nothing was written."""
    writes = bool(plan.changes) and not arguments.dry_run
    asks = writes and console.stdin.isatty() and not arguments.yes
    # The preview belongs with the question, also if standard output is redirected.
    say, stream = (console.warn, console.stderr) if asks else (console.log, console.stdout)
    if asks or arguments.output not in ("json", "raw"):
        for line in change_lines(plan.changes, values=shows_values(arguments, stream)):
            say(line)
        if plan.leased:
            leased = counted(len(plan.leased), "key")
            say(f"leaving alone {leased} with a lease, such as {printable(plan.leased[0])}")
    check_fits(plan)
    if not writes:
        return None
    question = f"Roll back {counted(len(plan.changes), 'key')}? [y/N]"
    if asks and console.ask(question).lower() not in ("y", "yes"):
        raise ToolError("nothing was changed")
    revision = apply_rollback(client, plan)
    if revision is None:
        text = f"another client has changed {plan.scope} since the preview. Nothing was rolled back"
        raise CommandFailed(Exit.CONFLICT, text, hint="Repeat the command for a new preview.")
    return revision


def _steps_hint(scope: Scope, target: int, arguments: Namespace, *, was_empty: bool) -> str:
    """Say how to reach a state that does not fit one transaction."""
    if not scope.is_prefix:
        return ""
    if arguments.source is not None or scope.name[-1].isalnum():
        return "Roll back narrower prefixes, one at a time."
    command = reimport_command(arguments, scope.name, target, was_empty=was_empty)
    return (
        "Roll back narrower prefixes, or use several transactions, which also delete keys with a "
        f"lease: {command}"
    )


def _print_result(
    plan: Plan, target: int, revision: int | None, arguments: Namespace, console: Console
) -> None:
    scope, counts, undo = plan.scope, change_counts(plan.changes), None
    state = f"revision {target}" + ("" if arguments.source is None else " of the backup")
    if revision is not None:
        undo = rollback_command(arguments, scope.name, revision - 1, is_prefix=scope.is_prefix)
        text = f"rolled back {scope} to {state}: {counts}, at revision {revision}"
        text += f"\nTo undo it: {undo}"
    elif plan.changes:
        text = f"would roll back {scope} to {state}: {counts}"
    elif plan.leased:
        text = f"nothing to change: below {scope}, only keys with a lease differ from {state}"
    else:
        text = f"nothing to change: {scope} is as it was at {state}"
    fields = {
        "changes": [change_fields(change, values=arguments.values) for change in plan.changes],
        "leased": plan.leased,
        "toRevision": target,
        "revision": revision,
        "dryRun": arguments.dry_run,
        "undo": undo,
    }
    raw = str(revision or "")
    console.print_result(arguments.output, json=json_block(fields), raw=raw, text=text)
