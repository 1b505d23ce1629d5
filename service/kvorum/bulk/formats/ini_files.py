"""The reader for INI files, whose sections are folders.

INI has no standard. This module reads what Python's configparser reads, without interpolation, and
removes the quotes around a value. It rejects a line that other programs read differently, so that
no setting is lost or changed in silence. configparser itself cannot do that, because it neither
reports where a setting is nor what it has skipped.

The extended syntax adds what the files of PHP, MySQL, Git and Samba use: a comment after a value, a
list as a repeated name, a flag without a value, and a colon in a name.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from kvorum.bulk.formats.entries import LINE_END, Entry, Unreadable, encode, listed
from kvorum.util.text import printable

INHERITED_KEYS_MAX = 100_000
"""The most keys that the sections of a file get from ``[DEFAULT]``, in total."""

_DEFAULTS = "DEFAULT"
_OPTION = "--extended-ini"

_HEADER = re.compile(r"\[(?P<name>.+?(?=\]\s*[;#])|.+)\](?P<rest>.*)")
_CLOSES_EARLY = re.compile(r'(?:[^]["]|"[^"]*")*+\]')
"""The name in a header that has ended at an earlier bracket, as in ``[db] hosts = [a]``."""
_ASSIGNMENT = re.compile(r"(?P<name>[^=:]+)[=:](?P<value>.*)")
_FLAG = re.compile(r"(?P<name>\w[\w.-]*+)(?:\s++[;#].*)?")
_NAME_WITH_COLON = re.compile(
    r"[\w.-]++(?::[\w.-]++)+[ \t]*=|[^=:]++:[^\s=][^=]*\s=|[^\s=:]++\s++[^=:]++:[^=]*="
)
"""configparser ends such a name at the colon, but .NET and Samba end it at the equals sign."""
_ENDS_AT_COLON = re.compile(r"[^=]*\S:\s")
_ASSIGNMENT_BY_EQUALS = re.compile(r"(?P<name>[^=]+)=(?P<value>.*)")

_QUOTED = re.compile(r"""("[^"]*"|'[^']*')(?:[ \t]+[;#].*)?""")
_POSSIBLE_COMMENT = re.compile(r"""[ \t][;#]|^;|^#\s|^("[^"]*"|'[^']*')[;#]""")
"""PHP, Git and MySQL end a value here, but configparser and .NET do not."""
_QUOTES_OR_COMMENT = re.compile(r"""("[^"]*"|(?<!\w)'[^']*')|(?<=[^\S\n])(?:;|#(?!\S)).*""")
_ESCAPE_IN_QUOTES = re.compile(r'"[^"]*?\\[\\"]')
"""PHP and Git decode these escapes, but .NET and Windows do not."""
_OTHER_QUOTES = re.compile(r"(?:\"{3}|'{3}).|`[^`]*`\Z", re.DOTALL)
"""Go's reader removes these quotes, but most others do not."""

_WORD = r"""[^\s=:<>!~;,"'(){}]++"""
_NAME = rf"{_WORD}(?:[ \t]++(?=\w){_WORD})*+"
_SETTING = re.compile(
    rf"{_NAME}(?:(?::[\w.-]++)*+[ \t]*+=(?!=)|:(?!\S)|[ \t]++:(?![:/\\]))"
    r"|[^=]*[ \t]=(?:[ \t]|$)"
)
"""The start of a line that looks like a setting, unlike a requirement, an address or a command."""
_WITH_BARE_COLON = re.compile(rf"{_NAME}:[^\s:/\\]")
"""Such as ``db1:5432``. It looks like a setting only below one that is written in the same way."""
_SECTION = re.compile(r'\[(?!["{])[^],]++\](?![],:])')
"""The start of a line that looks like a section's header, unlike a JSON array or ``[::1]:80``."""
_NUMBER_OR_BOOLEAN = re.compile(r"(?i:-?\d[\d.]*+|yes|no|on|off|true|false)")


class _Line(NamedTuple):
    number: int
    text: str
    indentation: int


@dataclass
class _Statement:
    """A line that is no comment, with the indented lines that continue its value."""

    number: int
    text: str
    indentation: int
    continued: list[_Line] = field(default_factory=list)


class _Setting(NamedTuple):
    line: int
    value: str | list[str]


