"""The `kvorum import` command."""

from argparse import Namespace
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from kvorum.bulk.importing import FileImport, ImportOptions, ImportResult, Replaced
from kvorum.bulk.replacing import PartlyApplied
from kvorum.bulk.source import Source, SourceOptions
from kvorum.cli.console import Console, Exit
from kvorum.cli.errors import partial_failure
from kvorum.cli.output import counted, json_block, printable
from kvorum.cli.parsers.common import load
from kvorum.cli.progress import ConsoleReporter
from kvorum.cli.session import options_of, reports_errors
from kvorum.cli.signals import graceful_termination
from kvorum.client import Client
from kvorum.util.reporting import InvalidOption


@reports_errors
def run_import(arguments: Namespace, console: Console) -> int:
    """Import keys. Exit with code 1 if any entry failed."""
    if arguments.etcd:
        if arguments.flatten or arguments.document:
            raise InvalidOption(
                f"--{'flatten' if arguments.flatten else 'document'} requires a FILE"
            )
        return load(".migration:run_from_etcd")(arguments, console)
    if not arguments.file:
        raise InvalidOption("give a FILE, - for standard input, or --from-etcd HOST:PORT")
    if arguments.only is not None or arguments.once:
        raise InvalidOption("--only and --once require --from-etcd")
    reading = SourceOptions(
        form=arguments.format,
        prefix=arguments.prefix,
        document=arguments.document,
        flatten=arguments.flatten,
        raw=arguments.raw,
    )
    options = ImportOptions(
        batch=arguments.batch,
        parallel=arguments.parallel,
        replace=arguments.replace,
        dry_run=arguments.dry_run,
        again=arguments.again,
    )
    source = Source(arguments.file, reading, console.stdin)
    as_json = arguments.output == "json"
    reporter = ConsoleReporter(console, as_json=as_json)
    try:
        result = FileImport(source, options, partial(_connect, arguments), reporter).run()
    except PartlyApplied as partly:
        raise partial_failure(partly.error, str(partly), hint=partly.hint) from partly.error
    finally:
        reporter.finish()
    _print_warnings(source, ConsoleReporter(console, as_json=as_json))
    if as_json:
        console.say(_as_json(result, dry_run=options.dry_run))
    else:
        if hint := source.format_hint(all_invalid=result.failed > 0 and not result.imported):
            reporter.warn(hint)
        console.say(_summary(result, source.name, dry_run=options.dry_run))
    return Exit.FAILED if result.failed else Exit.DONE


@contextmanager
def _connect(arguments: Namespace) -> Iterator[Client]:
    with Client(**options_of(arguments)) as client, graceful_termination():
        yield client


def _print_warnings(source: Source, warnings: ConsoleReporter) -> None:
    if (prefix := source.prefix) and not prefix.endswith("/"):
        text = f"--prefix does not end in /, so a key such as port is stored as {prefix}port"
        warnings.add({"warning": text}, printable(text))
    for line, text in sorted(source.warnings):
        warnings.add({"line": line, "warning": text}, f"line {line}: {printable(text)}")
    warnings.finish()


def _as_json(result: ImportResult, *, dry_run: bool) -> str:
    fields = {"imported": result.imported, "failed": result.failed, "failures": result.failures}
    fields |= {"leftOut": result.skipped.count, "dryRun": dry_run}
    if result.replaced:
        fields |= {"deleted": result.replaced.deleted, "revision": result.replaced.revision}
    return json_block(fields)


def _summary(result: ImportResult, name: str, *, dry_run: bool) -> str:
    verb, keys = "would import" if dry_run else "imported", counted(result.imported, "key")
    replaced = f"; {_replacement(result.replaced, dry_run=dry_run)}" if result.replaced else ""
    failed = f"; {result.failed} failed" if result.failed else ""
    return f"{verb} {keys} from {printable(name)}{replaced}{result.skipped.summary}{failed}"


def _replacement(replaced: Replaced, *, dry_run: bool) -> str:
    if dry_run:
        return f"would change {replaced.pending} and delete {replaced.deleted}"
    writes = replaced.transactions
    when = f"at revision {replaced.revision}" if writes == 1 else f"in {writes} transactions"
    return f"deleted {replaced.deleted}, {when}" if writes else "nothing changed"
