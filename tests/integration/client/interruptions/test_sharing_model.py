"""Seeded runs of workers that share one lock, election or semaphore, while leases are revoked.

Each turn of a worker draws how it acquires, which object it then uses, and where it uses it. The
model knows which acquisition each worker really has, and checks that:

- no write is applied whose worker had lost its acquisition;
- no more workers hold a valid acquisition than the limit;
- workers that use only the returned objects never disturb each other;
- nothing stays held at the end, unless the client has warned of it.
"""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from random import Random
from typing import Any

import pytest

from kvorum.client import AsyncClient, LeaseNotFound, Taken
from kvorum.client.txn import put
from tests.integration.client.interruptions.application import TTL_S, Application
from tests.support.client.scripted import settled

TURNS = 3
WAIT_S = 4
"""Bounds the wait for an acquisition that is left behind if callers mix both ways to release."""

SHARED = {
    "lock": (1, lambda client, **options: client.lock("l", **options)),
    "campaign": (1, lambda client, **options: client.campaign("e", **options)),
    "semaphore": (2, lambda client, **options: client.semaphore("s", 2, **options)),
}


@dataclass(eq=False)
class Turn:
    """What the model knows about one acquisition."""

    held: Any
    lease_id: str
    is_lost: bool = False


class Model:
    def __init__(
        self, app: Application, name: str, seed: int, log: pytest.LogCaptureFixture
    ) -> None:
        self.app = app
        self.log = log
        self.random = Random(seed)
        self.limit, create = SHARED[name]
        self.shared = create(app.client, ttl_s=TTL_S, wait_s=WAIT_S)
        self.is_async = isinstance(app.client, AsyncClient)
        self.style = ("returned", "shared", "mixed")[seed % 3]
        """Which object the workers use after acquiring."""
        self.pool = ThreadPoolExecutor(8)
        self.working: list[Turn] = []
        self.workers_left = 0
        self.applied = 0
        self.fenced_off = 0

    async def run(self) -> None:
        self.workers_left = self.random.randint(self.limit + 1, 4)
        callers = [self.app.spawn(self._work) for _ in range(self.workers_left)]
        callers.append(self.app.spawn(self._revoke_leases))
        errors = [await outcome() for outcome in callers]
        self.pool.shutdown()
        for error in errors:
            if error is not None:
                raise error
        if self.style == "returned" or "may stay held" not in self.log.text:
            assert not self.app.node.leased_keys
        await settled(self.app.client.close())
        await self.app.until("the leases expire", lambda: not self.app.node.leases, 2 * TTL_S)

    async def _pause(self, longest_s: float) -> None:
        await self.app.sleep(self.random.uniform(0.01, longest_s))

    async def _revoke_leases(self) -> None:
        while self.workers_left:
            await self._pause(2)
            if self.working:
                turn = self.random.choice(self.working)
                with suppress(LeaseNotFound):
                    await settled(self.app.client.leases.revoke(turn.lease_id))
                    turn.is_lost = True

    async def _work(self) -> None:
        try:
            for _ in range(TURNS):
                await self._pause(0.5)
                with suppress(Taken):
                    await self._take_turn()
        finally:
            self.workers_left -= 1

    async def _take_turn(self) -> None:
        how = self.random.choice(("block", "directly", "elsewhere", "elsewhere"))
        if how == "block":
            async with self.app.block(self.shared) as held:
                turn = self._begin(held)
                await self._write(turn, self._choose_object(turn))
                self.working.remove(turn)
            return
        turn = await (self._acquire() if how == "directly" else self._acquire_elsewhere())
        finish = partial(self._write_and_release, turn, self._choose_object(turn))
        if self.random.random() < 0.7:
            await finish()
        elif error := await self.app.spawn(finish)():  # Hands the object over.
            raise error

    async def _acquire(self) -> Turn:
        return self._begin(await settled(self.shared.acquire()))

    async def _acquire_elsewhere(self) -> Turn:
        """Acquire in a task, as ``wait_for`` does on Python 3.11, or in a pool's thread."""
        if self.is_async:
            return await asyncio.wait_for(asyncio.create_task(self._acquire()), 2 * WAIT_S)
        return self.pool.submit(lambda: self._begin(self.shared.acquire())).result()

    def _begin(self, held: Any) -> Turn:
        turn = Turn(held, held.lease_id)
        self.working.append(turn)
        assert sum(not each.is_lost for each in self.working) <= self.limit
        return turn

    def _choose_object(self, turn: Turn) -> Any:
        style = self.style
        if style == "mixed":
            style = self.random.choice(("returned", "shared"))
        return turn.held if style == "returned" else self.shared

    async def _in_pool(self, function: Any) -> Any:
        future = self.pool.submit(function)
        return await asyncio.wrap_future(future) if self.is_async else future.result()

    async def _write(self, turn: Turn, lock: Any) -> None:
        for _ in range(2):
            await self._pause(0.8)
            was_lost = turn.is_lost
            if self.random.random() < 0.3:
                fence = await self._in_pool(lambda: lock.still_held)
            else:
                fence = lock.still_held
            result = await settled(self.app.client.txn(when=fence, then=put("state", 1)))
            if result.succeeded:
                assert not was_lost, "a former holder has passed the fence"
                self.applied += 1
            else:
                assert turn.is_lost or self.style != "returned", "a valid holder was fenced off"
                self.fenced_off += 1

    async def _write_and_release(self, turn: Turn, lock: Any) -> None:
        await self._write(turn, lock)
        self.working.remove(turn)
        if self.is_async or self.random.random() < 0.7:
            await settled(lock.release())
        else:
            await self._in_pool(lock.release)


@pytest.mark.parametrize(
    "seeds", [range(6), pytest.param(range(6, 60), marks=pytest.mark.long)], ids=("few", "many")
)
@pytest.mark.parametrize("name", SHARED)
def test_no_former_holder_writes(
    name: str, seeds: range, new_application: Any, caplog: pytest.LogCaptureFixture
) -> None:
    models = []
    for seed in seeds:
        caplog.clear()
        model = Model(new_application(), name, seed, caplog)
        models.append(model)
        try:
            model.app.run(model.run)
        except BaseException as error:
            error.add_note(f"the seed was {seed}")
            raise
    assert sum(model.applied for model in models) > len(seeds)
    assert sum(model.fenced_off for model in models) > len(seeds)
