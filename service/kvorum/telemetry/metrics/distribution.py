"""A lock-free histogram for the request path.

``prometheus_client`` takes a lock and searches the buckets linearly, which costs 1.5 µs per
observation. Here only one thread updates each histogram, so a list and a binary search suffice.
"""

from bisect import bisect_left
from collections.abc import Sequence
from itertools import accumulate

from prometheus_client.utils import floatToGoString

LATENCY_BUCKETS_S = (
    *(250e-6, 500e-6, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064),
    *(0.128, 0.256, 0.512, 1.0, 2.0, 4.0, 8.0),
)
"""The buckets for requests, commits and round trips."""


class Distribution:
    """The bucket counts and the sum of a histogram.

    ``bounds`` are the inclusive upper bounds, in ascending order. A +Inf bucket is added.
    """

    __slots__ = ("_bounds", "_counts", "sum")

    def __init__(self, bounds: Sequence[float]) -> None:
        self._bounds = tuple(bounds)
        self._counts = [0] * (len(bounds) + 1)
        self.sum = 0.0

    def observe(self, value: float) -> None:
        self._counts[bisect_left(self._bounds, value)] += 1
        self.sum += value

    def observe_repeated(self, value: float, times: int) -> None:
        """Record the same value several times."""
        self._counts[bisect_left(self._bounds, value)] += times
        self.sum += value * times

    def buckets(self) -> list[tuple[str, float]]:
        """Return the cumulative counts by upper bound, as ``HistogramMetricFamily`` expects."""
        names = [*map(floatToGoString, self._bounds), "+Inf"]
        return list(zip(names, map(float, accumulate(self._counts)), strict=True))
