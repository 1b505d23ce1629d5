"""Every route rejects undeclared methods, parameters and preconditions, and normalizes paths."""

from typing import Any

import msgspec
import pytest
from litestar.types import ASGIApp

from kvorum.errors import NoLeader
from kvorum.rest.urls import canonical_path
from tests.support.rest.asgi import JSON, Reply, call
from tests.support.rest.fake_service import FakeService
from tests.support.rest.routes import DOCUMENT, OPERATIONS, ROUTES, find_route

# --- Routes ---------------------------------------------------------------------------

LENIENT = {"/", "/livez", "/readyz", "/metrics"}
"""Probes, scrapers and browsers add parameters of their own."""


def target(path: str, query: str = "") -> bytes:
    return f"{path.replace('{', '').replace('}', '')}{query}".encode()


async def ask(app: ASGIApp, path: str, method: str, query: str = "", *headers: Any) -> Reply:
    """Send a request with the example body from the OpenAPI document."""
    contents = DOCUMENT["paths"][path][method].get("requestBody", {}).get("content", {})
    body = msgspec.json.encode(contents["application/json"]["example"]) if contents else b""
    return await call(app, method.upper(), target(path, query), headers=[JSON, *headers], body=body)


@pytest.mark.parametrize(("path", "method", "operation"), OPERATIONS)
async def test_an_unknown_parameter_is_rejected_with_the_documented_ones(
    app: ASGIApp, service: FakeService, path: str, method: str, operation: dict[str, Any]
) -> None:
    before = len(service.log)
    reply = await ask(app, path, method, "?surely=1")
    if path in LENIENT:
        assert reply.status == 200
        return
    names = [each["name"] for each in operation.get("parameters", []) if each["in"] == "query"]
    known = ", ".join(names) or "none"
    assert (reply.status, reply.json["type"]) == (400, "urn:kvorum:problem:invalid-request")
    assert reply.json["detail"] == f"unknown query parameter 'surely'; this request accepts {known}"
    assert len(service.log) == before


@pytest.mark.parametrize("header", [b"if-match", b"if-none-match"])
@pytest.mark.parametrize(
    ("path", "method"),
    [found[:2] for found in OPERATIONS if found[1] != "get" and found[0] != "/key/{key}"],
)
async def test_an_unsupported_conditional_header_is_rejected(
    app: ASGIApp, service: FakeService, path: str, method: str, header: bytes
) -> None:
    before = len(service.log)
    reply = await ask(app, path, method, "", (header, b'"1"'))
    assert reply.status == 400
    assert "not supported by this request" in reply.json["detail"]
    assert len(service.log) == before


@pytest.mark.parametrize("header", [b"if-match", b"if-none-match"])
@pytest.mark.parametrize("lines", [[b""], [b" \t"], [b"", b""]], ids=["empty", "blank", "twice"])
async def test_an_empty_condition_does_not_make_a_write_unconditional(
    app: ASGIApp, service: FakeService, header: bytes, lines: list[bytes]
) -> None:
    before = len(service.log)
    for path, method, _ in OPERATIONS:
        if method != "get":
            reply = await ask(app, path, method, "", *((header, line) for line in lines))
            assert reply.status == 400, (method, path)
            assert reply.json["detail"].startswith(header.decode().title())
    assert len(service.log) == before


async def test_conditions_do_not_hinder_reading(app: ASGIApp) -> None:
    assert (await ask(app, "/keys", "get", "", (b"if-none-match", b'"1"'))).status == 200


@pytest.mark.parametrize("path", ROUTES)
async def test_allow_names_every_method(app: ASGIApp, path: str) -> None:
    reply = await call(app, "OPTIONS", target(path))
    known = {*ROUTES[path], "OPTIONS"} | ({"HEAD"} if "GET" in ROUTES[path] else set())
    assert (reply.status, reply.body) == (204, b"")
    assert set(reply.headers[b"allow"].decode().split(", ")) == known
    refused = await call(app, "BREW", target(path))
    assert (refused.status, refused.headers[b"allow"]) == (405, reply.headers[b"allow"])
    assert refused.json["type"] == "urn:kvorum:problem:method-not-allowed"


