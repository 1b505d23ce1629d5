"""A lock keeps neither its owner nor its past callers in memory."""

import gc
import weakref
from typing import Any

import pytest

from kvorum.client.coordination.holding import Acquisition
from tests.integration.client.interruptions.application import TTL_S, Application
from tests.integration.client.interruptions.sharing_model import join, revoke
from tests.support.client.scripted import settled

ENDINGS = ("released", "lost and released", "lost")


async def use(app: Application, lock: Any, ending: str) -> None:
    held = await settled(lock.acquire())
    if "lost" in ending:
        await revoke(app, held)
        await app.until("the loss is noticed", held.lost.is_set, TTL_S)
    if "released" in ending:
        await settled(lock.release())


class Job:
    def __init__(self, app: Application) -> None:
        self.lock = app.client.lock("l", ttl_s=TTL_S, on_lost=self.abort)

    def abort(self) -> None:
        self.is_aborted = True


@pytest.mark.parametrize("ending", ENDINGS)
def test_a_lock_is_freed_with_the_owner_of_its_callback(ending: str, app: Application) -> None:
    jobs: weakref.WeakSet[Job] = weakref.WeakSet()

    async def run_job() -> None:
        jobs.add(job := Job(app))
        await use(app, job.lock, ending)

    async def work() -> None:
        for _ in range(4):
            await run_job()
        await app.sleep(TTL_S)
        gc.collect()
        assert not jobs

    async def main() -> None:
        await join(app.spawn(work))
        await app.close()

    app.run(main)


@pytest.mark.parametrize("ending", ENDINGS[:2])
def test_a_shared_lock_forgets_the_callers_that_have_finished(
    ending: str, app: Application
) -> None:
    lock = Job(app).lock

    async def count_after_more_callers() -> int:
        for _ in range(15):
            await join(app.spawn(lambda: use(app, lock, ending)))
        await app.sleep(TTL_S)
        gc.collect()
        return sum(issubclass(type(known), Acquisition) for known in gc.get_objects())

    async def main() -> None:
        before = await count_after_more_callers()  # A few may stay.
        assert await count_after_more_callers() - before <= 2
        await app.close()

    app.run(main)
