"""Administration of users, roles and tokens, and the local effects of a revocation.

``AuthAdmin`` changes and lists them on behalf of one caller. Listings return views, which contain
no password hashes or token secrets. ``Revocations`` runs on every node and re-checks pending writes
and open watches when a permission is revoked.
"""

import asyncio
import secrets
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import (
    AuthEnabledMeanwhile,
    Conflict,
    InvalidRequest,
    TooLarge,
    UserChangeRefused,
)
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
)
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import EVERYTHING, KeyRange, Status, single_key
from kvorum.mvcc.users.auth import (
    FIXED_ROLES,
    ROOT,
    AuthReason,
    AuthState,
    Role,
    Token,
    User,
    limit_text,
)
from kvorum.node.access import Permissions
from kvorum.node.auth.login import Passwords
from kvorum.node.auth.seal import UsersSeal, outlasts_restore
from kvorum.node.auth.security import (
    ID_BYTES,
    SECRET_BYTES,
    check_name,
    check_password,
    check_user_name,
    digest_of,
    token_text,
)
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.log_time import TOKENS_CHECKPOINT_MS
from kvorum.node.consensus.proposals import Proposals
from kvorum.node.kv.watches.hub import WatchHub
from kvorum.node.kv.watches.watch import EndReason, Watch
from kvorum.node.kv.writes import ReadWriteService
from kvorum.node.types import ADDRESS
from kvorum.raft.types import Index

# --- Listings ---------------------------------------------------------------------------------

ROLES_PER_BATCH: Final = 10
"""Roles converted per event loop iteration. Each can have a thousand permissions."""
_ROWS_PER_BATCH: Final = 1000


class UsersStatus(Struct, frozen=True, gc=False):
    """The state of authentication in the cluster.

    ``revision`` is etcd's auth revision.
    """

    mode: Mode
    revision: int
    users: int


class UserView(Struct, frozen=True, gc=False):
    name: str
    roles: tuple[str, ...]
    has_password: bool


class RoleView(Struct, frozen=True, gc=False):
    """A role. If ``is_fixed``, it is built in, immutable, and grants more than key access."""

    name: str
    permissions: tuple[Permission, ...]
    is_fixed: bool


