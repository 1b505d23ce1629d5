"""The `rollback` command."""

import time
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from kvorum.backup.location import S3Location
from kvorum.bulk.journal import Journal
from kvorum.bulk.past_states import BeyondHistory, ChangeHistory, Scope
from kvorum.bulk.reconciling import DoesNotFit, Plan, Reconciler
from kvorum.cli.backups.selection import BackupSelection, PointArguments
from kvorum.cli.changes.change_set import (
    ValuesArguments,
    change_counts,
    change_fields,
    change_lines,
    shows_values,
)
from kvorum.cli.changes.history import ScopeArguments, retention_advice, scope_of, scope_warnings
from kvorum.cli.declarations import ClientArguments
from kvorum.cli.errors import CommandFailed
from kvorum.cli.keys.commands import key_not_found_error, prefix_hint
from kvorum.cli.keys.verdicts import show_verdicts
from kvorum.cli.multi_write import MultiWrite, undo_fields, undo_lines
from kvorum.cli.output import counted, json_block, printable
from kvorum.cli.progress import ConsoleReporter
from kvorum.cli.session import with_client
from kvorum.cli.shell_commands import Invocation
from kvorum.cli.stdio import Console, Exit
from kvorum.cli.wildcards import prefix_warning
from kvorum.client.model import KeyValue
from kvorum.client.tool_client import ToolClient
from kvorum.util.reporting import InvalidOption, ToolError

_OLDER_STATE_HINT = "For an older state, add --from BACKUP, which needs the full kvorum package."


class _State(NamedTuple):
    """The selected keys at a revision of the cluster or of a backup."""

    revision: int
    items: list[KeyValue]


class _RollbackRun(MultiWrite):
    def __init__(
        self, invocation: Invocation, console: Console, *, as_json: bool, is_batched: bool
    ) -> None:
        super().__init__(invocation, console, as_json=as_json)
        self.target: tuple[Scope, int] | None = None
        """The selected keys and revision of the cluster's history, once they are known."""
        self._is_batched = is_batched

    def command(self, *, is_batched: bool) -> str | None:
        """Return the running command, with the revision that a time has selected."""
        if self.target is None:
            added = ["--batched"] if is_batched else []
            return self.invocation.without_flag("--batched").repeated(*added)
        (name, is_prefix), revision = self.target
        return self.invocation.rollback(name, revision, is_prefix=is_prefix, fits=not is_batched)

    def finish_command(self) -> str | None:
        return self.command(is_batched=self._is_batched)

    def is_summarized(self) -> bool:
        return bool(self.journal.writes)


class RollbackArguments(ClientArguments, ScopeArguments, ValuesArguments, PointArguments):
    all: bool
    to: tuple[int, None] | tuple[None, int] | None
    dry_run: bool
    batched: bool
    yes: bool
    source: Path | S3Location | None


@with_client
def run_rollback(client: ToolClient, arguments: RollbackArguments, console: Console) -> None:
    console = console.outliving_reader()
    if arguments.all and (arguments.key, arguments.prefix) != (None, None):
        raise InvalidOption("give only one of KEY, --prefix PREFIX and --all")
    scope = Scope("", is_prefix=True) if arguments.all else scope_of(arguments)
    as_json = arguments.output == "json"
    invocation = arguments.invocation
    run = _RollbackRun(invocation, console, as_json=as_json, is_batched=arguments.batched)
    with run.running(is_enabled=not arguments.dry_run):
        if arguments.source is None:
            past = _from_history(client, scope, arguments)
            run.target = scope, past.revision
        else:
            past = _from_backup(client, scope, arguments.source, arguments, console)
        wanted = [item for item in past.items if scope.covers(item.key)]
        warn = ConsoleReporter(console, as_json=as_json).warning
        reconciler = Reconciler(client, scope, wanted, run.journal, keeps_leased=True, warn=warn)
        plan = reconciler.plan()
        _check_selection(plan, past)
        rollback = _Rollback(run, reconciler, plan, past.revision, arguments, console)
        revision = rollback.carry_out()
        rollback.print_result(revision)
        if revision is not None:
            written = [change.key for change in plan.changes]
            show_verdicts(client, arguments.invocation, console, keys=written, revision=revision)


def _check_selection(plan: Plan, past: _State) -> None:
    scope = plan.scope
    if not (past.items or plan.stored):
        raise key_not_found_error(scope.name, hint=_not_found_hint(scope))
    if plan.leased and not scope.is_prefix:
        raise ToolError(
            f"{scope} has a lease, or had one at revision {past.revision}, so it cannot be rolled "
            "back",
            hint="Find its earlier value with `kvorum history`, and use `kvorum put` or `del`.",
        )


def _not_found_hint(scope: Scope) -> str:
    return prefix_warning(scope.name) if scope.is_prefix else prefix_hint(scope.name)


def _from_history(client: ToolClient, scope: Scope, arguments: RollbackArguments) -> _State:
    until = arguments.until, arguments.until_revision
    if until != (None, None) or arguments.chain or arguments.identity:
        raise InvalidOption("--until, --until-revision, --chain and --identity require --from")
    if arguments.to is None:
        raise InvalidOption("give --to REVISION, --to TIME or --from BACKUP; see `kvorum history`")
    revision, time_ms = arguments.to
    history = ChangeHistory(client, scope, time.time)
    try:
        if revision is None:
            assert time_ms is not None
            revision = history.revision_at(time_ms)
        return _State(revision, history.keys_at(revision))
    except BeyondHistory as error:
        advice = retention_advice(client, history, arguments)
        error.hint = "\n  ".join([_OLDER_STATE_HINT, *advice])
        raise


