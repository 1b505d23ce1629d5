"""The `kvorum import` command: read a file, write it in batches, and resume if interrupted."""

import os
import re
import time
from argparse import Namespace
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import contextmanager
from dataclasses import dataclass
from io import BufferedIOBase, StringIO, TextIOWrapper
from itertools import islice
from pathlib import Path
from shlex import quote
from typing import TextIO

import msgspec
from msgspec import Struct

from kvorum.cli.batching import OPERATIONS_MAX, Batch, batches
from kvorum.cli.console import Console, Exit
from kvorum.cli.errors import failed, usage_error
from kvorum.cli.file_formats import (
    API_RESPONSE_ERROR,
    INTERNAL_PREFIXES,
    LOCK_PREFIXES,
    UNSUPPORTED,
    Content,
    Entry,
    EtcdEntry,
    InvalidEntry,
    Skipped,
    Unreadable,
    content_of,
    flattened,
    format_of,
    named_format,
    read_entries,
)
from kvorum.cli.new_file import with_ending, written
from kvorum.cli.output import (
    FailureReporter,
    Progress,
    counted,
    json_block,
    printable,
    progress,
    shortened,
)
from kvorum.cli.parsers.common import load
from kvorum.cli.replacing import Entries, Replacement, difference, overlaps
from kvorum.cli.session import access_of, reports_errors, timeout_of
from kvorum.cli.signals import graceful_termination
from kvorum.cli.values import BYTES_TYPE, STANDARD_INPUT
from kvorum.client import Client
from kvorum.client.errors import (
    ClientError,
    Full,
    InvalidRequest,
    NotSignedIn,
    PermissionDenied,
    Refused,
)
from kvorum.client.model import JSON_TYPE
from kvorum.client.txn import key, put
from kvorum.saved_text import encoding_of
from kvorum.storage.fs import OsFileSystem

# --- Input -----------------------------------------------------------------------------------

READ_BYTES = 1 << 20
"""The read size. It is large because each read makes this thread wait for the writer threads."""

_UNPACKING = {
    b"\x1f\x8b": "zcat",
    b"BZh9": "bzcat",
    b"\xfd7zX": "xzcat",
    b"\x28\xb5\x2f\xfd": "zstdcat",
    b"PK\x03\x04": "unzip -p",
}
"""The decompression command for each magic number."""

_SIGNATURES = {b"<?xml": "XML", b"SQLite format": "SQLite", b"REDIS00": "Redis dump"}
_START_BYTES = 64
_EXPORTED = re.compile(r'\s*\{"key":.*,\s*"value|\s*\{"key":\s*"[^"]*$')
"""The start of JSON Lines, which `kvorum export` writes whatever the file's extension."""

_VARIABLE = re.compile(rb'\$\{[A-Za-z_][^{}"\\]{0,80}\}')

_OTHERS = "set the format with --format json, jsonl, env, yaml or toml"


