"""A reference model of how compare-and-set and transactions compare JSON values."""

import json
from fractions import Fraction
from typing import NamedTuple


class _Number(NamedTuple):
    """An exact number of any size, in a form that sorts by value."""

    sign: int
    exponent: int  # both of these are multiplied by the sign
    mantissa: Fraction


def _number(literal: str) -> _Number:
    digits, _, exponent = literal.lower().partition("e")
    mantissa, power = abs(Fraction(digits)), int(exponent or "0")
    if not mantissa:
        return _Number(0, 0, mantissa)
    while mantissa >= 1:
        mantissa, power = mantissa / 10, power + 1
    while mantissa < Fraction(1, 10):
        mantissa, power = mantissa * 10, power - 1
    sign = -1 if digits.startswith("-") else 1
    return _Number(sign, sign * power, sign * mantissa)


def _parsed(text: bytes) -> object:
    """Parse a JSON text. An invalid one stays bytes, so it equals only identical bytes."""
    try:
        return json.loads(text, parse_int=_number, parse_float=_number)
    except ValueError:
        return text


def is_equal(a: bytes, b: bytes) -> bool:
    """Return whether two JSON texts have the same value, however it is spelled."""
    return a == b or _parsed(a) == _parsed(b)


def is_less(a: bytes, b: bytes) -> bool:
    """Order two JSON numbers or two JSON strings. No other values have an order."""
    x, y = _parsed(a), _parsed(b)
    if isinstance(x, _Number) and isinstance(y, _Number):
        return x < y
    return isinstance(x, str) and isinstance(y, str) and x < y
