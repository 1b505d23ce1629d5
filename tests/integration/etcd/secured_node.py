"""An in-memory node with authentication enabled, called through the etcd API."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

from google.protobuf.message import Message

from kvorum.etcd.api import METHODS
from kvorum.etcd.convert import lease_id
from kvorum.mvcc.commands import (
    Access,
    AddRole,
    AddUser,
    GrantPermission,
    Mode,
    Permission,
    SetMode,
)
from kvorum.mvcc.format_level import USERS_LEVEL
from kvorum.node.authenticator import Authenticator
from kvorum.node.kv.audit import Audit
from tests.support.etcd.fake_calls import FakeStreamCall, FakeUnaryCall
from tests.support.etcd.node_services import authenticated_services
from tests.support.node.node_cluster import cluster_of

LEASE = 7


class SecuredNode:
    """A secured node. ``tokens`` maps user names to their tokens."""

    def __init__(self, auth: Authenticator) -> None:
        self.auth = auth
        self.handlers = authenticated_services(auth)
        self.tokens = {"stranger": ""}

    async def add_user(
        self, name: str, permissions: Sequence[Permission] = (), role: str = ""
    ) -> None:
        """Add a user with exactly these permissions and this role."""
        users = self.auth.internal.users
        roles = (role,) if role else ()
        if permissions:
            await users.change(AddRole(name))
            for keys in {permission.keys for permission in permissions}:
                accesses = {each.access for each in permissions if each.keys == keys}
                access = accesses.pop() if len(accesses) == 1 else Access.BOTH
                await users.change(GrantPermission(name, Permission(access, keys)))
            roles = (*roles, name)
        await users.change(AddUser(name, "", roles))
        self.tokens[name] = (await users.create_token(name, "test")).text

    async def prepare(self) -> None:
        """Reset the node to a single lease with one key attached."""
        own, number = self.auth.internal, lease_id(LEASE)
        await own.write(own.new_request_id(), (), ())
        for lease in own.leases(limit=99):
            await own.revoke_lease(own.new_request_id(), lease.id)
        await own.grant_lease(own.new_request_id(), number, 60_000)
        await own.put(own.new_request_id(), b"jobs/1", b"1", lease=number)

    def stream(self, name: str, user: str) -> tuple[FakeStreamCall, asyncio.Task[None]]:
        """Start a streaming call as ``user``, and return it with the task that serves it."""
        path = METHODS[name].path
        call = FakeStreamCall(path, {"token": self.tokens[user]})
        return call, asyncio.create_task(self.handlers.stream[path](call))

    async def ask(self, name: str, user: str, request: Message) -> Message:
        """Call a method as ``user`` and return the first response. Raises ``CallFailed``."""
        method = METHODS[name]
        unary = self.handlers.unary.get(method.path)
        if unary is not None:
            call = FakeUnaryCall(method.path, {"token": self.tokens[user]})
            unary(call, request.SerializeToString())
            return method.response.FromString(await call.result)
        stream, talking = self.stream(name, user)
        stream.request(request)
        answering = asyncio.ensure_future(stream.next_response(method.response))
        await asyncio.wait((talking, answering), return_when=asyncio.FIRST_COMPLETED)
        if not answering.done():
            answering.cancel()
            talking.result()
            raise AssertionError(f"{name} ended without a response")
        talking.cancel()
        await asyncio.wait((talking,))
        return answering.result()


@asynccontextmanager
async def secured_node(
    mode: Mode = Mode.ON, audit: Audit | None = None, /, **options: int
) -> AsyncIterator[SecuredNode]:
    """Run a one-node cluster with the user ``root`` and the given authentication mode."""
    async with cluster_of(1, None, audit, **options) as cluster:
        member = cluster[await cluster.leader()].member
        await cluster.until(lambda: member.machine.level >= USERS_LEVEL)
        await cluster.until(lambda: not member.service.cluster_uid.is_awaited)
        node = SecuredNode(member.auth)
        await node.add_user("root", role="root")
        await member.auth.internal.users.change(SetMode(mode))
        yield node
