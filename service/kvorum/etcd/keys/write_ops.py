"""Writes of requests as the store's operations."""

from collections.abc import Iterator

from kvorum.etcd.key_ranges import key_range, split, union
from kvorum.etcd.known_leases import KnownLeases
from kvorum.etcd.pairs import content_type_of
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import DeleteOp, PutOp, WriteOp
from kvorum.mvcc.types import KeyRange, Record


def put_op(request: pb.PutRequest, leases: KnownLeases) -> PutOp:
    """Without what a key may keep."""
    value = request.value
    return PutOp(request.key, value, leases.id_of(request.lease), 0, content_type_of(value))


def keeping(request: pb.PutRequest, record: Record, leases: KnownLeases) -> PutOp:
    """With what the request wants to keep of the key's record."""
    put = put_op(request, leases)
    return PutOp(
        put.key,
        record.value if request.ignore_value else put.value,
        record.lease if request.ignore_lease else put.lease,
        0,
        record.content_type if request.ignore_value else put.content_type,
    )


def lease_numbers_in(request: pb.TxnRequest) -> Iterator[int]:
    """Of all puts, whichever branch is taken."""
    for op in (*request.success, *request.failure):
        if op.HasField("request_put"):
            yield op.request_put.lease
        elif op.HasField("request_txn"):
            yield from lease_numbers_in(op.request_txn)


def delete_op(keys: KeyRange) -> DeleteOp:
    if keys.end == keys.start + b"\0":
        return DeleteOp(keys.start)
    return DeleteOp(keys.start, keys.end or b"")


class Writes:
    """Those of one transaction, in order: each key is deleted by the first that names it."""

    __slots__ = ("_deleted", "_leases", "ops")

    def __init__(self, leases: KnownLeases) -> None:
        self._leases = leases
        self.ops: list[WriteOp] = []
        self._deleted: list[KeyRange] = []

    def put(self, request: pb.PutRequest, kept: Record | None = None) -> None:
        leases = self._leases
        self.ops.append(put_op(request, leases) if kept is None else keeping(request, kept, leases))

    def delete(self, request: pb.DeleteRangeRequest) -> None:
        keys = key_range(request.key, request.range_end)
        self.ops += (delete_op(part) for part, is_gone in split(keys, self._deleted) if not is_gone)
        self._deleted = union((*self._deleted, keys))
