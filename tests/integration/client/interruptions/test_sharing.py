"""Tasks, threads, nested blocks and event loops that share one object."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

import pytest

from kvorum.client import Conflict, Taken
from tests.integration.client.interruptions.application import TTL_S, Application
from tests.integration.client.interruptions.scenarios import RECIPES
from tests.integration.client.interruptions.sharing_model import (
    acquire_elsewhere,
    join,
    passes,
    revoke,
)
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
        with pytest.raises(RuntimeError, match="stands for one acquisition"):
            await settled(held.acquire())
        async with app.block(lock):
            assert (held.is_held, lock.is_held) == (False, True)
            assert (await passes(app, held), await passes(app, lock)) == (False, True)
            with pytest.raises(RuntimeError, match="already holds"):
                await settled(lock.acquire())
        await app.check_released()
        await app.close()

    app.run(main)


@pytest.mark.parametrize(
    "member", ["token", "still_held", "lease_id", "is_held", "lost", "release"]
)
def test_an_unknown_caller_is_told_the_remedy(member: str, app: Application) -> None:
    lock = app.client.lock("l")

    async def main() -> None:
        former = await acquire_elsewhere(app, lock)
        await revoke(app, former)
        successor = await acquire_elsewhere(app, lock)
        for _ in range(2):
            with pytest.raises(RuntimeError, match=r"lock 'l'.* the object that acquire\(\)"):
                await settled(getattr(lock, member)())
            assert (former.is_held, await passes(app, successor)) == (False, True)
            await settled(former.release())
        await settled(successor.release())
        assert (lock.is_held, await passes(app, lock)) == (False, False)
        await app.close()

    app.run(main)


def test_a_former_holder_does_not_pass_for_the_caller_that_it_has_started(app: Application) -> None:
    lock = app.client.lock("l")

    async def main() -> None:
        await settled(lock.acquire())
        await settled(lock.release())
        successor = await acquire_elsewhere(app, lock)
        assert (lock.is_held, await passes(app, lock)) == (False, False)
        await settled(lock.release())
        assert await passes(app, successor)
        await settled(successor.release())
        await app.close()

    app.run(main)


@pytest.mark.parametrize("releaser", ["nobody", "the successor", "another task"])
@pytest.mark.parametrize("name", ["lock", "campaign"])
def test_a_holder_is_told_that_another_task_has_acquired_in_its_place(
    name: str, releaser: str, app: Application
) -> None:
    shared = getattr(app.client, name)("l", ttl_s=TTL_S)
    successors = []

    async def release() -> None:
        await settled(shared.release())

    async def acquire_again() -> None:
        if releaser == "the successor":
            await release()
        successors.append(await settled(shared.acquire()))

    async def main() -> None:
        first = await settled(shared.acquire())
        await revoke(app, first)
        await app.until("it is lost", first.lost.is_set, TTL_S)
        if releaser == "another task":
            await join(app.spawn(release))
        await join(app.spawn(acquire_again))
        for member in ("is_held", "lost", "still_held", "release"):
            with pytest.raises(RuntimeError, match=r"in its place.* the object that acquire\(\)"):
                await settled(getattr(shared, member)())
        assert (first.is_held, await passes(app, successors[0])) == (False, True)
        await settled(successors[0].release())
        assert not shared.is_held
        await release()
        async with app.block(shared):
            assert shared.is_held
        await app.check_released()
        await app.close()

    app.run(main)


def test_helpers_of_the_only_caller_can_use_the_shared_object(app: Application) -> None:
    lock = app.client.lock("l")

    async def finish(is_first: bool) -> None:
        assert lock.is_held
        assert not is_first or await passes(app, lock)
        await settled(lock.release())

    async def main() -> None:
        for number in range(3):
            await settled(lock.acquire())
            await join(app.spawn(partial(finish, number == 0)))
            assert not app.node.leased_keys
        await app.close()

    app.run(main)


@pytest.mark.parametrize("ending", ["released", "lost", "exited"])
def test_a_helper_of_an_earlier_acquisition_gets_no_fence(ending: str, app: Application) -> None:
    lock = app.client.lock("l", ttl_s=TTL_S)

    async def work_too_long() -> None:
        if ending != "exited":
            await (settled(lock.release()) if ending == "released" else revoke(app, lock))
        await app.sleep(2 * TTL_S)
        for member in ("still_held", "token"):
            with pytest.raises(RuntimeError, match="a former holder"):
                getattr(lock, member)

    async def main() -> None:
        async with app.block(lock):
            helper = app.spawn(work_too_long)
            if ending != "exited":
                await app.until("it has ended", lambda: not lock.is_held, TTL_S)
        async with app.block(lock):
            await join(helper)
            assert await passes(app, lock)
        await app.close()

    app.run(main)


def test_a_caller_that_failed_to_acquire_releases_nothing(app: Application) -> None:
    lock = app.client.lock("l", wait_s=0)

    async def try_once() -> None:
        with pytest.raises(Taken):
            await settled(lock.acquire())
        assert not lock.is_held
        await settled(lock.release())

    async def main() -> None:
        async with app.block(lock):
            await join(app.spawn(try_once))
            assert await passes(app, lock)
        await app.close()

    app.run(main)


@pytest.mark.parametrize("kind", ["sync"])
def test_a_pool_thread_can_acquire_for_several_callers(app: Application) -> None:
    lock = app.client.lock("l")

    async def main() -> None:
        with ThreadPoolExecutor(1) as pool:
            former = pool.submit(lock.acquire).result()
            waiting = pool.submit(lock.acquire)
            await app.until("it waits", lambda: len(app.node.leased_keys) == 2, 1)
            await revoke(app, former)
            successor = waiting.result()
            pool.submit(lock.release).result()
            with pytest.raises(RuntimeError, match="a former holder"):
                await passes(app, lock)
        assert await passes(app, successor)
        successor.release()
        await app.close()

    app.run(main)


@pytest.mark.parametrize("kind", ["sync"])
@pytest.mark.parametrize("ending", ["released", "lost"])
def test_a_former_holder_gets_no_fence_through_a_pool(ending: str, app: Application) -> None:
    lock = app.client.lock("l")

    def write_in_block() -> bool:
        with lock:
            return app.client.txn(when=lock.still_held).succeeded

    async def main() -> None:
        with ThreadPoolExecutor(1) as pool, ThreadPoolExecutor(1) as other:
            former = pool.submit(lock.acquire).result()
            assert pool.submit(lambda: lock.token).result() == former.token
            if ending == "released":
                pool.submit(lock.release).result()
            else:
                await revoke(app, former)
            thread = pool if ending == "released" else other
            successor = thread.submit(lock.acquire).result()
            for member in ("still_held", "token"):
                for read in (
                    thread.submit(getattr, lock, member).result,
                    partial(getattr, lock, member),
                ):
                    with pytest.raises(RuntimeError, match=r"the object that acquire\(\)"):
                        read()
            assert await passes(app, successor)
            successor.release()
            former.release()
            assert pool.submit(write_in_block).result()
        await app.close()

    app.run(main)


@pytest.mark.parametrize("kind", ["sync"])
@pytest.mark.parametrize("name", ["lock", "semaphore"])
def test_any_thread_may_run_the_job_of_a_former_holder(name: str, app: Application) -> None:
    shared = getattr(app.client, name)("l")

    async def run_jobs() -> None:
        """Do what a pool of the application's own would do for two callers."""
        shared.acquire().release()
        successor = shared.acquire()
        with pytest.raises(RuntimeError, match="a former holder"):
            await passes(app, shared)
        shared.release()
        assert not successor.is_held

    async def main() -> None:
        await join(app.spawn(run_jobs))
        await app.close()

    app.run(main)


