"""A limit on the CPU time of code that may not end, such as a user's regular expression."""

import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType

VALIDATION_CPU_S = 10.0
"""The CPU time in which a schema and a template must process the settings."""


class TookTooLong(BaseException):
    """The limit was reached. It is no ``Exception``, which the interrupted code might catch."""


@contextmanager
def cpu_limit(limit_s: float) -> Iterator[None]:
    """Raise :class:`TookTooLong` in the block, once the process has used this much CPU time.

    Only a signal interrupts a regular expression, so there is no limit on Windows, or outside the
    main thread.
    """
    if sys.platform == "win32" or threading.current_thread() is not threading.main_thread():
        yield
        return

    def interrupt(_number: int, _frame: FrameType | None) -> None:
        raise TookTooLong

    previous = signal.signal(signal.SIGVTALRM, interrupt)
    signal.setitimer(signal.ITIMER_VIRTUAL, limit_s)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)
        signal.signal(signal.SIGVTALRM, previous)
