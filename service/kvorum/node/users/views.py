"""What is told of users, roles and tokens: nothing that could be used to sign in."""

import asyncio
from collections.abc import Callable, Sequence
from typing import Final, TypeVar

from msgspec import Struct

from kvorum.mvcc.auth import FIXED_ROLES, ROOT, Role, Token, User
from kvorum.mvcc.commands import Mode, Permission
from kvorum.node.users.all_keys import shown

ROLES_PER_TURN: Final = 10
"""Each may have a thousand permissions."""
_ROWS_PER_TURN: Final = 1000
_Row = TypeVar("_Row")
_Shown = TypeVar("_Shown")


class UsersStatus(Struct, frozen=True, gc=False):
    """``revision`` is etcd's. ``has_changed`` False: nobody ever made a user or role."""

    mode: Mode
    revision: int
    users: int
    has_changed: bool


class UserView(Struct, frozen=True, gc=False):
    name: str
    roles: tuple[str, ...]
    has_password: bool


class RoleView(Struct, frozen=True, gc=False):
    """``is_fixed``: nobody can change it, and it allows more than keys."""

    name: str
    permissions: tuple[Permission, ...]
    is_fixed: bool


class TokenView(Struct, frozen=True, gc=False):
    """Times in milliseconds from now on, or ago.

    ``ends_in_ms`` None: never. ``unused_ms`` may be a minute too much; None: not used yet.
    """

    id: str
    user: str
    name: str
    is_login: bool
    age_ms: int
    ends_in_ms: int | None
    unused_ms: int | None
    has_two_secrets: bool


class NewToken(Struct, frozen=True, gc=False):
    """``text`` is told this once. ``ends_in_ms`` None: never, or when nobody uses it."""

    id: str
    text: str
    ends_in_ms: int | None = None


async def in_turns(
    show: Callable[[_Row], _Shown], rows: Sequence[_Row], per_turn: int = _ROWS_PER_TURN
) -> tuple[_Shown, ...]:
    """What ``show`` makes of each; between many of them others have their turns."""
    shown = list[_Shown]()
    for start in range(0, len(rows), per_turn):
        if start:
            await asyncio.sleep(0)
        shown += map(show, rows[start : start + per_turn])
    return tuple(shown)


def user_view(user: User) -> UserView:
    return UserView(user.name, user.roles, bool(user.password_hash))


def role_view(role: Role) -> RoleView:
    return RoleView(role.name, shown(role.permissions), role.name == ROOT)


FIXED_ROLE_VIEWS = tuple(RoleView(name, (), True) for name in sorted(FIXED_ROLES))


def token_view(token: Token, name_of: Callable[[int], User | None], now_ms: int) -> TokenView:
    user = name_of(token.user)
    return TokenView(
        id=token.id,
        user="" if user is None else user.name,
        name=token.name,
        is_login=token.is_login,
        age_ms=max(0, now_ms - token.made_ms),
        ends_in_ms=max(0, token.end_ms - now_ms) if token.end_ms else None,
        unused_ms=max(0, now_ms - token.used_ms) if token.used_ms else None,
        has_two_secrets=len(token.secrets) > 1,
    )
