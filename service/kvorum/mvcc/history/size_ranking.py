"""The folders' histories in the order of their sizes, for cutting the largest to a fair size."""

from bisect import bisect_left, insort


class SizeRanking:
    """Folders, sorted by size and then by name.

    Full histories are cut after nearly every entry, which changes only a few of them. The order is
    therefore kept, and not sorted again each time.
    """

    __slots__ = ("_order", "_ranks")

    def __init__(self) -> None:
        self._order: list[tuple[int, bytes]] = []
        self._ranks: dict[bytes, tuple[int, bytes]] = {}

    def update(self, folder: bytes, size_bytes: int) -> None:
        """Set a folder's size. One of size 0 is not listed."""
        former = self._ranks.pop(folder, None)
        if former is not None:
            del self._order[bisect_left(self._order, former)]
        if size_bytes:
            rank = self._ranks[folder] = (size_bytes, folder)
            insort(self._order, rank)

    def pop_largest(self) -> bytes:
        folder = self._order.pop()[1]
        del self._ranks[folder]
        return folder

    def fair_size(self, excess_bytes: int) -> int:
        """Return the largest size to which all can be cut so that they lose ``excess_bytes``."""
        left_bytes, count = -excess_bytes, 0  # for the ``count`` largest ones together
        for size_bytes, _ in reversed(self._order):
            if count and size_bytes * count <= left_bytes:
                break
            left_bytes += size_bytes
            count += 1
        return left_bytes // count
