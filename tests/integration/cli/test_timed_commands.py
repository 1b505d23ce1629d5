"""Shell commands with a time limit, such as checks."""

import os
import signal
import tempfile
from pathlib import Path

import pytest

from kvorum.util.timed_commands import OUTPUT_BYTES_MAX, Finished, run_timed
from tests.support.processes.pids import is_running
from tests.support.wait import eventually


@pytest.mark.parametrize(
    ("command", "finished"),
    [
        ('echo "$COLOR"; echo loud >&2', Finished(0, "", "green\nloud")),
        (r"printf '\377'; exit 3", Finished(3, "exited with code 3", "\ufffd")),
        ("kill -9 $$", Finished(137, "was killed by signal 9")),
        ("cat", Finished(0, "")),
    ],
)
def test_reports_the_exit_code_and_the_output(command: str, finished: Finished) -> None:
    assert run_timed(command, variables={"COLOR": "green"}) == finished


def test_a_slow_command_is_stopped() -> None:
    assert run_timed("sleep 600", limit_s=0.1) == Finished(None, "did not finish within 0.1 s")


def test_a_cancelled_command_is_killed_with_its_children(tmp_path: Path) -> None:
    started = tmp_path / "started"
    finished = run_timed(f"sleep 600 & echo $!; : >{started}; wait", is_cancelled=started.exists)
    assert (finished.code, finished.problem) == (None, "was cancelled")
    eventually("its child ends", lambda: not is_running(int(finished.output)))


def test_a_background_process_does_not_delay_the_result() -> None:
    finished = run_timed("sleep 600 & echo $!")
    os.kill(int(finished.output), signal.SIGKILL)
    assert finished.code == 0


def test_only_the_start_of_a_long_output_is_kept() -> None:
    finished = run_timed("echo first; seq 100000; sleep 0.2; echo last")
    assert (finished.code, finished.output[:8]) == (0, "first\n1\n")
    assert len(finished.output) <= OUTPUT_BYTES_MAX


def test_needs_no_temporary_directory(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "missing"))
    assert run_timed("echo well") == Finished(0, "", "well")
