"""Clients of a user whose permissions are repeatedly revoked and granted."""

import asyncio
from asyncio import Future
from collections.abc import Callable, Coroutine, Sequence
from contextlib import closing, suppress
from functools import partial
from random import Random
from typing import Final

from kvorum.errors import (
    Conflict,
    InvalidRequest,
    OutcomeUnknown,
    Rejected,
    UserChangeRefused,
    WatchEnded,
)
from kvorum.mvcc.commands import (
    Access,
    AddRole,
    AddToken,
    AddUser,
    Change,
    GrantPermission,
    GrantRole,
    Mode,
    Permission,
    RevokeAllTokens,
    RevokePermission,
    RevokeRole,
    SetMode,
)
from kvorum.mvcc.format_level import USERS_LEVEL
from kvorum.mvcc.history.attribution import prefix_of
from kvorum.mvcc.types import Outcome, prefix_range
from kvorum.node.auth.login import Caller
from kvorum.node.auth.security import ID_BYTES, SECRET_BYTES, digest_of, token_text
from kvorum.node.authenticator import Authenticator
from kvorum.node.service import KvService
from kvorum.node.types import ReadResult
from tests.simulator.sim_clients import Actor, Line, Machine
from tests.simulator.sim_coordination import TTL_MS_MAX
from tests.simulator.told import Told, Write
from tests.simulator.trace import Trace
from tests.simulator.visits import Ban, Visit, Visits

USER: Final = "guest"
_ROLE: Final = "guests"
_KEYS: Final = prefix_range(b"visited/")
_ALLOWED: Final = GrantPermission(_ROLE, Permission(Access.BOTH, _KEYS))
_PREFIX: Final = prefix_of(2)
"""The request ID prefix of the guest, who is the second user after ``root``."""
_POLLS: Final = 5
_POLL_S: Final = 0.3


class _Caller(Actor):
    """The base class of clients that call a node's authenticator."""

    async def _ask[T](self, ask: Callable[[Authenticator], Coroutine[object, object, T]]) -> T:
        machine = self._random.choice(self._machines)

        def begin(_service: KvService) -> Future[T]:
            assert machine.node is not None, "only a running node serves requests"
            return asyncio.ensure_future(ask(machine.node.guard))

        return await self._line.call(machine, begin)


class Warden(_Caller):
    """An administrator who creates the user, then repeatedly revokes and restores its access."""

    def __init__(
        self,
        machines: Sequence[Machine],
        line: Line,
        visits: Visits,
        *,
        random: Random,
        trace: Trace,
    ) -> None:
        super().__init__("warden", machines, line, random)
        self.token = b""
        """The user's current API token. It is empty until the first one is created."""
        self.root_token = b""
        """A token of ``root``, which exists before authentication is enabled."""
        self._visits = visits
        self._trace = trace

    async def run(self) -> None:
        """Enable authentication, then revoke and restore access until ``stopping`` is set."""
        for change in (
            AddUser("root", "", ("root",)),
            AddRole(_ROLE),
            _ALLOWED,
            AddUser(USER, "", (_ROLE,)),
        ):
            await self._apply_change(change)
        self.root_token = (await self._new_token("root"))[1]
        await self._apply_change(SetMode(Mode.ON))
        await self._give_token()
        while not self.stopping:
            await asyncio.sleep(self._random.random() * 4)
            await self._ban()
            await self._grant_lease()

    async def _ban(self) -> None:
        """Revoke the user's permission, role or tokens for a while."""
        take: Change = RevokePermission(_ROLE, _KEYS)
        give: Callable[[], Coroutine[object, object, int]] = partial(self._apply_change, _ALLOWED)
        way = self._random.randrange(3)
        if way == 1:
            take = RevokeRole(USER, _ROLE)
            give = partial(self._apply_change, GrantRole(USER, _ROLE))
        elif way == 2:
            take, give = RevokeAllTokens(USER), self._give_token
        if not await self._apply_change(take):
            return
        ban = Ban(self._loop.time())
        self._visits.bans.append(ban)
        await asyncio.sleep(self._random.random() * 2)
        ban.end_s = self._loop.time()
        await give()

    async def _grant_lease(self) -> None:
        """Try to grant a lease as the user. The oracle checks who owns it on each node."""
        with suppress(InvalidRequest, Rejected, OutcomeUnknown):
            await self._ask(partial(_granted, Caller(self.token), self._new_id()))

    async def _give_token(self) -> int:
        index, token = await self._new_token(USER)
        self.token = token or self.token
        return index

    async def _new_token(self, user: str) -> tuple[int, bytes]:
        """Create a token, and return its log index and its text. Both are empty if stopped."""
        token_id = self._random.randbytes(ID_BYTES).hex()
        secret = self._random.randbytes(SECRET_BYTES)
        index = await self._apply_change(AddToken(token_id, user, digest_of(secret), token_id))
        return index, token_text(token_id, index, secret).encode() if index else b""

    async def _apply_change(self, change: Change) -> int:
        """Retry a user or role change until it is applied. Return 0 only if stopped first."""
        request_id = self._new_id()
        while not self.stopping:
            try:
                index = await self._ask(partial(_changed, change, request_id))
            except UserChangeRefused:  # An earlier attempt applied it under another ID.
                index = 1
            except Conflict:  # Users are not supported yet, or that ID's outcome is unknown.
                request_id = self._new_id()
            except Rejected, OutcomeUnknown:
                pass
            else:
                self._trace.tell("warden", "did", change)
                return index
            await asyncio.sleep(self._random.random() * 0.3)
        return 0


