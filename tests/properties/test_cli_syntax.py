"""The parsers of transactions, times, durations and sizes read what was meant, or reject it."""

import json
import time
from argparse import ArgumentTypeError
from contextlib import suppress
from datetime import UTC, datetime, timedelta, timezone
from fractions import Fraction
from typing import Any

import msgspec
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from kvorum.cli.declarations import duration_s
from kvorum.cli.keys.txn_syntax import TxnSyntaxError, parse_txn
from kvorum.cli.parsers.times import time_ms
from kvorum.util.sizes import parse_duration_ms, parse_size, size_text

# --- Transactions ----------------------------------------------------------------------------

type Statement = tuple[str, dict[str, Any]]
"""A line, and the fields that it stands for."""

PROPERTIES = {
    "version": "version",
    "create-revision": "createRevision",
    "mod-revision": "modRevision",
}
TRICKY = st.sampled_from(
    ["a b", "#", "--ttl 1s", "x --lease y", "=", "if", "exists", "'", '"', "\n"]
)
TEXTS = st.text(min_size=1, max_size=8) | TRICKY
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | TEXTS,
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(TEXTS, inner, max_size=2),
    max_leaves=4,
)
OPERATORS = st.sampled_from(["=", "!=", "<", ">"])


def quoted(value: object) -> str:
    return json.dumps(value, ensure_ascii=False)


@st.composite
def conditions(draw: st.DrawFn) -> Statement:
    key = draw(TEXTS | st.sampled_from([*PROPERTIES, "value", "lease"]))
    name, op = draw(st.sampled_from([*PROPERTIES, "value", "exists", "missing"])), draw(OPERATORS)
    if name in ("exists", "missing"):
        fields = {"key": key, "target": "exists", "op": "=", "value": name == "exists"}
        return f"if {quoted(key)} {name}", fields
    value = draw(VALUES if name == "value" else st.integers(0, 2**63 - 1))
    fields = {"key": key, "target": PROPERTIES.get(name, name), "op": op, "value": value}
    start = "" if name == "value" and draw(st.booleans()) else name
    return f"if {start} {quoted(key)} {op} {quoted(value)}", fields


@st.composite
def operations(draw: st.DrawFn) -> Statement:
    key, kind = draw(TEXTS), draw(st.sampled_from(["put", "get", "delete"]))
    if kind != "put":
        if draw(st.booleans()):
            return f"{kind} --prefix {quoted(f'{key}/')}", {kind: {"prefix": f"{key}/"}}
        return f"{kind} {quoted(key)}", {kind: {"key": key}}
    value, lease = draw(VALUES), draw(TEXTS)
    option, fields = draw(
        st.sampled_from(
            [
                ("", {}),
                ("--ttl 2m", {"ttlSeconds": 120}),
                (f"--lease {quoted(lease)}", {"lease": lease}),
            ]
        )
    )
    words = [quoted(key), quoted(value)]
    words.insert(draw(st.sampled_from([0, 2])), option)
    return f"put {' '.join(words)}", {"put": {"key": key, "value": value, **fields}}


@given(
    st.lists(conditions(), min_size=1, max_size=3),
    st.lists(operations(), max_size=3),
    st.lists(operations(), max_size=2),
    st.sampled_from(["\n", "\r\n", " \n\n  # it's a note\n\t"]),
)
def test_a_written_transaction_is_read_back(
    compare: list[Statement], then: list[Statement], otherwise: list[Statement], between: str
) -> None:
    lines = [line for line, _ in (*compare, ("then", {}), *then, ("else", {}), *otherwise)]
    parts = {"compare": compare, "then": then, "else": otherwise}
    assert msgspec.json.decode(msgspec.json.encode(parse_txn(between.join(lines)))) == {
        name: [fields for _, fields in statements] for name, statements in parts.items()
    }


WORDS = st.sampled_from(
    [
        *(
            "if",
            "and",
            "then",
            "else",
            "put",
            "get",
            "delete",
            "version",
            "lease",
            "exists",
            "=",
            "<",
        ),
        *("--ttl", "--ttl=", "--lease", "--prefix", "--limit", "1", "1s", "a", "a/", "#", "\n"),
        *('"', '""', '"a', r'"\ud800"', r'"\x"', "'a'", "[", "[1]", "NaN", "1e999", "9" * 5000),
    ]
)


@given(st.sampled_from(["if", "put", "get", "delete"]), st.lists(WORDS | TEXTS, max_size=6))
@example("get", [r'"\ud800"'])
def test_any_text_is_a_valid_body_or_a_syntax_error(first: str, words: list[str]) -> None:
    with suppress(TxnSyntaxError):
        body = msgspec.json.encode(parse_txn(" ".join([first, *words])))
        assert msgspec.json.decode(body, type=dict[str, msgspec.Raw]).keys() == {
            "compare",
            "then",
            "else",
        }


