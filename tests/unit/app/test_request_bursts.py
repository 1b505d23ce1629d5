"""A burst of requests starts and continues over several iterations of the event loop."""

import asyncio
from collections import Counter

import pytest
from uvicorn.protocols.http.httptools_impl import RequestResponseCycle

from kvorum.app.http_limits import STARTS_MAX, ConnectionLimiter, UpgradeOffers
from kvorum.app.http_protocol import HttpProtocol
from kvorum.net.pacing import SLICE_S
from tests.support.cycles import count_instances, without_collection
from tests.support.iterations import Iterations
from tests.support.net.http1_wire import connected
from tests.support.virtual_time import in_virtual_time

REQUESTS = 10 * STARTS_MAX


class Burst:
    """Requests on separate connections to an application that never responds."""

    def __init__(self) -> None:
        self.iteration = 0
        self.started: dict[int, int] = {}  # the iteration in which each request started
        self.connections: list[HttpProtocol] = []
        self._limiter = ConnectionLimiter(10 * REQUESTS)

    def send(self, count: int) -> None:
        async def app(scope, _receive, _send) -> None:
            self.started[int(scope["path"][1:])] = self.iteration
            await asyncio.Event().wait()

        for _ in range(count):
            protocol, _ = connected(app, None, limiter=self._limiter)
            protocol.data_received(b"GET /%d HTTP/1.1\r\nhost: k\r\n\r\n" % len(self.connections))
            self.connections.append(protocol)

    async def iterate(self, count: int) -> None:
        for _ in range(count):
            self.iteration += 1
            await asyncio.sleep(0)


@in_virtual_time
async def test_a_burst_starts_in_order_and_in_bounded_batches() -> None:
    burst = Burst()
    burst.send(REQUESTS)
    await burst.iterate(REQUESTS)
    assert list(burst.started) == list(range(REQUESTS))
    assert max(Counter(burst.started.values()).values()) == STARTS_MAX


@in_virtual_time
async def test_a_waiting_request_is_dropped_when_its_client_disconnects() -> None:
    burst = Burst()
    burst.send(REQUESTS)
    await burst.iterate(2)
    for protocol in burst.connections:
        protocol.connection_lost(None)
    await burst.iterate(REQUESTS)
    assert list(burst.started) == list(range(STARTS_MAX))
    burst.started.clear()
    burst.send(STARTS_MAX)
    await burst.iterate(1)
    assert len(burst.started) == STARTS_MAX, "the dropped requests still count"


@in_virtual_time
async def test_abandoned_requests_are_freed_without_a_garbage_collection() -> None:
    with without_collection():
        before, burst = count_instances(RequestResponseCycle), Burst()
        burst.send(REQUESTS)
        await burst.iterate(2)
        while burst.connections:
            burst.connections.pop().connection_lost(None)
        await burst.iterate(REQUESTS)
        assert count_instances(RequestResponseCycle) == before


@in_virtual_time
async def test_requests_that_wake_together_share_a_time_slice() -> None:
    iterations, limiter, event = Iterations(), ConnectionLimiter(10 * REQUESTS), asyncio.Event()

    async def app(_scope, _receive, _send) -> None:
        await event.wait()
        iterations.work(0.6 * SLICE_S)
        await asyncio.Event().wait()

    for _ in range(REQUESTS):
        protocol, _ = connected(app, None, limiter=limiter)
        protocol.data_received(b"GET / HTTP/1.1\r\nhost: k\r\n\r\n")
    await asyncio.sleep(1)
    event.set()
    await asyncio.sleep(REQUESTS * SLICE_S)
    assert list(iterations.steps.values()) == [2] * (REQUESTS // 2)


@pytest.fixture
def slow_parser(monkeypatch: pytest.MonkeyPatch):
    """Return a function that makes each piece of input take 60 % of a time slice."""

    def slow_down() -> Iterations:
        iterations, without = Iterations(), UpgradeOffers.without

        def slowly(offers: UpgradeOffers, data: bytes, **options: bool) -> bytes:
            iterations.work(0.6 * SLICE_S)
            return without(offers, data, **options)

        monkeypatch.setattr(UpgradeOffers, "without", slowly)
        return iterations

    return slow_down


@in_virtual_time
async def test_a_burst_is_parsed_in_order_and_in_time_slices(slow_parser) -> None:
    burst, iterations = Burst(), slow_parser()
    burst.send(20)
    await burst.iterate(3)
    burst.send(20)
    await burst.iterate(REQUESTS)
    assert list(burst.started) == list(range(40))
    assert list(iterations.steps.values()) == [2] * 20
    burst.send(1)
    assert iterations.steps.total() == 41, "input is parsed at once again"


@in_virtual_time
async def test_delayed_input_is_bounded_and_survives_a_graceful_shutdown(slow_parser) -> None:
    slow_parser()
    limiter, paths = ConnectionLimiter(100), list[str]()

    async def app(scope, _receive, _send) -> None:
        paths.append(scope["path"])
        await asyncio.Event().wait()

    names = ("first", "second", "split", "closed", "stopped")
    clients = {name: connected(app, None, limiter=limiter) for name in names}
    for name, (protocol, _) in clients.items():
        end = b"" if name == "split" else b"\r\n"
        protocol.data_received(b"GET /%b HTTP/1.1\r\nhost: k\r\n%b" % (name.encode(), end))
    split, transport = clients["split"]
    split.data_received(b"\r\n")
    assert transport.is_paused
    clients["closed"][1].close()
    clients["stopped"][0].shutdown()
    await asyncio.sleep(1)
    assert sorted(paths) == ["/first", "/second", "/split", "/stopped"]
    assert not transport.is_paused
