"""The `kvorum export` command."""

import os
import stat
from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import partial
from itertools import chain
from pathlib import Path

from kvorum.bulk.exporting import (
    INCOMPLETE_LINE,
    FileExport,
    Listing,
    list_prefix,
    marking_failure,
    write_file,
)
from kvorum.bulk.formats.names import format_of
from kvorum.bulk.recovery.lost_writes import Selection, cluster_side, select, source_side
from kvorum.bulk.recovery.merging import Merge, exact_key
from kvorum.bulk.selection import Scope
from kvorum.cli.changes.previews import change_counts, change_fields, change_lines, shows_values
from kvorum.cli.errors import as_failure
from kvorum.cli.keys.starred_prefixes import check_starred, reject_starred
from kvorum.cli.output import counted, json_block, printable
from kvorum.cli.parsers.backup_selection import BackupSelection
from kvorum.cli.parsers.changes import EXPORT_FORMATS, Everything, ExportArguments, has_etcd_options
from kvorum.cli.progress import ConsoleReporter
from kvorum.cli.session import connect, options_of, reports_errors
from kvorum.cli.signals import graceful_termination
from kvorum.cli.stdio import STANDARD_OUTPUTS, Console, Exit, Unprintable
from kvorum.client.errors import PermissionDenied
from kvorum.client.tool_client import ToolClient
from kvorum.storage.new_file import gathered
from kvorum.util.reporting import InvalidOption
from kvorum.util.text import printable_json
lazy from kvorum.cli.backups.point_in_time import keys_of  # not in kvorum-client
lazy from kvorum.cli.changes.migration import run_to_etcd  # needs gRPC

_OTHER_FORMATS = (".xml", ".csv", ".tsv", ".xlsx", ".gz", ".bz2", ".xz", ".zst", ".zip")
PAGE_S = 60.0
"""The default timeout per page. It is long enough for a node restart and an election."""


@reports_errors
def run_export(arguments: ExportArguments, console: Console) -> int:
    """Export keys. Exit with code 1 if some are not valid UTF-8, or the source is incomplete."""
    chosen = arguments.until, arguments.until_revision, arguments.chain, *arguments.identity
    if arguments.source is None and any(option is not None for option in chosen):
        raise InvalidOption("--until, --until-revision, --chain and --identity require --from")
    form = format_of(arguments.file, arguments.format)
    _check_comparison(arguments, form)
    if arguments.source is not None and (arguments.etcd or arguments.revision):
        raise InvalidOption("--from takes --until-revision instead of --revision, and no --to-etcd")
    if arguments.etcd:
        _check_copied_prefix(arguments)
        return run_to_etcd(arguments.etcd, arguments, console)
    if arguments.once or arguments.replace or has_etcd_options(arguments):
        raise InvalidOption("--once, --replace and the --etcd-… options require --to-etcd")
    if arguments.strip and not arguments.prefix:
        raise InvalidOption("--strip requires --prefix")
    suffix = Path(arguments.file).suffix
    if form not in EXPORT_FORMATS or (suffix.lower() in _OTHER_FORMATS and not arguments.format):
        raise InvalidOption(
            f"an export cannot write {printable(suffix)} files. Use a name that ends in .jsonl, "
            ".json, .yaml or .env"
        )
    # A bar would be drawn into the keys, also if a pager or filter shows them.
    is_shown = arguments.file in STANDARD_OUTPUTS and (
        console.stdout.isatty() or _is_pipe(arguments.file, console)
    )
    reporter = ConsoleReporter(
        console,
        as_json=arguments.output == "json",
        shows_progress=not (is_shown and console.stderr.isatty()),
    )
    export = FileExport(
        reporter, form, arguments.prefix, strip=arguments.strip, leased=arguments.leased
    )
    if arguments.file not in STANDARD_OUTPUTS:
        console = console.outliving_reader()
    with graceful_termination(), _marking_failure(arguments.file, console):
        if arguments.source is None:
            with connect(arguments.connection, options_of(arguments.connection)) as client:
                return _export(export, _listing(client, arguments), arguments, console)
        selection = BackupSelection.at_point(arguments.source, arguments)
        return _export_backup(export, selection, arguments, console)


def _marking_failure(file: str, console: Console) -> AbstractContextManager[None]:
    """Mark a failure in a pipe on standard output, even one before the first key.

    A redirected file gets no mark, because a script may append a second attempt to it.
    """

    def write(line: bytes) -> None:
        with suppress(Unprintable):  # The first error is the one to report.
            console.write(line)

    is_piped = file in STANDARD_OUTPUTS and _is_pipe(file, console)
    return marking_failure(write) if is_piped else nullcontext()


