"""Helpers for logging problems that recur, or that happen in the background."""

from asyncio import Future
from collections.abc import Callable, Hashable
from logging import Logger
from math import inf
from typing import Any


class Throttle:
    """Allows one log line per key in each ``interval_s``.

    Keys must come from a bounded set, such as members or kinds of errors, never from the network.
    """

    def __init__(self, interval_s: float, clock_s: Callable[[], float]) -> None:
        self._interval_s = interval_s
        self._clock_s = clock_s
        self._logged_s: dict[Hashable, float] = {}

    def is_due(self, key: Hashable = None) -> bool:
        return self._clock_s() - self._logged_s.get(key, -inf) >= self._interval_s

    def allows(self, key: Hashable = None) -> bool:
        """Return whether the caller should log now. If so, the next interval starts."""
        if is_due := self.is_due(key):
            self.restart(key)
        return is_due

    def restart(self, key: Hashable = None) -> None:
        self._logged_s[key] = self._clock_s()

    def reset(self, key: Hashable = None) -> bool:
        """Allow the next line at once. Return whether one was logged since the last reset."""
        return self._logged_s.pop(key, None) is not None


def log_failure(logger: Logger, level: int, message: str) -> "Callable[[Future[Any]], None]":
    """Return a done callback that logs ``message`` and the error, if its future has failed."""

    def log(done: "Future[Any]") -> None:
        if not done.cancelled() and (error := done.exception()) is not None:
            logger.log(level, message, extra={"why": str(error)})

    return log
