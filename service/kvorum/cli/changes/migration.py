"""The `import --from-etcd` and `export --to-etcd` commands."""

import asyncio
import ssl
from typing import Final

from kvorum.cli.changes.declarations import ExportArguments, ImportArguments, MigrationArguments
from kvorum.cli.credentials import first_line, prompt_password
from kvorum.cli.declarations import ClientArguments
from kvorum.cli.errors import CommandFailed
from kvorum.cli.multi_write import MultiWrite
from kvorum.cli.output import counted, json_block
from kvorum.cli.parsers.changes import EtcdAddresses
from kvorum.cli.progress import ConsoleReporter
from kvorum.cli.session import options_of, timeout_of
from kvorum.cli.shell_commands import Invocation, option
from kvorum.cli.signals import ENDING, Interrupted, handling
from kvorum.cli.stdio import Console, Exit
from kvorum.cli.wildcards import prefix_warning
from kvorum.client import AsyncClient
from kvorum.client.state import tls_context
from kvorum.etcd.remote import StoreFailed, Unreachable, WriteRejected
from kvorum.migration.migrator import Migrator
from kvorum.migration.session import Migration, MigrationOptions, key_text
from kvorum.util.reporting import InvalidOption, ToolError

FAILURES_LISTED: Final = 1000


class _MigrationRun(MultiWrite):
    def __init__(
        self, invocation: Invocation, console: Console, *, as_json: bool, etcd_user: str | None
    ) -> None:
        super().__init__(invocation, console, as_json=as_json)
        self._etcd_user = etcd_user

    def finish_command(self) -> str:
        name, colon, _password = (self._etcd_user or "").partition(":")
        if not colon:
            return self.invocation.repeated()
        return self.invocation.without_option("--etcd-user").repeated(*option("--etcd-user", name))


def run_from_etcd(etcd: EtcdAddresses, arguments: ImportArguments, console: Console) -> int:
    others = (arguments.file, arguments.format, arguments.prefix, arguments.dry_run)
    if any(others) or arguments.again:
        raise InvalidOption(
            "--from-etcd accepts --only PREFIX, --once and --replace, but no file options"
        )
    return _run(etcd, arguments, console, arguments.only or "", is_import=True)


def run_to_etcd(etcd: EtcdAddresses, arguments: ExportArguments, console: Console) -> int:
    others = (arguments.format, arguments.strip, arguments.leased, arguments.revision)
    if any(others) or arguments.file != "-":
        raise InvalidOption(
            "--to-etcd accepts --prefix PREFIX, --once and --replace, but no file options"
        )
    return _run(etcd, arguments, console, arguments.prefix, is_import=False)


def _run(
    etcd: EtcdAddresses,
    arguments: MigrationArguments,
    console: Console,
    prefix: str,
    *,
    is_import: bool,
) -> int:
    console = console.outliving_reader()
    options = MigrationOptions(
        is_import=is_import,
        addresses=etcd.addresses,
        timeout_s=timeout_of(arguments.connection),
        credentials=_credentials_of(arguments),
        tls=_tls_of(etcd, arguments),
        prefix=prefix,
        once=arguments.once,
        replace=arguments.replace,
    )
    reporter = ConsoleReporter(console, as_json=arguments.output == "json")
    if warning := prefix_warning(prefix):  # Now, because the migration runs until it is stopped.
        reporter.add({"warning": warning}, warning)
    run = _MigrationRun(
        arguments.invocation, console, as_json=reporter.as_json, etcd_user=arguments.etcd_user
    )
    migration = Migration(options, reporter, run.journal)
    with run.running():
        try:
            asyncio.run(_until_signal(migration, arguments))
            run.journal.mark_complete()
        except (Unreachable, WriteRejected, StoreFailed) as error:
            code = Exit.UNAVAILABLE if isinstance(error, Unreachable) else Exit.FAILED
            raise CommandFailed(code, str(error)) from error
        finally:
            _print_result(migration, reporter)
    return Exit.FAILED if migration.migrator and migration.migrator.failures else Exit.DONE


async def _until_signal(migration: Migration, arguments: ClientArguments) -> None:
    """Run the migration. SIGTERM and SIGHUP cancel it, as asyncio does for Ctrl-C."""
    loop, task = asyncio.get_running_loop(), asyncio.current_task()
    numbers: list[int] = []

    def end(number: int, _frame: object) -> None:
        numbers.append(number)
        if task is not None:
            loop.call_soon_threadsafe(task.cancel)

    with handling(ENDING, end):
        try:
            async with AsyncClient(**options_of(arguments.connection)) as client:
                await migration.run(client)
        except asyncio.CancelledError:
            if numbers:
                raise Interrupted(numbers[0]) from None
            raise


def _print_result(migration: Migration, reporter: ConsoleReporter) -> None:
    """Print the revision reached and the failed keys, unless the migration never started."""
    migrator = migration.migrator
    if migrator is None or not (migrator.revision or migrator.keys):
        return
    reporter.finish()
    handover = migration.handover
    if not reporter.as_json:
        if handover and (handover.added_users or handover.added_roles):
            users, roles = handover.added_users, handover.added_roles
            reporter.warn(f"added {counted(users, 'user')} and {counted(roles, 'role')} to etcd")
        for text in migration.not_copied():
            reporter.warn(f"not copied: {text}")
        reporter.console.say(_summary(migration, migrator))
        return
    failures = [{"key": key_text(key), "error": why} for key, why in migrator.failures.items()]
    fields: dict[str, object] = {"revision": migrator.revision, "failed": len(failures)}
    fields["failures"] = failures[:FAILURES_LISTED]
    if migration.source_revision:
        fields["sourceRevision"] = migration.source_revision
    if handover:
        fields |= {"addedUsers": handover.added_users, "addedRoles": handover.added_roles}
    fields["notCopied"] = migration.not_copied()
    reporter.console.say(json_block(fields))


def _summary(migration: Migration, migrator: Migrator) -> str:
    source, target = migration.names
    if not migrator.revision:
        return f"{target} may be missing keys from {source}"
    line = f"every key up to revision {migrator.revision} of {source} is in {target}"
    if migrator.failures:
        line += f", except for {counted(len(migrator.failures), 'key')}"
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