def _check_copied_prefix(arguments: ExportArguments) -> None:
    if not (arguments.prefix or isinstance(arguments.prefix, Everything)):
        raise InvalidOption("--prefix is empty; omit it to copy all keys")
    if "*" in arguments.prefix and not arguments.replace:  # --replace rejects every *.
        with connect(arguments.connection, options_of(arguments.connection)) as client:
            check_starred(client, arguments.prefix)


def _check_comparison(arguments: ExportArguments, form: str) -> None:
    if arguments.source is None and arguments.changes:
        raise InvalidOption("--changes requires --from")
    if (arguments.take or arguments.take_all) and not arguments.changes:
        raise InvalidOption("--take and --take-all require --changes")
    if arguments.changes and form != "jsonl":
        raise InvalidOption(
            f"the {form} format cannot hold the deletes of --changes; export to a .jsonl file"
        )


def _export_backup(
    export: FileExport, selection: BackupSelection, arguments: ExportArguments, console: Console
) -> int:
    as_json = arguments.output == "json"
    if not arguments.changes:
        keys = keys_of(selection, arguments.prefix, console, as_json=as_json)
        export.is_complete = keys.is_complete
        items = list(keys)
        code = _export(export, Listing(keys.revision, len(items), items), arguments, console)
    else:
        scope = Scope(arguments.prefix, is_prefix=True)
        with connect(arguments.connection, options_of(arguments.connection)) as client:
            stored = client.count(prefix=arguments.prefix)  # It fails before the source is loaded.
            keys = keys_of(selection, arguments.prefix, console, as_json=as_json)
            if not stored and next(iter(keys), None) is None:
                reject_starred(arguments.prefix)
            cluster = cluster_side(client, scope, export.reporter, _page_timeout_s(arguments))
        merge = Merge(source_side(keys, scope), cluster)
        source_notes = []
        if keys.has_other_copies:
            last = keys.last_entry
            source_notes.append(other_copies_note(keys.cluster_id, last.term, last.index))
        code = _export_changes(export, merge, source_notes, arguments, console)
    return code if keys.is_complete else Exit.FAILED


def _export_changes(
    export: FileExport,
    merge: Merge,
    source_notes: list[str],
    arguments: ExportArguments,
    console: Console,
) -> int:
    selection = select(merge, export.covers, set(arguments.take), takes_all=arguments.take_all)
    written = export.run_changes(selection.taken, partial(_write, export, arguments.file, console))
    selection = selection._replace(taken=written)
    notes = [*merge_notes(merge, selection), *source_notes]
    is_piped = arguments.file in STANDARD_OUTPUTS
    say = console.warn if is_piped else console.say
    if arguments.output == "json":
        counts = {"exported": export.exported, "leftOut": export.skipped.count}
        fields = merge_fields(merge, selection, values=arguments.values)
        say(json_block({**counts, "revision": merge.source.revision, **fields, "notes": notes}))
    else:
        where = "" if is_piped else f" to {printable(arguments.file)}"
        kinds = change_counts([step.change for step in written])
        say(f"exported {counted(len(written), 'change')}{where}: {kinds}{export.skipped.summary}")
        values = shows_values(arguments, console.stderr if is_piped else console.stdout)
        say("\n".join([*merge_lines(selection, values=values), *notes]))
    return Exit.FAILED if export.skipped.not_utf8 else Exit.DONE


def _export(
    export: FileExport, listing: Listing, arguments: ExportArguments, console: Console
) -> int:
    if not listing.total:
        reject_starred(export.prefix)
    revision = export.run(listing, partial(_write, export, arguments.file, console))
    _print_result(export, revision, arguments, console)
    return Exit.FAILED if export.skipped.not_utf8 else Exit.DONE


def _page_timeout_s(arguments: ExportArguments) -> float:
    return PAGE_S if arguments.connection.timeout_s is None else arguments.connection.timeout_s


def _listing(client: ToolClient, arguments: ExportArguments) -> Listing:
    prefix = arguments.prefix
    try:
        return list_prefix(client, prefix, arguments.revision or 0, _page_timeout_s(arguments))
    except PermissionDenied as denied:
        if prefix:
            raise
        failure = as_failure(denied)
        failure.hint = "Or use --prefix to export a part that you may read; see `kvorum whoami`."
        raise failure from denied


def _is_pipe(file: str, console: Console) -> bool:
    try:
        status = (
            os.fstat(console.stdout.fileno()) if file in STANDARD_OUTPUTS else Path(file).stat()
        )
    except OSError:  # a new file, or a stream in memory
        return False
    return stat.S_ISFIFO(status.st_mode) or stat.S_ISSOCK(status.st_mode)


