"""From what a request brought along to a user: passwords, tokens and certificates."""

import asyncio
import hmac
import logging
import os
import secrets
import threading
from asyncio import Future
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from ipaddress import IPv6Address, ip_address, ip_network
from math import inf
from typing import Final, NamedTuple, TypeVar

from argon2 import PasswordHasher
from argon2.exceptions import InvalidHashError, VerificationError
from msgspec import Struct

from kvorum.errors import Overloaded, PasswordsWait, Rejected, Unauthenticated
from kvorum.mvcc.auth import User
from kvorum.mvcc.commands import ChangeUsers, UseTokens, encode_command
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import Outcome
from kvorum.node.auth.permissions import SIGN_IN, UserPermissions
from kvorum.node.context import NodeContext
from kvorum.node.ports import Clock
from kvorum.node.proposals import Proposals
from kvorum.node.types import Identity
from kvorum.node.watches.hub import WatchHub
from kvorum.security import (
    NAME_CHARACTERS_MAX,
    PASSWORD_BYTES_MAX,
    PresentedPassword,
    PresentedToken,
    parse_authorization,
)
from kvorum.tls.peer_certificate import PeerCertificate

# --- failed_logins:
# Who guesses passwords has to wait longer each time.
#
# Only who comes from the same place and names the same user: nobody can lock others out. Many may
# share a place, such as a proxy: a password that was right there is not held up by wrong ones,
# unless they are so many that somebody is at work.

FREE: Final = 5
"""Wrong passwords that cost nothing."""
FREE_FOR_TRUSTED: Final = 1000
"""Wrong passwords that cost nothing to a password that was right before."""
PAUSE_S_MAX: Final = 60.0
FORGOTTEN_S: Final = 900.0
"""After so long without another one."""
KEPT_MAX: Final = 10_000
"""One more, and the one that failed first is forgotten."""

Place = tuple[str, str]
"""A user's name, and where somebody is."""


class _Failures(Struct, gc=False):
    count: int = 0
    refused: int = 0  # unseen, as they came too soon
    last_s: float = 0.0


