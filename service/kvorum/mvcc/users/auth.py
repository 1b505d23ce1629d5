"""The replicated auth state (users, roles, tokens and the mode) and the rules for changing it.

Auth data is separate from the key space. So no key exposes a password hash, no range read counts
users, and users can be managed while the store is full. The rules follow etcd's.

Rows are immutable and are kept in insertion order. That order follows from the log, so equal tables
give equal snapshots on every node.

A node also remembers when tokens were rotated, and which ones have expired. That only improves
warnings and errors: it is neither hashed nor stored in snapshots, and no rule may depend on it.
"""

from collections.abc import Iterable, Iterator
from enum import StrEnum
from functools import cache
from hashlib import blake2b
from typing import Any, Final, NamedTuple, assert_never

import msgspec
from msgspec import Struct
from msgspec.structs import fields, replace

from kvorum.mvcc.commands import (
    Access,
    AddRole,
    AddToken,
    AddUser,
    Change,
    DeleteRole,
    DeleteUser,
    GrantPermission,
    GrantRole,
    Mode,
    Permission,
    RehashPassword,
    RevokeAllTokens,
    RevokePermission,
    RevokeRole,
    RevokeTokens,
    RotateToken,
    SetMode,
    SetPassword,
    SetUp,
    UseTokens,
)
from kvorum.mvcc.format_level import BCRYPT_LEVEL, FIRST_LEVEL, TEAMS_LEVEL, USERS_LEVEL
from kvorum.mvcc.ordered import OrderedKeys
from kvorum.mvcc.types import KeyRange, Row
from kvorum.schemas.conventions import AUTH_BYTES_MAX, PERMISSIONS_MAX, ROLES_MAX, USERS_MAX

ROOT: Final = "root"
"""The name of the user that cannot be locked out, and of the role with all permissions."""
OPERATOR: Final = "kvorum:operator"
"""The role that may change the membership and compact the history."""
BACKUP: Final = "kvorum:backup"
"""The role that may take backups."""
MONITOR: Final = "kvorum:monitor"
"""The role that sees the metrics of all prefixes. It exists from format level 12 on."""
RESERVED_PREFIX: Final = "kvorum:"
"""Roles with this prefix cannot be added, deleted or given permissions."""
FIXED_ROLES: Final = frozenset((OPERATOR, BACKUP, MONITOR))
"""The built-in roles, which exist without being added."""
BCRYPT_PREFIX: Final = "$2"


class User(Row, frozen=True):
    """A user. ``number`` is never reused, even if the name is.

    ``generation`` is the log index at which the password was set. ``roles`` is sorted.
    """

    name: str
    number: int
    generation: int
    password_hash: str
    roles: tuple[str, ...]

    @property
    def has_bcrypt_hash(self) -> bool:
        """Whether the password hash comes from an etcd snapshot, and has not been replaced yet."""
        return self.password_hash.startswith(BCRYPT_PREFIX)


class Role(Row, frozen=True):
    """A role, with at most one permission per range, sorted by start key."""

    name: str
    permissions: tuple[Permission, ...]


class Secret(Row, frozen=True):
    """The SHA-256 of a token's secret. It expires at ``end_ms``, or with its token if that is 0."""

    digest: bytes
    end_ms: int = 0


class Token(Row, frozen=True):
    """A login or service token. All times are log time.

    ``secrets`` has the newest first, and has two entries during a rotation.
    """

    id: str
    user: int  # User.number
    name: str
    secrets: tuple[Secret, ...]
    made_ms: int
    used_ms: int  # approximate, because uses are logged in batches
    lasts_until_ms: int  # 0 for no fixed expiry
    idle_ms: int  # 0 for no idle timeout

    @property
    def is_login(self) -> bool:
        return self.idle_ms > 0

    @property
    def end_ms(self) -> int:
        """The time at which the token expires unless it is used again, or 0 for never."""
        if not self.idle_ms:
            return self.lasts_until_ms
        idle_end_ms = self.used_ms + self.idle_ms
        return min(idle_end_ms, self.lasts_until_ms) if self.lasts_until_ms else idle_end_ms

    @property
    def due_ms(self) -> int:
        """The time at which the token or one of its secrets next expires, or 0 for never."""
        own_ms, secret_ms = self.end_ms, self.secrets[-1].end_ms
        return min(own_ms, secret_ms) if own_ms and secret_ms else own_ms or secret_ms


