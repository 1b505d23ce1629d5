"""Readers for TOML, INI and Java's properties."""

import re
from collections.abc import Iterator, Sequence
from decimal import Decimal
from io import StringIO
lazy import configparser
lazy import tomllib

lazy import javaproperties

from kvorum.bulk.formats.entries import (
    INCOMPLETE,
    INCOMPLETE_ERROR,
    Entry,
    Unreadable,
    encode,
    listed,
)
from kvorum.util.text import json_text, printable

INHERITED_KEYS_MAX = 100_000
"""The most keys that the sections of an INI file get from ``[DEFAULT]``, in total."""
CONTINUED_LINES_MAX = 2000
"""The most lines of one property. javaproperties takes quadratic time for them."""

_LINE_END = re.compile(r"\r\n?|\n")
_UNDECODED = re.compile("[\udc80-\udcff]")
_INLINE_COMMENT = re.compile(rb"(?: |\\t)[;#]")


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


# --- INI -------------------------------------------------------------------------------------


def read_ini(text: str) -> list[Entry]:
    """Read INI, whose sections are folders and whose values are strings. Raises ``Unreadable``."""
    parser = configparser.ConfigParser(interpolation=None, allow_unnamed_section=True)
    parser.optionxform = str  # type: ignore[assignment, method-assign]  # Names keep their case.
    try:
        parser.read_file(StringIO(text, newline=None))
    except configparser.DuplicateSectionError as error:
        raise Unreadable(error.lineno or 0, f"[{error.section}] appears twice; join them") from None
    except configparser.DuplicateOptionError as error:
        raise Unreadable(error.lineno or 0, f"{error.option} is set twice; keep one") from None
    except configparser.ParsingError as error:  # It quotes the line.
        raise Unreadable(error.errors[0][0], "expected [section] or name = value") from None
    if len(parser.defaults()) * len(parser.sections()) > INHERITED_KEYS_MAX:
        raise Unreadable(0, f"its sections inherit over {INHERITED_KEYS_MAX:,} keys from [DEFAULT]")
    return list(_ini_entries(parser))


def _ini_entries(parser: configparser.ConfigParser) -> Iterator[Entry]:
    for section, options in parser.items():
        if isinstance(section, str):
            yield from (Entry(0, f"{section}/{name}", encode(options[name])) for name in options)
    if parser.has_section(configparser.UNNAMED_SECTION):
        parser[parser.default_section].clear()  # The lines before the first section inherit none.
        for name, value in parser.items(configparser.UNNAMED_SECTION):
            yield Entry(0, name, encode(value))


def inline_comment_warning(entries: Sequence[Entry]) -> str:
    """Name the INI values that other readers, such as PHP's, would cut at a comment."""
    keys = [printable(entry.key) for entry in entries if _INLINE_COMMENT.search(entry.raw)]
    if not keys:
        return ""
    return (
        f"the text after a space and ; or # is part of the value of {listed(keys)}. If it is a "
        "comment, move it to its own line"
    )


# --- Properties ------------------------------------------------------------------------------


def read_properties(text: str) -> list[Entry]:
    """Read Java's properties, whose values are strings. Raises :class:`Unreadable`.

    ``text`` has surrogate escapes for the bytes that are not UTF-8. Such a file is read as
    ISO 8859-1, as by Java's ``PropertyResourceBundle``.
    """
    if _UNDECODED.search(text):
        text = text.encode(errors="surrogateescape").decode("iso-8859-1")
    _check_lines(text)
    entries: dict[str, Entry] = {}
    line = 1
    try:
        for element in javaproperties.parse(text):
            if isinstance(element, javaproperties.KeyValue):
                element.key.encode()  # Like the value, it can have half of a surrogate pair.
                entry = Entry(line, element.key, encode(element.value))
                if (earlier := entries.setdefault(entry.key, entry)).raw != entry.raw:
                    raise Unreadable(line, f"{entry.key} has another value in line {earlier.line}")
            line += len(_LINE_END.findall(element.source))
    except javaproperties.InvalidUEscapeError, UnicodeEncodeError:
        reason = "\\u does not start a valid character; in a path, double each backslash"
        raise Unreadable(line, reason) from None
    return list(entries.values())


def _check_lines(text: str) -> None:
    """Reject what is no properties file, although the format accepts any line."""
    continued = 0
    for number, line in enumerate(_LINE_END.split(text), 1):
        if line == INCOMPLETE:
            raise Unreadable(number, INCOMPLETE_ERROR)
        if "\0" in line:
            raise Unreadable(number, "it is not text. Unpack it if it is compressed")
        continued = continued + 1 if line.endswith("\\") else 0
        if continued >= CONTINUED_LINES_MAX:
            raise Unreadable(number, f"a value has more than {CONTINUED_LINES_MAX:,} lines")
