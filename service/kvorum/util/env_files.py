"""The assignments of env files.

python-dotenv splits a file into assignments. It differs from a shell on backslashes in quotes, and
both change a Windows path. So a value is accepted only if its backslashes have one meaning.
"""

import re
from io import StringIO
from typing import NamedTuple

BLANKS_MAX = 1000
"""The most spaces and tabs in a row. python-dotenv takes quadratic time for them."""
_TOO_MANY_BLANKS = re.compile(rf"(?<![^\S\r\n])[^\S\r\n]{{{BLANKS_MAX + 1}}}")

_LINE_END = re.compile(r"\r\n?|\n")
_QUOTED_VALUE = r"""=[^\S\r\n]*("(?:\\.|[^"\\])*+"|'(?:\\.|[^'\\])*+')"""
_QUOTED = re.compile(f"[^=]*{_QUOTED_VALUE}", re.DOTALL)
_MARKED_LINE = re.compile(rf"(?<![^\r\n])\ufeff?([^=#\r\n]*{_QUOTED_VALUE})?", re.DOTALL)
"""`cat` leaves byte order marks at the start of lines. One in quotes is part of a value."""
_BASE64_LINE = re.compile(r"[A-Za-z0-9+/]{64}(?:[A-Za-z0-9+/]{12})?")
_BASE64_END = re.compile(r"(?:[A-Za-z0-9+/]{4})*[A-Za-z0-9+/]{2}[A-Za-z0-9+/=]=")
_ESCAPE = re.compile(r"\\(r\w|.)", re.DOTALL)
_DOUBLE_QUOTED_ESCAPES = {"\\": "\\", '"': '"', "$": "$", "`": "`", "n": "\n", "r": "\r"}
_DISPUTED_ESCAPES = tuple("'abfrtv\n")
"""python-dotenv or a shell decodes these in double quotes, and the other does not."""
_EXPORT = re.compile(r"export[ \t]+[^=\s]")
_DRIVE = re.compile(r"[A-Za-z]:\\[nr]")


class Assignment(NamedTuple):
    """An assignment. ``typed`` is the value as it stands between its ``quote`` characters."""

    line: int
    name: str
    value: str
    quote: str
    typed: str
    is_exported: bool

    def unescaped(self, part: str) -> str:
        """Decode a part of a value without single quotes, in the same way as the whole value."""
        return part if self.value == self.typed else _unescaped(part)


class InvalidLine(Exception):
    """A line that cannot be read. ``why`` does not quote it, because it may have a secret."""

    def __init__(self, line: int, why: str) -> None:
        super().__init__(f"line {line}: {why}")
        self.line = line
        self.why = why


def assignments(text: str) -> list[Assignment]:
    """Parse an env file, without expanding variables. Raises :class:`InvalidLine`."""
    # In a file with both kinds of line end, an export may have written a value's carriage return.
    if text.count("\r\n") == text.count("\n"):
        text = text.replace("\r\n" if "\n" in text else "\r", "\n")
    from dotenv.parser import parse_stream  # noqa: PLC0415  # not in kvorum-client

    if blanks := _TOO_MANY_BLANKS.search(text):
        line = 1 + _count_lines(text[: blanks.start()])
        raise InvalidLine(line, f"it has more than {BLANKS_MAX:,} spaces in a row")
    if "\ufeff" in text:
        text = _MARKED_LINE.sub(r"\1", text)
    found: list[Assignment] = []
    for name, value, original, is_invalid in parse_stream(StringIO(text)):
        if name is None and not is_invalid:
            continue
        statement = original.string.lstrip()
        line = original.line + _count_lines(original.string.removesuffix(statement))
        is_rest = bool(found) and _is_rest_of(found[-1], statement.rstrip())
        if name is None or value is None or _LINE_END.search(name) or is_rest:
            why = "expected NAME=value, with closed quotes around a value of several lines"
            raise InvalidLine(line, why)
        found.append(_assignment(line, name, value, statement))
    return found


def _count_lines(text: str) -> int:
    return len(_LINE_END.findall(text))


def _is_rest_of(previous: Assignment, statement: str) -> bool:
    """Return whether a statement ends Base64 text that `openssl` or `base64` has wrapped.

    Its padding makes it look like an assignment. ``URL=`` and ``url=`` are assignments.
    """
    if previous.quote or not _BASE64_LINE.fullmatch(previous.value):
        return False
    is_plain_name = statement.count("=") == 1 and (statement.isupper() or statement.islower())
    return not is_plain_name and _BASE64_END.fullmatch(statement) is not None


def _assignment(line: int, name: str, parsed: str, statement: str) -> Assignment:
    quoted = _QUOTED.match(statement)
    is_exported = _EXPORT.match(statement) is not None
    if quoted is None:
        return Assignment(line, name, parsed, "", parsed, is_exported)
    quote, typed = quoted[1][0], quoted[1][1:-1]
    value = _double_quoted(typed) if quote == '"' else _single_quoted(typed, parsed)
    if value is None:
        advice = "Put it in double quotes, and double each backslash that is part of it"
        if quote == '"' and "\\r" in typed:
            advice += ". If \\r is a carriage return, as in an export, write the character itself"
        raise InvalidLine(line, f"the backslashes in the value of {name} are ambiguous. {advice}")
    return Assignment(line, name, value, quote, typed, is_exported)


def _unescaped(typed: str) -> str:
    return _ESCAPE.sub(lambda escape: _DOUBLE_QUOTED_ESCAPES[escape[1]], typed)


def _double_quoted(typed: str) -> str | None:
    r"""Decode a value whose backslashes are all escapes, or all literal as in ``\d+``."""
    escapes = set(_ESCAPE.findall(typed))
    if escapes <= _DOUBLE_QUOTED_ESCAPES.keys() and not _DRIVE.match(typed):
        return _unescaped(typed)
    decoded = (*_DOUBLE_QUOTED_ESCAPES, *_DISPUTED_ESCAPES)
    return None if any(escape.startswith(decoded) for escape in escapes) else typed


def _single_quoted(typed: str, parsed: str) -> str | None:
    r"""Return a value that a shell and python-dotenv read alike, or that an export has escaped.

    A stored export can have ``\\`` and ``\'`` in single quotes, in values with ``$``, a backtick or
    an apostrophe.
    """
    is_escaped = set(_ESCAPE.findall(typed)) <= {"\\", "'"} and not set("$`'").isdisjoint(typed)
    return parsed if parsed == typed or is_escaped else None
