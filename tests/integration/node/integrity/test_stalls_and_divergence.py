"""Nodes that stall or diverge detect it, report it, and give up leadership.

Time is virtual, so sleeps only order events.
"""

import asyncio
from collections.abc import Callable, Sequence
from itertools import count
from typing import Any

import pytest

from kvorum.errors import Rejected, Stopped
from kvorum.mvcc.types import single_key
from kvorum.node.restrictions import Cause
from kvorum.raft.types import Entry, HardState, NodeId
from kvorum.schemas.health_issues import IssueKind
from tests.integration.node.clients import value, write
from tests.support.node.node_cluster import DEFAULT_TIMING, NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

_numbers = count()


@in_virtual_time
async def test_a_leader_with_a_stalled_disk_steps_down_and_recovers() -> None:
    async with cluster_of(3) as cluster:
        leader, *others = await cluster.settled()
        usual_s, cluster.disks[leader].sync_s = cluster.disks[leader].sync_s, (5.0, 5.0)
        stuck = asyncio.create_task(write(cluster, leader, b"k", b"1", "w1"))
        await cluster.until(lambda: cluster.agreed_leader(others) in others)
        cluster.disks[leader].sync_s = usual_s
        await write(cluster, others[0], b"k", b"2", "w2")
        assert not cluster[leader].leadership.is_leader
        await cluster.until(lambda: cluster.agreed_leader() in others, timeout_s=20)
        assert (await stuck).success
        assert await value(cluster, leader, b"k") == b"2"


@in_virtual_time
async def test_a_node_whose_disk_stalls_does_not_campaign() -> None:
    async with cluster_of(3) as cluster:
        leader, slow, other = await cluster.settled()
        cluster.disks[slow].sync_s = (8.0, 8.0)
        await write(cluster, leader, b"k", b"1", "w1")
        await asyncio.sleep(1)
        term = cluster[other].core.state.term
        await asyncio.sleep(5)
        assert cluster[other].core.state.term == term


@in_virtual_time
async def test_a_follower_with_a_stalled_disk_is_unready_and_reported() -> None:
    async with cluster_of(3) as cluster:
        leader, hangs, *_ = await cluster.settled()
        assert (await cluster[leader].service.overviews.collect()).findings == ()
        cluster.disks[hangs].sync_s = (60.0, 60.0)
        await write(cluster, leader, b"k", b"1", "w1")
        await cluster.until(lambda: cluster[hangs].sample("kvorum_is_disk_stalled") == 1)
        assert cluster[hangs].service.is_ready()[0], "it may be only slow, as those of all nodes"
        why = (False, "the disk is not responding")
        await cluster.until(lambda: cluster[hangs].service.is_ready() == why)
        assert cluster[hangs].leadership.leader == leader
        assert cluster[hangs].applied == cluster[leader].applied
        await asyncio.sleep(1)  # The last responses are now stale.
        found = (await cluster[leader].service.overviews.collect()).findings
        assert [each.kind for each in found] == [IssueKind.NO_MARGIN, IssueKind.DISK_STALLED]
        assert found[1].text == f"the disk of {hangs} is stalled"
        cluster.disks[hangs].sync_s = (0.001, 0.001)
        await cluster.until(lambda: cluster[hangs].service.is_ready()[0], timeout_s=70)
        assert cluster[hangs].sample("kvorum_is_disk_stalled") == 0


def limit_throughput(cluster: NodeCluster, node: NodeId, *, bytes_per_s: float) -> None:
    log = cluster[node].member.context.log
    append = log.append

    def slow_append(hard_state: HardState | None, entries: Sequence[Entry], *rest: Any) -> Any:
        took_s = sum(len(entry.data) for entry in entries) / bytes_per_s
        cluster.disks[node].stalled_until_s = asyncio.get_running_loop().time() + took_s
        return append(hard_state, entries, *rest)

    log.append = slow_append


@in_virtual_time
async def test_large_writes_to_slow_disks_cause_no_election() -> None:
    """Under the default timeouts, no single save may last as long as an election timeout."""
    async with cluster_of(
        3, request_timeout_s=5, pending_bytes_max=64 << 20, **DEFAULT_TIMING
    ) as cluster:
        leader = await cluster.leader()
        term = cluster[leader].core.state.term
        for node in cluster.ids:
            limit_throughput(cluster, node, bytes_per_s=20e6)
        text = b"x" * (1 << 20)
        writes = [
            cluster[node].service.put(f"{node}-{n}", b"%d" % n, text)
            for node in cluster.ids
            for n in range(20)
        ]
        done = await asyncio.gather(*writes)
        assert all(outcome.success for outcome in done)
        assert cluster[leader].core.state.term == term


