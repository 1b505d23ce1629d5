"""Clients of the etcd API increment a counter while members crash and are partitioned.

Each reads the counter and writes the next value with a compare-and-set. If an acknowledged write
were lost or a comparison wrongly succeeded, two clients would write the same value.
"""

import asyncio
from random import Random

import pytest

from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.calls import CallFailed, Status
from kvorum.raft.types import NodeId
from tests.support.etcd.fake_calls import ask
from tests.support.etcd.node_services import node_services
from tests.support.node_cluster import NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

KEY = b"counter"
CLIENTS = 6
CHANGES = 4
UNKNOWN = "etcdserver: request timed out"


class Counting:
    """The clients. ``put`` has the acknowledged values, and ``doubtful`` the unknown ones."""

    def __init__(self, cluster: NodeCluster, random: Random) -> None:
        self._cluster = cluster
        self._random = random
        self.put: list[int] = []
        self.doubtful: list[int] = []
        self.is_over = False

    async def client(self, *, by_value: bool) -> None:
        """Increment the counter until the test is over, each time through a random running node."""
        while not self.is_over:
            await asyncio.sleep(self._random.uniform(0, 0.01))
            node = self._random.choice(sorted(self._cluster.running))
            try:
                await self._increment(node, by_value=by_value)
            except CallFailed as failure:
                if failure.status is not Status.UNAVAILABLE:
                    raise

    async def read(self, node: NodeId) -> pb.KeyValue:
        """Read the counter from ``node``. Return an empty KeyValue if it does not exist."""
        handlers = node_services(self._cluster[node].service)
        request = pb.RangeRequest(key=KEY)
        response = await ask(handlers, "/etcdserverpb.KV/Range", request, pb.RangeResponse)
        assert response.header.revision > 0
        return response.kvs[0] if response.kvs else pb.KeyValue()

    async def _increment(self, node: NodeId, *, by_value: bool) -> None:
        acknowledged = max(self.put, default=0)
        found = await self.read(node)
        number = int(found.value or 0)
        assert number >= acknowledged, "a read misses what was acknowledged before"
        compare = pb.Compare(key=KEY, target=pb.Compare.MOD, mod_revision=found.mod_revision)
        if by_value and found.value:
            compare = pb.Compare(key=KEY, target=pb.Compare.VALUE, value=found.value)
        following = pb.PutRequest(key=KEY, value=b"%d" % (number + 1))
        request = pb.TxnRequest(compare=[compare], success=[pb.RequestOp(request_put=following)])
        handlers = node_services(self._cluster[node].service)
        try:
            response = await ask(handlers, "/etcdserverpb.KV/Txn", request, pb.TxnResponse)
        except CallFailed as failure:
            if failure.text == UNKNOWN:
                self.doubtful.append(number + 1)
            raise
        if response.succeeded:
            self.put.append(number + 1)


async def change(cluster: NodeCluster, random: Random) -> None:
    """Crash or isolate a random member for a while."""
    node = random.choice(cluster.ids)
    if random.random() < 0.5:
        cluster.crash(node)
        await asyncio.sleep(random.uniform(0.05, 0.4))
        await cluster.start(node)
    else:
        cluster.isolate(node)
        await asyncio.sleep(random.uniform(0.05, 0.4))
        cluster.network.heal()
    await asyncio.sleep(random.uniform(0.05, 0.3))


@pytest.mark.parametrize("seed", range(3))
@in_virtual_time
async def test_concurrent_increments_never_write_the_same_number(seed: int) -> None:
    random = Random(seed)
    async with cluster_of(3, seed=seed) as cluster:
        await cluster.leader()
        counting = Counting(cluster, random)
        async with asyncio.TaskGroup() as group:
            for number in range(CLIENTS):
                group.create_task(counting.client(by_value=number % 2 == 0))
            for _ in range(CHANGES):
                await change(cluster, random)
            counting.is_over = True
        leader = await cluster.leader()
        final = int((await counting.read(leader)).value)
    assert len(counting.put) > CHANGES
    assert len(set(counting.put)) == len(counting.put), "two have put the same number"
    assert max(counting.put) <= final
    missing = set(range(1, final + 1)) - set(counting.put)
    assert missing <= set(counting.doubtful), "numbers that no client has put"
