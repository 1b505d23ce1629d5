"""Validating the keys below a prefix with a JSON Schema, for ``mirror`` and ``import``."""

import json
from pathlib import Path

from kvorum.bulk.formats.entries import Unreadable
from kvorum.bulk.formats.names import named_format
from kvorum.bulk.settings_types.documents import (
    CannotCheck,
    Document,
    ExactFloat,
    InvalidSettings,
    json_text,
)
from kvorum.bulk.settings_types.schema_process import SchemaProcess
from kvorum.bulk.settings_types.violations import Place, Wording, conversions_for, value_at
from kvorum.schemas.verdicts import Remark
from kvorum.util.cpu_limit import VALIDATION_CPU_S, TookTooLong
from kvorum.util.reporting import InvalidOption
from kvorum.util.saved_text import decoded, read_at_most
from kvorum.util.text import printable
lazy from kvorum.bulk.formats.yaml_files import read_yaml

SCHEMA_BYTES_MAX = 1 << 20

_CONSTANTS = {"Infinity": ExactFloat("1e999"), "-Infinity": ExactFloat("-1e999"), "NaN": None}
"""These are not JSON, but Python writes them, for example as the default of a pydantic field."""
_parse = json.JSONDecoder(parse_float=ExactFloat, parse_constant=_CONSTANTS.get).decode


class Schema:
    """The JSON Schema in a file. Raises ``InvalidOption`` if that is unreadable or invalid."""

    def __init__(self, path: Path) -> None:
        try:
            contents = _read(path)
            self._process = SchemaProcess(json_text(contents))
        except OSError as error:
            raise _unusable(path, error.strerror or str(error)) from None
        except UnicodeError:
            raise _unusable(path, "it is not text in UTF-8 or UTF-16") from None
        except RecursionError:
            raise _unusable(path, "it is nested too deeply") from None
        except TookTooLong:
            raise _unusable(path, f"reading it takes more than {VALIDATION_CPU_S:g} s") from None
        except (ValueError, Unreadable, CannotCheck) as error:
            raise _unusable(path, str(error)) from None
        self.text = json.dumps(contents, sort_keys=True)
        """It is the same for all layouts of the file."""
        self.warnings = [
            f"the format {name!r} of the schema is not checked"
            for name in self._process.ignored_formats
        ]

    def validate(self, document: Document) -> None:
        """Convert the document's scalars as the schema asks, or raise ``InvalidSettings``.

        Raises ``TookTooLong`` after ``VALIDATION_CPU_S``, and ``CannotCheck`` for any other error.
        """
        try:
            problems = self._problems(document)
        except RecursionError:
            raise CannotCheck("the schema's alternatives are nested too deeply") from None
        if problems:
            raise InvalidSettings(problems)

    def _problems(self, document: Document) -> list[Remark]:
        converted: set[Place] = set()
        spent_s = 0.0
        while True:  # A conversion can select another branch, which needs further ones.
            response = self._process.validate(json_text(document.settings), spent_s=spent_s)
            if not response.violations:
                return []
            spent_s += response.cpu_s
            conversions = {
                place: value
                for violation in response.violations
                for place, value in conversions_for(violation, document).items()
                if place not in converted
            }
            if not conversions:
                return Wording(document).remarks(response.violations)
            for place, value in conversions.items():
                value_at(document, place[:-1])[place[-1]] = value
            converted.update(conversions)


def _read(path: Path) -> dict[str, object]:
    with path.open("rb") as file:
        text = decoded(read_at_most(file, SCHEMA_BYTES_MAX))
    if named_format(path.name) == "yaml":
        if rules := {entry.key: _parse(entry.raw.decode()) for entry in read_yaml(text)}:
            return rules
        raise ValueError("it is empty, so it would accept anything")
    if not isinstance(contents := _parse(text), dict):
        raise ValueError("it is not an object")  # noqa: TRY004  # as for other invalid JSON
    return contents


def _unusable(path: Path, reason: str) -> InvalidOption:
    return InvalidOption(printable(f"cannot use the schema {path}: {reason}"))
