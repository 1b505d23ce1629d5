"""Authorization: the permissions of authenticated users and of anonymous clients.

Checks read this node's copy of the users table. They raise ``PermissionDenied`` (HTTP 403), or
``Unauthenticated`` (HTTP 401) if credentials are missing or no longer valid. The table replaces its
``counters`` object on every change, so one identity comparison detects stale permissions.
"""

from collections.abc import Callable, Iterable, Sequence
from math import inf
from typing import Final, NoReturn

from kvorum.errors import (
    AuthEnabledMeanwhile,
    Forbidden,
    PermissionDenied,
    Rejected,
    Unauthenticated,
)
from kvorum.mvcc.commands import (
    Access,
    AddToken,
    Change,
    ChangeUsers,
    Command,
    Compact,
    CompareAndSet,
    Delete,
    EtcdTxn,
    ForgetKey,
    Increment,
    KeyCommand,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseKeepAlives,
    LeaseRevoke,
    Mode,
    Permission,
    PinChangeset,
    Put,
    PutOp,
    QuotaCommand,
    RemoveQuota,
    RemoveRetention,
    RetentionCommand,
    RevokeAllTokens,
    RevokeTokens,
    RotateToken,
    SetAlarm,
    SetPassword,
    SetQuota,
    SetRetention,
    Txn,
    parts_of,
)
from kvorum.mvcc.history.attribution import prefix_of
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, Lease, Record, prefix_range, single_key
from kvorum.mvcc.users.auth import BACKUP, FIXED_ROLES, OPERATOR, ROOT, AuthState, Counters, User
from kvorum.node.access import Need, Permissions, limits_action, needs_of
from kvorum.node.auth.replay import Replay
from kvorum.node.auth.security import Grants, MergedRanges, MergedRoles
from kvorum.node.types import Action, Identity
from kvorum.schemas.conventions import DEPLOY_BASES, OIDC, is_added_role, is_applied_role
from kvorum.schemas.lock_keys import LOCK_PREFIXES, queue_of
from kvorum.util.shell import option, positionals, shell_line
from kvorum.util.text import ends_in_separator

_READ: Final = Access.READ  # a global is faster than an enum lookup
_WRITE: Final = Access.WRITE
_VERBS: Final = {Access.READ: "read", Access.WRITE: "write"}
_ON: Final = Mode.ON
_API_TOKEN_CREATES_NONE: Final = (
    "an API token cannot create or rotate other tokens, which would outlive its revocation; "
    "authenticate with a password, a login or a certificate, or use the admin socket"
)
_PASSWORD_REQUIRED: Final = (
    "a token or certificate is not enough to change a password: send the current password as "
    "currentPassword, or authenticate with it. Only root can set a user's first password"
)
_BACKUP_PERMISSIONS: Final = (Permission(Access.BOTH, prefix_range(b"_backups/")),)
"""The keys where `kvorum backup` reads the current revision and records its latest backup."""
_DEPLOY_BASES: Final = DEPLOY_BASES.encode()
_NO_GRANTS: Final = Grants(MergedRanges(), MergedRanges())

type OnTolerated = Callable[[str, str], None]
"""Called with the user and the reason when a denial is waived as authentication is optional."""
type OnDenied = Callable[[Permissions, str, Action], None]
"""Called with the caller, the reason and the action when a request is denied."""


