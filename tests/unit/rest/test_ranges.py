"""Listing and deleting ranges, folders, search and history."""

import asyncio
from collections.abc import AsyncIterator
from typing import Any
from urllib.parse import quote

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from litestar.types import ASGIApp

from kvorum.errors import InvalidRequest, NoLeader, OutcomeUnknown, Rejected
from kvorum.mvcc.commands import Compact, Delete, DeleteOp, LeaseGrant, Put
from kvorum.mvcc.types import KeyRange
from kvorum.rest.ranges import new_cursor, new_level_cursor, parse_cursor
from kvorum.rest.types import Cursor, LevelCursor
from tests.support.rest.asgi import JSON, Reply, call
from tests.support.rest.fake_service import FakeService
from tests.support.rest.stream_client import streaming
from tests.support.wait import soon

# --- Ranges ---------------------------------------------------------------------------


def parsed(text: bytes) -> Cursor:
    cursor = parse_cursor(text)
    assert isinstance(cursor, Cursor)
    return cursor


async def fill(app: ASGIApp, *keys: str) -> None:
    for key in keys:
        path = b"/key/" + quote(key, safe="").encode()
        reply = await call(app, "PUT", path, headers=[JSON], body=b'{"value":"%b"}' % key.encode())
        assert reply.status == 200


async def keys(app: ASGIApp, query: bytes = b"") -> Reply:
    return await call(app, "GET", b"/keys" + query)


async def names(app: ASGIApp, query: bytes = b"") -> list[str]:
    reply = await keys(app, query)
    assert reply.status == 200, reply.body
    return [item["key"] for item in reply.json["items"]]


async def pages(app: ASGIApp, query: bytes) -> AsyncIterator[dict[str, Any]]:
    page = (await keys(app, query)).json
    yield page
    while page["more"]:
        page = (await keys(app, query + b"&cursor=" + page["cursor"].encode())).json
        yield page


async def test_keys_that_are_no_text_are_not_taken_for_others(
    app: ASGIApp, service: FakeService
) -> None:
    """Clients of etcd can create keys that are not UTF-8."""
    service.append(
        Put("a", b"up/\xff", b"1"), Put("b", rb"up/\xff", b"2"), Put("c", "ü".encode(), b"3")
    )
    for query in (b"", b"?keysOnly=true", b"?preview=5"):
        items = (await keys(app, query)).json["items"]
        assert [(item["key"], item.get("keyBase64")) for item in items] == [
            (r"up/\xff", None),
            (r"up/\xff", "dXAv/w=="),
            ("ü", None),
        ]


async def test_keys_come_in_order_with_their_values(app: ASGIApp, service: FakeService) -> None:
    service.append(LeaseGrant("grant", "worker", 60_000))
    await fill(app, "b", "a")
    headers = [(b"content-type", b"image/png")]
    await call(app, "PUT", b"/key/c?lease=worker", headers=headers, body=b"\x89")
    reply = await keys(app)
    assert reply.json == {
        "isLeader": True,
        "leaderId": "Node-1",
        "requestId": "Node-1-4",
        "items": [
            {"key": "a", "value": "a", "createRevision": 2, "modRevision": 2, "version": 1},
            {"key": "b", "value": "b", "createRevision": 1, "modRevision": 1, "version": 1},
            {
                "key": "c",
                "valueBase64": "iQ==",
                "contentType": "image/png",
                "createRevision": 3,
                "modRevision": 3,
                "version": 1,
                "lease": "worker",
            },
        ],
        "more": False,
        "revision": 3,
    }


