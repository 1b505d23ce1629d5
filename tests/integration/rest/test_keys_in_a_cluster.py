"""Keys, ranges and transactions are consistent across three complete nodes.

Time is virtual. Requests go through each node's full ASGI application.
"""

import asyncio
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from itertools import cycle
from typing import Any

import msgspec
import pytest
from litestar.types import ASGIApp
from prometheus_client import CollectorRegistry

from kvorum.raft.types import NodeId
from kvorum.rest.app import create_app
from kvorum.rest.types import RestOptions
from tests.support.node.node_cluster import NodeCluster, cluster_of
from tests.support.rest.asgi import JSON, Reply, call
from tests.support.rest.stream_client import streaming
from tests.support.virtual_time import in_virtual_time

type Header = tuple[bytes, bytes]


class Front:
    """The REST applications of the running nodes."""

    def __init__(self, cluster: NodeCluster) -> None:
        self._cluster = cluster
        self._apps: dict[int, ASGIApp] = {}

    def app(self, node: NodeId) -> ASGIApp:
        auth = self._cluster[node].member.auth
        app = self._apps.get(id(auth))
        if app is None:
            options = RestOptions(version="0")
            app = create_app(auth, options, registry=CollectorRegistry())
            self._apps[id(auth)] = app
        return app

    async def request(
        self, node: NodeId, method: str, target: str, body: Any = None, *headers: Header
    ) -> Reply:
        encoded = b"" if body is None else msgspec.json.encode(body)
        sent = [JSON, *headers]
        return await call(self.app(node), method, target.encode(), headers=sent, body=encoded)

    async def put(self, node: NodeId, key: str, value: Any) -> None:
        reply = await self.request(node, "PUT", f"/key/{key}", {"value": value})
        assert reply.status == 200, reply.body

    async def fill(self, node: NodeId, keys: Iterable[str], value: Any) -> None:
        puts = [{"put": {"key": key, "value": value}} for key in keys]
        reply = await self.request(node, "POST", "/batch", {"operations": puts})
        assert reply.status == 200, reply.body


@asynccontextmanager
async def three_nodes() -> AsyncIterator[tuple[NodeCluster, Front, NodeId]]:
    """Run a cluster, and yield it with its REST client and its first leader."""
    async with cluster_of(3) as cluster:
        yield cluster, Front(cluster), await cluster.leader()


@in_virtual_time
async def test_the_pages_of_a_listing_fit_together_on_different_nodes() -> None:
    async with three_nodes() as (cluster, front, leader):
        wanted = [f"k{number:03}" for number in range(100)]
        await front.fill(leader, wanted, 0)
        nodes = cycle([leader, *cluster.others(leader)])
        found: list[dict[str, Any]] = []
        cursor, more, crashed = "", True, False
        while more:
            node = next(nodes)
            if node not in cluster.running:
                continue
            page = await front.request(node, "GET", f"/keys?prefix=k&limit=9&cursor={cursor}")
            assert page.status == 200, page.body
            found += page.json["items"]
            more, cursor = page.json["more"], page.json.get("cursor", "")
            await front.fill(node, [*wanted[::10], f"k{len(found):03}x"], len(found))
            if len(found) > 50 and not crashed:
                crashed = True
                cluster.crash(leader)
                await cluster.leader()
        assert [item["key"] for item in found] == wanted
        assert {item["value"] for item in found} == {0}


@in_virtual_time
async def test_a_key_is_created_by_one_of_many() -> None:
    async with three_nodes() as (cluster, front, _):
        replies = await asyncio.gather(
            *(
                front.request(node, "PUT", "/key/one", {"value": number}, (b"if-none-match", b"*"))
                for number, node in enumerate(cluster.ids * 5)
            )
        )
        winners = [number for number, reply in enumerate(replies) if reply.status == 200]
        assert len(winners) == 1
        losers = [reply for reply in replies if reply.status != 200]
        assert {(reply.status, reply.json["modRevision"]) for reply in losers} == {(412, 1)}
        for node in cluster.ids:
            shown = (await front.request(node, "GET", "/key/one")).json
            assert (shown["value"], shown["modRevision"]) == (winners[0], 1)