class Guest(_Caller):
    """A client that writes, reads and watches as the user, with or without permission."""

    def __init__(
        self,
        name: str,
        machines: Sequence[Machine],
        line: Line,
        warden: Warden,
        *,
        visits: Visits,
        told: Told,
        random: Random,
    ) -> None:
        super().__init__(name, machines, line, random)
        self._warden = warden
        self._visits = visits
        self._responses = told

    async def run(self) -> None:
        """Make random requests until ``stopping`` is set."""
        while not self.stopping:
            await asyncio.sleep(self._random.expovariate(2))
            if self._warden.token:
                await self._visit()

    async def _visit(self) -> None:
        request_id, key = self._new_id(), _KEYS.start + self.name.encode()
        start_s, caller = self._loop.time(), Caller(self._warden.token)
        kind = self._random.choice((_put, _put, _get, _watch))
        try:
            result = await self._ask(partial(kind, caller, request_id, key))
        except InvalidRequest, Rejected, OutcomeUnknown:
            self._visits.refusals += 1
            return
        if isinstance(result, Outcome):
            write = Write(f"{_PREFIX}{request_id}", result.status, result.revision)
            self._responses.writes.append(write)
        if isinstance(result, list):
            self._visits.watched += result
        else:
            visit = Visit(request_id, start_s, self._loop.time())
            self._visits.successes.append(visit)


# --- Functions that run inside the node ---


async def _changed(change: Change, request_id: str, auth: Authenticator) -> int:
    await auth.internal.formats.require(USERS_LEVEL, "a user change")  # `Upgrade` starts below it.
    await auth.internal.users.change(change, request_id)
    return auth.internal.cluster_info().last_applied


async def _granted(caller: Caller, request_id: str, auth: Authenticator) -> Outcome:
    service = await auth.service_for(caller)
    return await service.grant_lease(request_id, request_id, TTL_MS_MAX)


async def _put(caller: Caller, request_id: str, key: bytes, auth: Authenticator) -> Outcome:
    service = await auth.service_for(caller)
    return await service.put(request_id, key, b'"%b"' % request_id.encode())


async def _get(caller: Caller, request_id: str, key: bytes, auth: Authenticator) -> ReadResult:
    service = await auth.service_for(caller)
    return await service.get(request_id, key)


async def _watch(
    caller: Caller, _request_id: str, _key: bytes, auth: Authenticator
) -> list[tuple[int, bytes]]:
    """Watch briefly, or until access is revoked. Return the revisions and keys received."""
    watch = (await auth.service_for(caller)).watch(_KEYS)
    result: list[tuple[int, bytes]] = []
    with closing(watch), suppress(WatchEnded):
        for _ in range(_POLLS):
            for change in await watch.next(_POLL_S):
                result += [(change.revision, event.key) for event in change.events]
    return result