def _from_backup(
    client: ToolClient,
    scope: Scope,
    source: Path | S3Location,
    arguments: RollbackArguments,
    console: Console,
) -> _State:
    from kvorum.cli.backups.point_in_time import keys_of  # noqa: PLC0415  # not in kvorum-client

    selection = BackupSelection.at_point(source, arguments)
    if arguments.to is not None:
        if (selection.revision, selection.time_ms) != (None, None):
            raise InvalidOption("give only one of --to, --until and --until-revision")
        revision, time_ms = arguments.to
        selection = replace(selection, revision=revision, time_ms=time_ms, uses_to=True)
    # Fail now if the cluster cannot be read, and not after loading the backup.
    Reconciler(client, scope, (), Journal(), keeps_leased=True).count()
    keys = keys_of(selection, scope.name, console, as_json=arguments.output == "json")
    if not keys.is_complete:
        raise ToolError(
            f"{source} is damaged, and may lack writes. Nothing was changed",
            hint="Use another backup, or read what is left with `kvorum export --from`.",
        )
    items = [item for item in keys if scope.covers(item.key)]
    if not items:
        text = f"{source} does not contain {scope}. Nothing was changed"
        raise CommandFailed(Exit.NOT_FOUND, text, hint=_not_found_hint(scope))
    return _State(keys.revision, items)


class _Rollback(NamedTuple):
    """Previews, confirms and writes a plan that returns the keys to the revision ``target``."""

    run: _RollbackRun
    reconciler: Reconciler
    plan: Plan
    target: int
    arguments: RollbackArguments
    console: Console

    @property
    def warnings(self) -> list[str]:
        return scope_warnings(self.plan.scope, (change.key for change in self.plan.changes))

    def carry_out(self) -> int | None:
        """Show the plan, ask, and write it. Return its revision, or None if nothing was written."""
        writes = bool(self.plan.changes) and not self.arguments.dry_run
        asks = writes and self.console.stdin.isatty() and not self.arguments.yes
        self._preview(asks=asks)
        try:
            if not self.arguments.batched:
                self.plan.check_fits()
            if not writes:
                return None
            question = f"Roll back {counted(len(self.plan.changes), 'key')}? [y/N]"
            if asks and not self.console.confirm(question):
                raise ToolError("nothing was changed")
            return self._write()
        except DoesNotFit as error:
            if self.plan.scope.is_prefix:
                command = self.run.command(is_batched=True)
                error.hint = f"Roll back narrower prefixes, or use several transactions: {command}"
            raise

    def _preview(self, *, asks: bool) -> None:
        plan = self.plan
        console = self.console
        # The preview belongs with the question, also if standard output is redirected.
        say, stream = (console.warn, console.stderr) if asks else (console.log, console.stdout)
        if asks or self.arguments.output not in ("json", "raw"):
            for line in change_lines(plan.changes, values=shows_values(self.arguments, stream)):
                say(line)
            if plan.leased:
                leased = counted(len(plan.leased), "key")
                say(f"leaving alone {leased} with a lease, such as {printable(plan.leased[0])}")
        if asks or self.arguments.output != "json":
            for warning in self.warnings:
                console.warn(f"warning: {warning}")

    def _write(self) -> int:
        scope = self.plan.scope
        is_batched = self.arguments.batched
        # Batches have no comparisons, so check that the preview is still right.
        if is_batched and self.reconciler.plan().changes != self.plan.changes:
            raise _outdated(scope)
        if self.reconciler.write(self.plan, may_split=is_batched) is not None:
            return self.reconciler.revisions[-1]
        if self.reconciler.revisions:
            raise CommandFailed(Exit.CONFLICT, f"another client has changed {scope} meanwhile")
        raise _outdated(scope)

    def print_result(self, revision: int | None) -> None:
        plan = self.plan
        arguments = self.arguments
        scope = plan.scope
        counts = change_counts(plan.changes, self.reconciler.revisions)
        state = f"revision {self.target}" + ("" if arguments.source is None else " of the backup")
        undo = self.reconciler.undo
        if revision is not None:
            done = f"rolled back {scope} to {state}: {counts}"
            text = "\n".join([done, *undo_lines(undo, self.run.invocation)])
        elif plan.changes:
            text = f"would roll back {scope} to {state}: {counts}"
        elif plan.leased:
            text = f"nothing to change: below {scope}, only keys with a lease differ from {state}"
        else:
            text = f"nothing to change: {scope} is as it was at {state}"
        fields = {
            "changes": [change_fields(change, values=arguments.values) for change in plan.changes],
            "leased": plan.leased,
            "toRevision": self.target,
            "revision": revision,
            "dryRun": arguments.dry_run,
            **undo_fields(undo, self.run.invocation),
            "warnings": self.warnings,
        }
        raw = str(revision or "")
        self.console.print_result(arguments.output, json=json_block(fields), raw=raw, text=text)


def _outdated(scope: Scope) -> CommandFailed:
    text = f"another client has changed {scope} since the preview. Nothing was rolled back"
    return CommandFailed(Exit.CONFLICT, text, hint="Repeat the command for a new preview.")
