"""Output formatting, error reports and interruptible waits."""

import io
import json
import sys
import threading
from types import FrameType
from unicodedata import category

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvorum.cli.errors import CommandFailed, classify, report
from kvorum.cli.output import (
    as_fields,
    columns,
    json_line,
    printable,
    printable_key,
    shortened,
    value_text,
)
from kvorum.cli.progress import progress
from kvorum.cli.signals import InterruptibleEvent
from kvorum.cli.stdio import Console, Exit
from kvorum.client import errors
from kvorum.client.errors import (
    ClientError,
    Compacted,
    Full,
    InvalidRequest,
    LeaseNotFound,
    NotFound,
    OutcomeUnknown,
    PreconditionFailed,
    Problem,
    ServerFault,
    Taken,
    Unavailable,
    UnexpectedAnswer,
    ValueMismatch,
    WriteUnconfirmed,
)
from kvorum.client.model import KeyValue

# --- Formatting and errors -------------------------------------------------------------------


@pytest.mark.parametrize(
    ("error", "code"),
    [
        (NotFound("x"), Exit.NOT_FOUND),
        (LeaseNotFound("x"), Exit.NOT_FOUND),
        (PreconditionFailed("x"), Exit.CONFLICT),
        (ValueMismatch("x"), Exit.CONFLICT),
        (Taken("x"), Exit.CONFLICT),
        (Unavailable("x"), Exit.UNAVAILABLE),
        (WriteUnconfirmed("x"), Exit.UNKNOWN),
        (OutcomeUnknown("x"), Exit.UNKNOWN),
        (InvalidRequest("x"), Exit.FAILED),
        (Compacted("x"), Exit.FAILED),
        (Full("x"), Exit.FAILED),
        (ServerFault("x"), Exit.FAILED),
        (UnexpectedAnswer("x"), Exit.FAILED),
    ],
)
def test_exit_codes(error: ClientError, code: Exit) -> None:
    assert classify(error)[1] == code


def test_every_client_error_has_its_own_kind() -> None:
    classes = [kind for kind in vars(errors).values() if isinstance(kind, type)]
    kinds = [classify(kind("x"))[0] for kind in classes if issubclass(kind, ClientError)]
    assert len(set(kinds)) == len(kinds) > 20


def test_the_name_of_a_class_does_not_decide_the_kind() -> None:
    class Renamed(LeaseNotFound): ...

    assert classify(Renamed("x")) == ("lease-not-found", Exit.NOT_FOUND)


@pytest.mark.parametrize(
    ("detail", "fields", "code"),
    [
        ("there is no such user", {"reason": "not-found"}, Exit.NOT_FOUND),
        ("user name not found", {"reason": "conflict"}, Exit.CONFLICT),
        ("user name already exists", {}, Exit.CONFLICT),
    ],
)
def test_the_reason_of_a_rejected_user_change_decides_the_exit_code(
    detail: str, fields: dict[str, str], code: Exit
) -> None:
    problem = Problem(409, "user-change-refused", detail, fields=fields)
    assert classify(errors.Conflict(detail, problem=problem))[1] == code


def printed_error(error: ClientError | CommandFailed, *, as_json: bool) -> str:
    console = Console(io.StringIO(), io.StringIO(), io.StringIO())
    report(error, console, as_json=as_json)
    assert isinstance(console.stderr, io.StringIO)
    return console.stderr.getvalue()


@pytest.mark.parametrize(
    ("error", "lines"),
    [
        (InvalidRequest("it is wrong"), 1),
        (Full("the store is full"), 1),
        (Unavailable("nobody answers"), 2),
        (WriteUnconfirmed("who knows"), 2),
        (CommandFailed(Exit.USAGE, "give either a KEY"), 1),
        (InvalidRequest(""), 1),
    ],
)
def test_an_error_takes_one_or_two_lines(error: ClientError | CommandFailed, lines: int) -> None:
    text = printed_error(error, as_json=False)
    assert text.startswith("kvorum: ")
    assert len(text.splitlines()) == lines


