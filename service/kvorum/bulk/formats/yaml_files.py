"""The reader for YAML, which imports and `kvorum auth apply` share."""

import re
from collections.abc import Iterator
from contextlib import suppress
from decimal import Decimal
from itertools import takewhile
from typing import Any

import msgspec
from msgspec import Raw
lazy import yaml

from kvorum.bulk.formats.entries import Entry, SeveralDocuments, Unreadable, encode
from kvorum.bulk.formats.yaml_tabs import without_idle_tabs
from kvorum.util.sizes import size_text
from kvorum.util.text import json_text

ALIASED_BYTES_MAX = 16 << 20
ALIAS_GROWTH_MAX = 200
"""Aliases may expand to this many times the file's size."""

_decode_merged = msgspec.json.Decoder(dict[str, Raw] | list[dict[str, Raw]]).decode
_YAML_TAG = "tag:yaml.org,2002:"
_YAML_TYPES = ("str", "int", "float", "bool", "null", "timestamp", "map", "seq")
_YAML_WORDS = re.compile("null|Null|NULL|true|True|TRUE|false|False|FALSE")
_YAML_NUMBER = re.compile(
    r"[-+]?(?:(?:0|[1-9][0-9]*)(?:\.[0-9]*)?|\.[0-9]+)(?:[eE][-+]?[0-9]{1,3})?"
)
_YAML_OTHER_BASE = re.compile("0x[0-9a-fA-F]{1,16}|0o[0-7]{1,22}")


def read_yaml(
    text: str, document: int | None = None, *, aliased_bytes_max: int = ALIASED_BYTES_MAX
) -> list[Entry]:
    """Read the mapping of a document, counting from 1. Raises :class:`Unreadable`."""
    reader = _YamlReader(_events(text), min(aliased_bytes_max, ALIAS_GROWTH_MAX * len(text)))
    try:
        return list(reader.document(document).values())
    except yaml.MarkedYAMLError as error:
        line = error.problem_mark.line + 1 if error.problem_mark else reader.line
        has_tab = re.match("[ -]*\t", "".join(text.splitlines()[line - 1 : line]))
        reason = f"{error.problem} {error.context or ''}".strip()
        raise Unreadable(line, "indent with spaces, not tabs" if has_tab else reason) from None
    except (yaml.YAMLError, msgspec.DecodeError) as error:
        raise Unreadable(reader.line, str(error).partition("\n")[0]) from error
    except RecursionError as error:
        raise Unreadable(reader.line, "it is nested too deeply") from error


def _events(text: str) -> Iterator[Any]:
    yield from _parse(without_idle_tabs(text, _parse))


def _parse(text: str) -> Iterator[Any]:
    events: Iterator[Any] = yaml.parse(text, Loader=getattr(yaml, "CSafeLoader", yaml.SafeLoader))
    return events


class _YamlReader:
    """A converter from the events of PyYAML's safe loader to JSON text.

    PyYAML's own constructors follow YAML 1.1, in which `no` is false and `1:30` is 90. They also
    round numbers, drop duplicate keys silently, and do not limit the expansion of aliases.
    """

    def __init__(self, events: Iterator[Any], aliased_bytes_max: int) -> None:
        self._events = events
        self._anchors: dict[str, bytes] = {}
        self._aliased_bytes = 0
        self._aliased_bytes_max = aliased_bytes_max
        self.line = 1

    def document(self, chosen: int | None) -> dict[str, Entry]:
        """Consume the stream, and return the chosen document or the only one that is not empty."""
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
                    raise SeveralDocuments(line, f"{reason}; this is document {count}")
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
            self._value(event)  # A key can define an anchor too.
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

    def _value(self, event: Any) -> bytes:
        """Consume the node that starts with ``event``, and return it as JSON text."""
        self.line = event.start_mark.line + 1
        kind = type(event).__name__
        if kind == "AliasEvent":
            if event.anchor not in self._anchors:
                reason = "the alias is undefined or recursive; quote text that starts with *"
                raise Unreadable(self.line, reason)
            self._aliased_bytes += len(self._anchors[event.anchor])
            if self._aliased_bytes > self._aliased_bytes_max:
                limit = size_text(self._aliased_bytes_max)
                raise Unreadable(self.line, f"aliases expand to over {limit}, this file's limit")
            return self._anchors[event.anchor]
        tag = (event.tag or "").removeprefix(_YAML_TAG)
        if tag and tag not in _YAML_TYPES:
            raise Unreadable(self.line, "the tag is not supported; quote text that starts with !")
        if kind == "SequenceStartEvent":
            raw = b"[%b]" % b",".join([self._value(item) for item in self._children()])
        elif kind == "MappingStartEvent":
            raw = encode({key: Raw(entry.raw) for key, entry in self._members().items()})
        else:
            is_string = tag == "str" or (event.style and not tag)
            raw = encode(event.value) if is_string else plain_scalar(event.value)
        if event.anchor:
            self._anchors[event.anchor] = raw
        return raw


def plain_scalar(text: str) -> bytes:
    """Resolve a plain scalar as in YAML 1.2, except that `010`, `.inf` and `.nan` are strings."""
    if text in ("", "~"):
        return b"null"
    if _YAML_WORDS.fullmatch(text):
        return text.lower().encode()
    if _YAML_NUMBER.fullmatch(text):
        with suppress(ValueError):
            return json_text(text)
        return encode(Decimal(text))  # +1, .5 or 1.
    return encode(int(text, 0) if _YAML_OTHER_BASE.fullmatch(text) else text)
