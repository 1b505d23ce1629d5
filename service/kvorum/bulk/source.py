"""The input of an import: detecting its encoding and format, and converting its entries."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from io import BufferedIOBase, StringIO, TextIOWrapper
from pathlib import Path
from typing import TextIO

import msgspec

from kvorum.bulk.readers import (
    API_RESPONSE_ERROR,
    INCOMPLETE_ERROR,
    INTERNAL_PREFIXES,
    LOCK_PREFIXES,
    UNSUPPORTED,
    ConsulHint,
    Content,
    Entry,
    EtcdEntry,
    InvalidEntry,
    Unreadable,
    content_of,
    flattened,
    format_of,
    is_internal,
    named_format,
    read_entries,
)
from kvorum.client.model import JSON_TYPE
from kvorum.client.request import RAW_TYPE
from kvorum.util.reporting import InvalidOption, ToolError
from kvorum.util.saved_text import STANDARD_INPUT, encoding_of
from kvorum.util.shell import path_word, shell_line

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
_DESCRIPTORS = ("/dev/stdin", "/dev/fd/", "/proc/self/fd/")
_EXPORTED = re.compile(r'\s*\{"key":.*,\s*"value|\s*\{"key":\s*"[^"]*$')
"""The start of JSON Lines, which `kvorum export` writes whatever the file's extension."""

_VARIABLE = re.compile(rb'\$\{[A-Za-z_][^{}"\\]{0,80}\}')

_PROPERTIES_DIFFER = (
    "--format env drops the text from a # after a space, removes quotes, and knows neither "
    "\\uXXXX, `name: value` nor continued lines"
)
_FORMAT_HINT = "set the format with --format json, jsonl, env, yaml or toml"


@dataclass(frozen=True, kw_only=True)
class SourceOptions:
    """How to read a file. Without ``form``, its name and, for JSON, its content give the format."""

    form: str | None = None
    prefix: str = ""
    only: str = ""  # selects entries by the start of their keys, before ``prefix`` is prepended
    document: int | None = None
    flatten: bool = False
    raw: bool = False


