"""Clients that run beside the workload: a watch on all keys, and two contenders for a lock.

They use ``kvorum.client``, so they see what an application would see.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from kvorum.client import AsyncClient
from tests.chaos.arena import Arena
from tests.chaos.waiting import eventually

LOCK = "upgrade"
LOCK_KEYS = f"_locks/{LOCK}/"


class Watcher:
    """A watcher that must receive every revision once and in order, across failovers."""

    def __init__(self, client: AsyncClient, first: int, beside: set[int]) -> None:
        self.seen = first - 1
        self._client = client
        self._beside = beside

    async def run(self) -> None:
        async with self._client.watch(prefix="", from_revision=self.seen + 1) as changes:
            async for change in changes:
                assert change.revision == self.seen + 1, f"a gap: {self.seen}, then {change}"
                self.seen = change.revision
                if all(event.key.startswith(LOCK_KEYS) for event in change.events):
                    self._beside.add(change.revision)


class Contenders:
    """Lock contenders that check mutual exclusion and increasing fencing tokens."""

    def __init__(self, client: AsyncClient) -> None:
        self.turns = 0
        self._client = client
        self._inside = ""
        self._token = 0
        self._is_over = asyncio.Event()

    async def run(self, name: str) -> None:
        while not self._is_over.is_set():
            async with self._client.lock(LOCK, ttl_s=20) as lock:
                assert not self._inside, f"{name} got the lock that {self._inside} has"
                assert lock.token > self._token, f"token {lock.token} after {self._token}"
                self._inside, self._token = name, lock.token
                await self._work()
                assert lock.is_held, f"{name} lost the lock"
                self._inside = ""
                self.turns += 1

    async def _work(self) -> None:
        try:
            async with asyncio.timeout(1.0):
                await self._is_over.wait()
        except TimeoutError:
            return

    def stop(self) -> None:
        """Make the holder release the lock, and stop all further attempts."""
        self._is_over.set()


@asynccontextmanager
async def bystanders(arena: Arena) -> AsyncIterator[None]:
    """Run the clients during the block, and combine all failures into one AssertionError."""
    try:
        async with _bystanders(arena):
            yield
    except ExceptionGroup as group:
        raise AssertionError("; ".join(map(repr, group.exceptions))) from group


@asynccontextmanager
async def _bystanders(arena: Arena) -> AsyncIterator[None]:
    places = arena.processes.places
    urls = ["http://{}:{}".format(*places.clients[node]) for node in places.nodes]
    async with AsyncClient(urls, timeout_s=30) as client:
        first = await _revision(client) + 1
        watcher, contenders = Watcher(client, first, arena.workload.beside), Contenders(client)
        async with asyncio.TaskGroup() as tasks:
            watching = tasks.create_task(watcher.run())
            holders = [tasks.create_task(contenders.run(name)) for name in ("ann", "ben")]
            yield
            contenders.stop()
            await asyncio.wait(holders)
            last = await _revision(client)

            async def told_all() -> bool:
                return watcher.seen >= last

            await eventually(f"the watch tells of revision {last}", told_all)
            watching.cancel()
        assert contenders.turns > 2, "the lock went round"


async def _revision(client: AsyncClient) -> int:
    """Return the store's current revision, using a linearizable read."""
    items = client.range(prefix="no such key", limit=1)
    async for _ in items:
        raise AssertionError("there is one")
    assert items.revision is not None
    return items.revision
