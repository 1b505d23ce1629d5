"""The requests and responses of `client.users`, against scripted endpoints."""

from typing import Any

import httpx
import pytest

from kvorum.client.errors import InvalidRequest, OutcomeUnknown
from kvorum.client.model import NewToken, Permission, Role, Token, UserChange
from tests.support.client.scripted import Log, entered, make_client, ok, settled

ROLE = {"name": "jobs", "permissions": [{"access": "both", "prefix": ""}], "isFixed": False}
TOKEN = {"id": "9f", "user": "ann", "name": "ci", "isLogin": False, "ageSeconds": 5}


def sent(log: Log) -> list[tuple[str, str, str]]:
    return [(r.method, r.url.raw_path.decode(), r.content.decode()) for r in log.requests]


async def test_roles_and_their_keys(kind: str) -> None:
    log = Log(lambda _: ok(requestId="r", **ROLE))
    async with entered(make_client(kind, log, "http://a:1")) as client:
        roles = client.users.roles
        role = await settled(roles.grant("a/b", "both", everything=True))
        assert role == Role(
            "jobs", (Permission("both", prefix=""),), is_fixed=False, request_id="r"
        )
        await settled(roles.revoke("jobs", start="a", end="b"))
        for keys in ({}, {"key": "a", "prefix": "b"}, {"prefix": ""}, {"start": "a", "end": ""}):
            with pytest.raises(InvalidRequest):
                await settled(roles.grant("jobs", "read", **keys))
    assert sent(log) == [
        ("POST", "/auth/roles/a%2Fb/permissions", r'{"access":"both","start":"\u0000"}'),
        ("DELETE", "/auth/roles/jobs/permissions?start=a&end=b", ""),
    ]


async def test_a_change_is_sent_again_under_the_same_id(kind: str) -> None:
    responses = iter([httpx.Response(500), ok(requestId="r")])
    log = Log(lambda _: next(responses))
    async with entered(make_client(kind, log, "http://a:1")) as client:
        done = await settled(client.users.set_password("ann", "new", current_password="old"))
        assert done == UserChange("r")
    ids = log.header("idempotency-key")
    assert len(ids) == 2
    assert len(set(ids)) == 1
    assert sent(log)[0] == (
        "PATCH",
        "/auth/users/ann",
        '{"password":"new","currentPassword":"old"}',
    )


async def test_a_secret_is_made_once(kind: str) -> None:
    """A retry could not return the same secret."""
    log = Log(lambda _: httpx.Response(500))
    async with entered(make_client(kind, log, "http://a:1")) as client:
        for call in (client.users.tokens.create, client.users.tokens.rotate):
            with pytest.raises(OutcomeUnknown):
                await settled(call("ci"))
    assert len(log.requests) == 2


async def test_tokens(kind: str) -> None:
    def node(request: httpx.Request) -> httpx.Response:
        return ok(tokens=[TOKEN]) if request.method == "GET" else ok(id="9f", token="kvt_9f")

    log = Log(node)
    async with entered(make_client(kind, log, "http://a:1")) as client:
        tokens = client.users.tokens
        assert await settled(tokens.create("ci", user="ann", lasts_s=0)) == NewToken("9f", "kvt_9f")
        assert await settled(tokens.list("ann")) == (Token("9f", "ann", "ci", False, 5),)
        wrong: tuple[dict[str, Any], ...] = ({}, {"user": "ann", "everybody": True})
        for whose in wrong:
            with pytest.raises(InvalidRequest, match="whose tokens"):
                await settled(tokens.revoke_all(**whose))
    assert sent(log) == [
        ("POST", "/auth/tokens", '{"name":"ci","user":"ann","lastsSeconds":0}'),
        ("GET", "/auth/tokens?user=ann", ""),
    ]
