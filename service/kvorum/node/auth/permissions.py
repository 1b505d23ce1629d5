"""Rights of a user who signed in, by the table as this node has it."""

from collections.abc import Callable, Iterable, Sequence
from math import inf
from typing import Final, NoReturn

from kvorum.errors import Forbidden, PermissionDenied, Rejected, Unauthenticated, UsersCountNow
from kvorum.mvcc.auth import BACKUP, OPERATOR, ROOT, Counters, Token, User, UsersTable
from kvorum.mvcc.commands import (
    Access,
    AddToken,
    Change,
    ChangeUsers,
    Command,
    Compact,
    CompareAndSet,
    Delete,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseRevoke,
    Mode,
    Permission,
    Put,
    PutOp,
    RevokeTokens,
    RotateToken,
    SetAlarm,
    SetPassword,
    Txn,
)
from kvorum.mvcc.leases import Lease
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, Record, prefix_range, single_key
from kvorum.node.access import Need, Permissions, needs_of
from kvorum.node.types import Action, Identity
from kvorum.security import Grants, MergedRanges, MergedRoles

# --- needs:
# What a command needs: collected from all of it, before anything is looked at.

_READ: Final = Access.READ  # fetching a member of an enum costs more than a name
_WRITE: Final = Access.WRITE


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


# --- user_rights

_VERBS: Final = {Access.READ: "read", Access.WRITE: "write"}
_ON: Final = Mode.ON
_NO_PASSWORD: Final = (
    "a token or certificate alone does not change its user's password: send the current one along, "
    "as currentPassword, or sign in by it; whoever has none gets the first one from root"
)
_RECORD: Final = (Permission(Access.BOTH, prefix_range(b"_backups/")),)
"""Where `kvorum backup` reads the present revision and tells of the newest backup."""
_NOTHING: Final = Grants(MergedRanges(), MergedRanges())

Tolerated = Callable[[str, str], None]
"""Told of a user's name, and of what would be refused if users were not optional."""
Refused = Callable[[Permissions, str, Action], None]
"""Told of whose request is refused, why, and what it was."""


