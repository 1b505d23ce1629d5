"""Validation and responses of ``/txn`` and ``/batch``, shared by the controller and the fast path.

``path`` arguments locate a field in the body for error messages, as in ``then[3].put.``.
"""

from collections.abc import Callable, Sequence
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from kvorum.errors import InvalidRequest
from kvorum.mvcc.commands import DELETE_KEYS_MAX, Compare, DeleteOp, Field, PutOp, Relation, WriteOp
from kvorum.mvcc.keys.json_compare import check_nesting
from kvorum.mvcc.types import Outcome, Status
from kvorum.net.asgi import EncodedResponse, encode_json
from kvorum.node.api import (
    RANGE_KEYS_MAX,
    TXN_OPS_MAX,
    Deleted,
    Get,
    KvService,
    TxnOp,
    TxnOpResult,
    overlap,
)
from kvorum.rest import schemas
from kvorum.rest.errors import RequestFailed, command_error, replay_headers
from kvorum.rest.headers import REVISION_MAX
from kvorum.rest.keys import key_value, new_value, valid_lease, value_bytes
from kvorum.rest.schemas import PAGE_LIMIT, common_fields
from kvorum.rest.types import RestOptions, Selection, TxnRequest
from kvorum.rest.urls import SELECTORS, check_length, select, select_explicitly

# Enum members are looked up once, because that costs more than reading a constant.
_EQUAL: Final = Relation.EQUAL
_NOT_EQUAL: Final = Relation.NOT_EQUAL
_SUCCESS: Final = Status.SUCCESS

RELATIONS: Final = {"=": _EQUAL, "!=": _NOT_EQUAL, "<": Relation.LESS, ">": Relation.GREATER}
TARGETS: Final = {
    "value": Field.VALUE,
    "version": Field.VERSION,
    "createRevision": Field.CREATE_REVISION,
    "modRevision": Field.MOD_REVISION,
    "lease": Field.LEASE,
}
BRANCH_RAN: Final = (Status.SUCCESS, Status.OTHERWISE)
"""The statuses of a transaction that ran ``then`` or ``else``."""
_FAILURES: Final = (Status.LEASE_NOT_FOUND, Status.FULL, Status.TOO_MANY)
_PUT_RESULT: Final = schemas.TxnOpResult(put=schemas.TxnPut())

_decode_bool: Final = msgspec.json.Decoder(bool).decode
_decode_str: Final = msgspec.json.Decoder(str).decode
_decode_int: Final = msgspec.json.Decoder(int).decode


def parse_txn(body: schemas.TxnBody, options: RestOptions) -> TxnRequest:
    """Validate a transaction and convert it to the node's operations."""
    if not (body.compare or body.then or body.orelse):
        raise InvalidRequest("the transaction is empty; give compare, then or else")
    _check_count("compare", body.compare)
    compares = [
        _compare(compare, f"compare[{number}].", options)
        for number, compare in enumerate(body.compare)
    ]
    return TxnRequest(
        tuple(compares), _branch("then", body.then, options), _branch("else", body.orelse, options)
    )


def parse_batch(body: schemas.BatchBody, options: RestOptions) -> tuple[WriteOp, ...]:
    """Validate a batch and convert it to the node's operations."""
    if not body.operations:
        raise InvalidRequest("operations is empty; give at least one put or delete")
    ops = _branch("operations", body.operations, options)
    return tuple([op for op in ops if not isinstance(op, Get)])  # The schema has no get.


def parse_checked(
    operations: Sequence[schemas.WriteOperation], options: RestOptions, first: int
) -> list[WriteOp]:
    """Convert some operations of ``POST /checks``, which start at position ``first``."""
    ops = [
        _plain_put(operation, options) or _operation(operation, f"operations[{number}]", options)
        for number, operation in enumerate(operations, first)
    ]
    return [op for op in ops if not isinstance(op, Get)]  # The schema has no get.


def _select_fields(fields: schemas.KeySelector, path: str, key_bytes_max: int) -> Selection:
    """Return the keys that a JSON object selects."""
    key, prefix, start, end = fields.key, fields.prefix, fields.start, fields.end
    selection = select(
        _utf8(key), _utf8(prefix), _utf8(start), _utf8(end), key_bytes_max, path=path
    )
    if selection is None:
        raise InvalidRequest(f"{path[:-1]} selects no keys; give {SELECTORS}")
    return selection


