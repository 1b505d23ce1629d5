"""`kvorum import`: from a file's lines to keys, with what failed reported line by line."""

import time
from argparse import Namespace
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import contextmanager
from io import BufferedIOBase, StringIO, TextIOWrapper
from itertools import islice
from pathlib import Path
from shlex import quote
from typing import NamedTuple, TextIO

import msgspec
from msgspec import Struct

from kvorum.cli.console import Console, Exit
from kvorum.cli.errors import failed, wrong_usage
from kvorum.cli.file_formats import (
    ANSWER_REFUSED,
    Content,
    Entry,
    LeftOut,
    Unreadable,
    Wrong,
    content_of,
    format_of,
    is_named_by,
    read_entries,
)
from kvorum.cli.new_file import written
from kvorum.cli.output import (
    FailureLines,
    Progress,
    counted,
    json_block,
    printable,
    progress,
    shortened,
)
from kvorum.cli.parsers.common import load
from kvorum.cli.session import access_of, reports_errors, timeout_of
from kvorum.cli.signals import ending_in_order
from kvorum.cli.values import STANDARD_INPUT
from kvorum.client import Client
from kvorum.client.errors import (
    ClientError,
    Full,
    InvalidRequest,
    NotSignedIn,
    PermissionDenied,
    Refused,
)
from kvorum.client.txn import key, put
from kvorum.saved_text import MARK_BYTES, encoding_of
from kvorum.storage.files.file_system import OsFileSystem

# --- import_source:
# The input of an import: a file, which can be read twice, or a stream, which cannot.

CLAIMS = ("_locks/", "_elections/")
"""Keys of locks and elections: without their leases they would be held for ever."""
RECORDS = ("_backups/", "_moves/")
"""Keys in which commands note what they did: in another cluster that would be wrong."""

READ_BYTES = 1 << 20
"""At once: after each read this thread waits for those that put what was read before."""

_UNPACKING = {
    b"\x1f\x8b": "zcat",
    b"BZh9": "bzcat",
    b"\xfd7zX": "xzcat",
    b"\x28\xb5\x2f\xfd": "zstdcat",
    b"PK\x03\x04": "unzip -p",
}
"""By the first bytes of a packed file."""

_OTHERS = "--format json, jsonl or env says what it is"