@pytest.mark.parametrize(
    ("query", "found"),
    [
        (b"", ["a", "a/b", "a/c", "b", "ж", "ж/2"]),
        (b"?prefix=", ["a", "a/b", "a/c", "b", "ж", "ж/2"]),
        (b"?prefix=a", ["a", "a/b", "a/c"]),
        (b"?prefix=a/", ["a/b", "a/c"]),
        (b"?prefix=a%2F", ["a/b", "a/c"]),
        (b"?prefix=%D0%B6", ["ж", "ж/2"]),
        (b"?prefix=zz", []),
        (b"?key=a", ["a"]),
        (b"?key=zz", []),
        (b"?start=a/c", ["a/c", "b", "ж", "ж/2"]),
        (b"?end=a/c", ["a", "a/b"]),
        (b"?start=a/b&end=b", ["a/b", "a/c"]),
        (b"?start=&end=", ["a", "a/b", "a/c", "b", "ж", "ж/2"]),
        (b"?reverse=true", ["ж/2", "ж", "b", "a/c", "a/b", "a"]),
        (b"?prefix=a&reverse", ["a/c", "a/b", "a"]),
        (b"?prefix=a&reverse=false&limit=2", ["a", "a/b"]),
        (b"?revision=2", ["a", "b"]),
        (b"?consistency=stale", ["a", "a/b", "a/c", "b", "ж", "ж/2"]),
    ],
)
async def test_a_range_is_a_key_a_prefix_or_two_bounds(
    app: ASGIApp, query: bytes, found: list[str]
) -> None:
    await fill(app, "b", "a", "a/c", "a/b", "ж/2", "ж")
    assert await names(app, query) == found


async def test_a_space_is_written_in_two_ways(app: ASGIApp) -> None:
    await fill(app, "a b", "a+b")
    assert await names(app, b"?prefix=a+") == ["a b"]
    assert await names(app, b"?prefix=a%20") == ["a b"]
    assert await names(app, b"?prefix=a%2B") == ["a+b"]


@pytest.mark.parametrize("reverse", [False, True])
async def test_all_pages_show_one_revision(app: ASGIApp, reverse: bool) -> None:
    wanted = [f"k{number}" for number in range(7)]
    await fill(app, *wanted, "other")
    query = b"?prefix=k&limit=2&reverse=" + (b"true" if reverse else b"false")
    found: list[str] = []
    revisions = set()
    async for page in pages(app, query):
        found += [item["key"] for item in page["items"]]
        revisions.add(page["revision"])
        await fill(app, f"k{len(found)}x", wanted[-1], wanted[0])  # Not visible to this listing.
        await call(app, "DELETE", b"/key/k3")
        assert (page["more"]) == ("cursor" in page)
    assert found == sorted(wanted, reverse=reverse)
    assert revisions == {8}


async def test_a_cursor_fixes_keys_direction_and_revision(app: ASGIApp) -> None:
    await fill(app, "a1", "a2", "a3")
    cursor = (await keys(app, b"?prefix=a&limit=1")).json["cursor"].encode()
    await fill(app, "a4")
    assert await names(app, b"?cursor=" + cursor) == ["a2", "a3"]
    assert await names(app, b"?prefix=a&revision=3&reverse=false&cursor=" + cursor) == ["a2", "a3"]
    assert await names(app, b"?keysOnly&limit=1&cursor=" + cursor) == ["a2"]
    for contradiction in (b"prefix=b", b"key=a1", b"revision=4", b"reverse=true"):
        reply = await keys(app, b"?cursor=" + cursor + b"&" + contradiction)
        assert (reply.status, "another listing" in reply.json["detail"]) == (400, True)


async def test_an_empty_cursor_starts_at_the_first_key(app: ASGIApp) -> None:
    await fill(app, "a")
    assert await names(app, b"?cursor=") == ["a"]


async def test_a_listing_can_outlive_its_revision(app: ASGIApp, service: FakeService) -> None:
    await fill(app, "a", "b", "c")
    cursor = (await keys(app, b"?limit=1")).json["cursor"].encode()
    await fill(app, "d")
    service.append(Compact("compact", 4))
    reply = await keys(app, b"?cursor=" + cursor)
    assert (reply.status, reply.json["oldestRevision"]) == (410, 4)


async def test_values_can_be_left_out(app: ASGIApp) -> None:
    await fill(app, "a")
    assert (await keys(app, b"?keysOnly=true")).json["items"] == [
        {"key": "a", "createRevision": 1, "modRevision": 1, "version": 1}
    ]


