"""The gauges that show who uses the space, the leases and the watches."""

from kvorum.mvcc.commands import Access, Mode, Permission, SetMode, SetQuota, SetRetention
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.types import prefix_range
from kvorum.node.auth.login import Caller
from kvorum.node.service import KvService
from kvorum.schemas.space import charge
from kvorum.telemetry.metrics.meters import VisibleMetrics
from tests.integration.etcd.secured_node import SecuredNode
from tests.support.node.node_cluster import NodeCluster, RunningNode, cluster_of
from tests.support.virtual_time import in_virtual_time

SHOP = prefix_range(b"shop/")


async def leader_of(cluster: NodeCluster) -> RunningNode:
    node = cluster[await cluster.leader()]
    await cluster.until(lambda: node.machine.level >= TEAMS_LEVEL)
    return node


async def service_of_shop(node: RunningNode, user: str = "shop") -> KvService:
    users = SecuredNode(node.member.auth)
    await users.add_user("root", role="root")
    await users.add_user(user, [Permission(Access.BOTH, SHOP)])
    await node.service.users.change(SetMode(Mode.ON))
    authorization = f"Bearer {users.tokens[user]}".encode()
    return await node.member.auth.service_for(Caller(authorization=authorization))


def series(node: RunningNode, name: str, caller: KvService | None = None) -> dict[str, float]:
    """Return a gauge's values by its only label, as the caller or the node itself sees them."""
    metrics = VisibleMetrics(node.registry, (caller or node.service).may_monitor).collect()
    (samples,) = (metric.samples for metric in metrics if metric.name == f"kvorum_{name}")
    return {label: sample.value for sample in samples for label in sample.labels.values()}


async def put(node: RunningNode, key: str, size: int = 1) -> int:
    """Write a key, and return the bytes that it counts."""
    await node.service.put(node.service.new_request_id(), key.encode(), b"1" * size)
    return charge(key.encode(), size, "", has_ttl=False)


@in_virtual_time
async def test_the_twenty_largest_folders_are_shown_to_their_readers() -> None:
    async with cluster_of(1) as cluster:
        node = await leader_of(cluster)
        sizes = {f"f{n}/": await put(node, f"f{n}/key", 10 * n) for n in range(10, 35)}
        shop_bytes = await put(node, "shop/a", 500) + await put(node, "shop/cart/b")
        loose_bytes = await put(node, "loose", 900)

        largest = dict(list(sizes.items())[-18:]) | {
            "shop/": shop_bytes,
            "(no folder)": loose_bytes,
        }
        assert series(node, "folder_bytes") == largest
        assert series(node, "folder_keys") == dict.fromkeys(largest, 1) | {"shop/": 2}
        assert series(node, "folder_bytes", await service_of_shop(node)) == {"shop/": shop_bytes}


@in_virtual_time
async def test_folders_that_look_alike_have_their_own_series() -> None:
    labels = {
        b"\x85/": r"\x85/",
        rb"\x85/": r"\\x85/",
        "\x85/".encode(): r"\u0085/",
        rb"\u0085/": r"\\u0085/",
        b"\n/": r"\n/",
        rb"\n/": r"\\n/",
        "é/".encode(): "é/",
    }
    async with cluster_of(1) as cluster:
        node = await leader_of(cluster)
        for folder in labels:
            await node.service.put(node.service.new_request_id(), folder + b"key", b"1")

        assert series(node, "folder_keys") == dict.fromkeys(labels.values(), 1)
        for folder, label in labels.items():
            metrics = VisibleMetrics(node.registry, prefix_range(folder).__eq__).collect()
            (shown,) = (each.samples for each in metrics if each.name == "kvorum_folder_keys")
            assert [sample.labels for sample in shown] == [{"prefix": label}], "to its readers"


@in_virtual_time
async def test_declared_prefixes_are_shown_with_their_quotas() -> None:
    async with cluster_of(1) as cluster:
        node = await leader_of(cluster)
        before_bytes = await put(node, "shop/a")
        await node.service.quotas.change(SetQuota("q", b"shop/", 4096))
        await node.service.retention.change(SetRetention("r", b"shop/settings/", 1 << 20))
        own_bytes = await put(node, "shop/settings/b")

        sizes = {"shop/": before_bytes + own_bytes, "shop/settings/": own_bytes}
        assert series(node, "prefix_bytes") == sizes
        assert series(node, "prefix_keys") == {"shop/": 2, "shop/settings/": 1}
        assert series(node, "prefix_quota_bytes") == {"shop/": 4096}


@in_virtual_time
async def test_leases_and_watches_are_counted_by_user() -> None:
    async with cluster_of(1) as cluster:
        node = await leader_of(cluster)
        await node.service.grant_lease("a", "unowned", 60_000)
        shop = await service_of_shop(node)
        for name in ("one", "two"):
            await shop.grant_lease(name, name, 60_000)
        watch = shop.watch(SHOP)

        assert series(node, "user_leases") == {"shop": 2, "(anonymous)": 1}
        assert series(node, "user_watches") == {"shop": 1}
        watch.close()
        assert series(node, "user_watches") == {}


@in_virtual_time
async def test_no_user_shares_the_series_of_anonymous_clients() -> None:
    async with cluster_of(1) as cluster:
        node = await leader_of(cluster)
        await node.service.grant_lease("a", "unowned", 60_000)
        namesake = await service_of_shop(node, "(anonymous)")
        await namesake.grant_lease("b", "owned", 60_000)

        assert series(node, "user_leases") == {"(anonymous)": 1, "user:(anonymous)": 1}
