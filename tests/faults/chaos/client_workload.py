"""One application that uses every recipe of the sync or the async client at the same time."""

import asyncio
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from functools import partial
from typing import Any

from kvorum.client import (
    AsyncClient,
    Conflict,
    DeadlineExceeded,
    LeaseNotFound,
    NotFound,
    OutcomeUnknown,
    Unavailable,
)
from kvorum.client.txn import put
from tests.faults.chaos.client_history import (
    COUNTER,
    FENCED,
    MIRRORED,
    PUT,
    UPDATED,
    Change,
    ClientHistory,
    Hold,
    Mirrored,
    Once,
    Registered,
    Write,
)
from tests.faults.chaos.client_proxy import Proxy
from tests.simulator.linearizability import Answer, Kind, Operation
from tests.support.client.scripted import AnyClient, call, entered, first_of

TTL_S = 3
STEADY_TTL_S = 15
"""Of a lease that must survive partial faults. Its keep-alives are 5 s apart."""
PAUSE_S = 0.4
"""The time between two calls of one activity, and for which a lock is held."""
BURST_KEY_S = 3
"""How long the bursts of all applications use one key."""
_EXPECTED = (DeadlineExceeded, OutcomeUnknown, Conflict, LeaseNotFound)
"""What faults and contention may cause. Any other error fails the scenario."""


def changes_in(change: Any) -> list[Change]:
    return [Change(change.revision, event.key, event.item.value) for event in change.events]


