"""Verification of passwords, tokens, OIDC tokens and client certificates.

``CredentialVerifier`` turns credentials into an ``Identity``, or raises ``Unauthenticated`` (HTTP
401). It reads the local users table. This node may lag, so it catches up with the leader before it
rejects credentials that may have just been created.

Hashing a password is expensive. Results are therefore cached, hashing runs on one low-priority
thread, logins wait for it in a fair queue, and repeated failures are throttled
(:mod:`.login_limits`). A password is *trusted* if it succeeded from the same address within
``TRUSTED_S``. Trusted passwords are mostly exempt from these limits, so that an attacker behind a
shared proxy does not lock out its other clients.

Users restored from an etcd snapshot have bcrypt hashes, which their first login replaces.
"""

import asyncio
import hmac
import logging
import os
import secrets
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from math import inf
from typing import Final, NamedTuple

import bcrypt
from argon2 import PasswordHasher
from argon2.exceptions import VerificationError
from msgspec import Struct

from kvorum.errors import PasswordsWait, Unauthenticated
from kvorum.mvcc.commands import RehashPassword
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.users.auth import BCRYPT_PREFIX, User
from kvorum.net.tls.peer_certificate import PeerCertificate
from kvorum.node.auth.login_limits import LoginQueue, LoginThrottle, network_of
from kvorum.node.auth.permissions import CREDENTIALS_REQUIRED, invalid_token
from kvorum.node.auth.security import (
    NAME_CHARACTERS_MAX,
    PASSWORD_BYTES_MAX,
    PresentedJwt,
    PresentedPassword,
    PresentedToken,
    parse_authorization,
)
from kvorum.node.ports import Clock
from kvorum.node.types import Identity, OidcToken
from kvorum.schemas.conventions import OIDC

_log = logging.getLogger("kvorum.node")


# --- Password hashing -------------------------------------------------------------------------

WAITING_MAX: Final = 64
"""The hashes that may wait for the thread, about 3 s of work. Logins add only one at a time."""
_NICE: Final = 10
_BCRYPT_BYTES_MAX: Final = 72
"""bcrypt ignores the rest of a password. etcd accepts it at login, but this library raises."""
_hasher: Final = PasswordHasher(time_cost=2, memory_cost=19 * 1024, parallelism=1)


class Passwords:
    """Hashes and verifies passwords on a dedicated thread, which starts on first use.

    argon2id with OWASP's minimum parameters takes 19 MiB and about 50 ms, and releases the GIL. A
    single thread bounds both memory and CPU use. Methods raise ``PasswordsWait`` if the queue is
    full.
    """

    def __init__(self, hasher: PasswordHasher = _hasher) -> None:
        self._hasher = hasher
        self._thread: ThreadPoolExecutor | None = None
        self._waiting = 0
        self._dummy_hash = ""

    async def hash(self, password: str) -> str:
        """Return the salted hash to store for a password."""
        return await self._run(lambda: self._hasher.hash(password))

    async def verify(self, password: str, password_hash: str) -> bool:
        """Return whether the password matches the hash.

        An empty hash never matches but takes as long, so timing does not reveal which users exist.
        """
        return await self._run(lambda: self._verify(password, password_hash))

    def _verify(self, password: str, password_hash: str) -> bool:
        if not self._dummy_hash:
            self._dummy_hash = self._hasher.hash("dummy")
        try:
            if password_hash.startswith(BCRYPT_PREFIX):
                return bcrypt.checkpw(_utf8(password)[:_BCRYPT_BYTES_MAX], password_hash.encode())
            self._hasher.verify(password_hash or self._dummy_hash, password)
        except ValueError, VerificationError:  # ValueError: the hash is malformed
            return False
        return bool(password_hash)

    async def _run[T](self, work: Callable[[], T]) -> T:
        if self._waiting >= WAITING_MAX:
            raise PasswordsWait(f"{self._waiting} passwords are waiting to be checked; retry")
        if self._thread is None:
            self._thread = ThreadPoolExecutor(1, "passwords", initializer=_lower_priority)
        self._waiting += 1
        try:
            return await asyncio.get_running_loop().run_in_executor(self._thread, work)
        finally:
            self._waiting -= 1


def _utf8(text: str) -> bytes:
    return text.encode("utf-8", "surrogatepass")


