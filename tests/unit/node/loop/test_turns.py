"""Turns: at most one is scheduled, none for what has to wait, and none is lost."""

import asyncio
from asyncio import Future
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from contextvars import ContextVar
from typing import Any

import pytest

from kvorum.node.driver import Callback, Scheduler
from kvorum.raft.messages import AppendEntries
from tests.support.virtual_time import in_virtual_time
from tests.unit.node.fakes import OTHER, settle
from tests.unit.node.loop.driver_bench import DriverBench

WHERE: ContextVar[str] = ContextVar("WHERE", default="outside")
LONG_S = 3600.0


@asynccontextmanager
async def running(
    scheduler: Scheduler, turn: Callback, tick_s: float = LONG_S
) -> AsyncIterator[None]:
    task = asyncio.create_task(scheduler.run(turn, tick_s))
    await settle()
    yield
    task.cancel()
    with suppress(asyncio.CancelledError):
        await task


class Counted:
    """Counts the turns by the context that they run in."""

    def __init__(self) -> None:
        self.scheduler = Scheduler()
        self.taken: list[str] = []

    def __call__(self) -> None:
        self.taken.append(WHERE.get())


async def test_however_many_ask_one_turn_is_taken() -> None:
    kit = Counted()
    async with running(kit.scheduler, kit):
        kit.scheduler.wake()
        kit.scheduler.wake()
        assert kit.taken == []
        await settle()
        assert len(kit.taken) == 1
        kit.scheduler.wake()
        await settle()
        assert len(kit.taken) == 2


async def test_a_turn_that_is_taken_at_once_is_the_one_that_was_asked_for() -> None:
    kit = Counted()
    async with running(kit.scheduler, kit):
        kit.scheduler.wake()
        kit.scheduler.step_now()
        await settle()
        assert len(kit.taken) == 1


async def test_what_is_asked_for_during_a_turn_is_another_one() -> None:
    scheduler, taken = Scheduler(), list[int]()

    def turn() -> None:
        taken.append(len(taken))
        if len(taken) < 3:
            scheduler.wake()

    async with running(scheduler, turn):
        scheduler.step_now()
        assert taken == [0]
        await settle()
        assert taken == [0, 1, 2]


async def test_time_passes_in_turns_that_nobody_asks_for() -> None:
    scheduler, third = Scheduler(), asyncio.Event()
    taken: list[int] = []

    def turn() -> None:
        taken.append(len(taken))
        if len(taken) == 3:
            third.set()

    async with asyncio.timeout(5), running(scheduler, turn, tick_s=0.001):
        await third.wait()


@in_virtual_time
async def test_at_rest_turns_are_rare_until_something_begins() -> None:
    scheduler, taken = Scheduler(), list[int]()
    events = [asyncio.Event() for _ in range(4)]

    def turn() -> None:
        taken.append(len(taken))
        scheduler.idle_ticks = 1 if len(taken) in {2, 3} else 1_000_000
        events[taken[-1]].set()

    async with asyncio.timeout(5), running(scheduler, turn, tick_s=0.001):
        await events[0].wait()
        await asyncio.sleep(0.02)
        assert taken == [0], "it rests, and nobody asked"
        scheduler.wake()
        await events[3].wait()
        await asyncio.sleep(0.02)
        assert taken == [0, 1, 2, 3]


async def test_whoever_asks_before_the_beginning_is_heard_then() -> None:
    kit = Counted()
    kit.scheduler.wake()
    async with running(kit.scheduler, kit):
        assert len(kit.taken) == 1


async def test_after_the_end_there_are_none() -> None:
    kit = Counted()
    async with running(kit.scheduler, kit, tick_s=0.001):
        before = len(kit.taken)
        kit.scheduler.wake()
    kit.scheduler.step_now()
    kit.scheduler.wake()
    await settle()
    assert len(kit.taken) == before


async def test_what_a_turn_raises_is_raised_and_ends_them() -> None:
    scheduler, taken = Scheduler(), list[int]()

    def fail() -> None:
        taken.append(1)
        raise OSError("no space left on device")

    task = asyncio.create_task(scheduler.run(fail, LONG_S))
    await settle()
    scheduler.wake()
    with pytest.raises(OSError, match="no space left"):
        await task
    scheduler.step_now()
    assert taken == [1]


async def test_a_turn_is_the_drivers_whoever_asks_for_it() -> None:
    """Traces and simulated processes are found by context."""
    kit = Counted()
    WHERE.set("driver")
    async with running(kit.scheduler, kit):
        WHERE.set("request")
        kit.scheduler.wake()
        await settle()
    assert kit.taken == ["driver"]


async def test_writes_gather_without_turns_while_a_batch_is_out() -> None:
    kit = Counted()
    async with running(kit.scheduler, kit):
        kit.scheduler.is_batch_in_flight = True
        kit.scheduler.wake_for_writes()
        await settle()
        assert kit.taken == []
        kit.scheduler.wake()
        await settle()
        assert len(kit.taken) == 1


async def test_a_leaders_writes_wait_for_the_end_of_a_save() -> None:
    async with DriverBench() as bench:
        await bench.lead()
        _ = await bench.put("a")
        assert bench.scheduler.is_batch_in_flight
        waiting = await bench.put("b", b"2")
        assert len(bench.log.writes) == 1
        await bench.saved()
        assert len(bench.log.writes) == 2
        await bench.saved()
        await bench.acknowledge(OTHER, 3)
        assert waiting.done()


async def test_a_followers_writes_wait_for_the_leaders_receipt() -> None:
    async with DriverBench() as bench:
        await bench.follow()
        _ = await bench.put("a")
        assert bench.scheduler.is_batch_in_flight


async def test_what_is_sent_has_left_before_the_save_begins_in_the_same_turn() -> None:
    async with DriverBench() as bench:
        await bench.lead()
        assert not bench.scheduler.is_batch_in_flight
        sent_before, append = list[int](), bench.log.append

        def recorded(*batch: Any) -> "Future[None]":
            sent_before.append(len(bench.sent(AppendEntries)))
            return append(*batch)

        bench.log.append = recorded  # type: ignore[method-assign, assignment]
        waiting = bench.service.put("a", b"k", b"1")
        await asyncio.sleep(0)
        assert sent_before == [1]
        await bench.saved()
        await bench.acknowledge(OTHER, 2)
        assert waiting.done()


async def test_a_save_is_told_to_the_core_when_it_has_ended() -> None:
    async with DriverBench() as bench:
        await bench.lead()
        waiting = bench.service.put("a", b"k", b"1")
        await asyncio.sleep(0)
        bench.scheduler.step_now()
        assert bench.core.state.log.stable == 1
        await bench.saved()
        assert bench.core.state.log.stable == 2
        await bench.acknowledge(OTHER, 2)
        assert waiting.done()
