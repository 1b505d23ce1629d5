"""The routes of the application and its OpenAPI document."""

from typing import Any

from litestar.routes import HTTPRoute

from kvorum.rest.app import create_api, openapi_document, route_finder
from kvorum.rest.urls import canonical_path, routing_path
from tests.support.rest.asgi import Reply

DOCUMENT = openapi_document()
OPERATIONS = [
    (path, method, item[method])
    for path, item in DOCUMENT["paths"].items()
    for method in ("get", "put", "post", "patch", "delete")
    if method in item
]
ROUTES = {
    route.path_format: set(route.methods) - {"OPTIONS"}
    for route in create_api().routes
    if isinstance(route, HTTPRoute)
}
"""The methods of each path template."""


def find_route(path: str) -> str:
    return route_finder(create_api())(routing_path(canonical_path(path.encode())))


def resolved(part: dict[str, Any]) -> dict[str, Any]:
    """Follow the references of a part of the document."""
    while "$ref" in part:
        found: Any = DOCUMENT
        for step in part["$ref"].removeprefix("#/").split("/"):
            found = found[step]
        part = found
    return part


def assert_documented(method: str, target: bytes, reply: Reply) -> None:
    """Assert that the body has every field that the document requires, and no other."""
    operation = DOCUMENT["paths"][find_route(target.partition(b"?")[0].decode())][method.lower()]
    content = resolved(operation["responses"][str(reply.status)])["content"]
    schema = content[reply.headers[b"content-type"].decode()]["schema"]
    forms = map(resolved, resolved(schema).get("x-variants", [schema]))
    assert any(set(one["required"]) <= set(reply.json) <= set(one["properties"]) for one in forms)