def _lower_priority() -> None:
    """Lower the priority of the calling thread. On Linux, niceness is per thread."""
    os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), _NICE)


# --- Verifying credentials --------------------------------------------------------------------

PASSWORD_CACHE_S: Final = 300.0
"""How long a correct password is accepted without hashing it again."""
TRUSTED_S: Final = 86_400.0
"""How long a correct password stays trusted from the same address."""
PASSWORD_CACHE_MAX: Final = 10_000
"""The size of each cache: one of correct passwords and one of wrong passwords."""
WRONG_PASSWORD: Final = "authentication failed, invalid user ID or password"
"""The same text as in etcd. It does not reveal whether the user exists."""


class Caller(Struct, frozen=True):
    """The unverified credentials and the origin of a request."""

    authorization: bytes = b""
    """The Authorization header. etcd clients send a bare token."""
    certificate: PeerCertificate | None = None
    """The TLS client certificate. Its common name is the user name."""
    address: str = ""
    is_owner: bool = False
    """Whether the request came through the admin socket, which only the data's owner can open."""
    unknown_host: bytes = b""
    """The Host header, if it is not a name of this node. A web page may then be the sender."""
    is_forwarded: bool = False
    """Whether the request has a proxy's header, so that ``address`` is not the sender's."""

    @property
    def is_local(self) -> bool:
        """Whether the sender is on the node's machine."""
        return not self.is_forwarded and (self.address[:4] == "127." or self.address == "::1")


class AssertedIdentity(NamedTuple):
    """The unverified user name and authentication method of a request. Either may be empty."""

    user: str = ""
    via: str = ""


def asserted_identity(caller: Caller) -> AssertedIdentity:
    """Return the identity that a caller asserts, for logs. A token yields only its ID."""
    if caller.authorization:
        match parse_authorization(caller.authorization):
            case PresentedToken(id=token):
                return AssertedIdentity(via=f"token {token}")
            case PresentedPassword(name):
                return AssertedIdentity(name[:NAME_CHARACTERS_MAX], "password")
            case PresentedJwt():
                return AssertedIdentity(via="oidc")
    elif caller.certificate is not None:
        return AssertedIdentity(caller.certificate.common_name, "certificate")
    return AssertedIdentity()


type VerifyOidc = Callable[[bytes], Awaitable[OidcToken]]
"""Verifies an OIDC token. Raises ``Unauthenticated``, or ``Rejected`` if it cannot tell."""


class _Verified(Struct, frozen=True, gc=False):
    """A cached correct password: the user's password generation, and when it was verified."""

    generation: int
    since_s: float


class _Attempt(Struct, frozen=True, gc=False):
    """A login whose password is not cached for its address. ``key`` is its key in the caches."""

    name: str
    password: str
    address: str
    key: bytes
    is_trusted: bool


