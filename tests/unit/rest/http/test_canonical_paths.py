"""Paths as clients and proxies write them."""

import pytest
from litestar.types import ASGIApp

from kvorum.rest.urls import canonical_path
from tests.unit.rest.asgi import JSON, call
from tests.unit.rest.routes import find_route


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
def test_each_has_one_form(sent: bytes, known: bytes) -> None:
    assert canonical_path(sent) == known


@pytest.mark.parametrize("path", ["/cluster/info/", "//cluster//info", "/cluster/%69nfo"])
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
async def test_what_cannot_be_seen_is_named(app: ASGIApp, body: bytes, reason: str) -> None:
    reply = await call(app, "PUT", b"/key/a", headers=[JSON], body=body)
    assert (reply.status, reply.json["position"]["byte"]) == (400, 0)
    assert f"not valid JSON: {reason}" in reply.json["detail"]


@pytest.mark.parametrize("target", [b"/key/a", b"/leases", b"/batch"])
async def test_an_unknown_transfer_coding_is_no_body(app: ASGIApp, target: bytes) -> None:
    coding = (b"transfer-encoding", b"gzip, chunked")
    reply = await call(app, "POST", target, headers=[JSON, coding], body=[b'{"value":1}'])
    assert (reply.status, reply.json["type"]) == (501, "urn:kvorum:problem:unknown-transfer-coding")
