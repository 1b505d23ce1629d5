"""The ``v3lockpb.Lock`` and ``v3electionpb.Election`` services on an in-memory node."""

import asyncio
from asyncio import Task
from collections.abc import AsyncIterator

import pytest
from google.protobuf.message import Message

from kvorum.errors import NoLeader
from kvorum.etcd.convert import lease_id
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import Delete, LeaseGrant, LeaseRevoke, Put
from kvorum.net.http2.calls import CallFailed, Status
from tests.support.etcd.fake_calls import FakeStreamCall, ask
from tests.support.etcd.node_services import node_services
from tests.support.rest.fake_service import FakeService
from tests.support.wait import turns


class Clients:
    """A helper that makes each call as a separate client."""

    def __init__(self, node: FakeService) -> None:
        self.node = node
        self._services = node_services(node)
        for lease in (1, 2, 3):
            node.append(LeaseGrant(f"lease-{lease}", lease_id(lease), 60_000))

    def begin[Answer: Message](
        self, path: str, request: Message, response_type: type[Answer]
    ) -> Task[Answer]:
        return asyncio.create_task(ask(self._services, path, request, response_type))

    def lock(self, lease: int) -> Task[pb.LockResponse]:
        request = pb.LockRequest(name=b"n", lease=lease)
        return self.begin("/v3lockpb.Lock/Lock", request, pb.LockResponse)

    async def unlock(self, key: bytes) -> None:
        request = pb.UnlockRequest(key=key)
        await self.begin("/v3lockpb.Lock/Unlock", request, pb.HeaderResponse)

    def campaign(self, lease: int, value: bytes) -> Task[pb.CampaignResponse]:
        request = pb.CampaignRequest(name=b"e", lease=lease, value=value)
        return self.begin("/v3electionpb.Election/Campaign", request, pb.CampaignResponse)

    async def proclaim(self, leader: pb.LeaderKey, value: bytes) -> None:
        request = pb.ProclaimRequest(leader=leader, value=value)
        await self.begin("/v3electionpb.Election/Proclaim", request, pb.HeaderResponse)

    async def resign(self, leader: pb.LeaderKey) -> None:
        request = pb.ResignRequest(leader=leader)
        await self.begin("/v3electionpb.Election/Resign", request, pb.HeaderResponse)

    def observe(self) -> tuple[FakeStreamCall, Task[None]]:
        call = FakeStreamCall()
        call.request(pb.LeaderRequest(name=b"e"))
        observe = self._services.stream["/v3electionpb.Election/Observe"]
        return call, asyncio.create_task(observe(call))


@pytest.fixture
async def clients() -> AsyncIterator[Clients]:
    clients = Clients(FakeService())
    yield clients
    assert clients.node.hub.watchers == 0


async def test_a_lock_passes_to_waiters_in_order(clients: Clients) -> None:
    first = await clients.lock(1)
    second, third = clients.lock(2), clients.lock(3)
    await turns()
    assert not second.done()
    await clients.unlock(first.key)
    assert (await second).key == b"n/2"
    assert not third.done()
    clients.node.append(LeaseRevoke("end", lease_id(2)))
    assert (await third).key == b"n/3"


async def test_a_cancelled_waiter_leaves_the_queue(clients: Clients) -> None:
    first = await clients.lock(1)
    second, third = clients.lock(2), clients.lock(3)
    await turns()
    second.cancel()
    await turns()
    assert clients.node.value(b"n/2") is None
    await clients.unlock(first.key)
    assert (await third).key == b"n/3"


async def test_cancelling_before_the_key_is_written_leaves_no_key(clients: Clients) -> None:
    clients.node.held = []
    task = clients.lock(1)
    await turns()
    task.cancel()
    await turns()
    clients.node.release()
    await turns()
    assert clients.node.value(b"n/1") is None


@pytest.mark.parametrize("lease", [0, 1])
async def test_a_write_that_fails_after_its_client_has_left_is_no_error_of_the_node(
    clients: Clients, lease: int
) -> None:
    """Any test fails if an exception reaches the event loop, or stays unread in a task."""
    node = clients.node
    node.held = []
    task = clients.lock(lease)
    await turns()
    node.failure = NoLeader("nobody leads")
    if not lease:  # Only the grant of the lease succeeds.
        node.release()
        node.held = []
        await turns()
    node.failure = None
    assert node.held
    task.cancel()
    await turns()
    node.release()
    await turns()
    assert task.cancelled()


async def test_a_failed_repetition_does_not_take_the_lock_away(clients: Clients) -> None:
    held = await clients.lock(1)
    clients.node.failure = NoLeader("nobody leads")
    with pytest.raises(CallFailed) as caught:
        await clients.lock(1)
    assert caught.value.status is Status.UNAVAILABLE
    clients.node.failure = None
    await turns()
    assert clients.node.value(held.key) == b""
    assert (await clients.lock(1)).key == held.key


async def test_a_late_cancellation_does_not_release_the_lock_of_a_retry(clients: Clients) -> None:
    """The server can notice the cancellation long after the client has retried."""
    first = await clients.lock(1)
    given_up, again = clients.lock(2), clients.lock(2)
    await turns()
    given_up.cancel()
    await turns()
    await clients.unlock(first.key)
    assert (await again).key == b"n/2"
    assert clients.node.value(b"n/2") == b""


async def test_an_abandoned_request_that_wrote_last_does_not_take_the_lock_away(
    clients: Clients,
) -> None:
    first = await clients.lock(1)
    kept, abandoned = clients.lock(2), clients.lock(2)
    await turns()
    clients.node.append(Delete("unlock", first.key))
    abandoned.cancel()  # It has not seen the unlock.
    held = await kept
    await turns()
    assert clients.node.value(held.key) == b""


