"""The `import --from-etcd` and `export --to-etcd` commands."""

import asyncio
import ssl
from collections.abc import Container, Mapping
from dataclasses import replace
from functools import partial
from typing import Final

from kvorum.bulk.formats.entries import Entry
from kvorum.bulk.history.authors import last_changes
from kvorum.bulk.history.past_states import OtherAuthors
from kvorum.bulk.key_changes import KeyChange
from kvorum.bulk.selection import Scope
from kvorum.bulk.writing.journal import Journal
from kvorum.bulk.writing.whole_check import WholeCheck
from kvorum.cli.changes.previews import change_fields, change_lines, confirm, leased_lines
from kvorum.cli.credentials import first_line, prompt_password
from kvorum.cli.errors import CommandFailed
from kvorum.cli.mirrors.rollout import RolloutWait
from kvorum.cli.mirrors.writes import report_dry_run
from kvorum.cli.mirrors.written_keys import WrittenKeys
from kvorum.cli.multi_write import MultiWrite
from kvorum.cli.output import Result, counted, json_block
from kvorum.cli.parsers.changes import (
    EtcdAddresses,
    ExportArguments,
    ImportArguments,
    MigrationArguments,
)
from kvorum.cli.progress import ConsoleReporter
from kvorum.cli.session import ask_applications, options_of, timeout_of
from kvorum.cli.shell_commands import option, prefix_problem
from kvorum.cli.signals import ENDING, Interrupted, handling
from kvorum.cli.stdio import Console, Exit
from kvorum.client import AsyncClient
from kvorum.client.environment import ClientOptions
from kvorum.client.state import tls_context
from kvorum.client.tool_client import ToolClient
from kvorum.migration.etcd_store import StoreFailed, Unreachable, WriteRejected
from kvorum.migration.migrator import Migrator
from kvorum.migration.session import Migration, MigrationOptions, key_text
from kvorum.util.reporting import InvalidOption, ToolError

FAILURES_LISTED: Final = 1000


class _MigrationRun(MultiWrite):
    def __init__(self, arguments: MigrationArguments, console: Console) -> None:
        super().__init__(arguments, console)
        self._etcd_user = arguments.etcd_user

    def finish_command(self) -> str:
        name, colon, _password = (self._etcd_user or "").partition(":")
        if not colon:
            return self.invocation.repeated()
        return self.invocation.without_option("--etcd-user").repeated(*option("--etcd-user", name))


def run_from_etcd(etcd: EtcdAddresses, arguments: ImportArguments, console: Console) -> int:
    others = (arguments.file, arguments.format, arguments.prefix, arguments.exit_code)
    if any(others) or arguments.again:
        raise InvalidOption(
            "--from-etcd accepts --only PREFIX, --once, --replace and --dry-run, but no file "
            "options"
        )
    console = console.outliving_reader()
    options = _options_of(etcd, arguments, arguments.only or "", is_import=True)
    connection = options_of(arguments.connection)
    warn = ConsoleReporter(console, as_json=arguments.output == "json").warning
    with ToolClient(**connection) as client:
        ask_applications(client, arguments, console)
        check = WholeCheck(client, warn, prefix=options.prefix)
        preview = partial(
            _preview, options, connection, arguments, console, client=client, check=check
        )
        if arguments.dry_run:
            preview()
            return Exit.DONE
        if arguments.replace and console.stdin.isatty() and not arguments.yes:
            preview()
        elif check.needs_changes:
            _compare(check, {}, options, connection, console)
        if check.ask() is None and check.needs_changes:
            warn("this copy is not checked, because the running applications cannot be asked")
        run = _MigrationRun(arguments, console)
        code = _migrate(run, options, connection)
        if run.journal.changes:
            written = WrittenKeys((), options.prefix, run.journal.last_revision)
            RolloutWait(client, arguments, console, written).run()
        return code


def run_to_etcd(etcd: EtcdAddresses, arguments: ExportArguments, console: Console) -> int:
    others = (arguments.format, arguments.strip, arguments.leased, arguments.revision)
    if any(others) or arguments.file != "-":
        raise InvalidOption(
            "--to-etcd accepts --prefix PREFIX, --once and --replace, but no file options"
        )
    options = _options_of(etcd, arguments, arguments.prefix, is_import=False)
    run = _MigrationRun(arguments, console.outliving_reader())
    return _migrate(run, options, options_of(arguments.connection))