class UserPermissions(Permissions):
    """The permissions of one set of credentials, reloaded whenever the users table changes."""

    __slots__ = (
        "_counters",
        "_grants",
        "_is_admitted",
        "_is_unrestricted",
        "_machine",
        "_merged",
        "_on_denied",
        "_on_tolerated",
        "_replay",
        "_roles",
        "_stale_ms_max",
        "identity",
    )

    def __init__(
        self,
        identity: Identity,
        machine: StateMachine,
        merged: MergedRoles,
        replay: Replay,
        *,
        is_admitted: bool,
        stale_ms_max: int,
        on_tolerated: OnTolerated,
        on_denied: OnDenied,
    ) -> None:
        """Load the user's permissions. Raise ``Unauthenticated`` if the identity is not valid.

        ``merged`` is the node's cache of merged roles. ``stale_ms_max`` limits how far this node
        may lag and still serve local reads; 0 disables the limit. ``is_admitted`` means that the
        caller would be served without credentials. The permissions of any other caller are
        enforced in every authentication mode.
        """
        super().__init__(prefix_of(identity.user), via=identity.via)
        self.identity = identity
        self._machine = machine
        self._merged = merged
        self._replay = replay
        self._is_admitted = is_admitted
        self._stale_ms_max = stale_ms_max
        self._on_tolerated = on_tolerated
        self._on_denied = on_denied
        self._counters: Counters | None = None
        self._grants = _NO_GRANTS
        self._roles: frozenset[str] = frozenset()
        self._is_unrestricted = False
        self.refresh()

    def _is_enforced(self) -> bool:
        return not self._is_admitted or self._machine.users.counters.mode is _ON

    # --- Keys, leases and roles -----------------------------------------------------------

    def check_key(self, key: bytes) -> None:
        if self._machine.users.counters is not self._counters:
            self.refresh()
        if not self._is_unrestricted and not self._grants.read.has(key):
            self._deny_keys(_READ, single_key(key))

    def check_keys(self, access: Access, keys: KeyRange) -> None:
        if self._machine.users.counters is not self._counters:
            self.refresh()
        if not self._is_unrestricted and not self._grants.to(access).covers(keys):
            self._deny_keys(access, keys)

    def may_read(self, keys: KeyRange) -> bool:
        self.refresh()
        return self._is_unrestricted or self._grants.read.covers(keys)

    def allows(self, access: Access, keys: KeyRange) -> bool:
        try:
            self.refresh()
        except Unauthenticated:
            return False
        if self.identity.oidc is not None and not self.identity.oidc.left_s:
            return False
        is_limited = self._is_enforced() and not self._is_unrestricted
        return not is_limited or self._grants.to(access).covers(keys)

    def allows_some(self, keys: KeyRange) -> bool:
        self.refresh()
        is_limited = self._is_enforced() and not self._is_unrestricted
        return (
            not is_limited or self._grants.read.overlaps(keys) or self._grants.write.overlaps(keys)
        )

    def check_lease(self, access: Access, lease: Lease | None) -> None:
        self.refresh()
        if self._is_unrestricted or lease is None or not lease.key_count:
            return
        granted = self._grants.to(access)
        if granted.covers(lease.span):  # otherwise check each key
            return
        denied = next((key for key in lease if not granted.has(key)), None)
        if denied is not None:
            verb, found = _VERBS[access], single_key(denied)
            message = f"user {self.user!r} may not {verb} all keys of this lease"
            # The user did not name this key, so the error must not reveal it.
            self._deny(message, Action(verb, keys=found), _describe(found))

    def check_role(self, role: str, action: Action) -> None:
        self.refresh()
        if not self._is_unrestricted and role not in self._roles:
            message = f"user {self.user!r} lacks the role {role}, which is required"
            grant = shell_line(["user", "grant", *positionals(self.user, role)])
            deny = self._deny_always if _reaches_users(role, action) else self._deny
            deny(message, action, grant=grant)

    def check_age(self, behind_ms: int | None) -> None:
        if not self._is_enforced():
            if behind_ms is None:
                self._replay.check()
        elif self._stale_ms_max and (behind_ms is None or behind_ms > self._stale_ms_max):
            why = (
                "has not caught up with a leader since it started"
                if behind_ms is None
                else "may be more than STALE_RIGHTS_S_MAX behind"
            )
            raise Rejected(
                f"this node {why}, so its permissions may be outdated; use another node, or run "
                "`kvorum` on this node's machine with its DATA_DIR set and without credentials"
            )

    def check_command(self, command: Command) -> None:
        if type(command) is Put and not command.lease:  # fast path
            if self._machine.users.counters is not self._counters:
                self.refresh()
            if self._is_unrestricted or self._grants.write.has(command.key):
                return
        self._check_any(command)

    def _check_any(self, command: Command) -> None:
        match command:
            case Put() | CompareAndSet() | Delete() | Increment() | Txn() | EtcdTxn():
                for access, keys in needs_of(command):
                    self.check_keys(access, keys)
                self.check_attachments(command)
            case LeaseKeepAlive() | LeaseKeepAlives() | LeaseRevoke():
                self._check_lease_command(command)
            case LeaseGrant() | PinChangeset():  # A revert checks the keys of its pin itself.
                self.refresh()
            case Compact():
                self.check_role(OPERATOR, Action("compact"))
            case SetAlarm():
                self.check_role(OPERATOR, Action("setAlarm"))
            case ChangeUsers(_, change):
                self.check_change(change)
            case SetRetention() | RemoveRetention() | ForgetKey() | SetQuota() | RemoveQuota():
                self.check_root(limits_action(command))
            case _:
                raise Forbidden("this command is internal to the cluster")

    def check_attachments(self, command: KeyCommand) -> None:
        """Authorize the keys that a command newly attaches to leases. Root may attach any."""
        attachments = _new_attachments_of(command, self._machine)
        if attachments:
            self._check_leases({lease for lease, _ in attachments})
            if self._is_unrestricted:
                return
            if denial := _blocked_owner(attachments, self.user, self._machine, self._merged):
                self._deny(*denial)

    def _check_lease_command(self, command: LeaseKeepAlive | LeaseKeepAlives | LeaseRevoke) -> None:
        if isinstance(command, LeaseKeepAlives):
            self._check_leases(command.leases)
        elif isinstance(command, LeaseKeepAlive):
            self.check_lease(_WRITE, self._machine.lease(command.lease))
        else:
            self._check_revocation(self._machine.lease(command.lease))

    def _check_revocation(self, lease: Lease | None) -> None:
        """Require write access to a lease's keys or, while it has none, that the caller owns it."""
        self.check_lease(_WRITE, lease)
        if self._is_unrestricted or lease is None or lease.key_count:
            return
        if lease.owner not in ("", self.user):
            message = (
                f"lease {lease.id!r} belongs to user {lease.owner!r}; while it has no keys, only "
                "that user or root may revoke it"
            )
            self._deny(message, Action("revokeLease", lease.id))

    def _check_leases(self, leases: Iterable[str]) -> None:
        for lease in leases:
            self.check_lease(_WRITE, self._machine.lease(lease))

    @property
    def token(self) -> str:
        return self.identity.token

    def end_ms(self, now_ms: int) -> int:
        """Return when the caller's token, secret or certificate expires, or 0 for no fixed time.

        Login tokens expire only when idle. A root certificate imposes no limit, because it is used
        to create tokens for other users.
        """
        if self.identity.oidc is not None:
            return now_ms + int(self.identity.oidc.left_s * 1000)
        certificate = self.identity.certificate
        if certificate is not None:
            left_s = certificate.left_s
            return 0 if self._is_unrestricted or left_s == inf else now_ms + int(left_s * 1000)
        token = self._machine.users.tokens.by_id.get(self.identity.token)
        if token is None:
            return 0
        ends = [secret.end_ms for secret in token.secrets if secret.digest == self.identity.digest]
        return min(filter(None, (token.lasts_until_ms, *ends)), default=0)

    @property
    def is_bounded(self) -> bool:
        self.refresh()
        return not self._is_unrestricted

    def for_request(self, needs: Sequence[Need]) -> Permissions:
        return CheckedPermissions(self, needs, self._machine) if self.is_bounded else self

    # --- Administration, enforced in optional mode too ------------------------------------

    def check_change(self, change: Change) -> None:
        """Authorize an auth change: require root, except for one's own password or tokens.

        Users must authenticate by password to change their password. Otherwise a stolen token or
        certificate would give permanent access. An API token gets no secret but its own, which
        ends when it is revoked.
        """
        self.refresh()
        if isinstance(change, AddToken | RotateToken) and change.id != self.identity.token:
            own = self._machine.users.tokens.by_id.get(self.identity.token)
            if own is not None and not own.is_login:
                self._deny_always(_API_TOKEN_CREATES_NONE, Action(change=change))
        match change:
            case SetPassword(user):
                is_own = user == self.user
                if is_own and not self.identity.generation and not self._is_unrestricted:
                    self._deny_always(_PASSWORD_REQUIRED, Action(change=change))
            case AddToken(user=user) | RevokeAllTokens(user):
                is_own = user == self.user
            case RotateToken(token):
                is_own = self._owns(token)
            case RevokeTokens(tokens):
                is_own = all(map(self._owns, tokens))
            case _:
                is_own = False
        if not is_own and not self._is_unrestricted:
            self._require_root(Action(change=change))

    def _owns(self, token: str) -> bool:
        row = self._machine.users.tokens.by_id.get(token)
        return row is None or row.user == self.identity.user

    def check_view(self, user: str | None, role: str | None) -> None:
        """Authorize viewing a user or role: require root, except for oneself or one's roles."""
        self.refresh()
        if not self._is_unrestricted and user != self.user and role not in self._roles:
            self._require_root(Action("view", user or role or ""))

    def check_root(self, action: Action) -> None:
        self.refresh()
        if not self._is_unrestricted:
            self._require_root(action)

    def _require_root(self, action: Action) -> None:
        self._deny_always(f"user {self.user!r} lacks the role root, which is required", action)

    # --- Reloading ------------------------------------------------------------------------

    def refresh(self) -> None:
        """Reload the user's permissions if the auth table has changed.

        Raises ``Unauthenticated`` if the credentials were revoked.
        """
        table, former = self._machine.users, self._counters
        if table.counters is former:
            return
        user = self._find_user(table)
        if former is None or not table.counters.has_same_permissions(former):
            self._load_roles(user, table)
        self._counters = table.counters

    def _load_roles(self, user: User, table: AuthState) -> None:
        roles = frozenset(user.roles)
        self.user = user.name
        self._roles = roles
        self._is_unrestricted = ROOT in roles or (self._is_admitted and table.mode is Mode.OFF)
        self._grants = (
            _NO_GRANTS if self._is_unrestricted else _grants_of(user, table, self._merged)
        )

    def _find_user(self, table: AuthState) -> User:
        """Return the user. Raise ``Unauthenticated`` if the credentials are no longer valid."""
        identity = self.identity
        user = table.user_of(identity.user)
        if user is None:
            raise Unauthenticated("the user has been deleted")
        if identity.generation not in (0, user.generation):
            raise Unauthenticated("the password has been changed")
        if identity.oidc is not None and OIDC + identity.oidc.subject not in user.roles:
            raise Unauthenticated("the OIDC token's subject no longer belongs to the user")
        if identity.token:
            token = table.tokens.by_id.get(identity.token)
            if token is None or not any(
                secret.digest == identity.digest for secret in token.secrets
            ):
                raise invalid_token(table, identity.token, identity.digest)
        return user

    # --- Denials --------------------------------------------------------------------------

    def _deny_keys(self, access: Access, keys: KeyRange) -> None:
        """Deny keys that no grant covers, except for the base of a prefix that one does cover."""
        if keys.start.startswith(_DEPLOY_BASES) and keys == single_key(keys.start):
            keys = prefix_range(keys.start.removeprefix(_DEPLOY_BASES))
            if self._grants.to(access).covers(keys):
                return
        verb = _VERBS[access]
        message = f"user {self.user!r} may not {verb} {_describe(keys)}"
        roles = {name for name in self._roles - FIXED_ROLES if not name.startswith(OIDC)}
        role = min(roles) if len(roles) == 1 else "ROLE"
        # A grant replaces the role's permission on the same keys, so it must include that one.
        is_both = self._grants.to(_WRITE if access is _READ else _READ).covers(keys)
        is_both |= keys.start.decode(errors="replace").startswith(LOCK_PREFIXES)  # for waiters
        needed, queue = keys, queue_of(keys.start)
        if queue is not None and queue.kind == "semaphore":  # Each waiter's key is random.
            needed = prefix_range(queue.prefix.encode())
        grant = _grant_command(role, "both" if is_both else verb, needed)
        # An apply would undo a grant.
        if any(
            is_applied_role(held, self.user) or is_added_role(held, self.user) for held in roles
        ):
            grant = "auth apply FILE, after adding these keys or locks to the application"
        self._deny(message, Action(verb, keys=keys), grant=grant)

    def _deny_always(
        self, message: str, action: Action, detail: str = "", grant: str = ""
    ) -> NoReturn:
        """Raise ``PermissionDenied``, even if authentication is optional.

        ``action`` and ``detail`` go only to the audit log. ``grant`` is the command that would
        allow the request, and goes only to the caller.
        """
        self._replay.check_denial()
        self._on_denied(self, f"{message}: {detail}" if detail else message, action)
        advice = f". To allow it, root can run: kvorum {grant}" if grant else ""
        raise PermissionDenied(message + advice)

    def _deny(self, message: str, action: Action, detail: str = "", grant: str = "") -> None:
        """Raise ``PermissionDenied``, or only record the denial if permissions are not enforced."""
        if self._is_enforced():
            self._deny_always(message, action, detail, grant)
        self._on_tolerated(self.user, message)


