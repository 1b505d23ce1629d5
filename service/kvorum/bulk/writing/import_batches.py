"""Writing the batches of an import concurrently, and saving the position reached.

An interrupted import leaves a state file next to its input. All entries before ``done`` are
stored. Later batches may be too, which ``resuming`` finds out. The saved counts
cover exactly the entries before ``done``, because a resumed import counts all others.

Ctrl-C can raise an exception anywhere in the calling thread. The position and its counts therefore
change in one assignment, and the threads communicate only through ``SimpleQueue``. In
``concurrent.futures``, that exception can leave a lock acquired, and the import never exits.
"""

import os
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from pathlib import Path
from queue import SimpleQueue
from threading import Thread
from typing import NamedTuple

import msgspec
from msgspec import Struct

from kvorum.bulk.formats.entries import Entry
from kvorum.bulk.writing.batching import Batch
from kvorum.bulk.writing.journal import Journal
from kvorum.client import Client
from kvorum.client.errors import Conflict, Full, NotSignedIn, Refused, SettingsRejected
from kvorum.client.sync.changesets import Changeset
from kvorum.client.txn import delete, put
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.new_file import with_ending, written
from kvorum.util.reporting import Progress, ToolError

# --- Saved position --------------------------------------------------------------------------

SUFFIX = ".kvorum-import"
FAILURES_KEPT = 1000


class Failure(Struct, frozen=True, omit_defaults=True):
    """A line that was not imported, with the reason."""

    line: int
    error: str
    key: str = ""


class Job(Struct, frozen=True, rename="camel"):
    """The identity of an import. It can be resumed only if all of these fields match."""

    size_bytes: int
    modified_ns: int
    prefix: str
    form: str
    cluster_id: str


class Counts(NamedTuple):
    """The results of some entries. ``end`` is the position after the last of them."""

    end: int = 0
    imported: int = 0
    deleted: int = 0
    failed: int = 0
    failures: tuple[Failure, ...] = ()

    def plus(self, other: Counts) -> Counts:
        return Counts(
            max(self.end, other.end),
            self.imported + other.imported,
            self.deleted + other.deleted,
            self.failed + other.failed,
            self.failures + other.failures[: FAILURES_KEPT - len(self.failures)],
        )


class ImportState(Struct, frozen=True, rename="camel"):
    """The progress of an import: the first ``done`` entries have been processed.

    ``changeset`` has all of its writes, or is 0 if no changeset is known to. Each write of an entry
    from ``done`` on is after ``saved_revision``.
    """

    job: Job
    done: int = 0
    imported: int = 0
    failed: int = 0
    failures: list[Failure] = []
    deleted: int = 0
    changeset: int = 0
    saved_revision: int = 0

    @property
    def counts(self) -> Counts:
        return Counts(self.done, self.imported, self.deleted, self.failed, tuple(self.failures))

    def advanced(self, following: Counts, saved_revision: int) -> ImportState:
        """Return the state after further entries, which must start at ``done``."""
        total = self.counts.plus(following)
        return ImportState(
            self.job,
            total.end,
            total.imported,
            total.failed,
            list(total.failures),
            total.deleted,
            self.changeset,
            max(self.saved_revision, saved_revision),
        )


def state_file_of(path: Path) -> Path:
    folder, name = os.path.split(path)
    return Path(folder, with_ending(name, SUFFIX))


def job_of(path: Path, *, prefix: str, form: str, cluster_id: str) -> Job:
    status = path.stat()
    return Job(status.st_size, status.st_mtime_ns, prefix, form, cluster_id)


def load_state(path: Path, job: Job) -> ImportState | None:
    """Load the saved position, or return None if there is no state file.

    Raise :class:`ToolError` if the file belongs to another import, whose position would skip
    keys.
    """
    try:
        state = msgspec.json.decode(path.read_bytes(), type=ImportState)
    except FileNotFoundError:
        return None
    except (OSError, msgspec.DecodeError, UnicodeDecodeError) as error:
        raise ToolError(f"{path} cannot be read: {error}. Use --again to start over") from error
    if state.job != job:
        other = _what_differs(state.job, job)
        raise ToolError(
            f"{path} belongs to an interrupted import of another {other}. Use --again to start over"
        )
    return state


def _what_differs(saved: Job, job: Job) -> str:
    if saved.cluster_id != job.cluster_id:
        return "cluster"
    if (saved.prefix, saved.form) != (job.prefix, job.form):
        return "prefix or format"
    return "file"


def save_state(path: Path, state: ImportState) -> None:
    """Write the state file atomically. Raises OSError."""
    with written(OsFileSystem(), path, [msgspec.json.encode(state)]):
        pass


# --- Batches ---------------------------------------------------------------------------------

SAVE_EVERY_S = 1.0


@dataclass(eq=False)
class _InFlight:
    """An unfinished batch, with the counts that cannot be saved until it has finished.

    This batch and all later entries are written after ``after_revision``.
    """

    batch: Batch
    deferred: Counts
    after_revision: int


def _counts_of(batch: Batch, failures: list[Failure]) -> Counts:
    rejected = {failure.key for failure in failures}
    deleted = sum(entry.is_delete and entry.key not in rejected for entry in batch.entries)
    imported = len(batch.entries) - len(failures) - deleted
    return Counts(batch.end, imported, deleted, len(failures), tuple(failures))


