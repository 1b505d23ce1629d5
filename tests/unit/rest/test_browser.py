"""Host and origin checks, CORS and the login cookie."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import cast

import httpx
import pytest
from litestar.types import HTTPScope
from msgspec.structs import replace
from prometheus_client import CollectorRegistry

from kvorum.errors import InvalidRequest
from kvorum.rest.app import create_app
from kvorum.rest.browser import ANY, BrowserRules, build_rules, login_cookie
from kvorum.util.addresses import canonical_origin
from tests.support.rest.asgi import http_scope
from tests.support.rest.fake_auth import auth_disabled
from tests.support.rest.fake_service import OPTIONS, FakeService

# --- Browser rules --------------------------------------------------------------------

LOCAL = build_rules("localhost", ["node-1.example"], (), ())
OPEN = build_rules("0.0.0.0", ["node-1.example"], (), ["https://console.example"])

CHANGES = (
    ("POST", "/key/k", b'{"value":1}'),
    ("PUT", "/key/k", b'{"value":1}'),
    ("PATCH", "/key/k", b'{"oldValue":1,"newValue":2}'),
    ("DELETE", "/key/k", b""),
    ("DELETE", "/keys?prefix=k", b""),
    ("POST", "/txn", b'{"then":[]}'),
    ("POST", "/batch", b'{"operations":[]}'),
    ("POST", "/leases", b'{"ttlSeconds":5}'),
    ("POST", "/leases/x/keepalive", b""),
    ("POST", "/locks/l", b'{"lease":"x"}'),
    ("POST", "/elections/l", b'{"lease":"x"}'),
    ("POST", "/compact", b"{}"),
    ("POST", "/cluster/members", b'{"address":"localhost:8006"}'),
    ("POST", "/cluster/members/x/promote", b""),
    ("POST", "/cluster/transfer", b"{}"),
    ("POST", "/nowhere", b""),
)


@asynccontextmanager
async def client(browsers: BrowserRules) -> AsyncIterator[httpx.AsyncClient]:
    options = replace(OPTIONS, browsers=browsers)
    app = create_app(auth_disabled(FakeService()), options, registry=CollectorRegistry())
    transport = httpx.ASGITransport(app)  # type: ignore[arg-type]
    async with httpx.AsyncClient(transport=transport, base_url="http://localhost:8081") as http:
        yield http


def kind(answer: httpx.Response) -> str:
    return str(answer.json()["type"]).rpartition(":")[2]


@pytest.mark.parametrize(("method", "path", "body"), CHANGES)
async def test_a_page_of_another_site_changes_nothing(method: str, path: str, body: bytes) -> None:
    async with client(OPEN) as http:
        for headers in (
            {"origin": "http://evil.test"},
            {"origin": "null"},
            {"origin": "http://localhost:9000", "sec-fetch-site": "same-site"},
            {"origin": "http://evil.test", "sec-fetch-site": "cross-site"},
            {"sec-fetch-site": "cross-site"},
            {"origin": "http://evil.test:8081", "host": "evil.test:8081"},  # DNS rebinding
        ):
            response = await http.request(method, path, content=body, headers=headers)
            assert (response.status_code, kind(response)) == (403, "foreign-page"), headers


@pytest.mark.parametrize(
    "headers",
    [
        {},
        {"origin": "http://localhost:8081"},
        {"origin": "http://localhost:8081", "sec-fetch-site": "same-origin"},
        {"sec-fetch-site": "none"},
        {"origin": "https://console.example", "sec-fetch-site": "cross-site"},
        {"origin": "http://10.0.0.5:8081", "host": "10.0.0.5:8081"},
        {"origin": "http://[::1]:8081", "host": "[::1]:8081"},
        {"origin": "http://10.0.0.5", "host": "10.0.0.5:80"},  # by way of a proxy
        {"host": "kvorum.db.svc:8081"},
    ],
)
async def test_same_origin_pages_and_non_browser_clients_are_served(
    headers: dict[str, str],
) -> None:
    async with client(OPEN) as http:
        for content_type in ({}, {"content-type": "application/json"}):
            written = await http.post(
                "/key/k", content=b'{"value":1}', headers={**headers, **content_type}
            )
            assert written.status_code == 200, written.text


async def test_a_page_has_one_origin() -> None:
    async with client(OPEN) as http:
        own, foreign = (b"origin", b"http://localhost:8081"), (b"origin", b"http://evil.test")
        for headers in ([own, foreign], [foreign, own]):
            response = await http.put("/key/k", json={"value": 1}, headers=headers)
            assert (response.status_code, kind(response)) == (403, "foreign-page")


async def test_a_foreign_origin_gets_no_cors_headers() -> None:
    async with client(OPEN) as http:
        response = await http.get("/livez", headers={"origin": "http://evil.test"})
        assert response.status_code == 200
        assert not [name for name in response.headers if name.startswith("access-control")]


async def test_a_site_that_was_named_may_read_and_write() -> None:
    headers = {"origin": "https://console.example", "sec-fetch-site": "cross-site"}
    asking = {
        "access-control-request-method": "PUT",
        "access-control-request-headers": "content-type,if-match",
    }
    async with client(OPEN) as http:
        leave = await http.options("/key/k", headers={**headers, **asking})
        assert leave.status_code == 204
        assert "PUT" in leave.headers["access-control-allow-methods"]
        assert leave.headers["access-control-allow-headers"] == "content-type,if-match"
        response = await http.put("/key/k", json={"value": 1}, headers=headers)
        assert response.status_code == 200
        for one in (leave, response):
            assert one.headers["access-control-allow-origin"] == "https://console.example"
            assert "origin" in one.headers["vary"]
            assert "access-control-allow-credentials" not in one.headers


@pytest.mark.parametrize(
    ("header", "status", "expected"),
    [
        ({"accept": "application/octet-stream"}, 200, "kvorum-mod-revision"),
        ({"x-kvorum-cluster": "another"}, 421, "kvorum-cluster"),
    ],
)
async def test_an_allowed_origin_may_read_every_header_of_kvorum(
    header: dict[str, str], status: int, expected: str
) -> None:
    async with client(OPEN) as http:
        await http.put("/key/k", json={"value": 1})
        response = await http.get("/key/k", headers={"origin": "https://console.example", **header})
    assert response.status_code == status
    own = {name for name in response.headers if name.startswith("kvorum-")}
    exposed = set(response.headers["access-control-expose-headers"].split(", "))
    assert expected in own
    assert exposed == own | {"etag", "idempotent-replayed", "location", "retry-after"}


async def test_a_local_node_serves_only_its_own_host_names() -> None:
    async with client(LOCAL) as http:
        for host in ("localhost", "127.0.0.1:8081", "[::1]:1", "a.localhost", "Node-1.Example."):
            assert (await http.get("/livez", headers={"host": host})).status_code == 200, host
        for host in ("[fe80::1%eth0]:8081", "[fe80::1%25eth0]"):
            assert (await http.get("/livez", headers={"host": host})).status_code == 200, host
        response = await http.get("/keys", headers={"host": "evil.test:8081"})
        assert (response.status_code, kind(response)) == (403, "unknown-host")
        assert "ALLOWED_HOSTS" in response.json()["error"]


@pytest.mark.parametrize("version", ["1.0", "1.1"])
@pytest.mark.parametrize("hosts", [[], [b""]])
def test_a_request_without_a_host_is_served(hosts: list[bytes], version: str) -> None:
    """Load balancer health checks send such requests."""
    headers = [(b"host", host) for host in hosts]
    scope = {"method": "GET", "http_version": version, "headers": headers}
    LOCAL.check(cast("HTTPScope", scope))
    with pytest.raises(InvalidRequest, match="one Host"):
        LOCAL.check(cast("HTTPScope", {**scope, "headers": [(b"host", b"localhost")] * 2}))


def test_names_can_be_allowed() -> None:
    named = build_rules("localhost", [], ["kv.example"], ())
    assert named.serves(b"kv.example:80")
    assert not named.serves(b"kv.example.evil.test")
    assert build_rules("localhost", [], [ANY], ()).serves(b"evil.test")
    assert build_rules("0.0.0.0", [], (), ()).serves(b"kvorum.db.svc")
    assert not build_rules("0.0.0.0", [], ["kv.example"], ()).serves(b"kvorum.db.svc")


@pytest.mark.parametrize("host", [b"", b"a b", b"a/b", b"a:x", b"[::1", b"a@b"])
def test_invalid_hosts_are_rejected(host: bytes) -> None:
    assert not OPEN.serves(host)


def test_origins_are_written_as_browsers_do() -> None:
    assert canonical_origin("HTTPS://Console.Example:443/") == "https://console.example"
    assert canonical_origin("http://[::1]:8081") == "http://[::1]:8081"
    for text in ("console.example", "https://", "https://a/b", "*", "ftp://a"):
        with pytest.raises(ValueError, match="origin"):
            canonical_origin(text)


# --- Login cookie ---------------------------------------------------------------------

ID = "5f0c2a9e3b7d1846"


def test_a_new_login_replaces_one_by_https_that_comes_over_http() -> None:
    """Browsers send a Secure cookie to ``localhost`` over HTTP, and accept a new one from it."""
    old = b"kvorum-login-https-5f0c2a9e3b7d1846=kvt_old"
    headers = [(b"origin", b"http://localhost:8081"), (b"cookie", old)]
    cookie = login_cookie(http_scope("POST", b"/auth/login", headers), ID, "kvt_new")
    assert cookie.startswith(b"kvorum-login-https-5f0c2a9e3b7d1846=kvt_new; ")
    assert cookie.endswith(b"; Secure")


@pytest.mark.parametrize(
    ("scheme", "origin", "is_secure"),
    [
        ("http", b"https://kv.example", True),
        ("https", b"http://kv.example", False),
        ("https", b"null", True),
        ("http", b"null", False),
    ],
)
def test_the_browsers_scheme_counts_and_not_the_proxys(
    scheme: str, origin: bytes, is_secure: bool
) -> None:
    scope = http_scope("POST", b"/auth/login", [(b"origin", origin)])
    scope["scheme"] = scheme
    cookie = login_cookie(scope, ID, "kvt_new")
    name = b"kvorum-login-https-" if is_secure else b"kvorum-login-http-"
    assert (cookie.startswith(name), cookie.endswith(b"; Secure")) == (True, is_secure)


@pytest.mark.parametrize(
    ("agent", "accept", "location"),
    [
        ("Mozilla/5.0", "text/html,application/xhtml+xml,*/*;q=0.8", "console/"),
        ("Mozilla/5.0", "*/*", None),
        ("Java/17", "text/html, image/gif, */*; q=.2", None),
    ],
)
async def test_only_a_browser_is_redirected_to_the_console(
    agent: str, accept: str, location: str | None
) -> None:
    async with client(LOCAL) as http:
        response = await http.get("/", headers={"user-agent": agent, "accept": accept})
    assert response.status_code == (302 if location else 200)
    assert response.headers.get("location") == location
