"""Transactions with reads, and the results of their operations.

The reads of a transaction are not in the log. After it is applied, they run against the history at
the revision that its comparisons saw, so neither its own writes nor later ones affect them.
"""

import asyncio
from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import Compacted
from kvorum.mvcc.commands import Compare, DeleteOp, PutOp, RevivedLease
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, Outcome, RangePage, Status


class Get(Struct, frozen=True, gc=False):
    """A read of at most ``limit`` keys inside a transaction."""

    range: KeyRange
    limit: int

    @property
    def is_single(self) -> bool:
        """Whether the range contains exactly one possible key."""
        return self.range.end == self.range.start + b"\0"


type TxnOp = PutOp | DeleteOp | Get


class Transaction(Struct, frozen=True):
    """A transaction as a client sends it. Unlike the ``Txn`` command, it may contain reads."""

    request_id: str
    compares: Sequence[Compare]
    then: Sequence[TxnOp]
    orelse: Sequence[TxnOp] = ()
    revived: Sequence[RevivedLease] = ()  # Only a revert has these; see ``RevertTxn``.


class Deleted(Struct, frozen=True, gc=False):
    """The number of keys that a delete operation removed."""

    count: int


type TxnOpResult = RangePage | Deleted | None
"""The result of a read, a delete or a put, respectively."""


class TxnResult(Struct, frozen=True, gc=False):
    """The outcome of a transaction: SUCCESS if ``then`` ran, and OTHERWISE if ``orelse`` ran.

    ``results`` has one item per operation of that branch. Reads show the state before the
    transaction's writes. It is None if that state has been compacted, would take too long to
    reconstruct, or is too large for a response.
    """

    outcome: Outcome
    results: tuple[TxnOpResult, ...] | None


READ_BYTES_MAX: Final = 8 << 20
"""The approximate size that a transaction's ranges return in total, with at least one key each."""
RESULTS_BYTES_MAX: Final = 64 << 20
"""The hard limit for all its reads. A response is encoded without yielding to the event loop."""
PASSED_OVER_MAX: Final = 1 << 21
"""The limit on ranges times later revisions, since each range scans all later revisions."""
ITEMS_PER_SLICE: Final = 512
"""The work after which collecting results yields to the event loop."""
LIGHT_MAX: Final = 16
"""The most keys that are looked up without yielding. Each scans the key's later changes."""

_SUCCESS: Final = Status.SUCCESS
_OTHERWISE: Final = Status.OTHERWISE


def is_cheap_branch(ops: Iterable[TxnOp]) -> bool:
    """Return whether a transaction branch's results are cheap enough to compute synchronously.

    That means few reads and deletes, each of a single key.
    """
    looked_up = 0
    for op in ops:
        if isinstance(op, Get):
            if not op.is_single:
                return False
        elif not isinstance(op, DeleteOp):
            continue
        elif op.end is not None:
            return False
        looked_up += 1
    return looked_up <= LIGHT_MAX


def revision_before(outcome: Outcome) -> int:
    """Return the store's revision just before the command was applied."""
    return outcome.revision - 1 if outcome.changed else outcome.revision


