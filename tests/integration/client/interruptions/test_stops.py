"""Recipes and leases that something other than the application's ``stop`` ends."""

import asyncio
from collections.abc import Callable
from contextlib import nullcontext, suppress
from functools import partial
from typing import Any
from unittest.mock import patch

import pytest

from kvorum.client import LeaseNotFound
from tests.integration.client.interruptions.application import TTL_S, Application
from tests.integration.client.interruptions.scenarios import RECIPES
from tests.support.client.scripted import settled

only_async = pytest.mark.parametrize("kind", ["async"])
each_recipe = pytest.mark.parametrize("name", RECIPES)


@pytest.mark.parametrize("is_started", [True, False], ids=["started", "in a block"])
@pytest.mark.provokes("in _close_and_fail")
def test_an_error_in_close_skips_nothing(app: Application, *, is_started: bool) -> None:
    async def begin(mirror: Any) -> None:
        await settled(mirror.start() if is_started else app.block(mirror).__aenter__())

    async def main() -> None:
        mirrors = [app.client.mirror(prefix) for prefix in ("a/", "b/")]
        await begin(mirrors[0])
        await settled(app.client.register("instance", "up", ttl_s=60).start())
        await begin(mirrors[1])
        for mirror in mirrors:
            worker = mirror._runner.own_worker()
            worker.close = app.callback(partial(_close_and_fail, worker.close))
        with pytest.raises(AttributeError):
            await settled(app.client.close())
        assert app.client.is_closed
        await app.check_released()
        await app.until("connections are closed", lambda: not app.node.connections, 0.5)

    app.run(main)


async def _close_and_fail(close: Callable[[], Any]) -> None:
    await settled(close())
    raise AttributeError


@pytest.mark.parametrize("kind", ["sync"])
def test_brief_locks_share_a_thread_which_renews_the_last(app: Application) -> None:
    async def main() -> None:
        threads = set()
        for _ in range(10):
            async with app.block(app.client.lock("l", ttl_s=TTL_S)):
                threads.update(app.background_work())
        async with app.block(app.client.lock("l", ttl_s=TTL_S)) as lock:
            assert threads == set(app.background_work())
            assert len(threads) == 1
            await app.sleep(3 * TTL_S)
            assert lock.is_held
            assert app.node.leased_keys
        await app.check_released()
        await app.close()

    app.run(main)


def test_a_lost_lease_is_logged(app: Application, caplog: pytest.LogCaptureFixture) -> None:
    async def main() -> None:
        async with app.block(app.client.lock("l", ttl_s=TTL_S)) as lock:
            app.node.be_silent(TTL_S + 1)
            await app.until("it is logged", lambda: caplog.messages, TTL_S + 2)
            assert caplog.messages == [
                f"lost the lease {lock.lease_id}: no keep-alive succeeded within its TTL"
            ]
        await app.sleep(TTL_S)
        await app.close()

    app.run(main)


def test_a_lock_is_not_held_after_its_lease_is_revoked(app: Application) -> None:
    async def main() -> None:
        async with app.block(app.client.lease(TTL_S)) as lease:
            lock = await settled(app.client.lock("l", lease=lease).acquire())
        assert not lock.is_held
        await app.close()

    app.run(main)


def test_a_lease_that_is_closed_during_its_grant_is_not_returned(app: Application) -> None:
    async def grant(lease: Any) -> None:
        await settled(lease.grant())

    async def main() -> None:
        lease = app.client.lease(TTL_S)
        app.node.be_silent(0.5)
        granted = app.spawn(partial(grant, lease))
        await app.sleep(0.1)
        await settled(lease.close())
        assert isinstance(await granted(), LeaseNotFound)
        assert not app.node.leases
        await app.close()

    app.run(main)


@pytest.mark.parametrize("stop", ["stop", "close"])
def test_a_callback_can_stop_its_mirror(stop: str, app: Application) -> None:
    async def main() -> None:
        steps = []

        async def on_change(_: object) -> None:
            await settled(mirror.stop() if stop == "stop" else app.client.close())
            steps.append("stopped")

        mirror = await settled(app.client.mirror("app/").start())
        mirror.on_change(app.callback(on_change))
        await settled(app.client.put("app/rate", 1))
        await app.until("the callback returns", lambda: steps, 1)
        await app.close()

    app.run(main)


