"""Readers for the import formats: JSON, JSON Lines, env files, YAML and TOML.

Readers yield an :class:`Entry` for each key and an :class:`InvalidEntry` for each bad one, so that
one bad line does not stop an import. Both carry their line number.
"""

import codecs
import json
import re
import tomllib
from base64 import b64decode
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from decimal import Decimal
from enum import Enum
from functools import partial
from itertools import takewhile
from pathlib import PurePath
from typing import Any, NamedTuple, TextIO

import msgspec
from msgspec import UNSET, Raw, Struct, UnsetType

from kvorum.client.model import JSON_TYPE
from kvorum.client.request import RAW_TYPE
from kvorum.schemas.verdicts import RECORDS, is_record
from kvorum.util.env_files import assignments
from kvorum.util.reporting import ToolError
from kvorum.util.text import json_text

INCOMPLETE = "ERROR - the export failed, so this output is incomplete"
"""The last line of a failed export to a stream. It is invalid in every format, also on its own."""
INCOMPLETE_ERROR = (
    "the export that wrote this input has failed, so keys are missing. If a later attempt "
    "succeeded, remove this line"
)

LOCK_PREFIXES = ("_locks/", "_elections/")
"""Prefixes of lock and election keys. Imported without leases, they would be held forever."""
INTERNAL_PREFIXES = ("_backups/", "_moves/", RECORDS)
"""Prefixes of backup, migration and mirror records, which are valid only in their own cluster."""


def is_internal(key: str) -> bool:
    """Return whether a key is one of those records. A user may have keys below ``RECORDS`` too."""
    return is_record(key) if key.startswith(RECORDS) else key.startswith(INTERNAL_PREFIXES)


class Entry(NamedTuple):
    """A key to import. ``raw`` is JSON text if the content type is JSON.

    Entries with ``had_lease`` are skipped because they would never expire. Entries with
    ``is_record`` are kvorum's internal keys, and are skipped too. An entry with ``is_delete`` has
    no value, and deletes its key.
    """

    line: int
    key: str
    raw: bytes
    content_type: str = JSON_TYPE
    had_lease: bool = False
    is_record: bool = False
    is_delete: bool = False


class EtcdEntry(Entry):
    """An entry from etcd. If its value is a JSON string, the quotes are part of its bytes."""


class ArrayEntry(Entry):
    """An entry of a JSON array that looks like one for Consul, but has no number in ``flags``."""


class BareEntry(ArrayEntry):
    """An :class:`ArrayEntry` that has only a key and a value."""


def flattened(entry: Entry) -> Iterator[Entry]:
    """Split an entry whose value is a JSON object into one for each member, recursively.

    An object stays whole if one of its names is empty or contains "/", which a key cannot express.
    """
    waiting = [entry]
    while waiting:
        part = waiting.pop()
        is_object = part.content_type == JSON_TYPE and part.raw.startswith(b"{")
        members = _members_of(part.raw) if is_object else {}
        if not members or any("/" in name or not name for name in members):
            yield part
            continue
        for name, raw in reversed(members.items()):
            waiting.append(part._replace(key=f"{part.key}/{name}", raw=bytes(raw)))


class InvalidEntry(NamedTuple):
    """An invalid entry in a file, with the reason."""

    line: int
    reason: str


class Skipped(Struct):
    """The number of skipped keys, by reason."""

    leased: int = 0
    records: int = 0
    not_utf8: int = 0

    @property
    def count(self) -> int:
        return self.leased + self.records + self.not_utf8

    @property
    def summary(self) -> str:
        """The counts as text, such as ``; 2 skipped (internal)``, or "" if no key was skipped."""
        kinds = {"with a lease": self.leased, "internal": self.records, "not UTF-8": self.not_utf8}
        return "".join(f"; {count} skipped ({kind})" for kind, count in kinds.items() if count)


class Unreadable(Exception):
    """A syntax error after which the rest of the file cannot be parsed."""

    def __init__(self, line: int, reason: str) -> None:
        super().__init__(f"line {line}: {reason}")
        self.line = line


# --- One JSON object per entry ---------------------------------------------------------------
#
# Objects may be one per line, span several lines, or form an array. This covers the output of
# `kvorum export`, `ls -o json` and `get -o json` (also after `jq`); `consul kv export`, which has
# ``flags`` and Base64 values; Consul's ``/v1/kv/?recurse``, which has the same in other names; and
# `etcdctl get -w json`, which is one response with Base64 keys and values.

LINE_CHARS_MAX = 16 << 20
"""The longest entry to read. No node accepts a value this large."""