class Counters(Row, frozen=True):
    """The auth mode and the change counters of the auth table.

    ``revision`` is etcd's auth revision, starting at 1. ``changed_index`` is the log index of the
    last change, or 0. ``revoked_index`` is that of the last change that revoked any access.
    """

    mode: Mode = Mode.OFF
    revision: int = 1
    changed_index: int = 0
    revoked_index: int = 0
    last_number: int = 0  # the last User.number assigned

    def has_same_permissions(self, other: Counters) -> bool:
        """Return whether nothing but tokens has changed since ``other``."""
        return self.revision == other.revision and self.mode is other.mode


TOKENS_MAX: Final = 100_000
SERVICE_TOKENS_MAX: Final = 100
"""The most service tokens per user."""
LOGINS_MAX: Final = 1000
"""The most login tokens per user. One more evicts the least recently used."""
EXPIRE_TOKENS_MAX: Final = 512
"""The most expired tokens removed per batch. The following batches remove the rest."""


EXPIRED_MAX: Final = 1000
"""The most expired secrets that a node remembers. The oldest is dropped first."""


class Rotation(NamedTuple):
    """When a token last got a new secret, and when it last got a new expiry."""

    rotated_ms: int
    extended_ms: int


class ExpiredSecret(NamedTuple):
    """The secret of a service token that has expired, or a previous one whose overlap has ended."""

    token_id: str
    name: str
    user: str
    is_previous: bool

    def describe(self) -> str:
        token = f"the token {self.name!r} of user {self.user!r} (ID {self.token_id})"
        if self.is_previous:
            return f"the previous secret of {token} has expired; use the new secret"
        return f"{token} has expired; create a new one with `kvorum token create`"


type _LoginRank = tuple[int, int, int, str]
"""A login token's ``used_ms``, ``made_ms``, position and ID. The lowest is evicted first."""


class Tokens:
    """Tokens indexed by ID, user and expiry, logins by last use, and service tokens by name.

    Modify them only through ``AuthState``, which hashes them.
    """

    __slots__ = ("_added", "_by_user", "_due", "_logins", "_names", "by_id", "rotations")

    def __init__(self) -> None:
        self.by_id: dict[str, Token] = {}
        # Positions differ between nodes, but their order is that of ``by_id`` on all of them.
        self._by_user: dict[int, dict[str, int]] = {}  # the position of each token
        self._added = 0
        self.rotations: dict[str, Rotation] = {}  # not replicated
        self._logins: dict[int, OrderedKeys[_LoginRank]] = {}
        self._names: set[tuple[int, str]] = set()
        self._due: OrderedKeys[tuple[int, str]] = OrderedKeys()

    def __len__(self) -> int:
        return len(self.by_id)

    def count_of(self, number: int) -> int:
        """Return how many tokens a user has."""
        return len(self._by_user.get(number, ()))

    def of_user(self, number: int) -> Iterator[Token]:
        """Iterate over a user's tokens, oldest first. They must not change meanwhile."""
        return map(self.by_id.__getitem__, self._by_user.get(number, ()))

    def login_count_of(self, number: int) -> int:
        """Return how many login tokens a user has."""
        return len(self._logins.get(number, ()))

    def logins_of(self, number: int) -> Iterator[Token]:
        """Iterate over a user's login tokens, least recently used first, then oldest first."""
        return (self.by_id[rank[-1]] for rank in self._logins.get(number, ()))

    def rotation_of(self, token: Token) -> Rotation:
        """Return a token's last rotation, or its creation if this node has not applied one."""
        return self.rotations.get(token.id) or Rotation(token.made_ms, token.made_ms)

    def has_name(self, number: int, name: str) -> bool:
        """Return whether a user has a service token with this name."""
        return (number, name) in self._names

    @property
    def due_ms(self) -> int | None:
        """The time at which the next token or secret expires, or None for never."""
        return self._due.first()[0] if self._due else None

    def due(self) -> Token:
        """Return the token that is next to expire or lose a secret. One must exist."""
        return self.by_id[self._due.first()[1]]

    def put(self, token: Token) -> None:
        """Add a token, or replace the one with the same ID."""
        old = self.by_id.get(token.id)
        if old is None:
            self._added += 1
            self._by_user.setdefault(token.user, {})[token.id] = self._added
        else:
            self._unindex(old)
        self.by_id[token.id] = token
        self._index(token)

    def remove(self, token: Token) -> None:
        """Remove a token, which must be present."""
        self._unindex(token)
        del self.by_id[token.id]
        self.rotations.pop(token.id, None)
        ids = self._by_user[token.user]
        del ids[token.id]
        if not ids:
            del self._by_user[token.user]
            self._logins.pop(token.user, None)

    def drain(self) -> Iterator[None]:
        """Free tokens that are no longer in a table, yielding after each user's."""
        yield from self._due.drain()
        while self._by_user:
            number, ids = self._by_user.popitem()
            self._logins.pop(number, None)
            for token_id in ids:
                self._names.discard((number, self.by_id.pop(token_id).name))
            yield

    def _index(self, token: Token) -> None:
        if due_ms := token.due_ms:
            self._due.add((due_ms, token.id))
        if token.is_login:
            if token.user not in self._logins:
                self._logins[token.user] = OrderedKeys()
            self._logins[token.user].add(self._rank(token))
        else:
            self._names.add((token.user, token.name))

    def _unindex(self, token: Token) -> None:
        if due_ms := token.due_ms:
            self._due.remove((due_ms, token.id))
        if token.is_login:
            self._logins[token.user].remove(self._rank(token))
        else:
            self._names.discard((token.user, token.name))

    def _rank(self, token: Token) -> _LoginRank:
        return token.used_ms, token.made_ms, self._by_user[token.user][token.id], token.id


