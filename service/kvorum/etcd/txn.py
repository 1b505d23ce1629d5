"""What is wrong with a write or a transaction whatever the store holds.

All functions raise ``CallFailed``.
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

# --- txn_checks

OPERATIONS_MAX: Final = 128
"""Of a branch, and comparisons; what is nested has what the level above it leaves."""
ALL_OPERATIONS_MAX: Final = 4096
"""With all that is nested, taken or not: it must not hold up everybody else."""
REQUEST_BYTES_MAX: Final = 3 << 19
"""Of a write: 1.5 MiB."""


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
    """How many there are, comparisons too."""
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
                raise EtcdError.DUPLICATE_KEY.error()
            self.put |= put
            suspects = [key for key in put if has_key(self.deleted, key)]
            for other, (_, deleted) in enumerate(written) if suspects else ():
                if other != number and any(has_key(deleted, key) for key in suspects):
                    raise EtcdError.DUPLICATE_KEY.error()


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


# --- comparisons:
# Whether the comparisons of a transaction hold in a state, and what has to stay for that.

_Checked = tuple[bool, Sequence[Compare]]


def holds(compare: pb.Compare, record: Record | None) -> bool:
    """Of a key that has this record; None: it does not exist, so its numbers are 0."""
    actual: bytes | int = 0
    operand: bytes | int = 0
    match compare.target:
        case pb.Compare.VALUE:
            if record is None:
                return False  # whatever the relation is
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
    """An unknown relation holds."""
    match relation:
        case pb.Compare.EQUAL:
            return actual == operand
        case pb.Compare.NOT_EQUAL:
            return actual != operand
        case pb.Compare.LESS:
            return actual < operand  # type: ignore[operator] # both are of one kind
        case pb.Compare.GREATER:
            return actual > operand  # type: ignore[operator]
    return True


class Comparisons:
    """Made in the state at ``revision``.

    As long as all ``guards`` hold, by the store's own rules, the answers are the same.
    """

    def __init__(self, state: LocalState, revision: int) -> None:
        self._state = state
        self._revision = revision
        self.guards: dict[Compare, None] = {}  # each once, in order

    def all_hold(self, compares: Iterable[pb.Compare]) -> Generator[None, None, bool]:
        guards: list[Compare] = []
        for compare in compares:
            succeeded, needed = yield from self._check(compare)
            if not succeeded:
                guards = [*needed]  # the others do not matter then
                break
            guards += needed
        else:
            succeeded = True
        self.guards |= dict.fromkeys(guards)
        return succeeded

    def keep(self, key: bytes, record: Record | None) -> None:
        """What the key holds matters, too."""
        self.guards[_unchanged(key, record)] = None

    def _check(self, compare: pb.Compare) -> Generator[None, None, _Checked]:
        if compare.range_end:
            return (yield from self._check_range(compare))
        record = self._state.get(compare.key, self._revision)
        return holds(compare, record), (_unchanged(compare.key, record),)

    def _check_range(self, compare: pb.Compare) -> Generator[None, None, _Checked]:
        """By every key there is; a range without keys counts as a key that does not exist."""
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
        return True, (no_new_writes, witness)  # one key has to be left


def _unchanged(key: bytes, record: Record | None) -> Compare:
    """A key's last revision tells all that it holds."""
    revision = 0 if record is None else record.mod_revision
    return Compare(key, Field.MOD_REVISION, Relation.EQUAL, revision)


# --- write_ops:
# Writes of requests as the store's operations.


def put_op(request: pb.PutRequest, leases: LeaseIndex) -> PutOp:
    """Without what a key may keep."""
    value = request.value
    return PutOp(request.key, value, leases.id_of(request.lease), 0, content_type_of(value))


def _merged_put(request: pb.PutRequest, record: Record, leases: LeaseIndex) -> PutOp:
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


# --- plain_txns:
# Transactions that the store carries out as they are: one entry of its log, nothing else.
#
# Those of a kube-apiserver are. What is not goes the way of :mod:`kvorum.etcd.kv`.

_RELATIONS: Final = MappingProxyType[int, Relation](
    {
        pb.Compare.EQUAL: Relation.EQUAL,
        pb.Compare.NOT_EQUAL: Relation.NOT_EQUAL,
        pb.Compare.LESS: Relation.LESS,
        pb.Compare.GREATER: Relation.GREATER,
    }
)


class NativeTxn(NamedTuple):
    compares: tuple[Compare, ...]
    then: tuple[WriteOp, ...]
    orelse: tuple[WriteOp, ...]


def native_txn(request: pb.TxnRequest, leases: LeaseIndex) -> NativeTxn | None:
    """None if it is none: it takes more, or writes nothing."""
    compares = tuple(map(_compare, request.compare))
    then, orelse = _writes(request.success, leases), _writes(request.failure, leases)
    if then is None or orelse is None or not (then or orelse):
        return None
    known = tuple(compare for compare in compares if compare is not None)
    return NativeTxn(known, then, orelse) if len(known) == len(compares) else None


def conditional_put(request: pb.TxnRequest) -> NativeTxn | None:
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
    return NativeTxn((compare,), (PutOp(put.key, value, "", 0, content_type_of(value)),), ())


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


# --- txn_answers:
# The answer to a transaction: what each operation met, found in history.
#
# Operations see what those before them did. Each key is written once at most, so what it held is
# found at the transaction's own revision if it was written by then, and else at the one before.


class TxnResponseBuilder:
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

    def _txn(self, request: pb.TxnRequest, out: pb.TxnResponse) -> Building[None]:
        """Messages are filled where they are: to copy them takes several times as long."""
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
                out.response_txn.header.SetInParent()  # there, but empty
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
        """Raises ``CallFailed`` if the answer has no room for so much more."""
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


def applied(response_steps: Steps) -> Steps:
    """The answer to a write that took effect: no error may say that it did not.

    What it met may be forgotten by now, or this node may serve nobody any more.
    """
    try:
        return (yield from response_steps)
    except KvorumError as error:
        raise EtcdError.TIMED_OUT.error() from error


# --- needs:
# What a request needs: collected from all of it, however deep, before anything is looked at.

_READ: Final = Access.READ  # fetching a member of an enum costs more than a name
_WRITE: Final = Access.WRITE

Accesses = Iterator[tuple[Access, KeyRange]]


def range_accesses(request: pb.RangeRequest) -> Accesses:
    yield _READ, key_range(request.key, request.range_end)


def put_accesses(request: pb.PutRequest) -> Accesses:
    """Whoever keeps the value that is there does not see it."""
    yield _WRITE, single_key(request.key)
    if request.prev_kv:
        yield _READ, single_key(request.key)


def delete_accesses(request: pb.DeleteRangeRequest) -> Accesses:
    keys = key_range(request.key, request.range_end)
    yield _WRITE, keys
    if request.prev_kv:
        yield _READ, keys


def txn_accesses(request: pb.TxnRequest) -> Accesses:
    """In both branches: which one is taken would tell what nobody may know."""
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
