"""Seeded runs of workers that share one lock, election or semaphore, while leases are revoked.

Each turn of a worker draws how it acquires, and which object it then uses. The model knows which
acquisition each worker really has, and checks that:

- no write is applied whose worker had lost its acquisition, or had released it;
- a valid holder is never fenced off, so no release has ended another worker's acquisition;
- the shared object works for the worker that acquired, but a thread's fence only in a block;
- no more workers hold a valid acquisition than the limit, and nothing stays held at the end.
"""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from random import Random
from typing import Any

from kvorum.client import AsyncClient, LeaseNotFound
from kvorum.client.txn import put
from tests.integration.client.interruptions.application import TTL_S, Application, Use
from tests.support.client.scripted import settled

TURNS = 3

SHARED = {
    "lock": (1, lambda client: client.lock("l", ttl_s=TTL_S)),
    "campaign": (1, lambda client: client.campaign("e", ttl_s=TTL_S)),
    "semaphore": (2, lambda client: client.semaphore("s", 2, ttl_s=TTL_S)),
}


async def acquire_elsewhere(app: Application, shared: Any) -> Any:
    """Acquire in a task of its own, or in a pool. Return the acquired object."""
    if isinstance(app.client, AsyncClient):
        return await asyncio.create_task(shared.acquire())
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(shared.acquire).result()


async def passes(app: Application, lock: Any) -> bool:
    return (await settled(app.client.txn(when=lock.still_held, then=put("state", 1)))).succeeded


async def revoke(app: Application, held: Any) -> None:
    await settled(app.client.leases.revoke(held.lease_id))


async def join(*callers: Use) -> None:
    for error in [await outcome() for outcome in callers]:
        if error is not None:
            raise error


@dataclass(eq=False)
class Turn:
    """What the model knows about one acquisition."""

    lease_id: str
    is_revoking: bool = False
    is_lost: bool = False


class Model:
    def __init__(self, app: Application, name: str, seed: int) -> None:
        self.app = app
        self.random = Random(seed)
        self.limit, create = SHARED[name]
        self.shared = create(app.client)
        self.working: list[Turn] = []
        self.workers_left = self.random.randint(self.limit + 1, 4)
        self.applied = 0
        self.fenced_off = 0

    async def run(self) -> None:
        try:
            workers = [self.app.spawn(self._work) for _ in range(self.workers_left)]
            await join(*workers, self.app.spawn(self._revoke_leases))
            await self.app.check_released()
        finally:
            await settled(self.app.client.close())

    async def _pause(self, longest_s: float) -> None:
        await self.app.sleep(self.random.uniform(0.01, longest_s))

    async def _revoke_leases(self) -> None:
        while self.workers_left:
            await self._pause(2)
            if self.working:
                turn = self.random.choice(self.working)
                turn.is_revoking = True
                with suppress(LeaseNotFound):
                    await settled(self.app.client.leases.revoke(turn.lease_id))
                turn.is_lost = True

    async def _work(self) -> None:
        try:
            for _ in range(TURNS):
                await self._pause(0.5)
                await self._take_turn()
        finally:
            self.workers_left -= 1

    async def _take_turn(self) -> None:
        how = self.random.choice(("block", "directly", "elsewhere"))
        uses_shared = how != "elsewhere" and self.random.random() < 0.7
        if how == "block":
            async with self.app.block(self.shared) as held:
                await self._write(lock := self.shared if uses_shared else held)
        else:
            is_own = how == "directly"
            held = await (settled(self.shared.acquire()) if is_own else self._acquire_elsewhere())
            try:
                lock = self.shared if uses_shared else held
                await self._write(lock if isinstance(self.app.client, AsyncClient) else held)
                await settled(lock.release())
                assert not held.is_held, "the release has left its acquisition held"
            finally:
                await settled(held.release())
        await self._pause(0.5)
        for former in (held, self.shared):
            with suppress(RuntimeError):  # It has only acquired elsewhere.
                assert not await passes(self.app, former), "a former holder has passed the fence"
        await settled(lock.release())

    async def _acquire_elsewhere(self) -> Any:
        return await acquire_elsewhere(self.app, self.shared)

    async def _write(self, lock: Any) -> None:
        self.working.append(turn := Turn(lock.lease_id))
        try:
            assert sum(not each.is_revoking for each in self.working) <= self.limit
            for _ in range(2):
                await self._pause(0.8)
                was_lost = turn.is_lost
                if await passes(self.app, lock):
                    assert not was_lost, "a former holder has passed the fence"
                    self.applied += 1
                else:
                    assert turn.is_revoking, "a valid holder was fenced off"
                    self.fenced_off += 1
        finally:
            self.working.remove(turn)
