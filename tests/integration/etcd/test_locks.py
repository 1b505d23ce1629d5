"""Clients of the etcd API contend for a lock while members crash and are partitioned."""

import asyncio
from collections import Counter
from random import Random
from typing import TypeVar

import pytest
from google.protobuf.message import Message

from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.calls import CallFailed, Status
from tests.integration.etcd.disturbances import disturb
from tests.support.etcd.fake_calls import ask
from tests.support.etcd.node_services import node_services
from tests.support.node_cluster import NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

CLIENTS = 5
CHANGES = 5
TTL_S = 600
"""Longer than the test, so that no lock is lost through expiry."""

_Answer = TypeVar("_Answer", bound=Message)


class Clients:
    """The lock clients. ``turns`` counts how often each has held the lock."""

    def __init__(self, cluster: NodeCluster, random: Random) -> None:
        self._cluster = cluster
        self._random = random
        self._holder = 0
        self.turns: Counter[int] = Counter()
        self.is_over = False

    async def run(self, lease: int) -> None:
        grant = pb.LeaseGrantRequest(TTL=TTL_S, ID=lease)
        await self._ask("/etcdserverpb.Lease/LeaseGrant", grant, pb.LeaseGrantResponse)
        while not self.is_over:
            request = pb.LockRequest(name=b"n", lease=lease)
            held = await self._ask("/v3lockpb.Lock/Lock", request, pb.LockResponse)
            assert not self._holder, f"{lease} got the lock that {self._holder} has"
            self._holder = lease
            self.turns[lease] += 1
            await asyncio.sleep(self._random.uniform(0, 0.01))
            self._holder = 0
            unlock = pb.UnlockRequest(key=held.key)
            await self._ask("/v3lockpb.Lock/Unlock", unlock, pb.HeaderResponse)

    async def _ask(self, path: str, request: Message, response_type: type[_Answer]) -> _Answer:
        """Send a request to random nodes, with random timeouts, until one responds."""
        while True:
            node = self._random.choice(sorted(self._cluster.running))
            handlers = node_services(self._cluster[node].service)
            try:
                async with asyncio.timeout(self._random.uniform(0.1, 1)):
                    return await ask(handlers, path, request, response_type)
            except TimeoutError:
                continue
            except CallFailed as failure:
                if failure.text.endswith("lease already exists"):
                    return response_type()  # An earlier attempt succeeded.
                if failure.status is not Status.UNAVAILABLE:
                    raise
                await asyncio.sleep(0.01)


@pytest.mark.parametrize("seed", range(3))
@in_virtual_time
async def test_a_lock_has_one_holder_at_a_time_under_faults(seed: int) -> None:
    random = Random(seed)
    async with cluster_of(3, seed=seed) as cluster:
        await cluster.leader()
        clients = Clients(cluster, random)
        async with asyncio.TaskGroup() as group:
            for lease in range(1, CLIENTS + 1):
                group.create_task(clients.run(lease))
            for _ in range(CHANGES):
                await disturb(cluster, random)
            clients.is_over = True
    assert len(clients.turns) == CLIENTS
    assert min(clients.turns.values()) > 1
