"""Changesets and reused request IDs on the routes of a node, in virtual time."""

import asyncio
from urllib.parse import quote

import pytest

from kvorum.errors import Compacted, InvalidRequest, RequestIdReused
from kvorum.mvcc.commands import DeleteOp, PutOp
from kvorum.mvcc.types import Label
from kvorum.node.api import RevertPosition
from tests.support.node.node_cluster import cluster_of
from tests.support.rest.asgi import Reply
from tests.support.rest.secured_api import Api, api_of
from tests.support.virtual_time import in_virtual_time

PUT = {"put": {"key": "s/k", "value": 2}}
WRITES: list[tuple[str, object]] = [
    ("PUT /key/s/k", {"value": 2}),
    ("POST /key/s/k", {"value": 3}),
    ("PATCH /key/s/k", {"oldValue": 1, "newValue": 2}),
    ("DELETE /key/s/k", None),
    ("POST /increment/s/k", None),
    ("DELETE /keys?prefix=s/", None),
    ("POST /txn", {"then": [PUT]}),
    ("POST /batch", {"operations": [PUT]}),
    ("DELETE /leases/l", None),
]
OTHER_WRITES: list[tuple[str, object]] = [
    ("POST /leases", {"ttlSeconds": 60}),
    ("POST /locks/job", {"ttlSeconds": 60}),
    ("POST /locks/job", {"lease": "l"}),
    ("DELETE /locks/job?lease=l", None),
    ("POST /compact", {"revision": 1}),
    ("PUT /retention?prefix=s/", {"bytesMax": 4096}),
    ("PUT /auth/roles/r", None),
]


def changeset_of(reply: Reply) -> int | None:
    assert reply.status == 200, reply.body
    number = reply.headers.get(b"kvorum-changeset")
    return None if number is None else int(number)


async def put_leased(api: Api) -> None:
    await api.node.service.grant_lease("grant", "l", 60_000)
    await api("PUT /key/s/k", {"value": 1, "lease": "l"})


@pytest.mark.parametrize(("line", "body"), WRITES)
@in_virtual_time
async def test_every_write_of_keys_continues_a_changeset(line: str, body: object) -> None:
    async with api_of() as api:
        message = "100% déployé\n1a2b"
        number = changeset_of(await api.send("PUT /key/a", {"value": 1}, message=quote(message)))
        await put_leased(api)
        for _attempt in range(2):
            assert changeset_of(await api.send(line, body, key="w", changeset=number)) == number
        page = await api(f"GET /history/changes?changeset={number}")
        rows = [(item["key"], item["changeset"], item["message"]) for item in page["items"]]
        assert rows == [("s/k", number, message), ("a", number, message)]
        assert (page["complete"], page["hidden"]) == (True, 0)
        newest, plain = (await api("GET /history?key=s/k"))["items"]
        assert (newest["changeset"], newest["message"]) == (number, message)
        assert (plain["changeset"], plain["message"]) == (plain["revision"], None)


@pytest.mark.parametrize(
    ("headers", "complaint"),
    [
        ({"message": "é" * 129}, "258 bytes"),
        ({"message": "%1b[2J"}, "without control characters"),
        ({"message": "50%de"}, "%25"),
        ({"changeset": "-1"}, "not a number"),
        ({"changeset": ""}, "not a number"),
    ],
)
@in_virtual_time
async def test_a_bad_header_writes_nothing(headers: dict[str, str], complaint: str) -> None:
    async with api_of() as api:
        reply = await api.send("PUT /key/a", {"value": 1}, **headers)
        assert reply.status == 400
        assert complaint in reply.json["detail"]
        assert (await api.send("GET /key/a")).status == 404


@in_virtual_time
async def test_a_user_continues_only_own_changesets_and_sees_only_readable_keys() -> None:
    async with api_of() as api:
        await api.secure()
        number = await api.put("s/a", 1)
        second = await api.send("PUT /key/secret", {"value": 1}, changeset=number)
        refused = await api.send("PUT /key/s/b", {"value": 1}, user="ann", changeset=number)
        assert (refused.status, (await api.send("GET /key/s/b")).status) == (409, 404)
        changes = f"GET /history/changes?changeset={number}"
        page = await api(changes, user="ann")
        assert ([item["key"] for item in page["items"]], page["hidden"]) == (["s/a"], 1)
        assert (await api.send(f"{changes}&key=secret", user="ann")).status == 403
        part = await api.send(f"GET /history/changes?changeset={second.json['revision']}")
        assert (part.status, f"changeset {number}" in part.json["detail"]) == (400, True)
        assert (await api.send("GET /history/changes?changeset=999")).status == 400


