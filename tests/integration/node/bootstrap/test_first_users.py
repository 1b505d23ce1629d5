"""With AUTH_SETUP_DIR, a node serves no client until authentication is enabled.

Time is virtual, so sleeps only order events.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from prometheus_client import CollectorRegistry

from kvorum.app.security import set_up_users
from kvorum.errors import Rejected, Stopped
from kvorum.etcd.gateway import EtcdHttp
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import AddRole, AddUser, Change, Mode, SetMode
from kvorum.net.http2.calls import CallFailed, Status
from kvorum.node.auth.admin import NewUser
from kvorum.node.auth.login import Caller, Passwords
from kvorum.node.restrictions import Cause
from kvorum.rest.app import create_app
from kvorum.rest.types import RestOptions
from tests.integration.etcd.secured_node import SecuredNode
from tests.integration.node.clients import write
from tests.support.etcd.asgi_client import Client
from tests.support.node.node_cluster import DEFAULT_TIMING, NodeCluster, cluster_of
from tests.support.rest.asgi import call
from tests.support.virtual_time import in_virtual_time

USERS = (NewUser("root", "correct horse", ("root",)), NewUser("jobs", "battery staple"))


@pytest.fixture
def hashed(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Replace password hashing with a fake, and return the list of passwords hashed."""
    passwords: list[str] = []

    async def hash_at_once(_: Passwords, password: str) -> str:
        passwords.append(password)
        return "hash"

    monkeypatch.setattr(Passwords, "hash", hash_at_once)
    return passwords


@asynccontextmanager
async def setting_up(cluster: NodeCluster) -> AsyncIterator[None]:
    """Run user setup on all running nodes during the block, as their processes would."""
    authenticators = [node.member.auth for node in cluster.running.values()]
    tasks = [asyncio.create_task(set_up_users(auth, lambda: USERS)) for auth in authenticators]
    try:
        yield
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)


ROOT_USER = AddUser("root", "its own hash", ("root",))


@pytest.mark.parametrize(
    "before",
    [
        (),
        (AddRole("selftest"),),
        (AddUser("root", "its own hash"),),
        (ROOT_USER, SetMode(Mode.OPTIONAL)),
        (ROOT_USER, SetMode(Mode.ON), SetMode(Mode.OFF)),
    ],
    ids=["keys", "a role", "root without its role", "optional", "disabled"],
)
@pytest.mark.usefixtures("hashed")
@in_virtual_time
async def test_a_used_store_is_never_left_open(before: tuple[Change, ...]) -> None:
    async with cluster_of(3, allows_anonymous=False) as cluster:
        one = await cluster.leader()
        await write(cluster, one, b"key", b"1", "first")
        for change in before:
            await cluster[one].member.auth.internal.users.change(change)
        await cluster.restart(begins_with_users=True)
        await cluster.leader()
        await cluster.level()
        with pytest.raises(Rejected, match="AUTH_SETUP_DIR"):
            await cluster[one].member.auth.service_for(Caller(address="127.0.0.1"))
        async with setting_up(cluster):
            await cluster.until(lambda: cluster[one].service.is_ready()[0])
        table = cluster[one].machine.users
        assert (table.mode, sorted(table.users)) == (Mode.ON, ["jobs", "root"])
        has_root = any(isinstance(change, AddUser) for change in before)
        assert table.users["root"].password_hash == ("its own hash" if has_root else "hash")


@pytest.mark.parametrize(("before", "after"), [(Mode.OFF, Mode.ON), (Mode.OPTIONAL, Mode.OPTIONAL)])
@pytest.mark.usefixtures("hashed")
@in_virtual_time
async def test_allowing_anonymous_clients_keeps_only_optional_mode(
    before: Mode, after: Mode
) -> None:
    async with cluster_of(1, allows_anonymous=True, has_open_peers=True) as cluster:
        one = await cluster.leader()
        for change in (ROOT_USER, SetMode(before)):
            await cluster[one].member.auth.internal.users.change(change)
        await cluster.restart(begins_with_users=True)
        auth = cluster[one].member.auth
        await set_up_users(auth, lambda: USERS)
        assert cluster[one].machine.users.mode is after
        await auth.internal.users.change(SetMode(Mode.OFF))
        assert await auth.service_for(Caller()) is auth.anonymous, "until the next start"


