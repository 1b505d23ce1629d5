"""The reader for env files, and the expansion of their variables.

A shell, Compose and Laravel replace variables in a value, whereas Docker and kubectl do not. So a
file with a variable is rejected, unless the user asks for the expansion.
"""

import re
from collections.abc import Mapping, Sequence

from kvorum.bulk.formats.entries import Entry, Unreadable, encode
from kvorum.util.env_files import Assignment, InvalidLine, assignments
from kvorum.util.sizes import size_text

EXPANDED_CHARS_MAX = 16 << 20
"""The limit of the text that all variables of a file insert."""

NESTING_MAX = 10
"""The most variables that can be inside each other, as in ``${A:-${B:-default}}``."""


def _braced_text(depth: int) -> str:
    """Return the pattern of the text in ``${…}``, with this many levels of variables in all."""
    inner = rf"\$\{{ {_braced_text(depth - 1)} \}} |" if depth > 1 else ""
    return rf"(?: {inner} [^{{}}] )*+"


_SECOND_ASSIGNMENT = re.compile(r"[ \t][A-Z_][A-Z0-9_]*=")
_REFERENCE = rf"""
    (?P<password_hash>
        \$ (?: [0-9][a-z]? | apr1 | argon2[id]+ | scrypt | pbkdf2[\w-]* | g?y (?=\$j) )
        (?: \$ [\w./+=,-]+ ){{2,}}
    )
    | \$\{{ (?P<braced> {_braced_text(NESTING_MAX)} ) \}}
    | (?P<unclosed> \$\{{ )
    | \$ (?P<bare> [A-Za-z_][A-Za-z0-9_]* )
    | (?P<doubled> \$ (?=\$) )
"""
_IN_DOUBLE_QUOTES = re.compile(rf"(?P<escape> \\. ) | {_REFERENCE}", re.VERBOSE | re.DOTALL)
_WITHOUT_QUOTES = re.compile(rf"(?P<escape> \\ (?=\$) )? (?: {_REFERENCE} )", re.VERBOSE)
_BRACED = re.compile(
    r"(?P<name>[\w.]+)(?:(?P<colon>:?)(?P<operator>[-+?])(?P<word>.*))?", re.DOTALL
)
_AS_TYPED = "use single quotes to store it as it is"


def read_env(text: str, *, expands: bool = False) -> list[Entry]:
    """Return an env file's entries, whose values are strings. Raises :class:`Unreadable`."""
    try:
        found = assignments(text)
    except InvalidLine as error:
        raise Unreadable(error.line, error.why) from None
    lines = _lines_by_name(found)
    expansion = _Expansion(lines)
    entries = []
    for each in found:
        _check_exported(each)
        if expands:
            value = expansion.add(each)
        else:
            _check_no_variable(each, lines)
            value = each.value
        entries.append(Entry(each.line, each.name, encode(value)))
    return entries


def _lines_by_name(found: Sequence[Assignment]) -> dict[str, int]:
    lines: dict[str, int] = {}
    for each in found:
        if each.name in lines:
            raise Unreadable(each.line, f"{each.name} is already set in line {lines[each.name]}")
        lines[each.name] = each.line
    return lines


def _check_exported(assignment: Assignment) -> None:
    """Reject ``export A=1 B=2``. It is written for a shell, which sets two variables."""
    is_plain_export = assignment.is_exported and not assignment.quote
    if is_plain_export and _SECOND_ASSIGNMENT.search(assignment.value):
        raise Unreadable(
            assignment.line,
            f"the value of {assignment.name} has another assignment. Move that to its own line, or "
            "put the value in quotes",
        )


def _references(assignment: Assignment, typed: str) -> list[re.Match[str]]:
    """Find what may be a variable in a value, or in a part of it."""
    if assignment.quote == "'" or "$" not in typed:
        return []
    if assignment.quote:
        matches = [found for found in _IN_DOUBLE_QUOTES.finditer(typed) if not found["escape"]]
    else:
        matches = list(_WITHOUT_QUOTES.finditer(typed))
    return [found for found in matches if not found["password_hash"]]


