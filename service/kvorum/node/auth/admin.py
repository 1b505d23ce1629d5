"""Changing and listing users, roles and tokens, on behalf of somebody."""

import asyncio
import secrets
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from typing import Final, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import Conflict, InvalidRequest, TooLarge, UserChangeRefused, UsersCountNow
from kvorum.mvcc.auth import FIXED_ROLES, ROOT, AuthReason, Role, Token, Tokens, User, UsersTable
from kvorum.mvcc.commands import (
    Access,
    AddRole,
    AddToken,
    AddUser,
    Change,
    DeleteRole,
    DeleteUser,
    GrantPermission,
    Mode,
    Permission,
    RevokeAllTokens,
    RevokePermission,
    RevokeRole,
    RevokeTokens,
    RotateToken,
    SetPassword,
    SetUp,
)
from kvorum.mvcc.format_level import USERS_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import EVERYTHING, KeyRange, Outcome, Status, single_key
from kvorum.node.access import Permissions
from kvorum.node.auth.login import Passwords
from kvorum.node.context import NodeContext
from kvorum.node.health import is_new, levels_of_peers
from kvorum.node.log_time import TOKENS_CHECKPOINT_MS
from kvorum.node.ports import Peers
from kvorum.node.proposals import Proposals
from kvorum.node.types import ADDRESS
from kvorum.node.watches.hub import WatchHub
from kvorum.node.writes import WriteService
from kvorum.raft.core import Core
from kvorum.raft.types import Index, NodeId
from kvorum.security import (
    ID_BYTES,
    SECRET_BYTES,
    check_name,
    check_password,
    check_user_name,
    digest_of,
    token_text,
)

# --- all_keys:
# All keys as roles may have them: from the empty key on, or from ``\0`` on, as in etcd.
#
# No key is empty, so both ranges hold the same keys. New permissions are to the first one;
# roles may
# have the other, or both, from older releases.

FORMS: Final = (EVERYTHING, KeyRange(b"\0", None))


def as_held(
    change: GrantPermission | RevokePermission, roles: Mapping[str, Role]
) -> tuple[Change, ...]:
    """The same for each range by which the role has all keys; for the first one if it has none."""
    role = roles.get(change.role)
    held = [one.keys for one in role.permissions if one.keys in FORMS] if role else []
    return tuple(_to(change, keys) for keys in held or (EVERYTHING,))


def _to(change: GrantPermission | RevokePermission, keys: KeyRange) -> Change:
    if isinstance(change, RevokePermission):
        return replace(change, keys=keys)
    return replace(change, permission=replace(change.permission, keys=keys))


def shown(permissions: tuple[Permission, ...]) -> tuple[Permission, ...]:
    """All keys by the first range; one permission of several that are equal then."""
    plain = (replace(one, keys=EVERYTHING) if one.keys in FORMS else one for one in permissions)
    return tuple(dict.fromkeys(plain))


# --- views:
# What is told of users, roles and tokens: nothing that could be used to sign in.

ROLES_PER_BATCH: Final = 10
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


