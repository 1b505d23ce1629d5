"""A traceback in a node's log is a problem of the scenario during which it was logged."""

import json
import shutil
from pathlib import Path

import pytest

from tests.faults.chaos.places import Loopback
from tests.faults.chaos.processes import SERVICE, Processes

TRACEBACK = '"exception":"Traceback (most recent call last):"}\n'
FATAL = '{"level":"critical","message":"stopping after a fatal error: %s",' + TRACEBACK


def test_each_traceback_is_reported_once_unless_the_disk_failed() -> None:
    with Processes(Loopback()) as processes:
        log = processes.log_file(1)
        log.write_text(FATAL % "[Errno 28] No space left on device")
        assert not processes.new_tracebacks()
        with log.open("a") as file:
            file.write(FATAL % "division by zero" + '{"level":"error",' + TRACEBACK)
        assert len(processes.new_tracebacks()) == 2
        assert not processes.new_tracebacks()
    shutil.rmtree(processes.directory)


CANCELLED = "CancelledError: Task cancelled, timeout graceful shutdown exceeded"


@pytest.mark.parametrize(
    ("program", "error", "reported"),
    [
        (Path("/released"), CANCELLED, 0),
        (Path("/released"), "KeyError", 1),
        (SERVICE, CANCELLED, 1),
        (Path("service"), CANCELLED, 1),
    ],
    ids=["released", "released with another error", "current", "current, compiled"],
)
def test_only_a_released_program_may_cancel_requests_at_its_stop(
    program: Path, error: str, reported: int
) -> None:
    text = f'Traceback (most recent call last):\n  File "{program}/kvorum/rest/app.py"\n{error}'
    with Processes(Loopback()) as processes:
        processes.log_file(1).write_text(json.dumps({"exception": text}) + "\n")
        assert len(processes.new_tracebacks()) == reported
    shutil.rmtree(processes.directory)