class CheckedPermissions(Permissions):
    """The permissions of one request whose front end declared all its needs in advance.

    Only the declared needs are checked, and again after each change of the users table. Other key
    accesses are allowed: to build the response, a front end may read keys that the user never sees.
    """

    __slots__ = ("_counters", "_machine", "_needs", "_permissions")

    def __init__(
        self, permissions: UserPermissions, needs: Sequence[Need], machine: StateMachine
    ) -> None:
        """Authorize all ``needs``. Raises ``PermissionDenied`` or ``Unauthenticated``."""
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
        """Authorize a write of a request whose key accesses were checked in advance.

        Attaching a key to a lease also requires write access to the lease's other keys.
        """
        self._check()
        if isinstance(command, KeyCommand):
            self._permissions.check_attachments(command)
        else:
            self._permissions.check_command(command)

    def check_key(self, _key: bytes) -> None:
        self._check()

    def check_keys(self, _access: Access, _keys: KeyRange) -> None:
        self._check()

    def may_read(self, keys: KeyRange) -> bool:
        return self._permissions.may_read(keys)

    def allows(self, access: Access, keys: KeyRange) -> bool:
        return self._permissions.allows(access, keys)

    def allows_some(self, keys: KeyRange) -> bool:
        return self._permissions.allows_some(keys)

    def check_lease(self, access: Access, lease: Lease | None) -> None:
        self._permissions.check_lease(access, lease)

    def check_role(self, role: str, action: Action) -> None:
        self._permissions.check_role(role, action)

    def check_root(self, action: Action) -> None:
        self._permissions.check_root(action)

    def check_change(self, change: Change) -> None:
        self._permissions.check_change(change)

    def check_view(self, user: str | None, role: str | None) -> None:
        self._permissions.check_view(user, role)

    def check_age(self, behind_ms: int | None) -> None:
        self._permissions.check_age(behind_ms)