async def test_a_waiter_whose_key_another_request_withdrew_joins_again(clients: Clients) -> None:
    first = await clients.lock(1)
    kept, abandoned = clients.lock(2), clients.lock(2)
    await turns()
    abandoned.cancel()
    await turns()
    await clients.unlock(first.key)
    assert clients.node.value((await kept).key) == b""


async def test_a_waiter_whose_key_was_deleted_fails(clients: Clients) -> None:
    first = await clients.lock(1)
    waiting = clients.lock(2)
    await turns()
    await clients.unlock(b"n/2")
    await clients.unlock(first.key)
    with pytest.raises(CallFailed, match="requested lease not found"):
        await waiting


async def test_cancelling_both_requests_of_a_waiter_leaves_the_queue(clients: Clients) -> None:
    await clients.lock(1)
    waiting = [clients.lock(2), clients.lock(2)]
    await turns()
    for task in waiting:
        task.cancel()
    await turns()
    assert clients.node.value(b"n/2") is None


async def test_a_waiter_whose_lease_was_revoked_does_not_get_the_lock(clients: Clients) -> None:
    first = await clients.lock(1)
    second = clients.lock(2)
    await turns()
    clients.node.append(LeaseRevoke("end", lease_id(2)))
    await clients.unlock(first.key)
    with pytest.raises(CallFailed, match="UNKNOWN: etcdserver: requested lease not found"):
        await second


async def test_a_lock_without_a_lease_gets_an_expiring_one(clients: Clients) -> None:
    held = await clients.lock(0)
    assert clients.node.value(held.key) == b""
    waiting = clients.lock(0)
    await turns()
    waiting.cancel()
    await turns()
    leases = clients.node.leases("", limit=10)
    assert len(leases) == 4, "that of the client which gave up is gone"
    clients.node.pass_time(61)
    assert clients.node.value(held.key) is None


async def test_a_release_during_a_renewal_is_not_missed() -> None:
    """Another waiter advances the shared queue during the renewal."""
    clients = Clients(FakeService())
    node, held = clients.node, await clients.lock(1)
    waiting = clients.lock(0)
    await asyncio.sleep(19.5)
    node.held = []  # Hold the next renewal.
    while not node.held:  # noqa: ASYNC110 - no event to await
        await asyncio.sleep(0.1)
    gates, node.held = node.held, None
    node.append(Delete("unlock", held.key))
    other = clients.lock(3)
    await asyncio.sleep(0.01)
    for gate in gates:
        gate.set_result(None)
    async with asyncio.timeout(1):
        await waiting
    other.cancel()
    await turns()


async def test_an_implicit_lease_has_its_full_ttl_after_a_long_wait() -> None:
    clients = Clients(FakeService())
    clients.node.append(Put("go", b"n/mutex", b"1"))
    waiting = clients.lock(0)
    for _ in range(115):
        await asyncio.sleep(1)
        clients.node.pass_time(1)
    await clients.unlock(b"n/mutex")
    held = await waiting
    clients.node.pass_time(50)
    assert clients.node.value(held.key) == b""
    clients.node.pass_time(11)
    assert clients.node.value(held.key) is None


async def test_a_waiter_cancelled_without_a_leader_is_removed_later() -> None:
    clients = Clients(FakeService())
    await clients.lock(1)
    waiting = clients.lock(2)
    await clients.node.watched()
    clients.node.failure = NoLeader("nobody leads")
    waiting.cancel()
    await asyncio.sleep(5)
    assert clients.node.value(b"n/2") == b""
    clients.node.failure = None
    await asyncio.sleep(5)
    assert clients.node.value(b"n/2") is None


async def test_all_leaders_and_their_values_are_observed(clients: Clients) -> None:
    call, observing = clients.observe()
    first = (await clients.campaign(1, b"a")).leader
    second = clients.campaign(2, b"b")
    await turns()
    await clients.proclaim(first, b"c")
    await clients.resign(first)
    leader = (await second).leader
    assert (leader.key, leader.lease) == (b"e/2", 2)
    await clients.campaign(2, b"d")
    with pytest.raises(CallFailed, match="UNKNOWN: election: not leader"):
        await clients.proclaim(first, b"x")
    await clients.resign(first)
    await turns()
    assert [response.kv.value for response in call.sent(pb.LeaderResponse)] == [
        b"a",
        b"c",
        b"b",
        b"d",
    ]
    observing.cancel()
    await turns()


async def test_a_proclaim_without_a_lease_gets_an_expiring_one(
    clients: Clients,
) -> None:
    leader = (await clients.campaign(1, b"a")).leader
    leader.lease = 0
    await clients.proclaim(leader, b"b")
    assert clients.node.value(leader.key) == b"b"
    clients.node.pass_time(61)
    assert clients.node.value(leader.key) is None


async def test_a_failed_proclaim_leaves_no_lease(clients: Clients) -> None:
    with pytest.raises(CallFailed, match="UNKNOWN: election: not leader"):
        await clients.proclaim(pb.LeaderKey(name=b"e", key=b"e/1", rev=5), b"a")
    await turns()
    assert len(clients.node.leases("", limit=10)) == 3


async def test_observers_get_unavailable_when_the_node_stops(clients: Clients) -> None:
    _, observing = clients.observe()
    await turns()
    clients.node.hub.close()
    with pytest.raises(CallFailed) as caught:
        await observing
    assert caught.value.status is Status.UNAVAILABLE
