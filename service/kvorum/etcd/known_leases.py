"""Leases by the numbers that clients know, whichever front end granted them."""

import asyncio
from collections.abc import Iterable
from typing import Final, TypeVar

from kvorum.errors import LeaseNotFound
from kvorum.etcd.lease_numbers import lease_id, lease_number
from kvorum.mvcc.leases import Lease
from kvorum.node.reads.read_results import LeaseView
from kvorum.node.service import KvService

LEASES_PER_TURN: Final = 1000
FOUND_MAX: Final = 10_000
"""And so many that are not there."""

_T = TypeVar("_T")


class _Search:
    """One look at all leases, for all who wanted some when it began."""

    __slots__ = ("found", "is_over", "newest", "wanted")

    def __init__(self) -> None:
        self.wanted: set[int] = set()
        self.found: dict[int, str] = {}
        self.newest: Lease | None = None  # when it began
        self.is_over = False


class KnownLeases:
    """Of one node. Only a look at all leases finds one of another front end; its id is kept."""

    def __init__(self, node: KvService) -> None:
        self._node = node
        self._found: dict[int, str] = {}
        self._missed: dict[int, Lease] = {}  # with the newest one of those that were looked at
        self._next = _Search()
        self._looking = asyncio.Lock()

    def id_of(self, number: int) -> str:
        """Empty for 0, which is no lease; there need not be one with the id."""
        return self._found.get(number) or lease_id(number)

    def get(self, number: int) -> LeaseView | None:
        """As this node has it; None also for one that has to be searched for."""
        try:
            return self._node.lease(self.id_of(number))
        except LeaseNotFound:
            self._found.pop(number, None)
            return None

    def unknown(self, numbers: Iterable[int]) -> list[int]:
        """Those that have to be searched for."""
        return [number for number in numbers if number and self.get(number) is None]

    async def find(self, number: int) -> LeaseView | None:
        """Among all that were granted so far. Those who ask at once share one look."""
        await self._node.catch_up()
        if (lease := self.get(number)) is not None or number <= 0:
            return lease  # numbers of others are positive
        if self._is_missed(number):
            return None
        search = self._next
        search.wanted.add(number)
        async with self._looking:
            if not search.is_over:  # also if whoever looked before has given up
                await self._look(search)
        if number in search.found:
            _keep(self._found, number, search.found[number])
        elif search.newest is not None:
            _keep(self._missed, number, search.newest)
        return self.get(number)

    def _is_missed(self, number: int) -> bool:
        """A look did not find it, and it has not come since."""
        last = self._missed.pop(number, None)
        if last is not None:
            newest = self._node.newest_leases()
            for lease in reversed(newest):
                if lease is last:
                    self._missed[number] = newest[-1]
                    return True
                if lease_number(lease.id) == number:
                    break
        return False

    async def _look(self, search: _Search) -> None:
        if search is self._next:  # whoever comes from now on may want one that was passed
            self._next = _Search()
        search.newest = next(reversed(self._node.newest_leases()), None)
        after = ""
        while leases := self._node.leases(after, limit=LEASES_PER_TURN):
            for lease in leases:
                if (number := lease_number(lease.id)) in search.wanted:
                    search.found[number] = lease.id
            after = leases[-1].id
            await asyncio.sleep(0)  # a turn for others
        search.is_over = True


def _keep(memory: dict[int, _T], number: int, what: _T) -> None:
    """The oldest one makes room."""
    if len(memory) >= FOUND_MAX:
        del memory[next(iter(memory))]
    memory[number] = what