def test_a_failed_condition_may_have_no_revision() -> None:
    problem = Problem(412, "precondition-failed", "the key had changed")
    forgotten = PreconditionFailed("x", problem=problem)
    assert (
        printed_error(forgotten, as_json=False)
        == "kvorum: condition not met: the key had changed\n"
    )
    assert "modRevision" not in printed_error(forgotten, as_json=True)


def test_an_unknown_outcome_gives_command_line_advice() -> None:
    advice = "gave up. It may or may not be applied: repeat it only with request_id='a-1'"
    error = WriteUnconfirmed(advice, request_id="a-1")
    error.summary = advice.partition(":")[0]
    assert printed_error(error, as_json=False) == (
        "kvorum: gave up. It may or may not be applied\n"
        "  Check whether the write was applied before you retry.\n"
    )
    console = Console(io.StringIO(), io.StringIO(), io.StringIO())
    report(error, console, as_json=False, takes_request_id=True)
    assert isinstance(console.stderr, io.StringIO)
    assert console.stderr.getvalue().endswith(
        "\n  Retry with --request-id a-1, so that the write is applied only once.\n"
    )


@pytest.mark.parametrize(
    ("error", "fields"),
    [
        (
            CommandFailed(Exit.NOT_FOUND, "x", key="k"),
            {"kind": "not-found", "exitCode": 3, "key": "k"},
        ),
        (CommandFailed(127, "x"), {"kind": "other", "exitCode": 127}),
        (
            Compacted("x", oldest_revision=7),
            {"kind": "compacted", "exitCode": 1, "oldestRevision": 7},
        ),
        (
            WriteUnconfirmed("x", request_id="r"),
            {"kind": "write-unconfirmed", "exitCode": 6, "requestId": "r"},
        ),
    ],
)
def test_an_error_as_json(error: ClientError | CommandFailed, fields: dict[str, object]) -> None:
    assert json.loads(printed_error(error, as_json=True)) == {"error": "x", **fields}


@given(st.text())
def test_nothing_printable_can_command_a_terminal(text: str) -> None:
    assert all(char.isprintable() or category(char) == "Zs" for char in printable(text))


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("plain", "plain"),
        ("zwölf 十二", "zwölf 十二"),
        ("a\x1b[0m\n", "a\\x1b[0m\\n"),
        ("\u202e", "\\u202e"),
        ("\ud800", "\\ud800"),
        ("\x85", "\\x85"),
    ],
)
def test_control_characters_as_escapes(text: str, shown: str) -> None:
    assert printable(text) == printable_key(text) == shown


@pytest.mark.parametrize(
    ("key", "shown"),
    [
        ("a b", "a b"),
        ("a\u3000b", "a\u3000b"),
        ("a  ", r"a\x20\x20"),
        (" a", r"\x20a"),
        ("a\xa0b", r"a\xa0b"),
        ("a\u202fb\u3000", r"a\u202fb\u3000"),
    ],
)
def test_spaces_that_would_hide_in_a_key_are_escaped(key: str, shown: str) -> None:
    assert printable_key(key) == shown


def test_columns() -> None:
    assert columns([("KEY", "N"), ("a", "10"), ("longer", "1")]) == [
        "KEY     N",
        "a       10",
        "longer  1",
    ]
    assert columns([("a", "b")], [3, 0]) == ["a    b"]
    assert columns([]) == []


def test_wide_characters_take_two_cells() -> None:
    assert columns([("十二", "1"), ("e\u0301", "2"), ("abcde", "3")]) == [
        "十二   1",
        "e\u0301      2",
        "abcde  3",
    ]


@pytest.mark.parametrize(("width", "shown"), [(4, "十二"), (3, "十…"), (2, "…"), (1, "…")])
def test_wide_characters_are_shortened_in_time(width: int, shown: str) -> None:
    assert shortened("十二", width) == shown


