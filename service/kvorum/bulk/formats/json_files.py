"""Readers for JSON: an object of keys, or entries that each have a key and a value.

Entries may be one per line, span several lines, or form an array. This covers the output of
`kvorum export`, `ls -o json` and `get -o json` (also after `jq`); `consul kv export`, which has
``flags`` and Base64 values; Consul's ``/v1/kv/?recurse``, which has the same in other names; and
`etcdctl get -w json`, which is one response with Base64 keys and values.

A document may have comments and trailing commas, as .NET and editors allow.
"""

import json
import re
from base64 import b64decode
from bisect import bisect_right
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from enum import Enum
from itertools import accumulate
from typing import Any, NoReturn, TextIO

import msgspec
from msgspec import UNSET, Raw, Struct, UnsetType
lazy import jsonc

from kvorum.bulk.formats.entries import (
    INCOMPLETE,
    INCOMPLETE_ERROR,
    SETTINGS_BYTES_MAX,
    Entry,
    EtcdEntry,
    InvalidEntry,
    Unreadable,
    encode,
)
from kvorum.client.model import JSON_TYPE
from kvorum.client.request import RAW_TYPE
from kvorum.util.text import json_text, shortened
lazy from kvorum.util.sizes import size_text

LINE_CHARS_MAX = 16 << 20
"""The longest entry to read. No node accepts a value this large."""

_BLANK = re.compile(r"[ \t\r\n]*")
_STRING = re.compile(r'(?<!\\)"[^"\\]*+(?:\\.[^"\\]*+)*+"')
"""It never starts at an escaped quote, so a line that is cut within a string takes linear time."""
_COMMENT_END = re.compile(r"\*/|\r\n?|\n")
_CONSTANT = re.compile("NaN|Infinity")
_BARE = frozenset({"key", "value"})
_ONLY_PRINTED = {"createRevision", "valueBase64", "valueText", "keyBase64", "mod_revision"}
"""An exported entry with more than a key and a value has at least one of these fields."""
_OTHER_PRINTED = {"contentType", "modRevision", "version", "lease", "create_revision"}
_PRINTED = _BARE | _ONLY_PRINTED | _OTHER_PRINTED
_RESPONSE_FIELDS = {"isLeader", "leaderId"}
_API_RESPONSE_ERROR = (
    "this is an API response, not an object of keys. Use `kvorum export` to create a file for "
    "import"
)
_NO_VALUES = (
    "no key has a value; was this printed with --keys-only? To store empty values, use `kvorum "
    "put KEY '' --allow-empty`"
)
_BASE64_OR_TEXT = (
    "every value can be Base64, as Consul writes it, or text. To decode them, add flags with "
    "`jq 'map(.flags = 0)'`. To store them as they are, make an object with `jq from_entries`"
)
_CONSUL_FIELDS = {"Key", "Flags", "Value", "ModifyIndex"}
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
    session: Any = None


class _BarePair(Struct, forbid_unknown_fields=True):
    key: str
    value: bytes | None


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


_decode = msgspec.json.Decoder(_Fields).decode
_decode_bare = msgspec.json.Decoder(_BarePair).decode


# --- Documents -------------------------------------------------------------------------------


def read_document(text: str) -> list[Entry]:
    """Read an object of keys, or an array of entries. Raises :class:`Unreadable`."""
    text = _strict(text)
    try:
        found = msgspec.json.decode(text, type=dict[str, Raw] | list[Raw])
    except (ValueError, RecursionError) as error:
        raise Unreadable(0, str(error)) from error
    if isinstance(found, dict):
        if found.keys() >= _RESPONSE_FIELDS:
            raise Unreadable(0, _API_RESPONSE_ERROR)
        return [Entry(0, key, bytes(raw)) for key, raw in found.items()]
    if _may_be_base64(found):
        raise Unreadable(0, _BASE64_OR_TEXT)
    return _all_valid(found)


def _may_be_base64(items: Sequence[Raw]) -> bool:
    """Return whether an array is also valid for `consul kv import`, where ``flags`` is optional."""
    try:
        return any([_decode_bare(raw).value for raw in items])  # noqa: C419  # All must be valid.
    except ValueError:
        return False


