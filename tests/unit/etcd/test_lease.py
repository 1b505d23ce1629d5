"""The ``etcdserverpb.Lease`` service on an in-memory node."""

import asyncio

import pytest

from kvorum.errors import NoLeader
from kvorum.etcd import lease as known_leases
from kvorum.etcd.convert import lease_number
from kvorum.etcd.lease import LEASES_PER_SLICE, LeaseIndex
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import LeaseGrant, LeaseRevoke, Put
from kvorum.mvcc.leases.live_leases import NEWEST_MAX
from kvorum.net.http2.calls import CallFailed
from kvorum.node.types import LeaseView
from tests.support.etcd.fake_calls import FakeStreamCall, ask
from tests.support.etcd.node_services import node_services
from tests.support.rest.fake_service import FakeService
from tests.support.wait import soon

PATH = "/etcdserverpb.Lease/"


async def grant(node: FakeService, ttl_s: int, number: int = 0) -> pb.LeaseGrantResponse:
    request = pb.LeaseGrantRequest(TTL=ttl_s, ID=number)
    return await ask(node_services(node), f"{PATH}LeaseGrant", request, pb.LeaseGrantResponse)


async def look(node: FakeService, number: int) -> pb.LeaseTimeToLiveResponse:
    request = pb.LeaseTimeToLiveRequest(ID=number, keys=True)
    path = f"{PATH}LeaseTimeToLive"
    return await ask(node_services(node), path, request, pb.LeaseTimeToLiveResponse)


async def renew(node: FakeService, *numbers: int) -> list[int]:
    """Send keepalives, and return the TTLs in the responses."""
    call = FakeStreamCall()
    for number in numbers:
        call.request(pb.LeaseKeepAliveRequest(ID=number))
    call.finish()
    await node_services(node).stream[f"{PATH}LeaseKeepAlive"](call)
    responses = call.sent(pb.LeaseKeepAliveResponse)
    assert [response.ID for response in responses] == list(numbers)
    return [response.TTL for response in responses]


async def test_a_chosen_id_is_positive_and_new(node: FakeService) -> None:
    chosen = [(await grant(node, 60)).ID for _ in range(5)]
    assert len(set(chosen)) == 5
    assert min(chosen) > 0
    assert (await look(node, chosen[0])).grantedTTL == 60


async def test_keepalive_responses_are_in_request_order(node: FakeService) -> None:
    await grant(node, 60, 7)
    await grant(node, 30, -8)
    assert await renew(node, 7, 4711, 0, -8, 7) == [60, 0, 0, 30, 60]


async def test_leases_whose_requests_wait_are_renewed_together_and_once() -> None:
    node, numbers = FakeService(), [7, 8, 7, 9, 8, 7]
    for number in set(numbers):
        await grant(node, 60, number)
    node.held = []
    renewing = asyncio.ensure_future(renew(node, *numbers))
    await soon(lambda: len(node.held or ()) == 1)
    node.release()
    assert await renewing == [60] * 6


async def test_a_malformed_keepalive_ends_the_stream_after_earlier_ones() -> None:
    node, call = FakeService(), FakeStreamCall()
    await grant(node, 60, 7)
    call.request(pb.LeaseKeepAliveRequest(ID=7))
    call.request_bytes(b"\xff")
    with pytest.raises(CallFailed, match="cannot decode LeaseKeepAliveRequest"):
        await node_services(node).stream[f"{PATH}LeaseKeepAlive"](call)
    assert [response.TTL for response in call.sent(pb.LeaseKeepAliveResponse)] == [60]


async def test_a_lease_that_ended_cannot_be_renewed(node: FakeService) -> None:
    await grant(node, 10, 7)
    node.pass_time(9)
    assert await renew(node, 7) == [10]
    node.pass_time(9)
    assert await renew(node, 7) == [10]
    node.pass_time(11)
    assert await renew(node, 7) == [0]


async def test_leases_of_other_front_ends_can_be_used(node: FakeService) -> None:
    node.append(LeaseGrant("a", "worker", 60_000), Put("b", b"k", b"1", lease="worker"))
    number = lease_number("worker")
    listed = await ask(
        node_services(node), f"{PATH}LeaseLeases", pb.EmptyRequest(), pb.LeaseLeasesResponse
    )
    assert [lease.ID for lease in listed.leases] == [number]
    assert list((await look(node, number)).keys) == [b"k"]
    assert await renew(node, number) == [60]
    request = pb.LeaseRevokeRequest(ID=number)
    await ask(node_services(node), f"{PATH}LeaseRevoke", request, pb.HeaderResponse)
    assert node.value(b"k") is None
    assert (await look(node, number)).TTL == -1


async def test_keys_may_have_leases_of_other_front_ends(node: FakeService) -> None:
    node.append(LeaseGrant("a", "worker", 60_000))
    number, services = lease_number("worker"), node_services(node)
    put = pb.PutRequest(key=b"k", value=b"1", lease=number)
    await ask(services, "/etcdserverpb.KV/Put", put, pb.PutResponse)
    txn = pb.TxnRequest(
        success=[pb.RequestOp(request_put=pb.PutRequest(key=b"t", value=b"1", lease=number))]
    )
    await ask(node_services(node), "/etcdserverpb.KV/Txn", txn, pb.TxnResponse)
    lock = pb.LockRequest(name=b"n", lease=number)
    held = await ask(node_services(node), "/v3lockpb.Lock/Lock", lock, pb.LockResponse)
    assert set((await look(node, number)).keys) == {b"k", b"t", held.key}
    node.append(LeaseRevoke("b", "worker"))
    for request, path, response in (
        (put, "KV/Put", pb.PutResponse),
        (txn, "KV/Txn", pb.TxnResponse),
    ):
        with pytest.raises(CallFailed, match="requested lease not found"):
            await ask(services, f"/etcdserverpb.{path}", request, response)
    assert node.value(b"k") is None