_BLANK = re.compile(r"[ \t\r\n]*")
_STRING = re.compile(r'"[^"\\]*(?:\\.[^"\\]*)*"')
_COMMENT_STARTS = ("//", "/*", "#")
_COMMENT_ERROR = "JSON does not allow comments; remove them from the file"
_BARE = frozenset({"key", "value"})
_ONLY_PRINTED = {"createRevision", "valueBase64", "valueText", "keyBase64", "mod_revision"}
"""An exported entry with more than a key and a value has at least one of these fields."""
_OTHER_PRINTED = {"contentType", "modRevision", "version", "lease", "create_revision"}
_PRINTED = _BARE | _ONLY_PRINTED | _OTHER_PRINTED
_RESPONSE_FIELDS = {"isLeader", "leaderId"}
API_RESPONSE_ERROR = (
    "this is an API response, not an object of keys. Use `kvorum export` to create a file for "
    "import"
)
_NO_VALUES = (
    "no key has a value; was this printed with --keys-only? To store empty values, use `kvorum "
    "put KEY ''`"
)
_CONSUL_FIELDS = {"Key", "Flags", "Value", "ModifyIndex"}
_CONSUL_IMPORT_FIELDS = _BARE | {"flags", "namespace", "partition"}
_INTEGER = re.compile(rb"-?[0-9]+")
_ETCD_HEADER_FIELDS = {"cluster_id", "revision"}


class _Fields(Struct, rename="camel"):
    key: str
    key_base64: Any = None
    value: Raw | UnsetType = UNSET
    value_base64: bytes | UnsetType = UNSET
    value_text: Any = None
    content_type: str = RAW_TYPE
    lease: Any = None
    delete: Any = None
    flags: Any = UNSET
    ttl: Any = None
    ttl_seconds: Any = None
    of_etcd: Any = msgspec.field(default=None, name="mod_revision")

    @property
    def is_delete(self) -> bool:
        """Whether the entry deletes its key. Beside a value, the field is ignored like others."""
        return self.delete is True and self.value is UNSET and self.value_base64 is UNSET


class _ConsulPair(Struct, rename="pascal"):
    """An entry in a response of Consul's HTTP API. An empty value is null."""

    key: str
    flags: Any
    value: Raw


class _NodeResponse(Struct, rename="camel"):
    is_leader: Any
    leader_id: Any


class _Header(Struct):
    cluster_id: Any
    revision: Any


class _EtcdResponse(Struct):
    """The output of `etcdctl get -w json`. It has no ``kvs`` if no keys matched."""

    header: _Header
    kvs: Sequence[Raw] = ()
    more: bool = False


_encode = msgspec.json.Encoder(decimal_format="number").encode
_decode = msgspec.json.Decoder(_Fields).decode


class Cursor:
    """A forward-only position in JSON text. ``line`` is the current line number."""

    def __init__(self, text: str, line: int = 1) -> None:
        self._text = text
        self._at = 0
        self._counted_to = 0
        self.line = line
        self._decoder = json.JSONDecoder()

    def peek(self) -> str:
        """Skip whitespace and return the next character, or "" at the end."""
        blank = _BLANK.match(self._text, self._at)
        assert blank is not None, "the pattern also matches an empty string"
        self._move_to(blank.end())
        return self._text[self._at : self._at + 1]

    def expect(self, allowed: str) -> str:
        found = self.peek()
        if not found or found not in allowed:
            raise self.error(f"expected {' or '.join(allowed)}, found {found or 'end'}")
        self._move_to(self._at + 1)
        return found

    def value(self) -> bytes:
        """Consume a JSON value and return its text. ``line`` stays at the value's first line."""
        self.peek()
        try:
            _, end = self._decoder.raw_decode(self._text, self._at)
            raw = json_text(self._text[self._at : end])
        except json.JSONDecodeError as error:
            self._move_to(error.pos)
            raise self.error(f"invalid JSON: {error.msg}") from error
        except (ValueError, RecursionError) as error:
            raise Unreadable(self.line, f"invalid JSON: {error}") from error
        self._at = end
        return raw

    def parts(self, end: str) -> Iterator[int]:
        """Step through the items of a JSON array or object, yielding each one's line number.

        ``end`` is the closing bracket. The caller must consume each item.
        """
        if self.peek() == end:
            self.expect(end)
            return
        separator = ","
        while separator == ",":
            self.peek()
            yield self.line
            separator = self.expect(f",{end}")

    def end(self, what: str) -> None:
        if found := self.peek():
            raise self.error(f"unexpected text after the {what}: {found}")

    def error(self, reason: str) -> Unreadable:
        """Return the error for the current position. Known text there replaces ``reason``."""
        if self._text.startswith(INCOMPLETE, self._at):
            return Unreadable(self.line, INCOMPLETE_ERROR)
        is_comment = self._text.startswith(_COMMENT_STARTS, self._at)
        return Unreadable(self.line, _COMMENT_ERROR if is_comment else reason)

    def _move_to(self, place: int) -> None:
        self.line += self._text.count("\n", self._counted_to, place)
        self._at = place
        self._counted_to = place