class Source:
    """The input of an import: a file, which can be reread, or a stream, which cannot.

    If ``form`` is None, the format is detected from the name and, for JSON, from the content.
    """

    def __init__(self, arguments: Namespace, stdin: TextIO) -> None:
        name, form = arguments.file, arguments.format
        self.name: str = name
        self.form: str = form or format_of(name)
        self.prefix: str = arguments.prefix
        self.warnings: set[tuple[int, str]] = set()
        """Warnings with their line numbers, complete once the file has been read."""
        self.is_settings = False
        """Whether the file is a mapping of names to values. This is known once it has been read."""
        self._document: int | None = arguments.document
        self._kept: list[Entry | InvalidEntry] | None = None
        self._flattens: bool = arguments.flatten
        self._is_raw: bool = arguments.raw
        self.path = Path(name)
        self.is_stream = name == STANDARD_INPUT or self.path.is_fifo() or self.path.is_char_device()
        """True for standard input and for process substitution, `<(command)`."""
        self._is_guessed = form is None
        self._is_doubtful = False
        self._stdin = stdin

    def entries(self) -> Iterator[Entry | InvalidEntry]:
        """Return the entries with the prefix applied. Raises :class:`CommandFailed`."""
        return self._parse() if self._kept is None else iter(self._kept)

    def keep(self) -> None:
        """Read all entries into memory, so that those of a stream can be read again."""
        self._kept = list(self.entries())

    def _parse(self) -> Iterator[Entry | InvalidEntry]:
        with self._open() as raw:
            start = raw.read(_START_BYTES)
            self._check_format(start)
            stream = _PrefixedStream(start, raw)
            text = TextIOWrapper(stream, encoding=encoding_of(start), newline="")
            try:
                entries = self._read(text)
                if self.is_settings:
                    entries = map(self._inspected, entries)
                if self._flattens or self._is_raw:
                    entries = (part for entry in entries for part in self._converted(entry))
                yield from map(self._placed, entries)
            except (Unreadable, UnicodeError) as error:
                is_syntax = isinstance(error, Unreadable)
                reason = error if is_syntax else "it is not UTF-8: save it as UTF-8"
                raise failed(f"{self.name} cannot be read as {self.form}: {reason}") from error

    @property
    def conversion(self) -> str:
        """The format and the options that decide which entries the file has."""
        document = f"+{self._document}" if self._document else ""
        return self.form + "+flatten" * self._flattens + "+raw" * self._is_raw + document

    def note(self, *, nothing_good: bool) -> str:
        """Return a hint that the file's format may have been guessed wrongly, or "".

        Call this after reading the file.
        """
        if self._is_doubtful:
            return (
                f"{self.name} was read as one entry in the format of `kvorum export`; use "
                "--format json to read it as two keys, `key` and `value`"
            )
        if nothing_good and self._is_guessed:
            return f"{self.name} was read as {self.form}; {_OTHERS}"
        return ""

    def _read(self, text: TextIO) -> Iterator[Entry | InvalidEntry]:
        if self._document and self.form != "yaml":
            raise usage_error(f"--document requires YAML, but {self.name} is read as {self.form}")
        if self.form == "json":
            return self._by_content(text.read())
        self.is_settings = self.form != "jsonl"
        entries = read_entries(text, self.form, self._warn, self._document)
        is_known = not self._is_guessed or self.is_stream or named_format(self.name)
        return entries if is_known else _first_is_valid(entries)

    def _warn(self, line: int, text: str) -> None:
        self.warnings.add((line, text))

    def _inspected(self, entry: Entry | InvalidEntry) -> Entry | InvalidEntry:
        """Warn about a setting that programs will not read as its author may expect."""
        if isinstance(entry, InvalidEntry):
            return entry
        if variable := _VARIABLE.search(entry.raw):
            name = variable[0].decode()
            self._warn(entry.line, f"{name} in {entry.key} is stored literally, not expanded")
        if self._flattens and ("/" in entry.key or not entry.key):
            effect = "ignores it" if entry.key[-1:] in ("", "/") else "splits it at each /"
            self._warn(entry.line, f"the name {entry.key!r} becomes a key, so a mirror {effect}")
        return entry

    def _converted(self, entry: Entry | InvalidEntry) -> Iterator[Entry | InvalidEntry]:
        """Apply --flatten and --raw to an entry."""
        if isinstance(entry, InvalidEntry) or entry.content_type != JSON_TYPE:
            yield entry
            return
        for part in flattened(entry) if self._flattens else (entry,):
            if self._is_raw and part.raw.startswith(b'"') and not isinstance(part, EtcdEntry):
                text = msgspec.json.decode(part.raw, type=str)
                yield part._replace(raw=text.encode(), content_type=BYTES_TYPE)
            else:
                yield part

    def _by_content(self, text: str) -> Iterator[Entry | InvalidEntry]:
        content = content_of(text)
        if content is Content.RESPONSE:
            raise Unreadable(1, API_RESPONSE_ERROR)
        self._is_doubtful = self._is_guessed and content is Content.EITHER
        is_object = content is Content.KEYS or not self._is_guessed
        self.is_settings = is_object and not re.match(r"\s*\[", text)
        return read_entries(StringIO(text, newline=""), "json" if is_object else "jsonl")

    def _check_format(self, start: bytes) -> None:
        """Reject a file that is compressed, or in a format that is recognized but unsupported."""
        if start.startswith(b"KVORUMS1") or start[16:20] == b"\xed\xda\x0c\xed":  # ours or etcd's
            raise failed(f"{self.name} is a snapshot; use `kvorum snapshot restore`")
        signed = next((name for mark, name in _SIGNATURES.items() if start.startswith(mark)), None)
        other = signed or UNSUPPORTED.get(self.path.suffix.lower())
        if self._is_guessed and _EXPORTED.match(start.decode(encoding_of(start), "ignore")):
            self.form = "jsonl" if self.form in ("yaml", "toml") else self.form
        elif self._is_guessed and other:
            raise failed(
                f"{self.name}: the {other} format is not supported. Convert the file to JSON, "
                f"YAML, TOML or NAME=value lines, or {_OTHERS}"
            )
        for mark, program in _UNPACKING.items():
            if start.startswith(mark):
                unpacked = format_of(self.path.stem)
                form = "" if unpacked == "jsonl" else f" --format {unpacked}"
                name = "FILE" if self.name == STANDARD_INPUT else quote(self.name)
                raise failed(
                    f"{self.name} is compressed. Put `{program} {name} |` before this command, "
                    f"and replace the file name with `-{form}`"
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

    def _placed(self, entry: Entry | InvalidEntry) -> Entry | InvalidEntry:
        if isinstance(entry, InvalidEntry) or entry.had_lease:
            return entry
        key = self.prefix + entry.key
        if not key:
            return InvalidEntry(entry.line, "the key is empty")
        if key.startswith(LOCK_PREFIXES):
            reason = "lock and election keys cannot be imported, because they need their lease"
            return InvalidEntry(entry.line, reason)
        if key.startswith(INTERNAL_PREFIXES) and not self.prefix.startswith(INTERNAL_PREFIXES):
            return entry._replace(is_record=True)
        return entry._replace(key=key) if self.prefix else entry


def _first_is_valid(entries: Iterator[Entry | InvalidEntry]) -> Iterator[Entry | InvalidEntry]:
    """Yield the entries, but reject the whole file if the first one is invalid."""
    for number, entry in enumerate(entries):
        if number == 0 and isinstance(entry, InvalidEntry):
            hint = f"The file extension is not recognized; {_OTHERS}"
            raise Unreadable(entry.line, f"{entry.reason}. {hint}")
        yield entry


class _PrefixedStream(BufferedIOBase):
    """A stream that returns already-read bytes and then the rest of the underlying stream."""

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
        """Return the bytes that were read ahead, or else up to READ_BYTES from the stream.

        ``_size`` is ignored: TextIOWrapper asks for only 8 KiB, but accepts more.
        """
        start, self._start = self._start, b""
        return start or self._rest.read1(READ_BYTES)


# --- Saved position --------------------------------------------------------------------------
#
# An interrupted import leaves a state file next to its input. All entries before ``done`` are
# stored. Later batches may be too; writing them again changes only their revisions.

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


def job_of(path: Path, *, prefix: str, form: str, cluster_id: str) -> Job:
    status = path.stat()
    return Job(status.st_size, status.st_mtime_ns, prefix, form, cluster_id)


def load_state(path: Path, job: Job) -> ImportState:
    """Load the saved position, or return a fresh one if there is no state file.

    Raise :class:`CommandFailed` if the file belongs to another import, whose position would skip
    keys.
    """
    try:
        state = msgspec.json.decode(path.read_bytes(), type=ImportState)
    except FileNotFoundError:
        return ImportState(job)
    except (OSError, msgspec.DecodeError) as error:
        raise failed(f"{path} cannot be read: {error}. Use --again to start over") from error
    if state.job != job:
        other = "cluster"
        if state.job.cluster_id == job.cluster_id:
            is_same = (state.job.prefix, state.job.form) == (job.prefix, job.form)
            other = "file" if is_same else "prefix or format"
        raise failed(
            f"{path} belongs to an interrupted import of another {other}. Use --again to start over"
        )
    return state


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
                while len(self._in_flight) >= self.parallel or not all(
                    batch.keys.isdisjoint(other.keys) for other in self._in_flight.values()
                ):
                    self._take_results(progress)
                self._submitted = batch.first + len(batch.entries)
                self._in_flight[pool.submit(self._put, batch.entries)] = batch
            while self._in_flight:
                self._take_results(progress)
        except BaseException:
            self.save(self.state)
            self.client.close()  # abandons in-flight requests
            raise
        finally:
            pool.shutdown(cancel_futures=True)

    def _take_results(self, progress: Progress) -> None:
        finished, _ = wait(self._in_flight, return_when=FIRST_COMPLETED)
        for future in finished:
            failures = future.result()
            batch = self._in_flight.pop(future)
            self.state.imported += len(batch.entries) - len(failures)
            for failure in failures:
                self.fail(failure)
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
                put(entry.key, entry.raw, content_type=entry.content_type) for entry in entries
            )
        except (Full, NotSignedIn):  # not caused by any one entry
            raise
        except Refused as error:
            if len(entries) > 1:
                middle = len(entries) // 2
                return self._put(entries[:middle]) + self._put(entries[middle:])
            return [Failure(entries[0].line, str(error), entries[0].key)]
        return []


