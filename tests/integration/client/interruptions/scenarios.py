"""A use of each public operation and recipe that releases everything when it ends or raises.

A scenario prepares its objects, and yields a function that uses them. The function can be called
again, which shows whether an interruption has left the objects usable.
"""

from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from functools import partial
from typing import Any
from uuid import uuid4

from kvorum.client import Taken
from kvorum.client.txn import key, put
from tests.integration.client.interruptions.application import TTL_S, Application, Use
from tests.support.client.scripted import settled

type Scenario = Callable[[Application], AbstractAsyncContextManager[Use]]

SCENARIOS: dict[str, Scenario] = {}


def scenario(function: Callable[[Application], AsyncIterator[Use]]) -> None:
    SCENARIOS[function.__name__] = asynccontextmanager(function)


def until_lost(app: Application) -> Any:
    """Return a job that runs until it is stopped."""

    async def job(leadership: Any) -> None:
        await settled(leadership.lost.wait())

    return app.callback(job)


# --- Calls and iterators ---------------------------------------------------------------------

_CALLS: dict[str, Callable[[Any], Any]] = {
    "put": lambda client: client.put("k", 1),
    "get": lambda client: client.value("k", None),
    "txn": lambda client: client.txn(when=key("k").exists, then=put("k", 1)),
    "update": lambda client: client.update("n", lambda number: number + 1, 0),
    "once": lambda client: client.once(uuid4().hex, 1),
    "status": lambda client: client.cluster.status(),
}
"""One operation for each path through the client. The others are one request, like ``put``."""


async def _call(operation: Callable[[Any], Any], app: Application) -> AsyncIterator[Use]:
    async def use() -> None:
        await settled(operation(app.client))

    yield use


for _name, _operation in _CALLS.items():
    SCENARIOS[_name] = asynccontextmanager(partial(_call, _operation))


@scenario
async def pages(app: Application) -> AsyncIterator[Use]:
    await settled(app.client.batch([put("page/a", 1), put("page/b", 2)]))

    async def use() -> None:
        items = app.client.range(prefix="page/", page_size=1)
        assert [(await app.next(items)).value for _ in range(2)] == [1, 2]

    yield use


@scenario
async def watch(app: Application) -> AsyncIterator[Use]:
    async def use() -> None:
        async with app.block(app.client.watch("k")) as changes:
            written = await settled(app.client.put("k", 1))
            while (await app.next(changes)).revision < written.revision:
                pass

    yield use


@scenario
async def observe(app: Application) -> AsyncIterator[Use]:
    async def use() -> None:
        async with app.block(app.client.elections.observe("e")) as leaders:
            assert await app.next(leaders) is not None

    yield use


@scenario
async def backup(app: Application) -> AsyncIterator[Use]:
    async def use() -> None:
        async with app.block(app.client.cluster.snapshot()) as parts:
            assert await app.next(parts)

    yield use


# --- Leases and locks ------------------------------------------------------------------------


@scenario
async def lease(app: Application) -> AsyncIterator[Use]:
    async def use() -> None:
        async with app.block(app.client.lease(TTL_S, lease_id="fixed")) as granted:
            await settled(app.client.put("leased", 1, lease=granted))

    yield use


@scenario
async def lease_without_block(app: Application) -> AsyncIterator[Use]:
    async def use() -> None:
        granted = await settled(app.client.lease(TTL_S).grant())
        await settled(granted.revoke())

    yield use


async def _hold(app: Application, lock: Any) -> None:
    async with app.block(lock):
        assert lock.is_held
        assert (await settled(app.client.txn(when=lock.still_held))).succeeded


async def _occupy(app: Application, key_prefix: str) -> None:
    """Put another holder into a queue, whose lease expires after a second."""
    await settled(app.client.put(f"{key_prefix}/other", None, ttl_s=1))


@scenario
async def lock(app: Application) -> AsyncIterator[Use]:
    yield partial(_hold, app, app.client.lock("l", ttl_s=TTL_S))


@scenario
async def lock_without_block(app: Application) -> AsyncIterator[Use]:
    held = app.client.lock("l", ttl_s=TTL_S)

    async def use() -> None:
        await settled(held.acquire())
        await settled(held.release())

    yield use


