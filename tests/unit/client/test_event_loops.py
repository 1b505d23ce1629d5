"""A client in a second event loop shares no resources with the first."""

import asyncio
import gc
import sys
import threading
import weakref
from typing import Any

import httpx
import pytest

from kvorum.client import AsyncClient, Client
from kvorum.client.errors import ClientClosed
from tests.support.client.http_node import EchoServer
from tests.support.client.scripted import ok

pytestmark = pytest.mark.usefixtures("virtual_clock")


class EchoTransport(httpx.BaseTransport, httpx.AsyncBaseTransport):
    """A user-supplied transport that returns each key's name as its value."""

    is_closed = False

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        return ok(value=request.url.path[5:])

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        return self.handle_request(request)

    def close(self) -> None:
        self.is_closed = True

    async def aclose(self) -> None:
        self.is_closed = True


def test_an_event_loop_has_connections_of_its_own(node: EchoServer) -> None:
    client = AsyncClient(node.url)
    output = [asyncio.run(client.value(name)) for name in ("one", "two")]
    assert output == ["one", "two"]
    first, second = (port for port, _ in node.asked)
    assert first != second


def test_event_loops_side_by_side_share_a_client(node: EchoServer) -> None:
    client = AsyncClient(node.url)
    output: dict[str, set[str]] = {}

    async def read(name: str) -> set[str]:
        return set(await asyncio.gather(*(client.value(name) for _ in range(20))))

    threads = [
        threading.Thread(target=lambda name=name: output.update({name: asyncio.run(read(name))}))
        for name in ("one", "two")
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert output == {"one": {"one"}, "two": {"two"}}


def test_a_lease_of_a_loop_that_ended_is_lost(node: EchoServer) -> None:
    client = AsyncClient(node.url)
    lease = client.lease(60)

    async def enter() -> None:
        await lease.grant()

    asyncio.run(enter())
    assert lease.lost.is_set()
    asyncio.run(lease.revoke())
    assert node.cluster.leases == {}


def test_loops_that_ended_are_not_kept() -> None:
    client = AsyncClient("http://a", transport=httpx.MockTransport(lambda _: ok(value=1)))
    loops = []

    async def read() -> None:
        loops.append(weakref.ref(asyncio.get_running_loop()))
        await client.value("k")

    for _ in range(5):
        asyncio.run(read())
    gc.collect()
    assert [loop() for loop in loops[:-1]] == [None] * 4


def test_a_loop_may_be_closed_with_a_lease_in_it(
    node: EchoServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    errors: list[object] = []
    monkeypatch.setattr(sys, "unraisablehook", errors.append)
    client = AsyncClient(node.url)
    lease = client.lease(60)
    loop = asyncio.new_event_loop()
    loop.set_exception_handler(lambda *_: None)  # "Task was destroyed but it is pending!"
    loop.run_until_complete(lease.grant())
    loop.run_until_complete(asyncio.sleep(0))
    loop.run_until_complete(loop.shutdown_asyncgens())
    loop.close()
    lost = lease.lost
    del client, lease, loop
    gc.collect()
    assert errors == []
    assert lost.is_set()


def test_a_closed_client_schedules_nothing_on_its_loop(monkeypatch: pytest.MonkeyPatch) -> None:
    client = AsyncClient("http://a", transport=EchoTransport())
    loop = asyncio.new_event_loop()
    loop.run_until_complete(client.value("k"))
    loop.run_until_complete(client.close())
    asked: list[object] = []
    monkeypatch.setattr(loop, "call_soon_threadsafe", lambda *call: asked.append(call))
    del client
    gc.collect()
    loop.close()
    assert asked == []


def test_a_transport_follows_the_client_from_loop_to_loop(node: EchoServer) -> None:
    for transport in (httpx.AsyncHTTPTransport(), EchoTransport()):
        client = AsyncClient(node.url, transport=transport)
        assert [asyncio.run(client.value(name)) for name in ("one", "two")] == ["one", "two"]


def test_a_pooled_transport_cannot_move_to_another_loop(node: EchoServer) -> None:
    client = AsyncClient(node.url, transport=httpx.AsyncHTTPTransport())

    async def read() -> None:
        assert await client.value("one") == "one"
        with pytest.raises(ClientClosed, match="one client per loop"):
            await asyncio.to_thread(asyncio.run, client.value("two"))

    asyncio.run(read())


def test_threads_may_race_for_the_first_use_of_a_transport() -> None:
    client = Client("http://a", transport=EchoTransport())
    answers: list[str] = []

    class Slow(dict[int, Any]):
        """A dict in which another thread overtakes the first failed lookup."""

        def get(self, key: int, default: Any = None) -> Any:
            found = super().get(key, default)
            if found is None and not answers:
                answers.append("")
                answers.append(client.value("first"))
            return found

    client._executor._states = Slow()
    answers.append(client.value("second"))
    assert answers == ["", "first", "second"]


def test_a_transport_ends_with_a_client_that_was_never_used() -> None:
    threads, loop = EchoTransport(), EchoTransport()
    Client("http://a", transport=threads).close()
    asyncio.run(AsyncClient("http://a", transport=loop).close())
    assert threads.is_closed
    assert loop.is_closed
