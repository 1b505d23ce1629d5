"""The types of everything that a log entry can ask the state machine to do."""

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import TypeAliasType, get_args

from kvorum.mvcc.commands import (
    Change,
    ChangeUsers,
    Command,
    EtcdOp,
    EtcdTxn,
    InChangeset,
    NestedOp,
    Txn,
    decode_batch,
)
from kvorum.raft.types import Entry, EntryKind


def _class_names(union: TypeAliasType) -> Iterator[str]:
    for member in get_args(union.__value__):
        if isinstance(member, TypeAliasType):
            yield from _class_names(member)
        else:
            yield member.__name__


COMMAND_TYPES = frozenset({*_class_names(union) for union in (Command, EtcdOp, Change)})
"""The names of all commands, operations of transactions, and auth changes."""


def count_commands(log: Iterable[Entry]) -> dict[str, int]:
    """Count how often each of ``COMMAND_TYPES`` occurs in a log."""
    batches = (decode_batch(entry.data)[1] for entry in log if entry.kind is EntryKind.COMMANDS)
    return dict(Counter(name for batch in batches for command in batch for name in _names(command)))


def _names(part: object) -> Iterator[str]:
    yield type(part).__name__
    if isinstance(part, ChangeUsers):
        yield type(part.change).__name__
    elif isinstance(part, InChangeset):
        yield from _names(part.command)
    elif isinstance(part, Txn | EtcdTxn | NestedOp):
        for op in (*part.then, *part.orelse):
            yield from _names(op)