# --- The table ----------------------------------------------------------------------------

_MASK: Final = (1 << 64) - 1
_encode: Final = msgspec.msgpack.Encoder().encode

_KINDS: Final[dict[type[Row], bytes]] = {User: b"u", Role: b"r", Token: b"t"}
"""The prefix of each row type when hashed. The state hash is part of the format."""


class UsersView(NamedTuple):
    """A point-in-time copy of the auth table."""

    counters: Counters
    users: tuple[User, ...]
    roles: tuple[Role, ...]
    tokens: tuple[Token, ...]


class _Tally:
    """The running totals of the digests and encoded sizes of a set of rows."""

    __slots__ = ("size_bytes", "sum")

    def __init__(self) -> None:
        self.sum = 0
        self.size_bytes = 0

    def count(self, old: Row | None, new: Row | None) -> None:
        for row, sign in ((old, -1), (new, 1)):
            if row is not None:
                encoded = _encode(row)
                self.sum += sign * _digest(_KINDS[type(row)] + encoded)
                self.size_bytes += sign * len(encoded)


class AuthState:
    """All users, roles and tokens.

    Its mappings are live: read them at once and do not keep them. Modify them only through its
    methods, which maintain the hash.
    """

    __slots__ = (
        "_by_number",
        "_tally",
        "_token_tally",
        "counters",
        "expired",
        "roles",
        "tokens",
        "users",
    )

    def __init__(self) -> None:
        self.counters = Counters()
        self.users: dict[str, User] = {}
        self._by_number: dict[int, str] = {}
        self.roles: dict[str, Role] = {}  # without the built-in ones
        self._tally = _Tally()  # of users and roles
        self.tokens = Tokens()
        self._token_tally = _Tally()
        self.expired: dict[bytes, ExpiredSecret] = {}  # by digest; not replicated

    # --- Reading --------------------------------------------------------------------------

    @property
    def is_untouched(self) -> bool:
        """Whether users, roles and tokens were never changed. Snapshots then omit the table."""
        return not self.counters.changed_index

    @property
    def least_level(self) -> int:
        """The lowest format level at which every node can use this table."""
        if any(user.has_bcrypt_hash for user in self.users.values()):
            return BCRYPT_LEVEL
        return FIRST_LEVEL if self.is_untouched else USERS_LEVEL

    @property
    def mode(self) -> Mode:
        return self.counters.mode

    def user_of(self, number: int) -> User | None:
        name = self._by_number.get(number)
        return None if name is None else self.users[name]

    def owner_of(self, token: Token) -> str:
        """Return the name of a token's user."""
        return self._by_number[token.user]

    @property
    def size_bytes(self) -> int:
        """The size of all users, roles and tokens, as encoded in a snapshot."""
        return self._tally.size_bytes + self._token_tally.size_bytes

    @property
    def digest(self) -> int:
        """A 64-bit hash of the auth table, for comparing replicas."""
        rows = self._tally.sum + self._token_tally.sum
        return (rows + _digest(_encode(self.counters))) & _MASK

    def view(self) -> UsersView:
        return UsersView(
            self.counters,
            tuple(self.users.values()),
            tuple(self.roles.values()),
            tuple(self.tokens.by_id.values()),
        )

    # --- Writing --------------------------------------------------------------------------

    def changed(self, index: int, *, revokes: bool = False, counts: bool = True) -> None:
        """Update the auth table's change counters after log entry ``index`` modified it.

        ``revokes`` means that it revoked some access. ``counts`` means that it increments etcd's
        auth revision.
        """
        counters = self.counters
        self.counters = replace(
            counters,
            revision=counters.revision + counts,
            changed_index=index,
            revoked_index=index if revokes else counters.revoked_index,
        )

    def put_user(self, user: User) -> None:
        self._tally.count(self.users.get(user.name), user)
        self.users[user.name] = user
        self._by_number[user.number] = user.name

    def put_role(self, role: Role) -> None:
        self._tally.count(self.roles.get(role.name), role)
        self.roles[role.name] = role

    def put_token(self, token: Token) -> None:
        self._token_tally.count(self.tokens.by_id.get(token.id), token)
        self.tokens.put(token)

    def remove_user(self, user: User) -> None:
        """Remove a user and all of its tokens."""
        self.remove_tokens(tuple(self.tokens.of_user(user.number)))
        self._tally.count(user, None)
        del self.users[user.name], self._by_number[user.number]

    def remove_role(self, role: Role) -> None:
        self._tally.count(role, None)
        del self.roles[role.name]

    def remove_tokens(self, tokens: Iterable[Token]) -> None:
        for token in tokens:
            self._token_tally.count(token, None)
            self.tokens.remove(token)

    def remember_expired(
        self, token: Token, secrets: Iterable[Secret], *, is_previous: bool
    ) -> None:
        """Keep the name that belongs to these secrets, to explain why they are rejected."""
        user = self.owner_of(token)
        for secret in secrets:
            if len(self.expired) >= EXPIRED_MAX:
                del self.expired[next(iter(self.expired))]
            self.expired[secret.digest] = ExpiredSecret(token.id, token.name, user, is_previous)

    def remove_all_tokens(self) -> None:
        """Drop all tokens at once, because removing them one by one would stall every node."""
        self.tokens, self._token_tally = Tokens(), _Tally()

    def load(self, users: Iterable[User], roles: Iterable[Role], tokens: Iterable[Token]) -> None:
        """Add users, roles and tokens from a snapshot.

        Raises ``ValueError`` for duplicates or orphaned tokens.
        """
        for user in users:
            if user.name in self.users or user.number in self._by_number:
                raise ValueError(f"user {user.name!r} appears twice")
            self.put_user(user)
        for role in roles:
            if role.name in self.roles:
                raise ValueError(f"role {role.name!r} appears twice")
            self.put_role(role)
        for token in tokens:
            if token.id in self.tokens.by_id or token.user not in self._by_number:
                raise ValueError(f"token {token.id} appears twice, or has no user")
            self.put_token(token)


