"""Transactions that the store carries out as they are: one entry of its log, nothing else.

Those of a kube-apiserver are. What is not goes the way of :mod:`kvorum.etcd.keys.guarded_txns`.
"""

from collections.abc import Iterable
from types import MappingProxyType
from typing import Final, NamedTuple

from kvorum.etcd.key_ranges import key_range
from kvorum.etcd.keys.comparisons import holds
from kvorum.etcd.keys.write_ops import Writes
from kvorum.etcd.known_leases import KnownLeases
from kvorum.etcd.pairs import content_type_of
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import Compare, Field, PutOp, Relation, WriteOp

_RELATIONS: Final = MappingProxyType[int, Relation](
    {
        pb.Compare.EQUAL: Relation.EQUAL,
        pb.Compare.NOT_EQUAL: Relation.NOT_EQUAL,
        pb.Compare.LESS: Relation.LESS,
        pb.Compare.GREATER: Relation.GREATER,
    }
)


class PlainTxn(NamedTuple):
    compares: tuple[Compare, ...]
    then: tuple[WriteOp, ...]
    orelse: tuple[WriteOp, ...]


def plain_txn(request: pb.TxnRequest, leases: KnownLeases) -> PlainTxn | None:
    """None if it is none: it takes more, or writes nothing."""
    compares = tuple(map(_compare, request.compare))
    then, orelse = _writes(request.success, leases), _writes(request.failure, leases)
    if then is None or orelse is None or not (then or orelse):
        return None
    known = tuple(compare for compare in compares if compare is not None)
    return PlainTxn(known, then, orelse) if len(known) == len(compares) else None


def guarded_put(request: pb.TxnRequest) -> PlainTxn | None:
    """One comparison, one put, and perhaps a read instead: so writes a kube-apiserver.

    None for anything else, and for what may be wrong.
    """
    compares, success, failure = request.compare, request.success, request.failure
    if len(compares) != 1 or len(success) != 1 or len(failure) > 1:
        return None
    put = success[0].request_put  # an empty one if it is something else
    if not put.key or put.lease or put.prev_kv or put.ignore_value or put.ignore_lease:
        return None
    if failure and not _is_plain_read(failure[0].request_range):
        return None
    compare = _compare(compares[0])
    if compare is None or not compare.key:
        return None
    value = put.value
    return PlainTxn((compare,), (PutOp(put.key, value, "", 0, content_type_of(value)),), ())


def _is_plain_read(request: pb.RangeRequest) -> bool:
    return bool(request.key) and not (request.revision or request.sort_order or request.sort_target)


def _compare(compare: pb.Compare) -> Compare | None:
    """None if the store's rules are others: those for values, leases and ranges without keys."""
    relation = _RELATIONS.get(compare.result)
    if relation is None or (compare.range_end and not holds(compare, None)):
        return None
    match compare.target:
        case pb.Compare.VERSION:
            field, operand = Field.VERSION, compare.version
        case pb.Compare.CREATE:
            field, operand = Field.CREATE_REVISION, compare.create_revision
        case pb.Compare.MOD:
            field, operand = Field.MOD_REVISION, compare.mod_revision
        case _:
            return None
    if not compare.range_end:
        return Compare(compare.key, field, relation, operand)
    end = key_range(compare.key, compare.range_end).end or b""
    return Compare(compare.key, field, relation, operand, end)


def _writes(ops: Iterable[pb.RequestOp], leases: KnownLeases) -> tuple[WriteOp, ...] | None:
    writes = Writes(leases)
    for op in ops:
        if op.HasField("request_put"):
            if op.request_put.ignore_value or op.request_put.ignore_lease:
                return None
            writes.put(op.request_put)
        elif op.HasField("request_delete_range"):
            writes.delete(op.request_delete_range)
        elif op.HasField("request_txn") or op.request_range.revision:
            return None
    return tuple(writes.ops)
