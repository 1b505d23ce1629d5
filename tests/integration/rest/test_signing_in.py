"""Enabling and using authentication over HTTP, with passwords, tokens and cookies."""

import asyncio
from base64 import b64encode
from functools import partial
from math import inf
from typing import Any
from urllib.parse import quote

import msgspec
import pytest
from litestar.types import ASGIApp
from prometheus_client import CollectorRegistry

from kvorum.errors import Overloaded, Unauthenticated
from kvorum.mvcc.format_level import USERS_LEVEL
from kvorum.mvcc.users.auth import Role, User
from kvorum.node import authenticator
from kvorum.node.auth import admin, login_limits
from kvorum.node.auth.login import Caller
from kvorum.rest.app import create_app
from kvorum.rest.controllers import auth
from kvorum.rest.types import RestOptions
from tests.support.node.node_cluster import NodeCluster, cluster_of
from tests.support.rest.asgi import JSON, Reply, call
from tests.support.virtual_time import in_virtual_time

PASSWORD = "correct horse battery"
ANNS = "incorrect donkey battery"
type Header = tuple[bytes, bytes]


@pytest.fixture(autouse=True)
def nothing_is_forgotten(monkeypatch: pytest.MonkeyPatch) -> None:
    """Disable expiry, because minutes of virtual time pass while a password is hashed."""
    monkeypatch.setattr(authenticator, "PASSWORD_CACHE_S", inf)
    monkeypatch.setattr(login_limits, "FAILURE_RETENTION_S", inf)


class Client:
    """A JSON client for one node. An expected ``status`` of 0 accepts any."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(
        self, method: str, target: str, body: Any = None, *headers: Header, status: int = 200
    ) -> Reply:
        encoded = b"" if body is None else msgspec.json.encode(body)
        reply = await call(
            self._app, method, target.encode(), headers=[JSON, *headers], body=encoded
        )
        assert status in (0, reply.status), (method, target, reply)
        return reply


async def client_of(cluster: NodeCluster) -> Client:
    leader = await cluster.leader()
    await cluster.until(lambda: cluster[leader].machine.level >= USERS_LEVEL)
    auth = cluster[leader].member.auth
    return Client(create_app(auth, RestOptions(version="0"), registry=CollectorRegistry()))


def bearer(token: str) -> Header:
    return b"authorization", b"Bearer " + token.encode()


def key(request_id: str) -> Header:
    return b"idempotency-key", request_id.encode()


def basic(user: str, password: str) -> Header:
    return b"authorization", b"Basic " + b64encode(f"{user}:{password}".encode())


async def close(ask: Client) -> Header:
    """Enable authentication, give ann access to ``jobs/``, and return root's credentials."""
    await ask("PUT", "/auth/users/root", {"password": PASSWORD, "roles": ["root"]}, status=201)
    await ask("PUT", "/auth/roles/jobs", status=201)
    await ask("POST", "/auth/roles/jobs/permissions", {"access": "both", "prefix": "jobs/"})
    await ask("PUT", "/auth/users/ann", {"password": ANNS, "roles": ["jobs"]}, status=201)
    await ask("PUT", "/auth/mode", {"mode": "on", "password": PASSWORD})
    return basic("root", PASSWORD)


@in_virtual_time
async def test_authentication_is_enabled_used_and_disabled() -> None:
    async with cluster_of(1) as cluster:
        ask = await client_of(cluster)
        me = (await ask("GET", "/auth/me")).json
        assert (me["mode"], me["roles"], "user" in me) == ("off", [], False)
        assert me["permissions"] == [{"access": "both", "prefix": ""}]
        await ask("POST", "/auth/login", {"user": "ann", "password": "x"}, status=401)
        await ask("PUT", "/auth/mode", {"mode": "on"}, status=400)

        root = await close(ask)
        await ask("GET", "/key/jobs/1", status=401)
        await ask("GET", "/auth/users/ann", None, basic("ann", "wrong password"), status=401)
        token = (await ask("POST", "/auth/login", {"user": "ann", "password": ANNS})).json["token"]
        ann = bearer(token)
        await ask("PUT", "/key/jobs/1", {"value": 1}, ann)
        refused = await ask("PUT", "/key/other", {"value": 1}, ann, status=403)
        assert refused.json["detail"].startswith("user 'ann' may not write the key 'other'. ")
        me = (await ask("GET", "/auth/me", None, ann)).json
        assert (me["user"], me["roles"]) == ("ann", ["jobs"])
        assert me["permissions"] == [{"access": "both", "prefix": "jobs/"}]
        own = (await ask("GET", "/auth/tokens?user=ann", None, ann)).json["tokens"]
        assert [(each["user"], each["isLogin"]) for each in own] == [("ann", True)]

        await ask("POST", "/auth/logout", None, ann)
        await ask("GET", "/key/jobs/1", None, ann, status=401)
        await ask("PUT", "/auth/mode", {"mode": "off"}, root)
        await ask("GET", "/key/other", status=404)


