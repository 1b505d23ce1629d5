"""The `kvorum import` command."""

from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from functools import cache

from kvorum.bulk.deploys.conflicts import MergeConflict
from kvorum.bulk.formats.source import DoubledPrefix, Source, SourceOptions
from kvorum.bulk.importing import FileImport, ImportOptions, ImportResult
from kvorum.bulk.settings_types.validating import Validators
from kvorum.bulk.writing.import_batches import state_file_of
from kvorum.cli.changes.merges import (
    SettlingCommands,
    blocked_failure,
    conflict_failure,
    kept_lines,
    store_change_fields,
)
from kvorum.cli.changes.previews import (
    change_counts,
    change_fields,
    change_lines,
    leased_lines,
    shows_values,
)
from kvorum.cli.credentials import password_file_of
from kvorum.cli.errors import CommandFailed
from kvorum.cli.mirrors.writes import (
    await_rollout,
    report_dry_run,
    report_standing,
)
from kvorum.cli.multi_write import MultiWrite
from kvorum.cli.output import counted, json_block, json_block_with_list, printable
from kvorum.cli.parsers.changes import (
    ImportArguments,
    has_etcd_options,
    is_cluster_optional,
    replaces,
)
from kvorum.cli.progress import ConsoleReporter
from kvorum.cli.session import ask_applications, options_of, reports_errors
from kvorum.cli.signals import graceful_termination
from kvorum.cli.stdio import Console, Exit
from kvorum.client.errors import Full
from kvorum.client.tool_client import ToolClient
from kvorum.util import shell
from kvorum.util.reporting import InvalidOption, ToolError
lazy from kvorum.cli.changes.migration import run_from_etcd  # needs gRPC


class _ImportRun(MultiWrite):
    verb = "imported"

    def finish_command(self) -> str:
        changeset = self.journal.changeset
        if self.reads_stream or changeset is None or not self.journal.may_have_changed:
            return self.invocation.repeated()
        can_resume = changeset.is_recorded and changeset.is_whole
        return self.invocation.without_flag("--again").repeated(
            *([] if can_resume else ["--again"])
        )


class _ReplaceRun(MultiWrite):
    def finish_command(self) -> str:
        if self.journal.may_have_changed:  # The next run continues this one's changeset.
            return self.invocation.without_flag("--again").repeated()
        return self.invocation.repeated()

    def hides_error_kind(self) -> bool:
        return bool(self.journal.writes)


@reports_errors
def run_import(arguments: ImportArguments, console: Console) -> int:
    """Import keys. Exit with code 1 if any entry failed, and with --exit-code 4 if keys differ."""
    console = console.outliving_reader()
    if arguments.exit_code and not arguments.dry_run:
        raise InvalidOption("--exit-code requires --dry-run")
    if arguments.etcd:
        of_files = {
            "--expand": arguments.expand,
            "--extended-ini": arguments.extended_ini,
            "--flatten": arguments.flatten,
            "--document": arguments.document,
            "--merge": arguments.merge,
            "--type": arguments.type,
            "--schema": arguments.schema,
        }
        for option, value in of_files.items():
            if value:
                raise InvalidOption(f"{option} requires a FILE")
        return run_from_etcd(arguments.etcd, arguments, console)
    if not arguments.file:
        raise InvalidOption("give a FILE, - for standard input, or --from-etcd HOST:PORT")
    if arguments.once:
        raise InvalidOption("--once requires --from-etcd")
    if has_etcd_options(arguments):
        raise InvalidOption("the --etcd-… options require --from-etcd")
    return _import_file(arguments.file, arguments, console)


def _import_file(file: str, arguments: ImportArguments, console: Console) -> int:
    reading = SourceOptions(
        form=arguments.format,
        prefix=arguments.prefix,
        only=arguments.only or "",
        document=arguments.document,
        expand=arguments.expand,
        extended_ini=arguments.extended_ini,
        flatten=arguments.flatten,
        raw=arguments.raw,
    )
    as_json = arguments.output == "json"
    options = ImportOptions(
        batch=arguments.batch,
        parallel=arguments.parallel,
        replace=replaces(arguments),
        merge=arguments.merge,
        dry_run=arguments.dry_run,
        again=arguments.again,
        must_compare=not is_cluster_optional(arguments),
        validators=Validators(arguments.type or (), arguments.schema),
    )
    source = Source(file, reading, console.stdin)
    reporter = ConsoleReporter(console, as_json=as_json)
    kind = _ReplaceRun if options.replace else _ImportRun
    run = kind(arguments, console)
    run.reads_stream = source.is_transient
    values = arguments.values if as_json else shows_values(arguments, console.stderr)
    with run.running(is_enabled=not options.dry_run), ExitStack() as stack:
        connect = cache(lambda: stack.enter_context(_connect(arguments, console)))
        try:
            result = FileImport(
                source, options, connect, reporter, run.journal, warn=reporter.warning
            ).run()
        except DoubledPrefix as error:
            command = _without_prepending(arguments)
            hint = f"To keep their names, run: {command}"
            raise CommandFailed(Exit.FAILED, str(error), hint=hint, command=command) from error
        except MergeConflict as error:
            has_written = run.journal.may_have_changed
            # Another import of the file would discard the state of an interrupted deploy.
            can_import = not (source.is_transient or state_file_of(source.path).exists())
            commands = SettlingCommands(arguments, file if can_import else None)
            raise conflict_failure(
                error, commands, has_written=has_written, values=values
            ) from error
        finally:
            reporter.finish()
        if not as_json:
            if hint := source.format_hint(all_invalid=result.failed > 0 and not result.imported):
                reporter.warn(hint)
            _print_result(file, result, arguments, console)
        _print_undo(result, arguments, run)
        if options.dry_run:
            report_dry_run(result.check, arguments, console)
        else:
            _await_mirrors(connect(), result, source.folder, arguments, run)
    if result.shortage:
        console.flush()
        raise Full(result.shortage)
    if result.blocked:
        console.flush()
        raise blocked_failure(result.blocked, values=values)
    if result.failed:
        return Exit.FAILED
    return Exit.CONFLICT if arguments.exit_code and result.changes else Exit.DONE


