"""Signals of long-running commands: they clean up and end, or pass the signal on."""

import ctypes
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from types import FrameType
from typing import TextIO

# --- orphans:
# Processes that a command started and left running: on Linux they are ended with it.

GRACE_S = 10.0
"""Between SIGTERM and SIGKILL."""

_PR_SET_CHILD_SUBREAPER = 36
_PROC = Path("/proc")


def adopt() -> None:
    """From now on orphans among this process's descendants become its children (prctl(2))."""
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


def reap(child: int = 0) -> bool:
    """Reap adopted children that have ended, except ``child``: its exit code is still needed.

    True while there are children: a running descendant is a child or below one.
    """
    if sys.platform != "linux":
        return False  # nobody was adopted
    options = os.WEXITED | os.WNOHANG | os.WNOWAIT
    try:
        while (ended := os.waitid(os.P_ALL, 0, options)) is not None and ended.si_pid != child:
            os.waitpid(ended.si_pid, 0)
    except ChildProcessError:
        return False
    return True


def end_all() -> None:
    """SIGTERM to all descendants, SIGKILL to those that are left after :data:`GRACE_S`.

    Returns once there is none. Reading ``/proc`` alone could miss a process that was just made.
    """
    told: set[int] = set()
    pause = threading.Event()
    deadline_s = time.monotonic() + GRACE_S
    while reap():
        left = set(_descendants())
        is_late = time.monotonic() > deadline_s
        for process in left if is_late else left - told:
            _send(process, signal.SIGKILL if is_late else signal.SIGTERM)
        told |= left
        pause.wait(0.02)


def _send(process: int, number: signal.Signals) -> None:
    try:
        os.kill(process, number)
    except (ProcessLookupError, PermissionError):
        return  # it has ended; or it runs as another user (sudo), and ends by itself


def _descendants() -> Iterator[int]:
    """Of this process, those that run."""
    children: dict[int, list[int]] = {}
    for stat in _PROC.glob("[0-9]*/stat"):
        try:
            state, parent = stat.read_text(errors="replace").rpartition(")")[2].split()[:2]
        except OSError:
            continue  # it has ended meanwhile
        if state not in "ZX":
            children.setdefault(int(parent), []).append(int(stat.parent.name))
    found = [os.getpid()]
    for process in found:
        found += children.get(process, ())
    yield from found[1:]


# --- signals

ENDING = (signal.SIGTERM, signal.SIGHUP)
FORWARDED = (*ENDING, signal.SIGINT, signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2)
FROM_TERMINAL = (signal.SIGINT, signal.SIGQUIT)


class Interrupted(KeyboardInterrupt):
    """Asked to end by a signal other than Ctrl-C; ``code`` is the exit code for it."""

    def __init__(self, number: int) -> None:
        super().__init__()
        self.code = 128 + number


Handler = Callable[[int, FrameType | None], None]


@contextmanager
def handling(numbers: tuple[signal.Signals, ...], handler: Handler) -> Iterator[None]:
    """Handle these signals within the block; ignored ones stay ignored (nohup)."""
    changed = [number for number in numbers if signal.getsignal(number) != signal.SIG_IGN]
    before = [(number, signal.signal(number, handler)) for number in changed]
    try:
        yield
    finally:
        for number, previous in before:
            signal.signal(number, previous)


Wait = Callable[["subprocess.Popen[bytes]", Callable[[int], None]], int]
"""For a child, forwarding signals to it; gives its exit code, as shells do."""


@contextmanager
def waiting() -> Iterator[Wait]:
    """Enter before the child is started, so that no signal ends this process alone.

    A blocking wait would miss a signal that arrives right before it. So signals write to a
    socket, which is waited for; the child's end is a signal too.
    """

    def note(_number: int, _frame: FrameType | None) -> None:
        """The socket has it."""

    def wait(child: "subprocess.Popen[bytes]", forward: Callable[[int], None]) -> int:
        while child.poll() is None:
            for number in reader.recv(64):
                if number in FORWARDED:
                    forward(number)
            reap(child.pid)
        return child.returncode if child.returncode >= 0 else 128 - child.returncode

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


@contextmanager
def ending_in_order() -> Iterator[None]:
    """SIGTERM and SIGHUP raise :class:`Interrupted`, as Ctrl-C raises KeyboardInterrupt."""

    def interrupt(number: int, _frame: FrameType | None) -> None:
        raise Interrupted(number)

    with handling(ENDING, interrupt):
        yield


def reaches_children(number: int, terminal: TextIO) -> bool:
    """Whether a signal comes from the keyboard, which sends it to all of the foreground."""
    if number not in FROM_TERMINAL or not terminal.isatty():
        return False
    try:
        return os.tcgetpgrp(terminal.fileno()) == os.getpgrp()
    except OSError:  # it is not the one that controls this process
        return False