class TokenView(Struct, frozen=True, gc=False):
    """A token without its secret. Times are in milliseconds, relative to now.

    ``ends_in_ms`` is None if it never expires. ``unused_ms`` is None if it was never used, and can
    be up to a minute too high.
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
    """A newly issued token. ``text`` contains the secret and is returned only once.

    ``ends_in_ms`` is None if the token has no fixed expiry. A login token still expires when idle.
    """

    id: str
    text: str
    ends_in_ms: int | None = None


async def map_in_batches[Row, Result](
    convert: Callable[[Row], Result], rows: Sequence[Row], batch_size: int = _ROWS_PER_BATCH
) -> tuple[Result, ...]:
    """Apply ``convert`` to each row, yielding to the event loop between batches."""
    results = list[Result]()
    for start in range(0, len(rows), batch_size):
        if start:
            await asyncio.sleep(0)
        results += map(convert, rows[start : start + batch_size])
    return tuple(results)


def user_view(user: User) -> UserView:
    return UserView(user.name, user.roles, bool(user.password_hash))


def role_view(role: Role) -> RoleView:
    """Convert a stored role to its API form, showing both encodings of "all keys" as one."""
    normalized = (
        replace(permission, keys=EVERYTHING) if permission.keys in _ALL_KEYS else permission
        for permission in role.permissions
    )
    return RoleView(role.name, tuple(dict.fromkeys(normalized)), role.name == ROOT)


FIXED_ROLE_VIEWS = tuple(RoleView(name, (), True) for name in sorted(FIXED_ROLES))


def token_view(token: Token, user_of: Callable[[int], User | None], now_ms: int) -> TokenView:
    user = user_of(token.user)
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


# --- Administration ---------------------------------------------------------------------------

DAY_MS = 86_400_000
_LINEAGE_DIGITS: Final = 8
"""How many digits at the start of its ID a token shares with the login that created it."""
_REVOKING: Final = (
    DeleteUser,
    SetPassword,
    RevokeRole,
    DeleteRole,
    GrantPermission,  # can replace a wider permission
    RevokePermission,
    RotateToken,
    RevokeTokens,
    RevokeAllTokens,
)
"""The repeatable changes that can revoke a permission or a credential."""
_OPEN_PEERS: Final = (
    "authentication was not enabled, because other machines could bypass it through the peer port. "
    "First give all nodes a CLUSTER_SECRET_FILE without a line `-`, or PEER_TLS_MODE=required"
)

_TOKEN_ALREADY_CREATED: Final = (
    "already carried out: the token was created, and its secret is returned only once. "
    "If the response was lost, rotate the token to get a new secret"
)
_TOKEN_ALREADY_ROTATED: Final = (
    "already carried out: the token was rotated, and its new secret is returned only once. "
    "If the response was lost, create another token and then revoke this "
    "one: rotating it again would invalidate its previous secret at once"
)
_TOKEN_REVOKED: Final = (
    "the token was created or rotated, but has been revoked since; create a new one"
)


class AdminContext(Struct, frozen=True):
    """The dependencies that all ``AuthAdmin`` objects of a node share."""

    machine: StateMachine
    passwords: Passwords
    seal: UsersSeal
    now_ms: Callable[[], int]  # the log's clock
    new_request_id: Callable[[], str]
    pause: Callable[[], Awaitable[None]]  # awaited before each revocation
    wait_ms: int  # the write timeout
    key_bytes_max: int  # applies to new permissions only
    has_open_peers: bool = False


class NewUser(Struct, frozen=True):
    """An initial user of a cluster. An empty ``password`` means that it has none."""

    name: str
    password: str = ""
    roles: tuple[str, ...] = ()


class AuthAdmin:
    """Manages users, roles and tokens with the permissions of one caller.

    Reads are linearizable. Any method can raise ``Unauthenticated`` or ``PermissionDenied``.
    Changes can also raise ``UserChangeRefused`` (with etcd's reason), ``InvalidRequest`` (for an
    invalid name, password or key), ``Conflict`` (while a member runs a release without users), and
    the errors of a write. Passing a ``request_id`` makes a change safe to retry.
    """

    def __init__(
        self, context: AdminContext, permissions: Permissions, service: ReadWriteService
    ) -> None:
        self._context = context
        self._permissions = permissions
        self._service = service

    # --- Changes --------------------------------------------------------------------------

    def check(self, change: Change) -> None:
        """Raise unless the caller may make this change to users, roles or tokens."""
        self._permissions.check_change(change)

    async def change(self, change: Change, request_id: str = "") -> None:
        """Validate and commit a change to users, roles or tokens, whose secrets are hashed."""
        context = self._context
        _validate(change, context.key_bytes_max)
        is_enabling = change == SetMode(Mode.ON) and context.machine.users.mode is not Mode.ON
        if is_enabling and context.has_open_peers:
            self.check(change)
            raise Conflict(_OPEN_PEERS)
        *others, last = await self._expand(change)
        for other in others:
            await self._propose(other, self._context.new_request_id())
        await self._propose(last, request_id or self._context.new_request_id())

    async def _expand(self, change: Change) -> Sequence[Change]:
        """Return the auth changes to commit for ``change``, catching up with the leader if needed.

        That is usually just ``change``. A grant or revocation on "all keys" is repeated for each
        encoding of that range that the role holds.
        """
        match change:
            case RotateToken(token) | RevokeTokens((token,)):
                if token not in self._context.machine.users.tokens.by_id:
                    await self._service.catch_up()  # the permission check needs the token's owner
            case GrantPermission(_, Permission(_, keys)) | RevokePermission(_, keys):
                if keys in _ALL_KEYS:
                    await self._service.catch_up()
                    return _expand_all_keys(change, self._context.machine.users.roles)
        return (change,)

    async def _propose(self, change: Change, request_id: str) -> None:
        context, end_ms = self._context, self._permissions.end_ms
        if isinstance(change, AddToken | RotateToken) and end_ms(context.now_ms()):
            await self._service.catch_up()  # after a restart, the log's clock lags until then
        if isinstance(change, _REVOKING):
            await context.pause()
        now_ms = context.now_ms()
        change = _limit_lifetime(change, context, now_ms=now_ms, end_ms=end_ms(now_ms))
        is_lasting = outlasts_restore(change, context.machine.users)
        if is_lasting:
            context.seal.check_before_proposal()
        outcome = await self._service.change_users(request_id, change)
        if is_lasting:
            context.seal.check_after_commit(request_id)
        if outcome.status is Status.USERS_REFUSED:
            reason = AuthReason(outcome.message)
            text = (
                limit_text(context.machine.users, change) if reason is AuthReason.FULL else reason
            )
            raise UserChangeRefused(str(text), reason=reason)
        if not outcome.success or outcome.changed:
            raise Conflict(f"request id {outcome.request_id} was used by another request")

    async def add_user(
        self,
        name: str,
        password: str | None,
        *,
        roles: tuple[str, ...] = (),
        request_id: str = "",
        characters_min: int = 12,
    ) -> None:
        """Create a user. One without a password authenticates by token or certificate."""
        self._permissions.check_change(AddUser(name))
        password_hash = "" if password is None else await self._hash(password, characters_min)
        await self.change(AddUser(name, password_hash, roles), request_id)

    async def set_up(
        self,
        users: Sequence[NewUser],
        roles: tuple[str, ...] = (),
        permissions: tuple[GrantPermission, ...] = (),
    ) -> None:
        """Create those of the users and roles that are missing, and require authentication.

        A user ``root`` must exist afterwards. This is atomic for a cluster without keys or users.
        Raises ``UserChangeRefused`` if another node interferes; it can then be repeated.
        """
        added = [
            AddUser(
                user.name, await self._hash(user.password, 1) if user.password else "", user.roles
            )
            for user in users
            if user.name not in self._context.machine.users.users
        ]
        table = self._context.machine.users
        changes: list[Change] = [SetUp(tuple(added), roles, permissions)]
        if not table.is_untouched:
            changes = [AddRole(role) for role in roles if role not in table.roles]
            changes += [*permissions, *added, GrantRole(ROOT, ROOT)]
        for change in changes:
            await self.change(change)
        if self._context.machine.users.mode is not Mode.ON:  # ``SetUp`` spares a store with keys.
            await self._propose(SetMode(Mode.ON), self._context.new_request_id())

    async def set_password(
        self, name: str, password: str, *, request_id: str = "", characters_min: int = 12
    ) -> None:
        """Set a password and revoke the user's tokens. Users other than root can set their own."""
        self._permissions.check_change(SetPassword(name, ""))
        password_hash = await self._hash(password, characters_min)
        await self.change(SetPassword(name, password_hash), request_id)

    async def create_token(
        self, user: str, name: str, *, lasts_ms: int = 90 * DAY_MS, request_id: str = ""
    ) -> NewToken:
        """Create a service token. If ``lasts_ms`` is 0, it is valid until it is revoked.

        It never outlives the caller's OIDC token or certificate, and is revoked with the caller's
        login. A retry with the same ``request_id`` raises ``Conflict``, because the secret is
        returned only once.
        """
        token_id, secret, digest = new_secret()
        lineage = self._permissions.token[:_LINEAGE_DIGITS]
        token_id = lineage + token_id[len(lineage) :]
        await self.change(AddToken(token_id, user, digest, name, lasts_ms), request_id)
        table = self._context.machine.users
        owner = table.users.get(user)
        exists = owner is not None and table.tokens.has_name(owner.number, name)
        return _new_token(self._context, token_id, secret, exists, _TOKEN_ALREADY_CREATED)

    async def rotate_token(
        self, token_id: str, *, overlap_ms: int = 0, lasts_ms: int = 0, request_id: str = ""
    ) -> NewToken:
        """Give a token a new secret. The previous secret stays valid for ``overlap_ms``.

        The token expires ``lasts_ms`` from now, or keeps its expiry if that is 0. A retry with the
        same ``request_id`` raises ``Conflict``.
        """
        _, secret, digest = new_secret()
        await self.change(RotateToken(token_id, digest, overlap_ms, lasts_ms), request_id)
        exists = token_id in self._context.machine.users.tokens.by_id
        return _new_token(self._context, token_id, secret, exists, _TOKEN_ALREADY_ROTATED)

    async def revoke_token(self, token_id: str, *, request_id: str = "") -> None:
        """Revoke a token, and if it is a login, the tokens that it has created.

        Those go first, so that a retry still finds them.
        """
        await self._service.catch_up()
        revocation = RevokeTokens((token_id,))
        self.check(revocation)
        is_login = self._is_login(token_id)
        if is_login:
            await self._revoke_created_by(token_id)
        await self.change(revocation, request_id)
        if is_login:  # It may have created another one meanwhile.
            await self._revoke_created_by(token_id)

    async def _revoke_created_by(self, login: str) -> None:
        if created := self._created_by(login):
            await self.change(RevokeTokens(created))

    def _is_login(self, token_id: str) -> bool:
        token = self._context.machine.users.tokens.by_id.get(token_id)
        return token is not None and token.is_login

    def _created_by(self, login: str) -> tuple[str, ...]:
        lineage, tokens = login[:_LINEAGE_DIGITS], self._context.machine.users.tokens.by_id
        return tuple(each for each in tokens if each.startswith(lineage) and each != login)

    # --- Queries --------------------------------------------------------------------------

    async def status(self) -> UsersStatus:
        """Return the authentication mode and counters. This needs no permission."""
        await self._service.catch_up()
        table = self._context.machine.users
        counters = table.counters
        return UsersStatus(counters.mode, counters.revision, len(table.users))

    async def current_user(self) -> UserView | None:
        """Return the caller's user, or None if the caller is anonymous."""
        await self._service.catch_up()
        name = self._permissions.user
        if not name:
            return None
        user = self._context.machine.users.users.get(name)
        return UserView(name, (ROOT,), False) if user is None else user_view(user)

    async def users(self) -> tuple[UserView, ...]:
        """Return all users, sorted by name."""
        await self._check_view(None, None)
        users = self._context.machine.users.users
        return await map_in_batches(user_view, [users[name] for name in sorted(users)])

    async def user_count(self) -> int:
        """Return the number of users. This needs the same permission as listing them."""
        await self._check_view(None, None)
        return len(self._context.machine.users.users)

    async def user(self, name: str, *, after_change: bool = False) -> UserView:
        """Return a user. Every user may read its own record.

        Set ``after_change`` if the caller has just changed this user. That skips catching up and
        the permission check.
        """
        if not after_change:
            await self._check_view(name, None)
        return user_view(_user_named(self._context.machine.users, name))

    async def roles(self) -> tuple[RoleView, ...]:
        """Return the custom roles sorted by name, followed by the built-in ones."""
        await self._check_view(None, None)
        roles = self._context.machine.users.roles
        rows = [roles[name] for name in sorted(roles)]
        return (*await map_in_batches(role_view, rows, ROLES_PER_BATCH), *FIXED_ROLE_VIEWS)

    async def role_names(self) -> list[str]:
        """Return the sorted names of the custom roles."""
        await self._check_view(None, None)
        return sorted(self._context.machine.users.roles)

    async def role(self, name: str, *, after_change: bool = False) -> RoleView:
        """Return a role. Users may read their own roles. See :meth:`user` for ``after_change``."""
        if not after_change:
            await self._check_view(None, name)
        if name in FIXED_ROLES:
            return RoleView(name, (), True)
        role = self._context.machine.users.roles.get(name)
        if role is None:
            raise UserChangeRefused.because(AuthReason.ROLE_NOT_FOUND)
        return role_view(role)

    async def grantable_role(self, name: str) -> RoleView:
        """Like :meth:`role`, but also return ``root``, which users can have without its record."""
        await self._check_view(None, name)
        if name == ROOT and name not in self._context.machine.users.roles:
            return RoleView(name, (), True)
        return await self.role(name, after_change=True)

    async def tokens(self, user: str = "") -> tuple[TokenView, ...]:
        """Return a user's tokens, or all tokens, oldest first. Users may list their own."""
        await self._check_view(user or None, None)
        table, now_ms = self._context.machine.users, self._context.now_ms()
        return await map_in_batches(
            lambda token: token_view(token, table.user_of, now_ms), _tokens_of(table, user)
        )

    async def count_revoked(self, change: RevokeTokens | RevokeAllTokens) -> int:
        """Return how many tokens would be revoked, including those that a named login created.

        Raises if the caller may not make the change.
        """
        await self._service.catch_up()
        self._permissions.check_change(change)
        table = self._context.machine.users
        if isinstance(change, RevokeTokens):
            created = sum(
                len(self._created_by(each)) for each in change.ids if self._is_login(each)
            )
            return created + sum(token in table.tokens.by_id for token in change.ids)
        if change.user:
            return table.tokens.count_of(_user_named(table, change.user).number)
        return len(table.tokens)

    # --- Helpers --------------------------------------------------------------------------

    async def _check_view(self, user: str | None, role: str | None) -> None:
        await self._service.catch_up()
        self._permissions.check_view(user, role)

    async def _hash(self, password: str, characters_min: int) -> str:
        check_password(password, characters_min)
        return await self._context.passwords.hash(password)