class FailedLogins:
    """Of one node."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._failures: dict[Place, _Failures] = {}

    def check(self, user: str, address: str, *, is_trusted: bool = False) -> None:
        """Before a password is hashed. Raises ``Overloaded``, which says how long to wait.

        ``is_trusted``: that password was right at this place.
        """
        place = (user, block_of(address))
        failures = self._failures.get(place)
        if failures is None:
            return
        if is_trusted and failures.count + failures.refused <= FREE_FOR_TRUSTED:
            return
        since_s = self._clock.monotonic_s() - failures.last_s
        if since_s > FORGOTTEN_S:
            del self._failures[place]
            return
        left_s = _pause_s(failures.count) - since_s
        if left_s > 0:
            failures.refused += 1
            raise Overloaded(
                f"{failures.count} wrong passwords came from there for this user; try again in "
                f"{left_s:.0f} s",
                retry_after_s=left_s,
            )

    def failed(self, user: str, address: str) -> None:
        place = (user, block_of(address))
        if place not in self._failures and len(self._failures) >= KEPT_MAX:
            del self._failures[next(iter(self._failures))]
        failures = self._failures.setdefault(place, _Failures())
        failures.count += 1
        failures.last_s = self._clock.monotonic_s()

    def succeeded(self, user: str, address: str) -> None:
        self._failures.pop((user, block_of(address)), None)


def block_of(address: str) -> str:
    """An IPv6 customer has a whole /64."""
    try:
        parsed = ip_address(address)
    except ValueError:
        return address
    if isinstance(parsed, IPv6Address):
        return str(parsed.ipv4_mapped or ip_network((parsed, 64), strict=False))
    return address


def _pause_s(count: int) -> float:
    """None for the first ones, then 1 s, 2 s, 4 s and so on."""
    return min(2.0 ** min(count - FREE - 1, 10), PAUSE_S_MAX) if count > FREE else 0.0


# --- passwords:
# Hashing passwords in a thread of its own, so that nobody who signs in holds up anybody else.
#
# argon2id with OWASP's least parameters takes 19 MiB and about 50 ms, and Python lets go of its
# lock
# meanwhile. One thread bounds both; few may wait for it.

WAITING_MAX: Final = 64
"""3 s of work. The last places are for those who are trusted, and for new passwords."""
STRANGERS_MAX: Final = 48
FROM_ONE_PLACE_MAX: Final = 32
_NICE: Final = 10
_hasher: Final = PasswordHasher(time_cost=2, memory_cost=19 * 1024, parallelism=1)
_T = TypeVar("_T")


class Places:
    """Of those who wait: a crowd of guesses from one place leaves some to everybody else."""

    def __init__(self) -> None:
        self._taken: Counter[str] = Counter()

    @contextmanager
    def taken(self, place: str, *, is_trusted: bool) -> Iterator[None]:
        """For the length of the body. Raises ``PasswordsWait``."""
        if is_trusted:
            yield
            return
        if self._taken[place] >= FROM_ONE_PLACE_MAX or self._taken.total() >= STRANGERS_MAX:
            raise PasswordsWait(f"{self._taken.total()} passwords are being checked; try again")
        self._taken[place] += 1
        try:
            yield
        finally:
            self._taken[place] -= 1
            if not self._taken[place]:
                del self._taken[place]


class Passwords:
    """The thread begins with the first password, and ends with the process."""

    def __init__(self, hasher: PasswordHasher = _hasher) -> None:
        self._hasher = hasher
        self._thread: ThreadPoolExecutor | None = None
        self._waiting = 0
        self._nobodys = ""

    async def hash(self, password: str) -> str:
        """What is stored. Raises ``PasswordsWait``."""
        return await self._run(lambda: self._hasher.hash(password))

    async def fits(self, password: str, password_hash: str) -> bool:
        """Without a ``password_hash`` it takes as long to find out. Raises ``PasswordsWait``."""
        return await self._run(lambda: self._fits(password, password_hash))

    def _fits(self, password: str, password_hash: str) -> bool:
        if not self._nobodys:
            self._nobodys = self._hasher.hash("nobody's")
        try:
            self._hasher.verify(password_hash or self._nobodys, password)
        except (InvalidHashError, VerificationError):
            return False
        return bool(password_hash)

    async def _run(self, work: Callable[[], _T]) -> _T:
        if self._waiting >= WAITING_MAX:
            raise PasswordsWait(f"{self._waiting} passwords are being checked here; try again")
        if self._thread is None:
            self._thread = ThreadPoolExecutor(1, "passwords", initializer=_be_nice)
        self._waiting += 1
        try:
            return await asyncio.get_running_loop().run_in_executor(self._thread, work)
        finally:
            self._waiting -= 1


def _be_nice() -> None:
    """On Linux a thread has a priority of its own."""
    os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), _NICE)


# --- sign_in

REMEMBERED_S: Final = 300.0
"""So long a password that was right is not hashed again: nobody wants that for each request."""
TRUSTED_S: Final = 86_400.0
"""So long it does not have to wait, either, if others guess at the same place."""
REMEMBERED_MAX: Final = 10_000
"""Passwords that were right, and as many that were wrong."""
WRONG_PASSWORD: Final = "authentication failed, invalid user ID or password"
"""As etcd says it; whether there is such a user is nobody's business."""


class Caller(Struct, frozen=True):
    """What a request says of who sent it."""

    authorization: bytes = b""
    """The header of that name; of etcd's clients also a token alone."""

    certificate: PeerCertificate | None = None
    """Its common name is a user."""
    address: str = ""
    is_owner: bool = False
    """It came by a socket that only the owner of the data can open."""


class Claimed(NamedTuple):
    """Who somebody says they are, whether or not it is true; "": nobody."""

    user: str = ""
    via: str = ""


def claimed_by(caller: Caller) -> Claimed:
    """For those who look after users; a token says only which one it is."""
    if caller.authorization:
        match parse_authorization(caller.authorization):
            case PresentedToken(id=token):
                return Claimed(via=f"token {token}")
            case PresentedPassword(name):
                return Claimed(name[:NAME_CHARACTERS_MAX], "password")
        return Claimed()
    if caller.certificate is None:
        return Claimed()
    return Claimed(caller.certificate.common_name, "certificate")


