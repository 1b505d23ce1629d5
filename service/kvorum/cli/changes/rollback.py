"""The `rollback` command."""

from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from kvorum.backup.location import S3Location
from kvorum.bulk.formats.spool import Spool, Spooled
from kvorum.bulk.history.past_states import (
    BeyondHistory,
    OtherAuthors,
    histories_of,
    past_keys,
    revision_at,
)
from kvorum.bulk.planning.reconciling import DoesNotFit, Plan, Reconciler
from kvorum.bulk.selection import NamedKeys, Selection, named, ranged
from kvorum.bulk.writing.journal import Journal
from kvorum.bulk.writing.whole_check import check_dry_run
from kvorum.cli.changes.history import retention_advice
from kvorum.cli.changes.previews import (
    change_counts,
    change_fields,
    confirm,
    leased_lines,
    show_preview,
)
from kvorum.cli.errors import CommandFailed
from kvorum.cli.keys.commands import key_not_found_error, prefix_hint
from kvorum.cli.mirrors.writes import await_rollout, report_dry_run
from kvorum.cli.multi_write import MultiWrite
from kvorum.cli.output import counted, json_block_with_list, printable
from kvorum.cli.parsers.backup_selection import BackupSelection
from kvorum.cli.parsers.changes import RollbackArguments
from kvorum.cli.progress import ConsoleReporter
from kvorum.cli.session import with_writer
from kvorum.cli.shell_commands import check_prefix
from kvorum.cli.stdio import Console, Exit
from kvorum.client.errors import Full
from kvorum.client.tool_client import ToolClient
from kvorum.schemas.checks import CheckReport
from kvorum.util.reporting import InvalidOption, ToolError
from kvorum.util.text import common_prefix
lazy from kvorum.cli.backups.point_in_time import keys_of  # not in kvorum-client

_OLDER_STATE_HINT = "For an older state, add --from BACKUP, which needs the full kvorum package."


class _State(NamedTuple):
    """The selected keys at a revision of the cluster or of a backup."""

    revision: int
    items: list[Spooled]


class _RollbackRun(MultiWrite):
    def __init__(self, arguments: RollbackArguments, console: Console) -> None:
        super().__init__(arguments, console)
        self.target: tuple[Selection, int] | None = None
        """The selected keys and revision of the cluster's history, once they are known."""
        self._is_batched = arguments.batched

    def command(self, *, is_batched: bool) -> str | None:
        """Return the running command, with the revision that a time has selected."""
        if self.target is None:
            added = ["--batched"] if is_batched else []
            return self.invocation.without_flag("--batched").repeated(*added)
        scope, revision = self.target
        invocation = self.invocation.with_message(self.journal.message)
        return invocation.rollback(scope.names, scope.bounds, revision, fits=not is_batched)

    def finish_command(self) -> str | None:
        return self.command(is_batched=self._is_batched)

    def hides_error_kind(self) -> bool:
        return bool(self.journal.writes)


@with_writer
def run_rollback(client: ToolClient, arguments: RollbackArguments, console: Console) -> None:
    console = console.outliving_reader()
    scope = _selection_of(arguments)
    run = _RollbackRun(arguments, console)
    with run.running(is_enabled=not arguments.dry_run):
        if arguments.source is None:
            past = _from_history(client, scope, arguments)
            run.target = scope, past.revision
        else:
            past = _from_backup(client, scope, arguments.source, arguments, console)
        wanted = [item for item in past.items if scope.covers(item.key)]
        warn = ConsoleReporter(console, as_json=run.as_json).warning
        reconciler = Reconciler(client, scope, wanted, run.journal, warn=warn)
        plan = reconciler.plan()
        _check_selection(plan, past)
        since = 0 if arguments.source else past.revision  # A backup may have another history.
        plan = plan._replace(changes=OtherAuthors(client).since(scope, plan.changes, since))
        rollback = _Rollback(run, reconciler, plan, past, arguments, console)
        revision = rollback.carry_out()
        keys = [change.key for change in plan.changes]
        if arguments.dry_run and keys:
            check = check_dry_run(client, plan.changes, warn, prefix=common_prefix(keys))
            rollback.print_result(revision, check)
            report_dry_run(check, arguments, console)
            if shortage := reconciler.shortage(plan):
                raise Full(shortage)
        else:
            rollback.print_result(revision)
            await_rollout(client, arguments, console, keys=keys, revision=revision or 0)


