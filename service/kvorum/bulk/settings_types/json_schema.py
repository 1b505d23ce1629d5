"""Validating the keys below a prefix with a JSON Schema, for ``mirror`` and ``import``.

``kvorum put`` stores ``2028`` as a number even if text is meant, and an env file has only text. So
a scalar that fails ``type``, ``enum`` or ``const`` is first converted, as for a Python type.

A problem names a key and a rule of the schema. jsonschema's own messages quote the value.
"""

import math
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Any

from jsonschema import ValidationError

from kvorum.bulk.settings_types.documents import Document, ExactFloat, InvalidSettings, json_text
from kvorum.bulk.settings_types.schema_files import read_schema
from kvorum.client.typed_settings.key_tree import KeyPath
from kvorum.client.typed_settings.readings import BOOLEANS
from kvorum.schemas.verdicts import Remark

_ERRORS_MAX = 100_000
_NUMBER = re.compile(r"-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][+-]?[0-9]+)?")
_SHOWN_ARGUMENT = re.compile(r"type|format|multipleOf|(exclusive)?[mM](in|ax)[a-zA-Z]+")
"""The rules whose argument cannot be a value of the settings."""

type _Place = tuple[str | int, ...]
type _Conversions = dict[_Place, object]


class Schema:
    """The JSON Schema in a file. Raises ``InvalidOption`` if that is unreadable or invalid."""

    def __init__(self, path: Path) -> None:
        self._validator, self.text, ignored = read_schema(path)
        self.warnings = [f"the format {name!r} of the schema is not checked" for name in ignored]

    def validate(self, document: Document) -> None:
        """Convert the document's scalars as the schema asks, or raise ``InvalidSettings``."""
        converted: set[_Place] = set()
        while errors := self._errors(document):
            # A conversion can select another branch of the schema, which needs further ones.
            conversions = {
                place: value
                for error in errors
                for place, value in (self._conversions(error, document) or {}).items()
                if place not in converted
            }
            if not conversions:
                wording = _Wording(document)
                remarks = (remark for error in errors for remark in wording.remarks(error))
                raise InvalidSettings(list(dict.fromkeys(remarks)))
            for place, value in conversions.items():
                _at(document, place[:-1])[place[-1]] = value
            converted.update(conversions)

    def _errors(self, document: Document) -> list[ValidationError]:
        try:
            return list(islice(self._validator.iter_errors(document.settings), _ERRORS_MAX))
        except RecursionError:
            text = "makes the schema refer to itself without end"
        except ArithmeticError:
            text = "has a number that is too large for the schema"
        raise InvalidSettings([document.remark((), text)])

    def _conversions(self, error: ValidationError, document: Document) -> _Conversions | None:
        """Return the conversions that remove an error, or None if there are none."""
        if error.context:  # anyOf or oneOf
            branches: dict[object, list[_Conversions | None]] = {}
            for inner in error.context:
                found = self._conversions(inner, document)
                branches.setdefault(inner.relative_schema_path[0], []).append(found)
            for branch in branches.values():
                if all(branch):
                    return {place: new for each in branch for place, new in (each or {}).items()}
            return None
        place = tuple(error.absolute_path)
        is_about_value = _at(document, place) is error.instance  # It can be about a name.
        if error.validator in ("type", "enum", "const") and is_about_value:
            rule = self._validator.evolve(schema={error.validator: error.validator_value})
            for reading in _readings(error.instance):
                if rule.is_valid(reading):
                    return {place: reading}
        return None


def _at(document: Document, place: _Place) -> Any:
    value: Any = document.settings
    for step in place:
        value = value[step]
    return value


def _readings(value: object) -> Iterator[Any]:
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


class _Wording:
    """Describes errors by the names of keys. The names within a stored value can be secrets."""

    def __init__(self, document: Document) -> None:
        self._document = document
        self._public = {path[:depth] for path in document.paths for depth in range(len(path) + 1)}

    def remarks(self, error: ValidationError) -> Iterator[Remark]:
        place = tuple(error.absolute_path)
        path = self._public_part(place)
        text = f"does not match {_rule(error)}"
        if len(path) < len(place):
            yield self._document.remark(path, f"has a member that {text}")
        elif self._is_folder(path) and (names := _names_at_fault(error)):
            text = "is missing" if error.validator == "required" else text
            yield from (self._document.remark((*path, name), text) for name in names)
        else:
            yield self._document.remark(path, text)

    def _is_folder(self, path: KeyPath) -> bool:
        """Return whether all members at a path are keys or folders, not parts of a stored value."""
        return not any(path[:depth] in self._document.paths for depth in range(len(path) + 1))

    def _public_part(self, place: _Place) -> KeyPath:
        depth = max(depth for depth in range(len(place) + 1) if place[:depth] in self._public)
        return tuple(map(str, place[:depth]))


def _rule(error: ValidationError) -> str:
    if error.validator is None:
        return "the schema, which forbids it"
    rule = f"the schema's rule {error.validator}"
    if _SHOWN_ARGUMENT.fullmatch(str(error.validator)):
        return f"{rule}: {json_text(error.validator_value)}"
    return rule


def _names_at_fault(error: ValidationError) -> list[str]:
    """Return the members of a folder that are missing or not allowed."""
    if isinstance(error.instance, str):  # propertyNames has checked a name.
        return [error.instance]
    members: Any = error.instance
    schema: Any = error.schema
    if error.validator == "required":
        return [name for name in schema["required"] if name not in members]
    if error.validator == "additionalProperties":
        return _without_rule(members, schema)
    return []


def _without_rule(names: Iterable[str], schema: dict[str, Any]) -> list[str]:
    return [
        name
        for name in names
        if name not in schema.get("properties", ())
        and not any(re.search(pattern, name) for pattern in schema.get("patternProperties", ()))
    ]