def _digest(content: bytes) -> int:
    return int.from_bytes(blake2b(content, digest_size=8).digest())


# --- Describing changes for the WAL dump --------------------------------------------------

_SECRET: Final = frozenset({"password_hash", "digest"})
_declared_fields: Final = cache(fields)  # Each call would evaluate the type's annotations.


def described(change: Change) -> dict[str, Any]:
    """Describe an auth change as JSON-compatible data, omitting password and token hashes.

    Example: ``{"change": "GrantRole", "user": "ann", "role": "reader"}``.
    """
    return {"change": type(change).__name__, **_fields_of(change)}


def _fields_of(struct: Struct) -> dict[str, Any]:
    """Return a struct's fields as a dict, omitting secrets and default values."""
    declared = _declared_fields(type(struct))
    values = ((field.name, getattr(struct, field.name), field.default) for field in declared)
    return {
        name: _plain(value)
        for name, value, default in values
        if name not in _SECRET and value != default
    }


def _plain(value: object) -> object:
    match value:
        case KeyRange(start, end):
            shown = {"start": _text(start)}
            return shown if end is None else shown | {"end": _text(end)}
        case Struct():
            return _fields_of(value)
        case tuple():
            return [_plain(item) for item in value]
        case int() if hasattr(value, "name"):  # an enum member
            return value.name.lower()
    return value


