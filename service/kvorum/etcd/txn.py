"""Validation and translation of etcd transactions, and construction of their responses.

The store's own transactions are simpler than etcd's: they are flat, contain only writes, and have
other rules for comparing values and leases. :func:`native_txn` translates a request that fits them,
such as those of kube-apiserver. :mod:`kvorum.etcd.kv` evaluates any other request locally with
:class:`Comparisons`, and commits the result optimistically. In both cases
:class:`TxnResponseBuilder` reconstructs the response from history.
"""

from collections.abc import Generator, Iterable, Iterator, Sequence
from types import MappingProxyType
from typing import Final, NamedTuple

from kvorum.errors import KvorumError
from kvorum.etcd.convert import (
    content_type_of,
    fill_pair,
    has_key,
    key_range,
    lease_number,
    size_of_pairs,
    split,
    union,
)
from kvorum.etcd.errors import EtcdError
from kvorum.etcd.lease import LeaseIndex
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.etcd.ranges import SLICE_KEYS, LocalState, Part, Ranges, check_range
from kvorum.etcd.slicing import Building, Reservation, Steps
from kvorum.mvcc.commands import Access, Compare, DeleteOp, Field, PutOp, Relation, WriteOp
from kvorum.mvcc.types import KeyRange, Record, single_key
from kvorum.node.txn_results import RESULTS_BYTES_MAX

# --- Validation: these functions raise CallFailed, and do not read the store ----------------------

OPERATIONS_MAX: Final = 128
"""The most comparisons, or operations per branch. A nested level gets what its parent leaves."""
ALL_OPERATIONS_MAX: Final = 4096
"""The most operations and comparisons in all branches at all levels, to bound the CPU time."""
REQUEST_BYTES_MAX: Final = 3 << 19
"""The largest write request, 1.5 MiB."""


def check_size(request: pb.PutRequest | pb.TxnRequest) -> None:
    if request.ByteSize() > REQUEST_BYTES_MAX:
        raise EtcdError.TOO_LARGE.error()


def check_put(request: pb.PutRequest) -> None:
    _check_key(request.key)
    if request.ignore_value and request.value:
        raise EtcdError.VALUE_PROVIDED.error()
    if request.ignore_lease and request.lease:
        raise EtcdError.LEASE_PROVIDED.error()


def check_delete(request: pb.DeleteRangeRequest) -> None:
    _check_key(request.key)


def check_txn(request: pb.TxnRequest) -> None:
    if _check_operations(request, OPERATIONS_MAX) > ALL_OPERATIONS_MAX:
        raise EtcdError.TOO_MUCH_NESTED.error()
    for branch in (request.success, request.failure):
        if len(branch) > 1 or (branch and branch[0].HasField("request_txn")):
            _Written(branch)


def _check_key(key: bytes) -> None:
    if not key:
        raise EtcdError.KEY_EMPTY.error()


def _check_operations(request: pb.TxnRequest, ops_max: int) -> int:
    """Validate a transaction recursively, and return its number of operations and comparisons."""
    longest = max(len(request.compare), len(request.success), len(request.failure))
    if longest > ops_max:
        raise EtcdError.TOO_MANY_OPERATIONS.error()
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
                count += _check_operations(op.request_txn, ops_max - longest)
            case _:
                raise EtcdError.KEY_NOT_FOUND.error()
    return count


class _Written:
    """The keys that a branch and its nested transactions may write.

    Raises ``CallFailed`` if a key is put twice, or both put and deleted. Deletions may overlap, and
    so may the two branches of a transaction, since only one of them runs.
    """

    __slots__ = ("deleted", "put")

    def __init__(self, ops: Iterable[pb.RequestOp]) -> None:
        written = [_written(op) for op in ops]
        self.put: set[bytes] = set()
        self.deleted = union(keys for _, deleted in written for keys in deleted)
        for number, (put, _) in enumerate(written):
            if not self.put.isdisjoint(put):
                raise EtcdError.DUPLICATE_KEY.error()
            self.put |= put
            suspects = [key for key in put if has_key(self.deleted, key)]
            for other, (_, deleted) in enumerate(written) if suspects else ():
                if other != number and any(has_key(deleted, key) for key in suspects):
                    raise EtcdError.DUPLICATE_KEY.error()


def _written(op: pb.RequestOp) -> tuple[set[bytes], list[KeyRange]]:
    """Return the keys that an operation may put, and the merged ranges that it may delete."""
    if op.HasField("request_put"):
        return {op.request_put.key}, []
    if op.HasField("request_delete_range"):
        deletion = op.request_delete_range
        return set(), union((key_range(deletion.key, deletion.range_end),))
    if op.HasField("request_txn"):
        then, orelse = _Written(op.request_txn.success), _Written(op.request_txn.failure)
        return then.put | orelse.put, union((*then.deleted, *orelse.deleted))
    return set(), []


