"""From what a request brought along to a user: passwords, tokens and certificates."""

import asyncio
import hmac
import secrets
from collections.abc import Awaitable, Callable
from math import inf
from typing import Final, NamedTuple, TypeVar

from msgspec import Struct

from kvorum.errors import Unauthenticated
from kvorum.mvcc.auth import User
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.ports import Clock
from kvorum.node.users.failed_logins import FailedLogins, block_of
from kvorum.node.users.identity import Identity
from kvorum.node.users.passwords import Passwords, Places
from kvorum.node.users.strangers import SIGN_IN
from kvorum.security import (
    NAME_CHARACTERS_MAX,
    PASSWORD_BYTES_MAX,
    PresentedPassword,
    PresentedToken,
    parse_authorization,
)
from kvorum.tls.peer_certificate import PeerCertificate

REMEMBERED_S: Final = 300.0
"""So long a password that was right is not hashed again: nobody wants that for each request."""
TRUSTED_S: Final = 86_400.0
"""So long it does not have to wait, either, if others guess at the same place."""
REMEMBERED_MAX: Final = 10_000
"""Passwords that were right, and as many that were wrong."""
_T = TypeVar("_T")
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
