"""The async client works while all default executor threads of its event loop are busy."""

import asyncio
import socket
import threading
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from kvorum.client import AsyncClient
from kvorum.client.aio import pool
from kvorum.client.wire.http import CONNECTING_MAX
from tests.support.client.http_node import EchoServer

pytestmark = pytest.mark.usefixtures("virtual_clock")


@pytest.fixture(autouse=True)
async def _busy_threads(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[None]:
    """Occupy the default executor, and force a new connection for each call."""
    monkeypatch.setattr(pool, "IDLE_S", 0.0)
    monkeypatch.setattr("kvorum.client.wire.http.IDLE_S", 0.0)
    loop, is_over = asyncio.get_running_loop(), threading.Event()
    loop.set_default_executor(ThreadPoolExecutor(1))
    job = loop.run_in_executor(None, is_over.wait)
    yield
    is_over.set()
    await job


async def test_calls_work_while_the_default_executor_is_busy(node: EchoServer) -> None:
    async with AsyncClient(node.url, timeout_s=5) as client:
        assert [await client.value("k") for _ in range(2)] == ["k"] * 2
    assert len({port for port, _ in node.asked}) == 2


async def test_a_watch_opens_while_the_default_executor_is_busy(node: EchoServer) -> None:
    async with AsyncClient(node.url, timeout_s=5) as client, client.watch("k") as watch:
        assert (await asyncio.wait_for(anext(watch), 10)).revision == 1


async def test_a_lock_stays_held(node: EchoServer) -> None:
    async with (
        AsyncClient(node.url, timeout_s=5) as client,
        client.lock("name", ttl_s=5, wait_s=5) as lock,
    ):
        async with asyncio.timeout(20):
            while node.cluster.leases[lock.lease_id] < 2:
                assert lock.is_held
                await asyncio.sleep(0.01)


async def test_a_name_that_is_not_resolved_keeps_no_other_host_waiting(
    node: EchoServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The lookup hangs, as it does when a name server is down."""
    is_over, resolve = threading.Event(), socket.getaddrinfo

    def hang(host: str, *args: Any, **options: Any) -> Any:
        if host == "lost.invalid":
            is_over.wait()
            raise socket.gaierror(socket.EAI_AGAIN, "no answer")
        return resolve(host, *args, **options)

    monkeypatch.setattr(socket, "getaddrinfo", hang)
    try:
        async with AsyncClient(
            ["http://lost.invalid:1", node.url], timeout_s=20, attempt_timeout_s=1
        ) as client:
            calls = [client.value("k") for _ in range(2 * CONNECTING_MAX)]
            assert await asyncio.gather(*calls) == ["k"] * len(calls)
    finally:
        is_over.set()
