"""Wait for a condition with a deadline. Tests use these functions instead of sleeping."""

import asyncio
import threading
import time
from collections.abc import Awaitable, Callable


def eventually[T](what: str, condition: Callable[[], T | None], *, within_s: float = 60.0) -> T:
    """Poll ``condition`` and return its first true value. Fail after ``within_s``.

    The polls slow down, so that they do not take CPU time from the processes that are awaited.
    """
    deadline_s = time.monotonic() + within_s
    pause, pause_s = threading.Event(), 0.02
    while True:
        value = condition()
        if value:
            return value
        if time.monotonic() > deadline_s:
            raise AssertionError(f"not within {within_s} s: {what}; last seen: {value!r}")
        pause.wait(pause_s)
        pause_s = min(1.2 * pause_s, 0.2)


async def eventually_async[T](
    what: str, condition: Callable[[], Awaitable[T | None]], *, within_s: float = 40.0
) -> T:
    """Like :func:`eventually`, but for a ``condition`` that must be awaited."""
    loop = asyncio.get_running_loop()
    deadline_s = loop.time() + within_s
    while True:
        value = await condition()
        if value:
            return value
        if loop.time() > deadline_s:
            raise AssertionError(f"not within {within_s} s: {what}; last seen: {value!r}")
        await asyncio.sleep(0.02)


async def soon(
    condition: Callable[[], object], *, within_s: float = 60.0, poll_s: float = 0.001
) -> None:
    """Poll a cheap ``condition`` on the event loop. Raise TimeoutError after ``within_s``."""
    async with asyncio.timeout(within_s):
        while not condition():  # noqa: ASYNC110 - what tests look at has no event
            await asyncio.sleep(poll_s)


async def turns() -> None:
    """Run the event loop until all ready work is done."""
    for _ in range(100):
        await asyncio.sleep(0)
