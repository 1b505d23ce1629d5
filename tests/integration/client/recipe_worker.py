"""An application that uses every recipe with both clients, and prints what happens as JSON lines.

Usage: python -m tests.integration.client.recipe_worker ENDPOINTS PREFIX NAME TTL_S

It finishes when the mirrored setting ``finish`` becomes true.
"""

import asyncio
import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from kvorum.client import AsyncClient, Client, ClientError
from kvorum.client.txn import put
from tests.support.client.scripted import call, entered

PACE_S = 0.2


@dataclass
class Config:
    a: int
    b: int
    finish: bool = False


class Worker:
    def __init__(self, kind: str, endpoints: str, prefix: str, name: str, ttl_s: str) -> None:
        made = Client if kind == "sync" else AsyncClient
        self.client: Any = made(endpoints, timeout_s=60, attempt_timeout_s=2)
        self.kind, self.prefix, self.name, self.ttl_s = kind, f"{prefix}/{kind}", name, float(ttl_s)

    def report(self, event: str, value: object = None) -> None:
        os.write(1, f"{json.dumps([self.kind, event, value])}\n".encode())

    async def run(self) -> None:
        client, prefix, ttl_s = self.client, self.prefix, self.ttl_s
        job = self.blocking_job if self.kind == "sync" else self.job
        async with (
            entered(client),
            entered(client.mirror(f"{prefix}/config", type=Config, heartbeat_s=1)) as config,
            entered(client.register(f"{prefix}/workers/{self.name}", self.name, ttl_s)),
        ):
            config.on_change(lambda new: self.report("config", [new.a, new.b]))
            leading = asyncio.create_task(call(client.run_as_leader, prefix, job, ttl_s=ttl_s))
            permit = client.semaphore(
                prefix, limit=2, ttl_s=ttl_s, on_lost=lambda: self.report("permit lost")
            )
            acquiring = asyncio.create_task(self.acquire(permit))
            tick = 0
            while not config.current.finish:
                await self.count(tick := tick + 1)
                await asyncio.sleep(PACE_S)
            if acquiring.done():
                self.report("permit valid", bool(await call(client.txn, when=permit.still_held)))
                await call(permit.release)
            await acquiring
            await call(permit.release)
        await leading

    async def acquire(self, permit: Any) -> None:
        await call(permit.acquire)
        self.report("permit")

    async def count(self, tick: int) -> None:
        client, prefix = self.client, self.prefix
        self.report("once", [tick, await call(client.once, prefix, tick)])
        self.report("increment", await call(client.increment, f"{prefix}/counter"))
        self.report("update", await call(client.update, f"{prefix}/sum", lambda n: n + 1, 0))

    def fenced_write(self, leadership: Any) -> Any:
        write = put(f"{self.prefix}/fenced", leadership.token)
        return self.client.txn(when=leadership.still_held, then=write, timeout_s=1)

    def blocking_job(self, leadership: Any) -> None:
        self.report("leading")
        while not leadership.lost.wait(PACE_S):
            with suppress(ClientError):
                self.fenced_write(leadership)
        self.report("stopped")
        with suppress(ClientError):  # A careless job writes once more.
            self.fenced_write(leadership)

    async def job(self, leadership: Any) -> None:
        self.report("leading")
        try:
            while True:
                await asyncio.sleep(PACE_S)
                with suppress(ClientError):
                    await self.fenced_write(leadership)
        finally:
            self.report("stopped")
            with suppress(ClientError):
                await self.fenced_write(leadership)


async def main() -> None:
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(8))
    await asyncio.gather(*(Worker(kind, *sys.argv[1:]).run() for kind in ("sync", "async")))


if __name__ == "__main__":
    asyncio.run(main())
