"""The routes for retained history on a secured node, in virtual time."""

import asyncio
import re

import pytest

from kvorum.mvcc.commands import (
    Mode,
)
from tests.support.rest.secured_api import api_of
from tests.support.virtual_time import in_virtual_time


@in_virtual_time
async def test_a_retained_history_has_times_and_users_after_compaction() -> None:
    async with api_of() as api:
        await api.secure()
        await api.put("s/kept", 0)
        start = (await api.declare(ageSecondsMax=3600))["retention"]
        first = await api.put("s/a", 1, user="ann")
        await asyncio.sleep(60)
        await api("PUT /key/s/b", {"value": 2, "ttlSeconds": 1})
        await api("DELETE /key/s/a", user="ann")
        await asyncio.sleep(3)
        await api.compact()

        page = await api("GET /history/changes?prefix=s/", user="ann")
        items = page["items"]
        assert [(item["key"], item["author"], item["user"]) for item in items] == [
            ("s/b", "expiry", None),
            ("s/a", "user", "ann"),
            ("s/b", "user", "root"),
            ("s/a", "user", "ann"),
        ]
        assert items[2]["timeMs"] - items[3]["timeMs"] == pytest.approx(60_000, abs=500)
        assert items[3]["ageMs"] == items[3]["ageMaxMs"] == pytest.approx(63_000, abs=500)
        for name in ("oldestRevision", "oldestTimeMs"):
            assert page[name] == page["retention"][name] == start[name]

        of_key = (await api("GET /history?key=s/a"))["items"]
        assert [(item["deleted"], item["timeMs"]) for item in of_key] == [
            (True, items[1]["timeMs"]),
            (False, items[3]["timeMs"]),
        ]
        past = f"GET /history/keys?prefix=s/&revision={first}&limit=1"
        one = await api(past, user="ann")
        other = await api(f"{past}&cursor={one['cursor']}")
        assert [item["value"] for item in one["items"] + other["items"]] == [1, 0]
        assert (
            await api.send(f"{past.replace('s/&', 's/a&')}&cursor={one['cursor']}")
        ).status == 400
        assert (await api.send(f"GET /keys?prefix=s/&revision={first}")).status == 410

        wider = await api("GET /history/changes?prefix=s")
        assert (wider["items"], wider["retention"], wider["retainedPrefixes"]) == ([], None, ["s/"])
        gone = await api.send(f"GET /history/keys?prefix=s&revision={first}")
        assert (gone.status, gone.json["oldestRevision"]) == (410, wider["oldestRevision"])


@in_virtual_time
async def test_a_verdict_names_a_valid_revision_that_only_the_retained_history_has() -> None:
    async with api_of() as api:
        await api.declare()
        valid = await api.put("s/a", 1)
        verdict = {"revision": await api.put("s/a", "x"), "keyCount": 1, "validRevision": valid}
        problems = {"problems": [{"key": "s/a", "text": "not a number"}], "warnings": []}
        await api.put("_mirrors/s/@shop/verdict/v1/", verdict | problems)
        await api.compact()
        assert (await api("GET /verdicts?prefix=s/"))["verdicts"][0]["validRevision"] == valid
        await api("DELETE /retention?prefix=s/")
        assert (await api("GET /verdicts?prefix=s/"))["verdicts"][0]["validRevision"] == 0


