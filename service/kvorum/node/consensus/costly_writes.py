"""Flow control for writes that take much longer to apply than to replicate.

A transaction of 70 bytes can compare a million keys. Such writes commit much faster than they are
applied, and everything behind them in the log waits, including the expiry of leases. So each node
keeps only a few of them in flight. The others are *held* outside the log, where cheaper writes
overtake them, and where a timeout means that they were certainly not applied.
"""

from collections import deque
from collections.abc import Iterable
from typing import Final, Generic, Protocol, TypeVar

from kvorum.mvcc.types import Outcome

BATCHES_MAX: Final = 4
"""No write is released while those in flight weigh as much as this many full batches."""


class PendingWrite(Protocol):
    request_id: str
    weight: int
    queued: bool
    is_held: bool

    def is_done(self) -> bool: ...


_Write = TypeVar("_Write", bound=PendingWrite)


class CostlyWrites(Generic[_Write]):
    """The costly writes of one node, from their submission until they have been applied."""

    def __init__(self, batch_weight_max: int) -> None:
        self._weight_max = BATCHES_MAX * batch_weight_max
        self.held: deque[_Write] = deque()
        self.in_flight: list[_Write] = []

    def hold(self, write: _Write) -> None:
        write.is_held = True
        self.held.append(write)

    def on_applied(self, outcomes: Iterable[Outcome]) -> None:
        applied = {outcome.request_id for outcome in outcomes}
        self.in_flight = [write for write in self.in_flight if write.request_id not in applied]

    def release(self) -> list[_Write]:
        """Return the oldest held writes that may be proposed now, or that no client waits for.

        A write that has timed out in the log still counts, because it is still to be applied.
        """
        self.in_flight = [
            write for write in self.in_flight if not (write.queued and write.is_done())
        ]
        weight = sum(write.weight for write in self.in_flight)
        released: list[_Write] = []
        while self.held and (weight < self._weight_max or self.held[0].is_done()):
            write = self.held.popleft()
            write.is_held = False
            released.append(write)
            if not write.is_done():
                weight += write.weight
                self.in_flight.append(write)
        return released
