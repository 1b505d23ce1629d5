"""Readers for env files and TOML."""

import re
from decimal import Decimal

from kvorum.bulk.formats.entries import INCOMPLETE, INCOMPLETE_ERROR, Entry, Unreadable, encode
from kvorum.util.env_files import Assignment, InvalidLine, assignments
from kvorum.util.text import json_text

_VARIABLE = re.compile(r"(?<!\\)\$\{[^{}]*\}")
_SECOND_ASSIGNMENT = re.compile(r"[ \t][A-Z_][A-Z0-9_]*=")


def read_env(text: str) -> list[Entry]:
    """Read an env file, whose values are all strings. Raises :class:`Unreadable`."""
    try:
        found = assignments(text)
    except InvalidLine as error:
        is_failed_export = INCOMPLETE in text.splitlines()
        raise Unreadable(error.line, INCOMPLETE_ERROR if is_failed_export else error.why) from None
    entries: dict[str, Entry] = {}
    for each in found:
        if earlier := entries.get(each.name):
            raise Unreadable(each.line, f"{each.name} is already set in line {earlier.line}")
        _check_meaning(each)
        entries[each.name] = Entry(each.line, each.name, encode(each.value))
    return list(entries.values())


def _check_meaning(assignment: Assignment) -> None:
    """Reject a value that a shell would not read as it is typed."""
    line, name = assignment.line, assignment.name
    if assignment.quote != "'" and _VARIABLE.search(assignment.typed):
        raise Unreadable(
            line,
            f"the value of {name} has a variable, which an import does not expand. Replace it with "
            "its value, or use single quotes to store it as it is",
        )
    if not assignment.quote and _SECOND_ASSIGNMENT.search(assignment.value):
        raise Unreadable(
            line,
            f"the value of {name} has another assignment. Move that to its own line, or put the "
            "value in quotes",
        )


def read_toml(text: str) -> list[Entry]:
    """Read TOML 1.1, in which each top-level name is a key. Raises :class:`Unreadable`."""
    import tomli  # noqa: PLC0415  # slow, and few commands need it

    try:
        table = tomli.loads(text, parse_float=Decimal)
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
