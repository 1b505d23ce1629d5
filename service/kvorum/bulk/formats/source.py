"""The input of an import: choosing its encoding and format, and converting its entries."""

import json
import os
import re
import stat
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from io import BufferedIOBase, BufferedReader, BytesIO, StringIO, TextIOWrapper
from itertools import chain
from pathlib import Path
from typing import TextIO

import msgspec

from kvorum.bulk.formats.entries import (
    INCOMPLETE,
    INCOMPLETE_ERROR,
    SETTINGS_BYTES_MAX,
    Entry,
    EtcdEntry,
    InvalidEntry,
    SeveralDocuments,
    Unreadable,
    flattened,
)
from kvorum.bulk.formats.env_files import read_env
from kvorum.bulk.formats.ini_files import read_ini
from kvorum.bulk.formats.json_files import Content, content_of, read_document, read_lines
from kvorum.bulk.formats.names import JSON_FORMATS, format_of, named_format
from kvorum.bulk.formats.settings_files import read_properties, read_toml
from kvorum.bulk.formats.spool import Spool, Spooled
from kvorum.bulk.formats.yaml_files import read_yaml
from kvorum.client.model import JSON_TYPE
from kvorum.client.request import RAW_TYPE
from kvorum.schemas.lock_keys import LOCK_PREFIXES
from kvorum.schemas.own_keys import INTERNAL_PREFIXES, is_internal
from kvorum.util.reporting import InvalidOption, ToolError
from kvorum.util.saved_text import STANDARD_INPUT
from kvorum.util.sizes import size_text
from kvorum.util.text import ends_in_separator, printable, shortened

READ_BYTES = 1 << 20
"""The read size. It is large because each read makes this thread wait for the writer threads."""
JSON_BYTES_MAX = 256 << 20
"""The limit of a JSON document."""
EXPORT_BYTES_MAX = 2 << 30
"""The limit of a JSON file that starts as an export does. It is a store's default quota."""
KEY_CHARS_MAX = 65_535
"""No node accepts a longer key."""
PREFIXED_KEYS_MAX = 1000
"""If this many keys at the start of a file have --prefix already, the option is a mistake."""

_DESCRIPTORS = ("/dev/stdin", "/dev/fd/", "/proc/self/fd/")
_EXPORTED = re.compile(r'\{"key":".*","value')
"""The start of JSON Lines, which a stored export can have under any name."""
_ARRAY = re.compile(r"\s*\[\s*(?:[{\]/]|\Z)")
"""The start of an array of entries, unlike that of a section in INI or TOML."""
_SNAPSHOT = re.compile(rb"KVORUMS1|.{16}\xed\xda\x0c\xed", re.DOTALL)
"""The start of a backup, or of etcd's snapshot."""
_FORMAT_HINT = "set the format with --format json, jsonl, env, yaml, toml, ini or properties"
_SPLIT_IT = "Split it, or use JSON Lines, which has no limit"
_NOT_TEXT = "it is not text in UTF-8 or UTF-16. Unpack it if it is compressed, or save it as UTF-8"

type Entries = Iterator[Entry | InvalidEntry]


class DoubledPrefix(ToolError):
    """An import would store the keys that the file names below a second copy of the prefix."""


@dataclass(frozen=True, kw_only=True)
class SourceOptions:
    """How to read a file. Without ``form``, its name and, for JSON, its content give the format."""

    form: str | None = None
    prefix: str = ""
    only: str = ""  # selects entries by the start of their keys, before ``prefix`` is prepended
    document: int | None = None
    expand: bool = False
    extended_ini: bool = False
    flatten: bool = False
    raw: bool = False


