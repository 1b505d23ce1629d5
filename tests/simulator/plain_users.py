"""A reference model of users, roles and tokens. It has no size limits."""

from bisect import bisect_left, bisect_right
from math import inf
from operator import itemgetter

from msgspec import Struct

from kvorum.mvcc.commands import (
    Access,
    AddRole,
    AddToken,
    AddUser,
    Change,
    Command,
    CompareAndSet,
    Delete,
    DeleteRole,
    DeleteUser,
    GrantPermission,
    GrantRole,
    LeaseGrant,
    Mode,
    Put,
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
    checked_index_of,
)
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.types import ADMIN, ANONYMOUS, Author, AuthorKind, KeyRange, Status
from kvorum.mvcc.users.auth import AuthState


class _State(Struct):
    """The permissions of each role and the roles of each user."""

    permissions: dict[str, dict[KeyRange, Access]] = {}
    roles: dict[str, frozenset[str]] = {}

    def copy(self) -> _State:
        permissions = {role: dict(given) for role, given in self.permissions.items()}
        return _State(permissions, dict(self.roles))

    def may(self, user: str, access: Access, key: bytes) -> bool:
        roles = self.roles.get(user, frozenset())
        return "root" in roles or any(
            key in keys and given in (access, Access.BOTH)
            for role in roles
            for keys, given in self.permissions.get(role, {}).items()
        )


class _Token(Struct):
    user: str
    name: str
    digests: list[bytes]  # the newest first
    end_ms: float
    idle_ms: int  # 0 for a service token
    used_ms: int
    overlap_end_ms: float = inf


type Contents = tuple[object, ...]
"""The mode, and each user's roles and password, role's permissions and token's secrets."""


def contents_of(table: AuthState) -> Contents:
    """Copy what the model also knows from a node's auth table."""
    users = table.users.values()
    return (
        table.mode,
        {user.name: frozenset(user.roles) for user in users},
        {user.name: (user.password_hash, user.generation) for user in users},
        {name: {p.keys: p.access for p in role.permissions} for name, role in table.roles.items()},
        {
            id_: [secret.digest for secret in token.secrets]
            for id_, token in table.tokens.by_id.items()
        },
    )


def _require(holds: object) -> None:
    if not holds:
        raise KeyError


