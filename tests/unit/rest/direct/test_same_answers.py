"""Every kind of key request gets its expected status, and a response that is documented."""

from typing import Any

import pytest

from tests.unit.rest.asgi import Reply, call
from tests.unit.rest.conftest import app_of
from tests.unit.rest.fake_service import FakeService
from tests.unit.rest.key_requests import CASES, Case
from tests.unit.rest.range_requests import PLAIN, SPECIAL
from tests.unit.rest.routes import DOCUMENT, resolved


async def answer(case: Case) -> tuple[Reply, FakeService]:
    service = FakeService()
    app = app_of(service)
    seed = await call(app, "PUT", b"/key/colour", body=b'{"value":"green"}')
    assert seed.status == 200
    case.prepare(service)
    reply = await call(app, case.method, case.target, headers=case.headers, body=case.body)
    return reply, service


@pytest.mark.parametrize("case", [*CASES, *PLAIN, *SPECIAL], ids=lambda case: case.name)
async def test_the_status_is_as_expected(case: Case) -> None:
    reply, _ = await answer(case)
    assert reply.status == case.status, reply.body


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
async def test_every_answer_is_documented(case: Case) -> None:
    if case.method in ("HEAD", "OPTIONS"):
        return
    reply, _ = await answer(case)
    operation = DOCUMENT["paths"]["/key/{key}"][case.method.lower()]
    documented = resolved(operation["responses"][str(reply.status)])
    assert documented_headers(documented) >= sent_headers(reply) >= required_headers(documented)
    if reply.status == 304:
        assert not reply.body
        return
    if b"kvorum-version" in reply.headers:  # the bytes themselves, of whatever type
        assert "*/*" in documented["content"]
    else:
        content_type = reply.headers[b"content-type"].decode()
        assert_fits(reply.json, documented["content"][content_type]["schema"])


_ORDINARY = {
    "cache-control",
    "content-type",
    "content-length",
    "connection",
    "content-security-policy",
    "vary",
}


def sent_headers(reply: Reply) -> set[str]:
    names = {name.decode() for name in reply.headers}
    return {name for name in names if name not in _ORDINARY and not name.startswith("x-")}


def documented_headers(response: dict[str, Any]) -> set[str]:
    return {name.lower() for name in response.get("headers", {})}


def required_headers(response: dict[str, Any]) -> set[str]:
    """Others come with the bytes of a value, or with an answer that is repeated."""
    optional = ("kvorum-", "idempotent-replayed")
    return {name for name in documented_headers(response) if not name.startswith(optional)}


def assert_fits(value: dict[str, Any], schema: dict[str, str]) -> None:
    """Every required member is there, and no member that the schema does not name."""
    components = DOCUMENT["components"]["schemas"]
    described = components[schema["$ref"].rpartition("/")[2]]
    assert set(described["required"]) <= set(value)
    assert set(value) <= set(described["properties"])


@pytest.mark.parametrize(
    "case", [case for case in CASES if case.status >= 400], ids=lambda case: case.name
)
async def test_every_error_is_a_problem_with_the_contracts_fields(case: Case) -> None:
    reply, service = await answer(case)
    assert reply.headers[b"content-type"] == b"application/problem+json"
    problem = reply.json
    assert problem["status"] == reply.status
    assert problem["type"].startswith("urn:kvorum:problem:")
    assert problem["title"]
    assert problem["detail"] == problem["error"]
    assert problem["isLeader"] is True
    assert problem["leaderId"] == "Node-1"
    assert "secret" not in problem["detail"]
    if case.status < 500:  # certainly not applied
        assert service.machine.revision == 1
