"""The table of users, roles and tokens (:mod:`kvorum.mvcc.users.auth`)."""

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import Final

from kvorum.errors import StateDamaged
from kvorum.mvcc.commands import ChangeUsers
from kvorum.mvcc.format_level import USERS_LEVEL
from kvorum.mvcc.head import Head
from kvorum.mvcc.keys.store_table import STORE
from kvorum.mvcc.table import (
    BLOCK_ITEMS,
    AdmitBudget,
    EachBlock,
    Frozen,
    Loader,
    State,
    Table,
    packed,
    require_intact,
)
from kvorum.mvcc.types import CommandRejected, Row, Status
from kvorum.mvcc.users.auth import (
    AuthChangeRejected,
    AuthState,
    Counters,
    Role,
    Token,
    User,
    UsersView,
    change_users,
    drop_logins,
    expire_tokens,
)


class UsersBlock(Row, frozen=True, tag=5):
    """Some users, roles or tokens, in insertion order. All blocks have the same counters.

    There are none unless the table has ever changed.
    """

    counters: Counters
    users: Sequence[User] = ()
    roles: Sequence[Role] = ()
    tokens: Sequence[Token] = ()


class _Users(Table[AuthState]):
    blocks = frozendict({UsersBlock: USERS_LEVEL})
    commands = (ChangeUsers,)
    hash_position = 7

    def create(self) -> AuthState:
        return AuthState()

    def digests(self, state: State) -> Sequence[int]:
        return [] if state[self].is_untouched else [state[self].digest]

    def freeze(self, state: State) -> Frozen:
        users = state[self]
        if users.is_untouched:
            return Frozen()
        return Frozen(verified_users(_users_blocks(users.view()), users.digest))

    def load(self, state: State, head: Head) -> Loader:
        return EachBlock(partial(_add, state[self]))

    def forget(self, state: State, key: bytes) -> None:
        """Do nothing: this table stores no values of keys."""

    def for_new_cluster(self, state: State) -> AuthState:
        drop_logins(state[self])
        return state[self]

    def execute(self, state: State, command: ChangeUsers, admit_budget: AdmitBudget) -> int:
        index, has_keys = state.applied_index + 1, len(state[STORE]) > 0
        try:
            change_users(
                state[self],
                command.change,
                index,
                state.time_ms,
                has_keys=has_keys,
                level=state.level,
            )
        except AuthChangeRejected as error:
            raise CommandRejected(Status.USERS_REFUSED, error.reason.value) from error
        return 0

    def due_ms(self, state: State) -> int | None:
        return state[self].tokens.due_ms

    def run_due(self, state: State) -> None:
        expire_tokens(state[self], state.applied_index + 1, state.time_ms)


USERS: Final = _Users()


def _users_blocks(view: UsersView) -> Iterator[UsersBlock]:
    """Yield the auth table as snapshot blocks (at least one), each of users, roles or tokens."""
    counters = view.counters
    for first in range(0, max(1, len(view.users)), BLOCK_ITEMS):
        yield UsersBlock(counters, users=view.users[first : first + BLOCK_ITEMS])
    for roles in packed((role, _size_of(role)) for role in view.roles):
        yield UsersBlock(counters, roles=roles)
    for first in range(0, len(view.tokens), BLOCK_ITEMS):
        yield UsersBlock(counters, tokens=view.tokens[first : first + BLOCK_ITEMS])


def _size_of(role: Role) -> int:
    return sum(len(held.keys.start) + len(held.keys.end or b"") + 8 for held in role.permissions)


def verified_users(blocks: Iterable[UsersBlock], digest: int) -> Iterator[UsersBlock]:
    """Yield blocks of users, roles and tokens, which must make up a table with this hash."""
    table, part = AuthState(), "users, roles and tokens"
    for block in blocks:
        try:
            _add(table, block)
        except ValueError as error:
            raise StateDamaged(part) from error
        yield block
    require_intact(table.digest == digest, part)


def _add(table: AuthState, block: UsersBlock) -> None:
    table.counters = block.counters
    table.load(block.users, block.roles, block.tokens)
