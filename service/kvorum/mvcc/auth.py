"""All users, roles and tokens, and whether they count.

Rows are never changed but replaced. They lie in the order in which they came, which follows from
the log, so that equal tables make equal snapshots on every node.
"""

from collections.abc import Iterable, Iterator, Mapping
from enum import StrEnum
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
from kvorum.mvcc.keys import OrderedKeys
from kvorum.mvcc.types import KeyRange, Row

# --- rows:
# What the table holds.

ROOT: Final = "root"
"""The user who cannot be locked out, and the role that may do everything."""
OPERATOR: Final = "kvorum:operator"
"""The role that may change members and compact."""
BACKUP: Final = "kvorum:backup"
"""The role that may make backups."""
RESERVED_PREFIX: Final = "kvorum:"
"""Of the names of roles that nobody can add, delete or give permissions to."""
FIXED_ROLES: Final = frozenset((OPERATOR, BACKUP))
"""They are there without being added."""


class User(Row, frozen=True):
    """``number`` is never used again, also if the name is.

    ``generation`` is the log's entry that set the password. ``roles`` are in order.
    """

    name: str
    number: int
    generation: int
    password_hash: str
    roles: tuple[str, ...]


class Role(Row, frozen=True):
    """``permissions`` are in order of their first keys, one for each range."""

    name: str
    permissions: tuple[Permission, ...]


class Secret(Row, frozen=True):
    """``digest`` is the SHA-256; valid until ``end_ms``, 0: as long as its token."""

    digest: bytes
    end_ms: int = 0


class Token(Row, frozen=True):
    """All times are the log's. ``secrets``: the newest first, two while one is replaced."""

    id: str
    user: int  # its number
    name: str
    secrets: tuple[Secret, ...]
    made_ms: int
    used_ms: int  # about: uses enter the log together
    lasts_until_ms: int  # 0: until it is revoked
    idle_ms: int  # 0: it may stay unused

    @property
    def is_login(self) -> bool:
        return self.idle_ms > 0

    @property
    def end_ms(self) -> int:
        """When it ends if nobody uses it any more; 0: never."""
        if not self.idle_ms:
            return self.lasts_until_ms
        idle_end_ms = self.used_ms + self.idle_ms
        return min(idle_end_ms, self.lasts_until_ms) if self.lasts_until_ms else idle_end_ms

    @property
    def due_ms(self) -> int:
        """When it ends, or one of its secrets does; 0: never."""
        secret_end_ms = self.secrets[-1].end_ms
        return (
            min(self.end_ms, secret_end_ms)
            if self.end_ms and secret_end_ms
            else (self.end_ms or secret_end_ms)
        )


class Counters(Row, frozen=True):
    """What the table is beside its rows.

    ``revision`` is etcd's, which tells of it: 1 at first. ``changed_index`` is the entry of the log
    that made the last change, 0 if there never was one; ``narrowed_index`` that of the last one
    that took something away from somebody.
    """

    mode: Mode = Mode.OFF
    revision: int = 1
    changed_index: int = 0
    narrowed_index: int = 0
    last_number: int = 0  # of a user

    def allows_as(self, other: "Counters") -> bool:
        """Since ``other`` no more than tokens changed: whoever may still come may do the same."""
        return self.revision == other.revision and self.mode is other.mode


# --- tokens:
# Tokens by id, by user and by when their time is over.

TOKENS_MAX: Final = 100_000
SERVICE_TOKENS_MAX: Final = 100
"""Of a user."""
LOGINS_MAX: Final = 1000
"""Of a user: one more ends the one that was not used for the longest time."""
ENDED_MAX: Final = 512
"""That a batch removes: the others go with the batches that follow."""


