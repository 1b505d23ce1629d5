"""An import: validate a file, write it in batches, and resume it if interrupted."""

from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cached_property, partial
from itertools import chain, islice
from typing import NamedTuple

from kvorum.bulk.deploys.conflicts import StoreChange
from kvorum.bulk.deploys.merging import Deploy
from kvorum.bulk.formats.entries import Entry, InvalidEntry, Skipped
from kvorum.bulk.formats.source import DoubledPrefix, Source
from kvorum.bulk.formats.spool import Spool, Spooled
from kvorum.bulk.history.authors import last_changes
from kvorum.bulk.history.past_states import OtherAuthors
from kvorum.bulk.key_changes import (
    KeyChange,
    Sameness,
    SentKeys,
    count_of,
    is_equivalent,
    is_equivalent_to_text,
)
from kvorum.bulk.planning.lookups import first_overlap
from kvorum.bulk.planning.plain_text import as_stored, plain_types_of_entries
from kvorum.bulk.planning.reconciling import Plan, Reconciler, replace
from kvorum.bulk.planning.revert_limits import RevertLimits
from kvorum.bulk.planning.room import check_quotas, import_shortage
from kvorum.bulk.resuming import CannotResume, interrupted_replacement, written_positions
from kvorum.bulk.selection import Scope
from kvorum.bulk.settings_types.validating import NoKeys, Validators
from kvorum.bulk.writing.batching import (
    OPERATIONS_MAX,
    Batch,
    ValueLimits,
    batches,
    change_of,
    check_accepted,
)
from kvorum.bulk.writing.import_batches import (
    FAILURES_KEPT,
    Failure,
    Importer,
    ImportState,
    Job,
    job_of,
    load_state,
    save_state,
    state_file_of,
)
from kvorum.bulk.writing.journal import Journal, StepRejected
from kvorum.bulk.writing.whole_check import check_dry_run, checked_whole
from kvorum.client.errors import (
    ClientError,
    Conflict,
    Refused,
    SettingsRejected,
)
from kvorum.client.model import KeyValue
from kvorum.client.sync.changesets import Changeset
from kvorum.client.tool_client import ToolClient
from kvorum.schemas.lease_ids import has_own_ttl
from kvorum.util.reporting import InvalidOption, Reporter, ToolError
from kvorum.util.text import ends_in_separator, printable
lazy from kvorum.bulk.planning.preview import Preview
lazy from kvorum.schemas.checks import CheckReport

PARALLEL_MAX = 64


@dataclass(frozen=True, kw_only=True)
class ImportOptions:
    """How to write the entries. ``again`` ignores the position of an interrupted import."""

    batch: int
    parallel: int
    replace: bool = False
    merge: bool = False  # with ``replace``: keep what has changed only in the store
    dry_run: bool = False
    again: bool = False
    must_compare: bool = False  # A dry run fails unless it can read the cluster.
    validators: Validators = field(default_factory=Validators)


class Replaced(NamedTuple):
    """The keys equal the file at ``revision``, after writes at the revisions ``writes``."""

    revision: int
    writes: Sequence[int] = ()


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
    revert_limits: RevertLimits | None = None  # of a dry run
    leased: Sequence[str] = ()  # keys that --replace has left alone, because they have a lease
    blocked: Sequence[KeyChange] = ()  # those of them that the file has with another value
    rewritten: int = 0  # keys that a dry run would write with the value that they have
    kept: Sequence[StoreChange] | None = None  # of a merge
    shortage: str = ""  # the limit that would reject the changes of a dry run
    check: CheckReport | None = None  # of a dry run, if the applications could be asked


def _written(entries: Mapping[str, Entry]) -> Mapping[str, Entry]:
    return {name: entry for name, entry in entries.items() if not entry.is_delete}


def _is_skipped(entry: Entry) -> bool:
    return entry.had_lease or entry.is_record


def _read_ahead(held: list[Batch], remaining: Iterator[Batch]) -> Iterator[Entry]:
    """Yield the entries of the held batches, and then of further ones, which are held too."""
    for batch in held:
        yield from batch.entries
    for batch in remaining:
        held.append(batch)
        yield from batch.entries


