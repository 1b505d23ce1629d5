"""What admitting a request depends on: the caller's permissions, and the request's weight.

Each ``KvService`` is bound to one ``Permissions`` object, so a front end cannot forget a check. A
revocation takes effect at its log entry: queued writes and waiting reads are checked again.

A weight estimates a request's cost in advance. The unit is a put or get of one small key, a few
microseconds. Weights limit batches and driver steps, so that expensive requests do not block the
event loop.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from kvorum.mvcc.commands import (
    DELETE_KEYS_MAX,
    Access,
    Change,
    ChangeUsers,
    Command,
    Compact,
    Compare,
    CompareAndSet,
    DeleteOp,
    DeleteRole,
    DeleteUser,
    EtcdTxn,
    Field,
    ForgetKey,
    GrantPermission,
    Increment,
    KeyCommand,
    LeaseKeepAlives,
    LeaseRevoke,
    PinChangeset,
    QuotaCommand,
    RemoveQuota,
    RetentionCommand,
    RevokeAllTokens,
    RevokePermission,
    SetPassword,
    SetQuota,
    SetRetention,
    Txn,
    WriteOp,
    parts_of,
)
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, Lease, prefix_range, single_key
from kvorum.mvcc.users.auth import AuthState
from kvorum.net.shared_limits import Holder, current_holder
from kvorum.node.types import Action

# --- Permissions ----------------------------------------------------------------------

type Need = tuple[Access, KeyRange]
"""Read or write access to all keys of a range."""


class Permissions:
    """What a caller may do. This base class allows everything.

    The ``check_*`` methods raise ``Forbidden`` or ``Unauthenticated`` to deny. ``prefix`` is
    prepended to the caller's request ids in the log, so that the ids of different users never
    collide; clients never see it. ``user`` is the user name, or "" if unauthenticated, and ``via``
    names the credential.
    """

    __slots__ = ("prefix", "user", "via")

    def __init__(self, prefix: str = "", user: str = "", via: str = "") -> None:
        self.prefix = prefix
        self.user = user
        self.via = via

    def check_command(self, command: Command) -> None:
        """Require permission to execute a command."""

    def check_key(self, key: bytes) -> None:
        """Require read access to a key."""

    def check_keys(self, access: Access, keys: KeyRange) -> None:
        """Require ``access`` to every key of a range."""

    def may_read(self, _keys: KeyRange) -> bool:
        """Return whether every key of a range may be read. Nothing is audited.

        This also decides whether a response may name a key, prefix or lock that the request has
        not named.
        """
        return True

    def allows(self, _access: Access, _keys: KeyRange) -> bool:
        """Return whether :meth:`check_keys` would pass. This never raises or audits."""
        return True

    def allows_some(self, _keys: KeyRange) -> bool:
        """Return whether any key of a range may be read or written. Nothing is audited."""
        return True

    def check_lease(self, access: Access, lease: Lease | None) -> None:
        """Require ``access`` to every key of a lease, which is None if it does not exist."""

    def check_role(self, role: str, action: Action) -> None:
        """Require a built-in role. ``action`` is what the audit log shows for a denial."""

    def check_root(self, action: Action) -> None:
        """Require the role root, even while authentication is optional."""

    def check_change(self, change: Change) -> None:
        """Require permission to make a change to users, roles or tokens."""

    def check_view(self, user: str | None, role: str | None) -> None:
        """Require permission to view a user or a role, or all of them if both are None."""

    def check_age(self, behind_ms: int | None) -> None:
        """Raise ``Rejected`` if a node that lags by ``behind_ms`` may not serve this caller."""

    @property
    def token(self) -> str:
        """The ID of the token that the caller authenticated with, or ""."""
        return ""

    def end_ms(self, _now_ms: int) -> int:
        """Return the log time at which the caller's credential expires, or 0 if it has none."""
        return 0

    @property
    def is_bounded(self) -> bool:
        """Whether the caller's access is restricted, so that its requests need authorization."""
        return False

    def for_request(self, _needs: Sequence[Need]) -> Permissions:
        """Check all key accesses that a request needs, and return the permissions to run it with.

        This base class allows everything and returns itself.
        """
        return self


UNRESTRICTED: Final = Permissions()
"""The permissions of the node itself. Its requests are not audited."""


def holder_of(permissions: Permissions, key: bytes | None = None) -> Holder | None:
    """Identify the client whose request is being served, or return None for the node's own work."""
    return None if permissions is UNRESTRICTED else current_holder(permissions.user, key)


class TxnReadPermissions(Permissions):
    """Permissions that also require read access to ``keys``, which a ``Txn`` command omits."""

    __slots__ = ("_keys", "_permissions")

    def __init__(self, permissions: Permissions, keys: Sequence[KeyRange]) -> None:
        super().__init__(permissions.prefix, permissions.user, permissions.via)
        self._permissions = permissions
        self._keys = keys

    def check_command(self, command: Command) -> None:
        for keys in self._keys:
            self._permissions.check_keys(Access.READ, keys)
        self._permissions.check_command(command)

    def may_read(self, keys: KeyRange) -> bool:
        return self._permissions.may_read(keys)


_READ: Final = Access.READ
_WRITE: Final = Access.WRITE


def needs_of(command: KeyCommand) -> Iterator[Need]:
    """Yield the key access that a command needs, for both branches of a transaction."""
    match command:
        case Txn() | EtcdTxn():
            for part in parts_of(command):
                yield _READ if isinstance(part, Compare) else _WRITE, _keys(part)
        case CompareAndSet(_, key) | Increment(_, key):
            yield _READ, single_key(key)
            yield _WRITE, single_key(key)
        case _:
            yield _WRITE, single_key(command.key)


