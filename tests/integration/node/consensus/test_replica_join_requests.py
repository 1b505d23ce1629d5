"""Log messages about read replicas that request to join. Time is virtual."""

import asyncio
import logging

import pytest

from tests.support.node.node_cluster import DEFAULT_TIMING, cluster_of
from tests.support.virtual_time import in_virtual_time

ASKS_EVERY_S = 5.0


def replica_messages(caplog: pytest.LogCaptureFixture) -> list[tuple[str, str]]:
    """Return the messages about read replicas logged since the last call, with their levels."""
    records = [r for r in caplog.records if "read replica" in r.getMessage()]
    caplog.clear()
    return [(record.levelname, record.getMessage()) for record in records]


@in_virtual_time
async def test_a_replica_that_cannot_be_added_causes_a_warning_after_a_minute(
    caplog: pytest.LogCaptureFixture,
) -> None:
    caplog.set_level(logging.INFO)
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        leader, follower, *_ = await cluster.roles()
        cluster.network.cut([follower], [leader])  # The forwarded request is lost.
        changes = cluster[follower].member.driver.membership_changes
        for _ in range(12):
            changes.add_replica("n9")
            await asyncio.sleep(ASKS_EVERY_S)
        assert replica_messages(caplog) == [("INFO", "a read replica asked to be added")]
        for _ in range(12):
            changes.add_replica("n9")
            await asyncio.sleep(ASKS_EVERY_S)
        assert replica_messages(caplog) == [("WARNING", "cannot add a read replica")]


@in_virtual_time
async def test_concurrent_join_requests_cause_no_warning(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)
    async with cluster_of(3, **DEFAULT_TIMING) as cluster:
        await cluster.leader()
        for node in cluster.ids:
            cluster[node].member.driver.membership_changes.add_replica("n9")
        await asyncio.sleep(ASKS_EVERY_S)
        lines = replica_messages(caplog)
        assert lines.count(("INFO", "a read replica asked to be added")) == 3
        assert {level for level, _ in lines} == {"INFO"}