def _selection_of(arguments: RollbackArguments) -> Selection:
    has_bounds = (arguments.start, arguments.end) != (None, None)
    if bool(arguments.keys) + (arguments.prefix is not None) + has_bounds + arguments.all != 1:
        raise InvalidOption(
            "give exactly one of: KEY arguments, --prefix PREFIX, --start and --end, or --all"
        )
    check_prefix(arguments.prefix)
    if arguments.keys:
        return named(arguments.keys)
    return ranged(arguments.prefix, arguments.start, arguments.end)


def _check_selection(plan: Plan, past: _State) -> None:
    scope = plan.scope
    if not (past.items or plan.stored):
        if "start" in scope.bounds or "end" in scope.bounds:
            text = f"{scope} has no keys, and had none at revision {past.revision}"
            raise CommandFailed(Exit.NOT_FOUND, text)
        name = scope.names[0] if scope.names else scope.bounds["prefix"]
        raise key_not_found_error(name, hint=_not_found_hint(scope))
    if plan.leased and len(scope.names) == 1:
        raise ToolError(
            f"{scope} has a lease, or had one at revision {past.revision}, so it cannot be rolled "
            "back",
            hint="Find its earlier value with `kvorum history`, and use `kvorum put` or `del`.",
        )


def _not_found_hint(scope: Selection) -> str:
    return prefix_hint(scope.names[0]) if scope.names else ""


def _from_history(client: ToolClient, scope: Selection, arguments: RollbackArguments) -> _State:
    until = arguments.until, arguments.until_revision
    if until != (None, None) or arguments.chain or arguments.identity:
        raise InvalidOption("--until, --until-revision, --chain and --identity require --from")
    if arguments.to is None:
        raise InvalidOption("give --to REVISION, --to TIME or --from BACKUP; see `kvorum history`")
    revision, time_ms = arguments.to
    histories = histories_of(client, scope)
    try:
        if revision is None:
            assert time_ms is not None
            revision = revision_at(histories, time_ms)
        if isinstance(scope, NamedKeys):
            return _State(revision, past_keys(client, sorted(scope.names), revision, Spool()))
        return _State(revision, list(map(Spool().keep, histories[0].keys_at(revision))))
    except BeyondHistory as error:
        advice = retention_advice(client, error.history, arguments)
        error.hint = "\n  ".join([_OLDER_STATE_HINT, *advice])
        raise


def _from_backup(
    client: ToolClient,
    scope: Selection,
    source: Path | S3Location,
    arguments: RollbackArguments,
    console: Console,
) -> _State:
    selection = BackupSelection.at_point(source, arguments)
    if arguments.to is not None:
        if (selection.revision, selection.time_ms) != (None, None):
            raise InvalidOption("give only one of --to, --until and --until-revision")
        revision, time_ms = arguments.to
        selection = replace(selection, revision=revision, time_ms=time_ms, uses_to=True)
    # Fail now if the cluster cannot be read, and not after loading the backup.
    Reconciler(client, scope, (), Journal()).count()
    prefix = common_prefix(scope.names) if scope.names else scope.bounds.get("prefix", "")
    keys = keys_of(selection, prefix, console, as_json=arguments.output == "json")
    if not keys.is_complete:
        raise ToolError(
            f"{source} is damaged, and may lack writes. Nothing was changed",
            hint="Use another backup, or read what is left with `kvorum export --from`.",
        )
    spool = Spool()
    items = [spool.keep(item) for item in keys if scope.covers(item.key)]
    missing = sorted(set(scope.names).difference(item.key for item in items))
    if missing or not items:
        what = printable(missing[0]) if missing else scope
        text = f"{source} does not contain {what}. Nothing was changed"
        raise CommandFailed(Exit.NOT_FOUND, text, hint=_not_found_hint(scope))
    return _State(keys.revision, items)