@in_virtual_time
async def test_a_leader_whose_loop_was_blocked_serves_only_with_a_majority() -> None:
    async with cluster_of(3) as cluster:
        leader = await cluster.leader()
        await write(cluster, leader, b"k", b"1", "w1")
        cluster[leader].clock.leap(1.0)
        assert await value(cluster, leader, b"k") == b"1"
        assert cluster.agreed_leader() == leader
        cluster.isolate(leader)
        cluster[leader].clock.leap(1.0)
        with pytest.raises(Rejected):
            await cluster[leader].service.get("r", b"k")


async def diverge(cluster: NodeCluster, node: NodeId) -> None:
    await write(cluster, node, b"k", b"1", "w0")
    await cluster.level()
    cluster[node].machine._store.put(b"rot", b"1")


@in_virtual_time
async def test_a_diverged_replica_stops_serving_with_a_reason() -> None:
    async with cluster_of(3, state_check_interval_s=0.2) as cluster:
        leader, odd, *_ = await cluster.roles()
        await diverge(cluster, odd)
        for number in range(1, 40):
            await write(cluster, leader, b"k", b"1", f"w{number}")
            await asyncio.sleep(0.02)
        ready, why = cluster[odd].service.is_ready()
        assert not ready
        assert "differs from the majority" in why
        with pytest.raises(Rejected, match="differs"):
            cluster[odd].service.get_stale("r", b"k")
        with pytest.raises(Rejected, match="differs"):
            await cluster[odd].service.open_backup(stale=True)
        for node in cluster.others(odd):
            assert cluster[node].member.restrictions.reason is None
        assert await value(cluster, leader, b"k") == b"1"


@in_virtual_time
async def test_a_diverged_replica_serves_after_a_restart_only_once_it_matches() -> None:
    async with cluster_of(3, state_check_interval_s=0.2) as cluster:
        odd, *others = await cluster.roles()
        await diverge(cluster, odd)
        await _write_until(cluster, others[0], lambda: cluster[odd].member.restrictions.reason)
        await cluster.restart(odd)
        for ask in (cluster[odd].service.get, cluster[odd].service.get_stale):
            with pytest.raises(Stopped, match="differs"):
                ask("r", b"k")
        leader, *_ = await cluster.settled()
        with pytest.raises(Rejected):
            await cluster[leader].service.transfer_leadership(odd)
        await _write_until(
            cluster, others[0], lambda: cluster[odd].member.restrictions.reason is None
        )
        watch = cluster[odd].service.watch(single_key(b"k"))
        await write(cluster, odd, b"k", b"2", "again")
        assert await value(cluster, odd, b"k") == b"2"
        watch.close()
        await cluster[leader].service.transfer_leadership(odd)
        await cluster.restart(odd)
        assert cluster[odd].member.restrictions.reason is None


@in_virtual_time
async def test_clearing_a_restriction_during_shutdown_does_not_resume_serving() -> None:
    async with cluster_of(1) as cluster:
        node = cluster[await cluster.leader()]
        await cluster.until(node.service.has_caught_up)
        node.member.restrictions.add(Cause.UNVERIFIED, "it differs")
        node.service.readiness.announce_stop()
        node.member.fail_pending_requests()
        node.member.restrictions.clear(Cause.UNVERIFIED)
        for ask in (
            lambda: node.service.put("w", b"k", b"1"),
            lambda: node.service.get("r", b"k"),
            lambda: node.service.watch(single_key(b"k")),
        ):
            with pytest.raises(Rejected, match="stop"):
                ask()


async def _write_until(cluster: NodeCluster, node: NodeId, condition: Callable[[], object]) -> None:
    """Write until ``condition`` holds. Writes advance the log time that drives hash checks."""
    async with asyncio.timeout(10):
        while not condition():
            await write(cluster, node, b"k", b"1", f"until-{next(_numbers)}")
            await asyncio.sleep(0.02)


@in_virtual_time
async def test_a_diverged_leader_steps_down() -> None:
    async with cluster_of(3, state_check_interval_s=0.2) as cluster:
        odd, *others = await cluster.roles()
        await diverge(cluster, odd)
        for number in range(1, 40):
            await write(cluster, others[0], b"k", b"1", f"w{number}")
            await asyncio.sleep(0.02)
        assert cluster[odd].member.restrictions.reason is not None
        assert cluster.agreed_leader(others) in others


@in_virtual_time
async def test_matching_replicas_pass_state_checks() -> None:
    async with cluster_of(3, state_check_interval_s=0.1) as cluster:
        leader = await cluster.leader()
        for number in range(60):
            await write(cluster, leader, b"k", b"1", f"w{number}")
            await asyncio.sleep(0.02)
        for node in cluster.ids:
            assert cluster[node].member.restrictions.reason is None
            assert cluster[node].counted("kvorum_state_checks_total") > 3
            assert cluster[node].counted("kvorum_state_mismatches_total") == 0