def _text(key: bytes) -> str:
    return key.decode("utf-8", "backslashreplace")


# --- Errors -------------------------------------------------------------------------------


class AuthReason(StrEnum):
    """The reasons for rejecting an auth change.

    The texts are stored in outcomes and must never change. Those that etcd also has are identical
    to etcd's, without its ``etcdserver:`` prefix.
    """

    ROOT_USER_MISSING = "root user does not exist"
    ROOT_ROLE_MISSING = "root user does not have root role"
    USER_EXISTS = "user name already exists"
    USER_EMPTY = "user name is empty"
    USER_NOT_FOUND = "user name not found"
    ROLE_EXISTS = "role name already exists"
    ROLE_EMPTY = "role name is empty"
    ROLE_NOT_FOUND = "role name not found"
    ROLE_NOT_GRANTED = "role is not granted to the user"
    PERMISSION_NOT_GRANTED = "permission is not granted to the role"
    AUTH_FAILED = "authentication failed, invalid user ID or password"
    NOT_ENABLED = "authentication is not enabled"
    INVALID = "invalid auth management"
    """The change would lock out root or modify a reserved role."""

    TOKEN_EXISTS = "the user has a token of this name already"
    TOKEN_NOT_FOUND = "token not found"
    NOT_EMPTY = "users have been changed before"
    FULL = "there are as many users, roles, permissions or tokens as there may be: delete some"


class AuthChangeRejected(Exception):
    """An auth change was rejected, and nothing was changed."""

    def __init__(self, reason: AuthReason) -> None:
        super().__init__(reason.value)
        self.reason = reason


def limit_text(state: AuthState, change: Change) -> str:
    """Name the limit behind ``AuthReason.FULL``, whose own text is replicated state."""
    if state.size_bytes >= AUTH_BYTES_MAX:
        limit = f"{AUTH_BYTES_MAX >> 20} MiB for all users, roles and tokens"
    elif isinstance(change, AddUser):
        limit = f"{USERS_MAX:,} users"
    elif isinstance(change, AddRole):
        limit = f"{ROLES_MAX:,} roles"
    elif isinstance(change, GrantPermission):
        limit = f"{PERMISSIONS_MAX:,} permissions per role"
    elif len(state.tokens) >= TOKENS_MAX:
        limit = f"{TOKENS_MAX:,} tokens"
    else:
        limit = f"{SERVICE_TOKENS_MAX:,} API tokens per user"
    return f"the limit of {limit} is reached: delete some"


# --- Changing users -----------------------------------------------------------------------


def change_user(
    state: AuthState,
    change: AddUser | DeleteUser | SetPassword | GrantRole | RevokeRole,
    index: int,
    built_in: frozenset[str],
) -> None:
    """Apply a change to a user. Raises :class:`AuthChangeRejected`."""
    match change:
        case AddUser():
            _add_user(state, change, index, built_in)
        case DeleteUser(name):
            _keep_root(state, name == ROOT)
            state.remove_user(_user(state, name))
            state.changed(index, revokes=True)
        case SetPassword(name, password_hash):
            user = _user(state, name)
            state.remove_tokens(tuple(state.tokens.of_user(user.number)))
            state.put_user(replace(user, password_hash=password_hash, generation=index))
            state.changed(index, revokes=True)
        case GrantRole(name, role):
            _grant_role(state, _user(state, name), role, index, built_in)
        case RevokeRole(name, role):
            _keep_root(state, name == role == ROOT)
            user = _user(state, name)
            if role not in user.roles:
                raise AuthChangeRejected(AuthReason.ROLE_NOT_GRANTED)
            state.put_user(without_role(user, role))
            state.changed(index, revokes=True)
        case _:
            assert_never(change)


def without_role(user: User, role: str) -> User:
    return replace(user, roles=tuple(held for held in user.roles if held != role))


