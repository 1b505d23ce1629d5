"""Who would be refused if users were not optional: to be seen to before they count."""

import asyncio
import logging
from asyncio import Future
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from msgspec import Struct

from kvorum.errors import InvalidRequest, Rejected, UsersCountNow
from kvorum.mvcc.auth import LOGINS_MAX, User
from kvorum.mvcc.commands import Access, ChangeUsers, UseTokens, encode_command
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import Outcome
from kvorum.node.access import Permissions
from kvorum.node.auth.permissions import UserPermissions
from kvorum.node.context import NodeContext
from kvorum.node.ports import Clock
from kvorum.node.proposals import Proposals
from kvorum.node.types import ADDRESS
from kvorum.node.watches.hub import WatchHub
from kvorum.raft.types import Index

# --- visitors

VISITORS_MAX: Final = 1000
"""Different ones; others are counted together."""
FORGOTTEN_S: Final = 86_400.0
"""After so long: a job that runs once a day is still there."""


class Visitor(Struct, frozen=True):
    """``user``: who they say they are; "": they do not."""

    user: str
    address: str
    reason: str


class Seen(Struct, frozen=True):
    """How often, and how long ago the last time was."""

    visitor: Visitor
    requests: int
    age_s: float


OTHERS: Final = Visitor("", "", "others")


class Visitors:
    """Of one node, since it started."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._seen: dict[Visitor, tuple[int, float]] = {}  # the one seen last is the last

    def seen(self) -> Sequence[Seen]:
        """Those of the last day, the latest first."""
        now_s = self._clock.monotonic_s()
        self._forget(now_s)
        return [
            Seen(visitor, requests, now_s - last_s)
            for visitor, (requests, last_s) in reversed(self._seen.items())
        ]

    def note(self, user: str, address: str, reason: str) -> None:
        now_s = self._clock.monotonic_s()
        visitor = Visitor(user, address, reason)
        if visitor not in self._seen and len(self._seen) >= VISITORS_MAX:
            self._forget(now_s)
            if len(self._seen) >= VISITORS_MAX:
                visitor = OTHERS
        requests, _ = self._seen.pop(visitor, (0, 0.0))
        self._seen[visitor] = (requests + 1, now_s)

    def _forget(self, now_s: float) -> None:
        """Only those that are over are looked at."""
        while self._seen:
            oldest = next(iter(self._seen))
            if now_s - self._seen[oldest][1] < FORGOTTEN_S:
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

INTERVAL_S: Final = 60.0
TOLD_MAX: Final = 500
"""In one entry of the log, which holds up every node for some milliseconds."""
PAUSE_S: Final = 0.1
"""Between such entries: all tokens that there can be are told within half a minute."""


class TokenUses:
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
        told = tuple(self._untold[-TOLD_MAX:])
        del self._untold[-TOLD_MAX:]
        self._due_s = now_s + (PAUSE_S if self._untold else INTERVAL_S)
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


# --- narrowing:
# What follows, on every node, when a right is taken away.

PAUSE_S_MAX: Final = 1.0
PAUSES_MAX: Final = 4
"""So many times as long as a pause a change waits at most."""


class Narrowing:
    """Told of each entry that is applied, before the watches are."""

    def __init__(self, context: NodeContext, proposals: Proposals, hub: WatchHub) -> None:
        self._pause_s = min(context.options.election_timeout_s_min / 2, PAUSE_S_MAX)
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
            async with asyncio.timeout(PAUSES_MAX * self._pause_s):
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