def _options_of(
    etcd: EtcdAddresses, arguments: MigrationArguments, prefix: str, *, is_import: bool
) -> MigrationOptions:
    if arguments.replace and (problem := prefix_problem(prefix)):
        way = ". If the keys contain the *, omit --replace" if "*" in prefix else ""
        raise InvalidOption(problem + way)
    return MigrationOptions(
        is_import=is_import,
        addresses=etcd.addresses,
        timeout_s=timeout_of(arguments.connection),
        credentials=_credentials_of(arguments),
        tls=_tls_of(etcd, arguments),
        prefix=prefix,
        once=arguments.once,
        replace=arguments.replace,
    )


def _compare(
    check: WholeCheck,
    changed_keys: Container[str],
    options: MigrationOptions,
    connection: ClientOptions,
    console: Console,
) -> Migration:
    """Find the writes of an import's first copy, and add them to ``check``."""
    found = Migration(replace(options, dry_run=True), ConsoleReporter(console), Journal())
    found.changed_keys = changed_keys
    found.on_change = check.add
    asyncio.run(_until_signal(found, connection))
    return found


def _preview(
    options: MigrationOptions,
    connection: ClientOptions,
    arguments: ImportArguments,
    console: Console,
    *,
    client: ToolClient,
    check: WholeCheck,
) -> None:
    """List the stored keys that an import would replace. Outside a dry run, ask to continue."""
    authors = _other_authors(client, options.prefix)
    found = _compare(check, authors, options, connection, console)
    listed = _replaced(found, authors)
    deletes = found.to_delete
    effect = f"write {counted(found.to_write, 'key')}, and delete {len(deletes)} that etcd lacks"
    leased = found.leased_keys()
    lines = [
        *change_lines(listed, values=False),
        *leased_lines(leased),
        *found.revert_limits.lines(),
    ]
    if deletes and not options.prefix:
        lines.append("To leave other teams' keys alone, copy only one prefix, with --only PREFIX.")
    if not arguments.dry_run:
        console.warn("\n".join([*lines, f"This will {effect}."]))
        confirm("Replace the keys?", console)
        return
    report = check.ask_for_dry_run()
    changes = [change_fields(change, values=False) for change in listed]
    fields = {
        "imported": found.to_write,
        "deleted": len(deletes),
        "dryRun": True,
        "changes": changes,
        "check": report,
        **({"leased": leased} if leased else {}),
        **found.revert_limits.fields(),
    }
    Result(fields, "\n".join([*lines, f"would {effect}"])).print(arguments.output, console)
    report_dry_run(report, arguments, console)


def _other_authors(client: ToolClient, prefix: str) -> dict[str, str]:
    """Return the author of each key whose last change is another user's."""
    authors = OtherAuthors(client)
    last = last_changes(client, Scope(prefix, is_prefix=True))
    return {key: author for key, past in last.items() if (author := authors.of_change(past))}


def _replaced(found: Migration, authors: Mapping[str, str]) -> list[KeyChange]:
    """Return the overwrites, the deletes, and the writes that undo another user's delete."""
    value = Entry(0, "", b"")  # The preview shows none.
    changes = [
        *(KeyChange(key, None, value) for key in found.to_recreate),
        *(KeyChange(key, value, value) for key in found.to_overwrite),
        *(KeyChange(key, value, None) for key in found.to_delete),
    ]
    return [change._replace(author=authors.get(change.key, "")) for change in changes]


def _migrate(run: _MigrationRun, options: MigrationOptions, connection: ClientOptions) -> int:
    """Run a migration, and return its exit code. It returns only with --once."""
    reporter = ConsoleReporter(run.console, as_json=run.as_json)
    migration = Migration(options, reporter, run.journal)
    with run.running():
        try:
            asyncio.run(_until_signal(migration, connection))
            run.journal.mark_complete()
        finally:
            _print_result(migration, reporter, run)
    return Exit.FAILED if migration.migrator and migration.migrator.failures else Exit.DONE