class Source:
    """``form`` None goes by the name, and for JSON by what is in the file."""

    def __init__(self, name: str, form: str | None, prefix: str, stdin: TextIO) -> None:
        self.name = name
        self.form = form or format_of(name)
        self.prefix = prefix
        self.path = Path(name)
        self.is_stream = name == STANDARD_INPUT or self.path.is_fifo() or self.path.is_char_device()
        """Standard input, or `<(command)` of a shell."""
        self._is_guessed = form is None
        self._is_doubtful = False
        self._stdin = stdin

    def entries(self) -> Iterator[Entry | Wrong]:
        """With the prefix before their keys; raises :class:`CommandFailed`."""
        with self._open() as raw:
            start = raw.read(MARK_BYTES)
            self._refuse_packed(start)
            text = TextIOWrapper(_Rejoined(start, raw), encoding=encoding_of(start), newline="")
            try:
                yield from map(self._placed, self._read(text))
            except (Unreadable, UnicodeError) as error:
                reason = (
                    error if isinstance(error, Unreadable) else "it is not UTF-8: save it as UTF-8"
                )
                raise failed(f"{self.name} cannot be read as {self.form}: {reason}") from error

    def note(self, *, nothing_good: bool) -> str:
        """What the user should know of how it was understood, once it has been read."""
        if self._is_doubtful:
            return (
                f"{self.name} was read as one entry, as `kvorum export` writes it; with --format "
                "json it is two keys, `key` and `value`"
            )
        if nothing_good and self._is_guessed:
            return f"{self.name} was read as {self.form}; {_OTHERS}"
        return ""

    def _read(self, text: TextIO) -> Iterator[Entry | Wrong]:
        if self.form == "json":
            return self._by_content(text.read())
        if not self._is_guessed or self.form == "env":
            return read_entries(text, self.form)
        entries = read_entries(text, self.form)
        return entries if self.is_stream or is_named_by(self.name) else _first_is_valid(entries)

    def _by_content(self, text: str) -> Iterator[Entry | Wrong]:
        content = content_of(text)
        if content is Content.ANSWER:
            raise Unreadable(1, ANSWER_REFUSED)
        self._is_doubtful = self._is_guessed and content is Content.EITHER
        is_object = content is Content.KEYS or not self._is_guessed
        return read_entries(StringIO(text, newline=""), "json" if is_object else "jsonl")

    def _refuse_packed(self, start: bytes) -> None:
        for mark, program in _UNPACKING.items():
            if start.startswith(mark):
                unpacked = format_of(self.path.stem)
                form = "" if unpacked == "jsonl" else f" --format {unpacked}"
                name = "FILE" if self.name == STANDARD_INPUT else quote(self.name)
                raise failed(
                    f"{self.name} is packed. Put `{program} {name} |` before this command, and "
                    f"`-{form}` in place of the file name"
                )

    @contextmanager
    def _open(self) -> Iterator[BufferedIOBase]:
        if self.name == STANDARD_INPUT:
            assert isinstance(self._stdin.buffer, BufferedIOBase)
            yield self._stdin.buffer
            return
        try:
            raw = self.path.open("rb")
        except OSError as error:
            raise failed(f"{self.name} cannot be read: {error.strerror}") from error
        with raw:
            yield raw

    def _placed(self, entry: Entry | Wrong) -> Entry | Wrong:
        if isinstance(entry, Wrong) or entry.had_lease:
            return entry
        key = self.prefix + entry.key
        if not key:
            return Wrong(entry.line, "the key is empty")
        if key.startswith(CLAIMS):
            return Wrong(
                entry.line,
                "claims on locks and elections cannot be imported: they need their lease",
            )
        if key.startswith(RECORDS) and not self.prefix.startswith(RECORDS):
            return entry._replace(is_record=True)
        return entry._replace(key=key) if self.prefix else entry


def _first_is_valid(entries: Iterator[Entry | Wrong]) -> Iterator[Entry | Wrong]:
    """Refuse a file at once whose name says no format, and whose first entry is invalid."""
    for number, entry in enumerate(entries):
        if number == 0 and isinstance(entry, Wrong):
            raise Unreadable(
                entry.line, f"{entry.reason}. Its name says no format that is known; {_OTHERS}"
            )
        yield entry


class _Rejoined(BufferedIOBase):
    """What was read already, and then the rest, for :class:`~io.TextIOWrapper`."""

    name = ""

    def __init__(self, start: bytes, rest: BufferedIOBase) -> None:
        self._start = start
        self._rest = rest

    def readable(self) -> bool:
        return True

    def read(self, size: int | None = -1, /) -> bytes:
        start, self._start = self._start, b""
        return start + self._rest.read(size)

    def read1(self, _size: int = -1, /) -> bytes:
        """More than is asked for: that is 8 KiB, and all of it is taken."""
        start, self._start = self._start, b""
        return start or self._rest.read1(READ_BYTES)


# --- import_state:
# The position of an interrupted import, in a file beside its input.
#
# Everything before ``done`` is in the store. Batches behind it may be too; they are put again,
# which changes nothing but their revisions.

SUFFIX = ".kvorum-import"
FAILURES_KEPT = 1000


class Failure(Struct, frozen=True, omit_defaults=True):
    """A line that was not imported."""

    line: int
    error: str
    key: str = ""


class Job(Struct, frozen=True, rename="camel"):
    """Which import it is: another file, prefix or cluster makes another one."""

    size_bytes: int
    modified_ns: int
    prefix: str
    form: str
    cluster_id: str


class ImportState(Struct, rename="camel"):
    """``done`` entries, from the first, are through; ``imported`` of them without failing."""

    job: Job
    done: int = 0
    imported: int = 0
    failed: int = 0
    failures: list[Failure] = []


