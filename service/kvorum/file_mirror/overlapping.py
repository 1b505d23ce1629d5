"""Running the check in a second thread, while the main thread runs it too."""

from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from threading import Event

from kvorum.util.timed_commands import Finished

_HEAD_START_S = 0.05
"""If the command takes a lock or a port, the second run should be the one that fails."""


@contextmanager
def second_run(run: Callable[[Callable[[], bool]], Finished]) -> Iterator[Future[Finished]]:
    """Start ``run`` shortly after the block does, and cancel it when the block ends.

    ``run`` gets a function that returns True once it is cancelled.
    """
    cancelled = Event()

    def run_later() -> Finished:
        if cancelled.wait(_HEAD_START_S):
            return Finished(None, "was cancelled")
        return run(cancelled.is_set)

    with ThreadPoolExecutor(max_workers=1) as thread:
        try:
            yield thread.submit(run_later)
        finally:
            cancelled.set()