def read_stream(source: TextIO) -> Iterator[Entry | InvalidEntry]:
    """Read entries line by line. Only a top-level array is loaded into memory as a whole."""
    partial = _PartialEntry()
    is_first = True
    for number, text in _lines(source):
        if is_first and text.lstrip().startswith("["):
            yield from read_array(text + source.read(), number)
            return
        is_first = False
        if partial.is_interrupted_by(text):
            yield from partial.entries()
            partial = _PartialEntry()
        # Most entries have one line, and need no counting of brackets.
        entry = _entry(number, text) if partial.is_empty else None
        if isinstance(entry, Entry):
            yield entry
            continue
        partial.add(number, text)
        if partial.is_whole:
            yield from partial.entries()
            partial = _PartialEntry()
    if not partial.is_empty:
        yield from partial.entries()


def read_array(text: str, line: int = 1) -> Iterator[Entry | InvalidEntry]:
    """Read a JSON array of entries that starts on ``line``. Raises :class:`Unreadable`."""
    cursor = Cursor(text, line)
    cursor.expect("[")
    for at in cursor.parts("]"):
        raw = cursor.value()
        entry = _entry(at, raw.decode())
        yield _classified(entry, raw) if isinstance(entry, Entry) else entry
    cursor.end("array")


def _classified(entry: Entry, raw: bytes) -> Entry:
    """Mark an entry whose object has only Consul's fields, but is not decoded from Base64."""
    members = _members_of(raw)
    if members.keys() == _BARE:
        return BareEntry(*entry)
    has_flags = _INTEGER.fullmatch(bytes(members.get("flags", b"")))
    lacks_flags = _BARE <= members.keys() <= _CONSUL_IMPORT_FIELDS and not has_flags
    return ArrayEntry(*entry) if lacks_flags else entry


CONSUL_FIELDS_WARNING = (
    'this looks like a file for Consul, but an entry without a number in "flags" is not decoded '
    'from Base64. To decode the values, give each entry "flags": 0'
)
_CONSUL_BARE_WARNING = (
    'this looks like a file for Consul, but an entry without "flags" is not decoded from Base64. '
    'To decode the values, add "flags": 0 to each entry'
)


class ConsulHint:
    """Recognizes a file for `consul kv import` whose optional ``flags`` are missing or null.

    Such a file is an array whose values are all Base64. So are words such as "true" and "prod", so
    one value must also decode to text.
    """

    def __init__(self) -> None:
        self._is_possible = True
        self._is_bare = True
        self._line = 0

    def inspected(self, entry: Entry | InvalidEntry) -> Entry | InvalidEntry:
        if self._is_possible and isinstance(entry, ArrayEntry):
            self._is_bare &= isinstance(entry, BareEntry)
            try:
                decoded = msgspec.json.decode(entry.raw, type=bytes | None) or b""
            except ValueError:
                self._is_possible = False
            else:
                self._line = self._line or (entry.line if _is_text(decoded) else 0)
        return entry

    def warn(self, warn: "Warn") -> None:
        if self._is_possible and self._line:
            warn(self._line, _CONSUL_BARE_WARNING if self._is_bare else CONSUL_FIELDS_WARNING)


def _is_text(raw: bytes) -> bool:
    try:
        return bool(raw) and "".join(raw.decode().split()).isprintable()
    except UnicodeDecodeError:
        return False


class Content(Enum):
    """The kinds of content that a JSON file can have."""

    KEYS = "an object, whose members are keys"
    ENTRIES = "entries as `kvorum` or `etcdctl` prints them"
    EITHER = "one key and one value: an entry, or an object of two keys"
    RESPONSE = "an API response"