class UserPermissions(Permissions):
    """One object for each credential, which looks at the table again whenever that changed."""

    __slots__ = (
        *("_counters", "_grants", "_is_free", "_machine", "_merged", "_refused", "_roles"),
        *("_stale_ms_max", "_tolerated"),
        "identity",
    )

    def __init__(
        self,
        identity: Identity,
        machine: StateMachine,
        merged: MergedRoles,
        *,
        stale_ms_max: int,
        tolerated: Tolerated,
        refused: Refused,
    ) -> None:
        """``merged`` is the node's. ``stale_ms_max`` 0: no bound. Raises ``Unauthenticated``."""
        super().__init__(prefix_of(identity.user), via=identity.via)
        self.identity = identity
        self._machine = machine
        self._merged = merged
        self._stale_ms_max = stale_ms_max
        self._tolerated = tolerated
        self._refused = refused
        self._counters: Counters | None = None
        self._grants = _NOTHING
        self._roles: frozenset[str] = frozenset()
        self._is_free = False
        self.refresh()

    # --- what somebody may do ----------------------------------------------------------

    def check_key(self, key: bytes) -> None:
        if self._machine.users.counters is not self._counters:
            self.refresh()
        if not self._is_free and not self._grants.read.has(key):
            self._refuse(_READ, single_key(key))

    def check_keys(self, access: Access, keys: KeyRange) -> None:
        if self._machine.users.counters is not self._counters:
            self.refresh()
        if not self._is_free and not self._grants.to(access).covers(keys):
            self._refuse(access, keys)

    def check_lease(self, access: Access, lease: Lease | None) -> None:
        self.refresh()
        if self._is_free or lease is None or not lease.key_count:
            return
        granted = self._grants.to(access)
        if granted.covers(lease.span):  # else each key counts
            return
        refused = next((key for key in lease if not granted.has(key)), None)
        if refused is not None:
            verb, found = _VERBS[access], single_key(refused)
            message = f"user {self.user!r} may not {verb} all keys of this lease"
            # The user did not name the key, and may not be told of it.
            self._deny(message, Action(verb, keys=found), _described(found))

    def check_role(self, role: str, action: Action) -> None:
        self.refresh()
        if not self._is_free and role not in self._roles:
            self._deny(f"user {self.user!r} lacks the role {role}, which this takes", action)

    def check_age(self, behind_ms: int | None) -> None:
        if not self._stale_ms_max or self._machine.users.mode is not _ON:
            return
        if behind_ms is None or behind_ms > self._stale_ms_max:
            why = (
                "has not caught up with a leader since its start"
                if behind_ms is None
                else "may lack what was changed longer than STALE_RIGHTS_S_MAX ago"
            )
            raise Rejected(
                f"this node {why}, so it cannot know who may still read here; ask another one, or "
                "run `kvorum` on this node's machine with its DATA_DIR set and nobody signed in"
            )

    def check_command(self, command: Command) -> None:
        if type(command) is Put and not command.lease:  # the frequent case costs little
            if self._machine.users.counters is not self._counters:
                self.refresh()
            if self._is_free or self._grants.write.has(command.key):
                return
        self._check_any(command)

    def _check_any(self, command: Command) -> None:
        match command:
            case Put() | CompareAndSet() | Delete() | Txn():
                for access, keys in needs_of(command):
                    self.check_keys(access, keys)
                for lease in new_leases_of(command, self._machine):
                    self.check_lease(_WRITE, self._machine.lease(lease))
            case LeaseKeepAlive(_, lease) | LeaseRevoke(_, lease):
                self.check_lease(_WRITE, self._machine.lease(lease))
            case LeaseGrant():
                self.refresh()
            case Compact():
                self.check_role(OPERATOR, Action("compact"))
            case SetAlarm():
                self.check_role(OPERATOR, Action("setAlarm"))
            case ChangeUsers(_, change):
                self.check_change(change)
            case _:
                raise Forbidden("only nodes themselves send that")

    def end_ms(self, now_ms: int) -> int:
        """Of a service token, or of its former secret. Logins end when nobody uses them.

        A certificate of ``root`` sets no end: it serves to make tokens for others.
        """
        certificate = self.identity.certificate
        if certificate is not None:
            left_s = certificate.left_s
            return 0 if self._is_free or left_s == inf else now_ms + int(left_s * 1000)
        token = self._machine.users.tokens.by_id.get(self.identity.token)
        if token is None:
            return 0
        ends = [one.end_ms for one in token.secrets if one.digest == self.identity.digest]
        return min(filter(None, (token.lasts_until_ms, *ends)), default=0)

    @property
    def is_bounded(self) -> bool:
        self.refresh()
        return not self._is_free

    def for_request(self, needs: Sequence[Need]) -> Permissions:
        return CheckedPermissions(self, needs, self._machine) if self.is_bounded else self

    # --- users: nobody is tolerated here -----------------------------------------------

    def check_change(self, change: Change) -> None:
        """Everybody may see to their own password and tokens.

        Only who came by the password changes it: whoever finds a token or a certificate would have
        the user for good.
        """
        self.refresh()
        match change:
            case SetPassword(user):
                is_own = user == self.user
                if is_own and not self.identity.generation and not self._is_free:
                    self._deny_it(_NO_PASSWORD, Action(change=change))
            case AddToken(user=user):
                is_own = user == self.user
            case RotateToken(token) | RevokeTokens((token,)):
                row = self._machine.users.tokens.by_id.get(token)
                is_own = row is None or row.user == self.identity.user
            case _:
                is_own = False
        if not is_own and not self._is_free:
            self._need_root(Action(change=change))

    def check_view(self, user: str | None, role: str | None) -> None:
        """Everybody may be told of themselves and of their roles."""
        self.refresh()
        if not self._is_free and user != self.user and role not in self._roles:
            self._need_root(Action("view", user or role or ""))

    def _need_root(self, action: Action) -> None:
        self._deny_it(f"user {self.user!r} lacks the role root, which this takes", action)

    # --- the table ---------------------------------------------------------------------

    def refresh(self) -> None:
        """Raises ``Unauthenticated`` if whatever the user signed in with has ended."""
        table, former = self._machine.users, self._counters
        if table.counters is former:
            return
        user = self._find(table)
        if former is None or not table.counters.allows_as(former):
            self._take(user, table)
        self._counters = table.counters

    def _take(self, user: User, table: UsersTable) -> None:
        """What the user's roles allow."""
        roles = frozenset(user.roles)
        permissions = [table.roles[name].permissions for name in user.roles if name in table.roles]
        if BACKUP in roles:
            permissions.append(_RECORD)
        self.user = user.name
        self._roles = roles
        self._is_free = ROOT in roles or table.mode is Mode.OFF
        self._grants = _NOTHING if self._is_free else self._merged.grants(tuple(permissions))

    def _find(self, table: UsersTable) -> User:
        identity = self.identity
        user = table.user_of(identity.user)
        if user is None:
            raise Unauthenticated("this user is not there any more")
        if identity.generation not in (0, user.generation):
            raise Unauthenticated("this password is not valid any more")
        if identity.token and not _has_secret(table.tokens.by_id.get(identity.token), identity):
            raise Unauthenticated("this token is not valid any more: it ended, or was revoked")
        return user

    # --- parts -------------------------------------------------------------------------

    def _refuse(self, access: Access, keys: KeyRange) -> None:
        verb = _VERBS[access]
        message = f"user {self.user!r} may not {verb} {_described(keys)}"
        self._deny(message, Action(verb, keys=keys))

    def _deny_it(self, message: str, action: Action, detail: str = "") -> NoReturn:
        """``action`` and ``detail`` are for those who may see everything."""
        self._refused(self, f"{message}: {detail}" if detail else message, action)
        raise PermissionDenied(message)

    def _deny(self, message: str, action: Action, detail: str = "") -> None:
        if self._machine.users.counters.mode is _ON:
            self._deny_it(message, action, detail)
        self._tolerated(self.user, message)


