"""Lists the operations of an OpenAPI document."""

from collections.abc import Iterator
from typing import Any

from kvorum.rest.api import openapi_document


def operations() -> Iterator[tuple[str, str, dict[str, Any]]]:
    for path, item in openapi_document()["paths"].items():
        for method in ("get", "put", "post", "patch", "delete"):
            if method in item:
                yield path, method, item[method]
