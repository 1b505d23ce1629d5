"""Programs that use only the shared object of a lock, election or semaphore with one holder.

They show when an acquisition continues an earlier one, and what a second ``release()`` may end.
The model test runs them with both clients, and so does the kit of the sharing mutants.
"""

import asyncio
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

from kvorum.client import AsyncClient
from tests.integration.client.interruptions.application import TTL_S, Application, Use
from tests.support.client.scripted import settled

Create = Callable[..., Any]
Program = Callable[[Application, Create], Coroutine[Any, Any, None]]

EXCLUSIVE: dict[str, Create] = {
    "lock": lambda client, **options: client.lock("l", ttl_s=TTL_S, **options),
    "campaign": lambda client, **options: client.campaign("e", ttl_s=TTL_S, **options),
    "semaphore": lambda client, **options: client.semaphore("s", 1, ttl_s=TTL_S, **options),
}
PROGRAMS: dict[str, Program] = {}


def program(function: Program) -> Program:
    PROGRAMS[function.__name__] = function
    return function


def run(app: Application, name: str, create: Create) -> None:
    """Run a program, and check that it leaves nothing held."""

    async def main() -> None:
        try:
            await PROGRAMS[name](app, create)
            await app.check_released()
        finally:
            await settled(app.client.close())

    app.run(main)


async def acquire(_app: Application, shared: Any) -> Any:
    return await settled(shared.acquire())


async def acquire_elsewhere(app: Application, shared: Any) -> Any:
    """Acquire as ``wait_for`` does on Python 3.11, or in a pool."""
    if isinstance(app.client, AsyncClient):
        return await asyncio.create_task(shared.acquire())
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(shared.acquire).result()


def spawn_in_pool(app: Application, use: Use) -> Use:
    """Like ``app.spawn``, but the sync client's code runs as the job of a thread pool."""
    if isinstance(app.client, AsyncClient):
        return app.spawn(use)
    pool = ThreadPoolExecutor(1)
    future = pool.submit(app.callback(use))

    async def join() -> BaseException | None:
        pool.shutdown()
        return future.exception()

    return join


async def join(*callers: Use) -> None:
    for error in [await outcome() for outcome in callers]:
        if error is not None:
            raise error


async def wait_for(app: Application, event: threading.Event) -> None:
    await app.until("the other caller has taken its step", event.is_set, 4 * TTL_S)


async def check_holds(app: Application, shared: Any, *, holds: bool) -> None:
    fence = shared.still_held
    passes = (await settled(app.client.txn(when=[fence]))).succeeded
    assert (shared.is_held, passes) == (holds, holds)


async def revoke(app: Application, shared: Any) -> None:
    await settled(app.client.leases.revoke(shared.lease_id))


# --- Acquisitions that continue an earlier one -----------------------------------------------


async def _follow_a_keeper(
    app: Application, create: Create, *, spawn: Any, acquire_again: Any, starts_first: bool
) -> None:
    """Have a background caller release after each loss, and acquire again for the main one."""
    shared = create(app.client)
    is_lost, is_back, is_over = (threading.Event() for _ in range(3))

    async def keep() -> None:
        for _ in range(3):
            await wait_for(app, is_lost)
            is_lost.clear()
            await settled(shared.release())
            await acquire_again(app, shared)
            is_back.set()
        await wait_for(app, is_over)

    keeper = spawn(app, keep) if starts_first else None
    await acquire(app, shared)
    keeper = keeper or spawn(app, keep)
    try:
        for _ in range(3):
            await revoke(app, shared)
            await app.until("the loss is noticed", shared.lost.is_set, TTL_S)
            is_lost.set()
            await wait_for(app, is_back)
            is_back.clear()
            await check_holds(app, shared, holds=True)
        await settled(shared.release())
        assert not app.node.leased_keys
    finally:
        is_over.set()
    await join(keeper)


def _spawn(app: Application, use: Use) -> Use:
    return app.spawn(use)