def _user_named(table: AuthState, name: str) -> User:
    if name not in table.users:
        raise UserChangeRefused.because(AuthReason.USER_NOT_FOUND)
    return table.users[name]


def _tokens_of(table: AuthState, user: str) -> tuple[Token, ...]:
    """Return a user's tokens, or all if ``user`` is empty. Raise if the user does not exist."""
    tokens = table.tokens
    return tuple(tokens.of_user(_user_named(table, user).number) if user else tokens.by_id.values())


def _new_token(
    context: AdminContext, token_id: str, secret: bytes, exists: bool, repeated_message: str
) -> NewToken:
    """Build the response for a token that was just created or rotated, including its secret.

    Its text includes this node's applied index, so that a lagging node knows to catch up. Raises
    ``Conflict`` if the secret was not stored. Either an earlier request with the same id stored
    another one (the token ``exists``), or the token has been revoked.
    """
    token = context.machine.users.tokens.by_id.get(token_id)
    if token is None or digest_of(secret) not in [stored.digest for stored in token.secrets]:
        raise Conflict(repeated_message if exists else _TOKEN_REVOKED)
    text, end_ms = token_text(token_id, context.machine.applied_index, secret), token.lasts_until_ms
    return NewToken(token_id, text, end_ms - context.now_ms() if end_ms else None)


