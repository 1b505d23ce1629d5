"""Following who leads: from the changes of the claims, without reading them again."""

import asyncio
from collections.abc import Callable
from typing import Generic, TypeVar

from kvorum.mvcc.types import Event
from kvorum.node.claims.queue import ClaimQueue, Item
from kvorum.node.watches.watch import Watch

Leader = TypeVar("Leader")


class LeaderWatch(Generic[Leader]):
    """For one reader, who closes it; front ends make it with what ``ClaimQueues.follow`` gives."""

    def __init__(
        self, queue: ClaimQueue, watch: Watch, show: Callable[[Item | None], Leader]
    ) -> None:
        """``watch`` begins right after the revision of ``queue``, which nobody else may change.

        ``show`` makes of the first claim, or of none, what is told; equal ones are told once.
        """
        self._queue = queue
        self._watch = watch
        self._show = show
        self.leader = show(queue.first())
        """As of the last call of :meth:`next`."""

    async def next(self, timeout_s: float) -> list[Leader]:
        """Every new leader, and every new value of one, in order; [] if there is none in time.

        Raises :class:`~kvorum.errors.WatchEnded`.
        """
        loop = asyncio.get_running_loop()
        deadline_s = loop.time() + timeout_s
        while True:
            changes = await self._watch.next(max(0, deadline_s - loop.time()))
            leaders = [self.leader for change in changes if self._changes_leader(change.events)]
            if leaders or not changes:
                return leaders

    def close(self) -> None:
        """May be called twice."""
        self._watch.close()

    def _changes_leader(self, events: tuple[Event, ...]) -> bool:
        for event in events:
            self._queue.apply(event)
        former, self.leader = self.leader, self._show(self._queue.first())
        return self.leader != former
