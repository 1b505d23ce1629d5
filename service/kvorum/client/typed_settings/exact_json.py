"""JSON whose numbers keep their text, until it is known which type they are meant for."""

import json
from typing import Any

from msgspec import Struct


class Number(Struct, frozen=True):
    """A JSON number: its text, such as ``12.50``, and what ``json.loads`` makes of that."""

    text: str
    value: int | float


def loads(text: str | bytes) -> Any:
    """Parse like ``json.loads``, but return each number as a :class:`Number`."""
    return json.loads(
        text,
        parse_int=lambda digits: Number(digits, int(digits)),
        parse_float=lambda digits: Number(digits, float(digits)),
    )


def text_of(value: Number | bool) -> str:
    """Return a number or a boolean as it was written."""
    return value.text if isinstance(value, Number) else str(value).lower()


def plain(value: Any) -> Any:
    """Return a copy of nested values in which each :class:`Number` is an int or a float."""
    if isinstance(value, dict):
        return {name: plain(member) for name, member in value.items()}
    if isinstance(value, list):
        return list(map(plain, value))
    return value.value if isinstance(value, Number) else value
