"""Signals and waits of long-running commands."""

import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from math import inf
from queue import Empty, SimpleQueue
from time import monotonic
from types import FrameType
from typing import Final

# --- Signals ---------------------------------------------------------------------------------


def _available(*names: str) -> tuple[signal.Signals, ...]:
    """Return the signals that this system has. Windows has SIGTERM, SIGINT and SIGBREAK."""
    return tuple(getattr(signal, name) for name in names if hasattr(signal, name))


ENDING = _available("SIGTERM", "SIGHUP", "SIGBREAK")
FROM_TERMINAL = _available("SIGINT", "SIGQUIT")
FORWARDED = (*ENDING, *FROM_TERMINAL, *_available("SIGUSR1", "SIGUSR2", "SIGWINCH"))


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


@contextmanager
def graceful_termination() -> Iterator[None]:
    """Raise :class:`Interrupted` on SIGTERM and SIGHUP, so that cleanup code runs."""

    def interrupt(number: int, _frame: FrameType | None) -> None:
        raise Interrupted(number)

    with handling(ENDING, interrupt):
        yield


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
