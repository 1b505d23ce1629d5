"""Logging to a pipe that is full, closed or non-blocking."""

import fcntl
import json
import logging
import os
import select
from collections.abc import Iterator
from typing import BinaryIO

import pytest

from kvorum.telemetry import logs
from kvorum.telemetry.logs import WAITING_BYTES_MAX, configure_logs, dropped_lines

LINES = 2 * WAITING_BYTES_MAX // 1000
log = logging.getLogger("kvorum.node")


@pytest.fixture(params=["blocking", "non-blocking"])
def pipe(request: pytest.FixtureRequest) -> Iterator[BinaryIO]:
    """Send the log to a small pipe, and return the end to read from."""
    root = logging.getLogger()
    handlers, level = root.handlers[:], root.level
    read_end, write_end = os.pipe()
    fcntl.fcntl(write_end, fcntl.F_SETPIPE_SZ, 4096)
    os.set_blocking(write_end, request.param == "blocking")
    with os.fdopen(write_end, "w") as stream:
        with os.fdopen(read_end, "rb") as reader:
            configure_logs("info", "json", stream)
            handler = root.handlers[0]
            yield reader
        handler.flush()
        handler.close()
    root.handlers[:] = handlers
    root.setLevel(level)


def flood() -> None:
    for number in range(LINES):
        log.info("x" * 1000, extra={"number": number})


def test_a_full_pipe_drops_lines_and_reports_how_many_once_it_is_read(pipe: BinaryIO) -> None:
    flood()
    dropped = dropped_lines()
    assert 0 < dropped < LINES
    *kept, report = (json.loads(pipe.readline()) for _ in range(LINES - dropped + 1))
    numbers = [line["number"] for line in kept]
    assert numbers == sorted(set(numbers))
    assert (report["level"], report["lines"]) == ("warning", dropped)
    log.info("again")
    assert json.loads(pipe.readline())["message"] == "again"


@pytest.mark.usefixtures("pipe")
def test_a_full_pipe_does_not_prevent_the_exit(monkeypatch: pytest.MonkeyPatch) -> None:
    flood()
    with monkeypatch.context() as patch:
        patch.setattr(logs, "FLUSH_S", 0.01)
        logging.getLogger().handlers[0].flush()  # It would hang here.
    assert dropped_lines()


def test_a_line_is_written_before_the_call_returns_if_the_reader_keeps_up(
    pipe: BinaryIO, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(logs, "WRITE_S", 60)
    log.info("last words")
    assert select.select([pipe], [], [], 0)[0]


def test_lines_for_a_closed_pipe_are_counted_as_dropped(pipe: BinaryIO) -> None:
    pipe.close()
    log.info("unread")
    logging.getLogger().handlers[0].flush()
    assert dropped_lines() == 1