@in_virtual_time
async def test_a_password_change_revokes_login_tokens() -> None:
    async with cluster_of(1) as cluster:
        ask = await client_of(cluster)
        await close(ask)
        login = {"user": "ann", "password": ANNS}
        ann = bearer((await ask("POST", "/auth/login", login)).json["token"])
        wanted = {"password": "short", "currentPassword": ANNS}
        short = await ask("PUT", "/auth/me/password", wanted, ann, status=400)
        assert "at least 12 characters" in short.json["detail"]
        wanted["password"] = "another donkey battery"
        await ask("PUT", "/auth/me/password", wanted, ann)
        await ask("GET", "/auth/me", None, ann, status=401)
        await ask("POST", "/auth/login", login, status=401)


@in_virtual_time
async def test_a_stolen_token_cannot_take_over_its_user() -> None:
    async with cluster_of(1) as cluster:
        ask = await client_of(cluster)
        root = await close(ask)
        login = (await ask("POST", "/auth/login", {"user": "ann", "password": ANNS})).json
        wanted = {"name": "nightly", "user": "ann"}
        program = (await ask("POST", "/auth/tokens", wanted, root, status=201)).json
        new = {"password": "another donkey battery"}
        guessed = new | {"currentPassword": "is it this one?"}
        for token in (bearer(login["token"]), bearer(program["token"])):
            for method, path in (("PUT", "/auth/me/password"), ("PATCH", "/auth/users/ann")):
                refused = await ask(method, path, new, token, status=403)
                assert "currentPassword" in refused.json["detail"]
                refused = await ask(method, path, guessed, token, status=403)
                assert "is not the password of 'ann'" in refused.json["detail"]
        await ask("PUT", "/auth/me/password", new, basic("ann", ANNS))
        await ask("GET", "/auth/me", None, basic("ann", new["password"]))

        wanted = {"name": "nightly", "user": "root"}
        roots = (await ask("POST", "/auth/tokens", wanted, root, status=201)).json["token"]
        await ask("PATCH", "/auth/users/ann", {"password": ANNS}, bearer(roots))
        await ask("GET", "/auth/me", None, basic("ann", ANNS))


@in_virtual_time
async def test_guessing_the_current_password_with_a_token_is_throttled() -> None:
    async with cluster_of(1) as cluster:
        ask = await client_of(cluster)
        program = {"name": "nightly", "user": "ann"}
        made = await ask("POST", "/auth/tokens", program, await close(ask), status=201)
        ann = bearer(made.json["token"])
        wanted = {"password": "another donkey battery"}
        for number in range(6):
            wanted["currentPassword"] = f"guess {number}"
            await ask("PUT", "/auth/me/password", wanted, ann, status=403)
        wanted["currentPassword"] = ANNS
        await ask("PUT", "/auth/me/password", wanted, ann, status=429)


@in_virtual_time
async def test_a_cached_password_does_not_exempt_another_address_from_throttling() -> None:
    """A verified password is cached per address, so that it is not hashed for each request."""
    async with cluster_of(1) as cluster:
        ask = await client_of(cluster)
        await close(ask)
        auth = cluster[await cluster.leader()].member.auth
        right = Caller(basic("ann", ANNS)[1], address="10.0.0.1")
        assert await auth.service_for(right) is auth.cached_service(right)
        for number in range(6):
            guess = basic("ann", f"guess {number}")[1]
            with pytest.raises(Unauthenticated):
                await auth.service_for(Caller(guess, address="10.0.0.2"))
        with pytest.raises(Overloaded):
            await auth.service_for(Caller(right.authorization, address="10.0.0.2"))
        assert auth.cached_service(right)


@in_virtual_time
async def test_a_permission_is_revoked_as_it_is_granted() -> None:
    async with cluster_of(1) as cluster:
        ask, path = await client_of(cluster), "/auth/roles/r/permissions"
        await ask("PUT", "/auth/roles/r", status=201)
        await ask("POST", path, {"access": "read", "all": True})
        await ask("POST", path, {"access": "read", "end": "b"})
        for query in ("prefix=", "start=", "start=&end=b", "start=a&end=", "all=", ""):
            await ask("DELETE", f"{path}?{query}", status=400)
        await ask("DELETE", f"{path}?end=b")
        assert (await ask("DELETE", f"{path}?all=true")).json["permissions"] == []


