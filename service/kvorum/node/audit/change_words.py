"""What the audit log says of changes of users, roles and tokens: names and ids, never secrets."""

from msgspec import Struct

from kvorum.mvcc.commands import (
    AddToken,
    AddUser,
    Change,
    GrantPermission,
    GrantRole,
    RevokePermission,
    RevokeRole,
    RevokeTokens,
    RotateToken,
    SetMode,
    SetUp,
)
from kvorum.mvcc.types import KeyRange


class ChangeWords(Struct, frozen=True, kw_only=True):
    """``subject``: whom or what it is about. The others: what is given, or taken away."""

    subject: str = ""
    roles: tuple[str, ...] = ()
    access: str = ""
    keys: KeyRange | None = None
    tokens: tuple[str, ...] = ()
    name: str = ""  # of a token


def name_of(change: Change) -> str:
    name = type(change).__name__
    return name[0].lower() + name[1:]


def words_of(change: Change) -> ChangeWords:
    words = ChangeWords(subject=str(getattr(change, "user", "") or getattr(change, "name", "")))
    match change:
        case SetMode(mode):
            words = ChangeWords(subject=mode.name)
        case SetUp(users, roles):
            words = ChangeWords(subject=", ".join(user.name for user in users), roles=roles)
        case AddUser(name, _, roles):
            words = ChangeWords(subject=name, roles=roles)
        case GrantRole(user, role) | RevokeRole(user, role):
            words = ChangeWords(subject=user, roles=(role,))
        case GrantPermission(role, permission):
            access = permission.access.name.lower()
            words = ChangeWords(subject=role, access=access, keys=permission.keys)
        case RevokePermission(role, keys):
            words = ChangeWords(subject=role, keys=keys)
        case AddToken(token, user, _, name):
            words = ChangeWords(subject=user, tokens=(token,), name=name)
        case RotateToken(token):
            words = ChangeWords(subject=token, tokens=(token,))
        case RevokeTokens(tokens):
            words = ChangeWords(tokens=tokens)
    return words