async def test_keys_can_be_counted(app: ASGIApp) -> None:
    await fill(app, "a1", "a2", "b")
    counted = (await keys(app, b"?prefix=a&countOnly=true")).json
    assert (counted["count"], counted["revision"]) == (2, 3)
    assert "items" not in counted
    past = (await keys(app, b"?countOnly=true&revision=1&consistency=stale")).json
    assert (past["count"], past["revision"], past["lastContactMs"]) == (1, 1, 0)


async def test_a_stale_listing_says_how_old_it_may_be(app: ASGIApp, service: FakeService) -> None:
    await fill(app, "a")
    service.leads, service.leader_id = False, ""
    page = (await keys(app, b"?consistency=stale")).json
    assert (page["appliedIndex"], page["lastContactMs"]) == (2, None)
    assert "appliedIndex" not in (await keys(app)).json


@pytest.mark.parametrize(
    ("query", "named"),
    [
        (b"limit=0", "limit"),
        (b"limit=10001", "limit"),
        (b"limit=x", "limit"),
        (b"limit=1&limit=2", "limit is given twice"),
        (b"prefx=a", "parameter 'prefx'"),
        (b"key=", "key is empty"),
        (b"key=a&prefix=a", "in several ways"),
        (b"prefix=a&start=a", "in several ways"),
        (b"start=b&end=a", "start is not before end"),
        (b"start=a&end=a", "start is not before end"),
        (b"prefix=%FF", "prefix is not UTF-8"),
        (b"prefix=%4", "prefix has a %"),
        (b"reverse=maybe", "reverse"),
        (b"countOnly&limit=5", "limit"),
        (b"countOnly&keysOnly", "keysOnly"),
        (b"revision=0", "revision"),
        (b"consistency=strong", "consistency"),
        (b"cursor=x", "cursor"),
        (b"cursor=%FF", "cursor"),
        (b"&".join(b"a%d=1" % number for number in range(21)), "more than 20"),
    ],
)
async def test_a_wrong_parameter_is_named(app: ASGIApp, query: bytes, named: str) -> None:
    await fill(app, "a")
    reply = await keys(app, b"?" + query)
    assert reply.status == 400
    assert named in reply.json["detail"]
    assert reply.json["instance"] == "/keys"


@pytest.mark.parametrize(
    ("name", "longest"), [(b"key", 64), (b"prefix", 64), (b"start", 65), (b"end", 65)]
)
async def test_a_selection_has_a_longest_text(app: ASGIApp, name: bytes, longest: int) -> None:
    for method in ("GET", "DELETE"):
        reply = await call(app, method, b"/keys?%b=%b" % (name, b"k" * longest))
        assert reply.status == 200
        reply = await call(app, method, b"/keys?%b=%b" % (name, b"k" * (longest + 1)))
        assert reply.status == 413
        assert f"{name.decode()} has {longest + 1} bytes" in reply.json["detail"]


async def test_range_bounds_may_be_one_byte_longer_than_the_longest_key(app: ASGIApp) -> None:
    first, last = "a" * 64, "b" * 64
    await fill(app, first, last, "c")
    query = f"?start={first}%00&end={last}%00"
    assert await names(app, query.encode()) == [last]


async def test_an_error_names_the_request(app: ASGIApp, service: FakeService) -> None:
    service.failure = NoLeader("none")
    for method in ("GET", "DELETE"):
        reply = await call(app, method, b"/keys?prefix=a", headers=[(b"idempotency-key", b"id")])
        assert (reply.status, reply.json["requestId"]) == (503, "id")
        assert b"retry-after" in reply.headers
    service.failure = OutcomeUnknown("no answer in time", request_id="id")
    assert (await call(app, "DELETE", b"/keys?prefix=a")).status == 504


# --- deletions -------------------------------------------------------------------------


async def delete(app: ASGIApp, query: bytes) -> Reply:
    return await call(app, "DELETE", b"/keys" + query)


