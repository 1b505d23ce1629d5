"""The revert of a changeset on the routes of a node, in virtual time."""

import asyncio
import itertools
from typing import Any
from unittest.mock import Mock

import pytest

from kvorum.mvcc.commands import (
    Access,
    DeleteOp,
    GrantPermission,
    Permission,
    PutOp,
    WriteOp,
)
from kvorum.mvcc.history import pins
from kvorum.mvcc.types import EVERYTHING, Label, prefix_range
from kvorum.node.kv import held_changesets, reverts
from tests.support.node.node_cluster import cluster_of
from tests.support.rest.secured_api import Api, api_of
from tests.support.virtual_time import in_virtual_time

type State = dict[bytes, tuple[bytes, str]]


async def write(api: Api, *ops: WriteOp, changeset: int = 0) -> int:
    kv = api.node.member.auth.internal
    return (await kv.write(kv.new_request_id(), (), ops, label=Label(changeset))).changeset


async def write_many(api: Api, count: int, *last: WriteOp) -> int:
    ops = [*(PutOp(b"s/%04d" % number, b"1") for number in range(count)), *last]
    number = 0
    for first in range(0, len(ops), 500):
        number = await write(api, *ops[first : first + 500], changeset=number)
    return number


def state(api: Api) -> State:
    page = api.node.member.auth.internal.local_store().range(
        EVERYTHING, limit=10_000, bytes_max=1 << 30
    )
    return {key: (record.value, record.content_type) for key, record in page.items}


async def pages(api: Api, method: str, number: int, query: str = "", start: str = "") -> list[Any]:
    found = [{"cursor": start}]
    while "cursor" in found[-1]:
        line = f"{method} /changesets/{number}/revert?cursor={found[-1]['cursor']}{query}"
        found.append(await api(line))
    return found[1:]


def actions(found: list[Any]) -> dict[str, str]:
    return {
        item["key"]: item.get("reason", item["action"]) for page in found for item in page["items"]
    }


@in_virtual_time
async def test_only_keys_with_the_changesets_value_return() -> None:
    async with api_of() as api:
        await api.secure()
        image = PutOp(b"s/\xff", b"\0", content_type="image/png")
        await write(api, image, *(PutOp(key, b"0") for key in (b"s/gone", b"s/kept", b"s/same")))
        before = state(api)
        changed = (PutOp(key, b"1") for key in (image.key, b"s/kept", b"s/new"))
        number = await write(api, *changed, DeleteOp(b"s/gone"), PutOp(b"s/same", b"0"))
        await api.put("s/kept", 2, user="ann")
        await api.put("s/new", 1, user="ann")

        [preview] = await pages(api, "GET", number, "&values=true")
        gone, kept, new, binary = preview["items"]
        assert (gone["action"], gone["old"], gone["new"]["value"]) == ("recreate", None, 0)
        assert kept == {"key": "s/kept", "action": "keep", "author": "user", "user": "ann"}
        assert (new["action"], binary["action"], preview["unchanged"]) == ("delete", "restore", 1)

        [done] = await pages(api, "POST", number)
        assert (actions([done]), done["changed"]) == (actions([preview]), 3)
        assert state(api) == before | {b"s/kept": (b"2", "")}
        assert (await api("GET /history?key=s/new"))["items"][0]["message"] == f"revert {number}"


@in_virtual_time
async def test_a_key_returns_with_its_lease_unless_that_has_ended() -> None:
    async with api_of() as api:
        kv, ttls_ms = api.node.service, {"alive": 60_000, "expired": 2000, "revoked": 60_000}
        for lease, ttl_ms in ttls_ms.items():
            await kv.grant_lease(lease, lease, ttl_ms)
        await write(api, *(PutOp(lease.encode(), b"0", lease=lease) for lease in ttls_ms))
        number = await write(api, DeleteOp(b"", b""))
        await api("DELETE /leases/revoked")
        await asyncio.sleep(3)
        done = await pages(api, "POST", number)
        assert actions(done) == {"alive": "recreate", "expired": "expired", "revoked": "leaseEnded"}
        assert (await api("GET /key/alive"))["lease"] == "alive"


