"""End the tasks of a test harness without losing their exceptions."""

import asyncio
from typing import Any


async def join(*tasks: asyncio.Future[Any]) -> None:
    """Wait for all the tasks, and then raise the first exception that is not a cancellation."""
    await asyncio.gather(*tasks, return_exceptions=True)
    for task in tasks:
        if not task.cancelled():
            task.result()


async def cancel_and_join(*tasks: asyncio.Future[Any]) -> None:
    for task in tasks:
        task.cancel()
    await join(*tasks)