type _Section = dict[str, _Setting]


def read_ini(text: str, *, is_extended: bool = False) -> list[Entry]:
    """Return the entries, whose values are strings or lists of them. Raises ``Unreadable``."""
    statements = list(_statements(text))
    reader = _Reader({each.indentation for each in statements}, is_extended=is_extended)
    for statement in statements:
        reader.add(statement)
    return reader.entries()


def _statements(text: str) -> Iterator[_Statement]:
    """Group the lines. One that is indented further than an assignment continues its value."""
    last: _Statement | None = None
    has_value = False
    for number, written in enumerate(LINE_END.split(text), 1):
        line = written.strip()
        if line.startswith((";", "#")):
            continue
        indentation = len(written) - len(written.lstrip())
        if last and has_value and (not line or indentation > last.indentation):
            last.continued.append(_Line(number, line, indentation))
        elif line:
            if last:
                yield last
            last = _Statement(number, line, indentation)
            has_value = not (_HEADER.match(line) or _FLAG.fullmatch(line))
    if last:
        yield last


class _Reader:
    """Collects the settings of a file by section. ``indentations`` are those of its statements."""

    def __init__(self, indentations: set[int], *, is_extended: bool) -> None:
        self._indentations = indentations
        self._is_extended = is_extended
        self._sections: dict[str, _Section] = {_DEFAULTS: {}}
        self._unnamed: _Section = {}
        self._section = self._unnamed
        self._folder = ""
        self._previous = ""
        self._commented: dict[str, int] = {}  # The keys whose value may have a comment, with lines.
        self._has_extended_comment = False

    def add(self, statement: _Statement) -> None:
        number, text = statement.number, statement.text
        if header := _HEADER.match(text):
            self._open_section(number, header)
        elif flag := _FLAG.fullmatch(text):
            self._add_flag(number, flag["name"])
        elif text.startswith("!include"):
            raise Unreadable(number, "it includes other files. Remove it, and import each of those")
        elif assignment := self._assignment(number, text):
            name = assignment["name"].rstrip()
            self._set(number, name, self._value(name, assignment["value"], statement))
        else:
            raise Unreadable(number, "expected [section] or name = value")
        self._previous = text

    def entries(self) -> list[Entry]:
        if self._commented:
            raise self._comment_error()
        defaults = self._sections[_DEFAULTS]
        if len(defaults) * (len(self._sections) - 1) > INHERITED_KEYS_MAX:
            reason = f"its sections inherit over {INHERITED_KEYS_MAX:,} keys from [DEFAULT]"
            raise Unreadable(0, reason)
        # A section's own names come first, and keep their values.
        folders = {f"{name}/": own | defaults | own for name, own in self._sections.items()}
        return [
            Entry(setting.line, folder + name, encode(setting.value))
            for folder, section in (folders | {"": self._unnamed}).items()
            for name, setting in section.items()
        ]

    def _open_section(self, number: int, header: re.Match[str]) -> None:
        name, rest = header["name"], header["rest"].lstrip()
        if _CLOSES_EARLY.match(name) or (rest and not rest.startswith((";", "#"))):
            raise Unreadable(number, "text follows the [section]; move it to its own line")
        if name in self._sections and name != _DEFAULTS and not self._is_extended:
            raise Unreadable(number, f"[{name}] appears twice. Join them, or pass {_OPTION}")
        self._section = self._sections.setdefault(name, {})
        self._folder = f"{name}/"

    def _assignment(self, number: int, text: str) -> re.Match[str] | None:
        if not _NAME_WITH_COLON.match(text):
            return _ASSIGNMENT.match(text)
        reason = "the name could end at : or at =. Use a [section] or /, or put = after the name"
        if _ENDS_AT_COLON.match(text):
            raise Unreadable(number, reason)
        if not self._is_extended:
            raise Unreadable(number, f"{reason}. With {_OPTION}, it ends at =")
        return _ASSIGNMENT_BY_EQUALS.match(text)

    def _add_flag(self, number: int, name: str) -> None:
        if self._previous.endswith("\\"):
            reason = "the \\ in the line above may continue its value here. Join the two lines"
            raise Unreadable(number, reason)
        if not self._is_extended:
            advice = f'Pass {_OPTION} to store a name without a value as "true"'
            raise Unreadable(number, f"expected [section] or name = value. {advice}")
        self._set(number, name, "true")

    def _set(self, number: int, name: str, value: str) -> None:
        is_item = self._is_extended and name.endswith("[]") and name != "[]"
        if is_item:
            name = name.removesuffix("[]").rstrip()
        earlier = self._section.get(name)
        if earlier is None:
            self._section[name] = _Setting(number, [value] if is_item else value)
        elif not self._is_extended:
            reason = f"{name} is set twice. Keep one, or pass {_OPTION} to store them as a list"
            raise Unreadable(number, reason)
        elif isinstance(earlier.value, list):
            earlier.value.append(value)
        else:
            self._section[name] = _Setting(earlier.line, [earlier.value, value])

    def _value(self, name: str, first: str, statement: _Statement) -> str:
        """Return a value without its quotes and comments. ``first`` follows the delimiter."""
        key = self._folder + name
        written = "\n".join([first, *(line.text for line in statement.continued)])
        uncommented = _without_comments(written)
        typed = uncommented if self._is_extended else _trimmed(written)
        _check_quotes(statement.number, key, typed)
        if quoted := _QUOTED.fullmatch(typed):
            return quoted[1][1:-1]
        self._check_indentation(key, typed, statement)
        if _POSSIBLE_COMMENT.search(typed):
            self._commented.setdefault(printable(key), statement.number)
            self._has_extended_comment |= typed != uncommented
        return typed

    def _check_indentation(self, key: str, typed: str, statement: _Statement) -> None:
        """Reject a value that includes the next setting, only because that is indented further."""
        first, *others = typed.split("\n")
        for line, text in zip(statement.continued, others, strict=False):
            has_flags = self._is_extended or line.indentation in self._indentations
            if text and _may_be_statement(text, statement, first, has_flags=has_flags):
                raise Unreadable(
                    line.number,
                    f"an indented line would become part of the value of {key}. If it is a setting "
                    "or a section, remove its indentation; otherwise put the whole value in "
                    "quotes, and open them beside its name",
                )

    def _comment_error(self) -> Unreadable:
        """Name all values that some programs would cut at a comment, with the line of the first."""
        reason = (
            f"a ; or # may start a comment in the value of {listed(list(self._commented))}. Put "
            "the value in quotes, or move the comment to its own line"
        )
        if self._has_extended_comment:
            reason += f". With {_OPTION}, a ; after a space, or a # between spaces, starts one"
        return Unreadable(min(self._commented.values()), reason)