def content_of(text: str) -> Content:
    """Classify JSON text by its first value. Invalid JSON is left for the reader to reject."""
    text = text.lstrip(" \t\r\n")
    try:
        first, end = json.JSONDecoder().raw_decode(text)
    except (ValueError, RecursionError):
        return Content.KEYS
    if not isinstance(first, dict):
        return Content.KEYS
    if first.keys() >= _RESPONSE_FIELDS:
        return Content.RESPONSE
    if _is_entry(first):
        if text[end:].strip() or not _ONLY_PRINTED.isdisjoint(first):
            return Content.ENTRIES
        return Content.EITHER if first.keys() == _BARE else Content.KEYS
    header = first.get("header")
    is_of_etcd = isinstance(header, dict) and header.keys() >= _ETCD_HEADER_FIELDS
    return Content.ENTRIES if is_of_etcd or first.keys() >= _CONSUL_FIELDS else Content.KEYS


def _is_entry(members: dict[str, object]) -> bool:
    has_one_value = ("value" in members) != ("valueBase64" in members)
    return has_one_value and isinstance(members.get("key"), str) and members.keys() <= _PRINTED


class _PartialEntry:
    """A buffer for an entry that spans several lines."""

    def __init__(self) -> None:
        self._line = 0
        self._texts: list[str] = []
        self._chars = 0
        self._depth = 0

    @property
    def is_empty(self) -> bool:
        return not self._texts

    @property
    def is_whole(self) -> bool:
        """Whether the buffered JSON entry is complete, or too malformed to ever be completed."""
        return self._depth <= 0

    def add(self, number: int, text: str) -> None:
        """Append a line. Raise :class:`Unreadable` if the entry becomes too long."""
        if self.is_empty:
            self._line = number
        self._texts.append(text)
        self._chars += len(text)
        if self._chars > LINE_CHARS_MAX:
            raise _too_long(self._line)
        bare = _STRING.sub("", text)
        if '"' in bare or (self._depth == 0 and not bare.lstrip().startswith("{")):
            self._depth = 0  # a string cannot span lines
        else:
            self._depth += sum(map(bare.count, "{[")) - sum(map(bare.count, "}]"))

    def is_interrupted_by(self, text: str) -> bool:
        """Return whether the line ``text`` starts a new JSON entry while this one is unfinished."""
        if self.is_empty or not text.startswith("{"):
            return False
        # A "{" continues the entry only where a value can follow. Directly inside the entry, a
        # comma is followed by a name; deeper down, it may separate the items of an array.
        before_value = ":" if self._depth == 1 else "[,:"
        last_character = self._texts[-1].rstrip()[-1:]
        return last_character not in before_value

    def entries(self) -> Sequence[Entry | InvalidEntry]:
        """Parse the buffered text. Only etcdctl output contains more than one entry."""
        text = "".join(self._texts)
        found = _etcd_entries(self._line, text)
        return [_entry(self._line, text)] if found is None else found


def _lines(source: TextIO) -> Iterator[tuple[int, str]]:
    """Yield the non-blank lines with their numbers."""
    number = 0
    while text := source.readline(LINE_CHARS_MAX):
        number += 1
        if len(text) == LINE_CHARS_MAX and not text.endswith(("\n", "\r")):
            raise _too_long(number)
        if not _BLANK.fullmatch(text):
            yield number, text


def _too_long(line: int) -> Unreadable:
    return Unreadable(line, f"the entry is longer than {LINE_CHARS_MAX >> 20} MiB")


def _etcd_entries(line: int, text: str) -> Sequence[Entry | InvalidEntry] | None:
    """Parse the output of `etcdctl get -w json`. Return None if the text is something else."""
    try:
        response = msgspec.json.decode(text, type=_EtcdResponse)
    except (ValueError, RecursionError):
        return None
    if response.kvs and not any(b'"value"' in bytes(raw) for raw in response.kvs):
        return [InvalidEntry(line, _NO_VALUES)]
    entries = [_entry(line, bytes(raw).decode()) for raw in response.kvs]
    if response.more:
        entries.append(InvalidEntry(line, "etcd has more keys; run `etcdctl get` without --limit"))
    return entries


def _entry(line: int, text: str) -> Entry | InvalidEntry:
    """Parse one entry. Raise :class:`Unreadable` for an API response, which is the wrong file."""
    try:
        fields = _decode(text.encode())
    except (ValueError, RecursionError) as error:
        if INCOMPLETE in text:
            return InvalidEntry(line, INCOMPLETE_ERROR)
        has_comment = any(start in _STRING.sub("", text) for start in _COMMENT_STARTS)
        reason = _COMMENT_ERROR if has_comment else f"invalid entry: {error}"
        return _other_entry(line, text) or InvalidEntry(line, reason)
    if fields.of_etcd is not None:
        return _entry_of_etcd(line, fields)
    if reason := _unsupported_reason(fields):
        return InvalidEntry(line, reason)
    return _supported_entry(line, fields)