def job_of(path: Path, *, prefix: str, form: str, cluster_id: str) -> Job:
    status = path.stat()
    return Job(status.st_size, status.st_mtime_ns, prefix, form, cluster_id)


def load_state(path: Path, job: Job) -> ImportState:
    """Where to go on; from the start if nothing was interrupted.

    Raises :class:`CommandFailed` if something else was: skipping its part would lose keys.
    """
    try:
        state = msgspec.json.decode(path.read_bytes(), type=ImportState)
    except FileNotFoundError:
        return ImportState(job)
    except (OSError, msgspec.DecodeError) as error:
        raise failed(f"{path} cannot be read: {error}. --again imports from the start") from error
    if state.job != job:
        other = "cluster"
        if state.job.cluster_id == job.cluster_id:
            is_same = (state.job.prefix, state.job.form) == (job.prefix, job.form)
            other = "file" if is_same else "prefix or format"
        raise failed(
            f"{path} belongs to an interrupted import of another {other}"
            ". --again imports from the start"
        )
    return state


def save_state(path: Path, state: ImportState) -> None:
    """At once or not at all. Raises OSError."""
    with written(OsFileSystem(), path, [msgspec.json.encode(state)]):
        pass


# --- importer:
# Puts the entries of a file in batches, several at a time, and counts the results.

BATCH_BYTES_MAX = 512 << 10
"""A batch with more than one entry stays below; nodes take three times as much by default."""
SAVE_EVERY_S = 1.0


class Batch(NamedTuple):
    """Entries with different keys; ``first`` is the number of the first one in the file, from 0."""

    first: int
    entries: tuple[Entry, ...]
    keys: frozenset[str]


def batches(entries: Iterable[tuple[int, Entry]], count_max: int) -> Iterator[Batch]:
    """In order. A key that comes again begins a new batch, so that the last one stays."""
    waiting: list[Entry] = []
    keys: set[str] = set()
    first = size_bytes = 0
    for number, entry in entries:
        # On its way to a node, at most: bytes grow by a third in Base64.
        entry_bytes = len(entry.key) * 4 + len(entry.raw) * 4 // 3 + 100
        is_full = len(waiting) == count_max or size_bytes + entry_bytes > BATCH_BYTES_MAX
        if waiting and (is_full or entry.key in keys):
            yield Batch(first, tuple(waiting), frozenset(keys))
            waiting, keys, size_bytes = [], set(), 0
        if not waiting:
            first = number
        waiting.append(entry)
        keys.add(entry.key)
        size_bytes += entry_bytes
    if waiting:
        yield Batch(first, tuple(waiting), frozenset(keys))


class Importer:
    """Puts batches; ``state`` says at any time what is through.

    A batch that shares a key with one that is under way waits for it: the last one wins, as in
    the file.
    """

    def __init__(
        self,
        client: Client,
        state: ImportState,
        *,
        parallel: int,
        tell: Callable[[Failure], None],
        save: Callable[[ImportState], None],
    ) -> None:
        self.state = state
        self._client = client
        self._parallel = parallel
        self._tell = tell
        self._save = save
        self._saved_s = time.monotonic()
        self._under_way: dict[Future[list[Failure]], Batch] = {}
        self._submitted = state.done

    def run(self, batches: Iterable[Batch], progress: Progress) -> None:
        """Raises what ended it; ``state`` is saved then, and can be gone on from."""
        pool = ThreadPoolExecutor(self._parallel, thread_name_prefix="import")
        try:
            for batch in batches:
                while len(self._under_way) >= self._parallel or not all(
                    batch.keys.isdisjoint(other.keys) for other in self._under_way.values()
                ):
                    self._take_results(progress)
                self._submitted = batch.first + len(batch.entries)
                self._under_way[pool.submit(self._put, batch.entries)] = batch
            while self._under_way:
                self._take_results(progress)
        except BaseException:
            self._save(self.state)
            self._client.close()  # requests that are under way are abandoned
            raise
        finally:
            pool.shutdown(cancel_futures=True)

    def _take_results(self, progress: Progress) -> None:
        finished, _ = wait(self._under_way, return_when=FIRST_COMPLETED)
        for future in finished:
            failures = future.result()
            batch = self._under_way.pop(future)
            self.state.imported += len(batch.entries) - len(failures)
            for failure in failures:
                self.fail(failure)
        self.state.done = min(
            (batch.first for batch in self._under_way.values()), default=self._submitted
        )
        progress(self.state.done)
        if time.monotonic() - self._saved_s >= SAVE_EVERY_S:
            self._save(self.state)
            self._saved_s = time.monotonic()

    def fail(self, failure: Failure) -> None:
        """Counts it, tells it and remembers it."""
        self.state.failed += 1
        if self.state.failed <= FAILURES_KEPT:
            self.state.failures.append(failure)
        self._tell(failure)

    def _put(self, entries: tuple[Entry, ...]) -> list[Failure]:
        """What was refused; a batch that was is halved, to find out what exactly."""
        try:
            self._client.batch(
                put(entry.key, entry.raw, content_type=entry.content_type) for entry in entries
            )
        except (Full, NotSignedIn):  # no entry's own fault
            raise
        except Refused as error:
            if len(entries) > 1:
                middle = len(entries) // 2
                return self._put(entries[:middle]) + self._put(entries[middle:])
            return [Failure(entries[0].line, str(error), entries[0].key)]
        return []


