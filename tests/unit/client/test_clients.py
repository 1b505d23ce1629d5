"""Calls, ranges and request encoding of both clients, against scripted endpoints."""

import base64
import json
from typing import Any, TypedDict

import httpx
import pytest
from msgspec import Raw

from kvorum.client import AsyncClient, Client
from kvorum.client.errors import (
    ClientClosed,
    ClientError,
    Compacted,
    InvalidRequest,
    NotFound,
    PreconditionFailed,
    Taken,
    TooLarge,
    UnexpectedAnswer,
)
from kvorum.client.txn import delete, get, key, put
from kvorum.client.wire import calls
from tests.support.client.scripted import (
    Log,
    entered,
    key_page,
    listed,
    make_client,
    ok,
    problem_response,
    settled,
    written,
)

pytestmark = pytest.mark.usefixtures("virtual_clock")


def kv(name: str, value: Any, revision: int = 1) -> dict[str, Any]:
    return {
        "key": name,
        "value": value,
        "createRevision": revision,
        "modRevision": revision,
        "version": 1,
    }


async def test_a_value_comes_back_as_it_is_stored(kind: str) -> None:
    body = b'{"isLeader":true,"leaderId":"N","value":{"a" : 1.50},"revision":7,"createRevision":2,'
    body += b'"modRevision":5,"version":3,"lease":"l"}'
    async with entered(make_client(kind, lambda _: httpx.Response(200, content=body))) as client:
        found = await settled(client.get("k"))
        assert found.raw == b'{"a" : 1.50}'
        assert found.value == {"a": 1.5}
        assert (found.key, found.create_revision, found.mod_revision, found.version) == (
            "k",
            2,
            5,
            3,
        )
        assert (found.lease, found.is_json) == ("l", True)


async def test_raw_values_are_bytes(kind: str) -> None:
    raw = bytes(range(256))
    output = {"valueBase64": base64.b64encode(raw).decode(), "contentType": "image/png"}
    async with entered(make_client(kind, lambda _: ok(**output, revision=1))) as client:
        found = await settled(client.get("k"))
        assert (found.value, found.raw, found.content_type) == (raw, raw, "image/png")
        assert not found.is_json


async def test_value_gives_the_default_only_for_missing_keys(kind: str) -> None:
    async with entered(
        make_client(kind, lambda _: problem_response(404, "key-not-found"))
    ) as client:
        assert await settled(client.value("k", None)) is None
        with pytest.raises(NotFound):
            await settled(client.value("k"))
    async with entered(make_client(kind, lambda _: problem_response(410, "compacted"))) as client:
        with pytest.raises(Compacted):
            await settled(client.value("k", None, revision=1))


async def test_keys_travel_unharmed(kind: str) -> None:
    log = Log(lambda _: written())
    async with entered(make_client(kind, log)) as client:
        for name in ("a/b", "a//b/", "../x", "..", "ü ?#%", "a+b"):
            await settled(client.put(name, 1))
    assert [request.url.raw_path for request in log.requests] == [
        b"/key/a%2Fb",
        b"/key/a%2F%2Fb%2F",
        b"/key/..%2Fx",
        b"/key/%2E%2E",
        b"/key/%C3%BC%20%3F%23%25",
        b"/key/a%2Bb",
    ]


async def test_put_options_become_the_right_request(kind: str) -> None:
    log = Log(lambda _: ok(revision=9, requestId="r", previous=None))
    async with entered(make_client(kind, log)) as client:
        result = await settled(client.put("k", {"x": [1, None]}, ttl_s=1.5, previous=True))
        assert (result.revision, result.changed, result.previous) == (9, True, None)
        await settled(client.put("k", b"\x00\xff", content_type="image/png", lease="l"))
        await settled(client.put("k", b"raw"))
        await settled(client.put("k", b' {"a":1} ', content_type="application/json"))
        await settled(client.put("k", 1, if_revision=7))
        await settled(client.put("k", 1, if_absent=True))
        await settled(client.put("k", 1, if_revision=0))
    bodies = [json.loads(request.content) for request in log.requests]
    assert bodies[:4] == [
        {"value": {"x": [1, None]}, "ttlSeconds": 1.5},
        {"valueBase64": "AP8=", "contentType": "image/png", "lease": "l"},
        {"valueBase64": "cmF3", "contentType": "application/octet-stream"},
        {"value": {"a": 1}},
    ]
    assert log.requests[3].content == b'{"value": {"a":1} }'
    assert log.requests[0].url.query == b"previous=true"
    assert log.header("if-match")[4:] == ['"7"', "", ""]
    assert log.header("if-none-match")[4:] == ["", "*", "*"]


