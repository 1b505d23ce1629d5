"""JSON whose numbers keep their text, until it is known which type they are meant for."""

import json
from typing import Any

from msgspec import Struct


class Number(Struct, frozen=True):
    """A JSON number whose text, such as ``12.50``, may differ from that of its value."""

    text: str
    value: int | float


_decoder = json.JSONDecoder(
    parse_int=lambda digits: Number(digits, 0) if digits == "-0" else int(digits),
    parse_float=lambda digits: Number(digits, float(digits)),
)


def loads(text: str) -> Any:
    """Parse like ``json.loads``, but return a :class:`Number` where digits would be lost."""
    return _decoder.decode(text)


def text_of(value: Number | int) -> str:
    """Return a number or a boolean as it was written."""
    return value.text if isinstance(value, Number) else str(value).lower()
