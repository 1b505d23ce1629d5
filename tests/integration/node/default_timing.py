"""A virtual cluster with the default timeouts."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from tests.support.node.node_cluster import DEFAULT_TIMING, NodeCluster, cluster_of


@asynccontextmanager
async def default_cluster(size: int, seed: int = 0) -> AsyncIterator[NodeCluster]:
    async with cluster_of(
        size, seed=seed, request_timeout_s=5.0, lease_checkpoint_s=1.0, **DEFAULT_TIMING
    ) as cluster:
        yield cluster


def now_s() -> float:
    return asyncio.get_running_loop().time()
