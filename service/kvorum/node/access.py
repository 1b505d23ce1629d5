"""What somebody may do: asked before anything is done, and again when it is done.

A service of the node acts on behalf of one such object, so no front end can forget to ask. Rights
that are taken away count from the log's entry that does so: writes that are still to come into the
log, and reads that wait for their turn, are looked at again.
"""

import asyncio
from asyncio import AbstractEventLoop, Future
from collections.abc import Iterator, Sequence
from typing import Any, Final

from kvorum.mvcc.commands import (
    DELETE_KEYS_MAX,
    Access,
    Change,
    Command,
    Compact,
    Compare,
    CompareAndSet,
    Delete,
    DeleteOp,
    Field,
    LeaseRevoke,
    Put,
    Txn,
    WriteOp,
)
from kvorum.mvcc.leases import Lease
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, single_key
from kvorum.node.types import Action

# --- rights

Need = tuple[Access, KeyRange]
"""READ or WRITE, to all of these keys."""


class Permissions:
    """Those of the node itself: everything.

    All methods raise ``Forbidden`` or ``Unauthenticated`` if it may not be. ``prefix`` begins the
    ids of all requests in the log and is never told: so ids of two users never meet. ``user`` is
    the name, "" if nobody signed in; ``via`` says how they did.
    """

    __slots__ = ("prefix", "user", "via")

    def __init__(self, prefix: str = "", user: str = "", via: str = "") -> None:
        self.prefix = prefix
        self.user = user
        self.via = via

    def check_command(self, command: Command) -> None:
        """To have this carried out."""

    def check_key(self, key: bytes) -> None:
        """To read it."""

    def check_keys(self, access: Access, keys: KeyRange) -> None:
        """To do that with all keys of a range."""

    def check_lease(self, access: Access, lease: Lease | None) -> None:
        """To do that with all keys of a lease; None: there is no such lease."""

    def check_role(self, role: str, action: Action) -> None:
        """To do what takes one of the fixed roles; ``action`` is told of if it is refused."""

    def check_change(self, change: Change) -> None:
        """To change users, roles or tokens so."""

    def check_view(self, user: str | None, role: str | None) -> None:
        """To be told of that user or role; neither: of all."""

    def check_age(self, behind_ms: int | None) -> None:
        """To be served by a node that may be so far behind; raises ``Rejected``."""

    def end_ms(self, _now_ms: int) -> int:
        """When what the caller came with ends, in the log's time; 0: it has no fixed end."""
        return 0

    @property
    def is_bounded(self) -> bool:
        """Whether it matters what a request needs as a whole: see :meth:`for_request`."""
        return False

    def for_request(self, _needs: Sequence[Need]) -> "Permissions":
        """For one request that needs no more than this; the same object if that is no matter."""
        return self


UNRESTRICTED: Final = Permissions()


class TxnReadPermissions(Permissions):
    """For a command whose answer shows ``keys``, of which it does not tell itself."""

    __slots__ = ("_keys", "_permissions")

    def __init__(self, permissions: Permissions, keys: Sequence[KeyRange]) -> None:
        super().__init__(permissions.prefix, permissions.user, permissions.via)
        self._permissions = permissions
        self._keys = keys

    def check_command(self, command: Command) -> None:
        for keys in self._keys:
            self._permissions.check_keys(Access.READ, keys)
        self._permissions.check_command(command)


_READ: Final = Access.READ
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


def _keys(one: Compare | WriteOp) -> KeyRange:
    if isinstance(one, Compare | DeleteOp) and one.end is not None:
        return KeyRange(one.key, one.end or None)
    return single_key(one.key)


# --- waiter:
# What gets the result of a request: a future, or an object of the front end.
#
# A future wakes its task, or calls its callbacks, one by one at a later time. A front end that
# answers hundreds of requests at once can do with less.


class Futures:
    """Makes futures of the running event loop.

    It asks which one that is only once: in Python 3.11 the question is a system call.
    """

    __slots__ = ("_loop",)

    def __init__(self) -> None:
        self._loop: AbstractEventLoop | None = None

    def new(self) -> "Future[Any]":
        """Call it on the event loop, always the same one."""
        if self._loop is None:
            self._loop = asyncio.get_running_loop()
        return self._loop.create_future()


# --- request_cost:
# What commands and reads cost, roughly, before they are done: what fits into one turn.
#
# The unit is a put or a read of one small key, some microseconds. Whatever costs more says so
# here, so that a batch is closed, or a turn ended, before it holds up everybody else.

_VALUE = Field.VALUE  # fetching a member of an enum costs more than a name
HEAVY = 256
"""Of what only a few may do in one batch, whatever it finds."""
BEHIND_MAX = 16_384
"""Revisions that are charged to a read of the past, which looks at what came since too."""
_COMPARED_BYTES = 4096
"""Of JSON, for the price of one key."""
_KEYS_OF_A_RANGE = 8
"""Compared or read in order, for the price of one."""


def weight_of(command: Command, machine: StateMachine) -> int:
    """Going by the store as it is now."""
    match command:
        case CompareAndSet(key=key, expected=expected):
            return 1 + (len(expected) + _value_bytes(machine, key)) // _COMPARED_BYTES
        case Txn(compares=compares, then=then, orelse=orelse):
            weight = 1 + max(_weight_of_branch(then, machine), _weight_of_branch(orelse, machine))
            for compare in compares:
                weight += _weight_of_compare(compare, machine)
            return weight
        case LeaseRevoke(lease=lease_id):
            lease = machine.lease(lease_id)
            return 1 + min(lease.key_count, DELETE_KEYS_MAX) if lease is not None else 1
        case Compact():
            return HEAVY
    return 1


def weight_of_page(limit: int, behind: int) -> int:
    """A read of a range, or a count of one (limit 0), as it was ``behind`` revisions ago."""
    return 1 + (limit + min(max(behind, 0), BEHIND_MAX)) // _KEYS_OF_A_RANGE


def _weight_of_compare(compare: Compare, machine: StateMachine) -> int:
    end, of_value = compare.end, compare.field is _VALUE
    if end is not None:
        keys = machine.count(KeyRange(compare.key, end or None))
        weight = 1 + min(keys, DELETE_KEYS_MAX) // _KEYS_OF_A_RANGE
        return weight + HEAVY if of_value else weight  # values may be of any size
    if not of_value:
        return 1
    operand_bytes = len(compare.operand) if isinstance(compare.operand, bytes) else 0
    return 1 + (operand_bytes + _value_bytes(machine, compare.key)) // _COMPARED_BYTES


def _weight_of_branch(ops: Sequence[WriteOp], machine: StateMachine) -> int:
    """1 for each operation, and for each key of a range that is to be deleted."""
    weight = len(ops)
    for op in ops:
        if isinstance(op, DeleteOp) and op.end is not None:
            keys = machine.count(KeyRange(op.key, op.end or None))
            weight += min(keys, op.limit or DELETE_KEYS_MAX, DELETE_KEYS_MAX)
    return weight


def _value_bytes(machine: StateMachine, key: bytes) -> int:
    record = machine.get(key)
    return len(record.value) if record is not None else 0
