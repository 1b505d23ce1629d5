"""Writes whose outcomes are told to the audit log."""

from asyncio import Future
from collections.abc import Sequence
from functools import partial
from typing import Any

from kvorum.mvcc.commands import Command, Compare
from kvorum.mvcc.types import KeyRange, Outcome
from kvorum.node.audit.telling import Telling, Told, Whence, tell_end
from kvorum.node.waiter import Waiter
from kvorum.node.writes.txn_results import Get, TxnOp, TxnResult, branch_taken
from kvorum.node.writes.write_service import WriteService


class AuditedWrites(WriteService):
    def __init__(self, telling: Telling, *parts: Any, **named: Any) -> None:
        """``parts`` and ``named`` as of the base class."""
        super().__init__(*parts, **named)
        self._telling = telling

    def txn_for(
        self,
        waiter: Waiter[Outcome],
        request_id: str,
        compares: Sequence[Compare],
        then: Sequence[TxnOp],
        orelse: Sequence[TxnOp],
    ) -> None:
        if self._telling.has_reads:
            waiter = Told(partial(self._tell_reads, then, orelse, self._telling.whence()), waiter)
        super().txn_for(waiter, request_id, compares, then, orelse)

    async def txn(
        self,
        request_id: str,
        compares: Sequence[Compare],
        then: Sequence[TxnOp],
        orelse: Sequence[TxnOp],
    ) -> TxnResult:
        whence = self._telling.whence()
        result = await super().txn(request_id, compares, then, orelse)
        self._tell_reads(then, orelse, whence, result.outcome, None)
        return result

    def _tell_reads(
        self,
        then: Sequence[TxnOp],
        orelse: Sequence[TxnOp],
        whence: Whence,
        outcome: Outcome | None,
        _error: BaseException | None,
    ) -> None:
        """Of the branch that was taken; the command knows nothing of them."""
        taken = () if outcome is None else branch_taken(outcome, then, orelse)
        read = [op.range for op in taken if isinstance(op, Get)]
        if read:
            self._telling.read("txn", read, whence)

    def _queue(
        self,
        command: Command,
        waiter: Waiter[Outcome],
        weight: int = 1,
        reads: Sequence[KeyRange] = (),
    ) -> None:
        super()._queue(command, self._telling.told(command, waiter), weight, reads)

    def _submit(self, command: Command, reads: Sequence[KeyRange] = ()) -> "Future[Outcome]":
        telling, future = self._telling, super()._submit(command, reads)
        if telling.tells(command):
            ended = partial(telling.ended, command, telling.whence())
            future.add_done_callback(partial(tell_end, ended))
        return future