@in_virtual_time
async def test_no_conditional_increment_is_lost() -> None:
    async with three_nodes() as (cluster, front, leader):
        await front.put(leader, "count", 0)

        async def increment(node: NodeId) -> None:
            while True:
                read = await front.request(node, "GET", "/key/count")
                etag = read.headers[b"etag"]
                body = {"value": read.json["value"] + 1}
                reply = await front.request(node, "PUT", "/key/count", body, (b"if-match", etag))
                if reply.status == 200:
                    return
                assert reply.status == 412

        await asyncio.gather(*(increment(node) for node in cluster.ids * 6))
        shown = (await front.request(cluster.ids[0], "GET", "/key/count")).json
        assert (shown["value"], shown["version"]) == (18, 19)


@in_virtual_time
async def test_transfers_between_accounts_keep_the_sum() -> None:
    async with three_nodes() as (cluster, front, leader):
        await front.fill(leader, "abc", 10)

        async def transfer(node: NodeId, payer: str, payee: str) -> None:
            while True:
                items = (await front.request(node, "GET", "/keys")).json["items"]
                held = {item["key"]: item for item in items}
                assert sum(item["value"] for item in items) == 30
                body = {
                    "compare": [
                        {"key": key, "target": "modRevision", "value": held[key]["modRevision"]}
                        for key in (payer, payee)
                    ],
                    "then": [
                        {"put": {"key": payer, "value": held[payer]["value"] - 1}},
                        {"put": {"key": payee, "value": held[payee]["value"] + 1}},
                        {"get": {"prefix": ""}},
                    ],
                }
                reply = (await front.request(node, "POST", "/txn", body)).json
                if reply["succeeded"]:
                    before = reply["results"][2]["get"]["items"]
                    assert sum(item["value"] for item in before) == 30
                    return

        pairs = cycle(["ab", "bc", "ca", "ba", "ac"])
        await asyncio.gather(
            *(transfer(node, *pair) for node, pair in zip(cluster.ids * 5, pairs, strict=False))
        )
        await cluster.level()
        for node in cluster.ids:
            page = (await front.request(node, "GET", "/keys?consistency=stale")).json
            assert sum(item["value"] for item in page["items"]) == 30


@in_virtual_time
async def test_a_repeated_transaction_gets_the_same_response_from_another_node() -> None:
    async with three_nodes() as (cluster, front, leader):
        await front.put(leader, "a", 1)
        ident = (b"idempotency-key", b"once")
        body = {
            "compare": [{"key": "a", "target": "value", "value": 1}],
            "then": [{"put": {"key": "a", "value": 2}}, {"get": {"key": "a"}}],
            "else": [{"put": {"key": "a", "value": 3}}],
        }
        first = (await front.request(leader, "POST", "/txn", body, ident)).json
        await front.put(leader, "a", 4)
        for node in cluster.others(leader):
            again = (await front.request(node, "POST", "/txn", body, ident)).json
            for name in ("succeeded", "revision", "results", "requestId"):
                assert again[name] == first[name], name
        assert first["results"][1]["get"]["items"][0]["value"] == 1


@in_virtual_time
async def test_a_node_without_a_quorum_rejects_requests_and_changes_nothing() -> None:
    async with three_nodes() as (cluster, front, leader):
        await front.put(leader, "a", 1)
        await cluster.level()
        [lonely, _] = cluster.others(leader)
        cluster.isolate(lonely)
        requests = [
            ("GET", "/keys", None),
            ("GET", "/keys?countOnly", None),
            ("GET", "/key/a?revision=1", None),
            ("DELETE", "/keys?prefix=a", None),
            ("POST", "/txn", {"then": [{"put": {"key": "a", "value": 2}}]}),
            ("POST", "/batch", {"operations": [{"delete": {"key": "a"}}]}),
        ]
        for method, target, body in requests:
            reply = await front.request(lonely, method, target, body)
            assert reply.status in ((503,) if method == "GET" else (503, 504)), target
        stale = await front.request(lonely, "GET", "/keys?consistency=stale")
        assert [item["value"] for item in stale.json["items"]] == [1]
        shown = await front.request(leader, "GET", "/keys")
        assert [item["value"] for item in shown.json["items"]] == [1]


