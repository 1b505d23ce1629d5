"""`kvorum register`, as a process around a command."""

import os
import signal
import subprocess
from pathlib import Path

import pytest

from tests.support.cli.command_line import CommandLine, ended, line_of
from tests.support.processes.pids import is_running
from tests.support.wait import eventually

SERVER = """
for name in TERM INT QUIT; do trap "echo got $name; exit 9" $name; done
trap 'echo got HUP' HUP
trap 'echo got WINCH' WINCH
echo runs
while :; do sleep 300 & wait; done
"""
SERVE = ("--", "sh", "-c", SERVER)


@pytest.fixture
def key(own: str) -> str:
    return own + "a"


def lease_of(kvorum: CommandLine, key: str) -> str | None:
    found = kvorum("ls", key, "-o", "json").json_lines
    return found[0]["lease"] if found else None


def logged(process: subprocess.Popen[str], text: str) -> str:
    """Read standard error up to a line with this text, and return that line."""
    for line in process.stderr:
        if text in line:
            return line
    raise AssertionError(f"it has ended without logging {text!r}")


def test_removes_the_key_before_the_command_is_signalled(kvorum: CommandLine, key: str) -> None:
    with kvorum.started("register", key, "10.0.0.7:80", "--drain", "1h", *SERVE) as process:
        assert line_of(process) == "runs"
        logged(process, f"registered {key}")
        assert kvorum("get", key, "-o", "json").json["value"] == "10.0.0.7:80"
        process.send_signal(signal.SIGHUP)
        assert line_of(process) == "got HUP"
        process.send_signal(signal.SIGWINCH)
        assert line_of(process) == "got WINCH"
        assert lease_of(kvorum, key)

        process.terminate()
        logged(process, "stopping the command in")
        assert lease_of(kvorum, key) is None
        process.send_signal(signal.SIGHUP)
        assert line_of(process) == "got HUP"

        process.send_signal(signal.SIGINT)  # A second signal ends the wait.
        assert ended(process)[:2] == (9, "got INT\n")


@pytest.mark.parametrize(("name", "drain"), [("TERM", "100ms"), ("QUIT", "0")])
def test_forwards_the_signal_after_the_wait(
    kvorum: CommandLine, key: str, name: str, drain: str
) -> None:
    with kvorum.started("register", key, "1", "--drain", drain, *SERVE) as process:
        assert line_of(process) == "runs"
        logged(process, "registered")
        process.send_signal(signal.Signals[f"SIG{name}"])
        assert ended(process)[:2] == (9, f"got {name}\n")  # Its `sleep` has closed the pipe, too.
    assert lease_of(kvorum, key) is None


def test_the_key_follows_the_check_and_outlives_its_lease(
    kvorum: CommandLine, key: str, tmp_path: Path
) -> None:
    well = tmp_path / "well"
    check = f"[ -e {well} ] || {{ echo unwell; exit 3; }}"
    with kvorum.started("register", key, "1", "--ttl", "3s", "--check", check, *SERVE) as process:
        logged(process, "is not registered, because the check exited with code 3")
        assert process.stderr.readline() == "  unwell\n"
        assert lease_of(kvorum, key) is None
        well.touch()
        first = eventually("it registers", lambda: lease_of(kvorum, key))
        kvorum("lease", "revoke", first)
        eventually("it registers again", lambda: lease_of(kvorum, key))
        well.unlink()
        logged(process, "because the check")
        assert lease_of(kvorum, key) is None


def test_a_signal_cancels_a_check(kvorum: CommandLine, key: str) -> None:
    words = "--ttl", "1h", "--drain", "1h", "--check", "kill $PPID; sleep 300"
    with kvorum.started("register", key, "1", *words, "--", "sleep", "300") as process:
        assert ended(process) == (143, "", "")


def test_the_key_ends_with_the_command(kvorum: CommandLine, key: str) -> None:
    command = "--", "sh", "-c", "echo $$; exec sleep 300"
    with kvorum.started("register", key, "1", "--drain", "1h", "--ttl", "1h", *command) as process:
        pid = line_of(process)
        logged(process, "registered")
        os.kill(int(pid), signal.SIGKILL)
        assert ended(process)[0] == 137
    assert lease_of(kvorum, key) is None


def test_orphans_are_reaped_and_end_if_kvorum_is_killed(kvorum: CommandLine, key: str) -> None:
    script = "(true & echo $!); (sleep 300 & echo $!); exec sleep 300"
    with kvorum.started("register", key, "1", "--", "sh", "-c", script) as process:
        exited, orphan = line_of(process), int(line_of(process))
        eventually("it is reaped", lambda: not Path("/proc", exited).exists())
        process.kill()
        assert "killed the command" in ended(process)[2]
        eventually("the orphan is killed", lambda: not is_running(orphan))


def test_the_command_runs_during_an_outage(nobody: CommandLine) -> None:
    with nobody.started("register", "a", "1", "--drain", "0", *SERVE) as process:
        assert line_of(process) == "runs"
        logged(process, "a is not registered; retrying")
        process.terminate()
        assert ended(process)[:2] == (9, "got TERM\n")


def test_a_rejected_key_stops_the_command(kvorum: CommandLine) -> None:
    with kvorum.started("register", "k" * 5000, "1", "--", "sleep", "300") as process:
        code, _, err = ended(process)
    assert (code, "key" in err) == (1, True)


def test_invalid_usage_registers_nothing(kvorum: CommandLine, key: str) -> None:
    assert "give the COMMAND" in kvorum("register", key, "1", code=2).err
    assert "starts like JSON" in kvorum("register", key, "{", "--", "true", code=2).err
    with kvorum.started("register", key, "1", "--", "/nowhere") as process:
        assert ended(process) == (127, "", "kvorum: /nowhere: No such file or directory\n")
    assert lease_of(kvorum, key) is None
