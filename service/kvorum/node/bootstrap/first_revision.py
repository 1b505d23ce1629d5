"""Moves an empty store to revision 1, as etcd clients expect."""

from typing import Final

from kvorum.mvcc.commands import Begin
from kvorum.mvcc.format_level import BEGIN_LEVEL
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.internal_writes import InternalWrites
from kvorum.node.consensus.proposals import Proposals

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
        self._begins_at_one = context.options.begins_at_one
        self._next_attempt_s = 0.0

    @property
    def is_awaited(self) -> bool:
        return self._begins_at_one and not self._machine.revision

    def tick(self) -> None:
        if not self.is_awaited or self._machine.level < BEGIN_LEVEL:
            return
        now_s = self._clock.monotonic_s()
        if self._leadership.leader is not None and now_s >= self._next_attempt_s:
            self._next_attempt_s = now_s + _RETRY_S
            self._writes.write(Begin)
