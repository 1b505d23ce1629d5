"""What the operations of a transaction met: found in history, for its answer.

A transaction's reads are no part of the log. They see the store as its comparisons saw it, at the
revision before its own, whatever came after it.
"""

import asyncio
from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import Compacted
from kvorum.mvcc.commands import Compare, DeleteOp, PutOp
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, Outcome, RangePage, Status


class Get(Struct, frozen=True, gc=False):
    """A read inside a transaction; at most ``limit`` keys."""

    range: KeyRange
    limit: int

    @property
    def is_single(self) -> bool:
        """It can find one key at most."""
        return self.range.end == self.range.start + b"\0"


TxnOp = PutOp | DeleteOp | Get


class Transaction(Struct, frozen=True):
    """A transaction as a client sends it. Unlike the ``Txn`` command, it may contain reads."""

    request_id: str
    compares: Sequence[Compare]
    then: Sequence[TxnOp]
    orelse: Sequence[TxnOp] = ()


class Deleted(Struct, frozen=True, gc=False):
    """How many keys a deletion inside a transaction met."""

    count: int


TxnOpResult = RangePage | Deleted | None
"""Of a read, of a deletion, of a put."""


class TxnResult(Struct, frozen=True, gc=False):
    """What a transaction did: ``outcome`` is SUCCESS (then) or OTHERWISE (else).

    ``results`` has one item for each operation of the branch that was taken, in its order.
    Reads show the state before the writes of the transaction. None: that is forgotten by now, takes
    too long to be looked for, or is too much for an answer.
    """

    outcome: Outcome
    results: tuple[TxnOpResult, ...] | None


READ_BYTES_MAX: Final = 8 << 20
"""Keys and values that the ranges of a transaction return, roughly, but one key each at least."""
RESULTS_BYTES_MAX: Final = 64 << 20
"""What all of its reads may return. An answer is encoded in one go: a larger one takes too long."""
PASSED_OVER_MAX: Final = 1 << 21
"""Revisions that the ranges of a transaction pass over, each all that came after it: more take too
long."""
ITEMS_PER_SLICE: Final = 512
"""After so many items or operations others have a turn."""
LIGHT_MAX: Final = 16
"""Keys that are looked up in one go: each passes over the changes that the key has had since."""

_SUCCESS: Final = Status.SUCCESS
_OTHERWISE: Final = Status.OTHERWISE


def is_light(ops: Iterable[TxnOp]) -> bool:
    """Whether few operations read or delete, and none of them more than one key."""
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
    """That of the store which the command met."""
    return outcome.revision - 1 if outcome.changed else outcome.revision


class TxnReads:
    """Reads of one state machine."""

    __slots__ = ("_machine",)

    def __init__(self, machine: StateMachine) -> None:
        self._machine = machine

    def light(self, outcome: Outcome, then: Sequence[TxnOp], orelse: Sequence[TxnOp]) -> TxnResult:
        """All in one go: for branches that are :func:`is_light`."""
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
        """Others have their turns in between: the revision stays, whatever comes after it."""
        ops, revision = branch_taken(outcome, then, orelse), revision_before(outcome)
        if not revision:  # asked for revision 0, the machine would show what is there now
            return TxnResult(outcome, tuple(map(_empty_result, ops)))
        ranges = sum(not is_light((op,)) for op in ops)
        if ranges * (self._machine.revision - revision) > PASSED_OVER_MAX:
            return TxnResult(outcome, None)
        try:
            return TxnResult(outcome, await self._results_of(ops, revision))
        except Compacted:
            return TxnResult(outcome, None)

    async def _results_of(
        self, ops: Sequence[TxnOp], revision: int
    ) -> tuple[TxnOpResult, ...] | None:
        """None if that is more than RESULTS_BYTES_MAX."""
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
            work += _work_of(result, revisions_since=self._machine.revision - revision)
        return tuple(results)

    async def _complete_page(self, op: Get, page: RangePage, bytes_max: int) -> RangePage:
        """Also behind many keys that did not exist then, where a page of the past ends early."""
        while page.more and len(page.items) < op.limit and _size_of(page) < bytes_max:
            assert page.last is not None, "it passed over something"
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
        """What ``op`` found at ``revision``; a single key is looked up, that is much quicker.

        Not for deletions of ranges.
        """
        machine = self._machine
        if isinstance(op, Get):
            if op.is_single:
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
    """The branch that was carried out; none if the transaction was refused."""
    if outcome.status is _SUCCESS:
        return then
    return orelse if outcome.status is _OTHERWISE else ()


def _size_of(page: RangePage) -> int:
    return sum(len(key) + len(record.value) for key, record in page.items)


def _work_of(result: TxnOpResult, revisions_since: int) -> int:
    """In items: a read of the past also looks at what came since."""
    if result is None:
        return 1
    items = len(result.items) if isinstance(result, RangePage) else 1
    return items + revisions_since


def _empty_result(op: TxnOp) -> TxnOpResult:
    """What an operation meets in the first transaction of a store."""
    match op:
        case Get():
            return RangePage(0, (), more=False)
        case DeleteOp():
            return Deleted(0)
    return None
