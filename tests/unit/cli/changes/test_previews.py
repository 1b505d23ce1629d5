"""How a change to a value is shown, and the command that undoes it."""

import json
import tracemalloc
from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvorum.bulk.formats.entries import Entry
from kvorum.bulk.key_changes import KeyChange
from kvorum.bulk.planning import differences
from kvorum.cli.changes.previews import DIFFERENCES_MAX, describe
from kvorum.cli.shell_commands import Invocation

PADDING = {"padding": "x" * 80}


def shown(old: object, new: object) -> list[str]:
    """Describe a change of bytes as plain text, and of any other value as JSON."""
    sides = [
        Entry(0, "a", side, "text/plain")
        if isinstance(side, bytes)
        else Entry(0, "a", json.dumps(side).encode())
        for side in (old, new)
    ]
    lines = describe(KeyChange("a", *sides), values=True)
    assert all(line.isprintable() and len(line) < 240 for line in lines)
    return [line.removeprefix("    ") for line in lines]


def test_short_values_take_one_line() -> None:
    assert shown(5, {"b": 1}) == ['~ a: 5 -> {"b": 1}']
    assert shown(1, b"1") == ["~ a: 1 (application/json) -> 1 (text/plain)"]


def test_each_changed_line_is_shown() -> None:
    assert shown(
        b"port: 1\nsame\nhost: old\ngone\nend", b"new\nport: 1\nsame\nhost: \x1b\nend"
    ) == [
        "~ a",
        '+ line 1: "new"',
        '~ line 4: "host: old" -> "host: \\x1b"',
        '- line 4: "gone"',
    ]


def test_new_line_endings_do_not_bury_a_changed_line() -> None:
    assert shown(b"a\n" * 99 + b"1", b"a\r\n" * 99 + b"2")[1:] == [
        '~ line 100: "1" -> "2"',
        "~ line endings: LF -> CRLF",
    ]


def test_each_changed_member_is_shown() -> None:
    old = {"db": {"port": 1, "hosts": ["a", {"b": 1}], "gone": None}, "text": "a\nb", **PADDING}
    new = {"db": {"port": 1.0, "hosts": ["a", {"b": 2}, "c"]}, "text": "a\nc", **PADDING}
    assert shown(old, new)[1:] == [
        "~ db.port: 1 -> 1.0",
        "~ db.hosts[1].b: 1 -> 2",
        '+ db.hosts[2]: "c"',
        "- db.gone: null",
        '~ text, line 2: "b" -> "c"',
    ]


def test_each_changed_part_of_a_long_line_is_shown() -> None:
    url = "postgres://shop@{}:5432/orders?" + "option=1&" * 30 + "sslmode={}"
    _, host, mode = shown(url.format("live", "require"), url.format("retired", "disable"))
    assert ("@live:" in host, "@retired:" in host) == (True, True)
    assert ("=require" in mode, "=disable" in mode) == (True, True)


def test_a_long_changed_word_starts_at_its_difference_and_counts_the_rest() -> None:
    _, line = shown(b"x" * 900 + b"1" * 99, b"x" * 900 + b"2" * 99)
    assert ("x1" in line, "x2" in line, "59 more characters" in line) == (True, True, True)


def test_the_differences_beyond_the_limit_are_counted() -> None:
    lines = shown(dict.fromkeys(range(7000), 1), dict.fromkeys(range(7000), 2))
    assert f"{7000 - DIFFERENCES_MAX} more differences" in lines[-1]


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        (b'{"a": 1, "b": "%s"}', b'{"a":1,"b":"%s"}', "only whitespace differs"),
        (b'{"a":1,"b":"%s"}', b'{"b":"%s","a":1}', '"a":1'),
        (b'{"a":1,"a":"%s"}', b'{"a":2,"a":"%s"}', '"a":2'),
        (b'{"\\ud800":1,"a":"%s"}', b'{"\\ud800":2,"a":"%s"}', ":2"),
        (b"[" * 99 + b'"%s",1' + b"]" * 99, b"[" * 99 + b'"%s",2' + b"]" * 99, ",2"),
    ],
    ids=["whitespace", "order", "repeated name", "surrogate", "deep"],
)
def test_unusual_json_still_shows_its_difference(old: bytes, new: bytes, expected: str) -> None:
    sides = (Entry(0, "a", side % (b"x" * 80)) for side in (old, new))
    assert expected in "\n".join(describe(KeyChange("a", *sides), values=True))


@given(st.text("abc"), st.text("abc"))
def test_the_changed_runs_turn_the_old_sequence_into_the_new(old: str, new: str) -> None:
    result = list(old)
    for old_run, new_run in reversed(list(differences._changed_runs(old, new))):
        result[old_run.start : old_run.stop] = new[new_run.start : new_run.stop]
    assert "".join(result) == new


def test_a_comparison_reads_each_line_a_few_times() -> None:
    reads = []

    class Lines(list[str]):
        def __getitem__(self, index: int) -> str:
            reads.append(index)
            return super().__getitem__(index)

    old = Lines(f"old {number}" if number % 100 else "same" for number in range(2000))
    new = Lines(f"new {number}" if number % 7 else "same" for number in range(2000))
    assert list(differences._changed_runs(old, new))
    assert len(reads) < 10 * (len(old) + len(new))


@pytest.mark.parametrize(
    "changed",
    [
        lambda digit: [digit] * 1000,
        lambda digit: dict.fromkeys(range(1000), digit),
        lambda digit: f"{digit}\n" * 1000,
    ],
    ids=["items", "members", "lines"],
)
def test_a_long_name_is_not_copied_for_each_difference(changed: Callable[[int], object]) -> None:
    name = "n" * 50_000
    tracemalloc.start()
    try:
        lines = shown({name: changed(0)}, {name: changed(1)})
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert f"{1000 - DIFFERENCES_MAX} more differences" in lines[-1]
    assert peak_bytes < 100 * len(name)


def test_no_command_is_given_for_a_key_that_an_argument_cannot_hold() -> None:
    invocation = Invocation((), ())
    assert invocation.rollback(["a", "a\0b"], {}, 1, fits=True) is None
    assert invocation.rollback(["a\nb"], {}, 1, fits=True) == (
        r"""kvorum rollback "$(printf 'a\012b')" --to 1"""
    )
    assert invocation.rollback([], {"prefix": "ab"}, 1, fits=True) == (
        "kvorum rollback --start ab --end ac --to 1"
    )
