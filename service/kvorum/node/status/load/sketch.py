"""A top-k sketch, which finds the heaviest of any number of items in bounded memory."""

from collections.abc import Hashable
from operator import add
from typing import Generic, TypeVar

from kvorum.node.status.load.types import Usage, total_of

_Item = TypeVar("_Item", bound=Hashable)


class TopK(Generic[_Item]):
    """The Space-Saving algorithm (Metwally et al., 2005), evicting half of the table at a time.

    A new item inherits the highest cost that was ever evicted, so a steady item displaces those
    that came only once. ``usages`` has what was added since each item last entered the table, and
    ``evicted`` the rest.
    """

    def __init__(self, items_max: int) -> None:
        self.usages: dict[_Item, Usage] = {}
        self.evicted = Usage()
        self._items_max = items_max
        self._costs: dict[_Item, float] = {}
        self._floor = 0.0

    def add(self, item: _Item, usage: Usage, cost: float) -> None:
        known = self.usages.get(item)
        if known is not None:
            self.usages[item] = Usage(*map(add, known, usage))
            self._costs[item] += cost
            return
        if len(self.usages) >= self._items_max:
            self._evict()
        self.usages[item] = usage._replace(sampled=1) if self._floor else usage
        self._costs[item] = self._floor + cost

    def decay(self, factor: float) -> None:
        """Scale all costs, so that recent items can displace those that were heavy long ago."""
        self._costs = {item: cost * factor for item, cost in self._costs.items()}
        self._floor *= factor

    def _evict(self) -> None:
        lightest = sorted(self._costs, key=self._costs.__getitem__)[: self._items_max // 2]
        self._floor = max(self._costs.pop(item) for item in lightest)
        self.evicted = total_of((self.evicted, *map(self.usages.pop, lightest)))
