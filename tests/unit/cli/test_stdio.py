"""Standard output that is full, closed, or has no reader."""

import os
import subprocess
import sys

import pytest

from tests.support.net.dead_endpoint import dead_endpoint

KVORUM = f"{sys.executable} -m kvorum.cli.main"


def kvorum(line: str, *, buffered: bool = True) -> subprocess.CompletedProcess[str]:
    """Run a command line through bash, so that it can use redirections."""
    environ = {**os.environ, "PYTHONUNBUFFERED": "" if buffered else "1"}
    return subprocess.run(
        ["bash", "-c", f"set -o pipefail; {KVORUM} {line}"],
        env=environ,
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.parametrize("buffered", [True, False])
@pytest.mark.parametrize("words", ["variables", "--help", "get --help", "--version"])
def test_a_full_disk_on_stdout_is_reported(words: str, buffered: bool) -> None:
    ran = kvorum(f"{words} >/dev/full", buffered=buffered)
    assert ran.returncode == 1
    assert ran.stderr.startswith(
        "kvorum: cannot write to standard output: No space left on device\n"
    )
    assert "Traceback" not in ran.stderr
    assert "Exception" not in ran.stderr


def test_an_unwritable_stderr_keeps_the_exit_code() -> None:
    with dead_endpoint() as dead:
        ran = kvorum(f"get x --timeout 300ms --endpoint {dead} 2>/dev/full")
    assert (ran.returncode, ran.stdout, ran.stderr) == (5, "", "")


@pytest.mark.parametrize("closed", [">&-", "2>&-", "<&-"])
def test_a_closed_stream(closed: str) -> None:
    ran = kvorum(f"variables {closed}")
    assert (ran.returncode, ran.stderr) == (0, "")


def test_unencodable_characters_are_printed_as_json_escapes() -> None:
    """A value meant for programs causes an error instead."""
    text = "printed \U0001f600 \xfc"
    program = (
        "from kvorum.cli.stdio import Unprintable, process_console\n"
        f"console = process_console(); console.say({text!a})\n"
        f"try: console.print_verbatim({text!a})\n"
        "except Unprintable as error: console.say(str(error))"
    )
    environ = {**os.environ, "PYTHONIOENCODING": "latin-1"}
    command = [sys.executable, "-c", program]
    ran = subprocess.run(command, env=environ, capture_output=True, check=True)
    assert ran.stdout.splitlines() == [
        b"printed \\ud83d\\ude00 \xfc",
        b"iso8859-1 cannot encode '\\U0001f600'; set PYTHONIOENCODING=utf-8, or use -o raw",
    ]


def test_the_c_locale_escapes_text_and_keeps_the_bytes_of_a_file_name() -> None:
    program = (
        "from kvorum.cli.stdio import process_console\nprocess_console().say('caf\\xe9 \\udcff')"
    )
    environ = {**os.environ, "PYTHONIOENCODING": "ascii:surrogateescape"}
    command = [sys.executable, "-c", program]
    ran = subprocess.run(command, env=environ, capture_output=True, check=True)
    assert ran.stdout.splitlines() == [b"caf\\u00e9 \xff"]


@pytest.mark.parametrize("buffered", [True, False])
def test_a_reader_that_has_gone(buffered: bool) -> None:
    ran = kvorum("variables | true", buffered=buffered)
    assert (ran.returncode, ran.stderr) == (0, "")


def test_wrong_usage_into_a_closed_pipe() -> None:
    assert kvorum("fly | true").returncode == 2