class PlainUsers:
    def __init__(self) -> None:
        self.now_ms = 0
        self._built_in_roles = {"root", "kvorum:operator", "kvorum:backup"}
        self.has_keys = False  # Whether the store has keys, which decides the mode of a SetUp.
        self._mode = Mode.OFF
        self._names: list[str] = []  # by user number
        self._passwords: dict[str, tuple[str, int]] = {}  # each user's hash, and its log index
        self._tokens: dict[str, _Token] = {}
        self._revoked_index = 0
        self._states = [_State()]
        self._made_by = [0]  # The log index that created each state.
        self._contents: list[tuple[int, Contents]] = []  # After each change, with its log index.
        self._record_contents(0)

    # --- Queries ---

    def is_outdated(self, batch: bytes) -> bool:
        """Return whether a batch was authorized before the last revocation, so must be skipped."""
        return self._mode is not Mode.OFF and checked_index_of(batch) < self._revoked_index

    def may(self, user: str, access: Access, key: bytes, index: int) -> bool:
        """Return whether a user has access to a key just before or after the entry ``index``."""
        first, last = bisect_left(self._made_by, index), bisect_right(self._made_by, index)
        return any(state.may(user, access, key) for state in self._states[first - 1 : last])

    def author_of(self, request_id: str) -> Author:
        """Return the sender of a request. Without authentication, every sender is anonymous."""
        owner, space, _ = request_id.partition(" ")
        if not space or self._mode is Mode.OFF:
            return ANONYMOUS
        number = int(owner.removeprefix("@"))
        return Author(AuthorKind.USER, self._names[number - 1]) if number else ADMIN

    def may_do(self, command: Command, index: int) -> bool:
        """Return whether the sender of a command was permitted to execute it at ``index``.

        Nodes and ``root`` may execute anything. Other simulated users only write single keys,
        and grant leases.
        """
        owner, space, _ = command.request_id.partition(" ")
        if not space:
            return True
        user = self._names[int(owner.removeprefix("@")) - 1]
        if user == "root" or isinstance(command, LeaseGrant):
            return True
        if not isinstance(command, Put | CompareAndSet | Delete):
            return False
        is_read = isinstance(command, CompareAndSet)
        return self.may(user, Access.WRITE, command.key, index) and (
            not is_read or self.may(user, Access.READ, command.key, index)
        )

    def difference_from(self, found: Contents, index: float = inf) -> str:
        """Describe how an auth table differs from the model after entry ``index``, or return ""."""
        _, expected = self._contents[bisect_right(self._contents, index, key=itemgetter(0)) - 1]
        return next((f"{a}, not {b}" for a, b in zip(found, expected, strict=True) if a != b), "")

    def _record_contents(self, index: int) -> None:
        state = self._states[-1]
        digests = {id_: token.digests for id_, token in self._tokens.items()}
        contents = self._mode, state.roles, dict(self._passwords), state.permissions, digests
        self._contents.append((index, contents))

    # --- Changes ---

    def change(self, change: Change, index: int) -> Status:
        """Apply a change to users, roles or tokens from the log entry ``index``."""
        state = self._states[-1].copy()
        try:
            revokes = self._change(state, change, index)
        except KeyError:
            return Status.USERS_REFUSED
        if revokes:
            self._revoked_index = index
        self._states.append(state)
        self._made_by.append(index)
        self._record_contents(index)
        return Status.SUCCESS

    def add_roles_of(self, level: int) -> None:
        """Add the built-in roles of a format level that the cluster has reached."""
        if level >= TEAMS_LEVEL:
            self._built_in_roles.add("kvorum:monitor")

    def expire_tokens(self, index: int) -> None:
        """Remove the tokens and former secrets that have expired, at the end of a batch."""
        for id_, token in list(self._tokens.items()):
            idle_end_ms = token.used_ms + token.idle_ms if token.idle_ms else inf
            if min(token.end_ms, idle_end_ms) <= self.now_ms:
                del self._tokens[id_]
            elif token.overlap_end_ms <= self.now_ms:
                token.digests, token.overlap_end_ms = token.digests[:1], inf
            else:
                continue
            if not token.idle_ms:
                self._revoked_index = index
            self._record_contents(index)

    def _change(self, state: _State, change: Change, index: int) -> bool:
        """Apply a change and return whether it revokes access. Raises ``KeyError`` to reject it."""
        match change:
            case SetMode(mode):
                _require(mode is Mode.OFF or "root" in state.roles["root"])
                former, self._mode = self._mode, mode
                return mode > former
            case SetUp(users, roles, permissions):  # The simulator sends only consistent ones.
                _require(not any(state.roles or state.permissions for state in self._states))
                mode = Mode.OPTIONAL if self.has_keys else Mode.ON
                steps: list[Change] = [*map(AddRole, roles), *permissions, *users, SetMode(mode)]
                for step in steps:
                    self._change(state, step, index)
                return True
            case AddRole() | DeleteRole() | GrantPermission() | RevokePermission():
                return self._change_role(state, change)
            case AddToken() | RotateToken() | RevokeTokens() | RevokeAllTokens() | UseTokens():
                return self._change_tokens(state, change)
            case AddUser() | DeleteUser() | GrantRole() | RevokeRole():
                return self._change_user(state, change, index)
            case _:
                return self._change_password(change, index)

    def _change_user(
        self, state: _State, change: AddUser | DeleteUser | GrantRole | RevokeRole, index: int
    ) -> bool:
        known, is_off = {*self._built_in_roles, *state.permissions}, self._mode is Mode.OFF
        match change:
            case AddUser(name, password_hash, roles):
                _require(name and name not in state.roles and known.issuperset(roles))
                self._names.append(name)
                state.roles[name], self._passwords[name] = frozenset(roles), (password_hash, index)
            case DeleteUser(name):
                _require(is_off or name != "root")
                del state.roles[name], self._passwords[name]
                self._revoke_tokens_of(name)
            case GrantRole(name, role):
                _require(role in known)
                state.roles[name] |= {role}
            case RevokeRole(name, role):
                _require(role in state.roles[name] and (is_off or not name == role == "root"))
                state.roles[name] -= {role}
        return isinstance(change, DeleteUser | RevokeRole)

    def _change_password(self, change: SetPassword | RehashPassword, index: int) -> bool:
        if isinstance(change, SetPassword):
            _require(change.name in self._passwords)
            self._passwords[change.name] = change.password_hash, index
            self._revoke_tokens_of(change.name)
            return True
        former, generation = self._passwords.get(change.name, ("", 0))
        if former.startswith("$2") and generation == change.generation:
            self._passwords[change.name] = change.password_hash, generation
        return False

    def _change_role(
        self, state: _State, change: AddRole | DeleteRole | GrantPermission | RevokePermission
    ) -> bool:
        match change:
            case AddRole(name):
                _require(name and name not in state.permissions and not name.startswith("kvorum:"))
                state.permissions[name] = {}
                return False
            case GrantPermission(name, permission):
                former = state.permissions[name].get(permission.keys, permission.access)
                state.permissions[name][permission.keys] = permission.access
                return permission.access not in (former, Access.BOTH)
            case DeleteRole(name):
                _require(name != "root" or self._mode is Mode.OFF)
                del state.permissions[name]
                state.roles = {user: roles - {name} for user, roles in state.roles.items()}
            case RevokePermission(name, keys):
                del state.permissions[name][keys]
        return True

    def _change_tokens(
        self,
        state: _State,
        change: AddToken | RotateToken | RevokeTokens | RevokeAllTokens | UseTokens,
    ) -> bool:
        now_ms, tokens = self.now_ms, self._tokens
        match change:
            case AddToken():
                self._add_token(change)
            case RotateToken(id_, digest, overlap_ms, lasts_ms):
                token = tokens[id_]
                _require(not token.idle_ms)
                token.digests = [digest, token.digests[0]] if overlap_ms else [digest]
                token.overlap_end_ms = now_ms + (overlap_ms or inf)
                token.end_ms = now_ms + lasts_ms if lasts_ms else token.end_ms
                return True
            case RevokeTokens(ids):
                self._tokens = {id_: token for id_, token in tokens.items() if id_ not in ids}
                return len(self._tokens) < len(tokens)
            case RevokeAllTokens(""):
                self._tokens = {}
                return bool(tokens)
            case RevokeAllTokens(user):
                _require(user in state.roles)
                return self._revoke_tokens_of(user)
            case UseTokens(ids):
                for id_ in tokens.keys() & ids:
                    tokens[id_].used_ms = now_ms
        return False

    def _add_token(self, add: AddToken) -> None:
        _require(add.generation in (0, self._passwords[add.user][1]) and add.id not in self._tokens)
        taken = [(token.user, token.name) for token in self._tokens.values() if not token.idle_ms]
        _require(add.idle_ms or (add.user, add.name) not in taken)
        end_ms = self.now_ms + (add.lasts_ms or inf)
        token = _Token(add.user, add.name, [add.digest], end_ms, add.idle_ms, self.now_ms)
        self._tokens[add.id] = token

    def _revoke_tokens_of(self, user: str) -> bool:
        """Remove a user's tokens, and return whether there were any."""
        count = len(self._tokens)
        self._tokens = {id_: token for id_, token in self._tokens.items() if token.user != user}
        return len(self._tokens) < count
