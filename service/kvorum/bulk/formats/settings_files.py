"""Readers for TOML and Java's properties."""

import re
from collections.abc import Sequence
from decimal import Decimal
lazy import tomllib

lazy import javaproperties

from kvorum.bulk.formats.entries import (
    INCOMPLETE,
    INCOMPLETE_ERROR,
    LINE_END,
    Entry,
    SeveralDocuments,
    Unreadable,
    encode,
)
from kvorum.util.text import json_text

CONTINUED_LINES_MAX = 2000
"""The most lines of one property. javaproperties takes quadratic time for them."""

_UNDECODED = re.compile("[\udc80-\udcff]")
_SPRING_SEPARATORS = ("#---", "!---")
_SPRING_CONDITION = "spring.config.activate."


def read_toml(text: str) -> list[Entry]:
    """Read TOML 1.1, in which each top-level name is a key. Raises :class:`Unreadable`."""
    try:
        table = tomllib.loads(text, parse_float=Decimal)
        return [_toml_entry(key, value) for key, value in table.items()]
    except ValueError as error:
        raise Unreadable(0, str(error)) from None  # The error has the text.
    except RecursionError as error:
        raise Unreadable(0, "it is nested too deeply") from error


def _toml_entry(key: str, value: object) -> Entry:
    try:
        return Entry(0, key, json_text(encode(value).decode()))
    except ValueError as error:
        raise Unreadable(0, f"{key} contains inf or nan, which JSON lacks") from error


# --- Properties ------------------------------------------------------------------------------


def read_properties(text: str, document: int | None = None) -> list[Entry]:
    """Read Java's properties, whose values are strings. Raises :class:`Unreadable`.

    ``text`` has surrogate escapes for the bytes that are not UTF-8. Such a file is read as
    ISO 8859-1, as by Java's ``PropertyResourceBundle``. ``document`` counts from 1.
    """
    if _UNDECODED.search(text):
        text = text.encode(errors="surrogateescape").decode("iso-8859-1")
    _check_lines(text)
    entries: dict[str, Entry] = {}
    for entry in _chosen(_documents(text), document):
        if (earlier := entries.setdefault(entry.key, entry)).raw != entry.raw:
            raise Unreadable(entry.line, f"{entry.key} has another value in line {earlier.line}")
    return list(entries.values())


def _documents(text: str) -> list[list[Entry]]:
    """Split the properties at each `#---` of Spring that is not below another comment."""
    documents: list[list[Entry]] = [[]]
    line = 1
    is_below_comment = False
    try:
        for element in javaproperties.parse(text):
            is_separator = element.source.rstrip() in _SPRING_SEPARATORS and not is_below_comment
            if is_separator and documents[-1]:
                documents.append([])
            is_below_comment = isinstance(element, javaproperties.Comment)
            if isinstance(element, javaproperties.KeyValue):
                element.key.encode()  # Like the value, it can have half of a surrogate pair.
                documents[-1].append(Entry(line, element.key, encode(element.value)))
            line += len(LINE_END.findall(element.source))
    except javaproperties.InvalidUEscapeError, UnicodeEncodeError:
        reason = "\\u does not start a valid character; in a path, double each backslash"
        raise Unreadable(line, reason) from None
    return documents


def _chosen(documents: Sequence[list[Entry]], number: int | None) -> list[Entry]:
    """Return one document, or all of them, as Java does, unless Spring activates only some."""
    if number is not None:
        if number > len(documents):
            raise Unreadable(0, f"there is no document {number}: the file has {len(documents)}")
        return documents[number - 1]
    entries = [entry for document in documents for entry in document]
    condition = next((entry for entry in entries if entry.key.startswith(_SPRING_CONDITION)), None)
    if condition and len(documents) > 1:
        reason = f"{condition.key} applies to only one of the {len(documents)} documents"
        raise SeveralDocuments(condition.line, reason)
    return entries


def _check_lines(text: str) -> None:
    """Reject what is no properties file, although the format accepts any line."""
    continued = 0
    for number, line in enumerate(LINE_END.split(text), 1):
        if line == INCOMPLETE:
            raise Unreadable(number, INCOMPLETE_ERROR)
        if "\0" in line:
            raise Unreadable(number, "it is not text. Unpack it if it is compressed")
        continued = continued + 1 if line.endswith("\\") else 0
        if continued >= CONTINUED_LINES_MAX:
            raise Unreadable(number, f"a value has more than {CONTINUED_LINES_MAX:,} lines")