class _Right(Struct, frozen=True, gc=False):
    generation: int
    since_s: float


class SignIn:
    """Raises ``Unauthenticated``.

    Also ``Overloaded``, if too many passwords are being checked, or too many were wrong.
    """

    def __init__(
        self,
        machine: StateMachine,
        passwords: Passwords,
        clock: Clock,
        catch_up: Callable[[], Awaitable[None]],
    ) -> None:
        """``catch_up``: as of now, all that was acknowledged is here."""
        self._machine = machine
        self._passwords = passwords
        self._clock = clock
        self._catch_up = catch_up
        self._key = secrets.token_bytes(32)
        self._right: dict[bytes, _Right] = {}
        self._wrong: dict[bytes, int] = {}  # the generation of the user's own password
        self._busy: dict[bytes, asyncio.Event] = {}  # set once it is known
        self._failed = FailedLogins(clock)
        self._places = Places()

    async def identify(self, caller: Caller) -> Identity:
        """``Authorization`` goes first; if it is wrong, a certificate does not help."""
        if not caller.authorization:
            return await self._by_certificate(caller.certificate)
        match parse_authorization(caller.authorization):
            case PresentedToken() as token:
                return await self._by_token(token)
            case PresentedPassword(name, password):
                user = await self.check_password(name, password, caller.address)
                return Identity(user.number, user.generation)
        raise Unauthenticated(
            "the header Authorization is neither Basic nor one of our tokens; name and password "
            "have to be UTF-8, in Base64"
        )

    async def check_password(self, name: str, password: str, address: str) -> User:
        """The user whose password it is; ``address`` is where the request came from."""
        mark = self._mark_of(name, password, address)
        while (busy := self._busy.get(mark)) is not None:  # one who asks the same is enough
            await busy.wait()
        user = self._machine.users.users.get(name)
        generation = _generation(user)
        right = self._right.get(mark)
        age_s = inf if right is None else self._clock.monotonic_s() - right.since_s
        if right is not None and (right.generation != generation or age_s >= TRUSTED_S):
            del self._right[mark]
            age_s = inf
        if user is not None and age_s < REMEMBERED_S:
            return user
        busy = self._busy[mark] = asyncio.Event()
        try:
            if self._wrong.get(mark) == generation:
                user = await self._changed(name, generation)
            is_trusted = age_s < inf
            self._failed.check(name, address, is_trusted=is_trusted)
            with self._places.taken(block_of(address), is_trusted=is_trusted):
                user = await self._try(mark, name, password, user, address)
            if not is_trusted:
                self._failed.succeeded(name, address)
            return user
        finally:
            del self._busy[mark]
            busy.set()

    async def _changed(self, name: str, generation: int) -> User | None:
        """What has become of a user for whom this password was wrong.

        To repeat it is no guess: mostly it is a program that has an old password.
        """
        await self._catch_up()
        user = self._machine.users.users.get(name)
        if generation == _generation(user):
            raise Unauthenticated(WRONG_PASSWORD)
        return user

    async def _try(
        self, mark: bytes, name: str, password: str, former: User | None, address: str
    ) -> User:
        try:
            user = await self._find(name, password, former)
        except Unauthenticated:
            self._failed.failed(name, address)
            _remember(self._wrong, mark, _generation(self._machine.users.users.get(name)))
            raise
        _remember(self._right, mark, _Right(user.generation, self._clock.monotonic_s()))
        return user

    async def _find(self, name: str, password: str, former: User | None) -> User:
        """``former`` is who has that name here; another user or password may be on its way."""
        if len(password) > PASSWORD_BYTES_MAX:
            raise Unauthenticated(WRONG_PASSWORD)
        if former is not None and await self._passwords.fits(password, former.password_hash):
            return former
        await self._catch_up()
        user = self._machine.users.users.get(name)
        is_new = former is None or (user is not None and user.generation != former.generation)
        password_hash = "" if user is None else user.password_hash
        if not is_new or not await self._passwords.fits(password, password_hash):
            raise Unauthenticated(WRONG_PASSWORD)
        assert user is not None, "a password fits a hash"
        return user

    def _mark_of(self, name: str, password: str, address: str) -> bytes:
        """With the lengths: ``ab`` and ``c`` are not ``a`` and ``bc``.

        With the address: whoever guesses elsewhere is not told at once which guess is right.
        """
        parts = (address, name, password)
        raw = [part.encode("utf-8", "surrogatepass") for part in parts]
        message = b"".join(len(part).to_bytes(8, "big") + part for part in raw)
        return hmac.digest(self._key, message, "sha256")

    async def _by_token(self, token: PresentedToken) -> Identity:
        identity = self._known(token)
        if identity is None and self._machine.applied_index < token.index:
            await self._catch_up()
            identity = self._known(token)
        if identity is None:
            raise Unauthenticated("there is no such token: it ended, or was revoked; sign in again")
        return identity

    def _known(self, token: PresentedToken) -> Identity | None:
        row = self._machine.users.tokens.by_id.get(token.id)
        if row is None:
            return None
        if not any(hmac.compare_digest(one.digest, token.digest) for one in row.secrets):
            return None
        return Identity(row.user, token=token.id, digest=token.digest)

    async def _by_certificate(self, certificate: PeerCertificate | None) -> Identity:
        if certificate is None:
            raise Unauthenticated(SIGN_IN)
        name = certificate.common_name
        user = self._machine.users.users.get(name)
        if user is None:
            await self._catch_up()
            user = self._machine.users.users.get(name)
        if user is None:
            raise Unauthenticated(f"the certificate is for {name!r}, and there is no such user")
        return Identity(user.number, certificate=certificate)


