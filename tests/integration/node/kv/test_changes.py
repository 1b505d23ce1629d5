"""A node holds the changes for a continuous backup's next request, but not for long."""

import asyncio

import pytest

from kvorum.errors import Compacted
from kvorum.mvcc.changes import Events, frames_of
from kvorum.node.consensus.snapshots import HOLD_S
from kvorum.node.service import KvService
from tests.integration.node.clients import write
from tests.support.node.node_cluster import DEFAULT_TIMING, cluster_of
from tests.support.virtual_time import in_virtual_time


async def changed_keys(service: KvService, after: int | None) -> list[bytes]:
    frames = frames_of(memoryview(b"".join(await service.changes(after, None))))
    return [row[2] for frame in frames if isinstance(frame, Events) for row in frame.rows]


@in_virtual_time
async def test_compacted_changes_are_held_for_each_caller_until_it_is_late() -> None:
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        leader = await cluster.leader()
        service = cluster[cluster.others(leader)[0]].service
        for _caller in range(2):
            assert await changed_keys(service, None) == []

        async def write_and_compact(key: bytes) -> None:
            await write(cluster, leader, key, b"1", f"put {key!r}")
            await cluster[leader].service.compact(
                f"compact {key!r}", cluster[leader].machine.revision
            )

        await write_and_compact(b"a")
        for _caller in range(2):
            assert await changed_keys(service, 0) == [b"a"]
        with pytest.raises(Compacted):
            await changed_keys(service, 0)
        await write_and_compact(b"b")
        await asyncio.sleep(HOLD_S + 1)
        with pytest.raises(Compacted):
            await changed_keys(service, 1)
