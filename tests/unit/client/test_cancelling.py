"""Cancelled tasks of the async client leave no leases, locks or waiters behind."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager

import httpx
import pytest

from kvorum.client import AsyncClient
from kvorum.client.aio import background
from kvorum.client.errors import Taken
from tests.support.client.fake_cluster import FakeCluster, until
from tests.support.client.http_node import EchoServer
from tests.support.client.scripted import Pieces, frame, streamed

pytestmark = pytest.mark.usefixtures("virtual_clock")

type Block = AbstractAsyncContextManager[object]


class Network:
    """A transport that delays each request, and holds requests while it is closed."""

    def __init__(self, cluster: Callable[[httpx.Request], httpx.Response]) -> None:
        self._cluster = cluster
        self.is_open = asyncio.Event()
        self.is_open.set()
        self.waiting = 0

    async def __call__(self, request: httpx.Request) -> httpx.Response:
        await asyncio.sleep(0)
        self.waiting += 1
        await self.is_open.wait()
        self.waiting -= 1
        return self._cluster(request)

    def client(self) -> AsyncClient:
        return AsyncClient("http://a:1", transport=httpx.MockTransport(self))


@pytest.fixture
def cluster() -> FakeCluster:
    return FakeCluster()


@pytest.fixture
async def network(cluster: FakeCluster) -> Network:
    return Network(cluster)


@pytest.fixture
async def client(network: Network) -> AsyncIterator[AsyncClient]:
    async with network.client() as opened:
        yield opened


async def give_up(task: asyncio.Task[None]) -> None:
    """Cancel the task again at each of its awaits, as an anyio cancel scope does."""
    while not task.done():
        await asyncio.sleep(0)
        task.cancel()
    assert task.cancelled()


async def stay(block: Block, entered: asyncio.Event) -> None:
    async with block:
        entered.set()
        await asyncio.Event().wait()


async def give_up_within(block: Block) -> None:
    entered = asyncio.Event()
    task = asyncio.create_task(stay(block, entered))
    await entered.wait()
    await give_up(task)


def claims(cluster: FakeCluster) -> int:
    """Return the number of holders and waiters."""
    return sum(map(len, cluster.queues.values()))


@pytest.mark.parametrize(
    "block",
    [
        lambda client: client.lease(60),
        lambda client: client.lock("l"),
        lambda client: client.campaign("e"),
    ],
    ids=["lease", "lock", "election"],
)
async def test_cancelling_a_block_revokes_its_lease(
    cluster: FakeCluster, client: AsyncClient, block: Callable[[AsyncClient], Block]
) -> None:
    await give_up_within(block(client))
    await until(lambda: not cluster.leases)


async def test_cancelling_a_lock_releases_it_under_a_shared_lease(
    cluster: FakeCluster, client: AsyncClient
) -> None:
    async with client.lease(60) as kept:
        await give_up_within(client.lock("l", lease=kept))
        await until(lambda: not claims(cluster))
        assert list(cluster.leases) == [kept.id]


async def test_a_cancelled_waiter_leaves_the_queue(
    cluster: FakeCluster, client: AsyncClient
) -> None:
    async with client.lock("l"), client.lease(60) as kept:
        for lease in (None, kept):
            entering = client.lock("l", lease=lease)
            task = asyncio.create_task(stay(entering, asyncio.Event()))
            await until(lambda: claims(cluster) == 2)
            await give_up(task)
            await until(lambda: claims(cluster) == 1)
        await until(lambda: len(cluster.leases) == 2)


async def test_a_lease_cancelled_during_its_grant_is_revoked(
    cluster: FakeCluster, network: Network, client: AsyncClient
) -> None:
    network.is_open.clear()
    task = asyncio.create_task(stay(client.lease(60, lease_id="mine"), asyncio.Event()))
    await until(lambda: network.waiting)
    await give_up(task)
    cluster.leases["mine"] = 0  # It was applied, but the response was lost.
    network.is_open.set()
    await until(lambda: not cluster.leases)


async def test_cleanup_survives_a_cancellation_at_the_end_of_the_block(
    cluster: FakeCluster, network: Network, client: AsyncClient
) -> None:
    async def work() -> None:
        async with client.lock("l"):
            network.is_open.clear()

    task = asyncio.create_task(work())
    await until(lambda: network.waiting and not network.is_open.is_set())
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    network.is_open.set()
    await until(lambda: not cluster.leases)


async def test_a_lock_is_not_reacquired_before_its_release_completes(
    cluster: FakeCluster, network: Network, client: AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise the pending release would end the new acquisition, which has the same lease."""
    async with client.lease(60) as kept:
        lock = client.lock("l", lease=kept)
        await lock.acquire()
        network.is_open.clear()
        await give_up(asyncio.create_task(lock.release()))
        with pytest.raises(Taken, match="'l' is still held"):
            await client.lock("l", lease=kept, wait_s=0).acquire()
        again = asyncio.create_task(lock.acquire())
        await until(lambda: network.waiting == 1)
        network.is_open.set()
        await again
        assert claims(cluster) == 1
        await lock.release()


async def test_a_cancelled_client_releases_everything(
    cluster: FakeCluster, network: Network
) -> None:
    client = network.client()

    async def work(entered: asyncio.Event) -> None:
        async with client, client.lease(60) as kept, client.lock("l", lease=kept):
            await stay(client.campaign("e"), entered)

    entered = asyncio.Event()
    task = asyncio.create_task(work(entered))
    await entered.wait()
    await give_up(task)
    await client.close()
    assert cluster.leases == {}


async def test_a_client_closes_even_if_cleanup_hangs(
    network: Network, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(background, "CLEANUP_TIMEOUT_S", 0.01)
    client = network.client()
    lock = client.lock("l")
    await lock.acquire()
    network.is_open.clear()
    await give_up(asyncio.create_task(lock.release()))
    async with asyncio.timeout(3):  # Shorter than a call's timeout.
        await client.close()
    network.is_open.set()
    assert not caplog.messages


def test_cleanup_completes_before_the_loop_ends(node: EchoServer) -> None:
    client = AsyncClient(node.url)

    async def main() -> None:
        await give_up_within(client.lock("l"))

    asyncio.run(main())
    assert node.cluster.leases == {}


def test_a_loop_ends_even_if_cleanup_hangs(
    cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(background, "CLEANUP_TIMEOUT_S", 0.01)

    async def main() -> None:
        network = Network(cluster)
        lock = network.client().lock("l")
        await lock.acquire()
        network.is_open.clear()
        await give_up(asyncio.create_task(lock.release()))

    asyncio.run(main())
    assert not caplog.messages


async def test_a_cancelled_watch_closes_its_connection() -> None:
    class Slow(Pieces):
        async def aclose(self) -> None:
            await asyncio.sleep(0)
            await super().aclose()

    body = Slow([frame("progress", revision=1)])
    answer = streamed(revision=1)
    answer.stream = body
    async with Network(lambda _: answer).client() as client:
        await give_up_within(client.watch("k"))
        await until(lambda: body.closes)
