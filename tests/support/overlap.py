"""Run two commands so that the second one starts in the middle of the first."""

from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from threading import Event
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

from kvorum.util import directory_lock


def overlapping[T](
    first: Callable[[], T], second: Callable[[], T], *, at: tuple[object, str]
) -> tuple[T, T]:
    """Hold ``first`` at its first call of the attribute ``at``, and return both results.

    It continues once ``second`` has finished, or waits for a directory's lock.
    """
    original, may_continue = getattr(*at), Event()
    started: list[Future[T]] = []
    is_held = Event()

    def hold(*arguments: Any, **options: Any) -> Any:
        if not is_held.is_set():
            is_held.set()
            started.append(pool.submit(second))
            started[0].add_done_callback(lambda _: may_continue.set())
            assert may_continue.wait(60), "the second command neither finishes nor waits"
        return original(*arguments, **options)

    def poll(seconds: float) -> None:
        may_continue.set()
        Event().wait(seconds)

    # The clock stands still, so that the wait for the lock cannot expire on a busy machine.
    clock = SimpleNamespace(monotonic=lambda: 0.0, sleep=poll)
    with (
        patch.object(*at, hold),
        patch.object(directory_lock, "time", clock),
        ThreadPoolExecutor(1) as pool,
    ):
        return first(), started[0].result()
