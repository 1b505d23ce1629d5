"""Exercises the PyPI package aetcd, an asyncio gRPC client."""

import asyncio
import sys
from typing import Any

import aetcd

from tests.compat.etcd.programs.clients.asking import ask_to, user

WAIT_S = 60


def connected(endpoint: str) -> Any:
    host, port = endpoint.split(":")
    name, password = user()
    return aetcd.Client(host=host, port=int(port), timeout=WAIT_S, username=name, password=password)


async def store(client: Any) -> None:
    assert (await client.status()).version >= "3.5"
    await client.put(b"a", b"1")
    assert (await client.get(b"a")).value == b"1"
    compare = [client.transactions.version(b"b") == 0]
    success = [client.transactions.put(b"b", b"2")]
    assert (await client.transaction(compare=compare, success=success, failure=[]))[0]
    assert not (await client.transaction(compare=compare, success=success, failure=[]))[0]
    found = await client.get_range(b"a", b"c")
    assert [pair.value for pair in found] == [b"1", b"2"]


async def sessions(client: Any, other: Any) -> None:
    """Use a watch, a lease and a lock while the node is killed and restarted."""
    watch = await client.watch(b"watched")
    await client.put(b"watched", b"before")
    event = await anext(aiter(watch))
    assert event.kv.value == b"before"
    lease = await client.lease(WAIT_S)
    await client.put(b"leased", b"", lease=lease)
    lock = client.lock(b"one", ttl=WAIT_S)
    assert await lock.acquire()
    assert not await other.lock(b"one", ttl=WAIT_S).acquire(timeout=1)

    await asyncio.to_thread(ask_to, "kill")
    await other.put(b"watched", b"missed")
    await asyncio.to_thread(ask_to, "start")
    await client.close()
    await client.connect()
    watch = await client.watch(b"watched", start_revision=event.kv.mod_revision + 1)
    assert (await anext(aiter(watch))).kv.value == b"missed"
    assert await lock.is_acquired()
    assert await lease.keys() == [b"leased"]
    await lease.refresh()
    await lease.revoke()
    assert await client.get(b"leased") is None
    assert await lock.release()
    assert await other.lock(b"one", ttl=WAIT_S).acquire()


async def main() -> None:
    first, second = sys.argv[1:3]
    async with connected(first) as client, connected(second) as other:
        await store(client)
        await asyncio.wait_for(sessions(client, other), 2 * WAIT_S)


asyncio.run(main())
