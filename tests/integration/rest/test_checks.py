"""Checks and instances through REST: responses, permissions and the audit log."""

import asyncio
import json
import re
from contextlib import asynccontextmanager

import pytest

from kvorum.mvcc.commands import (
    Access,
    AddRole,
    AddUser,
    GrantPermission,
    Permission,
    RevokeRole,
)
from kvorum.mvcc.types import prefix_range
from kvorum.node.api import Caller
from kvorum.node.mirrors import instances
from kvorum.schemas.verdicts import record_folder
from tests.support.node.instances import instance_at, record_of
from tests.support.rest.routes import assert_documented
from tests.support.rest.secured_api import api_of
from tests.support.virtual_time import in_virtual_time

TYPO = {"value": "s3cret"}
CHECKED_TYPO = {"operations": [{"put": {"key": "s/rate"} | TYPO}]}
USERS = {
    "web": [(Access.READ, "s/"), (Access.BOTH, record_folder("s/", "shop"))],
    "reader": [(Access.READ, "s/")],
    "blind": [(Access.WRITE, "s/")],
    "ops": [(Access.BOTH, "s/open/")],
    "stranger": [(Access.BOTH, "t/")],
}


async def service_of(api, user):
    return await api.node.member.auth.service_for(Caller(f"Bearer {api.tokens[user]}".encode()))


@asynccontextmanager
async def shop(user="web"):
    async with api_of() as api:
        await api.secure()
        users = api.node.member.auth.internal.users
        for name, grants in USERS.items():
            await users.change(AddRole(name))
            for access, prefix in grants:
                permission = Permission(access, prefix_range(prefix.encode()))
                await users.change(GrantPermission(name, permission))
            await users.change(AddUser(name, "", (name,)))
            api.tokens[name] = (await users.create_token(name, "test")).text
        await api.put("s/rate", 5)
        async with instance_at(await service_of(api, user)) as instance:
            yield api, instance


@in_virtual_time
async def test_a_refusal_names_the_reason_and_is_audited_without_it():
    async with shop() as (api, _):
        reply = await api.send("PUT /key/s/rate", TYPO, user="ann")
        assert (reply.status, reply.json["type"]) == (422, "urn:kvorum:problem:settings-rejected")
        assert reply.json["detail"] == (
            "shop v1 rejects this change: rate is not a valid integer (checked on web-1)"
        )
        assert reply.json["check"]["applications"][0]["problems"][0]["key"] == "s/rate"
        assert_documented("PUT", b"/key/s/rate", reply)
        assert (await api.send("POST /checks", CHECKED_TYPO, user="ann")).status == 422
        events = [(each.operation, each.status, each.reason) for each in api.events[-2:]]
        assert events == [
            (name, "refused", "shop v1 rejects this change") for name in ("put", "check")
        ]
        assert "s3cret" not in repr(api.events)


@in_virtual_time
async def test_a_response_says_what_the_check_found_and_whether_mirrors_follow():
    async with shop() as (api, instance):

        async def headers(line, body, **options):
            found = (await api.send(line, body, **options)).headers
            return found.get(b"kvorum-check"), b"kvorum-followers" in found

        assert await headers("PUT /key/s/rate", {"value": 6}) == (b"accepted", True)
        assert await headers("POST /increment/s/rate", None) == (b"accepted", True)
        assert await headers("PUT /key/t/rate", TYPO) == (None, False)
        assert await headers("PUT /key/t/rate", TYPO, check="wait") == (b"skipped", False)
        assert await headers("POST /batch", CHECKED_TYPO, check="skip") == (b"skipped", True)
        assert await headers("DELETE /keys?prefix=s/", None) == (b"accepted", True)
        instance.is_thawed.clear()
        assert await headers("PUT /key/s/rate", TYPO, key="once") == (b"unchecked", True)
        replay = await api.send("PUT /key/s/rate", TYPO, key="once")
        assert replay.headers[b"idempotent-replayed"] == b"true"


@in_virtual_time
@pytest.mark.parametrize("value", ["", "no", "skip, wait"])
async def test_an_unknown_check_mode_is_rejected(value):
    async with api_of() as api:
        reply = await api.send("PUT /key/a", {"value": 1}, check=value)
        assert (reply.status, "must be skip or wait" in reply.json["detail"]) == (400, True)


