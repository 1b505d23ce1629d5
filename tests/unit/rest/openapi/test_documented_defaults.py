"""Generated clients send every default that the document states: it means what silence means."""

from typing import Any
from urllib.parse import quote, urlencode

import msgspec
import pytest
from litestar.types import ASGIApp

from tests.unit.rest.asgi import JSON, Reply, call
from tests.unit.rest.conftest import app_of
from tests.unit.rest.fake_service import FakeService
from tests.unit.rest.openapi.test_document import operations
from tests.unit.rest.routes import DOCUMENT, resolved

STREAMS = {"/watch", "/elections/{name}/observe", "/snapshot"}
OPERATIONS = [found for found in operations() if found[0] not in STREAMS]
DEFAULT_TYPE = "application/octet-stream"


def with_defaults(schema: dict[str, Any], value: Any) -> Any:
    """``value`` with the defaults of all its members, as a model of it would be sent."""
    schema = resolved(schema)
    if isinstance(value, list):
        return [with_defaults(schema.get("items", {}), item) for item in value]
    if not isinstance(value, dict):
        return value
    members = schema.get("properties", {})
    defaults = {
        name: resolved(each)["default"] for name, each in members.items() if "default" in each
    }
    return defaults | {
        name: with_defaults(members.get(name, {}), each) for name, each in value.items()
    }


def flags(operation: dict[str, Any]) -> list[str]:
    """Its parameters that ask for another kind of answer; "" for none."""
    parameters = list(map(resolved, operation.get("parameters", [])))
    switches = [each["name"] for each in parameters if each["schema"].get("type") == "boolean"]
    return ["", *switches, *(each["name"] for each in parameters if each["name"] == "delimiter")]


async def answer(app: ASGIApp, path: str, method: str, flag: str, *, explicit: bool) -> Reply:
    """To the document's example, with ``flag`` on."""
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
    [(path, method, flag) for path, method, found in OPERATIONS for flag in flags(found)],
)
async def test_a_default_that_is_sent_changes_nothing(path: str, method: str, flag: str) -> None:
    replies = []
    for explicit in (False, True):
        app = app_of(FakeService())
        await furnish(app)
        replies.append(await answer(app, path, method, flag, explicit=explicit))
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


async def test_a_cursor_goes_on_beside_the_default_direction(app: ASGIApp) -> None:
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
