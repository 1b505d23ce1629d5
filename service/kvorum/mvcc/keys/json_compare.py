"""Equality and ordering of JSON texts, for compare-and-set and transactions.

The results become replicated state, so they must be identical on every replica and in every
release. Numbers are compared exactly, as digit strings, because floats round and ``int`` rejects
very long literals. Nesting is limited, so that the recursive parser cannot overflow the stack on
one node and succeed on another.

Comparison blocks the node while an entry is applied. Cheap checks therefore detect most
differences, and only small texts that appear equal are compared number by number. Texts of very
different lengths are not parsed, so an entry's cost depends on its own size, not on the size of the
stored value.
"""

import json
import re
from itertools import accumulate
from typing import Final, Never

import msgspec

NESTING_MAX: Final = 100
"""The maximum depth of arrays and objects in a stored value.

:func:`json_equal` depends on it, so releases with different values must not share a log.
"""

EXACT_BYTES_MAX: Final = 64 << 10
"""Longer texts are compared without exact number semantics; see :func:`json_equal`.

Like :data:`NESTING_MAX`, this must be equal on all replicas.
"""

SPELLING_BYTES_MIN: Final = 4 << 10
SPELLING_FACTOR: Final = 16
"""A string, array or object longer than ``SPELLING_BYTES_MIN`` never equals one that is this many
times shorter.

Both values must be equal on all replicas.
"""

type Number = tuple[str, str, str]
"""The sign, digits d and exponent e of 0.d * 10**e.

The digits have no leading or trailing zeros, and are empty for zero.
"""

NUMBER: Final = b"-0123456789"
"""The characters that a JSON number can start with."""

_BLANKS: Final = b" \t\n\r"
_NOT_BRACKETS: Final = bytes(set(range(256)) - set(b"[]{}"))
_STEPS: Final = bytes.maketrans(b"[]{}", b"\x01\xff\x01\xff")  # +1 and -1 as signed bytes
_NUMBER: Final = re.compile(r"(-?)([0-9]+)(?:\.([0-9]+))?(?:[eE]([+-]?)([0-9]+))?")
_CHUNK_DIGITS: Final = 18
"""The number of decimal digits added at once, few enough for ``int`` to be fast and never fail."""


def check_nesting(value: bytes) -> None:
    """Raise ``ValueError`` if a JSON text nests deeper than :data:`NESTING_MAX`.

    This protects the parser from stack overflow. It does not validate syntax.
    """
    if value.startswith(b'"') or value.count(b"[") + value.count(b"{") <= NESTING_MAX:
        return  # a string, which is the common case, or too few brackets
    unescaped = value.replace(b"\\\\", b"").replace(b'\\"', b"")
    outside_strings = b"".join(unescaped.split(b'"')[::2])
    steps = outside_strings.translate(_STEPS, _NOT_BRACKETS)
    if max(accumulate(memoryview(steps).cast("b")), default=0) > NESTING_MAX:
        raise ValueError(f"JSON is nested deeper than {NESTING_MAX} levels")


def json_equal(a: bytes, b: bytes) -> bool:
    """Return whether two JSON texts (RFC 8259, UTF-8) have the same value. Never raises.

    Numbers are compared exactly, strings after unescaping, and objects regardless of member order,
    with the last duplicate winning. A text that is invalid or nests deeper than :data:`NESTING_MAX`
    equals only identical bytes.

    If either text is longer than :data:`EXACT_BYTES_MAX`, whitespace, member order and the spelling
    of strings and floats still do not matter. But an integer equals only an identically spelled
    integer (1 is not 1.0, and 0 is not -0), floats are compared as doubles (0.0 is not -0.0, and
    values that overflow to the same infinity are equal), and a text with lone surrogates equals
    only identical bytes.

    A string, array or object longer than :data:`SPELLING_BYTES_MIN` never equals one that is
    :data:`SPELLING_FACTOR` times shorter, ignoring surrounding whitespace.
    """
    if a == b:
        return True
    if differ_trivially(a, b):
        return False
    try:
        if max(len(a), len(b)) > EXACT_BYTES_MAX:
            return _canonical(a) == _canonical(b)
        return _may_be_equal(a, b) and parse(a) == parse(b)
    except ValueError:
        return False


def differ_trivially(a: bytes, b: bytes) -> bool:
    """Return whether two non-identical JSON texts differ in type or length too much to be equal.

    Neither is parsed.
    """
    a, b = a.strip(_BLANKS), b.strip(_BLANKS)
    kind = kind_of(a)
    if kind != kind_of(b):
        return True
    if kind == NUMBER:
        return False
    shorter, longer = sorted((len(a), len(b)))
    return longer > max(SPELLING_BYTES_MIN, SPELLING_FACTOR * shorter)


def kind_of(text: bytes) -> bytes:
    """Return a JSON text's type marker: its first character, or NUMBER for any number."""
    first = text.lstrip(_BLANKS)[:1]
    return NUMBER if first and first in NUMBER else first


