"""The format level is raised only when all members support the next one.

A low ``level_min`` makes the existing levels stand in for those of a future release.
Time is virtual, so sleeps only order events.
"""

import asyncio
import logging

import pytest

from kvorum.mvcc.format_level import CLIENT_ADDRESSES_LEVEL, FIRST_LEVEL, NEWEST_LEVEL, USERS_LEVEL
from kvorum.raft.types import EntryKind
from kvorum.storage.layout import read_identity
from tests.integration.node.clients import assert_same_state, write
from tests.simulator.sim_boot import DATA
from tests.support.node.node_cluster import DEFAULT_TIMING, NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

LONG_S = 10.0
"""Long enough for an idle cluster to finish all background work."""


def levels(cluster: NodeCluster) -> set[int]:
    return {node.machine.level for node in cluster.running.values()}


@in_virtual_time
async def test_the_level_rises_when_the_last_old_member_is_upgraded() -> None:
    async with cluster_of(3, level_min=FIRST_LEVEL, **DEFAULT_TIMING) as cluster:
        one, old, _ = cluster.ids
        await cluster.restart(old, level_max=FIRST_LEVEL)
        await cluster.leader()
        await write(cluster, one, b"k", b"1", "w1")
        await asyncio.sleep(LONG_S)
        assert levels(cluster) == {FIRST_LEVEL}
        cluster.crash(old)
        await asyncio.sleep(LONG_S)
        assert levels(cluster) == {FIRST_LEVEL}, "it may come back as it was"
        await cluster.start(old)
        await cluster.until(lambda: levels(cluster) == {NEWEST_LEVEL})
        await cluster.level()
        log = cluster[one].core.state.log
        raised = [e for e in log.page(log.first_index, 1000) if e.kind is EntryKind.LEVEL]
        assert len(raised) == 1, "said once"
        await assert_same_state(cluster)


@in_virtual_time
async def test_a_learner_counts_too() -> None:
    async with cluster_of(1, level_min=FIRST_LEVEL, level_max=FIRST_LEVEL) as cluster:
        leader = await cluster.leader()
        await write(cluster, leader, b"k", b"1", "w1")
        new = await cluster.add_learner(leader)
        await cluster.restart(leader, level_max=NEWEST_LEVEL)
        await cluster.leader()
        await asyncio.sleep(LONG_S)
        assert levels(cluster) == {FIRST_LEVEL}, "its release is not known yet"
        await cluster.start(new, level_max=NEWEST_LEVEL)
        await cluster.until(lambda: levels(cluster) == {NEWEST_LEVEL})


@in_virtual_time
async def test_a_new_member_learns_it_from_a_snapshot() -> None:
    async with cluster_of(1, snapshot_entries=20, snapshot_keep_entries=1) as cluster:
        leader = await cluster.leader()
        await cluster.until(lambda: levels(cluster) == {NEWEST_LEVEL})
        for number in range(60):
            await write(cluster, leader, b"k", b"%d" % number, f"w{number}")
        await cluster.until(lambda: cluster[leader].core.state.log.first_index > 20)
        new = await cluster.add_learner(leader)
        await cluster.start(new)
        await cluster.until(lambda: levels(cluster) == {NEWEST_LEVEL})
        assert read_identity(cluster.disks[new].fs, DATA).format_version == NEWEST_LEVEL


@in_virtual_time
async def test_client_addresses_are_recorded_once_every_member_supports_them() -> None:
    def addresses() -> set[str]:
        return {node.machine.etcd_address_of(dead) for node in cluster.running.values()}

    old_level = CLIENT_ADDRESSES_LEVEL - 1
    async with cluster_of(
        3, level_max=old_level, etcd_address="host:2379", **DEFAULT_TIMING
    ) as cluster:
        dead = cluster.ids[0]
        await asyncio.sleep(LONG_S)
        assert (levels(cluster), addresses()) == ({old_level}, {""})
        await cluster.restart(level_max=NEWEST_LEVEL)
        await cluster.until(lambda: addresses() == {"host:2379"})
        cluster.crash(*cluster.ids)
        await cluster.start(*cluster.others(dead), level_max=NEWEST_LEVEL)
        await cluster.until(lambda: addresses() == {"host:2379"})
        await cluster.start(dead, level_max=NEWEST_LEVEL, etcd_address="")
        await cluster.until(lambda: addresses() == {""})


def logged_levels(caplog: pytest.LogCaptureFixture) -> list[int]:
    """Return the format levels logged as raised since the last call."""
    records = [r for r in caplog.records if "format level was raised" in r.getMessage()]
    caplog.clear()
    return [r.__dict__["format_level"] for r in records]


@in_virtual_time
async def test_each_node_logs_a_new_level_once(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)
    async with cluster_of(1, level_max=USERS_LEVEL) as cluster:
        [node] = cluster.ids
        await cluster.until(lambda: levels(cluster) == {USERS_LEVEL})
        await asyncio.sleep(LONG_S)
        assert logged_levels(caplog) == [USERS_LEVEL]
        await cluster.restart(node)
        await asyncio.sleep(LONG_S)
        assert levels(cluster) == {USERS_LEVEL}
        assert logged_levels(caplog) == [], "it only read its log again"
        await cluster.restart(node, level_max=NEWEST_LEVEL)
        await asyncio.sleep(LONG_S)
        assert logged_levels(caplog) == [NEWEST_LEVEL]


@in_virtual_time
async def test_a_new_member_does_not_log_earlier_format_upgrades(
    caplog: pytest.LogCaptureFixture,
) -> None:
    caplog.set_level(logging.INFO)
    async with cluster_of(1) as cluster:
        leader = await cluster.leader()
        await cluster.until(lambda: levels(cluster) == {NEWEST_LEVEL})
        await asyncio.sleep(LONG_S)
        assert logged_levels(caplog) == [NEWEST_LEVEL]
        await cluster.start(await cluster.add_learner(leader))
        await asyncio.sleep(LONG_S)
        assert levels(cluster) == {NEWEST_LEVEL}
        assert logged_levels(caplog) == []
