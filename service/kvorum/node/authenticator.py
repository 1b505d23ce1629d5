"""Authentication: the only way for a front end to get a ``KvService``.

Each service is bound to the permissions of one caller and checks them on every operation, so a
route cannot forget a check. What a caller gets depends on the cluster's authentication mode:

- ``OFF``: every admitted caller shares one anonymous service, and its credentials are ignored.
- ``OPTIONAL``: every admitted caller is served, but requests that ``ON`` would reject are recorded,
  so that an operator can fix those clients first.
- ``ON``: missing or invalid credentials raise ``Unauthenticated`` (HTTP 401, gRPC UNAUTHENTICATED).
  :mod:`kvorum.node.auth.login` raises it for invalid credentials, and
  :mod:`kvorum.node.auth.permissions` for missing or revoked ones.

A caller is *admitted* without credentials only from the node's own machine and without a proxy's
forwarding header, or with a client certificate, unless ALLOW_ANONYMOUS is set. Any other caller
needs valid credentials in every mode, and gets ``AnonymousDenied`` (HTTP 403) if it has none. It
has only its user's permissions.

Verified credentials are cached together with their service. Each request checks the cached entry
against the users table, so a revocation takes effect as soon as this node applies it.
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
from msgspec.structs import replace

from kvorum.errors import (
    AnonymousDenied,
    Conflict,
    Overloaded,
    PasswordsWait,
    Rejected,
    Unauthenticated,
    UnknownHost,
    UserLimited,
)
from kvorum.mvcc.commands import AddToken, Mode, RevokeTokens
from kvorum.mvcc.history.attribution import prefix_of
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.users.auth import LOGINS_MAX, ROOT, User
from kvorum.net.shared_limits import PEER
from kvorum.net.tls.peer_certificate import PeerCertificate
from kvorum.node.access import UNRESTRICTED, Permissions
from kvorum.node.auth.admin import NewToken, new_secret
from kvorum.node.auth.login import (
    PASSWORD_CACHE_S,
    Caller,
    CredentialVerifier,
    VerifyOidc,
    asserted_identity,
)
from kvorum.node.auth.permissions import (
    CREDENTIALS_REQUIRED,
    AnonymousPermissions,
    UserPermissions,
)
from kvorum.node.auth.replay import Replay
from kvorum.node.auth.security import NAME_CHARACTERS_MAX, MergedRoles, parse_jwt, token_text
from kvorum.node.auth.wiring import Users
from kvorum.node.bootstrap.wiring import Bootstrap
from kvorum.node.consensus.context import NodeContext
from kvorum.node.kv.audit import AuthAuditor, on_exit
from kvorum.node.kv.wiring import Kv
from kvorum.node.ports import Clock
from kvorum.node.service import KvService
from kvorum.node.types import ADDRESS, Identity
from kvorum.util.logs import Throttle

_log = logging.getLogger("kvorum.node")

SERVICES_MAX: Final = 4096
"""The size of the cache of authenticated callers. The oldest entry is evicted first."""
LOGIN_SLACK_MS: Final = 120_000
"""Extra idle time for login tokens, because their uses reach the log with a delay."""
OIDC_CHECK_S: Final = 2.0
"""The interval at which watches are checked for expired OIDC tokens."""
_OFF: Final = Mode.OFF  # a global is faster than an enum lookup
_ON: Final = Mode.ON

_LOCAL_PEERS: Final = ("127.", "[::1]:")
"""How a connection from loopback begins. Listeners never map IPv4 addresses to IPv6."""
_REMEDIES: Final = (
    "If the cluster has no users, run kvorum user add root --role root and kvorum auth enable on "
    "a node's machine. To serve every client, set ALLOW_ANONYMOUS=true on the nodes"
)
_ONLY_LOCAL: Final = (
    "this node serves clients without credentials only from its own machine, at localhost and "
    "not through a proxy; send a password or a token. " + _REMEDIES
)
_ONLY_CERTIFIED: Final = (
    "this node has TLS_CLIENT_CA_FILE, so it serves no client without credentials; send a client "
    "certificate (--cert and --key), a password or a token. " + _REMEDIES
)


# --- Unauthenticated clients ------------------------------------------------------------------

CLIENTS_MAX: Final = 1000
"""The number of clients that are listed separately. The rest are counted as ``OTHERS``."""
CLIENT_RETENTION_S: Final = 86_400.0
"""How long a client stays listed: one day, so that daily jobs show up."""


class Client(Struct, frozen=True):
    """A client that required authentication would reject, and the reason.

    ``user`` is unverified, and empty if none was sent.
    """

    user: str
    address: str
    reason: str


class ClientActivity(Struct, frozen=True):
    """A client's request count and the time since its last request."""

    client: Client
    requests: int
    age_s: float