@in_virtual_time
async def test_a_ttl_returns_with_the_time_that_it_would_have_left() -> None:
    async with api_of() as api:
        ttls_ms = {b"deleted": 20_000, b"replaced": 20_000, b"short": 7000, b"short-replaced": 7000}
        await write(api, *(PutOp(key, b"0", ttl_ms=ttl_ms) for key, ttl_ms in ttls_ms.items()))
        lease = (await api("GET /key/deleted"))["lease"]
        await asyncio.sleep(5)
        await api(f"POST /leases/{lease}/keepalive")
        replacing = PutOp(b"replaced", b"1"), PutOp(b"short-replaced", b"1")
        number = await write(api, DeleteOp(b"deleted"), DeleteOp(b"short"), *replacing)
        await asyncio.sleep(5)
        assert actions(await pages(api, "POST", number)) == {
            "deleted": "recreate",
            "replaced": "restore",
            "short": "expired",
            "short-replaced": "delete",
        }
        assert set(actions(await pages(api, "POST", number)).values()) == {"expired"}
        for expected in ([b"deleted", b"replaced"], [b"deleted"], []):  # at 17, 22 and 27 s
            await asyncio.sleep(7 if len(expected) == 2 else 5)
            assert list(state(api)) == expected


@in_virtual_time
async def test_an_expiry_is_no_change_but_another_clients_ttl_is() -> None:
    async with api_of() as api:
        keys = (b"expired", b"deleted", b"later-ttl", b"rewritten")
        await write(api, *(PutOp(key, b"0") for key in keys))
        number = await write(api, *(PutOp(key, b"1", ttl_ms=1000) for key in keys))
        later = PutOp(b"later-ttl", b"1", ttl_ms=60_000), PutOp(b"rewritten", b"1", ttl_ms=1000)
        await write(api, DeleteOp(b"deleted"), *later)
        await asyncio.sleep(2)
        done = await pages(api, "POST", number)
        assert actions(done) == dict.fromkeys(map(bytes.decode, keys), "keep") | {
            "expired": "recreate"
        }
        await asyncio.sleep(2)
        assert state(api) == {b"expired": (b"0", ""), b"later-ttl": (b"1", "")}


@in_virtual_time
@pytest.mark.parametrize("key", [b"_locks/job/00000000000000ab", b"jobs/ab"])
async def test_the_entry_of_a_lock_is_never_written(key: bytes) -> None:
    async with api_of() as api:
        await api.node.service.grant_lease("grant", "00000000000000ab", 60_000)
        for op in (PutOp(key, b"1", lease="00000000000000ab"), DeleteOp(key)):
            number = await write(api, op)
            [done] = await pages(api, "POST", number)
            assert (actions([done]), done["changed"]) == ({key.decode(): "lock"}, 0)


@in_virtual_time
async def test_a_key_that_the_preview_has_kept_stays_kept() -> None:
    async with api_of() as api:
        await write(api, PutOp(b"z/deleted", b"0"))
        number = await write_many(api, 600, PutOp(b"z/changed", b"1"), DeleteOp(b"z/deleted"))
        await write(api, PutOp(b"z/changed", b"2"), PutOp(b"z/deleted", b"2"))
        preview = await pages(api, "GET", number)
        await write(api, PutOp(b"z/changed", b"1"), DeleteOp(b"z/deleted"))
        done = await pages(api, "POST", number, start=preview[-1]["revertCursor"])
        assert actions(done) == actions(preview)
        assert state(api) == {b"z/changed": (b"1", "")}


@in_virtual_time
async def test_a_kept_key_stays_kept_if_it_expires_after_the_preview() -> None:
    async with api_of() as api:
        await write(api, PutOp(b"deleted", b"0"))
        number = await write(api, DeleteOp(b"deleted"))
        await write(api, PutOp(b"deleted", b"2", ttl_ms=2000))
        preview = await pages(api, "GET", number)
        await asyncio.sleep(5)
        done = await pages(api, "POST", number, start=preview[-1]["revertCursor"])
        assert actions(done) == actions(preview) == {"deleted": "keep"}
        assert state(api) == {}


@in_virtual_time
async def test_a_change_of_only_the_lease_is_reverted() -> None:
    async with api_of() as api:
        await api.node.member.auth.internal.grant_lease("grant", "l", 60_000)
        await write(api, PutOp(b"leased", b"0", lease="l"), PutOp(b"lasting", b"0"))
        number = await write(api, PutOp(b"leased", b"0"), PutOp(b"lasting", b"0", ttl_ms=60_000))
        done = await pages(api, "POST", number)
        assert actions(done) == {"leased": "restore", "lasting": "restore"}
        assert (await api("GET /key/leased"))["lease"] == "l"
        assert "lease" not in await api("GET /key/lasting")
        assert actions(await pages(api, "POST", number)) == {}


