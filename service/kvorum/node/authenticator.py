"""Who gets which service: all that front ends have of the node's insides.

A service belongs to a caller and refuses what that one may not do. So no route can forget a
check, and there is no other way to the store.
"""

import asyncio
import hmac
import logging
import secrets
from collections.abc import Callable, Sequence
from functools import partial
from math import inf
from typing import Final

from msgspec import Struct

from kvorum.errors import (
    Conflict,
    Overloaded,
    PasswordsWait,
    Rejected,
    Unauthenticated,
    UserLimited,
)
from kvorum.mvcc.auth import LOGINS_MAX, ROOT, User
from kvorum.mvcc.commands import AddToken, Mode, RevokeTokens
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.access import UNRESTRICTED, Permissions
from kvorum.node.audit import AuthAuditor, audited
from kvorum.node.auth.admin import NewToken, new_secret
from kvorum.node.auth.login import REMEMBERED_S, Caller, SignIn, TokenUsage, claimed_by
from kvorum.node.auth.permissions import SIGN_IN, AnonymousPermissions, UserPermissions, prefix_of
from kvorum.node.context import NodeContext
from kvorum.node.ports import Clock
from kvorum.node.service import Components, KvService
from kvorum.node.types import ADDRESS, Identity
from kvorum.security import MergedRoles, token_text
from kvorum.tls.peer_certificate import PeerCertificate

# --- tracking:
# Who would be refused if users were not optional: to be seen to before they count.

# --- visitors

VISITORS_MAX: Final = 1000
"""Different ones; others are counted together."""
CLIENT_RETENTION_S: Final = 86_400.0
"""After so long: a job that runs once a day is still there."""


class Visitor(Struct, frozen=True):
    """``user``: who they say they are; "": they do not."""

    user: str
    address: str
    reason: str


class Seen(Struct, frozen=True):
    """How often, and how long ago the last time was."""

    client: Visitor
    requests: int
    age_s: float


OTHERS: Final = Visitor("", "", "others")


class Visitors:
    """Of one node, since it started."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._seen: dict[Visitor, tuple[int, float]] = {}  # the one seen last is the last

    def recent(self) -> Sequence[Seen]:
        """Those of the last day, the latest first."""
        now_s = self._clock.monotonic_s()
        self._forget(now_s)
        return [
            Seen(client, requests, now_s - last_s)
            for client, (requests, last_s) in reversed(self._seen.items())
        ]

    def record(self, user: str, address: str, reason: str) -> None:
        now_s = self._clock.monotonic_s()
        client = Visitor(user, address, reason)
        if client not in self._seen and len(self._seen) >= VISITORS_MAX:
            self._forget(now_s)
            if len(self._seen) >= VISITORS_MAX:
                client = OTHERS
        requests, _ = self._seen.pop(client, (0, 0.0))
        self._seen[client] = (requests + 1, now_s)

    def _forget(self, now_s: float) -> None:
        """Only those that are over are looked at."""
        while self._seen:
            oldest = next(iter(self._seen))
            if now_s - self._seen[oldest][1] < CLIENT_RETENTION_S:
                return
            del self._seen[oldest]


# --- request_rates:
# How many requests a second each user may send to this node.

USERS_MAX: Final = 10_000
"""One more, and the one who came first begins anew."""
WAIT_S_MAX: Final = 2.0
"""For a place: leases of some seconds are renewed by requests that wait for one."""
_ROUNDING_S: Final = 1e-6


class RequestRates:
    """As many at once as a second allows, then one whenever the next is due."""

    def __init__(self, per_s: int, clock: Clock) -> None:
        self._gap_s = 1 / per_s
        self._clock = clock
        self._due_s: dict[int, float] = {}  # by the user's number: when all that came was allowed

    def take(self, user: int) -> float:
        """0 if one more is allowed now, and counted; else in how many seconds it will be."""
        now_s = self._clock.monotonic_s()
        wait_s = self._wait_s(user, now_s)
        if not wait_s:
            self._count(user, now_s)
        return wait_s

    def book(self, user: int) -> float:
        """Counts one more in any case; in how many seconds it is allowed."""
        now_s = self._clock.monotonic_s()
        wait_s = self._wait_s(user, now_s)
        if wait_s < WAIT_S_MAX:  # else the line is long enough
            self._count(user, now_s)
        return min(wait_s, WAIT_S_MAX)

    def _wait_s(self, user: int, now_s: float) -> float:
        wait_s = self._due_s.get(user, 0.0) - now_s - (1 - self._gap_s)
        return wait_s if wait_s > _ROUNDING_S else 0.0

    def _count(self, user: int, now_s: float) -> None:
        if user not in self._due_s and len(self._due_s) >= USERS_MAX:
            del self._due_s[next(iter(self._due_s))]
        self._due_s[user] = max(self._due_s.get(user, 0.0), now_s) + self._gap_s


# --- crowding:
# Tells when a user has so many logins that those in use end each other.

_IN_USE_MS: Final = 600_000
"""Since the last use, of which the log hears once in a while."""
_QUIET_MS: Final = 600_000

_log = logging.getLogger("kvorum.node")


class Crowding:
    def __init__(self, machine: StateMachine, now_ms: Callable[[], int]) -> None:
        """``now_ms``: the log's time."""
        self._machine = machine
        self._now_ms = now_ms
        self._quiet_until_ms = 0

    def look(self, user: User) -> None:
        """Before another login."""
        now_ms = self._now_ms()
        if now_ms < self._quiet_until_ms:
            return
        tokens = self._machine.users.tokens.of_user(user.number)
        used_ms = [one.used_ms for one in tokens if one.is_login]
        if len(used_ms) >= LOGINS_MAX and now_ms - min(used_ms) < _IN_USE_MS:
            self._quiet_until_ms = now_ms + _QUIET_MS
            _log.warning(
                "user %r has %d logins in use, the most there can be: each new one ends another, "
                "whose client has to sign in again. Let clients keep theirs, and spread them over "
                "several users",
                user.name,
                LOGINS_MAX,
            )


