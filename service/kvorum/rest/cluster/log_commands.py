"""Commands of the log as ``/cluster/log`` shows them.

``newValue`` of commands that are no plain writes is an object that tells what they do.
"""

from typing import Any, assert_never

import msgspec
from msgspec import Raw

from kvorum.mvcc.auth import described
from kvorum.mvcc.commands import (
    Advertise,
    Begin,
    ChangeUsers,
    Command,
    Compact,
    Compare,
    CompareAndSet,
    Delete,
    Field,
    Introduce,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseRevoke,
    Put,
    PutOp,
    SetAlarm,
    Txn,
    WriteOp,
)
from kvorum.rest.cluster.schemas import LogCommand
from kvorum.rest.keys.shown_value import as_json, in_base64, key_text
from kvorum.rest.leases.lease_api import seconds
from kvorum.rest.txns.requests import NUMBERS, RELATIONS

_NULL = Raw(b"null")
_OPERATORS = {relation: sign for sign, relation in RELATIONS.items()}
_TARGETS = {field: name for name, field in NUMBERS.items()} | {
    Field.VALUE: "value",
    Field.LEASE: "lease",
}

_encode = msgspec.json.Encoder().encode


def log_command(command: Command) -> LogCommand:
    """What a command says, whatever became of it."""
    request_id = command.request_id
    match command:
        case Put():
            return _put(command)
        case CompareAndSet(_, key, expected, value):
            return _shown(request_id, "compare_and_set", key_text(key), Raw(value), Raw(expected))
        case Delete(_, key):
            return _shown(request_id, "delete", key_text(key))
        case Introduce() | Advertise():
            kind, details = _of_member(command)
            return _shown(request_id, kind, command.member, _told(details))
        case Txn():
            return _shown(request_id, "txn", "", _told(_transaction(command)))
        case _:
            kind, details = _of_no_key(command)
            return _shown(request_id, kind, "", _told(details))


def _of_member(command: Introduce | Advertise) -> tuple[str, dict[str, Any]]:
    if isinstance(command, Introduce):
        return "introduce", {"name": command.name, "uid": command.uid}
    return "advertise", {"etcdAddress": command.etcd_address}


def _of_no_key(
    command: LeaseGrant | LeaseKeepAlive | LeaseRevoke | Compact | ChangeUsers | Begin | SetAlarm,
) -> tuple[str, dict[str, Any]]:
    match command:
        case LeaseGrant(_, lease, ttl_ms):
            return "lease_grant", {"lease": lease, "ttlSeconds": seconds(ttl_ms)}
        case LeaseKeepAlive(_, lease):
            return "lease_keepalive", {"lease": lease}
        case LeaseRevoke(_, lease):
            return "lease_revoke", {"lease": lease}
        case ChangeUsers(_, change):
            return "users", described(change)
        case _:
            return _of_store(command)


def _of_store(command: Compact | Begin | SetAlarm) -> tuple[str, dict[str, Any]]:
    match command:
        case Compact(_, revision):
            return "compact", {"revision": revision}
        case Begin():
            return "begin", {}
        case SetAlarm(_, member, is_on):
            return "set_alarm", {"member": member, "isOn": is_on}
        case _:
            assert_never(command)


def _shown(
    request_id: str, kind: str, key: str, new_value: Raw = _NULL, old_value: Raw = _NULL
) -> LogCommand:
    return LogCommand(id=request_id, key=key, old_value=old_value, new_value=new_value, type=kind)


def _told(details: dict[str, Any]) -> Raw:
    return Raw(_encode(details))


def _put(command: Put) -> LogCommand:
    """A plain one as ever; any other tells what else it was given."""
    plain = not (command.content_type or command.lease or command.ttl_ms)
    key = key_text(command.key)
    if plain:
        return _shown(command.request_id, "set", key, Raw(command.value))
    return _shown(command.request_id, "put", key, _told(_kept(command)))


def _kept(put: Put | PutOp) -> dict[str, Any]:
    fields = _value(put.value, is_json=not put.content_type)
    if put.content_type:
        fields["contentType"] = put.content_type
    if put.lease:
        fields["lease"] = put.lease
    if put.ttl_ms:
        fields["ttlSeconds"] = seconds(put.ttl_ms)
    return fields


def _transaction(txn: Txn) -> dict[str, Any]:
    return {
        "compare": [_compared(compare) for compare in txn.compares],
        "then": [_operation(op) for op in txn.then],
        "else": [_operation(op) for op in txn.orelse],
    }


def _compared(compare: Compare) -> dict[str, Any]:
    fields: dict[str, Any] = {
        **_keys(compare.key, compare.end),
        "target": _TARGETS[compare.field],
        "op": _OPERATORS[compare.relation],
    }
    operand = compare.operand
    if isinstance(operand, int):
        return fields | {"value": operand}
    if compare.field is Field.LEASE:
        return fields | {"value": key_text(operand)}
    # The key decides as what it is compared; this is only shown.
    return fields | _value(operand, is_json=as_json(operand) is not None)


def _operation(op: WriteOp) -> dict[str, Any]:
    if isinstance(op, PutOp):
        return {"put": {"key": key_text(op.key)} | _kept(op)}
    return {"delete": _keys(op.key, op.end) | ({"limit": op.limit} if op.limit else {})}


def _keys(key: bytes, end: bytes | None) -> dict[str, Any]:
    """One key or a range of them, whose ``end`` "" means that it has none."""
    if end is None:
        return {"key": key_text(key)}
    return {"start": key_text(key), "end": key_text(end)}


def _value(value: bytes, *, is_json: bool) -> dict[str, Any]:
    if is_json:
        return {"value": Raw(value)}
    return {"valueBase64": in_base64(value)}
