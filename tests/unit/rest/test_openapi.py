"""The OpenAPI document is complete and agrees with the application."""

import json
import re
from collections.abc import Iterator
from typing import Any
from urllib.parse import quote, urlencode, urljoin

import msgspec
import pytest
from litestar.types import ASGIApp

from kvorum.rest.errors import PROBLEM_TYPES
from tests.support.rest.asgi import JSON, Reply, call
from tests.support.rest.connections import framework_app
from tests.support.rest.fake_service import FakeService
from tests.support.rest.routes import DOCUMENT, OPERATIONS, ROUTES, assert_documented, resolved
from tests.unit.rest.key_requests import CASES, Case
from tests.unit.rest.range_requests import PLAIN, SPECIAL

# --- Document -------------------------------------------------------------------------

UNDOCUMENTED = {
    *("/console", "/console/{asset}", "/swagger", "/swagger/{asset}"),  # pages for browsers
    *("/mirrors/stream", "/mirrors/answers", "/mirrors/reports"),  # only the client calls these
}


def test_the_document_names_exactly_the_apps_routes() -> None:
    served = {(path, method.lower()) for path, methods in ROUTES.items() for method in methods}
    documented = {(path, method) for path, method, _ in OPERATIONS}
    assert documented == {
        (path, method)
        for path, method in served
        if path not in UNDOCUMENTED and method not in ("options", "head")
    }


def test_every_reference_leads_somewhere() -> None:
    def walk(part: Any) -> None:
        if isinstance(part, dict):
            if "$ref" in part:
                target: Any = DOCUMENT
                for step in part["$ref"].removeprefix("#/").split("/"):
                    target = target[step]
            for inner in part.values():
                walk(inner)
        elif isinstance(part, list):
            for inner in part:
                walk(inner)

    walk(DOCUMENT)


def test_every_number_says_that_it_may_need_64_bits() -> None:
    """Generated clients would use 32 bits, too few for quotas and for revisions after a restore."""

    def walk(part: Any) -> Iterator[tuple[str, str | None]]:
        if isinstance(part, dict):
            kinds = part.get("type")
            for kind in kinds if isinstance(kinds, list) else [kinds]:
                if kind in ("integer", "number"):
                    yield kind, part.get("format")
            part = list(part.values())
        if isinstance(part, list):
            for inner in part:
                yield from walk(inner)

    assert set(walk(DOCUMENT)) == {("integer", "int64"), ("number", "double")}


@pytest.mark.parametrize(("path", "method", "operation"), OPERATIONS)
def test_every_operation_is_described_with_examples(
    path: str, method: str, operation: dict[str, Any]
) -> None:
    assert operation["summary"]
    assert operation["description"]
    assert operation["operationId"]
    assert "500" in operation["responses"]
    rejection = operation["responses"].get("401")
    assert rejection is None or "WWW-Authenticate" in resolved(rejection)["headers"]
    for status, reference in operation["responses"].items():
        response = resolved(reference)
        assert ("$ref" in reference) == (status not in ("200", "201"))
        assert response["description"], (path, method, status)
        assert "content" in response or status == "304"
        for content in response.get("content", {}).values():
            assert content["example"], (path, method, status)
    if "requestBody" in operation:
        assert operation["requestBody"]["content"]["application/json"]["example"]


def test_operation_ids_are_unique() -> None:
    ids = [operation["operationId"] for _, _, operation in OPERATIONS]
    assert len(ids) == len(set(ids))


def test_every_parameter_and_header_is_described() -> None:
    for _, _, operation in OPERATIONS:
        responses = map(resolved, operation["responses"].values())
        headers = [header for each in responses for header in each.get("headers", {}).values()]
        for part in (*operation.get("parameters", ()), *headers):
            assert part["description"]
            assert part["schema"]


@pytest.mark.parametrize("path", ["/auth/login", "/auth/logout"])
def test_the_cookie_of_a_login_is_documented(path: str) -> None:
    done = DOCUMENT["paths"][path]["post"]["responses"]["200"]
    assert "Set-Cookie" in done["headers"]


def test_every_kind_of_problem_is_listed_below_the_operations() -> None:
    assert "\n" not in DOCUMENT["info"]["description"]
    description = DOCUMENT["tags"][-1]["description"]
    for kind in PROBLEM_TYPES:
        assert kind.uri in description


async def test_the_app_serves_the_document(app: ASGIApp) -> None:
    assert (await call(app, "GET", b"/swagger/openapi.json")).json == DOCUMENT