def _print_undo(result: ImportResult, arguments: ImportArguments, run: MultiWrite) -> None:
    """Print the undo, or the JSON that has it. A script's small import prints only one line."""
    console = run.console
    if run.as_json:
        console.say_lines(_json_lines(result, run.undo_fields(), arguments))
    elif replaces(arguments) or console.stdout.isatty():
        console.say_lines(run.undo_lines())
    elif run.journal.writes > 1:
        console.flush()
        for line in run.undo_lines():
            console.warn(line)


def _await_mirrors(
    client: ToolClient,
    result: ImportResult,
    folder: str,
    arguments: ImportArguments,
    run: MultiWrite,
) -> None:
    """Wait until the import is in force. A deploy does that even if it has written nothing."""
    if (sent := result.written) and sent.keys:
        revision = run.journal.last_revision
        await_rollout(
            client,
            arguments,
            run.console,
            keys=sent.keys,
            prefix=sent.rest_prefix,
            revision=revision,
        )
    elif result.replaced:
        report_standing(client, arguments, run.console, prefix=folder)


@contextmanager
def _connect(arguments: ImportArguments, console: Console) -> Iterator[ToolClient]:
    is_optional = is_cluster_optional(arguments)
    connection = arguments.connection
    if connection.why_unusable:
        raise ToolError(connection.why_unusable)
    user = connection.user
    if is_optional and user and not (connection.token_file or password_file_of(user, connection)):
        raise ToolError(
            "a dry run does not prompt for a password; set KVORUM_PASSWORD_FILE, or run "
            "`kvorum login` and omit the user"
        )
    with (
        ToolClient(one_round=is_optional, **options_of(connection)) as client,
        graceful_termination(),
    ):
        ask_applications(client, arguments, console)
        yield client


def _without_prepending(arguments: ImportArguments) -> str:
    """Return the running command with --only in place of --prefix."""
    only = max(arguments.only or "", arguments.prefix, key=len)  # the narrower one
    without = arguments.invocation.without_option("--prefix").without_option("--only")
    return without.repeated(*shell.option("--only", only))


def _json_lines(
    result: ImportResult, undo: dict[str, object], arguments: ImportArguments
) -> Iterable[str]:
    fields = {"imported": result.imported, "failed": result.failed, "failures": result.failures}
    fields |= {"leftOut": result.skipped.count, "dryRun": arguments.dry_run}
    if result.replaced or result.deleted:
        fields["deleted"] = result.deleted
    if result.replaced:
        fields["revision"] = result.replaced.revision
    if result.replaced or any(undo.values()):
        fields |= undo
    if result.kept is not None:
        fields["kept"] = [
            store_change_fields(each, values=arguments.values) for each in result.kept
        ]
    if result.leased:
        fields["leased"] = result.leased
    if result.revert_limits:
        fields |= result.revert_limits.fields()
    if arguments.dry_run:
        fields["check"] = result.check
    if result.why_not_compared:
        fields["notCompared"] = result.why_not_compared
    if result.changes is None:
        return [json_block(fields)]
    changes = (change_fields(change, values=arguments.values) for change in result.changes)
    return json_block_with_list(fields, "changes", changes)


def _print_result(
    file: str, result: ImportResult, arguments: ImportArguments, console: Console
) -> None:
    console.say_lines(
        change_lines(result.changes or (), values=shows_values(arguments, console.stdout))
    )
    console.say_lines(kept_lines(result.kept or ()))
    console.say_lines(leased_lines(result.leased))
    if result.revert_limits:
        console.say_lines(result.revert_limits.lines())
    if result.rewritten:
        console.say(
            f"would rewrite {counted(result.rewritten, 'key')} with the same value, which wakes "
            "watchers and uses up history; --replace skips such keys, but deletes those that the "
            "file lacks"
        )
    verb = "would import" if arguments.dry_run else "imported"
    done = f"{verb} {counted(result.imported, 'key')} from {printable(file)}"
    failed = f"; {result.failed} failed" if result.failed else ""
    effect = _effect(result, dry_run=arguments.dry_run)
    if result.kept:
        effect += f"; {len(result.kept)} kept"
    console.say(f"{done}{effect}{result.skipped.summary}{failed}")
    if result.why_not_compared:
        console.say(f"not compared with the cluster: {printable(result.why_not_compared)}")


def _effect(result: ImportResult, *, dry_run: bool) -> str:
    if result.changes is None:
        return f"; {result.deleted} deleted" if result.deleted else ""
    if not result.changes and result.rewritten:
        return "; no value differs"
    if not result.changes:
        return "; nothing would change" if dry_run else "; nothing changed"
    revisions = result.replaced.writes if result.replaced else ()
    return f"; {change_counts(result.changes, revisions)}"