def test_a_block_releases_what_acquire_has_returned(app: Application) -> None:
    semaphore = app.client.semaphore("s", 2)

    async def main() -> None:
        async with app.block(await settled(semaphore.acquire())) as permit:
            assert (await passes(app, permit), len(app.node.leased_keys)) == (True, 1)
        assert not app.node.leased_keys
        await app.close()

    app.run(main)


def test_a_task_or_the_main_thread_gets_the_fence_of_each_acquisition(app: Application) -> None:
    lock = app.client.lock("l", wait_s=1)

    async def work() -> None:
        for _ in range(2):
            await settled(lock.acquire())
            assert await passes(app, lock)
            with pytest.raises(RuntimeError, match="already holds"):
                await settled(lock.acquire())
            await settled(lock.release())

    async def main() -> None:
        await settled((await acquire_elsewhere(app, lock)).release())
        await work()
        await app.close()

    app.run(main)


def test_a_nested_block_raises_instead_of_waiting_for_itself(app: Application) -> None:
    lock = app.client.lock("l")

    async def nest() -> None:
        async with app.block(lock), app.block(lock):
            pass

    async def main() -> None:
        assert "already holds" in str(await app.spawn(nest)())
        await settled(lock.acquire())
        with pytest.raises(RuntimeError, match="already holds"):
            await settled(lock.acquire())
        await settled(lock.release())
        await app.check_released()
        await app.close()

    app.run(main)