@in_virtual_time
async def test_names_may_hold_any_printable_character() -> None:
    """Clients of etcd create such users and roles, and operators must be able to delete them."""
    async with cluster_of(1) as cluster:
        ask = await client_of(cluster)
        for name in ("team/ann", "a/roles/b", "/", "50%", "%2F", "..", "a//b", "Zoë"):
            segment = quote(name, safe="").replace(".", "%2E")
            user, role = f"/auth/users/{segment}", f"/auth/roles/{segment}"
            assert (await ask("PUT", role, status=201)).json["name"] == name
            permission = {"access": "read", "prefix": "a"}
            shown = await ask("POST", f"{role}/permissions", permission)
            assert shown.json["permissions"] == [permission]
            await ask("DELETE", f"{role}/permissions?prefix=a")
            assert (await ask("PUT", user, status=201)).json["name"] == name
            await ask("PUT", f"{user}/roles/{segment}")
            assert (await ask("GET", user)).json["roles"] == [name]
            await ask("DELETE", f"{user}/roles/{segment}")
            await ask("PATCH", user, {"password": ANNS})
            await ask("DELETE", user)
            await ask("DELETE", role)
        assert (await ask("GET", "/auth/users")).json["users"] == []
        await ask("PUT", "/auth/users/ann/roles", status=404)
        await ask("PUT", "/auth/users/%C3", status=400)


@in_virtual_time
async def test_tokens_of_programs() -> None:
    async with cluster_of(1) as cluster:
        ask = await client_of(cluster)
        root = await close(ask)
        wanted = {"name": "nightly", "user": "ann", "lastsSeconds": 0}
        made = (await ask("POST", "/auth/tokens", wanted, root, status=201)).json
        await ask("POST", "/auth/tokens", wanted, root, status=409)
        rotate = f"/auth/tokens/{made['id']}/rotate"
        renewed = (await ask("POST", rotate, {"overlapSeconds": 60}, root)).json
        for token in (made["token"], renewed["token"]):
            await ask("PUT", "/key/jobs/1", {"value": 1}, bearer(token))
        shown = (await ask("GET", "/auth/tokens", None, root)).json["tokens"][0]
        assert (shown["name"], shown["hasTwoSecrets"]) == ("nightly", True)
        assert "endsInSeconds" not in shown
        await ask("DELETE", f"/auth/tokens/{made['id']}", None, root)
        await ask("GET", "/key/jobs/1", None, bearer(renewed["token"]), status=401)


