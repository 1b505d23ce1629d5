"""A decorator that runs async tests in virtual time."""

import asyncio
import functools
from collections.abc import Callable, Coroutine

from tests.simulator.virtual_time import VirtualTimeLoop

__all__ = ["VirtualTimeLoop", "in_virtual_time"]


def in_virtual_time[**P](test: Callable[P, Coroutine[object, object, None]]) -> Callable[P, None]:
    """Wrap an async test so that it runs on a :class:`VirtualTimeLoop`."""

    @functools.wraps(test)
    def run(*args: P.args, **kwargs: P.kwargs) -> None:
        with asyncio.Runner(loop_factory=VirtualTimeLoop) as runner:
            runner.run(test(*args, **kwargs))

    return run
