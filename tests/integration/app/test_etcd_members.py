"""Membership changes in a real cluster through the etcd API."""

import asyncio
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from kvorum.etcd.api import METHODS
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.client import connect
from tests.compat.etcd.conversation import Server
from tests.support.processes.nodes import PodCluster
from tests.support.processes.ports import free_port
from tests.support.wait import eventually, soon


class EtcdApiCluster(PodCluster):
    """Nodes that serve the etcd API on the same port of their own addresses."""

    def __init__(self, directory: Path, founders: int) -> None:
        super().__init__(directory, founders)
        self.port = free_port()
        self.clients: dict[int, Server] = {}

    def start(self, number: int, **changes: str) -> None:
        address = f"{self.host(number)}:{self.port}"
        super().start(number, ETCD_ADDRESS=address, **changes)
        self.clients[number] = Server(address)

    def leader(self) -> int:
        """Wait until all nodes report the same leader, and return its member ID."""

        def agreed() -> int | None:
            named = {c.call("Status", pb.EmptyRequest()).leader for c in self.clients.values()}
            return named.pop() if len(named) == 1 else None

        return eventually("all name one leader", agreed)

    def hashes(self) -> set[int]:
        """Return the distinct HashKV results of all nodes at one revision."""
        revision = 0
        for client in self.clients.values():
            now = client.call("Range", pb.RangeRequest(key=b"a")).header.revision  # it caught up
            revision = max(revision, now)
        request = pb.HashKVRequest(revision=revision)
        return {client.call("HashKV", request).hash for client in self.clients.values()} - {0}

    def close(self) -> None:
        for client in self.clients.values():
            client.close()
        super().close()


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[EtcdApiCluster]:
    with EtcdApiCluster(tmp_path, founders=3) as cluster:
        cluster.start_founders()
        yield cluster


def test_leadership_moves_and_a_new_member_comes_to_vote(cluster: EtcdApiCluster) -> None:
    leader = cluster.leader()
    first = cluster.clients[0]
    members = first.call("MemberList", pb.MemberListRequest()).members
    target = next(member for member in members if leader != member.ID)
    [leading] = [
        client
        for client in cluster.clients.values()
        if client.call("Status", pb.EmptyRequest()).header.member_id == leader
    ]
    leading.call("MoveLeader", pb.MoveLeaderRequest(targetID=target.ID))
    assert cluster.leader() == target.ID

    url = f"http://{cluster.peer(3)}"
    added = first.call("MemberAdd", pb.MemberAddRequest(peerURLs=[url])).member
    assert not added.isLearner  # As in etcd, although it votes only once it has caught up.
    cluster.start(3)

    def votes() -> bool:
        members = cluster[0].request("GET", "/cluster/members").json()["members"]
        return [member["role"] for member in members] == ["voter"] * 4

    eventually("the new member votes", votes)
    first.call("Put", pb.PutRequest(key=b"a", value=b"1"))
    assert len(cluster.hashes()) == 1


class Writer:
    """A client that connects to the node ``target``, as if through a load balancer."""

    def __init__(self, cluster: EtcdApiCluster, target: int) -> None:
        self.target = target
        self.writes: Counter[int] = Counter()  # by node
        self._cluster = cluster

    async def run(self) -> None:
        """Write until cancelled or until a write fails."""
        put = pb.PutRequest(key=b"a", value=b"1").SerializeToString()
        while True:
            number = self.target
            async with connect(self._cluster.host(number), self._cluster.port) as client:
                while client.connection.accepts_calls:
                    await client.unary(METHODS["Put"].path, put)
                    self.writes[number] += 1


async def test_no_write_fails_while_a_member_is_drained_and_removed(
    cluster: EtcdApiCluster,
) -> None:
    leaving = 2
    writers = [Writer(cluster, leaving) for _ in range(8)]
    async with asyncio.TaskGroup() as tasks:
        writing = [tasks.create_task(writer.run()) for writer in writers]
        await soon(lambda: all(writer.writes[leaving] for writer in writers))
        async with httpx.AsyncClient(base_url=cluster.url(leaving)) as rest:
            path = f"/cluster/members/{cluster.peer(leaving)}/drain"
            (await rest.post(path, json={"seconds": 60})).raise_for_status()
        for writer in writers:
            writer.target = 0
        await soon(lambda: all(writer.writes[0] for writer in writers))
        own = await asyncio.to_thread(cluster.clients[leaving].call, "Status", pb.EmptyRequest())
        removal = pb.MemberRemoveRequest(ID=own.header.member_id)
        await asyncio.to_thread(cluster.clients[0].call, "MemberRemove", removal)
        before = [writer.writes[0] for writer in writers]
        await soon(lambda: all(w.writes[0] > n for w, n in zip(writers, before, strict=True)))
        for task in writing:
            task.cancel()