def _supported_entry(line: int, fields: _Fields) -> Entry | InvalidEntry:
    if fields.is_delete:
        return Entry(line, fields.key, b"", is_delete=True)
    if isinstance(fields.value, Raw):
        if type(fields.flags) is int:  # any other type is not Consul's field
            return _entry_of_consul(line, fields.key, fields.value)
        raw = _exact(bytes(fields.value), fields.value_text)
        return Entry(line, fields.key, raw, had_lease=bool(fields.lease))
    assert isinstance(fields.value_base64, bytes)
    raw = fields.value_base64
    return Entry(line, fields.key, raw, fields.content_type, had_lease=bool(fields.lease))


def _other_entry(line: int, text: str) -> Entry | InvalidEntry | None:
    """Parse an object of Consul's HTTP API. Raise :class:`Unreadable` for one of kvorum's."""
    with suppress(ValueError, RecursionError):
        pair = msgspec.json.decode(text, type=_ConsulPair)
        return _entry_of_consul(line, pair.key, pair.value)
    with suppress(ValueError, RecursionError):
        msgspec.json.decode(text, type=_NodeResponse)
        raise Unreadable(line, API_RESPONSE_ERROR)
    return None


def _exact(value: bytes, text: object) -> bytes:
    """Return the original ``text`` of a multi-line value, unless ``value`` was edited since."""
    if isinstance(text, str):
        with suppress(ValueError, RecursionError):
            compact = msgspec.json.format(value.decode(), indent=-1)
            if msgspec.json.format(text, indent=-1) == compact:
                return text.encode()
    return value


def _unsupported_reason(fields: _Fields) -> str:
    """Return the reason why an entry cannot be imported, or "". Unknown fields are ignored."""
    if (fields.value is UNSET) == (fields.value_base64 is UNSET) and not fields.is_delete:
        return 'invalid entry: exactly one of "value" and "valueBase64" is required'
    if fields.key_base64 is not None:
        return "the key is not UTF-8"  # its escaped form would name a different key
    if fields.ttl is not None or fields.ttl_seconds is not None:
        return "keys with a TTL cannot be imported; use `kvorum put --ttl`"
    return ""


def _entry_of_etcd(line: int, fields: _Fields) -> Entry | InvalidEntry:
    """Convert an etcdctl entry, keeping the value's bytes. etcdctl omits empty values."""
    try:
        key = b64decode(fields.key, validate=True).decode()
        raw = b"" if fields.value is UNSET else msgspec.json.decode(fields.value, type=bytes)
    except ValueError:
        reason = "an etcd entry needs a Base64 value and a Base64-encoded UTF-8 key"
        return InvalidEntry(line, reason)
    try:
        is_json = json_text(raw.decode()) == raw
    except ValueError:
        is_json = False
    content_type = JSON_TYPE if is_json else RAW_TYPE
    return EtcdEntry(line, key, raw, content_type, had_lease=bool(fields.lease))


def _entry_of_consul(line: int, key: str, value: Raw) -> Entry | InvalidEntry:
    try:
        raw = msgspec.json.decode(value, type=bytes | None) or b""
    except ValueError:
        reason = "an entry with flags is read as a Consul export, but its value is not Base64"
        return InvalidEntry(line, reason)
    try:
        return Entry(line, key, _encode(raw.decode()))
    except UnicodeDecodeError:
        return Entry(line, key, raw, RAW_TYPE)


# --- Format detection, JSON objects and env files --------------------------------------------

_DOUBLE_QUOTED = re.compile(r'[^=]*=[^\S\r\n]*"((?:\\.|[^"\\])*)"', re.DOTALL)
_SHELL_ESCAPE = re.compile(r"\\[$`]")
_ESCAPE = re.compile(r"\\([\\'\"abfnrtv$`])")
_FORMATS = {
    ".json": "json",
    ".jsonl": "jsonl",
    ".ndjson": "jsonl",
    ".env": "env",
    ".yaml": "yaml",
    ".yml": "yaml",
    ".toml": "toml",
}
UNSUPPORTED = {
    ".csv": "CSV",
    ".tsv": "TSV",
    ".ini": "INI",
    ".cfg": "INI",
    ".xml": "XML",
    ".plist": "XML",
    ".properties": "Java properties",
    ".hcl": "HCL",
    ".tf": "HCL",
    ".tfvars": "HCL",
    ".xlsx": "Excel",
    ".xls": "Excel",
    ".ods": "OpenDocument",
    ".rdb": "Redis dump",
    ".json5": "JSON5",
    ".jsonc": "JSON with comments",
    ".sqlite": "SQLite",
    ".sql": "SQL",
}
"""The names of the formats that are recognized by their extension, but cannot be imported."""

