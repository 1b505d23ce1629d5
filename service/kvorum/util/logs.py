"""Helpers for logging problems that recur, or that happen in the background."""

from asyncio import Future
from collections.abc import Callable, Hashable
from logging import Logger
from math import inf
from typing import Any, Final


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


LONG_S: Final = 60.0
BREAK_S: Final = 30.0
"""A condition that has not recurred for this long is considered resolved."""
KEYS_MAX: Final = 100


class RecurrenceTracker:
    """Distinguishes persistent conditions from transient ones, which need not be logged.

    Keys may come from unauthenticated peers, so at most ``KEYS_MAX`` are tracked at a time.
    """

    def __init__(self, clock_s: Callable[[], float]) -> None:
        self._clock_s = clock_s
        self._times: dict[Hashable, tuple[float, float]] = {}  # first and last occurrence

    def is_new(self, key: Hashable) -> bool:
        """Return whether ``key`` has not occurred for ``BREAK_S``. Call it before ``is_long``."""
        _, last_s = self._times.get(key, (0.0, -inf))
        return self._clock_s() - last_s > BREAK_S

    def is_long(self, key: Hashable) -> bool:
        """Record an occurrence of condition ``key``; return whether it has lasted ``LONG_S``."""
        now_s = self._clock_s()
        self._times = {k: times for k, times in self._times.items() if now_s - times[1] <= BREAK_S}
        first_s, _ = self._times.get(key, (now_s, now_s))
        if key in self._times or len(self._times) < KEYS_MAX:
            self._times[key] = first_s, now_s
        return now_s - first_s >= LONG_S

    def restart(self, key: Hashable) -> None:
        """Reset how long the condition ``key`` has lasted, so that it is logged once per period."""
        if key in self._times:
            self._times[key] = self._clock_s(), self._clock_s()


def log_failure(logger: Logger, level: int, message: str) -> Callable[[Future[Any]], None]:
    """Return a done callback that logs ``message`` and the error, if its future has failed."""

    def log(done: Future[Any]) -> None:
        if not done.cancelled() and (error := done.exception()) is not None:
            logger.log(level, message, extra={"why": str(error)})

    return log
