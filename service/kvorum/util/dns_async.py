"""The resolver of :mod:`kvorum.util.dns` for asyncio."""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import suppress

from kvorum.util.dns import Addresses, BaseResolver, Name


class AsyncResolver(BaseResolver[asyncio.Event]):
    """A resolver for one event loop.

    It does not use the loop's executor, which may be busy, and which delays exit while it runs.
    """

    def _new_event(self) -> tuple[asyncio.Event, Callable[[], object]]:
        event, loop = asyncio.Event(), asyncio.get_running_loop()

        def wake() -> None:
            with suppress(RuntimeError):  # The loop is closed, so no task is waiting.
                loop.call_soon_threadsafe(event.set)

        return event, wake

    async def resolve(
        self,
        name: Name,
        within_s: float,
        *,
        can_verify: bool,
        needs_lookup: Callable[[], bool] = lambda: False,
    ) -> AsyncGenerator[Addresses]:
        """Yield addresses until the caller has connected and stops. Raise ``LookupFailed``."""
        for step in self._steps(name, within_s, can_verify=can_verify, needs_lookup=needs_lookup):
            if isinstance(step, Addresses):
                yield step
            else:
                with suppress(TimeoutError):
                    async with asyncio.timeout(step.seconds):
                        await step.event.wait()