async def test_the_whole_server_has_options(app: ASGIApp) -> None:
    reply = await call(app, "OPTIONS", b"*")
    assert (reply.status, b"GET" in reply.headers[b"allow"]) == (204, True)


@pytest.mark.parametrize(("path", "method"), [found[:2] for found in OPERATIONS])
async def test_responses_are_not_cacheable(
    app: ASGIApp, service: FakeService, path: str, method: str
) -> None:
    """Browsers would revalidate with the ETag, and show scripts an old revision on a 304.

    This includes errors, because a cache may keep a 404 heuristically (RFC 9111 §4.2.2).
    """
    if path == "/snapshot":  # needs a running member; test_maintenance checks its headers
        service.failure = NoLeader("no leader is known")
    for query in ("", "?surely=1"):
        reply = await call(app, method.upper(), target(path, query))
        assert reply.headers[b"cache-control"] == b"no-store"


async def test_both_forms_of_a_value_are_kept_apart(app: ASGIApp) -> None:
    await call(app, "PUT", b"/key/a", headers=[JSON], body=b'{"value":1}')
    shown = await call(app, "GET", b"/key/a")
    raw = await call(app, "GET", b"/key/a", headers=[(b"accept", b"application/octet-stream")])
    assert shown.headers[b"vary"] == raw.headers[b"vary"] == b"accept"
    assert shown.headers[b"etag"] != raw.headers[b"etag"]


async def test_double_slashes_and_encoded_letters_hide_nothing(app: ASGIApp) -> None:
    for path in (b"//cluster/info", b"/cluster/%69nfo", b"/cluster/info/"):
        assert (await call(app, "GET", path)).status == 200
        assert (await call(app, "GET", path + b"?surely=1")).status == 400


# --- Canonical paths ------------------------------------------------------------------


@pytest.mark.parametrize(
    ("sent", "known"),
    [
        (b"/key/a//b", b"/key/a//b"),
        (b"//key/a%2Fb//", b"/key/a%2Fb//"),
        (b"/k%65y/a%2Fb", b"/key/a%2Fb"),
        (b"/locks/a/b", b"/locks/a%2Fb"),
        (b"/l%6Fcks/a%2Fb/", b"/locks/a%2Fb"),
        (b"/elections/a/b/observe", b"/elections/a%2Fb/observe"),
        (b"/locks/", b"/locks/"),
        (b"/command/a%2Fb", b"/command/a%2Fb"),
        (b"*", b"*"),
    ],
)
def test_paths_have_a_canonical_form(sent: bytes, known: bytes) -> None:
    assert canonical_path(sent) == known


@pytest.mark.parametrize("path", ["/cluster/info/", "//cluster/info", "/cluster/%69nfo"])
def test_slashes_count_as_for_the_framework(path: str) -> None:
    assert find_route(path) == "/cluster/info"


async def test_a_base_url_may_end_in_a_slash(app: ASGIApp) -> None:
    for path in (b"//key/a", b"/k%65y/a"):
        assert (await call(app, "PUT", path, headers=[JSON], body=b'{"value":1}')).status == 200
        assert (await call(app, "GET", path)).json["value"] == 1


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        ('{"value":1}'.encode("utf-8-sig"), "a byte order mark"),
        ('{"value":1}'.encode("utf-16"), "UTF-16"),
        ('{"value":1}'.encode("utf-16-le"), "UTF-16"),
    ],
)
async def test_invisible_characters_are_named_in_a_json_error(
    app: ASGIApp, body: bytes, reason: str
) -> None:
    reply = await call(app, "PUT", b"/key/a", headers=[JSON], body=body)
    assert (reply.status, reply.json["position"]["byte"]) == (400, 0)
    assert f"not valid JSON: {reason}" in reply.json["detail"]


@pytest.mark.parametrize("target", [b"/key/a", b"/leases", b"/batch"])
async def test_an_unknown_transfer_coding_is_no_body(app: ASGIApp, target: bytes) -> None:
    coding = (b"transfer-encoding", b"gzip, chunked")
    reply = await call(app, "POST", target, headers=[JSON, coding], body=[b'{"value":1}'])
    assert (reply.status, reply.json["type"]) == (501, "urn:kvorum:problem:unknown-transfer-coding")
