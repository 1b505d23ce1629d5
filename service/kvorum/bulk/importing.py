"""An import: validate a file, write it in batches, resume it if interrupted, and undo it."""

import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from functools import partial
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from msgspec import structs

from kvorum.bulk.batching import OPERATIONS_MAX, Batch, batches
from kvorum.bulk.change_set import KeyChange, count_of
from kvorum.bulk.import_batches import (
    FAILURES_KEPT,
    SUFFIX,
    Failure,
    Importer,
    ImportState,
    Job,
    is_state_of,
    job_of,
    load_state,
    save_state,
)
from kvorum.bulk.journal import Journal, Undo, cluster_uid_of, current_revision
from kvorum.bulk.lookups import leased_count
from kvorum.bulk.readers import Entry, InvalidEntry, Skipped
from kvorum.bulk.reconciling import Plan, Reconciler
from kvorum.bulk.replacing import Entries, first_overlap, replace
from kvorum.bulk.resuming import Differing, compare_written
from kvorum.bulk.selection import Scope
from kvorum.bulk.source import Source
from kvorum.bulk.validating import validate_each
from kvorum.bulk.written_keys import NAMES_BYTES_MAX, WrittenKeys
from kvorum.client.errors import ClientError, InvalidRequest, PermissionDenied, Refused
from kvorum.client.tool_client import ToolClient
from kvorum.storage.new_file import with_ending
from kvorum.util.reporting import InvalidOption, Reporter, ToolError
from kvorum.util.text import common_prefix, counted, printable, shortened

PARALLEL_MAX = 64
NAMED_KEYS_MAX = 1000
_DIFFERING_SHOWN_MAX = 20
_AGAIN = "To write all keys of the file, use --again"


@dataclass(frozen=True, kw_only=True)
class ImportOptions:
    """How to write the entries. ``again`` ignores the position of an interrupted import."""

    batch: int
    parallel: int
    replace: bool = False
    dry_run: bool = False
    again: bool = False
    undo_names_bytes_max: int = NAMES_BYTES_MAX
    # Each of these must accept the resulting keys. They are named as on the command line.
    settings_types: Mapping[str, type] = field(default_factory=dict)


class Replaced(NamedTuple):
    """The keys equal the file at ``revision``, after writes at the revisions ``writes``."""

    revision: int
    writes: Sequence[int] = ()
    undo: Undo | None = None


class SentKeys:
    """A bounded summary of the keys that were sent, by which to find the applications' verdicts.

    ``keys`` has the first ones, and after those one of each further folder. If there are too many
    folders as well, ``rest_prefix`` is the common start of the keys that remain.
    """

    def __init__(self) -> None:
        self.keys: list[str] = []
        self.rest_prefix: str | None = None
        self._folders: set[str] = set()

    def add(self, key: str) -> None:
        folder = key[: key.rfind("/") + 1]
        if len(self.keys) >= NAMED_KEYS_MAX and folder in self._folders:
            return
        if len(self.keys) < 2 * NAMED_KEYS_MAX:
            self.keys.append(key)
            self._folders.add(folder)
        elif self.rest_prefix is None:
            self.rest_prefix = key
        elif not key.startswith(self.rest_prefix):
            self.rest_prefix = common_prefix((self.rest_prefix, key))


class ImportResult(NamedTuple):
    """``changes`` is None unless the file was compared with the cluster.

    It can be iterated repeatedly, and is false if it is empty. A preview's may exceed the memory.
    """

    imported: int
    skipped: Skipped
    failed: int = 0
    failures: Sequence[Failure] = ()
    replaced: Replaced | None = None
    changes: Iterable[KeyChange] | None = None
    deleted: int = 0
    why_not_compared: str = ""
    written: SentKeys | None = None
    lost_leases: int = 0  # keys with a lease among those that were compared
    rewritten: int = 0  # keys that a dry run would write with the value that they have
    differing: Sequence[str] = ()  # keys of an earlier run that others have changed since