@in_virtual_time
async def test_a_revocation_returns_the_number_of_revoked_tokens(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(admin, "token_view", None)  # Counting must not list the tokens.
    async with cluster_of(1) as cluster:
        ask = await client_of(cluster)
        root = await close(ask)
        ids = []
        for user, name in (("ann", "a"), ("ann", "b"), ("ann", "c"), ("root", "d")):
            wanted = {"name": name, "user": user}
            ids.append((await ask("POST", "/auth/tokens", wanted, root, status=201)).json["id"])

        async def ended(token_id: str, *headers: Header) -> int | None:
            reply = await ask("DELETE", f"/auth/tokens/{token_id}", None, *headers)
            found: int | None = reply.json.get("ended")
            return found

        ann = basic("ann", ANNS)
        assert await ended("0000000000000000", root) == 0
        assert await ended("0000000000000000", ann) == 0
        assert await ended(ids[0], ann) == 1
        assert await ended(ids[0], ann) == 0
        again = (b"idempotency-key", b"once")
        assert await ended(ids[1], root, again) == 1
        assert await ended(ids[1], root, again) is None, "it was this request that ended it"
        await ask("DELETE", f"/auth/tokens/{ids[3]}", None, ann, status=403)
        await ask("DELETE", "/auth/tokens?all=", None, root, status=400)
        everybodys = await ask("DELETE", "/auth/tokens?all=true", None, root)
        assert everybodys.json["ended"] == 2
        made = (
            await ask("POST", "/auth/tokens", {"name": "a", "user": "root"}, root, status=201)
        ).json
        await ask("PUT", "/auth/mode", {"mode": "off"}, root)
        assert await ended(made["id"], ann) == 1, "authentication is disabled"


@in_virtual_time
async def test_a_browser_signs_in_and_out_with_an_api_token() -> None:
    async with cluster_of(1) as cluster:
        ask = await client_of(cluster)
        await ask("POST", "/auth/cookie", None, bearer("kvt_unchecked"), status=401)
        root = await close(ask)
        made = await ask("POST", "/auth/tokens", {"name": "t", "user": "ann"}, root, status=201)
        token = bearer(made.json["token"])
        await ask("POST", "/auth/cookie", None, root, status=401)
        reply = await ask("POST", "/auth/cookie", None, token)
        cookie = (b"cookie", reply.headers[b"set-cookie"].partition(b"; ")[0])
        assert (await ask("GET", "/auth/me", None, cookie)).json["user"] == "ann"
        assert b"=; " in (await ask("POST", "/auth/logout", None, cookie)).headers[b"set-cookie"]
        await ask("POST", "/auth/logout", None, token, status=409)
        await ask("GET", "/auth/me", None, token)


@in_virtual_time
async def test_a_cookie_is_accepted_only_from_the_same_origin() -> None:
    async with cluster_of(1) as cluster:
        ask = await client_of(cluster)
        await close(ask)
        login = {"user": "ann", "password": ANNS, "cookie": True}
        reply = await ask("POST", "/auth/login", login)
        assert "token" not in reply.json
        sent, _, attributes = reply.headers[b"set-cookie"].partition(b"; ")
        assert attributes == b"Path=/; HttpOnly; SameSite=Strict"
        cookie = (b"cookie", b"theme=dark; " + sent)
        for site, status in ((b"same-origin", 200), (b"none", 200), (b"same-site", 401)):
            await ask("GET", "/auth/me", None, cookie, (b"sec-fetch-site", site), status=status)
        await ask("GET", "/auth/me", None, cookie)
        await ask("GET", "/auth/me", None, cookie, bearer("kvt_wrong"), status=401)
        ended = await ask("POST", "/auth/logout", None, cookie)
        assert ended.headers[b"set-cookie"] == sent.partition(b"=")[0] + b"=; " + attributes
        await ask("GET", "/auth/me", None, cookie, status=401)


@in_virtual_time
async def test_clusters_of_one_host_name_do_not_end_each_others_logins() -> None:
    async with cluster_of(1) as cluster:
        ask = await client_of(cluster)
        await close(ask)
        login = {"user": "ann", "password": ANNS, "cookie": True}
        reply = await ask("POST", "/auth/login", login)
        name, _, rest = reply.headers[b"set-cookie"].partition(b"=")
        token = rest.partition(b";")[0]
        cluster_id = cluster[await cluster.leader()].member.auth.cluster_id.encode()
        assert name == b"kvorum-login-http-" + cluster_id
        others = b"kvorum-login=kvt_other; kvorum-login-http-5f0c2a9e3b7d1846=kvt_other"
        for sent in (others + b"; " + name + b"=" + token, name + b"=" + token + b"; " + others):
            await ask("GET", "/auth/me", None, (b"cookie", sent))
        await ask("GET", "/auth/me", None, (b"cookie", others), status=401)


@in_virtual_time
async def test_https_cookies_are_secure_behind_a_proxy() -> None:
    """The proxy reaches the node over HTTP. Browsers send ``Secure`` cookies only over HTTPS."""
    async with cluster_of(1) as cluster:
        ask = await client_of(cluster)
        await close(ask)
        cookies: dict[bytes, tuple[bytes, bool]] = {}

        async def browse(scheme: bytes, method: str, path: str, *, status: int = 200) -> None:
            is_https = scheme == b"https"
            sent = [
                name + b"=" + value
                for name, (value, is_secure) in cookies.items()
                if is_https or not is_secure
            ]
            login = {"user": "ann", "password": ANNS, "cookie": True}
            reply = await ask(
                method,
                path,
                login if path == "/auth/login" else None,
                (b"origin", scheme + b"://localhost:8081"),
                (b"cookie", b"; ".join(sent)),
                status=status,
            )
            if b"set-cookie" in reply.headers:
                pair, *attributes = reply.headers[b"set-cookie"].split(b"; ")
                name, _, value = pair.partition(b"=")
                assert (b"Secure" in attributes) == is_https
                cookies[name] = value, is_https

        await browse(b"https", "POST", "/auth/login")
        await browse(b"https", "GET", "/auth/me")
        await browse(b"http", "GET", "/auth/me", status=401)
        await browse(b"http", "POST", "/auth/login")
        await browse(b"http", "GET", "/auth/me")
        await browse(b"https", "POST", "/auth/logout")
        await browse(b"https", "GET", "/auth/me", status=401)
        await browse(b"http", "GET", "/auth/me")
        await browse(b"https", "POST", "/auth/login")
        await browse(b"http", "POST", "/auth/logout")
        await browse(b"http", "GET", "/auth/me", status=401)
        await browse(b"https", "GET", "/auth/me")


@in_virtual_time
async def test_an_applied_user_change_is_returned_even_if_the_quorum_is_then_lost() -> None:
    async with cluster_of(3) as cluster:
        ask = await client_of(cluster)
        leader = await cluster.leader()
        cluster.network.configure(delay_s=(0.01, 0.02))
        table = cluster[leader].machine.users

        def is_after(revision: int) -> bool:
            return table.counters.revision > revision

        for method, target, body, status in (
            ("PUT", "/auth/users/ann", {"password": ANNS}, 201),
            ("PUT", "/auth/roles/jobs", None, 201),
            ("POST", "/auth/roles/jobs/permissions", {"access": "both", "key": "a"}, 200),
            ("DELETE", "/auth/roles/jobs/permissions?key=a", None, 200),
        ):
            revision = table.counters.revision
            changing = asyncio.ensure_future(ask(method, target, body, status=status))
            await cluster.until(partial(is_after, revision))
            cluster.isolate(leader)
            assert "name" in (await changing).json
            cluster.network.heal()


@in_virtual_time
async def test_a_repeated_rotation_keeps_the_previous_secret_valid() -> None:
    async with cluster_of(1) as cluster:
        ask = await client_of(cluster)
        root = await close(ask)
        wanted = {"name": "nightly", "user": "ann"}
        program = (await ask("POST", "/auth/tokens", wanted, root, status=201)).json
        renewal = "POST", f"/auth/tokens/{program['id']}/rotate", {"overlapSeconds": 60}, root
        renewed = (await ask(*renewal, key("a"))).json["token"]
        again = await ask(*renewal, key("a"), status=409)
        assert "already carried out" in again.json["detail"]
        for token in (program["token"], renewed):
            await ask("GET", "/auth/me", None, bearer(token))


@in_virtual_time
async def test_only_one_of_two_identical_token_requests_gets_the_secret() -> None:
    async with cluster_of(1) as cluster:
        ask = await client_of(cluster)
        root = await close(ask)
        both = [
            ask(
                "POST", "/auth/tokens", {"name": "nightly", "user": "ann"}, root, key("a"), status=0
            )
            for _ in range(2)
        ]
        made, refused = sorted(await asyncio.gather(*both), key=lambda reply: reply.status)
        assert (made.status, refused.status) == (201, 409)
        assert "already carried out" in refused.json["detail"]
        await ask("GET", "/auth/me", None, bearer(made.json["token"]))


@in_virtual_time
async def test_optional_mode_lists_the_clients_that_would_be_rejected() -> None:
    async with cluster_of(1) as cluster:
        ask = await client_of(cluster)
        root = await close(ask)
        await ask("PUT", "/auth/mode", {"mode": "optional"}, root)
        await ask("PUT", "/key/x", {"value": 1}, basic("ann", ANNS))
        await ask("GET", "/key/x")
        await ask("GET", "/auth/mode", status=401)
        found = (await ask("GET", "/auth/mode", None, root)).json
        assert (found["mode"], found["users"]) == ("optional", 2)
        who = {(each.get("user", ""), each["requests"]) for each in found["visitors"]}
        assert ("ann", 1) in who
        assert any(user == "" for user, _ in who)


@in_virtual_time
@pytest.mark.parametrize(("kind", "per_turn"), [("role", 10), ("user", 1000)])
async def test_listing_many_users_and_roles_yields_to_the_event_loop(
    kind: str, per_turn: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    shown = list[object]()

    def note(module: object, name: str) -> None:
        show = getattr(module, name)

        def noted(row: object) -> object:
            shown.append(row)
            return show(row)

        monkeypatch.setattr(module, name, noted)

    note(admin, f"{kind}_view")
    note(auth, f"_{kind}_item")
    async with cluster_of(1) as cluster:
        ask = await client_of(cluster)
        table = cluster[await cluster.leader()].machine.users
        for number in range(5 * per_turn):
            table.put_role(Role(f"{number:04}", ()))
            table.put_user(User(f"{number:04}", number + 1, 0, "", ()))
        listing = asyncio.create_task(ask("GET", f"/auth/{kind}s"))
        most = 0
        while not listing.done():
            before = len(shown)
            await asyncio.sleep(0)
            most = max(most, len(shown) - before)
        listed = [row["name"] for row in (await listing).json[f"{kind}s"]]
    assert listed[: 5 * per_turn] == [f"{number:04}" for number in range(5 * per_turn)]
    assert most <= 2 * per_turn, "the end of one list and the beginning of the other"