async def test_accessing_an_unavailable_previous_value_raises(kind: str) -> None:
    """An unavailable previous value is not the same as a key that did not exist."""
    async with entered(make_client(kind, lambda _: written(9))) as client:
        for done in (client.delete("k", previous=True), client.put("k", 1, previous=True)):
            result = await settled(done)
            assert (result.revision, result.changed) == (9, True)
            with pytest.raises(ClientError, match=r"was applied, .* no longer available"):
                _ = result.previous
        assert (await settled(client.delete("k"))).previous is None


@pytest.mark.parametrize(
    "arguments",
    [
        {"value": float("nan")},
        {"value": object()},
        {"value": "\ud800"},
        {"value": b"{", "content_type": "application/json"},
        {"value": b'"\xff"', "content_type": "application/json"},
        {"value": b'1,"lease":"x"', "content_type": "application/json"},
        {"value": 1, "content_type": "text/plain"},
        {"value": 1, "ttl_s": 1, "lease": "l"},
        {"value": 1, "if_revision": 3, "if_absent": True},
        {"value": 1, "request_id": "not visible"},
        {"value": 1, "request_id": "ä"},
        {"value": 1, "request_id": "x" * 129},
    ],
)
async def test_invalid_arguments_are_rejected_before_sending(
    kind: str, arguments: dict[str, Any]
) -> None:
    log = Log(lambda _: written())
    async with entered(make_client(kind, log)) as client:
        with pytest.raises(InvalidRequest):
            await settled(client.put("k", **arguments))
        for name in ("", "\ud800"):
            with pytest.raises(InvalidRequest):
                await settled(client.put(name, 1))
    assert log.requests == []


async def test_keys_prefixes_and_names_are_text_or_its_bytes(kind: str) -> None:
    log = Log(lambda _: ok(revision=1, requestId="r", items=[], count=0))
    async with entered(make_client(kind, log)) as client:
        await settled(client.put(b"..", 1))
        await settled(client.count(prefix="ü/".encode()))
        await settled(client.count(start=7, end=8))
        for call in (client.get, client.delete, client.locks.show, client.users.show):
            with pytest.raises(InvalidRequest, match="must be a str, not int"):
                await settled(call(5))
    assert [request.url.raw_path for request in log.requests] == [
        b"/key/%2E%2E",
        b"/keys?prefix=%C3%BC%2F&countOnly=true",
        b"/keys?start=7&end=8&countOnly=true",
    ]


async def test_each_problem_type_raises_its_own_error(kind: str) -> None:
    cases: list[tuple[httpx.Response, type[ClientError]]] = [
        (problem_response(404, "key-not-found", revision=4), NotFound),
        (problem_response(412, "precondition-failed", modRevision=12), PreconditionFailed),
        (problem_response(410, "compacted", oldestRevision=30), Compacted),
        (problem_response(413, "too-large"), TooLarge),
        (problem_response(400, "malformed-json"), InvalidRequest),
        (problem_response(404, "unknown-route"), InvalidRequest),
        (httpx.Response(404, text="<html>nginx"), UnexpectedAnswer),
        (httpx.Response(200, text="<html>nginx"), UnexpectedAnswer),
        (httpx.Response(200, json={"some": "thing"}), UnexpectedAnswer),
        (httpx.Response(302, headers={"location": "/login"}), UnexpectedAnswer),
    ]
    for response, error in cases:
        async with entered(make_client(kind, lambda _, given=response: given)) as client:
            with pytest.raises(error) as caught:
                await settled(client.delete("k"))
            assert getattr(caught.value, "mod_revision", 12) == 12
            assert getattr(caught.value, "oldest_revision", 30) == 30


async def test_deleting_what_is_not_there_can_be_fine(kind: str) -> None:
    node = Log(lambda _: problem_response(404, "key-not-found", revision=4, requestId="r"))
    async with entered(make_client(kind, node)) as client:
        result = await settled(client.delete("k", missing_ok=True))
        assert (result.changed, result.revision, result.request_id) == (False, 4, "r")
    other = Log(lambda _: problem_response(412, "precondition-failed"))
    async with entered(make_client(kind, other)) as client:
        with pytest.raises(PreconditionFailed):
            await settled(client.delete("k", missing_ok=True, if_revision=1))


class Flag(TypedDict):
    on: bool


def test_a_typed_dict_is_a_value_for_type_checkers_too() -> None:
    log = Log(lambda _: written())
    flag: Flag = {"on": True}
    with Client(transport=httpx.MockTransport(log)) as client:
        client.put("k", flag)
        client.cas("k", flag, [flag])
    assert json.loads(log.requests[0].content) == {"value": {"on": True}}


