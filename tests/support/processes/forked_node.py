"""Run ``kvorum serve`` in a fork of a server process that has already imported kvorum.

Imports take most of a node's start-up, and the tests start hundreds of nodes. Forked nodes
share a hash seed, and skip the interpreter's start and shutdown. The tests of those, and the
smoke, end-to-end and chaos tests, execute a command instead.
"""

import logging
import multiprocessing
import os
import signal
import subprocess
import sys
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from kvorum.cli.main import main

_SERVER = multiprocessing.get_context("forkserver")
_SERVER.set_forkserver_preload(["__main__", __name__, "tests.support.processes.fork_server"])
_ENVIRON = dict(os.environ)


def can_fork(environ: Mapping[str, str]) -> bool:
    """Return whether ``environ`` leaves the interpreter's variables, such as PYTHONPATH, alone."""
    changed = environ.items() ^ _ENVIRON.items()
    return not any(name.startswith("PYTHON") for name, _ in changed)


class ForkedNode:
    """A node's process, with the methods of :class:`subprocess.Popen` that the tests use."""

    def __init__(self, environ: Mapping[str, str], log: Path) -> None:
        self._process = _SERVER.Process(target=_serve, args=(environ, log), daemon=True)
        self._process.start()
        assert self._process.pid is not None, "it has started"
        self.pid = self._process.pid

    @property
    def returncode(self) -> int | None:
        return self._process.exitcode

    def poll(self) -> int | None:
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        self._process.join(timeout)
        if self.returncode is None:
            raise subprocess.TimeoutExpired("kvorum serve", timeout or 0)
        return self.returncode

    def send_signal(self, number: int) -> None:
        if self.returncode is None:
            with suppress(ProcessLookupError):  # The server has not reported the exit yet.
                os.kill(self.pid, number)

    def terminate(self) -> None:
        self.send_signal(signal.SIGTERM)

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)


def _serve(environ: Mapping[str, str], log: Path) -> None:
    with log.open("ab") as file:
        os.dup2(file.fileno(), sys.stdout.fileno())
        os.dup2(file.fileno(), sys.stderr.fileno())
    os.environ.clear()
    os.environ.update(environ)
    try:
        sys.exit(main(["serve"]))
    finally:
        logging.shutdown()  # A forked process skips the exit handler that writes the queued lines.
