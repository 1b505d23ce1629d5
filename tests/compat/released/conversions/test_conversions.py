"""A settings field gets the same value from a key as in the releases that recorded the tables.

The tables never change. A cell keeps its value, or becomes an error that ``breaks.py`` lists.
The results that an earlier release has corrected are listed here.
"""

import pytest

from tests.compat.released.breaks import BREAKS
from tests.compat.released.conversions.table import (
    FORMS,
    REJECTED,
    Table,
    recorded,
    results,
)

ALTERED = ("-0", "1.10", "1E3")
"""The numbers whose text ``coerce_numbers_to_str`` altered."""


def as_written(name: str, template: str = "{!r}") -> Table:
    return {(name, text): template.format(text) for text in ALTERED}


CORRECTED: dict[str, Table] = {
    "model": as_written("str that coerces numbers"),
    "model-that-coerces-numbers": {
        **as_written("str"),
        **as_written("str | None"),
        **as_written("str | list[str]"),
        **as_written("Path", "PurePosixPath({!r})"),
        **as_written("SecretStr", "SecretStr({!r})"),
        ("str | list[str]", "[1.10, 2]"): "['1.10', '2']",
        ("list[str]", "[1.10, 2]"): "['1.10', '2']",
        ("tuple[str, int]", "[1.10, 2]"): "('1.10', 2)",
        ("dict[str, str]", '{"host": 1.10}'): "{'host': '1.10'}",
        ("dataclass", '{"host": 1.10}'): "Server(host='1.10', port=80)",
    },
    "settings-source": {
        **as_written("str that coerces numbers"),
        # A validator runs only once, so that of a text field gets text, as it did in 0.9.0.
        ("str, True named before", "true"): "'true'",
    },
}

COLLECTIONS = ('"[1, 2]"', "[]", "[1.10, 2]", '["a", "7"]')
OBJECTS = ('{"host": 1.10}', '{"HOST": "a", "port": "7"}')

NOT_CONVERTED = {
    "int, seconds": ("1.0", "1E3"),
    "list[str], split_text": COLLECTIONS,
    "list[str] | None, split_text": (*COLLECTIONS, "null"),
    "dict[str, str], json.loads": OBJECTS,
    "dataclass, json.loads": OBJECTS,
}
"""The stored values that the attrs converter of each type raises on."""


def has_become_an_error(form: str, name: str, value: str, result: str) -> bool:
    """Return whether an earlier release has made this cell an error."""
    is_not_converted = form == "attrs-with-converter" and value in NOT_CONVERTED.get(name, ())
    return is_not_converted or result == "(default)"


@pytest.mark.parametrize("form", FORMS)
def test_a_field_gets_the_recorded_value(form: str) -> None:
    expected = recorded(form) | CORRECTED.get(form, {})
    for (name, value), result in expected.items():
        cell = form, name, value, result
        if has_become_an_error(*cell) or any(each.rejects(*cell) for each in BREAKS):
            expected[name, value] = REJECTED
    assert results(form) == expected