@pytest.mark.parametrize(
    ("query", "left"),
    [
        (b"?prefix=a", ["b"]),
        (b"?key=a", ["a1", "a2", "b"]),
        (b"?start=a1&end=a2", ["a", "a2", "b"]),
        (b"?start=a1", ["a"]),
        (b"?prefix=a&limit=2", ["a2", "b"]),
        (b"?all=true", []),
        (b"?all=true&limit=9", []),
        (b"?prefix=x", ["a", "a1", "a2", "b"]),
    ],
)
async def test_a_range_is_deleted_at_one_revision(
    app: ASGIApp, query: bytes, left: list[str]
) -> None:
    await fill(app, "a", "a1", "a2", "b")
    reply = await delete(app, query)
    deleted = 4 - len(left)
    assert reply.status == 200
    assert reply.json["deleted"] == deleted
    assert reply.json["revision"] == (5 if deleted else 4)
    assert await names(app) == left


async def test_a_limited_deletion_reports_whether_keys_are_left(app: ASGIApp) -> None:
    await fill(app, "a1", "a2", "a3", "a4", "b")
    reported = [(await delete(app, b"?prefix=a&limit=2")).json for _ in range(3)]
    assert [(response["deleted"], response["more"]) for response in reported] == [
        (2, True),
        (2, False),
        (0, False),
    ]


async def test_a_deletion_is_reported_even_if_the_node_then_stops_serving(
    app: ASGIApp, service: FakeService
) -> None:
    await fill(app, "a1", "a2")
    service.held = []
    deleting = asyncio.create_task(delete(app, b"?prefix=a&limit=2"))
    await soon(lambda: service.held)
    service.raised = Rejected("this node stopped serving")
    service.release()
    reply = await deleting
    assert (reply.status, reply.json["deleted"], reply.json["more"]) == (200, 2, True)


@pytest.mark.parametrize("query", [b"", b"?prefix=", b"?start=&end=", b"?all=false", b"?limit=1"])
async def test_the_whole_store_is_not_deleted_by_mistake(app: ASGIApp, query: bytes) -> None:
    await fill(app, "a")
    reply = await delete(app, query)
    assert reply.status == 400
    assert "for every key" in reply.json["detail"]
    assert await names(app) == ["a"]


@pytest.mark.parametrize("query", [b"?all=", b"?all"])
async def test_all_needs_a_value(app: ASGIApp, query: bytes) -> None:
    await fill(app, "a")
    reply = await delete(app, query)
    assert (reply.status, reply.json["detail"]) == (400, "all='' must be true or false")
    assert await names(app) == ["a"]


@pytest.mark.parametrize("query", [b"?start=b&end=", b"?start=b&end", b"?end=&start=b&limit=1"])
async def test_a_delete_with_an_empty_end_is_rejected(app: ASGIApp, query: bytes) -> None:
    await fill(app, "a", "b", "c")
    reply = await delete(app, query)
    assert reply.status == 400
    assert "end is empty" in reply.json["detail"]
    assert await names(app) == ["a", "b", "c"]
    assert (await delete(app, b"?start=b")).status == 200
    assert await names(app) == ["a"]


async def test_conflicting_delete_parameters_are_rejected(app: ASGIApp) -> None:
    assert (await delete(app, b"?all=true&prefix=a")).status == 400
    assert (await delete(app, b"?prefix=a&reverse=true")).status == 400


async def test_too_many_keys_are_not_deleted_at_once(app: ASGIApp, service: FakeService) -> None:
    many = [b"k%05d" % number for number in range(10_001)]
    for first in range(0, len(many), 500):
        part = many[first : first + 500]
        body = msgspec.json.encode(
            {"operations": [{"put": {"key": key.decode(), "value": 1}} for key in part]}
        )
        assert (await call(app, "POST", b"/batch", body=body)).status == 200
    reply = await delete(app, b"?prefix=k")
    assert (reply.status, reply.json["type"]) == (400, "urn:kvorum:problem:too-many-keys")
    assert "limit=10000" in reply.json["detail"]
    assert service.machine.key_count == 10_001
    assert (await delete(app, b"?prefix=k&limit=10000")).json["more"] is True
    assert (await delete(app, b"?prefix=k&limit=10000")).json["more"] is False