def _canonical(text: bytes) -> bytes:
    """Return a canonical encoding of a large JSON text. Raises ``ValueError``.

    Integers stay text, because Python's limit on their length is configurable and other parsers
    have limits of their own.
    """
    check_nesting(text)
    return _write(_decode_integers_as_bytes(text.decode()))


def _may_be_equal(a: bytes, b: bytes) -> bool:
    """Return whether two JSON texts are equal with numbers as doubles. Only False is reliable.

    Raises ``ValueError`` for invalid JSON.
    """
    check_nesting(a)
    check_nesting(b)
    return bool(_decode_quickly(a.decode()) == _decode_quickly(b.decode()))


def parse(text: bytes) -> object:
    """Parse a JSON text, with each number as a ``Number`` tuple. Raises ``ValueError``."""
    check_nesting(text)
    return _decode(text.decode())


def _number(literal: str) -> Number:
    """Convert a JSON number literal to a canonical (sign, digits, exponent) tuple.

    The result is a tuple, so it never compares equal to a bool, string or list.
    """
    if literal.isdigit() and literal[0] != "0":
        return ("", literal.rstrip("0"), str(len(literal)))
    match = _NUMBER.fullmatch(literal)
    assert match is not None, "the decoder passes what it recognised as a number"
    sign, whole, fraction, exponent_sign, exponent = match.groups("")
    digits = (whole + fraction).lstrip("0")
    if not digits:
        return ("", "", "")  # -0 equals 0, whatever the exponent
    point = len(digits) - len(fraction)
    return (sign, digits.rstrip("0"), _sum(exponent_sign, exponent, point))


def _sum(sign: str, digits: str, addend: int) -> str:
    """Add a small integer to a decimal number of any length, and return the sum as text."""
    digits = digits.lstrip("0")
    if len(digits) <= _CHUNK_DIGITS:
        return str(int(f"{sign}0{digits}") + addend)
    head, tail = digits[:-_CHUNK_DIGITS], digits[-_CHUNK_DIGITS:]
    negative = sign == "-"
    carry, low = divmod(int(tail) + (-addend if negative else addend), 10**_CHUNK_DIGITS)
    magnitude = f"{_carried(head, carry)}{low:0{_CHUNK_DIGITS}}".lstrip("0")
    return f"-{magnitude}" if negative else magnitude


def _carried(digits: str, carry: int) -> str:
    """Add a carry of -1, 0 or 1 to a positive decimal number."""
    if carry == 0:
        return digits
    rolls, into = ("9", "0") if carry > 0 else ("0", "9")
    stem = digits.rstrip(rolls)
    rolled = into * (len(digits) - len(stem))
    stem = stem or "0"
    return f"{stem[:-1]}{int(stem[-1]) + carry}{rolled}"


def _reject_constant(literal: str) -> Never:
    raise ValueError(f"{literal} is not JSON")  # NaN and Infinity are Python's extension


# Integers are decoded as bytes, which MessagePack keeps distinct from every JSON type.
_write: Final = msgspec.msgpack.Encoder(order="deterministic").encode
_decode_integers_as_bytes: Final = json.JSONDecoder(
    parse_int=str.encode, parse_constant=_reject_constant
).decode
_decode_quickly: Final = json.JSONDecoder(parse_int=float, parse_constant=_reject_constant).decode
_decode: Final = json.JSONDecoder(
    parse_int=_number, parse_float=_number, parse_constant=_reject_constant
).decode


# --- Ordering -----------------------------------------------------------------------------


def json_less(a: bytes, b: bytes) -> bool:
    """Return whether the JSON text ``a`` is less than ``b``. Never raises.

    Only two numbers (by exact value) or two strings (by code point) are ordered. Numbers in texts
    longer than :data:`EXACT_BYTES_MAX` are not.
    """
    kind = kind_of(a)
    if kind not in {NUMBER, b'"'} or kind != kind_of(b):
        return False
    if kind == NUMBER and max(len(a), len(b)) > EXACT_BYTES_MAX:
        return False
    try:
        x, y = parse(a), parse(b)
    except ValueError:
        return False
    if isinstance(x, str) and isinstance(y, str):
        return x < y
    return isinstance(x, tuple) and isinstance(y, tuple) and _number_less(x, y)


def _number_less(x: Number, y: Number) -> bool:
    sign_x, sign_y = _sign(x), _sign(y)
    if sign_x != sign_y:
        return sign_x < sign_y
    (_, digits_a, exponent_a), (_, digits_b, exponent_b) = (x, y) if sign_x > 0 else (y, x)
    if exponent_a == exponent_b:
        return digits_a < digits_b
    return _integer_less(exponent_a, exponent_b)


def _sign(number: Number) -> int:
    sign, digits, _exponent = number
    if not digits:
        return 0
    return -1 if sign else 1


def _integer_less(a: str, b: str) -> bool:
    """Return whether ``a`` < ``b``, for decimal integers of any length without leading zeros."""
    below_zero = a.startswith("-")
    if below_zero != b.startswith("-"):
        return below_zero
    return (len(b), b) < (len(a), a) if below_zero else (len(a), a) < (len(b), b)
