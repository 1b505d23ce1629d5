"""The clock by which leases expire, and the timeouts that follow a recent outage."""

import math
import time
from collections.abc import Callable, Iterator
from functools import partial

BRIEF_S = 0.1
"""The timeout for a cleanup call if the cluster has just failed to respond."""


def lease_clock() -> float:
    """Return monotonic seconds that, like the cluster's time, include time spent suspended."""
    return _CLOCK()


_CLOCK: Callable[[], float] = time.monotonic
if hasattr(time, "clock_gettime"):  # On macOS, CLOCK_MONOTONIC includes suspend.
    _CLOCK = partial(time.clock_gettime, getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))

CLOCK_POLL_S = 1.0
"""How often waiters check the lease clock. Timers of events stop while the machine is suspended."""


def sleep_intervals(seconds: float) -> Iterator[float]:
    """Yield sleep durations until ``seconds`` have passed on the lease clock.

    It yields about ten at most, because a process may keep thousands of leases alive.
    """
    over_s, interval_s = lease_clock() + seconds, max(CLOCK_POLL_S, seconds / 10)
    while (left_s := over_s - lease_clock()) > 0:
        yield min(left_s, interval_s)


class RecentOutage:
    """Whether a client has just waited for the cluster in vain, while starting or stopping.

    An application does both for several recipes in a row, and only the first should wait in full.
    """

    _REMEMBERED_S = 5.0

    def __init__(self) -> None:
        self._until_s = -math.inf

    def timeout_s(self, full_s: float) -> float:
        return min(full_s, BRIEF_S) if lease_clock() < self._until_s else full_s

    def timed_out(self) -> None:
        if (now_s := lease_clock()) >= self._until_s:
            self._until_s = now_s + self._REMEMBERED_S

    def succeeded(self) -> None:
        self._until_s = -math.inf