# --- Times -----------------------------------------------------------------------------------

EPOCH = datetime.fromtimestamp(0, UTC)
ZONES = st.integers(-14 * 4, 14 * 4).map(lambda count: timezone(timedelta(minutes=15 * count)))
MOMENTS = st.datetimes(datetime(1971, 1, 1), datetime(2200, 1, 1), timezones=ZONES)  # noqa: DTZ001
FORMATS = (
    "%Y-%m-%dT%H:%M:%S%z",
    "%Y-%m-%d %H:%M:%S %z",
    "%Y-%m-%d_%H:%M:%S%z",
    "%Y%m%dT%H%M%S%z",
    "%Y%m%d-%H%M%S%z",
    "%G-W%V-%uT%H:%M:%S%z",
    "%Y-%m-%d %I:%M:%S %p %z",
)


@given(MOMENTS, st.sampled_from(FORMATS))
def test_a_written_time_is_read_back(moment: datetime, form: str) -> None:
    exact_ms = (moment - EPOCH) // timedelta(milliseconds=1)
    assert time_ms(moment.isoformat()) == exact_ms
    assert time_ms(moment.strftime(form)) == exact_ms // 1000 * 1000


AGES_S = {"s": 1, " seconds": 1, "m": 60, " min": 60, "h": 3600, " days": 86_400, "w": 604_800}


@given(st.lists(st.tuples(st.integers(1, 99), st.sampled_from([*AGES_S])), min_size=1, max_size=3))
def test_an_age_is_the_sum_of_its_parts(parts: list[tuple[int, str]]) -> None:
    text = " ".join(f"{count}{unit}" for count, unit in parts)
    age_ms = sum(count * AGES_S[unit] * 1000 for count, unit in parts)
    before_ms = time.time_ns() // 10**6
    assert before_ms <= time_ms(f"{text} ago") + age_ms <= time.time_ns() // 10**6


@given(MOMENTS, st.sampled_from(FORMATS), st.integers(0, 30), st.text("0159:-+.TZ apm", max_size=2))
def test_a_mistyped_time_is_rejected_or_means_what_python_reads(
    moment: datetime, form: str, at: int, typo: str
) -> None:
    text = moment.strftime(form)
    text = text[:at] + typo + text[at + 1 :]
    try:
        found_ms = time_ms(text)
    except ArgumentTypeError:
        return
    with suppress(ValueError):
        assert found_ms == (datetime.fromisoformat(text).astimezone() - EPOCH) // timedelta(
            milliseconds=1
        )


# --- Sizes and durations ---------------------------------------------------------------------

BYTES = {
    "": 1,
    "B": 1,
    "kB": 10**3,
    "KiB": 2**10,
    "M": 10**6,
    "Mi": 2**20,
    "GB": 10**9,
    "TiB": 2**40,
}
MILLISECONDS = {"ms": 1, "s": 1000, "m": 60_000, "min": 60_000, "h": 3_600_000, "d": 86_400_000}
NUMBERS = st.decimals(0, 10**6, places=3).map(lambda number: f"{number:f}")


@given(NUMBERS, st.sampled_from(["", " "]), st.sampled_from([*BYTES]))
def test_a_size_is_its_number_times_its_unit(number: str, space: str, unit: str) -> None:
    assert parse_size(number + space + unit) == int(Fraction(number) * BYTES[unit])


@given(st.integers(0, 2**49))
def test_a_printed_size_is_read_back_within_its_rounding(size_bytes: int) -> None:
    assert parse_size(size_text(size_bytes)) == pytest.approx(size_bytes, rel=0.05)


@given(st.lists(st.tuples(NUMBERS, st.sampled_from([*MILLISECONDS])), min_size=1, max_size=3))
def test_a_duration_is_the_sum_of_its_parts(parts: list[tuple[str, str]]) -> None:
    expected = sum(Fraction(number) * MILLISECONDS[unit] for number, unit in parts)
    assert parse_duration_ms("".join(map("".join, parts))) == expected


@given(NUMBERS, st.sampled_from(["-", "+", ",5", "e3", "_0", "x", "\u0663", "1.2."]), st.booleans())
def test_no_part_of_a_number_is_ignored(number: str, junk: str, is_before: bool) -> None:
    text = junk + number if is_before else number + junk
    assert parse_size(f"{text}MiB") is None
    assert parse_duration_ms(f"{text}h") is None


@given(st.text("019.e-+ smhdinfa", max_size=8))
def test_a_duration_argument_is_positive_and_finite_or_rejected(text: str) -> None:
    with suppress(ArgumentTypeError):
        assert 0 < duration_s(text) < float("inf")