def test_json_text_stays_as_it_is() -> None:
    digits = b"0.12345678901234567890"
    text: Any = Raw(digits)
    assert calls.cas("k", text, 1).content == b'{"oldValue":%b,"newValue":1}' % digits
    assert b'"value":' + digits in (calls.proclaim("e", "l", text).content or b"")


async def test_bytes_are_advised_only_where_they_are_taken(kind: str) -> None:
    log = Log(lambda _: ok(id="l", ttlSeconds=10))
    async with entered(make_client(kind, log)) as client:
        with pytest.raises(InvalidRequest, match="pass bytes"):
            await settled(client.put("k", {1, 2}))
        with pytest.raises(InvalidRequest, match="only JSON values"):
            await settled(client.cas("k", b"\x89PNG", b"GIF"))
    assert log.requests == []
    announced: Any = b"me"
    with pytest.raises(InvalidRequest, match="only JSON values"):
        calls.proclaim("e", "l", announced)


async def test_a_range_is_read_page_by_page_at_one_revision(kind: str) -> None:
    def node(request: httpx.Request) -> httpx.Response:
        query = dict(request.url.params)
        if "cursor" not in query:
            items = [kv("a", 1), kv("b", 2)]
            return key_page(items, revision=9, cursor="next")
        assert query["cursor"] == "next"
        return key_page([kv("c", 3)], revision=9)

    log = Log(node)
    async with entered(make_client(kind, log)) as client:
        items = client.range(prefix="x/", reverse=True, page_size=2)
        before = items.revision
        assert before is None
        assert [(item.key, item.value) for item in await listed(items)] == [
            ("a", 1),
            ("b", 2),
            ("c", 3),
        ]
        assert items.revision == 9
    assert dict(log.requests[0].url.params) == {"prefix": "x/", "reverse": "true", "limit": "2"}
    assert dict(log.requests[1].url.params) == {"cursor": "next", "limit": "2"}


@pytest.mark.parametrize(
    ("value_bytes", "page_size", "later"),
    [(1, None, 5000), (900, None, 800), (9000, None, 500), (1, 700, 700)],
)
async def test_pages_of_small_keys_grow_up_to_a_size_in_bytes(
    kind: str, value_bytes: int, page_size: int | None, later: int
) -> None:
    items = [kv("k", "x" * value_bytes)] * 50
    log = Log(lambda _: key_page(items, 9, cursor="next" if len(log.requests) < 2 else ""))
    async with entered(make_client(kind, log)) as client:
        await listed(client.range(page_size=page_size))
    sizes = [int(request.url.params["limit"]) for request in log.requests]
    assert sizes == [page_size or 500, pytest.approx(later, rel=0.1)]


async def test_a_limit_ends_a_range(kind: str) -> None:
    log = Log(lambda _: key_page([kv("a", 1), kv("b", 2)], revision=9, cursor="next"))
    async with entered(make_client(kind, log)) as client:
        assert len(await listed(client.range(limit=2))) == 2
        assert len(log.requests) == 1
        assert await listed(client.range(limit=0)) == []
        assert len(log.requests) == 1


async def test_keys_alone_have_no_value(kind: str) -> None:
    item = {"key": "a", "createRevision": 1, "modRevision": 2, "version": 2}
    async with entered(make_client(kind, lambda _: key_page([item], revision=2))) as client:
        (found,) = await listed(client.range(keys_only=True))
        assert (found.key, found.mod_revision) == ("a", 2)
        with pytest.raises(ValueError, match="keys_only"):
            found.value  # noqa: B018  # reading it is the point


async def test_a_delete_with_an_empty_end_is_not_sent(kind: str) -> None:
    log = Log(lambda _: ok(deleted=3, more=False, revision=5, requestId="r"))
    async with entered(make_client(kind, log)) as client:
        with pytest.raises(InvalidRequest, match="end is empty"):
            await settled(client.delete_range(start="a", end=""))
        await settled(client.delete_range(start="a"))
    assert [request.url.query for request in log.requests] == [b"start=a"]


async def test_deleting_all_keys_must_be_explicit(kind: str) -> None:
    log = Log(lambda _: ok(deleted=3, more=False, revision=5, requestId="r"))
    async with entered(make_client(kind, log)) as client:
        for arguments in ({}, {"prefix": ""}, {"prefix": "x", "everything": True}):
            with pytest.raises(InvalidRequest):
                await settled(client.delete_range(**arguments))
        assert log.requests == []
        result = await settled(client.delete_range(everything=True))
        assert (result.deleted, result.more) == (3, False)
        await settled(client.delete_range(start="a", end="b", limit=10))
    assert [request.url.query for request in log.requests] == [
        b"all=true",
        b"start=a&end=b&limit=10",
    ]