async def _until_signal(migration: Migration, connection: ClientOptions) -> None:
    """Run the migration. SIGTERM and SIGHUP cancel it, as asyncio does for Ctrl-C."""
    loop, task = asyncio.get_running_loop(), asyncio.current_task()
    numbers: list[int] = []

    def end(number: int, _frame: object) -> None:
        numbers.append(number)
        if task is not None:
            loop.call_soon_threadsafe(task.cancel)

    with handling(ENDING, end):
        try:
            async with AsyncClient(**connection) as client:
                await migration.run(client)
        except (Unreachable, WriteRejected, StoreFailed) as error:
            code = Exit.UNAVAILABLE if isinstance(error, Unreachable) else Exit.FAILED
            raise CommandFailed(code, str(error)) from error
        except asyncio.CancelledError:
            if numbers:
                raise Interrupted(numbers[0]) from None
            raise


def _print_result(migration: Migration, reporter: ConsoleReporter, run: MultiWrite) -> None:
    """Print the revision reached and the failed keys, unless the migration never started."""
    migrator = migration.migrator
    if migrator is None or not (migrator.revision or migrator.keys):
        return
    reporter.finish()
    if reporter.as_json:
        reporter.console.say(json_block(_result_fields(migration, migrator, run)))
        return
    reporter.console.say_lines(leased_lines(migration.leased_keys()))
    handover = migration.handover
    if handover and (handover.added_users or handover.added_roles):
        users, roles = handover.added_users, handover.added_roles
        reporter.warn(f"added {counted(users, 'user')} and {counted(roles, 'role')} to etcd")
    for text in migration.not_copied():
        reporter.warn(f"not copied: {text}")
    for line in run.undo_lines() if run.journal.is_complete else ():
        reporter.console.warn(line)
    reporter.console.say(_summary(migration, migrator))


def _result_fields(migration: Migration, migrator: Migrator, run: MultiWrite) -> dict[str, object]:
    failures = [{"key": key_text(key), "error": why} for key, why in migrator.failures.items()]
    fields: dict[str, object] = {"revision": migrator.revision, "failed": len(failures)}
    fields["failures"] = failures[:FAILURES_LISTED]
    if migration.source_revision:
        fields["sourceRevision"] = migration.source_revision
    if handover := migration.handover:
        fields |= {"addedUsers": handover.added_users, "addedRoles": handover.added_roles}
    fields |= {"deleted": migrator.surplus, "notCopied": migration.not_copied()}
    if leased := migration.leased_keys():
        fields["leased"] = leased
    if run.journal.changeset is not None:
        fields |= run.undo_fields()
    return fields


def _summary(migration: Migration, migrator: Migrator) -> str:
    source, target = migration.names
    if not migrator.revision:
        return f"{target} may be missing keys from {source}"
    line = f"every key up to revision {migrator.revision} of {source} is in {target}"
    if migrator.failures:
        line += f", except for {counted(len(migrator.failures), 'key')}"
    if migrator.surplus:
        line += f"; deleted {counted(migrator.surplus, 'key')} that {source} does not have"
    if migration.source_revision:
        line += f"; {source} is at revision {migration.source_revision}"
    return line


def _tls_of(etcd: EtcdAddresses, arguments: MigrationArguments) -> ssl.SSLContext | None:
    """Return the TLS context for etcd, or None for plain HTTP. Raises InvalidRequest."""
    files = arguments.etcd_cacert, arguments.etcd_cert, arguments.etcd_key
    if etcd.by_tls:
        return tls_context(("https://",), *files)
    if any(files):
        raise InvalidOption("the etcd certificate options require an https:// address")
    return None


def _credentials_of(arguments: MigrationArguments) -> tuple[str, str] | None:
    """Return the user name and password for etcd, prompting for the password if necessary."""
    user, file = arguments.etcd_user, arguments.etcd_password_file
    if not user:
        if file:
            raise InvalidOption("--etcd-password-file requires --etcd-user")
        return None
    if file:
        return user, first_line(file)
    name, colon, password = user.partition(":")  # as in etcdctl
    if not colon:
        try:
            password = prompt_password(f"Password for {name} on etcd: ")
        except ToolError:
            raise InvalidOption(
                "without a terminal, --etcd-user needs --etcd-password-file"
            ) from None
    return name, password
