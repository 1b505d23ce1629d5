"""A running driver in each role, and proposals and reads without one."""

from collections.abc import AsyncIterator

import pytest

from tests.support.node.fakes import Bench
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


@pytest.fixture
def bench() -> Bench:
    return Bench()