CREDENTIALS_REQUIRED: Final = (
    "authentication is required: send a token, or a user name and password"
)


class AnonymousPermissions(Permissions):
    """The permissions of a client without credentials: all keys, until authentication is required.

    A request that was admitted before this node saw the mode change may have carried credentials
    that were ignored. It gets a retryable ``AuthEnabledMeanwhile`` instead of ``Unauthenticated``.
    """

    __slots__ = ("_machine", "_mode", "_replay")

    def __init__(self, machine: StateMachine, replay: Replay, mode: Mode = Mode.OFF) -> None:
        """Create the permissions for requests that are admitted in authentication mode ``mode``."""
        super().__init__()
        self._machine = machine
        self._replay = replay
        self._mode = mode

    def check_command(self, command: Command) -> None:
        if self._machine.users.counters.mode:
            self.check_key(b"")
            if isinstance(command, ChangeUsers):
                self.check_change(command.change)
            elif isinstance(command, RetentionCommand | QuotaCommand):
                self._reject()

    def check_key(self, _key: bytes) -> None:
        if self._machine.users.counters.mode is _ON:
            self._reject()

    def check_keys(self, _access: Access, _keys: KeyRange) -> None:
        self.check_key(b"")

    def may_read(self, _keys: KeyRange) -> bool:
        return self._machine.users.counters.mode is not _ON

    def allows(self, _access: Access, keys: KeyRange) -> bool:
        return self.may_read(keys)

    def allows_some(self, keys: KeyRange) -> bool:
        return self.may_read(keys)

    def check_lease(self, _access: Access, _lease: Lease | None) -> None:
        self.check_key(b"")

    def check_role(self, role: str, action: Action) -> None:
        if _reaches_users(role, action):
            self.check_view(None, None)
        self.check_key(b"")

    def check_age(self, behind_ms: int | None) -> None:
        if behind_ms is None:
            self._replay.check()

    def check_root(self, _action: Action) -> None:
        self.check_view(None, None)

    def check_change(self, _change: Change) -> None:
        """Deny an anonymous change to users, roles or tokens, unless authentication is off.

        This includes optional mode, or any client could grant itself the root role.
        """
        self.check_view(None, None)

    def check_view(self, _user: str | None, _role: str | None) -> None:
        if self._machine.users.mode:
            self._reject()

    def _reject(self) -> NoReturn:
        if self._machine.users.mode is self._mode:
            raise Unauthenticated(CREDENTIALS_REQUIRED)
        raise AuthEnabledMeanwhile("the authentication mode has just changed; retry the request")