class DoubledPrefix(ToolError):
    """--replace would move the keys that the file names to a second copy of the prefix."""


def _written(entries: Entries) -> Entries:
    return {name: entry for name, entry in entries.items() if not entry.is_delete}


def _is_skipped(entry: Entry) -> bool:
    return entry.had_lease or entry.is_record


def _differing_text(differing: Differing) -> str:
    names = [shortened(key, 80) for key in islice(differing.keys, _DIFFERING_SHOWN_MAX)]
    if len(differing) > len(names):
        names.append(f"and {len(differing) - len(names)} more")
    keys = counted(len(differing), "key")
    return (
        f"leaving {keys} that changed after the first run, and not counting them as imported: "
        f"{', '.join(names)}. {_AGAIN}"
    )


class FileImport:
    """One import. It calls ``connect`` only once the file is validated, and only if needed."""

    def __init__(
        self,
        source: Source,
        options: ImportOptions,
        connect: Callable[[], AbstractContextManager[ToolClient]],
        reporter: Reporter,
        journal: Journal,
        *,
        warn: Callable[[str], None] = lambda _text: None,
    ) -> None:
        self._source = source
        self._options = options
        self._connect = connect
        self._reporter = reporter
        self._journal = journal
        self._warn = warn  # Unlike the reporter's warnings, these are JSON lines with -o json.
        folder, name = os.path.split(source.path)
        self._state_file = Path(folder, with_ending(name, SUFFIX))
        self._skipped = Skipped()
        self._invalid = 0
        self._failures: list[Failure] = []  # the first of the invalid entries
        self._differing = Differing()
        self._earlier_start: int | None = None  # the revision before an earlier run's writes
        self._sent = SentKeys()
        self._has_warned_of_state_file = False

    def run(self) -> ImportResult:
        """Import the file. Raises :class:`ToolError` or the client's errors."""
        source = self._source
        options = self._options
        if options.replace and (not source.folder or source.folder[-1].isalnum()):
            raise InvalidOption(
                "--replace deletes all other keys that start with the prefix, so it requires a "
                "--prefix that ends in a separator, such as app/. If the file's keys have that "
                "prefix already, use --only app/ instead"
            )
        if options.batch > OPERATIONS_MAX or options.parallel > PARALLEL_MAX:
            raise InvalidOption(
                f"--batch must be at most {OPERATIONS_MAX}, and --parallel at most {PARALLEL_MAX}"
            )
        if options.settings_types:
            self._validate(options.settings_types)
        if options.replace:
            return self._replace()
        if options.dry_run:
            return self._preview()
        if source.is_stream and source.form != "jsonl":
            source.keep()
        # Read the whole file first, so that nothing is written if it has a fatal error.
        total = None if source.is_stream else sum(1 for _ in source.entries())
        with self._connect() as client:
            if source.is_settings and (source.flattens or source.prefix):
                self._check_overlaps(client)
            return self._load(client, total)

    def entries_by_key(self) -> dict[str, list[Entry]]:
        """Return what an import of the file writes, for its undo. Raises :class:`ToolError`."""
        entries: dict[str, list[Entry]] = {}
        for entry in self._valid_entries():
            entries.setdefault(entry.key, []).append(entry)
        if not entries:
            hint = self._source.format_hint(all_invalid=self._invalid > 0)
            raise ToolError(
                f"{printable(self._source.name)} has no keys to undo; nothing was changed",
                hint=hint or "The undo needs the same input and options as the import.",
            )
        return entries

    def forget_position(self, client: ToolClient) -> None:
        """Remove the saved position of an import that was undone, unless it is another import's."""
        if not self._source.is_stream and is_state_of(self._state_file, partial(self._job, client)):
            self._remove_state()

    def _validate(self, settings_types: Mapping[str, type]) -> None:
        """Raise ``ToolError`` unless each type accepts the keys that the import would leave."""
        folder = self._source.folder
        if not folder:
            raise InvalidOption("--type requires the settings' folder, as --prefix or --only")
        self._source.keep()  # The entries that are written must be those that were validated.
        entries = self._complete_entries()
        kept = []
        self._skipped = Skipped()  # The import counts them again.
        written = list(_written(entries).values())
        with self._connect() as client:
            if not self._options.replace:
                kept = [item for item in client.range(prefix=folder) if item.key not in entries]
            warnings = validate_each(settings_types, folder, kept, written, client)
        for warning in warnings:
            self._reporter.warn(warning)

    def _preview(self) -> ImportResult:
        """Check the file, and compare it with the cluster if that is possible."""
        from kvorum.bulk.preview import Preview  # noqa: PLC0415  # Only this needs sqlite3.

        preview = Preview()
        total = 0
        deleted = 0
        for entry in self._valid_entries():
            preview.add(entry)
            total += 1
            deleted += entry.is_delete
        result = ImportResult(
            total - deleted, self._skipped, self._invalid, self._failures, deleted=deleted
        )
        try:
            with (
                self._connect() as client,
                self._reporter.progress("comparing", total) as on_progress,
            ):
                preview.compare(client, on_progress)
        except (ClientError, ToolError) as error:
            return result._replace(why_not_compared=str(error))
        return result._replace(
            changes=preview, lost_leases=preview.lost_leases, rewritten=preview.rewritten
        )

    def _check_overlaps(self, client: ToolClient) -> None:
        """Look for keys of an earlier import that a mirror would show instead of the new ones.

        Keys may be nested on purpose, so this is an error only with --flatten.
        """
        entries = {entry.key: entry for entry in self._source.entries() if isinstance(entry, Entry)}
        try:
            found = first_overlap(client, self._source.prefix, _written(entries))
        except Refused:  # an invalid key, which the import reports, or a write-only user
            return
        if found is None:
            return
        stored, new = found
        text = printable(
            f"the stored key {stored} conflicts with {new}, so a mirror would fail or show "
            "old values"
        )
        hint = "Delete the key, or use --replace to make the --prefix equal to the file."
        if self._source.flattens:
            raise ToolError(f"{text}. Nothing was imported", hint=hint)
        self._source.warnings.add((entries[new].line, f"{text}. {hint}"))

    def _replace(self) -> ImportResult:
        entries = _written(self._complete_entries())
        prefix = self._source.folder
        check = partial(self._check_doubling, entries)
        with self._connect() as client:
            scope = Scope(prefix, is_prefix=True)
            reconciler = Reconciler(
                client,
                scope,
                entries.values(),
                self._journal,
                keeps_leased=False,
                warn=self._warn,
            )
            if self._options.dry_run:
                plan = reconciler.plan()
                check(plan)
                if shortage := reconciler.shortage(plan):
                    self._warn(shortage)
                replaced = Replaced(plan.revision)
                changes = plan.changes
            else:
                revision = replace(reconciler, check)
                replaced = Replaced(revision, reconciler.revisions, reconciler.undo)
                changes = reconciler.changes
                for change in changes:
                    self._sent.add(change.key)
        deleted = count_of("deleted", changes)
        return ImportResult(
            len(entries),
            self._skipped,
            replaced=replaced,
            changes=changes,
            deleted=deleted,
            written=self._sent,
            lost_leases=leased_count(change.old for change in changes),
        )

    def _check_doubling(self, entries: Entries, found: Plan) -> None:
        """Reject a replacement that deletes the keys which the file names.

        With ``--prefix app/``, an export's ``app/rate`` would become ``app/app/rate``, and the
        stored ``app/rate`` would be deleted.

        A file that also has keys without the prefix may nest some on purpose. It is rejected only
        if no stored key would remain, as with an export of the whole store.
        """
        prefix = self._source.prefix
        deleted = [change.key for change in found.changes if change.new is None]
        named = next((name for name in deleted if prefix + name in entries), None)
        if named and (self._source.doubles_prefix or len(deleted) == found.stored):
            raise DoubledPrefix(
                printable(
                    f"the file's keys already start with {prefix}, so this would delete {named} "
                    f"and write {prefix}{named}; nothing was changed"
                )
            )

    def _complete_entries(self) -> Entries:
        """Read the file for --replace or --type, whose result is wrong if any line is lost."""
        entries = {entry.key: entry for entry in self._valid_entries()}
        name = printable(self._source.name)
        if self._invalid:
            hint = self._source.format_hint(all_invalid=not entries)
            raise ToolError(f"{name} has invalid entries; nothing was changed", hint=hint)
        if self._options.replace and not _written(entries):
            hint = "To delete all keys of a prefix, use `kvorum del --prefix`."
            selected = "" if self._source.folder == self._source.prefix else " that --only selects"
            raise ToolError(f"{name} has no keys{selected}; nothing was changed", hint=hint)
        return entries

    def _valid_entries(self) -> Iterator[Entry]:
        """Yield the entries to write. Count and report the invalid ones."""
        for entry in self._source.entries():
            if isinstance(entry, InvalidEntry):
                self._invalid += 1
                if len(self._failures) < FAILURES_KEPT:
                    self._failures.append(Failure(entry.line, entry.reason))
                self._reporter.failure("", entry.reason, entry.line)
            elif _is_skipped(entry):
                self._count_skipped(entry)
            else:
                yield entry

    def _load(self, client: ToolClient, total: int | None) -> ImportResult:
        state = self._state(client)
        parallel = self._options.parallel
        # Only the complete result was validated, so it is one transaction if it fits.
        batch = OPERATIONS_MAX if self._options.settings_types else self._options.batch
        journal = self._journal
        is_first_run = not state.done and self._earlier_start is None
        names_keys = self._source.is_transient and is_first_run
        written = WrittenKeys(self._options.undo_names_bytes_max if names_keys else 0)
        importer = Importer(
            client, state, parallel, self._report_failure, self._save, journal, written
        )
        remaining = self._with_undo(client, importer, batches(self._remaining(importer), batch))
        try:
            with self._reporter.progress("importing", total) as on_progress:
                importer.run(remaining, on_progress)
        finally:
            self._name_keys_in_undo(importer)
        journal.mark_complete()
        if not self._source.is_stream:
            self._remove_state()
        counts = importer.total
        return ImportResult(
            counts.imported - self._differing.puts,
            self._skipped,
            counts.failed,
            counts.failures,
            deleted=counts.deleted - self._differing.deletes,
            written=self._sent if counts.imported or counts.deleted else None,
            differing=list(self._differing.keys),
        )

    def _with_undo(
        self, client: ToolClient, importer: Importer, remaining: Iterator[Batch]
    ) -> Iterator[Batch]:
        """Yield the batches, and put their undo into the journal before the first one."""
        first = next(remaining, None)
        if first is None:
            return
        revision = importer.state.start_revision
        if revision is None:
            revision = current_revision(client, first.entries[0].key)
        self._journal.begin(self._undo(client, revision))
        if importer.state.done:
            self._journal.announce()
        elif self._earlier_start is None:
            importer.state = structs.replace(importer.state, start_revision=revision)
            if not first.is_last:  # SIGKILL may come before the first position is saved.
                self._save_state(importer.state)
        yield first
        yield from remaining

    def _undo(self, client: ToolClient, revision: int) -> Undo:
        source = self._source
        undo = Undo(revision, cluster_uid=cluster_uid_of(client), leased=None)
        if source.is_transient and source.folder:  # This form needs no input.
            return undo._replace(selection=Scope(source.folder, is_prefix=True))
        return undo._replace(repeats_import=True)

    def _name_keys_in_undo(self, importer: Importer) -> None:
        """Replace an undo that needs the input again with a rollback of the written keys."""
        undo = self._journal.undo
        if undo is None or not (undo.repeats_import and importer.has_ended):
            return
        if selection := importer.written_keys.selection():
            self._journal.correct_undo(undo._replace(selection=selection, repeats_import=False))

    def _remaining(self, importer: Importer) -> Iterator[tuple[int, Entry]]:
        """Yield the valid entries not yet imported, with their positions. Report invalid ones."""
        done = importer.state.done
        for number, entry in enumerate(self._source.entries()):
            if isinstance(entry, Entry) and _is_skipped(entry):
                self._count_skipped(entry)  # Also before ``done``: the state file lacks the count.
                continue
            if number < done:
                continue
            if isinstance(entry, InvalidEntry):
                importer.add_invalid(number, Failure(entry.line, entry.reason))
            else:
                self._sent.add(entry.key)
                yield number, entry

    def _count_skipped(self, entry: Entry) -> None:
        self._skipped.leased += entry.had_lease
        self._skipped.records += entry.is_record

    def _state(self, client: ToolClient) -> ImportState:
        source = self._source
        if source.is_stream:
            return ImportState(Job(0, 0, source.prefix, source.form, ""))
        job = self._job(client)
        if not self._options.again:
            state = load_state(self._state_file, job)
            if not state.done or self._may_continue(client, state):
                self._earlier_start = state.start_revision
                self._journal.is_start_saved = state.start_revision is not None
                return state
        self._remove_state()
        return ImportState(job)

    def _job(self, client: ToolClient) -> Job:
        source = self._source
        cluster = client.cluster.members().cluster_id
        return job_of(source.path, prefix=source.prefix, form=source.conversion, cluster_id=cluster)

    def _may_continue(self, client: ToolClient, state: ImportState) -> bool:
        """Decide whether to continue at a saved position, and report the decision."""
        warn = self._reporter.warn
        entries = f"the first {state.done} entries"
        written = partial(self._written_entries, state)
        try:
            with self._reporter.progress("checking the imported keys", state.done) as on_progress:
                differing = compare_written(client, written, state.start_revision, on_progress)
        except (InvalidRequest, PermissionDenied) as error:
            warn(f"continuing after {entries}")
            warn(f"their keys may have changed, and cannot be read ({error}). {_AGAIN}")
            return True
        if differing is None:
            warn(f"the changes of {entries} are gone; starting over")
            return False
        warn(f"continuing after {entries}")
        if differing:
            for entry in islice(self._source.entries(), state.done, None):
                if isinstance(entry, Entry) and not _is_skipped(entry):
                    differing.discard(entry.key)
        if differing:
            warn(_differing_text(differing))
        self._differing = differing
        return True

    def _written_entries(self, state: ImportState) -> Iterator[tuple[int, Entry]]:
        rejected = {(failure.line, failure.key) for failure in state.failures}
        for number, entry in enumerate(islice(self._source.entries(), state.done)):
            if isinstance(entry, InvalidEntry) or _is_skipped(entry):
                continue
            if (entry.line, entry.key) not in rejected:
                yield number, entry

    def _save(self, state: ImportState) -> None:
        if not self._journal.may_have_changed:  # This run gives a later one nothing to undo.
            state = structs.replace(state, start_revision=self._earlier_start)
        self._save_state(state)

    def _save_state(self, state: ImportState) -> None:
        if self._source.is_stream:
            return
        try:
            save_state(self._state_file, state)
        except OSError as error:
            self._warn_of_state_file("written", error)
        else:
            self._journal.is_start_saved = state.start_revision is not None

    def _remove_state(self) -> None:
        try:
            self._state_file.unlink(missing_ok=True)
        except OSError as error:
            self._warn_of_state_file("removed", error)

    def _warn_of_state_file(self, verb: str, error: OSError) -> None:
        """Warn once about a state file error. The import continues."""
        if not self._has_warned_of_state_file:
            self._reporter.warn(
                f"{self._state_file}, which stores the position of the import, cannot be "
                f"{verb}: {error.strerror}"
            )
        self._has_warned_of_state_file = True

    def _report_failure(self, failure: Failure) -> None:
        self._reporter.failure(failure.key, failure.error, failure.line)
