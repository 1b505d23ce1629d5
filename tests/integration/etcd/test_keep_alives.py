"""The ``LeaseKeepAlive`` stream with many leases, a slow disk and a lagging node."""

import asyncio

import pytest

from kvorum.etcd.convert import lease_id, lease_number
from kvorum.etcd.pb import etcd_pb2 as pb
from tests.integration.etcd.secured_node import LEASE, SecuredNode, secured_node
from tests.integration.node.users_bench import JOBS
from tests.support.etcd.fake_calls import FakeStreamCall
from tests.support.node.node_cluster import cluster_of
from tests.support.virtual_time import in_virtual_time


async def renew(node: SecuredNode, numbers: list[int], user: str = "stranger") -> list[int]:
    """Send all renewals on one stream at once, and return the TTLs of the responses."""
    call, serving = node.stream("LeaseKeepAlive", user)
    request(call, numbers)
    call.finish()
    await serving
    responses = call.sent(pb.LeaseKeepAliveResponse)
    assert [response.ID for response in responses] == numbers
    return [response.TTL for response in responses]


def request(call: FakeStreamCall, numbers: list[int]) -> None:
    for number in numbers:
        call.request(pb.LeaseKeepAliveRequest(ID=number))


@in_virtual_time
async def test_thousands_of_renewals_on_one_stream_take_a_few_commits() -> None:
    async with cluster_of(1, pending_writes_max=1000, request_timeout_s=5.0) as cluster:
        node = cluster[await cluster.leader()]
        numbers = list(range(1, 3001))
        for first in range(0, len(numbers), 1000):
            some = numbers[first : first + 1000]
            await asyncio.gather(
                *(node.service.grant_lease(f"g{n}", lease_id(n), (60 + n) * 1000) for n in some)
            )
        await asyncio.sleep(1)
        sent_ms = node.member.driver.log_time.now_ms()
        cluster.disks[node.id].sync_s = (1.0, 1.0)
        async with asyncio.timeout(7.5):  # Rounds of 256 requests would take 12 commits.
            assert await renew(SecuredNode(node.member.auth), numbers) == [60 + n for n in numbers]
        leases = node.machine.leases("", len(numbers))
        assert min(lease.deadline_ms - lease.ttl_ms for lease in leases) >= sent_ms


@in_virtual_time
async def test_each_request_gets_the_response_for_its_own_lease() -> None:
    async with secured_node() as node:
        await node.add_user("ann", [JOBS])
        own = node.auth.internal
        for name, ttl_s in (lease_id(1), 10), (lease_id(2), 20), ("from-rest", 30):
            await own.grant_lease(own.new_request_id(), name, ttl_s * 1000)
        await own.put("put", b"not a job", b"1", lease=lease_id(2))
        numbers = [1, 2, 404, lease_number("from-rest"), 1, -404, 0]
        assert await renew(node, numbers, "root") == [10, 20, 0, 30, 10, 0, 0]
        assert await renew(node, numbers, "ann") == [10, 0, 0, 30, 10, 0, 0]


@pytest.mark.parametrize("count", [1, 2])
@in_virtual_time
async def test_a_lagging_node_reports_the_ttl_of_the_renewed_lease(count: int) -> None:
    async with cluster_of(3) as cluster:
        leader = cluster[await cluster.leader()]
        follower = cluster[cluster.others(leader.id)[0]]
        await leader.service.put("put", b"key", b"1")  # At revision 0, every call catches up.
        numbers = [LEASE + offset for offset in range(count)]
        for number in numbers:
            await follower.service.grant_lease(f"old {number}", lease_id(number), 600_000)
        cluster.network.hold(lambda message: message.to == follower.id)
        for number in numbers:
            await leader.service.revoke_lease(f"revoke {number}", lease_id(number))
            await leader.service.grant_lease(f"new {number}", lease_id(number), 5000)
        renewing = asyncio.ensure_future(renew(SecuredNode(follower.member.auth), numbers))
        await asyncio.sleep(0.01)
        cluster.network.release()
        assert await renewing == [5] * count


@in_virtual_time
async def test_streams_whose_clients_do_not_read_hold_a_bounded_number_of_requests() -> None:
    async with secured_node(pending_writes_max=40) as node:
        await node.prepare()
        stalled = [node.stream("LeaseKeepAlive", "root") for _ in range(6)]
        for call, _ in stalled:
            call.reads.clear()
            request(call, [LEASE] * 2000)
        await asyncio.sleep(1)
        received = sum(2000 - call._requests.qsize() for call, _ in stalled)
        assert received <= 2000 + len(stalled) * 256
        assert await renew(node, [LEASE] * 1000, "root") == [60] * 1000
        for call, serving in stalled:
            call.reads.set()
            call.finish()
            await serving
            assert len(call.sent(pb.LeaseKeepAliveResponse)) == 2000