@dataclass
class Importer:
    """A writer that sends batches concurrently and tracks their progress in ``state``.

    A batch waits for in-flight batches that share a key with it, so the last value in the file
    wins.
    """

    client: Client
    state: ImportState
    parallel: int
    on_failure: Callable[[Failure], None]
    save: Callable[[ImportState], None]
    journal: Journal = field(default_factory=Journal)
    changeset: Changeset | None = None
    last_written: int = -1
    """The position of the last entry beyond ``state`` that an earlier run has written."""

    def __post_init__(self) -> None:
        self.total = self.state.counts
        """All results so far, including those beyond the position of ``state``."""
        self._unsent = Counts()  # read since the last batch was sent
        self._in_flight: list[_InFlight] = []  # in the file's order
        self._saved_s = time.monotonic()
        # The queues hold only batches in flight, so ``parallel`` bounds them.
        self._requests: SimpleQueue[_InFlight | None] = SimpleQueue()
        self._results: SimpleQueue[tuple[_InFlight, list[Failure] | BaseException]] = SimpleQueue()

    def run(self, batches: Iterable[Batch], progress: Progress) -> None:
        """Write all batches. On any error, save ``state`` for a later resume and re-raise."""
        writers: list[Thread] = []
        try:
            for batch in batches:
                while not self._can_send(batch):
                    self._take_result(progress)
                if len(writers) == len(self._in_flight):  # No writer is known to be idle.
                    writer = Thread(target=self._write_batches, name="import", daemon=True)
                    writer.start()
                    writers.append(writer)
                self._send(batch)
            while self._in_flight:
                self._take_result(progress)
        except BaseException:
            self._save()  # A second signal can end the wait for the writers.
            self.client.close()  # abandons in-flight requests
            self._join(writers)
            self._save()
            raise
        self._join(writers)

    def _join(self, writers: list[Thread]) -> None:
        for _ in range(self.parallel):
            self._requests.put(None)
        for writer in writers:
            writer.join()

    def _save(self) -> None:
        changeset = self.changeset
        number = changeset.number if changeset and changeset.is_whole else 0
        self.state = msgspec.structs.replace(self.state, changeset=number)
        self.save(self.state)
        self._saved_s = time.monotonic()

    def add_invalid(self, position: int, failure: Failure) -> None:
        """Count and report an invalid entry.

        Each valid entry before it must have been sent, or be in the next batch.
        """
        counts = Counts(end=position + 1, failed=1, failures=(failure,))
        self._unsent = self._unsent.plus(counts)
        self._report(counts)

    def add_written(self, position: int, entry: Entry) -> None:
        """Count an entry that an earlier run has written, in its turn like an invalid one."""
        counts = Counts(position + 1, int(not entry.is_delete), int(entry.is_delete))
        self._unsent = self._unsent.plus(counts)
        self._report(counts)

    def _report(self, counts: Counts) -> None:
        self.total = self.total.plus(counts)
        for failure in counts.failures:
            self.on_failure(failure)

    def _can_send(self, batch: Batch) -> bool:
        if len(self._in_flight) >= self.parallel:
            return False
        return all(batch.keys.isdisjoint(other.batch.keys) for other in self._in_flight)

    def _send(self, batch: Batch) -> None:
        after_revision = self.journal.last_revision if batch.first > self.last_written else 0
        sent = _InFlight(batch, self._unsent, after_revision)
        self._unsent = Counts()
        self._in_flight.append(sent)
        self._requests.put(sent)

    def _take_result(self, progress: Progress) -> None:
        sent, result = self._results.get()
        if isinstance(result, BaseException):
            raise result
        counts = _counts_of(sent.batch, result)
        self._report(counts)
        # Batches finish in any order. If the entries 0-99 and 200-299 are stored, and 100-199 are
        # in flight, a resumed import must start at 100, with the counts of 0-99.
        finished = sent.deferred.plus(counts)
        index = self._in_flight.index(sent)
        if index == 0:
            self.state = self.state.advanced(finished, sent.after_revision)
        else:
            previous = self._in_flight[index - 1]
            previous.deferred = previous.deferred.plus(finished)
        del self._in_flight[index]
        if not sent.batch.is_last or self.journal.writes > 1:
            self._checkpoint()
        progress(self.state.done)

    def _checkpoint(self) -> None:
        """Show and save the changeset as soon as it is known, and save the position regularly."""
        was_announced = self.journal.is_announced
        self.journal.announce()
        has_number_now = self.journal.is_announced and not was_announced
        if has_number_now or time.monotonic() - self._saved_s >= SAVE_EVERY_S:
            self._save()

    def _write_batches(self) -> None:
        """Run a writer thread until it receives None."""
        while sent := self._requests.get():
            try:
                self._results.put((sent, self._put(sent.batch.entries)))
            except BaseException as error:  # noqa: BLE001  # The calling thread raises it.
                self._results.put((sent, error))

    def _put(self, entries: tuple[Entry, ...]) -> list[Failure]:
        """Write a batch and return its failures. A rejected batch is bisected to find them."""
        operations = (
            delete(entry.key)
            if entry.is_delete
            else put(entry.key, entry.raw, content_type=entry.content_type)
            for entry in entries
        )
        try:
            with self.journal.sending(changes=len(entries)):
                done = self.client.batch(operations, changeset=self.changeset)
                self.journal.record(len(entries), done.revision)
        except Conflict, Full, NotSignedIn, SettingsRejected:  # not caused by any one entry
            raise
        except Refused as error:
            if len(entries) > 1:
                middle = len(entries) // 2
                return self._put(entries[:middle]) + self._put(entries[middle:])
            return [Failure(entries[0].line, str(error), entries[0].key)]
        return []
