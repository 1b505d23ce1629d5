"""What follows from the rules of a schema that a document violates. No I/O.

``kvorum put`` stores ``2028`` as a number even if text is meant, and an env file has only text. So
a scalar that fails ``type``, ``enum`` or ``const`` is first converted, as for a Python type.

What no conversion removes is a problem. It names a key and a rule, and never a value. The names
within a stored value can be secrets too.
"""

import json
import math
import re
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from msgspec import Struct

from kvorum.bulk.settings_types.documents import Document, ExactFloat, json_text
from kvorum.client.typed_settings.key_tree import KeyPath
from kvorum.client.typed_settings.readings import BOOLEANS
from kvorum.schemas.verdicts import Remark

_NUMBER = re.compile(r"-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][+-]?[0-9]+)?")
_SHOWN_ARGUMENT = re.compile(r"type|format|multipleOf|(exclusive)?[mM](in|ax)[a-zA-Z]+")
"""The rules whose argument cannot be a value of the settings."""
_FORBIDDEN = "falseSchema"

type _Scalar = str | int | float | bool
type Place = tuple[str | int, ...]
type Conversions = dict[Place, object]


class Violation(Struct):
    """The value at ``place`` fails a keyword of the schema, whose value is ``argument``."""

    rule: str
    place: Place
    argument: Any = None
    names: list[str] = []
    """The members that are missing, or not allowed."""
    branches: list[list[Violation]] = []
    """Why each alternative of an ``anyOf`` or ``oneOf`` fails."""


def value_at(document: Document, place: Place) -> Any:
    value: Any = document.settings
    for step in place:
        value = value[step]
    return value


# --- Conversions -----------------------------------------------------------------------------


def conversions_for(violation: Violation, document: Document) -> Conversions:
    """Return the conversions that remove a violation. The result is empty if there are none."""
    for branch in violation.branches:
        found = [conversions_for(inner, document) for inner in branch]
        if all(found):
            return {place: value for each in found for place, value in each.items()}
    if violation.rule in ("type", "enum", "const"):
        for reading in _readings(value_at(document, violation.place)):
            if _satisfies(reading, violation):
                return {violation.place: reading}
    return {}


def _readings(value: object) -> Iterator[_Scalar]:
    """Yield what else a scalar can mean."""
    if not isinstance(value, str | int | float):
        return
    line = value.rstrip("\r\n") if isinstance(value, str) else json_text(value)
    yield line
    if isinstance(value, str):
        with suppress(ValueError):
            yield int(line)
        with suppress(ValueError):
            if math.isfinite(number := float(line)):
                yield ExactFloat(line) if _NUMBER.fullmatch(line) else number
    if line.lower() in BOOLEANS:
        yield BOOLEANS[line.lower()]


def _satisfies(reading: _Scalar, violation: Violation) -> bool:
    if violation.rule != "type":
        is_boolean = isinstance(reading, bool)  # For Python, True equals 1.
        options = _options(violation)
        return any(reading == each and isinstance(each, bool) == is_boolean for each in options)
    if isinstance(reading, str | bool):
        return ("string" if isinstance(reading, str) else "boolean") in violation.argument
    return "number" in violation.argument or (
        "integer" in violation.argument and reading.is_integer()
    )


def _options(violation: Violation) -> list[object]:
    """Return the values that an ``enum`` or a ``const`` allows."""
    return violation.argument if violation.rule == "enum" else [violation.argument]


# --- Problems --------------------------------------------------------------------------------


class Wording:
    """Describes the violations of one document by the names of its keys."""

    def __init__(self, document: Document) -> None:
        self._document = document
        self._public = {path[:depth] for path in document.paths for depth in range(len(path) + 1)}

    def remarks(self, violations: list[Violation]) -> list[Remark]:
        return list(dict.fromkeys(remark for each in violations for remark in self._of(each)))

    def _of(self, violation: Violation) -> list[Remark]:
        if violation.branches and (shared := self._of_branches(violation)):
            return shared
        path = self._public_part(violation.place)
        text = f"does not match {_rule(violation)}"
        if len(path) < len(violation.place):
            return [self._document.remark(path, f"has a member that {text}")]
        members = [(*path, name) for name in violation.names]
        if violation.rule == "required" and self._is_folder(path):
            return [self._document.remark(member, "is missing") for member in members]
        named = [member if member in self._public else path for member in members] or [path]
        return [self._document.remark(each, text) for each in named]

    def _of_branches(self, union: Violation) -> list[Remark]:
        """Return the problems that all alternatives have which the writer can have meant."""
        branches = [
            [each for each in branch if not conversions_for(each, self._document)]
            for branch in union.branches
        ]
        fitting = [branch for branch in branches if not _is_other_type(branch, union.place)]
        tagged = [branch for branch in fitting if not _has_other_tag(branch, union.place)]
        if not fitting:
            types = list(dict.fromkeys(_types(union)))
            return self._of(Violation("type", union.place, types)) if types else []
        first, *others = map(self.remarks, tagged or fitting)
        shared = set(first).intersection(*others)
        return [remark for remark in first if remark in shared]

    def _is_folder(self, path: KeyPath) -> bool:
        """Return whether all members at a path are keys or folders, not parts of a stored value."""
        return not any(path[:depth] in self._document.paths for depth in range(len(path) + 1))

    def _public_part(self, place: Place) -> KeyPath:
        depth = max(depth for depth in range(len(place) + 1) if place[:depth] in self._public)
        return tuple(map(str, place[:depth]))


def _is_other_type(branch: list[Violation], place: Place) -> bool:
    """Return whether an alternative is for another type of value, as null is for a folder."""
    return any(
        all(_is_other_type(inner, place) for inner in each.branches)
        if each.branches
        else each.rule in ("type", _FORBIDDEN) or _allows_only_null(each)
        for each in branch
        if each.place == place
    )


def _allows_only_null(violation: Violation) -> bool:
    return violation.rule in ("enum", "const") and _options(violation) == [None]


def _has_other_tag(branch: list[Violation], place: Place) -> bool:
    """Return whether a member such as ``kind`` has another value than an alternative requires."""
    return any(
        each.rule in ("enum", "const") and len(_options(each)) == 1
        for each in branch
        if len(each.place) == len(place) + 1
    )


def _types(union: Violation) -> Iterator[str]:
    """Yield the types that the alternatives ask for."""
    for branch in union.branches:
        for each in branch:
            if each.place == union.place:
                yield from each.argument if each.rule == "type" else _types(each)


def _rule(violation: Violation) -> str:
    if violation.rule == _FORBIDDEN:
        return "the schema, which forbids it"
    rule = f"the schema's rule {violation.rule}"
    if not _SHOWN_ARGUMENT.fullmatch(violation.rule):
        return rule
    is_one_type = violation.rule == "type" and len(violation.argument) == 1
    return f"{rule}: {json.dumps(violation.argument[0] if is_one_type else violation.argument)}"
