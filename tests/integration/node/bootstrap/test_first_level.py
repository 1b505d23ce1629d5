"""A cluster has the common format level from the first write on, although members are absent.

Time is virtual, so sleeps only order events.
"""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

import pytest

from kvorum.mvcc.commands import AddUser, SetQuota
from kvorum.mvcc.format_level import COMMON_LEVEL, FIRST_LEVEL, NEWEST_LEVEL
from kvorum.mvcc.history.attribution_table import ATTRIBUTIONS
from kvorum.raft.messages import AppendEntries, Message
from kvorum.raft.types import EntryKind, NodeId, Role
from kvorum.restore.load import load_backup, new_restore_id, restore_backup
from tests.integration.node.clients import assert_same_state, write
from tests.simulator.memory_fs import MemoryFileSystem
from tests.simulator.sim_backups import read_backup
from tests.simulator.sim_boot import DATA, SEGMENT_BYTES
from tests.support.node.node_cluster import DEFAULT_TIMING, NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

LONG_S = 5.0
OLD_LEVEL = COMMON_LEVEL - 1


@asynccontextmanager
async def three_of_five(**changes: object) -> AsyncIterator[NodeCluster]:
    async with cluster_of(5, **DEFAULT_TIMING, **changes) as cluster:
        cluster.crash(*cluster.ids[3:])
        yield cluster


def levels(cluster: NodeCluster) -> set[int]:
    return {node.machine.level for node in cluster.running.values()}


async def assert_writes_have_a_time(cluster: NodeCluster, request_id: str) -> None:
    """Write through each running node at once, so that the writes wait for the election."""
    writes = [write(cluster, node, b"k", b"1", f"{request_id} {node}") for node in cluster.running]
    outcomes = await asyncio.gather(*writes)
    await cluster.level()
    for node in cluster.running.values():
        for outcome in outcomes:
            assert node.machine.table(ATTRIBUTIONS).find(outcome.revision) is not None


@in_virtual_time
async def test_the_first_writes_have_a_time_also_after_a_restart() -> None:
    async with three_of_five() as cluster:
        await assert_writes_have_a_time(cluster, "first")
        assert levels(cluster) == {NEWEST_LEVEL}
        await cluster.restart(*cluster.ids[:3])
        await assert_writes_have_a_time(cluster, "before the log is applied again")
        await cluster.start(*cluster.ids[3:])
        await assert_same_state(cluster)
        assert levels(cluster) == {NEWEST_LEVEL}


@in_virtual_time
async def test_a_second_leader_chooses_the_level_if_the_first_could_not_replicate_it() -> None:
    def has_level(message: Message) -> bool:
        entries = message.entries if isinstance(message, AppendEntries) else ()
        return any(entry.kind is EntryKind.LEVEL for entry in entries)

    def leaders() -> list[NodeId]:
        return [
            name for name, node in cluster.running.items() if node.core.state.role is Role.LEADER
        ]

    async with three_of_five(append_bytes_max=0) as cluster:  # One entry per message.
        await cluster.start(cluster.ids[3])
        cluster.network.hold(has_level)
        await cluster.until(lambda: all(n.core.state.log.stable for n in cluster.running.values()))
        cluster.crash(*leaders())
        cluster.network.drop_held()
        assert {node.core.state.log.last_index for node in cluster.running.values()} == {1}
        await assert_writes_have_a_time(cluster, "first")


@pytest.mark.parametrize("old_level", [FIRST_LEVEL, OLD_LEVEL])
@pytest.mark.parametrize("snapshot_entries", [3, 1000], ids=["from a snapshot", "from the log"])
@in_virtual_time
async def test_old_data_is_raised_without_the_absent_members(
    snapshot_entries: int, old_level: int
) -> None:
    options = {"snapshot_entries": snapshot_entries, "snapshot_keep_entries": 0}
    async with cluster_of(5, level_max=old_level, **DEFAULT_TIMING, **options) as cluster:
        await asyncio.sleep(LONG_S)
        await write(cluster, await cluster.leader(), b"old", b"1", "old")
        await cluster.level()
        assert levels(cluster) == {old_level}
        cluster.crash(*cluster.ids)
        await cluster.start(*cluster.ids[:3], level_max=COMMON_LEVEL)
        await assert_writes_have_a_time(cluster, "upgraded")
        await cluster.start(*cluster.ids[3:], level_max=COMMON_LEVEL)
        await assert_same_state(cluster)
        assert levels(cluster) == {COMMON_LEVEL}


