"""An exception that only the event loop sees fails the seed."""

import asyncio

import pytest

from tests.simulator.simulation import Failed, Focus, run_seed
from tests.simulator.workloads.base import Workload


class FailingCallback(Workload):
    def start(self) -> None:
        asyncio.get_running_loop().call_later(0.1, lambda: 1 / 0)


class FailingTask(Workload):
    def start(self) -> None:
        async def divide():
            return 1 / 0

        asyncio.get_running_loop().create_task(divide())


@pytest.mark.parametrize("workload", [FailingCallback, FailingTask])
def test_an_unhandled_exception_fails_the_seed(workload) -> None:
    with pytest.raises(Failed, match="ZeroDivisionError"):
        run_seed(1, seconds=1.5, focus=Focus(workloads=[workload]))
