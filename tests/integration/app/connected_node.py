"""A node with its real transport and clocks, in the test's process and without a disk."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

from msgspec.structs import replace
from prometheus_client import CollectorRegistry

from kvorum.app.connected_node import Node
from kvorum.node.ports import Origin
from kvorum.telemetry.metrics.all_metrics import ServiceMetrics
from tests.support.node.fakes import ManualLog
from tests.support.node.memory_snapshots import MemorySnapshots, done
from tests.support.node.node_cluster import OPTIONS
from tests.support.transport.parties import ONE, options_of


class InstantLog(ManualLog):
    def append(self, *_batch: object) -> asyncio.Future[None]:
        return done(None)


@asynccontextmanager
async def running_node(origin: Origin) -> AsyncIterator[Node]:
    """Run the member ``ONE`` from ``origin``. Its transport does not listen or connect."""
    node = Node(
        replace(OPTIONS, member=ONE, uid="uid-1", node_id="Node-1"),
        origin,
        options_of(ONE),
        log=InstantLog(),
        snapshots=MemorySnapshots(),
        metrics=ServiceMetrics(CollectorRegistry(), version=""),
        assigned=lambda _: None,
    )
    running = asyncio.create_task(node.member.run())
    try:
        yield node
    finally:
        running.cancel()
        with suppress(asyncio.CancelledError):
            await running
        await node.transport.stop()