@pytest.mark.parametrize(("width", "shown"), [(9, "abcdef"), (6, "abcdef"), (5, "abcd…"), (1, "…")])
def test_shortened(width: int, shown: str) -> None:
    assert shortened("abcdef", width) == shown


def test_numbers_lose_no_digits() -> None:
    item = KeyValue("k", b"0.1000000000000000000001", 1, 2, 3)
    assert '"value":0.1000000000000000000001,' in json_line(as_fields(item))


def test_a_non_utf8_key_is_distinguished_from_its_escaped_name() -> None:
    shown = as_fields(KeyValue("caf\\xe9", b"1", 1, 1, 1, key_bytes=b"caf\xe9"))
    named = as_fields(KeyValue("caf\\xe9", b"1", 1, 1, 1))
    assert json.loads(json_line(shown)) == json.loads(json_line(named)) | {"keyBase64": "Y2Fm6Q=="}


@pytest.mark.parametrize(
    ("raw", "text"), [(b"\xff\x00", "(2 bytes of a/b)"), (b"text", "text"), (b"", "")]
)
def test_bytes_on_one_line(raw: bytes, text: str) -> None:
    assert value_text(KeyValue("k", raw, 1, 1, 1, "", "a/b")) == text


def test_progress_without_a_terminal_is_a_line_now_and_then(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    now_s, err = 0.0, io.StringIO()
    monkeypatch.setattr("kvorum.cli.progress.monotonic", lambda: now_s)
    monkeypatch.setattr("kvorum.cli.progress.LINES_EVERY_S", 5)
    with progress(Console(io.StringIO(), io.StringIO(), err), "importing", 100) as lines:
        lines(10)
        now_s = 5
        lines(20)
        lines(30)
    assert err.getvalue() == "kvorum: importing: 20 of 100\n"


@pytest.mark.parametrize(
    "raw", [b'{\n  "a": 1.50,\r  "b": "\\n x"}', b"[1.50,\r\n12345678901234567890]"]
)
def test_a_value_of_several_lines_is_one_in_json_lines(raw: bytes) -> None:
    item = KeyValue("k", raw, 1, 1, 1)
    compact = b"".join(raw.split()).replace(b"\\nx", b"\\n x").decode()
    assert value_text(item) == compact
    assert json_line(as_fields(item)).startswith(f'{{"key":"k","value":{compact},')


# --- Interruptible waits ---------------------------------------------------------------------


class Interrupt:
    """A tracer that raises KeyboardInterrupt at the given call or return event."""

    def __init__(self, moment: int) -> None:
        self._left = moment
        self._outermost: FrameType | None = None
        self.has_come = False

    def __call__(self, frame: FrameType, event: str, _value: object) -> None:
        self._outermost = self._outermost or frame
        self._left -= 1
        if self._left == 0:
            self.has_come = True
            raise KeyboardInterrupt
        if event == "return" and frame is self._outermost:
            sys.setprofile(None)


def test_an_interrupt_at_any_moment_of_a_wait() -> None:
    moment = 0
    has_come = True
    while has_come:
        moment += 1
        notice, interrupt = InterruptibleEvent(), Interrupt(moment)
        notice.set()
        error: BaseException | None = None
        sys.setprofile(interrupt)
        try:
            notice.wait(5)
        except BaseException as raised:  # noqa: BLE001 - which one it is matters
            error = raised
        sys.setprofile(None)
        has_come = interrupt.has_come
        assert isinstance(error, KeyboardInterrupt) == has_come, (moment, error)
    assert moment > 3, "there are some moments"


def test_each_notification_ends_one_wait() -> None:
    notice = InterruptibleEvent()
    threading.Thread(target=notice.set).start()
    assert notice.wait(60)
    assert not notice.wait(0.001)