Warn = Callable[[int, str], None]
"""A callback for a line that is imported, but perhaps not as its author intended."""


def named_format(name: str) -> str | None:
    """Return the format that a file name implies, if any."""
    path = PurePath(name.lower())
    is_env = path.name == ".env" or path.name.startswith(".env.")
    return _FORMATS.get(path.suffix, "env" if is_env else None)


def format_of(name: str) -> str:
    return named_format(name) or "jsonl"


def read_entries(
    source: TextIO, form: str, warn: Warn = lambda *_: None, document: int | None = None
) -> Iterator[Entry | InvalidEntry]:
    """Read the entries of a file in order. Raises :class:`Unreadable`.

    ``document`` selects one of several YAML documents, counting from 1.
    """
    match form:
        case "json":
            return _json_entries(source.read())
        case "env":
            return _env_entries(source.read(), warn)
        case "yaml":
            return _YamlReader(warn).entries(source.read(), document)
        case "toml":
            return _toml_entries(source.read())
        case _:
            return read_stream(source)


def _json_entries(text: str) -> Iterator[Entry | InvalidEntry]:
    cursor = Cursor(text)
    if cursor.peek() == "[":
        yield from read_array(text)
        return
    cursor.expect("{")
    for line in cursor.parts("}"):
        if cursor.peek() != '"':
            raise cursor.error("expected a key in quotes")
        key = msgspec.json.decode(cursor.value(), type=str)
        cursor.expect(":")
        yield Entry(line, key, cursor.value())
    cursor.end("object")


def _env_entries(text: str, warn: Warn) -> Iterator[Entry | InvalidEntry]:
    r"""Read an env file. All values are strings, and variables are not interpolated.

    Exports escape carriage returns as ``\r``, but release 0.4.0 wrote them literally. They are
    therefore removed only if every line ends in one.
    """
    if text.count("\r\n") == text.count("\n"):  # Windows line endings
        text = text.replace("\r\n" if "\n" in text else "\r", "\n")
    lines: dict[str, int] = {}
    for found in assignments(text):
        name = found.name
        line = found.line
        if found.shown == INCOMPLETE:
            yield InvalidEntry(line, INCOMPLETE_ERROR)
            continue
        if found.value is None:
            is_open = found.shown.partition("=")[2].lstrip().startswith(("'", '"'))
            problem = (
                "a quote is not closed, or text follows it" if is_open else "expected NAME=value"
            )
            yield InvalidEntry(line, f"{problem}: {found.shown}")
            continue
        if other := found.swallowed:
            warn(
                line, f"{other}=… is part of the value of {name}; is a quote or line break missing?"
            )
        if name in lines:
            warn(line, f"{name} replaces the value in line {lines[name]}")
        lines[name] = line
        yield Entry(line, name, _encode(_decode_shell_escapes(found.text) or found.value))


def _decode_shell_escapes(assignment: str) -> str:
    r"""Decode a double-quoted value that has a shell-only escape such as ``\$``, else return ""."""
    quoted = _DOUBLE_QUOTED.match(assignment)
    if quoted is None or not _SHELL_ESCAPE.search(quoted[1]):
        return ""
    return _ESCAPE.sub(_unescaped, quoted[1])


def _unescaped(escape: re.Match[str]) -> str:
    return escape[1] if escape[1] in "$`" else codecs.decode(escape[0], "unicode-escape")


# --- YAML and TOML ---------------------------------------------------------------------------

_members_of = msgspec.json.Decoder(dict[str, Raw]).decode
_decode_merged = msgspec.json.Decoder(dict[str, Raw] | list[dict[str, Raw]]).decode
_TOML_NAME = re.compile(r"""[\s\[]*("[^"]*"|'[^']*'|[\w-]*)""")
_YAML_TAG = "tag:yaml.org,2002:"
_YAML_TYPES = ("str", "int", "float", "bool", "null", "timestamp", "map", "seq")
_YAML_KINDS = {"bool": "a boolean", "int": "a number", "float": "a number", "null": "null"}
_INDENTED = re.compile(r"[\r\n]( *)[^ \r\n]")
_YAML_WORDS = re.compile("null|Null|NULL|true|True|TRUE|false|False|FALSE")
_YAML_NUMBER = re.compile(
    r"[-+]?(?:(?:0|[1-9][0-9]*)(?:\.[0-9]*)?|\.[0-9]+)(?:[eE][-+]?[0-9]{1,3})?"
)
_TABBED_BLANK = re.compile(r"(?<![^\r\n])( *)\t[ \t]*(?=[#\r\n]|\Z)")
"""The whitespace of a blank line or before a comment, if it has a tab."""
_YAML_OTHER_BASE = re.compile("0x[0-9a-fA-F]{1,16}|0o[0-7]{1,22}")