async def test_counting(kind: str) -> None:
    log = Log(lambda _: ok(count=3, revision=5))
    async with entered(make_client(kind, log)) as client:
        assert await settled(client.count(prefix="x", stale=True)) == 3
    assert dict(log.requests[0].url.params) == {
        "prefix": "x",
        "countOnly": "true",
        "consistency": "stale",
    }


async def test_a_transaction(kind: str) -> None:
    results = [{"put": {}}, {"delete": {"deleted": 2}}, {"get": {"items": [kv("g", 1)]}}]
    log = Log(lambda _: ok(succeeded=True, revision=4, requestId="r", results=results))
    async with entered(make_client(kind, log)) as client:
        result = await settled(
            client.txn(
                when=[key("a").version == 0, key("b").value > 3],
                then=[put("a", 1, ttl_s=5), delete("b"), get("g")],
                otherwise=get("a"),
            )
        )
    assert result
    assert result.revision == 4
    assert result.results[1].deleted == 2
    assert result.results[2].item.value == 1
    assert json.loads(log.requests[0].content) == {
        "compare": [
            {"key": "a", "target": "version", "value": 0},
            {"key": "b", "target": "value", "op": ">", "value": 3},
        ],
        "then": [
            {"put": {"key": "a", "value": 1, "ttlSeconds": 5}},
            {"delete": {"key": "b"}},
            {"get": {"key": "g"}},
        ],
        "else": [{"get": {"key": "a"}}],
    }


async def test_a_batch(kind: str) -> None:
    log = Log(lambda _: ok(revision=4, changed=2, requestId="r"))
    async with entered(make_client(kind, log)) as client:
        result = await settled(client.batch([put("a", b"x"), delete("b")]))
        assert (result.changed, result.revision) == (2, 4)
    assert log.requests[0].url.path == "/batch"


async def test_a_replayed_outcome_is_marked(kind: str) -> None:
    fields = {"revision": 1, "requestId": "r", "changed": 1, "deleted": 1, "succeeded": True}

    def handler(request: httpx.Request) -> httpx.Response:
        response = (
            problem_response(404, "key-not-found")
            if request.url.path == "/key/none"
            else ok(**fields)
        )
        if request.headers["idempotency-key"] == "again":
            response.headers["idempotent-replayed"] = "true"
        return response

    async with entered(make_client(kind, handler)) as client:
        for request_id in ("again", "new"):
            for write in (
                client.put("k", 1, request_id=request_id),
                client.delete("none", missing_ok=True, request_id=request_id),
                client.delete_range(prefix="k", request_id=request_id),
                client.txn(then=put("k", 1), request_id=request_id),
                client.batch(put("k", 1), request_id=request_id),
            ):
                assert (await settled(write)).replayed is (request_id == "again")
            with pytest.raises(NotFound) as caught:
                await settled(client.delete("none", request_id=request_id))
            assert caught.value.replayed is (request_id == "again")


async def test_a_held_lock_raises_taken(kind: str) -> None:
    def node(request: httpx.Request) -> httpx.Response:
        if request.url.path == "/leases":
            return ok(id=json.loads(request.content)["id"], ttlSeconds=10, revision=1)
        if request.method == "DELETE":
            return ok(deleted=0, revision=1)
        return problem_response(409, "conflict", detail="lease abc holds it")

    log = Log(node)
    async with entered(make_client(kind, log)) as client:
        with pytest.raises(Taken, match="lease abc"):
            await settled(client.lock("l", wait_s=0).acquire())
    assert log.requests[-1].method == "DELETE"
    assert log.requests[-1].url.path.startswith("/leases/")


async def test_a_closed_client_raises_client_closed(kind: str) -> None:
    client = make_client(kind, lambda _: written())
    await settled(client.close())
    with pytest.raises(ClientClosed):
        await settled(client.put("k", 1))


async def test_a_call_that_races_with_close_raises_client_closed(kind: str) -> None:
    client = make_client(kind, lambda _: written())
    await settled(client._executor._adapter.close())
    client._executor._state.closed.set() if kind == "sync" else await client._executor._state.end()
    with pytest.raises(ClientClosed):
        await settled(client.put("k", 1))
    await settled(client.close())


def test_a_lazy_package_has_its_names_and_no_others() -> None:
    import kvorum.client as package  # noqa: PLC0415  # the package itself is looked at

    assert package.Client is Client
    assert package.AsyncClient is AsyncClient
    with pytest.raises(AttributeError, match="Klient"):
        package.Klient  # noqa: B018  # reading it is the point