@in_virtual_time
@pytest.mark.parametrize("is_readable", [False, True])
async def test_one_forbidden_key_stops_it_before_its_first_write(is_readable: bool) -> None:
    async with api_of() as api:
        await api.secure()
        if is_readable:
            grant = GrantPermission("s", Permission(Access.READ, prefix_range(b"t/")))
            await api.node.member.auth.internal.users.change(grant)
        number = await write_many(api, 600, PutOp(b"t/secret", b"1"))
        for method in ("GET", "POST"):
            reply = await api.send(f"{method} /changesets/{number}/revert", user="ann")
            assert (reply.status, b"secret" in reply.body) == (403, is_readable)
        assert len(state(api)) == 601


@in_virtual_time
async def test_a_later_page_shows_no_key_to_a_user_who_may_not_read_it() -> None:
    async with api_of() as api:
        await api.secure()
        number = await write_many(api, 512, PutOp(b"t/secret", b"1"))
        for key, status in ((b"s/0000", 403), (b"t/", 403), (b"z", 400)):
            line = f"GET /changesets/{number}/revert?cursor=0.{key.hex()}"
            reply = await api.send(line, user="ann")
            assert (reply.status, b"secret" in reply.body) == (status, False)


@in_virtual_time
@pytest.mark.parametrize("end", ["finish", "forget", "wait"])
async def test_a_pin_outlives_a_compaction_and_a_restart(
    end: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pins, "PIN_MS", 20_000)
    async with cluster_of(3, snapshot_entries=5, snapshot_keep_entries=1) as cluster:
        await cluster.settled()
        await asyncio.sleep(1)  # The format level rises.
        api = Api(cluster, cluster.ids[0], [])
        await write(api, PutOp(b"z/ttl", b"0", ttl_ms=600_000), PutOp(b"z/expired", b"0"))
        last = DeleteOp(b"z/ttl"), PutOp(b"z/expired", b"1", ttl_ms=1000)
        number = await write_many(api, 600, *last)
        await asyncio.sleep(2)
        await api(f"POST /changesets/{number}/revert")
        await api.compact()
        for _ in range(5):  # These make the state machine drop the deadlines that it does not need.
            await write(api, PutOp(b"busy", b"0", ttl_ms=600_000))
        await write(api, DeleteOp(b"busy"))
        await cluster.restart(*cluster.ids)
        await cluster.settled()
        api = Api(cluster, cluster.ids[1], [])
        if end == "finish":
            assert actions(await pages(api, "GET", number)) == actions(
                await pages(api, "POST", number)
            )
            assert state(api) == {b"z/expired": (b"0", ""), b"z/ttl": (b"0", "")}
            return
        await (api("POST /retention/forget?key=z/ttl") if end == "forget" else asyncio.sleep(25))
        assert (await api.send(f"GET /changesets/{number}/revert")).status == 410


@in_virtual_time
async def test_it_does_not_start_if_only_its_first_step_fits_the_store() -> None:
    async with api_of(quota_bytes=300_000) as api:
        await write_many(api, 1000)
        number = await write(api, DeleteOp(b"s/", b"s0"))
        await write(api, PutOp(b"other/large", bytes(100_000), content_type="a/b"))
        for method in ("GET", "POST"):
            assert (await api.send(f"{method} /changesets/{number}/revert")).status == 507
        assert list(state(api)) == [b"other/large"]
        await write(api, DeleteOp(b"other/large"))
        await pages(api, "POST", number)
        assert len(state(api)) == 1000


@in_virtual_time
async def test_unfinished_reverts_are_bounded() -> None:
    async with api_of(history_bytes_max=200_000) as api:
        numbers = []
        for folder in (b"a", b"b", b"c"):
            ops = [PutOp(b"%b/%d" % (folder, number), b"1") for number in range(520)]
            numbers.append(await write(api, *ops[:500]))
            await write(api, *ops[500:], changeset=numbers[-1])
            reply = await api.send(f"POST /changesets/{numbers[-1]}/revert")
        assert reply.status == 429
        assert f"changesets are {numbers[0]}, {numbers[1]}" in reply.json["detail"]
        assert len(state(api)) == 8 + 8 + 520
        await pages(api, "POST", numbers[0])
        await pages(api, "POST", numbers[2])
        assert len(state(api)) == 8