class Tokens:
    """Only the table changes them, which counts them for the state's hash."""

    __slots__ = ("_by_id", "_by_user", "_due")

    def __init__(self) -> None:
        self._by_id: dict[str, Token] = {}
        self._by_user: dict[int, dict[str, None]] = {}
        self._due: OrderedKeys[tuple[int, str]] = OrderedKeys()

    def __len__(self) -> int:
        return len(self._by_id)

    @property
    def by_id(self) -> Mapping[str, Token]:
        return self._by_id

    def of_user(self, number: int) -> Iterator[Token]:
        """In the order in which they came; nothing may change meanwhile."""
        return map(self._by_id.__getitem__, self._by_user.get(number, ()))

    @property
    def due_ms(self) -> int | None:
        """When the next one ends, or one of its secrets; None: never."""
        return self._due.first()[0] if self._due else None

    def due(self) -> Token:
        """The one whose time comes first; there has to be one."""
        return self._by_id[self._due.first()[1]]

    def put(self, token: Token) -> None:
        """A new one, or what became of one that is there."""
        old = self._by_id.get(token.id)
        if old is None:
            self._by_user.setdefault(token.user, {})[token.id] = None
        elif old.due_ms:
            self._due.remove((old.due_ms, old.id))
        self._by_id[token.id] = token
        if token.due_ms:
            self._due.add((token.due_ms, token.id))

    def remove(self, token: Token) -> None:
        """One that is there."""
        del self._by_id[token.id]
        ids = self._by_user[token.user]
        del ids[token.id]
        if not ids:
            del self._by_user[token.user]
        if token.due_ms:
            self._due.remove((token.due_ms, token.id))


# --- table

BYTES_MAX: Final = 64 << 20
"""Of all rows together, as a snapshot has them."""

_MASK: Final = (1 << 64) - 1
_encode: Final = msgspec.msgpack.Encoder().encode

_KINDS: Final[dict[type[Row], bytes]] = {User: b"u", Role: b"r", Token: b"t"}
"""Before each row where it is hashed: the state's hash is part of the format."""


class UsersView(NamedTuple):
    """The table as it was at one moment, whatever comes after it."""

    counters: Counters
    users: tuple[User, ...]
    roles: tuple[Role, ...]
    tokens: tuple[Token, ...]


class _Tally:
    """Of rows: the sum of their digests, and their bytes as a snapshot has them."""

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