def _trimmed(written: str) -> str:
    return "\n".join(line.strip() for line in written.split("\n")).rstrip()


def _without_comments(written: str) -> str:
    return _trimmed(_QUOTES_OR_COMMENT.sub(r"\1", written))


def _check_quotes(number: int, key: str, typed: str) -> None:
    if _ESCAPE_IN_QUOTES.match(typed):
        problem = 'has \\\\ or \\" in double quotes, which only some programs read as an escape'
    elif _OTHER_QUOTES.match(typed):
        problem = "has triple quotes or backticks, which only some programs remove"
    elif typed.startswith('"') and typed.count('"') == 1 and len(typed) > 1:
        problem = "has a quote that some programs would continue in the next line"
    else:
        return
    reason = f"the value of {key} {problem}. Write the value itself, in single quotes"
    raise Unreadable(number, reason)


def _may_be_statement(text: str, above: _Statement, first: str, *, has_flags: bool) -> bool:
    """Return whether an indented line can be read as a setting, a flag or a section's header.

    ``first`` is the first line of the value above. An empty one proves nothing: tox continues
    ``setenv =`` with ``A = b``, but Git and Samba read ``host = db1`` below ``password =`` as the
    next setting.
    """
    if _SECTION.match(text) or _SETTING.match(text):
        return True
    if _WITH_BARE_COLON.match(text) and _WITH_BARE_COLON.match(above.text):
        return True
    if _NUMBER_OR_BOOLEAN.fullmatch(text):
        return False
    if _NUMBER_OR_BOOLEAN.fullmatch(first) and not _NUMBER_OR_BOOLEAN.match(text):
        return True
    return has_flags and _FLAG.fullmatch(text) is not None
