"""How the async client's background work relates to its event loop.

A loop that shuts down cancels its tasks, and a started recipe then stops itself. The interface
mirrors ``sync.runtime``, because the generated modules use both.
"""

import asyncio
import os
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