def new_secret() -> tuple[str, bytes, bytes]:
    """Return a random token ID, a random secret, and the secret's digest."""
    secret = secrets.token_bytes(SECRET_BYTES)
    return secrets.token_hex(ID_BYTES), secret, digest_of(secret)


def _validate(change: Change, key_bytes_max: int) -> None:
    match change:
        case AddUser(name):
            check_user_name(name)
        case AddRole(name):
            check_name(name, "role")
        case AddToken(name=name):
            check_name(name, "token")
        case GrantPermission(_, Permission(_, keys)):
            end = b"" if keys == single_key(keys.start) else keys.end or b""
            if (size_bytes := max(len(keys.start), len(end))) > key_bytes_max:
                raise TooLarge(
                    f"a key in the permission has {size_bytes} bytes, which exceeds KEY_BYTES_MAX"
                )


_ALL_KEYS: Final = (EVERYTHING, KeyRange(b"\0", None))
r"""The two encodings of "all keys": from the empty key, or from ``\0`` as in etcd.

They are equivalent because no key is empty. New permissions use the first. Stored roles can have
the second, or both.
"""


def _expand_all_keys(
    change: GrantPermission | RevokePermission, roles: Mapping[str, Role]
) -> tuple[Change, ...]:
    """Repeat a change for each encoding of "all keys" that the role holds, or the standard one."""
    role = roles.get(change.role)
    granted = role.permissions if role else ()
    held = [grant.keys for grant in granted if grant.keys in _ALL_KEYS]
    ranges = held or [EVERYTHING]
    if isinstance(change, RevokePermission):
        return tuple(replace(change, keys=keys) for keys in ranges)
    permission = change.permission
    return tuple(replace(change, permission=replace(permission, keys=keys)) for keys in ranges)