@scenario
async def contended_lock(app: Application) -> AsyncIterator[Use]:
    other = await settled(app.client.leases.grant(1))
    await settled(app.client.lock("l", lease=other.id).acquire())
    yield partial(_hold, app, app.client.lock("l", ttl_s=TTL_S))


@scenario
async def taken_lock(app: Application) -> AsyncIterator[Use]:
    async with app.block(app.client.lock("l", ttl_s=30)):
        waiter = app.client.lock("l", ttl_s=TTL_S, wait_s=0.2)

        async def use() -> None:
            try:
                await settled(waiter.acquire())
            except Taken:
                return
            raise AssertionError("the lock has two holders")

        yield use


@scenario
async def lock_with_a_lease(app: Application) -> AsyncIterator[Use]:
    async with app.block(app.client.lease(TTL_S * 2)) as shared:
        yield partial(_hold, app, app.client.lock("l", lease=shared))
        await app.until("the lock is free", lambda: not app.node.leased_keys, TTL_S * 2)
        assert not shared.lost.is_set()


@scenario
async def lock_with_a_lease_id(app: Application) -> AsyncIterator[Use]:
    async with app.block(app.client.lease(TTL_S * 2)) as shared:
        yield partial(_hold, app, app.client.lock("l", lease=shared.id))
        await app.until("the lock is free", lambda: not app.node.leased_keys, TTL_S * 2)


@scenario
async def semaphore(app: Application) -> AsyncIterator[Use]:
    await _occupy(app, "_locks/s:semaphore")
    yield partial(_hold, app, app.client.semaphore("s", limit=1, ttl_s=TTL_S))


@scenario
async def campaign(app: Application) -> AsyncIterator[Use]:
    leadership = app.client.campaign("e", ttl_s=TTL_S)

    async def use() -> None:
        async with app.block(leadership):
            await settled(leadership.proclaim("ready"))

    yield use


@scenario
async def run_as_leader(app: Application) -> AsyncIterator[Use]:
    async def job(leadership: Any) -> str:
        await settled(leadership.proclaim("ready"))
        return "done"

    async def use() -> None:
        running = app.client.run_as_leader("e", app.callback(job), ttl_s=TTL_S)
        assert await settled(running) == "done"

    yield use


# --- Recipes ---------------------------------------------------------------------------------


async def _check_mirror(app: Application, mirror: Any) -> None:
    value = uuid4().hex
    await settled(app.client.put("settings/value", value))
    await settled(mirror.catch_up())
    assert mirror.current == {"value": value}


async def _check_registration(app: Application, registration: Any) -> None:
    assert registration.is_registered
    assert await settled(app.client.value("instance")) == "up"


async def _check_job(app: Application, job: Any) -> None:
    await app.until("the job leads", lambda: job.is_leader, 2 * TTL_S)


RECIPES: dict[str, tuple[Callable[[Application], Any], Callable[[Application, Any], Any]]] = {
    "mirror": (lambda app: app.client.mirror("settings/"), _check_mirror),
    "registration": (lambda app: app.client.register("instance", "up", TTL_S), _check_registration),
    "job": (lambda app: app.client.leader_job("e", until_lost(app), ttl_s=TTL_S), _check_job),
}
"""For each recipe, a function that creates it, and one that checks that it works."""


async def _in_block(name: str, app: Application) -> AsyncIterator[Use]:
    create, check = RECIPES[name]
    recipe = create(app)

    async def use() -> None:
        async with app.block(recipe):
            await check(app, recipe)

    yield use


async def _started(name: str, app: Application) -> AsyncIterator[Use]:
    create, check = RECIPES[name]
    recipe = create(app)

    async def use() -> None:
        await settled(recipe.start(wait_s=10))
        try:
            await check(app, recipe)
        finally:
            await settled(recipe.stop())

    yield use


for _name in RECIPES:
    SCENARIOS[f"{_name}_in_block"] = asynccontextmanager(partial(_in_block, _name))
    SCENARIOS[f"started_{_name}"] = asynccontextmanager(partial(_started, _name))


@scenario
async def close(app: Application) -> AsyncIterator[Use]:
    client = app.client_class(app.node.url)
    await settled(client.mirror("settings/").start())
    await settled(client.register("instance", "up", TTL_S).start())
    await _check_job(
        app, await settled(client.leader_job("e", until_lost(app), ttl_s=TTL_S).start())
    )

    async def use() -> None:
        await settled(client.close())

    yield use
    assert client.is_closed