def _write(export: FileExport, file: str, console: Console, parts: Iterable[bytes]) -> None:
    # A file with the remains of a damaged source stays valid, because its author sees the error.
    if not export.is_complete and _is_pipe(file, console):
        parts = chain(parts, [INCOMPLETE_LINE])
    if file in STANDARD_OUTPUTS:
        if console.stdout.isatty():  # Elsewhere, an import must get each value's exact bytes.
            escaped = printable_json if export.form in ("json", "jsonl") else _printable_lines
            parts = (escaped(part.decode()).encode() for part in parts)
        for part in gathered(parts):
            console.write(part)
    else:
        write_file(Path(file), parts)


def _printable_lines(text: str) -> str:
    return "\n".join(map(printable, text.split("\n")))


def _print_result(
    export: FileExport, revision: int, arguments: ExportArguments, console: Console
) -> None:
    """Print how many keys were exported and skipped, to stderr if the keys went to stdout."""
    say = console.warn if arguments.file in STANDARD_OUTPUTS else console.say
    if arguments.output == "json":
        counts = {"exported": export.exported, "leftOut": export.skipped.count}
        say(json_block({**counts, "revision": revision}))
        return
    keys = counted(export.exported, "key")
    where = "" if arguments.file in STANDARD_OUTPUTS else f" to {printable(arguments.file)}"
    say(f"exported {keys} at revision {revision}{where}{export.skipped.summary}")


# --- The output of --changes ---------------------------------------------------------------


def merge_fields(merge: Merge, selection: Selection, *, values: bool) -> dict[str, object]:
    lists = {
        "changes": selection.taken,
        "conflicts": selection.conflicts,
        "uncertain": selection.uncertain,
    }
    fields: dict[str, object] = {
        name: [change_fields(step.change, values=values) for step in steps]
        for name, steps in lists.items()
    }
    return fields | {
        "possiblyDeleted": [step.item.key for step in merge.possibly_deleted],
        "commonRevision": {"min": merge.earliest, "max": merge.latest},
        "clusterRevision": merge.cluster.revision,
    }


def merge_lines(selection: Selection, *, values: bool) -> Iterator[str]:
    for heading, steps in (
        ("An import of the file makes these changes:", selection.taken),
        ("These conflicts are left out, because both sides changed the key:", selection.conflicts),
        ("These conflicts are left out, because either side may be newer:", selection.uncertain),
    ):
        if steps:
            yield heading
            lines = change_lines([step.change for step in steps], values=values)
            yield from (f"  {line}" for line in lines)
    if selection.conflicts or selection.uncertain:
        yield "To use the source's version, repeat the export with --take KEY or --take-all."


def merge_notes(merge: Merge, selection: Selection) -> Iterator[str]:
    """Say where the histories parted. Add a caveat only if it concerns a key."""
    if not merge.is_related:
        yield (
            "The common point is unknown: no write is on both sides. Check that the source "
            "belongs to this cluster."
        )
    elif merge.earliest == merge.latest:
        yield f"The histories parted after revision {merge.earliest}."
    else:
        yield f"The histories parted between revisions {merge.earliest} and {merge.latest}."
    origin = merge.cluster.origin
    if selection.uncertain and origin and origin.backup_revision > merge.source.revision:
        yield (
            f"The source ends at revision {merge.source.revision}, before the backup from which "
            f"the cluster was restored ({origin.backup_revision}), so its values may be outdated."
        )
    if any(merge.is_from_backup(exact_key(step.item)) for step in selection.uncertain):
        yield "The source was restored from a backup, whose values do not count as its changes."
    if merge.possibly_deleted:
        keys = counted(len(merge.possibly_deleted), "key")
        yield (
            f"The source's history starts at revision {merge.source.oldest_revision}. Before that, "
            f"it may have deleted {keys} of the cluster, which the import keeps and -o json lists."
        )
    adds_keys = any(step.old is None for step in selection.taken)
    if adds_keys and not merge.knows_cluster_deletes:
        yield (
            f"The cluster's history starts at revision {merge.cluster.oldest_revision}. It is "
            "unknown whether it had and deleted any of the added keys before that."
        )


def other_copies_note(cluster_id: str, term: int, index: int) -> str:
    """Say how to find the newest copy. No directory shows what its peers accepted without it."""
    return (
        f"The source is one node's copy of cluster {cluster_id}, up to index {index} of term "
        f"{term}. Other nodes may have later writes. Before you import, run `kvorum snapshot "
        "status DIR` on each copy of the lost data, and export from the one with the highest term "
        "and, among those, the highest index."
    )
