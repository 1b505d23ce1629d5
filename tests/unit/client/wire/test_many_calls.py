"""Concurrent calls share existing connections, and new ones are opened a few at a time."""

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from msgspec.structs import replace

from kvorum.client import AsyncClient
from kvorum.client.aio import pool as aio_pool
from kvorum.client.errors import Unavailable
from kvorum.client.sync import pool as sync_pool
from kvorum.client.wire import join_rules
from tests.support.client.http_node import EchoServer
from tests.support.client.scripted import client_of, settled
from tests.support.wait import soon

pytestmark = pytest.mark.usefixtures("virtual_clock")

CALLS = 30


class Gate:
    """A gate that blocks connection attempts until it is opened."""

    def __init__(self) -> None:
        self.open = threading.Event()
        self.at_once = self.highest = self.begun = 0
        self.failures: list[OSError] = []  # The errors of the next attempts, in order.
        self._lock = threading.Lock()

    def enter(self) -> None:
        with self._lock:
            self.begun += 1
            self.at_once += 1
            self.highest = max(self.highest, self.at_once)

    def leave(self) -> None:
        with self._lock:
            self.at_once -= 1


@pytest.fixture
def gate(monkeypatch: pytest.MonkeyPatch) -> Gate:
    gate = Gate()
    real_aio, real_sync = aio_pool.ConnectionPool._connect, sync_pool.ConnectionPool._connect

    async def connect(*arguments: Any) -> Any:
        gate.enter()
        try:
            if gate.failures:
                failure = gate.failures.pop()
                await asyncio.sleep(0.5 * arguments[1].connect_s)
                raise failure
            assert await asyncio.to_thread(gate.open.wait, 20)
            return await real_aio(*arguments)
        finally:
            gate.leave()

    def connect_in_thread(*arguments: Any) -> Any:
        gate.enter()
        try:
            if gate.failures:
                failure = gate.failures.pop()
                threading.Event().wait(0.5 * arguments[1].connect_s)
                raise failure
            assert gate.open.wait(20)
            return real_sync(*arguments)
        finally:
            gate.leave()

    monkeypatch.setattr(aio_pool.ConnectionPool, "_connect", connect)
    monkeypatch.setattr(sync_pool.ConnectionPool, "_connect", connect_in_thread)
    for module in (aio_pool, sync_pool):
        monkeypatch.setattr(module, "CONNECTING_MAX", 2)
    monkeypatch.setattr(join_rules, "REQUEST_BYTES_MAX", 0)  # Each call needs a connection.
    return gate


async def at_once(client: Any, call: Callable[[int], Any]) -> asyncio.Future[list[Any]]:
    """Start each call in its own task or thread, and return a future for all results."""
    calls: list[Any]
    if isinstance(client, AsyncClient):
        calls = [call(number) for number in range(CALLS)]
    else:
        loop, pool = asyncio.get_running_loop(), ThreadPoolExecutor(CALLS)
        calls = [loop.run_in_executor(pool, call, number) for number in range(CALLS)]
        pool.shutdown(wait=False)
    return asyncio.gather(*calls, return_exceptions=True)


async def test_few_connections_are_made_at_a_time(kind: str, node: EchoServer, gate: Gate) -> None:
    client = client_of(kind, node.url)
    calls = await at_once(client, lambda number: client.value(f"k{number}"))
    await soon(lambda: gate.at_once == 2)
    assert gate.begun == 2
    gate.open.set()
    assert await calls == [f"k{number}" for number in range(CALLS)]
    assert gate.highest == 2
    await settled(client.close())


async def test_a_failed_connection_fails_only_one_call(
    kind: str, node: EchoServer, gate: Gate
) -> None:
    gate.failures = [ConnectionResetError("reset")]
    client = client_of(kind, node.url)
    client._executor.limits = replace(client._executor.limits, one_round=True)
    gate.open.set()
    calls = await at_once(client, lambda number: client.value(f"k{number}"))
    assert sum(isinstance(result, Exception) for result in await calls) == 1
    await settled(client.close())


async def test_concurrent_calls_to_an_unreachable_node_fail_together(
    kind: str, node: EchoServer, gate: Gate
) -> None:
    """Calls fail within the connect timeout, although only a few try to connect."""
    gate.failures = [TimeoutError()] * CALLS
    client = client_of(kind, node.url, timeout_s=20, connect_timeout_s=1)
    client._executor.limits = replace(client._executor.limits, one_round=True)
    calls = await at_once(client, lambda number: client.put(f"k{number}", 1))
    assert {type(error) for error in await calls} == {Unavailable}
    assert gate.begun < CALLS / 2
    gate.open.set()
    await settled(client.close())
