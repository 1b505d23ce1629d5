"""Tasks, threads, nested blocks and event loops that share one object."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

import pytest

from kvorum.client import AsyncClient, Conflict, Taken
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


async def acquire_elsewhere(app: Application, shared: Any) -> Any:
    """Acquire as ``wait_for`` does on Python 3.11, or in a pool. Return the acquired object."""
    if isinstance(app.client, AsyncClient):
        return await asyncio.create_task(shared.acquire())
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(shared.acquire).result()


async def passes(app: Application, lock: Any) -> bool:
    return (await settled(app.client.txn(when=[lock.still_held]))).succeeded


async def revoke(app: Application, held: Any) -> None:
    await settled(app.client.leases.revoke(held.lease_id))


def test_the_returned_object_stands_for_one_acquisition(app: Application) -> None:
    semaphore = app.client.semaphore("s", 2)

    async def main() -> None:
        first = await settled(semaphore.acquire())
        second = await settled(semaphore.acquire())
        for _ in range(2):
            await settled(first.release())
            assert (first.is_held, second.is_held) == (False, True)
        third = await settled(semaphore.acquire())
        assert [await passes(app, each) for each in (first, second, third)] == [False, True, True]
        await settled(second.release())
        await settled(third.release())
        await app.check_released()
        await app.close()

    app.run(main)


def test_an_unshared_lock_and_its_returned_object_agree(app: Application) -> None:
    lock = app.client.campaign("e", "first")
    lost = lock.lost

    async def main() -> None:
        held = await acquire_elsewhere(app, lock)
        await settled(held.proclaim("second"))
        assert (lock.value, lock.token, lock.lost, held.lost) == ("second", held.token, lost, lost)
        await settled(lock.release())
        assert not held.is_held
        async with app.block(held):
            assert (held.is_held, lock.is_held, lock.lost) == (True, True, lost)
            assert await passes(app, held)
            with pytest.raises(RuntimeError, match="already holds"):
                await settled(lock.acquire())
        await app.check_released()
        await app.close()

    app.run(main)


@pytest.mark.parametrize("name", ["lock", "campaign"])
def test_an_unknown_caller_is_fenced_until_the_former_holder_has_released(
    name: str, app: Application
) -> None:
    lock = SHARED[name][1](app.client, None)

    async def main() -> None:
        former = await acquire_elsewhere(app, lock)
        old_token = former.token
        await revoke(app, former)
        successor = await acquire_elsewhere(app, lock)
        for _ in range(2):
            assert (lock.is_held, lock.lost.is_set(), lock.token) == (False, True, old_token)
            assert (await passes(app, lock), await passes(app, successor)) == (False, True)
            await settled(lock.release())
        assert not app.node.leased_keys
        await acquire_elsewhere(app, lock)
        assert (lock.is_held, await passes(app, lock)) == (True, True)
        await settled(lock.release())
        await app.close()

    app.run(main)


def test_an_unknown_caller_releases_a_lost_permit_first_and_then_the_oldest(
    app: Application,
) -> None:
    semaphore = app.client.semaphore("s", 3)

    async def main() -> None:
        oldest, lost, newest = [await acquire_elsewhere(app, semaphore) for _ in range(3)]
        any_lost = semaphore.lost
        assert await passes(app, semaphore)
        await revoke(app, lost)
        assert not await passes(app, semaphore)
        await settled(semaphore.release())  # Before a keep-alive has noticed the loss.
        assert (oldest.is_held, lost.is_held, newest.is_held) == (True, False, True)
        assert any_lost.is_set()
        await settled(semaphore.release())
        assert (oldest.is_held, newest.is_held) == (False, True)
        await acquire_elsewhere(app, semaphore)
        await settled(semaphore.release())
        assert not await passes(app, semaphore), "the former holder may be the last one working"
        await settled(semaphore.release())
        for _ in range(2):
            await acquire_elsewhere(app, semaphore)
        await settled(semaphore.release())
        assert await passes(app, semaphore)
        await settled(semaphore.release())
        await app.check_released()
        await app.close()

    app.run(main)


@pytest.mark.parametrize("kind", ["sync"])
def test_a_pool_thread_does_not_own_what_its_earlier_job_acquired(app: Application) -> None:
    lock = app.client.lock("l")

    async def main() -> None:
        await revoke(app, lock.acquire())
        with ThreadPoolExecutor(1) as pool:
            successor = pool.submit(lock.acquire).result()
            fence = pool.submit(lambda: lock.still_held).result()
            assert not app.client.txn(when=fence).succeeded
            pool.submit(lock.release).result()
        assert await passes(app, successor)
        successor.release()
        await app.close()

    app.run(main)


def test_a_block_that_has_released_early_leaves_the_next_holder_alone(app: Application) -> None:
    lock = app.client.lock("l")

    async def succeed() -> None:
        await settled(lock.acquire())
        await app.sleep(1)
        assert await passes(app, lock)
        await settled(lock.release())

    async def main() -> None:
        async with app.block(lock):
            await settled(lock.release())
            successor = app.spawn(succeed)
            await app.sleep(0.5)
            assert not await passes(app, lock)
            await settled(lock.release())
        assert await successor() is None
        async with app.block(lock):
            await settled(lock.release())
            await settled(lock.acquire())
            assert await passes(app, lock)
        await app.check_released()
        await app.close()

    app.run(main)


def test_a_lost_block_completes_the_release_of_an_unknown_successor(app: Application) -> None:
    lock = app.client.lock("l")

    async def succeed() -> None:
        await app.sleep(0.5)
        await acquire_elsewhere(app, lock)
        await settled(lock.release())

    async def main() -> None:
        successor = app.spawn(succeed)
        async with app.block(lock):
            await revoke(app, lock)
            assert await successor() is None
            assert app.node.leased_keys
            assert not await passes(app, lock)
        await app.check_released()
        await app.close()

    app.run(main)


def test_a_former_holder_stays_fenced_after_its_acquisition_has_ended(app: Application) -> None:
    async def release() -> None:
        await settled(lock.release())

    lock = app.client.lock("l", ttl_s=TTL_S, on_lost=app.callback(release))

    async def succeed() -> None:
        await settled(lock.acquire())
        await app.sleep(2 * TTL_S)
        assert await passes(app, lock)
        await settled(lock.release())

    async def main() -> None:
        await settled(lock.acquire())
        successor = app.spawn(succeed)
        await revoke(app, lock)
        await app.sleep(TTL_S)
        assert (lock.is_held, await passes(app, lock)) == (False, False)
        await settled(lock.release())
        assert (lock.is_held, await passes(app, lock)) == (False, False)
        assert await successor() is None
        await app.check_released()
        await app.close()

    app.run(main)


@pytest.mark.parametrize("kind", ["async"])
def test_a_task_that_outlives_its_parents_block_is_fenced(app: Application) -> None:
    lock = app.client.lock("l")

    async def succeed() -> None:
        async with lock:
            await app.sleep(2)

    async def write_late() -> None:
        await app.sleep(1)
        assert not await passes(app, lock)

    async def main() -> None:
        async with lock:
            callers = [app.spawn(succeed), app.spawn(write_late)]
        assert [await outcome() for outcome in callers] == [None, None]
        await app.close()

    app.run(main)


def test_a_block_can_acquire_again_elsewhere_and_exit_on_either_object(app: Application) -> None:
    lock = app.client.lock("l")

    async def main() -> None:
        held = await app.block(lock).__aenter__()
        await app.block(held).__aexit__(None, None, None)
        async with app.block(lock):
            await settled(lock.release())
            await acquire_elsewhere(app, lock)
            assert await passes(app, lock)
        await app.check_released()
        await app.close()

    app.run(main)


def test_a_former_leader_cannot_proclaim_for_a_successor_with_its_lease(app: Application) -> None:
    async def main() -> None:
        async with app.block(app.client.lease(TTL_S)) as lease:
            former = await settled(app.client.campaign("e", lease=lease).acquire())
            await settled(app.client.elections.release("e", lease.id))
            async with app.block(app.client.campaign("e", "new", lease=lease)):
                with pytest.raises(Conflict):
                    await settled(former.proclaim("old"))
                assert (await settled(app.client.elections.show("e"))).holder.value == "new"
        await app.close()

    app.run(main)


def test_holders_of_one_lease_queue_in_order(app: Application) -> None:
    order: list[int] = []

    async def use(lock: Any, number: int) -> None:
        await app.sleep(0.001 * number)
        for _ in range(3):
            async with app.block(lock):
                order.append(number)
                await app.sleep(0.01)

    async def main() -> None:
        async with app.block(app.client.lease(TTL_S)) as lease:
            lock = app.client.lock("l", lease=lease)
            callers = [app.spawn(partial(use, lock, number)) for number in range(4)]
            assert [await outcome() for outcome in callers] == [None] * 4
        await app.close()

    app.run(main)
    assert order == [0, 1, 2, 3] * 3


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