# --- Comparisons ----------------------------------------------------------------------------------

_Checked = tuple[bool, Sequence[Compare]]


def holds(compare: pb.Compare, record: Record | None) -> bool:
    """Evaluate a comparison against a key's record. A missing key (None) has 0 for all numbers."""
    actual: bytes | int = 0
    operand: bytes | int = 0
    match compare.target:
        case pb.Compare.VALUE:
            if record is None:
                return False  # for every operator
            actual, operand = record.value, compare.value
        case pb.Compare.VERSION:
            actual, operand = record.version if record else 0, compare.version
        case pb.Compare.CREATE:
            actual, operand = record.create_revision if record else 0, compare.create_revision
        case pb.Compare.MOD:
            actual, operand = record.mod_revision if record else 0, compare.mod_revision
        case pb.Compare.LEASE:
            actual, operand = lease_number(record.lease) if record else 0, compare.lease
    return _evaluate(compare.result, actual, operand)


def _evaluate(relation: int, actual: bytes | int, operand: bytes | int) -> bool:
    """Apply a comparison operator. As in etcd, an unknown operator is true."""
    match relation:
        case pb.Compare.EQUAL:
            return actual == operand
        case pb.Compare.NOT_EQUAL:
            return actual != operand
        case pb.Compare.LESS:
            return actual < operand  # type: ignore[operator] # both have the same type
        case pb.Compare.GREATER:
            return actual > operand  # type: ignore[operator]
    return True


class Comparisons:
    """Evaluates a transaction's comparisons at ``revision``.

    It collects ``guards``: comparisons that the store can check when it applies the writes. As long
    as they all hold, the results remain the same.
    """

    def __init__(self, state: LocalState, revision: int) -> None:
        self._state = state
        self._revision = revision
        self.guards: dict[Compare, None] = {}  # an ordered set

    def all_hold(self, compares: Iterable[pb.Compare]) -> Generator[None, None, bool]:
        """Return whether all of a transaction's comparisons are true.

        Also add ``guards`` that fail if the result changes before the writes are applied.
        """
        guards: list[Compare] = []
        for compare in compares:
            succeeded, needed = yield from self._check(compare)
            if not succeeded:
                guards = [*needed]  # one false comparison decides the result
                break
            guards += needed
        else:
            succeeded = True
        self.guards |= dict.fromkeys(guards)
        return succeeded

    def keep(self, key: bytes, record: Record | None) -> None:
        """Make the transaction's writes conditional on ``key`` still having ``record``."""
        self.guards[_unchanged(key, record)] = None

    def _check(self, compare: pb.Compare) -> Generator[None, None, _Checked]:
        if compare.range_end:
            return (yield from self._check_range(compare))
        record = self._state.get(compare.key, self._revision)
        return holds(compare, record), (_unchanged(compare.key, record),)

    def _check_range(self, compare: pb.Compare) -> Generator[None, None, _Checked]:
        """Evaluate a comparison on every key in its range.

        An empty range counts as a missing key.
        """
        keys = key_range(compare.key, compare.range_end)
        no_new_writes = Compare(
            keys.start, Field.MOD_REVISION, Relation.LESS, self._revision + 1, keys.end or b""
        )
        witness: Compare | None = None
        for items, more in self._state.pages(((keys, self._revision),)):
            for key, record in items:
                if not holds(compare, record):
                    return False, (_unchanged(key, record),)
            if items and witness is None:
                witness = _unchanged(*items[0])
            if more:
                yield
        holds_if_missing = holds(compare, None)
        if witness is None or holds_if_missing:
            return witness is not None or holds_if_missing, (no_new_writes,)
        return True, (no_new_writes, witness)  # the range must not become empty


def _unchanged(key: bytes, record: Record | None) -> Compare:
    """Return a comparison that holds while the key is unmodified, or is still missing."""
    revision = 0 if record is None else record.mod_revision
    return Compare(key, Field.MOD_REVISION, Relation.EQUAL, revision)


# --- Writes ---------------------------------------------------------------------------------------


def put_op(request: pb.PutRequest, leases: LeaseIndex) -> PutOp:
    """Convert a put to a store operation, ignoring ``ignore_value`` and ``ignore_lease``."""
    value = request.value
    return PutOp(request.key, value, leases.id_of(request.lease), 0, content_type_of(value))


def _merged_put(request: pb.PutRequest, record: Record, leases: LeaseIndex) -> PutOp:
    """Convert a put with ``ignore_value`` or ``ignore_lease``, taking those from ``record``."""
    put = put_op(request, leases)
    return PutOp(
        put.key,
        record.value if request.ignore_value else put.value,
        record.lease if request.ignore_lease else put.lease,
        0,
        record.content_type if request.ignore_value else put.content_type,
    )