def _check_no_variable(assignment: Assignment, lines: Mapping[str, int]) -> None:
    """Reject ``${NAME}``, and ``$NAME`` if the file sets that name."""
    for found in _references(assignment, assignment.typed):
        if not found["escape"] and (found["braced"] is not None or found["bare"] in lines):
            raise Unreadable(
                assignment.line,
                f"the value of {assignment.name} has a variable. Pass --expand to replace it with "
                f"its value from this file, or {_AS_TYPED}",
            )


class _Expansion:
    """Replaces variables with the values of earlier lines. It never reads the environment."""

    def __init__(self, lines: Mapping[str, int]) -> None:
        self._lines = lines
        self._values: dict[str, str] = {}
        self._inserted_chars = 0

    def add(self, assignment: Assignment) -> str:
        """Return the expanded value of the file's next assignment."""
        value = assignment.value
        if assignment.quote != "'":
            value = self._expanded(assignment, assignment.typed)
        self._values[assignment.name] = value
        return value

    def _expanded(self, assignment: Assignment, typed: str) -> str:
        parts, position = [], 0
        for found in _references(assignment, typed):
            parts.append(assignment.unescaped(typed[position : found.start()]))
            parts.append(self._replacement(assignment, found))
            position = found.end()
        return "".join(parts) + assignment.unescaped(typed[position:])

    def _replacement(self, assignment: Assignment, found: re.Match[str]) -> str:
        if found["doubled"]:
            problem = "has $$, which is one dollar sign for Compose, and two for other programs"
            raise _rejected(assignment, f"{problem}. Write the value itself, in single quotes")
        if found["escape"]:
            problem = "has a backslash before a variable, which can be an escape or part of a path"
            raise _rejected(assignment, f"{problem}. Use double quotes, with \\$ or \\\\$")
        if found["bare"]:
            return self._value_of(found["bare"], assignment)
        if found["unclosed"]:
            problem = (
                f"has a variable that is not closed, contains {{, or has over {NESTING_MAX} levels"
            )
            raise _rejected(assignment, f"{problem}. Write the value itself, in single quotes")
        braced = _BRACED.fullmatch(found["braced"])
        if braced is None:
            forms = "$NAME, ${NAME}, ${NAME:-default}, ${NAME:+text} or ${NAME:?error}"
            raise _rejected(assignment, f"has a variable in another form than {forms}")
        return self._braced_value(assignment, braced)

    def _braced_value(self, assignment: Assignment, braced: re.Match[str]) -> str:
        """Evaluate ``${…}`` as Compose does. After a colon, an empty variable counts as unset."""
        name, operator = braced["name"], braced["operator"]
        is_set = name in self._lines and name != assignment.name
        value = self._value_of(name, assignment) if is_set or operator in (None, "?") else ""
        is_missing = not value if braced["colon"] else not is_set
        if operator == "?" and is_missing:
            raise _rejected(assignment, f"requires {name}, which is empty")
        if operator == ("-" if is_missing else "+"):
            return self._expanded(assignment, braced["word"])
        return value

    def _value_of(self, name: str, assignment: Assignment) -> str:
        line = self._lines.get(name, assignment.line)
        if line > assignment.line:
            raise _rejected(assignment, f"uses {name} before line {line} sets it. Move that up")
        if name not in self._values:
            shown = name if name.isupper() else "a variable"  # It may be a part of a password.
            problem = f"uses {shown}, which no earlier line sets, and --expand never reads the"
            raise _rejected(assignment, f"{problem} environment. Set it above, or {_AS_TYPED}")
        self._inserted_chars += len(self._values[name])
        if self._inserted_chars > EXPANDED_CHARS_MAX:
            limit = size_text(EXPANDED_CHARS_MAX)
            raise Unreadable(assignment.line, f"variables expand to over {limit}, the limit")
        return self._values[name]


def _rejected(assignment: Assignment, problem: str) -> Unreadable:
    return Unreadable(assignment.line, f"the value of {assignment.name} {problem}")
