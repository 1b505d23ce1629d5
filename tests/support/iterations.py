"""Counts work per iteration of an event loop that runs in virtual time."""

import asyncio
from collections import Counter

from tests.simulator.virtual_time import VirtualTimeLoop


class Iterations:
    """``steps`` has the number of calls of :meth:`work` in each iteration that had any."""

    def __init__(self) -> None:
        loop = asyncio.get_running_loop()
        assert isinstance(loop, VirtualTimeLoop)
        self.steps = Counter[int]()
        self._loop = loop
        self._iteration = 0
        run_once = loop._run_once

        def run_and_count() -> None:
            self._iteration += 1
            run_once()

        loop._run_once = run_and_count

    def work(self, seconds: float) -> None:
        """Advance the clock at once, as code that keeps the CPU busy does."""
        self._loop._now_s += seconds
        self.steps[self._iteration] += 1
