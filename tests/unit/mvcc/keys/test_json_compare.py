"""Comparison of JSON texts, and the limit on their nesting, case by case."""

import json
import os
import subprocess
import sys

import pytest

from kvorum.mvcc.keys import json_compare
from kvorum.mvcc.keys.json_compare import (
    EXACT_BYTES_MAX,
    NESTING_MAX,
    SPELLING_BYTES_MIN,
    check_nesting,
    json_equal,
    json_less,
)

# --- Equality ---------------------------------------------------------------------------

EQUAL = [
    ("1", "1.0"),
    ("1", "1e0"),
    ("100", "1E+2"),
    ("0.01", "1e-02"),
    ("-5", "-0.5e1"),
    ("0", "-0"),
    ("0", "0.000e99999999999999999999"),
    ("9007199254740993", "9007199254740993.0"),
    ("1e999999999999", "10e999999999998"),
    ("1e-999999999999", "0.1e-999999999998"),
    ("1e1000000000000000000", "10e999999999999999999"),
    ("1e" + "9" * 40, "0.1e1" + "0" * 40),
    ("1e-" + "9" * 40, "10e-1" + "0" * 40),
    ("1" + "0" * 5000, "1e5000"),
    ("null", " null\r\n\t"),
    ('"\\u0041\\/\\n"', '"A/\\u000a"'),
    ('"\\ud83d\\ude00"', '"\N{GRINNING FACE}"'),
    ('"\\ud800"', '"\\uD800"'),
    ('{"a":1,"b":2}', '{"b":2,"a":1}'),
    ('{"a":0,"a":1}', '{"a":1.0}'),
    ('{"\\u0061":1}', '{"a":1}'),
    ('[{"a":[1,{}]}]', '[ { "a" : [ 1.0 , { } ] } ]'),
]

UNEQUAL = [
    ("9007199254740993", "9007199254740992.0"),
    ("0.1", "0.1000000000000000055511151231257827"),
    ("1", "-1"),
    ("1", "10"),
    ("1e999999999999", "1e999999999998"),
    ("1e400", "1e401"),
    ("1e-400", "0"),
    ("9" * 5000, "9" * 4999 + "8"),
    ("true", "1"),
    ("false", "0"),
    ("null", "0"),
    ("null", "false"),
    ('"1"', "1"),
    ('""', "null"),
    ("[]", "{}"),
    ("[1,2]", "[2,1]"),
    ("[1]", "[1,1]"),
    ('["","1","1"]', "1"),
    ('{"a":1}', '{"a":1,"b":null}'),
    ('{"a":1,"a":0}', '{"a":1}'),
    ('"\\ud800"', '"\\ud801"'),
    ('"é"', '"e\\u0301"'),
]

NOT_JSON = ["", " ", "nul", "NaN", "Infinity", "-", "01", "1.", ".5", "+1", "[1,]", '{"a"}']
NOT_JSON += ['"\t"', '"\\x"', '"\\u12"', '"', "1 2", "[", "]", "\ufeff1", "٣", "'a'", "{1:1}"]


@pytest.mark.parametrize(("a", "b"), EQUAL)
def test_equal(a: str, b: str) -> None:
    assert json_equal(a.encode(), b.encode())
    assert json_equal(b.encode(), a.encode())


@pytest.mark.parametrize(("a", "b"), UNEQUAL)
def test_unequal(a: str, b: str) -> None:
    assert not json_equal(a.encode(), b.encode())
    assert not json_equal(b.encode(), a.encode())


@pytest.mark.parametrize("text", NOT_JSON)
def test_invalid_json_equals_only_itself(text: str) -> None:
    assert json_equal(text.encode(), text.encode())
    assert not json_equal(text.encode(), f"{text} ".encode())
    assert not json_equal(text.encode(), b"1")


def test_bytes_that_are_not_utf8_equal_only_themselves() -> None:
    assert json_equal(b'"\xff"', b'"\xff"')
    assert not json_equal(b'"\xff"', b'"\xff" ')
    assert not json_equal('"a"'.encode("utf-16"), b'"a"')


def test_nesting_at_the_limit_is_compared_and_beyond_it_only_byte_for_byte() -> None:
    def nested(levels: int, core: bytes) -> bytes:
        return b"[" * levels + core + b"]" * levels

    assert json_equal(nested(NESTING_MAX, b"1"), nested(NESTING_MAX, b"1.0"))
    for levels in (NESTING_MAX + 1, 200_000):
        assert json_equal(nested(levels, b"1"), nested(levels, b"1"))
        assert not json_equal(nested(levels, b"1"), nested(levels, b"1.0"))