class _Rollback(NamedTuple):
    """Previews, confirms and writes a plan that returns the keys to the state ``past``."""

    run: _RollbackRun
    reconciler: Reconciler
    plan: Plan
    past: _State
    arguments: RollbackArguments
    console: Console

    @property
    def warnings(self) -> list[str]:
        plan = self.plan
        warnings = []
        known = {*plan.mod_revisions, *(item.key for item in self.past.items)}
        for name in plan.scope.names:
            if name not in known:
                revision = self.past.revision
                warnings.append(f"{printable(name)} exists neither now nor at revision {revision}")
        return warnings

    def carry_out(self) -> int | None:
        """Show the plan, ask, and write it. Return its revision, or None if nothing was written."""
        writes = bool(self.plan.changes) and not self.arguments.dry_run
        asks = writes and self.console.stdin.isatty() and not self.arguments.yes
        notes = leased_lines(self.plan.leased)
        show_preview(self.plan.changes, notes, self.arguments, self.console, asks=asks)
        if asks or self.arguments.output != "json":
            for warning in self.warnings:
                self.console.warn(f"warning: {warning}")
        try:
            if not self.arguments.batched:
                self.plan.check_fits()
            if not writes:
                return None
            if asks:
                confirm(f"Roll back {counted(len(self.plan.changes), 'key')}?", self.console)
            return self._write()
        except DoesNotFit as error:
            if len(self.plan.scope.names) != 1:
                command = self.run.command(is_batched=True)
                error.hint = f"Roll back fewer keys, or use several transactions: {command}"
            raise

    def _write(self) -> int:
        plan = self.plan
        is_batched = self.arguments.batched
        if is_batched:  # Batches have no comparisons, so check that the preview is still right.
            current = self.reconciler.plan().changed_revisions
            if differing := current.items() ^ plan.changed_revisions.items():
                raise _outdated(plan.scope, min(differing)[0])
        if self.reconciler.write(plan, may_split=is_batched) is not None:
            return self.reconciler.revisions[-1]
        key = self.reconciler.blocking_key(plan)
        if self.reconciler.revisions:
            raise _conflict(plan.scope, key, "meanwhile")
        raise _outdated(plan.scope, key)

    def print_result(self, revision: int | None, check: CheckReport | None = None) -> None:
        plan = self.plan
        arguments = self.arguments
        scope = plan.scope
        counts = change_counts(plan.changes, self.reconciler.revisions)
        state = f"revision {self.past.revision}{' of the backup' if arguments.source else ''}"
        if revision is not None:
            text = f"rolled back {scope} to {state}: {counts}"
        elif plan.changes:
            text = f"would roll back {scope} to {state}: {counts}"
        elif plan.leased:
            where = "below" if "prefix" in scope.bounds else "in"
            text = f"nothing to change: {where} {scope}, only keys with a lease differ from {state}"
        else:
            verbs = "are as they were" if len(scope.names) > 1 else "is as it was"
            text = f"nothing to change: {scope} {verbs} at {state}"
        fields = {
            "leased": plan.leased,
            "toRevision": self.past.revision,
            "revision": revision,
            "dryRun": arguments.dry_run,
            **self.run.undo_fields(),
            "warnings": self.warnings,
        }
        if arguments.dry_run:
            fields["check"] = check
        if arguments.output == "json":
            changes = (change_fields(change, values=arguments.values) for change in plan.changes)
            self.console.say_lines(json_block_with_list(fields, "changes", changes))
        elif arguments.output == "raw":
            self.console.say(str(revision or ""))
        else:
            self.console.say("\n".join([text, *self.run.undo_lines()]))
        self.console.flush()


def _outdated(scope: Selection, key: str | None) -> CommandFailed:
    hint = "Repeat the command for a new preview."
    return _conflict(scope, key, "since the preview. Nothing was rolled back", hint)


def _conflict(scope: Selection, key: str | None, ending: str, hint: str = "") -> CommandFailed:
    changed = scope if key is None else printable(key)
    return CommandFailed(Exit.CONFLICT, f"another client has changed {changed} {ending}", hint=hint)