@in_virtual_time
async def test_concurrent_previews_read_a_changeset_once(monkeypatch: pytest.MonkeyPatch) -> None:
    reading = Mock(wraps=held_changesets.read_net_changes)
    monkeypatch.setattr(held_changesets, "read_net_changes", reading)
    async with api_of() as api:
        numbers = [await write_many(api, 600) for _ in range(5)]
        await asyncio.gather(*(pages(api, "GET", number) for number in numbers * 3))
        assert reading.call_count == 5
        await write(api, PutOp(b"late", b"1"), changeset=numbers[0])
        assert (await pages(api, "GET", numbers[0]))[0]["keys"] == 601
        cursor = (await pages(api, "GET", numbers[1]))[0]["cursor"]
        await api.compact()
        assert (
            await api.send(f"GET /changesets/{numbers[1]}/revert?cursor={cursor}")
        ).status == 410


@in_virtual_time
async def test_a_page_is_bounded_by_the_size_of_its_values() -> None:
    async with api_of() as api:
        large = [PutOp(b"%d" % number, bytes(200_000), content_type="a/b") for number in range(5)]
        found = await pages(api, "GET", await write(api, *large), "&values=true")
        assert [len(page["items"]) for page in found] == [2, 2, 1]


@in_virtual_time
async def test_a_retried_step_has_the_result_of_its_first_attempt() -> None:
    async with api_of() as api:
        line = f"POST /changesets/{await write_many(api, 2)}/revert"
        first = await api.send(line, key="step")
        await api.put("s/0000", 1)
        second = await api.send(line, key="step")
        assert second.json == first.json
        assert second.headers[b"kvorum-changeset"] == first.headers[b"kvorum-changeset"]
        assert list(state(api)) == [b"s/0000"]


@in_virtual_time
async def test_a_retried_step_is_never_reported_as_not_applied() -> None:
    async with api_of() as api:
        line = f"POST /changesets/{await write_many(api, 2)}/revert"
        await api.send(line, key="step")
        await api.compact()
        assert (await api.send(line, key="step")).status == 504


@in_virtual_time
async def test_rewriting_keys_in_turn_cannot_starve_it(monkeypatch: pytest.MonkeyPatch) -> None:
    async with api_of() as api:
        number = await write_many(api, 3)
        kv, write_of, turns = api.node.service, reverts._write_of, itertools.count()

        def overtake(item: reverts.RevertItem) -> object:
            if item.key == b"s/0002":
                kv.put(kv.new_request_id(), b"s/%04d" % (next(turns) % 2), b"1")
            return write_of(item)

        monkeypatch.setattr(reverts, "_write_of", overtake)
        line, cursor = f"POST /changesets/{number}/revert", ""
        for step in range(3):
            first = await api.send(f"{line}?cursor={cursor}", key=f"step-{step}")
            retry = await api.send(f"{line}?cursor={cursor}", key=f"step-{step}")
            assert (retry.status, retry.json["items"]) == (200, first.json["items"])
            cursor = first.json.get("cursor")
        assert (cursor, list(state(api))) == (None, [b"s/0000", b"s/0001"])


@in_virtual_time
@pytest.mark.parametrize("value", [b"1", b"2"])
async def test_a_write_between_plan_and_step_is_kept(
    value: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with api_of() as api:
        number = await write_many(api, 2)
        kv, guard_of = api.node.member.auth.internal, reverts._guard_of

        def overtake(item: reverts.RevertItem) -> object:
            kv.put(kv.new_request_id(), b"s/0000", value)
            return guard_of(item)

        monkeypatch.setattr(reverts, "_guard_of", overtake)
        lost, done = await pages(api, "POST", number)
        assert (lost["items"], actions([done])) == ([], {"s/0000": "keep", "s/0001": "delete"})
        assert state(api) == {b"s/0000": (value, "")}


@in_virtual_time
@pytest.mark.parametrize("target", ["0/revert", "x/revert", "99/revert", "1/revert?cursor=0.a"])
async def test_a_bad_number_or_cursor_is_rejected(target: str) -> None:
    async with api_of() as api:
        await api.put("a", 1)
        assert (await api.send(f"POST /changesets/{target}")).status == 400


@in_virtual_time
async def test_an_operator_sees_unfinished_and_impossible_reverts(
    caplog: pytest.LogCaptureFixture,
) -> None:
    caplog.set_level("INFO", "kvorum.node")
    async with api_of() as api:
        await api.secure()
        number = await write_many(api, 600)
        line = f"POST /changesets/{number}/revert"
        await api(line, user="ann")
        await pages(api, "POST", number)
        await api("POST /retention/forget?key=s/0000")
        await api.send(line)
        events = ("started", "finished", "compacted")
        assert [api.node.sample("kvorum_reverts_total", event=each) for each in events] == [2, 1, 1]
    assert f"'ann' has started the revert of changeset {number}, which has 600 keys" in caplog.text