@in_virtual_time
async def test_a_node_that_is_late_with_the_initial_users_writes_no_key(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Another node creates them, and a client writes, while this one hashes the passwords."""
    is_hashing, may_finish = asyncio.Event(), asyncio.Event()

    async def hash_first_one_slowly(_: Passwords, _password: str) -> str:
        if not is_hashing.is_set():
            is_hashing.set()
            await may_finish.wait()
        return "hash"

    monkeypatch.setattr(Passwords, "hash", hash_first_one_slowly)
    async with cluster_of(3, begins_with_users=True) as cluster:
        await cluster.leader()
        late, first, _ = (cluster[node] for node in cluster.ids)
        late_setup = asyncio.create_task(set_up_users(late.member.auth, lambda: USERS))
        await is_hashing.wait()
        await set_up_users(first.member.auth, lambda: USERS)
        root = await first.member.auth.service_for(Caller(is_owner=True))
        revision = (await root.put("first write", b"colour", b"1")).revision
        await cluster.until(lambda: late.machine.revision == revision)

        may_finish.set()
        await late_setup

        assert (late.machine.revision, len(late.machine.store)) == (revision, 1)


@pytest.mark.usefixtures("hashed")
@in_virtual_time
async def test_a_majority_creates_the_initial_users() -> None:
    async with cluster_of(3, begins_with_users=True, **DEFAULT_TIMING) as cluster:
        one, _, absent = cluster.ids
        cluster.crash(absent)
        await cluster.leader()
        with pytest.raises(Rejected, match="initial users"):
            await cluster[one].member.auth.service_for(Caller())
        async with setting_up(cluster):
            await cluster.until(lambda: cluster[one].service.is_ready()[0])
            assert cluster[one].machine.users.mode is Mode.ON


@pytest.mark.usefixtures("hashed")
@in_virtual_time
async def test_metrics_are_served_while_a_cluster_waits_for_its_initial_users() -> None:
    async with cluster_of(3, begins_with_users=True) as cluster:
        one, *absent = cluster.ids
        cluster.crash(*absent)
        auth, registry = cluster[one].member.auth, CollectorRegistry()
        rest = create_app(auth, RestOptions(version="0"), registry=registry)
        etcd = EtcdHttp(auth, SecuredNode(auth).handlers, registry, check=lambda _: None)

        async def statuses() -> tuple[int, int, int]:
            client = Client("GET", "/metrics")
            await etcd(client.scope, client.receive, client.send)
            replies = [await call(rest, "GET", path) for path in (b"/metrics", b"/cluster/info")]
            return replies[0].status, client.status, replies[1].status

        assert await statuses() == (200, 200, 503)
        ready, why = cluster[one].service.is_ready()
        assert not ready
        assert why.startswith("no leader is known: the cluster is creating its initial users")
        await cluster.start(*absent)
        async with setting_up(cluster):
            await cluster.until(lambda: cluster[one].machine.users.mode is Mode.ON)
        assert await statuses() == (401, 401, 401)


@in_virtual_time
async def test_a_node_with_a_damaged_log_does_not_wait_for_initial_users() -> None:
    async with cluster_of(3, begins_with_users=True) as cluster:
        member = cluster[cluster.ids[0]].member
        member.context.restrictions.add(Cause.LOG_DAMAGED, "its log is damaged")
        service = await member.auth.service_for(Caller())
        with pytest.raises(Stopped):
            await service.put("id", b"key", b"1")


@in_virtual_time
async def test_etcd_clients_are_rejected_before_users_exist() -> None:
    async with cluster_of(3, begins_with_users=True, begins_at_one=True) as cluster:
        one, _, absent = cluster.ids
        cluster.crash(absent)
        await cluster.leader()
        node = SecuredNode(cluster[one].member.auth)
        with pytest.raises(CallFailed, match="initial users"):
            await node.ask("Range", "stranger", pb.RangeRequest(key=b"k"))


@in_virtual_time
async def test_logins_are_unavailable_until_the_initial_users_exist() -> None:
    async with cluster_of(1, begins_with_users=True) as cluster:
        auth = cluster[await cluster.leader()].member.auth
        with pytest.raises(Rejected, match="initial users"):
            await auth.login("jobs", "battery staple")
        request = pb.AuthenticateRequest(name="jobs", password="battery staple")
        with pytest.raises(CallFailed, match="initial users") as failed:
            await SecuredNode(auth).ask("Authenticate", "stranger", request)
        assert failed.value.status is Status.UNAVAILABLE
