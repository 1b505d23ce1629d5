"""Listing and releasing the holders of locks, semaphores and elections, in virtual time."""

from typing import Any
from urllib.parse import urlencode

import pytest

from kvorum.node.kv import holders
from tests.support.rest.secured_api import Api, api_of
from tests.support.virtual_time import in_virtual_time


async def grant(api: Api, *leases: str) -> None:
    for lease in leases:
        assert (await api.send("POST /leases", {"id": lease, "ttlSeconds": 3600})).status == 201


async def write(api: Api, key: str, lease: str, value: object = None) -> None:
    await api("POST /txn", {"then": [{"put": {"key": key, "value": value, "lease": lease}}]})


async def pages(api: Api, user: str = "root", **query: object) -> list[list[str]]:
    found = []
    while True:
        page = await api(f"GET /holders?{urlencode(query)}", user=user)
        found.append([item["name"] for item in page["items"]])
        if page["cursor"] is None:
            return found
        query["cursor"] = page["cursor"]


def leases_of(entries: list[Any]) -> list[str]:
    return [entry["lease"] for entry in entries]


@in_virtual_time
async def test_the_oldest_entries_hold_whatever_the_order_of_their_keys() -> None:
    async with api_of() as api:
        leases = [f"l{number:02}" for number in range(25, 0, -1)]
        await grant(api, *leases)
        for lease in leases:
            await api("POST /locks/a%2Fb", {"lease": lease, "value": "é" * 500})
            await write(api, f"_locks/a%2Fb:semaphore/{lease}", lease, {"holder": 7, "limit": 2})
        await api("POST /elections/z", {"lease": "l01"})
        election, lock, semaphore = (await api("GET /holders"))["items"]
        assert (election["kind"], election["name"], election["waiting"]) == ("election", "z", 0)
        assert (lock["kind"], lock["name"], lock["waiting"]) == ("lock", "a/b", 24)
        token = (await api("GET /locks/a%2Fb"))["holder"]["token"]
        assert lock["holders"] == [{"lease": "l25", "token": token, "preview": '"' + "é" * 199}]
        assert leases_of(lock["waiters"]) == leases[1:21]
        assert (semaphore["kind"], semaphore["waiting"]) == ("semaphore", 23)
        assert leases_of(semaphore["holders"]) == leases[:2]
        assert leases_of(semaphore["waiters"]) == leases[2:22]
        assert semaphore["holders"][0]["preview"] == "7"


@in_virtual_time
async def test_pages_list_each_queue_once_and_skip_other_keys(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with api_of() as api:
        await grant(api, "x")
        for key in ("50%/x", "%FF/x", "a b/x", "job/other", "/x", "plain"):
            await write(api, f"_locks/{key}", "x")
        await write(api, "_elections/e:semaphore/x", "x")
        await write(api, "_locks/a:semaphore/x", "x", "no limit")
        for path in ("locks/a", "locks/a0", "locks/a%2Fb", "elections/b"):
            await api(f"POST /{path}", {"lease": "x"})
        assert await pages(api, limit=2) == [["b", "a/b"], ["a", "a0"], ["a"]]
        assert await pages(api, limit=5) == [["b", "a/b", "a", "a0", "a"]]
        assert await pages(api, prefix="a/") == [["a/b"]]
        assert await pages(api, prefix="b", consistency="stale") == [["b"]]
        monkeypatch.setattr(holders, "PAGE_ENTRIES", 3)
        assert await pages(api) == [["b", "a/b", "a"], ["a0", "a"]]


@in_virtual_time
async def test_a_user_sees_only_readable_names_also_in_cursors() -> None:
    async with api_of() as api:
        await api.secure()
        await api("POST /auth/roles/s/permissions", {"access": "read", "prefix": "_locks/s%2F"})
        await grant(api, "x")
        for name in ("hidden", "s%2Fa", "s%2Fb", "very-hidden"):
            await api(f"POST /locks/{name}", {"lease": "x"})
        assert await pages(api, "ann", limit=1) == [["s/a"], ["s/b"]]
        assert b"hidden" not in (await api.send("GET /holders?limit=1", user="ann")).body


@pytest.mark.parametrize(
    ("kind", "key"),
    [("lock", "_locks/a/x"), ("election", "_elections/a/x"), ("semaphore", "_locks/a:semaphore/x")],
)
@in_virtual_time
async def test_a_release_ends_only_the_acquisition_that_it_names(kind: str, key: str) -> None:
    async with api_of() as api:
        await grant(api, "x")
        await write(api, "other", "x")
        await write(api, key, "x")
        [item] = (await api("GET /holders"))["items"]
        release = f"DELETE /holders?kind={kind}&name=a&lease=x&token={item['holders'][0]['token']}"
        assert (await api.send(release, key="once")).status == 200
        assert await pages(api) == [[]]
        assert (await api("GET /leases/x?keys=true"))["keys"] == ["other"]

        await write(api, key, "x")  # The same lease acquires it again.
        assert (await api.send(release, key="once")).status == 200, "a retry is replayed"
        late = await api.send(release)
        assert late.status == 409
        assert "has already ended" in late.json["detail"]
        assert await pages(api) == [["a"]]
