"""The filters of the history, and its list of changesets, on the routes of a node."""

import asyncio
from typing import Any

import pytest

from kvorum.mvcc.history import history_sources
from tests.support.rest.secured_api import Api, api_of
from tests.support.virtual_time import in_virtual_time

ROUTES = ("changes", "changesets")


async def listed(api: Api, target: str, user: str = "root") -> list[Any]:
    items, page = [], {"cursor": ""}
    while "cursor" in page:
        page = await api(f"GET /history/{target}&cursor={page['cursor']}", user=user)
        items += page["items"]
    return items


def totals(item: Any) -> tuple[int, ...]:
    return tuple(item[name] for name in ("changeset", "added", "changed", "deleted", "unchanged"))


async def write(api: Api, *keys: str, **options: Any) -> int:
    puts = [{"put": {"key": key, "value": 1}} for key in keys]
    reply = await api.send("POST /batch", {"operations": puts}, **options)
    assert reply.status == 200, reply.body
    await asyncio.sleep(1)
    return reply.json["revision"]


@pytest.mark.parametrize("route", ROUTES)
@in_virtual_time
async def test_filters_select_by_author_message_and_time(route: str) -> None:
    async with api_of() as api:
        anonymous = await write(api, "s/a")
        await api.secure()
        deploy = await write(api, "s/a", user="ann", message="D%C3%89PLOY%201a2b")
        fix = await write(api, "s/b", message="fix")
        [item] = await listed(api, f"{route}?changeset={deploy}")
        at_ms = item["timeMs"]
        for query, expected in {
            "user=ann": [deploy],
            "user=an": [],
            "author=user": [fix, deploy],
            "author=anonymous": [anonymous],
            "message=d%C3%A9ploy+1": [deploy],
            "message=fix&user=ann": [],
            f"sinceMs={at_ms}": [fix, deploy],
            f"untilMs={at_ms}": [deploy, anonymous],
            f"untilMs={at_ms - 1}": [anonymous],
            f"changeset={fix}&user=ann": [],
        }.items():
            items = await listed(api, f"{route}?prefix=s/&limit=1&{query}")
            assert [each["changeset"] for each in items] == expected, query


@pytest.mark.parametrize("history", ["shared", "retained"])
@in_virtual_time
async def test_totals_are_whole_although_a_page_examines_few_changes(
    monkeypatch: pytest.MonkeyPatch, history: str
) -> None:
    async with api_of() as api:
        await api.declare(bytesMax=1 << 20)
        await write(api, "s/same", "s/gone")
        await api.put("s/rate", 5)
        deploy = await write(api, "other", message="deploy")
        await write(api, "s/same", "s/rate", "s/new", changeset=deploy)
        for value in range(20):
            await api.put("s/counter", value)
        await api.send("DELETE /key/s/gone", changeset=deploy)
        if history == "retained":
            await api.compact()
        monkeypatch.setattr(history_sources, "EXAMINED_MAX", 3)

        target = "changesets?prefix=s/&message=deploy"
        first = await api(f"GET /history/{target}")
        assert (first["items"], "cursor" in first) == ([], True)
        [item] = await listed(api, target)
        assert (totals(item), item["complete"]) == ((deploy, 1, 1, 1, 1), True)
        assert await listed(api, f"changesets?prefix=s/&changeset={deploy}") != []
        assert len(await listed(api, "changesets?prefix=s/")) == 23


@in_virtual_time
async def test_filters_and_totals_reveal_nothing_of_unreadable_keys() -> None:
    async with api_of() as api:
        await api.secure()
        mixed = await write(api, "secret/a", "s/a", message="both")
        secret = await write(api, "secret/b", message="layoffs")
        for route in ROUTES:
            for query in ("message=layoffs", "prefix=secret/&user=root"):
                assert (await api.send(f"GET /history/{route}?{query}", user="ann")).status == 403
            assert await listed(api, f"{route}?prefix=s/&message=layoffs", "ann") == []
            right, wrong = [
                await api(f"GET /history/{route}?changeset={secret}&message={guess}", user="ann")
                for guess in ("layoffs", "other")
            ]
            assert right["items"] == []
            assert right | {"requestId": ""} == wrong | {"requestId": ""}
        forged = f"cursor={secret}.0-{secret}.0.1.0.0.0"
        for query in ("prefix=s/", f"changeset={mixed}", f"prefix=s/&{forged}"):
            [item] = (await api(f"GET /history/changesets?{query}", user="ann"))["items"]
            assert (totals(item), item["firstChange"]["key"]) == ((mixed, 1, 0, 0, 0), "s/a")


@in_virtual_time
async def test_the_keys_of_kvorum_count_only_if_they_are_selected() -> None:
    async with api_of() as api:
        deploy = await write(api, "s/a", "_deploy_bases/s/")
        await api("POST /locks/job", {"ttlSeconds": 60})
        assert list(map(totals, await listed(api, "changesets?"))) == [(deploy, 1, 0, 0, 0)]
        assert len(await listed(api, "changesets?prefix=_locks/")) == 1


@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.parametrize(
    ("query", "complaint"),
    [
        ("message=+", "message is empty"),
        pytest.param(f"message={'x' * 257}", "search for a part", id="long message"),
        ("author=ann", "anonymous"),
        ("sinceMs=5&untilMs=4", "ends before it starts"),
        ("sinceMs=yesterday", "sinceMs"),
        ("cursor=1.0-1.0.1", "cursor is invalid"),
        ("cursor=999.0", "999"),
    ],
)
@in_virtual_time
async def test_a_bad_filter_is_rejected(route: str, query: str, complaint: str) -> None:
    async with api_of() as api:
        reply = await api.send(f"GET /history/{route}?{query}")
        assert (reply.status, complaint in reply.json["detail"]) == (400, True), reply.body