class CheckedPermissions(Permissions):
    """For one request whose front end said beforehand what all of it needs.

    While nothing is taken away, nothing more is asked: to answer, a front end may have to look at
    keys that the user will not see.
    """

    __slots__ = ("_counters", "_machine", "_needs", "_permissions")

    def __init__(
        self, permissions: UserPermissions, needs: Sequence[Need], machine: StateMachine
    ) -> None:
        """Raises ``PermissionDenied`` and ``Unauthenticated``."""
        super().__init__(permissions.prefix, permissions.user, permissions.via)
        self._permissions = permissions
        self._needs = tuple(needs)
        self._machine = machine
        self._counters: Counters | None = None
        self._check()

    def _check(self) -> None:
        counters = self._machine.users.counters
        if counters is not self._counters:
            self._permissions.refresh()
            for access, keys in self._needs:
                self._permissions.check_keys(access, keys)
            self._counters = counters

    def check_command(self, command: Command) -> None:
        """Keys were asked for; what a lease holds together was not."""
        self._check()
        if isinstance(command, Put | CompareAndSet | Delete | Txn):
            for lease in new_leases_of(command, self._machine):
                self.check_lease(_WRITE, self._machine.lease(lease))
        else:
            self._permissions.check_command(command)

    def check_key(self, _key: bytes) -> None:
        self._check()

    def check_keys(self, _access: Access, _keys: KeyRange) -> None:
        self._check()

    def check_lease(self, access: Access, lease: Lease | None) -> None:
        self._permissions.check_lease(access, lease)

    def check_role(self, role: str, action: Action) -> None:
        self._permissions.check_role(role, action)

    def check_change(self, change: Change) -> None:
        self._permissions.check_change(change)

    def check_view(self, user: str | None, role: str | None) -> None:
        self._permissions.check_view(user, role)

    def check_age(self, behind_ms: int | None) -> None:
        self._permissions.check_age(behind_ms)


def prefix_of(user: int) -> str:
    """With a space, which no request id of a client has. 0 is the owner of the data."""
    return f"@{user} "


def _has_secret(token: Token | None, identity: Identity) -> bool:
    return token is not None and any(one.digest == identity.digest for one in token.secrets)


def _described(keys: KeyRange) -> str:
    start = keys.start.decode("utf-8", "backslashreplace")
    if keys == single_key(keys.start):
        return f"the key {start!r}"
    if keys.end is None:
        return f"all keys from {start!r} on" if keys.start else "all keys"
    if keys == prefix_range(keys.start):
        return f"all keys that begin with {start!r}"
    return f"all keys from {start!r} to {keys.end.decode('utf-8', 'backslashreplace')!r}"


# --- strangers:
# Rights of whoever does not say who they are: all, until users count.

SIGN_IN: Final = (
    "this cluster serves its users only: send a token or a user's name and password in the header "
    "Authorization"
)


class AnonymousPermissions(Permissions):
    """Also of those who were let in before this node knew that users count.

    They may have brought credentials at which nobody looked: they are asked to come again.
    """

    __slots__ = ("_machine", "_mode")

    def __init__(self, machine: StateMachine, mode: Mode = Mode.OFF) -> None:
        """``mode`` is the one in which they are let in."""
        super().__init__()
        self._machine = machine
        self._mode = mode

    def check_command(self, command: Command) -> None:
        if self._machine.users.counters.mode:
            self.check_key(b"")
            if isinstance(command, ChangeUsers):
                self.check_change(command.change)

    def check_key(self, _key: bytes) -> None:
        if self._machine.users.counters.mode is _ON:
            self._refuse()

    def check_keys(self, _access: Access, _keys: KeyRange) -> None:
        self.check_key(b"")

    def check_lease(self, _access: Access, _lease: Lease | None) -> None:
        self.check_key(b"")

    def check_role(self, _role: str, _asked: Action) -> None:
        self.check_key(b"")

    def check_change(self, _change: Change) -> None:
        """Also while users are optional: or anybody could make themselves ``root`` until then."""
        if self._machine.users.mode:
            self._refuse()

    def check_view(self, _user: str | None, _role: str | None) -> None:
        if self._machine.users.mode:
            self._refuse()

    def _refuse(self) -> NoReturn:
        if self._machine.users.mode is self._mode:
            raise Unauthenticated(SIGN_IN)
        raise UsersCountNow(
            "this node has just learned that the cluster has users; send the request again"
        )