@in_virtual_time
async def test_a_command_of_the_common_level_follows_the_raise_in_the_log() -> None:
    """That is why no request checks for this level, although its node may still be below it."""
    async with cluster_of(3, level_max=FIRST_LEVEL, **DEFAULT_TIMING) as cluster:
        await write(cluster, await cluster.leader(), b"old", b"1", "old")
        await cluster.level()
        cluster.crash(*cluster.ids)
        await cluster.start(*cluster.ids[:2], level_max=COMMON_LEVEL)
        nodes = list(cluster.running.values())
        old_index = nodes[0].core.state.log.last_index
        assert levels(cluster) == {FIRST_LEVEL}

        changes = (
            node.service.quotas.change(SetQuota(f"quota {number}", b"shop/", 1 << 20))
            for number, node in enumerate(nodes)
        )
        assert all(outcome.success for outcome in await asyncio.gather(*changes))

        log = nodes[0].core.state.log
        kinds = [entry.kind for entry in log.page(old_index + 1, log.last_index)]
        assert next(kind for kind in kinds if kind is not EntryKind.NOOP) is EntryKind.LEVEL


@pytest.mark.parametrize("has_restarted", [False, True])
@in_virtual_time
async def test_an_older_node_that_comes_later_is_told_to_upgrade(has_restarted: bool) -> None:
    """Restarted nodes must reject it before they have a leader, and have applied their logs."""
    async with cluster_of(5, level_min=NEWEST_LEVEL - 1, **DEFAULT_TIMING) as cluster:
        await cluster.until(lambda: levels(cluster) == {NEWEST_LEVEL})
        old = await cluster.add_learner(await cluster.leader())
        await cluster.level()
        if has_restarted:
            cluster.crash(*cluster.running)
            await cluster.start(*cluster.ids[:2])
        await cluster.start(old, level_max=NEWEST_LEVEL - 1)
        await asyncio.sleep(LONG_S)
        assert "upgrade it" in cluster[old].member.leadership.rejection
        assert cluster[old].core.state.log.last_index == 0
        if has_restarted:
            await cluster.start(cluster.ids[2])
        await cluster.restart(old)
        await assert_same_state(cluster)


async def restore(cluster: NodeCluster, nodes: Sequence[NodeId]) -> None:
    """Stop the cluster, and restore its backup on ``nodes``."""
    files = MemoryFileSystem()
    files.replace(DATA, await read_backup(cluster[await cluster.leader()].service))
    cluster.crash(*cluster.running)
    restore_id = new_restore_id(1_800_000_000_000_000, 1)
    for node in nodes:
        cluster.machines[node].wipe(node)
        restore_backup(
            cluster.disks[node].fs,
            load_backup(files, DATA, lambda _done, _total: None),
            DATA,
            node_id=node,
            address=node,
            members=cluster.ids,
            uid=node,
            bump_revision=0,
            restore_id=restore_id,
            with_users=True,
            segment_bytes=SEGMENT_BYTES,
        )


@pytest.mark.parametrize("has_users", [False, True], ids=["without users", "with AUTH_SETUP_DIR"])
@in_virtual_time
async def test_a_restored_cluster_is_new_too(has_users: bool) -> None:
    async with three_of_five() as cluster:
        await assert_writes_have_a_time(cluster, "first")
        if has_users:
            await cluster[await cluster.leader()].service.users.change(AddUser("ann"))
        await restore(cluster, cluster.ids[:3])
        await cluster.start(*cluster.ids[:3], begins_with_users=has_users)
        await assert_writes_have_a_time(cluster, "restored")


@in_virtual_time
async def test_restored_nodes_that_start_late_are_a_majority_with_one_earlier_node() -> None:
    """They have the restored data, so the rules for empty voters do not apply to them."""
    async with three_of_five() as cluster:
        await assert_writes_have_a_time(cluster, "first")
        await restore(cluster, cluster.ids)
        await cluster.start(*cluster.ids[:3], restore_origin="origin")  # as in identity.json
        await assert_writes_have_a_time(cluster, "restored")
        await asyncio.sleep(LONG_S)
        cluster.crash(*cluster.ids[:2])
        await asyncio.sleep(LONG_S)
        await cluster.start(*cluster.ids[3:], restore_origin="origin")
        await assert_writes_have_a_time(cluster, "late")
