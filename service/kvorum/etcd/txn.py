"""Validation and translation of etcd transactions, and construction of their responses.

:func:`translate` converts a request to the command that the state machine executes
(:mod:`kvorum.mvcc.keys.etcd_txn`). :class:`TxnResponseBuilder` then builds the response from the
command's outcome and events.

Repeated fields are sliced before a loop, because iterating over them ends with a costly exception.
"""

import logging
import time
from collections import deque
from collections.abc import Generator, Iterable, Iterator, Sequence
from typing import Final

from kvorum.errors import KvorumError
from kvorum.etcd.convert import (
    content_type_of,
    fill_pair,
    has_key,
    key_range,
    size_of_pairs,
    split,
    union,
)
from kvorum.etcd.errors import EtcdError
from kvorum.etcd.lease import LeaseIndex
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.etcd.ranges import (
    CountCache,
    Item,
    LocalState,
    Part,
    Ranges,
    check_range,
    is_simple_get,
)
from kvorum.etcd.slicing import Building, Reservation, Steps
from kvorum.mvcc.commands import (
    Access,
    Compare,
    DeleteOp,
    EtcdOp,
    EtcdTxn,
    Field,
    NestedOp,
    PutOp,
    ReadOp,
    Relation,
    UpdateOp,
)
from kvorum.mvcc.requests.results import branches_of
from kvorum.mvcc.types import KeyRange, Outcome, Record, single_key
from kvorum.net.http2.calls import CallFailed
from kvorum.node.api import (
    RANGE_BYTES_MAX,
    RANGE_SLICE_KEYS,
    RESULTS_BYTES_MAX,
    KvService,
    revision_before,
)
from kvorum.util.logs import Throttle

_log = logging.getLogger("kvorum.etcd")

# --- Validation: these functions raise CallFailed, and do not read the store ----------------------

ALL_OPERATIONS_MAX: Final = 16_384
"""The most operations and comparisons at all levels together, to bound the CPU time.

It is raised if a transaction without nested ones may have more.
"""
_LOG_INTERVAL_S: Final = 60.0


class RequestLimits:
    """Enforces ETCD_MAX_TXN_OPS and ETCD_MAX_REQUEST_BYTES.

    Clients recognize both errors by etcd's exact strings, so only the log names the setting.
    """

    def __init__(self, ops_max: int = 128, bytes_max: int = 3 << 19) -> None:
        self._ops_max = ops_max
        self._bytes_max = bytes_max
        self._warnings = Throttle(_LOG_INTERVAL_S, time.monotonic)

    def check_size(self, request: pb.PutRequest | pb.TxnRequest) -> None:
        if request.ByteSize() > self._bytes_max:
            raise self._exceeded(EtcdError.TOO_LARGE, "ETCD_MAX_REQUEST_BYTES", self._bytes_max)

    def check_txn(self, request: pb.TxnRequest) -> None:
        self._check_operations(request, self._ops_max, max(ALL_OPERATIONS_MAX, 3 * self._ops_max))
        for branch in (request.success[:], request.failure[:]):
            writes = [op for op in branch if not op.HasField("request_range")]
            if len(writes) > 1 or (writes and writes[0].HasField("request_txn")):
                _written(branch)

    def _check_operations(self, request: pb.TxnRequest, ops_max: int, left: int) -> int:
        """Validate a transaction recursively, and return what is ``left`` of the overall limit.

        As in etcd, a nested level may have as many operations as its parent leaves of ``ops_max``.
        """
        lengths = len(request.compare), len(request.success), len(request.failure)
        if max(lengths) > ops_max:
            raise self._exceeded(EtcdError.TOO_MANY_OPERATIONS, "ETCD_MAX_TXN_OPS", self._ops_max)
        left -= sum(lengths)
        if left < 0:
            raise EtcdError.TOO_MUCH_NESTED.error()
        for compare in request.compare[:]:
            check_key(compare.key)
        for op in _all_ops(request):
            match op.WhichOneof("request"):
                case "request_range":
                    check_range(op.request_range)
                case "request_put":
                    check_put(op.request_put)
                case "request_delete_range":
                    check_key(op.request_delete_range.key)
                case "request_txn":
                    left = self._check_operations(op.request_txn, ops_max - max(lengths), left)
                case _:
                    raise EtcdError.KEY_NOT_FOUND.error()
        return left

    def _exceeded(self, error: EtcdError, setting: str, limit: int) -> CallFailed:
        if self._warnings.allows(error):
            _log.warning("rejected a request that exceeds %s", setting, extra={"limit": limit})
        return error.error()


def _all_ops(request: pb.TxnRequest) -> list[pb.RequestOp]:
    """Return the operations of both branches, without those of nested transactions."""
    return request.success[:] + request.failure[:]


