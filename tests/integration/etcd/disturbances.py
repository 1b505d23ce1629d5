"""Injects faults into a cluster while it is watched."""

import asyncio
from random import Random

from kvorum.raft.types import NodeId
from tests.support.node_cluster import NodeCluster


async def disturb(cluster: NodeCluster, random: Random) -> None:
    """Crash or isolate a random member for a while."""
    node: NodeId = random.choice(cluster.ids)
    if random.random() < 0.5:
        cluster.crash(node)
        await asyncio.sleep(random.uniform(0.05, 0.4))
        await cluster.start(node)
    else:
        cluster.isolate(node)
        await asyncio.sleep(random.uniform(0.05, 0.4))
        cluster.network.heal()
    await asyncio.sleep(random.uniform(0.05, 0.3))
