"""``/metrics`` names a prefix only to its readers, and to the role ``kvorum:monitor``."""

import re
from pathlib import Path

import pytest

from kvorum.app.security import provide_users
from kvorum.etcd.gateway import EtcdHttp
from kvorum.mvcc.commands import (
    Access,
    Mode,
    Permission,
    SetMode,
    SetRetention,
)
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.types import prefix_range
from kvorum.mvcc.users.auth import MONITOR
from kvorum.node.auth.login import Passwords
from kvorum.rest.app import create_app
from kvorum.rest.types import RestOptions
from tests.integration.etcd.secured_node import SecuredNode
from tests.support.etcd.asgi_client import Client
from tests.support.node.node_cluster import NodeCluster, RunningNode, cluster_of
from tests.support.rest.asgi import call
from tests.support.virtual_time import in_virtual_time

PREFIXES = {"shop/", "search/"}


async def with_histories(cluster: NodeCluster) -> RunningNode:
    node = cluster[await cluster.leader()]
    await cluster.until(lambda: node.machine.level >= TEAMS_LEVEL)
    for prefix in PREFIXES:
        await node.service.retention.change(SetRetention(prefix, prefix.encode(), 1 << 20))
    return node


def prefixes_in(body: bytes) -> set[str]:
    return set(re.findall(r'prefix="([^"]*)"', body.decode()))


async def named_by_rest(node: RunningNode, *headers: tuple[bytes, bytes]) -> set[str]:
    app = create_app(node.member.auth, RestOptions(version="0"), registry=node.registry)
    reply = await call(app, "GET", b"/metrics", headers=headers)
    assert reply.status == 200
    return prefixes_in(reply.body)


async def named_by_etcd(node: RunningNode, *headers: tuple[bytes, bytes]) -> set[str]:
    auth, client = node.member.auth, Client("GET", "/metrics")
    app = EtcdHttp(auth, SecuredNode(auth).handlers, node.registry, check=lambda _: None)
    client.scope["headers"] += headers
    await app(client.scope, client.receive, client.send)
    assert client.status == 200
    return prefixes_in(client.body)


@in_virtual_time
async def test_each_user_sees_its_prefixes_on_both_ports() -> None:
    async with cluster_of(1) as cluster:
        node = await with_histories(cluster)
        assert await named_by_rest(node) == await named_by_etcd(node) == PREFIXES
        users = SecuredNode(node.member.auth)
        await users.add_user("root", role="root")
        await users.add_user("prometheus", role=MONITOR)
        await users.add_user("shop", [Permission(Access.READ, prefix_range(b"shop/"))])
        await users.add_user("cart", [Permission(Access.BOTH, prefix_range(b"shop/cart/"))])
        await node.service.users.change(SetMode(Mode.ON))

        visible = {"root": PREFIXES, "prometheus": PREFIXES, "shop": {"shop/"}, "cart": set()}
        for user, expected in visible.items():
            header = b"authorization", f"Bearer {users.tokens[user]}".encode()
            assert await named_by_rest(node, header) == expected, user
            assert await named_by_etcd(node, header) == expected, user


@in_virtual_time
async def test_a_scraper_that_may_not_use_the_cluster_sees_no_prefix() -> None:
    """With required client certificates, the metrics need none."""
    options = {
        "requires_client_certificate": True,
        "has_client_ca": True,
        "allows_anonymous": False,
    }
    async with cluster_of(1, **options) as cluster:
        assert await named_by_rest(await with_histories(cluster)) == set()


@pytest.fixture
def users_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    async def hash_at_once(_: Passwords, _password: str) -> str:
        return "hash"

    monkeypatch.setattr(Passwords, "hash", hash_at_once)
    for user in ("root", "prometheus"):
        (tmp_path / user).write_text("correct horse battery")
    return tmp_path


def roles_of_prometheus(node: RunningNode) -> tuple[str, ...] | None:
    user = node.machine.users.users.get("prometheus")
    return None if user is None else user.roles


@in_virtual_time
async def test_a_user_from_before_the_role_gets_it(users_directory: Path) -> None:
    async with cluster_of(1) as cluster:
        node = await with_histories(cluster)
        await SecuredNode(node.member.auth).add_user("prometheus")

        await provide_users(node.member.auth, users_directory)

        assert roles_of_prometheus(node) == (MONITOR,)


@in_virtual_time
async def test_only_a_user_of_the_directory_gets_the_role(users_directory: Path) -> None:
    (users_directory / "prometheus").unlink()
    async with cluster_of(1) as cluster:
        node = await with_histories(cluster)
        await SecuredNode(node.member.auth).add_user("prometheus")

        await provide_users(node.member.auth, users_directory)

        assert roles_of_prometheus(node) == ()