# --- token_uses:
# When tokens were used: told to the log together, once in a while.
#
# A login ends if nobody uses it. A watch that is open is use, too.


# --- narrowing:
# What follows, on every node, when a right is taken away.


# --- authenticator

SERVICES_MAX: Final = 4096
"""Of callers that are remembered; one more, and the one who came first has to be looked up anew."""
LOGIN_SLACK_MS: Final = 120_000
"""Uses of tokens enter the log together, so a login lasts a little longer."""
_USERS_FIRST: Final = "this cluster gets its users first (AUTH_SETUP_DIR); try again"
_OFF: Final = Mode.OFF  # fetching a member of an enum costs more than a name


_Mark = bytes | tuple[bytes, PeerCertificate | None]
"""By which a caller is found again: the header itself if it is a token."""


class _Known(Struct, frozen=True, gc=False):
    service: KvService
    permissions: UserPermissions
    until_s: float

    @property
    def user(self) -> int:
        return self.permissions.identity.user


class Authenticator:
    def __init__(self, context: NodeContext, components: Components, uses: TokenUsage) -> None:
        machine, clock = context.machine, context.clock
        self._make = partial(KvService, context, components)
        self.internal = self._make(UNRESTRICTED)
        """For what a front end does by itself, such as answering probes; never for a caller."""
        self.anonymous = self._make(AnonymousPermissions(machine))
        """For everybody while users do not count. Refuses everything once they do."""
        self._tolerated = self._make(AnonymousPermissions(machine, Mode.OPTIONAL))
        self.bootstrap = self._make(Permissions(via="AUTH_SETUP_DIR"))
        """Makes the users that a new cluster begins with."""
        self.unauthenticated = Visitors(clock)
        self._uses = uses
        self._owners = self._make(Permissions(prefix_of(0), ROOT, "owner"))
        self._machine = machine
        self._merged = MergedRoles()
        self._clock = clock
        self._is_audited = components.audit is not None
        self._auditor = AuthAuditor(components.audit)
        self._options = context.options
        self.cluster_id = self._options.cluster_id
        per_s = self._options.user_requests_per_s_max
        self._rates = RequestRates(per_s, clock) if per_s else None
        self._metrics = context.metrics.users
        self.first_users = components.first_users
        self._begins_with_users = self._options.begins_with_users
        self._sign_in = SignIn(machine, components.users.passwords, clock, self.internal.catch_up)
        self._crowding = Crowding(machine, components.log_time.now_ms)
        self._known: dict[_Mark, _Known] = {}
        self._key = secrets.token_bytes(32)

    @property
    def ignores_credentials(self) -> bool:
        """Whatever one sends along, the service is ``open``, and nobody is told of the address."""
        if self._is_audited or self._machine.users.counters.mode is not _OFF:
            return False
        return not (self._begins_with_users and self.awaits_users)

    @property
    def awaits_users(self) -> bool:
        """Nobody is served until a new cluster has them."""
        return self.first_users.are_awaited

    @property
    def has_users(self) -> bool:
        return bool(self._machine.users.users)

    @property
    def has_open_peers(self) -> bool:
        """Whoever reaches the nodes' own port is taken for one, and gets around users."""
        return self._options.has_open_peers

    @property
    def allows_anonymous(self) -> bool:
        """Whether whoever does not say who they are may do anything."""
        return self._machine.users.counters.mode is not Mode.ON

    def cached_service(self, caller: Caller) -> KvService | None:
        """The caller's service, if that takes no time; else ask :meth:`service_for`.

        While users do not count everybody gets the same one, whatever they send along. Ask again
        for each request, also on a connection or stream that goes on.
        """
        if self._is_audited:
            ADDRESS.set(caller.address)
        if self._machine.users.counters.mode is _OFF:
            return None if self._begins_with_users and self.awaits_users else self.anonymous
        if caller.is_owner:
            return self._owners
        if not caller.authorization and caller.certificate is None:
            return self._tolerate(caller, SIGN_IN)
        known = self._remembered(caller)
        if known is None or (self._rates is not None and self._rates.take(known.user)):
            return None
        return known.service

    async def service_for(self, caller: Caller, *, may_wait: bool = False) -> KvService:
        """Raises ``Unauthenticated``; ``Overloaded`` if too many passwords are checked, or wrong.

        ``Rejected`` while a new cluster gets its users. ``UserLimited`` if the user sends too many
        requests; whoever ``may_wait`` is served later instead.

        While users are optional everybody is served, and noted in ``visitors`` if that would end;
        but a password that has to wait is ``Overloaded`` then, too.
        """
        known = self.cached_service(caller)
        if known is not None:
            return known
        if self.awaits_users:
            raise Rejected(_USERS_FIRST)
        found = self._remembered(caller)  # and has sent too many, or is new
        try:
            found = found or await self._look_up(caller)
        except (Unauthenticated, Overloaded) as error:
            # A repeated write of a user would be another one if it came from a stranger.
            waits = isinstance(error, PasswordsWait)
            tolerated = None if waits else self._tolerate(caller, str(error))
            if tolerated is None:
                user, via = claimed_by(caller)
                self._auditor.authentication_failed(user, via, caller.address, error)
                raise
            return tolerated
        if self._rates is not None:
            await self._limit(self._rates, found, caller.address, may_wait=may_wait)
        return found.service

    async def _limit(
        self, rates: RequestRates, known: _Known, address: str, *, may_wait: bool
    ) -> None:
        if may_wait and self._machine.users.mode is Mode.ON:
            await asyncio.sleep(rates.book(known.user))
            return
        wait_s = rates.take(known.user)
        if not wait_s:
            return
        reason = (
            f"user {known.permissions.user!r} sends more than "
            f"{self._options.user_requests_per_s_max} requests a second to this node "
            "(USER_REQUESTS_PER_S_MAX); send fewer, or several writes as one batch"
        )
        if self._machine.users.mode is not Mode.ON:
            self.unauthenticated.record(known.permissions.user, address, reason)
            return
        self._metrics.limited.inc("requests")
        raise UserLimited(reason, retry_after_s=wait_s)

    def _remembered(self, caller: Caller) -> _Known | None:
        """Unless the credentials have ended."""
        mark: _Mark = caller.authorization
        known = self._known.get(mark)
        if known is None:
            mark = self._mark_of(caller)
            known = self._known.get(mark)
            if known is None:
                return None
        try:
            known.permissions.refresh()
        except Unauthenticated:
            del self._known[mark]
            return None
        if known.until_s is not inf and known.until_s < self._clock.monotonic_s():
            del self._known[mark]
            return None
        self._uses.note(known.permissions)
        return known

    def _tolerate(self, caller: Caller, reason: str) -> KvService | None:
        """The service for everybody, if users are optional; the caller is noted."""
        if self._machine.users.mode is Mode.ON:
            return None
        self.unauthenticated.record(claimed_by(caller).user, caller.address, reason)
        return self._tolerated

    async def login(
        self, user: str, password: str, *, name: str = "", address: str = ""
    ) -> NewToken:
        """A token that ends some time after its last use; ``name`` says where it is used.

        ``address`` is where the request came from. Raises as :meth:`service_for`.
        """
        found = await self._user_of(user, password, address)
        self._crowding.look(found)
        token_id, secret, digest = new_secret()
        idle_ms = self._options.token_ttl_s * 1000 + LOGIN_SLACK_MS
        token = AddToken(token_id, user, digest, name, 0, idle_ms, found.generation)
        ended = partial(self._auditor.login, user, address, token_id)
        await audited(self.internal.users.change(token), ended)
        return NewToken(token_id, token_text(token_id, self._machine.applied_index, secret))

    async def service_for_password(self, user: str, password: str, address: str) -> KvService:
        """The user's service, as if this request had come by the password alone.

        For what a token is not enough for. Raises ``Unauthenticated`` unless it is the user's
        password; ``Overloaded`` as for a login.
        """
        found = await self._user_of(user, password, address)
        return self._make(self._permissions_of(Identity(found.number, found.generation), address))

    async def _user_of(self, user: str, password: str, address: str) -> User:
        if self.awaits_users:
            raise Rejected(_USERS_FIRST)
        try:
            return await self._sign_in.check_password(user, password, address)
        except (Unauthenticated, Rejected) as error:
            self._auditor.login(user, address, "", error)
            raise

    async def logout(self, caller: Caller) -> None:
        """The token that the caller came with ends. Raises ``Conflict`` if it was none."""
        identity = await self._sign_in.identify(caller)
        if not identity.token:
            raise Conflict("nothing has to be ended: this request came without a token")
        service = self._make(self._permissions_of(identity, caller.address))
        await service.users.change(RevokeTokens((identity.token,)))

    async def _look_up(self, caller: Caller) -> _Known:
        identity = await self._sign_in.identify(caller)
        permissions = self._permissions_of(identity, caller.address)
        if len(self._known) >= SERVICES_MAX:
            del self._known[next(iter(self._known))]
        until_s = self._clock.monotonic_s() + REMEMBERED_S if identity.generation else inf
        known = _Known(self._make(permissions), permissions, until_s)
        self._known[self._mark_of(caller)] = known
        self._uses.note(permissions)
        return known

    def _permissions_of(self, identity: Identity, address: str) -> UserPermissions:
        return UserPermissions(
            identity,
            self._machine,
            self._merged,
            stale_ms_max=self._options.stale_rights_s_max * 1000,
            tolerated=lambda user, reason: self.unauthenticated.record(user, address, reason),
            refused=self._auditor.permission_denied,
        )

    def _mark_of(self, caller: Caller) -> _Mark:
        """Of a password no more than a keyed hash is kept.

        It is one of the address, too: guesses from elsewhere have to wait after some wrong ones.
        """
        authorization = caller.authorization
        if not authorization:
            return b"", caller.certificate
        if authorization[:6].lower() == b"basic ":
            message = b"%b %b" % (caller.address.encode(), authorization)  # an address has no space
            return hmac.digest(self._key, message, "sha256"), None
        return authorization
