"""Replicates the origin that `kvorum snapshot restore` has left in this node's data directory."""

from kvorum.mvcc.commands import Introduce
from kvorum.mvcc.member_records import restore_record_id
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.internal_writes import InternalWrites
from kvorum.node.consensus.proposals import Proposals


class OriginRecord:
    """Keeps the record in the replicated state, so that later members and backups have it too.

    Each membership change drops it (:mod:`kvorum.mvcc.member_records`).
    """

    def __init__(self, context: NodeContext, *, proposals: Proposals) -> None:
        self._context = context
        self._record = context.options.restore_origin
        self._writes = InternalWrites("origin", context.options, proposals)
        self._next_attempt_s = 0.0

    def tick(self) -> None:
        context = self._context
        if not self._record or restore_record_id(self._record) in context.machine.members:
            self._next_attempt_s = 0.0
            return
        now_s = context.clock.monotonic_s()
        if context.leadership.leader is not None and now_s >= self._next_attempt_s:
            self._next_attempt_s = now_s + context.options.request_timeout_s
            self._writes.write(Introduce, restore_record_id(self._record), "", "")