def limits_action(command: RetentionCommand | QuotaCommand) -> Action:
    """Describe a change of retained history or of a quota for the audit log."""
    if isinstance(command, ForgetKey):
        return Action("forgetKey", keys=single_key(command.key))
    keys = prefix_range(command.prefix)
    if isinstance(command, SetRetention):
        age = f"{command.age_s_max} s" if command.age_s_max else "any age"
        bound = "at least " if command.only_raises else ""
        return Action("setRetention", f"{bound}{command.bytes_max} bytes, {age}", keys)
    if isinstance(command, SetQuota):
        return Action("setQuota", f"{command.quota_bytes} bytes", keys)
    is_quota = isinstance(command, RemoveQuota)
    return Action("removeQuota" if is_quota else "removeRetention", keys=keys)


def _keys(one: Compare | WriteOp) -> KeyRange:
    if isinstance(one, Compare | DeleteOp) and one.end is not None:
        return KeyRange(one.key, one.end or None)
    return single_key(one.key)


# --- Request weights ------------------------------------------------------------------

_VALUE = Field.VALUE  # A global is faster to load than an enum member.
HEAVY = 256
"""The weight of an operation of unknown cost, of which only a few fit into one batch."""
BEHIND_MAX = 16_384
"""The most later revisions that are charged to a read of the past, which scans them."""
_COMPARED_BYTES = 4096
"""Comparing this many bytes of JSON weighs 1."""
_AUTH_ROW = 8
"""The weight of changing one user, role or token, which is encoded, hashed and indexed."""
_KEYS_OF_A_RANGE = 8
"""Comparing or reading this many consecutive keys weighs 1."""


def weight_of(command: Command, machine: StateMachine) -> int:
    """Estimate the cost of applying a command to the store in its current state."""
    match command:
        case CompareAndSet(key=key, expected=expected):
            return 1 + (len(expected) + _value_bytes(machine, key)) // _COMPARED_BYTES
        case Txn(compares=compares, then=then, orelse=orelse):
            weight = 1 + max(_weight_of_branch(then, machine), _weight_of_branch(orelse, machine))
            for compare in compares:
                weight += _weight_of_compare(compare, machine)
            return weight
        case EtcdTxn():  # Both branches count, which spares a walk of the nested ones.
            weight = 1
            for part in parts_of(command):
                if isinstance(part, Compare):
                    weight += _weight_of_compare(part, machine)
                else:
                    weight += _weight_of_branch((part,), machine)
                if weight > DELETE_KEYS_MAX:  # It fills a batch. Counting further ranges is slow.
                    break
            return weight
        case LeaseRevoke(lease=lease_id):
            lease = machine.lease(lease_id)
            return 1 + min(lease.key_count, DELETE_KEYS_MAX) if lease is not None else 1
        case Compact() | ForgetKey() | PinChangeset():
            return HEAVY
        case _:
            return _weight_of_other(command, machine)


def _weight_of_other(command: Command, machine: StateMachine) -> int:
    if isinstance(command, ChangeUsers):
        return _AUTH_ROW + _weight_of_auth_scan(command.change, machine.users)
    return len(command.leases) if isinstance(command, LeaseKeepAlives) else 1


def _weight_of_auth_scan(change: Change, table: AuthState) -> int:
    """Estimate the part of an auth change's cost that grows with the table."""
    if isinstance(change, GrantPermission | RevokePermission):
        role = table.roles.get(change.role)
        return 0 if role is None else len(role.permissions) // _KEYS_OF_A_RANGE
    if isinstance(change, DeleteRole):
        return len(table.users) // _KEYS_OF_A_RANGE
    if isinstance(change, DeleteUser | SetPassword | RevokeAllTokens):
        user = table.users.get(change.user if isinstance(change, RevokeAllTokens) else change.name)
        return 0 if user is None else _AUTH_ROW * table.tokens.count_of(user.number)
    return 0


def weight_of_page(limit: int, behind: int) -> int:
    """Estimate the cost of a range read, or a count (limit 0), ``behind`` revisions ago."""
    return 1 + (limit + min(max(behind, 0), BEHIND_MAX)) // _KEYS_OF_A_RANGE


def _weight_of_compare(compare: Compare, machine: StateMachine) -> int:
    end, of_value = compare.end, compare.field is _VALUE
    if end is not None:
        keys = machine.count(KeyRange(compare.key, end or None))
        weight = 1 + keys // _KEYS_OF_A_RANGE
        return weight + HEAVY if of_value else weight  # Values can be of any size.
    if not of_value:
        return 1
    operand_bytes = len(compare.operand) if isinstance(compare.operand, bytes) else 0
    return 1 + (operand_bytes + _value_bytes(machine, compare.key)) // _COMPARED_BYTES


def _weight_of_branch(ops: Sequence[WriteOp], machine: StateMachine) -> int:
    """Estimate the cost of a transaction branch: 1 per operation and per range-deleted key."""
    weight = len(ops)
    for op in ops:
        if isinstance(op, DeleteOp) and op.end is not None:
            keys = machine.count(KeyRange(op.key, op.end or None))
            weight += min(keys, op.limit or DELETE_KEYS_MAX, DELETE_KEYS_MAX)
    return weight


def _value_bytes(machine: StateMachine, key: bytes) -> int:
    record = machine.get(key)
    return len(record.value) if record is not None else 0