OTHERS: Final = Client("", "", "others")


class UnauthenticatedClients:
    """The clients that this node served only because authentication is optional."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._seen: dict[Client, tuple[int, float]] = {}  # in order of last request

    def recent(self) -> Sequence[ClientActivity]:
        """Return the unauthenticated clients seen in the last 24 hours, most recent first."""
        now_s = self._clock.monotonic_s()
        self._expire(now_s)
        return [
            ClientActivity(client, requests, now_s - last_s)
            for client, (requests, last_s) in reversed(self._seen.items())
        ]

    def record(self, user: str, address: str, reason: str) -> None:
        """Count a request that would be rejected if authentication were required."""
        now_s = self._clock.monotonic_s()
        client = Client(user, address, reason)
        if client not in self._seen and len(self._seen) >= CLIENTS_MAX:
            self._expire(now_s)
            if len(self._seen) >= CLIENTS_MAX:
                client = OTHERS
        requests, _ = self._seen.pop(client, (0, 0.0))
        self._seen[client] = (requests + 1, now_s)

    def _expire(self, now_s: float) -> None:
        while self._seen:
            oldest = next(iter(self._seen))
            if now_s - self._seen[oldest][1] < CLIENT_RETENTION_S:
                return
            del self._seen[oldest]


# --- Limits per user --------------------------------------------------------------------------

USERS_MAX: Final = 10_000
"""The number of users whose rate is tracked. The oldest is evicted and starts afresh."""
WAIT_S_MAX: Final = 2.0
"""The longest delay for a throttled request. Such requests renew leases of a few seconds."""
_ROUNDING_S: Final = 1e-6


class RateLimiter:
    """A token bucket per user, which allows a burst of one second's worth of requests."""

    def __init__(self, per_s: int, clock: Clock) -> None:
        self._gap_s = 1 / per_s
        self._clock = clock
        self._full_at_s: dict[int, float] = {}  # by user number: when the bucket is full again

    def take(self, user: int) -> float:
        """Return 0 and count a request if the user's rate allows it, else the seconds to wait."""
        now_s = self._clock.monotonic_s()
        wait_s = self._wait_s(user, now_s)
        if not wait_s:
            self._count(user, now_s)
        return wait_s

    def reserve(self, user: int) -> float:
        """Queue a request, and return the seconds that it must wait, at most ``WAIT_S_MAX``."""
        now_s = self._clock.monotonic_s()
        wait_s = self._wait_s(user, now_s)
        if wait_s < WAIT_S_MAX:  # beyond that, stop extending the queue
            self._count(user, now_s)
        return min(wait_s, WAIT_S_MAX)

    def _wait_s(self, user: int, now_s: float) -> float:
        wait_s = self._full_at_s.get(user, 0.0) - now_s - (1 - self._gap_s)
        return wait_s if wait_s > _ROUNDING_S else 0.0

    def _count(self, user: int, now_s: float) -> None:
        if user not in self._full_at_s and len(self._full_at_s) >= USERS_MAX:
            del self._full_at_s[next(iter(self._full_at_s))]
        self._full_at_s[user] = max(self._full_at_s.get(user, 0.0), now_s) + self._gap_s


_IN_USE_MS: Final = 600_000
"""A login token counts as active for this long after its last recorded use."""
_QUIET_S: Final = 600
"""The minimum interval between two warnings."""


