"""The `kvorum import --undo` command."""

from collections.abc import Iterator
from functools import partial

from kvorum.bulk.importing import FileImport, ImportOptions
from kvorum.bulk.past_states import BeyondHistory
from kvorum.bulk.source import Source
from kvorum.bulk.undoing import UndoPlan, plan_undo, write_undo
from kvorum.cli.changes.change_set import change_counts, change_fields
from kvorum.cli.changes.declarations import ImportArguments
from kvorum.cli.changes.rollback import confirm_rollback, leased_lines, show_preview
from kvorum.cli.errors import CommandFailed
from kvorum.cli.keys.verdicts import show_verdicts
from kvorum.cli.multi_write import MultiWrite
from kvorum.cli.output import LISTED_MAX, counted, json_block, printable
from kvorum.cli.progress import ConsoleReporter
from kvorum.cli.session import connect, options_of
from kvorum.cli.stdio import Console, Exit
from kvorum.util.reporting import ToolError
from kvorum.util.text import ELLIPSIS

_OLDER_STATE_HINT = "Restore the keys from a backup, with `kvorum rollback --from BACKUP`."


class _UndoRun(MultiWrite):
    verb = "rolled back"


def undo_import(
    source: Source,
    options: ImportOptions,
    revision: int,
    arguments: ImportArguments,
    console: Console,
) -> int:
    """Undo an import. Exit with code 1 if a key cannot be read, or if none can be undone."""
    as_json = arguments.output == "json"
    reporter = ConsoleReporter(console, as_json=as_json)
    run = _UndoRun(arguments.invocation, console, as_json=as_json)
    run.reads_stream = source.is_transient
    connected = partial(connect, arguments.connection, options_of(arguments.connection))
    imported = FileImport(source, options, connected, reporter, run.journal)
    try:
        entries = imported.entries_by_key()
    except ToolError as error:
        error.hint = error.hint or f"The undo needs the imported file. {_alternative(revision)}."
        raise
    with connected() as client, run.running(is_enabled=not arguments.dry_run):
        try:
            with reporter.progress("comparing", len(entries)) as on_progress:
                plan = plan_undo(client, entries, revision, on_progress)
        except BeyondHistory as error:
            error.hint = _OLDER_STATE_HINT
            raise
        for key, reason in plan.unreadable.items():
            reporter.failure(key, reason, entries[key][-1].line)
        reporter.finish()

        writes = bool(plan.changes) and not arguments.dry_run
        asks = writes and console.stdin.isatty() and not arguments.yes
        notes = [*leased_lines(plan.leased), *_others_lines(plan.others)]
        show_preview(plan.changes, notes, arguments, console, asks=asks)
        if asks:
            confirm_rollback(len(plan.changes), console)
        previewed = set(plan.others)
        revisions = write_undo(client, plan, run.journal) if writes else []
        overtaken = [key for key in plan.others if key not in previewed]
        show_preview((), _others_lines(overtaken), arguments, console, asks=False)
        if plan.others and not plan.changes:
            raise _nothing_undone(plan, revision)
        if not (arguments.dry_run or plan.unreadable):
            imported.forget_position(client)
        _print_result(run, plan, revision, revisions, arguments)
        if revisions:
            written = [change.key for change in plan.changes]
            show_verdicts(client, run.invocation, console, keys=written, revision=revisions[-1])
    return Exit.FAILED if plan.unreadable else Exit.DONE


def _nothing_undone(plan: UndoPlan, revision: int) -> CommandFailed:
    keys = counted(len(plan.others), "key")
    return CommandFailed(
        Exit.FAILED,
        f"nothing was undone: {keys} changed after revision {revision}, but not to the file's "
        f"values. The file must be the one that was imported. {_alternative(revision)}",
        changedByOthers=plan.others,
    )


def _alternative(revision: int) -> str:
    return (
        "To restore keys whatever their values are, use `kvorum rollback` with those keys or "
        f"their --prefix, and --to {revision}"
    )


def _others_lines(keys: list[str]) -> Iterator[str]:
    if keys:
        yield f"leaving alone {counted(len(keys), 'key')} that other clients have changed:"
        yield from (f"  {printable(key)}" for key in keys[:LISTED_MAX])
    if len(keys) > LISTED_MAX:
        yield f"  {ELLIPSIS} {len(keys) - LISTED_MAX} more; -o json lists all"


def _print_result(
    run: _UndoRun, plan: UndoPlan, target: int, revisions: list[int], arguments: ImportArguments
) -> None:
    what = f"the import of {printable(arguments.file or '')} to revision {target}"
    counts = change_counts(plan.changes, revisions)
    undo = run.journal.undo if revisions else None
    if revisions:
        done = f"rolled back {what}: {counts}"
    elif plan.changes:
        done = f"would roll back {what}: {counts}"
    else:
        done = "nothing to change: no key that is now in the file can be rolled back"
    if plan.unreadable:
        done += f"; {counted(len(plan.unreadable), 'key')} could not be read"
    fields = {
        "changes": [change_fields(change, values=arguments.values) for change in plan.changes],
        "leased": plan.leased,
        "changedByOthers": plan.others,
        "unreadable": list(plan.unreadable),
        "toRevision": target,
        "revision": revisions[-1] if revisions else None,
        "dryRun": arguments.dry_run,
        **run.undo_fields(undo),
        "warnings": [],  # as in the result of `rollback`
    }
    run.console.print_result(
        arguments.output,
        json=json_block(fields),
        raw=str(revisions[-1]) if revisions else "",
        text="\n".join([done, *run.undo_lines(undo)]),
    )
