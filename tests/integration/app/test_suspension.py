"""The age of a stale read includes time during which the machine was suspended."""

import asyncio
import time
from contextlib import suppress
from random import Random

import msgspec
import pytest
from prometheus_client import CollectorRegistry

from kvorum.app.connected_node import Node
from kvorum.raft.membership import Membership
from kvorum.telemetry.metrics.all_metrics import ServiceMetrics
from tests.support.node_cluster import OPTIONS, Disk
from tests.support.transport.parties import ONE, options_of
from tests.support.wait import soon


@pytest.mark.skipif(not hasattr(time, "CLOCK_BOOTTIME"), reason="a clock of Linux")
async def test_stale_reads_count_the_time_of_a_suspension(monkeypatch: pytest.MonkeyPatch) -> None:
    awake, suspended_s = time.clock_gettime, 0
    monkeypatch.setattr(
        time,
        "clock_gettime",
        lambda clock: awake(clock) + suspended_s * (clock == time.CLOCK_BOOTTIME),
    )
    disk = Disk(Random(0))
    node = Node(
        msgspec.structs.replace(OPTIONS, member=ONE, uid="uid-1", node_id="Node-1"),
        disk.origin(Membership((ONE,))),
        options_of(ONE),
        log=disk.log(),
        snapshots=disk.snapshots,
        metrics=ServiceMetrics(CollectorRegistry(), version=""),
        assigned=lambda _: None,
    )
    running = asyncio.create_task(node.member.run())
    try:
        await soon(lambda: node.service.staleness().behind_ms is not None)
        suspended_s = 7200
        assert (node.service.staleness().behind_ms or 0) >= 7_200_000
        await soon(lambda: (node.service.staleness().behind_ms or 0) < 7_200_000)
    finally:
        running.cancel()
        with suppress(asyncio.CancelledError):
            await running
        await node.transport.stop()