def check_put(request: pb.PutRequest) -> None:
    check_key(request.key)
    if request.ignore_value and request.value:
        raise EtcdError.VALUE_PROVIDED.error()
    if request.ignore_lease and request.lease:
        raise EtcdError.LEASE_PROVIDED.error()


def check_key(key: bytes) -> None:
    if not key:
        raise EtcdError.KEY_EMPTY.error()


def _written(ops: Sequence[pb.RequestOp]) -> tuple[set[bytes], list[KeyRange]]:
    """Return the keys that a branch may put and the ranges that it may delete, at all levels.

    Raises ``CallFailed`` if a key is put twice, or both put and deleted. Like etcd, this overlooks
    deleted ranges without an end, and a nested delete that follows a nested put.
    """
    deletions = (op.request_delete_range for op in ops if op.HasField("request_delete_range"))
    deleted = union(key_range(op.key, op.range_end) for op in deletions if op.range_end != b"\0")
    put = set[bytes]()

    def add(key: bytes) -> None:
        if key in put or (deleted and has_key(deleted, key)):
            raise EtcdError.DUPLICATE_KEY.error()
        put.add(key)

    for op in ops:
        if op.HasField("request_txn"):
            then, orelse = _written(op.request_txn.success), _written(op.request_txn.failure)
            for key in then[0] | orelse[0]:
                add(key)
            if then[1] or orelse[1]:
                deleted = union((*deleted, *then[1], *orelse[1]))
    for op in ops:
        if op.HasField("request_put"):
            add(op.request_put.key)
    return put, deleted


# --- Translation ----------------------------------------------------------------------------------

_RELATIONS: Final = frozendict[int, Relation](
    {
        pb.Compare.EQUAL: Relation.EQUAL,
        pb.Compare.NOT_EQUAL: Relation.NOT_EQUAL,
        pb.Compare.LESS: Relation.LESS,
        pb.Compare.GREATER: Relation.GREATER,
    }
)
_TARGETS: Final = frozendict[int, tuple[Field, str]](
    {
        pb.Compare.VALUE: (Field.VALUE, "value"),
        pb.Compare.VERSION: (Field.VERSION, "version"),
        pb.Compare.CREATE: (Field.CREATE_REVISION, "create_revision"),
        pb.Compare.MOD: (Field.MOD_REVISION, "mod_revision"),
        pb.Compare.LEASE: (Field.LEASE, "lease"),
    }
)
"""The field that each target compares, and the attribute of the request that has the operand."""
_COUNTERS: Final = frozenset((Field.VERSION, Field.CREATE_REVISION, Field.MOD_REVISION))


def translate(request_id: str, request: pb.TxnRequest, leases: LeaseIndex) -> EtcdTxn:
    """Convert a valid request to a command. Reads of the current revision are left out."""
    then, orelse = _ops(request.success[:], leases), _ops(request.failure[:], leases)
    return EtcdTxn(request_id, tuple(map(_compare, request.compare[:])), then, orelse)


def _ops(requests: Iterable[pb.RequestOp], leases: LeaseIndex) -> tuple[EtcdOp, ...]:
    ops: list[EtcdOp] = []
    for op in requests:
        match op.WhichOneof("request"):
            case "request_put":
                keeps = op.request_put.ignore_value, op.request_put.ignore_lease
                put = put_op(op.request_put, leases)
                ops.append(UpdateOp(put, *keeps) if any(keeps) else put)
            case "request_delete_range":
                deletion = op.request_delete_range
                ops.append(DeleteOp(deletion.key, _end(deletion.range_end)))
            case "request_txn":
                nested = translate("", op.request_txn, leases)
                ops.append(NestedOp(nested.compares, nested.then, nested.orelse))
            case _ if op.request_range.revision:
                ops.append(ReadOp(op.request_range.revision))
    return tuple(ops)


def put_op(request: pb.PutRequest, leases: LeaseIndex) -> PutOp:
    """Convert a put to a store operation, ignoring ``ignore_value`` and ``ignore_lease``."""
    value = request.value
    return PutOp(request.key, value, leases.id_of(request.lease), 0, content_type_of(value))


def _compare(compare: pb.Compare) -> Compare:
    """Convert a comparison. In etcd, an unknown operator is true and an unknown target equal."""
    end, target = _end(compare.range_end), _TARGETS.get(compare.target)
    relation = _RELATIONS.get(compare.result)
    if relation is None or target is None:
        is_true = relation is None or relation is Relation.EQUAL
        least = 0 if compare.target == pb.Compare.VALUE else -1  # A value must still exist.
        relation = Relation.GREATER if is_true else Relation.LESS
        return Compare(compare.key, Field.VERSION, relation, least, end)
    return Compare(compare.key, target[0], relation, getattr(compare, target[1]), end)


def _end(range_end: bytes) -> bytes | None:
    return b"" if range_end == b"\0" else range_end or None


