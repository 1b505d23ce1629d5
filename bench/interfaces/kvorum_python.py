"""The drivers of kvorum's ``Client`` and ``AsyncClient``."""

import asyncio
import json
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import closing
from http.client import HTTPConnection
from queue import SimpleQueue

from bench.interfaces.loads import Job, expect
from bench.interfaces.worker import Library
from bench.load.dialects import BATCH, Keys
from kvorum.client import AsyncClient, Client, txn

type Pairs = Sequence[tuple[str, str]]
type Settings = dict[str, str]
TIMEOUT_S = 60
QUOTA_BYTES = 64 << 20
HELD_S = 3600


class Preparing:
    """The preparation of the loads that etcd lacks, which all of kvorum's drivers share."""

    url: str

    def overwrite(self, keys: Keys) -> int:
        """Change all keys in one changeset, and return its number."""
        with Client(self.url) as client:
            changeset = client.changeset()
            for first in range(0, keys.count, BATCH):
                numbers = range(first, min(first + BATCH, keys.count))
                puts = [txn.put(keys.name(number), keys.value(number)) for number in numbers]
                client.batch(puts, changeset=changeset)
        return changeset.number

    def set_quota(self, prefix: str) -> None:
        with Client(self.url) as client:
            client.quotas.set(prefix, bytes_max=QUOTA_BYTES)

    async def hold(self, names: Sequence[str]) -> None:
        """Acquire locks that stay held without a renewal, which would disturb the load."""
        body = json.dumps({"ttlSeconds": HELD_S}).encode()
        with closing(HTTPConnection(self.url.removeprefix("http://"), timeout=TIMEOUT_S)) as node:
            for name in names:
                node.request("POST", f"/locks/{name}", body, {"Content-Type": "application/json"})
                expect(json.load(node.getresponse()).get("held"), True)


class Blocking(Library, Preparing):
    program = """
from kvorum.client import Client
with Client(f"http://{host}:{port}") as client:
    client.put(key, value)
"""

    def __init__(self, job: Job) -> None:
        super().__init__(job)
        self.client = Client(job.url)

    async def put(self, key: str, value: str) -> None:
        self.client.put(key, value)

    async def get(self, key: str) -> object:
        return self.client.value(key)

    async def swap(self, key: str, value: str) -> bool:
        revision = self.client.get(key).mod_revision
        return self.client.put(key, value, if_revision=revision).revision > revision

    async def transaction(self, pairs: Pairs) -> bool:
        puts = [txn.put(key, value) for key, value in pairs]
        return self.client.txn(when=txn.key(pairs[0][0]).exists, then=puts).succeeded

    async def lease(self, pairs: Pairs) -> None:
        with self.client.lease(60) as lease:
            self.client.batch([txn.put(key, value, lease=lease.id) for key, value in pairs])

    async def lock(self, name: str) -> bool:
        with self.client.lock(name) as lock:
            return lock.is_held

    async def semaphore(self, name: str) -> bool:
        with self.client.semaphore(name, limit=3) as permit:
            return permit.is_held

    async def values(self, prefix: str) -> list[object]:
        return [item.value for item in self.client.range(prefix=prefix)]

    async def watch(self, prefix: str, revision: int) -> AsyncIterator[int]:
        with self.client.watch(prefix=prefix, from_revision=revision) as changes:
            for change in changes:
                yield len([event.item.value for event in change.events if event.item])

    async def history(self, prefix: str) -> int:
        changes = self.client.history(prefix=prefix)
        return len([change.new.value for change in changes if change.new])

    async def mirror(self, prefix: str) -> int:
        with self.client.mirror(prefix, type=Settings) as mirror:
            return len(mirror.current)

    async def follow(self, prefix: str) -> Callable[[], Awaitable[Settings]]:
        changes: SimpleQueue[Settings] = SimpleQueue()
        self.client.mirror(prefix, type=Settings, on_change=changes.put).start()

        async def changed() -> Settings:
            return changes.get(timeout=TIMEOUT_S)

        return changed

    async def revert(self, changeset: int) -> tuple[int, int]:
        done = self.client.revert(changeset)
        return done.changeset, done.reverted


class Asyncio(Library, Preparing):
    is_async = True
    program = """
import asyncio
from kvorum.client import AsyncClient
async def main():
    async with AsyncClient(f"http://{host}:{port}") as client:
        await client.put(key, value)
asyncio.run(main())
"""

    def __init__(self, job: Job) -> None:
        super().__init__(job)
        self.client = AsyncClient(job.url)

    async def put(self, key: str, value: str) -> None:
        await self.client.put(key, value)

    async def get(self, key: str) -> object:
        return await self.client.value(key)

    async def swap(self, key: str, value: str) -> bool:
        revision = (await self.client.get(key)).mod_revision
        return (await self.client.put(key, value, if_revision=revision)).revision > revision

    async def transaction(self, pairs: Pairs) -> bool:
        puts = [txn.put(key, value) for key, value in pairs]
        return (await self.client.txn(when=txn.key(pairs[0][0]).exists, then=puts)).succeeded

    async def lease(self, pairs: Pairs) -> None:
        async with self.client.lease(60) as lease:
            await self.client.batch([txn.put(key, value, lease=lease.id) for key, value in pairs])

    async def lock(self, name: str) -> bool:
        async with self.client.lock(name) as lock:
            return lock.is_held

    async def semaphore(self, name: str) -> bool:
        async with self.client.semaphore(name, limit=3) as permit:
            return permit.is_held

    async def values(self, prefix: str) -> list[object]:
        return [item.value async for item in self.client.range(prefix=prefix)]

    async def watch(self, prefix: str, revision: int) -> AsyncIterator[int]:
        async with self.client.watch(prefix=prefix, from_revision=revision) as changes:
            async for change in changes:
                yield len([event.item.value for event in change.events if event.item])

    async def history(self, prefix: str) -> int:
        changes = self.client.history(prefix=prefix)
        return len([change.new.value async for change in changes if change.new])

    async def mirror(self, prefix: str) -> int:
        async with self.client.mirror(prefix, type=Settings) as mirror:
            return len(mirror.current)

    async def follow(self, prefix: str) -> Callable[[], Awaitable[Settings]]:
        changes: asyncio.Queue[Settings] = asyncio.Queue()
        await self.client.mirror(prefix, type=Settings, on_change=changes.put_nowait).start()
        return changes.get

    async def revert(self, changeset: int) -> tuple[int, int]:
        done = await self.client.revert(changeset)
        return done.changeset, done.reverted
