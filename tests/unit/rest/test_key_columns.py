"""Pages of keys as MessagePack columns, which the client must read as it reads JSON."""

from typing import Any

import msgspec
import pytest
from litestar.types import ASGIApp

from kvorum.client.errors import UnexpectedAnswer
from kvorum.client.model import KeyValue, Page
from kvorum.client.request import Response, WireKeyValue
from kvorum.client.wire.calls import Range
from kvorum.client.wire.key_pages import read_page
from kvorum.mvcc.commands import LeaseGrant, Put, PutOp, Txn
from tests.support.rest.asgi import call
from tests.support.rest.fake_service import FakeService

COLUMNS = "application/vnd.kvorum.keys+msgpack"


class JsonPage(msgspec.Struct):
    revision: int
    items: list[WireKeyValue]
    more: bool
    cursor: str = ""


@pytest.fixture(autouse=True)
def keys_of_every_kind(service: FakeService) -> None:
    service.append(LeaseGrant("grant", "lease-1", 60_000))
    puts = (
        PutOp(b"a/binary", b"\0\xff", content_type="image/png"),
        PutOp(b"a/empty", b"", content_type="text/plain"),
        PutOp(b"a/leased", b"null", lease="lease-1"),
        PutOp(b"a/lines", b'{\n "a": 1.10\n}'),
        PutOp("a/ü".encode(), '"é"'.encode()),
        PutOp(b"a/\xff", b"1"),
    )
    service.append(Txn("puts", (), puts, ()))
    service.append(Put("first", b"b", b"1"), Put("second", b"b", b"2"))


def read_json_page(response: Response) -> Page[KeyValue]:
    page = msgspec.json.decode(response.body, type=JsonPage)
    items = tuple(item.item() for item in page.items)
    return Page(items, page.cursor if page.more else "", page.revision, 0)


async def pages(app: ASGIApp, keys: Range, limit: int, media_type: str) -> list[Page[KeyValue]]:
    """Read a range as the client does. For JSON, omit its headers."""
    found: list[Page[KeyValue]] = []
    while not found or found[-1].cursor:
        page = keys.page(found[-1].cursor if found else "", limit)
        sent = page.headers if media_type == COLUMNS else ()
        headers = [(name.encode(), value.encode()) for name, value in sent]
        reply = await call(app, "GET", page.target.encode(), headers=headers)
        assert reply.headers[b"content-type"].decode() == media_type
        read_reply = page.read if media_type == COLUMNS else read_json_page
        read = read_reply(Response(reply.status, {"content-type": media_type}, reply.body, "node"))
        found.append(msgspec.structs.replace(read, size_bytes=0))
    return found


@pytest.mark.parametrize("limit", [1, 4, 5000])
@pytest.mark.parametrize(
    ("keys", "count"),
    [
        (Range(), 7),
        (Range(keys_only=True), 7),
        (Range(prefix="a/", reverse=True), 6),
        (Range(revision=2), 7),
        (Range(prefix="b", stale=True), 1),
        (Range(prefix="none"), 0),
    ],
)
async def test_columns_give_the_same_pages_as_json(
    app: ASGIApp, keys: Range, count: int, limit: int
) -> None:
    found = await pages(app, keys, limit, COLUMNS)
    assert found == await pages(app, keys, limit, "application/json")
    assert sum(len(page.items) for page in found) == count


async def test_a_page_omits_the_arrays_that_no_key_needs(app: ASGIApp) -> None:
    reply = await call(app, "GET", b"/keys?prefix=b", headers=[(b"accept", COLUMNS.encode())])
    assert reply.headers[b"vary"].decode() == "accept"
    assert msgspec.msgpack.decode(reply.body) == {
        "revision": 3,
        "keys": ["b"],
        "values": [b"2"],
        "createRevisions": [2],
        "modRevisions": [3],
        "versions": [2],
    }


@pytest.mark.parametrize(
    ("accept", "query"),
    [
        ("*/*", ""),
        ("application/*", ""),
        (f"{COLUMNS};q=0", ""),
        (f"{COLUMNS};q=0.5, application/json", ""),
        (f"{COLUMNS}, application/json", ""),
        (f"{COLUMNS}2", ""),
        (COLUMNS, "countOnly"),
        (COLUMNS, "delimiter=/"),
        (COLUMNS, "offset=0"),
        (COLUMNS, "preview=5"),
    ],
)
async def test_other_requests_get_json(app: ASGIApp, accept: str, query: str) -> None:
    headers = [(b"accept", accept.encode())]
    reply = await call(app, "GET", f"/keys?{query}".encode(), headers=headers)
    assert (reply.status, reply.headers[b"content-type"].decode()) == (200, "application/json")


def _packed(**changes: Any) -> bytes:
    numbers = dict.fromkeys(("createRevisions", "modRevisions", "versions"), (1, 1))
    return msgspec.msgpack.encode({"revision": 1, "keys": ["a", "b"], **numbers, **changes})


@pytest.mark.parametrize(
    "body", [b"", _packed()[:-1], _packed(values=[b"1"]), _packed(keys=["a"]), _packed(keys=[1, 2])]
)
def test_the_client_rejects_damaged_columns(body: bytes) -> None:
    headers = {"content-type": COLUMNS}
    assert len(read_page(Response(200, headers, _packed(), "node")).items) == 2
    with pytest.raises(UnexpectedAnswer, match="node sent a page of keys that cannot be decoded"):
        read_page(Response(200, headers, body, "node"))


def test_a_page_in_another_form_names_the_header_that_was_lost() -> None:
    with pytest.raises(UnexpectedAnswer, match="must pass the Accept header"):
        read_page(Response(200, {"content-type": "application/json"}, b"{}", "node"))
