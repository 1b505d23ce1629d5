"""The folders' histories in the order of their sizes, for cutting the largest to a fair size."""


class _Rank:
    __slots__ = ("folder", "size_bytes")

    def __init__(self, folder: bytes, size_bytes: int) -> None:
        self.folder = folder
        self.size_bytes = size_bytes


class SizeRanking:
    """Folders, sorted by size and then by name.

    Full histories are cut after nearly every entry, which changes only a few of them. The order is
    therefore kept, and not sorted again each time.
    """

    __slots__ = ("_order", "_ranks")

    def __init__(self) -> None:
        self._order: list[_Rank] = []
        self._ranks: dict[bytes, _Rank] = {}

    def update(self, folder: bytes, size_bytes: int) -> None:
        """Set a folder's size. One of size 0 is not listed."""
        former = self._ranks.get(folder)
        if former is not None:
            if former.size_bytes == size_bytes:
                return
            self._order.pop(self._count_below(former))
        if size_bytes:
            rank = self._ranks[folder] = _Rank(folder, size_bytes)
            self._order.insert(self._count_below(rank), rank)
        elif former is not None:
            del self._ranks[folder]

    def pop_largest(self) -> bytes:
        folder = self._order.pop().folder
        del self._ranks[folder]
        return folder

    def fair_size(self, excess_bytes: int) -> int:
        """Return the largest size to which all can be cut so that they lose ``excess_bytes``."""
        left_bytes, count = -excess_bytes, 0  # for the ``count`` largest ones together
        for rank in reversed(self._order):
            if count and rank.size_bytes * count <= left_bytes:
                break
            left_bytes += rank.size_bytes
            count += 1
        return left_bytes // count

    def _count_below(self, rank: _Rank) -> int:
        """Search the order. Once compiled, this is several times faster than ``bisect``."""
        order, size_bytes = self._order, rank.size_bytes
        low, high = 0, len(order)
        while low < high:
            middle = (low + high) // 2
            other = order[middle]
            if other.size_bytes < size_bytes or (
                other.size_bytes == size_bytes and other.folder < rank.folder
            ):
                low = middle + 1
            else:
                high = middle
        return low