PROGRAMS["a_keeper_acquires_again"] = partial(
    _follow_a_keeper, spawn=_spawn, acquire_again=acquire, starts_first=False
)
PROGRAMS["a_keeper_in_a_pool_acquires_again"] = partial(
    _follow_a_keeper, spawn=spawn_in_pool, acquire_again=acquire, starts_first=True
)
PROGRAMS["a_keeper_acquires_again_elsewhere"] = partial(
    _follow_a_keeper, spawn=_spawn, acquire_again=acquire_elsewhere, starts_first=True
)


@program
async def on_lost_acquires_again(app: Application, create: Create) -> None:
    is_back = threading.Event()

    async def acquire_again() -> None:
        await settled(shared.release())
        await acquire(app, shared)
        is_back.set()

    shared = create(app.client, on_lost=app.callback(acquire_again))
    async with app.block(shared):
        for _ in range(2):
            await revoke(app, shared)
            await wait_for(app, is_back)
            is_back.clear()
            await check_holds(app, shared, holds=True)


@program
async def the_owner_acquires_again_elsewhere(app: Application, create: Create) -> None:
    shared = create(app.client)
    await acquire(app, shared)
    for _ in range(2):
        await settled(shared.release())
        await acquire_elsewhere(app, shared)
        await check_holds(app, shared, holds=True)
    await settled(shared.release())


@program
async def a_task_of_the_owner_acquires_after_another_holder(
    app: Application, create: Create
) -> None:
    shared = create(app.client)

    async def hold() -> None:
        async with app.block(shared):
            pass

    await hold()
    await join(app.spawn(hold))
    await acquire_elsewhere(app, shared)
    # A task inherits the owner's context, but a pool's thread could work for any caller.
    await check_holds(app, shared, holds=isinstance(app.client, AsyncClient))
    await settled(shared.release())


@program
async def a_helper_of_the_owner_takes_another_lock_first(app: Application, create: Create) -> None:
    shared = create(app.client)

    async def acquire_under_another_lock() -> None:
        async with app.block(app.client.lock("other")):
            await acquire_elsewhere(app, shared)

    async with app.block(shared):
        pass
    await join(app.spawn(acquire_under_another_lock))
    await check_holds(app, shared, holds=True)
    await settled(shared.release())


@program
async def a_helper_of_the_owner_enters_its_block(app: Application, create: Create) -> None:
    shared = create(app.client)
    block = app.block(shared)
    async with block:
        pass
    await join(app.spawn(block.__aenter__))
    await settled(shared.release())
    assert not app.node.leased_keys
    await block.__aexit__(None, None, None)


# --- Acquisitions that do not ----------------------------------------------------------------


async def _fence_the_former_holder(app: Application, create: Create, *, is_lost: bool) -> None:
    """Have a successor acquire elsewhere, and wait while the first caller holds."""
    is_released, first_holds, next_holds, is_over = (threading.Event() for _ in range(4))

    async def release() -> None:
        await settled(shared.release())
        is_released.set()

    shared = create(app.client, on_lost=app.callback(release))

    async def succeed() -> None:
        await wait_for(app, first_holds)
        await acquire_elsewhere(app, shared)
        next_holds.set()
        await wait_for(app, is_over)
        await check_holds(app, shared, holds=True)
        await settled(shared.release())

    successor = app.spawn(succeed)
    await acquire(app, shared)
    first_holds.set()
    try:
        await app.until("the successor waits", lambda: len(app.node.leased_keys) == 2, TTL_S)
        await (revoke(app, shared) if is_lost else release())
        await wait_for(app, is_released)
        await wait_for(app, next_holds)
        await check_holds(app, shared, holds=False)
    finally:
        is_over.set()
    await join(successor)


PROGRAMS["a_successor_acquires_elsewhere"] = partial(_fence_the_former_holder, is_lost=False)
PROGRAMS["a_successor_acquires_elsewhere_after_a_loss"] = partial(
    _fence_the_former_holder, is_lost=True
)


async def _hold_for_a_second(app: Application, shared: Any, holds: threading.Event) -> None:
    async with app.block(shared) as held:
        holds.set()
        await app.sleep(1)
        await check_holds(app, held, holds=True)