def _limit_lifetime(change: Change, context: AdminContext, *, now_ms: int, end_ms: int) -> Change:
    """Shorten a new or rotated token so that it expires by ``end_ms``, unless that is 0.

    ``end_ms`` is when the caller's own credentials expire, so stolen credentials cannot be traded
    for longer-lived ones. The limit is applied before proposing; the state machine has no such
    rule.

    Times are on the log's clock. The margin covers ``wait_ms``, the longest that a command can
    wait, and one checkpoint interval, by which ``now_ms`` can lag after a restart.
    """
    if not end_ms:
        return change
    left_ms = max(1, end_ms - now_ms - context.wait_ms - TOKENS_CHECKPOINT_MS)
    match change:
        case AddToken(lasts_ms=lasts_ms):
            return replace(change, lasts_ms=min(lasts_ms or left_ms, left_ms))
        case RotateToken(token_id, lasts_ms=lasts_ms):
            token = context.machine.users.tokens.by_id.get(token_id)
            if token is not None and not lasts_ms and 0 < token.end_ms <= end_ms:
                return change
            return replace(change, lasts_ms=min(lasts_ms or left_ms, left_ms))
    return change


# --- Revocation -------------------------------------------------------------------------------

REVOCATION_PAUSE_S_MAX: Final = 1.0
REVOCATION_PAUSES_MAX: Final = 4
"""A change waits for at most this many pause intervals."""