class LoginLimitWarning:
    """Logs a warning when a user has so many logins that new ones evict active ones."""

    def __init__(self, machine: StateMachine, now_ms: Callable[[], int]) -> None:
        self._machine = machine
        self._now_ms = now_ms  # the log time
        self._warnings = Throttle(_QUIET_S, lambda: now_ms() / 1000)

    def check(self, user: User) -> None:
        """Log a warning if the user's next login will evict a login token that is in use."""
        tokens = self._machine.users.tokens
        if tokens.login_count_of(user.number) < LOGINS_MAX:
            return
        next_evicted = next(tokens.logins_of(user.number))
        if self._now_ms() - next_evicted.used_ms < _IN_USE_MS and self._warnings.allows():
            _log.warning(
                "user %r has reached the limit of %d active logins, so each new login revokes an "
                "older one. Reuse login tokens, or spread the clients over several users",
                user.name,
                LOGINS_MAX,
            )


# --- The authenticator ------------------------------------------------------------------------

type _CacheKey = bytes | tuple[bytes, PeerCertificate | None, bool]
"""Identifies cached credentials, and whether their caller is served without them.

For a token that is needed, it is the Authorization header itself.
"""


class _Session(Struct, frozen=True):
    """The cached result of authenticating one set of credentials."""

    service: KvService
    permissions: UserPermissions
    expires_s: float

    @property
    def user(self) -> int:
        return self.permissions.identity.user


def _has_expired(permissions: Permissions) -> bool:
    """Return whether the caller authenticated with an OIDC token that is no longer valid."""
    token = permissions.identity.oidc if isinstance(permissions, UserPermissions) else None
    return token is not None and not token.left_s