PARALLEL_MAX = 64
LAST_KEYS = 100
"""How many keys before the saved position are checked. If all are gone, the import restarts."""


@reports_errors
def run_import(arguments: Namespace, console: Console) -> int:
    """Import keys. Exit with code 1 if any entry failed."""
    if arguments.etcd:
        if arguments.flatten or arguments.document:
            raise usage_error(f"--{'flatten' if arguments.flatten else 'document'} requires a FILE")
        return load(".migration:run_from_etcd")(arguments, console)
    if not arguments.file:
        raise usage_error("give a FILE, - for standard input, or --from-etcd HOST:PORT")
    if arguments.only is not None or arguments.once:
        raise usage_error("--only and --once require --from-etcd")
    if arguments.replace and (not arguments.prefix or arguments.prefix[-1].isalnum()):
        raise usage_error(
            "--replace deletes all other keys that start with the prefix, so it requires a "
            "--prefix that ends in a separator, such as app/"
        )
    return _Import(arguments, console).run()


class _Import:
    def __init__(self, arguments: Namespace, console: Console) -> None:
        self._arguments = arguments
        self._console = console
        self._source = Source(arguments, console.stdin)
        folder, name = os.path.split(self._source.path)
        self._state_file = Path(folder, with_ending(name, SUFFIX))
        self._failures = FailureReporter(console, as_json=arguments.output == "json")
        self._left_out = Skipped()
        self._remembered = 0
        """The position saved in the state file, from which a rerun would resume."""
        self._has_warned_of_state_file = False

    def run(self) -> int:
        arguments = self._arguments
        if arguments.batch > OPERATIONS_MAX or arguments.parallel > PARALLEL_MAX:
            raise usage_error(
                f"--batch must be at most {OPERATIONS_MAX}, and --parallel at most {PARALLEL_MAX}"
            )
        if arguments.replace:
            return self._replace()
        if arguments.dry_run:
            return self._check()
        if self._source.is_stream and self._source.form != "jsonl":
            self._source.keep()
        # Read the whole file first, so that nothing is written if it has a fatal error.
        total = None if self._source.is_stream else sum(1 for _ in self._source.entries())
        with self._client() as client, graceful_termination():
            if self._source.is_settings and (arguments.flatten or arguments.prefix):
                self._check_overlaps(client)
            return self._load(client, total)

    def _client(self) -> Client:
        arguments = self._arguments
        return Client(arguments.endpoint, timeout_s=timeout_of(arguments), **access_of(arguments))

    def _check_overlaps(self, client: Client) -> None:
        """Look for keys of an earlier import that a mirror would show instead of the new ones.

        Keys may be nested on purpose, so this is an error only with --flatten.
        """
        entries = {one.key: one for one in self._source.entries() if isinstance(one, Entry)}
        try:
            found = next(overlaps(client, self._source.prefix, entries), None)
        except Refused:  # an invalid key, which the import reports, or a write-only user
            return
        if found is None:
            return
        text = printable(
            f"the stored key {found.stored} conflicts with {found.imported}, so a mirror would "
            "fail or show old values"
        )
        hint = "Delete the key, or use --replace to make the --prefix equal to the file."
        if self._arguments.flatten:
            raise failed(f"{text}. Nothing was imported", hint=hint)
        self._source.warnings.add((entries[found.imported].line, f"{text}. {hint}"))

    def _replace(self) -> int:
        entries, prefix = self._complete_entries(), self._source.prefix
        with self._client() as client, graceful_termination():
            if self._arguments.dry_run:
                found = difference(client, prefix, entries)
                verb, deleted, revision = "would import", len(found.deletes), found.revision
                outcome = f"; would change {len(found.puts)} and delete {deleted}"
            else:
                replacement = Replacement(client, prefix, entries)
                verb, revision = "imported", replacement.run()
                deleted, writes = replacement.deleted, len(replacement.revisions)
                when = f"at revision {revision}" if writes == 1 else f"in {writes} transactions"
                outcome = f"; deleted {deleted}, {when}" if writes else "; nothing changed"
        fields = {"deleted": deleted, "revision": revision}
        return self._conclude(verb, len(entries), 0, [], outcome=(outcome, fields))

    def _complete_entries(self) -> Entries:
        """Read the file for --replace, which would delete the key of any line that is lost."""
        entries: dict[str, Entry] = {}
        invalid = 0
        for entry in self._source.entries():
            if isinstance(entry, InvalidEntry):
                invalid += 1
                self._report_failure(Failure(entry.line, entry.reason))
            elif not self._should_skip(entry):
                entries[entry.key] = entry
        self._failures.finish()
        name = printable(self._source.name)
        if invalid:
            hint = self._source.note(nothing_good=not entries)
            raise failed(f"{name} has invalid entries; nothing was changed", hint=hint)
        if not entries:
            hint = "To delete all keys of a prefix, use `kvorum del --prefix`."
            raise failed(f"{name} has no keys; nothing was changed", hint=hint)
        return entries

    def _check(self) -> int:
        good = failed = 0
        for entry in self._source.entries():
            if isinstance(entry, InvalidEntry):
                failed += 1
                self._report_failure(Failure(entry.line, entry.reason))
            elif not self._should_skip(entry):
                good += 1
        return self._conclude("would import", good, failed, [])

    def _load(self, client: Client, total: int | None) -> int:
        state = self._state(client)
        if state.done:
            self._console.warn(f"kvorum: continuing after the first {state.done} entries")
        parallel = self._arguments.parallel
        importer = Importer(client, state, parallel, self._report_failure, self._save)
        try:
            with progress(self._console, "importing", total) as on_progress:
                importer.run(batches(self._good(importer), self._arguments.batch), on_progress)
        except (ClientError, KeyboardInterrupt):
            self._console.warn(f"kvorum: stopped; {self._resume_hint(state)}")
            raise
        if not self._source.is_stream:
            self._forget()
        return self._conclude("imported", state.imported, state.failed, state.failures)

    def _good(self, importer: Importer) -> Iterator[tuple[int, Entry]]:
        """Yield the valid entries not yet imported, with their positions. Report invalid ones."""
        done = importer.state.done
        for number, entry in enumerate(self._source.entries()):
            if (isinstance(entry, Entry) and self._should_skip(entry)) or number < done:
                continue
            if isinstance(entry, InvalidEntry):
                importer.fail(Failure(entry.line, entry.reason))
            else:
                yield number, entry

    def _should_skip(self, entry: Entry) -> bool:
        """Return whether to skip an entry as leased or internal, and count it if so."""
        self._left_out.leased += entry.had_lease
        self._left_out.records += entry.is_record
        return entry.had_lease or entry.is_record

    def _state(self, client: Client) -> ImportState:
        source = self._source
        if source.is_stream:
            return ImportState(Job(0, 0, source.prefix, source.form, ""))
        cluster = client.cluster.members().cluster_id
        job = job_of(source.path, prefix=source.prefix, form=source.conversion, cluster_id=cluster)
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
        """Return whether all of the most recently imported keys have been deleted.

        A few missing keys are normal, because other clients may delete them.
        """
        rejected = {failure.key for failure in state.failures}
        put = (
            entry.key
            for entry in islice(self._source.entries(), state.done)
            if isinstance(entry, Entry) and not (entry.had_lease or entry.is_record)
        )
        last = deque((name for name in put if name not in rejected), LAST_KEYS)
        try:
            return bool(last) and client.txn(when=[key(name).is_missing for name in last]).succeeded
        except (InvalidRequest, PermissionDenied):  # a write-only user cannot check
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
        """Warn once about a state file error. The import continues."""
        if not self._has_warned_of_state_file:
            self._console.warn(
                f"kvorum: {self._state_file}, which stores the position of the import, cannot be "
                f"{verb}: {error.strerror}"
            )
        self._has_warned_of_state_file = True

    def _resume_hint(self, state: ImportState) -> str:
        if self._source.is_stream:
            return f"{state.imported} keys were imported"
        if not self._remembered:
            return f"{state.imported} keys were imported; the same command starts over"
        return f"the same command continues after the first {self._remembered} entries"

    def _report_failure(self, failure: Failure) -> None:
        key = f" {shortened(printable(failure.key), 80)}:" if failure.key else ""
        self._failures.add(failure, f"line {failure.line}:{key} {printable(failure.error)}")

    def _report_warnings(self) -> None:
        warnings = FailureReporter(self._console, as_json=self._arguments.output == "json")
        if (prefix := self._source.prefix) and not prefix.endswith("/"):
            text = f"--prefix does not end in /, so a key such as port is stored as {prefix}port"
            warnings.add({"warning": text}, printable(text))
        for line, text in sorted(self._source.warnings):
            warnings.add({"line": line, "warning": text}, f"line {line}: {printable(text)}")
        warnings.finish()

    def _conclude(
        self,
        verb: str,
        good: int,
        failed: int,
        failures: list[Failure],
        outcome: tuple[str, Mapping[str, int]] = ("", {}),
    ) -> int:
        """Print the result. ``outcome`` has more text, and more fields for JSON output."""
        self._failures.finish()
        self._report_warnings()
        if self._arguments.output == "json":
            payload = {"imported": good, "failed": failed, "failures": failures}
            more = {"leftOut": self._left_out.count, "dryRun": self._arguments.dry_run}
            self._console.say(json_block({**payload, **more, **outcome[1]}))
        else:
            if note := self._source.note(nothing_good=failed > 0 and not good):
                self._console.warn(f"kvorum: {note}")
            but = self._left_out.words + (f"; {failed} failed" if failed else "")
            name = printable(self._source.name)
            self._console.say(f"{verb} {counted(good, 'key')} from {name}{outcome[0]}{but}")
        return Exit.FAILED if failed else Exit.DONE