def conditional_put(request: pb.TxnRequest, leases: LeaseIndex) -> tuple[Compare, PutOp] | None:
    """Recognize kube-apiserver's write: one comparison, one put, and at most a get on failure.

    Return None for any other request, including one that might be invalid.
    """
    compares, success, failure = request.compare, request.success, request.failure
    if len(compares) != 1 or len(success) != 1 or len(failure) > 1:
        return None
    put = success[0].request_put  # empty if the operation is not a put
    if not put.key or put.prev_kv or put.ignore_value or put.ignore_lease:
        return None
    if put.lease and leases.get(put.lease) is None:
        return None
    for op in failure[:]:
        get = op.request_range
        if not get.key or get.sort_order or get.sort_target or not is_simple_get(get):
            return None
    compare = _compare(compares[0])
    if not compare.key or compare.end is not None or compare.field not in _COUNTERS:
        return None
    return compare, put_op(put, leases)


def lease_numbers_in(request: pb.TxnRequest) -> Iterator[int]:
    """Yield the lease number of every put in the transaction, in all branches."""
    for op in _all_ops(request):
        if op.HasField("request_put"):
            yield op.request_put.lease
        elif op.HasField("request_txn"):
            yield from lease_numbers_in(op.request_txn)


def is_serializable(request: pb.TxnRequest) -> bool:
    """Return whether a transaction has operations, and all of them are serializable reads."""
    ops = _all_ops(request)
    return bool(ops) and all(op.request_range.serializable for op in ops)


# --- Responses ------------------------------------------------------------------------------------

_DELETED: Final = 0
_PUT: Final = -1
"""The revisions of a ``Part`` that the transaction has deleted, or that is a key it has put."""


class _TxnState(LocalState):
    """The store as an operation sees it: at ``before``, plus the writes of earlier operations."""

    def __init__(self, node: KvService, leases: LeaseIndex, before: int) -> None:
        super().__init__(node, leases)
        self._before = before
        self._deleted: list[KeyRange] = []
        self.put: dict[bytes, Record] = {}

    def delete(self, keys: KeyRange) -> None:
        self._deleted = union((*self._deleted, keys))
        self.put = {key: record for key, record in self.put.items() if key not in keys}

    def parts(self, keys: KeyRange) -> list[Part]:
        """Split a key range into parts, each with the revision at which to read it."""
        parts, start = list[Part](), keys.start
        for key in sorted(key for key in self.put if key in keys):
            parts += (*self._parts_without_puts(KeyRange(start, key)), (single_key(key), _PUT))
            start = key + b"\0"
        return [*parts, *self._parts_without_puts(KeyRange(start, keys.end))]

    def _parts_without_puts(self, keys: KeyRange) -> Iterator[Part]:
        for part, is_deleted in split(keys, self._deleted) if keys.start != keys.end else ():
            yield part, _DELETED if is_deleted else self._before

    def get(self, key: bytes, revision: int) -> Record | None:
        return super().get(key, revision) if revision > 0 else self.put.get(key)

    def count(self, parts: Sequence[Part]) -> Generator[None, None, int]:
        stored = [part for part in parts if part[1] != _PUT]
        return len(parts) - len(stored) + (yield from super().count(stored))

    def pages(
        self,
        parts: Sequence[Part],
        *,
        reverse: bool = False,
        limit: int = RANGE_SLICE_KEYS,
        bytes_max: int = RANGE_BYTES_MAX,
    ) -> Iterator[tuple[Sequence[Item], bool]]:
        for keys, revision in reversed(parts) if reverse else parts:
            if revision == _PUT:
                yield ((keys.start, self.put[keys.start]),), False
            else:
                part = ((keys, revision),)
                yield from super().pages(part, reverse=reverse, limit=limit, bytes_max=bytes_max)


