"""A secured cluster in virtual time, with root and a user ann who has one role."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from kvorum.mvcc.commands import (
    Access,
    AddRole,
    AddUser,
    Change,
    GrantPermission,
    Mode,
    Permission,
    SetMode,
)
from kvorum.mvcc.format_level import USERS_LEVEL
from kvorum.mvcc.types import Status, prefix_range
from kvorum.net.tls.peer_certificate import PeerCertificate
from kvorum.node.auth.login import Caller
from kvorum.node.kv.audit import Audit
from kvorum.node.service import KvService
from kvorum.raft.messages import Message, ProposeResponse, ReadIndexResponse
from kvorum.raft.types import NodeId
from tests.integration.node.clients import assert_same_state
from tests.support.node.node_cluster import NodeCluster, cluster_of

ROOT = Caller(certificate=PeerCertificate("root"))
ANN = Caller(certificate=PeerCertificate("ann"), address="10.0.0.7")
HOUR_MS = 3_600_000
JOBS = Permission(Access.BOTH, prefix_range(b"jobs/"))


class Bench:
    """The cluster and its users. The user ann may read and write under ``jobs/``."""

    def __init__(self, cluster: NodeCluster, leader: NodeId) -> None:
        self.cluster = cluster
        self.leader = leader
        self.follower = cluster.others(leader)[0] if len(cluster.ids) > 1 else leader

    async def service(self, caller: Caller, node: NodeId | None = None) -> KvService:
        return await self.cluster[node or self.leader].member.auth.service_for(caller)

    async def change(self, *changes: Change) -> None:
        root = await self.service(ROOT)
        for change in changes:
            await root.users.change(change)

    async def put(self, caller: Caller, key: bytes, node: NodeId | None = None) -> Status:
        service = await self.service(caller, node)
        return (await service.put(service.new_request_id(), key, b"1")).status

    async def asked(self) -> None:
        """Wait until the leader has sent a read index to a node whose messages are held."""
        await self._told(ReadIndexResponse)

    async def proposed(self) -> None:
        """Wait until the leader has accepted a write from a node whose messages are held."""
        await self._told(ProposeResponse)

    async def _told(self, kind: type[Message]) -> None:
        network = self.cluster.network
        await self.cluster.until(lambda: any(isinstance(one, kind) for one in network.held))


@asynccontextmanager
async def bench_of(
    size: int, mode: Mode = Mode.ON, audit: Audit | None = None, /, **changes: int
) -> AsyncIterator[Bench]:
    async with cluster_of(size, None, audit, **changes) as cluster:
        bench = Bench(cluster, await cluster.leader())
        await cluster.until(lambda: cluster[bench.leader].machine.level >= USERS_LEVEL)
        await bench.change(
            AddUser("root", "", ("root",)),
            AddRole("jobs"),
            GrantPermission("jobs", JOBS),
            AddUser("ann", "", ("jobs",)),
            SetMode(mode),
        )
        await cluster.level()
        yield bench
        await assert_same_state(cluster)