class Source:
    """The input of an import: a file, which can be reread, or a stream, which cannot."""

    def __init__(self, name: str, options: SourceOptions, stdin: TextIO) -> None:
        self.name = name
        self.form = format_of(name, options.form)
        self.prefix = options.prefix
        self.folder = options.prefix + options.only
        """The start of all imported keys."""
        self.flattens = options.flatten
        self.is_document = False
        """Whether the input is checked whole, unlike JSON Lines. This is known once it was read."""
        self.is_settings = False
        """Whether it is a mapping of names to values. This is known once it was read."""
        self._options = options
        self._document: list[Entry] | None = None  # It is parsed whole, and only once.
        self._kept: list[tuple[Entry, Spooled] | InvalidEntry] | None = None
        self.path = Path(name)
        self.is_stream = name == STANDARD_INPUT or self.path.is_fifo() or self.path.is_char_device()
        """True for standard input and for process substitution, `<(command)`."""
        self.is_transient = self.is_stream or name.startswith(_DESCRIPTORS)
        """Whether a later command cannot get the same input from the same name."""
        self._is_guessed = options.form is None
        self._is_failed_export = False
        self._stdin = stdin
        if options.document and self.form not in ("yaml", "properties"):
            raise InvalidOption(
                f"--document requires YAML or properties, but {name} is read as {self.form}"
            )
        if options.expand and self.form != "env":
            raise InvalidOption(f"--expand requires an env file, but {name} is read as {self.form}")
        if options.extended_ini and self.form != "ini":
            raise InvalidOption(f"--extended-ini requires INI, but {name} is read as {self.form}")
        if self.prefix and not ends_in_separator(self.prefix):
            raise InvalidOption(
                printable(
                    f"--prefix would store a key such as port as {self.prefix}port. End it in a "
                    f"separator, as in {self.prefix.rstrip('*/')}/"
                )
            )

    def entries(self) -> Entries:
        """Return the entries with the prefix applied. Raises :class:`ToolError`.

        A document has been checked whole before its first entry is returned.
        """
        if self._document is not None:
            return iter(self._document)
        if self._kept is None:
            return self._parse()
        return (
            kept if isinstance(kept, InvalidEntry) else kept[0]._replace(raw=kept[1].raw)
            for kept in self._kept
        )

    def keep(self) -> None:
        """Read all entries now, so that later reads return the same ones, even of a stream."""
        spool = Spool()
        self._kept = [
            entry
            if isinstance(entry, InvalidEntry)
            else (entry._replace(raw=b""), spool.keep(entry))
            for entry in self.entries()
        ]
        self._document = None

    @property
    def conversion(self) -> str:
        """The format and the options that decide which entries the file has."""
        parts = [self.form]
        if self.flattens:
            parts.append("flatten")
        if self._options.expand:
            parts.append("expand")
        if self._options.extended_ini:
            parts.append("extended")
        if self._options.raw:
            parts.append("raw")
        if self._options.document:
            parts.append(str(self._options.document))
        if self._options.only:
            parts.append(f"only={self._options.only}")
        return "+".join(parts)

    @property
    def has_only_strings(self) -> bool:
        """Whether its format cannot express a number or a boolean. Read it first."""
        return self.form in ("env", "ini", "properties")

    @property
    def may_be_cut(self) -> bool:
        """Whether it is a pipe in a format that is also valid without its end. Read it first."""
        if not self.is_stream or (self.is_document and self.form in ("json", "jsonl")):
            return False
        return not (self.name == STANDARD_INPUT and _is_file(self._stdin))

    def format_hint(self, *, all_invalid: bool) -> str:
        """Return a hint if the format of a file that was read may have been guessed wrongly."""
        if all_invalid and self._is_guessed and not self._is_failed_export:
            return f"{self.name} was read as {self.form}; {_FORMAT_HINT}"
        return ""

    def _parse(self) -> Entries:
        with self._open() as raw:
            start = raw.peek()
            if _SNAPSHOT.match(start):
                raise ToolError(f"{self.name} is a snapshot; use `kvorum snapshot restore`")
            encoding = json.detect_encoding(start)
            may_be_latin1 = self.form == "properties" and encoding == "utf-8"
            errors = "surrogateescape" if may_be_latin1 else "strict"
            text = TextIOWrapper(raw, encoding, errors, newline="")
            text._CHUNK_SIZE = READ_BYTES  # type: ignore[attr-defined]  # noqa: SLF001  # no option
            try:
                yield from self._prepared(self._read(text, start.decode(encoding, "ignore")))
            except (Unreadable, UnicodeError) as error:
                reason = error if isinstance(error, Unreadable) else _NOT_TEXT
                message = printable(f"{self.name} cannot be read as {self.form}: {reason}")
                raise ToolError(message) from None  # A decoding error has the text.
            except MemoryError:
                name = printable(self.name)
                raise ToolError(f"{name} does not fit in memory. {_SPLIT_IT}") from None
            finally:
                text.detach()  # Standard input stays open.

    def _prepared(self, read: Iterable[Entry | InvalidEntry]) -> Iterable[Entry | InvalidEntry]:
        """Apply the options to the entries. Those of a document must be valid and distinct."""
        entries = iter(read)
        if self.flattens or self._options.raw:
            entries = chain.from_iterable(map(self._converted, entries))
        if self._options.only:
            entries = filter(self._is_selected, entries)
        if self.prefix:
            entries = self._not_all_prefixed(entries)
        entries = map(self._with_prefix, entries)
        if not self.is_document:
            return entries
        self._document = list(_distinct(map(_valid, entries)))
        return self._document

    @contextmanager
    def _open(self) -> Iterator[BufferedReader]:
        if self.name == STANDARD_INPUT:
            stream: object = self._stdin.buffer
            assert isinstance(stream, BufferedIOBase)
            if isinstance(stream, BufferedReader):
                yield stream
            else:  # A program has replaced standard input with a stream in memory.
                yield BufferedReader(BytesIO(stream.read()))
            return
        try:
            raw = self.path.open("rb")
        except OSError as error:
            raise ToolError(f"{self.name} cannot be read: {error.strerror}") from error
        with raw:
            yield raw

    def _read(self, text: TextIO, start: str) -> Iterable[Entry | InvalidEntry]:
        is_array = _ARRAY.match(start) is not None
        if self._is_guessed and self.form not in JSON_FORMATS and _EXPORTED.match(start):
            self.form = "jsonl"
        if self.form not in JSON_FORMATS:
            self.is_document = self.is_settings = True
            return self._read_settings(self._read_whole(text, SETTINGS_BYTES_MAX))
        is_known = not self._is_guessed or self.is_stream or named_format(self.name)
        if self.form == "jsonl" and not is_array:
            return read_lines(text) if is_known else _first_is_valid(read_lines(text))
        whole = self._read_whole(text, self._json_limit(start))
        if not is_array and self._is_guessed and _has_lines(whole):
            return read_lines(StringIO(whole, newline=""))
        self.is_document = True
        self.is_settings = not is_array
        return read_document(whole)

    def _read_settings(self, text: str) -> list[Entry]:
        try:
            match self.form:
                case "env":
                    return read_env(text, expands=self._options.expand)
                case "yaml":
                    return read_yaml(text, self._options.document)
                case "toml":
                    return read_toml(text)
                case "properties":
                    return read_properties(text, self._options.document)
                case _:
                    return read_ini(text, is_extended=self._options.extended_ini)
        except SeveralDocuments as error:
            raise Unreadable(0, f"{error}. Choose one with --document N") from None
        except Unreadable as error:
            if INCOMPLETE in text.splitlines():
                raise Unreadable(error.line, INCOMPLETE_ERROR) from None
            raise

    def _json_limit(self, start: str) -> int:
        if self.is_stream or not start.startswith('{\n  "'):
            return JSON_BYTES_MAX
        # A read allocates as much as it asks for, so the limit is no higher than necessary.
        return max(JSON_BYTES_MAX, min(self.path.stat().st_size, EXPORT_BYTES_MAX))

    def _read_whole(self, text: TextIO, bytes_max: int) -> str:
        if self.is_stream or os.fstat(text.fileno()).st_size <= bytes_max:
            whole = text.read(bytes_max + 1)
            if len(whole) <= bytes_max:
                return whole
        raise Unreadable(0, f"it is larger than the limit of {size_text(bytes_max)}. {_SPLIT_IT}")

    def _is_selected(self, entry: Entry | InvalidEntry) -> bool:
        return isinstance(entry, InvalidEntry) or entry.key.startswith(self._options.only)

    def _converted(self, entry: Entry | InvalidEntry) -> Entries:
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

    def _not_all_prefixed(self, entries: Entries) -> Entries:
        """Hold back the entries until one shows that the file's keys lack the prefix."""
        held: list[Entry | InvalidEntry] = []
        prefixed = 0
        for entry in entries:
            held.append(entry)
            if isinstance(entry, Entry):
                if not entry.key.startswith(self.prefix):
                    return chain(held, entries)
                prefixed += 1
            if len(held) == PREFIXED_KEYS_MAX:
                break
        if prefixed:
            raise DoubledPrefix(
                printable(
                    f"the file's keys already start with {self.prefix}, so they would be stored "
                    f"under {self.prefix * 2}; nothing was changed"
                )
            )
        return chain(held, entries)

    def _with_prefix(self, entry: Entry | InvalidEntry) -> Entry | InvalidEntry:
        if isinstance(entry, InvalidEntry):
            self._is_failed_export |= entry.reason == INCOMPLETE_ERROR
            return entry
        if entry.had_lease:
            return entry
        key = self.prefix + entry.key
        if not 0 < len(key) <= KEY_CHARS_MAX:
            return InvalidEntry(entry.line, "the key is too long" if key else "the key is empty")
        if key.startswith(LOCK_PREFIXES):
            reason = "lock and election keys cannot be imported, because they need their lease"
            return InvalidEntry(entry.line, reason)
        if is_internal(key) and not self.folder.startswith(INTERNAL_PREFIXES):
            return entry._replace(is_record=True)
        return entry._replace(key=key) if self.prefix else entry