@in_virtual_time
async def test_a_writer_learns_only_what_it_may_read():
    async with shop() as (api, _):
        blind = await api.send("PUT /key/s/rate", TYPO, user="blind")
        assert blind.json["detail"] == (
            "an application rejects this change: the reason concerns keys that you may not read"
        )
        assert not any(word in blind.body for word in (b"shop", b"web-1", b"integer"))
        ops = await api.send("PUT /key/s/open/a", TYPO, user="ops")
        assert (
            ops.json["detail"]
            == "an application rejects this change: open/a is not a valid integer"
        )


@in_virtual_time
async def test_a_writer_that_may_not_read_learns_only_whether_a_verdict_accepts():
    async with shop() as (api, _):
        problems = [{"key": "s/rate", "text": "rate is too high"}]
        stored = {"revision": 1, "keyCount": 1, "validRevision": 1, "warnings": [], "user": "web"}
        await api.put(f"{record_of()}@Settings/", stored | {"problems": problems})
        [verdict] = (await api.send("GET /verdicts?key=s/rate", user="blind")).json["verdicts"]
        assert (verdict["application"], verdict["isAccepted"]) == ("an application", False)
        assert not re.search("shop|v1|Settings|web|too high", json.dumps(verdict))
        assert (await api.send("GET /verdicts", user="stranger")).json["verdicts"] == []


@in_virtual_time
async def test_a_dry_run_needs_permission_to_read_and_write():
    async with shop() as (api, instance):
        for user in ("reader", "blind"):
            assert (await api.send("POST /checks", CHECKED_TYPO, user=user)).status == 403
        assert instance.questions == []
        body = {"operations": [{"put": {"key": "s/rate", "value": 6}}]}
        assert (await api("POST /checks", body, user="ann"))["state"] == "accepted"
        assert (await api("GET /key/s/rate"))["value"] == 5


@in_virtual_time
async def test_only_readers_of_the_prefix_see_its_instances():
    async with shop() as (api, _):
        reply = await api.send("GET /mirrors", user="reader")
        assert_documented("GET", b"/mirrors", reply)
        [[instance]] = [group["instances"] for group in reply.json["groups"]]
        assert (instance["host"], instance["user"]) == ("web-1", "web")
        for user in ("blind", "ops"):
            [group] = (await api("GET /mirrors", user=user))["groups"]
            shown = group["name"], group["counts"], group["instances"]
            assert shown == ("an application", {"inForce": 1}, [])
        for everything in ("", "?prefix="):
            assert (await api(f"GET /mirrors{everything}", user="stranger"))["groups"] == []
        denied = await api.send("GET /mirrors?prefix=s/", user="stranger")
        assert_documented("GET", b"/mirrors", denied)
        assert denied.status == 403
        assert (await api.send("GET /mirrors?followers=accepted")).status == 400
        assert (await api.send("GET /mirrors?wait=51")).status == 400


@in_virtual_time
async def test_a_mirror_that_may_not_write_its_record_refuses_nothing():
    async with shop("reader") as (api, _):
        assert (await api.send("PUT /key/s/rate", TYPO)).status == 200
        assert (await api("GET /mirrors"))["groups"][0]["kind"] == "plain"


@in_virtual_time
async def test_a_revocation_ends_a_veto_at_once_and_the_instance_stays_listed_for_a_while():
    async with shop() as (api, _):
        await (await service_of(api, "root")).users.change(RevokeRole("web", "web"))
        assert (await api.send("PUT /key/s/rate", TYPO)).status == 200
        listed = await api("GET /mirrors")
        assert (listed["rollout"], listed["groups"][0]["counts"]) == ("complete", {"noAccess": 1})
        api.node.member.kv.mirrors.instances._denied[0].denied_s -= instances.NO_ACCESS_S
        await asyncio.sleep(1)
        assert (await api("GET /mirrors"))["groups"] == []


@in_virtual_time
async def test_one_user_cannot_take_all_streams(monkeypatch):
    monkeypatch.setattr(instances, "USER_INSTANCES_MAX", 1)
    hello = {"prefix": "s/", "host": "h", "pid": 1, "progress": {}}
    async with shop() as (api, _), instance_at(await service_of(api, "reader")):
        reply = await api.send("POST /mirrors/stream", hello, user="web")
        assert (reply.status, reply.headers[b"retry-after"]) == (429, b"30")
        assert "user 'web' has 1 running mirrors" in reply.json["detail"]
