"""Running a user's shell command, such as a check, with a time limit.

The command has a process group of its own, which is killed if it does not finish. Its output goes
to a file instead of a pipe, whose end would not come while a background process holds it open.
"""

import os
import signal
import subprocess
import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from tempfile import TemporaryFile
from time import monotonic
from typing import IO, NamedTuple

LIMIT_S = 30.0
OUTPUT_BYTES_MAX = 4096
"""How much of a command's output is kept. The rest is discarded."""
_POLL_S = 0.1


class Finished(NamedTuple):
    """The result of a command. ``code`` is None if it was stopped or could not start."""

    code: int | None
    problem: str  # Such as "exited with code 1". It is empty after a success, and quotes no output.
    output: str = ""  # Standard output and standard error.


def run_timed(
    command: str,
    *,
    limit_s: float = LIMIT_S,
    variables: Mapping[str, str] | None = None,
    is_cancelled: Callable[[], bool] = lambda: False,
) -> Finished:
    """Run a command with the system's shell, and add ``variables`` to its environment.

    The command is killed after ``limit_s``, soon after ``is_cancelled`` returns True, and if an
    exception such as KeyboardInterrupt ends the wait.
    """
    try:
        with _output_file() as output:
            process = subprocess.Popen(  # noqa: S602  # the user's own command
                command,
                shell=True,
                env={**os.environ, **(variables or {})},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
            try:
                code, problem = _wait(process, output, limit_s, is_cancelled)
            finally:
                if process.poll() is None:
                    _kill(process)
            output.seek(0)
            text = output.read(OUTPUT_BYTES_MAX).decode(errors="replace")
    except OSError as error:
        return Finished(None, f"could not run: {error.strerror}")
    return Finished(code, problem, text.strip())


def _output_file() -> IO[bytes]:
    try:
        return TemporaryFile(buffering=0)
    except OSError:  # A container with a read-only root may have no other writable directory.
        return TemporaryFile(buffering=0, dir="/dev/shm")


def _wait(
    process: subprocess.Popen[bytes],
    output: IO[bytes],
    limit_s: float,
    is_cancelled: Callable[[], bool],
) -> tuple[int | None, str]:
    deadline_s = monotonic() + limit_s
    while not is_cancelled():
        with suppress(subprocess.TimeoutExpired):
            code = process.wait(_POLL_S)
            if code < 0:
                return 128 - code, f"was killed by signal {-code}"
            return code, f"exited with code {code}" if code else ""
        if monotonic() >= deadline_s:
            return None, f"did not finish within {limit_s:g} s"
        if output.tell() > OUTPUT_BYTES_MAX:  # The command shares this position.
            output.truncate(output.seek(OUTPUT_BYTES_MAX))
    return None, "was cancelled"


def _kill(process: subprocess.Popen[bytes]) -> None:
    with suppress(ProcessLookupError, PermissionError):  # It has exited, or runs under sudo.
        if sys.platform == "win32":
            process.kill()
        else:
            os.killpg(process.pid, signal.SIGKILL)
    with suppress(subprocess.TimeoutExpired):  # A later Popen reaps it.
        process.wait(1)
