"""Waits that Ctrl-C can safely interrupt."""

from math import inf
from queue import Empty, SimpleQueue
from time import monotonic
from typing import Final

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