@pytest.mark.parametrize(
    "target",
    [
        "/keys?cursor={cursor}",
        "/keys?cursor={cursor}&limit=5000",
        "/keys?revision=2",
        "/keys?revision=2&countOnly=true",
        "/key/a?revision=2",
        "/history?key=a&before=3",
    ],
)
@in_virtual_time
async def test_a_stale_read_catches_up_with_the_revision_that_it_names(target: str) -> None:
    async with three_nodes() as (cluster, front, leader):
        [lagging, _] = cluster.others(leader)
        await front.fill(leader, "ab", 1)
        await cluster.level()
        cluster.isolate(lagging)
        await front.put(leader, "a", 2)
        page = (await front.request(leader, "GET", "/keys?limit=1")).json
        cluster.network.heal()
        target = target.format(cursor=page["cursor"]) + "&consistency=stale"
        found = await front.request(lagging, "GET", target)
        assert found.status == 200, found.body
        assert found.json["behindMs"] is not None


@in_virtual_time
async def test_a_stale_read_cannot_catch_up_without_a_leader() -> None:
    async with three_nodes() as (cluster, front, leader):
        [lonely, _] = cluster.others(leader)
        await front.fill(leader, "ab", 1)
        await cluster.level()
        cluster.isolate(lonely)
        await front.put(leader, "a", 2)
        page = (await front.request(leader, "GET", "/keys?limit=1")).json
        target = f"/keys?consistency=stale&cursor={page['cursor']}"
        reply = await front.request(lonely, "GET", target)
        assert (reply.status, reply.headers[b"retry-after"]) == (503, b"1")


@in_virtual_time
async def test_a_stale_history_needs_no_leader() -> None:
    """The node returns the history that it has, even if ``before`` is a later revision."""
    async with three_nodes() as (cluster, front, leader):
        [lonely, _] = cluster.others(leader)
        await front.put(leader, "a", 1)
        await cluster.level()
        cluster.isolate(lonely)
        await front.put(leader, "a", 2)
        for _ in ("it has just lost its leader", "it knows"):
            target = "/history?key=a&before=3&consistency=stale"
            reply = await front.request(lonely, "GET", target)
            assert (reply.status, reply.json.get("revision")) == (200, 1)
            assert [item["value"] for item in reply.json["items"]] == [1]


@in_virtual_time
async def test_a_stale_read_of_the_future_is_rejected() -> None:
    async with three_nodes() as (cluster, front, leader):
        await front.put(leader, "a", 1)
        for node in cluster.ids:
            reply = await front.request(node, "GET", "/keys?revision=2&consistency=stale")
            assert (reply.status, reply.json["type"]) == (400, "urn:kvorum:problem:future-revision")


@in_virtual_time
async def test_a_new_watch_on_a_lagging_node_omits_old_changes() -> None:
    async with three_nodes() as (cluster, front, leader):
        [lagging, _] = cluster.others(leader)
        await front.put(leader, "switch", "off")
        await cluster.level()
        cluster.isolate(lagging)
        await front.put(leader, "switch", "old")
        cluster.network.heal()
        async with streaming(front.app(lagging), b"/watch?key=switch") as watch:
            assert (await watch.event()).data == {"revision": 2}
            await front.put(leader, "switch", "new")
            [event] = (await watch.event()).data["events"]
            assert event["value"] == "new"


@in_virtual_time
async def test_a_watch_does_not_start_while_a_restarted_node_is_far_behind() -> None:
    async with three_nodes() as (cluster, front, leader):
        [restarted, _] = cluster.others(leader)
        cluster.crash(restarted)
        await front.put(leader, "a", 1)
        cluster.network.hold_data(restarted)
        await cluster.start(restarted)
        reply = await front.request(restarted, "GET", "/watch?key=a")
        assert (reply.status, reply.json["type"]) == (503, "urn:kvorum:problem:no-leader")


@in_virtual_time
async def test_a_watch_opens_without_a_leader() -> None:
    async with three_nodes() as (cluster, front, leader):
        [lonely, _] = cluster.others(leader)
        await front.put(leader, "a", 1)
        await cluster.level()
        cluster.isolate(lonely)
        async with streaming(front.app(lonely), b"/watch?key=a") as watch:
            assert (await watch.event()).data == {"revision": 1}
            end = await watch.event()
            assert (end.event, end.data["resumeRevision"]) == ("cancelled", 2)