@in_virtual_time
async def test_a_retained_changeset_is_listed_in_pages_after_compaction() -> None:
    async with api_of() as api:
        await api.declare(bytesMax=1 << 20)
        number = changeset_of(await api.send("PUT /key/s/0", {"value": 1}, message="m"))
        for name in "123":
            await api.put("s/other", 1)
            operations = [{"put": {"key": f"s/{name}{end}", "value": 1}} for end in "ab"]
            await api.send("POST /batch", {"operations": operations}, changeset=number)
        await api.compact()
        listed, page = [], {"cursor": ""}
        while "cursor" in page:
            query = f"changeset={number}&limit=3&cursor={page['cursor']}"
            page = await api(f"GET /history/changes?{query}")
            assert page["complete"]
            listed += [item["key"][2:] + item["message"] for item in page["items"]]
        assert listed == ["3am", "3bm", "2am", "2bm", "1am", "1bm", "0m"]


@in_virtual_time
async def test_a_whole_changeset_is_read_as_the_net_change_of_each_key() -> None:
    async with api_of() as api:
        kv = api.node.service
        await kv.write("0", (), [PutOp(key, b"0") for key in (b"twice", b"between", b"gone")])
        many = [PutOp(b"many/%d" % number, b"1") for number in range(500)]
        ops = [PutOp(b"twice", b"1"), PutOp(b"between", b"1"), DeleteOp(b"gone")]
        label = Label((await kv.write("1", (), ops, label=Label(0, "m"))).changeset)
        await kv.put("2", b"between", b"2")
        await kv.write("3", (), [PutOp(b"twice", b"3"), PutOp(b"between", b"3")], label=label)
        for number in range(3):  # more than one page
            await kv.write(f"many-{number}", (), many, label=label)
        read = (await kv.reverts.preview(label.changeset, RevertPosition())).changeset
        net = {c.key: c.before and c.before.value for c in read.changes}
        assert net == {op.key: None for op in many} | {
            b"twice": b"0",
            b"between": b"2",
            b"gone": b"0",
        }
        assert all(change.has_left(kv.local_store().get(change.key)) for change in read.changes)
        assert read.message == "m"
        with pytest.raises(InvalidRequest, match="part of changeset"):
            await kv.reverts.preview(kv.revision, RevertPosition())
        await kv.compact("c", label.changeset)
        with pytest.raises(Compacted):
            await kv.reverts.preview(label.changeset, RevertPosition())


# --- Reused request IDs ---


@pytest.mark.parametrize(("line", "body"), [*WRITES, *OTHER_WRITES])
@in_virtual_time
async def test_a_used_id_rejects_another_request_and_replays_its_own(
    line: str, body: object
) -> None:
    async with api_of() as api:
        await put_leased(api)
        revision = (await api.send("PUT /key/s/k0", {"value": 2}, key="used")).json["revision"]
        reply = await api.send(line, body, key="used")
        assert (reply.status, reply.json["type"]) == (422, "urn:kvorum:problem:request-id-reused")
        assert api.node.service.revision == revision
        assert {(await api.send(line, body, key="new")).status for _ in range(2)} <= {200, 201}


@in_virtual_time
async def test_a_generated_id_has_a_fingerprint_too() -> None:
    async with api_of() as api:
        request_id = (await api("PUT /key/a", {"value": 1}))["requestId"]
        for value, status in ((1, 200), (2, 422)):
            assert (await api.send("PUT /key/a", {"value": value}, key=request_id)).status == status


@in_virtual_time
async def test_a_retry_is_replayed_although_the_node_derives_another_command() -> None:
    async with api_of() as api:
        await put_leased(api)
        swap = {"oldValue": 1, "newValue": 2}, {"if_match": api.node.service.revision}
        for _attempt in range(2):
            replies = [
                await api.send("PATCH /key/s/k", swap[0], key="swap", **swap[1]),
                await api.send("POST /compact", {"keepRevisions": 1}, key="compact"),
                await api.send("PUT /auth/users/u", {"password": "p" * 12}, key="user"),
            ]
            assert [reply.status for reply in replies] == [200, 200, 201]
            await api.put("filler", 1)
            await api.put("filler", 2)


@in_virtual_time
async def test_a_release_with_the_id_of_its_acquire_releases_once() -> None:
    async with api_of() as api:
        await put_leased(api)
        await api.send("POST /locks/job", {"lease": "l"}, key="acquire")
        release = await api.send("DELETE /locks/job?lease=l", key="acquire")
        assert (release.json["released"], (await api("GET /locks/job"))["holder"]) == (True, None)
        await api("POST /locks/job", {"lease": "l"})
        await api.send("DELETE /locks/job?lease=l", key="acquire")
        assert (await api("GET /locks/job"))["holder"] is not None


@pytest.mark.parametrize("is_same_node", [True, False])
@in_virtual_time
async def test_of_two_concurrent_requests_with_one_id_only_one_succeeds(is_same_node: bool) -> None:
    async with cluster_of(3) as cluster:
        first, second, _ = await cluster.settled()
        await asyncio.sleep(1)
        one, other = cluster[first].service, cluster[first if is_same_node else second].service
        writes = one.put("id", b"a", b"1"), other.put("id", b"b", b"1")
        results = await asyncio.gather(*writes, return_exceptions=True)
        assert [isinstance(result, RequestIdReused) for result in results] == [False, True]