@only_async
@pytest.mark.parametrize("name", ["mirror", "registration"])
def test_a_cancelled_start_does_not_stop_another_one(name: str, app: Application) -> None:
    create, check = RECIPES[name]

    async def main() -> None:
        recipe = create(app)
        app.node.be_silent(1)
        first, second = (asyncio.create_task(recipe.start()) for _ in range(2))
        await app.sleep(0.5)
        first.cancel()
        await check(app, await second)
        await app.close()

    app.run(main)


@only_async
@each_recipe
def test_a_recipe_whose_tasks_are_cancelled_stops_with_a_warning(
    name: str, app: Application, caplog: pytest.LogCaptureFixture
) -> None:
    create, check = RECIPES[name]

    async def main() -> None:
        recipe = await create(app).start()
        await check(app, recipe)
        for task in asyncio.all_tasks() - {asyncio.current_task()}:
            task.cancel()
        await app.until("it is logged", lambda: "its task was cancelled" in caplog.text, 2)
        await app.check_released()
        await check(app, await recipe.start())
        await app.close()

    app.run(main)


@only_async
@pytest.mark.parametrize("reaction", ["raises", "returns"])
@pytest.mark.provokes(r"in react\s+raise ValueError")
def test_the_loop_ends_however_a_job_and_a_callback_react(reaction: str, app: Application) -> None:
    running = []

    async def react(_: object) -> None:
        running.append(True)
        with suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        if reaction == "raises":
            raise ValueError

    async def main() -> None:
        await app.client.leader_job("e", react, ttl_s=60).start()
        await app.client.mirror("app/", on_change=react).start()
        await app.client.put("app/rate", 1)
        await app.until("both run", lambda: len(running) == 2, 1)

    app.run(main)
    assert (app.node.leased_keys, len(running)) == ([], 2)


@only_async
def test_a_waiter_leaves_the_queue_when_the_loop_ends(app: Application) -> None:
    """The node is slow, so the withdrawal outlasts the cancelled task."""

    async def main() -> None:
        other = await app.client.leases.grant(60)
        await app.client.lock("l", lease=other.id).acquire()
        app.spawn(app.client.lock("l", ttl_s=60).acquire)
        await app.until("it waits", lambda: len(app.node.leased_keys) == 2, 1)
        await asyncio.gather(*(app.client.value("k", None) for _ in range(2)))  # Idle connections.
        app.node.be_silent(1)

    app.run(main)
    assert len(app.node.leased_keys) == 1


@only_async
def test_a_job_survives_a_task_group_that_fails(app: Application) -> None:
    """Before Python 3.13, that leaves the job's task marked as being cancelled."""
    runs = []

    async def fail() -> None:
        raise ValueError

    async def job() -> None:
        runs.append(True)
        async with asyncio.TaskGroup() as group:
            group.create_task(fail())

    async def main() -> None:
        async with app.client.leader_job("e", job, ttl_s=TTL_S):
            await app.until("it runs three times", lambda: len(runs) > 2, TTL_S)
        await app.close()

    app.run(main)


@pytest.mark.parametrize("code", [0, None])
def test_a_job_that_exits_successfully_runs_once(
    kind: str, code: int | None, app: Application, caplog: pytest.LogCaptureFixture
) -> None:
    runs = []

    async def job(_: object) -> None:
        runs.append(True)
        raise SystemExit(code)

    async def main() -> None:
        await settled(app.client.leader_job("e", app.callback(job), ttl_s=60).start())
        await app.sleep(2 * TTL_S)
        await app.close()

    with pytest.raises(SystemExit) if kind == "async" else nullcontext():  # As from any task.
        app.run(main)
    assert (runs, app.node.leases, caplog.messages) == ([True], [], [])


def test_a_job_that_is_stopped_during_its_grant_leaves_no_lease(app: Application) -> None:
    async def main() -> None:
        executor = app.client._executor
        exchange = executor._exchange

        async def delay_grants(step: Any, streams: Any) -> Any:
            response = await settled(exchange(step, streams))
            if step.call.operation == "lease_grant":
                await app.sleep(1)
            return response

        with patch.object(executor, "_exchange", app.callback(delay_grants)):
            async with app.block(RECIPES["job"][0](app)):
                await app.until("it is granted", lambda: app.node.leases, 0.5)
            assert not app.node.leases
        await app.check_released()
        await app.close()

    app.run(main)
