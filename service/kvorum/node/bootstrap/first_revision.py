"""Moves an empty store to revision 1, as etcd clients expect."""

from asyncio import Event
from typing import Final

from kvorum.mvcc.commands import Begin
from kvorum.mvcc.format_level import BEGIN_LEVEL
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.internal_writes import InternalWrites
from kvorum.node.consensus.proposals import Proposals

LEVEL_WAIT_S: Final = 2.0
"""How long to wait, once there is a leader, for a format level that supports ``Begin``.

Members that are down or run an older release can hold the version back indefinitely.
"""
_RETRY_S: Final = 0.5


class FirstRevision:
    """Moves an empty store to revision 1, because etcd clients treat revision 0 as an error.

    A node that serves the etcd API proposes this as early as possible, and is not ready until then.
    The first write thus creates revision 2, as in etcd.
    """

    def __init__(self, context: NodeContext, *, proposals: Proposals) -> None:
        self._machine = context.machine
        self._writes = InternalWrites("begin", context.options, proposals)
        self._leadership = context.leadership
        self._clock = context.clock
        self._settled = Event()
        self._until_s: float | None = None
        self._next_attempt_s = 0.0
        if not context.options.begins_at_one:
            self._settled.set()

    @property
    def is_awaited(self) -> bool:
        return not (self._settled.is_set() or self._machine.revision)

    async def settled(self) -> None:
        """Wait until an empty store has advanced to revision 1, as etcd clients require.

        Also return if the cluster's format level turns out to be too old for that.
        """
        if self.is_awaited:
            await self._settled.wait()

    def tick(self) -> None:
        if self._settled.is_set():
            return
        if self._machine.revision:
            self._settled.set()
            return
        if self._leadership.leader is None:
            return
        now_s = self._clock.monotonic_s()
        if self._until_s is None:
            self._until_s = now_s + LEVEL_WAIT_S
        if self._machine.level >= BEGIN_LEVEL:
            if now_s >= self._next_attempt_s:
                self._next_attempt_s = now_s + _RETRY_S
                self._writes.write(Begin)
        elif now_s >= self._until_s:
            self._settled.set()