def lease_numbers_in(request: pb.TxnRequest) -> Iterator[int]:
    """Yield the lease number of every put in the transaction, in all branches."""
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
    """A transaction's store operations, in order. Deleted ranges are trimmed to not overlap."""

    __slots__ = ("_deleted", "_leases", "ops")

    def __init__(self, leases: LeaseIndex) -> None:
        self._leases = leases
        self.ops: list[WriteOp] = []
        self._deleted: list[KeyRange] = []

    def put(self, request: pb.PutRequest, kept: Record | None = None) -> None:
        leases = self._leases
        self.ops.append(
            put_op(request, leases) if kept is None else _merged_put(request, kept, leases)
        )

    def delete(self, request: pb.DeleteRangeRequest) -> None:
        keys = key_range(request.key, request.range_end)
        self.ops += (delete_op(part) for part, is_gone in split(keys, self._deleted) if not is_gone)
        self._deleted = union((*self._deleted, keys))


# --- Native transactions --------------------------------------------------------------------------

_RELATIONS: Final = MappingProxyType[int, Relation](
    {
        pb.Compare.EQUAL: Relation.EQUAL,
        pb.Compare.NOT_EQUAL: Relation.NOT_EQUAL,
        pb.Compare.LESS: Relation.LESS,
        pb.Compare.GREATER: Relation.GREATER,
    }
)


class NativeTxn(NamedTuple):
    """A transaction that the store can apply directly, as one log entry."""

    compares: tuple[Compare, ...]
    then: tuple[WriteOp, ...]
    orelse: tuple[WriteOp, ...]


def native_txn(request: pb.TxnRequest, leases: LeaseIndex) -> NativeTxn | None:
    """Convert an etcd ``Txn`` to one that the store can apply directly, as one log entry.

    Return None if it is read-only or cannot be expressed that way.
    """
    compares = tuple(map(_compare, request.compare))
    then, orelse = _writes(request.success, leases), _writes(request.failure, leases)
    if then is None or orelse is None or not (then or orelse):
        return None
    known = tuple(compare for compare in compares if compare is not None)
    return NativeTxn(known, then, orelse) if len(known) == len(compares) else None


def conditional_put(request: pb.TxnRequest) -> NativeTxn | None:
    """Recognize kube-apiserver's write: one comparison, one put, and at most a read on failure.

    Return None for any other request, including one that might be invalid.
    """
    compares, success, failure = request.compare, request.success, request.failure
    if len(compares) != 1 or len(success) != 1 or len(failure) > 1:
        return None
    put = success[0].request_put  # empty if the operation is not a put
    if not put.key or put.lease or put.prev_kv or put.ignore_value or put.ignore_lease:
        return None
    if failure and not _is_plain_read(failure[0].request_range):
        return None
    compare = _compare(compares[0])
    if compare is None or not compare.key:
        return None
    value = put.value
    return NativeTxn((compare,), (PutOp(put.key, value, "", 0, content_type_of(value)),), ())


def _is_plain_read(request: pb.RangeRequest) -> bool:
    return bool(request.key) and not (request.revision or request.sort_order or request.sort_target)


def _compare(compare: pb.Compare) -> Compare | None:
    """Convert an etcd comparison to the store's, or return None if their semantics differ.

    They differ for values, leases and empty ranges.
    """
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


def _writes(ops: Iterable[pb.RequestOp], leases: LeaseIndex) -> tuple[WriteOp, ...] | None:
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


# --- Responses ------------------------------------------------------------------------------------


