"""A virtual cluster with the default timeouts."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from tests.support.node_cluster import NodeCluster, cluster_of


@asynccontextmanager
async def default_cluster(size: int, seed: int = 0) -> AsyncIterator[NodeCluster]:
    async with cluster_of(
        size,
        seed=seed,
        tick_s=0.01,
        heartbeat_ticks=10,
        election_ticks_min=50,
        election_ticks_max=70,
        request_timeout_s=5.0,
        lease_checkpoint_s=1.0,
    ) as cluster:
        yield cluster


def now_s() -> float:
    return asyncio.get_running_loop().time()
