"""Tasks that start together share a lock or a permit, and lose no update."""

import asyncio
import sys

from kvorum.client import AsyncClient

name = sys.argv[1]


async def count(client, guard):
    async with guard:
        await client.put(name, await client.value(name, 0) + 1)


async def main():
    async with AsyncClient.from_env() as client:
        for guard in (client.lock(name), client.semaphore(name, 1)):
            await asyncio.gather(*(count(client, guard) for _ in range(3)))
            print(await client.value(name), guard.is_held)


asyncio.run(main())