class Application:
    """Runs each activity in a loop until ``is_stopping``, and records what it observes.

    ``client`` goes through ``proxy``. ``direct`` has no proxy, and only reads.
    """

    def __init__(
        self,
        name: str,
        client: AnyClient,
        proxy: Proxy,
        *,
        direct: AsyncClient,
        history: ClientHistory,
        numbers: Iterator[int],
    ) -> None:
        self.name = name
        self.proxy = proxy
        self.is_stopping = False
        self.successes = Counter[str]()
        self.holding = set[str]()
        self.mirror = client.mirror(MIRRORED)
        self.registration = client.register(f"services/{name}", name, TTL_S)
        self.new_steady_lease = partial(client.lease, STEADY_TTL_S)
        self.watch = client.watch(prefix="data/", from_revision=1)
        self._client = client
        self._direct = direct
        self._history = history
        self._numbers = numbers
        self.activities: dict[str, Callable[[], Awaitable[None]]] = {
            "put": partial(self._write, PUT, self._put),
            "increment": partial(self._write, COUNTER, partial(call, client.increment, COUNTER)),
            "update": partial(self._write, UPDATED, self._update),
            "burst": self._burst,
            "once": self._once,
            "lock": self._lock,
            "semaphore": self._semaphore,
            "leader": self._lead,
            "mirror": self._change_mirrored,
            "register": self._check_registration,
        }

    async def run(self) -> None:
        async with entered(self.registration), asyncio.TaskGroup() as tasks:
            for name in self.activities:
                tasks.create_task(self._repeat(name))
        key = self.registration.key
        exists = await self._direct.value(key, None) is not None
        self._history.registrations.append(Registered(key, is_registered=False, exists=exists))

    async def follow_watch(self) -> None:
        """Record the watch's changes until it is closed."""
        changes = self._history.watches[self.name] = []
        async with entered(self.watch):
            while change := await first_of(self.watch):
                changes += changes_in(change)

    def record_mirror(self) -> None:
        revision, current = self.mirror.revision, self.mirror.current
        if revision == self.mirror.revision:  # A sync mirror changes in another thread.
            self._history.mirrors.setdefault(self.name, []).append(Mirrored(revision, current))

    async def _repeat(self, name: str) -> None:
        while not self.is_stopping:
            with suppress(*_EXPECTED):
                await self.activities[name]()
                self.successes[name] += 1
            await asyncio.sleep(PAUSE_S)

    # --- Writes ------------------------------------------------------------------------

    async def _write(self, key: str, send: Callable[[int], Awaitable[int]]) -> None:
        number, writes = next(self._numbers), self._history.writes
        try:
            writes.append(Write(key, number, "applied", await send(number)))
        except OutcomeUnknown:
            writes.append(Write(key, number, "unknown"))
            raise
        except DeadlineExceeded, Conflict:
            writes.append(Write(key, number, "rejected"))
            raise

    async def _put(self, number: int) -> int:
        return int((await call(self._client.put, PUT, number)).revision)

    async def _update(self, number: int) -> int:
        def advance(old: dict[str, int]) -> dict[str, int]:
            return {"count": old["count"] + 1, "number": number}

        return int((await call(self._client.update, UPDATED, advance, {"count": 0}))["count"])

    async def _burst(self) -> None:
        """Make many calls at once, which the client joins."""
        key = f"burst/{int(time.monotonic() / BURST_KEY_S)}"  # Unknown outcomes must stay few.
        calls = [self._write(PUT, self._put) for _ in range(4)]
        calls += [self._operate(key, kind) for kind in (Kind.GET, Kind.PUT, Kind.GET) * 2]
        calls += [self._operate(key, Kind.DELETE)]
        for result in await asyncio.gather(*calls, return_exceptions=True):
            if isinstance(result, BaseException) and not isinstance(result, _EXPECTED):
                raise result

    async def _operate(self, key: str, kind: Kind) -> None:
        """Make one call on a register, and record it for the check of linearizability."""
        value = str(next(self._numbers)).encode()
        args = (value,) if kind is Kind.PUT else ()
        start_s, result = time.monotonic(), Answer.OK
        try:
            returned = await call(getattr(self._client, kind), key, *args)
            result = returned.value if kind is Kind.GET else result
        except NotFound:
            result = Answer.MISSING
        except OutcomeUnknown:
            result = Answer.UNKNOWN
        operation = Operation(self.name, key, kind, args, result, start_s, time.monotonic())
        self._history.operations.append(operation)

    async def _once(self) -> None:
        tick, is_chosen = int(time.monotonic()), None
        try:
            is_chosen = await call(self._client.once, "job", tick)
        finally:
            self._history.onces.append(Once(tick, is_chosen))

    async def _change_mirrored(self) -> None:
        self.record_mirror()
        number = next(self._numbers)
        await call(self._client.batch, [put(MIRRORED + field, number) for field in "ab"])

    async def _check_registration(self) -> None:
        key, start_s = self.registration.key, time.monotonic()
        was_registered = self.registration.is_registered
        exists = await self._direct.value(key, None) is not None
        # During a longer read, the key may have expired and been written again.
        is_quick = time.monotonic() - start_s < TTL_S / 3
        if not (was_registered and self.registration.is_registered and is_quick):
            raise Unavailable("the registration was not valid throughout the read")
        self._history.registrations.append(Registered(key, is_registered=True, exists=exists))

    # --- Locks and elections -----------------------------------------------------------

    async def _lock(self) -> None:
        async with entered(self._client.lock("lock", ttl_s=TTL_S, wait_s=2 * TTL_S)) as lock:
            await self._hold("lock", lock)
            # It writes even if it has lost the lock, as a process that was paused would.
            await call(self._client.txn, when=lock.still_held, then=put(FENCED, lock.token))

    async def _semaphore(self) -> None:
        semaphore = self._client.semaphore("semaphore", 2, ttl_s=TTL_S, wait_s=2 * TTL_S)
        async with entered(semaphore) as permit:
            await self._hold("semaphore", permit)

    async def _lead(self) -> None:
        loop, hold = asyncio.get_running_loop(), partial(self._hold, "leader")

        def blocking(leadership: Any) -> None:
            asyncio.run_coroutine_threadsafe(hold(leadership), loop).result()

        job = hold if isinstance(self._client, AsyncClient) else blocking
        await call(self._client.run_as_leader, "leader", job, ttl_s=TTL_S)

    async def _hold(self, kind: str, held: Any) -> None:
        """Hold for a moment or, while the client is cut off, until it notices the loss."""
        start_s = end_s = time.monotonic()
        self.holding.add(kind)
        try:
            while end_s < start_s + PAUSE_S or not self.proxy.is_up.is_set():
                now_s = time.monotonic()
                if not held.is_held:
                    break
                end_s = now_s
                await asyncio.sleep(0.05)
        finally:
            self.holding.discard(kind)
            if end_s > start_s:
                self._history.holds.append(Hold(kind, held.token, start_s, end_s))