@in_virtual_time
@pytest.mark.parametrize(
    ("line", "body", "lost"),
    [
        ("PUT /retention?prefix=s/", {"bytesMax": 1024}, 2),
        ("PUT /retention?prefix=s/", {"bytesMax": 4096, "ageSecondsMax": 15}, 4),
        ("PUT /retention?prefix=s/", {"bytesMax": 1024, "ageSecondsMax": 1, "onlyRaise": True}, 0),
        ("DELETE /retention?prefix=s/", None, 5),
        ("POST /retention/forget?key=s/2", None, 3),
        ("POST /retention/forget?key=other", None, 0),
    ],
)
async def test_a_dry_run_shows_what_the_request_then_discards(line, body, lost: int) -> None:
    async with api_of() as api:
        await api.declare()
        revisions = []
        for number in range(5):
            revisions.append(await api.put(f"s/{number}", 1))
            await asyncio.sleep(10)
        [before] = (await api("GET /retention"))["items"]
        preview = await api(f"{line}&dryRun=true", body)
        assert (await api("GET /retention"))["items"] == [before]
        discards, after = preview["discards"], await api(line, body)
        assert (discards["changes"], discards["untilRevision"]) == (lost, [None, *revisions][lost])
        assert "discards" not in after
        assert (await api("GET /retention"))["items"] or lost == 5
        for left in (await api("GET /retention"))["items"]:
            assert left["changes"] == 5 - lost
            assert left["sizeBytes"] == before["sizeBytes"] - discards["sizeBytes"]
        if "forget" in line:
            lost_revisions = after["compactedRevision"] - preview["compactedRevision"]
            assert preview["discardedRevisions"] == lost_revisions > 0


REJECTED = (
    ("PUT /retention?prefix=s/a", {"bytesMax": 4096}, 409, "overlaps 's/'"),
    ("PUT /retention?prefix=", {"bytesMax": 4096}, 400, "prefix"),
    ("PUT /retention?prefix=_", {"bytesMax": 4096}, 400, "kvorum uses itself"),
    ("PUT /retention?prefix=_mirrors/s/", {"bytesMax": 4096}, 400, "kvorum uses itself"),
    ("PUT /retention?prefix=t/", {"bytesMax": 1023}, 400, "1 KiB to 1 TiB"),
    ("PUT /retention?prefix=t/", {"bytesMax": 1 << 70}, 400, "bytesMax"),
    ("PUT /retention?prefix=t/", {"bytesMax": 4096, "ageSecondsMax": 0}, 400, "omit it"),
    ("PUT /retention?prefix=t/", {"bytesMax": 4096, "ageSecondsMax": -1}, 400, "100 years"),
    ("PUT /retention?prefix=t/", {"bytesMax": 1 << 30}, 507, "does not fit into the quota"),
    ("DELETE /retention?prefix=s", None, 404, "did you mean 's/'"),
    ("POST /retention/forget?key=", None, 400, "key is empty"),
    ("DELETE /retention?prefix=s/&dryrun=true", None, 400, "dryrun"),
)


@in_virtual_time
async def test_a_request_and_its_dry_run_are_rejected_with_the_same_cause() -> None:
    async with api_of(quota_bytes=1 << 20) as api:
        await api.declare()
        for line, body, status, cause in REJECTED:
            for reply in (await api.send(line, body), await api.send(f"{line}&dryRun=true", body)):
                assert reply.status == status, line
                assert cause in reply.json["detail"]
        assert (await api("GET /cluster/info"))["store"]["sizeBytes"] == 4096


@in_virtual_time
async def test_a_retry_is_not_applied_again_and_another_request_id_is_rejected() -> None:
    async with api_of() as api:
        await api.declare()
        assert (await api.send("DELETE /retention?prefix=s/", key="once")).status == 200
        await api.declare()
        retry = await api.send("DELETE /retention?prefix=s/", key="once")
        assert (retry.headers[b"idempotent-replayed"], retry.json["retention"]["prefix"]) == (
            b"true",
            "s/",
        )
        await api.send("PUT /key/s/a", {"value": 1}, key="put")
        assert (await api.send("POST /retention/forget?key=s/a", key="put")).status == 422


@in_virtual_time
async def test_only_root_may_change_retention_even_in_optional_mode_and_is_audited() -> None:
    async with api_of() as api:
        await api.secure(Mode.OPTIONAL)
        api.events.clear()
        for line, body in (
            ("PUT /retention?prefix=s/", {"bytesMax": 4096}),
            ("POST /retention/forget?key=s/a", None),
            ("DELETE /retention?prefix=s/", None),
        ):
            statuses = [(await api.send(line, body, user=u)).status for u in ("", "ann", "root")]
            assert statuses == [401, 403, 200]
        logged = [(e.asked or e.operation, e.user, e.status, e.keys) for e in api.events if e.user]
        assert logged == [
            (operation, user, status, (keys,))
            for operation, keys in (
                ("setRetention", "s/ … s0"),
                ("forgetKey", "s/a"),
                ("removeRetention", "s/ … s0"),
            )
            for user, status in (("ann", "refused"), ("root", "success"))
        ]