OPERATIONS_MAX = 512
PARALLEL_MAX = 64
LAST_KEYS = 100
"""Before the position of an interrupted import: if none of them is left, it starts over."""


@reports_errors
def run_import(arguments: Namespace, console: Console) -> int:
    """FAILED if something could not be imported."""
    if arguments.etcd:
        return load(".migration:run_from_etcd")(arguments, console)
    if not arguments.file:
        raise wrong_usage("name a FILE, - for standard input, or --from-etcd HOST:PORT")
    if arguments.only is not None or arguments.once or arguments.replace:
        raise wrong_usage("--only, --once and --replace belong to --from-etcd")
    return _Import(arguments, console).run()


class _Import:
    def __init__(self, arguments: Namespace, console: Console) -> None:
        self._arguments = arguments
        self._console = console
        self._source = Source(
            arguments.file, arguments.format, arguments.prefix, stdin=console.stdin
        )
        self._state_file = Path(f"{self._source.path}{SUFFIX}")
        self._failures = FailureLines(console, as_json=arguments.output == "json")
        self._left_out = LeftOut()
        self._remembered = 0
        """After how many entries the same command would go on."""
        self._has_complained = False

    def run(self) -> int:
        if self._arguments.batch > OPERATIONS_MAX or self._arguments.parallel > PARALLEL_MAX:
            raise wrong_usage(f"--batch goes up to {OPERATIONS_MAX}, --parallel to {PARALLEL_MAX}")
        if self._arguments.dry_run:
            return self._check()
        # A file that cannot be read to its end is refused before anything is put.
        total = None if self._source.is_stream else sum(1 for _ in self._source.entries())
        client = Client(
            self._arguments.endpoint,
            timeout_s=timeout_of(self._arguments),
            **access_of(self._arguments),
        )
        with client, ending_in_order():
            return self._load(client, total)

    def _check(self) -> int:
        good = failed = 0
        for entry in self._source.entries():
            if isinstance(entry, Wrong):
                failed += 1
                self._tell(Failure(entry.line, entry.reason))
            elif not self._leaves_out(entry):
                good += 1
        return self._conclude("would import", good, failed, [])

    def _load(self, client: Client, total: int | None) -> int:
        state = self._state(client)
        if state.done:
            self._console.warn(f"kvorum: continuing after the first {state.done} entries")
        importer = Importer(
            client, state, parallel=self._arguments.parallel, tell=self._tell, save=self._save
        )
        try:
            with progress(self._console, "importing", total) as told:
                importer.run(batches(self._good(importer), self._arguments.batch), told)
        except (ClientError, KeyboardInterrupt):
            self._console.warn(f"kvorum: stopped; {self._way_on(state)}")
            raise
        if not self._source.is_stream:
            self._forget()
        return self._conclude("imported", state.imported, state.failed, state.failures)

    def _good(self, importer: Importer) -> Iterator[tuple[int, Entry]]:
        """Entries that are still to be put, with their numbers; the wrong ones are told."""
        done = importer.state.done
        for number, entry in enumerate(self._source.entries()):
            if isinstance(entry, Entry) and self._leaves_out(entry):
                continue
            if number < done:
                continue
            if isinstance(entry, Wrong):
                importer.fail(Failure(entry.line, entry.reason))
            else:
                yield number, entry

    def _leaves_out(self, entry: Entry) -> bool:
        """Counts it if so."""
        self._left_out.leased += entry.had_lease
        self._left_out.records += entry.is_record
        return entry.had_lease or entry.is_record

    def _state(self, client: Client) -> ImportState:
        if self._source.is_stream:
            return ImportState(Job(0, 0, self._source.prefix, self._source.form, ""))
        job = job_of(
            self._source.path,
            prefix=self._source.prefix,
            form=self._source.form,
            cluster_id=client.cluster.members().cluster_id,
        )
        if self._arguments.again:
            self._forget()
            return ImportState(job)
        state = load_state(self._state_file, job)
        if self._is_deleted(client, state):
            self._console.warn(
                f"kvorum: the last keys of the first {state.done} entries have been deleted since; "
                "starting over"
            )
            self._forget()
            return ImportState(job)
        self._remembered = state.done
        return state

    def _is_deleted(self, client: Client, state: ImportState) -> bool:
        """Whether none of the keys that were put last is left.

        Some may be missing: others may have deleted them.
        """
        refused = {failure.key for failure in state.failures}
        put = (
            entry.key
            for entry in islice(self._source.entries(), state.done)
            if isinstance(entry, Entry) and not (entry.had_lease or entry.is_record)
        )
        last = deque((name for name in put if name not in refused), LAST_KEYS)
        try:
            return bool(last) and client.txn(when=[key(name).is_missing for name in last]).succeeded
        except (InvalidRequest, PermissionDenied):  # who may only write cannot know
            return False

    def _save(self, state: ImportState) -> None:
        if self._source.is_stream:
            return
        try:
            save_state(self._state_file, state)
            self._remembered = state.done
        except OSError as error:
            self._complain("written", error)

    def _forget(self) -> None:
        try:
            self._state_file.unlink(missing_ok=True)
        except OSError as error:
            self._complain("removed", error)

    def _complain(self, verb: str, error: OSError) -> None:
        """Once: the import itself goes on."""
        if not self._has_complained:
            self._console.warn(
                f"kvorum: {self._state_file}, which stores the position of the import, cannot be "
                f"{verb}: {error.strerror}"
            )
        self._has_complained = True

    def _way_on(self, state: ImportState) -> str:
        if self._source.is_stream:
            return f"{state.imported} keys were imported"
        if not self._remembered:
            return f"{state.imported} keys were imported; the same command starts over"
        return f"the same command continues after the first {self._remembered} entries"

    def _tell(self, failure: Failure) -> None:
        key = f" {shortened(printable(failure.key), 80)}:" if failure.key else ""
        self._failures.tell(failure, f"line {failure.line}:{key} {printable(failure.error)}")

    def _conclude(self, verb: str, good: int, failed: int, failures: list[Failure]) -> int:
        self._failures.tell_rest()
        if self._arguments.output == "json":
            told = {"imported": good, "failed": failed, "failures": failures}
            more = {"leftOut": self._left_out.count, "dryRun": self._arguments.dry_run}
            self._console.say(json_block(told | more))
        else:
            if note := self._source.note(nothing_good=failed > 0 and not good):
                self._console.warn(f"kvorum: {note}")
            but = self._left_out.words + (f"; {failed} failed" if failed else "")
            self._console.say(
                f"{verb} {counted(good, 'key')} from {printable(self._source.name)}{but}"
            )
        return Exit.FAILED if failed else Exit.DONE
