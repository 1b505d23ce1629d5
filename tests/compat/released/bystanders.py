"""Clients that run beside the workload: a watch, lock contenders and etcd transactions.

The first two use ``kvorum.client``, so they see what an application would see.
"""

import asyncio
from base64 import b64decode, b64encode
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from itertools import cycle

import httpx

from kvorum.client import AsyncClient
from tests.faults.chaos.arena import Arena
from tests.support.wait import eventually_async

LOCK = "upgrade"
LOCK_KEYS = f"_locks/{LOCK}/"
COUNTER = "_upgrade/counter"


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
                if all(event.key.startswith((LOCK_KEYS, COUNTER)) for event in change.events):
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


class EtcdCounter:
    """Clients that raise one counter through etcd's API, with nested comparisons of its value."""

    def __init__(self, ports: Sequence[int]) -> None:
        self.is_over = False
        self.stored: list[int] = []
        self._urls = cycle(f"http://127.0.0.1:{port}/v3/kv/txn" for port in ports)
        self._unknown = 0

    async def run(self) -> None:
        value = 0
        async with httpx.AsyncClient(timeout=30) as http:
            while not self.is_over:
                value = await self._raise(http, value)
                await asyncio.sleep(0.15)  # This limits the load.

    async def _raise(self, http: httpx.AsyncClient, value: int) -> int:
        """Try to replace ``value`` with the next number, and return the counter's value."""
        key, old, new = (
            b64encode(str(one).encode()).decode() for one in (COUNTER, value, value + 1)
        )
        nested = {
            "compare": [{"key": key, **({"target": "VALUE", "value": old} if value else {})}],
            "success": [{"request_put": {"key": key, "value": new, "ignore_lease": bool(value)}}],
        }
        body = {"success": [{"request_txn": nested}, {"request_range": {"key": key}}]}
        try:
            response = await http.post(next(self._urls), json=body)
        except httpx.TransportError as error:
            self._unknown += not isinstance(error, httpx.ConnectError)
            return value
        if response.status_code == 503:
            self._unknown += 1
            return value
        assert response.status_code == 200, response.text
        txn, read = response.json()["responses"]
        found = int(b64decode(read["response_range"]["kvs"][0]["value"]))
        if txn["response_txn"].get("succeeded"):
            assert found == value + 1, f"wrote {value + 1}, but read {found}"
            assert found not in self.stored, f"{found} was stored twice"
            self.stored.append(found)
        else:
            assert found > value, f"the counter was {value}, and the comparison failed at {found}"
        return found

    async def finish(self) -> None:
        """Wait for some more transactions, check the total, and make the clients stop."""
        count = len(self.stored)
        assert count > 5, "transactions succeeded during the upgrade"

        async def has_advanced() -> bool:
            return len(self.stored) > count + 5

        await eventually_async("transactions succeed after the upgrade", has_advanced)
        self.is_over = True
        assert max(self.stored) <= len(self.stored) + self._unknown + 1, "1 may be in flight"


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
            counter = EtcdCounter(list(arena.processes.etcd_ports.values()))
            if arena.processes.etcd_ports:
                holders += (tasks.create_task(counter.run()) for _ in range(2))
            yield
            if arena.processes.etcd_ports:
                await counter.finish()
            contenders.stop()
            await asyncio.wait(holders)
            last = await _revision(client)

            async def told_all() -> bool:
                return watcher.seen >= last

            await eventually_async(f"the watch reports revision {last}", told_all)
            watching.cancel()
        assert contenders.turns > 2, "the lock went round"


async def _revision(client: AsyncClient) -> int:
    """Return the store's current revision, using a linearizable read."""
    items = client.range(prefix="no such key", limit=1)
    async for _ in items:
        raise AssertionError("there is one")
    assert items.revision is not None
    return items.revision