def _toml_entries(text: str) -> Iterator[Entry | InvalidEntry]:
    try:
        table = tomllib.loads(text, parse_float=Decimal)
    except (ValueError, RecursionError) as error:
        at = re.search(r"\(at line (\d+)", str(error))
        raise Unreadable(int(at[1]) if at else text.count("\n") + 1, str(error)) from error
    lines: dict[str, int] = {}  # tomllib keeps no positions, so find each name's first line
    for number, line in enumerate(text.split("\n"), 1):
        lines.setdefault(_TOML_NAME.findall(line)[0].strip("\"'"), number)
    for key, value in table.items():
        try:
            yield Entry(lines.get(key, 1), key, json_text(_encode(value).decode()))
        except (ValueError, RecursionError):
            yield InvalidEntry(lines.get(key, 1), f"{key} contains inf or nan, which JSON lacks")


class _YamlReader:
    """A converter from the events of PyYAML's safe loader to JSON text.

    PyYAML's own constructors follow YAML 1.1, in which `no` is false and `1:30` is 90. They also
    round numbers, drop duplicate keys silently, and do not limit the expansion of aliases.
    """

    def __init__(self, warn: Warn) -> None:
        self._warn = warn
        self._events: Iterator[Any] = iter(())
        self._resolvers: dict[str, list[tuple[str, re.Pattern[str]]]] = {}
        self._anchors: dict[str, bytes] = {}
        self._aliased_bytes = 0
        self._line = 1

    def entries(self, text: str, document: int | None) -> Iterator[Entry]:
        try:
            import yaml  # noqa: PLC0415  # not in kvorum-client
        except ModuleNotFoundError as error:
            raise ToolError("reading YAML requires PyYAML: run `pip install pyyaml`") from error
        parse = partial(yaml.parse, Loader=getattr(yaml, "CSafeLoader", yaml.SafeLoader))
        self._resolvers = yaml.SafeLoader.yaml_implicit_resolvers
        try:
            try:
                found = self._document(parse(text), document)
            except yaml.MarkedYAMLError:
                if not _TABBED_BLANK.search(text):
                    raise
                found = self._document(parse(_without_blank_tabs(text, parse)), document)
        except yaml.MarkedYAMLError as error:
            line = error.problem_mark.line + 1 if error.problem_mark else self._line
            has_tab = re.match(" *\t", "".join(text.splitlines()[line - 1 : line]))
            reason = f"{error.problem} {error.context or ''}".strip()
            raise Unreadable(line, "indent with spaces, not tabs" if has_tab else reason) from error
        except (yaml.YAMLError, RecursionError, msgspec.DecodeError) as error:
            raise Unreadable(self._line, str(error).partition("\n")[0]) from error
        yield from found.values()

    def _document(self, events: Iterator[Any], chosen: int | None) -> dict[str, Entry]:
        """Consume the stream, and return the chosen document or the only one that is not empty."""
        self._events = events
        self._anchors = {}
        self._aliased_bytes = 0
        found: dict[str, Entry] | None = None
        count = 0
        for event in self._events:
            kind = type(event).__name__
            line = event.start_mark.line + 1
            count += kind == "DocumentStartEvent"
            # Only the events that start a value have an anchor attribute.
            if chosen not in (None, count) or not hasattr(event, "anchor"):
                continue
            if kind == "MappingStartEvent" and found is None:
                found = self._members()
            elif kind != "ScalarEvent" or self._value(event) != b"null":
                reason = "expected one document with a mapping of keys to values"
                if chosen is None and (count > 1 or self._has_more_documents()):
                    reason += f"; this is document {count}. Choose one with --document N"
                raise Unreadable(line, reason)
        if chosen is not None and chosen > count:
            reason = f"there is no document {chosen}: the file has {count}"
            raise Unreadable(1, reason)
        return found or {}

    def _has_more_documents(self) -> bool:
        return any(type(event).__name__ == "DocumentStartEvent" for event in self._events)

    def _children(self) -> Iterator[Any]:
        return takewhile(lambda event: hasattr(event, "anchor"), self._events)  # until its end

    def _members(self) -> dict[str, Entry]:
        """Consume a mapping. Its own members take precedence over those merged with `<<`."""
        own: dict[str, Entry] = {}
        merged: dict[str, Entry] = {}
        for event in self._children():
            line = event.start_mark.line + 1
            if not hasattr(event, "value"):
                raise Unreadable(line, "a key must be text; put a value such as {{ x }} in quotes")
            self._value(event, is_key=True)  # A key can define an anchor too.
            key = event.value
            raw = self._value(next(self._events))
            if key == "<<" and not event.style:
                sources = _decode_merged(raw)
                for source in sources if isinstance(sources, list) else [sources]:
                    for name, value in source.items():
                        merged.setdefault(name, Entry(line, name, bytes(value)))
            elif key in own:
                raise Unreadable(line, f"{key} is already set in line {own[key].line}")
            else:
                own[key] = Entry(line, key, raw)
        return merged | own

    def _value(self, event: Any, *, is_key: bool = False) -> bytes:
        """Consume the node that starts with ``event``, and return it as JSON text."""
        self._line = event.start_mark.line + 1
        kind = type(event).__name__
        if kind == "AliasEvent":
            if event.anchor not in self._anchors:
                raise Unreadable(self._line, f"the alias *{event.anchor} is undefined or recursive")
            self._aliased_bytes += len(self._anchors[event.anchor])
            if self._aliased_bytes > LINE_CHARS_MAX:
                raise Unreadable(self._line, f"aliases expand to over {LINE_CHARS_MAX >> 20} MiB")
            return self._anchors[event.anchor]
        tag = (event.tag or "").removeprefix(_YAML_TAG)
        if tag and tag not in _YAML_TYPES:
            raise Unreadable(self._line, f"the tag {tag} is not supported")
        if kind == "SequenceStartEvent":
            raw = b"[%b]" % b",".join([self._value(item) for item in self._children()])
        elif kind == "MappingStartEvent":
            raw = _encode({key: Raw(entry.raw) for key, entry in self._members().items()})
        else:
            is_string = tag == "str" or (event.style and not tag)
            raw = _encode(event.value) if is_string else _yaml_scalar(event.value)
            if not (is_string or is_key):
                self._compare_with_pyyaml(event.value, raw)
        if event.anchor:
            self._anchors[event.anchor] = raw
        return raw

    def _compare_with_pyyaml(self, text: str, raw: bytes) -> None:
        """Warn about a plain scalar that is text in only one of YAML 1.1 and YAML 1.2."""
        resolvers = self._resolvers.get(text[:1], ())
        tag = next((tag for tag, pattern in resolvers if pattern.match(text)), "")
        theirs = _YAML_KINDS.get(tag.removeprefix(_YAML_TAG), "text")
        if (theirs == "text") != raw.startswith(b'"'):
            ours = "a number" if theirs == "text" else "text"
            self._warn(
                self._line,
                f"{text} is stored as {ours}, as in YAML 1.2, but PyYAML reads it as {theirs}. "
                "Put text in quotes, and write other values as in JSON",
            )