@pytest.mark.parametrize("prefix", ["", "/kv"])
def test_the_server_is_relative_to_the_document(prefix: str) -> None:
    served = f"http://proxy.example{prefix}/swagger/openapi.json"
    server = urljoin(served, DOCUMENT["servers"][0]["url"])
    assert server == f"http://proxy.example{prefix}/"


@pytest.mark.parametrize(
    ("name", "media_type", "cached"),
    [
        (b"index.html", b"text/html; charset=utf-8", False),
        (b"start.js", b"text/javascript; charset=utf-8", False),
        (b"swagger-ui-bundle.js", b"text/javascript; charset=utf-8", True),
        (b"swagger-ui.css", b"text/css; charset=utf-8", True),
        (b"favicon-32x32.png", b"image/png", True),
        (b"openapi.json", b"application/json", False),
    ],
)
async def test_assets_have_types_and_caching(
    app: ASGIApp, name: bytes, media_type: bytes, cached: bool
) -> None:
    reply = await call(app, "GET", b"/swagger/" + name)
    assert reply.status == 200
    assert reply.headers[b"content-type"] == media_type
    assert (b"max-age" in reply.headers[b"cache-control"]) == cached
    assert b"default-src 'self'" in reply.headers[b"content-security-policy"]
    again = await call(
        app, "GET", b"/swagger/" + name, headers=[(b"if-none-match", reply.headers[b"etag"])]
    )
    assert (again.status, again.body) == (304, b"")


async def test_the_page_loads_nothing_from_elsewhere(app: ASGIApp) -> None:
    for name in (b"index.html", b"start.js"):
        body = (await call(app, "GET", b"/swagger/" + name)).body
        assert not re.search(rb"(?:https?:)?//[a-z]", body)


async def test_swagger_redirects_to_the_page(app: ASGIApp) -> None:
    for target in ("/swagger", "/swagger/"):
        reply = await call(app, "GET", target.encode())
        assert reply.status == 308
        for prefix in ("", "/kv"):  # of a proxy
            location = urljoin(prefix + target, reply.headers[b"location"].decode())
            assert location == f"{prefix}/swagger/index.html"


# --- Documented defaults --------------------------------------------------------------

STREAMS = {"/watch", "/elections/{name}/observe", "/snapshot", "/changes"}
WITHOUT_STREAMS = [found for found in OPERATIONS if found[0] not in STREAMS]
DEFAULT_TYPE = "application/octet-stream"


def with_defaults(schema: dict[str, Any], value: Any) -> Any:
    """Return ``value`` with all schema defaults filled in, as a generated client sends it."""
    schema = resolved(schema)
    if isinstance(value, list):
        return [with_defaults(schema.get("items", {}), item) for item in value]
    if not isinstance(value, dict):
        return value
    members = schema.get("properties", {})
    fields = {name: resolved(each) for name, each in members.items()}
    defaults = {name: field["default"] for name, field in fields.items() if "default" in field}
    return defaults | {
        name: with_defaults(members.get(name, {}), each) for name, each in value.items()
    }


def flags(operation: dict[str, Any]) -> list[str]:
    """Return the parameters that select a different kind of response, and "" for none."""
    parameters = list(map(resolved, operation.get("parameters", [])))
    switches = [each["name"] for each in parameters if each["schema"].get("type") == "boolean"]
    return ["", *switches, *(each["name"] for each in parameters if each["name"] == "delimiter")]


async def example_response(
    app: ASGIApp, path: str, method: str, flag: str, *, explicit: bool
) -> Reply:
    """Send the operation's example request with ``flag`` set, and return the response."""
    operation = DOCUMENT["paths"][path][method]
    query: dict[str, Any] = {}
    for parameter in map(resolved, operation.get("parameters", [])):
        if parameter["in"] == "path":
            path = path.replace("{" + parameter["name"] + "}", quote(parameter["example"], safe=""))
        elif parameter.get("required"):
            query[parameter["name"]] = parameter["example"]
        elif explicit and "default" in parameter["schema"]:
            query[parameter["name"]] = msgspec.json.encode(parameter["schema"]["default"]).strip(
                b'"'
            )
        elif explicit and parameter["in"] == "query" and "examples" in parameter:
            query[parameter["name"]] = next(iter(parameter["examples"].values()))["value"]
    body = b""
    if "requestBody" in operation:
        content = operation["requestBody"]["content"]["application/json"]
        example = content["example"]
        body = msgspec.json.encode(
            with_defaults(content["schema"], example) if explicit else example
        )
    if flag:
        query[flag] = "/" if flag == "delimiter" else "true"
    target = f"{path}?{urlencode(query)}".encode()
    return await call(app, method.upper(), target, headers=[JSON] if body else [], body=body)


