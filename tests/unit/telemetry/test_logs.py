"""The human-readable and JSON log formats."""

import io
import json
import logging

import pytest

from kvorum.telemetry.logs import configure_logs
from tests.support.cli.command_line import Terminal

pytestmark = pytest.mark.usefixtures("restored_logging")

log = logging.getLogger("kvorum.raft")


@pytest.fixture
def stream() -> io.StringIO:
    return io.StringIO()


def test_json_line_holds_message_and_fields(stream: io.StringIO) -> None:
    configure_logs("info", "auto", stream, fields={"node": "Node-1"})
    log.info("became leader", extra={"term": 3, "peers": ["a:1"]})
    line = json.loads(stream.getvalue())
    assert line.pop("time").endswith("Z")
    assert line == {
        "level": "info",
        "logger": "kvorum.raft",
        "message": "became leader",
        "node": "Node-1",
        "term": 3,
        "peers": ["a:1"],
    }


def test_json_is_one_line_even_with_a_traceback(stream: io.StringIO) -> None:
    configure_logs("info", "json", stream)
    try:
        raise ValueError("two\nlines")
    except ValueError:
        log.exception("apply failed")
    assert stream.getvalue().count("\n") == 1
    assert "ValueError: two\nlines" in json.loads(stream.getvalue())["exception"]


def test_json_field_does_not_overwrite_a_standard_one(stream: io.StringIO) -> None:
    configure_logs("info", "json", stream)
    log.info("tick", extra={"time": 5})
    line = json.loads(stream.getvalue())
    assert line["time_"] == 5
    assert line["time"] != 5


def test_json_shows_what_it_cannot_encode_as_text(stream: io.StringIO) -> None:
    configure_logs("info", "json", stream)
    log.info("refused", extra={"error": ValueError("no")})
    assert json.loads(stream.getvalue())["error"] == "no"


def test_human_line_on_a_terminal() -> None:
    stream = Terminal()
    configure_logs("info", "auto", stream)
    log.info("became leader", extra={"term": 3, "reason": "no heartbeat"})
    line = stream.getvalue()
    assert line.split()[1:5] == ["info", "raft", "became", "leader"]
    assert line.endswith("term=3 reason='no heartbeat'\n")
    assert "\x1b" not in line


@pytest.mark.parametrize(
    ("stream", "term", "no_color", "coloured"),
    [
        (Terminal(), "xterm", "", True),
        (Terminal(), "xterm", "1", False),
        (Terminal(), "dumb", "", False),
        (io.StringIO(), "xterm", "", False),
    ],
)
def test_colour_only_on_a_terminal_without_no_color(
    stream: io.StringIO, term: str, no_color: str, coloured: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TERM", term)
    monkeypatch.setenv("NO_COLOR", no_color)
    configure_logs("info", "human", stream)
    log.warning("peer refused")
    assert ("\x1b[33m" in stream.getvalue()) is coloured


def test_human_traceback_follows_the_line(stream: io.StringIO) -> None:
    configure_logs("info", "human", stream)
    try:
        raise ValueError("no")
    except ValueError:
        log.exception("apply failed")
    first, *rest = stream.getvalue().splitlines()
    assert first.endswith("apply failed")
    assert rest[0].startswith("Traceback")


def test_level_is_respected(stream: io.StringIO) -> None:
    configure_logs("warning", "human", stream)
    log.info("unheard")
    log.warning("heard")
    assert "unheard" not in stream.getvalue()
    assert "heard" in stream.getvalue()


@pytest.mark.parametrize("name", ["uvicorn.access", "grpc", "litestar"])
def test_library_logs_are_forwarded_from_warning_level(stream: io.StringIO, name: str) -> None:
    library = logging.getLogger(name)
    library.addHandler(logging.StreamHandler(io.StringIO()))
    configure_logs("debug", "human", stream)
    library.info("unheard")
    library.warning("heard")
    assert "unheard" not in stream.getvalue()
    assert stream.getvalue().count("heard") == 1


def test_requests_that_are_no_http_are_not_logged(stream: io.StringIO) -> None:
    """Any client that can reach the port could flood the log with them."""
    configure_logs("debug", "human", stream)
    library = logging.getLogger("uvicorn.error")
    library.warning("Invalid HTTP request received.")
    assert stream.getvalue() == ""
    library.error("Exception in ASGI application")
    assert "Exception in ASGI application" in stream.getvalue()


def test_second_configuration_replaces_the_first() -> None:
    first, second = io.StringIO(), io.StringIO()
    configure_logs("info", "human", first)
    configure_logs("info", "human", second)
    log.info("once")
    assert (first.getvalue(), second.getvalue().count("once")) == ("", 1)
