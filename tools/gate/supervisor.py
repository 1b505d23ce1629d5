"""Run a step's command, and exit only when every process that it started has exited.

A signal to the step's process group is not enough: tests start processes in groups and sessions of
their own, and a process may be stopped, or ignore the signal. On Linux, this process adopts the
step's orphans, so it can find all of them without touching any other process.

The gate runs this file as the leader of a new process group: ``supervisor.py GRACE_S COMMAND...``.
After a SIGINT to that group, the step has GRACE_S seconds to clean up. SIGTERM or SIGHUP kills it
at once, and so does the death of the gate.
"""

import ctypes
import os
import signal
import sys
import time
from collections.abc import Iterator
from contextlib import suppress
from math import inf
from pathlib import Path

PR_SET_PDEATHSIG = 1
PR_SET_CHILD_SUBREAPER = 36
POLL_INTERVAL_S = 0.02


def _prctl(option: int, value: int) -> None:
    if ctypes.CDLL(None, use_errno=True).prctl(option, ctypes.c_ulong(value), 0, 0, 0):
        raise OSError(ctypes.get_errno(), "prctl failed")


def _children() -> Iterator[int]:
    for entry in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # The process has just exited, or belongs to another user.
            if b"\nPPid:\t%d\n" % os.getpid() in (entry / "status").read_bytes():
                yield int(entry.name)


class Supervisor:
    """The parent of a step's command and of its orphans."""

    def __init__(self, grace_s: float) -> None:
        self._grace_s = grace_s
        self._kill_at_s = inf

    def run(self, command: list[str]) -> int:
        """Return the command's exit code, once no process is left."""
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, self._set_deadline)
        if sys.platform == "linux":
            _prctl(PR_SET_CHILD_SUBREAPER, 1)
            _prctl(PR_SET_PDEATHSIG, signal.SIGTERM)
        ignored_by_python = (signal.SIGPIPE, signal.SIGXFSZ)
        main = os.posix_spawnp(command[0], command, os.environ, setsigdef=ignored_by_python)
        code = 1
        while True:
            try:
                process, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return code
            if process == main:
                main, code = -1, os.waitstatus_to_exitcode(status)  # Its ID may be reused.
                if self._kill_at_s == inf:  # Without an interrupt, nothing is cleaning up.
                    self._kill_at_s = 0
            elif not process:
                self._kill_if_due()
                time.sleep(POLL_INTERVAL_S)  # noqa: TID251 - polls the children and the deadline

    def _set_deadline(self, number: int, _frame: object) -> None:
        delay_s = self._grace_s if number == signal.SIGINT else 0
        self._kill_at_s = min(self._kill_at_s, time.monotonic() + delay_s)

    def _kill_if_due(self) -> None:
        """Kill the children. Theirs are then adopted, and killed by the next call."""
        if time.monotonic() >= self._kill_at_s:
            for child in _children():
                os.kill(child, signal.SIGKILL)


if __name__ == "__main__":
    sys.exit(Supervisor(float(sys.argv[1])).run(sys.argv[2:]))
