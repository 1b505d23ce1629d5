"""With AUTH_SETUP_DIR, a new cluster waits for its users and an existing one keeps serving.

Time is virtual, so sleeps only order events.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from prometheus_client import CollectorRegistry

from kvorum.app import security
from kvorum.app.security import set_up_users
from kvorum.errors import Conflict, Rejected, Stopped
from kvorum.etcd.gateway import EtcdHttp
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import Mode
from kvorum.mvcc.format_level import FIRST_LEVEL, USERS_LEVEL
from kvorum.net.http2.calls import CallFailed, Status
from kvorum.node.auth import admin
from kvorum.node.auth.admin import NewUser
from kvorum.node.auth.login import Caller, Passwords
from kvorum.node.bootstrap.first_revision import LEVEL_WAIT_S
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


@pytest.mark.usefixtures("hashed")
@in_virtual_time
async def test_setting_up_users_in_a_used_but_empty_store_selects_optional_mode(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(admin, "_MARKER_TTL_MS", 2000)
    async with cluster_of(3) as cluster:
        await cluster.leader()
        one = cluster.ids[0]
        await write(cluster, one, b"_locks/a/1", b"1", "lock")
        await cluster[one].service.delete("unlock", b"_locks/a/1")
        await cluster.restart(begins_with_users=True)
        await cluster.leader()
        await cluster.level()
        assert [node.service.is_ready()[0] for node in cluster.running.values()] == [True] * 3
        async with setting_up(cluster):
            nodes = cluster.running.values()
            await cluster.until(lambda: all(n.machine.users.users for n in nodes))
            assert {node.machine.users.mode for node in nodes} == {Mode.OPTIONAL}
        anonymous = await cluster[one].member.auth.service_for(Caller())
        assert (await anonymous.put("lock again", b"_locks/a/2", b"1")).success
        await cluster.until(lambda: len(cluster[one].machine.store) == 1)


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


@in_virtual_time
async def test_an_older_member_does_not_block_readiness(hashed: list[str]) -> None:
    """A rolling upgrade proceeds to the next member only when this one is ready."""
    async with cluster_of(3, begins_with_users=True) as cluster:
        one, two, old = cluster.ids
        await cluster.restart(old, level_max=FIRST_LEVEL)
        await cluster.leader()
        async with setting_up(cluster):
            await cluster.until(lambda: cluster[one].service.is_ready()[0])
            await cluster.until(lambda: cluster[two].service.is_ready()[0])
            assert cluster[one].member.auth.cached_service(Caller()) is not None
            await asyncio.sleep(2)
            assert not hashed
            await cluster.restart(old)
            await cluster.until(lambda: cluster[one].machine.users.mode is Mode.ON)
        assert len(hashed) <= 3 * len(USERS)


@in_virtual_time
async def test_a_new_cluster_logs_which_members_it_waits_for(
    hashed: list[str], caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(security, "_WARN_AFTER_S", 10.0)
    async with cluster_of(3, begins_with_users=True, **DEFAULT_TIMING) as cluster:
        one, _, absent = cluster.ids
        cluster.crash(absent)
        await cluster.leader()
        async with setting_up(cluster):
            await cluster.until(lambda: "start n3" in cluster[one].service.is_ready()[1])
            with pytest.raises(Rejected, match="start n3"):
                await cluster[one].member.auth.service_for(Caller())
            await asyncio.sleep(5)
            assert not caplog.records
            await asyncio.sleep(15)
            warnings = [each.getMessage() for each in caplog.records]
            assert ["start n3" in each for each in warnings] == [True, True]  # one of each node
            assert not hashed
            await cluster.start(absent)
            await cluster.until(lambda: cluster[one].machine.users.mode is Mode.ON)
            await cluster.until(lambda: cluster[one].service.is_ready()[0])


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
        assert why.endswith("start n2, n3")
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
async def test_etcd_clients_do_not_advance_the_revision_before_users_exist() -> None:
    async with cluster_of(3, begins_with_users=True, begins_at_one=True) as cluster:
        one, _, absent = cluster.ids
        cluster.crash(absent)
        await cluster.leader()
        await asyncio.sleep(LEVEL_WAIT_S + 1)
        node = SecuredNode(cluster[one].member.auth)
        with pytest.raises(CallFailed):
            await node.ask("Range", "stranger", pb.RangeRequest(key=b"k"))
        assert cluster[one].machine.revision == 0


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


@in_virtual_time
async def test_no_password_is_hashed_while_there_can_be_no_users(hashed: list[str]) -> None:
    async with cluster_of(1, level_max=USERS_LEVEL - 1) as cluster:
        users = cluster[await cluster.leader()].member.auth.internal.users
        for change in (
            users.add_user("ann", "correct horse"),
            users.set_password("ann", "correct horse"),
            users.set_up(USERS),
        ):
            with pytest.raises(Conflict, match="requires format level 5"):
                await change
        assert not hashed
