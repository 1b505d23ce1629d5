"""Asking a node whether it accepts changes, before the first of several transactions is sent.

A node checks the limits and permissions of both branches of a transaction. So the changes go into
a branch that never runs. Most values are left out, because the node would find no fault in them.
"""

from collections.abc import Sequence
from typing import NamedTuple

from kvorum.bulk.change_set import KeyChange, Value
from kvorum.bulk.writing.batching import change_batches
from kvorum.bulk.writing.journal import StepRejected, changing_nothing
from kvorum.client.errors import InvalidRequest, TooLarge
from kvorum.client.model import JSON_TYPE
from kvorum.client.tool_client import ToolClient
from kvorum.util.text import printable, shortened

_NESTING_MAX = 100
"""No value with fewer brackets is too deep for a node."""


class _Null(NamedTuple):
    raw: bytes = b"null"
    content_type: str = JSON_TYPE


def check_accepted(client: ToolClient, changes: Sequence[KeyChange]) -> None:
    """Raise ``StepRejected`` or ``PermissionDenied`` if the node would reject a change."""
    largest = max(changes, key=_size_bytes, default=None)
    probes = [
        change
        if change is largest or change.new is None or _may_be_deep(change.new)
        else change._replace(new=_Null())
        for change in changes
    ]
    originals = {change.key: change for change in changes}
    for batch in change_batches(probes):
        if _rejection(client, batch) is None:
            continue
        for probe in batch:
            if error := _rejection(client, [probe]):
                raise StepRejected(_described(originals[probe.key], error)) from error


def _size_bytes(change: KeyChange) -> int:
    return 0 if change.new is None else len(change.new.raw)


def _may_be_deep(value: Value) -> bool:
    raw = value.raw
    return value.content_type == JSON_TYPE and raw.count(b"[") + raw.count(b"{") > _NESTING_MAX


def _rejection(client: ToolClient, changes: list[KeyChange]) -> InvalidRequest | TooLarge | None:
    try:
        with changing_nothing():
            client.txn(otherwise=[change.operation for change in changes])
    except (InvalidRequest, TooLarge) as error:
        return error
    return None


def _described(change: KeyChange, error: Exception) -> str:
    line = getattr(change.new, "line", 0)
    name = shortened(printable(change.key), 80)
    reason = str(error)
    if isinstance(error, TooLarge):  # The error may be about the size of the request.
        sizes = f"the key has {len(change.key.encode())} bytes and the value {_size_bytes(change)}"
        reason = f"{sizes}, which is rejected ({error})"
    return f"line {line}: {name}: {reason}" if line else f"{name}: {reason}"
