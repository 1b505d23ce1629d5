"""A node that has just started completes requests whose last step is a local read."""

import pytest

from kvorum.mvcc.commands import PutOp
from tests.support.node.node_cluster import cluster_of
from tests.support.virtual_time import in_virtual_time


@pytest.mark.parametrize("seed", range(6))
@pytest.mark.parametrize("first", ["write", "linearizable read"])
@in_virtual_time
async def test_a_follower_reads_locally_after_its_first_request(first: str, seed: int) -> None:
    async with cluster_of(3, seed=seed) as cluster:
        leader, *_ = await cluster.settled()
        before = await cluster[leader].service.write("before", (), (PutOp(b"a", b"1"),))
        await cluster.restart()
        follower = cluster[(await cluster.roles())[1]].service
        if first == "write":
            await follower.write("after", (), (PutOp(b"b", b"2"),))
        else:
            await follower.catch_up()
        assert follower.get_stale("", b"a").revision >= before.revision
