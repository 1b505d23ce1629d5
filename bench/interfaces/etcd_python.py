"""The drivers of etcd's Python clients.

A process imports only one client, because those for gRPC register the same protobuf types.
"""

from collections.abc import AsyncIterator, Sequence
from importlib import import_module
from typing import Any

from bench.interfaces.loads import Job
from bench.interfaces.worker import Library

type Pairs = Sequence[tuple[str, str]]
LOCK_TTL_S = 3600
"""These clients never revoke a lock's lease, and its expiry would slow etcd down in a later row."""
_OPTIONS = {"grpc.max_receive_message_length": -1}


def _json(value: str) -> bytes:
    return f'"{value}"'.encode()


class Pyetcd(Library):
    """The package ``etcd-sdk-python``."""

    program = """
import pyetcd
with pyetcd.client(host, port) as client:
    client.put(key, value)
"""

    def __init__(self, job: Job) -> None:
        super().__init__(job)
        connect = import_module("pyetcd").client
        self.client = connect(self.host, self.port, grpc_options=list(_OPTIONS.items()))
        self.txn = self.client.transactions

    async def put(self, key: str, value: str) -> None:
        self.client.put(key, _json(value))

    async def get(self, key: str) -> Any:
        return self.client.get(key)[0]

    async def swap(self, key: str, value: str) -> Any:
        unchanged = self.txn.mod(key) == self.client.get(key)[1].mod_revision
        return self.client.transaction([unchanged], [self.txn.put(key, _json(value))], [])[0]

    async def transaction(self, pairs: Pairs) -> Any:
        puts = [self.txn.put(key, _json(value)) for key, value in pairs]
        return self.client.transaction([self.txn.version(pairs[0][0]) > 0], puts, [])[0]

    async def lease(self, pairs: Pairs) -> None:
        lease = self.client.lease(60)
        puts = [self.txn.put(key, _json(value), lease) for key, value in pairs]
        self.client.transaction([], puts, [])
        lease.revoke()

    async def lock(self, name: str) -> Any:
        lock = self.client.lock(name, LOCK_TTL_S)
        return lock.acquire(timeout=None) and lock.release()

    async def values(self, prefix: str) -> list[bytes]:
        return [value for value, _ in self.client.get_prefix(prefix)]

    async def watch(self, prefix: str, revision: int) -> AsyncIterator[int]:
        responses, cancel = self.client.watch_prefix_response(prefix, start_revision=revision)
        try:
            for response in responses:
                yield len([event.value for event in response.events])
        finally:
            cancel()


class Aetcd(Library):
    is_async = True
    program = """
import asyncio
import aetcd
async def main():
    async with aetcd.Client(host, port) as client:
        await client.put(key.encode(), value.encode())
asyncio.run(main())
"""

    def __init__(self, job: Job) -> None:
        super().__init__(job)
        self.client = import_module("aetcd").Client(self.host, self.port, options=_OPTIONS)
        self.txn = self.client.transactions

    async def put(self, key: str, value: str) -> None:
        await self.client.put(key.encode(), _json(value))

    async def get(self, key: str) -> Any:
        return (await self.client.get(key.encode())).value

    async def swap(self, key: str, value: str) -> Any:
        name = key.encode()
        unchanged = self.txn.mod(name) == (await self.client.get(name)).mod_revision
        return (await self.client.transaction([unchanged], [self.txn.put(name, _json(value))], []))[
            0
        ]

    async def transaction(self, pairs: Pairs) -> Any:
        exists = self.txn.version(pairs[0][0].encode()) > 0
        puts = [self.txn.put(key.encode(), _json(value)) for key, value in pairs]
        return (await self.client.transaction([exists], puts, []))[0]

    async def lease(self, pairs: Pairs) -> None:
        lease = await self.client.lease(60)
        puts = [self.txn.put(key.encode(), _json(value), lease) for key, value in pairs]
        await self.client.transaction([], puts, [])
        await lease.revoke()

    async def lock(self, name: str) -> Any:
        lock = self.client.lock(name.encode(), LOCK_TTL_S)
        return await lock.acquire(timeout=None) and await lock.release()

    async def values(self, prefix: str) -> list[bytes]:
        return [item.value for item in await self.client.get_prefix(prefix.encode())]

    async def watch(self, prefix: str, revision: int) -> AsyncIterator[int]:
        events = await self.client.watch_prefix(prefix.encode(), start_revision=revision)
        try:
            async for event in events:
                yield 1 if event.kv.value else 0
        finally:
            await events.cancel()


class Etcd3gw(Library):
    """A client of the JSON gateway, which competes only where it does not have to load gRPC."""

    program = """
import etcd3gw
etcd3gw.client(host, port, api_path="/v3/").put(key, value)
"""