def select_explicit_fields(
    fields: schemas.ExplicitSelector, path: str, key_bytes_max: int
) -> Selection:
    """Return the keys that a delete or a grant selects."""
    given = fields.key, fields.prefix, fields.start, fields.end
    key, prefix, start, end = [None if text is UNSET else text for text in given]
    return select_explicitly(
        key, prefix, start, end, key_bytes_max, everything=fields.all, path=path
    )


def _utf8(text: str | UnsetType) -> bytes | None:
    return None if text is UNSET else text.encode()


# --- Operations ------------------------------------------------------------------------


def _branch(
    name: str, operations: Sequence[schemas.WriteOperation], options: RestOptions
) -> tuple[TxnOp, ...]:
    if not operations:
        return ()
    _check_count(name, operations)
    ops = tuple(
        [
            _plain_put(operation, options) or _operation(operation, f"{name}[{number}]", options)
            for number, operation in enumerate(operations)
        ]
    )
    twice = overlap(ops)
    if twice is not None:
        raise InvalidRequest(
            f"{name}[{max(twice)}] writes a key that {name}[{min(twice)}] also writes; operations "
            "are applied at once, so each key may be written only once"
        )
    limits = sum([op.limit for op in ops if isinstance(op, Get)])
    if limits > RANGE_KEYS_MAX:
        raise InvalidRequest(
            f"{name} reads up to {limits} keys (the sum of its get limits, which default to "
            f"{PAGE_LIMIT}); at most {RANGE_KEYS_MAX} are allowed"
        )
    return ops


def _check_count(name: str, items: Sequence[object]) -> None:
    if len(items) > TXN_OPS_MAX:
        raise InvalidRequest(f"{name} has {len(items)} items; at most {TXN_OPS_MAX} are allowed")


def _get_of(operation: schemas.WriteOperation) -> schemas.GetOperation | UnsetType:
    return operation.get if isinstance(operation, schemas.Operation) else UNSET


def _plain_put(operation: schemas.WriteOperation, options: RestOptions) -> PutOp | None:
    """Convert a transaction's put of just a key and a JSON value, as a shortcut.

    Return None for any other or invalid operation, which the general parser then handles.
    """
    put = operation.put
    if (
        put is UNSET
        or put.value is UNSET
        or put.value_base64 is not UNSET
        or put.content_type is not UNSET
        or put.lease is not UNSET
        or put.ttl_seconds is not UNSET
        or operation.delete is not UNSET
        or _get_of(operation) is not UNSET
    ):
        return None
    key, value = put.key.encode(), bytes(put.value)
    if not (0 < len(key) <= options.key_bytes_max and len(value) <= options.value_bytes_max):
        return None
    try:
        check_nesting(value)
    except ValueError:
        return None
    return PutOp(key, value)


def _operation(operation: schemas.WriteOperation, path: str, options: RestOptions) -> TxnOp:
    put, delete, get = operation.put, operation.delete, _get_of(operation)
    if [put, delete, get].count(UNSET) != 2:
        raise InvalidRequest(f"{path} must have exactly one of put, delete and get")
    if put is not UNSET:
        if not put.key:
            raise InvalidRequest(f"{path}.put.key is empty")
        key = check_length(put.key.encode(), f"{path}.put.key", options.key_bytes_max)
        new = new_value(put, options.value_bytes_max, f"{path}.put.")
        return PutOp(key, new.value, new.lease, new.ttl_ms, new.content_type)
    if delete is not UNSET:
        selection = select_explicit_fields(delete, f"{path}.delete.", options.key_bytes_max)
        limit = _limit(delete.limit, 0, f"{path}.delete.limit", DELETE_KEYS_MAX)
        return DeleteOp(selection.range.start, selection.end, limit)
    assert get is not UNSET, "one of the three is set"
    selection = _select_fields(get, f"{path}.get.", options.key_bytes_max)
    limit = _limit(get.limit, PAGE_LIMIT, f"{path}.get.limit", RANGE_KEYS_MAX)
    return Get(selection.range, 1 if selection.is_single else limit)


def _limit(limit: int | UnsetType, default: int, name: str, high: int) -> int:
    if limit is UNSET:
        return default
    if not 1 <= limit <= high:
        raise InvalidRequest(f"{name} must be 1 to {high}, not {limit}")
    return limit


