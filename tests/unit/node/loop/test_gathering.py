"""Gathering: clients that were answered get a moment to share a batch; nobody waits for long."""

import asyncio

from kvorum.node.driver import QUIET_ITERATIONS, WAIT_S_MAX, BatchDelay
from tests.support.virtual_time import in_virtual_time
from tests.unit.node.fakes import OTHER, settle
from tests.unit.node.loop.driver_bench import DriverBench
from tests.unit.node.loop.test_turns import Counted, running


async def test_a_write_leaves_at_once_if_nobody_else_was_answered() -> None:
    kit = Counted()
    batch_delay = BatchDelay(kit.scheduler)
    async with running(kit.scheduler, kit):
        for _ in range(3):
            batch_delay.on_responses(1)
            batch_delay.on_write()
            assert not batch_delay.is_active
            await asyncio.sleep(0)
        assert len(kit.taken) == 3


@in_virtual_time
async def test_those_who_were_answered_together_share_a_turn() -> None:
    kit = Counted()
    batch_delay = BatchDelay(kit.scheduler)
    async with running(kit.scheduler, kit):
        batch_delay.on_responses(3)
        for left in (2, 1, 0):
            await settle(QUIET_ITERATIONS - 2)
            assert kit.taken == []
            batch_delay.on_write()
            assert batch_delay.is_active == bool(left)
        await settle(2)
        assert len(kit.taken) == 1
        await settle(2 * QUIET_ITERATIONS)
        assert len(kit.taken) == 1


@in_virtual_time
async def test_whoever_does_not_come_back_is_waited_for_once_and_briefly() -> None:
    kit = Counted()
    batch_delay = BatchDelay(kit.scheduler)
    async with running(kit.scheduler, kit):
        batch_delay.on_responses(1000)
        batch_delay.on_write()
        await settle(QUIET_ITERATIONS + 2)
        assert len(kit.taken) == 1
        assert not batch_delay.is_active
        batch_delay.on_write()
        await settle(2)
        assert len(kit.taken) == 2


async def test_nobody_waits_for_long_for_others_who_come_one_by_one() -> None:
    kit = Counted()
    batch_delay = BatchDelay(kit.scheduler)
    async with running(kit.scheduler, kit):
        batch_delay.on_responses(1_000_000)
        before_s = kit.scheduler.now_s()
        while not kit.taken:
            batch_delay.on_write()
            await asyncio.sleep(0)
        assert kit.scheduler.now_s() - before_s >= WAIT_S_MAX


async def test_while_a_batch_is_out_no_time_is_spent_on_waiting() -> None:
    kit = Counted()
    batch_delay = BatchDelay(kit.scheduler)
    async with running(kit.scheduler, kit):
        kit.scheduler.is_batch_in_flight = True
        batch_delay.on_responses(5)
        batch_delay.on_write()
        assert not batch_delay.is_active
        await settle(2 * QUIET_ITERATIONS)
        assert kit.taken == []


@in_virtual_time
async def test_two_clients_that_were_answered_share_an_entry() -> None:
    async with DriverBench() as bench:
        await bench.lead()
        first, second = await bench.put("a"), await bench.put("b")
        for index in (2, 3):
            await bench.saved()
            await bench.acknowledge(OTHER, index)
        assert first.done()
        assert second.done()
        written = len(bench.log.writes)
        third = bench.service.put("c", b"k", b"1")
        await asyncio.sleep(0)
        await bench.turn()  # of others: it takes nothing along that waits for company
        assert len(bench.log.writes) == written
        fourth = bench.service.put("d", b"k", b"1")
        await settle()
        assert len(bench.log.writes) == written + 1
        await bench.saved()
        await bench.acknowledge(OTHER, 4)
        assert third.done()
        assert fourth.done()
