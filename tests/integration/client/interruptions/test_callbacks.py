"""Every function that the application passes to the client raises each kind of exception, once.

The exception reaches a caller or the log, and the recipe keeps working.
"""

import asyncio
import threading
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any
from unittest.mock import patch

import gevent
import pytest

from tests.integration.client.interruptions.application import TTL_S, Application
from tests.integration.client.interruptions.scenarios import RECIPES, SCENARIOS
from tests.support.client.scripted import settled
from tests.support.sampling import sampled

MARK = "raised by the application"

ERRORS: dict[str, Callable[[], BaseException]] = {
    "Exception": partial(ValueError, MARK),
    "TimeoutError": partial(TimeoutError, MARK),
    "CancelledError": partial(asyncio.CancelledError, MARK),
    "GeneratorExit": partial(GeneratorExit, MARK),
    "SystemExit": partial(SystemExit, MARK),
    "KeyboardInterrupt": partial(KeyboardInterrupt, MARK),
    "gevent.Timeout": partial(gevent.Timeout, 1, MARK),
    "GreenletExit": partial(gevent.GreenletExit, MARK),
    "BaseExceptionGroup": lambda: BaseExceptionGroup(MARK, [asyncio.CancelledError()]),
}

IN_CI = ("Exception", "CancelledError", "KeyboardInterrupt", "gevent.Timeout")
each_error = pytest.mark.parametrize("error", sampled(ERRORS, IN_CI, others=pytest.mark.long))


class Fault:
    """Raises an exception from its first call, and counts the calls."""

    def __init__(self, error: BaseException) -> None:
        self.error = error
        self.calls = 0

    def __call__(self, *_: object) -> None:
        self.calls += 1
        if self.calls == 1:
            raise self.error


# --- Functions that run in the background ----------------------------------------------------


async def job(app: Application, fault: Fault) -> None:
    async def fail_or_lead(leadership: Any) -> None:
        fault()
        await settled(leadership.lost.wait())

    recipe = app.client.leader_job("e", app.callback(fail_or_lead), ttl_s=TTL_S)
    async with app.block(recipe):
        await app.until("it runs again", lambda: fault.calls == 2 and recipe.is_leader, TTL_S)


async def job_that_is_stopping(app: Application, fault: Fault) -> None:
    async def fail_at_the_end(leadership: Any) -> None:
        try:
            await settled(leadership.lost.wait())
        finally:
            fault()

    recipe = app.client.leader_job("e", app.callback(fail_at_the_end), ttl_s=TTL_S)
    for _ in range(2):
        async with app.block(recipe):
            await app.until("it leads", lambda: recipe.is_leader, 1)


async def _follow(app: Application, mirror: Any, *values: object) -> None:
    for value in values:
        before = mirror.revision, mirror.error
        written = await settled(app.client.put("app/rate", value))
        # Otherwise it could skip this value.
        await app.until(
            "it reacts", lambda old=before: (mirror.revision, mirror.error) != old, TTL_S
        )
    await app.until("the mirror follows", lambda: mirror.revision == written.revision, TTL_S)
    await app.until("it is connected", lambda: not mirror.is_stale, 1)


async def on_change(app: Application, fault: Fault) -> None:
    seen: list[object] = []
    async with app.block(app.client.mirror("app/", on_change=fault)) as mirror:
        mirror.on_change(seen.append)
        await _follow(app, mirror, 1, 2)
        await app.until("the next callback runs", lambda: seen == [{"rate": 1}, {"rate": 2}], 1)


async def on_error(app: Application, fault: Fault) -> None:
    async with app.block(app.client.mirror("app/", type=dict[str, int], on_error=fault)) as mirror:
        await _follow(app, mirror, "many", 2)


async def validator(app: Application, fault: Fault) -> None:
    @dataclass
    class Settings:
        rate: int = 0

        def __post_init__(self) -> None:
            if self.rate:
                fault()

    async with app.block(app.client.mirror("app/", type=Settings)) as mirror:
        await _follow(app, mirror, 1, 2)


async def on_lost(app: Application, fault: Fault) -> None:
    async with (
        app.block(app.client.lease(TTL_S, on_lost=fault)) as lease,
        app.block(app.client.lock("l", lease=lease, on_lost=fault)) as lock,
    ):
        await settled(app.client.leases.revoke(lease.id))
        await app.until("both callbacks run", lambda: fault.calls == 2, TTL_S)
        assert not lock.is_held


