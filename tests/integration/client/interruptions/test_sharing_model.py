"""Seeded runs of workers that share one lock, election or semaphore, while leases are revoked.

Each turn of a worker draws how it acquires, which object it then uses, and where it uses it. The
model knows which acquisition each worker really has, and checks that:

- no write is applied whose worker had lost its acquisition, or had released it;
- a second release ends no other worker's block;
- no more workers hold a valid acquisition than the limit;
- workers that use only the returned objects never disturb each other;
- nothing stays held at the end, unless the client has warned of it.

The programs in ``sharing_programs`` add the orders of events that random turns rarely reach.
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
from tests.integration.client.interruptions import sharing_programs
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
    how: str
    is_lost: bool = False
    is_over: bool = False
    """Whether the worker's release has returned."""

    @property
    def has_ended(self) -> bool:
        """Whether the client has released it."""
        try:
            return not self.held.token
        except RuntimeError:
            return True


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
        self.turns: list[Turn] = []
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
                try:
                    with suppress(Taken):
                        await self._take_turn()
                except RuntimeError as error:
                    await self._release_what_was_left(error)
        finally:
            self.workers_left -= 1

    async def _release_what_was_left(self, error: RuntimeError) -> None:
        """Follow the error of a worker whose last acquisition has stayed held.

        An unknown caller that released for it has ended another worker's lost acquisition instead.
        When that worker releases, the client cannot know that this one is no longer in use.
        """
        if "already holds" not in str(error):
            raise error
        assert self.style != "returned"
        assert "may stay held" in self.log.text
        await settled(self.shared.release())

    async def _take_turn(self) -> None:
        how = self.random.choice(("block", "directly", "elsewhere", "elsewhere"))
        if how == "block":
            async with self.app.block(self.shared) as held:
                turn = self._begin(held, how)
                await self._write(turn, self._choose_object(turn))
                self.working.remove(turn)
            turn.is_over = True
            await self._act_as_former_holder(turn)
            return
        turn = await (self._acquire(how) if how == "directly" else self._acquire_elsewhere())
        finish = partial(self._write_and_release, turn, self._choose_object(turn))
        if self.random.random() < 0.7:
            await finish()
        elif error := await self.app.spawn(finish)():  # Hands the object over.
            raise error
        turn.is_over = True
        if how == "directly":
            await self._act_as_former_holder(turn)

    async def _act_as_former_holder(self, turn: Turn) -> None:
        """Write with the shared object's fence after the release, and release a second time."""
        if any(earlier.is_over and not earlier.has_ended for earlier in self.turns):
            return  # An unknown caller has ended another one instead, so this worker may hold.
        await self._pause(0.5)
        fence = self.shared.still_held
        result = await settled(self.app.client.txn(when=fence, then=put("state", 1)))
        if result.succeeded:
            # A pool's thread that acquires next could be acting for this worker.
            successor = self.turns[self.turns.index(turn) + 1]
            assert not self.is_async, "a former holder has passed the fence"
            assert successor.how == "elsewhere", "a former holder has passed the fence"
        # Outside a block, a second release cannot be told from one for another worker.
        running = [other for other in self.turns if not (other.is_over and other.has_ended)]
        if len(running) == 1 and running[0].how == "block":
            [block] = running
            await settled(self.shared.release())
            if block in self.working and not block.is_lost:
                assert block.held.is_held, "a second release has ended a block"

    async def _acquire(self, how: str) -> Turn:
        return self._begin(await settled(self.shared.acquire()), how)

    async def _acquire_elsewhere(self) -> Turn:
        """Acquire in a task, as ``wait_for`` does on Python 3.11, or in a pool's thread."""
        if self.is_async:
            task = asyncio.create_task(self._acquire("elsewhere"))
            return await asyncio.wait_for(task, 2 * WAIT_S)
        return self.pool.submit(lambda: self._begin(self.shared.acquire(), "elsewhere")).result()

    def _begin(self, held: Any, how: str) -> Turn:
        turn = Turn(held, held.lease_id, how)
        self.turns.append(turn)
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
            has_another = self._is_of_a_permit_left_held(fence)
            result = await settled(self.app.client.txn(when=fence, then=put("state", 1)))
            if result.succeeded:
                assert not was_lost or has_another, "a former holder has passed the fence"
                self.applied += 1
            else:
                assert turn.is_lost or self.style != "returned", "a valid holder was fenced off"
                self.fenced_off += 1

    def _is_of_a_permit_left_held(self, fence: Any) -> bool:
        """Return whether a worker is using its earlier permit, which has stayed held."""
        if self.limit == 1 or "may stay held" not in self.log.text:
            return False
        left = [turn.held for turn in self.turns if turn.is_over and turn.held.is_held]
        return any(held.still_held == fence for held in left)

    async def _write_and_release(self, turn: Turn, lock: Any) -> None:
        await self._write(turn, lock)
        self.working.remove(turn)
        if self.is_async or self.random.random() < 0.7:
            await settled(lock.release())
        else:
            await self._in_pool(lock.release)


@pytest.mark.parametrize(
    "seeds", [range(3), pytest.param(range(3, 60), marks=pytest.mark.long)], ids=("few", "many")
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


@pytest.mark.parametrize("program", sharing_programs.PROGRAMS)
@pytest.mark.parametrize(
    "name",
    [
        "lock",
        pytest.param("campaign", marks=pytest.mark.long),
        pytest.param("semaphore", marks=pytest.mark.long),
    ],
)
def test_a_program_with_the_shared_object(name: str, program: str, app: Application) -> None:
    sharing_programs.run(app, program, sharing_programs.EXCLUSIVE[name])