async def furnish(app: ASGIApp) -> None:
    for target, body in (
        (b"/leases", b'{"ttlSeconds":3600,"id":"worker-7"}'),
        (b"/locks/reports", b'{"lease":"worker-7"}'),
        (b"/elections/scheduler", b'{"lease":"worker-7"}'),
        (b"/key/colour", b'{"value":{"colour":"green"}}'),
        (b"/key/stock%2Fnuts", b'{"value":12}'),
    ):
        assert (await call(app, "POST", target, headers=[JSON], body=body)).status in (200, 201)


@pytest.mark.parametrize(
    ("path", "method", "flag"),
    [(path, method, flag) for path, method, found in WITHOUT_STREAMS for flag in flags(found)],
)
async def test_a_default_that_is_sent_changes_nothing(
    path: str, method: str, flag: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kvorum.rest.middleware.perf_counter", float)  # for /cluster/load
    replies = []
    for explicit in (False, True):
        app = framework_app(FakeService())
        await furnish(app)
        replies.append(await example_response(app, path, method, flag, explicit=explicit))
    assert replies[0] == replies[1]


async def test_the_default_type_of_bytes_may_stand_beside_json(app: ASGIApp) -> None:
    fields = {"value": 5, "contentType": DEFAULT_TYPE}
    body = msgspec.json.encode(fields)
    assert (await call(app, "PUT", b"/key/a", headers=[JSON], body=body)).status == 200
    put = {"operations": [{"put": fields | {"key": "b"}}]}
    reply = await call(app, "POST", b"/batch", headers=[JSON], body=msgspec.json.encode(put))
    assert reply.status == 200
    items = (await call(app, "GET", b"/keys")).json["items"]
    assert [(item["value"], "contentType" in item) for item in items] == [(5, False), (5, False)]
    for wrong in ({"value": 5, "contentType": "image/png"}, {"contentType": DEFAULT_TYPE}):
        body = msgspec.json.encode(wrong)
        assert (await call(app, "PUT", b"/key/a", headers=[JSON], body=body)).status == 400


async def test_a_cursor_overrides_the_default_direction(app: ASGIApp) -> None:
    for key in (b"a", b"b"):
        await call(app, "PUT", b"/key/" + key, headers=[JSON], body=b'{"value":1}')
    cursor = (await call(app, "GET", b"/keys?reverse=true&limit=1")).json["cursor"].encode()
    reply = await call(app, "GET", b"/keys?reverse=false&cursor=" + cursor)
    assert [item["key"] for item in reply.json["items"]] == ["a"]


async def test_many_single_keys_are_read_with_the_default_limit(app: ASGIApp) -> None:
    gets = [{"get": {"key": str(number), "limit": 100}} for number in range(512)]
    body = msgspec.json.encode({"then": gets})
    assert (await call(app, "POST", b"/txn", headers=[JSON], body=body)).status == 200


def test_no_object_hides_its_members_from_generators() -> None:
    for name, schema in DOCUMENT["components"]["schemas"].items():
        if "properties" in schema:
            assert not {"oneOf", "anyOf", "allOf", "not"} & set(schema), name


def test_no_field_has_an_inline_default() -> None:
    """openapi-typescript would require such a field."""
    for name, schema in DOCUMENT["components"]["schemas"].items():
        assert not [one for one in schema.get("properties", {}).values() if "default" in one], name


def test_no_response_has_overlapping_alternatives() -> None:
    for path, method, operation in OPERATIONS:
        for response in map(resolved, operation["responses"].values()):
            for content in response.get("content", {}).values():
                assert not {"oneOf", "anyOf"} & set(resolved(content["schema"])), (method, path)


# --- Duplicate fields -----------------------------------------------------------------

VALUES = ("value", "oldValue", "newValue")
"""Fields whose content is stored as it was sent."""


def repeated(part: Any, place: str = "") -> Iterator[tuple[str, str]]:
    """Yield the path of each field with a JSON text of ``part`` that has the field twice."""
    if isinstance(part, list):
        items = [json.dumps(item) for item in part]
        for number, item in enumerate(part):
            for inside, text in repeated(item, f"{place}[{number}]"):
                yield inside, f"[{','.join([*items[:number], text, *items[number + 1 :]])}]"
    elif isinstance(part, dict):
        members = {
            name: f"{json.dumps(name)}:{json.dumps(member)}" for name, member in part.items()
        }
        for name, member in part.items():
            here = f"{place}.{name}" if place else name
            yield here, f"{{{','.join([*members.values(), members[name]])}}}"
            for inside, text in () if name in VALUES else repeated(member, here):
                changed = members | {name: f"{json.dumps(name)}:{text}"}
                yield inside, f"{{{','.join(changed.values())}}}"


BODIES = [
    pytest.param(path, method, text, place, id=f"{method} {path} {place}")
    for path, method, operation in OPERATIONS
    if "requestBody" in operation
    for place, text in repeated(operation["requestBody"]["content"]["application/json"]["example"])
]


@pytest.mark.parametrize(("path", "method", "body", "place"), BODIES)
async def test_it_is_rejected(app: ASGIApp, path: str, method: str, body: str, place: str) -> None:
    target = path.replace("{", "").replace("}", "").encode()
    target += b"?prefix=a" if path in ("/retention", "/quotas") else b""
    reply = await call(app, method.upper(), target, headers=[JSON], body=body.encode())
    assert (reply.status, reply.json["error"]) == (400, f"{place} is given twice; give it once")


@pytest.mark.parametrize(
    "body",
    [
        b'{"value":{"a":1,"a":2}}',
        b'{"value":{"a":1,"a":2},"contentType":"application/octet-stream"}',
        b'{"value":"\\u0022"}',
        b'{ "value" : 1                                   }',
    ],
)
async def test_the_members_of_a_value_are_not_validated(app: ASGIApp, body: bytes) -> None:
    assert (await call(app, "PUT", b"/key/a", headers=[JSON], body=body)).status == 200


async def test_an_escaped_quote_hides_nothing(app: ASGIApp) -> None:
    body = b'{"operations":[{"delete":{"key":"x","key":"\\u0022\\u0022\\u0022\\u0022"}}]}'
    reply = await call(app, "POST", b"/batch", headers=[JSON], body=body)
    assert reply.status == 400
    assert "operations[0].delete.key is given twice" in reply.json["error"]


# --- Responses match the document -----------------------------------------------------


@pytest.mark.parametrize("case", [*CASES, *PLAIN, *SPECIAL], ids=lambda case: case.name)
async def test_a_response_has_its_status_and_is_documented(
    app: ASGIApp, service: FakeService, case: Case
) -> None:
    assert (await call(app, "PUT", b"/key/colour", body=b'{"value":"green"}')).status == 200
    before = service.machine.revision
    case.prepare(service)
    reply = await call(app, case.method, case.target, headers=case.headers, body=case.body)
    assert reply.status == case.status, reply.body
    if case.method in ("HEAD", "OPTIONS"):
        return
    if case in CASES:
        check_key_response(case, reply)
    if case.status != 304 and b"kvorum-version" not in reply.headers:
        assert_documented(case.method, b"/key/k" if case in CASES else case.target, reply)
    if case.status >= 400:
        check_problem(reply)
    if 400 <= case.status < 500:  # certainly not applied
        assert service.machine.revision == before


def check_key_response(case: Case, reply: Reply) -> None:
    operation = DOCUMENT["paths"]["/key/{key}"][case.method.lower()]
    documented = resolved(operation["responses"][str(reply.status)])
    assert documented_headers(documented) >= sent_headers(reply) >= required_headers(documented)
    if reply.status == 304:
        assert not reply.body
    elif b"kvorum-version" in reply.headers:  # a raw value of any type
        assert "*/*" in documented["content"]


def check_problem(reply: Reply) -> None:
    assert reply.headers[b"content-type"] == b"application/problem+json"
    problem = reply.json
    assert problem["status"] == reply.status
    assert problem["type"].startswith("urn:kvorum:problem:")
    assert problem["title"]
    assert problem["detail"] == problem["error"]
    assert problem["isLeader"] is True
    assert problem["leaderId"] == "Node-1"
    assert "secret" not in problem["detail"]


_ORDINARY = {
    "cache-control",
    "content-type",
    "content-length",
    "connection",
    "content-security-policy",
    "kvorum-cluster",  # The description of the API documents it once.
    "vary",
}


def sent_headers(reply: Reply) -> set[str]:
    names = {name.decode() for name in reply.headers}
    return {name for name in names if name not in _ORDINARY and not name.startswith("x-")}


def documented_headers(response: dict[str, Any]) -> set[str]:
    return {name.lower() for name in response.get("headers", {})}


def required_headers(response: dict[str, Any]) -> set[str]:
    """Return the documented headers, except those sent only with raw values or replays."""
    optional = ("kvorum-", "idempotent-replayed")
    return {name for name in documented_headers(response) if not name.startswith(optional)}