class Revocations:
    """Applies revoked permissions to this node's pending writes and open watches.

    It must be notified of each applied entry before the watch hub is.
    """

    def __init__(self, context: NodeContext, proposals: Proposals, hub: WatchHub) -> None:
        self._pause_s = min(context.options.election_timeout_s_min / 2, REVOCATION_PAUSE_S_MAX)
        self._pause_over = asyncio.Event()
        self._pause_over.set()
        self._timer: asyncio.TimerHandle | None = None
        self._machine = context.machine
        self._proposals = proposals
        self._hub = hub
        self._seen = context.machine.users.counters
        self._tokens = context.machine.users.tokens

    def applied(self, _index: Index, _size_bytes: int, /) -> None:
        """Re-check pending writes and watches if the applied entry revoked anything."""
        counters, before = self._machine.users.counters, self._seen
        if counters is before:
            return
        self._seen = counters
        if self._machine.users.tokens is not self._tokens:  # All tokens were revoked.
            _run_in_steps(self._tokens.drain())
            self._tokens = self._machine.users.tokens
        if counters.revoked_index != before.revoked_index:
            if counters.mode:  # with authentication disabled, no write is retried
                self._begin_pause()
            only_tokens = counters.has_same_permissions(before)
            self._proposals.on_permissions_revoked(only_tokens)
            self._cancel_watches(only_tokens)

    async def pause(self) -> None:
        """Delay an auth change until a short time after the cluster's last revocation of access.

        A batch of writes is proposed again if its node had not seen the latest revocation. Without
        pauses, a stream of revocations could starve the writes of a distant follower. All waiters
        resume together, so their changes can share a log entry.
        """
        with suppress(TimeoutError):  # bounds the wait if revocations keep coming
            async with asyncio.timeout(REVOCATION_PAUSES_MAX * self._pause_s):
                await self._pause_over.wait()

    def _begin_pause(self) -> None:
        self._pause_over.clear()
        if self._timer is not None:
            self._timer.cancel()
        self._timer = asyncio.get_running_loop().call_later(self._pause_s, self._pause_over.set)

    def _cancel_watches(self, only_tokens: bool) -> None:
        """Cancel each watch whose caller may no longer read all of its keys.

        A watch is never narrowed, because its client would not notice the missing events. If
        ``only_tokens`` were revoked, one check per caller is enough.
        """
        reasons: dict[Permissions, EndReason | None] = {}
        for watch in tuple(self._hub.watches):
            if not (only_tokens and watch.permissions in reasons):
                reasons[watch.permissions] = _reason_to_cancel(watch)
            if reason := reasons[watch.permissions]:
                self._hub.leave(watch, reason)

    def restored(self) -> None:
        """Re-check pending writes and watches after a snapshot was installed."""
        self._tokens = self._machine.users.tokens
        self.applied(Index(0), 0)


def _reason_to_cancel(watch: Watch) -> EndReason | None:
    """Return why a watch must end, or None if its caller may still read all of its keys."""
    previous = ADDRESS.set(watch.address)
    try:
        watch.permissions.check_keys(Access.READ, watch.selector.keys)
    except AuthEnabledMeanwhile:
        return "stopping"  # the client reconnects and authenticates
    except InvalidRequest:
        return "forbidden"
    finally:
        ADDRESS.reset(previous)
    return None


def _run_in_steps(steps: Iterator[None]) -> None:
    """Run one step per loop iteration, in the background."""
    for _ in islice(steps, 1):
        asyncio.get_running_loop().call_soon(_run_in_steps, steps)