def test_another_caller_can_exit_the_only_open_block(app: Application) -> None:
    """A web framework can run each half of a context manager in any thread."""
    semaphore = app.client.semaphore("s", 2)
    block, permits = app.block(semaphore), []

    async def enter() -> None:
        permits.append(await block.__aenter__())

    async def leave() -> None:
        await block.__aexit__(None, None, None)

    async def main() -> None:
        for step in (enter, leave, enter, leave, enter, enter):
            await join(app.spawn(step))
        assert "several blocks are open" in str(await app.spawn(leave)())
        assert [permit.is_held for permit in permits] == [False, False, True, True]
        await app.block(permits[2]).__aexit__(None, None, None)
        await join(app.spawn(leave))
        await app.check_released()
        await app.close()

    app.run(main)


def test_a_block_that_has_released_early_leaves_the_next_holder_alone(app: Application) -> None:
    lock = app.client.lock("l")

    async def succeed() -> None:
        held = await settled(lock.acquire())
        await app.sleep(1)
        assert await passes(app, held)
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


def test_a_former_holder_stays_fenced_after_its_acquisition_has_ended(app: Application) -> None:
    async def release() -> None:
        await settled(lock.release())

    lock = app.client.lock("l", ttl_s=TTL_S, on_lost=app.callback(release))

    async def succeed() -> None:
        held = await settled(lock.acquire())
        await app.sleep(2 * TTL_S)
        assert await passes(app, held)
        await settled(lock.release())

    async def main() -> None:
        await settled(lock.acquire())
        successor = app.spawn(succeed)
        await app.until("it waits", lambda: len(app.node.leased_keys) == 2, 1)
        await revoke(app, lock)
        await app.sleep(TTL_S)
        assert (lock.is_held, await passes(app, lock)) == (False, False)
        with pytest.raises(RuntimeError, match="not held"):  # The callback has released it.
            lock.token  # noqa: B018  # reading it is the point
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
        with pytest.raises(RuntimeError, match="several tasks"):
            await passes(app, lock)

    async def main() -> None:
        async with lock:
            callers = [app.spawn(succeed), app.spawn(write_late)]
        assert [await outcome() for outcome in callers] == [None, None]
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


def test_a_leader_that_another_caller_has_replaced_gets_an_error(app: Application) -> None:
    leader = app.client.campaign("e", ttl_s=TTL_S)
    later = []

    async def campaign_again() -> None:
        await settled(leader.release())
        later.append(await settled(leader.acquire()))

    async def main() -> None:
        first = await settled(leader.acquire())
        assert await app.spawn(campaign_again)() is None
        for member in ("is_held", "still_held", "lost"):
            with pytest.raises(RuntimeError, match="acquired it again"):
                getattr(leader, member)
        with pytest.raises(RuntimeError, match="acquired it again"):
            await settled(leader.release())
        assert (first.is_held, later[0].is_held) == (False, True)
        await settled(later[0].release())
        assert not leader.is_held
        await app.close()

    app.run(main)