async def _request_fails(name: str, path: str, app: Application, fault: Fault) -> None:
    """Raise where ``renew_token`` or a transport would, in a recipe's request for ``path``."""
    create, check = RECIPES[name]
    executor = app.client._executor
    exchange = executor._exchange

    def fail_or_exchange(step: Any, streams: Any) -> Any:
        if path in step.call.target:
            fault()
        return exchange(step, streams)

    async with app.block(create(app)) as recipe:
        await check(app, recipe)
        with patch.object(executor, "_exchange", fail_or_exchange):
            if name == "mirror":
                await settled(recipe.catch_up())
            await app.until("the request is repeated", lambda: fault.calls > 1, 3 * TTL_S)
        await app.sleep(0.5)
        await check(app, recipe)


CALLBACKS = {
    "job": job,
    "job_that_is_stopping": job_that_is_stopping,
    "on_change": on_change,
    "on_error": on_error,
    "validator": validator,
    "on_lost": on_lost,
    "watch_of_mirror": partial(_request_fails, "mirror", "/watch"),
    "check_of_registration": partial(_request_fails, "registration", "/key/"),
    "renewal_of_registration": partial(_request_fails, "registration", "/keepalive"),
    "check_of_job": partial(_request_fails, "job", "/key/"),
    "renewal_of_job": partial(_request_fails, "job", "/keepalive"),
}


@each_error
@pytest.mark.parametrize("callback", CALLBACKS)
def test_an_exception_in_the_background_is_logged_and_survived(
    kind: str, callback: str, error: str, app: Application, caplog: pytest.LogCaptureFixture
) -> None:
    fault = Fault(ERRORS[error]())

    async def main() -> None:
        await CALLBACKS[callback](app, fault)
        await app.check_released(TTL_S + 1)
        await app.close()

    if kind == "async" and isinstance(fault.error, SystemExit | KeyboardInterrupt):
        with pytest.raises(type(fault.error)):  # As from any other task.
            app.run(main)
    else:
        app.run(main)
    is_ordinary_end = (kind, callback, error) == ("async", "job_that_is_stopping", "CancelledError")
    assert MARK in caplog.text or is_ordinary_end


# --- Functions that run in the caller --------------------------------------------------------


async def run_as_leader(app: Application, fault: Fault) -> None:
    await settled(app.client.run_as_leader("e", lambda _: fault(), ttl_s=TTL_S))


async def update(app: Application, fault: Fault) -> None:
    await settled(app.client.update("k", lambda _: fault() or 1, 0))


async def lock_block(app: Application, fault: Fault) -> None:
    async with app.block(app.client.lock("l", ttl_s=TTL_S)):
        fault()


@each_error
@pytest.mark.parametrize("call", [run_as_leader, update, lock_block])
def test_an_exception_in_the_caller_reaches_it(call: Any, error: str, app: Application) -> None:
    fault = Fault(ERRORS[error]())

    async def main() -> None:
        with pytest.raises(type(fault.error)):
            await call(app, fault)
        await app.check_released()
        await call(app, fault)
        await app.close()

    app.run(main)


@each_error
def test_a_registration_starts_after_its_key_function_has_raised(
    error: str, app: Application
) -> None:
    fault = Fault(ERRORS[error]())
    registration = app.client.register(lambda: fault() or "instance", "up", TTL_S)

    async def main() -> None:
        with pytest.raises(type(fault.error)):
            await settled(registration.start())
        assert registration._runner.is_idle
        await settled(registration.start())
        assert app.node.leased_keys == ["instance"]
        await app.close()

    app.run(main)


# --- The thread limit ------------------------------------------------------------------------


@pytest.mark.parametrize("kind", ["sync"])
@pytest.mark.parametrize("name", SCENARIOS)
def test_each_thread_fails_to_start(name: str, new_application: Callable[[], Application]) -> None:
    """The operation works or raises, holds nothing afterwards, and works the next time."""
    real_start = threading.Thread.start
    starts = failing = 0

    def start(thread: threading.Thread) -> None:
        nonlocal starts
        starts += 1
        if starts == failing:
            raise RuntimeError("can't start new thread")
        real_start(thread)

    async def main(app: Application) -> None:
        async with SCENARIOS[name](app) as use:
            with patch.object(threading.Thread, "start", start), suppress(RuntimeError):
                await use()
            await use()
        await app.check_released()
        await app.close()

    while starts >= failing:
        starts, failing = 0, failing + 1
        app = new_application()
        app.run(partial(main, app))
