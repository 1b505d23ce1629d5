"""The routes of the application and its OpenAPI document."""

from typing import Any

from litestar.routes import HTTPRoute

from kvorum.rest.api import create_api, openapi_document, route_finder
from kvorum.rest.urls import canonical_path, routing_path

DOCUMENT = openapi_document()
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
