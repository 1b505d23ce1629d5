"""``/keys`` for who looks around: folders, places in a long range, names, beginnings of values."""

import msgspec
import pytest
from litestar.types import ASGIApp

from tests.unit.rest.asgi import JSON, call
from tests.unit.rest.fake_service import FakeService
from tests.unit.rest.ranges.test_ranges import fill, keys, names, pages
from tests.unit.rest.stream_client import streaming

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
async def test_what_makes_no_sense_is_refused(app: ASGIApp, query: bytes, why: str) -> None:
    await fill(app, "a")
    reply = await keys(app, b"?" + query)
    assert reply.status == 400
    assert why in reply.json["detail"]


# Places --------------------------------------------------------------------------------------


async def test_a_page_begins_anywhere(app: ASGIApp) -> None:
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


async def test_an_offset_goes_with_no_cursor(app: ASGIApp) -> None:
    await fill(app, "a", "b")
    cursor = (await keys(app, b"?limit=1")).json["cursor"].encode()
    assert (await keys(app, b"?offset=1&cursor=" + cursor)).status == 400


# Names ---------------------------------------------------------------------------------------


async def test_names_are_searched_behind_the_prefix(app: ASGIApp) -> None:
    await fill(app, "config/on", "config/off", "config/colour", "one")
    assert await names(app, b"?prefix=config/&contains=on") == ["config/on"]
    assert await names(app, b"?contains=on") == [
        *("config/colour", "config/off", "config/on"),
        "one",
    ]
    assert await names(app, b"?prefix=config/&contains=none") == []


async def test_a_search_looks_at_so_many_keys(
    app: ASGIApp, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kvorum.mvcc.store.PASSED_OVER_MAX", 3)
    await fill(app, *(f"k{number}" for number in range(9)), "x")
    found = [page async for page in pages(app, b"?contains=x")]
    assert [len(page["items"]) for page in found] == [0, 0, 1]


# Beginnings ----------------------------------------------------------------------------------


async def test_values_are_shown_by_their_beginnings(app: ASGIApp) -> None:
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


async def test_large_values_do_not_end_a_page_of_beginnings(
    app: ASGIApp, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kvorum.node.reads.RANGE_BYTES_MAX", 600)
    for key in (b"a", b"b", b"c"):
        body = b'{"value":"' + b"x" * 500 + b'"}'
        await call(app, "PUT", b"/key/" + key, headers=[JSON], body=body)
    assert len(await names(app)) == 2
    for query in (b"?preview=20", b"?keysOnly=true", b"?preview=20&delimiter=/"):
        assert len(await names(app, query)) == 3


async def test_a_watch_shows_beginnings(app: ASGIApp, service: FakeService) -> None:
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
        told = [
            [(await client.event()).data["events"][0] for _ in "12"] for client in (short, longer)
        ]
        assert [event["preview"] for event in told[0]] == ['"f', '"s']
        assert [event["sizeBytes"] for event in told[0]] == [7, 8]
        assert told[0][0]["previous"] is None
        assert told[0][1]["previous"]["preview"] == '"f'
        assert [event["preview"] for event in told[1]] == ['"fi', '"se']
        assert "value" not in told[1][0]
        assert (await whole.event()).data["events"][0]["value"] == "first"
