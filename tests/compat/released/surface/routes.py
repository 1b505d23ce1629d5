"""Check that a release's requests are still accepted and its response fields still exist."""

from collections.abc import Iterator
from typing import Any

from tests.compat.released.surface.schemas import Comparison

METHODS = ("get", "put", "post", "patch", "delete", "head")


def lost_routes(then: Any, now: Any) -> Iterator[str]:
    """Yield the incompatible changes between two OpenAPI documents."""
    comparison = Comparison(then, now)
    for path, operations in then["paths"].items():
        for method in set(METHODS).intersection(operations):
            route = f"{method.upper()} {path}"
            today = now["paths"].get(path, {}).get(method)
            if today is None:
                yield f"{route} is gone"
                continue
            yield from _parameters(comparison, operations[method], today, route)
            yield from _body(comparison, operations[method], today, route)
            yield from _lost_responses(comparison, operations[method], today, route)


def _parameters(comparison: Comparison, then: Any, now: Any, route: str) -> Iterator[str]:
    known = [comparison.then.resolve(each) for each in then.get("parameters", ())]
    there = {
        (each["in"], each["name"]): each
        for each in map(comparison.now.resolve, now.get("parameters", ()))
    }
    for parameter in known:
        at = f"{route} {parameter['in']} {parameter['name']}"
        today = there.pop((parameter["in"], parameter["name"]), None)
        if today is None:
            yield f"{at} is gone"
            continue
        if today.get("required") and not parameter.get("required"):
            yield f"{at} must be given"
        yield from comparison.no_longer_taken(parameter["schema"], today["schema"], at)
    for (_, name), parameter in there.items():
        if parameter.get("required"):
            yield f"{route} {name} is new and must be given"


def _body(comparison: Comparison, then: Any, now: Any, route: str) -> Iterator[str]:
    known, today = then.get("requestBody", {}), now.get("requestBody", {})
    if today.get("required") and not known.get("required"):
        yield f"{route} must have a body"
    for media, content in known.get("content", {}).items():
        if media not in today.get("content", {}):
            yield f"{route} takes no {media}"
            continue
        schemas = content["schema"], today["content"][media]["schema"]
        yield from comparison.no_longer_taken(*schemas, f"{route} {media}")


def _lost_responses(comparison: Comparison, then: Any, now: Any, route: str) -> Iterator[str]:
    for status, described in then["responses"].items():
        at = f"{route} {status}"
        if status not in now["responses"]:
            yield f"{at} is gone"
            continue
        response = comparison.then.resolve(described)
        today = comparison.now.resolve(now["responses"][status])
        for header in response.get("headers", {}).keys() - today.get("headers", {}).keys():
            yield f"{at} has no header {header}"
        for media, content in response.get("content", {}).items():
            if media not in today.get("content", {}):
                yield f"{at} is no {media}"
            elif "schema" in content:
                schemas = content["schema"], today["content"][media]["schema"]
                yield from comparison.no_longer_given(*schemas, f"{at} {media}")
