"""A reference model of users and permissions, limited to what the simulator uses."""

from bisect import bisect_left, bisect_right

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
    GrantPermission,
    GrantRole,
    Mode,
    Put,
    RevokeAllTokens,
    RevokePermission,
    RevokeRole,
    SetMode,
    UseTokens,
    checked_index_of,
)
from kvorum.mvcc.types import KeyRange, Status


class _State(Struct):
    """The permissions of each role and the roles of each user."""

    permissions: dict[str, dict[KeyRange, Access]] = {}
    roles: dict[str, frozenset[str]] = {}

    def copy(self) -> "_State":
        permissions = {role: dict(given) for role, given in self.permissions.items()}
        return _State(permissions, dict(self.roles))

    def may(self, user: str, access: Access, key: bytes) -> bool:
        roles = self.roles.get(user, frozenset())
        return "root" in roles or any(
            key in keys and given in (access, Access.BOTH)
            for role in roles
            for keys, given in self.permissions[role].items()
        )


class PlainUsers:
    def __init__(self) -> None:
        self._mode = Mode.OFF
        self._names: list[str] = []
        self._tokens: dict[str, int] = {}  # The token count per user.
        self._revoked_index = 0
        self._states = [_State()]
        self._made_by = [0]  # The log index that created each state.

    def is_outdated(self, batch: bytes) -> bool:
        """Return whether a batch was authorized before the last revocation, so must be skipped."""
        return self._mode is not Mode.OFF and checked_index_of(batch) < self._revoked_index

    def may(self, user: str, access: Access, key: bytes, index: int) -> bool:
        """Return whether a user has access to a key just before or after the entry ``index``."""
        first, last = bisect_left(self._made_by, index), bisect_right(self._made_by, index)
        return any(state.may(user, access, key) for state in self._states[first - 1 : last])

    def may_do(self, command: Command, index: int) -> bool:
        """Return whether the sender of a command was permitted to execute it at ``index``.

        Nodes may execute anything. Simulated users only write single keys.
        """
        owner, space, _ = command.request_id.partition(" ")
        if not space:
            return True
        user = self._names[int(owner.removeprefix("@")) - 1]
        if not isinstance(command, Put | CompareAndSet | Delete):
            return False
        is_read = isinstance(command, CompareAndSet)
        return self.may(user, Access.WRITE, command.key, index) and (
            not is_read or self.may(user, Access.READ, command.key, index)
        )

    def change(self, change: Change, index: int) -> Status:
        """Apply a user or role change. Raises ``ValueError`` if the model does not support it."""
        state = self._states[-1].copy()
        try:
            revokes = self._change(state, change)
        except KeyError:
            return Status.USERS_REFUSED
        if revokes:
            self._revoked_index = index
        self._states.append(state)
        self._made_by.append(index)
        return Status.SUCCESS

    def _change(self, state: _State, change: Change) -> bool:
        """Apply a change and return whether it revokes access. Raises ``KeyError`` to reject it."""
        match change:
            case UseTokens():
                return False
            case SetMode(mode):
                former, self._mode = self._mode, mode
                return mode is not former
            case RevokeAllTokens(user):
                return self._tokens.pop(user, 0) > 0
            case RevokePermission(role, keys):
                del state.permissions[role][keys]
                return True
            case RevokeRole(user, role):
                roles = set(state.roles[user])
                roles.remove(role)
                state.roles[user] = frozenset(roles)
                return True
        self._give(state, change)
        return False

    def _give(self, state: _State, change: Change) -> None:
        match change:
            case AddToken(user=user):
                self._tokens[user] = self._tokens.get(user, 0) + 1
            case AddRole(role) if role not in state.permissions:
                state.permissions[role] = {}
            case AddUser(user, _, roles) if user not in state.roles:
                self._names.append(user)
                state.roles[user] = frozenset(roles)
            case GrantPermission(role, permission):
                state.permissions[role][permission.keys] = permission.access
            case GrantRole(user, role):
                state.roles[user] |= {role}
            case AddRole() | AddUser():
                raise KeyError(change.name)
            case _:
                raise ValueError(f"the reference model does not support {change}")
