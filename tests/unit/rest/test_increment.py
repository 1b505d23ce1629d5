"""POST /increment/{key}."""

import asyncio

import pytest
from litestar.types import ASGIApp

from kvorum.mvcc.commands import LeaseGrant, Put
from tests.support.rest.asgi import Reply, call
from tests.support.rest.fake_service import FakeService


async def increment(app: ASGIApp, target: bytes, request_id: bytes = b"") -> Reply:
    headers = [(b"idempotency-key", request_id)] if request_id else []
    return await call(app, "POST", b"/increment/" + target, headers=headers)


async def test_a_missing_key_counts_as_zero_and_by_may_be_negative(app: ASGIApp) -> None:
    first = (await increment(app, b"a//b%20c/")).json
    assert (first["key"], first["value"], first["revision"]) == ("a//b c/", 1, 1)
    assert (await increment(app, b"a//b%20c/?by=-5")).json["value"] == -4
    assert (await increment(app, b"a//b%20c/?by=0")).json["value"] == -4
    assert (await call(app, "GET", b"/key/a//b%20c/")).json["value"] == -4


async def test_concurrent_increments_return_distinct_values(app: ASGIApp) -> None:
    replies = await asyncio.gather(*(increment(app, b"n") for _ in range(20)))
    assert sorted(reply.json["value"] for reply in replies) == list(range(1, 21))


async def test_a_retry_returns_the_first_value_even_after_compaction(
    app: ASGIApp, service: FakeService
) -> None:
    await increment(app, b"n?by=7", b"once")
    await increment(app, b"n")
    await increment(app, b"n")
    await service.compact("c", 3)
    retry = await increment(app, b"n?by=7", b"once")
    assert (retry.json["value"], retry.json["revision"]) == (7, 1)
    assert retry.headers[b"idempotent-replayed"] == b"true"
    assert (await call(app, "GET", b"/key/n")).json["value"] == 9


async def test_the_id_of_another_write_is_rejected(app: ASGIApp, service: FakeService) -> None:
    service.stop_fingerprints()
    await service.put("used", b"n", b"3")
    reply = await increment(app, b"n", b"used")
    assert reply.status == 409
    assert "a different kind of request" in reply.json["detail"]


async def test_the_key_keeps_its_lease(app: ASGIApp, service: FakeService) -> None:
    service.append(LeaseGrant("g", "l", 5000), Put("p", b"n", b" 1\n", lease="l"))
    assert (await increment(app, b"n")).json["value"] == 2
    await service.revoke_lease("r", "l")
    assert service.machine.get(b"n") is None


@pytest.mark.parametrize(
    ("value", "content_type", "by", "reason"),
    [
        (b'"1"', "", 1, "not a JSON integer"),
        (b"1.0", "", 1, "not a JSON integer"),
        (b"true", "", 1, "not a JSON integer"),
        (b"1", "text/plain", 1, "not a JSON integer"),
        (b"%d" % (2**63 - 1), "", 1, "64-bit"),
        (b"-1", "", -(2**63), "64-bit"),
        (b"%d" % 2**63, "", -1, "64-bit"),
        (b"-1" + b"0" * 5000, "", 1, "64-bit"),
    ],
    ids=lambda value: str(value)[:20],
)
async def test_an_impossible_increment_changes_nothing(
    app: ASGIApp, service: FakeService, *, value: bytes, content_type: str, by: int, reason: str
) -> None:
    await service.put("p", b"n", value, content_type=content_type)
    reply = await increment(app, b"n?by=%d" % by)
    assert (reply.status, service.revision) == (409, 1)
    assert reason in reply.json["detail"]


@pytest.mark.parametrize("target", [b"n?by=1.5", b"n?by=", b"n?by=--1", b"n?by=%d" % 2**63, b""])
async def test_invalid_requests_are_rejected(app: ASGIApp, target: bytes) -> None:
    assert (await increment(app, target)).status == 400


async def test_a_ttl_is_validated_and_applied(app: ASGIApp, service: FakeService) -> None:
    for ttl in (b"0", b"0.5", b"-1", b"nan", b"1e12", b"soon"):
        assert (await increment(app, b"n?ttlSeconds=" + ttl)).status == 400
    assert (await increment(app, b"n?ttlSeconds=1.5")).json["value"] == 1
    assert service.machine.lease(service.machine.get(b"n").lease).ttl_ms == 1500
