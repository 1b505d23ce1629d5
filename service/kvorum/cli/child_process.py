"""The process that `kvorum lock` and `kvorum register` run: its start, signals and end."""

import os
import signal
import socket
import sys
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from time import monotonic
from types import FrameType
from typing import TextIO
lazy import ctypes
lazy import subprocess

from kvorum.cli.errors import CommandFailed
from kvorum.cli.process_tree import descendants, guarded, kill_on_windows
from kvorum.cli.signals import ENDING, FORWARDED, FROM_TERMINAL, handling
from kvorum.cli.stdio import Console

GRACE_S = 10.0
"""The time between SIGTERM and SIGKILL."""


class Child:
    """A running command. Any thread may signal it, and the main thread waits for it."""

    def __init__(self, process: subprocess.Popen[bytes], wait: Wait, console: Console) -> None:
        self.is_stopping = False
        """Whether the command was asked to end, by a signal or by :meth:`stop`."""
        self._process = process
        self._wait = wait
        self._streams = console.stdin, console.stdout, console.stderr

    def wait(self, on_signal: Callable[[int], None]) -> int:
        """Pass this process's signals to a function until the command exits. Return its code."""

        def received(number: int) -> None:
            self.is_stopping |= number in (*ENDING, *FROM_TERMINAL)
            on_signal(number)

        return self._wait(self._process, received)

    def forward(self, number: int) -> None:
        """Send a signal to the command, unless the terminal has done so."""
        if not any(_reaches_children(number, stream) for stream in self._streams):
            self._send(number)

    def stop(self) -> None:
        """Send SIGTERM, and SIGKILL if the command is still running after :data:`GRACE_S`.

        Windows has no such signals, so the command and its descendants are killed at once.
        """
        self.is_stopping = True
        if sys.platform == "win32":
            kill_on_windows(self._process.pid)
            self._process.terminate()
            return
        self._send(signal.SIGTERM)
        kill = threading.Timer(GRACE_S, self._send, (signal.SIGKILL,))
        kill.daemon = True
        kill.start()

    def _send(self, number: int) -> None:
        with suppress(PermissionError):  # It now runs as another user (sudo), so wait for its exit.
            self._process.send_signal(number)


@contextmanager
def running(
    command: Sequence[str], variables: Mapping[str, str], marker: str, console: Console
) -> Iterator[Child]:
    """Start a command with further environment variables. The block must wait for it.

    ``marker`` names a variable whose value is unique to this run, by which the guard finds orphans.
    If the command was asked to end, its descendants have also ended when the block is left.
    """
    with _waiting() as wait, guarded(f"{marker}={variables[marker]}") as watch:
        process = _start(command, variables)
        watch(process)
        child = Child(process, wait, console)
        yield child
        if child.is_stopping:
            terminate_descendants()


def _start(command: Sequence[str], variables: Mapping[str, str]) -> subprocess.Popen[bytes]:
    adopt()
    try:
        # Python marks its own descriptors close-on-exec, so only inherited ones are passed on.
        return subprocess.Popen(command, env={**os.environ, **variables}, close_fds=False)  # noqa: S603  # the user's own command
    except OSError as error:
        code = 127 if isinstance(error, FileNotFoundError) else 126  # the codes that shells use
        raise CommandFailed(code, f"{command[0]}: {error.strerror}") from error


# --- Signals ---------------------------------------------------------------------------------

type Wait = Callable[[subprocess.Popen[bytes], Callable[[int], None]], int]
"""A function that waits for a child, forwards signals, and returns a shell-style exit code."""


@contextmanager
def _waiting() -> Iterator[Wait]:
    """Catch signals and yield a function that waits for a child while forwarding them.

    Enter this before starting the child, so that a signal cannot kill only the parent. A blocking
    wait would miss a signal that arrives just before it, so the function reads signals, including
    SIGCHLD, from a wakeup socket.
    """

    def note(_number: int, _frame: FrameType | None) -> None:
        """Do nothing: the signal is read from the wakeup socket."""

    def wait(child: subprocess.Popen[bytes], forward: Callable[[int], None]) -> int:
        while child.poll() is None:
            for number in reader.recv(64):
                if number in FORWARDED:
                    forward(number)
            reap(child.pid)
        return child.returncode if child.returncode >= 0 else 128 - child.returncode

    if sys.platform == "win32":  # The console sends Ctrl-C and Ctrl-Break to the child, too.
        with handling(FORWARDED, note):
            yield lambda child, _forward: child.wait()
        return
    reader, writer = socket.socketpair()
    writer.setblocking(False)
    of_children = signal.signal(signal.SIGCHLD, note)
    with reader, writer, handling(FORWARDED, note):
        before = signal.set_wakeup_fd(writer.fileno(), warn_on_full_buffer=False)
        try:
            yield wait
        finally:
            signal.set_wakeup_fd(before)
            signal.signal(signal.SIGCHLD, of_children)


def _reaches_children(number: int, terminal: TextIO) -> bool:
    """Return whether the terminal has already sent this signal to the whole process group."""
    if number not in FROM_TERMINAL or not terminal.isatty():
        return False
    try:
        return os.tcgetpgrp(terminal.fileno()) == os.getpgrp()
    except OSError:  # not this process's controlling terminal
        return False


# --- Orphaned descendants (Linux only) -------------------------------------------------------

_PR_SET_CHILD_SUBREAPER = 36
_WNOTHREAD = 0x20000000
"""Ignore the children of other threads (see waitid(2)). Orphans go to the main thread."""


def adopt() -> None:
    """Become a subreaper, so that orphaned descendants are reparented here (see prctl(2))."""
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


def reap(child: int = 0) -> bool:
    """Reap exited children, except ``child``, whose exit code the caller still needs.

    Return True if any children remain. For a subreaper, False means that no descendant is running.
    The children of other threads do not count: a reaped check would seem to have succeeded.
    """
    if sys.platform != "linux":
        return False  # no orphans were adopted
    options = os.WEXITED | os.WNOHANG | os.WNOWAIT | _WNOTHREAD
    try:
        while (ended := os.waitid(os.P_ALL, 0, options)) is not None and ended.si_pid != child:
            os.waitpid(ended.si_pid, 0)
    except ChildProcessError:
        return False
    return True


def terminate_descendants() -> None:
    """Send SIGTERM to all descendants, and SIGKILL to those left after :data:`GRACE_S`.

    Return when :func:`reap` finds no children. Scanning ``/proc`` alone could miss a new process.
    """
    signalled: set[int] = set()
    pause = threading.Event()
    deadline_s = monotonic() + GRACE_S
    while reap():
        left = descendants([os.getpid()])
        is_late = monotonic() > deadline_s
        for process in left if is_late else left - signalled:
            # It may have exited, or run as another user (sudo) and have to exit by itself.
            with suppress(ProcessLookupError, PermissionError):
                os.kill(process, signal.SIGKILL if is_late else signal.SIGTERM)
        signalled |= left
        pause.wait(0.02)
