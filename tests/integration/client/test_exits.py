"""Processes that exit, or whose timers fire, while the client is at work."""

import subprocess
import sys
from pathlib import Path
from uuid import uuid4

import pytest

from kvorum.client import Client


def run(program: str, url: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run a program of this directory, and check that it has resigned when it exits."""
    name = uuid4().hex
    command = [sys.executable, Path(__file__).with_name(program), url, name, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=50, check=False)
    with Client(url) as client:
        assert client.elections.show(name).holder is None
    return done


@pytest.mark.parametrize(
    ("workers", "ending"),
    [("own pool", "returns"), ("shared pool", "returns"), ("thread", "Ctrl-C")],
)
def test_a_process_exits_although_its_job_uses_threads(url: str, workers: str, ending: str) -> None:
    done = run("exiting_app.py", url, workers, ending)
    assert done.stderr.splitlines()[-1:] == (["KeyboardInterrupt"] if ending == "Ctrl-C" else [])


def test_a_job_runs_until_the_last_thread_of_the_application_ends(url: str) -> None:
    done = run("exiting_app.py", url, "own pool", "a thread continues")
    assert (done.stdout, done.stderr) == ("leads\n", "")


def test_timeouts_and_exits_work_under_gevent(url: str) -> None:
    done = run("gevent_app.py", url)
    assert done.stdout.splitlines() == ["timed out", "timed out", "ran again"], done.stderr
    assert done.returncode == 7
    assert "the application raised <Timeout" in done.stderr
