"""Watchers of the etcd API get each change once while members crash and are partitioned.

Like etcd's own clients, they resume on another member after the last revision that they saw.
"""

import asyncio
from random import Random

import pytest

from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.types import KeyRange
from kvorum.net.http2.calls import CallFailed, Status
from kvorum.raft.types import NodeId
from tests.integration.etcd.disturbances import disturb
from tests.support.etcd.fake_calls import FakeStreamCall, ask
from tests.support.etcd.node_services import node_services
from tests.support.node_cluster import NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

KEYS = (b"a", b"b", b"c")
WATCHERS = 4
CHANGES = 5


class Watcher:
    """A watching client. ``told`` has the revision and key of each event received."""

    def __init__(self, cluster: NodeCluster, random: Random) -> None:
        self._cluster = cluster
        self._random = random
        self.told: list[tuple[int, bytes]] = []
        self.progress = 0

    async def run(self) -> None:
        while True:
            node = self._random.choice(sorted(self._cluster.running))
            call = FakeStreamCall()
            [watch] = [
                handler
                for path, handler in node_services(self._cluster[node].service).stream.items()
                if path.endswith(".Watch/Watch")
            ]
            serving = asyncio.create_task(watch(call))
            try:
                await self._read(call, serving)
            finally:
                serving.cancel()
                await asyncio.wait([serving])

    async def _read(self, call: FakeStreamCall, serving: "asyncio.Task[None]") -> None:
        """Read events until the member ends the stream or the client randomly gives up."""
        following = max(self.progress, self.told[-1][0] if self.told else 0) + 1
        create = pb.WatchCreateRequest(key=b"a", range_end=b"d", start_revision=following)
        call.request(pb.WatchRequest(create_request=create))
        while not serving.done():
            call.request(pb.WatchRequest(progress_request=pb.WatchProgressRequest()))
            for response in call.sent(pb.WatchResponse):
                self._take(response)
            await asyncio.sleep(self._random.uniform(0, 0.05))
            if self._random.random() < 0.02:
                return
        failure = serving.exception()
        assert isinstance(failure, CallFailed)
        assert failure.status is Status.UNAVAILABLE

    def _take(self, answer: pb.WatchResponse) -> None:
        assert not answer.canceled
        for event in answer.events:
            assert event.kv.mod_revision > self.progress, "older than a reported progress"
            self.told.append((event.kv.mod_revision, event.kv.key))
        if not (answer.events or answer.created):
            self.progress = max(self.progress, answer.header.revision)


async def put_until(cluster: NodeCluster, random: Random, is_over: asyncio.Event) -> None:
    """Write one or two keys at a time until ``is_over``, ignoring unavailability."""
    while not is_over.is_set():
        await asyncio.sleep(random.uniform(0, 0.02))
        keys = random.sample(KEYS, random.randint(1, 2))
        puts = [pb.RequestOp(request_put=pb.PutRequest(key=key)) for key in keys]
        handlers = node_services(cluster[random.choice(sorted(cluster.running))].service)
        try:
            await ask(handlers, "/etcdserverpb.KV/Txn", pb.TxnRequest(success=puts), pb.TxnResponse)
        except CallFailed as failure:
            if failure.status is not Status.UNAVAILABLE:
                raise


@pytest.mark.parametrize("seed", range(3))
@in_virtual_time
async def test_each_change_is_delivered_once_and_in_order(seed: int) -> None:
    random = Random(seed)
    async with cluster_of(3, seed=seed) as cluster:
        leader = await cluster.leader()
        await put_first(cluster, leader)
        watchers = [Watcher(cluster, Random(f"{seed} {number}")) for number in range(WATCHERS)]
        watching = [asyncio.create_task(watcher.run()) for watcher in watchers]
        is_over = asyncio.Event()
        putting = asyncio.create_task(put_until(cluster, random, is_over))
        for _ in range(CHANGES):
            await disturb(cluster, random)
        await cluster.until(lambda: cluster[leader].machine.revision > 31)
        is_over.set()
        await putting
        await cluster.level()
        node = cluster[await cluster.leader()].service
        changes = node.watch(KeyRange(b"a", b"d"), from_revision=1)
        expected: list[tuple[int, bytes]] = []
        while portion := await changes.next(0.1):
            expected += [(event.revision, event.key) for one in portion for event in one.events]
        changes.close()
        await cluster.until(lambda: all(one.told[-1:] == expected[-1:] for one in watchers))
        for task in watching:
            assert not task.done(), task
            task.cancel()
        await asyncio.wait(watching)
    assert len(expected) > 30
    assert [watcher.told == expected for watcher in watchers] == [True] * WATCHERS
    assert min(watcher.progress for watcher in watchers) > 0


async def put_first(cluster: NodeCluster, leader: NodeId) -> None:
    """Write a key, so that every watcher receives a first event."""
    request = pb.PutRequest(key=b"a")
    await ask(
        node_services(cluster[leader].service), "/etcdserverpb.KV/Put", request, pb.PutResponse
    )
