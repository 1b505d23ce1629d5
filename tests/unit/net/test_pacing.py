"""A pacer bounds the work of its handlers per loop iteration, and changes nothing else."""

import asyncio
import gc
from collections import Counter
from collections.abc import Coroutine
from contextlib import suppress
from typing import Any
from weakref import WeakSet

import pytest

from kvorum.net.pacing import SLICE_S, WOKEN_MAX, Pacer
from tests.support.iterations import Iterations
from tests.support.virtual_time import in_virtual_time

STEPS_PER_SLICE = 4
STEP_S = SLICE_S / (STEPS_PER_SLICE - 0.5)


def start(pacer: Pacer, handler: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
    async def run() -> Any:
        return await pacer.run(handler)

    return asyncio.create_task(run())


@in_virtual_time
async def test_handlers_that_wake_together_continue_in_order_and_in_slices() -> None:
    pacer, iterations, event = Pacer(), Iterations(), asyncio.Event()
    order: list[int] = []

    async def handle(number: int) -> int:
        await event.wait()
        iterations.work(STEP_S)
        order.append(number)
        return number

    numbers = list(range(2 * WOKEN_MAX))
    tasks = [start(pacer, handle(number)) for number in numbers]
    await asyncio.sleep(0)
    event.set()
    assert await asyncio.gather(*tasks) == numbers
    assert order == numbers
    assert Counter(iterations.steps.values()) == {STEPS_PER_SLICE: len(numbers) / STEPS_PER_SLICE}


@in_virtual_time
async def test_handlers_that_yield_share_one_slice_with_new_ones() -> None:
    pacer, iterations = Pacer(), Iterations()

    async def handle(steps: int) -> None:
        for _ in range(steps):
            iterations.work(STEP_S)
            await asyncio.sleep(0)

    async def arrive() -> None:
        tasks = []
        for number in range(200):
            if number % 20 == 0:
                tasks += [start(pacer, handle(steps)) for steps in range(6)]
            tasks.append(start(pacer, handle(1)))
            await asyncio.sleep(0)
        await asyncio.gather(*tasks)

    await arrive()
    assert max(iterations.steps.values()) == STEPS_PER_SLICE


@in_virtual_time
async def test_nothing_is_delayed_while_time_is_left_or_after_a_burst() -> None:
    pacer, iterations = Pacer(), Iterations()

    async def handle(seconds: float) -> None:
        iterations.work(seconds)

    await asyncio.gather(*(start(pacer, handle(SLICE_S)) for _ in range(5)))
    await asyncio.sleep(1)  # This would never end if the pacer kept the loop busy.
    iterations.steps.clear()
    await asyncio.gather(*(start(pacer, handle(0)) for _ in range(1000)))
    assert list(iterations.steps.values()) == [1000]


@pytest.mark.parametrize("after_iterations", range(1, 8))
@in_virtual_time
async def test_a_cancellation_reaches_every_handler_once_and_in_slices(
    after_iterations: int,
) -> None:
    pacer, iterations = Pacer(), Iterations()
    started: list[int] = []
    cancelled: list[int] = []

    async def handle(number: int) -> None:
        started.append(number)
        iterations.work(STEP_S)
        try:
            await (asyncio.Event().wait() if number % 2 else asyncio.sleep(0))
            await asyncio.Event().wait()
        except asyncio.CancelledError:
            iterations.work(STEP_S)
            await asyncio.sleep(0)  # A second cancellation would be raised here.
            cancelled.append(number)
            raise

    async def cancel_all() -> None:
        tasks = [start(pacer, handle(number)) for number in range(WOKEN_MAX + 50)]
        for _ in range(after_iterations):
            await asyncio.sleep(0)
        before = len(started)
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
        assert all(task.cancelled() for task in tasks)
        assert len(started) == before, "a cancelled handler does not start"

    await cancel_all()
    assert sorted(cancelled) == started
    assert max(iterations.steps.values()) == STEPS_PER_SLICE


@in_virtual_time
async def test_a_delayed_handler_gets_the_error_of_its_future() -> None:
    pacer, iterations = Pacer(), Iterations()
    future: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    async def handle() -> None:
        try:
            await future
        finally:
            iterations.work(SLICE_S)

    tasks = [start(pacer, handle()) for _ in range(3)]
    await asyncio.sleep(0)
    future.set_exception(error := KeyError("lost"))
    assert await asyncio.gather(*tasks, return_exceptions=True) == [error] * 3


@in_virtual_time
async def test_failed_and_cancelled_handlers_leave_no_reference_cycles() -> None:
    """Collecting those of a thousand abandoned requests would stall the loop."""
    pacer, iterations, loop = Pacer(), Iterations(), asyncio.get_running_loop()
    futures: list[asyncio.Future[None]] = [loop.create_future() for _ in range(20)]
    handlers = WeakSet[asyncio.Event]()

    async def handle(number: int) -> None:
        handlers.add(_local := asyncio.Event())
        try:
            await futures[number]
        finally:
            iterations.work(SLICE_S)

    async def run(number: int) -> None:
        with suppress(KeyError, asyncio.CancelledError):
            await pacer.run(handle(number))

    gc.disable()
    try:
        tasks = [asyncio.create_task(run(number)) for number in range(20)]
        await asyncio.sleep(1)
        while futures:
            futures.pop().set_exception(KeyError())
        await asyncio.sleep(0)
        for task in tasks[:10]:
            task.cancel()
        await asyncio.wait(tasks)
        assert not handlers
    finally:
        gc.enable()