def _keep_root(state: AuthState, is_lost: bool) -> None:
    """Reject a change that removes root's access (``is_lost``), unless authentication is off."""
    if is_lost and state.mode is not Mode.OFF:
        raise AuthChangeRejected(AuthReason.INVALID)


def _user(state: AuthState, name: str) -> User:
    user = state.users.get(name)
    if user is None:
        raise AuthChangeRejected(AuthReason.USER_NOT_FOUND)
    return user


def _add_user(state: AuthState, change: AddUser, index: int, built_in: frozenset[str]) -> None:
    if not change.name:
        raise AuthChangeRejected(AuthReason.USER_EMPTY)
    if change.name in state.users:
        raise AuthChangeRejected(AuthReason.USER_EXISTS)
    for role in change.roles:
        _check_role(state, role, built_in)
    if len(state.users) >= USERS_MAX or state.size_bytes >= AUTH_BYTES_MAX:
        raise AuthChangeRejected(AuthReason.FULL)
    number, roles = state.counters.last_number + 1, tuple(sorted(set(change.roles)))
    state.counters = replace(state.counters, last_number=number)
    state.put_user(User(change.name, number, index, change.password_hash, roles))
    state.changed(index)


def _grant_role(
    state: AuthState, user: User, role: str, index: int, built_in: frozenset[str]
) -> None:
    _check_role(state, role, built_in)
    if role not in user.roles:  # Granting it again is a no-op, as in etcd.
        state.put_user(replace(user, roles=tuple(sorted((*user.roles, role)))))
        state.changed(index)


def _check_role(state: AuthState, name: str, built_in: frozenset[str]) -> None:
    """Raise unless the role can be granted. As in etcd, ``root`` need not have been added."""
    if name != ROOT and name not in built_in and name not in state.roles:
        raise AuthChangeRejected(AuthReason.ROLE_NOT_FOUND)


# --- Changing roles -----------------------------------------------------------------------

"""The most permissions per role."""


def change_role(
    state: AuthState,
    change: AddRole | DeleteRole | GrantPermission | RevokePermission,
    index: int,
    built_in: frozenset[str],
) -> None:
    """Apply a change to a role. Raises :class:`AuthChangeRejected`."""
    match change:
        case AddRole(name):
            _add_role(state, name, index, built_in)
        case DeleteRole(name):
            _keep_root(state, name == ROOT)
            state.remove_role(_role(state, name))
            for user in tuple(user for user in state.users.values() if name in user.roles):
                state.put_user(without_role(user, name))
            state.changed(index, revokes=True)
        case GrantPermission(name, permission):
            _grant_permission(state, _role(state, name), permission, index)
        case RevokePermission(name, keys):
            role = _role(state, name)
            left = tuple(held for held in role.permissions if held.keys != keys)
            if len(left) == len(role.permissions):
                raise AuthChangeRejected(AuthReason.PERMISSION_NOT_GRANTED)
            state.put_role(Role(name, left))
            state.changed(index, revokes=True)
        case _:
            assert_never(change)


def _role(state: AuthState, name: str) -> Role:
    """Return a role that may be modified, or raise :class:`AuthChangeRejected`."""
    if name.startswith(RESERVED_PREFIX):
        raise AuthChangeRejected(AuthReason.INVALID)
    role = state.roles.get(name)
    if role is None:
        raise AuthChangeRejected(AuthReason.ROLE_NOT_FOUND)
    return role


def _add_role(state: AuthState, name: str, index: int, built_in: frozenset[str]) -> None:
    if not name:
        raise AuthChangeRejected(AuthReason.ROLE_EMPTY)
    if name in state.roles or name in built_in:
        raise AuthChangeRejected(AuthReason.ROLE_EXISTS)
    if name.startswith(RESERVED_PREFIX):
        raise AuthChangeRejected(AuthReason.INVALID)
    if len(state.roles) >= ROLES_MAX or state.size_bytes >= AUTH_BYTES_MAX:
        raise AuthChangeRejected(AuthReason.FULL)
    state.put_role(Role(name, ()))
    state.changed(index)


