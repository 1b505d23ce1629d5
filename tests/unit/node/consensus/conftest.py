"""A running driver in each role."""

from collections.abc import AsyncIterator

import pytest

from tests.unit.node.driver_bench import DriverBench


@pytest.fixture
async def leader() -> AsyncIterator[DriverBench]:
    async with DriverBench() as bench:
        await bench.lead()
        yield bench


@pytest.fixture
async def follower() -> AsyncIterator[DriverBench]:
    async with DriverBench() as bench:
        await bench.follow()
        yield bench
