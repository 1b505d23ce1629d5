"""``GET /cluster/load`` in a secured cluster."""

from typing import Any

from prometheus_client import CollectorRegistry

from kvorum.mvcc.commands import Access, AddRole, AddUser, GrantPermission, GrantRole, Permission
from kvorum.mvcc.types import prefix_range
from kvorum.rest.app import create_app
from kvorum.rest.types import RestOptions
from tests.integration.node.users_bench import ROOT, Bench, bench_of
from tests.support.rest.asgi import call
from tests.support.virtual_time import in_virtual_time


async def request(bench: Bench, node: Any, user: str, line: str, body: bytes = b"") -> Any:
    method, target = line.split()
    token = await (await bench.service(ROOT)).users.create_token(user, f"test {len(line)} {node}")
    auth = bench.cluster[node].member.auth
    app = create_app(auth, RestOptions(version="0"), registry=CollectorRegistry())
    headers = [(b"authorization", f"Bearer {token.text}".encode())]
    headers.append((b"content-type", b"application/json"))
    reply = await call(app, method, target.encode(), headers=headers, body=body)
    assert reply.status < 300, reply
    return reply.json


@in_virtual_time
async def test_only_readable_keys_of_other_members_are_named() -> None:
    async with bench_of(3) as bench:
        grant = GrantPermission("own", Permission(Access.READ, prefix_range(b"own/")))
        await bench.change(AddUser("eve"), AddRole("own"), grant, GrantRole("eve", "own"))
        for line, body in (
            ("POST /leases", b'{"id": "l", "ttlSeconds": 60}'),
            ("PUT /key/own/a%1B?lease=l", b'{"value": 1}'),
            ("POST /batch", b'{"operations": [{"put": {"key": "secret/b", "value": 1}}]}'),
        ):
            await request(bench, bench.leader, "root", line, body)
        for user, other in (("root", "secret/b"), ("eve", None)):
            load = await request(bench, bench.follower, user, "GET /cluster/load")
            assert {row["key"] for row in load["keys"]} == {r"own/a\x1b", other}
            assert ("secret" in str(load)) == (user == "root")
            [own] = [row for row in load["prefixes"] if row["prefix"] == "own/"]
            assert (own["user"], own["leases"]) == ("root", 1)


@in_virtual_time
async def test_a_member_that_does_not_respond_is_reported_as_missing() -> None:
    async with bench_of(3) as bench:
        bench.cluster.network.hold(lambda message: message.sender == bench.follower)
        load = await bench.cluster[bench.leader].member.auth.internal.cluster_load(10)
        assert [one.name for one in load.members if not one.reports] == [bench.follower]
