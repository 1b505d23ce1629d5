"""Clients of etcd take revision 0 for an error, so a store that they can reach begins at 1.

Whoever serves them proposes that as soon as it may, and is not ready before. So the first write
makes revision 2, as in etcd, whoever it comes from.
"""

from asyncio import Event
from typing import Final

from kvorum.mvcc.commands import Begin
from kvorum.mvcc.format_level import BEGIN_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.cluster.own_writes import OwnWrites
from kvorum.node.health.known_leader import KnownLeader
from kvorum.node.options import NodeOptions
from kvorum.node.ports import Clock
from kvorum.node.writes.proposals import Proposals

PATIENCE_S: Final = 2.0
"""Once there is a leader: members that are missing, or older, may keep the format level down."""
_AGAIN_S: Final = 0.5


class FirstRevision:
    """Looked after at every tick until there is one."""

    def __init__(
        self,
        options: NodeOptions,
        machine: StateMachine,
        *,
        proposals: Proposals,
        leadership: KnownLeader,
        clock: Clock,
    ) -> None:
        self._machine = machine
        self._writes = OwnWrites("begin", options, proposals)
        self._leadership = leadership
        self._clock = clock
        self._settled = Event()
        self._until_s: float | None = None
        self._again_s = 0.0
        if not options.begins_at_one:
            self._settled.set()

    @property
    def is_awaited(self) -> bool:
        return not (self._settled.is_set() or self._machine.revision)

    async def settled(self) -> None:
        """Until there is one, or it cannot be had without a change of some key."""
        if self.is_awaited:
            await self._settled.wait()

    def look(self) -> None:
        if self._settled.is_set():
            return
        if self._machine.revision:
            self._settled.set()
            return
        if self._leadership.leader is None:
            return
        now_s = self._clock.monotonic_s()
        if self._until_s is None:
            self._until_s = now_s + PATIENCE_S
        if self._machine.level >= BEGIN_LEVEL:
            if now_s >= self._again_s:
                self._again_s = now_s + _AGAIN_S
                self._writes.write(Begin)
        elif now_s >= self._until_s:
            self._settled.set()
