"""What is wrong with a write or a transaction whatever the store holds.

All functions raise ``CallFailed``.
"""

from collections.abc import Iterable
from typing import Final

from kvorum.etcd.errors import Refusal
from kvorum.etcd.key_ranges import has_key, key_range, union
from kvorum.etcd.keys.ranges import check_range
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.types import KeyRange

OPERATIONS_MAX: Final = 128
"""Of a branch, and comparisons; what is nested has what the level above it leaves."""
ALL_OPERATIONS_MAX: Final = 4096
"""With all that is nested, taken or not: it must not hold up everybody else."""
REQUEST_BYTES_MAX: Final = 3 << 19
"""Of a write: 1.5 MiB."""


def check_size(request: pb.PutRequest | pb.TxnRequest) -> None:
    if request.ByteSize() > REQUEST_BYTES_MAX:
        raise Refusal.TOO_LARGE.error()


def check_put(request: pb.PutRequest) -> None:
    _check_key(request.key)
    if request.ignore_value and request.value:
        raise Refusal.VALUE_PROVIDED.error()
    if request.ignore_lease and request.lease:
        raise Refusal.LEASE_PROVIDED.error()


def check_delete(request: pb.DeleteRangeRequest) -> None:
    _check_key(request.key)


def check_txn(request: pb.TxnRequest) -> None:
    if _check_operations(request, OPERATIONS_MAX) > ALL_OPERATIONS_MAX:
        raise Refusal.TOO_MUCH_NESTED.error()
    for branch in (request.success, request.failure):
        if len(branch) > 1 or (branch and branch[0].HasField("request_txn")):
            _Written(branch)


def _check_key(key: bytes) -> None:
    if not key:
        raise Refusal.KEY_EMPTY.error()


def _check_operations(request: pb.TxnRequest, room: int) -> int:
    """How many there are, comparisons too."""
    longest = max(len(request.compare), len(request.success), len(request.failure))
    if longest > room:
        raise Refusal.TOO_MANY_OPERATIONS.error()
    for compare in request.compare:
        _check_key(compare.key)
    count = len(request.compare) + len(request.success) + len(request.failure)
    for op in (*request.success, *request.failure):
        match op.WhichOneof("request"):
            case "request_range":
                check_range(op.request_range)
            case "request_put":
                check_put(op.request_put)
            case "request_delete_range":
                check_delete(op.request_delete_range)
            case "request_txn":
                count += _check_operations(op.request_txn, room - longest)
            case _:
                raise Refusal.KEY_NOT_FOUND.error()
    return count


class _Written:
    """The keys that a branch and all below it may write: no key is put that something else writes.

    Of the two branches of one transaction only one is taken. Deletions may overlap.
    """

    __slots__ = ("deleted", "put")

    def __init__(self, ops: Iterable[pb.RequestOp]) -> None:
        written = [_written(op) for op in ops]
        self.put: set[bytes] = set()
        self.deleted = union(keys for _, deleted in written for keys in deleted)
        for number, (put, _) in enumerate(written):
            if not self.put.isdisjoint(put):
                raise Refusal.DUPLICATE_KEY.error()
            self.put |= put
            suspects = [key for key in put if has_key(self.deleted, key)]
            for other, (_, deleted) in enumerate(written) if suspects else ():
                if other != number and any(has_key(deleted, key) for key in suspects):
                    raise Refusal.DUPLICATE_KEY.error()


def _written(op: pb.RequestOp) -> tuple[set[bytes], list[KeyRange]]:
    """What it may put, and a union of what it may delete."""
    if op.HasField("request_put"):
        return {op.request_put.key}, []
    if op.HasField("request_delete_range"):
        deletion = op.request_delete_range
        return set(), union((key_range(deletion.key, deletion.range_end),))
    if op.HasField("request_txn"):
        then, orelse = _Written(op.request_txn.success), _Written(op.request_txn.failure)
        return then.put | orelse.put, union((*then.deleted, *orelse.deleted))
    return set(), []