def _strict(text: str) -> str:
    """Check a document, and return it without its comments and trailing commas."""
    try:
        _check(text)
    except json.JSONDecodeError as error:
        if not (text.startswith(("//", "/*"), error.pos) or "trailing comma" in error.msg):
            raise _invalid(error, error.lineno) from None
        if len(text) > SETTINGS_BYTES_MAX:
            limit = size_text(SETTINGS_BYTES_MAX)
            reason = f"JSON with comments or trailing commas has a limit of {limit}; remove them"
            raise Unreadable(error.lineno, reason) from None
    else:
        return text
    # The library joins the text around a comment, so it would turn `1/**/2` into a valid `12`.
    spaced = _COMMENT_END.sub(r"\g<0> ", text)
    try:
        _check(_without_comments(spaced))
    except json.JSONDecodeError as error:
        raise _invalid(error, _line_before_removal(spaced, error.pos)) from None
    return _without_comments(text)


class _Unparsed(json.JSONDecoder):
    """A decoder that returns its input, so that values keep their digits and their escapes."""

    def decode(self, s: str, *_: object) -> str:
        return s


def _without_comments(text: str) -> str:
    # The added comment ends an open one, for which the library would take quadratic time.
    strict: str = jsonc.loads(f"{text}/* */", cls=_Unparsed)
    return strict


def _line_before_removal(text: str, position: int) -> int:
    """Return the line of ``text`` that has this position once the comments are removed."""
    ends = list(accumulate(len(line) + 1 for line in text.split("\n")))
    before = bisect_right(ends, position + 1, key=lambda end: len(_without_comments(text[:end])))
    return min(before + 1, len(ends))


def check_document(text: str) -> None:
    """Raise :class:`Unreadable` for invalid JSON, or a repeated name, which msgspec accepts."""
    try:
        _check(text)
    except json.JSONDecodeError as error:
        raise _invalid(error, error.lineno) from None


def _check(text: str) -> None:
    try:
        json.loads(
            text, object_pairs_hook=_check_names, parse_constant=_reject_constant, parse_int=len
        )
    except RecursionError as error:
        raise Unreadable(0, "it is nested too deeply") from error


def _invalid(error: json.JSONDecodeError, line: int) -> Unreadable:
    """Convert a syntax error. The caller must not chain it, because it has the text."""
    is_failed_export = error.doc.startswith(INCOMPLETE, error.pos)
    return Unreadable(line, INCOMPLETE_ERROR if is_failed_export else error.msg)


def _check_names(members: list[tuple[str, object]]) -> None:
    if len(dict(members)) < len(members):
        [(name, _)] = Counter(name for name, _ in members).most_common(1)
        raise Unreadable(0, f"an object has the name {shortened(name, 80)} twice; keep one")


def _reject_constant(name: str) -> NoReturn:
    raise Unreadable(0, f"JSON has no {name}; write null or a string instead")


def _all_valid(items: Iterable[Raw]) -> list[Entry]:
    """Parse the entries of an array. Raise :class:`Unreadable` at the first invalid one."""
    entries = []
    for number, raw in enumerate(items, 1):
        entry = _entry(0, bytes(raw).decode())
        if isinstance(entry, InvalidEntry):
            raise Unreadable(0, f"entry {number}: {entry.reason}")
        entries.append(entry)
    return entries


class Content(Enum):
    """The kinds of content that a file named ``*.json`` can have."""

    DOCUMENT = "an object whose members are keys, or an array of entries"
    LINES = "entries as `kvorum` or `etcdctl` prints them"
    EITHER = "one key and one value: an entry, or an object of two keys"


def content_of(text: str) -> Content:
    """Classify JSON text by its first value. Invalid JSON is left for the reader to reject."""
    text = text.lstrip(" \t\r\n")
    try:
        first, end = json.JSONDecoder().raw_decode(text)
    except ValueError, RecursionError:
        return Content.DOCUMENT
    if not isinstance(first, dict):
        return Content.DOCUMENT
    if _is_entry(first):
        is_export = text.startswith('{"key":"') and first.keys() == _BARE
        if is_export or text[end:].strip() or not _ONLY_PRINTED.isdisjoint(first):
            return Content.LINES
        return Content.EITHER if first.keys() == _BARE else Content.DOCUMENT
    header = first.get("header")
    is_of_etcd = isinstance(header, dict) and header.keys() >= _ETCD_HEADER_FIELDS
    return Content.LINES if is_of_etcd or first.keys() >= _CONSUL_FIELDS else Content.DOCUMENT


