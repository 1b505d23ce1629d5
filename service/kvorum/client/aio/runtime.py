"""How the async client's background work relates to its event loop.

A loop that shuts down cancels its tasks, and a started recipe then stops itself. The interface
mirrors ``sync.runtime``, because the generated modules use both.
"""

import asyncio
import os
import threading
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any

started: dict[Any, None] = {}
"""The runners of the recipes that run until they are stopped, in the order of their start."""


def owner() -> object:
    """Return the identity of this process and its running event loop, or None without a loop."""
    try:
        return os.getpid(), asyncio.get_running_loop()
    except RuntimeError:
        return None


def has_ended(other: Any) -> bool:
    """Return whether the work of this :func:`owner` can no longer run in this process."""
    pid, loop = other
    return bool(pid != os.getpid() or loop.is_closed())


def is_suspended(other: Any) -> bool:
    """Return whether the event loop of this :func:`owner` is not running at the moment."""
    return not other[1].is_running()


async def run_in[T](
    other: Any, work: Callable[[], Coroutine[Any, Any, T]], within_s: float
) -> T | None:
    """Run ``work`` in the event loop of this :func:`owner`, or here if that is suspended.

    Return None if another loop has not completed it after ``within_s``. The work then continues.
    """
    if other == owner() or is_suspended(other):
        return await work()
    running = asyncio.wrap_future(asyncio.run_coroutine_threadsafe(work(), other[1]))
    await asyncio.wait((running,), timeout=within_s)
    return running.result() if running.done() and not running.cancelled() else None


def current_caller() -> object:
    """Return the identity of the running task, or of the thread if it runs none."""
    with suppress(RuntimeError):  # A pool's thread can read a lock's properties.
        if (task := asyncio.current_task()) is not None:
            return task
    return threading.current_thread()


def may_be_pooled() -> bool:
    """Return False, because asyncio runs each job in a task of its own."""
    return False


def delays_exit() -> bool:
    """Return False, because a loop that shuts down cancels the running task."""
    return False


def defer_until_fork() -> bool:
    """Return False, because a server starts its event loops after it has forked."""
    return False


async def wait_for(event: asyncio.Event, within_s: float) -> bool:
    """Wait until ``event`` is set, and return False on timeout."""
    with suppress(TimeoutError):
        async with asyncio.timeout(within_s):
            await event.wait()
    return event.is_set()


def wait_in_property(_event: asyncio.Event, _within_s: float) -> None:
    """Do nothing, because a property cannot wait for a task."""
