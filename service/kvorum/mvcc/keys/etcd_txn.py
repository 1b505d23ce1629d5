"""The evaluation of transactions with etcd's semantics.

As in etcd, all comparisons and checks see the state before the transaction, including those of
nested transactions. The writes of the chosen branches then run in order, at one revision.

Comparisons differ from those of a ``Txn``. Values are compared as bytes, and leases by their
numbers. A missing key has 0 for all numbers, and fails every comparison of its value. An empty
range counts as a missing key.

Reads are not in the log. The outcome names the branches that ran, and only the node that received
the request builds a response, from that and from the events of the new revision.
"""

from collections.abc import Callable, Generator, Iterator
from operator import eq, gt, lt, ne
from typing import Final

from msgspec.structs import replace

from kvorum.mvcc.commands import (
    Compare,
    DeleteOp,
    EtcdTxn,
    Field,
    NestedOp,
    PutOp,
    ReadOp,
    UpdateOp,
    WriteOp,
)
from kvorum.mvcc.keys.store import StoreReads
from kvorum.mvcc.types import (
    OTHERWISE_MESSAGE,
    SUCCESS_MESSAGE,
    Branches,
    CommandRejected,
    KeyRange,
    Outcome,
    Record,
    Status,
    compacted_message,
    future_message,
    missing_key_message,
    missing_lease_message,
)
from kvorum.schemas.lease_ids import lease_number

RELATIONS: Final = (eq, ne, lt, gt)
"""The operators, indexed by ``Relation``."""
_PAGE_BYTES: Final = 8 << 20
_MISSING: Final = Record(b"", 0, 0, 0)
_FIELDS: Final[tuple[Callable[[Record], bytes | int], ...]] = (  # indexed by ``Field``
    lambda record: record.value,
    lambda record: record.version,
    lambda record: record.create_revision,
    lambda record: record.mod_revision,
    lambda record: lease_number(record.lease),
)


def holds(compare: Compare, record: Record | None) -> bool:
    """Evaluate a comparison on one key, whose record is None if it does not exist."""
    if record is None and compare.field is Field.VALUE:
        return False
    actual, operand = _FIELDS[compare.field](record or _MISSING), compare.operand
    return type(actual) is type(operand) and bool(RELATIONS[compare.relation](actual, operand))


class Decision:
    """The branches and writes that a transaction chooses in the state at ``revision``."""

    def __init__(self, store: Callable[[], StoreReads], has_lease: Callable[[str], bool]) -> None:
        """Start at the current revision. ``store`` is called again after every pause."""
        self._store = store
        self._has_lease = has_lease
        self._branches: list[bool] = []
        self._work = 0
        self.revision = store().revision
        self.writes: list[WriteOp] = []

    def evaluate(self, txn: EtcdTxn | NestedOp) -> Iterator[None]:
        """Evaluate a transaction in steps, without changing anything.

        Raises ``CommandRejected`` at the first operation that cannot be performed.
        """
        succeeded = True
        for compare in txn.compares:
            if compare.end is None:
                succeeded = holds(compare, self._get(compare.key))
            else:
                succeeded = yield from self._holds_in_range(compare)
            if not succeeded:
                break
        self._branches.append(succeeded)
        for op in txn.then if succeeded else txn.orelse:
            match op:
                case PutOp():
                    self._put(op)
                case DeleteOp():
                    self.writes.append(op)
                case UpdateOp():
                    self._update(op)
                case ReadOp():
                    self._check_revision(op.revision)
                case NestedOp():
                    yield from self.evaluate(op)

    def outcome(self, request_id: str, revision: int, time_ms: int, changed: int) -> Outcome:
        """Return the evaluated transaction's outcome, which names the branches that ran."""
        succeeded, *nested = self._branches
        status = Status.SUCCESS if succeeded else Status.OTHERWISE
        message = SUCCESS_MESSAGE if succeeded else OTHERWISE_MESSAGE
        result = Branches(tuple(nested)) if nested else None
        return Outcome(request_id, status, message, revision, time_ms, changed, result)

    def _get(self, key: bytes) -> Record | None:
        return self._store().get_at(key, self.revision)

    def _holds_in_range(self, compare: Compare) -> Generator[None, None, bool]:
        start, is_empty = compare.key, True
        step_keys = self._store().thresholds.step_keys
        while True:
            keys = KeyRange(start, compare.end or None)
            page = self._store().range(
                keys, revision=self.revision, limit=step_keys, bytes_max=_PAGE_BYTES
            )
            self._work += len(page.items)
            if page.more or self._work >= step_keys:
                self._work = 0
                yield
            for _, record in page.items:
                if not holds(compare, record):
                    return False
                is_empty = False
            if not page.more:
                return not is_empty or holds(compare, None)
            assert page.last is not None, "a truncated page has a last key"
            start = page.last + b"\0"

    def _put(self, put: PutOp) -> None:
        if put.lease and not self._has_lease(put.lease):
            raise CommandRejected(Status.LEASE_NOT_FOUND, missing_lease_message(put.lease))
        self.writes.append(put)

    def _update(self, op: UpdateOp) -> None:
        put, record = op.put, self._get(op.put.key)
        if record is None:
            raise CommandRejected(Status.KEY_NOT_FOUND, missing_key_message(put.key))
        if op.keeps_value:
            put = replace(put, value=record.value, content_type=record.content_type)
        if op.keeps_lease:  # If that lease has just expired, the key is about to go with it.
            self.writes.append(replace(put, lease=record.lease))
        else:
            self._put(put)

    def _check_revision(self, revision: int) -> None:
        """Require a revision that etcd clients may read, which means that its events remain."""
        oldest = min(self._store().compacted_revision + 1, self.revision)
        if revision > self.revision:
            raise CommandRejected(Status.FUTURE_REVISION, future_message(revision, self.revision))
        if revision < oldest:
            raise CommandRejected(Status.COMPACTED, compacted_message(revision, oldest))
