"""A backup lets its file go exactly once, and nobody waits for one that never comes."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from kvorum.errors import Rejected
from kvorum.node.snapshots import Backups
from tests.unit.node.driver_bench import DriverBench
from tests.unit.node.fakes import settle


@asynccontextmanager
async def serving(bench: DriverBench) -> AsyncIterator[Backups]:
    """The backups of a node, which are made until the end of the block."""
    backups = bench.member._backups
    task = asyncio.create_task(backups.run())
    yield backups
    task.cancel()
    await asyncio.wait([task])


async def test_two_who_ask_at_once_read_one_file() -> None:
    async with DriverBench() as bench, serving(bench) as backups:
        await bench.lead()
        store = bench.snapshots
        one, two = await asyncio.gather(backups.open(), backups.open())
        assert list(store.readers.values()) == [1]
        one.close()
        one.close()
        assert list(store.readers.values()) == [1]
        assert len(await two.read(0, two.size_bytes)) == two.size_bytes
        two.close()
        assert store.readers == {}
        assert store.newest is None, "the node keeps none of it"


async def test_whoever_goes_away_leaves_nothing_open() -> None:
    async with DriverBench() as bench, serving(bench) as backups:
        await bench.lead()
        given = False
        for turns in range(12):  # before, while and at the moment that it is done
            asking = asyncio.create_task(backups.open())
            for _ in range(turns):
                await asyncio.sleep(0)
            asking.cancel()
            await asyncio.wait([asking])
            given = not asking.cancelled()
            if given:
                asking.result().close()
            await settle()
            assert bench.snapshots.readers == {}
        assert given, "the last one had it"


async def test_a_disk_that_fails_fails_the_backup_alone() -> None:
    async with DriverBench() as bench, serving(bench) as backups:
        await bench.lead()
        bench.snapshots.error = OSError("no space left")
        with pytest.raises(OSError, match="no space left"):
            await backups.open()
        bench.snapshots.error = None
        (await backups.open()).close()


async def test_nobody_waits_for_a_backup_of_a_node_that_stops() -> None:
    async with DriverBench() as bench:
        await bench.lead()
        backups = bench.member._backups
        making = asyncio.create_task(backups.run())
        async with bench.member._state_lock:
            one = asyncio.create_task(backups.open())
            await settle()
            making.cancel()
            await asyncio.wait([making])
        for asked in (one, backups.open()):
            with pytest.raises(Rejected, match="stopping"):
                async with asyncio.timeout(1):
                    await asked
