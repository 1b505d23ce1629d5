"""What a command would change in the present state, as far as applications are asked about it.

They are not asked about kvorum's own keys, or about *registrations*, which are the keys of granted
leases. Nobody waits for a registration, and it must not wait for a frozen application.
"""

import asyncio
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from kvorum.mvcc.apply import all_hold, sum_of
from kvorum.mvcc.commands import (
    Compare,
    CompareAndSet,
    Delete,
    DeleteOp,
    EtcdTxn,
    Increment,
    KeyCommand,
    Put,
    PutOp,
    Txn,
    WriteOp,
    parts_of,
)
from kvorum.mvcc.keys.etcd_txn import Decision
from kvorum.mvcc.keys.json_compare import json_equal
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import CommandRejected, KeyRange, implicit_lease_id, prefix_range
from kvorum.node.mirrors.prefixes import Prefixes
from kvorum.schemas.checks import CHECK_OPERATIONS_MAX, Edit
from kvorum.schemas.lease_ids import has_own_ttl
from kvorum.schemas.own_keys import OWN_PREFIXES, is_own

_OWN: Final = tuple(prefix.encode() for prefix in OWN_PREFIXES)
_EDITS_AT_ONCE: Final = 5000
_UNBOUNDED: Final = 1 << 62
_NEW_TTL: Final = implicit_lease_id(0)
"""Stands for the lease that a key with a TTL will get."""


class TooManyEdits(Exception):
    """A command changes more than ``CHECK_OPERATIONS_MAX`` keys of the checked prefixes."""


def _is_registration(key: bytes, lease: str) -> bool:
    return bool(lease) and not has_own_ttl(key, lease)


def _is_asked_about(key: bytes, lease: str | None, machine: StateMachine) -> bool:
    """Return whether a write of ``key`` concerns a setting. ``lease`` is None if it sets none."""
    if key.startswith(_OWN) and is_own(key.decode(errors="replace")):
        return False
    old = machine.get(key)
    if old is None:
        return lease is None or not _is_registration(key, lease)
    was_registration = _is_registration(key, old.lease)
    return not (was_registration and (lease is None or _is_registration(key, lease)))


def _range_of(op: DeleteOp) -> KeyRange:
    return KeyRange(op.key, op.end or None)


def concerned_prefixes(
    command: KeyCommand, prefixes: Prefixes, machine: StateMachine
) -> dict[bytes, bool]:
    """Return the prefixes that any branch of a command writes, and whether it writes a setting."""
    found: dict[bytes, bool] = {}
    if not prefixes.may_be_written_by(command):
        return found
    for part in parts_of(command) if isinstance(command, Txn | EtcdTxn) else (command,):
        if isinstance(part, DeleteOp) and part.end is not None:
            found |= dict.fromkeys(prefixes.overlapping(_range_of(part)), True)
        elif not isinstance(part, Compare):
            for prefix in prefixes.above(part.key):
                lease = part.lease if isinstance(part, Put | PutOp) else None
                found[prefix] = found.get(prefix) or _is_asked_about(part.key, lease, machine)
    return found


def is_blind(command: KeyCommand) -> bool:
    """Return whether the edits of a command are the same in every state."""
    if isinstance(command, Txn):
        has_range = any(isinstance(op, DeleteOp) and op.end is not None for op in command.then)
        return not (command.compares or has_range)
    return isinstance(command, Put | Delete)


async def edits_of(
    command: KeyCommand, prefixes: Sequence[bytes], machine: StateMachine
) -> list[Edit]:
    """Return what a command would change below ``prefixes`` now. Raises ``TooManyEdits``.

    There are no edits if the state machine would reject the command, which it then reports itself.
    """
    try:
        if isinstance(command, EtcdTxn):
            decision = Decision(lambda: machine.store, lambda id_: bool(machine.lease(id_)))
            for _ in decision.evaluate(command):
                await asyncio.sleep(0)
            ops: Sequence[WriteOp] = decision.writes
        else:
            ops = _writes_of(command, machine)
    except CommandRejected:
        return []
    edits = []
    for edit in _edits_of_writes(ops, tuple(prefixes), machine):
        edits.append(edit)
        if len(edits) > CHECK_OPERATIONS_MAX:
            raise TooManyEdits
        if len(edits) % _EDITS_AT_ONCE == 0:
            await asyncio.sleep(0)
    return edits


def _writes_of(
    command: Put | Delete | CompareAndSet | Increment | Txn, machine: StateMachine
) -> Sequence[WriteOp]:
    if isinstance(command, Txn):
        holds = all_hold(machine.store, command.compares)
        return () if holds is None else command.then if holds else command.orelse
    key = command.key
    if isinstance(command, Put):
        return (PutOp(key, command.value, command.lease, command.ttl_ms, command.content_type),)
    if isinstance(command, Delete):
        return (DeleteOp(key),)
    old = machine.get(key)
    if isinstance(command, Increment):
        return (PutOp(key, b"%d" % sum_of(old, command.by), "" if old is None else old.lease),)
    if old is None or old.content_type or not json_equal(old.value, command.expected):
        return ()
    return (PutOp(key, command.value, old.lease),)


def _edits_of_writes(
    ops: Iterable[WriteOp], prefixes: tuple[bytes, ...], machine: StateMachine
) -> Iterator[Edit]:
    for op in ops:
        if isinstance(op, PutOp):
            if op.key.startswith(prefixes) and _is_asked_about(op.key, op.lease, machine):
                yield Edit(op.key, op.value, op.content_type, _NEW_TTL if op.ttl_ms else op.lease)
            continue
        for key in (op.key,) if op.end is None else _deleted_keys(op, prefixes, machine):
            if key.startswith(prefixes) and _is_asked_about(key, None, machine):
                yield Edit(key)


def _deleted_keys(op: DeleteOp, prefixes: tuple[bytes, ...], machine: StateMachine) -> list[bytes]:
    """Return the keys that the deletion of a range removes, or at least those below a prefix."""
    store, keys = machine.store, _range_of(op)
    if op.limit:
        return [key for key, _ in store.range(keys, limit=op.limit, bytes_max=_UNBOUNDED).items]
    deleted: set[bytes] = set()
    for below in map(prefix_range, prefixes):
        ends = [end for end in (keys.end, below.end) if end is not None]
        common = KeyRange(max(keys.start, below.start), min(ends, default=None))
        page = store.range(common, limit=CHECK_OPERATIONS_MAX, bytes_max=_UNBOUNDED)
        if page.more:
            raise TooManyEdits
        deleted.update(key for key, _ in page.items)
    return sorted(deleted)
