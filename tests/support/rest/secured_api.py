"""The REST API of a single node in virtual time, with users."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import msgspec
from prometheus_client import CollectorRegistry

from kvorum.mvcc.commands import (
    Access,
    AddRole,
    AddUser,
    GrantPermission,
    Mode,
    Permission,
    SetMode,
)
from kvorum.mvcc.types import prefix_range
from kvorum.node.kv.audit import Audit
from kvorum.rest.app import create_app
from kvorum.rest.types import RestOptions
from kvorum.telemetry.audit import Event
from tests.support.node.node_cluster import NodeCluster, cluster_of
from tests.support.rest.asgi import JSON, Reply, call


class Api:
    """The REST API of a cluster's leader. ``tokens`` has one for each user that can log in."""

    def __init__(self, cluster: NodeCluster, leader: str, events: list[Event]) -> None:
        self.node = cluster[leader]
        self.events = events
        self.tokens: dict[str, str] = {}
        auth = self.node.member.auth
        self._app = create_app(auth, RestOptions(version="0"), registry=CollectorRegistry())

    async def secure(self, mode: Mode = Mode.ON) -> None:
        """Add root and ann, who may read and write ``s/``."""
        users = self.node.service.users
        await users.change(AddUser("root", "", ("root",)))
        await users.change(AddRole("s"))
        await users.change(GrantPermission("s", Permission(Access.BOTH, prefix_range(b"s/"))))
        await users.change(AddUser("ann", "", ("s",)))
        for user in ("root", "ann"):
            self.tokens[user] = (await users.create_token(user, "test")).text
        await users.change(SetMode(mode))

    async def send(
        self,
        line: str,
        body: object = None,
        *,
        user: str = "root",
        key: str = "",
        if_match: int = 0,
        **kvorum: object,
    ) -> Reply:
        """Send a request. ``kvorum`` has the values of headers such as X-Kvorum-Message."""
        method, target = line.split()
        headers = [JSON]
        headers += [(f"x-kvorum-{name}".encode(), str(kvorum[name]).encode()) for name in kvorum]
        if user in self.tokens:
            headers.append((b"authorization", f"Bearer {self.tokens[user]}".encode()))
        if if_match:
            headers.append((b"if-match", b"%d" % if_match))
        if key:
            headers.append((b"idempotency-key", key.encode()))
        content = b"" if body is None else msgspec.json.encode(body)
        return await call(self._app, method, target.encode(), headers=headers, body=content)

    async def __call__(self, line: str, body: object = None, *, user: str = "root") -> Any:
        reply = await self.send(line, body, user=user)
        assert reply.status == 200, reply.body
        return reply.json

    async def put(self, key: str, value: object, *, user: str = "root") -> int:
        return (await self(f"PUT /key/{key}", {"value": value}, user=user))["revision"]

    async def declare(self, prefix: str = "s/", **limits: object) -> Any:
        return await self(f"PUT /retention?prefix={prefix}", {"bytesMax": 4096} | limits)

    async def compact(self) -> None:
        await self("POST /compact", {"keepRevisions": 0})


@asynccontextmanager
async def api_of(**options: object) -> AsyncIterator[Api]:
    events: list[Event] = []
    async with cluster_of(1, None, Audit(events.append), **options) as cluster:
        [leader] = await cluster.settled()
        api = Api(cluster, leader, events)
        await asyncio.sleep(1)  # The format level rises.
        yield api