def _without_blank_tabs(text: str, parse: Callable[[str], Iterator[Any]]) -> str:
    """Replace the tabs of blank and comment lines, which YAML allows but PyYAML rejects.

    A tab that follows the indentation of a block scalar is part of its value, and is kept.
    """
    spaced = _TABBED_BLANK.sub(lambda blank: " " * len(blank[0]), text)
    blocks = [
        (event.start_mark.index, event.end_mark.index)
        for event in parse(spaced)
        if getattr(event, "style", None) in ("|", ">")
    ]
    characters = list(spaced)
    for start, end in blocks:
        content = _INDENTED.search(spaced, start, end)
        for blank in _TABBED_BLANK.finditer(text, start, end):
            if content and len(blank[1]) >= len(content[1]):
                characters[blank.start() : blank.end()] = blank[0]
    return "".join(characters)


def _yaml_scalar(text: str) -> bytes:
    """Resolve a plain scalar as in YAML 1.2, except that `010`, `.inf` and `.nan` are strings."""
    if text in ("", "~"):
        return b"null"
    if _YAML_WORDS.fullmatch(text):
        return text.lower().encode()
    if _YAML_NUMBER.fullmatch(text):
        with suppress(ValueError):
            return json_text(text)
        return _encode(Decimal(text))  # +1, .5 or 1.
    return _encode(int(text, 0) if _YAML_OTHER_BASE.fullmatch(text) else text)