class FileImport:
    """One import. It calls ``connect`` only once the file is validated, and only if needed.

    ``connect`` returns the same client each time, which the caller closes.
    """

    def __init__(
        self,
        source: Source,
        options: ImportOptions,
        connect: Callable[[], ToolClient],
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
        self._state_file = state_file_of(source.path)
        self._skipped = Skipped()
        self._invalid = 0
        self._failures: list[Failure] = []  # the first of the invalid entries
        self._sent = SentKeys()
        self._continued = 0  # the changeset of an interrupted run
        self._has_warned_of_state_file = False
        self._lookup_error: ClientError | ToolError | None = None  # of a dry run

    def run(self) -> ImportResult:
        """Import the file. Raises :class:`ToolError` or the client's errors."""
        source = self._source
        options = self._options
        self._check_options()
        if options.validators:
            source.keep()  # The entries that are written must be those that were validated.
            if options.dry_run and not options.must_compare and (why := self._why_unreadable()):
                return self._validate_alone(why)
            if not options.merge:  # Only its plan shows which keys a merge leaves.
                self._validate()
        if options.replace:
            return self._replace()
        if options.dry_run:
            return self._preview()
        if source.is_stream and source.form != "jsonl":
            source.keep()
        # Read the whole file first, so that nothing is written if it has a fatal error.
        total = None if source.is_stream else sum(1 for _ in source.entries())
        client = self._connect()
        entries = self._entries()
        first = list(islice(entries, 1))  # Only this shows that a stream has an array.
        if source.is_document:
            self._check_accepted(client)
        if source.is_settings and (source.flattens or source.prefix):
            self._check_overlaps(client)
        if total is not None:
            check_quotas(client, self._written_entries, options.batch)
        return self._load(client, chain(first, entries), total)

    def _check_options(self) -> None:
        source = self._source
        options = self._options
        if options.replace and not ends_in_separator(source.folder):
            effect = "--merge deletes" if options.merge else "--replace deletes all other"
            raise InvalidOption(
                f"{effect} keys that start with the prefix, so it requires a "
                "--prefix that ends in a separator, such as app/. If the file's keys have that "
                "prefix already, use --only app/ instead"
            )
        if options.batch > OPERATIONS_MAX or options.parallel > PARALLEL_MAX:
            raise InvalidOption(
                f"--batch must be at most {OPERATIONS_MAX}, and --parallel at most {PARALLEL_MAX}"
            )
        if options.validators and not source.folder:
            raise InvalidOption("--type and --schema require a folder, as --prefix or --only")

    def _validate(self) -> None:
        entries, deleted = self._final_entries()
        self._skipped = Skipped()  # The import counts them again.
        self._validate_result(self._connect(), entries, deleted=deleted)

    def _validate_result(
        self,
        client: ToolClient,
        entries: Mapping[str, Spooled],
        *,
        deleted: Container[str] = (),
        kept: Container[str] = (),
    ) -> None:
        """Raise ``ToolError`` unless the validators accept the keys that the import would leave.

        ``kept`` are the keys that a merge leaves as they are, or leaves deleted.
        """
        folder = self._source.folder
        written = {key: entry for key, entry in entries.items() if key not in kept}
        stored = client.range(prefix=folder)
        left: Iterable[KeyValue]
        if self._options.replace:
            left = [item for item in stored if item.key in kept or self._stays(item, entries)]
            for item in left:
                written.pop(item.key, None)
        else:
            left = (item for item in stored if not (item.key in written or item.key in deleted))
        for warning in self._options.validators.validate(folder, left, written.values(), client):
            self._reporter.warn(warning)

    def _stays(self, item: KeyValue, entries: Mapping[str, Spooled]) -> bool:
        """Return whether a replacement leaves a stored key as it is."""
        entry = entries.get(item.key)
        if not item.lease:
            return self._same(item, entry)
        return (
            entry is None or self._options.merge or not has_own_ttl(item.key.encode(), item.lease)
        )

    @property
    def _same(self) -> Sameness:
        return is_equivalent_to_text if self._source.has_only_strings else is_equivalent

    def _why_unreadable(self) -> str:
        """Return why the stored keys cannot be read, or "" if they can."""
        try:
            self._connect().count(prefix=self._source.folder)
        except (ClientError, ToolError) as error:
            return str(error)
        return ""

    def _validate_alone(self, why: str) -> ImportResult:
        """Validate the file as if the cluster were empty."""
        self._plain_types = {}
        entries, deleted = self._final_entries()
        if self._options.replace:
            self._check_not_empty(entries)
        try:
            warnings = self._options.validators.validate(
                self._source.folder, (), entries.values(), NoKeys()
            )
        except ToolError:
            self._warn(f"only the file was validated, without the stored keys: {why}")
            raise
        for warning in warnings:
            self._reporter.warn(warning)
        return ImportResult(len(entries), self._skipped, deleted=len(deleted), why_not_compared=why)

    def _preview(self) -> ImportResult:
        """Check the file, and compare it with the cluster if that is possible."""
        preview = Preview()
        total = 0
        deleted = 0
        for entry in self._valid_entries():
            preview.add(entry)
            total += 1
            deleted += entry.is_delete
        invalid, why_not_compared = self._invalid, ""
        shortage, report = "", None
        try:
            if self._lookup_error:
                raise self._lookup_error
            client = self._connect()
            with self._reporter.progress("comparing", total) as on_progress:
                preview.compare(client, on_progress, partial(self._accepted, ValueLimits(client)))
            shortage = import_shortage(client, preview.in_file_order(), self._options.batch)
            report = check_dry_run(client, preview, self._warn, prefix=self._source.folder)
        except (ClientError, ToolError) as error:
            if self._options.must_compare or isinstance(error, StepRejected):
                raise
            why_not_compared = str(error)
        imported = total - deleted - (self._invalid - invalid)
        result = ImportResult(
            imported, self._skipped, self._invalid, self._failures, deleted=deleted
        )
        if why_not_compared:
            return result._replace(why_not_compared=why_not_compared)
        return result._replace(
            changes=preview,
            revert_limits=preview.revert_limits,
            rewritten=preview.rewritten,
            shortage=shortage,
            check=report,
        )

    def _accepted(self, limits: ValueLimits, changes: list[KeyChange]) -> list[KeyChange]:
        """Report the values that an import would find rejected, and return the other changes."""
        if self._source.is_document:  # It is imported as a whole or not at all.
            limits.check(changes)
            return changes
        rejected = set()
        for change, error in limits.rejections(changes):
            rejected.add(change.key)
            self._add_invalid(Failure(getattr(change.new, "line", 0), str(error), change.key))
        return [change for change in changes if change.key not in rejected]

    def _add_invalid(self, failure: Failure) -> None:
        self._invalid += 1
        if len(self._failures) < FAILURES_KEPT:
            self._failures.append(failure)
        self._report_failure(failure)

    def _check_accepted(self, client: ToolClient) -> None:
        """Raise unless the node accepts every entry of a document."""
        changes = [
            KeyChange(entry.key, None, None if entry.is_delete else entry)
            for entry in self._entries()
            if isinstance(entry, Entry) and not _is_skipped(entry)
        ]
        check_accepted(client, changes)

    def _check_overlaps(self, client: ToolClient) -> None:
        """Reject settings that a mirror would not show, because of keys of an earlier import."""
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
        hint = (
            "Delete the key, or use --replace to make the --prefix equal to the file. To store "
            "both keys, import JSON Lines."
        )
        raise ToolError(f"{text}. Nothing was imported", hint=hint)

    def _final_entries(self) -> tuple[dict[str, Spooled], set[str]]:
        """Return the last entry of each key that the file leaves, and the keys that it deletes."""
        spool = Spool()
        entries: dict[str, Spooled] = {}
        deleted = set()
        for entry in self._complete_entries():
            if entry.is_delete:
                entries.pop(entry.key, None)
                deleted.add(entry.key)
            else:
                entries[entry.key] = spool.keep(entry)
        return entries, deleted

    def _check_not_empty(self, entries: Mapping[str, Spooled]) -> None:
        if not entries:
            source = self._source
            selected = "" if source.folder == source.prefix else " that --only selects"
            raise ToolError(
                f"{printable(source.name)} has no keys{selected}; nothing was changed",
                hint="To delete all keys of a prefix, use `kvorum del --prefix`.",
            )

    def _replace(self) -> ImportResult:
        entries, deleted = self._final_entries()
        self._check_not_empty(entries)
        options = self._options
        check = partial(self._check_doubling, entries)
        shortage, report = "", None
        client = self._connect()
        scope = Scope(self._source.folder, is_prefix=True)
        reconciler = Reconciler(
            client,
            scope,
            entries.values(),
            self._journal,
            same=self._same,
            ends_ttls=not options.merge,
            warn=self._warn,
        )
        deploy = Deploy(
            client,
            scope,
            entries,
            self._warn,
            deleted=deleted,
            has_only_strings=self._source.has_only_strings,
        )
        merged = deploy.plan_merge(reconciler, check) if options.merge else None
        if merged and options.validators:
            self._validate_result(client, entries, kept={each.key for each in deploy.kept})
        if options.dry_run:
            plan = merged or reconciler.plan()
            if not merged:
                check(plan)
            ValueLimits(client).check(plan.changes)
            shortage = reconciler.shortage(plan)
            report = check_dry_run(client, plan.changes, self._warn, prefix=scope.name)
            replaced, changes = Replaced(plan.revision), plan.changes
        else:
            revision = self._write_replacement(client, reconciler, deploy, merged, check)
            replaced, changes = Replaced(revision, reconciler.revisions), reconciler.changes
            for change in changes:
                self._sent.add(change.key)
        if not merged:  # A merge overwrites no change of another user.
            changes = self._with_authors(client, scope, changes, set(replaced.writes))
        blocked = [] if merged else reconciler.blocked
        return ImportResult(
            len(entries) - len(blocked) - sum(each.key in entries for each in deploy.kept),
            self._skipped,
            replaced=replaced,
            changes=changes,
            deleted=count_of("deleted", changes),
            written=self._sent,
            leased=reconciler.leased,
            blocked=blocked,
            kept=deploy.kept if merged else None,
            shortage=shortage,
            check=report,
        )

    def _with_authors(
        self, client: ToolClient, scope: Scope, changes: list[KeyChange], own_revisions: set[int]
    ) -> list[KeyChange]:
        """Name the other users whose writes and deletes a replacement undoes."""
        keys = {change.key for change in changes}
        authors = OtherAuthors(client)
        try:
            last = last_changes(client, scope, keys, skipped_revisions=own_revisions)
            return [each._replace(author=authors.of_change(last.get(each.key))) for each in changes]
        except ClientError as error:  # It must not hide that the keys were written.
            self._warn(f"the authors of the replaced keys cannot be read: {error}")
            return changes

    def _write_replacement(
        self,
        client: ToolClient,
        reconciler: Reconciler,
        deploy: Deploy,
        merged: Plan | None,
        check: Callable[[Plan], None],
    ) -> int:
        """Write the result of a merge, or else all differences. Return the resulting revision."""

        @contextmanager
        def starting(plan: Plan) -> Iterator[None]:
            check(plan)
            self._resume(client, reconciler)
            if deploy.has_base:
                with reconciler.checked(plan):  # A refused deploy must not touch the base.
                    deploy.start_replacement(reconciler, plan)
                    yield
            else:
                yield

        try:
            with self._continuing():
                if merged:
                    self._resume(client, reconciler)
                    revision = deploy.write_merge(reconciler, merged)
                else:
                    revision = replace(reconciler, starting, deploy.check_not_overtaken)
        except SettingsRejected:  # If it could not ask beforehand, the deploy has started.
            if not self._journal.may_have_changed:
                deploy.cancel()
            raise
        deploy.finish(reconciler.changes)
        if not self._source.is_transient and self._state_file.exists():
            self._remove_state()
        return revision

    def _resume(self, client: ToolClient, reconciler: Reconciler) -> None:
        """Continue the changeset of an interrupted run of the same replacement."""
        source = self._source
        if source.is_transient:
            return
        uid = client.executor.router.cluster.uid  # It is known since the plan's first read.
        form = f"{source.conversion} --replace"
        job = job_of(source.path, prefix=source.folder, form=form, cluster_id=uid)
        if not self._options.again:
            self._continued = interrupted_replacement(client, self._state_file, job)
        reconciler.resume(self._continued, partial(self._save_changeset, job))

    def _save_changeset(self, job: Job, changeset: Changeset) -> None:
        if changeset.is_recorded and changeset.is_whole:
            self._save_state(ImportState(job, changeset=changeset.number))

    @contextmanager
    def _continuing(self) -> Iterator[None]:
        """Explain it if the cluster rejects the first write to a continued changeset."""
        try:
            yield
        except Conflict as error:
            if self._continued and not self._journal.may_have_changed:
                self._journal.changeset = None
                raise CannotResume(f"its changeset cannot be continued: {error}") from None
            raise

    def _check_doubling(self, entries: Mapping[str, Spooled], found: Plan) -> None:
        """Reject a replacement that deletes the keys which the file names.

        With ``--prefix app/``, an export's ``app/rate`` would become ``app/app/rate``, and the
        stored ``app/rate`` would be deleted.

        A file that also has keys without the prefix may nest some on purpose. It is rejected only
        if no stored key would remain, as with an export of the whole store.
        """
        prefix = self._source.prefix
        deleted = [change.key for change in found.changes if change.new is None]
        named = next((name for name in deleted if prefix + name in entries), None)
        if named and len(deleted) + len(found.leased) == found.stored:
            raise DoubledPrefix(
                printable(
                    f"the file's keys already start with {prefix}, so this would delete {named} "
                    f"and write {prefix}{named}; nothing was changed"
                )
            )

    def _complete_entries(self) -> Iterator[Entry]:
        """Read the file for --replace or a validation, whose result is wrong if a line is lost."""
        is_empty = True
        for entry in self._valid_entries():
            is_empty = False
            yield entry
        if self._invalid:
            name = printable(self._source.name)
            hint = self._source.format_hint(all_invalid=is_empty)
            raise ToolError(f"{name} has invalid entries; nothing was changed", hint=hint)
        if self._options.replace and not is_empty and self._source.may_be_cut:
            raise InvalidOption(
                f"{self._source.form} has no end mark, so a pipe whose writer was killed looks "
                "complete, and --replace would delete the missing keys; nothing was changed",
                hint="Write the input to a file first, or use --format json on both ends.",
            )

    def _written_entries(self) -> Iterator[Entry]:
        for entry in self._entries():
            if isinstance(entry, Entry) and not _is_skipped(entry):
                yield entry

    def _entries(self) -> Iterator[Entry | InvalidEntry]:
        """Yield the file's entries, with the strings of a settings file as `put` would store them.

        The entries of an export state their encoding, so they stay as they are.
        """
        for entry in self._source.entries():
            if self._source.is_settings and isinstance(entry, Entry):
                yield as_stored(entry, self._plain_types)
            else:
                yield entry

    @cached_property
    def _plain_types(self) -> Mapping[str, str]:
        try:
            return plain_types_of_entries(self._connect(), self._source.entries())
        except (ClientError, ToolError) as error:
            options = self._options
            if options.must_compare or not options.dry_run:
                raise
            self._lookup_error = error  # Without a cluster, a dry run still checks the file.
            return {}

    def _valid_entries(self) -> Iterator[Entry]:
        """Yield the entries to write. Count and report the invalid ones."""
        for entry in self._entries():
            if isinstance(entry, InvalidEntry):
                self._add_invalid(Failure(entry.line, entry.reason))
            elif _is_skipped(entry):
                self._count_skipped(entry)
            else:
                yield entry

    def _load(
        self, client: ToolClient, entries: Iterable[Entry | InvalidEntry], total: int | None
    ) -> ImportResult:
        state, written = self._start(client)
        self._continued = state.changeset
        # Only the complete result was validated, so it is one transaction if it fits.
        batch = OPERATIONS_MAX if self._options.validators else self._options.batch
        importer = Importer(
            client,
            state,
            self._options.parallel,
            self._report_failure,
            self._save,
            self._journal,
            self._journal.begin(client, state.changeset),
            last_written=max(written, default=-1),
        )
        remaining = batches(self._remaining(entries, importer, written), batch)
        with (
            self._continuing(),
            self._reporter.progress("importing", total) as on_progress,
            self._checked(client, remaining, state.done, written) as remaining,
        ):
            importer.run(self._marked(state, remaining), on_progress)
        self._journal.mark_complete()
        self._remove_state()
        counts = importer.total
        return ImportResult(
            counts.imported,
            self._skipped,
            counts.failed,
            counts.failures,
            deleted=counts.deleted,
            written=self._sent if counts.imported or counts.deleted else None,
        )

    @contextmanager
    def _checked(
        self, client: ToolClient, remaining: Iterator[Batch], done: int, written: set[int]
    ) -> Iterator[Iterator[Batch]]:
        """Ask the applications about the remaining batches as a whole, and yield those batches.

        A stream can be read only once, so the batches that the check reads are held in memory.
        """
        held = list(islice(remaining, 1))
        if all(batch.is_last for batch in held):  # The node checks a single batch as it writes it.
            yield iter(held)
            return
        source = self._source
        is_stream = source.is_stream and not source.is_document
        entries = (entry for number, entry in self._entries_from(done) if number not in written)
        changes = map(change_of, _read_ahead(held, remaining) if is_stream else entries)
        with checked_whole(client, changes, self._warn, prefix=source.folder, is_stream=is_stream):
            yield chain(held, remaining)

    def _entries_from(self, position: int) -> Iterator[tuple[int, Entry]]:
        """Read the file again, and yield the entries to write from a position on."""
        for number, entry in islice(enumerate(self._entries()), position, None):
            if isinstance(entry, Entry) and not _is_skipped(entry):
                yield number, entry

    def _marked(self, state: ImportState, remaining: Iterator[Batch]) -> Iterator[Batch]:
        """Yield the batches. SIGKILL can follow the first of several, so leave a state before."""
        first = next(remaining, None)
        if first is None:
            return
        if not first.is_last:
            self._save_state(state)
        yield first
        yield from remaining

    def _remaining(
        self, entries: Iterable[Entry | InvalidEntry], importer: Importer, written: set[int]
    ) -> Iterator[tuple[int, Entry]]:
        """Yield the valid entries not yet imported, with their positions. Report invalid ones."""
        done = importer.state.done
        for number, entry in enumerate(entries):
            if isinstance(entry, Entry) and _is_skipped(entry):
                self._count_skipped(entry)  # Also before ``done``: the state file lacks the count.
                continue
            if number < done:
                continue
            if isinstance(entry, InvalidEntry):
                importer.add_invalid(number, Failure(entry.line, entry.reason))
            elif number in written:
                importer.add_written(number, entry)
            else:
                self._sent.add(entry.key)
                yield number, entry

    def _count_skipped(self, entry: Entry) -> None:
        self._skipped.leased += entry.had_lease
        self._skipped.records += entry.is_record

    def _start(self, client: ToolClient) -> tuple[ImportState, set[int]]:
        """Return the state to start from, and the later positions that are written already."""
        source = self._source
        if source.is_stream:
            return ImportState(Job(0, 0, source.prefix, source.form, "")), set()
        cluster = client.cluster.members().cluster_id
        job = job_of(source.path, prefix=source.prefix, form=source.conversion, cluster_id=cluster)
        state = None if self._options.again else load_state(self._state_file, job)
        if state is None:
            self._remove_state()
            return ImportState(job), set()
        written = written_positions(client, state, self._entries_from(state.done))
        self._reporter.warn(
            f"continuing changeset {state.changeset} after {state.done + len(written)} entries"
        )
        return state, written

    def _save(self, state: ImportState) -> None:
        if state.changeset or self._journal.may_have_changed:
            self._save_state(state)
        else:  # A second run has nothing to skip.
            self._remove_state()

    def _save_state(self, state: ImportState) -> None:
        if self._source.is_stream:
            return
        try:
            save_state(self._state_file, state)
        except OSError as error:
            self._warn_of_state_file("written", error)

    def _remove_state(self) -> None:
        if self._source.is_stream:
            return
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