async def test_a_node_without_a_leader_does_not_say_that_a_lease_is_gone(node: FakeService) -> None:
    await grant(node, 60, 7)
    node.failure = NoLeader("nobody leads")
    with pytest.raises(CallFailed, match="no leader"):
        await renew(node, 7)
    with pytest.raises(CallFailed, match="no leader"):
        await renew(node, 8)


class Counting(FakeService):
    """A node that counts the leases that are scanned."""

    def __init__(self) -> None:
        super().__init__()
        self.looked_at = 0
        self._leases, self.leases = self.leases, self._counted

    def _counted(self, after: str = "", *, limit: int) -> tuple[LeaseView, ...]:
        leases = self._leases(after, limit=limit)
        self.looked_at += len(leases)
        return leases


async def test_concurrent_lookups_share_one_scan() -> None:
    node = Counting()
    names = [f"worker-{number}" for number in range(3000)]
    node.append(*(LeaseGrant(name, name, 60_000) for name in names))
    known = LeaseIndex(node)
    wanted = [lease_number(name) for name in names[:50]]
    found = await asyncio.gather(*map(known.find, (*wanted, 1 << 62)))
    assert [lease and lease.id for lease in found] == [*names[:50], None]
    assert len(names) <= node.looked_at <= 2 * len(names)


async def test_an_expired_lease_is_not_scanned_for_on_every_write() -> None:
    node = Counting()
    names = [f"worker-{number}" for number in range(3000)]
    node.append(*(LeaseGrant(name, name, 60_000) for name in names))
    services = node_services(node)
    ended = {b"k": 4711, b"l": lease_number("late")}
    puts = [pb.PutRequest(key=key, lease=number) for key, number in ended.items()]
    txn = pb.TxnRequest(success=[pb.RequestOp(request_put=put) for put in puts])
    requests = [
        *(("/etcdserverpb.KV/Put", put, pb.PutResponse) for put in puts),
        ("/etcdserverpb.KV/Txn", txn, pb.TxnResponse),
    ]
    for again in range(5):
        responses = await asyncio.gather(
            *(ask(services, *request) for request in requests), return_exceptions=True
        )
        assert ["requested lease not found" in str(response) for response in responses] == [
            True
        ] * 3
        node.append(LeaseGrant(f"another-{again}", f"another-{again}", 60_000))
    assert node.looked_at <= 2 * len(names)
    node.append(LeaseGrant("late", "late", 60_000))
    await ask(services, *requests[1])
    assert node.value(b"l") == b"", "one that came meanwhile is found at once"


async def test_a_cached_miss_is_rescanned_after_many_grants(node: FakeService) -> None:
    node.append(LeaseGrant("first", "first", 60_000))
    known, number = LeaseIndex(node), lease_number("worker")
    assert await known.find(number) is None
    for name in ("worker", *map(str, range(NEWEST_MAX))):
        node.append(LeaseGrant(name, name, 60_000))
    found = await known.find(number)
    assert found is not None
    assert found.id == "worker"


async def test_outdated_misses_do_not_keep_leases_in_memory(node: FakeService) -> None:
    node.append(LeaseGrant("first", "first", 60_000))
    known = LeaseIndex(node)
    assert [await known.find(number) for number in (1, 2)] == [None, None]
    node.append(*(LeaseGrant(str(name), f"worker-{name}", 60_000) for name in range(NEWEST_MAX)))
    assert [await known.find(number) for number in (3, 4)] == [None, None]
    assert list(known._missed) == [3, 4]


async def test_a_long_list_is_made_while_others_are_served() -> None:
    """The list starts with the leases that expire first."""
    node, turns = Counting(), 0
    ttls_ms = {f"worker-{number}": 60_000 + number * 7919 % 10_007 for number in range(10_000)}
    node.append(*(LeaseGrant(name, name, ttl_ms) for name, ttl_ms in ttls_ms.items()))

    async def be_served() -> None:
        nonlocal turns
        while True:
            turns += node.looked_at == len(ttls_ms)  # The response is being built.
            await asyncio.sleep(0)

    other = asyncio.create_task(be_served())
    path = f"{PATH}LeaseLeases"
    listed = await ask(node_services(node), path, pb.EmptyRequest(), pb.LeaseLeasesResponse)
    other.cancel()
    expected = sorted(ttls_ms, key=ttls_ms.__getitem__)
    assert [lease.ID for lease in listed.leases] == list(map(lease_number, expected))
    assert turns >= len(ttls_ms) // LEASES_PER_SLICE


async def test_a_cancelled_lookup_leaves_the_scan_to_the_others() -> None:
    node = Counting()
    names = [f"worker-{number}" for number in range(3000)]
    node.append(*(LeaseGrant(name, name, 60_000) for name in names))
    known = LeaseIndex(node)
    first, *others = (asyncio.create_task(known.find(lease_number(name))) for name in names[:5])
    while not node.looked_at:  # noqa: ASYNC110 - no event signals the scan
        await asyncio.sleep(0)
    first.cancel()
    assert [lease and lease.id for lease in await asyncio.gather(*others)] == names[1:5]


async def test_more_concurrent_lookups_than_cache_entries_succeed(
    node: FakeService, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(known_leases, "CACHE_MAX", 10)
    names = [f"worker-{number}" for number in range(50)]
    node.append(*(LeaseGrant(name, name, 60_000) for name in names))
    known = LeaseIndex(node)
    for _ in range(2):
        found = await asyncio.gather(*(known.find(lease_number(name)) for name in names))
        assert [lease and lease.id for lease in found] == names