class Source:
    """The input of an import: a file, which can be reread, or a stream, which cannot."""

    def __init__(self, name: str, options: SourceOptions, stdin: TextIO) -> None:
        self.name = name
        self.form = options.form or format_of(name)
        self.prefix = options.prefix
        self.folder = options.prefix + options.only
        """The start of all imported keys."""
        self._has_prefix: set[bool] = set()  # of the keys in the file
        self.flattens = options.flatten
        self.warnings: set[tuple[int, str]] = set()
        """Warnings with their line numbers, complete once the file has been read."""
        self.is_settings = False
        """Whether the file is a mapping of names to values. This is known once it has been read."""
        self._options = options
        self._kept: list[Entry | InvalidEntry] | None = None
        self.path = Path(name)
        self.is_stream = name == STANDARD_INPUT or self.path.is_fifo() or self.path.is_char_device()
        """True for standard input and for process substitution, `<(command)`."""
        self.is_transient = self.is_stream or name.startswith(_DESCRIPTORS)
        """Whether a later command cannot get the same input from the same name."""
        self._is_guessed = options.form is None
        self._is_ambiguous = False
        self._is_failed_export = False
        self._stdin = stdin

    def entries(self) -> Iterator[Entry | InvalidEntry]:
        """Return the entries with the prefix applied. Raises :class:`ToolError`."""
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
                consul = ConsulHint()
                entries: Iterator[Entry | InvalidEntry] = map(consul.inspected, self._read(text))
                if self.is_settings:
                    entries = map(self._inspected, entries)
                if self.flattens or self._options.raw:
                    entries = (part for entry in entries for part in self._converted(entry))
                yield from map(self._with_prefix, filter(self._is_selected, entries))
                consul.warn(self._warn)
            except (Unreadable, UnicodeError) as error:
                is_syntax = isinstance(error, Unreadable)
                reason = error if is_syntax else "it is not UTF-8: save it as UTF-8"
                raise ToolError(f"{self.name} cannot be read as {self.form}: {reason}") from error

    def _is_selected(self, entry: Entry | InvalidEntry) -> bool:
        return isinstance(entry, InvalidEntry) or entry.key.startswith(self._options.only)

    @property
    def doubles_prefix(self) -> bool:
        """Whether all keys of the file have the prefix already. This is known once it was read."""
        return bool(self.prefix) and self._has_prefix == {True}

    @property
    def conversion(self) -> str:
        """The format and the options that decide which entries the file has."""
        parts = [self.form]
        if self.flattens:
            parts.append("flatten")
        if self._options.raw:
            parts.append("raw")
        if self._options.document:
            parts.append(str(self._options.document))
        if self._options.only:
            parts.append(f"only={self._options.only}")
        return "+".join(parts)

    def format_hint(self, *, all_invalid: bool) -> str:
        """Return a hint that the file's format may have been guessed wrongly, or "".

        Call this after reading the file.
        """
        if self._is_ambiguous:
            return (
                f"{self.name} was read as one entry in the format of `kvorum export`; use "
                "--format json to read it as two keys, `key` and `value`"
            )
        if all_invalid and self._is_guessed and not self._is_failed_export:
            return f"{self.name} was read as {self.form}; {_FORMAT_HINT}"
        return ""

    def _read(self, text: TextIO) -> Iterator[Entry | InvalidEntry]:
        if self._options.document and self.form != "yaml":
            raise InvalidOption(f"--document requires YAML, but {self.name} is read as {self.form}")
        if self.form == "env" and self.path.suffix.lower() == ".properties":
            self._warn(1, f"a .properties file is not an env file: {_PROPERTIES_DIFFER}")
        if self.form == "json":
            return self._by_content(text.read())
        self.is_settings = self.form != "jsonl"
        entries = read_entries(text, self.form, self._warn, self._options.document)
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
        if self.flattens and ("/" in entry.key or not entry.key):
            effect = "ignores it" if entry.key[-1:] in ("", "/") else "splits it at each /"
            self._warn(entry.line, f"the name {entry.key!r} becomes a key, so a mirror {effect}")
        return entry

    def _converted(self, entry: Entry | InvalidEntry) -> Iterator[Entry | InvalidEntry]:
        """Apply --flatten and --raw to an entry."""
        if isinstance(entry, InvalidEntry) or entry.content_type != JSON_TYPE:
            yield entry
            return
        parts = flattened(entry) if self.flattens else (entry,)
        for part in parts:
            if self._options.raw and part.raw.startswith(b'"') and not isinstance(part, EtcdEntry):
                text = msgspec.json.decode(part.raw, type=str)
                yield part._replace(raw=text.encode(), content_type=RAW_TYPE)
            else:
                yield part

    def _by_content(self, text: str) -> Iterator[Entry | InvalidEntry]:
        """Read a JSON file, which holds either settings or the lines of an export.

        `{"key": "a", "value": 1}` can be both. It counts as an export, unless --format json is set.
        """
        content = content_of(text)
        if content is Content.RESPONSE:
            raise Unreadable(1, API_RESPONSE_ERROR)
        self._is_ambiguous = self._is_guessed and content is Content.EITHER
        is_object = content is Content.KEYS or not self._is_guessed
        self.is_settings = is_object and not re.match(r"\s*\[", text)
        return read_entries(StringIO(text, newline=""), "json" if is_object else "jsonl")

    def _check_format(self, start: bytes) -> None:
        """Reject a file that is compressed, or in a format that is recognized but unsupported."""
        if start.startswith(b"KVORUMS1") or start[16:20] == b"\xed\xda\x0c\xed":  # ours or etcd's
            raise ToolError(f"{self.name} is a snapshot; use `kvorum snapshot restore`")
        signed = next((name for mark, name in _SIGNATURES.items() if start.startswith(mark)), None)
        other = signed or UNSUPPORTED.get(self.path.suffix.lower())
        if self._is_guessed and _EXPORTED.match(start.decode(encoding_of(start), "ignore")):
            if self.form in ("yaml", "toml"):
                self.form = "jsonl"
        elif self._is_guessed and other == UNSUPPORTED[".properties"]:
            raise ToolError(
                f"{self.name}: the {other} format is not supported. Convert the file to JSON, "
                f"YAML or TOML. It is not an env file: {_PROPERTIES_DIFFER}"
            )
        elif self._is_guessed and other:
            raise ToolError(
                f"{self.name}: the {other} format is not supported. Convert the file to JSON, "
                f"YAML, TOML or NAME=value lines, or {_FORMAT_HINT}"
            )
        for mark, program in _UNPACKING.items():
            if start.startswith(mark):
                unpacked = format_of(self.path.stem)
                form = "" if unpacked == "jsonl" else f" --format {unpacked}"
                name = "FILE" if self.name == STANDARD_INPUT else self.name
                unpack = shell_line([*program.split(), path_word(name)])
                raise ToolError(
                    f"{self.name} is compressed. Put `{unpack} |` before this command, "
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
            raise ToolError(f"{self.name} cannot be read: {error.strerror}") from error
        with raw:
            yield raw

    def _with_prefix(self, entry: Entry | InvalidEntry) -> Entry | InvalidEntry:
        if isinstance(entry, InvalidEntry):
            self._is_failed_export |= entry.reason == INCOMPLETE_ERROR
            return entry
        if entry.had_lease:
            return entry
        self._has_prefix.add(entry.key.startswith(self.prefix))
        key = self.prefix + entry.key
        if not key:
            return InvalidEntry(entry.line, "the key is empty")
        if key.startswith(LOCK_PREFIXES):
            reason = "lock and election keys cannot be imported, because they need their lease"
            return InvalidEntry(entry.line, reason)
        if is_internal(key) and not self.folder.startswith(INTERNAL_PREFIXES):
            return entry._replace(is_record=True)
        return entry._replace(key=key) if self.prefix else entry


def _first_is_valid(entries: Iterator[Entry | InvalidEntry]) -> Iterator[Entry | InvalidEntry]:
    """Yield the entries, but reject the whole file if the first one is invalid."""
    for number, entry in enumerate(entries):
        if number == 0 and isinstance(entry, InvalidEntry):
            if entry.reason == INCOMPLETE_ERROR:
                raise Unreadable(entry.line, entry.reason)
            hint = f"The file extension is not recognized; {_FORMAT_HINT}"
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
        start = self._start
        self._start = b""
        return start + self._rest.read(size)

    def read1(self, _size: int = -1, /) -> bytes:
        """Return the bytes that were read ahead, or else up to READ_BYTES from the stream.

        ``_size`` is ignored: TextIOWrapper asks for only 8 KiB, but accepts more.
        """
        start = self._start
        self._start = b""
        return start or self._rest.read1(READ_BYTES)