@pytest.mark.parametrize(
    "text",
    [
        b"[" * NESTING_MAX + b"]" * NESTING_MAX,
        b'{"a":[' * (NESTING_MAX // 2) + b"1" + b"]}" * (NESTING_MAX // 2),
        b"[[]," + b"[" * (NESTING_MAX - 1) + b"]" * (NESTING_MAX - 1) + b"]",
        b"[" + b"[]," * 500 + b"{}]",
        b'"' + b"[{" * 500 + b'"',
        b'["' + b'\\"[' * 500 + b'"]',
        b'["\\\\","' + b"[" * 500 + b'"]',
        b'["\\\\\\"' + b"[" * 500 + b'"]',
    ],
)
def test_shallow_values_pass(text: bytes) -> None:
    check_nesting(text)


@pytest.mark.parametrize(
    "text",
    [
        b"[" * (NESTING_MAX + 1) + b"]" * (NESTING_MAX + 1),
        b'{"a":[' * NESTING_MAX + b"1" + b"]}" * NESTING_MAX,
        b'["]]]\\"]]",' + b"[" * NESTING_MAX + b"]" * NESTING_MAX + b"]",
        b'["\\\\",' + b"[" * NESTING_MAX + b"]" * NESTING_MAX + b"]",
        b"[" * 1_000_000,
    ],
)
def test_deep_values_are_rejected(text: bytes) -> None:
    with pytest.raises(ValueError, match="nested deeper than 100 levels"):
        check_nesting(text)


# --- Ordering ---------------------------------------------------------------------------
# JSON texts are ordered exactly.

NUMBERS = [
    "-1e400",
    "-123456789012345678901234567890.5",
    "-123456789012345678901234567890",
    "-20",
    "-2",
    "-1.5",
    "-1e-400",
    "0",
    "1e-" + "9" * 6000,
    "1e-400",
    "0.00001",
    "1",
    "1.0000000000000000000000001",
    "2",
    "15",
    "100",
    "1e3",
    "9007199254740992",
    "9007199254740993",
    "1e400",
    "2e400",
    "1e401",
    "9" * 5000,
    "1e" + "1" + "0" * 6000,
    "1e" + "9" * 6001,
]


def test_numbers_by_value_however_large() -> None:
    for low, a in enumerate(NUMBERS):
        for high, b in enumerate(NUMBERS):
            assert json_less(a.encode(), b.encode()) == (low < high), (a[:40], b[:40])


@pytest.mark.parametrize(
    ("a", "b"), [("-0", "0e5"), ("1.0", "1"), ("10", "1e1"), ("-2.50", "-25e-1")]
)
def test_different_spellings_of_a_number_are_not_ordered(a: str, b: str) -> None:
    assert not json_less(a.encode(), b.encode())
    assert not json_less(b.encode(), a.encode())


def test_strings_by_code_point() -> None:
    words = ["", "A", "Z", "a", "aa", "ab", "é", "\uffff", "\U0001f600"]
    for low, a in enumerate(words):
        for high, b in enumerate(words):
            assert json_less(f'"{a}"'.encode(), f' "{b}" '.encode()) == (low < high)
    assert json_less(rb'"\u0041"', b'"B"')
    assert not json_less(b'"A"', rb'"\u0041"')


@pytest.mark.parametrize(
    ("a", "b"),
    [
        ("1", '"2"'),
        ('"1"', "2"),
        ("false", "true"),
        ("null", "1"),
        ("[1]", "[2]"),
        ('{"a":1}', '{"a":2}'),
        ("1", "2 x"),
        ("01", "2"),
        ("-", "2"),
        ("1", "NaN"),
        ("-Infinity", "1"),
        ("", "1"),
        (" ", '"a"'),
        ('"a', '"b"'),
        ('"a"', '"b" "c"'),
        ("1", "2,3"),
    ],
)
def test_nothing_else_has_an_order(a: str, b: str) -> None:
    assert not json_less(a.encode(), b.encode())
    assert not json_less(b.encode(), a.encode())


def test_not_utf8_has_none() -> None:
    assert not json_less(b'"a"', b'"\xff"')


def test_very_long_texts() -> None:
    """Numbers are compared digit by digit, so their length must be bounded."""
    longest = b"1" + b" " * (EXACT_BYTES_MAX - 1)
    assert json_less(longest, b"2")
    assert not json_less(longest + b" ", b"2")
    a, b = b'"%s"' % (b"a" * EXACT_BYTES_MAX), b'"%sb"' % (b"a" * EXACT_BYTES_MAX)
    assert json_less(a, b)
    assert not json_less(b, a)


def test_brackets_inside_a_string_do_not_nest() -> None:
    assert json_less(b'"%s"' % (b"[" * 500), b'"%s"' % (b"[" * 501))


# --- Large values -----------------------------------------------------------------------
# Comparing large values must not stall a node, whatever a client sends.

LARGE_NUMBERS = b"[" + b",".join([b"-1"] * EXACT_BYTES_MAX) + b"]"


def test_large_values_are_equal_whatever_their_layout() -> None:
    one = json.dumps({"b": "\u00fc" * EXACT_BYTES_MAX, "a": [1, 2.50, True, None]}).encode()
    other = json.dumps(
        {"a": [1, 2.5, True, None], "b": "ü" * EXACT_BYTES_MAX}, ensure_ascii=False, indent=1
    ).encode()
    assert json_equal(one, other)
    assert not json_equal(one, other.replace(b"true", b"1"))


def test_large_values_do_not_take_integers_for_floats() -> None:
    """This is the cost of comparing large values without parsing their numbers exactly."""
    assert not json_equal(LARGE_NUMBERS, LARGE_NUMBERS.replace(b"-1]", b"-1.0]"))
    assert json_equal(b"[-1]", b"[-1.0]")


def test_numbers_are_not_compared_one_by_one_in_python() -> None:
    """The test counts calls instead of time. The exact parser calls back for every number."""
    calls = 0

    def count(_frame: object, event: str, _argument: object) -> None:
        nonlocal calls
        calls += event == "call"

    sys.setprofile(count)
    try:
        assert not json_equal(LARGE_NUMBERS, LARGE_NUMBERS + b" " * 10 + b"x")
        assert json_equal(LARGE_NUMBERS, LARGE_NUMBERS.replace(b",", b", "))
        assert not json_equal(LARGE_NUMBERS[: EXACT_BYTES_MAX // 4 * 3 - 2] + b"]", b"[-1]")
    finally:
        sys.setprofile(None)
    assert calls < 100


LONG_INTEGERS = """
from kvorum.mvcc.keys.json_compare import json_equal
blanks = b" " * 70_000
for digits in (15, 19, 20, 308, 309, 700, 4_300, 5_000):
    number = b"[1" + b"0" * digits + b"]"
    assert json_equal(number + blanks, b" " + number), digits
    assert not json_equal(number + blanks, number[:-2] + b"1]"), digits
assert not json_equal(b'["1"]' + blanks, b"[1]")
assert not json_equal(b"[true]" + blanks, b"[1.0]")
assert not json_equal(b"[1e999]" + blanks, b"[null]")
assert json_equal(b"[1e2, -0.50]" + blanks, b"[100.0, -5e-1]")
"""


@pytest.mark.parametrize("digits_max", ["0", "640", "4300"])
def test_long_integers_in_large_values_obey_no_setting(digits_max: str) -> None:
    """Replicas must not diverge because of a Python environment variable."""
    environment = {**os.environ, "PYTHONINTMAXSTRDIGITS": digits_max}
    subprocess.run([sys.executable, "-c", LONG_INTEGERS], check=True, env=environment)


@pytest.mark.parametrize("operand", [b"1", b"[1]", b'"x"', b"null", b"[" + b" " * 3_000 + b"1]"])
@pytest.mark.parametrize("length", [SPELLING_BYTES_MIN + 50_000, EXACT_BYTES_MAX + 50_000])
def test_a_large_value_is_not_parsed_for_comparison_with_a_small_one(
    monkeypatch: pytest.MonkeyPatch, length: int, operand: bytes
) -> None:
    def count(text: bytes) -> None:
        raise AssertionError(f"{len(text)} bytes are parsed")

    monkeypatch.setattr(json_compare, "check_nesting", count)
    assert not json_equal(b"[" + b"1," * (length // 2) + b"1]", operand)
    assert not json_equal(operand, b' {"a": [' + b"1," * (length // 2) + b"1]}")


def test_spellings_may_differ_a_good_deal_in_length() -> None:
    value = b"[" + b",".join([b"1"] * SPELLING_BYTES_MIN) + b"]"
    assert json_equal(value, value.replace(b",", b"," + b" " * 14))
    assert not json_equal(value, value.replace(b",", b"," + b" " * 40))
    assert json_equal(b" " * 100_000 + b"[1]", b"[1]"), "what is around it is left aside"
    assert json_equal(b"1." + b"0" * 60_000, b"1"), "numbers are any length"
