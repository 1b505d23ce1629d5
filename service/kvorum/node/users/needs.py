"""What a command needs: collected from all of it, before anything is looked at."""

from collections.abc import Iterable, Iterator
from typing import Final

from kvorum.mvcc.commands import (
    Access,
    Compare,
    CompareAndSet,
    Delete,
    DeleteOp,
    Put,
    PutOp,
    Txn,
    WriteOp,
)
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, Record, single_key
from kvorum.node.rights import Need

_READ: Final = Access.READ  # fetching a member of an enum costs more than a name
_WRITE: Final = Access.WRITE


def needs_of(command: Put | CompareAndSet | Delete | Txn) -> Iterator[Need]:
    """To keys; those of a transaction in both branches."""
    match command:
        case Txn(_, compares, then, orelse):
            for compare in compares:
                yield _READ, _keys(compare)
            for op in (*then, *orelse):
                yield _WRITE, _keys(op)
        case CompareAndSet(_, key):
            yield _READ, single_key(key)
            yield _WRITE, single_key(key)
        case _:
            yield _WRITE, single_key(command.key)


def new_leases_of(
    command: Put | CompareAndSet | Delete | Txn, machine: StateMachine
) -> Iterable[str]:
    """Which keys are to be bound to: whoever can do that can keep their other keys alive.

    Not those that a key has already.
    """
    ops: tuple[object, ...] = (command,)
    if isinstance(command, Txn):
        ops = (*command.then, *command.orelse)
    return {
        op.lease
        for op in ops
        if isinstance(op, Put | PutOp) and op.lease and not _has(machine.get(op.key), op.lease)
    }


def _has(record: Record | None, lease: str) -> bool:
    return record is not None and record.lease == lease


def _keys(one: Compare | WriteOp) -> KeyRange:
    if isinstance(one, Compare | DeleteOp) and one.end is not None:
        return KeyRange(one.key, one.end or None)
    return single_key(one.key)