class UsersTable:
    """For readers it has mappings, to be read at once and not kept."""

    __slots__ = ("_by_number", "_roles", "_tally", "_token_tally", "_tokens", "_users", "counters")

    def __init__(self) -> None:
        self.counters = Counters()
        self._users: dict[str, User] = {}
        self._by_number: dict[int, str] = {}
        self._roles: dict[str, Role] = {}
        self._tally = _Tally()  # of users and roles
        self._tokens = Tokens()
        self._token_tally = _Tally()

    # --- reading -----------------------------------------------------------------------

    @property
    def is_untouched(self) -> bool:
        """Nothing was ever changed, so the state need not speak of it."""
        return not self.counters.changed_index

    @property
    def mode(self) -> Mode:
        return self.counters.mode

    @property
    def users(self) -> Mapping[str, User]:
        return self._users

    @property
    def roles(self) -> Mapping[str, Role]:
        """Those that were added: the fixed ones are not among them."""
        return self._roles

    @property
    def tokens(self) -> Tokens:
        return self._tokens

    def user_of(self, number: int) -> User | None:
        name = self._by_number.get(number)
        return None if name is None else self._users[name]

    @property
    def size_bytes(self) -> int:
        """Of all rows, as a snapshot has them."""
        return self._tally.size_bytes + self._token_tally.size_bytes

    @property
    def digest(self) -> int:
        """64 bits, equal for equal tables."""
        rows = self._tally.sum + self._token_tally.sum
        return (rows + _digest(_encode(self.counters))) & _MASK

    def view(self) -> UsersView:
        return UsersView(
            self.counters,
            tuple(self._users.values()),
            tuple(self._roles.values()),
            tuple(self._tokens.by_id.values()),
        )

    # --- changing ----------------------------------------------------------------------

    def changed(self, index: int, *, narrows: bool = False, counts: bool = True) -> None:
        """Entry ``index`` changed something. ``narrows``: it took something away from somebody.

        ``counts``: etcd's revision tells of it.
        """
        counters = self.counters
        self.counters = replace(
            counters,
            revision=counters.revision + counts,
            changed_index=index,
            narrowed_index=index if narrows else counters.narrowed_index,
        )

    def take_over(self, other: "UsersTable") -> None:
        """All that ``other`` has, into an empty table."""
        self.load(other.users.values(), other.roles.values(), other.tokens.by_id.values())
        self.counters = other.counters

    def put_user(self, user: User) -> None:
        self._tally.count(self._users.get(user.name), user)
        self._users[user.name] = user
        self._by_number[user.number] = user.name

    def put_role(self, role: Role) -> None:
        self._tally.count(self._roles.get(role.name), role)
        self._roles[role.name] = role

    def put_token(self, token: Token) -> None:
        self._token_tally.count(self._tokens.by_id.get(token.id), token)
        self._tokens.put(token)

    def remove_user(self, user: User) -> None:
        """With all tokens."""
        self.remove_tokens(tuple(self._tokens.of_user(user.number)))
        self._tally.count(user, None)
        del self._users[user.name], self._by_number[user.number]

    def remove_role(self, role: Role) -> None:
        self._tally.count(role, None)
        del self._roles[role.name]

    def remove_tokens(self, tokens: Iterable[Token]) -> None:
        for token in tokens:
            self._token_tally.count(token, None)
            self._tokens.remove(token)

    def remove_all_tokens(self) -> None:
        """At once: to take them out one by one would hold up every node."""
        self._tokens, self._token_tally = Tokens(), _Tally()

    def load(self, users: Iterable[User], roles: Iterable[Role], tokens: Iterable[Token]) -> None:
        """Rows of a snapshot. Raises ``ValueError`` for what no table can have held."""
        for user in users:
            if user.name in self._users or user.number in self._by_number:
                raise ValueError(f"user {user.name!r} is there twice")
            self.put_user(user)
        for role in roles:
            if role.name in self._roles:
                raise ValueError(f"role {role.name!r} is there twice")
            self.put_role(role)
        for token in tokens:
            if token.id in self._tokens.by_id or token.user not in self._by_number:
                raise ValueError(f"token {token.id} is there twice, or without its user")
            self.put_token(token)


def _digest(content: bytes) -> int:
    return int.from_bytes(blake2b(content, digest_size=8).digest())


# --- description:
# Changes of users for people who look into the log: without any hash.

_SECRET: Final = frozenset({"password_hash", "digest"})


def described(change: Change) -> dict[str, Any]:
    """What JSON can hold: ``{"change": "GrantRole", "user": "ann", "role": "reader"}``."""
    return {"change": type(change).__name__, **_fields_of(change)}


