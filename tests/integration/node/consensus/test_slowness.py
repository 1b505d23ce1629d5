"""Slow disks, networks and CPUs make a cluster slower, but not unavailable.

The nodes use the default timeouts. Time is virtual, so a sleep costs nothing.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from itertools import count

import pytest

from kvorum.errors import OutcomeUnknown, Rejected
from kvorum.mvcc.format_level import NEWEST_LEVEL
from kvorum.mvcc.types import Status
from kvorum.raft.types import NodeId
from kvorum.storage.layout import read_identity
from tests.integration.node.default_timing import default_cluster, now_s
from tests.simulator.sim_boot import DATA
from tests.support.node.node_cluster import DELAY_S, SYNC_S, NodeCluster
from tests.support.virtual_time import in_virtual_time

_request_ids = (f"r{number}" for number in count())
type Slowdown = Callable[[NodeCluster], None]


def slow_disks(shortest_s: float, longest_s: float, nodes: slice = slice(None)) -> Slowdown:
    def slow_down(cluster: NodeCluster) -> None:
        for node in cluster.ids[nodes]:
            cluster.disks[node].sync_s = (shortest_s, longest_s)

    return slow_down


def slow_network(cluster: NodeCluster) -> None:
    cluster.network.configure(delay_s=(0.49, 0.5))


SLOWDOWNS: dict[str, Slowdown] = {
    "syncs of 0.8 s": slow_disks(0.8, 0.8),
    "syncs of 2 s": slow_disks(2.0, 2.0),
    "syncs of 0.3 to 2 s": slow_disks(0.3, 2.0),
    "syncs of 2 s on all but one": slow_disks(2.0, 2.0, slice(1, None)),
    "round trips of 1 s": slow_network,
}
FIVE_NODES = pytest.param(5, marks=pytest.mark.long)


async def elected(cluster: NodeCluster, within_s: float) -> NodeId:
    async with asyncio.timeout(within_s):
        while (leader := cluster.agreed_leader()) is None:
            cluster.check()
            await asyncio.sleep(0.02)
    return leader


async def upgraded(cluster: NodeCluster) -> None:
    """Wait until every disk has recorded the format level, which delays writes to the log."""
    disks = cluster.disks.values()
    while min(read_identity(disk.fs, DATA).format_version for disk in disks) < NEWEST_LEVEL:
        cluster.check()
        await asyncio.sleep(0.1)


async def write_and_read(cluster: NodeCluster, node: NodeId, rounds: int = 1) -> None:
    """Every request must succeed at the first attempt."""
    service = cluster[node].service
    for _ in range(rounds):
        assert (await service.put(next(_request_ids), b"k", b"1")).success
        assert (await service.get(next(_request_ids), b"k")).record is not None


async def use_every_node(cluster: NodeCluster, rounds: int = 1) -> None:
    await asyncio.gather(*(write_and_read(cluster, node, rounds) for node in cluster.running))


@pytest.mark.parametrize("size", [1, 3, FIVE_NODES])
@pytest.mark.parametrize("slowdown", SLOWDOWNS)
@in_virtual_time
async def test_a_cluster_that_is_slow_from_the_start_serves(slowdown: str, size: int) -> None:
    async with default_cluster(size) as cluster:
        SLOWDOWNS[slowdown](cluster)
        await elected(cluster, within_s=15)
        await upgraded(cluster)
        await use_every_node(cluster, rounds=3)


@pytest.mark.parametrize("size", [3, FIVE_NODES])
@pytest.mark.parametrize("slowdown", SLOWDOWNS)
@in_virtual_time
async def test_a_cluster_that_becomes_slow_serves_and_fails_over(slowdown: str, size: int) -> None:
    async with default_cluster(size) as cluster:
        await cluster.leader()
        await cluster.level()
        SLOWDOWNS[slowdown](cluster)
        await use_every_node(cluster, rounds=3)
        cluster.crash(await elected(cluster, within_s=1))
        await elected(cluster, within_s=10)
        await use_every_node(cluster)


@pytest.mark.parametrize("seed", range(5))
@in_virtual_time
async def test_distant_followers_do_not_split_the_vote(seed: int) -> None:
    """Constant latency causes no gaps between heartbeats, so the followers have no estimate."""
    async with default_cluster(3, seed) as cluster:
        slow_network(cluster)
        leader = await elected(cluster, within_s=15)
        await asyncio.sleep(20)
        cluster.crash(leader)
        await elected(cluster, within_s=4)


@pytest.mark.parametrize("nodes", [slice(None), slice(1, None), slice(2, None)], ids=str)
@pytest.mark.parametrize("size", [3, FIVE_NODES])
@in_virtual_time
async def test_an_election_succeeds_however_long_a_vote_takes(size: int, nodes: slice) -> None:
    async with default_cluster(size) as cluster:
        slow_disks(20.0, 20.0, nodes)(cluster)
        await elected(cluster, within_s=85)  # two syncs, and two more after a split vote


@pytest.mark.parametrize("size", [1, 2, 3])
@in_virtual_time
async def test_a_leader_stays_if_no_other_voter_is_faster(size: int) -> None:
    async with default_cluster(size) as cluster:
        leader, *_ = await cluster.settled()
        term = cluster[leader].core.state.term
        slow_disks(1.0, 2.0)(cluster)
        await use_every_node(cluster, rounds=5)
        assert cluster[leader].core.state.term == term
        assert cluster[leader].service.is_ready()[0]


@pytest.mark.parametrize("sync_s", [2.0, 3600.0])
@in_virtual_time
async def test_a_leader_with_the_only_slow_disk_transfers_leadership(sync_s: float) -> None:
    async with default_cluster(3) as cluster:
        leader, *_ = await cluster.settled()
        cluster.disks[leader].sync_s = (sync_s, sync_s)
        others, start_s = cluster.others(leader), now_s()
        while cluster.agreed_leader(others) not in others:
            await write_and_read(cluster, others[0])
            assert now_s() - start_s < 1.0, "faster than a stall followed by an election timeout"


@in_virtual_time
async def test_leadership_can_be_transferred_between_slow_nodes() -> None:
    async with default_cluster(3) as cluster:
        leader = await cluster.leader()
        await upgraded(cluster)
        slow_disks(2.0, 2.0)(cluster)
        await use_every_node(cluster)
        target = cluster.others(leader)[0]
        await cluster[leader].service.transfer_leadership(target)
        assert await elected(cluster, within_s=1) == target


@pytest.mark.parametrize("slowdown", ["syncs of 2 s", "round trips of 1 s"])
@in_virtual_time
async def test_timeouts_return_to_normal(slowdown: str) -> None:
    def timeouts_s(node: NodeId) -> list[float | None]:
        return [
            cluster[node].sample(f"kvorum_{k}_timeout_seconds") for k in ("election", "request")
        ]

    async with default_cluster(3) as cluster:
        await upgraded(cluster)
        configured = timeouts_s(cluster.ids[0])
        assert configured == pytest.approx([0.7, 5.0])
        SLOWDOWNS[slowdown](cluster)
        await use_every_node(cluster, rounds=2)
        election_s, request_s = timeouts_s(await cluster.leader())
        assert election_s > 2
        assert request_s > 6
        slow_disks(*SYNC_S)(cluster)
        cluster.network.configure(delay_s=DELAY_S)
        await use_every_node(cluster, rounds=2)
        await asyncio.sleep(15)
        assert [timeouts_s(node) for node in cluster.ids] == [configured] * 3
        cluster.crash(await cluster.leader())
        await elected(cluster, within_s=0.8)


@pytest.mark.parametrize("size", [1, 3])
@pytest.mark.parametrize("slowdown", ["syncs of 2 s", "round trips of 1 s"])
@in_virtual_time
async def test_a_short_lease_lasts_as_long_as_it_is_renewed(slowdown: str, size: int) -> None:
    async with default_cluster(size) as cluster:
        leader = await cluster.leader()
        node = cluster[(cluster.others(leader) or [leader])[0]]
        await node.service.grant_lease(next(_request_ids), "lease", 2000)
        SLOWDOWNS[slowdown](cluster)

        async def renew(times: int) -> None:
            for _ in range(times):
                await asyncio.sleep(2 / 3)
                with suppress(Rejected, OutcomeUnknown):
                    outcome = await node.service.keep_alive(next(_request_ids), "lease")
                    assert outcome.status is not Status.LEASE_NOT_FOUND

        await asyncio.gather(renew(5), write_and_read(cluster, leader, rounds=8))
        await node.service.grant_lease(next(_request_ids), "abandoned", 2000)
        await cluster.until(lambda: node.machine.lease_count == 0, timeout_s=10)


@pytest.mark.parametrize(
    ("slowdown", "ttl_ms"), [("syncs of 2 s", 5000), ("round trips of 1 s", 2000)]
)
@in_virtual_time
async def test_a_renewed_lease_survives_while_others_expire(slowdown: str, ttl_ms: int) -> None:
    async with default_cluster(3) as cluster:
        node = cluster[cluster.others(await cluster.leader())[0]]
        for number in range(30):
            await node.service.grant_lease(next(_request_ids), f"old{number}", 1000 + 500 * number)
        await node.service.grant_lease(next(_request_ids), "lease", ttl_ms)
        SLOWDOWNS[slowdown](cluster)
        async with asyncio.timeout(90):
            while node.machine.lease_count > 1:
                await asyncio.sleep(ttl_ms / 3000)
                outcome = await node.service.keep_alive(next(_request_ids), "lease")
                assert outcome.status is Status.SUCCESS
        assert node.machine.lease("lease") is not None


@in_virtual_time
async def test_leases_that_expire_one_after_another_share_a_pause() -> None:
    async with default_cluster(3) as cluster:
        node = cluster[await cluster.leader()]
        for number in range(5):
            await node.service.grant_lease(next(_request_ids), f"l{number}", 10_000 + 4000 * number)
        SLOWDOWNS["syncs of 2 s"](cluster)
        # The longest TTL of 26 s, one pause of two commits, and the commit of the expiry.
        await cluster.until(lambda: node.machine.lease_count == 0, timeout_s=38)


@pytest.mark.parametrize("slowdown", ["syncs of 2 s", "round trips of 1 s"])
@in_virtual_time
async def test_nearly_simultaneous_writes_share_a_slow_commit(slowdown: str) -> None:
    """etcdctl's lock sends a renewal with its first write, and waits only 3 s for the response."""
    async with default_cluster(3) as cluster:
        service = cluster[cluster.others(await cluster.leader())[0]].service
        await asyncio.sleep(1)  # The nodes' own first writes would occupy the disks.
        SLOWDOWNS[slowdown](cluster)
        await service.grant_lease(next(_request_ids), "lease", 10_000)
        write = service.put(next(_request_ids), b"k", b"1")
        await asyncio.sleep(0.01)
        async with asyncio.timeout(2.5):
            await asyncio.gather(write, service.keep_alive(next(_request_ids), "lease"))


@in_virtual_time
async def test_a_stall_of_the_leaders_event_loop_does_not_count_against_leases() -> None:
    async with default_cluster(1) as cluster:
        node = cluster[await cluster.leader()]
        await node.service.grant_lease(next(_request_ids), "lease", 2000)
        await asyncio.sleep(0.5)
        term = node.core.state.term
        node.clock.leap(30)
        await asyncio.sleep(0.2)
        assert (await node.service.keep_alive(next(_request_ids), "lease")).success
        assert node.core.state.term == term