def _reaches_users(role: str, action: Action) -> bool:
    """Return whether an action needs its role even while authentication is optional.

    A backup, the log and a new member all have the users' password hashes.
    """
    return role != OPERATOR or action.operation.startswith("member")


def invalid_token(table: AuthState, token_id: str, digest: bytes) -> Unauthenticated:
    """Return the error for an unknown secret. It names the token only if the secret was its own."""
    expired = table.expired.get(digest)
    if expired is not None:
        return Unauthenticated(expired.describe())
    return Unauthenticated(
        f"no such token: {token_id} expired or was revoked; log in again, or use a new API token"
    )


def _grants_of(user: User, table: AuthState, merged: MergedRoles) -> Grants:
    permissions = [table.roles[name].permissions for name in user.roles if name in table.roles]
    if BACKUP in user.roles:
        permissions.append(_BACKUP_PERMISSIONS)
    return merged.grants(tuple(permissions))


def _new_attachments_of(command: KeyCommand, machine: StateMachine) -> list[tuple[str, bytes]]:
    """Return each lease and key that the command attaches, unless the key has that lease already.

    Attaching a key requires write access to the lease's other keys, since it can keep them alive.
    """
    ops: Iterable[object] = parts_of(command) if isinstance(command, Txn | EtcdTxn) else (command,)
    return [
        (op.lease, op.key)
        for op in ops
        if isinstance(op, Put | PutOp) and op.lease and op.lease != _lease_of(machine.get(op.key))
    ]