def _grant_permission(state: AuthState, role: Role, permission: Permission, index: int) -> None:
    """Grant a permission, replacing any for the same range, as etcd does."""
    permissions = list(role.permissions)
    slot = next((at for at, held in enumerate(permissions) if held.keys == permission.keys), None)
    if (
        len(permissions) - (slot is not None) >= PERMISSIONS_MAX
        or state.size_bytes >= AUTH_BYTES_MAX
    ):
        raise AuthChangeRejected(AuthReason.FULL)
    revokes = False
    if slot is None:
        permissions.append(permission)
        permissions.sort(key=lambda held: held.keys.start)  # stable: the newest last on ties
    else:
        revokes = permission.access not in (permissions[slot].access, Access.BOTH)
        permissions[slot] = permission
    state.put_role(Role(role.name, tuple(permissions)))
    state.changed(index, revokes=revokes)


# --- Changing and expiring tokens ---------------------------------------------------------


def change_token(
    state: AuthState,
    change: AddToken | RotateToken | RevokeTokens | RevokeAllTokens | UseTokens,
    index: int,
    now_ms: int,
) -> None:
    """Apply a change to tokens. Raises :class:`AuthChangeRejected`."""
    match change:
        case AddToken():
            _add_token(state, change, index, now_ms)
        case RotateToken():
            _rotate(state, change, index, now_ms)
        case RevokeTokens(ids):
            by_id = state.tokens.by_id
            _revoke(
                state,
                [by_id[token_id] for token_id in dict.fromkeys(ids) if token_id in by_id],
                index,
            )
        case RevokeAllTokens(""):
            if state.tokens:
                state.remove_all_tokens()
                state.changed(index, revokes=True, counts=False)
        case RevokeAllTokens(name):
            _revoke(state, state.tokens.of_user(_user(state, name).number), index)
        case UseTokens(ids):
            _use(state, ids, now_ms)
        case _:
            assert_never(change)


def expire_tokens(state: AuthState, index: int, now_ms: int) -> None:
    """Remove up to ``EXPIRE_TOKENS_MAX`` tokens and secrets that have expired at ``now_ms``.

    A login token expires because it is unused, so its expiry does not count as a revocation.
    """
    for _ in range(EXPIRE_TOKENS_MAX):
        due_ms = state.tokens.due_ms
        if due_ms is None or due_ms > now_ms:
            return
        token = state.tokens.due()
        if token.end_ms == due_ms:
            state.remove_tokens((token,))
            if not token.is_login:
                state.remember_expired(token, token.secrets, is_previous=False)
        else:
            state.remember_expired(token, token.secrets[1:], is_previous=True)
            state.put_token(replace(token, secrets=token.secrets[:1]))
        state.changed(index, revokes=not token.is_login, counts=False)


def drop_logins(state: AuthState) -> None:
    """Remove all login tokens, when a backup is restored into a new cluster."""
    tokens = state.tokens.by_id.values()
    state.remove_tokens([token for token in tokens if token.is_login])


def _add_token(state: AuthState, change: AddToken, index: int, now_ms: int) -> None:
    user = state.users.get(change.user)
    if user is None or change.generation not in (0, user.generation):
        raise AuthChangeRejected(AuthReason.AUTH_FAILED)
    if change.id in state.tokens.by_id:
        raise AuthChangeRejected(AuthReason.TOKEN_EXISTS)
    logins = state.tokens.login_count_of(user.number)
    if change.idle_ms:
        if logins >= LOGINS_MAX:  # Evict one, so that old logins cannot lock a user out.
            state.remove_tokens((next(state.tokens.logins_of(user.number)),))
    elif state.tokens.has_name(user.number, change.name):
        raise AuthChangeRejected(AuthReason.TOKEN_EXISTS)
    elif state.tokens.count_of(user.number) - logins >= SERVICE_TOKENS_MAX:
        raise AuthChangeRejected(AuthReason.FULL)
    if len(state.tokens) >= TOKENS_MAX or state.size_bytes >= AUTH_BYTES_MAX:
        raise AuthChangeRejected(AuthReason.FULL)
    token = Token(
        id=change.id,
        user=user.number,
        name=change.name,
        secrets=(Secret(change.digest),),
        made_ms=now_ms,
        used_ms=now_ms if change.idle_ms else 0,
        lasts_until_ms=now_ms + change.lasts_ms if change.lasts_ms else 0,
        idle_ms=change.idle_ms,
    )
    state.put_token(token)
    state.changed(index, counts=False)