async def test_a_repeated_deletion_gets_the_first_outcome(app: ASGIApp) -> None:
    await fill(app, "a", "b")
    headers = [(b"idempotency-key", b"once")]
    first = await call(app, "DELETE", b"/keys?prefix=a", headers=headers)
    await fill(app, "a")
    again = await call(app, "DELETE", b"/keys?prefix=a", headers=headers)
    assert (again.status, again.body) == (first.status, first.body)
    assert await names(app) == ["a", "b"]


async def test_a_range_deletion_is_one_operation_in_the_log(
    app: ASGIApp, service: FakeService
) -> None:
    await delete(app, b"?start=a&limit=3")
    assert service.log[-1].commands[0].then == (DeleteOp(b"a", b"", 3),)  # type: ignore[union-attr] # a Txn


# --- documents and cursors -------------------------------------------------------------


ranges = st.builds(KeyRange, st.just(b""), st.none()) | st.builds(
    lambda start, rest: KeyRange(start, start + rest),
    st.binary(max_size=5),
    st.binary(min_size=1, max_size=5),
)


@given(ranges, st.integers(1, 1 << 62), st.booleans(), st.binary(max_size=8))
def test_a_cursor_is_understood_again(
    keys: KeyRange, revision: int, reverse: bool, last: bytes
) -> None:
    text = new_cursor(revision, keys, last, reverse=reverse).encode()
    if last not in keys:
        with pytest.raises(InvalidRequest):
            parse_cursor(text)
        return
    cursor = parsed(text)
    assert (cursor.revision, cursor.keys, cursor.reverse) == (revision, keys, reverse)
    assert last not in cursor.rest


@pytest.mark.parametrize("change", [b"%b!", b"%b=", b"!%b", b"%b\n", b"%b%%"])
def test_a_cursor_with_extra_characters_is_rejected(change: bytes) -> None:
    """A lenient Base64 decoder would skip invalid characters."""
    text = new_cursor(7, KeyRange(b"a", b"z"), b"k", reverse=False).encode()
    parse_cursor(text)
    with pytest.raises(InvalidRequest, match="cursor"):
        parse_cursor(change % text)


@given(st.binary(max_size=40))
def test_no_other_text_is_a_cursor(text: bytes) -> None:
    try:
        cursor = parse_cursor(text)
    except InvalidRequest:
        return
    if isinstance(cursor, LevelCursor):
        again = new_level_cursor(cursor.prefix, cursor.delimiter, cursor.start)
    else:
        again = new_cursor(cursor.revision, cursor.keys, cursor.last, reverse=cursor.reverse)
    assert again.encode() == text


@given(st.data())
def test_a_damaged_cursor_is_rejected_or_another_one(data: st.DataObject) -> None:
    text = bytearray(new_cursor(7, KeyRange(b"a", b"z"), b"k", reverse=False).encode())
    position = data.draw(st.integers(0, len(text) - 1))
    text[position] = data.draw(st.integers(0, 255))
    try:
        cursor = parsed(bytes(text))
    except InvalidRequest:
        return
    assert cursor.last in cursor.keys


# --- History --------------------------------------------------------------------------


async def history(app: ASGIApp, query: bytes = b"") -> Reply:
    return await call(app, "GET", b"/history?key=k" + query)


def write(service: FakeService, *values: bytes | None) -> None:
    """Write the values to one key, ten seconds apart. None deletes the key."""
    for value in values:
        service.skip_time(10)
        name = service.new_request_id()
        service.append(Delete(name, b"k") if value is None else Put(name, b"k", value))