def _generation(user: User | None) -> int:
    """0: there is none."""
    return 0 if user is None else user.generation


def _remember(memory: dict[bytes, _T], mark: bytes, what: _T) -> None:
    """The oldest one makes room."""
    memory.pop(mark, None)
    if len(memory) >= REMEMBERED_MAX:
        del memory[next(iter(memory))]
    memory[mark] = what


_log = logging.getLogger("kvorum.node")


USAGE_INTERVAL_S: Final = 60.0


USAGE_BATCH_MAX: Final = 500
"""In one entry of the log, which holds up every node for some milliseconds."""


USAGE_PAUSE_S: Final = 0.1
"""Between such entries: all tokens that there can be are told within half a minute."""


class TokenUsage:
    def __init__(self, context: NodeContext, proposals: Proposals, hub: WatchHub) -> None:
        self._incarnation = context.options.incarnation
        self._told = 0
        self._machine = context.machine
        self._proposals = proposals
        self._hub = hub
        self._clock = context.clock
        self._used: dict[str, None] = {}
        self._untold: list[str] = []  # of those that were used until the last interval ended
        self._due_s = 0.0

    def note(self, permissions: UserPermissions) -> None:
        """Somebody was served by them."""
        if permissions.identity.token:
            self._used[permissions.identity.token] = None

    def look(self) -> None:
        """At every tick."""
        now_s = self._clock.monotonic_s()
        if not self._machine.users.tokens or now_s < self._due_s:
            return
        if not self._untold:
            for permissions in {watch.permissions for watch in self._hub.watches}:
                if isinstance(permissions, UserPermissions):
                    self.note(permissions)
            self._untold, self._used = list(self._used), {}
        told = tuple(self._untold[-USAGE_BATCH_MAX:])
        del self._untold[-USAGE_BATCH_MAX:]
        self._due_s = now_s + (USAGE_PAUSE_S if self._untold else USAGE_INTERVAL_S)
        if told:
            self._tell(told)

    def _tell(self, tokens: tuple[str, ...]) -> None:
        self._told += 1
        request_id = f"{self._incarnation:x}-uses-{self._told:x}"
        command = ChangeUsers(request_id, UseTokens(tokens), self._machine.applied_index)
        future: Future[Outcome] = Future()
        try:
            self._proposals.submit(request_id, encode_command(command), future, len(tokens))
        except Rejected as error:  # they will be used again, or end
            _log.debug("uses of tokens were not told: %s", error)
        else:
            future.add_done_callback(_log_failure)


def _log_failure(future: "Future[Outcome]") -> None:
    if not future.cancelled() and (error := future.exception()) is not None:
        _log.debug("uses of tokens were not told: %s", error)
