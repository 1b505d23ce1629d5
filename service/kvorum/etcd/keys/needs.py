"""What a request needs: collected from all of it, however deep, before anything is looked at."""

from collections.abc import Iterator
from typing import Final

from kvorum.etcd.key_ranges import key_range
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import Access
from kvorum.mvcc.types import KeyRange, single_key

_READ: Final = Access.READ  # fetching a member of an enum costs more than a name
_WRITE: Final = Access.WRITE

Needs = Iterator[tuple[Access, KeyRange]]


def of_range(request: pb.RangeRequest) -> Needs:
    yield _READ, key_range(request.key, request.range_end)


def of_put(request: pb.PutRequest) -> Needs:
    """Whoever keeps the value that is there does not see it."""
    yield _WRITE, single_key(request.key)
    if request.prev_kv:
        yield _READ, single_key(request.key)


def of_delete(request: pb.DeleteRangeRequest) -> Needs:
    keys = key_range(request.key, request.range_end)
    yield _WRITE, keys
    if request.prev_kv:
        yield _READ, keys


def of_txn(request: pb.TxnRequest) -> Needs:
    """In both branches: which one is taken would tell what nobody may know."""
    for compare in request.compare:
        yield _READ, key_range(compare.key, compare.range_end)
    for op in (*request.success, *request.failure):
        match op.WhichOneof("request"):
            case "request_range":
                yield from of_range(op.request_range)
            case "request_put":
                yield from of_put(op.request_put)
            case "request_delete_range":
                yield from of_delete(op.request_delete_range)
            case "request_txn":
                yield from of_txn(op.request_txn)