class TxnResponseBuilder:
    """Builds a transaction's response by replaying its operations against its events.

    Create it as soon as the transaction is applied: the next log entry may compact the events.
    """

    def __init__(
        self, node: KvService, leases: LeaseIndex, counts: CountCache, outcome: Outcome
    ) -> None:
        self._seen, self._after = revision_before(outcome), outcome.revision
        self._events = deque(node.local_store().events(self._seen, 1) if outcome.changed else ())
        self._is_write = bool(outcome.changed)
        self._branches = iter(branches_of(outcome))
        self._state = _TxnState(node, leases, self._seen)
        self._ranges = Ranges(self._state, counts)
        self._reservation = Reservation(None if self._is_write else node.limits.memory.check_read)
        self._size_bytes = self._work = 0

    def txn(self, request: pb.TxnRequest, out: pb.TxnResponse) -> Building[None]:
        """Fill ``out`` with the response of each operation that ran, in time slices.

        Filling it in place is several times faster than copying messages into it. Raises
        ``Compacted`` or ``CallFailed``.
        """
        out.succeeded = next(self._branches)
        for op in request.success[:] if out.succeeded else request.failure[:]:
            response = out.responses.add()
            match op.WhichOneof("request"):
                case "request_range":
                    yield from self._range(op.request_range, response.response_range)
                case "request_put":
                    yield from self.put(op.request_put, response.response_put)
                case "request_delete_range":
                    yield from self._delete(op.request_delete_range, response.response_delete_range)
                case _:
                    response.response_txn.header.SetInParent()  # present but empty
                    yield from self.txn(op.request_txn, response.response_txn)
            self._work += 1
            if self._work >= self._state.slice_keys:
                self._work = 0
                yield None

    def _range(self, request: pb.RangeRequest, out: pb.RangeResponse) -> Building[None]:
        keys = key_range(request.key, request.range_end)
        if request.revision > 0:
            parts = [(keys, request.revision)]
        elif self._events:
            parts = self._state.parts(keys)
        else:  # No write follows, so the store has this state at the transaction's revision.
            parts = [(keys, self._after)]
        header = pb.ResponseHeader(revision=self._seen)
        data = yield from self._ranges.build_response(request, parts, header, self._reservation)
        self._count_bytes(len(data))
        out.MergeFromString(data)
        self._work += len(out.kvs) + len(self._state.put) // 16

    def put(self, request: pb.PutRequest, out: pb.PutResponse) -> Building[None]:
        """Fill ``out`` with the response of the next operation, which is a put."""
        event = self._events.popleft()
        assert event.record is not None, "events are in the order of the operations"
        self._state.put[event.key] = event.record
        self._seen = out.header.revision = self._after
        if request.prev_kv and event.previous is not None:
            self._count_bytes(len(event.previous.value))
            yield from self._reservation.add(len(event.previous.value))
            fill_pair(out.prev_kv, event.key, event.previous)

    def _delete(
        self, request: pb.DeleteRangeRequest, out: pb.DeleteRangeResponse
    ) -> Building[None]:
        keys = key_range(request.key, request.range_end)
        while items := self.take_deleted(keys):
            out.deleted += len(items)
            if request.prev_kv:
                self._count_bytes(sum(len(record.value) for _, record in items))
                yield from self._reservation.add(size_of_pairs(items))
                for item in items:
                    fill_pair(out.prev_kvs.add(), *item)
            if len(items) == self._state.slice_keys:
                yield None
        if out.deleted:
            self._state.delete(keys)
            self._seen = self._after
        out.header.revision = self._seen
        self._work += out.deleted + len(self._state.put) // 16

    def take_deleted(self, keys: KeyRange) -> list[Item]:
        """Return a slice of the pairs that the next operation, a delete of ``keys``, removed."""
        events, items = self._events, list[Item]()
        most = self._state.slice_keys
        while events and len(items) < most and not events[0].record and events[0].key in keys:
            event = events.popleft()
            assert event.previous is not None, "a deleted key had a record"
            items.append((event.key, event.previous))
        return items

    def _count_bytes(self, size_bytes: int) -> None:
        """Add to the size of the response. Raise ``CallFailed`` if it exceeds the limit."""
        self._size_bytes += size_bytes
        if self._size_bytes > RESULTS_BYTES_MAX:
            if self._is_write:
                raise EtcdError.APPLIED_RESPONSE_TOO_LARGE.error()
            raise EtcdError.RESPONSE_TOO_LARGE.error()


def applied(response_steps: Steps) -> Steps:
    """Build the response to an applied write, and report any node error as an unknown outcome.

    The history may have been compacted or the node stopped by now. Reporting that would wrongly
    imply that the write failed.
    """
    try:
        return (yield from response_steps)
    except KvorumError as error:
        raise EtcdError.TIMED_OUT.error() from error


# --- Required permissions -------------------------------------------------------------------------

type Request = pb.RangeRequest | pb.PutRequest | pb.DeleteRangeRequest | pb.TxnRequest


def accesses(request: Request) -> Iterator[tuple[Access, KeyRange]]:
    """Yield the permissions that a request needs.

    A write needs read permission only with ``prev_kv``; ``ignore_value`` reveals nothing. Both
    branches of a transaction count, or the result of its comparisons would leak.
    """
    if isinstance(request, pb.TxnRequest):
        for compare in request.compare[:]:
            yield Access.READ, key_range(compare.key, compare.range_end)
        for op in _all_ops(request):
            yield from accesses(getattr(op, op.WhichOneof("request") or ""))
    elif isinstance(request, pb.RangeRequest):
        yield Access.READ, key_range(request.key, request.range_end)
    else:
        end = b"" if isinstance(request, pb.PutRequest) else request.range_end
        yield Access.WRITE, key_range(request.key, end)
        if request.prev_kv:
            yield Access.READ, key_range(request.key, end)
