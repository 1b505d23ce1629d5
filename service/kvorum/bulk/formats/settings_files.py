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
    SeveralDocuments,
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
_POSSIBLE_COMMENT = re.compile(r"""[ \t][;#]|^;|^#\s|^("[^"]*"|'[^']*')[;#]""")
"""PHP, Git and MySQL end a value here, but configparser and .NET do not."""
_QUOTED = re.compile(r"""("[^"]*"|'[^']*')(?:[ \t]+[;#].*)?""")
_ESCAPE_IN_QUOTES = re.compile(r'"[^"]*?\\[\\"]')
"""PHP and Git decode these escapes, but .NET and Windows do not."""
_SECTION = re.compile(r"\[(?P<header>.+?(?=\]\s*[;#])|.+)\]")
"""A section's header. That of configparser would extend to a bracket in a comment."""
_NAME_WITH_COLON = re.compile(r"[\w.-]+(:[\w.-]+)+[ \t]*=")
_SETTING = re.compile(r"[\w.-]+[ \t]*=(?!=)|\[[^\W\d][^],]*\]$")
"""The start of a line that sets a name or opens a section."""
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


# --- INI -------------------------------------------------------------------------------------


def read_ini(text: str) -> list[Entry]:
    """Read INI, whose sections are folders and whose values are strings. Raises ``Unreadable``."""
    for number, line in enumerate(_LINE_END.split(text), 1):
        if _NAME_WITH_COLON.match(line):  # .NET ends the name at =, and configparser at the colon.
            reason = "the name could end at : or at =. Use a [section] or /, or put a space after :"
            raise Unreadable(number, reason)
    parser = configparser.ConfigParser(interpolation=None, allow_unnamed_section=True)
    parser.optionxform = str  # type: ignore[assignment, method-assign]  # Names keep their case.
    parser.SECTCRE = _SECTION
    try:
        parser.read_file(StringIO(text, newline=None))
    except configparser.DuplicateSectionError as error:
        raise Unreadable(error.lineno or 0, f"[{error.section}] appears twice; join them") from None
    except configparser.DuplicateOptionError as error:
        reason = f"{error.option} is set twice; keep one, or join their values in one line"
        raise Unreadable(error.lineno or 0, reason) from None
    except configparser.ParsingError as error:  # It quotes the line.
        raise Unreadable(error.errors[0][0], "expected [section] or name = value") from None
    if len(parser.defaults()) * len(parser.sections()) > INHERITED_KEYS_MAX:
        raise Unreadable(0, f"its sections inherit over {INHERITED_KEYS_MAX:,} keys from [DEFAULT]")
    pairs = list(_ini_pairs(parser))
    _check_no_comments(pairs)
    return [Entry(0, key, encode(_ini_value(key, typed))) for key, typed in pairs]


def _ini_pairs(parser: configparser.ConfigParser) -> Iterator[tuple[str, str]]:
    for section, options in parser.items():
        if isinstance(section, str):
            yield from ((f"{section}/{name}", options[name]) for name in options)
    if parser.has_section(configparser.UNNAMED_SECTION):
        parser[parser.default_section].clear()  # The lines before the first section inherit none.
        yield from parser.items(configparser.UNNAMED_SECTION)


def _check_no_comments(pairs: Sequence[tuple[str, str]]) -> None:
    """Reject the values without quotes that some programs would cut at a comment."""
    keys = [
        printable(key)
        for key, typed in pairs
        if _POSSIBLE_COMMENT.search(typed) and not _QUOTED.fullmatch(typed)
    ]
    if keys:
        raise Unreadable(
            0,
            f"a ; or # may start a comment in the value of {listed(keys)}. Put the value in "
            "quotes, or move the comment to its own line",
        )


def _ini_value(key: str, typed: str) -> str:
    """Return a value without its enclosing quotes, and without a comment that follows them."""
    if _ESCAPE_IN_QUOTES.match(typed):
        raise Unreadable(
            0,
            f'the value of {key} has \\\\ or \\" in double quotes, which only some programs read '
            "as an escape. Write the value itself, in single quotes",
        )
    _check_indentation(key, typed)
    quoted = _QUOTED.fullmatch(typed)
    return quoted[1][1:-1] if quoted else typed


def _check_indentation(key: str, typed: str) -> None:
    """Reject a value that includes the next setting, only because that is indented further."""
    first, *continued = typed.split("\n")
    if first and not _SETTING.match(first) and any(map(_SETTING.match, continued)):
        raise Unreadable(
            0,
            f"an indented line would become part of the value of {key}. If it is a setting or a "
            "section, remove its indentation; otherwise start the value below its name",
        )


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
            line += len(_LINE_END.findall(element.source))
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
    for number, line in enumerate(_LINE_END.split(text), 1):
        if line == INCOMPLETE:
            raise Unreadable(number, INCOMPLETE_ERROR)
        if "\0" in line:
            raise Unreadable(number, "it is not text. Unpack it if it is compressed")
        continued = continued + 1 if line.endswith("\\") else 0
        if continued >= CONTINUED_LINES_MAX:
            raise Unreadable(number, f"a value has more than {CONTINUED_LINES_MAX:,} lines")