# --- Comparisons -----------------------------------------------------------------------


def _compare(fields: schemas.Compare, path: str, options: RestOptions) -> Compare:
    selection = _select_fields(fields, path, options.key_bytes_max)
    key, end, target = selection.range.start, selection.end, fields.target
    relation = RELATIONS.get(fields.op)
    if relation is None:
        raise InvalidRequest(f"{path}op must be one of {', '.join(RELATIONS)}")
    if target in ("exists", "lease") and relation is not _EQUAL and relation is not _NOT_EQUAL:
        raise InvalidRequest(f"{path}op must be = or != for target {target}")
    if target == "exists":
        return _compare_exists(fields, relation, selection, path)
    field = TARGETS.get(target)
    if field is None:
        raise InvalidRequest(f"{path}target must be one of {', '.join(schemas.COMPARE_TARGETS)}")
    if target == "value":
        value = value_bytes(fields.value, fields.value_base64, options.value_bytes_max, path)
        return Compare(key, field, relation, value, end)
    if target == "lease":
        lease = _operand(fields, _decode_str, f'{path}value must be a lease id, or "" for none')
        if lease:
            valid_lease(lease, f"{path}value")
        return Compare(key, field, relation, lease.encode("ascii"), end)
    error = f"{path}value must be an integer, 0 to {REVISION_MAX}"
    number = _operand(fields, _decode_int, error)
    if not 0 <= number <= REVISION_MAX:
        raise InvalidRequest(error)
    return Compare(key, field, relation, number, end)


def _compare_exists(
    fields: schemas.Compare, relation: Relation, selection: Selection, path: str
) -> Compare:
    operand = True
    if fields.value is not UNSET or fields.value_base64 is not UNSET:
        operand = _operand(fields, _decode_bool, f"{path}value must be true or false")
    must_exist = operand == (relation is _EQUAL)
    if must_exist and selection.end is not None:
        raise InvalidRequest(
            f"{path}target exists: a range can only be required to be empty (value false)"
        )
    relation = Relation.GREATER if must_exist else _EQUAL
    return Compare(selection.range.start, Field.VERSION, relation, 0, selection.end)


def _operand[Operand: (bool, str, int)](
    fields: schemas.Compare, decode: Callable[[bytes], Operand], error: str
) -> Operand:
    """Decode the ``value`` of a transaction's comparison, or raise ``InvalidRequest(error)``."""
    if fields.value is UNSET or fields.value_base64 is not UNSET:
        raise InvalidRequest(error)
    try:
        return decode(bytes(fields.value))
    except msgspec.DecodeError as cause:
        raise InvalidRequest(error) from cause


# --- Responses -------------------------------------------------------------------------


def txn_response(
    kv: KvService, outcome: Outcome, results: Sequence[TxnOpResult] | None
) -> EncodedResponse:
    """Build the response to a transaction, or raise if neither branch ran."""
    if outcome.status not in BRANCH_RAN:
        raise _failure(outcome)
    body = schemas.TxnResponse(
        **common_fields(kv, outcome.request_id),
        succeeded=outcome.status is _SUCCESS,
        revision=outcome.revision,
        results=UNSET if results is None else [_result(result) for result in results],
    )
    return EncodedResponse(200, encode_json(body), headers=replay_headers(outcome))


def batch_response(kv: KvService, outcome: Outcome) -> EncodedResponse:
    """Build the response to a batch, or raise if it did not succeed."""
    if outcome.status is not _SUCCESS:
        raise _failure(outcome)
    body = schemas.BatchResponse(
        **common_fields(kv, outcome.request_id), revision=outcome.revision, changed=outcome.changed
    )
    return EncodedResponse(200, encode_json(body), headers=replay_headers(outcome))


def _failure(outcome: Outcome) -> RequestFailed:
    return command_error(outcome, expected=_FAILURES)


def _result(result: TxnOpResult) -> schemas.TxnOpResult:
    if result is None:
        return _PUT_RESULT
    if isinstance(result, Deleted):
        return schemas.TxnOpResult(delete=schemas.TxnDeleted(deleted=result.count))
    items = [key_value(key, record) for key, record in result.items]
    return schemas.TxnOpResult(get=schemas.TxnRead(items=items, more=result.more))
