"""Tasks, threads, nested blocks and event loops that share one object."""

import asyncio
from functools import partial
from typing import Any

import pytest

from kvorum.client import Taken
from tests.integration.client.interruptions.application import TTL_S, Application
from tests.integration.client.interruptions.scenarios import RECIPES
from tests.support.client.scripted import settled

SHARED = {
    "lock": (1, lambda client, _: client.lock("l")),
    "lock with a lease": (1, lambda client, lease: client.lock("l", lease=lease)),
    "campaign": (1, lambda client, _: client.campaign("e")),
    "semaphore": (3, lambda client, _: client.semaphore("s", 3)),
}


@pytest.mark.parametrize("name", SHARED)
def test_callers_take_turns_with_their_own_tokens(name: str, app: Application) -> None:
    limit, create = SHARED[name]
    inside: set[int] = set()
    crowds: dict[int, int] = {}

    async def use(shared: Any) -> None:
        async with app.block(shared) as held:
            inside.add(token := held.token)
            crowds[token] = len(inside)
            await app.sleep(0.1 * len(crowds))
            assert (shared.token, shared.is_held, shared.lost) == (token, True, held.lost)
            assert (await settled(app.client.txn(when=shared.still_held))).succeeded
            inside.remove(token)

    async def main() -> None:
        async with app.block(app.client.lease(TTL_S)) as lease:
            shared = create(app.client, lease)
            callers = [app.spawn(partial(use, shared)) for _ in range(5)]
            assert [await outcome() for outcome in callers] == [None] * 5
            assert (shared.is_held, app.node.leased_keys) == (False, [])
        await app.close()

    app.run(main)
    assert (len(crowds), max(crowds.values())) == (5, limit)


def test_a_holder_that_has_lost_a_shared_lock_leaves_its_successor_alone(app: Application) -> None:
    lock = app.client.lock("l", ttl_s=TTL_S)

    async def succeed() -> None:
        async with app.block(lock):
            await app.sleep(2 * TTL_S)
            assert (await settled(app.client.txn(when=lock.still_held))).succeeded

    async def main() -> None:
        async with app.block(lock):
            successor = app.spawn(succeed)
            await settled(app.client.leases.revoke(lock.lease_id))
            await app.sleep(TTL_S)
            assert not lock.is_held
            assert not (await settled(app.client.txn(when=lock.still_held))).succeeded
            await settled(lock.release())
        assert await successor() is None
        await app.check_released()
        await app.close()

    app.run(main)


def test_other_callers_can_release_the_permits_of_one(app: Application) -> None:
    semaphore = app.client.semaphore("s", 2, wait_s=0.2)

    async def release() -> None:
        await settled(semaphore.release())

    async def main() -> None:
        for _ in range(2):
            await settled(semaphore.acquire())
        with pytest.raises(Taken):
            await settled(semaphore.acquire())
        for left in (1, 0):
            assert await app.spawn(release)() is None
            assert len(app.node.leased_keys) == left
        await app.close()

    app.run(main)


@pytest.mark.parametrize("name", ["lease", "job"])
def test_the_last_block_ends_a_lease_or_job(name: str, app: Application) -> None:
    shared = app.client.lease(TTL_S) if name == "lease" else RECIPES[name][0](app)

    async def use(seconds: float) -> None:
        async with app.block(shared):
            async with app.block(shared):
                await app.until("it has a lease", lambda: app.node.leases, 1)
                leases = app.node.leases
            await app.sleep(seconds)
            assert app.node.leases == leases

    async def main() -> None:
        callers = [app.spawn(partial(use, seconds)) for seconds in (1, 2 * TTL_S)]
        assert [await outcome() for outcome in callers] == [None, None]
        assert not app.node.leases
        await app.close()

    app.run(main)


@pytest.mark.parametrize("kind", ["async"])
@pytest.mark.parametrize("name", RECIPES)
def test_start_moves_a_recipe_from_a_loop_that_is_not_running(name: str, app: Application) -> None:
    create, check = RECIPES[name]
    recipe = create(app)

    async def use() -> None:
        await recipe.start()
        await app.sleep(2 * TTL_S)
        await check(app, recipe)

    with asyncio.Runner() as first:
        first.run(use())
        app.run(use)
        assert not app.node.leased_keys
        first.run(use())
    assert not app.node.leased_keys


@pytest.mark.parametrize("kind", ["async"])
@pytest.mark.parametrize("name", RECIPES)
def test_another_loop_can_use_and_stop_a_running_recipe(
    name: str, app: Application, caplog: pytest.LogCaptureFixture
) -> None:
    create, check = RECIPES[name]
    recipe = create(app)

    async def use() -> None:
        await check(app, await recipe.start())
        await recipe.stop()
        assert not app.node.leased_keys

    async def main() -> None:
        await check(app, await recipe.start())
        await asyncio.to_thread(asyncio.run, use())
        await app.close()

    app.run(main)
    assert not caplog.messages