@in_virtual_time
async def test_only_the_request_that_created_a_revision_is_audited_with_it() -> None:
    async with api_of() as api:
        revision = await api.put("s/a", 1)
        await api.send("POST /leases", {"ttlSeconds": 60})
        await api.send("DELETE /key/missing")
        await api.declare()
        assert [event.revision for event in api.events] == [revision, 0, 0, 0]


@in_virtual_time
async def test_the_status_warns_for_a_day_and_names_only_readable_prefixes() -> None:
    async def warnings(user: str) -> list[str]:
        findings = (await api("GET /cluster/status", user=user))["findings"]
        return [finding["text"] for finding in findings if finding["kind"] == "short-history"]

    async with api_of() as api:
        await api.secure()
        await api.declare()
        await api.declare("t/", bytesMax=1024)
        for number in range(4):
            assert not await warnings("root")
            await api.put("t/hot", number)
        assert "kvorum retention set t/ --bytes" in (await warnings("root"))[0]
        assert "t/" not in (await warnings("ann"))[0]
        for path, name in (("/cluster/status", "retention"), ("/retention", "items")):
            assert [item["prefix"] for item in (await api(f"GET {path}", user="ann"))[name]] == [
                "s/"
            ]
        api.node.member.context.clock.leap(86_400)
        await asyncio.sleep(5)
        assert not await warnings("root")


@in_virtual_time
async def test_every_message_names_the_budget_that_keeps_an_empty_store_full(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async with api_of(quota_bytes=100 << 10) as api:
        await api.declare(bytesMax=93 << 10)
        assert (await api.send("PUT /key/large", {"value": "x" * 10_000})).status == 507
        await asyncio.sleep(5)
        [issue] = (await api("GET /cluster/status"))["findings"]
        messages = [issue["text"], caplog.text.lower().replace("kib", "KiB")]
        for line, body in (
            ("PUT /key/small", {"value": "x" * 7000}),  # more than its share of the reserve
            ("PUT /retention?prefix=t/", {"bytesMax": 1024}),
        ):
            messages.append((await api.send(line, body)).json["detail"])
        for message in messages:
            assert "retention budgets reserve 93.0 KiB, so deleting keys cannot free" in message
            assert "delete keys" not in message

        await api.declare(bytesMax=50 << 10)
        await api.put("small", 1)
        detail = (await api.send("PUT /key/large", {"value": "x" * 60_000})).json["detail"]
        assert "delete keys" in detail
        assert "retention budgets reserve 50.0 KiB" in detail


@in_virtual_time
async def test_the_status_notes_budgets_above_half_of_the_quota() -> None:
    async with api_of(quota_bytes=100 << 10) as api:
        await api.declare(bytesMax=50 << 10)
        assert (await api("GET /cluster/status"))["notices"] == []
        await api.declare("t/", bytesMax=1024)
        status = await api("GET /cluster/status")
        assert [notice["kind"] for notice in status["notices"]] == ["large-budgets"]
        assert status["findings"] == []
        assert status["store"]["reservedBytes"] == 51 << 10


@in_virtual_time
async def test_a_raised_budget_is_not_called_full() -> None:
    async with api_of() as api:
        await api.declare(bytesMax=1024)
        for number in range(8):
            await api.put("s/hot", number)
        await api.declare(bytesMax=1 << 20)
        [issue] = (await api("GET /cluster/status"))["findings"]
        assert re.search(r"It now uses \d+ B of 1.0 MiB", issue["text"])
        assert "filled" not in issue["text"]