async def map_in_batches(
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


# --- token_bounds:
# A token ends no later than what its maker came by: whoever finds that does not keep the user.
#
# Its end is worked out before the command is proposed, so the log has no rule for it.


def bounded(change: Change, tokens: Tokens, *, now_ms: int, end_ms: int, wait_ms: int) -> Change:
    """The change with an end before ``end_ms``, 0: none is needed.

    Times are the log's; on a node that has just started ``now_ms`` is late by a checkpoint at most.
    ``wait_ms``: no command waits longer for its outcome.
    """
    if not end_ms:
        return change
    left_ms = max(1, end_ms - now_ms - wait_ms - TOKENS_CHECKPOINT_MS)
    match change:
        case AddToken(lasts_ms=lasts_ms):
            return replace(change, lasts_ms=min(lasts_ms or left_ms, left_ms))
        case RotateToken(token_id, lasts_ms=lasts_ms):
            token = tokens.by_id.get(token_id)
            if token is not None and not lasts_ms and 0 < token.end_ms <= end_ms:
                return change
            return replace(change, lasts_ms=min(lasts_ms or left_ms, left_ms))
    return change


# --- administration

DAY_MS = 86_400_000
_NARROWING: Final = (
    DeleteUser,
    SetPassword,
    RevokeRole,
    DeleteRole,
    GrantPermission,  # in place of a wider one
    RevokePermission,
    RotateToken,
    RevokeTokens,
    RevokeAllTokens,
)
"""Changes that can take something away, and that can be made again and again."""
_USE_KEY: Final = b"_first_users"
_USE_MS: Final = 60_000
"""How long that key stays, beyond the time that a change may take."""

TOKEN_MADE_BEFORE: Final = (
    "already carried out: the token was made, and its secret was told only once. Nothing was "
    "changed now. If that answer was lost, renew the token: that gives it another secret"
)
TOKEN_RENEWED_BEFORE: Final = (
    "already carried out: the token was renewed, and its new secret was told only once. Nothing "
    "was changed now. If that answer was lost, make another token for the program, then revoke "
    "this one: to renew it again would end its former secret at once"
)
TOKEN_REVOKED: Final = (
    "the token was made or renewed, but has been revoked since. Make another one if it is still "
    "needed"
)


class AdminContext(Struct, frozen=True):
    """What all users of a node share."""

    machine: StateMachine
    passwords: Passwords
    now_ms: Callable[[], int]  # the log's time
    obstacle: Callable[[], str]  # who has to be upgraded before there can be users
    new_request_id: Callable[[], str]
    pause: Callable[[], Awaitable[None]]  # before a right is taken away
    wait_ms: int  # for a command's outcome
    key_bytes_max: int  # of new permissions; those that are there stay

    async def check_level(self, catch_up: Callable[[], Awaitable[None]]) -> None:
        """Raises ``Conflict`` while there can be no users."""
        if self.machine.level < USERS_LEVEL:
            await catch_up()  # a new member has yet to hear of the level
        if self.machine.level < USERS_LEVEL:
            raise Conflict(f"there can be no users yet: {self.obstacle()}")


class NewUser(Struct, frozen=True):
    """``password`` "": none."""

    name: str
    password: str = ""
    roles: tuple[str, ...] = ()


class AuthAdmin:
    """For one caller, who may do what their rights allow.

    All calls see what was acknowledged before. They raise ``Unauthenticated`` and
    ``PermissionDenied``; changes also ``UserChangeRefused`` (with etcd's reason),
    ``InvalidRequest`` (a name, password or key that is not taken), ``Conflict`` while a member runs
    an older release, and what writes raise. A ``request_id`` makes it safe to try again.
    """

    def __init__(
        self,
        parts: AdminContext,
        permissions: Permissions,
        writes: WriteService,
        catch_up: Callable[[], Awaitable[None]],
    ) -> None:
        self._parts = parts
        self._permissions = permissions
        self._writes = writes
        self._catch_up = catch_up

    # --- changing ----------------------------------------------------------------------

    def check(self, change: Change) -> None:
        """Whether the caller may do that: for who asks something else first."""
        self._permissions.check_change(change)

    async def change(self, change: Change, request_id: str = "") -> None:
        """Any of :mod:`kvorum.mvcc.commands` that needs neither a hash nor a secret."""
        _check_names(change)
        if isinstance(change, GrantPermission):
            _check_keys(change.permission.keys, self._parts.key_bytes_max)
        await self._parts.check_level(self._catch_up)
        *others, last = await self._steps(change)
        for other in others:
            await self._make(other, self._parts.new_request_id())
        await self._make(last, request_id or self._parts.new_request_id())

    async def _steps(self, change: Change) -> Sequence[Change]:
        """More than one if a role has all keys by several ranges."""
        match change:
            case RotateToken(token) | RevokeTokens((token,)):
                if token not in self._parts.machine.users.tokens.by_id:
                    await self._catch_up()  # whose it is decides who may do that
            case GrantPermission(_, Permission(_, keys)) | RevokePermission(_, keys):
                if keys in FORMS:
                    await self._catch_up()
                    return as_held(change, self._parts.machine.users.roles)
        return (change,)

    async def _make(self, change: Change, request_id: str) -> None:
        if isinstance(change, AddToken | RotateToken) and self._permissions.end_ms(
            self._parts.now_ms()
        ):
            await self._catch_up()  # a node that starts takes the time of its last batch for now
        if isinstance(change, _NARROWING):
            await self._parts.pause()
        now_ms = self._parts.now_ms()
        change = bounded(
            change,
            self._parts.machine.users.tokens,
            now_ms=now_ms,
            end_ms=self._permissions.end_ms(now_ms),
            wait_ms=self._parts.wait_ms,
        )
        outcome = await self._writes.change_users(request_id, change)
        _check(outcome)

    async def add_user(
        self,
        name: str,
        password: str | None,
        *,
        roles: tuple[str, ...] = (),
        request_id: str = "",
        characters_min: int = 12,
    ) -> None:
        """Without a password the user comes by token or certificate."""
        self._permissions.check_change(AddUser(name))
        password_hash = "" if password is None else await self._hashed(password, characters_min)
        await self.change(AddUser(name, password_hash, roles), request_id)

    async def set_up(
        self,
        users: Sequence[NewUser],
        roles: tuple[str, ...] = (),
        permissions: tuple[GrantPermission, ...] = (),
    ) -> None:
        """All at once, if nothing was ever changed; users count from then on.

        In a store that is in use they are optional. One has to be ``root`` with that role.
        """
        await self._parts.check_level(self._catch_up)
        added = [
            AddUser(
                one.name, await self._hashed(one.password, 1) if one.password else "", one.roles
            )
            for one in users
        ]
        if not is_new(self._parts.machine):
            await _show_use(self._parts, self._writes)
        await self.change(SetUp(tuple(added), roles, permissions))

    async def set_password(
        self, name: str, password: str, *, request_id: str = "", characters_min: int = 12
    ) -> None:
        """Ends all tokens of the user. Others than ``root`` may set their own."""
        self._permissions.check_change(SetPassword(name, ""))
        password_hash = await self._hashed(password, characters_min)
        await self.change(SetPassword(name, password_hash), request_id)

    async def create_token(
        self, user: str, name: str, *, lasts_ms: int = 90 * DAY_MS, request_id: str = ""
    ) -> NewToken:
        """A service token; ``lasts_ms`` 0: until it is revoked.

        It ends no later than the token or certificate by which the caller came. Raises
        ``Conflict`` if ``request_id`` made it before: its secret is told only once.
        """
        token_id, secret, digest = new_secret()
        await self.change(AddToken(token_id, user, digest, name, lasts_ms), request_id)
        is_there = _has_token(self._parts.machine.users, user, name)
        return _new_token(self._parts, token_id, secret, is_there, TOKEN_MADE_BEFORE)

    async def rotate_token(
        self, token_id: str, *, overlap_ms: int = 0, lasts_ms: int = 0, request_id: str = ""
    ) -> NewToken:
        """A new secret; the former one stays valid for ``overlap_ms``.

        The token lasts for ``lasts_ms`` from now on; 0: as long as it would have. Raises
        ``Conflict`` if ``request_id`` renewed it before.
        """
        _, secret, digest = new_secret()
        await self.change(RotateToken(token_id, digest, overlap_ms, lasts_ms), request_id)
        is_there = token_id in self._parts.machine.users.tokens.by_id
        return _new_token(self._parts, token_id, secret, is_there, TOKEN_RENEWED_BEFORE)

    # --- looking -----------------------------------------------------------------------

    async def status(self) -> UsersStatus:
        """Everybody who is served may ask."""
        await self._catch_up()
        table = self._parts.machine.users
        counters = table.counters
        has_changed = not table.is_untouched
        return UsersStatus(counters.mode, counters.revision, len(table.users), has_changed)

    async def current_user(self) -> UserView | None:
        """Whoever asks; None if nobody signed in, or that does not count."""
        await self._catch_up()
        name = self._permissions.user
        if not name:
            return None
        user = self._parts.machine.users.users.get(name)
        return UserView(name, (ROOT,), False) if user is None else user_view(user)

    async def users(self) -> tuple[UserView, ...]:
        """By name."""
        await self._see(None, None)
        users = self._parts.machine.users.users
        return await map_in_batches(user_view, [users[name] for name in sorted(users)])

    async def user(self, name: str, *, after_change: bool = False) -> UserView:
        """Everybody may ask for themselves.

        ``after_change``: by the caller just now, so this node has it as it is.
        """
        if not after_change:
            await self._see(name, None)
        user = self._parts.machine.users.users.get(name)
        if user is None:
            raise refused(AuthReason.USER_NOT_FOUND)
        return user_view(user)

    async def roles(self) -> tuple[RoleView, ...]:
        """Those that were added, by name, then the fixed ones."""
        await self._see(None, None)
        roles = self._parts.machine.users.roles
        rows = [roles[name] for name in sorted(roles)]
        return (*await map_in_batches(role_view, rows, ROLES_PER_BATCH), *FIXED_ROLE_VIEWS)

    async def role(self, name: str, *, after_change: bool = False) -> RoleView:
        """Everybody may ask for those that they have; ``after_change`` as of :meth:`user`."""
        if not after_change:
            await self._see(None, name)
        fixed = next((one for one in FIXED_ROLE_VIEWS if one.name == name), None)
        role = self._parts.machine.users.roles.get(name)
        if fixed is not None:
            return fixed
        if role is None:
            raise refused(AuthReason.ROLE_NOT_FOUND)
        return role_view(role)

    async def tokens(self, user: str = "") -> tuple[TokenView, ...]:
        """Of one user, who may ask for them, or ``user`` "": all; the oldest first."""
        await self._see(user or None, None)
        table, now_ms = self._parts.machine.users, self._parts.now_ms()
        return await map_in_batches(
            lambda token: token_view(token, table.user_of, now_ms), _tokens_of(table, user)
        )

    async def count_revoked(self, change: RevokeTokens | RevokeAllTokens) -> int:
        """How many tokens that would end now. Raises as the change itself."""
        await self._catch_up()
        self._permissions.check_change(change)
        table = self._parts.machine.users
        if isinstance(change, RevokeTokens):
            return sum(token in table.tokens.by_id for token in change.ids)
        return len(_tokens_of(table, change.user))

    # --- parts -------------------------------------------------------------------------

    async def _see(self, user: str | None, role: str | None) -> None:
        await self._catch_up()
        self._permissions.check_view(user, role)

    async def _hashed(self, password: str, characters_min: int) -> str:
        check_password(password, characters_min)
        await self._parts.check_level(self._catch_up)  # a hash takes long
        return await self._parts.passwords.hash(password)


def _tokens_of(table: UsersTable, user: str) -> tuple[Token, ...]:
    """``user`` "": all. Raises ``UserChangeRefused`` if there is no such user."""
    if not user:
        return tuple(table.tokens.by_id.values())
    owner = table.users.get(user)
    if owner is None:
        raise refused(AuthReason.USER_NOT_FOUND)
    return tuple(table.tokens.of_user(owner.number))


def _new_token(
    parts: AdminContext, token_id: str, secret: bytes, is_there: bool, made_before: str
) -> NewToken:
    """It is applied here by now, so who has applied as much knows it.

    Unless an earlier request of the same id was: then what ``is_there`` has another secret.
    """
    token = parts.machine.users.tokens.by_id.get(token_id)
    if token is None or digest_of(secret) not in [one.digest for one in token.secrets]:
        raise Conflict(made_before if is_there else TOKEN_REVOKED)
    text, end_ms = token_text(token_id, parts.machine.applied_index, secret), token.lasts_until_ms
    return NewToken(token_id, text, end_ms - parts.now_ms() if end_ms else None)


def _has_token(table: UsersTable, user: str, name: str) -> bool:
    owner = table.users.get(user)
    tokens = table.tokens.of_user(owner.number) if owner else ()
    return any(token.name == name for token in tokens)


async def _show_use(parts: AdminContext, writes: WriteService) -> None:
    """Users of a store that holds a key become optional, so one in use holds one for a while.

    Its clients may have none just now, such as those who only take locks.
    """
    ttl_ms = parts.wait_ms + _USE_MS
    outcome = await writes.put(parts.new_request_id(), _USE_KEY, b"null", ttl_ms=ttl_ms)
    if not outcome.success and not len(parts.machine.store):
        raise Conflict(f"users would cut off the clients of this store: {outcome.message}")


def new_secret() -> tuple[str, bytes, bytes]:
    """An id for a token, a secret, and the digest of that."""
    secret = secrets.token_bytes(SECRET_BYTES)
    return secrets.token_hex(ID_BYTES), secret, digest_of(secret)


def refused(refusal: AuthReason) -> UserChangeRefused:
    return UserChangeRefused(refusal.value)


def _check_names(change: Change) -> None:
    match change:
        case AddUser(name):
            check_user_name(name)
        case AddRole(name):
            check_name(name, "role")
        case AddToken(name=name):
            check_name(name, "token")


def _check_keys(keys: KeyRange, key_bytes_max: int) -> None:
    end = b"" if keys == single_key(keys.start) else keys.end or b""
    size_bytes = max(len(keys.start), len(end))
    if size_bytes > key_bytes_max:
        raise TooLarge(
            f"the permission names a key of {size_bytes} bytes, over the limit of KEY_BYTES_MAX"
        )


def _check(outcome: Outcome) -> None:
    if outcome.status is Status.USERS_REFUSED:
        raise UserChangeRefused(outcome.message)
    if not outcome.success or outcome.changed:
        raise Conflict(f"another request had the id {outcome.request_id}; nothing was changed now")


# --- obstacle:
# Why a cluster cannot have users yet: some member's program could not read them.


def obstacle(core: Core, peers: Peers, name_of: Callable[[str], str]) -> str:
    """Which members those are, and what to do."""
    levels = levels_of_peers(core, peers)
    older = _named([one for one, level in levels.items() if 0 < level < USERS_LEVEL], name_of)
    if older:
        return f"{older} runs a release that does not know them; upgrade it"
    absent = _named([one for one, level in levels.items() if not level], name_of)
    if absent:
        return (
            f"{absent} is not connected, and might run an older release; start it, or remove it "
            "from the cluster"
        )
    return "the cluster has only just learnt that all members know them; try again in a moment"


def _named(members: list[NodeId], name_of: Callable[[str], str]) -> str:
    return ", ".join(sorted(map(name_of, members)))


REVOCATION_PAUSE_S_MAX: Final = 1.0


REVOCATION_PAUSES_MAX: Final = 4
"""So many times as long as a pause a change waits at most."""


class Revocations:
    """Told of each entry that is applied, before the watches are."""

    def __init__(self, context: NodeContext, proposals: Proposals, hub: WatchHub) -> None:
        self._pause_s = min(context.options.election_timeout_s_min / 2, REVOCATION_PAUSE_S_MAX)
        self._is_over = asyncio.Event()
        self._is_over.set()
        self._timer: asyncio.TimerHandle | None = None
        self._machine = context.machine
        self._proposals = proposals
        self._hub = hub
        self._seen = context.machine.users.counters

    def applied(self, _index: Index, _size_bytes: int, /) -> None:
        counters, former = self._machine.users.counters, self._seen
        if counters is former:
            return
        self._seen = counters
        if counters.revoked_index != former.revoked_index:
            if counters.mode:  # else no write is refused for it
                self._begin_pause()
            is_of_tokens = counters.allows_as(former)
            self._proposals.on_permissions_revoked(is_of_tokens)
            self._end_watches(is_of_tokens)

    async def pause(self) -> None:
        """Before the next right is taken away: at once, unless one was just now, on any node.

        A batch of writes is not done if its node did not know of the last one, but proposed again.
        Without pauses those of a distant follower would never be done. Whoever waits goes on
        together with all others, so their changes can share an entry.
        """
        with suppress(TimeoutError):  # what others take away may not keep anybody waiting for long
            async with asyncio.timeout(REVOCATION_PAUSES_MAX * self._pause_s):
                await self._is_over.wait()

    def _begin_pause(self) -> None:
        self._is_over.clear()
        if self._timer is not None:
            self._timer.cancel()
        self._timer = asyncio.get_running_loop().call_later(self._pause_s, self._is_over.set)

    def _end_watches(self, is_of_tokens: bool) -> None:
        """They are never narrowed: their readers would take a part for the whole.

        ``is_of_tokens``: if one watch of a caller may go on, so may the others.
        """
        lasting = set[Permissions]()
        for watch in tuple(self._hub.watches):
            if watch.permissions in lasting:
                continue
            served = ADDRESS.set(watch.address)
            try:
                watch.permissions.check_keys(Access.READ, watch.selector.keys)
            except UsersCountNow:
                self._hub.leave(watch, "stopping")  # its reader comes again, and is asked who it is
            except InvalidRequest:
                self._hub.leave(watch, "forbidden")
            else:
                if is_of_tokens:
                    lasting.add(watch.permissions)
            finally:
                ADDRESS.reset(served)

    def restored(self) -> None:
        """A snapshot took the place of the state."""
        self.applied(Index(0), 0)
