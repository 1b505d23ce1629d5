"""All tasks of an event loop are cancelled wherever an operation waits, as after Ctrl-C.

The order is arbitrary, so each two tasks are cancelled in both orders.
"""

import asyncio
import gc
from collections.abc import Callable
from functools import partial
from itertools import permutations
from typing import Any

import pytest

from tests.integration.client.interruptions.application import Application
from tests.integration.client.interruptions.scenarios import SCENARIOS
from tests.support.sampling import sampled

pytestmark = pytest.mark.parametrize("kind", ["async"])

LONG_TTL_S = 60


def record_tasks() -> list[asyncio.Task[Any]]:
    """Return a list that gets each new task, since ``all_tasks`` has no repeatable order."""
    tasks = []

    def create(loop: Any, coroutine: Any, **options: Any) -> asyncio.Task[Any]:
        tasks.append(asyncio.Task(coroutine, loop=loop, **options))
        return tasks[-1]

    asyncio.get_running_loop().set_task_factory(create)
    return tasks


def reaches(app: Application, name: str, point: int, order: Callable[..., Any]) -> bool:
    """Run a scenario, and return whether it has the point at which all tasks are cancelled."""
    cancelled: list[asyncio.Task[Any]] = []

    async def main() -> None:
        tasks = record_tasks()

        def cancel_all() -> None:
            cancelled.extend(task for task in order(tasks) if task.cancel())

        async with SCENARIOS[name](app) as use:
            error = await app.disturbed(use, {point: cancel_all})
            assert isinstance(error, asyncio.CancelledError) if cancelled else error is None
            await asyncio.gather(*cancelled, return_exceptions=True)
        await app.check_released(within_s=1.5)
        await app.close()

    try:
        app.run(main)
    except BaseException as error:
        error.add_note(f"cancelled at the point {point}: {cancelled}")
        raise
    return bool(cancelled)


# That scenario expects its lease to be renewed afterwards. The next test covers such a lock.
NAMES = [name for name in SCENARIOS if name != "lock_with_a_lease"]
IN_CI = ("put", "watch", "lease", "lock", "started_mirror", "close")


@pytest.mark.parametrize("name", sampled(NAMES, IN_CI, others=pytest.mark.long))
@pytest.mark.filterwarnings("ignore:coroutine 'connect_tcp.<locals>.try_connect' was never awaited")
def test_all_tasks_are_cancelled(name: str, new_application: Callable[[], Application]) -> None:
    """anyio warns if its task that connects a stream is cancelled before it starts."""
    for order in (iter, reversed):
        point = 0
        while reaches(new_application(), name, point, order):
            point += 1
        assert point
    gc.collect()  # That warning must not appear in a later test.


@pytest.mark.parametrize("has_started", [True, False], ids=["renewing", "just acquired"])
def test_the_loop_ends_after_cancelling_holders_in_every_order(
    new_application: Callable[[], Application], *, has_started: bool
) -> None:
    async def main(app: Application, order: tuple[int, ...]) -> None:
        async def hold() -> None:
            async with (
                app.client.lease(LONG_TTL_S) as lease,
                app.client.lock("shared", lease=lease),
                app.client.semaphore("permit", ttl_s=LONG_TTL_S),
                app.client.lock("own", ttl_s=LONG_TTL_S),
            ):
                if has_started:
                    await asyncio.sleep(1)
                running = [task for task in tasks if not task.done()]
                for _, task in sorted(zip(order, running, strict=True)):
                    task.cancel()
                await asyncio.Future()

        tasks = record_tasks()
        with pytest.raises(asyncio.CancelledError):
            await asyncio.create_task(hold())

    for order in permutations(range(4)):
        app = new_application()
        app.run(partial(main, app, order))
        assert not app.node.leases, order