def _is_entry(members: dict[str, object]) -> bool:
    has_one_value = ("value" in members) != ("valueBase64" in members)
    return has_one_value and isinstance(members.get("key"), str) and members.keys() <= _PRINTED


# --- Lines -----------------------------------------------------------------------------------


def read_lines(source: TextIO) -> Iterator[Entry | InvalidEntry]:
    """Read entries line by line. Raises :class:`Unreadable`."""
    partial = _PartialEntry()
    for number, text in _lines(source):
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


def _etcd_entries(line: int, text: str) -> list[Entry] | None:
    """Parse the output of `etcdctl get -w json`. Return None if the text is something else."""
    try:
        response = msgspec.json.decode(text, type=_EtcdResponse)
    except ValueError, RecursionError:
        return None
    if response.kvs and not any(b'"value"' in bytes(raw) for raw in response.kvs):
        raise Unreadable(line, _NO_VALUES)
    if response.more:
        raise Unreadable(line, "etcd has more keys; run `etcdctl get` without --limit")
    return _all_valid(response.kvs)


def _entry(line: int, text: str) -> Entry | InvalidEntry:
    """Parse one entry. Raise :class:`Unreadable` for an API response, which is the wrong file."""
    try:
        fields = _decode(text.encode())
        repeated = _repeated_field(text)
    except (ValueError, RecursionError) as error:
        if INCOMPLETE in text:
            return InvalidEntry(line, INCOMPLETE_ERROR)
        return _other_entry(line, text) or InvalidEntry(
            line, f"invalid entry: {_cause(text, error)}"
        )
    if repeated:
        return InvalidEntry(line, f'invalid entry: it has "{repeated}" twice; keep one')
    if fields.of_etcd is not None:
        return _entry_of_etcd(line, fields)
    if reason := _unsupported_reason(fields):
        return InvalidEntry(line, reason)
    return _supported_entry(line, fields)


def _repeated_field(text: str) -> str:
    """Return "key" or "value" if a valid entry has it twice, or else "".

    The value itself is not checked, because an export must restore whatever was stored.
    """
    if text.count('"key"') < 2 and text.count('"value"') < 2:  # the usual case
        return ""
    names = [name for name, _ in json.loads(text, object_pairs_hook=list, parse_int=len)]
    return next((name for name in ("key", "value") if names.count(name) > 1), "")


def _cause(text: str, error: Exception) -> object:
    """Return the error, or the name of a constant that Python writes and JSON lacks."""
    constant = _CONSTANT.search(_STRING.sub("", text))
    return f"JSON has no {constant[0]}" if constant else error


def _supported_entry(line: int, fields: _Fields) -> Entry | InvalidEntry:
    if fields.is_delete:
        return Entry(line, fields.key, b"", is_delete=True)
    if isinstance(fields.value, Raw):
        if fields.flags is None or type(fields.flags) is int:  # Other types are not Consul's.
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
        return _entry_of_consul(line, pair.key, pair.value, is_held=bool(pair.session))
    with suppress(ValueError, RecursionError):
        msgspec.json.decode(text, type=_NodeResponse)
        raise Unreadable(line, _API_RESPONSE_ERROR)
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


def _entry_of_consul(
    line: int, key: str, value: Raw, *, is_held: bool = False
) -> Entry | InvalidEntry:
    """Decode a Consul entry. A key that a session holds counts as one with a lease."""
    try:
        raw = msgspec.json.decode(value, type=bytes | None) or b""
    except ValueError:
        reason = "an entry with flags is read as a Consul export, but its value is not Base64"
        return InvalidEntry(line, reason)
    try:
        return Entry(line, key, encode(raw.decode()), had_lease=is_held)
    except UnicodeDecodeError:
        return Entry(line, key, raw, RAW_TYPE, had_lease=is_held)