def _blocked_owner(
    attachments: Iterable[tuple[str, bytes]], user: str, machine: StateMachine, merged: MergedRoles
) -> tuple[str, Action] | None:
    """Return the denial of a key that ``user`` attaches, but the lease's owner may not write.

    The owner could then neither renew nor revoke its lease.
    """
    table = machine.users
    grants: dict[str, Grants] = {}
    for lease_id, key in attachments:
        lease = machine.lease(lease_id)
        owner = None if lease is None or lease.owner == user else table.users.get(lease.owner)
        if owner is None or ROOT in owner.roles:
            continue
        if owner.name not in grants:
            grants[owner.name] = _grants_of(owner, table, merged)
        if not grants[owner.name].write.has(key):
            message = (
                f"lease {lease_id!r} belongs to user {owner.name!r}, who may not write "
                f"{_describe(single_key(key))} and could no longer renew it; use your own lease"
            )
            return message, Action("write", keys=single_key(key))
    return None


def _lease_of(record: Record | None) -> str:
    return "" if record is None else record.lease


def _describe(keys: KeyRange) -> str:
    """Describe a key range for an error message."""
    start = keys.start.decode("utf-8", "backslashreplace")
    if keys == single_key(keys.start):
        return f"the key {start!r}"
    if keys.end is None:
        return f"all keys from {start!r} on" if keys.start else "all keys"
    if keys == prefix_range(keys.start):
        return f"all keys that begin with {start!r}"
    return f"all keys from {start!r} to {keys.end.decode('utf-8', 'backslashreplace')!r}"


def _grant_command(role: str, access: str, keys: KeyRange) -> str:
    """Return the `role grant` command for a key range, or "" if no argument can name the range."""
    start = keys.start.decode(errors="replace")
    is_literal = "*" not in start  # The command takes a * only in a range.
    if is_literal and keys == single_key(keys.start):
        words = positionals(role, access, start)
    elif is_literal and keys == prefix_range(keys.start) and ends_in_separator(start):
        words = positionals(role, access, options=option("--prefix", start))
    else:
        bounds = option("--start", start) if start else []
        if keys.end is not None:
            bounds += option("--end", keys.end.decode(errors="replace"))
        words = positionals(role, access, options=bounds or ["--all"])
    if any("\0" in word or "\ufffd" in word for word in words):  # The latter was not UTF-8.
        return ""
    return shell_line(["role", "grant", *words])