@program
async def another_caller_acquires_after_the_release(app: Application, create: Create) -> None:
    shared = create(app.client)
    holds = threading.Event()
    await acquire(app, shared)
    await join(app.spawn(lambda: settled(shared.release())))
    successor = app.spawn(partial(_hold_for_a_second, app, shared, holds))
    await wait_for(app, holds)
    await check_holds(app, shared, holds=False)
    await join(successor)


@program
async def the_releaser_acquires_after_another_holder(app: Application, create: Create) -> None:
    shared = create(app.client)
    holds = threading.Event()

    async def release_and_acquire() -> None:
        await settled(shared.release())
        await join(app.spawn(partial(_hold_for_a_second, app, shared, threading.Event())))
        await _hold_for_a_second(app, shared, holds)

    await acquire(app, shared)
    releaser = app.spawn(release_and_acquire)
    await wait_for(app, holds)
    await check_holds(app, shared, holds=False)
    await join(releaser)


@program
async def the_releaser_acquires_after_a_waiter(app: Application, create: Create) -> None:
    shared = create(app.client)
    holds = threading.Event()
    # The rival is next in the queue, so the shared object is free when the releaser queues again.
    rival = create(app.client)

    async def release_and_acquire() -> None:
        await settled(shared.release())
        await _hold_for_a_second(app, shared, holds)

    await acquire(app, shared)
    callers = []
    for count, waiter in enumerate((rival, shared), start=2):
        callers.append(app.spawn(partial(_hold_for_a_second, app, waiter, threading.Event())))
        await app.until("it waits", lambda count=count: len(app.node.leased_keys) == count, TTL_S)
    callers.append(app.spawn(release_and_acquire))
    await wait_for(app, holds)
    await check_holds(app, shared, holds=False)
    await join(*callers)


# --- A second release ------------------------------------------------------------------------


async def _release_twice(
    app: Application, create: Create, *, spawn: Any, acquire_first: Any, is_lost: bool
) -> None:
    shared = create(app.client)
    holds = threading.Event()

    async def work() -> None:
        held = await acquire_first(app, shared)
        if is_lost:
            await revoke(app, held)
            await app.until("the loss is noticed", held.lost.is_set, TTL_S)
        await settled(shared.release())
        successor = app.spawn(partial(_hold_for_a_second, app, shared, holds))
        await wait_for(app, holds)
        await settled(shared.release())
        await join(successor)

    await join(spawn(app, work))


PROGRAMS["a_caller_releases_twice"] = partial(
    _release_twice, spawn=_spawn, acquire_first=acquire, is_lost=False
)
PROGRAMS["a_caller_releases_twice_after_a_loss"] = partial(
    _release_twice, spawn=_spawn, acquire_first=acquire, is_lost=True
)
PROGRAMS["a_pool_job_releases_twice"] = partial(
    _release_twice, spawn=spawn_in_pool, acquire_first=acquire, is_lost=False
)
PROGRAMS["a_caller_that_acquired_elsewhere_releases_twice"] = partial(
    _release_twice, spawn=_spawn, acquire_first=acquire_elsewhere, is_lost=False
)


@program
async def on_lost_releases_after_the_owner(app: Application, create: Create) -> None:
    is_notified, holds, is_done = (threading.Event() for _ in range(3))

    async def release_late() -> None:
        is_notified.set()
        await wait_for(app, holds)
        await settled(shared.release())
        is_done.set()

    shared = create(app.client, on_lost=app.callback(release_late))
    await revoke(app, await acquire_elsewhere(app, shared))
    await wait_for(app, is_notified)
    await settled(shared.release())
    await join(app.spawn(partial(_hold_for_a_second, app, shared, holds)))
    assert is_done.is_set()


@program
async def a_block_has_another_caller_release_it(app: Application, create: Create) -> None:
    shared = create(app.client)
    await acquire(app, shared)
    await settled(shared.release())
    async with app.block(shared):
        await join(app.spawn(lambda: settled(shared.release())))
        assert not app.node.leased_keys