class Authenticator:
    """Maps the credentials of a request to a service with that caller's permissions."""

    def __init__(
        self,
        context: NodeContext,
        bootstrap: Bootstrap,
        kv: Kv,
        users: Users,
        new_service: Callable[[Permissions], KvService],
        *,
        explain_empty: Callable[[], str],
    ) -> None:
        machine, clock = context.machine, context.clock
        self._new_service = new_service
        self._replay = replay = Replay(context)
        self.internal = self._new_service(UNRESTRICTED)
        """The unrestricted service for a front end's own work, such as probes, not for callers."""
        self.anonymous = self._new_service(AnonymousPermissions(machine, replay))
        """Serves admitted callers while authentication is disabled, and otherwise rejects them."""
        self._optional = self._new_service(AnonymousPermissions(machine, replay, Mode.OPTIONAL))
        self.bootstrap = self._new_service(Permissions(via="AUTH_SETUP_DIR"))
        """The service that creates the initial users of a new cluster."""
        self.unauthenticated = UnauthenticatedClients(clock)
        self._usage = usage = users.token_usage
        self._expiry = users.expiry
        self._hub = kv.hub
        self._machine = machine
        self._merged = MergedRoles()
        self._admin_socket = self._new_service(Permissions(prefix_of(0), ROOT, "owner"))
        self._clock = clock
        self._is_audited = kv.audit is not None
        self._auditor = AuthAuditor(kv.audit)
        self._options = context.options
        self.cluster_id = self._options.cluster_id
        self.has_open_peers = self._options.has_open_peers
        self._admits_all = self._options.allows_anonymous
        self._admits_local = not self._options.has_client_ca
        self._denials = Throttle(_QUIET_S, clock.monotonic_s)
        per_s = self._options.user_requests_per_s_max
        self._rates = RateLimiter(per_s, clock) if per_s else None
        self._metrics = context.metrics.users
        self.first_users = bootstrap.first_users
        self._explain_empty = explain_empty
        self._needs_setup = self._options.begins_with_users
        self._verifier = CredentialVerifier(
            machine, users.admin.passwords, clock, self.internal.catch_up, usage.propose
        )
        self._login_limit = LoginLimitWarning(machine, users.admin.now_ms)
        self._sessions: dict[_CacheKey, _Session] = {}
        self._hmac_key = secrets.token_bytes(32)

    def ignores_credentials(self, peer: str, *, is_forwarded: bool) -> bool:
        """Return whether a request from ``peer`` (host:port) gets the ``anonymous`` service.

        That is so if authentication is off, the address is admitted, and nothing is audited. It is
        false while a new cluster waits for its initial users.
        """
        if self._is_audited or self._machine.users.counters.mode is not _OFF:
            return False
        if self._needs_setup and self.awaits_users:
            return False
        is_local = not is_forwarded and peer.startswith(_LOCAL_PEERS)
        return self._admits_all or (self._admits_local and is_local)

    @property
    def awaits_users(self) -> bool:
        """Whether requests are rejected because AUTH_SETUP_DIR has yet to take effect."""
        return self.first_users.are_awaited

    @property
    def has_users(self) -> bool:
        return bool(self._machine.users.users)

    @property
    def is_required(self) -> bool:
        """Whether every caller needs credentials."""
        return self._machine.users.counters.mode is Mode.ON

    @property
    def has_public_metrics(self) -> bool:
        """Whether ``/metrics`` needs no credentials.

        A cluster that fails to form must be monitored before it has users. One that relies on
        required client certificates may have no users at all.
        """
        is_exempt = self._options.requires_client_certificate and not self.is_required
        return is_exempt or self.awaits_users

    def serves_anonymously(self, caller: Caller) -> bool:
        """Return whether the caller is served without valid credentials."""
        return self._machine.users.counters.mode is not _ON and self._admits(caller)

    def _admits(self, caller: Caller) -> bool:
        is_admitted = self._admits_all or (self._admits_local and caller.is_local)
        if is_admitted and not caller.unknown_host:
            return True
        return caller.is_owner or caller.certificate is not None

    def _deny(self, caller: Caller) -> AnonymousDenied:
        """Log that a caller is not admitted, and return the error for it."""
        error = AnonymousDenied(_ONLY_LOCAL if self._admits_local else _ONLY_CERTIFIED)
        if self._admits(replace(caller, unknown_host=b"")):
            error = UnknownHost(caller.unknown_host)
        self._auditor.authentication_failed("", "", caller.address, error)
        if self._denials.allows():
            _log.warning("rejected a client: %s", error, extra={"address": caller.address})
        return error

    def cached_service(self, caller: Caller) -> KvService | None:
        """Return the ``KvService`` for already verified credentials, without waiting.

        None means that :meth:`service_for` is needed. Call this method for every request, including
        each request of a long-lived connection or stream. A successful call counts against the
        user's rate limit.
        """
        PEER.set(caller.address)
        if caller.certificate is not None:
            self.record_certificate(caller.certificate)
        if self._is_audited:
            ADDRESS.set(caller.address)
        if self._machine.users.counters.mode is _OFF and self._admits(caller):
            is_held = self._needs_setup and self.awaits_users and not caller.is_owner
            return None if is_held else self.anonymous
        if caller.is_owner:
            return self._admin_socket
        if not caller.authorization and caller.certificate is None:
            return self._allow_if_optional(caller, CREDENTIALS_REQUIRED)
        session = self._cached_session(caller)
        if session is None or (self._rates is not None and self._rates.take(session.user)):
            return None
        return session.service

    def record_certificate(self, certificate: PeerCertificate) -> None:
        """Monitor the expiry of a client certificate. :meth:`cached_service` does this itself."""
        self._expiry.record_certificate(certificate)

    def user_of(self, caller: Caller) -> str:
        """Return the user of cached credentials, or "". This does not count as a request."""
        if self._machine.users.counters.mode is _OFF:
            return ""
        session = self._sessions.get(self._cache_key(caller))
        return "" if session is None else session.permissions.user

    async def service_for(self, caller: Caller, *, may_wait: bool = False) -> KvService:
        """Authenticate the caller and return a ``KvService`` that has its permissions.

        Raises ``Unauthenticated`` (HTTP 401) for missing or invalid credentials, ``Overloaded`` if
        password checks are throttled, and ``Rejected`` until a new cluster has its initial users. A
        user over the rate limit gets ``UserLimited``, or is delayed if ``may_wait`` is set.

        While authentication is optional, such callers are served if they are admitted, and recorded
        in ``unauthenticated``. The exception is a full password hashing queue, which still raises
        ``Overloaded``. A caller that is not admitted and has no credentials gets
        ``AnonymousDenied``.
        """
        service = self.cached_service(caller)
        if service is not None:
            return service
        if self.awaits_users:
            raise Rejected(self._explain_empty() or self.first_users.reason())
        found = self._cached_session(caller)  # if cached, the user is over the rate limit
        try:
            found = found or await self._authenticate(caller)
        except (Unauthenticated, Overloaded) as error:
            # Served anonymously, a user's retried write would not be deduplicated.
            is_busy = isinstance(error, PasswordsWait)
            service = None if is_busy else self._allow_if_optional(caller, str(error))
            if service is None:
                # Without users, no credentials can be valid, so a 401 would be no help.
                is_anonymous = not (caller.authorization and self.has_users)
                if is_anonymous and not self.is_required and not self._admits(caller):
                    raise self._deny(caller) from None
                user, via = asserted_identity(caller)
                self._auditor.authentication_failed(user, via, caller.address, error)
                raise
            return service
        if self._rates is not None:
            await self._enforce_rate_limit(self._rates, found, caller.address, may_wait=may_wait)
        return found.service

    async def _enforce_rate_limit(
        self, rates: RateLimiter, session: _Session, address: str, *, may_wait: bool
    ) -> None:
        if may_wait and self._machine.users.mode is Mode.ON:
            await asyncio.sleep(rates.reserve(session.user))
            return
        wait_s = rates.take(session.user)
        if not wait_s:
            return
        reason = (
            f"user {session.permissions.user!r} exceeds {self._options.user_requests_per_s_max} "
            "requests per second on this node (USER_REQUESTS_PER_S_MAX); slow down, or batch "
            "writes"
        )
        if self._machine.users.mode is not Mode.ON:
            self.unauthenticated.record(session.permissions.user, address, reason)
            return
        self._metrics.limited.inc("requests")
        raise UserLimited(reason, retry_after_s=wait_s)

    def _cached_session(self, caller: Caller) -> _Session | None:
        """Return the caller's cached session, or None if there is none or it is no longer valid."""
        key: _CacheKey = caller.authorization
        session = None if self.serves_anonymously(caller) else self._sessions.get(key)
        if session is None:
            key = self._cache_key(caller)
            session = self._sessions.get(key)
            if session is None:
                return None
        try:
            session.permissions.refresh()
        except Unauthenticated:
            del self._sessions[key]
            return None
        if session.expires_s is not inf and session.expires_s < self._clock.monotonic_s():
            del self._sessions[key]
            return None
        self._record_use(session)
        return session

    def _allow_if_optional(self, caller: Caller, reason: str) -> KvService | None:
        """Record an unauthenticated caller and return its service, or None if it is rejected."""
        if self.awaits_users or not self.serves_anonymously(caller):
            return None
        self.unauthenticated.record(asserted_identity(caller).user, caller.address, reason)
        return self._optional

    async def login(
        self, user: str, password: str, *, name: str = "", address: str = ""
    ) -> NewToken:
        """Verify a password and issue a token that expires after a period without use.

        ``name`` labels the token, and ``address`` is the client's. Raises the same errors as
        :meth:`service_for`.
        """
        found = await self._verify_login(user, password, address)
        self._login_limit.check(found)
        token_id, secret, digest = new_secret()
        idle_ms = self._options.token_ttl_s * 1000 + LOGIN_SLACK_MS
        token = AddToken(token_id, user, digest, name, 0, idle_ms, found.generation)
        with on_exit(partial(self._auditor.login, user, address, token_id)):
            await self.internal.users.change(token)
        return NewToken(token_id, token_text(token_id, self._machine.applied_index, secret))

    async def is_oidc_login(self, user: str, password: str, address: str) -> bool:
        """Return whether ``password`` is an OIDC token, as etcd clients can send no other secret.

        Raises ``Unauthenticated`` if it is one, but is not valid for ``user``.
        """
        token = parse_jwt(password.encode())
        if token is None or self._verifier.verify_oidc is None:
            return False
        try:
            identity = await self._verifier.identify(Caller(token.text, address=address))
            self._check_owner(identity, user)
        except Unauthenticated as error:
            self._auditor.authentication_failed(user[:NAME_CHARACTERS_MAX], "oidc", address, error)
            raise
        return True

    def _check_owner(self, identity: Identity, name: str) -> None:
        if self._machine.users.user_of(identity.user) is not self._machine.users.users.get(name):
            raise Unauthenticated("the OIDC token belongs to another user")

    def accept_oidc(self, verify: VerifyOidc) -> None:
        """Accept OIDC tokens from now on. The caller must run :meth:`expire_oidc_tokens`."""
        self._verifier.verify_oidc = verify

    async def expire_oidc_tokens(self) -> None:
        """Drop the sessions and end the watches of expired OIDC tokens, until cancelled.

        No log entry marks an expiry or a withdrawn key, so this polls. Clients resume their watches
        with a new token. A request that was admitted before the expiry is completed.
        """
        while True:
            await asyncio.sleep(OIDC_CHECK_S)
            callers = {watch.permissions for watch in self._hub.watches}
            callers.update(session.permissions for session in self._sessions.values())
            if expired := set(filter(_has_expired, callers)):
                sessions = self._sessions.items()
                self._sessions = {
                    key: session for key, session in sessions if session.permissions not in expired
                }
                ended = [watch for watch in self._hub.watches if watch.permissions in expired]
                for watch in ended:
                    self._hub.leave(watch, "forbidden")

    async def service_for_password(self, user: str, password: str, address: str) -> KvService:
        """Verify a password and return the user's service, for changes that a token cannot make.

        Raises ``Unauthenticated`` if the password is wrong, and ``Overloaded`` if it is throttled.
        """
        found = await self._verify_login(user, password, address)
        identity = Identity(found.number, found.generation)
        return self._new_service(self._permissions_of(identity, address))

    async def _verify_login(self, user: str, password: str, address: str) -> User:
        """Return the user with this password. A failure is written to the audit log."""
        if self.awaits_users:
            raise Rejected(self._explain_empty() or self.first_users.reason())
        try:
            return await self._verifier.check_password(user, password, address)
        except (Unauthenticated, Rejected) as error:
            self._auditor.login(user[:NAME_CHARACTERS_MAX], address, "", error)
            raise

    async def logout(self, caller: Caller, *, is_browser: bool = False) -> None:
        """Revoke the login token that the caller sent. Raise ``Conflict`` if it sent none.

        An API token stays valid, because applications use it too. A browser only forgets it.
        """
        identity = await self._verifier.identify(caller)
        if not identity.token:
            raise Conflict("cannot log out: the request was not authenticated with a token")
        token = self._machine.users.tokens.by_id.get(identity.token)
        if token is not None and not token.is_login:
            if is_browser:
                return
            raise Conflict(
                "cannot log out: an API token is no login, and stays valid. To revoke it, run "
                f"`kvorum token revoke {token.id}`"
            )
        service = self._new_service(self._permissions_of(identity, caller.address))
        await service.users.change(RevokeTokens((identity.token,)))

    async def _authenticate(self, caller: Caller) -> _Session:
        """Verify the caller's credentials and cache a new session for them."""
        identity = await self._verifier.identify(caller)
        is_admitted = self.serves_anonymously(caller)
        permissions = self._permissions_of(identity, caller.address, is_admitted=is_admitted)
        if len(self._sessions) >= SERVICES_MAX:
            del self._sessions[next(iter(self._sessions))]
        expires_s = self._clock.monotonic_s() + PASSWORD_CACHE_S if identity.generation else inf
        if identity.oidc is not None:
            expires_s = self._clock.monotonic_s() + identity.oidc.left_s
        session = _Session(self._new_service(permissions), permissions, expires_s)
        self._sessions[self._cache_key(caller)] = session
        self._record_use(session)
        return session

    def _record_use(self, session: _Session) -> None:
        self._usage.record(session.permissions)
        session.service.expires_in_s = self._expiry.record(session.permissions)

    def _permissions_of(
        self, identity: Identity, address: str, *, is_admitted: bool = False
    ) -> UserPermissions:
        return UserPermissions(
            identity,
            self._machine,
            self._merged,
            self._replay,
            is_admitted=is_admitted,
            stale_ms_max=self._options.stale_rights_s_max * 1000,
            on_tolerated=lambda user, reason: self.unauthenticated.record(user, address, reason),
            on_denied=self._auditor.permission_denied,
        )

    def _cache_key(self, caller: Caller) -> _CacheKey:
        """Return the cache key of the caller's credentials.

        A password is kept only as a keyed hash. The hash covers the client's address, so that
        guesses from another address cannot bypass login throttling by hitting the cache.
        """
        authorization, is_admitted = caller.authorization, self.serves_anonymously(caller)
        if not authorization:
            return b"", caller.certificate, is_admitted
        if authorization[:6].lower() == b"basic ":
            message = b"%b %b" % (caller.address.encode(), authorization)  # an address has no space
            return hmac.digest(self._hmac_key, message, "sha256"), None, is_admitted
        return (authorization, None, True) if is_admitted else authorization
