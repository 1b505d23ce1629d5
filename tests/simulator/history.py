"""The history of client operations, and checks of the revisions in it."""

import operator
from collections.abc import Iterable, Sequence
from heapq import heappop, heappush

from msgspec import Struct

from kvorum.mvcc.types import Status
from tests.simulator.linearizability import Answer, Kind, Operation

ANSWERS = {
    Status.SUCCESS: Answer.OK,
    Status.KEY_NOT_FOUND: Answer.MISSING,
    Status.VALUE_MISMATCH: Answer.MISMATCH,
    Status.FULL: Answer.FULL,
}
"""Maps the status of a single-key write to its result in the history."""


class WrongAnswer(AssertionError):
    """A client received a response that a correct store could not have sent."""


class Read(Struct, frozen=True):
    """A value read at a store revision. ``value`` is None if the key did not exist."""

    key: str
    value: bytes | None
    revision: int


class Ended(Struct, frozen=True):
    """A write with a definite outcome, and its request ID."""

    request_id: str
    operation: Operation


class History:
    """The recorded operations of the single-key clients.

    ``operations`` holds linearizable reads and writes. ``reads`` also includes stale reads.
    ``refused`` holds the request IDs of writes that were definitely not applied.
    """

    def __init__(self) -> None:
        self.operations: list[Operation] = []
        self.ended: list[Ended] = []
        self.refused: list[str] = []
        self.reads: list[Read] = []

    def add_write(self, request_id: str, operation: Operation) -> None:
        if operation.result is not Answer.FULL:
            self.operations.append(operation)
        if not operation.is_open:
            self.ended.append(Ended(request_id, operation))

    def add_read(self, operation: Operation) -> None:
        self.operations.append(operation)
        value = operation.result if isinstance(operation.result, bytes) else None
        assert operation.revision is not None, "every read has a revision"
        self.reads.append(Read(operation.key, value, operation.revision))


def check_revisions(operations: Iterable[Operation], *, exact_times: bool = False) -> None:
    """Check that revisions are consistent with the real-time order of operations.

    A write that changed the store must have a unique revision, higher than any that was returned
    before the write started. Raises :class:`WrongAnswer`.

    An operation that starts at the instant when another ends is concurrent with it, because a real
    clock has a limited resolution. With ``exact_times``, it follows the other. In virtual time,
    that orders a client's write and the read that it sends right afterwards.
    """
    precedes = operator.le if exact_times else operator.lt
    completed = [o for o in operations if not o.is_open and o.revision is not None]
    _check_unique(completed)
    newest, newest_by = 0, None
    waiting: list[tuple[float, int, int]] = []  # A heap ordered by end time.
    for number, operation in sorted(enumerate(completed), key=lambda item: item[1].start):
        while waiting and precedes(waiting[0][0], operation.start):
            _, revision, earlier = heappop(waiting)
            if revision > newest:
                newest, newest_by = revision, completed[earlier]
        revision = operation.revision or 0
        if revision < newest + (1 if _changed_store(operation) else 0):
            raise WrongAnswer(
                f"revision {revision} after {newest} had been seen: {operation}; "
                f"before it {newest_by}"
            )
        assert operation.end is not None, "the operation has completed"
        heappush(waiting, (operation.end, revision, number))


def _check_unique(operations: Sequence[Operation]) -> None:
    makers: dict[int, Operation] = {}
    for operation in operations:
        if _changed_store(operation):
            other = makers.setdefault(operation.revision or 0, operation)
            if other is not operation:
                raise WrongAnswer(f"two writes created the same revision: {other} and {operation}")


def _changed_store(operation: Operation) -> bool:
    return operation.kind is not Kind.GET and operation.result is Answer.OK
