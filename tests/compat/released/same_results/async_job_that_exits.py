"""A coroutine job ends its program with ``sys.exit(0)``, as any task does."""

import asyncio
import sys

from kvorum.client import AsyncClient

name = sys.argv[1]


async def job():
    print("ran")
    sys.exit(0)


async def main():
    await AsyncClient.from_env().leader_job(name, job).start()
    await asyncio.Event().wait()


asyncio.run(main())
