"""Daemon threads that ``threading`` does not track, so that forks and gevent cannot confuse it."""

import _thread
from collections.abc import Callable
from typing import Any

_START_TIMEOUT_S = 1.0
"""Ends the wait in a child that a signal handler forks meanwhile, since it lacks the new thread."""


def _current(name: str) -> Any:
    return getattr(_thread, name)


def start_thread(work: Callable[[], object], primitive: Callable[[str], Any] = _current) -> None:
    """Run ``work`` on a new thread, and return once the thread is running.

    Python before 3.11.6 aborts if a thread first runs while the interpreter exits (gh-108987).

    ``primitive`` returns a function of ``_thread`` by its name. Raises ``RuntimeError`` if the
    interpreter is exiting, or the process is at its thread limit.
    """
    is_running = primitive("allocate_lock")()
    is_running.acquire()

    def run() -> None:
        is_running.release()
        work()

    primitive("start_new_thread")(run, ())
    is_running.acquire(timeout=_START_TIMEOUT_S)