class TxnReads:
    """Reconstructs the results of applied transactions from the history."""

    __slots__ = ("_machine",)

    def __init__(self, machine: StateMachine) -> None:
        self._machine = machine

    def light(self, outcome: Outcome, then: Sequence[TxnOp], orelse: Sequence[TxnOp]) -> TxnResult:
        """Compute an applied transaction's per-operation results without yielding to the loop.

        The branches must satisfy :func:`is_cheap_branch`.
        """
        ops, revision = branch_taken(outcome, then, orelse), revision_before(outcome)
        if not revision:
            return TxnResult(outcome, tuple(map(_empty_result, ops)))
        try:
            return TxnResult(outcome, tuple([self._result_of(op, revision) for op in ops]))
        except Compacted:
            return TxnResult(outcome, None)

    async def any(
        self, outcome: Outcome, then: Sequence[TxnOp], orelse: Sequence[TxnOp]
    ) -> TxnResult:
        """Compute an applied transaction's per-operation results, yielding to the loop at times."""
        ops, revision = branch_taken(outcome, then, orelse), revision_before(outcome)
        if not revision:  # To the state machine, revision 0 would mean the current one.
            return TxnResult(outcome, tuple(map(_empty_result, ops)))
        ranges = sum(not is_cheap_branch((op,)) for op in ops)
        if ranges * (self._machine.revision - revision) > PASSED_OVER_MAX:
            return TxnResult(outcome, None)
        try:
            return TxnResult(outcome, await self._results_of(ops, revision))
        except Compacted:
            return TxnResult(outcome, None)

    async def _results_of(
        self, ops: Sequence[TxnOp], revision: int
    ) -> tuple[TxnOpResult, ...] | None:
        """Return the results at ``revision``, or None if they exceed ``RESULTS_BYTES_MAX``."""
        size_bytes = work = 0
        results: list[TxnOpResult] = []
        for op in ops:
            if work >= ITEMS_PER_SLICE:
                work = 0
                await asyncio.sleep(0)
            bytes_max = max(1, READ_BYTES_MAX - size_bytes)
            if isinstance(op, DeleteOp) and op.end is not None:
                keys = KeyRange(op.key, op.end or None)
                result: TxnOpResult = await self._count_deleted(keys, op.limit, revision)
            else:
                result = self._result_of(op, revision, bytes_max)
            if isinstance(op, Get) and isinstance(result, RangePage):
                result = await self._complete_page(op, result, bytes_max)
                size_bytes += _size_of(result)
                if size_bytes > RESULTS_BYTES_MAX:
                    return None
            results.append(result)
            work += len(result.items) if isinstance(result, RangePage) else 1
            if result is not None:  # A read of the past also scans the later revisions.
                work += self._machine.revision - revision
        return tuple(results)

    async def _complete_page(self, op: Get, page: RangePage, bytes_max: int) -> RangePage:
        """Read further pages of a transaction's range read until it reaches its key or byte limit.

        A page at a past revision ends early if it skips many keys that were created later.
        """
        while page.more and len(page.items) < op.limit and _size_of(page) < bytes_max:
            assert page.last is not None, "a page that has more has scanned a key"
            await asyncio.sleep(0)
            rest = self._machine.range(
                KeyRange(page.last + b"\0", op.range.end),
                revision=page.revision,
                limit=op.limit - len(page.items),
                bytes_max=bytes_max - _size_of(page),
            )
            page = replace(rest, items=page.items + rest.items)
        return page

    async def _count_deleted(self, keys: KeyRange, limit: int, revision: int) -> Deleted:
        steps = self._machine.store.counting(keys, revision)
        count = next(steps)
        while count is None:
            await asyncio.sleep(0)
            count = next(steps)
        return Deleted(min(count, limit) if limit else count)

    def _result_of(self, op: TxnOp, revision: int, bytes_max: int = READ_BYTES_MAX) -> TxnOpResult:
        """Return the result at ``revision`` of an operation other than a range delete."""
        machine = self._machine
        if isinstance(op, Get):
            if op.is_single:  # A lookup is much faster than a range.
                key = op.range.start
                record = machine.get_at(key, revision)
                return RangePage(revision, () if record is None else ((key, record),), more=False)
            return machine.range(op.range, revision=revision, limit=op.limit, bytes_max=bytes_max)
        if isinstance(op, DeleteOp):
            return Deleted(0 if machine.get_at(op.key, revision) is None else 1)
        return None


def branch_taken(
    outcome: Outcome, then: Sequence[TxnOp], orelse: Sequence[TxnOp]
) -> Sequence[TxnOp]:
    """Return the transaction branch that ran, or no operations if it was rejected."""
    if outcome.status is _SUCCESS:
        return then
    return orelse if outcome.status is _OTHERWISE else ()


def _size_of(page: RangePage) -> int:
    return sum(len(key) + len(record.value) for key, record in page.items)


def _empty_result(op: TxnOp) -> TxnOpResult:
    """Return the result of a transaction operation on an empty store (revision 0)."""
    match op:
        case Get():
            return RangePage(0, (), more=False)
        case DeleteOp():
            return Deleted(0)
    return None
