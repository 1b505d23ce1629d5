"""Symmetry reduction: states that differ only in node IDs are explored once.

This is sound if only IDs distinguish the nodes: all start in the same state, a core compares
members only for equality, and the bounds apply to the cluster as a whole. The order in which a core
iterates over members affects only the order of messages, which may arrive in any order. A model
whose nodes start in different roles cannot use it.
"""

from collections.abc import Sequence
from itertools import permutations

from kvorum.raft.types import NodeId
from tests.faults.exploration.canonical import Names


class Symmetry:
    """All permutations of the node IDs. Permutation 0 is the identity."""

    def __init__(self, ids: Sequence[NodeId], *, renames: bool = True) -> None:
        numbers = tuple(range(len(ids)))
        self.ways = tuple(permutations(numbers)) if renames else (numbers,)
        self.names: tuple[Names, ...] = tuple(
            {node: ids[way[at]] for at, node in enumerate(ids)} for way in self.ways
        )
        # The inverse permutations: for each position, the node that moves there.
        self.sources = tuple(tuple(way.index(place) for place in numbers) for way in self.ways)
        self._sorting: dict[tuple[int, ...], tuple[int, ...]] = {}

    def sorting(self, kinds: Sequence[int]) -> tuple[int, ...]:
        """Return the permutations that sort the nodes' kinds in ascending order.

        There is only one if all kinds differ. Equal kinds must be tried in every order.
        """
        ranks = sorted(kinds)
        pattern = tuple(map(ranks.index, kinds))
        ways = self._sorting.get(pattern)
        if ways is None:
            found = [n for n, s in enumerate(self.sources) if _ascends([kinds[at] for at in s])]
            # Without renaming, the identity is the only permutation.
            ways = self._sorting[pattern] = tuple(found) if len(self.ways) > 1 else (0,)
        return ways


def _ascends(kinds: Sequence[int]) -> bool:
    return list(kinds) == sorted(kinds)
