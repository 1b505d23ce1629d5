"""Writing the batches of an import concurrently, and saving the position reached.

An interrupted import leaves a state file next to its input. All entries before ``done`` are
stored. Later batches may be too; writing them again changes only their revisions. The saved counts
cover exactly the entries before ``done``, because a resumed import counts all others.

Ctrl-C can raise an exception anywhere in the calling thread. The position and its counts therefore
change in one assignment, and the threads communicate only through ``SimpleQueue``. In
``concurrent.futures``, that exception can leave a lock acquired, and the import never exits.
"""

import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from pathlib import Path
from queue import SimpleQueue
from threading import Thread
from typing import NamedTuple

import msgspec
from msgspec import Struct

from kvorum.bulk.batching import Batch
from kvorum.bulk.journal import Journal
from kvorum.bulk.readers import Entry
from kvorum.bulk.written_keys import WrittenKeys
from kvorum.client import Client
from kvorum.client.errors import Full, NotSignedIn, Refused
from kvorum.client.txn import delete, put
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.new_file import written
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

    def plus(self, other: "Counts") -> "Counts":
        return Counts(
            max(self.end, other.end),
            self.imported + other.imported,
            self.deleted + other.deleted,
            self.failed + other.failed,
            self.failures + other.failures[: FAILURES_KEPT - len(self.failures)],
        )


class ImportState(Struct, frozen=True, rename="camel"):
    """The progress of an import: the first ``done`` entries have been processed.

    ``start_revision`` precedes the first write of the first run. Releases up to 0.13 did not save
    it. ``revision`` is that of the last confirmed write, which only 0.13 reads.
    """

    job: Job
    done: int = 0
    imported: int = 0
    failed: int = 0
    failures: list[Failure] = []
    deleted: int = 0
    revision: int = 0
    start_revision: int | None = None

    @property
    def counts(self) -> Counts:
        return Counts(self.done, self.imported, self.deleted, self.failed, tuple(self.failures))

    def advanced(self, following: Counts, revision: int) -> "ImportState":
        """Return the state after further entries, which must start at ``done``."""
        total = self.counts.plus(following)
        return ImportState(
            self.job,
            total.end,
            total.imported,
            total.failed,
            list(total.failures),
            total.deleted,
            max(self.revision, revision),
            self.start_revision,
        )


def job_of(path: Path, *, prefix: str, form: str, cluster_id: str) -> Job:
    status = path.stat()
    return Job(status.st_size, status.st_mtime_ns, prefix, form, cluster_id)


def load_state(path: Path, job: Job) -> ImportState:
    """Load the saved position, or return a fresh one if there is no state file.

    Raise :class:`ToolError` if the file belongs to another import, whose position would skip
    keys.
    """
    try:
        state = msgspec.json.decode(path.read_bytes(), type=ImportState)
    except FileNotFoundError:
        return ImportState(job)
    except (OSError, msgspec.DecodeError, UnicodeDecodeError) as error:
        raise ToolError(f"{path} cannot be read: {error}. Use --again to start over") from error
    if state.job != job:
        other = _what_differs(state.job, job)
        raise ToolError(
            f"{path} belongs to an interrupted import of another {other}. Use --again to start over"
        )
    return state


def is_state_of(path: Path, job: Callable[[], Job]) -> bool:
    """Return whether a readable state file belongs to a job, which is determined only if needed."""
    try:
        state = msgspec.json.decode(path.read_bytes(), type=ImportState)
    except (OSError, msgspec.DecodeError, UnicodeDecodeError):
        return False
    return state.job == job()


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
    """An unfinished batch, with the counts that cannot be saved until it has finished."""

    batch: Batch
    deferred: Counts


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
    written_keys: WrittenKeys = field(default_factory=lambda: WrittenKeys(0))

    def __post_init__(self) -> None:
        self.total = self.state.counts
        """All results so far, including those beyond the position of ``state``."""
        self.has_ended = False
        """Whether all writers have exited. A second signal can end :meth:`run` before that."""
        self._invalid = Counts()  # read since the last batch was sent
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
                if not batch.is_last:
                    self.journal.announce()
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
            self.save(self.state)
            self.client.close()  # abandons in-flight requests
            raise
        finally:
            for _ in range(self.parallel):
                self._requests.put(None)
            for writer in writers:
                writer.join()
            self.has_ended = True

    def add_invalid(self, position: int, failure: Failure) -> None:
        """Count and report an invalid entry.

        Each valid entry before it must have been sent, or be in the next batch.
        """
        counts = Counts(end=position + 1, failed=1, failures=(failure,))
        self._invalid = self._invalid.plus(counts)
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
        sent = _InFlight(batch, deferred=self._invalid)
        self._invalid = Counts()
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
            self.state = self.state.advanced(finished, self.journal.last_revision)
        else:
            previous = self._in_flight[index - 1]
            previous.deferred = previous.deferred.plus(finished)
        del self._in_flight[index]
        progress(self.state.done)
        if time.monotonic() - self._saved_s >= SAVE_EVERY_S:
            self.save(self.state)
            self._saved_s = time.monotonic()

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
        names = [entry.key for entry in entries]
        try:
            with self.journal.sending(changes=len(entries)), self.written_keys.sending(names):
                self.journal.record(len(entries), self.client.batch(operations).revision)
        except (Full, NotSignedIn):  # not caused by any one entry
            raise
        except Refused as error:
            if len(entries) > 1:
                self.journal.announce()
                middle = len(entries) // 2
                return self._put(entries[:middle]) + self._put(entries[middle:])
            return [Failure(entries[0].line, str(error), entries[0].key)]
        return []
