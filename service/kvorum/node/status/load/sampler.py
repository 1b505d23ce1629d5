"""Chooses the requests that are accounted. It runs for every request, so it must stay cheap.

A request has one *unit*, plus one for each 4 KiB that it transfers. Each unit is selected with
probability 1/stride, and a request with a selected unit counts for the inverse of its own
probability. Sums are therefore unbiased, and larger requests are selected more often. The gaps are
random, so that clients that take turns cannot hide behind each other.

The stride follows the request rate, which keeps the cost per second constant. On a quiet node it is
1, and all figures are exact.
"""

from math import ceil, log
from random import Random
from typing import Final

from kvorum.node.status.load.slow_log import SlowLog

SAMPLES_PER_S: Final = 128
EXACT_BYTES: Final = 256 << 10
"""Requests of this size are always accounted, which costs little compared with serving them."""
_UNIT_BITS: Final = 12


class Sampler:
    """Returns the weight of each request. If it is not 0, the caller must record the request."""

    def __init__(self, slow_log: SlowLog, random: Random) -> None:
        self._slow_log = slow_log
        self._slow_s = slow_log.slow_s
        self._large_bytes = slow_log.large_bytes
        self._small_bytes = min(1 << _UNIT_BITS, slow_log.large_bytes)
        self._random = random
        self._stride = 1.0
        self._gap = 0  # the units until the next selected one
        self._start_s = 0.0  # of the period, which ends after a second or when its samples are used
        self._end_s = 0.0
        self._samples = 0

    def request(self, size_bytes: int, seconds: float, now_s: float) -> float:
        """Weigh a completed request. One that will be logged has weight 1."""
        if (  # the usual case, without a further call
            self._gap > 1
            and size_bytes < self._small_bytes
            and seconds < self._slow_s
            and now_s < self._end_s
        ):
            self._gap -= 1
            return 0.0
        is_notable = seconds >= self._slow_s or size_bytes >= self._large_bytes
        if is_notable and self._slow_log.reserve(size_bytes, now_s):
            return 1.0
        return self.message(size_bytes, now_s)

    def message(self, size_bytes: int, now_s: float) -> float:
        """Weigh a message of a stream, which is never logged."""
        if size_bytes >= EXACT_BYTES:
            return 1.0
        if now_s >= self._end_s:
            self._adapt(now_s)
        units = 1 + (size_bytes >> _UNIT_BITS)
        self._gap -= units
        if self._gap > 0:
            return 0.0
        weight = 1 / (1 - (1 - 1 / self._stride) ** units)
        self._samples += 1
        if self._samples >= 2 * SAMPLES_PER_S:
            self._adapt(now_s)
        else:
            self._draw_gap()
        return float(weight)

    def _adapt(self, now_s: float) -> None:
        """Start a new period, with the stride that would have suited the last one."""
        factor = self._samples / SAMPLES_PER_S / max(now_s - self._start_s, 0.25)
        has_paused = now_s > self._end_s + 1
        self._stride = 1.0 if has_paused else max(1.0, self._stride * factor)
        self._start_s, self._end_s, self._samples = now_s, now_s + 1, 0
        self._draw_gap()

    def _draw_gap(self) -> None:
        """Draw from the geometric distribution, which may be restarted at any time without bias."""
        if self._stride == 1:
            self._gap = 1
        else:
            self._gap = ceil(log(1 - self._random.random()) / log(1 - 1 / self._stride))
