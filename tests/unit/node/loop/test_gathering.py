"""Gathering: clients that were answered get a moment to share a batch; nobody waits for long."""

import asyncio

from kvorum.node.driver import PATIENCE, WAIT_S_MAX, BatchDelay
from tests.support.virtual_time import in_virtual_time
from tests.unit.node.fakes import OTHER, settle
from tests.unit.node.loop.driver_bench import DriverBench
from tests.unit.node.loop.test_turns import Counted, running


async def test_a_write_leaves_at_once_if_nobody_else_was_answered() -> None:
    kit = Counted()
    gathering = BatchDelay(kit.turns)
    async with running(kit.turns, kit):
        for _ in range(3):
            gathering.answered(1)
            gathering.came()
            assert not gathering.is_on
            await asyncio.sleep(0)
        assert len(kit.taken) == 3


@in_virtual_time
async def test_those_who_were_answered_together_share_a_turn() -> None:
    kit = Counted()
    gathering = BatchDelay(kit.turns)
    async with running(kit.turns, kit):
        gathering.answered(3)
        for left in (2, 1, 0):
            await settle(PATIENCE - 2)
            assert kit.taken == []
            gathering.came()
            assert gathering.is_on == bool(left)
        await settle(2)
        assert len(kit.taken) == 1
        await settle(2 * PATIENCE)
        assert len(kit.taken) == 1


@in_virtual_time
async def test_whoever_does_not_come_back_is_waited_for_once_and_briefly() -> None:
    kit = Counted()
    gathering = BatchDelay(kit.turns)
    async with running(kit.turns, kit):
        gathering.answered(1000)
        gathering.came()
        await settle(PATIENCE + 2)
        assert len(kit.taken) == 1
        assert not gathering.is_on
        gathering.came()
        await settle(2)
        assert len(kit.taken) == 2


async def test_nobody_waits_for_long_for_others_who_come_one_by_one() -> None:
    kit = Counted()
    gathering = BatchDelay(kit.turns)
    async with running(kit.turns, kit):
        gathering.answered(1_000_000)
        before_s = kit.turns.now_s()
        while not kit.taken:
            gathering.came()
            await asyncio.sleep(0)
        assert kit.turns.now_s() - before_s >= WAIT_S_MAX


async def test_while_a_batch_is_out_no_time_is_spent_on_waiting() -> None:
    kit = Counted()
    gathering = BatchDelay(kit.turns)
    async with running(kit.turns, kit):
        kit.turns.is_batch_out = True
        gathering.answered(5)
        gathering.came()
        assert not gathering.is_on
        await settle(2 * PATIENCE)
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