class CredentialVerifier:
    """Verifies credentials against the users table.

    Methods raise ``Unauthenticated`` for invalid credentials, and ``Overloaded`` if the hashing
    queue is full or the login is throttled. ``catch_up`` must wait until this node has applied
    every acknowledged write. ``propose`` must submit a change without waiting for it.
    """

    def __init__(
        self,
        machine: StateMachine,
        passwords: Passwords,
        clock: Clock,
        catch_up: Callable[[], Awaitable[None]],
        propose: Callable[[RehashPassword], None],
    ) -> None:
        self._machine = machine
        self._passwords = passwords
        self._clock = clock
        self._catch_up = catch_up
        self._propose = propose
        self._hmac_key = secrets.token_bytes(32)
        self._valid: dict[bytes, _Verified] = {}
        self._invalid: dict[bytes, int] = {}  # the user's password generation at the time
        self._in_flight: dict[bytes, asyncio.Event] = {}  # set when the check is done
        self._logged_expired: dict[bytes, None] = {}  # by the secret's digest
        self._throttle = LoginThrottle(self._clock)
        self._queue = LoginQueue[User | None](self._clock)
        self.verify_oidc: VerifyOidc | None = None

    async def identify(self, caller: Caller) -> Identity:
        """Authenticate the caller by its Authorization header, or by certificate without one."""
        if not caller.authorization:
            return await self._verify_certificate(caller.certificate)
        match parse_authorization(caller.authorization):
            case PresentedToken() as token:
                return await self._verify_token(token, caller.address)
            case PresentedJwt(text):
                return await self._verify_jwt(text)
            case PresentedPassword(name, password):
                user = await self.check_password(name, password, caller.address)
                return Identity(user.number, user.generation)
        raise Unauthenticated(
            "the credentials are neither a kvorum token nor Basic credentials (UTF-8, in Base64)"
        )

    async def check_password(self, name: str, password: str, address: str) -> User:
        """Return the user with this name and password. ``address`` is the client's."""
        key = self._cache_key(name, password, address)
        while (done := self._in_flight.get(key)) is not None:  # share a concurrent check
            await done.wait()
        user = self._machine.users.users.get(name)
        generation = _generation(user)
        valid = self._valid.get(key)
        age_s = inf if valid is None else self._clock.monotonic_s() - valid.since_s
        if valid is not None and (valid.generation != generation or age_s >= TRUSTED_S):
            del self._valid[key]
            age_s = inf
        if user is not None and age_s < PASSWORD_CACHE_S:
            return user
        done = self._in_flight[key] = asyncio.Event()
        try:
            attempt = _Attempt(name, password, address, key, is_trusted=age_s < inf)
            return await self._verify_password(attempt)
        finally:
            del self._in_flight[key]
            done.set()

    async def _verify_password(self, attempt: _Attempt) -> User:
        """Check a password against the user's hash and return the user, or raise.

        If it does not match, the node catches up with the leader and tries any newer password. A
        wrong password that is repeated from one address does not count as another guess: it usually
        comes from a client with an outdated password.
        """
        if len(attempt.password) > PASSWORD_BYTES_MAX:
            raise Unauthenticated(WRONG_PASSWORD)
        user = None if self._is_known_wrong(attempt) else await self._wait_and_check(attempt)
        if user is None:
            await self._catch_up()
            user = None if self._is_known_wrong(attempt) else await self._wait_and_check(attempt)
        if user is None:
            raise Unauthenticated(WRONG_PASSWORD)
        return user

    def _is_known_wrong(self, attempt: _Attempt) -> bool:
        user = self._machine.users.users.get(attempt.name)
        return self._invalid.get(attempt.key) == _generation(user)

    async def _wait_and_check(self, attempt: _Attempt) -> User | None:
        network, is_trusted = network_of(attempt.address), attempt.is_trusted
        self._throttle.check(attempt.name, attempt.address, is_trusted=is_trusted)
        return await self._queue.run(network, partial(self._check, attempt), is_trusted=is_trusted)

    async def _check(self, attempt: _Attempt) -> User | None:
        """Take a login's turn: return the user if the password matches, and record the result."""
        name, address = attempt.name, attempt.address
        self._throttle.check(name, address, is_trusted=attempt.is_trusted)  # Others failed since.
        user = self._machine.users.users.get(name)
        if await self._matches(name, attempt.password, user):
            _cache_put(
                self._valid, attempt.key, _Verified(_generation(user), self._clock.monotonic_s())
            )
            if not attempt.is_trusted:
                self._throttle.succeeded(name, address)
            return user
        _cache_put(self._invalid, attempt.key, _generation(user))
        self._throttle.failed(name, address)
        self._queue.failed(network_of(address))
        return None

    async def _matches(self, name: str, password: str, user: User | None) -> bool:
        """Return whether the password is the user's. Clients that send the same one share a hash.

        Call this only during a login's turn. Otherwise a quick response would confirm a guess,
        while the wrong guesses could be withdrawn from the queue before they are counted.
        """
        key, generation = self._cache_key(name, password), _generation(user)
        valid, now_s = self._valid.get(key), self._clock.monotonic_s()
        if valid and valid.generation == generation and now_s - valid.since_s < PASSWORD_CACHE_S:
            return True
        if self._invalid.get(key) == generation:
            return False
        if not await self._passwords.verify(password, "" if user is None else user.password_hash):
            _cache_put(self._invalid, key, generation)
            return False
        assert user is not None, "a matching hash belongs to a user"
        _cache_put(self._valid, key, _Verified(generation, now_s))
        if user.has_bcrypt_hash:
            await self._rehash(user, password)
        return True

    async def _rehash(self, user: User, password: str) -> None:
        """Propose an argon2 hash in place of a bcrypt hash. A later login retries if this fails.

        Only a cluster at ``BCRYPT_LEVEL`` has bcrypt hashes, so every member can apply the change.
        bcrypt truncates a password and repeats it, separated by NUL. A match with a long password
        or one that contains NUL thus does not prove that it is the user's, so its hash is kept.
        """
        if len(_utf8(password)) >= _BCRYPT_BYTES_MAX or "\0" in password:
            return
        try:
            password_hash = await self._passwords.hash(password)
        except PasswordsWait as error:
            _log.debug("cannot rehash the password of user %r: %s", user.name, error)
        else:
            _log.info("replacing the bcrypt password hash of user %r", user.name)
            self._propose(RehashPassword(user.name, user.generation, password_hash))

    def _cache_key(self, *parts: str) -> bytes:
        """Return a keyed hash of credentials, with or without the client's address.

        Length prefixes keep (``ab``, ``c``) distinct from (``a``, ``bc``). Including the address
        prevents a throttled client from confirming a guess through another client's cache entry.
        """
        message = b"".join(len(part).to_bytes(8, "big") + part for part in map(_utf8, parts))
        return hmac.digest(self._hmac_key, message, "sha256")

    async def _verify_token(self, token: PresentedToken, address: str) -> Identity:
        identity = self._find_token(token)
        if identity is None and self._machine.applied_index < token.index:
            await self._catch_up()
            identity = self._find_token(token)
        if identity is None:
            self._log_if_expired(token, address)
            raise invalid_token(self._machine.users, token.id, token.digest)
        return identity

    def _log_if_expired(self, token: PresentedToken, address: str) -> None:
        """Log the first rejection of an expired API token. etcd clients get no explanation."""
        expired = self._machine.users.expired.get(token.digest)
        if expired is not None and token.digest not in self._logged_expired:
            _cache_put(self._logged_expired, token.digest, None)
            _log.warning("rejected a client: %s", expired.describe(), extra={"client": address})

    def _find_token(self, token: PresentedToken) -> Identity | None:
        row = self._machine.users.tokens.by_id.get(token.id)
        if row and any(hmac.compare_digest(stored.digest, token.digest) for stored in row.secrets):
            return Identity(row.user, token=token.id, digest=token.digest)
        return None

    async def _verify_jwt(self, text: bytes) -> Identity:
        if self.verify_oidc is None:
            raise Unauthenticated(
                "this node accepts no OIDC tokens, because OIDC_ISSUER is not set"
            )
        token = await self.verify_oidc(text)
        role = OIDC + token.subject
        holders = self._holders(role)
        if len(holders) != 1:
            await self._catch_up()
            holders = self._holders(role)
        if len(holders) != 1:
            raise Unauthenticated(
                f"the OIDC token is valid, but {len(holders)} users have the role {role!r}, which "
                "exactly one must have; list the application in the file for `kvorum auth apply`"
            )
        return Identity(holders[0].number, oidc=token)

    def _holders(self, role: str) -> list[User]:
        table = self._machine.users
        if role not in table.roles:  # spares the scan for tokens of unrelated subjects
            return []
        return [user for user in table.users.values() if role in user.roles]

    async def _verify_certificate(self, certificate: PeerCertificate | None) -> Identity:
        if certificate is None:
            raise Unauthenticated(CREDENTIALS_REQUIRED)
        name = certificate.common_name
        user = self._machine.users.users.get(name)
        if user is None:
            await self._catch_up()
            user = self._machine.users.users.get(name)
        if user is None:
            raise Unauthenticated(
                f"the client certificate names user {name!r}, which does not exist"
            )
        return Identity(user.number, certificate=certificate)


def _generation(user: User | None) -> int:
    """Return the log index at which the user's password was set, or 0 if ``user`` is None."""
    return 0 if user is None else user.generation


def _cache_put[T](cache: dict[bytes, T], key: bytes, value: T) -> None:
    """Insert an entry as the newest, evicting the oldest if the cache is full."""
    cache.pop(key, None)
    if len(cache) >= PASSWORD_CACHE_MAX:
        del cache[next(iter(cache))]
    cache[key] = value