def _fields_of(struct: Struct) -> dict[str, Any]:
    """Those that say something."""
    told = ((field.name, getattr(struct, field.name), field.default) for field in fields(struct))
    return {
        name: _plain(value)
        for name, value, default in told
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
            return [_plain(one) for one in value]
        case int() if hasattr(value, "name"):  # a member of an enum
            return value.name.lower()
    return value


def _text(key: bytes) -> str:
    return key.decode("utf-8", "backslashreplace")


# --- refusals:
# Why a change of users is refused.
#
# The texts are stored as outcomes, so none of them ever changes. Those that etcd has, too, are its
# own; it puts ``etcdserver: `` before them.


class Refusal(StrEnum):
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
    """It would leave nobody who may change users, or touches a role that is fixed."""

    TOKEN_EXISTS = "the user has a token of this name already"
    TOKEN_NOT_FOUND = "token not found"
    NOT_EMPTY = "users have been changed before"
    FULL = "there are as many users, roles, permissions or tokens as there may be: delete some"


class Refused(Exception):
    """Nothing was changed."""

    def __init__(self, refusal: Refusal) -> None:
        super().__init__(refusal.value)
        self.refusal = refusal


# --- user_rules:
# Changes of users, by etcd's rules.

USERS_MAX: Final = 10_000


def change_user(
    table: UsersTable,
    change: AddUser | DeleteUser | SetPassword | GrantRole | RevokeRole,
    index: int,
) -> None:
    """Raises :class:`Refused`."""
    match change:
        case AddUser():
            _add_user(table, change, index)
        case DeleteUser(name):
            _keep_root(table, name == ROOT)
            table.remove_user(_user(table, name))
            table.changed(index, narrows=True)
        case SetPassword(name, password_hash):
            user = _user(table, name)
            table.remove_tokens(tuple(table.tokens.of_user(user.number)))
            table.put_user(replace(user, password_hash=password_hash, generation=index))
            table.changed(index, narrows=True)
        case GrantRole(name, role):
            _grant_role(table, _user(table, name), role, index)
        case RevokeRole(name, role):
            _keep_root(table, name == role == ROOT)
            user = _user(table, name)
            if role not in user.roles:
                raise Refused(Refusal.ROLE_NOT_GRANTED)
            table.put_user(without_role(user, role))
            table.changed(index, narrows=True)
        case _:
            assert_never(change)


def without_role(user: User, role: str) -> User:
    return replace(user, roles=tuple(one for one in user.roles if one != role))


def _keep_root(table: UsersTable, is_lost: bool) -> None:
    """While users count, somebody must be able to change them."""
    if is_lost and table.mode is not Mode.OFF:
        raise Refused(Refusal.INVALID)


def _user(table: UsersTable, name: str) -> User:
    user = table.users.get(name)
    if user is None:
        raise Refused(Refusal.USER_NOT_FOUND)
    return user


def _add_user(table: UsersTable, change: AddUser, index: int) -> None:
    if not change.name:
        raise Refused(Refusal.USER_EMPTY)
    if change.name in table.users:
        raise Refused(Refusal.USER_EXISTS)
    for role in change.roles:
        _check_role(table, role)
    if len(table.users) >= USERS_MAX or table.size_bytes >= BYTES_MAX:
        raise Refused(Refusal.FULL)
    number, roles = table.counters.last_number + 1, tuple(sorted(set(change.roles)))
    table.counters = replace(table.counters, last_number=number)
    table.put_user(User(change.name, number, index, change.password_hash, roles))
    table.changed(index)


def _grant_role(table: UsersTable, user: User, role: str, index: int) -> None:
    _check_role(table, role)
    if role not in user.roles:  # else it is no change, as in etcd
        table.put_user(replace(user, roles=tuple(sorted((*user.roles, role)))))
        table.changed(index)


def _check_role(table: UsersTable, name: str) -> None:
    """``root`` can be granted without having been added, as in etcd."""
    if name != ROOT and name not in FIXED_ROLES and name not in table.roles:
        raise Refused(Refusal.ROLE_NOT_FOUND)


# --- role_rules:
# Changes of roles, by etcd's rules.

ROLES_MAX: Final = 1_000
PERMISSIONS_MAX: Final = 1_000
"""Of a role."""


def change_role(
    table: UsersTable,
    change: AddRole | DeleteRole | GrantPermission | RevokePermission,
    index: int,
) -> None:
    """Raises :class:`Refused`."""
    match change:
        case AddRole(name):
            _add_role(table, name, index)
        case DeleteRole(name):
            if name == ROOT and table.mode is not Mode.OFF:
                raise Refused(Refusal.INVALID)
            _delete(table, _role(table, name), index)
        case GrantPermission(name, permission):
            _grant_permission(table, _role(table, name), permission, index)
        case RevokePermission(name, keys):
            role = _role(table, name)
            left = tuple(one for one in role.permissions if one.keys != keys)
            if len(left) == len(role.permissions):
                raise Refused(Refusal.PERMISSION_NOT_GRANTED)
            table.put_role(Role(name, left))
            table.changed(index, narrows=True)
        case _:
            assert_never(change)


def _role(table: UsersTable, name: str) -> Role:
    """One that can be changed."""
    if name.startswith(RESERVED_PREFIX):
        raise Refused(Refusal.INVALID)
    role = table.roles.get(name)
    if role is None:
        raise Refused(Refusal.ROLE_NOT_FOUND)
    return role


def _add_role(table: UsersTable, name: str, index: int) -> None:
    if not name:
        raise Refused(Refusal.ROLE_EMPTY)
    if name in table.roles or name in FIXED_ROLES:
        raise Refused(Refusal.ROLE_EXISTS)
    if name.startswith(RESERVED_PREFIX):
        raise Refused(Refusal.INVALID)
    if len(table.roles) >= ROLES_MAX or table.size_bytes >= BYTES_MAX:
        raise Refused(Refusal.FULL)
    table.put_role(Role(name, ()))
    table.changed(index)


def _delete(table: UsersTable, role: Role, index: int) -> None:
    table.remove_role(role)
    for user in tuple(user for user in table.users.values() if role.name in user.roles):
        table.put_user(without_role(user, role.name))
    table.changed(index, narrows=True)


def _grant_permission(table: UsersTable, role: Role, permission: Permission, index: int) -> None:
    """It takes the place of the one to the same range, as in etcd."""
    permissions = list(role.permissions)
    place = next((at for at, one in enumerate(permissions) if one.keys == permission.keys), None)
    if len(permissions) - (place is not None) >= PERMISSIONS_MAX or table.size_bytes >= BYTES_MAX:
        raise Refused(Refusal.FULL)
    narrows = False
    if place is None:
        permissions.append(permission)
        permissions.sort(
            key=lambda one: one.keys.start
        )  # of those that begin alike the newest last
    else:
        narrows = permission.access not in (permissions[place].access, Access.BOTH)
        permissions[place] = permission
    table.put_role(Role(role.name, tuple(permissions)))
    table.changed(index, narrows=narrows)


# --- token_rules:
# Changes of tokens.


def change_token(
    table: UsersTable,
    change: AddToken | RotateToken | RevokeTokens | RevokeAllTokens | UseTokens,
    index: int,
    now_ms: int,
) -> None:
    """Raises :class:`Refused`."""
    match change:
        case AddToken():
            _add_token(table, change, index, now_ms)
        case RotateToken():
            _rotate(table, change, index, now_ms)
        case RevokeTokens(ids):
            by_id = table.tokens.by_id
            _revoke(table, [by_id[one] for one in dict.fromkeys(ids) if one in by_id], index)
        case RevokeAllTokens(""):
            if table.tokens:
                table.remove_all_tokens()
                table.changed(index, narrows=True, counts=False)
        case RevokeAllTokens(name):
            user = table.users.get(name)
            if user is None:
                raise Refused(Refusal.USER_NOT_FOUND)
            _revoke(table, table.tokens.of_user(user.number), index)
        case UseTokens(ids):
            _use(table, ids, now_ms)
        case _:
            assert_never(change)


def end_tokens(table: UsersTable, index: int, now_ms: int) -> None:
    """Remove tokens and secrets whose time is over, a bounded number.

    A login ends because nobody uses it, so nothing is taken away from anybody.
    """
    for _ in range(ENDED_MAX):
        due_ms = table.tokens.due_ms
        if due_ms is None or due_ms > now_ms:
            return
        token = table.tokens.due()
        if token.end_ms == due_ms:
            table.remove_tokens((token,))
        else:
            table.put_token(replace(token, secrets=token.secrets[:1]))
        table.changed(index, narrows=not token.is_login, counts=False)


def end_logins(table: UsersTable) -> None:
    """The cluster that made them is no more."""
    tokens = table.tokens.by_id.values()
    table.remove_tokens([token for token in tokens if token.is_login])


def _add_token(table: UsersTable, change: AddToken, index: int, now_ms: int) -> None:
    user = table.users.get(change.user)
    if user is None or change.generation not in (0, user.generation):
        raise Refused(Refusal.AUTH_FAILED)
    if change.id in table.tokens.by_id:
        raise Refused(Refusal.TOKEN_EXISTS)
    (_make_room if change.idle_ms else _check_name)(table, user, change)
    if len(table.tokens) >= TOKENS_MAX or table.size_bytes >= BYTES_MAX:
        raise Refused(Refusal.FULL)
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
    table.put_token(token)
    table.changed(index, counts=False)


def _check_name(table: UsersTable, user: User, change: AddToken) -> None:
    """Of a service token."""
    others = [one.name for one in table.tokens.of_user(user.number) if not one.is_login]
    if change.name in others:
        raise Refused(Refusal.TOKEN_EXISTS)
    if len(others) >= SERVICE_TOKENS_MAX:
        raise Refused(Refusal.FULL)


def _make_room(table: UsersTable, user: User, _change: AddToken) -> None:
    """For a login: a program that signs in again and again must not lock its user out."""
    logins = [one for one in table.tokens.of_user(user.number) if one.is_login]
    if len(logins) >= LOGINS_MAX:
        table.remove_tokens((min(logins, key=lambda one: (one.used_ms, one.made_ms)),))


def _rotate(table: UsersTable, change: RotateToken, index: int, now_ms: int) -> None:
    token = table.tokens.by_id.get(change.id)
    if token is None or token.is_login:
        raise Refused(Refusal.TOKEN_NOT_FOUND)
    secrets = [Secret(change.digest)]
    if change.overlap_ms:
        secrets.append(Secret(token.secrets[0].digest, now_ms + change.overlap_ms))
    lasts_until_ms = now_ms + change.lasts_ms if change.lasts_ms else token.lasts_until_ms
    table.put_token(replace(token, secrets=tuple(secrets), lasts_until_ms=lasts_until_ms))
    table.changed(index, narrows=True, counts=False)  # of former secrets one stays at most


def _revoke(table: UsersTable, tokens: Iterable[Token], index: int) -> None:
    revoked = tuple(tokens)
    if revoked:
        table.remove_tokens(revoked)
        table.changed(index, narrows=True, counts=False)


def _use(table: UsersTable, ids: Iterable[str], now_ms: int) -> None:
    """No change that anybody has to be told of."""
    for one in ids:
        token = table.tokens.by_id.get(one)
        if token is not None and token.used_ms < now_ms:
            table.put_token(replace(token, used_ms=now_ms))


# --- execution:
# What each change does to the table: as a whole, or not at all.


def change_users(
    table: UsersTable, change: Change, index: int, now_ms: int, *, has_keys: bool
) -> None:
    """By entry ``index`` of the log, whose time is ``now_ms``. Raises :class:`Refused`.

    ``has_keys``: the store holds something.
    """
    match change:
        case AddToken() | RotateToken() | RevokeTokens() | RevokeAllTokens() | UseTokens():
            change_token(table, change, index, now_ms)
        case SetUp():
            _set_up(table, change, index, has_keys=has_keys)
        case SetMode(mode):
            _set_mode(table, mode, index)
        case AddRole() | DeleteRole() | GrantPermission() | RevokePermission():
            change_role(table, change, index)
        case _:
            change_user(table, change, index)


def _set_mode(table: UsersTable, mode: Mode, index: int) -> None:
    former = table.mode
    if mode is former:
        return
    if mode is not Mode.OFF:
        root = table.users.get(ROOT)
        if root is None:
            raise Refused(Refusal.ROOT_USER_MISSING)
        if ROOT not in root.roles:
            raise Refused(Refusal.ROOT_ROLE_MISSING)
    table.counters = replace(table.counters, mode=mode)
    # Of these etcd counts only that they are disabled.
    table.changed(index, narrows=mode > former, counts=mode is Mode.OFF)


def _set_up(table: UsersTable, change: SetUp, index: int, *, has_keys: bool) -> None:
    """Tried on another table first, so that it is done as a whole or not at all."""
    if not table.is_untouched:
        raise Refused(Refusal.NOT_EMPTY)
    trial = UsersTable()
    for role in change.roles:
        change_role(trial, AddRole(role), index)
    for grant in change.permissions:
        change_role(trial, grant, index)
    for user in change.users:
        change_user(trial, user, index)
    _set_mode(trial, Mode.OPTIONAL if has_keys else Mode.ON, index)
    table.take_over(trial)