def _rotate(state: AuthState, change: RotateToken, index: int, now_ms: int) -> None:
    token = state.tokens.by_id.get(change.id)
    if token is None or token.is_login:
        raise AuthChangeRejected(AuthReason.TOKEN_NOT_FOUND)
    secrets = [Secret(change.digest)]
    if change.overlap_ms:
        secrets.append(Secret(token.secrets[0].digest, now_ms + change.overlap_ms))
    lasts_until_ms = now_ms + change.lasts_ms if change.lasts_ms else token.lasts_until_ms
    state.put_token(replace(token, secrets=tuple(secrets), lasts_until_ms=lasts_until_ms))
    extended_ms = now_ms if change.lasts_ms else state.tokens.rotation_of(token).extended_ms
    state.tokens.rotations[token.id] = Rotation(now_ms, extended_ms)
    state.changed(index, revokes=True, counts=False)  # At most one old secret stays valid.


def _revoke(state: AuthState, tokens: Iterable[Token], index: int) -> None:
    if revoked := tuple(tokens):
        state.remove_tokens(revoked)
        state.changed(index, revokes=True, counts=False)


def _use(state: AuthState, ids: Iterable[str], now_ms: int) -> None:
    """Update the tokens' last-use time. This does not count as a change to the auth table."""
    for token_id in ids:
        token = state.tokens.by_id.get(token_id)
        if token is not None and token.used_ms < now_ms:
            state.put_token(replace(token, used_ms=now_ms))


# --- Applying a change --------------------------------------------------------------------


def change_users(
    state: AuthState,
    change: Change,
    index: int,
    now_ms: int,
    *,
    has_keys: bool,
    level: int = TEAMS_LEVEL,
) -> None:
    """Apply an auth change from log entry ``index`` atomically. Raises :class:`AuthChangeRejected`.

    ``has_keys`` is whether the store has any keys, which decides the mode that ``SetUp`` selects.
    The format ``level`` decides which roles are built in.
    """
    built_in = FIXED_ROLES if level >= TEAMS_LEVEL else FIXED_ROLES - {MONITOR}
    match change:
        case AddToken() | RotateToken() | RevokeTokens() | RevokeAllTokens() | UseTokens():
            change_token(state, change, index, now_ms)
        case SetUp():
            _set_up(state, change, index, built_in, has_keys=has_keys)
        case RehashPassword(name, generation, password_hash):
            user = state.users.get(name)
            if user is not None and user.generation == generation and user.has_bcrypt_hash:
                state.put_user(replace(user, password_hash=password_hash))
        case SetMode(mode):
            _set_mode(state, mode, index)
        case AddRole() | DeleteRole() | GrantPermission() | RevokePermission():
            change_role(state, change, index, built_in)
        case _:
            change_user(state, change, index, built_in)


def _set_mode(state: AuthState, mode: Mode, index: int) -> None:
    former = state.mode
    if mode is former:
        return
    if mode is not Mode.OFF:
        root = state.users.get(ROOT)
        if root is None:
            raise AuthChangeRejected(AuthReason.ROOT_USER_MISSING)
        if ROOT not in root.roles:
            raise AuthChangeRejected(AuthReason.ROOT_ROLE_MISSING)
    state.counters = replace(state.counters, mode=mode)
    # etcd's auth revision counts only disabling authentication.
    state.changed(index, revokes=mode > former, counts=mode is Mode.OFF)


def _set_up(
    state: AuthState, change: SetUp, index: int, built_in: frozenset[str], *, has_keys: bool
) -> None:
    """Create the initial users and roles atomically, and enable authentication.

    Authentication becomes optional instead if the store ``has_keys``.
    """
    if not state.is_untouched:
        raise AuthChangeRejected(AuthReason.NOT_EMPTY)
    trial = AuthState()
    for role in change.roles:
        change_role(trial, AddRole(role), index, built_in)
    for grant in change.permissions:
        change_role(trial, grant, index, built_in)
    for user in change.users:
        change_user(trial, user, index, built_in)
    _set_mode(trial, Mode.OPTIONAL if has_keys else Mode.ON, index)
    state.load(trial.users.values(), trial.roles.values(), ())
    state.counters = trial.counters