class TxnResponseBuilder:
    """Builds a transaction's response by reading from history what each operation saw.

    ``before`` and ``after`` are the store's revisions around the transaction. ``branches`` has the
    result of the comparisons of each executed transaction, nested ones included, in order.

    An operation sees the effects of earlier ones. Each key is written at most once, so it is read
    at ``after`` if an earlier operation wrote it, and at ``before`` otherwise.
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
        self._is_sorted = True  # whether `_written` is the result of union()
        self._size_bytes = self._work = 0

    def steps(self, request: pb.TxnRequest, header: pb.ResponseHeader) -> Building[pb.TxnResponse]:
        """Build the ``TxnResponse`` in time slices. Raises ``Compacted`` or ``CallFailed``."""
        response = pb.TxnResponse(header=header)
        yield from self._txn(request, response)
        return response

    def _txn(self, request: pb.TxnRequest, out: pb.TxnResponse) -> Building[None]:
        """Fill ``out`` with the response of each operation in the branch that was executed.

        Filling it in place is several times faster than copying messages into it.
        """
        out.succeeded = next(self._branches)
        for op in request.success if out.succeeded else request.failure:
            yield from self._op(op, out.responses.add())
            self._work += 1
            if self._work >= SLICE_KEYS:
                self._work = 0
                yield None

    def _op(self, op: pb.RequestOp, out: pb.ResponseOp) -> Building[None]:
        match op.WhichOneof("request"):
            case "request_range":
                yield from self._range(op.request_range, out.response_range)
            case "request_put":
                yield from self._put(op.request_put, out.response_put)
            case "request_delete_range":
                yield from self._delete(op.request_delete_range, out.response_delete_range)
            case _:
                out.response_txn.header.SetInParent()  # present but empty
                yield from self._txn(op.request_txn, out.response_txn)

    def _range(self, request: pb.RangeRequest, out: pb.RangeResponse) -> Building[None]:
        keys = key_range(request.key, request.range_end)
        parts = ((keys, request.revision),) if request.revision > 0 else self._parts(keys)
        header = pb.ResponseHeader(revision=self._seen)
        data = yield from self._ranges.build_response(request, parts, header, self._reservation)
        self._count_bytes(len(data))
        out.MergeFromString(data)
        self._work += len(out.kvs)

    def _put(self, request: pb.PutRequest, out: pb.PutResponse) -> Building[None]:
        self._seen = out.header.revision = self._after
        self._write(single_key(request.key))
        if request.prev_kv:
            previous = self._state.get(request.key, self._before)
            if previous is not None:
                self._count_bytes(len(previous.value))
                yield from self._reservation.add(len(previous.value))
                fill_pair(out.prev_kv, request.key, previous)

    def _delete(
        self, request: pb.DeleteRangeRequest, out: pb.DeleteRangeResponse
    ) -> Building[None]:
        keys = key_range(request.key, request.range_end)
        parts = tuple(part for part in self._parts(keys) if part[1] == self._before)
        self._write(keys)
        if request.prev_kv:
            for items, more in self._state.pages(parts):
                self._count_bytes(sum(len(record.value) for _, record in items))
                yield from self._reservation.add(size_of_pairs(items))
                for item in items:
                    fill_pair(out.prev_kvs.add(), *item)
                if more:
                    yield None
            out.deleted = len(out.prev_kvs)
        else:
            out.deleted = yield from self._state.count(parts)
        if out.deleted:
            self._seen = self._after
        out.header.revision = self._seen
        self._work += len(out.prev_kvs)

    def _count_bytes(self, size_bytes: int) -> None:
        """Add to the size of the response. Raise ``CallFailed`` if it exceeds the limit."""
        self._size_bytes += size_bytes
        if self._size_bytes > RESULTS_BYTES_MAX:
            is_applied = self._after > self._before
            raise (
                EtcdError.APPLIED_RESPONSE_TOO_LARGE if is_applied else EtcdError.RESPONSE_TOO_LARGE
            ).error()

    def _write(self, keys: KeyRange) -> None:
        self._written.append(keys)
        self._is_sorted = False

    def _parts(self, keys: KeyRange) -> tuple[Part, ...]:
        """Split a key range into parts, each with the revision at which to read it.

        Keys that earlier operations wrote are read after the transaction, and others before it.
        """
        if not self._is_sorted:
            self._written = union(self._written)
            self._is_sorted = True
        if not self._written:
            return ((keys, self._before),)
        return tuple(
            (part, self._after if is_written else self._before)
            for part, is_written in split(keys, self._written)
        )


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

_READ: Final = Access.READ  # a global is faster to look up than an enum member
_WRITE: Final = Access.WRITE

Accesses = Iterator[tuple[Access, KeyRange]]


def range_accesses(request: pb.RangeRequest) -> Accesses:
    yield _READ, key_range(request.key, request.range_end)


def put_accesses(request: pb.PutRequest) -> Accesses:
    """Yield the permissions that a put needs: write, and read if it has ``prev_kv``.

    ``ignore_value`` reveals nothing, so it needs no read permission.
    """
    yield _WRITE, single_key(request.key)
    if request.prev_kv:
        yield _READ, single_key(request.key)


def delete_accesses(request: pb.DeleteRangeRequest) -> Accesses:
    keys = key_range(request.key, request.range_end)
    yield _WRITE, keys
    if request.prev_kv:
        yield _READ, keys


def txn_accesses(request: pb.TxnRequest) -> Accesses:
    """Yield the read and write permissions that a transaction needs, for both branches.

    Checking only the executed branch would leak the result of the comparisons.
    """
    for compare in request.compare:
        yield _READ, key_range(compare.key, compare.range_end)
    for op in (*request.success, *request.failure):
        match op.WhichOneof("request"):
            case "request_range":
                yield from range_accesses(op.request_range)
            case "request_put":
                yield from put_accesses(op.request_put)
            case "request_delete_range":
                yield from delete_accesses(op.request_delete_range)
            case "request_txn":
                yield from txn_accesses(op.request_txn)
