"""Writing the batches of an import concurrently, and saving the position reached.

An interrupted import leaves a state file next to its input. All entries before ``done`` are
stored. Later batches may be too; writing them again changes only their revisions.
"""

import time
from collections.abc import Callable, Iterable
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass
from pathlib import Path

import msgspec
from msgspec import Struct

from kvorum.bulk.batching import Batch
from kvorum.bulk.readers import Entry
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


class ImportState(Struct, rename="camel"):
    """The progress of an import: the first ``done`` entries have been processed."""

    job: Job
    done: int = 0
    imported: int = 0
    failed: int = 0
    failures: list[Failure] = []
    deleted: int = 0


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

    def __post_init__(self) -> None:
        self._saved_s = time.monotonic()
        self._in_flight: dict[Future[list[Failure]], Batch] = {}
        self._submitted = self.state.done

    def run(self, batches: Iterable[Batch], progress: Progress) -> None:
        """Write all batches. On any error, save ``state`` for a later resume and re-raise."""
        pool = ThreadPoolExecutor(self.parallel, thread_name_prefix="import")
        try:
            for batch in batches:
                while not self._can_send(batch):
                    self._take_results(progress)
                self._submitted = batch.first + len(batch.entries)
                future = pool.submit(self._put, batch.entries)
                self._in_flight[future] = batch
            while self._in_flight:
                self._take_results(progress)
        except BaseException:
            self.save(self.state)
            self.client.close()  # abandons in-flight requests
            raise
        finally:
            pool.shutdown(cancel_futures=True)

    def _can_send(self, batch: Batch) -> bool:
        if len(self._in_flight) >= self.parallel:
            return False
        return all(batch.keys.isdisjoint(other.keys) for other in self._in_flight.values())

    def _take_results(self, progress: Progress) -> None:
        finished, _ = wait(self._in_flight, return_when=FIRST_COMPLETED)
        for future in finished:
            failures = future.result()
            batch = self._in_flight.pop(future)
            rejected = {failure.key for failure in failures}
            deleted = sum(entry.is_delete and entry.key not in rejected for entry in batch.entries)
            self.state.deleted += deleted
            self.state.imported += len(batch.entries) - len(failures) - deleted
            for failure in failures:
                self.fail(failure)
        # Batches finish in any order. If the entries 0-99 and 200-299 are stored, and 100-199 are
        # in flight, a resumed import must start at 100.
        firsts = (batch.first for batch in self._in_flight.values())
        self.state.done = min(firsts, default=self._submitted)
        progress(self.state.done)
        if time.monotonic() - self._saved_s >= SAVE_EVERY_S:
            self.save(self.state)
            self._saved_s = time.monotonic()

    def fail(self, failure: Failure) -> None:
        """Count, record and report a failed entry."""
        self.state.failed += 1
        if self.state.failed <= FAILURES_KEPT:
            self.state.failures.append(failure)
        self.on_failure(failure)

    def _put(self, entries: tuple[Entry, ...]) -> list[Failure]:
        """Write a batch and return its failures. A rejected batch is bisected to find them."""
        try:
            self.client.batch(
                delete(entry.key)
                if entry.is_delete
                else put(entry.key, entry.raw, content_type=entry.content_type)
                for entry in entries
            )
        except (Full, NotSignedIn):  # not caused by any one entry
            raise
        except Refused as error:
            if len(entries) > 1:
                middle = len(entries) // 2
                return self._put(entries[:middle]) + self._put(entries[middle:])
            return [Failure(entries[0].line, str(error), entries[0].key)]
        return []
