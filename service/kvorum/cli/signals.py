"""Signals and waits of long-running commands, and cleanup of their child processes."""

import os
import signal
import socket
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from math import inf
from queue import Empty, SimpleQueue
from time import monotonic
from types import FrameType
from typing import Final, TextIO
lazy import ctypes
lazy import subprocess

from kvorum.cli.process_tree import descendants, kill_on_windows

# --- Orphaned descendants (Linux only) -------------------------------------------------------

GRACE_S = 10.0
"""The time between SIGTERM and SIGKILL."""

_PR_SET_CHILD_SUBREAPER = 36


def adopt() -> None:
    """Become a subreaper, so that orphaned descendants are reparented here (see prctl(2))."""
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


def reap(child: int = 0) -> bool:
    """Reap exited children, except ``child``, whose exit code the caller still needs.

    Return True if any children remain. For a subreaper, False means that no descendant is running.
    """
    if sys.platform != "linux":
        return False  # no orphans were adopted
    options = os.WEXITED | os.WNOHANG | os.WNOWAIT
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


# --- Signals ---------------------------------------------------------------------------------


def _available(*names: str) -> tuple[signal.Signals, ...]:
    """Return the signals that this system has. Windows has SIGTERM, SIGINT and SIGBREAK."""
    return tuple(getattr(signal, name) for name in names if hasattr(signal, name))


ENDING = _available("SIGTERM", "SIGHUP", "SIGBREAK")
FROM_TERMINAL = _available("SIGINT", "SIGQUIT")
FORWARDED = (*ENDING, *FROM_TERMINAL, *_available("SIGUSR1", "SIGUSR2"))


class Interrupted(KeyboardInterrupt):
    """A KeyboardInterrupt raised for a termination signal. ``code`` is the exit code."""

    def __init__(self, number: int) -> None:
        super().__init__()
        self.code = 128 + number


type Handler = Callable[[int, FrameType | None], None]


@contextmanager
def handling(numbers: tuple[signal.Signals, ...], handler: Handler) -> Iterator[None]:
    """Install a signal handler for the block. Ignored signals stay ignored, as under nohup.

    A program may run a command in another thread than the main one, which gets no signals.
    """
    if threading.current_thread() is not threading.main_thread():
        numbers = ()
    changed = [number for number in numbers if signal.getsignal(number) != signal.SIG_IGN]
    before = [(number, signal.signal(number, handler)) for number in changed]
    try:
        yield
    finally:
        for number, previous in before:
            signal.signal(number, previous)


type Wait = Callable[[subprocess.Popen[bytes], Callable[[int], None]], int]
"""A function that waits for a child, forwards signals, and returns a shell-style exit code."""


@contextmanager
def waiting() -> Iterator[Wait]:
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


def send(child: subprocess.Popen[bytes], number: int) -> None:
    with suppress(PermissionError):  # it now runs as another user (sudo), so wait for it to exit
        child.send_signal(number)


def stop(child: subprocess.Popen[bytes]) -> None:
    """Send SIGTERM to a child, and SIGKILL if it is still running after :data:`GRACE_S`.

    Windows has no such signals, so the child and its descendants are killed at once.
    """
    if sys.platform == "win32":
        kill_on_windows(child.pid)
        child.terminate()
        return
    send(child, signal.SIGTERM)
    kill = threading.Timer(GRACE_S, send, (child, signal.SIGKILL))
    kill.daemon = True
    kill.start()


@contextmanager
def graceful_termination() -> Iterator[None]:
    """Raise :class:`Interrupted` on SIGTERM and SIGHUP, so that cleanup code runs."""

    def interrupt(number: int, _frame: FrameType | None) -> None:
        raise Interrupted(number)

    with handling(ENDING, interrupt):
        yield


def reaches_children(number: int, terminal: TextIO) -> bool:
    """Return whether the terminal has already sent this signal to the whole process group."""
    if number not in FROM_TERMINAL or not terminal.isatty():
        return False
    try:
        return os.tcgetpgrp(terminal.fileno()) == os.getpgrp()
    except OSError:  # not this process's controlling terminal
        return False


# --- Waits that Ctrl-C can safely interrupt ------------------------------------------------

SIGNAL_POLL_S: Final = 0.2
"""The longest single wait. A signal that arrives just before a wait is handled after it."""


class InterruptibleEvent:
    """A replacement for ``threading.Event`` whose wait is safe to interrupt with Ctrl-C.

    If a signal arrives just before ``Event.wait`` blocks, it can fail with "release unlocked lock"
    or leave a lock held. Each notification ends one wait.
    """

    def __init__(self) -> None:
        self.is_set = False
        self._waits = SimpleQueue[None]()

    def set(self) -> None:
        """Set the flag and end one wait. Any thread may call this."""
        self.is_set = True
        self._waits.put(None)

    def wait(self, timeout_s: float | None = None) -> bool:
        """Wait for a notification. Return False on timeout."""
        end_s = inf if timeout_s is None else monotonic() + timeout_s
        while True:
            left_s = max(0.0, end_s - monotonic())
            try:
                self._waits.get(timeout=min(left_s, SIGNAL_POLL_S))
            except Empty:
                if left_s <= SIGNAL_POLL_S:
                    return False
            else:
                return True