def _is_file(stream: TextIO) -> bool:
    with suppress(OSError):  # a stream in memory
        return stat.S_ISREG(os.fstat(stream.fileno()).st_mode)
    return False


def _first_is_valid(entries: Entries) -> Entries:
    """Yield the entries, but reject the whole file if the first one is invalid."""
    for number, entry in enumerate(entries):
        if number == 0 and isinstance(entry, InvalidEntry):
            if entry.reason == INCOMPLETE_ERROR:
                raise Unreadable(entry.line, entry.reason)
            hint = f"The file extension is not recognized; {_FORMAT_HINT}"
            raise Unreadable(entry.line, f"{entry.reason}. {hint}")
        yield entry


def _has_lines(text: str) -> bool:
    """Return whether a file named ``*.json`` has entries, instead of one object of keys."""
    content = content_of(text)
    if content is Content.EITHER:
        raise Unreadable(
            0,
            "it can be one entry, or the two keys `key` and `value`. Choose with --format jsonl "
            "or --format json",
        )
    return content is Content.LINES


def _distinct(entries: Iterable[Entry]) -> Iterator[Entry]:
    """Yield the entries, and raise ``Unreadable`` if two of them have the same key.

    An array of entries can repeat a key. With --flatten, ``{"a": {"b": 1}, "a/b": 2}`` does too.
    """
    keys: set[str] = set()
    for entry in entries:
        if entry.key in keys:
            raise Unreadable(
                entry.line, f"it has the key {shortened(entry.key, 80)} twice; keep one"
            )
        keys.add(entry.key)
        yield entry


def _valid(entry: Entry | InvalidEntry) -> Entry:
    if isinstance(entry, InvalidEntry):
        raise Unreadable(entry.line, entry.reason)
    return entry
