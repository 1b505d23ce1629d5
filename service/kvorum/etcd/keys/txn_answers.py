"""The answer to a transaction: what each operation met, found in history.

Operations see what those before them did. Each key is written once at most, so what it held is
found at the transaction's own revision if it was written by then, and else at the one before.
"""

from collections.abc import Iterable

from kvorum.errors import KvorumError
from kvorum.etcd.errors import Refusal
from kvorum.etcd.key_ranges import key_range, split, union
from kvorum.etcd.keys.local_state import SLICE_KEYS, LocalState, Part
from kvorum.etcd.keys.ranges import Ranges
from kvorum.etcd.keys.turns import Building, Reservation, Steps
from kvorum.etcd.pairs import fill_pair, size_of_pairs
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.types import KeyRange, single_key
from kvorum.node.writes.txn_results import RESULTS_BYTES_MAX


class TxnAnswer:
    """Tells what one transaction did; ``before`` and ``after`` are the store's revisions.

    ``branches`` says of it, and of all within it that were met, whether their comparisons held.
    """

    __slots__ = (
        "_after",
        "_before",
        "_branches",
        "_is_sorted",
        "_ranges",
        "_reservation",
        "_seen",
        "_size_bytes",
        "_state",
        "_work",
        "_written",
    )

    def __init__(
        self,
        state: LocalState,
        ranges: Ranges,
        branches: Iterable[bool],
        *,
        before: int,
        after: int,
    ) -> None:
        self._state = state
        self._ranges = ranges
        self._reservation = Reservation()
        self._branches = iter(branches)
        self._before = self._seen = before
        self._after = after
        self._written: list[KeyRange] = []
        self._is_sorted = True  # a union of ranges, that is
        self._size_bytes = self._work = 0

    def steps(self, request: pb.TxnRequest, header: pb.ResponseHeader) -> Building[pb.TxnResponse]:
        """Raises ``Compacted`` if what it read is forgotten by now, and ``CallFailed``."""
        response = pb.TxnResponse(header=header)
        yield from self._txn(request, response)
        return response

    def _txn(self, request: pb.TxnRequest, told: pb.TxnResponse) -> Building[None]:
        """Messages are filled where they are: to copy them takes several times as long."""
        told.succeeded = next(self._branches)
        for op in request.success if told.succeeded else request.failure:
            yield from self._op(op, told.responses.add())
            self._work += 1
            if self._work >= SLICE_KEYS:
                self._work = 0
                yield None

    def _op(self, op: pb.RequestOp, told: pb.ResponseOp) -> Building[None]:
        match op.WhichOneof("request"):
            case "request_range":
                yield from self._range(op.request_range, told.response_range)
            case "request_put":
                yield from self._put(op.request_put, told.response_put)
            case "request_delete_range":
                yield from self._delete(op.request_delete_range, told.response_delete_range)
            case _:
                told.response_txn.header.SetInParent()  # there, but empty
                yield from self._txn(op.request_txn, told.response_txn)

    def _range(self, request: pb.RangeRequest, told: pb.RangeResponse) -> Building[None]:
        keys = key_range(request.key, request.range_end)
        parts = ((keys, request.revision),) if request.revision > 0 else self._parts(keys)
        header = pb.ResponseHeader(revision=self._seen)
        data = yield from self._ranges.answer(request, parts, header, self._reservation)
        self._take(len(data))
        told.MergeFromString(data)
        self._work += len(told.kvs)

    def _put(self, request: pb.PutRequest, told: pb.PutResponse) -> Building[None]:
        self._seen = told.header.revision = self._after
        self._write(single_key(request.key))
        if request.prev_kv:
            former = self._state.get(request.key, self._before)
            if former is not None:
                self._take(len(former.value))
                yield from self._reservation.add(len(former.value))
                fill_pair(told.prev_kv, request.key, former)

    def _delete(
        self, request: pb.DeleteRangeRequest, told: pb.DeleteRangeResponse
    ) -> Building[None]:
        keys = key_range(request.key, request.range_end)
        parts = tuple(part for part in self._parts(keys) if part[1] == self._before)
        self._write(keys)
        if request.prev_kv:
            for items, more in self._state.pages(parts):
                self._take(sum(len(record.value) for _, record in items))
                yield from self._reservation.add(size_of_pairs(items))
                for item in items:
                    fill_pair(told.prev_kvs.add(), *item)
                if more:
                    yield None
            told.deleted = len(told.prev_kvs)
        else:
            told.deleted = yield from self._state.count(parts)
        if told.deleted:
            self._seen = self._after
        told.header.revision = self._seen
        self._work += len(told.prev_kvs)

    def _take(self, size_bytes: int) -> None:
        """Raises ``CallFailed`` if the answer has no room for so much more."""
        self._size_bytes += size_bytes
        if self._size_bytes > RESULTS_BYTES_MAX:
            is_applied = self._after > self._before
            raise (Refusal.APPLIED_UNTOLD if is_applied else Refusal.ANSWER_TOO_LARGE).error()

    def _write(self, keys: KeyRange) -> None:
        self._written.append(keys)
        self._is_sorted = False

    def _parts(self, keys: KeyRange) -> tuple[Part, ...]:
        """As the keys are after the operations so far."""
        if not self._is_sorted:
            self._written = union(self._written)
            self._is_sorted = True
        if not self._written:
            return ((keys, self._before),)
        return tuple(
            (part, self._after if is_written else self._before)
            for part, is_written in split(keys, self._written)
        )


def applied(answer: Steps) -> Steps:
    """The answer to a write that took effect: no error may say that it did not.

    What it met may be forgotten by now, or this node may serve nobody any more.
    """
    try:
        return (yield from answer)
    except KvorumError as error:
        raise Refusal.TIMED_OUT.error() from error
