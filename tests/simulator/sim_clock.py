"""Simulated clocks that drift and jump independently on each node."""

from asyncio import AbstractEventLoop


class LoopClock:
    """The true time of the simulation, taken from the event loop."""

    def __init__(self, loop: AbstractEventLoop) -> None:
        self._loop = loop

    def monotonic_s(self) -> float:
        return self._loop.time()


class SkewedClock:
    """A node's monotonic clock, with its own offset and rate."""

    def __init__(self, true: LoopClock, offset_s: float) -> None:
        self._true = true
        self._rate = 1.0
        self._since_s = true.monotonic_s()
        self._shown_s = offset_s

    def monotonic_s(self) -> float:
        return self._shown_s + (self._true.monotonic_s() - self._since_s) * self._rate

    def drift(self, rate: float) -> None:
        """Advance by ``rate`` seconds per true second from now on."""
        assert rate > 0, "a monotonic clock does not go back"
        self.leap(0.0)
        self._rate = rate

    def leap(self, seconds: float) -> None:
        """Jump forward, as after the migration of a virtual machine."""
        assert seconds >= 0, "a monotonic clock does not go back"
        self._shown_s = self.monotonic_s() + seconds
        self._since_s = self._true.monotonic_s()