async def test_changes_come_with_deletions(app: ASGIApp, service: FakeService) -> None:
    write(service, b"1", b"[2]", None, b"3")
    reply = (await history(app)).json
    assert (reply["more"], reply["revision"]) == (False, 4)
    reported = [
        (item["revision"], item.get("value"), item.get("version")) for item in reply["items"]
    ]
    assert reported == [(4, 3, 1), (3, None, None), (2, [2], 2), (1, 1, 1)]
    assert [item["deleted"] for item in reply["items"]] == [False, True, False, False]
    ages = [item["ageMs"] for item in reply["items"]]
    assert [age - ages[0] for age in ages] == [0, 10_000, 20_000, 30_000]


async def test_history_comes_in_pages(app: ASGIApp, service: FakeService) -> None:
    write(service, b"1", None, b"3", b"4", None)
    found, before = list[int](), b""
    while True:
        reply = (await history(app, b"&limit=2" + before)).json
        found += [item["revision"] for item in reply["items"]]
        if not reply["more"]:
            break
        before = b"&before=%d" % found[-1]
    assert found == [5, 4, 3, 2, 1]


async def test_a_page_of_large_values_ends_early(
    app: ASGIApp, service: FakeService, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kvorum.rest.controllers.key_history.RANGE_BYTES_MAX", 100)
    write(service, b"1", b'"%s"' % (b"x" * 200), b'"%s"' % (b"y" * 98), b'"%s"' % (b"z" * 90), None)
    pages = {b"": [5, 4, 3], b"&before=3": [2], b"&before=2": [1], b"&preview=2": [5, 4, 3, 2, 1]}
    for query, revisions in pages.items():
        reply = (await history(app, query)).json
        assert [item["revision"] for item in reply["items"]] == revisions
        assert reply["more"] is (revisions[-1] > 1)


async def test_the_oldest_retained_value_is_listed_after_compaction(
    app: ASGIApp, service: FakeService
) -> None:
    write(service, b"1", b"2", b"3")
    service.append(Compact("compact", 2))
    newest, oldest = (await history(app, b"&preview=9")).json["items"]
    assert (newest["revision"], newest["preview"]) == (3, "3")
    assert (oldest["revision"], oldest["preview"], oldest["ageMs"]) == (2, "2", None)
    reply = await history(app, b"&before=2")
    assert (reply.status, reply.json["oldestRevision"]) == (410, 2)


async def test_a_key_that_never_was_has_none(app: ASGIApp) -> None:
    reply = await history(app, b"&consistency=stale")
    assert (reply.status, reply.json["items"]) == (200, [])


@pytest.mark.parametrize(
    ("target", "status"),
    [
        (b"/history", 400),
        (b"/history?key=", 400),
        (b"/history?key=k&before=0", 400),
        (b"/history?key=k&before=9", 400),
        (b"/history?key=" + b"k" * 65, 413),
        (b"/history?key=_executed", 403),
    ],
)
async def test_invalid_requests_get_their_error_status(
    app: ASGIApp, target: bytes, status: int
) -> None:
    assert (await call(app, "GET", target)).status == status


# --- Folders, offsets, search and previews --------------------------------------------

TREE = ("a/", "a/b/1", "a/b/2", "a/c", "a/d/e/f", "a/d/g", "a/z", "b", "b/1")


# Folders -------------------------------------------------------------------------------------


async def test_a_level_has_keys_and_folders(app: ASGIApp) -> None:
    await fill(app, *TREE)
    reply = (await keys(app, b"?prefix=a/&delimiter=/")).json
    assert [item["key"] for item in reply["items"]] == ["a/", "a/c", "a/z"]
    assert reply["folders"] == [
        {"prefix": "a/b/", "keys": 2, "offset": 1},
        {"prefix": "a/d/", "keys": 2, "offset": 4},
    ]
    assert (reply["count"], reply["more"], reply["revision"]) == (7, False, 9)
    assert "cursor" not in reply


async def test_the_first_level_needs_no_prefix(app: ASGIApp) -> None:
    await fill(app, *TREE)
    reply = (await keys(app, b"?delimiter=%2F")).json
    assert [item["key"] for item in reply["items"]] == ["b"]
    assert [folder["prefix"] for folder in reply["folders"]] == ["a/", "b/"]


async def test_folders_can_be_had_alone(app: ASGIApp) -> None:
    await fill(app, *TREE)
    reply = (await keys(app, b"?prefix=a/&delimiter=/&countOnly=true")).json
    assert "items" not in reply
    assert (reply["count"], len(reply["folders"])) == (7, 2)


@pytest.mark.parametrize("limit", [1, 2, 4])
async def test_a_level_comes_in_parts(app: ASGIApp, limit: int) -> None:
    await fill(app, *TREE)
    found = list[str]()
    async for page in pages(app, b"?prefix=a/&delimiter=/&keysOnly=true&limit=%d" % limit):
        part = [item["key"] for item in page["items"]] + [
            each["prefix"] for each in page["folders"]
        ]
        assert len(part) <= limit
        found += part
    assert sorted(found) == ["a/", "a/b/", "a/c", "a/d/", "a/z"]


async def test_the_cursor_knows_the_level(app: ASGIApp) -> None:
    await fill(app, *TREE)
    cursor = (await keys(app, b"?prefix=a/&delimiter=/&limit=2")).json["cursor"].encode()
    rest = (await keys(app, b"?cursor=" + cursor)).json
    assert [item["key"] for item in rest["items"]] == ["a/c", "a/z"]
    for other in (b"&prefix=b", b"&prefix=a/&delimiter=.", b"&prefix="):
        reply = await keys(app, b"?cursor=" + cursor + other)
        assert (reply.status, "another listing" in reply.json["detail"]) == (400, True)
    plain = (await keys(app, b"?prefix=a/&limit=2")).json["cursor"].encode()
    assert (await keys(app, b"?delimiter=/&cursor=" + plain)).status == 400


@pytest.mark.parametrize(
    ("query", "why"),
    [
        (b"delimiter=//", "one character"),
        (b"delimiter=%2F&start=a", "combined with prefix"),
        (b"delimiter=%2F&key=a", "combined with prefix"),
        (b"delimiter=%2F&reverse=true", "reverse cannot be combined with delimiter"),
        (b"delimiter=%2F&revision=1", "revision cannot be combined with delimiter"),
        (b"delimiter=%2F&offset=1", "offset cannot be combined with delimiter"),
        (b"delimiter=%2F&limits=1", "parameter 'limits'"),
        (b"offset=1&revision=1", "cannot be combined with offset"),
        (b"offset=-1", "must be an integer"),
        (b"offset=1&countOnly=true", "offset cannot be combined with countOnly"),
        (b"preview=0", "must be an integer, 1 to 1000"),
        (b"preview=5&keysOnly=true", "preview cannot be combined with keysOnly"),
    ],
)
async def test_invalid_parameters_are_rejected(app: ASGIApp, query: bytes, why: str) -> None:
    await fill(app, "a")
    reply = await keys(app, b"?" + query)
    assert reply.status == 400
    assert why in reply.json["detail"]


# --- offsets ---------------------------------------------------------------------------------


async def test_offset_selects_the_start_of_a_page(app: ASGIApp) -> None:
    await fill(app, "a", *(f"k{number}" for number in range(9)), "z")
    reply = (await keys(app, b"?prefix=k&offset=4&limit=2")).json
    assert [item["key"] for item in reply["items"]] == ["k4", "k5"]
    assert (reply["count"], reply["more"]) == (9, True)
    assert await names(app, b"?cursor=" + reply["cursor"].encode()) == ["k6", "k7", "k8"]
    assert await names(app, b"?prefix=k&offset=7&reverse=true") == ["k1", "k0"]
    assert await names(app, b"?prefix=k&offset=0&limit=1") == ["k0"]
    for query in (b"offset=9", b"offset=99", b"offset=9&reverse=true"):
        beyond = (await keys(app, b"?prefix=k&" + query)).json
        assert (beyond["items"], beyond["more"], beyond["count"]) == ([], False, 9)


async def test_an_offset_cannot_be_combined_with_a_cursor(app: ASGIApp) -> None:
    await fill(app, "a", "b")
    cursor = (await keys(app, b"?limit=1")).json["cursor"].encode()
    assert (await keys(app, b"?offset=1&cursor=" + cursor)).status == 400


# --- search ----------------------------------------------------------------------------------


async def test_names_are_searched_behind_the_prefix(app: ASGIApp) -> None:
    await fill(app, "config/on", "config/off", "config/colour", "one")
    assert await names(app, b"?prefix=config/&contains=on") == ["config/on"]
    assert await names(app, b"?contains=on") == [
        *("config/colour", "config/off", "config/on"),
        "one",
    ]
    assert await names(app, b"?prefix=config/&contains=none") == []


async def test_a_search_can_ignore_case(app: ASGIApp) -> None:
    await fill(app, "db/URL", "db/url", "db/Été")
    assert await names(app, b"?contains=Url") == []
    assert await names(app, b"?contains=Url&ignoreCase=true") == ["db/URL", "db/url"]
    assert await names(app, b"?contains=%C3%A9T&ignoreCase=true") == ["db/Été"]
    assert await names(app, b"?prefix=db/&contains=DB&ignoreCase=true") == []


async def test_a_search_examines_a_limited_number_of_keys_per_page(
    app: ASGIApp, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kvorum.mvcc.keys.store.PASSED_OVER_MAX", 3)
    await fill(app, *(f"k{number}" for number in range(9)), "x")
    found = [page async for page in pages(app, b"?contains=x")]
    assert [len(page["items"]) for page in found] == [0, 0, 1]


# --- previews --------------------------------------------------------------------------------


async def test_preview_truncates_values(app: ASGIApp) -> None:
    await call(app, "PUT", b"/key/a", headers=[JSON], body='{"value":"äöü€😀"}'.encode())
    for key, kind, body in (
        (b"b", b"image/png", b"\x89PNG"),
        (b"c", b"text/plain", "größer".encode()),
    ):
        await call(app, "PUT", b"/key/" + key, headers=[(b"content-type", kind)], body=body)
    text, image, plain = (await keys(app, b"?preview=3")).json["items"]
    assert (text["preview"], text["sizeBytes"], "value" in text) == ('"äö', 15, False)
    assert (image.get("preview"), image["sizeBytes"], image["contentType"]) == (
        *(None, 4),
        "image/png",
    )
    assert (plain["preview"], plain["sizeBytes"], plain["contentType"]) == ("grö", 8, "text/plain")


async def test_large_values_do_not_shorten_a_page_of_previews(
    app: ASGIApp, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kvorum.node.kv.reads.RANGE_BYTES_MAX", 600)
    for key in (b"a", b"b", b"c"):
        body = b'{"value":"' + b"x" * 500 + b'"}'
        await call(app, "PUT", b"/key/" + key, headers=[JSON], body=body)
    assert len(await names(app)) == 2
    for query in (b"?preview=20", b"?keysOnly=true", b"?preview=20&delimiter=/"):
        assert len(await names(app, query)) == 3


async def test_a_watch_can_send_previews(app: ASGIApp, service: FakeService) -> None:
    async with (
        streaming(app, b"/watch?prefix=&previous=true&preview=2") as short,
        streaming(app, b"/watch?prefix=&preview=3") as longer,
        streaming(app, b"/watch?prefix=") as whole,
    ):
        for client in (short, longer, whole):
            await client.event()
        for value in ("first", "second"):
            body = msgspec.json.encode({"value": value})
            await call(app, "PUT", b"/key/a", headers=[JSON], body=body)
        reported = [
            [(await client.event()).data["events"][0] for _ in "12"] for client in (short, longer)
        ]
        assert [event["preview"] for event in reported[0]] == ['"f', '"s']
        assert [event["sizeBytes"] for event in reported[0]] == [7, 8]
        assert reported[0][0]["previous"] is None
        assert reported[0][1]["previous"]["preview"] == '"f'
        assert [event["preview"] for event in reported[1]] == ['"fi', '"se']
        assert "value" not in reported[1][0]
        assert (await whole.event()).data["events"][0]["value"] == "first"
